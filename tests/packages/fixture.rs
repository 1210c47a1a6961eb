//! A machine with the program and a package repository.

use std::path::PathBuf;

use testkit::machine::repositories::{self, Manager};
use testkit::machine::{Machine, MachineOutput, Setup, System};

/// A machine with the program, whose package manager uses one local repository.
pub struct PackageTestMachine {
    pub machine: Machine,
    manager: Manager,
}

impl PackageTestMachine {
    pub fn new(manager: Manager) -> Self {
        Self::set_up(manager, None, repositories::make)
    }

    /// Like [`new`](Self::new), with these packages in the repository, in the form `NAME VERSION,
    /// …`.
    pub fn with_packages(manager: Manager, packages: &str) -> Self {
        Self::set_up(manager, None, |machine, manager| {
            repositories::make_of(machine, manager, packages)
        })
    }

    /// Like [`new`](Self::new), with a second program on the machine.
    pub fn with_program(manager: Manager, program: PathBuf) -> Self {
        Self::set_up(manager, Some(program), repositories::make)
    }

    fn set_up(
        manager: Manager,
        program: Option<PathBuf>,
        make: impl Fn(&Machine, Manager),
    ) -> Self {
        let system = if manager == Manager::Apk { System::Alpine } else { System::Debian };
        let setup = crate::with_runtime(system);
        let machine = program.into_iter().fold(setup, Setup::with_program).enter();
        make(&machine, manager);
        // The Debian root also has the other package managers. `os-release` decides which one is
        // used.
        let release = match manager {
            Manager::Apt | Manager::Apk => None,
            Manager::Dnf => Some("ID=fedora\nVERSION_ID=42\n"),
            Manager::Zypper => Some("ID=opensuse-leap\nID_LIKE=\"suse opensuse\"\n"),
            Manager::Pacman => Some("ID=arch\n"),
        };
        if let Some(release) = release {
            machine.shell("rm -f /etc/os-release");
            machine.write("/etc/os-release", release);
        }
        machine.shell("mkdir -p /root/site");
        Self { machine, manager }
    }

    /// Adds version 2.0 of `demo` to the repository.
    pub fn offer(&self) {
        repositories::offer(&self.machine, self.manager);
    }

    /// Compiles a manifest to `/root/site/site.wasm.tar`, with `more` as additional arguments.
    #[track_caller]
    pub fn compile(&self, manifest: &str, more: &[&str]) {
        self.machine.write("/root/site/site.hcl", manifest);
        let arguments =
            [&["compile", "/root/site/site.hcl", "-o", "/root/site/site.wasm.tar"], more].concat();
        let _ = self.run(&arguments).success();
    }

    /// Runs `runtime` on the machine.
    #[track_caller]
    pub fn run(&self, arguments: &[&str]) -> MachineOutput {
        self.machine.run(&[&["runtime"], arguments].concat())
    }

    /// Runs `plan` or `apply` on the compiled manifest, with `more` as additional arguments.
    #[track_caller]
    pub fn site(&self, command: &str, more: &[&str]) -> MachineOutput {
        self.run(&[&[command, "/root/site/site.wasm.tar", "--color", "never"], more].concat())
    }

    /// Applies a manifest twice and checks that only the first run changes something.
    #[track_caller]
    pub fn converges(&self, manifest: &str) {
        self.compile(manifest, &[]);
        let _ = self.site("apply", &["--detailed-exitcode"]).exits_with(2);
        let _ = self.site("apply", &["--detailed-exitcode"]).success();
    }

    /// Returns a digest over the name, mode, owner, size and time of each file in the directories
    /// of packages, settings and state.
    pub fn filesystem_digest(&self) -> String {
        self.machine.shell(
            "find /etc /usr /var /srv /root -xdev -printf '%p %m %u %s %T@\\n' | sort | sha256sum",
        )
    }
}
