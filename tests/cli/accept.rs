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
