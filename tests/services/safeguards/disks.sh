# Makes /dev/data, with ext4 and one file, and the empty /dev/blank. Both are loop devices that end with the machine.
mknod /dev/loop-control c 10 237
for number in $(seq 0 63); do mknod /dev/loop$number b 7 $number; done
mkdir -p /root/content /dev/disk/by-label; echo irreplaceable > /root/content/file
for name in data blank; do
    truncate -s 8M /root/$name.img
    device=$(losetup --find --show /root/$name.img)
    exec 7< "$device"; sleep 3600 > /dev/null 2>&1 &
    losetup --detach "$device"; cp -a "$device" /dev/$name
done
exec 7<&-
mkfs.ext4 -q -L precious -d /root/content /dev/data; ln -s ../../data /dev/disk/by-label/precious
