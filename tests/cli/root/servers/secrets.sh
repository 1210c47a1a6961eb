cat > account.type.hcl << 'END'
type "account" {
  edition = 1
  summary = "An account of a test server."

  attribute "name" { identity = true }  # Its name.
  attribute "password" { as = "plain" } # Its password.
  attribute "token" { as = "header" }   # Access token.

  http {
    headers = { Authorization = "Bearer ${self.token}" }
  }

  get {
    path  = "/${self.name}"
    found = status == 200 ? {} : null
  }
  create {
    method = "PUT"
    path   = "/${self.name}"
    body   = self.password
  }
  update {
    method = "PUT"
    path   = "/${self.name}"
    body   = self.password
  }
  delete {
    method = "DELETE"
    path   = "/${self.name}"
  }
}
END

# Each account is a file in `accounts`, with the token and the password of its last change.
cat > server.py << 'END'
import http.server, pathlib

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        path = pathlib.Path("accounts" + self.path)
        if self.command == "PUT":
            password = self.rfile.read(int(self.headers["Content-Length"])).decode()
            path.write_text(f"{self.headers['Authorization']} {password}")
        status = 200 if path.is_file() else 404
        if self.command == "DELETE":
            path.unlink()
            print(self.headers["Authorization"], flush=True)
        self.send_response(status)
        self.end_headers()

    do_PUT = do_DELETE = do_GET

http.server.HTTPServer(("127.0.0.1", 3000), Handler).serve_forever()
END

scenario() {
    mkdir -m 700 accounts secrets
    (umask 77; echo token-of-node > secrets/token; echo password-of-node > secrets/password)
    python3 server.py > deletions 2> /dev/null &
    wait_for 127.0.0.1:3000

    # The arguments are the expressions of the token and the password, and the names of the accounts.
    site() {
        printf '%s\n' 'manifest {' 'name = "site"' 'removed = "delete"' '}' 'variable "token" { sensitive = true }' \
            'module "account" { source = "./account.type.hcl" }' \
            'configuration "account" {' 'server = "http://127.0.0.1:3000"' "token = $1" '}' > site.hcl
        for name in "${@:3}"; do
            printf '%s\n' "resource \"account\" \"$name\" {" "name = \"$name\"" "password = $2" '}' >> site.hcl
        done
    }
    token=from-variable

    site 'secret("token")' var.token ann bob
    suggest
    exits 0 apply --secrets-dir secrets
    [ "$(cat accounts/ann)" = 'Bearer token-of-node from-variable' ]

    : A deletion borrows the token of the other resource.
    site 'secret("token")' var.token ann
    exits 0 apply --secrets-dir secrets
    [ ! -e accounts/bob ]

    rm -r state accounts/ann
    site var.token 'secret("password")' ann bob
    suggest
    exits 0 apply --secrets-dir secrets
    [ "$(cat accounts/bob)" = 'Bearer from-variable password-of-node' ]

    site var.token 'secret("password")' ann
    exits 0 apply --secrets-dir secrets
    [ ! -e accounts/bob ]

    : A resource with a block of its own is deleted with its own token.
    printf '%s\n' 'resource "account" "bot" {' 'name = "bot"' 'password = secret("password")' \
        'configuration {' 'server = "http://127.0.0.1:3000"' 'token = secret("token")' '}' '}' >> site.hcl
    suggest
    exits 0 apply --secrets-dir secrets
    site var.token 'secret("password")' ann
    exits 0 apply --secrets-dir secrets
    [ "$(tail -n 1 deletions)" = 'Bearer token-of-node' ]
}
isolated
