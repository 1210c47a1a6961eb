//! Statements that give records and claims their state from before a run. Triggers write them, in
//! the transaction of each change.

use std::collections::BTreeSet;

use runtime_model::ids::{ResourceId, RunId};

use super::error::StoreError;
use super::later_records::{self, UndoneRun};
use super::store::Store;

/// Tables with rows of resources: name, primary key, and the other columns.
pub(crate) const TABLES: [Table; 3] = [
    ("claims", &["domain", "key", "qualifier", "owner", "resource"], &[]),
    ("declared", &["owner", "resource"], &["attributes"]),
    (
        "recorded",
        &["owner", "resource"],
        &[
            "component",
            "schema_version",
            "inputs",
            "outputs",
            "observed",
            "secrets",
            "removal",
            "converged",
            "run",
        ],
    ),
];

type Table = (&'static str, &'static [&'static str], &'static [&'static str]);

/// Returns an SQL expression whose value is the statement that restores `row`.
fn restoring_statement((table, key, others): Table, row: &str) -> String {
    let columns = [key, others].concat();
    let values: Vec<_> = columns.iter().map(|column| format!("quote({row}.{column})")).collect();
    format!(
        "'INSERT OR REPLACE INTO {table} ({}) VALUES (' || {} || ')'",
        columns.join(", "),
        values.join(" || ', ' || ")
    )
}

fn triggers(run: &RunId) -> String {
    let [claims, declared, (recorded, ..)] = TABLES;
    // A record that returns needs its claims, also if only a later run has released them.
    let with_claims = [claims, declared].map(|table| {
        format!(
            "INSERT INTO inverse (run, resource, statement) SELECT '{run}', resource, {} FROM {} AS held \
             WHERE owner = OLD.owner AND resource = OLD.resource;",
            restoring_statement(table, "held"),
            table.0
        )
    });
    let of_table = |(table, key, others): Table| {
        let put = restoring_statement((table, key, others), "OLD");
        let matches: Vec<String> =
            key.iter().map(|column| format!("'{column} = ' || quote(NEW.{column})")).collect();
        let delete = format!("'DELETE FROM {table} WHERE ' || {}", matches.join(" || ' AND ' || "));
        let note = |row: &str, statement: &str| {
            format!(
                "INSERT INTO inverse (run, resource, statement) VALUES ('{run}', {row}.resource, {statement});"
            )
        };
        let mut put = note("OLD", &put);
        let delete = note("NEW", &delete);
        if table == recorded {
            put += &with_claims.concat();
        }
        let bodies =
            [("INSERT", delete.clone()), ("UPDATE", put.clone() + &delete), ("DELETE", put)];
        let trigger = |(event, body)| {
            // An undo restores no digest, so the change of one needs no statement.
            let columns = if event == "UPDATE" {
                format!("OF {}", [key, others].concat().join(", "))
            } else {
                String::new()
            };
            format!(
                "DROP TRIGGER IF EXISTS temp.{table}_{event}; CREATE TEMP TRIGGER {table}_{event} AFTER {event} {columns} ON main.{table} BEGIN {body} END;"
            )
        };
        bodies.map(trigger).concat()
    };
    // A row that `INSERT OR REPLACE` removes fires no trigger otherwise.
    format!("PRAGMA recursive_triggers = ON; {}", TABLES.map(of_table).concat())
}

fn run_statements(
    connection: &rusqlite::Connection,
    run: &RunId,
    skipped: &BTreeSet<String>,
) -> rusqlite::Result<()> {
    // A later run without changes may have renamed a resource. Its rows first get the address
    // that the statements name.
    let renamed = "SELECT owner, resource, former.value FROM recorded, json_each(removal, '$.former_addresses') AS former \
                       WHERE former.value IN (SELECT resource FROM inverse WHERE run = ?1) \
                       AND resource NOT IN (SELECT resource FROM inverse WHERE run = ?1) \
                       AND (owner, former.value) NOT IN (SELECT owner, resource FROM recorded)";
    let restore_addresses = || -> rusqlite::Result<()> {
        let mut query = connection.prepare(renamed)?;
        let rows =
            query.query_map([run.as_str()], |row| Ok([row.get(0)?, row.get(1)?, row.get(2)?]))?;
        for values in rows.collect::<rusqlite::Result<Vec<[String; 3]>>>()? {
            for (table, ..) in TABLES {
                connection.execute(
                        &format!("UPDATE OR IGNORE {table} SET resource = ?3 WHERE owner = ?1 AND resource = ?2"),
                        values.clone(),
                    )?;
            }
        }
        Ok(())
    };
    restore_addresses()?;

    // Such a run may also have taken an object over under a new address. The undo changes that object, which is no drift.
    let taken_over = "UPDATE recorded SET observed = NULL \
                          WHERE run IN (SELECT run FROM runs WHERE sequence > (SELECT sequence FROM runs WHERE run = ?1)) \
                          AND resource NOT IN (SELECT resource FROM inverse WHERE run = ?1) \
                          AND EXISTS (SELECT 1 FROM claims, inverse WHERE inverse.run = ?1 AND instr(statement, quote(key)) \
                          AND (claims.owner, claims.resource) = (recorded.owner, recorded.resource))";
    connection.execute(taken_over, [run.as_str()])?;

    let read = || {
        let mut query = connection.prepare(
            "SELECT resource, statement FROM inverse WHERE run = ?1 ORDER BY sequence DESC",
        )?;
        query
            .query_map([run.as_str()], |row| Ok((row.get(0)?, row.get(1)?)))?
            .collect::<rusqlite::Result<Vec<(String, String)>>>()
    };
    for (_, statement) in read()?.iter().filter(|(resource, _)| !skipped.contains(resource)) {
        connection.execute(statement, [])?;
    }
    Ok(())
}

impl Store {
    /// Notes from now on how to roll back each change of records and claims, as part of `run`.
    pub fn record_inverse(&mut self, run: &RunId) -> Result<(), StoreError> {
        self.view()
            .connection
            .execute_batch(&triggers(run))
            .map_err(self.view().failed("record the earlier records"))
    }

    /// Gives each resource the records and claims that it had before the undone run, unless a later run knows better.
    pub fn apply_inverse(&mut self, undone: &UndoneRun<'_>) -> Result<(), StoreError> {
        let batch = self.batch()?;
        let connection = batch.connection();
        later_records::restore_and_merge(connection, undone, |skipped| {
            run_statements(connection, undone.run, skipped)
        })
        .and_then(|()| crate::api_objects::correct_records(connection, undone.owner))
        .map_err(batch.failed("restore the earlier records"))?;
        batch.commit()
    }

    /// Erases a digest, in hexadecimal digits, from the history of a resource. The digest would confirm a guess of a content
    /// that is sensitive now.
    pub fn erase_digest(&mut self, resource: &ResourceId, digest: &str) -> Result<(), StoreError> {
        let connection = &self.view().connection;
        let erase = || {
            let values = [resource.to_string(), digest.to_owned(), "0".repeat(digest.len())];
            for sql in [
                "UPDATE intents SET desired = replace(desired, ?2, ?3) WHERE resource = ?1",
                "UPDATE inverse SET statement = replace(statement, ?2, ?3) WHERE resource = ?1",
                "UPDATE reports SET report = replace(report, ?2, ?3) WHERE instr(report, ?2) AND instr(report, ?1)",
            ] {
                connection.execute(sql, values.clone())?;
            }
            // Free pages and the write-ahead log still have the old rows.
            connection.execute_batch("VACUUM; PRAGMA wal_checkpoint(TRUNCATE);")
        };
        erase().map_err(self.view().failed("erase the digest of a sensitive value"))
    }

    /// Deletes the statements of all runs except `runs`.
    pub fn keep_inverse_of(&mut self, runs: &BTreeSet<RunId>) -> Result<(), StoreError> {
        let sql = "DELETE FROM inverse WHERE run NOT IN (SELECT value FROM json_each(?1))";
        let deleted = self.view().connection.execute(sql, [serde_json::json!(runs).to_string()]);
        deleted.map(drop).map_err(self.view().failed("forget the earlier records"))
    }
}
