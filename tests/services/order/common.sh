# Further functions for the scripts beside this one, which start with `../roles/common.sh`.

# Writes the manifest on standard input, with this value of `removed`.
write() { { printf 'manifest {\nname = "site"\nremoved = "%s"\n}\n' "${1:-delete}"; cat; } > site.hcl; }

applies() { exits "$1" apply --allow-removals --again; }
undo() { runtime undo --yes "$@"; }

# Prints a resource. The third argument has its attributes, separated by `; `.
resource() { printf 'resource "%s" "%s" {\n%s\n}\n' "$1" "$2" "$3" | sed 's/; /\n/g'; }
