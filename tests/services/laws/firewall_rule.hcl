setup      = <<-EOT
  printf 'flush ruleset\ntable inet filter {\nchain firewall_rules {\ninclude "/etc/nftables.rules/*.rule"\n}\nchain input { type filter hook input priority 0; policy drop; tcp dport 9 accept; jump firewall_rules; }\n}\n' > /etc/nftables.conf
EOT
reset      = "empty /etc/nftables.rules; nft -f /etc/nftables.conf"
read       = <<-EOT
  nft -s list ruleset | awk '/^table/ { table = $3 } /chain/ { chain = $2 } !/}$/ && NF { print table, /^table/ ? "" : chain, $0 }'
EOT
bystanders = "nft list chain inet filter input"
spoil      = ["nft flush chain inet filter firewall_rules"]

step "port" {
  resource "firewall_rule" "a" {
    port = 81
  }
  vary {
    from      = ["10.0.0.1"]
    port      = 82
    protocol  = "udp"
    action    = "deny"
    interface = "eth0"
    service   = "web"
    ensure    = "absent"
  }

  check = ["nft list chain inet filter firewall_rules | grep 'tcp dport 81 .*accept'"]
}
