//! Parses a manifest of one or several files. A first pass collects the names that blocks declare,
//! a second one parses their content.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::Range;
use std::sync::Arc;

use hcl_edit::Span;
use hcl_edit::structure::{Attribute, Block, BlockLabel, Body, Structure};
use runtime_engine::map_on_large_stacks;
use runtime_language::blocks::{AllowedNames, BlockContent, BlockReader};
use runtime_language::diagnostic::{Diagnostic, Diagnostics};
use runtime_language::names::{DeclaredNames, RESERVED, output, parameter};
use runtime_language::source::{SourceText, SourceTexts};
use runtime_language::{Lowering, parse, suggest};
use runtime_model::catalog::{Removed, configuration_id};
use runtime_model::description::CONFIGURATION_BLOCK;
use runtime_model::expression::{Expression, ExpressionKind, SourceSpan};
use runtime_model::ids::{NameError, OwnerName, ResourceId, ResourceName, TypeName};
use runtime_model::instance_key::FOR_EACH;
use serde_json::{Map, Value as Json, json};

use super::health::HEALTH_NAMES;
use super::reader::ManifestReader;
use super::resource::{CONTROL_NAMES, META_NAMES};
use super::rollouts::{ROLLOUT_BLOCK, ROLLOUT_NAMES, STEP_NAMES};
use super::{
    Declaration, Host, Manifest, ManifestBlock, ManifestVariable, ModuleBlock, SOURCE_ATTRIBUTE,
    VariableType,
};

/// `query "NAME"` is short for `resource "query" "NAME"`.
const QUERY_BLOCK: &str = "query";

const TOP_LEVEL_NAMES: AllowedNames = AllowedNames {
    block: "a manifest",
    attributes: &[],
    blocks: &[
        "manifest",
        "variable",
        "locals",
        "resource",
        QUERY_BLOCK,
        "role",
        "module",
        "output",
        ROLLOUT_BLOCK,
        CONFIGURATION_BLOCK,
    ],
    later: &[],
};

const MANIFEST_NAMES: AllowedNames = AllowedNames {
    block: "a `manifest` block",
    attributes: &["name", "serial", "audience", "systems", "untested_systems", "removed"],
    blocks: &[],
    later: &[],
};

const VARIABLE_NAMES: AllowedNames = AllowedNames {
    block: "a `variable` block",
    attributes: &["type", "default", "sensitive", "description"],
    blocks: &["validation"],
    later: &["nullable"],
};

const VALIDATION_NAMES: AllowedNames = AllowedNames {
    block: "a `validation` block",
    attributes: &["condition", "error_message"],
    blocks: &[],
    later: &[],
};

const PRECONDITION_NAMES: AllowedNames =
    AllowedNames { block: "a `precondition` block", ..VALIDATION_NAMES };

const MODULE_NAMES: AllowedNames = AllowedNames {
    block: "a `module` block",
    attributes: &[SOURCE_ATTRIBUTE, "signer"],
    blocks: &[],
    later: &[],
};

const OUTPUT_NAMES: AllowedNames = AllowedNames {
    block: "an `output` block",
    attributes: &["value", "description"],
    blocks: &[],
    later: &["sensitive"],
};

/// Returns the names of all attributes and blocks in a kind of block that is the same for all
/// resource types. The empty name stands for the manifest itself.
pub fn names_in(block: &str) -> Option<impl Iterator<Item = &'static str>> {
    let allowed = match block {
        "" => &TOP_LEVEL_NAMES,
        "manifest" => &MANIFEST_NAMES,
        "variable" => &VARIABLE_NAMES,
        "validation" | "precondition" => &VALIDATION_NAMES,
        "module" => &MODULE_NAMES,
        "output" => &OUTPUT_NAMES,
        "meta" => &META_NAMES,
        "control" => &CONTROL_NAMES,
        "health" => &HEALTH_NAMES,
        ROLLOUT_BLOCK => &ROLLOUT_NAMES,
        "before" | "after" => &STEP_NAMES,
        _ => return None,
    };
    Some(allowed.attributes.iter().chain(allowed.blocks).copied())
}

/// A block or attribute with the text that contains it.
type WithSource<'s, T> = (&'s SourceText, &'s T);

/// A file, or a piece of a large one.
struct ParsedText {
    source: Arc<SourceText>,
    body: Body,
    /// True if `resource` blocks have only what the first pass needs. The second pass parses the
    /// text again, which is faster than filling the memory with all syntax trees.
    is_outline: bool,
}

impl ParsedText {
    /// Returns `None` for a small text, and after a syntax error.
    fn in_pieces(source: &Arc<SourceText>) -> Option<Vec<Self>> {
        let outline = |piece: SourceText| {
            let mut body = parse::body(&piece)?;
            for block in body.get_blocks_mut("resource") {
                if !block.body.has_attribute(FOR_EACH) {
                    block.body = Body::new();
                }
            }
            Ok::<_, Box<Diagnostic>>(Self { source: Arc::new(piece), body, is_outline: true })
        };
        let pieces = parse::pieces(source);
        if pieces.is_empty() { None } else { map_on_large_stacks(pieces, outline).ok() }
    }

    /// Parses the content of `blocks`, which are in this text. Also returns the errors.
    fn declarations(
        &self,
        blocks: &[(ResourceId, WithSource<'_, Block>)],
        names: &DeclaredNames,
    ) -> (Vec<Declaration>, Vec<Diagnostic>) {
        let whole =
            self.is_outline.then(|| parse::body(&self.source).expect("it was parsed before"));
        let mut whole = whole.as_ref().unwrap_or(&self.body).blocks();
        let mut reader = ManifestReader(BlockReader { source: &self.source, errors: Vec::new() });
        let declare = |(id, (_, outline)): &(ResourceId, WithSource<'_, Block>)| {
            let block = whole.find(|block| block.span() == outline.span());
            reader.resource(block.expect("the blocks are in order"), id.clone(), names)
        };
        (blocks.iter().map(declare).collect(), reader.0.errors)
    }
}

/// Blocks of a manifest by type.
#[derive(Default)]
struct TopLevelBlocks<'s> {
    manifest: Option<WithSource<'s, Block>>,
    variables: BTreeMap<String, WithSource<'s, Block>>,
    locals: BTreeMap<String, WithSource<'s, Attribute>>,
    outputs: BTreeMap<String, WithSource<'s, Block>>,
    configurations: BTreeMap<TypeName, WithSource<'s, Block>>,
    resources: Vec<(ResourceId, WithSource<'s, Block>)>,
    /// Each text, with the indices of its blocks in `resources`.
    texts: Vec<(&'s ParsedText, Range<usize>)>,
    /// Blocks `role`, with addresses such as `role.web`.
    roles: Vec<(ResourceId, WithSource<'s, Block>)>,
    modules: Vec<ModuleBlock>,
    rollouts: Vec<WithSource<'s, Block>>,
}

/// Parses the text of a manifest without hosts. See [`read_with_hosts`].
///
/// # Errors
/// For a syntax error, after which nothing can be checked.
pub fn read(file: &str, text: String) -> Result<Manifest, Diagnostics> {
    read_with_hosts(file, text, &[])
}

/// Parses the text of a manifest, which can read `hosts`. `file` is its name for messages. The
/// manifest's own name defaults to the file name without extensions.
///
/// All other errors are in [`Manifest::errors`], so that the rest can still be checked.
///
/// # Errors
/// For a syntax error, after which nothing can be checked.
pub fn read_with_hosts(file: &str, text: String, hosts: &[Host]) -> Result<Manifest, Diagnostics> {
    read_texts(file, vec![(file.to_owned(), text)], hosts)
}

/// Parses a manifest of several files, given as names and texts. `name` is the default of its own
/// name, such as the name of the directory.
///
/// # Errors
/// For a syntax error, after which nothing can be checked.
pub fn read_texts(
    name: &str,
    texts: Vec<(String, String)>,
    hosts: &[Host],
) -> Result<Manifest, Diagnostics> {
    read_with_names(name, texts, DeclaredNames::default(), hosts)
}

/// Parses a role. `hosts` is what the top manifest can read about them, and `None` for a role from
/// git.
pub(super) fn read_role(
    texts: Vec<(String, String)>,
    hosts: Option<&Map<String, Json>>,
) -> Result<Manifest, Diagnostics> {
    let names = DeclaredNames {
        hosts: hosts.cloned().unwrap_or_default(),
        is_from_git: hosts.is_none(),
        ..DeclaredNames::default()
    };
    read_with_names("role", texts, names, &[])
}

fn read_with_names(
    name: &str,
    texts: Vec<(String, String)>,
    mut names: DeclaredNames,
    hosts: &[Host],
) -> Result<Manifest, Diagnostics> {
    let texts: Vec<Arc<SourceText>> =
        texts.into_iter().map(|(file, text)| Arc::new(SourceText::new(&file, text))).collect();
    let mut parsed = Vec::new();
    let mut sources = SourceTexts::default();
    for source in &texts {
        sources.add(Arc::clone(source));
        match ParsedText::in_pieces(source) {
            Some(pieces) => parsed.extend(pieces),
            None => {
                let (body, _) = parse::file(source)?;
                parsed.push(ParsedText { source: Arc::clone(source), body, is_outline: false });
            }
        }
    }
    let empty = SourceText::new(name, String::new());
    let mut reader = ManifestReader(BlockReader {
        source: texts.first().map_or(&empty, AsRef::as_ref),
        errors: Vec::new(),
    });
    let mut blocks = TopLevelBlocks::default();
    for text in &parsed {
        reader.source = &text.source;
        let first = blocks.resources.len();
        text.body
            .iter()
            .for_each(|structure| reader.collect_block(structure, &mut blocks, &mut names));
        blocks.texts.push((text, first..blocks.resources.len()));
    }
    let mut manifest = reader.parse_blocks(name, &blocks, names, sources, hosts);
    manifest.errors = reader.0.errors;
    Ok(manifest)
}

/// Returns what a manifest can read about a host. That excludes values of sensitive variables, and
/// of those that only other manifests declare.
pub(super) fn visible_host_entry(
    host: &Host,
    declared: &BTreeMap<String, ManifestVariable>,
) -> Json {
    let is_readable = |name: &str| declared.get(name).is_some_and(|variable| !variable.sensitive);
    let variables: Map<String, Json> = host
        .variables
        .iter()
        .filter(|(name, value)| is_readable(name) && !value.marks().is_sensitive())
        .map(|(name, value)| (name.clone(), value.json().unwrap_or_default()))
        .collect();
    json!({ "address": host.network_address(), "labels": host.labels, "variables": variables })
}

impl<'s> ManifestReader<'s> {
    /// Sorts a block by type, and collects the names that it declares.
    fn collect_block(
        &mut self,
        structure: &'s Structure,
        blocks: &mut TopLevelBlocks<'s>,
        names: &mut DeclaredNames,
    ) {
        match structure {
            Structure::Attribute(attribute) => {
                let span = self.span(attribute.key.span());
                self.unknown(&span, attribute.key.as_str(), "attribute", &TOP_LEVEL_NAMES);
            }
            Structure::Block(block) => match block.ident.as_str() {
                "manifest" => match blocks.manifest.replace((self.source, block)) {
                    None => {
                        self.labels::<0>(block);
                    }
                    Some(first) => {
                        self.report_duplicate(block, first, "duplicate `manifest` block")
                    }
                },
                "variable" => self.collect_variable(block, blocks, names),
                "locals" => self.collect_locals(block, blocks, names),
                "resource" => {
                    if let Some([type_label, name]) = self.labels::<2>(block) {
                        self.collect_resource(
                            block,
                            (type_label.as_str(), self.span(type_label.span())),
                            name,
                            blocks,
                            names,
                        );
                    }
                }
                QUERY_BLOCK => {
                    if let Some([name]) = self.labels::<1>(block) {
                        self.collect_resource(
                            block,
                            (QUERY_BLOCK, self.header(block)),
                            name,
                            blocks,
                            names,
                        );
                    }
                }
                "role" => self.collect_role(block, blocks, names),
                "module" => blocks.modules.extend(self.module_block(block)),
                ROLLOUT_BLOCK => blocks.rollouts.push((self.source, block)),
                "output" => self.collect_output(block, blocks),
                CONFIGURATION_BLOCK => self.collect_configuration(block, blocks),
                name => {
                    let span = self.header(block);
                    self.unknown(&span, name, "block", &TOP_LEVEL_NAMES);
                    let is_resource = block.labels.len() == 1
                        && name != "provider"
                        && suggest::closest(
                            name,
                            TOP_LEVEL_NAMES.blocks.iter().chain(TOP_LEVEL_NAMES.later).copied(),
                        )
                        .is_none();
                    if let Some(error) = self.errors.last_mut()
                        && is_resource
                    {
                        error.hint = Some(format!(
                            "a resource is written as `resource \"{name}\" \"NAME\" {{ … }}`"
                        ));
                    }
                }
            },
        }
    }

    fn report_duplicate(
        &mut self,
        second: &Block,
        (source, first): WithSource<'_, Block>,
        summary: &str,
    ) {
        let second = self.header(second);
        let first = BlockReader { source, errors: Vec::new() }.header(first);
        self.errors.push(Diagnostic::error(&second, summary).related(&first, "first defined here"));
    }

    fn collect_variable(
        &mut self,
        block: &'s Block,
        blocks: &mut TopLevelBlocks<'s>,
        names: &mut DeclaredNames,
    ) {
        let Some([label]) = self.labels::<1>(block) else { return };
        let name = label.as_str();
        if !self.check_label(label, "variable") {
            return;
        }
        names.variables.insert(name.to_owned());
        if let Some(first) = blocks.variables.insert(name.to_owned(), (self.source, block)) {
            self.report_duplicate(block, first, &format!("duplicate variable `{name}`"));
        }
    }

    /// Checks the label of a variable, an output or a role.
    fn check_label(&mut self, label: &BlockLabel, kind: &str) -> bool {
        let is_valid = is_identifier(label.as_str());
        if !is_valid {
            let span = self.span(label.span());
            let error =
                self.error(&span, format!("`{}` is not a valid {kind} name", label.as_str()));
            let hint = match kind {
                "role" if label.as_str().contains('.') => {
                    "roles from Ansible Galaxy do not work here; `runtime role list` shows the built-in roles"
                }
                _ => "use letters, digits, `_` and `-`, starting with a letter or `_`",
            };
            error.hint = Some(hint.to_owned());
        }
        is_valid
    }

    fn collect_output(&mut self, block: &'s Block, blocks: &mut TopLevelBlocks<'s>) {
        let Some([label]) = self.labels::<1>(block) else { return };
        let name = label.as_str();
        if self.check_label(label, "output")
            && let Some(first) = blocks.outputs.insert(name.to_owned(), (self.source, block))
        {
            self.report_duplicate(block, first, &format!("duplicate output `{name}`"));
        }
    }

    fn collect_role(
        &mut self,
        block: &'s Block,
        blocks: &mut TopLevelBlocks<'s>,
        names: &mut DeclaredNames,
    ) {
        let Some([label]) = self.labels::<1>(block) else { return };
        let id =
            ResourceId::of_role(label.as_str()).ok().filter(|_| self.check_label(label, "role"));
        let Some(id) = id else { return };
        if names.roles.insert(label.as_str().to_owned()) {
            if block.body.has_attribute(FOR_EACH) {
                names.groups.insert(id.clone());
            }
            blocks.roles.push((id, (self.source, block)));
        } else if let Some((_, first)) = blocks.roles.iter().find(|(earlier, _)| *earlier == id) {
            self.report_duplicate(block, *first, &format!("duplicate role `{}`", label.as_str()));
        }
    }

    fn module_block(&mut self, block: &Block) -> Option<ModuleBlock> {
        let [label] = self.labels::<1>(block)?;
        let span = self.header(block);
        let name = match label.as_str().parse::<TypeName>() {
            Ok(name) => name,
            Err(error) => {
                self.error(&span, error.to_string());
                return None;
            }
        };
        let found = self.content(&block.body, &MODULE_NAMES);
        let hint = format!("write `source = \"./{name}.wasm\"`");
        if !found.attributes.contains_key(SOURCE_ATTRIBUTE) {
            let error = Diagnostic::error(&span, format!("the module `{name}` has no `source`"));
            let role = format!(
                "to reuse a part of a manifest, write `role \"{name}\"`; for a resource type, {hint}"
            );
            self.errors.push(error.hint(role));
        }
        let source = self.text(&found, SOURCE_ATTRIBUTE).and_then(|(text, span)| {
            let source = match text.split_once(':') {
                _ if text.starts_with("./") || text.starts_with("../") => {
                    Ok(super::ModuleSource::Path(text))
                }
                Some(("oci" | "oci+http", _)) => text.parse().map(super::ModuleSource::Registry),
                _ => Err(format!("{hint}, or `oci://REGISTRY/REPOSITORY:TAG`")),
            };
            let invalid = |hint| {
                Diagnostic::error(&span, format!("the module `{name}` has an invalid `source`"))
                    .hint(hint)
            };
            Some((source.map_err(|hint| self.errors.push(invalid(hint))).ok()?, span))
        });
        let signer =
            self.constant_as(&found, "signer", "a public key, which starts with `RW`", |value| {
                value.as_str()?.parse().ok()
            });
        let source =
            if signer.is_some() == found.attributes.contains_key("signer") { source } else { None };
        Some(ModuleBlock { name, span, source, signer: signer.map(|(key, _)| key) })
    }

    fn collect_locals(
        &mut self,
        block: &'s Block,
        blocks: &mut TopLevelBlocks<'s>,
        names: &mut DeclaredNames,
    ) {
        self.labels::<0>(block);
        for structure in block.body.iter() {
            match structure {
                Structure::Attribute(attribute) => {
                    let name = attribute.key.as_str();
                    names.locals.insert(name.to_owned());
                    if let Some(first) =
                        blocks.locals.insert(name.to_owned(), (self.source, attribute))
                    {
                        let first = first.0.span(first.1.key.span().unwrap_or(0..0));
                        let second = self.span(attribute.key.span());
                        let error = Diagnostic::error(&second, format!("duplicate local `{name}`"));
                        self.errors.push(error.related(&first, "first defined here"));
                    }
                }
                Structure::Block(inner) => {
                    let span = self.header(inner);
                    let name = inner.ident.as_str();
                    let error =
                        self.error(&span, format!("unknown block `{name}` in a `locals` block"));
                    error.hint =
                        Some(format!("to set a local to an object, write `{name} = {{ … }}`"));
                }
            }
        }
    }

    fn collect_configuration(&mut self, block: &'s Block, blocks: &mut TopLevelBlocks<'s>) {
        let Some([label]) = self.labels::<1>(block) else { return };
        match label.as_str().parse() {
            Ok(type_name) => {
                if let Some(first) = blocks.configurations.insert(type_name, (self.source, block)) {
                    self.report_duplicate(
                        block,
                        first,
                        &format!("duplicate configuration of `{}`", label.as_str()),
                    );
                }
            }
            Err(error) => {
                let span = self.span(label.span());
                self.error(&span, error.to_string());
            }
        }
    }

    fn collect_resource(
        &mut self,
        block: &'s Block,
        (type_label, type_span): (&str, SourceSpan),
        name_label: &BlockLabel,
        blocks: &mut TopLevelBlocks<'s>,
        names: &mut DeclaredNames,
    ) {
        let name_span = self.span(name_label.span());
        let type_name: Result<TypeName, _> = type_label.parse();
        let name: Result<ResourceName, _> = name_label.as_str().parse();
        if RESERVED.contains(&type_label) {
            self.error(
                &type_span,
                format!("`{}` is reserved and cannot be a resource type", type_label),
            );
            names.invalid_resources.insert((type_label.to_owned(), name_label.as_str().to_owned()));
            return;
        }
        if let Err(error) = &type_name {
            self.error(&type_span, error.to_string()).hint = crate::advice_for_type(type_label);
        }
        match &name {
            Err(error) => {
                self.error(&name_span, error.to_string());
            }
            Ok(name) if name.is_instance() => {
                let error =
                    self.error(&name_span, "the name of a `resource` block cannot have a key");
                error.hint = Some("write `for_each = [KEY]` in the block".to_owned());
            }
            Ok(name) if name.is_in_role() => {
                self.error(
                    &name_span,
                    format!("the name `{name}` of a `resource` block cannot contain `/`"),
                );
            }
            Ok(_) => {}
        }
        let is_plain = |name: &ResourceName| !name.is_instance() && !name.is_in_role();
        let (Ok(type_name), Some(name)) = (type_name, name.ok().filter(is_plain)) else {
            names.invalid_resources.insert((type_label.to_owned(), name_label.as_str().to_owned()));
            return;
        };
        let id = ResourceId { type_name, name };
        let of_type = names.resources.entry(id.type_name.to_string()).or_default();
        if of_type.insert(id.name.to_string()) {
            if block.body.has_attribute(FOR_EACH) {
                names.groups.insert(id.clone());
            }
            blocks.resources.push((id, (self.source, block)));
        } else if let Some((_, first)) = blocks.resources.iter().find(|(earlier, _)| *earlier == id)
        {
            self.report_duplicate(block, *first, &format!("duplicate resource `{id}`"));
        }
    }

    /// Parses the content of all blocks, once all names are known.
    fn parse_blocks(
        &mut self,
        file: &str,
        blocks: &TopLevelBlocks<'s>,
        mut names: DeclaredNames,
        sources: SourceTexts,
        hosts: &[Host],
    ) -> Manifest {
        let header = blocks.manifest.map(|block| self.enter_source(block));
        let found =
            header.map(|block| self.content(&block.body, &MANIFEST_NAMES)).unwrap_or_default();
        let (name, serial) = self.name_and_serial(file, &found);
        let [audience, systems, untested_systems] = ["audience", "systems", "untested_systems"]
            .map(|name| self.list_of_texts(&found, name));
        let removed = self.removed_by_default(&found);
        let mut variables = BTreeMap::new();
        for (name, block) in &blocks.variables {
            let block = self.enter_source(*block);
            variables.insert(name.clone(), self.variable(block));
        }
        names.hosts.extend(
            hosts.iter().map(|host| (host.name.clone(), visible_host_entry(host, &variables))),
        );
        let mut locals = BTreeMap::new();
        for (name, attribute) in &blocks.locals {
            let attribute = self.enter_source(*attribute);
            locals.insert(name.clone(), self.top_level_value(attribute, &names));
        }
        for (name, block) in &blocks.variables {
            let block = self.enter_source(*block);
            if let Some(default) = block.body.get_attribute("default") {
                locals.insert(parameter(name), self.top_level_value(default, &names));
            }
            for (index, validation) in block.body.get_blocks("validation").enumerate() {
                if let Some(check) = self.assertion(validation, |reader, condition| {
                    reader.top_level_value(condition, &names)
                }) {
                    // All locals are evaluated, so this one reports an invalid value.
                    locals.insert(format!("validation.{name}.{index}"), check);
                }
            }
        }
        for (name, block) in &blocks.outputs {
            let block = self.enter_source(*block);
            let found = self.content(&block.body, &OUTPUT_NAMES);
            match found.attributes.get("value") {
                Some(value) => {
                    drop(locals.insert(output(name), self.top_level_value(value, &names)))
                }
                None => {
                    let span = self.header(block);
                    self.error(&span, format!("the output `{name}` has no `value`"));
                }
            }
        }
        let roles = blocks.roles.iter().map(|(id, block)| {
            let block = self.enter_source(*block);
            self.resource(block, id.clone(), &names)
        });
        let roles = roles.collect();
        let Ok(of_texts) = map_on_large_stacks(&blocks.texts, |(text, indices)| {
            Ok::<_, Infallible>(text.declarations(&blocks.resources[indices.clone()], &names))
        });
        let mut resources = Vec::with_capacity(blocks.resources.len());
        for (declarations, errors) in of_texts {
            resources.extend(declarations);
            self.errors.extend(errors);
        }
        let mut configurations = Vec::new();
        for (type_name, block) in &blocks.configurations {
            let block = self.enter_source(*block);
            let block = self.add_configuration(type_name, block, &mut resources, &names);
            configurations.extend(block.map(|block| (type_name.clone(), block)));
        }
        let rollouts = blocks.rollouts.iter().filter_map(|block| {
            let block = self.enter_source(*block);
            self.rollout(block, &names)
        });
        let rollouts = rollouts.collect();
        let parameters =
            variables.iter().map(|(name, variable)| (parameter(name), variable.clone())).collect();
        let indices = resources
            .iter()
            .enumerate()
            .map(|(index, declaration)| (declaration.id.clone(), index))
            .collect();
        Manifest {
            errors: Vec::new(),
            name,
            is_nameless: !found.attributes.contains_key("name"),
            serial,
            audience,
            systems,
            untested_systems,
            removed,
            orders_keep: removed == Removed::Keep && found.attributes.contains_key("removed"),
            variables,
            locals,
            resources,
            roles,
            configurations,
            modules: blocks.modules.clone(),
            rollouts,
            bodies: BTreeMap::new(),
            parameters,
            groups: Vec::new(),
            indices,
            sources,
            names,
        }
    }

    /// Continues in the text that contains an item, and returns the item.
    fn enter_source<T>(&mut self, (source, item): WithSource<'s, T>) -> &'s T {
        self.source = source;
        item
    }

    /// Adds a `configuration` block to the resources of its type that have none of their own.
    /// Returns it, if it is valid without any resource.
    fn add_configuration(
        &mut self,
        type_name: &TypeName,
        block: &Block,
        resources: &mut [Declaration],
        names: &DeclaredNames,
    ) -> Option<ManifestBlock> {
        let mut of_type: Vec<_> =
            resources.iter_mut().filter(|it| it.id.type_name == *type_name).collect();
        of_type.retain(|it| it.blocks.iter().all(|block| block.name != CONFIGURATION_BLOCK));
        let has_resources = !of_type.is_empty();

        for resource in of_type {
            let configuration = ManifestBlock {
                labels: Vec::new(),
                is_shared: true,
                ..self.child_block(block, &resource.id, names)
            };
            Arc::make_mut(&mut resource.blocks).push(configuration);
        }

        let known_errors = self.errors.len();
        let alone = self.child_block(block, &configuration_id(type_name), names);
        if has_resources && self.errors.len() > known_errors {
            // It reads `each`, or the resources have reported the same errors.
            self.errors.truncate(known_errors);
            return None;
        }
        Some(alone)
    }

    pub(super) fn list_of_texts(&mut self, found: &BlockContent<'_>, name: &str) -> Vec<String> {
        let texts = self.constant_as(found, name, "a list of strings", |json| {
            json.as_array()?.iter().map(|item| item.as_str().map(str::to_owned)).collect()
        });
        texts.map(|(texts, _)| texts).unwrap_or_default()
    }

    fn name_and_serial(&mut self, file: &str, found: &BlockContent<'_>) -> (OwnerName, u64) {
        let serial =
            self.constant_as(found, "serial", "a whole number from 0 to 2^53", Json::as_u64);
        let name = match (self.text(found, "name"), found.attributes.contains_key("name")) {
            (Some((text, span)), _) => text.parse().map_err(|error: NameError| (error, span)),
            // The value is invalid, and its error is already reported.
            (None, true) => return (placeholder_name(), 0),
            (None, false) => stem(file).parse().map_err(|error| (error, self.source.span(0..0))),
        };
        let name = match name {
            Ok(name) => name,
            Err((error, span)) => {
                let message = self.error(&span, error.to_string());
                message.hint =
                    Some("set the name of the manifest: `manifest { name = \"site\" }`".to_owned());
                placeholder_name()
            }
        };
        (name, serial.map_or(0, |(serial, _)| serial))
    }

    fn removed_by_default(&mut self, found: &BlockContent<'_>) -> Removed {
        let Some(attribute) = found.attributes.get("removed") else { return Removed::Keep };
        let removed = self.removed(found).unwrap_or_default();
        if removed == Removed::Delete && !found.attributes.contains_key("name") {
            let span = self.span(attribute.key.span());
            // Deletions need a fixed owner. Otherwise, renaming the file would change it.
            let error = self.error(&span, "`removed = \"delete\"` needs a name for the manifest");
            error.hint = Some(
                "write `manifest { name = \"site\" }`, and keep the name when you rename the file"
                    .to_owned(),
            );
        }
        removed
    }

    fn variable(&mut self, block: &Block) -> ManifestVariable {
        let span = self.header(block);
        let errors_before = self.errors.len();
        let found = self.content(&block.body, &VARIABLE_NAMES);
        let type_ = found
            .attributes
            .get("type")
            .map_or(Ok(VariableType::Any), |type_| VariableType::parse(self.source, &type_.value));
        let type_ = type_.unwrap_or_else(|error| {
            self.errors.push(*error);
            VariableType::Any
        });
        let sensitive = self.flag(&found, "sensitive") == Some(true);
        if sensitive {
            let range =
                found.attributes.get("default").and_then(|attribute| attribute.value.span());
            range.into_iter().for_each(|range| self.source.hide(range));
        }
        let description = self.text(&found, "description");
        ManifestVariable {
            has_default: found.attributes.contains_key("default"),
            is_nullable: found
                .attributes
                .get("default")
                .is_some_and(|default| default.value.is_null()),
            type_,
            sensitive,
            description: description.map(|(description, _)| description),
            span,
            has_errors: self.errors.len() > errors_before,
        }
    }

    /// Returns an expression that fails with the message of the block if its condition is false.
    /// `lower` converts the condition.
    pub(super) fn assertion(
        &mut self,
        block: &Block,
        lower: impl FnOnce(&mut Self, &Attribute) -> Expression,
    ) -> Option<Expression> {
        let found = self.content(
            &block.body,
            if block.has_ident("validation") { &VALIDATION_NAMES } else { &PRECONDITION_NAMES },
        );
        let message = self.text(&found, "error_message");
        let (Some(condition), Some((message, _))) = (found.attributes.get("condition"), message)
        else {
            if found.attributes.len() < 2 {
                let span = self.header(block);
                self.error(
                    &span,
                    format!(
                        "a `{}` block needs `condition` and `error_message`",
                        block.ident.as_str()
                    ),
                );
            }
            return None;
        };
        let condition = lower(self, condition);
        let span = condition.span.clone();
        let [then, otherwise] =
            [ExpressionKind::Literal(Json::Bool(true)), ExpressionKind::Fail(message)]
                .map(|kind| Box::new(Expression::new(kind, &span)));
        Some(Expression::new(
            ExpressionKind::If { condition: Box::new(condition), then, otherwise },
            &span,
        ))
    }

    /// Parses a value that can read no `each`, such as that of a local or of `for_each`.
    pub(super) fn top_level_value(
        &mut self,
        attribute: &Attribute,
        names: &DeclaredNames,
    ) -> Expression {
        let mut lowering = Lowering::new(self.source, names);
        let lowered = lowering.root(&attribute.value);
        self.errors.extend(lowering.into_errors());
        lowered
    }
}

/// Returns a replacement for an invalid name whose error is already reported.
fn placeholder_name() -> OwnerName {
    "nameless".parse().expect("the name contains only letters")
}

fn is_identifier(name: &str) -> bool {
    let starts = name.starts_with(|c: char| c.is_alphabetic() || c == '_');
    starts && name.chars().all(|c| c.is_alphanumeric() || matches!(c, '_' | '-'))
}

/// Returns the file name without directories and extensions: `web` for `sites/web.hcl`.
fn stem(file: &str) -> &str {
    let name = file.rsplit(['/', '\\']).next().unwrap_or(file);
    name.split_once('.').map_or(name, |(stem, _)| stem)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resources(count: usize) -> String {
        let resource = |number| format!("resource \"file\" \"n{number}\" {{\n  path = 1\n}}\n");
        (0..count).map(resource).collect()
    }

    #[test]
    fn pieces_give_the_same_manifest_as_the_whole_text() {
        let end = "resource \"file\" \"last\" {\n  path = \"é${file.n0.path}${file.nosuch.path}\"\n  \
                   content = sensitive(\"hush\")\n}\nresource \"file\" \"n1\" {\n}\n";
        let text = resources(1_000) + end;
        // Without these line ends, the text has no place for a cut.
        let uncut = text.replace("\n}\n", "\n} \n");
        let has_pieces = |text: &str| {
            ParsedText::in_pieces(&Arc::new(SourceText::new("a", text.to_owned())))
                .is_some_and(|pieces| pieces.len() > 1)
        };
        assert!(has_pieces(&text) && !has_pieces(&uncut));
        let [cut, whole] = [text, uncut].map(|text| read("site.hcl", text).unwrap());
        assert!(cut.resources == whole.resources && cut.resources.len() == 1_001);
        assert_eq!(format!("{:?}", cut.errors), format!("{:?}", whole.errors));
        assert_eq!(cut.errors.len(), 2, "the unknown resource, and the duplicate");
        let span = &cut.resources[1_000].attributes["content"].name_span;
        let list = vec![Diagnostic::error(span, "here")];
        let message = Diagnostics { list, sources: cut.sources.clone() }.to_string();
        assert!(message.contains("content = sensitive(") && !message.contains("hush"), "{message}");
    }

    #[test]
    fn blocks_in_heredoc_or_comment_declare_nothing() {
        let inner = resources(1_000);
        for text in [format!("locals {{\n  a = <<E\n{inner}E\n}}\n"), format!("/*\n{inner}*/\n")] {
            assert!(read("site.hcl", text).unwrap().resources.is_empty());
        }
    }
}
