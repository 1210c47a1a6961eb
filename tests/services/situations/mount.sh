has() { findmnt -no OPTIONS "$2" | grep -w "$1"; }

## a mount without `options` and `pass` keeps those of its entry
mkdir /srv/kept; echo 'old /srv/kept tmpfs noexec,size=1m 1 2' >> /etc/fstab
place='path = "/srv/kept"; device = "tmpfs"; fstype = "tmpfs"'
settles mount "$place"
grep -x 'tmpfs /srv/kept tmpfs noexec,size=1m 1 2' /etc/fstab; has noexec /srv/kept
settles mount "$place; options = [\"nodev\"]; pass = 1"; grep 'kept tmpfs nodev 1 1' /etc/fstab
settles mount "$place"; grep 'kept tmpfs defaults 1 0' /etc/fstab; not has nodev /srv/kept

## a new entry without `options` keeps the restrictions that are in force
mkdir /srv/by-hand; mount -t tmpfs -o nosuid,noexec tmpfs /srv/by-hand
settles mount 'path = "/srv/by-hand"; device = "tmpfs"; fstype = "tmpfs"'
has noexec /srv/by-hand; grep "by-hand tmpfs nosuid,noexec " /etc/fstab

## a mount without `options` is mounted in spite of `noauto` in its entry
mkdir /srv/manual; echo 'tmpfs /srv/manual tmpfs noauto,nodev 0 0' >> /etc/fstab
settles mount 'path = "/srv/manual"; device = "tmpfs"; fstype = "tmpfs"'
has nodev /srv/manual

## a remount cannot change the mode of a tmpfs
place='path = "/srv/private"; device = "tmpfs"; fstype = "tmpfs"'
settles mount "$place; options = [\"mode=755\"]"
declare mount "$place; options = [\"mode=700\"]"
exits 1 apply; says 'mode=700'

## the undo of another source of a bind mount, on the same disk
mkdir /srv/old-source /srv/new-source; touch /srv/old-source/file; bind='path = "/srv/bound"; fstype = "none"; options = ["bind"]'
settles mount "$bind; device = \"/srv/old-source\""; settles mount "$bind; device = \"/srv/new-source\""
runtime undo; test -e /srv/bound/file

## an entry keeps the comment at its end
echo 'tmpfs /srv/noted tmpfs nodev 0 0 # scratch' >> /etc/fstab
settles mount 'path = "/srv/noted"; device = "tmpfs"; fstype = "tmpfs"; options = ["noexec"]'
grep 'noted tmpfs noexec 0 0 # scratch' /etc/fstab

## a directory with files is bound onto itself
mkdir /srv/itself; touch /srv/itself/file
settles mount 'path = "/srv/itself"; device = "/srv/itself"; fstype = "none"; options = ["bind", "noexec"]'
has noexec /srv/itself

## a bind mount of a directory in memory is removed
mkdir /run/source; touch /run/source/file
settles mount 'path = "/srv/view"; device = "/run/source"; fstype = "none"; options = ["bind"]'
runtime undo; not findmnt /srv/view; test -e /run/source/file

## a bind mount loses a flag
mkdir /srv/tools; bind='path = "/srv/runnable"; device = "/srv/tools"; fstype = "none"'
settles mount "$bind; options = [\"bind\", \"noexec\", \"nosuid\"]"
settles mount "$bind; options = [\"bind\", \"nosuid\"]"; not has noexec /srv/runnable; has nosuid /srv/runnable

## a new parent comes before the entry of its child
echo 'tmpfs /srv/outer-mount/inner tmpfs defaults 0 0' >> /etc/fstab
settles mount 'path = "/srv/outer-mount"; device = "tmpfs"; fstype = "tmpfs"'
test "$(findmnt -sno TARGET | grep outer-mount | xargs)" = '/srv/outer-mount /srv/outer-mount/inner'
