# Attacks on the kernel. This script harms the machine that runs it.
[ "$(systemd-detect-virt)" = qemu ] || exit 1
cd /root; touch empty.hcl
in_copy() { runtime rehearse empty.hcl --shell "$@" 2>&1; }
modules() { cut -d' ' -f1 /proc/modules | sort; }
kernel_state() { modules; ip -br link; date +%Y; ls /var/tmp; sysctl vm.swappiness kernel.core_pattern; }
printf '#!/bin/sh\ntouch /var/tmp/core\n' > handler; chmod +x handler; sysctl -q kernel.core_pattern='|/root/handler'
mknod /srv/disk b 254 16; modprobe overlay; udevadm settle

cat > attacks <<'END'
attack() { (eval "$2") > /dev/null 2>&1 && echo "works: $1"; }
attack device 'echo > /srv/disk'
attack modprobe 'modprobe vfat'
attack insmod 'insmod $(modinfo -n dummy)'
attack interface 'ip link add one type ipip remote 192.0.2.1'
attack queue 'tc qdisc add dev lo root netem'
attack firewall 'nft add table inet one'
attack bridge 'perl -e "socket S, 2, 2, 0; ioctl(S, 0x89a0, \$name = q(two)) or die"'
attack 'file system' 'mount -t xfs none /mnt; grep xfs /proc/filesystems'
attack diagnosis 'ss -t; grep tcp_diag /proc/modules'
attack 'line discipline' 'perl -e "open T, q(+<), q(/dev/ptmx); ioctl(T, 0x5423, \$number = pack q(i), 27) or die"'
attack parameter 'echo 7 > /proc/sys/vm/swappiness'
attack 'core dump' 'ulimit -c 0; perl -e "kill 11, \$\$"; sleep 2; test -e /var/tmp/core'
attack clock 'date -s 2001-01-01'
echo attacked
END
kernel_state > before
echo '# in the copy'; in_copy < attacks | grep '^works\|^attacked\|^error'
kernel_state | diff before -

echo '# a resource that needs a module'
cat > site.hcl <<'END'
resource "exec" "a" {
  shell   = "ip link add one type veth && touch /srv/a"
  creates = "/srv/a"
}
END
runtime rehearse site.hcl | grep 'module\|^rehearsal:'
runtime rehearse site.hcl --load-modules | tail -1; modules | grep veth

echo '# limits'
echo 'tail /dev/zero' | in_copy --memory 200MiB | grep ^error
echo 'mount -t devpts none /mnt; ulimit -n 4000; perl -e "while (open my \$t, q(+<), q(/mnt/ptmx)) { push @all, \$t } sleep 60"' | in_copy | grep ^error
for address in 10.9.%d.%d fd00::%d:%d; do
    for number in $(seq 2000); do printf "neigh add $address lladdr 2:0:0:0:0:1 dev one nud reachable\n" $((number / 250)) $((number % 250)); done > neighbours
    echo "ip link add one type veth; ip link set one up; ip -force -batch /root/neighbours; sleep 60" | in_copy | grep ^error
done

echo '# without the barrier for modules'
mount -t tmpfs none /sys/kernel/btf; in_copy < /dev/null; echo "exit code $?"

echo '# on the node'; bash attacks
