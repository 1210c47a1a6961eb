//! Checks the output of every command with `--json` against docs/formats/records.schema.json.

use std::path::Path;

use runtime::builtins;
use runtime_node::{StateRequest, show};
use serde_json::{Value as Json, json};
use testkit::TestNode;

use crate::cli::node;

const SITE: &str = r#"
resource "file" "note" {
  path    = "/etc/note"
  content = "one\n"
}

resource "file" "lost" {
  path    = "/no/such/directory/lost"
  content = "x"
}

resource "file" "later" {
  path    = "/etc/later"
  content = "${facts.os.id}"
  meta {
    require = [file.lost]
    timeout = "5s"
  }
}
"#;

const GOOD: &str =
    "resource \"file\" \"note\" {\n  path    = \"/etc/good\"\n  content = \"x\"\n}\n";

/// Schema of a record, or of one part of a record.
struct Schema {
    schemas: boon::Schemas,
    index: boon::SchemaIndex,
}

impl Schema {
    /// `part` refers to a definition, such as `#/$defs/report`. It is empty for a whole record.
    fn of(part: &str) -> Self {
        let path =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/formats/records.schema.json");
        let text = std::fs::read_to_string(path).unwrap();
        let mut compiler = boon::Compiler::new();
        compiler.enable_format_assertions();
        compiler.add_resource("records.json", serde_json::from_str(&text).unwrap()).unwrap();
        let mut schemas = boon::Schemas::new();
        let index = compiler.compile(&format!("records.json{part}"), &mut schemas);
        let index = index.unwrap_or_else(|error| panic!("{error:#}"));
        Self { schemas, index }
    }

    fn problem(&self, instance: &Json) -> Option<String> {
        self.schemas.validate(instance, self.index).err().map(|error| format!("{error:#}"))
    }
}

/// Returns a node with everything that the commands below name.
fn prepared() -> TestNode {
    let node = node();
    node.write("site.hcl", SITE);
    node.write("good.hcl", GOOD);
    node.write("other.hcl", GOOD.replace("\"x\"", "\"y\""));
    node.write("wrong.hcl", "resource \"file\" \"a\" {\n  paht = 1\n}\n");
    node.write("policy.hcl", "modul \"x\" {}\n");
    for name in ["site", "good", "other"] {
        node.run(&["compile", &format!("{name}.hcl"), "-o", &format!("{name}.wasm.tar")]).success();
    }
    node
}

/// Returns commands in the order of their execution, each with its exit code.
fn commands() -> Vec<(Vec<&'static str>, i32)> {
    let file = builtins::ALL.0[0].name;
    vec![
        (vec!["compile", "site.hcl", "-o", "site.wasm.tar"], 0),
        (vec!["compile", "wrong.hcl", "-o", "wrong.wasm.tar"], 65),
        (vec!["validate", "site.hcl"], 0),
        (vec!["validate", "site.wasm.tar"], 0),
        (vec!["inspect", "site.wasm.tar"], 0),
        (vec!["inspect", "site.wasm.tar", "--graph=dot"], 0),
        (vec!["inspect", "site.wasm.tar", "--graph", "mermaid"], 0),
        (vec!["inspect", "site.wasm.tar", "--graph", "svg"], 0),
        (vec!["hosts", "web1"], 0),
        (vec!["console", "site.hcl", "1 + 1"], 0),
        (vec!["run", "--json", "--", "true"], 0),
        (vec!["history"], 0),
        (vec!["plan", "site.wasm.tar", "--detailed-exitcode"], 3),
        (vec!["plan", "site.wasm.tar", "--policy", "policy.hcl"], 65),
        (vec!["apply", "site.wasm.tar"], 1),
        (vec!["show"], 0),
        (vec!["apply", "good.wasm.tar"], 0),
        (vec!["apply", "other.wasm.tar"], 4),
        (vec!["show"], 0),
        (vec!["recover"], 0),
        (vec!["show"], 0),
        (vec!["disown", "site", "--dry-run"], 0),
        (vec!["disown", "site"], 0),
        (vec!["show"], 0),
        (vec!["disown", "nobody"], 64),
        (vec!["history"], 0),
        (vec!["facts"], 0),
        (vec!["facts", "os.id"], 0),
        (vec!["key", "new", "ops"], 0),
        (vec!["bundle", "push", "good.wasm.tar", "./stable", "--key", "ops.key"], 0),
        (vec!["agent", "status", "--state-dir", "state"], 0),
        (vec!["module", "new", "thing"], 0),
        (vec!["module", "list"], 0),
        (vec!["module", "inspect", file], 0),
        (vec!["module", "check", file], 0),
        (vec!["completions", "bash"], 0),
        (vec!["man", "man1"], 0),
        (vec!["--version"], 0),
        (vec!["aply"], 64),
    ]
}

fn records(node: &TestNode, arguments: &[&str], exit: i32) -> Vec<Json> {
    let output = node.command(arguments).arg("--json").output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(exit), "{arguments:?}: {stderr}");
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}")))
        .collect()
}

#[test]
fn records_match_schema() {
    let (node, schema) = (prepared(), Schema::of(""));
    let mut kinds = std::collections::BTreeSet::new();
    for (arguments, exit) in commands() {
        let records = records(&node, &arguments, exit);
        for (place, record) in records.iter().enumerate() {
            let problem = schema.problem(record);
            assert!(
                problem.is_none(),
                "{arguments:?}: {}\n{record:#}",
                problem.unwrap_or_default()
            );
            assert_eq!(record["seq"], place, "{arguments:?}");
            let is_last = matches!(record["record"].as_str(), Some("result" | "error"));
            assert_eq!(
                is_last,
                place + 1 == records.len(),
                "{arguments:?}: one terminal record, and it is the last"
            );
            kinds.insert(record["record"].as_str().unwrap().to_owned());
        }
        assert_eq!(records.last().unwrap()["exit"], exit, "{arguments:?}");
    }
    assert_eq!(
        kinds.into_iter().collect::<Vec<_>>(),
        ["begun", "error", "resource", "result", "rule", "run"]
    );
}

/// Collects the paths of all objects in `value` that must not have members unknown to the schema.
/// The members named in `OPEN` can contain anything.
fn closed(value: &Json, path: &str, found: &mut Vec<String>) {
    const OPEN: [&str; 13] = [
        "assignment",
        "state",
        "settings",
        "catalog",
        "description",
        "facts",
        "value",
        "before",
        "after",
        "input",
        "modules",
        "detail",
        "$bytes",
    ];
    match value {
        Json::Object(members) => {
            found.push(path.to_owned());
            for (name, member) in members.iter().filter(|(name, _)| !OPEN.contains(&name.as_str()))
            {
                closed(member, &format!("{path}/{name}"), found);
            }
        }
        Json::Array(list) => {
            list.iter()
                .enumerate()
                .for_each(|(index, member)| closed(member, &format!("{path}/{index}"), found));
        }
        _ => {}
    }
}

#[test]
fn schema_rejects_unknown_members() {
    let (node, schema) = (prepared(), Schema::of(""));
    let mut tried = 0;
    for (arguments, exit) in commands() {
        for record in records(&node, &arguments, exit) {
            let mut places = Vec::new();
            closed(&record, "", &mut places);
            for place in places {
                let mut spoiled = record.clone();
                let object = spoiled.pointer_mut(&place).and_then(Json::as_object_mut).unwrap();
                object.insert("unheard_of".to_owned(), json!(1));
                assert!(
                    schema.problem(&spoiled).is_some(),
                    "{arguments:?}: `unheard_of` passes at `{place}` of\n{record:#}"
                );
                tried += 1;
            }
        }
    }
    assert!(tried > 100, "{tried}");
}

#[test]
fn stored_report_matches_schema() {
    let node = prepared();
    node.run(&["apply", "site.wasm.tar"]).exits_with(1);
    let request =
        StateRequest { root: node.root(), state_dir: node.state_dir(), scratch: node.path("home") };
    let report = json!(show(&request, None).unwrap().unwrap().report.unwrap());
    let schema = Schema::of("#/$defs/report");
    assert_eq!(schema.problem(&report), None);
    let mut older = report.clone();
    older["report_version"] = json!(1);
    assert!(schema.problem(&older).is_some());
    let mut lacking = report;
    lacking["resources"][0].as_object_mut().unwrap().remove("limits");
    assert!(schema.problem(&lacking).is_some());
}
