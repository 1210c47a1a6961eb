//! The built-in modules keep the contract.

use runtime::builtins;
use runtime_engine::{Engine, EngineError, EngineOptions};
use runtime_module_check::{
    DEADLINE, FindingSeverity, OtherProcess, RuleVerdict, Sample, Transcript, check, read_samples,
    transcribe,
};

/// Creates the second transcript in this same process. For tests only.
struct InProcessTranscriber(Vec<u8>, Vec<Sample>);

impl OtherProcess for InProcessTranscriber {
    fn transcript(&self) -> Result<Transcript, String> {
        transcribe(&engine(), &self.0, &self.1).map_err(|error| error.to_string())
    }
}

fn engine() -> Engine {
    Engine::new(EngineOptions {
        definition_deadline: DEADLINE,
        builtins: builtins::ALL,
        cache: Some(testkit::code_cache::filled_directory()),
        ..EngineOptions::default()
    })
    .unwrap()
}

#[test]
fn builtins_pass_all_rules() {
    let mut failed = Vec::new();
    for builtin in builtins::ALL.iter() {
        let samples = read_samples("samples.hcl", builtin.samples.to_owned()).unwrap();
        assert!(!samples.is_empty(), "`samples.hcl` of `{}` declares nothing", builtin.name);
        let elsewhere = InProcessTranscriber(builtin.bytes().to_vec(), samples.clone());
        let report = check(&engine(), builtin.bytes(), &samples, Some(&elsewhere)).unwrap();
        for rule in &report.rules {
            let is_satisfied =
                matches!(rule.verdict, RuleVerdict::Passed | RuleVerdict::NotApplicable(_));
            let warnings: Vec<_> = rule
                .findings
                .iter()
                .filter(|finding| finding.severity > FindingSeverity::Note)
                .collect();
            if !is_satisfied || !warnings.is_empty() {
                failed.push(format!("{}: {rule:#?}", builtin.name));
            }
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

#[test]
fn check_rejects_non_component() {
    assert!(matches!(check(&engine(), b"text", &[], None), Err(EngineError::Invalid { .. })));
}
