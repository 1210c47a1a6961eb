use insta::assert_snapshot;
use runtime_model::report::{
    Action, Note, Outcome, Refresh, RefreshEnding, Report, ResourceReport, Severity,
};

use runtime_model::review::{CommandPurpose, Impact, ImpactKind, ReportedCommand, ReportedObject};

use crate::{Palette, ReportStyle, render, samples};

fn plain(report: &Report) -> String {
    render(report, &ReportStyle::default())
}

#[test]
fn created_file_with_content_diff() {
    assert_snapshot!(plain(&samples::report(vec![samples::created_with_diff(), samples::unchanged()])), @r#"
    plan of site

      + file.motd will be created
          mode = "0644"
          content:
            +Welcome to db1
            +	Be kind

    plan: 1 to create, 1 unchanged
    "#);
}

#[test]
fn update_shows_old_and_new_mode() {
    assert_snapshot!(plain(&samples::report(vec![samples::mode_update()])), @r#"
    plan of site

      ~ file.hosts will be updated
          mode = "0600" -> "0644"

    plan: 1 to update
    "#);
}

#[test]
fn many_triggers_are_counted() {
    let because_of = ('a'..='g').map(|name| format!("file.{name}").parse().unwrap()).collect();
    let refresh = Some(Refresh { because_of, ending: RefreshEnding::Would });
    let service = samples::resource("service.web", Outcome::WouldChange, Action::Update);
    let report = samples::report(vec![ResourceReport { refresh, ..service }]);
    assert!(plain(&report).contains(
        "triggered by file.a, file.b, file.c, file.d, file.e and 2 more, shown with -v\n"
    ));
    assert!(
        render(&report, &ReportStyle { details: true, ..ReportStyle::default() })
            .contains("file.e, file.f, file.g\n")
    );
}

#[test]
fn provider_is_shown() {
    let resource = samples::resource("package.web", Outcome::WouldChange, Action::Create);
    let report = samples::report(vec![ResourceReport {
        provider: Some("apt".parse().unwrap()),
        ..resource
    }]);
    let text = render(&report, &ReportStyle { details: true, ..ReportStyle::default() });
    assert!(text.contains("module: package, provider apt\n"), "{text}");
}

#[test]
fn drift_is_shown() {
    assert_snapshot!(plain(&samples::applied(vec![samples::drifted()])), @r#"
    apply of site

      ~ file.hosts updated (drift: changed since the last run)
          mode = "0600" -> "0644"

    apply: 1 updated
    "#);
}

#[test]
fn failure_shows_limit_and_dependents() {
    assert_snapshot!(plain(&samples::applied(vec![samples::failed(), samples::unmet()])), @r"
    apply of site

      ! file.slow failed
          error: content: exceeded the deadline of 30000 ms
          hint: increase `meta { timeout }` if the work needs more time
          state: unknown, may have changed
          log: writing
          log: still writing

      ? file.later is blocked: it requires `file.slow`, which failed

    apply: 1 failed, 1 blocked
    ");
}

#[test]
fn refused_and_skipped_show_reasons() {
    let resources = vec![samples::refused(), samples::skipped(), samples::unresolved()];
    assert_snapshot!(plain(&samples::report(resources)), @"
    plan of site

      ! file.sly failed
          error: `files.write` of `/etc/shadow` is denied: the phase `check` allows no changes

      > file.gated is skipped: `control { if }` is false
      ! file.open failed: run 00112233445566778899aabbccddeeff was interrupted during a change

    plan: 2 failed, 1 skipped
    ");
}

#[test]
fn unconverged_resources_show_reasons() {
    let resources = vec![
        samples::resource_with_reason(
            "package.web",
            Outcome::NoProvider,
            "no provider serves `alpine`",
        ),
        samples::resource_with_reason(
            "service.web",
            Outcome::CannotPlan,
            "services do not run below `--root`",
        ),
        samples::resource_with_reason(
            "file.last",
            Outcome::NotReached,
            "the run stopped at the first failure",
        ),
    ];
    assert_snapshot!(plain(&samples::applied(resources)), @"
    apply of site

      ? package.web is blocked: no provider serves `alpine`
      ? service.web has an unknown result: services do not run below `--root`
      ? file.last is blocked: the run stopped at the first failure

    apply: 2 blocked, 1 unknown
    ");
}

#[test]
fn notes_are_shown_without_changes() {
    let hint = Some("remove the rule".to_owned());
    let message = "the policy rule `nginx` is not used".to_owned();
    let notes = vec![
        Note { kind: None, severity: Severity::Info, message, hint },
        Note {
            kind: None,
            severity: Severity::Warning,
            message: "the cache is not used".to_owned(),
            hint: None,
        },
    ];
    let report = Report { notes, ..samples::applied(vec![samples::unchanged()]) };
    assert_snapshot!(plain(&report), @"
    apply of site
    note: the policy rule `nginx` is not used
      hint: remove the rule
    warning: the cache is not used

    apply: no changes, 1 unchanged
    ");
}

#[test]
fn details_list_unchanged_resources() {
    let view = ReportStyle { details: true, ..ReportStyle::default() };
    assert_snapshot!(render(&samples::report(vec![samples::unchanged()]), &view), @"
    plan of site (serial 3, bundle abababababab, files read: 3)

      = file.same is unchanged
          module: file 1c1c1c1c1c1c
          used: 1.5 ms

    plan: no changes, 1 unchanged
    ");
}

#[test]
fn details_show_time_and_memory() {
    let view = ReportStyle { details: true, ..ReportStyle::default() };
    let resources = vec![
        samples::failed(),
        samples::unchanged(),
        ResourceReport { duration_us: 0, ..samples::skipped() },
    ];
    assert_snapshot!(render(&samples::applied(resources), &view), @r"
    apply of site (run 00112233445566778899aabbccddeeff, serial 3, bundle abababababab, files read: 3)

      ! file.slow failed
          error: content: exceeded the deadline of 30000 ms
          hint: increase `meta { timeout }` if the work needs more time
          state: unknown, may have changed
          where: module file, phase apply, limit deadline 30000ms
          module: file 1c1c1c1c1c1c
          used: 1.5 ms of 30 s, 1216 KiB of 64 MiB
          log: writing
          log: still writing

      = file.same is unchanged
          module: file 1c1c1c1c1c1c
          used: 1.5 ms

      > file.gated is skipped: `control { if }` is false
          module: file 1c1c1c1c1c1c

    apply: 1 failed, 1 skipped, 1 unchanged
    ");
}

#[test]
fn colours_only_add_escape_sequences() {
    let resources = || vec![samples::created_with_diff(), samples::failed(), samples::skipped()];
    let coloured = ReportStyle { palette: Palette::coloured(), ..ReportStyle::default() };
    let text = render(&samples::report(resources()), &coloured);
    assert!(text.contains("\u{1b}[32m  +\u{1b}[0m"), "{text}");
    assert_eq!(
        anstream::adapter::strip_str(&text).to_string(),
        plain(&samples::report(resources()))
    );
}

#[test]
fn untrusted_text_is_escaped() {
    let evil = "\u{1b}]52;c;cm0gLXJm\u{7}\u{9b}31m\u{202e}\rgone";
    let text = render(&hostile(evil), &ReportStyle { details: true, ..ReportStyle::default() });
    let bad: Vec<char> =
        text.chars().filter(|c| host_access::text::needs_escape(*c) && *c != '\n').collect();
    assert!(bad.is_empty(), "{bad:?} in {text}");
    assert_eq!(text.matches("\\u{9b}31m").count(), 22, "every field is shown:\n{text}");
}

/// Returns a report with `evil` in every text field.
fn hostile(evil: &str) -> Report {
    let text = || Some(evil.to_owned());
    let mut failed: ResourceReport = samples::failed();
    let failure = failed.failure.as_mut().unwrap();
    failure.module = evil.to_owned();
    failure.attribute = text();
    failure.message = evil.to_owned();
    failure.hint = text();
    failure.limit = text();
    failed.log = vec![evil.to_owned().into()];
    failed.reason = text();
    failed.incomplete_preview = text();
    let mut changed = samples::mode_update();
    let change = &mut changed.changes[0];
    change.attribute = evil.to_owned();
    change.before = Some(evil.into());
    change.reason = evil.to_owned();
    change.diff = text();
    change.path = text();
    changed.objects.push(ReportedObject {
        kind: "path".into(),
        name: evil.to_owned() + "/",
        is_auxiliary: false,
    });
    changed.impacts.insert(Impact::new(ImpactKind::Stops, evil));
    changed.commands.push(ReportedCommand {
        input: text(),
        ..ReportedCommand::new(CommandPurpose::Change, vec![text()], evil.to_owned())
    });
    let notes =
        vec![Note { kind: None, severity: Severity::Info, message: evil.to_owned(), hint: text() }];
    Report { notes, ..samples::report(vec![failed, changed]) }
}
