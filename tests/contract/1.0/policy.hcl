  module "gadget" {
    digest = "sha256:dc7a5601da2e55fff2b3fcf1b183648e17d51bae4217630b026129cd40abbb91"
    files { read = ["/srv/*"] }
    files { write = ["/srv/*"] }
  }
  module "gadget_shelf" {
    digest = "sha256:2b6a9dbfdf0501db357883f4420591beba5fc1fc9337a987d064b61c143452d7"
    files { read = ["/**"] }
    files { write = ["/**"] }
    files { code = true }
  }
  module "hostile" {
    digest = "sha256:3ae8c545032280a33174a46b56beda161ca2490a58051bbf421cf9ec80b96c4f"
    files { read = ["/**"] }
    files { write = ["/**"] }
    files { code = true }
  }
  module "mark" {
    digest = "sha256:5e23cdc1f0d86175776e074cfeaef6ff36ee640d646a98855d85f7d767721b49"
    processes {
      query       = [["/bin/sh", "-c", "test -e /srv/marks/$NAME || exit 9; read text < /srv/marks/$NAME; echo $text"]]
      environment = ["NAME=*", "TEXT=*"]
    }
    files { read = ["/srv/marks", "/srv/marks/**"] }
    files { write = ["/srv/marks", "/srv/marks/**"] }
    processes {
      run         = [["/bin/sh", "-c", "echo $TEXT > /srv/marks/$NAME"]]
      environment = ["NAME=*", "TEXT=*"]
      writes      = ["/srv/marks/**"]
    }
    files { links = true }
    files { chown = true }
    processes {
      run         = [["/bin/sh", "-c", "rm /srv/marks/$NAME"]]
      environment = ["NAME=*", "TEXT=*"]
      writes      = ["/srv/marks/**"]
    }
  }
  module "errand" {
    digest = "sha256:ebc89726335478c015d545e4fa71a665729a2d4eed347c5f8ec94b9019e47f37"
    files { read = ["/srv/**"] }
    files { write = ["/srv/**"] }
    http { read = ["GET http://127.0.0.1:8080/api/**", "GET http://api.example.org:8080/api/**"] }
    http { change = ["POST http://127.0.0.1:8080/api/**"] }
    processes {
      run    = [["/usr/bin/git", "**"]]
      writes = ["/srv/**"]
    }
    files { links = true }
    files { chown = true }
    processes { connect = ["tcp:127.0.0.1:9418"] }
    processes {
      query       = [["/bin/sh", "-c", "*"]]
      environment = ["VALUE=*"]
      stdin       = true
    }
  }
