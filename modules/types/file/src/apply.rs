//! Applies the desired state: plans the steps as data, then makes the host calls.

use runtime_sdk::files::{self, Attributes, Content, Detail, Kind};
use runtime_sdk::node::unchanged;
use runtime_sdk::{
    Diagnostic, HostCall as _, HostError, InterruptedOperation, NodeResult, Outcome, Progress,
};

use crate::desired::{Desired, Ensure, directories_above};
use crate::state::{self, OpenedObject, State, desired_kind};

/// One change at the path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FileStep {
    /// Remove the object. `recursive` includes the contents of a directory.
    Remove { recursive: bool },
    /// Put a complete file with its attributes in place of anything but a directory. With
    /// `in_place`, overwrite the content of the existing file instead.
    Write { in_place: bool },
    /// Create a directory with its attributes.
    MakeDirectory,
    /// Create a symbolic link, in place of an existing link or file.
    MakeSymlink,
    /// Set owner, group and mode of the existing object.
    SetAttributes,
}

/// Returns the steps from `state` to the desired state.
fn steps(desired: &Desired, state: &State) -> Vec<FileStep> {
    let found = state.object.as_ref().map(|object| object.kind);
    match (desired_kind(desired.ensure), found) {
        (None, None) => Vec::new(),
        (None, Some(kind)) => {
            vec![FileStep::Remove { recursive: desired.force && kind == Kind::Directory }]
        }
        (Some(declared), Some(kind)) if declared == kind => vec![correction_step(desired, state)],
        // The host replaces these by one rename, so the path is never empty in between.
        (Some(Kind::Symlink), Some(Kind::File)) => vec![FileStep::MakeSymlink],
        (Some(Kind::File), Some(kind)) if kind != Kind::Directory => {
            vec![creation_step(desired.ensure)]
        }
        (Some(_), Some(kind)) => {
            vec![
                FileStep::Remove { recursive: kind == Kind::Directory },
                creation_step(desired.ensure),
            ]
        }
        (Some(_), None) => vec![creation_step(desired.ensure)],
    }
}

fn creation_step(ensure: Ensure) -> FileStep {
    match ensure {
        Ensure::Directory => FileStep::MakeDirectory,
        Ensure::Symlink => FileStep::MakeSymlink,
        Ensure::File | Ensure::Absent => FileStep::Write { in_place: false },
    }
}

/// Returns the step that corrects an object of the right type.
fn correction_step(desired: &Desired, state: &State) -> FileStep {
    let Some(object) = &state.object else { return creation_step(desired.ensure) };
    let has_content =
        desired.content_name().is_none_or(|name| object.digest.as_deref() == Some(name));
    let target = object.target.as_ref().map(|bytes| bytes.0.as_slice());
    let has_target =
        desired.target.as_ref().is_none_or(|declared| target == Some(declared.as_bytes()));
    // Its old owner may still have the file open for writing.
    let is_takeover = object.owner != 0 && state.owner.is_some_and(|owner| owner != object.owner);
    let has_set_id = desired.mode.is_some_and(|mode| mode.bits() & 0o6000 != 0);
    let needs_new_file = desired.content.is_some()
        && (has_set_id || (is_takeover && !desired.writes_in_place(object)));
    match desired.ensure {
        Ensure::File if needs_new_file && !object.obstacles.contains(files::Obstacles::MOUNTED) => {
            FileStep::Write { in_place: false }
        }
        _ if has_content && has_target => FileStep::SetAttributes,
        Ensure::File => FileStep::Write { in_place: desired.writes_in_place(object) },
        other => creation_step(other),
    }
}

/// Returns all managed attributes, also those that are already right: a new owner clears the
/// setuid and setgid bits, which the mode then restores.
fn attributes(desired: &Desired, state: &State) -> Attributes {
    Attributes {
        owner: state.owner,
        group: state.group,
        mode: desired.mode.map(|mode| mode.bits()),
    }
}

/// Applies the desired state. Fails if the object has changed since it was `checked`.
pub fn apply(desired: &Desired, checked: &State) -> NodeResult<Outcome> {
    state::require_accounts(desired, checked)?;
    let OpenedObject { handle, object, at } = state::open(desired)?;
    if object != checked.object || at != checked.at {
        return Err(unchanged(
            Diagnostic::at("path", "the object changed after the check").hint("apply again"),
        ));
    }
    let attributes = attributes(desired, checked);
    let mut progress = Progress::new();
    make_parents(&checked.missing, &attributes, &mut progress)?;
    for step in steps(desired, checked) {
        perform(step, &handle, desired, &attributes, &mut progress)?;
    }
    Ok(Outcome::changed())
}

/// Creates the missing parent directories. An interrupted run leaves those that it created, and
/// the next run continues from there.
fn make_parents(
    missing: &[String],
    declared: &Attributes,
    progress: &mut Progress,
) -> NodeResult<()> {
    let above = missing.first().and_then(|first| directories_above(first).next());
    let observe = |path: &str| {
        files::Object::open(path.as_bytes()).and_then(|object| object.observe(Detail::empty()))
    };
    let above =
        progress.harmless("inspect a parent directory", above.map(observe).transpose())?.flatten();
    // In the home of the owner, a directory of root would be in the way.
    let is_in_own =
        above.is_some_and(|above| above.owner != 0 && Some(above.owner) == declared.owner);
    let attributes = if is_in_own {
        Attributes { mode: None, ..*declared }
    } else {
        Attributes { owner: None, group: None, mode: None }
    };
    for directory in missing {
        let handle = progress
            .harmless("inspect a parent directory", files::Object::open(directory.as_bytes()))?;
        match handle.make_directory(attributes) {
            // Another resource created it in the meantime.
            Err(HostError::AlreadyExists) => {}
            result => progress.stepwise("create a parent directory", result)?,
        }
    }
    Ok(())
}

fn perform(
    step: FileStep,
    handle: &files::Object,
    desired: &Desired,
    attributes: &Attributes,
    progress: &mut Progress,
) -> NodeResult<()> {
    match step {
        FileStep::Remove { recursive } => remove(handle, recursive, progress),
        FileStep::Write { in_place } => write(handle, desired, attributes, in_place, progress),
        FileStep::MakeDirectory => {
            let result = map_missing_parent(handle.make_directory(*attributes), progress)?;
            progress.stepwise("create the directory", result)
        }
        FileStep::MakeSymlink => {
            let target = desired.target.as_deref().unwrap_or_default();
            let result =
                map_missing_parent(handle.make_symlink(target.as_bytes(), *attributes), progress)?;
            progress.stepwise("create the symbolic link", result)
        }
        FileStep::SetAttributes => {
            progress.stepwise("set owner, group and mode", handle.set_attributes(*attributes))
        }
    }
}

/// Puts a complete new file in place at once, or overwrites the existing one.
fn write(
    handle: &files::Object,
    desired: &Desired,
    attributes: &Attributes,
    in_place: bool,
    progress: &mut Progress,
) -> NodeResult<()> {
    let content = match desired.content_name() {
        Some(name) => Content::Asset(name.to_owned()),
        None => Content::Inline(Vec::new()),
    };
    if in_place {
        let written = handle.write_in_place(&content, *attributes);
        return progress.stepwise("overwrite the file in place", written);
    }
    let result = map_missing_parent(handle.stage(&content, *attributes), progress)?;
    let staged = progress.harmless("write the new file", result)?;
    let committed = if desired.backup > 0 {
        runtime_sdk::unstable::backups::commit_keeping(&staged)
    } else {
        staged.commit()
    };
    progress.whole("rename the new file to its path", committed)
}

/// Removes the object, and observes the path again so that the handle expects nothing there.
fn remove(handle: &files::Object, recursive: bool, progress: &mut Progress) -> NodeResult<()> {
    match handle.remove(recursive) {
        Err(HostError::NotEmpty) => Err(progress.failed(directory_not_empty_error())),
        result if recursive => progress.stepwise("remove the directory and its contents", result),
        result => progress.whole("remove the object", result),
    }?;
    progress.harmless("inspect the path", handle.observe(Detail::empty())).map(drop)
}

/// Checks a call that creates an object in a directory: `not-found` can only mean that the
/// directory is missing.
fn map_missing_parent<T>(
    result: Result<T, HostError>,
    progress: &Progress,
) -> NodeResult<Result<T, HostError>> {
    match result {
        Err(HostError::NotFound) => Err(progress.failed(missing_parent_error())),
        other => Ok(other),
    }
}

fn missing_parent_error() -> Diagnostic {
    Diagnostic::at("path", "the parent directory does not exist")
        .hint("declare the parent directory as well, or set `parents = true`")
}

fn directory_not_empty_error() -> Diagnostic {
    Diagnostic::at("force", "the directory is not empty")
        .hint("set `force = true` to remove the directory and its contents")
}

/// Removes the files that an interrupted operation staged next to the path or to the destination
/// of a link. A change at the path itself is complete or absent, or it was written in place and
/// shows as a difference. So the resource can safely be checked and applied again.
pub fn recover(desired: &Desired, operation: &InterruptedOperation) -> NodeResult<()> {
    for place in desired.managed_paths() {
        let result = files::discard_staged(place.as_bytes(), &operation.staging_name);
        let was_there =
            result.before_change("remove the temporary file of an interrupted operation")?;
        if was_there {
            runtime_sdk::log::info("removed the temporary file of an interrupted operation");
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use runtime_sdk::files::Obstacles;
    use runtime_sdk::{Bytes, EffectClass, LifecycleError, Mode, Principal};

    use super::*;
    use crate::state::Object;
    use crate::testing::{desired, digest, object, state};
    use crate::write::Write;

    const WRITE: FileStep = FileStep::Write { in_place: false };

    fn from(ensure: Ensure, force: bool, kind: Option<Kind>) -> Vec<FileStep> {
        steps(&Desired { force, ..desired(ensure) }, &state(kind.map(object)))
    }

    #[test]
    fn missing_object_takes_one_step() {
        assert_eq!(from(Ensure::File, false, None), [WRITE]);
        assert_eq!(from(Ensure::Directory, false, None), [FileStep::MakeDirectory]);
        assert_eq!(from(Ensure::Symlink, false, None), [FileStep::MakeSymlink]);
        assert_eq!(from(Ensure::Absent, false, None), []);
    }

    #[test]
    fn force_removes_directory_with_contents() {
        let one = |force, kind| from(Ensure::Absent, force, Some(kind));
        assert_eq!(one(false, Kind::Directory), [FileStep::Remove { recursive: false }]);
        assert_eq!(one(true, Kind::Directory), [FileStep::Remove { recursive: true }]);
        assert_eq!(one(true, Kind::File), [FileStep::Remove { recursive: false }]);
        assert_eq!(one(true, Kind::Symlink), [FileStep::Remove { recursive: false }]);
    }

    #[test]
    fn other_type_is_removed_first() {
        let forced = |ensure, kind| from(ensure, true, Some(kind));
        assert_eq!(
            forced(Ensure::File, Kind::Directory),
            [FileStep::Remove { recursive: true }, WRITE]
        );
        assert_eq!(
            forced(Ensure::Symlink, Kind::Socket),
            [FileStep::Remove { recursive: false }, FileStep::MakeSymlink]
        );
        assert_eq!(
            forced(Ensure::Directory, Kind::File),
            [FileStep::Remove { recursive: false }, FileStep::MakeDirectory]
        );
        assert_eq!(
            forced(Ensure::Symlink, Kind::Directory),
            [FileStep::Remove { recursive: true }, FileStep::MakeSymlink]
        );
        assert_eq!(forced(Ensure::Symlink, Kind::File), [FileStep::MakeSymlink]);
        assert_eq!(forced(Ensure::File, Kind::Symlink), [WRITE]);
        assert_eq!(forced(Ensure::File, Kind::Fifo), [WRITE]);
    }

    #[test]
    fn only_new_content_rewrites_file() {
        let declared =
            Desired { mode: Mode::from_bits(0o600), ..desired(Ensure::File).with_content("a") };
        let with =
            |content| state(Some(Object { digest: Some(digest(content)), ..object(Kind::File) }));
        assert_eq!(steps(&declared, &with("a")), [FileStep::SetAttributes]);
        assert_eq!(steps(&declared, &with("b")), [WRITE]);
        assert_eq!(from(Ensure::File, false, Some(Kind::File)), [FileStep::SetAttributes]);
        assert_eq!(
            from(Ensure::Directory, false, Some(Kind::Directory)),
            [FileStep::SetAttributes]
        );
    }

    #[test]
    fn mounted_file_is_written_in_place() {
        let declared = desired(Ensure::File).with_content("a");
        let old = || Object { digest: Some(digest("b")), ..object(Kind::File) };
        let in_place = [FileStep::Write { in_place: true }];
        assert_eq!(
            steps(&declared, &state(Some(Object { obstacles: Obstacles::MOUNTED, ..old() }))),
            in_place
        );
        let chosen = Desired { write: Write::InPlace, ..declared };
        assert_eq!(steps(&chosen, &state(Some(old()))), in_place);
        assert_eq!(steps(&chosen, &state(Some(object(Kind::Fifo)))), [WRITE]);
        assert_eq!(steps(&chosen, &state(None)), [WRITE]);
    }

    #[test]
    fn only_new_target_recreates_link() {
        let declared = Desired { target: Some("b".into()), ..desired(Ensure::Symlink) };
        let with = |target: &[u8]| {
            state(Some(Object { target: Some(Bytes(target.to_vec())), ..object(Kind::Symlink) }))
        };
        assert_eq!(steps(&declared, &with(b"b")), [FileStep::SetAttributes]);
        assert_eq!(steps(&declared, &with(b"c")), [FileStep::MakeSymlink]);
    }

    #[test]
    fn all_managed_attributes_are_set_together() {
        let declared = Desired {
            owner: Some(Principal::Name("web".into())),
            mode: Mode::from_bits(0o4755),
            ..desired(Ensure::File)
        };
        let set = attributes(&declared, &State { owner: Some(33), ..state(None) });
        assert_eq!((set.owner, set.group, set.mode), (Some(33), None, Some(0o4755)));
    }

    #[test]
    fn not_found_means_missing_parent() {
        let progress = Progress::new();
        let LifecycleError::Failed(failure) =
            map_missing_parent::<()>(Err(HostError::NotFound), &progress).unwrap_err()
        else {
            panic!()
        };
        assert_eq!(failure.effect_class, EffectClass::BeforeChange);
        assert_eq!(failure.diagnostic.message, "the parent directory does not exist");
        assert!(map_missing_parent::<()>(Err(HostError::NoSpace), &progress).unwrap().is_err());
    }
}
