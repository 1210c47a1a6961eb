# Functions for the commands in the files beside this one.

# Prints the type, mode, owner and group of all in these paths.
attributes() { find "$@" -printf '%p is %y %l\n%p mode %m\n%p owner %u\n%p group %g\n'; }

# Prints each line of each file in these paths, after the name of the file.
lines() { grep -rHa '' "$@"; }

empty() { rm -rf "$@"; mkdir -p "$@"; }
people() { for name in ann bob; do useradd -m $name; done; }
psql() { setpriv --reuid postgres /usr/lib/postgresql/*/bin/psql -XAtq "$@"; }

# Builds the package $1 with the version $2 as the file $3.
build_package() {
    tree=$(mktemp -d); chmod 755 $tree; mkdir -p $tree/DEBIAN $tree/usr/share/$1; echo $2 > $tree/usr/share/$1/version
    printf 'Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: x\nDescription: x\n' $1 $2 > $tree/DEBIAN/control
    dpkg-deb -Zgzip -b $tree $3
}

# Writes the index of the repository in this directory.
index() (cd $1; apt-ftparchive packages . > Packages; apt-ftparchive release . > Release)

# The machine's repository gets `demo` 3.0, or loses that version again.
publish() { build_package demo 3.0 /srv/repository/apt/new.deb; index /srv/repository/apt; apt-get update -qq; }
withdraw() { if rm /srv/repository/apt/new.deb 2> /dev/null; then index /srv/repository/apt; apt-get update -qq; fi; }

# Prints the version, state and mark of these packages, also if only their configuration is left, and their files.
packages() {
    dpkg-query -Wf '${Package} ${Version} ${db:Status-Abbrev}\n' "$@" | grep -v ' .n $'
    apt-mark showauto "$@" | sed 's/$/ is automatic/'
    for name; do lines /etc/$name /usr/share/$name; done
}
