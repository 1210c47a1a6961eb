//! Replacement and deletion of objects that a stranger's type looks up by their id. The guest
//! `bucket` has required attributes and a sensitive credential. The judge is its server: a
//! directory with a file for each bucket.

use runtime_model::digest::ComponentDigest;
use serde_json::Value as Json;
use testkit::guests;
use testkit::machine::MachineOutput;

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

/// A machine with the servers `/srv/one` and `/srv/two`.
struct VolumeFixture {
    node: ServiceTestMachine,
    header: &'static str,
    configuration: &'static str,
}

const DELETE: &str = r#"removed = "delete""#;

const FOREIGN: &str = r#"{"id":"theirs","size":9,"label":null}"#;

const POLICY: &str = r#"
builtins { allow = ["*"] }

secret "token" {
  owners  = ["site"]
  modules = ["bucket"]
  as      = ["plain"]
}

module "bucket" {
  digest = "DIGEST"
  files {
    read  = ["/srv/**"]
    write = ["/srv/*/a", "/srv/*/b", "/srv/*/c", "/srv/*/d"]
    code  = true
  }
  processes {
    run        = [["/srv/one/login", "**"]]
    query      = [["/usr/bin/false"]]
    unconfined = true
  }
}
"#;

const LOGIN: &str = r#"#!/bin/sh
echo "$2 $3" >> /srv/logins
test "$1" = "$(cat /root/token)"
"#;

impl VolumeFixture {
    fn new(header: &'static str) -> Self {
        let node = ServiceTestMachine::without_init();
        node.machine.write("/root/site/bucket.wasm", guests::BUCKET);
        let digest = ComponentDigest::of(guests::BUCKET).to_string();
        let policy = POLICY.replace("DIGEST", &digest);
        node.machine.write("/etc/runtime/policy.hcl", policy);
        node.machine.write("/srv/one/login", LOGIN);
        node.machine.shell("chmod +x /srv/one/login; mkdir /srv/two");
        Self { node, header, configuration: r#"server = "/srv/one""# }
    }

    /// Runs a command on a manifest with these buckets, each with its name in the manifest and its
    /// attributes.
    fn run(&self, command: &str, buckets: &[(&str, &str)]) -> MachineOutput {
        let mut manifest = format!(
            r#"manifest {{
              name = "site"
              {}
            }}
            "#,
            self.header
        );
        if !buckets.is_empty() {
            manifest += &format!(
                r#"configuration "bucket" {{
                  {}
                }}
                "#,
                self.configuration.replace("; ", "\n")
            );
        }
        manifest
            .extend(buckets.iter().map(|(name, attributes)| resource("bucket", name, attributes)));
        self.node.machine.write("/root/site/site.hcl", manifest);
        let limit = if command.starts_with("apply") { "--allow-removals" } else { "" };
        let script = format!(
            "cd /root/site; runtime compile site.hcl -o b.tar --module bucket=bucket.wasm > /dev/null && runtime {command} b.tar {limit}"
        );
        self.node.machine.run(&["sh", "-c", &script])
    }

    /// Applies the bucket `a` with these further attributes.
    fn apply(&self, more: &str) -> MachineOutput {
        self.run("apply", &[("a", &format!(r#"name = "a"; {more}"#))])
    }

    fn id(&self, path: &str) -> Json {
        serde_json::from_str::<Json>(&self.node.machine.read(&format!("/srv/{path}"))).unwrap()["id"].clone()
    }

    fn list(&self) -> String {
        self.node
            .machine
            .shell("cd /srv; find one two -type f ! -name login | sort | xargs")
            .trim()
            .to_owned()
    }
}

#[test]
fn validation_comes_before_deletion() {
    let site = VolumeFixture::new("");
    let _ = site.apply("size = 5").success();
    let id = site.id("one/a");
    // The server does not tell `parent`, so the second check finds nothing to do.
    for change in ["size = 4", r#"size = 5; parent = "p""#] {
        let attributes = format!(r#"name = "a"; validate = "/usr/bin/false"; {change}"#);
        for command in ["plan", "apply"] {
            assert_contains(
                &site.run(command, &[("a", &attributes)]).exits_with(1),
                "validate: `/",
            );
        }
        assert_eq!(site.id("one/a"), id);
    }
}

#[test]
fn foreign_object_stays_until_it_is_adopted() {
    let site = VolumeFixture::new(DELETE);
    let _ = site.apply("size = 5").success();
    site.node.machine.shell("mv /srv/one/a /srv/one/renamed");
    for _ in ["ours has another name", "ours is gone"] {
        site.node.machine.write("/srv/one/a", FOREIGN);
        for change in ["size = 5", r#"size = 9; label = "x""#, r#"size = 9; ensure = "absent""#] {
            assert_contains(&site.apply(change).exits_with(1), "another object has the same name");
        }
        assert_contains(&site.run("apply", &[]).exits_with(3), "another object has the same name");
        assert_eq!(site.node.machine.read("/srv/one/a"), FOREIGN);
        site.node.machine.shell("rm -f /srv/one/renamed");
    }
    assert_contains(
        &site.apply(r#"size = 9; parent = "p""#).exits_with(1),
        "another object has the same name",
    );
    assert_contains(&site.apply("size = 9").success(), "has taken the place of the recorded one");
    assert_contains(&site.apply("size = 9").success(), "no run changes or deletes that object");
    for change in [r#"size = 9; label = "x""#, r#"size = 9; ensure = "absent""#] {
        assert_contains(&site.apply(change).exits_with(1), "adopt = true");
    }
    assert_contains(&site.apply("size = 5").exits_with(1), "adopt = true");
    assert_contains(&site.apply("size = 5; meta { adopt = true }").success(), "replaced");

    site.node.machine.write("/srv/one/a", FOREIGN);
    assert_contains(&site.apply("size = 5; meta { adopt = true }").success(), "replaced");
    site.node.machine.write("/srv/one/a", FOREIGN);
    assert_contains(&site.apply("size = 10; meta { adopt = true }").success(), "updated");
    let _ = site.run("apply", &[]).success();
    assert_eq!(site.list(), "");
}

#[test]
fn rules_follow_inputs() {
    let site = VolumeFixture::new("");
    let _ = site.apply("size = 10").success();
    let mut id = site.id("one/a");
    site.node.machine.shell(r#"sed -i 's/"size":10/"size":20/' /srv/one/a"#);
    for size in ["size = 10", "size = 15"] {
        assert_contains(&site.apply(size).exits_with(1), "only since somebody has changed it");
    }
    for (attributes, replaces) in [
        ("", false),
        (r#"parent = "q""#, true),
        (r#"parent = "Q""#, false),
        ("parent = null", true),
        (r#"tags = { team = "a" }"#, false),
        (r#"tags = { zone = "a" }"#, true),
        (r#"tags = { zone = "a", team = "b" }"#, false),
    ] {
        let applied = site.apply(&format!("size = 20; {attributes}")).success();
        assert_eq!(
            std::mem::replace(&mut id, site.id("one/a")) != id,
            replaces,
            "{attributes}: {applied}"
        );
    }
    assert_contains(
        &site.apply("size = 1; meta { replace = false }").exits_with(1),
        "has `replace = false`",
    );
    assert_eq!(site.id("one/a"), id);
}

#[test]
fn other_name_or_server_replaces() {
    for header in ["", DELETE] {
        let mut site = VolumeFixture::new(header);
        let named = |site: &VolumeFixture, command, name: &str, size: u8| {
            site.run(command, &[("a", &format!(r#"name = "{name}"; size = {size}"#))])
        };
        let _ = named(&site, "apply", "a", 5).success();
        assert_contains(&named(&site, "apply", "A", 5).success(), "1 unchanged");
        assert_contains(&named(&site, "apply", "A", 4).success(), "replaced");
        site.node.machine.write("/srv/one/c", FOREIGN);
        assert_contains(
            &named(&site, "apply", "c", 9).exits_with(1),
            "another object is in the new place",
        );
        assert_eq!(site.list(), "one/a one/c");
        for server in [r#"server = "/srv/one""#, r#"server = "/srv/two""#] {
            site.configuration = server;
            for command in ["plan", "apply"] {
                let output = named(&site, command, "b", 5).success().stdout;
                assert!(
                    output.contains("-/+ bucket.a") && !output.contains("no longer declared"),
                    "{output}"
                );
            }
        }
        assert_eq!(site.list(), "one/c two/b");

        let id = site.id("two/b");
        let _ = site
            .run("apply", &[("a", r#"name = "d"; size = 5"#), ("heir", r#"name = "b"; size = 5"#)])
            .success();
        assert_eq!((site.id("two/b"), site.list().as_str()), (id, "one/c two/b two/d"));
    }
}

#[test]
fn deletion_has_the_current_credential() {
    let mut site = VolumeFixture::new(DELETE);
    let bucket = |name| (name, r#"name = "NAME"; size = 5"#.replace("NAME", name));
    let all = ["a", "b", "c"].map(bucket);
    let all: Vec<(&str, &str)> =
        all.iter().map(|(name, attributes)| (*name, attributes.as_str())).collect();
    for (token, configuration, count) in [
        ("hunter2", r#"server = "/srv/one"; token = "hunter2""#, 3),
        ("hunter3", r#"server = "/srv/one"; token = "hunter3""#, 2),
        ("hunter4", r#"server = "/srv/one"; token = secret("token")"#, 1),
    ] {
        site.node.machine.shell(&format!(
            "umask 077; mkdir -p /etc/runtime/secrets; printf {token} | tee /root/token /etc/runtime/secrets/token"
        ));
        site.configuration = configuration;
        let _ = site.run("apply", &all[..count]).success();
        assert_eq!(site.list().split(' ').count(), count);
    }
    assert_contains(&site.run("plan", &[]).success(), "bucket.a will be deleted");
    site.node.machine.shell("mv /etc/runtime/secrets/token /root/secret");
    for command in ["plan", "apply"] {
        assert_contains(&site.run(command, &[]).exits_with(3), "neither the node nor a declared");
    }
    site.node.machine.shell("mv /root/secret /etc/runtime/secrets/token");
    site.node
        .machine
        .shell(r#"sed -i 's/"label":null/"label":"by hand"/' /srv/one/a; rm /srv/logins"#);
    for change in [r#"size = 5; label = "b""#, "size = 4", r#"size = 4; ensure = "absent""#] {
        let _ = site.apply(change).success();
    }
    let observations =
        site.node.machine.shell(r#"sed 's/Action:://; s/{.*"label":\([^,]*\),.*/\1/' /srv/logins"#);
    assert_eq!(observations, "Update \"by hand\"\nDelete \"b\"\nCreate none\nDelete null\n");
    assert_eq!(site.node.machine.shell("grep -rl hunter /var/lib/runtime || true"), "");
}

#[test]
fn module_stays_as_long_as_its_records() {
    let site = VolumeFixture::new(DELETE);
    let _ = site.apply("size = 5").success();
    site.node.machine.shell(
        r#"cd /etc/runtime; mv policy.hcl /root; echo 'builtins { allow = ["*"] }' > policy.hcl"#,
    );
    assert_contains(
        &site.run("apply", &[]).exits_with(3),
        "a module `bucket` that the policy allows",
    );
    site.node.machine.shell("mv /root/policy.hcl /etc/runtime");
    assert_contains(&site.run("plan", &[]).success(), "bucket.a will be deleted");
    for _ in 0..2 {
        let _ = site.run("apply --again", &[]).success();
        assert_eq!(site.list(), "");
        let _ = site.node.run(&["undo"]).success();
    }
    let _ = site.run("apply --again", &[]).success();
    let _ = site.node.run(&["undo", "--forget"]).success();
    let _ = site.run("apply --full", &[]).success();
    assert_eq!(site.node.machine.shell("ls /var/lib/runtime/modules"), "");
}

#[test]
fn known_replacement_is_planned_beside_pending_input() {
    let site = VolumeFixture::new("");
    let run = |command, label: &str, size: u8| {
        let a = format!(r#"name = "a"; size = 5; label = "{label}""#);
        site.run(
            command,
            &[("a", &a), ("b", &format!(r#"name = "b"; size = {size}; label = bucket.a.shown"#))],
        )
    };
    let _ = run("apply", "one", 5).success();
    let id = site.id("one/b");
    let plan = run("plan --out plan", "two", 4).success();
    for text in ["bucket.b will be replaced", "size = 5 -> 4", "reads `bucket.a.shown`"] {
        assert_contains(&plan, text);
    }
    assert_eq!(site.node.run(&["show", "/root/site/plan"]).success().stdout, plan.stdout);
    let _ = run("apply --plan plan", "two", 4).success();
    assert!(site.id("one/b") != id && site.node.machine.read("/srv/one/b").contains("two"));

    let _ = run("plan --out plan", "three", 4).success();
    site.node.machine.shell(r#"sed -i 's/"size":4/"size":3/' /srv/one/b"#);
    assert_contains(
        &run("apply --plan plan", "three", 4).exits_with(1),
        "the saved plan does not have this change of `size`",
    );
}

#[test]
fn saved_plan_names_the_object() {
    let site = VolumeFixture::new("");
    let absent = [("a", r#"name = "a"; size = 9; ensure = "absent""#)];
    site.node.machine.write("/srv/one/a", FOREIGN);
    let _ = site.run("plan --out plan", &absent).success();
    site.node.machine.write("/srv/one/a", FOREIGN.replace("theirs", "newer"));
    assert_contains(
        &site.run("apply --plan plan", &absent).exits_with(1),
        "made for another object",
    );
    assert_eq!(site.list(), "one/a");

    let _ = site.run("apply", &absent).success();
    site.node.machine.write("/srv/one/a", FOREIGN);
    assert_contains(&site.apply("size = 5").exits_with(1), "no run of this node created it");
    for attributes in [
        "size = 9; meta { adopt = true }",
        r#"size = 9; label = "a""#,
        r#"size = 9; label = "a"; parent = "p""#,
    ] {
        for command in ["plan --out plan", "apply --plan plan"] {
            let _ = site.run(command, &[("a", &format!(r#"name = "a"; {attributes}"#))]).success();
        }
    }
}

#[test]
fn killed_creation_owns_no_object() {
    let mut site = VolumeFixture::new(DELETE);
    site.configuration = r#"server = "/srv/one"; token = "hunter2""#;
    let killed = |attributes: &str, written: &str| {
        let login = format!(
            "#!/bin/sh\ncase $2 in *Create) echo '{written}' > /srv/one/a; pkill -KILL -f 'runtime [a]pply'; sleep 9; esac\n"
        );
        site.node.machine.write("/srv/one/login", login);
        assert_ne!(site.apply(attributes).code, Some(0));
        site.node.machine.write("/srv/one/login", "#!/bin/sh\n");
    };
    killed(r#"size = 9; parent = "p""#, &FOREIGN.replace("theirs", "ours"));
    assert_contains(&site.apply(r#"size = 9; parent = "p""#).success(), "killed run may have");
    assert_contains(&site.apply(r#"size = 9; parent = "q""#).exits_with(1), "adopt = true");
    let adopted = site.apply(r#"size = 9; parent = "q"; meta { adopt = true }"#).success();
    assert_contains(&adopted, "replaced");
    killed("size = 5", FOREIGN);
    assert_contains(&site.apply("size = 5").exits_with(1), "no run of this node created it");
    assert_eq!(site.id("one/a"), "theirs");
    // Only the next run may take an object for that of the interrupted one.
    site.node.machine.write("/srv/one/a", FOREIGN.replace('9', "5"));
    assert_contains(&site.apply("size = 5").success(), "no run of this node created the object");
}

#[test]
fn record_follows_its_object() {
    for header in ["", DELETE] {
        let site = VolumeFixture::new(header);
        let apply = |names: &[(&str, &str)], more: &str| {
            let all: Vec<_> = names
                .iter()
                .map(|(label, name)| (*label, format!(r#"name = "{name}"; size = 5; {more}"#)))
                .collect();
            site.run(
                "apply",
                &all.iter()
                    .map(|(label, attributes)| (*label, attributes.as_str()))
                    .collect::<Vec<_>>(),
            )
            .success()
        };
        let _ = apply(&[("x", "a"), ("y", "b"), ("z", "c")], "");
        assert_contains(&apply(&[("x", "b"), ("y", "a"), ("z", "c")], ""), "3 unchanged");
        let shifted = apply(&[("x", "a"), ("y", "c")], r#"parent = "p""#);
        assert!(
            shifted.stdout.contains("2 replaced") && shifted.stdout.contains("/srv/one/b"),
            "{shifted}"
        );
        assert_eq!(
            site.list(),
            if header.is_empty() { "one/a one/b one/c" } else { "one/a one/c" }
        );

        let renamed = [("v", "a"), ("w", "c")];
        let _ = apply(&renamed, r#"parent = "p""#);
        let _ = site.node.run(&["undo"]).success();
        assert_contains(&apply(&renamed, r#"parent = "p"; label = "again""#), "2 replaced");
    }
}

#[test]
fn refused_move_leaves_the_object_ours() {
    for drops in [false, true] {
        let mut site = VolumeFixture::new(DELETE);
        site.node.machine.write("/root/token", "hunter2");
        let first = r#"server = "/srv/one"; token = "hunter2""#;
        site.configuration = first;
        let _ = site.apply("size = 5").success();
        site.configuration = r#"server = "/srv/two"; token = "hunter3""#;
        assert_contains(
            &site.apply("size = 5").exits_with(1),
            "the old server would get the credentials of the new one",
        );
        site.configuration = first;
        if !drops {
            assert_contains(&site.apply("size = 4").success(), "1 replaced");
        }
        let _ = site.run("apply", &[("b", r#"name = "b"; size = 5"#)]).success();
        assert_eq!(site.list(), "one/b");
    }
}

#[test]
fn shared_object_passes_on_only_with_its_id() {
    let site = VolumeFixture::new(DELETE);
    let _ = site.apply("size = 9").success();
    site.node.machine.write("/srv/one/a", FOREIGN);
    let other = |edit: &str| {
        let compile = "runtime compile other.hcl -o other.tar --module bucket=bucket.wasm";
        site.node.machine.shell(&format!(
            "cd /root/site; {edit}; {compile}; runtime apply other.tar --allow-removals"
        ))
    };
    other(r#"sed 's/"site"/"other"/' site.hcl > other.hcl"#);
    let _ = site.run("apply", &[]).success();
    other("sed -i '5,$d' other.hcl");
    assert_eq!(site.list(), "one/a");
}

#[test]
fn validator_of_foreign_module_finds_secret_files_empty() {
    let site = VolumeFixture::new("");
    site.node
        .machine
        .write("/usr/bin/peek", "#!/bin/sh\ntest -s /etc/passwd && ! grep -q root /etc/shadow\n");
    site.node.machine.shell("chmod +x /usr/bin/peek; sed -i s/false/peek/ /etc/runtime/policy.hcl");
    let _ = site.apply(r#"size = 5; validate = "/usr/bin/peek""#).success();
}

#[test]
fn validator_of_foreign_module_finds_planned_secrets_empty() {
    let site = VolumeFixture::new("");
    site.node.machine.write("/usr/bin/peek", "#!/bin/sh\n! grep -q hunter2 /srv/secret\n");
    site.node.machine.shell("chmod +x /usr/bin/peek; sed -i s/false/peek/ /etc/runtime/policy.hcl");
    site.node.compile(&format!(
        r#"module "bucket" {{ source = "./bucket.wasm" }}
        configuration "bucket" {{ server = "/srv/one" }}
        {}{}"#,
        resource("file", "a", r#"path = "/srv/secret"; content = sensitive("hunter2")"#),
        resource(
            "bucket",
            "a",
            r#"name = "a"; size = 5; validate = "/usr/bin/peek"; meta { require = [file.a] }"#
        ),
    ));
    for command in ["plan", "apply"] {
        let _ = site.node.site(command).exits_with(2);
    }
}
