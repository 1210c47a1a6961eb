//! Formats the description of a provider, for `module inspect`.

use host_access::terminal::line;
use runtime_model::digest::ComponentDigest;
use runtime_model::provider::{ANY_SYSTEM, ProviderDescription, System};

use super::description::{attribute_lines, permission_lines};
use super::{row, table};

/// Returns the description of the provider `digest`, with the policy rule that allows it.
pub(in crate::cli) fn render(
    digest: &ComponentDigest,
    description: &ProviderDescription,
    builtin: bool,
) -> String {
    let systems: Vec<String> = description.systems.iter().map(system).collect();
    let conditions: Vec<String> =
        description.conditions.iter().map(|condition| line(&condition.needs())).collect();
    let mut rows = vec![
        row("provider", format!("{} of {}", description.name, description.type_name)),
        row("summary", line(&description.summary)),
        row("schema", description.schema_version.to_string()),
        row("digest", digest.to_string()),
        row("systems", systems.join("; ")),
    ];
    if !conditions.is_empty() {
        rows.push(row("needs", conditions.join("; ")));
    }
    let mut lines = table(&rows, "");
    lines.extend([String::new(), format!("options, in a block `{} {{ … }}`", description.name)]);
    lines.extend(attribute_lines(&description.options, "  "));
    if description.options.is_empty() {
        lines.push("  none".to_owned());
    }
    lines.extend(permission_lines(digest, &description.options_as_type(), builtin));
    lines.join("\n") + "\n"
}

fn system(System { id, versions }: &System) -> String {
    let id =
        if id == ANY_SYSTEM { "any system without another provider".to_owned() } else { line(id) };
    if versions.is_empty() { id } else { format!("{id}, versions {}", line(&versions.join(", "))) }
}

#[cfg(test)]
mod tests {
    use runtime_model::description::{Attribute, AttributeType, Capability};

    use super::*;

    #[test]
    fn provider_shows_systems_and_policy() {
        let option = Attribute {
            name: "recommends".into(),
            aliases: vec![],
            attribute_type: AttributeType::Boolean,
            required: false,
            nullable: true,
            sensitive: false,
            exported: false,
            identity: false,
            source: false,
            destructive: false,
            role: None,
            default: Some(serde_json::json!(false)),
            checksum_of: None,
            doc: "If true, recommended packages are installed, too.".into(),
            deprecated: None,
        };
        let capability = |action: &str| Capability {
            interface: "files".into(),
            action: action.into(),
            scope: "/var/lib/dpkg/**".into(),
            reason: "to do its work".into(),
            program: None,
        };
        let description = ProviderDescription {
            type_name: "package".parse().unwrap(),
            name: "apt".parse().unwrap(),
            schema_version: 1,
            summary: "Packages by apt.".into(),
            systems: vec![
                System { id: "debian".into(), versions: vec!["12".into(), "13".into()] },
                System { id: ANY_SYSTEM.into(), versions: vec![] },
            ],
            conditions: vec!["init:systemd".parse().unwrap()],
            options: vec![option],
            capabilities: vec![capability("read")],
        };
        let digest = ComponentDigest::from_bytes([0x1c; 32]);
        insta::assert_snapshot!(render(&digest, &description, false), @r#"
        provider  apt of package
        summary   Packages by apt.
        schema    1
        digest    sha256:1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c
        systems   debian, versions 12, 13; any system without another provider
        needs     systemd as the init system

        options, in a block `apt { … }`
          recommends  boolean  nullable, default false
              If true, recommended packages are installed, too.

        requested permissions
          files.read  /var/lib/dpkg/**  to do its work

        policy rule that grants them
          module "package_apt" {
            digest = "sha256:1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c"
            files { read = ["/var/lib/dpkg/**"] }
          }
        "#);
    }
}
