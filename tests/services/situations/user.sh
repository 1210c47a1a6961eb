## another account with the same id keeps the home
useradd -m first; useradd -o -u "$(id -u first)" -d /home/first second
settles user 'name = "first"; ensure = "absent"'
su second -c 'touch ~/file'

## a shell that is not installed
declare user 'name = "fisher"; shell = "/usr/bin/fish"'; exits 2 apply; says 'cannot log in'
settles user 'name = "fisher"; shell = "/bin/sh"'

## a user comes back, whose home has passed to root
settles user 'name = "returner"'; settles user 'name = "returner"; ensure = "absent"'
declare user 'name = "returner"; comment = "back"'; exits 2 apply --allow-older; says 'belongs to root'

## the undo of new ids for a user and its group
useradd -m -u 3300 renumbered
declare group 'name = "renumbered"; gid = 600' user 'name = "renumbered"; uid = 600; gid = 600'
exits 2 apply; says 'chown -R'; runtime undo; test "$(id -u renumbered):$(id -g renumbered)" = 3300:3300

## a key that sshd would ignore is not written
useradd -m -p '*' keyholder; mkdir -m 700 /home/keyholder/.ssh
declare ssh_key 'user = "keyholder"; keys = ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFNEYEOsG6+Zn4Ehrlic482tiqLeHMA2+Bf+Ek1HcdvQ a"]'
exits 3 plan; exits 1 apply; says 'sshd ignores'; test ! -e /home/keyholder/.ssh/authorized_keys

## such a resource still revokes a key
useradd -m -p '*' rotated; mkdir -m 700 /home/rotated/.ssh
echo 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEtc+t/vFp5+bpNqxZcE+4+mE169fx9QDLBcOSBtx/XX old' > /home/rotated/.ssh/authorized_keys
declare ssh_key 'user = "rotated"; exclusive = true; keys = ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFNEYEOsG6+Zn4Ehrlic482tiqLeHMA2+Bf+Ek1HcdvQ a"]'
exits 1 apply; test ! -s /home/rotated/.ssh/authorized_keys

## sshd without strict modes accepts an open home
useradd -m -p '*' lax; chmod o+w /home/lax; mkdir -p /etc/ssh; cp -a /etc/ssh /root/ssh-before; echo 'StrictModes no' > /etc/ssh/sshd_config
declare ssh_key 'user = "lax"; keys = ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFNEYEOsG6+Zn4Ehrlic482tiqLeHMA2+Bf+Ek1HcdvQ a"]'
exits 2 apply; rm -r /etc/ssh; mv /root/ssh-before /etc/ssh; grep AAAA /home/lax/.ssh/authorized_keys

## a password in place of its hash is not printed
declare user 'name = "plain"; password_hash = "Hunter2Hunter2"'; exits 65 apply; not grep Hunter2 output

## an exact membership keeps the listing in the primary group
groupadd crew; useradd -g crew -G crew,adm listed
declare user 'name = "listed"; group = "crew"; groups = ["adm", "crew"]; membership = "exact"'; exits 0 apply

## a home with a slash at its end
useradd -m -d /home/slashed/ slashed; declare user 'name = "slashed"; home = "/home/slashed"'; exits 0 apply
