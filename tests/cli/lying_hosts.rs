//! What the facts of a host may select under `--on`. A script stands in for `ssh`: it reports the facts, and keeps the
//! bundle. `services::hostile_hosts` has the real one.

use testkit::TestNode;

use crate::cli::node;

const FACTS: &str = r#"{"hostname": "db1", "names": ["db1"], "by_name": {"db1": 1}, "index": 0,
    "os": {"family": "debian", "id": "../hosts.hcl", "name": "hosts.hcl", "version": "vars.json"}}"#;

const HEAD: &str = r#"
variable "keys" {
  sensitive = true
  default   = { db1 = "hunter2", debian = "hunter2", web1 = "own-key" }
}
locals {
  name = upper(facts.hostname)
}
"#;

const SECRET: &str = "a fact of the host selects a sensitive value";
const FILE: &str = "a fact of the host selects a file";

fn with_host() -> TestNode {
    let node = node();
    node.write("facts.json", FACTS);
    node.write("ssh", "case \"$*\" in *--json*) cat > sent ;; *) cat facts.json ;; esac");
    node.write("hosts.hcl", "host \"web1\" {}");
    node.write("vars.json", "{}");
    node.write("conf/db1", "hunter2");
    node.write("conf/debian", "for-debian");
    node.write("picks.j2", "{{ keys[name] }}");
    node.write("prints.j2", "name {{ name }} {{ keys.web1 }}");
    node.write("role/main.hcl", "variable \"keys\" {}\nvariable \"name\" {}\nlocals { key = var.keys[var.name] }");
    node
}

/// Returns the output of a plan, and what the host got.
fn plan(node: &TestNode, manifest: &str) -> (String, String) {
    node.write("site.hcl", format!("{HEAD}{manifest}"));
    node.write("sent", "");
    // The first argument keeps the test node from adding `--root`.
    let mut command = node.command(&["--color=never", "plan", "site.hcl", "--on=web1", "--var-file=vars.json", "--program=ssh"]);
    let output = command.env("RUNTIME_SSH", "/bin/sh ssh").env("PATH", "/usr/bin:/bin").output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (text(&output.stdout) + &text(&output.stderr), text(&std::fs::read(node.path("sent")).unwrap()))
}

fn file(attributes: &str) -> String {
    format!("resource \"file\" \"a\" {{\n  path = \"/srv/a\"\n  {}\n}}\n", attributes.replace("; ", "\n  "))
}

#[test]
fn facts_select_no_secret_and_no_file() {
    let node = with_host();
    let contents = [
        ("var.keys[facts.hostname]", SECRET),
        ("var.keys[lower(local.name)]", SECRET),
        ("var.keys[facts.os.family]", SECRET),
        ("lookup(var.keys, facts.hostname, \"\")", SECRET),
        ("element(values(var.keys), facts.index)", SECRET),
        ("facts.hostname == \"db1\" ? var.keys.db1 : \"\"", SECRET),
        ("\"%{ if facts.index == 0 }${var.keys.db1}%{ endif }\"", SECRET),
        ("one([for name, key in var.keys : key if name == facts.hostname])", SECRET),
        ("one([for name in facts.names : var.keys.db1])", SECRET),
        ("{ (facts.hostname) = var.keys.db1 }[\"db1\"]", SECRET),
        ("try(facts.missing, var.keys.db1)", SECRET),
        ("can(facts.missing) ? \"\" : var.keys.db1", SECRET),
        ("path_exists(\"/a\") ? var.keys.db1 : \"\"", SECRET),
        ("jinjafile(\"picks.j2\", { keys = var.keys, name = facts.hostname })", SECRET),
        ("sensitive(file(\"conf/${facts.os.family}\"))", SECRET),
        ("file(\"conf/${facts.hostname}\")", FILE),
        ("file(\"conf/${facts.os.id}\")", FILE),
        ("file(facts.os.name)", FILE),
        ("filebase64(facts.os.version)", FILE),
        ("facts.hostname == \"db1\" ? file(\"conf/db1\") : \"\"", FILE),
        ("templatestring(facts.hostname, {})", "part of a template"),
    ];
    let role = |attributes: &str| format!("role \"a\" {{\nsource = \"./role\"\nkeys = var.keys\n{attributes}\n}}\n");
    let others = [
        (file("source = \"conf/${facts.hostname}\""), FILE),
        (file("source = sensitive(\"conf/${facts.os.family}\")"), SECRET),
        (file("for_each = facts.names; content = var.keys[each.key]"), SECRET),
        (file("for_each = facts.by_name; content = var.keys[each.key]"), SECRET),
        (role("name = facts.hostname"), SECRET),
        (role("for_each = facts.names\nname = each.key"), SECRET),
        (role("for_each = { a = { name = facts.hostname } }\nname = each.value.name"), SECRET),
    ];
    let contents = contents.map(|(content, error)| (file(&format!("content = {content}")), error));
    for (manifest, error) in contents.into_iter().chain(others) {
        let (output, sent) = plan(&node, &manifest);
        assert!(output.contains(error) && sent.is_empty(), "{manifest}{output}");
    }
}

#[test]
fn facts_can_be_part_of_any_value() {
    let node = with_host();
    for (attributes, expected) in [
        ("content = var.keys[host.name]", "own-key"),
        ("content = \"${facts.hostname} ${var.keys.web1}\"", "db1 own-key"),
        ("content = join(\" \", [facts.hostname, var.keys.web1])", "db1 own-key"),
        ("content = format(\"%s %s\", facts.hostname, var.keys.web1)", "db1 own-key"),
        ("content = yamlencode(merge({ a = facts.hostname }, { b = var.keys.web1 }))", "own-key"),
        ("content = jinjafile(\"prints.j2\", { keys = var.keys, name = facts.hostname })", "name db1 own-key"),
        ("source = \"conf/${facts.os.family}\"", "for-debian"),
        ("content = facts.os.family == \"debian\" ? file(\"conf/debian\") : \"\"", "for-debian"),
    ] {
        let (output, sent) = plan(&node, &file(attributes));
        assert!(sent.contains(expected) && !sent.contains("hunter2"), "{attributes}: {output}");
    }
}

#[test]
fn host_needs_a_name() {
    let node = with_host();
    node.write("site.hcl", file("content = host.name"));
    assert!(node.run(&["validate", "site.hcl"]).to_string().contains("pass `--on NAME` or `--host NAME`"));
    assert!(node.run(&["validate", "site.hcl", "--host", "web2"]).to_string().contains("did you mean `web1`?"));
    assert!(node.run(&["plan", "site.hcl", "--host", "web1"]).to_string().contains("+web1"));
}
