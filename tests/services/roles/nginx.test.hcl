run "serves a site" {
  image     = "../../image"
  setup     = ["mkdir /srv/www; echo static > /srv/www/index.html"]
  variables = { sites = { "plain.test" = { root = "/srv/www", https = false } } }

  check "page" {
    command  = "curl -fsS --noproxy '*' --retry 3 --retry-all-errors -H 'Host: plain.test' localhost"
    contains = "static"
  }
}
