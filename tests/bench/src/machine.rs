//! A real Debian booted with systemd, for the bench `mixed`.

use std::path::Path;

use test_machine::repositories::{self, Manager};
use test_machine::{Machine, Setup, System};

use crate::Failure;
use crate::measure::{Job, Rounds};

/// Number of installed packages, and also of running services.
pub(crate) const COUNT: usize = 200;

/// Directory of the benches in the machine.
pub(crate) const DIRECTORY: &str = "/root/bench";

const UNIT: &str = "[Unit]\nDescription=One of many\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n\
                    [Install]\nWantedBy=multi-user.target\n";

pub(crate) struct BenchMachine {
    machine: Machine,
    /// File name of the measured program, which is on the `PATH` of the machine.
    program: String,
}

impl BenchMachine {
    /// Creates the machine. Its own tools install the packages and start the services.
    pub(crate) fn create(runtime: &Path) -> Result<Self, Failure> {
        eprintln!("bench: making a machine with {COUNT} packages and {COUNT} services");
        let executable = std::env::current_exe()
            .map_err(|error| format!("our own program cannot be found: {error}"))?;
        let machine =
            Setup::new(System::Debian).with_program(runtime).with_program(executable).boot();
        let program = runtime
            .file_name()
            .map(|name| name.to_string_lossy().into_owned())
            .ok_or("the program has no name")?;
        let packages: Vec<(String, &str)> =
            packages(COUNT).into_iter().map(|name| (name, "1.0")).collect();
        repositories::stock(&machine, Manager::Apt, &packages);
        machine.shell("dpkg --force-unsafe-io -i /srv/repository/apt/*.deb > /dev/null");
        for service in services(COUNT) {
            std::fs::write(machine.path(&format!("/etc/systemd/system/{service}")), UNIT)
                .map_err(|error| format!("{service}: {error}"))?;
        }
        machine.shell(&format!(
            "systemctl daemon-reload; systemctl enable -q --now {}; mkdir {DIRECTORY}",
            services(COUNT).join(" ")
        ));
        // A unit reports its age for five seconds, and no trace holds until then.
        std::thread::sleep(std::time::Duration::from_secs(5));
        Ok(Self { machine, program })
    }

    /// Compiles and applies a manifest once. Returns the commands that plan and apply it from then
    /// on.
    pub(crate) fn converge(&self, name: &str, manifest: &str) -> ConvergedCommands {
        let (source, bundle, state) = (
            format!("{DIRECTORY}/{name}.hcl"),
            format!("{DIRECTORY}/{name}.wasm.tar"),
            format!("{DIRECTORY}/{name}.state"),
        );
        self.machine.write(&source, manifest);
        let _ = self.machine.run(&[&self.program, "compile", &source, "-o", &bundle]).success();
        let _ =
            self.machine.run(&[&self.program, "apply", &bundle, "--state-dir", &state]).success();
        let command = |name: &str| {
            [&self.program, name, &bundle, "--state-dir", &state, "--detailed-exitcode"]
                .map(str::to_owned)
                .to_vec()
        };
        ConvergedCommands { plan: command("plan"), apply: command("apply") }
    }

    /// Runs a shell script, which must succeed, and returns its output.
    pub(crate) fn shell(&self, script: &str) -> String {
        self.machine.shell(script)
    }

    /// Counts the package manager programs that a command runs, from its `-vv` log.
    pub(crate) fn count_package_programs(&self, command: &[String]) -> String {
        let verbose_command: Vec<&str> =
            command.iter().map(String::as_str).chain(["-vv"]).collect();
        let finished = self.machine.run(&verbose_command).success();
        let mut counts = std::collections::BTreeMap::<&str, usize>::new();
        for line in finished
            .stderr
            .lines()
            .filter(|line| line.contains("a package manager's program ended"))
        {
            let program = line.split("program=\"").nth(1).and_then(|rest| rest.split('"').next());
            *counts.entry(program.unwrap_or("unknown")).or_default() += 1;
        }
        let counts: Vec<String> =
            counts.into_iter().map(|(program, count)| format!("{program} × {count}")).collect();
        if counts.is_empty() { "none".to_owned() } else { counts.join(", ") }
    }

    /// Measures a job inside the machine.
    pub(crate) fn measure(&self, job: &Job) -> Result<Rounds, Failure> {
        let job = serde_json::to_vec(job).map_err(|error| error.to_string())?;
        let executable = std::env::current_exe()
            .map_err(|error| format!("our own program cannot be found: {error}"))?;
        let name = executable
            .file_name()
            .map(|name| name.to_string_lossy().into_owned())
            .unwrap_or_default();
        let finished = self.machine.run_with_input(&[&name, "measure"], &job);
        if finished.code != Some(0) {
            return Err(finished.stderr.trim().to_owned());
        }
        serde_json::from_str(&finished.stdout)
            .map_err(|error| format!("the machine gave no times: {error}"))
    }
}

/// Commands for a manifest to which the machine has converged. They exit with 0 as long as nothing
/// differs.
pub(crate) struct ConvergedCommands {
    pub(crate) plan: Vec<String>,
    pub(crate) apply: Vec<String>,
}

/// Returns the names of the first `count` packages.
pub(crate) fn packages(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("bench-{number:03}")).collect()
}

/// Returns the unit names of the first `count` services.
pub(crate) fn services(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("bench-{number:03}.service")).collect()
}
