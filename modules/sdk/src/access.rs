//! Recognises the files with SSH keys and with rules of sudo, so that a type can state the access that
//! it gives.

use crate::{Access, AccessKind, DefinitionError, DefinitionResult, Diagnostic, Effect, Footprint};

const SUDOERS: &str = "/etc/sudoers";

/// Subjects of the rules that systems come with. Without these rules, nobody may be able to use sudo.
const SYSTEM_SUBJECTS: [&str; 4] = ["root", "%sudo", "%wheel", "%admin"];

fn kind_of(path: &str) -> Option<AccessKind> {
    if path == SUDOERS || path.starts_with("/etc/sudoers.d/") {
        Some(AccessKind::Privilege)
    } else if path.strip_suffix('2').unwrap_or(path).ends_with("/authorized_keys") {
        Some(AccessKind::Login)
    } else {
        None
    }
}

/// Returns true for a line of sudoers that gives rights to somebody whom the system gives none.
fn is_added_rule(line: &str) -> bool {
    line.split_whitespace().next().is_some_and(|word| {
        !(word.starts_with(['#', '@'])
            || word.starts_with("Defaults")
            || word.ends_with("_Alias")
            || SYSTEM_SUBJECTS.contains(&word))
    })
}

/// Returns true if a change within `footprint` can keep a person from logging in as root over SSH.
pub(crate) fn may_end_login(footprint: &Footprint) -> bool {
    let is_of_login = |path: &Vec<u8>| {
        let path = String::from_utf8_lossy(path);
        kind_of(&path).is_some()
            || ["/etc/ssh/sshd_config", "/etc/pam.d/"].iter().any(|prefix| path.starts_with(prefix))
    };
    let is_of_sshd = |effect: &Effect| {
        effect.domain == "unit"
            && [&b"ssh."[..], b"sshd."].iter().any(|prefix| effect.key.starts_with(prefix))
    };
    footprint.affected_paths.iter().any(is_of_login) || footprint.effects.iter().any(is_of_sshd)
}

impl Access {
    /// Returns the access that the whole content of the file at `path` may give.
    pub fn of_file(path: &str) -> Option<Self> {
        Some(Self { kind: kind_of(path)?, account: None, entries: Vec::new() })
    }

    /// Returns the access that the lines of `text` give as a part of the file at `path`.
    pub fn of_lines(path: &str, text: &str) -> Option<Self> {
        let kind = kind_of(path)?;
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        let entries: Vec<String> = lines.map(str::to_owned).collect();
        let gives_access = match kind {
            AccessKind::Login => !entries.is_empty(),
            AccessKind::Privilege => entries.iter().any(|line| is_added_rule(line)),
        };
        gives_access.then_some(Self { kind, account: None, entries })
    }

    /// Fails for a file that gives access, and that a removal must not delete as a whole.
    pub fn require_deletable(path: &str) -> DefinitionResult<()> {
        if path == SUDOERS {
            let reason = "sudo needs the file, and its rules may still give access";
            return Err(DefinitionError::from(Diagnostic::new(reason)));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_keys_and_added_rules_give_access() {
        for (path, line, expected) in [
            ("/etc/sudoers", "bob ALL=(ALL) ALL", Some(AccessKind::Privilege)),
            ("/etc/sudoers.d/ops", "%ops ALL=(ALL) ALL", Some(AccessKind::Privilege)),
            ("/etc/sudoers", "%sudo ALL=(ALL) ALL", None),
            ("/etc/sudoers.d/ops", "root ALL=(ALL) ALL", None),
            ("/etc/sudoers", "Defaults use_pty", None),
            ("/etc/sudoers", "@includedir /etc/sudoers.d", None),
            ("/root/.ssh/authorized_keys2", "ssh-ed25519 AAAA", Some(AccessKind::Login)),
            ("/etc/motd", "bob ALL=(ALL) ALL", None),
        ] {
            assert_eq!(Access::of_lines(path, line).map(|access| access.kind), expected, "{line}");
        }
    }
}
