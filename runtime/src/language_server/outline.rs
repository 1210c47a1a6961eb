//! Lists what a manifest declares, also if its text is incomplete.

use std::path::{Path, PathBuf};

use runtime_language::format::tokens::{Token, TokenKind, tokens};

use super::cursor::{Cursor, CursorPosition, unquoted};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct DeclaredName {
    /// Names in a reference to it: `var` and `port`, or `file` and `site`.
    pub(super) reference: [String; 2],
    pub(super) path: PathBuf,
    /// Position of the name in the text, in bytes.
    pub(super) start: usize,
    pub(super) length: usize,
    /// `source` of a role.
    pub(super) source: Option<String>,
}

impl DeclaredName {
    pub(super) fn is(&self, kind: &str, name: &str) -> bool {
        self.reference[0] == kind && self.reference[1] == name
    }

    /// Returns true if the position is at a reference to the item.
    pub(super) fn is_named(&self, cursor: &Cursor<'_>) -> bool {
        let names: Vec<&str> = cursor.path.iter().copied().chain([cursor.word]).take(2).collect();
        matches!(cursor.position, CursorPosition::Value(_)) && names == self.reference
    }
}

/// Returns everything that a text declares.
pub(super) fn outline(path: &Path, text: &str) -> Vec<DeclaredName> {
    let mut items = Vec::new();
    let mut depth = 0_usize;
    let mut line = Vec::<Token<'_>>::new();
    let mut block = "";
    let item = |kind: &str, name: &Token<'_>| DeclaredName {
        reference: [kind.to_owned(), unquoted(name.text).to_owned()],
        path: path.to_owned(),
        start: name.start,
        length: name.text.len(),
        source: None,
    };
    for token in tokens(text) {
        match (depth, line.as_slice(), token.text) {
            (0, [kind, labels @ ..], "{") => {
                block = kind.text;
                match (block, labels) {
                    ("resource", [type_name, name]) => {
                        items.push(item(unquoted(type_name.text), name))
                    }
                    ("variable", [name]) => items.push(item("var", name)),
                    ("role" | "output" | "query", [name]) => items.push(item(block, name)),
                    _ => {}
                }
            }
            (1, [name], "=") if block == "locals" => items.push(item("local", name)),
            (1, [name, _], source) if block == "role" && name.text == "source" => {
                if let Some(role) = items.last_mut() {
                    role.source = Some(unquoted(source).to_owned());
                }
            }
            _ => {}
        }
        if token.opens() {
            depth += 1;
        } else if token.closes() {
            depth = depth.saturating_sub(1);
        }
        if token.kind == TokenKind::NewLine || token.opens() {
            line.clear();
        } else if !token.closes() {
            line.push(token);
        }
    }
    items
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outline_lists_declared_names() {
        let text = "variable \"port\" {\n  default = 1\n}\nlocals {\n  a = { b = 1 }\n  c = 2\n}\n\
                    role \"web\" {\n  source = \"./web\"\n}\nresource \"file\" \"site\" {\n  path = \nrole";
        let items = outline(Path::new("a"), text);
        let names: Vec<String> = items.iter().map(|item| item.reference.join(".")).collect();
        assert_eq!(names, ["var.port", "local.a", "local.c", "role.web", "file.site"]);
        assert_eq!(items[3].source.as_deref(), Some("./web"));
    }
}
