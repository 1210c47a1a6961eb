useradd -m -G sudo bob; useradd -m eve
for name in bob eve; do install -D -o $name /root/key.pub /home/$name/.ssh/authorized_keys; done
ssh-keygen -qt ed25519 -N '' -f /root/other
# A leaver who is still logged in.
systemd-run ssh -n -i /root/key -o StrictHostKeyChecking=no eve@localhost sleep 600
timeout 20 sh -c 'until pgrep -u eve sleep; do sleep 0.1; done'
printf 'manifest { name = "site" }\nrole "users" { leavers = ["eve"] }\n' > site.hcl
exits 1 apply; not login eve@10.0.0.2 true
log_out() { pkill -KILL -u "$1" || true; timeout 20 sh -c "while pgrep -u $1; do sleep 0.1; done"; }
log_out eve
settle << END
role "users" {
  people = {
    "ada.l" = { keys = ["$(cat /root/key.pub)"], sudo = true, groups = ["adm"] }
    bob     = { keys = ["$(cat /root/other.pub)"] }
    carl    = { keys = [] }
  }
  leavers = ["eve", "never"]
}
END
test "$(login ada.l@10.0.0.2 'sudo whoami; echo $SHELL')" = "root
/bin/bash"
not login bob@10.0.0.2 true; not login eve@10.0.0.2 true
test "$(id -Gn bob)" = bob; test "$(stat -c '%u %a' /home/eve)" = '0 700'

change 'sudo = true' 'sudo = false'
not login ada.l@10.0.0.2 sudo -n true
echo 'bob ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/bob; exits 1 apply; grep 'bob is still root' output

log_out ada.l; remove
not login ada.l@10.0.0.2 true; not login -i /root/other bob@10.0.0.2 true
