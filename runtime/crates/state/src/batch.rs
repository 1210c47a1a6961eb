//! One write transaction.
//!
//! Each request is checked first, and a refused request writes nothing. So one bad request does
//! not affect the others. After any other error, the whole transaction must be dropped.

use std::path::Path;

use runtime_model::canonical::CanonicalJson;
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use rusqlite::{OptionalExtension as _, Params, Row, Transaction, TransactionBehavior, params};

use super::error::{StoreError, database};
use super::rows::{canonical, parsed, word};
use super::store::StateView;
use crate::journal::entry::{
    CommitPhase, IntentOperation, JournalEntry, JournalEvent, JournalObserver, NewIntent,
    ResourceRecord, Settlement,
};
use crate::journal::obligation::{CloseReason, ObligationEvent, ObligationStatus, next_obligation};
use crate::journal::staging::RecordedStagingName;
use crate::journal::status::{IntentEvent, IntentId, IntentResolution, IntentStatus, next};

/// A write transaction with its new journal entries.
pub(crate) struct Batch<'s> {
    transaction: Transaction<'s>,
    path: &'s Path,
    observer: Option<&'s JournalObserver>,
    commits: &'s mut u64,
    entries: Vec<JournalEntry>,
}

/// Status of an intent, with the run and the resource that it belongs to.
struct IntentRow {
    run: RunId,
    owner: OwnerName,
    resource: ResourceId,
    status: IntentStatus,
}

impl<'s> Batch<'s> {
    pub(super) fn begin(
        view: &'s StateView,
        observer: Option<&'s JournalObserver>,
        commits: &'s mut u64,
    ) -> Result<Self, StoreError> {
        let transaction =
            Transaction::new_unchecked(&view.connection, TransactionBehavior::Immediate)
                .map_err(view.failed("begin a transaction"))?;
        Ok(Self { transaction, path: &view.path, observer, commits, entries: Vec::new() })
    }

    pub(super) fn connection(&self) -> &rusqlite::Connection {
        &self.transaction
    }

    /// Runs a statement. It is prepared only the first time.
    fn execute(&self, sql: &str, values: impl Params) -> rusqlite::Result<usize> {
        self.transaction.prepare_cached(sql)?.execute(values)
    }

    /// Returns the first row of a query. It is prepared only the first time.
    fn query_row<T>(
        &self,
        sql: &str,
        values: impl Params,
        read: impl FnOnce(&Row<'_>) -> rusqlite::Result<T>,
    ) -> rusqlite::Result<T> {
        self.transaction.prepare_cached(sql)?.query_row(values, read)
    }

    pub(super) fn failed(
        &self,
        doing: &'static str,
    ) -> impl Fn(rusqlite::Error) -> StoreError + use<> {
        database(self.path.into(), doing)
    }

    /// Commits the transaction. Everything in it is on disk when this returns.
    pub(crate) fn commit(self) -> Result<(), StoreError> {
        let notify = |moment| {
            self.observer
                .iter()
                .for_each(|observer| self.entries.iter().for_each(|entry| observer(moment, entry)))
        };
        notify(CommitPhase::BeforeDurable);
        self.transaction.commit().map_err(database(self.path.into(), "commit a transaction"))?;
        *self.commits += 1;
        notify(CommitPhase::AfterDurable);
        Ok(())
    }

    /// Adds an entry to the journal.
    pub(super) fn log(
        &mut self,
        run: &RunId,
        subject: Option<(IntentId, &ResourceId)>,
        event: JournalEvent,
        detail: Option<&str>,
    ) -> Result<(), StoreError> {
        self.execute(
            "INSERT INTO events (run, intent, event, detail) VALUES (?1, ?2, ?3, ?4)",
            params![run.as_str(), subject.map(|(intent, _)| intent.0), event.as_str(), detail],
        )
        .map_err(self.failed("write to the journal"))?;
        self.entries.push(JournalEntry {
            sequence: self.transaction.last_insert_rowid(),
            run: run.clone(),
            resource: subject.map(|(_, resource)| resource.clone()),
            event,
            detail: detail.map(str::to_owned),
        });
        Ok(())
    }

    /// Writes an intent with its staging name and its pending refresh obligations. The recorded
    /// state of the resource no longer counts as converged.
    pub(crate) fn intend(
        &mut self,
        run: &RunId,
        intention: &NewIntent,
    ) -> Result<(IntentId, RecordedStagingName), StoreError> {
        let NewIntent {
            owner,
            resource,
            component,
            schema_version,
            desired,
            operation,
            subscribers,
            cgroup,
        } = intention;
        self.refuse_blocked(owner, resource)?;
        let failed = self.failed("write an intent");
        let staging_name = RecordedStagingName::random();
        let (reason, action, shared) = match operation {
            IntentOperation::Converge(action) => ("converge", Some(action.as_str()), None),
            IntentOperation::Refresh => ("refresh", None, None),
            IntentOperation::Perform(key) => ("perform", None, Some(key.as_str())),
        };
        self.execute(
            "INSERT INTO intents (run, owner, resource, staging_name, component, schema_version, desired, reason, action, \
                 shared, cgroup, status) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, 'intended')",
            params![
                run.as_str(),
                owner.as_str(),
                resource.to_string(),
                staging_name.as_str(),
                component.bytes(),
                schema_version,
                desired,
                reason,
                action,
                shared,
                cgroup
            ],
        )
        .map_err(&failed)?;
        let intent = IntentId(self.transaction.last_insert_rowid());
        for subscriber in subscribers {
            let pending = ObligationStatus::Pending.as_str();
            self.execute(
                "INSERT INTO obligations (intent, owner, subscriber, status) VALUES (?1, ?2, ?3, ?4)",
                params![intent.0, owner.as_str(), subscriber.to_string(), pending],
            )
            .map_err(&failed)?;
        }
        // A shared action does not change the object, so the recorded state stays valid.
        if !matches!(operation, IntentOperation::Perform(_)) {
            self.execute(
                "UPDATE recorded SET converged = 0 WHERE owner = ?1 AND resource = ?2 AND converged = 1",
                params![owner.as_str(), resource.to_string()],
            )
            .map_err(&failed)?;
        }
        self.log(run, Some((intent, resource)), JournalEvent::Intent(IntentEvent::Intended), None)?;
        Ok((intent, staging_name))
    }

    fn refuse_blocked(&self, owner: &OwnerName, resource: &ResourceId) -> Result<(), StoreError> {
        let open = self
            .query_row(
                "SELECT intent FROM intents WHERE owner = ?1 AND resource = ?2 \
                 AND status IN ('intended', 'partial', 'unknown', 'partial_unknown')",
                params![owner.as_str(), resource.to_string()],
                |row| row.get("intent"),
            )
            .optional()
            .map_err(self.failed("read open intents"))?;
        open.map_or(Ok(()), |intent| {
            Err(StoreError::Blocked { resource: resource.clone(), intent: IntentId(intent) })
        })
    }

    /// Records the outcome of an intent of `run`.
    pub(crate) fn settle(
        &mut self,
        run: &RunId,
        intent: IntentId,
        settlement: &Settlement,
    ) -> Result<(), StoreError> {
        let Settlement { ending, record, detail, closes } = settlement;
        let intent_row = self.intent_row(intent)?;
        if intent_row.run != *run {
            return Err(StoreError::WrongRun { intent });
        }
        self.advance(run, intent, &intent_row, IntentEvent::Ended(*ending), detail.as_deref())?;
        for (obligation, closing) in closes {
            self.close_obligation(*obligation, *closing, None)?;
        }
        record.as_ref().map_or(Ok(()), |record| {
            self.record(run, &intent_row.owner, &intent_row.resource, record)
        })
    }

    /// Settles an intent that an earlier run left open.
    pub(crate) fn resolve(
        &mut self,
        run: &RunId,
        intent: IntentId,
        resolution: IntentResolution,
        detail: Option<&str>,
    ) -> Result<(), StoreError> {
        let intent_row = self.intent_row(intent)?;
        if intent_row.run == *run {
            return Err(StoreError::WrongRun { intent });
        }
        self.advance(run, intent, &intent_row, IntentEvent::Resolved(resolution), detail)
    }

    fn intent_row(&self, intent: IntentId) -> Result<IntentRow, StoreError> {
        self.query_row(
            "SELECT run, owner, resource, status FROM intents WHERE intent = ?1",
            [intent.0],
            |row| {
                Ok(IntentRow {
                    run: parsed(row, "run")?,
                    owner: parsed(row, "owner")?,
                    resource: parsed(row, "resource")?,
                    status: word(row, "status", IntentStatus::parse)?,
                })
            },
        )
        .optional()
        .map_err(self.failed("read an intent"))?
        .ok_or_else(|| StoreError::NotOnRecord { what: format!("intent {intent}") })
    }

    fn advance(
        &mut self,
        run: &RunId,
        intent: IntentId,
        intent_row: &IntentRow,
        event: IntentEvent,
        detail: Option<&str>,
    ) -> Result<(), StoreError> {
        let status = next(Some(intent_row.status), event)
            .map_err(|source| StoreError::IllegalOrder { intent, source })?;
        let changed = self
            .execute(
                "UPDATE intents SET status = ?1 WHERE intent = ?2 AND status = ?3",
                params![status.as_str(), intent.0, intent_row.status.as_str()],
            )
            .map_err(self.failed("settle an intent"))?;
        if changed != 1 {
            return Err(StoreError::NotOnRecord {
                what: format!("intent {intent} as `{}`", intent_row.status),
            });
        }
        self.advance_obligations(intent, status)?;
        self.log(run, Some((intent, &intent_row.resource)), JournalEvent::Intent(event), detail)
    }

    fn advance_obligations(
        &self,
        intent: IntentId,
        change: IntentStatus,
    ) -> Result<(), StoreError> {
        let failed = self.failed("settle refresh obligations");
        let mut statement = self
            .transaction
            .prepare_cached("SELECT obligation, status FROM obligations WHERE intent = ?1 AND status IN ('pending', 'owed')")
            .map_err(&failed)?;
        let open = statement
            .query_map([intent.0], |row| {
                Ok((
                    row.get::<_, i64>("obligation")?,
                    word(row, "status", ObligationStatus::parse)?,
                ))
            })
            .and_then(Iterator::collect::<rusqlite::Result<Vec<_>>>)
            .map_err(&failed)?;
        for (obligation, status) in open {
            if let Some(after) = next_obligation(status, ObligationEvent::ChangeStands(change))
                .filter(|after| *after != status)
            {
                self.execute(
                    "UPDATE obligations SET status = ?1 WHERE obligation = ?2",
                    params![after.as_str(), obligation],
                )
                .map_err(&failed)?;
            }
        }
        Ok(())
    }

    /// Closes an owed obligation.
    pub(crate) fn close_obligation(
        &mut self,
        obligation: i64,
        closing: CloseReason,
        detail: Option<&str>,
    ) -> Result<(), StoreError> {
        let owed = ObligationStatus::Owed;
        let after = next_obligation(owed, ObligationEvent::Closed(closing)).unwrap_or(owed);
        let changed = self
            .execute(
                "UPDATE obligations SET status = ?1, detail = ?2 WHERE obligation = ?3 AND status = ?4",
                params![after.as_str(), detail, obligation, owed.as_str()],
            )
            .map_err(self.failed("close a refresh obligation"))?;
        if changed == 1 {
            Ok(())
        } else {
            Err(StoreError::NotOnRecord { what: format!("owed obligation {obligation}") })
        }
    }

    /// Stores the state of a resource. Writes nothing if the same state is already stored.
    pub(crate) fn record(
        &mut self,
        run: &RunId,
        owner: &OwnerName,
        resource: &ResourceId,
        record: &ResourceRecord,
    ) -> Result<(), StoreError> {
        let ResourceRecord {
            component,
            schema_version,
            inputs,
            outputs,
            observed,
            secrets,
            removal,
            converged,
        } = record;
        let failed = self.failed("record state");
        let outputs = outputs.as_ref().map(canonical).transpose().map_err(&failed)?;
        self.execute(
            "INSERT INTO recorded (owner, resource, component, schema_version, inputs, outputs, observed, \
                 secrets, removal, converged, run) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11) \
                 ON CONFLICT (owner, resource) DO UPDATE SET component = excluded.component, \
                 schema_version = excluded.schema_version, inputs = excluded.inputs, outputs = excluded.outputs, \
                 observed = excluded.observed, secrets = excluded.secrets, \
                 removal = excluded.removal, converged = excluded.converged, run = excluded.run \
                 WHERE (component, schema_version, inputs, outputs, observed, secrets, removal, converged) \
                 IS NOT (excluded.component, excluded.schema_version, excluded.inputs, excluded.outputs, excluded.observed, \
                 excluded.secrets, excluded.removal, excluded.converged)",
            params![
                owner.as_str(),
                resource.to_string(),
                component.bytes(),
                schema_version,
                inputs.text(),
                outputs,
                observed.as_ref().map(CanonicalJson::text),
                secrets,
                serde_json::to_string(removal).expect("it is plain data"),
                converged,
                run.as_str()
            ],
        )
        .map(drop)
        .map_err(&failed)
    }
}
