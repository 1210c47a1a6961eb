//! The list of the objects that runs have created at servers of APIs.
//!
//! A record belongs to an address, so a rename, a failure or an undo can lose it or bring an old one back. This list goes
//! by the object. Only a confirmed deletion or a disowning ends an entry, and no undo restores one.

use std::collections::{BTreeMap, BTreeSet};

use runtime_model::catalog::{Claim, ClaimedObject};
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use rusqlite::{Connection, Row, params};
use serde::{Deserialize, Serialize};

use crate::batch::Batch;
use crate::error::StoreError;
use crate::rows::{parsed, read_or_null, word};
use crate::store::{StateView, Store};

/// Identifies an object of an API, whichever resource declares it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ApiObjectId {
    pub claim: Claim,
    /// The settings that say where the object is, each as JSON. The claim may lack them.
    pub place: BTreeMap<String, String>,
}

impl ApiObjectId {
    pub(crate) fn is(&self, object: &ClaimedObject) -> bool {
        self.claim.domain == object.domain && self.claim.key == object.key
    }

    fn to_column(&self) -> String {
        serde_json::to_string(self).expect("it is plain data")
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ApiObjectStatus {
    /// A run has created or adopted the object.
    Created,
    /// A run may have created the object, or has set its secret. It may be somebody else's.
    Uncertain,
    Deleted,
}

impl ApiObjectStatus {
    fn as_str(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Uncertain => "uncertain",
            Self::Deleted => "deleted",
        }
    }

    fn parse(name: &str) -> Option<Self> {
        let all = [Self::Created, Self::Uncertain, Self::Deleted];
        all.into_iter().find(|status| status.as_str() == name)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiObjectEntry {
    pub status: ApiObjectStatus,
    /// True if the manifest wants the object deleted once no resource declares it.
    pub deletes: bool,
    /// The last resource that has declared the object.
    pub resource: ResourceId,
    /// The settings of that resource, and the fingerprints of its credentials. Other credentials may not see the object.
    pub login: BTreeSet<String>,
}

impl ApiObjectEntry {
    pub fn may_exist(&self) -> bool {
        self.status != ApiObjectStatus::Deleted
    }

    /// Returns true if each run must declare the object, delete it, or report it as stuck.
    pub fn awaits_deletion(&self) -> bool {
        self.deletes && self.may_exist()
    }
}

pub type ApiObjects = BTreeMap<ApiObjectId, ApiObjectEntry>;

impl StateView {
    /// Returns the entries of `owner`, or only those that were written `after` a run.
    pub fn api_objects(
        &self,
        owner: &OwnerName,
        after: Option<&RunId>,
    ) -> Result<ApiObjects, StoreError> {
        let sql = "SELECT * FROM api_objects WHERE owner = ?1 \
                   AND sequence > coalesce((SELECT sequence FROM runs WHERE run = ?2), -1)";
        let values = params![owner.as_str(), after.map(RunId::as_str)];
        self.query_all("read the objects of APIs", sql, values, from_row)
    }
}

fn from_row(row: &Row<'_>) -> rusqlite::Result<(ApiObjectId, ApiObjectEntry)> {
    let entry = ApiObjectEntry {
        status: word(row, "status", ApiObjectStatus::parse)?,
        deletes: row.get("deletes")?,
        resource: parsed(row, "resource")?,
        login: read_or_null(row, "login")?.unwrap_or_default(),
    };
    Ok((read_or_null(row, "object")?.expect("the column is never null"), entry))
}

impl Batch<'_> {
    pub(crate) fn put_api_object(
        &self,
        run: &RunId,
        owner: &OwnerName,
        object: &ApiObjectId,
        ApiObjectEntry { status, deletes, resource, login }: &ApiObjectEntry,
    ) -> Result<(), StoreError> {
        let sql = "INSERT OR REPLACE INTO api_objects (owner, object, status, deletes, resource, login, sequence) \
                   VALUES (?1, ?2, ?3, ?4, ?5, ?6, (SELECT sequence FROM runs WHERE run = ?7))";
        let values = params![
            owner.as_str(),
            object.to_column(),
            status.as_str(),
            deletes,
            resource.to_string(),
            serde_json::json!(login).to_string(),
            run.as_str()
        ];
        self.connection().execute(sql, values).map(drop).map_err(self.failed("list an object"))
    }

    pub(crate) fn forget_api_object(
        &self,
        owner: &OwnerName,
        object: &ApiObjectId,
    ) -> Result<(), StoreError> {
        let sql = "DELETE FROM api_objects WHERE owner = ?1 AND object = ?2";
        let deleted = self.connection().execute(sql, params![owner.as_str(), object.to_column()]);
        deleted.map(drop).map_err(self.failed("disown claims"))
    }
}

impl Store {
    /// Writes these entries as part of `run`, in one transaction.
    pub fn put_api_objects(
        &mut self,
        run: &RunId,
        owner: &OwnerName,
        entries: &ApiObjects,
    ) -> Result<(), StoreError> {
        if entries.is_empty() {
            return Ok(());
        }
        let batch = self.batch()?;
        for (object, entry) in entries {
            batch.put_api_object(run, owner, object, entry)?;
        }
        batch.commit()
    }
}

/// Makes the list and the records that an undo has brought back agree. In doubt, an object is neither deleted nor forgotten.
pub(crate) fn correct_records(connection: &Connection, owner: &OwnerName) -> rusqlite::Result<()> {
    let sql = "UPDATE recorded SET removal = json_remove(removal, '$.is_created') \
               WHERE owner = ?1 AND removal ->> '$.is_created' AND removal ->> '$.api_object' IS NOT NULL \
               AND removal -> '$.api_object' NOT IN (SELECT json(object) FROM api_objects WHERE owner = ?1 AND status = 'created')";
    connection.execute(sql, [owner.as_str()])?;

    let sql = "UPDATE api_objects SET deletes = 1 WHERE owner = ?1 AND NOT deletes AND json(object) IN \
               (SELECT removal -> '$.api_object' FROM recorded WHERE owner = ?1 AND removal ->> '$.deletes')";
    connection.execute(sql, [owner.as_str()]).map(drop)
}
