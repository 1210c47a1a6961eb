//! The pure half.

use std::collections::BTreeMap;
use std::time::Duration;

use runtime_sdk::bindings::exports::runtime::module;
use runtime_sdk::bindings::exports::runtime::module::definition::{Compiled, Description, Guest};
use runtime_sdk::{
    Asset, AssetRequest, AssetSource, Child, Context, DefinitionError, DefinitionResult,
    Diagnostic, Edge, Footprint, NodeResult, Parameters, Prior, RecordedState, ResourceId,
    Semantics, TestedState, json,
};
use serde_json::json as value;

use crate::AllTypes;
use crate::description::{SETTINGS, describe};
use crate::desired::{Desired, Ensure, Retry, Rule, Vhost, footprint};

impl Guest for AllTypes {
    fn describe() -> Description {
        describe()
    }

    fn identity(id: ResourceId) -> DefinitionResult<Footprint> {
        let path: String = Parameters::from_host(&id).required("path")?;
        let mut hosts = Vec::new();
        for child in Parameters::from_host(&id).children("vhost")? {
            hosts.push((label(&child), child.parameters().string("root")?));
        }
        Ok(footprint(&path, hosts.iter().map(|(label, root)| (label.as_str(), root.as_deref()))))
    }

    fn compile(id: ResourceId) -> DefinitionResult<Compiled> {
        let own = Parameters::from_host(&id);
        throw_away(&own);
        let mut assets = Vec::new();
        let mut settings = BTreeMap::new();
        for name in SETTINGS {
            settings.extend(own.value(name)?.map(|value| (name.to_owned(), value)));
        }
        let mut desired = Desired {
            path: own.required("path")?,
            ensure: ensure(&own)?,
            content: asset(&own, "", "content", &mut assets)?,
            settings,
            retry: None,
            rules: Vec::new(),
            vhosts: Vec::new(),
        };
        for child in Parameters::from_host(&id).children("retry")? {
            let part = child.parameters();
            desired.retry =
                Some(Retry { tries: part.required("tries")?, wait: part.string("wait")? });
        }
        for child in Parameters::from_host(&id).children("rule")? {
            let part = child.parameters();
            desired
                .rules
                .push(Rule { action: part.required("action")?, matched: part.value("match")? });
        }
        for (place, child) in Parameters::from_host(&id).children("vhost")?.iter().enumerate() {
            desired.vhosts.push(vhost(place, child, &mut assets)?);
        }
        Ok(Compiled { desired: json::canonical(&desired)?, assets, warnings: Vec::new() })
    }

    fn validate(text: String) -> DefinitionResult<Semantics> {
        let desired = Desired::parse(&text)?;
        if let Some(name) = desired.settings.keys().find(|name| !SETTINGS.contains(&name.as_str()))
        {
            return Err(Diagnostic::new(format!("`{name}` is not one of its attributes")).into());
        }
        if desired.retry.as_ref().is_some_and(|retry| retry.tries < 1) {
            return Err(Diagnostic::at("retry[0].tries", "it must be tried at least once").into());
        }
        for (place, vhost) in desired.vhosts.iter().enumerate() {
            if vhost.port.is_some_and(|port| !(1..=65_535).contains(&port)) {
                return Err(Diagnostic::at(
                    &format!("vhost[{place}].port"),
                    "a port is from 1 to 65535",
                )
                .into());
            }
        }
        let semantics = Semantics::new(desired.footprint(), Duration::from_secs(5));
        let semantics = semantics.capability("files.read").capability("files.write");
        let names = desired
            .assets()
            .map(|asset| asset.name().ok_or_else(|| Diagnostic::new("an asset is not assigned")));
        names
            .collect::<Result<Vec<&str>, _>>()
            .map(|names| names.into_iter().fold(semantics, Semantics::asset))
            .map_err(Into::into)
    }
}

impl module::content::Guest for AllTypes {
    fn assign_asset(desired: String, slot: String, asset: String) -> DefinitionResult<String> {
        let mut desired = Desired::parse(&desired)?;
        let place = slot
            .strip_prefix("vhost[")
            .and_then(|rest| rest.strip_suffix("].page")?.parse::<usize>().ok());
        let found = match place {
            Some(place) => desired.vhosts.get_mut(place).and_then(|vhost| vhost.page.as_mut()),
            None => {
                if slot == "content" {
                    desired.content.as_mut()
                } else {
                    None
                }
            }
        };
        let found = found
            .ok_or_else(|| DefinitionError::Other("no asset was asked for in this slot".into()))?;
        found.assign(asset);
        Ok(json::canonical(&desired)?)
    }
}

impl module::orders::Guest for AllTypes {
    fn relationships(_id: ResourceId, desired: Option<String>) -> DefinitionResult<Vec<Edge>> {
        desired.map(|desired| Desired::parse(&desired)).transpose().map(|_| Vec::new())
    }
}

impl module::exports::Guest for AllTypes {
    fn resolve_export(id: ResourceId, attribute: String) -> DefinitionResult<String> {
        let own = Parameters::from_host(&id);
        let exported = match attribute.as_str() {
            "path" => own.value("path")?,
            "content" => own.value("content")?,
            "ensure" => Some(value!(ensure(&own)?)),
            "level" => {
                throw_away(&own);
                Some(own.value("level")?.unwrap_or_else(|| value!("low")))
            }
            _ => {
                return Err(DefinitionError::Unsupported("it exports nothing of this name".into()));
            }
        };
        Ok(json::canonical(&exported)?)
    }
}

impl module::test_view::Guest for AllTypes {
    fn test_view(text: String) -> DefinitionResult<TestedState> {
        let desired = Desired::parse(&text)?;
        let mut attributes = desired.settings.clone();
        attributes.insert("path".into(), value!(desired.path));
        attributes.insert("ensure".into(), value!(desired.ensure));
        let content = desired.content.as_ref().and_then(Asset::name).map(str::to_owned);
        Ok(TestedState { attributes: json::canonical(&attributes)?, content })
    }
}

impl module::removal::Guest for AllTypes {
    fn absent_state(_: String, _: Vec<String>) -> DefinitionResult<String> {
        Err(DefinitionError::Unsupported("the host derives the state".into()))
    }
}

impl module::records::Guest for AllTypes {
    fn migrate(_from_version: u32, _recorded: RecordedState) -> DefinitionResult<RecordedState> {
        Err(no_such("migration"))
    }

    fn equal(_attribute: String, _left: String, _right: String) -> DefinitionResult<bool> {
        Err(no_such("equality"))
    }

    fn must_replace(
        _attribute: String,
        _prior: String,
        _desired: String,
    ) -> DefinitionResult<bool> {
        Err(no_such("replacement"))
    }

    fn must_replace_on_drift(
        _output: String,
        _recorded: String,
        _observed: String,
    ) -> DefinitionResult<bool> {
        Err(no_such("drift"))
    }

    fn read(prior: Prior, context: Context) -> NodeResult<Option<String>> {
        crate::lifecycle::read(prior, context)
    }
}

fn no_such(what: &str) -> DefinitionError {
    DefinitionError::Unsupported(format!("`all_types` has no {what}"))
}

fn label(child: &Child) -> String {
    child.label().unwrap_or_default().to_owned()
}

/// Reads an attribute and ignores both its value and any error.
fn throw_away(own: &Parameters) {
    drop(own.value("ignored"));
}

fn ensure(own: &Parameters) -> DefinitionResult<Ensure> {
    Ok(match own.string("ensure")?.as_deref() {
        Some("absent") => Ensure::Absent,
        _ => Ensure::Present,
    })
}

fn vhost(place: usize, child: &Child, assets: &mut Vec<AssetRequest>) -> DefinitionResult<Vhost> {
    let part = child.parameters();
    Ok(Vhost {
        label: label(child),
        root: part.string("root")?,
        page: asset(&part, &format!("vhost[{place}]."), "page", assets)?,
        port: part.integer("port")?,
        peer: part.string("peer")?,
    })
}

/// Requests the text of the attribute `name`, or the file in `source`. `within` is the path prefix
/// of both attributes.
fn asset(
    part: &Parameters,
    within: &str,
    name: &str,
    assets: &mut Vec<AssetRequest>,
) -> DefinitionResult<Option<Asset>> {
    let slot = format!("{within}{name}");
    let (source, attribute) = match (part.string("source")?, part.has(name)?) {
        (Some(_), true) => {
            return Err(Diagnostic::at(
                &slot,
                format!("`{name}` and `source` are two ways to say one thing"),
            )
            .into());
        }
        (Some(path), false) => (AssetSource::Local(path), format!("{within}source")),
        (None, true) => (AssetSource::Parameter(slot.clone()), slot.clone()),
        (None, false) => return Ok(None),
    };
    assets.push(AssetRequest { slot, source, checksum: None, checksum_error: None, attribute });
    Ok(Some(Asset::pending()))
}
