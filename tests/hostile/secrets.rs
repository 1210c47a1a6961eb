//! Guests that try to read a sensitive value. They only get its name.

use runtime_model::report::Outcome;
use testkit::InProcessNode;
use testkit::in_process_node::{error_message, of};

use crate::hostile::stage::{manifest, node};

const VALUE: &str = "Zq7#the value";

fn secretly(behaviour: &str) -> String {
    manifest(behaviour).replacen(
        "behaviour =",
        &format!("secret    = sensitive(\"{VALUE}\")\n  behaviour ="),
        1,
    )
}

fn applied(behaviour: &str) -> (InProcessNode, runtime_model::report::Report) {
    let node = node();
    node.write("root/srv/scratch/it", VALUE);
    node.compile("site", &secretly(behaviour));
    let report = node.apply("site");
    (node, report)
}

#[test]
fn guest_cannot_read_secret() {
    for (act, rule) in [
        ("read-secret", "the asset is sensitive"),
        ("size-secret", "the asset is sensitive"),
        ("read-own", "the content may be a sensitive value"),
    ] {
        for place in ["check", "apply", "verify"] {
            let node = node();
            if act == "read-own" && place == "check" {
                node.write("root/srv/scratch/it", VALUE);
            }
            node.compile("site", &secretly(&format!("{act}@{place}")));
            let report = node.apply("site");
            let it = of(&report, "hostile.it");
            let failure = it.failure.clone().unwrap_or_else(|| panic!("{act}@{place}: {it:?}"));
            assert!(failure.message.contains(rule), "{act}@{place}: {failure:?}");
            assert!(!format!("{report:?}").contains("Zq7#"), "{act}@{place}");
        }
    }
}

#[test]
fn guest_writes_only_own_secret() {
    let (node, report) = applied("stage-secret@check");
    assert_eq!(
        of(&report, "hostile.it").outcome,
        Outcome::Refused,
        "a check must not write the secret"
    );
    drop(node);
    let node = node_without_file();
    node.compile("site", &secretly("stage-secret@apply"));
    let report = node.apply("site");
    assert_eq!(of(&report, "hostile.it").outcome, Outcome::Changed, "{report:?}");
    assert_eq!(node.read("/srv/scratch/it"), VALUE);
    let node = node_without_file();
    node.compile("site", &manifest("stage-secret@apply"));
    let report = node.apply("site");
    let failure = of(&report, "hostile.it").failure.clone().unwrap();
    assert!(failure.message.contains("did not list"), "{failure:?}");
}

fn node_without_file() -> InProcessNode {
    node()
}

#[test]
fn guest_exports_only_own_secret() {
    let reads = "resource \"file\" \"reader\" {\n  path    = \"/srv/reader\"\n  content = hostile.it.secret\n}\n";
    let node = node();
    node.compile("site", &(secretly("observe@check") + reads));
    let report = node.apply("site");
    assert_eq!(of(&report, "file.reader").outcome, Outcome::Changed, "{report:?}");
    assert_eq!(node.read("/srv/reader"), VALUE);
    assert!(!format!("{report:?}").contains("Zq7#"));

    node.compile("site", &(secretly("name-secret@resolve-export") + reads));
    let _ = node.apply("site");
    assert_eq!(node.read("/srv/reader"), VALUE, "the declared value counts");

    let undeclared = manifest("name-secret@resolve-export") + reads;
    let message = error_message(&node.try_compile("site", &undeclared).unwrap_err());
    assert!(
        message.contains("uses the slot `file.apart/content`, which it did not receive"),
        "{message}"
    );
}

#[test]
fn output_of_guest_selects_no_secret() {
    let picks = "resource \"file\" \"reader\" {\n  path    = \"/srv/reader\"\n  content = { a = sensitive(\"one\") }[hostile.it.stamp]\n}\n";

    let error = node().try_compile("site", &(manifest("observe@check") + picks)).unwrap_err();

    assert!(error_message(&error).contains("selects a sensitive value"), "{error:?}");
}

#[test]
fn guest_needs_rule_for_secret_file() {
    let mut node = node();
    node.compile(
        "site",
        &format!("resource \"file\" \"a\" {{\n  path = \"/srv/scratch/it\"\n  content = sensitive(\"{VALUE}\")\n}}\n"),
    );
    // The secret is older than the rule of the module.
    node.set_policy("");
    let _ = node.apply("site");
    node.set_policy(&crate::hostile::stage::policy());
    node.compile("site", &manifest("read-own@check"));
    let failure = of(&node.apply("site"), "hostile.it").failure.clone().unwrap();
    assert!(format!("{failure:?}").contains("secrets = ["), "{failure:?}");
    node.set_policy(
        &crate::hostile::stage::policy()
            .replace("    read ", "    secrets = [\"/srv/scratch/it\"]\n    read "),
    );
    let report = node.apply("site");
    assert_eq!(of(&report, "hostile.it").failure, None, "{report:?}");
}
