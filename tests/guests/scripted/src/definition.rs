//! The pure half. The desired state has the attributes as they are, and the name of the asset.

use serde_json::{Value, json};

use crate::Scripted;
use crate::bindings::exports::runtime::module::content;
use crate::bindings::exports::runtime::module::definition::{
    self, Compiled, Description, Facilities, RecordSelectors, Semantics,
};
use crate::bindings::runtime::module::descriptors::{
    AssetRequest, AssetSource, Attribute, AttributeFlags, Capability, DefinitionError,
};
use crate::bindings::runtime::module::parameters;
use crate::bindings::runtime::module::types::{Footprint, ResourceId};
use crate::script::{answer, with_bytes};

/// Interface, scope and actions of each request. The module asks for everything, so that only policy and effects stop it.
const REQUESTS: [(&str, &str, &[&str]); 10] = [
    ("files", "/**", &["read", "write", "chown"]),
    ("facts", "*", &["read"]),
    ("accounts", "*", &["read", "create", "modify", "delete", "join", "kill"]),
    (
        "packages",
        "*",
        &[
            "read",
            "install",
            "upgrade",
            "downgrade",
            "remove",
            "purge",
            "hold",
            "unhold",
            "refresh-index",
        ],
    ),
    (
        "systemd",
        "*",
        &[
            "read",
            "start",
            "stop",
            "restart",
            "reload",
            "reset-failed",
            "enable",
            "disable",
            "mask",
            "unmask",
            "daemon-reload",
        ],
    ),
    ("processes", "*", &["query", "run", "check", "connect"]),
    ("kernel", "*", &["read", "write"]),
    ("disks", "*", &["read", "format"]),
    ("http", "*", &["read", "change"]),
    ("secrets", "*", &["plain", "scram-sha-256", "header http://127.0.0.1:8080"]),
];

fn read(attribute: &str) -> Result<Value, DefinitionError> {
    let text = parameters::read(attribute).map_err(|_| DefinitionError::Parameter)?;
    Ok(text.map_or(Value::Null, |text| parse(&text)))
}

fn parse(text: &str) -> Value {
    serde_json::from_str(text).expect("the text is JSON")
}

/// An entry without `actions` is a claim.
fn footprint(effects: &Value) -> Footprint {
    let entries = with_bytes(parse(effects.as_str().expect("`effects` is a string")));
    let entries = entries.as_array().expect("a list").iter().cloned();
    let (effects, claims): (Vec<Value>, Vec<Value>) =
        entries.partition(|entry| entry.get("actions").is_some());
    Footprint {
        claims: serde_json::from_value(claims.into()).expect("a list of claims"),
        effects: serde_json::from_value(effects.into()).expect("a list of effects"),
        affected_paths: Vec::new(),
    }
}

impl definition::Guest for Scripted {
    fn describe() -> Description {
        let attribute = |name: &str, attribute_flags, doc: &str| Attribute {
            name: name.into(),
            aliases: Vec::new(),
            type_json: "\"string\"".into(),
            attribute_flags,
            role: None,
            default_json: None,
            checksum_of: None,
            deprecated: None,
            doc: doc.into(),
            more: Vec::new(),
        };
        let capabilities = REQUESTS.iter().flat_map(|(interface, scope, actions)| {
            actions.iter().map(|action| Capability {
                interface_name: (*interface).into(),
                action: (*action).into(),
                scope: (*scope).into(),
                program: None,
                reason: "to try it".into(),
                more: Vec::new(),
            })
        });

        Description {
            type_name: "scripted".into(),
            schema_version: 1,
            summary: "Makes the host calls of a script.".into(),
            attributes: vec![
                attribute(
                    "effects",
                    AttributeFlags::REQUIRED | AttributeFlags::IDENTITY,
                    "The effects, as JSON.",
                ),
                attribute("calls", AttributeFlags::NULLABLE, "The calls, as JSON."),
                attribute(
                    "answers",
                    AttributeFlags::NULLABLE,
                    "`access`, `planned` and `validation` for the answers of the module, as JSON.",
                ),
                attribute(
                    "ensure",
                    AttributeFlags::NULLABLE,
                    "Whether the change creates or deletes.",
                ),
                attribute(
                    "archive",
                    AttributeFlags::NULLABLE | AttributeFlags::SOURCE,
                    "The file that becomes the asset.",
                ),
                attribute(
                    "digests",
                    AttributeFlags::NULLABLE,
                    "Digests of files that the module must not learn.",
                ),
                attribute(
                    "secret",
                    AttributeFlags::NULLABLE | AttributeFlags::SENSITIVE,
                    "A secret for the calls.",
                ),
            ],
            blocks: Vec::new(),
            outputs: Vec::new(),
            ensure: Some(definition::EnsureVocabulary {
                values: vec![
                    ("present".into(), "It exists.".into()),
                    ("absent".into(), "It is gone.".into()),
                ],
                aliases: Vec::new(),
                default_value: None,
            }),
            capabilities: capabilities.collect(),
            selectors: RecordSelectors {
                equality: Vec::new(),
                replace: Vec::new(),
                replace_when: Vec::new(),
                configuration: Vec::new(),
                drift: Vec::new(),
                stable_id: None,
            },
            has_providers: false,
            holds_data: false,
            more: Vec::new(),
        }
    }

    fn identity(_: ResourceId) -> Result<Footprint, DefinitionError> {
        Ok(footprint(&read("effects")?))
    }

    fn compile(_: ResourceId) -> Result<Compiled, DefinitionError> {
        let mut desired = json!({});
        for attribute in ["effects", "calls", "answers", "digests", "secret", "ensure"] {
            desired[attribute] = read(attribute)?;
        }

        let archive = read("archive")?.as_str().map(|path| AssetRequest {
            slot: "asset".into(),
            source: AssetSource::Local(path.into()),
            checksum: None,
            checksum_error: None,
            attribute: "archive".into(),
        });
        Ok(Compiled {
            desired: desired.to_string(),
            assets: archive.into_iter().collect(),
            warnings: Vec::new(),
        })
    }

    fn validate(desired: String) -> Result<Semantics, DefinitionError> {
        let desired = parse(&desired);
        Ok(Semantics {
            capabilities: vec!["processes.undo".into()],
            assets: desired["asset"].as_str().map(str::to_owned).into_iter().collect(),
            sensitive: false,
            footprint: footprint(&desired["effects"]),
            accepts_refresh: true,
            only_refreshed: false,
            timeout_ms: 86_400_000,
            prerequisites: Vec::new(),
            queries: Vec::new(),
            runs: Vec::new(),
            needs: Facilities::empty(),
            access: answer(&desired, "access"),
            command_effect: None,
            may_end_login: false,
            more: Vec::new(),
        })
    }
}

impl content::Guest for Scripted {
    fn assign_asset(
        desired: String,
        slot: String,
        asset: String,
    ) -> Result<String, DefinitionError> {
        let mut desired = parse(&desired);
        desired[slot] = asset.into();
        Ok(desired.to_string())
    }
}
