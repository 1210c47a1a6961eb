run "drops all but the open ports" {
  image     = "../../image"
  variables = { open = { web = { port = 81 } } }

  check "kernel" {
    command  = "nft list ruleset"
    contains = ["policy drop", "dport 22", "dport 81"]
  }
}
