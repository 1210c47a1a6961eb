//! The commands `compile`, `validate` and `inspect`.

use insta::assert_snapshot;

use crate::cli::node;

const SITE: &str = r#"
variable "team" {
  type    = string
  default = "platform"
}

resource "file" "directory" {
  path   = "/srv"
  ensure = "directory"
}

resource "file" "note" {
  path    = "${file.directory.path}/note"
  content = "Kept by ${var.team}.\n"
  mode    = "0640"
}

resource "file" "os" {
  path    = "/srv/os"
  content = "${facts.os.id}\n"

  meta {
    timeout = "10s"
    control { unless = facts.os.id == "none" }
  }
}
"#;

#[test]
fn compile_prints_digest_and_summary() {
    let node = node();
    node.write("site.hcl", SITE);
    assert_snapshot!(node.run(&["compile", "site.hcl", "-o", "site.wasm.tar"]), @r"
    exit 0
    --- stdout
    sha256:[digest]
    --- stderr
    compiled `site` to `site.wasm.tar`: 3 resources, 1 of them evaluated on the node, 1 asset, 1 module, [size]
    ");
    let again = node.run(&["compile", "site.hcl", "-o", "again.wasm.tar"]).success();
    assert_eq!(again.stdout, "sha256:[digest]\n");
    let bytes = |name| std::fs::read(node.path(name)).unwrap();
    assert!(
        bytes("site.wasm.tar") == bytes("again.wasm.tar"),
        "the same manifest gives the same bytes"
    );
}

#[test]
fn compile_writes_json_record() {
    let node = node();
    node.write("site.hcl", SITE);
    assert_snapshot!(node.run(&["compile", "site.hcl", "-o", "b.wasm.tar", "--json", "--var", "team=storage"]), @r#"
    exit 0
    --- stdout
    {"record":"result","version":1,"seq":0,"command":"compile","exit":0,"outcome":"done","data":{"assets":1,"bundle":"sha256:[digest]","deferred":1,"modules":{"file":"sha256:[digest]"},"output":"b.wasm.tar","owner":"site","resources":3,"secrets":0,"size":"[size]"}}
    --- stderr
    compiled `site` to `b.wasm.tar`: 3 resources, 1 of them evaluated on the node, 1 asset, 1 module, [size]
    "#);
}

#[test]
fn validate_writes_nothing() {
    let node = node();
    node.write("site.hcl", SITE);
    assert_snapshot!(node.run(&["validate", "site.hcl"]), @r"
    exit 0
    --- stderr
    `site.hcl` is valid: 3 resources, 1 of them evaluated on the node, 1 asset, 1 module, [size]
    ");
    assert!(!node.path("site.wasm.tar").exists());
}

#[test]
fn validate_and_inspect_accept_bundle() {
    let node = node();
    node.write("site.hcl", SITE);
    node.run(&["compile", "site.hcl", "-o", "site.wasm.tar"]).success();
    assert_snapshot!(node.run(&["validate", "site.wasm.tar"]), @r"
    exit 0
    --- stderr
    `site.wasm.tar` is a valid bundle: owner `site`, 3 resources
    ");
    assert_snapshot!(node.run(&["inspect", "site.wasm.tar"]), @r#"
    exit 0
    --- stdout
    bundle  sha256:[digest]
    owner   site
    serial  0
    nodes   any
    assets  1 asset, [size]

    modules
      file  sha256:[digest]  schema 1

    resources, in order
      file.directory  site.hcl:7:1
        desired  ensure = "directory"
        desired  force = false
        desired  path = "/srv"
        needs    files.read, files.write
        claims   path /srv
        may      read, write path /srv
      file.note  site.hcl:12:1
        desired  content = "sha256:[digest]"
        desired  ensure = "file"
        desired  force = false
        desired  mode = "0640"
        desired  path = "/srv/note"
        needs    files.read, files.write
        claims   path /srv/note
        may      read, write path /srv/note
        after    file.directory (reference, site.hcl:13:3)
        after    file.directory (a directory is applied before its contents, site.hcl:12:1)
      file.os  site.hcl:18:1
        deferred  evaluated on the node: content, path
        claims    path /srv/os
        may       read, write path /srv/os
        after     file.directory (a directory is applied before its contents, site.hcl:18:1)
        timeout   10000 ms
        control   managed if `unless` is false
    "#);
    assert_snapshot!(node.run(&["validate", "site.wasm.tar", "--var", "a=b"]), @r"
    exit 64
    --- stderr
    usage error: options for manifests cannot be used with the bundle `site.wasm.tar`
    hint: remove options such as `--var` and `--module`, or name a manifest that ends in `.hcl`
    ");
}

#[test]
fn manifest_errors_show_their_position() {
    let node = node();
    node.write("site.hcl", "resource \"file\" \"a\" {\n  path = \"/srv/a\"\n  modee = \"0644\"\n  content = var.nothing\n}\n");
    assert_snapshot!(node.run(&["compile", "site.hcl", "-o", "site.wasm.tar"]), @r#"
    exit 65
    --- stderr
    error: the resource type `file` has no attribute `modee`
     --> site.hcl:3:3
      |
    3 |   modee = "0644"
      |   ^^^^^
      |
      = help: did you mean `mode`?

    error: unknown variable `nothing`
     --> site.hcl:4:13
      |
    4 |   content = var.nothing
      |             ^^^^^^^^^^^ not declared in this manifest
      |
      = help: declare it: `variable "nothing" {}`
    "#);
    assert_snapshot!(node.run(&["validate", "site.hcl", "--json"]), @r#"
    exit 65
    --- stdout
    {"record":"error","version":1,"seq":0,"command":"validate","exit":65,"outcome":"bad-data","error":{"causes":[],"diagnostics":[{"hint":"did you mean `mode`?","label":"","message":"the resource type `file` has no attribute `modee`","notes":[],"severity":"error","span":{"column":3,"file":"site.hcl","length":5,"line":3}},{"hint":"declare it: `variable \"nothing\" {}`","label":"not declared in this manifest","message":"unknown variable `nothing`","notes":[],"severity":"error","span":{"column":13,"file":"site.hcl","length":11,"line":4}}],"hint":null,"message":"the manifest is invalid"}}
    --- stderr
    error: the resource type `file` has no attribute `modee`
     --> site.hcl:3:3
      |
    3 |   modee = "0644"
      |   ^^^^^
      |
      = help: did you mean `mode`?

    error: unknown variable `nothing`
     --> site.hcl:4:13
      |
    4 |   content = var.nothing
      |             ^^^^^^^^^^^ not declared in this manifest
      |
      = help: declare it: `variable "nothing" {}`
    "#);
    assert!(!node.path("site.wasm.tar").exists(), "nothing is half written");
}

/// Mistakes of every stage, each independent of the others.
const WRONG: &str = r#"
variable "size" { type = integer }
variable "team" { type = string }

resource "file" "a" {
  path    = "/srv/a"
  modee   = "0644"
  content = var.nothing
  owner   = ["root"]
  target  = "${var.size}"
}

resource "file" "b" {
  path = file.a.path
  link {}
  content {
    text = "x"
  }
  mode = 1 / 0
}

resource "fil" "c" {
  path = "/srv/c"
}

resource "file" "d" {
  meta {
    require = [file.e]
    control { if = [][0] }
  }
}

resource "file" "e" {
  path    = "/srv/${facts.hostname}"
  content = 3.5
  mode    = "rwx"
  meta { timeout = "soon" }
}
"#;

#[test]
fn all_independent_errors_are_reported() {
    let node = node();
    node.write("site.hcl", WRONG);
    assert_snapshot!(node.run(&["compile", "site.hcl", "-o", "site.wasm.tar", "--var", "size=large", "--var", "tem=x"]), @r#"
    exit 65
    --- stderr
    error: the value for `size` from `--var` does not match the type `integer`
     --> site.hcl:2:1
      |
    2 | variable "size" { type = integer }
      | ^^^^^^^^^^^^^^^ cannot parse the text as this type
      |

    error: no value for the variable `team`
     --> site.hcl:3:1
      |
    3 | variable "team" { type = string }
      | ^^^^^^^^^^^^^^^ no default
      |
      = help: pass `--var team=…` or a `--var-file`

    error: the resource type `file` has no attribute `modee`
     --> site.hcl:7:3
      |
    7 |   modee   = "0644"
      |   ^^^^^
      |
      = help: did you mean `mode`?

    error: unknown variable `nothing`
     --> site.hcl:8:13
      |
    8 |   content = var.nothing
      |             ^^^^^^^^^^^ not declared in this manifest
      |
      = help: known here: `size`, `team`

    error: `owner` must be string or integer, not a list
     --> site.hcl:9:13
      |
    9 |   owner   = ["root"]
      |             ^^^^^^^^
      |

    error: the resource type `file` has no block `link`
      --> site.hcl:15:3
       |
    15 |   link {}
       |   ^^^^
       |
       = help: to set an attribute to an object, write `link = { … }`

    error: the resource type `file` has no block `content`
      --> site.hcl:16:3
       |
    16 |   content {
       |   ^^^^^^^
       |
       = help: `content` is an attribute: write `content = { … }`

    error: division by zero
      --> site.hcl:19:10
       |
    19 |   mode = 1 / 0
       |          ^^^^^
       |

    error: unknown resource type `fil`
      --> site.hcl:22:10
       |
    22 | resource "fil" "c" {
       |          ^^^^^
       |
       = help: did you mean `file`? A type of your own needs a `module` block or `--module`

    error: `file.d` needs the attribute `path`
      --> site.hcl:26:1
       |
    26 | resource "file" "d" {
       | ^^^^^^^^^^^^^^^^^^^ missing attribute
       |
       = help: Absolute path on the node, without `.`, `..`, double or trailing slashes

    error: the list has no element at this index
      --> site.hcl:29:23
       |
    29 |     control { if = [][0] }
       |                       ^
       |

    error: `path` must be known on the controller: it identifies the managed object
      --> site.hcl:34:13
       |
    34 |   path    = "/srv/${facts.hostname}"
       |             ^^^^^^^^^^^^^^^^^^^^^^^^ known only on the node
       |
       = help: save the facts on the node with `runtime facts > FACTS.json`, and compile with `--target FACTS.json`

    error: `content` must be string, not a number
      --> site.hcl:35:13
       |
    35 |   content = 3.5
       |             ^^^
       |
       = help: put the number in quotes, such as `"0644"`

    error: `timeout` must be a duration from 1 ms to 24 h
      --> site.hcl:37:20
       |
    37 |   meta { timeout = "soon" }
       |                    ^^^^^^
       |
       = help: write a whole number and a unit, `ms`, `s`, `m` or `h`: `"90s"`

    error: unknown variable `tem` in `--var`
      = help: did you mean `team`?
    "#);
}

#[test]
fn missing_files_are_reported() {
    let node = node();
    node.write("site.hcl", SITE);
    assert_snapshot!(node.run(&["compile", "none.hcl", "-o", "b"]), @r"
    exit 74
    --- stderr
    error: cannot read `none.hcl`
      caused by: No such file or directory (os error 2)
    ");
    assert_snapshot!(node.run(&["inspect", "none.wasm.tar"]), @r"
    exit 74
    --- stderr
    error: cannot use the bundle `none.wasm.tar`
      caused by: cannot open the bundle
      caused by: No such file or directory (os error 2)
    ");
    assert_snapshot!(node.run(&["compile", "site.hcl", "-o", "no/such/directory/b"]), @r#"
    exit 74
    --- stderr
    error: cannot create a temporary file next to `no/such/directory/b`
      caused by: No such file or directory (os error 2) at path "$TEST/no/such/directory/.bundle-[random].tmp"
    hint: create the directory `no/such/directory` first
    "#);
    assert_snapshot!(node.run(&["compile", "site.hcl", "-o", "b", "--var-file", "none"]), @r"
    exit 74
    --- stderr
    error: cannot read `none`
      caused by: No such file or directory (os error 2)
    ");
    assert_snapshot!(node.run(&["compile", "site.hcl", "-o", "b", "--target", "none"]), @r"
    exit 74
    --- stderr
    error: cannot read `none`
      caused by: No such file or directory (os error 2)
    ");
    assert_snapshot!(node.run(&["compile", "site.hcl", "-o", "b", "--module", "x=none"]), @r"
    exit 74
    --- stderr
    error: cannot read `none`
      caused by: No such file or directory (os error 2)
    ");
}

#[test]
fn text_file_is_not_a_bundle() {
    let node = node();
    node.write("text.wasm.tar", "not a tar");
    assert_snapshot!(node.run(&["inspect", "text.wasm.tar"]), @"
    exit 65
    --- stderr
    error: cannot use the bundle `text.wasm.tar`
      caused by: invalid archive at byte 0 of the bundle
      caused by: the file is text, not a tar archive
    hint: if the file is a manifest, compile it first: `runtime compile MANIFEST -o BUNDLE`
    ");
    assert_snapshot!(node.run(&["plan", "text.wasm.tar"]), @"
    exit 65
    --- stderr
    error: cannot use the bundle `text.wasm.tar`
      caused by: invalid archive at byte 0 of the bundle
      caused by: the file is text, not a tar archive
    hint: if the file is a manifest, compile it first: `runtime compile MANIFEST -o BUNDLE`
    ");
}

#[test]
fn environment_does_not_change_bundle() {
    let (here, there) = (node(), node());
    let site = "resource \"file\" \"motd\" {\n  path = \"/etc/motd\"\n  content = \"Hello\\n\"\n  mode = \"644\"\n}\n\
                resource \"file\" \"later\" {\n  path = \"/etc/later\"\n  content = facts.hostname\n}\n";
    for node in [&here, &there] {
        node.write("site.hcl", site);
    }
    here.run(&["compile", "site.hcl", "-o", "site.wasm.tar"]).success();
    let mut command = there.command(&["compile", "site.hcl", "-o", "site.wasm.tar"]);
    // Another process with an empty code cache, time zone, language and other environment
    // variables.
    command
        .env("RUNTIME_CACHE_DIR", there.path("cache"))
        .env("TZ", "Pacific/Kiritimati")
        .env("LC_ALL", "de_DE.UTF-8");
    command.env("SOURCE_DATE_EPOCH", "1").env("RUST_MIN_STACK", "8388608");
    assert!(command.status().unwrap().success());
    let bundle = |node: &testkit::TestNode| std::fs::read(node.path("site.wasm.tar")).unwrap();
    assert!(bundle(&here) == bundle(&there));
}

/// Returns the bundle, or the errors, of a compilation on one processor and of one on all.
fn on_one_and_all_processors(site: &str) -> [Result<Vec<u8>, String>; 2] {
    let node = node();
    node.write("site.hcl", site);
    (0..10).for_each(|number| node.write(&format!("source-{number}"), number.to_string()));
    let compile = || {
        let output =
            node.command(&["compile", "site.hcl", "-o", "site.wasm.tar"]).output().unwrap();
        if output.status.success() {
            Ok(std::fs::read(node.path("site.wasm.tar")).unwrap())
        } else {
            Err(String::from_utf8(output.stderr).unwrap())
        }
    };
    let on_one = || {
        let mut one = rustix::thread::CpuSet::new();
        one.set(rustix::thread::sched_getcpu());
        rustix::thread::sched_setaffinity(None, &one).unwrap();
        compile()
    };
    [std::thread::scope(|scope| scope.spawn(on_one).join().unwrap()), compile()]
}

/// Returns a manifest of 400 files with this attribute.
fn many_files(attribute: &str) -> String {
    format!(
        "resource \"file\" \"f\" {{\n  for_each = {{ for n in range(400) : \"f${{n}}\" => n }}\n  path = \"/${{each.key}}\"\n  {attribute}\n}}\n"
    )
}

#[test]
fn processors_do_not_change_bundle() {
    let [one, all] =
        on_one_and_all_processors(&many_files("source = \"source-${each.value % 10}\""));
    assert!(one.unwrap() == all.unwrap());
}

#[test]
fn processors_do_not_change_errors() {
    // The second thread reaches its first error long before the first thread does.
    let [one, all] =
        on_one_and_all_processors(&many_files("mode = each.value > 100 ? \"wrong\" : \"0644\""));
    assert!(one.as_ref().unwrap_err().contains("in `file.f[\"f101\"]`"), "{one:?}");
    assert_eq!(one, all);
}

/// A thread that started in the middle of such a chain would exceed the limit of nested exports.
#[test]
fn long_chain_of_exports_compiles_in_order() {
    let resource = |number: usize, for_each: &str, path: &str| {
        format!(
            "resource \"file\" \"f{number}\" {{\n  for_each = {for_each}\n  path = \"${{{path}}}x\"\n}}\n"
        )
    };
    let all: Vec<String> = (0..200).map(|number| format!("file.f{number}")).collect();
    let first = format!(
        "locals {{\n  all = [{}]\n}}\n{}",
        all.join(", "),
        resource(0, r#"["k"]"#, r#""/""#)
    );
    for (for_each, path) in [
        (r#"["k"]"#, r#"file.fPREVIOUS["k"].path"#),
        (r#"["k"]"#, "values(file.fPREVIOUS)[0].path"),
        (r#"["k"]"#, "local.all[PREVIOUS].k.path"),
        ("file.fPREVIOUS", "each.value.path"),
        (r#"{ k = file.fPREVIOUS["k"].path }"#, "each.value"),
    ] {
        let link = |number: usize| {
            resource(number, for_each, path).replace("PREVIOUS", &(number - 1).to_string())
        };
        let node = node();
        node.write("site.hcl", first.clone() + &(1..200).map(link).collect::<String>());
        node.run(&["validate", "site.hcl"]).success();
    }
}
