//! Changes values in files with one value a line.

use runtime_sdk::processes::is_variable_name;
use runtime_sdk::{Diagnostic, Value};
use text_files::assignments::{Assignment, Dialect, Parsed};
use text_files::text_file::Lines;

use crate::{Settings, script};

/// A declared name with its values. It has none if it must be absent.
struct Setting<'v> {
    dialect: Dialect,
    section: &'v str,
    name: &'v str,
    texts: Vec<String>,
}

/// Returns the declared names. `None` if the dialect cannot represent one of them.
fn settings(dialect: Dialect, values: &Settings) -> Option<Vec<Setting<'_>>> {
    let mut found = Vec::new();
    for (outer, value) in &values.0 {
        match value {
            Value::Object(members)
                if !dialect.parse(&[header(dialect, outer)]).sections.is_empty() =>
            {
                found.extend(members.iter().map(|(name, value)| (outer.as_str(), name, value)));
            }
            _ => found.push(("", outer, value)),
        }
    }
    let settings = found.into_iter().map(|(section, name, value)| {
        Some(Setting { dialect, section, name, texts: texts(dialect, value)? })
    });
    settings
        .collect::<Option<Vec<_>>>()
        .filter(|settings| settings.iter().all(Setting::has_valid_name))
}

/// Checks that the dialect can represent all values.
pub fn check(dialect: Dialect, values: &Settings) -> Result<(), Diagnostic> {
    for (section, members) in
        values.0.iter().filter_map(|(name, value)| Some((name, value.as_object()?)))
    {
        if (members.is_empty() && values.0.len() == 1) || section.starts_with('[') {
            return Err(Diagnostic::at(
                "values",
                format!("the section `{section}` has no values, or has brackets in its name"),
            )
            .hint("write `SECTION = { NAME = VALUE }`; for a header alone, use `line`"));
        }
    }
    edit(dialect, values, "").map(drop)
}

/// Returns true if `values` sets the name of the assignment.
pub fn declares(dialect: Dialect, values: &Settings, assignment: &Assignment) -> bool {
    settings(dialect, values)
        .into_iter()
        .flatten()
        .any(|setting| setting.matches_assignment(assignment))
}

fn header(dialect: Dialect, section: &str) -> String {
    if dialect == Dialect::Ssh { section.to_owned() } else { format!("[{section}]") }
}

/// Returns true if PHP must get the text without further quotes: a word, a quoted text, or an
/// expression of error levels.
fn is_bare_in_php(text: &str) -> bool {
    let is_quoted = ['"', '\''].iter().any(|quote| {
        text.strip_prefix(*quote)
            .and_then(|rest| rest.strip_suffix(*quote))
            .is_some_and(|inner| !inner.contains(*quote))
    });
    let is_level = |word: &str| word.is_empty() || word.starts_with("E_");
    let is_levels =
        text.contains("E_") && text.split([' ', '&', '|', '~', '^', '(', ')']).all(is_level);
    is_quoted
        || is_levels
        || text.chars().all(|c| c.is_ascii_alphanumeric() || "_-./:,+@%*".contains(c))
}

/// Returns true if PostgreSQL reads the text without further quotes: a word, a number with a unit, or a quoted text.
fn is_bare_in_postgres(text: &str) -> bool {
    let is_word = text.starts_with(char::is_alphabetic)
        && text.chars().all(|c| c.is_alphanumeric() || c == '_');
    let number = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let is_quoted = text.len() > 1 && text.starts_with('\'') && text.ends_with('\'');
    is_word
        || is_quoted
        || number.parse::<i64>().is_ok()
        || (text.contains('.') && text.parse::<f64>().is_ok())
}

/// Returns the texts of a value, one for each line. `None` if lines cannot represent it.
fn texts(dialect: Dialect, value: &Value) -> Option<Vec<String>> {
    let one = |value: &Value| match value {
        Value::String(text) => Some(text.clone()).filter(|text| !text.contains(['\n', '\r', '\0'])),
        Value::Bool(is_true) if dialect.is_spaced() => {
            Some(if *is_true { "yes" } else { "no" }.to_owned())
        }
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    };
    match value {
        Value::Null => Some(Vec::new()),
        Value::Array(items) => items.iter().map(one).collect(),
        other => Some(vec![one(other)?]),
    }
}

/// Returns the text with the values. Fails unless parsing it again finds them, and all others as
/// they were.
pub fn edit(dialect: Dialect, values: &Settings, text: &str) -> Result<String, Diagnostic> {
    let unfit = || {
        Diagnostic::at(
            "values",
            "this file can only contain texts, numbers, booleans and lists of them, each in one line",
        )
    };
    let settings = settings(dialect, values).ok_or_else(unfit)?;
    let mut lines = Lines::of(text);
    let others = |parsed: &Parsed| -> Vec<_> {
        let others = parsed
            .assignments
            .iter()
            .filter(|found| !settings.iter().any(|setting| setting.matches_assignment(found)));
        others
            .map(|other| (other.section.clone(), other.name.clone(), other.value.clone()))
            .collect()
    };
    let parsed = dialect.parse(&lines.list);
    if let Some((setting, index)) = settings
        .iter()
        .find_map(|setting| Some((setting, setting.doubtful_line(&parsed, &lines.list)?)))
    {
        let message = format!(
            "line {} sets `{}` in a way that `setting` cannot change safely",
            index + 1,
            setting.name
        );
        return Err(Diagnostic::at("path", message)
            .hint("give it a plain line of its own with the declared spelling, or use `line`"));
    }
    let is_empty = |value: &Value| {
        value.is_null() || value.as_object().is_some_and(|members| members.is_empty())
    };
    if let Some((_, section)) = parsed.sections.iter().find(|(_, name)| {
        values.0.get(name).is_some_and(is_empty)
            && !parsed.assignments.iter().any(|assignment| assignment.name == *name)
    }) {
        return Err(Diagnostic::at(
            "values",
            format!("`{section}` is a section, which cannot be removed as a whole"),
        )
        .hint("set each of its values to null; the header goes with the last one"));
    }
    let before = others(&parsed);
    settings.iter().try_for_each(|setting| setting.set(&mut lines.list))?;
    // An empty section can have a meaning of its own, such as a share of Samba without a path.
    let is_emptied = |section: &str| {
        let is_removed = |setting: &Setting<'_>| {
            setting.section == section && !setting.matching_assignments(&parsed).is_empty()
        };
        dialect == Dialect::Ini && settings.iter().any(is_removed)
    };
    let mut end = lines.list.len();
    for (start, section) in dialect.parse(&lines.list).sections.into_iter().rev() {
        let is_blank = |line: &String| line.trim().is_empty();
        let is_empty = lines.list[start + 1..end].iter().all(is_blank) && is_emptied(&section);
        let gap = usize::from(
            is_empty && end == lines.list.len() && lines.list[..start].last().is_some_and(is_blank),
        );
        if is_empty {
            lines.list.drain(start - gap..end);
        }
        end = start - gap;
    }
    let after = dialect.parse(&lines.list);
    let disturbed = if others(&after) != before { settings.first() } else { None };
    let wrong = settings.iter().find(|setting| !setting.is_satisfied(&after)).or(disturbed);
    match wrong {
        Some(Setting { name, .. }) => {
            Err(Diagnostic::at("values", format!("the file would not be read back with the declared `{name}`"))
                .hint("declare each name once, without spaces around its value; or use `file` with a template"))
        }
        None => Ok(lines.text(text)),
    }
}

impl Setting<'_> {
    fn has_valid_name(&self) -> bool {
        let separators: &[char] =
            if self.dialect.is_spaced() { &[' ', '\t', '#', '='] } else { &['=', '#', ';'] };
        let is_name = !self.name.is_empty()
            && self.name.trim() == self.name
            && !self.name.contains(separators);
        is_name && (self.dialect != Dialect::Shell || is_variable_name(self.name))
    }

    fn matches_assignment(&self, found: &Assignment) -> bool {
        let dialect = self.dialect;
        let is_named = dialect.key(&found.name) == dialect.key(self.name);
        // The name of a subsystem of sshd is the first word of its value.
        let is_same_word = |text: &String| {
            found
                .value
                .iter()
                .any(|value| value.split_whitespace().next() == text.split_whitespace().next())
        };
        let is_other = dialect == Dialect::Ssh
            && dialect.key(self.name) == "subsystem"
            && !self.texts.is_empty()
            && !self.texts.iter().any(is_same_word);
        is_named && !is_other && dialect.scope(&found.section) == dialect.scope(self.section)
    }

    /// Returns the index of a line that may set the name, although an edit would miss it or damage
    /// it.
    fn doubtful_line(&self, parsed: &Parsed, lines: &[String]) -> Option<usize> {
        let found = self.matching_assignments(parsed);
        match self.dialect {
            Dialect::Shell => script::doubtful_line(self.name, parsed, lines),
            // Some programs ignore the case of names.
            Dialect::Ini if found.is_empty() => {
                let is_alike = |other: &&Assignment| {
                    other.section.eq_ignore_ascii_case(self.section)
                        && other.name.eq_ignore_ascii_case(self.name)
                };
                parsed.assignments.iter().find(is_alike).map(|other| other.lines.start)
            }
            _ => None,
        }
    }

    fn matching_assignments<'p>(&self, parsed: &'p Parsed) -> Vec<&'p Assignment> {
        parsed.assignments.iter().filter(|found| self.matches_assignment(found)).collect()
    }

    /// Returns a text for each line. A script may assign a variable in several branches, which must
    /// all stay.
    fn declared_values(&self, found: usize) -> Vec<&String> {
        match (self.dialect, self.texts.as_slice()) {
            (Dialect::Shell, [text]) => vec![text; found.max(1)],
            _ => self.texts.iter().collect(),
        }
    }

    fn is_satisfied(&self, parsed: &Parsed) -> bool {
        let found = self.matching_assignments(parsed);
        let declared = self.declared_values(found.len());
        found.len() == declared.len()
            && found.iter().zip(declared).all(|(found, text)| self.has_value(found, text))
    }

    fn has_value(&self, found: &Assignment, text: &str) -> bool {
        let Some(value) = &found.value else { return text.is_empty() };
        // Some programs know no comments after a value.
        let with_suffix =
            self.dialect == Dialect::Ini && format!("{value}{}", found.suffix).trim_end() == text;
        let is_same = match self.dialect {
            Dialect::Php | Dialect::PhpFpm | Dialect::Postgres if value == text => {
                self.quoted(text, "") == text
            }
            dialect => {
                (value == text && dialect != Dialect::Shell) || dialect.unquoted(value) == text
            }
        };
        (is_same || with_suffix) && !(text.is_empty() && self.dialect == Dialect::MySql)
    }

    fn set(&self, lines: &mut Vec<String>) -> Result<(), Diagnostic> {
        let parsed = self.dialect.parse(lines);
        let found = self.matching_assignments(&parsed);
        let declared = self.declared_values(found.len());
        let is_unchanged = |index: usize| {
            declared.get(index).is_some_and(|text| self.has_value(found[index], text))
        };
        if let Some(index) =
            (0..found.len()).find(|index| found[*index].is_ambiguous && !is_unchanged(*index))
        {
            let message = format!(
                "line {} is indented further, so it may belong to `{}`",
                found[index].lines.end + 1,
                self.name
            );
            return Err(
                Diagnostic::at("path", message).hint("give both lines the same indentation")
            );
        }
        // Later lines first, so that earlier indices stay valid.
        if declared.len() > found.len() {
            let place = found
                .last()
                .map_or_else(|| self.insertion_index(&parsed, lines), |last| last.lines.end);
            let start = self.indentation(&parsed, lines, place) + self.name;
            lines.splice(
                place..place,
                declared[found.len()..].iter().map(|text| self.new_line(&parsed, &start, text)),
            );
        }
        for (index, old) in
            found.iter().enumerate().rev().filter(|(index, _)| !is_unchanged(*index))
        {
            let line = declared.get(index).map(|text| match &old.value {
                Some(value) if !self.omits_separator(&parsed, text) => {
                    let space =
                        if value.is_empty() && old.prefix.ends_with(" =") && !text.is_empty() {
                            " "
                        } else {
                            ""
                        };
                    let gap =
                        if old.suffix.starts_with(['#', ';']) && self.dialect != Dialect::Shell {
                            " "
                        } else {
                            ""
                        };
                    format!("{}{space}{}{gap}{}", old.prefix, self.quoted(text, value), old.suffix)
                }
                _ => {
                    self.new_line(&parsed, old.prefix.trim_end_matches([' ', '\t', '=']), text)
                        + &old.suffix
                }
            });
            lines.splice(old.lines.clone(), line);
        }
        Ok(())
    }

    /// Returns the index for a new line: after a commented example of it, or else at the end of its
    /// section. Adds the section if it is missing.
    fn insertion_index(&self, parsed: &Parsed, lines: &mut Vec<String>) -> usize {
        let scope = |section: &str| {
            if self.dialect == Dialect::Php {
                section.to_owned()
            } else {
                self.dialect.scope(section)
            }
        };
        let header_line = parsed
            .sections
            .iter()
            .rfind(|(_, name)| scope(name) == scope(self.section))
            .map(|(at, _)| at);
        if header_line.is_none() && !self.section.is_empty() {
            lines
                .extend(lines.last().is_some_and(|last| !last.trim().is_empty()).then(String::new));
            lines.push(header(self.dialect, self.section));
            return lines.len();
        }
        let start = header_line.map_or(0, |at| at + 1);
        let end = parsed
            .sections
            .iter()
            .map(|(at, _)| *at)
            .find(|at| *at >= start)
            .unwrap_or(lines.len());
        let is_example = |index: &usize| {
            let Some(text) = lines[*index].trim_start().strip_prefix(['#', ';']) else {
                return false;
            };
            let is_own = |found: &Assignment| {
                self.dialect.key(&found.name) == self.dialect.key(self.name)
                    && found.value.is_some()
            };
            self.dialect.parse(&[text.to_owned()]).assignments.iter().any(is_own)
                && !parsed.assignments.iter().any(|other| other.lines.contains(index))
        };
        let last = || (start..end).rfind(|index| !lines[*index].trim().is_empty());
        let place = (start..end).rfind(is_example).or_else(last).map_or(start, |index| index + 1);
        Lines { list: lines.clone() }.outside_blocks(place).max(start)
    }

    /// Returns the indentation of the next value in the section, or else of the previous one. With
    /// another one, a line could continue its neighbour.
    fn indentation(&self, parsed: &Parsed, lines: &[String], place: usize) -> String {
        let own = || {
            parsed.assignments.iter().filter(|other| {
                self.dialect.scope(&other.section) == self.dialect.scope(self.section)
            })
        };
        let neighbour =
            own().find(|other| other.lines.start >= place).or_else(|| own().next_back());
        let line = if self.dialect != Dialect::Shell {
            neighbour.map_or("", |other| &lines[other.lines.start])
        } else {
            ""
        };
        line[..line.len() - line.trim_start().len()].to_owned()
    }

    /// Returns true if an empty text is written as a name without `=`.
    fn omits_separator(&self, parsed: &Parsed, text: &str) -> bool {
        let has_flags = self.dialect == Dialect::Ini
            && parsed.assignments.iter().any(|other| other.value.is_none());
        text.is_empty()
            && (matches!(self.dialect, Dialect::MySql | Dialect::Ssh | Dialect::Space)
                || (has_flags && self.matching_assignments(parsed).is_empty()))
    }

    /// Returns the line for a text, with the separator that the file uses.
    fn new_line(&self, parsed: &Parsed, start: &str, text: &str) -> String {
        if self.omits_separator(parsed, text) {
            return start.to_owned();
        }
        let first = parsed
            .assignments
            .iter()
            .find(|other| other.value.as_ref().is_some_and(|value| !value.is_empty()));
        let separator = first.and_then(|other| Some(other.prefix.rsplit_once(&other.name)?.1));
        format!(
            "{start}{}{}",
            separator.unwrap_or(if self.dialect.is_spaced() { " " } else { "=" }),
            self.quoted(text, "")
        )
    }

    /// Returns a text with the quotes that it needs, or that the `old` value has.
    fn quoted(&self, text: &str, old: &str) -> String {
        let (needs_quotes, escaped) = match self.dialect {
            Dialect::Postgres if !is_bare_in_postgres(text) => {
                return format!("'{}'", text.replace('\\', r"\\").replace('\'', "''"));
            }
            Dialect::Shell => (
                old.starts_with('"')
                    || !text.chars().all(|c| c.is_ascii_alphanumeric() || "_-./:,+@%".contains(c)),
                "\"\\$`",
            ),
            Dialect::MySql => (text.contains('#') && !text.starts_with(['"', '\'']), "\"\\"),
            Dialect::Php | Dialect::PhpFpm => (!is_bare_in_php(text), "\"\\"),
            Dialect::Ini | Dialect::Systemd | Dialect::Ssh | Dialect::Space | Dialect::Postgres => {
                (false, "")
            }
        };
        let characters =
            text.chars().flat_map(|c| escaped.contains(c).then_some('\\').into_iter().chain([c]));
        if needs_quotes {
            format!("\"{}\"", characters.collect::<String>())
        } else {
            text.to_owned()
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn changed(dialect: Dialect, values: Value, text: &str) -> String {
        let Value::Object(values) = values else { panic!("no object") };
        let settings = Settings(values);
        check(dialect, &settings).unwrap();
        let once = edit(dialect, &settings, text).unwrap();
        assert_eq!(
            edit(dialect, &settings, &once).unwrap(),
            once,
            "the second edit changes nothing"
        );
        once
    }

    #[test]
    fn host_starts_a_section_only_for_ssh() {
        assert_eq!(
            changed(Dialect::Space, json!({ "from": "y" }), "host a\nfrom x\n"),
            "host a\nfrom y\n"
        );
        assert_eq!(
            changed(Dialect::Space, json!({ "host": null }), "host a\nport 25\n"),
            "port 25\n"
        );
    }

    #[test]
    fn pool_of_php_quotes_values() {
        let dialect = Dialect::of_ini("/etc/php/8.2/fpm/pool.d/www.conf");
        let after = changed(
            dialect,
            json!({ "www": { "php_value[a]": "2;/b" } }),
            "[other]\nphp_value[a] = 1\n[www]\nphp_value[a] = 2;/b\n",
        );
        assert!(
            after.starts_with("[other]\nphp_value[a] = 1\n[www]\nphp_value[a] = \"2;/b\""),
            "{after}"
        );
    }

    #[test]
    fn sshd_setting_replaces_duplicates_before_match() {
        let before = "# PermitRootLogin has a reason\n#PermitRootLogin prohibit-password\npermitrootlogin yes\nPort 22\n\
                      PermitRootLogin yes\nMatch User git\n  PermitRootLogin yes\n";
        let after =
            changed(Dialect::Ssh, json!({ "PermitRootLogin": "no", "MaxAuthTries": 3 }), before);
        assert_eq!(
            after,
            "# PermitRootLogin has a reason\n#PermitRootLogin prohibit-password\npermitrootlogin no\nPort 22\n\
             MaxAuthTries 3\nMatch User git\n  PermitRootLogin yes\n"
        );
    }

    #[test]
    fn new_value_follows_commented_example() {
        let before = "#Port 22\n#AddressFamily any\n\nUsePAM yes\n";
        assert_eq!(
            changed(Dialect::Ssh, json!({ "Port": 2222 }), before),
            "#Port 22\nPort 2222\n#AddressFamily any\n\nUsePAM yes\n"
        );
    }

    #[test]
    fn ini_sections_keep_their_style() {
        let before = "user = a ; who\n[mysqld]\nport = 1\n\n[client]\nport = 2\n";
        let values = json!({ "user": "a", "mysqld": { "port": 3, "skip": true }, "new": { "x": ["1", "2"] } });
        assert_eq!(
            changed(Dialect::Ini, values, before),
            "user = a ; who\n[mysqld]\nport = 3\nskip = true\n\n[client]\nport = 2\n\n[new]\nx = 1\nx = 2\n"
        );
        assert_eq!(
            changed(Dialect::Ini, json!({ "mysqld": { "port": null } }), before),
            before.replace("[mysqld]\nport = 1\n\n", "")
        );
        assert_eq!(changed(Dialect::Ini, json!({ "other": { "port": null } }), before), before);
    }

    #[test]
    fn shell_values_are_quoted() {
        let before = "GRUB_TIMEOUT=5\nexport GRUB_CMDLINE_LINUX=\"\"\n";
        let values = json!({ "GRUB_TIMEOUT": 0, "GRUB_CMDLINE_LINUX": "quiet $x", "A": "b c" });
        assert_eq!(
            changed(Dialect::Shell, values, before),
            "GRUB_TIMEOUT=0\nexport GRUB_CMDLINE_LINUX=\"quiet \\$x\"\nA=\"b c\"\n"
        );
    }

    #[test]
    fn values_are_found_as_their_program_finds_them() {
        use Dialect::{Ini, MySql, Php, Shell, Ssh, Systemd};
        for (dialect, values, before, after) in [
            (
                MySql,
                json!({ "a": { "b-c": 1, "d": null } }),
                "[a]\n[x]\nd\n[a]\nb_c=0\nd\n",
                "[a]\n[x]\nd\n[a]\nb_c=1\n",
            ),
            (
                MySql,
                json!({ "a": { "log": "/b", "skip": "" } }),
                "[a]\nlog # why\n",
                "[a]\nlog=/b # why\nskip\n",
            ),
            (
                Ini,
                json!({ "a": { "b": 2 } }),
                "\u{feff}[a] # ours\r\nb=1 # why\nc=1",
                "\u{feff}[a] # ours\r\nb=2 # why\nc=1",
            ),
            (
                Ini,
                json!({ "a": { "b": "x" } }),
                "[a]\nb = 1\n  f[g=2]\n\n  3\nc: 1\n",
                "[a]\nb = x\nc: 1\n",
            ),
            (Ini, json!({ "a": { "c": 2 } }), "[a]\n  b = 1\n", "[a]\n  b = 1\n  c = 2\n"),
            (
                Systemd,
                json!({ "a": { "b": "x" } }),
                "[a]\nb=1 \\\n# c\n  -d=2 # e\nf=1\n",
                "[a]\nb=x\nf=1\n",
            ),
            (
                Shell,
                json!({ "A": "x" }),
                "A=\"-a \\\nB=1\" # why\nB=(\nA=2\n)\n",
                "A=\"x\" # why\nB=(\nA=2\n)\n",
            ),
            (
                Php,
                json!({ "a": "b (c)!", "d": "E_ALL & ~E_NOTICE" }),
                "a = b (c)!\nd = 1\n",
                "a = \"b (c)!\"\nd = E_ALL & ~E_NOTICE\n",
            ),
            (
                Ssh,
                json!({ "Subsystem": "sftp b" }),
                "Subsystem a a\nSubsystem sftp a\n",
                "Subsystem a a\nSubsystem sftp b\n",
            ),
            (
                Ssh,
                json!({ "A": 1 }),
                "# BEGIN b\nMatch User b\n# END b\n",
                "A 1\n# BEGIN b\nMatch User b\n# END b\n",
            ),
            (
                Php,
                json!({ "size": "8M", "PHP": { "a": 1 } }),
                "[PHP]\nsize = 2M\n[B]\na = 0\n",
                "[PHP]\nsize = 8M\n[B]\na = 1\n",
            ),
            (
                Ssh,
                json!({ "Match User git": { "X": "no" } }),
                "X yes\nmatch User git\n X yes\n",
                "X yes\nmatch User git\n X no\n",
            ),
        ] {
            assert_eq!(changed(dialect, values, before), after);
        }
    }

    #[test]
    fn edit_that_cannot_be_proved_is_refused() {
        for (values, text) in [
            (json!({ "a": 2 }), "A = 1\n"),
            (json!({ "a": 2 }), "a = 1\n  b = 1\n"),
            (json!({ "a": "x\\" }), "a = 1\nb = 1\n"),
        ] {
            let Value::Object(values) = values else { unreachable!("an object") };
            assert!(edit(Dialect::Ini, &Settings(values), text).is_err(), "{text}");
        }
    }

    #[test]
    fn values_with_several_lines_are_refused() {
        for value in [json!("a\nb"), json!({ "b": 1 }), json!([["a"]])] {
            let Value::Object(values) = json!({ "a": value }) else { unreachable!("an object") };
            assert!(check(Dialect::Shell, &Settings(values)).is_err());
        }
    }
}
