//! Parses the text of a policy.
//!
//! An unknown word is an error, never ignored, because the owner meant something by it.

mod objects;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::str::FromStr;

use hcl_edit::Span;
use hcl_edit::expr::Expression;
use hcl_edit::structure::{Attribute, Block, Body, Structure};
use host_access::text::{escape, truncate};
use host_access::{Domain, NEVER, PathPattern};
use runtime_language::diagnostic::Problem;
use runtime_model::builtins::Builtins;
use runtime_model::digest::BundleDigest;
use runtime_model::ids::TypeName;

use super::decide::lies_in;
use super::{Deny, FileRow, LimitRow, ModuleRow, ObjectRows, Policy, ProviderRow, SecretRow, executable, units};

/// Words that later versions may support. Ignoring one would allow more than the author wants.
const LATER: [&str; 1] = ["signer"];

/// Blocks of a `module` row.
const INTERFACES: [&str; 8] = ["files", "packages", "systemd", "accounts", "processes", "kernel", "facts", "limits"];

/// Attributes of `deny` that list names, with the type of object. `files` is parsed separately.
const DENIED: [(&str, Domain); 7] = [
    ("packages", Domain::Package),
    ("units", Domain::Unit),
    ("users", Domain::User),
    ("groups", Domain::Group),
    ("programs", Domain::Process),
    ("parameters", Domain::Parameter),
    ("tables", Domain::Firewall),
];

/// Hint for an incomplete `secret` row.
const SECRET_HINT: &str = "list the manifests in `owners`, and the resource types in `modules`";

/// Rows of a policy.
const ROWS: [&str; 9] = ["module", "secret", "provider", "health", "manifest", "checks", "builtins", "deny", "undo"];

/// Parses a policy. `reserved` are the names of the built-in modules. Rows for all other modules
/// must name a digest.
///
/// # Errors
/// Returns all errors, in the order of the text.
pub fn parse(text: &str, builtins: Builtins) -> Result<Policy, Vec<Problem>> {
    let reserved: &Vec<TypeName> = &builtins.iter().filter_map(|builtin| builtin.name.parse().ok()).collect();
    let mut parser = Parser { text, reserved, problems: Vec::new() };
    let mut policy = Policy {
        health: Some(Vec::new()),
        queries: Some(Vec::new()),
        open_builtins: Some(BTreeSet::new()),
        ..Policy::without_file(builtins)
    };
    match parser.body() {
        Some(body) => parser.policy(&body, &mut policy),
        None => return Err(parser.problems),
    }
    parser.problems.extend(executable::problems(&policy, reserved));
    if parser.problems.is_empty() {
        return Ok(policy);
    }
    parser.problems.sort_by_key(|problem| (problem.line, problem.column));
    Err(parser.problems)
}

struct Parser<'a> {
    text: &'a str,
    reserved: &'a [TypeName],
    problems: Vec<Problem>,
}

impl Parser<'_> {
    fn body(&mut self) -> Option<Body> {
        match hcl_edit::parser::parse_body(self.text) {
            Ok(body) => Some(body),
            Err(error) => {
                let (line, column) = (error.location().line(), error.location().column());
                self.problems.push(Problem { line, column, message: escape(error.message()), hint: None });
                None
            }
        }
    }

    fn policy(&mut self, body: &Body, policy: &mut Policy) {
        for structure in body {
            match structure {
                Structure::Block(block) => self.row(block, policy),
                Structure::Attribute(attribute) => {
                    self.unknown(attribute.key.span(), "row", &attribute.key, &ROWS);
                }
            }
        }
    }

    fn row(&mut self, block: &Block, policy: &mut Policy) {
        match block.ident.as_str() {
            "module" => self.module(block, &mut policy.modules),
            "secret" => policy.secrets.extend(self.secret(block)),
            "provider" => self.provider(block, &mut policy.providers),
            "health" => {
                let commands = self.health(block);
                policy.health.get_or_insert_default().extend(commands);
            }
            "manifest" => {
                self.no_labels(block);
                for attribute in self.attributes(block, "`manifest` attribute", &["read"]) {
                    let patterns = self.paths(attribute).into_iter().map(|(pattern, _)| pattern);
                    policy.queries.get_or_insert_default().extend(patterns);
                }
            }
            "checks" => {
                self.no_labels(block);
                for attribute in self.attributes(block, "`checks` attribute", &["full"]) {
                    self.word(attribute, &mut policy.full);
                }
            }
            "builtins" => self.builtins(block, policy),
            "deny" => self.deny(block, &mut policy.deny),
            "undo" => self.undo(block, policy),
            other => self.unknown(block.ident.span(), "row", other, &ROWS),
        }
    }

    fn module(&mut self, block: &Block, modules: &mut Vec<ModuleRow>) {
        let Some(name) = self.module_name(block) else { return };
        let line = self.line(block.ident.span());
        let (files, limits) = (FileRow::default(), LimitRow::default());
        let objects = ObjectRows::default();
        let mut row = ModuleRow { name, digest: None, files, objects, accounts: None, facts: None, limits, line };
        for structure in &block.body {
            match structure {
                Structure::Attribute(attribute) if attribute.has_key("digest") => {
                    row.digest = self.text(attribute).and_then(|(text, span)| self.parsed(&text, span));
                }
                Structure::Attribute(attribute) => {
                    self.unknown(attribute.key.span(), "`module` attribute", &attribute.key, &["digest"]);
                }
                Structure::Block(inner) => self.interface(inner, &mut row),
            }
        }
        self.check_digest(block, &row);
        modules.push(row);
    }

    fn interface(&mut self, block: &Block, row: &mut ModuleRow) {
        match block.ident.as_str() {
            "files" => self.files(block, &mut row.files),
            "packages" => self.packages(block, &mut row.objects),
            "systemd" => self.systemd(block, &mut row.objects),
            "kernel" => self.kernel(block, &mut row.objects),
            "accounts" => self.accounts(block, &mut row.accounts, &mut row.objects),
            "processes" => self.processes(block, &mut row.objects),
            "facts" => self.everything_or_nothing(block, &["read"], &mut row.facts),
            "limits" => self.limits(block, &mut row.limits),
            other => self.unknown(block.ident.span(), "interface", other, &INTERFACES),
        }
    }

    fn module_name(&mut self, block: &Block) -> Option<TypeName> {
        let [label] = block.labels.as_slice() else {
            let hint = "write `module \"NAME\" { … }`";
            self.problem(block.ident.span(), "a `module` row needs exactly one name", Some(hint));
            return None;
        };
        self.parsed(label.as_str(), label.span())
    }

    fn check_digest(&mut self, block: &Block, row: &ModuleRow) {
        if !block.body.has_attribute("digest") && !self.reserved.contains(&row.name) {
            let message = format!("`{}` is not built in, so its row needs a `digest`", row.name);
            self.problem(block.ident.span(), &message, Some("`runtime module inspect FILE` prints the digest"));
        }
    }

    fn files(&mut self, block: &Block, files: &mut FileRow) {
        self.no_labels(block);
        for attribute in
            self.attributes(block, "`files` attribute", &["read", "write", "deny", "secrets", "setuid", "chown", "links", "code"])
        {
            match attribute.key.as_str() {
                "read" => files.read.get_or_insert_default().extend(self.allowed_paths(attribute)),
                "write" => files.write.get_or_insert_default().extend(self.allowed_paths(attribute)),
                "deny" => files.deny.extend(self.paths(attribute).into_iter().map(|(pattern, _)| pattern)),
                "secrets" => files.secrets.extend(self.allowed_paths(attribute)),
                "setuid" => self.word(attribute, &mut files.setuid),
                "chown" => self.word(attribute, &mut files.chown),
                "links" => self.word(attribute, &mut files.links),
                _ => self.word(attribute, &mut files.code),
            }
        }
    }

    /// Parses `read = ["*"]` for everything, or `read = []` for nothing.
    fn everything_or_nothing(&mut self, block: &Block, known: &[&str], into: &mut Option<bool>) {
        self.no_labels(block);
        let kind = format!("`{}` attribute", block.ident.as_str());
        for attribute in self.attributes(block, &kind, known).into_iter().filter(|attribute| attribute.has_key("read")) {
            let texts = self.texts(attribute);
            if texts.iter().any(|(text, _)| text != "*") {
                self.problem(attribute.value.span(), "`read` must be `[\"*\"]` for everything, or `[]` for nothing", None);
            }
            let everything = !texts.is_empty() && *into != Some(false);
            *into = Some(everything);
        }
    }

    fn undo(&mut self, block: &Block, policy: &mut Policy) {
        self.no_labels(block);
        let mut limits = policy.undo_limits();
        for attribute in self.attributes(block, "`undo` attribute", &["runs", "size"]) {
            if attribute.has_key("runs") {
                let runs = attribute
                    .value
                    .as_number()
                    .and_then(|number| usize::try_from(number.as_u64()?).ok())
                    .filter(|runs| *runs <= 1_000);
                let runs = runs.ok_or_else(|| "`runs` must be a whole number from 0 to 1000".to_owned());
                limits.runs = self.amount(runs, attribute.value.span()).unwrap_or(limits.runs);
            } else if let Some((text, span)) = self.text(attribute) {
                limits.bytes = self.amount(units::size(&text), span).unwrap_or(limits.bytes);
            }
        }
        if policy.undo.replace(limits).is_some() {
            self.problem(block.ident.span(), "duplicate row `undo`", None);
        }
    }

    fn limits(&mut self, block: &Block, limits: &mut LimitRow) {
        self.no_labels(block);
        for attribute in self.attributes(block, "limit", &["memory", "deadline"]) {
            let Some((text, span)) = self.text(attribute) else { continue };
            let twice = match attribute.key.as_str() {
                "memory" => self.amount(units::memory(&text), span).and_then(|bytes| limits.memory.replace(bytes)).is_some(),
                _ => self.amount(units::deadline(&text), span).and_then(|time| limits.deadline.replace(time)).is_some(),
            };
            if twice {
                self.problem(attribute.key.span(), &format!("duplicate limit `{}`", attribute.key.as_str()), None);
            }
        }
    }

    fn builtins(&mut self, block: &Block, policy: &mut Policy) {
        self.no_labels(block);
        for attribute in self.attributes(block, "`builtins` attribute", &["allow", "digests"]) {
            if attribute.has_key("digests") {
                self.lines(attribute, &mut policy.other_versions);
                continue;
            }
            for (text, span) in self.texts(attribute) {
                match self.reserved.iter().find(|name| name.as_str() == text) {
                    Some(name) => policy.open_builtins.iter_mut().for_each(|names| names.extend([name.clone()])),
                    None if text == "*" => policy.open_builtins = None,
                    None => self.problem(
                        span,
                        "`allow` lists built-in types, or is `[\"*\"]`",
                        Some("`runtime module list` prints them"),
                    ),
                }
            }
        }
    }

    fn secret(&mut self, block: &Block) -> Option<SecretRow> {
        let [label] = block.labels.as_slice() else {
            let hint = "write `secret \"NAME\" { … }`";
            self.problem(block.ident.span(), "a `secret` row needs exactly one name", Some(hint));
            return None;
        };
        let name = self.parsed(label.as_str(), label.span());
        let (mut owners, mut modules, mut bundles) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        let (mut paths, mut mode, mut accounts) = (None::<Vec<PathPattern>>, None, BTreeSet::new());
        for attribute in
            self.attributes(block, "`secret` attribute", &["owners", "modules", "bundles", "paths", "mode", "accounts"])
        {
            match attribute.key.as_str() {
                "owners" => owners.extend(self.names(attribute)),
                "modules" => modules.extend(self.names(attribute)),
                "bundles" => bundles.extend(self.names::<BundleDigest>(attribute)),
                "paths" => paths.get_or_insert_default().extend(self.paths(attribute).into_iter().map(|(pattern, _)| pattern)),
                "accounts" => accounts.extend(self.names::<String>(attribute)),
                _ => mode = self.mode(attribute),
            }
        }
        for (empty, word) in [(owners.is_empty(), "owners"), (modules.is_empty(), "modules")] {
            if empty {
                self.problem(block.ident.span(), &format!("`secret` needs `{word}`"), Some(SECRET_HINT));
            }
        }
        Some(SecretRow { name: name?, owners, modules, bundles, paths, mode, accounts, line: self.line(block.ident.span()) })
    }

    /// Parses the permission bits of a file.
    fn mode(&mut self, attribute: &Attribute) -> Option<u32> {
        let (text, span) = self.text(attribute)?;
        let mode = u32::from_str_radix(&text, 8).ok().filter(|mode| *mode <= 0o777);
        if mode.is_none() {
            self.problem(span, "`mode` must be an octal number up to 0777, such as \"0600\"", None);
        }
        mode
    }

    fn provider(&mut self, block: &Block, providers: &mut BTreeMap<TypeName, ProviderRow>) {
        let span = block.ident.span();
        let [label] = block.labels.as_slice() else {
            return self.problem(span, "a `provider` row needs exactly one type", Some("write `provider \"TYPE\" { … }`"));
        };
        let attributes = self.attributes(block, "`provider` attribute", &["use", "forbid"]);
        if attributes.is_empty() {
            self.problem(span.clone(), "`provider` needs `use` or `forbid`", Some("write `use = \"NAME\"`"));
        }
        let Some(type_name) = self.parsed::<TypeName>(label.as_str(), label.span()) else { return };
        let mut row = providers.remove(&type_name).unwrap_or_default();
        for attribute in attributes {
            if attribute.has_key("forbid") {
                self.lines(attribute, &mut row.forbid);
            } else if let Some((text, span)) = self.text(attribute) {
                let line = self.line(span.clone());
                let Some(name) = self.parsed(&text, span.clone()) else { continue };
                match &row.use_ {
                    Some((_, first)) => {
                        let message = format!("duplicate `use`: line {first} already selects a provider for this type");
                        self.problem(span, &message, None);
                    }
                    None => row.use_ = Some((name, line)),
                }
            }
        }
        if let Some((name, _)) = row.use_.as_ref().filter(|(name, _)| row.forbid.contains_key(name)) {
            self.problem(span, &format!("`{name}` is in both `use` and `forbid`"), None);
        }
        providers.insert(type_name, row);
    }

    fn names<T: FromStr>(&mut self, attribute: &Attribute) -> Vec<T>
    where
        T::Err: std::error::Error,
    {
        let texts = self.texts(attribute);
        texts.into_iter().filter_map(|(text, span)| self.parsed(&text, span)).collect()
    }

    fn deny(&mut self, block: &Block, deny: &mut Deny) {
        self.no_labels(block);
        let known: Vec<&str> = ["files", "modules", "digests"].into_iter().chain(DENIED.map(|(list, _)| list)).collect();
        for attribute in self.attributes(block, "`deny` attribute", &known) {
            if let Some((_, domain)) = DENIED.iter().find(|(list, _)| attribute.has_key(list)) {
                let names = self.names(attribute);
                deny.objects.entry(*domain).or_default().extend(names);
                continue;
            }
            match attribute.key.as_str() {
                "files" => deny.files.extend(self.paths(attribute).into_iter().map(|(pattern, _)| pattern)),
                "modules" => self.lines(attribute, &mut deny.modules),
                _ => self.lines(attribute, &mut deny.digests),
            }
        }
    }

    /// Adds the elements of a list to `into`, each with its line.
    fn lines<T: FromStr + Ord>(&mut self, attribute: &Attribute, into: &mut BTreeMap<T, usize>)
    where
        T::Err: std::error::Error,
    {
        for (text, span) in self.texts(attribute) {
            if let Some(value) = self.parsed(&text, span.clone()) {
                into.insert(value, self.line(span));
            }
        }
    }

    fn allowed_paths(&mut self, attribute: &Attribute) -> Vec<PathPattern> {
        let paths = self.paths(attribute);
        for (pattern, span) in &paths {
            if NEVER.iter().any(|directory| lies_in(&pattern.literal_directory(), directory)) {
                self.problem(span.clone(), "paths in `/proc`, `/sys` and `/dev` cannot be granted", None);
            }
        }
        paths.into_iter().map(|(pattern, _)| pattern).collect()
    }

    fn paths(&mut self, attribute: &Attribute) -> Vec<(PathPattern, Option<Range<usize>>)> {
        let texts = self.texts(attribute);
        texts.into_iter().filter_map(|(text, span)| Some((self.parsed(&text, span.clone())?, span))).collect()
    }

    /// Returns the attributes of a block that are in `known`. Everything else in the block is an
    /// error.
    fn attributes<'b>(&mut self, block: &'b Block, kind: &str, known: &[&str]) -> Vec<&'b Attribute> {
        let mut attributes = Vec::new();
        for structure in &block.body {
            match structure {
                Structure::Attribute(attribute) if known.contains(&attribute.key.as_str()) => attributes.push(attribute),
                Structure::Attribute(attribute) => self.unknown(attribute.key.span(), kind, &attribute.key, known),
                Structure::Block(inner) => self.unknown(inner.ident.span(), kind, &inner.ident, known),
            }
        }
        attributes
    }

    fn no_labels(&mut self, block: &Block) {
        if block.is_labeled() {
            self.problem(block.ident.span(), &format!("a `{}` block cannot have a name", block.ident.as_str()), None);
        }
    }

    fn word(&mut self, attribute: &Attribute, into: &mut Option<bool>) {
        let Some(value) = attribute.value.as_bool() else {
            return self.problem(attribute.value.span(), &format!("`{}` must be true or false", attribute.key.as_str()), None);
        };
        if into.replace(value).is_some() {
            self.problem(attribute.key.span(), &format!("duplicate attribute `{}`", attribute.key.as_str()), None);
        }
    }

    fn texts(&mut self, attribute: &Attribute) -> Vec<(String, Option<Range<usize>>)> {
        let Some(array) = attribute.value.as_array() else {
            let message = format!("`{}` must be a list of strings", attribute.key.as_str());
            self.problem(attribute.value.span(), &message, Some("write `[\"…\"]`"));
            return Vec::new();
        };
        array.iter().filter_map(|item| self.plain_text(item)).collect()
    }

    fn text(&mut self, attribute: &Attribute) -> Option<(String, Option<Range<usize>>)> {
        self.plain_text(&attribute.value)
    }

    fn plain_text(&mut self, expression: &Expression) -> Option<(String, Option<Range<usize>>)> {
        if let Some(text) = expression.as_str() {
            return Some((text.to_owned(), expression.span()));
        }
        self.problem(expression.span(), "expected a constant string: a policy cannot contain expressions", None);
        None
    }

    fn parsed<T: FromStr>(&mut self, text: &str, span: Option<Range<usize>>) -> Option<T>
    where
        T::Err: std::error::Error,
    {
        text.parse().map_err(|error: T::Err| self.problem(span, &error.to_string(), None)).ok()
    }

    fn amount<T>(&mut self, amount: Result<T, String>, span: Option<Range<usize>>) -> Option<T> {
        amount.map_err(|message| self.problem(span, &message, None)).ok()
    }

    fn unknown(&mut self, span: Option<Range<usize>>, kind: &str, found: &str, known: &[&str]) {
        let shown: String = truncate(found, 80);
        let known: Vec<String> = known.iter().map(|word| format!("`{word}`")).collect();
        let hint = format!("known here: {}", known.join(", "));
        if LATER.contains(&found) {
            let message = format!("`{shown}` is not supported by this version");
            return self.problem(span, &message, Some(&hint));
        }
        self.problem(span, &format!("unknown {kind} `{shown}`"), Some(&hint));
    }

    fn problem(&mut self, span: Option<Range<usize>>, message: &str, hint: Option<&str>) {
        let (line, column) = self.place(span);
        self.problems.push(Problem { line, column, message: escape(message), hint: hint.map(str::to_owned) });
    }

    fn line(&self, span: Option<Range<usize>>) -> usize {
        self.place(span).0
    }

    fn place(&self, span: Option<Range<usize>>) -> (usize, usize) {
        let before = &self.text[..span.map_or(0, |span| span.start)];
        let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
        (before.matches('\n').count() + 1, before[line_start..].chars().count() + 1)
    }
}
