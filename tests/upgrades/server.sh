# The last release sets up the server of its README. Its program is /root/earlier.
mkdir /srv/shop; echo welcome > /srv/shop/index.html; cp /root/key.pub ada.pub; echo 'backup_password = "correct-horse"' > secrets.hcl
sed 's/registry.example.org/localhost:5000/; s/shop.example.org/shop.test/; s|email = .*|acme_server = "https://acme.test:14000/dir"|' /root/server.hcl > site.hcl
works() {
    test "$(get https://shop.test)" = welcome; test "$(login ada@10.0.0.2 sudo whoami)" = root; not is_open 5000
    test "$(docker inspect -f '{{.Config.Image}}' shop)" = "localhost:5000/shop:$1"
}
/root/earlier apply site.hcl --var-file secrets.hcl >&2; systemctl start restic-backup
snapshot=$(ls /var/backups/restic/snapshots)
sed -i s/shop:1/shop:2/ site.hcl; /root/earlier apply site.hcl --var-file secrets.hcl >&2; works 2 >&2

# This version undoes the last run of the release.
runtime undo >&2; works 1; sed -i s/shop:2/shop:1/ site.hcl

started=$(docker inspect -f '{{.State.StartedAt}}' shop)
exits 2 plan --var-file secrets.hcl; cp output /root/plan
exits 2 apply --var-file secrets.hcl; exits 0 plan --var-file secrets.hcl; works 1
test "$started" = "$(docker inspect -f '{{.State.StartedAt}}' shop)"
systemctl start restic-backup; (cd /var/backups/restic/snapshots; ls $snapshot); runtime status
