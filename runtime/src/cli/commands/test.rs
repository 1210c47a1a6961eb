//! `runtime test`.
#![allow(clippy::disallowed_methods, reason = "looks for test files where the user works")]

use std::path::{Path, PathBuf};
use std::sync::Arc;

use host_access::terminal::line;
use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::exit::Exit;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_command::{count, files};
use runtime_controller::manifest_tests::TestRun;
use runtime_controller::sources::DownloadProgress;
use runtime_controller::{ControllerError, Project, manifest_directory};
use runtime_controller::{TestFile, TestResult};
#[cfg(target_os = "linux")]
use runtime_rehearsal::role_test::run as run_on_machine;
use serde_json::json;

use crate::cli::args::TestArgs;
use crate::cli::context;

/// End of the names of test files.
const TEST_FILE_SUFFIX: &str = ".test.hcl";

pub(super) fn run(
    args: &TestArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let progress: Arc<dyn DownloadProgress> = output.download_bar();
    let (mut text, mut tests, mut failed) = (String::new(), Vec::new(), 0);
    let project =
        Project::around(&manifest_directory(&args.subject)).trusting_owner_of(&args.subject);
    project.check_named(&args.subject)?;
    let mut left_out = 0;
    for (manifest, file) in test_files(&args.subject)? {
        for path in [&manifest, &file] {
            project.confine(path)?;
            project.check_owner(path)?;
        }
        let request = context::inputs_request(&manifest, &args.inputs, environment)?;
        let filter = args.filter.as_deref().unwrap_or_default();
        let Some(mut tests_of_file) =
            TestFile::open(&request, &file, filter, Arc::clone(&progress))?
        else {
            continue;
        };
        // A machine shares the kernel of this computer.
        if request.is_untrusted {
            left_out += tests_of_file.runs.extract_if(.., |run| run.machine.is_some()).count();
        }
        text += &format!("{}\n", line(&file.display().to_string()));
        let run = |run: &TestRun| match &run.machine {
            None => Ok(tests_of_file.run(run, None)?.0),
            Some(machine) => {
                let named = if machine.image.contains("://") {
                    PathBuf::from(&machine.image)
                } else {
                    file.with_file_name(&machine.image)
                };
                if args.image.is_none()
                    && !machine.image.contains("://")
                    && matches!(
                        project.confine(&named),
                        Err(ControllerError::OutsideProject { .. })
                    )
                {
                    return Err(usage(
                        format!(
                            "the image of the test `{}` lies outside the project",
                            line(&run.name)
                        ),
                        "name it with `--image`",
                    ));
                }
                run_on_machine(
                    (&tests_of_file, run, machine),
                    args.image.as_ref().unwrap_or(&named),
                    args.reveal,
                    environment,
                    output,
                )
            }
        };
        let results =
            tests_of_file.runs.iter().map(run).collect::<Result<Vec<_>, CommandError>>()?;
        for result in &results {
            failed += usize::from(!result.failures.is_empty());
            text += &render_result(result);
            let failures = result
                .failures
                .iter()
                .map(|(span, message)| json!({ "source": span.to_string(), "message": message }));
            let failures: Vec<_> = failures.collect();
            tests.push(json!({ "name": result.name, "source": result.span.to_string(), "failures": failures }));
        }
    }
    if tests.is_empty() && left_out == 0 {
        return Err(usage(
            "no test has this name",
            "remove `--filter`, or use a part of the name of a `run` block",
        ));
    }
    text += &format!(
        "\n{}: {} passed, {failed} failed\n",
        count(tests.len(), "test"),
        tests.len() - failed
    );
    if left_out > 0 {
        text +=
            &format!("`--untrusted` has left out {} with an `image`\n", count(left_out, "test"));
    }
    let exit = if failed == 0 { Exit::Done } else { Exit::Failed };
    Ok(CommandResult { exit, ..CommandResult::data(text, json!({ "tests": tests })) })
}

#[cfg(not(target_os = "linux"))]
fn run_on_machine<T>(
    _: T,
    _: &Path,
    _: bool,
    _: &Environment,
    _: &CommandOutput,
) -> Result<TestResult, CommandError> {
    Err(usage("a test with an `image` needs Linux", "select other tests with `--filter`"))
}

fn render_result(result: &TestResult) -> String {
    let word = if result.failures.is_empty() { "passed" } else { "FAILED" };
    let failures =
        result.failures.iter().map(|(span, message)| format!("    {span}: {}\n", line(message)));
    format!("  {word}  {}\n{}", line(&result.name), failures.collect::<String>())
}

/// Returns the manifest that a test file tests.
fn manifest_of(directory: &Path, file: &str) -> Option<PathBuf> {
    let manifest =
        files::within(directory, &format!("{}.hcl", file.strip_suffix(TEST_FILE_SUFFIX)?));
    Some(if manifest.is_file() { manifest } else { directory.to_owned() })
}

/// Returns each test file with the manifest that it tests. `site.test.hcl` tests `site.hcl`. If
/// there is no such file, it tests the directory.
fn test_files(subject: &Path) -> Result<Vec<(PathBuf, PathBuf)>, CommandError> {
    let found: Vec<(PathBuf, PathBuf)> = if subject.is_dir() {
        let files = files::names(subject)?
            .into_iter()
            .filter_map(|name| Some((manifest_of(subject, &name)?, files::within(subject, &name))));
        let mut files: Vec<_> = files.collect();
        let roles = files::within(subject, "roles");
        for role in if roles.is_dir() { files::names(&roles)? } else { Vec::new() } {
            let role = files::within(&roles, &role);
            // Links could lead in a circle.
            if !roles.is_symlink() && !role.is_symlink() {
                files.extend(test_files(&role).unwrap_or_default());
            }
        }
        files
    } else if let Some(manifest) = subject.file_name().and_then(|name| {
        let directory = subject
            .parent()
            .filter(|parent| !parent.as_os_str().is_empty())
            .unwrap_or(Path::new("."));
        manifest_of(directory, name.to_str()?)
    }) {
        vec![(manifest, subject.to_owned())]
    } else {
        let file = subject.with_extension("test.hcl");
        if file.is_file() { vec![(subject.to_owned(), file)] } else { Vec::new() }
    };
    if found.is_empty() {
        let display_path = line(&subject.display().to_string());
        return Err(usage(
            format!("there are no tests for `{display_path}`"),
            "write them in a file whose name ends in `.test.hcl`, beside the manifest: `site.test.hcl` for `site.hcl`",
        ));
    }
    Ok(found)
}
