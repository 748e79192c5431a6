"""How releases of libyaml differ."""

import yaml

LOOKS_AHEAD = yaml.__with_libyaml__ and yaml._yaml.get_version() >= (0, 2, 6)
"""It gives up at 1,000 open brackets itself, before vcl has seen the 65th."""
