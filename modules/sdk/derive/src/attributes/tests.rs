use super::*;

fn expanded(fields: &str) -> syn::Result<String> {
    expand(&syn::parse_str(&format!("struct G {{ {fields} }}")).unwrap())
        .map(|tokens| tokens.to_string().replace(' ', ""))
}

fn refusal(fields: &str) -> String {
    let error = expanded(fields).expect_err("the fields are refused");
    error.into_iter().map(|error| error.to_string()).collect::<Vec<_>>().join("\n")
}

const DOC: &str = "#[doc = \" A word.\"] ";

fn of(options: &str, field: &str) -> String {
    refusal(&format!("{DOC} #[attribute({options})] {field}"))
}

#[test]
fn descriptors_contain_field_options() {
    let fields = "#[doc = \" One\"] #[doc = \" and more.\"] #[attribute(identity, exported, alias = \"old\")] path: String,
                  #[doc = \"Two.\"] #[attribute(destructive, default = false)] force: bool,
                  #[doc = \"Three.\"] #[attribute(name = \"type\", nullable = false)] kind: Option<Kind>,
                  #[doc = \"Four.\"] #[attribute(source)] source: Option<String>,
                  #[doc = \"Five.\"] #[attribute(checksum_of = \"source\")] checksum: Option<String>,
                  #[doc = \"Six.\"] #[attribute(sensitive = false)] token: Option<Sensitive<String>>";
    let text = expanded(fields).unwrap();
    for part in [
        "::of::<String>(\"path\").required().alias(\"old\").identity().exported().doc(\"Oneandmore.\")",
        "::of::<bool>(\"force\").nullable().default_value(false).destructive().doc(\"Two.\")",
        "::of::<Kind>(\"type\").doc(\"Three.\")",
        "::of::<String>(\"source\").nullable().source().doc(\"Four.\")",
        "::of::<String>(\"checksum\").nullable().checksum_of(\"source\").doc(\"Five.\")",
        "::new(\"token\",<Sensitive<String>as::runtime_sdk::AttributeType>::attribute_type()).nullable().doc(\"Six.\")",
        "fnpath<'parameters>(parameters:&::runtime_sdk::Parameters<'parameters>",
    ] {
        assert!(text.contains(part), "{part} in {text}");
    }
}

#[test]
fn field_type_determines_block_kind() {
    let fields = "#[doc = \"A.\"] #[attribute(block)] one: One,
                  #[doc = \"B.\"] #[attribute(block)] maybe: Option<One>,
                  #[doc = \"C.\"] #[attribute(block, required)] many: Vec<One>,
                  #[doc = \"D.\"] #[attribute(block)] named: BTreeMap<String, One>";
    let text = expanded(fields).unwrap();
    for part in [
        "single(\"one\").required()",
        "single(\"maybe\").attributes",
        "repeated(\"many\").required()",
        "labelled(\"named\").attributes",
    ] {
        assert!(text.contains(part), "{part} in {text}");
    }
}

#[test]
fn errors_name_field_and_fix() {
    assert!(refusal("path: String").starts_with("`path` has no documentation: describe it"));
    assert!(
        of("secret", "a: String").starts_with("unknown option: expected one of `alias`, `block`")
    );
    assert_eq!(of("identity, identity", "a: String"), "duplicate option");
    assert_eq!(
        of("name = \"A-b\"", "a: String"),
        "`A-b` is not a valid attribute name: use lower-case letters, digits and `_`, starting with a letter, at most 63 bytes"
    );
    assert_eq!(of("alias = \"meta\"", "a: String"), "`meta` is reserved: choose another name");
    assert!(
        of("default = 1", "a: Option<u8>")
            .starts_with("`a` has a default, so it always has a value")
    );
    assert!(of("default", "a: u8").contains("expected"));
    assert!(of("required", "a: u8").starts_with("`a` is required unless its type is `Option`"));
    assert!(of("nullable", "a: u8").starts_with("`a` is required, so it cannot be null"));
    assert!(
        of("identity, sensitive", "a: String")
            .starts_with("`a` identifies the object, so it cannot be sensitive")
    );
    assert!(
        of("source, sensitive", "a: String").starts_with("`a` describes the source of an asset")
    );
    assert!(
        of("ensure", "state: E")
            .starts_with("`state` has the option `ensure`, so its name must be `ensure`")
    );
    assert!(
        of("ensure, default = 1", "ensure: E")
            .starts_with("`ensure` gets its default from its vocabulary")
    );
    assert!(
        of("ensure, nullable", "ensure: E")
            .starts_with("`ensure` gets `nullable` from its vocabulary")
    );
    assert!(of("block, identity", "a: B").starts_with("`a` is a block, which accepts only"));
    assert!(
        of("block, default = 1", "a: B").starts_with("`a` is a block, which cannot have a default")
    );
    assert!(
        of("block, required", "a: Option<B>")
            .starts_with("`a` is required: use a type without `Option`")
    );
    assert!(
        of("checksum_of = \"b\"", "a: String")
            .starts_with("`a` is the checksum of `b`, which is not a source")
    );
}

#[test]
fn errors_of_all_fields_are_combined() {
    assert_eq!(refusal("a: u8, b: u8").lines().count(), 2);
}

#[test]
fn names_share_one_namespace() {
    let fields = "#[doc = \"A.\"] a: u8, #[doc = \"B.\"] #[attribute(alias = \"a\")] b: u8";
    assert_eq!(
        refusal(fields),
        "duplicate name `a`: attributes, their aliases and blocks share one namespace"
    );
}

#[test]
fn only_plain_structs_are_accepted() {
    let refusal = |text: &str| expand(&syn::parse_str(text).unwrap()).unwrap_err().to_string();
    assert_eq!(refusal("struct G(u8);"), "`G` must be a struct with named fields");
    assert_eq!(refusal("enum G {}"), "`G` must be a struct with named fields");
    assert_eq!(
        refusal("struct G<T> { a: T }"),
        "a struct of attributes cannot have generic parameters"
    );
}
