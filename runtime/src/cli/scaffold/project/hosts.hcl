# Your servers. `address` is what you would type after `ssh`. Its user must be root, or be allowed to use sudo.

host "server1" {
  address = "root@192.0.2.10"
  labels  = ["web"]
}
