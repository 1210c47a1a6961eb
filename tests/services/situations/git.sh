git() { command git -c user.name=a -c user.email=a@b -c protocol.file.allow=always "$@"; }
repository() { git init -q "$1"; echo a > "$1/a"; git -C "$1" add a; git -C "$1" commit -qm a; }

## a submodule that the server cannot fetch
repository /srv/library; repository /srv/main
git -C /srv/main submodule add /srv/library; git -C /srv/main commit -qm b; rm -r /srv/library
settles git 'path = "/srv/without"; url = "/srv/main"; submodules = false'; test -e /srv/without/a
settles git 'path = "/srv/without"; url = "/srv/main"; submodules = false; ensure = "absent"'

## a new tag on the same commit
repository /srv/tagged; git -C /srv/tagged tag v1
settles git 'path = "/srv/release"; url = "/srv/tagged"; revision = "v1"'
git -C /srv/tagged tag -am v2 v2
settles git 'path = "/srv/release"; url = "/srv/tagged"; revision = "v2"'
test "$(git -C /srv/release describe)" = v2

## a tag moves in the repository
repository /srv/moving; git -C /srv/moving tag -am v1 v1
settles git 'path = "/srv/moved"; url = "/srv/moving"; revision = "v1"'
git -C /srv/moving commit -qm b --allow-empty; git -C /srv/moving tag -fam v1 v1
exits 2 apply; exits 0 apply; test "$(git -C /srv/moved describe)" = v1
