//! The rule that no message quotes a value. Every message of every call is checked. This module
//! adds calls whose messages could quote one.

use crate::probe::Probe;
use crate::subject::CompiledSample;
use crate::values;

/// Maximum number of declarations that are tried.
const MAX_SUBJECTS: usize = 8;

pub(crate) fn check(probe: &Probe<'_>, subjects: &[CompiledSample]) {
    for subject in subjects.iter().take(MAX_SUBJECTS) {
        for attribute in &probe.description().attributes {
            for value in values::marked(&attribute.attribute_type) {
                let sample = subject.sample.with(&attribute.name, Some(value));
                // A sensitive attribute becomes a slot here, as it does in a run.
                let Ok(sample) = sample.canonical(probe.description()) else { continue };
                let compiled = probe.compile(&sample);
                if attribute.identity {
                    probe.identity(&sample);
                }
                if attribute.exported {
                    probe.export(&sample, &attribute.name);
                }
                if let Some(Ok(compiled)) = compiled {
                    probe.validate(&sample, &compiled.desired);
                }
            }
        }
    }
}
