//! Resource type `kernel_module`: a module of the kernel, now and after a reboot.

use runtime_sdk::Facilities;
use runtime_sdk::simple::*;

const DIRECTORIES: [&str; 2] = ["/etc/modprobe.d", "/etc/modules-load.d"];
const LOAD_FILE: &str = "/etc/modules-load.d/runtime-*.conf";
/// The last option counts, so this name sorts late.
const OPTIONS_FILE: &str = "/etc/modprobe.d/zz-runtime-*.conf";

const MODPROBE: &str = "/sbin/modprobe";
/// Prints what it would load. Prints nothing for a module that is loaded or built in.
const DRY_RUN: Tool = Tool::new(&[MODPROBE, "--dry-run", "--verbose", "*"]).only_queries();
/// Prints the lines of all files about a module, in the order in which they count.
const CONFIGURATION: Tool = Tool::new(&[
    "/bin/sh",
    "-c",
    r#"/sbin/modprobe -c | /bin/sed -En "/^(blacklist|install|options) $0( |$)/p""#,
    "*",
])
.only_queries();
const STATE: Tool = Tool::new(&["/usr/bin/test", "-e", "/sys/module/*"]).only_queries();
const LOAD: Tool = Tool::new(&[MODPROBE, "*"]).unconfined().only_runs();
const UNLOAD: Tool = Tool::new(&[MODPROBE, "--remove", "*"]).unconfined().only_runs();

/// A module of the kernel that is loaded or blocked, now and after a reboot.
#[derive(Resource, Clone)]
#[resource(name = "kernel_module")]
struct KernelModule {
    /// Name of the module. `-` and `_` are the same.
    #[attribute(identity)]
    name: String,
    /// `loaded` loads it, `blocked` unloads it and keeps it out, and `available` only sets its options.
    #[attribute(default = "loaded")]
    state: ModuleState,
    /// Options for the next time that it is loaded, such as `nested=1`.
    #[attribute(default = "")]
    options: String,
    /// If false, the module is neither loaded nor unloaded. The next boot does that.
    #[attribute(default = true)]
    live: bool,
}

#[derive(AttributeType, Clone, Copy, PartialEq)]
enum ModuleState {
    Loaded,
    Blocked,
    Available,
}

impl KernelModule {
    fn paths(&self) -> [String; 2] {
        [LOAD_FILE, OPTIONS_FILE].map(|template| template.replace('*', &self.name))
    }

    /// Returns the texts of the two files. `blacklist` alone would stop only loading by an alias.
    fn texts(&self) -> [Option<String>; 2] {
        let Self { name, state, options, .. } = self;
        let mut lines =
            if options.is_empty() { String::new() } else { format!("options {name} {options}\n") };
        if *state == ModuleState::Blocked {
            lines += &format!("blacklist {name}\ninstall {name} /bin/false\n");
        }
        [(*state == ModuleState::Loaded).then(|| format!("{name}\n")), Some(lines)]
    }

    fn read(&self) -> Result<[Option<String>; 2]> {
        let [load, options] = self.paths();
        Ok([read_file(&load)?, read_file(&options)?])
    }

    /// Fails if another file overrides ours.
    fn check_configuration(&self) -> Result<()> {
        let all = if is_live() { CONFIGURATION.with([&self.name]).query()? } else { String::new() };
        let [_, own] = self.texts().map(Option::unwrap_or_default);
        let name = |option: &str| option.split('=').next().map(str::to_owned);
        let has_own_option = |line: &str| {
            line.split(' ')
                .skip(2)
                .any(|option| self.options.split(' ').any(|own| name(own) == name(option)))
        };
        let contradicts = |line: &&str| match (line.split(' ').next(), self.state) {
            (Some("install"), ModuleState::Blocked) => {
                !line.ends_with("/false") && !line.ends_with("/true")
            }
            (Some("blacklist"), ModuleState::Loaded) => true,
            (Some("install"), ModuleState::Loaded) => {
                line.ends_with("/false") || line.ends_with("/true")
            }
            _ => false,
        };
        let last_option =
            all.lines().rfind(|line| line.starts_with("options") && has_own_option(line));
        match all.lines().find(contradicts).or(last_option.filter(|line| !own.contains(line))) {
            Some(line) => {
                Err(Error::new(format!("another file in `modprobe.d` has `{}`", line.trim())))
            }
            None => Ok(()),
        }
    }

    /// Returns true if the running kernel needs no change.
    fn is_in_force(&self) -> Result<bool> {
        let is_empty =
            |tool: Tool| Ok::<_, Error>(tool.with([&self.name]).query()?.trim().is_empty());
        match self.state {
            _ if !self.live || !is_live() => Ok(true),
            ModuleState::Available => Ok(true),
            ModuleState::Blocked => Ok(STATE.with([&self.name]).try_query()?.status
                != runtime_sdk::processes::Status::Exited(0)),
            ModuleState::Loaded => is_empty(DRY_RUN),
        }
    }
}

impl Simple for KernelModule {
    // The kernel loads modules by itself, and an undo unloads none.
    const VOLATILE: &[&str] = &["live"];
    const NEEDS: &[Need] = &[
        Need::named_file(LOAD_FILE, "name"),
        Need::named_file(OPTIONS_FILE, "name"),
        Need::shared_directory(DIRECTORIES[0]),
        Need::shared_directory(DIRECTORIES[1]),
        DRY_RUN.need(),
        CONFIGURATION.need(),
        STATE.need(),
        LOAD.need(),
        UNLOAD.need(),
    ];

    fn facilities(&self) -> Facilities {
        if self.live { Facilities::KERNEL } else { Facilities::empty() }
    }

    fn normalize(attribute: &str, value: Value) -> Value {
        match (attribute, value) {
            ("name", Value::String(name)) => name.replace('-', "_").into(),
            (_, value) => value,
        }
    }

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        let is_name = (1..=55).contains(&self.name.len())
            && self.name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        require(is_name, "name", "must have only letters, digits, `-` and `_`")?;
        let is_line = !self.options.contains(|c: char| c.is_control() || c == '\\')
            && self.options.trim() == self.options;
        require(is_line, "options", "must be one line")
    }

    fn exists(&self) -> Result<bool> {
        Ok(self.read()?.iter().any(Option::is_some))
    }

    fn get(&self) -> Result<Option<Self>> {
        let [load, Some(lines)] = self.read()? else { return Ok(None) };
        let state = match &load {
            _ if lines.contains("blacklist ") => ModuleState::Blocked,
            Some(_) => ModuleState::Loaded,
            None => ModuleState::Available,
        };
        let options =
            lines.lines().find_map(|line| line.strip_prefix(&format!("options {} ", self.name)));
        let mut found =
            Self { state, options: options.unwrap_or_default().to_owned(), ..self.clone() };
        if found.texts() != [load, Some(lines)] {
            found.options = "(changed by hand)".to_owned();
        }
        if found.texts() == self.texts() {
            self.check_configuration()?;
            found.live &= self.is_in_force()?;
        }
        Ok(Some(found))
    }

    /// The file for the boot comes last, so that it names only a module that can be loaded.
    fn set(&self, _found: Option<&Self>) -> Result<()> {
        let [load_path, options_path] = self.paths();
        let [load, lines] = self.texts();
        DIRECTORIES.iter().try_for_each(|directory| make_directory(directory, "root"))?;
        write_file(&options_path, lines.unwrap_or_default())?;
        if load.is_none() {
            remove_file(&load_path)?;
        }
        self.check_configuration()?;
        if !self.is_in_force()? {
            if self.state == ModuleState::Loaded { LOAD } else { UNLOAD }
                .with([&self.name])
                .run()?;
        } else if !self.options.is_empty() {
            runtime_sdk::log::warning("the options apply when the module is loaded again");
        }
        load.map_or(Ok(()), |text| write_file(&load_path, &text))
    }

    fn delete(&self) -> Result<()> {
        self.paths().iter().try_for_each(|path| remove_file(path))
    }
}
