//! Validates a desired state and derives its semantics. The node runs this on the content of a
//! bundle, which it does not trust.

use std::time::Duration;

use runtime_sdk::{Access, DefinitionResult, Diagnostic, Ownership, Principal, Semantics, path};
use text_files::readers;

use crate::desired::{Desired, Ensure};
use crate::links;

/// Time limit, long enough for a large file on a slow disk.
const TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Maximum value of `backup`.
const MAX_BACKUP_VERSIONS: u32 = 100;

/// Checks a complete desired state and returns its semantics.
pub fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
    check(desired)?;
    if desired.bundled_content().is_some_and(|content| content.name().is_none()) {
        return Err(Diagnostic::at("content", "the content has no asset").into());
    }
    let mut semantics = Semantics::new(desired.identity().footprint(), TIMEOUT)
        .capability("files.read")
        .capability("files.write");
    let owner = desired.owner.as_ref();
    let group = desired.group.as_ref();
    let added = desired
        .mode_change
        .as_ref()
        .and_then(|change| runtime_sdk::Mode::from_bits(change.apply(0, false)));
    semantics = Ownership { owner, group, mode: desired.mode.or(added) }.semantics(semantics)?;
    if desired.ensure == Ensure::Symlink {
        semantics = semantics.capability("files.links");
    }
    if let Some(program) = desired.validate.clone().or_else(|| {
        if desired.ensure == Ensure::File { readers::validator(&desired.path) } else { None }
    }) {
        semantics = semantics.capability("processes.query").query(program.query(&desired.path));
    }
    if let Some(name) = desired.bundled_content().and_then(runtime_sdk::Asset::name) {
        semantics = semantics.asset(name);
    }
    if desired.content.is_some() || desired.node_source.is_some() {
        semantics.access = Access::of_file(&desired.path);
    }
    Ok(semantics)
}

/// Checks everything but the content's digest, which is assigned after compiling.
pub fn check(desired: &Desired) -> DefinitionResult<()> {
    check_path(desired)?;
    check_attributes_apply(desired)?;
    let name =
        if desired.content.is_some() { desired.path.strip_prefix("/etc/sudoers.d/") } else { None };
    desired.content.iter().try_for_each(|_| readers::check_name(&desired.path, "path"))?;
    let is_root = |owner: &Principal| {
        *owner == Principal::Id(0) || *owner == Principal::Name("root".to_owned())
    };
    if name.is_some() && !desired.owner.as_ref().is_none_or(is_root) {
        return Err(
            Diagnostic::at("owner", "sudo ignores a file that does not belong to root").into()
        );
    }
    check_node_source(desired)?;
    desired.mode_change.iter().try_for_each(|change| change.check("mode"))?;
    check_target(desired)?;
    links::check(desired.links, &desired.leads_to, &desired.path)?;
    check_backup(desired)?;
    desired.validate.iter().try_for_each(|program| program.check("validate"))?;
    Principal::check("owner", desired.owner.as_ref())?;
    Principal::check("group", desired.group.as_ref())
}

fn check_node_source(desired: &Desired) -> DefinitionResult<()> {
    let Some(source) = desired.copied_path() else { return Ok(()) };
    path::check(source).map_err(|error| error.at("node_source"))?;
    if desired.ensure != Ensure::File {
        return Err(Diagnostic::inapplicable("node_source", desired.ensure).into());
    }
    if desired.bundled_content().is_some() || source == desired.path {
        return Err(Diagnostic::at("node_source", "`node_source` must differ from `path`, and cannot be combined with `content` or `source`").into());
    }
    Ok(())
}

fn check_path(desired: &Desired) -> DefinitionResult<()> {
    path::check(&desired.path).map_err(|error| error.at("path"))?;
    if desired.path == "/" && desired.ensure != Ensure::Directory {
        return Err(Diagnostic::at("path", "`/` can only be a directory").into());
    }
    Ok(())
}

/// Returns the attributes that have no effect with this `ensure`.
pub fn inapplicable_attributes(ensure: Ensure) -> &'static [&'static str] {
    match ensure {
        Ensure::File => &["target"],
        Ensure::Directory => &["content", "source", "checksum", "write", "backup", "target"],
        Ensure::Symlink => {
            &["links", "leads_to", "content", "source", "checksum", "mode", "write", "backup"]
        }
        Ensure::Absent => &[
            "links",
            "leads_to",
            "parents",
            "if_exists",
            "content",
            "source",
            "checksum",
            "owner",
            "group",
            "mode",
            "write",
            "backup",
            "target",
        ],
    }
}

fn check_attributes_apply(desired: &Desired) -> DefinitionResult<()> {
    let Desired {
        path: _,
        ensure,
        force: _,
        links,
        leads_to,
        parents,
        if_exists,
        content,
        owner,
        ..
    } = desired;
    let Desired { group, mode, write, backup, validate: _, target, .. } = desired;
    let parameters = [
        ("links", !links.is_default()),
        ("leads_to", !leads_to.is_empty()),
        ("parents", *parents),
        ("if_exists", *if_exists),
        ("content", content.is_some()),
        ("owner", owner.is_some()),
        ("group", group.is_some()),
        ("mode", mode.is_some()),
        ("write", !write.is_default()),
        ("backup", *backup > 0),
        ("target", target.is_some()),
    ];
    match parameters
        .iter()
        .find(|(name, is_set)| *is_set && inapplicable_attributes(*ensure).contains(name))
    {
        Some((name, _)) => Err(Diagnostic::inapplicable(name, *ensure).into()),
        None => Ok(()),
    }
}

fn check_target(desired: &Desired) -> DefinitionResult<()> {
    match &desired.target {
        None if desired.ensure == Ensure::Symlink => {
            Err(Diagnostic::at("target", "a symbolic link requires `target`")
                .hint("set `target` to the destination of the link")
                .into())
        }
        Some(target) if !path::is_target(target) => Err(path::no_target("target").into()),
        _ => Ok(()),
    }
}

/// Returns `count` if it is a valid value of `backup`.
pub fn checked_backup(count: u32) -> Result<u32, Diagnostic> {
    let refusal =
        || Diagnostic::at("backup", format!("`backup` must be from 0 to {MAX_BACKUP_VERSIONS}"));
    if count <= MAX_BACKUP_VERSIONS { Ok(count) } else { Err(refusal()) }
}

fn check_backup(desired: &Desired) -> DefinitionResult<()> {
    if checked_backup(desired.backup)? == 0 {
        return Ok(());
    }
    let mut last = desired.managed_paths().map(|place| format!("{place}.~{}~", desired.backup));
    last.try_for_each(|name| path::check(&name)).map_err(|_| {
        Diagnostic::at(
            "backup",
            "the path is too long for the names of old versions, such as `NAME.~1~`",
        )
        .hint("remove `backup`")
    })?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use runtime_sdk::{Definition as _, json};

    use super::*;
    use crate::File;

    fn validate(text: &str) -> Option<Semantics> {
        let desired: Desired = json::parse_canonical(text).ok()?;
        File::validate(&desired).ok()
    }

    fn digest() -> String {
        format!("sha256:{}", "ab".repeat(32))
    }

    #[test]
    fn validate_returns_semantics() {
        let text =
            format!(r#"{{"content":"{}","ensure":"file","force":false,"path":"/a"}}"#, digest());
        let semantics = validate(&text).unwrap();
        assert_eq!(semantics.assets, [digest()]);
        assert_eq!(semantics.capabilities, ["files.read", "files.write"]);
        assert_eq!(semantics.timeout_ms, 300_000);
        assert!(
            !semantics.sensitive
                && !semantics.accepts_refresh
                && semantics.prerequisites.is_empty()
        );
        assert_eq!(semantics.footprint.affected_paths, [b"/a".to_vec()]);
        assert!(semantics.footprint.claims.is_empty(), "the host derives them from the effects");
    }

    #[test]
    fn only_names_need_account_lookup() {
        let needs = |owner: &str| {
            let text = format!(r#"{{"ensure":"file","force":false,"owner":{owner},"path":"/a"}}"#);
            validate(&text).unwrap().capabilities.contains(&"accounts.read".to_owned())
        };
        assert!(needs(r#""root""#));
        assert!(!needs("0"));
    }

    #[test]
    fn validate_rejects_forged_state() {
        let invalid = [
            r#"{"ensure":"file","path":"/a"}"#,
            r#"{"ensure":"file","force":false,"path":"a"}"#,
            r#"{"ensure":"file","force":false,"path":"/a/"}"#,
            r#"{"ensure":"file","force":false,"path":"/"}"#,
            r#"{"ensure":"present","force":false,"path":"/a"}"#,
            r#"{"ensure":"file","extra":1,"force":false,"path":"/a"}"#,
            r#"{"content":"","ensure":"file","force":false,"path":"/a"}"#,
            r#"{"content":"sha256:00","ensure":"file","force":false,"path":"/a"}"#,
            r#"{"ensure":"file","force":false,"mode":"644","path":"/a"}"#,
            r#"{"ensure":"file","force":false,"mode":"9999","path":"/a"}"#,
            r#"{"ensure":"file","force":false,"owner":"1000","path":"/a"}"#,
            r#"{"ensure":"file","force":false,"owner":4294967295,"path":"/a"}"#,
            r#"{"ensure":"file","force":false,"owner":-1,"path":"/a"}"#,
            r#"{"ensure":"file","force":false,"group":"a:b","path":"/a"}"#,
            r#"{"ensure":"file","force":false,"path":"/a","target":"b"}"#,
            r#"{"ensure":"symlink","force":false,"path":"/a"}"#,
            r#"{"ensure":"symlink","force":false,"path":"/a","target":"b\u0000"}"#,
            r#"{"ensure":"symlink","force":false,"mode":"0644","path":"/a","target":"b"}"#,
            r#"{"ensure":"absent","force":false,"owner":0,"path":"/a"}"#,
            r#"{"ensure":"absent","force":false,"parents":true,"path":"/a"}"#,
            r#"{"ensure":"file","force":false,"parents":false,"path":"/a"}"#,
            r#"{"ensure":"file","force":false,"path":"/a","write":"atomic"}"#,
            r#"{"ensure":"directory","force":false,"path":"/a","write":"in-place"}"#,
            r#"{"backup":0,"ensure":"file","force":false,"path":"/a"}"#,
            r#"{"ensure":"file","force":false,"links":"refuse","path":"/a"}"#,
            r#"{"ensure":"file","force":false,"leads_to":[],"path":"/a"}"#,
            r#"{"ensure":"file","force":false,"links":"follow","path":"/a"}"#,
            r#"{"ensure":"absent","force":false,"links":"replace","path":"/a"}"#,
            r#"{"backup":101,"ensure":"file","force":false,"path":"/a"}"#,
            r#"{"backup":1,"ensure":"directory","force":false,"path":"/a"}"#,
        ];
        for text in invalid {
            assert_eq!(validate(text), None, "{text}");
        }
        let on_a_directory = format!(
            r#"{{"content":"{}","ensure":"directory","force":false,"path":"/a"}}"#,
            digest()
        );
        assert_eq!(validate(&on_a_directory), None);
        assert!(validate(r#"{"ensure":"file","force":false,"path":"/a"}"#).is_some());
        assert!(validate(r#"{"backup":100,"ensure":"file","force":false,"path":"/a"}"#).is_some());
        assert!(
            validate(
                r#"{"backup":1,"content":"secret:0","ensure":"file","force":false,"path":"/a"}"#
            )
            .is_some()
        );
    }
}
