//! Parses files with one value a line, such as `php.ini` and `sshd_config`, as their programs do.

use std::ops::Range;

/// Old names that OpenSSH still reads, each with its current one.
const SSH_ALIASES: [(&str, &str); 6] = [
    ("challengeresponseauthentication", "kbdinteractiveauthentication"),
    ("skeyauthentication", "kbdinteractiveauthentication"),
    ("dsaauthentication", "pubkeyauthentication"),
    ("pubkeyacceptedkeytypes", "pubkeyacceptedalgorithms"),
    ("hostbasedacceptedkeytypes", "hostbasedacceptedalgorithms"),
    ("keepalive", "tcpkeepalive"),
];

/// Syntax of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// `name = value` in `[sections]`. A value continues after a backslash, or in lines that are
    /// indented further.
    Ini,
    /// Option files of MySQL and MariaDB. `-` and `_` are the same in a name.
    MySql,
    /// `postgresql.conf`, which has no sections, and texts in single quotes.
    Postgres,
    /// `php.ini`, whose sections mean nothing.
    Php,
    /// Files of php-fpm, which have the values of `php.ini` and a section for each pool.
    PhpFpm,
    /// Units and `sysctl.d`, which have no comments after a value.
    Systemd,
    /// `NAME=value` for a shell.
    Shell,
    /// `Name value`, with sections that start at `Match` or `Host`.
    Ssh,
    /// `Name value`, without sections.
    Space,
}

/// A value in a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assignment {
    /// Name of its section. Empty before the first one.
    pub section: String,
    /// Name as it is written.
    pub name: String,
    /// Text before the value in the first line.
    pub prefix: String,
    /// Value as it is written, with its line breaks. `None` if the name stands alone.
    pub value: Option<String>,
    /// Text after the value, such as a comment.
    pub suffix: String,
    /// Indices of its lines.
    pub lines: Range<usize>,
    /// True if some programs take the next line for a part of the value, and others do not.
    pub is_ambiguous: bool,
}

/// Content of a file.
#[derive(Debug, Default)]
pub struct Parsed {
    /// Index and name of each header.
    pub sections: Vec<(usize, String)>,
    /// All values, in their order.
    pub assignments: Vec<Assignment>,
}

impl Dialect {
    /// Returns the dialect of a file with `name = value` and sections.
    pub fn of_ini(path: &str) -> Self {
        let is_php = path.starts_with("/etc/php") || path.ends_with("/php.ini");
        match path.rsplit_once('.').map_or("", |(_, extension)| extension) {
            "cnf" if !path.contains("ssl") => Self::MySql,
            "conf" if path.contains("/postgresql") && !path.contains("/systemd/") => Self::Postgres,
            "ini" if is_php => Self::Php,
            "conf" if is_php && path.contains("fpm") => Self::PhpFpm,
            "service" | "socket" | "timer" => Self::Systemd,
            _ if path.contains("/systemd/") || path.starts_with("/etc/sysctl.") => Self::Systemd,
            _ => Self::Ini,
        }
    }

    /// Returns true if a space separates name and value.
    pub fn is_spaced(self) -> bool {
        matches!(self, Self::Ssh | Self::Space)
    }

    /// Returns the same text for all spellings of a name.
    pub fn key(self, name: &str) -> String {
        match self {
            Self::Ssh => {
                let name = name.to_ascii_lowercase();
                SSH_ALIASES
                    .iter()
                    .find(|(old, _)| *old == name)
                    .map_or(name, |(_, new)| (*new).to_owned())
            }
            Self::MySql => name.replace('_', "-"),
            Self::Space | Self::Postgres => name.to_ascii_lowercase(),
            Self::Ini | Self::Php | Self::PhpFpm | Self::Systemd | Self::Shell => name.to_owned(),
        }
    }

    /// Returns the same text for all sections whose values replace each other.
    pub fn scope(self, section: &str) -> String {
        match self {
            Self::Php if !section.starts_with("PATH=") && !section.starts_with("HOST=") => {
                String::new()
            }
            Self::MySql => section.to_ascii_lowercase(),
            Self::Ssh => {
                let (keyword, criteria) =
                    section.split_once(char::is_whitespace).unwrap_or((section, ""));
                criteria
                    .split_whitespace()
                    .fold(keyword.to_ascii_lowercase(), |scope, word| format!("{scope} {word}"))
            }
            _ => section.trim().to_owned(),
        }
    }

    /// Returns the value that the program reads.
    pub fn unquoted(self, value: &str) -> String {
        let within = |quote: char| value.strip_prefix(quote)?.strip_suffix(quote);
        match (self, within('\''), within('"')) {
            (Self::Postgres, Some(text), _) => text.replace("''", "'").replace(r"\\", "\\"),
            (Self::Shell | Self::MySql | Self::Php | Self::PhpFpm, Some(text), _) => {
                text.to_owned()
            }
            (Self::Shell | Self::MySql | Self::Php | Self::PhpFpm, _, Some(text)) => {
                let mut plain = String::new();
                let mut characters = text.chars().peekable();
                while let Some(c) = characters.next() {
                    plain.push(
                        characters
                            .next_if(|next| c == '\\' && "\"\\$`".contains(*next))
                            .unwrap_or(c),
                    );
                }
                plain
            }
            _ => value.to_owned(),
        }
    }

    /// Parses the lines of a file. Those that are no header or value are skipped.
    pub fn parse(self, lines: &[String]) -> Parsed {
        let mut parsed = Parsed::default();
        let mut index = 0;
        while let Some(line) = lines.get(index) {
            if let Some(section) = self.header(line.trim()) {
                parsed.sections.push((index, section.to_owned()));
            } else if let Some(assignment) = self.assignment(lines, index) {
                index = assignment.lines.end - 1;
                let section =
                    parsed.sections.last().map(|(_, name)| name.clone()).unwrap_or_default();
                parsed.assignments.push(Assignment { section, ..assignment });
            }
            index += 1;
        }
        parsed
    }

    fn header(self, line: &str) -> Option<&str> {
        match self {
            Self::Shell | Self::Space | Self::Postgres => None,
            Self::Ssh => {
                let keyword = line.split(|c: char| c.is_whitespace() || c == '=').next()?;
                ["match", "host"]
                    .iter()
                    .any(|known| keyword.eq_ignore_ascii_case(known))
                    .then_some(line)
            }
            _ => {
                let inner = line.strip_prefix('[')?;
                let is_end = |(at, _): &(usize, &str)| is_comment(&inner[at + 1..]);
                inner.match_indices(']').find(is_end).map(|(at, _)| inner[..at].trim())
            }
        }
    }

    /// Returns the name in a line, and the offset of its value if it has one.
    fn name(self, line: &str) -> Option<(&str, Option<usize>)> {
        let text = line.trim_start();
        let text = if self == Self::Shell {
            text.strip_prefix("export ").map_or(text, str::trim_start)
        } else {
            text
        };
        if is_comment(text) || text.starts_with(['[', '!']) {
            return None;
        }
        let offset = |rest: &str| Some(line.len() - rest.len());
        if self.is_spaced() {
            let (name, rest) = text
                .split_at(text.find(|c: char| c.is_whitespace() || c == '=').unwrap_or(text.len()));
            let value = rest.trim_start().strip_prefix('=').unwrap_or(rest).trim_start();
            let start = if value.is_empty() { None } else { offset(value) };
            return Some((name, start));
        }
        let code = &text[..self.comment_offset(text)];
        let separator =
            code.find('=').or_else(|| if self == Self::Ini { code.find(':') } else { None });
        match (self, separator) {
            (Self::Shell, at) => at
                .filter(|at| runtime_sdk::processes::is_variable_name(&text[..*at]))
                .map(|at| (&text[..at], offset(&text[at + 1..]))),
            (_, Some(at)) => Some((text[..at].trim_end(), offset(text[at + 1..].trim_start()))),
            (_, None) => Some((code.trim_end(), None)),
        }
    }

    /// Returns the offset of the comment in a part of a line, or its length.
    fn comment_offset(self, text: &str) -> usize {
        let mut quote = None;
        let mut before = '=';
        let starts_comment = |c: char| {
            let is_start = match self {
                Self::Ini => before.is_whitespace() && matches!(c, '#' | ';'),
                Self::Ssh | Self::Space => before.is_whitespace() && c == '#',
                Self::MySql | Self::Postgres => c == '#',
                Self::Php | Self::PhpFpm => c == ';',
                Self::Systemd | Self::Shell => false,
            };
            if matches!(c, '"' | '\'') && before != '\\' && quote.is_none_or(|open| open == c) {
                quote = quote.xor(Some(c));
            }
            before = c;
            is_start && quote.is_none()
        };
        text.find(starts_comment).unwrap_or(text.len())
    }

    fn assignment(self, lines: &[String], first: usize) -> Option<Assignment> {
        let line = &lines[first];
        let (name, offset) = self.name(line)?;
        let start = offset.unwrap_or_else(|| line[..self.comment_offset(line)].trim_end().len());
        let (end, is_ambiguous) = match (self, offset) {
            (Self::Shell, _) => (first + 1 + shell_word_end(&lines[first..], start).0, false),
            (Self::Ini | Self::Systemd, Some(_)) => self.continuation_end(lines, first, start),
            _ => (first + 1, false),
        };
        let text = lines[first..end].join("\n");
        let last_line = (text.len() - lines[end - 1].len()).max(start);
        let value_end = match self {
            Self::Shell => {
                let word_end =
                    text.len() - lines[end - 1].len() + shell_word_end(&lines[first..], start).1;
                // Files that no shell reads have spaces without quotes.
                if is_comment(&text[word_end..]) || text[word_end..].trim_start().starts_with('&') {
                    word_end
                } else {
                    text.len()
                }
            }
            _ if offset.is_none() => start,
            // `name = ; comment` has no value, but `colour=#fff` has one.
            _ if text[..start].ends_with([' ', '\t'])
                && self != Self::Systemd
                && text[start..].starts_with("; ") =>
            {
                start
            }
            _ => last_line + self.comment_offset(&text[last_line..]),
        };
        let value = text[start..value_end].trim_end();
        Some(Assignment {
            section: String::new(),
            name: name.to_owned(),
            prefix: text[..start].to_owned(),
            value: offset.map(|_| value.to_owned()),
            suffix: text[start + value.len()..].to_owned(),
            lines: first..end,
            is_ambiguous,
        })
    }

    /// Returns the index after the last line of a value that starts at `offset`, and true if that
    /// is ambiguous.
    fn continuation_end(self, lines: &[String], first: usize, offset: usize) -> (usize, bool) {
        let indentation = |line: &str| line.len() - line.trim_start().len();
        let is_plain = |name: &str| name.chars().all(|c| c.is_alphanumeric() || "_-. ".contains(c));
        let mut last = first;
        for (index, line) in lines.iter().enumerate().skip(first + 1) {
            let is_escaped = lines[last].ends_with('\\');
            if is_comment(line) && !(is_escaped && line.trim().is_empty()) {
                continue;
            }
            let is_indented = self == Self::Ini && indentation(line) > indentation(&lines[first]);
            if line.trim().is_empty() || !(is_escaped || is_indented) {
                break;
            }
            let is_own_value = self.header(line.trim()).is_some()
                || line.split_once('=').is_some_and(|(name, _)| is_plain(name));
            if !is_escaped && is_own_value && last == first && offset < lines[first].len() {
                return (first + 1, true);
            }
            last = index;
        }
        (last + 1, false)
    }
}

/// Returns true for an empty text, or one that starts a comment.
fn is_comment(text: &str) -> bool {
    text.trim_start().chars().next().is_none_or(|first| matches!(first, '#' | ';'))
}

/// Returns the line and offset at which the word of a shell ends that starts at `start` in the
/// first line.
fn shell_word_end(lines: &[String], mut start: usize) -> (usize, usize) {
    let mut quote = None;
    let mut depth = 0_usize;
    for (index, line) in lines.iter().enumerate() {
        let mut is_escaped = false;
        for (at, c) in line.char_indices().skip_while(|(at, _)| *at < start) {
            match (quote, c) {
                _ if std::mem::take(&mut is_escaped) => {}
                (Some(open), c) if open == c => quote = None,
                (Some('\''), _) => {}
                (_, '\\') => is_escaped = true,
                (Some(_), _) => {}
                (None, '"' | '\'' | '`') => quote = Some(c),
                (None, '(' | '{') => depth += 1,
                (None, ')' | '}') => depth = depth.saturating_sub(1),
                (None, ' ' | '\t' | ';') if depth == 0 => return (index, at),
                (None, _) => {}
            }
        }
        if quote.is_none() && depth == 0 && !is_escaped {
            return (index, line.len());
        }
        start = 0;
    }
    // A quote that never ends.
    (0, lines[0].len())
}
