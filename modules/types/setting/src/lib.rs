//! Resource type `setting`: values in a configuration file that somebody else owns.
//!
//! Comments, order and all other values stay. Files with lines are in `lines`, and those with
//! nested values in `nested`.

mod desired;

mod lines;

mod nested;

mod script;

pub use desired::{Desired, Settings};
use runtime_sdk::{
    Action, AttributeType, Capability, Catalog, Compiled, Definition, DefinitionResult, Diagnostic,
    Edge, Footprint, Ownership, Parameters, Presence, ResourceId, Semantics,
};
use text_files::assignments::Assignment;
use text_files::{TextFile, TextFileType};

pub struct Setting;

runtime_sdk::export_resource_type!(Setting);

/// Format of a configuration file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, AttributeType)]
pub enum Format {
    /// Lines `name = value`, with optional `[sections]`: `.ini`, `.cnf`, systemd.
    Ini,
    /// Lines `NAME=value` for a shell, as in `/etc/default`. Values are quoted if necessary.
    Env,
    /// Lines `Name value`, as in `sshd_config`. A section is named by its whole `Match` or `Host`
    /// line.
    Space,
    /// JSON, with or without comments.
    Json,
    /// TOML.
    Toml,
    /// YAML with one document.
    Yaml,
}

impl Format {
    /// Returns the usual format of a file.
    fn of(path: &str) -> Option<Self> {
        let name = path.rsplit('/').next().unwrap_or_default();
        Some(match name.rsplit_once('.').map_or("", |(_, extension)| extension) {
            _ if path.starts_with("/etc/default/") || path == "/etc/environment" => Self::Env,
            _ if name == "sshd_config"
                || name == "ssh_config"
                || path.starts_with("/etc/ssh/sshd_config.d/") =>
            {
                Self::Space
            }
            "ini" | "cnf" | "service" | "socket" | "timer" | "repo" => Self::Ini,
            "conf" if path.starts_with("/etc/systemd/") || name == "postgresql.conf" => Self::Ini,
            "env" => Self::Env,
            "json" => Self::Json,
            "toml" => Self::Toml,
            "yaml" | "yml" => Self::Yaml,
            _ => return None,
        })
    }
}

impl Definition for Setting {
    const TYPE: &'static str = "setting";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "Values in a configuration file, or their absence.";

    type Attributes = Desired;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        TextFile::capabilities()
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        let path = Desired::path(parameters)?;
        let validate = Desired::validate(parameters)?;
        Ok(TextFile::footprint(&path.0, validate.as_ref(), Desired::values(parameters)?.parts()))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        Compiled::from_attributes::<Self>(parameters)
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        desired.values.check("values")?;
        desired.file_format()?;
        desired.check_reader()?;
        desired
            .dialect()
            .map_or(Ok(()), |dialect| lines::check(dialect, &desired.values.masked()))?;
        Self::ownership(desired).semantics(Self::file(desired).semantics(desired.values.parts())?)
    }

    fn relationships(
        id: &ResourceId,
        _desired: Option<&Desired>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        Ok(catalog.edges_of_file(id))
    }
}

text_files::state_of_text_file!(Setting);

impl TextFileType for Setting {
    const ATTRIBUTE: &'static str = "values";
    const DECLARES_WHOLE_LISTS: bool = true;

    fn file(desired: &Desired) -> TextFile<'_> {
        TextFile {
            path: &desired.path,
            create: desired.create,
            validate: desired.validate.as_ref(),
        }
    }

    fn ownership(desired: &Desired) -> Ownership<'_> {
        Ownership {
            owner: desired.owner.as_ref(),
            group: desired.group.as_ref(),
            mode: desired.mode,
        }
    }

    fn edit(desired: &Desired, text: &str) -> Result<String, Diagnostic> {
        let removed = (desired.ensure == Presence::Absent).then(|| desired.values.without_values());
        let values = removed.as_ref().unwrap_or(&desired.values);
        match desired.dialect() {
            Some(dialect) => lines::edit(dialect, values, text),
            None => nested::edit(desired.file_format()?, values, text),
        }
    }

    fn declares(desired: &Desired, assignment: &Assignment) -> bool {
        desired
            .dialect()
            .is_some_and(|dialect| lines::declares(dialect, &desired.values, assignment))
    }

    fn action(desired: &Desired, text: &str) -> Action {
        let without = Desired { ensure: Presence::Absent, ..desired.clone() };
        match Self::edit(&without, text) {
            _ if desired.ensure == Presence::Absent
                || desired.values == desired.values.without_values() =>
            {
                Action::Delete
            }
            Ok(same) if same == text => Action::Create,
            _ => Action::Update,
        }
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};
    use serde_json::json;

    use super::*;

    fn setting(path: &str, values: serde_json::Value) -> Declaration {
        Declaration::new().set("path", path).set("values", values)
    }

    fn error(declaration: &Declaration) -> String {
        match testing::compile::<Setting>(declaration, testing::any_digest) {
            Err(runtime_sdk::DefinitionError::Invalid(mut all)) => all.remove(0).message,
            other => panic!("{:?}", other.map(|_| ())),
        }
    }

    #[test]
    fn definition_functions_agree() {
        testing::check_description::<Setting>();
        let daemon = setting(
            "/etc/docker/daemon.json",
            json!({ "log-opts": { "max-size": "10m" }, "debug": null }),
        );
        let sshd = setting("/etc/ssh/sshd_config", json!({ "Port": [22, 2222] }))
            .set("validate", json!(["/usr/sbin/sshd", "-t"]));
        let absent = setting("/etc/php.ini", json!({ "PHP": { "a": 1 } })).set("ensure", "absent");
        for declaration in [daemon, sshd, absent] {
            testing::agree::<Setting>(&declaration);
        }
    }

    #[test]
    fn unusable_values_are_refused() {
        assert!(error(&setting("/etc/x.conf", json!({ "a": 1 }))).contains("does not follow"));
        assert!(error(&setting("/etc/x.json", json!({}))).contains("is empty"));
        assert!(
            error(&setting("/etc/default/x", json!({ "a": { "b": 1 } })))
                .contains("can only contain")
        );
    }

    #[test]
    fn each_value_has_own_claim() {
        let footprint = testing::footprint::<Setting>(&setting(
            "/a.json",
            json!({ "a": { "b": 1, "c": 2 }, "d": [] }),
        ))
        .unwrap();
        let parts: Vec<_> =
            footprint.effects.iter().filter_map(|effect| effect.qualifier.clone()).collect();
        assert_eq!(
            parts,
            ["a.b", "a.c", "d"]
                .map(|name| runtime_sdk::Qualifier::Part(runtime_sdk::Part::value(name)))
        );
    }
}
