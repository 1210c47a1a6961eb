//! Tests access control on real files: grants behind links, protected objects, and objects with
//! two names.

use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::sync::Arc;

use host_access::{DenialRule, Grant, PathPattern};
use host_base::error::HostCallError;

use crate::shared::bindings::runtime::host::files::{Content, HostObject as _};
use crate::shared::node::Node;
use crate::shared::testing::{
    TestAttempt, TestMount, all_permissions, assert_error, attempt_on, attributes, stranger,
};

fn patterns(texts: &[&str]) -> Vec<PathPattern> {
    texts.iter().map(|text| PathPattern::parse(text).unwrap()).collect()
}

/// Returns an attempt of an external module that may read and write beneath `/srv/app`.
fn app(more: impl FnOnce(&mut Grant)) -> TestAttempt {
    let attempt = TestAttempt::with(stranger(|grant| {
        grant.files.read = patterns(&["/srv/app/**"]);
        grant.files.write = patterns(&["/srv/app/**"]);
        more(grant);
    }));
    attempt.write("/srv/app/sub/f", b"in");
    attempt.write("/etc/shadow", b"out");
    attempt
}

fn denied<T>(result: Result<T, HostCallError>) -> DenialRule {
    match result {
        Err(HostCallError::Denied(denial)) => denial.rule,
        Err(other) => panic!("{other:?}"),
        Ok(_) => panic!("it was allowed"),
    }
}

#[test]
#[ignore = "needs root"]
fn grant_applies_behind_links() {
    let mut attempt = app(|_| {});
    symlink("/etc", attempt.host("/srv/app/link")).unwrap();
    symlink("/srv/app/sub", attempt.host("/srv/app/inner")).unwrap();
    symlink("/nowhere", attempt.host("/srv/app/dangling")).unwrap();
    attempt.put("/srv/app/sub/g", b"x").unwrap();
    attempt.put("/srv/app/inner/h", b"x").unwrap();
    for path in ["/srv/app/link/none", "/srv/app/dangling/x", "/srv/app/link/shadow"] {
        let handle = attempt.open(path).unwrap();
        let rule = denied(attempt.observe(handle));
        assert!(matches!(rule, DenialRule::NotGranted { .. }), "{path}: {rule:?}");
    }
    let denial = attempt.context.denial().unwrap();
    assert_eq!(
        denial.to_string(),
        "`files.object.observe` on `/srv/app/link/shadow` is denied: policy does not grant the module `files.read` for this path"
    );
    assert!(
        denial.suggested_rule.as_ref().unwrap().contains(r#"files { read = ["/etc/shadow"] }"#),
        "the rule is about where it leads"
    );
}

#[test]
#[ignore = "needs root"]
fn foreign_module_holds_few_staged_files() {
    let mut attempt = app(|_| {});
    let stage = |attempt: &mut TestAttempt, number: usize| {
        attempt.write(&format!("/srv/app/{number}/f"), b"old");
        let handle = attempt.observed(&format!("/srv/app/{number}/f"));
        attempt.stage(handle, b"new")
    };

    let limit = crate::shared::context::MAX_STAGED_FILES;
    let held: Vec<_> = (0..limit).map(|number| stage(&mut attempt, number).unwrap()).collect();
    assert!(matches!(stage(&mut attempt, limit), Err(HostCallError::TooLarge(_))));

    attempt.drop_staged(held[0]);
    stage(&mut attempt, limit).unwrap();
}

#[test]
#[ignore = "needs root"]
fn file_grant_covers_only_that_file() {
    let mut attempt = TestAttempt::with(stranger(|grant| {
        grant.files.read = patterns(&["/etc/motd", "/"]);
        grant.files.write = patterns(&["/etc/motd"]);
    }));
    attempt.write("/etc/motd", b"x");
    attempt.put("/etc/motd", b"y").unwrap();
    assert!(matches!(denied(attempt.open("/etc/passwd")), DenialRule::NotGranted { .. }));
    let root = attempt.open("/").unwrap();
    attempt.observe(root).unwrap().unwrap();
}

#[test]
#[ignore = "needs root"]
fn privileged_attributes_need_policy_flags() {
    let mut attempt = app(|_| {});
    let new = attempt.observed("/srv/app/new");
    for mode in [0o4755, 0o2755, 0o1755] {
        let staged =
            attempt.stage_with(new, Content::Inline(vec![]), attributes(None, None, Some(mode)));
        assert!(matches!(denied(staged), DenialRule::PrivilegeFlag { flag: "setuid", .. }));
    }
    for desired in [attributes(Some(33), None, None), attributes(None, Some(33), None)] {
        assert!(matches!(
            denied(attempt.context.make_directory(new.borrow(), desired)),
            DenialRule::PrivilegeFlag { flag: "chown", .. }
        ));
    }
    for target in ["/etc/shadow", "../../../etc/shadow", "../other", "/srv/app", "sub/f"] {
        let result =
            attempt.context.make_symlink(new.borrow(), target.into(), attributes(None, None, None));
        assert!(
            matches!(denied(result), DenialRule::PrivilegeFlag { flag: "links", .. }),
            "{target}"
        );
    }
    assert_eq!(attempt.names("/srv/app"), ["sub"]);

    let mut builtin = app(|grant| grant.builtin = true);
    let new = builtin.observed("/srv/app/new");
    builtin
        .context
        .make_symlink(new.borrow(), b"sub/f".to_vec(), attributes(Some(0), Some(0), None))
        .unwrap();

    let mut trusted = app(|grant| {
        grant.files.setuid = true;
        grant.files.chown = true;
        grant.files.links = true;
    });
    let new = trusted.observed("/srv/app/new");
    trusted
        .context
        .make_symlink(new.borrow(), b"/etc/shadow".to_vec(), attributes(Some(33), None, None))
        .unwrap();
    let file = trusted.observed("/srv/app/sub/f");
    trusted
        .context
        .set_attributes(file.borrow(), attributes(Some(33), Some(33), Some(0o4755)))
        .unwrap();
}

#[test]
#[ignore = "needs root"]
fn external_module_cannot_change_setuid_file() {
    let mut attempt = app(|_| {});
    std::fs::set_permissions(
        attempt.host("/srv/app/sub/f"),
        std::fs::Permissions::from_mode(0o4755),
    )
    .unwrap();
    let handle = attempt.observed("/srv/app/sub/f");
    assert!(matches!(
        denied(attempt.stage(handle, b"mine")),
        DenialRule::PrivilegeFlag { flag: "setuid", .. }
    ));
    attempt.context.forget_denials();
    let result = attempt.context.set_attributes(handle.borrow(), attributes(Some(0), None, None));
    assert!(matches!(denied(result), DenialRule::PrivilegeFlag { flag: "setuid", .. }));
    attempt.context.forget_denials();
    attempt.context.set_attributes(handle.borrow(), attributes(None, None, Some(0o755))).unwrap();
    let staged = attempt.stage(handle, b"mine").unwrap();
    attempt.commit(staged).unwrap();
}

#[test]
#[ignore = "needs root"]
fn change_through_hard_link_is_refused() {
    let mut attempt = app(|_| {});
    std::fs::hard_link(attempt.host("/etc/shadow"), attempt.host("/srv/app/linked")).unwrap();
    let handle = attempt.observed("/srv/app/linked");
    assert_error!(
        attempt.context.set_attributes(handle.borrow(), attributes(None, None, Some(0o666))),
        HostCallError::UnsafePath(_)
    );
    let staged = attempt.stage(handle, b"a file of its own").unwrap();
    attempt.commit(staged).unwrap();
    assert_eq!(
        std::fs::read(attempt.host("/etc/shadow")).unwrap(),
        b"out",
        "replacing one name leaves the other"
    );

    let mut trusted = TestAttempt::new();
    trusted.write("/a/f", b"");
    std::fs::hard_link(trusted.host("/a/f"), trusted.host("/a/g")).unwrap();
    let handle = trusted.observed("/a/g");
    trusted.context.set_attributes(handle.borrow(), attributes(None, None, Some(0o600))).unwrap();
    std::fs::set_permissions(trusted.host("/a"), std::fs::Permissions::from_mode(0o777)).unwrap();
    assert_error!(
        trusted.context.set_attributes(handle.borrow(), attributes(None, None, Some(0o666))),
        HostCallError::UnsafePath(_)
    );
}

#[test]
#[ignore = "needs root"]
fn tree_removal_needs_whole_grant() {
    let mut attempt = TestAttempt::with(stranger(|grant| {
        grant.files.read = patterns(&["/srv/**"]);
        grant.files.write = patterns(&["/srv/*", "/srv/whole/**"]);
        grant.files.deny = patterns(&["/srv/whole/kept/x"]);
    }));
    for path in ["/srv/d/f", "/srv/whole/a/f", "/srv/whole/kept/x"] {
        attempt.write(path, b"");
    }
    let d = attempt.observed("/srv/d");
    assert!(matches!(
        denied(attempt.context.remove(d.borrow(), true)),
        DenialRule::NotGranted { beneath: true, .. }
    ));
    let whole = attempt.observed("/srv/whole");
    assert!(matches!(
        denied(attempt.context.remove(whole.borrow(), true)),
        DenialRule::PolicyDenies { .. }
    ));
    let a = attempt.observed("/srv/whole/a");
    attempt.context.forget_denials();
    attempt.context.remove(a.borrow(), true).unwrap();
    assert_eq!(attempt.names("/srv/whole"), ["kept"]);
}

/// Returns an attempt on a root that contains the host's own files, like a real system.
fn with_own_objects() -> TestAttempt {
    let attempt = TestAttempt::new();
    attempt.write("/var/lib/runtime/state.db", b"state");
    attempt.write("/etc/runtime/policy.hcl", b"policy");
    let own = [
        attempt.host("/var/lib/runtime"),
        attempt.host("/etc/runtime/policy.hcl"),
        attempt.host("/var/cache/runtime"),
    ];
    let own: Vec<&Path> = own.iter().map(|path| path.as_path()).collect();
    let node = Arc::new(Node::open(attempt.directory.path(), &own).unwrap());
    let gate = attempt.gate.clone();
    let context =
        attempt_on(node, all_permissions("file.test"), Arc::new(host_base::assets::NoAssets), gate);
    TestAttempt { context, gate: attempt.gate, directory: attempt.directory }
}

#[test]
#[ignore = "needs root"]
fn host_files_are_protected_everywhere() {
    let mut attempt = with_own_objects();
    let lib = attempt.host("/var/lib");
    symlink("/var/lib/runtime", attempt.host("/link")).unwrap();
    std::fs::hard_link(attempt.host("/etc/runtime/policy.hcl"), attempt.host("/hard")).unwrap();
    std::fs::create_dir(attempt.host("/bound")).unwrap();
    let _mount = TestMount::new(&["--bind", lib.to_str().unwrap()], &attempt.host("/bound"));
    for path in [
        "/var/lib/runtime",
        "/var/lib/runtime/state.db",
        "/var/lib/runtime/deep/er",
        "/etc/runtime/policy.hcl",
        "/link/state.db",
        "/hard",
        "/bound/runtime",
        "/bound/runtime/state.db",
        // It does not exist yet.
        "/var/cache/runtime/x",
    ] {
        let handle = attempt.open(path).unwrap();
        match attempt.observe(handle) {
            Err(HostCallError::Denied(denial)) => {
                assert!(matches!(denial.rule, DenialRule::Protected { .. }), "{path}: {denial}")
            }
            // The parent directory does not exist, so there is nothing to protect yet.
            Ok(None) if path == "/var/lib/runtime/deep/er" || path == "/var/cache/runtime/x" => {}
            other => panic!("{path}: {other:?}"),
        }
        assert!(attempt.put(path, b"").is_err(), "{path}");
    }
    assert_eq!(attempt.names("/var/lib/runtime"), ["state.db"]);
}

#[test]
#[ignore = "needs root"]
fn parents_of_host_files_stay() {
    let mut attempt = with_own_objects();
    attempt.write("/var/other", b"x");
    for path in ["/var", "/var/lib", "/etc/runtime", "/etc"] {
        let handle = attempt.observed(path);
        let rule = denied(attempt.context.remove(handle.borrow(), true));
        assert!(matches!(rule, DenialRule::Protected { .. }), "{path}");
        attempt.context.forget_denials();
    }
    let handle = attempt.observed("/var");
    attempt.context.set_attributes(handle.borrow(), attributes(None, None, Some(0o711))).unwrap();
    assert_eq!(attempt.names("/var"), ["lib", "other"]);
}

#[test]
#[ignore = "needs root"]
fn protection_can_be_added_later() {
    let mut attempt = with_own_objects();
    attempt.write("/var/cache/runtime/x", b"");
    let node = attempt.context.node().clone();
    node.protect(&attempt.host("/var/cache/runtime")).unwrap();
    symlink("/var/cache/runtime", attempt.host("/link")).unwrap();
    let handle = attempt.open("/link/x").unwrap();
    assert!(matches!(denied(attempt.observe(handle)), DenialRule::Protected { .. }));
}

#[test]
#[ignore = "needs root"]
fn kernel_file_systems_are_protected() {
    let mut attempt = TestAttempt::new();
    for path in ["/proc", "/proc/self/mem", "/sys/power/state", "/dev/null", "/dev"] {
        assert!(matches!(denied(attempt.open(path)), DenialRule::Protected { .. }), "{path}");
    }
    std::fs::create_dir(attempt.host("/elsewhere")).unwrap();
    let mount = TestMount::new(&["-t", "proc", "proc"], &attempt.host("/elsewhere"));
    for path in ["/elsewhere/uptime", "/elsewhere/sys/kernel/core_pattern"] {
        let handle = attempt.open(path).unwrap();
        assert!(matches!(denied(attempt.observe(handle)), DenialRule::Protected { .. }), "{path}");
    }
    let handle = attempt.open("/elsewhere/self/root/x").unwrap();
    assert_error!(attempt.observe(handle), HostCallError::UnsafePath(_));
    symlink("elsewhere/self/cwd", attempt.host("/magic")).unwrap();
    let handle = attempt.open("/magic/x").unwrap();
    assert_error!(attempt.observe(handle), HostCallError::UnsafePath(_));
    drop(mount);
}

#[test]
#[ignore = "needs root"]
fn object_has_only_one_holder() {
    let mut first = TestAttempt::with(all_permissions("file.first"));
    first.write("/srv/d/f", b"x");
    symlink("/srv/d", first.host("/alias")).unwrap();
    let gate = first.gate.clone();
    let mut second = attempt_on(
        first.context.node().clone(),
        all_permissions("file.second"),
        Arc::new(host_base::assets::NoAssets),
        gate,
    );
    first.put("/srv/d/f", b"first").unwrap();
    first.put("/alias/f", b"first again").unwrap();
    std::mem::swap(&mut first.context, &mut second);
    let handle = first.open("/alias/f").unwrap();
    let rule = denied(first.observe(handle));
    assert_eq!(
        rule.to_string(),
        "`file.first` already claims the same object under the path `/srv/d/f`"
    );
    first.put("/alias/g", b"another object").unwrap();
}
