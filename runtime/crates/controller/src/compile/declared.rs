//! Checks declarations against the description of their resource type: unknown, missing and
//! duplicate attributes.

mod blocks;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use runtime_engine::Provider;
use runtime_language::diagnostic::Diagnostic;
use runtime_language::{address_hint, suggest};
use runtime_model::description;
use runtime_model::description::{Attribute as Descriptor, Description};
use runtime_model::expression::{Expression, ExpressionKind, SourceSpan};
use runtime_model::ids::{ProviderName, ResourceId, TypeName};

use super::ProvidersByType;
use crate::manifest::{AttributeMap, Declaration, Evaluation, Part};

/// Attributes of one declaration, with the names that the manifest uses for them.
#[derive(Debug, Default)]
pub(super) struct SpelledAttributes {
    /// Part, canonical name and name in the manifest, sorted. Attributes that are set under two names are
    /// missing.
    spellings: Vec<(Part, String, String)>,
    /// True if the declaration has no errors. Otherwise its module is not called.
    pub(super) sound: bool,
}

impl SpelledAttributes {
    /// Returns the name that the manifest uses for an attribute. `None` if it is not set.
    pub(super) fn spelling(&self, part: Part, name: &str) -> Option<&str> {
        let index = self.spellings.binary_search_by_key(&(part, name), |(part, name, _)| (*part, name)).ok()?;
        Some(&self.spellings[index].2)
    }

    /// Returns the canonical names of all attributes that are set.
    pub(super) fn given(&self) -> impl Iterator<Item = (Part, &str)> {
        self.spellings.iter().map(|(part, name, _)| (*part, name.as_str()))
    }
}

/// Checks all declarations before anything is evaluated, and adds errors to `evaluation`. The
/// instances of a `for_each` share one declaration, which is checked once, unless their blocks differ.
pub(super) fn all(
    evaluation: &Evaluation,
    described: &BTreeMap<TypeName, Description>,
    providers: &ProvidersByType,
) -> HashMap<ResourceId, Arc<SpelledAttributes>> {
    let declare = |declaration: &Declaration| {
        let type_name = &declaration.id.type_name;
        Arc::new(match described.get(type_name) {
            Some(description) => against(evaluation, declaration, description, providers.get(type_name)),
            None => {
                evaluation.add(unknown_type(declaration, described));
                SpelledAttributes::default()
            }
        })
    };
    let manifest = evaluation.manifest();
    let groups = manifest.groups.iter().filter(|group| !group.repeats_blocks());
    let groups: BTreeMap<&ResourceId, Arc<SpelledAttributes>> = groups.map(|group| (&group.id, declare(group))).collect();
    let of_group = |id: &ResourceId| groups.get(&id.split_key()?.0).cloned();
    let resources = manifest.resources.iter();
    resources.map(|one| (one.id.clone(), of_group(&one.id).unwrap_or_else(|| declare(one)))).collect()
}

fn unknown_type(declaration: &Declaration, modules: &BTreeMap<TypeName, Description>) -> Diagnostic {
    let name = declaration.id.type_name.as_str();
    let known = modules.keys().map(TypeName::as_str);
    let hint =
        suggest::did_you_mean(name, known).unwrap_or_else(|| format!("pass a module for this type: `--module {name}=PATH.wasm`"));
    Diagnostic::error(&declaration.type_span, format!("unknown resource type `{name}`"))
        .label("no module for this type")
        .hint(hint)
}

fn against(
    evaluation: &Evaluation,
    declaration: &Declaration,
    description: &Description,
    providers: Option<&BTreeMap<ProviderName, Provider>>,
) -> SpelledAttributes {
    let mut check = Check {
        evaluation,
        declaration,
        description,
        declared: SpelledAttributes { sound: true, ..SpelledAttributes::default() },
    };
    let own = Space {
        part: Part::Own,
        span: &declaration.span,
        given: &declaration.attributes,
        known: &description.attributes,
        whole: format!("`{}`", declaration.id),
        kind: format!("the resource type `{}`", declaration.id.type_name),
    };
    check.attributes(&own);
    check.blocks();
    check.provider(providers);
    check.declared.spellings.sort_unstable();
    check.declared
}

/// State while one declaration is checked.
struct Check<'c> {
    evaluation: &'c Evaluation,
    declaration: &'c Declaration,
    description: &'c Description,
    declared: SpelledAttributes,
}

/// Attributes of one namespace: the declaration's own, or those of one child block.
struct Space<'c> {
    part: Part,
    /// Position of the header.
    span: &'c SourceSpan,
    given: &'c AttributeMap,
    known: &'c [Descriptor],
    /// Description of this part for messages: "`file.motd`".
    whole: String,
    /// Description of its type for messages: "the resource type `file`".
    kind: String,
}

impl Check<'_> {
    fn refuse(&mut self, message: Diagnostic) {
        self.evaluation.add(message);
        self.declared.sound = false;
    }

    /// Checks the provider that the manifest requires. Options for other providers are an error.
    fn provider(&mut self, known: Option<&BTreeMap<ProviderName, Provider>>) {
        let declaration = self.declaration;
        let Some((wanted, span)) = &declaration.meta.provider else { return };
        let type_name = &declaration.id.type_name;
        if !self.description.has_providers {
            let summary = format!("the resource type `{type_name}` has no providers");
            return self.refuse(Diagnostic::error(span, summary).hint("remove `provider`".to_owned()));
        }
        let names = || known.into_iter().flat_map(|known| known.keys().map(ProviderName::as_str));
        if !names().any(|name| name == wanted.as_str()) {
            let summary = format!("the resource type `{type_name}` has no provider `{wanted}`");
            let hint = suggest::one_of(wanted.as_str(), names());
            return self.refuse(Diagnostic::error(span, summary).label("no module for this provider").hint(hint));
        }
        for block in declaration.blocks.iter().filter(|block| block.name != wanted.as_str()) {
            if names().any(|name| name == block.name) {
                let summary = format!("options for the provider `{}`, but `{}` uses `{wanted}`", block.name, declaration.id);
                self.refuse(Diagnostic::error(&block.span, summary).related(span, "selected here"));
            }
        }
    }

    fn attributes(&mut self, space: &Space<'_>) {
        let mut canonical: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (spelling, attribute) in space.given {
            match description::spelled(space.known, spelling) {
                Some(found) => {
                    canonical.entry(&found.name).or_default().push(spelling);
                    self.addresses(found, &attribute.value);
                }
                None => self.refuse(self.unknown_attribute(space, spelling)),
            }
        }
        for attribute in space.known.iter().filter(|attribute| attribute.required) {
            if !canonical.contains_key(attribute.name.as_str()) {
                let summary = format!("{} needs the attribute `{}`", space.whole, attribute.name);
                let message = Diagnostic::error(space.span, summary).label("missing attribute");
                self.refuse(message.hint(first_sentence(&attribute.doc)));
            }
        }
        for spellings in canonical.values().filter(|spellings| spellings.len() > 1) {
            self.given_twice(space, spellings);
        }
        canonical.retain(|_, spellings| spellings.len() == 1);
        let single = canonical.into_iter().map(|(name, spellings)| (space.part, name.to_owned(), spellings[0].to_owned()));
        self.declared.spellings.extend(single);
    }

    /// Reports an attribute that is set under several names. None of them is evaluated.
    fn given_twice(&mut self, space: &Space<'_>, spellings: &[&str]) {
        let mut spans: Vec<(&str, &SourceSpan)> = spellings.iter().map(|name| (*name, &space.given[*name].name_span)).collect();
        spans.sort_by_key(|(_, span)| (*span).clone());
        let (first, first_span) = spans[0];
        for (other, span) in &spans[1..] {
            let summary = format!("`{first}` and `{other}` are names of the same attribute");
            self.refuse(Diagnostic::error(span, summary).label("set again").related(first_span, "first set here"));
        }
    }

    fn unknown_attribute(&self, space: &Space<'_>, spelling: &str) -> Diagnostic {
        let span = &space.given[spelling].name_span;
        let block = self.description.block(spelling).filter(|_| space.part == Part::Own);
        let hint = match block {
            Some(block) => Some(format!("`{spelling}` is a block: write `{}`", block.written())),
            None => elsewhere(spelling, space.part).or_else(|| known_attributes(spelling, space.known)),
        };
        Diagnostic::error(span, format!("{} has no attribute `{spelling}`", space.kind)).hint(hint)
    }

    /// Reports resource addresses in an attribute that does not accept them.
    fn addresses(&mut self, attribute: &Descriptor, value: &Expression) {
        if attribute.attribute_type.holds_addresses() {
            return;
        }
        let mut found = Vec::new();
        value.walk(&mut |part| {
            if let ExpressionKind::Address(id) = &part.kind {
                found.push((part.span.clone(), id.clone()));
            }
        });
        for (span, id) in found {
            let message = Diagnostic::error(&span, format!("the resource `{id}` is not a value"));
            self.refuse(message.hint(address_hint(&id)));
        }
    }
}

/// Returns the hint for an unknown attribute. Destructive attributes are never suggested. If one
/// of them is the closest match, no other is suggested in its place.
fn known_attributes(spelling: &str, known: &[Descriptor]) -> Option<String> {
    let harmless = description::harmless(known);
    let meant = suggest::closest(spelling, known.iter().flat_map(Descriptor::spellings));
    match meant {
        Some(meant) if !harmless.contains(meant) => suggest::listed(harmless),
        _ => suggest::one_of(spelling, harmless),
    }
}

/// Returns the hint for names that other tools use, such as `count` or `depends_on`.
fn elsewhere(spelling: &str, part: Part) -> Option<String> {
    let hint = match (part, spelling) {
        (Part::Own, "count") => "use `for_each` with a map or a list of strings",
        (Part::Own, "depends_on") => "write `meta { require = [TYPE.NAME] }`",
        (Part::Own, "require" | "before" | "notify" | "subscribe" | "timeout" | "provider") => {
            return Some(format!("write `meta {{ {spelling} = … }}`"));
        }
        _ => return None,
    };
    Some(hint.to_owned())
}

fn first_sentence(doc: &str) -> Option<String> {
    let sentence = doc.split_inclusive(". ").next()?.trim().trim_end_matches('.');
    (!sentence.is_empty()).then(|| sentence.to_owned())
}
