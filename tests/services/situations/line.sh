## a group of the pattern is never written as text
echo 'CMDLINE="quiet"' > /srv/grub
declare line 'path = "/srv/grub"; pattern = "^CMDLINE=\"(.*)\""; line = "CMDLINE=\"\\1 audit=1\""'
exits 65 apply; says '`replacement`'; grep quiet /srv/grub

## a backslash before a digit is text if the pattern has no such group
echo 'rewrite old' > /srv/rules
settles line 'path = "/srv/rules"; pattern = "^rewrite "; line = "rewrite s/(a)/\\1/"'
grep -F '\1' /srv/rules
