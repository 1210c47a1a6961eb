# Declarations that `runtime module check debconf` tries the module with.

resource "debconf" "mailname" {
  question = "postfix/mailname"
  value    = "example.org"
}

resource "debconf" "ipv4" {
  package  = "iptables-persistent"
  question = "iptables-persistent/autosave_v4"
  value    = false
}

resource "debconf" "password" {
  question = "slapd/password1"
  password = sensitive("correct horse")
}

resource "debconf" "removed" {
  question = "postfix/relayhost"
  ensure   = "absent"
}
