//! Resource type `mount`: a file system in `/etc/fstab`, and its mount.

mod desired;

use desired::{Desired, Entry, FSTAB_PATH};
use runtime_sdk::files::{Object, Observation};
use runtime_sdk::path::AbsolutePath;
use runtime_sdk::unstable::kernel;
use runtime_sdk::{
    Action, Capability, Catalog, Change, Compiled, Context, Definition, DefinitionResult,
    Diagnostic, Edge, Footprint, HostCall as _, HostError, InterruptedOperation, NodeResult,
    Outcome, Parameters, Presence, Progress, ResourceId, Semantics, StateType, TestedState,
};
use serde::Serialize;
use text_files::text_file::{self, UNCHANGED};
use text_files::{TextFile, owned_files};

pub struct Mount;

runtime_sdk::export_resource_type!(Mount);

/// Attributes of a declaration. Each is read only on demand.
#[derive(runtime_sdk::Attributes)]
pub struct Attributes {
    /// Absolute path of the mount point. The directory is created if it does not exist, but not the directory above it.
    #[attribute(identity, exported)]
    pub path: AbsolutePath,
    /// Source of the file system, as in `/etc/fstab`: a device, `UUID=…`, `LABEL=…`, a directory,
    /// or `server:/path`.
    pub device: Option<String>,
    /// Type of the file system, such as `ext4`, `nfs` or `tmpfs`. For a bind mount, write `none`.
    pub fstype: Option<String>,
    /// Options, such as `["noatime", "nodev"]`. If omitted, an existing mount keeps its options.
    pub options: Option<Vec<String>>,
    /// Order in which `fsck` checks the file system at boot. 0 disables the check. If omitted, an existing entry keeps
    /// its value, and a new entry gets 0.
    pub pass: Option<u8>,
    /// `absent` unmounts the file system and removes its entry. The directory stays.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
    /// If false, only `/etc/fstab` is changed, for the next boot.
    #[attribute(default = true)]
    pub live: bool,
}

impl Definition for Mount {
    const TYPE: &'static str = "mount";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "A mounted file system, now and after a reboot.";

    type Attributes = Attributes;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        vec![
            Capability::new(
                "files",
                "read",
                "/**",
                "to compare mount points, and to see if files would be hidden",
            ),
            Capability::new(
                "files",
                "write",
                "/**",
                "to change `/etc/fstab`, and to create mount points",
            ),
            Capability::new("processes", "run", "/usr/bin/*mount", "to run `mount` and `umount`"),
        ]
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        Ok(desired::footprint(&Attributes::path(parameters)?.0))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        let path = Attributes::path(parameters)?.0;
        let live = Attributes::live(parameters)?;
        let missing = |attribute| {
            Diagnostic::at(
                attribute,
                format!("the mount needs `{attribute}`, or `ensure = \"absent\"`"),
            )
        };
        let entry = match Attributes::ensure(parameters)? {
            Presence::Absent => None,
            Presence::Present => {
                let options = Attributes::options(parameters)?;
                let pass = Attributes::pass(parameters)?;
                Some(Entry {
                    device: Attributes::device(parameters)?.ok_or_else(|| missing("device"))?,
                    fstype: Attributes::fstype(parameters)?.ok_or_else(|| missing("fstype"))?,
                    keeps_options: options.is_none(),
                    keeps_pass: pass.is_none(),
                    options: options.unwrap_or_default(),
                    pass: pass.unwrap_or_default(),
                })
            }
        };
        let desired = Desired { path, entry, live };
        desired.check()?;
        Ok(Compiled::new(desired))
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        desired.semantics()
    }

    fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
        desired.test_view()
    }

    /// A mount point comes after its file system and the directories above it, and before everything in it.
    fn relationships(
        id: &ResourceId,
        desired: Option<&Desired>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        let Some(desired) = desired.filter(|desired| desired.path != "/") else {
            return Ok(Vec::new());
        };
        let path = desired.path.as_bytes();
        let changes = |peer: &runtime_sdk::Peer, matches_path: &dyn Fn(&[u8]) -> bool| {
            peer.id != *id && peer.affected_paths.iter().any(|other| matches_path(other))
        };
        let above = catalog
            .above(path)
            .into_iter()
            .filter(|peer| peer.id != *id && peer.id.type_name != "permissions");
        let above = above
            .map(|peer| Edge::after(id, &peer.id, "a directory is applied before its contents"));
        let is_within = |other: &[u8]| {
            other.strip_prefix(path).is_some_and(|rest| rest.is_empty() || rest.starts_with(b"/"))
        };
        let within = catalog.within(path).into_iter().filter(|peer| changes(peer, &is_within));
        let within = within.map(|peer| {
            Edge::after(&peer.id, id, "a file system is mounted before its files are changed")
                .way_out("a `mount` creates its directory, so it need not require one")
        });
        let is_source = |claim: &runtime_sdk::Claim| {
            desired.entry.as_ref().is_some_and(|entry| claim.key == entry.device.as_bytes())
        };
        let formatted = catalog
            .of_type("filesystem")
            .into_iter()
            .filter(|peer| peer.claims.iter().any(is_source));
        let formatted = formatted
            .map(|peer| Edge::after(id, &peer.id, "a file system is created before it is mounted"));
        let source = desired
            .entry
            .iter()
            .filter(|entry| entry.is_bind() && entry.device.starts_with('/'))
            .map(|entry| entry.device.trim_end_matches('/'));
        let sources = source.flat_map(|source| catalog.above(format!("{source}/entry")));
        let sources = sources.filter(|peer| {
            peer.id != *id
                && !changes(peer, &is_within)
                && ["file", "mount"].contains(&peer.id.type_name.as_str())
        });
        let sources =
            sources.map(|peer| Edge::after(id, &peer.id, "a bind mount needs its source"));
        Ok(above.chain(within).chain(formatted).chain(sources).collect())
    }
}

/// State on the node.
#[derive(Debug, Clone, Serialize)]
pub struct State {
    /// The desired state, with the values that it takes from the node.
    #[serde(skip)]
    completed: Desired,
    /// Text of `/etc/fstab`. `None` if it does not exist.
    #[serde(skip)]
    table: Option<String>,
    /// Text that it must have.
    #[serde(skip)]
    edited: String,
    /// True if the table declares other options, which the kernel may not show.
    #[serde(skip)]
    has_other_options: bool,
    #[serde(skip)]
    drops_flag_of_bind: bool,
    entry: bool,
    /// True if the table has any entry for the mount point.
    #[serde(skip)]
    had_entry: bool,
    mounted: Option<MountedFileSystem>,
    /// True if the directory contains files that a mount would hide.
    #[serde(skip)]
    has_files: bool,
    /// True if another file system is mounted, and the declared device does not exist.
    #[serde(skip)]
    lacks_device: bool,
    /// True in another root than `/`, where nothing is mounted.
    #[serde(skip)]
    is_offline: bool,
    /// Reason why systemd ignores the table for this path.
    #[serde(skip)]
    overridden: Option<String>,
}

/// The file system at the mount point.
#[derive(Debug, Clone, Serialize)]
pub struct MountedFileSystem {
    is_declared: bool,
    options: Vec<String>,
}

/// Next change of the mounted file system.
#[derive(Debug, Clone, PartialEq, Eq)]
enum MountStep {
    Mount,
    Replace,
    /// With the options that change.
    Remount(String),
    Unmount,
}

impl MountStep {
    fn needed(state: &State) -> Option<Self> {
        let desired = &state.completed;
        if state.is_offline || !desired.live {
            return None;
        }
        match (desired.mounted(), &state.mounted) {
            (Some(_), None) => Some(Self::Mount),
            (Some(_), Some(MountedFileSystem { is_declared: false, .. })) => Some(Self::Replace),
            (Some(entry), Some(_)) if entry.keeps_options => None,
            (Some(_), Some(_)) if state.drops_flag_of_bind => Some(Self::Replace),
            // The kernel does not show all options, such as those of NFS.
            (Some(entry), Some(_)) if state.has_other_options => {
                Some(Self::Remount(entry.options()))
            }
            (Some(entry), Some(mounted)) => {
                let option = entry
                    .first_differing_flag(&mounted.options)
                    .or_else(|| entry.first_differing_value(&mounted.options).map(String::as_str));
                option.map(|option| Self::Remount(option.to_owned()))
            }
            (None, Some(_)) if desired.entry.is_none() => Some(Self::Unmount),
            (None, _) => None,
        }
    }
}

fn make_mount_point(path: &str, progress: &mut Progress) -> NodeResult<()> {
    let (directory, None) = progress.open(path)? else { return Ok(()) };
    match directory.make_directory(UNCHANGED) {
        Err(HostError::NotFound) => Err(progress.failed(
            Diagnostic::at("path", format!("the directory above `{path}` does not exist"))
                .hint("declare it as a `file` with `ensure = \"directory\"`"),
        )),
        made => progress.whole(&format!("create `{path}`"), made),
    }
}

/// Fails if another user could redirect a source of the file system.
fn refuse_unsafe_sources(desired: &Desired) -> NodeResult<()> {
    for source in desired.entry.iter().flat_map(Entry::other_sources) {
        match kernel::read_mount(desired.path.as_bytes(), source) {
            Err(HostError::Unsupported(_)) => {}
            checked => checked.before_change("check the sources of the file system").map(drop)?,
        }
    }
    Ok(())
}

fn is_in_memory(fstype: &str) -> bool {
    matches!(fstype, "tmpfs" | "ramfs")
}

fn fstab_file() -> TextFile<'static> {
    TextFile { path: FSTAB_PATH, create: true, validate: None }
}

impl StateType for Mount {
    type State = State;

    fn read(desired: &Desired, context: &Context) -> NodeResult<State> {
        let path = desired.path.as_bytes();
        let table = fstab_file().read()?;
        let device = desired.entry.as_ref().map_or("", |entry| &entry.device);
        // Removing an entry from the table follows no path.
        let is_followed = desired.entry.is_some() || desired.live;
        let mounted = if is_followed { kernel::read_mount(path, device) } else { Ok(None) };
        let lacks_device = matches!(mounted, Err(HostError::NotFound));
        let ignores_device =
            desired.entry.as_ref().is_some_and(|entry| is_in_memory(&entry.fstype));
        let mounted = match mounted {
            Err(HostError::NotFound) if ignores_device => kernel::read_mount(path, ""),
            // The host refuses a call without a source for paths such as `/var`.
            Err(HostError::NotFound) => Ok(Some(kernel::Mount {
                filesystem: String::new(),
                options: Vec::new(),
                is_from_source: false,
            })),
            mounted => mounted,
        };
        let (is_offline, mounted) = match mounted {
            Err(HostError::Unsupported(_)) => (true, None),
            mounted => (false, mounted.before_change("read the mount point")?),
        };
        // A file system in memory ignores the name of its device, and loses its files when it is
        // unmounted.
        let in_memory = mounted
            .as_ref()
            .map(|mount| mount.filesystem.clone())
            .filter(|kind| is_in_memory(kind));
        let is_same_memory =
            desired.entry.as_ref().is_some_and(|entry| in_memory.as_ref() == Some(&entry.fstype));
        let mounted = mounted.map(|mount| MountedFileSystem {
            is_declared: mount.is_from_source || is_same_memory,
            options: mount.options,
        });
        let displaces_files =
            mounted.as_ref().is_none_or(|mounted| in_memory.is_some() && !mounted.is_declared);
        let text = table.as_deref().unwrap_or_default();
        let is_same = |other: &str| match kernel::is_same_mount_point(path, other.as_bytes()) {
            Err(HostError::InvalidArgument(_)) => Ok(false),
            is_same => is_same.before_change("compare the mount points of the table"),
        };
        let plain = desired.without_aliases(text, is_same)?;
        let in_force = mounted.as_ref().filter(|mounted| mounted.is_declared);
        let in_force = in_force.map_or(&[][..], |mounted| &mounted.options);
        let desired = &desired.completed(context.last_desired().as_ref(), &plain, in_force);
        refuse_unsafe_sources(desired)?;

        let edited = desired.edit(&plain);
        let has_other_options = desired.changes_options(&plain);
        let drops_flag_of_bind = desired.drops_flag_of_bind(&plain);
        let entry = edited == text;
        let had_entry = Desired { entry: None, ..desired.clone() }.edit(&plain) != plain;
        let has_files = displaces_files
            && desired.path != "/"
            && desired.mounted().is_some_and(|entry| entry.device != desired.path)
            && !desired::is_kernel_mount_point(&desired.path)
            && {
                let object = Object::open(path).before_change("open the mount point")?;
                match object.read_directory() {
                    Err(HostError::NotFound) => false,
                    names => !names.before_change("look into the mount point")?.is_empty(),
                }
            };
        let unit = desired::unit_path(&desired.path);
        // A link to `/dev/null` masks the unit, so nothing is mounted.
        let is_in_way = |found: &Observation| {
            desired.entry.is_some() || found.target.as_deref() != Some(b"/dev/null")
        };
        let overridden = text_file::observe(&unit)?
            .filter(is_in_way)
            .map(|_| format!("systemd takes this mount from `{unit}`; remove that file"));
        Ok(State {
            completed: desired.clone(),
            table,
            edited,
            has_other_options,
            drops_flag_of_bind,
            entry,
            had_entry,
            mounted,
            has_files,
            lacks_device,
            is_offline,
            overridden,
        })
    }

    fn expected_changes(_desired: &Desired, state: &State) -> NodeResult<Vec<Change>> {
        let mut changes: Vec<_> = state
            .overridden
            .as_deref()
            .map(|reason| Change::new("path", None, None, reason))
            .transpose()?
            .into_iter()
            .collect();
        if !state.entry {
            let change = Change::new("device", None, None, format!("`{FSTAB_PATH}` differs"))?;
            changes.push(change.content(FSTAB_PATH.as_bytes(), text_file::content(&state.edited)));
        }
        let change = match MountStep::needed(state) {
            None => return Ok(changes),
            Some(MountStep::Mount) => {
                Change::new("ensure", None, Some("mounted".into()), "nothing is mounted there")?
            }
            Some(MountStep::Replace) if state.drops_flag_of_bind => {
                let reason = "a bind mount loses a flag only if it is mounted again";
                Change::new("options", None, None, reason)?
            }
            Some(MountStep::Replace) => Change::new(
                "ensure",
                None,
                Some("mounted".into()),
                "another file system is mounted there",
            )?,
            Some(MountStep::Remount(options)) => Change::new(
                "options",
                None,
                Some(options.into()),
                "the mounted file system has other options",
            )?,
            Some(MountStep::Unmount) => {
                Change::new("ensure", Some("mounted".into()), None, "the file system is mounted")?
            }
        };
        changes.push(change);
        Ok(changes)
    }

    fn obstacle(desired: &Desired, state: &State) -> Option<String> {
        if desired.path == "/" && state.mounted.as_ref().is_some_and(|mounted| !mounted.is_declared)
        {
            return Some("the root file system comes from another `device`; a wrong one would stop the next boot".to_owned());
        }
        if state.lacks_device && MountStep::needed(state) == Some(MountStep::Replace) {
            return Some(
                "`device` does not exist, so the present file system stays mounted".to_owned(),
            );
        }
        let is_hidden = !state.is_offline && state.has_files;
        is_hidden
            .then(|| {
                format!(
                    "`{}` contains files, which the mount would hide; move them first",
                    desired.path
                )
            })
            .or_else(|| state.overridden.clone())
    }

    fn action(desired: &Desired, state: &State) -> Action {
        match (desired.ensure(), &state.mounted) {
            (Presence::Absent, _) => Action::Delete,
            (Presence::Present, Some(_)) => Action::Update,
            // A removal must leave an entry in place that was there before.
            (Presence::Present, None) if state.had_entry => Action::Update,
            (Presence::Present, None) => Action::Create,
        }
    }

    /// Changes `/etc/fstab` last, so that a file system that cannot be mounted does not stop the
    /// next boot.
    fn apply(desired: &Desired, state: &State, _context: &Context) -> NodeResult<Outcome> {
        let path = &desired.path;
        let mut progress = Progress::new();
        let step = MountStep::needed(state);
        if matches!(step, Some(MountStep::Unmount | MountStep::Replace)) {
            progress.run("unmount the file system", &desired::unmount(path))?;
        }
        // Another file system may have been mounted beneath the first.
        while step == Some(MountStep::Unmount)
            && progress
                .harmless("read the mount point", kernel::read_mount(path.as_bytes(), ""))?
                .is_some()
        {
            progress.run("unmount the file system", &desired::unmount(path))?;
        }
        if let Some(entry) = state.completed.mounted() {
            match step {
                Some(MountStep::Mount | MountStep::Replace) => {
                    if !desired::is_kernel_mount_point(path) {
                        make_mount_point(path, &mut progress)?;
                    }
                    progress.run("mount the file system", &entry.mount(path))?;
                    // With `nofail`, `mount` succeeds without its device.
                    let is_mounted = match kernel::read_mount(path.as_bytes(), &entry.device) {
                        Err(HostError::NotFound) => true,
                        found => progress.harmless("read the mount point", found)?.is_some(),
                    };
                    if !is_mounted {
                        return Err(progress.failed(Diagnostic::at(
                            "device",
                            "nothing was mounted; does the device exist?",
                        )));
                    }
                }
                Some(MountStep::Remount(_)) => {
                    progress.run("change the options of the file system", &entry.remount(path))?
                }
                Some(MountStep::Unmount) | None => {}
            }
        }
        let before = state.table.as_deref().unwrap_or_default();
        fstab_file().write(before, state.edited.clone(), UNCHANGED, &mut progress)?;
        Ok(Outcome::changed())
    }

    fn recover(
        _desired: &Desired,
        operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        owned_files::recover([&FSTAB_PATH.to_owned()], operation)
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};
    use serde_json::json;

    use super::*;

    fn data() -> Declaration {
        Declaration::new().set("path", "/srv/data").set("device", "UUID=1-2").set("fstype", "ext4")
    }

    #[test]
    fn definition_functions_agree() {
        testing::check_description::<Mount>();
        let absent = Declaration::new().set("path", "/srv/data").set("ensure", "absent");
        let all = data().set("options", json!(["noatime"])).set("pass", 2).set("live", false);
        for declaration in [data(), all, absent] {
            testing::agree::<Mount>(&declaration);
        }
        let invalid = [
            data().set("path", "/").set("ensure", "absent"),
            data().set("path", "/a\tb"),
            data().set("fstype", "swap"),
            data().set("device", "a#b"),
            data().set("options", json!(["a,b"])),
            Declaration::new().set("path", "/srv/data"),
        ];
        for declaration in invalid {
            assert!(testing::compile::<Mount>(&declaration, testing::any_digest).is_err());
        }
    }

    #[test]
    fn mounted_file_system_is_compared() {
        let desired = testing::compile::<Mount>(
            &data().set("options", serde_json::json!([])),
            testing::any_digest,
        )
        .unwrap();
        let step = |mounted: Option<(bool, &str)>| {
            let mounted = mounted.map(|(is_declared, option)| MountedFileSystem {
                is_declared,
                options: vec![option.into()],
            });
            let state = State {
                completed: desired.clone(),
                table: None,
                edited: String::new(),
                has_other_options: false,
                drops_flag_of_bind: false,
                entry: true,
                had_entry: true,
                mounted,
                has_files: false,
                lacks_device: false,
                is_offline: false,
                overridden: None,
            };
            MountStep::needed(&state)
        };
        assert_eq!(step(None), Some(MountStep::Mount));
        assert_eq!(step(Some((false, "rw"))), Some(MountStep::Replace));
        assert_eq!(step(Some((true, "ro"))), Some(MountStep::Remount("rw".into())));
        assert_eq!(step(Some((true, "rw"))), None);
    }
}
