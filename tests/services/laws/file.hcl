# Not varied: checksum: only the controller reads it.

setup      = "people; echo one > one; echo two > two"
reset      = "echo one > /root/site/one; empty /srv/t; cd /srv/t; mkdir real; ln -s real link; ln -s old alias; echo foreign | tee old > real/foreign"
read       = "lines /srv/t | grep -v '~'; attributes /srv/t | grep -v '~'"
bystanders = "lines /srv/t | grep foreign"
spoil      = ["chmod 666 /srv/t/new", "rm -r /srv/t/new /srv/t/made /srv/t/deep"]

# A removal does not restore an earlier mode, and keeps backups, and a file without declared content.
kept = ["/seed", "/real/new", "/old mode", ".~1~"]

step "new" {
  resource "file" "a" {
    path    = "/srv/t/new"
    content = "one"
    owner   = "ann"
    group   = "ann"
    mode    = "0640"
  }
  vary {
    path     = "/srv/t/other"
    content  = "two"
    owner    = "bob"
    group    = "bob"
    mode     = "0600"
    write    = "in-place"
    backup   = 1
    force    = true
    links    = "replace"
    validate = ["/bin/test", "-e", "{}"]
  }
  vary {
    content = var.secret
    path    = "/srv/t/link/new"
  }

  check = ["test \"$(setpriv --reuid ann cat /srv/t/new)\" = one"]
}

step "existing" {
  resource "file" "a" {
    path = "/srv/t/old"
    mode = "0600"
  }
  vary {
    mode      = "0640"
    if_exists = true
  }
}

step "source" {
  resource "file" "a" {
    path    = "/srv/t/deep/er/copy"
    source  = "one"
    parents = true
  }
  vary {
    source = "two"
    path   = "/srv/t/deep/copy"
  }

  outside = ["echo rebuilt > /root/site/one"]
}

step "directory" {
  resource "file" "a" {
    path   = "/srv/t/made"
    ensure = "directory"
    force  = true
  }
  vary {
    path   = "/srv/t/made2"
    ensure = "absent"
  }
}

step "link" {
  resource "file" "a" {
    path   = "/srv/t/pointer"
    ensure = "symlink"
    target = "old"
  }
  vary {
    target = "real"
  }
}

step "through a link" {
  resource "file" "a" {
    path     = "/srv/t/alias"
    links    = "follow"
    leads_to = ["/srv/t/old"]
    mode     = "0604"
  }
}

step "copy on the node" {
  resource "file" "a" {
    path        = "/srv/t/copy"
    node_source = "/etc/debian_version"
    mode        = "0640"
  }
  vary {
    node_source = "/etc/gshadow"
    mode        = "a=r,u+w"
    validate    = ["/bin/test", "-s", "{}"]
  }
}

step "only if missing" {
  resource "file" "a" {
    path       = "/srv/t/seed"
    content    = "first"
    if_missing = true
  }
  vary { path = "/srv/t/old" }
}

step "source of a copy" {
  resource "file" "copy" {
    path        = "/srv/t/second"
    node_source = "/srv/t/first"
  }
  resource "file" "a" {
    path    = "/srv/t/first"
    content = "one"
  }
  vary { content = "two" }
}
