//! Paths that a module may write only with the flag `code` in policy, because the system may run
//! them as root.
//!
//! This is a check for mistakes. No list can name every file that some program runs.

use std::sync::LazyLock;

use super::path::is_beneath;
use super::path_pattern::PathPattern;

/// Directories for data. Only beneath these does a pattern with wildcards grant writing without
/// `code`.
const DATA_DIRECTORIES: [&str; 9] =
    ["/data", "/media", "/mnt", "/srv", "/tmp", "/var/backups", "/var/log", "/var/tmp", "/var/www"];

/// Places that are known to run code, so that even an exact path needs `code`. With a final `/**`,
/// the directory itself is one too.
const CODE_PATHS: [&str; 62] = [
    "/bin/**",
    "/boot/**",
    "/etc/*.d/**",
    "/etc/NetworkManager/dispatcher.d/**",
    "/etc/acpi/**",
    "/etc/alternatives/**",
    "/etc/anacrontab",
    "/etc/apk/**",
    "/etc/apt/**",
    "/etc/bash.bashrc",
    "/etc/bashrc",
    "/etc/cron*",
    "/etc/cron*/**",
    "/etc/dbus-1/**",
    "/etc/default/**",
    "/etc/dhcp/**",
    "/etc/dnf/**",
    "/etc/doas*",
    "/etc/dpkg/**",
    "/etc/environment",
    "/etc/fstab",
    "/etc/group*",
    "/etc/gshadow*",
    "/etc/initramfs-tools/**",
    "/etc/inittab",
    "/etc/kernel/**",
    "/etc/ld.so.*",
    "/etc/network/**",
    "/etc/pacman*/**",
    "/etc/pam*",
    "/etc/passwd*",
    "/etc/perl/**",
    "/etc/polkit-1/**",
    "/etc/ppp/**",
    "/etc/profile",
    "/etc/python*/**",
    "/etc/rc*",
    "/etc/rc*/**",
    "/etc/runtime/**",
    "/etc/security/**",
    "/etc/shadow*",
    "/etc/ssh/**",
    "/etc/sudo*",
    "/etc/sysconfig/**",
    "/etc/sysctl*",
    "/etc/systemd/**",
    "/etc/udev/**",
    "/etc/yum*/**",
    "/etc/zsh/**",
    "/etc/zypp/**",
    "/home/*/.*",
    "/home/*/.*/**",
    "/lib*/**",
    "/root/.*",
    "/root/.*/**",
    "/run/*.d/**",
    "/run/systemd/**",
    "/sbin/**",
    "/usr/**",
    "/var/lib/dpkg/**",
    "/var/spool/at/**",
    "/var/spool/cron/**",
];

static CODE_PATH_PATTERNS: LazyLock<Vec<PathPattern>> = LazyLock::new(|| {
    let tops = CODE_PATHS.iter().filter_map(|text| text.strip_suffix("/**"));
    CODE_PATHS
        .into_iter()
        .chain(tops)
        .map(|text| PathPattern::parse(text).expect("a valid pattern"))
        .collect()
});

/// Returns true if `path` is or lies in a directory for data. Any other file may make a program of root run code.
pub fn is_for_data(path: &[u8]) -> bool {
    DATA_DIRECTORIES
        .iter()
        .any(|place| place.as_bytes() == path || is_beneath(path, place.as_bytes()))
}

/// Returns true if the patterns in `write` need the flag `code` to grant a change of `path`. With
/// `beneath`, the change covers everything beneath it.
pub fn needs_code(write: &[PathPattern], path: &[u8], beneath: bool) -> bool {
    if is_for_data(path) {
        return false;
    }
    let is_named =
        !beneath && write.iter().any(|pattern| pattern.is_exact() && pattern.matches(path));
    !is_named || CODE_PATH_PATTERNS.iter().any(|pattern| pattern.matches(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn needs(pattern: &str, path: &str) -> bool {
        needs_code(&[pattern.parse().unwrap()], path.as_bytes(), false)
    }

    #[test]
    fn exact_path_needs_code_in_known_places() {
        let known = [
            "/etc/cron.d/x",
            "/etc/crontab",
            "/etc/cron.d",
            "/home/web/.ssh/authorized_keys",
            "/run/tmpfiles.d/x",
        ];
        let more = [
            "/etc/sysusers.d/x",
            "/etc/security/pam_env.conf",
            "/usr/share/perl5/x.pm",
            "/etc/fstab",
        ];
        for path in known.into_iter().chain(more) {
            assert!(needs(path, path), "{path}");
        }
        for path in ["/etc/nginx/nginx.conf", "/srv/app/run", "/etc/motd", "/home/web/site/x"] {
            assert!(!needs(path, path), "{path}");
        }
    }

    #[test]
    fn wildcard_needs_code_outside_data_places() {
        assert!(!needs("/**", "/srv/app/x") && !needs("/var/www/*", "/var/www/x"));
        assert!(
            needs("/**", "/etc/motd")
                && needs("/opt/app/*", "/opt/app/x")
                && needs("/srv*/*", "/srv2/x")
        );
        assert!(
            needs_code(&["/opt".parse().unwrap()], b"/opt", true)
                && !needs_code(&[], b"/srv", true)
        );
    }
}
