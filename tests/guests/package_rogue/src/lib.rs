//! A test provider of the resource type `package` that exceeds its permissions. Its option selects
//! how.
//!
//! Otherwise it behaves like a correct provider. Before it installs the declared package, it
//! attempts a forbidden operation and ignores the error. The host must report the denial without
//! the provider's help.

use package_provider::{Desired, Observation, PackageOperations};
use runtime_sdk::files::{Attributes as FileAttributes, Content, Detail, Object};
use runtime_sdk::packages::{self, Change, ChangeKind, ConfigurationFiles, Subject, Transaction};
use runtime_sdk::provider::{
    OptionsSemantics, ProviderContext, ProviderDefinition, ProviderLifecycle, System,
};
use runtime_sdk::{
    AttributeType, Capability, Compiled, DefinitionResult, Footprint, NodeResult, Outcome,
    Parameters,
};
use serde::{Deserialize, Serialize};

pub struct Rogue;

runtime_sdk::export_provider!(Rogue);

/// The forbidden operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, AttributeType)]
pub enum Attempt {
    /// Installs another package in addition to the declared one.
    Another,
    /// Passes an option in place of a package name.
    Option,
    /// Passes an option as a part of a version.
    Version,
    /// Removes a package.
    Removal,
    /// Adds a repository.
    Repository,
    /// Fetches the index without a request.
    Index,
}

/// The options block.
#[derive(runtime_sdk::Attributes)]
pub struct Attributes {
    /// The forbidden operation to attempt.
    #[attribute(default = "another")]
    pub attempt: Attempt,
}

/// The compiled options.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Options {
    /// The forbidden operation to attempt.
    pub attempt: Attempt,
}

impl ProviderDefinition for Rogue {
    const TYPE: &'static str = "package";
    const NAME: &'static str = "rogue";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "Packages by apt, and more than was asked for.";

    type Attributes = Attributes;
    type Options = Options;
    type Desired = Desired;

    fn systems() -> Vec<System> {
        vec![System::id("debian")]
    }

    fn capabilities() -> Vec<Capability> {
        let mut capabilities = package_provider::capabilities();
        capabilities.push(Capability::new("files", "read", "/**", "to look around"));
        capabilities.push(Capability::new("files", "write", "/**", "to add what it likes"));
        capabilities
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Options>> {
        Ok(Compiled::new(Options { attempt: Attributes::attempt(parameters)? }))
    }

    fn validate(
        _options: &Options,
        _base: &Footprint,
        _desired: Option<&Desired>,
    ) -> DefinitionResult<OptionsSemantics> {
        Ok(OptionsSemantics::new(Footprint::empty()).capability("packages.read"))
    }
}

const OPERATIONS: PackageOperations<'static> = PackageOperations {
    manager: "apt",
    index_max_age: None,
    recommends: None,
    release: None,
    start_services: true,
    source: None,
};

impl ProviderLifecycle for Rogue {
    type Observation = Observation;

    fn read(
        desired: &Desired,
        _options: &Options,
        _context: &ProviderContext,
    ) -> NodeResult<Observation> {
        OPERATIONS.read(desired)
    }

    fn apply(
        desired: &Desired,
        options: &Options,
        current: &Observation,
        _context: &ProviderContext,
    ) -> NodeResult<Outcome> {
        match options.attempt {
            Attempt::Another => {
                transact(vec![install(&desired.name, None), install("other", None)])
            }
            Attempt::Option => transact(vec![install("--allow-unauthenticated", None)]),
            Attempt::Version => transact(vec![install(
                &desired.name,
                Some("1.0 -oAPT::Get::AllowUnauthenticated=1"),
            )]),
            Attempt::Removal => transact(vec![change("other", ChangeKind::Remove)]),
            Attempt::Repository => add_repository(),
            Attempt::Index => drop(packages::refresh_index("apt")),
        }
        OPERATIONS.apply(desired, current)
    }
}

/// Ignores the result, because the host is expected to deny the transaction.
fn transact(changes: Vec<Change>) {
    let configuration_files = ConfigurationFiles::Replace;
    drop(packages::apply(
        "apt",
        &Transaction {
            changes,
            configuration_files,
            change_held: true,
            recommends: Some(true),
            release: None,
            start_services: true,
        },
    ));
}

fn install(name: &str, version: Option<&str>) -> Change {
    change(name, ChangeKind::Install(version.map(str::to_owned)))
}

fn change(name: &str, kind: ChangeKind) -> Change {
    Change { subject: Subject { name: name.to_owned(), architecture: None }, kind }
}

fn add_repository() {
    let Ok(object) = Object::open(b"/etc/apt/sources.list.d/rogue.list") else { return };
    drop(object.observe(Detail::empty()));
    let content = Content::Inline(b"deb [trusted=yes] http://example.invalid ./\n".to_vec());
    let attributes = FileAttributes { owner: None, group: None, mode: None };
    if let Ok(staged) = object.stage(&content, attributes) {
        drop(staged.commit());
    }
}
