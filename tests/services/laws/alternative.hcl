reset      = <<-EOT
  for name in tool second own; do update-alternatives --remove-all $name || true; done
  for name in tool second; do for choice in 'true 1' 'echo 2' 'false 3'; do update-alternatives --install /srv/$name $name /bin/$choice; done; done
EOT
read       = <<-EOT
  for name in tool second own; do update-alternatives --query $name | sed -n "s/^Value\|^Status\|^Link\|^Alternative/$name &/p"; done
EOT
bystanders = "update-alternatives --list tool"
spoil      = ["update-alternatives --auto tool"]

# A removal returns a group to automatic mode, and does not delete it.
kept = ["own ", "/srv/own", "/etc/alternatives"]

step "chosen" {
  resource "alternative" "a" {
    name   = "tool"
    target = "/bin/true"
  }
  vary {
    target = "/bin/echo"
    ensure = "absent"
    name   = "second"
  }

  check = ["test /srv/tool -ef /bin/true"]
}

step "added" {
  resource "alternative" "a" {
    name   = "own"
    link   = "/srv/own"
    target = "/bin/true"
  }
  vary {
    target = "/bin/echo"
  }
}
