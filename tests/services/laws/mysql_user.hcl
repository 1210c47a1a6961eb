# Not varied: socket: it selects another server.

setup      = <<-EOT
  install -do mysql /run/mysqld; setsid mariadbd --user=mysql > /dev/null 2>&1 &
  for try in $(seq 600); do mariadb -e "" && break; sleep 0.1; done
EOT
reset      = <<-EOT
  mariadb -e "drop user if exists one@localhost, one, two@localhost; create or replace user old@localhost require ssl account lock; grant select on kept.* to old@localhost"
EOT
read       = <<-EOT
  for name in one@localhost one two@localhost old@localhost; do echo "show create user $name; show grants for $name;"; done | mariadb -fN | grep '^[A-Z]'
EOT
bystanders = <<-EOT
  mariadb -Ne 'show create user old@localhost; show grants for old@localhost' | grep -o 'kept\|LOCK\|SSL'
EOT
spoil      = ["mariadb -e 'grant all on *.* to one@localhost'"]

# An account that was there before keeps its password, and each run says so.
refusals = ["may still give access"]

step "new" {
  resource "mysql_user" "a" {
    name        = "one"
    password    = var.secret
    require_ssl = false
    locked      = false
    grants      = { "app.*" = ["select"] }
  }
  vary {
    grants      = { "web.*" = ["all"] }
    name        = "two"
    host        = "%"
    password    = "other-word"
    locked      = true
    require_ssl = true
  }
  vary {
    grants = null
  }

  check = ["mariadb -u one -ps3cret-word -e ''"]
}

step "existing" {
  resource "mysql_user" "a" {
    name     = "old"
    password = var.secret
  }
}

step "absent" {
  resource "mysql_user" "a" {
    name   = "one"
    ensure = "absent"
  }
}
