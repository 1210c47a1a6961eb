//! Reference page of a resource type or a provider, as Markdown.
use std::fmt::Write as _;

use host_access::text::escape;
use runtime_model::description::{Attribute, Block, BlockKind, Description, Ensure};
use runtime_model::provider::{ANY_SYSTEM, ProviderDescription};

pub fn page(description: &Description) -> String {
    let mut text = format!("# `{}`\n\n{}\n", description.type_name, cell(&description.summary));
    let _ = write!(text, "\nGenerated from the module's description, schema version {}.\n", description.schema_version);
    attributes(&mut text, "## Attributes", &description.attributes);
    if let Some(words) = &description.ensure {
        ensure(&mut text, words);
    }
    for each in &description.blocks {
        block(&mut text, each);
    }
    exports(&mut text, description);
    rights(&mut text, description);
    text
}

pub fn provider_page(provider: &ProviderDescription) -> String {
    let options = provider.options_as_type();
    let mut text = format!("# `{}`\n\n{}\n", options.type_name, cell(&provider.summary));
    let _ = write!(
        text,
        "\nProvider `{}` of [`{}`]({}.md). Generated from the module's description, schema version {}.\n",
        provider.name, provider.type_name, provider.type_name, provider.schema_version
    );
    text.push_str("\n## Systems\n\nSupports");
    for (index, system) in provider.systems.iter().enumerate() {
        let id =
            if system.id == ANY_SYSTEM { "any system without another provider".to_owned() } else { format!("`{}`", system.id) };
        let comma = if index == 0 { "" } else { "," };
        let _ = write!(text, "{comma} {id}");
        if !system.versions.is_empty() {
            let _ = write!(text, " ({})", cell(&system.versions.join(", ")));
        }
    }
    text.push('.');
    for condition in &provider.conditions {
        let _ = write!(text, " Requires {}.", condition.needs());
    }
    text.push('\n');
    attributes(&mut text, &format!("## Options in the block `{}`", provider.name), &provider.options);
    rights(&mut text, &options);
    text
}

/// Escapes a text for a table cell: on one line, without characters that end the cell.
fn cell(text: &str) -> String {
    escape(text).replace('|', "\\|")
}

fn attributes(text: &mut String, heading: &str, attributes: &[Attribute]) {
    if attributes.is_empty() {
        return;
    }
    let _ = write!(text, "\n{heading}\n\n| name | type | | meaning |\n|---|---|---|---|\n");
    for attribute in attributes {
        let names: Vec<String> =
            std::iter::once(&attribute.name).chain(&attribute.aliases).map(|name| format!("`{name}`")).collect();
        let (ty, marks) = (cell(&attribute.attribute_type.to_string()), marks(attribute));
        let _ = writeln!(text, "| {} | {ty} | {marks} | {} |", names.join(", also "), cell(&attribute.doc));
    }
}

fn marks(attribute: &Attribute) -> String {
    let marks = [
        (attribute.required, "required"),
        (attribute.identity, "identity: must be known on the controller"),
        (attribute.source, "source: must be known on the controller"),
        (attribute.destructive, "destructive"),
        (attribute.nullable, "nullable"),
        (attribute.sensitive, "sensitive"),
        (attribute.exported, "exported"),
    ];
    let mut marks: Vec<String> = marks.iter().filter(|(set, _)| *set).map(|(_, mark)| (*mark).to_owned()).collect();
    marks.extend(attribute.checksum_of.as_ref().map(|source| format!("checksum of `{source}`")));
    marks.extend(attribute.default.as_ref().map(|default| format!("default `{}`", cell(&default.to_string()))));
    marks.join("; ")
}

fn ensure(text: &mut String, ensure: &Ensure) {
    text.push_str("\n## Values of `ensure`\n\n| value | meaning |\n|---|---|\n");
    for (word, meaning) in &ensure.values {
        let aliases = ensure.aliases.iter().filter(|(_, of)| of == word).map(|(alias, _)| format!(", also `{}`", cell(alias)));
        let default = if ensure.default.as_ref() == Some(word) { ", the default" } else { "" };
        let _ = writeln!(text, "| `{}`{}{default} | {} |", cell(word), aliases.collect::<String>(), cell(meaning));
    }
    if ensure.default.is_none() {
        text.push_str("\nIf `ensure` is omitted, it is not managed.\n");
    }
}

fn block(text: &mut String, block: &Block) {
    let often = match (block.kind, block.required) {
        (BlockKind::Single, false) => "Can occur at most once",
        (BlockKind::Single, true) => "Must occur exactly once",
        (BlockKind::Repeated, false) => "Can occur any number of times",
        (BlockKind::Repeated, true) => "Must occur at least once",
        (BlockKind::Labelled, false) => "Can occur any number of times, each with its own label",
        (BlockKind::Labelled, true) => "Must occur at least once, each with its own label",
    };
    let _ = write!(text, "\n## Block `{}`\n\n{} {often}.\n", block.name, escape(&block.doc));
    attributes(text, &format!("### Attributes of `{}`", block.name), &block.attributes);
}

/// Adds the attributes and outputs that other resources can read.
fn exports(text: &mut String, description: &Description) {
    let exported = description.attributes.iter().filter(|attribute| attribute.exported).map(|attribute| &attribute.name);
    let example = |name: &String| format!("`{}.NAME.{name}`", description.type_name);
    let known: Vec<String> = exported.map(example).collect();
    if !known.is_empty() {
        let _ = write!(text, "\n## Values for other resources\n\nKnown when the manifest is compiled: {}.\n", known.join(", "));
    }
    if description.outputs.is_empty() {
        return;
    }
    text.push_str("\nKnown after apply:\n\n| output | type | meaning |\n|---|---|---|\n");
    for output in &description.outputs {
        let sensitive = if output.sensitive { ", sensitive" } else { "" };
        let _ = writeln!(
            text,
            "| `{}` | {}{sensitive} | {} |",
            output.name,
            cell(&output.output_type.to_string()),
            cell(&output.doc)
        );
    }
}

fn rights(text: &mut String, description: &Description) {
    if description.capabilities.is_empty() {
        return;
    }
    text.push_str("\n## Requested permissions\n\n| permission | scope | reason |\n|---|---|---|\n");
    for ask in &description.capabilities {
        let (interface, action) = (cell(&ask.interface), cell(&ask.action));
        let _ = writeln!(text, "| `{interface}.{action}` | `{}` | {} |", cell(&ask.scope), cell(&ask.reason));
    }
}

#[cfg(test)]
mod tests {
    use runtime_model::description::{AttributeType, Output};
    use serde_json::json;

    use super::*;
    use crate::testing::{attribute, description};

    #[test]
    fn page_shows_all_descriptors() {
        let path =
            Attribute { required: true, identity: true, exported: true, aliases: vec!["name".into()], ..attribute("path") };
        let mode = Attribute { nullable: true, default: Some(json!("a|b")), sensitive: true, ..attribute("mode") };
        let mut description = description(vec![path, mode]);
        description.ensure = Some(Ensure {
            values: vec![("present".into(), "It is there.".into()), ("absent".into(), "It is not.".into())],
            aliases: vec![("file".into(), "present".into())],
            default: Some("present".into()),
        });
        description.blocks = vec![Block {
            name: "part".into(),
            kind: BlockKind::Labelled,
            required: true,
            attributes: vec![attribute("size")],
            doc: "A part.".into(),
        }];
        description.outputs =
            vec![Output { name: "id".into(), output_type: AttributeType::String, sensitive: true, doc: "Its number.".into() }];
        insta::assert_snapshot!(page(&description), @r#"
        # `thing`

        A thing.

        Generated from the module's description, schema version 1.

        ## Attributes

        | name | type | | meaning |
        |---|---|---|---|
        | `path`, also `name` | string | required; identity: must be known on the controller; exported | What is called path. |
        | `mode` | string | nullable; sensitive; default `"a\|b"` | What is called mode. |

        ## Values of `ensure`

        | value | meaning |
        |---|---|
        | `present`, also `file`, the default | It is there. |
        | `absent` | It is not. |

        ## Block `part`

        A part. Must occur at least once, each with its own label.

        ### Attributes of `part`

        | name | type | | meaning |
        |---|---|---|---|
        | `size` | string |  | What is called size. |

        ## Values for other resources

        Known when the manifest is compiled: `thing.NAME.path`.

        Known after apply:

        | output | type | meaning |
        |---|---|---|
        | `id` | string, sensitive | Its number. |
        "#);
    }
}
