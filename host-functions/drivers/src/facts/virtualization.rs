//! `virtualization.*`: container manager and hypervisor of the running system. Each is null if
//! there is none.

use host_access::text::escape;
use host_base::tree::root::Root;
use serde_json::{Value as Json, json};

use super::init::exists;
use super::machine;

/// Firmware fields that name the maker of the machine.
const DMI_VENDOR_FIELDS: [&str; 4] = ["product_name", "sys_vendor", "board_vendor", "bios_vendor"];

/// Texts that identify a hypervisor in these fields. The first match wins.
const HYPERVISORS: [(&str, &str); 16] = [
    ("KVM", "kvm"),
    ("OpenStack", "kvm"),
    ("KubeVirt", "kvm"),
    ("Amazon EC2", "amazon"),
    ("QEMU", "qemu"),
    ("VMware", "vmware"),
    ("VMW", "vmware"),
    ("innotek GmbH", "virtualbox"),
    ("VirtualBox", "virtualbox"),
    ("Xen", "xen"),
    ("Bochs", "bochs"),
    ("Parallels", "parallels"),
    ("BHYVE", "bhyve"),
    ("Hyper-V", "hyperv"),
    ("Virtual Machine", "hyperv"),
    ("Google Compute Engine", "google"),
];

pub(super) fn gather(root: &Root) -> Option<Json> {
    root.is_system().then(|| json!({ "container": container(root), "hypervisor": hypervisor() }))
}

/// Returns the name of the container manager, from the files and variables that it sets.
fn container(root: &Root) -> Option<String> {
    let by_systemd = root.read_file(b"/run/systemd/container", 256).ok().flatten();
    let by_systemd = by_systemd.map(|name| String::from_utf8_lossy(&name).trim().to_owned());
    let environment = || {
        let environment = machine::read("/proc/1/environ", 256 * 1024)?;
        environment.split('\0').find_map(|pair| pair.strip_prefix("container=").map(str::to_owned))
    };
    let kernel = || {
        let release = machine::read("/proc/sys/kernel/osrelease", 256)?.to_lowercase();
        ["microsoft", "wsl"].iter().any(|word| release.contains(word)).then(|| "wsl".to_owned())
    };
    let file = || {
        let files = [("/run/.containerenv", "podman"), ("/.dockerenv", "docker")];
        files.iter().find(|(path, _)| exists(root, path)).map(|(_, name)| (*name).to_owned())
    };
    by_systemd
        .or_else(environment)
        .filter(|name| !name.is_empty())
        .or_else(file)
        .or_else(kernel)
        .map(|name| escape(&name))
}

fn hypervisor() -> Option<String> {
    let firmware = DMI_VENDOR_FIELDS
        .iter()
        .filter_map(|name| machine::read(&format!("/sys/class/dmi/id/{name}"), 256));
    let by_firmware = firmware.into_iter().find_map(|maker| hypervisor_named_in(&maker));
    by_firmware.map(str::to_owned).or_else(|| {
        let sysfs_type = machine::read("/sys/hypervisor/type", 64).map(|name| escape(name.trim()));
        sysfs_type.filter(|name| !name.is_empty())
    })
}

fn hypervisor_named_in(text: &str) -> Option<&'static str> {
    HYPERVISORS.iter().find(|(maker, _)| text.contains(maker)).map(|(_, name)| *name)
}

#[cfg(test)]
mod tests {
    use super::super::tests::root_with;
    use super::*;

    #[test]
    fn hypervisor_is_detected_by_firmware_text() {
        for (text, expected) in [
            ("KVM Virtual Machine\n", Some("kvm")),
            ("Standard PC (Q35 + ICH9, 2009)\n", None),
            ("QEMU\n", Some("qemu")),
            ("VMware7,1\n", Some("vmware")),
            ("Virtual Machine\n", Some("hyperv")),
            ("Google Compute Engine\n", Some("google")),
            ("ThinkPad\n", None),
        ] {
            assert_eq!(hypervisor_named_in(text), expected, "{text}");
        }
    }

    #[test]
    fn other_root_has_no_virtualization() {
        let (_directory, root) = root_with(&[("run/systemd/container", "docker\n")]);
        assert_eq!(gather(&root), None);
        assert_eq!(container(&root).as_deref(), Some("docker"));
    }
}
