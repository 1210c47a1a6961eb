# Declarations that `runtime module check alternative` tries the module with.

resource "alternative" "pager" {
  name   = "pager"
  target = "/bin/more"
}

resource "alternative" "automatic" {
  name   = "awk"
  target = "/usr/bin/mawk"
  ensure = "absent"
}
