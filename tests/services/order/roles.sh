for port in 81 82; do systemd-run busybox httpd -f -p $port; done
firewall() { echo 'role "firewall" { open = { web = { port = 81 } } }'; }

# The package of the firewall goes after its rules, and returns before them.
firewall | write; applies 2; not is_open 82
undo; is_open 82; not test -e /usr/sbin/nft
applies 2
write < /dev/null; applies 2; is_open 82; not test -e /usr/sbin/nft
undo --packages; is_open 81; not is_open 82
firewall | write; applies 0

# The firewall stays, also while the rule of somebody else uses its table.
rule() { resource firewall_rule other 'service = "other"; port = 83'; }
{ firewall; rule; } | write keep; applies 2
rule | write keep; applies 2; cat output
not is_open 81; not is_open 82
test "$(grep -c 'left in place' output)" = 1; grep 'no longer declared: role.firewall; .* firewall.main ' output
applies 0; not grep 'left in place' output

# This follows the hint of the note.
resource firewall main 'ensure = "absent"' | write keep; applies 2; is_open 82

# The role `users` keeps sudo, which Debian would not remove.
SUDO_FORCE_REMOVE=yes dpkg -P sudo; usermod -p '*' root
echo "role \"users\" { people = { ada = { keys = [\"$(cat /root/key.pub)\"], sudo = true } } }" | write; applies 2
resource package sudo 'name = "sudo"' >> site.hcl; applies 0; sed -i '6,$d' site.hcl; applies 0
write < /dev/null; applies 2; cat output
not id ada; grep 'role.users; .* package.sudo ' output
