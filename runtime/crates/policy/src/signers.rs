//! Decides whose signatures count: for modules, and for the releases of manifests.

use std::collections::BTreeSet;

use host_access::text::escape;
use runtime_language::literal::quoted;
use runtime_model::catalog::{Catalog, Resource};
use runtime_model::description::Capability;
use runtime_model::digest::ComponentDigest;
use runtime_model::expression::ExpressionKind;
use runtime_model::ids::{OwnerName, TypeName};
use runtime_signing::PublicKey;

use super::rule::{aligned_block, quoted_list};
use super::{Line, Policy, Reach, Refusal};

/// `signer "NAME" { … }`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SignerRule {
    pub(super) key: PublicKey,
    pub(super) signs_modules: bool,
    pub(super) signs_secrets: bool,
    /// True if the keys on a list that it has signed get the rights of this rule.
    pub(super) signs_keys: bool,
    /// Manifests that it may assign. `*` is all.
    pub(super) owners: BTreeSet<String>,
    pub(super) line: Line,
}

/// The right that a new `signer` rule gives.
pub enum SignerUse<'o> {
    Modules,
    /// Releases of these manifests.
    Assign(&'o [String]),
    /// Releases of these manifests, sealed secrets, and the list of the operators' keys.
    Fleet(&'o [String]),
}

/// Returns the text of a `signer` rule.
pub fn signer_rule(name: &str, key: &PublicKey, purpose: &SignerUse<'_>) -> String {
    let mut settings = vec![("key", format!("\"{key}\""))];
    match purpose {
        SignerUse::Modules => settings.push(("may", "[\"modules\"]".to_owned())),
        SignerUse::Assign(owners) | SignerUse::Fleet(owners) => {
            let may = if matches!(purpose, SignerUse::Fleet(_)) {
                r#"["assign", "secrets", "keys"]"#
            } else {
                r#"["assign"]"#
            };
            let owners = format!("[{}]", quoted_list(owners.iter()));
            settings.extend([("may", may.to_owned()), ("owners", owners)]);
        }
    }
    let block = aligned_block(&format!("signer {}", quoted(name)), &settings);
    block.lines().map(|line| format!("{}\n", &line[2..])).collect()
}

/// Says how to allow all versions from `key`. `None` if the module can act as a user or read secrets, since that would
/// give the same power to all that its author ever publishes.
pub fn signer_advice(key: &PublicKey, capabilities: &[Capability]) -> Option<String> {
    Reach::of_requests(capabilities).is_ok_and(|reach| reach.is_contained()).then(|| {
        let rule = signer_rule("author", key, &SignerUse::Modules);
        format!("To allow later versions too, write `signer = \"author\"` in place of `digest`, and add:\n{rule}")
    })
}

impl Policy {
    /// Returns the key of a rule that may sign modules.
    pub(super) fn module_key(&self, signer: &str) -> Option<&PublicKey> {
        self.signers.get(signer).filter(|rule| rule.signs_modules).map(|rule| &rule.key)
    }

    /// Returns true if a rule allows this very component, whatever its version.
    pub fn has_digest_rule(&self, name: &TypeName, digest: ComponentDigest) -> bool {
        self.modules.iter().any(|rule| rule.name == *name && rule.digest == Some(digest))
    }

    /// Returns the manifests that any key may assign. `*` is all.
    pub fn assigned_owners(&self) -> Vec<String> {
        self.signers
            .values()
            .flat_map(|rule| rule.owners.clone())
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect::<Vec<_>>()
    }

    pub fn denies_key(&self, key: &PublicKey) -> bool {
        self.deny.signers.contains_key(key)
    }

    /// Returns the name and the key of each rule that may assign releases or set secrets.
    pub fn operator_keys(&self) -> impl Iterator<Item = (&str, &PublicKey)> {
        let rules =
            self.signers.iter().filter(|(_, rule)| rule.signs_secrets || !rule.owners.is_empty());
        rules
            .filter(|(_, rule)| !self.denies_key(&rule.key))
            .map(|(name, rule)| (name.as_str(), &rule.key))
    }

    /// Refuses a manifest with secrets if the policy seems to keep them from another signer, and cannot.
    ///
    /// All manifests share the rules of the built-in types. So one manifest can mount or prepare the path to which
    /// another later writes a secret.
    pub fn shared_rules_refusal(&self, catalog: &Catalog) -> Option<Refusal> {
        let has_secrets = !catalog.secrets.is_empty()
            || !catalog.node_secrets.is_empty()
            || catalog.resources.iter().any(reads_sensitive_output);
        has_secrets.then(|| self.refusal_of_secrets(&catalog.owner))?
    }

    fn refusal_of_secrets(&self, owner: &OwnerName) -> Option<Refusal> {
        let may_assign = |key: &PublicKey| {
            let mut owners =
                self.signers.values().filter(|rule| rule.key == *key).flat_map(|rule| &rule.owners);
            owners.any(|name| name == "*" || name == owner.as_str())
        };
        let (signer, _) = self.signers.iter().find(|(_, rule)| {
            !rule.owners.is_empty() && !self.denies_key(&rule.key) && !may_assign(&rule.key)
        })?;

        let signer = escape(signer);
        let reason = format!(
            "the manifest `{owner}` has secrets, and the policy cannot keep them from the signer `{signer}`, because all \
             manifests share the rules for built-in types; if you trust `{signer}` with these secrets, add \"{owner}\" to \
             its `owners`, and otherwise use two servers"
        );
        (!self.lets_manifests_be_root()).then_some(Refusal { reason, rule: None })
    }

    /// Returns true if the policy openly trusts each signer with the whole node.
    fn lets_manifests_be_root(&self) -> bool {
        let is_root = |(name, digest, signer)| {
            let module = self.identity_in_rule(name, digest, signer);
            self.grant(&module).is_ok_and(|(grant, _)| Reach::in_policy(self, &grant).is_root())
        };
        self.unrestricted_builtins
            .as_ref()
            .is_none_or(|names| names.iter().any(|name| !self.deny.modules.contains_key(name)))
            || self.health.as_ref().is_some_and(|commands| !commands.is_empty())
            || self.possible_modules().into_iter().any(is_root)
    }

    pub fn may_sign_secrets(&self, key: &PublicKey) -> bool {
        !self.denies_key(key)
            && self.signers.values().any(|rule| rule.key == *key && rule.signs_secrets)
    }

    pub fn may_sign_keys(&self, key: &PublicKey) -> bool {
        !self.denies_key(key)
            && self.signers.values().any(|rule| rule.key == *key && rule.signs_keys)
    }

    /// Lets each key on a list that `root` has signed assign releases and set secrets, as far as `root` may.
    pub fn delegate<'k>(&mut self, root: &PublicKey, keys: impl Iterator<Item = &'k PublicKey>) {
        let rule = self.signers.iter().find(|(_, rule)| rule.key == *root && rule.signs_keys);
        let Some((name, rule)) = rule else { return };
        if self.denies_key(root) {
            return;
        }
        let name = name.clone();
        let rule = SignerRule { signs_keys: false, signs_modules: false, ..rule.clone() };
        self.signers.extend(
            keys.map(|key| {
                (format!("{name}/{key}"), SignerRule { key: key.clone(), ..rule.clone() })
            }),
        );
    }

    pub fn has_signer_named(&self, name: &str) -> bool {
        self.signers.contains_key(name)
    }

    /// Returns the name of the rule that lets `key` assign the manifest `owner`, or any manifest.
    ///
    /// # Errors
    /// If there is none. The refusal has no rule to copy, since the key comes from the release.
    pub fn assigning_signer(
        &self,
        key: &PublicKey,
        owner: Option<&OwnerName>,
    ) -> Result<&str, Refusal> {
        let refusal = |reason| Err(Refusal { reason, rule: None });
        if let Some(line) = self.deny.signers.get(key) {
            return refusal(format!("the policy denies its key {key} in line {line}"));
        }

        let rules: Vec<_> = self
            .signers
            .iter()
            .filter(|(_, rule)| rule.key == *key && !rule.owners.is_empty())
            .collect();
        let allows = |rule: &SignerRule| {
            owner.is_none_or(|owner| {
                rule.owners.contains("*") || rule.owners.contains(owner.as_str())
            })
        };

        match (rules.iter().find(|(_, rule)| allows(rule)), rules.first().zip(owner)) {
            (Some((name, _)), _) => Ok(name),
            (None, Some(((name, rule), owner))) => refusal(format!(
                "the signer `{}` (line {} of the policy) may not assign the manifest `{owner}`",
                escape(name),
                rule.line
            )),
            (None, None) => refusal(format!(
                "it is signed by another key, {key}, which no `signer` rule of the policy lets assign"
            )),
        }
    }

    /// Checks that the agent may apply what a source without signatures has.
    ///
    /// # Errors
    /// If the policy has a `signer` rule, and does not list the source.
    pub fn check_unsigned_source(&self, source: &str) -> Result<(), Refusal> {
        if self.signers.is_empty() || self.unsigned_sources.contains(source) {
            return Ok(());
        }
        Err(Refusal {
            reason: format!(
                "the policy has a `signer` rule, and nobody signs what `{}` has",
                escape(source)
            ),
            rule: Some(format!("agent {{ unsigned_sources = [{}] }}", quoted(source))),
        })
    }

    pub(super) fn explain_signers(&self) -> impl Iterator<Item = String> {
        let source = |source: &String| {
            format!("The agent may apply `{}` without a signature.\n", escape(source))
        };

        let signers = self.signers.iter().map(|(name, rule)| explain_signer(name, rule));
        signers.chain(self.unsigned_sources.iter().map(source))
    }
}

fn explain_signer(name: &str, rule: &SignerRule) -> String {
    let modules =
        rule.signs_modules.then(|| "  may sign the modules whose rules name it\n".to_owned());
    let secrets = rule.signs_secrets.then(|| "  may set the secrets of this node\n".to_owned());
    let keys = rule.signs_keys.then(|| "  may pass that on to a list of other keys\n".to_owned());
    let owners = match rule.owners.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => None,
        ref all if all.contains(&"*") => Some("  may assign any manifest\n".to_owned()),
        ref names => Some(format!("  may assign the manifests `{}`\n", names.join("`, `"))),
    };

    format!(
        "The signer `{}` ({})\n{}",
        escape(name),
        rule.key,
        modules.into_iter().chain(owners).chain(secrets).chain(keys).collect::<String>()
    )
}

/// Returns true if the node computes a sensitive value for the resource, as from the output of a query.
fn reads_sensitive_output(resource: &Resource) -> bool {
    let mut is_sensitive = false;
    for (_, expression) in resource.deferred() {
        expression.walk(&mut |part| {
            is_sensitive |=
                matches!(&part.kind, ExpressionKind::Call { name, .. } if name == "sensitive");
        });
    }
    is_sensitive
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Decision, ModuleIdentity, parse};

    fn key(digit: char) -> PublicKey {
        format!("RWQ{}", digit.to_string().repeat(53)).parse().unwrap()
    }

    fn policy(rules: &str) -> Result<Policy, String> {
        let text = signer_rule("acme", &key('1'), &SignerUse::Modules)
            + &signer_rule("ops", &key('2'), &SignerUse::Assign(&["site".into()]))
            + rules;
        parse(&text, Default::default()).map_err(|problems| problems[0].message.clone())
    }

    #[test]
    fn explanation_joins_rules_of_digest_and_signer() {
        let digest = ComponentDigest::of(b"shop");
        let rules = format!(
            r#"
            module "shop" {{
              signer = "acme"
              files {{ write = ["/srv/shop/**"] }}
            }}
            module "shop" {{
              digest = "{digest}"
              files {{ setuid = true }}
            }}
            "#
        );

        let text = policy(&rules).unwrap().explain();
        assert!(text.contains("if `acme` has signed it)\n  reach: root"), "{text}");
    }

    #[test]
    fn code_of_other_version_excuses_no_writer() {
        let digest = ComponentDigest::of(b"shop");
        for (other, is_limited) in
            [(r#"signer = "acme""#.to_owned(), false), (format!(r#"digest = "{digest}""#), true)]
        {
            let rules = format!(
                r#"
                module "shop" {{
                  signer = "acme"
                  files {{ write = ["/srv/shop/**"] }}
                }}
                module "shop" {{
                  {other}
                  files {{ code = true }}
                }}
                "#
            );
            let policy = policy(&rules).unwrap();
            assert_eq!(policy.has_writer_without_code(b"/srv/shop/key"), is_limited, "{other}");
        }
    }

    #[test]
    fn secrets_are_refused_beside_contained_stranger() {
        let team = |owners: &[&str]| {
            let owners: Vec<_> = owners.iter().map(ToString::to_string).collect();
            signer_rule("team", &key('3'), &SignerUse::Assign(&owners))
        };
        let files =
            |path: &str| format!("module \"file\" {{\n files {{ write = [{path:?}] }}\n}}\n");
        let denied = format!("deny {{ signers = [\"{}\"] }}\n", key('3'));

        for (rules, is_refused) in [
            (files("/srv/**"), false),
            (files("/srv/**") + &team(&["blog"]), true),
            (files("/srv/**") + &team(&["blog", "site"]), false),
            (files("/srv/**") + &team(&["*"]), false),
            (files("/srv/**") + &team(&["blog"]) + &denied, false),
            // `policy check` says that these signers are root.
            (files("/etc/motd") + &team(&["blog"]), false),
            (team(&["blog"]) + "builtins { allow = [\"*\"] }\n", false),
        ] {
            let ops = signer_rule("ops", &key('2'), &SignerUse::Assign(&["site".into()]));
            let policy = parse(&(ops + &rules), crate::tests::ONLY_FILE).unwrap();
            let refusal = policy.refusal_of_secrets(&"site".parse().unwrap());
            assert_eq!(refusal.is_some(), is_refused, "{rules}");
        }
    }

    #[test]
    fn signer_rule_grants_only_its_key_and_name() {
        let is_granted = |rules: &str, name: &str, signer: Option<PublicKey>| {
            let name = &name.parse().unwrap();
            let digest = ComponentDigest::of(b"");
            let required = &BTreeSet::new();
            let module =
                ModuleIdentity { name, digest, builtin: None, signer: signer.as_ref(), required };
            matches!(policy(rules).unwrap().decide(&module), Decision::Granted { .. })
        };
        let rule = "module \"a\" { signer = \"acme\" }\n";
        assert!(is_granted(rule, "a", Some(key('1'))));
        assert!(
            !is_granted(rule, "a", Some(key('2')))
                && !is_granted(rule, "a", None)
                && !is_granted(rule, "b", Some(key('1')))
        );
        assert!(!is_granted(
            &format!("{rule}deny {{ signers = [\"{}\"] }}", key('1')),
            "a",
            Some(key('1'))
        ));
    }

    #[test]
    fn key_assigns_only_its_owners() {
        let policy = policy("").unwrap();
        let signer = |digit, owner: &str| {
            policy.assigning_signer(&key(digit), Some(&owner.parse().unwrap())).ok()
        };
        assert_eq!(
            [signer('2', "site"), signer('2', "base"), signer('1', "site")],
            [Some("ops"), None, None]
        );
        assert!(policy.check_unsigned_source("git+file:///a#main:site.hcl").is_err());
    }

    #[test]
    fn only_a_rule_with_keys_delegates() {
        let mut policy =
            policy(&signer_rule("fleet", &key('3'), &SignerUse::Fleet(&["site".into()]))).unwrap();
        policy.delegate(&key('2'), [key('4')].iter());
        policy.delegate(&key('3'), [key('5')].iter());
        let assigns = |digit, owner: &str| {
            policy.assigning_signer(&key(digit), Some(&owner.parse().unwrap())).is_ok()
        };
        assert_eq!(
            [assigns('4', "site"), assigns('5', "site"), assigns('5', "base")],
            [false, true, false]
        );
        assert!(!policy.may_sign_keys(&key('5')));
    }

    #[test]
    fn mistakes_in_signer_rules_are_errors() {
        let digest = ComponentDigest::of(b"");
        for (rules, message) in [
            (
                "module \"a\" { signer = \"ops\" }".to_owned(),
                "no rule `signer \"ops\"` has `modules` in `may`",
            ),
            (
                format!("module \"a\" {{\n signer = \"acme\"\n digest = \"{digest}\"\n}}"),
                "`digest` or `signer`, not both",
            ),
            (signer_rule("ops", &key('3'), &SignerUse::Modules), "duplicate signer"),
            (
                signer_rule("b", &key('3'), &SignerUse::Assign(&[])),
                "`assign` and `owners` need each other",
            ),
            (
                format!(
                    "module \"a\" {{\n signer = \"acme\"\n files {{ write = [\"/srv/a\"] }}\n}}\n\
                     module \"a\" {{\n digest = \"{digest}\"\n processes {{ run = [[\"/srv/a\"]] }}\n}}"
                ),
                "both may be the same file",
            ),
        ] {
            assert!(policy(&rules).unwrap_err().contains(message), "{rules}");
        }
    }
}
