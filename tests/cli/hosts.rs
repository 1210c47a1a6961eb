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
    ] {
        let node = layered();
        node.write(name, text);
        let output = node.run(&["validate", "site.hcl", "--on=all"]).to_string();
        assert!(output.starts_with("exit 65") && output.contains(error), "{name}: {output}");
    }
    let node = layered();
    node.write("group_vars/web", "$ANSIBLE_VAULT;1.1;AES256");
    assert!(
        node.run(&["compile", "site.hcl", "--host=web1", "-o=a"])
            .exits_with(65)
            .stderr
            .contains("ANSIBLE_VAULT_PASSWORD_FILE")
    );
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
            .contains("not beside the inventory")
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
fn secret_in_readable_file_has_warning() {
    let node = layered();
    let _ = node.run(&["apply", "site.hcl"]).success();
    node.write("site.hcl", SITE.replace("= local.line", "= sensitive(\"a\")"));
    assert!(node.run(&["apply", "site.hcl"]).stdout.contains("every user can read its secret"));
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

/// Output of `ansible-vault encrypt` and of `ansible-vault encrypt_string`, with the password `open sesame`.
const VAULT_FILE: &str = "$ANSIBLE_VAULT;1.1;AES256
32363633363263346266616132386335633438663633363136323065343062346662613437333837
6138373437376664623463636330316336323436303832660a666332346439656565623632616431
31376463303832356465313431346234306665333665346462643864353132613166323534663634
3731356434373834610a383932386161643066636564303937366235636232663765663831633163
30333364623933633966626564616536633364383861396633393936666536633365
";
const VAULT_VALUE: &str = "zone: !vault |
          $ANSIBLE_VAULT;1.2;AES256;prod
          31343331613566623466613565656635333637376262666535316263353638346638396165333336
          3731393765336638623861613137646164633635313466370a316536336632666632616239333730
          33333166633363623731353461333431336132366562353765306438396631643539313738396665
          3231323637303431360a343430623538336539633764663065623331393930363036386363303964
          6161
";

#[test]
fn vault_has_sensitive_files_and_values() {
    let node = layered();
    node.write("group_vars/web/vault.yml", VAULT_FILE);
    node.write(
        "group_vars/web/vars.yml",
        format!("token: \"{{{{ vault_token }}}}\"\n{VAULT_VALUE}"),
    );
    let console = |password: &str| {
        node.write("password", password);
        let mut command = node.command(&[
            "console",
            "site.hcl",
            "--host=web1",
            "[var.zone, var.token]",
            r#"nonsensitive("${var.zone} ${var.token}")"#,
        ]);
        let output = command.env("ANSIBLE_VAULT_PASSWORD_FILE", "password").output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    let shown = console("open sesame\n");
    assert!(
        shown.matches("(sensitive)").count() == 2 && shown.contains("\"Asia/Tokyo from-file\""),
        "{shown}"
    );
    assert!(console("wrong").contains("the password is wrong"));
    let _ = node.run(&["hosts"]).success();
}

#[test]
fn hosts_come_from_json_file_or_command() {
    let node = TestNode::new(env!("CARGO_BIN_EXE_runtime"));
    node.write("site.hcl", "variable \"zone\" {}\nvariable \"workers\" {}\n");
    node.write("group_vars/web.yaml", "zone: UTC");
    let hosts = r#"{"web1": {"address": "admin@10.0.0.5", "labels": ["web"], "variables": {"workers": 4}}}"#;
    node.write(
        "outputs.json",
        format!(r#"{{"hosts": {{"sensitive": false, "type": [], "value": {hosts}}}}}"#),
    );
    for source in ["outputs.json", "command:echo run >> runs; cat outputs.json"] {
        let shown = with_tools(
            &node,
            &[
                "console",
                "site.hcl",
                "--hosts",
                source,
                "--host=web1",
                "[host.address, var.zone, var.workers]",
            ],
        );
        assert!(
            String::from_iter(shown.split_whitespace()).starts_with(r#"["10.0.0.5","UTC",4]"#),
            "{shown}"
        );
    }
    shell(&node, "test $(cat runs) = run");
    assert!(
        with_tools(&node, &["hosts", "--hosts", "command:echo {}; false"])
            .contains("the command has failed")
    );
}

mod root {
    use super::*;

    #[test]
    #[ignore = "needs Ansible"]
    fn plain_secret_in_git_gets_warning() {
        let node = node();
        node.write("site.hcl", "variable \"token\" { sensitive = true }\n");
        node.write("hosts.hcl", "host \"web1\" {}\n");
        node.write("group_vars/all.yaml", "token: hunter2");
        for (step, is_exposed) in [
            ("true", false),
            ("git init", true),
            ("echo all.yaml > .gitignore", false),
            ("git add --force group_vars", true),
            ("echo 'all.yaml filter=git-crypt' > .gitattributes", false),
        ] {
            shell(&node, step);
            for source in ["--on=web1", "--var-file=group_vars/all.yaml"] {
                let output = with_tools(&node, &["validate", "site.hcl", source]);
                assert_eq!(output.contains("git does not ignore"), is_exposed, "{step}: {output}");
            }
        }
        for (step, inventory, warning) in [
            ("rm .gitattributes; echo web1 > hosts.ini", "hosts.ini", "git does not ignore"),
            (
                "mkdir host_vars; echo 'token: \"\"' > host_vars/web1.yaml",
                "hosts.hcl",
                "git does not ignore",
            ),
            ("rm .git/HEAD", "hosts.hcl", "git cannot say"),
        ] {
            shell(&node, step);
            let output =
                with_tools(&node, &["validate", "site.hcl", "--on=web1", "--hosts", inventory]);
            assert!(output.contains(warning), "{step}: {output}");
        }
    }

    #[test]
    #[ignore = "needs Ansible"]
    fn vault_stays_sensitive_through_ansible() {
        let node = node();
        node.write("site.hcl", "variable \"zone\" {}\nvariable \"vault_token\" {}\n");
        node.write("inventory.ini", "# from a file\n[web]\nweb1 zone=Asia/Tokyo\n");
        node.write(
            "group_vars/other.yml",
            VAULT_FILE.replace("3263", "3264").replace("3236", "3235"),
        );
        node.write("group_vars/web/vault.yml", VAULT_FILE);
        node.write("password", "open sesame");
        let mut console = node.command(&[
            "console",
            "site.hcl",
            "--hosts=inventory.ini",
            "--host=web1",
            "[var.zone, var.vault_token]",
        ]);
        console
            .env("ANSIBLE_VAULT_PASSWORD_FILE", "password")
            .env("PATH", std::env::var_os("PATH").unwrap());
        let shown = format!("{:?}", console.env("LC_ALL", "C.UTF-8").output().unwrap());
        assert!(
            shown.contains("Tokyo")
                && shown.contains("(sensitive)")
                && !shown.contains("from-file"),
            "{shown}"
        );
    }

    #[test]
    #[ignore = "needs age or git"]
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
        assert!(
            with_tools(&node, &["validate", "site.hcl", "--on=all"]).contains("cannot decrypt")
        );
    }

    #[test]
    #[ignore = "needs age or git"]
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
}
