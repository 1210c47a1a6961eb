//! Creates the Debian roots.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use runtime_machine::AddedFile;

use crate::System;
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

/// Further packages of that repository. Some conflict with the usual ones, so they are downloaded
/// separately.
const OFFERED: &[&str] = &[
    "acl",
    "apache2-utils",
    "certbot",
    "cloud-init",
    "docker-registry",
    "docker.io",
    "exim4-daemon-light",
    "kmod",
    "libnss-extrausers",
    "libsasl2-modules",
    "mariadb-server",
    "mini-httpd",
    "minisign",
    "php-cli",
    "podman",
    "prometheus",
    "python3",
    "python3-apt",
    "python3-venv",
    "restic",
    "skopeo",
    "wireguard-go",
];

/// Packages of the root of Debian 13.
const PACKAGES_13: &[&str] = &[
    "apt-utils",
    "busybox-static",
    "ca-certificates",
    "curl",
    "dbus",
    "dbus-user-session",
    "iproute2",
    "libnss-myhostname",
    "openssh-server",
    "openssl",
    "procps",
    "sudo",
    "systemd",
    "systemd-sysv",
];

/// Packages in the repository of Debian 13: for containers, certificates, firewalls and the built-in roles. Debian 12
/// has all but the first two.
const OFFERED_13: &[&str] = &[
    "docker-buildx",
    "docker-cli",
    "aardvark-dns",
    "apache2-utils",
    "at",
    "cron",
    "caddy",
    "certbot",
    "docker-compose",
    "docker-registry",
    "docker.io",
    "fail2ban",
    "firewalld",
    "nftables",
    "nginx",
    "passt",
    "pebble",
    "podman",
    "postgresql",
    "prometheus-node-exporter",
    "python3-certbot-nginx",
    "python3-systemd",
    "restic",
    "samba",
    "smbclient",
    "systemd-timesyncd",
    "ufw",
    "uidmap",
    "unattended-upgrades",
    "wireguard-go",
    "wireguard-tools",
];

/// Further packages of that repository: the parts of Ubuntu, SELinux, tools for disks and benches, and a virtual machine.
const ONLY_13: &[&str] = &[
    "apparmor",
    "btrfs-progs",
    "chrony",
    "cloud-init",
    "cryptsetup-bin",
    "e2fsprogs",
    "fdisk",
    "linux-image-cloud-amd64",
    "lvm2",
    "policycoreutils-python-utils",
    "puppet-agent",
    "python3-apt",
    "qemu-system-x86",
    "rust-coreutils",
    "selinux-policy-default",
    "sudo-rs",
    "xfsprogs",
    "zstd",
];

/// Packages in the repository of [`System::Debian13Network`].
const NETWORK_13: &[&str] = &["ifupdown", "netplan.io", "network-manager", "udev"];

/// Python packages in `SERVERS/wheels`, with their dependencies.
const WHEELS: [&str; 3] = ["django==5.2.1", "gunicorn==23.0.0", "psycopg==3.2.9"];

/// Path at which a machine mounts the server repository.
pub(crate) const SERVERS: &str = "/srv/servers";

/// Creates the server repository. `$1` is the new root.
const DOWNLOAD: &str = "\
    set -e; mkdir \"$1$SERVERS\"; \
    for names in \"$USUAL\" \"$OFFERED\"; do \
        APT_CONFIG=\"$MMDEBSTRAP_APT_CONFIG\" apt-get --quiet=2 --yes --download-only install $names > /dev/null; \
    done; \
    mv \"$1\"/var/cache/apt/archives/*.deb \"$1$SERVERS\"; \
    env --unset=APT_CONFIG chroot \"$1\" sh -ec \"cd $SERVERS; apt-ftparchive packages . > Packages\"";

/// Units and generators of systemd for hardware, a console or a first boot. A machine has none of
/// these. The tests boot hundreds of machines, and each reload of systemd runs all generators.
const UNUSED_UNITS: [&str; 9] = [
    "dev-hugepages.mount",
    "dev-mqueue.mount",
    "e2scrub_reap.service",
    "modprobe@.service",
    "sys-fs-fuse-connections.mount",
    "sys-kernel-debug.mount",
    "sys-kernel-tracing.mount",
    "systemd-modules-load.service",
    "systemd-sysusers.service",
];
const UNUSED_GENERATORS: [&str; 10] = [
    "cryptsetup",
    "debug",
    "getty",
    "gpt-auto",
    "hibernate-resume",
    "integritysetup",
    "rc-local",
    "run",
    "system-update",
    "veritysetup",
];

/// Returns the empty files that make systemd skip its unused units and generators.
pub(crate) fn masks() -> Vec<AddedFile> {
    let units = UNUSED_UNITS.map(|name| format!("/run/systemd/system/{name}"));
    let generators = UNUSED_GENERATORS
        .map(|name| format!("/run/systemd/system-generators/systemd-{name}-generator"));
    units.into_iter().chain(generators).map(|path| AddedFile::new(path, "")).collect()
}

const NEEDS: &str = "tests on real machines need `mmdebstrap` and Debian's archive (`cargo xtask setup --all` installs the program)";

pub(crate) fn make(system: System, directory: &Path) {
    let parent = directory.parent().expect("a root has a parent directory");
    let (suite, packages, usual, offered) = match system {
        System::Debian13 => ("trixie", PACKAGES_13, ONLY_13, OFFERED_13),
        System::Debian13Network => ("trixie", PACKAGES_13, &[][..], NETWORK_13),
        System::Debian12Server => ("bookworm", PACKAGES_13, &[][..], &OFFERED_13[2..]),
        _ => ("bookworm", PACKAGES, &USUAL[..], OFFERED),
    };
    let include = format!("--include={}", packages.join(","));
    // The root need not survive a power failure, because an interrupted build starts again.
    let hook = format!(
        "--customize-hook=SERVERS={SERVERS}; USUAL='{}'; OFFERED='{}'; {DOWNLOAD}",
        usual.join(" "),
        offered.join(" ")
    );
    let arguments = [
        "--quiet",
        "--variant=minbase",
        "--dpkgopt=force-unsafe-io",
        "--format=directory",
        &include,
        &hook,
        suite,
    ];
    let target = directory.to_str().expect("the cache has a name in UTF-8");
    run("mmdebstrap", arguments.iter().copied().chain([target]), parent, NEEDS);
    if system == System::Debian {
        download_wheels(target, parent);
        configure_other_package_managers(directory);
    }
    move_servers_out(system, directory);
    configure(directory);
}

fn download_wheels(target: &str, parent: &Path) {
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
}

/// Returns the server repository on this computer.
pub fn server_repository(system: System) -> PathBuf {
    system.root().with_file_name(repository_name(system))
}

fn repository_name(system: System) -> String {
    format!("{}.servers", system.name())
}

/// The repository is a third of the root, and each test of a rehearsal copies the root.
fn move_servers_out(system: System, root: &Path) {
    let outside = root.with_file_name(repository_name(system));
    if outside.exists() {
        fs::remove_dir_all(&outside).expect("a stale directory can be removed");
    }
    fs::rename(root.join(&SERVERS[1..]), outside).expect("a directory can be renamed");
}

fn configure(root: &Path) {
    // Tests must not depend on the network or on this computer.
    write(root, "etc/apt/sources.list", "");
    write(root, "etc/machine-id", "5ca1ab1e5ca1ab1e5ca1ab1e5ca1ab1e\n");
    for name in ["etc/hostname", "etc/resolv.conf"] {
        let _ = fs::remove_file(root.join(name));
    }
    // Nobody answers questions, and this hook would unpack each package once more to ask them.
    fs::remove_file(root.join("etc/apt/apt.conf.d/70debconf")).expect("a file can be removed");
    // No test reads these, and they are a quarter of each copy of the root.
    for name in ["usr/share/doc", "usr/share/locale"] {
        fs::remove_dir_all(root.join(name)).expect("a directory can be removed");
        fs::create_dir(root.join(name)).expect("a directory can be made");
    }
    // The machine has no console, and a failed unit would change the system state to `degraded`.
    fs::create_dir_all(root.join("etc/systemd/system")).expect("a directory can be made");
    symlink("/dev/null", root.join("etc/systemd/system/console-getty.service"))
        .expect("a link can be made");
}

/// These tools need settings that their own distributions provide, but Debian's packages do not.
fn configure_other_package_managers(root: &Path) {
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
