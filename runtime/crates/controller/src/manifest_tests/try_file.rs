//! Reads `try.hcl`: the states through which `runtime module try` takes the objects of a module.

use std::sync::Arc;

use hcl_edit::structure::{Attribute, Block, Body, Structure};
use hcl_edit::{Ident, Span as _};
use runtime_language::blocks::{AllowedNames, BlockReader};
use runtime_language::diagnostic::Diagnostics;
use runtime_language::parse;
use runtime_language::source::SourceText;

use crate::manifest::reader::ManifestReader;

const FILE: AllowedNames = AllowedNames {
    block: "`try.hcl`",
    attributes: &[
        "setup",
        "reset",
        "read",
        "bystanders",
        "kept",
        "refusals",
        "spoil",
        "check",
        "secret_paths",
    ],
    blocks: &["step", "configuration"],
    later: &[],
};

const STEP: AllowedNames = AllowedNames {
    block: "a `step` block",
    attributes: &["spoil", "check", "outside"],
    blocks: &["resource", "vary"],
    later: &[],
};

/// All commands are shell scripts.
#[derive(Debug, Clone, Default)]
pub struct TryFile {
    /// Commands that prepare each machine.
    pub setup: Vec<String>,
    /// Commands that give the objects their first state. With them, one machine serves all sequences.
    pub reset: Vec<String>,
    /// Commands that print the objects as their real reader sees them, one fact on each line.
    pub read: Vec<String>,
    /// Commands that print other people's entries.
    pub bystanders: Option<Vec<String>>,
    /// Parts of the facts and paths that a removal or an undo may leave.
    pub kept: Vec<String>,
    /// Parts of the messages with which a run may refuse a change.
    pub refusals: Vec<String>,
    /// Files and directories that may hold the secret, although no resource claims them.
    pub secret_paths: Vec<String>,
    /// Text of the `configuration` block, which each manifest gets.
    pub configuration: String,
    pub steps: Vec<TryStep>,
}

#[derive(Debug, Clone, Default)]
pub struct TryStep {
    pub name: String,
    /// Its declarations, at the lines that they have in the file.
    manifest: String,
    /// Commands that each damage the objects.
    pub spoil: Vec<String>,
    /// Commands that succeed if the objects are as declared.
    pub check: Vec<String>,
    /// Commands that each change something which the objects follow, such as a tag or a repository.
    pub outside: Vec<String>,
    /// Other values for the last resource. Each gives one more state.
    variants: Vec<Attribute>,
    resources: Vec<Block>,
}

impl TryStep {
    /// Returns the name of the attribute that each variant changes.
    pub fn varied_attributes(&self) -> impl ExactSizeIterator<Item = &str> {
        self.variants.iter().map(|variant| variant.key.as_str())
    }

    /// Returns the name and the expression of each attribute that the step or a variant gives its last resource.
    pub fn attributes(&self) -> impl Iterator<Item = (&str, String)> {
        let declared = self.resources.last().into_iter().flat_map(|block| block.body.attributes());
        declared.chain(&self.variants).map(|attribute| {
            (attribute.key.as_str(), attribute.value.to_string().trim().to_owned())
        })
    }

    /// Returns the step with one more variant, which declares its last resource absent.
    #[must_use]
    pub fn with_absence(mut self) -> Self {
        self.variants.push(Attribute::new(Ident::new("ensure"), "absent"));
        self
    }

    /// Returns the `resource` blocks. The last block has the value of `variant`, and another label if it `is_renamed`.
    /// It requires the resource `required`, unless it has its own `meta`.
    pub fn declarations(
        &self,
        variant: Option<usize>,
        is_renamed: bool,
        required: Option<&str>,
    ) -> String {
        let mut blocks = self.resources.clone();
        let is_edited = variant.is_some() || is_renamed || required.is_some();
        let (true, Some(last)) = (is_edited, blocks.last_mut()) else {
            return self.manifest.clone();
        };
        last.body.set_prefer_oneline(false);
        if let Some(attribute) = variant.map(|index| &self.variants[index]) {
            last.body.remove_attribute(attribute.key.as_str());
            if !attribute.value.is_null() {
                last.body.push(attribute.clone());
            }
        }
        if is_renamed && let Some(label) = last.labels.last_mut() {
            *label = format!("{}_renamed", label.as_str()).into();
        }
        if let Some(required) = required
            && !last.body.has_blocks("meta")
        {
            last.body.extend(
                format!("meta {{ require = [{required}] }}").parse::<Body>().unwrap_or_default(),
            );
        }
        Body::from_iter(blocks).to_string()
    }
}

/// Parses the file. `spoil` and `check` at its top apply to all steps.
pub fn read_try_file(file: &str, text: &str) -> Result<TryFile, Diagnostics> {
    let source = Arc::new(SourceText::new(file, text.to_owned()));
    let (body, sources) = parse::file(&source)?;
    let mut reader = ManifestReader(BlockReader { source: &source, errors: Vec::new() });
    let (mut found, mut shared) = (TryFile::default(), TryStep::default());
    for structure in body.iter() {
        match structure {
            Structure::Attribute(attribute) => {
                let list = match attribute.key.as_str() {
                    "setup" => &mut found.setup,
                    "reset" => &mut found.reset,
                    "read" => &mut found.read,
                    "bystanders" => found.bystanders.get_or_insert_default(),
                    "kept" => &mut found.kept,
                    "refusals" => &mut found.refusals,
                    "secret_paths" => &mut found.secret_paths,
                    "spoil" => &mut shared.spoil,
                    "check" => &mut shared.check,
                    _ => {
                        reader.unknown_part(structure, &FILE);
                        continue;
                    }
                };
                *list = reader.texts(attribute);
            }
            Structure::Block(block) if block.has_ident("step") => {
                found.steps.extend(reader.try_step(block, source.text()))
            }
            Structure::Block(block) if block.has_ident("configuration") => {
                found.configuration += &Body::from_iter([block.clone()]).to_string();
            }
            other => reader.unknown_part(other, &FILE),
        }
    }
    for step in &mut found.steps {
        step.spoil.extend_from_slice(&shared.spoil);
        step.check.extend_from_slice(&shared.check);
    }
    if found.steps.is_empty() && reader.errors.is_empty() {
        let start = reader.span(Some(0..0));
        reader.error(&start, "there is no `step` block with the declarations to try".to_owned());
    }
    if reader.errors.is_empty() {
        Ok(found)
    } else {
        Err(Diagnostics { list: reader.0.errors, sources })
    }
}

impl ManifestReader<'_> {
    fn try_step(&mut self, block: &Block, text: &str) -> Option<TryStep> {
        let [name] = self.labels::<1>(block)?;
        let mut step = TryStep { name: name.as_str().to_owned(), ..TryStep::default() };
        for structure in block.body.iter() {
            match structure {
                Structure::Attribute(it) if it.has_key("spoil") => step.spoil = self.texts(it),
                Structure::Attribute(it) if it.has_key("check") => step.check = self.texts(it),
                Structure::Attribute(it) if it.has_key("outside") => step.outside = self.texts(it),
                Structure::Block(inner) if inner.has_ident("resource") => {
                    step.resources.push(inner.clone())
                }
                Structure::Block(inner) if inner.has_ident("vary") => {
                    step.variants.extend(inner.body.attributes().cloned())
                }
                other => self.unknown_part(other, &STEP),
            }
        }
        let ranges = Vec::from_iter(step.resources.iter().filter_map(|resource| resource.span()));
        let blanked = |(at, c): (usize, char)| {
            if c == '\n' || ranges.iter().any(|range| range.contains(&at)) { c } else { ' ' }
        };
        step.manifest = String::from_iter(text.char_indices().map(blanked));
        Some(step)
    }
}
