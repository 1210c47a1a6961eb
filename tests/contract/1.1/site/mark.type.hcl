type "mark" {
  edition = 1
  summary = "A file with one line of text."

  attribute "name" { identity = true } # Name of the file.
  attribute "text" {}                  # Its line.

  program {
    command     = ["/bin/sh", "-c"]
    environment = { NAME = lower(self.name), TEXT = self.text }
    writes      = "/srv/marks"
  }

  get {
    arguments = ["test -e /srv/marks/$NAME || exit 9; read text < /srv/marks/$NAME; echo $text"]
    accept    = [0, 9]
    found     = exit_code == 9 ? null : { text = stdout }
  }
  create { arguments = ["echo $TEXT > /srv/marks/$NAME"] }
  delete { arguments = ["rm /srv/marks/$NAME"] }
}
