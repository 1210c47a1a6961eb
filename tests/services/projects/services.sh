site() { { echo 'manifest { name = "shop" }'; cat; } > /root/shop/site.hcl; }
service() { printf 'resource "service" "%s" {\nname = "%s"\nensure = "running"\n%s\nmeta { subscribe = [%s] }\n}\n' "$1" "$1" "${3:-}" "$2"; }
answer() { bash -c 'exec 3<> /dev/tcp/127.0.0.1/8090; printf "GET / HTTP/1.0\r\n\r\n" >&3; tail -1 <&3'; }

# Somebody has broken another file of sshd since the run. A restart would end sshd.
ssh-keygen -qt ed25519 -N '' -f /root/key; install -Dm600 /root/key.pub /root/.ssh/authorized_keys
login() { ssh -ni /root/key -o StrictHostKeyChecking=no -o BatchMode=yes -v 127.0.0.1 true 2>&1; }
for text in one two; do
    echo $text > /etc/banner-$text
    echo "role \"ssh\" { extra_config = \"Banner /etc/banner-$text\" }" | site; exits 0 shop apply
done
echo 'Garbage yes' > /etc/ssh/sshd_config.d/50-hand.conf; process=$(systemctl show -P MainPID ssh)
exits 1 shop undo; says 'Bad configuration option: Garbage'; says 'tries this run again'
test "$(systemctl show -P MainPID ssh)" = "$process"; systemctl is-active ssh

# The next undo completes this one, and does not take the run before.
rm /etc/ssh/sshd_config.d/50-hand.conf
exits 0 shop undo; login | grep -x one
sed -i s/two/one/ site.hcl; exits 0 shop apply --detailed-exitcode

# The next apply makes the reload that has failed in an undo.
for text in one two; do
    {
        printf 'resource "file" "host" {\npath = "/etc/nginx/sites-enabled/shop"\n'
        printf 'content = "server { listen 8090; return 200 %s; }"\n}\n' $text
        service nginx file.host 'on_refresh = "reload"'
    } | site
    exits 0 shop apply; eventually 'test "$(answer)" = $text'
done
echo 'garbage;' > /etc/nginx/conf.d/hand.conf; exits 1 shop undo; rm /etc/nginx/conf.d/hand.conf
test "$(answer)" = two
sed -i s/two/one/ site.hcl; exits 2 shop apply --detailed-exitcode; eventually 'test "$(answer)" = one'

# A service that ends right after its restart fails the undo. The third undo goes back further.
printf '[Service]\nExecStart=/bin/sh /srv/app\n' > /etc/systemd/system/app.service; systemctl daemon-reload
app() { { file app "$1"; service app file.app; } | site; }
app 'exec sleep 1000'; exits 0 shop apply
app 'sleep 0.2; exit 1'; exits 1 shop apply
printf 'exec sleep 3000' > /srv/app; systemctl restart app
eventually 'grep -qx sleep /proc/$(systemctl show -P MainPID app)/comm'
printf 'sleep 0.2; exit 1' > /srv/app
app 'exec sleep 2000'; exits 0 shop apply
exits 1 shop undo; says 'the service does not keep running'
exits 1 shop undo; says 'takes the run before'; grep -x 'sleep 0.2; exit 1' /srv/app
exits 0 shop undo; systemctl is-active app; grep -x 'exec sleep 1000' /srv/app

# A rollback that would end a working service is itself rolled back.
app 'exec sleep 1000'; exits 0 shop apply; printf 'sleep 0.2; exit 1' > /srv/app
{ file app 'exec sleep 4000'; service app file.app; file missing/page ''; } | site
exits 1 shop apply --undo-on-failure; says 'not rolled back'; systemctl is-active app
