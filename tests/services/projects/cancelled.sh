# The state and the file share a small disk.
mkdir /srv/disk; mount -t tmpfs -o size=16m,mode=755 none /srv/disk
mkdir -m 700 /srv/disk/state /var/lib/runtime; mount --bind /srv/disk/state /var/lib/runtime
head -c 300000 /dev/urandom > /srv/disk/page
file disk/page new > /root/shop/site.hcl; exits 0 shop apply

# With more and more space, the undo fails at later and later writes.
for free in 0 40 48 56 64 72 80 88 96 104 112 120 128 160 200; do
    cat /dev/zero > /srv/disk/filler 2> /dev/null || true; truncate -s -${free}K /srv/disk/filler
    if runtime undo; then exit 1; fi
    rm /srv/disk/filler
    exits 0 shop apply; test "$(cat /srv/disk/page)" = new
done
exits 0 shop undo; test "$(stat -c %s /srv/disk/page)" = 300000

# Only the steps fail here.
mkdir /srv/other; mount -t tmpfs -o mode=755 none /srv/other
file other/key new > /root/shop/site.hcl; exits 0 shop apply; mount -o remount,ro /srv/other
exits 1 shop undo; says 'is cancelled'
mount -o remount,rw /srv/other; exits 0 shop apply

# As after a reboot, the unit rolls back at once.
file other/key wrong > /root/shop/site.hcl; exits 0 shop apply --confirm 1h; mount -o remount,ro /srv/other
rm /run/runtime-confirm; systemctl restart runtime-confirm
eventually 'runtime history --limit 1 | grep undo | grep -q failed'
mount -o remount,rw /srv/other
eventually 'test "$(cat /srv/other/key)" = new'
