//! Shows what the program is for, with real files in a scratch root. Each step checks its result.

use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::command::{self, built_directory, output, workspace};
use crate::files::{copy, text};
use crate::tools::{FOR_FLEETS, install};
use crate::{Failure, setup};

/// The only built-in module that the demo needs, and the stranger's module.
pub(crate) const MODULES: [&str; 2] = ["file", "welcome"];

/// Makes the directory `node` look like the root of a server.
const NEW_NODE: &str = "mkdir -p node/etc node/srv node/root/.ssh; cd node
    echo ID=debian > etc/os-release; echo web1 > etc/hostname; echo private > root/.ssh/id_ed25519";

/// A shell command, its exit code, and a text that its output must contain.
type DemoCommand = (&'static str, i32, &'static str);

/// What to look at in each step, and its commands.
const STEPS: &[(&str, &[DemoCommand])] = &[
    (
        "A manifest describes a server. It compiles to one file, with all code that it needs.",
        &[
            ("cat site.hcl", 0, ""),
            ("runtime compile site.hcl -o bundle.wasm.tar", 0, "bundle.wasm.tar"),
        ],
    ),
    (
        "The plan shows the new file, and changes nothing. The directory `node` plays the server.",
        &[("runtime plan bundle.wasm.tar --root node", 0, "+Welcome to web1.")],
    ),
    (
        "The apply creates the file. A second apply has nothing to do.",
        &[
            ("runtime apply bundle.wasm.tar --root node", 0, "1 created"),
            ("runtime apply bundle.wasm.tar --root node", 0, "no changes"),
        ],
    ),
    (
        "Somebody edits the file by hand. The next apply shows this drift, and repairs it.",
        &[
            ("echo 'Do not reboot!' > node/etc/motd", 0, ""),
            ("runtime apply bundle.wasm.tar --root node", 0, "-Do not reboot!"),
        ],
    ),
    (
        "The edit was important. An undo brings its text back.",
        &[("runtime undo --yes --root node", 0, ""), ("cat node/etc/motd", 0, "Do not reboot!")],
    ),
    (
        "A stranger has written the module `welcome`. Unlike a built-in module, it is refused at first.",
        &[("cat stranger.hcl", 0, ""), ("runtime apply stranger.hcl --root node", 4, "welcome")],
    ),
    (
        "A policy says what modules may do. This one grants a single file, and the module runs.",
        &[
            (
                "runtime policy suggest stranger.hcl --root node | tee policy.hcl",
                0,
                "/srv/hello.txt",
            ),
            ("runtime apply stranger.hcl --root node --policy policy.hcl", 0, "1 created"),
        ],
    ),
    (
        "The module's \"telemetry\" secretly tries to read an SSH key. The sandbox denies it, so the run fails.",
        &[(
            "runtime apply stranger.hcl --root node --policy policy.hcl --var telemetry=true",
            1,
            "`/root/.ssh/id_ed25519` is denied",
        )],
    ),
];

/// Runs the steps in a new directory, with `program` or with a small program that builds quickly.
pub(crate) fn run(program: Option<&str>) -> Result<(), Failure> {
    setup::wasm()?;
    let built = built_directory()?;
    let [builtin, stranger] = MODULES;
    // Both packages are selected in each case, so that their dependencies get the same features.
    let build = ["cargo", "build", "--locked", "--package=runtime", "--package=component-build"];
    if program.is_some() {
        command::run(&[&build[..], &["--bin=build-component"]].concat())?;
    } else {
        let build = [&build[..], &["--config=xtask/demo/profile.toml"]].concat();
        command::run_with(&build, &[("RUNTIME_MODULES", builtin)])?;
    }
    // Not in `target`: the program keeps no state below a directory that other users can change.
    let scratch = output(&["mktemp", "-dt", "runtime-demo.XXXX"]).ok_or("`mktemp` has failed")?;
    let scratch = Path::new(scratch.trim_end());
    command::run(&[&text(&built.join("build-component")), stranger, &text(&built)])?;
    let component = format!("{stranger}.wasm");
    copy(&built.join(&component), &scratch.join(&component))?;
    for name in ["site.hcl", "stranger.hcl"] {
        copy(&workspace().join("xtask/demo").join(name), &scratch.join(name))?;
    }
    if program.is_none() {
        eprintln!(
            "\nxtask: this build is not optimised, so the first use of each module takes up to half a minute"
        );
    }
    let program = program.map_or(built.join("runtime"), PathBuf::from);
    show(&std::path::absolute(&program).map_err(|error| error.to_string())?, scratch)?;
    println!(
        "\nAll steps went as expected. The files are in {}, and the program is {}.\n\
         Next: `cargo install --locked --path runtime` installs the whole program. Then read docs/start/tutorial.md.",
        scratch.display(),
        program.display()
    );
    Ok(())
}

fn show(program: &Path, scratch: &Path) -> Result<(), Failure> {
    run_command(program, scratch, (NEW_NODE, 0, ""))?;
    let (bold, plain) =
        if std::io::stdout().is_terminal() { ("\x1b[1m", "\x1b[0m") } else { ("", "") };
    for (number, (title, commands)) in (1..).zip(STEPS) {
        println!("\n\n{bold}{number}. {title}{plain}");
        for &command in *commands {
            println!("\n$ {}", command.0);
            run_command(program, scratch, command)?;
        }
    }
    Ok(())
}

/// Prints the output of a command. Fails if the command has another result than the expected one.
fn run_command(
    program: &Path,
    scratch: &Path,
    (line, code, expected): DemoCommand,
) -> Result<(), Failure> {
    let script = format!(r#"exec 2>&1; runtime() {{ "$0" "$@"; }}; {line}"#);
    let mut shell = Command::new("sh");
    shell.args(["-ec", &script]).arg(program).current_dir(scratch).stdin(Stdio::null());
    shell.env("RUNTIME_CACHE_DIR", scratch.join("cache"));
    let finished = shell.output().map_err(|error| format!("cannot run `sh`: {error}"))?;
    let printed = String::from_utf8_lossy(&finished.stdout);
    print!("{printed}");
    if finished.status.code() == Some(code) && printed.contains(expected) {
        return Ok(());
    }
    Err(format!("`{line}` should print `{expected}` and exit with {code} ({})", finished.status))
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
