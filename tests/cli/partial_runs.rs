//! `--only` and `--skip`, and a manifest on standard input.

use insta::assert_snapshot;
use testkit::TestNode;

use crate::cli::node;

fn file(name: &str, meta: &str) -> String {
    format!(
        "resource \"file\" \"{name}\" {{\npath = \"/etc/{name}\"\nmode = \"0644\"\nmeta {{\n{meta}\n}}\n}}\n"
    )
}

const HEAD: &str = "manifest {\nname = \"site\"\nremoved = \"delete\"\n}\n";

fn site() -> TestNode {
    let node = node();
    let role = "role \"web\" {\nsource = \"./web\"\nmeta { tags = [\"front\"] }\n}\n";
    node.write("web/main.hcl", file("page", "") + &file("base", ""));
    let files = [
        file("base", ""),
        file("app", "require = [file.base]\ntags = [\"app\"]"),
        file("other", ""),
    ];
    node.write("site.hcl", format!("{HEAD}{role}{}", files.concat()));
    node
}

#[test]
fn selectors_bring_their_requirements() {
    let node = site();
    let planned = |options: &[&str]| {
        let plan = node.run(&[&["plan", "site.hcl"], options].concat()).success().stdout;
        let created = plan.lines().filter_map(|line| line.strip_prefix("  + ")?.split(' ').next());
        Vec::from_iter(created).join(" ")
    };
    assert_eq!(planned(&["--only", "app"]), "file.base file.app");
    assert_eq!(planned(&["--only", "role.web"]), "file.base role.web.file.page");
    assert_eq!(
        planned(&["--only", "front,file.other", "--skip", "role.web"]),
        "file.base file.other"
    );
    assert_eq!(planned(&["--skip", "file.base,role.web"]), "file.other");
    assert_snapshot!(node.run(&["plan", "site.hcl", "--only", "file.ap"]), @r"
    exit 64
    --- stderr
    usage error: `file.ap` is neither the address of a resource or role, nor a tag
    hint: did you mean `file.app`?
    ");
}

#[test]
fn partial_run_deletes_nothing() {
    let node = site();
    let _ = node.run(&["apply", "site.hcl"]).success();
    node.write(
        "site.hcl",
        [HEAD.to_owned(), file("base", ""), file("app", ""), file("new", "")].concat(),
    );
    assert_snapshot!(node.run(&["apply", "site.hcl", "--only", "file.new"]), @r#"
    exit 0
    --- stdout
    apply of site

      + file.new created: /etc/new
          mode = "0644"

      > file.other is skipped: a partial run deletes nothing that is no longer declared (and 1 more, shown with -v)

    apply: 1 created, 4 skipped
    "#);
    assert!(node.run(&["history"]).stdout.contains(" partial "));
    assert!(node.run(&["apply", "site.hcl"]).success().stdout.contains("2 deleted"));
}

#[test]
fn tree_keeps_files_that_are_left_out() {
    let node = node();
    node.write("tree/a", "a");
    let tree =
        "resource \"tree\" \"all\" {\npath = \"/etc/t\"\nsource = \"tree\"\npurge = true\n}\n";
    node.write("site.hcl", tree.to_owned() + &file("own", "").replace("/etc/", "/etc/t/"));
    let _ = node.run(&["apply", "site.hcl"]).success();
    let output = node.run(&["apply", "site.hcl", "--only", "tree.all"]).success().stdout;
    assert!(output.contains("no changes, 1 skipped"), "{output}");
}

#[test]
fn refresh_outlasts_a_partial_run() {
    let node = node();
    let reload = "resource \"exec\" \"reload\" {\ncommand = [\"/bin/true\"]\nrefresh_only = true\nmeta { subscribe = [file.a] }\n}\n";
    node.write("site.hcl", file("a", "") + reload);
    let output = node.run(&["apply", "site.hcl", "--only", "file.a"]).success().stdout;
    assert!(output.contains("pending until the next run, triggered by file.a"), "{output}");
    assert!(node.run(&["plan", "site.hcl"]).stdout.contains("1 to refresh"));
}

#[test]
#[allow(clippy::disallowed_methods, reason = "opens the standard input")]
fn subject_can_come_from_stdin() {
    let node = site();
    let _ = node.run(&["compile", "site.hcl", "-o", "site.tar"]).success();
    node.write("empty", "");
    for (name, exit) in [("site.hcl", 2), ("site.tar", 2), ("empty", 74)] {
        let mut plan = node.command(&["plan", "-", "--detailed-exitcode"]);
        let output = plan.stdin(std::fs::File::open(node.path(name)).unwrap()).output().unwrap();
        assert_eq!(output.status.code(), Some(exit), "{output:?}");
    }
}
