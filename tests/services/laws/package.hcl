reset      = "dpkg --force-hold -P third demo; dpkg -i /srv/repository/apt/other_1.0.deb"
read       = <<-EOT
  dpkg-query -Wf '$${Package} $${Version} $${db:Status-Abbrev}\n' demo third other | grep ' .i'
EOT
bystanders = "cat /usr/share/other/version"
spoil      = ["dpkg -r demo"]

# A package keeps its configuration, and an undo its new version.
kept     = ["/etc/demo", "/etc/third"]
refusals = ["`--packages`"]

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
}

step "latest" {
  resource "package" "a" {
    name      = "demo"
    ensure    = "latest"
    hold      = false
    when_held = "change"
  }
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
