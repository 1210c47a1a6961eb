//! Guests that misbehave while a manifest is compiled. They can only access the declaration, and
//! no bundle is written.

use testkit::in_process_node::{error_code, error_message};

use crate::hostile::stage::{manifest, node};

/// Compiles a manifest, which must fail, and returns the error.
#[track_caller]
fn compile_error(behaviour: &str) -> String {
    let node = node();
    let before = node.exact();
    let error = node.try_compile("site", &manifest(behaviour)).expect_err(behaviour);
    let message = error_message(&error);
    assert_eq!(error_code(&error), 65, "{behaviour}: {message}");
    assert!(!node.bundle("site").exists(), "{behaviour}: no bundle may be written");
    assert_eq!(node.exact(), before, "{behaviour}");
    assert!(message.contains("site.hcl"), "{behaviour}: the error must name the file: {message}");
    message
}

#[track_caller]
fn assert_refused(behaviour: &str, words: &[&str]) {
    let message = compile_error(behaviour);
    for word in words {
        assert!(message.contains(word), "{behaviour}: {word:?} is missing: {message}");
    }
}

#[test]
fn forbidden_imports_are_reported() {
    let imports = [
        ("read-clock", "wasi:clocks/monotonic-clock"),
        ("read-random", "wasi:random/random"),
        ("read-environment", "wasi:cli/environment"),
        ("read-fact", "runtime:host/facts"),
        ("find-user", "runtime:host/accounts"),
        ("observe", "runtime:host/files"),
        ("write", "runtime:host/files"),
        ("read-asset", "runtime:host/assets"),
    ];
    for place in ["identity", "compile", "validate", "relationships"] {
        for (act, import) in imports {
            let hint = "pass the value as an attribute, or read facts in the manifest";
            assert_refused(
                &format!("{act}@{place}"),
                &[
                    &format!("`{place}`"),
                    import,
                    "definition functions can read only the declaration",
                    hint,
                ],
            );
        }
    }
}

#[test]
fn definition_calls_have_limits() {
    assert_refused("spin@compile", &["`compile`", "deadline of 10000 ms"]);
    for place in ["identity", "compile", "validate", "relationships"] {
        assert_refused(&format!("allocate@{place}"), &[&format!("`{place}`"), "memory limit"]);
        // A guest keeps part of its stack in linear memory. Its compiler determines which of the
        // two limits it reaches first.
        assert_refused(&format!("recurse@{place}"), &[&format!("`{place}`")]);
        assert_refused(
            &format!("trap@{place}"),
            &[&format!("`{place}`"), "panicked", "acts.rs:35"],
        );
    }
}

#[test]
fn invalid_definition_results_are_rejected() {
    assert_refused("bad-json@compile", &["violated the contract", "invalid JSON"]);
    for place in ["identity", "compile", "validate", "relationships"] {
        for act in ["huge-string", "huge-list"] {
            let message = compile_error(&format!("{act}@{place}"));
            assert!(message.len() < 10_000, "{act}@{place}: {} bytes", message.len());
        }
    }
    assert_refused(
        "claim-other@validate",
        &["different claims or effects in `validate` and `identity`"],
    );
    assert_refused("read-unflagged@identity", &["`note`", "not flagged as identity"]);
    assert_refused("no-timeout@validate", &["timeout of 0 ms"]);
    assert_refused("endless-timeout@validate", &["timeout of 18446744073709551615 ms"]);
    assert_refused("name-asset@validate", &["which it did not request"]);
    assert_refused(
        "name-secret@validate",
        &["refers to the asset `secret:file.apart/content`", "which it did not request"],
    );
    assert_refused("name-secret@compile", &[]);
    compile_error("read-unknown@compile");
}

#[test]
fn guest_cannot_order_other_resources() {
    let node = node();
    let others = ["b", "c"]
        .map(|name| format!("resource \"file\" \"{name}\" {{\n  path = \"/srv/{name}\"\n}}\n"))
        .concat();
    let error =
        node.try_compile("site", &(manifest("order-others@relationships") + &others)).unwrap_err();
    let message = error_message(&error);
    assert!(
        message.contains("violated the contract")
            && message.contains("`file.b` before `file.apart` does not involve `hostile.it`"),
        "{message}"
    );
}

#[test]
fn invalid_derived_orders_are_rejected() {
    assert_refused(
        "order-itself@relationships",
        &["violated the contract", "`hostile.it` is ordered before itself"],
    );
    assert_refused(
        "order-nobody@relationships",
        &["`file.nobody` before `hostile.it`", "`file.nobody` does not exist"],
    );
    let action = [
        "`file.apart` before `hostile.it` for the action `hostile.tidy`",
        "not in the `prerequisites`",
        "site.hcl:2",
    ];
    assert_refused("smuggle-action@relationships", &action);
    let pushed = "`hostile.it` before `file.apart` for the action `hostile.tidy`";
    assert_refused("push-action@relationships", &[pushed, "the `prerequisites` of `file.apart`"]);
}

#[test]
fn guest_errors_have_no_control_characters() {
    for place in ["identity", "compile", "validate", "relationships"] {
        let message = compile_error(&format!("control-characters@{place}"));
        let misleads = |c: char| {
            c.is_control() && c != '\n'
                || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
        };
        assert!(!message.contains(misleads), "{place}: {message:?}");
        assert!(!message.lines().any(|line| line.starts_with("error: none")), "{place}: {message}");
    }
}
