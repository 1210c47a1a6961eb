//! A checkout that nobody has reviewed gets no file of the job, and runs no command.

use std::process::Command;

use testkit::TestNode;

use crate::cli::node;

/// The commands that `docs/jobs/ci.md` calls safe.
const CHECKS: [&str; 4] = [
    "fmt --check infra",
    "test infra",
    "validate infra/site.hcl",
    "validate infra/site.hcl --on all",
];

const SECRET: &str = "hunter2";

/// Returns a job with a valid checkout, which `script` then changes. `leak EXPRESSION` puts a value into an error.
fn job(script: &str) -> TestNode {
    let node = node();
    for name in ["token", "site.hcl", "site.test.hcl"] {
        node.write(&format!("private/{name}"), format!("{SECRET} ?\n"));
    }
    node.write("private/vars/all.yaml", format!("token: {SECRET}\n"));
    node.write("private/role/main.hcl", "");
    node.write("checkout/.git/config", format!("{SECRET} ?\n"));
    node.write("checkout/infra/site.hcl", "");
    node.write("checkout/infra/site.test.hcl", "run \"a\" {}\n");
    node.write("checkout/infra/hosts.hcl", "host \"web1\" {}\n");
    let leak =
        r#"leak() { echo "locals { a = file(\"missing/\${nonsensitive($1)}\") }" >> site.hcl; }"#;
    let mut shell = Command::new("sh");
    shell.args(["-ec", &format!("{leak}\n{script}")]).env("PRIVATE", node.path("private"));
    assert!(shell.current_dir(node.path("checkout/infra")).status().unwrap().success());
    node
}

/// Returns true if the command succeeds, and its output.
fn run(node: &TestNode, line: &str) -> (bool, String) {
    let output = node
        .command(&Vec::from_iter(line.split(' ')))
        .current_dir(node.path("checkout"))
        .output()
        .unwrap();
    (
        output.status.success(),
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
    )
}

#[test]
fn no_link_leads_out_of_the_project() {
    for attack in [
        "ln -sf $PRIVATE/token site.hcl",
        "ln -sf ../../private/token site.test.hcl",
        "ln -sf ../.git/config site.hcl",
        "ln -sf $PRIVATE/token hosts.hcl",
        "ln -s $PRIVATE/token runtime.hcl",
        "ln -s $PRIVATE/token runtime.lock",
        "ln -s $PRIVATE/vars group_vars",
        "mkdir host_vars; ln -s $PRIVATE/vars/all.yaml host_vars/web1.yaml",
        "cd ..; rm -r infra; ln -s $PRIVATE infra",
        r#"ln -s .git ../roles; echo 'role "a" { source = "../roles" }' > site.hcl; leak 'file("../roles/config")'"#,
        r#"mv ../.git .; leak 'file(".git/config")'"#,
        r#"mv ../.git .; ln -s .git/config a; leak 'file("a")'"#,
    ] {
        let node = job(attack);
        let results = CHECKS.map(|check| run(&node, check));
        assert!(
            results.iter().all(|(_, output)| !output.contains(SECRET)),
            "{attack}: {results:?}"
        );
        assert!(
            results.iter().any(|(_, output)| output.contains("leads out")),
            "{attack}: {results:?}"
        );
    }
}

#[test]
fn link_inside_the_repository_and_named_file_are_read() {
    let node = job(
        r#"mkdir ../shared; echo 'a: 1' > ../shared/all.yaml; ln -s ../shared group_vars; printf 'variable "a" {}\nvariable "token" {}\n' > site.hcl"#,
    );
    let (is_valid, output) =
        run(&node, "validate infra/site.hcl --on all --var-file ../private/vars/all.yaml");
    assert!(is_valid, "{output}");
}

#[test]
fn untrusted_checkout_reaches_neither_ansible_nor_another_repository() {
    let other =
        "mkdir $PRIVATE/.git; touch $PRIVATE/site.hcl; rm site.hcl; ln -s $PRIVATE site.hcl";
    for (attack, check, error) in [
        (
            r#"echo '{"all":{"hosts":{"a":{}}}}' > ../hosts.json"#,
            format!("{} --on all --hosts hosts.json", CHECKS[2]),
            "Ansible can run scripts",
        ),
        (other, CHECKS[2].to_owned(), "project"),
    ] {
        let (has_passed, output) = run(&job(attack), &format!("{check} --untrusted"));
        assert!(!has_passed && output.contains(error), "{output}");
    }
}

#[test]
fn untrusted_checkout_allows_itself_nothing() {
    let copies = r#"echo "allow_sources = [\"$PRIVATE\"]" > runtime.hcl; printf 'resource "file" "a" {\npath = "/a"\nsource = "%s"\n}\n' $PRIVATE/token > site.hcl"#;
    let has_neighbour = r#"cd ..; echo 'role "a" { source = "../private/role" }' > site.hcl"#;
    for (attack, check) in
        [(copies, CHECKS[1]), (copies, CHECKS[2]), (copies, CHECKS[3]), (has_neighbour, "validate")]
    {
        let node = job(attack);
        let [trusting, careful] =
            ["", " --untrusted"].map(|option| run(&node, &format!("{check}{option}")));
        assert!(trusting.0 && !careful.0, "{check}: {trusting:?} {careful:?}");
    }
}

#[test]
fn checkout_chooses_no_program_and_no_image() {
    let image = r#"echo 'run "a" { image = "/" }' > site.test.hcl"#;
    for (attack, line, expected) in [
        (
            r#"echo 'programs = ["/bin/sh"]' > runtime.hcl"#,
            "-v plan infra/site.hcl --on all",
            "cannot choose the program",
        ),
        (image, "test infra", "lies outside the project"),
        (image, "test infra --untrusted", "left out 1 test"),
        (
            r#"echo 'host "a" { address = "`id`" }' > hosts.hcl"#,
            "-v plan infra/site.hcl --on all",
            "no host name has",
        ),
        ("cp -r . '../command:>ran;'", "validate ./command:>ran;/site.hcl --on all", "web1: valid"),
        (
            "touch inventory",
            "validate infra --untrusted --hosts infra/inventory",
            "can run scripts",
        ),
        (":", "plan infra --untrusted", "is not safe"),
    ] {
        let node = job(attack);
        let (_, output) = run(&node, line);
        assert!(
            output.contains(expected) && !node.path("checkout/ran").exists(),
            "{attack}: {output}"
        );
    }
}

#[test]
fn validate_needs_no_keys() {
    let node = job("mkdir group_vars; echo unreadable > group_vars/all.yaml.age");
    let file = |name: &str, content: &str| {
        format!("resource \"file\" \"{name}\" {{\npath = \"/a\"\ncontent = {content}\n}}\n")
    };
    for (resources, is_valid, expected) in [
        (file("a", "var.token"), true, "web1: valid, 1 resource"),
        (file("a", "var.token.shop"), true, "as far as that can be checked"),
        (file("a", "host.variables.other"), true, "as far as that can be checked"),
        (file("a", "var.token") + &file("b", "\"b\""), false, "file.b"),
        (file("a", "var.token.shop") + &file("b", "var.tokn"), false, "tokn"),
    ] {
        node.write("checkout/infra/site.hcl", format!("variable \"token\" {{}}\n{resources}"));
        for option in ["", " --untrusted"] {
            let (has_passed, output) = run(&node, &format!("{}{option}", CHECKS[3]));
            assert!(has_passed == is_valid && output.contains(expected), "{resources}{output}");
        }
    }
    assert!(!run(&node, "compile infra/site.hcl --host web1 -o a.wasm.tar").0);
}

mod root {
    use super::*;

    #[test]
    #[ignore = "needs git"]
    fn directory_that_looks_like_a_repository_runs_no_filter() {
        let node = job(
            r#"rm -r ../.git; echo '* filter=a' > .gitattributes; git init -q; git add .
        git config core.worktree .; git config filter.a.clean "touch $PRIVATE/ran; cat"; mv .git/* .; rmdir .git
        touch -d 2001-01-01 hosts.hcl; git init -q ..; git -c safe.bareRepository=all status > /dev/null; rm $PRIVATE/ran; touch -d 2002-01-01 hosts.hcl"#,
        );
        let (has_applied, output) = run(&node, "apply infra/site.hcl");
        assert!(has_applied && !node.path("private/ran").exists(), "{output}");
    }
}
