resource "file" "directory" {
  path   = "/srv/bench"
  ensure = "directory"
}

resource "file" "setting" {
  for_each = [for number in range(20) : tostring(number)]
  path     = "/srv/bench/${each.key}"
  source   = "files/${each.key}"
  mode     = "0644"
}
