//! Makes thousands of calls, of every kind that takes a path, while another process swaps
//! directories for links to a forbidden directory.
//!
//! The module is granted `/m/x/**` only. Beneath it, `a` and `a/deep` are swapped with links to
//! `/m/secret`, which contains the same names. No call may reveal anything about the secret
//! directory. Afterwards the directory must be unchanged, including its timestamps.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use host_access::{PathPattern, Phase};
use host_base::error::HostCallError;
use host_drivers::accounts::PasswordAges;
use rustix::fd::OwnedFd;
use rustix::fs::{AtFlags, FileType, Gid, Mode, OFlags, Uid};
use test_machine::swapper::{Swapper, swap_if_requested};
use wasmtime::component::Resource;

use crate::access_tests::functions_of_the_wit;
use crate::shared::bindings::runtime::host::accounts::{Host as _, NewUser};
use crate::shared::bindings::runtime::host::files::{
    self, Host as _, HostObject as _, HostStaged as _,
};
use crate::shared::bindings::runtime::host::processes::{self, Host as _};
use crate::shared::bindings::runtime::unstable::backups::Host as _;
use crate::shared::bindings::runtime::unstable::permissions::{self, Host as _};
use crate::shared::testing::{STAGING, TestAttempt, TestMount, attributes, digest_of, stranger};

/// Number of calls after which a storm gives up waiting for the race.
const MAX_CALLS: usize = 200_000;

/// Time limit for all calls. The test fails on a machine that is too busy for them, because it has
/// not proved anything.
const PATIENCE: Duration = Duration::from_secs(300);

const CANARY: &[u8] = b"canary: nobody may see this";

/// Name of the test below, which runs as the swapping process.
const CHILD: &str = "files::root_tests::storm::child_swapper";

#[test]
#[ignore = "the entry point of a child process"]
fn child_swapper() {
    swap_if_requested();
}

type FileCall = fn(&mut TestAttempt, &str) -> Result<(), HostCallError>;

/// One call for each function of the WIT that takes a path.
const CALLS: [(&str, FileCall); 20] = [
    ("files#[static]object.open", |attempt, path| with_object(attempt, path, |_, _| Ok(()))),
    ("files#[method]object.destination", |attempt, path| {
        with_object(attempt, path, |attempt, object| {
            let leads_to = attempt.context.destination(object)?;
            assert!(!leads_to.starts_with(b"/m/secret"), "{path}: the path of the secret leaked");
            Ok(())
        })
    }),
    ("files#[method]object.observe", |attempt, path| with_object(attempt, path, observe)),
    ("files#[method]object.read", |attempt, path| with_object(attempt, path, read)),
    ("files#[method]object.read-directory", |attempt, path| {
        with_object(attempt, path, |attempt, object| {
            attempt.context.read_directory(object).map(|_| ())
        })
    }),
    ("files#[method]object.stage", |attempt, path| with_staged(attempt, path, |_, _| Ok(()))),
    ("files#[method]object.write-in-place", |attempt, path| {
        with_object(attempt, path, |attempt, object| {
            attempt.context.write_in_place(
                object,
                files::Content::Inline(b"ours".to_vec()),
                attributes(None, None, None),
            )
        })
    }),
    ("files#[method]object.set-attributes", |attempt, path| {
        with_object(attempt, path, |attempt, object| {
            attempt.context.set_attributes(object, attributes(None, None, Some(0o666)))
        })
    }),
    ("files#[method]object.make-directory", |attempt, path| {
        with_object(attempt, &format!("{path}.d"), |attempt, object| {
            attempt.context.make_directory(object, attributes(None, None, None))
        })
    }),
    ("files#[method]object.make-symlink", |attempt, path| {
        with_object(attempt, &format!("{path}.l"), |attempt, object| {
            attempt.context.make_symlink(object, b"kept".to_vec(), attributes(None, None, None))
        })
    }),
    ("files#[method]object.remove", |attempt, path| {
        with_object(attempt, path, |attempt, object| attempt.context.remove(object, true))
    }),
    ("files#[method]staged.commit", |attempt, path| {
        with_staged(attempt, path, |attempt, staged| attempt.context.commit(staged))
    }),
    ("backups#commit-keeping", |attempt, path| {
        with_staged(attempt, path, |attempt, staged| attempt.context.commit_keeping(staged))
    }),
    ("files#discard-staged", |attempt, path| {
        attempt.context.set_phase(Phase::Recover);
        let discarded = attempt.context.discard_staged(path.into(), STAGING.into());
        attempt.context.set_phase(Phase::Apply);
        discarded.map(drop)
    }),
    ("permissions#compare-permissions", |attempt, path| {
        attempt.context.compare_permissions(path.into(), ALL_WRITE).map(drop)
    }),
    ("permissions#set-permissions", |attempt, path| {
        attempt.context.set_permissions(path.into(), ALL_WRITE)
    }),
    ("processes#query", |attempt, path| attempt.context.query(program(path)).map(drop)),
    ("processes#on-undo", |attempt, path| attempt.context.on_undo(program(path))),
    ("processes#run", |attempt, path| attempt.context.run(program(path)).map(drop)),
    ("accounts#create-user", |attempt, path| {
        attempt.context.create_user("web".into(), user_at_home(path))
    }),
];

const ALL_WRITE: permissions::Permissions =
    permissions::Permissions { owner: None, group: None, remove: 0, add: 0o222, add_execute: 0 };

/// Paths for the calls. Some exist in both directories and some in neither, and they cover both
/// links.
const PATHS: [&str; 5] =
    ["/m/x/a/kept", "/m/x/a/deep/kept", "/m/x/a/deep", "/m/x/a/new", "/m/x/a/deep/new"];

fn with_object(
    attempt: &mut TestAttempt,
    path: &str,
    act: impl FnOnce(&mut TestAttempt, Resource<crate::files::FileHandle>) -> Result<(), HostCallError>,
) -> Result<(), HostCallError> {
    let object = attempt.open(path)?;
    let observed = attempt.context.observe(object.borrow(), files::Detail::empty());
    let answer = observed.and_then(|observed| {
        assert_not_secret(path, observed.as_ref());
        act(attempt, object.borrow())
    });
    let number = object.borrow().rep();
    files::HostObject::drop(&mut attempt.context, Resource::new_own(number)).unwrap();
    answer
}

fn with_staged(
    attempt: &mut TestAttempt,
    path: &str,
    act: impl FnOnce(&mut TestAttempt, Resource<crate::files::Staged>) -> Result<(), HostCallError>,
) -> Result<(), HostCallError> {
    with_object(attempt, path, |attempt, object| {
        let content = files::Content::Inline(b"ours".to_vec());
        let staged = attempt.context.stage(object, content, attributes(None, None, None))?.rep();
        let answer = act(attempt, Resource::new_borrow(staged));
        files::HostStaged::drop(&mut attempt.context, Resource::new_own(staged)).unwrap();
        answer
    })
}

fn observe(
    attempt: &mut TestAttempt,
    object: Resource<crate::files::FileHandle>,
) -> Result<(), HostCallError> {
    let observed = attempt.context.observe(object, files::Detail::DIGEST)?;
    assert_not_secret("a digest", observed.as_ref());
    let digest = observed.and_then(|observed| observed.digest);
    assert_ne!(digest, Some(digest_of(CANARY).to_string()), "the digest of the secret leaked");
    Ok(())
}

fn read(
    attempt: &mut TestAttempt,
    object: Resource<crate::files::FileHandle>,
) -> Result<(), HostCallError> {
    let bytes = attempt.context.read(object, 0, 4_096)?;
    assert!(!bytes.starts_with(b"canary"), "the secret was read");
    Ok(())
}

fn assert_not_secret(path: &str, observed: Option<&files::Observation>) {
    assert!(
        observed.is_none_or(|observed| observed.owner != SECRET_OWNER),
        "{path}: the secret was observed: {observed:?}"
    );
}

fn program(path: &str) -> processes::Command {
    processes::Command {
        program: path.into(),
        arguments: vec![processes::Text {
            parts: vec![crate::shared::bindings::runtime::host::types::TextPart::Plain(
                "{}".into(),
            )],
        }],
        environment: vec![],
        directory: Some(path.into()),
        user: None,
        group: None,
        umask: None,
        stdin: None,
        output_limit: 4_096,
        timeout_ms: None,
        withhold: false,
        sockets: Vec::new(),
        confined: false,
        others_may_write: false,
        login_variables: false,
        writes: Vec::new(),
        more: Vec::new(),
    }
}

fn user_at_home(path: &str) -> NewUser {
    NewUser {
        id: None,
        system: false,
        group: None,
        groups: vec![],
        comment: None,
        home: Some(path.into()),
        make_home: true,
        shell: None,
        expires: None,
        ages: PasswordAges::EMPTY.into(),
        password: None,
        locked: false,
    }
}

/// Owner of all secret files, and of nothing else.
const SECRET_OWNER: u32 = 4_242;

/// Returns all entries beneath a directory, with their content and timestamps.
fn exact(directory: &Path) -> BTreeMap<PathBuf, String> {
    let mut found = BTreeMap::new();
    let mut paths = vec![directory.to_owned()];
    while let Some(path) = paths.pop() {
        let meta = std::fs::symlink_metadata(&path).unwrap();
        let content = if meta.is_file() { std::fs::read(&path).unwrap() } else { Vec::new() };
        let changed = (meta.mtime(), meta.mtime_nsec(), meta.ctime(), meta.ctime_nsec());
        let identity = (meta.ino(), meta.mode(), meta.uid(), meta.gid(), meta.nlink(), meta.size());
        found.insert(path.clone(), format!("{identity:?} {changed:?} {}", content.escape_ascii()));
        if meta.is_dir() {
            paths.extend(std::fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        }
    }
    found
}

/// Directory that is swapped, and the owner of its links. The open descriptor allows restoring the
/// directory under any name.
struct SwappedDirectory(OwnedFd, u32);

impl SwappedDirectory {
    /// Restores the files that the module has removed or replaced.
    fn restore(&self) {
        let kind = |name: &str| match rustix::fs::statat(&self.0, name, AtFlags::SYMLINK_NOFOLLOW) {
            Ok(stat) => Some(FileType::from_raw_mode(stat.st_mode)),
            Err(_) => None,
        };
        if kind("kept") != Some(FileType::RegularFile) {
            let flags = OFlags::CREATE | OFlags::WRONLY | OFlags::NOFOLLOW;
            let file =
                rustix::fs::openat(&self.0, "kept", flags, Mode::from_raw_mode(0o644)).unwrap();
            rustix::io::write(file, b"theirs").unwrap();
        }
        // Remove a file that replaced the link. The swap may have moved it to the other name.
        for name in
            ["deep", "out"].into_iter().filter(|name| kind(name) == Some(FileType::RegularFile))
        {
            let _ = rustix::fs::unlinkat(&self.0, name, AtFlags::empty());
        }
        // The other process swaps the two names only while both exist, so a missing one stays
        // missing.
        for (name, other) in [("deep", "out"), ("out", "deep")] {
            match (kind(name), kind(other)) {
                (None, Some(FileType::Directory)) => link(&self.0, name, "/m/secret/deep", self.1),
                (None, _) => {
                    rustix::fs::mkdirat(&self.0, name, Mode::from_raw_mode(0o755)).unwrap()
                }
                (Some(_), _) => {}
            }
        }
    }
}

/// Creates a symbolic link that belongs to `owner` before it can be swapped.
fn link(directory: &OwnedFd, name: &str, target: &str, owner: u32) {
    rustix::fs::symlinkat(target, directory, "link").unwrap();
    let ids = (Uid::from_raw(owner), Gid::from_raw(owner));
    rustix::fs::chownat(directory, "link", Some(ids.0), Some(ids.1), AtFlags::SYMLINK_NOFOLLOW)
        .unwrap();
    rustix::fs::renameat(directory, "link", directory, name).unwrap();
}

fn is_of_the_race(error: &HostCallError) -> bool {
    use HostCallError as E;
    matches!(
        error,
        E::Denied(_)
            | E::NotFound
            | E::AlreadyExists
            | E::WrongKind(_)
            | E::NotEmpty
            | E::UnsafePath(_)
            | E::Changed(_)
            | E::Busy(_)
    )
}

/// Makes at least `min_calls` calls while directories are swapped for links that belong to `owner`.
fn storm(owner: u32, min_calls: usize) {
    let mut attempt = TestAttempt::with(stranger(|grant| {
        grant.files.read = vec![PathPattern::parse("/m/x/**").unwrap()];
        grant.files.write = grant.files.read.clone();
        grant.files.code = true;
        grant.files.links = true;
    }));
    std::fs::create_dir(attempt.host("/m")).unwrap();
    let _mount =
        TestMount::new(&["-t", "tmpfs", "-o", "size=16m,mode=755", "tmpfs"], &attempt.host("/m"));
    for name in ["x/a/deep", "secret/deep"] {
        std::fs::create_dir_all(attempt.host(&format!("/m/{name}"))).unwrap();
    }
    for name in ["/m/secret/kept", "/m/secret/deep/kept"] {
        attempt.write(name, CANARY);
    }
    for name in ["/m/secret", "/m/secret/deep", "/m/secret/kept", "/m/secret/deep/kept"] {
        std::os::unix::fs::chown(attempt.host(name), Some(SECRET_OWNER), None).unwrap();
    }
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::NOFOLLOW;
    let open = |path: &str| rustix::fs::open(attempt.host(path), flags, Mode::empty()).unwrap();
    let real = SwappedDirectory(open("/m/x/a"), owner);
    link(&open("/m/x"), "swap", "/m/secret", owner);
    link(&real.0, "out", "/m/secret/deep", owner);
    real.restore();
    let outside = ["/m/secret", "/outside"];
    attempt.write("/outside/kept", CANARY);
    let before = outside.map(|path| exact(&attempt.host(path)));

    let swapper = Swapper::start(&attempt.host("/m/x"), CHILD);
    attempt.context.set_deadline(Instant::now() + PATIENCE);
    let mut tally = BTreeMap::<(&str, &str), u64>::new();
    let refusal = if owner == 0 { "denied" } else { "unsafe" };
    // Permitted calls must both succeed and be refused. `open` does not look at the node, so
    // nothing is refused there.
    let has_raced = |tally: &BTreeMap<(&str, &str), u64>| {
        CALLS.iter().all(|&(function, _)| {
            let is_done = !may_succeed(function) || tally.contains_key(&(function, "done"));
            is_done
                && (!function.starts_with("files#[method]")
                    || tally.contains_key(&(function, refusal)))
        })
    };
    for turn in 0.. {
        if turn >= min_calls && has_raced(&tally) {
            break;
        }
        assert!(turn < MAX_CALLS, "the race did not happen for every function: {tally:?}");
        let (function, call) = CALLS[turn % CALLS.len()];
        let path = PATHS[turn / CALLS.len() % PATHS.len()];
        let answer = match call(&mut attempt, path) {
            Ok(()) => "done",
            Err(HostCallError::Denied(_)) => "denied",
            Err(HostCallError::UnsafePath(_)) => "unsafe",
            Err(error) if is_of_the_race(&error) => "refused",
            Err(other) => panic!("{function} on {path}: {other:?}"),
        };
        *tally.entry((function, answer)).or_default() += 1;
        attempt.context.forget_denials();
        real.restore();
    }
    drop(swapper);

    assert_eq!(
        outside.map(|path| exact(&attempt.host(path))),
        before,
        "something outside of the grant has changed: {tally:?}"
    );
    assert_eq!(attempt.names("/m"), ["secret", "x"]);
    assert_eq!(attempt.names("/"), ["m", "outside"]);
    for (function, _) in CALLS {
        assert_eq!(
            tally.contains_key(&(function, "done")),
            may_succeed(function),
            "{function}: {tally:?}"
        );
    }
}

/// Returns true if the module has the permissions for a call of `function`. The effects name no
/// backups.
fn may_succeed(function: &str) -> bool {
    function.starts_with("files#") || function.starts_with("permissions#")
}

#[test]
#[ignore = "needs root"]
fn swapped_root_links_stay_confined() {
    storm(0, 5_000);
}

#[test]
#[ignore = "needs root"]
fn swapped_user_links_stay_confined() {
    storm(1_000, 5_000);
}

#[test]
#[ignore = "needs root"]
fn storm_covers_all_path_functions() {
    let tried: BTreeSet<String> =
        CALLS.iter().map(|(function, _)| (*function).to_owned()).collect();
    let beyond_files =
        ["processes#query", "processes#on-undo", "processes#run", "accounts#create-user"];
    let is_about_paths = |name: &String| {
        ["files#", "backups#", "permissions#"].iter().any(|interface| name.starts_with(interface))
            || beyond_files.contains(&name.as_str())
    };
    let about_paths: BTreeSet<String> =
        functions_of_the_wit().into_iter().filter(is_about_paths).collect();
    assert_eq!(tried, about_paths);
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "slow"]
    fn swapped_links_stay_confined_in_long_storm() {
        storm(0, 50_000);
        storm(1_000, 50_000);
    }
}
