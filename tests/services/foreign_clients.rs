//! Modules of strangers that talk to servers: PostgreSQL, git and HTTP. Each runs under the rule that
//! `module inspect` prints. The judges are the servers and their logs.

use testkit::guests;
use testkit::machine::MachineOutput;

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

const PASSWORD: &str = "correct-horse-battery";

/// Logs each request with its credential and body. `/api/moved` redirects, and `/api/echo` repeats
/// the credential.
const HTTP_SERVER: &str = r#"
import http.server
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        credential = self.headers.get("Authorization", "-")
        print(self.command, self.path, credential, body, file=open("/root/requests", "a"))
        self.send_response(302 if self.path == "/api/moved" else 200)
        self.send_header("Location", "/admin")
        self.end_headers()
        self.wfile.write((credential if self.path == "/api/echo" else "hello").encode())
    do_POST = do_GET
http.server.HTTPServer(("127.0.0.1", 8080), Handler).serve_forever()
"#;

/// A machine with one foreign module, and the secret `password`.
struct ClientFixture {
    node: ServiceTestMachine,
    module: &'static str,
}

impl ClientFixture {
    /// Policy allows the secret in these `forms`.
    fn new(node: ServiceTestMachine, module: &'static str, component: &[u8], forms: &str) -> Self {
        let path = format!("/root/site/{module}.wasm");
        node.machine.write(&path, component);
        let rule = guests::policy_rule(&node.run(&["module", "inspect", &path]).success().stdout);
        let secret = format!("owners = [\"site\"]\nmodules = [\"{module}\"]\nas = [{forms}]");
        node.machine.write(
            "/etc/runtime/policy.hcl",
            format!("builtins {{ allow = [\"*\"] }}\n{rule}secret \"password\" {{\n{secret}\n}}\n"),
        );
        let fixture = Self { node, module };
        fixture.set_password(PASSWORD);
        fixture
    }

    fn errand(packages: &str) -> Self {
        let node = ServiceTestMachine::systemd_with(packages);
        Self::new(
            node,
            "errand",
            guests::ERRAND,
            r#""scram-sha-256", "header http://127.0.0.1:8080""#,
        )
    }

    fn with_http_server() -> Self {
        let site = Self::errand("python3");
        site.node.machine.write("/root/server.py", HTTP_SERVER);
        site.start("python3 /root/server.py", 8080);
        site.node.machine.write("/root/requests", "");
        site
    }

    /// Starts a server, and waits until it listens.
    fn start(&self, command: &str, port: u16) {
        let listens = format!("grep -qi ':{port:04x} 00000000:0000 0A' /proc/net/tcp");
        self.node
            .machine
            .shell(&format!("systemd-run -q {command}; until {listens}; do sleep 0.1; done"));
    }

    fn set_password(&self, password: &str) {
        let file = "/etc/runtime/secrets/password";
        self.node
            .machine
            .shell(&format!("umask 77; mkdir -p $(dirname {file}); echo {password} > {file}"));
    }

    fn run(&self, command: &str, resources: &str) -> MachineOutput {
        let module = format!("module \"{0}\" {{ source = \"./{0}.wasm\" }}\n", self.module);
        self.node.compile(&(module + resources));
        let output = self.node.site(command);
        assert!(!output.to_string().contains(PASSWORD), "{output}");
        output
    }

    /// Runs one step of `errand` in an empty directory.
    fn step(&self, command: &str, step: &str, arguments: &[&str], more: &str) -> MachineOutput {
        self.node.machine.shell("rm -rf /srv/a; mkdir /srv/a");
        let declaration = format!(
            "resource \"errand\" \"a\" {{\npath = \"/srv/a\"\nstep = \"{step}\"\narguments = {arguments:?}\n{more}\n}}\n"
        );
        self.run(command, &declaration)
    }

    fn result(&self) -> String {
        self.node.machine.read("/srv/a/result")
    }
}

const WITH_SECRET: &str = r#"secret = secret("password")"#;

#[test]
fn role_logs_in_with_each_password() {
    let node = ServiceTestMachine::systemd_with("postgresql");
    node.machine
        .shell("echo \"log_statement = 'all'\" | tee -a /etc/postgresql/*/main/postgresql.conf");
    node.machine.shell("systemctl stop postgresql 'postgresql@*'");
    let site =
        ClientFixture::new(node, "postgres_role", guests::EXAMPLE_ROLE, r#""scram-sha-256""#);
    let manifest = |more: &str| {
        resource("service", "db", r#"name = "postgresql@15-main"; ensure = "running""#)
            + &resource(
                "postgres_role",
                "app",
                &format!(
                    r#"name = "app"; password = secret("password"); {more}; meta {{ require = [service.db] }}"#
                ),
            )
    };
    let logs_in = |password: &str| {
        let login = format!("PGPASSWORD={password} psql -h 127.0.0.1 -U app postgres -c ''");
        site.node.machine.run(&["sh", "-c", &login]).code == Some(0)
    };
    assert_contains(&site.run("plan", &manifest("")).exits_with(2), "known after `service.db`");
    let _ = site.run("apply", &manifest("")).exits_with(2);
    assert_contains(&site.run("plan", &manifest("")).success(), "can change its server in a plan");
    let _ = site.run("apply", &manifest("")).success();
    assert!(logs_in(PASSWORD));

    site.set_password("another-one");
    let _ = site.run("apply", &manifest("")).exits_with(2);
    assert!(logs_in("another-one") && !logs_in(PASSWORD));
    let log = site.node.machine.shell("cat /var/log/postgresql/*.log");
    assert!(log.contains("ALTER ROLE") && !log.contains(PASSWORD) && !log.contains("another-one"));

    let _ = site.run("apply", &manifest("")).success();
    site.node
        .machine
        .shell("cd /; su postgres -c \"psql -c \\\"ALTER ROLE app PASSWORD 'drift'\\\"\"");
    let _ = site.run("apply", &manifest("")).exits_with(2);
    assert!(logs_in("another-one"));

    let _ = site.run("apply", &manifest(r#"ensure = "absent""#)).exits_with(2);
    assert!(!logs_in("another-one"));
    let explained = site.node.run(&["policy", "check", "/etc/runtime/policy.hcl"]).success();
    assert_contains(&explained, "acts as postgres; can change a server in a plan");
}

#[test]
fn requests_stay_within_their_grant() {
    let site = ClientFixture::with_http_server();
    let url = |path: &str| format!("http://127.0.0.1:8080{path}");
    let _ = site.step("apply", "http-read", &[&url("/api/a")], WITH_SECRET).exits_with(2);
    assert_eq!(site.result(), "200 hello");
    let _ = site.step("apply", "http-change", &[&url("/api/b")], "").exits_with(2);
    let _ = site.step("apply", "http-read", &[&url("/api/moved")], "").exits_with(2);
    assert_eq!(site.result(), "302 hello");

    site.node.machine.shell("echo 127.0.0.1 api.example.org >> /etc/hosts");
    for (step, url, reason) in [
        ("http-change", url("/api/c"), "check"),
        ("get-with-body", url("/api/c"), "no body"),
        ("http-read", url("/admin"), "/admin"),
        ("http-read", url("/api/../admin"), "normal"),
        ("http-read", url("/api/%2e%2e/admin"), "normal"),
        ("http-read", "http://api.example.org:8080/api/d".to_owned(), "loopback"),
    ] {
        let planned = site.step("plan", step, &[&url], "in_check = true");
        assert!(matches!(planned.code, Some(1 | 4)), "{planned}");
        assert_contains(&planned, reason);
    }
    assert_eq!(
        site.node.machine.read("/root/requests"),
        format!("GET /api/a {PASSWORD} \nPOST /api/b - new\nGET /api/moved - \n")
    );
}

#[test]
fn module_with_hash_and_header_does_not_learn_password() {
    let site = ClientFixture::with_http_server();
    let guesses = ["a", "b", "c", "d", PASSWORD];
    for (step, arguments, reason) in [
        ("secret-in-stdin", &["grep -q ^c"][..], "plain"),
        ("secret-in-variable", &["case $VALUE in c*) exit 7; esac"], "plain"),
        ("secret-in-body", &["http://127.0.0.1:8080/api/store"], "plain"),
        ("secret-in-file", &[], "plain"),
        ("http-read", &["http://127.0.0.1:8080/api/echo"], "withholds"),
        ("padded-header", &["http://127.0.0.1:8080/api/store"], "alone in its header"),
        ("guess", &guesses.map(|guess| &guess[..1]), "4"),
    ] {
        let applied = site.step("apply", step, arguments, WITH_SECRET);
        assert!(matches!(applied.code, Some(1 | 4)), "{applied}");
        assert_contains(&applied, reason);
        assert_eq!(site.node.machine.shell("ls -A /srv/a"), "", "{step}");
    }
    assert!(!site.node.machine.read("/root/requests").contains("POST"));
}

#[test]
fn confined_git_reaches_only_its_directory_and_port() {
    let site = ClientFixture::errand("git");
    let machine = &site.node.machine;
    machine.shell(
        "git init -q /opt/app; cd /opt/app; echo one > file; git add file
         git -c user.name=a -c user.email=a@b commit -qm one",
    );
    for port in [9418, 9419] {
        site.start(
            &format!("git daemon --listen=127.0.0.1 --port={port} --export-all --base-path=/opt"),
            port,
        );
    }
    let clone = |url: &str| site.step("apply", "git", &["clone", url, "/srv/a"], "");
    let _ = clone("git://127.0.0.1/app").exits_with(2);
    assert_eq!(machine.read("/srv/a/file"), "one\n");
    let _ = clone("git://127.0.0.1:9419/app").exits_with(1);

    let escape = "alias.x=!touch /srv/a/inside /srv/outside /etc/outside /tmp/outside; cp /bin/sh /srv/a; chmod u+s /srv/a/sh; true";
    let _ = site.step("apply", "git", &["-c", escape, "x"], "").exits_with(2);
    assert_eq!(
        machine.shell("find /srv /etc /tmp -name '*side' -o -name sh -perm /4000"),
        "/srv/a/inside\n"
    );

    // A guard reaches a port only if it names it.
    let guarded = |sockets: &str| {
        let guard = r#"unless = ["/usr/bin/git", "ls-remote", "git://127.0.0.1/app"]"#;
        site.run(
            "plan",
            &resource("exec", "a", &format!(r#"command = ["/bin/true"]; {guard}; {sockets}"#)),
        )
    };
    let _ = guarded(r#"sockets = ["tcp:127.0.0.1:9418"]"#).success();
    assert_contains(
        &guarded(r#"sockets = ["tcp:127.0.0.1:9419"]"#).exits_with(3),
        "127.0.0.1:9418",
    );
}

#[test]
fn confined_program_gets_no_directory_that_leads_further() {
    let site = ClientFixture::errand("git");
    let secret = resource("file", "a", r#"path = "/srv/secret"; content = sensitive("hunter2")"#);
    // The secret is older than the rule of the module.
    let policy = site.node.machine.read("/etc/runtime/policy.hcl");
    site.node.machine.write("/etc/runtime/policy.hcl", "builtins { allow = [\"*\"] }\n");
    let _ = site.node.converges(&secret);
    site.node.machine.write("/etc/runtime/policy.hcl", policy);
    let step =
        resource("errand", "a", r#"path = "/srv/a"; step = "git"; arguments = ["init", "/srv/a"]"#);
    for (plant, reason) in [
        ("ln /etc/passwd d/x", "hard link"),
        ("install -m4755 /bin/true d/x", "set-ID"),
        ("mkfifo d/x", "pipe"),
        ("mv /srv/secret d/x", "holds a secret"),
    ] {
        site.node.machine.shell(&format!("rm -rf /srv/a; mkdir -p /srv/a/d; cd /srv/a; {plant}"));
        assert_contains(&site.run("apply", &step).exits_with(1), reason);
        assert!(!site.node.machine.has("/srv/a/.git"));
    }
    site.node.machine.shell("cd /srv/a; rm d/x; touch x; ln x d/x");
    let _ = site.run("apply", &step).exits_with(2);

    // The program could move a mount in its directory.
    site.node.machine.shell(
        "cd /srv/a; rm result; mkdir proc cron; mount -t proc proc proc; mount --bind /etc/cron.d cron",
    );
    let escape = "alias.x=!cd /srv/a; touch inside";
    let step = format!(
        "resource \"errand\" \"a\" {{\npath = \"/srv/a\"\nstep = \"git\"\narguments = [\"-c\", {escape:?}, \"x\"]\n}}\n"
    );
    assert_contains(&site.run("apply", &step).exits_with(1), "is a mount");
    site.node.machine.shell("cd /srv/a; test ! -e inside; umount proc cron");

    // This is `setfacl -m u:1:rwx`.
    site.node.machine.shell(&format!(
        r#"perl -e '$list = pack "L(SSl)*", 2, 1, 7, -1, 2, 7, 1, 4, 5, -1, 16, 7, -1, 32, 5, -1;
            exit syscall {}, $path = "/srv/a", $name = "system.posix_acl_access", $list, length $list, 0'"#,
        libc::SYS_setxattr
    ));
    assert_contains(&site.run("apply", &step).exits_with(1), "another user can change `/srv/a`");
}

/// Stores the keys of Consul's API in files, for one token.
const KEY_SERVER: &str = r#"
import base64, http.server, json, pathlib
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        file = pathlib.Path("/srv") / self.path.rsplit("/", 1)[1]
        status = 200 if self.headers["X-Consul-Token"] == open("/etc/runtime/secrets/password").read().strip() else 403
        if status == 200 and self.command == "PUT": file.write_bytes(self.rfile.read(int(self.headers["Content-Length"])))
        if status == 200 and self.command == "DELETE": file.unlink()
        if status == 200 and self.command == "GET" and not file.exists(): status = 404
        if pathlib.Path("/srv/broken").exists(): status = 500
        self.send_response(status)
        self.end_headers()
        if file.exists(): self.wfile.write(json.dumps([{"Value": base64.b64encode(file.read_bytes()).decode()}]).encode())
    do_PUT = do_DELETE = do_GET
http.server.HTTPServer(("127.0.0.1", 8500), Handler).serve_forever()
"#;

#[test]
fn declared_type_talks_to_a_server_with_its_token() {
    let node = ServiceTestMachine::systemd_with("python3");
    let text = include_bytes!("../../docs/examples/modules/consul_key.type.hcl");
    let site = ClientFixture::new(
        node,
        "consul_key",
        text,
        r#""header http://127.0.0.1:8500 x-consul-token""#,
    );
    site.node.machine.write("/root/server.py", KEY_SERVER);
    site.start("python3 /root/server.py", 8500);
    let apply = |more: &str| {
        site.run(
            "apply",
            &resource(
                "consul_key",
                "a",
                &format!(r#"key = "app/colour"; token = secret("password"); {more}"#),
            ),
        )
    };
    for (value, code) in [("red", 2), ("red", 0), ("blue", 2)] {
        let _ = apply(&format!("value = \"{value}\"")).exits_with(code);
        assert_eq!(site.node.machine.read("/srv/colour"), value);
    }
    site.node.machine.shell("touch /srv/broken");
    assert_contains(&apply(r#"value = ""; ensure = "absent""#).exits_with(1), "500");
    site.node.machine.shell("rm /srv/broken");
    let _ = apply(r#"value = ""; ensure = "absent""#).exits_with(2);
    assert!(!site.node.machine.has("/srv/colour"));
    for value in ["blue", "red"] {
        let _ = site.node.run(&["undo", "--yes"]).success();
        assert_eq!(site.node.machine.read("/srv/colour"), value);
    }
    site.node.machine.write("/srv/colour", "by hand");
    assert_contains(&site.node.run(&["undo", "--yes"]).exits_with(3), "somebody has changed it");
    assert_eq!(site.node.machine.read("/srv/colour"), "by hand");

    let text = String::from_utf8_lossy(text).replace("= self.value", "= self.token");
    let site = ClientFixture::new(site.node, "consul_key", text.as_bytes(), r#""plain""#);
    let declared = r#"key = "app/colour"; token = secret("password"); value = "green""#;
    let applied = site.run("apply", &resource("consul_key", "a", declared));
    assert_contains(&applied.exits_with(1), "is a credential");
}

/// A declared type whose objects are files. It reads `A` and `a` as one name.
const MARK: &str = include_str!("../contract/1.0/site/mark.type.hcl");

#[test]
fn removal_keeps_what_a_foreign_module_may_mistake() {
    let mark = |label: &str, name: &str| {
        resource("mark", label, &format!(r#"name = "{name}"; text = "x""#))
    };
    let apply = |site: &ClientFixture, resources: &str| {
        let header = "manifest {\nname = \"site\"\nremoved = \"delete\"\n}\n";
        site.run("apply", &(header.to_owned() + resources))
    };
    let marks = |site: &ClientFixture| site.node.machine.shell("ls /srv/marks | xargs");
    let site = ClientFixture::new(
        ServiceTestMachine::without_init(),
        "mark",
        MARK.as_bytes(),
        r#""plain""#,
    );
    site.node.machine.shell("mkdir /srv/marks");
    let others = mark("c", "c") + &mark("d", "d");
    let _ = apply(&site, &(mark("a", "a") + &mark("b", "b") + &others)).exits_with(2);
    let _ = apply(&site, &(mark("a", "a") + &others)).exits_with(2);
    assert_eq!(marks(&site), "a c d\n");

    for _ in 0..2 {
        let respelled = apply(&site, &(mark("e", "A") + &others));
        assert_contains(&respelled.exits_with(3), "`mark.e` may still need it");
    }
    let edited = MARK.replace("lower(self.name)", "lower(\"${self.name}\")");
    let site = ClientFixture::new(site.node, "mark", edited.as_bytes(), r#""plain""#);
    assert_contains(
        &apply(&site, &(mark("e", "A") + &mark("c", "c"))),
        "another version of its module",
    );
    assert_eq!(marks(&site), "a c d\n");

    // A condition may skip the new object, so the old one stays. It is not forgotten.
    let conditional = |name: &str| {
        let attributes =
            format!(r#"name = "{name}"; text = "x"; meta {{; control {{ if = true }}; }}"#);
        resource("mark", "f", &attributes) + &mark("e", "A") + &mark("c", "c")
    };
    let _ = apply(&site, &conditional("f"));
    for _ in 0..2 {
        assert_contains(&apply(&site, &conditional("g")), "`mark.f` may still need it");
    }
    let _ = apply(&site, &(mark("f", "g") + &mark("e", "A") + &mark("c", "c")));
    assert_eq!(marks(&site), "a c d g\n");
}

#[test]
fn removal_needs_no_secret_of_the_creation() {
    let text = MARK
        .replace("\"text\" {}", "\"text\" { as = \"plain\" }")
        .replace(", TEXT = self.text", "")
        .replace("{ text = stdout }", "{}")
        .replace("create { ", "create {\nenvironment = { TEXT = self.text }\n")
        .replace("> /srv/marks/$NAME\"] }", "> /srv/marks/$NAME\"]\n}");
    let site = ClientFixture::new(
        ServiceTestMachine::without_init(),
        "mark",
        text.as_bytes(),
        r#""plain""#,
    );
    site.node.machine.shell("mkdir /srv/marks");
    let header = "manifest {\nname = \"site\"\nremoved = \"delete\"\n}\n";
    let declared = resource("mark", "a", r#"name = "a"; text = secret("password")"#);
    let _ = site.run("apply", &(header.to_owned() + &declared)).exits_with(2);
    // The module has read the secret back from its object.
    assert_eq!(
        site.node.machine.shell(&format!("grep -rl {PASSWORD} /var/lib/runtime || true")),
        ""
    );
    site.node.machine.shell("rm /etc/runtime/secrets/password");
    site.node.compile(header);
    let _ = site.node.run(&["apply", "/root/site/site.wasm.tar", "--allow-removals"]).success();
    assert!(!site.node.machine.has("/srv/marks/a"));
}

/// Keeps each account in a file with its password, and its quota in another. Only `admin` can use `/api`.
const ACCOUNT_SERVER: &str = r#"
import base64, http.server, pathlib
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        user, password = base64.b64decode(self.headers["Authorization"][6:]).decode().split(":")
        known, file = pathlib.Path("/srv/user-" + user), pathlib.Path("/srv/" + "-".join(self.path.split("/")[2:]))
        status, body = 200, b""
        if not known.exists() or known.read_text().strip() != password: status = 401
        elif self.path == "/whoami": pass
        elif user != "admin": status = 403
        elif self.command == "PUT": file.write_bytes(self.rfile.read(int(self.headers["Content-Length"])))
        elif not file.exists(): status = 404
        elif self.command == "DELETE": file.unlink()
        elif "quota" in self.path: body = file.read_bytes()
        self.send_response(status)
        self.end_headers()
        self.wfile.write(body)
    do_PUT = do_DELETE = do_GET
http.server.HTTPServer(("127.0.0.1", 8080), Handler).serve_forever()
"#;

const ACCOUNT: &str = r#"
type "account" {
  edition = 1
  summary = "An account of a server."
  attribute "name" { identity = true }  # Name of the account.
  attribute "quota" { default = "1" }   # Its quota.
  attribute "password" { as = "plain" } # Its password.
  attribute "admin" { as = "header" }   # Password of the administrator.
  http {
    origin   = "http://127.0.0.1:8080"
    user     = "admin"
    password = self.admin
  }
  get {
    path  = "/api/user/${self.name}"
    found = status == 404 ? null : {}
  }
  get {
    path  = "/api/quota/${self.name}"
    found = { quota = body }
  }
  get {
    path     = "/whoami"
    user     = self.name
    password = self.password
    accept   = [200, 401]
    found    = { password = status == 200 }
  }
  STEPS
  delete {
    method = "DELETE"
    path   = "/api/user/${self.name}"
  }
}
"#;

#[test]
fn account_with_two_secrets_lives_and_leaves() {
    let put = |verb: &str, what: &str, attribute: &str| {
        format!(
            "{verb} {{\nmethod = \"PUT\"\npath = \"/api/{what}/${{self.name}}\"\nbody = self.{attribute}\n}}\n"
        )
    };
    let steps = ["create", "update"]
        .map(|verb| put(verb, "user", "password") + &put(verb, "quota", "quota"));
    let text = ACCOUNT.replace("STEPS", &steps.concat());
    let site = ClientFixture::new(
        ServiceTestMachine::systemd_with("python3"),
        "account",
        text.as_bytes(),
        r#""plain""#,
    );
    let machine = &site.node.machine;
    machine.write("/root/server.py", ACCOUNT_SERVER);
    site.start("python3 /root/server.py", 8080);
    machine.shell(
        r#"umask 077; echo top-secret | tee /srv/user-admin > /etc/runtime/secrets/admin
        printf 'secret "admin" {\nowners = ["site"]\nmodules = ["account"]\nas = ["header http://127.0.0.1:8080"]\n}\n' >> /etc/runtime/policy.hcl"#,
    );
    let header = "manifest {\nname = \"site\"\nremoved = \"delete\"\n}\n";
    let account = |name: &str| {
        resource(
            "account",
            name,
            &format!(r#"name = "{name}"; password = secret("password"); admin = secret("admin")"#),
        )
    };
    let both = format!("{header}{}{}", account("ann"), account("bob"));

    // A rule that lacks the second step refuses the change before the first.
    let policy = machine.read("/etc/runtime/policy.hcl");
    machine.write(
        "/etc/runtime/policy.hcl",
        policy.replace(
            "PUT http://127.0.0.1:8080/api/quota/",
            "PUT http://127.0.0.1:8080/api/other/",
        ),
    );
    for command in ["plan", "apply"] {
        assert_contains(
            &site.run(command, &both).exits_with(1),
            "/api/quota/**`, which the policy does not grant",
        );
    }
    assert!(!machine.has("/srv/user-ann"));
    machine.write("/etc/runtime/policy.hcl", policy);
    let _ = site.run("apply", &both).exits_with(2);
    let _ = site.run("apply", &both).exits_with(0);
    machine.shell("echo other > /srv/user-ann; printf 9 > /srv/quota-bob");
    let _ = site.run("apply", &both).exits_with(2);
    assert_eq!([machine.read("/srv/user-ann"), machine.read("/srv/quota-bob")], [PASSWORD, "1"]);

    let absent =
        resource("account", "ann", r#"name = "ann"; admin = secret("admin"); ensure = "absent""#);
    machine.shell("echo other > /srv/user-bob");
    let _ = site.run("apply", &format!("{header}{absent}{}", account("bob"))).exits_with(2);
    assert!(!machine.has("/srv/user-ann"));

    // The last resource leaves, so only the node has the administrator's password.
    let apply = || site.node.run(&["apply", "/root/site/site.wasm.tar", "--allow-removals"]);
    site.node.compile(header);
    machine.shell("rm /etc/runtime/secrets/password; mv /etc/runtime/secrets/admin /root");
    assert_contains(&apply().exits_with(3), "neither the node nor a declared resource has");
    machine.shell("mv /root/admin /etc/runtime/secrets");
    let _ = apply().success();
    machine.check("test -e /srv/user-bob").exits_with(1);
    machine.check("grep -r --exclude-dir=undo top-secret /var/lib/runtime").exits_with(1);
    machine.check("runtime undo --forget").success();
    machine.check("grep -r top-secret /var/lib/runtime").exits_with(1);
}

#[test]
fn declared_type_writes_only_the_directory_of_its_resource() {
    let guide = include_str!("../../docs/authors/declared-types.md");
    let text = &guide[guide.find("type \"acl\"").unwrap()..];
    let text = text.split("```").next().unwrap();
    let site = ClientFixture::new(
        ServiceTestMachine::without_init_with("acl"),
        "acl",
        text.as_bytes(),
        r#""plain""#,
    );
    let machine = &site.node.machine;
    assert_contains(
        &site.node.run(&["module", "inspect", "/root/site/acl.wasm"]),
        "may become root",
    );
    machine.shell("install -m 2755 /bin/true /srv/unrelated");
    let acl = |user: &str, rest: &str| {
        resource(
            "acl",
            user,
            &format!(
                r#"path = "/srv/shared"; user = "{user}"; {rest}; meta {{; require = [file.shared]; }}"#
            ),
        )
    };
    let files = resource("file", "shared", r#"path = "/srv/shared"; ensure = "directory""#)
        + &resource("file", "inner", r#"path = "/srv/shared/note"; content = "a""#)
        + &acl("daemon", r#"rights = "r-x""#);
    let can_write = || {
        machine.run(&["runuser", "-u", "nobody", "--", "test", "-w", "/srv/shared"]).code == Some(0)
    };
    let open = files.clone() + &acl("nobody", r#"rights = "rwx""#);
    let _ = site.run("plan", &open).exits_with(2);
    let _ = site.run("apply", &open).exits_with(2);
    let _ = site.run("apply", &open).exits_with(0);
    assert!(can_write());
    let _ = site
        .run("apply", &(files.clone() + &acl("nobody", r#"rights = "rwx"; ensure = "absent""#)))
        .exits_with(2);
    assert!(!can_write());

    // The entry is not the directory: it goes with its resource, and may wait for a file in it.
    let files = "manifest {\n  name = \"site\"\n  removed = \"delete\"\n}\n".to_owned() + &files;
    let entry = acl("nobody", r#"rights = "rwx""#).replace("[file.shared]", "[file.inner]");
    for rest in [String::new(), entry.replace("user = \"nobody\"", "user = \"bin\"")] {
        let _ = site.run("apply", &(files.clone() + &entry)).exits_with(2);
        assert!(can_write());
        let removed = site.run("apply", &(files.clone() + &rest)).exits_with(2);
        assert!(!can_write(), "{removed}");
    }
}

#[test]
fn slow_expression_of_declared_type_ends_at_its_deadline() {
    let text = MARK
        .replace("read text < /srv/marks/$NAME; echo $text", "cat /srv/marks/$NAME")
        .replace("{ text = stdout }", r#"{ text = regexall(".*[^A-Z]|[A-Z]", stdout) }"#);
    let site = ClientFixture::new(
        ServiceTestMachine::without_init(),
        "mark",
        text.as_bytes(),
        r#""plain""#,
    );
    site.node
        .machine
        .shell("mkdir /srv/marks; head -c 200000 /dev/zero | tr -c A A > /srv/marks/a");
    let attributes = r#"name = "a"; text = "x"; meta { timeout = "5s" }"#;
    let planned = site.run("plan", &resource("mark", "a", attributes));
    assert_contains(&planned.exits_with(1), "deadline");
}

/// Returns [`MARK`] with this script in `get`, and these lines in `program`.
fn mark_that_runs(script: &str, lines: &str) -> String {
    let text = MARK.replace(
        "test -e /srv/marks/$NAME || exit 9; read text < /srv/marks/$NAME; echo $text",
        script,
    );
    text.replace("  program {", &format!("  program {{\n{lines}"))
}

#[test]
fn plan_reaches_no_secret_and_no_device() {
    let script = "cd /; chmod 600 /dev/null etc/shadow; chown 7 /dev/zero; echo 2> /dev/null; cat etc/shadow etc/runtime/secrets/* | wc -c";
    let text = mark_that_runs(script, r#"connect = "/etc""#);
    let site =
        ClientFixture::new(ServiceTestMachine::systemd(), "mark", text.as_bytes(), r#""plain""#);
    site.node.machine.shell("mkdir /srv/marks");
    let _ = site.run("plan", &resource("mark", "a", r#"name = "a"; text = "\n0""#)).success();
    assert_eq!(site.node.machine.shell("stat -c '%a %u' /dev/null /dev/zero"), "666 0\n666 0\n");
}

#[test]
fn program_reads_only_public_files_of_the_system() {
    let script =
        "cd /; cat usr/local/sbin/a* etc/ssl/certs/a usr/share/closed/a usr/lib/a library/a; true";
    let text = mark_that_runs(script, r#"reads = ["/usr/local/sbin/allowed"]"#);
    let site = ClientFixture::new(
        ServiceTestMachine::without_init(),
        "mark",
        text.as_bytes(),
        r#""plain""#,
    );
    site.node.machine.shell("mkdir -p /srv/marks /library /etc/ssl/certs; mkdir -m 700 /usr/share/closed; echo private > /usr/share/closed/a
        umask 077; echo private | tee /usr/local/sbin/a /etc/ssl/certs/a /usr/lib/a /library/a; echo allowed > /usr/local/sbin/allowed");
    let _ = site.run("plan", &resource("mark", "a", r#"name = "a"; text = "allowed""#)).success();
}

#[test]
fn program_copies_no_new_or_moved_secret() {
    let text = MARK
        .replace("echo $TEXT >", "sleep 3; cat /srv/secret* > /srv/marks/copy; echo $TEXT >")
        .replace("  program {", "  program {\nreads = [\"/srv/**\"]");
    let site = ClientFixture::new(
        ServiceTestMachine::without_init(),
        "mark",
        text.as_bytes(),
        r#""plain""#,
    );
    site.node.machine.shell("mkdir /srv/marks");
    let resources = [
        resource("mark", "a", r#"name = "a"; text = "x""#),
        resource("exec", "wait", r#"command = ["/bin/sleep", "1.5"]; always = true"#),
        resource(
            "file",
            "a",
            r#"path = "/srv/secret"; content = sensitive("hunter2"); meta { require = [exec.wait] }"#,
        ),
    ];
    let _ = site.run("apply", &resources.concat()).exits_with(2);
    assert_eq!(site.node.machine.read("/srv/marks/copy"), "");
    site.node.machine.shell("mv /srv/secret /srv/secret.old; rm /srv/marks/a");
    assert_contains(&site.run("apply", &resources[0]).exits_with(1), "somebody has moved");
    assert_eq!(site.node.machine.read("/srv/marks/copy"), "");

    // No marked path is left on the node.
    site.node.machine.shell("touch /srv/secret; rm -f /srv/marks/a");
    let absent = resource("file", "a", r#"path = "/srv/secret"; ensure = "absent""#);
    let _ = site.run("apply", &absent).exits_with(2);
    assert_contains(&site.run("apply", &resources[0]).exits_with(1), "somebody has moved");
    assert_eq!(site.node.machine.read("/srv/marks/copy"), "");
}

#[test]
fn module_writes_a_hash_to_a_file() {
    let site = ClientFixture::errand("git");
    let _ = site.step("apply", "hash-in-file", &[], WITH_SECRET).exits_with(2);
    assert!(site.node.machine.read("/srv/a/copy").starts_with("app:SCRAM-SHA-256$"));
}
