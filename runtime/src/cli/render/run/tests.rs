//! Tests the output for each kind of run: failed, successful, refused, interrupted and disown.

use insta::assert_snapshot;
use runtime_report::samples;
use runtime_state::journal::{IntentEvent, IntentOutcome};
use runtime_state::{RunKind, RunRecord};

use super::super::history::tests::record;
use super::*;

fn run(record: RunRecord) -> RunOnRecord {
    RunOnRecord {
        record,
        report: None,
        entries: Vec::new(),
        open: Vec::new(),
        rollbacks: Vec::new(),
    }
}

fn entry_of(event: JournalEvent, resource: Option<&str>, detail: Option<&str>) -> JournalEntry {
    JournalEntry {
        sequence: 1,
        run: "00112233445566778899aabbccddeeff".parse().unwrap(),
        resource: resource.map(|id| id.parse().unwrap()),
        event,
        detail: detail.map(str::to_owned),
    }
}

fn text(run: &RunOnRecord) -> String {
    render(run, &ReportStyle { details: true, ..ReportStyle::default() })
}

#[test]
fn failed_run_starts_with_cause() {
    let resources =
        vec![samples::unchanged(), samples::unmet(), samples::failed(), samples::refused()];
    let failed = RunOnRecord {
        report: Some(samples::applied(resources)),
        ..run(record(RunKind::Apply, Some(RunEnding::Failed)))
    };
    assert_snapshot!(text(&failed), @"
    run 00112233445566778899aabbccddeeff: apply of `site`, failed
    cause: `file.slow` failed: exceeded the deadline of 30000 ms (and 1 more)
    hint: increase `meta { timeout }` if the work needs more time
    serial 3, bundle abababababab, began 2025-01-01T00:00:00.000Z, took 1.2 s

      = file.same is unchanged
          module: file 1c1c1c1c1c1c
          used: 1.5 ms

      ? file.later is blocked: it requires `file.slow`, which failed
          module: file 1c1c1c1c1c1c
          used: 1.5 ms

      ! file.slow failed
          error: content: exceeded the deadline of 30000 ms
          hint: increase `meta { timeout }` if the work needs more time
          state: unknown, may have changed
          where: module file, phase apply, limit deadline 30000ms
          module: file 1c1c1c1c1c1c
          used: 1.5 ms of 30 s, 1216 KiB of 64 MiB
          log: writing
          log: still writing

      ! file.sly failed
          error: `files.write` of `/etc/shadow` is denied: the phase `check` allows no changes
          state: nothing was changed
          where: module file, phase check
          module: file 1c1c1c1c1c1c
          used: 1.5 ms

    apply: 2 failed, 1 blocked, 1 unchanged
    ");
    let first: Vec<String> = text(&failed).lines().take(3).map(str::to_owned).collect();
    assert!(
        first
            .join("\n")
            .contains("`file.slow` failed: exceeded the deadline of 30000 ms (and 1 more)"),
        "{first:?}"
    );
}

#[test]
fn successful_run_has_no_cause() {
    let report = Some(samples::applied(vec![samples::unchanged(), samples::drifted()]));
    let converged =
        RunOnRecord { report, ..run(record(RunKind::Apply, Some(RunEnding::Converged))) };
    assert_snapshot!(text(&converged), @r#"
    run 00112233445566778899aabbccddeeff: apply of `site`, converged
    serial 3, bundle abababababab, began 2025-01-01T00:00:00.000Z, took 1.2 s

      = file.same is unchanged
          module: file 1c1c1c1c1c1c
          used: 1.5 ms

      ~ file.hosts updated (drift: changed since the last run)
          mode = "0600" -> "0644" (the mode differs)
          module: file 1c1c1c1c1c1c
          used: 1.5 ms

    apply: 1 updated, 1 unchanged
    "#);
    assert_eq!(fields(&converged)["cause"], Json::Null);
    assert_eq!(fields(&converged)["report"]["summary"]["changed"], 1);
}

#[test]
fn refused_run_shows_journal_cause() {
    let why = "path `/etc/motd`, claimed by `file.a` of `site`, is held by `file.b` of `other`\npath `/etc/issue`, and so on";
    let ended = entry_of(JournalEvent::RunEnded, None, Some(why));
    let entries = vec![entry_of(JournalEvent::RunBegan, None, None), ended];
    assert_snapshot!(text(&RunOnRecord { entries, ..run(record(RunKind::Apply, Some(RunEnding::Refused))) }), @r#"
    run 00112233445566778899aabbccddeeff: apply of `site`, refused
    cause: path `/etc/motd`, claimed by `file.a` of `site`, is held by `file.b` of `other` (and 1 more)
    bundle abababababab, began 2025-01-01T00:00:00.000Z, took 1.2 s
    "#);
}

#[test]
fn interrupted_run_lists_open_resources() {
    let entries = vec![
        entry_of(JournalEvent::RunBegan, None, None),
        entry_of(JournalEvent::Intent(IntentEvent::Intended), Some("file.a"), None),
        entry_of(
            JournalEvent::Intent(IntentEvent::Ended(IntentOutcome::PartialUnknown)),
            Some("file.a"),
            Some("it \u{1b} broke\noff"),
        ),
    ];
    let lost = RunOnRecord {
        entries,
        open: vec!["file.a".parse().unwrap()],
        ..run(record(RunKind::Apply, None))
    };
    assert_snapshot!(text(&lost), @r#"
    run 00112233445566778899aabbccddeeff: apply of `site`, lost
    cause: the run was interrupted: its process was killed, the machine stopped, or the state could not be written; not recovered: `file.a`
    hint: apply the bundle again, or run `runtime recover`
    bundle abababababab, began 2025-01-01T00:00:00.000Z

      file.a: intended
      file.a: partial unknown: it \u{1b} broke (and 1 more)
    "#);
    assert!(cause(&run(record(RunKind::Apply, None))).unwrap().hint.is_none(), "no change is open");
}

#[test]
fn disown_lists_claims() {
    let detail =
        r#"{"claim":{"domain":"path","key":"/etc/motd","qualifier":"*"},"resource":"file.motd"}"#;
    let entries = vec![
        entry_of(JournalEvent::RunBegan, None, None),
        entry_of(JournalEvent::Disowned, None, Some(detail)),
    ];
    let disown = RunOnRecord { entries, ..run(record(RunKind::Disown, Some(RunEnding::Disowned))) };
    assert_snapshot!(text(&disown), @"
    run 00112233445566778899aabbccddeeff: disown of `site`, disowned
    bundle abababababab, began 2025-01-01T00:00:00.000Z, took 1.2 s

      file.motd: path /etc/motd (*)

    disown: 1 claim given up
    ");
    assert_snapshot!(fields(&disown), @r#"{"cause":null,"journal":[{"detail":null,"event":"run_began","resource":null},{"detail":{"claim":{"domain":"path","key":"/etc/motd","qualifier":"*"},"resource":"file.motd"},"event":"disowned","resource":null}],"open":[],"report":null,"run":{"author":null,"began":"2025-01-01T00:00:00.000Z","bundle":"sha256:abababababababababababababababababababababababababababababababab","counts":null,"ended":"2025-01-01T00:00:01.250Z","id":"00112233445566778899aabbccddeeff","mode":"disown","outcome":"disowned","owner":"site","took_ms":1250}}"#);
}

#[test]
fn colours_only_add_escape_sequences() {
    let report = Some(samples::applied(vec![samples::failed()]));
    let failed = RunOnRecord { report, ..run(record(RunKind::Apply, Some(RunEnding::Failed))) };
    let coloured = ReportStyle { palette: Palette::coloured(), details: true, is_approved: false };
    let stripped = anstream::adapter::strip_str(&render(&failed, &coloured)).to_string();
    assert_eq!(stripped, text(&failed));
}
