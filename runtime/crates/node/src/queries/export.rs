//! Writes a manifest of what a node already has.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::str::FromStr;
use std::time::{Duration, Instant};

use host_drivers::systemd::UnitName;
use host_functions::Node;
use host_functions::files::diff::has_declared;
use host_functions::files::{FileKind, InspectedObject};
use runtime_language::literal::expression;
use serde_json::{Value as Json, json};

use crate::context::RunContext;
use crate::error::{ExportError, NodeError};
use crate::request::NodeRequest;

/// Maximum size of a file whose content a manifest can contain, in bytes.
const MAX_CONTENT_BYTES: usize = 256 << 10;

/// Time limit for package managers and systemd.
const QUERY_TIMEOUT: Duration = Duration::from_secs(120);

/// Kinds of objects that can be exported: resource types whose attributes the node knows.
const EXPORTABLE_TYPES: [&str; 5] = ["file", "user", "group", "package", "service"];

/// Object to export, written as `TYPE:NAME`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExportedObject {
    type_name: &'static str,
    name: String,
}

impl FromStr for ExportedObject {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (type_name, name) = text.split_once(':').unwrap_or((text, ""));
        let type_name = EXPORTABLE_TYPES.into_iter().find(|known| *known == type_name);
        match type_name {
            Some(type_name) if !name.is_empty() => Ok(Self { type_name, name: name.to_owned() }),
            _ => Err(format!(
                "write `TYPE:NAME`, where the type is one of {}",
                EXPORTABLE_TYPES.join(", ")
            )),
        }
    }
}

/// Objects to export from a node.
#[derive(Debug, Clone)]
pub struct ExportRequest {
    pub node: NodeRequest,
    pub objects: Vec<ExportedObject>,
    /// True to add all packages that are no dependency of others.
    pub manual_packages: bool,
    /// True to add all services that start at boot.
    pub enabled_services: bool,
    /// True to export files that only their owner may read.
    pub reveal: bool,
}

/// Returns the text of a manifest that declares the objects as they are.
pub fn export(request: &ExportRequest) -> Result<String, NodeError> {
    let NodeRequest { root, state_dir, scratch, .. } = request.node.clone();
    let mut managed = BTreeSet::new();
    if request.manual_packages || request.enabled_services {
        let snapshot = super::on_record::StateRequest { root, state_dir, scratch }.snapshot()?;
        let claims =
            snapshot.view().holdings(None, None)?.into_iter().map(|holding| holding.held.claim);
        managed.extend(claims.map(|claim| format!("{}:{}", claim.domain, claim.key)));
    }
    manifest_text(&RunContext::open(&request.node)?, request, &managed).map_err(NodeError::from)
}

/// `managed` has the objects that a manifest owns, as `DOMAIN:KEY`. The lists of the whole machine leave them out.
fn manifest_text(
    context: &RunContext,
    request: &ExportRequest,
    managed: &BTreeSet<String>,
) -> Result<String, ExportError> {
    let (node, deadline) = (&context.node, Instant::now() + QUERY_TIMEOUT);
    let mut manifest = ExportedManifest::default();
    for object in &request.objects {
        add(&mut manifest, context, request, object, deadline)?;
    }
    if request.manual_packages {
        let packages = node.installed_packages(deadline)?;
        let names: BTreeSet<String> = packages
            .into_iter()
            .filter(|package| !package.automatic)
            .map(|package| package.name)
            .filter(|name| !managed.contains(&format!("package:{name}")))
            .collect();
        names.iter().for_each(|name| manifest.add("package", name, vec![("name", json!(name))]));
    }
    if request.enabled_services {
        for name in node.systemd().enabled_services(deadline)? {
            if managed.contains(&format!("unit:{}.service", name.trim_end_matches(".service"))) {
                continue;
            }
            add(
                &mut manifest,
                context,
                request,
                &ExportedObject { type_name: "service", name },
                deadline,
            )?;
        }
    }
    Ok(manifest.text)
}

fn add(
    manifest: &mut ExportedManifest,
    context: &RunContext,
    request: &ExportRequest,
    object: &ExportedObject,
    deadline: Instant,
) -> Result<(), ExportError> {
    let (node, ExportedObject { type_name, name }) = (&context.node, object);
    let missing = || ExportError::Missing { type_name, name: name.clone() };
    let attributes = match *type_name {
        "file" => {
            let found = context.inspect(&request.node, name.as_bytes())?.ok_or_else(missing)?;
            let content = String::from_utf8_lossy(found.content.as_deref().unwrap_or_default());
            if found.is_private
                && !request.reveal
                && !has_declared(&declared_state(&request.node, name).unwrap_or_default(), &content)
            {
                return Err(ExportError::Private(name.clone()));
            }
            file_attributes(node, name, found)?
        }
        "user" => user_attributes(node, name)?.ok_or_else(missing)?,
        "group" => {
            let group = node.group(name)?.ok_or_else(missing)?;
            vec![("name", json!(name)), ("gid", json!(group.id))]
        }
        "package" => {
            let packages = node.installed_packages(deadline)?;
            let package =
                packages.iter().find(|package| package.name == *name).ok_or_else(missing)?;
            vec![
                ("name", json!(name)),
                ("hold", if package.held { json!(true) } else { Json::Null }),
            ]
        }
        _ => service_attributes(node, name, deadline)?.ok_or_else(missing)?,
    };
    manifest.add(type_name, name, attributes);
    Ok(())
}

/// Returns the JSON of the last desired state of the resource that manages `path`.
fn declared_state(request: &NodeRequest, path: &str) -> Option<String> {
    let NodeRequest { root, state_dir, scratch, .. } = request.clone();
    let snapshot = super::on_record::StateRequest { root, state_dir, scratch }.snapshot().ok()?;
    let holdings = snapshot.view().holdings(None, None).ok()?;
    let holding = holdings.iter().find(|holding| holding.held.claim.key.0 == path.as_bytes())?;
    Some(
        snapshot
            .view()
            .recorded(&holding.owner, &holding.held.resource)
            .ok()??
            .inputs
            .text()
            .to_owned(),
    )
}

type Attributes = Vec<(&'static str, Json)>;

fn user_attributes(node: &Node, name: &str) -> Result<Option<Attributes>, ExportError> {
    let Some(user) = node.user(name)? else { return Ok(None) };
    let groups = if user.groups.is_empty() { Json::Null } else { json!(user.groups) };
    let comment = if user.comment.is_empty() { Json::Null } else { json!(user.comment) };
    // The superuser's id cannot be declared.
    let uid = if user.id == 0 { Json::Null } else { json!(user.id) };
    let group = user.group_name.map_or_else(|| json!(user.group), Json::from);
    Ok(Some(vec![
        ("name", json!(name)),
        ("uid", uid),
        ("group", group),
        ("groups", groups),
        ("comment", comment),
        ("home", json!(user.home)),
        ("shell", json!(user.shell)),
    ]))
}

fn service_attributes(
    node: &Node,
    name: &str,
    deadline: Instant,
) -> Result<Option<Attributes>, ExportError> {
    let unit = if name.contains('.') { name.to_owned() } else { format!("{name}.service") };
    let Ok(unit) = UnitName::parse(&unit) else { return Ok(None) };
    let state = node.systemd().unit(&unit, deadline)?;
    if state.load_state == "not-found" {
        return Ok(None);
    }
    let short = name.strip_suffix(".service").unwrap_or(name);
    let is_enabled = match state.file_state.as_deref() {
        Some("enabled") => json!(true),
        Some("disabled") => json!(false),
        _ => Json::Null,
    };
    // A service that has done its work does not run, and must not be started again.
    let is_running = state.active_state == "active" && state.sub_state == "running";
    let ensure = if is_running { json!("running") } else { Json::Null };
    Ok(Some(vec![("name", json!(short)), ("ensure", ensure), ("enabled", is_enabled)]))
}

fn file_attributes(
    node: &Node,
    path: &str,
    InspectedObject { observation: found, content, .. }: InspectedObject,
) -> Result<Attributes, ExportError> {
    let (owner, group) = node.owner_names(found.owner, found.group)?;
    let owner = owner.map_or_else(|| json!(found.owner), Json::from);
    let group = group.map_or_else(|| json!(found.group), Json::from);
    let text = |bytes: Option<Vec<u8>>| {
        let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
        let text = text.filter(|text| text.len() <= MAX_CONTENT_BYTES && !text.contains('\0'));
        text.map(Json::from).ok_or_else(|| ExportError::NotText(path.to_owned()))
    };
    let mode = ("mode", json!(format!("{:04o}", found.mode)));
    let (ensure, rest) = match found.kind {
        FileKind::Symlink => (json!("symlink"), vec![("target", text(found.target)?)]),
        FileKind::Directory => (json!("directory"), vec![mode]),
        FileKind::File => (Json::Null, vec![mode, ("content", text(content)?)]),
        _ => return Err(ExportError::SpecialFile(path.to_owned())),
    };
    Ok([vec![("path", json!(path)), ("ensure", ensure), ("owner", owner), ("group", group)], rest]
        .concat())
}

/// Text of a manifest, with the names of its resources.
#[derive(Default)]
struct ExportedManifest {
    text: String,
    names: BTreeSet<(&'static str, String)>,
    objects: BTreeSet<(&'static str, String)>,
}

impl ExportedManifest {
    /// Adds a resource, once for each object. Omits attributes that are null.
    fn add(&mut self, type_name: &'static str, object: &str, attributes: Attributes) {
        if !self.objects.insert((type_name, object.to_owned())) {
            return;
        }
        let attributes: Attributes =
            attributes.into_iter().filter(|(_, value)| !value.is_null()).collect();
        let width = attributes.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
        let start = if self.text.is_empty() { "" } else { "\n" };
        let name = self.name(type_name, object);
        let _ = writeln!(self.text, "{start}resource \"{type_name}\" \"{name}\" {{");
        for (name, value) in attributes {
            let _ = writeln!(self.text, "  {name:width$} = {}", expression(&value, "  "));
        }
        self.text += "}\n";
    }

    /// Returns a new name for the resource: the end of the object's own name, without special
    /// characters.
    fn name(&mut self, type_name: &'static str, object: &str) -> String {
        let last = object.trim_end_matches('/').rsplit('/').next().unwrap_or_default();
        let plain = |c: char| if c.is_ascii_alphanumeric() || c == '-' { c } else { '_' };
        let mut name: String =
            last.strip_suffix(".service").unwrap_or(last).chars().map(plain).collect();
        if !name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_') {
            name.insert(0, '_');
        }
        let numbered = (2..).map(|number| format!("{name}_{number}"));
        let free = [name.clone()]
            .into_iter()
            .chain(numbered)
            .find(|name| !self.names.contains(&(type_name, name.clone())));
        let free = free.unwrap_or(name);
        self.names.insert((type_name, free.clone()));
        free
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn object_is_written_once() {
        let mut manifest = ExportedManifest::default();
        (0..2).for_each(|_| manifest.add("package", "nginx", vec![("name", json!("nginx"))]));
        assert_eq!(manifest.text, "resource \"package\" \"nginx\" {\n  name = \"nginx\"\n}\n");
    }

    #[test]
    fn objects_have_type_and_name() {
        assert_eq!(
            "file:/etc/a:b".parse(),
            Ok(ExportedObject { type_name: "file", name: "/etc/a:b".into() })
        );
        for text in ["nginx", "file:", "exec:x", ""] {
            assert!(text.parse::<ExportedObject>().is_err(), "{text:?}");
        }
    }

    #[test]
    fn resources_have_different_names() {
        let mut manifest = ExportedManifest::default();
        manifest.add(
            "file",
            "/etc/nginx/sites-enabled/a.conf",
            vec![("path", json!("/a")), ("ensure", Json::Null)],
        );
        manifest.add("file", "/srv/a.conf", vec![("content", json!("one\ntwo ${x}\n"))]);
        let expected = "resource \"file\" \"a_conf\" {\n  path = \"/a\"\n}\n\n\
                        resource \"file\" \"a_conf_2\" {\n  content = <<-EOT\n    one\n    two $${x}\n  EOT\n}\n";
        assert_eq!(manifest.text, expected);
    }
}
