# An omitted `issuer` is not managed, so `read` shows only the issuer of the step "signed".
setup      = "people; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca -days 999 -keyout ca.key -out ca.pem"
reset      = "empty /srv/t; cp /root/site/ca.key /srv/t/foreign.key"
read       = <<-EOT
  for file in /srv/t/*.pem; do attributes $file && openssl x509 -in $file -noout -subject -issuer -ext subjectAltName,basicConstraints | grep -v "^issuer=CN = [^c]" | sed "s|^|$file |"; done
EOT
bystanders = "cksum /srv/t/foreign.key"
spoil      = ["rm /srv/t/a.pem"]

# A private key is data. A certificate is left in place while its key is still declared.
kept = [".key", ".pem"]

# The resource has then returned to such a certificate, or to a key of its earlier owner.
refusals = ["no run of this node created it", "who knows this key"]

step "own" {
  resource "certificate" "a" {
    path  = "/srv/t/a.pem"
    key   = "/srv/t/a.key"
    names = ["a.test"]
    owner = "ann"
    group = "ann"
  }
  vary {
    names        = ["a.test", "b.test"]
    path         = "/srv/t/b.pem"
    key          = "/srv/t/foreign.key"
    common_name  = "A"
    days         = 99
    renew_before = 9
    key_type     = "rsa"
    authority    = true
    owner        = "bob"
    group        = "bob"
  }

  check = ["test \"$(openssl x509 -in /srv/t/a.pem -noout -pubkey)\" = \"$(openssl pkey -in /srv/t/a.key -pubout)\""]
}

step "signed" {
  resource "certificate" "a" {
    path       = "/srv/t/a.pem"
    key        = "/srv/t/a.key"
    names      = ["a.test"]
    owner      = "ann"
    group      = "ann"
    issuer     = "/root/site/ca.pem"
    issuer_key = "/root/site/ca.key"
  }
}

step "absent" {
  resource "certificate" "a" {
    path   = "/srv/t/a.pem"
    key    = "/srv/t/a.key"
    ensure = "absent"
  }
}
