//! Roles: folders that a manifest uses like a resource, and manifests of several files.

use insta::assert_snapshot;
use testkit::TestNode;

use crate::cli::node;
use crate::cli::root::programs;

const VHOST: &str = r#"
variable "name" { type = string }
variable "port" {
  type    = integer
  default = 80
}

locals { path = "/etc/sites/${var.name}" }

resource "file" "vhost" {
  path    = local.path
  parents = true
  content = templatefile("${path.module}/vhost.tmpl", { name = var.name, port = var.port })
}

role "page" {
  source = "../page"
  name   = var.name
  meta { require = [file.vhost] }
}

output "address" { value = "${var.name}:${var.port}" }
output "page" { value = role.page.path }
"#;

const PAGE: &str = r#"
variable "name" {}
resource "file" "index" {
  path   = "/srv/${var.name}"
  source = "index.html"
  parents = true
}
output "path" { value = file.index.path }
"#;

/// Returns a node with the roles `vhost` and `page`, and this manifest.
fn with_roles(site: &str) -> TestNode {
    let node = node();
    node.write("roles/vhost/main.hcl", VHOST);
    node.write("roles/vhost/vhost.tmpl", "listen ${port} as ${name}\n");
    node.write("roles/page/main.hcl", PAGE);
    node.write("roles/page/index.html", "hello\n");
    node.write("site.hcl", site);
    node
}

const SITE: &str = r#"
role "web" {
  source   = "./roles/vhost"
  for_each = { api = 8080, www = 80 }
  name     = each.key
  port     = each.value
}

role "status" {
  source = "./roles/vhost"
  name   = "status"
}

resource "file" "list" {
  path    = "/etc/sites.list"
  content = join("\n", concat([for site in role.web : site.address], [role.status.page, role.web["www"].page]))
  meta { require = [role.web] }
}
"#;

#[test]
fn role_declares_resources_for_each_use() {
    let node = with_roles(SITE);
    assert_snapshot!(node.run(&["plan", "site.hcl"]), @r#"
    exit 0
    --- stdout
    plan of site

      + role.web["api"].file.vhost will be created: /etc/sites/api
          parents = "/etc/sites"
          content:
            +listen 8080 as api

      + role.web["www"].file.vhost will be created: /etc/sites/www
          parents = "/etc/sites"
          content:
            +listen 80 as www

      + role.status.file.vhost will be created: /etc/sites/status
          parents = "/etc/sites"
          content:
            +listen 80 as status

      + role.web["api"].role.page.file.index will be created: /srv/api
          parents = "/srv"
          content:
            +hello

      + role.web["www"].role.page.file.index will be created: /srv/www
          parents = "/srv"
          content:
            +hello

      + role.status.role.page.file.index will be created: /srv/status
          parents = "/srv"
          content:
            +hello

      + file.list will be created: /etc/sites.list
          content:
            +api:8080
            +www:80
            +/srv/status
            +/srv/www
            \ No newline at end of file

    plan: 7 to create
    "#);
    node.run(&["apply", "site.hcl"]).success();
    assert_eq!(node.read("root/etc/sites/api"), "listen 8080 as api\n");
    assert_eq!(node.read("root/srv/status"), "hello\n");
    assert_eq!(node.read("root/etc/sites.list"), "api:8080\nwww:80\n/srv/status\n/srv/www");
    node.write("site.hcl", SITE.replace("www = 80", "new = 81, www = 80"));
    assert_snapshot!(node.run(&["plan", "site.hcl"]), @r#"
    exit 0
    --- stdout
    plan of site

      + role.web["new"].file.vhost will be created: /etc/sites/new
          content:
            +listen 81 as new

      + role.web["new"].role.page.file.index will be created: /srv/new
          content:
            +hello

      ~ file.list will be updated: /etc/sites.list
          content:
            @@ -1,4 +1,5 @@
             api:8080
            +new:81
             www:80
             /srv/status
             /srv/www
            \ No newline at end of file

    plan: 2 to create, 1 to update, 6 unchanged
    "#);
}

#[test]
fn role_errors_name_both_places() {
    let site = r#"
role "a" { source = "./roles/vhost" }
role "b" {
  source = "./roles/vhost"
  name   = 5
  prot   = 80
}
role "c" { source = "./roles/none" }
role "d" { source = "apache" }
resource "file" "x" {
  path    = "/x"
  content = role.b.adress
}
"#;
    assert_snapshot!(with_roles(site).run(&["validate", "site.hcl"]), @r#"
    exit 65
    --- stderr
    error: `role.a` needs the variable `name`
     --> site.hcl:2:1
      |
    2 | role "a" { source = "./roles/vhost" }
      | ^^^^^^^^
      |
     --> roles/vhost/main.hcl:2:1
      |
    2 | variable "name" { type = string }
      | --------------- declared here
      |

    error: the value does not match the type `string` of the variable
     --> site.hcl:5:12
      |
    5 |   name   = 5
      |            ^ expected a string, found a number
      |
     --> roles/vhost/main.hcl:2:1
      |
    2 | variable "name" { type = string }
      | --------------- declared here
      |

    error: `role.b` has no variable `prot`
     --> site.hcl:6:3
      |
    6 |   prot   = 80
      |   ^^^^
      |
      = help: did you mean `port`?

    error: cannot read the role `roles/none`
     --> site.hcl:8:21
      |
    8 | role "c" { source = "./roles/none" }
      |                     ^^^^^^^^^^^^^^ file not found (relative paths start at the manifest's directory)
      |

    error: there is no built-in role `apache`
     --> site.hcl:9:21
      |
    9 | role "d" { source = "apache" }
      |                     ^^^^^^^^
      |
      = note: for your own role, write `source = "./roles/NAME"` or `"git::URL//DIRECTORY?ref=NAME"`
      = help: known here: `alerts`, `backup`, `baseline`, `caddy`, `docker`, `fail2ban`, `firewall`, `nginx`, `node_exporter`, `postgresql`, `ssh`, `users`, `wireguard`
    "#);
}

#[test]
fn expressions_read_and_choose_roles() {
    let site = SITE
        .replace("concat([for site in role.web : site.address]", "concat(role.web[*].address")
        .replace("require = [role.web]", "require = true ? [role.web[\"www\"], role.status] : []");
    let node = with_roles(&site);
    node.run(&["apply", "site.hcl"]).success();
    assert_eq!(node.read("root/etc/sites.list"), "api:8080\nwww:80\n/srv/status\n/srv/www");
    node.write("site.test.hcl", "run \"a\" {\n  expect \"file.list\" { after = [\"role.status\", \"role.web.file.none\"] }\n}\n");
    let tested = node.run(&["test", "site.hcl"]).to_string();
    assert!(
        tested.contains("`role.web.file.none` is not declared")
            && !tested.contains("`role.status`"),
        "{tested}"
    );
}

#[test]
fn invalid_value_names_role() {
    let node = with_roles(
        "role \"a\" {\n  source = \"./roles/port\"\n  for_each = { x = 1, y = 0 }\n  port = each.value\n}\n",
    );
    let role = "variable \"port\" {\n  validation {\n    condition = var.port > 0\n    error_message = \"too small\"\n  }\n  \
                validation {\n    condition = var.port < 9\n    error_message = \"too large\"\n  }\n}\n";
    node.write("roles/port/main.hcl", role);
    let output = node.run(&["validate", "site.hcl"]).to_string();
    assert!(
        output.contains("`role.a[\"y\"]`: too small") && !output.contains("role.a[\"x\"]"),
        "{output}"
    );
}

#[test]
fn errors_hide_sensitive_values_in_roles() {
    let node = with_roles(
        "role \"a\" {\n  source = \"./roles/secret\"\n  text = sensitive(\"hunter${1 + 1}\")\n}\n",
    );
    for function in [
        "file(var.text)",
        "templatestring(\"${var.text}$${x}\", {})",
        "formatdate(var.text, \"2018-01-04T23:12:01Z\")",
    ] {
        let role = format!(
            "variable \"text\" {{}}\nresource \"file\" \"a\" {{\n  path = \"/a\"\n  content = {function}\n}}\n"
        );
        node.write("roles/secret/main.hcl", &role);
        let output = node.run(&["validate", "site.hcl"]).to_string();
        assert!(output.contains("exit 65") && !output.contains("hunter2"), "{output}");
    }
}

#[test]
fn value_chosen_by_secret_stays_sensitive() {
    let site = "variable \"secret\" {\n  sensitive = true\n  default = true\n}\nrole \"a\" {\n  source = \"./roles/shown\"\n  \
                for_each = { x = var.secret ? facts.kernel : \"other\" }\n  text = each.value\n}\n";
    let node = with_roles(site);
    node.write(
        "roles/shown/main.hcl",
        "variable \"text\" {}\nresource \"file\" \"a\" {\n  path = \"/srv-a\"\n  content = var.text\n}\n",
    );
    node.run(&["compile", "site.hcl", "-o", "site.wasm.tar"]).success();
    let plan = node.run(&["plan", "site.wasm.tar"]).to_string();
    assert!(plan.contains("sensitive, not shown") && !plan.contains("Linux"), "{plan}");
}

#[test]
fn role_cannot_use_itself() {
    let node = with_roles("role \"a\" { source = \"./roles/loop\" }\n");
    node.write("roles/loop/main.hcl", "role \"again\" { source = \"../loop\" }\n");
    let output = node.run(&["validate", "site.hcl"]);
    assert!(output.to_string().contains("the role uses itself"), "{output}");
}

#[test]
fn manifest_can_be_a_directory() {
    let node = node();
    node.write("site/files.hcl", "resource \"file\" \"a\" {\n  path = var.path\n}\n");
    node.write("site/variables.hcl", "variable \"path\" {\n  default = \"/etc/a\"\n}\n");
    assert_snapshot!(node.run(&["plan", "site"]), @"
    exit 0
    --- stdout
    plan of site

      + file.a will be created: /etc/a

    plan: 1 to create
    ");
    node.write("site/more.hcl", "variable \"path\" {}\n");
    assert_snapshot!(node.run(&["validate", "site"]), @r#"
    exit 65
    --- stderr
    error: duplicate variable `path`
     --> variables.hcl:1:1
      |
    1 | variable "path" {
      | ^^^^^^^^^^^^^^^
      |
     --> more.hcl:1:1
      |
    1 | variable "path" {}
      | --------------- first defined here
      |
    "#);
}

const DATABASE: &str = r#"
variable "password" { type = string }
resource "file" "data" {
  for_each = ["data"]
  path     = "/etc/${each.key}"
  content  = var.password
}
output "port" { value = 5432 }
"#;

#[test]
fn role_for_other_hosts_is_skipped_and_keeps_its_objects() {
    let node = node();
    node.write("db/main.hcl", DATABASE);
    node.write("db/user.type.hcl", "type \"user\" {}\n");
    node.write("hosts.hcl", "host \"db1\" { labels = [\"db\"] }\nhost \"web1\" {}\n");
    let site = |role: &str, rest: &str| {
        let header = "manifest {\n  name = \"site\"\n  removed = \"delete\"\n}\n";
        node.write(
            "site.hcl",
            format!("{header}role \"db\" {{\n  source = \"./db\"\n  {role}\n}}\n{rest}"),
        );
    };
    let apply = |host: &str| node.run(&["apply", "site.hcl", "--host", host, "--allow-removals"]);
    site("on = \"db\"\n  password = \"a\"", "");
    apply("db1").success();
    for skipped in ["on = \"db\"", "meta {\n control { if = contains(host.labels, \"db\") }\n}"] {
        site(&format!("{skipped}\n  password = null"), "");
        assert_eq!(apply("web1").success().stdout.matches("no longer declared").count(), 0);
        assert_eq!(node.read("root/etc/data"), "a");
        site(&format!("{skipped}\n  password = null"), "locals { port = role.db.port }\n");
        let refused = apply("web1");
        assert!(refused.stderr.contains("`role.db` is skipped on this host"), "{refused}");
    }

    // The record has survived, so the object goes with the role.
    node.write("site.hcl", "manifest {\n  name = \"site\"\n  removed = \"delete\"\n}\n");
    apply("web1").success();
    assert!(!node.path("root/etc/data").exists());
}

const SERVER: &str = r#"
resource "file" "main" { path = "/etc/main" }
resource "service" "server" {
  name      = "server"
  reload_on = [file.main]
}
"#;

#[test]
fn role_notifies_the_service_of_a_role_that_it_requires() {
    let node = node();
    node.write("server/main.hcl", SERVER);
    node.write("site/main.hcl", "resource \"file\" \"site\" { path = \"/etc/site\" }\n");
    let roles = |server: &str, site: &str| {
        let role = |name: &str, meta: &str| {
            format!("role \"{name}\" {{\n  source = \"./{name}\"\n  meta {{\n{meta}\n}}\n}}\n")
        };
        node.write("site.hcl", role("site", site) + &role("server", server));
        node.run(&["compile", "site.hcl", "-o", "site.wasm.tar"])
    };
    roles("", "require = [role.server]\nnotify = [role.server]").success();
    let graph = node.run(&["inspect", "site.wasm.tar", "--graph=dot"]).success().stdout;
    let order = ["file.main", "file.site", "service.server"].map(|name| graph.find(name).unwrap());
    assert!(order.is_sorted(), "{graph}");
    let cycle = roles("require = [role.site]", "require = [role.server]");
    assert!(cycle.stderr.contains("dependency cycle"), "{cycle}");
}

mod root {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn change_in_role_refreshes_others() {
        let node = programs::compiled("");
        node.write(
        "roles/conf/main.hcl",
        "variable \"text\" {}\nresource \"file\" \"a\" {\n  path    = \"/srv/conf\"\n  content = var.text\n}\n",
    );
        node.write(
        "roles/app/main.hcl",
        "resource \"file\" \"b\" {\n  path = \"/srv/app\"\n}\n\
         resource \"exec\" \"restart\" {\n  shell        = \"echo restart >> /srv/log\"\n  refresh_only = true\n}\n",
    );
        let site = r#"
role "conf" {
  source = "./roles/conf"
  text   = "one"
}

role "app" {
  source = "./roles/app"
  meta { subscribe = [role.conf] }
}

resource "exec" "reload" {
  shell        = "echo reload >> /srv/log"
  refresh_only = true
  meta { subscribe = [role.conf] }
}

resource "file" "last" {
  path    = "/srv/last"
  content = "one"
  meta { notify = [role.app] }
}
"#;
        let logged = |site: &str| {
            programs::compile(&node, site);
            programs::apply(&node).success();
            let mut lines: Vec<String> =
                node.read("root/srv/log").lines().map(str::to_owned).collect();
            lines.sort_unstable();
            lines
        };
        assert_eq!(logged(site), ["reload", "restart"]);
        assert_eq!(logged(site), ["reload", "restart"]);
        assert_eq!(
            logged(&site.replace("text   = \"one\"", "text   = \"two\"")),
            ["reload", "reload", "restart", "restart"]
        );
    }
}
