  module "gadget" {
    digest = "sha256:2af70f34ada1c44c7ae6e1350370d38890277e530c19f5324d9f2973b5db4f28"
    files { read = ["/srv/*"] }
    files { write = ["/srv/*"] }
  }
  module "gadget_shelf" {
    digest = "sha256:ee904b0577364fb699e198bf1f81d35dcaf31e30ab26879a1479331684224c36"
    files { read = ["/**"] }
    files { write = ["/**"] }
    files { code = true }
  }
  module "hostile" {
    digest = "sha256:78e4e5c3c7d9a722dc2ef50b3d738cae69f600fce343cbff959b8a42725977c5"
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
    digest = "sha256:231ccbe6f0a893c1ff4b10cc0ef56aab7ce186fb160b3b9fa4115f537eb26f6a"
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
