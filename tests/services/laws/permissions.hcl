setup      = "people"
reset      = "empty /srv/t; cd /srv/t; mkdir -p a/sub b; touch foreign a/one a/sub/two b/one; ln -s ../foreign a/link"
read       = "attributes /srv/t"
bystanders = "attributes /srv/t/foreign"
spoil      = ["chmod 666 /srv/t/a/one"]

# The type has no deletion.
kept = ["/srv/t/"]

step "directory" {
  resource "permissions" "a" {
    path  = "/srv/t/a"
    owner = "ann"
    group = "ann"
    mode  = "u=rwX,go=rX"
  }
  vary {
    path  = "/srv/t/b"
    owner = "bob"
    group = "bob"
    mode  = "u=rwX,go="
  }

  check = ["setpriv --reuid ann test -w /srv/t/a/sub/two"]
}
