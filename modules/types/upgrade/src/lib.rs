//! Resource type `upgrade`: all installed packages at their newest versions.

use std::collections::BTreeSet;
use std::time::Duration;

use runtime_sdk::packages::{self, Changed};
use runtime_sdk::unstable::upgrades::{self, Selection};
use runtime_sdk::{
    Action, Capability, Catalog, Change, CheckResult, Compiled, Context, Definition,
    DefinitionResult, Diagnostic, Edge, Effect, Footprint, HostCall as _, HostError,
    InterruptedOperation, Needed, NodeResult, Outcome, Parameters, Progress, Reading, ResourceId,
    ResourceType, Semantics, Value, Verification, facts,
};
use serde::{Deserialize, Serialize};

const TIMEOUT: Duration = Duration::from_secs(2 * 3600);
const REFRESH_INDEX: &str = "refresh-index";

/// Starts of the names of packages that only a reboot puts to use: kernels, microcode, and what process 1 has loaded.
const REBOOTING_PREFIXES: [&str; 5] =
    ["linux-image-", "kernel-core", "kernel-default", "linux-lts", "linux-virt"];
const REBOOTING_NAMES: [&str; 10] = [
    "amd64-microcode",
    "dbus",
    "dbus-broker",
    "glibc",
    "intel-microcode",
    "kernel",
    "libc6",
    "linux",
    "microcode_ctl",
    "systemd",
];

pub struct Upgrade;

runtime_sdk::export_resource_type!(Upgrade);

#[derive(Serialize, Deserialize, runtime_sdk::Attributes)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// If true, only packages with a security update are upgraded. Needs apt or dnf.
    #[attribute(default = false)]
    security_only: bool,
    /// Packages to leave as they are. `*` matches any text, as in `postgresql-*`.
    #[attribute(default = Vec::<String>::new())]
    exclude: BTreeSet<String>,
    /// If true, dependencies that no package needs any more are removed, such as old kernels. Needs apt.
    #[attribute(identity, destructive, default = false)]
    #[serde(default)]
    autoremove: bool,
    /// Seconds after which an apply fetches the package index again.
    #[attribute(default = 3600)]
    index_max_age: u32,
}

impl Desired {
    fn selection(&self) -> Selection {
        Selection {
            security_only: self.security_only,
            exclude: self.exclude.iter().cloned().collect(),
        }
    }
}

fn footprint(autoremove: bool) -> Footprint {
    let actions = ["read"]
        .into_iter()
        .chain(autoremove.then_some("remove"))
        .chain(["upgrade"])
        .map(str::to_owned)
        .collect();
    Footprint::empty().effect(Effect {
        domain: "package".to_owned(),
        key: "(all)".into(),
        actions,
        qualifier: None,
    })
}

impl Definition for Upgrade {
    const TYPE: &'static str = "upgrade";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str =
        "Upgrades of all installed packages, or only their security updates.";

    type Attributes = Desired;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        vec![
            Capability::new("facts", "read", "*", "to select the package manager"),
            Capability::new("packages", "read", "*", "to list the upgrades"),
            Capability::new("packages", "upgrade", "*", "to upgrade all packages"),
            Capability::new(
                "packages",
                "remove",
                "*",
                "to remove unneeded dependencies, with `autoremove`",
            ),
            Capability::new("packages", REFRESH_INDEX, "*", "to fetch the package index"),
        ]
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        Ok(footprint(Desired::autoremove(parameters)?))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        Compiled::from_attributes::<Self>(parameters)
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        let is_pattern = |name: &String| {
            (1..=200).contains(&name.len())
                && name.chars().all(|c| c.is_ascii_alphanumeric() || "*+-._".contains(c))
        };
        if desired.exclude.len() > 256 || !desired.exclude.iter().all(is_pattern) {
            return Err(Diagnostic::at(
                "exclude",
                "`exclude` must have at most 256 names of packages, in which `*` matches any text",
            )
            .into());
        }
        Ok(Semantics::new(footprint(desired.autoremove), TIMEOUT)
            .prerequisite(REFRESH_INDEX)
            .capability("packages.read")
            .capability("packages.upgrade"))
    }

    fn relationships(
        id: &ResourceId,
        _desired: Option<&Desired>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        // A `package` may hold or remove one of the packages.
        let peers =
            ["repository", "package"].into_iter().flat_map(|type_name| catalog.of_type(type_name));
        Ok(peers
            .map(|peer| {
                Edge::after(id, &peer.id, "an upgrade comes after all repositories and packages")
            })
            .collect())
    }
}

/// Returns the package manager of the node.
fn manager() -> NodeResult<String> {
    let family = facts::get("os.family").unwrap_or_default();
    let managers = [
        ("alpine", "apk"),
        ("arch", "pacman"),
        ("debian", "apt"),
        ("redhat", "dnf"),
        ("suse", "zypper"),
    ];
    let manager = managers.into_iter().find(|(known, _)| family.trim_matches('"') == *known);
    let unknown = HostError::Unsupported("its package manager is not known".to_owned());
    manager.map(|(_, manager)| manager.to_owned()).ok_or(unknown).before_change("upgrade the node")
}

fn pending(desired: &Desired) -> NodeResult<Vec<Changed>> {
    let pending =
        if desired.autoremove { upgrades::pending_with_autoremove } else { upgrades::pending };
    pending(&manager()?, &desired.selection()).before_change("list the upgrades")
}

fn changes(pending: &[Changed]) -> NodeResult<Vec<Change>> {
    let change = |package: &Changed| {
        let reason = match (&package.before, &package.after) {
            (None, _) => "a new dependency",
            (_, None) => "it is replaced, or no longer needed",
            _ => "a newer version exists",
        };
        Change::new(
            &package.name,
            package.before.clone().map(Value::from),
            package.after.clone().map(Value::from),
            reason,
        )
    };
    pending.iter().map(change).collect()
}

fn needs_reboot(package: &Changed) -> bool {
    REBOOTING_NAMES.contains(&package.name.as_str())
        || REBOOTING_PREFIXES.iter().any(|prefix| package.name.starts_with(prefix))
}

impl ResourceType for Upgrade {
    type Work = ();
    type Applied = ();

    fn check(desired: &Desired, _context: &Context) -> NodeResult<CheckResult<()>> {
        let index =
            packages::index(&manager()?).before_change("read the age of the package index")?;
        let is_old = index.outdated
            || index.age_seconds.is_none_or(|age| age > desired.index_max_age.into());
        let pending = pending(desired)?;
        let must_fetch = is_old && !index.fetched_in_run;
        if pending.is_empty() && !must_fetch {
            // Without an observed state, a new version is no drift.
            return Ok(CheckResult::InSync(Reading::default()));
        }
        Ok(CheckResult::NeedsApply(Needed {
            prerequisite: must_fetch.then(|| REFRESH_INDEX.to_owned()),
            incomplete_preview: must_fetch.then(|| {
                "the package index is fetched first, and may have more upgrades".to_owned()
            }),
            irreversible: Some(
                "an upgrade is neither undone nor removed with its resource".to_owned(),
            ),
            needs_reboot: pending
                .iter()
                .any(|package| package.after.is_some() && needs_reboot(package)),
            ..Needed::new(Action::Update, changes(&pending)?, ())
        }))
    }

    fn apply(desired: &Desired, (): &(), _context: &Context) -> NodeResult<(Outcome, ())> {
        let upgrade =
            if desired.autoremove { upgrades::upgrade_with_autoremove } else { upgrades::upgrade };
        Progress::new()
            .stepwise("upgrade the packages", upgrade(&manager()?, &desired.selection()))?;
        Ok((Outcome::changed(), ()))
    }

    fn verify(desired: &Desired, (): &(), (): &(), _context: &Context) -> NodeResult<Verification> {
        Ok(match changes(&pending(desired)?)? {
            changes if changes.is_empty() => Verification::Converged(None),
            changes => Verification::NotConverged(changes),
        })
    }

    fn perform(_action: &str, _desired: &Desired, _context: &Context) -> NodeResult<Outcome> {
        Progress::new()
            .stepwise("fetch the package index", packages::refresh_index(&manager()?))?;
        Ok(Outcome { executed: true, ..Outcome::changed() })
    }

    /// The host waits for a package manager that is still at work, and the next check finds what is left.
    fn recover(
        _desired: &Desired,
        _operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        Ok(())
    }
}
