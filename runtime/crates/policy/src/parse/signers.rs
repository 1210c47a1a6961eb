//! Parses the rules `signer`.

use std::collections::BTreeSet;

use hcl_edit::Span;
use hcl_edit::structure::Block;
use host_access::text::escape;
use runtime_language::diagnostic::PolicyProblem;
use runtime_model::ids::OwnerName;

use super::PolicyParser;
use crate::signers::SignerRule;
use crate::{ModuleRule, Policy};

impl PolicyParser<'_> {
    pub(super) fn signer(&mut self, block: &Block, policy: &mut Policy) {
        let Some([name]) = self.reader.labels(block) else { return };

        let mut key = None;
        let mut may = BTreeSet::new();
        let mut owners = BTreeSet::new();
        for attribute in self.attributes(block, &["key", "may", "owners"]) {
            if attribute.has_key("key") {
                key =
                    self.text(attribute).and_then(|(text, span)| self.parse_or_report(&text, span));
                continue;
            }
            for (word, span) in self.texts(attribute) {
                if attribute.has_key("owners") {
                    let is_valid =
                        word == "*" || self.parse_or_report::<OwnerName>(&word, span).is_some();
                    owners.extend(is_valid.then_some(word));
                } else if ["assign", "modules", "secrets", "keys"].contains(&word.as_str()) {
                    may.insert(word);
                } else {
                    self.report_problem(
                        span,
                        "`may` lists `assign`, `modules`, `secrets` and `keys`",
                        None,
                    );
                }
            }
        }

        let span = block.ident.span();
        if !block.body.has_attribute("key") || may.is_empty() {
            return self.report_problem(
                span,
                "`signer` needs `key` and `may`",
                Some("write `may = [\"assign\"]` or `may = [\"modules\"]`"),
            );
        }
        if may.contains("assign") == owners.is_empty() {
            return self.report_problem(
                span,
                "`assign` and `owners` need each other",
                Some("`owners` lists the manifests that the key may assign, or is `[\"*\"]`"),
            );
        }
        let Some(key) = key else { return };

        let rule = SignerRule {
            key,
            signs_modules: may.contains("modules"),
            signs_secrets: may.contains("secrets"),
            signs_keys: may.contains("keys"),
            owners,
            line: self.line(span.clone()),
        };
        if policy.signers.insert(name.to_string(), rule).is_some() {
            self.report_problem(span, &format!("duplicate signer `{}`", name.as_str()), None);
        }
    }
}

/// Returns an error for each `module` rule whose signer may sign no module.
pub(super) fn problems(policy: &Policy) -> impl Iterator<Item = PolicyProblem> {
    let problem = |rule: &ModuleRule| {
        let signer = rule.signer.as_ref().filter(|signer| policy.module_key(signer).is_none())?;
        let message = format!("no rule `signer \"{}\"` has `modules` in `may`", escape(signer));
        Some(PolicyProblem { line: rule.line, column: 1, message, hint: None })
    };
    policy.modules.iter().filter_map(problem)
}
