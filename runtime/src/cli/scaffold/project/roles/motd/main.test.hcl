run "message names the server and the contact" {
  system    = "debian-13"
  facts     = { hostname = "web1" }
  variables = { contact = "ada@example.org" }

  expect "file.motd" {
    contains = ["web1", "ada@example.org"]
  }
}
