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
