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
    attributes: &["setup", "spoil", "check", "secret_paths"],
    blocks: &["step"],
    later: &[],
};

const STEP: AllowedNames = AllowedNames {
    block: "a `step` block",
    attributes: &["spoil", "check"],
    blocks: &["resource"],
    later: &[],
};

/// End of the manifest of each step. Alone, it is the manifest that deletes everything.
pub const TRY_PREAMBLE: &str = "\nmanifest {\n  name = \"module-try\"\n  removed = \"delete\"\n}\nvariable \"secret\" { sensitive = true }\n";

/// All commands are shell scripts.
#[derive(Debug, Default)]
pub struct TryFile {
    /// Commands that prepare each machine.
    pub setup: Vec<String>,
    /// Files and directories that may hold the secret, although no resource claims them.
    pub secret_paths: Vec<String>,
    pub steps: Vec<TryStep>,
}

#[derive(Debug, Default)]
pub struct TryStep {
    pub name: String,
    /// Its declarations, at the lines that they have in the file.
    pub manifest: String,
    /// Commands that each damage the objects.
    pub spoil: Vec<String>,
    /// Commands that succeed if the objects are as declared.
    pub check: Vec<String>,
    resources: Vec<Block>,
}

impl TryStep {
    /// Returns its manifest, with this value of `ensure` for each resource of a type.
    pub fn manifest_with_ensure(&self, type_name: &str, ensure: &str) -> String {
        let blocks = self.resources.iter().cloned().map(|mut block| {
            if block.labels.first().is_some_and(|label| label.as_str() == type_name) {
                block.body.remove_attribute("ensure");
                block.body.push(Attribute::new(Ident::new("ensure"), ensure));
                block.body.set_prefer_oneline(false);
            }
            block
        });
        Body::from_iter(blocks).to_string() + TRY_PREAMBLE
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
            Structure::Attribute(it) if it.has_key("setup") => found.setup = reader.texts(it),
            Structure::Attribute(it) if it.has_key("secret_paths") => {
                found.secret_paths = reader.texts(it)
            }
            Structure::Attribute(it) if it.has_key("spoil") => shared.spoil = reader.texts(it),
            Structure::Attribute(it) if it.has_key("check") => shared.check = reader.texts(it),
            Structure::Block(block) if block.has_ident("step") => {
                found.steps.extend(reader.try_step(block, source.text()))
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
                Structure::Block(inner) if inner.has_ident("resource") => {
                    step.resources.push(inner.clone())
                }
                other => self.unknown_part(other, &STEP),
            }
        }
        let ranges = Vec::from_iter(step.resources.iter().filter_map(|it| it.span()));
        let blanked = |(at, c): (usize, char)| {
            if c == '\n' || ranges.iter().any(|it| it.contains(&at)) { c } else { ' ' }
        };
        step.manifest = String::from_iter(text.char_indices().map(blanked)) + TRY_PREAMBLE;
        Some(step)
    }
}
