# Exports the server of by_hand.sh, and packs all that a new machine needs.
runtime unmanaged > output; cat output; not grep hunter2 output
for id in user:api user:carol/groups/sudo file:/etc/sudoers.d/ada port:443/tcp container:shop service:apt-daily.timer package:cron \
    file:/var/spool/cron/crontabs/bob file:/etc/postgresql/17/main/pg_hba.conf; do grep -q "+ $id " output; done

runtime export --out web --reveal > /root/secrets.hcl 2> output; cat output web/site.hcl
grep /srv/shop output; grep pg_dumpall output; not grep -r 'hunter2\|PRIVATE KEY\|\$y\$' web
runtime fmt --check web/site.hcl; not runtime export --out web
cat >> /root/secrets.hcl << END
shop_token = "hunter2"
carol_password_hash = "$(getent shadow carol | cut -d: -f2)"
shop_key_content = <<KEY
$(cat /etc/nginx/tls/shop.key)
KEY
END
exits 0 plan web/site.hcl --var-file /root/secrets.hcl; exits 0 apply web/site.hcl --var-file /root/secrets.hcl
runtime unmanaged > output; cat output; not grep 'user:\|ssh_key:\|container:\|package:\|nginx\|sudo' output

runuser -u postgres pg_dumpall > /root/dump.sql
tar -cPf /root/moved.tar /root/site/web /root/secrets.hcl /root/dump.sql /root/key /root/key.pub /srv/shop
