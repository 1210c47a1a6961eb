//! `runtime lsp`, with a client that follows a script.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::process::{Child, ChildStdin, ChildStdout, Stdio};

use serde_json::{Value as Json, json};
use testkit::TestNode;

use crate::cli::node;

/// An editor with one open file, `site.hcl`.
struct Editor {
    program: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
    uri: String,
    sent: u32,
}

impl Editor {
    fn open(node: &TestNode, text: &str) -> Self {
        node.write("site.hcl", "");
        let module = testkit::guests::all().find(|(name, _)| *name == "all_types").unwrap().1;
        node.write("all_types.wasm", module);
        let mut command = node.command(&["lsp", "--module", "all_types=all_types.wasm"]);
        let mut program = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let (input, output) =
            (program.stdin.take().unwrap(), BufReader::new(program.stdout.take().unwrap()));
        let uri = format!("file://{}", node.path("site.hcl").display());
        let mut editor = Self { program, input, output, uri, sent: 0 };
        editor.ask("initialize", json!({ "capabilities": {} }));
        editor.send(json!({ "method": "initialized", "params": {} }));
        let document =
            json!({ "uri": editor.uri, "languageId": "hcl", "version": 1, "text": text });
        editor.send(
            json!({ "method": "textDocument/didOpen", "params": { "textDocument": document } }),
        );
        editor
    }

    fn send(&mut self, mut message: Json) {
        message["jsonrpc"] = json!("2.0");
        let text = message.to_string();
        write!(self.input, "Content-Length: {}\r\n\r\n{text}", text.len()).unwrap();
    }

    fn receive(&mut self) -> Json {
        let mut length = 0;
        loop {
            let mut line = String::new();
            self.output.read_line(&mut line).unwrap();
            match line.trim_end().split_once(": ") {
                Some(("Content-Length", value)) => length = value.parse().unwrap(),
                Some(_) => {}
                None => break,
            }
        }
        let mut text = vec![0; length];
        self.output.read_exact(&mut text).unwrap();
        serde_json::from_slice(&text).unwrap()
    }

    /// Sends a request, and returns its result.
    fn ask(&mut self, method: &str, params: Json) -> Json {
        self.sent += 1;
        let id = self.sent;
        self.send(json!({ "id": id, "method": method, "params": params }));
        loop {
            let message = self.receive();
            if message["id"] == id {
                return message["result"].clone();
            }
        }
    }

    fn ask_at(&mut self, method: &str, line: u32, character: u32) -> Json {
        let position = json!({ "line": line, "character": character });
        self.ask(method, json!({ "textDocument": { "uri": self.uri }, "position": position }))
    }

    /// Replaces the text.
    fn change(&mut self, text: &str) {
        let params = json!({ "textDocument": { "uri": self.uri, "version": 2 }, "contentChanges": [{ "text": text }] });
        self.send(json!({ "method": "textDocument/didChange", "params": params }));
    }

    /// Returns the errors after the next check, each with its line.
    fn errors(&mut self) -> Vec<String> {
        loop {
            let message = self.receive();
            if message["method"] == "textDocument/publishDiagnostics" {
                let errors = message["params"]["diagnostics"].as_array().unwrap();
                let text = |error: &Json| {
                    format!(
                        "{}: {}",
                        error["range"]["start"]["line"],
                        error["message"].as_str().unwrap()
                    )
                };
                return errors.iter().map(text).collect();
            }
        }
    }

    fn close(mut self) {
        self.ask("shutdown", Json::Null);
        self.send(json!({ "method": "exit" }));
        assert!(self.program.wait().unwrap().success());
    }
}

fn labels(items: &Json) -> Vec<&str> {
    items.as_array().unwrap().iter().map(|item| item["label"].as_str().unwrap()).collect()
}

#[test]
fn editor_gets_errors_as_user_types() {
    let node = node();
    let valid = "variable \"name\" {}\n\nresource \"all_types\" \"it\" {\n  path = \"/srv/${var.name}\"\n}\n";
    let mut editor = Editor::open(&node, valid);
    assert_eq!(editor.errors(), [""; 0], "a variable needs no value");
    editor.change(&valid.replace("}\"\n", "}\"\n  retry { tries = \"three\" }\n"));
    insta::assert_debug_snapshot!(editor.errors(), @r#"
    [
        "4: `tries` must be integer, not a string\nwrite the number without quotes",
    ]
    "#);
    editor.change(&valid.replace("}\"\n", "}\"\n  retry {\n"));
    insta::assert_debug_snapshot!(editor.errors(), @r#"
    [
        "5: invalid HCL syntax: invalid block body; expected `}`, newline or identifier\nthe text ends too early: check that every `{` is closed",
    ]
    "#);
    editor.change(valid);
    assert_eq!(editor.errors(), [""; 0]);
    editor.close();
}

#[test]
fn editor_completes_and_explains_outside_module() {
    let node = node();
    let text = "resource \"all_types\" \"it\" {\n  pa\n}\nresource \"file\" \"other\" {\n  path    = all_types.it.pa\n  content = upp\n}\n";
    let mut editor = Editor::open(&node, text);
    let items = editor.ask_at("textDocument/completion", 1, 4);
    let path = items.as_array().unwrap().iter().find(|item| item["label"] == "path").unwrap();
    insta::assert_snapshot!(serde_json::to_string_pretty(path).unwrap(), @r#"
    {
      "detail": "string",
      "documentation": {
        "kind": "markdown",
        "value": "The path of the file."
      },
      "insertText": "path = ",
      "kind": 5,
      "label": "path"
    }
    "#);
    assert!(labels(&items).contains(&"vhost"), "{items}");
    assert!(labels(&editor.ask_at("textDocument/completion", 0, 12)).contains(&"all_types"));
    assert!(labels(&editor.ask_at("textDocument/completion", 4, 27)).contains(&"path"));
    assert!(labels(&editor.ask_at("textDocument/completion", 5, 15)).contains(&"upper"));
    let hover = editor.ask_at("textDocument/hover", 4, 4);
    insta::assert_snapshot!(hover["contents"]["value"].as_str().unwrap(), @"
    `path`: string

    Absolute path on the node, without `.`, `..`, double or trailing slashes. `links` controls the handling of a symbolic link at this path.
    ");
    let definition = editor.ask_at("textDocument/definition", 4, 23);
    assert_eq!(definition["range"]["start"], json!({ "line": 0, "character": 21 }));
    let edits = editor.ask(
        "textDocument/formatting",
        json!({ "textDocument": { "uri": editor.uri }, "options": { "tabSize": 2, "insertSpaces": true } }),
    );
    assert_eq!(edits[0]["newText"], text);
    editor.close();
}

#[test]
fn editor_knows_module_of_block() {
    let node = node();
    node.write("it.wasm", testkit::guests::REFRESHABLE);
    let text = "module \"refreshable\" { source = \"./it.wasm\" }\nresource \"refreshable\" \"a\" {\n  \n}\n";
    let mut editor = Editor::open(&node, text);
    let errors = editor.errors();
    assert!(errors.len() == 1 && errors[0].contains("`path`"), "{errors:?}");
    assert!(labels(&editor.ask_at("textDocument/completion", 2, 2)).contains(&"note"));
    editor.close();
}

#[test]
fn editor_knows_roles_facts_and_other_files() {
    let node = node();
    node.write(
        "roles/web/main.hcl",
        "variable \"domain\" {}\noutput \"url\" { value = var.domain }\n",
    );
    let text = "role \"a\" {\n  source = \"./roles/web\"\n  dom\n}\nlocals {\n  a = role.a.u\n  b = facts.os.\n  c = local.a\n}\n";
    let mut editor = Editor::open(&node, text);
    assert_eq!(
        labels(&editor.ask_at("textDocument/completion", 2, 5)),
        ["source", "for_each", "meta", "domain"]
    );
    assert_eq!(labels(&editor.ask_at("textDocument/completion", 5, 14)), ["url"]);
    assert!(labels(&editor.ask_at("textDocument/completion", 6, 15)).contains(&"family"));
    let hover = editor.ask_at("textDocument/hover", 7, 12);
    assert_eq!(hover["contents"]["value"], "```hcl\na = role.a.u\n```");
    editor.close();

    // A file of variables, a policy, and a part of a directory have no errors.
    node.write("names.hcl", "variable \"name\" {}\n");
    let part = "resource \"file\" \"a\" {\n  path = \"/etc/${var.name}\"\n}\n";
    for text in
        ["name = \"a\"\n", "manifest {\n  read = [\"/etc/**\"]\n}\ndeny {\n  files = []\n}\n", part]
    {
        let mut editor = Editor::open(&node, text);
        if text == part {
            node.write("site.hcl", part);
        }
        assert_eq!(editor.errors(), [""; 0], "{text}");
        editor.close();
    }
}
