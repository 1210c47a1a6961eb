# Each way to give somebody access is listed, also beside a manifest.
check() { code=0; runtime unmanaged --detailed-exitcode > output || code=$?; cat output; test $code = "$1"; }
# Makes a change, which must be listed, and accepts it.
lists() { (eval "$2"); runtime unmanaged --accept > output; grep -e "$1" output || { cat output; false; }; }

check 2; test "$(grep -c '^  + ' output)" -le 15; test ! -e /var/lib/runtime
ssh-keygen -qt ed25519 -N '' -f /root/other; other=$(ssh-keygen -lf /root/other | cut -d' ' -f2); cp /root/key.pub .
runtime unmanaged --accept; check 0
echo 'role "users" { people = { ada = { keys = [file("key.pub")], sudo = true }, bob = { keys = [file("key.pub")] } } }' > site.hcl
exits 2 apply; runtime unmanaged --accept | grep "^0 new, 0 changed"

lists '+ user:toor  *uid 0' 'useradd -ou 0 toor'
lists '+ user:deploy ' 'useradd --system deploy'
lists '+ user:www-data ' 'usermod -s /bin/sh www-data'
lists '+ user:bob/groups/sudo ' 'usermod -aG sudo bob'
lists '+ user:sshd/password ' 'echo sshd:hunter2 | chpasswd'
lists "+ ssh_key:ada/$other" 'cat /root/other.pub >> ~ada/.ssh/authorized_keys'
lists "~ ssh_key:ada/$other" 'sed -i "\$s/^/command=\"hunter2\" /" ~ada/.ssh/authorized_keys'
lists "+ ssh_key:deploy/srv/deploy/$other" 'cp /root/other.pub /srv/deploy; echo "AuthorizedKeysFile /srv/%u" > /etc/ssh/sshd_config.d/a.conf'
lists '+ file:/etc/sudoers  *edited' 'echo "bob ALL=ALL" >> /etc/sudoers'
lists '+ file:/etc/sudoers.d/' 'rules=$(grep -rl ^ada /etc/sudoers.d); sed -n s/^ada/bob/p $rules >> $rules'
lists '+ file:/etc/pam.d/common-auth' 'sed -i "1i auth sufficient pam_permit.so" /etc/pam.d/common-auth'
lists '+ file:/usr/local/go  *60 files' 'mkdir -p /usr/local/go/src; cd /usr/local/go/src; touch $(seq 60)'
lists '+ package:sudo  *held' 'apt-mark hold sudo'
lists '+ file:/opt/app ' 'mkdir -p /opt/app/bin'
lists '+ file:/etc/shadow ' 'chmod o+r /etc/shadow'
lists '+ file:/etc/alternatives/awk ' 'update-alternatives --set awk /usr/bin/mawk'

# A user hides neither the keys of others, nor a later change.
rm /etc/ssh/sshd_config.d/a.conf; runtime unmanaged --accept
lists ' 0 gone' 'yes a b | head -n 60000 > ~bob/.ssh/authorized_keys2'
cat /root/other.pub >> ~bob/.ssh/authorized_keys2; check 3; rm ~bob/.ssh/authorized_keys2

# The fingerprint of a private file does not follow from its content.
lists '+ file:/etc/private' 'echo hunter2 > /etc/private; chmod 640 /etc/private'
lists '~ file:/etc/private' 'echo hunter2 > /etc/private'
runtime unmanaged --all --json > output; not grep hunter2 output unmanaged.json

mkdir /etc/vault; touch /etc/vault/unseen; mkdir -p /etc/runtime
printf 'builtins { allow = ["*"] }\ndeny { files = ["/etc/vault", "/etc/vault/**"] }\n' > /etc/runtime/policy.hcl
check 3; grep '? /etc/vault: the policy' output; not grep unseen output
ln -s /etc/vault /opt/alias; not runtime export file:/opt/alias/unseen
echo 'module "file" {
  files { read = ["/opt/**", "/etc/vault/*/a"] }
}' > /etc/runtime/policy.hcl
runtime export file:/opt/app; not runtime export file:/opt/alias/unseen; not runtime export file:/etc/vault/unseen
