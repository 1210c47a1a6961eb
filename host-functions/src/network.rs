//! Finds the addresses of servers that a guest names.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _, UdpSocket};

use host_access::objects::http::is_host;
use host_access::{AccessRequest, DenialRule, TCP};
use serde::{Deserialize, Serialize};

use crate::context::HostContext;
use crate::error::HostCallError;

/// Maximum number of addresses that are tried for one name.
const MAX_ADDRESSES: usize = 8;

/// Metadata services of clouds that are not link-local: Alibaba, Azure, AWS.
const METADATA_ADDRESSES: [&str; 3] = ["100.100.100.200", "168.63.129.16", "fd00:ec2::254"];

/// Server that speaks TCP.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TcpServer {
    /// Name, IPv4 address, or IPv6 address in brackets.
    pub host: String,
    /// Port of the server.
    pub port: u16,
}

impl TcpServer {
    /// Parses `HOST:PORT`.
    pub(crate) fn parse(text: &str) -> Result<Self, HostCallError> {
        let server = || {
            let (host, port) = text.rsplit_once(':').filter(|(host, _)| is_host(host))?;
            Some(Self { host: host.to_owned(), port: port.parse().ok().filter(|it| *it > 0)? })
        };
        server().ok_or_else(|| HostCallError::invalid("a server must have a host and a port"))
    }

    /// Returns the addresses if the host spells them out: an address, or `localhost`.
    pub(crate) fn literal_addresses(&self) -> Option<Vec<SocketAddr>> {
        let hosts = match self.host.as_str() {
            "localhost" => &["127.0.0.1", "::1"][..],
            host => &[host.trim_matches(['[', ']'])],
        };
        hosts.iter().map(|host| Some(SocketAddr::new(host.parse().ok()?, self.port))).collect()
    }
}

impl std::fmt::Display for TcpServer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{TCP}{}:{}", self.host, self.port)
    }
}

impl HostContext {
    /// Returns the addresses of a server that `request` is authorised for. Local ones need a host
    /// that spells them out, and `may_be_local`. Callers connect only to the result, so that a
    /// name cannot change its address after this check.
    pub(crate) fn resolve_server(
        &mut self,
        request: &AccessRequest,
        server: &TcpServer,
        may_be_local: bool,
    ) -> Result<Vec<SocketAddr>, HostCallError> {
        if !self.node().is_live() {
            return Err(another_root_error());
        }
        let (addresses, may_be_local) = match server.literal_addresses() {
            Some(addresses) => (addresses, may_be_local),
            None => {
                let found = (server.host.as_str(), server.port).to_socket_addrs();
                let found = found.map_err(|error| {
                    HostCallError::Other(format!("cannot resolve `{}`: {error}", server.host))
                })?;
                // A built-in module names only the servers of the manifest.
                (
                    found.take(MAX_ADDRESSES).collect(),
                    may_be_local && self.permissions().grant.builtin,
                )
            }
        };
        if !may_be_local && addresses.iter().any(|address| is_local(address.ip())) {
            return Err(self.deny(request, DenialRule::LocalAddress));
        }
        Ok(addresses)
    }
}

/// Returns the error for a server in a run that does not manage the running system.
pub(crate) fn another_root_error() -> HostCallError {
    HostCallError::Unsupported("a run with another root than `/` reaches no server".to_owned())
}

/// Returns true for addresses that only the node reaches, such as those of its own services and of
/// a cloud's metadata.
fn is_local(address: IpAddr) -> bool {
    let address = address.to_canonical();
    // The kernel sends from the address itself only if it is one of the node.
    let route = || {
        let any = if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
        let socket = UdpSocket::bind(any)?;
        socket.connect((address, 9))?;
        socket.local_addr()
    };
    if METADATA_ADDRESSES.contains(&address.to_string().as_str())
        || route().is_ok_and(|source| source.ip() == address)
    {
        return true;
    }
    match address {
        IpAddr::V4(address) => {
            address.is_loopback() || address.is_link_local() || address.octets()[0] == 0
        }
        IpAddr::V6(address) => {
            address.is_loopback() || address.is_unicast_link_local() || address.is_unspecified()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_addresses_have_many_spellings() {
        for local in ["127.8.0.1", "0.0.0.0", "169.254.169.254", "::1", "::", "::ffff:127.0.0.1"] {
            assert!(is_local(local.parse().unwrap()), "{local}");
        }
        assert!(!is_local("192.0.2.77".parse().unwrap()));
        assert_eq!(TcpServer::parse("2130706433:80").unwrap().literal_addresses(), None);
    }
}
