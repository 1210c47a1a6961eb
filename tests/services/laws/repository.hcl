# Not varied: checksum, fingerprints: they only check `key`.

setup      = "cp $(ls /etc/apt/trusted.gpg.d/*.asc | head -1) key.asc; echo 'Acquire::Retries 0;' > /etc/apt/apt.conf.d/quick"
reset      = <<-EOT
  cd /etc/apt; empty sources.list.d preferences.d keyrings
  printf 'Types: deb\nURIs: https://foreign%s.invalid\nSuites: ./\n\n' 1 2 > sources.list.d/shared.sources
EOT
read       = "cd /etc/apt; apt-get indextargets --no-release-info --format '$(URI)'; lines preferences.d; ls keyrings"
bystanders = "grep -r foreign /etc/apt/sources.list.d"
spoil      = ["rm /etc/apt/sources.list.d/one.sources"]
refusals   = ["would be lost"]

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
}
