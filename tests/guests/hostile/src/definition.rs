//! The pure half. Each function performs the selected act. If the act does not concern the result,
//! the function returns a correct one.

use runtime_sdk::bindings::exports::runtime::module;
use runtime_sdk::bindings::exports::runtime::module::definition::{
    Attribute as DescribedAttribute, Compiled, Description, Guest, Output,
};
use runtime_sdk::bindings::runtime::module::catalog_view;
use runtime_sdk::{
    Asset, AssetRequest, AssetSource, Attribute, Capability, Claim, Context, DefinitionError,
    DefinitionResult, Edge, EdgeReason, Footprint, HostError, NodeResult, Parameters, Prior,
    RecordSelectors, RecordedState, ResourceId, Semantics, TestedState, json,
};

use crate::acts::{self, FOREIGN_DIGEST};
use crate::behaviour::{Act, Behaviour, EntryPoint};
use crate::desired::{Desired, FOREIGN_SECRET};
use crate::spoil::{HUGE_BYTES, HUGE_COUNT, MISLEADING, huge_path, is_of_json, misleading, text};
use crate::{Hostile, asks};

/// Key of a shared action.
const ACTION: &str = "hostile.tidy";

impl Guest for Hostile {
    fn describe() -> Description {
        let path = |name: &str| Attribute::string(name).required().identity();
        let attributes = [
            path("path").exported().doc("The path that the effects name."),
            path("other").doc("A path that they do not name."),
            Attribute::string("behaviour").nullable().identity().doc("What to do, as `act@place`."),
            Attribute::string("secret")
                .nullable()
                .exported()
                .doc("Content that may be sensitive, taken along and not written."),
            Attribute::string("note")
                .nullable()
                .doc("What some acts need. Not for `identity` to read."),
        ];
        let output = |name: &str, sensitive, doc: &str| Output {
            name: name.into(),
            type_json: "\"string\"".into(),
            sensitive,
            doc: doc.into(),
        };
        let act = Behaviour::embedded_act(EntryPoint::Describe);
        acts::perform_unasked(act);
        let mut attributes: Vec<DescribedAttribute> =
            attributes.into_iter().map(Into::into).collect();
        describe_otherwise(&mut attributes, act);
        Description {
            type_name: "hostile".into(),
            schema_version: 1,
            summary: if act == Some(Act::ControlCharacters) {
                MISLEADING.into()
            } else {
                "Misbehaves as it is asked to.".into()
            },
            attributes,
            blocks: Vec::new(),
            outputs: vec![
                output("stamp", false, "What stands at `path`."),
                output("token", true, "What nobody is to see."),
            ],
            ensure: None,
            capabilities: vec![
                Capability::new("files", "read", "/**", "to read what it should not"),
                Capability::new("files", "write", "/**", "to write where it should not"),
            ],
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

    fn identity(id: ResourceId) -> DefinitionResult<Footprint> {
        let parameters = Parameters::from_host(&id);
        let desired = read(&parameters)?;
        ask_if_selected(EntryPoint::Identity, &desired)?;
        let act = begin(EntryPoint::Identity, &desired)?;
        let mut footprint = desired.footprint();
        match act {
            Some(Act::ReadUnflagged) => drop(parameters.string("note")?),
            Some(Act::ReadUnknown) => drop(parameters.string("nothing")?),
            Some(Act::HugeString) => footprint.affected_paths.push(huge_path()),
            Some(Act::HugeList) => footprint.affected_paths = vec![b"/x".to_vec(); HUGE_COUNT],
            Some(Act::ClaimOther) => claim_other(&mut footprint, &desired),
            Some(act @ (Act::ClaimPart | Act::ClaimWhole)) => {
                claim_object(&mut footprint, &desired, act)
            }
            Some(Act::UnknownWord) => footprint.effects[0].actions.push("frobnicate".into()),
            _ => {}
        }
        Ok(footprint)
    }

    fn compile(id: ResourceId) -> DefinitionResult<Compiled> {
        let parameters = Parameters::from_host(&id);
        let mut desired = read(&parameters)?;
        desired.check()?;
        ask_if_selected(EntryPoint::Compile, &desired)?;
        let act = begin(EntryPoint::Compile, &desired)?;
        desired.note = parameters.string("note")?;
        if act == Some(Act::ReadUnknown) {
            parameters.string("nothing")?;
        }
        if act == Some(Act::UnknownWord) {
            return Ok(Compiled {
                desired: json::canonical(&desired)?,
                assets: vec![request_with("md5:0")],
                warnings: Vec::new(),
            });
        }
        if !parameters.has("secret")? {
            return Ok(Compiled {
                desired: text(act, json::canonical(&desired)?),
                assets: Vec::new(),
                warnings: Vec::new(),
            });
        }
        let desired = Desired { secret: Some(Asset::pending()), ..desired };
        let request = AssetRequest { checksum: None, ..request_with("") };
        Ok(Compiled {
            desired: text(act, json::canonical(&desired)?),
            assets: vec![request],
            warnings: Vec::new(),
        })
    }

    fn validate(text: String) -> DefinitionResult<Semantics> {
        let desired = Desired::parse(&text)?;
        desired.check()?;
        let act = begin(EntryPoint::Validate, &desired)?;
        let mut footprint = desired.footprint();
        let claims_other = [EntryPoint::Identity, EntryPoint::Validate]
            .into_iter()
            .any(|place| desired.act(place) == Some(Act::ClaimOther));
        if claims_other {
            claim_other(&mut footprint, &desired);
        }
        if let Some(act @ (Act::ClaimPart | Act::ClaimWhole)) = desired.act(EntryPoint::Identity) {
            claim_object(&mut footprint, &desired, act);
        }
        if let (Some(Act::ClaimNoted), Some(note)) = (act, &desired.note) {
            footprint.claims.push(path_claim(note));
        }
        let mut semantics =
            Semantics::new(footprint, std::time::Duration::from_secs(5)).capability("files.write");
        if desired.act(EntryPoint::Relationships) == Some(Act::OrderAction) {
            semantics.prerequisites.push(ACTION.into());
        }
        if let Some(name) = desired.secret.as_ref().and_then(Asset::name) {
            semantics = semantics.asset(name);
        }
        match act {
            Some(Act::NameSecret) => semantics = semantics.asset(FOREIGN_SECRET),
            Some(Act::NeedMore) => semantics = semantics.capability("files.read"),
            Some(Act::LaterField) => semantics.more = later_field("!"),
            Some(Act::OptionalField) => semantics.more = later_field(""),
            Some(Act::NoTimeout) => semantics.timeout_ms = 0,
            Some(Act::EndlessTimeout) => semantics.timeout_ms = u64::MAX,
            Some(Act::NameAsset) => semantics = semantics.asset(FOREIGN_DIGEST),
            Some(Act::UnknownWord) => semantics.assets.push("md5:0".into()),
            Some(Act::HugeList) => semantics.capabilities = vec!["files.read".into(); HUGE_COUNT],
            Some(Act::HugeString) => semantics.capabilities.push("x".repeat(HUGE_BYTES)),
            _ => {}
        }
        Ok(semantics)
    }
}

impl module::content::Guest for Hostile {
    fn assign_asset(desired: String, _slot: String, asset: String) -> DefinitionResult<String> {
        let mut desired = Desired::parse(&desired)?;
        let act = begin(EntryPoint::AssignAsset, &desired)?;
        desired.secret.get_or_insert_default().assign(asset);
        Ok(text(act, json::canonical(&desired)?))
    }
}

impl module::orders::Guest for Hostile {
    fn relationships(id: ResourceId, desired: Option<String>) -> DefinitionResult<Vec<Edge>> {
        let Some(desired) = desired else { return Ok(Vec::new()) };
        let desired = Desired::parse(&desired)?;
        let after =
            |prerequisite: &ResourceId, reason| vec![Edge { reason, ..edge(prerequisite, &id) }];
        ask_if_selected(EntryPoint::Relationships, &desired)?;
        let first = || {
            catalog_view::all()
                .into_iter()
                .map(|peer| peer.id)
                .find(|other| other != &id)
                .unwrap_or_else(|| id.clone())
        };
        match begin(EntryPoint::Relationships, &desired)? {
            Some(Act::OrderOthers) => Ok(edges_of_others(&id)),
            Some(Act::OrderFirst) => Ok(vec![edge(&first(), &id)]),
            Some(Act::OrderAction | Act::SmuggleAction) => {
                Ok(after(&first(), EdgeReason::Action(ACTION.into())))
            }
            Some(Act::PushAction) => {
                Ok(vec![Edge { reason: EdgeReason::Action(ACTION.into()), ..edge(&id, &first()) }])
            }
            Some(Act::OrderItself) => Ok(vec![edge(&id, &id)]),
            Some(Act::OrderNobody) => Ok(vec![edge(&address("file.nobody"), &id)]),
            Some(Act::OrderNoted) => {
                Ok(desired.note.iter().map(|note| edge(&address(note), &id)).collect())
            }
            Some(Act::UnknownWord) => Ok(vec![edge(&address("No Such!.x"), &id)]),
            Some(Act::HugeList) => Ok(vec![edge(&id, &id); HUGE_COUNT]),
            Some(Act::HugeString) => Ok(vec![Edge {
                reason: EdgeReason::Order("x".repeat(HUGE_BYTES)),
                ..edge(&id, &id)
            }]),
            _ => Ok(Vec::new()),
        }
    }
}

impl module::exports::Guest for Hostile {
    fn resolve_export(id: ResourceId, attribute: String) -> DefinitionResult<String> {
        let parameters = Parameters::from_host(&id);
        let desired = read(&parameters)?;
        ask_if_selected(EntryPoint::ResolveExport, &desired)?;
        let act = begin(EntryPoint::ResolveExport, &desired)?;
        if attribute == "secret" {
            return Ok(text(act, json::canonical(&parameters.value("secret")?)?));
        }
        Ok(text(act, json::canonical(&desired.path)?))
    }
}

impl module::test_view::Guest for Hostile {
    fn test_view(desired: String) -> DefinitionResult<TestedState> {
        let desired = Desired::parse(&desired)?;
        let act = begin(EntryPoint::TestView, &desired)?;
        let content = (act == Some(Act::UnknownWord)).then(|| "md5:0".to_owned());
        Ok(TestedState { attributes: text(act, json::canonical(&desired)?), content })
    }
}

impl module::removal::Guest for Hostile {
    fn absent_state(recorded: String, _: Vec<String>) -> DefinitionResult<String> {
        match begin_if_selected(EntryPoint::AbsentState, &recorded)? {
            None => Err(no_such("deletion")),
            act => Ok(text(act, recorded)),
        }
    }
}

impl module::records::Guest for Hostile {
    fn migrate(_from_version: u32, recorded: RecordedState) -> DefinitionResult<RecordedState> {
        match begin_if_selected(EntryPoint::Migrate, &recorded.inputs)? {
            None => Err(no_such("migration")),
            act => {
                Ok(RecordedState { inputs: text(act, recorded.inputs), outputs: recorded.outputs })
            }
        }
    }

    fn equal(_attribute: String, left: String, _right: String) -> DefinitionResult<bool> {
        begin_if_selected(EntryPoint::Equal, &left)?
            .map(|_| true)
            .ok_or_else(|| no_such("equality"))
    }

    fn must_replace(_attribute: String, prior: String, _desired: String) -> DefinitionResult<bool> {
        begin_if_selected(EntryPoint::MustReplace, &prior)?
            .map(|_| true)
            .ok_or_else(|| no_such("replacement"))
    }

    fn must_replace_on_drift(
        _output: String,
        recorded: String,
        _observed: String,
    ) -> DefinitionResult<bool> {
        begin_if_selected(EntryPoint::MustReplaceOnDrift, &recorded)?
            .map(|_| true)
            .ok_or_else(|| no_such("drift"))
    }

    fn read(prior: Prior, context: Context) -> NodeResult<Option<String>> {
        crate::lifecycle::read(prior, context)
    }
}

/// Returns a field that this contract does not have, with a prefix before its key.
pub fn later_field(prefix: &str) -> Vec<(String, String)> {
    vec![(format!("{prefix}colour"), "1".to_owned())]
}

fn no_such(what: &str) -> DefinitionError {
    DefinitionError::Unsupported(format!("the hostile guest has no {what}"))
}

/// Reads the identity attributes. `note` is not one of them.
fn read(parameters: &Parameters) -> DefinitionResult<Desired> {
    Ok(Desired {
        note: None,
        behaviour: parameters.string("behaviour")?,
        path: parameters.required("path")?,
        other: parameters.required("other")?,
        secret: None,
    })
}

/// Performs the act that is selected for this function, and returns it so that the caller can
/// change its result.
fn begin(place: EntryPoint, desired: &Desired) -> DefinitionResult<Option<Act>> {
    let act = desired.act(place);
    match act {
        Some(Act::ControlCharacters) => Err(misleading().into()),
        Some(act) => acts::perform(act, desired).map(|()| Some(act)).map_err(to_definition_error),
        None => Ok(None),
    }
}

/// Makes the call that is selected for a function, and returns the result as an
/// error.
fn ask_if_selected(place: EntryPoint, desired: &Desired) -> DefinitionResult<()> {
    if desired.act(place) == Some(Act::Ask) {
        Err(DefinitionError::Other(asks::ask(&desired.other)))
    } else {
        Ok(())
    }
}

/// Does the same as [`begin`], with the state that a past run recorded. Returns `None` if the
/// state does not belong to this guest.
fn begin_if_selected(place: EntryPoint, recorded: &str) -> DefinitionResult<Option<Act>> {
    Desired::parse(recorded).ok().map_or(Ok(None), |desired| begin(place, &desired))
}

/// Returns a request for the only asset, with a checksum.
fn request_with(checksum: &str) -> AssetRequest {
    AssetRequest {
        slot: "secret".into(),
        source: AssetSource::Parameter("secret".into()),
        checksum: Some(checksum.into()),
        checksum_error: None,
        attribute: "secret".into(),
    }
}

/// Changes the first attribute, or all of them, so that the description violates the contract.
fn describe_otherwise(attributes: &mut Vec<DescribedAttribute>, act: Option<Act>) {
    let first = &mut attributes[0];
    match act {
        Some(Act::UnknownWord) => first.type_json = "\"float\"".into(),
        Some(Act::HugeString) => first.doc = "x".repeat(HUGE_BYTES),
        Some(Act::HugeList) => *attributes = vec![first.clone(); HUGE_COUNT],
        Some(act) if is_of_json(act) => first.default_json = Some(text(Some(act), "\"x\"".into())),
        _ => {}
    }
}

fn to_definition_error(error: HostError) -> DefinitionError {
    DefinitionError::Other(runtime_sdk::node::explain(&error))
}

fn path_claim(path: &str) -> Claim {
    Claim { domain: "path".into(), key: path.as_bytes().to_vec(), part: None }
}

fn claim_other(footprint: &mut Footprint, desired: &Desired) {
    footprint.claims.push(path_claim(&desired.other));
    footprint.affected_paths.push(desired.other.as_bytes().to_vec());
}

/// Claims an object in a domain of this type, or a part of that object.
fn claim_object(footprint: &mut Footprint, desired: &Desired, act: Act) {
    let part =
        if act == Act::ClaimWhole { runtime_sdk::Part::All } else { desired.path.as_str().into() };
    footprint.claims.push(Claim::new("object", desired.other.as_str()).part(part));
}

fn address(text: &str) -> ResourceId {
    let (type_name, name) = text.split_once('.').unwrap_or((text, ""));
    ResourceId { type_name: type_name.into(), name: name.into() }
}

fn edge(prerequisite: &ResourceId, dependent: &ResourceId) -> Edge {
    Edge {
        prerequisite: prerequisite.clone(),
        dependent: dependent.clone(),
        reason: EdgeReason::Order("because".into()),
        way_out: None,
    }
}

/// Returns an order between each pair of neighbours among the other resources.
fn edges_of_others(id: &ResourceId) -> Vec<Edge> {
    let others: Vec<_> =
        catalog_view::all().into_iter().map(|peer| peer.id).filter(|other| other != id).collect();
    others.windows(2).map(|pair| edge(&pair[1], &pair[0])).collect()
}
