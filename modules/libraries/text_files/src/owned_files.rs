//! Files that a resource owns as a whole, such as the list and the key of a package repository. For
//! [`StateType`](runtime_sdk::StateType)s whose state consists of such files.

use serde::Serialize;

use runtime_sdk::files::{Attributes, Content, Detail, Kind, Object, discard_staged};
use runtime_sdk::node::unchanged;
use runtime_sdk::{
    Action, Change, Diagnostic, Effect, Footprint, HostCall as _, InterruptedOperation, NodeResult,
    Presence, Progress,
};

/// Maximum size of inline content, in bytes.
const MAX_INLINE_BYTES: u32 = 1 << 20;

/// A file as it must be, or its absence.
#[derive(Debug, Clone)]
pub struct OwnedFile {
    /// Absolute path. Its parent directory must exist.
    pub path: String,
    /// Attribute that determines the content, for the plan.
    pub attribute: &'static str,
    /// The content, at most 1 MiB if it is inline. `None` if the file must not exist.
    pub content: Option<Content>,
    /// Permission bits.
    pub mode: u32,
}

/// State of an [`OwnedFile`] on the node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct FoundFile {
    /// True if a file exists at the path.
    pub exists: bool,
    /// True if the file has the declared content and mode.
    pub is_desired: bool,
}

impl OwnedFile {
    /// Creates a file with mode 0644.
    pub fn new(path: impl Into<String>, attribute: &'static str, content: Option<Content>) -> Self {
        Self { path: path.into(), attribute, content, mode: 0o644 }
    }

    /// Creates a text file with mode 0644. `None` if it must not exist.
    pub fn text(path: impl Into<String>, attribute: &'static str, text: Option<String>) -> Self {
        Self::new(path, attribute, text.map(|text| Content::Inline(text.into_bytes())))
    }

    /// Returns the footprint of a resource that owns these files.
    pub fn footprint<'p>(paths: impl IntoIterator<Item = &'p String>) -> Footprint {
        let add = |footprint: Footprint, path: &String| {
            footprint.effect(Effect::write_path(path.as_str())).affects(path.as_str())
        };
        paths.into_iter().fold(Footprint::empty(), add)
    }

    /// Compares the file on the node.
    ///
    /// # Errors
    /// If something else is at the path.
    pub fn read(&self) -> NodeResult<FoundFile> {
        let path = &self.path;
        let object = Object::open(path.as_bytes()).before_change(&format!("open `{path}`"))?;
        let detail = if matches!(self.content, Some(Content::Asset(_))) {
            Detail::DIGEST
        } else {
            Detail::empty()
        };
        let found = object.observe(detail).before_change(&format!("look at `{path}`"))?;
        let Some(found) = found else {
            return Ok(FoundFile { exists: false, is_desired: self.content.is_none() });
        };
        if found.kind != Kind::File {
            return Err(unchanged(Diagnostic::new(format!("`{path}` is not a regular file"))));
        }
        let has_content = match &self.content {
            None => false,
            Some(Content::Asset(name)) => found.digest.as_ref() == Some(name),
            Some(Content::Inline(text)) => {
                let read =
                    || object.read(0, MAX_INLINE_BYTES).before_change(&format!("read `{path}`"));
                found.size == text.len() as u64 && read()? == *text
            }
        };
        Ok(FoundFile { exists: true, is_desired: has_content && found.mode == self.mode })
    }

    /// Returns the difference for the plan.
    fn change(&self, found: &FoundFile) -> NodeResult<Change> {
        let path = &self.path;
        let attribute = if self.content.is_some() { self.attribute } else { "ensure" };
        let reason = if found.exists {
            format!("`{path}` differs")
        } else {
            format!("`{path}` does not exist")
        };
        let change = Change::new(attribute, None, None, reason)?;
        Ok(match &self.content {
            Some(content) => change.content(path.as_bytes(), content.clone()),
            None => change,
        })
    }

    fn apply(&self, progress: &mut Progress) -> NodeResult<()> {
        let path = &self.path;
        let (object, _) = progress.open(path)?;
        let Some(content) = &self.content else {
            return progress.whole(&format!("remove `{path}`"), object.remove(false));
        };
        let attributes = Attributes { owner: None, group: None, mode: Some(self.mode) };
        let staged =
            progress.harmless(&format!("write `{path}`"), object.stage(content, attributes))?;
        progress.whole(&format!("replace `{path}`"), staged.commit())
    }
}

/// Compares files on the node.
///
/// # Errors
/// If something else is at one of the paths.
pub fn read(files: &[OwnedFile]) -> NodeResult<Vec<FoundFile>> {
    files.iter().map(OwnedFile::read).collect()
}

/// Returns the differences for the plan.
///
/// # Errors
/// If a path is no text.
pub fn changes(files: &[OwnedFile], found: &[FoundFile]) -> NodeResult<Vec<Change>> {
    differing_files(files, found).map(|(file, found)| file.change(found)).collect()
}

/// Returns the effect of the changes on the resource. It exists if its last file does.
pub fn action(ensure: Presence, found: &[FoundFile]) -> Action {
    match (ensure, found.last()) {
        (Presence::Absent, _) => Action::Delete,
        (Presence::Present, Some(FoundFile { exists: true, .. })) => Action::Update,
        (Presence::Present, _) => Action::Create,
    }
}

/// Writes and removes the files that differ, in their order.
///
/// # Errors
/// If a file cannot be changed.
pub fn apply(files: &[OwnedFile], found: &[FoundFile], progress: &mut Progress) -> NodeResult<()> {
    differing_files(files, found).try_for_each(|(file, _)| file.apply(progress))
}

fn differing_files<'f>(
    files: &'f [OwnedFile],
    found: &'f [FoundFile],
) -> impl Iterator<Item = (&'f OwnedFile, &'f FoundFile)> {
    files.iter().zip(found).filter(|(_, found)| !found.is_desired)
}

/// Removes what an interrupted operation has staged beside these paths.
///
/// # Errors
/// If a staged file cannot be removed.
pub fn recover<'p>(
    paths: impl IntoIterator<Item = &'p String>,
    operation: &InterruptedOperation,
) -> NodeResult<()> {
    paths.into_iter().try_for_each(|path| {
        discard_staged(path.as_bytes(), &operation.staging_name)
            .before_change("remove the staged file")
            .map(drop)
    })
}

/// Creates a directory if nothing exists there. Its parent must exist, and the
/// footprint must contain [`Effect::make_directory`].
///
/// # Errors
/// If it cannot be created.
pub fn make_directory(
    path: &str,
    attributes: Attributes,
    progress: &mut Progress,
) -> NodeResult<()> {
    let (directory, found) = progress.open(path)?;
    if found.is_none() {
        progress.whole(&format!("create `{path}`"), directory.make_directory(attributes))?;
    }
    Ok(())
}
