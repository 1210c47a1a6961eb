//! Reads the database in a state directory, from a copy. docs/formats/state.md describes it.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use rusqlite::Connection;

/// An intent with its events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Intent {
    /// Number of the intent.
    pub intent: i64,
    /// Address of the resource, such as `file.motd`.
    pub resource: String,
    /// Current status.
    pub status: String,
    /// Names of its events, in order.
    pub events: Vec<String>,
}

/// A claim held by an owner.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordedClaim {
    /// Claimed path or other key.
    pub key: String,
    /// Name of the manifest that holds the claim.
    pub owner: String,
    /// Address of the resource.
    pub resource: String,
}

/// Contents of the state database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ledger {
    /// All intents, oldest first.
    pub intents: Vec<Intent>,
    /// All claims, sorted.
    pub claims: Vec<RecordedClaim>,
    /// Ending of each run, oldest first. `None` for a lost run.
    pub endings: Vec<Option<String>>,
    /// All refresh obligations, oldest first, such as `refreshable.b because of file.a: owed`.
    pub obligations: Vec<String>,
}

/// Events that settle an intent.
const SETTLED: [&str; 4] = ["done", "not_started", "recovered", "abandoned"];

impl Ledger {
    /// Reads the state in `directory` without changing it.
    ///
    /// # Panics
    /// If there is no state, or if it is damaged.
    #[track_caller]
    pub fn read(directory: &Path) -> Self {
        let copy = tempfile::tempdir().expect("a temporary directory can be made");
        for name in ["state.db", "state.db-wal"] {
            let from = directory.join(name);
            if from.exists() {
                fs::copy(&from, copy.path().join(name)).expect("the state can be copied");
            }
        }
        let database =
            Connection::open(copy.path().join("state.db")).expect("the state can be opened");
        let check: String = database
            .query_row("PRAGMA integrity_check", [], |row| row.get(0))
            .expect("it can be checked");
        assert_eq!(check, "ok", "the database must pass its integrity check");
        Self {
            intents: intents(&database),
            claims: claims(&database),
            endings: endings(&database),
            obligations: obligations(&database),
        }
    }

    /// Runs an SQL statement on the state in `directory`.
    ///
    /// # Panics
    /// If the statement fails.
    #[track_caller]
    pub fn edit(directory: &Path, statement: &str) {
        let database =
            Connection::open(directory.join("state.db")).expect("the state can be opened");
        database.execute_batch(statement).expect("the statement is valid");
    }

    /// Returns the intents that are not settled.
    pub fn open(&self) -> Vec<&Intent> {
        self.intents.iter().filter(|intent| !SETTLED.contains(&intent.status.as_str())).collect()
    }

    /// Checks that each intent began once, and was settled once by its last event.
    ///
    /// # Panics
    /// If this does not hold for an intent.
    #[track_caller]
    pub fn assert_settled(&self) {
        for intent in &self.intents {
            let settlements =
                intent.events.iter().filter(|event| SETTLED.contains(&event.as_str())).count();
            let begun = intent.events.iter().filter(|event| *event == "intended").count();
            assert_eq!((begun, settlements), (1, 1), "{intent:?}");
            assert_eq!(intent.events.last(), Some(&intent.status), "{intent:?}");
        }
    }

    /// Returns the claims of `owner`, as resource by key.
    pub fn claims_of(&self, owner: &str) -> BTreeMap<&str, &str> {
        let own = self.claims.iter().filter(|held| held.owner == owner);
        own.map(|held| (held.key.as_str(), held.resource.as_str())).collect()
    }
}

fn intents(database: &Connection) -> Vec<Intent> {
    let mut statement =
        database.prepare("SELECT intent, resource, status FROM intents ORDER BY intent").unwrap();
    let rows = statement.query_map([], |row| Ok((row.get(0)?, row.get(1)?, row.get(2)?))).unwrap();
    let rows: Vec<(i64, String, String)> = rows.collect::<Result<_, _>>().unwrap();
    let mut events =
        database.prepare("SELECT event FROM events WHERE intent = ?1 ORDER BY sequence").unwrap();
    let mut intents = Vec::new();
    for (intent, resource, status) in rows {
        let events = events
            .query_map([intent], |row| row.get(0))
            .unwrap()
            .collect::<Result<_, _>>()
            .unwrap();
        intents.push(Intent { intent, resource, status, events });
    }
    intents
}

fn obligations(database: &Connection) -> Vec<String> {
    let query = "SELECT subscriber || ' because of ' || resource || ': ' || obligations.status \
                 FROM obligations JOIN intents USING (intent) ORDER BY obligation";
    let mut statement = database.prepare(query).unwrap();
    statement.query_map([], |row| row.get(0)).unwrap().collect::<Result<_, _>>().unwrap()
}

fn claims(database: &Connection) -> Vec<RecordedClaim> {
    let mut statement = database.prepare("SELECT key, owner, resource FROM claims").unwrap();
    let held = statement.query_map([], |row| {
        let key: Vec<u8> = row.get(0)?;
        Ok(RecordedClaim {
            key: String::from_utf8_lossy(&key).into_owned(),
            owner: row.get(1)?,
            resource: row.get(2)?,
        })
    });
    let mut claims: Vec<RecordedClaim> = held.unwrap().collect::<Result<_, _>>().unwrap();
    claims.sort();
    claims
}

fn endings(database: &Connection) -> Vec<Option<String>> {
    let mut statement = database.prepare("SELECT ending FROM runs ORDER BY sequence").unwrap();
    statement.query_map([], |row| row.get(0)).unwrap().collect::<Result<_, _>>().unwrap()
}
