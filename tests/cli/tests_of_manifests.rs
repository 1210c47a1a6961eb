//! `runtime test`: tests of manifests.

use insta::assert_snapshot;

use crate::cli::node;

const SITE: &str = r#"
variable "port" {
  type    = integer
  default = 80

  validation {
    condition     = var.port > 0
    error_message = "the port must be positive"
  }
}

resource "file" "directory" {
  path   = "/etc/app"
  ensure = "directory"
}

resource "file" "conf" {
  path    = "/etc/app/app.conf"
  content = "port ${var.port}\nsystem ${facts.os.id}\n"
  mode    = "0640"
}
"#;

const TESTS: &str = r#"
run "defaults" {
  system = "debian-12"

  expect "file.conf" {
    mode     = "0640"
    contains = ["port 80", "system debian"]
    after    = ["file.directory"]
  }
}

run "port is checked" {
  variables = { port = 0 }
  errors    = ["the port must be positive"]
}

run "failing" {
  system    = "alpine-3.21"
  variables = { port = 81 }

  expect "file.conf" {
    mode    = "0600"
    content = "port 81\n"
    colour  = "red"
  }
  expect "file.directory" { after = ["file.conf"] }
  expect "file.none" {}
}

run "invalid" {
  variables = { prot = 1 }
}
"#;

const DECLARED_SITE: &str = r#"
module "postgres_schema" { source = "./postgres_schema.type.hcl" }
module "consul_key" { source = "./consul_key.type.hcl" }

resource "postgres_schema" "reports" {
  name     = "reports"
  database = "postgres"
}

resource "consul_key" "colour" {
  key   = "colour"
  value = "red"
  token = sensitive("hunter2")
}

resource "file" "motd" { path = "/etc/motd" }
"#;

const DECLARED_TESTS: &str = r#"
run "right" {
  expect "postgres_schema.reports" {
    fake_host {
      before   = [{ output = "" }]
      after    = [{ output = "{\"owner\": \"postgres\"}" }]
      contains = ["name=reports", "CREATE SCHEMA"]
    }
    fake_host { before = [{ output = "{\"owner\": \"postgres\"}" }] }
  }
  expect "consul_key.colour" {
    fake_host {
      before  = [{ call = "/other" }, { call = "/colour", code = 404 }]
      after   = [{ output = "[{\"Value\": \"cmVk\"}]" }]
      matches = "^PUT .*/v1/kv/colour\nred$"
    }
    fake_host {
      before = [{ code = 403 }]
      error  = "403"
    }
  }
}

run "wrong" {
  expect "consul_key.colour" {
    fake_host {}
    fake_host { before = [{ code = 404 }] }
    fake_host {
      before = [{ code = 404 }]
      after  = [{ output = "[{\"Value\": null}]" }]
    }
    fake_host {
      before   = [{ code = 404 }]
      after    = [{ output = "[{\"Value\": \"cmVk\"}]" }]
      contains = "POST"
    }
    fake_host {
      before = [{ output = "[{\"Value\": \"cmVk\"}]" }]
      after  = [{}]
    }
  }
  expect "file.motd" {
    fake_host {}
  }
}
"#;

#[test]
fn failures_name_expected_and_found() {
    let node = node();
    node.write("site.hcl", SITE);
    node.write("site.test.hcl", TESTS);
    assert_snapshot!(node.run(&["test", "site.hcl"]), @r#"
    exit 1
    --- stdout
    site.test.hcl
      passed  defaults
      passed  port is checked
      FAILED  failing
        site.test.hcl:22:15: `file.conf`: `mode` is "0640", expected "0600"
        site.test.hcl:23:15: the attribute `content` of `file.conf` cannot be tested: test the managed content instead
        site.test.hcl:24:15: `file.conf` has no attribute `colour`; it has `path`, `ensure`, `force`, `links`, `leads_to`, `parents`, `if_exists`, `if_missing`, `content`, `source`, `checksum`, `node_source`, `owner`, `group`, `mode`, `write`, `backup`, `validate`, `target`
        site.test.hcl:26:37: `file.directory` is not applied after `file.conf`
        site.test.hcl:27:3: `file.none` is not declared
      FAILED  invalid
        site.test.hcl:30:1: the manifest is invalid: unknown variable `prot` in the test `invalid`

    4 tests: 2 passed, 2 failed
    "#);
    assert_snapshot!(node.run(&["test", "site.hcl", "--filter", "port is"]), @"
    exit 0
    --- stdout
    site.test.hcl
      passed  port is checked

    1 test: 1 passed, 0 failed
    ");
    assert_snapshot!(node.run(&["test", "site.hcl", "--filter", "port is", "--json"]), @r#"
    exit 0
    --- stdout
    {"record":"result","version":1,"seq":0,"command":"test","exit":0,"outcome":"done","data":{"tests":[{"failures":[],"name":"port is checked","source":"site.test.hcl:12:1"}]}}
    "#);
}

#[test]
fn declared_type_converges_on_fake_host() {
    let node = node();
    let examples = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/examples/modules");
    for name in ["postgres_schema.type.hcl", "consul_key.type.hcl"] {
        node.write(name, std::fs::read(format!("{examples}/{name}")).unwrap());
    }
    node.write("site.hcl", DECLARED_SITE);
    node.write("site.test.hcl", DECLARED_TESTS);

    assert_snapshot!(node.run(&["test", "site.hcl"]), @r#"
    exit 1
    --- stdout
    site.test.hcl
      passed  right
      FAILED  wrong
        site.test.hcl:26:5: `consul_key.colour`: `before` has no answer for `GET http://127.0.0.1:8500/v1/kv/colour`
        site.test.hcl:27:5: `consul_key.colour`: unexpected change: `PUT http://127.0.0.1:8500/v1/kv/colour`
        site.test.hcl:28:5: `consul_key.colour`: `value` still differs after the change
        site.test.hcl:32:5: `consul_key.colour`: expected text with "POST", found "PUT http://127.0.0.1:8500/v1/kv/colour\nred\n"
        site.test.hcl:37:5: `consul_key.colour`: the test has `after`, but nothing changes
        site.test.hcl:43:5: `file.motd`: a built-in type needs a real machine: use `image`

    2 tests: 1 passed, 1 failed
    "#);
}

#[test]
fn declared_type_rejects_mark_of_secret_in_answer() {
    let node = node();
    node.write(
        "account.type.hcl",
        r#"
type "account" {
  edition = 1
  summary = "An account."

  attribute "name" { identity = true }  # Its name.
  attribute "colour" {}                 # Its colour.
  attribute "password" { as = "plain" } # Its password.

  http { origin = "http://127.0.0.1:8080" }

  get {
    path  = "/${self.name}"
    found = { colour = "old", note = body }
  }
  create {
    method = "POST"
    path   = "/${self.name}"
  }
  update {
    method = "PUT"
    path   = "/${self.name}"
    body   = { note = base64decode(found.note), password = self.password }
  }
  delete {
    method = "DELETE"
    path   = "/${self.name}"
  }
}
"#,
    );
    node.write(
        "site.hcl",
        r#"
module "account" { source = "./account.type.hcl" }

resource "account" "ann" {
  name     = "ann"
  colour   = "new"
  password = sensitive("hunter2")
}
"#,
    );
    // The first answer is `hello`, and the second the name `password` between two marks.
    node.write(
        "site.test.hcl",
        r#"
run "answers" {
  expect "account.ann" {
    fake_host {
      before = [{ output = "aGVsbG8=" }]
      after  = [{ output = "aGVsbG8=" }]
      error  = "`colour` still differs"
    }
    fake_host {
      before = [{ output = "7oCAcGFzc3dvcmTugIA=" }]
      error  = "the reserved character"
    }
  }
}
"#,
    );
    let _ = node.run(&["test", "site.hcl"]).success();
}

#[test]
fn missing_tests_are_an_error() {
    let node = node();
    node.write("site.hcl", SITE);
    assert_snapshot!(node.run(&["test", "site.hcl"]), @"
    exit 64
    --- stderr
    usage error: there are no tests for `site.hcl`
    hint: write them in a file whose name ends in `.test.hcl`, beside the manifest: `site.test.hcl` for `site.hcl`
    ");
}

#[test]
fn role_is_tested_alone() {
    let node = node();
    node.write(
        "roles/app/main.hcl",
        "variable \"name\" {}\nresource \"file\" \"a\" {\n  path = \"/srv/${var.name}\"\n}\n",
    );
    node.write(
        "roles/app/app.test.hcl",
        "run \"path\" {\n  variables = { name = \"x\" }\n  expect \"file.a\" { path = \"/srv/x\" }\n}\n",
    );
    assert_snapshot!(node.run(&["test", "roles/app"]), @"
    exit 0
    --- stdout
    roles/app/app.test.hcl
      passed  path

    1 test: 1 passed, 0 failed
    ");
}

#[test]
fn tests_of_example_pass() {
    let examples = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/examples/roles");
    for directory in [examples.clone(), examples.join("roles/site")] {
        let output = node().run(&["test", directory.to_str().unwrap()]).success().to_string();
        assert!(output.contains(" 0 failed"), "{output}");
    }
}

#[test]
fn test_describes_state_of_node() {
    let node = node();
    node.write("site.hcl", "resource \"file\" \"a\" {\n  path    = \"/etc/a\"\n  content = path_exists(\"/etc/old\") ? \"old\" : coalesce(package_version(\"nginx\"), \"none\")\n}\n");
    let run = |name: &str, state: &str, text: &str| {
        format!(
            "run \"{name}\" {{\n  node = {state}\n  expect \"file.a\" {{ matches = \"^{text}$\" }}\n}}\n"
        )
    };
    let tests = run("old", "{ paths = [\"/etc/old\"] }", "old")
        + &run("new", "{ packages = { nginx = \"1.2\" } }", "1.2")
        + &run("empty", "{}", "none")
        + "run \"wrong\" { node = { path = [] } }\n";
    node.write("site.test.hcl", &tests);
    assert_snapshot!(node.run(&["test"]), @r#"
    exit 65
    --- stderr
    error: `node` must be `{ paths = [PATH], packages = { NAME = VERSION }, users = [NAME] }`
      --> site.test.hcl:13:22
       |
    13 | run "wrong" { node = { path = [] } }
       |                      ^^^^^^^^^^^^^
       |
    "#);
    node.write("site.test.hcl", tests.rsplit_once("run").unwrap().0);
    assert_snapshot!(node.run(&["test"]), @"
    exit 0
    --- stdout
    site.test.hcl
      passed  old
      passed  new
      passed  empty

    3 tests: 3 passed, 0 failed
    ");
}

#[test]
fn skipped_resource_does_not_exist() {
    let node = node();
    node.write(
        "site.hcl",
        "resource \"file\" \"a\" {\n  path = \"/etc/a\"\n  meta {\n    control { unless = path_exists(\"/etc/b\") }\n  }\n}\n",
    );
    let run = |name: &str, paths: &str, exists: bool| {
        format!(
            "run \"{name}\" {{\n  node = {{ paths = [{paths}] }}\n  expect \"file.a\" {{ exists = {exists} }}\n}}\n"
        )
    };
    node.write("site.test.hcl", run("skipped", "\"/etc/b\"", false) + &run("managed", "", true));
    assert!(node.run(&["test", "site.test.hcl"]).success().to_string().contains("2 passed"));
}
