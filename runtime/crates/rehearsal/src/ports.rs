//! Reads the listening sockets of a network namespace from the kernel.

use std::collections::BTreeMap;
use std::fs;

use crate::processes;

/// Ports from here on may belong to clients, if their protocol has no connections.
const FIRST_CLIENT_PORT: u16 = 32768;

/// States of the kernel's tables in which a socket waits for others.
const TABLES: [(&str, &str, &str); 4] =
    [("tcp", "tcp", "0A"), ("tcp6", "tcp", "0A"), ("udp", "udp", "07"), ("udp6", "udp", "07")];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Listener {
    /// Number and protocol, such as `80/tcp`.
    pub(crate) port: String,
    /// In the kernel's notation.
    address: String,
    inode: String,
    /// True if a client may have got the port by chance.
    pub(crate) may_be_client: bool,
}

impl Listener {
    pub(crate) fn has_place_of(&self, other: &Self) -> bool {
        self.port == other.port && self.address == other.address
    }

    pub(crate) fn excludes(&self, other: &Self) -> bool {
        let is_any = |listener: &Self| listener.address.bytes().all(|digit| digit == b'0');
        self.port == other.port && (self.address == other.address || is_any(self) || is_any(other))
    }
}

/// Returns the listeners in the network of a process, such as `self`.
pub(crate) fn listeners(process: &str) -> Vec<Listener> {
    let of_table = |(table, protocol, state): (&str, &str, &str)| {
        let text = fs::read_to_string(format!("/proc/{process}/net/{table}")).unwrap_or_default();
        let parse = |line: &str| {
            let fields: Vec<_> = line.split_whitespace().collect();
            if fields.get(3) != Some(&state) {
                return None;
            }
            let (address, port) = fields.get(1)?.split_once(':')?;
            let port = u16::from_str_radix(port, 16).ok()?;
            Some(Listener {
                port: format!("{port}/{protocol}"),
                address: address.to_owned(),
                may_be_client: protocol == "udp" && port >= FIRST_CLIENT_PORT,
                inode: (*fields.get(9)?).to_owned(),
            })
        };
        text.lines().filter_map(parse).collect::<Vec<_>>()
    };
    TABLES.into_iter().flat_map(of_table).collect()
}

/// The service or program that has each socket open, on the node and in its copy.
pub(crate) struct SocketOwners(BTreeMap<String, String>);

impl SocketOwners {
    pub(crate) fn find(listeners: &[&Listener]) -> Self {
        let mut owners = BTreeMap::new();
        if !listeners.is_empty() {
            for process in processes::all() {
                let links = fs::read_dir(process.join("fd")).into_iter().flatten().flatten();
                for target in links.filter_map(|link| fs::read_link(link.path()).ok()) {
                    let inode = target
                        .to_str()
                        .and_then(|text| text.strip_prefix("socket:[")?.strip_suffix(']'));
                    if let Some(listener) =
                        listeners.iter().find(|listener| Some(listener.inode.as_str()) == inode)
                    {
                        owners.insert(listener.inode.clone(), processes::owner_name(&process));
                    }
                }
            }
        }
        Self(owners)
    }

    pub(crate) fn of(&self, listener: &Listener) -> &str {
        self.0.get(&listener.inode).map_or("a program", String::as_str)
    }
}
