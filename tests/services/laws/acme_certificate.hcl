# Not varied: webroot, plugin, dns_hook, dns_cleanup_hook, options, server: each needs another server, which `acme.rs` has.

setup      = <<-EOT
  mkdir -p /var/www; busybox httpd -h /var/www
  certbot certonly -nq --agree-tos --register-unsafely-without-email --server https://acme.test:14000/dir --webroot -w /var/www -d www.test,shop.test; cp -a /etc/letsencrypt .
EOT
reset      = "rm -r /etc/letsencrypt; cp -a /root/site/letsencrypt /etc"
read       = <<-EOT
  cd /etc/letsencrypt/live; for file in */cert.pem; do openssl x509 -in $file -noout -ext subjectAltName | grep -o 'DNS:[a-z.]*' | sed "s|^|$file |"; done
  cd ../renewal; grep -H '_hook\|^authenticator\|^server' *.conf
EOT
bystanders = "openssl x509 -in /etc/letsencrypt/live/www.test/cert.pem -noout -ext subjectAltName | grep -o shop.test"
spoil      = ["certbot delete -nq --cert-name new"]

# certbot is unconfined, and the type declares its paths only during the change.
kept     = ["/etc/letsencrypt/"]
refusals = ["would lose"]

step "new" {
  resource "acme_certificate" "a" {
    name    = "new"
    names   = ["www.test"]
    webroot = "/var/www"
    server  = "https://acme.test:14000/dir"
  }
  vary {
    names  = ["shop.test", "www.test"]
    name   = "other"
    reload = ["docker"]
    email  = "a@example.org"
    ensure = "absent"
  }

  check = ["openssl x509 -in /etc/letsencrypt/live/new/cert.pem -noout -checkhost www.test | grep 'does match'"]
}

step "existing" {
  resource "acme_certificate" "a" {
    name    = "www.test"
    webroot = "/var/www"
    server  = "https://acme.test:14000/dir"
  }
}
