//! The steps of a run. A plan, an apply and an undo all take them.

use runtime_model::ids::{OwnerName, RunId};
use runtime_model::report::{Note, NoteKind, Report, Severity};
use runtime_state::journal::random_run_id;
use runtime_state::{FORMAT_VERSION, RunEnding, RunKind, RunStart, StateView};

use crate::admission::AdmittedBundle;
use crate::apply::SettledIntents;
use crate::error::NodeError;
use crate::request::NodeRequest;
use crate::session::Session;
use crate::time::now_unix_ms;
use crate::{last_run, recovery, stored_program, stored_report};

/// Does `work`, and returns its report.
pub(crate) fn run<W: Work>(session: &mut Session<'_>, mut work: W) -> Result<Report, NodeError> {
    // A plan has no id. It takes the same steps, and each of them writes nothing.
    let shared_id = if W::KIND == RunKind::Apply { session.request.run_id.clone() } else { None };
    let id = session.state.store().map(|_| shared_id.unwrap_or_else(random_run_id));

    // Refusals come first, so a refused run has no record. An apply also completes an interrupted
    // undo here.
    step("check", || work.check(session, id.as_ref()))?;

    // The run is on disk before any intent refers to it.
    record_start(session, &work, id.as_ref())?;

    // Programs and staged files of a killed run must be gone before anything reads the node.
    let settled =
        step("recover", || recovery::settle(session, id.as_ref(), work.owner(), work.admitted()))?;

    // All claims are taken, and the log for an undo is set up, before the first change. So a
    // conflict ends the run while the node is as it was.
    let prepared = step("prepare", || work.prepare(session, id.as_ref(), settled));
    let prepared = prepared.map_err(|error| record_early_end(session, id.as_ref(), error))?;

    // This step makes the run's own changes. From here on, a failure is an outcome in the report.
    let mut report = step("execute", || work.execute(session, id.as_ref(), prepared))?;
    keep_program_current(session.request, &mut report);
    note_reboot(session.request, &mut report);
    note_container(session.request, &mut report);
    note_secrets_in_image(session, &mut report);
    note_weak_sandbox(session, &mut report);
    note_conversion(session.state.view(), &mut report);
    mask(session, &mut report);

    // The run ends on disk before an undo may roll it back.
    step("record", || record_end(session, id.as_ref(), &report))?;
    step("follow up", || work.follow_up(session, &mut report))?;
    Ok(report)
}

/// Runs `work` in a span, and logs its duration for `RUNTIME_LOG`.
pub(crate) fn step<T>(name: &str, work: impl FnOnce() -> T) -> T {
    let _span = tracing::debug_span!("step", name).entered();
    let began = std::time::Instant::now();
    let result = work();
    tracing::debug!(elapsed = ?began.elapsed(), "the step `{name}` has ended");
    result
}

/// The parts of a run that depend on its purpose: [converging](crate::converge) or
/// [undoing](crate::undo). `id` is `None` in a plan.
pub(crate) trait Work {
    const KIND: RunKind;
    type Prepared;

    fn owner(&self) -> &OwnerName;

    /// Returns the bundle, whose modules can settle intents.
    fn admitted(&self) -> Option<&AdmittedBundle> {
        None
    }

    /// Fails if the run must not start.
    fn check(&mut self, _session: &mut Session<'_>, _id: Option<&RunId>) -> Result<(), NodeError> {
        Ok(())
    }

    /// Decides what to do.
    fn prepare(
        &mut self,
        session: &mut Session<'_>,
        id: Option<&RunId>,
        settled: SettledIntents,
    ) -> Result<Self::Prepared, NodeError>;

    /// Does it, or in a plan only reports it.
    fn execute(
        &mut self,
        session: &mut Session<'_>,
        id: Option<&RunId>,
        prepared: Self::Prepared,
    ) -> Result<Report, NodeError>;

    /// Acts on the result of the recorded run.
    fn follow_up(
        &mut self,
        _session: &mut Session<'_>,
        _report: &mut Report,
    ) -> Result<(), NodeError> {
        Ok(())
    }
}

fn keep_program_current(request: &NodeRequest, report: &mut Report) {
    if report.run.is_some() && request.is_for_system() {
        report.notes.extend(stored_program::keep_current());
    }
}

fn mask(session: &Session<'_>, report: &mut Report) {
    let secrets = session.context.node.known_secrets();
    if secrets.is_empty() {
        return;
    }
    for resource in &mut report.resources {
        resource.edit_texts(&mut |text| secrets.mask(text));
    }
    for Note { message, hint, .. } in &mut report.notes {
        std::iter::once(message).chain(hint).for_each(|text| secrets.mask(text));
    }
}

/// Says what differs in a container without a sandbox.
fn note_container(request: &NodeRequest, report: &mut Report) {
    use host_base::container::{is_bare, lacks_namespaces};
    let notes = [
        (
            lacks_namespaces(),
            "this container cannot make a sandbox, so guards, validators and queries of built-in types run without one",
        ),
        (is_bare(), "no init system runs here: services are enabled, but not started"),
        (request.builds_image, "this run builds an image, so health checks are skipped"),
    ];
    let is_apply = report.mode == runtime_model::report::RunMode::Apply;
    let notes = notes.into_iter().filter(|(holds, _)| *holds && is_apply);
    report.notes.extend(notes.map(|(_, message)| Note {
        kind: None,
        severity: Severity::Info,
        message: message.to_owned(),
        hint: None,
    }));
}

fn note_secrets_in_image(session: &Session<'_>, report: &mut Report) {
    if session.request.builds_image && !session.context.node.known_secrets().is_empty() {
        report.notes.push(Note {
            kind: None,
            severity: Severity::Warning,
            message: "whoever gets this image can read the secrets that the run writes".to_owned(),
            hint: Some("give secrets to the container when it starts".to_owned()),
        });
    }
}

fn note_weak_sandbox(session: &Session<'_>, report: &mut Report) {
    report.notes.extend(session.context.node.sandbox_lacks().map(|feature| Note { kind: None, severity: Severity::Info,
 message: format!("the sandbox on this node lacks {feature}, so a program that fails there gives no answer"), hint: None }));
}

/// Warns that older programs cannot use the state after this run, or after the apply of this plan.
fn note_conversion(view: &StateView, report: &mut Report) {
    let Some(format) = view.converted_from() else { return };
    let message = format!(
        "this version converts the state from format {format} to {FORMAT_VERSION}, which older versions cannot read"
    );
    let hint = format!(
        "if the node has an older `runtime` for a timer or the agent, upgrade that too: see `runtime help upgrades`\n\
         the old state is kept in `{}`; delete that file once you will not go back to the older version",
        view.copy_in_format(format).display()
    );
    report.notes.push(Note { kind: None, severity: Severity::Warning, message, hint: Some(hint) });
}

/// Adds a note if the system needs a reboot, or would need one after this plan.
fn note_reboot(request: &NodeRequest, report: &mut Report) {
    let of_system = request.is_for_system().then(host_drivers::reboot::reason).flatten();
    let of_run = || "a change of this run needs it".to_owned();
    if let Some(reason) = of_system.or_else(|| report.needs_reboot.then(of_run)) {
        report.needs_reboot = true;
        report.notes.push(Note {
            kind: Some(NoteKind::Reboot),
            severity: Severity::Info,
            message: format!("the node needs a reboot: {reason}"),
            hint: None,
        });
    }
}

fn record_start<W: Work>(
    session: &mut Session<'_>,
    work: &W,
    id: Option<&RunId>,
) -> Result<(), NodeError> {
    let Some((store, id)) = session.state.store().zip(id) else { return Ok(()) };
    let start = RunStart {
        run: id.clone(),
        kind: W::KIND,
        owner: Some(work.owner().clone()),
        author: session.request.provenance.author.clone(),
        at: now_unix_ms(),
    };
    store.begin_run(&start)?;
    Ok(last_run::mark(store.view(), session.request, id)?)
}

fn record_early_end(session: &mut Session<'_>, id: Option<&RunId>, error: NodeError) -> NodeError {
    match session.state.store().zip(id) {
        Some((store, id)) => recovery::end_early(store, id, error),
        None => error,
    }
}

fn record_end(
    session: &mut Session<'_>,
    id: Option<&RunId>,
    report: &Report,
) -> Result<(), NodeError> {
    let Some((store, id)) = session.state.store().zip(id) else { return Ok(()) };
    store.put_report(id, &stored_report::encode(report), &report.summary())?;
    Ok(store.end_run(id, run_ending(report), now_unix_ms(), None)?)
}

pub(crate) fn run_ending(report: &Report) -> RunEnding {
    let summary = report.summary();
    if summary.unresolved > 0 {
        RunEnding::Unresolved
    } else if summary.failed > 0 {
        RunEnding::Failed
    } else if summary.blocked + summary.unknown + summary.stuck + summary.left_out > 0 {
        RunEnding::Incomplete
    } else {
        RunEnding::Converged
    }
}
