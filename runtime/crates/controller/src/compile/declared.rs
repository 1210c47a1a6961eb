//! Checks declarations against the description of their resource type: unknown, missing and
//! duplicate attributes.

mod blocks;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use runtime_engine::Provider;
use runtime_language::diagnostic::Diagnostic;
use runtime_language::suggest;
use runtime_model::description;
use runtime_model::description::{Attribute, Description};
use runtime_model::expression::{Expression, ExpressionKind, SourceSpan};
use runtime_model::ids::{ProviderName, ResourceId, TypeName};

use super::ProvidersByType;
use super::attributes::not_a_value_error;
use crate::manifest::{AttributeMap, Declaration, DeclarationPart, Evaluation};
use crate::other_tools;

/// Attributes of one declaration, with the names that the manifest uses for them.
#[derive(Debug, Default)]
pub(super) struct SpelledAttributes {
    /// Part, canonical name and name in the manifest, sorted. Attributes that are set under two
    /// names are missing.
    spellings: Vec<(DeclarationPart, String, String)>,
    /// True if the declaration has no errors. Otherwise its module is not called.
    pub(super) sound: bool,
}

impl SpelledAttributes {
    /// Returns the name that the manifest uses for an attribute. `None` if it is not set.
    pub(super) fn spelling(&self, part: DeclarationPart, name: &str) -> Option<&str> {
        let index = self
            .spellings
            .binary_search_by_key(&(part, name), |(part, name, _)| (*part, name))
            .ok()?;
        Some(&self.spellings[index].2)
    }

    /// Returns the canonical names of all attributes that are set.
    pub(super) fn canonical_names(&self) -> impl Iterator<Item = (DeclarationPart, &str)> {
        self.spellings.iter().map(|(part, name, _)| (*part, name.as_str()))
    }
}

/// Checks all declarations before anything is evaluated, and adds errors to `evaluation`. The
/// instances of a `for_each` share one declaration, which is checked once, unless their blocks
/// differ.
pub(super) fn check_all(
    evaluation: &Evaluation,
    described: &BTreeMap<TypeName, Description>,
    providers: &ProvidersByType,
) -> HashMap<ResourceId, Arc<SpelledAttributes>> {
    let declare = |declaration: &Declaration| {
        let type_name = &declaration.id.type_name;
        Arc::new(match described.get(type_name) {
            Some(description) => {
                check_declaration(evaluation, declaration, description, providers.get(type_name))
            }
            None => {
                evaluation.add(unknown_type_error(declaration, described));
                SpelledAttributes::default()
            }
        })
    };
    let manifest = evaluation.manifest();
    let groups = manifest.groups.iter().filter(|group| !group.repeats_blocks());
    let groups: BTreeMap<&ResourceId, Arc<SpelledAttributes>> =
        groups.map(|group| (&group.id, declare(group))).collect();
    let of_group = |id: &ResourceId| groups.get(&id.split_key()?.0).cloned();
    let resources = manifest.resources.iter();
    resources
        .map(|one| (one.id.clone(), of_group(&one.id).unwrap_or_else(|| declare(one))))
        .collect()
}

fn unknown_type_error(
    declaration: &Declaration,
    modules: &BTreeMap<TypeName, Description>,
) -> Diagnostic {
    let name = declaration.id.type_name.as_str();
    let known = modules.keys().map(TypeName::as_str);
    let hint = crate::manifest::BuiltinRole::named(name)
        .map(|_| {
            format!(
                "this is a role: write `role \"{name}\" {{ … }}`, and see `runtime help {name}`"
            )
        })
        .or_else(|| other_tools::advice_for_type(name))
        .unwrap_or_else(|| {
            let builtin = suggest::did_you_mean(name, known)
                .unwrap_or_else(|| "`runtime help` lists the built-in types.".to_owned());
            format!("{builtin} A type of your own needs a `module` block or `--module`")
        });
    Diagnostic::error(&declaration.type_span, format!("unknown resource type `{name}`")).hint(hint)
}

fn check_declaration(
    evaluation: &Evaluation,
    declaration: &Declaration,
    description: &Description,
    providers: Option<&BTreeMap<ProviderName, Provider>>,
) -> SpelledAttributes {
    let mut check = DeclarationChecker {
        evaluation,
        declaration,
        description,
        declared: SpelledAttributes { sound: true, ..SpelledAttributes::default() },
    };
    let own = AttributeNamespace {
        part: DeclarationPart::Own,
        span: &declaration.span,
        attributes: &declaration.attributes,
        known: &description.attributes,
        subject: format!("`{}`", declaration.id),
        kind: format!("the resource type `{}`", declaration.id.type_name),
    };
    check.check_attributes(&own);
    check.check_blocks();
    check.check_provider(providers);
    check.declared.spellings.sort_unstable();
    check.declared
}

/// State while one declaration is checked.
struct DeclarationChecker<'c> {
    evaluation: &'c Evaluation,
    declaration: &'c Declaration,
    description: &'c Description,
    declared: SpelledAttributes,
}

/// Attributes of one namespace: the declaration's own, or those of one child block.
struct AttributeNamespace<'c> {
    part: DeclarationPart,
    /// Position of the header.
    span: &'c SourceSpan,
    attributes: &'c AttributeMap,
    known: &'c [Attribute],
    /// Description of this part for messages: "`file.motd`".
    subject: String,
    /// Description of its type for messages: "the resource type `file`".
    kind: String,
}

impl DeclarationChecker<'_> {
    fn refuse(&mut self, message: Diagnostic) {
        self.evaluation.add(message);
        self.declared.sound = false;
    }

    /// Checks the provider that the manifest requires. Options for other providers are an error.
    fn check_provider(&mut self, known: Option<&BTreeMap<ProviderName, Provider>>) {
        let declaration = self.declaration;
        let Some((forced, span)) = &declaration.meta.provider else { return };
        let type_name = &declaration.id.type_name;
        if !self.description.has_providers {
            let summary = format!("the resource type `{type_name}` has no providers");
            return self
                .refuse(Diagnostic::error(span, summary).hint("remove `provider`".to_owned()));
        }
        let names = || known.into_iter().flat_map(|known| known.keys().map(ProviderName::as_str));
        if !names().any(|name| name == forced.as_str()) {
            let summary = format!("the resource type `{type_name}` has no provider `{forced}`");
            let hint = suggest::one_of(forced.as_str(), names());
            return self.refuse(
                Diagnostic::error(span, summary).label("no module for this provider").hint(hint),
            );
        }
        for block in declaration.blocks.iter().filter(|block| block.name != forced.as_str()) {
            if names().any(|name| name == block.name) {
                let summary = format!(
                    "options for the provider `{}`, but `{}` uses `{forced}`",
                    block.name, declaration.id
                );
                self.refuse(Diagnostic::error(&block.span, summary).related(span, "selected here"));
            }
        }
    }

    fn check_attributes(&mut self, namespace: &AttributeNamespace<'_>) {
        let mut canonical: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (spelling, attribute) in namespace.attributes {
            match description::find_attribute(namespace.known, spelling) {
                Some(found) => {
                    canonical.entry(&found.name).or_default().push(spelling);
                    self.check_addresses(found, &attribute.value);
                    if let Some(advice) = &found.deprecated {
                        let summary = format!("`{spelling}` is deprecated");
                        let message =
                            Diagnostic::error(&attribute.name_span, summary).hint(advice.clone());
                        self.evaluation.add(message.into_warning());
                    }
                }
                None => self.refuse(self.unknown_attribute(namespace, spelling)),
            }
        }
        for attribute in namespace.known.iter().filter(|attribute| attribute.required) {
            if !canonical.contains_key(attribute.name.as_str()) {
                let summary =
                    format!("{} needs the attribute `{}`", namespace.subject, attribute.name);
                let message = Diagnostic::error(namespace.span, summary).label("missing attribute");
                self.refuse(message.hint(first_sentence(&attribute.doc)));
            }
        }
        for spellings in canonical.values().filter(|spellings| spellings.len() > 1) {
            self.report_duplicate_spellings(namespace, spellings);
        }
        canonical.retain(|_, spellings| spellings.len() == 1);
        let single = canonical
            .into_iter()
            .map(|(name, spellings)| (namespace.part, name.to_owned(), spellings[0].to_owned()));
        self.declared.spellings.extend(single);
    }

    /// Reports an attribute that is set under several names. None of them is evaluated.
    fn report_duplicate_spellings(
        &mut self,
        namespace: &AttributeNamespace<'_>,
        spellings: &[&str],
    ) {
        let mut spans: Vec<(&str, &SourceSpan)> =
            spellings.iter().map(|name| (*name, &namespace.attributes[*name].name_span)).collect();
        spans.sort_by_key(|(_, span)| (*span).clone());
        let (first, first_span) = spans[0];
        for (other, span) in &spans[1..] {
            let summary = format!("`{first}` and `{other}` are names of the same attribute");
            self.refuse(
                Diagnostic::error(span, summary)
                    .label("set again")
                    .related(first_span, "first set here"),
            );
        }
    }

    fn unknown_attribute(&self, namespace: &AttributeNamespace<'_>, spelling: &str) -> Diagnostic {
        let span = &namespace.attributes[spelling].name_span;
        let block = if namespace.part == DeclarationPart::Own {
            self.description.block(spelling)
        } else {
            None
        };
        let hint = match block {
            Some(block) => Some(format!("`{spelling}` is a block: write `{}`", block.written())),
            None => (namespace.part == DeclarationPart::Own)
                .then(|| other_tool_hint(self.description.type_name.as_str(), spelling))
                .flatten()
                .or_else(|| unknown_attribute_hint(spelling, namespace.known)),
        };
        Diagnostic::error(span, format!("{} has no attribute `{spelling}`", namespace.kind))
            .hint(hint)
    }

    /// Reports resource addresses in an attribute that does not accept them.
    fn check_addresses(&mut self, attribute: &Attribute, value: &Expression) {
        if attribute.attribute_type.holds_addresses() {
            return;
        }
        value.walk(&mut |part| {
            if let ExpressionKind::Address(id) = &part.kind {
                self.refuse(not_a_value_error(id, &part.span));
            }
        });
    }
}

/// Returns the hint for an unknown attribute. Destructive attributes are never suggested. If one
/// of them is the closest match, no other is suggested in its place.
fn unknown_attribute_hint(spelling: &str, known: &[Attribute]) -> Option<String> {
    let harmless = description::suggestible_names(known);
    let meant = suggest::closest(spelling, known.iter().flat_map(Attribute::spellings));
    match meant {
        Some(meant) if !harmless.contains(meant) => suggest::listed(harmless),
        _ => suggest::one_of(spelling, harmless),
    }
}

/// Returns the hint for names that other tools use, such as `count` or `depends_on`.
fn other_tool_hint(type_name: &str, spelling: &str) -> Option<String> {
    match spelling {
        "require" | "before" | "subscribe" | "timeout" | "provider" => {
            Some(format!("write `meta {{ {spelling} = … }}`"))
        }
        _ => other_tools::advice_for_attribute(type_name, spelling),
    }
}

fn first_sentence(doc: &str) -> Option<String> {
    let sentence = doc.split_inclusive(". ").next()?.trim().trim_end_matches('.');
    (!sentence.is_empty()).then(|| sentence.to_owned())
}
