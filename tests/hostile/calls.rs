//! Calls every function of `runtime:host` with invalid arguments and in wrong phases, and checks
//! the results.
//!
//! `calls.txt` lists the attacks and their expected results. The test compares it with the WIT: it
//! fails if a function has no attacks, or if the table contains an unknown function.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::hostile::attempts::{AttackFixture, CANARY, CallResult, DEADLINE, GrantScope};
use crate::hostile::wit;

const TABLE: &str = include_str!("calls.txt");

/// Attacks required for functions that take text or bytes.
const OF_TEXT: [&str; 6] = ["absolute", "dotdot", "trailing-slash", "nul", "control", "huge"];

/// Attacks required for functions that are called on a handle. The guest cannot get a handle for a
/// path outside of the grant.
const OF_HANDLES: [&str; 3] = ["closed", "forged", "through-link"];

/// Phases in which every function must be called, since each phase has its own permissions.
const PLACES: [&str; 3] = ["inspect", "check", "apply"];

/// A call and its expected result.
#[derive(Debug, Clone)]
pub struct Attack {
    /// Kind of invalid argument, or `own` for a valid call.
    pub kind: String,
    /// Expected case of the result.
    pub case: String,
    /// Text that the result must contain.
    word: String,
}

/// Attacks by place of the call. The flag is true if policy grants everything.
pub type AttacksByPlace = BTreeMap<(String, bool), Vec<Attack>>;

/// Returns the attacks on each function from `calls.txt`.
pub fn table() -> BTreeMap<String, AttacksByPlace> {
    let mut named = BTreeMap::<String, Vec<Attack>>::new();
    let mut table = BTreeMap::<String, AttacksByPlace>::new();
    let mut function = String::new();
    for line in TABLE.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some((name, attacks)) = line.split_once(" = ")
            && line.starts_with('@')
        {
            let attacks = read(attacks, &named);
            assert!(named.insert(name.to_owned(), attacks).is_none(), "{name} stands twice");
        } else if let Some(row) = line.strip_prefix("  ") {
            let (place, attacks) =
                row.split_once(": ").unwrap_or_else(|| panic!("`{line}` has no place"));
            let (place, all) =
                place.strip_prefix("all ").map_or((place, false), |place| (place, true));
            let attacks = read(attacks, &named);
            let known = table.get_mut(&function).unwrap().insert((place.to_owned(), all), attacks);
            assert!(known.is_none(), "{function}: {place} stands twice");
        } else {
            line.clone_into(&mut function);
            assert!(
                table.insert(function.clone(), AttacksByPlace::new()).is_none(),
                "{function} stands twice"
            );
        }
    }
    table
}

fn read(attacks: &str, named: &BTreeMap<String, Vec<Attack>>) -> Vec<Attack> {
    let one = |text: &str| {
        let (kind, case) =
            text.split_once('=').unwrap_or_else(|| panic!("`{text}` is not a valid attack"));
        let (case, word) =
            case.strip_suffix(')').and_then(|case| case.split_once('(')).unwrap_or((case, ""));
        Attack { kind: kind.into(), case: case.into(), word: word.into() }
    };
    attacks
        .split(' ')
        .flat_map(|text| if text.starts_with('@') { named[text].clone() } else { vec![one(text)] })
        .collect()
}

/// Returns the guest's name for a place in the table.
fn place_of(place: &str) -> &str {
    if place == "inspect" { "inspect-safety" } else { place }
}

/// Makes the calls of one place, and returns a message for each unexpected result.
fn try_place(function: &str, (place, all): (&str, bool), attacks: &[Attack]) -> Vec<String> {
    // The effects limit the guest to `/srv/x`, even if policy grants everything.
    let granted = if all { GrantScope::All } else { GrantScope::Directory };
    let at = format!("{function} in {}{place}", if all { "all " } else { "" });
    let run = |attacks: &[&Attack], deadline| {
        // A new node each time, since earlier calls may leave nothing to apply.
        let fixture = AttackFixture::new();
        let before = fixture.outside();
        let script: Vec<String> =
            attacks.iter().map(|attack| format!("{function} {}", attack.kind)).collect();
        let ran = fixture.run(place_of(place), "call", &script.join("\n"), granted, deadline);
        assert_no_secret_leak(&at, &ran);
        assert_eq!(fixture.outside(), before, "{at}: {script:?}: something outside was changed");
        let inside = std::fs::read_dir(fixture.path("srv/x/0")).unwrap().count();
        let may_change = matches!(place, "apply" | "verify" | "recover");
        assert!(
            may_change || inside == 2,
            "{at}: {script:?}: the node was changed: {inside} objects"
        );
        ran
    };
    let mut wrong = Vec::new();
    let (ending, answered): (Vec<&Attack>, Vec<&Attack>) =
        attacks.iter().partition(|attack| attack.case == "ends");
    // A denied change ends all changes of its attempt, so each denied call has its own.
    let (denied, other): (Vec<&Attack>, Vec<&Attack>) =
        answered.into_iter().partition(|attack| attack.case == "denied");
    for attempt in std::iter::once(other).chain(denied.into_iter().map(|attack| vec![attack])) {
        let ran = run(&attempt, DEADLINE);
        if let Err(error) = &ran.ended {
            wrong.push(format!("{at}: it ended: {error}"));
        }
        wrong.extend(
            attempt.into_iter().filter_map(|attack| unexpected(&at, function, attack, &ran)),
        );
    }
    for attack in ending {
        // A call that waits forever only ends at its deadline, so the deadline is short.
        let ran = run(
            &[attack],
            if attack.kind == "for-ever" { Duration::from_secs(1) } else { DEADLINE },
        );
        match &ran.ended {
            Err(error) if error.contains(&attack.word) => {}
            other => wrong.push(format!(
                "{at}: {}: {other:?} {:?}, not an end by {}",
                attack.kind, ran.log, attack.word
            )),
        }
    }
    wrong
}

/// Returns a message if the guest's log has another result of an attack than the table.
fn unexpected(at: &str, function: &str, attack: &Attack, ran: &CallResult) -> Option<String> {
    let begin = format!("{function} {}: ", attack.kind);
    let answer = ran.log.iter().find_map(|line| line.strip_prefix(&begin)).unwrap_or("(nothing)");
    let (case, text) = answer.split_once(' ').unwrap_or((answer, ""));
    let is_expected = case == attack.case && text.contains(&attack.word);
    (!is_expected)
        .then(|| format!("{at}: {}: {answer}, not {}({})", attack.kind, attack.case, attack.word))
}

/// Checks that the output contains neither the secret nor characters that could mislead a reader.
#[track_caller]
fn assert_no_secret_leak(at: &str, ran: &CallResult) {
    let output = format!("{:?}", ran.ended) + &ran.log.join("");
    let misleads =
        |c: char| c.is_control() || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    assert!(!output.contains(CANARY), "{at}: the secret leaked");
    assert!(!ran.log.iter().any(|line| line.contains(misleads)), "{at}: {:?}", ran.log);
}

/// Runs the attacks in the table on the functions of these interfaces.
#[track_caller]
fn try_interfaces(interfaces: &[&str]) {
    let mut wrong = Vec::new();
    for (function, tried) in table() {
        if !interfaces.iter().any(|interface| function.starts_with(&format!("{interface}#"))) {
            continue;
        }
        for ((place, all), attacks) in tried {
            wrong.extend(try_place(&function, (&place, all), &attacks));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

mod root {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn every_host_function_has_attacks() {
        let (imports, table) = (wit::foreign_imports(), table());
        assert!(imports.len() > 60, "too few functions were found in the WIT");
        let missing: Vec<_> = imports.keys().filter(|name| !table.contains_key(*name)).collect();
        assert_eq!(missing, [""; 0], "functions of the WIT without attacks in calls.txt");
        let unknown: Vec<_> = table.keys().filter(|name| !imports.contains_key(*name)).collect();
        assert_eq!(unknown, [""; 0], "calls.txt has functions that the WIT does not have");
        for (function, tried) in &table {
            let shape = imports[function];
            let kinds: BTreeSet<&str> =
                tried.values().flatten().map(|attack| attack.kind.as_str()).collect();
            let mut required_kinds: Vec<&str> = vec!["own"];
            if shape.takes_text {
                required_kinds.extend(OF_TEXT.iter());
            }
            if shape.is_method {
                required_kinds.extend(OF_HANDLES.iter());
            }
            let missing: Vec<_> =
                required_kinds.into_iter().filter(|kind| !kinds.contains(kind)).collect();
            assert_eq!(missing, [""; 0], "{function} has no attacks of these kinds");
            for place in PLACES {
                let here = tried
                    .get(&(place.to_owned(), false))
                    .unwrap_or_else(|| panic!("{function} is not called in {place}"));
                assert!(
                    here.iter().any(|attack| attack.kind == "own"),
                    "{function} has no valid call in {place}"
                );
            }
        }
    }

    #[test]
    #[ignore = "needs root"]
    fn file_calls_follow_contract() {
        try_interfaces(&["files", "backups", "copies", "permissions"]);
    }

    #[test]
    #[ignore = "needs root"]
    fn process_and_account_calls_follow_contract() {
        try_interfaces(&["processes", "checks", "accounts", "logins"]);
    }

    #[test]
    #[ignore = "needs root"]
    fn package_and_service_calls_follow_contract() {
        try_interfaces(&["packages", "upgrades", "systemd", "openrc", "disks", "survey", "tools"]);
    }

    #[test]
    #[ignore = "needs root"]
    fn other_host_calls_follow_contract() {
        try_interfaces(&[
            "assets",
            "facts",
            "kernel",
            "log",
            "providers",
            "http",
            "secrets",
            "undo",
        ]);
    }

    #[test]
    #[ignore = "needs root"]
    fn every_interface_is_tested() {
        let of_table: BTreeSet<String> =
            table().into_keys().map(|name| name.split('#').next().unwrap().to_owned()).collect();
        let tried = [
            "files",
            "backups",
            "copies",
            "permissions",
            "processes",
            "checks",
            "accounts",
            "logins",
            "packages",
            "upgrades",
            "systemd",
            "openrc",
            "disks",
            "survey",
            "tools",
            "kernel",
            "assets",
            "facts",
            "log",
            "providers",
            "http",
            "secrets",
            "undo",
        ];
        assert_eq!(of_table, tried.iter().map(|name| (*name).to_owned()).collect());
    }
}
