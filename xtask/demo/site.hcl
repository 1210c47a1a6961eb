resource "file" "motd" {
  path    = "/etc/motd"
  content = "Welcome to ${facts.hostname}.\n"
  mode    = "0644"
}
