ssh-keygen -qt ed25519 -N '' -f /root/key; systemctl start nginx

# Writes the manifest of a directory: the same person, and these sites.
sites() {
    directory=$1; shift
    {
        echo "role \"users\" { people = { ada = { keys = [\"$(cat /root/key.pub)\"], sudo = true } } }"
        echo 'role "nginx" {'; echo 'sites = {'
        for site; do
            mkdir -p /srv/$site; echo $site > /srv/$site/index.html
            echo "\"$site.test\" = { root = \"/srv/$site\", https = false }"
        done
        echo '}'; echo '}'
    } > /root/$directory/site.hcl
}
answers() { bash -c 'exec 3<> /dev/tcp/127.0.0.1/80; printf "GET / HTTP/1.0\r\nHost: $0.test\r\n\r\n" >&3; cat <&3' $1 | grep -qx $1; }

sites shop shop old; exits 0 shop apply
sites blog blog
exits 0 blog plan --out plan; says 'an apply is refused'
exits 4 blog apply --plan plan
exits 4 blog apply; says 'manifest { name = "site" }'
new_name=$(grep -o 'manifest { name = "site-[0-9a-f]*" }' /root/output)

# A bundle that has left its manifest has no origin.
exits 0 blog compile site.hcl -o /tmp/site.wasm.tar; exits 4 blog apply /tmp/site.wasm.tar
answers shop; answers old

# A run that deletes nothing takes no object over.
sites blog shop old; exits 0 blog apply
sites blog shop; exits 4 blog apply
sites shop shop; exits 0 shop apply; test ! -e /etc/nginx/sites-enabled/old.test*

# The undo of a takeover gives the objects back to their project.
sites blog blog; exits 0 blog apply --allow-removals
exits 0 blog undo; exits 4 blog apply --again; eventually 'answers shop'

echo "$new_name" >> /root/blog/site.hcl; exits 0 blog apply
answers blog; answers shop

# A name holds in each directory, and in a bundle.
mv /root/shop /root/moved; sites moved new; exits 4 moved apply
echo 'manifest { name = "site" }' >> site.hcl
exits 0 moved compile site.hcl -o /tmp/site.wasm.tar; exits 0 moved apply /tmp/site.wasm.tar
answers new; answers blog; test ! -e /etc/nginx/sites-enabled/shop.test*
