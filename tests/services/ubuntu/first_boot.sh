# unattended-upgrades has the lock of apt, until the run names it in its progress.
python3 -c 'import fcntl, time; lock = open("/var/lib/dpkg/lock-frontend", "w"); fcntl.lockf(lock, fcntl.LOCK_EX); time.sleep(900)' & holder=$!
echo 'role "baseline" { time_servers = ["10.0.0.1"] }' > site.hcl
TERM=xterm script --quiet --flush --return --command 'stty cols 200 rows 50; runtime apply --yes' progress < /dev/null > /dev/null & run=$!
eventually "grep -q 'locked by process $holder' progress"; kill $holder; wait $run
exits 0 apply; chronyc -n selectdata | grep '10.0.0.1 .* -PT-'

echo 'resource "host" "names" { entries = { "10.0.0.9" = ["db"] } }' > names.hcl; exits 2 apply names.hcl; grep 'cloud-init writes' output

ufw allow 22; ufw --force enable; echo 'role "firewall" {}' > wall.hcl; exits 1 apply wall.hcl; grep 'provider = "ufw"' output

echo 'role "users" { people = { admin = { keys = [] } } }' > people.hcl; runtime apply people.hcl 2>&1 | grep 'choose another name'; not id admin

systemctl start ssh; printf 'resource "service" "a" {\nname = "ssh"\nensure = "stopped"\n}\n' > stop.hcl; exits 2 apply stop.hcl; grep '`ssh.socket` still listens' output
