[ -x "$BUILDS/python/bin/componentize-py" ] || {
    python3 -m venv "$BUILDS/python"
    "$BUILDS/python/bin/pip" install --quiet componentize-py==0.26.0
}

runtime module new gitea_label --language python
(cd gitea_label; python3 -m unittest)

# One more line has a mistake, and another sends a request from the `get` after `set`.
sed -e 's/^def get(declared):/&\n    declared["name"] == "oops" and declared["colour"]/' \
    -e 's/^    return found\[0\]/    found and declared["name"] == "sly" and delete({**declared, **found[0]})\n&/' \
    "$EXAMPLES/gitea_label/main.py" > gitea_label/main.py
PATH=$BUILDS/python/bin:$PATH CARGO_TARGET_DIR=$PWD/target runtime module build gitea_label -o gitea_label.wasm

scenario() {
    export RUNTIME_CACHE_DIR=$PWD/cache
    start_gitea
    type=gitea_label source=./gitea_label.wasm
    labels() { list labels "it['name'] + ':' + it['color']"; }

    manifest 'name = "bug"' 'color = "#FF0000"'
    suggest
    exits 0 apply; [ "$(labels)" = bug:ff0000 ]
    exits 0 apply; says 'no changes'

    manifest 'name = "bug"' 'color = "00ff00"'
    exits 0 apply; [ "$(labels)" = bug:00ff00 ]
    exits 0 undo; [ "$(labels)" = bug:ff0000 ]

    manifest
    exits 0 apply; [ "$(labels)" = '' ]
    exits 0 undo; [ "$(labels)" = bug:ff0000 ]

    manifest 'name = "oops"' 'color = "00ff00"'
    exits 1 plan; says "KeyError: 'colour' (main.py, line 31)"

    manifest 'name = "sly"' 'color = "00ff00"'
    exits 1 apply; says 'only `set` and `delete`'; labels | grep sly
}
isolated
