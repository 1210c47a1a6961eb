//! Formats the report of `module check`: one line for each rule, with its findings and the command
//! that reproduces them.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use host_access::terminal::{line, shortened};
use runtime_command::count;
use runtime_module_check::{CheckReport, Finding, FindingSeverity, RuleReport, RuleVerdict};
use runtime_report::Palette;
use serde_json::{Value as Json, json};

use super::table;

/// Maximum length of a shown input, in characters.
const MAX_INPUT_CHARS: usize = 300;

/// Arguments for the command that reproduces a finding.
#[derive(Debug, Clone, Copy)]
pub(in crate::cli) struct ReproduceArgs<'a> {
    /// Component file, or name of a built-in module.
    pub(in crate::cli) subject: &'a Path,
    pub(in crate::cli) declarations: &'a [PathBuf],
}

impl ReproduceArgs<'_> {
    fn command(&self, rule: &RuleReport) -> String {
        let mut command = format!("runtime module check {}", shell_quote(self.subject));
        for declaration in self.declarations {
            let _ = write!(command, " --declaration {}", shell_quote(declaration));
        }
        format!("{command} --rule {}", rule.rule)
    }
}

/// Returns a path as a word for the shell, quoted if necessary.
fn shell_quote(path: &Path) -> String {
    let text = line(&path.display().to_string());
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/._-+=:,".contains(&byte);
    if text.bytes().all(plain) { text } else { format!("'{}'", text.replace('\'', "'\\''")) }
}

/// Returns the whole report as text.
pub(in crate::cli) fn render(
    report: &CheckReport,
    reproduce_args: &ReproduceArgs<'_>,
    palette: &Palette,
) -> String {
    let mut text = format!("{}\n\n", heading(report));
    let rows: Vec<Vec<String>> = report.rules.iter().map(row).collect();
    for (rule, row) in report.rules.iter().zip(table(&rows, "  ")) {
        let style = match rule.verdict {
            RuleVerdict::Passed => palette.create,
            RuleVerdict::Failed => palette.error,
            RuleVerdict::NotTried(_) => palette.warning,
            RuleVerdict::NotApplicable(_) => palette.dim,
        };
        let _ = writeln!(text, "{style}{row}{style:#}");
        write_findings(rule, reproduce_args, &mut text);
    }
    text + "\n" + &totals(report) + "\n"
}

fn heading(report: &CheckReport) -> String {
    let what = report
        .type_name
        .as_ref()
        .map_or("a component without a valid description".to_owned(), |name| format!("`{name}`"));
    let samples =
        format!("{} given, {} generated", count(report.authored, "declaration"), report.generated);
    format!("{what}, {}: {samples}", report.component)
}

fn row(rule: &RuleReport) -> Vec<String> {
    let verdict = match rule.verdict {
        RuleVerdict::Passed => "passed",
        RuleVerdict::Failed => "FAILED",
        RuleVerdict::NotTried(_) => "not tried",
        RuleVerdict::NotApplicable(_) => "-",
    };
    let explanation = rule.verdict.reason().map_or_else(|| rule.rule.holds().to_owned(), line);
    vec![verdict.to_owned(), rule.rule.id().to_owned(), explanation]
}

fn write_findings(rule: &RuleReport, reproduce_args: &ReproduceArgs<'_>, text: &mut String) {
    for finding in &rule.findings {
        let sample =
            finding.sample.as_ref().map(|name| format!(" [{}]", line(name))).unwrap_or_default();
        let _ =
            writeln!(text, "      {}: {}{sample}", finding.severity.as_str(), line(&finding.what));
        if let Some(input) = display_input(finding) {
            let _ = writeln!(text, "        with {input}");
        }
    }
    if rule.more > 0 {
        let _ = writeln!(text, "      and {} more", rule.more);
    }
    if rule.findings.iter().any(|finding| finding.severity > FindingSeverity::Note) {
        let _ = writeln!(text, "      reproduce with: {}", reproduce_args.command(rule));
    }
}

fn display_input(finding: &Finding) -> Option<String> {
    let input = finding.input.as_ref().filter(|input| !input.is_null())?;
    Some(shortened(&line(&input.to_string()), MAX_INPUT_CHARS))
}

fn totals(report: &CheckReport) -> String {
    let [passed, failed, not_tried, not_applicable] =
        ["passed", "failed", "not-tried", "not-applicable"].map(|verdict| report.count(verdict));
    format!(
        "{}: {passed} passed, {failed} failed, {not_tried} not tried, {not_applicable} not applicable",
        count(report.rules.len(), "rule")
    )
}

/// Returns the fields of the record for a rule.
pub(in crate::cli) fn record(
    rule: &RuleReport,
    reproduce_args: &ReproduceArgs<'_>,
) -> Vec<(&'static str, Json)> {
    let finding = |finding: &Finding| {
        json!({
            "severity": finding.severity.as_str(),
            "what": finding.what,
            "declaration": finding.sample,
            "input": finding.input,
        })
    };
    vec![
        ("rule", json!(rule.rule.id())),
        ("holds", json!(rule.rule.holds())),
        ("verdict", json!(rule.verdict.as_str())),
        ("reason", json!(rule.verdict.reason())),
        ("tried", json!(rule.tried)),
        ("findings", rule.findings.iter().map(finding).collect()),
        ("more", json!(rule.more)),
        ("again", json!(reproduce_args.command(rule))),
    ]
}

/// Returns the data for the `result` record.
pub(in crate::cli) fn summary(report: &CheckReport) -> Json {
    json!({
        "component": report.component,
        "type": report.type_name,
        "declarations": { "given": report.authored, "made": report.generated },
        "passed": report.count("passed"),
        "failed": report.count("failed"),
        "not_tried": report.count("not-tried"),
        "not_applicable": report.count("not-applicable"),
    })
}

#[cfg(test)]
mod tests {
    use runtime_model::digest::ComponentDigest;
    use runtime_module_check::ContractRule;

    use super::*;

    #[test]
    fn failure_shows_input_and_command() {
        let finding = Finding {
            severity: FindingSeverity::Failure,
            what: "`validate` accepts\u{1b} a state".into(),
            sample: Some("motd".into()),
            input: Some(json!({"a": "x".repeat(500)})),
        };
        let rules = vec![
            RuleReport {
                rule: ContractRule::DescribeTotal,
                verdict: RuleVerdict::Passed,
                tried: 1,
                findings: vec![],
                more: 0,
            },
            RuleReport {
                rule: ContractRule::ValidateTypes,
                verdict: RuleVerdict::Failed,
                tried: 9,
                findings: vec![finding],
                more: 2,
            },
            RuleReport {
                rule: ContractRule::EnsureWords,
                verdict: RuleVerdict::NotTried("no declaration".into()),
                tried: 0,
                findings: vec![],
                more: 0,
            },
        ];
        let component = ComponentDigest::from_bytes([7; 32]);
        let report = CheckReport {
            unstable_imports: Vec::new(),
            component,
            type_name: Some("thing".parse().unwrap()),
            authored: 1,
            generated: 4,
            rules,
        };
        let reproduce_args = ReproduceArgs {
            subject: Path::new("my thing.wasm"),
            declarations: &[PathBuf::from("samples.hcl")],
        };
        let text = render(&report, &reproduce_args, &Palette::plain());
        let text =
            text.replace(&component.to_string(), "[digest]").replace(&"x".repeat(294), "[xs]");
        insta::assert_snapshot!(text, @r#"
        `thing`, [digest]: 1 declaration given, 4 generated

          passed     describe-total  `describe` always returns a description
          FAILED     validate-types  `validate` rejects values of the wrong type
              failure: `validate` accepts\u{1b} a state [motd]
                with {"a":"[xs]... (508 characters)
              and 2 more
              reproduce with: runtime module check 'my thing.wasm' --declaration samples.hcl --rule validate-types
          not tried  ensure-words    no declaration

        3 rules: 1 passed, 1 failed, 1 not tried, 0 not applicable
        "#);
        assert_eq!(summary(&report)["not_tried"], json!(1));
    }
}
