setup      = "people; cp /etc/sudoers ."
reset      = <<-EOT
  empty /srv/t; cat /root/site/sudoers > /etc/sudoers
  printf '# foreign\nforeign = 1\n# BEGIN foreign\nforeign 2\n# END foreign\n' | tee /srv/t/a > /srv/t/b
EOT
read       = "lines /srv/t; attributes /srv/t /etc/sudoers; cvtsudoers -f sudoers /etc/sudoers"
bystanders = "lines /srv/t | grep foreign; grep root /etc/sudoers"
spoil      = ["sed -i 's/^x .*/x 9/' /srv/t/*"]

step "in a file" {
  resource "block" "a" {
    path    = "/srv/t/a"
    name    = "one"
    content = "x 1\ny 1"
  }
  vary {
    path           = "/srv/t/b"
    name           = "two"
    content        = "x 2"
    comment        = ";"
    ensure         = "absent"
    after          = "foreign = 1"
    before         = "foreign = 1"
    after_pattern  = "^#"
    before_pattern = "^f"
    top            = true
    validate       = ["/bin/test", "-e", "{}"]
  }
  vary {
    content = "x ${var.secret}"
  }

  check = ["grep -x 'y 1' /srv/t/a"]
}

step "rules of sudo" {
  resource "block" "a" {
    path    = "/etc/sudoers"
    name    = "one"
    content = "ann ALL=(ALL) ALL"
  }
  vary {
    name    = "two"
    content = "bob ALL=(ALL) ALL"
  }
}

step "new file" {
  resource "block" "a" {
    path    = "/srv/t/new"
    name    = "one"
    content = "first"
    create  = true
    owner   = "ann"
    group   = "ann"
    mode    = "0640"
  }
  vary {
    owner = "bob"
    group = "bob"
    mode  = "0600"
  }
}
