//! Parses rules about packages, units, accounts and programs.

use std::collections::BTreeSet;
use std::sync::Arc;

use hcl_edit::Span;
use hcl_edit::structure::{Attribute, Block};
use host_access::{
    ArgumentsPattern, CHECK, CONNECT, Domain, HostInterface, InputGrant, NamePattern, ObjectRule,
    PathPattern,
};
use runtime_language::blocks::AllowedNames;

use super::PolicyParser;
use crate::ObjectRules;

/// Attributes of `processes`.
const PROCESSES_ATTRIBUTES: [&str; 13] = [
    "run",
    "query",
    CHECK,
    CONNECT,
    "environment",
    "directories",
    "users",
    "groups",
    "stdin",
    "open_umask",
    "writes",
    "unconfined",
    "unconfined_queries",
];

impl PolicyParser<'_> {
    pub(super) fn packages(&mut self, block: &Block, rules: &mut ObjectRules) {
        self.parse_names_and_verbs(
            block,
            HostInterface::Packages,
            &[("names", Domain::Package)],
            rules,
        );
    }

    pub(super) fn systemd(&mut self, block: &Block, rules: &mut ObjectRules) {
        self.parse_names_and_verbs(
            block,
            HostInterface::Systemd,
            &[("units", Domain::Unit)],
            rules,
        );
    }

    pub(super) fn kernel(&mut self, block: &Block, rules: &mut ObjectRules) {
        self.parse_names_and_verbs(
            block,
            HostInterface::Kernel,
            &[("parameters", Domain::Parameter), ("tables", Domain::Firewall)],
            rules,
        );
    }

    pub(super) fn user_units(&mut self, block: &Block, rules: &mut ObjectRules) {
        self.parse_names_and_verbs(
            block,
            HostInterface::UserUnits,
            &[("names", Domain::UserUnit)],
            rules,
        );
    }

    pub(super) fn disks(&mut self, block: &Block, rules: &mut ObjectRules) {
        self.parse_names_and_verbs(
            block,
            HostInterface::Disks,
            &[("devices", Domain::Device)],
            rules,
        );
    }

    /// Parses `containers`, which has a list for each kind of object, and no verbs.
    pub(super) fn containers(&mut self, block: &Block, rules: &mut ObjectRules) {
        self.reader.labels::<0>(block);
        rules.mentioned_interfaces.insert(HostInterface::Containers);
        let lists: Vec<_> = crate::rule::container_lists().collect();
        for attribute in
            self.attributes(block, &lists.iter().map(|(list, ..)| *list).collect::<Vec<_>>())
        {
            for (_, domain, verb) in lists.iter().filter(|(list, ..)| attribute.has_key(list)) {
                rules.rules.push(ObjectRule {
                    domain: *domain,
                    names: self.names(attribute),
                    verbs: [*verb].into(),
                });
            }
        }
    }

    /// Parses `accounts`. `read` allows lookups of all accounts. The other attributes allow
    /// changes of the accounts that they name.
    pub(super) fn accounts(
        &mut self,
        block: &Block,
        read: &mut Option<bool>,
        rules: &mut ObjectRules,
    ) {
        if block.body.has_attribute("read") || block.body.is_empty() {
            self.everything_or_nothing(block, &["read", "users", "groups", "verbs"], read);
        }
        if ["users", "groups", "verbs"].iter().any(|name| block.body.has_attribute(name))
            || !block.body.has_attribute("read")
        {
            let lists = [("users", Domain::User), ("groups", Domain::Group)];
            self.parse_names_and_verbs(block, HostInterface::Accounts, &lists, rules);
        }
    }

    /// Parses a block that has lists of names and one list of verbs.
    fn parse_names_and_verbs(
        &mut self,
        block: &Block,
        interface: HostInterface,
        lists: &[(&str, Domain)],
        rules: &mut ObjectRules,
    ) {
        self.reader.labels::<0>(block);
        let mut known: Vec<&str> = lists.iter().map(|(list, _)| *list).chain(["verbs"]).collect();
        if interface == HostInterface::Accounts {
            known.push("read");
        }

        let mut names = Vec::new();
        let mut verbs = BTreeSet::new();
        for attribute in self.attributes(block, &known) {
            match lists.iter().find(|(list, _)| attribute.has_key(list)) {
                Some((_, domain)) => names.push((*domain, self.names::<NamePattern>(attribute))),
                None if attribute.has_key("verbs") => {
                    verbs.extend(self.verbs(attribute, interface))
                }
                None => {}
            }
        }

        let shared = |verb: &&'static str| interface.maintenance().contains(verb);
        rules
            .maintenance
            .extend(verbs.iter().filter(|verb| shared(verb)).map(|verb| (interface, *verb)));
        verbs.retain(|verb| !shared(verb));

        if names.is_empty() != verbs.is_empty() {
            let lists: Vec<String> = lists.iter().map(|(list, _)| format!("`{list}`")).collect();
            let message = format!(
                "`{}` needs {} together with `verbs`",
                interface.as_str(),
                lists.join(" or ")
            );
            self.report_problem(
                block.ident.span(),
                &message,
                Some("`verbs` lists the allowed operations on the named objects"),
            );
        }

        // A type in `builtins { allow }` must be able to get `kill` without the loss of its other verbs.
        if verbs != BTreeSet::from([host_access::KILL]) {
            rules.mentioned_interfaces.insert(interface);
        }

        rules.rules.extend(names.into_iter().map(|(domain, names)| ObjectRule {
            domain,
            names,
            verbs: verbs.clone(),
        }));
    }

    fn verbs(&mut self, attribute: &Attribute, interface: HostInterface) -> Vec<&'static str> {
        let mut verbs = Vec::new();
        for (text, span) in self.texts(attribute) {
            match interface.verb(&text) {
                Some("read") if interface.is_public() => self.report_problem(
                    span,
                    "`read` needs no grant: remove it from the list",
                    None,
                ),
                Some(verb) => verbs.push(verb),
                None => {
                    let known = [interface.verbs(), interface.maintenance()].concat();
                    let known: Vec<&str> = known
                        .into_iter()
                        .filter(|verb| *verb != "read" || !interface.is_public())
                        .collect();
                    let block = format!("`{}`", interface.as_str());
                    let allowed =
                        AllowedNames { block: &block, attributes: &known, blocks: &[], later: &[] };
                    self.report_unknown(span, &text, "verb", &allowed);
                }
            }
        }
        verbs
    }

    /// Parses `processes`. The inputs that a block allows apply to its own command lines only.
    pub(super) fn processes(&mut self, block: &Block, rules: &mut ObjectRules) {
        self.reader.labels::<0>(block);

        // A type in `builtins { allow }` must be able to get `check` without the loss of its other programs.
        let has = |name| block.body.has_attribute(name);
        if !has(CHECK) || ["run", "query", CONNECT].into_iter().any(has) {
            rules.mentioned_interfaces.insert(HostInterface::Processes);
        }

        let mut inputs = InputGrant::default();
        let mut stdin = None;
        let mut open_umask = None;
        let mut commands = Vec::new();
        let mut unconfined = None;

        for attribute in self.attributes(block, &PROCESSES_ATTRIBUTES) {
            match attribute.key.as_str() {
                CONNECT => {
                    let sockets = self.sockets(attribute);
                    rules.commands.entry(CONNECT).or_default().extend(sockets);
                }
                "run" => commands
                    .extend(self.commands(attribute).into_iter().map(|command| ("run", command))),
                "query" => commands
                    .extend(self.commands(attribute).into_iter().map(|command| ("query", command))),
                CHECK => commands
                    .extend(self.commands(attribute).into_iter().map(|command| (CHECK, command))),
                "environment" => inputs.environment.extend(self.names::<NamePattern>(attribute)),
                "directories" => inputs.directories.extend(self.names::<PathPattern>(attribute)),
                "users" => inputs.users.extend(self.names::<NamePattern>(attribute)),
                "groups" => inputs.groups.extend(self.names::<NamePattern>(attribute)),
                "writes" => inputs.writes.extend(self.names::<PathPattern>(attribute)),
                "unconfined" => self.flag(attribute, &mut unconfined),
                "stdin" => self.flag(attribute, &mut stdin),
                "open_umask" => self.flag(attribute, &mut open_umask),
                _ => self.flag(attribute, &mut rules.unconfined_queries),
            }
        }

        inputs.stdin = stdin == Some(true);
        inputs.open_umask = open_umask == Some(true);
        inputs.unconfined = unconfined == Some(true);
        let inputs = Arc::new(inputs);
        for (verb, command) in commands {
            rules.commands.entry(verb).or_default().push(command.with_inputs(Arc::clone(&inputs)));
        }
    }

    /// Parses `http { read = […], change = […] }`.
    pub(super) fn http(&mut self, block: &Block, rules: &mut ObjectRules) {
        self.reader.labels::<0>(block);
        rules.mentioned_interfaces.insert(HostInterface::Http);
        for attribute in self.attributes(block, HostInterface::Http.verbs()) {
            let verb = if attribute.has_key("read") { "read" } else { "change" };
            let patterns = self.names::<host_access::RequestPattern>(attribute);
            rules.requests.entry(verb).or_default().extend(patterns);
        }
    }

    /// Parses a list of local sockets and TCP servers. Each is stored like a command line with one word.
    fn sockets(&mut self, attribute: &Attribute) -> Vec<ArgumentsPattern> {
        let mut sockets = Vec::new();
        for (text, span) in self.texts(attribute) {
            match ArgumentsPattern::parse([text.as_str()]) {
                Ok(pattern) => sockets.push(pattern),
                Err(error) => self.report_problem(span, &error.to_string(), None),
            }
        }
        sockets
    }

    /// Parses `health { run = [[…]] }`: the command lines that health checks of manifests may run.
    pub(super) fn health(&mut self, block: &Block) -> Vec<ArgumentsPattern> {
        self.reader.labels::<0>(block);
        let attributes = self.attributes(block, &["run"]);
        attributes.into_iter().flat_map(|attribute| self.commands(attribute)).collect()
    }

    /// Parses a list of command lines, each a list of patterns.
    fn commands(&mut self, attribute: &Attribute) -> Vec<ArgumentsPattern> {
        let Some(array) = attribute.value.as_array() else {
            let message = format!("`{}` must be a list of command lines", attribute.key.as_str());
            self.report_problem(
                attribute.value.span(),
                &message,
                Some("write `[[\"/usr/sbin/nginx\", \"-t\"]]`"),
            );
            return Vec::new();
        };

        let mut commands = Vec::new();
        for item in array.iter() {
            let Some(texts) = item.as_array() else {
                self.report_problem(
                    item.span(),
                    "a command line must be a list of strings",
                    Some("write `[\"/usr/sbin/nginx\", \"-t\"]`"),
                );
                continue;
            };

            let texts: Vec<String> = texts
                .iter()
                .filter_map(|text| self.plain_text(text))
                .map(|(text, _)| text)
                .collect();
            match ArgumentsPattern::parse(texts.iter().map(String::as_str)) {
                Ok(pattern) => commands.push(pattern),
                Err(error) => self.report_problem(item.span(), &error.to_string(), None),
            }
        }

        commands
    }
}
