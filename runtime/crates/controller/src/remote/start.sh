# Starts `runtime serve` as root. Asks the controller for the program, unless the host has it.
# Each line is one command, because the C shells take no line end in an argument.
umask 077
d=/var/cache/runtime/programs
echo "runtime: system $(uname -sm)"
read digest size
p=$d/program-$digest
# Only root can have written these. The digest of the program was checked when it was copied.
private() { find "$@" -maxdepth 0 ! -type l -user 0 ! -perm -020 ! -perm -002 \( -type d -o -size ${size}c \) 2> /dev/null; }
set -- $(private ${d%/*} $d $p)
[ $# != 3 ] || [ ! -x $p ] || exec $p serve
mkdir -p $d 2> /dev/null
set -- $(private ${d%/*} $d)
[ $# = 2 ] || [ ! -e $d ] || { echo "error: other users than root can write to $d" >&2; exit 1; }
f=$d/new.$$
m=
clean() { rm -f $f; [ -z "$m" ] || { umount -l $m; rmdir $m; } 2> /dev/null; }
trap clean EXIT
trap 'exit 1' HUP INT PIPE TERM
find $d \( -name 'program-*' -mtime +30 -o -name 'new.*' -mmin +60 \) -exec rm -f {} + 2> /dev/null
set -- $(df -Pk $d 2> /dev/null | tail -n 1)
# If the disk is full, read-only or `noexec`, the program lies in memory until it ends.
{ [ "${4:-0}" -gt $((size / 512)) ] && echo : > $f && chmod 700 $f && $f; } 2> /dev/null || { clean; m=$(mktemp -d /dev/shm/runtime.XXXXXX || mktemp -d /run/runtime.XXXXXX) || exit 1; f=$m/program; mount -t tmpfs -o mode=700 tmpfs $m 2> /dev/null; }
echo 'runtime: copy'
read packed
head -c $packed | gzip -d > $f
[ "$(sha256sum < $f)" = "$digest  -" ] || { echo "error: the copy of the program in ${f%/*} is damaged" >&2; exit 1; }
chmod 700 $f
[ -n "$m" ] || { sync $f 2> /dev/null; mv -f $f $p && exec $p serve; exit 1; }
exec 3< $f
clean
exec /proc/self/fd/3 serve
