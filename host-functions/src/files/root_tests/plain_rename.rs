//! Tests file systems that cannot keep or exchange existing files in a rename, such as NFS and
//! some FUSE. A system call filter simulates them for one thread.

use std::collections::BTreeMap;

use host_base::error::HostCallError;
use rustix::fs::{CWD, RenameFlags};
use rustix::io::Errno;
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule, apply_filter,
};

use crate::shared::bindings::runtime::host::files::HostObject as _;
use crate::shared::testing::{TestAttempt, assert_error, attributes};

/// Runs `test` on a thread where every rename with a flag fails.
fn without_flags(test: fn()) {
    let refuse = || {
        let has_flags =
            SeccompCondition::new(4, SeccompCmpArgLen::Dword, SeccompCmpOp::Ne, 0).unwrap();
        let rules = BTreeMap::from([(
            libc::SYS_renameat2,
            vec![SeccompRule::new(vec![has_flags]).unwrap()],
        )]);
        let invalid = SeccompAction::Errno(libc::EINVAL.cast_unsigned());
        let filter = SeccompFilter::new(
            rules,
            SeccompAction::Allow,
            invalid,
            std::env::consts::ARCH.try_into().unwrap(),
        );
        apply_filter(&BpfProgram::try_from(filter.unwrap()).unwrap()).unwrap();
        assert_eq!(
            rustix::fs::renameat_with(CWD, "/none", CWD, "/other", RenameFlags::NOREPLACE),
            Err(Errno::INVAL)
        );
    };
    let run = move || {
        refuse();
        test();
    };
    std::thread::spawn(run).join().unwrap_or_else(|failure| std::panic::resume_unwind(failure));
}

#[test]
#[ignore = "needs root"]
fn changes_work_with_plain_rename() {
    without_flags(|| {
        let mut attempt = TestAttempt::new();
        let nothing = || attributes(None, None, None);
        attempt.put("/f", b"new").unwrap();
        attempt.put("/f", b"newer").unwrap();
        assert_eq!(std::fs::read(attempt.host("/f")).unwrap(), b"newer");
        let handle = attempt.observed("/f");
        attempt.context.make_symlink(handle.borrow(), b"x".to_vec(), nothing()).unwrap();
        attempt.context.remove(handle.borrow(), false).unwrap();
        attempt.context.make_directory(handle.borrow(), nothing()).unwrap();
        attempt.context.remove(handle.borrow(), true).unwrap();
        assert_eq!(attempt.names("/"), [""; 0]);
    });
}

#[test]
#[ignore = "needs root"]
fn plain_rename_detects_foreign_change() {
    without_flags(|| {
        let mut attempt = TestAttempt::new();
        for (path, before) in [("/f", Some(b"old")), ("/new", None)] {
            before.inspect(|content| attempt.write(path, *content));
            let handle = attempt.observed(path);
            let staged = attempt.stage(handle, b"ours").unwrap();
            attempt.write(path, b"theirs");
            assert_error!(attempt.commit(staged), HostCallError::Changed(_));
            attempt.drop_staged(staged);
            assert_eq!(std::fs::read(attempt.host(path)).unwrap(), b"theirs");
        }
        assert_eq!(attempt.names("/"), ["f", "new"]);
    });
}
