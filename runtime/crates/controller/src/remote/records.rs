//! Builds the report of a run from the records that its host prints.

use runtime_model::ids::ResourceId;
use runtime_model::report::{Report, ResourceReport};
use serde::Deserialize;
use serde_json::Value as Json;

/// The members of a record that the controller reads.
#[derive(Deserialize)]
struct Record {
    record: String,
    total: Option<usize>,
    phase: Option<String>,
    id: Option<ResourceId>,
    resource: Option<ResourceReport>,
    data: Option<serde_json::Map<String, Json>>,
    error: Option<ErrorFields>,
}

#[derive(Deserialize)]
struct ErrorFields {
    message: String,
    causes: Vec<String>,
    hint: Option<String>,
}

/// The records of one run so far.
#[derive(Default)]
pub struct RunRecords {
    pub total: usize,
    pub resources: Vec<ResourceReport>,
    /// Resources that have started and not ended.
    pub active: Vec<ResourceId>,
    /// What the package manager is doing.
    pub phase: Option<String>,
    /// The report, or the message of the error that prevented the run.
    pub result: Option<Result<Report, RunError>>,
    is_damaged: bool,
}

impl RunRecords {
    /// Adds one line. After an invalid one, there is no result.
    pub fn add(&mut self, line: &[u8]) {
        self.is_damaged |= self.parse(line).is_none();
        self.result.take_if(|_| self.is_damaged);
    }

    fn parse(&mut self, line: &[u8]) -> Option<()> {
        const MAX_ACTIVE: usize = 1_000;
        let record: Record = serde_json::from_slice(line).ok()?;
        match record.record.as_str() {
            "begun" => self.total = record.total?,
            "started" if self.active.len() < MAX_ACTIVE => self.active.push(record.id?),
            "phase" => self.phase = record.phase,
            "resource" => {
                let resource = record.resource?;
                self.phase = None;
                self.active.retain(|id| *id != resource.id);
                self.resources.push(resource);
            }
            "result" => {
                let mut members = record.data?;
                // `show` has the report beside the journal.
                if let Some(Json::Object(report)) = members.remove("report") {
                    members = report;
                }
                members.remove("summary");
                members.insert("resources".to_owned(), Json::Array(Vec::new()));
                let report = serde_json::from_value(members.into()).ok()?;
                let resources = std::mem::take(&mut self.resources);
                self.result = Some(Ok(Report { resources, ..report }));
            }
            "error" => {
                let ErrorFields { message, causes, hint } = record.error?;
                let message = [vec![message], causes].concat().join(": ");
                self.result = Some(Err(RunError { message, hint }));
            }
            _ => {}
        }
        Some(())
    }
}

/// The error with which a run has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunError {
    /// The message, followed by its causes.
    pub message: String,
    pub hint: Option<String>,
}

impl std::fmt::Display for RunError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.message)?;
        self.hint.iter().try_for_each(|hint| write!(f, "\nhint: {hint}"))
    }
}

#[cfg(test)]
mod tests {
    use runtime_report::{conclusion, resource_record, samples};
    use serde_json::json;

    use super::*;

    fn result(records: &[Json]) -> Option<Result<Report, RunError>> {
        let mut run = RunRecords::default();
        records.iter().for_each(|record| run.add(record.to_string().as_bytes()));
        run.result
    }

    #[test]
    fn records_become_report() {
        let report = samples::report(vec![samples::mode_update()]);
        let resource =
            json!({ "record": "resource", "resource": resource_record(&report.resources[0]) });
        let end = json!({ "record": "result", "data": conclusion(&report) });
        assert_eq!(result(&[resource.clone(), end.clone()]), Some(Ok(report)));
        assert_eq!(result(&[resource]), None, "the connection broke");
        assert_eq!(result(&[json!({ "record": "resource" }), end]), None);
        let error = json!({ "message": "no", "causes": ["why"], "hint": "ask" });
        let error = result(&[json!({ "record": "error", "error": error })]);
        assert_eq!(
            error,
            Some(Err(RunError { message: "no: why".into(), hint: Some("ask".into()) }))
        );
    }
}
