# Declarations that `runtime module check swap` tries the module with.

resource "swap" "main" {
  path = "/swapfile"
  size = "2GiB"
}

resource "swap" "later" {
  path = "/var/swap"
  size = "16MiB"
  live = false
}

resource "swap" "old" {
  path   = "/swap.img"
  ensure = "absent"
}
