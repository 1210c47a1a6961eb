//! Ends a machine that fills a table which all namespaces share. No control group limits these.

use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crate::control_groups;

const WATCH_INTERVAL: Duration = Duration::from_millis(10);

/// Growth that is allowed even in a table that is nearly full, since the node uses it too.
const MIN_GROWTH: u64 = 256;

struct SharedTable {
    /// Name of its entries, in the plural.
    name: &'static str,
    /// Returns `None` if this process cannot see the table.
    entry_count: fn() -> Option<u64>,
    capacity: fn() -> Option<u64>,
}

const TABLES: [SharedTable; 3] = [
    SharedTable {
        name: "IPv4 neighbours",
        entry_count: || neighbour_count("arp_cache"),
        capacity: || parameter("net/ipv4/neigh/default/gc_thresh3"),
    },
    SharedTable {
        name: "IPv6 neighbours",
        entry_count: || neighbour_count("ndisc_cache"),
        capacity: || parameter("net/ipv6/neigh/default/gc_thresh3"),
    },
    SharedTable {
        name: "terminals",
        entry_count: || parameter("kernel/pty/nr"),
        capacity: || parameter("kernel/pty/max")?.checked_sub(parameter("kernel/pty/reserve")?),
    },
];

fn parameter(path: &str) -> Option<u64> {
    fs::read_to_string(format!("/proc/sys/{path}")).ok()?.trim().parse().ok()
}

fn neighbour_count(table: &str) -> Option<u64> {
    let text = fs::read_to_string(format!("/proc/net/stat/{table}")).ok()?;
    u64::from_str_radix(text.lines().nth(1)?.split(' ').next()?, 16).ok()
}

/// Kills the processes of `group` once half of the room is gone that a table has now. The result then has the
/// name of that table. The watch ends when the result is dropped.
pub(crate) fn watch(group: PathBuf) -> Arc<OnceLock<&'static str>> {
    let limits = Vec::from_iter(TABLES.into_iter().filter_map(|table| {
        let count = (table.entry_count)()?;
        let room = (table.capacity)()?.saturating_sub(count);
        Some((table, count + (room / 2).max(MIN_GROWTH)))
    }));
    let full_table = Arc::new(OnceLock::new());
    let weak = Arc::downgrade(&full_table);
    std::thread::spawn(move || {
        while let Some(full_table) = weak.upgrade() {
            let full = limits.iter().find(|(table, limit)| (table.entry_count)() > Some(*limit));
            if let Some((table, _)) = full {
                full_table.get_or_init(|| table.name);
                return control_groups::kill_all(&group);
            }
            std::thread::sleep(WATCH_INTERVAL);
        }
    });
    full_table
}
