//! The benches. Each one creates the objects to measure and the native tasks to compare with.

mod agent;
mod declare;
mod files;
mod fleet;
mod hosts;
mod mixed;
mod rehearsal;
mod server;
mod shop;
mod tools;
mod types;

use crate::Failure;
use crate::context::BenchContext;
use crate::output::BenchResults;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bench {
    Files,
    Files10k,
    Tools,
    Shop,
    Types,
    Mixed,
    Server,
    Hosts,
    Agent,
    Rehearsal,
    Fleet,
    Fleet10k,
}

impl Bench {
    pub(crate) const ALL: [Bench; 12] = [
        Bench::Files,
        Bench::Files10k,
        Bench::Tools,
        Bench::Shop,
        Bench::Types,
        Bench::Mixed,
        Bench::Server,
        Bench::Hosts,
        Bench::Agent,
        Bench::Rehearsal,
        Bench::Fleet,
        Bench::Fleet10k,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Bench::Files => "files",
            Bench::Files10k => "files-10k",
            Bench::Tools => "tools",
            Bench::Shop => "shop",
            Bench::Types => "types",
            Bench::Mixed => "mixed",
            Bench::Server => "server",
            Bench::Hosts => "hosts",
            Bench::Agent => "agent",
            Bench::Rehearsal => "rehearsal",
            Bench::Fleet => "fleet",
            Bench::Fleet10k => "fleet-10k",
        }
    }

    pub(crate) fn description(self) -> &'static str {
        match self {
            Bench::Files => {
                "1,000 files: applied anew, with nothing to do, after an edit and after drift"
            }
            Bench::Files10k => "the same with 10,000 files",
            Bench::Tools => "20 files and a web server, against Ansible, pyinfra and Puppet",
            Bench::Shop => "the shop example: with nothing to do, after an edit and after drift",
            Bench::Types => "100 resources of ten types that are as declared: applied",
            Bench::Mixed => {
                "1,000 resources of all types that are as declared: planned and applied"
            }
            Bench::Server => "a new server with 60 packages, 80 files and 10 services: applied",
            Bench::Hosts => "40 hosts with 80 files that are as declared: applied over ssh",
            Bench::Agent => "a pass with nothing new, for the hardening example",
            Bench::Rehearsal => "a rehearsal with nothing to do, against two applies",
            Bench::Fleet => "300 agents with 20 files: a good and a bad release, in waves",
            Bench::Fleet10k => "10,000 connections to NATS: a gate, their reports, and the page",
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|bench| bench.name() == name)
    }

    pub(crate) fn run(self, context: &BenchContext) -> Result<BenchResults, Failure> {
        match self {
            Bench::Files => files::run(self, 1_000, context),
            Bench::Files10k => files::run(self, 10_000, context),
            Bench::Tools => tools::run(context),
            Bench::Shop => shop::run(context),
            Bench::Types => types::run(context),
            Bench::Mixed => mixed::run(context),
            Bench::Server => server::run(context),
            Bench::Hosts => hosts::run(context),
            Bench::Agent => agent::run(context),
            Bench::Rehearsal => rehearsal::run(context),
            Bench::Fleet => Ok(fleet::agents(context)),
            Bench::Fleet10k => fleet::connections(context).map_err(|error| error.to_string()),
        }
    }
}
