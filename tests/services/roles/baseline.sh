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
