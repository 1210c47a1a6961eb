//! Gives the copy what the node has only in its memory: running units, kernel parameters and firewall tables.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use host_access::{Domain, PATH};
use host_functions::kernel::ParameterName;
use runtime_command::error::CommandError;
use runtime_model::catalog::{Catalog, Resource};
use runtime_model::rehearsal::Facility;
use runtime_model::report::{Note, Outcome, RunMode, Severity};
use runtime_model::selection::Selection;
use runtime_node::{NodeError, NodeRequest, RunObserver};

use crate::copy::NodeCopy;
use crate::{note, run_directory};

const LIST_SERVICES: &str =
    "systemctl list-units --type=service --state=running --plain --no-legend";

/// Number of names that a note lists.
const MAX_NAMES: usize = 8;

type Words = BTreeSet<String>;

/// Files of the node that the copy lacks.
pub(crate) enum MissingFiles {
    /// An object, with everything beneath it.
    Tree(PathBuf),
    /// The entries of a directory, except those that a resource names.
    Entries(PathBuf),
}

impl MissingFiles {
    /// Returns why a resource with a claim on `key` cannot run, if this is the cause.
    fn obstacle(&self, key: &Path) -> Option<String> {
        match self {
            Self::Tree(path) => {
                key.starts_with(path).then(|| format!("the copy lacks `{}`", path.display()))
            }
            Self::Entries(path) => (key == path.join("**"))
                .then(|| format!("the copy lacks the entries of `{}`", path.display())),
        }
    }
}

/// Prepares the copy for this catalog. The resources in `settled` count as unchanged. Returns notes on how it differs from the node.
pub fn prepare(
    copy: &NodeCopy,
    catalog: &Catalog,
    settled: BTreeSet<String>,
) -> Result<Vec<Note>, CommandError> {
    let mut notes = Vec::new();
    let left_out = copy.machine.left_out();
    // Each running container has an overlay, which no manifest manages.
    let named: Vec<_> = left_out.iter().filter(|mount| mount.kind != "overlay").collect();
    if !named.is_empty() {
        let mounts = list(named.iter().map(|mount| format!("`{}` ({})", mount.point, mount.kind)));
        notes.push(note(
            Severity::Warning,
            format!("the copy lacks these file systems: {mounts}"),
            None,
        ));
    }
    let declarations: Vec<_> = catalog.resources.iter().map(words).collect();
    empty_large_logs(copy, &declarations)?;
    let mut lacking: Vec<_> =
        left_out.iter().map(|mount| MissingFiles::Tree(mount.point.clone().into())).collect();
    if copy.is_of_node {
        let old_names = named_paths(&declarations, "/var/run/");
        let mut named = named_paths(&declarations, "/run/");
        named.extend(old_names.iter().map(|name| name.replacen("/var", "", 1)));
        lacking.extend(run_directory::copy_named(copy, &named)?);
    }
    let with_obstacle =
        |resource: &Resource| Some((resource.id.to_string(), obstacle(resource, &lacking)?));
    let impossible = catalog.resources.iter().filter_map(with_obstacle).collect();
    let values = keys(catalog, Domain::Parameter).into_iter().filter_map(|name| {
        let path = ParameterName::parse(&name).ok()?.path().display().to_string();
        Path::new(&path).exists().then(|| (name, std::fs::read_to_string(&path).ok(), path))
    });
    let values: Vec<_> = values.into_iter().collect();
    copy.configure(|settings| {
        settings.settled = settled;
        settings.impossible = impossible;
        settings.parameters = values.iter().map(|(name, ..)| name.clone()).collect();
    })?;
    let mut named = BTreeSet::new();
    if copy.is_of_node {
        named.extend(keys(catalog, Domain::Unit).into_iter().filter(|unit| is_active(copy, unit)));
        named.extend(services_in_commands(&declarations));
    }
    for unit in named.into_iter().chain(copy.more_units.iter().cloned()) {
        let start = if copy.has_systemd {
            r#"systemctl start -- "$1""#
        } else {
            r#"rc-service "${1%.service}" start"#
        };
        let end = copy.script(start, &[&unit], "")?;
        if !end.status.success() {
            if is_active(copy, &unit) {
                copy.configure(|settings| {
                    settings.unstartable_units.insert(unit.clone());
                })?;
            }
            let message = format!(
                "`{unit}` does not start in the copy, before any change: {}",
                end.failure()
            );
            notes.push(note(Severity::Warning, message, Some("`--shell` lets you look at it")));
        }
    }
    if copy.is_of_node {
        // The process ids and locks of the node could keep a unit from starting, so they come after the units.
        notes.extend(run_directory::copy_others(copy)?);
        for (_, value, path) in
            values.iter().filter(|(.., path)| path.starts_with("/proc/sys/net/"))
        {
            copy.script(r#"cat > "$1""#, &[path], value.as_deref().unwrap_or_default())?;
        }
        keys(catalog, Domain::Firewall).iter().try_for_each(|table| copy_firewall(copy, table))?;
    }
    Ok(notes)
}

/// Returns the names and paths that occur in the declaration of a resource.
fn words(resource: &Resource) -> Words {
    let text =
        serde_json::json!(resource.state).to_string().replace("\\n", " ").replace("\\t", " ");
    text.split(|c: char| !c.is_alphanumeric() && !"/-_.@+".contains(c)).map(str::to_owned).collect()
}

/// Returns the paths that start with `prefix` and occur in a declaration.
fn named_paths(declarations: &[Words], prefix: &str) -> Words {
    declarations
        .iter()
        .flatten()
        .filter(|declaration| declaration.starts_with(prefix))
        .cloned()
        .collect()
}

/// Empties the large logs that no resource names. A program that adds a line would copy all of one into memory.
fn empty_large_logs(copy: &NodeCopy, declarations: &[Words]) -> Result<(), CommandError> {
    let script = r#"find /var/log -type f -size +8192k "$@" -exec sh -c 'for log; do true > "$log"; done' - {} +"#;
    let named = named_paths(declarations, "/var/log/");
    copy.script(script, &named.iter().flat_map(|path| ["!", "-path", path]).collect::<Vec<_>>(), "")
        .map(drop)
}

/// Returns the running services that a command names, as in `systemctl try-restart nginx`.
fn services_in_commands(declarations: &[Words]) -> Vec<String> {
    let is_control = |word: &String| {
        ["invoke-rc.d", "service", "systemctl"]
            .iter()
            .any(|program| Path::new(word).ends_with(program))
    };
    let commands = declarations.iter().filter(|words| words.iter().any(is_control));
    let words: BTreeSet<_> = commands.flatten().map(String::as_str).collect();
    if words.is_empty() {
        return Vec::new();
    }
    let is_named = |unit: &String| {
        words.contains(unit.as_str()) || words.contains(unit.trim_end_matches(".service"))
    };
    running_services().into_iter().flatten().filter(is_named).collect()
}

fn running_services() -> Option<BTreeSet<String>> {
    ask_node(&LIST_SERVICES.split(' ').collect::<Vec<_>>()).map(|text| first_words(&text))
}

fn first_words(text: &str) -> BTreeSet<String> {
    text.lines().filter_map(|line| Some(line.split(' ').next()?.to_owned())).collect()
}

/// Returns the objects of a domain that the effects of the catalog name.
fn keys(catalog: &Catalog, domain: Domain) -> BTreeSet<String> {
    let effects = catalog.resources.iter().flat_map(Resource::all_effects);
    let keys = effects
        .filter(|effect| effect.domain == domain.as_str())
        .map(|effect| effect.key.display());
    keys.filter(|key| !key.contains('*') && !key.starts_with('-')).collect()
}

/// Returns the output of a program of the node that only reads. `None` if it fails.
fn ask_node(command: &[&str]) -> Option<String> {
    let mut program = Command::new(command[0]);
    program.args(&command[1..]).env_clear().env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
    let output =
        program.stdin(Stdio::null()).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn is_active(copy: &NodeCopy, unit: &str) -> bool {
    if copy.has_systemd {
        ask_node(&["systemctl", "is-active", "--", unit]).is_some()
    } else {
        Path::new("/run/openrc/started").join(unit.trim_end_matches(".service")).exists()
    }
}

/// Loads a table of the node in the copy. Those of iptables have their family in their name.
fn copy_firewall(copy: &NodeCopy, table: &str) -> Result<(), CommandError> {
    let (load, rules) = match table.split_once('.') {
        Some(("ip", _)) => ("iptables-restore", ask_node(&["iptables-save"])),
        Some(("ip6", _)) => ("ip6tables-restore", ask_node(&["ip6tables-save"])),
        // A rule reads the other tables only to warn about them.
        Some(_) => return Ok(()),
        None => {
            let rules = ask_node(&["nft", "list", "table", "inet", table]).unwrap_or_default();
            ("nft -f -", Some(format!("table inet {table}\ndelete table inet {table}\n{rules}")))
        }
    };
    rules.map_or(Ok(()), |rules| copy.script(load, &[], &rules).map(drop))
}

/// Returns the resources that need devices or mounts, and that a plan on the node finds unchanged. The copy has other
/// mounts, so it cannot check them.
pub(crate) fn settled_on_node(
    catalog: &Catalog,
    request: &NodeRequest,
    observer: &dyn RunObserver,
) -> Result<BTreeSet<String>, NodeError> {
    let needs_node = |resource: &&Resource| {
        let mut needs = resource.needs.clone();
        if let Some(semantics) = resource.state.semantics() {
            needs.extend(&semantics.needs);
        }
        needs.contains(&Facility::Device) || needs.contains(&Facility::Mounts)
    };
    let mut addresses: BTreeSet<_> = catalog
        .resources
        .iter()
        .filter(needs_node)
        .map(|resource| resource.id.to_string())
        .collect();
    if addresses.is_empty() {
        return Ok(addresses);
    }
    let selection = Selection { only: addresses.iter().cloned().collect(), skip: Vec::new() };
    let mut request = NodeRequest { mode: RunMode::Noop, approved: None, ..request.clone() };
    request.walk.selection = selection;
    for resource in runtime_node::apply(&request, observer, None)?.resources {
        if resource.outcome != Outcome::Unchanged {
            addresses.remove(&resource.id.to_string());
        }
    }
    Ok(addresses)
}

/// Returns the files of a resource that the copy lacks, as a reason.
fn obstacle(resource: &Resource, lacking: &[MissingFiles]) -> Option<String> {
    let mut paths = resource
        .claims
        .iter()
        .filter(|claim| claim.domain == PATH)
        .map(|claim| claim.key.display());
    paths.find_map(|key| lacking.iter().find_map(|lack| lack.obstacle(Path::new(&key))))
}

/// Names the services that run on the node only, since the copy cannot show how a change affects them.
pub(crate) fn note_on_stopped_units(copy: &NodeCopy) -> Option<Note> {
    let on_node = running_services()?;
    let command = LIST_SERVICES.replace("--state=running", "--state=active,failed");
    let in_copy = first_words(&copy.script(&command, &[], "").ok()?.stdout);
    let is_system = |name: &str| {
        ["systemd-", "dbus", "getty@", "serial-getty@", "user@"]
            .iter()
            .any(|prefix| name.starts_with(prefix))
    };
    let stopped = list(
        on_node
            .difference(&in_copy)
            .filter(|unit| !is_system(unit))
            .map(|unit| format!("`{unit}`")),
    );
    let hint = Some("if a change needs or affects one of them, pass `--set rehearsal_start=UNIT`");
    (!stopped.is_empty()).then(|| {
        note(Severity::Info, format!("these run on the node, and not in the copy: {stopped}"), hint)
    })
}

pub fn list(names: impl Iterator<Item = String>) -> String {
    let names: Vec<_> = names.into_iter().collect();
    match names.split_at_checked(MAX_NAMES) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        _ => names.join(", "),
    }
}
