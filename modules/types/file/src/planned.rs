//! Planned objects of the resource, and the command that must accept them.

use runtime_sdk::files::Content;
use runtime_sdk::{PlannedKind, PlannedObject, Validation};

use crate::desired::{Desired, Ensure};
use crate::state::State;

/// Returns the missing parent directories and the object at the path, as planned.
pub fn objects(desired: &Desired, state: &State) -> Vec<PlannedObject> {
    let directory =
        |path: &String| PlannedObject { mode: Some(0o755), ..object(path, PlannedKind::Directory) };
    let kind = match desired.ensure {
        Ensure::Absent => PlannedKind::Absent,
        Ensure::Directory => PlannedKind::Directory,
        Ensure::Symlink => {
            PlannedKind::Symlink(desired.target.clone().unwrap_or_default().into_bytes())
        }
        Ensure::File => {
            PlannedKind::File(desired.content_name().map(|name| Content::Asset(name.to_owned())))
        }
    };
    let own = PlannedObject {
        owner: state.owner,
        group: state.group,
        mode: desired.mode.map(|mode| mode.bits()),
        ..object(&desired.path, kind)
    };
    state.missing.iter().map(directory).chain([own]).collect()
}

fn object(path: &str, kind: PlannedKind) -> PlannedObject {
    PlannedObject { path: path.into(), kind, owner: None, group: None, mode: None }
}

/// Returns the command in `validate`, with the path of the file in place of `{}`.
pub fn validation(desired: &Desired) -> Option<Validation> {
    Some(desired.validate.as_ref()?.validation(&desired.path))
}

#[cfg(test)]
mod tests {
    use runtime_sdk::Mode;

    use super::*;
    use crate::testing::{desired, digest, state};

    #[test]
    fn planned_file_has_content_and_attributes() {
        let declared =
            Desired { mode: Mode::from_bits(0o600), ..desired(Ensure::File).with_content("a") };
        let found = State { owner: Some(7), missing: vec!["/srv".into()], ..state(None) };
        let [parent, file] = objects(&declared, &found).try_into().unwrap();
        assert_eq!(
            (parent.path.as_slice(), parent.kind, parent.mode),
            (&b"/srv"[..], PlannedKind::Directory, Some(0o755))
        );
        assert_eq!(file.kind, PlannedKind::File(Some(Content::Asset(digest("a")))));
        assert_eq!((file.owner, file.group, file.mode), (Some(7), None, Some(0o600)));
    }
}
