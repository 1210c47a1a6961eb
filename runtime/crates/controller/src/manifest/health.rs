//! `health` blocks. The command can read variables, and all other values are constants.

use hcl_edit::Span;
use hcl_edit::expr::Expression;
use hcl_edit::structure::Block;
use runtime_language::blocks::{AllowedNames, BlockContent};
use runtime_model::health::{Health, HealthFormat};
use runtime_model::units;
use serde_json::Value as Json;

use super::reader::ManifestReader;

pub(super) const HEALTH_NAMES: AllowedNames = AllowedNames {
    block: "a `health` block",
    attributes: &["command", "format", "tries", "sleep", "timeout", "when"],
    blocks: &[],
    later: &[],
};

/// Default timeout of one try, in milliseconds.
const DEFAULT_TIMEOUT_MS: u64 = 10_000;

/// Default delay between tries, in milliseconds.
const DEFAULT_SLEEP_MS: u64 = 1_000;

impl ManifestReader<'_> {
    /// Parses a health check, and returns its command separately. Returns `None` if it has errors, which are reported.
    pub(super) fn health<'b>(&mut self, block: &'b Block) -> Option<(Health, &'b Expression)> {
        let found = self.content(&block.body, &HEALTH_NAMES);
        let command = block.body.get_attribute("command");
        if command.is_none() {
            let span = self.header(block);
            self.error(&span, "a `health` block needs `command`");
        }
        let words = HealthFormat::ALL.map(|format| format!("`{}`", format.as_str())).join(", ");
        let format = |json: &Json| {
            HealthFormat::ALL.into_iter().find(|format| json.as_str() == Some(format.as_str()))
        };
        let format = self.constant_as(&found, "format", &format!("one of {words}"), format);
        let tries = self.constant_as(&found, "tries", "a whole number from 1", |json| {
            u32::try_from(json.as_u64()?).ok()
        });
        let sleep = self.duration(&found, "sleep");
        let timeout = self.duration(&found, "timeout");
        if let (Some(sleep), false) =
            (found.attributes.get("sleep"), found.attributes.contains_key("tries"))
        {
            let span = self.span(sleep.key.span());
            let error = self.error(&span, "`sleep` has no effect without `tries`");
            error.hint = Some("set `tries`, or remove `sleep`".to_owned());
        }
        let health = Health {
            command: Vec::new(),
            format: format.map_or(HealthFormat::Exit, |(format, _)| format),
            tries: tries.map_or(1, |(tries, _)| tries),
            sleep_ms: sleep.unwrap_or(DEFAULT_SLEEP_MS),
            timeout_ms: timeout.unwrap_or(DEFAULT_TIMEOUT_MS),
            when: self
                .constant_as(&found, "when", "`\"end\"` or `\"status\"`", |json| {
                    serde_json::from_value(json.clone()).ok()
                })
                .map(|(when, _)| when),
        };
        Some((health, &command?.value))
    }

    pub(super) fn duration(&mut self, found: &BlockContent<'_>, name: &str) -> Option<u64> {
        let (text, span) = self.text(found, name)?;
        let parsed = units::milliseconds(&text);
        if parsed.is_none() {
            let error = self.error(&span, format!("`{name}` must be a duration"));
            error.hint =
                Some("write a whole number and a unit, `ms`, `s`, `m` or `h`: `\"5s\"`".to_owned());
        }
        parsed
    }
}
