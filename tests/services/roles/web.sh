# For nginx and Caddy, as $ROLE says.
mkdir -p /srv/www/.git /srv/app; echo static | tee /srv/www/index.html > /srv/www/.git/config; echo app > /srv/app/index.html
systemd-run -u app busybox httpd -f -p 127.0.0.1:8080 -h /srv/app
settle << END
role "firewall" {}
role "$ROLE" {
  acme_server = "https://acme.test:14000/dir"
  sites = {
    "www.test"   = { root = "/srv/www" }
    "moved.test" = { redirect = "https://www.test", https = false }
    "plain.test" = { root = "/srv/www", https = false }
  }
}
END
test "$(get -L www.test)" = static; test "$(get -H 'Host: plain.test' 10.0.0.2)" = static
test "$(get -L --connect-to ::10.0.0.2: moved.test/index.html)" = static; status 0 'certificates last'
not outside curl -sfk https://www.test/.git/config
mkdir /srv/www/.well-known; echo a | tee /srv/www/.env.production > /srv/www/.well-known/a
get https://www.test/.well-known/a; not outside curl -sfk https://www.test/.env.production
not curl -s localhost:2019/config/; not runuser -u nobody -- curl -s --unix-socket /var/lib/caddy/admin.sock 127.0.0.1/config/

change '"plain.test".*' '"shop.test" = { proxy = "http://127.0.0.1:8080" }'
test "$(get https://shop.test)" = app; test "$(get https://www.test)" = static
printf '#!/bin/sh\necho; echo $HTTP_X_FORWARDED_HOST\n' | install -D /dev/stdin /srv/app/cgi-bin/host
test "$(get -H 'X-Forwarded-Host: forged' https://shop.test/cgi-bin/host)" = shop.test
test "$(outside curl -s -H 'Host: plain.test' 10.0.0.2)" != static

# Nothing listens on 8081. The server on 8082 notes each request, and hangs up.
systemd-run -u rude busybox nc -ll -p 8082 -e sh -c 'head -n 1 >> /run/rude'
printf '#!/bin/sh\necho $REQUEST_METHOD >> /run/posted; echo; cat\n' | install -D /dev/stdin /srv/app/cgi-bin/post
change 'proxy = .*8080"' 'upstreams = ["127.0.0.1:8081", "127.0.0.1:8080"]'
once() { outside curl -sSfk --max-time 9 "$@"; }
# Caddy 2.6 cannot send a body again, so another request must find the dead server first.
sleep 5; [ $ROLE = nginx ] || for try in 1 2; do once https://shop.test; done
for try in 1 2 3; do test "$(once -d body https://shop.test/cgi-bin/post)" = body; done
change 8081 8082
sleep 5; for try in 1 2 3 4; do once -d body https://shop.test/cgi-bin/post || true; done
test "$(grep -c POST /run/rude)" -ge 1; test "$(cat /run/rude /run/posted | grep -c POST)" = 7
sleep 5; for try in 1 2 3; do test "$(once https://shop.test)" = app; done
change 'upstreams = .*8080"]' 'proxy = "http://127.0.0.1:8080"'

extra=/etc/nginx/conf.d/a.conf; [ $ROLE = nginx ] || extra=/etc/caddy/sites/a.caddy
echo '}' > $extra; status 1 "service.$ROLE"; rm $extra

cp site.hcl right.hcl; sed -i 's|root = |extra_config = "wrong", &|' site.hcl
exits 1 apply; systemctl restart "$ROLE"; test "$(get https://www.test)" = static
cp right.hcl site.hcl

if [ "$ROLE" = nginx ]; then
    systemctl stop app; exits 1 apply; grep 'answers 502' output; systemd-run busybox httpd -f -p 127.0.0.1:8080 -h /srv/app
    # `nginx -t` accepts a port that is in use, and the reload then fails silently.
    sed -i 's|root = |extra_config = "listen 127.0.0.1:8080;", &|' site.hcl; exits 1 apply; grep 'has not loaded' output
    cp right.hcl site.hcl; exits 2 apply

    rm -r /etc/nginx/sites-enabled/zz-www.test /etc/letsencrypt/*/www.test*; exits 2 apply; get https://www.test

    # A hand-made site keeps the requests for unknown names, and is not replaced silently.
    rm /etc/nginx/sites-enabled/default
    echo 'server { listen 80; server_name old.test; return 200 old; }' > /etc/nginx/sites-enabled/old
    systemctl restart nginx; test "$(get 10.0.0.2)" = old
    sed -i 's|root = |aliases = ["old.test"], https = false, &|' site.hcl; exits 1 apply
    cp right.hcl site.hcl
else
    printf '{\n\tgrace_period 1s\n}\n' > /etc/caddy/Caddyfile; systemctl restart caddy
    exits 2 apply; exits 0 apply; not curl -s localhost:2019/config/; grep grace_period /etc/caddy/Caddyfile
fi

# The sites go, also if the server stays.
sed -i /^removed/d site.hcl; runtime apply; sed -i '4,$d' site.hcl; exits 2 apply --allow-removals; sleep 1
not outside curl -sfk --max-time 3 https://www.test; pgrep -x "$ROLE"

apt-get purge -qq "$ROLE"; echo "role \"$ROLE\" { sites = {} }" | settle
remove
not pgrep -x "$ROLE"
