//! Resource type `line`: a line in a text file that somebody else owns, or its absence.

use regex_lite::Regex;
use runtime_sdk::assignments::{Assignment, Dialect};
use runtime_sdk::path::AbsolutePath;
use runtime_sdk::readers::{self, Reader};
use runtime_sdk::text_file::Lines;
use runtime_sdk::{
    Access, Action, AttributeType, Capability, Catalog, Compiled, Definition, DefinitionResult,
    Diagnostic, Edge, FileText, Footprint, Mode, Ownership, Parameters, Presence, Principal,
    ResourceId, Semantics, TextFile, TextFileType, Type, ValidationProgram, Value,
};
use serde::{Deserialize, Serialize};

pub struct Line;

runtime_sdk::export_resource_type!(Line);

/// Text without a line break.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct LineText(String);

impl LineText {
    fn is_header(&self) -> bool {
        !Dialect::Ini.parse(std::slice::from_ref(&self.0)).sections.is_empty()
    }

    fn check(&self, attribute: &str) -> Result<(), Diagnostic> {
        if self.0.trim().is_empty() || self.0.contains(['\n', '\r', '\0']) {
            return Err(Diagnostic::at(
                attribute,
                format!("`{attribute}` is empty, or has several lines"),
            )
            .hint("`block` manages several lines"));
        }
        Ok(())
    }
}

impl AttributeType for LineText {
    fn attribute_type() -> Type {
        String::attribute_type()
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let text = Self(String::from_value(attribute, value)?);
        text.check(attribute)?;
        Ok(text)
    }
}

/// Desired state of a line.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, runtime_sdk::Attributes)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// Absolute path of the file.
    #[attribute(identity, exported)]
    pub path: AbsolutePath,
    /// Text of the line, without a line break. May be sensitive, if `pattern` finds the line.
    #[attribute(identity)]
    pub line: FileText,
    /// `present` adds the line if the file does not have it. `absent` removes it everywhere.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
    /// Regular expression for the old forms of the line. The first line that matches is replaced,
    /// and the others are removed.
    #[attribute(identity, alias = "match")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pattern: Option<String>,
    /// Line after which a new line is inserted. If omitted, it is added at the end. If this is the
    /// header of a section, such as `[mysqld]`, only the lines of that section count.
    #[attribute(identity)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<LineText>,
    /// Line before which a new line is inserted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<LineText>,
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
    fn parsed_pattern(&self) -> Result<Option<Regex>, Diagnostic> {
        let invalid = |error| {
            Diagnostic::at("pattern", format!("`pattern` is no regular expression: {error}"))
        };
        self.pattern.as_deref().map(Regex::new).transpose().map_err(invalid)
    }

    /// Returns the indices of the lines that count: those of one section, or all.
    fn section_range(&self, lines: &[String]) -> std::ops::Range<usize> {
        let is_sshd = Reader::of(&self.path).is_some_and(|reader| reader.dialect == Dialect::Ssh);
        let headers = if is_sshd { Dialect::Ssh } else { Dialect::Ini }.parse(lines).sections;
        let is_anchor = |at: &usize| self.after.as_ref().is_some_and(|after| after.0 == lines[*at]);
        let end_after = |start: usize| {
            headers.iter().map(|(at, _)| *at).find(|at| *at >= start).unwrap_or(lines.len())
        };
        let is_placed = self.after.is_some()
            || self.before.is_some()
            || self.line.as_str().starts_with([' ', '\t']);
        let is_header = !Dialect::Ssh.parse(&[self.line.as_str().to_owned()]).sections.is_empty();
        match headers.iter().map(|(at, _)| *at).rfind(is_anchor) {
            Some(at) if !self.line.as_str().starts_with('[') => at + 1..end_after(at + 1),
            None if self.after.as_ref().is_some_and(LineText::is_header)
                && !self.line.as_str().starts_with('[') =>
            {
                0..0
            }
            // After a `Match`, a line would hold for some connections only.
            None if is_sshd && !is_placed && !is_header && self.ensure == Presence::Present => {
                0..end_after(0)
            }
            _ => 0..lines.len(),
        }
    }
}

/// Returns the name of the part of the file. A sensitive line has the name of its pattern.
fn part_name(line: &FileText, pattern: Option<&str>, after: Option<&LineText>) -> [String; 1] {
    let name = if line.is_sensitive() {
        format!("pattern {}", pattern.unwrap_or_default())
    } else {
        format!("line {}", line.as_str())
    };
    [after
        .filter(|after| after.is_header())
        .map_or_else(|| name.clone(), |section| format!("{name} in {}", section.0))]
}

impl Definition for Line {
    const TYPE: &'static str = "line";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "A line in a text file, or its absence.";

    type Attributes = Desired;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        TextFile::capabilities()
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        let (path, validate) = (Desired::path(parameters)?, Desired::validate(parameters)?);
        let part = part_name(
            &Desired::line(parameters)?,
            Desired::pattern(parameters)?.as_deref(),
            Desired::after(parameters)?.as_ref(),
        );
        Ok(TextFile::footprint(&path.0, validate.as_ref(), part))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        Compiled::from_attributes::<Self>(parameters)
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        LineText(desired.line.as_str().to_owned()).check("line")?;
        if desired.line.is_sensitive() && desired.pattern.is_none() {
            return Err(Diagnostic::at("line", "a sensitive line needs `pattern`")
                .hint("the pattern finds the line with the old secret, such as `^password=`")
                .into());
        }
        desired.after.iter().try_for_each(|after| after.check("after"))?;
        desired.before.iter().try_for_each(|before| before.check("before"))?;
        if desired.after.is_some() && desired.before.is_some() {
            return Err(Diagnostic::at("before", "`before` cannot be combined with `after`").into());
        }
        if desired.parsed_pattern()?.is_some_and(|pattern| pattern.is_match("")) {
            return Err(Diagnostic::at(
                "pattern",
                "`pattern` matches an empty line, so it may match every line",
            )
            .into());
        }
        let part = part_name(&desired.line, desired.pattern.as_deref(), desired.after.as_ref());
        let mut semantics = Self::file(desired).semantics(part)?;
        if desired.ensure == Presence::Present {
            semantics.access = Access::of_lines(&desired.path, desired.line.as_str());
        }
        Self::ownership(desired).semantics(semantics)
    }

    fn relationships(
        id: &ResourceId,
        _desired: Option<&Desired>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        Ok(TextFile::edges(id, catalog))
    }
}

impl TextFileType for Line {
    const ATTRIBUTE: &'static str = "line";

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
        let (mut lines, line, pattern) =
            (Lines::of(text), desired.line.as_str(), desired.parsed_pattern()?);
        let section = desired.section_range(&lines.list);
        // sshd, sudo and apt read any white space alike.
        let ignores_spaces =
            desired.ensure == Presence::Absent && readers::validator(&desired.path).is_some();
        let is_same = |other: &String| {
            other == line
                || (ignores_spaces && other.split_whitespace().eq(line.split_whitespace()))
        };
        let is_own = |other: &String| {
            is_same(other) || pattern.as_ref().is_some_and(|pattern| pattern.is_match(other))
        };
        let found: Vec<usize> =
            section.clone().filter(|index| is_own(&lines.list[*index])).collect();
        let missing = |attribute| {
            Diagnostic::at(attribute, format!("the file does not have the line in `{attribute}`"))
        };
        let place = match (desired.ensure, found.first(), &desired.after, &desired.before) {
            (Presence::Absent, ..) => None,
            (_, Some(_), ..) if pattern.is_none() => return Ok(text.to_owned()),
            (_, Some(first), ..) => Some(*first),
            (_, _, Some(after), _) => Some(
                lines
                    .list
                    .iter()
                    .rposition(|other| *other == after.0)
                    .ok_or_else(|| missing("after"))?
                    + 1,
            ),
            (_, _, _, Some(before)) => Some(
                lines
                    .list
                    .iter()
                    .position(|other| *other == before.0)
                    .ok_or_else(|| missing("before"))?,
            ),
            _ => Some(lines.outside_blocks(section.end)),
        };
        found.iter().rev().for_each(|index| drop(lines.list.remove(*index)));
        place.into_iter().for_each(|index| lines.list.insert(index, line.to_owned()));
        Ok(lines.text(text))
    }

    /// Somebody else has added a copy of the line, and `absent` would remove both.
    fn reason_to_stay(desired: &Desired, text: &str) -> Option<String> {
        let (lines, line) = (Lines::of(text).list, desired.line.as_str());
        let copies = lines[desired.section_range(&lines)].iter().filter(|other| *other == line);
        (copies.count() > 1 && Access::of_lines(&desired.path, line).is_none())
            .then(|| format!("`{}` has the line once more", desired.path.0))
    }

    fn declares(desired: &Desired, assignment: &Assignment) -> bool {
        let Assignment { prefix, value, suffix, .. } = assignment;
        desired.line.as_str() == format!("{prefix}{}{suffix}", value.as_deref().unwrap_or_default())
    }

    /// A line that has replaced another one must not be deleted later.
    fn action(desired: &Desired, text: &str) -> Action {
        let replaces = desired
            .parsed_pattern()
            .ok()
            .flatten()
            .is_some_and(|pattern| text.lines().any(|line| pattern.is_match(line)));
        match desired.ensure {
            Presence::Absent => Action::Delete,
            Presence::Present if replaces => Action::Update,
            Presence::Present => Action::Create,
        }
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};

    use super::*;

    fn line(text: &str) -> Declaration {
        Declaration::new().set("path", "/etc/hosts.allow").set("line", text)
    }

    fn edit(declaration: &Declaration, text: &str) -> Result<String, String> {
        let desired = testing::compile::<Line>(declaration, testing::any_digest).unwrap();
        Line::edit(&desired, text).map_err(|error| error.message)
    }

    #[test]
    fn definition_functions_agree() {
        testing::check_description::<Line>();
        let full = line("b")
            .set("after", "a")
            .set("create", true)
            .set("validate", serde_json::json!(["/bin/true", "{}"]));
        for declaration in [line("a"), line("a").set("ensure", "absent"), full] {
            testing::agree::<Line>(&declaration);
        }
        for invalid in ["", " ", "a\nb"] {
            assert!(
                testing::compile::<Line>(&line(invalid), testing::any_digest).is_err(),
                "{invalid:?}"
            );
        }
    }

    #[test]
    fn missing_line_is_added_once() {
        assert_eq!(edit(&line("b"), "a\n").unwrap(), "a\nb\n");
        assert_eq!(edit(&line("b"), "b\na").unwrap(), "b\na");
        assert_eq!(edit(&line("b").set("after", "a"), "a\na\nc\n").unwrap(), "a\na\nb\nc\n");
        assert_eq!(
            edit(&line("b").set("after", "x"), "a\n").unwrap_err(),
            "the file does not have the line in `after`"
        );
    }

    #[test]
    fn line_finds_its_place() {
        assert_eq!(
            edit(&line("a=2").set("pattern", "^#?a="), "#a=0\nb\na=1\n").unwrap(),
            "a=2\nb\n"
        );
        assert_eq!(edit(&line("b").set("before", "c"), "a\nc\nc\n").unwrap(), "a\nb\nc\nc\n");
        assert_eq!(
            edit(&line("p=1").set("after", "[a]"), "[a]\n[b]\np=1\n").unwrap(),
            "[a]\np=1\n[b]\np=1\n"
        );
        assert_eq!(
            edit(&line("X no").set("path", "/etc/ssh/sshd_config"), "Match all\nX no\n").unwrap(),
            "X no\nMatch all\nX no\n"
        );
    }

    #[test]
    fn absent_line_is_removed_everywhere() {
        assert_eq!(edit(&line("b").set("ensure", "absent"), "b\na\nb\n").unwrap(), "a\n");
    }
}
