use std::collections::BTreeMap;

use runtime_model::digest::ComponentDigest;
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use rusqlite::Row;

use super::error::StoreError;
use super::rows::{digest, parsed, word};
use super::store::{StateView, Store};
use crate::journal::IntendedState;
use crate::journal::entry::{
    IntentAction, IntentOperation, JournalEntry, JournalEvent, OpenObligation,
};
use crate::journal::obligation::{CloseReason, ObligationStatus};
use crate::journal::staging::RecordedStagingName;
use crate::journal::status::{IntentId, IntentResolution, IntentStatus};

/// An intent that is not settled. It blocks its resource until recovery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenIntent {
    pub intent: IntentId,
    /// Run that wrote the intent.
    pub run: RunId,
    pub owner: OwnerName,
    pub resource: ResourceId,
    /// Name under which the change staged its object.
    pub staging_name: RecordedStagingName,
    /// Component that makes the change.
    pub component: ComponentDigest,
    /// Schema version of `desired`.
    pub schema_version: u32,
    /// Desired state, as canonical JSON.
    pub desired: String,
    pub operation: IntentOperation,
    /// Control group of its processes, if any.
    pub cgroup: Option<String>,
    pub status: IntentStatus,
}

/// Owner and resource of the objects that a run may have created without recording them: it was
/// killed, or the creation failed.
const INTERRUPTED_CREATIONS: &str = "SELECT owner, resource, intent, schema_version, desired, \
     (SELECT ending IS NULL FROM runs WHERE run = late.run) AS is_lost FROM intents AS late \
     WHERE action IN ('create', 'replace') AND status NOT IN ('done', 'not_started') \
         AND NOT EXISTS (SELECT 1 FROM intents AS next WHERE next.owner = late.owner AND next.resource = late.resource \
             AND next.intent > late.intent AND next.status = 'done' AND next.reason = 'converge') \
         AND NOT EXISTS (SELECT 1 FROM runs AS later WHERE later.owner = late.owner AND later.ending != 'refused' \
             AND later.sequence > (SELECT sequence FROM runs WHERE run = late.run))";

/// Number of open intents and obligations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OpenWork {
    pub intents: u64,
    /// Refreshes that are owed, or may become owed.
    pub obligations: u64,
}

impl StateView {
    /// Returns the open intents of `owner`, or of all owners, oldest first.
    pub fn open_intents(&self, owner: Option<&OwnerName>) -> Result<Vec<OpenIntent>, StoreError> {
        let sql = "SELECT * FROM intents INDEXED BY one_open_intent \
                   WHERE status IN ('intended', 'partial', 'unknown', 'partial_unknown') \
                   AND (?1 IS NULL OR owner = ?1) ORDER BY intent";
        self.query_all("read open intents", sql, [owner.map(OwnerName::as_str)], open_intent)
    }

    /// Returns the resources whose last creation was interrupted or failed, each with the state
    /// that it intended. The next run that ends has had its chance to find the object.
    pub fn interrupted_creations(
        &self,
        owner: &OwnerName,
    ) -> Result<BTreeMap<ResourceId, IntendedState>, StoreError> {
        let query =
            format!("SELECT * FROM ({INTERRUPTED_CREATIONS}) WHERE owner = ?1 ORDER BY intent");
        let intended = |row: &Row<'_>| {
            Ok((
                parsed(row, "resource")?,
                IntendedState {
                    is_lost: row.get("is_lost")?,
                    schema_version: row.get("schema_version")?,
                    desired: super::rows::canonical_json(row, "desired")?,
                },
            ))
        };
        self.query_all("read the journal", &query, [owner.as_str()], intended)
    }

    /// Returns the open refresh obligations of `owner`, oldest first.
    pub fn open_obligations(&self, owner: &OwnerName) -> Result<Vec<OpenObligation>, StoreError> {
        let open = "obligations.owner = ?1 AND obligations.status IN ('pending', 'owed')";
        self.obligations(open, &[owner.as_str()])
    }

    /// Returns the refreshes that `subscriber` owes, oldest first.
    pub fn owed(
        &self,
        owner: &OwnerName,
        subscriber: &ResourceId,
    ) -> Result<Vec<OpenObligation>, StoreError> {
        let owed = "obligations.owner = ?1 AND subscriber = ?2 AND obligations.status = 'owed'";
        self.obligations(owed, &[owner.as_str(), &subscriber.to_string()])
    }

    fn obligations(
        &self,
        condition: &str,
        values: &[&str],
    ) -> Result<Vec<OpenObligation>, StoreError> {
        let query = format!(
            "SELECT obligation, subscriber, obligations.status AS status, resource FROM obligations JOIN intents USING (intent) \
             WHERE {condition} ORDER BY obligation"
        );
        self.query_all("read open obligations", &query, rusqlite::params_from_iter(values), |row| {
            Ok(OpenObligation {
                obligation: row.get("obligation")?,
                because_of: parsed(row, "resource")?,
                subscriber: parsed(row, "subscriber")?,
                status: word(row, "status", ObligationStatus::parse)?,
            })
        })
    }

    /// Counts the open intents and obligations of all owners.
    pub fn open_work(&self) -> Result<OpenWork, StoreError> {
        let count = |row: &Row<'_>, column| row.get::<_, i64>(column).map(i64::unsigned_abs);
        self.connection
            .query_row("SELECT intents, obligations FROM open_work", [], |row| {
                Ok(OpenWork {
                    intents: count(row, "intents")?,
                    obligations: count(row, "obligations")?,
                })
            })
            .map_err(self.failed("count open work"))
    }

    /// Returns the journal entries of `run`, in order.
    pub fn entries(&self, run: &RunId) -> Result<Vec<JournalEntry>, StoreError> {
        let sql = "SELECT sequence, events.run AS run, resource, event, detail FROM events LEFT JOIN intents USING (intent) \
                   WHERE events.run = ?1 ORDER BY sequence";
        self.query_all("read the journal", sql, [run.as_str()], |row| {
            Ok(JournalEntry {
                sequence: row.get("sequence")?,
                run: parsed(row, "run")?,
                resource: super::rows::parsed_or_null(row, "resource")?,
                event: word(row, "event", JournalEvent::parse)?,
                detail: row.get("detail")?,
            })
        })
    }
}

impl Store {
    /// Settles an intent that an earlier run left open. A run that has a journal uses the journal
    /// instead.
    ///
    /// # Errors
    /// If `intent` is not open or belongs to `run` itself, or the database cannot be written.
    pub fn resolve(
        &mut self,
        run: &RunId,
        intent: IntentId,
        resolution: IntentResolution,
        detail: Option<&str>,
    ) -> Result<(), StoreError> {
        let mut batch = self.batch()?;
        batch.resolve(run, intent, resolution, detail)?;
        batch.commit()
    }

    /// Closes an owed obligation.
    ///
    /// # Errors
    /// If the obligation is not owed, or the database cannot be written.
    pub fn close_obligation(
        &mut self,
        obligation: i64,
        closing: CloseReason,
        detail: Option<&str>,
    ) -> Result<(), StoreError> {
        let mut batch = self.batch()?;
        batch.close_obligation(obligation, closing, detail)?;
        batch.commit()
    }

    /// Records how an undo has refreshed `subscriber`. After a failure, the subscriber owes its last refresh again, until
    /// an apply or another undo makes that refresh.
    ///
    /// # Errors
    /// If the database cannot be written.
    pub fn note_refresh_of_undo(
        &mut self,
        owner: &OwnerName,
        subscriber: &str,
        has_failed: bool,
    ) -> Result<(), StoreError> {
        const DETAIL: &str = "an undo has restored its files";
        let sql = if has_failed {
            "INSERT OR REPLACE INTO obligations (intent, owner, subscriber, status, detail) \
             SELECT intent, owner, subscriber, 'owed', ?3 FROM obligations \
             WHERE owner = ?1 AND subscriber = ?2 AND status != 'dropped' AND NOT EXISTS \
             (SELECT 1 FROM obligations WHERE owner = ?1 AND subscriber = ?2 AND status IN ('pending', 'owed')) \
             ORDER BY obligation DESC LIMIT 1"
        } else {
            "UPDATE obligations SET status = 'refreshed' \
             WHERE owner = ?1 AND subscriber = ?2 AND status = 'owed' AND detail = ?3"
        };

        let written = self.view().connection.execute(sql, [owner.as_str(), subscriber, DETAIL]);
        written.map(drop).map_err(self.view().failed("record the refresh of an undo"))
    }
}

fn open_intent(row: &Row<'_>) -> rusqlite::Result<OpenIntent> {
    let operation = match (row.get::<_, Option<String>>("action")?, row.get("shared")?) {
        (Some(_), _) => IntentOperation::Converge(word(row, "action", IntentAction::parse)?),
        (None, Some(key)) => IntentOperation::Perform(key),
        (None, None) => IntentOperation::Refresh,
    };
    Ok(OpenIntent {
        intent: IntentId(row.get("intent")?),
        run: parsed(row, "run")?,
        owner: parsed(row, "owner")?,
        resource: parsed(row, "resource")?,
        staging_name: parsed(row, "staging_name")?,
        component: digest(row, "component")?,
        schema_version: row.get("schema_version")?,
        desired: row.get("desired")?,
        operation,
        cgroup: row.get("cgroup")?,
        status: word(row, "status", IntentStatus::parse)?,
    })
}

/// Deletes all but the newest runs of an owner. Runs with open intents or obligations are kept. An undo
/// must know what was disowned after its run, so both kinds of runs are kept too.
pub(super) const PRUNE_RUNS: &str = "DELETE FROM runs WHERE owner IS ?1 \
     AND sequence NOT IN (SELECT sequence FROM runs WHERE owner IS ?1 ORDER BY sequence DESC LIMIT ?2) \
     AND kind <> 'disown' AND run NOT IN (SELECT run FROM inverse) \
     AND NOT EXISTS (SELECT 1 FROM intents WHERE intents.run = runs.run \
         AND (status IN ('intended', 'partial', 'unknown', 'partial_unknown') \
             OR EXISTS (SELECT 1 FROM obligations WHERE obligations.intent = intents.intent AND obligations.status IN ('pending', 'owed'))))";

#[cfg(test)]
impl StateView {
    /// Runs any SQL statement, to test the constraints of the database.
    pub(crate) fn raw(&self, sql: &str) -> rusqlite::Result<usize> {
        self.connection.execute(sql, [])
    }

    /// Returns every event of every intent, in order. For tests.
    pub(crate) fn history(&self) -> Vec<(IntentId, crate::journal::status::IntentEvent)> {
        let mut statement = self
            .connection
            .prepare("SELECT intent, event FROM events WHERE intent IS NOT NULL ORDER BY sequence")
            .unwrap();
        let rows = statement.query_map([], |row| {
            Ok((
                IntentId(row.get("intent")?),
                word(row, "event", crate::journal::status::IntentEvent::parse)?,
            ))
        });
        rows.unwrap().collect::<rusqlite::Result<_>>().unwrap()
    }

    /// Returns every intent with its status and staging name. For tests.
    pub(crate) fn all_intents(&self) -> Vec<(IntentId, IntentStatus, RecordedStagingName)> {
        let mut statement =
            self.connection.prepare("SELECT * FROM intents ORDER BY intent").unwrap();
        let rows = statement.query_map([], |row| {
            Ok((
                IntentId(row.get("intent")?),
                word(row, "status", IntentStatus::parse)?,
                parsed(row, "staging_name")?,
            ))
        });
        rows.unwrap().collect::<rusqlite::Result<_>>().unwrap()
    }
}
