//! Commands for hosts that connect to none: `hosts`, `console` and `validate --on`.

use insta::assert_snapshot;
use testkit::TestNode;

use crate::cli::node;

const HOSTS: &str = r#"
group "all" { variables = { password = "hunter2" } }
group "web" { labels = ["production"] }
host "web1" {
  address   = "admin@10.0.0.5"
  labels    = ["web"]
  variables = { workers = 4 }
}
host "db1" {}
"#;

#[test]
fn hosts_are_listed_without_values() {
    let node = node();
    node.write("hosts.hcl", HOSTS);
    assert_snapshot!(node.run(&["hosts", "--variables"]), @r"
    exit 0
    --- stdout
    web1  admin@10.0.0.5  web, production
      password, from the group `all` in `hosts.hcl`
      workers, from the host `web1` in `hosts.hcl`
    db1   db1
      password, from the group `all` in `hosts.hcl`
    ");
    assert_snapshot!(node.run(&["hosts", "production,!wbe1"]), @r"
    exit 64
    --- stderr
    usage error: `wbe1` selects no host
    hint: did you mean `web1`?
    ");
}

const SITE: &str = r#"
variable "workers" { default = 1 }
variable "zone" { default = "UTC" }
variable "token" { default = "none" }
locals { line = "${var.workers} ${var.zone}" }
resource "file" "app" {
  path    = "/etc/app"
  content = local.line
}
"#;

fn layered() -> TestNode {
    let node = node();
    node.write("hosts.hcl", HOSTS);
    node.write("site.hcl", SITE);
    node.write("group_vars/all.yaml", "zone: Europe/Rome\nworkers: 2\n");
    node.write("group_vars/production/time.yml", "zone: Europe/Oslo\n");
    node
}

#[expect(clippy::disallowed_methods, reason = "runs the user's tools")]
fn shell(node: &TestNode, script: &str) {
    let output =
        std::process::Command::new("sh").args(["-ec", script]).current_dir(node.path("")).output();
    assert!(output.as_ref().unwrap().status.success(), "{output:?}");
}

fn with_tools(node: &TestNode, arguments: &[&str]) -> String {
    let mut command = node.command(arguments);
    let output =
        command.env("PATH", "/usr/bin:/bin").env("SOPS_AGE_KEY_FILE", "key").output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn console_names_each_origin() {
    let node = layered();
    assert_snapshot!(node.run(&["console", "site.hcl", "--host=web1", "file.app.content", "host.variables"]), @r#"
    exit 0
    --- stdout
    "4 Europe/Oslo"
      # local.line is from site.hcl:5
      # var.workers is from the host `web1` in `hosts.hcl`, which overrides the group `all` in `group_vars/all.yaml`, which overrides the default at site.hcl:2
      # var.zone is from the group `production` in `group_vars/production/time.yml`, which overrides the group `all` in `group_vars/all.yaml`, which overrides the default at site.hcl:3
    {
      "password": "(sensitive)",
      "workers": 4,
      "zone": "Europe/Oslo"
    }
    "#);
}

#[test]
fn no_variable_file_is_ignored() {
    for (name, text, error) in [
        ("group_vars/wbe.yaml", "a: 1", "unknown group `wbe`"),
        ("group_vars/all/b.yaml", "zone: UTC", "sets `zone`, and so does"),
        ("group_vars/web/a.toml", "", "not a file of variables"),
        ("group_vars/web.yaml", "token: \"{{ other }}\"", "has a template"),
        ("group_vars/web.yaml", "token: \"{% if a %}b{% endif %}\"", "has a template"),
        ("group_vars/web/deep/a.yaml", "", "not a file of variables"),
        ("group_vars/web.yaml", "php: 8.10", "would lose a zero"),
        ("group_vars/web.yaml", "modes: [0644]", "would lose a zero"),
        ("group_vars/web", "$ANSIBLE_VAULT;1.1;AES256", "vault"),
    ] {
        let node = layered();
        node.write(name, text);
        let output = node.run(&["validate", "site.hcl", "--on=all"]).to_string();
        assert!(output.starts_with("exit 65") && output.contains(error), "{name}: {output}");
    }
}

#[test]
fn no_value_is_silently_another() {
    let node = layered();
    let console = |arguments: &[&str]| node.run(&[&["console"], arguments].concat());
    node.write("extra.yaml", "zone: Asia/Tokyo");
    assert!(
        console(&["site.hcl", "--host=web1", "--var-file=extra.yaml", "var.zone"])
            .stdout
            .starts_with("\"Asia/Tokyo\"")
    );

    node.write("ops/site.hcl", SITE);
    node.write("ops/host_vars/web1.yaml", "zone: Asia/Tokyo");
    assert!(
        console(&["ops/site.hcl", "--host=web1", "var.zone"])
            .exits_with(65)
            .stderr
            .contains("not beside the file of hosts")
    );

    node.write("host_vars/web1.yaml", "zone: ENC[AES256_GCM,data:a]\nsops: { mac: a }");
    assert!(!console(&["site.hcl", "hosts[\"web1\"].variables"]).success().stdout.contains("zone"));

    node.write("host_vars/web1.yaml", "zone: \"{{ a }}\"");
    assert!(
        console(&["site.hcl", "--host=web1", "var.zone"])
            .exits_with(65)
            .stderr
            .contains("has a template")
    );
    assert!(
        node.run(&["plan", "site.hcl", "--limit=web1"])
            .exits_with(64)
            .stderr
            .contains("`--on` selects hosts")
    );
}

#[test]
fn encrypted_variables_need_no_option() {
    let node = layered();
    shell(
        &node,
        "age-keygen -o key; echo 'token: hunter3' | age -r $(age-keygen -y key) > group_vars/web.yaml.age",
    );
    let output = with_tools(
        &node,
        &["console", "site.hcl", "--host=web1", "var.token", "nonsensitive(length(var.token))"],
    );
    assert!(output.starts_with("\"(sensitive)\"") && output.contains("\n7\n"), "{output}");
    node.write("key", "");
    assert_eq!(
        with_tools(&node, &["validate", "site.hcl", "--on=db1"]),
        "db1: valid, 1 resource\n"
    );
    assert!(with_tools(&node, &["validate", "site.hcl", "--on=all"]).contains("cannot decrypt"));
}

#[test]
fn secret_in_readable_file_has_warning() {
    let node = layered();
    let _ = node.run(&["apply", "site.hcl"]).success();
    node.write("site.hcl", SITE.replace("= local.line", "= sensitive(\"a\")"));
    assert!(node.run(&["apply", "site.hcl"]).stdout.contains("every user can read its secret"));
}

#[test]
fn validation_names_the_reached_hosts() {
    let node = layered();
    shell(
        &node,
        "git init; git add *.hcl group_vars; git -c user.name=a -c user.email=a@b commit -m a",
    );
    node.write("site.hcl", format!("# All lines move.\n{SITE}"));
    node.write("group_vars/production/time.yml", "zone: Asia/Tokyo\n");
    assert_snapshot!(with_tools(&node, &["validate", "site.hcl", "--on=all", "--since=HEAD"]), @r"
    web1: valid, and reached by file.app
    db1: valid, and not reached
    ");
}

#[test]
fn steps_take_nothing_from_hosts_or_roles() {
    let node = layered();
    let rollout = |step: &str| format!("rollout \"web\" {{\nbefore \"a\" {{\n{step}\n}}\n}}\n");
    node.write("role/main.hcl", rollout("command = [\"a\"]"));
    for (more, error) in [
        (rollout("command = [facts.hostname]"), "what a host reports"),
        (rollout("command = [host.variables.password]"), "is sensitive"),
        (rollout("command = [\"a\"]\non = \"lb\""), "`lb` selects no host"),
        (rollout("command = [\"a\"]").replace("web", "wbe"), "`wbe` selects no host"),
        (
            "role \"a\" { source = \"./role\" }".to_owned(),
            "a role cannot contain the block `rollout`",
        ),
    ] {
        node.write("site.hcl", SITE.to_owned() + &more);
        let output = node.run(&["validate", "site.hcl", "--on=all"]).to_string();
        assert!(output.starts_with("exit 65") && output.contains(error), "{output}");
    }
}
