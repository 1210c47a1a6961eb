site() { { printf 'manifest {\nname = "%s"\nremoved = "delete"\n}\n' $1; cat; } > /root/$1/site.hcl; }
commit() { git -C /root/shop add site.hcl; git -C /root/shop -c user.name=a -c user.email=a@example.org commit -qm change; }
pages() { for name; do file $name $name; done; }

# An old checkout on the server itself deletes no file of a colleague.
git init -q /root/shop; pages a b | site shop; commit; git clone -q /root/shop /root/old
pages a b c | site shop; commit; exits 0 shop apply
exits 0 old plan; says 'an apply is refused'
exits 4 old apply --allow-removals; says 'which this checkout lacks'; test -e /srv/c
exits 0 old apply --allow-older; test ! -e /srv/c

# An idle run or a repair of the good version does not let the bad version back in.
exits 0 shop apply; exits 0 shop undo
exits 0 old apply --allow-older; exits 3 shop apply
rm /srv/a; exits 0 old apply --allow-older; exits 3 shop apply

# That also holds for a bundle that was compiled with the facts of the server.
{ pages a b; file system '${facts.os.id}'; } | site shop
runtime facts > /root/facts.json; exits 0 shop compile --target /root/facts.json -o /root/shop.wasm.tar
exits 0 shop apply /root/shop.wasm.tar; exits 0 shop undo; exits 3 shop apply; test ! -e /srv/system

# An account in which another project has a key is locked, and not deleted.
ssh-keygen -qt ed25519 -N '' -f /root/key
login() { ssh -ni /root/key -o StrictHostKeyChecking=no -o BatchMode=yes deploy@127.0.0.1 true; }
{ pages a b; echo 'resource "user" "deploy" { name = "deploy" }'; } | site shop; exits 0 shop apply
key() { printf 'resource "ssh_key" "ci" {\nuser = "deploy"\nkeys = ["%s"]\n}\n' "$(cat /root/key.pub)"; }
{ pages x y; key; } | site blog; exits 0 blog apply; login
pages a b | site shop; exits 3 shop apply; says '`ssh_key.ci` of the manifest `blog` still needs it'
id deploy; if login; then exit 1; fi
pages x y | site blog; exits 0 blog apply; exits 0 shop apply; if id deploy; then exit 1; fi

# The new account gets the old home only by the hand of the operator.
{ pages x y; key; echo 'resource "user" "deploy" { name = "deploy" }'; } | site blog
exits 1 blog apply --allow-older; says 'run `chown -R deploy: /home/deploy`'
chown -R deploy: /home/deploy; exits 0 blog apply --allow-older; login

# The revocation of a key counts although its owner has deleted the key first.
cp site.hcl with-key; : > /home/deploy/.ssh/authorized_keys
sed -i 's/^user = "deploy"$/&\nensure = "absent"/' site.hcl; exits 0 blog apply
mv with-key site.hcl; exits 4 blog apply; says 'gives back access'; exits 0 blog apply --allow-older

# The runs of one project use up the records of another.
for number in $(seq 10); do { pages a; file b $number; } | site shop; exits 0 shop apply; done
exits 64 blog undo; says 'of `blog` can no longer be rolled back'

# A damaged memory of revoked access is not taken for an empty one.
echo '{' > /var/lib/runtime/access/revoked
exits 4 shop apply; says 'which lists the revoked access'
exits 0 shop apply --allow-older; exits 0 shop apply
