//! The plans of several hosts in one file. docs/formats/plan.md describes it.
#![allow(clippy::disallowed_methods, reason = "reads and writes the file that the user named")]

use std::fs::File;
use std::io::{BufReader, Read as _};
use std::path::Path;

use private_directory::Durability;
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_model::author::RunAuthor;
use runtime_model::error::ErrorKind;
use runtime_model::saved_plan::SavedPlan;
use runtime_model::selection::Selection;
use serde::{Deserialize, Serialize};

use crate::overview::{self, HostResult};

const MAX_FILE_BYTES: u64 = 1 << 30;

/// Version of the format, as the first member of the file.
#[derive(Serialize, Deserialize)]
pub(crate) enum PlansVersion {
    #[serde(rename = "1")]
    First,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HostPlans {
    pub(crate) hosts_plan_version: PlansVersion,
    pub(crate) author: RunAuthor,
    pub selection: Selection,
    pub reboot: bool,
    pub hosts: Vec<HostPlan>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HostPlan {
    pub name: String,
    pub(crate) address: String,
    /// `None` if the host could not plan. No apply of this file changes it.
    pub(crate) plan: Option<SavedPlan>,
    pub(crate) error: Option<String>,
    /// Steps and reboots, as they were shown.
    pub(crate) steps: Vec<String>,
}

impl HostPlans {
    /// Returns `None` if the path is anything but a file with the plans of hosts.
    pub fn read(path: &Path) -> Result<Option<Self>, CommandError> {
        let Some(file) = path.is_file().then(|| File::open(path).ok()).flatten() else {
            return Ok(None);
        };
        let mut file = BufReader::new(file.take(MAX_FILE_BYTES));
        let mut start = Vec::new();
        let read = file.by_ref().take(64).read_to_end(&mut start);
        if read.is_err() || !String::from_utf8_lossy(&start).contains("\"hosts_plan_version\"") {
            return Ok(None);
        }
        serde_json::from_reader(start.as_slice().chain(file)).map_err(|source| {
            ErrorKind::BadData
                .error(format!("`{}` is not a plan for hosts of this version", path.display()))
                .cause(source)
                .into()
        })
    }

    /// Writes a new file that only its owner can read.
    pub(crate) fn write(&self, path: &Path) -> Result<(), CommandError> {
        let text = serde_json::to_string_pretty(self).expect("it is plain data") + "\n";
        private_directory::replace(path, text.as_bytes(), 0o600, Durability::Cached)
            .map_err(|source| CommandError::Write { path: path.to_owned(), source })
    }

    pub fn show(self, as_markdown: bool, output: &CommandOutput) -> CommandResult {
        let result = |HostPlan { name, plan, error, steps, .. }| match plan {
            Some(plan) => HostResult { steps, ..HostResult::of_report(&name, plan.report, false) },
            None => HostResult { error, ..HostResult::not_run(&name, "") },
        };
        let results: Vec<_> = self.hosts.into_iter().map(result).collect();
        let remark = format!("planned by {}\n", self.author);
        CommandResult {
            exit: Exit::Done,
            remark,
            ..overview::answer(&results, as_markdown, output)
        }
    }
}

impl HostPlan {
    /// Returns the reason why the saved plan does not hold for a host that now has the plan `current`
    /// and these steps. The host checks each change again when it makes it.
    pub(crate) fn outdated_reason(&self, current: &SavedPlan, steps: &[String]) -> Option<String> {
        let saved = self.plan.as_ref()?;
        if !saved.is_for_release(&current.release) {
            return Some(
                "it was made for another manifest, or for another version of it".to_owned(),
            );
        }
        if let Some(step) = steps.iter().find(|step| !self.steps.contains(step)) {
            return Some(format!("it lacks this: {step}"));
        }
        let is_dropped = |step: &&String| !steps.contains(step) && !current.premises.is_empty();
        if let Some(step) = self.steps.iter().find(is_dropped) {
            return Some(format!("this is no longer declared: {step}"));
        }
        let mut premises = current.premises.iter();
        let (id, _) = premises.find(|(id, premises)| {
            saved.premises.get(id).is_none_or(|earlier| {
                earlier.run != premises.run || earlier.files != premises.files
            })
        })?;
        Some(format!("`{id}` has changed since"))
    }
}
