//! Configures the loopback interface of this thread's network namespace.

use std::net::IpAddr;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};

use rustix::io::Errno;

/// The loopback interface is the first one of each namespace.
const LOOPBACK_INDEX: libc::c_int = 1;

/// The kernel's `in6_ifreq`.
#[repr(C)]
struct Ipv6Request {
    address: [u8; 16],
    prefix_length: u32,
    interface: libc::c_int,
}

pub fn start_loopback() -> Result<(), Errno> {
    let mut request = interface_request("lo");
    request.ifr_ifru.ifru_flags = (libc::IFF_UP | libc::IFF_RUNNING) as libc::c_short;
    configure(libc::AF_INET, libc::SIOCSIFFLAGS as libc::Ioctl, &request)
}

/// Gives loopback one more address, under an alias with this number.
pub fn add_loopback_address(number: usize, address: IpAddr) -> Result<(), Errno> {
    match address {
        IpAddr::V4(address) => {
            // Without the mask, loopback would answer for the whole network of the address.
            let steps = [(libc::SIOCSIFADDR, address.octets()), (libc::SIOCSIFNETMASK, [255; 4])];
            steps.into_iter().try_for_each(|(operation, octets)| {
                let mut sa_data = [0; 14];
                sa_data[2..6]
                    .copy_from_slice(&octets.map(|octet| libc::c_char::from_ne_bytes([octet])));
                let mut request = interface_request(&format!("lo:{number}"));
                let sa_family = libc::AF_INET as libc::sa_family_t;
                request.ifr_ifru.ifru_addr = libc::sockaddr { sa_family, sa_data };
                configure(libc::AF_INET, operation as libc::Ioctl, &request)
            })
        }
        IpAddr::V6(address) => {
            let request = Ipv6Request {
                address: address.octets(),
                prefix_length: 128,
                interface: LOOPBACK_INDEX,
            };
            configure(libc::AF_INET6, libc::SIOCSIFADDR as libc::Ioctl, &request)
        }
    }
}

#[allow(unsafe_code, reason = "the structure has no constructor")]
fn interface_request(name: &str) -> libc::ifreq {
    // SAFETY: an `ifreq` of zeros is valid.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    for (to, from) in request.ifr_name.iter_mut().zip(name.bytes()) {
        *to = libc::c_char::from_ne_bytes([from]);
    }
    request
}

#[allow(unsafe_code, reason = "no dependency configures an interface")]
fn configure<R>(family: libc::c_int, operation: libc::Ioctl, request: &R) -> Result<(), Errno> {
    let last = || Errno::from_io_error(&std::io::Error::last_os_error()).unwrap_or(Errno::IO);
    // SAFETY: these are plain system calls. Each caller passes the request of its operation, and the
    // descriptor is new.
    unsafe {
        let socket = libc::socket(family, libc::SOCK_DGRAM | libc::SOCK_CLOEXEC, 0);
        if socket < 0 {
            return Err(last());
        }
        let socket = OwnedFd::from_raw_fd(socket);
        match libc::ioctl(socket.as_raw_fd(), operation, std::ptr::from_ref(request)) {
            ..0 => Err(last()),
            _ => Ok(()),
        }
    }
}
