# Makes a stand-in for Ubuntu $VERSION from a Debian 13, with each difference that the roles must handle.
printf 'ID=ubuntu\nID_LIKE=debian\nVERSION_ID="%s"\n' "$VERSION" > /usr/lib/os-release

# systemd holds the port of sshd, and a generator takes that port from the configuration.
sed -i 's/^Before=.*/& ssh.service/; $a RequiredBy=ssh.service' /usr/lib/systemd/system/ssh.socket
install /dev/stdin /usr/lib/systemd/system-generators/sshd-socket-generator << 'END'
#!/bin/sh
mkdir -p "$1/ssh.socket.d"
{ printf '[Socket]\nListenStream=\n'; /usr/sbin/sshd -G | sed -n 's/^port /ListenStream=/p'; } > "$1/ssh.socket.d/addresses.conf"
END
systemctl disable --now ssh; systemctl enable --now ssh.socket

# A cloud image, after its first boot.
groupadd -f admin; sed -i '/^%sudo/i %admin ALL=(ALL) ALL' /etc/sudoers; useradd -m -s /bin/bash -G adm,sudo ubuntu
echo 'ubuntu ALL=(ALL) NOPASSWD:ALL' | install -m 440 /dev/stdin /etc/sudoers.d/90-cloud-init-users
echo 'PasswordAuthentication yes' | install -m 600 /dev/stdin /etc/ssh/sshd_config.d/50-cloud-init.conf
echo 'PasswordAuthentication no' > /etc/ssh/sshd_config.d/60-cloudimg-settings.conf
dpkg-deb --fsys-tarfile /srv/servers/cloud-init_*.deb | tar -xO ./etc/cloud/templates/hosts.debian.tmpl | grep '^# ' >> /etc/hosts
apt-get install -qq ufw

if [ "$VERSION" = 26.04 ]; then
    # The clock belongs to the computer of the tests, so chronyd gets `-x`, and loses its right to set the clock.
    printf '[Unit]\nConditionCapability=\n[Service]\nCapabilityBoundingSet=~CAP_SYS_TIME\nExecStart=\nExecStart=!/usr/sbin/chronyd -x $DAEMON_OPTS\n' |
        install -Dm 644 /dev/stdin /etc/systemd/system/chrony.service.d/test.conf
    apt-get install -qq chrony rust-coreutils sudo-rs
    ln -sf /usr/bin/sudo-rs /usr/bin/sudo; ln -sf /usr/bin/visudo-rs /usr/sbin/visudo; ln -s /usr/lib/cargo/bin/coreutils/* /usr/local/bin
fi
