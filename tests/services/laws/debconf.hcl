setup      = "echo 'demo demo/foreign string kept' | debconf-set-selections; cp -a /var/cache/debconf ."
reset      = "cp -a /root/site/debconf /var/cache"
read       = "awk '/^Name: / { name = $2 } /^Value: ./ && name ~ /^demo/ { print name, $0 }' /var/cache/debconf/config.dat /var/cache/debconf/passwords.dat"
bystanders = "grep -A2 foreign /var/cache/debconf/config.dat"
spoil      = ["echo 'demo demo/name string nine' | debconf-set-selections"]

step "answer" {
  resource "debconf" "a" {
    question = "demo/name"
    value    = "one"
  }
  vary {
    value    = "two"
    question = "demo/other"
    package  = "demo"
  }

  check = ["echo get demo/name | debconf-communicate | grep -x '0 one'"]
}

step "password" {
  resource "debconf" "a" {
    question = "demo/password"
    password = var.secret
  }
}

step "absent" {
  resource "debconf" "a" {
    question = "demo/name"
    ensure   = "absent"
  }
}
