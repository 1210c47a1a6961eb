# Starts an sftp server for `backup@vault.example.org` in the network outside. /var/vault has its keys and its data.
mkdir -p /var/vault/data /run/sshd; cd /var/vault; chown -R backup data
for name in host client; do test -e $name || ssh-keygen -qt ed25519 -N '' -f $name; done
echo 10.0.0.1 vault.example.org >> /etc/hosts
printf 'HostKey /var/vault/host\nAuthorizedKeysFile /var/vault/client.pub\nPidFile none\nSubsystem sftp internal-sftp -d /var/vault/data\n' > config
systemd-run -qu vault -p NetworkNamespacePath=/run/netns/outside /usr/sbin/sshd -D -f /var/vault/config
