//! Programs that tests and checks need besides the Rust toolchain, each with its purpose and
//! installation.

use std::path::Path;

use component_build::{Environment, FORCE_VARIABLE, Target, Toolchain};

use crate::Failure;
use crate::command::{output, run};

/// A program or another prerequisite.
pub(crate) struct Tool {
    pub(crate) name: &'static str,
    /// Tests or checks that need it, for messages.
    needed_for: &'static str,
    is_present: fn() -> bool,
    /// Commands that install it.
    install: &'static [&'static [&'static str]],
}

/// Creates the Debian system for tests and benchmarks.
const MMDEBSTRAP: Tool = Tool {
    name: "mmdebstrap",
    needed_for: "tests and benches on a real Debian",
    is_present: || output(&["mmdebstrap", "--version"]).is_some(),
    install: &[&["apt-get", "install", "-y", "--no-install-recommends", "--no-remove", "mmdebstrap"]],
};

/// Programs that the benchmarks need.
pub(crate) const FOR_BENCHES: &[Tool] = &[MMDEBSTRAP];

/// Programs that `package` needs.
pub(crate) const FOR_PACKAGES: &[Tool] = &[
    Tool {
        name: "musl-gcc",
        needed_for: "the static program",
        is_present: || output(&["musl-gcc", "--version"]).is_some(),
        install: &[&["apt-get", "install", "-y", "--no-install-recommends", "--no-remove", "musl-tools"]],
    },
    Tool {
        name: "dpkg-deb",
        needed_for: "the Debian package",
        is_present: || output(&["dpkg-deb", "--version"]).is_some(),
        install: &[&["apt-get", "install", "-y", "--no-install-recommends", "--no-remove", "dpkg"]],
    },
];

/// Programs that the tests need.
pub(crate) const FOR_TESTS: &[Tool] = &[
    Tool {
        name: "skopeo",
        needed_for: "tests that read bundles with another program",
        is_present: || output(&["skopeo", "--version"]).is_some(),
        install: &[&["apt-get", "install", "-y", "--no-install-recommends", "--no-remove", "skopeo"]],
    },
    Tool {
        name: "a static busybox",
        needed_for: "tests that run programs in another root directory",
        is_present: || output(&["busybox", "true"]).is_some() && output(&["ldd", "/bin/busybox"]).is_none(),
        install: &[&["apt-get", "install", "-y", "--no-install-recommends", "--no-remove", "busybox-static"]],
    },
    MMDEBSTRAP,
    Tool {
        name: "ssh",
        needed_for: "tests of several machines",
        is_present: || output(&["ssh", "-V"]).is_some(),
        install: &[&["apt-get", "install", "-y", "--no-install-recommends", "--no-remove", "openssh-client"]],
    },
    Tool {
        name: "age",
        needed_for: "tests of encrypted variables",
        is_present: || output(&["age", "--version"]).is_some(),
        install: &[&["apt-get", "install", "-y", "--no-install-recommends", "--no-remove", "age"]],
    },
    Tool {
        name: "bindfs",
        needed_for: "tests on a FUSE file system",
        is_present: || output(&["bindfs", "--version"]).is_some(),
        install: &[&["apt-get", "install", "-y", "--no-install-recommends", "--no-remove", "bindfs"]],
    },
    Tool {
        name: "qemu-img",
        needed_for: "tests on a real Alpine",
        is_present: || output(&["qemu-img", "--version"]).is_some(),
        install: &[&["apt-get", "install", "-y", "--no-install-recommends", "--no-remove", "qemu-utils"]],
    },
    Tool {
        name: "pip",
        needed_for: "tests on a real Alpine",
        is_present: || output(&["python3", "-m", "pip", "--version"]).is_some(),
        install: &[&["apt-get", "install", "-y", "--no-install-recommends", "--no-remove", "python3-pip"]],
    },
    Tool {
        name: "Debian's Rust toolchain",
        needed_for: "tests of WebAssembly builds with that toolchain",
        is_present: || {
            let environment = Environment::new(std::env::vars_os()).with(FORCE_VARIABLE, "debian");
            Toolchain::find(&environment, Target::Bare).is_ok()
        },
        install: &[&[
            "apt-get",
            "install",
            "-y",
            "--no-install-recommends",
            "--no-remove",
            "rustc-web",
            "rust-web-src",
            "cargo-web",
        ]],
    },
    Tool {
        name: "the target wasm32-wasip2",
        needed_for: "tests of modules with WASI imports",
        is_present: || Toolchain::find(&Environment::new(std::env::vars_os()), Target::Wasip2).is_ok(),
        install: &[&["rustup", "target", "add", "wasm32-wasip2"]],
    },
    Tool {
        name: "cargo-component 0.21",
        needed_for: "tests of a module from outside the workspace",
        is_present: || output(&["cargo", "component", "--version"]).is_some_and(|version| version.contains(" 0.21.")),
        install: &[&["cargo", "install", "cargo-component@0.21.1", "--locked"]],
    },
];

/// Programs that build the controller for Windows.
pub(crate) const FOR_WINDOWS: &[Tool] = &[Tool {
    name: "x86_64-w64-mingw32-gcc",
    needed_for: "the controller for Windows",
    is_present: || output(&["x86_64-w64-mingw32-gcc", "--version"]).is_some(),
    install: &[&["apt-get", "install", "-y", "--no-install-recommends", "--no-remove", "gcc-mingw-w64-x86-64"]],
}];

/// Runs the controller for Windows.
pub(crate) const WINE: Tool = Tool {
    name: "wine",
    needed_for: "running the controller for Windows",
    is_present: || output(&["wine", "--version"]).is_some(),
    install: &[&["apt-get", "install", "-y", "--no-install-recommends", "--no-remove", "wine", "wine64"]],
};

/// Programs that the checks need.
pub(crate) const FOR_CHECKS: &[Tool] = &[Tool {
    name: "cargo-deny",
    needed_for: "the check of dependencies, licences and sources",
    is_present: || output(&["cargo", "deny", "--version"]).is_some(),
    install: &[&["cargo", "install", "cargo-deny@0.20.2", "--locked"]],
}];

/// Installs the missing tools.
pub(crate) fn install(tools: &[Tool]) -> Result<(), Failure> {
    for tool in tools.iter().filter(|tool| !(tool.is_present)()) {
        eprintln!("\nxtask: installing {}, needed for {}", tool.name, tool.needed_for);
        let uses_apt = tool.install.iter().any(|command| command[0] == "apt-get");
        if uses_apt && Path::new("/usr/bin/apt-get").is_file() {
            run(&["apt-get", "update", "-qq"])?;
        }
        for command in tool.install {
            run(command)?;
        }
        if !(tool.is_present)() {
            return Err(missing(std::slice::from_ref(tool)));
        }
    }
    Ok(())
}

/// Fails if a tool is missing. The message shows how to install it.
pub(crate) fn require(tools: &[Tool]) -> Result<(), Failure> {
    let lacking: Vec<&Tool> = tools.iter().filter(|tool| !(tool.is_present)()).collect();
    if lacking.is_empty() { Ok(()) } else { Err(missing(lacking)) }
}

fn missing<'a>(tools: impl IntoIterator<Item = &'a Tool>) -> Failure {
    let mut text = "missing programs (install them with `cargo xtask setup --all`):".to_owned();
    for tool in tools {
        let commands: Vec<String> = tool.install.iter().map(|command| command.join(" ")).collect();
        text.push_str(&format!("\n  {}, for {}: {}", tool.name, tool.needed_for, commands.join(" && ")));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const ABSENT: Tool = Tool { name: "absent", needed_for: "nothing", is_present: || false, install: &[&["false", "x"]] };

    #[test]
    fn missing_tool_is_named_with_command() {
        let failure = require(&[ABSENT]).unwrap_err();
        assert!(failure.ends_with("\n  absent, for nothing: false x"), "{failure}");
    }

    #[test]
    fn failed_installation_is_reported() {
        assert_eq!(install(&[ABSENT]), Err("`false x` exited with code 1, expected 0".to_owned()));
        let useless = Tool { install: &[&["true"]], ..ABSENT };
        assert!(install(&[useless]).is_err_and(|failure| failure.contains("absent, for nothing: true")));
    }
}
