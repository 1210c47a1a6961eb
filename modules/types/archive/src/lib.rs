//! Resource type `archive`: the files of an archive in a directory.
//!
//! The host reads the archive, and compares and unpacks its files. This module decides what to do,
//! and keeps on record which files were created.

mod attributes;
mod desired;
mod record;
mod work;

use attributes::Attributes;
pub use desired::{Desired, Source};
use runtime_sdk::{
    Asset, AssetRef, Capability, Catalog, CheckResult, Compiled, Context, Definition,
    DefinitionResult, Diagnostic, Edge, Footprint, InterruptedOperation, NodeResult, Outcome,
    Parameters, Presence, ResourceId, ResourceType, Semantics, TestedState, Verification,
};
use work::{Applied, Work};

/// Slot of the archive.
const SOURCE_SLOT: &str = "source";

pub struct Archive;

runtime_sdk::export_resource_type!(Archive);

impl Definition for Archive {
    const TYPE: &'static str = "archive";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str =
        "The files of a tar or zip archive in a directory, or their absence.";

    type Attributes = Attributes;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        vec![
            Capability::new("files", "read", "/**", "to compare unpacked files with their archive"),
            Capability::new(
                "files",
                "write",
                "/**",
                "to unpack archives and to remove their files",
            ),
            Capability::new(
                "accounts",
                "read",
                "*",
                "to look up the numeric ids of owners and groups",
            ),
        ]
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        Ok(desired::footprint(&Attributes::path(parameters)?.0))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        let path = Attributes::path(parameters)?.0;
        if Attributes::ensure(parameters)? == Presence::Absent {
            reject_inapplicable_attributes(parameters)?;
            return Ok(Compiled::new(Desired { path, source: None }));
        }
        let missing =
            || Diagnostic::at(SOURCE_SLOT, "the archive needs `source`, or `ensure = \"absent\"`");
        let file = Attributes::source(parameters)?.ok_or_else(missing)?;
        let source = Source {
            asset: Asset::pending(),
            strip: Attributes::strip(parameters)?,
            include: Attributes::include(parameters)?,
            owner: Attributes::owner(parameters)?,
            group: Attributes::group(parameters)?,
        };
        let desired = Desired { path, source: Some(source) };
        desired.check()?;
        Compiled::new(desired).source_file(SOURCE_SLOT, file, Attributes::checksum(parameters)?)
    }

    fn assign_asset(desired: &mut Desired, slot: &str, asset: AssetRef) -> DefinitionResult<()> {
        let requested = desired.source.as_mut().map(|source| &mut source.asset);
        Asset::assign_slot(requested, SOURCE_SLOT, slot, asset)
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        desired.semantics()
    }

    fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
        desired.test_view()
    }

    fn relationships(
        id: &ResourceId,
        _desired: Option<&Desired>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        Ok(catalog.edges_of_directory(id))
    }
}

/// Rejects attributes that have no effect if the files must be absent.
fn reject_inapplicable_attributes(parameters: &Parameters) -> DefinitionResult<()> {
    let refusal = |name: &str| Diagnostic::inapplicable(name, Presence::Absent);
    for name in [SOURCE_SLOT, "checksum", "include", "owner", "group"] {
        if parameters.has(name)? {
            return Err(refusal(name).into());
        }
    }
    if Attributes::strip(parameters)? > 0 { Err(refusal("strip").into()) } else { Ok(()) }
}

impl ResourceType for Archive {
    type Work = Work;
    type Applied = Applied;

    fn check(desired: &Desired, context: &Context) -> NodeResult<CheckResult<Work>> {
        work::check(desired, context)
    }

    fn apply(desired: &Desired, work: &Work, _context: &Context) -> NodeResult<(Outcome, Applied)> {
        work::apply(desired, work)
    }

    fn verify(
        desired: &Desired,
        work: &Work,
        applied: &Applied,
        _context: &Context,
    ) -> NodeResult<Verification> {
        work::verify(desired, work, applied)
    }

    fn recover(
        desired: &Desired,
        operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        work::recover(desired, operation)
    }
}
