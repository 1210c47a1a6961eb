//! Parses the text of a policy.
//!
//! An unknown word is an error, never ignored, because the owner meant something by it.

mod objects;
mod signers;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::str::FromStr;

use hcl_edit::Span;
use hcl_edit::expr::Expression;
use hcl_edit::structure::{Attribute, Block, Structure};
use host_access::text::escape;
use host_access::{Domain, KERNEL_DIRECTORIES, PathPattern};
use runtime_language::blocks::{AllowedNames, BlockReader};
use runtime_language::diagnostic::{Diagnostic, PolicyProblem};
use runtime_language::source::SourceText;
use runtime_model::builtins::Builtins;
use runtime_model::digest::BundleDigest;
use runtime_model::ids::TypeName;

use super::decide::lies_in;
use super::{
    DenyRule, FileRule, LimitRule, ModuleRule, ObjectRules, Policy, ProviderRule, SecretRule,
    executable, units,
};

const POLICY_NAMES: AllowedNames = AllowedNames {
    block: "the policy",
    attributes: &[],
    blocks: &[
        "module", "secret", "provider", "health", "manifest", "checks", "builtins", "deny", "undo",
        "signer", "agent",
    ],
    later: &[],
};

const MODULE_NAMES: AllowedNames = AllowedNames {
    block: "`module`",
    attributes: &["digest", "signer"],
    blocks: &[
        "files",
        "packages",
        "systemd",
        "accounts",
        "processes",
        "http",
        "kernel",
        "containers",
        "user_units",
        "disks",
        "facts",
        "limits",
    ],
    later: &[],
};

/// Attributes of `deny` that list names, with the type of object. `files` is parsed separately.
const DENY_LIST_DOMAINS: [(&str, Domain); 8] = [
    ("packages", Domain::Package),
    ("units", Domain::Unit),
    ("users", Domain::User),
    ("groups", Domain::Group),
    ("programs", Domain::Process),
    ("parameters", Domain::Parameter),
    ("tables", Domain::Firewall),
    ("containers", Domain::Container),
];

/// Hint for an incomplete `secret` rule.
const SECRET_HINT: &str = "list the manifests in `owners`, and the resource types in `modules`";

/// Parses a policy. The rule of a module that is not in `builtins` must name a digest.
///
/// # Errors
/// Returns all errors, in the order of the text.
pub fn parse(text: &str, builtins: Builtins) -> Result<Policy, Vec<PolicyProblem>> {
    let reserved: &Vec<TypeName> =
        &builtins.iter().filter_map(|builtin| builtin.name.parse().ok()).collect();
    let source = &SourceText::new("policy", text.to_owned());
    let body = runtime_language::parse::body(source).map_err(|error| vec![to_problem(*error)])?;

    let mut parser = PolicyParser { reader: BlockReader { source, errors: Vec::new() }, reserved };
    let mut policy = Policy {
        is_from_file: true,
        health: Some(Vec::new()),
        queries: Some(Vec::new()),
        unrestricted_builtins: Some(BTreeSet::new()),
        ..Policy::without_file(builtins)
    };

    for structure in &body {
        match structure {
            Structure::Block(block) => parser.rule(block, &mut policy),
            Structure::Attribute(attribute) => parser.report_unknown(
                attribute.key.span(),
                &attribute.key,
                "attribute",
                &POLICY_NAMES,
            ),
        }
    }

    let mut problems: Vec<PolicyProblem> =
        parser.reader.errors.into_iter().map(to_problem).collect();
    problems.extend(signers::problems(&policy));
    problems.extend(executable::problems(&policy));
    problems.sort_by_key(|problem| (problem.line, problem.column));
    if problems.is_empty() { Ok(policy) } else { Err(problems) }
}

fn to_problem(Diagnostic { summary, span, label, hint, .. }: Diagnostic) -> PolicyProblem {
    let (line, column) = span.map_or((1, 1), |span| (span.line as usize, span.column as usize));
    let message = if label.is_empty() { summary } else { format!("{summary}: {label}") };
    PolicyProblem { line, column, message: escape(&message), hint }
}

struct PolicyParser<'a> {
    reader: BlockReader<'a>,
    /// Names of the built-in modules.
    reserved: &'a [TypeName],
}

impl PolicyParser<'_> {
    fn rule(&mut self, block: &Block, policy: &mut Policy) {
        match block.ident.as_str() {
            "module" => self.module(block, &mut policy.modules),
            "secret" => policy.secrets.extend(self.secret(block)),
            "provider" => self.provider(block, &mut policy.providers),
            "health" => {
                let commands = self.health(block);
                policy.health.get_or_insert_default().extend(commands);
            }
            "manifest" => {
                self.reader.labels::<0>(block);
                for attribute in self.attributes(block, &["read"]) {
                    let patterns = self.names::<PathPattern>(attribute);
                    policy.queries.get_or_insert_default().extend(patterns);
                }
            }
            "checks" => {
                self.reader.labels::<0>(block);
                for attribute in self.attributes(block, &["full"]) {
                    self.flag(attribute, &mut policy.full);
                }
            }
            "builtins" => self.builtins(block, policy),
            "deny" => self.deny(block, &mut policy.deny),
            "signer" => self.signer(block, policy),
            "agent" => {
                self.reader.labels::<0>(block);
                for attribute in self.attributes(block, &["unsigned_sources"]) {
                    policy.unsigned_sources.extend(self.names::<String>(attribute));
                }
            }
            "undo" => self.undo(block, policy),
            other => self.report_unknown(block.ident.span(), other, "block", &POLICY_NAMES),
        }
    }

    fn module(&mut self, block: &Block, modules: &mut Vec<ModuleRule>) {
        let Some([label]) = self.reader.labels(block) else { return };
        let Some(name) = self.parse_or_report(label.as_str(), label.span()) else { return };

        let line = self.line(block.ident.span());
        let mut rule = ModuleRule {
            name,
            digest: None,
            signer: None,
            files: FileRule::default(),
            objects: ObjectRules::default(),
            accounts: None,
            facts: None,
            limits: LimitRule::default(),
            line,
        };

        for structure in &block.body {
            match structure {
                Structure::Attribute(attribute) if attribute.has_key("digest") => {
                    rule.digest = self
                        .text(attribute)
                        .and_then(|(text, span)| self.parse_or_report(&text, span));
                }
                Structure::Attribute(attribute) if attribute.has_key("signer") => {
                    rule.signer = self.text(attribute).map(|(name, _)| name);
                }
                Structure::Attribute(attribute) => self.report_unknown(
                    attribute.key.span(),
                    &attribute.key,
                    "attribute",
                    &MODULE_NAMES,
                ),
                Structure::Block(inner) => self.interface(inner, &mut rule),
            }
        }

        self.check_digest(block, &rule);
        modules.push(rule);
    }

    fn interface(&mut self, block: &Block, rule: &mut ModuleRule) {
        match block.ident.as_str() {
            "files" => self.files(block, &mut rule.files),
            "packages" => self.packages(block, &mut rule.objects),
            "systemd" => self.systemd(block, &mut rule.objects),
            "kernel" => self.kernel(block, &mut rule.objects),
            "containers" => self.containers(block, &mut rule.objects),
            "disks" => self.disks(block, &mut rule.objects),
            "user_units" => self.user_units(block, &mut rule.objects),
            "accounts" => self.accounts(block, &mut rule.accounts, &mut rule.objects),
            "processes" => self.processes(block, &mut rule.objects),
            "http" => self.http(block, &mut rule.objects),
            "facts" => self.everything_or_nothing(block, &["read"], &mut rule.facts),
            "limits" => self.limits(block, &mut rule.limits),
            other => self.report_unknown(block.ident.span(), other, "block", &MODULE_NAMES),
        }
    }

    fn check_digest(&mut self, block: &Block, rule: &ModuleRule) {
        let [has_digest, has_signer] =
            ["digest", "signer"].map(|name| block.body.has_attribute(name));
        if has_digest && has_signer {
            self.report_problem(
                block.ident.span(),
                "a rule has `digest` or `signer`, not both",
                None,
            );
        } else if !has_digest && !has_signer && !self.reserved.contains(&rule.name) {
            let message = format!("`{}` is not built in, so its rule needs a `digest`", rule.name);
            self.report_problem(
                block.ident.span(),
                &message,
                Some("`runtime module inspect FILE` prints the digest"),
            );
        }
    }

    fn files(&mut self, block: &Block, files: &mut FileRule) {
        self.reader.labels::<0>(block);
        for attribute in self.attributes(
            block,
            &["read", "write", "deny", "secrets", "setuid", "chown", "links", "code"],
        ) {
            match attribute.key.as_str() {
                "read" => files.read.get_or_insert_default().extend(self.allowed_paths(attribute)),
                "write" => {
                    files.write.get_or_insert_default().extend(self.allowed_paths(attribute))
                }
                "deny" => files.deny.extend(self.names::<PathPattern>(attribute)),
                "secrets" => files.secrets.extend(self.allowed_paths(attribute)),
                "setuid" => self.flag(attribute, &mut files.setuid),
                "chown" => self.flag(attribute, &mut files.chown),
                "links" => self.flag(attribute, &mut files.links),
                _ => self.flag(attribute, &mut files.code),
            }
        }
    }

    /// Parses `read = ["*"]` for everything, or `read = []` for nothing.
    fn everything_or_nothing(&mut self, block: &Block, known: &[&str], into: &mut Option<bool>) {
        self.reader.labels::<0>(block);
        for attribute in
            self.attributes(block, known).into_iter().filter(|attribute| attribute.has_key("read"))
        {
            let texts = self.texts(attribute);
            if texts.iter().any(|(text, _)| text != "*") {
                self.report_problem(
                    attribute.value.span(),
                    "`read` must be `[\"*\"]` for everything, or `[]` for nothing",
                    None,
                );
            }
            let everything = !texts.is_empty() && *into != Some(false);
            *into = Some(everything);
        }
    }

    fn undo(&mut self, block: &Block, policy: &mut Policy) {
        self.reader.labels::<0>(block);

        let mut limits = policy.undo_limits();
        for attribute in self.attributes(block, &["runs", "size"]) {
            if attribute.has_key("runs") {
                let runs = attribute
                    .value
                    .as_number()
                    .and_then(|number| usize::try_from(number.as_u64()?).ok())
                    .filter(|runs| *runs <= 1_000);
                let runs =
                    runs.ok_or_else(|| "`runs` must be a whole number from 0 to 1000".to_owned());
                limits.runs =
                    self.ok_or_report(runs, attribute.value.span()).unwrap_or(limits.runs);
            } else if let Some((text, span)) = self.text(attribute) {
                limits.bytes =
                    self.ok_or_report(units::parse_size(&text), span).unwrap_or(limits.bytes);
            }
        }

        if policy.undo.replace(limits).is_some() {
            self.report_problem(block.ident.span(), "duplicate rule `undo`", None);
        }
    }

    fn limits(&mut self, block: &Block, limits: &mut LimitRule) {
        self.reader.labels::<0>(block);
        for attribute in self.attributes(block, &["memory", "deadline"]) {
            let Some((text, span)) = self.text(attribute) else { continue };
            let twice = match attribute.key.as_str() {
                "memory" => self
                    .ok_or_report(units::parse_memory(&text), span)
                    .and_then(|bytes| limits.memory.replace(bytes))
                    .is_some(),
                _ => self
                    .ok_or_report(units::parse_deadline(&text), span)
                    .and_then(|time| limits.deadline.replace(time))
                    .is_some(),
            };
            if twice {
                self.report_problem(
                    attribute.key.span(),
                    &format!("duplicate limit `{}`", attribute.key.as_str()),
                    None,
                );
            }
        }
    }

    fn builtins(&mut self, block: &Block, policy: &mut Policy) {
        self.reader.labels::<0>(block);
        for attribute in self.attributes(block, &["allow", "digests"]) {
            if attribute.has_key("digests") {
                self.collect_with_lines(attribute, &mut policy.other_versions);
                continue;
            }
            for (text, span) in self.texts(attribute) {
                match self.reserved.iter().find(|name| name.as_str() == text) {
                    Some(name) => policy
                        .unrestricted_builtins
                        .iter_mut()
                        .for_each(|names| names.extend([name.clone()])),
                    None if text == "*" => policy.unrestricted_builtins = None,
                    None => self.report_problem(
                        span,
                        "`allow` lists built-in types, or is `[\"*\"]`",
                        Some("`runtime module list` prints them"),
                    ),
                }
            }
        }
    }

    fn secret(&mut self, block: &Block) -> Option<SecretRule> {
        let [label] = self.reader.labels(block)?;
        let name = self.parse_or_report(label.as_str(), label.span());

        let mut owners = BTreeSet::new();
        let mut modules = BTreeSet::new();
        let mut bundles = BTreeSet::new();
        let mut paths = None::<Vec<PathPattern>>;
        let mut mode = None;
        let mut accounts = BTreeSet::new();
        let mut forms = None;

        for attribute in self
            .attributes(block, &["owners", "modules", "bundles", "paths", "mode", "accounts", "as"])
        {
            match attribute.key.as_str() {
                "owners" => owners.extend(self.names(attribute)),
                "modules" => modules.extend(self.names(attribute)),
                "bundles" => bundles.extend(self.names::<BundleDigest>(attribute)),
                "paths" => {
                    paths.get_or_insert_default().extend(self.names::<PathPattern>(attribute))
                }
                "accounts" => accounts.extend(self.names::<String>(attribute)),
                "as" => forms = Some(self.names(attribute)),
                _ => mode = self.mode(attribute),
            }
        }

        for (empty, word) in [(owners.is_empty(), "owners"), (modules.is_empty(), "modules")] {
            if empty {
                self.report_problem(
                    block.ident.span(),
                    &format!("`secret` needs `{word}`"),
                    Some(SECRET_HINT),
                );
            }
        }

        Some(SecretRule {
            name: name?,
            owners,
            modules,
            bundles,
            paths,
            mode,
            accounts,
            forms,
            line: Some(self.line(block.ident.span())),
        })
    }

    /// Parses the permission bits of a file.
    fn mode(&mut self, attribute: &Attribute) -> Option<u32> {
        let (text, span) = self.text(attribute)?;
        let mode = u32::from_str_radix(&text, 8).ok().filter(|mode| *mode <= 0o777);
        if mode.is_none() {
            self.report_problem(
                span,
                "`mode` must be an octal number up to 0777, such as \"0600\"",
                None,
            );
        }
        mode
    }

    fn provider(&mut self, block: &Block, providers: &mut BTreeMap<TypeName, ProviderRule>) {
        let span = block.ident.span();
        let Some([label]) = self.reader.labels(block) else { return };

        let attributes = self.attributes(block, &["use", "forbid"]);
        if attributes.is_empty() {
            self.report_problem(
                span.clone(),
                "`provider` needs `use` or `forbid`",
                Some("write `use = \"NAME\"`"),
            );
        }

        let Some(type_name) = self.parse_or_report::<TypeName>(label.as_str(), label.span()) else {
            return;
        };
        let mut rule = providers.remove(&type_name).unwrap_or_default();

        for attribute in attributes {
            if attribute.has_key("forbid") {
                self.collect_with_lines(attribute, &mut rule.forbid);
            } else if let Some((text, span)) = self.text(attribute) {
                let line = self.line(span.clone());
                let Some(name) = self.parse_or_report(&text, span.clone()) else { continue };
                match &rule.use_ {
                    Some((_, first)) => {
                        let message = format!(
                            "duplicate `use`: line {first} already selects a provider for this type"
                        );
                        self.report_problem(span, &message, None);
                    }
                    None => rule.use_ = Some((name, line)),
                }
            }
        }

        if let Some((name, _)) =
            rule.use_.as_ref().filter(|(name, _)| rule.forbid.contains_key(name))
        {
            self.report_problem(span, &format!("`{name}` is in both `use` and `forbid`"), None);
        }

        providers.insert(type_name, rule);
    }

    fn names<T: FromStr>(&mut self, attribute: &Attribute) -> Vec<T>
    where
        T::Err: std::error::Error,
    {
        let texts = self.texts(attribute);
        texts.into_iter().filter_map(|(text, span)| self.parse_or_report(&text, span)).collect()
    }

    fn deny(&mut self, block: &Block, deny: &mut DenyRule) {
        self.reader.labels::<0>(block);
        let known: Vec<&str> = ["files", "modules", "digests", "signers"]
            .into_iter()
            .chain(DENY_LIST_DOMAINS.map(|(list, _)| list))
            .collect();

        for attribute in self.attributes(block, &known) {
            if let Some((_, domain)) =
                DENY_LIST_DOMAINS.iter().find(|(list, _)| attribute.has_key(list))
            {
                let names = self.names(attribute);
                deny.objects.entry(*domain).or_default().extend(names);
                continue;
            }
            match attribute.key.as_str() {
                "files" => deny.files.extend(self.names::<PathPattern>(attribute)),
                "modules" => self.collect_with_lines(attribute, &mut deny.modules),
                "signers" => self.collect_with_lines(attribute, &mut deny.signers),
                _ => self.collect_with_lines(attribute, &mut deny.digests),
            }
        }
    }

    /// Adds the elements of a list to `into`, each with its line.
    fn collect_with_lines<T: FromStr + Ord>(
        &mut self,
        attribute: &Attribute,
        into: &mut BTreeMap<T, usize>,
    ) where
        T::Err: std::error::Error,
    {
        for (text, span) in self.texts(attribute) {
            if let Some(value) = self.parse_or_report(&text, span.clone()) {
                into.insert(value, self.line(span));
            }
        }
    }

    fn allowed_paths(&mut self, attribute: &Attribute) -> Vec<PathPattern> {
        let texts = self.texts(attribute).into_iter();
        let paths: Vec<(PathPattern, _)> = texts
            .filter_map(|(text, span)| Some((self.parse_or_report(&text, span.clone())?, span)))
            .collect();

        for (pattern, span) in &paths {
            if KERNEL_DIRECTORIES
                .iter()
                .any(|directory| lies_in(&pattern.literal_directory(), directory))
            {
                self.report_problem(
                    span.clone(),
                    "paths in `/proc`, `/sys` and `/dev` cannot be granted",
                    None,
                );
            }
        }

        paths.into_iter().map(|(pattern, _)| pattern).collect()
    }

    /// Returns the attributes of a block that are in `known`, in the order of the text. Everything
    /// else in the block is an error.
    fn attributes<'b>(&mut self, block: &'b Block, known: &[&str]) -> Vec<&'b Attribute> {
        let name = format!("`{}`", block.ident.as_str());
        let allowed = AllowedNames { block: &name, attributes: known, blocks: &[], later: &[] };
        self.reader.content(&block.body, &allowed);
        block
            .body
            .attributes()
            .filter(|attribute| known.contains(&attribute.key.as_str()))
            .collect()
    }

    fn flag(&mut self, attribute: &Attribute, into: &mut Option<bool>) {
        let Some(value) = attribute.value.as_bool() else {
            return self.report_problem(
                attribute.value.span(),
                &format!("`{}` must be true or false", attribute.key.as_str()),
                None,
            );
        };
        if into.replace(value).is_some() {
            self.report_problem(
                attribute.key.span(),
                &format!("duplicate attribute `{}`", attribute.key.as_str()),
                None,
            );
        }
    }

    fn texts(&mut self, attribute: &Attribute) -> Vec<(String, Option<Range<usize>>)> {
        let Some(array) = attribute.value.as_array() else {
            let message = format!("`{}` must be a list of strings", attribute.key.as_str());
            self.report_problem(attribute.value.span(), &message, Some("write `[\"…\"]`"));
            return Vec::new();
        };
        array.iter().filter_map(|item| self.plain_text(item)).collect()
    }

    fn text(&mut self, attribute: &Attribute) -> Option<(String, Option<Range<usize>>)> {
        self.plain_text(&attribute.value)
    }

    /// Accepts only a quoted string. [`BlockReader::constant`] would also accept other forms.
    fn plain_text(&mut self, expression: &Expression) -> Option<(String, Option<Range<usize>>)> {
        if let Some(text) = expression.as_str() {
            return Some((text.to_owned(), expression.span()));
        }
        self.report_problem(
            expression.span(),
            "expected a constant string: a policy cannot contain expressions",
            None,
        );
        None
    }

    fn parse_or_report<T: FromStr>(&mut self, text: &str, span: Option<Range<usize>>) -> Option<T>
    where
        T::Err: std::error::Error,
    {
        text.parse()
            .map_err(|error: T::Err| self.report_problem(span, &error.to_string(), None))
            .ok()
    }

    fn ok_or_report<T>(
        &mut self,
        amount: Result<T, String>,
        span: Option<Range<usize>>,
    ) -> Option<T> {
        amount.map_err(|message| self.report_problem(span, &message, None)).ok()
    }

    fn report_unknown(
        &mut self,
        span: Option<Range<usize>>,
        name: &str,
        kind: &str,
        allowed: &AllowedNames,
    ) {
        self.reader.unknown(&self.reader.span(span), name, kind, allowed);
    }

    fn report_problem(&mut self, span: Option<Range<usize>>, message: &str, hint: Option<&str>) {
        self.reader.error(&self.reader.span(span), message).hint = hint.map(str::to_owned);
    }

    fn line(&self, span: Option<Range<usize>>) -> usize {
        self.reader.span(span).line as usize
    }
}
