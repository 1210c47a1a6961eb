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
for time in 1 2; do restic-backup backup --time "2001-01-0$time 00:00:00" /etc/hosts; done
systemctl start restic-backup
RESTIC_PASSWORD="it's \$ecret" restic -r /var/backups/restic restore latest --target /root/restored
test "$(cat '/root/restored/srv/my data/file' /root/restored/var/lib/restic-backup/dump)" = "first
dumped"

for time in 2 3; do systemctl start restic-backup; done
test "$(restic-backup snapshots | grep -c '/srv/my data')" = 3

change '"/srv/my data"' '"/srv/my data", "/missing"'
not systemctl start restic-backup; exits 1 apply; grep 'last backup has failed' output; not grep blocked output
mkdir /moved; touch /moved/file; ln -s moved /missing; systemctl start restic-backup; exits 0 apply
restic-backup ls latest | grep /moved/file
test "$(restic-backup snapshots | grep -c 2001-01)" = 2

cp site.hcl right.hcl; sed -i s/ecret/wrong/ site.hcl; exits 1 apply; cp right.hcl site.hcl; exits 2 apply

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
