reset      = "cd /srv/repository/apt; dpkg -i demo_1.0.deb other_1.0.deb; rm -f /var/cache/apt/*.bin"
read       = <<-EOT
  dpkg-query -Wf '$${Package} $${Version} $${db:Status-Abbrev}\n' demo other | grep ' .i'
EOT
bystanders = "cat /usr/share/other/version"
spoil      = ["dpkg -i /srv/repository/apt/demo_1.0.deb; rm -f /var/cache/apt/*.bin"]

# An upgrade has no deletion.
kept = ["demo 2.0"]

step "all" {
  resource "upgrade" "a" {
    exclude = ["other"]
  }
  vary {
    exclude       = ["oth*"]
    security_only = true
    index_max_age = 7200
    autoremove    = true
  }
}
