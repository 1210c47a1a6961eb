## a link never replaces the file to which it would lead
echo program > /usr/bin/tool; ln -s /usr/bin/tool /srv/shortcut
for target in /usr/bin/tool tool ../bin/tool /srv/shortcut; do
    declare file "path = \"/bin/tool\"; ensure = \"symlink\"; target = \"$target\"; force = true"
    exits 1 apply; says 'would lead to itself'
done
grep program /usr/bin/tool

## a link replaces a hard link of its target
echo program > /srv/first; ln /srv/first /srv/second
settles file 'path = "/srv/second"; ensure = "symlink"; target = "first"; force = true'
grep program /srv/second

## a backup of `cp` is kept when a newer backup needs its name
echo first > /srv/copied; echo second > next; cp --backup=numbered next /srv/copied
declare file 'path = "/srv/copied"; content = "third"; backup = 1'
exits 2 apply; says 'copied.~1~'; grep first /srv/copied.~2~
runtime undo; grep first /srv/copied.~1~; [ ! -e /srv/copied.~2~ ]
