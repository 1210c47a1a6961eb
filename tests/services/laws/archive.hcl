# Not varied: checksum: only the controller reads it.

# A directory that an earlier manifest has left in place keeps its owner, so `read` leaves that out.
setup      = "people; mkdir -p app/sub; echo 1 | tee app/a > app/sub/b; tar -cf one.tar app; rm -r app/sub; echo 2 | tee app/a > app/c; tar -cf two.tar app; cp one.tar first.tar"
reset      = "cp /root/site/first.tar /root/site/one.tar; empty /srv/t; mkdir /srv/t/shared; echo foreign > /srv/t/shared/foreign"
read       = "lines /srv/t; attributes /srv/t | grep -Ev '/shared/(app|sub|app/sub) (owner|group) '"
bystanders = "attributes /srv/t/*/foreign"
spoil      = ["echo 9 > /srv/t/shared/app/a", "rm -r /srv/t/shared/app"]

step "unpacked" {
  resource "archive" "a" {
    path   = "/srv/t/shared"
    source = "one.tar"
    owner  = "ann"
    group  = "ann"
  }
  vary {
    source  = "two.tar"
    path    = "/srv/t/new"
    strip   = 1
    include = ["app/a"]
    owner   = "bob"
    group   = "bob"
  }

  check   = ["tar -xOf /root/site/one.tar app/a | cmp - /srv/t/shared/app/a"]
  outside = ["cd /root/site; cp two.tar one.tar"]
}

step "absent" {
  resource "archive" "a" {
    path   = "/srv/t/shared"
    ensure = "absent"
  }
}
