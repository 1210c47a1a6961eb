//! Directories and names of systemd unit files, see systemd.unit(5).

use crate::name::UNIT_TYPES;

/// Directories from which systemd loads units.
pub const UNIT_DIRECTORIES: [&str; 5] = [
    "/etc/systemd/system",
    "/run/systemd/system",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
];

/// Returns true for the path of a unit file or of a drop-in.
pub fn is_unit_file(path: &[u8]) -> bool {
    let Ok(path) = std::str::from_utf8(path) else { return false };
    let beneath =
        |directory: &&str| path.strip_prefix(*directory).and_then(|rest| rest.strip_prefix('/'));
    let Some(rest) = UNIT_DIRECTORIES.iter().find_map(beneath) else { return false };
    match rest.split_once('/') {
        None => UNIT_TYPES.iter().any(|kind| rest.ends_with(kind)),
        Some((directory, file)) => {
            directory.ends_with(".d") && file.ends_with(".conf") && !file.contains('/')
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unit_files_include_drop_ins() {
        for path in [
            "/etc/systemd/system/web.service",
            "/usr/lib/systemd/system/web@.service",
            "/run/systemd/system/web.socket",
            "/etc/systemd/system/web.service.d/limits.conf",
            "/etc/systemd/system/service.d/all.conf",
        ] {
            assert!(is_unit_file(path.as_bytes()), "{path}");
        }
        for path in [
            "/etc/systemd/system.conf",
            "/etc/systemd/system",
            "/etc/systemd/system/web.service.d",
            "/etc/systemd/system/multi-user.target.wants/web.service",
            "/etc/systemd/system/README",
            "/etc/systemd/user/web.service",
            "/srv/etc/systemd/system/web.service",
        ] {
            assert!(!is_unit_file(path.as_bytes()), "{path}");
        }
        assert!(!is_unit_file(b"/etc/systemd/system/\xff.service"));
    }
}
