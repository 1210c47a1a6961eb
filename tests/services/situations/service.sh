## a daemon that ends right after it has said that it is ready
cat > /etc/systemd/system/forks.service <<'END'
[Service]
Type=forking
ExecStart=sh -c '(sleep 0.5; false) &'
END
cat > /etc/systemd/system/notifies.service <<'END'
[Service]
Type=notify
NotifyAccess=all
ExecStart=sh -c 'systemd-notify --ready; sleep 0.2; false'
END
for name in forks notifies; do
    declare service "name = \"$name\"; ensure = \"running\""
    exits 1 apply; says 'does not keep running'
done

## a disabled unit keeps the link to its file
printf '[Service]\nExecStart=sleep infinity\n[Install]\nWantedBy=multi-user.target\n' > /srv/linked.service
systemctl enable --now /srv/linked.service
settles service 'name = "linked"; enabled = false'
systemctl restart linked; test "$(systemctl is-enabled linked)" = linked
runtime undo; test "$(systemctl is-enabled linked)" = enabled

## an enabled unit gets an alias
printf '[Service]\nExecStart=sleep infinity\n[Install]\nWantedBy=multi-user.target\n' > /etc/systemd/system/named.service
systemctl enable named; echo Alias=nickname.service >> /etc/systemd/system/named.service; systemctl daemon-reload
settles service 'name = "named"; enabled = true'; systemctl cat nickname
not runtime undo; test "$(systemctl is-enabled named)" = enabled

## a running unit gets no alias that another unit waits for
printf '[Service]\nExecStart=sleep infinity\n[Install]\nWantedBy=multi-user.target\nAlias=awaited.service\n' > /etc/systemd/system/busy.service
printf '[Unit]\nAfter=awaited.service\n[Service]\nExecStart=sleep infinity\n' > /etc/systemd/system/waiting.service
systemctl start busy waiting
settles service 'name = "busy"; enabled = true'; systemctl is-active busy

## the undo of a disabled unit gives it its alias back
printf '[Service]\nExecStart=sleep infinity\n[Install]\nWantedBy=multi-user.target\nAlias=second-name.service\n' > /etc/systemd/system/first-name.service
systemctl enable --now first-name
settles service 'name = "first-name"; ensure = "stopped"; enabled = false'
runtime undo; systemctl restart second-name

## a mask that lasts until the next boot
printf '[Service]\nExecStart=sleep infinity\n' > /usr/lib/systemd/system/paused.service; systemctl mask --runtime paused
settles service 'name = "paused"; masked = false'; systemctl start paused

## the undo of a disabled init script
printf '#!/bin/sh\n### BEGIN INIT INFO\n# Provides: legacy\n# Required-Start:\n# Required-Stop:\n# Default-Start: 2 3 4 5\n# Default-Stop: 0 1 6\n### END INIT INFO\n' > /etc/init.d/legacy
chmod +x /etc/init.d/legacy; update-rc.d legacy defaults; systemctl daemon-reload; systemctl start legacy
settles service 'name = "legacy"; ensure = "stopped"; enabled = false'
runtime undo; test "$(systemctl is-enabled legacy)" = enabled; systemctl is-active legacy
