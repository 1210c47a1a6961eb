# The README's server with 512 MiB. dpkg is too slow in the emulator, so only restic is left for the run to install.
apt-get install -qq apparmor certbot docker.io docker-cli docker-compose docker-registry nftables nginx pebble python3-certbot-nginx > /dev/null
systemctl disable docker-registry; mkdir /srv/shop; echo welcome > /srv/shop/index.html
copy_root; cp /srv/servers/Packages /srv/servers/restic_* /run/vm/root/srv/servers
power_on 512

# The certificate authority, the registry and the backup server share those 512 MiB.
vm 'ip netns add outside; ip link add eth0 up type veth peer name eth0 netns outside; ip address add 10.0.0.2/24 dev eth0
    ip -n outside address add 10.0.0.1/24 dev eth0; ip -n outside link set eth0 up
    for script in pebble roles/registry roles/vault; do sh -e /root/$script.sh; done'
cp /root/key.pub ada.pub; vm cat /var/vault/host.pub > vault.pub; vm cat /root/root.pem > /root/root.pem
printf 'backup_password = "correct-horse"\nalert_url = "http://a.test"\nbackup_key = <<END\n%s\nEND\n' "$(vm cat /var/vault/client)" > secrets.hcl
sed 's/registry.example.org/localhost:5000/; s/shop.example.org/shop.test/; s|email = .*|acme_server = "https://acme.test:14000/dir"|' /root/server/site.hcl > site.hcl
sed -Ei 's/^(role "[a-z]+") \{(.*)\}$/\1 {\n\2\n}/; s/^role "[a-z]+" \{/&\nmeta { timeout = "30m" }/' site.hcl
exits 2 apply --on vm --var-file secrets.hcl --confirm 10m
vm '! dmesg | grep -i "out of memory"'

cat > kernel.hcl << 'END'
resource "swap" "a" {
  path = "/swapfile"
  size = "64MiB"
}
resource "kernel_module" "a" { name = "nf_conntrack" }
resource "kernel_module" "b" { name = "dummy" }
resource "sysctl" "a" {
  name   = "a"
  values = { "vm.swappiness" = 7, "net.netfilter.nf_conntrack_max" = 123456 }
}
resource "filesystem" "data" {
  for_each = { ext4 = "/dev/vdb", xfs = "/dev/vdc" }
  device   = each.value
  fstype   = each.key
  label    = each.key
}
resource "mount" "data" {
  for_each = ["ext4", "xfs"]
  path     = "/mnt/${each.key}"
  device   = "LABEL=${each.key}"
  fstype   = each.key
}
END
exits 2 apply kernel.hcl --on vm; vm 'touch /mnt/ext4/kept /mnt/xfs/kept'

# The kernel takes neither of the earlier values, which are 0.
printf 'resource "sysctl" "a" {\nname = "b"\nvalues = { "vm.dirty_background_bytes" = 8000000, "kernel.kexec_load_disabled" = 1 }\n}\n' > one-way.hcl
exits 2 apply one-way.hcl --on vm; runtime undo --on vm > output || test $? = 3
grep 'until the next boot' output; test "$(vm sysctl -n vm.dirty_background_ratio)" = 10

reboot_vm
test "$(curl -sSf --retry 20 --retry-all-errors --cacert /root/root.pem --connect-to ::127.0.0.1: https://shop.test)" = welcome
test "$($RUNTIME_SSH ada@vm sudo whoami)" = root
vm 'grep swapfile /proc/swaps; grep ^dummy /proc/modules; ls /mnt/ext4/kept /mnt/xfs/kept; sysctl net.netfilter.nf_conntrack_max | grep 123456'
exits 0 plan --on vm --var-file secrets.hcl; exits 0 plan kernel.hcl --on vm
