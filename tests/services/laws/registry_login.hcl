setup      = "htpasswd -Bb /etc/docker/registry/users bob s3cret-word"
reset      = <<-EOT
  empty /root/.docker; echo '{"auths": {"foreign": {"auth": "YTpi"}}}' > /root/.docker/config.json
EOT
read       = <<-EOT
  python3 -c 'import json; print(*json.load(open("/root/.docker/config.json"))["auths"].items(), sep="\n")'
EOT
bystanders = "grep -o YTpi /root/.docker/config.json"
spoil      = ["docker logout localhost:5000"]
refusals   = ["401"]

step "login" {
  resource "registry_login" "a" {
    registry = "localhost:5000"
    username = "ann"
    password = var.secret
  }
  vary {
    username = "bob"
    registry = "127.0.0.1:5000"
    password = "wrong-word"
  }

  check = ["docker manifest inspect --insecure localhost:5000/web:1"]
}

step "absent" {
  resource "registry_login" "a" {
    registry = "localhost:5000"
    ensure   = "absent"
  }
}
