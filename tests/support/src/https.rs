//! An HTTPS server on loopback with a self-signed certificate, and a proxy to reach it. Both
//! record their requests.
//!
//! A function computes each reply from the request. A test can thus cut connections, change a body
//! between two requests, or redirect a client.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};

/// A request to the server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedRequest {
    /// Path and query.
    pub path: String,
    /// The header `Range`.
    pub range: Option<String>,
    /// The header `If-Range`.
    pub if_range: Option<String>,
    /// The header `Authorization`.
    pub authorization: Option<String>,
    /// Number of earlier requests for the same path.
    pub earlier: usize,
}

/// A reply of the server.
#[derive(Debug, Clone)]
pub struct Reply {
    status: u16,
    headers: Vec<(String, String)>,
    body: Vec<u8>,
    promised: Option<u64>,
    cut: Option<usize>,
    pause: Duration,
}

impl Reply {
    /// Returns a reply with status 200 and the whole body.
    pub fn body(body: impl Into<Vec<u8>>) -> Self {
        let body = body.into();
        let promised = Some(body.len() as u64);
        Self { status: 200, headers: Vec::new(), body, promised, cut: None, pause: Duration::ZERO }
    }

    /// Returns a reply with this status and no body.
    pub fn status(status: u16) -> Self {
        Self { status, ..Self::body("") }
    }

    pub fn redirect(to: &str) -> Self {
        Self::status(302).header("Location", to)
    }

    /// Returns the body with an `ETag`. Honours the requested range if `If-Range` matches the tag.
    pub fn ranged(body: &[u8], tag: &str, request: &RecordedRequest) -> Self {
        let tag = format!("\"{tag}\"");
        let from = request
            .range
            .as_deref()
            .and_then(|range| range.strip_prefix("bytes=")?.strip_suffix('-')?.parse().ok());
        match from {
            Some(from) if request.if_range.as_ref() == Some(&tag) && from < body.len() => {
                Self { status: 206, ..Self::body(&body[from..]) }.header(
                    "Content-Range",
                    &format!("bytes {from}-{}/{}", body.len() - 1, body.len()),
                )
            }
            _ => Self::body(body),
        }
        .header("ETag", &tag)
    }

    #[must_use]
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Sets a `Content-Length` that may differ from the body, or omits the header.
    #[must_use]
    pub fn promise(mut self, length: Option<u64>) -> Self {
        self.promised = length;
        self
    }

    /// Cuts the connection after this many bytes of the body.
    #[must_use]
    pub fn cut(mut self, after: usize) -> Self {
        self.cut = Some(after);
        self
    }

    /// Pauses after each byte of the body.
    #[must_use]
    pub fn slow(mut self, pause: Duration) -> Self {
        self.pause = pause;
        self
    }
}

/// An HTTPS server that runs until the process ends.
#[derive(Debug)]
pub struct Server {
    port: u16,
    certificate: String,
    requests: Arc<Mutex<Vec<RecordedRequest>>>,
}

impl Server {
    /// Starts a server for `localhost`, `127.0.0.1` and `files.test`.
    ///
    /// # Panics
    /// If no port is free, or if the certificate cannot be created.
    pub fn start(answer: impl Fn(&RecordedRequest) -> Reply + Send + Sync + 'static) -> Self {
        let names = ["localhost", "127.0.0.1", "files.test"].map(str::to_owned);
        let certified_key =
            rcgen::generate_simple_self_signed(names).expect("a certificate can be made");
        let key = PrivateKeyDer::Pkcs8(certified_key.signing_key.serialize_der().into());
        #[expect(deprecated, reason = "see `rustls` in the workspace's Cargo.toml")]
        let config =
            ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
                .with_safe_default_protocol_versions()
                .expect("the provider has the default versions")
                .with_no_client_auth()
                .with_single_cert(vec![certified_key.cert.der().clone()], key)
                .expect("certificate and key belong together");
        let (listener, port) = listen();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let (config, answer, log) = (Arc::new(config), Arc::new(answer), Arc::clone(&requests));
        each_connection(listener, move |stream| {
            let (config, answer, log) =
                (Arc::clone(&config), Arc::clone(&answer), Arc::clone(&log));
            // A client that disconnects is not an error of the server.
            let _ = serve(stream, config, answer.as_ref(), &log);
        });
        Self { port, certificate: certified_key.cert.pem(), requests }
    }

    /// Returns the URL of `path` on this server.
    pub fn address(&self, path: &str) -> String {
        format!("https://localhost:{}{path}", self.port)
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the certificate as PEM.
    pub fn certificate(&self) -> &str {
        &self.certificate
    }

    /// Returns all requests so far.
    pub fn requests(&self) -> Vec<RecordedRequest> {
        self.requests.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// A proxy that runs until the process ends. It connects every host name to loopback.
#[derive(Debug)]
pub struct Proxy {
    port: u16,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Proxy {
    /// Starts a proxy. It refuses all connections unless `open` is set.
    ///
    /// # Panics
    /// If no port is free.
    pub fn start(open: bool) -> Self {
        let (listener, port) = listen();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&requests);
        each_connection(listener, move |stream| {
            let _ = forward(stream, open, &log);
        });
        Self { port, requests }
    }

    /// Returns the URL of the proxy.
    pub fn address(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Returns host and port of each requested connection.
    pub fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

fn listen() -> (TcpListener, u16) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("there is a free port");
    let port = listener.local_addr().expect("a listener has an address").port();
    (listener, port)
}

fn each_connection(listener: TcpListener, handle: impl Fn(TcpStream) + Send + Sync + 'static) {
    let handle = Arc::new(handle);
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let handle = Arc::clone(&handle);
            std::thread::spawn(move || handle(stream));
        }
    });
}

fn serve(
    stream: TcpStream,
    config: Arc<ServerConfig>,
    answer: &(impl Fn(&RecordedRequest) -> Reply + ?Sized),
    log: &Mutex<Vec<RecordedRequest>>,
) -> io::Result<()> {
    let connection = ServerConnection::new(config).map_err(io::Error::other)?;
    let mut stream = StreamOwned::new(connection, stream);
    let head = head(&mut stream)?;
    let header = |name: &str| {
        let mut lines = head.lines().filter_map(|line| line.split_once(':'));
        lines
            .find(|(found, _)| found.eq_ignore_ascii_case(name))
            .map(|(_, value)| value.trim().to_owned())
    };
    let path = head.split(' ').nth(1).unwrap_or_default().to_owned();
    let request = {
        let mut log = log.lock().unwrap_or_else(PoisonError::into_inner);
        let earlier = log.iter().filter(|request| request.path == path).count();
        let request = RecordedRequest {
            range: header("range"),
            if_range: header("if-range"),
            authorization: header("authorization"),
            path,
            earlier,
        };
        log.push(request.clone());
        request
    };
    reply(&mut stream, &answer(&request))
}

fn reply(stream: &mut StreamOwned<ServerConnection, TcpStream>, reply: &Reply) -> io::Result<()> {
    let mut head = format!("HTTP/1.1 {} Answer\r\nConnection: close\r\n", reply.status);
    if let Some(length) = reply.promised {
        head += &format!("Content-Length: {length}\r\n");
    }
    for (name, value) in &reply.headers {
        head += &format!("{name}: {value}\r\n");
    }
    stream.write_all(format!("{head}\r\n").as_bytes())?;
    let body = &reply.body[..reply.cut.unwrap_or(reply.body.len()).min(reply.body.len())];
    if reply.pause.is_zero() {
        stream.write_all(body)?;
    } else {
        for byte in body {
            stream.write_all(&[*byte])?;
            stream.flush()?;
            std::thread::sleep(reply.pause);
        }
    }
    stream.flush()?;
    if reply.cut.is_none() {
        stream.conn.send_close_notify();
        stream.flush()?;
    }
    stream.sock.shutdown(Shutdown::Write)?;
    // Waits until the client has read everything. Closing earlier could discard data in transit.
    let _ = stream.sock.read(&mut [0; 1]);
    Ok(())
}

/// Reads the head of a request, up to the empty line.
fn head(stream: &mut impl Read) -> io::Result<String> {
    let mut head = Vec::new();
    let mut byte = [0];
    while !head.ends_with(b"\r\n\r\n") && head.len() < 64 << 10 {
        stream.read_exact(&mut byte)?;
        head.push(byte[0]);
    }
    String::from_utf8(head).map_err(io::Error::other)
}

fn forward(mut client: TcpStream, open: bool, log: &Mutex<Vec<String>>) -> io::Result<()> {
    let head = head(&mut client)?;
    let target = head.split(' ').nth(1).unwrap_or_default().to_owned();
    let port = target.rsplit(':').next().and_then(|port| port.parse().ok()).unwrap_or(0);
    log.lock().unwrap_or_else(PoisonError::into_inner).push(target);
    if !open || !head.starts_with("CONNECT ") {
        client.write_all(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n")?;
        return Ok(());
    }
    let mut server = TcpStream::connect(SocketAddr::from((Ipv4Addr::LOCALHOST, port)))?;
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
    let (mut from_client, mut to_server) = (client.try_clone()?, server.try_clone()?);
    std::thread::spawn(move || {
        let _ = io::copy(&mut from_client, &mut to_server);
        let _ = to_server.shutdown(Shutdown::Write);
    });
    io::copy(&mut server, &mut client)?;
    client.shutdown(Shutdown::Write)
}
