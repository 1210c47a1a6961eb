//! Saved plans, and `why`.

use insta::assert_snapshot;

use crate::cli::node;
use crate::cli::root::programs::compiled;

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
    let output = node.run(&approved).exits_with(1).to_string();
    assert!(output.contains("the saved plan has no change of this resource"), "{output}");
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
    let output = node.run(&["apply", "site.hcl", "--plan", "site.plan"]).exits_with(1).to_string();
    assert!(output.contains("the saved plan does not have this change of `content`"), "{output}");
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
    node.write("site.hcl", SITE.replace("\"motd\"", "\"renamed\""));
    node.run(&["apply", "site.hcl"]).success();
    let output = node.run(&["why", "/etc/motd"]).success().to_string();
    assert!(
        output.contains("`file.renamed` of the manifest `site`, site.hcl:2")
            && output.contains("-by hand"),
        "{output}"
    );
    assert_snapshot!(node.run(&["why", "/etc/passwd"]), @"
    exit 0
    --- stderr
    no manifest manages `/etc/passwd` on this node
    ");
}

#[test]
fn plan_covers_what_it_does_not_show() {
    let block = r#"resource "block" "a" {
      path    = "/etc/a"
      name    = "a"
      content = "${facts.custom.site.rack}\n"
    }
    resource "line" "a" {
      path = "/etc/a"
      line = "b"
    }"#;
    let tree = "resource \"tree\" \"a\" {\n  path = \"/srv/t\"\n  files = { a = \"a\" }\n  purge = true\n}\n";
    let absent = "resource \"file\" \"a\" {\n  path = \"/etc/a\"\n  ensure = \"absent\"\n  force = true\n}\n";
    for (manifest, (path, content), refusal) in [
        (block, ("etc/other", ""), None),
        (block, ("etc/a", "later\n"), Some("`/etc/a` has changed since the plan was saved")),
        (
            block,
            ("etc/runtime/facts.d/site.json", r#"{"rack": 2}"#),
            Some("`content` has another value than in the saved plan"),
        ),
        (absent, ("etc/a", "later\n"), Some("`/etc/a` has changed since the plan was saved")),
        (
            &absent.replace("/etc/a", "/srv/t"),
            ("srv/t/later", ""),
            Some("`/srv/t` has changed since the plan was saved"),
        ),
        (tree, ("srv/t/later", ""), Some("the saved plan does not have this change of `files`")),
    ] {
        let node = node();
        node.write("site.hcl", manifest);
        node.write("root/etc/a", "first\n");
        node.write("root/etc/runtime/facts.d/site.json", r#"{"rack": 1}"#);
        (100..160).for_each(|name| node.write(&format!("root/srv/t/{name}"), ""));
        node.run(&["compile", "site.hcl", "-o", "site.tar"]).success();
        node.run(&["plan", "site.tar", "--out", "site.plan"]).success();
        std::fs::remove_file(node.path("root/srv/t/159")).unwrap();
        node.write(&format!("root/{path}"), content);
        let output = node
            .run(&["apply", "site.tar", "--plan", "site.plan"])
            .exits_with(refusal.map_or(0, |_| 1))
            .to_string();
        assert!(output.contains(refusal.unwrap_or_default()), "{output}");
    }
}

#[test]
fn plan_of_manifest_with_secret_is_applied() {
    let node = node();
    let site = |secret: &str| {
        node.write(
            "site.hcl",
            SITE.replacen(r#""hello\n""#, &format!("sensitive(\"{secret}\")"), 1),
        )
    };
    for (planned, applied, code) in
        [("hunter2", "hunter2", 0), ("hunter3", "hunter3", 0), ("hunter4", "hunter5", 4)]
    {
        site(planned);
        node.run(&["plan", "site.hcl", "--out", "site.plan"]).success();
        assert!(!std::fs::read_to_string(node.path("site.plan")).unwrap().contains("hunter"));
        site(applied);
        node.run(&["apply", "site.hcl", "--plan", "site.plan"]).exits_with(code);
    }
}

mod root {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn pending_content_permits_no_other_change() {
        let site = |word: &str| {
            let command = format!(
                "resource \"exec\" \"e\" {{\n  shell = \"echo {word}\"\n  always = true\n}}\n"
            );
            command
                + "resource \"file\" \"a\" {\n  path = \"/srv/a\"\n  content = exec.e.stdout\n  mode = \"0644\"\n}\n"
        };
        let node = compiled(&site("one"));
        for (word, mode, code) in [("one", None, 0), ("two", None, 0), ("three", Some(0o600), 1)] {
            node.write("site.hcl", site(word));
            node.run(&["plan", "site.hcl", "--out", "site.plan"]).success();
            if let Some(mode) = mode {
                std::fs::set_permissions(
                    node.path("root/srv/a"),
                    std::os::unix::fs::PermissionsExt::from_mode(mode),
                )
                .unwrap();
            }
            node.run(&["apply", "site.hcl", "--plan", "site.plan"]).exits_with(code);
        }
        assert_eq!(std::fs::read_to_string(node.path("root/srv/a")).unwrap(), "two");
    }

    #[test]
    #[ignore = "needs root"]
    fn uncompared_resource_overwrites_nothing() {
        let site = r#"
resource "exec" "copy" {
  command = ["/bin/sh", "-c", "echo old > /srv/a"]
  creates = "/srv/a"
}
resource "line" "a" {
  path = "/srv/a"
  line = "new"
  pattern = "^(old|mine|new)$"
  meta { require = [exec.copy] }
}
"#;
        for (by_hand, code, content) in [(None, 0, "new\n"), (Some("mine\n"), 1, "mine\n")] {
            let node = compiled(site);
            node.run(&["plan", "site.hcl", "--out", "site.plan"]).success();
            by_hand.inspect(|text| node.write("root/srv/a", text));
            node.run(&["apply", "site.hcl", "--plan", "site.plan"]).exits_with(code);
            assert_eq!(node.read("root/srv/a"), content);
        }
    }
}
