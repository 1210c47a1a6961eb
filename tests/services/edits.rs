//! Cases in the life of a server that the laws cannot express: they need a policy, a second object or a changed repository.

use testkit::machine::repositories::{self, Manager};

use crate::services::containers::DELETING;
use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

const POLICY: &str = "/etc/runtime/policy.hcl";

fn site(type_name: &str, attributes: &str) -> String {
    DELETING.to_owned() + &resource(type_name, "it", attributes)
}

#[test]
fn generated_secret_outlives_its_resources() {
    const SECRET: &str = "/etc/runtime/secrets/db";
    let node = ServiceTestMachine::without_init();
    let manifest = site("file", r#"path = "/srv/env"; content = generated_secret("db")"#);
    node.compile(&manifest);
    assert_contains(
        &node.run(&["plan", "/root/site/site.hcl", "--out", "/root/plan"]).success(),
        "will be generated",
    );
    assert!(!node.machine.has(SECRET));
    let output =
        node.run(&["apply", "/root/site/site.hcl", "--plan", "/root/plan"]).success().to_string();
    let value = node.machine.read("/srv/env");
    assert!(
        value.len() == 32 && !output.contains(&value) && node.machine.read(SECRET).trim() == value
    );
    let _ = node.run(&["undo", "--yes"]).success();
    let _ = [DELETING, &manifest, DELETING, &manifest].map(|manifest| node.converges(manifest));
    assert_eq!(
        node.machine.shell(&format!("stat -c %a {SECRET}; rm {SECRET}; cat /srv/env")),
        format!("600\n{value}")
    );
    assert_contains(&node.site("apply"), "earlier runs have used it");

    let backup = "role \"backup\" {\nrepository = \"/a\"\npaths = []\npassword = \"a${generated_secret(\"b\")}\"\n}\n";
    assert_contains(&node.manifest("plan", backup).exits_with(65), "lost with the server");
    node.machine.write(POLICY, "builtins { allow = [\"*\"] }\n");
    let _ = node.manifest("apply", &manifest.replace("\"db\"", "\"new\"")).exits_with(4);
    assert_eq!(node.machine.shell("ls /etc/runtime/secrets"), "");
}

#[test]
fn copy_is_as_private_as_source() {
    let node = ServiceTestMachine::without_init();
    let shell = |script: &str| node.machine.shell(&format!("cd /srv; {script}"));
    let copy = |source: &str| {
        site("file", &format!(r#"path = "/srv/copy"; node_source = "/srv/{source}""#))
    };
    shell("head -c 3000000 /dev/urandom > large; ln -s large link; mkdir -m 700 closed; echo hidden-word > closed/file
        ln -s /etc/shadow planted; chown -h daemon planted; touch denied; ln -s denied alias");
    node.settles(&copy("link"));
    assert_eq!(shell("cmp large copy; stat -c %a copy"), "644\n");
    shell("echo more >> large");
    assert_contains(&node.converges(DELETING), "1 deleted");
    shell("install -o daemon -m 4777 /bin/true copy");
    node.settles(&site("file", r#"path = "/srv/copy"; owner = "root"; mode = "go-w""#));
    assert_eq!(shell("stat -c %a copy"), "755\n");
    assert!(!node.settles(&copy("closed/file")).contains("hidden-word"));
    assert_eq!(shell("cmp closed/file copy; stat -c %a copy"), "600\n");
    let _ = node.manifest("apply", &copy("planted")).exits_with(1);

    let key = resource("file", "key", r#"path = "/srv/key"; content = generated_secret("key")"#);
    let policy = |paths: &str| {
        format!(
            "builtins {{ allow = [\"*\"] }}\ndeny {{ files = [\"/srv/denied\"] }}\nsecret \"key\" {{\nowners = [\"site\"]\nmodules = [\"file\"]\nmode = \"0640\"\npaths = [{paths}]\n}}\n"
        )
    };
    node.machine.write(POLICY, policy("\"/srv/key\""));
    for source in ["denied", "alias", "key"] {
        let output = node.manifest("apply", &(copy(source) + &key));
        assert!(
            matches!(output.code, Some(1 | 4)) && shell("cat copy") == "hidden-word\n",
            "{output}"
        );
    }
    node.machine.write(POLICY, policy("\"/srv/*\""));
    let _ = node
        .manifest(
            "apply",
            &(copy("key").replace("node_source", "mode = \"0644\"\nnode_source") + &key),
        )
        .exits_with(1);
    node.settles(&(copy("key") + &key));
    shell("cmp key copy");
}

#[test]
fn dead_source_stops_no_other_package() {
    let node = ServiceTestMachine::without_init();
    let shell = |script: &str| node.machine.shell(script);
    repositories::make(&node.machine, Manager::Apt);
    let _ = node.converges(&site("package", r#"name = "demo"; ensure = "latest""#));
    repositories::offer(&node.machine, Manager::Apt);
    shell("apt-get update");
    assert_contains(&node.converges(DELETING), "1 deleted");

    shell("dpkg -i /srv/repository/apt/demo_1.0.deb; echo 'Acquire::Retries 0;' > /etc/apt/apt.conf.d/quick
        echo 'deb http://127.0.0.1:1/ ./' > /etc/apt/sources.list.d/dead.list");
    assert_contains(&node.converges(&site("package", r#"name = "other""#)), "Connection refused");
    assert_contains(
        &node.manifest("apply", &site("upgrade", "")).exits_with(3),
        "upgrades are missing",
    );
    assert_eq!(node.machine.read("/usr/share/demo/version"), "2.0\n");

    shell(
        "rm /etc/apt/sources.list.d/dead.list; apt-mark manual $(apt-mark showauto) dpkg; apt-get install needs other; apt-mark auto demo needs other",
    );
    assert!(
        node.settles(&site("upgrade", r#"autoremove = true; exclude = ["needs"]"#))
            .contains("other")
    );
    assert_eq!(shell("cd /usr/share; ls -d demo needs other || true"), "demo\nneeds\n");
}

#[test]
fn owner_of_database_leaves_without_login() {
    let node =
        ServiceTestMachine::without_init_with(crate::services::fixture::APPLICATION_PACKAGES);
    node.machine.shell("pg_ctlcluster 15 main start");
    let owner = site("postgres_role", r#"name = "shop""#)
        + &resource("postgres_database", "it", r#"name = "shop"; owner = "shop""#);
    let closed = resource(
        "postgres_grant",
        "it",
        r#"role = "pg_monitor"; database = "postgres"; privileges = []"#,
    );
    assert_contains(&node.converges(&(owner + &closed)), "still has connect");
    let _ = node.converges(DELETING);
    assert_eq!(node.machine.shell("cd /; runuser -u postgres -- psql shop -Atc \"select rolcanlogin from pg_roles where rolname = 'shop'\""), "f\n");
}

#[test]
fn removed_firewall_restores_earlier_rules() {
    let node = ServiceTestMachine::systemd_with(crate::services::fixture::SERVER_PACKAGES);
    let before = node.machine.shell("nft 'table inet filter { chain input { type filter hook input priority 0; policy drop; tcp dport 9 accept; }; }'; nft list ruleset");
    let rule = resource("firewall_rule", "it", "port = 22");
    let _ = [
        site("firewall", "") + &rule,
        site("firewall", r#"incoming = "reject""#) + &rule,
        DELETING.to_owned(),
    ]
    .map(|manifest| node.converges(&manifest));
    assert_eq!(node.machine.shell("nft list ruleset"), before);
}

#[test]
fn undeclared_membership_is_stuck_until_it_ends() {
    let node = ServiceTestMachine::without_init();
    let (user, group) = (
        site("user", r#"name = "games"; groups = ["sudo"]"#),
        site("group", r#"name = "sudo"; members = ["games"]"#),
    );
    for [first, second] in [[&user, &group], [&group, &user]] {
        let _ = [first, second].map(|manifest| node.manifest("apply", manifest));
        let output = node.manifest("apply", DELETING).exits_with(3);
        assert_contains(&output, "gpasswd --delete games sudo");
        assert_contains(&output, "1 stuck");
        node.machine.shell("gpasswd --delete games sudo");
        let _ = node.manifest("apply", DELETING).success();
    }
}

#[test]
fn undo_leaves_no_set_id_link() {
    let node = ServiceTestMachine::without_init();
    for (edit, other_link) in [("group", "755 root:root\n"), ("owner", "710 mail:root\n")] {
        node.machine.shell("cd /opt; rm -rf a b /var/lib/runtime; cp /bin/true a; ln a b");
        let set_id = r#"path = "/opt/a"; mode = "4710""#;
        let _ = [set_id, &format!("{set_id}; {edit} = \"mail\"")]
            .map(|state| node.converges(&site("file", state)));
        for _ in 0..2 {
            let _ = node.run(&["undo", "--yes"]).success();
        }
        assert_eq!(node.machine.shell("stat -c '%a %U:%G' /opt/b"), other_link);
    }
}

#[test]
fn undo_of_removed_command_runs_once() {
    let node = ServiceTestMachine::without_init();
    let command =
        site("exec", r#"shell = "touch /opt/a"; creates = "/opt/a"; undo = ["/bin/rm", "/opt/a"]"#);
    let _ = [&command, DELETING].map(|manifest| node.converges(manifest));
    node.machine.write("/opt/a", "by hand");
    let _ = node.run(&["undo", "--yes"]).exits_with(3);
    assert_contains(&node.run(&["undo", "--yes"]).exits_with(3), "a later run");
    assert!(node.machine.has("/opt/a"));
}

#[test]
fn foreign_notation_is_accepted_or_refused() {
    let node = ServiceTestMachine::without_init();
    node.machine.write("/srv/script", "echo \\\n a\n");
    for (type_name, attributes, text) in [
        ("file", r#"path = "/srv/c"; content = "c"; force = false"#, "if_missing = true"),
        ("file", r#"path = "/etc/ssh/sshd_config.d/local"; content = "c""#, "ends in `.conf`"),
        (
            "line",
            r#"path = "/srv/c"; pattern = "a"; replacement = "b"; after = "c""#,
            "does not limit",
        ),
        ("setting", r#"path = "/srv/c.ini"; values = { "[a]" = { b = 1 } }"#, "brackets"),
        ("exec", r#"shell = "true"; creates = "/srv/app-*.jar""#, "no pattern"),
        ("exec", r#"command = ["/bin/echo", "hi", ">", "/f"]; always = true"#, "in `shell`"),
        (
            "cron",
            r#"name = "a"; schedule = "@daily"; command = "a"; environment = { PUID = 1000 }"#,
            "PUID=\"1000\"",
        ),
        (
            "block",
            r#"path = "/srv/script"; name = "b"; content = "b"; after_pattern = "^echo""#,
            "would become a part of it",
        ),
        ("user", r#"name = "games"; home = "/srv/games""#, "are not moved"),
    ] {
        assert_contains(&node.manifest("plan", &site(type_name, attributes)), text);
    }
}
