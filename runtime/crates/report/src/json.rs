//! Converts a report to JSON, in the parts in which it is streamed.

use runtime_model::report::{Report, ResourceReport};
use serde_json::{Value as Json, json};

/// Returns the record of a finished resource. docs/formats/report.md lists its fields.
pub fn resource_record(resource: &ResourceReport) -> Json {
    to_json(resource)
}

/// Returns the report with a summary instead of its resources, whose records are written earlier.
pub fn conclusion(report: &Report) -> Json {
    // Leaves out the resources before the conversion, because there can be many.
    let rest = Report {
        is_undo: report.is_undo,
        awaits_confirmation: report.awaits_confirmation,
        may_end_login: report.may_end_login,
        needs_reboot: report.needs_reboot,
        rehearsal: report.rehearsal.clone(),
        selection: report.selection.clone(),
        report_version: report.report_version,
        run: report.run.clone(),
        mode: report.mode,
        owner: report.owner.clone(),
        serial: report.serial,
        bundle: report.bundle,
        modules: report.modules.clone(),
        started: report.started.clone(),
        ended: report.ended.clone(),
        files_read: report.files_read,
        notes: report.notes.clone(),
        resources: Vec::new(),
    };
    let mut parts = to_json(&rest);
    if let Some(map) = parts.as_object_mut() {
        map.remove("resources");
        map.insert("summary".to_owned(), json!(report.summary()));
    }
    parts
}

/// Converts a part of a report. Serialization cannot fail for its types: text, numbers and maps
/// with text keys.
fn to_json(part: &impl serde::Serialize) -> Json {
    serde_json::to_value(part)
        .unwrap_or_else(|error| json!({ "unserializable": error.to_string() }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples;

    #[test]
    fn conclusion_has_summary_without_resources() {
        let parts = conclusion(&samples::report(vec![samples::skipped(), samples::mode_update()]));
        assert_eq!(parts.get("resources"), None);
        assert_eq!(parts["summary"]["skipped"], 1);
        assert_eq!(parts["summary"]["would_change"], 1);
        assert_eq!(parts["report_version"], 2);
    }

    #[test]
    fn resource_record_can_be_parsed() {
        let resource = samples::created_with_diff();
        let read: ResourceReport = serde_json::from_value(resource_record(&resource)).unwrap();
        assert_eq!(read, resource);
    }
}
