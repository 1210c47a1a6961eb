reset      = <<-EOT
  withdraw; cd /srv/repository/apt; cp third_1.0.deb /root/site/third.deb
  dpkg --force-hold -P third demo; dpkg -i other_1.0.deb; apt-mark auto other
EOT
read       = "packages demo third other"
bystanders = "cat /usr/share/other/version"
spoil      = ["dpkg -r demo"]

# A removed package keeps its configuration.
kept = ["/etc/demo", "/etc/third", " rc"]

step "version" {
  resource "package" "a" {
    name            = "demo"
    version         = "1.0"
    hold            = false
    allow_downgrade = true
    when_held       = "change"
  }
  vary {
    version             = "2.0"
    hold                = true
    architecture        = "all"
    configuration_files = "replace"
  }

  check = ["grep -x 1.0 /usr/share/demo/version"]
}

step "latest" {
  resource "package" "a" {
    name      = "demo"
    ensure    = "latest"
    hold      = false
    when_held = "change"
  }

  outside = ["publish"]
}

step "plain" {
  resource "package" "a" {
    name = "third"
  }
  vary {
    ensure = "absent"
    name   = "other"
  }
  vary {
    ensure = "purged"
  }
}

step "file" {
  resource "package" "a" {
    name = "third"
    apt { source = "third.deb" }
  }

  # Known fault, so not tried: a file that is rebuilt with the same version is not installed.
  outside = ["build_package third 2.0 /root/site/third.deb"]
}
