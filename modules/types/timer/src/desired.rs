//! Desired state, as stored in the catalog.

use std::collections::BTreeMap;
use std::time::Duration;

use runtime_sdk::node::unchanged;
use runtime_sdk::processes::is_variable_name;
use runtime_sdk::{
    AccountName, DefinitionResult, Diagnostic, Effect, FileName, FileText, Footprint, NodeResult,
    Presence, Semantics, path,
};
use serde::{Deserialize, Serialize};
use text_files::text_file::reveal;
use text_files::{OwnedFile, readers};

use crate::units;

/// Time limit of a change. It includes the jobs of systemd.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Maximum length of a text in a unit file, in bytes.
const MAX_TEXT_BYTES: usize = 100_000;

/// Desired state of a timer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, runtime_sdk::Attributes)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// Name of the timer and of its service, without `.timer`.
    #[attribute(identity, exported)]
    pub name: FileName,
    /// When the command runs, in the format of `OnCalendar` in systemd: `daily`, `Mon *-*-* 02:30`
    /// or `*:0/15`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// Absolute path of the program, and its arguments.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<Vec<String>>,
    /// User who runs the command. The default is `root`.
    #[attribute(role = NeededUser)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<AccountName>,
    /// Environment variables. Each value may be sensitive: all are then in a file that only root
    /// can read. None can have a line break.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub environment: Option<BTreeMap<String, FileText>>,
    /// Further lines of the section `[Service]`, such as
    /// `{ Nice = "10", ProtectSystem = "strict" }`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_options: Option<BTreeMap<String, String>>,
    /// If true, a run that was missed while the machine was off is made up for after the boot.
    #[attribute(default = true)]
    pub persistent: bool,
    /// Maximum random delay of each run in seconds, so that many machines do not start together.
    #[attribute(default = 0)]
    pub random_delay: u32,
    /// `absent` stops the timer and removes it with its service.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
}

impl Desired {
    /// Returns the job, or `None` if the timer must not exist.
    pub fn job(&self) -> Option<&Self> {
        (self.ensure == Presence::Present).then_some(self)
    }

    pub fn schedule_text(&self) -> &str {
        self.schedule.as_deref().unwrap_or_default()
    }

    pub fn has_secret(&self) -> bool {
        self.environment.iter().flatten().any(|(_, value)| value.is_sensitive())
    }

    pub fn check(&self) -> Result<(), Diagnostic> {
        let is_text = |text: &str| {
            text.len() <= MAX_TEXT_BYTES && !text.contains(|c: char| c.is_control() && c != '\t')
        };
        let missing = |name| {
            Diagnostic::at(name, format!("the timer needs `{name}`, or `ensure = \"absent\"`"))
        };
        let schedule = self.schedule.as_ref().ok_or_else(|| missing("schedule"))?;
        let command = self.command.as_ref().ok_or_else(|| missing("command"))?;
        if schedule.trim().is_empty() || !is_text(schedule) {
            return Err(Diagnostic::at("schedule", "`schedule` is empty, or has several lines"));
        }
        let Some(program) = command.first() else {
            return Err(Diagnostic::at("command", "`command` is empty"));
        };
        path::check(program).map_err(|error| error.at("command"))?;
        if !command.iter().all(|word| is_text(word)) {
            return Err(Diagnostic::at("command", "`command` has a line break, or is too long")
                .hint("put it into a script"));
        }
        if self.user.as_ref().is_some_and(|user| !user.is_valid()) {
            return Err(AccountName::refusal("user"));
        }
        for (name, value) in self.service_options.iter().flatten() {
            let reason = match name.as_str() {
                "ExecStart" | "User" | "Environment" | "Type" => "is set by the timer itself",
                "RemainAfterExit" => "would keep the timer from starting the command again",
                _ if !name.starts_with(|c: char| c.is_ascii_uppercase())
                    || !name.chars().all(|c| c.is_ascii_alphanumeric()) =>
                {
                    "is not the name of an option of systemd"
                }
                _ if !is_text(value) || value.trim_end().ends_with('\\') => "has several lines",
                _ => continue,
            };
            return Err(Diagnostic::at("service_options", format!("`{name}` {reason}")));
        }
        if self
            .environment
            .iter()
            .flatten()
            .all(|(name, value)| is_variable_name(name) && is_text(value.as_str()))
        {
            return Ok(());
        }
        Err(Diagnostic::at(
            "environment",
            "`environment` has an invalid name, or a value with several lines",
        ))
    }
}

/// Returns the paths of the service and of the timer.
pub fn paths(FileName(name): &FileName) -> [String; 2] {
    ["service", "timer"].map(|kind| format!("/etc/systemd/system/{name}.{kind}"))
}

/// Returns the paths of the file with sensitive variables, of the service and of the timer. Each
/// needs the one before it.
pub fn all_paths(name: &FileName) -> [String; 3] {
    let [service, timer] = paths(name);
    [format!("{timer}-environment"), service, timer]
}

/// Returns the path of a package's service that the one of the timer would hide.
pub fn packaged_service_path(FileName(name): &FileName) -> String {
    format!("/usr/lib/systemd/system/{name}.service")
}

pub fn footprint(name: &FileName) -> Footprint {
    let timer = Effect::unit(
        &format!("{}.timer", name.0),
        &["read", "enable", "disable", "restart", "stop"],
    );
    let service = Effect::unit(&format!("{}.service", name.0), &["enable"]);
    let [path, _] = paths(name);
    readers::effects(&path, false)
        .into_iter()
        .fold(OwnedFile::footprint(&all_paths(name)), Footprint::effect)
        .effect(timer)
        .effect(service)
        .effect(Effect::program(units::SYSTEMD_ANALYZE, &["query"]))
}

impl Desired {
    /// Returns the name of the service in systemd.
    pub fn service(&self) -> String {
        format!("{}.service", self.name.0)
    }

    /// Returns the name of the timer in systemd.
    pub fn timer(&self) -> String {
        format!("{}.timer", self.name.0)
    }

    /// Returns the files at `all_paths`.
    pub fn files(&self) -> NodeResult<[OwnedFile; 3]> {
        let [environment, service, timer] = all_paths(&self.name);
        let job = self.job();
        let revealed = reveal(self)?.filter(|_| job.is_some());
        revealed.iter().try_for_each(Desired::check).map_err(unchanged)?;
        let service_text = job.map(|job| units::service(&self.name, job, &environment));
        Ok([
            OwnedFile {
                mode: 0o600,
                ..OwnedFile::text(
                    environment,
                    "environment",
                    revealed.as_ref().map(units::environment),
                )
            },
            OwnedFile::text(service, "command", service_text),
            OwnedFile::text(timer, "schedule", job.map(|job| units::timer(&self.name, job))),
        ])
    }

    pub fn semantics(&self) -> DefinitionResult<Semantics> {
        self.name.check("name")?;
        let semantics = Semantics::new(footprint(&self.name), TIMEOUT);
        let capabilities = ["files.read", "files.write", "files.secrets", "systemd.read"];
        let semantics = capabilities.into_iter().fold(semantics, Semantics::capability);
        let Some(job) = self.job() else {
            return Ok(semantics.capability("systemd.stop").capability("systemd.disable"));
        };
        job.check()?;
        let capabilities = ["processes.query", "systemd.enable", "systemd.restart"];
        let user = job.user.as_ref().map(|_| "accounts.read");
        let semantics = capabilities.into_iter().chain(user).fold(semantics, Semantics::capability);
        let checks = job
            .service_options
            .iter()
            .flat_map(|_| [units::verify("--version"), units::verify(&paths(&self.name)[0])]);
        let commands = [units::analyze(job.schedule_text())].into_iter().chain(checks);
        Ok(commands.fold(semantics, Semantics::query))
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};
    use serde_json::json;

    use crate::Timer;

    fn backup() -> Declaration {
        Declaration::new()
            .set("name", "backup")
            .set("schedule", "daily")
            .set("command", json!(["/usr/bin/backup", "--all"]))
    }

    #[test]
    fn definition_functions_agree() {
        testing::check_description::<Timer>();
        let absent = Declaration::new().set("name", "backup").set("ensure", "absent");
        let all = backup()
            .set("user", "web")
            .set("environment", json!({ "A": "b" }))
            .set("persistent", false);
        for declaration in [backup(), all.set("random_delay", 60), absent] {
            testing::agree::<Timer>(&declaration);
        }
        let invalid = [
            backup().set("command", json!([])),
            backup().set("command", json!(["backup"])),
            backup().set("command", json!(["/a", "b\nc"])),
            backup().set("schedule", " "),
            backup().set("service_options", json!({ "User": "x" })),
            backup().set("service_options", json!({ "Nice": "1\\" })),
            backup().set("environment", json!({ "A-B": "x" })),
            Declaration::new().set("name", "backup"),
        ];
        for declaration in invalid {
            assert!(testing::compile::<Timer>(&declaration, testing::any_digest).is_err());
        }
    }
}
