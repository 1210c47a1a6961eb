//! A secret stays one after it is written to a file.

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

/// Prints `/srv/db.conf` in a form that no search for the secret finds, and fails.
const DUMP: &str = r#"["/bin/sh", "-c", "od -An -tx1 /srv/db.conf /srv/alias/db.conf >&2 && true || exit 2", "{}"]"#;

/// `hunter2`, as [`DUMP`] prints it.
const DUMPED: &str = "68 75 6e 74";

fn secret_file() -> String {
    resource(
        "file",
        "db",
        r#"path = "/srv/db.conf"; content = "password = ${sensitive("hunter2")}\n""#,
    )
}

#[test]
fn other_resources_do_not_show_secret_file() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("mkdir /srv/alias");
    let validated = resource(
        "file",
        "other",
        &format!("path = \"/srv/other\"; content = \"a\"; validate = {DUMP}"),
    );
    let guarded = resource("exec", "other", &format!("command = [\"/bin/true\"]; unless = {DUMP}"));
    let is_hidden = |output: String| {
        assert!(!output.contains("hunter2") && !output.contains(DUMPED), "{output}")
    };
    is_hidden(node.manifest("plan", &(secret_file() + &validated)).to_string());

    let _ = node.manifest("apply", &secret_file()).success();
    node.machine.shell("mount --bind /srv /srv/alias");
    let overwrites = resource("file", "renamed", r#"path = "/srv/db.conf"; content = "plain\n""#);
    for manifest in [&validated, &guarded, &overwrites] {
        is_hidden(node.manifest("plan", manifest).to_string());
    }
    is_hidden(node.run(&["export", "file:/srv/db.conf", "file:/srv/alias/db.conf"]).to_string());

    for (type_name, attributes) in
        [("line", r#"line = "port = 1""#), ("block", r#"name = "a"; content = "b\n""#)]
    {
        let edit = resource(type_name, "a", &format!("path = \"/srv/db.conf\"; {attributes}"));
        is_hidden(node.manifest("apply", &edit).success().to_string());
    }
    assert!(node.machine.read("/srv/db.conf").starts_with("password = hunter2\nport = 1\n"));
    is_hidden(node.manifest("plan", &overwrites).to_string());

    // With plain content, the file is an ordinary one again.
    let _ = node.manifest("apply", &overwrites).success();
    assert_contains(&node.manifest("plan", &overwrites.replace("plain", "other")), "-plain");
    assert_eq!(
        node.machine.shell("grep -rl hunter2 /var/lib/runtime --exclude-dir undo || true"),
        ""
    );
    let _ = node.run(&["undo", "--forget"]).success();
    assert_eq!(node.machine.shell("grep -rl hunter2 /var/lib/runtime || true"), "");
}

#[test]
fn renamed_file_stays_secret() {
    let node = ServiceTestMachine::without_init();
    let _ = node.manifest("apply", &secret_file()).success();
    node.machine.shell("mkdir /srv/moved; mv /srv/db.conf /srv/moved/old");
    let overwrites = resource("file", "a", r#"path = "/srv/moved/old"; content = "plain\n""#);
    let output = format!(
        "{}{}",
        node.manifest("plan", &overwrites),
        node.run(&["export", "file:/srv/moved/old"])
    );
    assert!(output.contains("sensitive, not shown") && !output.contains("hunter2"), "{output}");

    let dump = DUMP.replace("/srv/db.conf", "/srv/moved/old");
    let validated = resource(
        "file",
        "other",
        &format!("path = \"/srv/other\"; content = \"a\"; validate = {dump}"),
    );
    let guarded = resource("exec", "other", &format!("command = [\"/bin/true\"]; unless = {dump}"));
    for manifest in [&validated, &guarded] {
        let output = node.manifest("plan", manifest).to_string();
        assert!(!output.contains(DUMPED), "{output}");
    }

    // The label counts also when no marked path is left.
    node.machine.shell("touch /srv/db.conf");
    let absent = resource("file", "db", r#"path = "/srv/db.conf"; ensure = "absent""#);
    let _ = node.manifest("apply", &absent).success();
    for manifest in [&validated, &guarded] {
        let output = node.manifest("plan", manifest).to_string();
        assert!(!output.contains(DUMPED), "{output}");
    }

    let _ = node.manifest("apply", &secret_file()).success();
    node.machine.shell("ln -f /srv/db.conf /srv/moved/old");
    assert!(!node.manifest("plan", &validated).to_string().contains(DUMPED));
    node.machine.shell("rm /srv/moved/old; echo hunter3 > /srv/moved/old");
    assert_contains(&node.manifest("plan", &validated), DUMPED);
}

#[test]
fn forged_label_lets_no_secret_into_planted_file() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("install -d -o daemon /srv/app; install -m 600 /dev/null /srv/app/db");
    node.machine.shell(
        r#"python3 -c 'import os; os.setxattr("/srv/app/db", "user.runtime.secret", b"600:")'"#,
    );
    let site = resource(
        "file",
        "a",
        r#"path = "/srv/app/db"; content = sensitive("hunter2"); write = "in-place""#,
    );
    assert_contains(&node.manifest("apply", &site).exits_with(1), "could have planted");
}

#[test]
fn keys_and_password_hashes_are_secrets() {
    let node = ServiceTestMachine::without_init_with("openssl");
    node.machine
        .shell("usermod -p '$6$hunter2' root; usermod -p '$6$hunter2b' root; openssl genpkey -algorithm ed25519 > /srv/own.key");
    let _ = node.converges(&resource(
        "certificate",
        "a",
        r#"path = "/srv/a.pem"; key = "/srv/a.key"; names = ["a.example"]"#,
    ));
    node.machine
        .write("/srv/key.json", r#"{"private_key": "-----BEGIN PRIVATE KEY-----\nhunter2\n"}"#);
    node.machine.write("/srv/key.asc", "-----BEGIN PGP PRIVATE KEY BLOCK-----\nhunter2\n");
    node.machine.shell("touch /srv/mounted; mount --bind /etc/shadow /srv/mounted");
    let validated = r#"path = "/srv/b"; content = "a"; validate = ["/bin/sh", "-c", "cat /etc/shadow && exit 1", "{}"]"#;
    assert!(
        !node.manifest("plan", &resource("file", "a", validated)).to_string().contains("hunter2")
    );
    let key = resource("file", "a", &validated.replace("/etc/shadow", "/srv/own.key"));
    assert!(!node.manifest("plan", &key).to_string().contains("PRIVATE KEY"));
    for path in [
        "/srv/a.key",
        "/srv/own.key",
        "/srv/key.json",
        "/srv/key.asc",
        "/srv/mounted",
        "/etc/shadow",
        "/etc/shadow-",
    ] {
        let plan = node.manifest(
            "plan",
            &resource("file", "a", &format!("path = \"{path}\"; content = \"a\"")),
        );
        let output = format!("{plan}{}", node.run(&["export", &format!("file:{path}")]));
        assert!(!output.contains("hunter2") && !output.contains("PRIVATE KEY"), "{output}");
    }
}

#[test]
fn queries_see_nothing_under_other_names() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell(
        "mkdir -m 700 /root/site/secrets /srv/alias /srv/mounted; printf hunter2 > /root/site/secrets/db; chmod 600 /root/site/secrets/db
         mkdir /srv/vault; printf hunter2 > /srv/vault/key; mount --bind /srv/vault /srv/alias; mount --bind /root/site /srv/mounted",
    );
    node.machine.write(
        "/etc/runtime/policy.hcl",
        "builtins { allow = [\"*\"] }\ndeny { files = [\"/srv/vault/key\"] }\n",
    );
    let files = "/root/site/site.wasm.tar /root/site/secrets/db /srv/mounted/secrets/db /srv/alias/key /etc/os-release";
    node.compile(&resource(
        "file",
        "a",
        &format!(
            r#"path = "/srv/a"; validate = ["/bin/sh", "-c", "wc -c {files} >&2 && false", "{{}}"]"#
        ),
    ));
    let plan = node
        .machine
        .shell("cd /root/site; runtime plan site.wasm.tar --secrets-dir secrets -v 2>&1 || true");
    let is_read = |file: &&str| {
        plan.lines().any(|line| line.ends_with(file) && !line.contains(&format!(" 0 {file}")))
    };
    assert_eq!(files.split(' ').filter(is_read).collect::<Vec<_>>(), ["/etc/os-release"], "{plan}");
}

#[test]
fn audit_trail_has_every_call_and_no_secret() {
    let node = ServiceTestMachine::without_init();
    let command =
        resource("exec", "a", r#"command = ["/bin/echo", sensitive("hunter2")]; always = true"#);
    node.machine.write("/root/site/site.hcl", secret_file() + &command);
    let log =
        node.machine.shell("RUNTIME_LOG=json runtime apply /root/site/site.hcl 2>&1 > /dev/null");
    assert!(!log.contains("hunter2"), "{log}");
    let events: Vec<serde_json::Value> =
        log.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let change = events
        .iter()
        .find(|event| event["subject"] == "/srv/db.conf" && event["spans"][2]["phase"] == "apply");
    let spans = &change.unwrap_or_else(|| panic!("{log}"))["spans"];
    assert!(
        spans[0]["manifest"] == "site"
            && spans[0]["id"].is_string()
            && spans[1]["address"] == "file.db",
        "{spans}"
    );

    node.machine.write(
        "/root/site/site.hcl",
        resource("file", "a", r#"path = "/var/lib/runtime/state.db"; content = "a""#),
    );
    let log = node
        .machine
        .shell("RUNTIME_LOG=text runtime plan /root/site/site.hcl 2>&1 > /dev/null || true");
    assert!(log.contains("resource{address=file.a") && log.contains("host call denied"), "{log}");
    assert_contains(
        &node.machine.run(&["env", "RUNTIME_LOG=yes", "runtime", "facts"]).exits_with(64),
        "`text` or `json`",
    );
}

#[test]
fn editors_and_trees_write_secrets() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell(
        "mkdir -pm 700 /etc/runtime/secrets; (umask 077; printf hunter2 > /etc/runtime/secrets/db)",
    );
    node.machine.write("/etc/runtime/policy.hcl", "builtins { allow = [\"*\"] }\nsecret \"db\" {\nowners = [\"site\"]\nmodules = [\"setting\", \"line\", \"block\", \"tree\"]\n}\n");
    for (index, secret) in [r#"sensitive("hunter2")"#, r#"secret("db")"#].into_iter().enumerate() {
        node.machine.shell(&format!("mkdir /srv/{index}; echo 'password=old' > /srv/{index}/line"));
        let site = [
            (
                "setting",
                "a.json",
                format!(
                    r#"create = true; values = {{ db = {{ user = "a", password = {secret} }} }}"#
                ),
            ),
            (
                "line",
                "line",
                format!(
                    r#"line = "password=${{{secret}}}"; pattern = "^password="; mode = "0600""#
                ),
            ),
            ("block", "block", format!(r#"create = true; name = "a"; content = {secret}"#)),
            ("tree", "tree", format!("files = {{ a = {secret} }}")),
        ];
        let site = site.map(|(type_name, name, more)| {
            resource(type_name, "a", &format!("path = \"/srv/{index}/{name}\"; {more}"))
        });
        let output = format!(
            "{}{}",
            node.converges(&site.concat()),
            node.run(&["export", &format!("file:/srv/{index}/line")])
        );
        assert!(!output.contains("hunter2"), "{output}");
        assert_eq!(
            node.machine.shell(&format!(
                "grep -rl hunter2 /srv/{index} /var/lib/runtime | xargs stat -c %a | xargs"
            )),
            "600 600 600 600\n"
        );
    }
    // A file of another user is neither taken from that user nor left to that user without a word.
    node.machine.shell("install -d -o daemon /srv/app; install -o daemon /dev/null /srv/app/a.ini");
    let setting = |more: &str| {
        resource(
            "setting",
            "a",
            &format!(r#"path = "/srv/app/a.ini"; values = {{ a = sensitive("hunter2") }}; {more}"#),
        )
    };
    assert_contains(
        &node.manifest("apply", &setting("")).exits_with(1),
        "declare `owner`, `group` and `mode`",
    );
    let _ = node.converges(&setting(r#"owner = "daemon"; mode = "0600""#));
}

#[test]
fn secret_rule_binds_real_path_and_access_list() {
    let node = ServiceTestMachine::without_init_with("python3");
    node.machine.shell("install -dm 700 /etc/runtime/secrets; (umask 077; printf hunter2 > /etc/runtime/secrets/db); mkdir /srv/www; ln -s www /srv/conf");
    node.machine.write(
        "/etc/runtime/policy.hcl",
        "builtins { allow = [\"*\"] }\nsecret \"db\" {\nowners = [\"site\"]\nmodules = [\"file\"]\npaths = [\"/srv/conf/*\"]\nmode = \"0640\"\n}\n",
    );
    let site =
        resource("file", "a", r#"path = "/srv/conf/db"; content = secret("db"); mode = "0640""#);
    assert_contains(&node.manifest("apply", &site), "a link leads to `/srv/www/db`");
    node.machine.shell("rmdir /srv/www; rm /srv/conf; mkdir /srv/conf");
    let _ = node.converges(&site);
    // This is `setfacl -m u:1:r`.
    node.machine.shell(
        r#"python3 -c 'import os, struct; os.setxattr("/srv/conf/db", "system.posix_acl_access",
            struct.pack("<I" + "HHi" * 5, 2, 1, 6, -1, 2, 4, 1, 4, 4, -1, 16, 4, -1, 32, 0, -1))'"#,
    );
    assert_contains(&node.site("plan").exits_with(1), "its access list names an account");
}

#[test]
fn no_resource_reads_the_file_of_variables() {
    let node = ServiceTestMachine::without_init();
    node.machine.write("/srv/values.hcl", "key = \"hunter2\"\n");
    let site = "variable \"key\" { sensitive = true }\n".to_owned()
        + &resource("query", "a", r#"file = "/srv/values.hcl""#);
    node.machine.write("/root/site/site.hcl", site);
    assert_contains(
        &node.run(&["plan", "/root/site/site.hcl", "--var-file", "/srv/values.hcl"]),
        "no policy can allow",
    );
}

#[test]
fn deny_covers_a_directory_behind_a_link() {
    let node = ServiceTestMachine::without_init();
    node.machine.write(
        "/etc/runtime/policy.hcl",
        "builtins { allow = [\"*\"] }\ndeny { files = [\"/lib/systemd/system/*.service\"] }\n",
    );
    let site =
        resource("file", "a", r#"path = "/usr/lib/systemd/system/a.service"; content = "a""#);
    assert_contains(&node.manifest("apply", &site), "policy denies");
    assert!(!node.machine.has("/usr/lib/systemd/system/a.service"));
}
