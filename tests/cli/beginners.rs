//! A beginner's mistake gets a message that says what to write.

use crate::cli::node;

#[test]
fn mistake_in_manifest_gets_advice() {
    let node = node();
    for (type_name, body, advice) in [
        ("directory", "", r#"`ensure = "directory"`"#),
        ("ansible.builtin.apt", "", "use `package`"),
        ("nginx", "", r#"`role "nginx""#),
        ("file", r#"dest = "/a""#, "write `path`"),
        ("file", r#"path: "/a""#, "not YAML"),
        ("file", r#"path = "/a"; mode = 0644"#, r#"`"0644"`"#),
        ("file", r#"path = "/a"; when = true"#, "control { if"),
        ("file", r#"path = "/a"; content = "${HOME}""#, "`$${HOME}`"),
        ("file", r#"path = "/a"; content = "${PORT:-80}""#, "`$${`"),
        ("file", r#"path = "/a"; content = ansible_hostname"#, "`facts.hostname`"),
        ("file", r#"path = "/a"; content = "{{ port }}""#, "`${var.port}`"),
        ("file", r#"path = "/a"; owner = "a:a""#, "`group`"),
        ("file", r#"path = "/a"; owner = "var.port""#, "without quotes"),
        ("file", r#"path = "/a"; lifecycle {; }"#, "replace = false"),
        ("package", r#"name = "a"; version = "latest""#, r#"`ensure = "latest"`"#),
        ("package", r#"name = "a b""#, "for_each"),
        ("service", r#"name = "a"; enabled = yes"#, "write `true`"),
        ("service", r#"name = "a"; state = "restarted""#, "subscribe"),
        ("package", r#"name = ["a", "b"]"#, "for_each"),
        ("user", r#"name = "a"; create_home = true"#, "`manage_home`"),
        ("exec", r#"command = "a | b""#, "`shell = "),
    ] {
        let body = body.replace("; ", "\n");
        node.write("site.hcl", format!("variable \"port\" {{ default = 80 }}\nresource \"{type_name}\" \"a\" {{\n{body}\n}}\n"));
        let output = node.run(&["validate"]).exits_with(65);
        assert!(output.stderr.contains(advice), "{output}");
    }
}

#[test]
fn mistake_in_command_gets_advice() {
    let node = node();
    node.write("hosts.hcl", "host \"web2\" {}\n");
    for (line, advice) in [
        ("plan", "`runtime init`"),
        ("plan playbook.yml", "`runtime help from-ansible`"),
        ("plan web1", "`--on web1`"),
        ("apply --dry-run", "`runtime plan`"),
        ("hosts web:!web2", "`web,!web2`"),
        ("rollback", "`runtime undo`"),
        ("help apt", "use `package`"),
        ("plan --set version=2", "`--var`"),
    ] {
        let output = node.run(&Vec::from_iter(line.split(' '))).exits_with(64);
        assert!(output.stderr.contains(advice), "{output}");
    }
}

#[test]
fn help_is_short_and_complete() {
    let text = |arguments: &[&str]| node().run(arguments).success().stdout;
    let overview = text(&["--help"]);
    assert!(overview.lines().count() <= 50 && text(&["apply", "-h"]).lines().count() <= 45);
    let mut program = runtime::cli::args::CommandLine::described();
    program.build();
    for command in program.get_subcommands().filter(|command| !command.is_hide_set()) {
        assert!(overview.contains(&format!("\n  {} ", command.get_name())), "{command}");
    }
    let arguments = program.find_subcommand("apply").unwrap().get_arguments();
    assert!(
        arguments.filter(|option| option.get_long().is_some() && !option.is_hide_set()).count()
            <= 37
    );
    assert!(text(&["help", "file"]).contains("`parents`"));
    assert!(text(&["help", "nginx"]).contains("`sites`"));
}
