//! Parses and evaluates manifests.
//!
//! [`read()`] parses the text into declarations and collects errors without evaluating.
//! [`Evaluation`] then evaluates attributes on demand. A part with an error becomes a hole: the
//! rest is still checked, and the hole causes no further messages.
//!
//! Nothing here depends on resource types. Their modules define the attributes when a manifest is
//! compiled.

mod ansible;
mod builtin_roles;
mod evaluation;
mod files;
mod git;
mod group_order;
mod groups;
mod health;
mod hosts;
mod inputs;
mod json_hosts;
mod locked_module;
mod read;
pub(crate) mod reader;
mod resource;
mod roles;
mod rollouts;
mod types;
mod variable_files;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

pub use ansible::hosts_of_inventory;
pub use builtin_roles::BuiltinRole;
pub use evaluation::{
    Evaluation, EvaluationStack, ExportReadError, ExportedValue, Exports, RoleArgument,
};
pub(crate) use files::split_sibling;
pub use files::{FileError, Files, MAX_FILE_BYTES, ManifestDirectory, NoFiles};
pub(crate) use files::{GIT_DIRECTORY, is_file_of_git};
pub use git::{COPIES_DIRECTORY, LOCK_FILE, Lock, Locked, Repository, digest};
pub use groups::{VariableLayer, VariableOrigin};
pub use hosts::{Host, Inventory, SelectorError, read_hosts, read_inventory};
pub use inputs::{OtherFacts, OtherHosts, VariableInputs};
pub use json_hosts::hosts_of_json;
pub use locked_module::{LockedModule, MODULES_DIRECTORY};
pub use read::{names_in, read, read_texts, read_with_hosts};
pub use roles::{SOURCE_ATTRIBUTE, add_roles, repositories, texts_of};
pub use rollouts::{HostStep, RolloutBlock, StepPhase, StepSettings};
use runtime_language::diagnostic::Diagnostic;
use runtime_language::names::DeclaredNames;
use runtime_language::source::SourceTexts;
use runtime_language::value::{Marks, Value, ValueData};
use runtime_model::attribute_path::AttributePath;
use runtime_model::catalog::Removed;
use runtime_model::expression::{Expression, SourceSpan};
use runtime_model::health::Health;
use runtime_model::ids::{OwnerName, ProviderName, ResourceId, TypeName};
pub use types::{TypeMismatch, VariableType};
pub use variable_files::{HiddenNames, VariableFile, read_variables};

/// Hint for a fact that must be known when the manifest is compiled.
pub const TARGET_HINT: &str = "save the facts on the node with `runtime facts > FACTS.json`, and compile with `--target FACTS.json`";

/// A parsed manifest. Parts with errors are holes.
#[derive(Debug, Clone)]
pub struct Manifest {
    /// Errors found so far. A manifest with errors is rejected once all checks have run.
    pub errors: Vec<Diagnostic>,
    /// Name of the manifest, which owns the objects that its bundles manage.
    pub name: OwnerName,
    /// True if `name` is only the default.
    pub is_nameless: bool,
    /// Release number that the author increases, or 0 if not set.
    pub serial: u64,
    /// Nodes that the manifest is for, as free text by the author.
    pub audience: Vec<String>,
    /// Systems that it supports, such as `debian-13`. Empty for all.
    pub systems: Vec<String>,
    /// Systems on which all roles may run, although they do not list them.
    pub untested_systems: Vec<String>,
    /// Default of `removed` for the resources.
    pub removed: Removed,
    /// True if the block `manifest` says `removed = "keep"`.
    pub orders_keep: bool,
    /// `variable` blocks by name.
    pub variables: BTreeMap<String, ManifestVariable>,
    /// Members of `locals` blocks.
    pub locals: BTreeMap<String, Expression>,
    /// `resource` blocks in the order of the text. An [`Evaluation`] replaces those with
    /// `for_each` by their instances.
    pub resources: Vec<Declaration>,
    /// `resource` blocks with `for_each`, once an `Evaluation` has replaced them by their
    /// instances.
    pub groups: Vec<Declaration>,
    /// `role` blocks. An [`Evaluation`] adds the resources of each role to `resources`.
    pub roles: Vec<Declaration>,
    /// `configuration` blocks, by their type. The resources of that type have them as a child block.
    pub configurations: Vec<(TypeName, ManifestBlock)>,
    /// `module` blocks.
    pub modules: Vec<ModuleBlock>,
    /// `rollout` blocks, after those of the inventory.
    pub rollouts: Vec<RolloutBlock>,
    /// Content of the roles that the manifest and its roles use, by directory.
    pub bodies: BTreeMap<String, Arc<Manifest>>,
    /// Variables of roles, by the name of the local with their value.
    pub(super) parameters: BTreeMap<String, ManifestVariable>,
    /// Index of each resource in `resources`.
    indices: HashMap<ResourceId, usize>,
    /// Texts that source positions refer to.
    pub sources: SourceTexts,
    /// Names that expressions can refer to.
    pub names: DeclaredNames,
}

impl Manifest {
    /// Returns the declaration of a resource.
    pub fn resource(&self, id: &ResourceId) -> Option<&Declaration> {
        self.indices.get(id).map(|index| &self.resources[*index])
    }

    /// Returns the manifest itself, and then the content of each role.
    pub fn with_roles(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(self.bodies.values().map(AsRef::as_ref))
    }

    /// Returns true if the manifest or one of its roles reads `facts`. Templates cannot read them.
    pub fn reads_facts(&self) -> bool {
        self.with_roles().any(|part| part.names.reads_facts.get().is_some())
    }

    /// Returns true if the manifest or one of its roles needs the inventory.
    pub fn reads_hosts(&self) -> bool {
        self.with_roles().any(|part| {
            part.names.reads_hosts.get().is_some()
                || part.roles.iter().any(|role| role.attributes.contains_key(roles::ON_ATTRIBUTE))
        })
    }

    /// Returns the types of all resources, including those of roles.
    pub fn types(&self) -> BTreeSet<&TypeName> {
        self.with_roles()
            .flat_map(|manifest| manifest.resources.iter().chain(&manifest.groups))
            .map(|one| &one.id.type_name)
            .collect()
    }
}

/// A `module` block.
#[derive(Debug, Clone)]
pub struct ModuleBlock {
    /// Resource type, or `TYPE_PROVIDER`.
    pub name: TypeName,
    /// Position of the header.
    pub span: SourceSpan,
    /// `None` if its error is reported.
    pub source: Option<(ModuleSource, SourceSpan)>,
    /// Key that must have signed the module.
    pub signer: Option<runtime_signing::PublicKey>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ModuleSource {
    /// As it is written.
    Path(String),
    Registry(runtime_distribution::Reference),
}

/// A `variable` block. Debug output does not show the default value.
#[derive(Debug, Clone)]
pub struct ManifestVariable {
    pub type_: VariableType,
    /// True if the variable has a default. Its expression is the local `var.NAME`.
    pub has_default: bool,
    /// True if the default is null. Only then is null a value of any type.
    pub is_nullable: bool,
    /// True if values derived from it must not be shown.
    pub sensitive: bool,
    pub description: Option<String>,
    /// Position of the declaration.
    pub span: SourceSpan,
    /// True if the declaration has an error. The variable then has no value and causes no further
    /// messages.
    pub has_errors: bool,
}

impl ManifestVariable {
    /// Returns the value that the variable has if it is given `value`: with defaults and marks.
    fn accept(&self, value: Value) -> Result<Value, String> {
        let value =
            if self.sensitive { value.marked(&Marks::sensitive_at(&self.span)) } else { value };
        if self.is_nullable && *value.data() == ValueData::Null {
            return Ok(value);
        }
        self.type_.check(&value).map_err(|error| error.to_string())?;
        Ok(self.type_.fill_defaults(&value)?)
    }
}

/// A `resource` block.
#[derive(Debug, Clone, PartialEq)]
pub struct Declaration {
    pub id: ResourceId,
    /// Position of the header.
    pub span: SourceSpan,
    /// Position of the resource type, for messages.
    pub type_span: SourceSpan,
    pub repetition: Repetition,
    /// Attributes by the name in the text, which may be an alias.
    pub attributes: Arc<AttributeMap>,
    /// Child blocks, in the order of the text.
    pub blocks: Arc<Vec<ManifestBlock>>,
    pub meta: MetaBlock,
}

/// Number of resources that a block declares.
#[derive(Debug, Clone, PartialEq)]
pub enum Repetition {
    /// One resource.
    Single,
    /// `for_each`: one resource for each member of this value.
    Group(Expression),
    /// An instance of a resource with `for_each`.
    Instance {
        /// `each.key`.
        key: String,
        /// `each.value`. Parts of it may be evaluated later, if they read other resources.
        value: Value,
    },
}

/// A child block of a resource.
#[derive(Debug, Clone, PartialEq)]
pub struct ManifestBlock {
    /// Name as written in the text.
    pub name: String,
    /// Labels with their positions.
    pub labels: Vec<(String, SourceSpan)>,
    /// Position of the header.
    pub span: SourceSpan,
    /// `for_each`: one block for each member of this value. An [`Evaluation`] replaces the block by
    /// these, each with its key as label.
    pub for_each: Option<Expression>,
    /// Attributes by the name in the text, which may be an alias.
    pub attributes: AttributeMap,
    /// True for the copy of a block that all resources of the type share.
    pub is_shared: bool,
}

/// Part of a declaration that holds attributes.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
pub enum DeclarationPart {
    /// The resource itself.
    Own,
    /// A child block, by its index in `Declaration::blocks`.
    Block(usize),
}

impl Declaration {
    /// Returns the attributes of a part, by the name in the text.
    pub fn attributes_of(&self, part: DeclarationPart) -> Option<&AttributeMap> {
        match part {
            DeclarationPart::Own => Some(&self.attributes),
            DeclarationPart::Block(index) => self.blocks.get(index).map(|block| &block.attributes),
        }
    }

    /// Returns the position of a part's header.
    pub fn span_of(&self, part: DeclarationPart) -> &SourceSpan {
        match part {
            DeclarationPart::Own => &self.span,
            DeclarationPart::Block(index) => {
                self.blocks.get(index).map_or(&self.span, |block| &block.span)
            }
        }
    }

    /// Returns the child blocks with this name.
    pub fn blocks_named<'d>(
        &'d self,
        name: &'d str,
    ) -> impl Iterator<Item = (DeclarationPart, &'d ManifestBlock)> {
        self.blocks
            .iter()
            .enumerate()
            .filter(move |(_, block)| block.name == name)
            .map(|(index, block)| (DeclarationPart::Block(index), block))
    }

    /// Returns the path of an attribute.
    pub fn path(&self, part: DeclarationPart, name: &str) -> AttributePath {
        let block = match part {
            DeclarationPart::Own => None,
            DeclarationPart::Block(index) => self.blocks.get(index).map(|block| {
                let earlier =
                    self.blocks[..index].iter().filter(|other| other.name == block.name).count();
                (block.name.clone(), earlier)
            }),
        };
        AttributePath { block, name: Some(name.to_owned()) }
    }

    /// Returns true if a child block has `for_each`.
    pub fn repeats_blocks(&self) -> bool {
        self.blocks.iter().any(|block| block.for_each.is_some())
    }

    /// Returns the part that `path` refers to, if it exists.
    pub fn part(&self, path: &AttributePath) -> Option<DeclarationPart> {
        match &path.block {
            None => Some(DeclarationPart::Own),
            Some((name, index)) => self.blocks_named(name).nth(*index).map(|(part, _)| part),
        }
    }
}

/// Attributes by name. They are boxed because even the smallest map reserves space for eleven.
pub type AttributeMap = BTreeMap<String, Box<ManifestAttribute>>;

/// An attribute of a resource.
#[derive(Debug, Clone, PartialEq)]
pub struct ManifestAttribute {
    /// Position of the name.
    pub name_span: SourceSpan,
    pub value: Expression,
}

/// Content of a `meta` block.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct MetaBlock {
    /// Resources that must be applied before this one.
    pub require: Vec<(ResourceId, SourceSpan)>,
    /// Resources that must be applied after this one.
    pub before: Vec<(ResourceId, SourceSpan)>,
    /// Resources whose change refreshes this one.
    pub subscribe: Vec<(ResourceId, SourceSpan)>,
    /// Resources that a change of this one refreshes.
    pub notify: Vec<(ResourceId, SourceSpan)>,
    /// Like `notify`, for the resources of a role: those without refreshes are only applied later.
    pub notify_role: Vec<(ResourceId, SourceSpan)>,
    /// Like `subscribe`, if the `role` block of the resource contains it.
    pub subscribe_role: Vec<(ResourceId, SourceSpan)>,
    /// Expressions in the four lists above. An [`Evaluation`] adds their results to the lists.
    pub computed: Arc<Vec<(Relation, Expression)>>,
    /// Deadline of one attempt, in milliseconds.
    pub timeout_ms: Option<u64>,
    /// Conditions under which the resource is managed.
    pub control: Option<Arc<Gate>>,
    /// Provider that replaces the node's selection.
    pub provider: Option<(ProviderName, SourceSpan)>,
    /// Health checks to run after the resource was applied, each with the expression for its command.
    pub health: Vec<(Health, Expression)>,
    /// False if no run may replace the object.
    pub replace: Option<bool>,
    /// True if an object that no run has created counts as created.
    pub adopt: Option<bool>,
    /// True if a change takes effect only after a reboot.
    pub reboot: Option<bool>,
    /// What the resource needs of a real machine.
    pub needs: BTreeSet<runtime_model::rehearsal::Facility>,
    pub tags: BTreeSet<String>,
    /// Fate of the object once the resource is no longer declared. `None` uses the value of the
    /// manifest.
    pub removed: Option<Removed>,
}

impl MetaBlock {
    /// Returns the list of a relation.
    fn related(&mut self, relation: Relation) -> &mut Vec<(ResourceId, SourceSpan)> {
        match relation {
            Relation::Require => &mut self.require,
            Relation::Before => &mut self.before,
            Relation::Subscribe => &mut self.subscribe,
            Relation::Notify => &mut self.notify,
        }
    }
}

/// Relation to other resources in a `meta` block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relation {
    Require,
    Before,
    Subscribe,
    Notify,
}

impl Relation {
    const ALL: [Self; 4] = [Self::Require, Self::Before, Self::Subscribe, Self::Notify];

    fn as_str(self) -> &'static str {
        match self {
            Self::Require => "require",
            Self::Before => "before",
            Self::Subscribe => "subscribe",
            Self::Notify => "notify",
        }
    }

    /// Returns the error for an item that is not an address.
    fn not_an_address_error(self, span: &SourceSpan) -> Diagnostic {
        let name = self.as_str();
        Diagnostic::error(span, format!("`{name}` accepts only addresses of resources"))
            .label("not an address")
            .hint(format!("write `{name} = [TYPE.NAME]`, without quotes"))
    }
}

/// A `control` block, unevaluated.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Gate {
    /// The resource is managed only if this is true.
    pub if_: Option<Expression>,
    /// The resource is managed only if this is false.
    pub unless: Option<Expression>,
}
