//! Resource type `sysctl`: parameters of the kernel, in `/etc/sysctl.d` and in the running kernel.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use runtime_sdk::files::Kind;
use runtime_sdk::node::unchanged;
use runtime_sdk::unstable::kernel;
use runtime_sdk::{
    Action, AttributeType, Capability, Change, Compiled, Context, Definition, DefinitionResult,
    Diagnostic, Effect, FileName, Footprint, HostCall as _, HostError, InterruptedOperation,
    NodeResult, Outcome, Parameters, Presence, Progress, Semantics, StateType, Type, Value,
};
use serde::{Deserialize, Serialize};
use text_files::readers::Reader;
use text_files::text_file::{self, Lines, TextFile, read_text};
use text_files::{FoundFile, OwnedFile, owned_files};

/// Time limit of a change.
const TIMEOUT: Duration = Duration::from_secs(60);

pub struct Sysctl;

runtime_sdk::export_resource_type!(Sysctl);

/// Values by parameter. Spaces between the numbers of a value are single.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Values(BTreeMap<String, String>);

impl Values {
    /// Returns the values in the order in which they must be set.
    fn in_order(&self) -> impl Iterator<Item = (&String, &String)> {
        let (first, rest): (Vec<_>, Vec<_>) =
            self.0.iter().partition(|(name, _)| resets_others(name));
        first.into_iter().chain(rest)
    }

    fn check(&self) -> Result<(), Diagnostic> {
        let is_known = |c: char| c.is_ascii_alphanumeric() || "_-./:@".contains(c);
        // systemd-sysctl also accepts a leading `-`, and paths. Policy knows one name for each
        // parameter.
        let is_part =
            |part: &str| part.starts_with(|first: char| first != '/') && part.chars().all(is_known);
        let is_name = |name: &String| {
            let is_top =
                |(top, _): (&str, &str)| top.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
            name.len() <= 255
                && name.split_once('.').is_some_and(is_top)
                && name.split('.').all(is_part)
        };
        let is_value = |value: &String| *value == single_spaced(value) && value.len() <= 4_096;
        match self.0.iter().find(|(name, value)| !is_name(name) || !is_value(value)) {
            Some(_) => Err(Diagnostic::at("values", "`values` has an invalid name or value").hint(
                "write names as `sysctl -a` prints them, such as `\"net.ipv4.ip_forward\" = 1`",
            )),
            None if self.0.is_empty() => Err(Diagnostic::at("values", "`values` is empty")),
            None => Ok(()),
        }
    }
}

impl AttributeType for Values {
    fn attribute_type() -> Type {
        Value::attribute_type()
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let refusal = || {
            Diagnostic::at(
                attribute,
                format!("`{attribute}` must be an object with texts and numbers"),
            )
        };
        let Value::Object(members) = value else { return Err(refusal()) };
        let text = |value: Value| match value {
            Value::String(text) => Some(single_spaced(&text)),
            Value::Number(number) => Some(number.to_string()),
            Value::Bool(is_on) => Some(u8::from(is_on).to_string()),
            _ => None,
        };
        let values = members.into_iter().map(|(name, value)| Some((name, text(value)?)));
        let values = Self(values.collect::<Option<_>>().ok_or_else(refusal)?);
        values.check()?;
        Ok(values)
    }
}

fn single_spaced(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Desired state of the parameters.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, runtime_sdk::Attributes)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// Name of the file in `/etc/sysctl.d`, without `.conf`. The system reads the files in the
    /// order of their names.
    #[attribute(identity, exported)]
    pub name: FileName,
    /// Values by name, such as `{ "net.ipv4.ip_forward" = 1 }`.
    #[attribute(identity)]
    pub values: Values,
    /// `absent` removes the parameters from the file, and the file if it is then empty. The running kernel keeps its values.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
    /// If false, only the file is written, for the next boot.
    #[attribute(default = true)]
    pub live: bool,
}

impl Desired {
    /// Returns the new `text` of the file, or `None` if nothing is left. Only the lines of parameters change that this
    /// or the `last` declaration has.
    fn edit(&self, text: &str, last: Option<&Self>) -> Option<String> {
        let mut lines = Lines::of(text);
        let is_present = self.ensure == Presence::Present;
        let is_dropped = |name: &String| {
            if self.values.0.contains_key(name) {
                !is_present
            } else {
                last.is_some_and(|last| {
                    last.name == self.name
                        && last.ensure == Presence::Present
                        && last.values.0.contains_key(name)
                })
            }
        };
        lines.list.retain(|line| !parameter(line).is_some_and(|(name, _)| is_dropped(&name)));
        // A new line that resets other parameters goes before them.
        let mut top = 0;
        for (name, value) in is_present.then(|| self.values.in_order()).into_iter().flatten() {
            let new = format!("{name} = {value}");
            let mut is_found = false;
            for line in &mut lines.list {
                if let Some((_, old)) = parameter(line).filter(|(other, _)| other == name) {
                    is_found = true;
                    if old != *value {
                        line.clone_from(&new);
                    }
                }
            }
            match (is_found, resets_others(name)) {
                (true, _) => {}
                (false, true) => {
                    lines.list.insert(top, new);
                    top += 1;
                }
                (false, false) => lines.list.push(new),
            }
        }
        Some(lines.text(text)).filter(|text| !text.trim().is_empty())
    }

    /// Returns the parameters to compare with the running kernel.
    fn live_parameters(&self) -> impl Iterator<Item = (&String, &String)> {
        self.values.in_order().filter(|_| self.live && self.ensure == Presence::Present)
    }
}

/// Returns the name and the value in a line. In a name whose first separator is `/`, dots and slashes change places.
fn parameter(line: &str) -> Option<(String, String)> {
    let (name, value) = line.split_once('=')?;
    let name = name.trim().trim_start_matches('-');
    let name = match name.matches(['.', '/']).next()? {
        "/" => name.split('/').map(|part| part.replace('.', "/")).collect::<Vec<_>>().join("."),
        _ => name.to_owned(),
    };
    Some((name, single_spaced(value)))
}

fn path(FileName(name): &FileName) -> String {
    format!("/etc/sysctl.d/{name}.conf")
}

/// The system takes each name from the first directory that has it.
fn warn_of_hidden_file(FileName(name): &FileName) -> NodeResult<()> {
    let packaged = format!("/usr/lib/sysctl.d/{name}.conf");
    if text_file::observe(&packaged)?.is_some() {
        runtime_sdk::log::warning(&format!(
            "the new file hides all values of `{packaged}`; to keep them, choose another `name`"
        ));
    }
    Ok(())
}

/// Returns the footprint. A removal leaves the parameters to others.
fn footprint(name: &FileName, values: &Values, ensure: Presence) -> Footprint {
    let parameters =
        values.0.keys().filter(|_| ensure == Presence::Present).map(|name| Effect::parameter(name));
    let others = if ensure == Presence::Present {
        Reader::of(&path(name)).map(|reader| reader.effects(&path(name)))
    } else {
        None
    };
    parameters
        .chain(others.into_iter().flatten())
        .fold(OwnedFile::footprint([&path(name)]), Footprint::effect)
}

/// Returns true for a parameter whose change sets others back to their defaults.
fn resets_others(name: &str) -> bool {
    matches!(
        name,
        "net.ipv4.ip_forward" | "net.ipv4.conf.all.forwarding" | "net.ipv6.conf.all.forwarding"
    )
}

/// Returns the module that adds a parameter, for those modules that usually load after the boot has set the parameters.
fn late_module(name: &str) -> Option<&'static str> {
    let modules = [
        ("net.netfilter.nf_conntrack", "nf_conntrack"),
        ("net.nf_conntrack", "nf_conntrack"),
        ("net.bridge.", "br_netfilter"),
    ];
    modules.into_iter().find(|(prefix, _)| name.starts_with(prefix)).map(|(_, module)| module)
}

/// Returns true for a parameter that starts an action, and has no value to read.
fn is_action(name: &str) -> bool {
    name.ends_with(".route.flush") || matches!(name, "vm.drop_caches" | "vm.compact_memory")
}

/// Returns true if the kernel prints the declared value as `found`. It converts hexadecimal
/// numbers, and joins ranges.
fn is_in_force(declared: &str, found: &str) -> bool {
    let number = |word: &str| {
        word.strip_prefix("0x")
            .map_or_else(|| word.parse().ok(), |digits| i128::from_str_radix(digits, 16).ok())
    };
    let numbers = |text: &str| text.split(' ').map(number).collect::<Option<Vec<_>>>();
    let range = |item: &str| {
        let (first, last) = item.split_once('-').unwrap_or((item, item));
        Some(first.trim().parse::<u16>().ok()?..=last.trim().parse().ok()?)
    };
    let ports = |text: &str| {
        Some(
            text.split(',')
                .map(range)
                .collect::<Option<Vec<_>>>()?
                .into_iter()
                .flatten()
                .collect::<BTreeSet<_>>(),
        )
    };
    declared == found
        || numbers(declared).is_some_and(|declared| numbers(found) == Some(declared))
        || (declared.contains(',')
            && ports(declared).is_some_and(|declared| ports(found) == Some(declared)))
}

impl Definition for Sysctl {
    const TYPE: &'static str = "sysctl";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "Kernel parameters, in the running kernel and after a reboot.";

    type Attributes = Desired;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        vec![
            Capability::new("files", "read", "/**", "to find the values for the next boot"),
            Capability::new(
                "files",
                "write",
                "/etc/sysctl.d/*",
                "to write the values for the next boot",
            ),
            Capability::new("kernel", "read", "*", "to compare declared parameters"),
            Capability::new("kernel", "write", "*", "to set declared parameters"),
        ]
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        Ok(footprint(
            &Desired::name(parameters)?,
            &Desired::values(parameters)?,
            Desired::ensure(parameters)?,
        ))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        Compiled::from_attributes::<Self>(parameters)
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        desired.name.check("name")?;
        desired.values.check()?;
        let semantics =
            Semantics::new(footprint(&desired.name, &desired.values, desired.ensure), TIMEOUT);
        let capabilities = ["files.read", "files.write", "kernel.read", "kernel.write"];
        Ok(capabilities.into_iter().fold(semantics, Semantics::capability))
    }
}

/// State on the node.
#[derive(Debug, Clone, Serialize)]
pub struct State {
    files: Vec<FoundFile>,
    /// The file as it must be.
    #[serde(skip)]
    declared: [OwnedFile; 1],
    /// Values in the running kernel. `None` if it has no such parameter.
    live: BTreeMap<String, Option<String>>,
    /// Reason why a value would not be in force after the next boot.
    #[serde(skip)]
    overridden: Option<String>,
}

impl StateType for Sysctl {
    type State = State;

    fn read(desired: &Desired, context: &Context) -> NodeResult<State> {
        let path = path(&desired.name);
        let found = text_file::observe(&path)?;
        match &found {
            Some(found) if found.kind == Kind::Symlink => {
                let error = Diagnostic::at("name", format!("`{path}` is a symbolic link"));
                return Err(unchanged(error.hint("choose another `name`, such as `99-zz-local`")));
            }
            None if desired.ensure == Presence::Present => warn_of_hidden_file(&desired.name)?,
            _ => {}
        }

        let mode = found.map_or(0o644, |found| found.mode);
        let text =
            TextFile { path: &path, create: true, validate: None }.read()?.unwrap_or_default();
        let text = desired.edit(&text, context.last_desired().as_ref());
        let declared = [OwnedFile {
            mode,
            ..OwnedFile::new(&path, "values", text.as_deref().map(text_file::content))
        }];
        let files = owned_files::read(&declared)?;
        let mut live = BTreeMap::new();
        for (name, declared) in desired.live_parameters().filter(|(name, _)| !is_action(name)) {
            let value = match kernel::read_parameter(name) {
                // Another root than `/` has no kernel of its own.
                Err(HostError::Unsupported(_)) => break,
                value => value.before_change(&format!("read the parameter `{name}`"))?,
            };
            let value = value.map(|value| single_spaced(&value));
            live.insert(
                name.clone(),
                value.map(
                    |value| if is_in_force(declared, &value) { declared.clone() } else { value },
                ),
            );
        }
        let overridden = match (Reader::of(&path), text, desired.ensure) {
            (Some(reader), Some(text), Presence::Present) => reader.overridden(
                &path,
                &text,
                &|line| desired.values.0.contains_key(&line.name),
                read_text,
            )?,
            _ => None,
        };
        Ok(State { files, declared, live, overridden })
    }

    fn expected_changes(desired: &Desired, state: &State) -> NodeResult<Vec<Change>> {
        let mut changes = owned_files::changes(&state.declared, &state.files)?;
        for (name, value) in desired.live_parameters() {
            if let Some(found) = state.live.get(name).filter(|found| found.as_ref() != Some(value))
            {
                let before = found.clone().map(Value::from);
                let after = Some(value.as_str().into());
                changes.push(Change::new(
                    &format!("values.{name}"),
                    before,
                    after,
                    "the running kernel has another value",
                )?);
            }
        }
        if let Some(reason) = &state.overridden {
            changes.push(Change::new("values", None, None, reason)?);
        }
        Ok(changes)
    }

    fn obstacle(_desired: &Desired, state: &State) -> Option<String> {
        let missing = state.live.iter().find(|(_, value)| value.is_none());
        missing
            .map(|(name, _)| {
                format!("the kernel has no parameter `{name}`; its module may not be loaded")
            })
            .or_else(|| state.overridden.clone())
    }

    fn action(desired: &Desired, state: &State) -> Action {
        owned_files::action(desired.ensure, &state.files)
    }

    fn apply(desired: &Desired, state: &State, _context: &Context) -> NodeResult<Outcome> {
        let mut progress = Progress::new();
        let differs = |(name, value): &(&String, &String)| {
            state.live.get(*name).is_some_and(|found| found.as_ref() != Some(value))
        };
        for module in desired
            .live_parameters()
            .filter(differs)
            .filter_map(|(name, _)| late_module(name))
            .collect::<BTreeSet<_>>()
        {
            runtime_sdk::log::warning(&format!(
                "the values of `{module}` last beyond a reboot only if the manifest has a `kernel_module` with that name"
            ));
        }
        let is_reset =
            desired.live_parameters().filter(differs).any(|(name, _)| resets_others(name));
        for (name, value) in desired.live_parameters().filter(|parameter| {
            differs(parameter)
                || (is_reset
                    && parameter.0.starts_with("net.")
                    && state.live.contains_key(parameter.0))
        }) {
            progress.whole(
                &format!("set the parameter `{name}`"),
                kernel::set_parameter(name, value),
            )?;
        }
        for (name, value) in desired.live_parameters().filter(|(name, _)| is_action(name)) {
            match kernel::set_parameter(name, value) {
                Err(HostError::Unsupported(_)) => {}
                result => progress.whole(&format!("set the parameter `{name}`"), result)?,
            }
        }
        // The file comes last, so that a value which the kernel refuses does not stay in it.
        owned_files::apply(&state.declared, &state.files, &mut progress)?;
        Ok(Outcome::changed())
    }

    fn recover(
        desired: &Desired,
        operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        owned_files::recover([&path(&desired.name)], operation)
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};
    use serde_json::json;

    use super::*;

    fn sysctl(values: Value) -> Declaration {
        Declaration::new().set("name", "60-x").set("values", values)
    }

    fn names(state: &State) -> Vec<String> {
        let desired = testing::compile::<Sysctl>(
            &sysctl(json!({ "vm.a": 1, "vm.b": " 2 \t3 " })),
            testing::any_digest,
        )
        .unwrap();
        Sysctl::expected_changes(&desired, state)
            .unwrap()
            .into_iter()
            .map(|change| change.attribute)
            .collect()
    }

    #[test]
    fn other_forms_of_a_value_are_in_force() {
        assert!(is_in_force("0x3", "3") && is_in_force("9000,8080,8081", "8080-8081,9000"));
        assert!(!is_in_force("1 2", "2 1") && !is_in_force("8080,8082", "8080-8082"));
    }

    #[test]
    fn definition_functions_agree() {
        testing::check_description::<Sysctl>();
        for declaration in [
            sysctl(json!({ "vm.a": true })),
            sysctl(json!({ "vm.a": "x" })).set("ensure", "absent").set("live", false),
        ] {
            testing::agree::<Sysctl>(&declaration);
        }
        for invalid in [json!({}), json!({ "a": 1 }), json!({ "a.b": [1] }), json!({ "a b.c": 1 })]
        {
            assert!(
                testing::compile::<Sysctl>(&sysctl(invalid.clone()), testing::any_digest).is_err(),
                "{invalid}"
            );
        }
        for name in [
            "-net.ipv4.ip_forward",
            "net/ipv4/./ip_forward",
            "net.ipv4./.ip_forward",
            "net..ipv4.ip_forward",
            ".net.a",
        ] {
            assert!(
                testing::compile::<Sysctl>(&sysctl(json!({ name: 1 })), testing::any_digest)
                    .is_err(),
                "{name}"
            );
        }
    }

    #[test]
    fn file_and_kernel_are_compared() {
        let live = |b: &str| {
            BTreeMap::from([("vm.a".into(), Some("1".into())), ("vm.b".into(), Some(b.into()))])
        };
        let file = |is_desired| vec![FoundFile { exists: true, is_desired }];
        assert_eq!(
            names(&State {
                declared: [OwnedFile::text("/a", "values", Some(String::new()))],
                files: file(true),
                live: live("2 3"),
                overridden: None
            }),
            Vec::<String>::new()
        );
        assert_eq!(
            names(&State {
                declared: [OwnedFile::text("/a", "values", Some(String::new()))],
                files: file(true),
                live: live("0"),
                overridden: None
            }),
            ["values.vm.b"]
        );
        assert_eq!(
            names(&State {
                declared: [OwnedFile::text("/a", "values", Some(String::new()))],
                files: file(false),
                live: BTreeMap::new(),
                overridden: None
            }),
            ["values"]
        );
    }
}
