mkdir -p '/srv/my data'; echo first > '/srv/my data/file'
settle << 'END'
role "ssh" {}
role "backup" {
  repository = "/var/backups/restic"
  password   = "it's $ecret"
  paths      = ["/srv/my data"]
  prepare    = "echo dumped > dump"
}
END
systemctl is-active restic-backup.timer
status 3 'no backup yet'
# Snapshots of an earlier server with the same name. Its own job would keep only two of them.
mkdir /var/lib/restic-backup
for hour in 1 2 3; do restic-backup backup --tag restic-backup,server-old --time "2001-01-01 0$hour:00:00" '/srv/my data' /var/lib/restic-backup; done
systemctl start restic-backup
RESTIC_PASSWORD="it's \$ecret" restic -r /var/backups/restic restore latest --target /root/restored
test "$(cat '/root/restored/srv/my data/file' /root/restored/var/lib/restic-backup/dump)" = "first
dumped"

for time in 2 3; do systemctl start restic-backup; done
test "$(restic-backup snapshots | grep -c '/srv/my data')" = 6

change '"/srv/my data"' '"/srv/my data", "/missing"'
not systemctl start restic-backup; exits 0 apply; status 1 'last backup has failed'
mkdir /moved; touch /moved/file; ln -s moved /missing; systemctl start restic-backup; status 0 'backup 0 h old'
restic-backup ls latest | grep /moved/file
# The disk behind a link is missing, and then only its mount point is there.
systemctl reset-failed; mv /moved /away; not systemctl start restic-backup; mkdir /moved; not systemctl start restic-backup
touch /moved/file; systemctl start restic-backup
test "$(restic-backup snapshots | grep -c 2001-01)" = 3

cp site.hcl right.hcl; sed -i s/ecret/wrong/ site.hcl; exits 1 apply; grep 'key passwd' output; not grep 'service.* is blocked' output; exits 1 apply
restic-backup cat config; cp right.hcl site.hcl; exits 2 apply

echo server-old > /var/lib/restic-backup.state/id; status 1 overdue

# A rollback must not bring back a password that no longer opens the repository.
echo "it's \$new" > password; restic-backup key passwd --new-password-file password
sed -i s/ecret/new/ site.hcl; printf 'resource "exec" "bad" {\ncommand = ["/bin/false"]\nalways = true\n}\n' >> site.hcl
exits 1 apply --undo-on-failure; restic-backup cat config

odd=$(printf 'a\n";b'); mkdir "/srv/$odd"
settle << 'END'
role "ssh" {}
role "backup" {
  repository  = "/var/backups/a\n\";b"
  password    = "a\n\";b"
  paths       = ["/srv/a\n\";b"]
  environment = { ODD = "a\n\";b" }
}
END
systemctl reset-failed; systemctl start restic-backup; RESTIC_PASSWORD=$odd restic -r "/var/backups/$odd" restore latest --target /root/odd
test -d "/root/odd/srv/$odd"; (. /etc/restic/backup.env; test "$ODD" = "$odd")

remove
not systemctl is-active restic-backup.timer; not test -e /etc/restic/backup.env; test -e /var/backups/restic/config
