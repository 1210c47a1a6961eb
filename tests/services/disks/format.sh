apt-get install -qq cryptsetup-bin lvm2 fdisk
declare_filesystem() { printf 'manifest {\nname = "site"\nremoved = "delete"\n}\nresource "filesystem" "a" {\ndevice = "%s"\nfstype = "%s"\n%s\n}\n' "$@" > site.hcl; }
clear() { blkdiscard --force --quiet /dev/blank; }
bytes() { cksum < /dev/blank; }

# Runs a command on the blank device. A plan and an apply must then fail with this text, and change no byte.
refuses() {
    clear; eval "$2"; before=$(bytes); declare_filesystem /dev/blank "$1" "$4"
    for command in plan apply; do exits 1 $command; grep "$3" output; done
    test "$(bytes)" = "$before"
}
put() { printf x | dd of=/dev/blank bs=1 seek="$1" conv=notrunc,fsync; }
luks() { echo a | cryptsetup luksFormat --batch-mode --pbkdf pbkdf2 --pbkdf-force-iterations 1000 /dev/blank; }
refuses xfs 'mkfs.ext4 -q /dev/blank' 'holds `ext4`'
refuses ext4 'mkfs.xfs -q /dev/blank' 'holds `xfs`'
refuses ext4 luks 'holds `crypto_LUKS`'
refuses ext4 'pvcreate --devices /dev/blank /dev/blank' 'holds `LVM2_member`'
refuses ext4 'echo label: gpt | sfdisk -q /dev/blank' 'holds `gpt`'
refuses ext4 'echo label: dos | sfdisk -q /dev/blank' 'holds `dos`'
refuses ext4 'mkfs.ext4 -q /dev/blank; wipefs -a /dev/blank' 'first MiB'
refuses ext4 'put 1048575' 'first MiB'
refuses ext4 'put $((299 << 20))' 'last MiB'
refuses ext4 'mkfs.ext4 -qL old /dev/blank' 'the label `old`' 'label = "new"'
refuses ext4 'exec 8<> /dev/blank' 'in use by the process'; exec 8>&-
refuses ext4 'mount --bind /bin/false /usr/sbin/wipefs' 'wipefs failed'; umount /usr/sbin/wipefs

blank=$(bytes)
declare_filesystem /dev/null ext4; exits 1 apply; grep 'not a block device' output
ln -s /dev/blank /dev/shm/link; declare_filesystem /dev/shm/link ext4; exits 1 apply; grep 'other than root' output
declare_filesystem /dev/blank ext4 'label = "precious"'; exits 1 apply; grep 'has the label `precious` already' output
declare_filesystem /dev/blank xfs; exits 2 plan
mkdir -p /srv/root/dev; cp -a /dev/blank /srv/root/dev; exits 0 apply --root /srv/root --state-dir /root/state; grep skipped output
echo 'builtins { allow = ["*"] }' > policy.hcl; exits 4 apply --policy policy.hcl; grep 'devices *= \["/dev/blank"\]' output
test "$(bytes)" = "$blank"

# An undo, another device and a removal all leave the data.
printf 'resource "mount" "a" {\npath = "/srv/data"\ndevice = "/dev/blank"\nfstype = "xfs"\n}\n' >> site.hcl
exits 2 apply; exits 0 apply; echo kept > /srv/data/file
runtime undo --yes || test $? = 3
not test -e /srv/data; printf 'resource "file" "a" {\npath = "/srv/data/declared"\ncontent = "a"\n}\n' >> site.hcl
exits 2 apply --again; grep kept /srv/data/file

# A wrong device leaves the volume mounted. With another mount point, the volume keeps its declared file, and the undo moves it back.
cp site.hcl good; sed -i '/"mount"/,$ s|device = .*|device = "/dev/typo"\noptions = ["nofail"]|' site.hcl
not runtime apply; grep kept /srv/data/file; umount /srv/data; not runtime apply; not grep typo /etc/fstab; mount /srv/data
sed s,/srv/data,/srv/moved, good > site.hcl; exits 2 apply; grep a /srv/moved/declared; exits 0 plan
runtime undo --yes; grep a /srv/data/declared
declare_filesystem /dev/data ext4 'label = "precious"'; runtime apply --allow-removals
sed -i 4q site.hcl; runtime apply --allow-removals
mount /dev/blank /mnt; grep kept /mnt/file; debugfs -R 'cat file' /dev/data | grep irreplaceable

# A swap file that does not fit gives the space back, also to the state on the same disk.
mkdir /srv/small; mount /dev/data /srv/small
swap() { printf 'resource "swap" "a" {\npath = "/srv/small/swap"\nsize = "%s"\nlive = false\n}\n' "$2" > swap.hcl; exits "$1" apply swap.hcl --state-dir /srv/small/state; }
swap 2 16MiB; swap 1 1GiB; grep 'No space left' output; test "$(stat -c %s /srv/small/swap)" = $((16 << 20)); blkid -p /srv/small/swap | grep '"swap"'
