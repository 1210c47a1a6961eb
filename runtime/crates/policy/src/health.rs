//! Decides which health checks of manifests may run.

use host_access::Domain;
use runtime_model::catalog::Catalog;
use runtime_model::health::Health;
use runtime_model::ids::ResourceId;

use super::rule::command_line;
use super::{Policy, Refusal};

impl Policy {
    /// Returns a refusal for each health check of `catalog` that may not run. Without a policy
    /// file all may run, and with one only those that it lists.
    pub fn health_check_refusals(&self, catalog: &Catalog) -> Vec<Refusal> {
        let checks = catalog
            .resources
            .iter()
            .flat_map(|resource| resource.health.iter().map(|health| (&resource.id, health)));
        checks.filter_map(|(id, health)| self.health_check_refusal(id, health)).collect()
    }

    /// Returns the refusal of one check of the resource `id`, if it may not run.
    pub fn health_check_refusal(&self, id: &ResourceId, health: &Health) -> Option<Refusal> {
        let program = health.command.first().map(String::as_str).unwrap_or_default();
        let denied = self
            .deny
            .objects
            .get(&Domain::Process)
            .and_then(|names| names.iter().find(|name| name.matches(program)));
        if let Some(pattern) = denied {
            let reason = format!(
                "the health check of `{id}` runs a program that the policy denies (`{}`)",
                pattern.as_str()
            );
            return Some(Refusal { reason, rule: None });
        }

        let line: Vec<Option<&str>> =
            health.command.iter().map(|word| Some(word.as_str())).collect();
        let granted = self
            .health
            .as_ref()
            .is_none_or(|patterns| patterns.iter().any(|pattern| pattern.matches(&line)));
        if granted {
            return None;
        }

        let words: Vec<Option<String>> = health.command.iter().cloned().map(Some).collect();
        let rule = Some(format!("health {{\n  run = [{}]\n}}", command_line(&words)));
        Some(Refusal {
            reason: format!("the policy does not allow the command of the health check of `{id}`"),
            rule,
        })
    }
}
