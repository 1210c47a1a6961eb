//! Tests text differences for plans.

use host_access::{AssetName, Phase, Sensitivity};

use crate::files::FileContent;
use crate::files::diff::{MAX_DIFF_BYTES, TextDiff, text_diff};
use crate::shared::testing::{TestAttempt, all_permissions, digest_of, stranger};

const OPEN_SECRET: &str =
    "sensitive, not shown; with its present mode, every user can read the file";

fn diff(attempt: &mut TestAttempt, path: &str, after: &[u8]) -> Option<TextDiff> {
    attempt.context.set_phase(Phase::Check);
    let asset = FileContent::Asset(AssetName::Plain(digest_of(after)));
    let difference = text_diff(&mut attempt.context, path.as_bytes(), &asset, "").ok();
    assert_eq!(attempt.context.phase(), Phase::Check);
    difference
}

#[test]
#[ignore = "needs root"]
fn diff_shows_three_context_lines() {
    let after = b"1\n2\n3\n4\nfive\n6\n7\n8\n9\x1b[0m\n";
    let mut attempt = TestAttempt::with_assets(all_permissions("file.a"), &[after, b"new\n"]);
    attempt.write("/f", b"1\n2\n3\n4\n5\n6\n7\n8\n9");
    let expected = concat!(
        "@@ -2,8 +2,8 @@\n 2\n 3\n 4\n-5\n+five\n 6\n 7\n 8\n",
        "-9\n\\ No newline at end of file\n+9\\u{1b}[0m\n",
    );
    assert_eq!(diff(&mut attempt, "/f", after), Some(TextDiff::Unified(expected.into())));
    let expected = "@@ -0,0 +1 @@\n+new\n";
    assert_eq!(diff(&mut attempt, "/none/new", b"new\n"), Some(TextDiff::Unified(expected.into())));
}

#[test]
#[ignore = "needs root"]
fn binary_content_is_summarized() {
    let large = vec![b'x'; 2 << 20];
    let mut attempt =
        TestAttempt::with_assets(all_permissions("file.a"), &[b"text\n", b"\xff\xfe", &large]);
    attempt.write("/text", b"0123456789");
    attempt.write("/nul", b"a\0b");
    std::fs::create_dir(attempt.host("/d")).unwrap();
    std::os::unix::fs::symlink("/text", attempt.host("/link")).unwrap();
    let mut summary = |path: &str, after: &[u8]| match diff(&mut attempt, path, after) {
        Some(TextDiff::Summary(text)) => text,
        other => panic!("{other:?}"),
    };
    assert_eq!(summary("/text", b"\xff\xfe"), "binary, 10 → 2 bytes");
    assert_eq!(summary("/nul", b"text\n"), "binary, 3 → 5 bytes");
    assert_eq!(summary("/text", &large), "large, 10 → 2097152 bytes");
    assert_eq!(summary("/d", b"text\n"), "directory → file, 5 bytes");
    assert_eq!(summary("/link", b"text\n"), "symbolic link → file, 5 bytes");
}

#[test]
#[ignore = "needs root"]
fn long_diff_is_truncated() {
    let after = b"x\n".repeat(100_000);
    let mut attempt = TestAttempt::with_assets(all_permissions("file.a"), &[&after]);
    let Some(TextDiff::Unified(text)) = diff(&mut attempt, "/f", &after) else { panic!() };
    assert!(text.len() < MAX_DIFF_BYTES + 100);
    assert!(text.ends_with("more lines\n"), "{}", &text[text.len() - 40..]);
}

#[test]
#[ignore = "needs root"]
fn diff_needs_read_access() {
    let mut permissions = all_permissions("file.a");
    permissions.effects.clear();
    let mut attempt = TestAttempt::with_assets(permissions, &[b"new\n"]);
    attempt.write("/f", b"old\n");
    assert_eq!(diff(&mut attempt, "/f", b"new\n"), None, "the resource declared nothing");

    let mut attempt = TestAttempt::with_assets(stranger(|_| {}), &[b"new\n"]);
    attempt.write("/etc/shadow", b"old\n");
    assert_eq!(diff(&mut attempt, "/etc/shadow", b"new\n"), None, "policy grants nothing");
    assert_eq!(diff(&mut attempt, "/etc/shadow", b"not listed"), None);

    let mut permissions = all_permissions("file.a");
    permissions.assets.insert(AssetName::Plain(digest_of(b"hunter2\n")), Sensitivity::Sensitive);
    let mut attempt = crate::files::root_tests::with_sensitive(permissions, b"hunter2\n");
    attempt.write("/f", b"old secret\n");
    assert_eq!(diff(&mut attempt, "/f", b"hunter2\n"), Some(TextDiff::Summary(OPEN_SECRET.into())));
}

#[test]
#[ignore = "needs root"]
fn diff_hides_sensitive_content() {
    let mut attempt = TestAttempt::with_assets(all_permissions("file.a"), &[b"plain\n"]);
    attempt.mark_secret("/f");
    attempt.write("/f", b"hunter2\n");
    assert_eq!(
        diff(&mut attempt, "/f", b"plain\n"),
        Some(TextDiff::Summary("sensitive, not shown".into()))
    );
    let secret: AssetName = "secret:file.a/content".parse().unwrap();
    let mut permissions = all_permissions("file.a");
    permissions.assets.insert(secret.clone(), Sensitivity::Sensitive);
    let mut attempt = TestAttempt::with(permissions);
    attempt.write("/f", b"old\n");
    attempt.context.set_phase(Phase::Check);
    let difference =
        text_diff(&mut attempt.context, b"/f", &FileContent::Asset(secret), "").unwrap();
    assert_eq!(difference, TextDiff::Summary(OPEN_SECRET.into()));
}

#[test]
#[ignore = "needs root"]
fn inline_content_is_compared() {
    let mut attempt = TestAttempt::with(all_permissions("file.a"));
    attempt.write("/f", b"old\n");
    attempt.context.set_phase(Phase::Check);
    let difference =
        text_diff(&mut attempt.context, b"/f", &FileContent::Inline(b"new\n"[..].into()), "")
            .unwrap();
    assert_eq!(difference, TextDiff::Unified("@@ -1 +1 @@\n-old\n+new\n".into()));
}
