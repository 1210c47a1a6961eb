# A timer with the name of a package's service replaces a job, and a key leaves in the same edit.
apt-get install -qq openssh-server; useradd -m ann; useradd dan
printf '[Service]\nExecStart=/bin/true\n' > /usr/lib/systemd/system/taken.service
{
    resource package cron 'name = "cron"'
    resource cron backup 'name = "backup"; schedule = "0 3 * * *"; command = "/bin/true"; meta { require = [package.cron] }'
    resource ssh_key ann "user = \"ann\"; keys = [\"$(cat /root/key.pub)\"]"
} | write
applies 2; login ann@10.0.0.2 true

timer() { resource timer backup "name = \"$1\"; schedule = \"daily\"; command = [\"/bin/true\"]"; }
timer taken | write; applies 1
grep 'waits until `timer.backup` succeeds' output
test -s /etc/cron.d/backup; systemctl is-active cron; not login ann@10.0.0.2 true

timer backup | write; applies 2
not test -e /etc/cron.d/backup; not test -e /usr/sbin/cron; systemctl start backup

# Here the deletion removes the cause of the refusal.
resource file unit 'path = "/usr/lib/systemd/system/own.service"; content = "[Service]\nExecStart=/bin/false\n"' | write; applies 2
timer own | write; applies 2; systemctl start own

# A membership ends with its new group, with its new user, and with a user who is declared absent.
groupadd staff1; groupadd staff2; useradd bob
{
    resource group team 'name = "team"'
    resource user dan 'name = "dan"; groups = ["team"]'
    resource user eve 'name = "eve"'
    resource group staff1 'name = "staff1"; members = ["eve"]'
    resource group staff2 'name = "staff2"; members = ["bob"]'
} | write
applies 2
resource user bob 'name = "bob"; ensure = "absent"' | write; applies 2
test "$(id -nG dan)" = dan; grep -x 'staff1:x:[0-9]*:' /etc/group; grep -x 'staff2:x:[0-9]*:' /etc/group
applies 0

# Debian's sudo refuses its removal while root has no password.
SUDO_FORCE_REMOVE=yes dpkg -P sudo; usermod -p '*' root
resource package sudo 'name = "sudo"' | write; applies 2
undo; not test -e /usr/bin/sudo
applies 2
write < /dev/null; applies 3; grep 'passwd root' output
test "$(dpkg-query -Wf '${db:Status-Abbrev}' sudo)" = 'ii '
