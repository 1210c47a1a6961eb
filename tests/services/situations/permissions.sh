## a hard link and a name in Latin-1 stop nothing
mkdir /srv/uploads; cd /srv/uploads; touch plain "$(printf 'caf\351')" ../outside; ln ../outside linked; cd /root/site
declare permissions 'path = "/srv/uploads"; owner = "nobody"'
exits 2 apply; says 'keep their permissions'; exits 0 apply
test "$(stat -c %U /srv/uploads/plain /srv/outside | xargs)" = 'nobody root'
