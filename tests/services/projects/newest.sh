mkdir -p /var/lib/runtime /root/left/DEBIAN /root/left/etc; chmod 700 /var/lib/runtime; cd /root/left
printf 'Package: left\nVersion: 1\nArchitecture: all\nMaintainer: a\nDescription: a\n' > DEBIAN/control
echo /etc/left > DEBIAN/conffiles; touch etc/left; dpkg-deb -b . ../left.deb; dpkg -i ../left.deb; dpkg -r left

shop() { { echo 'manifest { name = "shop" }'; file shop "$@"; } > /root/shop/site.hcl; }
shop one; exits 0 shop apply
shop two; exits 0 shop apply

# Nothing of this run can be restored, so it stops one undo.
printf 'resource "package" "left" {\nname = "left"\nensure = "purged"\n}\n' >> site.hcl
exits 0 shop apply; test ! -e /etc/left
exits 3 shop undo; says 'configuration files of `left`'; says 'nothing of this run can be restored'
test "$(cat /srv/shop)" = two

# Neither an idle run counts, nor a failure without a change, nor another project.
shop two; exits 0 shop apply
shop three 'validate = ["/bin/false", "{}"]'; exits 1 shop apply
failed=$(grep -o '(run [0-9a-f]*' /root/output | cut -c6-)
{ echo 'manifest { name = "blog" }'; file blog one; } > /root/blog/site.hcl; exits 0 blog apply

exits 4 . undo; says '`blog`, `shop`'
echo 'broken {' >> /root/shop/site.hcl
exits 0 shop undo; says "without a change: $failed"
test "$(cat /srv/shop /srv/blog)" = oneone

exits 0 . undo --owner shop; test ! -e /srv/shop
exits 64 shop undo; says 'no run of this project'; test -e /srv/blog
