setup      = "people"
reset      = <<-EOT
  empty /srv/t; printf '# foreign\n[main]\nport = 1\nforeign = 1\n' | tee /srv/t/a.ini > /srv/t/b.ini
  echo '{"main": {"foreign": 1}}' > /srv/t/a.json
EOT
read       = <<-EOT
  cd /srv/t; awk '/^\[/ { section = $0; next } NF { print FILENAME, section, $0 }' *.ini; lines new; attributes .
  tr -d ' \n' < a.json | sed 's/,"x":{}//' | tr '{},' '\n'
EOT
bystanders = <<-EOT
  grep -ro '# foreign\|foreign[ =":]*1' /srv/t
EOT
spoil      = ["sed -i 's/^x.*/x = 9/' /srv/t/*.ini"]

# A value that was there before is left in place. So is an empty object, which `read` leaves out.
kept     = ["port = "]
refusals = ["is declared as an object"]

step "ini" {
  resource "setting" "a" {
    path   = "/srv/t/a.ini"
    values = { main = { x = 1, y = 1 } }
  }
  vary {
    path     = "/srv/t/b.ini"
    values   = { main = { x = 2 } }
    format   = "ini"
    ensure   = "absent"
    validate = ["/bin/test", "-e", "{}"]
  }
  vary {
    values = { main = { x = var.secret, port = 2 }, more = { z = 1 } }
  }

  check = ["sed -n '/^.main.$/,/^\\[/p' /srv/t/a.ini | grep -x 'x *= *1'"]
}

step "json" {
  resource "setting" "a" {
    path   = "/srv/t/a.json"
    values = { main = { x = 1 } }
  }
  vary {
    values = { main = { x = { y = [1] } } }
    ensure = "absent"
  }
  vary {
    values = { main = { x = null, z = true } }
  }
}

step "new file" {
  resource "setting" "a" {
    path   = "/srv/t/new"
    values = { A = "1" }
    format = "env"
    create = true
    owner  = "ann"
    group  = "ann"
    mode   = "0640"
  }
  vary {
    owner  = "bob"
    group  = "bob"
    mode   = "0600"
    values = { B = "1" }
  }
}
