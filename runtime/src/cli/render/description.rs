//! Formats the description of a resource type, for `module inspect`.

use host_access::terminal::line;
use runtime_model::description::{
    Attribute, Block, BlockKind, Capability, Description, Ensure, Output,
};
use runtime_model::digest::ComponentDigest;
use runtime_report::value;

use super::{heading, row, table};

/// Returns the description of the component `digest`, with the policy rule that allows it.
pub(in crate::cli) fn render(
    digest: &ComponentDigest,
    description: &Description,
    builtin: bool,
) -> String {
    let reach = [row(
        "reach",
        if builtin {
            runtime_policy::Reach::of_builtin(&description.capabilities).to_string()
        } else {
            reach(description)
        },
    )];
    let mut lines =
        table(&reach.into_iter().chain(head(digest, description)).collect::<Vec<_>>(), "");
    lines.extend(heading("attributes"));
    lines.extend(attribute_lines(&description.attributes, "  "));
    lines.extend(description.ensure.as_ref().map(ensure_lines).unwrap_or_default());
    lines.extend(block_lines(&description.blocks));
    lines.extend(output_lines(&description.outputs));
    lines.extend(permission_lines(digest, description, builtin));
    lines.join("\n") + "\n"
}

/// Returns the permissions that a component requests, and the policy rule that grants them.
pub(super) fn permission_lines(
    digest: &ComponentDigest,
    description: &Description,
    builtin: bool,
) -> Vec<String> {
    let mut lines = heading("requested permissions");
    lines.extend(table(
        &description.capabilities.iter().map(capability_row).collect::<Vec<_>>(),
        "  ",
    ));
    if description.capabilities.is_empty() {
        lines.push("  none".to_owned());
    }
    lines.push(String::new());
    if builtin {
        lines.push(
            "policy: built in, so these permissions are granted unless the policy restricts them"
                .to_owned(),
        );
    } else {
        let indented = |text: &str| format!("  {}", line(text));
        lines.push("policy rule that grants them".to_owned());
        lines.extend(policy_rule(digest, description).lines().map(indented));
        let secret_rule = runtime_policy::requested_secret_rule(
            &description.type_name,
            &description.capabilities,
        );
        if let Some(rule) = secret_rule {
            lines.extend(heading("policy rule for each secret of the node that it uses"));
            lines.extend(rule.lines().map(indented));
        }
    }
    lines
}

/// Returns the policy rule that grants all requested permissions.
pub(in crate::cli) fn policy_rule(digest: &ComponentDigest, description: &Description) -> String {
    runtime_policy::requested_rule(&description.type_name, *digest, &description.capabilities)
}

/// Returns the reach of a module that is not built in, if it gets what it requests.
fn reach(description: &Description) -> String {
    match runtime_policy::Reach::of_requests(&description.capabilities) {
        Ok(reach) => reach.to_string(),
        Err(problem) => line(&format!("no policy can grant all its requests: {problem}")),
    }
}

fn head(digest: &ComponentDigest, description: &Description) -> Vec<Vec<String>> {
    vec![
        row("type", description.type_name.to_string()),
        row("summary", line(&description.summary)),
        row("schema", description.schema_version.to_string()),
        row("digest", digest.to_string()),
    ]
}

pub(super) fn attribute_lines(attributes: &[Attribute], indent: &str) -> Vec<String> {
    let row = |attribute: &Attribute| {
        vec![line(&attribute.name), line(&attribute.attribute_type.to_string()), flags(attribute)]
    };
    table_with_docs(
        &attributes
            .iter()
            .map(|attribute| (row(attribute), attribute.doc.as_str()))
            .collect::<Vec<_>>(),
        indent,
    )
}

/// Returns the rows of a table, each followed by its documentation.
fn table_with_docs(rows: &[(Vec<String>, &str)], indent: &str) -> Vec<String> {
    let heads = table(&rows.iter().map(|(row, _)| row.clone()).collect::<Vec<_>>(), indent);
    let docs = rows.iter().map(|(_, doc)| format!("{indent}    {}", line(doc)));
    heads.into_iter().zip(docs).flat_map(|(head, doc)| [head, doc]).collect()
}

fn block_lines(blocks: &[Block]) -> Vec<String> {
    let mut lines = Vec::new();
    for block in blocks {
        let cardinality = match (block.kind, block.required) {
            (BlockKind::Single, true) => "once",
            (BlockKind::Single, false) => "at most once",
            (BlockKind::Repeated | BlockKind::Labelled, true) => "at least once",
            (BlockKind::Repeated | BlockKind::Labelled, false) => "any number of times",
        };
        lines.extend([
            String::new(),
            format!("block {}  {cardinality}", line(&block.written())),
            format!("  {}", line(&block.doc)),
        ]);
        lines.extend(attribute_lines(&block.attributes, "    "));
    }
    lines
}

fn output_lines(outputs: &[Output]) -> Vec<String> {
    if outputs.is_empty() {
        return Vec::new();
    }
    let row = |output: &Output| {
        let flags = if output.sensitive { "sensitive" } else { "" };
        vec![line(&output.name), line(&output.output_type.to_string()), flags.to_owned()]
    };
    let rows: Vec<_> = outputs.iter().map(|output| (row(output), output.doc.as_str())).collect();
    let mut lines = heading("outputs, known after apply");
    lines.extend(table_with_docs(&rows, "  "));
    lines
}

fn flags(attribute: &Attribute) -> String {
    let named = [
        (attribute.required, "required"),
        (attribute.identity, "identity"),
        (attribute.source, "source"),
        (attribute.destructive, "destructive"),
        (attribute.deprecated.is_some(), "deprecated"),
        (attribute.nullable, "nullable"),
        (attribute.sensitive, "sensitive"),
        (attribute.exported, "exported"),
    ];
    let mut flags: Vec<String> =
        named.iter().filter(|(set, _)| *set).map(|(_, word)| (*word).to_owned()).collect();
    flags.extend(
        attribute.checksum_of.as_ref().map(|source| format!("checksum of {}", line(source))),
    );
    flags.extend(attribute.default.as_ref().map(|default| format!("default {}", value(default))));
    if !attribute.aliases.is_empty() {
        flags.push(format!("also {}", line(&attribute.aliases.join(", "))));
    }
    flags.join(", ")
}

fn ensure_lines(ensure: &Ensure) -> Vec<String> {
    let row = |(word, meaning): &(String, String)| {
        let aliases: Vec<&str> = ensure
            .aliases
            .iter()
            .filter(|(_, canonical)| canonical == word)
            .map(|(alias, _)| alias.as_str())
            .collect();
        let mut notes = Vec::new();
        if ensure.default.as_ref() == Some(word) {
            notes.push("default".to_owned());
        }
        if !aliases.is_empty() {
            notes.push(format!("also {}", line(&aliases.join(", "))));
        }
        vec![line(word), notes.join(", "), line(meaning)]
    };
    let mut lines = heading("ensure");
    lines.extend(table(&ensure.values.iter().map(row).collect::<Vec<_>>(), "  "));
    lines
}

fn capability_row(capability: &Capability) -> Vec<String> {
    let permission = format!("{}.{}", line(&capability.interface), line(&capability.action));
    vec![permission, line(&capability.scope), line(&capability.reason)]
}

#[cfg(test)]
mod tests {
    use runtime_model::description::{AttributeType, Selectors};
    use serde_json::json;

    use super::*;

    fn description() -> Description {
        let attribute = |name: &str, attribute_type: &str| {
            json!({
                "name": name, "aliases": [], "type": attribute_type, "required": name == "path", "nullable": name != "path",
                "sensitive": false, "exported": false, "identity": name == "path", "source": false, "destructive": false, "default": null, "checksum_of": null, "doc": format!("The {name}.")
            })
        };
        let capability = |action: &str, scope: &str| Capability {
            interface: "files".to_owned(),
            action: action.to_owned(),
            scope: scope.to_owned(),
            reason: "to do its work".to_owned(),
            program: None,
        };
        let mut mode: Attribute = serde_json::from_value(attribute("mode", "string")).unwrap();
        mode.aliases = vec!["permissions".to_owned()];
        mode.default = Some(json!("0644"));
        Description {
            type_name: "vhost".parse().unwrap(),
            schema_version: 1,
            summary: "An nginx virtual host.".to_owned(),
            attributes: vec![serde_json::from_value(attribute("path", "string")).unwrap(), mode],
            blocks: Vec::new(),
            outputs: Vec::new(),
            ensure: Some(Ensure {
                values: vec![
                    ("file".into(), "A regular file.".into()),
                    ("absent".into(), "No file.".into()),
                ],
                aliases: vec![("present".into(), "file".into())],
                default: Some("file".into()),
            }),
            capabilities: vec![
                capability("read", "/etc/nginx/**"),
                capability("write", "/etc/nginx/a"),
                capability("write", "/b"),
            ],
            selectors: Selectors::default(),
            has_providers: false,
            holds_data: false,
            rights: Box::default(),
            server: None,
        }
    }

    #[test]
    fn description_is_rendered_as_text() {
        insta::assert_snapshot!(render(&ComponentDigest::from_bytes([0x1c; 32]), &description(), false), @r#"
        reach    root, because it writes `/etc/nginx/a`, where a file may run as root
        type     vhost
        summary  An nginx virtual host.
        schema   1
        digest   sha256:1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c

        attributes
          path  string  required, identity
              The path.
          mode  string  nullable, default "0644", also permissions
              The mode.

        ensure
          file    default, also present  A regular file.
          absent                         No file.

        requested permissions
          files.read   /etc/nginx/**  to do its work
          files.write  /etc/nginx/a   to do its work
          files.write  /b             to do its work

        policy rule that grants them
          module "vhost" {
            digest = "sha256:1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c"
            files { read = ["/etc/nginx/**"] }
            files { write = ["/etc/nginx/a", "/b"] }
          }
        "#);
    }

    #[test]
    fn blocks_and_outputs_are_shown() {
        let mut described = description();
        described.attributes[1].checksum_of = Some("path".to_owned());
        let attribute = described.attributes[0].clone();
        let block = |name: &str, kind, required| Block {
            name: name.to_owned(),
            kind,
            required,
            attributes: vec![attribute.clone()],
            doc: format!("A {name}."),
        };
        described.blocks = vec![
            block("retry", BlockKind::Single, false),
            block("rule", BlockKind::Repeated, false),
            block("host", BlockKind::Labelled, true),
        ];
        let output = |name: &str, sensitive| Output {
            name: name.to_owned(),
            output_type: AttributeType::Integer,
            sensitive,
            doc: format!("The {name}."),
        };
        described.outputs = vec![output("size", false), output("token", true)];
        let text = render(&ComponentDigest::from_bytes([0x1c; 32]), &described, true);
        let start = text.find("attributes").unwrap();
        insta::assert_snapshot!(&text[start..], @r#"
        attributes
          path  string  required, identity
              The path.
          mode  string  nullable, checksum of path, default "0644", also permissions
              The mode.

        ensure
          file    default, also present  A regular file.
          absent                         No file.

        block retry { … }  at most once
          A retry.
            path  string  required, identity
                The path.

        block rule { … }  any number of times
          A rule.
            path  string  required, identity
                The path.

        block host "LABEL" { … }  at least once
          A host.
            path  string  required, identity
                The path.

        outputs, known after apply
          size   integer
              The size.
          token  integer  sensitive
              The token.

        requested permissions
          files.read   /etc/nginx/**  to do its work
          files.write  /etc/nginx/a   to do its work
          files.write  /b             to do its work

        policy: built in, so these permissions are granted unless the policy restricts them
        "#);
    }

    #[test]
    fn policy_rule_is_valid_policy() {
        let mut asking = description();
        let files = asking.capabilities[0].clone();
        asking.capabilities.push(Capability {
            interface: "accounts".to_owned(),
            scope: "*".to_owned(),
            ..files
        });
        let rule = policy_rule(&ComponentDigest::from_bytes([0x1c; 32]), &asking);
        assert_eq!(runtime_policy::parse(&rule, Default::default()).err(), None, "{rule}");
    }

    #[test]
    fn builtin_module_has_no_rule() {
        let modest = Description {
            capabilities: Vec::new(),
            ensure: None,
            attributes: Vec::new(),
            ..description()
        };
        insta::assert_snapshot!(render(&ComponentDigest::from_bytes([0x1c; 32]), &modest, true), @r"
        reach    contained
        type     vhost
        summary  An nginx virtual host.
        schema   1
        digest   sha256:1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c

        attributes

        requested permissions
          none

        policy: built in, so these permissions are granted unless the policy restricts them
        ");
    }

    #[test]
    fn untrusted_text_is_escaped() {
        let mut hostile = description();
        hostile.summary = "\u{1b}[2J".to_owned();
        hostile.attributes[0].doc = "\u{1b}".to_owned();
        let attributes = vec![hostile.attributes[0].clone()];
        let name = "\u{1b}[1m".to_owned();
        let doc = "\u{9b}".to_owned();
        hostile.outputs = vec![Output {
            name: name.clone(),
            output_type: AttributeType::Any,
            sensitive: false,
            doc: doc.clone(),
        }];
        hostile.blocks =
            vec![Block { name, kind: BlockKind::Labelled, required: true, attributes, doc }];
        hostile.capabilities[0].scope = "/a\" ${x}\u{9b}".to_owned();
        let text = render(&ComponentDigest::from_bytes([0; 32]), &hostile, false);
        assert!(!text.contains(['\u{1b}', '\u{9b}']), "{text}");
        assert!(text.contains(r#"files { read = ["/a\" $${x}\u009b"] }"#), "{text}");
    }
}
