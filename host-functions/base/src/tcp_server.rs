//! A server that a program may connect to.

use std::net::SocketAddr;

use host_access::TCP;
use host_access::objects::http::is_host;
use serde::{Deserialize, Serialize};

use crate::error::HostCallError;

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
    pub fn parse(text: &str) -> Result<Self, HostCallError> {
        let server = || {
            let (host, port) = text.rsplit_once(':').filter(|(host, _)| is_host(host))?;
            Some(Self { host: host.to_owned(), port: port.parse().ok().filter(|port| *port > 0)? })
        };
        server().ok_or_else(|| HostCallError::invalid("a server must have a host and a port"))
    }

    /// Returns the addresses if the host spells them out: an address, or `localhost`.
    pub fn literal_addresses(&self) -> Option<Vec<SocketAddr>> {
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
