//! Answers the calls of a confined program that seccomp holds back, and records what the program could not reach.
//!
//! The record shows that a guard failed because it reached no server, not because the server answered "no".

use std::fs;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsRawFd as _, OwnedFd, RawFd};
use std::os::unix::fs::{FileExt as _, FileTypeExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use host_access::text::escape_bytes;
use libc::{c_int, seccomp_data, seccomp_notif, seccomp_notif_addfd, seccomp_notif_resp};
use runtime_machine::mounts::new_mount;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{AtFlags, Mode, OFlags};
use rustix::io::Errno;
use rustix::mount::MountAttrFlags;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with, socketpair};
use rustix::pipe::{PipeFlags, pipe_with};
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use super::lookups::{LookupWatch, PATH_CALLS};
use super::network::PrivateNetwork;
use crate::native::spec::{BLOCKED_NAMESPACES, BLOCKED_NETWORK};

/// Maximum number of blocked addresses to keep.
const MAX_BLOCKED_ADDRESSES: usize = 16;

/// Maximum size of a socket address, in bytes.
const MAX_ADDRESS_BYTES: usize = size_of::<libc::sockaddr_un>();

/// Sockets of name services and logs. Programs work without them, so they are not reported.
const UNREPORTED_SOCKETS: [&str; 5] =
    ["/run/nscd", "/var/run/nscd", "/run/systemd/userdb", "/run/systemd/journal", "/dev/log"];

/// `SIOCGIFINDEX`, `SIOCGIFTXQLEN` and `SIOCETHTOOL`. `ip` and Samba add these details to the true list of interfaces, which
/// they get through netlink.
const UNREPORTED_REQUESTS: [u32; 3] = [0x8933, 0x8942, 0x8946];

/// Pipes through which the program hands its seccomp listener to the first process of its namespaces.
pub(super) struct ListenerChannel {
    number: OwnedFd,
    number_end: Option<OwnedFd>,
    taken: (OwnedFd, OwnedFd),
}

impl ListenerChannel {
    pub(super) fn new() -> Result<Self, Errno> {
        let (number, number_end) = pipe_with(PipeFlags::CLOEXEC)?;
        Ok(Self { number, number_end: Some(number_end), taken: pipe_with(PipeFlags::CLOEXEC)? })
    }

    /// Waits until the other process is ready, and has taken the listener. Returns true if there is one.
    pub(super) fn offer(&self, listener: Option<OwnedFd>) -> bool {
        let number = listener.as_ref().map_or(-1, OwnedFd::as_raw_fd);
        // If the other process is gone, this one will end in a moment.
        let _ = self.number_end.as_ref().map(|end| rustix::io::write(end, &number.to_ne_bytes()));
        let mut is_taken = [0];
        rustix::io::read(&self.taken.0, &mut is_taken).is_ok() && is_taken == [1]
    }

    /// Takes the listener of `program`, and answers its calls on a new thread.
    pub(super) fn serve(&mut self, program: Pid, listener: Listener) {
        // Without this end, the read below returns if the program fails before its offer.
        self.number_end = None;
        let mut number = RawFd::to_ne_bytes(-1);
        let _ = rustix::io::read(&self.number, &mut number);
        let calls = pidfd_open(program, PidfdFlags::empty()).and_then(|program| {
            pidfd_getfd(program, RawFd::from_ne_bytes(number), PidfdGetfdFlags::empty())
        });
        let thread = calls.map(|calls| {
            // If this thread ends, the calls fail.
            std::thread::spawn(move || {
                if listener.network.enter().is_ok() {
                    while listener.answer_next(&calls).is_ok() {}
                }
            })
        });
        let _ = rustix::io::write(&self.taken.1, &[u8::from(thread.is_ok())]);
    }
}

/// Decides on the calls of one program. Its thread is in the private network.
pub(super) struct Listener {
    /// Granted sockets of the node, and directories of sockets.
    pub(super) sockets: Vec<PathBuf>,
    /// True if no other socket is within reach, so that the program may try any connection.
    pub(super) hides_sockets: bool,
    pub(super) network: Arc<PrivateNetwork>,
    /// The node's `/proc`, if the program may ask which processes exist.
    pub(super) processes_of_node: Option<OwnedFd>,
    /// What the program could not reach.
    pub(super) blocked: Arc<Mutex<Vec<String>>>,
    pub(super) lookups: Option<Arc<LookupWatch>>,
}

/// Answer to a call: its result, or `None` to let the kernel make it.
type Answer = Result<Option<RawFd>, Errno>;

impl Listener {
    /// Fails with `PIPE` once the program and its children have ended.
    fn answer_next(&self, calls: &OwnedFd) -> Result<(), Errno> {
        // After the last process, the request below returns at once, so a loop over it would spin.
        let mut polled = [PollFd::new(calls, PollFlags::IN)];
        rustix::io::retry_on_intr(|| poll(&mut polled, None))?;
        if polled[0].revents().contains(PollFlags::HUP) {
            return Err(Errno::PIPE);
        }

        let data = seccomp_data { nr: 0, arch: 0, instruction_pointer: 0, args: [0; 6] };
        let mut call = seccomp_notif { id: 0, pid: 0, flags: 0, data };
        match request(calls, libc::SECCOMP_IOCTL_NOTIF_RECV, &mut call) {
            // The calling process is dead.
            Err(Errno::NOENT | Errno::INTR) => return Ok(()),
            received => received?,
        };

        let answer = match call.data.nr.into() {
            libc::SYS_socket => self.socket(calls, &call),
            libc::SYS_connect => self.connect(&address(&call, 1)),
            libc::SYS_sendto => self.note_unreachable(&address(&call, 4)),
            libc::SYS_ioctl if UNREPORTED_REQUESTS.contains(&(call.data.args[1] as u32)) => {
                Ok(None)
            }
            libc::SYS_ioctl => self.note(BLOCKED_NETWORK),
            libc::SYS_socketpair => self.socket_pair(calls, &call),
            libc::SYS_kill => self.find_process(call.data.args[0] as c_int),
            libc::SYS_flock | libc::SYS_fcntl => {
                self.lookups.as_ref().and_then(|lookups| lookups.inspect_lock(&call));
                Ok(None)
            }
            number if PATH_CALLS.iter().any(|(call, ..)| *call == number) => {
                let substitute =
                    self.lookups.as_ref().and_then(|lookups| lookups.inspect_path(&call));
                substitute
                    .map(|file| pass_descriptor(calls, &call, &file.into(), SocketFlags::empty()))
                    .transpose()
            }
            _ => self.note(BLOCKED_NAMESPACES).and(Err(Errno::PERM)),
        };

        let (val, error, flags) = match answer {
            Ok(Some(result)) => (result.into(), 0, 0),
            Ok(None) => (0, 0, libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32),
            Err(errno) => (0, -errno.raw_os_error(), 0),
        };
        let mut answer = seccomp_notif_resp { id: call.id, val, error, flags };
        let _ = request(calls, libc::SECCOMP_IOCTL_NOTIF_SEND, &mut answer);
        Ok(())
    }

    /// Gives the program a socket of the private network.
    fn socket(&self, calls: &OwnedFd, call: &seccomp_notif) -> Answer {
        let [domain, kind, protocol] = [0, 1, 2].map(|index| call.data.args[index] as c_int);
        let (kind, flags) = (kind & 0xf, SocketFlags::from_bits_truncate(kind.cast_unsigned()));
        match (domain, kind, protocol) {
            // Without capabilities in the node's network, these only list its addresses and ports.
            (libc::AF_NETLINK, _, libc::NETLINK_ROUTE | libc::NETLINK_SOCK_DIAG) => {
                return Ok(None);
            }
            // It could send to a socket of the node without a `connect`.
            (libc::AF_UNIX, libc::SOCK_DGRAM | libc::SOCK_RAW, _) if !self.hides_sockets => {
                return Err(Errno::ACCESS);
            }
            (libc::AF_UNIX, ..)
            | (libc::AF_INET | libc::AF_INET6, libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP)
            | (libc::AF_INET | libc::AF_INET6, libc::SOCK_DGRAM, 0 | libc::IPPROTO_UDP) => {}
            _ => return self.note(BLOCKED_NETWORK).and(Err(Errno::ACCESS)),
        }

        let domain = AddressFamily::from_raw(domain as u16);
        let kind = SocketType::from_raw(kind as u32);
        pass_descriptor(calls, call, &socket_with(domain, kind, flags, None)?, flags).map(Some)
    }

    /// Gives the program a pair of sockets for datagrams, in the private network.
    fn socket_pair(&self, calls: &OwnedFd, call: &seccomp_notif) -> Answer {
        if !self.hides_sockets {
            return self.note(BLOCKED_NETWORK).and(Err(Errno::PERM));
        }

        // The id of a process that has ended can be used again. `pass_descriptor` then fails, so it comes after this.
        let writable_proc = new_mount("proc", MountAttrFlags::empty()).or(Err(Errno::PERM))?;
        let flags = OFlags::WRONLY | OFlags::CLOEXEC;
        let memory =
            rustix::fs::openat(writable_proc, format!("{}/mem", call.pid), flags, Mode::empty())?;

        let flags = SocketFlags::from_bits_truncate(call.data.args[1] as u32);
        let (first, second) = socketpair(AddressFamily::UNIX, SocketType::DGRAM, flags, None)?;
        let numbers = [
            pass_descriptor(calls, call, &first, flags)?,
            pass_descriptor(calls, call, &second, flags)?,
        ];

        rustix::io::pwrite(
            memory,
            numbers.map(RawFd::to_ne_bytes).as_flattened(),
            call.data.args[3],
        )?;
        Ok(Some(0))
    }

    /// Answers `kill -0` for a process of the node, as a guard with a pid file asks it.
    fn find_process(&self, id: c_int) -> Answer {
        match &self.processes_of_node {
            Some(processes) if last_own_process().is_some_and(|last| id > last) => {
                rustix::fs::statat(processes, id.to_string(), AtFlags::empty())
                    .map(|_| Some(0))
                    .or(Err(Errno::SRCH))
            }
            _ => Ok(None),
        }
    }

    fn connect(&self, address: &[u8]) -> Answer {
        // The program can still change the address after it was read here. So the call only continues if every
        // address is harmless.
        if !self.hides_sockets {
            return self.note_unreachable(address).and(Err(Errno::ACCESS));
        }
        match internet_address(address).and_then(|address| self.network.connect(address)) {
            Some(relayed) => relayed.map(|()| None),
            None => self.note_unreachable(address),
        }
    }

    fn note_unreachable(&self, address: &[u8]) -> Answer {
        let granted = if self.hides_sockets { &self.sockets[..] } else { &[] };
        unreachable_address(address, granted).map_or(Ok(None), |address| self.note(&address))
    }

    /// Adds to the record, and lets the call continue.
    fn note(&self, name: &str) -> Answer {
        let mut blocked = self.blocked.lock().unwrap_or_else(PoisonError::into_inner);
        if blocked.len() < MAX_BLOCKED_ADDRESSES && !blocked.iter().any(|other| other == name) {
            blocked.push(name.to_owned());
        }
        Ok(None)
    }
}

/// Returns the id of the newest process in the sandbox. A higher id means a process of the node.
#[expect(clippy::disallowed_methods, reason = "reads the kernel's counter of process ids")]
pub(super) fn last_own_process() -> Option<c_int> {
    fs::read_to_string("/proc/loadavg").ok()?.split_whitespace().last()?.parse().ok()
}

/// Adds `file` to the descriptors of the calling process, and returns its number there.
fn pass_descriptor(
    calls: &OwnedFd,
    call: &seccomp_notif,
    file: &OwnedFd,
    flags: SocketFlags,
) -> Result<RawFd, Errno> {
    let mut addition = seccomp_notif_addfd {
        id: call.id,
        flags: 0,
        srcfd: file.as_raw_fd().cast_unsigned(),
        newfd: 0,
        newfd_flags: (flags & SocketFlags::CLOEXEC).bits(),
    };
    request(calls, libc::SECCOMP_IOCTL_NOTIF_ADDFD, &mut addition)
}

/// Reads the address in the argument with this index. Its length is in the next argument. Returns no bytes if the
/// address is invalid.
#[allow(clippy::disallowed_methods, reason = "reads the memory of a process in this namespace")]
fn address(call: &seccomp_notif, index: usize) -> Vec<u8> {
    let length = call.data.args[index + 1] as u32 as usize;
    let mut bytes = vec![0; length.min(MAX_ADDRESS_BYTES)];
    let memory = fs::File::open(format!("/proc/{}/mem", call.pid));
    let read = memory.and_then(|memory| memory.read_exact_at(&mut bytes, call.data.args[index]));
    read.map(|()| bytes).unwrap_or_default()
}

/// Returns the address for the record if a server may listen there that the program cannot reach.
#[allow(clippy::disallowed_methods, reason = "only names a socket in the private copy")]
fn unreachable_address(address: &[u8], granted: &[PathBuf]) -> Option<String> {
    let (family, rest) = address.split_first_chunk()?;
    match i32::from(u16::from_ne_bytes(*family)) {
        libc::AF_UNIX if rest.first() == Some(&0) => Some(format!("@{}", escape_bytes(&rest[1..]))),
        libc::AF_UNIX => {
            let path = rest.split(|byte| *byte == 0).next()?;
            let path =
                Path::new(<std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(path));
            let is_socket = fs::metadata(path).is_ok_and(|found| found.file_type().is_socket());
            let is_by_the_way = UNREPORTED_SOCKETS.iter().any(|known| path.starts_with(known));
            let Ok(real) = path.canonicalize() else {
                // In the sandbox, a client may take itself for rootless, and expect its server in another directory.
                let name = path.file_name()?;
                let has_name =
                    |granted: &PathBuf| granted.ends_with(name) || granted.join(name).exists();
                return granted
                    .iter()
                    .any(has_name)
                    .then(|| escape_bytes(path.as_os_str().as_encoded_bytes()));
            };
            (is_socket
                && !is_by_the_way
                && !granted.iter().any(|granted| real.starts_with(granted)))
            .then(|| escape_bytes(real.as_os_str().as_encoded_bytes()))
        }
        // `getaddrinfo` connects to port 0 to sort its answers.
        _ => internet_address(address)
            .filter(|address| address.port() != 0)
            .map(|address| address.to_string()),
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
fn request<T>(listener: &OwnedFd, request: libc::Ioctl, value: &mut T) -> Result<c_int, Errno> {
    // SAFETY: every caller passes a value of the type that its request expects.
    let result = unsafe { libc::ioctl(listener.as_raw_fd(), request, std::ptr::from_mut(value)) };
    if result >= 0 {
        Ok(result)
    } else {
        Err(Errno::from_io_error(&std::io::Error::last_os_error()).unwrap_or(Errno::IO))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn blocked_address(family: i32, rest: &[u8]) -> Option<String> {
        unreachable_address(&[&u16::try_from(family).unwrap().to_ne_bytes(), rest].concat(), &[])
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
        let with = |granted: Vec<PathBuf>| unreachable_address(&address, &granted);
        assert_eq!(with(vec![]), Some(path.display().to_string()));
        assert_eq!(with(vec![path.parent().unwrap().to_owned()]), None);
    }

    mod root {
        use super::*;

        #[test]
        #[ignore = "needs root"]
        fn listener_ends_with_program() {
            let calls = std::thread::spawn(|| {
                crate::native::confine::calls::install_listener(&Default::default())
            })
            .join()
            .unwrap()
            .unwrap();
            let network = PrivateNetwork::new(&[]).unwrap().into();
            let blocked = Arc::default();
            let listener = Listener {
                lookups: None,
                sockets: Vec::new(),
                hides_sockets: true,
                network,
                processes_of_node: None,
                blocked,
            };
            assert_eq!(listener.answer_next(&calls), Err(Errno::PIPE));
        }
    }
}
