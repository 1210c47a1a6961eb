//! Resource type `line`: a line in a text file that somebody else owns, or its absence.

use patterns::Pattern;
use runtime_sdk::path::AbsolutePath;
use runtime_sdk::{
    Access, Action, AttributeType, Capability, Catalog, Compiled, Definition, DefinitionResult,
    Diagnostic, Edge, FileText, Footprint, Mode, Ownership, Parameters, Presence, Principal,
    ResourceId, Semantics, Type, ValidationProgram, Value,
};
use serde::{Deserialize, Serialize};
use text_files::assignments::{Assignment, Dialect};
use text_files::readers::{self, Reader};
use text_files::text_file::Lines;
use text_files::{TextFile, TextFileType};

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
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<FileText>,
    /// `present` adds the line if the file does not have it. `absent` removes it everywhere.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
    /// Regular expression for the old forms of the line. The line that matches is replaced.
    /// With `absent`, all such lines are removed, and `line` is optional.
    #[attribute(identity, alias = "match")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pattern: Option<String>,
    /// Text that replaces each match of `pattern`, in all lines, in place of `line`. `\1` or `\g<1>` stands for the first
    /// group. Without a match, nothing changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replacement: Option<String>,
    /// Line after which a new line is inserted. If omitted, it is added at the end. If this is the
    /// header of a section, such as `[mysqld]`, only the lines of that section count.
    #[attribute(identity)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<LineText>,
    /// Line before which a new line is inserted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<LineText>,
    /// Regular expression. A new line is inserted after the last line that matches, or else at the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after_pattern: Option<String>,
    /// Regular expression. A new line is inserted before the first line that matches, or else at the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before_pattern: Option<String>,
    /// If true, a new line is inserted at the top of the file.
    #[attribute(default = false)]
    pub top: bool,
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
    fn text(&self) -> &str {
        self.line.as_ref().map_or("", FileText::as_str)
    }

    fn parsed_pattern(&self) -> Result<Option<Pattern>, Diagnostic> {
        parse("pattern", self.pattern.as_deref())
    }

    /// Returns the attributes that say where a new line goes.
    fn places(&self) -> Vec<&'static str> {
        let all = [
            ("after", self.after.is_some()),
            ("before", self.before.is_some()),
            ("after_pattern", self.after_pattern.is_some()),
            ("before_pattern", self.before_pattern.is_some()),
            ("top", self.top),
        ];
        all.into_iter().filter(|(_, is_set)| *is_set).map(|(name, _)| name).collect()
    }

    /// Returns the index for a new line. `None` is the end.
    fn place(&self, lines: &[String]) -> Result<Option<usize>, Diagnostic> {
        let missing = |attribute| {
            Diagnostic::at(attribute, format!("the file does not have the line in `{attribute}`"))
        };
        Ok(if let Some(after) = &self.after {
            Some(
                lines
                    .iter()
                    .rposition(|other| *other == after.0)
                    .ok_or_else(|| missing("after"))?
                    + 1,
            )
        } else if let Some(before) = &self.before {
            Some(
                lines
                    .iter()
                    .position(|other| *other == before.0)
                    .ok_or_else(|| missing("before"))?,
            )
        } else if let Some(after) = parse("after_pattern", self.after_pattern.as_deref())? {
            after.positions(lines)?.last().map(|index| index + 1)
        } else if let Some(before) = parse("before_pattern", self.before_pattern.as_deref())? {
            before.positions(lines)?.first().copied()
        } else {
            self.top.then_some(0)
        })
    }

    /// Returns the indices of the lines that count: those of one section, or all.
    fn section_range(&self, lines: &[String]) -> std::ops::Range<usize> {
        let is_sshd = Reader::of(&self.path).is_some_and(|reader| reader.dialect == Dialect::Ssh);
        let headers = if is_sshd { Dialect::Ssh } else { Dialect::Ini }.parse(lines).sections;
        let is_anchor = |at: &usize| self.after.as_ref().is_some_and(|after| after.0 == lines[*at]);
        let end_after = |start: usize| {
            headers.iter().map(|(at, _)| *at).find(|at| *at >= start).unwrap_or(lines.len())
        };
        let is_anywhere = self.replacement.is_some()
            || (self.places().is_empty() && self.text().starts_with([' ', '\t']));
        let is_header = !Dialect::Ssh.parse(&[self.text().to_owned()]).sections.is_empty();
        match headers.iter().map(|(at, _)| *at).rfind(is_anchor) {
            Some(at) if !self.text().starts_with('[') => at + 1..end_after(at + 1),
            None if self.after.as_ref().is_some_and(LineText::is_header)
                && !self.text().starts_with('[') =>
            {
                0..0
            }
            // After a `Match`, a line would hold for some connections only. So only the section with its anchor counts.
            None if is_sshd && !is_anywhere && !is_header && self.ensure == Presence::Present => {
                let place = self.place(lines).ok().flatten().unwrap_or_default();
                let start = headers
                    .iter()
                    .map(|(at, _)| at + 1)
                    .rfind(|start| *start <= place)
                    .unwrap_or_default();
                start..end_after(start)
            }
            _ => 0..lines.len(),
        }
    }
}

fn parse(attribute: &'static str, pattern: Option<&str>) -> Result<Option<Pattern>, Diagnostic> {
    pattern.map(|pattern| Pattern::new(attribute, pattern)).transpose()
}

/// Returns true if a pattern looks for the end of a line from Windows.
fn needs_carriage_return(pattern: &str) -> bool {
    let pattern = pattern.replace(r"\\", "");
    let last = pattern.trim_end_matches(['$', '+']);
    last.ends_with('\r') || last.ends_with(r"\r")
}

fn needs_edge_of_file(pattern: &str) -> bool {
    let pattern = pattern.replace(r"\\", "");
    [r"\A", r"\Z", r"\z"].iter().any(|anchor| pattern.contains(anchor))
}

fn is_comment(line: &str) -> bool {
    line.trim_start().starts_with(['#', ';'])
}

/// Returns those of the `matches` that give way to `line`. A comment does so only if nothing else matches.
fn replaced_lines(
    lines: &[String],
    matches: &[usize],
    line: &str,
) -> Result<Vec<usize>, Diagnostic> {
    let is_active = |index: &usize| !is_comment(&lines[*index]);
    let active: Vec<_> = matches.iter().copied().filter(is_active).collect();
    if let Some([first, second]) = active
        .windows(2)
        .find(|pair| !lines[pair[0]].split_whitespace().eq(lines[pair[1]].split_whitespace()))
    {
        let message = format!(
            "`pattern` matches different lines, {} and {}, and one of them would be lost",
            first + 1,
            second + 1
        );
        return Err(Diagnostic::at("pattern", message).hint("make the pattern match one line, or write its `[section]` in `after`; to change all lines, use `replacement`"));
    }
    let own: Vec<_> =
        matches.iter().copied().filter(|index| is_active(index) || lines[*index] == line).collect();
    Ok(if own.is_empty() { matches.last().copied().into_iter().collect::<Vec<_>>() } else { own })
}

/// Replaces each match in these lines. Fails if each run would change them again.
fn replace_all(
    lines: &mut [String],
    pattern: &Pattern,
    replacement: &str,
) -> Result<(), Diagnostic> {
    for line in lines {
        *line = pattern.replace_all(line, replacement)?;
        if pattern.replace_all(line, replacement)? != *line {
            return Err(Diagnostic::at("pattern", "each run would change the file again").hint(
                "write a pattern that does not match the result, or that matches the whole line",
            ));
        }
    }
    Ok(())
}

/// Returns the names of the part of the file: its text, if that may be shown, and the pattern that finds it. A resource
/// that keeps one of the two has the same line as before, so no old line must be deleted.
fn part_names(
    line: Option<&FileText>,
    pattern: Option<&str>,
    after: Option<&LineText>,
) -> Vec<String> {
    let line = line.filter(|line| !line.is_sensitive()).map(FileText::as_str);
    let finds_line = |pattern: &&str| {
        line.is_none_or(|line| {
            Pattern::new("pattern", pattern)
                .and_then(|pattern| pattern.is_match(line))
                .unwrap_or_default()
        })
    };
    let section = after
        .filter(|after| after.is_header())
        .map(|section| format!(" in {}", section.0))
        .unwrap_or_default();
    [("line", line), ("pattern", pattern.filter(finds_line))]
        .into_iter()
        .filter_map(|(kind, text)| Some(format!("{kind} {}{section}", text?)))
        .collect()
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
        let path = Desired::path(parameters)?;
        let validate = Desired::validate(parameters)?;
        let part = part_names(
            Desired::line(parameters)?.as_ref(),
            Desired::pattern(parameters)?.as_deref(),
            Desired::after(parameters)?.as_ref(),
        );
        Ok(TextFile::footprint(&path.0, validate.as_ref(), part))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        let compiled = Compiled::from_attributes::<Self>(parameters)?;
        let is_section = |after: &LineText| {
            after.is_header()
                || (after.0.starts_with("Match ") && Reader::of(&compiled.desired.path).is_some())
        };
        if compiled.desired.ensure == Presence::Present
            && let Some(pattern) = compiled.desired.parsed_pattern()?
            && pattern.has_group_in(compiled.desired.text())
        {
            let message = "`line` refers to a group of `pattern`, but would be written as it is";
            let hint = "write `replacement` in place of `line`; if the backslash belongs into the file, write the group as `(?:…)`";
            return Err(Diagnostic::at("line", message).hint(hint).into());
        }
        if compiled.desired.pattern.as_deref().is_some_and(needs_carriage_return) {
            let message =
                "`pattern` ends with a carriage return, but sees each line without its end";
            return Err(Diagnostic::at("pattern", message)
                .hint("to change the ends of lines, use `file` or `exec`")
                .into());
        }
        if compiled.desired.replacement.is_some()
            && compiled.desired.pattern.as_deref().is_some_and(needs_edge_of_file)
        {
            let message =
                "`pattern` looks for the start or end of the file, but sees one line at a time";
            return Err(Diagnostic::at("pattern", message)
                .hint("write `^` or `$`, and make the pattern match only that line")
                .into());
        }
        if compiled.desired.replacement.is_some() && compiled.desired.ensure == Presence::Absent {
            return Err(Diagnostic::at("ensure", "a replacement cannot be absent").into());
        }
        if compiled.desired.replacement.is_some()
            && !compiled.desired.after.as_ref().is_some_and(is_section)
            && let Some(place) = compiled.desired.places().first()
        {
            let error = Diagnostic::at(
                place,
                format!("`{place}` places a new line, and does not limit `replacement`"),
            );
            return Err(error.hint("make `pattern` match only your lines, or write the header of their section in `after`").into());
        }
        Ok(compiled)
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        match (&desired.line, &desired.replacement, desired.parsed_pattern()?) {
            (Some(line), None, _) => LineText(line.as_str().to_owned()).check("line")?,
            (None, None, Some(_)) if desired.ensure == Presence::Absent => {}
            (None, Some(replacement), Some(pattern))
                if !replacement.contains(['\n', '\r', '\0']) =>
            {
                pattern.replace_all("", replacement)?;
            }
            (None, None, _) => return Err(Diagnostic::at("line", "`line` is missing").into()),
            (_, Some(_), _) => {
                let message = "`replacement` must be one line, and needs `pattern` but no `line`";
                return Err(Diagnostic::at("replacement", message).into());
            }
        }
        if desired.line.as_ref().is_some_and(FileText::is_sensitive) && desired.pattern.is_none() {
            return Err(Diagnostic::at("line", "a sensitive line needs `pattern`")
                .hint("the pattern finds the line with the old secret, such as `^password=`")
                .into());
        }
        desired.after.iter().try_for_each(|after| after.check("after"))?;
        desired.before.iter().try_for_each(|before| before.check("before"))?;
        parse("after_pattern", desired.after_pattern.as_deref())?;
        parse("before_pattern", desired.before_pattern.as_deref())?;
        if let [first, second, ..] = desired.places()[..] {
            let message = format!("`{second}` cannot be combined with `{first}`");
            return Err(Diagnostic::at(second, message).into());
        }
        if let Some(pattern) = desired.parsed_pattern()?
            && desired.replacement.is_none()
            && pattern.is_match("")?
            // Unless the pattern also matches any text, it is meant to remove the empty lines.
            && (desired.ensure == Presence::Present || pattern.is_match("any text")?)
        {
            return Err(Diagnostic::at(
                "pattern",
                "`pattern` matches an empty line, so it may match every line",
            )
            .into());
        }
        let part =
            part_names(desired.line.as_ref(), desired.pattern.as_deref(), desired.after.as_ref());
        let mut semantics = Self::file(desired).semantics(part)?;
        if desired.ensure == Presence::Present && desired.line.is_some() {
            semantics.access = Access::of_lines(&desired.path, desired.text());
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

text_files::state_of_text_file!(Line);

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
        let mut lines = Lines::of(text);
        let line = desired.text();
        let pattern = desired.parsed_pattern()?;
        let section = desired.section_range(&lines.list);
        if let Some((pattern, replacement)) = pattern.as_ref().zip(desired.replacement.as_ref()) {
            // A removal cannot know the earlier text.
            if desired.ensure == Presence::Present {
                replace_all(&mut lines.list[section], pattern, replacement)?;
            }
            return Ok(lines.text(text));
        }
        // sshd, sudo and apt read any white space alike.
        let ignores_spaces =
            desired.ensure == Presence::Absent && readers::validator(&desired.path).is_some();
        let is_same = |other: &String| {
            other == line
                || (ignores_spaces && other.split_whitespace().eq(line.split_whitespace()))
        };
        let matches = pattern
            .as_ref()
            .map(|pattern| pattern.positions(&lines.list))
            .transpose()?
            .unwrap_or_default();
        let is_own = |index: &usize| {
            (desired.line.is_some() && is_same(&lines.list[*index]))
                || matches.binary_search(index).is_ok()
        };
        let mut found: Vec<_> = section.clone().filter(is_own).collect();
        if desired.ensure == Presence::Absent {
            found.iter().rev().for_each(|index| drop(lines.list.remove(*index)));
            return Ok(lines.text(text));
        }

        found = replaced_lines(&lines.list, &found, line)?;
        if found.is_empty() {
            let place = desired.place(&lines.list)?;
            lines.list.insert(
                place.unwrap_or_else(|| lines.outside_blocks(section.end)),
                line.to_owned(),
            );
        }
        // Each copy stays, since it may stand in a section of its own.
        for index in found {
            line.clone_into(&mut lines.list[index]);
        }
        Ok(lines.text(text))
    }

    fn needs_file(desired: &Desired) -> bool {
        desired.replacement.is_some() && desired.ensure == Presence::Present
    }

    /// Another line that matches the pattern is somebody else's. But a key or a rule of sudo also goes after an edit.
    fn for_removal(desired: &Desired) -> Option<Desired> {
        if desired.ensure == Presence::Present {
            return None;
        }
        let line = desired.line.as_ref().filter(|line| !line.is_sensitive())?;
        Access::of_lines(&desired.path, line.as_str())
            .is_none()
            .then(|| Desired { pattern: None, ..desired.clone() })
    }

    /// Somebody else has added a copy of the line, and `absent` would remove both.
    fn reason_to_stay(desired: &Desired, text: &str) -> Option<String> {
        let lines = Lines::of(text).list;
        let line = desired.text();
        let copies = lines[desired.section_range(&lines)].iter().filter(|other| *other == line);
        (copies.count() > 1 && Access::of_lines(&desired.path, line).is_none())
            .then(|| format!("`{}` has the line once more", desired.path.0))
    }

    fn declares(desired: &Desired, assignment: &Assignment) -> bool {
        let Assignment { prefix, value, suffix, .. } = assignment;
        desired.text() == format!("{prefix}{}{suffix}", value.as_deref().unwrap_or_default())
    }

    /// A line that has replaced another one must not be deleted later, unless that was a comment.
    fn action(desired: &Desired, text: &str) -> Action {
        let replaces = desired.parsed_pattern().ok().flatten().is_some_and(|pattern| {
            text.lines().any(|line| {
                (desired.replacement.is_some() || !is_comment(line))
                    && pattern.is_match(line).unwrap_or(true)
            })
        });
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
    fn patterns_are_anchors() {
        let text = "#Port 22\n#Port 23\nx\n";
        for (attribute, value, expected) in [
            ("after_pattern", serde_json::json!("^#Port"), "#Port 22\n#Port 23\nb\nx\n"),
            ("before_pattern", "2[34]$".into(), "#Port 22\nb\n#Port 23\nx\n"),
            ("after_pattern", "^none".into(), "#Port 22\n#Port 23\nx\nb\n"),
            ("top", true.into(), "b\n#Port 22\n#Port 23\nx\n"),
        ] {
            let declaration = line("b").set(attribute, value);
            assert_eq!(edit(&declaration, text).unwrap(), expected);
            assert_eq!(edit(&declaration, expected).unwrap(), expected);
        }
    }

    #[test]
    fn pattern_alone_removes_and_replaces() {
        let of = |pattern: &str| Declaration::new().set("path", "/etc/a").set("pattern", pattern);
        assert_eq!(edit(&of("^a").set("ensure", "absent"), "a1\n\nb\na2\n").unwrap(), "\nb\n");
        assert_eq!(edit(&of(r"^\s*$").set("ensure", "absent"), "a\n\n \nb\n").unwrap(), "a\nb\n");
        for (pattern, replacement, expected) in [
            ("old", "$new", Ok("$new $new\r\nk=$new\r\n")),
            ("^(k)=.*", r"\1=\\1", Ok("old old\r\nk=\\1\r\n")),
            ("none", "x", Ok("old old\r\nk=old\r\n")),
            ("old", "older", Err("each run would change the file again")),
        ] {
            let declaration = of(pattern).set("replacement", replacement);
            testing::agree::<Line>(&declaration);
            let edited = edit(&declaration, "old old\r\nk=old\r\n");
            assert_eq!(edited.as_deref().map_err(String::as_str), expected);
        }
        assert!(edit(&of(r"^a[^\n]*").set("replacement", "b"), "ab\n").is_ok());
        for invalid in [
            of(r"a\nb").set("replacement", "c"),
            of(r"\Aa").set("replacement", "c"),
            of("a"),
            of("a|").set("ensure", "absent"),
            of("a").set("replacement", r"\1"),
            line("a").set("replacement", "b"),
        ] {
            assert!(testing::compile::<Line>(&invalid, testing::any_digest).is_err());
        }
    }

    #[test]
    fn patterns_mean_what_they_mean_in_python() {
        let of = |pattern: &str| Declaration::new().set("path", "/etc/a").set("pattern", pattern);
        for (pattern, replacement, text, expected) in [
            ("[a&&b]+", "x", "a&b\n", "x\n"),
            ("[[]c", "x", "[c\n", "x\n"),
            (" *$", "", "a  \nb\n", "a\nb\n"),
            ("^(?!#)", "#", "a\n#b\n", "#a\n#b\n"),
            ("[]~~[:digit:]]+&&", "x", "]~1&&\n", "x\n"),
        ] {
            let declaration = of(pattern).set("replacement", replacement);
            assert_eq!(edit(&declaration, text).unwrap(), expected, "{pattern}");
        }
    }

    #[test]
    fn line_finds_its_place() {
        assert_eq!(
            edit(&line("a=2").set("pattern", "^#?a="), "#a=0\nb\na=1\n").unwrap(),
            "#a=0\nb\na=2\n"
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
    fn anchor_keeps_line_of_sshd_global() {
        let global =
            line("X no").set("path", "/etc/ssh/sshd_config").set("before_pattern", "^Match");
        assert_eq!(edit(&global, "Match all\nX no\n").unwrap(), "X no\nMatch all\nX no\n");
        assert_eq!(
            edit(&global.set("pattern", r"^\s*X"), "Match all\n X yes\n").unwrap(),
            "X no\nMatch all\n X yes\n"
        );
    }

    #[test]
    fn look_ahead_has_a_limit() {
        assert_eq!(
            edit(&line("a 3").set("pattern", "^a (?!1)"), "a 1\na 2\n").unwrap(),
            "a 1\na 3\n"
        );
        let endless = line("b").set("pattern", "^(a+(?!b))+c");
        assert!(edit(&endless, &"a".repeat(99)).unwrap_err().contains("too many steps"));
    }

    #[test]
    fn absent_line_is_removed_everywhere() {
        assert_eq!(edit(&line("b").set("ensure", "absent"), "b\na\nb\n").unwrap(), "a\n");
    }
}
