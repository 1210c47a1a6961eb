//! Tests of the state under difficult conditions: concurrent runs, other roots, other formats,
//! damaged files, full and read-only disks, unsafe directories.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use private_directory::DirectoryError;
use runtime_model::digest::ComponentDigest;
use runtime_model::report::Summary;
use rusqlite::Connection;
use rusqlite::config::DbConfig;

use super::tests::{begin, location, name};
use super::*;
use crate::journal::entry::{IntentAction, IntentOperation, NewIntent, Settlement};
use crate::journal::status::IntentOutcome;
use crate::journal::{Journal, JournalError};

const HOLD: &str = "RUNTIME_TEST_HOLD_LOCK";

/// Returns the names, types, permissions, times and contents of everything in a directory.
pub(crate) fn look_at(directory: &Path) -> BTreeMap<PathBuf, (u32, u64, i64, i64, Vec<u8>)> {
    let mut entries = BTreeMap::new();
    let mut pending = vec![directory.to_path_buf()];
    while let Some(path) = pending.pop() {
        let metadata = std::fs::symlink_metadata(&path).unwrap();
        let content = if metadata.is_file() { std::fs::read(&path).unwrap() } else { Vec::new() };
        if metadata.is_dir() {
            pending.extend(std::fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        }
        entries.insert(
            path,
            (metadata.mode(), metadata.ino(), metadata.mtime(), metadata.mtime_nsec(), content),
        );
    }
    entries
}

/// Leaves the state as a lost run does, with a write-ahead log.
fn simulate_crash(store: Store) {
    store.view.connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true).unwrap();
    drop(store);
}

fn scratch() -> tempfile::TempDir {
    tempfile::tempdir().unwrap()
}

fn expect_error(result: Result<impl std::fmt::Debug, StoreError>) -> StoreError {
    result.expect_err("it must be refused")
}

/// Holds the lock until the parent process closes the pipe. The next test starts this one as a
/// child. Without a parent, it checks that dropping the store releases the lock.
#[test]
fn a_run_that_holds_the_lock() {
    let Some(base) = std::env::var_os(HOLD) else {
        let base = tempfile::tempdir().unwrap();
        drop(Store::open(&location(base.path())).unwrap());
        drop(Store::open(&location(base.path())).expect("the lock is free again"));
        return;
    };
    let _store = Store::open(&location(Path::new(&base))).unwrap();
    println!("held");
    // Blocks until the parent closes the pipe, or kills this process.
    std::io::stdin().read_to_end(&mut Vec::new()).unwrap();
}

#[test]
fn lock_error_names_holding_process() {
    let base = tempfile::tempdir().unwrap();
    let location = location(base.path());
    let mut holder = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "hazard_tests::a_run_that_holds_the_lock", "--nocapture"])
        .env(HOLD, base.path())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = std::io::BufRead::lines(std::io::BufReader::new(holder.stdout.take().unwrap()));
    assert!(lines.any(|line| line.unwrap().contains("held")), "the child takes the lock");
    for error in [
        expect_error(Store::open(&location)),
        expect_error(StateSnapshot::open(&location, scratch().path())),
    ] {
        assert!(error.is_locked());
        let StoreError::Locked { pid, .. } = error else {
            panic!("it must say that it is locked: {error}")
        };
        assert_eq!(pid, Some(holder.id()));
    }
    holder.kill().unwrap();
    Store::open(&location).expect("the next run waits until the killed process ends");
    holder.wait().unwrap();
}

#[test]
fn snapshots_share_lock_and_block_store() {
    let base = tempfile::tempdir().unwrap();
    let location = location(base.path());
    drop(Store::open(&location).unwrap());
    let scratch = scratch();
    let one = StateSnapshot::open(&location, scratch.path()).unwrap();
    let two = StateSnapshot::open(&location, scratch.path()).unwrap();
    assert!(expect_error(Store::open(&location)).is_locked());
    drop((one, two));
    Store::open(&location).unwrap();
}

#[test]
fn snapshot_of_missing_state_creates_nothing() {
    let base = tempfile::tempdir().unwrap();
    let location = location(base.path());
    let before = look_at(base.path());
    let snapshot = StateSnapshot::open(&location, scratch().path()).unwrap();
    assert_eq!(snapshot.view().open_work().unwrap(), OpenWork { intents: 0, obligations: 0 });
    assert_eq!(snapshot.view().recorded_of(&name("site")).unwrap(), BTreeMap::new());
    assert_eq!(look_at(base.path()), before);
    std::fs::create_dir(&location.directory).unwrap();
    let before = look_at(base.path());
    assert_eq!(
        StateSnapshot::open(&location, scratch().path()).unwrap().view().runs(None, 9).unwrap(),
        []
    );
    assert_eq!(look_at(base.path()), before);
}

#[test]
fn snapshot_leaves_directory_unchanged() {
    let base = tempfile::tempdir().unwrap();
    let location =
        StateLocation { directory: base.path().join("state ?#%41"), ..location(base.path()) };
    let scratch = scratch();
    for is_lost in [false, true] {
        let mut store = Store::open(&location).unwrap();
        let run = begin(&mut store, "site");
        store.put_report(&run, r#"{"n":1}"#, &Summary::default()).unwrap();
        if is_lost {
            simulate_crash(store)
        } else {
            drop(store)
        }
        assert_eq!(location.directory.join("state.db-wal").exists(), is_lost);
        let before = look_at(base.path());
        let snapshot = StateSnapshot::open(&location, scratch.path()).unwrap();
        assert_eq!(
            snapshot.view().report(&run).unwrap().as_deref(),
            Some(r#"{"n":1}"#),
            "the newest commit is seen"
        );
        assert!(
            snapshot.view().raw("DELETE FROM reports").is_err(),
            "a snapshot cannot be written"
        );
        assert_eq!(std::fs::read_dir(scratch.path()).unwrap().count(), 0, "a copy has no name");
        drop(snapshot);
        assert_eq!(look_at(base.path()), before);
    }
}

#[test]
fn snapshot_rejects_scratch_inside_root() {
    let base = tempfile::tempdir().unwrap();
    let location = location(base.path());
    simulate_crash(Store::open(&location).unwrap());
    let inside = location.root.join("tmp");
    std::fs::create_dir(&inside).unwrap();
    for scratch in [&inside, &location.directory] {
        let before = look_at(base.path());
        assert!(matches!(
            expect_error(StateSnapshot::open(&location, scratch)),
            StoreError::ScratchInside { .. }
        ));
        assert_eq!(look_at(base.path()), before);
    }
}

#[test]
fn open_rejects_other_root() {
    let base = tempfile::tempdir().unwrap();
    let location = location(base.path());
    drop(Store::open(&location).unwrap());
    let other = StateLocation { root: base.path().join("other"), ..location.clone() };
    std::fs::create_dir(&other.root).unwrap();
    let error = expect_error(Store::open(&other));
    assert!(matches!(error, StoreError::OtherRoot { .. }), "{error}");
    assert!(
        error.to_string().contains(location.root.to_str().unwrap()),
        "it names the recorded root: {error}"
    );
    assert!(matches!(
        expect_error(StateSnapshot::open(&other, scratch().path())),
        StoreError::OtherRoot { .. }
    ));

    let through_link = StateLocation { root: base.path().join("link"), ..location.clone() };
    symlink(&location.root, &through_link.root).unwrap();
    Store::open(&through_link).expect("the same root by another name");

    // Keep the old directory, so that the new one cannot get its inode.
    std::fs::rename(&location.root, base.path().join("aside")).unwrap();
    std::fs::create_dir(&location.root).unwrap();
    assert!(matches!(expect_error(Store::open(&location)), StoreError::OtherRoot { .. }));
    let missing = StateLocation { root: base.path().join("missing"), ..location };
    assert!(matches!(
        expect_error(Store::open(&missing)),
        StoreError::Directory(DirectoryError::File { .. })
    ));
}

#[test]
fn open_rejects_other_format() {
    let base = tempfile::tempdir().unwrap();
    let location = location(base.path());
    let mut store = Store::open(&location).unwrap();
    let run = begin(&mut store, "site");
    let mut batch = store.batch().unwrap();
    batch.intend(&run, &intention("file.a", 10)).unwrap();
    batch.commit().unwrap();
    store.view.connection.pragma_update(None, "user_version", 11).unwrap();
    simulate_crash(store);
    let before = look_at(&location.directory);
    for error in [
        expect_error(Store::open(&location)),
        expect_error(StateSnapshot::open(&location, scratch().path())),
    ] {
        let text = error.to_string().replace(&*location.directory.to_string_lossy(), "STATE");
        insta::allow_duplicates! {
            insta::assert_snapshot!(text, @"the state in `STATE` has format 11, but this program writes format 10, and cannot read it; it has 1 open changes and 0 pending refreshes");
            insta::assert_snapshot!(error.hint().unwrap(), @"a newer version of `runtime` has written the state: upgrade this program, or see `runtime help upgrades`");
        }
    }
    assert_eq!(look_at(&location.directory), before);
}

#[test]
fn open_rejects_damaged_and_foreign_files() {
    let base = tempfile::tempdir().unwrap();
    let location = location(base.path());
    let mut store = Store::open(&location).unwrap();
    begin(&mut store, "site");
    drop(store);
    let path = location.directory.join("state.db");
    let whole = std::fs::read(&path).unwrap();
    let damage: [(&str, Vec<u8>); 5] = [
        ("no database at all", b"this is not a database, it is a letter to my aunt".repeat(100)),
        ("header gone", [&[0; 100], &whole[100..]].concat()),
        ("cut short", whole[..whole.len() / 2].to_vec()),
        ("a page overwritten", [&whole[..4096], &[0xff; 4096], &whole[8192..]].concat()),
        (
            "one byte of the tables' text",
            replaced(&whole, b"CREATE TABLE claims", b"CREATE TABLE klaims"),
        ),
    ];
    for (what, bytes) in damage {
        std::fs::write(&path, &bytes).unwrap();
        for error in [
            expect_error(Store::open(&location)),
            expect_error(StateSnapshot::open(&location, scratch().path())),
        ] {
            assert!(matches!(error, StoreError::Damaged { .. }), "{what}: {error}");
            assert!(error.hint().is_some());
        }
        assert_eq!(std::fs::read(&path).unwrap(), bytes, "{what}: it is left as it is");
    }
    std::fs::remove_file(&path).unwrap();
    Connection::open(&path).unwrap().execute_batch("CREATE TABLE recipes (name TEXT)").unwrap();
    assert!(matches!(expect_error(Store::open(&location)), StoreError::Foreign { .. }));
    assert!(matches!(
        expect_error(StateSnapshot::open(&location, scratch().path())),
        StoreError::Foreign { .. }
    ));
}

fn replaced(bytes: &[u8], old: &[u8], new: &[u8]) -> Vec<u8> {
    let at = bytes.windows(old.len()).position(|window| window == old).expect("it is in there");
    [&bytes[..at], new, &bytes[at + old.len()..]].concat()
}

#[test]
fn every_commit_waits_for_the_disk() {
    let base = tempfile::tempdir().unwrap();
    let location = location(base.path());
    for what in ["created", "opened again"] {
        let store = Store::open(&location).unwrap();
        let setting = |pragma| {
            store
                .view
                .connection
                .pragma_query_value(None, pragma, |row| row.get::<_, rusqlite::types::Value>(0))
                .unwrap()
        };
        assert_eq!(setting("synchronous"), rusqlite::types::Value::Integer(2), "{what}");
        assert_eq!(setting("journal_mode"), rusqlite::types::Value::Text("wal".into()), "{what}");
        assert_eq!(setting("foreign_keys"), rusqlite::types::Value::Integer(1), "{what}");
        let mut store = store;
        begin(&mut store, "site");
        assert!(
            !location.directory.join("state.db-shm").exists(),
            "{what}: no file that a reader would have to write"
        );
    }
}

#[test]
fn open_completes_interrupted_creation() {
    let base = tempfile::tempdir().unwrap();
    let location = location(base.path());
    std::fs::create_dir(&location.directory).unwrap();
    std::fs::write(location.directory.join("lock"), "").unwrap();
    std::fs::write(location.directory.join("state.db"), "").unwrap();
    assert_eq!(
        StateSnapshot::open(&location, scratch().path()).unwrap().view().runs(None, 9).unwrap(),
        []
    );
    begin(&mut Store::open(&location).unwrap(), "site");
    std::fs::remove_file(location.directory.join("lock")).unwrap();
    assert!(matches!(
        expect_error(StateSnapshot::open(&location, scratch().path())),
        StoreError::LockFileMissing { .. }
    ));
    assert_eq!(Store::open(&location).unwrap().view().runs(None, 9).unwrap().len(), 1);
}

#[test]
fn missing_files_are_reported() {
    let base = tempfile::tempdir().unwrap();
    let location = location(base.path());
    begin(&mut Store::open(&location).unwrap(), "site");
    let file = |name: &str| location.directory.join(name);
    assert!(!file("running").exists(), "the log is gone, too");
    let is_missing = |name: &str| {
        let errors = [
            expect_error(Store::open(&location)),
            expect_error(StateSnapshot::open(&location, scratch().path())),
        ];
        errors
            .iter()
            .all(|error| matches!(error, StoreError::Missing { path } if *path == file(name)))
    };
    std::fs::write(file("running"), "").unwrap();
    assert!(is_missing("state.db-wal"), "a lost run needs its log");
    std::fs::remove_file(file("running")).unwrap();
    std::fs::remove_file(file("state.db")).unwrap();
    assert!(is_missing("state.db"));
}

#[test]
fn open_requires_private_directory() {
    let base = tempfile::tempdir().unwrap();
    let deep = StateLocation { directory: base.path().join("a/b/state"), ..location(base.path()) };
    drop(Store::open(&deep).unwrap());
    let mode = |path: &Path| std::fs::metadata(path).unwrap().mode() & 0o777;
    assert_eq!((mode(&base.path().join("a")), mode(&deep.directory)), (0o700, 0o700));
    assert_eq!(
        (mode(&deep.directory.join("state.db")), mode(&deep.directory.join("lock"))),
        (0o600, 0o600)
    );

    let set = |path: &Path, mode| {
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap()
    };
    let problem = |location: &StateLocation| match expect_error(Store::open(location)) {
        StoreError::Directory(DirectoryError::Unsafe { path, problem, .. }) => (path, problem),
        other => panic!("it must be unsafe, not {other}"),
    };
    for mode in [0o770, 0o707, 0o1777] {
        set(&deep.directory, mode);
        assert_eq!(
            problem(&deep),
            (deep.directory.clone(), "can be written by other users".into()),
            "{mode:o}"
        );
    }
    set(&deep.directory, 0o755);
    set(&base.path().join("a"), 0o777);
    assert_eq!(problem(&deep).0, base.path().join("a"));
    set(&base.path().join("a"), 0o1777);
    Store::open(&deep).expect("in a directory with the sticky bit nobody can touch what is ours");
    set(&deep.directory.join("state.db"), 0o666);
    assert_eq!(problem(&deep).0, deep.directory.join("state.db"));
    set(&deep.directory.join("state.db"), 0o600);
    std::fs::hard_link(deep.directory.join("state.db"), base.path().join("second")).unwrap();
    assert_eq!(problem(&deep).1, "has several hard links");
}

/// A temporary file system, mounted for one test.
struct Mount(tempfile::TempDir);

impl Mount {
    fn tmpfs(size: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self::run(
            "mount",
            &["-t", "tmpfs", "-o", &format!("size={size},mode=0700"), "tmpfs"],
            directory.path(),
        );
        Self(directory)
    }

    fn make_read_only(&self) {
        Self::run("mount", &["-o", "remount,ro"], self.path());
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    fn run(program: &str, arguments: &[&str], at: &Path) {
        let status = Command::new(program).args(arguments).arg(at).status().unwrap();
        assert!(
            status.success(),
            "`{program}` must work here: this test needs root and the right to mount"
        );
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(self.path()).status();
    }
}

pub(super) fn intention(resource: &str, size: usize) -> NewIntent {
    NewIntent {
        owner: name("site"),
        resource: resource.parse().unwrap(),
        component: ComponentDigest::of(b"c"),
        schema_version: 1,
        desired: "x".repeat(size),
        operation: IntentOperation::Converge(IntentAction::Update),
        subscribers: Vec::new(),
        cgroup: None,
    }
}

fn fill(directory: &Path) -> PathBuf {
    let path = directory.join("ballast");
    let mut file = std::fs::File::create(&path).unwrap();
    while file.write_all(&[7; 4096]).is_ok() {}
    path
}

mod root {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn full_disk_loses_no_settlement() {
        let (base, mount) = (tempfile::tempdir().unwrap(), Mount::tmpfs("2m"));
        let location =
            StateLocation { directory: mount.path().join("state"), ..location(base.path()) };
        let mut store = Store::open(&location).unwrap();
        let run = begin(&mut store, "site");
        let journal = Journal::start(store, run).unwrap();
        let handle = journal.handle();
        let token = handle.intend_blocking(intention("file.before", 10)).unwrap();
        let ballast = fill(mount.path());

        let Err(JournalError::Store(error)) =
            handle.intend_blocking(intention("file.too_big", 100_000))
        else {
            panic!("there is no space for it")
        };
        assert!(matches!(*error, StoreError::Full { .. }), "{error}");
        let detail = Some("y".repeat(100_000));
        handle
            .settle(
                token,
                Settlement {
                    ending: IntentOutcome::Done,
                    record: None,
                    detail,
                    closes: Vec::new(),
                },
            )
            .unwrap();
        let Err(JournalError::Store(error)) = handle.flush_blocking() else {
            panic!("there is no space for it")
        };
        assert!(error.to_string().contains("no space left"), "{error}");

        std::fs::remove_file(ballast).unwrap();
        handle.flush_blocking().expect("what was settled is still there to be written");
        let store = journal.finish().unwrap();
        assert_eq!(store.view().open_work().unwrap().intents, 0);
        assert_eq!(store.view().all_intents().len(), 1, "the refused intent has left nothing");
        drop(store);
        assert_eq!(Store::open(&location).unwrap().view().all_intents().len(), 1);
    }

    #[test]
    #[ignore = "needs root"]
    fn open_rejects_paths_of_other_users() {
        let base = tempfile::tempdir().unwrap();
        let theirs = base.path().join("theirs");
        std::fs::create_dir(&theirs).unwrap();
        std::os::unix::fs::chown(&theirs, Some(12345), None)
            .expect("this test must be run as root");
        let location = StateLocation { directory: theirs.join("state"), ..location(base.path()) };
        let error = expect_error(Store::open(&location));
        assert!(
            matches!(&error, StoreError::Directory(DirectoryError::Unsafe { path, problem, .. }) if *path == theirs && problem == "belongs to user id 12345"),
            "{error}"
        );
        assert_eq!(std::fs::read_dir(&theirs).unwrap().count(), 0, "nothing is created there");

        let link = base.path().join("link");
        symlink(base.path(), &link).unwrap();
        let through = StateLocation { directory: link.join("state"), ..location.clone() };
        drop(Store::open(&through).expect("a link of our own is followed"));
        assert!(base.path().join("state/state.db").exists());
        std::os::unix::fs::lchown(&link, Some(12345), None).unwrap();
        assert!(
            matches!(expect_error(Store::open(&through)), StoreError::Directory(DirectoryError::Unsafe { path, .. }) if path == link)
        );
        std::os::unix::fs::lchown(&link, Some(0), None).unwrap();
        std::fs::remove_file(&link).unwrap();
        symlink(&link, &link).unwrap();
        assert!(
            matches!(
                expect_error(Store::open(&through)),
                StoreError::Directory(DirectoryError::Unsafe { .. })
            ),
            "a link to itself leads nowhere"
        );
    }

    #[test]
    #[ignore = "needs root"]
    fn open_reports_full_disk() {
        let (base, mount) = (tempfile::tempdir().unwrap(), Mount::tmpfs("64k"));
        let location =
            StateLocation { directory: mount.path().join("state"), ..location(base.path()) };
        let ballast = fill(mount.path());
        let error = expect_error(Store::open(&location));
        let text = format!("{error} {:?}", std::error::Error::source(&error));
        assert!(
            text.contains("no space") || text.contains("No space") || text.contains("StorageFull"),
            "{text}"
        );
        std::fs::remove_file(ballast).unwrap();
        drop(mount);
    }

    #[test]
    #[ignore = "needs root"]
    fn read_only_state_allows_only_snapshots() {
        let (base, mount) = (tempfile::tempdir().unwrap(), Mount::tmpfs("4m"));
        let location =
            StateLocation { directory: mount.path().join("state"), ..location(base.path()) };
        let absent = StateLocation { directory: mount.path().join("absent"), ..location.clone() };
        let scratch = scratch();
        for is_lost in [false, true] {
            let mut store = Store::open(&location).unwrap();
            begin(&mut store, "site");
            if is_lost {
                simulate_crash(store)
            } else {
                drop(store)
            }
            mount.make_read_only();
            let snapshot = StateSnapshot::open(&location, scratch.path()).unwrap();
            assert_eq!(snapshot.view().runs(None, 9).unwrap().len(), 1 + usize::from(is_lost));
            let error = expect_error(Store::open(&location));
            assert!(
                matches!(
                    error,
                    StoreError::Directory(DirectoryError::File { .. })
                        | StoreError::NotWritable { .. }
                ),
                "{error:?}"
            );
            assert!(matches!(
                expect_error(Store::open(&absent)),
                StoreError::Directory(DirectoryError::File { doing: "create the directory", .. })
            ));
            drop(snapshot);
            Mount::run("mount", &["-o", "remount,rw"], mount.path());
        }
    }
}
