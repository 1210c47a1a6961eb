# Declarations that `runtime module check pip` tries the module with.

resource "pip" "tools" {
  path     = "/opt/tools"
  packages = ["setuptools>=60"]
  index    = "/usr/share/python-wheels"
}

resource "pip" "app" {
  path         = "/srv/app/venv"
  requirements = "/srv/app/requirements.txt"
  user         = "app"
  index        = "https://example.com/simple"
}

resource "pip" "removed" {
  path   = "/opt/old"
  ensure = "absent"
}
