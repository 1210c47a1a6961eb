cat > gitea_topic.type.hcl << 'END'
type "gitea_topic" {
  edition = 1
  summary = "A topic of a repository in Gitea."

  attribute "repository" { identity = true } # The repository, as `OWNER/NAME`.
  attribute "name" { identity = true }       # The topic.
  attribute "token" { as = "header" }        # Access token.

  http {
    headers = { Authorization = "Bearer ${self.token}" }
  }

  get {
    path   = "/api/v1/repos/${self.repository}/topics"
    accept = [200]
    found  = contains(jsondecode(body).topics, self.name) ? {} : null
  }
  create {
    method = "PUT"
    path   = "/api/v1/repos/${self.repository}/topics/${self.name}"
  }
  delete {
    method = "DELETE"
    path   = "/api/v1/repos/${self.repository}/topics/${self.name}"
  }
}
END

scenario() {
    start_gitea
    type=gitea_topic source=./gitea_topic.type.hcl
    topics() { api GET /repos/ops/app/topics; }

    manifest 'name = "rust"'
    suggest
    grep -F '"DELETE http://127.0.0.1:3000/api/v1/repos/**/topics/**"' policy.hcl
    exits 0 apply; [ "$(topics)" = '{"topics":["rust"]}' ]

    manifest
    exits 0 apply; [ "$(topics)" = '{"topics":[]}' ]
    exits 0 undo; [ "$(topics)" = '{"topics":["rust"]}' ]
}
isolated
