//! Tests of the test kit: it rejects what the host rejects, and detects definitions whose
//! functions disagree.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::*;
use crate::{
    Attribute, Attributes, Capability, Compiled, DefinitionError, Effect, Output, Semantics,
    Sensitive, TestedState,
};

#[derive(runtime_sdk_derive::Attributes)]
struct SiteAttributes {
    /// Path of the site.
    #[attribute(identity, exported, alias = "location")]
    path: String,
    /// Title of the site.
    #[attribute(exported)]
    title: Option<String>,
    /// Access token.
    #[attribute(nullable = false)]
    token: Option<Sensitive<String>>,
    /// Parts of the site.
    #[attribute(block)]
    part: std::collections::BTreeMap<String, PartAttributes>,
    /// Retry settings.
    #[attribute(block)]
    retry: Option<RetryAttributes>,
}

#[derive(runtime_sdk_derive::Attributes)]
struct PartAttributes {
    /// Size in bytes.
    #[attribute(identity, alias = "bytes")]
    size: u32,
    /// Colour of the part.
    colour: Option<String>,
}

#[derive(runtime_sdk_derive::Attributes)]
struct RetryAttributes {
    /// Number of attempts.
    tries: u8,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Desired {
    parts: Vec<(String, u32)>,
    path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    title: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    token: Option<Sensitive<String>>,
}

/// Faults of the definition, for the type parameter of [`Site`]. `WHOLE` has none.
const WHOLE: u8 = 0;
const OTHER_FOOTPRINT: u8 = 1;
const OTHER_EXPORT: u8 = 2;
const HIDDEN_IN_VIEW: u8 = 3;
const READS_ALL_FOR_FOOTPRINT: u8 = 4;
const REPLACES_NULL: u8 = 5;

struct Site<const BREAK: u8>;

impl<const BREAK: u8> Definition for Site<BREAK> {
    const TYPE: &'static str = "site";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "A site.";

    type Attributes = SiteAttributes;
    type Desired = Desired;

    fn outputs() -> Vec<Output> {
        vec![Output::string("address").doc("Where it is to be found.")]
    }

    fn capabilities() -> Vec<Capability> {
        Vec::new()
    }

    fn footprint(declaration: &Parameters) -> DefinitionResult<Footprint> {
        if BREAK == READS_ALL_FOR_FOOTPRINT {
            SiteAttributes::title(declaration)?;
        }
        let parts = SiteAttributes::part(declaration)?;
        parts.iter().try_for_each(|part| PartAttributes::size(&part.parameters()).map(drop))?;
        Ok(Footprint::empty().effect(Effect::write_path(SiteAttributes::path(declaration)?)))
    }

    fn compile(declaration: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        let parts = SiteAttributes::part(declaration)?;
        let parts = parts.iter().map(|part| {
            Ok((part.required_label()?.to_owned(), PartAttributes::size(&part.parameters())?))
        });
        let title = SiteAttributes::title(declaration)?;
        let title = if BREAK == REPLACES_NULL && declaration.id().name == "it" {
            title.or(Some(String::new()))
        } else {
            title
        };
        Ok(Compiled::new(Desired {
            parts: parts.collect::<DefinitionResult<_>>()?,
            path: SiteAttributes::path(declaration)?,
            title,
            token: SiteAttributes::token(declaration)?,
        }))
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        let path = if BREAK == OTHER_FOOTPRINT { "/other" } else { desired.path.as_str() };
        Ok(Semantics::new(
            Footprint::empty().effect(Effect::write_path(path)),
            Duration::from_secs(1),
        ))
    }

    fn resolve_export(attribute: &str, declaration: &Parameters) -> DefinitionResult<Value> {
        if BREAK == OTHER_EXPORT {
            Ok("another".into())
        } else {
            SiteAttributes::export(attribute, declaration)
        }
    }

    fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
        if BREAK == HIDDEN_IN_VIEW {
            return TestedState::new(&json!({ "path": desired.path }));
        }
        TestedState::new(&json!({ "path": desired.path, "title": desired.title }))
    }
}

fn site() -> Declaration {
    Declaration::new().set("path", "/srv/site").set("title", "Hello").labelled(
        "part",
        "a",
        Declaration::new().set("size", 3),
    )
}

fn refusal(declaration: &Declaration) -> String {
    match compile::<Site<WHOLE>>(declaration, any_digest).expect_err("the declaration is refused") {
        DefinitionError::Invalid(mut all) => all.remove(0).message,
        other => panic!("{other:?}"),
    }
}

#[test]
fn valid_definition_passes_all_checks() {
    check_description::<Site<WHOLE>>();
    agree::<Site<WHOLE>>(&site());
    agree::<Site<WHOLE>>(&site().unset("title").sensitive("token", "s"));
    let desired = compile::<Site<WHOLE>>(&site(), any_digest).unwrap();
    assert_eq!(desired.parts, [("a".to_owned(), 3)]);
}

#[test]
fn invalid_declarations_never_reach_definition() {
    let invalid = [
        (site().set("colour", "red"), "unknown attribute `colour`"),
        (Declaration::new(), "`path` is missing"),
        (site().set("location", "/x"), "`location` and `path` are names of the same attribute"),
        (site().set("path", Value::Null), "`path` cannot be null"),
        (site().set("token", Value::Null), "`token` cannot be null"),
        (site().set("title", 5), "`title` has the wrong type"),
        (site().deferred("path"), "`path` must be known on the controller"),
        (site().child("other", Declaration::new()), "unknown block `other`"),
        (site().child("part", Declaration::new().set("size", 1)), "the block `part` needs a label"),
        (
            site().labelled("part", "a", Declaration::new().set("size", 1)),
            "the block `part` has a duplicate label",
        ),
        (
            site().labelled("part", "b", Declaration::new()),
            "in the block `part`: `size` is missing",
        ),
        (
            site().labelled("part", "b", Declaration::new().set("size", 1).set("bytes", 2)),
            "in the block `part`: `bytes` and `size` are names of the same attribute",
        ),
        (
            site().labelled(
                "part",
                "b",
                Declaration::new().set("size", 1).child("part", Declaration::new()),
            ),
            "the block `part` cannot contain blocks",
        ),
        (
            site().labelled("retry", "x", Declaration::new().set("tries", 1)),
            "the block `retry` cannot have a label",
        ),
        (
            site()
                .child("retry", Declaration::new().set("tries", 1))
                .child("retry", Declaration::new().set("tries", 1)),
            "duplicate block `retry`",
        ),
    ];
    for (declaration, message) in invalid {
        declaration.forget();
        assert_eq!(refusal(&declaration), message);
        assert_eq!(declaration.asked(), [""; 0], "{message}");
    }
}

#[test]
fn alias_and_name_are_one_attribute() {
    let declaration = Declaration::new().set("location", "/srv/site").labelled(
        "part",
        "a",
        Declaration::new().set("bytes", 3),
    );
    let desired = compile::<Site<WHOLE>>(&declaration, any_digest).unwrap();
    assert_eq!((desired.path.as_str(), desired.parts[0].1), ("/srv/site", 3));
    assert_eq!(export::<Site<WHOLE>>("location", &declaration).unwrap(), json!("/srv/site"));
}

#[test]
fn export_reads_only_its_attribute() {
    let declaration = site().deferred("title").labelled(
        "part",
        "b",
        Declaration::new().set("size", 1).deferred("colour"),
    );
    assert_eq!(export::<Site<WHOLE>>("path", &declaration).unwrap(), json!("/srv/site"));
    assert_eq!(declaration.asked(), ["path"]);
    assert!(matches!(
        export::<Site<WHOLE>>("title", &declaration),
        Err(DefinitionError::Parameter)
    ));
    declaration.forget();
    footprint::<Site<WHOLE>>(&declaration).unwrap();
    assert_eq!(declaration.values_read(), ["part.size", "path"]);
}

#[test]
fn definition_gets_sensitive_values_as_slots() {
    let desired = compile::<Site<WHOLE>>(&site().set("token", "hunter2"), any_digest).unwrap();
    assert_eq!(desired.token, Some(Sensitive::Slot("test.it/token".into())));
    assert!(!format!("{desired:?}").contains("hunter2"));
}

/// Returns the message with which `check` panics.
fn panics(check: impl FnOnce() + std::panic::UnwindSafe) -> String {
    let panic = std::panic::catch_unwind(check).expect_err("it panics");
    panic
        .downcast_ref::<String>()
        .cloned()
        .or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()))
        .unwrap()
}

#[test]
fn agree_detects_inconsistent_functions() {
    assert!(
        panics(|| drop(agree::<Site<OTHER_FOOTPRINT>>(&site())))
            .contains("return different footprints")
    );
    assert!(
        panics(|| drop(agree::<Site<OTHER_EXPORT>>(&site())))
            .contains("differs from the test view")
    );
    assert!(
        panics(|| drop(agree::<Site<HIDDEN_IN_VIEW>>(&site())))
            .contains("`title` is not in the test view")
    );
    assert!(
        panics(|| drop(agree::<Site<READS_ALL_FOR_FOOTPRINT>>(&site())))
            .contains("reads only identity attributes")
    );
    assert!(
        panics(|| drop(agree::<Site<REPLACES_NULL>>(&site().unset("title"))))
            .contains("differs from the test view")
    );
}

/// A type with manual descriptors. `WHICH` selects a faulty set of attributes.
struct ManualType<const WHICH: usize>;

impl<const WHICH: usize> Definition for ManualType<WHICH> {
    const TYPE: &'static str = "described";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "A type.";

    type Attributes = ();
    type Desired = ();

    fn attributes() -> Vec<Attribute> {
        let path = || Attribute::string("path").doc("A path.");
        let wrong: [Vec<Attribute>; 8] = [
            vec![path(), path()],
            vec![path(), Attribute::string("other").alias("path").doc("Another.")],
            vec![Attribute::string("Path").doc("A path.")],
            vec![Attribute::string("path")],
            vec![Attribute::integer("path").default_value("x").doc("A path.")],
            vec![path().identity().sensitive()],
            vec![path(), Attribute::string("checksum").checksum_of("path").doc("A checksum.")],
            vec![Attribute::string("ensure").doc("Without words.")],
        ];
        wrong[WHICH].clone()
    }

    fn capabilities() -> Vec<Capability> {
        Vec::new()
    }

    fn footprint(_: &Parameters) -> DefinitionResult<Footprint> {
        Ok(Footprint::empty())
    }

    fn compile(_: &Parameters) -> DefinitionResult<Compiled<()>> {
        Ok(Compiled::new(()))
    }

    fn validate(_: &()) -> DefinitionResult<Semantics> {
        Ok(Semantics::new(Footprint::empty(), Duration::from_secs(1)))
    }

    fn test_view(_: &()) -> DefinitionResult<TestedState> {
        TestedState::new(&json!({}))
    }
}

#[test]
fn check_description_detects_faulty_descriptors() {
    assert!(panics(check_description::<ManualType<0>>).contains("duplicate name `path`"));
    assert!(panics(check_description::<ManualType<1>>).contains("duplicate name `path`"));
    assert!(
        panics(check_description::<ManualType<2>>).contains("`Path` is not a valid attribute name")
    );
    assert!(panics(check_description::<ManualType<3>>).contains("`path` has no documentation"));
    assert!(
        panics(check_description::<ManualType<4>>)
            .contains("the default of `path` has the wrong type")
    );
    assert!(
        panics(check_description::<ManualType<5>>)
            .contains("`path` identifies the object and cannot be sensitive")
    );
    assert!(
        panics(check_description::<ManualType<6>>)
            .contains("`checksum` must be plain text and the checksum of")
    );
    assert!(
        panics(check_description::<ManualType<7>>)
            .contains("`ensure` needs both an attribute and a vocabulary")
    );
}
