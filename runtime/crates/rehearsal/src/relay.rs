//! The only way out of the copy: an HTTP proxy that downloads from package repositories.
//!
//! A connection carries one request, of which the relay passes on only the head. For HTTPS it is a tunnel.

use std::collections::BTreeSet;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{IpAddr, Shutdown, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use runtime_model::report::{Note, Severity};
use url::{Origin, Position, Url};

use crate::imitate::list;
use crate::note;
use crate::secrecy::Secrecy;

const MAX_CONNECTIONS: usize = 64;
const MAX_HEAD_BYTES: u64 = 16 << 10;
const MAX_REFUSED_NAMES: usize = 64;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// Headers that a download needs.
const PASSED_HEADERS: [&str; 8] = [
    "accept",
    "authorization",
    "cache-control",
    "if-modified-since",
    "if-none-match",
    "if-range",
    "range",
    "user-agent",
];

/// Those of Alibaba, Azure and Oracle. Other clouds use a link-local address.
const METADATA_ADDRESSES: [[u8; 4]; 3] =
    [[100, 100, 100, 200], [168, 63, 129, 16], [192, 0, 0, 192]];

/// Those of Amazon and Google.
const METADATA_PREFIXES: [[u16; 2]; 2] = [[0xfd00, 0xec2], [0xfd20, 0xce]];

const REFUSAL: &str =
    "HTTP/1.1 403 No network in a rehearsal\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
const NO_ANSWER: &str =
    "HTTP/1.1 502 The node cannot connect\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";

pub(crate) struct Relay {
    /// Its port on the loopback address of the copy.
    pub(crate) port: u16,
    listener: TcpListener,
    /// True if it reaches every server except the node.
    is_open: bool,
    routes: Mutex<Routes>,
}

/// Source of a repository's address. It limits where the repository may lie.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NamedBy {
    /// It may lie anywhere.
    Node,
    /// It must not lie on the node, or in a private network.
    Image,
}

#[derive(Default)]
struct Routes {
    repositories: Vec<(NamedBy, Origin)>,
    /// Proxy through which the node downloads packages.
    proxy: Option<Url>,
    refused: BTreeSet<String>,
}

/// A request of the copy, checked and rewritten.
#[derive(Debug, PartialEq)]
struct ProxyRequest {
    method: String,
    url: Url,
    /// The passed headers, each with the end of its line.
    headers: String,
}

impl ProxyRequest {
    fn parse(head: &[String]) -> Option<Self> {
        let (first, headers) = head.split_first()?;
        let [method, target, _] = *first.split(' ').collect::<Vec<_>>() else { return None };
        let url = match method {
            "CONNECT" => Url::parse(&format!("https://{target}")).ok()?,
            "GET" | "HEAD" => Url::parse(target).ok().filter(|url| url.scheme() == "http")?,
            _ => return None,
        };
        let is_passed = |line: &&String| {
            let name = line.split_once(':').unwrap_or_default().0.to_ascii_lowercase();
            PASSED_HEADERS.contains(&name.as_str()) && !line.contains(char::is_control)
        };
        let headers = headers.iter().filter(is_passed).map(|line| format!("{line}\r\n")).collect();
        Some(Self { method: method.to_owned(), url, headers })
    }

    /// Returns what the server gets first, or the node's own proxy.
    fn head(&self, is_for_proxy: bool) -> String {
        let Self { method, url, headers } = self;
        let host = &url[Position::BeforeHost..Position::AfterPort];
        let path = &url[Position::BeforePath..Position::AfterQuery];
        let target = match (method.as_str(), is_for_proxy) {
            ("CONNECT", false) => return String::new(),
            ("CONNECT", true) => {
                format!("{}:{}", url.host_str().unwrap_or_default(), url.port().unwrap_or(443))
            }
            (_, true) => format!("http://{host}{path}"),
            (_, false) => path.to_owned(),
        };
        format!("{method} {target} HTTP/1.1\r\nHost: {host}\r\n{headers}Connection: close\r\n\r\n")
    }
}

impl Relay {
    /// Serves `listener` until the value is dropped. It reaches no repository yet.
    pub(crate) fn start(listener: TcpListener, is_open: bool) -> Arc<Self> {
        let port = listener.local_addr().map_or(0, |address| address.port());
        let accepting = listener.try_clone();
        let relay = Arc::new(Self { port, listener, is_open, routes: Mutex::default() });
        let weak = Arc::downgrade(&relay);
        std::thread::spawn(move || {
            for client in accepting.ok()?.incoming() {
                let client = client.ok();
                let weak = Weak::clone(&weak);
                if weak.upgrade().map(|relay| Arc::weak_count(&relay))? <= MAX_CONNECTIONS {
                    let _ = std::thread::Builder::new().spawn(move || serve(&weak, &client?).ok());
                }
            }
            Some(())
        });
        relay
    }

    fn routes(&self) -> std::sync::MutexGuard<'_, Routes> {
        self.routes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn allow(
        &self,
        repositories: impl Iterator<Item = (NamedBy, Url)>,
        proxy: Option<Url>,
    ) {
        let mut routes = self.routes();
        routes.repositories.extend(repositories.map(|(named_by, url)| (named_by, url.origin())));
        routes.proxy = proxy;
    }

    /// Returns the addresses to connect to, and whether they are those of a proxy. `None` refuses.
    fn route(&self, url: &Url) -> Option<(Vec<SocketAddr>, bool)> {
        let resolve = |url: &Url| url.socket_addrs(|| None).unwrap_or_default();
        let (named_by, proxy) = {
            let routes = self.routes();
            let namings = routes.repositories.iter().filter(|(_, origin)| *origin == url.origin());
            (namings.map(|(named_by, _)| *named_by).min(), routes.proxy.clone())
        };
        if named_by == Some(NamedBy::Node) {
            return Some((resolve(proxy.as_ref().unwrap_or(url)), proxy.is_some()));
        }
        let is_closed = |address: &SocketAddr| {
            is_of_node(address)
                || (!self.is_open && named_by == Some(NamedBy::Image) && is_private(address))
        };
        // Even the question for a name could carry data, so a closed relay asks none.
        let addresses = (self.is_open || named_by.is_some())
            .then(|| resolve(url))
            .filter(|addresses| !addresses.iter().any(is_closed));
        let mut routes = self.routes();
        if addresses.is_none() && routes.refused.len() < MAX_REFUSED_NAMES {
            routes.refused.insert(url.origin().ascii_serialization());
        }
        Some((addresses?, false))
    }

    /// Returns the servers that the copy has tried in vain.
    pub(crate) fn refused(&self) -> BTreeSet<String> {
        self.routes().refused.clone()
    }

    /// Returns a note on what the copy has reached, or has tried in vain.
    pub(crate) fn note(&self, secrecy: &Secrecy<'_>) -> Option<Note> {
        if self.is_open {
            let message = "with `--network`, what the copy has asked of other servers is real";
            return Some(note(Severity::Warning, message.to_owned(), None));
        }
        let refused = self.refused();
        let refused: BTreeSet<_> = refused.iter().map(|server| secrecy.new_name(server)).collect();
        let refused = list(refused.iter().map(|server| format!("`{server}`")));
        let hint = Some("`--set rehearsal_network=true` lets it download from any server");
        (!refused.is_empty())
            .then(|| note(Severity::Warning, format!("the copy could not reach {refused}"), hint))
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        // This wakes the thread that accepts.
        let _ = rustix::net::shutdown(&self.listener, rustix::net::Shutdown::Both);
    }
}

/// Returns true for an address of the node, and for one at which a cloud hands out its credentials.
fn is_of_node(address: &SocketAddr) -> bool {
    let ip = address.ip().to_canonical();
    let is_metadata = match ip {
        IpAddr::V4(ip) => ip.is_link_local() || METADATA_ADDRESSES.contains(&ip.octets()),
        IpAddr::V6(ip) => {
            ip.is_unicast_link_local()
                || METADATA_PREFIXES.iter().any(|prefix| ip.segments().starts_with(prefix))
        }
    };
    is_metadata || UdpSocket::bind((ip, 0)).is_ok()
}

fn is_private(address: &SocketAddr) -> bool {
    match address.ip().to_canonical() {
        IpAddr::V4(ip) => ip.is_private() || matches!(ip.octets(), [100, 64..128, ..]),
        IpAddr::V6(ip) => ip.is_unique_local(),
    }
}

fn serve(relay: &Weak<Relay>, mut client: &TcpStream) -> io::Result<()> {
    client.set_read_timeout(Some(IDLE_TIMEOUT))?;
    let mut reader = BufReader::new(client);
    let lines = reader.by_ref().take(MAX_HEAD_BYTES).lines().map_while(Result::ok);
    let request =
        ProxyRequest::parse(&lines.take_while(|line| !line.is_empty()).collect::<Vec<_>>());
    let route = request.as_ref().and_then(|request| relay.upgrade()?.route(&request.url));
    let Some((request, (addresses, is_proxy))) = request.zip(route) else {
        return client.write_all(REFUSAL.as_bytes());
    };
    let Some(server) = addresses
        .iter()
        .find_map(|address| TcpStream::connect_timeout(address, CONNECT_TIMEOUT).ok())
    else {
        return client.write_all(NO_ANSWER.as_bytes());
    };
    server.set_read_timeout(Some(IDLE_TIMEOUT))?;
    (&server).write_all(request.head(is_proxy).as_bytes())?;
    let is_tunnel = request.method == "CONNECT";
    if is_tunnel && !is_proxy {
        client.write_all(b"HTTP/1.1 200 Connected\r\n\r\n")?;
    }
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let _ = io::copy(&mut &server, &mut { client });
            client.shutdown(Shutdown::Write)
        });
        // With unread input, the end of the connection could cut off the answer.
        let sent = if is_tunnel {
            io::copy(&mut reader, &mut &server)
        } else {
            io::copy(&mut reader, &mut io::sink())
        };
        sent.and_then(|_| server.shutdown(Shutdown::Write))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head(lines: &[&str]) -> Option<String> {
        ProxyRequest::parse(&lines.iter().map(|line| (*line).to_owned()).collect::<Vec<_>>())
            .map(|request| request.head(false))
    }

    #[test]
    fn only_downloads_are_passed_on() {
        let download = [
            "GET http://a.example:81/p?q HTTP/1.1",
            "Host: b",
            "Range: bytes=1-",
            "Content-Length: 9",
            "Accept: a\rX: y",
        ];
        let passed = "GET /p?q HTTP/1.1\r\nHost: a.example:81\r\nRange: bytes=1-\r\nConnection: close\r\n\r\n";
        assert_eq!(head(&download).as_deref(), Some(passed));
        assert_eq!(head(&["POST http://a.example/ HTTP/1.1"]), None);
        assert_eq!(head(&["GET /p HTTP/1.1"]), None);
    }

    #[test]
    fn only_the_node_names_its_own_ports() {
        let cases = [(NamedBy::Node, [true, true, true]), (NamedBy::Image, [false, false, true])];
        for (named_by, expected) in cases {
            let relay = Relay::start(TcpListener::bind("127.0.0.1:0").unwrap(), false);
            let urls =
                ["https://127.0.0.1:6379", "https://10.201.8.2:5432", "https://198.51.100.7"];
            let urls = urls.map(|url| Url::parse(url).unwrap());
            relay.allow(urls.iter().map(|url| (named_by, url.clone())), None);
            assert_eq!(urls.map(|url| relay.route(&url).is_some()), expected, "{named_by:?}");
        }
    }

    #[test]
    fn open_relay_refuses_the_node() {
        let relay = Relay::start(TcpListener::bind("127.0.0.1:0").unwrap(), true);
        for address in [
            "http://127.0.0.9/",
            "http://[::ffff:127.0.0.1]/",
            "http://0.0.0.0/",
            "http://169.254.169.254/",
            "http://100.100.100.200/",
            "http://[fd00:ec2::254]/",
        ] {
            assert_eq!(relay.route(&address.parse().unwrap()), None, "{address}");
        }
        assert!(relay.route(&"http://198.51.100.7/".parse().unwrap()).is_some());
    }
}
