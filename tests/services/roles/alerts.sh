cat > /root/receiver.py << 'END'
from http.server import *
class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        print(self.path, body, file=open("/root/received", "a"), flush=True)
        self.send_response(301 if "moved" in body else 200); self.send_header("Location", "/"); self.end_headers()
    do_POST = do_GET
HTTPServer(("", 80), Handler).serve_forever()
END
systemd-run -p NetworkNamespacePath=/run/netns/outside python3 /root/receiver.py
received() { eventually "grep '$1' /root/received"; }
mkdir /srv/data
settle << 'END'
role "alerts" { url = "http://10.0.0.1/hidden-topic" }
role "baseline" {}
role "nginx" {
  acme_server = "https://acme.test:14000/dir"
  sites       = { "www.test" = { root = "/srv/data" } }
}
role "backup" {
  repository = "/var/backups/restic"
  password   = "correct-horse"
  paths      = ["/srv/data"]
  ping_url   = "http://10.0.0.1/hidden-check"
}
END
systemctl start restic-backup; received hidden-check/start; received hidden-check/0
status 0 'backup 0 h old'; grep 'certificates last' output

# The watch sends one message for a fault that lasts, and one for its repair. The test starts each round itself.
systemctl is-active alerts-watch.timer; systemctl stop alerts-watch.timer
# systemd allows five starts in ten seconds, and `reset-failed` clears that count.
rounds() { : > /root/received; systemctl reset-failed; for round in $(seq $1); do systemctl start alerts-watch; done; }
mv /usr/lib/runtime-program /root; rounds 3; not test -s /root/received; mv /root/runtime-program /usr/lib
mount -t tmpfs -o size=1m none /mnt; head -c 1m /dev/zero > /mnt/full
rounds 1; not test -s /root/received
flock /var/lib/runtime/lock sh -c 'systemctl start alerts-watch; runtime status' | grep 'running now'; not test -s /root/received
rounds 2; test "$(cat /root/received)" = "/hidden-topic $(uname -n) has a problem: role.alerts.file.disk_space; see runtime status"
umount /mnt; rounds 3; test "$(grep -c 'works again' /root/received)/$(wc -l < /root/received)" = 1/1

systemctl stop certbot.timer; status 1 'timer of certbot is off'; systemctl start certbot.timer
# A rollback sends its reason, and nothing that the failed command has printed.
cat > other.hcl << 'END'
manifest { name = "other" }
resource "file" "a" { path = "/srv/a" }
resource "exec" "b" {
  shell  = "echo private-$((6 * 7)); false"
  always = true
}
END
exits 1 apply other.hcl --undo-on-failure; received 'was rolled back at .* because .exec.b. has failed'
eventually '! systemctl list-units --state=activating | grep alert@'; status 3 'because .exec.b. has failed'
runtime history >> output; not grep private-42 /root/received output
sed -i 3,6d other.hcl; exits 2 apply other.hcl; status 0 'other: converged'; not grep 'rolled back' output

systemctl start --no-block alert@moved; received moved; sleep 1; status 3 'not been delivered'
change hidden-topic new/hidden-topic; systemctl stop alerts-watch.timer
received 'new/hidden-topic moved'; systemctl stop alert@moved; systemctl reset-failed

# The job of apt is real, and the upgrade is a program that fails, and then one that succeeds.
systemctl stop apt-daily-upgrade.timer apt-daily-upgrade; : > /root/received
ln -sf /bin/true /usr/bin/unattended-upgrade; systemctl start apt-daily-upgrade; not test -s /root/received
ln -sf /bin/false /usr/bin/unattended-upgrade; touch -d yesterday /var/lib/apt/periodic/upgrade-stamp
not systemctl start apt-daily-upgrade; received 'hidden-topic apt-daily-upgrade has failed'

systemctl stop authority; printf '\nforce-renewal = true\n' >> /etc/letsencrypt/cli.ini
not systemctl start certbot; received 'certbot has failed'; status 3 'renewal has failed'

rmdir /srv/data; not systemctl start restic-backup; received 'restic-backup has failed'; received 'hidden-check/[1-9]'
runtime history > told; runtime show >> told; journalctl -u 'alert@*' -u restic-backup >> told; not grep hidden- told
not runuser -u nobody -- grep -rqs 'hidden-\(topic\|check\)' /etc /usr/local/sbin
# REBOOT
status 1 'last backup has failed'; exits 0 apply
