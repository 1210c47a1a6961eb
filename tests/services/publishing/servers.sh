# Starts the servers that teams have. Port 5000 is an open registry. Port 5001 is one with TLS that demands
# a token, which nginx gives to `ann`. nginx also serves /srv/www with TLS.
mkdir -p /srv/www /root/work /etc/servers; cd /etc/servers
openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.pem -subj /CN=authority 2> /dev/null
openssl req -x509 -newkey rsa:2048 -nodes -keyout tls.key -out tls.pem -subj /CN=server -CA ca.pem -CAkey ca.key \
    -addext subjectAltName=IP:127.0.0.1,IP:10.0.0.1 -addext basicConstraints=CA:false 2> /dev/null
encode() { base64 -w0 | tr '+/' '-_' | tr -d =; }
header=$(printf '{"typ":"JWT","alg":"RS256","x5c":["%s"]}' "$(openssl x509 -in ca.pem -outform der | base64 -w0)" | encode)
claims=$(echo '{"iss":"issuer","sub":"ann","aud":"registry","exp":4000000000,"nbf":0,
    "access":[{"type":"repository","name":"acme/site","actions":["pull","push"]}]}' | encode)
echo "{\"token\":\"$header.$claims.$(printf %s "$header.$claims" | openssl dgst -sha256 -sign ca.key | encode)\"}" > token
echo "ann:$(openssl passwd -apr1 hunter2)" > passwords
cat > /etc/nginx/sites-enabled/default <<'END'
server {
    listen 443 ssl; ssl_certificate /etc/servers/tls.pem; ssl_certificate_key /etc/servers/tls.key; root /srv/www;
    location /token { root /etc/servers; auth_basic tokens; auth_basic_user_file /etc/servers/passwords; }
}
END
cat > /etc/docker/registry/config.yml <<'END'
{ version: 0.1, storage: { filesystem: { rootdirectory: /var/lib/docker-registry } }, http: { addr: ":5000" } }
END
cat > token.yml <<'END'
version: 0.1
storage: { inmemory: {} }
http: { addr: ":5001", tls: { certificate: /etc/servers/tls.pem, key: /etc/servers/tls.key } }
auth: { token: { realm: "https://127.0.0.1/token", service: registry, issuer: issuer, rootcertbundle: /etc/servers/ca.pem } }
END
systemctl restart nginx docker-registry
systemd-run -q docker-registry serve /etc/servers/token.yml
for port in 5000 5001; do until ss -Hltn "sport = $port" | grep -q .; do sleep 0.1; done; done
