//! Tests definitions without WebAssembly. Declarations come from memory and are checked against
//! the descriptors, as the host does. Further functions check the rules that every definition must
//! follow.
//!
//! Functions that check a rule panic with the reason, as assertions do. `FakeHost` runs the
//! lifecycle of a type with files, programs and servers in memory.

mod agreement;

mod described;

mod description;

mod declaration;

#[cfg(not(target_family = "wasm"))]
pub(crate) mod fake_host;

mod peers;

pub use agreement::agree;
pub use declaration::Declaration;
use described::{DescribedSource, ReadScope};
pub use description::check_description;
#[cfg(not(target_family = "wasm"))]
pub use fake_host::{FakeCall, FakeHost};
pub use peers::{Peers, foreign};
use serde_json::Value;

use crate::{Definition, DefinitionResult, Digest, Footprint, Parameters};

/// Returns the footprint. The definition can read only identity attributes, as with the host.
///
/// # Errors
/// If the host or the definition would reject the declaration.
pub fn footprint<T: Definition>(declaration: &Declaration) -> DefinitionResult<Footprint> {
    described::check::<T>(declaration)?;
    T::footprint(&Parameters::new(
        declaration.id(),
        &DescribedSource::of::<T>(declaration, ReadScope::Identity),
    ))
}

/// Returns the desired state. `digest` returns the digest of the asset in each slot.
///
/// # Errors
/// If the definition rejects the declaration, or the host would. The host rejects unknown
/// attributes, two spellings of one attribute, forbidden nulls and values of another type.
pub fn compile<T: Definition>(
    declaration: &Declaration,
    digest: impl Fn(&str) -> Digest,
) -> DefinitionResult<T::Desired> {
    described::check::<T>(declaration)?;
    let source = DescribedSource::of::<T>(declaration, ReadScope::All);
    let mut compiled = T::compile(&Parameters::new(declaration.id(), &source))?;
    for asset in &compiled.assets {
        T::assign_asset(&mut compiled.desired, &asset.slot, digest(&asset.slot))?;
    }
    Ok(compiled.desired)
}

/// Returns the value of an exported attribute, by its name or an alias.
///
/// # Errors
/// If the host or the definition would reject the declaration.
pub fn export<T: Definition>(
    attribute: &str,
    declaration: &Declaration,
) -> DefinitionResult<Value> {
    described::check::<T>(declaration)?;
    let source = DescribedSource::of::<T>(declaration, ReadScope::All);
    let name = T::attributes()
        .iter()
        .find(|described| described.spellings().any(|name| name == attribute))
        .map(|attribute| attribute.name().to_owned());
    T::resolve_export(
        name.as_deref().unwrap_or(attribute),
        &Parameters::new(declaration.id(), &source),
    )
}

/// Returns a digest for tests, derived from the name of the slot.
pub fn any_digest(slot: &str) -> Digest {
    let hex: String = slot.bytes().map(|byte| format!("{byte:02x}")).collect();
    format!("sha256:{hex:0<64.64}")
}

#[cfg(test)]
mod tests;
