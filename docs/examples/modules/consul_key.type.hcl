type "consul_key" {
  edition = 1
  summary = "A key in the store of the local Consul agent."

  attribute "key" { identity = true } # Path of the key, such as `app/colour`.
  attribute "value" {}                # Its text.
  attribute "token" { as = "header" } # Token that may write it.

  http {
    origin  = "http://127.0.0.1:8500"
    headers = { X-Consul-Token = self.token }
  }

  get {
    path  = "/v1/kv/${self.key}"
    found = status == 404 ? null : { value = jsondecode(body)[0].Value == null ? "" : base64decode(jsondecode(body)[0].Value) }
  }
  create {
    method = "PUT"
    path   = "/v1/kv/${self.key}"
    body   = self.value
  }
  update {
    method = "PUT"
    path   = "/v1/kv/${self.key}"
    body   = self.value
  }
  delete {
    method = "DELETE"
    path   = "/v1/kv/${self.key}"
  }
}
