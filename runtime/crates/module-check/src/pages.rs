//! Reference pages of resource types, as Markdown.
use std::fmt::Write as _;

use host_access::text::escape;
use runtime_model::description::{
    Attribute, Block, BlockKind, Capability, Description, Ensure, Output,
};
use runtime_model::provider::{ANY_SYSTEM, ProviderDescription};

/// Directory of the pages, as the README of a module links to it.
const PAGES_DIRECTORY: &str = "../../../docs/reference/types/";

const INDEX_INTRODUCTION: &str = "\
<!-- Generated from the descriptions of the modules. -->
# Resource types

Each page has an example with its plan on a new Debian 12, the attributes, the behaviour and the limits.

| type | manages |
|---|---|
";

const INDEX_TERMS: &str = "
## Terms on these pages

- What *the controller must know* identifies the object, or decides what the resource may access. It cannot be a
  [value that only the node knows](../language.md#values-that-only-the-node-knows).
- `null` means the same as leaving the attribute out.
- Other resources *read* an attribute or an output by a [reference](../language.md#references), such as `file.motd.path`.
- A *sensitive* value is [never shown](../language.md#sensitive-values).
- A *destructive* attribute can delete what the manifest does not declare.
- The [policy](../policy.md) of the node decides which *requested permissions* a module gets.
";

/// Returns the page that links to the pages of all `types`.
pub fn index_page(types: &[Description]) -> String {
    let mut text = INDEX_INTRODUCTION.to_owned();
    for description in types {
        let name = &description.type_name;
        let _ = writeln!(text, "| [`{name}`]({name}.md) | {} |", cell(&description.summary));
    }
    text + INDEX_TERMS
}

/// Returns the page of a type, with those of `providers` that implement it.
///
/// The first section of `readme`, the example, comes before the attributes, and the others after
/// them.
pub fn type_page(
    description: &Description,
    providers: &[ProviderDescription],
    readme: &str,
) -> String {
    let name = &description.type_name;
    let providers: Vec<_> =
        providers.iter().filter(|provider| provider.type_name == *name).collect();
    let readme = readme.replace(PAGES_DIRECTORY, "").replace("../../../docs/", "../../");
    let mut sections = readme.split("\n## ").skip(1).map(|section| format!("\n## {section}"));

    let mut text = format!(
        "<!-- Generated from the module's description and modules/types/{name}/README.md. -->\n"
    );
    let _ = writeln!(text, "# `{name}`\n\n{}", escape(&description.summary));
    text.extend(sections.next());
    write_attributes(&mut text, "## Attributes", &description.attributes);
    if let Some(ensure) = &description.ensure {
        write_ensure(&mut text, ensure);
    }
    for block in &description.blocks {
        write_block(&mut text, block);
    }
    write_outputs(&mut text, &description.outputs);
    text.extend(sections);
    for provider in &providers {
        write_provider(&mut text, provider);
    }
    let of_providers = providers.iter().flat_map(|provider| &provider.capabilities);
    write_permissions(&mut text, description.capabilities.iter().chain(of_providers));
    text
}

/// Escapes a text for a table cell: on one line, without characters that end the cell.
fn cell(text: &str) -> String {
    escape(text).replace('|', "\\|")
}

fn write_attributes(text: &mut String, heading: &str, attributes: &[Attribute]) {
    if attributes.is_empty() {
        return;
    }
    let _ = write!(text, "\n{heading}\n\n| name | type | meaning |\n|---|---|---|\n");
    for attribute in attributes {
        let names: Vec<String> = attribute.spellings().map(|name| format!("`{name}`")).collect();
        let _ = writeln!(
            text,
            "| {} | {} | {} |",
            names.join(", also "),
            type_cell(attribute),
            cell(&attribute.doc)
        );
    }
}

fn type_cell(attribute: &Attribute) -> String {
    let mut parts = vec![attribute.attribute_type.to_string()];
    parts.extend(attribute.required.then(|| "**required**".to_owned()));
    parts.extend(attribute.default.as_ref().map(|default| format!("default `{default}`")));
    parts.extend(attribute.sensitive.then(|| "sensitive".to_owned()));
    parts.extend(attribute.destructive.then(|| "destructive".to_owned()));
    parts.extend(attribute.exported.then(|| "readable".to_owned()));
    cell(&parts.join(", "))
}

fn write_ensure(text: &mut String, ensure: &Ensure) {
    if ensure.values.iter().all(|(_, meaning)| meaning.starts_with("The object ")) {
        return;
    }
    text.push_str("\n### Values of `ensure`\n\n| value | meaning |\n|---|---|\n");
    for (word, meaning) in &ensure.values {
        let aliases = ensure
            .aliases
            .iter()
            .filter(|(_, of)| of == word)
            .map(|(alias, _)| format!(", also `{}`", cell(alias)));
        let default = if ensure.default.as_ref() == Some(word) { ", the default" } else { "" };
        let _ = writeln!(
            text,
            "| `{}`{}{default} | {} |",
            cell(word),
            aliases.collect::<String>(),
            cell(meaning)
        );
    }
    if ensure.default.is_none() {
        text.push_str("\nIf `ensure` is omitted, it is not managed.\n");
    }
}

fn write_block(text: &mut String, block: &Block) {
    let frequency = match (block.kind, block.required) {
        (BlockKind::Single, false) => "Can occur at most once",
        (BlockKind::Single, true) => "Must occur exactly once",
        (BlockKind::Repeated, false) => "Can occur any number of times",
        (BlockKind::Repeated, true) => "Must occur at least once",
        (BlockKind::Labelled, false) => "Can occur any number of times, each with its own label",
        (BlockKind::Labelled, true) => "Must occur at least once, each with its own label",
    };
    let _ = write!(text, "\n## Block `{}`\n\n{} {frequency}.\n", block.name, escape(&block.doc));
    write_attributes(text, &format!("### Attributes of `{}`", block.name), &block.attributes);
}

fn write_outputs(text: &mut String, outputs: &[Output]) {
    if outputs.is_empty() {
        return;
    }
    text.push_str("\n## Outputs\n\nOther resources can read these once the resource is applied.\n");
    text.push_str("\n| name | type | meaning |\n|---|---|---|\n");
    for output in outputs {
        let output_type = cell(&output.output_type.to_string());
        let sensitive = if output.sensitive { ", sensitive" } else { "" };
        let _ = writeln!(
            text,
            "| `{}` | {output_type}{sensitive} | {} |",
            output.name,
            cell(&output.doc)
        );
    }
}

fn write_provider(text: &mut String, provider: &ProviderDescription) {
    let name = &provider.name;
    let _ = write!(text, "\n## Provider `{name}`\n\n{} Supports", escape(&provider.summary));
    for (index, system) in provider.systems.iter().enumerate() {
        let id = if system.id == ANY_SYSTEM {
            "any system without another provider".to_owned()
        } else {
            format!("`{}`", system.id)
        };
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
    let _ = writeln!(text, " Its module is `{}_{name}`.", provider.type_name);
    write_attributes(text, &format!("### Options in the block `{name}`"), &provider.options);
}

fn write_permissions<'a>(text: &mut String, capabilities: impl Iterator<Item = &'a Capability>) {
    let capabilities: Vec<_> = capabilities.cloned().collect();
    let reach = runtime_policy::Reach::of_builtin(&capabilities);
    let mut rows: Vec<String> = Vec::new();
    for capability in capabilities {
        let interface = cell(&capability.interface);
        let action = cell(&capability.action);
        let row = format!(
            "| `{interface}.{action}` | `{}` | {} |\n",
            cell(&capability.scope),
            cell(&capability.reason)
        );
        // The providers of a type request mostly the same.
        if !rows.contains(&row) {
            rows.push(row);
        }
    }
    if !rows.is_empty() {
        let _ = write!(
            text,
            "\n## Requested permissions\n\nReach without a policy: {reach}.\n\n| permission | scope | reason |\n|---|---|---|\n{}",
            rows.concat()
        );
    }
}

#[cfg(test)]
mod tests {
    use runtime_model::description::AttributeType;
    use serde_json::json;

    use super::*;
    use crate::testing::{attribute, description};

    #[test]
    fn page_merges_description_and_readme() {
        let path = Attribute {
            required: true,
            identity: true,
            exported: true,
            aliases: vec!["name".into()],
            ..attribute("path")
        };
        let mode = Attribute {
            nullable: true,
            default: Some(json!("a|b")),
            sensitive: true,
            ..attribute("mode")
        };
        let mut description = description(vec![path, mode]);
        description.ensure = Some(Ensure {
            values: vec![
                ("present".into(), "It is there.".into()),
                ("absent".into(), "It is not.".into()),
            ],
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
        description.outputs = vec![Output {
            name: "id".into(),
            output_type: AttributeType::String,
            sensitive: true,
            doc: "Its number.".into(),
        }];
        let readme = "# thing\n\n## Example\n\nOne.\n\n## Limits\n\nSee [file](../../../docs/reference/types/file.md).\n";
        insta::assert_snapshot!(type_page(&description, &[], readme), @r#"
        <!-- Generated from the module's description and modules/types/thing/README.md. -->
        # `thing`

        A thing.

        ## Example

        One.

        ## Attributes

        | name | type | meaning |
        |---|---|---|
        | `path`, also `name` | string, **required**, readable | What is called path. |
        | `mode` | string, default `"a\|b"`, sensitive | What is called mode. |

        ### Values of `ensure`

        | value | meaning |
        |---|---|
        | `present`, also `file`, the default | It is there. |
        | `absent` | It is not. |

        ## Block `part`

        A part. Must occur at least once, each with its own label.

        ### Attributes of `part`

        | name | type | meaning |
        |---|---|---|
        | `size` | string | What is called size. |

        ## Outputs

        Other resources can read these once the resource is applied.

        | name | type | meaning |
        |---|---|---|
        | `id` | string, sensitive | Its number. |

        ## Limits

        See [file](file.md).
        "#);
    }
}
