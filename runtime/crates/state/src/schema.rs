//! Identity of a state database: its tables, format version and root.

use std::fs::File;
use std::io::Read as _;
use std::ops::Range;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use private_directory::{DirectoryError, show};
use rusqlite::{Connection, OptionalExtension as _, TransactionBehavior, params};
use rustix::fs::{Mode, OFlags};
use sha2::{Digest as _, Sha256};

use super::error::{StoreError, database};

/// Format of `schema.sql`, and of the first release.
const FIRST_FORMAT: u32 = 7;

/// The SQL that leads from each format to the next. A new database takes these steps too, so all databases of one
/// format have the same tables. Never edit a step that was released.
const MIGRATIONS: &[&str] =
    &[include_str!("format-8.sql"), include_str!("format-9.sql"), include_str!("format-10.sql")];

/// State format that this program writes. It also reads all earlier formats, from the first release on.
pub const FORMAT_VERSION: u32 = FIRST_FORMAT + MIGRATIONS.len() as u32;

/// SQLite's `application_id` of a state database: `rnst`.
const APPLICATION_ID: i64 = 0x726e_7374;

const SCHEMA_SQL: &str = include_str!("schema.sql");

/// Identity of the root that a state directory describes.
///
/// A state directory inside its root belongs to that root, wherever it is mounted. Otherwise, the
/// root is identified by its canonical path and its inode, so a directory that was removed and
/// created again is another root. `/` is identified by its path alone. The device is stored for
/// messages only, since its number may change with every mount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RootIdentity {
    pub(super) path: PathBuf,
    pub(super) device: i64,
    pub(super) inode: i64,
    /// Path of the state directory in the root, if it lies there.
    inside: Option<PathBuf>,
    /// Digest of the machine ID.
    pub(super) machine: Option<String>,
}

impl RootIdentity {
    pub(super) fn of(root: &Path) -> Result<Self, StoreError> {
        let failed =
            |source| DirectoryError::File { doing: "use the root", path: root.into(), source };
        let path = root.canonicalize().map_err(failed)?;
        let metadata = path.metadata().map_err(failed)?;
        if !metadata.is_dir() {
            return Err(failed(std::io::ErrorKind::NotADirectory.into()).into());
        }
        let machine = machine_id(&path).map(|id| hex::encode(Sha256::digest(id)));
        Ok(Self {
            path,
            device: metadata.dev().cast_signed(),
            inode: metadata.ino().cast_signed(),
            inside: None,
            machine,
        })
    }

    /// Adds the state directory, a canonical path.
    pub(super) fn with_state(self, directory: &Path) -> Self {
        Self { inside: directory.strip_prefix(&self.path).ok().map(Path::to_owned), ..self }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    fn is_same_root(&self, other: &Self) -> bool {
        let is_moved = self.inside.is_some() && self.inside == other.inside;
        is_moved
            || self.path == other.path && (self.inode == other.inode || self.path == Path::new("/"))
    }

    fn describe(&self) -> String {
        format!("`{}` (device {}, inode {})", show(&self.path), self.device, self.inode)
    }
}

/// Returns the machine ID of the system at `root`. Reads only a regular file, as the root may be a
/// hostile image.
fn machine_id(root: &Path) -> Option<String> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file =
        File::from(rustix::fs::open(root.join("etc/machine-id"), flags, Mode::empty()).ok()?);
    let mut id = String::new();
    let is_file = file.metadata().ok()?.is_file();
    is_file.then(|| file.take(64).read_to_string(&mut id).ok())??;
    Some(id.trim().to_owned()).filter(|id| id.len() == 32)
}

/// Content of a database file.
pub(super) enum DatabaseContent {
    /// An empty database, without any commit.
    New,
    /// A state database of this format, which is [`FORMAT_VERSION`] or an earlier one.
    Ours(u32),
}

/// Identifies a database by its header and its number of tables.
pub(super) fn identify(
    connection: &Connection,
    directory: &Path,
    path: &Path,
) -> Result<DatabaseContent, StoreError> {
    let failed = database(path.into(), "read the format version");
    let number = |pragma| {
        connection.pragma_query_value(None, pragma, |row| row.get::<_, i64>(0)).map_err(&failed)
    };
    let application = number("application_id")?;
    let version = number("user_version")?;
    let tables: i64 = connection
        .query_row("SELECT count(*) FROM sqlite_schema", [], |row| row.get(0))
        .map_err(&failed)?;
    match (application, version, tables) {
        (0, 0, 0) => Ok(DatabaseContent::New),
        (APPLICATION_ID, version, _)
            if let Ok(format @ FIRST_FORMAT..=FORMAT_VERSION) = u32::try_from(version) =>
        {
            Ok(DatabaseContent::Ours(format))
        }
        (APPLICATION_ID, found, _) => Err(StoreError::OtherVersion {
            directory: directory.into(),
            found,
            supported: FORMAT_VERSION,
            open: open_work(connection),
        }),
        _ => Err(StoreError::Foreign { path: path.into() }),
    }
}

/// Counts the open work in a database of any format, since every format has this view. Returns
/// `None` if it cannot be read.
fn open_work(connection: &Connection) -> Option<(u64, u64)> {
    let read = |row: &rusqlite::Row<'_>| Ok((row.get::<_, i64>(0)?, row.get::<_, i64>(1)?));
    let (intents, obligations) =
        connection.query_row("SELECT intents, obligations FROM open_work", [], read).ok()?;
    Some((u64::try_from(intents).ok()?, u64::try_from(obligations).ok()?))
}

/// Turns a new database into the state database of `root`, in one commit.
pub(super) fn create(connection: &mut Connection, root: &RootIdentity) -> rusqlite::Result<()> {
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Exclusive)?;
    transaction.execute_batch(SCHEMA_SQL)?;
    transaction.execute(
        "INSERT INTO binding (only, root, device, inode, inside, machine, policy, id) \
         VALUES (1, ?1, ?2, ?3, ?4, ?5, 0, lower(hex(randomblob(16))))",
        params![
            root.path.as_os_str().as_bytes(),
            root.device,
            root.inode,
            root.inside.as_ref().map(|path| path.as_os_str().as_bytes()),
            root.machine
        ],
    )?;
    transaction.pragma_update(None, "application_id", APPLICATION_ID)?;
    migrate_tables(&transaction, FIRST_FORMAT..FORMAT_VERSION)?;
    transaction.commit()
}

/// Brings a database of an earlier format to [`FORMAT_VERSION`], in one commit.
pub(super) fn migrate(connection: &mut Connection, format: u32) -> rusqlite::Result<()> {
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Exclusive)?;
    migrate_tables(&transaction, format..FORMAT_VERSION)?;
    transaction.commit()
}

fn migrate_tables(connection: &Connection, formats: Range<u32>) -> rusqlite::Result<()> {
    for format in formats.clone() {
        connection.execute_batch(MIGRATIONS[(format - FIRST_FORMAT) as usize])?;
    }
    connection.pragma_update(None, "user_version", formats.end)
}

/// Returns an empty state of this format in memory, without a root.
pub(super) fn in_memory(format: u32) -> rusqlite::Result<Connection> {
    let connection = Connection::open_in_memory()?;
    connection.execute_batch(SCHEMA_SQL)?;
    migrate_tables(&connection, FIRST_FORMAT..format)?;
    Ok(connection)
}

/// Reads the whole database, and fails if a page is damaged.
pub(super) fn check_pages(connection: &Connection, path: &Path) -> Result<(), StoreError> {
    let found = connection.query_row("PRAGMA quick_check(1)", [], |row| row.get::<_, String>(0));
    match found.map_err(database(path.into(), "check the tables"))?.as_str() {
        "ok" => Ok(()),
        detail => Err(StoreError::Damaged {
            path: path.into(),
            detail: host_access::text::escape(detail),
        }),
    }
}

/// Checks that a database has the tables of its format, and describes `root`.
pub(super) fn verify(
    connection: &Connection,
    format: u32,
    directory: &Path,
    path: &Path,
    root: &RootIdentity,
) -> Result<(), StoreError> {
    let failed = database(path.into(), "check the tables");
    let damaged = |detail: &str| StoreError::Damaged {
        path: path.into(),
        detail: host_access::text::escape(detail),
    };
    let expected = in_memory(format).and_then(|expected| tables(&expected)).map_err(&failed)?;
    if tables(connection).map_err(&failed)? != expected {
        return Err(damaged("unexpected tables"));
    }
    let bound = bound_root(connection)
        .map_err(&failed)?
        .ok_or_else(|| damaged("the identity of the root is missing"))?;
    if bound.is_same_root(root) {
        return Ok(());
    }
    Err(StoreError::OtherRoot {
        directory: directory.into(),
        recorded: bound.describe(),
        requested: root.describe(),
    })
}

fn tables(connection: &Connection) -> rusqlite::Result<Vec<(String, String, Option<String>)>> {
    connection
        .prepare("SELECT type, name, sql FROM sqlite_schema ORDER BY type, name")?
        .query_map([], |row| Ok((row.get(0)?, row.get(1)?, row.get(2)?)))?
        .collect()
}

fn bound_root(connection: &Connection) -> rusqlite::Result<Option<RootIdentity>> {
    connection
        .query_row("SELECT root, device, inode, inside, machine FROM binding", [], |row| {
            let path = |bytes| PathBuf::from(std::ffi::OsString::from_vec(bytes));
            let inside: Option<Vec<u8>> = row.get(3)?;
            Ok(RootIdentity {
                path: path(row.get(0)?),
                device: row.get(1)?,
                inode: row.get(2)?,
                inside: inside.map(path),
                machine: row.get(4)?,
            })
        })
        .optional()
}
