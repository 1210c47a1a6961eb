setup      = "people; groupadd -g 3100 old; gpasswd -a bob old; for file in passwd group shadow gshadow subuid subgid; do cp -p /etc/$file .; done"
reset      = "for file in passwd group shadow gshadow subuid subgid; do cp -p /root/site/$file /etc; done"
read       = "getent group team crew band old | awk -F'[:,]' '{ print $1; if ($3 >= 3000 && $1 ~ /team|old/) print $1, $3; for (i = 4; i <= NF; i++) if ($i) print $1, $i }'"
bystanders = "id -Gn bob | grep -o old"
spoil      = ["gpasswd -d ann team", "groupdel crew"]

# A group that was there before is left in place.
kept     = ["old 3101"]
refusals = ["would stay in the group"]

step "new" {
  resource "group" "a" {
    name    = "team"
    gid     = 3000
    members = ["ann"]
  }
  vary {
    members = ["bob"]
    gid     = 3001
    system  = true
  }
  vary {
    members = null
  }

  check = ["id -Gn ann | grep -w team"]
}

step "without id" {
  resource "group" "a" {
    name = "crew"
  }
  vary {
    name   = "band"
    ensure = "absent"
  }
}

step "existing" {
  resource "group" "a" {
    name = "old"
    gid  = 3100
  }
  vary {
    gid = 3101
  }
}
