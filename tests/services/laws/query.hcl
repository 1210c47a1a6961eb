setup      = "people"
reset      = "empty /srv/t; echo foreign > /srv/t/foreign"
read       = "lines /srv/t"
bystanders = "cat /srv/t/foreign"

step "command" {
  resource "file" "a" {
    path    = "/srv/t/a"
    content = "a"
  }
  resource "query" "a" {
    command = ["/bin/cat", "/srv/t/foreign"]
  }
  vary {
    user      = "ann"
    sockets   = ["/run/a"]
    sensitive = true
  }

  check = ["grep -x a /srv/t/a"]
}

step "file" {
  resource "file" "a" {
    path    = "/srv/t/a"
    content = "a"
  }
  resource "query" "a" {
    file = "/srv/t/foreign"
  }
  vary {
    file = file.a.path
  }
}

step "directory" {
  resource "file" "a" {
    path    = "/srv/t/a"
    content = "a"
  }
  resource "query" "a" {
    directory = "/srv/t"
  }
  vary {
    directory = "/home"
  }
}

step "account" {
  resource "file" "a" {
    path    = "/srv/t/a"
    content = "a"
  }
  resource "query" "a" {
    account = "ann"
  }
  vary {
    account = "bob"
  }
}
