//! Tells if the running system needs a reboot, and which boot it is in.
#![allow(clippy::disallowed_methods, reason = "reads the kernel's and the distribution's markers")]

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime};
use std::{fs, io};

/// File that a resource leaves before a change that needs a reboot. The reboot removes it.
const OWN_MARKER: &str = "/run/runtime-reboot";

/// Files with which Debian and SUSE ask for a reboot.
const SYSTEM_MARKERS: [&str; 2] = ["/run/reboot-required", "/run/reboot-needed"];

/// Notes that the system needs a reboot.
pub fn request() -> io::Result<()> {
    fs::write(OWN_MARKER, "")
}

/// Returns the reason why the system needs a reboot, if it does.
pub fn reason() -> Option<String> {
    if Path::new(OWN_MARKER).exists() {
        return Some("a change since the last boot needs it".to_owned());
    }
    let marker = SYSTEM_MARKERS.into_iter().find(|path| Path::new(path).exists());
    marker.map(|path| format!("`{path}` exists")).or_else(new_kernel)
}

/// Names a kernel that was installed after the boot.
fn new_kernel() -> Option<String> {
    let mut entries = fs::read_dir("/boot").ok()?.flatten();
    let running = format!("vmlinuz-{}", rustix::system::uname().release().to_string_lossy());
    let is_new = |entry: &fs::DirEntry| {
        let booted = SystemTime::now().checked_sub(process_age(1)?)?;
        let written = Duration::from_secs(entry.metadata().ok()?.ctime().try_into().ok()?);
        Some(SystemTime::UNIX_EPOCH + written > booted)
    };
    entries.find_map(|entry| {
        let name = entry.file_name().into_string().ok()?;
        (name.starts_with("vmlinuz-") && name != running && is_new(&entry)?)
            .then(|| format!("`/boot/{name}` is newer than the last boot"))
    })
}

/// Returns the start of a process, in ticks since the start of the kernel.
fn start_ticks(pid: u32) -> Option<u64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    stat.rsplit_once(')')?.1.split_whitespace().nth(19)?.parse().ok()
}

/// Returns the time since the start of a process.
pub fn process_age(pid: u32) -> Option<Duration> {
    const MILLISECONDS_PER_TICK: u64 = 10;
    let uptime = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    let started = Duration::from_millis(start_ticks(pid)? * MILLISECONDS_PER_TICK);
    Duration::try_from(uptime).ok()?.checked_sub(started)
}

/// Returns a text that differs after each boot, also after that of a container.
pub fn boot_id() -> String {
    let kernel = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    format!("{} {}", kernel.trim(), start_ticks(1).unwrap_or_default())
}
