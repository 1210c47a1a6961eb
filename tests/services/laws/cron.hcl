setup      = "people"
reset      = <<-EOT
  empty /etc/cron.d; cd /etc/cron.d; echo '@daily root echo foreign' > single
  printf '# foreign\n@daily root echo foreign\n30 2 * * * root echo one\n' > shared; printf '# foreign\nMAILTO=foreign\n@hourly root echo one\n' > same
EOT
read       = "lines /etc/cron.d; attributes /etc/cron.d"
bystanders = "lines /etc/cron.d | grep foreign"
spoil      = ["rm /etc/cron.d/new", "sed -i s/^30/31/ /etc/cron.d/new"]

# A job that was there before is left in place.
kept     = ["/same:"]
refusals = ["has another job"]

step "job" {
  resource "cron" "a" {
    name     = "new"
    schedule = "30 2 * * *"
    command  = "echo one"
  }
  vary {
    name        = "other"
    schedule    = "@daily"
    command     = "echo two"
    user        = "ann"
    environment = { A = "1" }
    ensure      = "absent"
  }
  vary {
    name = "single"
  }

  check = ["grep -x '30 2 [*] [*] [*] root echo one' /etc/cron.d/new"]
}

step "existing file" {
  resource "cron" "a" {
    name     = "shared"
    schedule = "30 2 * * *"
    command  = "echo one"
  }
  vary {
    ensure = "absent"
  }
}

step "existing job" {
  resource "cron" "a" {
    name     = "same"
    schedule = "30 2 * * *"
    command  = "echo one"
  }
  vary {
    schedule = "@daily"
    command  = "echo two"
  }
}

# It has a file of its own, because the host withholds the text of a refusal if the file holds a secret.
step "secret" {
  resource "cron" "a" {
    name     = "private"
    schedule = "30 2 * * *"
    command  = "echo one"
  }
  vary { environment = { A = var.secret } }
}
