//! Conditions of a measurement. Figures are only comparable under equal conditions.

use std::fs;
use std::process::Command;
use std::time::Duration;

use crate::Failure;
use crate::context::BenchContext;

/// Maximum use of the processors by other programs, in percent of one.
const MAX_BUSY: u64 = 20;

/// Describes the date, computer and program of a measurement.
pub(crate) fn describe(context: &BenchContext) -> Result<String, Failure> {
    let read = |path: &str| fs::read_to_string(path).map_err(|error| format!("{path}: {error}"));
    let date = stdout_of(Command::new("date").args(["-u", "+%F"]))?;
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let processor = field(&read("/proc/cpuinfo")?, "model name")
        .unwrap_or_else(|| std::env::consts::ARCH.to_owned());
    let memory_kib = field(&read("/proc/meminfo")?, "MemTotal")
        .and_then(|value| value.split(' ').next()?.parse::<u64>().ok());
    let memory_mib = memory_kib.unwrap_or(0) / 1024;
    let kernel = read("/proc/sys/kernel/osrelease")?;
    let version = stdout_of(Command::new(&context.runtime).arg("--version"))?;
    Ok(format!(
        "{date}; {processors} × {processor}, {memory_mib} MiB, Linux {}; {version}; {} rounds",
        kernel.trim(),
        context.rounds
    ))
}

/// Fails if other programs use the processors. Figures would then be too high.
pub(crate) fn require_idle() -> Result<(), Failure> {
    let busy = || -> Option<u64> {
        let text = fs::read_to_string("/proc/stat").ok()?;
        // User, nice and system time of all processors, in hundredths of a second.
        Some(
            text.lines()
                .next()?
                .split_whitespace()
                .skip(1)
                .take(3)
                .filter_map(|time| time.parse::<u64>().ok())
                .sum(),
        )
    };
    let Some(before) = busy() else { return Ok(()) };
    std::thread::sleep(Duration::from_secs(3));
    let percent = busy().map_or(0, |after| after.saturating_sub(before) / 3);
    if percent > MAX_BUSY {
        return Err(format!(
            "other programs use {percent} % of a processor. Wait for them, or measure anyway with `--busy`"
        ));
    }
    Ok(())
}

/// Returns the first value of `name` in a text of `NAME: VALUE` lines.
fn field(text: &str, name: &str) -> Option<String> {
    let values =
        text.lines().filter_map(|line| line.split_once(':')).filter(|(key, _)| key.trim() == name);
    values.map(|(_, value)| value.trim().to_owned()).next()
}

fn stdout_of(command: &mut Command) -> Result<String, Failure> {
    let output = command
        .output()
        .map_err(|error| format!("{} cannot be run: {error}", command.get_program().display()))?;
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_returns_first_exact_match() {
        let text = "processor\t: 0\nmodel name\t: A Processor: 2\nmodel name\t: B\n";
        assert_eq!(field(text, "model name").as_deref(), Some("A Processor: 2"));
        assert_eq!(field(text, "model"), None);
    }
}
