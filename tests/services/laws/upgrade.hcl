reset      = "withdraw; cd /srv/repository/apt; dpkg -i demo_1.0.deb other_1.0.deb; rm -f /var/cache/apt/*.bin"
read       = "packages demo other"
bystanders = "cat /usr/share/other/version"
spoil      = ["dpkg -i /srv/repository/apt/demo_1.0.deb; rm -f /var/cache/apt/*.bin"]

# An upgrade has no deletion.
kept = ["demo 2.0", "/demo/"]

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

  check   = ["test -z \"$(apt-get -s upgrade | grep '^Inst demo')\""]
  outside = ["publish"]
}
