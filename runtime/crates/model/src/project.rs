//! Tells projects apart whose manifests have the same default name.
//!
//! The origin travels beside a bundle, so that the same files give the same bundle everywhere.

use serde::{Deserialize, Serialize};

use super::digest::TypedDigest;
use super::ids::OwnerName;

/// Type parameter for digests of origins.
pub enum OfOrigin {}

/// Digest of the place of a manifest: its git remote and path, or else its directory.
pub type OriginDigest = TypedDigest<OfOrigin>;

/// The project that an object on a node belongs to, among those with the same name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProjectId {
    /// The manifest declares its name, or is part of a signed release.
    Named,
    Origin(OriginDigest),
    /// Two origins have declared different things for the object.
    Several,
    /// A person has added the object beside an agent, which must delete it.
    Hotfix,
}

/// The project of a plan or an apply.
#[derive(Debug, Clone, Copy)]
pub struct RunProject {
    /// `None` for a manifest without a name whose origin is unknown.
    pub id: Option<ProjectId>,
    /// True if the operator allows the run to delete the objects of any origin.
    pub takes_over: bool,
    /// True if a person applies a manifest that an agent will revert.
    pub is_hotfix: bool,
}

impl RunProject {
    /// Returns true if the run may delete an object of the project `recorded`. An unknown project is never the run's own.
    pub fn may_delete(&self, recorded: Option<ProjectId>) -> bool {
        self.takes_over
            || self.id == Some(ProjectId::Named)
            || recorded == Some(ProjectId::Hotfix)
            || (recorded.is_some() && recorded == self.id)
    }

    /// Returns the project of an object that the run is the first to declare.
    pub fn of_new_object(&self) -> Option<ProjectId> {
        if self.is_hotfix { Some(ProjectId::Hotfix) } else { self.id }
    }

    /// Returns the project of an object that the run declares again. `is_edited` is true if the declaration differs.
    pub fn of_known_object(
        &self,
        recorded: Option<ProjectId>,
        is_edited: bool,
    ) -> Option<ProjectId> {
        if self.is_hotfix {
            recorded
        } else if recorded.is_none() || self.may_delete(recorded) {
            self.id
        } else if is_edited {
            // The object may now have parts of both projects, such as two SSH keys.
            Some(ProjectId::Several)
        } else {
            recorded
        }
    }
}

/// The directory in which somebody has typed `undo`. It may be no project at all.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkingDirectory {
    pub origin: Option<OriginDigest>,
    /// `None` without a manifest that can be read.
    pub manifest: Option<ManifestName>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestName {
    pub owner: OwnerName,
    /// False for the default, which is the name of the file.
    pub is_declared: bool,
}

#[cfg(test)]
mod tests {
    use super::ProjectId::{Hotfix, Named, Several};
    use super::*;

    #[test]
    fn run_deletes_and_inherits_only_its_own_objects() {
        let shop = Some(ProjectId::Origin(OriginDigest::of(b"shop")));
        let blog = Some(ProjectId::Origin(OriginDigest::of(b"blog")));
        let run = |id| RunProject { id, takes_over: false, is_hotfix: false };
        let named = Some(Named);
        let several = Some(Several);

        // The run, the object, whether the run may delete it, and its project after an equal and an edited declaration.
        for (run, recorded, may_delete, if_equal, if_edited) in [
            (run(shop), shop, true, shop, shop),
            (run(blog), shop, false, shop, several),
            (run(None), shop, false, shop, several),
            (run(shop), named, false, named, several),
            (run(shop), several, false, several, several),
            (run(shop), None, false, shop, shop),
            (run(None), None, false, None, None),
            (run(named), shop, true, named, named),
            (run(named), None, true, named, named),
            (run(shop), Some(Hotfix), true, shop, shop),
            (RunProject { takes_over: true, ..run(blog) }, shop, true, blog, blog),
            (RunProject { is_hotfix: true, ..run(blog) }, shop, false, shop, shop),
        ] {
            assert_eq!(run.may_delete(recorded), may_delete, "{run:?} {recorded:?}");
            assert_eq!(run.of_known_object(recorded, false), if_equal, "{run:?} {recorded:?}");
            assert_eq!(run.of_known_object(recorded, true), if_edited, "{run:?} {recorded:?}");
        }
    }
}
