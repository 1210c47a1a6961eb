# Functions for the situations beside this file.

rm -rf /root/site /var/lib/runtime; mkdir /root/site; cd /root/site; set -x

# Writes the manifest. Each pair of arguments is a type, and its attributes with `; ` between them.
declare() {
    { set +x; } 2> /dev/null; number=0
    printf 'manifest {\nname = "site"\nremoved = "delete"\n}\n' > site.hcl
    while [ $# -gt 0 ]; do
        number=$((number + 1))
        printf 'resource "%s" "r%s" {\n%s\n}\n' "$1" $number "$2" | sed 's/; /\n/g' >> site.hcl
        shift 2
    done; set -x
}

# Runs a command of the program, which must exit with the given code.
exits() {
    wanted=$1; shift; code=0
    runtime "$@" --detailed-exitcode > output 2>&1 || code=$?
    test $code = "$wanted" || { cat output; exit 1; }
}

not() { if "$@"; then exit 1; fi; }
says() { tr -s ' \n' ' ' < output | grep -qF -e "$1" || { cat output; exit 1; }; }

# Declares resources that change something once, and print no warning.
settles() { declare "$@"; exits 2 apply --allow-removals; not grep warning output; exits 0 apply; }
