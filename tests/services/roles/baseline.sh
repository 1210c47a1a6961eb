settle << 'END'
role "baseline" {
  timezone     = "Europe/Berlin"
  time_servers = ["ntp.test"]
}
END
test "$(readlink -f /etc/localtime)" = /usr/share/zoneinfo/Europe/Berlin
journalctl -u systemd-journald | grep 'max 1.0\?G\|max 1G'
systemctl is-active apt-daily-upgrade.timer
unattended-upgrade --dry-run
apt-config dump | not grep 'Automatic-Reboot "true"'

change 'time_servers = .*' 'reboot_at = "04:00"'
apt-config dump | grep 'Automatic-Reboot "true"'
not test -e /etc/systemd/timesyncd.conf.d/60-baseline.conf

remove
not test -e /usr/bin/unattended-upgrade

# The package that cannot be found is tried again at the end, and the other package must not wait for it.
rm -rf /etc/apt/sources.list /etc/apt/sources.list.d/* /var/lib/apt/lists/*; apt-mark auto python3
printf 'resource "package" "a" {\nfor_each = ["python3", "samba"]\nname = each.key\n}\n' > other.hcl
not timeout -s KILL 300 runtime apply other.hcl > output; grep 'python3.*updated' output
