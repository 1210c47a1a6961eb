//! Resource type `repository`: a source of packages for apt, dnf, zypper, apk or pacman.

mod apt;
mod openpgp;
mod pacman;

use std::time::Duration;

use openpgp::Fingerprint;
use runtime_sdk::files::Content;
use runtime_sdk::node::{not_supported, unchanged};
use runtime_sdk::{
    Action, Asset, AssetRef, AttributeType, Capability, Change, Compiled, Conflict, Context,
    Definition, DefinitionResult, Diagnostic, Effect, FileName, Footprint, HostCall as _,
    InterruptedOperation, NodeResult, Outcome, Parameters, Presence, Progress, ResourceId,
    Semantics, StateType, TestedState, Type, Value, assets, facts, json,
};
use serde::{Deserialize, Serialize};
use text_files::text_file::{UNCHANGED, observe, read_text};
use text_files::{FoundFile, OwnedFile, owned_files};

/// Time limit of a change.
const TIMEOUT: Duration = Duration::from_secs(180);

/// Slot of the key.
const KEY_SLOT: &str = "key";

/// Maximum size of a key whose fingerprints are checked, in bytes.
const MAX_KEY_BYTES: u32 = 1 << 20;

pub struct Repository;

runtime_sdk::export_resource_type!(Repository);

/// Attributes of a declaration. Each is read only on demand.
#[derive(runtime_sdk::Attributes)]
pub struct Attributes {
    /// Name of the repository in the files of the package manager.
    #[attribute(identity, exported)]
    pub name: FileName,
    /// Address of the repository. After a change, apt fetches it once. If apt refuses its signature
    /// or finds no release, the resource fails, and the old files return. A server that does not
    /// answer causes a warning.
    pub url: Option<SpacelessText>,
    /// `absent` removes the repository and its key. Installed packages stay, and so does a key that
    /// rpm or pacman has imported.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
    /// Suites of a repository for apt, such as `bookworm`. The default is a repository without
    /// suites.
    pub suites: Option<Vec<SpacelessText>>,
    /// Components of a repository for apt, such as `main`.
    pub components: Option<Vec<SpacelessText>>,
    /// Architectures that apt fetches from the repository, such as `amd64`. The default is all of the node.
    pub architectures: Option<Vec<SpacelessText>>,
    /// File with the public key that signs the repository, in ASCII format: a path beneath the
    /// manifest's directory, or an `https` URL. If omitted, the system must already trust the key.
    /// With apk, the key must have the name `NAME.rsa.pub`.
    #[attribute(source)]
    pub key: Option<String>,
    /// Expected digest of `key`: `sha256:` and 64 lower-case hex digits, or `sha512:` and 128. A URL needs it, or a pin
    /// from `runtime fetch`.
    #[attribute(checksum_of = "key")]
    pub checksum: Option<String>,
    /// Fingerprints of all OpenPGP keys in `key`, as `gpg --show-keys` prints them. A file with
    /// other keys is an error. pacman needs them to trust `key`. Not for apk, whose keys have
    /// another format.
    #[attribute(identity)]
    pub fingerprints: Option<Vec<Fingerprint>>,
    /// Priority, in the meaning of the package manager. Has no effect with apk. pacman has no
    /// priorities either: the repository comes after those that `/etc/pacman.conf` already has.
    pub priority: Option<u16>,
}

/// Value of a field: text without spaces.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SpacelessText(String);

impl SpacelessText {
    fn check(&self, attribute: &str) -> Result<(), Diagnostic> {
        let is_valid = !self.0.is_empty()
            && self.0.len() <= 2_000
            && self.0.chars().all(|c| c.is_ascii_graphic());
        let refusal = || {
            Diagnostic::at(
                attribute,
                format!("`{attribute}` is empty, or contains a space or a special character"),
            )
        };
        if is_valid { Ok(()) } else { Err(refusal()) }
    }
}

impl AttributeType for SpacelessText {
    fn attribute_type() -> Type {
        String::attribute_type()
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let field = Self(String::from_value(attribute, value)?);
        field.check(attribute)?;
        Ok(field)
    }
}

/// Desired state of a repository.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    pub name: FileName,
    pub ensure: Presence,
    /// Address. Required if the repository must be present.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<SpacelessText>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suites: Option<Vec<SpacelessText>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub components: Option<Vec<SpacelessText>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub architectures: Option<Vec<SpacelessText>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<Asset>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fingerprints: Option<Vec<Fingerprint>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority: Option<u16>,
}

impl Desired {
    fn check(&self) -> Result<(), Diagnostic> {
        let Self { name, ensure, url, suites, components, key, fingerprints, .. } = self;
        name.check("name")?;
        if *ensure == Presence::Present && url.is_none() {
            return Err(Diagnostic::at(
                "url",
                "the repository needs `url`, or `ensure = \"absent\"`",
            ));
        }
        if fingerprints.is_some() && key.is_none() {
            return Err(Diagnostic::at(
                "fingerprints",
                "`fingerprints` has no effect without `key`",
            ));
        }
        fingerprints.iter().flatten().try_for_each(Fingerprint::check)?;
        url.iter().try_for_each(|url| url.check("url"))?;
        suites.iter().flatten().try_for_each(|suite| suite.check("suites"))?;
        let has_components = components.iter().flatten().next().is_some();
        let mut is_flat = suites.iter().flatten().map(|suite| suite.0.ends_with('/')).peekable();
        if *ensure == Presence::Present
            && (if is_flat.peek().is_none() {
                has_components
            } else {
                is_flat.any(|is_flat| is_flat == has_components)
            })
        {
            return Err(Diagnostic::at(
                "components",
                "apt needs `suites` and `components` together, unless a suite ends in `/`",
            ));
        }
        self.architectures
            .iter()
            .flatten()
            .try_for_each(|architecture| architecture.check("architectures"))?;
        components.iter().flatten().try_for_each(|component| component.check("components"))
    }

    /// Fails unless the key file has exactly the declared fingerprints. Only pacman requires any.
    /// A binary key always fails.
    fn check_key(&self, manager: Manager) -> NodeResult<()> {
        let Some(asset) = self.key.as_ref().and_then(Asset::name) else {
            return Ok(());
        };
        if self.ensure != Presence::Present {
            return Ok(());
        }
        let file = assets::read(asset, 0, MAX_KEY_BYTES).before_change("read the key")?;
        if String::from_utf8_lossy(&file).contains("PRIVATE KEY") {
            let error = Diagnostic::at(
                KEY_SLOT,
                "`key` contains a private key, which every user of the server could read",
            );
            return Err(unchanged(
                error.hint("export only the public key, with `gpg --armor --export`"),
            ));
        }
        // No package manager reads a binary key from the file that it gets.
        if self.fingerprints.is_none()
            && manager != Manager::Pacman
            && str::from_utf8(&file).is_ok()
        {
            return Ok(());
        }
        let found =
            if file.len() < MAX_KEY_BYTES as usize { openpgp::fingerprints(&file) } else { None };
        let Some(found) = found else {
            let error = Diagnostic::at(
                KEY_SLOT,
                "`key` is no public OpenPGP key of version 4 in ASCII format",
            );
            return Err(unchanged(error.hint("export it with `gpg --armor --export`")));
        };
        let declared = self.fingerprints.as_deref().unwrap_or_default();
        if found.iter().all(|key| declared.contains(key))
            && declared.iter().all(|key| found.contains(key))
        {
            return Ok(());
        }
        let found: Vec<&str> = found.iter().map(|key| key.0.as_str()).collect();
        let error = Diagnostic::at(
            "fingerprints",
            format!("`fingerprints` must list the keys in `key`: {}", found.join(", ")),
        );
        Err(unchanged(
            error
                .hint("compare them with those that the publisher states, before you declare them"),
        ))
    }
}

/// Package manager of the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Manager {
    Apt,
    Dnf,
    Zypper,
    Apk,
    Pacman,
}

/// Directories that may be missing.
const CREATABLE_DIRECTORIES: [&str; 5] =
    [APT_KEYS, APK_SOURCES, pacman::KEY_DIRECTORY, "/etc/pki", "/etc/pki/rpm-gpg"];

const APT_KEYS: &str = "/etc/apt/keyrings";

/// Start of the pin that `priority` writes for apt.
const OWN_PIN_START: &str = "Package: *\nPin: origin \"";

const APK_SOURCES: &str = "/etc/apk/repositories.d";

impl Manager {
    const ALL: [Self; 5] = [Self::Apt, Self::Dnf, Self::Zypper, Self::Apk, Self::Pacman];

    fn of_node() -> NodeResult<Self> {
        match facts::get("os.family").as_deref() {
            Some("\"debian\"") => Ok(Self::Apt),
            Some("\"redhat\"") => Ok(Self::Dnf),
            Some("\"suse\"") => Ok(Self::Zypper),
            Some("\"alpine\"") => Ok(Self::Apk),
            Some("\"arch\"") => Ok(Self::Pacman),
            _ => Err(not_supported(
                "`repository` supports only systems with apt, dnf, zypper, apk or pacman"
                    .to_owned(),
            )),
        }
    }

    /// Returns the paths of all files that a repository may have.
    fn paths(self, FileName(name): &FileName) -> Vec<String> {
        match self {
            Self::Apt => vec![
                format!("{APT_KEYS}/{name}.asc"),
                format!("/etc/apt/preferences.d/{name}"),
                format!("/etc/apt/sources.list.d/{name}.sources"),
            ],
            Self::Dnf => vec![
                format!("/etc/pki/rpm-gpg/RPM-GPG-KEY-{name}"),
                format!("/etc/yum.repos.d/{name}.repo"),
            ],
            Self::Zypper => vec![
                format!("/etc/pki/rpm-gpg/RPM-GPG-KEY-{name}"),
                format!("/etc/zypp/repos.d/{name}.repo"),
            ],
            Self::Apk => {
                vec![format!("/etc/apk/keys/{name}.rsa.pub"), format!("{APK_SOURCES}/{name}.list")]
            }
            Self::Pacman => vec![pacman::key_path(name)],
        }
    }

    /// Returns the files of a repository: first its key, last the list of packages, which needs the
    /// key.
    fn files(self, desired: &Desired) -> Vec<OwnedFile> {
        let paths = self.paths(&desired.name);
        let texts = match &desired.url {
            Some(SpacelessText(url)) if desired.ensure == Presence::Present => {
                self.texts(desired, url, &paths[0])
            }
            _ => Vec::new(),
        };
        let key =
            desired.key.as_ref().and_then(Asset::name).map(|name| Content::Asset(name.to_owned()));
        let key = if desired.ensure == Presence::Present { key } else { None };
        let key = OwnedFile::new(&paths[0], KEY_SLOT, key);
        let mut texts = texts.into_iter();
        let rest =
            paths[1..].iter().map(|path| OwnedFile::text(path, "url", texts.next().flatten()));
        [key].into_iter().chain(rest).collect()
    }

    /// Like [`files`](Self::files), but keeps what somebody else has on the node: a pin of apt that no run has
    /// declared, and the mode of a list that not every user may read, since its address may have a password.
    fn files_on_node(
        self,
        desired: &Desired,
        last: Option<&Desired>,
    ) -> NodeResult<Vec<OwnedFile>> {
        let mut files = self.files(desired);
        if self == Self::Apt
            && let Some(pin) = read_text(&files[1].path)?
            && !(pin.starts_with(OWN_PIN_START) && pin.lines().count() == 3)
            && last.is_none_or(|last| last.name != desired.name || last.priority.is_none())
        {
            let pin = files.remove(1);
            if pin.content.is_some() {
                let error = Diagnostic::at(
                    "priority",
                    format!("`{}` has other pins, which would be lost", pin.path),
                );
                return Err(unchanged(error.hint("give that file another name")));
            }
        }

        for file in files.iter_mut().skip(1) {
            if let Some(found) = observe(&file.path)?
                && found.mode & 0o004 == 0
            {
                file.mode = found.mode & 0o640;
            }
        }
        Ok(files)
    }

    /// Returns the text of each file except the key. `None` for a file that must not exist.
    fn texts(self, desired: &Desired, url: &str, key_path: &str) -> Vec<Option<String>> {
        let FileName(name) = &desired.name;
        let has_key = desired.key.is_some();
        let text = |lines: Vec<String>| Some(lines.iter().flat_map(|line| [line, "\n"]).collect());
        let words = |fields: &Option<Vec<SpacelessText>>| {
            fields.iter().flatten().map(|field| field.0.as_str()).collect::<Vec<_>>().join(" ")
        };
        match self {
            Self::Apt => {
                let host = url.split("://").nth(1).map(apt::host).unwrap_or_default();
                let pin = |priority| {
                    vec![
                        "Package: *".to_owned(),
                        format!("Pin: origin \"{host}\""),
                        format!("Pin-Priority: {priority}"),
                    ]
                };
                let suites = words(&desired.suites);
                let components = words(&desired.components);
                let suites = if suites.is_empty() { "./" } else { &suites };
                let mut lines = vec![
                    "Types: deb".to_owned(),
                    format!("URIs: {url}"),
                    format!("Suites: {suites}"),
                ];
                lines.extend((!components.is_empty()).then(|| format!("Components: {components}")));
                let architectures =
                    Some(words(&desired.architectures)).filter(|names| !names.is_empty());
                lines.extend(architectures.map(|names| format!("Architectures: {names}")));
                lines.extend(has_key.then(|| format!("Signed-By: {key_path}")));
                vec![desired.priority.and_then(|priority| text(pin(priority))), text(lines)]
            }
            Self::Dnf | Self::Zypper => {
                let mut lines =
                    vec![format!("[{name}]"), format!("name={name}"), format!("baseurl={url}")];
                lines.extend(["enabled=1".to_owned(), "gpgcheck=1".to_owned()]);
                lines.extend((self == Self::Zypper).then(|| "autorefresh=1".to_owned()));
                lines.extend(has_key.then(|| format!("gpgkey=file://{key_path}")));
                lines.extend(desired.priority.map(|priority| format!("priority={priority}")));
                vec![text(lines)]
            }
            Self::Apk => vec![text(vec![url.to_owned()])],
            Self::Pacman => Vec::new(),
        }
    }
}

fn footprint(name: &FileName, has_fingerprints: bool) -> Footprint {
    let mut paths: Vec<String> =
        Manager::ALL.iter().flat_map(|manager| manager.paths(name)).collect();
    paths.sort();
    paths.dedup();
    let footprint = pacman::with_effects(OwnedFile::footprint(&paths), name, has_fingerprints);
    CREATABLE_DIRECTORIES
        .into_iter()
        .map(Effect::make_directory)
        .chain(apt::effects())
        .fold(footprint, Footprint::effect)
}

impl Definition for Repository {
    const TYPE: &'static str = "repository";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str =
        "A source of packages for apt, dnf, zypper, apk or pacman, or its absence.";

    type Attributes = Attributes;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        let read =
            |scope| Capability::new("files", "read", scope, "to compare declared repositories");
        let write =
            |scope| Capability::new("files", "write", scope, "to write declared repositories");
        let scopes = [
            "/etc/apk/**",
            "/etc/apt/**",
            "/etc/pacman.conf",
            "/etc/pacman.d",
            "/etc/pacman.d/*",
            "/etc/pki",
            "/etc/pki/rpm-gpg",
            "/etc/pki/rpm-gpg/*",
            "/etc/yum.repos.d/*",
            "/etc/zypp/repos.d/*",
        ];
        let facts = Capability::new("facts", "read", "*", "to find the package manager");
        let import = Capability::new(
            "processes",
            "run",
            pacman::PACMAN_KEY,
            "to make pacman trust declared keys",
        );
        let find = Capability::new("files", "read", apt::APT_GET, "to find apt");
        let update = Capability::new(
            "processes",
            "run",
            apt::APT_GET,
            "to let apt try a repository and its key",
        );
        scopes
            .into_iter()
            .flat_map(|scope| [read(scope), write(scope)])
            .chain([facts, import, find, update])
            .collect()
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        Ok(footprint(
            &Attributes::name(parameters)?,
            Attributes::fingerprints(parameters)?.is_some(),
        ))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        let key = Attributes::key(parameters)?;
        let checksum = Attributes::checksum(parameters)?;
        let desired = Desired {
            name: Attributes::name(parameters)?,
            ensure: Attributes::ensure(parameters)?,
            url: Attributes::url(parameters)?,
            suites: Attributes::suites(parameters)?,
            components: Attributes::components(parameters)?,
            architectures: Attributes::architectures(parameters)?,
            key: key.as_ref().map(|_| Asset::pending()),
            fingerprints: Attributes::fingerprints(parameters)?,
            priority: Attributes::priority(parameters)?,
        };
        desired.check()?;
        if desired.url.as_ref().is_some_and(|url| url.0.starts_with("ppa:")) {
            let hint = "write `https://ppa.launchpadcontent.net/OWNER/NAME/ubuntu`, with `suites`, `components` and the `key` from its page";
            return Err(Diagnostic::at("url", "apt does not know the short form `ppa:`")
                .hint(hint)
                .into());
        }

        let authority =
            desired.url.as_ref().and_then(|url| url.0.split_once("://")?.1.split('/').next());
        if authority.is_some_and(|authority| authority.contains('@')) {
            let message =
                "`url` has a login, which plans would show and all users of the server could read";
            let hint = "for apt, write the login to `/etc/apt/auth.conf.d`, with a `file` whose content is sensitive; \
                        for other managers, declare the whole repository with such a `file`";
            return Err(Diagnostic::at("url", message).hint(hint).into());
        }

        match key {
            Some(key) => Compiled::new(desired).source_file(KEY_SLOT, key, checksum),
            None if checksum.is_some() => {
                Err(Diagnostic::at("checksum", "`checksum` has no effect without `key`").into())
            }
            None => Ok(Compiled::new(desired)),
        }
    }

    fn assign_asset(desired: &mut Desired, slot: &str, asset: AssetRef) -> DefinitionResult<()> {
        Asset::assign_slot(desired.key.as_mut(), KEY_SLOT, slot, asset)
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        desired.check()?;
        let semantics =
            Semantics::new(footprint(&desired.name, desired.fingerprints.is_some()), TIMEOUT);
        let semantics = ["facts.read", "files.read", "files.write"]
            .into_iter()
            .fold(semantics, Semantics::capability);
        let mut commands = pacman::trust_key_commands(desired);
        if desired.ensure == Presence::Present {
            commands.extend(
                Manager::Apt.paths(&desired.name).last().map(|path| apt::update_command(path)),
            );
        }
        let semantics =
            if commands.is_empty() { semantics } else { semantics.capability("processes.run") };
        let semantics = commands.into_iter().fold(semantics, Semantics::run);
        match &desired.key {
            None => Ok(semantics),
            Some(key) => match key.name() {
                Some(name) => Ok(semantics.asset(name)),
                None => Err(Diagnostic::at(KEY_SLOT, "the key has no asset").into()),
            },
        }
    }

    fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
        let Desired {
            name,
            ensure,
            url,
            suites,
            components,
            architectures,
            key,
            fingerprints,
            priority,
        } = desired;
        let view = TestedState::new(&serde_json::json!({
            "name": name, "ensure": ensure, "url": url, "suites": suites, "components": components, "priority": priority,
            "fingerprints": fingerprints, "architectures": architectures,
        }))?;
        Ok(view.content(key.as_ref().and_then(Asset::name)))
    }
}

/// State on the node.
#[derive(Debug, Clone, Serialize)]
pub struct State {
    #[serde(skip)]
    manager: Manager,
    files: Vec<FoundFile>,
    /// The files as they must be.
    #[serde(skip)]
    declared: Vec<OwnedFile>,
    #[serde(skip)]
    pacman: Option<pacman::Configuration>,
    /// Reason why apt would refuse the source.
    #[serde(skip)]
    conflict: Option<String>,
}

impl StateType for Repository {
    type State = State;

    /// A pin of apt holds for a whole host, so also for a repository that the run adds after it.
    fn conflicts(group: &[(ResourceId, Desired)], _context: &Context) -> NodeResult<Vec<Conflict>> {
        fn host(desired: &Desired) -> Option<&str> {
            let url = desired.url.as_ref().filter(|_| desired.ensure == Presence::Present)?;
            url.0.split("://").nth(1).map(apt::host)
        }

        let mut conflicts = Vec::new();
        for (id, pinned) in group.iter().filter(|(_, desired)| desired.priority.is_some()) {
            let Some(own_host) = host(pinned) else { continue };
            let mut others = group.iter().filter(|(other_id, _)| other_id != id);
            if let Some((other_id, _)) = others.find(|(_, other)| host(other) == Some(own_host))
                && Manager::of_node()? == Manager::Apt
            {
                conflicts.push(Conflict {
                    resources: vec![id.clone(), other_id.clone()],
                    message: format!("`priority` of `{id}` would also hold for `{other_id}`, which has the same host; pin the suite with a `file` in `/etc/apt/preferences.d`"),
                });
            }
        }
        Ok(conflicts)
    }

    fn read(desired: &Desired, context: &Context) -> NodeResult<State> {
        let manager = Manager::of_node()?;
        // An earlier run has checked the recorded key, and the bundle of a deletion no longer has
        // it.
        if context.prior.as_ref().and_then(|prior| json::parse(&prior.inputs).ok()).as_ref()
            != Some(desired)
        {
            desired.check_key(manager)?;
        }
        let pacman = (manager == Manager::Pacman)
            .then(|| pacman::Configuration::read(desired))
            .transpose()?;
        let files = manager.files_on_node(desired, context.last_desired().as_ref())?;
        if let Some(list) = files.last()
            && context.last_desired::<Desired>().is_none_or(|last| last.name != desired.name)
        {
            let text = read_text(&list.path)?.unwrap_or_default();
            if text
                .lines()
                .filter(|line| line.starts_with("URIs:") || line.starts_with('['))
                .count()
                > 1
                && list.content.is_some()
            {
                let error = Diagnostic::at(
                    "name",
                    format!("`{}` has several repositories, which would be lost", list.path),
                );
                return Err(unchanged(
                    error.hint("choose another name, or manage the whole file with `file`"),
                ));
            }
        }
        let conflict = match files.last() {
            Some(OwnedFile { path, content: Some(Content::Inline(text)), .. })
                if manager == Manager::Apt =>
            {
                apt::conflict(path, &String::from_utf8_lossy(text), desired.priority.is_some())?
            }
            Some(OwnedFile { path, .. }) if manager == Manager::Apt => {
                apt::removal_obstacle(path, &files[0].path, context.is_removal)?
            }
            _ => None,
        };
        Ok(State { manager, files: owned_files::read(&files)?, declared: files, pacman, conflict })
    }

    fn expected_changes(_desired: &Desired, state: &State) -> NodeResult<Vec<Change>> {
        let mut changes = owned_files::changes(&state.declared, &state.files)?;
        if let Some(pacman) = &state.pacman {
            changes.extend(pacman.change()?);
        }
        if let Some(reason) = &state.conflict {
            changes.push(Change::new("url", None, None, reason)?);
        }
        Ok(changes)
    }

    fn obstacle(_desired: &Desired, state: &State) -> Option<String> {
        state.conflict.clone()
    }

    fn action(desired: &Desired, state: &State) -> Action {
        state.pacman.as_ref().map_or_else(
            || owned_files::action(desired.ensure, &state.files),
            |pacman| pacman.action(desired),
        )
    }

    fn apply(desired: &Desired, state: &State, _context: &Context) -> NodeResult<Outcome> {
        let files = &state.declared;
        let mut progress = Progress::new();
        let is_needed = |directory: &&str| {
            files.iter().any(|file| file.content.is_some() && file.path.starts_with(*directory))
        };
        for directory in CREATABLE_DIRECTORIES.into_iter().filter(is_needed) {
            owned_files::make_directory(directory, UNCHANGED, &mut progress)?;
        }
        let is_tested_by_apt = state.manager == Manager::Apt && desired.ensure == Presence::Present;
        let as_it_is = |file: &OwnedFile| {
            Ok(OwnedFile {
                mode: file.mode,
                ..OwnedFile::text(&file.path, file.attribute, read_text(&file.path)?)
            })
        };
        let old: Vec<OwnedFile> = if is_tested_by_apt {
            files.iter().map(as_it_is).collect::<NodeResult<_>>()?
        } else {
            Vec::new()
        };
        owned_files::apply(files, &state.files, &mut progress)?;
        if let Some(sources) = old.last()
            && let Some(refusal) = apt::refusal(&sources.path, &mut progress)?
        {
            owned_files::apply(&old, &owned_files::read(&old)?, &mut progress)?;
            let error = Diagnostic::new(format!(
                "apt refuses the repository, so its files are as before: {refusal}"
            ));
            return Err(progress.failed(error.hint("check `url`, `suites` and `key`")));
        }
        if let Some(pacman) = &state.pacman {
            pacman.apply(desired, &mut progress)?;
        }
        Ok(Outcome::changed())
    }

    fn recover(
        desired: &Desired,
        operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        let paths = Manager::of_node()?.paths(&desired.name);
        owned_files::recover(
            paths.iter().chain([&pacman::CONFIGURATION.path.to_owned()]),
            operation,
        )
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};
    use serde_json::json;

    use super::*;

    fn docker() -> Declaration {
        let docker = Declaration::new()
            .set("name", "docker")
            .set("url", "https://download.docker.com/linux/debian");
        docker
            .set("suites", json!(["bookworm"]))
            .set("components", json!(["stable"]))
            .set("key", "docker.asc")
    }

    fn texts(manager: Manager, declaration: &Declaration) -> Vec<String> {
        let desired = testing::compile::<Repository>(declaration, testing::any_digest).unwrap();
        let text = |file: OwnedFile| match file.content {
            Some(Content::Inline(bytes)) => String::from_utf8(bytes).unwrap(),
            Some(Content::Asset(_)) => "key".to_owned(),
            None => "none".to_owned(),
        };
        manager.files(&desired).into_iter().map(text).collect()
    }

    #[test]
    fn definition_functions_agree() {
        testing::check_description::<Repository>();
        let absent = Declaration::new().set("name", "old").set("ensure", "absent");
        for declaration in [docker(), docker().set("priority", 5), absent] {
            testing::agree::<Repository>(&declaration);
        }
        let without = Declaration::new().set("name", "x");
        assert!(testing::compile::<Repository>(&without, testing::any_digest).is_err());
    }

    #[test]
    fn each_manager_has_its_files() {
        let sources = "Types: deb\nURIs: https://download.docker.com/linux/debian\nSuites: bookworm\nComponents: stable\n\
                       Signed-By: /etc/apt/keyrings/docker.asc\n";
        let pin = "Package: *\nPin: origin \"download.docker.com\"\nPin-Priority: 5\n";
        assert_eq!(texts(Manager::Apt, &docker().set("priority", 5)), ["key", pin, sources]);
        let repo = "[docker]\nname=docker\nbaseurl=https://download.docker.com/linux/debian\nenabled=1\ngpgcheck=1\n\
                    gpgkey=file:///etc/pki/rpm-gpg/RPM-GPG-KEY-docker\n";
        assert_eq!(texts(Manager::Dnf, &docker()), ["key", repo]);
        assert_eq!(
            texts(Manager::Zypper, &Declaration::new().set("name", "x").set("ensure", "absent")),
            ["none", "none"]
        );
    }
}
