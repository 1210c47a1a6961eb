//! Resource type `swap`: a swap file, in use now and after a reboot.

use std::time::Duration;

use runtime_sdk::files::{Attributes as FileAttributes, Content, Detail, Kind, Object};
use runtime_sdk::node::unchanged;
use runtime_sdk::path::AbsolutePath;
use runtime_sdk::processes::{self, Command, Status};
use runtime_sdk::unstable::kernel;
use runtime_sdk::{
    Action, Capability, Catalog, Change, Compiled, Context, Definition, DefinitionResult,
    Diagnostic, Edge, Effect, Facilities, Footprint, HostCall as _, HostError,
    InterruptedOperation, NodeResult, Outcome, Parameters, Presence, Progress, ResourceId,
    Semantics, StateType, path,
};
use serde::{Deserialize, Serialize};
use text_files::text_file::{self, Lines, UNCHANGED};
use text_files::{TextFile, owned_files};

/// Time limit of a change. `swapoff` reads all pages back.
const TIMEOUT: Duration = Duration::from_secs(30 * 60);

const FSTAB_PATH: &str = "/etc/fstab";
const SWAP_FILE_MODE: u32 = 0o600;
const PRIVATE: FileAttributes =
    FileAttributes { owner: Some(0), group: Some(0), mode: Some(SWAP_FILE_MODE) };

/// Text at the end of the first page of a swap area.
const SWAP_SIGNATURE: &[u8] = b"SWAPSPACE2";
const PAGE_SIZES: [usize; 3] = [4 << 10, 16 << 10, 64 << 10];

/// Number of bytes at the start of a file in which each known file system has its signature.
const DETECTION_BYTES: u32 = 128 << 10;

pub struct Swap;

runtime_sdk::export_resource_type!(Swap);

/// Desired state of a swap file.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, runtime_sdk::Attributes)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// Absolute path of the file.
    #[attribute(identity, exported)]
    pub path: AbsolutePath,
    /// Size of the file in `MiB` or `GiB`, such as `2GiB`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<String>,
    /// `absent` turns the swap file off, and removes it with its entry in `/etc/fstab`.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
    /// If false, the file is neither turned on nor off. The next boot does that.
    #[attribute(default = true)]
    pub live: bool,
}

/// The programs that change a swap file.
struct Commands {
    allocate: Command,
    format: Command,
    on: Command,
    off: Command,
    list: Command,
}

impl Commands {
    fn new(path: &str, bytes: u64) -> Self {
        let command = |words: &[&str]| {
            words[1..].iter().fold(Command::new(words[0]), |command, word| command.argument(*word))
        };
        Self {
            allocate: command(&["/usr/bin/fallocate", "-l", &bytes.to_string(), path]),
            format: command(&["/sbin/mkswap", path]),
            on: command(&["/sbin/swapon", path]),
            off: command(&["/sbin/swapoff", path]),
            list: command(&["/bin/cat", "/proc/swaps"]),
        }
    }
}

fn footprint(path: &str) -> Footprint {
    let Commands { allocate, format, on, off, list } = Commands::new(path, 0);
    let programs =
        [allocate, format, on, off].map(|command| Effect::program(&command.program, &["run"]));
    let effects = programs
        .into_iter()
        .chain([Effect::program(&list.program, &["query"]), Effect::write_path(path)]);
    effects
        .fold(TextFile::footprint(FSTAB_PATH, None, [format!("swap {path}")]), Footprint::effect)
        .affects(path)
}

fn fstab_file() -> TextFile<'static> {
    TextFile { path: FSTAB_PATH, create: true, validate: None }
}

impl Desired {
    /// Returns the size, or `None` if the file must not exist.
    fn wanted_size(&self) -> Option<&String> {
        if self.ensure == Presence::Present { self.size.as_ref() } else { None }
    }

    /// Returns the size in bytes, or `None` if the file must not exist.
    fn bytes(&self) -> Result<Option<u64>, Diagnostic> {
        let parse = |size: &String| {
            let (number, shift) = size
                .strip_suffix("MiB")
                .zip(Some(20))
                .or(size.strip_suffix("GiB").zip(Some(30)))?;
            number
                .trim_end()
                .parse::<u32>()
                .ok()
                .filter(|number| *number > 0)
                .map(|number| u64::from(number) << shift)
        };
        let invalid = || {
            Diagnostic::at("size", "`size` is no size")
                .hint("write a whole number and `MiB` or `GiB`: `512MiB`")
        };
        self.wanted_size().map(|size| parse(size).ok_or_else(invalid)).transpose()
    }

    /// Returns the table with an entry for the file, or without one. An existing entry keeps its
    /// options.
    fn edit(&self, text: &str) -> String {
        let mut lines = Lines::of(text);
        let is_own = |line: &String| {
            let fields: Vec<&str> = line.split_whitespace().collect();
            matches!(fields[..], [path, _, "swap", ..] if path == self.path.0)
        };
        let is_used = |line: &String| {
            is_own(line) && !line.split([',', ' ', '\t']).any(|word| word == "noauto")
        };
        if self.ensure == Presence::Absent || !lines.list.iter().any(is_used) {
            lines.list.retain(|line| !is_own(line));
            lines
                .list
                .extend(self.wanted_size().map(|_| format!("{} none swap sw 0 0", self.path.0)));
        }
        lines.text(text)
    }
}

impl Definition for Swap {
    const TYPE: &'static str = "swap";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "A swap file, in use now and after a reboot.";

    type Attributes = Desired;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        vec![
            Capability::new("files", "read", "/**", "to compare the swap file and `/etc/fstab`"),
            Capability::new(
                "files",
                "write",
                "/**",
                "to create and remove the swap file, and to change `/etc/fstab`",
            ),
            Capability::new("processes", "query", "/bin/cat", "to list the swap files in use"),
            Capability::new(
                "processes",
                "run",
                "/sbin/*swap*",
                "to run `mkswap`, `swapon` and `swapoff`",
            ),
            Capability::new("processes", "run", "/usr/bin/fallocate", "to allocate the swap file"),
        ]
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        Ok(footprint(&Desired::path(parameters)?.0))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        Compiled::from_attributes::<Self>(parameters)
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        path::check(&desired.path.0).map_err(|error| error.at("path"))?;
        if desired.ensure == Presence::Present && desired.size.is_none() {
            return Err(Diagnostic::at(
                "size",
                "the swap file needs `size`, or `ensure = \"absent\"`",
            )
            .into());
        }
        let is_special =
            |c: char| c.is_whitespace() || c.is_control() || matches!(c, '#' | '\\' | '*');
        if desired.path.0 == "/"
            || desired.path.0.starts_with("/dev/")
            || desired.path.0.contains(is_special)
        {
            return Err(Diagnostic::at(
                "path",
                "`path` is a device, or contains a space or special character",
            )
            .hint("add a swap partition to `/etc/fstab` with `line`")
            .into());
        }
        let Commands { allocate, format, on, off, list } =
            Commands::new(&desired.path.0, desired.bytes()?.unwrap_or_default());
        let changes = [allocate, format, on]
            .into_iter()
            .filter(|_| desired.wanted_size().is_some())
            .chain([off]);
        let semantics = Semantics::new(footprint(&desired.path.0), TIMEOUT).query(list);
        let mut semantics = changes.fold(semantics, Semantics::run);
        semantics.needs = Facilities::DEVICE;
        Ok(["files.read", "files.write", "processes.query", "processes.run"]
            .into_iter()
            .fold(semantics, Semantics::capability))
    }

    fn relationships(
        id: &ResourceId,
        _desired: Option<&Desired>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        Ok(catalog.edges_of_file(id))
    }
}

/// State on the node.
#[derive(Debug, Clone, Serialize)]
pub struct State {
    /// Size of the file in bytes, if it exists.
    size: Option<u64>,
    is_formatted: bool,
    /// True if only root can read and write the file.
    is_private: bool,
    is_on: bool,
    /// False in another root than `/`, and without `live`.
    #[serde(skip)]
    is_live: bool,
    #[serde(skip)]
    table: String,
}

impl State {
    fn has_right_file(&self, desired: &Desired) -> bool {
        desired
            .bytes()
            .is_ok_and(|bytes| bytes == self.size && (bytes.is_none() || self.is_formatted))
    }
}

/// Replaces whatever is at `path` with a formatted swap file.
fn create(path: &str, commands: &Commands, progress: &mut Progress) -> NodeResult<()> {
    let (object, _) = progress.open(path)?;
    let staged = progress
        .harmless("create the file", object.stage(&Content::Inline(Vec::new()), PRIVATE))?;
    progress.whole("create the file", staged.commit())?;
    progress.run("allocate the file", &commands.allocate)?;
    progress.run("format the file", &commands.format).map(drop)
}

/// Brings the earlier swap file back. A size that does not fit has filled the disk by then.
fn restore(desired: &Desired, earlier: &State, progress: &mut Progress) -> NodeResult<()> {
    let path = &desired.path.0;
    let (object, _) = progress.open(path)?;
    progress.whole("remove the file", object.remove(false))?;
    let (Some(size), true) = (earlier.size, earlier.is_formatted) else { return Ok(()) };
    let commands = Commands::new(path, size);
    create(path, &commands, progress)?;
    if earlier.is_on {
        progress.run("turn the swap file on", &commands.on)?;
    }
    Ok(())
}

impl StateType for Swap {
    type State = State;

    fn read(desired: &Desired, _context: &Context) -> NodeResult<State> {
        let path = &desired.path.0;
        // The programs take the path by name. The host refuses one that another user could
        // redirect.
        let is_offline = match kernel::read_mount(path.as_bytes(), "") {
            Err(HostError::Unsupported(_)) => true,
            checked => checked.before_change("check the path").map(|_| false)?,
        };
        let (object, found) = text_file::open(path)?;
        let is_file = found.as_ref().is_some_and(|found| found.kind == Kind::File);
        let header = if is_file {
            object.read(0, DETECTION_BYTES).before_change(&format!("read `{path}`"))?
        } else {
            Vec::new()
        };
        let is_formatted = PAGE_SIZES
            .into_iter()
            .any(|size| header.get(size - SWAP_SIGNATURE.len()..size) == Some(SWAP_SIGNATURE));
        // An interrupted run leaves a file of zeros.
        if found.is_some() && !(is_file && (is_formatted || header.iter().all(|byte| *byte == 0))) {
            return Err(unchanged(
                Diagnostic::at("path", format!("`{path}` is no swap file")).hint("move it away"),
            ));
        }
        let is_on = is_formatted && !is_offline && {
            let listed = processes::query(&Commands::new(path, 0).list)
                .before_change("list the swap files")?;
            if listed.status != Status::Exited(0) {
                return Err(unchanged(Diagnostic::new("cannot read `/proc/swaps`")));
            }
            String::from_utf8_lossy(&listed.stdout)
                .lines()
                .any(|line| line.split_whitespace().next() == Some(path))
        };
        let is_private =
            found.as_ref().is_none_or(|found| found.mode == SWAP_FILE_MODE && found.owner == 0);
        let size = found.map(|found| found.size);
        let table = fstab_file().read()?.unwrap_or_default();
        Ok(State {
            size,
            is_formatted,
            is_private,
            is_on,
            is_live: desired.live && !is_offline,
            table,
        })
    }

    fn expected_changes(desired: &Desired, state: &State) -> NodeResult<Vec<Change>> {
        let mut changes = Vec::new();
        if !state.has_right_file(desired) {
            let before = state.size.map(|bytes| format!("{}MiB", bytes >> 20).into());
            changes.push(Change::new(
                "size",
                before,
                desired.wanted_size().cloned().map(Into::into),
                "the swap file differs",
            )?);
        } else if !state.is_private {
            changes.push(Change::new("path", None, None, "others than root can read the file")?);
        }
        if state.is_live && state.is_on != desired.wanted_size().is_some() {
            let word = |is_on: bool| Some(if is_on { "on" } else { "off" }.into());
            changes.push(Change::new(
                "ensure",
                word(state.is_on),
                word(!state.is_on),
                "the kernel uses other swap files",
            )?);
        }
        let text = desired.edit(&state.table);
        if text != state.table {
            let change = Change::new("fstab", None, None, format!("`{FSTAB_PATH}` differs"))?;
            changes.push(change.content(FSTAB_PATH.as_bytes(), text_file::content(&text)));
        }
        Ok(changes)
    }

    fn obstacle(desired: &Desired, state: &State) -> Option<String> {
        let is_busy = state.is_on && !state.is_live && !state.has_right_file(desired);
        is_busy.then(|| "the swap file is in use, and `live` is false".to_owned())
    }

    fn action(desired: &Desired, state: &State) -> Action {
        match (desired.wanted_size(), state.size) {
            (None, _) => Action::Delete,
            (Some(_), Some(_)) => Action::Update,
            (Some(_), None) => Action::Create,
        }
    }

    /// The table names the file only while the next boot can use it.
    fn apply(desired: &Desired, state: &State, _context: &Context) -> NodeResult<Outcome> {
        let bytes = desired.bytes().map_err(unchanged)?;
        let mut progress = Progress::new();
        let commands = Commands::new(&desired.path.0, bytes.unwrap_or_default());
        let is_right = state.has_right_file(desired);
        let write_table = |progress: &mut Progress| {
            fstab_file().write(&state.table, desired.edit(&state.table), UNCHANGED, progress)
        };
        // The undo leaves this out if it has deleted the file.
        if state.is_live && bytes.is_some() && !is_right && (state.is_on || state.size.is_none()) {
            progress.harmless("prepare the undo", processes::after_undo(&commands.on))?;
        }
        if state.is_on && !is_right {
            progress.run("turn the swap file off", &commands.off)?;
        }
        let object = progress.harmless("open the file", Object::open(desired.path.0.as_bytes()))?;
        let exists =
            progress.harmless("look at the file", object.observe(Detail::empty()))?.is_some();
        if bytes.is_none() {
            write_table(&mut progress)?;
            exists.then(|| progress.whole("remove the file", object.remove(false))).transpose()?;
            return Ok(Outcome::changed());
        }
        if !is_right {
            if let Err(error) = create(&desired.path.0, &commands, &mut progress) {
                // If the earlier file cannot return either, the first error still says what to mend.
                let _ = restore(desired, state, &mut progress);
                return Err(error);
            }
        } else if !state.is_private {
            progress.stepwise("close the file to others", object.set_attributes(PRIVATE))?;
        }
        if state.is_live && !(state.is_on && is_right) {
            progress.run("turn the swap file on", &commands.on)?;
            // The kernel lets nobody delete a swap file in use. `swapoff` fails for any other file, so this comes after `swapon`.
            progress.harmless("prepare the undo", processes::on_undo(&commands.off))?;
        }
        write_table(&mut progress).map(|()| Outcome::changed())
    }

    fn recover(
        desired: &Desired,
        operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        owned_files::recover([&desired.path.0, &FSTAB_PATH.to_owned()], operation)
    }
}
