# Prints how the server of by_hand.sh answers requests and logins.
ask() { curl -sfk --retry 20 --retry-delay 1 --retry-all-errors "$@"; }
as() { ssh -i /root/key -o StrictHostKeyChecking=no -o BatchMode=yes -n "$1@localhost" "$2"; }
ask http://localhost; ask -u ada:hunter2 https://localhost/api/
as ada 'sudo whoami'; as bob true || echo denied; as carol 'echo hunter2 | sudo -S id -Gn carol'
psql -h 127.0.0.1 -U shop -wAtc 'show max_connections'
crontab -lu bob; cut -d' ' -f8- /etc/cron.d/ping; systemctl is-active cron apt-daily.timer; apt-mark showhold; stat -c %a /etc/api
