//! Objects of resources that are no longer declared.

use runtime_model::report::{Action, Outcome, Report};
use testkit::InProcessNode;
use testkit::in_process_node::{error_code, of};

const HEADER: &str = "manifest {\n  name = \"site\"\n  removed = \"delete\"\n}\n";

fn file(name: &str, more: &str) -> String {
    format!("resource \"file\" \"{name}\" {{\n  path = \"/srv/{name}\"\n  {more}\n}}\n")
}

fn manifest(resources: &[String]) -> String {
    HEADER.to_owned() + &resources.concat()
}

fn notes(report: &Report) -> Vec<&str> {
    report
        .notes
        .iter()
        .map(|note| note.message.as_str())
        .filter(|note| note.starts_with("no longer"))
        .collect()
}

#[track_caller]
fn reason_to_keep(report: &Report, id: &str) -> String {
    assert_eq!(of(report, id).outcome, Outcome::Stuck);
    of(report, id).reason.clone().unwrap()
}

#[test]
fn new_order_to_keep_stops_deletion() {
    let node = InProcessNode::new();
    let keeping = |resources: &[String]| manifest(resources).replacen("\"delete\"", "\"keep\"", 1);
    let [a, b] = [file("a", "content = \"a\""), file("b", "content = \"b\"")];
    let temporary = file("c", "content = \"c\"\n  meta { removed = \"delete\" }");
    node.compile("site", &manifest(&[a.clone(), b]));
    let _ = node.apply("site");

    node.compile("site", &keeping(&[a.clone(), temporary]));
    assert_eq!(of(&node.apply("site"), "file.b").outcome, Outcome::Stuck);

    node.compile("site", &keeping(&[a]));
    assert_eq!(of(&node.apply("site"), "file.c").action, Action::Delete);
    assert!(node.rooted("/srv/b").exists() && !node.rooted("/srv/c").exists());
}

#[test]
fn undeclared_object_is_deleted() {
    let node = InProcessNode::new();
    node.write("root/srv/adopted", "theirs");
    let [a, b, with_keep] =
        [file("a", ""), file("b", ""), file("kept", "meta {\n    removed = \"keep\"\n  }")];
    let adopted = file("adopted", "content = \"ours\"");
    node.compile("site", &manifest(&[a.clone(), b.clone(), with_keep, adopted, file("c", "")]));
    let _ = node.apply("site");

    node.compile("site", &manifest(&[a.clone(), b.clone(), file("c", "")]));
    let plan = node.noop("site");
    assert_eq!(
        notes(&plan),
        [
            "no longer declared: file.adopted (/srv/adopted), left in place",
            "no longer declared: file.kept (/srv/kept), left in place"
        ]
    );
    assert_eq!(plan.summary().would_change, 0);
    let _ = node.apply("site");

    node.compile("site", &manifest(&[a, file("c", "")]));
    let plan = node.noop("site");
    let removed = of(&plan, "file.b");
    assert_eq!(
        (removed.outcome, removed.action, removed.reason.as_deref()),
        (Outcome::WouldChange, Action::Delete, Some("no longer declared"))
    );
    assert!(node.rooted("/srv/b").exists());
    let report = node.apply("site");
    assert_eq!((of(&report, "file.b").outcome, report.summary().changed), (Outcome::Changed, 1));
    assert!(
        !node.rooted("/srv/b").exists()
            && node.rooted("/srv/kept").exists()
            && node.read("/srv/adopted") == "ours"
    );
    assert_eq!(node.apply("site").resources.len(), 2, "it is forgotten");
    assert!(!node.ledger().claims_of("site").contains_key("/srv/b"));
}

#[test]
fn removal_follows_dependents_and_refreshes_subscribers() {
    let node = InProcessNode::new();
    let directory =
        "resource \"file\" \"directory\" {\n  path = \"/srv/d\"\n  ensure = \"directory\"\n}\n"
            .to_owned();
    let inside = "resource \"file\" \"inside\" {\n  path = \"/srv/d/x\"\n}\n".to_owned();
    let reload = |sources: &str| {
        format!(
            "resource \"exec\" \"reload\" {{\n  shell = \"echo reload >> {}\"\n  refresh_only = true\n  meta {{\n    subscribe = [{sources}]\n  }}\n}}\n",
            node.path("reloads").display()
        )
    };
    let others: Vec<String> = ["a", "b", "c", "d2"].map(|name| file(name, "")).into();
    let all = [&others[..], &[directory, inside, reload("file.inside, file.a")]].concat();
    node.compile("site", &manifest(&all));
    let _ = node.apply("site");
    node.compile("site", &manifest(&[&others[..], &[reload("file.a")]].concat()));
    let report = node.apply("site");
    assert_eq!(
        (of(&report, "file.directory").outcome, of(&report, "file.inside").outcome),
        (Outcome::Changed, Outcome::Changed),
        "{report:?}"
    );
    assert!(!node.rooted("/srv/d").exists());
    assert!(of(&report, "exec.reload").refresh.is_some(), "{report:?}");
}

#[test]
fn renamed_resource_keeps_its_object() {
    let node = InProcessNode::new();
    let others = [file("b", ""), file("c", "")].concat();
    let named = |name: &str| format!("resource \"file\" \"{name}\" {{\n  path = \"/srv/it\"\n}}\n");
    node.compile("site", &manifest(&[named("old"), others.clone()]));
    let _ = node.apply("site");
    node.compile("site", &manifest(&[named("new"), others.clone()]));
    assert_eq!(node.apply("site").summary().changed, 0);
    assert!(node.rooted("/srv/it").exists());
    node.compile("site", &manifest(&[others]));
    let _ = node.apply("site");
    assert!(!node.rooted("/srv/it").exists(), "the object must still count as created by a run");
}

#[test]
fn forced_file_is_deleted() {
    let node = InProcessNode::new();
    let others = [file("b", ""), file("c", "")].concat();
    node.compile("site", &manifest(&[file("a", "content = \"a\"\nforce = true"), others.clone()]));
    let _ = node.apply("site");

    node.compile("site", &manifest(&[others]));
    let report = node.apply("site");

    assert!(!node.rooted("/srv/a").exists(), "{report:?}");
}

#[test]
fn many_removals_need_confirmation() {
    let node = InProcessNode::new();
    node.compile("site", &manifest(&[file("a", ""), file("b", ""), file("c", "")]));
    let _ = node.apply("site");
    node.compile("site", &manifest(&[file("a", "")]));
    assert_eq!(node.noop("site").summary().would_change, 2);
    assert_eq!(error_code(&node.try_apply("site").unwrap_err()), 4);
    assert!(node.rooted("/srv/b").exists());
}

#[test]
fn shared_object_stays_until_nobody_declares_it() {
    let node = InProcessNode::new();
    let site =
        |name: &str, resources: &[String]| HEADER.replace("site", name) + &resources.concat();
    let others = [file("b", ""), file("c", "")].concat();
    node.compile("one", &site("one", &[file("shared", ""), others.clone()]));
    node.compile("two", &site("two", &[file("shared", ""), file("d", ""), file("e", "")]));
    let _ = (node.apply("one"), node.apply("two"));
    node.compile("one", &site("one", &[others]));
    let report = node.apply("one");
    assert_eq!(
        notes(&report),
        ["no longer declared: file.shared, left in place because `two` declares it too"]
    );
    assert!(node.rooted("/srv/shared").exists());

    node.compile("two", &site("two", &[file("d", ""), file("e", "")]));
    let _ = node.apply("two");
    assert!(
        !node.rooted("/srv/shared").exists(),
        "the last manifest deletes what the first one created"
    );
}

#[test]
fn changed_object_stays() {
    let node = InProcessNode::new();
    let others = [file("b", ""), file("c", "")].concat();
    let edited = file("edited", "content = \"ours\"");
    let untouched = file("untouched", "content = \"ours\"\n  mode = \"0640\"");
    node.compile("site", &manifest(&[edited, untouched, others.clone()]));
    let _ = node.apply("site");
    node.write("root/srv/edited", "ours, and a line of theirs");
    node.compile("site", &manifest(&[others]));
    let report = node.apply("site");
    let edited = of(&report, "file.edited");
    let reason = "it is no longer declared, but somebody has changed it since the last run (content); remove it by hand, or keep it with \
                  `runtime disown site path:/srv/edited`";
    assert_eq!((edited.outcome, edited.reason.as_deref()), (Outcome::Stuck, Some(reason)));
    assert!(node.rooted("/srv/edited").exists() && !node.rooted("/srv/untouched").exists());
    assert_eq!(of(&node.noop("site"), "file.edited").outcome, Outcome::Stuck);
    std::fs::remove_file(node.rooted("/srv/edited")).unwrap();
    let _ = node.apply("site");
    assert_eq!(node.apply("site").resources.len(), 2, "it is forgotten");
}

#[test]
fn object_created_by_somebody_else_stays() {
    let node = InProcessNode::new();
    let others = [file("b", ""), file("c", "")].concat();
    let at = |path: &str, more: &str| {
        format!("resource \"file\" \"it\" {{\n  path = \"{path}\"\n  {more}\n}}\n")
    };
    node.write("root/srv/theirs", "");
    node.compile("site", &manifest(&[at("/srv/ours", ""), others.clone()]));
    let _ = node.apply("site");
    // The resource moves to a file that exists already.
    node.compile("site", &manifest(&[at("/srv/theirs", ""), others.clone()]));
    let _ = node.apply("site");
    node.compile("site", &manifest(std::slice::from_ref(&others)));
    let _ = node.apply("site");
    assert!(node.rooted("/srv/theirs").exists());

    // The resource deletes its file, and somebody else creates another one.
    node.compile("site", &manifest(&[at("/srv/ours", ""), others.clone()]));
    let _ = node.apply("site");
    node.compile("site", &manifest(&[at("/srv/ours", "ensure = \"absent\""), others.clone()]));
    let _ = node.apply("site");
    node.write("root/srv/ours", "");
    node.compile("site", &manifest(&[others]));
    let _ = node.apply("site");
    assert!(node.rooted("/srv/ours").exists());
}

#[test]
fn changed_path_deletes_old_object() {
    let node = InProcessNode::new();
    let at = |path: &str| format!("resource \"file\" \"it\" {{\n  path = \"{path}\"\n}}\n");
    node.compile("site", &manifest(&[at("/srv/old")]));
    let _ = node.apply("site");
    node.compile("site", &manifest(&[at("/srv/new")]));
    let plan = node.noop("site");
    assert_eq!(of(&plan, "file.it[\"/srv/old\"]").action, Action::Delete, "{plan:?}");
    let _ = node.apply("site");
    assert!(!node.rooted("/srv/old").exists() && node.rooted("/srv/new").exists());
    assert_eq!(node.apply("site").resources.len(), 1);

    let with_keep = manifest(&[at("/srv/newer")]).replace("\"delete\"", "\"keep\"");
    node.compile("site", &with_keep);
    let _ = node.apply("site");
    node.compile("site", &with_keep.replace("newer", "newest"));
    assert_eq!(
        notes(&node.noop("site")),
        ["no longer declared: file.it (/srv/newer), left in place"]
    );
}

#[test]
fn link_that_leads_to_an_object_stays() {
    let node = InProcessNode::new();
    let others = [file("b", ""), file("c", "")].concat();
    std::fs::create_dir_all(node.rooted("/srv")).unwrap();
    std::os::unix::fs::symlink("/srv/real", node.rooted("/srv/link")).unwrap();
    let linked = file("link", "links = \"follow\"\n  leads_to = [\"/srv/real\"]");
    node.compile("site", &manifest(&[linked, others.clone()]));
    let _ = node.apply("site");
    node.compile("site", &manifest(&[others]));
    let report = node.apply("site");
    assert!(
        reason_to_keep(&report, "file.link")
            .contains("a symbolic link leads from its path to `/srv/real`")
    );
    assert!(node.rooted("/srv/link").is_symlink() && node.rooted("/srv/real").exists());
}

#[test]
fn directory_of_declared_file_stays() {
    let node = InProcessNode::new();
    let at = |path: &str| {
        format!(
            "resource \"file\" \"directory\" {{\n  path = \"{path}\"\n  ensure = \"directory\"\n}}\n"
        )
    };
    node.compile("site", &manifest(&[at("/srv/a")]));
    let _ = node.apply("site");
    node.compile("site", &manifest(&[at("/srv/a/b")]));
    let expected = "no longer declared: file.directory[\"/srv/a\"], left in place because `/srv/a/b` lies in it";
    for expected in [vec![expected], vec![]] {
        let report = node.apply("site");
        assert_eq!((notes(&report), report.summary().failed), (expected, 0));
    }
    node.compile("site", &manifest(&[at("/srv/c")]));
    let _ = node.apply("site");
    assert!(node.rooted("/srv/c").exists() && !node.rooted("/srv/a").exists());
}

#[test]
fn old_object_stays_until_new_one_exists() {
    let node = InProcessNode::new();
    let at = |path: &str, more: &str| {
        let instance = format!(
            "resource \"file\" \"each\" {{\n  for_each = [\"a b\"]\n  path = \"{path}.each\"\n  {more}\n}}\n"
        );
        manifest(&[
            format!("resource \"file\" \"it\" {{\n  path = \"{path}\"\n  {more}\n}}\n"),
            instance,
        ])
    };
    let exist = |path: &str| {
        [path.to_owned(), format!("{path}.each")].map(|path| node.rooted(&path).exists())
    };
    node.compile("site", &at("/srv/old", ""));
    let _ = node.apply("site");

    node.compile("site", &at("/srv/missing/new", ""));
    for _ in 0..3 {
        let report = node.apply("site");
        assert_eq!((report.summary().failed, exist("/srv/old")), (2, [true, true]), "{report:?}");
    }
    node.compile("site", &at("/srv/new", ""));
    let _ = node.apply("site");
    assert_eq!((exist("/srv/old"), exist("/srv/new")), ([false, false], [true, true]));

    node.compile("site", &at("/srv/newer", "meta {\n    control { if = false }\n  }"));
    assert_eq!(node.apply("site").summary().skipped, 2);
    assert_eq!(exist("/srv/new"), [true, true], "a skipped resource keeps its object");
}

#[test]
fn skipped_resource_is_still_declared() {
    for removed in ["keep", "delete"] {
        let node = InProcessNode::new();
        let site = |more: &str| manifest(&[file("a", more)]).replace("delete", removed);
        node.compile("site", &site(""));
        let _ = node.apply("site");
        node.compile("site", &site("meta {\n    control { if = false }\n  }"));
        let report = node.apply("site");
        assert_eq!((report.summary().skipped, notes(&report)), (1, vec![]), "{removed}");
        assert!(node.rooted("/srv/a").exists());
    }
}

#[test]
fn dropped_line_is_noted_or_deleted() {
    let node = InProcessNode::new();
    node.write("root/etc/hosts", "127.0.0.1 localhost\n");
    let line = |text: &str| {
        format!("resource \"line\" \"it\" {{\n  path = \"/etc/hosts\"\n  line = \"{text}\"\n}}\n")
    };
    let with_keep = |text: &str| manifest(&[line(text)]).replace("\"delete\"", "\"keep\"");
    node.compile("site", &with_keep("10.0.0.1 a"));
    let _ = node.apply("site");
    node.compile("site", &with_keep("10.0.0.1 b"));
    assert_eq!(
        notes(&node.noop("site")),
        ["no longer declared: line.it (`line 10.0.0.1 a` in /etc/hosts), left in place"]
    );
    let _ = node.apply("site");
    assert_eq!(notes(&node.noop("site")), [""; 0]);

    node.compile("site", &manifest(&[line("10.0.0.1 b")]));
    let _ = node.apply("site");
    node.compile("site", &manifest(&[line("10.0.0.1 c")]));
    let report = node.apply("site");
    assert_eq!(
        of(&report, "line.it[\"/etc/hosts line 10.0.0.1 b\"]").action,
        Action::Delete,
        "{report:?}"
    );
    assert_eq!(node.read("/etc/hosts"), "127.0.0.1 localhost\n10.0.0.1 a\n10.0.0.1 c\n");
}

#[test]
fn setting_with_declared_format_is_deleted() {
    let node = InProcessNode::new();
    node.write("root/etc/app.conf", "b = 2\n");
    let setting = "resource \"setting\" \"it\" {\n  path = \"/etc/app.conf\"\n  format = \"ini\"\n  values = { a = 1 }\n}\n";
    node.compile("site", &manifest(&[setting.to_owned(), file("kept", "")]));
    let _ = node.apply("site");
    assert_eq!(node.read("/etc/app.conf"), "b = 2\na = 1\n");
    node.compile("site", &manifest(&[file("kept", "")]));
    let _ = node.apply("site");
    assert_eq!(node.read("/etc/app.conf"), "b = 2\n");
}

#[test]
fn dropped_line_is_noted_beside_other_lines() {
    let node = InProcessNode::new();
    node.write("root/etc/hosts", "");
    let line = |name: &str| {
        format!(
            "resource \"line\" \"{name}\" {{\n  path = \"/etc/hosts\"\n  line = \"{name}\"\n}}\n"
        )
    };
    let with_keep = |lines: &[String]| manifest(lines).replace("\"delete\"", "\"keep\"");
    node.compile("site", &with_keep(&[line("a"), line("b")]));
    let _ = node.apply("site");
    node.compile("site", &with_keep(&[line("a")]));
    let plan = node.noop("site");
    assert_eq!(
        notes(&plan),
        ["no longer declared: line.b (`line b` in /etc/hosts), left in place"]
    );
    assert!(
        plan.notes.iter().any(|note| note
            .hint
            .as_ref()
            .is_some_and(|hint| hint.contains("`ensure = \"absent\"`")))
    );
}

#[test]
fn object_below_moving_link_stays() {
    let node = InProcessNode::new();
    ["/srv/old", "/srv/new"]
        .iter()
        .for_each(|path| std::fs::create_dir(node.rooted(path)).unwrap());
    std::os::unix::fs::symlink("old", node.rooted("/srv/link")).unwrap();
    node.write("root/srv/new/x", "");
    let link =
        |target: &str| file("link", &format!("ensure = \"symlink\"\n  target = \"{target}\""));
    node.compile("site", &manifest(&[link("old"), file("x", "").replace("/x", "/link/x")]));
    let _ = node.apply("site");
    node.compile("site", &manifest(&[link("new")]));
    assert!(
        reason_to_keep(&node.apply("site"), "file.x")
            .contains("a symbolic link leads from its path to `/srv/old/x`")
    );
    assert!(node.rooted("/srv/old/x").exists() && node.rooted("/srv/new/x").exists());
}

#[test]
fn refusal_comes_before_deletions() {
    let sudoers = "resource \"file\" \"rule\" {\n  path = \"/etc/sudoers.d/ann\"\n  parents = true\n  content = \"\"\n}\n";
    let others = ["a", "b", "c", "d"].map(|name| file(name, "")).concat();
    let new =
        |more: &str| format!("resource \"file\" \"new\" {{\n  content = \"\"\n  {more}\n}}\n");
    let refused = [
        new("path = \"/srv/missing/new\""),
        new("path = \"/srv/directory\""),
        new("path = \"/srv/new\"\nmeta {\nprecondition {\n\
             condition = facts.hostname == \"\"\nerror_message = \"no\"\n}\n}"),
    ];

    for refused in refused {
        let node = InProcessNode::new();
        std::fs::create_dir_all(node.rooted("/srv/directory")).unwrap();
        node.write("root/srv/unwanted", "");
        node.compile("site", &manifest(&[others.clone(), file("old", ""), sudoers.to_owned()]));
        let _ = node.apply("site");

        let rest = others.clone() + &file("unwanted", "ensure = \"absent\"");
        node.compile("site", &manifest(&[rest.clone(), refused.clone()]));
        for report in [node.noop("site"), node.apply("site")] {
            for id in ["file.old", "file.unwanted"] {
                let reason = of(&report, id).reason.as_deref();
                assert_eq!(
                    reason,
                    Some("its deletion waits until `file.new` succeeds"),
                    "{refused}"
                );
            }
        }
        assert!(node.rooted("/srv/old").exists() && node.rooted("/srv/unwanted").exists());
        assert!(!node.rooted("/etc/sudoers.d/ann").exists(), "{refused}");

        node.compile("site", &manifest(&[rest, file("new", "")]));
        let _ = node.apply("site");
        assert!(!node.rooted("/srv/old").exists() && !node.rooted("/srv/unwanted").exists());
    }
}
