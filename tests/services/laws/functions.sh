# Functions for the commands in the files beside this one.

# Prints the type, mode, owner and group of all in these paths.
attributes() { find "$@" -printf '%p is %y %l\n%p mode %m\n%p owner %u\n%p group %g\n'; }

# Prints each line of each file in these paths, after the name of the file.
lines() { grep -rHa '' "$@"; }

empty() { rm -rf "$@"; mkdir -p "$@"; }
people() { for name in ann bob; do useradd -m $name; done; }
psql() { setpriv --reuid postgres /usr/lib/postgresql/*/bin/psql -XAtq "$@"; }
