//! Tests backups: their numbers, their attributes, and recovery after an interruption at any
//! point.

use std::fs::{self, hard_link, read_to_string};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, symlink};
use std::sync::Arc;

use host_access::{DenialRule, Grant, PathPattern, Permissions, Phase, Sensitivity};
use host_base::error::HostCallError;
use rustix::fs::XattrFlags;

use crate::shared::bindings::runtime::host::files::{Content, Host as _};
use crate::shared::bindings::runtime::unstable::backups::Host as _;
use crate::shared::testing::{
    Handle, STAGING, TestAttempt, all_permissions, assert_error, attributes, effect,
};

/// Returns permissions for `/f` and `count` backups of it.
fn permissions(count: u32) -> Permissions {
    let names = (0..=count).map(|number| effect(&format!("/f.~{number}~"), &["write"]));
    Permissions {
        effects: [effect("/f", &["read", "write"])].into_iter().chain(names).collect(),
        ..all_permissions("file.f")
    }
}

fn keeping(count: u32) -> TestAttempt {
    TestAttempt::with(permissions(count))
}

fn put_at(attempt: &mut TestAttempt, handle: Handle, content: &str) -> Result<(), HostCallError> {
    let staged = attempt.stage(handle, content.as_bytes())?;
    let committed = attempt.context.commit_keeping(staged.borrow());
    attempt.drop_staged(staged);
    committed
}

fn put(attempt: &mut TestAttempt, content: &str) -> Result<(), HostCallError> {
    let handle = attempt.observed("/f");
    put_at(attempt, handle, content)
}

/// Returns all files in the root directory, as `NAME=CONTENT`.
fn files(attempt: &TestAttempt) -> Vec<String> {
    let content = |name: &String| format!("{name}={}", read_to_string(attempt.host(name)).unwrap());
    attempt.names("/").iter().map(content).collect()
}

#[test]
#[ignore = "needs root"]
fn newest_backup_has_number_one() {
    let mut attempt = keeping(2);
    put(&mut attempt, "1").unwrap();
    assert_eq!(files(&attempt), ["f=1"], "nothing was replaced");
    put(&mut attempt, "2").unwrap();
    assert_eq!(files(&attempt), ["f=2", "f.~1~=1"]);
    put(&mut attempt, "3").unwrap();
    assert_eq!(files(&attempt), ["f=3", "f.~1~=2", "f.~2~=1"]);
    put(&mut attempt, "4").unwrap();
    assert_eq!(files(&attempt), ["f=4", "f.~1~=3", "f.~2~=2"]);
    fs::remove_file(attempt.host("/f.~1~")).unwrap();
    put(&mut attempt, "5").unwrap();
    assert_eq!(
        files(&attempt),
        ["f=5", "f.~1~=4", "f.~2~=2"],
        "a number that is free is filled first"
    );
}

#[test]
#[ignore = "needs root"]
fn handle_stays_usable_after_backup() {
    let mut attempt = keeping(1);
    attempt.write("/f", b"0");
    let handle = attempt.observed("/f");
    for content in ["1", "2", "3"] {
        put_at(&mut attempt, handle, content).unwrap();
    }
    assert_eq!(files(&attempt), ["f=3", "f.~1~=2"]);
}

#[test]
#[ignore = "needs root"]
fn backup_loses_set_id_bits() {
    let mut attempt = keeping(1);
    attempt.write("/f", b"old");
    chown(attempt.host("/f"), Some(12), Some(34)).unwrap();
    rustix::fs::setxattr(attempt.host("/f"), "user.note", b"mine", XattrFlags::empty()).unwrap();
    fs::set_permissions(attempt.host("/f"), fs::Permissions::from_mode(0o6751)).unwrap();
    let inode = fs::metadata(attempt.host("/f")).unwrap().ino();
    put(&mut attempt, "new").unwrap();
    let backup = fs::metadata(attempt.host("/f.~1~")).unwrap();
    assert_eq!(
        (backup.ino(), backup.uid(), backup.gid(), backup.mode() & 0o7777),
        (inode, 12, 34, 0o751)
    );
    let mut note = [0; 8];
    assert_eq!(
        rustix::fs::getxattr(attempt.host("/f.~1~"), "user.note", &mut note[..]).unwrap(),
        4
    );
    assert_eq!(
        fs::metadata(attempt.host("/f")).unwrap().mode() & 0o7777,
        0o6751,
        "the new file has them"
    );
}

#[test]
#[ignore = "needs root"]
fn backup_loses_capabilities() {
    const CAPABILITY: [u8; 20] = [1, 0, 0, 2, 0, 0x20, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
    let mut attempt = keeping(1);
    attempt.write("/f", b"old");
    rustix::fs::setxattr(
        attempt.host("/f"),
        "security.capability",
        &CAPABILITY,
        XattrFlags::empty(),
    )
    .unwrap();
    put(&mut attempt, "new").unwrap();
    let mut value = [0; 32];
    let mut has = |name: &str| {
        rustix::fs::getxattr(attempt.host(name), "security.capability", &mut value[..]).is_ok()
    };
    assert_eq!((has("/f"), has("/f.~1~")), (true, false));
}

#[test]
#[ignore = "needs root"]
fn backup_with_hard_links_keeps_mode() {
    let mut attempt = keeping(1);
    attempt.write("/f", b"old");
    fs::set_permissions(attempt.host("/f"), fs::Permissions::from_mode(0o4755)).unwrap();
    hard_link(attempt.host("/f"), attempt.host("/other")).unwrap();
    put(&mut attempt, "new").unwrap();
    assert_eq!(files(&attempt), ["f=new", "f.~1~=old", "other=old"]);
    assert_eq!(fs::metadata(attempt.host("/other")).unwrap().mode() & 0o7777, 0o4755);
}

#[test]
#[ignore = "needs root"]
fn existing_backup_link_is_reused() {
    let mut attempt = keeping(1);
    attempt.write("/f", b"old");
    hard_link(attempt.host("/f"), attempt.host("/f.~1~")).unwrap();
    put(&mut attempt, "new").unwrap();
    assert_eq!(files(&attempt), ["f=new", "f.~1~=old"]);
}

#[test]
#[ignore = "needs root"]
fn backup_of_other_program_is_never_dropped() {
    let mut attempt = keeping(2);
    attempt.write("/f.~1~", b"theirs");
    attempt.write("/f.~3~", b"also theirs");
    for content in ["1", "2", "3", "4", "5"] {
        put(&mut attempt, content).unwrap();
    }
    assert_eq!(files(&attempt), ["f=5", "f.~1~=4", "f.~2~=3", "f.~3~=also theirs", "f.~4~=theirs"]);
}

#[test]
#[ignore = "needs root"]
fn only_regular_files_are_kept() {
    let mut attempt = keeping(1);
    symlink("/elsewhere", attempt.host("/f")).unwrap();
    put(&mut attempt, "1").unwrap();
    assert_eq!(files(&attempt), ["f=1"]);
}

#[test]
#[ignore = "needs root"]
fn blocked_backup_name_stops_commit() {
    for kind in ["directory", "link", "pipe"] {
        for number in 0..=2 {
            let mut attempt = keeping(2);
            attempt.write("/f", b"old");
            let name = attempt.host(&format!("/f.~{number}~"));
            match kind {
                "directory" => fs::create_dir(&name).unwrap(),
                "link" => symlink("/f", &name).unwrap(),
                _ => rustix::fs::mknodat(
                    rustix::fs::CWD,
                    &name,
                    rustix::fs::FileType::Fifo,
                    rustix::fs::Mode::from_raw_mode(0o600),
                    0,
                )
                .unwrap(),
            }
            match put(&mut attempt, "new") {
                Err(HostCallError::WrongKind(text)) => {
                    assert_eq!(
                        text,
                        format!("the backup path `/f.~{number}~` is not a regular file")
                    )
                }
                other => panic!("{other:?}"),
            }
            assert_eq!(read_to_string(attempt.host("/f")).unwrap(), "old");
            assert_eq!(attempt.names("/").len(), 2, "{:?}", attempt.names("/"));
        }
    }
}

#[test]
#[ignore = "needs root"]
fn backup_detects_foreign_change() {
    let mut attempt = keeping(1);
    attempt.write("/f", b"old");
    let handle = attempt.observed("/f");
    let staged = attempt.stage(handle, b"new").unwrap();
    attempt.write("/f", b"theirs");
    assert_error!(attempt.context.commit_keeping(staged.borrow()), HostCallError::Changed(_));
    attempt.drop_staged(staged);
    assert_eq!(files(&attempt), ["f=theirs"]);
}

#[test]
#[ignore = "needs root"]
fn immutable_file_gets_no_backup() {
    let mut attempt = keeping(1);
    attempt.write("/f", b"old");
    let file = fs::File::open(attempt.host("/f")).unwrap();
    let flags = rustix::fs::ioctl_getflags(&file).unwrap();
    rustix::fs::ioctl_setflags(&file, flags | rustix::fs::IFlags::IMMUTABLE).unwrap();
    let result = put(&mut attempt, "new");
    rustix::fs::ioctl_setflags(&file, flags).unwrap();
    assert_error!(result, HostCallError::PermissionDenied(_));
    assert_eq!(files(&attempt), ["f=old"]);
}

/// Lists each state that an interrupted run can leave, and the state after recovery.
#[test]
#[ignore = "needs root"]
fn recovery_keeps_all_versions() {
    /// Files to create: `NAME=CONTENT`, or `NAME->NAME` for a hard link.
    type FileSetup<'s> = &'s [&'s str];
    let cases: [(&str, FileSetup<'_>, FileSetup<'_>); 7] = [
        ("before the second name", &["f=old", "S=new", "f.~1~=older"], &["f=old", "f.~1~=older"]),
        (
            "before the exchange",
            &["f=old", "f.~0~->f", "S=new", "f.~1~=older"],
            &["f=old", "f.~1~=older"],
        ),
        (
            "after it",
            &["f=new", "S=old", "f.~0~->S", "f.~1~=older"],
            &["f=new", "f.~1~=old", "f.~2~=older"],
        ),
        (
            "after the staged name",
            &["f=new", "f.~0~=old", "f.~1~=older"],
            &["f=new", "f.~1~=old", "f.~2~=older"],
        ),
        (
            "while they move",
            &["f=new", "f.~0~=old", "f.~2~=older"],
            &["f=new", "f.~1~=old", "f.~2~=older"],
        ),
        (
            "with all numbers taken",
            &["f=new", "f.~0~=2", "f.~1~=1", "f.~2~=0"],
            &["f=new", "f.~1~=2", "f.~2~=1"],
        ),
        ("and removed since", &["f.~0~=old"], &["f.~1~=old"]),
    ];
    for (moment, before, after) in cases {
        for module_recovers in [true, false] {
            let mut attempt = keeping(2);
            for file in before {
                let name = |name: &str| attempt.host(&name.replace('S', STAGING));
                match (file.split_once("->"), file.split_once('=')) {
                    (Some((link, of)), _) => hard_link(name(of), name(link)).unwrap(),
                    (None, Some((file, content))) => fs::write(name(file), content).unwrap(),
                    _ => panic!("{file}"),
                }
            }
            attempt.context.set_phase(Phase::Recover);
            if module_recovers {
                assert!(
                    attempt.context.discard_staged(b"/f".to_vec(), STAGING.into()).unwrap(),
                    "{moment}"
                );
                assert!(
                    !attempt.context.discard_staged(b"/f".to_vec(), STAGING.into()).unwrap(),
                    "{moment}"
                );
            } else {
                attempt.context.discard_left_over();
            }
            assert_eq!(files(&attempt), after, "lost {moment}");
        }
    }
}

#[test]
#[ignore = "needs root"]
fn next_commit_numbers_pending_backup() {
    let mut attempt = keeping(2);
    attempt.write("/f", b"2");
    attempt.write("/f.~0~", b"1");
    put(&mut attempt, "3").unwrap();
    assert_eq!(files(&attempt), ["f=3", "f.~1~=2", "f.~2~=1"]);
}

#[test]
#[ignore = "needs root"]
fn each_backup_name_needs_permission() {
    let mut undeclared = TestAttempt::with(Permissions {
        effects: vec![effect("/**", &["read", "write"])],
        ..all_permissions("file.f")
    });
    undeclared.write("/f", b"old");
    assert!(
        matches!(put(&mut undeclared, "new"), Err(HostCallError::Denied(denial)) if matches!(denial.rule, DenialRule::Effects { .. }))
    );
    assert_eq!(files(&undeclared), ["f=old"], "a tree does not say how many");

    let all = permissions(2);
    let mut grant = Grant::clone(&all.grant);
    grant.files.deny = vec![PathPattern::parse("/f.~2~").unwrap()];
    let mut denied = TestAttempt::with(Permissions { grant: Arc::new(grant), ..all });
    denied.write("/f", b"old");
    let result = put(&mut denied, "new");
    assert!(
        matches!(result, Err(HostCallError::Denied(denial)) if matches!(denial.rule, DenialRule::PolicyDenies { .. }))
    );
    assert_eq!(files(&denied), ["f=old"]);
}

#[test]
#[ignore = "needs root"]
fn backup_cannot_replace_protected_file() {
    let mut attempt = keeping(1);
    attempt.write("/f", b"old");
    attempt.write("/policy.hcl", b"rules");
    hard_link(attempt.host("/policy.hcl"), attempt.host("/f.~1~")).unwrap();
    attempt.context.node().protect(&attempt.host("/policy.hcl")).unwrap();
    let result = put(&mut attempt, "new");
    assert!(
        matches!(result, Err(HostCallError::Denied(denial)) if matches!(denial.rule, DenialRule::Protected { .. }))
    );
    assert_eq!(files(&attempt), ["f=old", "f.~1~=rules", "policy.hcl=rules"]);
}

#[test]
#[ignore = "needs root"]
fn secrets_get_no_backup() {
    const NAME: &str = "secret:file.f/content";
    let mut own = permissions(1);
    own.assets.insert(NAME.parse().unwrap(), Sensitivity::Sensitive);
    for (permissions, is_marked) in [(own, false), (permissions(1), true)] {
        let mut attempt = TestAttempt::with(permissions);
        if is_marked {
            attempt.mark_secret("/f");
        }
        attempt.write("/f", b"hunter2");
        let handle = attempt.observed("/f");
        let content = Content::Inline(b"new".to_vec());
        let staged = attempt.stage_with(handle, content, attributes(None, None, None)).unwrap();
        attempt.context.commit_keeping(staged.borrow()).unwrap();
        assert_eq!(files(&attempt), ["f=new"]);
    }
}
