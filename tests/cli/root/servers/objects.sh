runtime module new object
cat > object/src/lib.rs << 'END'
use runtime_sdk::simple::*;

/// An object of a test server.
#[derive(Resource, Clone)]
#[resource(name = "object")]
struct Object {
    /// Its name.
    #[attribute(identity)]
    name: String,
    /// Its text.
    text: Option<String>,
    /// Another text.
    note: Option<String>,
    /// Its number.
    #[attribute(output)]
    id: Option<String>,
    /// The server.
    server: Origin,
    /// Its token.
    #[attribute(configuration)]
    token: Secret,
}

impl Object {
    fn request(&self, method: &str) -> Request {
        self.server.request(method, &format!("/{}", self.name)).bearer(&self.token)
    }
}

impl Simple for Object {
    const NEEDS: &[Need] =
        &[Need::http_read("GET /*"), Need::http_change("* /*"), Need::TOKEN];

    fn rules() -> Rules {
        Rules::new().stable_id("id").replace("name")
    }

    fn get(&self) -> Result<Option<Self>> {
        let found = self.request("GET").read_json::<[Option<String>; 3]>()?;
        Ok(found.map(|[id, text, note]| Self { id, text, note, ..self.clone() }))
    }

    fn set(&self, _found: Option<&Self>) -> Result<()> {
        self.request("PUT").json(&[&self.text, &self.note])?.change()
    }

    fn delete(&self) -> Result<()> {
        self.request("DELETE").change()
    }
}
END
CARGO_TARGET_DIR=$BUILDS runtime module build object -o object.wasm

# Nothing but its name identifies an object of this type.
cp object/src/lib.rs with_id.rs; sed -i 's/.stable_id("id")//' object/src/lib.rs
CARGO_TARGET_DIR=$BUILDS runtime module build object -o without_id.wasm
cat with_id.rs > object/src/lib.rs

# The deletion of an object that can have a secret has no undo.
sed -i 's|^    /// Its number.|    /// Its password.\n    password: Option<Secret>,\n&|; s|note, \.\.self|note, password: self.password.if_unchanged().unwrap(), ..self|' object/src/lib.rs
CARGO_TARGET_DIR=$BUILDS runtime module build object -o with_password.wasm

# Each object is a file `ID TEXT NOTE` in the directory of the port. Before a change, the server runs `hook`, which can refuse it.
cat > server.py << 'END'
import http.server, itertools, json, pathlib, subprocess, sys

port, ids = sys.argv[1], itertools.count(10_000)

def is_hidden():
    """The file `hidden` has the number of requests that still find the object `a`."""
    counter = pathlib.Path("hidden")
    left = int(counter.read_text() or 0) if counter.exists() else None
    if left:
        counter.write_text(str(left - 1))
    return left == 0

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        print(self.headers["Authorization"], flush=True)
        path = pathlib.Path(port + self.path)
        if self.command != "GET" and (code := subprocess.run(["sh", "hook", self.command + self.path]).returncode):
            return self.send_error(422 if code == 4 else 503)
        quote = pathlib.Path("quote")
        if quote.exists():
            head, _, tail = str(self.headers).partition("token-30")
            self.error_message_format = "%(explain)s"
            return self.send_error(400, explain=head + "token-30" if quote.read_text() == "start\n" else "ken-30" + tail)
        is_visible = "stranger" not in str(self.headers) and not (self.path == "/a" and is_hidden())
        found = path.read_text().split() if path.is_file() and is_visible else None
        if self.command == "PUT":
            new = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            found = found or [str(next(ids)), "-", "-"]
            path.write_text(f"{found[0]} {(new[0] or found[1]).lower()} {new[1] or found[2]}")
        elif self.command == "DELETE" and not pathlib.Path("deaf").exists():
            path.unlink(missing_ok=True)
        if self.command == "PUT" and pathlib.Path("slow").exists():
            return self.send_error(504)
        self.send_response(200 if found else 404)
        self.end_headers()
        self.wfile.write(json.dumps(found).encode())

    do_PUT = do_DELETE = do_GET

http.server.ThreadingHTTPServer(("127.0.0.1", int(port)), Handler).serve_forever()
END

scenario() {
    token=unused
    for port in 3001 3002; do
        python3 server.py $port >> $port.log 2> /dev/null &
        wait_for 127.0.0.1:$port
    done

    begin() { rm -rf state 3001 3002; mkdir 3001 3002; : > hook; : > 3001.log; }
    # Each argument is `ADDRESS NAME TEXT PORT`. The token of a server is `token-PORT`.
    site() {
        printf '%s\n' 'manifest {' 'name = "site"' 'removed = "delete"' '}' 'variable "token" {}' \
            'module "object" { source = "./object.wasm" }' > site.hcl
        for resource; do
            read -r address name text port <<< "$resource"
            printf '%s\n' "resource \"object\" \"$address\" {" "name = \"$name\"" "text = \"$text\"" 'configuration {' \
                "server = \"http://127.0.0.1:$port\"" "token = sensitive(\"token-$port\")" '}' '}' >> site.hcl
        done
    }
    holds() { [ "$(cut -d ' ' -f 2- "3001/$1")" = "$2" ]; }
    run_of() { tail -n 1 "$1" | python3 -c 'import json, sys; print(json.load(sys.stdin)["data"]["run"])'; }
    follow_hint() { eval "$(grep -om 1 'runtime disown [^`]*' out) --state-dir state"; }
    kill_at() { echo "[ \$1 != $1 ] || { : > hook; pkill -9 -x runtime; }" > hook; }

    site 'a a one 3001' 'b b one 3002'
    suggest

    : An undo keeps an edit of an attribute that the manifest omits.
    begin; echo 90 old old > 3001/a
    site 'a a new 3001'; exits 0 apply
    exits 0 undo; holds a 'old old'
    exits 0 apply; echo 90 new edited > 3001/a
    exits 3 undo; holds a 'new edited'

    : So does an undo that continues a killed one.
    begin; site 'a a one 3001' 'b b one 3001' 'c c one 3001'; exits 0 apply
    sed -i s/one/edited/ 3001/a; kill_at DELETE/b
    exits 137 undo
    undo || true; holds a 'edited -'

    : An undo keeps an object that has taken the old name of a replaced one.
    begin; site 'a a one 3001'; exits 0 apply
    site 'a b one 3001'; exits 0 apply
    exits 0 undo; holds a 'one -'; [ ! -e 3001/b ]
    exits 0 apply; echo 90 precious - > 3001/a
    exits 3 undo; holds a 'precious -'

    : An undo makes no step of a replacement whose log ends before the state of the new object.
    begin; site 'a a one 3001'; exits 0 apply
    site 'a b one 3001'; exits 0 apply
    log=$(grep -rl 3001/b state/undo); last_step=$(grep -n DELETE "$log" | tail -n 1 | cut -d : -f 1)
    sed -i "${last_step}q" "$log"; echo 90 precious - > 3001/b
    exits 3 undo; holds b 'precious -'

    : The steps of an undo stop at a failure, and the next undo goes on there.
    begin; site 'a a one 3001'; exits 0 apply
    site 'a b one 3001'; exits 0 apply
    echo '[ $1 != DELETE/b ]' > hook; exits 1 undo; [ ! -e 3001/a ]
    echo '[ $1 != PUT/a ]' > hook; exits 1 undo; [ ! -e 3001/b ]
    : > hook; exits 0 undo; holds a 'one -'

    : An undo brings back the last object of a type, also after a run without that type.
    begin; echo 90 one - > 3001/a
    site 'a a one 3001'; sed -i 's/^text.*/ensure = "absent"/' site.hcl; exits 0 apply
    site; exits 0 apply
    exits 0 undo; holds a 'one -'

    : An undo keeps an object that another manifest has taken over.
    begin; site 'a a one 3001'; sed -i /^removed/d site.hcl; exits 0 apply
    site 'b b one 3001'; sed -i /^removed/d site.hcl; exits 0 apply
    site 'a a one 3001'; sed -i 's/"site"/"other"/' site.hcl; exits 0 apply
    exits 0 undo --owner site
    exits 3 undo --owner site; says '`other` declares it too'; holds a 'one -'

    : A rollback compares the id of an object whose verification has failed.
    begin; site 'a a UPPER 3001'
    apply --undo-on-failure || true; [ ! -e 3001/a ]
    site 'a a one 3001'; exits 0 apply; exits 0 undo; says '1 deleted'
    site 'a a UPPER 3001' 'z z one 3001'
    echo '[ $1 != PUT/z ] || { until [ -e 3001/a ]; do sleep 0.1; done; sleep 2; echo 90 precious - > 3001/a; }' > hook
    apply --undo-on-failure || true; holds a 'precious -'

    : No move, undo or recovery sends the token of one server to the other.
    begin; site 'a a one 3001'; exits 0 apply
    site 'a a one 3002'; apply || true
    undo || true
    site 'a a one 3001' 'b b one 3001'; kill_at PUT/b; exits 137 apply
    site 'a a one 3001' 'b b one 3002'; apply || true
    exits 0 grep -c token-3001 3001.log
    exits 1 grep token-3002 3001.log

    : An object of another server is not the created one, although it has the same id.
    begin; site 'a a one 3001'; sed -i /^removed/d site.hcl; exits 0 apply
    cp 3001/a 3002/a
    site 'a a one 3002'; sed -i /^removed/d site.hcl; exits 0 apply
    site 'a b one 3002'; sed -i /^removed/d site.hcl; apply || true
    [ -e 3001/a ]; [ -e 3002/a ]; exits 1 grep token-3002 3001.log

    : A run does not delete the object that it has just found under another name of its server.
    begin; site 'a a one 3001'; exits 0 apply
    rmdir 3002; ln -s 3001 3002
    site 'a a one 3002' 'b b one 3001'; exits 3 apply; says 'under another name'
    sed -i 's/^text.*/&\nmeta { adopt = true }/' site.hcl; exits 3 apply
    exits 3 apply; holds a 'one -'
    sed -i '0,/adopt = true/s//\ncontrol { if = false }\n/' site.hcl; apply || true; holds a 'one -'

    : No removal or undo deletes an object that another manifest declares under another name of its server.
    begin; site 'a a one 3001'; exits 0 apply
    rmdir 3002; ln -s 3001 3002
    site 'a a one 3002'; sed -i 's/"site"/"other"/' site.hcl; exits 0 apply
    exits 3 undo --owner site; says '`other` may declare'; holds a 'one -'
    site 'b b one 3001'; exits 3 apply; says 'under another name'; holds a 'one -'

    : Nor does an undo delete one that a later run has found under another name.
    begin; site 'a a one 3001'; exits 0 apply
    rmdir 3002; ln -s 3001 3002
    site 'a a one 3001' 'b a one 3002'; exits 0 apply
    exits 3 undo; holds a 'one -'

    : An object of another server with another id stops neither.
    begin; echo 9000 one - > 3002/a; site 'a a one 3002'; sed -i 's/"site"/"other"/' site.hcl; exits 0 apply
    site 'a a one 3001'; exits 0 apply; exits 0 undo --owner site; [ ! -e 3001/a ]
    exits 0 apply; site 'b b one 3001'; exits 0 apply; [ ! -e 3001/a ]

    : A similar name delays a removal only until its id is known, and a new skipped resource does not cancel one.
    begin; site 'a jo.ann one 3001' 'b joann one 3001'; exits 0 apply
    site 'b joann one 3001' 'c c one 3001' 'd d one 3001'; exits 0 apply; [ ! -e 3001/jo.ann ]
    site 'b joann one 3001' 'c c one 3001' 'e d. one 3001'; exits 3 apply; exits 0 apply; [ ! -e 3001/d ]
    site 'f f one 3001' 'b joann one 3001' 'e d. one 3001'; sed -i '0,/^text.*/s//meta {\ncontrol { if = false }\n}/' site.hcl
    exits 3 apply; exits 3 apply; says '`object.f` may still need it'

    : An object that was there before stays the recorded one, although a twin has taken its place.
    begin; echo 90 one - > 3001/a
    site 'a a one 3001'; exits 0 apply
    echo 91 one - > 3001/a; exits 0 apply
    site 'a a two 3001'; exits 1 apply; holds a 'one -'

    : A rollback keeps an object that has taken the place of the updated one.
    begin; site 'a a one 3001'; exits 0 apply
    echo ': > hook; echo 90 theirs precious > 3001/a' > hook
    site 'a a two 3001'; exits 1 apply --undo-on-failure; holds a 'two precious'

    : The object of somebody who was faster does not count as created.
    begin; echo 'echo 90 one precious > 3001/a; false' > hook
    site 'a a one 3001'; exits 1 apply
    : > hook; exits 0 apply
    site; exits 3 apply; holds a 'one precious'

    : No removal forgets an object that a failed or killed run may have created.
    begin; site 'a a UPPER 3001'; touch slow; exits 1 apply; rm slow
    site; exits 3 apply; says 'no record proves that a run has created it'
    site 'a a one 3001'; sed -i 's/^text.*/ensure = "absent"/' site.hcl; exits 0 apply; [ ! -e 3001/a ]
    site; exits 0 apply
    begin; site 'a a one 3001'; kill_at PUT/a; exits 137 apply
    site; exits 3 apply
    begin; site 'a a one 3001'; echo false > hook; exits 1 apply
    site; exits 3 apply

    : An object that was there before is left in place.
    begin; echo 90 one precious > 3001/a; site 'a a one 3001'; exits 0 apply
    site; exits 0 apply; says 'left in place'; holds a 'one precious'

    : No edit after a failed rename forgets the old object.
    old_object='object/name:["http://127.0.0.1:3001","a"]'
    for way_out in absent disown; do
        begin; site 'a a one 3001'; exits 0 apply
        echo false > hook; site 'a b one 3001'; exits 1 apply; : > hook
        runtime disown site 'object/name:["http://127.0.0.1:3001","b"]' --state-dir state
        site 'z b one 3001'; exits 3 plan; exits 3 apply; says "$old_object"; omits 'left in place'
        site 'y b one 3001'; exits 3 apply; holds a 'one -'
        case $way_out in
            absent) site 'a a one 3001' 'y b one 3001'; sed -i '0,/^text.*/s//ensure = "absent"/' site.hcl; exits 0 apply; [ ! -e 3001/a ] ;;
            disown) runtime disown site "$old_object" --state-dir state ;;
        esac
        site 'y b one 3001'; exits 0 apply
    done

    : Undos out of order forget no object.
    begin; site 'k k one 3001'; exits 0 apply
    site 'k k one 3001' 'a a one 3001'; exits 0 apply --json; first=$(run_of out)
    site 'k k one 3001' 'a b one 3001'; exits 0 apply --json; second=$(run_of out)
    site 'k k one 3001' 'a c one 3001'; exits 0 apply
    undo "$second" || true; undo "$first" || true; undo || true
    site 'k k one 3001'; apply && [ "$(ls 3001)" != k ] && exit 1

    : A skipped resource neither hides an object, nor lets a shift of the addresses delete one.
    skip() { sed -i 's/^text.*/&\nmeta {\ncontrol { if = false }\n}/' site.hcl; }
    begin; site 'p a one 3001' 'q b one 3001'; exits 0 apply
    skip; exits 3 apply; says 'is skipped, but'
    site 'p b one 3001'; skip; exits 3 apply; holds b 'one -'

    : Nor does a move into a skipped role delete one.
    begin; site 'a a one 3001' 'k k one 3001'; exits 0 apply
    mkdir -p roles/app; : > roles/app/main.hcl
    site 'k k one 3001'; printf '%s\n' 'role "app" {' 'source = "./roles/app"' 'meta {' 'control { if = false }' '}' '}' >> site.hcl
    exits 3 apply; says '`role.app` may still need it'; holds a 'one -'

    : New credentials that miss an object which a run may have created do not end its entry.
    begin; site 'a a one 3001'; touch slow; exits 1 apply; rm slow
    sed -i 's/^text.*/ensure = "absent"/; s/token-3001/token-stranger/' site.hcl; exits 1 apply; says 'credentials have changed'

    : Nor do they create a second object.
    sed -i 's/^ensure.*/text = "one"/' site.hcl; exits 1 apply; says 'credentials have changed'
    begin; site 'a a one 3001'; exits 0 apply
    sed -i s/token-3001/token-stranger/ site.hcl; exits 1 apply; says 'credentials have changed'

    : An object that an undo creates again keeps the credentials of its run.
    absent() { site 'a a one 3001'; sed -i "s/^text.*/ensure = \"absent\"/; ${1-}" site.hcl; }
    begin; site 'a a one 3001'; exits 0 apply; absent; exits 0 apply
    absent 's/token-3001/token-stranger/; /^removed/d'; exits 0 apply; exits 0 undo
    absent s/token-3001/token-stranger/; exits 1 apply; says 'credentials have changed'

    : An undo creates no object again whose name a later run has found with other credentials.
    begin; site 'a a one 3001' 'k k one 3001'; exits 0 apply; site 'k k one 3001'; exits 0 apply
    echo 90 one - > 3001/a; site 'a a one 3001' 'k k one 3001'; exits 0 apply
    touch hidden; exits 3 undo; says 'a later run has declared'; rm hidden

    : A replacement deletes no object of another project.
    begin; mkdir -p shop blog; cp object.wasm shop; cp object.wasm blog
    for project in shop blog; do site "a $project one 3001"; sed 1,4d site.hcl > $project/site.hcl; done
    in_project() { runtime apply $1/site.hcl --var token=unused --policy policy.hcl --state-dir state; }
    exits 0 in_project shop; exits 1 in_project blog; says 'another project'; holds shop 'one -'

    : Neither an undone switch to keep nor a disowning lets an undo bring an object back unnoticed.
    begin; site 'a a one 3001' 'k k one 3001'; exits 0 apply
    site 'a a two 3001' 'k k one 3001'; sed -i /^removed/d site.hcl; exits 0 apply; exits 0 undo
    site 'k k one 3001'; exits 0 apply; runtime disown site --state-dir state
    touch slow; exits 1 undo; rm slow
    exits 3 apply

    : A creation that the server has refused leaves nothing to remove.
    begin; site 'a a one 3001'; echo exit 4 > hook; exits 1 apply
    site; exits 0 apply

    : A new server together with a new name does not hide the old object.
    begin; site 'a a one 3001' 'k k one 3001'; exits 0 apply
    site 'a b one 3002' 'k k one 3001'; exits 0 apply; [ ! -e 3001/a ]

    : An undo neither takes a disowned object back, nor forgets one that a later run has renamed.
    begin; site 'a a one 3001' 'k k one 3001'; exits 0 apply
    site 'b a one 3001' 'k k two 3001'; exits 0 apply
    runtime disown site 'object/name:["http://127.0.0.1:3001","a"]' --state-dir state
    exits 0 undo; site 'k k one 3001'; exits 0 apply; holds a 'one -'
    begin; site 'p a one 3001'; exits 0 apply
    site 'p a one 3001' 'q b one 3001'; exits 0 apply
    site 'q a one 3001' 'r b one 3001'; exits 0 apply
    exits 0 undo; site 'k k one 3001'; exits 0 apply; [ ! -e 3001/a ]

    : An undo that restores only some objects forgets none.
    begin; site 'p bob one 3001'; exits 0 apply
    site 'p eve one 3001' 'q ada one 3001' 'r bob one 3001'; echo '[ $1 != PUT/eve ]' > hook; exits 1 apply --undo-on-failure
    : > hook; site 'p eve one 3001' 'q ada one 3001'; exits 0 apply; [ ! -e 3001/bob ]
    begin; site 'a a one 3001' 'k k one 3001'; exits 0 apply
    site 'k k one 3001'; exits 0 apply
    touch slow; exits 1 undo; rm slow
    exits 3 apply; says 'no record proves that a run has created it'

    : A removal after a killed creation keeps the object of a stranger.
    begin; site 'a a one 3001' 'k k one 3001'; exits 0 apply
    rm 3001/a; echo '[ $1 != PUT/a ] || { pkill -9 -x runtime; false; }' > hook; exits 137 apply
    : > hook; echo 90 one precious > 3001/a
    site 'k k one 3001'; exits 3 apply; holds a 'one precious'

    : Nor does a rollback forget an object whose creation got no answer.
    begin; site 'a a one 3001'; touch slow; exits 1 apply --undo-on-failure; rm slow
    site 'k k one 3001'; exits 3 apply

    : An object that an undo has created again is ours, also after a shift of the addresses.
    begin; site 'p a one 3001' 'q b one 3001'; exits 0 apply
    site 'p b one 3001'; exits 0 apply; exits 0 undo
    exits 0 apply; [ ! -e 3001/a ]

    : A new name does not hide an object whose id is unknown.
    begin; site 'a a one 3001'; exits 0 apply; echo 90 one - > 3001/a
    site 'a b one 3001'; exits 1 apply; says 'under the old name'

    : To adopt a new name deletes no stranger under the old name.
    begin; echo 90 one precious > 3001/a; site 'a a one 3001'; exits 0 apply
    site 'a b one 3001'; sed -i 's/^text.*/&\nmeta { adopt = true }/' site.hcl; exits 1 apply; holds a 'one precious'

    : The undo of an adoption gives the object of a stranger up again.
    begin; site 'a a one 3001' 'k k one 3001'; exits 0 apply; echo 90 one precious > 3001/a
    site 'a a one 3001' 'k k two 3001'; sed -i '0,/^text.*/s//&\nmeta { adopt = true }/' site.hcl; exits 0 apply
    exits 0 undo; site 'k k one 3001'; exits 3 apply; holds a 'one precious'

    : So does the undo of an adoption by a new resource.
    begin; echo 90 one precious > 3001/a; site 'k k one 3001'; exits 0 apply
    site 'a a one 3001' 'k k two 3001'; sed -i '0,/^text.*/s//&\nmeta { adopt = true }/' site.hcl; exits 0 apply
    exits 0 undo; site 'k k one 3001'; exits 3 apply; holds a 'one precious'

    : A killed undo forgets no object that it has created again.
    begin; site 'a a one 3001' 'b b one 3001' 'k k one 3001'; exits 0 apply
    site 'k k one 3001'; exits 0 apply
    echo '[ -e 3001/a -o -e 3001/b ] || exit 0; : > hook; pkill -9 -x runtime; false' > hook; exits 137 undo
    exits 3 apply; says 'no record proves that a run has created it'

    : A failed creation does not put the id of a stranger in place of the recorded one.
    begin; site 'a a one 3001'; exits 0 apply
    rm 3001/a; echo 'echo 90 one precious > 3001/a; exit 4' > hook; exits 1 apply
    : > hook; site 'a a two 3001'; exits 1 apply; holds a 'one precious'

    : No deletion believes new credentials that miss the object.
    for next in 'b b one 3001' 'a c one 3001'; do
        begin; site 'a a one 3001'; exits 0 apply
        site "$next"; sed -i s/token-3001/token-stranger/ site.hcl; apply && exit 1
        site "$next"; apply > out 2>&1 || follow_hint; exits 0 apply; [ ! -e 3001/a ]
    done

    : The shared block deletes its last object, although the other resources have their own blocks.
    shared() { printf '%s\n' 'configuration "object" {' 'server = "http://127.0.0.1:3001"' 'token = sensitive("token-3001")' '}' >> site.hcl; }
    begin; site 'k k one 3002'; shared; echo 'resource "object" "a" { name = "a" }' >> site.hcl; exits 0 apply; [ -e 3001/a ]
    site 'k k one 3002'; shared; exits 0 apply; [ ! -e 3001/a ]

    : An undo does not forget an object whose deletion the server has accepted and ignored.
    begin; site 'a a one 3001'; exits 0 apply
    touch deaf; exits 3 undo; says 'still as the run has left it'; rm deaf
    site 'k k one 3001'; exits 0 apply; [ ! -e 3001/a ]

    : No module may read the directory of a project with a token.
    begin; site 'a a one 3001'; cp policy.hcl old_policy
    sed -i "s|^  digest.*|&\nfiles { read = [\"$PWD/**\"] }|" policy.hcl; exits 4 plan; says 'may take a secret'
    sed -i "s|^  digest.*|&\nfiles { deny = [\"$PWD/**\"] }|" policy.hcl; exits 0 plan; mv old_policy policy.hcl

    : Only one manifest declares an object.
    begin; site 'a a one 3001'; exits 0 apply
    sed -i 's/"site"/"other"/' site.hcl; exits 4 apply; says 'in only one manifest'

    : An undo takes no stranger for the object that it restores.
    begin; site 'a a one 3001'; exits 0 apply
    site 'a a one 3001' 'b b one 3001'; exits 0 apply
    echo 90 one precious > 3001/a
    site 'a a one 3001' 'b b one 3001'; sed -i '0,/^text.*/s//text = "two"\nmeta { adopt = true }/' site.hcl; exits 0 apply
    exits 0 undo
    site 'b b one 3001'; exits 3 apply; holds a 'one precious'

    : A rollback keeps an object that somebody has edited during the run.
    cp object.wasm first.wasm
    for module in without_id first; do
        begin; cp $module.wasm object.wasm; site 'a a one 3001' 'z z one 3001'; suggest
        sed -i 's/^name = "z"/&\nmeta { require = [object.a] }/' site.hcl
        echo '[ $1 != PUT/z ] || { sed -i s/-/precious/ 3001/a; false; }' > hook
        exits 1 apply --undo-on-failure; holds a 'one precious'
    done

    : An undo keeps an object that a later version of the module has applied.
    begin; site 'a a one 3001'; exits 0 apply
    mv policy.hcl old_policy; cp with_password.wasm object.wasm; suggest; cat old_policy >> policy.hcl; exits 0 apply
    exits 3 undo; holds a 'one -'

    : So does an undo after that of the upgrade, which reverts the records.
    begin; cp first.wasm object.wasm; site 'a a one 3001'; suggest; exits 0 apply; mv policy.hcl old_policy; cp with_password.wasm object.wasm
    site 'a a one 3001' 'b b one 3001'; suggest; cat old_policy >> policy.hcl; exits 0 apply
    exits 0 undo; exits 3 undo; holds a 'one -'

    : Nothing deletes an object that the server has only hidden during a run.
    begin; echo 90 one precious > 3001/a; site 'a a one 3001'; exits 0 apply
    touch hidden; echo 'rm hidden' > hook; exits 0 apply; : > hook
    site; exits 3 apply; holds a 'one precious'
    begin; echo 90 one precious > 3001/a; site 'a a one 3001'; exits 0 apply
    touch hidden; echo 'rm hidden' > hook; exits 0 apply; : > hook
    exits 3 undo; holds a 'one precious'

    : No removal and no replacement forgets an object that it has seen, wherever the server begins to hide it.
    for case in '1 b' '3 b' '5 b' '6 b' '7 b' '1 a' '2 a' '3 a'; do
        begin; site 'a a one 3001'; exits 0 apply
        site "${case#* } b one 3001"; echo "${case% *}" > hidden; apply > out || true
        rm hidden; exits 0 apply; [ ! -e 3001/a ]
    done

    : Neither a module nor the report gets an answer that quotes the start or the end of the token.
    for side in start end; do
        begin; site 'a a one 3001'; echo $side > quote; exits 1 apply
        says 'status 400'; says --reveal; omits en-30
        exits 1 plan --reveal; says en-30; rm quote
    done

    : An undo keeps a disowned object.
    begin; site 'a a one 3001'; exits 0 apply; site 'renamed a one 3001'; exits 0 apply; runtime disown site --state-dir state
    site; (set +x; for run in $(seq 101); do apply > out; done)
    exits 3 undo; holds a 'one -'

    : New credentials that find the recorded id need nothing more.
    rotated() { site "$@"; sed -i "s/token-3001/token-${login-second}/" site.hcl; }
    adopting() { sed -i 's/^text.*/&\nmeta { adopt = true }/' site.hcl; }
    begin; site 'a a one 3001'; exits 0 apply
    rotated 'a b two 3001'; exits 0 apply; [ ! -e 3001/a ]; holds b 'two -'

    : No adoption lets new credentials change an object with another id.
    echo 90 precious - > 3001/b; login=third rotated 'a b two 3001'; adopting
    exits 1 apply; says 'credentials have changed'; holds b 'precious -'
    follow_hint; exits 0 apply; holds b 'two -'

    : Without a stable id, new credentials do nothing until an adoption, however often they are tried.
    cp without_id.wasm object.wasm
    begin; site 'a a one 3001'; suggest; exits 0 apply
    for next in 'a a one 3001' 'a a two 3001' 'a b one 3001' 'z a two 3001'; do
        rotated "$next"; apply > out 2>&1 && exit 1; says 'credentials have changed'; holds a 'one -'
    done
    rotated 'k k one 3001'; exits 3 apply; says 'object.a is stuck'; holds a 'one -'
    absent s/token-3001/token-second/; exits 1 apply; holds a 'one -'
    begin; echo 90 one - > 3001/a; site 'a a one 3001'; exits 0 apply
    rotated 'a a one 3001'; exits 1 apply; omits adopt
    absent s/token-3001/token-second/; exits 1 apply; holds a 'one -'

    : Nor does the new token of the shared block remove an object.
    begin; site 'k k one 3002'; shared; echo 'resource "object" "a" { name = "a" }' >> site.hcl
    cp policy.hcl old_policy; suggest; exits 0 apply
    site 'k k one 3002'; shared; sed -i s/token-3001/token-second/ site.hcl
    exits 3 apply; says 'credentials have changed'; [ -e 3001/a ]; mv old_policy policy.hcl

    : An absent resource deletes nothing more with new credentials.
    begin; site 'a a one 3001'; exits 0 apply; absent; exits 0 apply; echo 90 precious - > 3001/a
    absent s/token-3001/token-second/; exits 1 apply; holds a 'precious -'
    follow_hint; exits 0 apply; [ ! -e 3001/a ]

    : An adoption vouches only for the credentials of its first run.
    begin; site 'a a one 3001'; exits 0 apply
    rotated 'a a one 3001'; exits 1 apply; says 'adopt = true'
    rotated 'a a one 3001'; adopting; exits 0 apply
    login=third rotated 'a a two 3001'; adopting; exits 1 apply; says 'runtime disown'; holds a 'one -'
    rotated 'a b one 3001'; exits 0 apply; [ ! -e 3001/a ]

    : A replacement stops too in a manifest that keeps what it no longer declares.
    begin; site 'a a one 3001'; sed -i /^removed/d site.hcl; exits 0 apply
    rotated 'a b one 3001'; sed -i /^removed/d site.hcl; exits 1 apply; holds a 'one -'
    cp first.wasm object.wasm
    begin; site 'a a one 3001'; suggest; sed -i /^removed/d site.hcl; exits 0 apply
    absent 's/token-3001/token-stranger/; /^removed/d'; exits 1 apply; says 'credentials have changed'

    : Nor does such a manifest miss an object without a record, until it disowns the object.
    begin; site 'a a one 3001'; sed -i /^removed/d site.hcl; touch slow; exits 1 apply; rm slow
    absent 's/token-3001/token-stranger/; /^removed/d'; exits 1 apply; says 'credentials have changed'
    runtime disown site --state-dir state; exits 0 apply

    : An undo that cannot bring the old object back keeps the new one.
    begin; cp with_password.wasm object.wasm
    site 'a a one 3001'; suggest; exits 0 apply
    site 'a b one 3001'; exits 0 apply
    exits 3 undo; holds b 'one -'

    : A removal keeps an edited object that has a secret.
    with_password() { sed -i 's/^text.*/&\npassword = sensitive("hunter2")/' site.hcl; }
    begin; site 'a a one 3001' 'b b one 3001'; with_password; exits 0 apply
    site 'a a one 3001' 'renamed b one 3001'; with_password; exits 0 apply
    sed -i s/one/edited/ 3001/a
    site 'renamed b one 3001'; exits 3 apply; says 'changed it since the last run (text)'; holds a 'edited -'

    : The password of an object does not pass for its earlier credentials.
    begin; site 'a a one 3001'; with_password; sed -i s/hunter2/token-stranger/ site.hcl; exits 0 apply
    absent s/token-3001/token-stranger/; exits 1 apply; says 'credentials have changed'

    : An undo vouches for no password that a later run has replaced under another address.
    begin; site 'a a one 3001'; with_password; exits 0 apply
    site 'a a two 3001'; with_password; exits 0 apply
    exits 0 undo; site 'a a one 3001'; with_password; exits 0 plan --detailed-exitcode
    site 'a a two 3001'; with_password; exits 0 apply --json; update=$(run_of out)
    site 'b a two 3001'; with_password; sed -i s/hunter2/leaked/ site.hcl; exits 0 apply
    exits 0 undo "$update"
    site 'a a one 3001'; with_password; exits 0 apply; says password
    exits 0 apply; says 'no changes'

    : Nor does a resource that has given up the claim on its object for a while.
    keeping() { site "$@"; sed -i /^removed/d site.hcl; with_password; }
    begin; keeping 'a a one 3001'; exits 0 apply
    keeping 'a b one 3001' 'stopgap a one 3001'; sed -i s/hunter2/leaked/ site.hcl; exits 0 apply --skip object.a
    keeping 'a a one 3001'; exits 0 apply; says password
}
isolated
