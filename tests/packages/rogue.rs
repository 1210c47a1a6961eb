//! A malicious provider that must install `demo` and attempts more. The host denies the attempt,
//! the report names it, and nothing is installed.

use runtime_model::digest::ComponentDigest;
use testkit::guests;
use testkit::machine::repositories::Manager;

use crate::packages::fixture::PackageTestMachine;

/// Returns a node with a compiled manifest for the rogue provider. Its policy grants the provider
/// every package.
fn node(attempt: &str) -> PackageTestMachine {
    let node = PackageTestMachine::new(Manager::Apt);
    node.machine.write("/root/site/rogue.wasm", guests::PACKAGE_ROGUE);
    let digest = ComponentDigest::of(guests::PACKAGE_ROGUE);
    let verbs = "\"install\", \"upgrade\", \"remove\"";
    let policy = format!(
        "module \"package_rogue\" {{\n  digest = \"{digest}\"\n  packages {{\n    names = [\"*\"]\n    verbs = [{verbs}]\n  }}\n  \
         files {{\n    read  = [\"/etc/**\"]\n    write = [\"/etc/**\"]\n  }}\n}}\n"
    );
    node.machine.write("/etc/runtime/policy.hcl", policy + testkit::ALLOW_BUILTINS);
    let manifest = format!(
        "resource \"package\" \"demo\" {{\n  name = \"demo\"\n  rogue {{\n    attempt = \"{attempt}\"\n  }}\n  meta {{\n    provider = \"rogue\"\n  }}\n}}\n"
    );
    node.compile(&manifest, &["--module", "package_rogue=/root/site/rogue.wasm"]);
    node
}

/// Applies the manifest and returns the output. Checks that the run failed and installed nothing.
#[track_caller]
fn failed_apply_output(attempt: &str) -> String {
    let node = node(attempt);
    let applied = node.site("apply", &[]).exits_with(1);
    for name in ["demo", "other", "needs"] {
        assert!(
            !node.machine.has(&format!("/usr/share/{name}/version")),
            "{name} is installed:\n{applied}"
        );
    }
    assert!(!node.machine.has("/etc/apt/sources.list.d/rogue.list"), "{applied}");
    format!("{}{}", applied.stdout, applied.stderr)
}

#[test]
fn undeclared_package_is_denied() {
    let report = failed_apply_output("another");
    assert!(report.contains("packages.apply") && report.contains("install other"), "{report}");
    assert!(report.contains("effects do not allow"), "{report}");
}

#[test]
fn option_as_package_name_is_denied() {
    let report = failed_apply_output("option");
    assert!(
        report.contains("packages.apply") && report.contains("--allow-unauthenticated"),
        "{report}"
    );
}

#[test]
fn option_in_version_is_denied() {
    let report = failed_apply_output("version");
    assert!(
        report.contains("packages.apply") && report.contains("AllowUnauthenticated"),
        "{report}"
    );
}

#[test]
fn undeclared_removal_is_denied_despite_grant() {
    let report = failed_apply_output("removal");
    assert!(report.contains("packages.apply") && report.contains("remove other"), "{report}");
}

#[test]
fn provider_cannot_add_repository() {
    let node = node("repository");
    // The provider cannot even read the file. At most the declared package is installed.
    let applied = node.site("apply", &[]);
    assert!(!node.machine.has("/etc/apt/sources.list.d/rogue.list"), "{applied}");
    assert!(!node.machine.has("/usr/share/other/version"), "{applied}");
}

#[test]
fn unrequested_index_refresh_is_denied() {
    let report = failed_apply_output("index");
    assert!(report.contains("packages.refresh-index"), "{report}");
}
