  module "gadget" {
    digest = "sha256:7c3081022e34eb63e3d4cbda79a1dbea2f437ff69c51cb72c231cd7b950679fd"
    files { read = ["/srv/*"] }
    files { write = ["/srv/*"] }
  }
  module "gadget_shelf" {
    digest = "sha256:c03bb9ecb4985fffeeed578e1b1ed13205b60ad2fb6e86f822f1e07d189f7753"
    files { read = ["/**"] }
    files { write = ["/**"] }
    files { code = true }
  }
  module "hostile" {
    digest = "sha256:3722bd256f868543dcec3580cfce8b6fcf414c79c4c22a9674c78544e8335b82"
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
    digest = "sha256:f32c0dff044e4a29c819b19250a28a9d156862805534782e0e25dffce70471fd"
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
