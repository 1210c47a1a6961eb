//! Policy on the providers of a resource type: which one to use, and which are forbidden.

use std::collections::BTreeSet;

use runtime_model::ids::{ProviderName, TypeName};
use runtime_model::provider::module_name;

use super::{Line, Policy, UnusedRule};

impl Policy {
    /// Returns the provider that the policy selects for a type.
    pub fn used_provider(&self, type_name: &TypeName) -> Option<&ProviderName> {
        self.providers.get(type_name)?.use_.as_ref().map(|(name, _)| name)
    }

    /// Returns the providers that the policy forbids for a type.
    pub fn forbidden_providers(&self, type_name: &TypeName) -> BTreeSet<ProviderName> {
        self.providers
            .get(type_name)
            .map(|rule| rule.forbid.keys().cloned().collect())
            .unwrap_or_default()
    }

    /// Returns true if `module` is the name of a provider that the policy forbids.
    pub(super) fn is_forbidden_provider(&self, module: &TypeName) -> bool {
        self.providers.iter().any(|(type_name, rule)| {
            let mut names = rule.forbid.keys().flat_map(|name| module_name(type_name, name));
            names.any(|name| name == *module)
        })
    }

    /// Returns the `provider` rules whose type is not in `types`.
    pub fn unused_providers(&self, types: &BTreeSet<TypeName>) -> Vec<UnusedRule> {
        let rules = self.providers.iter().filter(|(name, _)| !types.contains(*name));
        let unused = rules.filter_map(|(name, rule)| {
            let lines =
                rule.use_.iter().map(|(_, line)| *line).chain(rule.forbid.values().copied());
            let line: Line = lines.min()?;
            Some(UnusedRule { line, rule: format!("provider \"{name}\"") })
        });
        unused.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse;

    fn name(text: &str) -> TypeName {
        text.parse().unwrap()
    }

    #[test]
    fn forbidden_provider_has_no_rights() {
        let digest = format!("sha256:{}", "1".repeat(64));
        let rule = format!(
            "module \"gadget_shelf\" {{\n  digest = \"{digest}\"\n  files {{ read = [\"/srv/a\"] }}\n}}\n"
        );
        let module = crate::ModuleIdentity {
            name: &name("gadget_shelf"),
            digest: digest.parse().unwrap(),
            builtin: None,
            signer: None,
            required: &BTreeSet::new(),
        };

        for (forbidden, paths) in [("other", 1), ("shelf", 0)] {
            let text = format!("{rule}provider \"gadget\" {{ forbid = [\"{forbidden}\"] }}\n");
            let policy = parse(&text, Default::default()).unwrap();
            let crate::Decision::Granted { grant, .. } = policy.decide(&module) else {
                panic!("the rule must admit the module")
            };
            assert_eq!(grant.files.read.len(), paths, "{forbidden}");
        }
    }

    #[test]
    fn provider_rules_of_one_type_combine() {
        let policy = parse(
            "provider \"package\" {\n  use = \"apt\"\n}\nprovider \"package\" {\n  forbid = [\"snap\", \"dnf\"]\n}\n",
            Default::default(),
        );
        let policy = policy.unwrap();
        assert_eq!(policy.used_provider(&name("package")).map(ProviderName::as_str), Some("apt"));
        let forbidden = policy.forbidden_providers(&name("package"));
        assert_eq!(forbidden.iter().map(ProviderName::as_str).collect::<Vec<_>>(), ["dnf", "snap"]);
        assert_eq!(policy.used_provider(&name("service")), None);
        assert_eq!(policy.unused_providers(&BTreeSet::from([name("package")])), []);
        let unused = policy.unused_providers(&BTreeSet::new());
        assert_eq!(unused, [UnusedRule { line: 2, rule: "provider \"package\"".into() }]);
    }

    #[test]
    fn parse_rejects_invalid_provider_rules() {
        let problems = |text: &str| {
            parse(text, Default::default())
                .unwrap_err()
                .iter()
                .map(|problem| problem.message.clone())
                .collect::<Vec<_>>()
        };
        assert_eq!(problems("provider {}"), ["the block `provider` needs 1 label, found 0"]);
        assert_eq!(problems("provider \"package\" {}"), ["`provider` needs `use` or `forbid`"]);
        assert_eq!(problems("provider \"package\" {\n  use = \"A\"\n}").len(), 1);
        assert_eq!(problems("provider \"package\" {\n  prefer = \"apt\"\n}").len(), 2);
        let twice = "provider \"package\" {\n  use = \"apt\"\n}\nprovider \"package\" {\n  use = \"dnf\"\n}\n";
        assert_eq!(
            problems(twice),
            ["duplicate `use`: line 2 already selects a provider for this type"]
        );
        let both = "provider \"package\" {\n  use = \"apt\"\n  forbid = [\"apt\"]\n}\n";
        assert_eq!(problems(both), ["`apt` is in both `use` and `forbid`"]);
    }
}
