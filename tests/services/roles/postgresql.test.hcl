run "lets the owner log in" {
  image     = "../../image"
  variables = { databases = { shop = { password = "first" } } }

  check "login" {
    command  = "PGPASSWORD=first psql -h localhost -U shop -Atc 'select current_database()'"
    contains = "shop"
  }
}
