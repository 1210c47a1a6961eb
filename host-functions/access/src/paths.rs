//! Permission checks for paths: reading, changing, and the attributes that a change may set.

use super::code_places::needs_code;
use super::denial::DenialRule;
use super::effects::PermittedEffect;
use super::grant::{Access, CapabilityRequest};
use super::path::{has_dot_dot_after_name, is_beneath, lexical_target, split};
use super::path_pattern::PathPattern;
use super::permissions::AuthorizationContext;
use super::request::Attributes;

/// Directories that no policy can grant. File calls in them would reach processes, the kernel and
/// devices.
pub const KERNEL_DIRECTORIES: [&[u8]; 3] = [b"/proc", b"/sys", b"/dev"];

/// Returns true if `path` is one of [`KERNEL_DIRECTORIES`], or lies beneath it.
pub fn is_kernel_path(path: &[u8]) -> bool {
    KERNEL_DIRECTORIES.iter().any(|never| *never == path || is_beneath(path, never))
}

/// Prefix of all staging names. It distinguishes leftovers from other hidden files.
pub const STAGING_PREFIX: &str = ".runtime-";

/// Returns true if `path` is a staged object, or lies in one.
fn is_staged(path: &[u8]) -> bool {
    path.split(|byte| *byte == b'/').any(|name| name.starts_with(STAGING_PREFIX.as_bytes()))
}

/// Set-user-ID, set-group-ID and sticky bits.
const SPECIAL_BITS: u32 = 0o7000;

/// Maximum number of backups of a file.
const MAX_BACKUPS: u32 = 100;

/// Operation on a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PathOperation {
    /// Read the object.
    Read,
    /// Read the names in a directory, which needs access to everything beneath it.
    ReadDirectory,
    /// Change the existing object.
    Modify,
    /// Replace the object with another one, or remove it.
    Replace,
    /// Remove the object and everything beneath it.
    RemoveTree,
    /// Make a directory with default attributes where nothing exists.
    MakeDirectory,
}

impl PathOperation {
    /// Returns the access that the operation needs.
    pub fn access(self) -> Access {
        if matches!(self, Self::Read | Self::ReadDirectory) { Access::Read } else { Access::Write }
    }

    /// Returns true if the operation needs access to everything beneath the path.
    fn covers_beneath(self) -> bool {
        matches!(self, Self::ReadDirectory | Self::RemoveTree)
    }

    /// Returns true if the operation replaces or removes the existing object.
    pub fn replaces(self) -> bool {
        matches!(self, Self::Replace | Self::RemoveTree)
    }
}

/// Checks effects, requested capabilities and grant. If `resolved` is given, the grant must cover
/// it as well: it is the path after symbolic links in its parents.
pub(super) fn check(
    context: &AuthorizationContext<'_>,
    path: &[u8],
    operation: PathOperation,
    resolved: Option<&[u8]>,
) -> Result<(), DenialRule> {
    let access = operation.access();
    let beneath = operation.covers_beneath();
    check_effects(context, path, operation)?;
    check_requested(context, access, path, beneath)?;
    let other = resolved.filter(|resolved| *resolved != path);
    std::iter::once(path)
        .chain(other)
        .try_for_each(|path| check_grant(context, access, path, beneath))
}

/// Checks write access to each backup name of `path`.
pub(super) fn check_backups(
    context: &AuthorizationContext<'_>,
    path: &[u8],
    resolved: Option<&[u8]>,
) -> Result<(), DenialRule> {
    let count = backup_count(&context.permissions.effects, path);
    if count == 0 {
        return Err(DenialRule::Effects { access: Access::Write });
    }
    for number in 0..=count {
        check_requested(context, Access::Write, &backup_name(path, number), false)?;
        for path in std::iter::once(path).chain(resolved) {
            check_grant(context, Access::Write, &backup_name(path, number), false)?;
        }
    }
    Ok(())
}

/// Checks special mode bits and foreign owners, which need their own privilege flags in policy.
pub(super) fn check_attributes(
    context: &AuthorizationContext<'_>,
    attributes: &Attributes,
) -> Result<(), DenialRule> {
    let files = &context.permissions.grant.files;
    if !files.setuid && attributes.mode.is_some_and(|mode| mode & SPECIAL_BITS != 0) {
        return Err(DenialRule::PrivilegeFlag {
            flag: "setuid",
            what: "setting set-user-ID, set-group-ID or sticky bits",
        });
    }

    let (uid, gid) = context.run_as;
    let another = attributes.owner.is_some_and(|owner| owner != uid)
        || attributes.group.is_some_and(|group| group != gid);
    if !files.chown && another {
        return Err(DenialRule::PrivilegeFlag {
            flag: "chown",
            what: "giving a file to another owner or group",
        });
    }

    Ok(())
}

/// Checks the destination of a symbolic link at `path`.
pub(super) fn check_link(
    context: &AuthorizationContext<'_>,
    path: &[u8],
    target: &[u8],
) -> Result<(), DenialRule> {
    let grant = &context.permissions.grant;
    if grant.files.links || (grant.builtin && stays_writable(context, path, target)) {
        return Ok(());
    }

    let what = if grant.builtin {
        "a symbolic link to a path that the module may not write"
    } else {
        "a symbolic link"
    };
    Err(DenialRule::PrivilegeFlag { flag: "links", what })
}

/// Returns true if a link at `path` leads to a path that the module may write itself.
fn stays_writable(context: &AuthorizationContext<'_>, path: &[u8], target: &[u8]) -> bool {
    let directory = split(path).map_or(&b"/"[..], |(directory, _)| directory);
    !has_dot_dot_after_name(target)
        && check_grant(context, Access::Write, &lexical_target(directory, target), false).is_ok()
}

fn check_effects(
    context: &AuthorizationContext<'_>,
    path: &[u8],
    operation: PathOperation,
) -> Result<(), DenialRule> {
    let access = operation.access();
    let permits = |effect: &PermittedEffect| match operation {
        PathOperation::MakeDirectory => {
            effect.permits(access, path) || effect.permits_make_directory(path)
        }
        _ => effect.permits(access, path),
    };

    let effects = &context.permissions.effects;
    let is_whole = !operation.covers_beneath()
        || effects.iter().any(|effect| effect.permits_beneath(access, path));

    if is_whole && effects.iter().any(permits) {
        Ok(())
    } else {
        Err(DenialRule::Effects { access })
    }
}

fn check_requested(
    context: &AuthorizationContext<'_>,
    access: Access,
    path: &[u8],
    beneath: bool,
) -> Result<(), DenialRule> {
    let patterns = context.permissions.requested.iter().filter_map(|capability| match capability {
        CapabilityRequest::Files(requested_access, pattern) if *requested_access == access => {
            Some(pattern)
        }
        _ => None,
    });
    if is_covered(patterns, path, beneath) {
        Ok(())
    } else {
        Err(DenialRule::NotAsked { right: format!("files.{}", access.as_str()) })
    }
}

fn check_grant(
    context: &AuthorizationContext<'_>,
    access: Access,
    path: &[u8],
    beneath: bool,
) -> Result<(), DenialRule> {
    if is_kernel_path(path) {
        return Err(DenialRule::Protected { what: "`/proc`, `/sys` or `/dev`".to_owned() });
    }
    // A commit would move whatever has the staging name, past the checks for its new place.
    if access == Access::Write && !context.permissions.grant.builtin && is_staged(path) {
        return Err(DenialRule::Protected {
            what: format!("a name that starts with `{STAGING_PREFIX}`"),
        });
    }

    let files = &context.permissions.grant.files;
    let denied = files
        .deny
        .iter()
        .find(|deny| deny.matches(path) || (beneath && deny.touches_beneath(path)));
    if let Some(pattern) = denied {
        return Err(DenialRule::PolicyDenies { pattern: pattern.to_string() });
    }

    if !is_covered(files.patterns(access), path, beneath) {
        return Err(DenialRule::NotGranted { access, path: path.to_vec(), beneath });
    }
    if access == Access::Write && !files.code && needs_code(&files.write, path, beneath) {
        return Err(DenialRule::PrivilegeFlag {
            flag: "code",
            what: "a change of a file that may run as root",
        });
    }

    Ok(())
}

/// Returns true if a pattern matches `path` and, with `beneath`, a pattern covers everything
/// beneath it.
fn is_covered<'p>(
    patterns: impl IntoIterator<Item = &'p PathPattern>,
    path: &[u8],
    beneath: bool,
) -> bool {
    let mut itself = false;
    let mut below = !beneath;
    for pattern in patterns {
        itself |= pattern.matches(path);
        below |= pattern.covers_beneath(path);
    }
    itself && below
}

/// Returns true if the resource has write access to `path`. Then no other resource of the run may
/// change it under another name. Several resources may make the same directory.
pub fn holds(context: &AuthorizationContext<'_>, path: &[u8]) -> bool {
    context.permissions.effects.iter().any(|effect| effect.permits(Access::Write, path))
}

/// Returns the directory that confines a module which is not built in. The kernel enforces it. It
/// is the literal directory of the pattern that grants `path`.
pub fn confinement(
    context: &AuthorizationContext<'_>,
    access: Access,
    path: &[u8],
) -> Option<Vec<u8>> {
    let grant = &context.permissions.grant;
    if grant.builtin {
        return None;
    }
    let directory = grant
        .files
        .patterns(access)
        .iter()
        .find(|pattern| pattern.matches(path))?
        .literal_directory();
    // A pattern without `*` is the path itself, so its parent directory is the limit.
    if directory == path { split(path).map(|(parent, _)| parent.to_vec()) } else { Some(directory) }
}

/// Returns the backup name of `path` with this number. 0 is the newest.
pub fn backup_name(path: &[u8], number: u32) -> Vec<u8> {
    [path, format!(".~{number}~").as_bytes()].concat()
}

/// Returns the number of backups of `path` to keep. The effects must name each backup separately,
/// numbered from 0 without gaps.
pub fn backup_count(effects: &[PermittedEffect], path: &[u8]) -> u32 {
    let is_named = |number: u32| {
        let name = backup_name(path, number);
        effects.iter().any(|effect| effect.key == name && effect.permits(Access::Write, &name))
    };
    if is_named(0) {
        (1..=MAX_BACKUPS).take_while(|number| is_named(*number)).last().unwrap_or(0)
    } else {
        0
    }
}
