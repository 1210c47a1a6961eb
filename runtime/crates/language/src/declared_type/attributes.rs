//! The `attribute` blocks of a declared type.

use hcl_edit::Span as _;
use hcl_edit::expr::Expression as Hcl;
use hcl_edit::structure::Block;
use serde_json::{Value as Json, json};

use super::TypeReader;

/// Returns a type in the notation of the contract, and true if it is a set.
fn type_json(written: &Hcl) -> Option<(Json, bool)> {
    match written {
        Hcl::Variable(name) => match name.as_str() {
            name @ ("string" | "number" | "any") => Some((json!(name), false)),
            "bool" => Some((json!("boolean"), false)),
            _ => None,
        },
        Hcl::FuncCall(call) if call.args.len() == 1 => {
            let (item, _) = type_json(call.args.iter().next()?).filter(|(_, is_set)| !is_set)?;
            match call.name.name.as_str() {
                kind @ ("list" | "set") => Some((json!({ "list": item }), kind == "set")),
                "map" => Some((json!({ "map": item }), false)),
                _ => None,
            }
        }
        _ => None,
    }
}

/// Returns the type of an attribute that names none.
fn type_of_default(default: Option<&Json>) -> Json {
    match default {
        Some(Json::Bool(_)) => json!("boolean"),
        Some(Json::Number(_)) => json!("number"),
        Some(Json::Array(_)) => json!({ "list": "any" }),
        Some(Json::Object(_)) => json!({ "map": "any" }),
        _ => json!("string"),
    }
}

impl TypeReader<'_> {
    pub(super) fn attributes(&mut self, parent: &Block) -> Vec<Json> {
        let blocks = || parent.body.get_blocks("attribute");
        for block in blocks() {
            let Some([name]) = self.blocks.labels(block) else { continue };
            let name = name.as_str().to_owned();
            if self.attributes.contains(&name) || ["ensure", "meta", "for_each"].contains(&&*name) {
                self.blocks
                    .error(&self.blocks.header(block), format!("the name `{name}` is taken"));
            }
            self.secrets.extend(block.body.has_attribute("as").then(|| name.clone()));
            self.attributes.push(name);
        }
        let attributes: Vec<Json> = blocks().filter_map(|block| self.attribute(block)).collect();
        if !attributes.iter().any(|attribute| attribute["identity"] == true) {
            let summary =
                "the type needs an attribute with `identity = true`, which names the object";
            self.blocks.error(&self.blocks.header(parent), summary);
        }
        attributes
    }

    fn attribute(&mut self, block: &Block) -> Option<Json> {
        let name = block.labels.first()?.as_str();
        let header = self.blocks.header(block);
        let content =
            self.content(block, &["as", "beneath", "default", "identity", "type"], &["validation"]);
        let default =
            content.attributes.get("default").and_then(|attribute| self.blocks.constant(attribute));
        let default = default.map(|(value, _)| value);
        let (kind, is_set) = match content.attributes.get("type") {
            None => (type_of_default(default.as_ref()), false),
            Some(written) => type_json(&written.value).or_else(|| {
                let summary = "`type` must be `string`, `number`, `bool`, `any`, or a `list`, `set` or `map` of one";
                self.blocks.error(&self.blocks.span(written.value.span()), summary);
                None
            })?,
        };
        let identity = self.flag(&content, "identity");
        let form = self.blocks.text(&content, "as");
        if let Some((form, span)) = &form {
            let is_known = matches!(&**form, "plain" | "header")
                || host_access::HashScheme::parse(form).is_some();
            let is_text =
                kind == "string" && !identity && default.as_ref().is_none_or(Json::is_null);
            if !is_known || !is_text {
                let summary = "`as` must be `plain`, `header` or a hash such as `scram-sha-256`, for a string that is no identity and has no default";
                self.blocks.error(span, summary);
            }
        }
        if let Some((top, span)) = self.blocks.text(&content, "beneath") {
            if !identity || kind != "string" || !top.starts_with('/') || top.contains('*') {
                self.blocks.error(
                    &span,
                    "`beneath` must be an absolute path, for a string with `identity = true`",
                );
            }
            self.beneath.insert(name.to_owned(), top.trim_end_matches('/').to_owned());
        }
        if default.is_some() && form.as_ref().is_some_and(|(form, _)| form != "header") {
            self.optional_secrets.push(name.to_owned());
        }
        let doc = self.comment(block);
        if doc.is_empty() {
            self.blocks
                .error(&header, format!("`{name}` needs a comment, above it or on its line"));
        }
        let validations: Vec<Json> =
            block.body.blocks().map(|block| self.validation(block)).collect();
        Some(json!({
            "name": name,
            "doc": doc,
            "kind": kind,
            "is_set": is_set,
            "identity": identity,
            "is_required": default.is_none(),
            "default": default,
            "form": form.map(|(form, _)| form),
            "validations": validations,
        }))
    }

    fn validation(&mut self, block: &Block) -> Json {
        let names = ["condition", "error_message"];
        let content = self.content(block, &names, &[]);
        self.require(block, &content, &names);
        let message = self.blocks.text(&content, "error_message").map(|(text, _)| text);
        json!([self.add_attribute(&content, "condition", &[]), message])
    }

    /// Returns the comment on the first or last line of a block, or else that in the lines above it.
    fn comment(&self, block: &Block) -> String {
        let text = self.blocks.source.text();
        let range = block.span().unwrap_or(0..0);
        let comment = |line: &str| Some(line.trim().strip_prefix('#')?.trim().to_owned());
        let above =
            text.get(..range.start).unwrap_or_default().trim_end_matches([' ', '\t']).lines();
        let mut above: Vec<String> = above.rev().map_while(comment).collect();
        above.reverse();
        let after = text.get(range.end..).and_then(|rest| comment(rest.lines().next()?));
        let first_line = text
            .get(range.clone())
            .and_then(|text| comment(text.lines().next()?.split_once('{')?.1));
        after.or(first_line).unwrap_or_else(|| above.join(" "))
    }
}
