//! Connections of a confined program: its own loopback, and a record of each socket that it could
//! not reach.
//!
//! A seccomp filter makes every `connect` wait for the first process of the program's namespaces.
//! That process reads the address, answers the call, and records the address if it is blocked. The
//! record shows that a guard failed because it reached no server, not because the server answered
//! "no".

use std::fs;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd, RawFd};
use std::os::unix::fs::{FileExt as _, FileTypeExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use host_access::text::escape_bytes;
use libc::{seccomp_data, seccomp_notif, seccomp_notif_resp, sock_filter};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use rustix::mount::{FsMountFlags, FsOpenFlags, MountAttrFlags, fsconfig_create, fsmount, fsopen};
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use super::super::view::Network;
use super::Relay;

/// Maximum number of blocked addresses to keep.
const MAX_BLOCKED_ADDRESSES: usize = 16;

/// Maximum size of a socket address, in bytes.
const MAX_ADDRESS_BYTES: usize = size_of::<libc::sockaddr_un>();

/// Sockets of name services and logs. Programs work without them, so they are not reported.
const UNREPORTED_SOCKETS: [&str; 5] =
    ["/run/nscd", "/var/run/nscd", "/run/systemd/userdb", "/run/systemd/journal", "/dev/log"];

/// Lets every user listen on every port in the network namespace of this process. Mounts `/proc`
/// again, as that of a container is often read-only.
fn open_ports() -> Result<(), Errno> {
    let proc = fsopen("proc", FsOpenFlags::FSOPEN_CLOEXEC)?;
    fsconfig_create(&proc)?;
    let mounted = fsmount(&proc, FsMountFlags::FSMOUNT_CLOEXEC, MountAttrFlags::empty())?;
    let setting = "sys/net/ipv4/ip_unprivileged_port_start";
    let setting =
        rustix::fs::openat(&mounted, setting, OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty())?;
    rustix::io::write(&setting, b"0").map(drop)
}

/// Starts loopback in the network namespace of this process, and lets every user listen on every
/// port there.
pub(super) fn open_loopback() -> Result<(), Errno> {
    // Without it, a program without capabilities cannot listen on ports below 1024.
    let _ = open_ports();
    runtime_machine::network::start_loopback()
}

/// Program's end of the channel that hands over its seccomp listener.
pub(in super::super) struct ListenerSender {
    number: OwnedFd,
    taken: OwnedFd,
}

/// Receiver of that channel. It is notified of every connection that the program starts.
pub(in super::super) struct Listener {
    number: OwnedFd,
    taken: OwnedFd,
}

/// Creates both ends of the channel.
pub(in super::super) fn pair() -> Result<(ListenerSender, Listener), Errno> {
    let (number, number_end) = rustix::pipe::pipe_with(rustix::pipe::PipeFlags::CLOEXEC)?;
    let (taken, taken_end) = rustix::pipe::pipe_with(rustix::pipe::PipeFlags::CLOEXEC)?;
    Ok((ListenerSender { number: number_end, taken }, Listener { number, taken: taken_end }))
}

impl ListenerSender {
    /// Makes each `connect` of this process, and of everything that it starts, wait for the
    /// listener. Returns false if the kernel refuses, as it does beneath another filter of this
    /// kind.
    ///
    /// In the network of the node, the listener also refuses each socket that is not local.
    pub(super) fn make(self, network: Network) -> bool {
        let Ok(listener) = install(network) else { return false };
        let number = listener.as_raw_fd().to_ne_bytes();
        // If the other end is gone, this process will end in a moment.
        let _ = rustix::io::write(&self.number, &number);
        drop(self.number);
        let _ = rustix::io::read(&self.taken, &mut [0]);
        true
    }
}

impl Listener {
    /// Receives the listener of `program` and answers its connections on a new thread. Returns the
    /// list to which that thread adds the blocked addresses.
    pub(in super::super) fn answer(
        self,
        program: Pid,
        open: OpenSockets,
    ) -> Arc<Mutex<Vec<String>>> {
        let blocked = Arc::default();
        let mut number = [0; size_of::<RawFd>()];
        let offered = rustix::io::read(&self.number, &mut number) == Ok(number.len());
        let taken = pidfd_open(program, PidfdFlags::empty()).and_then(|program| {
            pidfd_getfd(program, RawFd::from_ne_bytes(number), PidfdGetfdFlags::empty())
        });
        if let (true, Ok(listener)) = (offered, taken) {
            let thread_blocked = Arc::clone(&blocked);
            std::thread::spawn(move || {
                while answer_next_connection(&listener, &open, &thread_blocked).is_ok() {}
            });
        }
        let _ = rustix::io::write(&self.taken, &[0]);
        blocked
    }
}

/// Connections that a program may make.
pub(in super::super) struct OpenSockets {
    /// Sockets of the node, and directories of sockets.
    pub(in super::super) named: Vec<PathBuf>,
    /// True if no other socket is within reach, so that the program may try any connection.
    pub(in super::super) reaches_nobody: bool,
    /// `None` if the program may reach no TCP server.
    pub(in super::super) relay: Option<Arc<Relay>>,
}

impl OpenSockets {
    fn contains(&self, path: &Path) -> bool {
        self.reaches_nobody && self.named.iter().any(|named| path.starts_with(named))
    }
}

/// Answers the next connection. Fails with `PIPE` once the program and its children have ended.
fn answer_next_connection(
    listener: &OwnedFd,
    open: &OpenSockets,
    blocked: &Mutex<Vec<String>>,
) -> Result<(), Errno> {
    // After the last process, the request below returns at once, so a loop over it would spin.
    let mut polled = [PollFd::new(listener, PollFlags::IN)];
    rustix::io::retry_on_intr(|| poll(&mut polled, None))?;
    if polled[0].revents().contains(PollFlags::HUP) {
        return Err(Errno::PIPE);
    }
    let data = seccomp_data { nr: 0, arch: 0, instruction_pointer: 0, args: [0; 6] };
    let mut notification = seccomp_notif { id: 0, pid: 0, flags: 0, data };
    match request(listener, libc::SECCOMP_IOCTL_NOTIF_RECV, &mut notification) {
        Ok(()) => {}
        // The calling process is dead.
        Err(Errno::NOENT | Errno::INTR) => return Ok(()),
        Err(errno) => return Err(errno),
    }
    let is_socket = libc::c_long::from(notification.data.nr) == libc::SYS_socket;
    let address = if is_socket { None } else { address(&notification) };
    let relay = open.relay.as_ref().filter(|_| open.reaches_nobody);
    let relayed = relay.and_then(|relay| relay.connect(internet_address(address.as_ref()?)?));
    let blocked_address = match address {
        _ if is_socket => network_socket_name(&notification),
        Some(bytes) if relayed.is_none() => unreachable_address(&bytes, open),
        _ => None,
    };
    if let Some(address) = blocked_address {
        let mut blocked = blocked.lock().unwrap_or_else(PoisonError::into_inner);
        if blocked.len() < MAX_BLOCKED_ADDRESSES && !blocked.contains(&address) {
            blocked.push(address);
        }
    }
    // The program can still change the address after it was read here. So the call only continues
    // if every address is harmless.
    let (error, flags) = match relayed {
        Some(Err(errno)) => (-errno.raw_os_error(), 0),
        _ if open.reaches_nobody && !is_socket => {
            (0, libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32)
        }
        _ => (-libc::EACCES, 0),
    };
    let mut answer = seccomp_notif_resp { id: notification.id, val: 0, error, flags };
    let _ = request(listener, libc::SECCOMP_IOCTL_NOTIF_SEND, &mut answer);
    Ok(())
}

/// Returns a name for the report if a `socket` call is for the network, or for the kernel's
/// knowledge of it.
fn network_socket_name(notification: &seccomp_notif) -> Option<String> {
    let [domain, _, protocol] = [0, 1, 2].map(|index| notification.data.args[index] as libc::c_int);
    // `su` and others work without their audit log.
    let is_network = matches!(domain, libc::AF_INET | libc::AF_INET6)
        || (domain == libc::AF_NETLINK && protocol != libc::NETLINK_AUDIT);
    is_network.then(|| "the network".to_owned())
}

/// Reads the address that a `connect` call names.
#[allow(clippy::disallowed_methods, reason = "reads the memory of a process in this namespace")]
fn address(notification: &seccomp_notif) -> Option<Vec<u8>> {
    let [_, at, length, ..] = notification.data.args;
    let mut bytes = vec![0; usize::try_from(length).ok()?.min(MAX_ADDRESS_BYTES)];
    fs::File::open(format!("/proc/{}/mem", notification.pid))
        .ok()?
        .read_exact_at(&mut bytes, at)
        .ok()?;
    Some(bytes)
}

/// Returns the address for the report if a server may listen there that the program cannot reach.
#[allow(clippy::disallowed_methods, reason = "this process is in a private copy of the node")]
fn unreachable_address(address: &[u8], open: &OpenSockets) -> Option<String> {
    let (family, rest) = address.split_first_chunk()?;
    match i32::from(u16::from_ne_bytes(*family)) {
        libc::AF_UNIX if rest.first() == Some(&0) => Some(format!("@{}", escape_bytes(&rest[1..]))),
        libc::AF_UNIX => {
            let path = rest.split(|byte| *byte == 0).next()?;
            let path =
                Path::new(<std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(path));
            let is_socket = fs::metadata(path).is_ok_and(|found| found.file_type().is_socket());
            let is_by_the_way = UNREPORTED_SOCKETS.iter().any(|known| path.starts_with(known));
            let real = path.canonicalize().ok()?;
            (is_socket && !is_by_the_way && !open.contains(&real))
                .then(|| escape_bytes(real.as_os_str().as_encoded_bytes()))
        }
        _ => internet_address(address).map(|address| address.to_string()),
    }
}

/// Parses a socket address of IPv4 or IPv6.
fn internet_address(address: &[u8]) -> Option<SocketAddr> {
    let (family, rest) = address.split_first_chunk()?;
    let ip = match i32::from(u16::from_ne_bytes(*family)) {
        libc::AF_INET => Ipv4Addr::from(*rest.get(2..)?.first_chunk::<4>()?).into(),
        libc::AF_INET6 => Ipv6Addr::from(*rest.get(6..)?.first_chunk::<16>()?).to_canonical(),
        _ => return None,
    };
    Some(SocketAddr::new(ip, u16::from_be_bytes(*rest.first_chunk()?)))
}

#[allow(unsafe_code, reason = "no dependency has these requests")]
fn request<T>(listener: &OwnedFd, request: libc::Ioctl, value: &mut T) -> Result<(), Errno> {
    // SAFETY: every caller passes a value of the type that its request expects.
    let result = unsafe { libc::ioctl(listener.as_raw_fd(), request, std::ptr::from_mut(value)) };
    if result == 0 {
        Ok(())
    } else {
        Err(Errno::from_io_error(&std::io::Error::last_os_error()).unwrap_or(Errno::IO))
    }
}

/// Installs the filter on this process and returns its listener, which closes when the program
/// starts.
#[allow(unsafe_code, reason = "no dependency has filters with a listener")]
fn install(network: Network) -> Result<OwnedFd, Errno> {
    let statement = |code: u32, k: u32| sock_filter { code: code as u16, jt: 0, jf: 0, k };
    let [connect, socket] = [libc::SYS_connect, libc::SYS_socket].map(|number| number as u32);
    let load = |offset: usize| statement(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset as u32);
    let jump = |k, jt, jf| sock_filter {
        jt,
        jf,
        ..statement(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, k)
    };
    let low_half = if cfg!(target_endian = "big") { 4 } else { 0 };
    let filter = [
        load(std::mem::offset_of!(seccomp_data, nr)),
        jump(connect, 3, 0),
        jump(socket, if network == Network::Node { 0 } else { 3 }, 3),
        load(std::mem::offset_of!(seccomp_data, args) + low_half),
        jump(libc::AF_UNIX.cast_unsigned(), 1, 0),
        statement(libc::BPF_RET | libc::BPF_K, libc::SECCOMP_RET_USER_NOTIF),
        statement(libc::BPF_RET | libc::BPF_K, libc::SECCOMP_RET_ALLOW),
    ];
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_ptr().cast_mut() };
    // SAFETY: the filter and its length are those of an array that outlives the call. A returned
    // descriptor is new.
    unsafe {
        let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER;
        let listener = libc::syscall(
            libc::SYS_seccomp,
            libc::c_long::from(libc::SECCOMP_SET_MODE_FILTER),
            flags,
            &raw const program,
        );
        match RawFd::try_from(listener) {
            Ok(listener) if listener >= 0 => Ok(OwnedFd::from_raw_fd(listener)),
            _ => Err(Errno::from_io_error(&std::io::Error::last_os_error()).unwrap_or(Errno::IO)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn blocked_address(family: i32, rest: &[u8]) -> Option<String> {
        let open = OpenSockets {
            named: vec!["/run/postgresql".into()],
            reaches_nobody: true,
            relay: None,
        };
        unreachable_address(&[&u16::try_from(family).unwrap().to_ne_bytes(), rest].concat(), &open)
    }

    #[test]
    fn listener_ends_with_program() {
        let program = std::thread::spawn(|| {
            rustix::thread::set_no_new_privs(true).and_then(|()| install(Network::Node))
        });
        let listener = program.join().unwrap().unwrap();
        let open = OpenSockets { named: Vec::new(), reaches_nobody: true, relay: None };
        assert_eq!(answer_next_connection(&listener, &open, &Mutex::default()), Err(Errno::PIPE));
    }

    #[test]
    fn unreachable_addresses_are_readable() {
        assert_eq!(
            blocked_address(libc::AF_INET, &[0x1f, 0x90, 127, 0, 0, 1]).as_deref(),
            Some("127.0.0.1:8080")
        );
        let loopback = [&[0, 80, 0, 0, 0, 0][..], &Ipv6Addr::LOCALHOST.octets()].concat();
        assert_eq!(blocked_address(libc::AF_INET6, &loopback).as_deref(), Some("[::1]:80"));
        assert_eq!(blocked_address(libc::AF_UNIX, b"\0/tmp/x").as_deref(), Some("@/tmp/x"));
        assert_eq!(blocked_address(libc::AF_UNIX, b"/nothing/there\0"), None);
        assert_eq!(blocked_address(libc::AF_INET, &[1]), None);
    }

    #[test]
    fn only_named_sockets_are_open() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().canonicalize().unwrap().join("s");
        let _listener = std::os::unix::net::UnixListener::bind(&path).unwrap();
        let address =
            [&1_u16.to_ne_bytes()[..], path.as_os_str().as_encoded_bytes(), b"\0"].concat();
        let with = |named: Vec<PathBuf>| {
            unreachable_address(&address, &OpenSockets { named, reaches_nobody: true, relay: None })
        };
        assert_eq!(with(vec![]), Some(path.display().to_string()));
        assert_eq!(with(vec![path.parent().unwrap().to_owned()]), None);
    }
}
