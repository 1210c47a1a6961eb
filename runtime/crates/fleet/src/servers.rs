//! The configuration and the certificates of a fleet's NATS servers.

use std::str::FromStr;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use serde::{Deserialize, Serialize};

const DEFAULT_PORT: u16 = 4222;

/// Distance from the port for clients to that for the other servers, as from 4222 to 6222.
const CLUSTER_PORT_OFFSET: u16 = 2000;

/// `tls://HOST:PORT`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ServerAddress {
    /// An address of IPv6 has brackets.
    host: String,
    port: u16,
}

impl FromStr for ServerAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = || {
            let url = url::Url::parse(text).ok().filter(|url| url.scheme() == "tls")?;
            let address =
                Self { host: url.host_str()?.to_owned(), port: url.port().unwrap_or(DEFAULT_PORT) };
            let is_plain =
                address.host.chars().all(|c| c.is_ascii_alphanumeric() || ".-:[]".contains(c));
            let has_more =
                ![format!("tls://{}", address.host), address.clone().into()].contains(&url.into());
            (is_plain && !has_more && address.port.checked_add(CLUSTER_PORT_OFFSET).is_some())
                .then_some(address)
        };
        parse().ok_or_else(|| "expected `tls://HOST` or `tls://HOST:PORT`".to_owned())
    }
}

impl TryFrom<String> for ServerAddress {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<ServerAddress> for String {
    fn from(ServerAddress { host, port }: ServerAddress) -> Self {
        format!("tls://{host}:{port}")
    }
}

impl ServerAddress {
    fn bare_host(&self) -> &str {
        self.host.trim_matches(['[', ']'])
    }

    /// Returns the name of the server, and of its directory.
    pub(crate) fn name(&self) -> String {
        format!("{}-{}", self.bare_host().replace(['.', ':'], "-"), self.port)
    }

    fn listen(&self, port: u16) -> String {
        match self.bare_host().parse::<std::net::IpAddr>() {
            Ok(address) if address.is_loopback() => format!("\"{}:{port}\"", self.host),
            _ => port.to_string(),
        }
    }

    /// Returns the text of `nats.conf`. Its paths are relative to the working directory of the server.
    pub(crate) fn configuration(&self, all: &[Self], accounts: &str) -> String {
        let certificate = r#"cert_file: "server.crt", key_file: "server.key", timeout: 10"#;
        let route = |server: &Self| {
            format!("\"nats://{}:{}\"", server.host, server.port + CLUSTER_PORT_OFFSET)
        };
        let routes =
            all.iter().filter(|server| *server != self).map(route).collect::<Vec<_>>().join(", ");
        let cluster = (all.len() > 1).then(|| {
            format!(
                "cluster {{\n  name: runtime\n  listen: {}\n  routes: [{routes}]\n  no_advertise: true\n  \
                 tls {{ {certificate}, ca_file: \"ca.crt\", verify: true }}\n}}\n",
                self.listen(self.port + CLUSTER_PORT_OFFSET)
            )
        });
        format!(
            "# Written by `runtime fleet init`. Run `nats-server -c nats.conf` in this directory.\n\
             server_name: \"{}\"\nlisten: {}\ntls {{ {certificate} }}\nauthorization {{ timeout: 10 }}\n\
             # With `always`, a power cut loses nothing, and a server stores fewer reports each second.\n\
             jetstream {{ store_dir: \"data\", sync_interval: \"1s\" }}\n{}{accounts}",
            self.name(),
            self.listen(self.port),
            cluster.unwrap_or_default()
        )
    }
}

/// The authority that the nodes and operators of one fleet trust, and nobody else.
pub(crate) struct CertificateAuthority(CertifiedIssuer<'static, KeyPair>);

impl CertificateAuthority {
    pub(crate) fn generate() -> Result<Self, rcgen::Error> {
        let mut parameters = CertificateParams::default();
        parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        parameters.distinguished_name.push(DnType::CommonName, "runtime fleet");
        CertifiedIssuer::self_signed(parameters, KeyPair::generate()?).map(Self)
    }

    /// Returns its certificate and its key, as PEM.
    pub(crate) fn pem(&self) -> (String, String) {
        (self.0.pem(), self.0.key().serialize_pem())
    }

    /// Returns a certificate and its key, as PEM. It does not expire, so that no node loses its fleet.
    pub(crate) fn issue(&self, server: &ServerAddress) -> Result<(String, String), rcgen::Error> {
        let mut parameters = CertificateParams::new([server.bare_host().to_owned()])?;
        let key = KeyPair::generate()?;
        parameters.distinguished_name.push(DnType::CommonName, server.name());
        Ok((parameters.signed_by(&key, &self.0)?.pem(), key.serialize_pem()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_has_only_host_and_port() {
        let parsed = |text: &str| text.parse::<ServerAddress>().ok().map(String::from);
        assert_eq!(parsed("tls://nats1").unwrap(), "tls://nats1:4222");
        assert_eq!(parsed("tls://[::1]:5").unwrap(), "tls://[::1]:5");
        for text in ["nats://a", "tls://me:secret@a", "tls://a/b", "tls://a:65000", "tls://a\"b"] {
            assert_eq!(parsed(text), None, "{text}");
        }
    }
}
