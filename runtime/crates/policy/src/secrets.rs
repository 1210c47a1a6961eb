//! Policy on the secrets of the node. Only the manifests, resource types and files in a `secret`
//! rule may use one.

use std::collections::{BTreeMap, BTreeSet};

use host_access::{Access, AllowedForms, Domain, PATH, SECRET, SecretForm, SecretLimit};
use runtime_model::catalog::{Catalog, CatalogState, Resource};
use runtime_model::digest::BundleDigest;
use runtime_model::expression::Expression;
use runtime_model::expression::ExpressionKind;
use runtime_model::ids::{OwnerName, ResourceId, SecretName, TypeName};
use runtime_model::secret::SecretReads;
use serde_json::Value as Json;

use super::decide::covers;
use super::rule::{patterns, quoted_list};
use super::{Policy, Refusal, SecretRule, UnusedRule};

/// Resources that may use each secret, with the limit for the files that hold it.
pub type SecretReaders = BTreeMap<SecretName, BTreeMap<ResourceId, SecretLimit>>;

/// Desired states of resources with secrets, for their `mode`, `owner` and `group`.
pub type FileAttributes = BTreeMap<ResourceId, Json>;

/// Resources that read each secret.
pub type SecretUses<'c> = BTreeMap<SecretName, Vec<&'c Resource>>;

impl Policy {
    /// Allows these generated secrets, if the node has no policy file. Only built-in modules run there, and each manifest
    /// can run commands as root, so a rule would keep nobody out.
    #[must_use]
    pub fn with_generated_secrets(mut self, names: impl IntoIterator<Item = SecretName>) -> Self {
        if !self.is_from_file {
            self.secrets.extend(names.into_iter().map(|name| SecretRule {
                name,
                owners: BTreeSet::new(),
                modules: BTreeSet::new(),
                bundles: BTreeSet::new(),
                paths: None,
                mode: None,
                accounts: BTreeSet::new(),
                forms: None,
                line: None,
            }));
        }
        self
    }

    /// Returns the resources of a bundle that may use each secret that its catalog reads.
    pub fn secret_readers(&self, catalog: &Catalog, bundle: BundleDigest) -> SecretReaders {
        let readers = |name: &SecretName| {
            let readers = catalog.resources.iter().filter_map(|resource| {
                Some((
                    resource.id.clone(),
                    self.secret_limit(name, &catalog.owner, bundle, resource)?,
                ))
            });
            (name.clone(), readers.collect())
        };
        catalog.node_secrets.iter().map(readers).collect()
    }

    /// Returns the limit under which `resource` may use a secret, or `None` if no rule allows it.
    pub fn secret_limit(
        &self,
        name: &SecretName,
        owner: &OwnerName,
        bundle: BundleDigest,
        resource: &Resource,
    ) -> Option<SecretLimit> {
        self.secret_rules(name, owner, bundle, resource)
            .map(SecretRule::limit)
            .reduce(SecretLimit::union)
    }

    /// Returns a refusal for each secret that the manifest `owner` uses in a resource without
    /// permission.
    pub fn secret_refusals(
        &self,
        owner: &OwnerName,
        bundle: BundleDigest,
        uses: &SecretUses<'_>,
    ) -> Vec<Refusal> {
        let refuse = |(name, resources): (&SecretName, &Vec<&Resource>)| {
            let lacks_rule = |resource: &&&Resource| {
                self.secret_rules(name, owner, bundle, resource).next().is_none()
            };
            let missing: Vec<&Resource> = resources.iter().filter(lacks_rule).copied().collect();
            let first = &missing.first()?.id;

            let reason = format!(
                "no policy rule allows the manifest `{owner}` to use the secret `{name}` in `{first}`"
            );
            Some(Refusal {
                reason,
                rule: Some(secret_rule(self.builtins, owner, name, &missing, &BTreeMap::new())),
            })
        };

        uses.iter().filter_map(refuse).collect()
    }

    /// Returns the limit for a file at `path` that holds this secret, or `None` if no rule allows such a file.
    pub fn file_limit(&self, secret: &str, path: &[u8]) -> Option<SecretLimit> {
        let limits =
            self.secrets.iter().filter(|rule| rule.name.as_str() == secret).map(SecretRule::limit);
        limits.filter(|limit| limit.allows_path(path)).reduce(SecretLimit::union)
    }

    /// Returns the forms in which a type may use a secret in the undo of a run, or `None` if no rule gives it the secret.
    /// `bundle` is `None` if the node no longer knows the bundle of that run.
    pub fn forms_for_undo(
        &self,
        secret: &str,
        owner: &OwnerName,
        bundle: Option<BundleDigest>,
        type_name: &TypeName,
    ) -> Option<AllowedForms> {
        let rules =
            self.secrets.iter().filter(|rule| rule.is_for(secret, owner, bundle, type_name));
        rules.map(SecretRule::limit).reduce(SecretLimit::union)?.forms.pop()
    }

    /// Returns the rules for the manifest `owner` whose secret it does not read.
    pub fn unused_secrets(&self, owner: &OwnerName, read: &[SecretName]) -> Vec<UnusedRule> {
        let unused = self
            .secrets
            .iter()
            .filter(|rule| rule.owners.contains(owner) && !read.contains(&rule.name));
        unused
            .filter_map(|rule| {
                Some(UnusedRule { line: rule.line?, rule: format!("secret \"{}\"", rule.name) })
            })
            .collect()
    }

    fn secret_rules<'p>(
        &'p self,
        name: &'p SecretName,
        owner: &'p OwnerName,
        bundle: BundleDigest,
        resource: &'p Resource,
    ) -> impl Iterator<Item = &'p SecretRule> {
        let is_for = move |rule: &&SecretRule| {
            rule.is_for(name.as_str(), owner, Some(bundle), &resource.id.type_name)
        };

        let holds = |rule: &&SecretRule| {
            rule.paths
                .as_ref()
                .is_none_or(|patterns| secret_paths(resource).all(|path| covers(patterns, path)))
        };

        // A resource that names no forms is checked at its host calls.
        let is_builtin = self.builtins.named(resource.id.type_name.as_str()).is_some();
        let has_forms = move |rule: &&SecretRule| {
            let allowed = rule.allowed_forms();
            declared_forms(resource, name).iter().all(|form| allowed.allows(form, is_builtin))
                && (is_builtin || rule.forms.is_some())
        };

        self.secrets.iter().filter(is_for).filter(holds).filter(has_forms)
    }
}

/// Returns the forms in which a resource says that it uses the secret `name`.
fn declared_forms(resource: &Resource, name: &SecretName) -> BTreeSet<SecretForm> {
    let reads_secret = |expression: &Expression| {
        let mut reads = SecretReads::default();
        reads.add(expression);
        reads.names.into_iter().flatten().any(|read| read == name.as_str())
    };
    let deferred = resource.deferred().into_iter();
    let readers: Vec<_> =
        deferred.filter(|(_, value)| reads_secret(value)).map(|(attribute, _)| attribute).collect();

    // Without a reader, the secret comes through another resource, and may be in any attribute.
    let effects = resource.effects.iter().filter(|effect| {
        effect.domain == SECRET
            && effect
                .qualifier
                .as_deref()
                .is_none_or(|qualifier| readers.is_empty() || readers.contains(&qualifier))
    });
    effects.filter_map(|effect| effect.key.to_string().parse().ok()).collect()
}

impl SecretRule {
    fn is_for(
        &self,
        secret: &str,
        owner: &OwnerName,
        bundle: Option<BundleDigest>,
        type_name: &TypeName,
    ) -> bool {
        let is_for_bundle =
            self.bundles.is_empty() || bundle.is_some_and(|bundle| self.bundles.contains(&bundle));
        let is_for_user = self.line.is_none()
            || (self.owners.contains(owner) && self.modules.contains(type_name));
        self.name.as_str() == secret && is_for_user && is_for_bundle
    }

    fn allowed_forms(&self) -> AllowedForms {
        AllowedForms {
            listed: self.forms.clone().unwrap_or_default(),
            has_open_rule: self.forms.is_none(),
        }
    }

    /// A mode protects nothing if the file may have any owner, so a rule with one names all
    /// accounts.
    fn limit(&self) -> SecretLimit {
        let accounts =
            (self.mode.is_some() || !self.accounts.is_empty()).then(|| self.accounts.clone());
        SecretLimit {
            mode: self.mode.unwrap_or(SecretLimit::ANY_MODE),
            accounts,
            forms: vec![self.allowed_forms()],
            forms_by_slot: BTreeMap::new(),
            forms_by_secret: [(self.name.to_string(), self.allowed_forms())].into(),
            paths: [(self.name.to_string(), self.paths.clone())].into(),
        }
    }
}

/// Returns the paths that a resource or its providers may write a secret to. No backup of such a file is kept.
pub fn secret_paths(resource: &Resource) -> impl Iterator<Item = &[u8]> {
    let write = |action: &String| action == Access::Write.as_str();
    let effects = resource
        .all_effects()
        .filter(move |effect| effect.domain == PATH && effect.actions.iter().any(write));
    effects.map(|effect| without_backup(&effect.key.0))
}

/// Returns the path of the file if `path` is one of its backups (`FILE.~0~`).
fn without_backup(path: &[u8]) -> &[u8] {
    let number =
        path.strip_suffix(b"~").and_then(|path| path.iter().rposition(|byte| *byte == b'~'));
    match number.filter(|at| {
        *at > 0
            && path[at - 1] == b'.'
            && path[at + 1..path.len() - 1].iter().all(u8::is_ascii_digit)
    }) {
        Some(at) => &path[..at - 1],
        None => path,
    }
}

/// Returns the rule that would allow exactly this use. It can be added to existing rules, because
/// each rule allows its own uses.
pub(super) fn secret_rule(
    builtins: runtime_model::builtins::Builtins,
    owner: &OwnerName,
    name: &SecretName,
    resources: &[&Resource],
    compiled: &FileAttributes,
) -> String {
    // A rule allows its mode and accounts for each of its paths, so other values get another rule.
    let mut by_limit: BTreeMap<String, Vec<&Resource>> = BTreeMap::new();
    for resource in resources {
        let mut lines =
            if writes_files(resource) { limit_lines(resource, compiled) } else { String::new() };

        let mut forms: Vec<String> =
            declared_forms(resource, name).iter().map(ToString::to_string).collect();
        if forms.is_empty() && builtins.named(resource.id.type_name.as_str()).is_none() {
            forms.push(SecretForm::Plain.to_string());
        }
        if !forms.is_empty() {
            let pad = if lines.contains("accounts") { " " } else { "" };
            lines += &format!("  as      {pad}= [{}]\n", quoted_list(forms.iter()));
        }

        by_limit.entry(lines).or_default().push(resource);
    }

    let rule = |(limit, resources): (String, Vec<&Resource>)| {
        let types: BTreeSet<&str> =
            resources.iter().map(|resource| resource.id.type_name.as_str()).collect();
        let paths = patterns(resources.iter().flat_map(|resource| secret_paths(resource)));
        let types = quoted_list(types.into_iter());
        let paths = quoted_list(paths.iter());
        // These names have no characters with a special meaning in HCL.
        let pad = if limit.contains("accounts") { " " } else { "" };
        format!(
            "secret \"{name}\" {{\n  owners  {pad}= [\"{owner}\"]\n  modules {pad}= [{types}]\n  paths   {pad}= [{paths}]\n{limit}}}"
        )
    };

    by_limit.into_iter().map(rule).collect::<Vec<_>>().join("\n")
}

/// Returns false for a resource that writes no path, or only the home of the account whose password
/// is the secret.
fn writes_files(resource: &Resource) -> bool {
    secret_paths(resource).next().is_some()
        && resource.effects.iter().all(|effect| effect.domain != Domain::User.as_str())
}

/// Returns the lines `mode` and `accounts` that the files of a resource need.
fn limit_lines(resource: &Resource, compiled: &FileAttributes) -> String {
    let attribute = |name: &str| {
        let value = compiled
            .get(&resource.id)
            .map(|attributes| &attributes[name])
            .or_else(|| literal(resource, name))?;
        value.as_str().map(str::to_owned).or_else(|| value.as_u64().map(|id| id.to_string()))
    };

    let mode =
        attribute("mode").and_then(|mode| u32::from_str_radix(&mode, 8).ok()).unwrap_or(0o600)
            & 0o777;

    let group = if mode & 0o070 != 0 { attribute("group") } else { None };
    let accounts = [attribute("owner"), group];
    let accounts: BTreeSet<&str> = accounts
        .iter()
        .flatten()
        .map(String::as_str)
        .filter(|name| !matches!(*name, "root" | "0"))
        .collect();

    if accounts.is_empty() {
        format!("  mode    = \"{mode:04o}\"\n")
    } else {
        format!(
            "  mode     = \"{mode:04o}\"\n  accounts = [{}]\n",
            quoted_list(accounts.into_iter())
        )
    }
}

/// Returns an attribute that the manifest has as a literal.
fn literal<'r>(resource: &'r Resource, name: &str) -> Option<&'r Json> {
    let CatalogState::Deferred { attributes, .. } = &resource.state else { return None };
    if let ExpressionKind::Literal(value) = &attributes.get(name)?.kind {
        Some(value)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use runtime_model::catalog::{CatalogState, Effect, Removed, SourcePosition};

    use super::*;
    use crate::parse;

    fn policy(text: &str) -> Policy {
        parse(text, crate::tests::ONLY_FILE).unwrap()
    }

    fn resource(id: &str, path: &str) -> Resource {
        let effect = Effect {
            domain: PATH.into(),
            key: path.into(),
            actions: vec!["write".into()],
            qualifier: None,
        };
        Resource {
            id: id.parse().unwrap(),
            source: SourcePosition { file: "site.hcl".into(), line: 1, column: 1 },
            claims: Vec::new(),
            effects: vec![effect],
            affected_paths: Vec::new(),
            timeout_ms: None,
            control: None,
            health: Vec::new(),
            forbids_replacement: false,
            adopts: false,
            has_own_configuration: false,
            needs: Default::default(),
            state: CatalogState::Skipped,
            providers: None,
            removed: Removed::Keep,
            needs_reboot: false,
            tags: Default::default(),
            duplicates: Default::default(),
            is_removal: false,
        }
    }

    fn bundle() -> BundleDigest {
        BundleDigest::of(b"bundle")
    }

    fn secret_refusals(policy: &Policy, owner: &str, resources: &[Resource]) -> Vec<Refusal> {
        let uses = BTreeMap::from([("db".parse().unwrap(), resources.iter().collect())]);
        policy.secret_refusals(&owner.parse().unwrap(), bundle(), &uses)
    }

    #[test]
    fn secrets_are_refused_by_default() {
        let used = [resource("file.a", "/etc/a"), resource("user.b", "/home/b")];
        let refusals = secret_refusals(&Policy::default(), "site", &used);
        assert_eq!(refusals.len(), 1);
        assert_eq!(
            refusals[0].reason,
            "no policy rule allows the manifest `site` to use the secret `db` in `file.a`"
        );
        let allowed = policy(refusals[0].rule.as_ref().unwrap());
        assert_eq!(secret_refusals(&allowed, "site", &used), []);
        assert_eq!(secret_refusals(&allowed, "other", &used).len(), 1, "another manifest");
        assert_eq!(
            secret_refusals(&allowed, "site", &[resource("exec.a", "/etc/a")]).len(),
            1,
            "another type"
        );
        assert_eq!(
            secret_refusals(&allowed, "site", &[resource("file.c", "/srv/www/c")]).len(),
            1,
            "another file"
        );
        assert_eq!(
            secret_refusals(&allowed, "site", &[resource("file.a", "/etc/a.~0~")]),
            [],
            "a backup"
        );
    }

    #[test]
    fn secret_rule_limits_types_and_bundles() {
        let policy = policy(&format!(
            "secret \"db\" {{\n  owners = [\"a\"]\n  modules = [\"file\"]\n}}\n\
             secret \"db\" {{\n  owners = [\"b\"]\n  modules = [\"user\"]\n  bundles = [\"{}\"]\n}}\n",
            BundleDigest::of(b"another")
        ));
        let [file, user] = [resource("file.a", "/a"), resource("user.a", "/a")];
        assert_eq!(secret_refusals(&policy, "a", std::slice::from_ref(&file)), []);
        assert_eq!(secret_refusals(&policy, "a", std::slice::from_ref(&user)).len(), 1);
        assert_eq!(
            secret_refusals(&policy, "b", std::slice::from_ref(&user)).len(),
            1,
            "another bundle"
        );
    }

    #[test]
    fn parse_rejects_invalid_secret_rules() {
        let problems = |text: &str| {
            parse(text, Default::default())
                .unwrap_err()
                .iter()
                .map(|problem| problem.message.clone())
                .collect::<Vec<_>>()
        };
        assert_eq!(problems("secret {}"), ["the block `secret` needs 1 label, found 0"]);
        let names = ["`secret` needs `owners`", "`secret` needs `modules`"];
        assert_eq!(problems("secret \"db\" {}"), names);
        assert_eq!(problems("secret \"db\" {\n  owners = []\n  modules = []\n}"), names);
        assert_eq!(
            problems("secret \"../x\" {\n  owners = [\"a\"]\n  modules = [\"file\"]\n}").len(),
            1
        );
        assert_eq!(
            problems("secret \"x\" {\n  owners = [\"a\"]\n  modules = [\"*\"]\n}").len(),
            2,
            "no pattern, and none named"
        );
        let with = |line: &str| {
            problems(&format!(
                "secret \"x\" {{\n  owners = [\"a\"]\n  modules = [\"f\"]\n  {line}\n}}"
            ))
        };
        assert_eq!(with("types = []").len(), 1);
        assert_eq!(
            with("mode = \"1777\""),
            ["`mode` must be an octal number up to 0777, such as \"0600\""]
        );
    }

    #[test]
    fn foreign_module_needs_its_forms() {
        let mut role = resource("role.a", "/a");
        let effect = role.effects[0].clone();
        role.effects = vec![Effect { domain: SECRET.into(), key: "bcrypt".into(), ..effect }];
        let refusals = |line: &str| {
            let rule =
                format!("secret \"db\" {{\nowners = [\"a\"]\nmodules = [\"role\"]\n{line}\n}}");
            secret_refusals(&policy(&rule), "a", std::slice::from_ref(&role))
        };
        assert_eq!((refusals("as = [\"bcrypt\"]"), refusals("as = [\"plain\"]")), (vec![], vec![]));
        for line in ["", "as = []", "as = [\"apr1\"]"] {
            assert!(
                refusals(line)[0].rule.as_ref().unwrap().contains("as      = [\"bcrypt\"]"),
                "{line}"
            );
        }
    }

    #[test]
    fn unused_secret_rules_are_listed() {
        let policy = policy("secret \"db\" {\n  owners = [\"a\"]\n  modules = [\"file\"]\n}\n");
        let unused = |owner: &str, read: &[SecretName]| {
            policy.unused_secrets(&owner.parse().unwrap(), read).len()
        };
        assert_eq!(
            (
                unused("a", &[]),
                unused("a", &["db".parse().unwrap()]),
                unused("b", Default::default())
            ),
            (1, 0, 0)
        );
    }
}
