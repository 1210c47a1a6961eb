//! Gives the copy what the node has only in its memory: running units, kernel parameters and firewall tables.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{Cursor, Read as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::process::{Command, Stdio};

use host_access::{Domain, PATH};
use host_functions::kernel::ParameterName;
use runtime_bundle::Bundle;
use runtime_model::catalog::{Catalog, CatalogState, Resource};
use runtime_model::report::{Note, Outcome, RunMode, Severity};
use runtime_model::selection::Selection;
use runtime_node::NodeRequest;
use rustix::fs::{CWD, FileType, Mode, OFlags, ResolveFlags};

use super::super::progress::RunProgress;
use super::copy::{COMMAND_TIMEOUT, NodeCopy};
use super::{note, repositories};
use crate::cli::error::CliError;
use crate::cli::output::CommandOutput;

const LIST_SERVICES: &str =
    "systemctl list-units --type=service --state=running --plain --no-legend";

/// Bytes that the copy gets of a file in `/run`.
const MAX_RUN_FILE_BYTES: u64 = 1 << 20;

/// Number of names that a note lists.
const MAX_NAMES: usize = 8;

/// Prepares the copy for this bundle. Returns notes on how it differs from the node.
pub(super) fn prepare(
    copy: &NodeCopy,
    bundle: &Bundle,
    catalog: &Catalog,
    request: Option<&NodeRequest>,
    more_units: &[String],
) -> Result<Vec<Note>, CliError> {
    repositories::open(copy, bundle, catalog)?;
    let mut notes = Vec::new();
    let left_out = copy.machine.left_out();
    if !left_out.is_empty() {
        let mounts = list(left_out.iter().map(|it| format!("`{}` ({})", it.point, it.kind)));
        notes.push(note(
            Severity::Warning,
            format!("the copy lacks these file systems: {mounts}"),
            None,
        ));
    }
    let settled = match request.filter(|_| copy.is_of_node) {
        Some(request) => settled_mounts(request, catalog)?,
        None => BTreeSet::new(),
    };
    let impossible = catalog.resources.iter().filter(|it| !settled.contains(&it.id.to_string()));
    let impossible =
        impossible.filter_map(|it| Some((it.id.to_string(), obstacle(copy, it)?))).collect();
    let values = keys(catalog, Domain::Parameter).into_iter().filter_map(|name| {
        let path = ParameterName::parse(&name).ok()?.path().display().to_string();
        Path::new(&path).exists().then(|| (name, std::fs::read_to_string(&path).ok(), path))
    });
    let values = Vec::from_iter(values);
    copy.configure(|settings| {
        (settings.settled, settings.impossible) = (settled, impossible);
        settings.parameters = values.iter().map(|(name, ..)| name.clone()).collect();
    })?;
    let declarations =
        Vec::from_iter(catalog.resources.iter().map(|it| serde_json::json!(it.state).to_string()));
    empty_large_logs(copy, &declarations)?;
    let mut named = BTreeSet::new();
    if copy.is_of_node {
        copy_run_directory(copy, &declarations)?;
        named.extend(keys(catalog, Domain::Unit).into_iter().filter(|it| is_active(copy, it)));
        named.extend(services_in_commands(&declarations));
    }
    for unit in named.into_iter().chain(more_units.iter().cloned()) {
        let start = if copy.has_systemd {
            r#"systemctl start -- "$1""#
        } else {
            r#"rc-service "${1%.service}" start"#
        };
        let end = copy.script(start, &[&unit], "")?;
        if !end.status.success() {
            let message = format!(
                "`{unit}` does not start in the copy, before any change: {}",
                end.failure()
            );
            notes.push(note(Severity::Warning, message, Some("`--shell` lets you look at it")));
        }
    }
    if copy.is_of_node {
        for (_, value, path) in
            values.iter().filter(|(.., path)| path.starts_with("/proc/sys/net/"))
        {
            copy.script(r#"cat > "$1""#, &[path], value.as_deref().unwrap_or_default())?;
        }
        keys(catalog, Domain::Firewall).iter().try_for_each(|table| copy_firewall(copy, table))?;
    }
    Ok(notes)
}

/// Returns the paths that start with `prefix` and occur in a declaration.
fn named_paths(declarations: &[String], prefix: &str) -> BTreeSet<String> {
    let is_separator = |c: char| !c.is_alphanumeric() && !"/-_.@+".contains(c);
    let words = declarations.iter().flat_map(|it| it.split(is_separator));
    words.filter(|it| it.starts_with(prefix)).map(str::to_owned).collect()
}

/// Empties the large logs that no resource names. A program that adds a line would copy all of one into memory.
fn empty_large_logs(copy: &NodeCopy, declarations: &[String]) -> Result<(), CliError> {
    let script = r#"find /var/log -type f -size +8192k "$@" -exec sh -c 'for log; do true > "$log"; done' - {} +"#;
    let named = named_paths(declarations, "/var/log/");
    copy.script(script, &Vec::from_iter(named.iter().flat_map(|it| ["!", "-path", it])), "")
        .map(drop)
}

/// Copies the objects in `/run` that resources name, with their parents.
fn copy_run_directory(copy: &NodeCopy, declarations: &[String]) -> Result<(), CliError> {
    let old_names =
        named_paths(declarations, "/var/run/").into_iter().map(|it| it.replacen("/var", "", 1));
    let named = Vec::from_iter(named_paths(declarations, "/run/").into_iter().chain(old_names));
    let paths =
        named.iter().filter(|it| !it.contains("/..")).flat_map(|it| Path::new(it).ancestors());
    // A user may own a directory on the way, and swap it with a link at any time.
    let mut directories = BTreeSet::from([Path::new("/run")]);
    for path in BTreeSet::from_iter(paths) {
        if !path.parent().is_some_and(|parent| directories.contains(parent)) {
            continue;
        }
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let object =
            rustix::fs::openat2(CWD, path, flags, Mode::empty(), ResolveFlags::NO_SYMLINKS);
        let Ok(object) = object.map(File::from) else { continue };
        let Ok(metadata) = object.metadata() else { continue };
        let (mut content, kind) = (Vec::new(), FileType::from_raw_mode(metadata.mode()));
        let create = match kind {
            FileType::Directory => r#"mkdir -p "$1""#,
            FileType::Fifo => r#"mkfifo "$1""#,
            FileType::Symlink => {
                content.extend(
                    rustix::fs::readlinkat(&object, "", []).unwrap_or_default().into_bytes(),
                );
                r#"ln -s -- "$(cat)" "$1""#
            }
            FileType::RegularFile => {
                let file = File::options()
                    .read(true)
                    .custom_flags(OFlags::NONBLOCK.bits().cast_signed())
                    .open(format!("/proc/self/fd/{}", object.as_raw_fd()));
                let _ = file.and_then(|it| it.take(MAX_RUN_FILE_BYTES).read_to_end(&mut content));
                r#"cat > "$1""#
            }
            _ => continue,
        };
        let (owner, group, mode) = (metadata.uid(), metadata.gid(), metadata.mode() & 0o7777);
        let script = format!(
            r#"[ ! -L "$1" ] && {create} && chown -h {owner}:{group} "$1" && [ ! -L "$1" ] && chmod {mode:o} "$1""#
        );
        let command = ["/bin/sh", "-c", &script, "sh", &path.to_string_lossy()];
        let end = copy.run(&command, Cursor::new(content), COMMAND_TIMEOUT, |_| {})?;
        if kind == FileType::Directory && end.status.success() {
            directories.insert(path);
        }
    }
    Ok(())
}

/// Returns the running services that a command names, as in `systemctl try-restart nginx`.
fn services_in_commands(declarations: &[String]) -> Vec<String> {
    let is_separator = |c: char| !c.is_alphanumeric() && !"-_.@".contains(c);
    let words = declarations.iter().map(|it| it.replace("\\n", " "));
    let words = words.map(|it| BTreeSet::from_iter(it.split(is_separator).map(str::to_owned)));
    let controls = ["invoke-rc.d", "service", "systemctl"];
    let words = BTreeSet::from_iter(
        words.filter(|it| controls.iter().any(|word| it.contains(*word))).flatten(),
    );
    if words.is_empty() {
        return Vec::new();
    }
    let is_named =
        |unit: &String| words.contains(unit) || words.contains(unit.trim_end_matches(".service"));
    running_services().into_iter().flatten().filter(is_named).collect()
}

fn running_services() -> Option<BTreeSet<String>> {
    ask_node(&Vec::from_iter(LIST_SERVICES.split(' '))).map(|text| first_words(&text))
}

fn first_words(text: &str) -> BTreeSet<String> {
    text.lines().filter_map(|it| Some(it.split(' ').next()?.to_owned())).collect()
}

/// Returns the objects of a domain that the effects of the catalog name.
fn keys(catalog: &Catalog, domain: Domain) -> BTreeSet<String> {
    let effects = catalog.resources.iter().flat_map(Resource::all_effects);
    let keys = effects.filter(|it| it.domain == domain.as_str()).map(|it| it.key.display());
    keys.filter(|key| !key.contains('*') && !key.starts_with('-')).collect()
}

/// Returns the output of a program of the node that only reads. `None` if it fails.
fn ask_node(command: &[&str]) -> Option<String> {
    let mut program = Command::new(command[0]);
    program.args(&command[1..]).env_clear().env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
    let output = program.stdin(Stdio::null()).output().ok().filter(|it| it.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn is_active(copy: &NodeCopy, unit: &str) -> bool {
    match copy.has_systemd {
        true => ask_node(&["systemctl", "is-active", "--", unit]).is_some(),
        false => Path::new("/run/openrc/started").join(unit.trim_end_matches(".service")).exists(),
    }
}

/// Loads a table of the node in the copy. Those of iptables have their family in their name.
fn copy_firewall(copy: &NodeCopy, table: &str) -> Result<(), CliError> {
    let (load, rules) = match table.split_once('.') {
        Some(("ip", _)) => ("iptables-restore", ask_node(&["iptables-save"])),
        Some(("ip6", _)) => ("ip6tables-restore", ask_node(&["ip6tables-save"])),
        _ => {
            let rules = ask_node(&["nft", "list", "table", "inet", table]).unwrap_or_default();
            ("nft -f -", Some(format!("table inet {table}\ndelete table inet {table}\n{rules}")))
        }
    };
    rules.map_or(Ok(()), |rules| copy.script(load, &[], &rules).map(drop))
}

fn runs(resource: &Resource, program: &str) -> bool {
    let is_program =
        |key: &[u8]| key.rsplit(|byte| *byte == b'/').next() == Some(program.as_bytes());
    resource.effects.iter().any(|it| it.domain == Domain::Process.as_str() && is_program(&it.key.0))
}

/// Returns the mounts and swap areas that the node has as declared. The copy has other ones.
fn settled_mounts(request: &NodeRequest, catalog: &Catalog) -> Result<BTreeSet<String>, CliError> {
    let mounts = catalog.resources.iter().filter(|it| runs(it, "umount") || runs(it, "swapon"));
    let only = Vec::from_iter(mounts.map(|it| it.id.to_string()));
    if only.is_empty() {
        return Ok(BTreeSet::new());
    }
    let selection = Selection { only: only.clone(), skip: Vec::new() };
    let plan = NodeRequest { mode: RunMode::Noop, selection, approved: None, ..request.clone() };
    let silent = CommandOutput::of_process(Default::default());
    let unchanged = runtime_node::apply(&plan, &RunProgress::new(&silent, "plan"), None)?
        .resources
        .into_iter()
        .filter(|it| it.outcome == Outcome::Unchanged);
    Ok(unchanged.map(|it| it.id.to_string()).filter(|id| only.contains(id)).collect())
}

/// Returns why a resource cannot run in the copy.
fn obstacle(copy: &NodeCopy, resource: &Resource) -> Option<String> {
    let is_virtual = match &resource.state {
        CatalogState::Compiled { desired, .. } => {
            ["\"tmpfs\"", "bind\""].iter().any(|it| desired.text().contains(it))
        }
        _ => false,
    };
    if runs(resource, "swapon")
        || (runs(resource, "umount") && runs(resource, "mount") && !is_virtual)
    {
        return Some("it needs a block device".to_owned());
    }
    let mut paths =
        resource.claims.iter().filter(|it| it.domain == PATH).map(|it| it.key.display());
    let mount = paths.find_map(|path| {
        copy.machine.left_out().iter().find(|it| Path::new(&path).starts_with(&it.point))
    });
    mount.map(|mount| format!("the copy lacks `{}`", mount.point))
}

/// Names the services that run on the node only, since the copy cannot show how a change affects them.
pub(super) fn note_on_stopped_units(copy: &NodeCopy) -> Option<Note> {
    let on_node = running_services()?;
    let command = LIST_SERVICES.replace("--state=running", "--state=active,failed");
    let in_copy = first_words(&copy.script(&command, &[], "").ok()?.stdout);
    let is_system = |name: &str| {
        ["systemd-", "dbus", "getty@", "serial-getty@", "user@"]
            .iter()
            .any(|it| name.starts_with(it))
    };
    let stopped =
        list(on_node.difference(&in_copy).filter(|it| !is_system(it)).map(|it| format!("`{it}`")));
    let hint = Some("if a change needs or affects one of them, pass `--start UNIT`");
    (!stopped.is_empty()).then(|| {
        note(Severity::Info, format!("these run on the node, and not in the copy: {stopped}"), hint)
    })
}

pub(super) fn list(names: impl Iterator<Item = String>) -> String {
    let names = Vec::from_iter(names);
    match names.split_at_checked(MAX_NAMES) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        _ => names.join(", "),
    }
}
