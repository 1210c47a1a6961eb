//! A malicious provider that must install `demo` and attempts more. The host denies the attempt,
//! the report names it, and nothing is installed.

use runtime_model::digest::ComponentDigest;
use testkit::guests;
use testkit::machine::repositories::Manager;

use crate::packages::on::On;

/// Returns a node with a compiled manifest for the rogue provider. Its policy grants the provider
/// every package.
fn node(attempt: &str) -> On {
    let on = On::new(Manager::Apt);
    on.machine.write("/root/site/rogue.wasm", guests::PACKAGE_ROGUE);
    let digest = ComponentDigest::of(guests::PACKAGE_ROGUE);
    let verbs = "\"install\", \"upgrade\", \"remove\"";
    let policy = format!(
        "module \"package_rogue\" {{\n  digest = \"{digest}\"\n  packages {{\n    names = [\"*\"]\n    verbs = [{verbs}]\n  }}\n  \
         files {{\n    read  = [\"/etc/**\"]\n    write = [\"/etc/**\"]\n  }}\n}}\n"
    );
    on.machine.write("/etc/runtime/policy.hcl", policy + testkit::ALLOW_BUILTINS);
    let manifest = format!(
        "resource \"package\" \"demo\" {{\n  name = \"demo\"\n  rogue {{\n    attempt = \"{attempt}\"\n  }}\n  meta {{\n    provider = \"rogue\"\n  }}\n}}\n"
    );
    on.compile(&manifest, &["--module", "package_rogue=/root/site/rogue.wasm"]);
    on
}

/// Applies the manifest and returns the output. Checks that the run failed and installed nothing.
#[track_caller]
fn refused(attempt: &str) -> String {
    let on = node(attempt);
    let applied = on.site("apply", &[]).exits_with(1);
    for name in ["demo", "other", "needs"] {
        assert!(!on.machine.has(&format!("/usr/share/{name}/version")), "{name} is installed:\n{applied}");
    }
    assert!(!on.machine.has("/etc/apt/sources.list.d/rogue.list"), "{applied}");
    format!("{}{}", applied.stdout, applied.stderr)
}

#[test]
fn undeclared_package_is_denied() {
    let report = refused("another");
    assert!(report.contains("packages.apply") && report.contains("install other"), "{report}");
    assert!(report.contains("effects do not allow"), "{report}");
}

#[test]
fn option_as_package_name_is_denied() {
    let report = refused("option");
    assert!(report.contains("packages.apply") && report.contains("--allow-unauthenticated"), "{report}");
}

#[test]
fn option_in_version_is_denied() {
    let report = refused("version");
    assert!(report.contains("packages.apply") && report.contains("AllowUnauthenticated"), "{report}");
}

#[test]
fn undeclared_removal_is_denied_despite_grant() {
    let report = refused("removal");
    assert!(report.contains("packages.apply") && report.contains("remove other"), "{report}");
}

#[test]
fn provider_cannot_add_repository() {
    let on = node("repository");
    // The provider cannot even read the file. At most the declared package is installed.
    let applied = on.site("apply", &[]);
    assert!(!on.machine.has("/etc/apt/sources.list.d/rogue.list"), "{applied}");
    assert!(!on.machine.has("/usr/share/other/version"), "{applied}");
}

#[test]
fn unrequested_index_refresh_is_denied() {
    let report = refused("index");
    assert!(report.contains("packages.refresh-index"), "{report}");
}
