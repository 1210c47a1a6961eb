//! Limits on the values that the facts of a host select. `services::hostile_hosts` has a real one.

use testkit::TestNode;

use crate::cli::node;

const FACTS: &str = r#"{"hostname": "db1", "names": ["db1"], "by_name": {"db1": 1}, "index": 0,
    "os": {"family": "debian", "pretty_name": "../hosts.hcl", "name": "hosts.hcl", "codename": "db1", "version": "vars.json"}}"#;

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
    node.write("hosts.hcl", "host \"web1\" {}");
    node.write("vars.json", "{}");
    node.write("conf/db1", "hunter2");
    node.write("conf/debian", "for-debian");
    node.write("picks.j2", "{{ keys[name] }}");
    node.write("nests.j2", "{{ {'a':{'b':keys}}.a.b[name] }}");
    node.write("captures.j2", "{% set key %}{{ name }}{% endset %}{{ keys[key] }}");
    node.write("prints.j2", "{% if keys.web1 %}name {{ name | lower }} {{ keys.web1 }}{% endif %}");
    node.write(
        "tries.tpl",
        "%{ if can(c.web) }${keys.web1}%{ else }${keys.db1}%{ endif }${try(r, keys.db1)}",
    );
    node.write("data.tpl", "other: &other hunter2\nown: ${name}\n");
    node.write("reads.tpl", "${file(\"conf/${pretty_name}\")}");
    node.write("blocks.j2", "{% block a %}{{ name }} {{ keys.web1 }}{% endblock %}");
    node.write(
        "role/main.hcl",
        "variable \"keys\" {}\nvariable \"name\" {}\nlocals { key = var.keys[var.name] }",
    );
    node
}

/// Returns the output of a compilation for the host, and its bundle.
fn compile(node: &TestNode, manifest: &str) -> (String, String) {
    node.write("site.hcl", format!("{HEAD}{manifest}"));
    node.write("sent", "");
    let options = ["--host=web1", "--target=facts.json", "--var-file=vars.json"];
    let output = node.run(&[&["compile", "site.hcl", "-o", "sent"], &options[..]].concat());
    let sent = std::fs::read(node.path("sent")).unwrap();
    (output.to_string(), String::from_utf8_lossy(&sent).into_owned())
}

fn file(attributes: &str) -> String {
    format!(
        "resource \"file\" \"a\" {{\n  path = \"/srv/a\"\n  {}\n}}\n",
        attributes.replace("; ", "\n  ")
    )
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
        ("try(\"${regex(\".\", facts.hostname)}${var.keys.db1}\", \"\")", SECRET),
        ("replace(facts.hostname, \"db2\", var.keys.db1)", SECRET),
        ("join(\"\", formatlist(\"%s %s\", slice(facts.names, 0, 0), var.keys.db1))", SECRET),
        ("join(var.keys.db1, facts.names)", SECRET),
        ("try(facts.missing, var.keys.db1)", SECRET),
        ("can(facts.missing) ? \"\" : var.keys.db1", SECRET),
        ("path_exists(\"/a\") ? var.keys.db1 : \"\"", SECRET),
        ("jinjafile(\"picks.j2\", { keys = var.keys, name = facts.hostname })", SECRET),
        ("jinjafile(\"nests.j2\", { keys = var.keys, name = facts.hostname })", SECRET),
        ("jinjafile(\"captures.j2\", { keys = var.keys, name = facts.hostname })", SECRET),
        (
            "replace(\"${var.keys.web1}:${var.keys.db1}\", \"/^([^:]*):.*$/\", \"$1 ${facts.hostname}\")",
            SECRET,
        ),
        ("split(\":\", \"${facts.hostname}:${var.keys.db1}:${var.keys.web1}\")[2]", SECRET),
        ("concat(facts.names, [var.keys.db1, var.keys.web1])[1]", SECRET),
        ("compact([facts.hostname, var.keys.db1, var.keys.web1])[1]", SECRET),
        ("yamldecode(\"a: &a ${var.keys.db1}\\nb: ${facts.hostname}\").b", SECRET),
        ("jsondecode(jsonencode(merge(var.keys, { x = secret(\"y\") })))[host.name]", SECRET),
        ("templatestring(\"$${k.${facts.os.family}}\", { k = var.keys })", SECRET),
        ("sensitive({ db1 = \"a\" }[facts.hostname])", SECRET),
        ("sensitive(facts.hostname == \"db1\" ? \"a\" : \"b\")", SECRET),
        (
            "templatefile(\"tries.tpl\", { c = { web = facts.app.web }, r = 1, keys = var.keys })",
            SECRET,
        ),
        (
            "templatefile(\"tries.tpl\", { c = { web = 1 }, r = facts.region, keys = var.keys })",
            SECRET,
        ),
        ("templatefile(\"reads.tpl\", facts.os)", FILE),
        ("sha256(\"${var.keys.db1}:${facts.hostname}\")", SECRET),
        ("bcrypt(var.keys.db1, secret(\"salt\"))", SECRET),
        ("try({ a = \"b\" }[package_version(\"a\")], var.keys.db1)", SECRET),
        ("file(\"conf/${facts.os.codename}\")", FILE),
        ("sensitive(file(\"conf/${facts.os.family}\"))", SECRET),
        ("file(\"conf/${facts.hostname}\")", FILE),
        ("file(\"conf/${facts.os.pretty_name}\")", FILE),
        ("file(facts.os.name)", FILE),
        ("yamldecode(templatefile(\"data.tpl\", { name = facts.hostname })).own", FILE),
        ("split(\":\", \"${facts.hostname}:${file(\"conf/db1\")}\")[0]", FILE),
        ("filebase64(facts.os.version)", FILE),
        ("facts.hostname == \"db1\" ? file(\"conf/db1\") : \"\"", FILE),
        ("templatestring(facts.hostname, {})", "part of a template"),
    ];
    let role = |attributes: &str| {
        format!("role \"a\" {{\nsource = \"./role\"\nkeys = var.keys\n{attributes}\n}}\n")
    };
    let group =
        file("for_each = facts.names").replace("\"a\"", "\"group\"").replace("/srv/a", "/srv/b");
    let others = [
        (file("source = \"conf/${facts.hostname}\""), FILE),
        (file("for_each = facts.names; content = var.keys[each.key]"), SECRET),
        (file("for_each = facts.by_name; content = var.keys[each.key]"), SECRET),
        (group.clone() + &file("content = var.keys[keys(file.group)[0]]"), SECRET),
        (group + &file("for_each = file.group; content = var.keys[each.key]"), SECRET),
        (
            role("for_each = facts.names\nname = \"web1\"") + &file("content = one([for name, _ in role.a : var.keys[name]])"),
            SECRET,
        ),
        (file("content = var.p") + "variable \"p\" {\nsensitive = true\ndefault = { db1 = 1 }[facts.hostname]\n}", SECRET),
        ("resource \"user\" \"a\" {\nname = \"a\"\npassword_hash = { db1 = \"a\" }[facts.hostname]\n}".to_owned(), SECRET),
        (role("name = facts.hostname"), SECRET),
        (role("for_each = facts.names\nname = each.key"), SECRET),
        (role("for_each = { a = { name = facts.hostname } }\nname = each.value.name"), SECRET),
    ];
    let contents = contents.map(|(content, error)| (file(&format!("content = {content}")), error));
    for (manifest, error) in contents.into_iter().chain(others) {
        let (output, sent) = compile(&node, &manifest);
        assert!(output.contains(error) && sent.is_empty(), "{manifest}{output}");
    }
}

#[test]
fn facts_can_be_part_of_any_value() {
    let node = with_host();
    for (attributes, expected) in [
        ("content = replace(\"${facts.hostname} KEY\", \"KEY\", var.keys.web1)", "db1 own-key"),
        ("content = var.keys[host.name]", "own-key"),
        ("content = \"${facts.hostname} ${var.keys.web1}\"", "db1 own-key"),
        ("content = join(\" \", [facts.hostname, var.keys.web1])", "db1 own-key"),
        ("content = format(\"%s %s\", facts.hostname, var.keys.web1)", "db1 own-key"),
        ("content = yamlencode(merge({ a = facts.hostname }, { b = var.keys.web1 }))", "own-key"),
        (
            "content = jinjafile(\"prints.j2\", { keys = var.keys, name = facts.hostname })",
            "name db1 own-key",
        ),
        (
            "content = jinjafile(\"blocks.j2\", { keys = var.keys, name = facts.hostname })",
            "db1 own-key",
        ),
        ("content = \"is ${length(sha256(\"${var.keys.db1}:${host.name}\"))}\"", "is 64"),
        ("content = merge({ a = facts.hostname }, var.keys).web1", "own-key"),
        ("content = lookup(var.keys, host.name, secret(\"a\"))", "own-key"),
        (
            "content = lookup({ db1 = var.keys.db1, web1 = secret(\"of_node\") }, host.name)",
            "of_node",
        ),
        ("content = merge(var.keys, { x = secret(\"a\") })[host.name]", "own-key"),
        (
            "content = var.keys.db1; meta {; control { if = !path_exists(\"/a\") && host.name == \"db1\" }; }",
            "skipped",
        ),
        ("content = trimspace(\"${facts.hostname} ${file(\"conf/debian\")}\")", "db1 for-debian"),
        ("source = \"conf/${facts.os.family}\"", "for-debian"),
        ("content = facts.os.family == \"debian\" ? file(\"conf/debian\") : \"\"", "for-debian"),
    ] {
        let (output, sent) = compile(&node, &file(attributes));
        assert!(sent.contains(expected) && !sent.contains("hunter2"), "{attributes}: {output}");
    }
}

#[test]
fn secret_that_only_facts_guard_has_warning() {
    let node = with_host();
    let control = |condition: &str| format!("meta {{; control {{ if = {condition} }}; }}");
    for (guard, warns) in [
        ("for_each = facts.names".to_owned(), true),
        (control("host.name == \"db1\" || facts.hostname == \"db1\""), true),
        (control("host.name != \"\" && facts.hostname == \"db1\""), true),
        (control("local.is_own") + "; for_each = facts.names", true),
        (control("local.is_own && !path_exists(\"/a\")"), false),
        (control("local.is_own && facts.os.family == \"debian\""), false),
    ] {
        let manifest = file(&format!("content = var.keys.db1; {guard}"))
            + "locals { is_own = host.name == \"web1\" }\n";
        let (output, sent) = compile(&node, &manifest);
        assert!(
            sent.contains("hunter2") && output.contains("on facts keeps the secret") == warns,
            "{guard}: {output}"
        );
    }
}

#[test]
fn bundle_with_secrets_of_others_is_not_sent() {
    let node = with_host();
    node.write("hosts.hcl", "host \"web1\" {}\nhost \"db1\" {}");
    for (content, options) in [
        ("var.keys[facts.hostname]", &[][..]),
        ("var.keys[host.name]", &["--host=db1"]),
        ("sha256(\"${var.keys.db1}:${facts.hostname}\")", &[]),
        ("var.keys[facts.hostname]", &["--target=facts.json"]),
    ] {
        node.write("site.hcl", HEAD.to_owned() + &file(&format!("content = {content}")));
        let _ = node.run(&[&["compile", "site.hcl", "-o", "site.tar"], options].concat()).success();
        let mut command = node.command(&["--color=never", "plan", "site.tar", "--on=web1"]);
        let output = command
            .env("RUNTIME_SSH", "/usr/bin/touch sent --")
            .env("PATH", "/usr/bin:/bin")
            .output()
            .unwrap();
        assert!(
            output.status.code() == Some(4) && !node.path("sent").exists(),
            "{content}: {output:?}"
        );
    }
}

#[test]
fn saved_facts_of_a_host_are_not_trusted() {
    let node = with_host();
    node.write("site.hcl", HEAD.to_owned() + &file("content = var.keys[facts.hostname]"));
    assert!(
        node.run(&["compile", "site.hcl", "-o", "site.tar", "--target=facts.json", "--host=web1"])
            .to_string()
            .contains(SECRET)
    );
}

#[test]
fn large_facts_exhaust_only_the_budget() {
    let node = with_host();
    let names: Vec<String> = (0..1000).map(|number| number.to_string()).collect();
    node.write(
        "facts.json",
        serde_json::json!({ "hostname": "a", "kernel": "a".repeat(2 << 20), "names": names })
            .to_string(),
    );
    let (output, sent) = compile(
        &node,
        &file("for_each = facts.names; content = facts.kernel")
            .replace("/srv/a", "/srv/${each.key}"),
    );
    assert!(
        output.contains("exceeds the limit") && sent.is_empty(),
        "{}",
        &output[..output.len().min(2000)]
    );
}

#[test]
fn host_needs_a_name() {
    let node = with_host();
    node.write("site.hcl", file("content = host.name; parents = true"));
    assert!(
        node.run(&["validate", "site.hcl"])
            .to_string()
            .contains("pass `--on NAME` or `--host NAME`")
    );
    assert!(
        node.run(&["validate", "site.hcl", "--host", "web2"])
            .to_string()
            .contains("did you mean `web1`?")
    );
    assert!(node.run(&["plan", "site.hcl", "--host", "web1"]).to_string().contains("+web1"));
}

#[test]
fn host_name_with_a_directive_reaches_no_file() {
    let node = with_host();
    node.write("facts.json", r#"{"hostname": "a:1\n[Interface]\nPostUp = id"}"#);
    let (output, sent) = compile(&node, &file("content = facts.hostname"));
    assert!(
        output.contains("invalid value for the fact `hostname`") && sent.is_empty(),
        "{output}"
    );
}

#[test]
fn secret_of_the_node_passes_through_for_each() {
    let role = "role \"postgresql\" {\nversion = 17\ndatabases = { a = { password = generated_secret(\"a\") } }\n}\n";
    let (output, sent) = compile(&with_host(), role);
    assert!(!sent.is_empty(), "{output}");
}
