//! Text differences for plans, between the current content of a file and its new asset.
//!
//! The host reads the file itself, to show it to people. The read is authorized like a read by the
//! guest during a check, so a module cannot reveal files that it may not read. Sensitive content
//! is never shown.

use std::fmt;
use std::time::{Duration, Instant};

use host_access::text::needs_escape;
use host_access::{Phase, Sensitivity};
use host_base::error::HostCallError;
use sha2::{Digest, Sha256};
use similar::TextDiff as LineDiff;
use wasmtime::component::Resource;

use super::secret_files::has_private_key;
use super::{FileContent, FileHandle, MAX_READ_BYTES, requests};
use crate::shared::bindings::runtime::host::assets;
use crate::shared::bindings::runtime::host::files::{
    Detail as WitDetail, HostObject, Kind as WitKind,
};
use crate::shared::context::{HostContext, handle_error};
use crate::undo::{Extent, ObjectState};

/// Maximum size of each side of a text difference, in bytes.
pub const MAX_SIDE_BYTES: u64 = MAX_READ_BYTES as u64;

/// Maximum length of a difference, in bytes. Longer ones are truncated, with a note.
pub const MAX_DIFF_BYTES: usize = 64 * 1024;

/// Number of unchanged lines shown around each change. A file that not everybody can read may have
/// a password in them.
const CONTEXT_LINES: usize = 3;

/// Maximum time to search for a minimal difference. After that, the difference is still correct,
/// but may be longer.
const DIFF_TIMEOUT: Duration = Duration::from_secs(2);

/// Change of a file's content, formatted for people.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TextDiff {
    /// Unified diff without file names. Control characters are escaped.
    Unified(String),
    /// Summary of a change that cannot be shown as text, such as "binary, 10 → 20 bytes".
    Summary(String),
}

impl fmt::Display for TextDiff {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (TextDiff::Unified(text) | TextDiff::Summary(text)) = self;
        f.write_str(text)
    }
}

/// Returns the difference between the file at `path` and `content`. `last_state` is the JSON of the resource's last desired
/// state, which has no sensitive value. Old lines of a private file are shown only if that state has declared them.
///
/// # Errors
/// Fails if the attempt may not read one of them, or if reading fails. The difference is optional,
/// so a plan should not fail because of this error.
pub fn text_diff(
    context: &mut HostContext,
    path: &[u8],
    content: &FileContent,
    last_state: &str,
) -> Result<TextDiff, HostCallError> {
    let phase = context.phase();
    context.set_phase(Phase::Display);
    let difference = difference(context, path, content, last_state);
    context.set_phase(phase);
    difference
}

fn difference(
    context: &mut HostContext,
    path: &[u8],
    content: &FileContent,
    last_state: &str,
) -> Result<TextDiff, HostCallError> {
    let permissions = context.permissions();
    let is_sensitive = match content {
        FileContent::Asset(asset) => permissions.assets.get(asset) == Some(&Sensitivity::Sensitive),
        FileContent::Inline(_) => context.is_secret(content),
    };
    let state = is_sensitive.then(|| context.path_state(path, Extent::Attributes, false));
    if matches!(state, Some(Ok(ObjectState::Path(state))) if state.mode & 0o004 != 0)
        && !context.is_private(path)
    {
        let summary = "sensitive, not shown; with its present mode, every user can read the file";
        return Ok(TextDiff::Summary(summary.to_owned()));
    }
    // The current content may be sensitive too, not only the new one.
    if is_sensitive || permissions.conceals_content() || holds_secret(context, path)? {
        return Ok(concealed_diff());
    }
    let after_size = match content {
        FileContent::Asset(asset) => assets::Host::size(context, asset.to_string())?,
        FileContent::Inline(bytes) => bytes.len() as u64,
    };
    let object = context.open(path.to_vec())?;
    let before = read_current_object(context, &object);
    context.table.delete(object).map_err(handle_error)?;
    let (before_size, before, context_lines) = match before? {
        CurrentObject::File { size, content, is_public } => {
            (size, content, if is_public { CONTEXT_LINES } else { 0 })
        }
        CurrentObject::Other(kind) => {
            return Ok(TextDiff::Summary(format!("{kind} → file, {after_size} bytes")));
        }
    };
    let after = match content {
        _ if after_size > MAX_SIDE_BYTES => None,
        FileContent::Asset(asset) => {
            Some(assets::Host::read(context, asset.to_string(), 0, MAX_READ_BYTES)?)
        }
        FileContent::Inline(bytes) => Some(bytes.to_vec()),
    };
    if before.iter().chain(&after).any(|content| has_private_key(content)) {
        return Ok(concealed_diff());
    }
    Ok(match (before.as_deref().and_then(as_text), after.as_deref().and_then(as_text)) {
        (Some(before), Some(after)) => {
            let is_private = !before.is_empty() && context.is_private(path);
            let text = format_unified_diff(
                before,
                after,
                if is_private { 0 } else { context_lines },
                context.deadline(),
            );
            let mut removed = text.lines().filter_map(|line| line.strip_prefix('-'));
            if is_private
                && !has_declared(last_state, before)
                && !removed.all(|line| has_declared(last_state, line))
            {
                context.reveal_difference(path, text);
                return Ok(TextDiff::Summary(
                    "only its owner may read the old content; `--reveal` shows the difference"
                        .to_owned(),
                ));
            }
            TextDiff::Unified(text)
        }
        _ => {
            let what = if before_size > MAX_SIDE_BYTES || after_size > MAX_SIDE_BYTES {
                "large"
            } else {
                "binary"
            };
            TextDiff::Summary(format!("{what}, {before_size} → {after_size} bytes"))
        }
    })
}

/// Returns the difference of two contents, if both are texts and it is short.
pub(super) fn diff_texts(before: &[u8], after: &[u8]) -> Option<String> {
    let diff = format_unified_diff(
        as_text(before)?,
        as_text(after)?,
        CONTEXT_LINES,
        Instant::now() + DIFF_TIMEOUT,
    );
    Some(diff).filter(|diff| !diff.is_empty() && diff.len() <= MAX_DIFF_BYTES)
}

/// Returns true if the JSON of a desired state has the digest of `text`, or each word of `text`.
fn has_declared(state: &str, text: &str) -> bool {
    fn words(text: &str) -> impl Iterator<Item = &str> {
        text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())
    }
    let state = state.replace("\\n", " ").replace("\\t", " ");
    let known: std::collections::BTreeSet<_> = words(&state).collect();
    known.contains(hex::encode(Sha256::digest(text)).as_str())
        || words(text).all(|word| known.contains(word))
}

impl HostContext {
    /// Returns true if only one user may read the file, by its own mode or that of a directory. Public keys and rules of sudo
    /// are no secrets, and a plan must show whose access ends.
    pub(super) fn is_private(&self, path: &[u8]) -> bool {
        let Some(real) = self.node().real_entry(path) else { return true };
        let is_closed = |path: &[u8]| {
            let Ok(ObjectState::Path(state)) = self.path_state(path, Extent::Attributes, false)
            else {
                return true;
            };
            let others = if path == real { 0o004 } else { 0o001 };
            state.mode & others == 0 && (state.mode & (others << 3) == 0 || state.group == 0)
        };
        let upwards =
            std::iter::successors(Some(&real[..]), |path| Some(host_access::split(path)?.0));
        !self.node().lists_keys_or_rules(path)
            && upwards.filter(|path| *path != b"/").any(is_closed)
    }

    fn reveal_difference(&self, path: &[u8], mut text: String) {
        if let Some(revealed) = self.node().revealed() {
            self.node().known_secrets().mask(&mut text);
            revealed.add(&format!("difference of `{}`:\n{text}", String::from_utf8_lossy(path)));
        }
    }
}

fn concealed_diff() -> TextDiff {
    TextDiff::Summary("sensitive, not shown".to_owned())
}

fn holds_secret(context: &mut HostContext, path: &[u8]) -> Result<bool, HostCallError> {
    let object = context.open_traced(path.to_vec())?;
    context.holds_secret(&requests::open(&object.path), &object)
}

/// Current object at the path.
enum CurrentObject {
    /// File, with its size and content. The content is `None` if it is too large. A missing file
    /// counts as empty.
    File {
        size: u64,
        content: Option<Vec<u8>>,
        is_public: bool,
    },
    Other(&'static str),
}

fn read_current_object(
    context: &mut HostContext,
    object: &Resource<FileHandle>,
) -> Result<CurrentObject, HostCallError> {
    let handle = || Resource::new_borrow(object.rep());
    let Some(observation) = context.observe(handle(), WitDetail::empty())? else {
        return Ok(CurrentObject::File { size: 0, content: Some(Vec::new()), is_public: true });
    };
    let is_public = observation.mode & 0o004 != 0;
    match observation.kind {
        WitKind::File if observation.size > MAX_SIDE_BYTES => {
            Ok(CurrentObject::File { size: observation.size, content: None, is_public })
        }
        WitKind::File => {
            let content = HostObject::read(context, handle(), 0, MAX_READ_BYTES)?;
            Ok(CurrentObject::File {
                size: content.len() as u64,
                content: Some(content),
                is_public,
            })
        }
        WitKind::Directory => Ok(CurrentObject::Other("directory")),
        WitKind::Symlink => Ok(CurrentObject::Other("symbolic link")),
        _ => Ok(CurrentObject::Other("special file")),
    }
}

/// Returns the bytes as text if they can be shown line by line.
fn as_text(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'))
}

fn format_unified_diff(
    before: &str,
    after: &str,
    context_lines: usize,
    deadline: Instant,
) -> String {
    let until = deadline.min(Instant::now() + DIFF_TIMEOUT);
    let difference = LineDiff::configure().deadline(until).diff_lines(before, after);
    let text = difference.unified_diff().context_radius(context_lines).to_string();
    escape_diff(&text)
}

/// Escapes misleading characters, except newlines and tabs. Truncates the difference to
/// [`MAX_DIFF_BYTES`].
fn escape_diff(text: &str) -> String {
    let mut out = String::new();
    let mut lines = text.split_inclusive('\n');
    for line in lines.by_ref() {
        let start = out.len();
        for c in line.chars() {
            match c {
                '\n' | '\t' => out.push(c),
                c if needs_escape(c) => out.extend(c.escape_unicode()),
                c => out.push(c),
            }
        }
        if out.len() > MAX_DIFF_BYTES {
            out.truncate(start);
            out.push_str(&format!("… {} more lines\n", lines.count() + 1));
            break;
        }
    }
    out
}
