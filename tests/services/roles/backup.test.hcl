run "restores a file" {
  image     = "../../image"
  setup     = ["mkdir /srv/data; echo first > /srv/data/file"]
  variables = { repository = "/var/backups/restic", password = "correct-horse", paths = ["/srv/data"] }

  check "restore" {
    command  = "systemctl start restic-backup; RESTIC_PASSWORD=correct-horse restic -r /var/backups/restic dump latest /srv/data/file"
    contains = "first"
  }
}
