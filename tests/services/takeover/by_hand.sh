# A server as an administrator makes it by hand. Each secret contains `hunter2`.
apt-get install -qq nginx postgresql docker.io docker-cli cron > /dev/null; apt-mark hold nginx

groupadd developers
for person in ada bob carol; do
    useradd -m -s /bin/bash -G developers $person; install -d -m 700 -o $person -g $person /home/$person/.ssh
    install -m 600 -o $person -g $person /root/key.pub /home/$person/.ssh/authorized_keys
done
mv ~ada/.ssh/authorized_keys ~ada/.ssh/authorized_keys2; sed 's/^/command="echo hunter2" /' /etc/ssh/ssh_host_ed25519_key.pub > ~carol/.ssh/authorized_keys2
usermod -aG sudo carol; echo carol:hunter2 | chpasswd
echo 'ada ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/ada; chmod 440 /etc/sudoers.d/ada
echo 'DenyUsers bob' > /etc/ssh/sshd_config.d/local.conf; systemctl reload ssh

mkdir /srv/shop; echo welcome > /srv/shop/index.html
docker run -qd --name shop --restart always -p 127.0.0.1:8080:80 -v /srv/shop:/pages:ro -e TOKEN=hunter2 localhost:5000/shop:1

mkdir /etc/nginx/tls; cd /etc/nginx
openssl req -x509 -newkey ed25519 -nodes -subj /CN=shop.test -keyout tls/shop.key -out tls/shop.crt 2> /dev/null; chmod 644 tls/shop.key
echo "ada:$(openssl passwd -apr1 -salt hunter2 hunter2)" > htpasswd
cat > sites-available/shop << 'END'
server {
    listen 80 default_server;
    listen 443 ssl;
    ssl_certificate tls/shop.crt;
    ssl_certificate_key tls/shop.key;
    location / { proxy_pass http://127.0.0.1:8080; add_header X-Host ${host}; }
    location /api/ { auth_basic api; auth_basic_user_file htpasswd; proxy_pass http://127.0.0.1:9000/; }
}
END
rm sites-enabled/default; ln -s ../sites-available/shop sites-enabled; sed -i 's/768/1024/' nginx.conf; systemctl reload nginx; cd /

runuser -u postgres -- psql -qc 'create role shop login' -c 'create database shop owner shop'
sed -i '1i host shop shop 127.0.0.1/32 trust' /etc/postgresql/17/main/pg_hba.conf
echo 'max_connections = 33' >> /etc/postgresql/17/main/postgresql.conf; systemctl restart postgresql

useradd --system --shell /usr/sbin/nologin api
printf '#!/bin/sh\necho "$GREETING $DATABASE" > /run/api/index.html\nexec busybox httpd -f -p 9000 -h /run/api\n' > /usr/local/bin/api; chmod +x /usr/local/bin/api
install -d -m 750 /etc/api; echo 'DATABASE=hunter2' > /etc/api/settings
cat > /etc/systemd/system/api.service << 'END'
[Service]
User=api
RuntimeDirectory=api
Environment=GREETING=hunter2
EnvironmentFile=/etc/api/settings
ExecStart=/usr/local/bin/api
[Install]
WantedBy=multi-user.target
END
systemctl enable --now api; systemctl disable --now apt-daily.timer

echo '0 3 * * * root curl https://ada:hunter2@ping.example.org/${HOME} %{x}' > /etc/cron.d/ping
echo '@daily echo hunter2' | crontab -u bob -
