//! `memory.*`: total memory and swap of this machine, with any root. Free memory is not a fact,
//! because it changes constantly.

use host_base::tree::root::Root;
use serde_json::{Value as Json, json};

use super::machine;

pub(super) fn gather(_root: &Root) -> Option<Json> {
    machine::read("/proc/meminfo", super::MAX_FILE_BYTES).map(|content| parse(&content))
}

fn parse(content: &str) -> Json {
    let bytes = |name: &str| {
        let mut lines = content.lines().filter_map(|line| line.split_once(':'));
        let (_, value) = lines.find(|(key, _)| *key == name)?;
        value.trim().strip_suffix(" kB")?.parse::<u64>().ok()?.checked_mul(1024)
    };
    json!({ "total_bytes": bytes("MemTotal"), "swap_bytes": bytes("SwapTotal") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_returns_memory_in_bytes() {
        let content = "MemTotal:        8167848 kB\nMemFree:          166104 kB\nSwapTotal:             0 kB\n";
        assert_eq!(parse(content), json!({ "total_bytes": 8_363_876_352_u64, "swap_bytes": 0 }));
        assert_eq!(parse("MemTotal: lots\n"), json!({ "total_bytes": null, "swap_bytes": null }));
    }
}
