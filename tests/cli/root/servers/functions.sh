# Runs the function `scenario` without a network, and ends all its servers afterwards.
isolated() {
    unshare --net --mount --pid --fork --mount-proc --kill-child \
        bash -euxc "$(declare -f); ip link set lo up; mount -t tmpfs none /run; scenario"
}

wait_for() {
    timeout 120 sh -c "until curl -so /dev/null $1; do sleep 0.2; done"
}

# Runs the command after the first argument, which is its exit code. `out` then has its output.
exits() {
    local code=0
    "${@:2}" > out 2>&1 || code=$?
    cat out
    [ "$code" = "$1" ]
}

says() { grep -qF -- "$1" out; }
omits() { if says "$1"; then return 1; fi; }

# Starts Gitea on port 3000, with the repository `ops/app`. Sets `token`.
start_gitea() {
    mkdir /run/gitea
    cp "$(command -v gitea)" /run/gitea/gitea
    printf '%s\n' '[security]' 'INSTALL_LOCK = true' '[database]' 'DB_TYPE = sqlite3' \
        '[server]' 'HTTP_ADDR = 127.0.0.1' 'DISABLE_SSH = true' '[api]' 'DEFAULT_PAGING_NUM = 2' > /run/gitea/app.ini
    chown -R nobody /run/gitea

    gitea() { (cd /run/gitea; runuser -u nobody -- env HOME=/run/gitea ./gitea -w /run/gitea -c /run/gitea/app.ini "$@"); }
    gitea web > gitea.log 2>&1 &
    wait_for 127.0.0.1:3000
    gitea admin user create --username ops --password correct-horse --email ops@example.org --must-change-password=false
    token=$(new_token first)
    api POST /user/repos '{"name": "app"}'
}

new_token() {
    gitea admin user generate-access-token --username ops --token-name "$1" --scopes all --raw | tail -n 1
}

api() {
    curl -sSf -X "$1" -u ops:correct-horse -H 'Content-Type: application/json' "127.0.0.1:3000/api/v1$2" ${3:+-d "$3"}
}

# Prints a Python expression for each item `it` of a list in Gitea, in one line.
list() {
    api GET "/repos/ops/app/$1?limit=50" | python3 -c "import json, sys; print(*[$2 for it in json.load(sys.stdin)])"
}

# Writes `site.hcl` for the type `$type` in `$source`. The arguments are the attributes of its one resource.
manifest() {
    printf '%s\n' 'manifest {' 'name = "site"' 'removed = "delete"' '}' \
        "module \"$type\" { source = \"$source\" }" 'variable "token" { sensitive = true }' \
        "configuration \"$type\" {" "server = \"${server:-http://127.0.0.1:3000}\"" 'token = var.token' '}' > site.hcl
    [ $# = 0 ] || printf '%s\n' "resource \"$type\" \"a\" {" 'repository = "ops/app"' "$@" '}' >> site.hcl
}

plan() { runtime plan site.hcl --var "token=$token" --policy policy.hcl --state-dir state "$@"; }
apply() { runtime apply site.hcl --var "token=$token" --policy policy.hcl --state-dir state --again --allow-removals "$@"; }
undo() { runtime undo --yes --policy policy.hcl --state-dir state "$@"; }
suggest() { runtime policy suggest site.hcl --var "token=$token" > policy.hcl; cat policy.hcl; }

