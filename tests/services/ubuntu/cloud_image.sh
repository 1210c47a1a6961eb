# Usage: cloud_image.sh PROGRAM VERSION
# Applies the roles to Ubuntu's own cloud image, during its first boot. Needs the internet, KVM, QEMU and `cloud-localds`.
program=$(realpath "$1"); manifest=$(realpath "$(dirname "$0")/all_roles.hcl")
cd "$(mktemp -d)"; set -x; cp "$manifest" site.hcl; ssh-keygen -qt ed25519 -N '' -f key
curl -fsSLo disk "https://cloud-images.ubuntu.com/releases/$2/release/ubuntu-$2-server-cloudimg-amd64.img"; qemu-img resize disk 10G
printf '#cloud-config\nssh_authorized_keys: ["%s"]\n' "$(cat key.pub)" > user-data; cloud-localds seed user-data
qemu-system-x86_64 -accel kvm -cpu host -m 2048 -display none -daemonize -pidfile pid -drive file=disk,if=virtio -drive file=seed,format=raw,if=virtio \
    -nic user,model=virtio-net-pci,hostfwd=:127.0.0.1:2200-:22,hostfwd=:127.0.0.1:2222-:2222,hostfwd=:127.0.0.1:8443-:443
trap 'kill "$(cat pid)"' EXIT

export RUNTIME_SSH="ssh -i $PWD/key -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o ConnectTimeout=10"
reach() {
    address=$1; echo "host \"vm\" { address = \"$address\" }" > hosts.hcl
    timeout 600 sh -c "until $RUNTIME_SSH $address test ! -e /run/before-reboot; do sleep 2; done"
}
vm() { $RUNTIME_SSH "$address" "set -e; $1"; }
settle() {
    "$program" plan --on vm --detailed-exitcode "$@"
    test "$(curl -fk --retry 20 --retry-all-errors --connect-to ::127.0.0.1:8443 https://shop.test)" = welcome
}

reach ssh://ubuntu@127.0.0.1:2200; "$program" apply --on vm --yes
reach ssh://ada@127.0.0.1:2222; vm 'sudo touch /run/before-reboot; sudo systemd-run --on-active=2 systemctl reboot'
reach "$address"; vm 'systemctl is-system-running --wait'; settle
vm 'sudo docker compose version; sudo -u postgres psql -c "SELECT 1" shop; sudo fail2ban-client status sshd; sudo wg show | grep listening
    curl -f localhost:9100/metrics > /dev/null; sudo systemctl start restic-backup; sudo systemctl disable --now nginx'
"$program" apply --on vm --yes --allow-removals --var web=caddy; settle --var web=caddy
