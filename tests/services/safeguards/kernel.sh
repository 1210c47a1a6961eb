# Swap, and a hardened kernel. This script changes the kernel of the machine that runs it.
[ "$(systemd-detect-virt)" = qemu ] || exit 1
cd /root; systemctl start dbus
printf 'resource "swap" "a" {\npath = "/swapfile"\nsize = "16MiB"\n}\n' > swap.hcl
runtime apply swap.hcl | tail -n 1; grep -c swapfile /proc/swaps
runtime undo | tail -n 1; grep -c swapfile /proc/swaps; ls /swapfile 2> /dev/null

install -dm 700 -o nobody /srv/data; echo 17 > /srv/data/version
printf 'resource "exec" "a" {\nshell = "rm -r /srv/data"\nunless = ["/bin/sh", "-c", "test -s /srv/data/version && mktemp"]\n}\n' > site.hcl
echo 'builtins { allow = ["*"] }' > policy.hcl
try() {
    runtime plan | grep -o 'the apply decides: .*'
    runtime apply | tail -n 1
    runtime apply --policy policy.hcl --state-dir /root/state | tail -n 1
    cat /srv/data/version
}
sysctl -q user.max_user_namespaces=0; try; sysctl -q user.max_user_namespaces=100
modprobe -r overlay; echo 'install overlay /bin/false' > /etc/modprobe.d/cis.conf; try
