//! Completes names: blocks, types, attributes, values, references and functions.

use std::collections::BTreeSet;

use lsp_types::{CompletionItem, CompletionItemKind, Documentation, MarkupContent, MarkupKind};
use runtime_controller::manifest::{SOURCE_ATTRIBUTE, names_in};
use runtime_controller::{DraftChecker, manifest_tests};
use runtime_language::functions;
use runtime_model::description::{Attribute, AttributeType, Description};
use runtime_model::instance_key::FOR_EACH;
use serde_json::Value as Json;

use super::cursor::{BlockHeader, Cursor, CursorPosition};
use super::documents::Documents;
use super::outline::DeclaredName;

/// Types of variables.
const VARIABLE_TYPES: [&str; 9] =
    ["string", "number", "integer", "bool", "any", "list", "map", "object", "optional"];

/// Names that the manifests around a position declare.
pub(super) struct CompletionNames<'d> {
    pub(super) outline: Vec<DeclaredName>,
    pub(super) documents: &'d Documents,
    /// True in a file of tests.
    pub(super) is_test: bool,
}

impl CompletionNames<'_> {
    /// Returns what a role declares of a kind: its `var` or its `output`.
    fn declared_by_role(&self, name: &str, kind: &str) -> Vec<String> {
        let role = self.outline.iter().find(|item| item.is("role", name));
        let items = role.map(|role| self.documents.outline_of_role(role)).unwrap_or_default();
        items
            .into_iter()
            .filter(|item| item.reference[0] == kind)
            .map(|DeclaredName { reference: [_, name], .. }| name)
            .collect()
    }
}

/// Returns what can be typed at a position.
pub(super) fn items(
    cursor: &Cursor<'_>,
    names: &CompletionNames<'_>,
    drafts: &mut DraftChecker,
) -> Vec<CompletionItem> {
    match &cursor.position {
        CursorPosition::Comment => Vec::new(),
        CursorPosition::Label(header) => labels(header, drafts),
        CursorPosition::Name => names_of_block(&cursor.blocks, names, drafts),
        CursorPosition::Text(attribute) => values(&cursor.blocks, attribute, drafts),
        CursorPosition::Value(_) if !cursor.path.is_empty() => members(&cursor.path, names, drafts),
        CursorPosition::Value(attribute) => {
            let own = values(&cursor.blocks, attribute, drafts);
            let declared = names
                .outline
                .iter()
                .map(|item| item.reference[0].as_str())
                .filter(|kind| *kind != "output");
            let first: BTreeSet<&str> = declared
                .chain(["facts"])
                .chain((!cursor.blocks.is_empty()).then_some("each"))
                .collect();
            let references =
                first.into_iter().map(|name| item(name, CompletionItemKind::VARIABLE, "", ""));
            let functions = functions::all().map(|function| {
                item(
                    function.name,
                    CompletionItemKind::FUNCTION,
                    &function.signature(),
                    function.doc,
                )
            });
            own.into_iter().chain(references).chain(functions).collect()
        }
    }
}

fn item(label: &str, kind: CompletionItemKind, detail: &str, doc: &str) -> CompletionItem {
    let documentation = MarkupContent { kind: MarkupKind::Markdown, value: doc.to_owned() };
    CompletionItem {
        label: label.to_owned(),
        kind: Some(kind),
        detail: (!detail.is_empty()).then(|| detail.to_owned()),
        documentation: (!doc.is_empty()).then_some(Documentation::MarkupContent(documentation)),
        ..CompletionItem::default()
    }
}

/// Returns the resource types for the first label of a `resource` block.
fn labels(header: &BlockHeader<'_>, drafts: &DraftChecker) -> Vec<CompletionItem> {
    if !["resource", "configuration"].contains(&header.name) || !header.labels.is_empty() {
        return Vec::new();
    }
    let names: BTreeSet<&str> = drafts.modules().collect();
    let is_provider = |name: &str| {
        names.iter().any(|other| name.strip_prefix(other).is_some_and(|rest| rest.starts_with('_')))
    };
    names
        .iter()
        .filter(|name| !is_provider(name))
        .map(|name| item(name, CompletionItemKind::CLASS, "", ""))
        .collect()
}

/// Returns the attributes and blocks of the innermost block.
fn names_of_block(
    blocks: &[BlockHeader<'_>],
    names: &CompletionNames<'_>,
    drafts: &mut DraftChecker,
) -> Vec<CompletionItem> {
    let plain = |name: &str| item(name, CompletionItemKind::KEYWORD, "", "");
    let innermost = blocks.last().map_or("", |block| block.name);
    if names.is_test {
        return manifest_tests::names_in(innermost).iter().map(|name| plain(name)).collect();
    }
    if let [BlockHeader { name: "role", labels }] = blocks {
        let variables =
            labels.first().map(|role| names.declared_by_role(role, "var")).unwrap_or_default();
        return [SOURCE_ATTRIBUTE, FOR_EACH, "meta"]
            .into_iter()
            .chain(variables.iter().map(String::as_str))
            .map(plain)
            .collect();
    }
    if let Some(names) = names_in(innermost) {
        return names.map(plain).collect();
    }
    let Some((description, block)) = enclosing_description(blocks, drafts) else {
        return Vec::new();
    };
    let attributes = description.attributes_of(block).iter().map(|attribute| CompletionItem {
        insert_text: Some(format!("{} = ", attribute.name)),
        ..item(
            &attribute.name,
            CompletionItemKind::FIELD,
            &attribute.attribute_type.to_string(),
            &attribute.doc,
        )
    });
    let inner = description
        .blocks
        .iter()
        .filter(|_| block.is_none())
        .map(|inner| item(&inner.name, CompletionItemKind::STRUCT, "block", &inner.doc));
    let common = block.is_none().then_some("meta").into_iter().chain([FOR_EACH]).map(plain);
    attributes.chain(inner).chain(common).collect()
}

/// Returns the description of the type around a position, and the name of the child block there.
pub(super) fn enclosing_description<'d, 'b>(
    blocks: &'b [BlockHeader<'_>],
    drafts: &'d mut DraftChecker,
) -> Option<(&'d Description, Option<&'b str>)> {
    let (resource, inner) = blocks.split_first()?;
    let labelled = if ["resource", "configuration"].contains(&resource.name) {
        resource.labels.first()
    } else {
        None
    };
    let type_name = if resource.name == "query" { resource.name } else { labelled? };
    Some((drafts.describe(type_name)?, inner.first().map(|block| block.name)))
}

/// Returns the attribute of a resource type whose value is at a position.
pub(super) fn attribute<'d>(
    blocks: &[BlockHeader<'_>],
    name: &str,
    drafts: &'d mut DraftChecker,
) -> Option<&'d Attribute> {
    let (description, block) = enclosing_description(blocks, drafts)?;
    runtime_model::description::find_attribute(description.attributes_of(block), name)
}

/// Returns the values of an attribute with a fixed list.
fn values(
    blocks: &[BlockHeader<'_>],
    name: &str,
    drafts: &mut DraftChecker,
) -> Vec<CompletionItem> {
    let plain = |word: &str| item(word, CompletionItemKind::ENUM_MEMBER, "", "");
    match (blocks.last().map(|block| block.name), name) {
        (Some("variable"), "type") => return VARIABLE_TYPES.into_iter().map(plain).collect(),
        (Some("manifest" | "meta"), "removed") => {
            return ["keep", "delete"].into_iter().map(plain).collect();
        }
        _ => {}
    }
    let ensure = if name == "ensure" {
        enclosing_description(blocks, drafts)
            .and_then(|(description, _)| description.ensure.clone())
    } else {
        None
    };
    if let Some(ensure) = ensure {
        return ensure
            .values
            .iter()
            .map(|(value, doc)| item(value, CompletionItemKind::ENUM_MEMBER, "", doc))
            .collect();
    }
    match attribute(blocks, name, drafts).map(|attribute| &attribute.attribute_type) {
        Some(AttributeType::Boolean) => ["true", "false"].into_iter().map(plain).collect(),
        Some(AttributeType::Enum(values)) => values.iter().map(|value| plain(value)).collect(),
        _ => Vec::new(),
    }
}

/// Returns the names that can follow `path` and a dot.
fn members(
    path: &[&str],
    names: &CompletionNames<'_>,
    drafts: &mut DraftChecker,
) -> Vec<CompletionItem> {
    let plain = |name: &str| item(name, CompletionItemKind::VARIABLE, "", "");
    match path {
        ["each"] => ["key", "value"].into_iter().map(plain).collect(),
        ["facts", path @ ..] => {
            let facts = manifest_tests::sample_facts();
            let members = path
                .iter()
                .try_fold(&facts, |facts, name| facts.get(name))
                .and_then(Json::as_object);
            members.into_iter().flat_map(|members| members.keys()).map(|name| plain(name)).collect()
        }
        ["role", role] => {
            names.declared_by_role(role, "output").iter().map(|name| plain(name)).collect()
        }
        [kind] => {
            let declared = names.outline.iter().filter(|item| item.reference[0] == *kind);
            declared.map(|declared| plain(&declared.reference[1])).collect()
        }
        [type_name, _] => {
            let Some(description) = drafts.describe(type_name) else { return Vec::new() };
            let attributes = description.attributes.iter().filter(|attribute| attribute.exported);
            let attributes = attributes.map(|attribute| {
                item(
                    &attribute.name,
                    CompletionItemKind::FIELD,
                    &attribute.attribute_type.to_string(),
                    &attribute.doc,
                )
            });
            let outputs = description
                .outputs
                .iter()
                .map(|output| item(&output.name, CompletionItemKind::FIELD, "output", &output.doc));
            attributes.chain(outputs).collect()
        }
        _ => Vec::new(),
    }
}
