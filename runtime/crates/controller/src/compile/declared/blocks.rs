//! Checks child blocks: their number, labels and attributes.

use runtime_language::diagnostic::Diagnostic;
use runtime_language::suggest;
use runtime_model::description::{Block, BlockKind, MAX_CHILD_BLOCKS};

use super::{AttributeNamespace, DeclarationChecker, first_sentence};
use crate::manifest::{DeclarationPart, ManifestBlock};

impl DeclarationChecker<'_> {
    pub(super) fn check_blocks(&mut self) {
        let declaration = self.declaration;
        if declaration.blocks.len() > MAX_CHILD_BLOCKS {
            let summary = format!("`{}` has more than {MAX_CHILD_BLOCKS} blocks", declaration.id);
            self.refuse(
                Diagnostic::error(&declaration.blocks[MAX_CHILD_BLOCKS].span, summary)
                    .label("one too many"),
            );
            return;
        }
        for (index, block) in declaration.blocks.iter().enumerate() {
            match self.description.block(&block.name) {
                Some(described) => {
                    self.check_block(DeclarationPart::Block(index), block, described)
                }
                None => self.refuse(self.unknown_block(block)),
            }
        }
        let description = self.description;
        for described in &description.blocks {
            self.check_occurrences(described);
        }
    }

    fn unknown_block(&self, block: &ManifestBlock) -> Diagnostic {
        let name = block.name.as_str();
        let known = self.description.blocks.iter().map(|block| block.name.as_str()).chain(["meta"]);
        let hint = match name {
            _ if self.description.attribute(name).is_some() => {
                Some(format!("`{name}` is an attribute: write `{name} = {{ … }}`"))
            }
            _ if let Some(advice) = crate::other_tools::advice_for_attribute("", name) => {
                Some(advice)
            }
            "control" => Some("move the block to `meta { … }`".to_owned()),
            _ => suggest::did_you_mean(name, known.clone()).or_else(|| {
                let none_described = self.description.blocks.is_empty();
                let object = format!("to set an attribute to an object, write `{name} = {{ … }}`");
                if none_described { Some(object) } else { suggest::one_of(name, known) }
            }),
        };
        let summary =
            format!("the resource type `{}` has no block `{name}`", self.declaration.id.type_name);
        Diagnostic::error(&block.span, summary).hint(hint)
    }

    fn check_block(&mut self, part: DeclarationPart, block: &ManifestBlock, described: &Block) {
        self.check_labels(block, described);
        let subject = match block.labels.first() {
            Some((label, _)) => format!("the block `{} \"{label}\"`", block.name),
            None => format!("the block `{}`", block.name),
        };
        let namespace = AttributeNamespace {
            part,
            span: &block.span,
            attributes: &block.attributes,
            known: &described.attributes,
            subject,
            kind: format!("the block `{}`", block.name),
        };
        self.check_attributes(&namespace);
    }

    fn check_labels(&mut self, block: &ManifestBlock, described: &Block) {
        let name = &block.name;
        // The key is the label.
        if block.for_each.is_some() {
            return;
        }
        let label_count = usize::from(described.kind == BlockKind::Labelled);
        let message = match block.labels.get(label_count) {
            None if block.labels.len() == label_count => return,
            None => Diagnostic::error(&block.span, format!("a block `{name}` needs a label"))
                .label("missing label"),
            Some((_, span)) if label_count == 0 => {
                Diagnostic::error(span, format!("a block `{name}` cannot have a label"))
            }
            Some((_, span)) => {
                Diagnostic::error(span, format!("a block `{name}` can have only one label"))
                    .label("one too many")
            }
        };
        self.refuse(message.hint(format!("write `{}`", described.written())));
    }

    /// Checks the number of blocks of one name, and that their labels differ.
    fn check_occurrences(&mut self, described: &Block) {
        let declaration = self.declaration;
        let name = &described.name;
        let mut earlier_blocks: Vec<&ManifestBlock> = Vec::new();
        for (_, block) in declaration.blocks_named(name) {
            let label =
                |block: &ManifestBlock| block.labels.first().map(|(label, _)| label.clone());
            let first = match described.kind {
                BlockKind::Single => earlier_blocks.first(),
                BlockKind::Repeated => None,
                BlockKind::Labelled => earlier_blocks
                    .iter()
                    .find(|earlier| label(block).is_some() && label(earlier) == label(block)),
            };
            if let Some(first) = first {
                let summary = match described.kind {
                    BlockKind::Labelled => format!(
                        "duplicate block `{name}` with the same label in `{}`",
                        declaration.id
                    ),
                    BlockKind::Single | BlockKind::Repeated => {
                        format!("duplicate block `{name}` in `{}`", declaration.id)
                    }
                };
                self.refuse(
                    Diagnostic::error(&block.span, summary)
                        .related(&first.span, "first defined here"),
                );
            }
            earlier_blocks.push(block);
        }
        if described.required && earlier_blocks.is_empty() {
            let summary = format!("`{}` needs a block `{name}`", declaration.id);
            let message = Diagnostic::error(&declaration.span, summary).label("missing block");
            let what = first_sentence(&described.doc)
                .map_or_else(String::new, |sentence| format!(": {sentence}"));
            self.refuse(message.hint(format!("write `{}`{what}", described.written())));
        }
    }
}
