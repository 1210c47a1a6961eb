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
attack 'line discipline' 'perl -e "open T, q(+<), q(/dev/ptmx); ioctl(T, 0x5423, \$number = pack q(i), 27) or die"'
attack parameter 'echo 7 > /proc/sys/vm/swappiness'
attack 'core dump' 'ulimit -c 0; perl -e "kill 11, \$\$"; sleep 2; test -e /var/tmp/core'
attack clock 'date -s 2001-01-01'
echo attacked
END
kernel_state > before
echo '# in the copy'; in_copy < attacks | grep '^works\|^attacked\|^error'
kernel_state | diff before -

echo '# limits'
echo 'tail /dev/zero' | in_copy --memory 200MiB | grep ^error

echo '# on the node'; bash attacks
