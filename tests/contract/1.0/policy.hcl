  module "gadget" {
    digest = "sha256:450760ae64acd7ec1158431abe10faef904a5fda99b5ee1b8d4f613962c76229"
    files { read = ["/srv/*"] }
    files { write = ["/srv/*"] }
  }
  module "gadget_shelf" {
    digest = "sha256:34645e2698cd0a05ec0d08f079e657f5071e80e92f7c7d5a974f6d59e66e0e01"
    files { read = ["/**"] }
    files { write = ["/**"] }
    files { code = true }
  }
  module "hostile" {
    digest = "sha256:6928139ecceb16c54cb1475d03109db6d4ffc913a7a287438e7297804ea5068a"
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
    digest = "sha256:334e0249e2ae028baa75b52752395909c8d23569006060a3d58ebf01487a30a4"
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
