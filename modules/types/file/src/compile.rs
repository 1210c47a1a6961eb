//! Compiles attributes to the desired state.

use runtime_sdk::{
    Asset, AssetRef, Compiled, DefinitionResult, Diagnostic, Parameters, TestedState,
    ValidationProgram,
};
use serde_json::json;

use crate::attributes::{Attributes, FileMode};
use crate::desired::{Desired, Ensure, Identity};
use crate::links::Links;
use crate::source::{self, Origin};
use crate::validate;

/// Asset slot of the file's content.
const CONTENT_SLOT: &str = "content";

/// Attributes that determine claims and effects, read and checked.
pub struct DeclaredIdentity {
    path: String,
    ensure: Ensure,
    force: bool,
    links: Links,
    leads_to: Vec<String>,
    parents: bool,
    backup: u32,
    validate: Option<ValidationProgram>,
    node_source: Option<String>,
}

impl DeclaredIdentity {
    pub fn footprint(&self) -> runtime_sdk::Footprint {
        let validate = self.validate.as_ref().map(ValidationProgram::program);
        let Self { path, ensure, force, leads_to, parents, backup, .. } = self;
        Identity {
            path,
            ensure: *ensure,
            force: *force,
            leads_to,
            parents: *parents,
            backup: *backup,
            validate,
            node_source: self.node_source.as_deref(),
        }
        .footprint()
    }
}

/// Reads the attributes that determine claims and effects.
pub fn identity(parameters: &Parameters) -> DefinitionResult<DeclaredIdentity> {
    Ok(DeclaredIdentity {
        path: Attributes::path(parameters)?.0,
        ensure: Attributes::ensure(parameters)?,
        force: Attributes::force(parameters)?,
        links: Attributes::links(parameters)?,
        leads_to: Attributes::leads_to(parameters)?
            .unwrap_or_default()
            .into_iter()
            .map(|place| place.0)
            .collect(),
        parents: Attributes::parents(parameters)?,
        backup: validate::checked_backup(Attributes::backup(parameters)?)?,
        validate: Attributes::validate(parameters)?,
        node_source: Attributes::node_source(parameters)?.map(|path| path.0),
    })
}

pub fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
    let identity = identity(parameters)?;
    let ensure = identity.ensure;
    let force = identity.force;
    reject_inapplicable_attributes(parameters, ensure)?;
    let origin = source::origin(parameters)?;
    let (mode, mode_change) = match Attributes::mode(parameters)? {
        Some(FileMode::Absolute(mode)) => (Some(mode), None),
        Some(FileMode::Relative(change)) => (None, Some(change)),
        None => (None, None),
    };
    let mut desired = Desired {
        node_source: identity.node_source,
        initial_content: None,
        initial_node_source: None,
        path: identity.path,
        ensure,
        force,
        links: identity.links,
        leads_to: identity.leads_to,
        parents: identity.parents,
        if_exists: Attributes::if_exists(parameters)?,
        content: origin.as_ref().map(|_| Asset::pending()),
        owner: Attributes::owner(parameters)?,
        group: Attributes::group(parameters)?,
        mode,
        mode_change,
        write: Attributes::write(parameters)?,
        backup: identity.backup,
        validate: identity.validate,
        target: Attributes::target(parameters)?.map(|target| target.0),
    };
    if Attributes::if_missing(parameters)? {
        (desired.initial_content, desired.initial_node_source) =
            (desired.content.take(), desired.node_source.take());
    } else if (origin.is_some() || desired.node_source.is_some())
        && !force
        && parameters.has("force")?
        && !parameters.has("if_missing")?
    {
        let error = Diagnostic::at(
            "force",
            "`force = false` does not keep the content of an existing file, unlike in Ansible",
        );
        return Err(error
            .hint("write `if_missing = true` to keep it, or leave `force` out")
            .into());
    }
    validate::check(&desired)?;
    if desired.path.starts_with("/etc/cron.d/")
        && let Ok(Some(runtime_sdk::Value::String(text))) =
            parameters.read::<runtime_sdk::Value>("content")
        && !text.is_empty()
        && !text.ends_with('\n')
    {
        let error = Diagnostic::at("content", "cron ignores a file without a final line break");
        return Err(error.hint("add `\\n` to the end, or use the type `cron`").into());
    }
    let is_unrendered = !desired.path.ends_with(".j2")
        && matches!(Attributes::source(parameters), Ok(Some(source)) if source.ends_with(".j2"));
    let mut compiled = Compiled::new(desired);
    if is_unrendered {
        let warning = Diagnostic::at("source", "`source` copies a template without rendering it");
        compiled = compiled
            .warning(warning.hint("write `content = jinjafile(\"PATH\", { NAME = var.NAME })`"));
    }
    Ok(match origin {
        Some(Origin { source, checksum, attribute }) => {
            let asked = compiled.asset(CONTENT_SLOT, source, attribute);
            if checksum.is_some() {
                asked.checksum(checksum).checksum_error(source::CHECKSUM_ERROR)
            } else {
                asked
            }
        }
        None => compiled,
    })
}

/// Rejects attributes that have no effect with this `ensure`, without reading their values. The
/// excluded ones have harmless defaults, so their values are checked later.
fn reject_inapplicable_attributes(parameters: &Parameters, ensure: Ensure) -> DefinitionResult<()> {
    for name in validate::inapplicable_attributes(ensure)
        .iter()
        .filter(|name| !matches!(**name, "links" | "parents" | "if_exists" | "write" | "backup"))
    {
        if parameters.has(name)? {
            return Err(Diagnostic::inapplicable(name, ensure).into());
        }
    }
    Ok(())
}

/// Stores the name of the content.
pub fn assign_asset(desired: &mut Desired, slot: &str, asset: AssetRef) -> DefinitionResult<()> {
    Asset::assign_slot(
        desired.content.as_mut().or(desired.initial_content.as_mut()),
        CONTENT_SLOT,
        slot,
        asset,
    )
}

/// Returns the desired state as manifest tests see it.
pub fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
    let Desired { path, ensure, force, links, leads_to, parents, .. } = desired;
    let Desired {
        if_exists, content: _, owner, group, mode, write, backup, validate, target, ..
    } = desired;
    let leads_to = (!leads_to.is_empty()).then_some(leads_to);
    let mode = desired.mode_change.as_ref().map_or(json!(mode), |change| json!(change));
    let if_missing = desired.initial_content.is_some() || desired.initial_node_source.is_some();
    let attributes = json!({
        "path": path, "ensure": ensure, "force": force, "links": links, "leads_to": leads_to, "parents": parents,
        "if_exists": if_exists, "if_missing": if_missing, "node_source": desired.copied_path(), "owner": owner,
        "group": group, "mode": mode, "write": write, "backup": backup, "validate": validate, "target": target,
    });
    Ok(TestedState::new(&attributes)?.content(desired.bundled_content().and_then(Asset::name)))
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};
    use runtime_sdk::{
        AssetSource, Definition as _, DefinitionError, Diagnostic, Effect, Value, json,
    };
    use serde_json::json;

    use super::CONTENT_SLOT;
    use crate::File;

    fn file() -> Declaration {
        Declaration::new().set("path", "/etc/motd")
    }

    fn refusal(declaration: &Declaration) -> Diagnostic {
        match File::compile(&declaration.parameters()).expect_err("the declaration is refused") {
            DefinitionError::Invalid(mut all) => all.remove(0),
            other => panic!("{other:?}"),
        }
    }

    fn desired(declaration: &Declaration) -> String {
        json::canonical(&testing::compile::<File>(declaration, testing::any_digest).unwrap())
            .unwrap()
    }

    #[test]
    fn path_alone_manages_no_attributes() {
        assert_eq!(desired(&file()), r#"{"ensure":"file","force":false,"path":"/etc/motd"}"#);
    }

    #[test]
    fn compile_includes_all_attributes() {
        let declaration = file()
            .set("content", "x")
            .set("owner", "root")
            .set("group", "0")
            .set("mode", "u=rw,go=r")
            .set("force", true);
        let digest = testing::any_digest("content");
        let expected = format!(
            r#"{{"content":"{digest}","ensure":"file","force":true,"group":0,"mode":"0644","owner":"root","path":"/etc/motd"}}"#
        );
        assert_eq!(desired(&declaration), expected);
    }

    #[test]
    fn definition_functions_agree() {
        let link = Declaration::new()
            .set("path", "/a")
            .set("ensure", "symlink")
            .set("target", "b")
            .set("owner", 7);
        let tree = Declaration::new().set("path", "/a/b").set("ensure", "absent");
        let directory =
            Declaration::new().set("path", "/").set("ensure", "directory").set("mode", "0755");
        let source = file().set("source", "files/motd").set("owner", "1000").set("mode", "644");
        for declaration in [
            link,
            tree,
            directory,
            source,
            file(),
            file().set("ensure", "present").set("content", "x"),
        ] {
            testing::agree::<File>(&declaration);
            testing::agree::<File>(&declaration.set("force", true));
        }
    }

    #[test]
    fn ensure_alias_compiles_to_canonical_word() {
        let declaration = file().set("ensure", "present");
        assert_eq!(desired(&declaration), desired(&file()));
        assert_eq!(
            File::resolve_export("ensure", &declaration.parameters()).unwrap(),
            json!("file")
        );
    }

    #[test]
    fn export_reads_only_its_attribute() {
        let declaration = file().set("mode", "644").deferred("content").deferred("owner");
        assert_eq!(File::resolve_export("mode", &declaration.parameters()).unwrap(), json!("0644"));
        assert_eq!(File::resolve_export("group", &declaration.parameters()).unwrap(), Value::Null);
        assert!(matches!(
            File::resolve_export("owner", &declaration.parameters()),
            Err(DefinitionError::Parameter)
        ));
        assert!(matches!(
            File::resolve_export("content", &declaration.parameters()),
            Err(DefinitionError::Unsupported(_))
        ));
    }

    #[test]
    fn content_is_never_read() {
        let compiled =
            File::compile(&file().set("content", json!({"$secret": "0"})).parameters()).unwrap();
        assert_eq!(compiled.assets[0].source, AssetSource::Parameter("content".into()));
        assert_eq!(
            (compiled.assets[0].slot.as_str(), compiled.assets[0].attribute.as_str()),
            ("content", "content")
        );
        let compiled = File::compile(&file().set("source", "files/motd").parameters()).unwrap();
        assert_eq!(compiled.assets[0].source, AssetSource::Local("files/motd".into()));
        assert_eq!(compiled.assets[0].attribute, "source");
    }

    #[test]
    fn url_source_carries_checksum() {
        let declaration = file()
            .set("source", "https://example.org/motd")
            .set("checksum", testing::any_digest("motd"));
        let compiled = File::compile(&declaration.parameters()).unwrap();
        let [asset] = compiled.assets.as_slice() else { panic!("one asset") };
        assert_eq!((asset.slot.as_str(), asset.attribute.as_str()), (CONTENT_SLOT, "source"));
        assert_eq!(asset.source, AssetSource::Url("https://example.org/motd".into()));
        assert_eq!(asset.checksum, Some(testing::any_digest("motd")));
        assert_eq!(asset.checksum_error.as_deref(), Some("checksum mismatch for `source`"));
        testing::agree::<File>(&declaration);
    }

    #[test]
    fn path_export_ignores_content() {
        let declaration = file().set("content", "x").deferred("mode");
        assert_eq!(testing::export::<File>("path", &declaration).unwrap(), json!("/etc/motd"));
        assert_eq!(declaration.asked(), ["path"]);
    }

    #[test]
    fn effects_depend_only_on_identity() {
        let effects =
            |declaration: Declaration| testing::footprint::<File>(&declaration).unwrap().effects;
        let own = || Effect::write_path("/etc/motd");
        let beneath = || Effect::write_path("/etc/motd/**");
        assert_eq!(effects(file()), [own()]);
        assert_eq!(effects(file().deferred("content").deferred("mode")), [own()]);
        assert_eq!(effects(file().set("force", true)), [own(), beneath()]);
        assert_eq!(effects(file().set("force", true).set("ensure", "absent")), [own(), beneath()]);
        assert_eq!(
            effects(file().set("force", true).set("ensure", "directory")),
            [own()],
            "what it holds may be others'"
        );
    }

    #[test]
    fn footprint_includes_backup_names() {
        let footprint = testing::footprint::<File>(&file().set("backup", 2)).unwrap();
        let keys: Vec<_> = footprint
            .effects
            .iter()
            .map(|effect| String::from_utf8_lossy(&effect.key).into_owned())
            .collect();
        assert_eq!(keys, ["/etc/motd", "/etc/motd.~0~", "/etc/motd.~1~", "/etc/motd.~2~"]);
        assert!(footprint.effects[1..].iter().all(|effect| effect.actions == ["write"]));
        testing::agree::<File>(&file().set("content", "x").set("backup", 100));
        assert_eq!(
            testing::footprint::<File>(&file().set("backup", 0)).unwrap().effects,
            [Effect::write_path("/etc/motd")]
        );
    }

    #[test]
    fn footprint_includes_link_destinations() {
        let declaration = file()
            .set("links", "follow")
            .set("leads_to", json!(["/run/motd"]))
            .set("backup", 1)
            .set("force", true);
        let footprint = testing::footprint::<File>(&declaration).unwrap();
        let keys: Vec<_> = footprint
            .effects
            .iter()
            .map(|effect| String::from_utf8_lossy(&effect.key).into_owned())
            .collect();
        let of = |path: &str| ["", ".~0~", ".~1~", "/**"].map(|more| format!("{path}{more}"));
        assert_eq!(keys, [of("/etc/motd"), of("/run/motd")].concat());
        assert_eq!(footprint.affected_paths, [b"/etc/motd".to_vec(), b"/run/motd".to_vec()]);
        testing::agree::<File>(&declaration);
        let desired = desired(&file().set("links", "replace"));
        assert_eq!(
            desired,
            r#"{"ensure":"file","force":false,"links":"replace","path":"/etc/motd"}"#
        );
    }

    #[test]
    fn parents_are_created_but_not_claimed() {
        let declaration =
            Declaration::new().set("path", "/srv/site/pages/index").set("parents", true);
        let footprint = testing::footprint::<File>(&declaration).unwrap();
        let parent_effects = ["/srv/site/pages", "/srv/site", "/srv"].map(Effect::make_directory);
        assert_eq!(footprint.effects[0], Effect::write_path("/srv/site/pages/index"));
        assert_eq!(footprint.effects[1..], parent_effects);
        assert_eq!(footprint.affected_paths, [b"/srv/site/pages/index".to_vec()]);
        testing::agree::<File>(&declaration);
        let at_the_top = Declaration::new().set("path", "/index").set("parents", true);
        assert_eq!(
            testing::footprint::<File>(&at_the_top).unwrap().effects,
            [Effect::write_path("/index")]
        );
    }

    #[test]
    fn compile_error_names_attribute() {
        let invalid = [
            (Declaration::new(), "path"),
            (Declaration::new().set("path", "etc/motd"), "path"),
            (Declaration::new().set("path", "/"), "path"),
            (file().set("ensure", "gone"), "ensure"),
            (file().set("mode", "9"), "mode"),
            (file().set("owner", -1), "owner"),
            (file().set("group", "a:b"), "group"),
            (file().set("content", "x").set("source", "y"), "source"),
            (file().set("target", "/x"), "target"),
            (file().set("content", "x").set("checksum", testing::any_digest("x")), "checksum"),
            (
                file().set("ensure", "directory").set("checksum", testing::any_digest("x")),
                "checksum",
            ),
            (file().set("source", "http://example.org/x"), "source"),
            (file().set("ensure", "symlink"), "target"),
            (file().set("ensure", "symlink").set("target", ""), "target"),
            (file().set("ensure", "symlink").set("target", "x").set("mode", "0644"), "mode"),
            (file().set("ensure", "directory").set("content", "x"), "content"),
            (file().set("ensure", "absent").set("owner", "root"), "owner"),
            (file().set("ensure", "absent").set("parents", true), "parents"),
            (file().set("ensure", "absent").set("if_exists", true), "if_exists"),
            (file().set("ensure", "directory").set("backup", 1), "backup"),
            (file().set("links", "ignore"), "links"),
            (file().set("ensure", "symlink").set("target", "x").set("links", "follow"), "links"),
            (file().set("ensure", "absent").set("links", "replace"), "links"),
            (file().set("links", "follow"), "leads_to"),
            (file().set("leads_to", json!(["/x"])), "leads_to"),
            (file().set("links", "follow").set("leads_to", json!(["x"])), "leads_to"),
            (file().set("backup", 101), "backup"),
            (file().set("backup", -1), "backup"),
            (
                Declaration::new().set("path", format!("/{}", "n".repeat(252))).set("backup", 1),
                "backup",
            ),
            (file().set("owner", json!({"$secret": "0"})), "owner"),
        ];
        for (declaration, attribute) in invalid {
            assert_eq!(refusal(&declaration).attribute.as_deref(), Some(attribute));
        }
    }

    #[test]
    fn errors_include_hint() {
        let diagnostic = refusal(&file().set("ensure", "directory").set("content", "x"));
        assert_eq!(diagnostic.message, "`content` has no effect when `ensure` is `directory`");
        assert_eq!(diagnostic.hint.as_deref(), Some("remove `content`, or change `ensure`"));
        let diagnostic = refusal(&file().set("mode", "rw"));
        assert_eq!(diagnostic.message, "the mode is neither octal nor symbolic");
        assert_eq!(diagnostic.hint.as_deref(), Some(runtime_sdk::mode::HINT));
    }

    #[test]
    fn deferred_content_returns_parameter_error() {
        let declaration = file().deferred("content");
        assert!(matches!(
            File::compile(&declaration.parameters()),
            Err(DefinitionError::Parameter)
        ));
    }

    #[test]
    fn assign_asset_rejects_unknown_slot() {
        let mut desired = testing::compile::<File>(&file(), testing::any_digest).unwrap();
        assert!(
            File::assign_asset(&mut desired, "content", testing::any_digest("content")).is_err()
        );
        let mut desired =
            testing::compile::<File>(&file().set("content", "x"), testing::any_digest).unwrap();
        assert!(File::assign_asset(&mut desired, "other", testing::any_digest("content")).is_err());
    }

    #[test]
    fn test_view_shows_canonical_values() {
        let desired = testing::compile::<File>(
            &file().set("content", "x").set("mode", "644"),
            testing::any_digest,
        )
        .unwrap();
        let view = File::test_view(&desired).unwrap();
        assert_eq!(view.content, Some(testing::any_digest("content")));
        let expected = concat!(
            r#"{"backup":0,"ensure":"file","force":false,"group":null,"if_exists":false,"if_missing":false,"leads_to":null,"links":"refuse","mode":"0644","node_source":null,"owner":null,"#,
            r#""parents":false,"path":"/etc/motd","#,
            r#""target":null,"validate":null,"write":"atomic"}"#
        );
        assert_eq!(view.attributes, expected);
    }
}
