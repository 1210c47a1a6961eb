//! Demonstrates the program with real files: a manifest becomes a bundle, a plan and a converged
//! directory.

use std::path::{Path, PathBuf};

use crate::command::{self, built_directory};
use crate::files::{make_directory, recreate, text, write};
use crate::tools::{FOR_FLEETS, install};
use crate::{Failure, setup};

const MANIFEST: &str = "docs/examples/motd/site.hcl";

/// Content of `os-release` in the scratch root. Resources detect the system by it.
const OS_RELEASE: &str = "ID=debian\nVERSION_ID=\"12\"\nPRETTY_NAME=\"A scratch root\"\n";

/// Builds the program, and runs the demonstration in an empty scratch directory.
pub(crate) fn run() -> Result<(), Failure> {
    setup::wasm()?;
    command::run(&["cargo", "build", "--locked", "--package", "runtime"])?;
    let built = built_directory()?;
    let scratch = empty_scratch_directory(&built)?;
    show(&built.join("runtime"), &scratch)?;
    eprintln!("\nxtask: the second run changed nothing; see the result in {}", scratch.display());
    Ok(())
}

/// Starts a fleet on this computer, until the user presses Enter.
pub(crate) fn fleet() -> Result<(), Failure> {
    install(&[FOR_FLEETS])?;
    setup::wasm()?;
    command::run(&["cargo", "build", "--locked", "--package=runtime", "--package=test-fleet"])?;
    let built = built_directory()?;
    command::run_interactive(
        &["fleet-demo", "runtime", "demo-cache"].map(|name| text(&built.join(name))),
    )
}

/// Compiles the manifest, then plans and applies it in a scratch root. Applies it again, which
/// must change nothing.
fn show(runtime: &Path, scratch: &Path) -> Result<(), Failure> {
    let (runtime, bundle, root) =
        (text(runtime), text(&scratch.join("site.bundle.wasm.tar")), text(&scratch.join("root")));
    let runtime = runtime.as_str();
    command::run(&[runtime, "compile", MANIFEST, "-o", &bundle])?;
    command::run(&[runtime, "plan", &bundle, "--root", &root])?;
    command::run(&[runtime, "apply", &bundle, "--root", &root])?;
    command::run(&[runtime, "apply", &bundle, "--root", &root, "--detailed-exitcode"])
}

/// Creates a directory with a root like that of a new node.
fn empty_scratch_directory(built: &Path) -> Result<PathBuf, Failure> {
    let scratch = built.join("demo");
    recreate(&scratch)?;
    make_directory(&scratch.join("root/srv"))?;
    write(&scratch.join("root/etc/os-release"), OS_RELEASE)?;
    Ok(scratch)
}
