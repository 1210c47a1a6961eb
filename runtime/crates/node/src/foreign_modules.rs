//! Keeps apart the records of a built-in type and those of a foreign module with the same name.
//!
//! Each would misread the records of the other, and the built-in type would act on them with its
//! own rights. A record names only its component, and built-in components change with the program.
//! So the node remembers which components were foreign.
#![expect(clippy::disallowed_methods, reason = "the program's own state directory")]

use std::path::PathBuf;

use runtime_model::builtins::Builtins;
use runtime_model::digest::ComponentDigest;
use runtime_model::error::ErrorKind;
use runtime_state::StateView;

use crate::admission::{AdmittedBundle, AdmittedModule};
use crate::error::NodeError;
use crate::removals::stored_modules::write_file;
use crate::request::NodeRequest;

/// Directory in the state directory. Each file is empty, and has a digest as name.
const FOREIGN_DIRECTORY: &str = "foreign";

/// The resource types that have run on this node without being built in.
pub(crate) struct ForeignModules {
    directory: PathBuf,
    builtins: Builtins,
}

impl ForeignModules {
    pub(crate) fn of(request: &NodeRequest) -> Self {
        Self { directory: request.state_dir.join(FOREIGN_DIRECTORY), builtins: request.builtins }
    }

    /// Adds the foreign types of a bundle. Must come before their first record or intent.
    pub(crate) fn add(&self, admitted: &AdmittedBundle) -> Result<(), NodeError> {
        for foreign in admitted.modules.values().filter(|module| !module.grant.builtin) {
            let digest = foreign.module.digest();
            if !self.contains(digest) {
                write_file(&self.directory, &digest.hex(), &[])?;
            }
        }
        Ok(())
    }

    fn contains(&self, digest: ComponentDigest) -> bool {
        self.directory.join(digest.hex()).exists()
    }

    /// Returns true if `admitted` may get the records and intents that `earlier` has left for its
    /// type.
    pub(crate) fn may_inherit(&self, admitted: &AdmittedModule, earlier: ComponentDigest) -> bool {
        let is_foreign = !admitted.grant.builtin;
        admitted.module.digest() == earlier
            || self.builtins.named(admitted.module.type_name().as_str()).is_none()
            || is_foreign == self.contains(earlier)
    }

    /// Fails if a module of the bundle would get a record or an intent that it may not inherit.
    pub(crate) fn check(
        &self,
        admitted: &AdmittedBundle,
        view: &StateView,
    ) -> Result<(), NodeError> {
        let owner = &admitted.catalog.owner;
        let open = view.open_intents(Some(owner))?;
        let open = open.into_iter().map(|intent| (intent.resource, intent.component));

        for (resource, earlier) in view.recorded_components(owner)?.into_iter().chain(open) {
            if let Some(module) = admitted.modules.get(&resource.type_name)
                && !self.may_inherit(module, earlier)
            {
                let owner = owner.clone();
                let was_builtin = !module.grant.builtin;
                let origin =
                    if was_builtin { "the built-in type" } else { "a module that is not built in" };
                let message = format!(
                    "`{resource}` is on record from {origin}, and this bundle has another module of that name"
                );
                let hint = format!(
                    "apply once without resources of this type, or keep their objects with `runtime disown {owner}`"
                );
                return Err(ErrorKind::Refused.error(message).hint(hint).into());
            }
        }

        Ok(())
    }
}
