# Ten resources of each of ten types.
locals {
  names = { for number in range(10) : "bench-00${number}" => number }
}

resource "package" "all" {
  for_each = local.names
  name     = each.key
}

resource "service" "all" {
  for_each = local.names
  name     = each.key
  ensure   = "running"
}

resource "group" "all" {
  for_each = local.names
  name     = "of-${each.key}"
}

resource "user" "all" {
  for_each = local.names
  name     = each.key
}

resource "file" "all" {
  for_each = local.names
  path     = "/srv/${each.key}"
  content  = each.key
}

resource "line" "all" {
  for_each = local.names
  path     = "/srv/${each.key}.list"
  line     = each.key
  create   = true
}

resource "setting" "all" {
  for_each = local.names
  path     = "/srv/${each.key}.ini"
  values   = { main = { port = each.value } }
  create   = true
}

resource "block" "all" {
  for_each = local.names
  path     = "/srv/${each.key}.conf"
  name     = "main"
  content  = "${each.key}\n"
  create   = true
}

resource "cron" "all" {
  for_each = local.names
  name     = each.key
  schedule = "${each.value} 2 * * *"
  command  = "true"
}

resource "exec" "all" {
  for_each = local.names
  command  = ["/usr/bin/touch", "/srv/${each.key}.done"]
  creates  = "/srv/${each.key}.done"
}
