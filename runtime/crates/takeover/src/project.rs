//! Writes findings as a manifest with its files.
//!
//! Text of the node gets into the manifest only as a literal, or reduced to a name. Types and attributes come from our own list.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use findings::{Category, Content, Finding, LISTING_TYPES, Part, Resource, Secret, Value};
use regex::{Captures, Regex};
use runtime_language::literal::{expression, quoted};
use serde_json::{Value as Json, json};

use crate::ufw;

/// A longer list gets one line for each item.
const MAX_LINE: usize = 80;

/// A longer list of requirements is written only once. Otherwise a node could make a manifest grow with the square of its answer.
const MAX_REPEATED_REQUIREMENTS: usize = 16;

#[derive(Debug, Default)]
pub struct Project {
    /// The declarations of the variables.
    pub variables: Vec<String>,
    pub resources: String,
    /// Content by relative path.
    pub files: BTreeMap<String, Vec<u8>>,
    /// A variable file with the revealed values.
    pub values: String,
    /// True to write content and revealed values into the manifest itself.
    is_inline: bool,
    /// The names that are taken, after their namespace.
    names: BTreeSet<String>,
}

struct Entry {
    category: Category,
    /// Index in [`LISTING_TYPES`].
    kind: usize,
    label: String,
    resource: Resource,
}

impl Entry {
    fn address(&self) -> String {
        format!("{}.{}", LISTING_TYPES[self.kind].0, self.label)
    }
}

/// Reduces the last part of an id or a path to a name that is safe in HCL and on each file system.
fn plain_name(id: &str) -> String {
    let last = id.rsplit(['/', ':']).next().unwrap_or_default();
    let name: String = last
        .chars()
        .take(60)
        .map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '_' })
        .collect();
    if name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') {
        name
    } else {
        format!("_{name}")
    }
}

fn list(items: &[String], indent: &str) -> String {
    let short = items.join(", ");
    if short.len() <= MAX_LINE {
        return format!("[{short}]");
    }
    format!(
        "[\n{}{indent}]",
        items.iter().map(|item| format!("{indent}  {item},\n")).collect::<String>()
    )
}

/// Shortens a long list to its last address. Also returns the other addresses, which that resource must then require.
fn gather(mut addresses: Vec<String>) -> (Vec<String>, BTreeMap<String, Vec<String>>) {
    if addresses.len() > MAX_REPEATED_REQUIREMENTS
        && let Some(last) = addresses.pop()
    {
        return (vec![last.clone()], BTreeMap::from([(last, addresses)]));
    }
    (addresses, BTreeMap::new())
}

/// Returns `NAME = VALUE` lines, aligned as `runtime fmt` does.
fn assignments(pairs: &[(impl AsRef<str>, String)], indent: &str) -> String {
    let mut text = String::new();
    for run in pairs.chunk_by(|left, right| !left.1.contains('\n') && !right.1.contains('\n')) {
        let width = run.iter().map(|(name, _)| name.as_ref().len()).max().unwrap_or(0);
        text.extend(
            run.iter().map(|(name, value)| format!("{indent}{:width$} = {value}\n", name.as_ref())),
        );
    }
    text
}

/// Escapes text for a template. A `$` or `%` at its end could join what follows.
fn template_text(text: &str) -> String {
    static MARKER: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"([$%]+)(\{|\z)").expect("the pattern is valid"));
    let escape = |found: &Captures| match &found[0] {
        "${" | "%{" => format!("{}{}", &found[1], &found[0]),
        _ => format!("${{\"{}\"}}{}", &found[1], &found[2]),
    };
    MARKER.replace_all(text, escape).into_owned()
}

/// Returns the declaration that turns ufw on after its files, if the service would not. Both would claim the same unit.
fn replace_service_of_ufw(entries: &mut BTreeMap<String, Entry>) -> Option<String> {
    let policy = ufw::incoming_policy(|id| Some(&entries.get(id)?.resource))?;
    entries.remove(ufw::SERVICE);

    let files: Vec<String> = entries
        .values()
        .filter(|entry| entry.resource.service.as_deref() == Some(ufw::SERVICE))
        .map(Entry::address)
        .collect();
    let attributes =
        assignments(&[("provider", quoted("ufw")), ("incoming", quoted(policy))], "  ");
    let orders = assignments(&[("require", list(&files, "    "))], "    ");
    Some(format!(
        "# Firewall\n\nresource \"firewall\" \"ufw\" {{\n{attributes}  meta {{\n{orders}  }}\n}}\n\n"
    ))
}

impl Project {
    /// # Errors
    /// If a finding has a type or an attribute that no export may have.
    pub fn new(findings: Vec<Finding>, is_inline: bool) -> Result<Self, String> {
        let mut project = Self { is_inline, ..Self::default() };
        let mut entries = project.merge(findings)?;
        let firewall = replace_service_of_ufw(&mut entries);
        let mut subscriptions = BTreeMap::<_, Vec<_>>::new();
        for entry in entries.values() {
            if let Some(service) =
                entry.resource.service.as_ref().filter(|id| entries.contains_key(*id))
            {
                subscriptions.entry(service).or_default().push(entry.address());
            }
        }
        let [repositories, packages] =
            [Category::Repositories, Category::Packages].map(|category| {
                entries
                    .values()
                    .filter(|entry| entry.category == category)
                    .map(Entry::address)
                    .collect::<Vec<_>>()
            });
        let [(repositories, mut gathered), (packages, more_gathered)] =
            [repositories, packages].map(gather);
        gathered.extend(more_gathered);

        let mut sections = BTreeMap::<_, Vec<_>>::new();
        for (id, entry) in &entries {
            let service =
                entry.resource.service.iter().chain([id]).find(|id| subscriptions.contains_key(id));
            let section = match service {
                Some(id) => (true, Category::Units, entries[id].label.as_str()),
                None => (
                    !matches!(entry.category, Category::Repositories | Category::Packages),
                    entry.category,
                    crate::heading(entry.category),
                ),
            };
            sections.entry(section).or_default().push(entry);
        }
        for ((.., title), mut section) in sections {
            project.resources.extend((!is_inline).then(|| format!("# {title}\n\n")));
            section.sort_by_key(|entry| entry.kind);
            for entry in section {
                // A package brings directories, groups and units.
                let mut required = match entry.category {
                    Category::Repositories | Category::SshKeys => Vec::new(),
                    Category::Packages => repositories.clone(),
                    _ => packages.clone(),
                };
                required.extend(gathered.remove(&entry.address()).unwrap_or_default());
                project.add(
                    entry,
                    title,
                    [
                        ("require", Some(&required)),
                        ("subscribe", subscriptions.get(&entry.resource.id)),
                    ],
                );
            }
        }
        project.resources.extend(firewall);
        project.resources.pop();
        Ok(project)
    }

    fn merge(&mut self, findings: Vec<Finding>) -> Result<BTreeMap<String, Entry>, String> {
        let mut entries = BTreeMap::<String, Entry>::new();
        for Finding { category, resource, .. } in findings {
            let Some(resource) = resource else { continue };
            let is_allowed = |(name, attributes): &(&str, &str)| {
                resource.id.split(':').next() == Some(name)
                    && resource
                        .attributes
                        .keys()
                        .all(|own| attributes.split(' ').any(|known| known == own))
            };
            let kind =
                LISTING_TYPES.iter().position(is_allowed).ok_or_else(|| resource.id.clone())?;
            let Some(entry) = entries.get_mut(&resource.id) else {
                let label = self.new_name(LISTING_TYPES[kind].0, &resource.id);
                entries.insert(resource.id.clone(), Entry { category, kind, label, resource });
                continue;
            };
            for (name, value) in resource.attributes {
                match (entry.resource.attributes.get_mut(&name), value) {
                    (Some(Value::Plain(Json::Array(all))), Value::Plain(Json::Array(more))) => {
                        all.extend(more)
                    }
                    (Some(Value::Each(all)), Value::Each(more)) => all.extend(more),
                    (_, value) => drop(entry.resource.attributes.insert(name, value)),
                }
            }
        }
        Ok(entries)
    }

    /// Returns an unused name from the end of `id`. Its directory, or else a number, tells it from others.
    fn new_name(&mut self, namespace: &str, id: &str) -> String {
        let name = plain_name(id);
        let longer =
            id.rsplit_once('/').map(|(directory, _)| format!("{}_{name}", plain_name(directory)));
        let numbered = (2..10).chain(self.names.len()..).map(|number| format!("{name}_{number}"));
        let mut candidates = [name.clone()].into_iter().chain(longer).chain(numbered);
        candidates.find(|name| self.names.insert(format!("{namespace}.{name}"))).unwrap_or_default()
    }

    fn add(&mut self, entry: &Entry, section: &str, orders: [(&str, Option<&Vec<String>>); 2]) {
        let (type_name, names) = LISTING_TYPES[entry.kind];
        let mut pairs = Vec::new();
        for name in names.split(' ') {
            let value = match entry.resource.attributes.get(name) {
                None => continue,
                Some(Value::Plain(Json::Array(items))) => {
                    let item =
                        |item: &Json| item.as_str().map_or_else(|| expression(item, ""), quoted);
                    list(&items.iter().map(item).collect::<Vec<_>>(), "  ")
                }
                Some(Value::Plain(json)) => expression(json, "  "),
                Some(Value::Each(items)) if items.len() == 1 => quoted(&items[0]),
                Some(Value::Each(items)) => {
                    pairs.push((
                        "for_each",
                        list(&items.iter().map(|item| quoted(item)).collect::<Vec<_>>(), "  "),
                    ));
                    "each.key".into()
                }
                Some(Value::Secret(secret)) => self.variable(entry, secret),
                Some(Value::Withheld(secret)) => {
                    format!("nonsensitive({})", self.variable(entry, secret))
                }
                Some(Value::Secrets(keys)) => {
                    let members = keys
                        .iter()
                        .map(|key| (quoted(key), self.variable(entry, &Secret::named(key))));
                    format!(
                        "{{\n{}  }}",
                        assignments(&members.into_iter().collect::<Vec<_>>(), "    ")
                    )
                }
            };
            pairs.push((name, value));
        }
        pairs.extend(
            entry.resource.content.as_ref().map(|content| self.content(entry, section, content)),
        );
        let orders = orders.into_iter().filter_map(|(name, addresses)| {
            Some((name, list(addresses.filter(|list| !list.is_empty())?, "    ")))
        });
        let meta = match &orders.into_iter().collect::<Vec<_>>()[..] {
            [] => String::new(),
            [(name, list)] if !list.contains('\n') => format!("  meta {{ {name} = {list} }}\n"),
            orders => format!("  meta {{\n{}  }}\n", assignments(orders, "    ")),
        };
        self.resources += &format!(
            "resource \"{type_name}\" \"{}\" {{\n{}{meta}}}\n\n",
            entry.label,
            assignments(&pairs, "  ")
        );
    }

    /// Returns the attribute that gives a file this content, and its expression.
    fn content(
        &mut self,
        entry: &Entry,
        section: &str,
        content: &Content,
    ) -> (&'static str, String) {
        // An editor knows these endings. With others, the node could add a manifest or a test.
        let name = match entry.label.rsplit_once('_') {
            Some((
                stem,
                end
                @ ("conf" | "cfg" | "service" | "timer" | "list" | "sh" | "gpg" | "crt" | "yml"),
            )) => {
                format!("{stem}.{end}")
            }
            _ => entry.label.clone(),
        };
        let path = format!("files/{}/{name}", plain_name(section));
        let bytes = match content {
            Content::Bytes(bytes) => bytes.clone(),
            Content::Text(parts) => match &parts[..] {
                [Part::Secret(secret)] => return ("content", self.variable(entry, secret)),
                [Part::Plain(text)] if self.is_inline => {
                    return ("content", expression(&json!(text), "  "));
                }
                [Part::Plain(text)] => text.clone().into(),
                parts => return ("content", self.template(entry, format!("{path}.tpl"), parts)),
            },
        };
        self.files.insert(path.clone(), bytes);
        ("source", quoted(&path))
    }

    fn template(&mut self, entry: &Entry, path: String, parts: &[Part]) -> String {
        let mut text = String::new();
        let mut members = Vec::new();
        for part in parts {
            match part {
                Part::Plain(plain) => text += &template_text(plain),
                Part::Secret(secret) => {
                    let name = self.new_name(&path, &format!("{}_value", plain_name(&secret.name)));
                    text += &format!("${{{name}}}");
                    members.push((name, self.variable(entry, secret)));
                }
            }
        }
        let members = assignments(&members, "    ");
        if self.is_inline {
            return format!("templatestring({}, {{\n{members}  }})", quoted(&text));
        }
        self.files.insert(path.clone(), text.into());
        format!("templatefile({}, {{\n{members}  }})", quoted(&path))
    }

    /// Declares a variable, and returns the expression that reads it.
    fn variable(&mut self, entry: &Entry, secret: &Secret) -> String {
        if let (true, Some(value)) = (self.is_inline, &secret.value) {
            return value.as_str().map_or_else(|| expression(value, ""), quoted);
        }
        let name = self.new_name("var", &format!("{}_{}", entry.label, plain_name(&secret.name)));
        let description = quoted(&format!("{} of {}", secret.name, entry.resource.id));
        self.variables.push(format!(
            "variable \"{name}\" {{\n  description = {description}\n  sensitive   = true\n}}\n\n"
        ));
        self.values += &match &secret.value {
            Some(value) => format!("{name} = {}\n", expression(value, "")),
            None => format!("# {name} = {description}\n"),
        };
        format!("var.{name}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(id: &str, attributes: Json, parts: Vec<Part>) -> Finding {
        let content = (!parts.is_empty()).then_some(Content::Text(parts));
        Finding::default().declared(Resource { content, ..Resource::new(id, attributes) })
    }

    #[test]
    fn manifest_grows_in_step_with_findings() {
        let package = |number| Finding {
            category: Category::Packages,
            ..finding(&format!("package:p{number}"), json!({ "name": "p" }), Vec::new())
        };
        let file = |number| Finding {
            category: Category::Units,
            ..finding(&format!("file:/f{number}"), json!({ "path": "/f" }), Vec::new())
        };

        let findings = (0..500).map(package).chain((0..500).map(file)).collect();
        let manifest = Project::new(findings, false).unwrap().resources;

        assert_eq!(manifest.matches("package.p0,").count(), 1);
        assert_eq!(manifest.matches("require = [package.p99]").count(), 500);
    }

    #[test]
    fn node_cannot_choose_type_or_attribute() {
        for (id, attribute) in [
            ("exec:a", "name"),
            ("file:/a", "source"),
            ("container:a", "archive"),
            ("ssh_key:a", "exclusive"),
            ("file:/a", "path = 1\nmode"),
        ] {
            let found = vec![finding(id, json!({ attribute: "secrets.hcl" }), Vec::new())];
            assert_eq!(Project::new(found, false).unwrap_err(), id);
        }
    }

    #[test]
    fn node_cannot_choose_path() {
        let ids = [
            "file:../..",
            "file:/a/.git",
            "file:/a/..\\x",
            "file:/a/x.test.hcl",
            "file:/a/X",
            "file:/a/x",
            "file:",
        ];
        let found = ids.map(|id| finding(id, json!({}), vec![Part::Plain(id.into())]));
        let paths: Vec<_> = Project::new(found.into(), false).unwrap().files.into_keys().collect();
        assert_eq!(
            paths,
            ["_", "__", "___x", "_git", "a_x", "x", "x_test_hcl"]
                .map(|name| format!("files/files/{name}"))
        );
    }

    #[test]
    fn node_cannot_write_expression() {
        let attack = "${file(\"x\")}\n} %{ if } $${a} $";
        let parts = vec![
            Part::Plain(attack.into()),
            Part::Plain("{b}".into()),
            Part::Secret(Secret::named(attack)),
        ];
        let found = finding(
            &format!("file:{attack}"),
            json!({ "path": attack, "validate": [{ attack: attack }] }),
            parts,
        );
        let project = Project::new(vec![found], false).unwrap();
        let template = String::from_utf8(project.files.into_values().flatten().collect()).unwrap();
        insta::assert_snapshot!(project.variables.concat() + &project.resources + &project.values + &template, @r#"
        variable "__file__x_________if______a______file__x_________if______a__" {
          description = "$${file(\"x\")}\n} %%{ if } $$${a} $ of file:$${file(\"x\")}\n} %%{ if } $$${a} $"
          sensitive   = true
        }

        # Files

        resource "file" "__file__x_________if______a___" {
          path = "$${file(\"x\")}\n} %%{ if } $$${a} $"
          validate = [
            { "$${file(\"x\")}\n} %%{ if } $$${a} $" = "$${file(\"x\")}\n} %%{ if } $$${a} $" },
          ]
          content = templatefile("files/files/__file__x_________if______a___.tpl", {
            __file__x_________if______a____value = var.__file__x_________if______a______file__x_________if______a__
          })
        }
        # __file__x_________if______a______file__x_________if______a__ = "$${file(\"x\")}\n} %%{ if } $$${a} $ of file:$${file(\"x\")}\n} %%{ if } $$${a} $"
        $${file("x")}
        } %%{ if } ${"$$"}{a} ${"$"}{b}${__file__x_________if______a____value}
        "#);
    }
}
