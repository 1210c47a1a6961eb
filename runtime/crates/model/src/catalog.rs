//! The catalog: the compiled form of a manifest, and the config blob of a bundle.
//!
//! Its JSON is canonical (RFC 8785). Exactly one version is supported, and unknown fields are
//! rejected. See docs/formats/catalog.md.
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use host_access::text::escape;
use host_access::{ANY, CONNECT, Domain, PATH};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value as Json;

use super::asset::AssetRef;
use super::canonical::CanonicalJson;
use super::digest::{AssetDigest, ComponentDigest};
use super::expression::{Expression, ExpressionKind, SourceSpan};
use super::health::Health;
use super::ids::{OwnerName, ProviderName, ResourceId, SecretName, SecretSlot, TypeName};
use super::key::Key;
use super::kind::RedactedJson;
use super::provider::module_name;
use super::rehearsal::Facility;
use super::review::RoleArguments;

/// The only catalog version that this program writes and reads.
pub const CATALOG_VERSION: u32 = 1;

/// The only supported version of the expression language in a catalog.
pub const LANGUAGE_VERSION: u32 = 1;

/// Maximum timeout of a resource, in milliseconds (24 hours).
pub const MAX_TIMEOUT_MS: u64 = 86_400_000;

/// A compiled manifest. The fields are in the order of canonical JSON, so that writing it need not
/// move the text of all resources.
#[derive(Debug, Clone, PartialEq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Catalog {
    /// Assets that resources refer to.
    pub assets: BTreeMap<AssetDigest, CatalogAsset>,
    /// Nodes that the catalog is for, as free text by the author. Empty for any node.
    pub audience: Vec<String>,
    /// Always [`CATALOG_VERSION`].
    pub catalog_version: u32,
    /// Values of the block `configuration` of each type, if no resource uses it, and it has a server or a secret.
    /// With them, a node deletes the last objects of that type.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub configurations: BTreeMap<TypeName, Json>,
    /// Dependencies between resources, sorted. Each pair occurs at most once for each reason.
    #[serde(deserialize_with = "exact")]
    pub edges: Vec<Edge>,
    /// True if the manifest has a `rollout` block, so that `--on` must not apply the bundle without it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_rollout: bool,
    /// Host of `--host`, whose variables the catalog has. `--on` sends it to no other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// True if the manifest declares no `name`, so that another project may have the same `owner`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_nameless: bool,
    /// Always [`LANGUAGE_VERSION`].
    pub language_version: u32,
    /// Module of each resource type in the catalog.
    pub modules: BTreeMap<TypeName, CatalogModule>,
    /// Names of the node secrets that expressions read, sorted.
    pub node_secrets: Vec<SecretName>,
    /// True if the block `manifest` says `removed = "keep"`, and does not just leave that default.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub orders_keep: bool,
    /// Name of the manifest, which owns its objects on a node.
    pub owner: OwnerName,
    /// Providers that a node may select from, for each resource type with providers.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub providers: BTreeMap<TypeName, BTreeMap<ProviderName, CatalogModule>>,
    /// All resources, in an order that respects `edges`.
    #[serde(deserialize_with = "exact")]
    pub resources: Vec<Resource>,
    /// Each resource of a built-in role, with those arguments of the role that are in its desired state or its files.
    /// A plan shows them in place of the files.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub role_arguments: BTreeMap<ResourceId, RoleArguments>,
    /// Slots of the sensitive values in the bundle's secrets layer, sorted.
    pub secrets: Vec<SecretSlot>,
    /// Release number that the author increases, or 0 if not set.
    pub serial: u64,
    /// Roles that were not evaluated, sorted. What a node has recorded in them counts as skipped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skipped_roles: Vec<ResourceId>,
    /// Supported systems, such as `debian-13`, by the name of the manifest or the address of the role that lists them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub systems: BTreeMap<String, Vec<String>>,
    /// Facts that were read under `--target`, by dotted path. A node with a different value
    /// refuses the bundle.
    pub target_facts: BTreeMap<String, Json>,
}

/// Returns the address to which the slots of an entry in [`Catalog::configurations`] belong.
pub fn configuration_id(type_name: &TypeName) -> ResourceId {
    let name = crate::description::CONFIGURATION_BLOCK.parse().expect("a valid name");
    ResourceId { type_name: type_name.clone(), name }
}

impl Catalog {
    /// Returns those of the node's secrets that `generated_secret()` reads.
    pub fn generated_secrets(&self) -> Vec<SecretName> {
        if self.node_secrets.is_empty() {
            return Vec::new();
        }
        let mut reads = crate::secret::SecretReads::default();
        self.resources.iter().flat_map(Resource::deferred).for_each(|(_, value)| reads.add(value));
        let names = self.node_secrets.iter();
        names.filter(|name| reads.generated.contains(name.as_str())).cloned().collect()
    }

    /// Returns all modules under the names that policy uses: the resource type, or
    /// `TYPE_PROVIDER`.
    pub fn components(&self) -> Vec<(TypeName, &CatalogModule)> {
        let mut all: Vec<(TypeName, &CatalogModule)> =
            self.modules.iter().map(|(name, module)| (name.clone(), module)).collect();
        for (type_name, known) in &self.providers {
            // `bundle/read` rejects catalogs in which such a name is too long.
            let named = |(name, module)| Some((module_name(type_name, name).ok()?, module));
            all.extend(known.iter().filter_map(named));
        }
        all
    }
}

/// Deserializes a list without spare capacity. A catalog has several lists for each resource and
/// stays in memory for the whole run.
fn exact<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<Vec<T>, D::Error> {
    let mut items = Vec::deserialize(deserializer)?;
    items.shrink_to_fit();
    Ok(items)
}

/// Component that implements a resource type or a provider.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CatalogModule {
    /// Digest of the component.
    pub component: ComponentDigest,
    /// Schema version of the desired state.
    pub schema_version: u32,
}

/// Bytes that the bundle carries for resources.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CatalogAsset {
    /// Size in bytes.
    pub size: u64,
}

/// A declared resource. Rare fields are boxed, because a catalog can have very many resources.
#[derive(Debug, Clone, PartialEq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Resource {
    /// Address, unique in the catalog.
    pub id: ResourceId,
    /// Position of the declaration in the manifest.
    pub source: SourcePosition,
    /// Claims from effects and from the module, sorted.
    #[serde(deserialize_with = "exact")]
    pub claims: Vec<Claim>,
    /// Objects that it may touch, sorted.
    #[serde(deserialize_with = "exact")]
    pub effects: Vec<Effect>,
    /// Paths that change with it, sorted.
    #[serde(deserialize_with = "exact")]
    pub affected_paths: Vec<Key>,
    /// Deadline of one attempt from the manifest, in milliseconds, 1 to [`MAX_TIMEOUT_MS`]. `None`
    /// for the deadline of the resource type.
    pub timeout_ms: Option<u64>,
    /// Condition for skipping the resource.
    pub control: Option<Box<Control>>,
    /// Health checks, in the order of the manifest.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub health: Vec<Health>,
    /// Desired state.
    pub state: CatalogState,
    /// Providers that a node may select, with their options. Only for types with providers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub providers: Option<Box<ProviderCandidates>>,
    /// Fate of the object once the resource is no longer declared.
    #[serde(default, skip_serializing_if = "Removed::is_keep")]
    pub removed: Removed,
    /// True if no run may replace the object.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub forbids_replacement: bool,
    /// True if the object counts as one that a run has created, whoever made it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub adopts: bool,
    /// True if it has a `configuration` block of its own, instead of the shared one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_own_configuration: bool,
    /// True if a change takes effect only after a reboot.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_reboot: bool,
    /// What it needs of a real machine, besides [`Semantics::needs`].
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub needs: BTreeSet<Facility>,
    /// Names for `--only` and `--skip`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub tags: BTreeSet<String>,
    /// Addresses of equal declarations, for which this one stands.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub duplicates: BTreeSet<ResourceId>,
    /// True if the resource is no longer declared, and the run deletes its object. Never in a
    /// bundle.
    #[serde(skip)]
    pub is_removal: bool,
}

/// Fate of an object once its resource is no longer declared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Removed {
    /// It stays.
    #[default]
    Keep,
    /// It is deleted, if an earlier run created it.
    Delete,
}

impl Removed {
    /// Returns the value with this name in manifests.
    pub fn parse(word: &str) -> Option<Self> {
        match word {
            "keep" => Some(Self::Keep),
            "delete" => Some(Self::Delete),
            _ => None,
        }
    }

    fn is_keep(&self) -> bool {
        *self == Self::Keep
    }
}

impl Resource {
    /// Returns the expressions that the node evaluates, except `control`, each with the name of
    /// its attribute or option.
    pub fn deferred(&self) -> Vec<(&str, &Expression)> {
        let own = self.state.deferred_parts().into_iter().map(|(_, attributes)| attributes);
        let options = self.providers.iter().flat_map(|providers| {
            providers.candidates.values().filter_map(ProviderOptions::deferred)
        });
        own.chain(options).flatten().map(|(name, expression)| (name.as_str(), expression)).collect()
    }

    /// Returns the conditions of `control`, and then the [deferred](Self::deferred) expressions.
    pub fn expressions(&self) -> impl Iterator<Item = &Expression> {
        let gates = self.control.iter().flat_map(|control| control.conditions());
        gates.chain(self.deferred().into_iter().map(|(_, expression)| expression))
    }

    /// Returns the claims, effects and affected paths of the resource type, without those of a
    /// provider.
    pub fn footprint(&self) -> Footprint {
        let Self { claims, effects, affected_paths, .. } = self;
        Footprint {
            claims: claims.clone(),
            effects: effects.clone(),
            affected_paths: affected_paths.clone(),
        }
    }

    /// Returns the effect with which the resource may start any program, if it has this action:
    /// `run` or `query`.
    pub fn any_program_effect(&self, action: &str) -> Option<&Effect> {
        let is_any = |effect: &&Effect| {
            effect.domain == Domain::Process.as_str() && effect.key.0 == ANY.as_bytes()
        };
        self.effects
            .iter()
            .filter(is_any)
            .find(|effect| effect.actions.iter().any(|other| other == action))
    }

    /// Returns the sockets and addresses of the servers that the resource may ask, also in a plan.
    pub fn servers(&self) -> impl Iterator<Item = &Key> {
        let names_server = |effect: &&Effect| {
            effect.domain == Domain::Http.as_str()
                || effect.actions.iter().any(|action| action == CONNECT)
        };
        self.all_effects().filter(names_server).map(|effect| &effect.key)
    }

    /// Returns the claims of the resource and of all its possible providers.
    pub fn all_claims(&self) -> impl Iterator<Item = &Claim> {
        self.claims.iter().chain(self.added().flat_map(|added| &added.claims))
    }

    /// Returns the effects of the resource and of all its possible providers.
    pub fn all_effects(&self) -> impl Iterator<Item = &Effect> {
        self.effects.iter().chain(self.added().flat_map(|added| &added.effects))
    }

    /// Returns the footprint that each possible provider adds.
    pub fn added(&self) -> impl Iterator<Item = &Footprint> {
        self.providers
            .iter()
            .flat_map(|providers| providers.candidates.values().filter_map(ProviderOptions::added))
    }
}

/// Providers that a node may select for a resource, each with its options.
#[derive(Debug, Clone, PartialEq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProviderCandidates {
    /// Provider that the manifest requires. It is then the only candidate.
    pub forced: Option<ProviderName>,
    /// Providers that a node may select.
    pub candidates: BTreeMap<ProviderName, ProviderOptions>,
}

/// Options of one provider for a resource. Debug output does not show values.
#[derive(Clone, PartialEq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ProviderOptions {
    /// Options that were compiled on the controller.
    Compiled {
        /// Options in the provider's own schema.
        options: Json,
        /// Result of the provider's `validate`.
        semantics: OptionsSemantics,
        /// Claims, effects and affected paths that the provider adds.
        added: Footprint,
    },
    /// Options that the node compiles, because some read facts or other resources there.
    Deferred {
        /// Expressions of all given options, by canonical name. Known values are literals.
        attributes: BTreeMap<String, Expression>,
        /// Assets of the options flagged `source`, by the name of the option.
        sources: BTreeMap<String, AssetDigest>,
        /// Claims, effects and affected paths that the provider adds.
        added: Footprint,
    },
    /// The provider cannot serve the declaration. This is an error only on a node that selects it.
    Refused {
        /// Reason, as the provider reports it.
        message: String,
        /// Suggested fix.
        hint: Option<String>,
    },
}

impl ProviderOptions {
    /// Returns the expressions that the node evaluates, if any.
    pub fn deferred(&self) -> Option<&BTreeMap<String, Expression>> {
        match self {
            Self::Deferred { attributes, .. } => Some(attributes),
            Self::Compiled { .. } | Self::Refused { .. } => None,
        }
    }

    /// Returns the footprint that the provider adds to the resource.
    pub fn added(&self) -> Option<&Footprint> {
        match self {
            Self::Compiled { added, .. } | Self::Deferred { added, .. } => Some(added),
            Self::Refused { .. } => None,
        }
    }
}

impl fmt::Debug for ProviderOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Compiled { options, semantics, added } => {
                let redacted = RedactedJson(options);
                f.debug_struct("Compiled")
                    .field("options", &redacted)
                    .field("semantics", semantics)
                    .field("added", added)
                    .finish()
            }
            Self::Deferred { attributes, sources, added } => f
                .debug_struct("Deferred")
                .field("attributes", attributes)
                .field("sources", sources)
                .field("added", added)
                .finish(),
            Self::Refused { message, .. } => {
                f.debug_struct("Refused").field("message", message).finish_non_exhaustive()
            }
        }
    }
}

/// Properties of provider options, derived by the provider's `validate`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OptionsSemantics {
    /// Required permissions in the form `files.write`, sorted.
    #[serde(deserialize_with = "exact")]
    pub capabilities: Vec<String>,
    /// Assets that the options refer to, sorted.
    #[serde(deserialize_with = "exact")]
    pub assets: Vec<AssetRef>,
    /// True if the provider marks the options as sensitive.
    pub sensitive: bool,
}

/// Claims, effects and affected paths of a resource. Each list is sorted and has no duplicates.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Footprint {
    /// Claims that the module names, and one for each effect that changes an object.
    #[serde(deserialize_with = "exact")]
    pub claims: Vec<Claim>,
    /// Objects that the resource may touch.
    #[serde(deserialize_with = "exact")]
    pub effects: Vec<Effect>,
    /// Paths that change with the resource.
    #[serde(deserialize_with = "exact")]
    pub affected_paths: Vec<Key>,
}

/// Desired state, compiled or deferred to the node. Debug output does not show values.
#[derive(Debug, Clone, PartialEq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum CatalogState {
    /// Compiled on the controller.
    Compiled {
        /// Desired state in the schema of the resource type.
        desired: CanonicalJson,
        /// Result of the module's `validate`.
        semantics: Semantics,
    },
    /// Compiled on the node, because some attributes read facts or other resources there.
    Deferred {
        /// Expressions of all given attributes, by canonical name. Known values are literals.
        attributes: BTreeMap<String, Expression>,
        /// Assets of the attributes flagged `source`, by attribute path: `source`,
        /// `vhost[0].page`.
        sources: BTreeMap<String, AssetDigest>,
        /// Child blocks, in the order of the manifest.
        blocks: Vec<DeferredBlock>,
    },
    /// The controller knows that `control` skips the resource, so the bundle has nothing of it.
    Skipped,
}

/// A child block of a resource that is compiled on the node.
#[derive(Debug, Clone, PartialEq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeferredBlock {
    pub name: String,
    /// Label, for labelled blocks.
    pub label: Option<String>,
    /// Expressions of all given attributes, by canonical name. Known values are literals.
    pub attributes: BTreeMap<String, Expression>,
}

/// Attributes of a deferred state, with the child block that they belong to (`None` for the
/// resource).
pub type DeferredPart<'s> = (Option<&'s DeferredBlock>, &'s BTreeMap<String, Expression>);

impl CatalogState {
    /// Returns the desired state, or `None` if the node compiles it.
    pub fn desired(&self) -> Option<&CanonicalJson> {
        match self {
            Self::Compiled { desired, .. } => Some(desired),
            Self::Deferred { .. } | Self::Skipped => None,
        }
    }

    /// Returns the result of `validate`, or `None` if the node compiles the state.
    pub fn semantics(&self) -> Option<&Semantics> {
        match self {
            Self::Compiled { semantics, .. } => Some(semantics),
            Self::Deferred { .. } | Self::Skipped => None,
        }
    }

    /// Returns the attributes that the node evaluates, of the resource and of each child block.
    /// Empty for a compiled state.
    pub fn deferred_parts(&self) -> Vec<DeferredPart<'_>> {
        match self {
            Self::Compiled { .. } | Self::Skipped => Vec::new(),
            Self::Deferred { attributes, blocks, .. } => {
                let own: DeferredPart<'_> = (None, attributes);
                std::iter::once(own)
                    .chain(blocks.iter().map(|block| (Some(block), &block.attributes)))
                    .collect()
            }
        }
    }
}

/// Properties of a desired state, derived by the module's `validate`. Claims, effects and paths
/// are in `Resource`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Semantics {
    /// Required permissions in the form `files.write`, sorted.
    #[serde(deserialize_with = "exact")]
    pub capabilities: Vec<String>,
    /// Assets that the desired state refers to, sorted.
    #[serde(deserialize_with = "exact")]
    pub assets: Vec<AssetRef>,
    /// True if the module marks the desired state as sensitive.
    pub sensitive: bool,
    /// True if the resource can be refreshed.
    pub accepts_refresh: bool,
    /// Default deadline of the resource type, in milliseconds, 1 to [`MAX_TIMEOUT_MS`].
    pub timeout_ms: u64,
    /// Shared actions that the resource may request, sorted.
    #[serde(deserialize_with = "exact")]
    pub prerequisites: Vec<String>,
    /// Programs that the resource may run, as far as the state names them.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "exact")]
    pub programs: Vec<DeclaredProgram>,
    /// Further effects, which depend on the whole state and make no claims.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "exact")]
    pub uses: Vec<Effect>,
    /// What the resource needs of a real machine.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub needs: BTreeSet<Facility>,
    /// Access that the object gives. It counts only for a built-in type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<Box<Access>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command_effect: Option<Box<CommandEffect>>,
    /// True if a wrong change can lock the operator out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_end_login: bool,
}

/// SSH keys, rules of sudo or other access that an object gives.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Access {
    pub kind: AccessKind,
    /// Account that gets the access, if the state names one.
    pub account: Option<String>,
    /// For each key or rule, a text that its line contains. Empty for a whole file.
    pub entries: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AccessKind {
    Login,
    /// Acting as another user.
    Privilege,
}

/// What a command does. The contract describes the fields. Their texts are short digests here, so that
/// a catalog does not repeat each command.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CommandEffect {
    pub id: String,
    pub place: String,
    pub marks: Vec<String>,
    /// Absolute paths that the undo of the command may remove. `None` if it has no undo.
    pub undo_paths: Option<Vec<String>>,
}

/// Program that a resource may run.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeclaredProgram {
    /// True if it may change the node.
    pub changes: bool,
    /// Absolute path, then the arguments. `None` is a sensitive argument.
    #[serde(deserialize_with = "exact")]
    pub line: Vec<Option<String>>,
    /// Names of the environment variables with their values. `None` is a sensitive value.
    #[serde(deserialize_with = "exact")]
    pub environment: Vec<(String, Option<String>)>,
    /// Working directory. `None` is `/`.
    pub directory: Option<String>,
    /// Name or ID of the user. `None` is the user of the run.
    pub user: Option<String>,
    /// Name or ID of the group. `None` is the group of the user.
    pub group: Option<String>,
    /// True if the program gets text on standard input.
    pub stdin: bool,
    /// True if its umask lets everybody write new files.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub open_umask: bool,
    /// True if it can change only the directories in `writes`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub confined: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub writes: Vec<String>,
}

/// `control { if, unless }`: conditions under which the resource is managed. Otherwise it is
/// skipped.
#[derive(Debug, Clone, PartialEq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Control {
    /// The resource is managed only if this is true.
    #[serde(rename = "if")]
    pub if_: Option<Expression>,
    /// The resource is managed only if this is false.
    pub unless: Option<Expression>,
}

impl Control {
    pub fn conditions(&self) -> impl Iterator<Item = &Expression> {
        self.if_.iter().chain(&self.unless)
    }

    /// Returns true if a condition skips the resource on every node.
    pub fn always_skips(&self) -> bool {
        self.if_.as_ref().and_then(Expression::known_boolean) == Some(false)
            || self.unless.as_ref().and_then(Expression::known_boolean) == Some(true)
    }

    /// Returns true if all conditions are constants.
    pub fn is_constant(&self) -> bool {
        self.conditions().all(|condition| matches!(condition.kind, ExpressionKind::Literal(_)))
    }
}

/// Domain of a [`ClaimedObject`] whose key is the address of a resource. It names what has no claim, such
/// as the effect of a command.
pub const RESOURCE_DOMAIN: &str = "resource";

/// An object on the node, identified by the domain and key of its claims. Their qualifiers do not
/// matter.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ClaimedObject {
    /// Domain, as in [`Claim`].
    pub domain: String,
    pub key: Key,
}

/// Exclusive hold on an object.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Claim {
    /// Kind of object: `path`, `package`, `unit`, `user`, `group`, or `MODULE/DOMAIN` for the
    /// module's own.
    pub domain: String,
    /// Object within the domain.
    pub key: Key,
    /// Part of the object. `*` overlaps every other part. For a path, so do an empty qualifier and
    /// [`REST_QUALIFIER`].
    pub qualifier: String,
}

/// Qualifier of a claim on a directory tree, in which other resources of the manifest can claim
/// objects.
pub const REST_QUALIFIER: &str = "rest";

/// Qualifier of a claim on a directory that must exist. Other resources of the manifest can set its
/// attributes and fill it.
pub const DIRECTORY_QUALIFIER: &str = "directory";

/// Qualifier of a claim on the owner, group and mode that no other resource of the manifest
/// declares.
pub const PERMISSIONS_QUALIFIER: &str = "permissions";

/// Qualifier of a claim on every part of an object.
pub const ALL_PARTS_QUALIFIER: &str = "*";

/// Qualifier of an effect on any program, which may then run beside that of another resource.
pub const PARALLEL_QUALIFIER: &str = "parallel";

/// Qualifier of an effect on a program, beside whose resource no other is applied.
pub const EXCLUSIVE_QUALIFIER: &str = "exclusive";

/// Start of the qualifier of a claim on a named value in a file.
pub const VALUE_QUALIFIER_PREFIX: &str = "setting ";

impl Claim {
    /// Returns true if the domain belongs to a module, so that only the module understands the key.
    pub fn is_in_own_domain(&self) -> bool {
        self.domain.contains('/')
    }

    /// Returns the name of the value in a file that this claim is on, if any.
    pub fn value_name(&self) -> Option<&str> {
        self.qualifier.strip_prefix(VALUE_QUALIFIER_PREFIX)
    }

    /// Returns true if the claim overlaps those on all parts of the object.
    pub fn is_on_whole_object(&self) -> bool {
        self.qualifier == ALL_PARTS_QUALIFIER
            || (self.domain == PATH
                && matches!(self.qualifier.as_str(), "" | REST_QUALIFIER | DIRECTORY_QUALIFIER))
    }

    /// Returns true for a claim on a line, a setting or another part of a file.
    pub fn is_on_part_of_file(&self) -> bool {
        self.domain == PATH && !self.is_on_whole_object()
    }

    /// Returns true if resources of one manifest can hold both claims, although they overlap: one
    /// leaves the rest of a directory to others.
    pub fn can_coexist_with(&self, other: &Claim) -> bool {
        let leaves = |outer: &Claim, inner: &Claim| {
            let is_inside = is_beneath(&inner.key.0, &outer.key.0);
            let is_same = inner.key == outer.key;
            match outer.qualifier.as_str() {
                REST_QUALIFIER => {
                    is_inside
                        && (!inner.key.0.ends_with(b"/**")
                            || matches!(
                                inner.qualifier.as_str(),
                                REST_QUALIFIER | PERMISSIONS_QUALIFIER
                            ))
                }
                PERMISSIONS_QUALIFIER if is_same => {
                    !matches!(inner.qualifier.as_str(), "" | PERMISSIONS_QUALIFIER)
                }
                PERMISSIONS_QUALIFIER => is_inside,
                DIRECTORY_QUALIFIER => is_same && !inner.qualifier.is_empty(),
                // One aspect of a tree, such as an entry of its access lists.
                _ => outer.is_on_part_of_file() && is_inside && !is_same,
            }
        };
        self.domain == PATH && other.domain == PATH && (leaves(self, other) || leaves(other, self))
    }

    /// Returns true if one claim is on a whole object, and the other on a part of it. Resources of
    /// one manifest can hold both, if the first declares [no
    /// content](super::properties::Properties::contradiction).
    pub fn is_object_and_part(&self, other: &Claim) -> bool {
        let is_same_object = self.domain == PATH
            && other.domain == PATH
            && self.key == other.key
            && !self.key.0.ends_with(b"/**");
        is_same_object && self.qualifier.is_empty() != other.qualifier.is_empty()
    }

    /// Returns true if two owners cannot hold both claims: same domain, overlapping keys and
    /// overlapping qualifiers. A `path` key that ends in `/**` overlaps everything beneath that
    /// directory.
    pub fn overlaps(&self, other: &Claim) -> bool {
        let qualifiers = self.qualifier == other.qualifier
            || self.is_on_whole_object()
            || other.is_on_whole_object();
        self.domain == other.domain
            && qualifiers
            && keys_overlap(&self.domain, &self.key.0, &other.key.0)
    }

    /// Returns true if this claim includes `other`.
    pub fn covers(&self, other: &Claim) -> bool {
        let qualifier = self.qualifier == other.qualifier || self.is_on_whole_object();
        let key =
            self.key == other.key || (self.domain == PATH && is_beneath(&other.key.0, &self.key.0));
        self.domain == other.domain && qualifier && key
    }
}

fn keys_overlap(domain: &str, left: &[u8], right: &[u8]) -> bool {
    left == right || (domain == PATH && (is_beneath(left, right) || is_beneath(right, left)))
}

/// Returns true if `path` lies beneath `tree`, which has the form `DIR/**`. `path` may have that
/// form too.
fn is_beneath(path: &[u8], tree: &[u8]) -> bool {
    tree.strip_suffix(b"**")
        .is_some_and(|directory| directory.ends_with(b"/") && path.starts_with(directory))
}

/// An object that a resource may touch, with the actions on it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Effect {
    /// Kind of object, as in [`Claim`].
    pub domain: String,
    /// Object within the domain.
    pub key: Key,
    /// Allowed actions, sorted. For `path`: `make-directory`, `read`, `write`.
    #[serde(deserialize_with = "exact")]
    pub actions: Vec<String>,
    /// Restriction of the actions, for domains that support one.
    pub qualifier: Option<String>,
}

/// Ordering between two resources.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Edge {
    /// Resource that is applied first.
    pub prerequisite: ResourceId,
    /// Resource that is applied afterwards.
    pub dependent: ResourceId,
    pub reason: EdgeReason,
    /// Position that causes the edge: the entry of `require` or `before`, the attribute that
    /// reads, or the declaration whose module derived it.
    pub source: SourcePosition,
}

impl Edge {
    /// Returns all fields but `source`. They are unique among the edges of a catalog.
    pub fn key(&self) -> (&ResourceId, &ResourceId, &EdgeReason) {
        (&self.prerequisite, &self.dependent, &self.reason)
    }
}

/// Reason for the order of two resources.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum EdgeReason {
    /// `meta { require }`.
    Require,
    /// `meta { before }`.
    Before,
    /// `meta { subscribe }`: the dependent is refreshed when the prerequisite changes.
    Subscribe,
    /// `meta { notify }`: the same as `subscribe`, declared at the prerequisite.
    Notify,
    /// An attribute of the dependent reads the prerequisite.
    Reference,
    /// The module of a resource type derived it. The text is the module's explanation.
    Derived(String),
    /// The module of a resource type derived it: the dependent needs this shared action after the
    /// prerequisite changes.
    Action(String),
    /// The module of a resource type derived it: the same as `subscribe`.
    Refresh,
}

impl EdgeReason {
    /// Returns true if a module derived the edge. A node can then derive it again to check it.
    pub fn is_derived(&self) -> bool {
        match self {
            Self::Derived(_) | Self::Action(_) | Self::Refresh => true,
            Self::Require | Self::Before | Self::Subscribe | Self::Notify | Self::Reference => {
                false
            }
        }
    }

    /// Returns true if the dependent is refreshed when the prerequisite changes.
    pub fn is_subscription(&self) -> bool {
        matches!(self, Self::Subscribe | Self::Notify | Self::Refresh)
    }
}

/// Text for messages. Explanations from modules are escaped.
impl fmt::Display for EdgeReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Require => f.write_str("`require`"),
            Self::Before => f.write_str("`before`"),
            Self::Subscribe => f.write_str("`subscribe`"),
            Self::Notify => f.write_str("`notify`"),
            Self::Reference => f.write_str("reference"),
            Self::Refresh => f.write_str("refresh"),
            Self::Derived(words) => f.write_str(&escape(words)),
            Self::Action(key) => write!(f, "the action `{}` runs in between", escape(key)),
        }
    }
}

/// Position in a manifest.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SourcePosition {
    /// File path relative to the manifest's directory, separated by `/`.
    pub file: String,
    /// Line number, from 1.
    pub line: u32,
    /// Column in characters, from 1.
    pub column: u32,
}

impl From<&SourceSpan> for SourcePosition {
    fn from(span: &SourceSpan) -> Self {
        Self { file: span.file.to_string(), line: span.line, column: span.column }
    }
}

/// Formats as `site.hcl:8:3`, with an escaped file name.
impl fmt::Display for SourcePosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", escape(&self.file), self.line, self.column)
    }
}

impl Catalog {
    /// Returns true if this address lies in one of `skipped_roles`.
    pub fn is_in_skipped_role(&self, id: &ResourceId) -> bool {
        self.skipped_roles.iter().any(|role| id.is_in(role))
    }
}

/// Start of [`SourcePosition::file`] for a declaration in a built-in role.
pub const BUILTIN_ROLE_PREFIX: &str = "built-in:";

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(domain: &str, key: &str, qualifier: &str) -> Claim {
        Claim { domain: domain.into(), key: key.into(), qualifier: qualifier.into() }
    }

    #[test]
    fn state_debug_hides_values() {
        let semantics = Semantics {
            access: None,
            command_effect: None,
            may_end_login: false,
            capabilities: vec![],
            assets: vec![],
            sensitive: false,
            accepts_refresh: false,
            needs: Default::default(),
            timeout_ms: 1,
            prerequisites: vec![],
            programs: Vec::new(),
            uses: Vec::new(),
        };
        let compiled = CatalogState::Compiled {
            desired: CanonicalJson::new(&serde_json::json!({"content": "hush"})).unwrap(),
            semantics,
        };
        let literal: Expression =
            serde_json::from_value(serde_json::json!(["literal", "a:1:1+1", "hush"])).unwrap();
        let attributes = BTreeMap::from([("content".to_owned(), literal)]);
        let block =
            DeferredBlock { name: "part".into(), label: None, attributes: attributes.clone() };
        let deferred =
            CatalogState::Deferred { attributes, sources: BTreeMap::new(), blocks: vec![block] };
        let debug = format!("{compiled:?} {deferred:?}");
        assert!(
            !debug.contains("hush") && debug.contains("desired: CanonicalJson(18 bytes)"),
            "{debug}"
        );
    }

    #[test]
    fn claims_overlap_by_key_and_qualifier() {
        let file = claim("path", "/srv/x/a", "");
        assert!(file.overlaps(&file));
        assert!(file.overlaps(&claim("path", "/srv/x/**", "")));
        assert!(claim("path", "/srv/**", "").overlaps(&claim("path", "/srv/x/**", "")));
        assert!(!file.overlaps(&claim("path", "/srv/x", "")), "a directory is not what it holds");
        assert!(!claim("path", "/srv/x", "").overlaps(&claim("path", "/srv/x/**", "")));
        assert!(
            !claim("path", "/srv/x**", "").overlaps(&claim("path", "/srv/xy", "")),
            "a name that ends in `**` is no tree"
        );
        assert!(!file.overlaps(&claim("unit", "/srv/x/a", "")));
        assert!(claim("path", "/a", "*").overlaps(&claim("path", "/a", "mode")));
        assert!(!claim("path", "/a", "mode").overlaps(&claim("path", "/a", "content")));
    }

    #[test]
    fn rest_of_tree_leaves_room_for_objects() {
        let rest = claim("path", "/srv/**", REST_QUALIFIER);
        let object = claim("path", "/srv/a", "");
        assert!(
            rest.overlaps(&object)
                && rest.can_coexist_with(&object)
                && object.can_coexist_with(&rest)
        );
        assert!(
            rest.overlaps(&claim("path", "/srv/a", "line x")),
            "another manifest cannot change a part"
        );
        for other in [claim("path", "/srv/a/**", ""), claim("path", "/srv", "")] {
            assert!(!rest.can_coexist_with(&other), "{other:?}");
        }
        assert!(!claim("path", "/srv/**", "").can_coexist_with(&object));
    }

    #[test]
    fn claim_covers_itself_and_subtree() {
        let tree = claim("path", "/srv/**", "*");
        for part in [&tree, &claim("path", "/srv/a", "mode"), &claim("path", "/srv/a/**", "")] {
            assert!(tree.covers(part), "{part:?}");
        }
        for other in
            [claim("path", "/srv", ""), claim("path", "/**", ""), claim("unit", "/srv/a", "")]
        {
            assert!(!tree.covers(&other), "{other:?}");
        }
        assert!(!claim("path", "/srv/a", "mode").covers(&claim("path", "/srv/a", "")));
        assert!(!claim("path", "/srv/a", "mode").covers(&claim("path", "/srv/a", "*")));
    }
}
