//! The pure half of a resource type.
//!
//! A definition has no clock, no randomness, no environment and no host functions. It converts
//! attributes to a desired state and returns the properties of that state. The same attributes
//! must produce the same state on any machine.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::bindings::exports::runtime::module::definition::Description;
use crate::parameters::{Values, with_parameters};
use crate::processes::Command;
use crate::{
    AssetRef, AssetRequest, AssetSource, Attribute, Attributes, Block, Capability, Catalog, Claim,
    DefinitionError, DefinitionResult, Diagnostic, Digest, Edge, Effect, EnsureVocabulary,
    Footprint, Mode, Output, Parameters, Part, Principal, Qualifier, RecordedState, ResourceId,
    Rules, Semantics, TestedState, json,
};

/// A compiled declaration.
#[derive(Debug, Clone, PartialEq)]
pub struct Compiled<D> {
    /// The desired state. It contains [`Asset::pending`](crate::Asset::pending) in place of asset
    /// names.
    pub desired: D,
    /// The bytes that the resource needs on the node.
    pub assets: Vec<AssetRequest>,
    /// Warnings for the author of the manifest.
    pub warnings: Vec<Diagnostic>,
}

impl<D> Compiled<D> {
    /// Creates a result without assets.
    pub fn new(desired: D) -> Self {
        Self { desired, assets: Vec::new(), warnings: Vec::new() }
    }

    /// Reads and validates a desired state that is the struct of attributes itself.
    pub fn from_attributes<T: Definition<Desired = D>>(
        parameters: &Parameters,
    ) -> DefinitionResult<Self>
    where
        D: Attributes,
    {
        let desired = D::read(parameters)?;
        T::validate(&desired).map(|_| Self::new(desired))
    }

    /// Adds a warning for the author of the manifest.
    #[must_use]
    pub fn warning(mut self, warning: Diagnostic) -> Self {
        self.warnings.push(warning);
        self
    }

    /// Requests bytes from `source`. The host passes their name to [`Definition::assign_asset`]
    /// with this `slot`. Errors about the bytes refer to `attribute`.
    #[must_use]
    pub fn asset(mut self, slot: &str, source: AssetSource, attribute: &str) -> Self {
        self.assets.push(AssetRequest {
            slot: slot.into(),
            source,
            checksum: None,
            checksum_error: None,
            attribute: attribute.into(),
        });
        self
    }

    /// Sets the expected digest of the last requested asset.
    #[must_use]
    pub fn checksum(mut self, checksum: Option<Digest>) -> Self {
        if let Some(asset) = self.assets.last_mut() {
            asset.checksum = checksum;
        }
        self
    }

    /// Sets the error message for a wrong digest of the last requested asset: one sentence without
    /// a full stop and without values.
    #[must_use]
    pub fn checksum_error(mut self, message: &str) -> Self {
        if let Some(asset) = self.assets.last_mut() {
            asset.checksum_error = Some(message.into());
        }
        self
    }
}

/// The pure half of a resource type.
pub trait Definition: 'static {
    /// Name of the type: lower-case letters, digits and `_`, starting with a letter, at most 63
    /// bytes.
    const TYPE: &'static str;

    /// Version of the desired state's format, starting at 1. Increase it with each change of the
    /// format, and implement [`migrate`](Self::migrate).
    const SCHEMA_VERSION: u32;

    /// One sentence that describes the managed object.
    const SUMMARY: &'static str;

    /// True if the type delegates its work on the node to a provider, which it calls through
    /// [`selected_provider`](crate::selected_provider). A declaration may then have an options
    /// block for each provider. Only the provider reads that block.
    const HAS_PROVIDERS: bool = false;

    /// True if objects hold data that no manifest can bring back, as databases do. Only
    /// `ensure = "absent"` then deletes one: neither a removal, nor a replacement, nor an undo.
    const HOLDS_DATA: bool = false;

    /// The attributes of a declaration: a struct that derives [`Attributes`](trait@Attributes), or
    /// `()` for a type that describes its attributes by hand.
    type Attributes: Attributes;

    /// The desired state. It must serialize deterministically, reject unknown fields
    /// (`#[serde(deny_unknown_fields)]`) and omit fields that are `None`.
    type Desired: Serialize + DeserializeOwned + 'static;

    /// Returns the descriptors of all attributes. By default, these are those of
    /// [`Attributes`](Self::Attributes).
    fn attributes() -> Vec<Attribute> {
        Self::Attributes::attributes()
    }

    /// Returns the descriptors of all child blocks. By default, these are those of
    /// [`Attributes`](Self::Attributes).
    fn blocks() -> Vec<Block> {
        Self::Attributes::blocks()
    }

    /// Returns the descriptors of the outputs, which other resources can read once this one has
    /// been applied. Empty by default.
    fn outputs() -> Vec<Output> {
        Vec::new()
    }

    /// Returns the vocabulary of `ensure`, for types that have this attribute. By default, this is
    /// that of [`Attributes`](Self::Attributes).
    fn ensure() -> Option<EnsureVocabulary> {
        Self::Attributes::ensure_vocabulary()
    }

    /// Changes the result of `describe`, for a type that learns its name when it is loaded.
    #[doc(hidden)]
    fn amend(_description: &mut Description) {}

    /// Returns the permissions that the module requests.
    fn capabilities() -> Vec<Capability>;

    /// Returns the rules for replacing an object that cannot be changed in place. None by default.
    fn rules() -> Rules {
        Rules::new()
    }

    /// Returns the claims and effects of a declaration. May read only identity attributes.
    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint>;

    /// Returns the desired state of a declaration. If one struct is both the attributes and the
    /// state, this is [`Compiled::from_attributes`].
    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Self::Desired>>;

    /// Inserts the name of one asset that `compile` requested into the desired state.
    fn assign_asset(
        _desired: &mut Self::Desired,
        slot: &str,
        _asset: AssetRef,
    ) -> DefinitionResult<()> {
        Err(unsupported(format!("`{}` requests no assets, so it has no slot `{slot}`", Self::TYPE)))
    }

    /// Checks a desired state and returns its properties. Must reject any state that
    /// [`compile`](Self::compile) cannot produce. The footprint must equal the result of
    /// [`footprint`](Self::footprint). The node calls this function with the state from a bundle,
    /// so the input is not trusted. [`Semantics::of`] does these checks.
    fn validate(desired: &Self::Desired) -> DefinitionResult<Semantics>;

    /// Returns the value of an exported attribute, or null if it is unmanaged. The value must equal
    /// the one that `compile` uses. Reads only the attributes that it needs. By default, it calls
    /// the reader of [`Attributes`](Self::Attributes).
    fn resolve_export(attribute: &str, parameters: &Parameters) -> DefinitionResult<Value> {
        Self::Attributes::export(attribute, parameters)
    }

    /// Returns the desired state as tests of manifests see it. By default, each attribute has the
    /// value of the field with its name, or null.
    fn test_view(desired: &Self::Desired) -> DefinitionResult<TestedState> {
        TestedState::of::<Self>(desired, [])
    }

    /// Returns the orders that follow from this resource and its peers. `desired` is `None` while
    /// the state waits for the node. Empty by default.
    fn relationships(
        _id: &ResourceId,
        _desired: Option<&Self::Desired>,
        _catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        Ok(Vec::new())
    }

    /// Returns the desired state that deletes the object of a resource that has left its manifest.
    /// `lost_secrets` are the slots in `recorded` whose values the host no longer has. By default, the
    /// host compiles a declaration with `ensure = "absent"` and the attributes that identify the object.
    fn absent_state(
        _recorded: Self::Desired,
        _lost_secrets: &[String],
    ) -> DefinitionResult<Self::Desired> {
        Err(unsupported(format!("`{}` leaves the state of a deletion to the host", Self::TYPE)))
    }

    /// Converts state that was recorded under an older schema version to the current version.
    /// Unsupported by default.
    fn migrate(from_version: u32, _recorded: RecordedState) -> DefinitionResult<RecordedState> {
        Err(unsupported(format!(
            "`{}` cannot migrate state from schema version {from_version}",
            Self::TYPE
        )))
    }
}

fn unsupported(message: String) -> DefinitionError {
    DefinitionError::Unsupported(message)
}

/// Maximum length of the name of a part of a file, in bytes.
const MAX_PART_NAME_BYTES: usize = 256;

/// Shortens a name that is too long for a part. FNV-1a distinguishes names that start in the same way.
fn part_name(name: &str) -> String {
    if name.len() <= MAX_PART_NAME_BYTES {
        return name.to_owned();
    }
    let hash = name.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
    });
    format!("{}… {hash:016x}", &name[..name.floor_char_boundary(MAX_PART_NAME_BYTES - 20)])
}

impl<T: AsRef<str>> From<T> for Part {
    fn from(name: T) -> Self {
        Self::Named(part_name(name.as_ref()))
    }
}

impl Part {
    /// Creates the part of a file that holds the value with this name, such as `mysqld.port`.
    pub fn value(name: &str) -> Self {
        Self::Value(part_name(name))
    }
}

impl Claim {
    /// Creates a claim on a whole object.
    pub fn new(domain: &str, key: impl Into<Vec<u8>>) -> Self {
        Self { domain: domain.to_owned(), key: key.into(), part: None }
    }

    /// Restricts the claim to a part of its object.
    #[must_use]
    pub fn part(self, part: impl Into<Part>) -> Self {
        Self { part: Some(part.into()), ..self }
    }
}

impl Footprint {
    /// Creates a footprint without claims, effects and affected paths.
    pub fn empty() -> Self {
        Self { claims: Vec::new(), effects: Vec::new(), affected_paths: Vec::new() }
    }

    /// Adds an object that the resource may access.
    #[must_use]
    pub fn effect(mut self, effect: Effect) -> Self {
        self.effects.push(effect);
        self
    }

    /// Adds a path that changes when the resource does.
    #[must_use]
    pub fn affects(mut self, path: impl Into<Vec<u8>>) -> Self {
        self.affected_paths.push(path.into());
        self
    }
}

impl Effect {
    /// Allows reading and writing the object at an absolute path. A path that ends in `/**` covers
    /// everything beneath it.
    pub fn write_path(path: impl Into<Vec<u8>>) -> Self {
        Self::path(path, &["read", "write"])
    }

    /// Allows changing a part of the file at an absolute path. Other resources can change other
    /// parts of it. `part` is a [`Part`], or any text that names one.
    pub fn edit_path(path: impl Into<Vec<u8>>, part: impl Into<Part>) -> Self {
        Self { qualifier: Some(Qualifier::Part(part.into())), ..Self::write_path(path) }
    }

    /// Allows changing everything beneath a directory. Other resources of the manifest can still
    /// manage single objects there, which the type must leave to them.
    pub fn fill_directory(path: &str) -> Self {
        Self::edit_path(format!("{path}/**"), Part::Rest)
    }

    /// Creates an effect on a directory that the resource creates if it is missing. Other resources
    /// of the manifest can set its owner and mode, and fill it too.
    pub fn need_directory(path: &str) -> Self {
        Self::edit_path(path, Part::Directory)
    }

    /// Allows reading the object at an absolute path. A path that ends in `/**` covers everything
    /// beneath it.
    pub fn read_path(path: impl Into<Vec<u8>>) -> Self {
        Self::path(path, &["read"])
    }

    /// Allows reading the object at an absolute path, and creating a plain directory if nothing
    /// exists there. This effect is for parent directories and creates no claim.
    pub fn make_directory(path: impl Into<Vec<u8>>) -> Self {
        Self::path(path, &["read", "make-directory"])
    }

    /// Allows running the program at an absolute path, or any program if `path` is `*`. The actions
    /// are `query`, which cannot change the node, and `run`, which can.
    pub fn program(path: &str, actions: &[&str]) -> Self {
        Self::on("process", path, actions)
    }

    /// Allows these actions on the unit with this full name, such as `nginx.service`. The actions
    /// are `read`, `start`, `stop`, `restart`, `reload`, `reset-failed`, `enable`, `disable`,
    /// `mask` and `unmask`. Services of other init systems use the same names.
    pub fn unit(name: &str, actions: &[&str]) -> Self {
        Self::on("unit", name, actions)
    }

    /// Allows these actions on the user with this name: `read`, `create`, `modify` and `delete`.
    pub fn user(name: &str, actions: &[&str]) -> Self {
        Self::on("user", name, actions)
    }

    /// Extends the effects in `/home/NAME` to the real home of that user, once
    /// `accounts::read_user` has returned it. The policy must grant those paths too. The type
    /// claims them in its inspection.
    pub fn home(name: &str) -> Self {
        Self { qualifier: Some(Qualifier::Home), ..Self::user(name, &["read"]) }
    }

    /// Allows these actions on the group with this name: `read`, `create`, `modify`, `delete` and
    /// `join`. `join` allows adding a user to the group and creates no claim.
    pub fn group(name: &str, actions: &[&str]) -> Self {
        Self::on("group", name, actions)
    }

    /// Allows reading and setting the kernel parameter with this name, such as
    /// `net.ipv4.ip_forward`.
    pub fn parameter(name: &str) -> Self {
        Self::on("parameter", name, &["read", "write"])
    }

    /// Allows reading and replacing the firewall table with this name.
    pub fn firewall(table: &str) -> Self {
        Self::on("firewall", table, &["read", "write"])
    }

    /// Allows requests to the HTTP server with this origin, such as `http://127.0.0.1:3000`, or to
    /// any if it is `*`. The actions are `read` and `change`.
    pub fn http(origin: &str, actions: &[&str]) -> Self {
        Self::on("http", origin, actions)
    }

    /// Says that the resource uses its secrets in this form, such as `scram-sha-256`. The `secret`
    /// rule of the policy must list it in `as`.
    pub fn secret(form: &str) -> Self {
        Self::on("secret", form, &["read"])
    }

    /// Allows `actions` on an object of any domain that the contract describes.
    pub fn object(domain: &str, name: &str, actions: &[&str]) -> Self {
        Self::on(domain, name, actions)
    }

    fn path(path: impl Into<Vec<u8>>, actions: &[&str]) -> Self {
        Self::on("path", path, actions)
    }

    fn on(domain: &str, key: impl Into<Vec<u8>>, actions: &[&str]) -> Self {
        let actions = actions.iter().map(|action| (*action).to_owned()).collect();
        Self { domain: domain.into(), key: key.into(), actions, qualifier: None }
    }
}

/// Returns the footprint of a declaration. Fails unless it compiles to `desired`.
pub(crate) fn recompile<T: Definition<Desired: PartialEq>>(
    declared: &Values,
    desired: &T::Desired,
) -> DefinitionResult<Footprint> {
    if with_parameters(declared, T::compile)?.desired != *desired {
        return Err(Diagnostic::new("no declaration has this desired state").into());
    }
    with_parameters(declared, T::footprint)
}

impl Semantics {
    /// Returns the properties of `desired`, with the footprint of its declaration. With this in
    /// [`Definition::validate`], a type states its rules only in `compile`, which must not call `validate`.
    ///
    /// # Errors
    /// Unless the attributes of [`Definition::test_view`] compile to the same state.
    pub fn of<T: Definition<Desired: PartialEq>>(
        desired: &T::Desired,
        timeout: Duration,
    ) -> DefinitionResult<Self> {
        let mut declared: Values = json::parse(&T::test_view(desired)?.attributes)?;
        declared.retain(|_, value| !value.is_null());
        Ok(Self::new(recompile::<T>(&declared, desired)?, timeout))
    }

    /// Creates the properties of a state with this footprint. The state must be reached within
    /// `timeout` (1 ms to 24 hours). It has no assets and no capabilities, is not sensitive and
    /// does not accept refreshes. It may end a login if it changes sshd, keys or rules of sudo.
    pub fn new(footprint: Footprint, timeout: Duration) -> Self {
        let may_end_login = crate::access::may_end_login(&footprint);
        Self {
            capabilities: Vec::new(),
            assets: Vec::new(),
            sensitive: false,
            footprint,
            accepts_refresh: false,
            only_refreshed: false,
            timeout_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
            prerequisites: Vec::new(),
            queries: Vec::new(),
            runs: Vec::new(),
            needs: crate::Facilities::empty(),
            access: None,
            command_effect: None,
            may_end_login,
            more: Vec::new(),
        }
    }

    /// Adds a capability that the resource needs, in the form `files.write`.
    #[must_use]
    pub fn capability(mut self, name: &str) -> Self {
        self.capabilities.push(name.into());
        self
    }

    /// Adds the flags of `files` that a policy needs for files with this owner, group and mode:
    /// `files.chown` and `files.setuid`. A suggested policy then sets them.
    #[must_use]
    pub fn file_attributes(
        self,
        owner: Option<&Principal>,
        group: Option<&Principal>,
        mode: Option<Mode>,
    ) -> Self {
        let is_root = |principal: &Principal| {
            matches!(principal, Principal::Id(0)) || *principal == Principal::Name("root".into())
        };
        let chown = (!owner.into_iter().chain(group).all(is_root)).then_some("files.chown");
        let setuid = mode.is_some_and(|mode| mode.bits() > 0o777).then_some("files.setuid");
        chown.into_iter().chain(setuid).fold(self, Self::capability)
    }

    /// Adds an asset that the state names.
    #[must_use]
    pub fn asset(mut self, digest: &str) -> Self {
        self.assets.push(digest.into());
        self
    }

    /// Adds the key of a shared action that the resource may request.
    #[must_use]
    pub fn prerequisite(mut self, key: &str) -> Self {
        self.prerequisites.push(key.into());
        self
    }

    /// Adds a command that the resource may pass to [`query`](crate::processes::query).
    #[must_use]
    pub fn query(mut self, command: Command) -> Self {
        self.queries.push(command);
        self
    }

    /// Adds a command that the resource may pass to [`run`](crate::processes::run).
    #[must_use]
    pub fn run(mut self, command: Command) -> Self {
        self.runs.push(command);
        self
    }
}

impl TestedState {
    /// Creates the view in which each attribute has the value of the field with its name, or null. `others` has the
    /// attributes that the state stores in another form.
    pub fn of<T: Definition + ?Sized>(
        desired: &T::Desired,
        others: impl IntoIterator<Item = (&'static str, Value)>,
    ) -> DefinitionResult<Self> {
        let fields = json::value(desired)?;
        let attributes = T::attributes();
        let mut view: BTreeMap<_, _> = attributes
            .iter()
            .map(|attribute| (attribute.name(), fields[attribute.name()].clone()))
            .collect();
        for (name, value) in others {
            view.insert(name, value);
        }
        Self::new(&view)
    }

    /// Creates the view for tests. `attributes` is a struct or map with each declared attribute by
    /// canonical name, and null for unmanaged ones.
    pub fn new<T: Serialize + ?Sized>(attributes: &T) -> DefinitionResult<Self> {
        Ok(Self { attributes: json::canonical(attributes)?, content: None })
    }

    /// Sets the asset with the managed content, if there is one.
    #[must_use]
    pub fn content(mut self, asset: Option<&str>) -> Self {
        self.content = asset.map(str::to_owned);
        self
    }
}

impl Capability {
    /// Requests permission for `action` on the host interface `interface`, for the objects in
    /// `scope`. `reason` explains the request to the administrator of the node.
    pub fn new(interface: &str, action: &str, scope: &str, reason: &str) -> Self {
        Self {
            interface_name: interface.into(),
            action: action.into(),
            scope: scope.into(),
            reason: reason.into(),
            program: None,
            more: Vec::new(),
        }
    }
}
