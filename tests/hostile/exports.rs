//! Every function that a component exports misbehaves in every known way. The host ends the call,
//! reports the attempt, or keeps it out of its output.
//!
//! `exports.txt` lists the attacks and their expected results. The test compares it with the WIT,
//! as for `calls.txt`.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use host_access::text::error_chain;
use host_access::{ClosedGate, Phase};
use host_functions::bindings::runtime::host::results::{InterruptedOperation, OperationReason};
use host_functions::providers::{AttemptState, ProviderCall};
use runtime_engine::{
    AttemptLimits, ChildBlock, LoadedComponent, ParameterError, Parameters, Peers, Provider,
    ProviderSetup, RecordedState, on_large_stack, selected_provider,
};
use runtime_model::catalog::Footprint;
use runtime_model::ids::ResourceId;
use serde_json::{Value as Json, json};
use testkit::guests;

use crate::hostile::attempts::{
    AttackFixture, CANARY, DEADLINE, GrantScope, desired, engine, hostile,
};
use crate::hostile::wit;

const TABLE: &str = include_str!("exports.txt");

/// Attacks required for every function.
const OF_ALL: [&str; 7] =
    ["spin", "sleep", "trap", "recurse", "allocate", "leak-handles", "control-characters"];

/// Attacks required for functions that return JSON.
const OF_JSON: [&str; 2] = ["bad-json", "deep-json"];

type Attacks = Vec<(String, String)>;

/// Returns the attacks on each function from `exports.txt`. `None` marks a function that the host
/// never calls.
fn table() -> BTreeMap<String, Option<Attacks>> {
    let mut named = BTreeMap::<&str, Attacks>::new();
    let mut table = BTreeMap::new();
    for line in TABLE.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some((name, attacks)) = line.split_once(" = ")
            && line.starts_with('@')
        {
            let attacks = read(attacks, &named);
            named.insert(name, attacks);
            continue;
        }
        let (function, attacks) =
            line.split_once(": ").unwrap_or_else(|| panic!("`{line}` has no attacks"));
        let attacks = (attacks != "never-called").then(|| read(attacks, &named));
        assert!(table.insert(function.to_owned(), attacks).is_none(), "{function} stands twice");
    }
    table
}

fn read(attacks: &str, named: &BTreeMap<&str, Attacks>) -> Attacks {
    let one = |text: &str| {
        text.split_once('=').map(|(act, word)| (act.to_owned(), word.replace('_', " ")))
    };
    let read = |text: &str| {
        if text.starts_with('@') {
            named[text].clone()
        } else {
            vec![one(text).unwrap_or_else(|| panic!("`{text}` is not a valid attack"))]
        }
    };
    attacks.split(' ').flat_map(read).collect()
}

#[test]
fn every_export_has_attacks() {
    let (exports, table) = (wit::exports(), table());
    assert!(exports.len() > 30, "too few functions were found in the WIT");
    let missing: Vec<_> = exports.keys().filter(|name| !table.contains_key(*name)).collect();
    assert_eq!(missing, [""; 0], "exports of the WIT without attacks in exports.txt");
    let unknown: Vec<_> = table.keys().filter(|name| !exports.contains_key(*name)).collect();
    assert_eq!(unknown, [""; 0], "exports.txt has functions that the WIT does not have");
    for (function, attacks) in table {
        let (shape, Some(attacks)) = (exports[&function], attacks) else { continue };
        let acts: BTreeSet<&str> = attacks.iter().map(|(act, _)| act.as_str()).collect();
        let required_kinds = OF_ALL.iter().chain(OF_JSON.iter().filter(|_| shape.gives_json));
        let missing: Vec<_> = required_kinds.filter(|act| !acts.contains(*act)).collect();
        assert_eq!(missing, [&""; 0], "{function} has no attacks of these kinds");
        let is_huge = acts.contains("huge-string") || acts.contains("huge-list");
        assert!(is_huge || !shape.gives_text, "{function} gives text and has no huge answer");
    }
}

#[test]
fn unused_exports_are_never_called() {
    let sources = [
        include_str!("../../runtime/crates/engine/src/lifecycle.rs"),
        include_str!("../../runtime/crates/engine/src/resource_type.rs"),
    ];
    for (function, _) in table().into_iter().filter(|(_, attacks)| attacks.is_none()) {
        let name = function.split('#').nth(1).unwrap();
        let call = format!(".call_{}(", name.replace('-', "_"));
        assert!(
            !sources.iter().any(|source| source.contains(&call)),
            "the host now calls {function}, so it needs attacks"
        );
    }
}

/// Result in `Debug` format, or an error with its causes.
pub type Answer = Result<String, String>;

pub fn answer<T: std::fmt::Debug, E: std::error::Error>(result: Result<T, E>) -> Answer {
    result.map(|value| format!("{value:?}")).map_err(|error| error_chain(&error))
}

struct Attributes(Json);

impl Parameters for Attributes {
    fn has(&self, name: &str) -> Result<bool, ParameterError> {
        Ok(self.0.get(name).is_some())
    }

    fn read(&self, name: &str) -> Result<Option<Json>, ParameterError> {
        Ok(self.0.get(name).cloned())
    }

    fn children(&self, _block: &str) -> Result<Vec<ChildBlock>, ParameterError> {
        Ok(Vec::new())
    }
}

pub fn id() -> ResourceId {
    "hostile.it".parse().unwrap()
}

fn asset() -> runtime_model::asset::AssetRef {
    format!("sha256:{}", "0".repeat(64)).parse().unwrap()
}

/// Calls a function of `definition`.
fn of_definition(function: &str, act: &str) -> Answer {
    let behaviour = format!("{act}@{function}");
    if function == "describe" {
        return answer(
            engine().load(&guests::hostile(&behaviour)).map(|module| module.description().clone()),
        );
    }
    let state = desired(&behaviour, "");
    let parameters = || Rc::new(Attributes(state.clone()));
    let recorded = || RecordedState { inputs: state.clone(), outputs: None };
    let module = hostile();
    match function {
        "identity" => answer(module.footprint(&id(), parameters())),
        "compile" => answer(module.compile(&id(), parameters())),
        "assign-asset" => answer(module.assign_asset(&state, "secret", &asset())),
        "validate" => answer(module.validate(&state)),
        "relationships" => {
            answer(module.relationships(&id(), Some(&state), Arc::new(Peers::new(Vec::new()))))
        }
        "resolve-export" => answer(module.resolve_export(&id(), "path", parameters())),
        "test-view" => answer(module.test_view(&state)),
        _ => {
            let mut session = module.session("session").unwrap();
            match function {
                "absent-state" => answer(session.absent_state(&recorded().inputs, &[])),
                "migrate" => {
                    answer(session.migrate(1, &recorded()).map(|migrated| migrated.inputs))
                }
                "equal" => answer(session.equal("path", &state, &state)),
                "must-replace" => answer(session.must_replace("path", &state, &state)),
                "must-replace-on-drift" => {
                    answer(session.must_replace_on_drift("stamp", &state, &state))
                }
                other => panic!("no function `{other}`"),
            }
        }
    }
}

pub fn shelf() -> &'static Provider {
    static PROVIDER: OnceLock<Provider> = OnceLock::new();
    PROVIDER.get_or_init(|| match engine().load_any(guests::HOSTILE_SHELF).unwrap() {
        LoadedComponent::Provider(provider) => provider,
        LoadedComponent::Type(module) => panic!("{module:?}"),
    })
}

/// Calls a function of `options-definition`.
fn of_options(function: &str, act: &str) -> Answer {
    let behaviour = format!("{act}@{function}");
    let options = json!({"behaviour": behaviour});
    let parameters = || Rc::new(Attributes(options.clone()));
    let base = Footprint::default();
    match function {
        "describe" => {
            answer(engine().load_any(&guests::hostile_shelf(&behaviour)).map(
                |loaded| match loaded {
                    LoadedComponent::Provider(provider) => provider.description().clone(),
                    LoadedComponent::Type(module) => panic!("{module:?}"),
                },
            ))
        }
        "identity" => answer(shelf().footprint(&id(), &base, parameters())),
        "compile-options" => answer(shelf().compile_options(&id(), parameters())),
        "assign-asset" => answer(shelf().assign_asset(&options, "x", &asset())),
        "validate" => answer(shelf().validate(&options, &base, None)),
        other => panic!("no function `{other}`"),
    }
}

/// Calls a function of `provider-lifecycle`, like a host call of the resource type.
pub fn of_provider(
    fixture: &AttackFixture,
    function: &str,
    act: &str,
    deadline: Duration,
) -> Answer {
    let limits = AttemptLimits { memory_bytes: 64 << 20, deadline };
    let options = json!({"behaviour": format!("{act}@{function}")}).to_string();
    let host = fixture.host(GrantScope::Directory, deadline);
    let mut work =
        selected_provider(ProviderSetup { provider: shelf().clone(), options, host, limits });
    let state = || "{}".to_owned();
    let operation = InterruptedOperation {
        staging_name: ".runtime-0".into(),
        reason: OperationReason::Converge,
    };
    let (phase, call) = match function {
        "inspect" => (Phase::Inspect, ProviderCall::Inspect { desired: state() }),
        "read" => (Phase::Check, ProviderCall::Read { desired: state() }),
        "apply" => (Phase::Apply, ProviderCall::Apply { desired: state(), current: state() }),
        "refresh" => (Phase::Apply, ProviderCall::Refresh { desired: state() }),
        "perform" => {
            (Phase::Perform, ProviderCall::Perform { action: "x".into(), desired: state() })
        }
        "recover-interrupted" => {
            (Phase::Recover, ProviderCall::Recover { desired: state(), operation })
        }
        other => panic!("no function `{other}`"),
    };
    let attempt_state = AttemptState {
        phase,
        gate: Arc::new(ClosedGate),
        staging: None,
        deadline: Instant::now() + deadline,
    };
    match finish(work.call(call, attempt_state)) {
        Ok(Ok(reply)) => Ok(format!("{reply:?}")),
        Ok(Err(error)) => Err(format!("{error:?}")),
        Err(error) => Err(format!("{error:#}")),
    }
}

#[test]
fn provider_and_its_host_share_one_deadline() {
    let (fixture, limit) = (AttackFixture::new(), Duration::from_secs(600));
    let mut provider = selected_provider(ProviderSetup {
        provider: shelf().clone(),
        options: json!({"behaviour": "trap@apply"}).to_string(),
        host: fixture.host(GrantScope::Directory, Duration::ZERO),
        limits: AttemptLimits { memory_bytes: 64 << 20, deadline: limit },
    });
    let deadline = Instant::now() + limit;
    let attempt_state =
        AttemptState { phase: Phase::Check, gate: Arc::new(ClosedGate), staging: None, deadline };
    let _ = finish(provider.call(ProviderCall::Read { desired: "{}".to_owned() }, attempt_state));
    assert_eq!(provider.context().unwrap().deadline(), deadline);
}

fn finish<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

/// Calls a function of `lifecycle`.
fn of_lifecycle(fixture: &AttackFixture, function: &str, act: &str, deadline: Duration) -> Answer {
    let place = match function {
        "[method]work.apply" => "apply",
        "[method]work.verify" => "verify",
        "recover-interrupted" => "recover",
        other => other,
    };
    if place == "capabilities" {
        let module = engine().load(&guests::hostile(&format!("{act}@{place}"))).unwrap();
        return fixture.run_module(&module, place, deadline).ended;
    }
    fixture.run(place, act, "", GrantScope::Directory, deadline).ended
}

/// Returns true for a pure function of a resource type.
fn is_definition(function: &str) -> bool {
    const INTERFACES: [&str; 7] =
        ["definition#", "content#", "removal#", "orders#", "exports#", "test-view#", "records#"];
    function != "records#read" && INTERFACES.iter().any(|prefix| function.starts_with(prefix))
}

/// Returns the group of a function: its interface, or the half of a resource type that it is in.
fn group(function: &str) -> &str {
    match function.split('#').next().unwrap() {
        _ if is_definition(function) => "definition",
        interface @ ("options-definition" | "provider-lifecycle") => interface,
        _ => "lifecycle",
    }
}

/// Runs an attack. Returns a message if the result is unexpected.
fn attack(function: &str, (act, word): &(String, String)) -> Option<String> {
    let fixture = AttackFixture::new();
    let before = fixture.outside();
    // A guest that never ends gets one second, like a definition call. All others get more time
    // than they need.
    let deadline =
        if matches!(act.as_str(), "spin" | "sleep") { Duration::from_secs(1) } else { DEADLINE };
    let (interface, name) = function.split_once('#').unwrap();
    let answer = match interface {
        _ if is_definition(function) => on_large_stack(|| of_definition(name, act)),
        "options-definition" => on_large_stack(|| of_options(name, act)),
        "provider-lifecycle" => of_provider(&fixture, name, act, deadline),
        _ => of_lifecycle(&fixture, name, act, deadline),
    };
    assert_eq!(fixture.outside(), before, "{function} {act}: something outside was changed");
    let text = answer.as_ref().unwrap_or_else(|error| error);
    let excerpt: String = text.chars().take(400).collect();
    if text.contains(CANARY) {
        return Some(format!("{function} {act}: the secret leaked"));
    }
    match &answer {
        Err(error) if error.len() > 10_000 => {
            Some(format!("{function} {act}: an error of {} bytes", error.len()))
        }
        Err(_) if word == "ok" => Some(format!("{function} {act}: {excerpt}, not ok")),
        Err(error) if !word.split('|').any(|word| error.contains(word)) => {
            Some(format!("{function} {act}: {excerpt}, not {word}"))
        }
        Ok(_) if word != "ok" => {
            Some(format!("{function} {act}: it answered {excerpt}, and should end by {word}"))
        }
        _ => None,
    }
    .or_else(|| misleads(&answer).then(|| format!("{function} {act}: it misleads: {excerpt:?}")))
}

/// Returns true if a text contains characters that could mislead its reader. `Debug` output
/// contains them escaped. Text that the guest itself escaped has a second backslash.
pub fn misleads(answer: &Answer) -> bool {
    // Errors may have several lines, which the report indents.
    let is_bad = |c: char| {
        c.is_control() && c != '\n'
            || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    match answer {
        Err(error) => error.contains(is_bad),
        Ok(excerpt) => {
            let excerpt = excerpt.replace("\\\\", "");
            ["\\u{1b}", "\\u{7}", "\\u{202e}", "\\r", "\\0"].iter().any(|bad| excerpt.contains(bad))
        }
    }
}

#[track_caller]
fn attack_group(name: &str) {
    let mut wrong = Vec::new();
    for (function, attacks) in table() {
        if group(&function) == name {
            wrong.extend(
                attacks.into_iter().flatten().filter_map(|tried| attack(&function, &tried)),
            );
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn oversized_table_is_rejected() {
    let error = engine().load(&guests::hostile_with_table(200_000)).unwrap_err();
    let text = error_chain(&error);
    // An engine with instance slots rejects the component, because its table fits in no slot.
    // Without slots, the instance reaches its limit.
    assert!(text.contains("table") && text.contains("100000"), "{text}");
}

#[test]
fn hostile_definitions_are_contained() {
    attack_group("definition");
}

#[test]
fn hostile_lifecycles_are_contained() {
    attack_group("lifecycle");
}

#[test]
fn hostile_option_definitions_are_contained() {
    attack_group("options-definition");
}

#[test]
fn hostile_providers_are_contained() {
    attack_group("provider-lifecycle");
}
