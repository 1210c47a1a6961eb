//! Checks that the functions of a definition agree about one declaration.

use std::collections::BTreeMap;

use serde_json::Value;

use super::declaration::DeclaredValue;
use super::{Declaration, any_digest, compile, export, footprint};
use crate::{Attribute, Definition, DefinitionError, Semantics, json};

/// Compiles a valid declaration, and checks that the functions of the definition agree about it:
///
/// - Compiling again returns the same bytes. So do aliases of attributes, and null for attributes
///   that may be omitted.
/// - The desired state can be read from its JSON, but not with an additional field.
/// - `validate` accepts the desired state, and returns the footprint that the identity attributes
///   produced.
/// - The test view contains only declared attributes, and each exported attribute has the value in
///   the test view.
///
/// # Panics
///
/// If a function rejects its input, or two results differ.
pub fn agree<T: Definition>(declaration: &Declaration) -> Semantics {
    let text = desired::<T>(declaration);
    assert_eq!(
        desired::<T>(declaration),
        text,
        "`compile` returns different states for the same declaration"
    );
    check_strict::<T>(&text);
    let state: T::Desired =
        json::parse_canonical(&text).expect("the desired state can be read from its JSON");
    let semantics = T::validate(&state).expect("`validate` accepts the result of `compile`");
    let footprint =
        footprint::<T>(declaration).expect("`footprint` reads only identity attributes");
    assert_eq!(
        semantics.footprint.clone(),
        footprint,
        "`validate` and `footprint` return different footprints"
    );
    check_spellings::<T>(declaration, &text);
    check_view::<T>(declaration, &state);
    semantics
}

fn desired<T: Definition>(declaration: &Declaration) -> String {
    let desired = compile::<T>(declaration, any_digest).expect("`compile` accepts the declaration");
    json::canonical(&desired).expect("the desired state has a canonical form")
}

fn check_strict<T: Definition>(text: &str) {
    let mut value: Value = json::parse(text).expect("the desired state is JSON");
    if let Some(fields) = value.as_object_mut() {
        fields.insert("unknown field".into(), true.into());
        let text =
            json::canonical(&value).expect("the state with an unknown field has a canonical form");
        let is_taken = json::parse_canonical::<T::Desired>(&text).is_ok();
        assert!(
            !is_taken,
            "the desired state accepts unknown fields: add `#[serde(deny_unknown_fields)]` to its type"
        );
    }
}

/// Checks that other spellings of the same declaration compile to the same state.
fn check_spellings<T: Definition>(declaration: &Declaration, text: &str) {
    for attribute in T::attributes() {
        let name = attribute.name();
        let is_set = attribute.spellings().any(|spelling| declaration.written(spelling).is_some());
        if !is_set && attribute.is_nullable() {
            assert_eq!(
                desired::<T>(&declaration.clone().set(name, Value::Null)),
                text,
                "null for `{name}` differs from omitting it"
            );
        }
        if let Some(DeclaredValue::Value(value)) = declaration.written(name) {
            for alias in attribute.spellings().filter(|alias| *alias != name) {
                let respelled = declaration.clone().unset(name).set(alias, value.clone());
                assert_eq!(
                    desired::<T>(&respelled),
                    text,
                    "the alias `{alias}` gives another state than `{name}`"
                );
            }
        }
    }
}

fn check_view<T: Definition>(declaration: &Declaration, state: &T::Desired) {
    let view = T::test_view(state).expect("the desired state has a test view");
    let view: BTreeMap<String, Value> =
        json::parse_canonical(&view.attributes).expect("the test view is canonical JSON");
    let attributes = T::attributes();
    let blocks = T::blocks();
    let is_attribute = |name: &str| attributes.iter().any(|attribute| attribute.name() == name);
    let undeclared = view.keys().find(|name| {
        !is_attribute(name) && !blocks.iter().any(|block| block.name() == name.as_str())
    });
    assert_eq!(undeclared, None, "the test view contains an undeclared attribute");
    for attribute in attributes.iter().filter(|attribute| attribute.is_exported()) {
        let view_value = view.get(attribute.name());
        let Some(view_value) = view_value else {
            panic!("the exported attribute `{}` is not in the test view", attribute.name())
        };
        for spelling in attribute.spellings() {
            check_export::<T>(declaration, attribute, spelling, view_value);
        }
    }
}

fn check_export<T: Definition>(
    declaration: &Declaration,
    attribute: &Attribute,
    spelling: &str,
    view_value: &Value,
) {
    match export::<T>(spelling, declaration) {
        Ok(exported) => assert_eq!(
            exported, *view_value,
            "the exported value of `{spelling}` differs from the test view"
        ),
        // Only the node knows an unmanaged state, so `ensure` has no value to export.
        Err(DefinitionError::Invalid(_))
            if attribute.name() == "ensure" && view_value.is_null() => {}
        Err(error) => panic!("cannot export `{spelling}`: {error:?}"),
    }
}
