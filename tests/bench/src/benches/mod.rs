//! The benches. Each one creates the objects to measure and the native tasks to compare with.

mod declare;
mod files;
mod hosts;
mod mixed;
mod packages;
mod server;
mod services;
mod start;

use files::Declared;

use crate::Failure;
use crate::output::Found;
use crate::setting::Setting;

/// Total number of resources in the bench `mixed`.
const RESOURCES: usize = 1_000;

/// Native query of systemd units, with all properties that make up the state of a service.
const SHOW: &[&str] =
    &["systemctl", "show", "--property", "Id,LoadState,ActiveState,SubState,Result,UnitFileState,NeedDaemonReload", "--"];

/// Native query of installed packages.
const QUERY: &[&str] = &["dpkg-query", "-W", "-f=${Package}\\t${Version}\\t${db:Status-Status}\\n"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bench {
    Start,
    Files,
    Files10k,
    Files100k,
    Large,
    Packages,
    Services,
    Mixed,
    Server,
    Hosts,
}

impl Bench {
    pub(crate) const ALL: [Bench; 10] = [
        Bench::Start,
        Bench::Files,
        Bench::Files10k,
        Bench::Files100k,
        Bench::Large,
        Bench::Packages,
        Bench::Services,
        Bench::Mixed,
        Bench::Server,
        Bench::Hosts,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Bench::Start => "start",
            Bench::Files => "files",
            Bench::Files10k => "files-10k",
            Bench::Files100k => "files-100k",
            Bench::Large => "large",
            Bench::Packages => "packages",
            Bench::Services => "services",
            Bench::Mixed => "mixed",
            Bench::Server => "server",
            Bench::Hosts => "hosts",
        }
    }

    /// Returns a short description of the measurements.
    pub(crate) fn about(self) -> &'static str {
        match self {
            Bench::Start => "what goes before any work: the version, and a plan of one file",
            Bench::Files => "1,000 files: compiled, applied anew, planned and applied when converged",
            Bench::Files10k => "the same with 10,000 files",
            Bench::Files100k => "the same with 100,000 files",
            Bench::Large => "the same with one file of 1 GiB",
            Bench::Packages => "200 packages that are installed: planned and applied",
            Bench::Services => "200 services that run: planned and applied",
            Bench::Mixed => "1,000 resources of all types that are as declared: planned and applied",
            Bench::Server => "a new server with 60 packages, 80 files and 10 services: applied",
            Bench::Hosts => "20 hosts with 80 files that are as declared: applied over ssh",
        }
    }

    pub(crate) fn of_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|bench| bench.name() == name)
    }

    /// Returns the reason why this program cannot run the bench, or `None` if it can.
    pub(crate) fn missing(self, setting: &Setting) -> Option<String> {
        let needed = match self {
            Bench::Start | Bench::Files | Bench::Files10k | Bench::Files100k | Bench::Large | Bench::Hosts => "file",
            Bench::Packages => "package",
            Bench::Services | Bench::Server => "service",
            // This bench leaves out missing types and reports them itself.
            Bench::Mixed => return None,
        };
        (!setting.has_type(needed)).then(|| format!("this program has no resource type `{needed}`"))
    }

    pub(crate) fn run(self, setting: &Setting) -> Result<Found, Failure> {
        match self {
            Bench::Start => start::run(setting),
            Bench::Files => files::run(self, Declared::Small(1_000), setting),
            Bench::Files10k => files::run(self, Declared::Small(10_000), setting),
            Bench::Files100k => files::run(self, Declared::Small(100_000), setting),
            Bench::Large => files::run(self, Declared::Large(1 << 30), setting),
            Bench::Packages => packages::run(setting),
            Bench::Services => services::run(setting),
            Bench::Mixed => mixed::run(setting),
            Bench::Server => server::run(setting),
            Bench::Hosts => hosts::run(setting),
        }
    }
}
