reset      = "blkdiscard --force --quiet /dev/blank"
read       = "wipefs --noheadings --output TYPE,LABEL /dev/blank | sed 's/^/formatted /'"
bystanders = "debugfs -R 'cat file' /dev/data"
refusals   = ["is not formatted", "wrong disk"]

# Nothing erases a file system.
kept = ["formatted"]

step "ext4" {
  resource "filesystem" "a" {
    device = "/dev/blank"
    fstype = "ext4"
    label  = "one"
  }
  vary {
    fstype = "xfs"
    label  = "two"
    device = "/dev/data"
  }

  check = ["e2label /dev/blank | grep -x one"]
}
