//! Explains a policy in sentences.

use std::collections::BTreeSet;
use std::fmt::Display;

use host_access::text::escape;
use host_access::{
    ArgumentsPattern, Domain, FileGrant, Grant, InputGrant, PathPattern, SecretForm,
};
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::TypeName;

use super::{ModuleIdentity, Policy, Reach, SecretRule};

impl Policy {
    /// Returns what the policy allows, as text for the owner of the node.
    pub fn explain(&self) -> String {
        let head = match &self.unrestricted_builtins {
            None => {
                "Built-in resource types may do what manifests declare, within the limits listed here.\nOther modules".to_owned()
            }
            Some(names) if names.is_empty() => "All modules, built in or not,".to_owned(),
            Some(names) => {
                let names = quoted_list(names);
                format!("The built-in types {names} may do what manifests declare, within the limits listed here.\nOther modules")
            }
        };
        let mut parts = vec![format!("{head} may do only what is listed.\n")];

        let modules = self.possible_modules().into_iter();
        parts.extend(
            modules.map(|(name, digest, signer)| self.explain_module(name, digest, signer)),
        );

        parts.extend(self.explain_signers());
        parts.extend(self.secrets.iter().map(|rule| explain_secret(rule, self)));
        parts.extend(self.explain_other_versions());
        parts.extend(self.explain_health());
        parts.extend(self.explain_queries());
        parts.extend(
            self.reads_all_files()
                .then(|| "Every run reads all managed files, as with `--full`.\n".to_owned()),
        );
        parts.extend(self.explain_denials());
        parts.join("\n")
    }

    /// Returns the name, digest and signer of each module that the rules tell apart. A signed module
    /// gets the rules for its digest and those for its signer together.
    pub(super) fn possible_modules(
        &self,
    ) -> BTreeSet<(&TypeName, Option<ComponentDigest>, Option<&str>)> {
        let mut modules = BTreeSet::new();
        for rule in &self.modules {
            modules.insert((&rule.name, rule.digest, rule.signer.as_deref()));

            if rule.digest.is_some() && self.is_foreign(rule) {
                let same_name = self.modules.iter().filter(|other| other.name == rule.name);
                let signers = same_name.filter_map(|other| other.signer.as_deref());
                modules.extend(signers.map(|signer| (&rule.name, rule.digest, Some(signer))));
            }
        }
        modules
    }

    /// Returns a module that the rules with this name, digest and signer apply to.
    pub(super) fn identity_in_rule<'p>(
        &'p self,
        name: &'p TypeName,
        digest: Option<ComponentDigest>,
        signer: Option<&str>,
    ) -> ModuleIdentity<'p> {
        let own = if signer.is_none() { self.builtins.named(name.as_str()) } else { None };
        let digest = digest
            .or_else(|| own.map(|builtin| builtin.digest))
            .unwrap_or_else(|| ComponentDigest::of(b""));
        let builtin = self.builtin_version(name, digest);
        let signer = signer.and_then(|signer| self.module_key(signer));
        ModuleIdentity { name, digest, builtin, signer, required: const { &BTreeSet::new() } }
    }

    fn explain_module(
        &self,
        name: &TypeName,
        digest: Option<ComponentDigest>,
        signer: Option<&str>,
    ) -> String {
        let identity = self.identity_in_rule(name, digest, signer);
        let head = match (digest, signer.map(escape)) {
            _ if identity.builtin.is_some() => format!("`{name}` (built in)"),
            (Some(digest), Some(signer)) => {
                format!("`{name}` ({digest}, if `{signer}` has signed it)")
            }
            (None, Some(signer)) => format!("`{name}` (any version from `{signer}`)"),
            (_, None) => format!("`{name}` ({})", identity.digest),
        };

        let lists_paths = self
            .rules(&identity)
            .iter()
            .any(|rule| rule.files.read.is_some() || rule.files.write.is_some());

        let mut sentences = match self.grant(&identity) {
            Ok((grant, _)) => self.describe_grant(&grant, self.is_open(&identity) && !lists_paths),
            Err(_) => vec!["must not run".to_owned()],
        };
        if sentences.is_empty() {
            sentences.push(
                if self.is_open(&identity) { "has no limits" } else { "may change nothing" }
                    .to_owned(),
            );
        }

        let grant = self.grant(&identity).ok().map(|(grant, _)| grant);
        sentences.extend(grant.as_ref().and_then(|grant| crate::old_rules::advice(name, grant)));
        let reach = grant.as_ref().map(|grant| Reach::in_policy(self, grant));
        let has_any_version = identity.signer.is_some() && digest.is_none();
        if has_any_version && reach.as_ref().is_some_and(|reach| !reach.is_contained()) {
            sentences.push("warning: each later version from this signer has the same reach; `digest` allows only one version".to_owned());
        }

        let reach = reach.map(|reach| format!("  reach: {reach}\n"));
        format!("{head}\n{}{}", reach.unwrap_or_default(), format_sentences(&sentences))
    }

    fn explain_health(&self) -> Option<String> {
        let commands = self.health.as_ref().filter(|commands| !commands.is_empty())?;
        Some(format!(
            "Health checks\n  reach: root, because they run outside the sandbox, with all that they read or start\n{}",
            format_sentences(&[format!("may run {}", format_commands(commands))])
        ))
    }

    fn explain_queries(&self) -> Option<String> {
        let allowed = self.queries.as_ref().filter(|allowed| !allowed.is_empty())?;
        Some(format!(
            "Manifests\n{}",
            format_sentences(&[format!("may ask whether files exist in {}", quoted_list(allowed))])
        ))
    }

    fn explain_denials(&self) -> Option<String> {
        let deny = &self.deny;
        let mut sentences = Vec::new();

        if !deny.files.is_empty() {
            sentences.push(format!("reading or changing {}", quoted_list(&deny.files)));
        }
        for (domain, patterns) in &deny.objects {
            let kind = if *domain == Domain::Process { "program" } else { domain.as_str() };
            sentences.push(format!("using the {kind} {}", quoted_list(patterns)));
        }
        if !deny.modules.is_empty() {
            sentences.push(format!("the module {}", quoted_list(deny.modules.keys())));
        }
        if !deny.digests.is_empty() {
            sentences.push(format!("the component {}", quoted_list(deny.digests.keys())));
        }
        sentences
            .extend(deny.signers.keys().map(|key| format!("all that the key {key} has signed")));

        (!sentences.is_empty())
            .then(|| format!("Denied to all modules\n{}", format_sentences(&sentences)))
    }

    fn explain_other_versions(&self) -> Option<String> {
        let digests = quoted_list(self.other_versions.keys());
        (!digests.is_empty()).then(|| {
            format!(
                "Other versions of built-in modules\n{}",
                format_sentences(&[format!("may run {digests}")])
            )
        })
    }

    /// Returns what a module may do, one sentence for each kind of object.
    fn describe_grant(&self, grant: &Grant, has_all_files: bool) -> Vec<String> {
        let mut sentences = describe_files(&grant.files, has_all_files);
        let denied: Vec<&PathPattern> =
            grant.files.deny.iter().filter(|path| !self.deny.files.contains(path)).collect();
        if !denied.is_empty() {
            sentences.push(format!("must not read or change {}", quoted_list(denied)));
        }
        if !grant.files.secrets.is_empty() {
            sentences
                .push(format!("may read the secrets in {}", quoted_list(&grant.files.secrets)));
        }
        sentences.extend(describe_objects(grant));
        sentences
    }
}

fn describe_objects(grant: &Grant) -> Vec<String> {
    let mut sentences = Vec::new();
    let objects = &grant.objects;
    for rule in &objects.rules {
        let verbs = rule
            .verbs
            .iter()
            .copied()
            .collect::<Vec<_>>()
            .join(", ")
            .replace(host_access::objects::PRIVILEGED, "give the whole node to");
        sentences.push(format!(
            "may {verbs} the {} {}",
            rule.domain.as_str().replace("-name", "").replace('-', " "),
            quoted_list(&rule.names)
        ));
    }

    for (verb, commands) in &objects.commands {
        let verb = match *verb {
            "query" => "may run in a private copy of the node, also in a plan:",
            "check" => "may run on the node itself, in each apply:",
            "connect" => {
                "may make the server do whatever it accepts from those programs, also in a plan, through"
            }
            _ => "may run",
        };
        sentences.extend(commands.iter().map(|command| {
            format!("{verb} {}{}", format_command(command), describe_inputs(command.inputs()))
        }));
    }

    for (verb, requests) in &objects.requests {
        let when = if *verb == "read" { ", also in a plan" } else { "" };
        sentences.extend(
            requests
                .iter()
                .map(|request| format!("may send `{}`{when}", escape(&request.to_string()))),
        );
    }

    sentences.extend(objects.maintenance.iter().map(|(_, verb)| format!("may {verb}")));
    if objects.unconfined_queries {
        sentences.push("may run queries outside the sandbox, if the node has none".to_owned());
    }

    if let Some(memory) = grant.limits.memory {
        sentences.push(format!("may use {} KiB of memory", memory >> 10));
    }
    if let Some(deadline) = grant.limits.deadline {
        sentences.push(format!("may take {} s for a resource", deadline.as_secs_f64()));
    }

    sentences
}

/// Returns what a module may do with files. With `has_all_files`, only what it must not do.
fn describe_files(files: &FileGrant, has_all_files: bool) -> Vec<String> {
    let lists = [("read", &files.read), ("change", &files.write)];
    let lists = lists.into_iter().filter(|(_, patterns)| !patterns.is_empty() && !has_all_files);
    let mut sentences: Vec<String> =
        lists.map(|(verb, patterns)| format!("may {verb} {}", quoted_list(patterns))).collect();
    if files.write.is_empty() {
        return sentences;
    }

    let flags = [
        (files.chown, "give files to other users"),
        (files.setuid, "set the set-user-ID bit"),
        (files.links, "make links that lead elsewhere"),
        (files.code, "change files that the system runs as root"),
    ];
    for (is_allowed, what) in [(true, "may"), (false, "must not")] {
        if is_allowed && has_all_files {
            continue;
        }
        let whats: Vec<&str> = flags
            .iter()
            .filter(|(allowed, _)| *allowed == is_allowed)
            .map(|(_, what)| *what)
            .collect();
        if !whats.is_empty() {
            sentences.push(format!("{what} {}", whats.join(", ")));
        }
    }

    sentences
}

fn explain_secret(rule: &SecretRule, policy: &Policy) -> String {
    let owners = quoted_list(&rule.owners);
    let mut sentences = vec![format!(
        "may be used by the manifest {owners} in {} resources",
        quoted_list(&rule.modules)
    )];

    if !rule.bundles.is_empty() {
        sentences.push(format!("only in the bundle {}", quoted_list(&rule.bundles)));
    }
    match rule.paths.as_deref() {
        Some([]) => sentences.push("in no file".to_owned()),
        Some(patterns) => sentences.push(format!("only in the file {}", quoted_list(patterns))),
        None => {}
    }
    if let Some(mode) = rule.mode {
        sentences.push(format!("only in files with at most mode {mode:04o}"));
    }
    if !rule.accounts.is_empty() {
        sentences.push(format!("only in files of root or {}", quoted_list(&rule.accounts)));
    }

    let may_be_foreign = |name: &TypeName| {
        policy.builtins.named(name.as_str()).is_none()
            || policy.modules.iter().any(|rule| rule.name == *name && policy.is_foreign(rule))
    };
    if rule.modules.iter().any(may_be_foreign) && rule.forms.is_none() {
        sentences
            .push("not by modules that are not built in, because the rule has no `as`".to_owned());
    }

    sentences.extend(rule.forms.iter().flatten().map(|form| match form {
        SecretForm::Plain => "as it is: the module can learn this secret".to_owned(),
        SecretForm::Hash(_) => {
            format!("as a hash (`{form}`), with which the module can test guesses")
        }
        SecretForm::Header { origin, name } => format!("in the header `{name}` to `{origin}`"),
    }));

    format!("The secret `{}`\n{}", rule.name, format_sentences(&sentences))
}

fn describe_inputs(inputs: &InputGrant) -> String {
    let mut with = Vec::new();
    for (what, patterns) in
        [("the environment variable", &inputs.environment), ("the group", &inputs.groups)]
    {
        if !patterns.is_empty() {
            with.push(format!("{what} {}", quoted_list(patterns)));
        }
    }
    if !inputs.directories.is_empty() {
        with.push(format!("the directory {}", quoted_list(&inputs.directories)));
    }
    if inputs.open_umask {
        with.push("any umask".to_owned());
    }
    if !inputs.writes.is_empty() {
        with.push(format!("write access to {}", quoted_list(&inputs.writes)));
    }
    if inputs.unconfined {
        with.push("no confinement".to_owned());
    }
    if inputs.stdin {
        with.push("standard input".to_owned());
    }

    let users = if inputs.users.is_empty() {
        String::new()
    } else if inputs.users.iter().any(|user| user.as_str() == "*") {
        ", as any user, also root".to_owned()
    } else {
        format!(", only as the user {}", quoted_list(&inputs.users))
    };

    if with.is_empty() { users } else { format!("{users}, also with {}", with.join(", ")) }
}

fn format_sentences(sentences: &[String]) -> String {
    sentences.iter().map(|sentence| format!("  - {sentence}\n")).collect()
}

fn format_commands(commands: &[ArgumentsPattern]) -> String {
    commands.iter().map(format_command).collect::<Vec<_>>().join(", ")
}

fn format_command(command: &ArgumentsPattern) -> String {
    format!("`{}`", escape(&command.texts().join(" ")))
}

fn quoted_list(items: impl IntoIterator<Item = impl Display>) -> String {
    items
        .into_iter()
        .map(|item| format!("`{}`", escape(&item.to_string())))
        .collect::<Vec<_>>()
        .join(", ")
}
