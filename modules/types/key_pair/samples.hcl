# Declarations that `runtime module check key_pair` tries the module with.

resource "key_pair" "deploy" {
  path    = "/srv/deploy_key"
  owner   = "deploy"
  comment = "deploy@web"
}

resource "key_pair" "removed" {
  path   = "/srv/old_key"
  ensure = "absent"
}
