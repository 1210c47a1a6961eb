//! Changes that need the consent of a person, by a saved plan.

use std::sync::PoisonError;

use runtime_model::key::Key;
use runtime_model::saved_plan::Premises;

use super::ResourceTurn;
use crate::apply::approval::change_stamp;
use crate::apply::verdict::FailureVerdict;

impl ResourceTurn<'_> {
    /// Notes what the planned change depends on, if the plan is saved.
    pub(super) fn save_premises(&self) {
        let Some(saved) = &self.run.premises else { return };
        let stamped = |path: &Key| (path.clone(), change_stamp(&self.run.node, path));
        let premises = Premises {
            run: None,
            inputs: self
                .resolved
                .inputs
                .as_ref()
                .map(|inputs| inputs.digests.clone())
                .unwrap_or_default(),
            stable_id: self.found_id.clone(),
            files: self.written_files.iter().map(stamped).collect(),
        };
        saved
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(self.resolved.id().clone(), premises);
    }

    /// Returns the verdict on a change that the saved plan of the run does not have. The plan has a
    /// replacement as one change.
    pub(super) fn approval_refusal(&self) -> Option<FailureVerdict> {
        if self.is_replacement || self.replaced.is_some() {
            return None;
        }
        let approval = self.run.approval.as_ref()?;
        let mut masked_report = self.report.clone();
        masked_report.edit_texts(&mut |text| self.run.node.known_secrets().mask(text));
        let reason = approval.refusal_reason(
            self.resolved,
            &masked_report,
            self.found_id.as_deref(),
            self.is_command(),
        )?;
        Some(self.refusal(reason, "plan again, and apply the new plan"))
    }
}
