//! Resource type `block`: lines between two markers in a text file that somebody else owns, or
//! their absence.

use patterns::Pattern;
use runtime_sdk::path::AbsolutePath;
use runtime_sdk::{
    Action, AttributeType, Capability, Catalog, Compiled, Definition, DefinitionResult, Diagnostic,
    Edge, FileText, Footprint, Mode, Ownership, Parameters, Presence, Principal, ResourceId,
    Semantics, Type, ValidationProgram, Value,
};
use serde::{Deserialize, Serialize};
use text_files::assignments::{Assignment, Dialect};
use text_files::readers::Reader;
use text_files::text_file::Lines;
use text_files::{TextFile, TextFileType};

pub struct Block;

runtime_sdk::export_resource_type!(Block);

/// Part of a marker: 1 to 200 printable characters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MarkerText(String);

impl MarkerText {
    fn check(&self, attribute: &str) -> Result<(), Diagnostic> {
        let is_valid = self.0.trim() == self.0
            && (1..=200).contains(&self.0.len())
            && !self.0.contains(char::is_control);
        let refusal = || {
            Diagnostic::at(
                attribute,
                format!(
                    "`{attribute}` needs 1 to 200 characters, without tabs, line breaks, or spaces at its ends"
                ),
            )
        };
        if is_valid { Ok(()) } else { Err(refusal()) }
    }
}

impl AttributeType for MarkerText {
    fn attribute_type() -> Type {
        String::attribute_type()
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let text = Self(String::from_value(attribute, value)?);
        text.check(attribute)?;
        Ok(text)
    }
}

/// Desired state of a block.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, runtime_sdk::Attributes)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// Absolute path of the file.
    #[attribute(identity, exported)]
    pub path: AbsolutePath,
    /// Name in the two lines that mark the block: `# BEGIN NAME` and `# END NAME`. Each block of a
    /// file has another name.
    #[attribute(identity)]
    pub name: MarkerText,
    /// Lines of the block. A new block is added at the end of the file, or before the first `Match`
    /// of sshd. May be sensitive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content: Option<FileText>,
    /// Line before which a new block is inserted. If the file does not have it, the block is added
    /// at the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
    /// Line after which a new block is inserted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// Regular expression. A new block is inserted after the last line that matches.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after_pattern: Option<String>,
    /// Regular expression. A new block is inserted before the first line that matches.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before_pattern: Option<String>,
    /// If true, a new block is inserted at the top of the file.
    #[attribute(default = false)]
    pub top: bool,
    /// `absent` removes the block and its markers.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
    /// Text that starts a comment in this file. With another one, it is another block.
    #[attribute(identity, default = "#")]
    pub comment: MarkerText,
    /// If true, a missing file is created with mode 0644. Otherwise the resource waits for the
    /// others, which may create it, and then fails.
    #[attribute(default = false)]
    pub create: bool,
    /// Owner of the file: a user name or a numeric id. If omitted, it stays.
    #[attribute(role = Owner)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<Principal>,
    /// Group of the file: a name or a numeric id. If omitted, it stays.
    #[attribute(role = Group)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<Principal>,
    /// Permissions of the file, such as `0640`. If omitted, they stay. A new file with a sensitive
    /// value gets 0600.
    #[attribute(role = Mode)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<Mode>,
    /// Program that must accept the new file: its absolute path and its arguments. `{}` stands for
    /// the path of the file. Files of sshd, sudo and apt have a default.
    #[attribute(identity)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate: Option<ValidationProgram>,
}

impl Desired {
    /// Returns the index for a new block. `None` if the declaration names none, or the file lacks that line.
    fn place(&self, lines: &[String]) -> Result<Option<usize>, Diagnostic> {
        let exact = |line: &Option<String>| Some(format!("^{}$", patterns::escape(line.as_ref()?)));
        let anchors = [
            ("after", exact(&self.after)),
            ("before", exact(&self.before)),
            ("after_pattern", self.after_pattern.clone()),
            ("before_pattern", self.before_pattern.clone()),
            ("top", self.top.then(String::new)),
        ];
        let mut anchors = anchors.into_iter().filter_map(|(name, pattern)| Some((name, pattern?)));
        let Some((name, pattern)) = anchors.next() else { return Ok(None) };
        if let Some((other, _)) = anchors.next() {
            return Err(Diagnostic::at(
                other,
                format!("`{other}` cannot be combined with `{name}`"),
            ));
        }
        let found = Pattern::new(name, &pattern)?.positions(lines)?;
        Ok(if self.after.is_some() || self.after_pattern.is_some() {
            found.last().map(|index| index + 1)
        } else {
            found.first().copied()
        })
    }
}

fn claimed_part(MarkerText(name): &MarkerText, MarkerText(comment): &MarkerText) -> [String; 1] {
    [if comment == "#" { format!("block {name}") } else { format!("block {comment} {name}") }]
}

impl Definition for Block {
    const TYPE: &'static str = "block";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "A marked block of lines in a text file, or its absence.";

    type Attributes = Desired;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        TextFile::capabilities()
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        let path = Desired::path(parameters)?;
        let validate = Desired::validate(parameters)?;
        Ok(TextFile::footprint(
            &path.0,
            validate.as_ref(),
            claimed_part(&Desired::name(parameters)?, &Desired::comment(parameters)?),
        ))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        Compiled::from_attributes::<Self>(parameters)
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        desired.name.check("name")?;
        desired.comment.check("comment")?;
        desired.place(&[])?;
        if desired.ensure == Presence::Present && desired.content.is_none() {
            return Err(Diagnostic::at(
                "content",
                "the block needs `content`, or `ensure = \"absent\"`",
            )
            .into());
        }
        let markers = markers(desired);
        if desired
            .content
            .iter()
            .flat_map(|content| content.as_str().lines())
            .any(|line| markers.iter().any(|marker| marker == line))
        {
            return Err(
                Diagnostic::at("content", "`content` contains a marker of the block").into()
            );
        }
        let mut semantics =
            Self::file(desired).semantics(claimed_part(&desired.name, &desired.comment))?;
        if let (Presence::Present, Some(content)) = (desired.ensure, &desired.content) {
            semantics.access = runtime_sdk::Access::of_lines(&desired.path, content.as_str());
        }
        Self::ownership(desired).semantics(semantics)
    }

    fn relationships(
        id: &ResourceId,
        _desired: Option<&Desired>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        Ok(catalog.edges_of_file(id))
    }
}

fn markers(desired: &Desired) -> [String; 2] {
    let end = match desired.comment.0.as_str() {
        "<!--" => " -->",
        "/*" => " */",
        _ => "",
    };
    ["BEGIN", "END"].map(|word| format!("{} {word} {}{end}", desired.comment.0, desired.name.0))
}

text_files::state_of_text_file!(Block);

impl TextFileType for Block {
    const ATTRIBUTE: &'static str = "content";

    fn file(desired: &Desired) -> TextFile<'_> {
        TextFile {
            path: &desired.path,
            create: desired.create,
            validate: desired.validate.as_ref(),
        }
    }

    fn ownership(desired: &Desired) -> Ownership<'_> {
        Ownership {
            owner: desired.owner.as_ref(),
            group: desired.group.as_ref(),
            mode: desired.mode,
        }
    }

    fn edit(desired: &Desired, text: &str) -> Result<String, Diagnostic> {
        let mut lines = Lines::of(text);
        let [begin, end] = markers(desired);
        let content = if desired.ensure == Presence::Present {
            desired.content.as_ref().map(FileText::as_str)
        } else {
            None
        };
        let place = desired.place(&lines.list)?;
        // After a `Match`, its values would hold for some connections only.
        let own = Dialect::Ssh.parse(&Lines::of(content.unwrap_or_default()).list).assignments;
        let is_global = Reader::of(&desired.path)
            .is_some_and(|reader| reader.dialect == Dialect::Ssh)
            && own.first().is_some_and(|first| first.section.is_empty());
        let first_match = if is_global {
            Dialect::Ssh.parse(&lines.list).sections.first().map(|(at, _)| *at)
        } else {
            None
        };
        let is_new = !lines.list.iter().any(|line| line.trim() == begin || line.trim() == end);
        let place = if is_new { place.or(first_match) } else { None };
        if let Some(at) = place.map(|at| lines.outside_blocks(at)) {
            if content.is_some() && lines.list[..at].last().is_some_and(|line| line.ends_with('\\'))
            {
                let message = format!(
                    "line {at} ends with `\\`, so the marker of the block would become a part of it"
                );
                return Err(Diagnostic::new(message).hint("choose another place, or use `line`"));
            }
            lines.list.splice(at..at, [begin.clone(), end.clone()]);
        }
        lines.replace_block([&begin, &end], content)?;
        Ok(lines.text(text))
    }

    fn declares(desired: &Desired, assignment: &Assignment) -> bool {
        let Assignment { prefix, value, suffix, .. } = assignment;
        let line = format!("{prefix}{}{suffix}", value.as_deref().unwrap_or_default());
        desired.ensure == Presence::Present
            && desired.content.iter().flat_map(|text| text.as_str().lines()).any(|own| own == line)
    }

    fn action(desired: &Desired, text: &str) -> Action {
        let [begin, _] = markers(desired);
        match desired.ensure {
            Presence::Absent => Action::Delete,
            Presence::Present if text.lines().any(|line| line.trim() == begin) => Action::Update,
            Presence::Present => Action::Create,
        }
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};

    use super::*;

    fn block(content: &str) -> Declaration {
        Declaration::new().set("path", "/etc/hosts").set("name", "vpn").set("content", content)
    }

    fn edit(declaration: &Declaration, text: &str) -> Result<String, String> {
        let desired = testing::compile::<Block>(declaration, testing::any_digest).unwrap();
        Block::edit(&desired, text).map_err(|error| error.message)
    }

    #[test]
    fn definition_functions_agree() {
        testing::check_description::<Block>();
        let absent =
            Declaration::new().set("path", "/etc/hosts").set("name", "vpn").set("ensure", "absent");
        for declaration in [block("a\n"), block("").set("comment", ";").set("create", true), absent]
        {
            testing::agree::<Block>(&declaration);
        }
        assert!(testing::compile::<Block>(&block("# END vpn"), testing::any_digest).is_err());
    }

    #[test]
    fn block_finds_its_place() {
        for (attribute, value, before, after) in [
            ("after", serde_json::json!("x."), "x.\n", "xy\n"),
            ("after_pattern", "^x".into(), "x.\nxy\n", ""),
            ("before_pattern", "y".into(), "x.\n", "xy\n"),
            ("top", true.into(), "", "x.\nxy\n"),
        ] {
            let declaration = block("a").set("comment", "<!--").set(attribute, value);
            let expected = format!("{before}<!-- BEGIN vpn -->\na\n<!-- END vpn -->\n{after}");
            assert_eq!(edit(&declaration, "x.\nxy\n").unwrap(), expected);
        }
    }

    #[test]
    fn block_is_added_replaced_and_removed() {
        let one = edit(&block("a\nb"), "first\n").unwrap();
        assert_eq!(one, "first\n# BEGIN vpn\na\nb\n# END vpn\n");
        assert_eq!(edit(&block("a\nb\n"), &one).unwrap(), one);
        assert_eq!(
            edit(&block("a").set("before", "x"), "x\n").unwrap(),
            "# BEGIN vpn\na\n# END vpn\nx\n"
        );
        let two = edit(&block("c"), &format!("{one}last\n")).unwrap();
        assert_eq!(two, "first\n# BEGIN vpn\nc\n# END vpn\nlast\n");
        let absent =
            Declaration::new().set("path", "/etc/hosts").set("name", "vpn").set("ensure", "absent");
        assert_eq!(edit(&absent, &two).unwrap(), "first\nlast\n");
    }

    #[test]
    fn incomplete_markers_are_refused() {
        assert!(edit(&block("a"), "# BEGIN vpn\nx\n").unwrap_err().contains("once each"));
        assert!(
            edit(&block("a"), "# BEGIN vpn\nx\n# BEGIN vpn\n# END vpn\n")
                .unwrap_err()
                .contains("once each")
        );
        assert!(
            edit(&block("a"), "# BEGIN vpn\n# BEGIN b\n# END b\n# END vpn\n")
                .unwrap_err()
                .contains("another block")
        );
        assert_eq!(
            edit(&block("a"), " # BEGIN vpn\nx\n # END vpn\n").unwrap(),
            "# BEGIN vpn\na\n# END vpn\n"
        );
    }
}
