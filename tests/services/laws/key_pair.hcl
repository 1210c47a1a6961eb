setup      = "people; ssh-keygen -qt ed25519 -N '' -f foreign"
reset      = "empty /srv/t; cp /root/site/foreign* /srv/t"
read       = "attributes /srv/t; for file in /srv/t/*.pub; do echo $file $(ssh-keygen -lf $file | cut -d' ' -f3-); done"
bystanders = "cksum /srv/t/foreign"
spoil      = ["rm /srv/t/a.pub"]

# A private key is data, and is never replaced.
kept     = ["/srv/t/"]
refusals = ["no run replaces a key", "may have a copy"]

step "new" {
  resource "key_pair" "a" {
    path    = "/srv/t/a"
    comment = "one"
  }
  vary {
    comment   = "two"
    path      = "/srv/t/foreign"
    owner     = "ann"
    algorithm = "ecdsa"
    ensure    = "absent"
  }

  check = ["ssh-keygen -yf /srv/t/a | cut -d' ' -f2 | grep -Ff - /srv/t/a.pub"]
}
