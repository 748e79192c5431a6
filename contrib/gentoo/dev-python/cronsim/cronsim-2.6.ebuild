# Distributed under the terms of the Apache License 2.0

EAPI=8

DISTUTILS_USE_PEP517=setuptools
PYTHON_COMPAT=( python3_{14..15} )

inherit distutils-r1 pypi

DESCRIPTION="Cron expression parser and evaluator"
HOMEPAGE="https://pypi.org/project/cronsim/"

LICENSE="BSD"
SLOT="0"
KEYWORDS="~amd64 ~arm64"
