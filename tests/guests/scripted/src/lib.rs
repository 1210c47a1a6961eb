//! The resource type `scripted`: makes the host calls that its declaration lists, and logs their results.
//!
//! `tests/hostile/sequences` generates the declarations. The guest has its own bindings, whose types can be read from JSON.

mod calls;
mod definition;
mod script;

use bindings::exports::runtime::module::lifecycle::{
    self, Action, Change, CheckResult, Context, Needed, Reading, Verification, Work,
};
use bindings::exports::runtime::module::safety::{self, Conflict, Declared, Safety};
use bindings::runtime::host::results::{LifecycleError, Outcome};
use script::Script;

#[allow(
    unsafe_code,
    missing_docs,
    unreachable_pub,
    clippy::all,
    clippy::pedantic,
    reason = "generated"
)]
mod bindings {
    wit_bindgen::generate!({
        inline: "
            package test:scripted;

            world scripted {
                include runtime:module/resource-type@1.1.0;
                include runtime:unstable/imports@0.1.0;
                export runtime:module/content@1.1.0;
                export runtime:module/refresh@1.1.0;
                export runtime:module/safety@1.1.0;
            }
        ",
        path: "../../../wit",
        world: "test:scripted/scripted",
        generate_all,
        additional_derives: [serde::Deserialize],
        // These have flags or handles.
        additional_derives_ignore: ["observation", "attribute", "block", "description", "semantics", "needed", "check-result"],
    });

    use crate::Scripted;
    export!(Scripted with_types_in self);
}

struct Scripted;

impl lifecycle::Guest for Scripted {
    type Work = Script;

    fn check(desired: String, context: Context) -> Result<CheckResult, LifecycleError> {
        let script = Script::parse(&desired);
        script.run("check");

        // A rollback makes the steps of the script only if the object is as the run has left it.
        let denies_edits = script::answer(&script.desired, "denies_edits").unwrap_or(false)
            && context.more.iter().any(|(key, _)| key == "precedes-removal");
        // A script for a refresh needs a resource that has nothing else to do.
        if script.has_only("refresh") || denies_edits {
            return Ok(CheckResult::InSync(Reading {
                observed: None,
                outputs: None,
                refreshable: true,
                validation: None,
            }));
        }

        let change = Change {
            attribute: "calls".into(),
            before: None,
            after: None,
            reason: "the script runs each time".into(),
            content: None,
        };
        let planned = script::answer(&script.desired, "planned").unwrap_or_default();
        let validation = script::answer(&script.desired, "validation");
        Ok(CheckResult::NeedsApply(Needed {
            action: match script.attribute("ensure") {
                "present" => Action::Create,
                "absent" => Action::Delete,
                _ => Action::Update,
            },
            changes: vec![change],
            work: Work::new(script),
            observed: None,
            requests: Vec::new(),
            irreversible: None,
            needs_reboot: false,
            incomplete_preview: None,
            prerequisite: None,
            handles_refresh: false,
            planned,
            validation,
            stable_id: None,
            more: Vec::new(),
        }))
    }
}

impl lifecycle::GuestWork for Script {
    fn apply(&self, _: Context) -> Result<Outcome, LifecycleError> {
        self.run("apply");
        Ok(outcome())
    }

    fn verify(&self, _: Context) -> Result<Verification, LifecycleError> {
        self.run("verify");
        Ok(Verification::Converged(None))
    }
}

impl bindings::exports::runtime::module::refresh::Guest for Scripted {
    fn refresh(desired: String, _: Context) -> Result<Outcome, LifecycleError> {
        Script::parse(&desired).run("refresh");
        Ok(outcome())
    }
}

fn outcome() -> Outcome {
    Outcome {
        outputs: None,
        executed: false,
        handled_refresh: false,
        unchanged: false,
        output: None,
        more: Vec::new(),
    }
}

impl safety::Guest for Scripted {
    fn capabilities() -> Vec<String> {
        Vec::new()
    }

    fn inspect_safety(desired: String, _: Context) -> Result<Safety, LifecycleError> {
        Script::parse(&desired).run("inspect");
        Ok(Safety { claims: Vec::new(), affected_paths: Vec::new() })
    }

    fn composition_conflicts(
        _: Vec<Declared>,
        _: Context,
    ) -> Result<Vec<Conflict>, LifecycleError> {
        Ok(Vec::new())
    }
}
