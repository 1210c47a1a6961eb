# Functions for the scripts beside this one. Each script runs as root of a new machine, which has 10.0.0.2.
mkdir -p /root/site; cd /root/site; set -x

# Runs a command of the program, which must exit with the given code.
exits() {
    wanted=$1; shift; code=0
    runtime "$@" --detailed-exitcode > output 2>&1 || code=$?
    test $code = "$wanted" || { cat output; journalctl -q -o short-precise -n 80; exit 1; }
}

# Checks the exit code of `runtime status`, and a text in its output.
status() { code=0; runtime status > output || code=$?; cat output; test $code = "$1"; grep "$2" output; }

eventually() { for try in $(seq 1200); do if eval "$1"; then return; fi; sleep 0.1; done 2> /dev/null; false; }

# Applies the manifest on standard input with `$options`. The manifest must then change nothing any more.
settle() {
    { printf '%b\n' 'manifest {\nname = "site"\nremoved = "delete"\n}'; cat; } > site.hcl
    exits 2 plan; exits 2 apply --allow-removals ${options-}; exits 0 apply
}

# Replaces a text in the manifest, and applies it.
change() { sed "1,4d; s|$1|$2|" site.hcl > changed; settle < changed; }

# Applies a manifest without the role.
remove() { echo 'role "firewall" {}' | settle; }

outside() { nsenter --net=/run/netns/outside "$@"; }
get() { outside curl -sS --fail --max-time 3 --retry 40 --retry-delay 1 --retry-all-errors --cacert /root/root.pem "$@"; }
is_open() { outside timeout 1 bash -c "< /dev/tcp/10.0.0.2/$1"; }
not() { if "$@"; then exit 1; fi; }

test -e /root/key || ssh-keygen -qt ed25519 -N '' -f /root/key
# A ban in the middle of a login drops its packets, and TCP would wait for 15 minutes.
login() { outside timeout 20 ssh -i /root/key -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o BatchMode=yes -o ConnectTimeout=2 -n "$@"; }
