# Distributed under the terms of the Apache License 2.0

EAPI=8

DISTUTILS_SINGLE_IMPL=1
DISTUTILS_USE_PEP517=setuptools
PYTHON_COMPAT=( python3_{14..15} )

inherit distutils-r1 shell-completion systemd

DESCRIPTION="Declarative high-availability cluster manager for libvirt virtual machines"
HOMEPAGE="https://wiki.gentoo.org/wiki/No_homepage"
SRC_URI="${P}.tar.gz"

LICENSE="Apache-2.0 MIT MPL-2.0"
SLOT="0"
KEYWORDS="~amd64 ~arm64"
IUSE="+ceph +libvirt"
RESTRICT="fetch"

RDEPEND="
	acct-group/vcl
	$(python_gen_cond_dep '
		>=dev-python/pyyaml-6.0.5[${PYTHON_USEDEP}]
		>=dev-python/jsonschema-4.26[${PYTHON_USEDEP}]
		>=dev-python/watchdog-7.1[${PYTHON_USEDEP}]
		>=dev-python/typer-0.37.1[${PYTHON_USEDEP}]
		<dev-python/typer-0.38[${PYTHON_USEDEP}]
		>=dev-python/cronsim-2.6[${PYTHON_USEDEP}]
		>=dev-python/aiohttp-3.14.5[${PYTHON_USEDEP}]
		libvirt? ( >=dev-python/libvirt-python-9.0[${PYTHON_USEDEP}] )
		ceph? ( sys-cluster/ceph[${PYTHON_USEDEP}] )
	')
	libvirt? (
		app-emulation/libvirt[qemu]
		app-emulation/qemu
		dev-libs/libisoburn
		ceph? ( app-emulation/qemu[rbd] )
	)
"
# It writes its manual pages and completions itself.
BDEPEND="${RDEPEND}"

pkg_nofetch() {
	einfo "In a checkout of vcl: tools/packages.sh && cp dist/${A} ${DISTDIR}"
}

src_prepare() {
	distutils-r1_src_prepare
	sed -i -e 's|/opt/vcl/bin/|/usr/bin/|' -e 's|^#Group=|Group=|' -e 's|^#command_user=|command_user=|' \
		contrib/{openrc,systemd}/* || die
}

src_install() {
	distutils-r1_src_install

	local -x PYTHONPATH="${D}$(python_get_sitedir)" PYTHONDONTWRITEBYTECODE=1
	mkdir "${T}/man" || die
	"${EPYTHON}" tools/manpages.py "${T}/man" || die
	doman "${T}"/man/*
	newbashcomp - vcl < <("${EPYTHON}" -m vcl.main completion bash || die)
	newzshcomp - _vcl < <("${EPYTHON}" -m vcl.main completion zsh || die)
	newfishcomp - vcl.fish < <("${EPYTHON}" -m vcl.main completion fish || die)

	newinitd contrib/openrc/vcld vcld
	newconfd contrib/openrc/vcld.confd vcld
	newinitd contrib/openrc/vcl-node-shutdown vcl-node-shutdown
	systemd_dounit contrib/systemd/vcld.service contrib/systemd/vcl-node-shutdown.service
	dodoc -r CHANGELOG.md docs manifests contrib/ups
}

pkg_postinst() {
	[[ -z ${REPLACING_VERSIONS} ]] ||
		elog "Restart vcld to use this version; guests run on: rc-service vcld restart"
}
