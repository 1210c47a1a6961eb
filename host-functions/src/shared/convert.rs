//! Conversions between the types generated from the WIT and the types of this crate.

use host_access::Attributes;
use host_access::text::truncate;
use host_base::error::{HostCallError, MAX_ERROR_TEXT_BYTES};
use host_base::files::object::ContentName;

use crate::files::{Detail, FileContent, FileKind, Observation};
use crate::log::Level;
use crate::shared::bindings::runtime::host::{files, log, types};
use crate::shared::context::{HostContext, into_trap};

impl types::Host for HostContext {
    fn convert_host_error(&mut self, error: HostCallError) -> wasmtime::Result<types::HostError> {
        use types::HostError;
        let text = |text: String| truncate(text, MAX_ERROR_TEXT_BYTES);
        // The paths of another module could spell a secret.
        self.last_error = (self.has_read_secret && self.permissions().grant.builtin)
            .then(|| text(error.to_string()));
        Ok(match error {
            HostCallError::Denied(denial) => HostError::Denied(text(denial.to_string())),
            HostCallError::NotFound => HostError::NotFound,
            HostCallError::AlreadyExists => HostError::AlreadyExists,
            HostCallError::WrongKind(why) => HostError::WrongKind(text(why)),
            HostCallError::NotEmpty => HostError::NotEmpty,
            HostCallError::UnsafePath(why) => HostError::UnsafePath(text(why)),
            HostCallError::Changed(why) => HostError::Changed(text(why)),
            HostCallError::Busy(why) | HostCallError::StillAtWork(why) => {
                HostError::Busy(text(why))
            }
            HostCallError::PermissionDenied(why) => HostError::PermissionDenied(text(why)),
            HostCallError::NoSpace => HostError::NoSpace,
            HostCallError::TooLarge(why) => HostError::TooLarge(text(why)),
            HostCallError::Deadline => HostError::Deadline,
            HostCallError::Unsupported(why) => HostError::Unsupported(text(why)),
            HostCallError::InvalidArgument(why) => HostError::InvalidArgument(text(why)),
            HostCallError::Other(why) => HostError::Other(text(why)),
            trap @ HostCallError::Trap(_) => return Err(into_trap(trap)),
        })
    }
}

impl From<log::Level> for Level {
    fn from(level: log::Level) -> Self {
        match level {
            log::Level::Debug => Level::Debug,
            log::Level::Info => Level::Info,
            log::Level::Warning => Level::Warning,
        }
    }
}

impl From<files::Detail> for Detail {
    fn from(detail: files::Detail) -> Self {
        Self {
            digest: detail.contains(files::Detail::DIGEST),
            removal: detail.contains(files::Detail::REMOVAL),
        }
    }
}

impl From<files::Attributes> for Attributes {
    fn from(files::Attributes { owner, group, mode, .. }: files::Attributes) -> Self {
        Self { owner, group, mode }
    }
}

impl TryFrom<files::Content> for FileContent {
    type Error = HostCallError;

    fn try_from(content: files::Content) -> Result<Self, HostCallError> {
        match content {
            files::Content::Asset(name) => Ok(FileContent::Asset(name.parse()?)),
            files::Content::Inline(bytes) if bytes.len() > crate::files::MAX_INLINE_BYTES => {
                Err(HostCallError::TooLarge(format!(
                    "inline content of {} bytes exceeds the limit of {} bytes",
                    bytes.len(),
                    crate::files::MAX_INLINE_BYTES
                )))
            }
            files::Content::Inline(bytes) => Ok(FileContent::Inline(bytes.into())),
        }
    }
}

impl From<Observation> for files::Observation {
    fn from(observation: Observation) -> Self {
        let Observation { kind, owner, group, mode, size, links, target, digest, obstacles } =
            observation;
        let digest = match digest {
            Some(ContentName::Asset(name)) => Some(name.to_string()),
            Some(ContentName::Hidden) | None => None,
        };
        let found = [
            (obstacles.mounted, files::Obstacles::MOUNTED),
            (obstacles.loses_capabilities, files::Obstacles::LOSES_CAPABILITIES),
        ];
        let obstacles = found.into_iter().filter(|(is_found, _)| *is_found).map(|(_, flag)| flag);
        let obstacles = obstacles.fold(files::Obstacles::empty(), |all, flag| all | flag);
        Self { kind: kind.into(), owner, group, mode, size, links, target, digest, obstacles }
    }
}

impl From<FileKind> for files::Kind {
    fn from(kind: FileKind) -> Self {
        match kind {
            FileKind::File => files::Kind::File,
            FileKind::Directory => files::Kind::Directory,
            FileKind::Symlink => files::Kind::Symlink,
            FileKind::Fifo => files::Kind::Fifo,
            FileKind::Socket => files::Kind::Socket,
            FileKind::BlockDevice => files::Kind::BlockDevice,
            FileKind::CharacterDevice => files::Kind::CharacterDevice,
        }
    }
}
