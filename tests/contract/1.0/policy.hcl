  module "gadget" {
    digest = "sha256:fd1abf059c51b9d01e9ce5178844c1e385b4871bf0802875b4c9f13f95c6c478"
    files { read = ["/srv/*"] }
    files { write = ["/srv/*"] }
  }
  module "gadget_shelf" {
    digest = "sha256:9205c0a4dc78c4952f04865de427c25bc19799c197928071bcf25e8f352bef30"
    files { read = ["/**"] }
    files { write = ["/**"] }
    files { code = true }
  }
  module "hostile" {
    digest = "sha256:c07928d1d8f02729e16f05a362659e457047ff58e6a626ca64dfe622abd37da1"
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
    digest = "sha256:90156e18c3794780198e4e2ae2606119a9af514900440986c919fe6769bdfe23"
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
