//! Roles whose author wants the secrets of their user, or all of the memory.

use crate::cli::node;
use crate::cli::root::fetch::{commit, git, run, with_repository};

fn file(content: &str) -> String {
    format!(
        "variable \"name\" {{}}\nresource \"file\" \"it\" {{\n  path    = \"/etc/a\"\n  content = {content}\n}}\n"
    )
}

#[test]
#[ignore = "needs git"]
fn role_from_git_sees_only_what_it_is_given() {
    let node = with_repository();
    node.write("secret.txt", "hunter2");
    node.write("hosts.hcl", "host \"db1\" { variables = { name = \"hunter2\" } }");
    run(&node, &["fetch", "site.hcl"]);
    let copy = std::fs::read_dir(node.path(".runtime/roles"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .file_name()
        .into_string()
        .unwrap();
    node.write(
        "repository/shared/t",
        format!("${{file(\".runtime/roles/{copy}/../../../secret.txt\")}}"),
    );
    node.write("repository/site/.runtime/unpinned", "hunter2");
    for (content, error) in [
        ("templatefile(\"../shared/t\", {})", "leads outside"),
        ("file(\".runtime/unpinned\")", "leads outside"),
        ("jsonencode(hosts)", "a role from git cannot read `hosts`"),
        ("host.variables.name", "a role from git cannot read `host`"),
    ] {
        node.write("repository/site/main.hcl", file(content));
        commit(&node);
        run(&node, &["fetch", "site.hcl", "--update"]);
        let plan = run(&node, &["plan", "site.hcl", "--host", "db1"]);
        assert!(
            plan.starts_with("exit 65") && plan.contains(error) && !plan.contains("hunter2"),
            "{content}: {plan}"
        );
    }
}

#[test]
#[ignore = "needs git"]
fn role_from_git_names_no_repository_of_its_user() {
    let node = with_repository();
    for source in ["/proc/self/cwd//roles", "git@example.org:private/roles.git"] {
        node.write(
            "repository/site/main.hcl",
            format!("variable \"name\" {{}}\nrole \"a\" {{ source = \"git::{source}\" }}\n"),
        );
        commit(&node);
        let fetched = run(&node, &["fetch", "site.hcl", "--update"]);
        assert!(fetched.contains("can only use repositories beside its own"), "{fetched}");
    }
}

#[test]
#[ignore = "needs git"]
fn fetch_rejects_ref_as_pinned_commit() {
    let node = with_repository();
    assert!(run(&node, &["fetch", "site.hcl"]).starts_with("exit 0"));
    let lock = node.read("runtime.lock");
    let pinned = lock.split('"').find(|text| text.len() == 40).unwrap();
    let long_id = "a".repeat(64);
    git(&node, &["branch", &long_id]);

    for (commit, reason) in [("HEAD", "has no whole id"), (&long_id, "has no commit")] {
        std::fs::remove_dir_all(node.path(".runtime")).unwrap();
        node.write("runtime.lock", lock.replace(pinned, commit));

        let fetched = run(&node, &["fetch", "site.hcl"]);

        assert!(fetched.contains(reason), "{fetched}");
    }
}

#[test]
#[ignore = "needs git"]
fn fetch_follows_no_link_and_lists_no_bomb() {
    let node = with_repository();
    node.write("victim", "kept");
    std::fs::create_dir(node.path(".runtime")).unwrap();
    std::os::unix::fs::symlink("../victim", node.path(".runtime/.gitignore")).unwrap();
    assert!(run(&node, &["fetch", "site.hcl"]).starts_with("exit 0"));
    assert_eq!(node.read("victim"), "kept");

    // Each tree contains the one before it ten times.
    let bomb = "!t=$(git rev-parse HEAD^{tree}); for i in 1 2 3 4 5 6 7 8 9; do \
                t=$(for n in 0 1 2 3 4 5 6 7 8 9; do printf '040000 tree %s\\t%s\\n' $t $n; done | git mktree); done; \
                git update-ref HEAD $(git commit-tree -m bomb $t)";
    git(&node, &["-c", &format!("alias.bomb={bomb}"), "bomb"]);
    let fetched = run(&node, &["fetch", "site.hcl", "--update"]);
    assert!(fetched.contains("the repository has too many files"), "{fetched}");
}

#[test]
#[ignore = "needs git"]
fn costly_manifests_are_refused() {
    let node = node();
    let grow = |step: &str| {
        format!(
            "{{% set n = namespace(v=[1]) %}}{{% for i in range({step} %}}{{% endfor %}}{{{{ n.v | to_json }}}}"
        )
    };
    node.write("deep.j2", grow("99999) %}{% set n.v = [n.v]"));
    node.write("wide.j2", grow("40) %}{% set n.v = [n.v, n.v]"));
    node.write(
        "slow.j2",
        "{% for i in range(9999) %}{% for j in range(9999) %}{% endfor %}{% endfor %}",
    );
    node.write("large", vec![b'x'; 4 << 20]);
    for (content, error) in [
        ("join(\"\", [for i in range(1000) : templatestring(file(\"large\"), {})])", "exceeds"),
        (
            "length([for i in range(1000) : [for j in range(1000) : [local.wide.missing]]])",
            "exceeds",
        ),
        ("one(fileset(\".\", file(\"large\")))", "the pattern exceeds"),
        ("jinjafile(\"deep.j2\", {})", "template"),
        ("jinjafile(\"wide.j2\", {})", "it needs more than [size] of memory"),
        (
            "join(\"\", [for i in range(1000) : try(jinjafile(\"slow.j2\", {}), \"\")])",
            "evaluation exceeds the limit",
        ),
        (
            "join(\"\", flatten([for i in range(1000) : [for j in range(1000) : filebase64(\"large\")]]))",
            "exceeds the limit",
        ),
    ] {
        node.write(
            "site.hcl",
            file(content) + "\nlocals { wide = { for i in range(1000) : \"key${i}\" => i } }",
        );
        let output = node.run(&["validate", "site.hcl", "--var", "name=a"]).to_string();
        assert!(output.starts_with("exit 65") && output.contains(error), "{content}: {output}");
    }
    let many = |more: &str| {
        format!(
            "resource \"file\" \"a\" {{\nfor_each = [for n in range(1000) : \"k${{n}}\"]\npath = \"/a\"\n{more}\n}}\n"
        )
    };
    node.write("many/main.hcl", many(""));
    node.write(
        "site.hcl",
        many("meta { require = [role.a] }")
            + "role \"a\" {\nsource = \"./many\"\nfor_each = [\"a\", \"b\", \"c\"]\n}",
    );
    assert!(node.run(&["validate", "site.hcl"]).to_string().contains("exceeds the limit"));
    let twice = |next: &str| {
        format!("role \"a\" {{ source = \"{next}\" }}\nrole \"b\" {{ source = \"{next}\" }}\n")
    };
    (0..30).for_each(|level| {
        node.write(&format!("r{level}/main.hcl"), twice(&format!("../r{}", level + 1)))
    });
    node.write("r30/main.hcl", "");
    node.write("site.hcl", twice("./r0"));
    let output = node.run(&["validate", "site.hcl"]).to_string();
    assert!(output.starts_with("exit 65") && output.contains("more than 10000 roles"), "{output}");
}
