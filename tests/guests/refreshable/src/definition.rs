//! The pure half.

use std::time::Duration;

use runtime_sdk::{
    Attribute, Capability, Compiled, Definition, DefinitionError, DefinitionResult, Diagnostic,
    Effect, Footprint, Output, Parameters, Semantics, TestedState, Value, json,
};

use crate::{Desired, RELOAD, Refreshable};

fn path(parameters: &Parameters) -> DefinitionResult<String> {
    parameters.required("path")
}

fn footprint(path: &str) -> DefinitionResult<Footprint> {
    if !path.starts_with('/') {
        return Err(Diagnostic::at("path", "the path is not absolute").into());
    }
    let footprint = Footprint::empty()
        .effect(Effect::write_path(path))
        .effect(Effect::write_path(format!("{path}.refreshes")));
    let look = |suffix: &str| Effect {
        domain: "path".into(),
        key: format!("{path}.{suffix}").into_bytes(),
        actions: vec!["read".into()],
        qualifier: None,
    };
    Ok(["fail", "drift", "reload", "moved"]
        .into_iter()
        .fold(footprint, |footprint, suffix| footprint.effect(look(suffix))))
}

impl Definition for Refreshable {
    const TYPE: &'static str = "refreshable";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "A file that counts its refreshes.";

    type Attributes = ();
    type Desired = Desired;

    fn attributes() -> Vec<Attribute> {
        vec![
            Attribute::string("path").required().identity().exported().doc("The file."),
            Attribute::boolean("active")
                .nullable()
                .doc("Whether it accepts refreshes. Default: true."),
            Attribute::string("note").nullable().doc("A text in the file."),
        ]
    }

    fn outputs() -> Vec<Output> {
        vec![Output::integer("refreshes").doc("The number of refreshes.")]
    }

    fn capabilities() -> Vec<Capability> {
        vec![
            Capability::new("files", "read", "/**", "to read the file"),
            Capability::new("files", "write", "/**", "to write the file"),
        ]
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        footprint(&path(parameters)?)
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        let active = parameters.read("active")?.unwrap_or(true);
        let note = parameters.string("note")?.unwrap_or_default();
        Ok(Compiled {
            desired: Desired { path: path(parameters)?, active, note },
            assets: Vec::new(),
            warnings: Vec::new(),
        })
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        let mut semantics = Semantics::new(footprint(&desired.path)?, Duration::from_secs(60));
        semantics = semantics.capability("files.read").capability("files.write");
        semantics.accepts_refresh = true;
        semantics.prerequisites = vec![RELOAD.into()];
        Ok(semantics)
    }

    fn resolve_export(attribute: &str, parameters: &Parameters) -> DefinitionResult<Value> {
        match attribute {
            "path" => Ok(path(parameters)?.into()),
            _ => Err(DefinitionError::Unsupported(format!("`{attribute}` is not exported"))),
        }
    }

    fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
        Ok(TestedState { attributes: json::canonical(desired)?, content: None })
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};

    use super::*;

    #[test]
    fn definition_functions_agree() {
        testing::check_description::<Refreshable>();
        let semantics = testing::agree::<Refreshable>(
            &Declaration::new().set("path", "/srv/refreshable").set("note", "text"),
        );
        assert!(semantics.accepts_refresh);
        assert_eq!(semantics.prerequisites, [RELOAD]);
    }
}
