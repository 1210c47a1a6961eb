use std::collections::BTreeMap;

use runtime_model::author::RunAuthor;
use runtime_model::digest::{BundleDigest, ComponentDigest};
use runtime_model::ids::{OwnerName, RunId, TypeName};
use runtime_model::report::Summary;
use rusqlite::{OptionalExtension as _, Row, ToSql, params};

use super::batch::Batch;
use super::error::StoreError;
use super::intents::PRUNE_RUNS;
use super::rows::{digest, parsed, parsed_or_null, read_or_null, word};
use super::store::{StateView, Store};
use crate::journal::entry::JournalEvent;
use crate::journal::status::words;

/// Number of runs of each owner that are kept, with their journals and reports. Runs with open
/// intents or obligations are kept in addition.
pub const MAX_STORED_RUNS: u32 = 100;

words! {
    /// Purpose of a run.
    RunKind {
        /// Applies a bundle.
        Apply = "apply",
        /// Settles the changes that earlier runs left open.
        Recover = "recover",
        /// Releases claims.
        Disown = "disown",
        /// Rolls back the changes of another run.
        Undo = "undo",
    }
}

words! {
    /// Outcome of a run.
    RunEnding {
        /// The node is in its declared state.
        Converged = "converged",
        /// No resource failed, but some were skipped or could not be planned.
        Incomplete = "incomplete",
        /// A resource failed or was refused.
        Failed = "failed",
        /// The run was refused and changed nothing.
        Refused = "refused",
        /// A change of an earlier run is unresolved.
        Unresolved = "unresolved",
        /// Claims were disowned.
        Disowned = "disowned",
    }
}

/// A run that starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunStart {
    /// New id of the run.
    pub run: RunId,
    pub kind: RunKind,
    /// Owner of the bundle, or of the disowned claims. `None` for a recovery of all owners.
    pub owner: Option<OwnerName>,
    pub author: Option<RunAuthor>,
    /// Unix time in milliseconds, for display only.
    pub at: i64,
}

/// Record of a bundle that this node accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Receipt {
    pub owner: OwnerName,
    pub bundle: BundleDigest,
    /// Release number that the author chose.
    pub serial: u64,
    /// Components in the bundle.
    pub components: BTreeMap<TypeName, ComponentDigest>,
    /// Decisions and grants of the policy, as JSON.
    pub policy: String,
    /// Unix time in milliseconds, for display only.
    pub at: i64,
}

/// A recorded run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunRecord {
    pub run: RunId,
    pub kind: RunKind,
    /// Owner of the bundle, or of the disowned claims.
    pub owner: Option<OwnerName>,
    /// Digest of the bundle, if it was admitted.
    pub bundle: Option<BundleDigest>,
    /// Unix time in milliseconds, for display only.
    pub began_at: i64,
    /// Unix time in milliseconds. `None` if the run was lost or is still working.
    pub ended_at: Option<i64>,
    /// Outcome. `None` if the run was lost or is still working.
    pub ending: Option<RunEnding>,
    /// Number of resources by outcome, if the run has a report.
    pub summary: Option<Summary>,
    pub author: Option<RunAuthor>,
}

/// Query for a [`RunRecord`]. The caller adds a condition and an order.
const SELECT_RUN_RECORDS: &str = "SELECT run, kind, runs.owner AS owner, bundle, began_at, ended_at, ending, summary, \
     (SELECT detail FROM events WHERE events.run = runs.run AND event = 'run_began') AS author \
     FROM runs LEFT JOIN receipts USING (receipt) LEFT JOIN reports USING (run)";

impl StateView {
    /// Returns the receipt of the newest accepted bundle of `owner`.
    pub fn newest_receipt(&self, owner: &OwnerName) -> Result<Option<Receipt>, StoreError> {
        self.connection
            .query_row(
                "SELECT * FROM receipts WHERE owner = ?1 ORDER BY receipt DESC LIMIT 1",
                [owner.as_str()],
                receipt,
            )
            .optional()
            .map_err(self.failed("read receipts"))
    }

    /// Returns the newest `limit` runs of `owner`, or of all owners, newest first.
    pub fn runs(
        &self,
        owner: Option<&OwnerName>,
        limit: u32,
    ) -> Result<Vec<RunRecord>, StoreError> {
        let condition = "WHERE ?1 IS NULL OR runs.owner = ?1 ORDER BY sequence DESC LIMIT ?2";
        self.run_records(condition, params![owner.map(OwnerName::as_str), limit])
    }

    /// Returns at most `limit` runs whose id starts with `beginning`, newest first.
    pub fn runs_with_prefix(
        &self,
        beginning: &str,
        limit: u32,
    ) -> Result<Vec<RunRecord>, StoreError> {
        let condition = "WHERE substr(run, 1, length(?1)) = ?1 ORDER BY sequence DESC LIMIT ?2";
        self.run_records(condition, params![beginning, limit])
    }

    fn run_records(
        &self,
        condition: &str,
        values: &[&dyn ToSql],
    ) -> Result<Vec<RunRecord>, StoreError> {
        self.query_all(
            "read runs",
            &format!("{SELECT_RUN_RECORDS} {condition}"),
            values,
            run_record,
        )
    }

    /// Returns every owner that has a run or a receipt, sorted.
    pub fn owners(&self) -> Result<Vec<OwnerName>, StoreError> {
        let sql = "SELECT owner FROM runs WHERE owner IS NOT NULL UNION SELECT owner FROM receipts ORDER BY owner";
        self.query_all("read owners", sql, [], |row| parsed(row, "owner"))
    }

    /// Returns the stored text of the report of `run`, if it has one.
    pub fn report(&self, run: &RunId) -> Result<Option<String>, StoreError> {
        self.connection
            .query_row("SELECT report FROM reports WHERE run = ?1", [run.as_str()], |row| {
                row.get("report")
            })
            .optional()
            .map_err(self.failed("read a report"))
    }
}

impl Store {
    /// Records the start of a run.
    ///
    /// # Errors
    /// If its id is already recorded, or the database cannot be written.
    pub fn begin_run(&mut self, start: &RunStart) -> Result<(), StoreError> {
        let mut batch = self.batch()?;
        begin(&mut batch, start)?;
        batch.commit()
    }

    /// Stores the text of a report, with its summary. Replaces an earlier report of the
    /// same run.
    pub fn put_report(
        &mut self,
        run: &RunId,
        report: &str,
        summary: &Summary,
    ) -> Result<(), StoreError> {
        let mut batch = self.batch()?;
        put_report(&mut batch, run, report, summary)?;
        batch.commit()
    }

    /// Records the end of a run, and deletes old data. The newest [`MAX_STORED_RUNS`] runs of its
    /// owner are kept. Receipts are kept if a run refers to them, or if they are the newest of
    /// their owner.
    ///
    /// `at` is the Unix time in milliseconds. `why` explains the outcome to people if there is no
    /// report.
    ///
    /// # Errors
    /// If the run is not recorded or has already ended, or the database cannot be written.
    pub fn end_run(
        &mut self,
        run: &RunId,
        ending: RunEnding,
        at: i64,
        why: Option<&str>,
    ) -> Result<(), StoreError> {
        let mut batch = self.batch()?;
        end(&mut batch, run, ending, at, why)?;
        batch.commit()
    }
}

/// Records the start of a run, within a transaction.
pub(super) fn begin(batch: &mut Batch<'_>, start: &RunStart) -> Result<(), StoreError> {
    let RunStart { run, kind, owner, author, at } = start;
    batch
        .connection()
        .execute(
            "INSERT INTO runs (run, kind, owner, began_at) VALUES (?1, ?2, ?3, ?4)",
            params![run.as_str(), kind.as_str(), owner.as_ref().map(OwnerName::as_str), at],
        )
        .map_err(batch.failed("begin a run"))?;
    let author = author.as_ref().map(|author| serde_json::to_string(author).expect("plain data"));
    batch.log(run, None, JournalEvent::RunBegan, author.as_deref())
}

fn put_report(
    batch: &mut Batch<'_>,
    run: &RunId,
    report: &str,
    summary: &Summary,
) -> Result<(), StoreError> {
    let summary = serde_json::to_string(summary).expect("a summary is plain data");
    let sql = "INSERT INTO reports (run, report, summary) SELECT run, ?2, ?3 FROM runs WHERE run = ?1 \
               ON CONFLICT (run) DO UPDATE SET report = excluded.report, summary = excluded.summary";
    if batch
        .connection()
        .execute(sql, params![run.as_str(), report, summary])
        .map_err(batch.failed("store a report"))?
        != 1
    {
        return Err(StoreError::NotOnRecord { what: format!("run `{run}`") });
    }
    batch.log(run, None, JournalEvent::Reported, None)
}

/// Records the end of a run, within a transaction.
pub(super) fn end(
    batch: &mut Batch<'_>,
    run: &RunId,
    ending: RunEnding,
    at: i64,
    why: Option<&str>,
) -> Result<(), StoreError> {
    let ended = batch
        .connection()
        .execute(
            "UPDATE runs SET ending = ?1, ended_at = ?2 WHERE run = ?3 AND ending IS NULL",
            params![ending.as_str(), at, run.as_str()],
        )
        .map_err(batch.failed("end a run"))?;
    if ended != 1 {
        return Err(StoreError::NotOnRecord { what: format!("run `{run}`") });
    }
    batch.log(run, None, JournalEvent::RunEnded, why)?;
    prune(batch.connection(), run).map_err(batch.failed("delete old runs"))
}

fn prune(connection: &rusqlite::Connection, run: &RunId) -> rusqlite::Result<()> {
    let owner: Option<String> =
        connection.query_row("SELECT owner FROM runs WHERE run = ?1", [run.as_str()], |row| {
            row.get("owner")
        })?;
    if connection.execute(PRUNE_RUNS, params![owner, MAX_STORED_RUNS])? == 0 {
        return Ok(());
    }
    connection.execute(
        "DELETE FROM events WHERE intent IS NULL AND run NOT IN (SELECT run FROM runs)",
        [],
    )?;
    connection.execute(
        "DELETE FROM receipts WHERE receipt NOT IN (SELECT receipt FROM runs WHERE receipt IS NOT NULL) \
         AND receipt NOT IN (SELECT max(receipt) FROM receipts GROUP BY owner)",
        [],
    )?;
    Ok(())
}

fn run_record(row: &Row<'_>) -> rusqlite::Result<RunRecord> {
    let ended_at: Option<i64> = row.get("ended_at")?;
    let admitted = row.get::<_, Option<Vec<u8>>>("bundle")?.is_some();
    Ok(RunRecord {
        run: parsed(row, "run")?,
        kind: word(row, "kind", RunKind::parse)?,
        owner: parsed_or_null(row, "owner")?,
        bundle: admitted.then(|| digest(row, "bundle")).transpose()?,
        began_at: row.get("began_at")?,
        ended_at,
        ending: ended_at.map(|_| word(row, "ending", RunEnding::parse)).transpose()?,
        summary: read_or_null(row, "summary")?,
        author: read_or_null(row, "author")?,
    })
}

fn receipt(row: &Row<'_>) -> rusqlite::Result<Receipt> {
    let components: String = row.get("components")?;
    Ok(Receipt {
        owner: parsed(row, "owner")?,
        bundle: digest(row, "bundle")?,
        serial: row.get::<_, i64>("serial")?.unsigned_abs(),
        components: serde_json::from_str(&components).map_err(|error| {
            rusqlite::Error::FromSqlConversionFailure(
                0,
                rusqlite::types::Type::Text,
                Box::new(error),
            )
        })?,
        policy: row.get("policy")?,
        at: row.get("at")?,
    })
}
