//! The built-in roles without a machine, their pages, and `runtime init`.

use std::fmt::Write as _;

use runtime_controller::manifest::BuiltinRole;
use runtime_language::parse::body;
use runtime_language::source::SourceText;
use testkit::TestNode;
use testkit::markdown::blocks;

use crate::cli::{assert_stored, node};

fn introduction(role: BuiltinRole) -> String {
    String::from_iter(role.documentation().map(|line| format!("{line}\n")))
}

/// Returns the example at the top of the role.
fn example(role: BuiltinRole) -> String {
    blocks(&introduction(role))[0].lines.join("\n") + "\n"
}

fn page(role: BuiltinRole) -> String {
    let BuiltinRole { name, text } = role;
    let mut page = format!(
        "<!-- Generated from runtime/roles/{name}/main.hcl. -->\n# The role `{name}`\n\n{}\n## Variables\n",
        introduction(role)
    );
    for variable in
        body(&SourceText::new(name, text.to_owned())).ok().unwrap().get_blocks("variable")
    {
        let value = |name| variable.body.get_attribute(name).map(|attribute| &attribute.value);
        let written =
            |name| value(name).map(|value| value.to_string().trim().replace("\n  ", "\n"));
        let description =
            value("description").and_then(|text| text.as_str()).expect("a description");
        let default = written("default")
            .map_or("**Required.**".to_owned(), |value| format!("Default: `{value}`."));
        let type_ = written("type").expect("a type");
        let separator = if type_.contains('\n') {
            format!("\n\n```text\n{type_}\n```")
        } else {
            format!(" Type: `{type_}`.")
        };
        writeln!(
            page,
            "\n### `{}`\n\n{description} {default}{separator}",
            variable.labels[0].as_str()
        )
        .unwrap();
    }
    page + "\n[All roles](README.md), and the rules that they share.\n"
}

#[test]
fn pages_describe_variables() {
    let mut list = String::new();
    for role in BuiltinRole::ALL {
        assert_stored(&format!("docs/reference/roles/{}.md", role.name), &page(role));
        writeln!(
            list,
            "| [`{0}`]({0}.md) | {1} |",
            role.name,
            role.documentation().next().unwrap()
        )
        .unwrap();
    }
    let index = include_str!("../../docs/reference/roles/README.md");
    assert!(index.contains(&list), "README.md of the roles must list:\n{list}");
}

/// Writes the examples of all roles except one to `site.hcl`.
fn all_examples_without(node: &TestNode, name: &str) {
    let examples = BuiltinRole::ALL.into_iter().filter(|role| role.name != name).map(example);
    let site = String::from_iter(examples)
        .replace("{ sensitive = true }", "{ default = sensitive(\"https://x\") }");
    node.write(
        "site.hcl",
        site.replace("role \"postgresql\" {", "role \"postgresql\" {\nversion = 17"),
    );
}

#[test]
fn roles_fit_together_unless_they_need_one_port() {
    let node = node();
    for name in ["caddy", "nginx"] {
        all_examples_without(&node, name);
        let _ = node.run(&["validate"]).success();
    }
    all_examples_without(&node, "");
    let errors = node.run(&["validate"]).exits_with(65).stderr;
    assert!(
        errors.contains("role.caddy.firewall_rule") && errors.contains("role.nginx.firewall_rule"),
        "{errors}"
    );
}

#[test]
fn other_system_is_refused_by_name() {
    let node = node();
    node.write("root/etc/os-release", "ID=ubuntu\nVERSION_ID=22.04\n");
    node.write("site.hcl", "role \"login\" { source = \"ssh\" }\nrole \"docker\" {}\n");
    let _ = node.run(&["compile", "-o", "site.wasm.tar"]).success();
    for subject in ["site.hcl", "site.wasm.tar"] {
        let errors = node.run(&["apply", subject]).exits_with(4).stderr;
        assert!(
            [
                "`role.login`",
                "`role.docker`",
                "`debian-12`",
                "untested_systems = [\"ubuntu-22.04\"]"
            ]
            .iter()
            .all(|part| errors.contains(part)),
            "{errors}"
        );
    }
    node.write(
        "site.hcl",
        "role \"ssh\" {\n meta {\n control { if = facts.os.id == \"debian\" }\n }\n}\n",
    );
    let _ = node.run(&["plan"]).success();
    node.write("own/main.hcl", "manifest { systems = [\"debian\"] }\n");
    node.write(
        "site.hcl",
        "manifest { untested_systems = [\"ubuntu-22.04\"] }\nrole \"own\" { source = \"./own\" }\n",
    );
    let _ = node.run(&["plan"]).success();
    node.write("site.hcl", "manifest { systems = [\"debian\", \"ubuntu-22\"] }\n");
    let _ = node.run(&["plan"]).success();
}

#[test]
fn roles_have_their_rows_for_ubuntu() {
    let node = node();
    node.write("key.pub", include_str!("../../docs/examples/server/ada.pub"));
    node.write("site.hcl", include_str!("../services/ubuntu/all_roles.hcl"));
    node.write("site.test.hcl", include_str!("../services/ubuntu/all_roles.test.hcl"));
    let _ = node.run(&["test"]).success();
}

#[test]
fn unknown_role_suggests_builtin() {
    let node = node();
    node.write("site.hcl", "role \"ngnix\" {}\n");
    let errors = node.run(&["validate"]).exits_with(65).stderr;
    assert!(errors.contains("`nginx`") && errors.contains("./roles/NAME"), "{errors}");
}

#[test]
fn copy_declares_same_resources() {
    let node = node();
    let addresses = |site: &str| {
        node.write("site.hcl", site);
        let _ = node.run(&["compile", "-o", "site.wasm.tar"]).success();
        node.run(&["inspect", "site.wasm.tar", "--graph=dot"]).success().stdout
    };
    let _ = node.run(&["role", "copy", "ssh"]).success();
    assert_eq!(
        addresses("role \"ssh\" {}"),
        addresses("role \"ssh\" { source = \"./roles/ssh\" }")
    );
    let _ = node.run(&["role", "copy", "ssh"]).exits_with(64);
}

#[test]
fn new_project_passes_its_checks() {
    let node = node();
    node.write(".gitignore", "mine\n");
    let _ = node.run(&["init"]).success();
    for command in ["validate", "validate --on all", "test", "fmt --check", "hosts"] {
        let _ = node.run(&Vec::from_iter(command.split(' '))).success();
    }
    assert_eq!(std::fs::read_to_string(node.path(".gitignore")).unwrap(), "mine\n");
    let _ = node.run(&["init"]).exits_with(64);
}

mod root {
    use super::*;

    #[test]
    #[ignore = "needs git"]
    fn new_project_ignores_the_secret_files_of_the_docs() {
        let node = node();
        let _ = node.run(&["init"]).success();
        let secret = "secrets.hcl\nops.key\nfleet/root.key\nfleet/login.creds\npassword.txt\nsite.wasm.tar\n";
        let script = format!(
            "git init -q; git check-ignore {} ops.pub group_vars/web.yaml.age",
            secret.replace('\n', " ")
        );
        let ignored = std::process::Command::new("sh")
            .args(["-ec", &script])
            .current_dir(node.path(""))
            .output()
            .unwrap();
        assert_eq!(String::from_utf8_lossy(&ignored.stdout), secret);
    }
}
