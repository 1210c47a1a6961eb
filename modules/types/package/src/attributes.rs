//! Attributes of a declaration.

use package_provider::{ConfigurationFiles, Desired, Ensure, WhenHeld, check_name};
use runtime_sdk::attribute_type::AttributeType;
use runtime_sdk::{DefinitionResult, Diagnostic, Parameters, Type, Value};

/// Name, version or architecture.
#[derive(serde::Serialize)]
#[serde(transparent)]
pub struct Word(String);

impl AttributeType for Word {
    fn attribute_type() -> Type {
        Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let text = String::from_value(attribute, value)?;
        check_name(attribute, &text)?;
        Ok(Self(text))
    }
}

#[derive(runtime_sdk::Attributes)]
pub struct Attributes {
    /// Name of the package, without version and architecture.
    #[attribute(identity, exported)]
    pub name: Word,
    /// Desired state of the package.
    #[attribute(ensure, identity, exported)]
    pub ensure: Ensure,
    /// Version that must be installed, as the package manager writes it. Only with `ensure =
    /// "present"`.
    #[attribute(identity, exported)]
    pub version: Option<Word>,
    /// Architecture, as the package manager names it (`amd64`, `x86_64`). If omitted, the package
    /// manager uses its own.
    #[attribute(identity)]
    pub architecture: Option<Word>,
    /// If true, the package manager holds the package at its version. If false, a hold is released.
    #[attribute(identity)]
    pub hold: Option<bool>,
    /// Behavior if a package differs from its declaration and the package manager holds it: `fail`,
    /// `keep` it as it is, or `change` it anyway.
    #[attribute(identity, default = "fail")]
    pub when_held: WhenHeld,
    /// If true, the package may be downgraded to `version`.
    #[attribute(identity, destructive, default = false)]
    pub allow_downgrade: bool,
    /// Handling of configuration files that were changed on the node, if the package contains a new
    /// version of them: `keep` the changed files, or `replace` them.
    #[attribute(identity, default = "keep")]
    pub configuration_files: ConfigurationFiles,
}

/// Returns the desired state. All attributes must be known on the controller, since versions and
/// actions determine what the resource may touch.
pub fn desired(parameters: &Parameters) -> DefinitionResult<Desired> {
    let desired = Desired {
        name: Attributes::name(parameters)?.0,
        ensure: Attributes::ensure(parameters)?,
        version: Attributes::version(parameters)?.map(|word| word.0),
        architecture: Attributes::architecture(parameters)?.map(|word| word.0),
        hold: Attributes::hold(parameters)?,
        when_held: Attributes::when_held(parameters)?,
        allow_downgrade: Attributes::allow_downgrade(parameters)?,
        configuration_files: Attributes::configuration_files(parameters)?,
    };
    desired.check()?;
    Ok(desired)
}
