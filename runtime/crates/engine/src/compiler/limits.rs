//! Resource limits for compiling one component. Honest components stay within them even on slow
//! machines.

use std::ffi::OsString;
use std::io;
use std::time::Duration;

/// Seconds between the soft and the hard CPU limit. The kernel kills the process at the hard
/// limit.
#[cfg(target_os = "linux")]
const CPU_GRACE_SECONDS: u64 = 10;

/// Resource limits for compiling one component.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CompileLimits {
    /// CPU time of all threads together, in seconds.
    pub cpu_seconds: u64,
    /// Address space, in bytes.
    pub memory_bytes: u64,
    /// Wall-clock time of all components of one engine together.
    pub wall: Duration,
}

impl Default for CompileLimits {
    fn default() -> Self {
        Self { cpu_seconds: 600, memory_bytes: 4 << 30, wall: Duration::from_secs(900) }
    }
}

impl CompileLimits {
    /// Returns the limits that the compiler process sets on itself, as its arguments.
    pub(super) fn arguments(self) -> [String; 2] {
        [self.cpu_seconds.to_string(), self.memory_bytes.to_string()]
    }
}

/// Sets the limits in `arguments` on this process. They cannot be raised again.
#[cfg(target_os = "linux")]
pub(super) fn set_own_limits(arguments: &[OsString]) -> io::Result<()> {
    use rustix::process::{Resource, Rlimit, setrlimit};

    let number =
        |index: usize| arguments.get(index).and_then(|text| text.to_str()?.parse::<u64>().ok());
    let (Some(cpu), Some(memory)) = (number(0), number(1)) else {
        return Err(io::ErrorKind::InvalidInput.into());
    };
    for (resource, limit, maximum) in [
        (Resource::As, memory, memory),
        (Resource::Cpu, cpu, cpu + CPU_GRACE_SECONDS),
        (Resource::Core, 0, 0),
        // This limit does not apply to pipes, so the process can still send its result.
        (Resource::Fsize, 0, 0),
    ] {
        setrlimit(resource, Rlimit { current: Some(limit), maximum: Some(maximum) })?;
    }
    Ok(())
}

/// Does nothing: on other systems, only the time of the compiler is limited.
#[cfg(not(target_os = "linux"))]
pub(super) fn set_own_limits(_: &[OsString]) -> io::Result<()> {
    Ok(())
}
