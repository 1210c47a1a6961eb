//! `runtime hosts`.

use insta::assert_snapshot;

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
      password (group `all`)
      workers
    db1   db1
      password (group `all`)
    ");
    assert_snapshot!(node.run(&["hosts", "production,!wbe1"]), @r"
    exit 64
    --- stderr
    usage error: `wbe1` selects no host
    hint: did you mean `web1`?
    ");
}
