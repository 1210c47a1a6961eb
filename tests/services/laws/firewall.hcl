# Not varied: provider: `firewalls.rs` takes each provider through changes, removals and undos.

setup      = "echo 'flush ruleset; table inet foreign { chain a { tcp dport 9 drop; }; }; table inet filter { chain input { type filter hook input priority 0; policy drop; }; }' > nftables.conf; cp -a /etc/systemd/system ."
reset      = "cd /etc; rm -rf nftables* systemd/system; cp /root/site/nftables.conf .; cp -a /root/site/system systemd; systemctl daemon-reload; nft -f nftables.conf"
read       = <<-EOT
  nft -s list ruleset | awk '/^table/ { table = $3 } /chain/ { chain = $2 } !/}$/ && NF { print table, /^table/ ? "" : chain, $0 }'
EOT
bystanders = "nft list table inet foreign"
spoil      = ["nft flush table inet filter"]

step "default" {
  resource "firewall" "a" {
    incoming = "deny"
  }
  vary {
    incoming = "reject"
    ensure   = "absent"
  }

  check = ["nft -c -f /etc/nftables.conf"]
}

step "own rules" {
  resource "firewall" "a" {
    name  = "own"
    rules = "chain a { tcp dport 1 drop; }"
  }
  vary {
    name  = "second"
    rules = "chain a { tcp dport 2 drop; }"
  }
}
