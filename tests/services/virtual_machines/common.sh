# Functions for a virtual machine with one processor, whose disk is a copy of this machine. Its `/dev/vdb` and `/dev/vdc` are blank.
export RUNTIME_SSH="ssh -F /root/ssh_config"
printf '%s\n' 'HostName 127.0.0.1' 'Port 2200' 'IdentityFile /root/key' 'KexAlgorithms curve25519-sha256' 'BatchMode yes' \
    'StrictHostKeyChecking no' 'UserKnownHostsFile /dev/null' 'LogLevel ERROR' > /root/ssh_config
# The emulator is about twenty times as slow as a real processor.
echo 'login_timeout = "5m"' > runtime.hcl; echo 'host "vm" {}' > hosts.hcl

vm() { $RUNTIME_SSH vm "set -e; $*"; }

# Copies this machine to /run/vm/root.
copy_root() {
    mkdir /run/vm; mount -t tmpfs -o size=8G none /run/vm
    install -D /root/key.pub /root/.ssh/authorized_keys; echo '/dev/vda / ext4 defaults 0 1' > /etc/fstab; echo vm > /etc/hostname
    printf '[Match]\nName=en*\n[Network]\nAddress=10.0.2.15/24\nGateway=10.0.2.2\n' > /etc/systemd/network/vm.network
    systemctl enable systemd-networkd; systemctl mask apt-daily.timer apt-daily-upgrade.timer user@.service serial-getty@ttyS0.service
    cp -ax / /run/vm/root; cp /run/machine/bin/runtime /run/vm/root/usr/local/bin; rm -f /run/vm/root/.autorelabel
}

await_boot() {
    for try in $(seq 200); do
        if $RUNTIME_SSH -o ConnectTimeout=30 vm 'test ! -e /run/before-reboot && { systemctl is-system-running --wait; true; }'; then return; fi
        sleep 3
    done 2> /dev/null
    cat /run/vm/console; false
}

# Starts the virtual machine with this many MiB, and these options for its kernel.
power_on() {
    if [ ! -e /run/vm/a ]; then mkfs.ext4 -qd /run/vm/root /run/vm/a 4G; rm -r /run/vm/root; truncate -s 400M /run/vm/b /run/vm/c; fi
    qemu-system-x86_64 -accel tcg -cpu Nehalem -smp 1 -m "$1" -nodefaults -display none -daemonize -pidfile /run/vm/pid -serial file:/run/vm/console \
        -kernel /vmlinuz -initrd /initrd.img -append "root=/dev/vda ro console=ttyS0 quiet mitigations=off $2" -device virtio-rng-pci \
        $(printf -- '-drive file=/run/vm/%s,format=raw,if=virtio ' a b c) -nic user,model=virtio-net-pci,restrict=on,hostfwd=::2200-:22,hostfwd=::443-:443
    await_boot; vm 'test "$(stat -fc %T /sys/fs/cgroup)" = cgroup2fs'
}

cut_power() { pid=$(cat /run/vm/pid); kill -KILL "$pid"; eventually "! test -e /proc/$pid/fd/0"; }
reboot_vm() { vm 'touch /run/before-reboot; systemctl reboot' || true; await_boot; }
