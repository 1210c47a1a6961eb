//! Converts between the generated types of the contract and ours. Checks, truncates and escapes
//! every text and list from a guest.
use host_access::text::{escape, truncate};
use host_access::{ANY, Domain, HOME_QUALIFIER, MAX_ARGUMENTS, PATH, SECRET};
use host_functions::bindings::runtime::host::results::Diagnostic;
use host_functions::bindings::runtime::host::types::{Text, TextPart};
use host_functions::contract::Extensible as _;
use runtime_model::asset::AssetRef;
use runtime_model::attribute_path::AttributePath;
use runtime_model::canonical;
use runtime_model::canonical::{CanonicalJson, CanonicalJsonError};
use runtime_model::catalog::{
    ALL_PARTS_QUALIFIER, Access, AccessKind, Claim, CommandEffect, DIRECTORY_QUALIFIER,
    DeclaredProgram, EXCLUSIVE_QUALIFIER, EdgeReason, Effect, Footprint, MAX_TIMEOUT_MS,
    PARALLEL_QUALIFIER, PERMISSIONS_QUALIFIER, REST_QUALIFIER, Semantics, VALUE_QUALIFIER_PREFIX,
};
use runtime_model::description::{
    Attribute, AttributeType, Block, BlockKind, Capability, Description, Ensure, Output,
    ProgramRequest, Role, Selectors,
};
use runtime_model::digest::AssetDigest;
use runtime_model::ids::{ResourceId, TypeName};
use runtime_model::key::Key;
use runtime_model::rehearsal::Facility;
use runtime_model::review::DeclaredImpact;
use serde_json::Value as Json;

use super::bindings::exports::runtime::module::{definition as wit, orders, records, test_view};
use super::bindings::runtime::module::catalog_view::Peer as WitPeer;
use super::bindings::runtime::module::{descriptors, types as wit_types};
use super::contract::{
    AssetRequest, CompiledDeclaration, DerivedEdge, Peer, RecordedState, RequestedContent,
    TestedState, ValidatedState,
};
use super::error::{DefinitionError, ModuleDiagnostic};

/// Maximum size of JSON text from a guest, in bytes.
const MAX_JSON_BYTES: usize = 4 << 20;

/// Maximum nesting depth of JSON from a guest.
const MAX_JSON_DEPTH: usize = 64;

/// Maximum length of a guest's message, in characters. Longer ones are truncated.
const MAX_MESSAGE_CHARS: usize = 1_024;

/// Maximum number of items in a list from a guest.
const MAX_LIST_ITEMS: usize = 1_024;

/// Maximum number of assets with the content of one attribute.
const MAX_ASSETS_OF_ATTRIBUTE: usize = 2;

/// Maximum number of errors or warnings about one declaration. Further ones are dropped.
const MAX_DIAGNOSTICS: usize = 16;

/// Returns the canonical text of `json`.
///
/// # Errors
/// A message, if `json` holds an integer beyond 2^53 or nests too deep.
pub(super) fn canonical(json: &Json) -> Result<String, String> {
    canonical::text_of_bounded(json, MAX_JSON_DEPTH).map_err(|unfit| match unfit {
        CanonicalJsonError::TooDeep => {
            format!("the JSON is nested deeper than {MAX_JSON_DEPTH} levels")
        }
        other => other.to_string(),
    })
}

/// Converts `json` to canonical JSON for storage.
///
/// # Errors
/// A message, if `json` holds an integer beyond 2^53 or nests too deep.
pub fn canonical_json(json: &Json) -> Result<CanonicalJson, String> {
    canonical(json).map(CanonicalJson::from_canonical)
}

/// Converts a guest's JSON text to its canonical form, for storage.
pub(super) fn parse_canonical_json(text: String) -> Result<CanonicalJson, String> {
    canonical_json(&parse_json(&text)?)
}

/// Parses a guest's JSON text. Numbers get their canonical form, so that `1.0` equals `1`.
///
/// # Errors
/// A message that does not quote the text.
pub(super) fn parse_json(text: &str) -> Result<Json, String> {
    if text.len() > MAX_JSON_BYTES {
        return Err(format!(
            "the JSON has {} bytes, which exceeds the limit of {MAX_JSON_BYTES}",
            text.len()
        ));
    }
    let parse = |text: &str| {
        serde_json::from_str::<Json>(text).map_err(|error| {
            format!("invalid JSON at line {}, column {}", error.line(), error.column())
        })
    };
    let json = parse(text)?;
    match canonical(&json)? {
        canonical if canonical == text => Ok(json),
        canonical => parse(&canonical),
    }
}

/// Escapes and truncates a guest's message.
pub(super) fn message(text: &str) -> String {
    truncate(escape(text.trim_end()), MAX_MESSAGE_CHARS)
}

/// Escapes each line of a guest's text and truncates the whole.
pub(super) fn lines(text: &str) -> String {
    let lines: Vec<String> =
        text.trim_end().lines().map(|line| escape(&line.replace('\t', " "))).collect();
    lines.join("\n").chars().take(MAX_MESSAGE_CHARS).collect()
}

pub(super) fn diagnostic(from: Diagnostic) -> ModuleDiagnostic {
    ModuleDiagnostic {
        attribute: from.attribute.map(|text| message(&text)),
        message: message(&from.message),
        hint: from.hint.map(|text| message(&text)),
    }
}

pub(super) fn resource_id(id: &ResourceId) -> wit_types::ResourceId {
    wit_types::ResourceId { type_name: id.type_name.to_string(), name: id.name.to_string() }
}

pub(super) fn parse_resource_id(from: &wit_types::ResourceId) -> Result<ResourceId, String> {
    let bad = |error: runtime_model::ids::NameError| error.to_string();
    Ok(ResourceId {
        type_name: from.type_name.parse().map_err(bad)?,
        name: from.name.parse().map_err(bad)?,
    })
}

/// Qualifiers that stand for a case of `part`.
const SPECIAL_PARTS: [(&str, wit_types::Part); 4] = [
    (ALL_PARTS_QUALIFIER, wit_types::Part::All),
    (REST_QUALIFIER, wit_types::Part::Rest),
    (DIRECTORY_QUALIFIER, wit_types::Part::Directory),
    (PERMISSIONS_QUALIFIER, wit_types::Part::Permissions),
];

/// Precedes the name of a part that would otherwise look like another case.
const NAME_ESCAPE: char = '\\';

/// Returns the text under which catalog and state store a part.
fn qualifier(part: wit_types::Part) -> String {
    match part {
        wit_types::Part::Named(name) => match wit_part(&name) {
            Some(wit_types::Part::Named(same)) if same == name => name,
            _ => format!("{NAME_ESCAPE}{name}"),
        },
        wit_types::Part::Value(name) => format!("{VALUE_QUALIFIER_PREFIX}{name}"),
        wit_types::Part::All => ALL_PARTS_QUALIFIER.to_owned(),
        wit_types::Part::Rest => REST_QUALIFIER.to_owned(),
        wit_types::Part::Directory => DIRECTORY_QUALIFIER.to_owned(),
        wit_types::Part::Permissions => PERMISSIONS_QUALIFIER.to_owned(),
    }
}

fn wit_part(qualifier: &str) -> Option<wit_types::Part> {
    if let Some((_, part)) = SPECIAL_PARTS.into_iter().find(|(word, _)| *word == qualifier) {
        return Some(part);
    }
    if let Some(name) = qualifier.strip_prefix(VALUE_QUALIFIER_PREFIX) {
        return Some(wit_types::Part::Value(name.to_owned()));
    }
    let name = qualifier.strip_prefix(NAME_ESCAPE).unwrap_or(qualifier);
    (!qualifier.is_empty()).then(|| wit_types::Part::Named(name.to_owned()))
}

pub(super) fn claim(from: wit_types::Claim) -> Claim {
    let qualifier = from.part.map(qualifier).unwrap_or_default();
    Claim { domain: from.domain, key: Key(from.key), qualifier }
}

fn effect(from: wit_types::Effect) -> Result<Effect, String> {
    use wit_types::Qualifier;
    let qualifier = match (from.qualifier, Domain::parse(&from.domain)) {
        (None, _) => None,
        (Some(Qualifier::Attribute(name)), None) if from.domain == SECRET => Some(name),
        (Some(Qualifier::Part(part)), None) if from.domain == PATH => Some(qualifier(part)),
        (Some(Qualifier::Part(part)), Some(Domain::Firewall)) => Some(qualifier(part)),
        (Some(Qualifier::Exclusive), Some(Domain::Process)) => Some(EXCLUSIVE_QUALIFIER.to_owned()),
        (Some(Qualifier::Version(version)), Some(Domain::Package)) => Some(version),
        (Some(Qualifier::Home), Some(Domain::User)) => Some(HOME_QUALIFIER.to_owned()),
        (Some(Qualifier::Parallel), Some(Domain::Process)) => Some(PARALLEL_QUALIFIER.to_owned()),
        _ => {
            return Err(format!(
                "an effect in the domain `{}` has an invalid qualifier",
                message(&from.domain)
            ));
        }
    };
    Ok(Effect { domain: from.domain, key: Key(from.key), actions: from.actions, qualifier })
}

pub(super) fn wit_footprint(footprint: &Footprint) -> wit_types::Footprint {
    wit_types::Footprint {
        claims: footprint.claims.iter().map(wit_claim).collect(),
        effects: footprint.effects.iter().map(wit_effect).collect(),
        affected_paths: footprint.affected_paths.iter().map(|path| path.0.clone()).collect(),
    }
}

fn wit_claim(claim: &Claim) -> wit_types::Claim {
    wit_types::Claim {
        domain: claim.domain.clone(),
        key: claim.key.0.clone(),
        part: wit_part(&claim.qualifier),
    }
}

fn wit_effect(effect: &Effect) -> wit_types::Effect {
    use wit_types::Qualifier;
    let qualifier =
        effect.qualifier.as_ref().and_then(|text| match Domain::parse(&effect.domain) {
            Some(Domain::Package) => Some(Qualifier::Version(text.clone())),
            Some(Domain::User) => Some(Qualifier::Home),
            Some(Domain::Process) if text == EXCLUSIVE_QUALIFIER => Some(Qualifier::Exclusive),
            Some(Domain::Process) => Some(Qualifier::Parallel),
            _ if effect.domain == SECRET => Some(Qualifier::Attribute(text.clone())),
            _ => wit_part(text).map(Qualifier::Part),
        });
    wit_types::Effect {
        domain: effect.domain.clone(),
        key: effect.key.0.clone(),
        actions: effect.actions.clone(),
        qualifier,
    }
}

pub(super) fn peer(peer: &Peer, own_type: &TypeName) -> WitPeer {
    let visible = *own_type == peer.id.type_name;
    WitPeer {
        id: resource_id(&peer.id),
        desired: if visible {
            peer.desired.as_ref().map(|desired| desired.text().to_owned())
        } else {
            None
        },
        claims: peer.claims.iter().map(wit_claim).collect(),
        effects: peer.effects.iter().map(wit_effect).collect(),
        affected_paths: peer.affected_paths.iter().map(|path| path.0.clone()).collect(),
    }
}

pub(super) fn footprint(
    type_name: &TypeName,
    from: wit_types::Footprint,
) -> Result<Footprint, String> {
    let claims = from.claims.into_iter().map(claim).collect();
    let effects = from.effects.into_iter().map(effect).collect::<Result<_, _>>()?;
    let affected_paths = from.affected_paths.into_iter().map(Key).collect();
    crate::footprint::normalise(type_name, claims, effects, affected_paths)
}

pub(super) fn compiled(from: wit::Compiled) -> Result<CompiledDeclaration, String> {
    Ok(CompiledDeclaration {
        desired: parse_json(&from.desired)?,
        assets: asset_requests(from.assets)?,
        warnings: from.warnings.into_iter().take(MAX_DIAGNOSTICS).map(diagnostic).collect(),
    })
}

/// Converts asset requests. Each must have its own slot.
pub(super) fn asset_requests(from: Vec<wit::AssetRequest>) -> Result<Vec<AssetRequest>, String> {
    check_count("assets", from.len())?;
    check_names("the slot of an asset", from.iter().map(|asset| &asset.slot))?;
    let assets = from.into_iter().map(asset_request).collect::<Result<Vec<_>, _>>()?;
    check_repetitions(&assets)?;

    let mut slots: Vec<&str> = assets.iter().map(|asset| asset.slot.as_str()).collect();
    slots.sort_unstable();
    if slots.windows(2).any(|pair| pair[0] == pair[1]) {
        return Err("two assets have the same slot".into());
    }
    Ok(assets)
}

/// Fails if small requests would make the host copy or read one attribute's content many times.
fn check_repetitions(assets: &[AssetRequest]) -> Result<(), String> {
    let mut counts = std::collections::BTreeMap::new();
    for asset in assets {
        let path = match &asset.source {
            RequestedContent::Inline(_) => continue,
            RequestedContent::Parameter(path) => path,
            RequestedContent::Local(_) | RequestedContent::Url(_) => &asset.attribute,
        };

        let count = counts.entry(path.parse::<AttributePath>().ok()).or_insert(0);
        *count += 1;
        if *count > MAX_ASSETS_OF_ATTRIBUTE {
            return Err(format!(
                "more than {MAX_ASSETS_OF_ATTRIBUTE} assets come from one attribute"
            ));
        }
    }
    Ok(())
}

fn asset_request(from: wit::AssetRequest) -> Result<AssetRequest, String> {
    let checksum = from.checksum.map(|text| text.parse()).transpose();
    Ok(AssetRequest {
        slot: from.slot,
        source: match from.source {
            wit::AssetSource::Parameter(name) => RequestedContent::Parameter(name),
            wit::AssetSource::Inline(text) => RequestedContent::Inline(text),
            wit::AssetSource::Local(path) => RequestedContent::Local(path),
            wit::AssetSource::Url(url) => RequestedContent::Url(url),
        },
        checksum: checksum
            .map_err(|error: runtime_model::digest::TypedDigestError| error.to_string())?,
        checksum_error: from.checksum_error.map(|text| message(&text)),
        attribute: message(&from.attribute),
    })
}

pub(super) fn validated(
    type_name: &TypeName,
    from: wit::Semantics,
) -> Result<ValidatedState, String> {
    check_count("capabilities", from.capabilities.len())?;
    check_count("prerequisites", from.prerequisites.len())?;
    check_names(
        "a capability or prerequisite",
        from.capabilities.iter().chain(&from.prerequisites),
    )?;
    check_count("programs", from.queries.len() + from.runs.len())?;
    if !(1..=MAX_TIMEOUT_MS).contains(&from.timeout_ms) {
        return Err(format!(
            "the timeout of {} ms is not between 1 and {MAX_TIMEOUT_MS}",
            from.timeout_ms
        ));
    }
    let assets = asset_refs(&from.assets)?;
    let inputs = from.queries.iter().chain(&from.runs);
    let inputs = inputs.map(|command| plain_text(command.stdin.clone()?)).collect();
    let review = crate::contract::ReviewFacts { impacts: impacts(&from.more)?, inputs };

    let queries = from.queries.into_iter().map(|command| program(false, command));
    let programs = queries.chain(from.runs.into_iter().map(|command| program(true, command)));
    Ok(ValidatedState {
        footprint: footprint(type_name, from.footprint)?,
        semantics: Semantics {
            capabilities: sorted(from.capabilities),
            assets,
            sensitive: from.sensitive,
            accepts_refresh: from.accepts_refresh,
            timeout_ms: from.timeout_ms,
            prerequisites: sorted(from.prerequisites),
            programs: programs.collect::<Result<_, _>>()?,
            uses: uses(type_name, &from.more)?,
            needs: facilities(from.needs),
            access: from.access.map(access).transpose()?.map(Box::new),
            command_effect: from.command_effect.map(command_effect).transpose()?.map(Box::new),
            may_end_login: from.may_end_login,
        },
        only_refreshed: from.only_refreshed,
        review,
    })
}

fn uses(type_name: &TypeName, more: &[(String, String)]) -> Result<Vec<Effect>, String> {
    let Some((_, json)) = more.iter().find(|(key, _)| key == "uses") else { return Ok(Vec::new()) };
    check_size("the used objects", std::iter::once(json))?;
    let effects = serde_json::from_str(json).map_err(|_| "`uses` must be a list of effects")?;
    Ok(crate::footprint::normalise(type_name, Vec::new(), effects, Vec::new())?.effects)
}

fn impacts(more: &[(String, String)]) -> Result<Vec<DeclaredImpact>, String> {
    let Some((_, json)) = more.iter().find(|(key, _)| key == "impacts") else {
        return Ok(Vec::new());
    };
    check_size("the impacts", std::iter::once(json))?;
    serde_json::from_str(json).map_err(|_| "`impacts` must be a list of impacts".to_owned())
}

fn rights(more: &[(String, String)]) -> Result<Vec<String>, String> {
    let Some((_, json)) = more.iter().find(|(key, _)| key == "rights") else {
        return Ok(Vec::new());
    };
    check_size("the rights", std::iter::once(json))?;
    serde_json::from_str(json).map_err(|_| "`rights` must be a list of names".to_owned())
}

fn take_server(more: &mut Vec<(String, String)>) -> Result<Option<Box<str>>, String> {
    let servers: Vec<_> = more.extract_if(.., |(key, _)| key == "!server").collect();
    match &servers[..] {
        [] => Ok(None),
        [(_, name)] => serde_json::from_str(name).map_err(|_| "`!server` must be a name".into()),
        _ => Err("a type can have only one server".into()),
    }
}

fn facilities(from: wit::Facilities) -> std::collections::BTreeSet<Facility> {
    let all = [
        (wit::Facilities::DEVICE, Facility::Device),
        (wit::Facilities::KERNEL, Facility::Kernel),
        (wit::Facilities::MOUNTS, Facility::Mounts),
        (wit::Facilities::NETWORK, Facility::Network),
    ];
    all.into_iter().filter(|(flag, _)| from.contains(*flag)).map(|(_, facility)| facility).collect()
}

fn access(from: wit::Access) -> Result<Access, String> {
    check_size("the access", from.entries.iter().chain(&from.account))?;
    let kind = match from.kind {
        wit::AccessKind::Login => AccessKind::Login,
        wit::AccessKind::Privilege => AccessKind::Privilege,
    };
    Ok(Access { kind, account: from.account, entries: from.entries })
}

fn command_effect(from: wit::CommandEffect) -> Result<CommandEffect, String> {
    check_count("marks of a command", from.marks.len())?;
    check_size("the paths of an undo", from.undo_paths.iter().flatten())?;
    let short = |text: &String| AssetDigest::of(text.as_bytes()).short();
    Ok(CommandEffect {
        id: short(&from.id),
        place: short(&from.place),
        marks: from.marks.iter().map(short).collect(),
        undo_paths: from.undo_paths.map(sorted),
    })
}

/// Fails if a name is too long for the messages that quote it.
fn check_names<'t>(what: &str, mut names: impl Iterator<Item = &'t String>) -> Result<(), String> {
    if names.any(|name| name.len() > MAX_MESSAGE_CHARS) {
        return Err(format!("{what} exceeds the limit of {MAX_MESSAGE_CHARS} bytes"));
    }
    Ok(())
}

/// Fails if the texts together are larger than a desired state can be.
fn check_size<'t>(what: &str, texts: impl IntoIterator<Item = &'t String>) -> Result<(), String> {
    if texts.into_iter().map(|text| text.len() + 1).sum::<usize>() > MAX_JSON_BYTES {
        return Err(format!("{what} exceeds the limit of {MAX_JSON_BYTES} bytes"));
    }
    Ok(())
}

/// Returns `None` for a text with a sensitive value.
fn plain_text(text: Text) -> Option<String> {
    let plain = |part| if let TextPart::Plain(text) = part { Some(text) } else { None };
    text.parts.into_iter().map(plain).collect()
}

fn program(changes: bool, from: wit::Command) -> Result<DeclaredProgram, String> {
    if from.arguments.len() > MAX_ARGUMENTS {
        return Err(format!(
            "a program with {} arguments exceeds the limit of {MAX_ARGUMENTS}",
            from.arguments.len()
        ));
    }
    check_count("environment variables of a program", from.environment.len())?;
    check_count("directories that a program writes", from.writes.len())?;
    if !from.program.starts_with('/') {
        return Err("a program does not start with an absolute path".to_owned());
    }
    let environment = from.environment.into_iter().map(|(name, value)| (name, plain_text(value)));
    Ok(DeclaredProgram {
        changes,
        line: [Some(from.program)]
            .into_iter()
            .chain(from.arguments.into_iter().map(plain_text))
            .collect(),
        environment: environment.collect(),
        directory: from.directory,
        user: from.user,
        group: from.group,
        stdin: from.stdin.is_some(),
        open_umask: from.umask.is_some_and(|umask| umask & 0o002 == 0),
        confined: from.confined,
        writes: from.writes,
    })
}

/// Parses names of assets, sorts them and removes duplicates.
pub(super) fn asset_refs(from: &[String]) -> Result<Vec<AssetRef>, String> {
    check_count("assets", from.len())?;
    let assets = from.iter().map(|text| text.parse()).collect::<Result<Vec<AssetRef>, _>>();
    let mut assets =
        assets.map_err(|error: runtime_model::asset::AssetRefError| error.to_string())?;
    assets.sort();
    assets.dedup();
    Ok(assets)
}

pub(super) fn tested_state(from: test_view::TestedState) -> Result<TestedState, String> {
    let attributes = match parse_json(&from.attributes)? {
        Json::Object(attributes) => attributes.into_iter().collect(),
        _ => return Err("the attributes of the test view are not a JSON object".into()),
    };
    let content = from.content.map(|text| text.parse()).transpose();
    Ok(TestedState {
        attributes,
        content: content.map_err(|error: runtime_model::asset::AssetRefError| error.to_string())?,
    })
}

pub(super) fn recorded_state(from: records::RecordedState) -> Result<RecordedState, String> {
    Ok(RecordedState {
        inputs: parse_json(&from.inputs)?,
        outputs: from.outputs.as_deref().map(parse_json).transpose()?,
    })
}

pub(super) fn wit_recorded_state(
    recorded: &RecordedState,
) -> Result<records::RecordedState, String> {
    Ok(records::RecordedState {
        inputs: canonical(&recorded.inputs)?,
        outputs: recorded.outputs.as_ref().map(canonical).transpose()?,
    })
}

pub(super) fn sorted(mut list: Vec<String>) -> Vec<String> {
    list.sort();
    list.dedup();
    list
}

pub(super) fn derived_edges(
    id: &ResourceId,
    from: Vec<orders::Edge>,
) -> Result<Vec<DerivedEdge>, String> {
    check_count("relationships", from.len())?;
    let convert = |edge: orders::Edge| {
        let derived = DerivedEdge {
            prerequisite: parse_resource_id(&edge.prerequisite)?,
            dependent: parse_resource_id(&edge.dependent)?,
            reason: match edge.reason {
                orders::EdgeReason::Order(words) => EdgeReason::Derived(message(&words)),
                orders::EdgeReason::Action(key) => EdgeReason::Action(message(&key)),
                orders::EdgeReason::Refresh => EdgeReason::Refresh,
            },
            cycle_hint: edge.way_out.as_deref().map(message),
        };
        let DerivedEdge { prerequisite, dependent, .. } = &derived;
        if prerequisite != id && dependent != id {
            return Err(format!(
                "the order of `{prerequisite}` before `{dependent}` does not involve `{id}`"
            ));
        }
        // A refresh can run a command or restart a service, with the rights of the dependent.
        if derived.reason == EdgeReason::Refresh && dependent != id {
            return Err(format!("`{id}` cannot refresh `{dependent}`: only the manifest can"));
        }
        if prerequisite == dependent {
            return Err(format!("`{id}` is ordered before itself"));
        }
        Ok(derived)
    };
    from.into_iter().map(convert).collect()
}

pub(super) fn definition_error(
    type_name: &TypeName,
    from: wit::DefinitionError,
) -> DefinitionError {
    match from {
        wit::DefinitionError::Parameter => DefinitionError::Parameter,
        wit::DefinitionError::Invalid(diagnostics) => {
            let mut diagnostics = diagnostics.into_iter().take(MAX_DIAGNOSTICS).map(diagnostic);
            match diagnostics.next() {
                Some(first) => DefinitionError::Invalid { first, others: diagnostics.collect() },
                None => DefinitionError::Other("the module rejects it without a reason".into()),
            }
        }
        wit::DefinitionError::Unsupported(text) => {
            DefinitionError::Unsupported { type_name: type_name.clone(), message: message(&text) }
        }
        wit::DefinitionError::Other(text) => DefinitionError::Other(message(&text)),
    }
}

pub(super) fn description(mut from: wit::Description) -> Result<Description, String> {
    let server = take_server(&mut from.more)?;
    from.check_keys()?;
    check_count("attributes", from.attributes.len())?;
    check_count("blocks", from.blocks.len())?;
    check_count("outputs", from.outputs.len())?;
    check_count("capabilities", from.capabilities.len())?;
    Ok(Description {
        type_name: from
            .type_name
            .parse()
            .map_err(|error: runtime_model::ids::NameError| error.to_string())?,
        schema_version: from.schema_version,
        summary: message(&from.summary),
        attributes: from.attributes.into_iter().map(attribute).collect::<Result<_, _>>()?,
        blocks: from.blocks.into_iter().map(block).collect::<Result<_, _>>()?,
        outputs: from.outputs.into_iter().map(output).collect::<Result<_, _>>()?,
        ensure: from.ensure.map(ensure).transpose()?,
        capabilities: from.capabilities.into_iter().map(capability).collect::<Result<_, _>>()?,
        selectors: selectors(from.selectors)?,
        has_providers: from.has_providers,
        holds_data: from.holds_data,
        rights: rights(&from.more)?.into(),
        server,
    })
}

pub(super) fn attribute(from: wit::Attribute) -> Result<Attribute, String> {
    check_count("aliases", from.aliases.len())?;
    let name = message(&from.name);
    let flags = from.attribute_flags;
    Ok(Attribute {
        attribute_type: attribute_type(&name, &from.type_json)?,
        aliases: from.aliases,
        required: flags.contains(wit::AttributeFlags::REQUIRED),
        nullable: flags.contains(wit::AttributeFlags::NULLABLE),
        sensitive: flags.contains(wit::AttributeFlags::SENSITIVE),
        exported: flags.contains(wit::AttributeFlags::EXPORTED),
        identity: flags.contains(wit::AttributeFlags::IDENTITY),
        source: flags.contains(wit::AttributeFlags::SOURCE),
        destructive: flags.contains(wit::AttributeFlags::DESTRUCTIVE),
        role: from.role.map(role),
        default: from
            .default_json
            .map(|text| parse_json(&text))
            .transpose()
            .map_err(|error| format!("`{name}`: {error}"))?,
        checksum_of: from.checksum_of.map(|name| message(&name)),
        deprecated: from.deprecated.map(|advice| message(&advice)),
        doc: message(&from.doc),
        name,
    })
}

fn role(from: descriptors::Role) -> Role {
    match from {
        descriptors::Role::Owner => Role::Owner,
        descriptors::Role::Group => Role::Group,
        descriptors::Role::Mode => Role::Mode,
        descriptors::Role::Content => Role::Content,
        descriptors::Role::LinkTarget => Role::LinkTarget,
        descriptors::Role::Entries => Role::Entries,
        descriptors::Role::Purge => Role::Purge,
        descriptors::Role::Home => Role::Home,
        descriptors::Role::NeededUser => Role::NeededUser,
        descriptors::Role::NeededGroup => Role::NeededGroup,
        descriptors::Role::NeededPath => Role::NeededPath,
    }
}

fn attribute_type(name: &str, json: &str) -> Result<AttributeType, String> {
    let parsed = parse_json(json).map_err(|error| format!("`{name}`: {error}"))?;
    AttributeType::parse(&parsed).map_err(|error| format!("`{name}`: {error}"))
}

fn block(from: wit::Block) -> Result<Block, String> {
    check_count("attributes", from.attributes.len())?;
    Ok(Block {
        name: message(&from.name),
        kind: match from.kind {
            wit::BlockKind::Single => BlockKind::Single,
            wit::BlockKind::Repeated => BlockKind::Repeated,
            wit::BlockKind::Labelled => BlockKind::Labelled,
        },
        required: from.required,
        attributes: from.attributes.into_iter().map(attribute).collect::<Result<_, _>>()?,
        doc: message(&from.doc),
    })
}

fn output(from: wit::Output) -> Result<Output, String> {
    let name = message(&from.name);
    let output_type = attribute_type(&name, &from.type_json)?;
    Ok(Output { name, output_type, sensitive: from.sensitive, doc: message(&from.doc) })
}

fn ensure(from: wit::EnsureVocabulary) -> Result<Ensure, String> {
    check_count("values of `ensure`", from.values.len().max(from.aliases.len()))?;
    let pair = |(left, right): (String, String)| (message(&left), message(&right));
    Ok(Ensure {
        values: from.values.into_iter().map(pair).collect(),
        aliases: from.aliases.into_iter().map(pair).collect(),
        default: from.default_value.map(|word| message(&word)),
    })
}

pub(super) fn capability(from: wit::Capability) -> Result<Capability, String> {
    let program = from.program.map(|command| program_request(&from.action, command));
    Ok(Capability {
        interface: message(&from.interface_name),
        action: message(&from.action),
        scope: message(&from.scope),
        reason: message(&from.reason),
        program: program.transpose()?,
    })
}

/// Converts a command whose texts are patterns.
fn program_request(action: &str, from: wit::Command) -> Result<ProgramRequest, String> {
    check_count(
        "patterns of a program",
        from.arguments.len().max(from.environment.len()).max(from.writes.len()),
    )?;
    let pattern = |text| plain_text(text).map_or_else(|| ANY.to_owned(), |text| message(&text));
    let variable = |(name, value): (String, Text)| format!("{}={}", message(&name), pattern(value));
    let patterns = |texts: &[String]| texts.iter().map(|text| message(text)).collect();
    Ok(ProgramRequest {
        arguments: from.arguments.into_iter().map(pattern).collect(),
        environment: from.environment.into_iter().map(variable).collect(),
        directories: patterns(from.directory.as_slice()),
        users: patterns(from.user.as_slice()),
        stdin: from.stdin.is_some(),
        writes: patterns(&from.writes),
        unconfined: action == "run" && !from.confined,
    })
}

fn selectors(from: wit::RecordSelectors) -> Result<Selectors, String> {
    let wit::RecordSelectors { equality, replace, replace_when, configuration, drift, stable_id } =
        from;
    for list in [&equality, &replace, &replace_when, &configuration, &drift] {
        check_count("selectors", list.len())?;
    }

    Ok(Selectors { equality, replace, replace_when, configuration, drift, stable_id })
}

pub(super) fn check_count(what: &str, count: usize) -> Result<(), String> {
    if count > MAX_LIST_ITEMS {
        Err(format!("{count} {what} exceed the limit of {MAX_LIST_ITEMS}"))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// With the feature `raw_value`, serde_json parses the text under this key, past each limit of a worker.
    #[test]
    fn no_key_turns_a_text_into_values() {
        let parsed = parse_json(r#"{"$serde_json::private::RawValue":"[1]"}"#).unwrap();
        assert_eq!(parsed["$serde_json::private::RawValue"], "[1]");
    }

    #[test]
    fn guest_json_becomes_canonical() {
        let loose = parse_canonical_json(r#"{ "b": [true], "a": 1.0 }"#.to_owned()).unwrap();
        assert_eq!(loose.text(), r#"{"a":1,"b":[true]}"#);
        assert_eq!(parse_json("1.0").unwrap(), json!(1));
        for bad in ["nope", "9007199254740993", &"[".repeat(500)] {
            assert!(parse_json(bad).is_err(), "{bad}");
        }
        assert!(canonical(&json!(u64::MAX)).is_err());
    }

    #[test]
    fn named_part_never_becomes_another_case() {
        for name in ["line a", "rest", "*", "setting a", "\\a", ""] {
            let part = wit_part(&qualifier(wit_types::Part::Named(name.to_owned())));
            assert!(matches!(part, Some(wit_types::Part::Named(same)) if same == name), "{name}");
        }
    }

    #[test]
    fn messages_are_escaped_and_truncated() {
        assert_eq!(message("a\u{1b}[31mb"), "a\\u{1b}[31mb");
        assert_eq!(message(&"x".repeat(5_000)).len(), MAX_MESSAGE_CHARS);
    }

    #[test]
    fn resource_derives_refresh_only_of_itself() {
        let [own, other] = ["a.own", "exec.other"].map(|id| id.parse::<ResourceId>().unwrap());
        let refresh = |prerequisite, dependent| {
            let edge = orders::Edge {
                prerequisite: resource_id(prerequisite),
                dependent: resource_id(dependent),
                reason: orders::EdgeReason::Refresh,
                way_out: None,
            };
            derived_edges(&own, vec![edge])
        };

        assert!(refresh(&other, &own).is_ok());
        assert!(refresh(&own, &other).is_err());
    }

    #[test]
    fn selector_lists_are_limited() {
        let with_length = |length: usize| wit::RecordSelectors {
            equality: vec!["name".into(); length],
            replace: Vec::new(),
            replace_when: Vec::new(),
            configuration: Vec::new(),
            drift: Vec::new(),
            stable_id: None,
        };

        assert!(selectors(with_length(MAX_LIST_ITEMS)).is_ok());
        assert!(selectors(with_length(MAX_LIST_ITEMS + 1)).is_err());
    }

    #[test]
    fn attribute_gives_few_assets() {
        let request = |number: usize| wit::AssetRequest {
            slot: number.to_string(),
            source: wit::AssetSource::Parameter("content".into()),
            checksum: None,
            checksum_error: None,
            attribute: format!("other{number}"),
        };

        assert!(asset_requests((0..2).map(request).collect()).is_ok());
        assert!(asset_requests((0..3).map(request).collect()).is_err());
    }
}
