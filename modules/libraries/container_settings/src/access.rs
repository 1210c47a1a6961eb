//! What the settings of a container need of a policy.

use std::path::Path;

use crate::Settings;
use crate::request::is_translated;
use crate::syntax::{self, Mount};

/// Paths through which a container controls the node: the kernel, and the sockets and storage of engines and of systemd.
const NODE_PATHS: [&str; 14] = [
    "/dev",
    "/proc",
    "/sys",
    "/run/containerd",
    "/run/containers",
    "/run/dbus",
    "/run/docker",
    "/run/docker.sock",
    "/run/podman",
    "/run/systemd",
    "/run/user",
    "/var/lib/containerd",
    "/var/lib/containers",
    "/var/lib/docker",
];

/// Beginnings of the kernel's settings of which each container has its own copy.
const NAMESPACED_SYSCTLS: [&str; 5] =
    ["fs.mqueue.", "kernel.msg", "kernel.sem", "kernel.shm", "net."];

/// Capabilities that both engines give each container.
const DEFAULT_CAPABILITIES: [&str; 10] = [
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "NET_BIND_SERVICE",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
];

/// Kind of object that a policy lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectKind {
    Image,
    Network,
    Port,
    Volume,
}

impl ObjectKind {
    /// Returns the domain of an effect on such an object.
    pub fn domain(self) -> &'static str {
        match self {
            Self::Image => "container-image",
            Self::Network => "container-network",
            Self::Port => "container-port",
            Self::Volume => "container-volume",
        }
    }
}

/// Returns true if a mount of this normalized path gives a container the node, also if it is read-only.
pub fn exposes_node(path: &str) -> bool {
    let path = Path::new(if Path::new(path).starts_with("/var/run") {
        &path["/var".len()..]
    } else {
        path
    });
    NODE_PATHS.iter().any(|own| path.starts_with(own) || Path::new(own).starts_with(path))
}

fn has_only(list: &str, names: &[&str]) -> bool {
    list.split(',')
        .all(|item| item.is_empty() || names.contains(&item.split('=').next().unwrap_or_default()))
}

/// Returns true for an option that reaches nothing outside the container.
fn is_contained(option: &str) -> bool {
    let normal = syntax::normal_option(option);
    let (flag, value) = normal.split_once('=').unwrap_or((&normal, ""));
    is_translated(option)
        && match flag {
            "--add-host" | "--cap-drop" | "--cpus" | "--dns" | "--group-add" | "--hostname"
            | "--init" | "--ip" | "--ip6" | "--memory" | "--network-alias" | "--pids-limit"
            | "--read-only" | "--shm-size" | "--stop-timeout" | "--ulimit" | "--workdir" => true,
            "--sysctl" => NAMESPACED_SYSCTLS.iter().any(|start| value.starts_with(start)),
            "--cap-add" => DEFAULT_CAPABILITIES.contains(&value),
            "--log-driver" => ["journald", "json-file", "local", "none"].contains(&value),
            // With `path`, podman writes the output of the container to any file.
            "--log-opt" => has_only(value, &["compress", "max-file", "max-size"]),
            "--security-opt" => {
                ["no-new-privileges", "no-new-privileges:true", "no-new-privileges=true"]
                    .contains(&value)
            }
            "--tmpfs" => {
                let (target, options) = value.split_once(':').unwrap_or((value, ""));
                let allowed =
                    ["exec", "gid", "mode", "nodev", "noexec", "nosuid", "ro", "rw", "size", "uid"];
                let is_plain = !target.contains("..") && !is_prepared_by_engine(target);
                is_plain && has_only(options, &allowed)
            }
            _ => false,
        }
}

/// Returns true for a path in a container at which the engine mounts or masks parts of the kernel, as root. A link
/// that the container leaves in a volume there would redirect the engine at the next start.
fn is_prepared_by_engine(target: &str) -> bool {
    let is_beneath = |directory| Path::new(target).starts_with(directory);
    target == "/"
        || (["/dev", "/proc", "/sys"].into_iter().any(is_beneath) && !is_beneath("/dev/shm"))
}

fn is_contained_mount(text: &str) -> bool {
    let options = text.split(':').nth(2).unwrap_or_default();
    let mount = Mount::parse(text);
    if mount.as_ref().is_some_and(|mount| is_prepared_by_engine(&mount.target)) {
        return false;
    }

    let source = mount.and_then(|mount| mount.source).filter(|source| source.starts_with('/'));
    let has_one_mode = has_only(options, &["nocopy", "ro", "z", "Z"])
        || has_only(options, &["nocopy", "rw", "z", "Z"]);
    has_one_mode && !source.is_some_and(|path| exposes_node(&path))
}

/// Returns an image without its tag and digest.
fn repository(image: &str) -> &str {
    let name = image.split('@').next().unwrap_or_default();
    name.rsplit_once(':')
        .filter(|(_, tag)| !tag.contains('/'))
        .map_or(name, |(repository, _)| repository)
}

/// Returns the side of the node, such as `127.0.0.1:8080` or `0.0.0.0:5000-5010/udp`. The port 0 is any free port.
fn published_address(text: &str) -> Option<String> {
    let bindings = syntax::bindings(text)?;
    let first = bindings.first()?;
    let last = bindings.last()?;
    let address = match first.address.as_str() {
        "" => "0.0.0.0".to_owned(),
        address if address.contains(':') => format!("[{address}]"),
        address => address.to_owned(),
    };
    let ports = match (first.outer.as_str(), last.outer.as_str()) {
        ("", _) => "0".to_owned(),
        (first, last) if first == last => first.to_owned(),
        (first, last) => format!("{first}-{last}"),
    };
    Some(format!("{address}:{ports}{}", first.inner[first.inner.find('/')?..].replace("/tcp", "")))
}

impl Settings {
    /// Returns the first setting that may give the container the whole node.
    pub fn privileged_setting(&self) -> Option<&String> {
        let option = self.options.iter().find(|option| !is_contained(option));
        option
            .or(self.volumes.iter().find(|text| !is_contained_mount(text)))
            .or(self.networks.iter().find(|name| *name == "host"))
            // These labels make the container a part of a Compose project, and name the files that its undo starts.
            .or(self.labels.keys().find(|name| name.starts_with("com.docker.compose.")))
            // With this label, the updates of podman restart any unit.
            .or(self.labels.keys().find(|name| *name == "PODMAN_SYSTEMD_UNIT"))
            // An archive can replace the image of any other container.
            .or(self.archive.as_ref())
    }

    /// Returns the objects that the container uses, as a policy names them.
    pub fn used_objects(&self) -> Vec<(ObjectKind, String)> {
        let volume =
            |mount: Mount| Some(mount.source? + if mount.is_read_only { ":ro" } else { "" });
        let mut objects: Vec<_> = self
            .image
            .iter()
            .map(|image| (ObjectKind::Image, repository(image).to_owned()))
            .collect();
        objects.extend(
            self.ports.iter().filter_map(|text| Some((ObjectKind::Port, published_address(text)?))),
        );
        objects.extend(
            self.volumes
                .iter()
                .filter_map(|text| Some((ObjectKind::Volume, volume(Mount::parse(text)?)?))),
        );
        objects.extend(self.networks.iter().map(|name| (ObjectKind::Network, name.clone())));
        objects
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whatever_reaches_the_node_is_privileged() {
        let options = "--privileged --pid=host --ipc=host --device=/dev/sda --cap-add=sys_admin --cap-add=ALL --cap-add=KILL,SYS_ADMIN --volumes-from=a \
    --network=container:a --security-opt=seccomp=unconfined --log-opt=path=/etc/cron.d/a --log-opt=max-size=1m,path=/a --tmpfs=/a:bind --tmpfs=/dev --tmpfs=/a/../proc/sys --memory=much --dns \
    --sysctl=kernel.core_pattern=x --sysctl=vm.swappiness=1";
        for option in options.split(' ') {
            assert!(!is_contained(option), "{option}");
        }
        for option in "--memory=1g --cap-add=cap_chown --cap-drop=ALL --read-only --tmpfs=/a:size=1m --log-opt=max-size=1m --sysctl=net.core.somaxconn=1024".split(' ') { assert!(is_contained(option), "{option}"); }
        for mount in "/:/a:ro /srv/../:/a /var:/a /run:/a /var/run/docker.sock:/a:ro //proc/1:/a /srv:/a:rshared /srv:/a:ro,U /srv:/a:ro,rw data:/dev /srv:/a/../proc/sys:ro /sys".split(' ') { assert!(!is_contained_mount(mount), "{mount}"); }
        for mount in "/a dev:/a /srv:/a:ro,z /run/postgresql:/a /development:/a data:/dev/shm data:/development".split(' ') {
            assert!(is_contained_mount(mount), "{mount}");
        }
    }

    #[test]
    fn policy_names_the_side_of_the_node() {
        assert_eq!(
            ["a:1", "a:5000/b", "a:5000/b:1@sha256:0"].map(repository),
            ["a", "a:5000/b", "a:5000/b"]
        );
        let ports = ["80", "127.0.0.1:8080:80/tcp", "[::1]:1-2:3-4/udp"]
            .map(|text| published_address(text).unwrap());
        assert_eq!(ports, ["0.0.0.0:0", "127.0.0.1:8080", "[::1]:1-2/udp"]);
    }
}
