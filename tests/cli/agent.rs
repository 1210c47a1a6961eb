//! Releases in a directory, and runs of the agent. `services::agent` has the servers and the timer.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use insta::assert_snapshot;
use runtime_signing::{ModuleMetadata, Purpose, SecretKey, Version};
use serde_json::Value as Json;
use testkit::{ALLOW_BUILTINS, CommandOutput, TestNode, guests};

use crate::cli::node;

/// A node with the keys `ops` and `thief`. Its policy lets `ops` assign `site`.
struct Agent(TestNode);

impl std::ops::Deref for Agent {
    type Target = TestNode;

    fn deref(&self) -> &TestNode {
        &self.0
    }
}

fn motd(text: &str) -> String {
    format!("resource \"file\" \"motd\" {{\n  path = \"/etc/motd\"\n  content = \"{text}\"\n}}\n")
}

impl Agent {
    fn new() -> Self {
        let agent = Self(node());
        let _ = ["ops", "thief"].map(|name| agent.run(&["key", "new", name]).success());
        agent.trust("ops", "");
        agent.configure("");
        agent
    }

    fn key(&self, name: &str) -> String {
        self.read(&format!("{name}.pub")).lines().nth(1).unwrap().to_owned()
    }

    fn trust(&self, name: &str, rules: &str) {
        let signer = format!(
            "signer \"{name}\" {{\n key = \"{}\"\n may = [\"assign\", \"modules\"]\n owners = [\"site\"]\n}}",
            self.key(name)
        );
        self.write("policy.hcl", format!("{ALLOW_BUILTINS}\n{signer}\n{rules}"));
    }

    fn configure(&self, settings: &str) {
        self.write("agent.hcl", format!("from = {:?}\n{settings}\n", self.path("stable")));
    }

    fn typed(&self, line: &str) -> CommandOutput {
        let mut output = self.run(&Vec::from_iter(line.split_whitespace()));
        for name in ["ops", "thief"] {
            [&mut output.stdout, &mut output.stderr]
                .into_iter()
                .for_each(|text| *text = text.replace(&self.key(name), &format!("[{name}]")));
        }
        output
    }

    #[track_caller]
    fn push_with(&self, manifest: &str, options: &str) {
        self.write("site.hcl", manifest);
        let _ = self.typed("compile site.hcl -o site.tar").success();
        let _ = self.typed(&format!("bundle push site.tar {options}")).success();
    }

    #[track_caller]
    fn push(&self, manifest: &str) {
        self.push_with(manifest, "./stable --key ops.key");
    }

    fn run_agent_with(&self, options: &str) -> CommandOutput {
        self.typed(&format!("agent run --config agent.hcl --root root --state-dir state --policy policy.hcl {options}"))
    }

    fn run_agent(&self) -> CommandOutput {
        self.run_agent_with("")
    }

    /// Checks that the agent exits with `code`, prints `reason`, and still repairs drift towards `motd`.
    #[track_caller]
    fn assert_keeps(&self, motd: &str, code: i32, reason: &str) {
        self.write("root/etc/motd", "drift");
        let output = self.run_agent().exits_with(code);
        assert!(output.stderr.contains(reason), "{output}");
        assert_eq!(self.read("root/etc/motd"), motd, "{output}");
    }

    /// Returns the file of the first blob whose media type has `word`.
    fn blob(&self, word: &str) -> PathBuf {
        let manifest: Json = serde_json::from_str(&self.read("stable/release.json")).unwrap();
        let mut all = manifest["layers"].as_array().unwrap().iter().chain([&manifest["config"]]);
        let found = all.find(|blob| blob["mediaType"].as_str().unwrap().contains(word)).unwrap();
        self.path("stable/blobs").join(&found["digest"].as_str().unwrap()["sha256:".len()..])
    }

    /// Replaces the assignment, as somebody with access to the server could.
    fn replace_assignment(&self, text: &str) {
        let digest = runtime_bundle::PartDigest::of(text.as_bytes());
        self.write(&format!("stable/blobs/{}", digest.hex()), text);
        let mut manifest: Json = serde_json::from_str(&self.read("stable/release.json")).unwrap();
        (manifest["config"]["digest"], manifest["config"]["size"]) =
            (digest.to_string().into(), text.len().into());
        self.write("stable/release.json", manifest.to_string());
    }

    /// Lets `ops` sign a changed assignment.
    fn forge(&self, change: impl FnOnce(&mut Json)) {
        let text = fs::read_to_string(self.blob("assignment")).unwrap();
        let mut assignment = serde_json::from_str(text.lines().next().unwrap()).unwrap();
        change(&mut assignment);
        let line = format!("{assignment}\n");
        self.replace_assignment(&format!(
            "{line}{}",
            self.secret_key().sign(Purpose::Assignment, line.as_bytes())
        ));
    }

    fn secret_key(&self) -> SecretKey {
        SecretKey::parse(&self.read("ops.key"), || None).unwrap()
    }
}

#[test]
fn release_is_pushed_applied_and_pulled() {
    let agent = Agent::new();
    agent.push(&motd("one"));
    assert_snapshot!(agent.run_agent(), @"
    exit 0
    --- stdout
    site: release 1 of `stable`
    apply of site

      + file.motd created: /etc/motd

    apply: 1 created
    ");
    let pull = format!("bundle pull ./stable --signer {} -o pulled.tar", agent.key("ops"));
    assert!(
        agent
            .typed(&pull)
            .success()
            .stdout
            .starts_with("verified release 1 of `stable`, valid until")
    );
    assert_eq!(
        fs::read(agent.path("pulled.tar")).unwrap(),
        fs::read(agent.path("site.tar")).unwrap()
    );
    let _ =
        agent.typed(&format!("bundle pull ./stable --signer {}", agent.key("thief"))).exits_with(4);
    assert!(agent.typed("history").stdout.contains("agent (release 1)"));
    assert!(
        agent
            .typed("agent status --state-dir state")
            .stdout
            .contains("site: keeps to release 1 of `stable`")
    );

    fs::remove_dir_all(agent.path("stable")).unwrap();
    agent.assert_keeps("one", 74, "has no release");
}

#[test]
fn hostile_registry_only_delays() {
    let agent = Agent::new();
    agent.push(&motd("one"));
    let first = agent.read("stable/release.json");
    agent.push(&motd("two"));
    let second = agent.read("stable/release.json");
    let _ = agent.run_agent().success();
    let refuses = |reason: &str| {
        agent.assert_keeps("two", 4, reason);
        agent.write("stable/release.json", &second);
    };

    agent.write("stable/release.json", &first);
    refuses("release 1 of `stable` is older than release 2");

    agent.push(&motd("evil"));
    let mut pack = fs::read(agent.blob("pack")).unwrap();
    pack[20] ^= 1;
    fs::write(agent.blob("pack"), &pack).unwrap();
    agent.assert_keeps("two", 4, "a byte was changed");
    fs::write(agent.blob("pack"), &pack[..pack.len() / 2]).unwrap();
    refuses("ends in the middle");

    agent.push(&motd("evil"));
    agent.replace_assignment(
        &fs::read_to_string(agent.blob("assignment"))
            .unwrap()
            .replace("\"number\":3", "\"number\":9"),
    );
    refuses("its signature does not match");
    agent.push_with(&motd("evil"), "./stable --key thief.key --number 3");
    assert!(
        agent
            .typed("bundle renew ./stable --key ops.key")
            .exits_with(4)
            .stderr
            .contains("another key")
    );
    refuses("signed by another key, [thief]");
    agent.push_with(&motd("evil"), "./stable --key ops.key --channel testing --number 3");
    refuses("is not for this node, which follows `stable`");
    agent.write("stable/release.json", "<html>");
    refuses("no valid OCI manifest");

    agent.write("stable/release.json", &first);
    let _ = [0; 2].map(|_| agent.typed("bundle renew ./stable --key ops.key").success());
    refuses("release 1 of `stable` is older than release 2");
    agent.push(&motd("evil"));
    agent.forge(|assignment| assignment["expires"] = 1.into());
    refuses("has expired");
    agent.push(&format!("manifest {{ name = \"base\" }}\n{}", motd("evil")));
    agent.assert_keeps("two", 4, "may not assign the manifest `base`");
    agent.forge(|assignment| assignment["bundles"][0]["owner"] = "site".into());
    refuses("is not the one that its release describes");

    agent.assert_keeps("two", 0, "");
}

#[test]
fn next_key_takes_over_from_a_stolen_one() {
    let agent = Agent::new();
    agent.trust("thief", "");
    agent.push_with(&motd("stolen"), "./stable --key thief.key --number 9000000000");
    let _ = agent.run_agent().success();
    agent.trust("ops", "");
    agent.assert_keeps("drift", 4, "another key");
    assert!(
        agent
            .typed("bundle push site.tar ./stable --key ops.key")
            .exits_with(4)
            .stderr
            .contains("--number")
    );
    agent.push_with(&motd("ours"), "./stable --key ops.key --number 2");
    agent.assert_keeps("ours", 0, "");
}

#[test]
fn leaver_in_failing_release_stays_out() {
    let agent = Agent::new();
    let keys = |name: &str| {
        motd(&format!("ssh-ed25519 AAAA{name}")).replace("/etc/motd", "/etc/authorized_keys")
    };
    agent.push(&keys("leaver"));
    let _ = agent.run_agent().success();
    let broken = motd("").replace("\"motd\"", "\"broken\"").replace("/etc/", "/missing/");
    agent.push(&(keys("heir") + &broken));
    for code in [1, 3, 3] {
        let output = agent.run_agent().exits_with(code);
        assert_eq!(agent.read("root/etc/authorized_keys"), "ssh-ed25519 AAAAheir", "{output}");
    }

    // The next failing release is still rolled back.
    agent.push(&(keys("heir") + &motd("two").replace("\"motd\"", "\"other\"") + &broken));
    let output = agent.run_agent().exits_with(1);
    assert!(output.stdout.contains("; rolled back"), "{output}");
    assert_eq!(agent.read("root/etc/authorized_keys"), "ssh-ed25519 AAAAheir");
}

#[test]
fn only_a_newer_release_gives_back_what_a_hotfix_has_revoked() {
    let agent = Agent::new();
    let keys = |name: &str| {
        motd(&format!("ssh-ed25519 AAAA{name}")).replace("/etc/motd", "/etc/authorized_keys")
    };
    agent.push(&keys("stolen"));
    let _ = agent.run_agent().success();
    agent.write("site.hcl", keys("heir"));
    let _ = agent.typed("apply site.hcl").success();

    let output = agent.run_agent().exits_with(4);
    assert!(output.stderr.contains("`runtime agent run` with `--allow-older`"), "{output}");
    assert_eq!(agent.read("root/etc/authorized_keys"), "ssh-ed25519 AAAAheir");

    agent.push(&(keys("stolen") + &motd("two").replace("\"motd\"", "\"other\"")));
    let _ = agent.run_agent().success();
    assert_eq!(agent.read("root/etc/authorized_keys"), "ssh-ed25519 AAAAstolen");
}

#[test]
fn release_from_before_a_hotfix_gives_nothing_back() {
    let keys = |name: &str| {
        motd(&format!("ssh-ed25519 AAAA{name}")).replace("/etc/motd", "/etc/authorized_keys")
    };
    let other =
        |path: &str| motd("two").replace(r#""motd""#, r#""other""#).replace("/etc/motd", path);
    let with_hotfix = |withheld: Option<String>| {
        let agent = Agent::new();
        agent.push(&keys("stolen"));
        let _ = agent.run_agent().success();
        withheld.iter().for_each(|manifest| agent.push(manifest));
        agent.write("site.hcl", keys("heir"));
        let _ = agent.typed("apply site.hcl").success();
        agent
    };
    let assert_stays_revoked = |agent: &Agent| {
        for _ in 0..2 {
            let output = agent.run_agent();
            assert_eq!(agent.read("root/etc/authorized_keys"), "ssh-ed25519 AAAAheir", "{output}");
        }
    };

    assert_stays_revoked(&with_hotfix(Some(keys("stolen") + &other("/etc/other"))));

    // The release with the hotfix seems to cut the node off, so the agent returns to the first release.
    let agent = with_hotfix(None);
    std::os::unix::fs::symlink("../stable", agent.path("root/stable")).unwrap();
    agent.write("agent.hcl", format!("from = {:?}", agent.path("root/stable")));
    let link = r#"resource "file" "source" {
  path   = "/stable"
  ensure = "symlink"
  target = "../nowhere"
}"#;
    agent.push(&(keys("heir") + link));
    assert_stays_revoked(&agent);
}

#[test]
fn failed_release_is_taken_back_and_not_tried_again() {
    let agent = Agent::new();
    let broken = motd("two")
        + "resource \"file\" \"b\" {\n  path = \"/srv/b\"\n  content = file.motd.path\n}\n";
    agent.push(&motd("one"));
    let _ = agent.run_agent().success();
    agent.push(&broken);
    assert!(agent.run_agent().exits_with(1).stdout.contains("; rolled back"));
    agent.assert_keeps("one", 3, "was rolled back on this node");
    assert!(agent.typed("history --limit 1").stdout.contains("because `file.b` has failed"));
    let _ = agent.typed("bundle renew ./stable --key ops.key").success();
    agent.assert_keeps("one", 3, "was rolled back on this node");
    agent.write("root/srv/.keep", "");
    agent.push(&broken);
    agent.assert_keeps("two", 0, "");

    // The agent respects an undo by hand.
    agent.push(&motd("three"));
    let _ = agent.run_agent().success();
    let _ = agent.typed("undo --policy policy.hcl").success();
    agent.push(&broken.replace("/srv/b", "/none/b"));
    let _ = agent.run_agent().exits_with(1);
    assert_eq!(agent.read("root/etc/motd"), "two");
    agent.push(&motd("three"));
    agent.assert_keeps("drift", 3, "was rolled back on this node");
    let _ = agent.run_agent_with("--again").success();
    assert_eq!(fs::read_dir(agent.path("state/agent/revisions")).unwrap().count(), 1);
}

#[test]
fn key_of_another_team_takes_no_manifest_away() {
    let agent = Agent::new();
    agent.trust(
        "ops",
        &format!(
            "signer \"web\" {{\n key = \"{}\"\n may = [\"assign\"]\n owners = [\"web\"]\n}}",
            agent.key("thief")
        ),
    );
    let of_web = || {
        agent.push_with(
            "manifest { name = \"web\" }",
            "./stable --key thief.key --number 9000000000",
        )
    };
    of_web();
    let _ = agent.run_agent().success();
    fs::remove_dir_all(agent.path("stable")).unwrap();
    agent.write("policy.hcl", agent.read("policy.hcl").replace("[\"site\"]", "[\"*\"]"));
    agent.push(&motd("one"));
    agent.assert_keeps("one", 0, "");
    of_web();
    agent.assert_keeps("one", 4, "may not assign the manifest `site`");

    agent.push_with("manifest { name = \"web\" }", "./stable --key ops.key --number 2");
    for _ in 0..2 {
        agent.assert_keeps("drift", 3, "`site` is no longer assigned");
    }
    let _ = agent.typed("disown site").success();
    let _ = agent.run_agent().success();
}

#[test]
fn agent_rejects_older_release_of_second_signer() {
    let agent = Agent::new();
    let narrow = agent.read("policy.hcl");
    let wide = format!(
        "signer \"all\" {{\n key = \"{}\"\n may = [\"assign\"]\n owners = [\"*\"]\n}}",
        agent.key("thief")
    );
    agent.write("policy.hcl", narrow + &wide);

    // The key `ops` may not assign `base`, so it could not have signed this release.
    agent.write("base.hcl", "manifest { name = \"base\" }");
    let _ = agent.typed("compile base.hcl -o base.tar").success();
    agent.push_with(&motd("old"), "base.tar ./stable --key thief.key");
    fs::rename(agent.path("stable"), agent.path("withheld")).unwrap();

    agent.push(&motd("new"));
    agent.assert_keeps("new", 0, "");

    fs::remove_dir_all(agent.path("stable")).unwrap();
    fs::rename(agent.path("withheld"), agent.path("stable")).unwrap();
    agent.assert_keeps("new", 4, "is older than release");

    // The newer release still counts once its key is removed. Without that key, the agent repairs nothing.
    agent.write("policy.hcl", format!("{ALLOW_BUILTINS}\n{wide}"));
    assert!(agent.run_agent().exits_with(4).stderr.contains("is older than release"));
    assert_eq!(agent.read("root/etc/motd"), "new");
}

#[test]
fn labels_select_and_report_mode_changes_nothing() {
    let agent = Agent::new();
    for group in ["web", "db"] {
        agent.write("site.hcl", motd(group));
        let _ = agent.typed(&format!("compile site.hcl -o {group}.tar")).success();
    }
    let _ = agent.typed("bundle push web.tar db.tar ./stable --key ops.key").exits_with(64);
    let _ = agent.typed("bundle push web=web.tar db=db.tar ./stable --key ops.key").success();
    agent.assert_keeps("drift", 3, "has no bundle for the labels and facts of this node");
    agent.configure("labels = [\"db\"]\nreport_only = true");
    agent.assert_keeps("drift", 2, "");
    agent.configure("labels = [\"db\"]");
    agent.assert_keeps("db", 0, "");
    agent.configure("labels = [\"db\", \"web\"]");
    agent.assert_keeps("db", 4, "two bundles of `site` for this node");
}

#[test]
fn bundle_with_a_secret_is_not_published() {
    let agent = Agent::new();
    agent.write("site.hcl", motd("${sensitive(\"hunter2\")}"));
    let _ = agent.typed("compile site.hcl -o site.tar").success();
    assert_snapshot!(agent.typed("bundle push site.tar ./stable --key ops.key"), @r#"
    exit 4
    --- stderr
    refused: `site.tar` has sensitive values, such as `file.motd/content`, and every node can read a release
    hint: put each secret into `/etc/runtime/secrets` on its nodes, and read it with `secret("NAME")`
    "#);
    assert!(!agent.path("stable").exists());
}

#[test]
fn node_checks_signer_version_and_requests_of_a_module() {
    const SITE: &str = "module \"refreshable\" { source = \"./it.wasm\" }\nresource \"refreshable\" \"a\" { path = \"/srv/a\" }\n";
    let agent = Agent::new();
    agent.write("root/srv/.keep", "");
    agent.trust("ops", "module \"refreshable\" {\n signer = \"ops\"\n files {\n read = [\"/srv/**\"]\n write = [\"/srv/**\"]\n }\n}\n");
    let push = |signing: &str, options: &str, text: &str| {
        agent.write("it.wasm", guests::REFRESHABLE);
        if !signing.is_empty() {
            let _ = agent.typed(&format!("module sign it.wasm {signing}")).success();
        }
        agent.push_with(&(motd(text) + SITE), &format!("./stable --key ops.key {options}"));
    };
    push("1.1.0 --key ops.key", "", "one");
    agent.assert_keeps("one", 0, "");
    push("1.2.0 --key ops.key", "", "two");
    agent.assert_keeps("two", 0, "");
    for (signing, reason) in [
        ("1.1.0 --key ops.key", "has the version 1.1.0, but this node has already run 1.2.0"),
        ("1.3.0 --key thief.key", "is signed by another key, [thief]"),
        ("", "has no signature"),
    ] {
        push(signing, "", "evil");
        agent.assert_keeps("two", 4, reason);
    }

    // No compiler of ours takes these modules, so the bundle is put together by hand.
    let key = agent.secret_key();
    let metadata = ModuleMetadata {
        name: "refreshable".parse().unwrap(),
        requests: [].into(),
        signer: key.public_key(),
        version: Version::new(2, 0, 0),
    };
    let lying = metadata.sign(guests::REFRESHABLE, &key);
    let mut changed = lying.clone();
    changed[1_000] ^= 1;
    for (module, reason) in
        [(lying, "is not true: it leaves out the request `files"), (changed, "a byte was changed")]
    {
        testkit::replace_component(
            &agent.path("site.tar"),
            &agent.path("forged.tar"),
            guests::REFRESHABLE,
            &module,
        );
        let _ = agent.typed("bundle push forged.tar ./stable --key ops.key").success();
        agent.assert_keeps("two", 4, reason);
        agent.write("it.wasm", module);
        let _ = agent.typed("module inspect it.wasm").exits_with(4);
    }
    push("1.1.0 --key ops.key", "--allow-older", "back");
    agent.assert_keeps("back", 0, "");
    agent.write("state/module-versions", "{");
    push("1.0.0 --key ops.key", "", "evil");
    assert!(agent.run_agent().exits_with(74).stderr.contains("module-versions"));
}

#[test]
fn fetched_release_is_not_applied_once_it_is_refused() {
    let agent = Agent::new();
    agent.push(&motd("one"));
    let _ = agent.run_agent().success();
    agent.push(&motd("two"));
    agent.configure("report_only = true");
    let _ = agent.run_agent().exits_with(2);
    agent.configure("channel = \"other\"");
    agent.assert_keeps("one", 4, "is not for this node");
}

#[test]
fn failed_release_is_taken_back_as_a_whole() {
    let agent = Agent::new();
    agent.write("policy.hcl", agent.read("policy.hcl").replace("[\"site\"]", "[\"*\"]"));
    let push = |text: &str, path: &str| {
        let second =
            motd("b").replace("/etc/motd", "/etc/b").replace("\"b\"", &format!("\"{text}\""));
        let last = format!(
            "resource \"file\" \"c\" {{\n  path = \"{path}\"\n  content = file.motd.path\n}}\n"
        );
        agent.write("other.hcl", second + &last);
        let _ = agent.typed("compile other.hcl -o other.tar").success();
        agent.push_with(&motd(text), "all=other.tar ./stable --key ops.key");
    };
    push("one", "/etc/c");
    let _ = agent.run_agent().success();
    push("two", "/none/c");
    let _ = agent.run_agent().exits_with(1);
    assert_eq!([agent.read("root/etc/motd"), agent.read("root/etc/b")], ["one", "one"]);
    agent.assert_keeps("one", 3, "was rolled back on this node");
    push("three", "/etc/c");
    agent.assert_keeps("three", 0, "");
}

#[test]
fn role_chooses_no_plain_registry() {
    let agent = Agent::new();
    agent.write("a/main.hcl", "module \"note\" { source = \"oci+http://127.0.0.1:9/note:1\" }");
    agent.write("site.hcl", "role \"a\" { source = \"./a\" }");
    assert!(agent.typed("fetch site.hcl").exits_with(4).stderr.contains("needs TLS"));
}

#[test]
fn release_with_many_manifests_is_never_applied_in_part() {
    let agent = Agent::new();
    let policy = agent.read("policy.hcl").replace("[\"site\"]", "[\"*\"]");
    agent.write("policy.hcl", policy + "undo { runs = 1 }\ndeny { files = [\"/etc/denied\"] }");
    let push = |manifests: &[(&str, &str)]| {
        for (name, file) in manifests {
            agent.write(
                &format!("{name}.hcl"),
                motd(file).replace("/etc/motd", &format!("/etc/{file}")),
            );
            let _ = agent.typed(&format!("compile {name}.hcl -o {name}.tar")).success();
        }
        let bundles = String::from_iter(manifests.iter().map(|(name, _)| format!("{name}.tar ")));
        let _ = agent.typed(&format!("bundle push {bundles} ./stable --key ops.key")).success();
    };
    push(&[("a", "a1"), ("b", "b1"), ("c", "c1"), ("site", "motd")]);
    let _ = agent.run_agent().success();
    for manifests in
        [[("a", "a2"), ("b", "b2"), ("new", "denied")], [("c", "denied"), ("a", "a3"), ("b", "b3")]]
    {
        push(&manifests);
        for _ in 0..2 {
            agent.write("root/etc/motd", "drift");
            let output = agent.run_agent();
            let has_new_file = ["a2", "b2", "a3", "b3"]
                .iter()
                .any(|name| agent.path("root/etc").join(name).exists());
            assert!(!has_new_file && agent.read("root/etc/motd") == "motd", "{output}");
        }
    }
    push(&[("a", "a1"), ("b", "b1"), ("c", "c1")]);
    assert!(agent.run_agent().exits_with(3).stderr.contains("`site` is no longer assigned"));
}

#[test]
fn repair_respects_what_a_person_has_done() {
    let agent = Agent::new();
    agent.push(&motd("one"));
    let _ = agent.run_agent().success();
    let _ = agent.typed("undo --policy policy.hcl").success();
    let _ = agent.run_agent().exits_with(3);
    let _ = agent.typed("apply site.tar --again --policy policy.hcl").success();
    agent.assert_keeps("one", 0, "");
    agent.write("site.hcl", "manifest { serial = 5 }\n".to_owned() + &motd("hotfix"));
    let _ = agent.typed("apply site.hcl --policy policy.hcl").success();
    agent.assert_keeps("drift", 4, "--allow-older");
}

#[test]
fn agent_refuses_settings_that_others_can_write() {
    let agent = Agent::new();
    agent.push(&motd("one"));
    fs::set_permissions(agent.path("agent.hcl"), fs::Permissions::from_mode(0o666)).unwrap();
    assert_snapshot!(agent.run_agent(), @r"
    exit 65
    --- stderr
    error: cannot use `agent.hcl`: the directory `$TEST` is not safe to use: `$TEST/agent.hcl` can be written by other users; check that nobody has changed the settings. The file and every directory from `/` down must belong to root or to you, and be writable only by its owner
    ");
    assert!(!agent.path("root/etc/motd").exists());
}

#[test]
fn release_that_cuts_the_node_off_is_undone() {
    let agent = Agent::new();
    let link = |target: &str| {
        format!(
            "resource \"file\" \"source\" {{\n path = \"/stable\"\n ensure = \"symlink\"\n target = \"{target}\"\n}}\n"
        )
    };
    std::os::unix::fs::symlink("../stable", agent.path("root/stable")).unwrap();
    agent.write("agent.hcl", format!("from = {:?}", agent.path("root/stable")));
    agent.push(&(motd("one") + &link("../stable")));
    let _ = agent.run_agent().success();
    agent.push(&(motd("two") + &link("../nowhere")));
    assert!(agent.run_agent().exits_with(3).stderr.contains("has cut this node off"));
    agent.assert_keeps("one", 3, "was rolled back on this node");
}

#[test]
fn silent_source_brings_no_revoked_key_back() {
    let agent = Agent::new();
    let release = |name: &str, target: &str| {
        let link = format!(
            "resource \"file\" \"source\" {{\n path = \"/stable\"\n ensure = \"symlink\"\n target = \"{target}\"\n}}\n"
        );
        link + &motd(&format!("ssh-ed25519 AAAA{name}"))
            .replace("/etc/motd", "/etc/authorized_keys")
    };
    std::os::unix::fs::symlink("../stable", agent.path("root/stable")).unwrap();
    agent.write("agent.hcl", format!("from = {:?}", agent.path("root/stable")));
    agent.push(&release("leaver", "../stable"));
    let _ = agent.run_agent().success();

    agent.push(&release("heir", "../nowhere"));

    for _ in 0..2 {
        let output = agent.run_agent().exits_with(3);
        assert_eq!(agent.read("root/etc/authorized_keys"), "ssh-ed25519 AAAAheir", "{output}");
    }

    // After an hour, the node tries the release again.
    let mut state: Json = serde_json::from_str(&agent.read("state/agent/state.json")).unwrap();
    state["manifests"][0]["held_until"] = 0.into();
    agent.write("state/agent/state.json", state.to_string());
    let output = agent.run_agent();
    assert!(output.stderr.contains("has cut this node off"), "{output}");
}

#[test]
fn full_room_for_copies_brings_no_revoked_key_back() {
    let file = |name: &str, content: &str, earlier: &str| {
        format!(
            r#"resource "file" "{name}" {{
  path    = "/etc/{name}"
  content = "{content}"
  meta {{ require = [{earlier}] }}
}}
"#
        )
    };
    let failing = file("last", "", "file.peers").replace("/etc/last", "/missing/last");

    // The first has a copy, which the rollback must not prune. The second gets no copy.
    for name in ["/etc/authorized_keys", "/etc/wg0.conf"] {
        let agent = Agent::new();
        agent.trust("ops", r#"undo { size = "1MiB" }"#);
        let release = |key: &str| {
            let peers = file("peers", &format!("ssh-ed25519 AAAA{key}"), "file.profile");
            file("profile", key, "") + &peers.replace("/etc/peers", name)
        };
        agent.push(&release("leaver"));
        let _ = agent.run_agent().success();
        agent.write("root/etc/profile", "a".repeat(1 << 20));

        agent.push(&(release("heir") + &failing));

        for _ in 0..2 {
            let output = agent.run_agent();
            assert_eq!(agent.read(&format!("root{name}")), "ssh-ed25519 AAAAheir", "{output}");
        }
    }
}

#[test]
fn second_try_of_release_forgets_no_revoked_key() {
    let agent = Agent::new();
    agent
        .write("policy.hcl", agent.read("policy.hcl").replace(r#"["site"]"#, r#"["site", "zoo"]"#));
    let push = |name: &str, path: &str| {
        let keys =
            motd(&format!("ssh-ed25519 AAAA{name}")).replace("/etc/motd", "/etc/authorized_keys");
        agent.write(
            "zoo.hcl",
            motd(name).replace("/etc/motd", path) + r#"manifest { name = "zoo" }"#,
        );
        let _ = agent.typed("compile zoo.hcl -o zoo.tar").success();
        agent.push_with(&keys, "zoo.tar ./stable --key ops.key");
    };
    push("leaver", "/etc/motd");
    let _ = agent.run_agent().success();
    push("heir", "/missing/motd");

    // The source stops answering for good once the key is revoked. The second manifest then fails.
    let (keys, source, away) =
        (agent.path("root/etc/authorized_keys"), agent.path("stable"), agent.path("away"));
    let silence = std::thread::spawn(move || {
        while !fs::read_to_string(&keys).unwrap().contains("heir") {
            std::thread::yield_now();
        }
        fs::rename(source, away).unwrap();
    });
    let output = agent.run_agent();
    silence.join().unwrap();

    assert_eq!(agent.read("root/etc/authorized_keys"), "ssh-ed25519 AAAAheir", "{output}");
    let output = agent.run_agent();
    assert_eq!(agent.read("root/etc/authorized_keys"), "ssh-ed25519 AAAAheir", "{output}");
}

#[test]
fn silent_source_only_delays_repair() {
    let agent = Agent::new();
    let source = agent.path("root/stable");
    let point_source_to = |target: &str| {
        let _ = fs::remove_file(&source);
        std::os::unix::fs::symlink(target, &source).unwrap();
    };
    point_source_to("../stable");
    agent.write("agent.hcl", format!("from = {source:?}"));
    agent.push("resource \"file\" \"source\" {\n path = \"/stable\"\n ensure = \"symlink\"\n target = \"../alias\"\n}\n");
    std::os::unix::fs::symlink("stable", agent.path("alias")).unwrap();
    let _ = agent.run_agent().success();

    // The source stops answering just when the node corrects this drift.
    point_source_to("../stable");
    fs::rename(agent.path("alias"), agent.path("away")).unwrap();
    let _ = agent.run_agent().exits_with(3);
    fs::rename(agent.path("away"), agent.path("alias")).unwrap();

    let mut state: Json = serde_json::from_str(&agent.read("state/agent/state.json")).unwrap();
    assert!(state["manifests"][0]["held_until"].is_i64(), "{state}");
    state["manifests"][0]["held_until"] = 0.into();
    agent.write("state/agent/state.json", state.to_string());
    let _ = agent.run_agent().success();
    assert_eq!(fs::read_link(&source).unwrap().to_str(), Some("../alias"));
}

#[test]
fn signer_reaches_no_manifest_of_other_owner() {
    let agent = Agent::new();
    let narrow = agent.read("policy.hcl");
    agent.write("policy.hcl", narrow.replace("[\"site\"]", "[\"*\"]"));
    agent.push(&format!("manifest {{ name = \"base\" }}\n{}", motd("of base")));
    let _ = agent.run_agent().success();
    let base: Json = serde_json::from_str(
        fs::read_to_string(agent.blob("assignment")).unwrap().lines().next().unwrap(),
    )
    .unwrap();
    agent.write("policy.hcl", narrow);
    agent.push(&motd("one").replace("/etc/motd", "/etc/other"));

    agent.forge(|assignment| {
        assignment["rolled_back"] =
            serde_json::json!([[0, base["pushed_at"].as_i64().unwrap() + 1]])
    });
    let output = agent.run_agent();
    assert_eq!(
        agent.read("root/etc/other") + &agent.read("root/etc/motd"),
        "oneof base",
        "{output}"
    );

    agent.push(&motd("two").replace("/etc/motd", "/etc/other"));
    agent.forge(|assignment| {
        assignment["bundles"][0]["digest"] = base["bundles"][0]["digest"].clone()
    });
    agent.write("root/etc/motd", "by hand");
    let output = agent.run_agent().exits_with(4);
    assert_eq!(agent.read("root/etc/motd"), "by hand", "{output}");
}

#[test]
fn signer_brings_builtins_of_another_version_only_to_a_node_without_limits() {
    let agent = Agent::new();
    agent.push(&motd("one"));
    let _ = agent.run_agent().success();
    agent.push(&motd("two"));
    let bundle = runtime_bundle::Bundle::open(&agent.path("site.tar")).unwrap();
    let own = bundle.component(bundle.components().next().unwrap()).unwrap();
    // A custom section with the name `v`.
    let other = [&own[..], &[0, 2, 1, b'v']].concat();
    testkit::replace_component(&agent.path("site.tar"), &agent.path("other.tar"), &own, &other);
    let _ = agent.typed("bundle push other.tar ./stable --key ops.key").success();
    agent.assert_keeps("one", 4, "differs from the built-in module");
    agent.forge(|assignment| {
        assignment["builtins"] =
            serde_json::json!([runtime_model::digest::ComponentDigest::of(&other)]);
        (assignment["pushed_at"], assignment["member_of_a_later_version"]) =
            ((assignment["pushed_at"].as_i64().unwrap() + 1).into(), true.into());
    });
    for limit in ["deny { files = [\"/srv/**\"] }", "module \"exec\" {}"] {
        agent.trust("ops", limit);
        agent.assert_keeps("one", 4, "differs from the built-in module");
    }
    agent.trust("ops", "");
    for _ in 0..2 {
        agent.assert_keeps("two", 0, "");
    }
}

#[test]
fn output_replaces_no_key() {
    let agent = Agent::new();
    agent.push(&motd("one"));
    let _ = agent.typed("compile site.hcl -o ops.key").exits_with(64);
    let _ = agent
        .typed(&format!("bundle pull ./stable --signer {} -o ops.key", agent.key("ops")))
        .exits_with(64);
}

mod root {
    use super::*;

    #[test]
    #[ignore = "needs git"]
    fn repository_without_name_deletes_only_its_own_objects() {
        let agent = Agent::new();
        agent.write("policy.hcl", ALLOW_BUILTINS);
        let follow = |repository: &str, names: &str| {
            let file = |name| {
                let meta = "meta { removed = \"delete\" }";
                format!(
                    "resource \"file\" \"{name}\" {{\npath = \"/etc/{name}\"\ncontent = \"\"\n{meta}\n}}\n"
                )
            };
            let manifest: String = names.split(' ').map(file).collect();
            agent.write(&format!("{repository}/site.hcl"), manifest);

            let path = agent.path(repository);
            let git =
                "git init -qb main; git add -A; git -c user.name=a -c user.email=a@b commit -qm a";
            let mut shell = std::process::Command::new("sh");
            assert!(shell.args(["-ec", git]).current_dir(&path).status().unwrap().success());

            let source = format!("from = \"git+file://{}#main:site.hcl\"", path.display());
            agent.write("agent.hcl", source);
            agent.run_agent()
        };

        let _ = follow("shop", "a b c").success();
        let _ = follow("shop", "a b").success();
        assert!(!agent.path("root/etc/c").exists());

        assert!(follow("blog", "a d").exits_with(4).stderr.contains("has no name"));
        assert!(agent.path("root/etc/b").exists());
    }

    #[test]
    #[ignore = "needs git"]
    fn commit_is_refused_unless_it_is_whole_and_pinned() {
        let agent = Agent::new();
        agent.write("policy.hcl", ALLOW_BUILTINS);
        let commit = |directory: &str, script: &str| {
            let git =
                "git init -qb main; git add -A; git -c user.name=a -c user.email=a@b commit -qm a";
            let mut shell = std::process::Command::new("sh");
            assert!(
                shell
                    .args(["-ec", &format!("{script}; {git}")])
                    .current_dir(agent.path(directory))
                    .status()
                    .unwrap()
                    .success()
            );
        };
        let named = |name: &str| format!("manifest {{ name = \"{name}\" }}\n{}", motd("one"));
        agent.write("infra/site.hcl", named("site"));
        commit("infra", "git init -qb main --object-format=sha256");
        agent.write(
            "agent.hcl",
            format!("from = \"git+file://{}#main:site.hcl\"", agent.path("infra").display()),
        );
        let _ = agent.run_agent().success();
        let settings = agent.read("agent.hcl");
        agent.write("agent.hcl", settings.replace("site.hcl", "typo.hcl"));
        agent.assert_keeps("one", 74, "typo.hcl");
        agent.write("agent.hcl", settings);
        commit("infra", "mkdir www; ln -s a www/b");
        agent.assert_keeps("one", 4, "`www/b`");
        commit("infra", "rm www/b; echo version https://git-lfs.github.com/spec/v1 > www/c");
        agent.assert_keeps("one", 4, "`www/c`");

        agent.write("role/main.hcl", "");
        commit("role", "true");
        let role = format!(
            "role \"a\" {{ source = \"git::file://{}?ref=main\" }}\n",
            agent.path("role").display()
        );
        agent.write("infra/site.hcl", named("site") + &role);
        commit("infra", r#"rm -r www; echo '{"roles":{}}' > runtime.lock"#);
        agent.assert_keeps("one", 74, "does not pin");
        let _ = agent.typed("fetch infra/site.hcl").success();
        commit("infra", "rm -r .runtime");
        agent.assert_keeps("one", 74, "from a path of the node");

        // Nothing listens at these addresses, so a request would fail with another message.
        let module = "module \"a\" { source = \"oci://127.0.0.1:1/a:1\" }\n";
        let download =
            "resource \"file\" \"a\" {\npath = \"/a\"\nsource = \"https://127.0.0.1:1/a\"\n}\n";
        for unpinned in [module, download] {
            agent.write("infra/site.hcl", named("site") + unpinned);
            commit("infra", "true");
            agent.assert_keeps("one", 74, "does not pin");
        }

        agent.write("infra/site.hcl", named("site"));
        agent.write("infra/group_vars/all.yaml", "a: ENC[x]\nsops: { mac: x }\n");
        commit("infra", r#"echo 'host "db1" {}' > hosts.hcl"#);
        agent.assert_keeps("one", 65, "the agent decrypts nothing");
        commit("infra", "rm -r group_vars hosts.hcl");

        agent.write("infra/site.hcl", named("renamed").replace("/etc/motd", "/etc/other"));
        commit("infra", "rm runtime.lock");
        assert!(agent.run_agent().exits_with(3).stderr.contains("`site` is no longer assigned"));
    }
}
