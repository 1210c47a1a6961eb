reach_port 22

# Without a restart, the socket stays on the old port. A login there must not confirm the run.
cat > site.hcl << 'END'
resource "file" "port" {
  path    = "/etc/ssh/sshd_config.d/port.conf"
  content = "Port 2200\n"
}
END
exits 1 apply --on web --confirm 8s; grep 'rolled it back' output; not test -e /etc/ssh/sshd_config.d/port.conf

# The rollback moves the socket back.
printf 'role "ssh" {\nport = 2222\nextra_config = "AllowUsers nobody"\n}\n' > site.hcl
exits 1 apply --on web --confirm 8s --allow-removals; grep 'the login works again' output; not is_open 2222

printf 'role "ssh" { port = 2222 }\nrole "firewall" { ssh_port = null }\n' > site.hcl
exits 2 apply --on web --allow-removals; grep 'confirmed by a login on port 2222' output
# REBOOT
test -z "$(ss -Hltn sport = :22)"; systemctl is-active ssh.socket
login -p 2222 nobody@10.0.0.2 2>&1 | grep 'denied (publickey)\.'
reach_port 2222; exits 0 plan --on web

rm hosts.hcl; drop_in=/etc/systemd/system/ssh.socket.d/old.conf
printf '[Socket]\nListenStream=7005\n' | install -Dm 644 /dev/stdin $drop_in; exits 1 apply; grep 'old.conf.* opens another port' output; rm $drop_in
printf 'role "ssh" { port = 2223 }\nrole "firewall" { ssh_port = null }\n' | settle; is_open 2223
# The port outlives the role, and so does its rule in the firewall.
remove; login -p 2223 ubuntu@10.0.0.2 true
