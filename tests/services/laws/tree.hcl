setup      = "people; mkdir -p one/sub two; echo 2 > two/a"
reset      = "cd /root/site; echo 1 | tee one/a > one/sub/b; empty /srv/t; cd /srv/t; mkdir shared purged; echo foreign | tee shared/foreign > purged/foreign; touch purged/junk"
read       = "lines /srv/t; attributes /srv/t -type f"
bystanders = "lines /srv/t | grep foreign; attributes /srv/t/*/foreign"
spoil      = ["echo 9 | tee /srv/t/*/a", "rm /srv/t/*/a"]

step "files" {
  resource "tree" "a" {
    path  = "/srv/t/shared"
    files = { a = "1", "sub/b" = "1" }
    owner = "ann"
    group = "ann"
    mode  = "0640"
  }
  vary {
    path     = "/srv/t/new"
    files    = { a = "2", c = var.secret }
    owner    = "bob"
    group    = "bob"
    mode     = "0600"
    ensure   = "absent"
    validate = ["/bin/test", "-e", "{}"]
  }

  check = ["test \"$(setpriv --reuid ann cat /srv/t/shared/sub/b)\" = 1"]
}

step "copy" {
  resource "tree" "a" {
    path   = "/srv/t/purged"
    source = "one"
    purge  = true
    keep   = ["foreign"]
  }
  vary {
    source = "two"
    keep   = ["f*"]
  }

  outside = ["echo 3 > /root/site/one/a", "rm /root/site/one/sub/b"]
}
