# The objects that guards.txt asks about.
ln -s /dev/data /srv/link-to-disk; cp -a /dev/data /srv/node-of-disk; touch /dev/shm/flag
mkdir /srv/volume /srv/plain /srv/frozen /srv/ran
mount -t tmpfs -o size=7m,noexec spare /srv/volume; mount -t tmpfs -o ro none /srv/frozen
systemctl start redis-server; redis-cli set known 1
flock -s /run/shared.lock sleep 3600 > /dev/null 2>&1 &
touch /run/free.lock /run/spare.lock /run/own-s.lock /run/own-x.lock; flock /run/held.lock sleep 3600 > /dev/null 2>&1 &
echo $! > /run/live.pid; echo 31999 > /run/stale.pid
ip link add near type veth peer name far; nft add table inet known; sysctl -q net.ipv4.ip_default_ttl=77; ipcmk -M 4321
for user in ann bob; do useradd -m $user; chmod 700 /home/$user; touch /home/$user/note; done
echo ann:correct-horse | chpasswd; echo 'ann ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/ann; echo '@yearly true' | crontab -u ann -
install -dm 700 /etc/runtime/secrets; echo a-long-token | install -m 600 /dev/stdin /etc/runtime/secrets/token
