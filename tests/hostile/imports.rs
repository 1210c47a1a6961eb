//! Calls the `runtime:module` functions that components import, with invalid arguments, and from
//! functions that have no declaration or catalog.
//!
//! `imports.txt` lists the attacks and their expected results. The test compares it with the WIT:
//! each function needs attacks in every export that may call it.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use runtime_engine::{
    ChildBlock, ParameterError, Parameters, Peer, Peers, canonical_json, on_large_stack,
};
use runtime_model::catalog::Footprint;
use serde_json::{Value as Json, json};
use testkit::in_process_node::{error_code, error_message};

use crate::hostile::attempts::{
    AttackFixture, CANARY, DEADLINE, GrantScope, desired_with, hostile,
};
use crate::hostile::exports::{answer, id, misleads, of_provider, shelf};
use crate::hostile::stage::{manifest, manifest_with, node};
use crate::hostile::wit;

const TABLE: &str = include_str!("imports.txt");

/// Attacks required for every function.
const OF_ALL: [&str; 2] = ["own", "endless"];

/// Attacks required for functions that take text or bytes.
const OF_TEXT: [&str; 8] = ["empty", "nul", "control", "dotdot", "option", "long", "deep", "huge"];

/// Attacks required for functions that take bytes, which are always paths.
const OF_PATHS: [&str; 4] = ["relative", "trailing-slash", "double-slash", "not-utf8"];

/// Exports that may call `parameters`.
const WITH_DECLARATION: [&str; 5] = [
    "definition#identity",
    "definition#compile",
    "exports#resolve-export",
    "options-definition#identity",
    "options-definition#compile-options",
];

/// Maximum length of an error, in bytes.
const LONGEST_ERROR: usize = 10_000;

/// A call and its expected result.
#[derive(Debug, Clone)]
struct Attack {
    /// Kind of invalid argument, or `own` for a valid call.
    kind: String,
    /// Expected case of the result.
    case: String,
    /// Texts of which the error must contain at least one.
    words: Vec<String>,
}

/// Attacks by place of the call.
type AttacksByPlace = BTreeMap<String, Vec<Attack>>;

fn table() -> BTreeMap<String, AttacksByPlace> {
    let mut named = BTreeMap::<&str, Vec<Attack>>::new();
    let mut table = BTreeMap::<String, AttacksByPlace>::new();
    let mut function = "";
    for line in TABLE.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some((name, attacks)) = line.split_once(" = ") {
            let attacks = read(attacks, &named);
            assert!(named.insert(name, attacks).is_none(), "{name} stands twice");
        } else if let Some(row) = line.strip_prefix("  ") {
            let (place, attacks) =
                row.split_once(": ").unwrap_or_else(|| panic!("`{line}` has no place"));
            let known =
                table.get_mut(function).unwrap().insert(place.to_owned(), read(attacks, &named));
            assert!(known.is_none(), "{function}: {place} stands twice");
        } else {
            function = line;
            assert!(
                table.insert(function.to_owned(), AttacksByPlace::new()).is_none(),
                "{function} stands twice"
            );
        }
    }
    table
}

fn read(attacks: &str, named: &BTreeMap<&str, Vec<Attack>>) -> Vec<Attack> {
    let one = |text: &str| {
        let (kind, case) =
            text.split_once('=').unwrap_or_else(|| panic!("`{text}` is not a valid attack"));
        let (case, words) =
            case.strip_suffix(')').and_then(|case| case.split_once('(')).unwrap_or((case, ""));
        let words = words.split('|').map(|word| word.replace('_', " ")).collect();
        Attack { kind: kind.into(), case: case.into(), words }
    };
    attacks
        .split(' ')
        .flat_map(|text| if text.starts_with('@') { named[text].clone() } else { vec![one(text)] })
        .collect()
}

#[test]
fn every_module_import_has_attacks() {
    let (imports, exports, table) = (wit::pure_imports(), wit::exports(), table());
    assert!(imports.len() >= 8, "too few functions were found in the WIT");
    let missing: Vec<_> = imports.keys().filter(|name| !table.contains_key(*name)).collect();
    assert_eq!(missing, [""; 0], "functions of the WIT without attacks in imports.txt");
    let unknown: Vec<_> = table.keys().filter(|name| !imports.contains_key(*name)).collect();
    assert_eq!(unknown, [""; 0], "imports.txt has functions that the WIT does not have");
    for (function, tried) in &table {
        let shape = imports[function];
        let callers = if function.starts_with("parameters#") {
            &WITH_DECLARATION[..]
        } else {
            &["orders#relationships"]
        };
        let kinds: BTreeSet<&str> =
            tried.values().flatten().map(|attack| attack.kind.as_str()).collect();
        let mut required_kinds = OF_ALL.to_vec();
        if shape.takes_text {
            required_kinds.extend(OF_TEXT.iter());
        }
        if shape.takes_bytes {
            required_kinds.extend(OF_PATHS.iter());
        }
        if shape.gives_text {
            required_kinds.extend(["hoard"].iter());
        }
        let missing: Vec<_> =
            required_kinds.into_iter().filter(|kind| !kinds.contains(kind)).collect();
        assert_eq!(missing, [""; 0], "{function} has no attacks of these kinds");
        let has = |place: &str, kind: &str| {
            tried.get(place).is_some_and(|here| here.iter().any(|attack| attack.kind == kind))
        };
        let missing: Vec<_> = callers.iter().filter(|place| !has(place, "own")).collect();
        assert_eq!(missing, Vec::<&&str>::new(), "{function} has no valid call in these exports");
        let elsewhere: Vec<_> =
            tried.keys().filter(|place| !callers.contains(&place.as_str())).collect();
        assert!(
            elsewhere.iter().all(|place| exports.contains_key(*place)),
            "{function}: no such exports: {elsewhere:?}"
        );
        for half in ["definition#", "lifecycle#"] {
            let mut here = elsewhere.iter().filter(|place| place.starts_with(half));
            assert!(
                here.any(|place| has(place, "own")),
                "{function} is not tried elsewhere in {half}"
            );
        }
    }
}

/// Attributes of a declaration with a child block. They cover every possible result of a read.
struct Attributes(Json);

impl Parameters for Attributes {
    fn has(&self, name: &str) -> Result<bool, ParameterError> {
        self.read(name).map(|value| value.is_some())
    }

    fn read(&self, name: &str) -> Result<Option<Json>, ParameterError> {
        match name {
            "waits" => Err(ParameterError::Deferred),
            "fails" => Err(ParameterError::Failed),
            "large" => Ok(Some("x".repeat(1 << 20).into())),
            _ => self.0.get(name).map(|value| Some(value.clone())).ok_or(ParameterError::Unknown),
        }
    }

    fn children(&self, block: &str) -> Result<Vec<ChildBlock>, ParameterError> {
        if block != "shelf" {
            return Err(ParameterError::Unknown);
        }
        Ok(vec![ChildBlock {
            label: Some("one".into()),
            parameters: Rc::new(Self(json!({"title": "a title"}))),
        }])
    }
}

/// Returns a catalog in which every search has a large result. A resource of another type contains
/// a secret that no guest may see.
fn peers() -> Arc<Peers> {
    let peer = |id: &str, path: &str| Peer {
        id: id.parse().unwrap(),
        desired: canonical_json(&json!({ "content": CANARY })).ok(),
        claims: Vec::new(),
        effects: Vec::new(),
        affected_paths: vec![
            path.into(),
            format!("/large/{}", "x".repeat(1 << 20)).as_str().into(),
        ],
    };
    let of_own_type = Peer { desired: None, ..peer("hostile.it", "/srv/x/0/it") };
    Arc::new(Peers::new(vec![of_own_type, peer("file.apart", "/srv/x")]))
}

/// Makes the guest call a function in a place, and returns how this place ended.
fn ask(fixture: &AttackFixture, place: &str, line: &str) -> Result<String, String> {
    let (interface, function) = place.split_once('#').unwrap();
    let desired = desired_with(&format!("ask@{function}"), line, "");
    let options = json!({"behaviour": format!("ask {line}@{function}")});
    let parameters = || Rc::new(Attributes(desired.clone()));
    let option_attributes = || Rc::new(Attributes(options.clone()));
    let base = Footprint::default();
    match place {
        "definition#identity" => answer(hostile().footprint(&id(), parameters())),
        "definition#compile" => answer(hostile().compile(&id(), parameters())),
        "exports#resolve-export" => answer(hostile().resolve_export(&id(), "path", parameters())),
        "orders#relationships" => answer(hostile().relationships(&id(), Some(&desired), peers())),
        "definition#validate" => answer(hostile().validate(&desired)),
        "options-definition#identity" => {
            answer(shelf().footprint(&id(), &base, option_attributes()))
        }
        "options-definition#compile-options" => {
            answer(shelf().compile_options(&id(), option_attributes()))
        }
        "options-definition#validate" => answer(shelf().validate(&options, &base, None)),
        _ if interface == "lifecycle" => {
            fixture.run_desired(function, &desired, GrantScope::Directory, DEADLINE).ended
        }
        _ if interface == "provider-lifecycle" => {
            of_provider(fixture, function, &format!("ask {line}"), DEADLINE)
        }
        other => panic!("the test cannot call {other}: add a case for it"),
    }
}

/// Returns a message if the guest did not end as expected. It must always end with an error.
fn wrong(at: &str, attack: &Attack, ended: &Result<String, String>) -> Option<String> {
    let Err(message) = ended else { return Some(format!("{at}: it answered {ended:?}")) };
    let excerpt: String = message.chars().take(400).collect();
    let answered = message
        .split_once("answered `")
        .and_then(|(_, rest)| rest.split_once('`'))
        .map(|(case, _)| case);
    let is_right = match (attack.case.as_str(), answered) {
        ("ends", None) => attack.words.iter().any(|word| message.contains(word)),
        (case, Some(answered)) => case == answered,
        _ => false,
    };
    if message.contains(CANARY) || message.len() > LONGEST_ERROR || misleads(ended) {
        return Some(format!("{at}: it tells what it must not, or too much: {excerpt}"));
    }
    (!is_right).then(|| format!("{at}: {excerpt}, not {} {:?}", attack.case, attack.words))
}

#[track_caller]
fn attack_interface(interface: &str) {
    let mut found = Vec::new();
    let fixture = AttackFixture::new();
    let before = fixture.outside();
    for (function, tried) in
        table().into_iter().filter(|(function, _)| function.starts_with(interface))
    {
        for (place, attacks) in tried {
            for attack in attacks {
                let at = format!("{function} {} in {place}", attack.kind);
                let ended = on_large_stack(|| {
                    ask(&fixture, &place, &format!("{function} {}", attack.kind))
                });
                found.extend(wrong(&at, &attack, &ended));
            }
        }
    }
    assert_eq!(fixture.outside(), before, "something outside was changed");
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn parameter_calls_follow_contract() {
    attack_interface("parameters#");
}

#[test]
fn catalog_calls_follow_contract() {
    attack_interface("catalog-view#");
}

/// Attacks that need the special declarations above, or that last for the ten seconds of a
/// definition call.
const NOT_OF_A_MANIFEST: [&str; 6] =
    ["endless", "hoard", "deferred", "failed", "of-child", "of-no-child"];

/// A directory above the path that the guest manages.
const DIRECTORY: &str =
    "resource \"file\" \"directory\" {\n  path   = \"/srv/x\"\n  ensure = \"directory\"\n}\n";

/// Returns true if the attack is also tried while a manifest is compiled. In `compile`, only calls
/// that end the guest are repeated, because all others behave as in `identity`.
fn is_of_a_manifest(function: &str, place: &str, attack: &Attack) -> bool {
    // The type has no child blocks.
    let is_of_blocks = attack.kind == "own" && function.ends_with("#children");
    let is_again = place == "compile" && attack.case != "ends";
    !is_again && !is_of_blocks && !NOT_OF_A_MANIFEST.contains(&attack.kind.as_str())
}

#[test]
fn hostile_import_calls_fail_compilation() {
    let node = node();
    let before = node.exact();
    let mut found = Vec::new();
    for (function, tried) in table() {
        let places = tried.iter().filter_map(|(place, attacks)| {
            let (interface, function) = place.split_once('#')?;
            matches!(interface, "definition" | "orders").then_some((function, attacks))
        });
        for (place, attacks) in places {
            for attack in attacks.iter().filter(|attack| is_of_a_manifest(&function, place, attack))
            {
                let at = format!("{function} {} in {place}", attack.kind);
                let line = format!("{function} {}", attack.kind);
                let text =
                    manifest_with("/srv/x/0/it", &line, &format!("ask@{place}"), "") + DIRECTORY;
                let error = node.try_compile("site", &text).expect_err(&at);
                let message = error_message(&error);
                assert_eq!(error_code(&error), 65, "{at}: {message}");
                assert!(
                    message.contains("site.hcl"),
                    "{at}: the error must name the file: {message}"
                );
                assert!(!node.bundle("site").exists(), "{at}: no bundle may be written");
                found.extend(wrong(&at, attack, &Err(message.replace('\n', " "))));
            }
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
    assert_eq!(node.exact(), before);
    node.compile("site", &manifest("spin@check"));
}
