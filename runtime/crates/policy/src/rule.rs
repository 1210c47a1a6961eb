//! Writes the policy rule that would allow a module.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use host_access::objects::http::url;
use host_access::objects::{PRIVILEGED, USE};
use host_access::{
    ANY, Access, CONNECT, Domain, EnvironmentVariable, HostInterface, JOIN, NamePattern,
    ProgramInputs,
};
use runtime_language::literal::quoted;
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::TypeName;

use super::decide::{RequiredAccess, changes_code, inputs_to_grant, mutating_verbs};

/// Maximum number of paths on one line.
const MAX_PATHS_PER_LINE: usize = 4;

/// Returns the rule that lets the module `name` do what is in `required`. Modules that are not built
/// in need their `digest`. The rule can be added to existing rules, because all rules for one module
/// are combined.
pub fn rule_that_would_allow(
    name: &TypeName,
    digest: Option<ComponentDigest>,
    required: &BTreeSet<RequiredAccess>,
) -> String {
    ModuleRule::allowing(name, digest, required).to_string()
}

/// A `module` rule, which can still get further blocks.
pub(super) struct ModuleRule<'r> {
    name: &'r TypeName,
    digest: Option<ComponentDigest>,
    files: Vec<(&'static str, String)>,
    blocks: Vec<Block>,
}

/// A block in a `module` rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Block {
    /// A `files` block with one attribute. All of them can be joined.
    Files(&'static str, String),
    /// Any other blocks, as indented lines.
    Other(String),
}

impl<'r> ModuleRule<'r> {
    pub(super) fn allowing(
        name: &'r TypeName,
        digest: Option<ComponentDigest>,
        required: &BTreeSet<RequiredAccess>,
    ) -> Self {
        let is_builtin = digest.is_none();
        let blocks = [object_blocks(required, is_builtin), command_blocks(required, is_builtin)];
        Self {
            name,
            digest,
            files: file_settings(required),
            blocks: blocks.map(Block::Other).into(),
        }
    }

    /// Adds a block that the module has requested. A rule has each flag once, and a built-in type names those that it needs.
    pub(super) fn add(&mut self, block: Block) {
        match block {
            Block::Files(name, value) => {
                let is_known = self.files.iter().any(|(known, _)| *known == name);
                if self.digest.is_some() && !is_known {
                    self.files.push((name, value));
                }
            }
            other => self.blocks.push(other),
        }
    }
}

impl fmt::Display for ModuleRule<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "module \"{}\" {{", self.name)?;
        if let Some(digest) = &self.digest {
            writeln!(f, "  digest = \"{digest}\"")?;
        }
        f.write_str(&files_block(&self.files))?;
        self.blocks.iter().try_for_each(|block| block.fmt(f))?;
        f.write_str("}")
    }
}

impl fmt::Display for Block {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Files(name, value) => writeln!(f, "  files {{ {name} = {value} }}"),
            Self::Other(text) => f.write_str(text),
        }
    }
}

/// Returns the attributes of the `files` block.
fn file_settings(required: &BTreeSet<RequiredAccess>) -> Vec<(&'static str, String)> {
    let list = |selected: Access| {
        let paths = required.iter().filter_map(|access| match access {
            RequiredAccess::Path { access, path } if *access == selected => Some(path.0.as_slice()),
            _ => None,
        });
        patterns(paths)
    };
    let lists = [("read", list(Access::Read)), ("write", list(Access::Write))];
    let lists = lists.into_iter().filter(|(_, paths)| !paths.is_empty());
    let mut settings: Vec<_> = lists.map(|(name, paths)| (name, list_of_paths(&paths))).collect();

    let flags = required.iter().filter_map(|access| {
        if let RequiredAccess::Flag(flag) = access { Some(*flag) } else { None }
    });
    settings.extend(
        required
            .iter()
            .any(needs_code_flag)
            .then_some("code")
            .into_iter()
            .chain(flags)
            .map(|flag| (flag, "true".to_owned())),
    );
    settings
}

/// Returns true if the access needs the flag `code`.
pub(super) fn needs_code_flag(access: &RequiredAccess) -> bool {
    let RequiredAccess::Path { access: Access::Write, path } = access else { return false };
    changes_code(pattern(&path.0).parse().ok().as_slice(), &path.0)
}

/// Returns the `files` block with these settings, on one line if there is only one.
fn files_block(settings: &[(&str, String)]) -> String {
    match settings {
        [] => String::new(),
        [(name, value)] if !value.contains('\n') => format!("  files {{ {name} = {value} }}\n"),
        _ => aligned_block("files", settings),
    }
}

/// Returns a block for each type of object and set of verbs, and one for programs.
fn object_blocks(required: &BTreeSet<RequiredAccess>, is_builtin: bool) -> String {
    let mut verbs: BTreeMap<(Domain, &str), BTreeSet<&str>> = BTreeMap::new();
    let lines = || {
        required.iter().filter_map(|access| {
            if let RequiredAccess::Program { line, .. } = access { Some(line) } else { None }
        })
    };
    let has_line = |name: &str| {
        lines().any(|line| line.first().is_some_and(|program| program.as_deref() == Some(name)))
    };

    let mut maintenance = String::new();
    for access in required {
        match access {
            RequiredAccess::Object { domain, .. }
                if domain.interface() == HostInterface::Containers => {}
            // Exact command lines are listed instead, or a refusal names them.
            RequiredAccess::Object { domain: Domain::Process, name, .. }
                if name == ANY || has_line(name) => {}
            RequiredAccess::Object { domain, verb, name }
                if *verb != "read" || !domain.interface().is_public() =>
            {
                verbs.entry((*domain, name)).or_default().insert(verb);
            }
            RequiredAccess::Hold { domain, name } => {
                verbs.entry((*domain, name)).or_default().extend(mutating_verbs(*domain))
            }
            RequiredAccess::OwnGroup(name) => {
                verbs.entry((Domain::Group, name)).or_default().extend([JOIN])
            }
            RequiredAccess::Maintenance { interface, verb } => {
                maintenance += &format!("  {} {{ verbs = [\"{verb}\"] }}\n", interface.as_str());
            }
            RequiredAccess::Path { .. }
            | RequiredAccess::Object { .. }
            | RequiredAccess::Program { .. }
            | RequiredAccess::Flag(_) => {}
        }
    }

    let mut names: BTreeMap<(Domain, BTreeSet<&str>), BTreeSet<&str>> = BTreeMap::new();
    for ((domain, name), mut verbs) in verbs {
        if verbs.len() > 1 && domain != Domain::Http {
            // Every other verb includes it.
            verbs.remove("read");
        }
        names.entry((domain, verbs)).or_default().insert(name);
    }

    names
        .into_iter()
        .map(|((domain, verbs), names)| object_block(domain, &verbs, &names, is_builtin))
        .chain([maintenance, containers_block(required)])
        .collect()
}

/// Returns each attribute of `containers`, with the objects that it lists and the verb that it grants.
pub(super) fn container_lists() -> impl Iterator<Item = (&'static str, Domain, &'static str)> {
    let domains =
        Domain::ALL.into_iter().filter(|domain| domain.interface() == HostInterface::Containers);
    domains.map(|domain| (domain.policy_list(), domain, USE)).chain([(
        PRIVILEGED,
        Domain::Container,
        PRIVILEGED,
    )])
}

fn containers_block(required: &BTreeSet<RequiredAccess>) -> String {
    let setting = |(list, listed_domain, granted_verb)| {
        let names = quoted_list(required.iter().filter_map(|access| match access {
            RequiredAccess::Object { domain, verb, name }
                if (*domain, *verb) == (listed_domain, granted_verb) =>
            {
                Some(name)
            }
            _ => None,
        }));
        (!names.is_empty()).then(|| (list, format!("[{names}]")))
    };
    let settings: Vec<_> = container_lists().filter_map(setting).collect();
    if settings.is_empty() { String::new() } else { aligned_block("containers", &settings) }
}

fn object_block(
    domain: Domain,
    verbs: &BTreeSet<&str>,
    names: &BTreeSet<&str>,
    is_builtin: bool,
) -> String {
    let list = match domain {
        Domain::Process => return processes_block(verbs, names, is_builtin),
        Domain::Http => return http_block(verbs, names),
        _ => domain.policy_list(),
    };
    let names = quoted_list(names.iter());
    let verbs = quoted_list(verbs.iter());
    format!(
        "  {} {{\n    {list} = [{names}]\n    verbs = [{verbs}]\n  }}\n",
        domain.interface().as_str()
    )
}

/// Returns the `processes` block. It allows all arguments, because they are unknown until the
/// programs run.
fn processes_block(verbs: &BTreeSet<&str>, names: &BTreeSet<&str>, is_builtin: bool) -> String {
    let command = |name: &&str| format!("[{}, \"**\"]", quoted(&NamePattern::exactly(name)));
    let commands = names.iter().map(command).collect::<Vec<_>>().join(", ");
    let line = |verb: &&str| match *verb {
        CONNECT => format!("    {verb} = [{}]\n", quoted_list(names.iter())),
        _ => format!("    {verb} = [{commands}]\n"),
    };
    let lines: String = verbs.iter().map(line).collect();
    let unconfined =
        if verbs.contains("run") && !is_builtin { "    unconfined = true\n" } else { "" };
    format!("  processes {{\n{lines}{unconfined}  }}\n")
}

/// Returns the `http` block. It allows all paths, because they are unknown until the module runs.
fn http_block(verbs: &BTreeSet<&str>, origins: &BTreeSet<&str>) -> String {
    let line = |verb: &&str| {
        let method = if *verb == "read" { "GET" } else { ANY };
        let pattern = |origin: &&str| match *origin {
            ANY => format!("{method} {ANY}"),
            origin => format!("{method} {}", url(origin, "/**")),
        };
        let patterns: Vec<String> = origins.iter().map(pattern).collect();
        format!("    {verb} = [{}]\n", quoted_list(patterns.iter()))
    };
    format!("  http {{\n{}  }}\n", verbs.iter().map(line).collect::<String>())
}

/// Returns a `processes` block for each set of inputs, with the exact command lines.
fn command_blocks(required: &BTreeSet<RequiredAccess>, is_builtin: bool) -> String {
    let mut blocks: BTreeMap<ProgramInputs, BTreeMap<&str, BTreeSet<String>>> = BTreeMap::new();
    for access in required {
        if let RequiredAccess::Program { verb, line, inputs } = access {
            blocks
                .entry(inputs_to_grant(inputs, is_builtin))
                .or_default()
                .entry(verb)
                .or_default()
                .insert(command_line(line));
        }
    }
    blocks.iter().map(|(inputs, verbs)| command_block(inputs, verbs)).collect()
}

fn command_block(inputs: &ProgramInputs, verbs: &BTreeMap<&str, BTreeSet<String>>) -> String {
    let mut settings: Vec<(&str, String)> = Vec::new();
    for (verb, lines) in verbs {
        let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
        let list = match lines.as_slice() {
            [line] => format!("[{line}]"),
            lines => format!("[\n      {},\n    ]", lines.join(",\n      ")),
        };
        settings.push((verb, list));
    }

    let exactly =
        |name: &Option<String>| name.iter().map(|name| NamePattern::exactly(name)).collect();
    let lists: [(&str, Vec<String>); 5] = [
        ("environment", inputs.environment.iter().map(EnvironmentVariable::pattern).collect()),
        (
            "directories",
            inputs.directory.iter().map(|path| exact_pattern(path.as_bytes())).collect(),
        ),
        ("users", exactly(&inputs.user)),
        ("groups", exactly(&inputs.group)),
        ("writes", inputs.write_patterns().collect()),
    ];
    let lists = lists.into_iter().filter(|(_, values)| !values.is_empty());
    settings
        .extend(lists.map(|(name, values)| (name, format!("[{}]", quoted_list(values.iter())))));
    settings.extend(inputs.flags().map(|flag| (flag, "true".to_owned())));

    aligned_block("processes", &settings)
}

/// Returns a block with one attribute on each line.
pub(super) fn aligned_block(block: &str, settings: &[(&str, String)]) -> String {
    let width = settings.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
    let lines: String =
        settings.iter().map(|(name, value)| format!("    {name:width$} = {value}\n")).collect();
    format!("  {block} {{\n{lines}  }}\n")
}

/// Returns the pattern of exactly this command line. `*` stands for a sensitive argument.
pub(super) fn command_line(line: &[Option<String>]) -> String {
    let word = |word: &Option<String>| {
        word.as_deref().map_or_else(|| "*".to_owned(), NamePattern::exactly)
    };
    let words: Vec<String> = line.iter().map(word).collect();
    format!("[{}]", quoted_list(words.iter()))
}

/// Returns a list of patterns, on several lines if there are many.
fn list_of_paths(paths: &BTreeSet<String>) -> String {
    if paths.len() <= MAX_PATHS_PER_LINE {
        return format!("[{}]", quoted_list(paths.iter()));
    }
    let lines: String = paths.iter().map(|path| format!("      {},\n", quoted(path))).collect();
    format!("[\n{lines}    ]")
}

pub(super) fn quoted_list(texts: impl Iterator<Item = impl AsRef<str>>) -> String {
    texts.map(|text| quoted(text.as_ref())).collect::<Vec<_>>().join(", ")
}

pub(super) fn patterns<'w>(paths: impl Iterator<Item = &'w [u8]>) -> BTreeSet<String> {
    paths.map(pattern).collect()
}

/// Returns the pattern of `path`, or of everything below it if it ends in `/**`.
pub(super) fn pattern(path: &[u8]) -> String {
    path.strip_suffix(b"/**")
        .map_or_else(|| exact_pattern(path), |directory| exact_pattern(directory) + "/**")
}

/// Returns the narrowest pattern that matches `path`. A wildcard stands for bytes that no pattern
/// can contain.
fn exact_pattern(path: &[u8]) -> String {
    let mut pattern = String::new();
    for c in String::from_utf8_lossy(path).chars() {
        match c {
            '*' => pattern += "[*]",
            c if !c.is_control() && c != char::REPLACEMENT_CHARACTER => pattern.push(c),
            // After a `[`, the wildcard could read as an escaped `*`.
            _ => pattern = format!("{}*", pattern.trim_end_matches(['[', '*'])),
        }
    }
    pattern
}
