//! `module` blocks, also with the name of a built-in type.

use testkit::guests::renamed;
use testkit::{ALLOW_BUILTINS, CommandOutput, TestNode, guests};

use crate::cli::node;

const REFRESHABLE: &str = "resource \"refreshable\" \"a\" { path = \"/srv/a\" }\n";
const ROLE: &str = "role \"web\" { source = \"./web\" }\n";
const DELETING: &str = "manifest {\n  name = \"site\"\n  removed = \"delete\"\n}\n";
const BUILTIN_SYSCTL: &str =
    "resource \"sysctl\" \"a\" {\n  name = \"60-a\"\n  values = { \"vm.swappiness\" = 10 }\n}\n";
const FOREIGN_SYSCTL: &str =
    "resource \"sysctl\" \"a\" {\n  name = \"a\"\n  configuration { server = \"/srv\" }\n}\n";

fn block(name: &str, source: &str) -> String {
    format!("module \"{name}\" {{ source = \"{source}\" }}\n")
}

/// Returns the same module with another digest: it has an empty custom section at its end.
fn rebuilt(component: &[u8]) -> Vec<u8> {
    [component, b"\0\x02\x01a".as_slice()].concat()
}

/// Writes the policy that `site.hcl` needs, after `rules`.
fn allow(node: &TestNode, rules: &str) {
    let output = node.command(&["policy", "suggest", "site.hcl"]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    node.write("policy.hcl", [rules.as_bytes(), output.stdout.as_slice()].concat());
}

fn apply(node: &TestNode) -> CommandOutput {
    node.run(&["apply", "site.hcl", "--policy=policy.hcl", "-vv"])
}

#[track_caller]
fn assert_says(output: &CommandOutput, texts: &[&str]) {
    let printed = output.to_string();
    assert!(texts.iter().all(|text| printed.contains(text)), "{texts:?} in:\n{printed}");
}

#[test]
fn run_notices_changed_module_of_role() {
    let node = node();
    node.write("root/srv/.keep", "");
    node.write("site.hcl", ROLE);
    node.write("web/main.hcl", block("refreshable", "./it.wasm") + REFRESHABLE);
    node.write("web/it.wasm", guests::REFRESHABLE);
    allow(&node, "");
    assert_says(&apply(&node).success(), &["1 created"]);
    assert_says(&apply(&node).success(), &["no changes"]);
    node.write("web/it.wasm", rebuilt(guests::REFRESHABLE));
    assert_says(&apply(&node).exits_with(4), &["allows another version"]);
}

#[test]
fn invalid_module_block_shows_its_position() {
    let node = node();
    node.write("outside.wasm", guests::REFRESHABLE);
    node.write("site/it.wasm", guests::REFRESHABLE);
    node.write("site/text.wasm", "text");
    std::os::unix::fs::symlink("../outside.wasm", node.path("site/link.wasm")).unwrap();
    for (name, source, error) in [
        ("refreshable", "oci://example.org/it:1", "is not fetched"),
        ("refreshable", "git::https://example.org/it.git", "invalid `source`"),
        ("refreshable", "./${var.name}.wasm", "must be a constant"),
        ("refreshable", "./none.wasm", "runtime module build"),
        ("refreshable", "../outside.wasm", "leads outside"),
        ("refreshable", "./link.wasm", "leads outside"),
        ("refreshable", "./text.wasm", "cannot load the module"),
        ("other", "./it.wasm", "is the module `refreshable`, not `other`"),
    ] {
        node.write("site/site.hcl", block(name, source) + REFRESHABLE);
        let output = node.run(&["validate", "site/site.hcl"]).exits_with(65);
        assert_says(&output, &[error, "site.hcl:1:"]);
        assert!(!output.stderr.contains("unknown resource type"), "{output}");
    }
}

#[test]
fn sources_of_one_module_must_be_equal() {
    let node = node();
    node.write("site.hcl", block("refreshable", "./it.wasm") + ROLE + REFRESHABLE);
    node.write("web/main.hcl", block("refreshable", "./copy.wasm"));
    node.write("it.wasm", guests::REFRESHABLE);
    node.write("web/copy.wasm", guests::REFRESHABLE);
    let _ = node.run(&["validate", "site.hcl", "--module=refreshable=it.wasm"]).success();
    node.write("web/copy.wasm", rebuilt(guests::REFRESHABLE));
    let output = node.run(&["validate", "site.hcl"]).exits_with(65);
    assert_says(&output, &["it.wasm` and `web/copy.wasm`", "site.hcl:1:1", "web/main.hcl:1:1"]);
}

#[test]
fn role_replaces_no_builtin_type_of_others() {
    let node = node();
    node.write("site.hcl", [ROLE, BUILTIN_SYSCTL].concat());
    node.write("web/main.hcl", block("sysctl", "./it.wasm"));
    node.write("web/it.wasm", renamed(guests::VOLUME, "volume", "sysctl"));
    let output = node.run(&["validate", "site.hcl"]).exits_with(65);
    assert_says(&output, &["a role replaces the built-in module `sysctl`", "site.hcl:2:1"]);
}

#[test]
fn foreign_type_gets_no_builtin_providers() {
    let node = node();
    // This guest accepts no providers, so each of them would be an error.
    node.write("it.wasm", renamed(guests::HOSTILE, "hostile", "service"));
    node.write("site.hcl", block("service", "./it.wasm"));
    let _ = node.run(&["validate", "site.hcl"]).success();
}

#[test]
fn builtin_name_shares_no_records() {
    let node = node();
    node.write("root/srv/.keep", "");
    node.write("root/etc/sysctl.d/.keep", "");
    node.write("it.wasm", renamed(guests::VOLUME, "volume", "sysctl"));
    node.write("policy.hcl", ALLOW_BUILTINS);
    node.write("site.hcl", [DELETING, BUILTIN_SYSCTL].concat());
    let _ = apply(&node).success();

    node.write("site.hcl", block("sysctl", "./it.wasm") + DELETING + FOREIGN_SYSCTL);
    let rule = ["differs from the built-in module", "module \"sysctl\" {", "digest = "];
    assert_says(&apply(&node).exits_with(4), &rule);
    allow(&node, ALLOW_BUILTINS);
    let refusal = ["`sysctl.a` is on record from the built-in type", "runtime disown site"];
    assert_says(&apply(&node).exits_with(4), &refusal);
    let _ = node.run(&["disown", "site"]).success();
    assert_says(&apply(&node).success(), &["1 created"]);

    // The built-in type neither takes over the object of the module, nor deletes it.
    node.write("policy.hcl", ALLOW_BUILTINS);
    node.write("site.hcl", [DELETING, BUILTIN_SYSCTL].concat());
    assert_says(&apply(&node).exits_with(4), &["from a module that is not built in"]);
    node.write("site.hcl", DELETING);
    assert_says(&apply(&node).exits_with(3), &["another module named `sysctl` has made it"]);
    assert!(node.path("root/srv/a").exists() && node.path("root/etc/sysctl.d/60-a.conf").exists());
}

#[test]
fn simple_resources_share_a_file() {
    let node = node();
    node.write("root/srv/.keep", "");
    node.write("it.wasm", guests::LISTED_NAME);
    let declare = |(label, name): &(&str, &str)| {
        format!(
            "resource \"listed_name\" \"{label}\" {{\npath = \"/srv/a.list\"\nname = \"{name}\"\n}}\n"
        )
    };
    for logins in
        [[("a", "al"), ("b", "bo")], [("a", "cy"), ("b", "bo")], [("a", "cy"), ("d", "di")]]
    {
        let resources: String = logins.iter().map(declare).collect();
        node.write(
            "site.hcl",
            format!("{DELETING}{}{resources}", block("listed_name", "./it.wasm")),
        );
        allow(&node, "");
        let applied = apply(&node).success();
        let text = node.read("root/srv/a.list");
        let found = std::collections::BTreeSet::from_iter(text.lines());
        assert_eq!(found, logins.map(|(_, name)| name).into(), "{applied}");
    }
    node.write("site.hcl", node.read("site.hcl").replace("a.list", "a.txt"));
    assert_says(&apply(&node).exits_with(65), &["must give a path in `/srv/*.list`"]);
}
