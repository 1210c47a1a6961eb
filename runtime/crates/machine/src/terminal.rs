//! Gives a command a terminal of the machine, and relays it. With the caller's own terminal, the machine
//! could type commands for the node.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::os::fd::{AsFd as _, AsRawFd as _, FromRawFd as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitStatus};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::termios::{OptionalActions, tcgetattr, tcgetwinsize, tcsetattr, tcsetwinsize};

/// Interval at which the relay looks for the end of the command and for a new size of the window.
const POLL_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };

/// Runs `command` to its end. The caller restores the settings of its terminal.
#[allow(unsafe_code, reason = "opens a terminal, and makes it that of the child")]
pub(crate) fn run(mut command: Command) -> io::Result<ExitStatus> {
    let mut master =
        File::options().read(true).write(true).custom_flags(libc::O_NOCTTY).open("/dev/ptmx")?;
    // SAFETY: these are plain system calls, and the descriptor is new.
    let slave = unsafe {
        libc::unlockpt(master.as_raw_fd());
        let flags = libc::O_RDWR | libc::O_NOCTTY | libc::O_CLOEXEC;
        match libc::ioctl(master.as_raw_fd(), libc::TIOCGPTPEER, flags) {
            ..0 => return Err(io::Error::last_os_error()),
            number => File::from_raw_fd(number),
        }
    };
    command.stdin(slave.try_clone()?).stdout(slave.try_clone()?).stderr(slave.try_clone()?);
    // SAFETY: the closure only makes system calls.
    unsafe {
        command.pre_exec(move || {
            rustix::process::setsid()?;
            Ok(rustix::process::ioctl_tiocsctty(&slave)?)
        });
    }
    let mut own = File::from(io::stdin().as_fd().try_clone_to_owned()?);
    let mut raw = tcgetattr(&own)?;
    raw.make_raw();
    tcsetattr(&own, OptionalActions::Now, &raw)?;
    let mut child = command.spawn()?;
    drop(command);
    let mut buffer = [0; 4096];
    loop {
        let _ = tcgetwinsize(&own).and_then(|size| tcsetwinsize(&master, size));
        let mut ends = [PollFd::new(&own, PollFlags::IN), PollFd::new(&master, PollFlags::IN)];
        let _ = poll(&mut ends, Some(&POLL_INTERVAL));
        let [has_input, has_output] = ends.map(|end| !end.revents().is_empty());
        if has_output {
            let Ok(count @ 1..) = master.read(&mut buffer) else { return child.wait() };
            io::stdout().write_all(&buffer[..count]).and_then(|()| io::stdout().flush())?;
        } else if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        if has_input {
            let count @ 1.. = own.read(&mut buffer)? else {
                return Err(io::ErrorKind::UnexpectedEof.into());
            };
            master.write_all(&buffer[..count])?;
        }
    }
}
