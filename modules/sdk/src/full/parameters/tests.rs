use serde_json::json;

use super::*;
use crate::testing::Declaration;

#[test]
fn values_are_read_by_type() {
    let declaration =
        Declaration::new().set("a", "x").set("b", 3).set("c", true).set("d", json!(["y"]));
    let declaration = declaration.parameters();
    assert_eq!(declaration.string("a").unwrap().as_deref(), Some("x"));
    assert_eq!(declaration.integer("b").unwrap(), Some(3));
    assert_eq!(declaration.boolean("c").unwrap(), Some(true));
    assert_eq!(declaration.read::<Vec<String>>("d").unwrap(), Some(vec!["y".to_owned()]));
    assert_eq!(declaration.string("e").unwrap(), None);
    assert!(declaration.has("a").unwrap() && !declaration.has("e").unwrap());
}

fn message(error: DefinitionError) -> (String, String) {
    match error {
        DefinitionError::Invalid(diagnostic) => {
            (diagnostic[0].attribute.clone().unwrap(), diagnostic[0].message.clone())
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn errors_name_attribute() {
    let declaration = Declaration::new().set("a", 1).sensitive("b", "0");
    let declaration = declaration.parameters();
    assert_eq!(
        message(declaration.string("a").unwrap_err()),
        ("a".into(), "`a` has the wrong type".into())
    );
    assert_eq!(
        message(declaration.string("b").unwrap_err()),
        ("b".into(), "`b` cannot be sensitive".into())
    );
    assert_eq!(
        message(declaration.required::<String>("c").unwrap_err()),
        ("c".into(), "`c` is missing".into())
    );
}

#[test]
fn deferred_value_returns_parameter_error() {
    let declaration = Declaration::new().deferred("a");
    assert!(matches!(declaration.parameters().string("a"), Err(DefinitionError::Parameter)));
    assert!(matches!(declaration.parameters().has("a"), Err(DefinitionError::Parameter)));
}

#[test]
fn child_blocks_keep_order_and_labels() {
    let declaration = Declaration::new()
        .labelled("vhost", "www", Declaration::new().set("port", 80))
        .labelled("vhost", "api", Declaration::new().set("port", 81).deferred("root"));
    let parameters = declaration.parameters();
    let children = parameters.children("vhost").unwrap();
    let labels: Vec<_> = children.iter().map(|child| child.required_label().unwrap()).collect();
    assert_eq!(labels, ["www", "api"]);
    assert_eq!(declaration.asked(), [""; 0]);
    assert_eq!(children[1].parameters().integer("port").unwrap(), Some(81));
    assert_eq!(declaration.asked(), ["vhost.port"]);
    assert!(parameters.children("other").unwrap().is_empty());
}

#[test]
fn errors_name_child_block() {
    let declaration = Declaration::new()
        .labelled("vhost", "www", Declaration::new().set("port", "x"))
        .child("rule", Declaration::new())
        .child("rule", Declaration::new());
    let declaration = declaration.parameters();
    let vhosts = declaration.children("vhost").unwrap();
    let refusal = message(vhosts[0].parameters().integer("port").unwrap_err());
    assert_eq!(
        refusal,
        ("vhost".into(), "in the block `vhost \"www\"`: `port` has the wrong type".into())
    );
    let rules = declaration.children("rule").unwrap();
    let refusal =
        |at: usize| message(rules[at].parameters().required::<String>("to").unwrap_err()).1;
    assert_eq!(refusal(0), "in the block `rule`: `to` is missing");
    assert_eq!(refusal(1), "in the block `rule`, number 2: `to` is missing");
    assert_eq!(rules[0].label(), None);
    assert!(matches!(rules[0].required_label(), Err(DefinitionError::Other(_))));
}

#[test]
fn single_block_rejects_duplicates() {
    let declaration = Declaration::new()
        .child("retry", Declaration::new())
        .child("twice", Declaration::new())
        .child("twice", Declaration::new());
    let declaration = declaration.parameters();
    assert!(
        declaration.child("retry").unwrap().is_some()
            && declaration.child("none").unwrap().is_none()
    );
    assert_eq!(
        message(declaration.child("twice").err().unwrap()),
        ("twice".into(), "duplicate block `twice`".into())
    );
    assert_eq!(
        message(declaration.required_child("none").err().unwrap()),
        ("none".into(), "the block `none` is missing".into())
    );
}
