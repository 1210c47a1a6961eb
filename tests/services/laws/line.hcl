setup      = "people; cp /etc/sudoers ."
reset      = <<-EOT
  empty /srv/t; cat /root/site/sudoers > /etc/sudoers
  printf '# foreign\nport 1\nforeign = 1\nmirror a\n#listen 1\nhost all foreign4\nhost all foreign6\n' | tee /srv/t/a > /srv/t/b
EOT
read       = "lines /srv/t; attributes /srv/t /etc/sudoers; cvtsudoers -f sudoers /etc/sudoers"
bystanders = "lines /srv/t | grep foreign; grep -v ^ann /etc/sudoers"
spoil      = ["sed -i '/^allow\\|^tries\\|^ann\\|^first/d' /srv/t/* /etc/sudoers"]

# A line that has replaced another one is left in place.
kept     = [":port ", ":mirror "]
refusals = ["matches different lines"]

step "text" {
  resource "line" "a" {
    path = "/srv/t/a"
    line = "allow 1"
  }
  vary {
    line           = "allow 2"
    path           = "/srv/t/b"
    ensure         = "absent"
    after          = "foreign = 1"
    before         = "foreign = 1"
    after_pattern  = "^#"
    before_pattern = "^f"
    top            = true
    pattern        = "^allow"
    validate       = ["/bin/test", "-e", "{}"]
  }

  check = ["grep -x 'allow 1' /srv/t/a"]
}

step "new value" {
  resource "line" "a" {
    path    = "/srv/t/a"
    line    = "tries 3"
    pattern = "^tries "
  }
  vary {
    line    = "tries 4"
    pattern = "^#?tries"
    path    = "/srv/t/b"
    ensure  = "absent"
  }
  vary {
    line    = "tries ${var.secret}"
    pattern = null
  }
}

step "existing value" {
  resource "line" "a" {
    path    = "/srv/t/a"
    line    = "port 2"
    pattern = "^port "
  }
  vary {
    line = "port 3"
  }
}

step "rule of sudo" {
  resource "line" "a" {
    path    = "/etc/sudoers"
    line    = "ann ALL=(ALL) ALL"
    pattern = "^ann "
  }
  vary {
    line   = "ann ALL=(ALL) NOPASSWD: ALL"
    ensure = "absent"
  }
}

step "replacement" {
  resource "line" "a" {
    path        = "/srv/t/a"
    pattern     = "^(mirror) .*"
    replacement = "\\1 b"
  }
  vary {
    replacement = "\\1 c"
  }
}

step "several matches" {
  resource "line" "a" {
    path    = "/srv/t/a"
    line    = "host all md5"
    pattern = "^host all"
  }
}

step "new file" {
  resource "line" "a" {
    path   = "/srv/t/new"
    line   = "first"
    create = true
    owner  = "ann"
    group  = "ann"
    mode   = "0640"
  }
  vary {
    owner = "bob"
    group = "bob"
    mode  = "0600"
  }
}

step "commented example" {
  resource "line" "a" {
    path    = "/srv/t/a"
    line    = "listen 2"
    pattern = "^#listen"
  }
  vary { line = "listen 3" }
}
