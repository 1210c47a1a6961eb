# Not varied: servers, user: each needs a new environment, which takes many seconds. `shipped_types.rs` has them.

setup      = <<-EOT
  mkdir /opt/wheels; echo two > /opt/wheels/more.txt
  for wheel in one-1 one-2 two-1 foreign-1; do
  mkdir $wheel.dist-info; printf 'Metadata-Version: 2.1\nName: %s\nVersion: %s\n' $(echo $wheel | tr - ' ') > $wheel.dist-info/METADATA
  echo 'Wheel-Version: 1.0' > $wheel.dist-info/WHEEL; ls $wheel.dist-info/* | sed 's/$/,,/' > $wheel.dist-info/RECORD
  python3 -m zipfile -c /opt/wheels/$wheel-py3-none-any.whl $wheel.dist-info
  done
  cp -r /opt/wheels /opt/mirror; python3 -m venv /var/t/a; /var/t/a/bin/pip install -q --no-index /opt/wheels/foreign*
EOT
reset      = "cd /var/t/a/lib/*/site-packages; rm -rf one* two*"
read       = "ls /var/t/a/lib/*/site-packages"
bystanders = "ls /var/t/a/lib/*/site-packages | grep foreign"
spoil      = ["rm -r /var/t/a/lib/*/site-packages/one*"]

# A package stays installed.
kept     = ["dist-info"]
refusals = ["has created the environment"]

step "environment" {
  resource "pip" "a" {
    path     = "/var/t/a"
    packages = ["one==1"]
    index    = "/opt/wheels"
  }
  vary {
    packages     = ["one==2"]
    requirements = "/opt/wheels/more.txt"
    upgrade      = true
    index        = "/opt/mirror"
    python       = "/usr/bin/python3.11"
  }

  check = ["/var/t/a/bin/python -c 'import importlib.metadata as installed; assert installed.version(\"one\") == \"1\"'"]
}

step "absent" {
  resource "pip" "a" {
    path   = "/var/t/b"
    ensure = "absent"
  }
}
