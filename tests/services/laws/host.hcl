reset      = <<-EOT
  hostname old; echo old > /etc/hostname; ln -sf /usr/share/zoneinfo/Asia/Tokyo /etc/localtime; echo Asia/Tokyo > /etc/timezone
  printf '# foreign\nLC_TIME=C\n' > /etc/default/locale; printf '# foreign\n10.0.0.1 foreign\n' > /etc/hosts
EOT
read       = "echo set $(hostname); echo set at boot $(cat /etc/hostname); echo set $(date +%Z); (. /etc/default/locale; echo set $LANG); getent -s files hosts"
bystanders = <<-EOT
  grep 'foreign\|LC_TIME' /etc/hosts /etc/default/locale
EOT
spoil      = ["hostname nine"]

# The type has no deletion.
kept = ["set ", "db", "/etc/locale.conf"]

step "settings" {
  resource "host" "a" {
    hostname = "one"
    timezone = "Europe/Berlin"
    locale   = "C.UTF-8"
  }
  vary {
    hostname = "two"
    timezone = "UTC"
    locale   = "C"
  }

  check = ["test $(hostname) = one"]
}

step "entries" {
  resource "host" "a" {
    entries = { "10.0.0.5" = ["db1"] }
  }
  vary {
    entries = { "10.0.0.6" = ["db2"] }
    section = "more"
  }
}
