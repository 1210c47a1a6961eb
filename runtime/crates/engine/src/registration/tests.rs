//! Tests of `check`: one valid description, and an invalid one for each rule.

use runtime_model::description::{
    Attribute, AttributeType, Block, BlockKind, Description, Ensure, Output, Selectors,
};
use serde_json::{Value as Json, json};

use super::check;

fn attribute(name: &str) -> Attribute {
    Attribute {
        name: name.into(),
        aliases: vec![],
        attribute_type: AttributeType::String,
        required: false,
        nullable: false,
        sensitive: false,
        exported: false,
        identity: false,
        source: false,
        destructive: false,
        role: None,
        default: None,
        checksum_of: None,
        doc: String::new(),
        deprecated: None,
    }
}

fn description(attributes: Vec<Attribute>) -> Description {
    Description {
        type_name: "thing".parse().unwrap(),
        schema_version: 1,
        summary: String::new(),
        attributes,
        blocks: vec![],
        outputs: vec![],
        ensure: None,
        capabilities: vec![],
        selectors: Selectors::default(),
        has_providers: false,
        holds_data: false,
        rights: Box::default(),
        server: None,
    }
}

#[test]
fn plain_description_is_valid() {
    assert_eq!(check(&description(vec![attribute("path"), attribute("tags")])), Ok(()));
}

/// Applies `change` to a valid description and returns the error.
#[track_caller]
fn error_after(change: impl FnOnce(&mut Description)) -> String {
    let mut changed = description(vec![attribute("path"), attribute("ensure")]);
    assert_eq!(check(&changed), Ok(()));
    change(&mut changed);
    check(&changed).expect_err("the change must be found")
}

fn block(name: &str, attributes: Vec<Attribute>) -> Block {
    Block {
        name: name.into(),
        kind: BlockKind::Repeated,
        required: false,
        attributes,
        doc: String::new(),
    }
}

fn aliased(name: &str, alias: &str) -> Attribute {
    Attribute { aliases: vec![alias.into()], ..attribute(name) }
}

#[test]
fn names_and_aliases_are_unique() {
    assert!(
        error_after(|d| d.attributes.push(attribute("path"))).contains("duplicate name `path`")
    );
    assert!(
        error_after(|d| d.attributes.push(aliased("mode", "path")))
            .contains("duplicate name `path`")
    );
    assert!(
        error_after(|d| d.attributes.push(aliased("mode", "mode")))
            .contains("duplicate name `mode`")
    );
    let both = error_after(|d| d.attributes.extend([aliased("mode", "m"), aliased("owner", "m")]));
    assert_eq!(both, "duplicate name `m`");
    let within =
        error_after(|d| d.blocks.push(block("part", vec![attribute("a"), aliased("b", "a")])));
    assert_eq!(within, "in the block `part`: duplicate name `a`");
}

#[test]
fn each_block_has_own_namespace() {
    let mut shared = description(vec![attribute("path")]);
    shared.blocks = vec![
        block("one", vec![attribute("path")]),
        block("two", vec![attribute("path"), attribute("one")]),
    ];
    assert_eq!(check(&shared), Ok(()));
}

#[test]
fn blocks_and_outputs_share_namespace() {
    assert!(error_after(|d| d.blocks.push(block("path", vec![]))).contains("duplicate"));
    assert!(
        error_after(|d| d.blocks.extend([block("part", vec![]), block("part", vec![])]))
            .contains("duplicate")
    );
    let aliases = error_after(|d| {
        d.attributes.push(aliased("mode", "part"));
        d.blocks.push(block("part", vec![]));
    });
    assert!(aliases.contains("duplicate name `part`"), "{aliases}");
    let output = |name: &str| Output {
        name: name.into(),
        output_type: AttributeType::String,
        sensitive: false,
        doc: String::new(),
    };
    assert!(error_after(|d| d.outputs.push(output("path"))).contains("duplicate"));
    let both = error_after(|d| {
        d.blocks.push(block("part", vec![]));
        d.outputs.push(output("part"));
    });
    assert!(both.contains("duplicate name `part`"), "{both}");
}

#[test]
fn reserved_names_are_refused() {
    assert!(error_after(|d| d.attributes.push(attribute("meta"))).contains("reserved"));
    assert!(error_after(|d| d.attributes.push(aliased("mode", "meta"))).contains("reserved"));
    assert!(error_after(|d| d.blocks.push(block("meta", vec![]))).contains("reserved"));
    assert!(
        error_after(|d| d.attributes.push(attribute("for_each")))
            .contains("`for_each` is reserved")
    );
    let mut free = description(vec![attribute("tags"), attribute("require"), attribute("notify")]);
    free.blocks.push(block("labels", vec![attribute("tags")]));
    assert_eq!(check(&free), Ok(()));
}

#[test]
fn names_are_plain_words() {
    for bad in ["", "Bad", "a-b", "1a", "a\u{1b}", &"a".repeat(64)] {
        assert!(
            error_after(|d| d.attributes.push(attribute(bad))).contains("invalid name"),
            "{bad}"
        );
        assert!(
            error_after(|d| d.blocks.push(block(bad, vec![]))).contains("invalid name"),
            "{bad}"
        );
    }
    assert!(!error_after(|d| d.attributes.push(attribute("a\u{1b}"))).contains('\u{1b}'));
}

#[test]
fn blocks_cannot_export_attributes() {
    let exported = Attribute { exported: true, ..attribute("a") };
    let reason = error_after(|d| d.blocks.push(block("part", vec![exported])));
    assert_eq!(reason, "the attribute `a` of the block `part` cannot be exported");
}

#[test]
fn defaults_must_match_their_type() {
    let with = |attribute_type: AttributeType, default: Json| Attribute {
        attribute_type,
        default: Some(default),
        ..attribute("a")
    };
    let list = AttributeType::List(Box::new(AttributeType::Integer));
    let bad = [
        with(AttributeType::String, json!(1)),
        with(AttributeType::Integer, json!("hush")),
        with(list, json!([1, "hush"])),
        with(AttributeType::Enum(vec!["x".into()]), json!("hush")),
        with(AttributeType::String, Json::Null),
        with(AttributeType::String, json!({ "$secret": "hush" })),
        with(AttributeType::Any, json!([{ "$secret": "hush" }])),
    ];
    for attribute in bad {
        let within = error_after(|d| d.blocks.push(block("part", vec![attribute.clone()])));
        assert_eq!(
            within,
            "in the block `part`: the default of the attribute `a` has the wrong type"
        );
        let reason = error_after(|d| d.attributes.push(attribute));
        assert_eq!(reason, "the default of the attribute `a` has the wrong type");
    }
    let required = Attribute { required: true, default: Some(json!("hush")), ..attribute("a") };
    assert_eq!(
        error_after(|d| d.attributes.push(required)),
        "the required attribute `a` cannot have a default"
    );
    let mut good = description(vec![with(AttributeType::Any, Json::Null), attribute("b")]);
    good.blocks.push(block("part", vec![with(AttributeType::Boolean, json!(false))]));
    assert_eq!(check(&good), Ok(()));
}

#[test]
fn identity_and_source_are_plain() {
    assert!(
        error_after(|d| (d.attributes[0].identity, d.attributes[0].sensitive) = (true, true))
            .contains("cannot be sensitive")
    );
    assert!(
        error_after(|d| (d.attributes[0].source, d.attributes[0].sensitive) = (true, true))
            .contains("must be a string and not sensitive")
    );
    let number =
        Attribute { source: true, attribute_type: AttributeType::Integer, ..attribute("a") };
    assert!(
        error_after(|d| d.blocks.push(block("part", vec![number])))
            .contains("must be a string and not sensitive")
    );
}

#[test]
fn checksum_belongs_to_one_source() {
    let of = |source: &str, name: &str| Attribute {
        checksum_of: Some(source.into()),
        ..attribute(name)
    };
    let source = || Attribute { source: true, ..attribute("source") };
    assert!(
        error_after(|d| d.attributes.push(of("path", "sum"))).contains("not a source attribute")
    );
    assert!(
        error_after(|d| d.attributes.extend([source(), of("source", "a"), of("source", "b")]))
            .contains("duplicate checksum")
    );
    let error = error_after(|d| {
        d.attributes.push(source());
        d.blocks.push(block("part", vec![of("source", "sum")]));
    });
    assert!(error.contains("not a source attribute at the same level"), "{error}");
    let mut good = description(vec![source(), of("source", "sum")]);
    good.blocks.push(block("part", vec![source(), of("source", "sum")]));
    assert_eq!(check(&good), Ok(()));
}

#[test]
fn version_and_selectors_are_checked() {
    assert!(error_after(|d| d.schema_version = 0).contains("schema-version"));
    assert!(error_after(|d| d.selectors.equality.push("nope".into())).contains("selector `nope`"));
    let output = |name: &str, output_type| Output {
        name: name.into(),
        output_type,
        sensitive: false,
        doc: String::new(),
    };
    let with_outputs = |change: &dyn Fn(&mut Selectors)| {
        error_after(|d| {
            d.outputs =
                vec![output("id", AttributeType::String), output("size", AttributeType::Integer)];
            change(&mut d.selectors);
        })
    };
    assert!(with_outputs(&|s| s.drift.push("nope".into())).contains("selector `nope`"));
    assert!(with_outputs(&|s| s.drift.push("size".into())).contains("require a stable id"));
    assert!(
        with_outputs(&|s| s.stable_id = Some("size".into()))
            .contains("must be an output with text")
    );
    assert!(
        with_outputs(&|s| s.configuration.push("server".into())).contains("block `configuration`")
    );
    assert!(
        with_outputs(&|s| s.replace.push("path".into()))
            .contains("`ensure` has the value `absent`")
    );
    let twice =
        with_outputs(&|s| (s.replace, s.replace_when) = (vec!["path".into()], vec!["path".into()]));
    assert!(twice.contains("duplicate selector `path`"), "{twice}");
}

#[test]
fn ensure_values_are_checked() {
    let ensure = |values: &[&str], aliases: &[(&str, &str)], default: &str| {
        let values = values.iter().map(|word| (word.to_string(), String::new())).collect();
        let aliases =
            aliases.iter().map(|(alias, word)| (alias.to_string(), word.to_string())).collect();
        Some(Ensure { values, aliases, default: Some(default.into()) })
    };
    assert!(error_after(|d| d.ensure = ensure(&["a"], &[], "b")).contains("default"));
    assert!(error_after(|d| d.ensure = ensure(&["a", "a"], &[], "a")).contains("duplicate"));
    assert!(
        error_after(|d| d.ensure = ensure(&["a"], &[("b", "c")], "a")).contains("unknown value")
    );
    assert!(
        error_after(|d| d.ensure = ensure(&["a", "b"], &[("b", "a")], "a"))
            .contains("also a value")
    );
    let no_attribute = error_after(|d| {
        d.attributes.truncate(1);
        d.ensure = ensure(&["a"], &[], "a");
    });
    assert!(no_attribute.contains("no attribute `ensure`"), "{no_attribute}");
}
