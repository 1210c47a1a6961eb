## a group of the pattern is never written as text
echo 'CMDLINE="quiet"' > /srv/grub
declare line 'path = "/srv/grub"; pattern = "^CMDLINE=\"(.*)\""; line = "CMDLINE=\"\\1 audit=1\""'
exits 65 apply; says '`replacement`'; grep quiet /srv/grub

## a backslash before a digit is text if the pattern has no such group
echo 'rewrite old' > /srv/rules
settles line 'path = "/srv/rules"; pattern = "^rewrite "; line = "rewrite s/(a)/\\1/"'
grep -F '\1' /srv/rules

## a line that two sections have stays in both
printf '[a]\non=0\n[b]\non=0\n' > /srv/sections
settles line 'path = "/srv/sections"; pattern = "^on="; line = "on=1"'
test "$(xargs < /srv/sections)" = '[a] on=1 [b] on=1'

## a replacement in a file that does not exist
declare line 'path = "/srv/mistyped"; pattern = "a"; replacement = "b"'
exits 1 apply; says 'does not exist'

## a pattern for the carriage return
declare line 'path = "/srv/windows"; pattern = "\\r$"; replacement = ""'
exits 65 apply; says 'carriage return'

## a mounted file
echo a > /srv/outer; touch /srv/inner; mount --bind /srv/outer /srv/inner
settles line 'path = "/srv/inner"; line = "b"' block 'path = "/srv/inner"; name = "c"; content = "d"'
grep -x b /srv/outer; grep -x d /srv/outer
runtime undo; test "$(cat /srv/outer)" = a

## a new file in a directory that does not exist
declare line 'path = "/srv/no/file"; line = "a"; create = true'
exits 1 apply; says 'the directory of'
