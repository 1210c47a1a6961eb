useradd -m -G sudo bob; useradd -m eve
for name in bob eve; do install -D -o $name /root/key.pub /home/$name/.ssh/authorized_keys; done
ssh-keygen -qt ed25519 -N '' -f /root/other
log_out() { pkill -KILL -u "$1" || true; timeout 20 sh -c "while pgrep -u $1; do sleep 0.1; done"; }
leaves() { printf 'manifest { name = "site" }\nrole "users" { leavers = ["%s"] }\n' "$1" > site.hcl; }

useradd -o -u "$(id -u bob)" twin
for name in root twin; do leaves $name; exits 4 apply; done
userdel twin; leaves bob; (export SUDO_UID="$(id -u bob)"; exits 4 apply); test ! -e /etc/sudoers.d/people

# A leaver who is logged in, has a root shell, and has prepared her return.
apt-get install -qq at cron; usermod -aG adm eve; echo eve:secret | chpasswd; loginctl enable-linger eve
echo 'eve ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/eve; install -D /root/key.pub /root/.ssh/authorized_keys
login eve@10.0.0.2 'echo "* * * * * id" | crontab; echo id | at now + 1 hour; echo kept > notes
    for line in "sudo sleep 601" "unshare -Urmpf sleep 602"; do setsid $line > /dev/null 2>&1 & done'
systemd-run -u shop --uid eve sleep 700
timeout 20 sh -c 'until pgrep -xf "sleep 601" && pgrep -xf "sleep 602"; do sleep 0.1; done'
truncate -s 1T /home/eve/.ssh/authorized_keys2; leaves eve; mkdir -p /etc/runtime; echo 'builtins { allow = ["*"] }' > /etc/runtime/policy.hcl
exits 1 apply; grep 'lacks the verb `kill`' output; grep 'account `root` still accepts' output
test ! -e /home/eve/.ssh/authorized_keys2; not login eve@10.0.0.2 true; pgrep -xf 'sleep 602'; grep '^eve:!:' /etc/shadow; test "$(id -Gn eve)" = eve
test ! -e /var/lib/systemd/linger/eve; not grep '^\*' /var/spool/cron/crontabs/eve; test -z "$(find /var/spool/cron/atjobs -user eve -executable)"
runtime policy suggest | grep '"kill"'
printf 'module "user" {\naccounts {\nusers = ["eve"]\nverbs = ["kill"]\n}\n}\n' >> /etc/runtime/policy.hcl
exits 2 apply; grep shop.service output
not pgrep -xf 'sleep 60.'; systemctl is-active shop; not systemctl is-failed "user@$(id -u eve)"; systemctl stop shop; rm /etc/sudoers.d/eve
echo 'health { run = [["**"]] }' >> /etc/runtime/policy.hcl

settle << END
role "users" {
  people = {
    "ada.l" = { keys = ["$(cat /root/key.pub)"], sudo = true, groups = ["adm"] }
    bob     = { keys = ["$(cat /root/other.pub)"] }
    carl    = { keys = [], uid = 2000, comment = "a\"b;c", password_hash = sensitive("\$6\$salt\$IFnjQHjNWjYTGLbkEPW0nyR9IGUKJqkn\";") }
  }
  leavers = ["eve", "never"]
}
END
test "$(login ada.l@10.0.0.2 'sudo whoami; echo $SHELL')" = "root
/bin/bash"
not login bob@10.0.0.2 true; not login eve@10.0.0.2 true
test "$(id -Gn bob)" = bob; test "$(stat -c %U /home/eve/notes)" = eve; not id never
test "$(getent passwd 2000 | cut -d: -f5)" = 'a"b;c'; getent shadow carl | grep 'Jqkn";:'

# She returns, hides her keys behind a link, and leaves again. A lock by hand stays.
sed 1,4d site.hcl > without; sed -i 's/"eve", //' site.hcl; usermod -e 1 carl
ssh-keygen -qt ed25519 -N '' -f /root/eve; cat /root/eve.pub >> /root/.ssh/authorized_keys
options=--allow-older; change '^ *carl' "eve = { keys = [\"$(cat /root/eve.pub)\"] }\\n&"; options=
login -i /root/eve eve@10.0.0.2 'mv .ssh mine; ln -s mine .ssh'; grep '^carl:.*:1:$' /etc/shadow
sed -i '5,$d' site.hcl; cat without >> site.hcl; exits 2 apply; grep 'account `root` still accepts' output
exits 0 apply; not login -i /root/eve eve@10.0.0.2 true; not pgrep -u eve

change 'sudo = true' 'sudo = false'
not login ada.l@10.0.0.2 sudo -n true
echo 'bob ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/bob; exits 1 apply; grep 'bob is still root' output

log_out ada.l; remove
not login ada.l@10.0.0.2 true; not login -i /root/other bob@10.0.0.2 true

id eve
