//! The sockets in the network of this process, as `/proc/net` lists them (proc_net(5)).

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::time::Duration;
use std::{fs, io};

use findings::survey::Listener;

const ESTABLISHED: &str = "01";

/// Each file, its protocol, and the state of a socket that waits for clients.
const LISTENING: [(&str, &str, &str); 4] =
    [("tcp", "tcp", "0A"), ("tcp6", "tcp", "0A"), ("udp", "udp", "07"), ("udp6", "udp", "07")];

/// Parses `0100007F:1F90`. Each word of the address has the byte order of the processor.
fn parse_address(text: &str) -> Option<SocketAddr> {
    let (address, port) = text.split_once(':')?;
    let words = address
        .as_bytes()
        .chunks(8)
        .map(|word| Some(u32::from_str_radix(str::from_utf8(word).ok()?, 16).ok()?.to_ne_bytes()));
    let bytes = words.collect::<Option<Vec<_>>>()?.concat();
    let address = <[u8; 4]>::try_from(&bytes[..])
        .map(IpAddr::from)
        .or(<[u8; 16]>::try_from(&bytes[..]).map(IpAddr::from))
        .ok()?;
    Some(SocketAddr::new(address.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}

/// Returns the local and the remote address of each socket in this state, and its inode.
#[expect(clippy::disallowed_methods, reason = "reads the kernel's own list")]
fn in_state(file: &str, state: &str) -> io::Result<Vec<([SocketAddr; 2], String)>> {
    let text = match fs::read_to_string(format!("/proc/self/net/{file}")) {
        // A kernel without IPv6.
        Err(error) if error.kind() == io::ErrorKind::NotFound && file.ends_with('6') => {
            String::new()
        }
        text => text?,
    };
    let socket = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [_, local, remote, found, _, _, _, _, _, inode, ..] if found == state => {
            Some(([parse_address(local)?, parse_address(remote)?], inode.to_owned()))
        }
        _ => None,
    };
    Ok(text.lines().filter_map(socket).collect())
}

/// Returns each socket that waits for clients, with its process if that can be found.
#[expect(clippy::disallowed_methods, reason = "reads the kernel's own lists")]
pub fn listeners() -> io::Result<Vec<Listener>> {
    // The sockets come first, so that each has its process, unless that has ended.
    let mut sockets = Vec::new();
    for (file, protocol, state) in LISTENING {
        sockets.extend(in_state(file, state)?.into_iter().map(|socket| (protocol, socket)));
    }

    // systemd comes first, so the service to which it has passed a socket replaces it.
    let mut processes = BTreeMap::new();
    for process in fs::read_dir("/proc")?.flatten().map(|entry| entry.path()) {
        let links = fs::read_dir(process.join("fd")).into_iter().flatten().flatten();
        processes.extend(
            links.filter_map(|link| Some((fs::read_link(link.path()).ok()?, process.clone()))),
        );
    }
    let mut all = Vec::new();
    for (protocol, ([address, _], inode)) in sockets {
        let process = processes.get(std::path::Path::new(&format!("socket:[{inode}]")));
        let read = |name| Some(fs::read_to_string(process?.join(name)).ok()?.trim().to_owned());
        let groups = read("cgroup").unwrap_or_default();
        let unit = groups
            .split(['/', '\n'])
            .rfind(|name| name.ends_with(".service") && !name.starts_with("user@"))
            .map(str::to_owned);
        all.push(Listener {
            protocol: protocol.into(),
            address,
            program: read("comm"),
            unit,
            is_packaged_unit: false,
        });
    }
    Ok(all)
}

/// Returns true if a program of this machine may have a connection to this IPv4 server.
pub(crate) fn has_client(server: SocketAddr) -> bool {
    in_state("tcp", ESTABLISHED)
        .map_or(true, |sockets| sockets.iter().any(|([_, remote], _)| *remote == server))
}

/// Returns false only if the server refuses connections.
pub(crate) fn accepts(server: SocketAddr) -> bool {
    !TcpStream::connect_timeout(&server, Duration::from_secs(1))
        .is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_show_server_and_its_client() {
        let server = std::net::TcpListener::bind("127.0.0.9:0").unwrap();
        let address = server.local_addr().unwrap();
        assert!(listeners().unwrap().iter().any(|listener| listener.address == address));
        assert!(!has_client(address));
        let _client = TcpStream::connect(address).unwrap();
        assert!(has_client(address));
    }
}
