//! Resource types that change a part of a text file, such as a line or a setting. Somebody else
//! owns the file and its other parts.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::assignments::Assignment;
use crate::readers::{self, Reader};
use runtime_sdk::files::{
    Attributes, Content, Detail, Kind, Object, Observation, Obstacles, discard_staged,
};
use runtime_sdk::node::unchanged;
use runtime_sdk::values::{secret_slot, secrets_in};
use runtime_sdk::{
    Action, Capability, Change, Context, Definition, DefinitionResult, Diagnostic, Effect,
    Footprint, HostCall as _, HostError, InterruptedOperation, Mode, NodeResult, Outcome,
    Ownership, PlannedKind, PlannedObject, Progress, Semantics, Validation, ValidationProgram,
    json, path,
};

/// Maximum size of the file, in bytes.
pub const MAX_BYTES: usize = 1 << 20;

/// Time limit of a change.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A resource type that changes a part of a text file.
///
/// It implements [`StateType`]: the host shows the difference as text, and replaces the file with
/// one rename. Resources that change the same file are applied one after the other.
pub trait TextFileType: Definition {
    /// Attribute with the desired part, for the plan.
    const ATTRIBUTE: &'static str;

    /// True if the resource declares all values of a name, so that further ones in other files
    /// count as overriding it.
    const DECLARES_WHOLE_LISTS: bool = false;

    /// Returns the file.
    fn file(desired: &Self::Desired) -> TextFile<'_>;

    /// Returns the text of the file with the desired part. Must return `text` itself if nothing has
    /// to change. A missing file has an empty text.
    ///
    /// # Errors
    /// If the text does not have the expected format.
    fn edit(desired: &Self::Desired, text: &str) -> Result<String, Diagnostic>;

    /// Returns true if a missing file is an error, although [`edit`](Self::edit) finds nothing to do in it.
    fn needs_file(_desired: &Self::Desired) -> bool {
        false
    }

    /// Returns a narrower state for the removal of a resource, if `desired` also covers parts that it has not written.
    fn for_removal(_desired: &Self::Desired) -> Option<Self::Desired> {
        None
    }

    /// As [`StateType::reason_to_stay`], for a file with this text.
    fn reason_to_stay(_desired: &Self::Desired, _text: &str) -> Option<String> {
        None
    }

    /// Returns the effect of the change on the part. Called only if the text differs. A part that a
    /// run has created can be deleted once it is no longer declared.
    fn action(desired: &Self::Desired, text: &str) -> Action;

    /// Returns the declared owner, group and mode of the file.
    fn ownership(_desired: &Self::Desired) -> Ownership<'_> {
        Ownership::default()
    }

    /// Returns true if the resource declares this value of a file that has a known [`Reader`]. The
    /// resource then cannot converge while another line overrides the value.
    fn declares(_desired: &Self::Desired, _assignment: &Assignment) -> bool {
        false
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
            Capability::new(
                "accounts",
                "read",
                "*",
                "to look up the numeric ids of owners and groups",
            ),
        ]
    }

    /// Returns the footprint of a resource that changes some parts of the file: those with
    /// the names in `parts`.
    pub fn footprint(
        path: &str,
        validate: Option<&ValidationProgram>,
        parts: impl IntoIterator<Item = impl Into<runtime_sdk::Part>>,
    ) -> Footprint {
        let edits = parts.into_iter().map(|part| Effect::edit_path(path, part));
        let effects = edits
            .chain(validate.map(ValidationProgram::effect))
            .chain(readers::effects(path, validate.is_some()));
        effects.fold(Footprint::empty().affects(path), Footprint::effect)
    }

    /// Checks the file and returns the semantics of a resource that changes these parts of it.
    ///
    /// # Errors
    /// If an attribute is invalid.
    pub fn semantics(
        &self,
        parts: impl IntoIterator<Item = impl Into<runtime_sdk::Part>>,
    ) -> DefinitionResult<Semantics> {
        let Self { path, validate, .. } = self;
        path::check(path).map_err(|error| error.at("path"))?;
        let semantics = Semantics::new(Self::footprint(path, *validate, parts), TIMEOUT);
        let semantics = semantics
            .capability("files.read")
            .capability("files.write")
            .capability("files.secrets");
        let Some(program) = validate.cloned().or_else(|| readers::validator(path)) else {
            return Ok(semantics);
        };
        program.check("validate")?;
        Ok(semantics.capability("processes.query").query(program.query(path)))
    }

    /// Returns the text, or `None` if the file does not exist. Bytes that are not UTF-8 become
    /// private characters, which [`content`] turns back.
    ///
    /// # Errors
    /// If it is no text file of at most [`MAX_BYTES`].
    pub fn read(&self) -> NodeResult<Option<String>> {
        let at = |message: String| unchanged(Diagnostic::at("path", message));
        let path = self.path;
        let (object, Some(found)) = open(path)? else { return Ok(None) };
        if found.kind == Kind::Symlink {
            let target = object.destination().before_change(&format!("follow `{path}`"))?;
            let hint = format!("set `path` to `{}`", String::from_utf8_lossy(&target));
            return Err(unchanged(
                Diagnostic::at("path", format!("`{path}` is a symbolic link")).hint(hint),
            ));
        }
        if found.kind != Kind::File {
            return Err(at(format!("`{path}` is not a regular file")));
        }
        let limit = u32::try_from(MAX_BYTES).unwrap_or(u32::MAX);
        let bytes = object.read(0, limit).before_change(&format!("read `{path}`"))?;
        if found.size > MAX_BYTES as u64 {
            return Err(at(format!(
                "`{path}` exceeds the limit of {MAX_BYTES} bytes for text files"
            )));
        }
        if bytes.starts_with(&[0xff, 0xfe]) || bytes.starts_with(&[0xfe, 0xff]) {
            return Err(at(format!("`{path}` is UTF-16 text, which cannot be edited")));
        }
        Ok(Some(decode(&bytes)))
    }

    /// Replaces the text `before`, which [`read`](Self::read) has returned. Does nothing if both
    /// are equal.
    ///
    /// # Errors
    /// If another process has changed the file since then, or it cannot be written.
    pub fn write(
        &self,
        before: &str,
        text: String,
        attributes: Attributes,
        progress: &mut Progress,
    ) -> NodeResult<()> {
        let path = self.path;
        if text == before {
            return Ok(());
        }
        if text.lines().any(|line| line.starts_with('#') && line.contains(CLOUD_INIT_NOTICE)) {
            runtime_sdk::log::warning(&format!(
                "cloud-init writes `{path}` again at each boot; change its template in `/etc/cloud/templates` too, or turn `manage_etc_hosts` off"
            ));
        }
        let (object, found) = progress.open(path)?;
        if found.as_ref().is_some_and(|found| found.links > 1) {
            let error = Diagnostic::at(
                "path",
                format!("`{path}` has other hard links, which would keep the old text"),
            );
            return Err(progress
                .failed(error.hint("replace it with a copy, or the others with symbolic links")));
        }

        // No rename can replace a mount point, such as `/etc/hosts` in a container.
        let is_mounted = found.is_some_and(|found| found.obstacles.contains(Obstacles::MOUNTED));
        let staged = match (!is_mounted).then(|| object.stage(&content(&text), attributes)) {
            Some(Err(HostError::NotFound)) => {
                let error =
                    Diagnostic::at("path", format!("the directory of `{path}` does not exist"));
                return Err(progress
                    .failed(error.hint("declare it as a `file` with `ensure = \"directory\"`")));
            }
            staged => progress.harmless(&format!("write `{path}`"), staged.transpose())?,
        };
        if self.read()?.unwrap_or_default() != before {
            return Err(progress.failed(
                Diagnostic::new(format!("another process is changing `{path}`")).hint("run again"),
            ));
        }
        match staged {
            Some(staged) => progress.whole(&format!("replace `{path}`"), staged.commit()),
            None => progress.stepwise(
                &format!("write `{path}`"),
                object.write_in_place(&content(&text), attributes),
            ),
        }
    }
}

/// Part of the comment at the top of an `/etc/hosts` that cloud-init has made from its template.
const CLOUD_INIT_NOTICE: &str = "'manage_etc_hosts' as True";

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

/// The file on the node, and what the resource makes of it.
#[derive(Debug, Clone, Serialize)]
pub struct TextState {
    exists: bool,
    #[serde(skip)]
    text: String,
    /// Text with the desired part. `None` if that needs lines of a file that does not exist yet.
    #[serde(skip)]
    edited: Option<String>,
    #[serde(skip)]
    action: Action,
    /// Changes of owner, group and mode.
    #[serde(skip)]
    ownership: Vec<Change>,
    /// Reason why a declared value would not be in force.
    #[serde(skip)]
    overridden: Option<String>,
    #[serde(skip)]
    validation: Option<Validation>,
    #[serde(skip)]
    has_secret: bool,
}

/// Returns a desired state with the text of its sensitive values, or `None` if it needs none. Only
/// built-in types may call this. The host then hides all that the resource writes.
///
/// # Errors
/// If a sensitive value is no text.
pub fn reveal<D: Serialize + DeserializeOwned>(desired: &D) -> NodeResult<Option<D>> {
    let mut value = json::value(desired)?;
    let is_needed = value["ensure"] != "absent";
    let secrets = if is_needed { secrets_in(&mut value) } else { Vec::new() };
    if secrets.is_empty() {
        return Ok(None);
    }
    for secret in secrets {
        let name = format!("secret:{}", secret_slot(secret).unwrap_or_default());
        let bytes = runtime_sdk::assets::read(&name, 0, u32::MAX)
            .before_change("read a sensitive value")?;
        *secret = String::from_utf8_lossy(&bytes).into();
    }
    serde_json::from_value(value)
        .map(Some)
        .map_err(|_| unchanged(Diagnostic::new("a sensitive value has the wrong type")))
}

/// Returns the text of a regular file that may belong to any package, or `None` if there is none.
///
/// # Errors
/// If it cannot be read.
pub fn read_text(path: &str) -> NodeResult<Option<String>> {
    let (object, found) = open(path)?;
    let read = || {
        object
            .read(0, MAX_BYTES as u32)
            .before_change(&format!("read `{path}`"))
            .map(|bytes| decode(&bytes))
    };
    found.filter(|found| found.kind == Kind::File).map(|_| read()).transpose()
}

/// Returns the object at `path` without following a link, or `None` if there is none.
///
/// # Errors
/// If the path cannot be read.
pub fn observe(path: &str) -> NodeResult<Option<Observation>> {
    Ok(open(path)?.1)
}

/// Like [`observe`], but also returns a handle for reading the object.
pub fn open(path: &str) -> NodeResult<(Object, Option<Observation>)> {
    let object = Object::open(path.as_bytes()).before_change(&format!("open `{path}`"))?;
    let found = object.observe(Detail::empty()).before_change(&format!("look at `{path}`"))?;
    Ok((object, found))
}

/// Implements `StateType` for a [`TextFileType`].
#[macro_export]
macro_rules! state_of_text_file {
    ($type:ty) => {
        const _: () = {
            use runtime_sdk::{
                Action, Change, Context, InterruptedOperation, NodeResult, Outcome, PlannedObject,
                Validation,
            };
            use $crate::text_file::{TextEdit, TextState};

            type Desired = <$type as runtime_sdk::Definition>::Desired;
            type Edit = TextEdit<$type>;

            impl runtime_sdk::StateType for $type {
                type State = TextState;

                fn read(desired: &Desired, context: &Context) -> NodeResult<TextState> {
                    Edit::read(desired, context)
                }

                fn expected_changes(
                    desired: &Desired,
                    state: &TextState,
                ) -> NodeResult<Vec<Change>> {
                    Edit::expected_changes(desired, state)
                }

                fn obstacle(desired: &Desired, state: &TextState) -> Option<String> {
                    Edit::obstacle(desired, state)
                }

                fn reason_to_stay(desired: &Desired, state: &TextState) -> Option<String> {
                    Edit::reason_to_stay(desired, state)
                }

                fn action(desired: &Desired, state: &TextState) -> Action {
                    Edit::action(desired, state)
                }

                fn planned(desired: &Desired, state: &TextState) -> Vec<PlannedObject> {
                    Edit::planned(desired, state)
                }

                fn validation(desired: &Desired, state: &TextState) -> Option<Validation> {
                    Edit::validation(desired, state)
                }

                fn apply(
                    desired: &Desired,
                    state: &TextState,
                    context: &Context,
                ) -> NodeResult<Outcome> {
                    Edit::apply(desired, state, context)
                }

                fn recover(
                    desired: &Desired,
                    operation: &InterruptedOperation,
                    context: &Context,
                ) -> NodeResult<()> {
                    Edit::recover(desired, operation, context)
                }
            }
        };
    };
}

/// The functions of `StateType` for a [`TextFileType`], which [`state_of_text_file!`] calls.
pub struct TextEdit<T>(std::marker::PhantomData<T>);

#[allow(missing_docs, reason = "`StateType` describes them")]
impl<T: TextFileType> TextEdit<T> {
    pub fn read(desired: &T::Desired, context: &Context) -> NodeResult<TextState> {
        let narrowed = if context.is_removal || context.precedes_removal() {
            T::for_removal(desired)
        } else {
            None
        };
        let desired = narrowed.as_ref().unwrap_or(desired);
        let revealed = reveal(desired)?;
        let desired = revealed.as_ref().unwrap_or(desired);
        let has_secret = revealed.is_some();
        if has_secret
            && let Err(error) = T::validate(desired)
            && let Some(diagnostic) = error.diagnostic()
        {
            return Err(unchanged(diagnostic.clone()));
        }

        let file = T::file(desired);
        let ownership = T::ownership(desired);
        let text = file.read()?;
        let path = file.path;
        let exists = text.is_some();
        let text = text.unwrap_or_default();

        let edited = match T::edit(desired, &text) {
            edited if !exists && !file.create && (edited.is_err() || T::needs_file(desired)) => {
                None
            }
            edited => Some(edited.map_err(unchanged)?),
        };
        let changes_text = edited.as_ref() != Some(&text);

        let ownership =
            match ownership.owner.or(ownership.group).is_some() || ownership.mode.is_some() {
                // Owner and mode belong to the file, which the removal of a part leaves in place.
                _ if context.precedes_removal() => Vec::new(),
                true if exists || changes_text => ownership.changes(observe(path)?.as_ref())?,
                _ => Vec::new(),
            };

        let overridden = match (Reader::of(path), &edited) {
            (Some(reader), Some(edited)) => {
                let declares = |assignment: &Assignment| T::declares(desired, assignment);
                match reader.overridden(path, edited, &declares, read_text)? {
                    None if T::DECLARES_WHOLE_LISTS => reader.widened(path, edited, &declares)?,
                    reason => reason,
                }
            }
            _ => None,
        };

        let validation = match file.validate {
            _ if !changes_text => None,
            Some(program) => Some(program.validation(path)),
            None => readers::validation(path)?,
        };
        let action = if changes_text { T::action(desired, &text) } else { Action::Update };
        Ok(TextState {
            exists,
            text,
            edited,
            action,
            ownership,
            overridden,
            validation,
            has_secret,
        })
    }

    pub fn expected_changes(desired: &T::Desired, state: &TextState) -> NodeResult<Vec<Change>> {
        let change = |reason: &str| Change::new(T::ATTRIBUTE, None, None, reason);
        let own = match &state.edited {
            Some(text) if *text == state.text => {
                state.overridden.as_deref().map(change).transpose()?
            }
            Some(text) => Some(
                change("the file differs")?
                    .content(T::file(desired).path.as_bytes(), content(text)),
            ),
            None => Some(change("the file does not exist")?),
        };
        Ok(own.into_iter().chain(state.ownership.iter().cloned()).collect())
    }

    pub fn obstacle(desired: &T::Desired, state: &TextState) -> Option<String> {
        let TextFile { path, create, .. } = T::file(desired);
        let missing = (!state.exists && !create).then(|| {
            format!("`{path}` does not exist; add `create = true` if nothing else creates it")
        });
        missing.or_else(|| state.overridden.clone())
    }

    pub fn reason_to_stay(desired: &T::Desired, state: &TextState) -> Option<String> {
        T::reason_to_stay(desired, &state.text)
    }

    pub fn action(_desired: &T::Desired, state: &TextState) -> Action {
        state.action
    }

    pub fn planned(desired: &T::Desired, state: &TextState) -> Vec<PlannedObject> {
        let path = T::file(desired).path.as_bytes();
        let mode = T::ownership(desired).mode.map(Mode::bits);
        let object = |text: &String| PlannedObject {
            path: path.to_vec(),
            kind: PlannedKind::File(Some(content(text))),
            owner: None,
            group: None,
            mode,
        };
        state.edited.iter().map(object).collect()
    }

    pub fn validation(_desired: &T::Desired, state: &TextState) -> Option<Validation> {
        state.validation.clone()
    }

    pub fn apply(
        desired: &T::Desired,
        state: &TextState,
        _context: &Context,
    ) -> NodeResult<Outcome> {
        let file = T::file(desired);
        let mut attributes = T::ownership(desired).attributes()?;
        let mut progress = Progress::new();
        attributes.mode = attributes.mode.or((state.has_secret && !state.exists).then_some(0o600));
        match state.edited.clone().filter(|text| *text != state.text) {
            Some(text) => file.write(&state.text, text, attributes, &mut progress)?,
            None => {
                let object =
                    progress.harmless("open the file", Object::open(file.path.as_bytes()))?;
                progress.harmless("look at the file", object.observe(Detail::empty()))?;
                progress
                    .stepwise("set owner, group and mode", object.set_attributes(attributes))?;
            }
        }
        Ok(Outcome::changed())
    }

    pub fn recover(
        desired: &T::Desired,
        operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        let discarded = discard_staged(T::file(desired).path.as_bytes(), &operation.staging_name);
        discarded.before_change("remove the staged file").map(drop)
    }
}

/// Lines of a text, without their ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lines {
    /// The lines. Change them in place.
    pub list: Vec<String>,
}

/// Byte order mark. It is no part of the first line.
const BOM: &str = "\u{feff}";

/// Returns each line of a text with its end, which the last one may lack.
fn lines_with_endings(text: &str) -> Vec<(&str, &str)> {
    let lines = text.strip_prefix(BOM).unwrap_or(text).split_inclusive('\n');
    lines.map(|line| line.split_at(line.lines().next().map_or(0, str::len))).collect()
}

impl Lines {
    /// Splits a text.
    pub fn of(text: &str) -> Self {
        Self {
            list: lines_with_endings(text).into_iter().map(|(line, _)| line.to_owned()).collect(),
        }
    }

    /// Replaces the lines between two markers, and the markers themselves. Adds them at the end if
    /// they are missing. Removes them if `content` is `None`.
    ///
    /// # Errors
    /// Unless the markers exist once each and in their order, or not at all. Also if another block
    /// lies between them.
    pub fn replace_block(
        &mut self,
        [begin, end]: [&str; 2],
        content: Option<&str>,
    ) -> Result<(), Diagnostic> {
        let positions = |marker| {
            (0..self.list.len()).filter(|at| self.list[*at].trim() == marker).collect::<Vec<_>>()
        };
        let refusal =
            |message: String| Diagnostic::new(message).hint("correct the markers by hand");
        let place = match (positions(begin).as_slice(), positions(end).as_slice()) {
            ([first], [last]) if first < last => *first..last + 1,
            ([], []) => self.list.len()..self.list.len(),
            _ => {
                return Err(refusal(format!(
                    "the file must have `{begin}` and `{end}` once each, and in this order"
                )));
            }
        };
        let is_declared = |at: &usize| {
            content.is_some_and(|content| content.lines().any(|line| line == self.list[*at]))
        };
        if let Some(inner) =
            place.clone().skip(1).find(|at| self.block_end(*at).is_some() && !is_declared(at))
        {
            return Err(refusal(format!(
                "another block starts in line {}, within `{begin}`",
                inner + 1
            )));
        }
        let block = content
            .into_iter()
            .flat_map(|content| [begin].into_iter().chain(content.lines()).chain([end]));
        self.list.splice(place, block.map(str::to_owned).collect::<Vec<_>>());
        Ok(())
    }

    /// Returns the index of the line that ends a block, if one begins at `index`.
    fn block_end(&self, index: usize) -> Option<usize> {
        let (comment, name) = self.list[index].trim().split_once(" BEGIN ")?;
        let end = format!("{comment} END {name}");
        (index..self.list.len()).find(|at| self.list[*at].trim() == end)
    }

    /// Returns the place for a new line: `index`, or the start of the block in which that lies.
    pub fn outside_blocks(&self, index: usize) -> usize {
        (0..index)
            .find(|start| self.block_end(*start).is_some_and(|end| end >= index))
            .unwrap_or(index)
    }

    /// Returns the changed form of `text`. Each line that it had keeps its end, also if only its text is
    /// replaced. A new one gets the end of the first.
    pub fn text(&self, text: &str) -> String {
        let old = lines_with_endings(text);
        let is_same = |((old, _), new): &(&(&str, &str), &String)| old == new;
        let head = old.iter().zip(&self.list).take_while(is_same).count();
        let tail = old[head..]
            .iter()
            .rev()
            .zip(self.list[head..].iter().rev())
            .take_while(is_same)
            .count();
        let mut ends: BTreeMap<&str, VecDeque<&str>> = BTreeMap::new();
        old[head..old.len() - tail]
            .iter()
            .for_each(|(line, end)| ends.entry(line).or_default().push_back(end));
        let usual = old.first().map(|(_, end)| *end).filter(|end| !end.is_empty()).unwrap_or("\n");
        let mut changed = if text.starts_with(BOM) { BOM.to_owned() } else { String::new() };
        for (index, line) in self.list.iter().enumerate() {
            let left = self.list.len() - index;
            let end = match (index < head, left <= tail) {
                (true, _) => Some(old[index].1),
                (_, true) => Some(old[old.len() - left].1),
                _ if old.len() == self.list.len() && !old[index].1.is_empty() => Some(old[index].1),
                _ => ends.get_mut(line.as_str()).and_then(VecDeque::pop_front),
            };
            changed.extend([line, end.filter(|end| !end.is_empty() || left == 1).unwrap_or(usual)]);
        }
        changed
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
            assert!(
                matches!(content(&decode(bytes)), Content::Inline(written) if written == bytes),
                "{bytes:?}"
            );
        }
    }

    #[test]
    fn changed_lines_keep_their_ends() {
        let add = |text: &str| {
            let mut lines = Lines::of(text);
            lines.list.push("new".into());
            lines.text(text)
        };
        assert_eq!(
            (add(""), add("a"), add("a\r\n")),
            ("new\n".into(), "a\nnew\n".into(), "a\r\nnew\r\n".into())
        );
        assert_eq!(add("\u{feff}a\nb\r\n\n"), "\u{feff}a\nb\r\n\nnew\n");

        let replaced = Lines { list: vec!["a".into(), "new".into()] };
        assert_eq!(replaced.text("a\r\nb\n"), "a\r\nnew\n");
    }
}
