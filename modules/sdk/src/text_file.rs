//! Resource types that change a part of a text file, such as a line or a setting. Somebody else owns
//! the file and its other parts.

use std::time::Duration;

use serde::Serialize;

use crate::files::{Attributes, Content, Detail, Kind, Object, discard_staged};
use crate::node::unchanged;
use crate::{
    Action, Capability, Catalog, Change, Context, Definition, DefinitionResult, Diagnostic, Edge, Effect, Footprint,
    HostCall as _, InterruptedOperation, NodeResult, Outcome, PlannedKind, PlannedObject, Progress, ResourceId, Semantics,
    StateType, Validation, ValidationProgram, path,
};

/// Maximum size of the file, in bytes.
pub const MAX_BYTES: usize = 1 << 20;

/// Time limit of a change.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A resource type that changes a part of a text file.
///
/// It implements [`StateType`]: the host shows the difference as text, and replaces the file with one
/// rename. Resources that change the same file are applied one after the other.
pub trait TextFileType: Definition {
    /// Attribute with the desired part, for the plan.
    const ATTRIBUTE: &'static str;

    /// Returns the file.
    fn file(desired: &Self::Desired) -> TextFile<'_>;

    /// Returns the text of the file with the desired part. Must return `text` itself if nothing has to
    /// change. A missing file has an empty text.
    ///
    /// # Errors
    /// If the text does not have the expected format.
    fn edit(desired: &Self::Desired, text: &str) -> Result<String, Diagnostic>;

    /// Returns the effect of the change on the part. Called only if the text differs. A part that a run
    /// has created can be deleted once it is no longer declared.
    fn action(desired: &Self::Desired, text: &str) -> Action;

    /// Runs before the file is read, in every check.
    ///
    /// # Errors
    /// If the file is not the one that counts on this node.
    fn check_node(_desired: &Self::Desired) -> NodeResult<()> {
        Ok(())
    }

    /// Creates what a missing file needs, such as its directory. Returns the owner, group and mode of the
    /// new file. By default, the directory must exist, and the file belongs to the user of the run.
    ///
    /// # Errors
    /// If something cannot be created.
    fn prepare(_desired: &Self::Desired, _progress: &mut Progress) -> NodeResult<Attributes> {
        Ok(UNCHANGED)
    }
}

/// Keeps the attributes of an existing file. A new one has mode 0644.
pub const UNCHANGED: Attributes = Attributes { owner: None, group: None, mode: None };

/// The file of a [`TextFileType`]: the attributes that all these types have.
#[derive(Debug, Clone, Copy)]
pub struct TextFile<'d> {
    /// Absolute path.
    pub path: &'d str,
    /// True if a missing file is created, with mode 0644.
    pub create: bool,
    /// Program that must accept the new text.
    pub validate: Option<&'d ValidationProgram>,
}

impl TextFile<'_> {
    /// Returns the permissions that all these types need.
    pub fn capabilities() -> Vec<Capability> {
        vec![
            Capability::new("files", "read", "/**", "to compare declared parts of files"),
            Capability::new("files", "write", "/**", "to change declared parts of files"),
            Capability::new("processes", "query", "*", "to validate files with declared programs"),
        ]
    }

    /// Returns the orders of a resource after those that create a directory above its file.
    pub fn edges(id: &ResourceId, catalog: &Catalog) -> Vec<Edge> {
        let paths = catalog.find(id).map(|own| own.affected_paths).unwrap_or_default();
        let above = paths.iter().flat_map(|path| catalog.above(path));
        above.map(|peer| Edge::after(id, &peer.id, "a directory is applied before its contents")).collect()
    }

    /// Returns the footprint of a resource that changes some parts of the file: those with
    /// the names in `parts`.
    pub fn footprint(path: &str, validate: Option<&ValidationProgram>, parts: impl IntoIterator<Item = String>) -> Footprint {
        let edits = parts.into_iter().map(|part| Effect::edit_path(path, &part));
        let effects = edits.chain(validate.map(ValidationProgram::effect));
        effects.fold(Footprint::empty().affects(path), Footprint::effect)
    }

    /// Checks the file and returns the semantics of a resource that changes these parts of it.
    ///
    /// # Errors
    /// If an attribute is invalid.
    pub fn semantics(&self, parts: impl IntoIterator<Item = String>) -> DefinitionResult<Semantics> {
        let Self { path, validate, .. } = self;
        path::check(path).map_err(|error| error.at("path"))?;
        let semantics = Semantics::new(Self::footprint(path, *validate, parts), TIMEOUT);
        let semantics = semantics.capability("files.read").capability("files.write").capability("files.secrets");
        let Some(program) = validate else { return Ok(semantics) };
        program.check("validate")?;
        Ok(semantics.capability("processes.query").program(program.semantics(path)))
    }

    /// Returns the text, or `None` if the file does not exist. Bytes that are not UTF-8 become private characters, which
    /// [`content`] turns back.
    ///
    /// # Errors
    /// If it is no text file of at most [`MAX_BYTES`].
    pub fn read(&self) -> NodeResult<Option<String>> {
        let (path, at) = (self.path, |message: String| unchanged(Diagnostic::at("path", message)));
        let object = Object::open(path.as_bytes()).before_change(&format!("open `{path}`"))?;
        let Some(found) = object.observe(Detail::empty()).before_change(&format!("look at `{path}`"))? else { return Ok(None) };
        if found.kind == Kind::Symlink {
            let target = object.destination().before_change(&format!("follow `{path}`"))?;
            let hint = format!("set `path` to `{}`", String::from_utf8_lossy(&target));
            return Err(unchanged(Diagnostic::at("path", format!("`{path}` is a symbolic link")).hint(hint)));
        }
        if found.kind != Kind::File {
            return Err(at(format!("`{path}` is not a regular file")));
        }
        let limit = u32::try_from(MAX_BYTES).unwrap_or(u32::MAX);
        let bytes = object.read(0, limit).before_change(&format!("read `{path}`"))?;
        if found.size > MAX_BYTES as u64 {
            return Err(at(format!("`{path}` exceeds the limit of {MAX_BYTES} bytes for text files")));
        }
        if bytes.starts_with(&[0xff, 0xfe]) || bytes.starts_with(&[0xfe, 0xff]) {
            return Err(at(format!("`{path}` is UTF-16 text, which cannot be edited")));
        }
        Ok(Some(decode(&bytes)))
    }

    /// Replaces the text `before`, which [`read`](Self::read) has returned. Does nothing if both are equal.
    ///
    /// # Errors
    /// If another process has changed the file since then, or it cannot be written.
    pub fn write(&self, before: &str, text: String, attributes: Attributes, progress: &mut Progress) -> NodeResult<()> {
        let path = self.path;
        if text == before {
            return Ok(());
        }
        let object = progress.harmless(&format!("open `{path}`"), Object::open(path.as_bytes()))?;
        progress.harmless(&format!("look at `{path}`"), object.observe(Detail::empty()))?;
        let staged = object.stage(&content(&text), attributes);
        let staged = progress.harmless(&format!("write `{path}`"), staged)?;
        if self.read()?.unwrap_or_default() != before {
            return Err(progress.failed(Diagnostic::new(format!("another process is changing `{path}`")).hint("run again")));
        }
        progress.whole(&format!("replace `{path}`"), staged.commit())
    }
}

/// Character that stands for the byte 0. Those for the other bytes follow it.
const FIRST_ESCAPE: u32 = 0x10_fe00;

fn escaped_byte(c: char) -> Option<u8> {
    u32::from(c).checked_sub(FIRST_ESCAPE)?.try_into().ok()
}

fn decode(bytes: &[u8]) -> String {
    let escape = |byte: u8| char::from_u32(FIRST_ESCAPE + u32::from(byte));
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            match escaped_byte(c) {
                Some(_) => text.extend(c.to_string().bytes().filter_map(escape)),
                None => text.push(c),
            }
        }
        text.extend(chunk.invalid().iter().copied().filter_map(escape));
    }
    text
}

/// Returns the content of a file with a text that comes from [`TextFile::read`].
pub fn content(text: &str) -> Content {
    let mut bytes = Vec::with_capacity(text.len());
    for c in text.chars() {
        match escaped_byte(c) {
            Some(byte) => bytes.push(byte),
            None => bytes.extend(c.encode_utf8(&mut [0; 4]).bytes()),
        }
    }
    Content::Inline(bytes)
}

/// Text of the file on the node.
#[derive(Debug, Clone, Serialize)]
pub struct TextState {
    exists: bool,
    #[serde(skip)]
    text: String,
}

fn edited<T: TextFileType>(desired: &T::Desired, state: &TextState) -> NodeResult<String> {
    T::edit(desired, &state.text).map_err(unchanged)
}

impl<T: TextFileType> StateType for T {
    type State = TextState;

    fn read(desired: &T::Desired, _context: &Context) -> NodeResult<TextState> {
        T::check_node(desired)?;
        let text = T::file(desired).read()?;
        Ok(TextState { exists: text.is_some(), text: text.unwrap_or_default() })
    }

    fn expected_changes(desired: &T::Desired, state: &TextState) -> NodeResult<Vec<Change>> {
        let (text, file) = (edited::<T>(desired, state)?, T::file(desired));
        if text == state.text {
            return Ok(Vec::new());
        }
        let change = Change::new(T::ATTRIBUTE, None, None, "the file differs")?;
        Ok(vec![change.content(file.path.as_bytes(), content(&text))])
    }

    fn obstacle(desired: &T::Desired, state: &TextState) -> Option<String> {
        let TextFile { path, create, .. } = T::file(desired);
        (!state.exists && !create).then(|| format!("`{path}` does not exist; add `create = true` if nothing else creates it"))
    }

    fn action(desired: &T::Desired, state: &TextState) -> Action {
        <T as TextFileType>::action(desired, &state.text)
    }

    fn planned(desired: &T::Desired, state: &TextState) -> Vec<PlannedObject> {
        let Ok(text) = edited::<T>(desired, state) else { return Vec::new() };
        let kind = PlannedKind::File(Some(content(&text)));
        vec![PlannedObject { path: T::file(desired).path.as_bytes().to_vec(), kind, owner: None, group: None, mode: None }]
    }

    fn validation(desired: &T::Desired, _state: &TextState) -> Option<Validation> {
        let TextFile { path, validate, .. } = T::file(desired);
        Some(validate?.validation(path))
    }

    fn apply(desired: &T::Desired, state: &TextState, _context: &Context) -> NodeResult<Outcome> {
        let (text, mut progress) = (edited::<T>(desired, state)?, Progress::new());
        let attributes = if state.exists { UNCHANGED } else { T::prepare(desired, &mut progress)? };
        T::file(desired).write(&state.text, text, attributes, &mut progress)?;
        Ok(Outcome::changed())
    }

    fn recover(desired: &T::Desired, operation: &InterruptedOperation, _context: &Context) -> NodeResult<()> {
        let discarded = discard_staged(T::file(desired).path.as_bytes(), &operation.staging_name);
        discarded.before_change("remove the staged file").map(drop)
    }
}

/// Lines of a text, without their ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lines {
    /// The lines. Change them in place.
    pub list: Vec<String>,
    /// End of each line: `\n` or `\r\n`.
    end: &'static str,
}

impl Lines {
    /// Splits a text. The first line determines the end of all lines.
    pub fn of(text: &str) -> Self {
        let end = if text.lines().next().is_some_and(|first| text[first.len()..].starts_with("\r\n")) { "\r\n" } else { "\n" };
        Self { list: text.lines().map(str::to_owned).collect(), end }
    }

    /// Replaces the lines between two markers, and the markers themselves. Adds them at the end if they are
    /// missing. Removes them if `content` is `None`.
    ///
    /// # Errors
    /// If only one of the markers exists, or they are in the wrong order.
    pub fn replace_block(&mut self, [begin, end]: [&str; 2], content: Option<&str>) -> Result<(), Diagnostic> {
        let position = |marker| self.list.iter().position(|line| line == marker);
        let place = match (position(begin), position(end)) {
            (Some(first), Some(last)) if first < last => first..last + 1,
            (None, None) => self.list.len()..self.list.len(),
            _ => {
                let message = format!("the file has only one of the lines `{begin}` and `{end}`, or they are in the wrong order");
                return Err(Diagnostic::new(message).hint("correct the markers by hand"));
            }
        };
        let block = content.into_iter().flat_map(|content| [begin].into_iter().chain(content.lines()).chain([end]));
        self.list.splice(place, block.map(str::to_owned).collect::<Vec<_>>());
        Ok(())
    }

    /// Returns the changed text, or `text` itself if the lines are still the same.
    pub fn text(&self, text: &str) -> String {
        if text.lines().eq(self.list.iter()) {
            return text.to_owned();
        }
        self.list.iter().flat_map(|line| [line, self.end]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unchanged_lines_keep_text() {
        for text in ["", "a", "a\n", "a\r\nb", "a\n\n"] {
            assert_eq!(Lines::of(text).text(text), text);
        }
    }

    #[test]
    fn any_bytes_stay_as_they_are() {
        for bytes in [&b"caf\xe9\n"[..], b"\xf4\x8f", "\u{10fe41}é".as_bytes()] {
            assert!(matches!(content(&decode(bytes)), Content::Inline(written) if written == bytes), "{bytes:?}");
        }
    }

    #[test]
    fn changed_lines_keep_their_ends() {
        let add = |text: &str| {
            let mut lines = Lines::of(text);
            lines.list.push("new".into());
            lines.text(text)
        };
        assert_eq!((add(""), add("a"), add("a\r\n")), ("new\n".into(), "a\nnew\n".into(), "a\r\nnew\r\n".into()));
    }
}
