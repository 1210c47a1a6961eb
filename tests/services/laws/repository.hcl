# Not varied: checksum, fingerprints: they only check `key`.

# The foreign repositories are disabled: apt deletes the lists of an old repository only if all others answer.
setup      = <<-EOT
  echo 'Acquire::Retries 0;' > /etc/apt/apt.conf.d/quick
  gpg --batch --passphrase '' --quick-generate-key tests ed25519 sign never; gpg --armor --export tests > key.asc
  for version in 1.0 2.0; do
  mkdir -p /var/t/$version; cd /var/t/$version; build_package tool $version tool.deb; index .; gpg --clearsign --output InRelease Release
  done
EOT
reset      = <<-EOT
  dpkg -P tool; cd /etc/apt; empty sources.list.d preferences.d keyrings; rm -f /var/lib/apt/lists/_var_t_*
  printf 'Types: deb\nURIs: https://foreign%s.invalid\nSuites: ./\nEnabled: no\n\n' 1 2 > sources.list.d/shared.sources
EOT
read       = "cd /etc/apt; apt-get indextargets --no-release-info --format '$(URI)'; lines preferences.d sources.list.d; cksum keyrings/*; packages tool"
bystanders = "grep -r foreign /etc/apt/sources.list.d"
spoil      = ["rm /etc/apt/sources.list.d/one.sources"]
refusals   = ["has several repositories"]

step "apt" {
  resource "repository" "a" {
    name       = "one"
    url        = "https://a.invalid/debian"
    suites     = ["stable"]
    components = ["main"]
  }
  vary {
    priority      = 600
    name          = "two"
    url           = "https://b.invalid/debian"
    suites        = ["testing"]
    components    = ["more"]
    architectures = ["arm64"]
    key           = "key.asc"
    ensure        = "absent"
  }
  vary {
    name = "shared"
  }

  check = ["apt-get indextargets --no-release-info | grep a.invalid/debian/dists/stable/main"]
}

step "old release" {
  resource "repository" "a" {
    name = "one"
    url  = "file:/var/t/1.0"
    key  = "key.asc"
  }
  resource "package" "tool" {
    name            = "tool"
    version         = "1.0"
    allow_downgrade = true
    meta { require = [repository.a] }
  }

  check = ["grep -x 1.0 /usr/share/tool/version"]
}

# Known fault, so not tried: with `ensure = "latest"`, the plan says "unchanged", and the apply upgrades the package.
step "new release" {
  resource "repository" "a" {
    name = "one"
    url  = "file:/var/t/2.0"
    key  = "key.asc"
  }
  resource "package" "tool" {
    name    = "tool"
    version = "2.0"
    meta { require = [repository.a] }
  }

  check = ["grep -x 2.0 /usr/share/tool/version"]
}
