  module "gitea_hook" {
    digest = "sha256:a2a1a42338298e0fc9aeae0c9640a0e6285402963b3dbc9e266207f7cfaf601e"
    http { read = ["GET https://SERVER/api/v1/repos/*/*/hooks"] }
    http { change = ["POST https://SERVER/api/v1/repos/*/*/hooks", "* https://SERVER/api/v1/repos/*/*/hooks/*"] }
  }
  module "mark" {
    digest = "sha256:5e23cdc1f0d86175776e074cfeaef6ff36ee640d646a98855d85f7d767721b49"
    files {
      read  = ["/srv/marks", "/srv/marks/**"]
      write = ["/srv/marks", "/srv/marks/**"]
      links = true
      chown = true
    }
    processes {
      query       = [["/bin/sh", "-c", "test -e /srv/marks/$NAME || exit 9; read text < /srv/marks/$NAME; echo $text"]]
      environment = ["NAME=*", "TEXT=*"]
    }
    processes {
      run         = [["/bin/sh", "-c", "echo $TEXT > /srv/marks/$NAME"]]
      environment = ["NAME=*", "TEXT=*"]
      writes      = ["/srv/marks/**"]
    }
    processes {
      run         = [["/bin/sh", "-c", "rm /srv/marks/$NAME"]]
      environment = ["NAME=*", "TEXT=*"]
      writes      = ["/srv/marks/**"]
    }
  }
  module "note" {
    digest = "sha256:4bf9d83e65b9dc3031682d617e583ed3eca74ced54a4366107b53097457fa32d"
    files { read = ["/srv/**"] }
    files { write = ["/srv/**"] }
  }
