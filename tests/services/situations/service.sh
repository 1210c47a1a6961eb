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
