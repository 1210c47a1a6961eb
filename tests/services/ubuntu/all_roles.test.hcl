run "24.04" {
  system = "ubuntu-24.04"
  facts  = { os = { version_id = "24.04" }, virtualization = { container = null } }
  node   = { packages = {} }

  expect "role.docker.package.docker[\"docker-compose-v2\"]" {}
  expect "role.docker.package.docker[\"docker-compose\"]" { exists = false }
  expect "role.postgresql.package.postgresql" { name = "postgresql-16" }
  expect "role.nginx[\"shop\"].file.site[\"shop.test\"]" { contains = ["ssl_protocols"] }
}

run "26.04" {
  system = "ubuntu-24.04"
  facts  = { os = { version_id = "26.04" }, virtualization = { container = null } }
  node   = { packages = {} }

  expect "role.docker.package.docker[\"docker-compose-v2\"]" {}
  expect "role.docker.package.docker[\"docker-compose\"]" { exists = false }
  expect "role.postgresql.package.postgresql" { name = "postgresql-18" }
  expect "role.nginx[\"shop\"].file.site[\"shop.test\"]" { contains = ["http2 on"] }
}
