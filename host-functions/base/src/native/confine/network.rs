//! The private network of a confined program, and the relay to the TCP servers that it may reach.
//!
//! Each server has a listener under its own address, or under a loopback address that `/etc/hosts` gives its
//! name. A `connect` to it waits until the real server has accepted. So the program also learns if the server is
//! down.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::fd::{AsFd as _, OwnedFd};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use nix::sched::CloneFlags;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use rustix::thread::move_into_link_name_space;

use super::super::view::RelayedServer;
use super::copy::set_parameter;

/// Maximum number of open connections of a program.
const MAX_CONNECTIONS: usize = 64;

/// Time for one address of a server to accept.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Time for the last data of a program to reach its server.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// A network namespace with only a loopback interface.
pub(super) struct PrivateNetwork {
    own: OwnedFd,
    of_node: OwnedFd,
    /// Lines for the start of `/etc/hosts`.
    pub(super) hosts: String,
    /// Each listener with its address, and the addresses of the real server.
    listeners: Vec<(TcpListener, SocketAddr, Vec<SocketAddr>)>,
    /// Has a reference for each connection on which the program may still send.
    open_connections: Arc<()>,
}

fn network_of_thread() -> Result<OwnedFd, Errno> {
    rustix::fs::open("/proc/thread-self/ns/net", OFlags::CLOEXEC, Mode::empty())
}

impl PrivateNetwork {
    /// Creates the network, and listens there for `servers`. This thread stays in the network of the node.
    pub(super) fn new(servers: &[RelayedServer]) -> io::Result<Self> {
        let create = || {
            let of_node = network_of_thread()?;
            nix::sched::unshare(CloneFlags::CLONE_NEWNET)?;
            runtime_machine::network::start_loopback()?;
            // The program has no capabilities in this network, but `nginx -t` listens on port 80.
            set_parameter("net/ipv4/ip_unprivileged_port_start", b"0");
            let (hosts, listeners, open_connections) = Default::default();
            Self { own: network_of_thread()?, of_node, hosts, listeners, open_connections }
                .listen(servers)
        };
        std::thread::scope(|scope| scope.spawn(create).join()).expect("it does not panic")
    }

    /// Moves this thread into the network.
    pub(super) fn enter(&self) -> Result<(), Errno> {
        move_into_link_name_space(self.own.as_fd(), None)
    }

    fn listen(mut self, servers: &[RelayedServer]) -> io::Result<Self> {
        for (number, RelayedServer { server, addresses }) in (1..).zip(servers) {
            let same_host = servers.iter().position(|other| other.server.host == server.host);
            let of_name = Ipv4Addr::new(127, 77, 0, 1 + same_host.unwrap_or_default() as u8);
            let own_addresses = server.literal_addresses().unwrap_or_else(|| {
                self.hosts += &format!("{of_name} {}\n", server.host);
                vec![SocketAddr::from((of_name, server.port))]
            });

            for (index, own) in own_addresses.into_iter().enumerate() {
                if self.listeners.iter().any(|(_, address, _)| *address == own) {
                    continue;
                }

                if let IpAddr::V4(address) = own.ip()
                    && !address.is_loopback()
                    && TcpListener::bind(own).is_err()
                {
                    runtime_machine::network::add_loopback_address(number, address.into())?;
                }

                match TcpListener::bind(own) {
                    Ok(listener) => {
                        listener.set_nonblocking(true)?;
                        self.listeners.push((listener, own, addresses.clone()));
                    }
                    // `localhost` on a node without IPv6.
                    Err(_) if index > 0 => {}
                    Err(error) => return Err(error),
                }
            }
        }

        Ok(self)
    }

    /// Connects to the server that the program means by `address`, and relays the program's next
    /// connection to it. Returns `None` for an address of no server.
    pub(super) fn connect(self: &Arc<Self>, address: SocketAddr) -> Option<Result<(), Errno>> {
        let index = self.listeners.iter().position(|(_, own, _)| *own == address)?;
        if Arc::strong_count(&self.open_connections) > MAX_CONNECTIONS {
            return Some(Err(Errno::MFILE));
        }

        let relay = Arc::clone(self);
        let open = Arc::clone(&self.open_connections);
        let (sender, receiver) = mpsc::channel();
        let spawned = std::thread::Builder::new().spawn(move || {
            let (listener, _, addresses) = &relay.listeners[index];
            let server = relay.connect_outside(addresses);
            // `/proc` shows the network of this thread to the program.
            let _ = relay.enter();
            let errno = |error: &io::Error| Errno::from_io_error(error).unwrap_or(Errno::TIMEDOUT);
            let _ = sender.send(server.as_ref().map(drop).map_err(errno));
            if let Ok(server) = server
                && let Some(program) = accept(listener)
            {
                std::thread::scope(|scope| {
                    scope.spawn(|| copy_until_end(&server, &program));
                    copy_until_end(&program, &server);
                    drop(open);
                });
            }
        });

        Some(spawned.ok().and_then(|_| receiver.recv().ok()).unwrap_or(Err(Errno::AGAIN)))
    }

    /// Moves this thread into the network of the node, and connects to the first address that
    /// accepts.
    fn connect_outside(&self, addresses: &[SocketAddr]) -> io::Result<TcpStream> {
        move_into_link_name_space(self.of_node.as_fd(), None)?;
        let connect = |address| TcpStream::connect_timeout(address, CONNECT_TIMEOUT);
        let (first, others) = addresses.split_first().ok_or(Errno::HOSTUNREACH)?;
        connect(first)
            .or_else(|error| others.iter().find_map(|other| connect(other).ok()).ok_or(error))
    }

    /// Waits until the servers have all that the ended program has sent.
    pub(super) fn flush(&self) {
        let deadline = Instant::now() + FLUSH_TIMEOUT;
        while Arc::strong_count(&self.open_connections) > 1 && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}

/// Returns the program's connection. None arrives if it has connected a socket for datagrams.
fn accept(listener: &TcpListener) -> Option<TcpStream> {
    let timeout = Timespec { tv_sec: 1, tv_nsec: 0 };
    while poll(&mut [PollFd::new(listener, PollFlags::IN)], Some(&timeout)).ok()? > 0 {
        // Another thread may have taken it.
        if let Ok((stream, _)) = listener.accept() {
            return Some(stream);
        }
    }
    None
}

fn copy_until_end(mut from: &TcpStream, mut to: &TcpStream) {
    let _ = to.set_nodelay(true);
    // After an error, both sides see the end of their connection.
    let _ = io::copy(&mut from, &mut to);
    let _ = to.shutdown(Shutdown::Write);
}
