//! Keeps a machine from making the kernel load modules.
//!
//! The kernel loads a module when a program names an unknown type of interface, file system or firewall rule. No
//! filter of system calls sees these names. But each request passes one function, which a BPF program can let fail.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd, RawFd};
use std::path::Path;

use crate::error::{MachineError, StepContext as _};

const BTF_PATH: &str = "/sys/kernel/btf/vmlinux";

const REQUEST_FUNCTION: &[u8] = b"security_kernel_module_request\0";

const NEEDS: &str = "it needs a kernel with BTF and BPF trampolines (Linux 6.4 on arm64); or pass \
    `--load-modules` if the copy may load them";

// The numbers are those of `linux/bpf.h`.
const MAP_CREATE: libc::c_int = 0;
const MAP_LOOKUP_ELEM: libc::c_int = 1;
const MAP_UPDATE_ELEM: libc::c_int = 2;
const PROG_LOAD: libc::c_int = 5;
const RAW_TRACEPOINT_OPEN: libc::c_int = 17;
const MAP_TYPE_ARRAY: u32 = 2;
const MAP_TYPE_CGROUP_ARRAY: u32 = 8;
const PROG_TYPE_TRACING: u32 = 26;
const MODIFY_RETURN: u32 = 26;
const FUNC_CURRENT_TASK_UNDER_CGROUP: i32 = 37;

/// Denies the requests of one control group until it is dropped, or until this process and its copies have ended.
pub(crate) struct ModuleBarrier {
    _link: OwnedFd,
    counter: OwnedFd,
}

/// The kernel's `bpf_insn`.
#[repr(C)]
struct Instruction {
    opcode: u8,
    /// Source in the high half, destination in the low one.
    registers: u8,
    offset: i16,
    immediate: i32,
}

/// The part of the kernel's `bpf_attr` that loads a program.
#[repr(C)]
#[derive(Default)]
struct ProgramAttributes {
    program_type: u32,
    instruction_count: u32,
    instructions: u64,
    license: u64,
    log_version_and_flags: [u32; 6],
    name: [u8; 16],
    interface: u32,
    attach_type: u32,
    debug_information: [u32; 9],
    attach_function: u32,
}

/// Returns true if this kernel loads modules on request.
pub(crate) fn are_loaded_on_request() -> bool {
    let parameter = |name| fs::read_to_string(Path::new("/proc/sys/kernel").join(name));
    parameter("modprobe").is_ok_and(|program| !program.trim().is_empty())
        && !parameter("modules_disabled").is_ok_and(|it| it.trim() == "1")
}

impl ModuleBarrier {
    /// `group` is a control group of version 2. The groups beneath it count too.
    pub(crate) fn around(group: &Path) -> Result<Self, MachineError> {
        Self::attach(group)
            .step("keep it from loading kernel modules")
            .map_err(|error| error.needs(NEEDS))
    }

    fn attach(group: &Path) -> io::Result<Self> {
        let btf = fs::read(BTF_PATH)
            .map_err(|error| io::Error::other(format!("`{BTF_PATH}`: {error}")))?;
        let function = function_id(&btf, REQUEST_FUNCTION);
        let (groups, counter) = (new_map(MAP_TYPE_CGROUP_ARRAY, 4)?, new_map(MAP_TYPE_ARRAY, 8)?);
        let group = File::open(group)?;
        access_entry(MAP_UPDATE_ELEM, &groups, &mut group.as_raw_fd())?;
        let instructions = [
            (0x18, 0x11, 0, groups.as_raw_fd()), // r1 = groups
            (0, 0, 0, 0),
            (0xb7, 0x02, 0, 0),                           // r2 = 0
            (0x85, 0, 0, FUNC_CURRENT_TASK_UNDER_CGROUP), // r0 = call
            (0x55, 0x00, 6, 1),                           // if r0 != 1 goto allow
            (0x18, 0x21, 0, counter.as_raw_fd()),         // r1 = &counter[0]
            (0, 0, 0, 0),
            (0xb7, 0x02, 0, 1),            // r2 = 1
            (0xdb, 0x21, 0, 0),            // lock *r1 += r2
            (0xb7, 0x00, 0, -libc::EPERM), // r0 = -EPERM
            (0x95, 0, 0, 0),               // exit
            (0xb7, 0x00, 0, 0),            // allow: r0 = 0
            (0x95, 0, 0, 0),               // exit
        ]
        .map(|(opcode, registers, offset, immediate)| Instruction {
            opcode,
            registers,
            offset,
            immediate,
        });
        let attributes = ProgramAttributes {
            program_type: PROG_TYPE_TRACING,
            instruction_count: instructions.len() as u32,
            instructions: address(instructions.as_ptr()),
            license: address(c"".as_ptr()),
            name: *b"runtime_modules\0",
            attach_type: MODIFY_RETURN,
            attach_function: function.ok_or(io::ErrorKind::Unsupported)?,
            ..ProgramAttributes::default()
        };
        let program = create(PROG_LOAD, &attributes)?;
        Ok(Self { _link: create(RAW_TRACEPOINT_OPEN, &[0, number(&program)])?, counter })
    }

    /// Returns the descriptor that [`denied_requests`] reads.
    pub(crate) fn counter(&self) -> RawFd {
        self.counter.as_raw_fd()
    }
}

pub(crate) fn denied_requests(counter: &OwnedFd) -> io::Result<u64> {
    let mut count = 0_u64;
    access_entry(MAP_LOOKUP_ELEM, counter, &mut count).map(|()| count)
}

/// Returns the number of a function in the kernel's description of its types. `name` ends with a zero.
/// The format is that of <https://docs.kernel.org/bpf/btf.html>.
fn function_id(btf: &[u8], name: &[u8]) -> Option<u32> {
    let word = |at: usize| Some(u32::from_ne_bytes(*btf.get(at..)?.first_chunk()?) as usize);
    let header_bytes = word(4)?;
    let (mut at, strings) = (header_bytes + word(8)?, btf.get(header_bytes + word(16)?..)?);
    let (end, mut id) = (at + word(12)?, 1);
    while at < end {
        let (kind, members) = ((word(at + 4)? >> 24) & 0x7f, word(at + 4)? & 0xff_ffff);
        at += 12
            + match kind {
                12 if strings.get(word(at)?..)?.starts_with(name) => return Some(id),
                2 | 7..=12 | 16 | 18 => 0,
                1 | 14 | 17 => 4,
                3 => 12,
                6 | 13 => 8 * members,
                4 | 5 | 15 | 19 => 12 * members,
                _ => return None,
            };
        id += 1;
    }
    None
}

/// Returns a map with one entry.
fn new_map(map_type: u32, value_bytes: u32) -> io::Result<OwnedFd> {
    let (key_bytes, entries) = (4, 1);
    create(MAP_CREATE, &[map_type, key_bytes, value_bytes, entries])
}

/// Reads or writes the entry of a map whose values have the size of `V`.
fn access_entry<V>(command: libc::c_int, map: &OwnedFd, value: &mut V) -> io::Result<()> {
    let key = 0_u32;
    bpf(command, &[number(map), address(&raw const key), address(std::ptr::from_mut(value))])
        .map(drop)
}

fn number(descriptor: &OwnedFd) -> u64 {
    descriptor.as_raw_fd().unsigned_abs().into()
}

fn address<T>(pointer: *const T) -> u64 {
    pointer.expose_provenance() as u64
}

/// Runs a command that returns a new descriptor.
#[allow(unsafe_code, reason = "file descriptors by number")]
fn create<A>(command: libc::c_int, attributes: &A) -> io::Result<OwnedFd> {
    // SAFETY: the descriptor is new.
    bpf(command, attributes).map(|descriptor| unsafe { OwnedFd::from_raw_fd(descriptor) })
}

#[allow(unsafe_code, reason = "the libraries for BPF load only compiled object files")]
fn bpf<A>(command: libc::c_int, attributes: &A) -> io::Result<RawFd> {
    let pointer = std::ptr::from_ref(attributes);
    // SAFETY: each caller passes the attributes of its command, and what they point to outlives the call.
    match unsafe { libc::syscall(libc::SYS_bpf, command, pointer, size_of::<A>()) } {
        ..0 => Err(io::Error::last_os_error()),
        result => Ok(result as RawFd),
    }
}
