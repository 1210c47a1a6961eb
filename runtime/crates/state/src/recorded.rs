//! Reads and deletes the recorded state of resources: what the last run left.

use std::collections::BTreeMap;

use runtime_model::catalog::Claim;
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use rusqlite::{OptionalExtension as _, Row, params};

use super::batch::Batch;
use super::error::StoreError;
use super::rows::{canonical_json, canonical_json_or_null, digest, parsed, read_or_null};
use super::store::{StateView, Store};
use crate::journal::entry::ResourceRecord;

const COLUMNS: &str =
    "resource, component, schema_version, inputs, outputs, observed, secrets, removal, converged";

/// Part of a file that its resource no longer lists.
#[derive(Debug, Clone, PartialEq)]
pub struct DroppedPart {
    /// Resource that listed the part.
    pub of: ResourceId,
    /// Address under which the part is deleted.
    pub id: ResourceId,
    /// Record of the resource, reduced to this part.
    pub recorded: ResourceRecord,
    pub claims: Vec<Claim>,
}

impl ResourceRecord {
    /// Notes that the record leaves the address `from`. No manifest has had the address of an old object.
    pub fn note_rename(&mut self, from: &ResourceId) {
        let former = self.removal.successor.take().unwrap_or_else(|| from.clone());
        self.removal.former_addresses.insert(former);
    }
}

impl StateView {
    /// Returns the recorded state of one resource.
    pub fn recorded(
        &self,
        owner: &OwnerName,
        resource: &ResourceId,
    ) -> Result<Option<ResourceRecord>, StoreError> {
        self.connection
            .query_row(
                &format!("SELECT {COLUMNS} FROM recorded WHERE owner = ?1 AND resource = ?2"),
                params![owner.as_str(), resource.to_string()],
                from_row,
            )
            .optional()
            .map(|found| found.map(|(_, recorded)| recorded))
            .map_err(self.failed("read recorded state"))
    }

    /// Returns the last run that recorded each resource of `owner`.
    pub fn recorded_by(
        &self,
        owner: &OwnerName,
    ) -> Result<BTreeMap<ResourceId, RunId>, StoreError> {
        let sql = "SELECT resource, run FROM recorded WHERE owner = ?1";
        self.query_all("read recorded state", sql, [owner.as_str()], |row| {
            Ok((parsed(row, "resource")?, parsed(row, "run")?))
        })
    }

    /// Returns the recorded state of every resource of `owner`.
    pub fn recorded_of(
        &self,
        owner: &OwnerName,
    ) -> Result<BTreeMap<ResourceId, ResourceRecord>, StoreError> {
        let sql = format!("SELECT {COLUMNS} FROM recorded WHERE owner = ?1");
        self.query_all("read recorded state", &sql, [owner.as_str()], from_row)
    }

    /// Returns the components that have recorded objects which `owner` wants deleted one day, each
    /// with one such resource.
    pub fn deleting_components(
        &self,
        owner: &OwnerName,
    ) -> Result<Vec<(ResourceId, ComponentDigest)>, StoreError> {
        self.components_where("owner = ?1 AND json_extract(removal, '$.deletes')", owner)
    }

    /// Returns the components that have recorded objects of `owner`, each with one such resource.
    pub fn recorded_components(
        &self,
        owner: &OwnerName,
    ) -> Result<Vec<(ResourceId, ComponentDigest)>, StoreError> {
        self.components_where("owner = ?1", owner)
    }

    fn components_where(
        &self,
        condition: &str,
        owner: &OwnerName,
    ) -> Result<Vec<(ResourceId, ComponentDigest)>, StoreError> {
        let sql = format!(
            "SELECT resource, component FROM recorded WHERE {condition} GROUP BY component"
        );
        self.query_all("read recorded state", &sql, [owner.as_str()], |row| {
            Ok((parsed(row, "resource")?, digest(row, "component")?))
        })
    }

    /// Returns true if a record or an interrupted change names the component with this hexadecimal digest. A record that an
    /// undo can bring back counts too.
    pub fn names_component(&self, digest: &str) -> Result<bool, StoreError> {
        let sql = "SELECT EXISTS (SELECT 1 FROM recorded WHERE hex(component) = upper(?1)) \
                   OR EXISTS (SELECT 1 FROM intents WHERE status = 'intended' AND hex(component) = upper(?1)) \
                   OR EXISTS (SELECT 1 FROM inverse WHERE instr(statement, upper(?1)))";
        self.connection
            .query_row(sql, [digest], |row| row.get(0))
            .map_err(self.failed("read recorded state"))
    }

    /// Returns true if a manifest wants the objects of its resources deleted once they are no
    /// longer declared.
    pub fn deletes_removed(&self, owner: &OwnerName) -> Result<bool, StoreError> {
        let sql = "SELECT EXISTS (SELECT 1 FROM recorded WHERE owner = ?1 AND json_extract(removal, '$.deletes'))";
        self.connection
            .query_row(sql, [owner.as_str()], |row| row.get(0))
            .map_err(self.failed("read recorded state"))
    }
}

impl Batch<'_> {
    /// Records each part under its own address, and moves its claims there.
    pub(super) fn separate_parts(
        &mut self,
        run: &RunId,
        owner: &OwnerName,
        parts: &[DroppedPart],
    ) -> Result<(), StoreError> {
        let sql = "UPDATE OR REPLACE claims SET resource = ?1 WHERE (domain, key, qualifier, owner, resource) = (?2, ?3, ?4, ?5, ?6)";
        for DroppedPart { of, id, recorded, claims } in parts {
            self.record(run, owner, id, recorded)?;
            for Claim { domain, key, qualifier } in claims {
                let values = params![
                    id.to_string(),
                    domain,
                    key.0,
                    qualifier,
                    owner.as_str(),
                    of.to_string()
                ];
                self.connection().execute(sql, values).map_err(self.failed("move claims"))?;
            }
        }
        Ok(())
    }

    /// Gives the recorded state and the claims of each resource in `moved` a new address. The
    /// resource itself becomes the successor.
    pub(super) fn move_resources(
        &self,
        owner: &OwnerName,
        moved: &[(ResourceId, ResourceId)],
    ) -> Result<(), StoreError> {
        let sql = "UPDATE recorded SET removal = json_set(coalesce(removal, '{}'), '$.successor', resource) \
                   WHERE owner = ?1 AND resource = ?2";
        for (from, _) in moved {
            let updated = self.connection().execute(sql, params![owner.as_str(), from.to_string()]);
            updated.map_err(self.failed("move recorded state"))?;
        }
        self.move_rows(&["recorded", "claims", "declared"], owner, moved)
    }

    fn move_rows(
        &self,
        tables: &[&str],
        owner: &OwnerName,
        moved: &[(ResourceId, ResourceId)],
    ) -> Result<(), StoreError> {
        let failed = self.failed("move recorded state");
        for (table, (from, to)) in
            tables.iter().flat_map(|table| moved.iter().map(move |moved| (table, moved)))
        {
            let sql = format!(
                "UPDATE OR IGNORE {table} SET resource = ?3 WHERE owner = ?1 AND resource = ?2"
            );
            self.connection()
                .execute(&sql, params![owner.as_str(), from.to_string(), to.to_string()])
                .map_err(&failed)?;
        }
        Ok(())
    }
}

impl StateView {
    /// Returns the resources of `owner` that have a record of a command and no claim, each with its
    /// desired state.
    pub fn recorded_without_claims(
        &self,
        owner: &OwnerName,
    ) -> Result<Vec<(ResourceId, String)>, StoreError> {
        let sql = "SELECT resource, inputs FROM recorded WHERE owner = ?1 AND instr(inputs, '\"command\"') \
                   AND json_extract(inputs, '$.command') IS NOT NULL \
                   AND resource NOT IN (SELECT resource FROM claims WHERE owner = ?1)";
        self.query_all("read records", sql, [owner.as_str()], |row| {
            Ok((parsed(row, "resource")?, row.get("inputs")?))
        })
    }
}

impl Store {
    /// Replaces the outputs in the record of a resource.
    ///
    /// # Errors
    /// If the database cannot be written.
    pub fn set_outputs(
        &mut self,
        owner: &OwnerName,
        resource: &ResourceId,
        outputs: &serde_json::Value,
    ) -> Result<(), StoreError> {
        let batch = self.batch()?;
        let sql = "UPDATE recorded SET outputs = ?3 WHERE owner = ?1 AND resource = ?2";
        let values = params![owner.as_str(), resource.to_string(), outputs.to_string()];
        batch.connection().execute(sql, values).map_err(batch.failed("record outputs"))?;
        batch.commit()
    }

    /// Deletes the records and the claims of resources whose objects are deleted.
    ///
    /// # Errors
    /// If the database cannot be written. Nothing is then deleted.
    pub fn forget_deleted(
        &mut self,
        owner: &OwnerName,
        resources: &[ResourceId],
    ) -> Result<(), StoreError> {
        let batch = self.batch()?;
        super::disown::forget(&batch, owner, resources)?;
        let failed = batch.failed("release claims");
        for resource in resources {
            for table in ["claims", "declared"] {
                let sql = format!("DELETE FROM {table} WHERE owner = ?1 AND resource = ?2");
                batch
                    .connection()
                    .execute(&sql, params![owner.as_str(), resource.to_string()])
                    .map_err(&failed)?;
            }
        }
        batch.commit()
    }

    /// Gives the recorded state and the open refreshes of each resource in `moved` a new address.
    ///
    /// # Errors
    /// If the database cannot be written. Nothing is then moved.
    pub fn move_records(
        &mut self,
        run: &RunId,
        owner: &OwnerName,
        moved: &[(ResourceId, ResourceId)],
    ) -> Result<(), StoreError> {
        if moved.is_empty() {
            return Ok(());
        }
        let mut batch = self.batch()?;
        let mut records = Vec::new();
        // All are read before any is written, since resources may swap their addresses.
        for (from, to) in moved {
            let sql = format!(
                "DELETE FROM recorded WHERE owner = ?1 AND resource = ?2 RETURNING {COLUMNS}"
            );
            let taken = batch
                .connection()
                .query_row(&sql, params![owner.as_str(), from.to_string()], from_row)
                .optional();
            records.extend(
                taken
                    .map_err(batch.failed("move recorded state"))?
                    .map(|(_, record)| (from, to, record)),
            );
        }
        for (from, to, mut record) in records {
            record.note_rename(from);
            batch.record(run, owner, to, &record)?;
            // An address that still holds claims names another object now, and keeps its refreshes.
            let sql = "UPDATE OR IGNORE obligations SET subscriber = ?3 WHERE owner = ?1 AND subscriber = ?2 AND status IN ('pending', 'owed') \
                       AND NOT EXISTS (SELECT 1 FROM claims WHERE owner = ?1 AND resource = ?2)";
            let updated = batch
                .connection()
                .execute(sql, params![owner.as_str(), from.to_string(), to.to_string()]);
            updated.map_err(batch.failed("move refreshes"))?;
        }
        batch.commit()
    }

    /// Records that a run created the objects of these resources. Another manifest did so, and no
    /// longer declares them.
    ///
    /// # Errors
    /// If the database cannot be written. Nothing is then changed.
    pub fn hand_over(&mut self, resources: &[(OwnerName, ResourceId)]) -> Result<(), StoreError> {
        if resources.is_empty() {
            return Ok(());
        }
        let batch = self.batch()?;
        let sql = "UPDATE recorded SET removal = json_set(coalesce(removal, '{}'), '$.is_created', json('true')) \
                   WHERE owner = ?1 AND resource = ?2";
        for (owner, resource) in resources {
            let updated =
                batch.connection().execute(sql, params![owner.as_str(), resource.to_string()]);
            updated.map_err(batch.failed("hand over recorded state"))?;
        }
        batch.commit()
    }

    /// Deletes the recorded state of resources that are no longer managed.
    ///
    /// # Errors
    /// If the database cannot be written. Nothing is then deleted.
    pub fn forget(
        &mut self,
        owner: &OwnerName,
        resources: &[ResourceId],
    ) -> Result<(), StoreError> {
        let batch = self.batch()?;
        super::disown::forget(&batch, owner, resources)?;
        batch.commit()
    }
}

/// Reads the [`COLUMNS`].
fn from_row(row: &Row<'_>) -> rusqlite::Result<(ResourceId, ResourceRecord)> {
    let recorded = ResourceRecord {
        component: digest(row, 1)?,
        schema_version: row.get(2)?,
        inputs: canonical_json(row, 3)?,
        outputs: read_or_null(row, 4)?,
        observed: canonical_json_or_null(row, 5)?,
        secrets: row.get(6)?,
        removal: read_or_null(row, 7)?.unwrap_or_default(),
        converged: row.get(8)?,
    };
    Ok((parsed(row, 0)?, recorded))
}

/// Notes that the object of a record may have other secrets by now, so that the next apply sets the declared ones again.
/// With a `?` at its end, a fingerprint matches no values.
pub(crate) fn doubt_fingerprint(
    connection: &rusqlite::Connection,
    owner: &str,
    resource: &ResourceId,
) -> rusqlite::Result<()> {
    let sql = "UPDATE recorded SET secrets = secrets || '?' WHERE owner = ?1 AND resource = ?2 AND secrets NOT LIKE '%?'";
    connection.execute(sql, [owner, &resource.to_string()]).map(drop)
}
