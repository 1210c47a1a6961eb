# Not varied: key, servers, user: they need a server, which `shipped_types.rs` has.

setup      = "git init -qb main origin; cd origin; for version in 1 2; do echo $version > version; git add .; git -c user.name=a -c user.email=a@b commit -qm a; git tag v$version; done; cp -r . ../mirror"
reset      = "git -C /root/site/origin tag -f v1 main~; empty /srv/t; mkdir /srv/t/a; echo foreign > /srv/t/a/foreign"
read       = "lines /srv/t/*/version; grep -H url /srv/t/*/.git/config"
bystanders = "cat /srv/t/a/foreign"
spoil      = ["git -C /srv/t/a checkout -q v2"]

# A checkout is data.
kept = ["/srv/t/"]

step "checkout" {
  resource "git" "a" {
    path     = "/srv/t/a"
    url      = "/root/site/origin"
    revision = "v1"
  }
  vary {
    revision   = "main"
    path       = "/srv/t/b"
    url        = "/root/site/mirror"
    force      = true
    update     = false
    submodules = false
  }

  check   = ["test $(git -C /srv/t/a rev-parse HEAD) = $(git -C /root/site/origin rev-parse v1)"]
  outside = ["git -C /root/site/origin tag -f v1 v2"]
}

step "absent" {
  resource "git" "a" {
    path   = "/srv/t/b"
    url    = "/root/site/origin"
    ensure = "absent"
  }
}
