//! Finds the addresses of servers that a guest names.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _, UdpSocket};

use host_access::{AccessRequest, DenialRule};
use host_base::error::HostCallError;
use host_base::tcp_server::TcpServer;

use crate::shared::context::HostContext;

/// Maximum number of addresses that are tried for one name.
const MAX_ADDRESSES: usize = 8;

/// Metadata services of clouds that are not link-local: Alibaba, Azure, AWS.
const METADATA_ADDRESSES: [&str; 3] = ["100.100.100.200", "168.63.129.16", "fd00:ec2::254"];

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
