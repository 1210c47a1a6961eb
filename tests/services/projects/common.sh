# Functions for the scripts beside this one.
mkdir -p /root/shop /root/blog; set -x

# Runs the program in a directory of /root. It must exit with the given code.
exits() {
    wanted=$1; cd /root/$2; shift 2; code=0
    runtime "$@" > /root/output 2>&1 || code=$?
    cat /root/output; test $code = "$wanted"
}

says() { grep -qF -- "$1" /root/output; }

# Prints a `file` with this name in /srv, and this content.
file() { printf 'resource "file" "%s" {\npath = "/srv/%s"\ncontent = "%s"\n%s\n}\n' "${1##*/}" "$1" "$2" "${3:-}"; }

eventually() { for try in $(seq 1200); do if eval "$1"; then return; fi; sleep 0.1; done 2> /dev/null; false; }
