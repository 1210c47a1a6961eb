//! Creates the Debian root.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use crate::program::run;
use crate::system::write;

/// Packages beyond those that Debian requires: an init system with its bus, tools for tests,
/// package managers of other distributions, and the tools that create their repositories.
const PACKAGES: &[&str] = &[
    "apt-utils",
    "createrepo-c",
    "dbus",
    "dnf",
    "iproute2",
    "libarchive-tools",
    "libnss-myhostname",
    "makepkg",
    "pacman-package-manager",
    "procps",
    "rpm",
    "systemd",
    "systemd-sysv",
    "zstd",
    "zypper",
];

/// Packages of a usual server, which can all be installed together. A repository at `SERVERS`
/// has them with their dependencies. None is installed.
pub const USUAL: [&str; 60] = [
    "at",
    "bash-completion",
    "bind9-dnsutils",
    "bzip2",
    "ca-certificates",
    "cron",
    "curl",
    "ethtool",
    "file",
    "git",
    "haproxy",
    "htop",
    "iputils-ping",
    "jq",
    "less",
    "locales",
    "logrotate",
    "lsof",
    "lz4",
    "man-db",
    "memcached",
    "mtr-tiny",
    "nano",
    "ncdu",
    "net-tools",
    "netcat-openbsd",
    "nftables",
    "nginx",
    "openssh-client",
    "openssh-server",
    "openssl",
    "parted",
    "patch",
    "pciutils",
    "postfix",
    "postgresql",
    "prometheus-node-exporter",
    "psmisc",
    "pv",
    "redis-server",
    "rsync",
    "rsyslog",
    "screen",
    "socat",
    "sqlite3",
    "strace",
    "sudo",
    "sysstat",
    "tcpdump",
    "time",
    "tmux",
    "traceroute",
    "tree",
    "unzip",
    "vim-tiny",
    "wget",
    "whois",
    "wireguard-tools",
    "xz-utils",
    "zip",
];

/// Further packages of that repository. Some conflict with others, so each is downloaded
/// separately.
const OFFERED: &[&str] = &[
    "cloud-init",
    "docker-registry",
    "exim4-daemon-light",
    "kmod",
    "libnss-extrausers",
    "libsasl2-modules",
    "mariadb-server",
    "mini-httpd",
    "minisign",
    "php-cli",
    "prometheus",
    "python3",
    "python3-venv",
    "skopeo",
    "ufw",
    "wireguard-go",
];

/// Python packages in `SERVERS/wheels`, with their dependencies.
const WHEELS: [&str; 3] = ["django==5.2.1", "gunicorn==23.0.0", "psycopg==3.2.9"];

/// Path of the server repository in the root.
pub(crate) const SERVERS: &str = "/srv/servers";

/// Creates the server repository. `$1` is the new root.
const DOWNLOAD: &str = "\
    set -e; mkdir \"$1$SERVERS\"; \
    for name in $OFFERED; do \
        APT_CONFIG=\"$MMDEBSTRAP_APT_CONFIG\" apt-get --quiet=2 --yes --download-only install \"$name\" > /dev/null; \
    done; \
    mv \"$1\"/var/cache/apt/archives/*.deb \"$1$SERVERS\"; \
    env --unset=APT_CONFIG chroot \"$1\" sh -ec \"cd $SERVERS; apt-ftparchive packages . > Packages\"";

const NEEDS: &str = "tests on real machines need `mmdebstrap` and Debian's archive (`cargo xtask setup --all` installs the program)";

pub(crate) fn make(directory: &Path) {
    let parent = directory.parent().expect("a root has a parent directory");
    let include = format!("--include={}", PACKAGES.join(","));
    // The root need not survive a power failure, because an interrupted build starts again.
    let hook = format!(
        "--customize-hook=SERVERS={SERVERS}; OFFERED='{} {}'; {DOWNLOAD}",
        USUAL.join(" "),
        OFFERED.join(" ")
    );
    let arguments = [
        "--quiet",
        "--variant=minbase",
        "--dpkgopt=force-unsafe-io",
        "--format=directory",
        &include,
        &hook,
        "bookworm",
    ];
    let target = directory.to_str().expect("the cache has a name in UTF-8");
    run("mmdebstrap", arguments.iter().copied().chain([target]), parent, NEEDS);
    let wheels = format!("--dest={target}{SERVERS}/wheels");
    let download = [
        "-m",
        "pip",
        "download",
        "--quiet",
        "--python-version=3.11",
        "--only-binary=:all:",
        &wheels,
    ];
    run(
        "python3",
        download.into_iter().chain(WHEELS),
        parent,
        "tests on real machines need pip and its index",
    );
    configure(directory);
}

fn configure(root: &Path) {
    // Tests must not depend on the network or on this computer.
    write(root, "etc/apt/sources.list", "");
    write(root, "etc/machine-id", "5ca1ab1e5ca1ab1e5ca1ab1e5ca1ab1e\n");
    for name in ["etc/hostname", "etc/resolv.conf"] {
        let _ = fs::remove_file(root.join(name));
    }
    // The machine has no console, and a failed unit would change the system state to `degraded`.
    fs::create_dir_all(root.join("etc/systemd/system")).expect("a directory can be made");
    symlink("/dev/null", root.join("etc/systemd/system/console-getty.service"))
        .expect("a link can be made");
    // These tools need settings that their own distributions provide, but Debian's packages do
    // not.
    write(
        root,
        "etc/dnf/dnf.conf",
        "[main]\nreposdir=/etc/yum.repos.d\nmodule_platform_id=platform:x\nreleasever=1\n",
    );
    write(root, "root/.rpmmacros", "%_dbpath /var/lib/rpm\n");
    for name in ["etc/yum.repos.d", "var/lib/pacman"] {
        fs::create_dir_all(root.join(name)).expect("a directory can be made");
    }
}
