//! For each flaw of `tests/guests/broken`, `module check` reports exactly the rule that it breaks.

use runtime_engine::{Engine, EngineOptions};
use runtime_module_check::{
    CheckReport, ContractRule, DEADLINE, OtherProcess, RuleVerdict, Sample, Transcript,
};
use testkit::guests;

/// Declarations for the guest. They are valid unless a flaw makes every declaration invalid.
const SAMPLES: &str = r#"
resource "broken" "bare" {
  path = "/srv/bare"
}

resource "broken" "full" {
  path   = "/srv/full"
  ensure = "present"
  perm   = "0600"
  size   = 3
  note   = { list = [1, "two"], none = false }
  key    = "hunter2"
  text   = "text"
}
"#;

struct InProcessTranscriber<'a>(&'a [u8], &'a [Sample]);

impl OtherProcess for InProcessTranscriber<'_> {
    fn transcript(&self) -> Result<Transcript, String> {
        runtime_module_check::transcribe(&engine(), self.0, self.1)
            .map_err(|error| error.to_string())
    }
}

fn engine() -> Engine {
    let cache = Some(testkit::code_cache::directory());
    Engine::new(EngineOptions { cache, definition_deadline: DEADLINE, ..EngineOptions::default() })
        .unwrap()
}

fn check(word: &str) -> CheckReport {
    let component = guests::broken(word);
    let samples = runtime_module_check::read_samples("samples.hcl", SAMPLES.to_owned()).unwrap();
    runtime_module_check::check(
        &engine(),
        &component,
        &samples,
        Some(&InProcessTranscriber(&component, &samples)),
    )
    .unwrap()
}

#[track_caller]
fn assert_breaks(word: &str, rule: ContractRule) {
    let report = check(word);
    let broken: Vec<ContractRule> = report
        .rules
        .iter()
        .filter(|rule| rule.verdict == RuleVerdict::Failed)
        .map(|rule| rule.rule)
        .collect();
    assert_eq!(broken, [rule], "{word}: {report:#?}");
}

#[test]
fn sound_component_passes_every_rule() {
    let report = check("none");
    for rule in &report.rules {
        let is_satisfied =
            rule.verdict == RuleVerdict::Passed || rule.rule == ContractRule::RelationshipsActions;
        assert!(is_satisfied && rule.findings.is_empty(), "{rule:#?}");
    }
}

macro_rules! flaws {
    ($($(#[$attribute:meta])* $test:ident: $word:literal breaks $rule:ident,)*) => {
        $(#[test]
        $(#[$attribute])*
        fn $test() {
            assert_breaks($word, ContractRule::$rule);
        })*

        const WORDS: &[&str] = &[$($word),*];

        const RULES: &[ContractRule] = &[$(ContractRule::$rule),*];
    };
}

// A test compiles its own component. So all are ignored, except those of permissions, purity,
// limits and secrets.
flaws! {
    #[ignore = "slow"] describing_counts: "describe-counts" breaks DescribeStable,
    #[ignore = "slow"] describing_traps: "describe-traps" breaks DescribeTotal,
    #[ignore = "slow"] describing_leaves_texts_out: "describe-silent" breaks DescribeDocumented,
    #[ignore = "slow"] describing_a_default_of_another_type: "describe-default" breaks DescribeValid,
    asking_for_what_is_not_there: "ask-unknown" breaks CapabilityAsks,
    compiling_counts: "compile-counts" breaks CompilePure,
    #[ignore = "slow"] compiling_looks_back: "compile-looks-back" breaks CompilePure,
    compiling_reads_the_clock: "compile-clock" breaks ImportsNone,
    compiling_runs_for_ever: "compile-spins" breaks LimitsKept,
    compiling_takes_all_memory: "compile-allocates" breaks LimitsKept,
    #[ignore = "slow"] compiling_to_broken_json: "compile-broken" breaks AnswersForm,
    #[ignore = "slow"] compiling_reads_the_unknown: "compile-reads-unknown" breaks ReadsDescribed,
    #[ignore = "slow"] compiling_goes_on_without_what_waits: "compile-ignores-waiting" breaks DeferredPassedOn,
    compiling_quotes_values: "compile-quotes" breaks MessagesSilent,
    #[ignore = "slow"] an_asset_blames_nothing: "asset-blames" breaks AssetsNamed,
    #[ignore = "slow"] any_slot_takes_an_asset: "slot-any" breaks AssignSlots,
    #[ignore = "slow"] an_asset_is_not_listed: "asset-unlisted" breaks AssignSlots,
    #[ignore = "slow"] the_default_differs: "default-differs" breaks DefaultOmitted,
    #[ignore = "slow"] an_alias_differs: "alias-differs" breaks EnsureCanonical,
    #[ignore = "slow"] declared_word_is_rejected: "word-refused" breaks EnsureWords,
    #[ignore = "slow"] identity_reads_another: "identity-reads" breaks IdentityReads,
    #[ignore = "slow"] identity_differs_from_footprint: "identity-differs" breaks IdentityFootprint,
    #[ignore = "slow"] validation_refuses_what_is_compiled: "validate-refuses" breaks ValidateAccepts,
    #[ignore = "slow"] validation_counts: "validate-counts" breaks AnswersRepeat,
    #[ignore = "slow"] validation_gives_no_time: "validate-no-time" breaks ValidateSemantics,
    #[ignore = "slow"] validation_accepts_the_unknown: "validate-unknown" breaks ValidateUnknown,
    #[ignore = "slow"] validation_accepts_other_types: "validate-types" breaks ValidateTypes,
    #[ignore = "slow"] validation_is_loose: "validate-loose" breaks ValidateStrict,
    the_view_hides_an_attribute: "view-hides" breaks ViewDeclared,
    #[ignore = "slow"] the_view_shows_an_alias: "view-alias" breaks ViewDeclared,
    #[ignore = "slow"] the_view_shows_null: "view-null" breaks ViewDeclared,
    #[ignore = "slow"] an_export_differs: "export-differs" breaks ExportEquals,
    #[ignore = "slow"] an_export_traps: "export-traps" breaks NeverTraps,
    an_export_reads_a_secret: "export-reads" breaks ExportReads,
    #[ignore = "slow"] an_order_of_others: "edge-others" breaks RelationshipsOwn,
    #[ignore = "slow"] an_order_with_nobody: "edge-unknown" breaks RelationshipsOwn,
    #[ignore = "slow"] an_order_for_an_action_of_nobody: "edge-action" breaks RelationshipsActions,
    #[ignore = "slow"] equality_of_anything: "equal-any" breaks SelectorsTotal,
    #[ignore = "slow"] equality_of_nothing: "equal-never" breaks SelectorsTotal,
    #[ignore = "slow"] migration_of_today: "migrate-any" breaks SelectorsTotal,
}

#[test]
fn every_flaw_and_rule_is_tested() {
    let source = include_str!("../guests/broken/src/behaviour.rs");
    let known: Vec<&str> = source
        .lines()
        .filter_map(|line| line.strip_suffix("\",")?.split_once(" = \""))
        .map(|(_, word)| word)
        .collect();
    assert_eq!(known, WORDS);
    // `SamplesAccepted` has no flaw, because it is about the declarations. The test below covers
    // it.
    let all: std::collections::BTreeSet<ContractRule> = ContractRule::ALL
        .iter()
        .copied()
        .filter(|rule| *rule != ContractRule::SamplesAccepted)
        .collect();
    assert_eq!(RULES.iter().copied().collect::<std::collections::BTreeSet<_>>(), all);
}

#[test]
fn invalid_samples_are_reported() {
    let samples = "resource \"broken\" \"a\" {\n  path = \"/etc\"\n}\nresource \"file\" \"b\" {\n  path = \"/srv/b\"\n}\n";
    let samples = runtime_module_check::read_samples("samples.hcl", samples.to_owned()).unwrap();
    let report = runtime_module_check::check(&engine(), guests::BROKEN, &samples, None).unwrap();
    let of = |rule: ContractRule| report.rules.iter().find(|report| report.rule == rule).unwrap();
    let findings: Vec<&str> = of(ContractRule::SamplesAccepted)
        .findings
        .iter()
        .map(|finding| finding.what.as_str())
        .collect();
    assert_eq!(
        findings,
        [
            "`compile` returns an error: `path`: the path is not beneath `/srv`",
            "expected a declaration of `broken`, found `file`"
        ]
    );
    assert!(
        matches!(of(ContractRule::CompilePure).verdict, RuleVerdict::NotTried(_)),
        "purity cannot be checked without a second process"
    );
}
