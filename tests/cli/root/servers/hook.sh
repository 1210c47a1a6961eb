# The author has only the program.
runtime module new gitea_hook
cp "$EXAMPLES/gitea_hook/src/lib.rs" gitea_hook/src/lib.rs
CARGO_TARGET_DIR=$BUILDS runtime module build gitea_hook -o gitea_hook.wasm

scenario() {
    start_gitea
    echo '{ version: 0.1, storage: { inmemory: {} }, http: { addr: "127.0.0.1:5000" } }' > registry.yml
    docker-registry serve registry.yml > registry.log 2>&1 &
    wait_for 127.0.0.1:5000
    runtime key new acme
    runtime module push gitea_hook.wasm oci://localhost:5000/acme/gitea_hook:1.0.0 --key acme.key

    type=gitea_hook source=oci://localhost:5000/acme/gitea_hook:1
    hook() { manifest 'url = "https://ci.example.org/"' "kind = \"$1\"" "active = $2"; }
    hooks() { list hooks "it['type'] + ':' + str(it['active'])"; }
    by_hand() { api POST /repos/ops/app/hooks "{\"type\": \"$1\", \"active\": true, \"config\": {\"url\": \"$2\", \"content_type\": \"json\"}}"; }

    # The hooks of others fill the first page.
    by_hand gogs https://a.example.org/
    by_hand gogs https://b.example.org/
    others='gogs:True gogs:True'

    hook gitea true
    runtime fetch site.hcl
    suggest
    grep -F '"GET http://127.0.0.1:3000/api/v1/repos/*/*/hooks"' policy.hcl
    exits 0 plan; omits 'no undo'
    exits 0 apply; [ "$(hooks)" = "$others gitea:True" ]
    exits 0 apply; says 'no changes'

    # Another server sees no request.
    python3 -m http.server 3001 --bind 127.0.0.1 2> other.log &
    wait_for 127.0.0.1:3001; : > other.log
    server=http://127.0.0.1:3001 hook gitea true
    exits 4 plan; says 127.0.0.1:3001; [ ! -s other.log ]

    hook gitea false
    exits 0 apply; [ "$(hooks)" = "$others gitea:False" ]
    exits 0 undo; [ "$(hooks)" = "$others gitea:True" ]

    # After the undo of a replacement, runs still own the object, although it has a new id.
    hook gogs true
    exits 0 plan; says '-/+'; omits 'no undo'
    exits 0 apply; [ "$(hooks)" = "$others gogs:True" ]
    exits 0 undo; [ "$(hooks)" = "$others gitea:True" ]
    hook gitea false
    exits 0 apply; omits 'another object'; [ "$(hooks)" = "$others gitea:False" ]

    # The last resource goes with the token of today.
    token=$(new_token second)
    api DELETE /users/ops/tokens/first
    manifest
    exits 0 apply; [ "$(hooks)" = "$others" ]
    exits 0 undo; [ "$(hooks)" = "$others gitea:False" ]
    exits 0 apply; [ "$(hooks)" = "$others" ]

    # The rollback of a failed run compares the id, and deletes what the run has created.
    hook gitea true
    printf '%s\n' 'resource "gitea_hook" "b" {' 'repository = "ops/app"' 'url = "https://b"' 'kind = "none"' \
        'active = true' 'meta { require = [gitea_hook.a] }' '}' >> site.hcl
    apply --undo-on-failure || true
    [ "$(hooks)" = "$others" ]

    # No undo deletes the hook that somebody has put in its place.
    hook gitea true
    exits 0 apply
    api DELETE "/repos/ops/app/hooks/$(list hooks "it['id']" | cut -d ' ' -f 3)"
    by_hand gitea https://ci.example.org/
    exits 3 undo; [ "$(hooks)" = "$others gitea:True" ]
}
isolated
