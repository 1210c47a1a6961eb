//! Saved plans, and `why`.

use insta::assert_snapshot;

use crate::cli::node;

const SITE: &str = r#"
resource "file" "motd" {
  path    = "/etc/motd"
  content = "hello\n"
}
resource "file" "issue" {
  path    = "/etc/issue"
  content = "hello\n"
}
"#;

#[test]
fn apply_makes_only_planned_changes() {
    let node = node();
    node.write("site.hcl", SITE);
    node.run(&["apply", "site.hcl"]).success();
    node.write("root/etc/motd", "by hand\n");
    node.run(&["plan", "site.hcl", "--out", "site.plan"]).success();
    node.write("root/etc/issue", "by hand, later\n");

    let approved = ["apply", "site.hcl", "--plan", "site.plan"];
    let told = node.run(&approved).exits_with(1).to_string();
    assert!(told.contains("the saved plan has no change of this resource"), "{told}");
    let read = |name: &str| std::fs::read_to_string(node.path("root/etc").join(name)).unwrap();
    assert_eq!((read("motd").as_str(), read("issue").as_str()), ("hello\n", "by hand, later\n"));
    assert_snapshot!(node.run(&approved), @"
    exit 4
    --- stderr
    refused: the saved plan cannot be applied: a later run has changed `file.motd`
    hint: plan again: `runtime plan SITE.hcl --out FILE`
    ");
}

#[test]
fn plan_is_bound_to_what_was_seen() {
    let node = node();
    node.write("site.hcl", SITE);
    node.write("root/etc/motd", "one\n");
    node.run(&["plan", "site.hcl", "--out", "site.plan"]).success();
    node.write("root/etc/motd", "two\n");
    let told = node.run(&["apply", "site.hcl", "--plan", "site.plan"]).exits_with(1).to_string();
    assert!(told.contains("the saved plan does not have this change of `content`"), "{told}");
    node.write("site.hcl", SITE.replace("hello", "good day"));
    assert_snapshot!(node.run(&["apply", "site.hcl", "--plan", "site.plan"]), @"
    exit 4
    --- stderr
    refused: the saved plan cannot be applied: it was made for another manifest, or for another version of it
    hint: plan again: `runtime plan SITE.hcl --out FILE`
    ");
    node.write("site.plan", "{}");
    assert_snapshot!(node.run(&["apply", "site.hcl", "--plan", "site.plan"]), @"
    exit 65
    --- stderr
    error: `site.plan` is not a plan that this version of `runtime` has saved
      caused by: missing field `plan_version` at line 1 column 2
    hint: plan again: `runtime plan SITE.hcl --out FILE`
    ");
}

#[test]
fn why_names_declaration_and_last_change() {
    let node = node();
    node.write("site.hcl", SITE);
    node.run(&["apply", "site.hcl"]).success();
    node.write("root/etc/motd", "by hand\n");
    node.run(&["apply", "site.hcl"]).success();
    node.run(&["apply", "site.hcl"]).success();
    let told = node.run(&["why", "/etc/motd"]).success().to_string();
    assert!(told.contains("`file.motd` of the manifest `site`, site.hcl:2") && told.contains("-by hand"), "{told}");
    assert_snapshot!(node.run(&["why", "/etc/passwd"]), @"
    exit 0
    --- stderr
    no manifest manages `/etc/passwd` on this node
    ");
}
