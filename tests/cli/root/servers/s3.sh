scenario() {
    export AWS_ACCESS_KEY_ID=operator AWS_SECRET_ACCESS_KEY=correct-horse AWS_ENDPOINT_URL=http://127.0.0.1:9000
    mkdir /run/minio
    MINIO_ROOT_USER=operator MINIO_ROOT_PASSWORD=correct-horse HOME=/run/minio \
        minio server /run/minio/data --address 127.0.0.1:9000 > minio.log 2>&1 &
    put() { curl -sSf --aws-sigv4 aws:amz:us-east-1:s3 -u operator:correct-horse -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -X PUT "$AWS_ENDPOINT_URL/$1" "${@:2}"; }
    for _ in $(seq 300); do put files && break || sleep 0.2; done
    put files/public/motd%2B1 -d hello

    file() { printf '%s\n' 'resource "file" "a" {' 'path = "/motd"' "source = \"$1\"" "${2-checksum = \"sha256:$(printf hello | sha256sum | cut -c -64)\"}" '}'; }
    compile() { RUNTIME_CACHE_DIR=$(mktemp -dp "$PWD") runtime compile site.hcl -o site.tar "$@"; }
    file s3://files/public/motd+1 > site.hcl
    exits 65 compile; says 'allow_urls = ["s3://files/public/"]'

    echo 'allow_urls = ["s3://files/public/"]' > runtime.hcl
    exits 0 compile
    mkdir image; runtime apply site.tar --root image --state-dir state
    [ "$(cat image/motd)" = hello ]

    AWS_SECRET_ACCESS_KEY=wrong exits 65 compile; says 403; says AWS_ACCESS_KEY_ID; omits X-Amz
    exits 65 runtime validate site.hcl --untrusted --set allow_urls=s3://files/; says 'cannot use `s3:`'

    # The server of a redirect gets nothing.
    python3 -c '
from http.server import BaseHTTPRequestHandler, HTTPServer
class Redirect(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(307)
        self.send_header("Location", "http://127.0.0.1:9000" + self.path)
        self.end_headers()
HTTPServer(("127.0.0.1", 9001), Redirect).serve_forever()' &
    wait_for 127.0.0.1:9001
    AWS_ENDPOINT_URL=http://127.0.0.1:9001 exits 65 compile; says 307

    file s3://files/public/motd+1 '' > site.hcl
    exits 65 compile; says 'needs a checksum'

    git init -q role; file s3://files/public/motd+1 > role/main.hcl
    git -C role add .; git -C role -c user.name=a -c user.email=a@example.org commit -qm role; git -C role tag v1
    echo "role \"a\" { source = \"git::file://$PWD/role?ref=v1\" }" > site.hcl
    runtime fetch site.hcl
    exits 65 compile; says 'a role from git cannot use `s3:`'
}
isolated
