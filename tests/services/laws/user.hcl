setup      = "people; usermod -aG audio bob; for file in passwd group shadow gshadow subuid subgid; do cp -p /etc/$file .; done"
reset      = "rm -rf /home/carl /home/moved; for file in passwd group shadow gshadow subuid subgid; do cp -p /root/site/$file /etc; done"
read       = <<-EOT
  (getent passwd carl; getent shadow carl ann) | awk -F: '{ for (i = 2; i <= NF; i++) print $1, NF, i, $i }' | grep -v ' 9 3 '; getent passwd app web | cut -d: -f1,5-
  for name in carl bob; do id -Gn $name | xargs -rn1 echo $name in; done
EOT
bystanders = "id -Gn bob | grep -o audio; attributes /home/bob"
spoil      = ["usermod -c X carl", "userdel app"]

# A home is data. An account that was there before is left in place.
kept     = ["/home/carl", "/home/moved", "ann 9 "]
refusals = ["it holds `/home/", "is still in the group"]

step "new" {
  resource "user" "a" {
    name                   = "carl"
    uid                    = 3000
    group                  = "ann"
    groups                 = ["adm"]
    comment                = "C"
    home                   = "/home/carl"
    shell                  = "/bin/sh"
    expires                = "never"
    locked                 = false
    password_hash          = "$6$a$one-password"
    password_min_age       = 1
    password_max_age       = 900
    password_warn_days     = 3
    password_inactive_days = 4
  }
  vary {
    groups                 = ["sudo"]
    uid                    = 3001
    group                  = "bob"
    membership             = "exact"
    comment                = "D"
    home                   = "/home/moved"
    manage_home            = true
    shell                  = "/bin/bash"
    expires                = "2099-01-01"
    locked                 = true
    password_hash          = "$6$a$two-password"
    password_min_age       = 2
    password_max_age       = 901
    password_warn_days     = 5
    password_inactive_days = 6
  }
  vary {
    groups = null
  }

  check = ["id carl | grep 'uid=3000.*(ann).*(adm)'"]
}

step "system" {
  resource "user" "a" {
    name   = "app"
    system = true
  }
  vary {
    name = "web"
  }
}

step "absent" {
  resource "user" "a" {
    name   = "app"
    ensure = "absent"
  }
}

step "existing" {
  resource "user" "a" {
    name   = "bob"
    groups = ["adm"]
  }
  vary {
    groups = ["video"]
  }
}

step "leaver" {
  resource "user" "a" {
    name     = "ann"
    disabled = false
  }
  vary {
    disabled = true
  }
}
