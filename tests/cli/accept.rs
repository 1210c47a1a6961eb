//! `runtime accept`.

use insta::assert_snapshot;

use crate::cli::node;

const SITE: &str = r#"# Ours.
variable "banner" {
  type    = string
  default = "hello\n"
}

resource "file" "motd" {
  path = "/etc/motd"

  content = <<-EOT
    hello
    world
  EOT
}

resource "file" "issue" {
  path    = "/etc/issue"
  content = var.banner
}
"#;

#[test]
fn manifest_takes_over_manual_change() {
    let node = node();
    node.write("site.hcl", SITE);
    node.run(&["apply", "site.hcl"]).success();
    assert_snapshot!(node.run(&["accept", "site.hcl", "file.motd"]), @"
    exit 0
    --- stderr
    `file.motd` is as declared
    ");
    node.write("root/etc/motd", "hello\n\n${you}\n");
    assert_snapshot!(node.run(&["accept", "site.hcl", "file.motd"]), @"
    exit 0
    --- stdout
    --- site.hcl
    +++ site.hcl
    @@ -9,7 +9,8 @@
     
       content = <<-EOT
         hello
    -    world
    +
    +    $${you}
       EOT
     }
     
    --- stderr

    to change the manifest, add `--write`
    ");
    let manifest = || std::fs::read_to_string(node.path("site.hcl")).unwrap();
    assert_eq!(manifest(), SITE);
    node.run(&["accept", "site.hcl", "file.motd", "--write"]).success();
    assert_ne!(manifest(), SITE);
    node.run(&["plan", "site.hcl", "--detailed-exitcode"]).success();
}

#[test]
fn accept_names_what_to_edit() {
    let node = node();
    node.write("site.hcl", SITE);
    node.run(&["apply", "site.hcl"]).success();
    node.write("root/etc/issue", "by hand\n");
    assert_snapshot!(node.run(&["accept", "site.hcl", "file.issue"]), @"
    exit 64
    --- stderr
    usage error: `content` is an expression in line 18
    hint: edit site.hcl:18
    ");
    std::fs::remove_file(node.path("root/etc/issue")).unwrap();
    assert_snapshot!(node.run(&["accept", "site.hcl", "file.issue"]), @r#"
    exit 64
    --- stderr
    usage error: the object of `file.issue` is missing, or of another kind
    hint: remove the resource from the manifest, or declare `ensure = "absent"`
    "#);
    assert_snapshot!(node.run(&["accept", "site.hcl", "file.other"]), @"
    exit 64
    --- stderr
    usage error: the manifest has no resource `file.other`
    hint: `runtime plan -v` lists all resources
    ");
}

#[test]
fn values_jobs_and_instances_are_taken_over() {
    let node = node();
    let site = r#"
resource "setting" "a" {
  path   = "/etc/a.ini"
  create = true
  values = { main = { port = 80, name = "a" } } # Ours.
}

resource "setting" "b" {
  path   = "/etc/b.json"
  create = true
  values = { log = { size = 10 } }
}

resource "sysctl" "a" {
  name   = "a"
  values = { "vm.swappiness" = 10 }
}

resource "cron" "a" {
  name     = "a"
  schedule = "0 2 * * *"
  command  = "date +%F"
}

resource "file" "a" {
  for_each = { one = { text = "1" }, two = { text = "2" } }
  path     = "/etc/${each.key}"
  content  = each.value.text
}
"#;
    node.write("site.hcl", site);
    node.write("root/etc/passwd", "root:x:0:0::/root:/bin/sh\n");
    for name in ["cron.d", "sysctl.d"] {
        std::fs::create_dir(node.path(&format!("root/etc/{name}"))).unwrap();
    }
    node.run(&["apply", "site.hcl"]).success();
    let mut expected = site.to_owned();
    for (id, file, old, new, declared) in [
        ("setting.a", "a.ini", "80", "81", "port = 80"),
        ("setting.b", "b.json", "10", "20", "size = 10"),
        ("sysctl.a", "sysctl.d/a.conf", "10", "1", "swappiness\" = 10"),
        ("cron.a", "cron.d/a", "0 2", "5 3", "\"0 2"),
        ("file.a[\"two\"]", "two", "2", "3", "text = \"2"),
    ] {
        let path = format!("root/etc/{file}");
        node.write(&path, node.read(&path).replace(old, new));
        node.run(&["accept", "site.hcl", id, "--write"]).success();
        expected = expected.replace(declared, &declared.replace(old, new));
        assert_eq!(node.read("site.hcl"), expected);
        node.run(&["plan", "site.hcl", "--detailed-exitcode"]).success();
    }
}
