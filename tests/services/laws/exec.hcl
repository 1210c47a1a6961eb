# Not varied: always, refresh_only: such a command has no state to converge to.

setup      = "people"
reset      = "empty /srv/t; chmod 777 /srv/t; touch /srv/t/foreign"
read       = "ls /srv/t | sed s/^/made:/"
bystanders = "ls /srv/t/foreign"
spoil      = ["rm /srv/t/?"]

# The effects of a command name no file. If a resource gets another command, the run only warns of the earlier one.
kept = ["/srv/t/", "made:"]

step "creates" {
  resource "exec" "a" {
    command = ["/bin/touch", "/srv/t/a"]
    creates = "/srv/t/a"
    undo    = ["/bin/rm", "/srv/t/a"]
  }
  vary {
    ensure      = "absent"
    command     = ["/usr/bin/touch", "/srv/t/a"]
    undo        = ["/bin/rm", "-f", "/srv/t/a"]
    only_if     = ["/bin/true"]
    parallel    = true
    returns     = [0, 1]
    failed_if   = "bad"
    environment = { A = "1" }
    directory   = "/srv"
    user        = "ann"
    group       = "ann"
    umask       = "0077"
    stdin       = "text"
    tries       = 2
    timeout     = 60
    sensitive   = true
    show_output = "always"
  }

  check = ["test -e /srv/t/a"]
}

step "unless" {
  resource "exec" "a" {
    shell  = "touch /srv/t/b; echo done"
    unless = ["/bin/test", "-e", "/srv/t/b"]
    undo   = ["/bin/rm", "/srv/t/b"]
    tries  = 2
  }
  vary {
    sockets    = ["/run/a"]
    try_sleep  = 1
    changed_if = "done"
  }
}
