use std::collections::BTreeMap;

use serde_json::json;

use super::*;
use crate::testing::Declaration;
use crate::{Presence, ResourceId, Sensitive, Type};

#[derive(runtime_sdk_derive::Attributes)]
struct Server {
    /// The address it listens on.
    #[attribute(identity, exported, alias = "listen")]
    address: String,
    /// Whether it is there.
    #[attribute(ensure, identity, exported)]
    ensure: Presence,
    /// How many workers.
    #[attribute(default = 4, exported)]
    workers: u8,
    /// The kind of it. A name that Rust does not take as it is.
    r#type: Option<String>,
    /// A secret.
    token: Option<Sensitive<String>>,
    /// A value that may be secret.
    #[attribute(sensitive = false)]
    greeting: Option<Sensitive<String>>,
    /// Environment.
    #[attribute(exported)]
    environment: Option<BTreeMap<String, Vec<String>>>,
    /// Who owns it.
    #[attribute(name = "owner", nullable = false)]
    owned_by: Option<ResourceId>,
    /// How often to try.
    #[attribute(block)]
    retry: Option<Retry>,
    /// What it logs.
    #[attribute(block)]
    log: Log,
    /// Rules, in order.
    #[attribute(block, required)]
    rule: Vec<Rule>,
    /// Virtual hosts.
    #[attribute(block)]
    vhost: BTreeMap<String, Rule>,
}

#[derive(Debug, PartialEq, runtime_sdk_derive::Attributes)]
struct Retry {
    /// Number of attempts.
    #[attribute(default = 3)]
    tries: u32,
}

#[derive(runtime_sdk_derive::Attributes)]
struct Log {
    /// Log level.
    level: String,
}

#[derive(runtime_sdk_derive::Attributes)]
struct Rule {
    /// Source address.
    from: String,
}

fn written() -> Declaration {
    Declaration::new()
        .set("address", "[::]:80")
        .child("log", Declaration::new().set("level", "info"))
        .child("rule", Declaration::new().set("from", "a"))
        .child("rule", Declaration::new().set("from", "b"))
        .labelled("vhost", "www", Declaration::new().set("from", "c"))
}

#[test]
fn fields_become_descriptors() {
    let attributes = Server::attributes();
    let names: Vec<&str> = attributes.iter().map(Attribute::name).collect();
    assert_eq!(
        names,
        ["address", "ensure", "workers", "type", "token", "greeting", "environment", "owner"]
    );
    let expected = Attribute::string("address").alias("listen").required().identity().exported();
    assert_eq!(attributes[0], expected.doc("The address it listens on."));
    assert_eq!(
        attributes[1],
        Attribute::ensure::<Presence>().identity().exported().doc("Whether it is there.")
    );
    assert_eq!(
        attributes[2],
        Attribute::integer("workers")
            .nullable()
            .default_value(4)
            .exported()
            .doc("How many workers.")
    );
    assert_eq!(
        attributes[3],
        Attribute::string("type")
            .nullable()
            .doc("The kind of it. A name that Rust does not take as it is.")
    );
    assert_eq!(attributes[4], Attribute::string("token").nullable().sensitive().doc("A secret."));
    assert_eq!(
        attributes[5],
        Attribute::string("greeting").nullable().doc("A value that may be secret.")
    );
    let map = Type::Map(Box::new(Type::List(Box::new(Type::String))));
    assert_eq!(
        attributes[6],
        Attribute::new("environment", map).nullable().exported().doc("Environment.")
    );
    assert_eq!(attributes[7], Attribute::new("owner", Type::Resource).doc("Who owns it."));
    assert_eq!(Server::ensure_vocabulary(), Some(<Presence as crate::Ensure>::vocabulary()));
}

#[test]
fn fields_with_structs_become_blocks() {
    let blocks = Server::blocks();
    assert_eq!(
        blocks[0],
        Block::single("retry").attributes(Retry::attributes()).doc("How often to try.")
    );
    assert_eq!(
        blocks[1],
        Block::single("log").required().attributes(Log::attributes()).doc("What it logs.")
    );
    assert_eq!(
        blocks[2],
        Block::repeated("rule").required().attributes(Rule::attributes()).doc("Rules, in order.")
    );
    assert_eq!(
        blocks[3],
        Block::labelled("vhost").attributes(Rule::attributes()).doc("Virtual hosts.")
    );
}

#[test]
fn field_reader_reads_one_attribute() {
    let declaration = written().deferred("greeting").sensitive("token", "s");
    assert_eq!(Server::address(&declaration.parameters()).unwrap(), "[::]:80");
    assert_eq!(declaration.asked(), ["address"]);
    assert_eq!(Server::workers(&declaration.parameters()).unwrap(), 4);
    assert_eq!(
        Server::token(&declaration.parameters()).unwrap(),
        Some(Sensitive::Slot("s".into()))
    );
    assert_eq!(Server::r#type(&declaration.parameters()).unwrap(), None);
    assert!(matches!(Server::greeting(&declaration.parameters()), Err(DefinitionError::Parameter)));
    assert_eq!(declaration.asked(), ["address", "greeting", "token", "type", "workers"]);
}

#[test]
fn blocks_are_read_lazily() {
    let declaration = written();
    let parameters = declaration.parameters();
    assert!(Server::retry(&parameters).unwrap().is_none());
    let rules = Server::rule(&parameters).unwrap();
    assert_eq!(declaration.asked(), [""; 0]);
    assert_eq!(Rule::from(&rules[1].parameters()).unwrap(), "b");
    assert_eq!(Server::vhost(&parameters).unwrap()[0].label(), Some("www"));
    assert_eq!(declaration.asked(), ["rule.from"]);
}

#[test]
fn read_returns_all_fields() {
    let declaration = written()
        .child("retry", Declaration::new())
        .set("owner", "user.web")
        .set("environment", json!({"A": ["b"]}));
    let read = <Server as Attributes>::read(&declaration.parameters()).unwrap();
    assert_eq!(
        (read.ensure, read.workers, read.retry),
        (Presence::Present, 4, Some(Retry { tries: 3 }))
    );
    assert_eq!(read.log.level, "info");
    assert_eq!(read.rule.iter().map(|rule| rule.from.as_str()).collect::<Vec<_>>(), ["a", "b"]);
    assert_eq!(read.vhost["www"].from, "c");
    assert_eq!(read.owned_by.unwrap().to_string(), "user.web");
    assert_eq!(read.environment.unwrap()["A"], ["b"]);
}

#[test]
fn export_returns_only_exported_fields() {
    let declaration = written().deferred("environment");
    let export = |name: &str| <Server as Attributes>::export(name, &declaration.parameters());
    assert_eq!(export("workers").unwrap(), json!(4));
    assert_eq!(export("ensure").unwrap(), json!("present"));
    assert!(matches!(export("environment"), Err(DefinitionError::Parameter)));
    assert!(matches!(export("token"), Err(DefinitionError::Unsupported(_))));
    assert!(matches!(export("rule"), Err(DefinitionError::Unsupported(_))));
    assert_eq!(declaration.asked(), ["ensure", "environment", "workers"]);
    assert_eq!(
        <Server as Attributes>::export("environment", &written().parameters()).unwrap(),
        Value::Null
    );
}

#[test]
fn errors_name_attribute_without_value() {
    let declaration = written().set("workers", 1000).set("type", 5).set("owner", "hunter2");
    let declaration = declaration.parameters();
    let refusals = [
        (Server::workers(&declaration).map(|_| ()), "`workers` is out of range"),
        (Server::r#type(&declaration).map(|_| ()), "`type` has the wrong type"),
        (Server::owned_by(&declaration).map(|_| ()), "`owner` has the wrong type"),
        (Server::address(&Declaration::new().parameters()).map(|_| ()), "`address` is missing"),
    ];
    for (result, message) in refusals {
        assert!(
            matches!(&result, Err(DefinitionError::Invalid(diagnostic)) if diagnostic[0].message == message),
            "{result:?}"
        );
    }
}

#[test]
fn null_equals_omitted_attribute() {
    let declaration = written().set("workers", Value::Null).set("type", Value::Null);
    assert_eq!(Server::workers(&declaration.parameters()).unwrap(), 4);
    assert_eq!(Server::r#type(&declaration.parameters()).unwrap(), None);
}
