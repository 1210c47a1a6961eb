//! The resource type, with one attribute for each kind of rule. It contains the flaws that concern
//! values.

use std::time::Duration;

use runtime_sdk::{
    Action, Asset, AssetRef, AssetSource, Attribute, Capability, Change, Compiled, Context,
    Definition, DefinitionError, DefinitionResult, Diagnostic, Effect, Ensure as _,
    EnsureVocabulary, Footprint, NodeResult, Outcome, Parameters, Rules, Semantics, Sensitive,
    StateType, TestedState, Type, Value, json,
};
use serde::{Deserialize, Serialize};

use crate::behaviour::{Flaw, has};

pub struct Thing;

/// Default of `mode`.
pub const MODE: &str = "0644";

/// Existence of the object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, runtime_sdk::Ensure)]
#[ensure(default = Present, nullable)]
pub enum Ensure {
    /// The object exists.
    #[ensure(alias = "there")]
    Present,
    /// The object does not exist.
    Absent,
}

/// The desired state.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    pub path: String,
    pub ensure: Ensure,
    /// A text with a default.
    pub mode: String,
    /// A number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<i64>,
    /// Any value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<Value>,
    /// A sensitive text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<Sensitive<String>>,
    /// An asset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<Asset>,
}

/// Returns the effects of a thing at `path`.
pub fn footprint(path: &str) -> Footprint {
    Footprint::empty().effect(Effect::write_path(path)).affects(path)
}

impl Definition for Thing {
    const TYPE: &'static str = "broken";
    const SCHEMA_VERSION: u32 = 2;
    const SUMMARY: &'static str = "A thing with a flaw.";

    // The attributes are described by hand, so that the code shows each descriptor as the host gets
    // it.
    type Attributes = ();
    type Desired = Desired;

    fn attributes() -> Vec<Attribute> {
        vec![
            Attribute::string("path").required().identity().exported().doc("Where it is."),
            Attribute::ensure::<Ensure>().exported().doc("Whether it is there."),
            Attribute::string("mode")
                .alias("perm")
                .nullable()
                .exported()
                .default_value(MODE)
                .doc("A text with a default."),
            Attribute::integer("size").nullable().exported().doc("A number."),
            Attribute::new("note", Type::Any).nullable().doc("Anything."),
            Attribute::string("key").nullable().sensitive().doc("A sensitive text."),
            Attribute::string("text").nullable().doc("What is in it."),
        ]
    }

    fn ensure() -> Option<EnsureVocabulary> {
        Some(Ensure::vocabulary())
    }

    fn capabilities() -> Vec<Capability> {
        vec![Capability::new("files", "write", "/srv/**", "to make the thing")]
    }

    fn rules() -> Rules {
        let rules =
            Rules::new().replace_when("mode", |prior: &Value, desired: &Value| prior != desired);
        rules.equal("size", |left: &Value, right: &Value| !has(Flaw::EqualNever) && left == right)
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        if has(Flaw::IdentityReads) {
            parameters.string("mode")?;
        }
        Ok(footprint(&path(parameters)?))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        let has_text = parameters.has("text")?;
        let desired = Desired {
            path: path(parameters)?,
            ensure: ensure(parameters)?,
            mode: mode(parameters)?,
            size: size(parameters)?,
            note: parameters.read::<Value>("note")?,
            key: parameters.read("key")?,
            text: has_text.then(Asset::pending),
        };
        let blamed = if has(Flaw::AssetBlames) { "nothing" } else { "text" };
        let compiled = Compiled::new(desired);
        Ok(if has_text {
            compiled.asset("text", AssetSource::Parameter("text".into()), blamed)
        } else {
            compiled
        })
    }

    fn assign_asset(desired: &mut Desired, slot: &str, asset: AssetRef) -> DefinitionResult<()> {
        match (slot, &mut desired.text) {
            ("text", Some(text)) => text.assign(asset),
            _ if has(Flaw::SlotAny) => {}
            _ => {
                return Err(DefinitionError::Other(
                    "no asset was asked for under this slot".into(),
                ));
            }
        }
        Ok(())
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        check_path(&desired.path)?;
        if !has(Flaw::ValidateLoose) {
            check_mode(&desired.mode)?;
        }
        if matches!(desired.key, Some(Sensitive::Plain(_))) {
            return Err(Diagnostic::at("key", "`key` is not sensitive here, and must be").into());
        }
        if matches!(desired.note, Some(Value::Null)) {
            return Err(Diagnostic::at("note", "`note` is null in place of being left out").into());
        }
        if has(Flaw::ValidateRefuses) && desired.size.is_some() {
            return Err(Diagnostic::at("size", "`size` is refused").into());
        }
        let semantics = Semantics::new(footprint(&desired.path), Duration::from_secs(5))
            .capability("files.write");
        match &desired.text {
            None => Ok(semantics),
            Some(_) if has(Flaw::AssetUnlisted) => Ok(semantics),
            Some(text) => {
                let name =
                    text.name().ok_or_else(|| Diagnostic::at("text", "the asset has no name"))?;
                Ok(semantics.asset(name))
            }
        }
    }

    fn resolve_export(attribute: &str, parameters: &Parameters) -> DefinitionResult<Value> {
        if has(Flaw::ExportReads) {
            parameters.has("key")?;
        }
        match attribute {
            "path" => Ok(path(parameters)?.into()),
            "ensure" => Ok(ensure(parameters)?.as_str().into()),
            "mode" if has(Flaw::ExportDiffers) => Ok("0600".into()),
            "mode" => Ok(mode(parameters)?.into()),
            "size" if has(Flaw::ExportTraps) => {
                Ok(size(parameters)?.expect("the flaw: it is not managed").into())
            }
            "size" => Ok(size(parameters)?.into()),
            _ => Err(DefinitionError::Unsupported("it is not exported".into())),
        }
    }

    fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
        let Desired { path, ensure, mode, size, note, key, text } = desired;
        let mut attributes = std::collections::BTreeMap::from([
            ("path", Value::from(path.as_str())),
            ("ensure", ensure.as_str().into()),
            ("mode", mode.as_str().into()),
            ("size", (*size).into()),
            ("note", note.clone().unwrap_or_default()),
            ("key", json::parse(&json::canonical(key)?)?),
        ]);
        let mode = if has(Flaw::ViewHides) || has(Flaw::ViewAlias) {
            attributes.remove("mode")
        } else {
            None
        };
        if let Some(mode) = mode
            && has(Flaw::ViewAlias)
        {
            attributes.insert("perm", mode);
        }
        if has(Flaw::ViewNull) {
            attributes.insert("note", Value::Null);
        }
        let content = text.as_ref().and_then(Asset::name).map(str::to_owned);
        Ok(TestedState { attributes: json::canonical(&attributes)?, content })
    }
}

fn path(parameters: &Parameters) -> DefinitionResult<String> {
    let path: String = parameters.required("path")?;
    check_path(&path)?;
    Ok(path)
}

fn check_path(path: &str) -> DefinitionResult<()> {
    let is_good = path.starts_with("/srv/")
        && !path.contains("//")
        && !path.contains(|c: char| c.is_control() || c == '.');
    if is_good && path.len() < 200 && !path.ends_with('/') {
        Ok(())
    } else if has(Flaw::CompileQuotes) {
        Err(Diagnostic::at("path", format!("`{path}` is not beneath `/srv`")).into())
    } else {
        Err(Diagnostic::at("path", "the path is not beneath `/srv`").into())
    }
}

fn ensure(parameters: &Parameters) -> DefinitionResult<Ensure> {
    if has(Flaw::AliasDiffers) && parameters.string("ensure")?.as_deref() == Some("there") {
        return Ok(Ensure::Absent);
    }
    let ensure = Ensure::resolve(parameters)?
        .ok_or_else(|| Diagnostic::at("ensure", "`ensure` is missing"))?;
    if has(Flaw::WordRefused) && ensure == Ensure::Absent {
        return Err(Diagnostic::at("ensure", "`ensure` has no such value").into());
    }
    Ok(ensure)
}

fn mode(parameters: &Parameters) -> DefinitionResult<String> {
    let default = if has(Flaw::DefaultDiffers) { "0600" } else { MODE };
    let mode = parameters.string("mode")?.unwrap_or_else(|| default.to_owned());
    check_mode(&mode)?;
    Ok(mode)
}

fn check_mode(mode: &str) -> DefinitionResult<()> {
    let is_good = mode.len() == 4 && mode.bytes().all(|byte| matches!(byte, b'0'..=b'7'));
    if is_good {
        Ok(())
    } else {
        Err(Diagnostic::at("mode", "the mode is not four octal digits").into())
    }
}

fn size(parameters: &Parameters) -> DefinitionResult<Option<i64>> {
    match parameters.integer("size") {
        Err(DefinitionError::Parameter) if has(Flaw::CompileIgnoresWaiting) => Ok(None),
        size => size,
    }
}

impl StateType for Thing {
    type State = ();

    fn read(_desired: &Desired, _context: &Context) -> NodeResult<()> {
        Ok(())
    }

    fn expected_changes(_desired: &Desired, _state: &()) -> NodeResult<Vec<Change>> {
        Ok(Vec::new())
    }

    fn action(_desired: &Desired, _state: &()) -> Action {
        Action::Update
    }

    fn apply(_desired: &Desired, _state: &(), _context: &Context) -> NodeResult<Outcome> {
        Ok(Outcome::changed())
    }
}
