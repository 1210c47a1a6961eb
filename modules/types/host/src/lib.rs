//! Resource type `host`: name, time zone, locale and known addresses of the machine.

mod desired;

use desired::{Desired, HOSTNAME_SYSCTL, HostFile, LOCALE_FILES, LOCALTIME, ZONEINFO_DIRECTORY};
use runtime_sdk::files::{Detail, Object};
use runtime_sdk::node::unchanged;
use runtime_sdk::unstable::kernel;
use runtime_sdk::{
    Action, Capability, Change, Compiled, Context, Definition, DefinitionResult, Diagnostic,
    Footprint, HostCall as _, HostError, InterruptedOperation, NodeResult, Outcome, Parameters,
    Progress, Semantics, StateType, processes,
};
use serde::Serialize;
use text_files::text_file::{UNCHANGED, observe, read_text};
use text_files::{TextFile, owned_files};

pub struct Host;

runtime_sdk::export_resource_type!(Host);

impl Definition for Host {
    const TYPE: &'static str = "host";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "Name, time zone, locale and known addresses of the machine.";

    type Attributes = Desired;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        vec![
            Capability::new("files", "read", "/etc/*", "to compare the settings of the machine"),
            Capability::new("files", "write", "/etc/*", "to change the settings of the machine"),
            Capability::new("files", "read", "/etc/default/locale", "to compare the locale"),
            Capability::new("files", "write", "/etc/default/locale", "to change the locale"),
            Capability::new(
                "files",
                "read",
                "/usr/share/zoneinfo/**",
                "to check that the time zone exists",
            ),
            Capability::new(
                "processes",
                "query",
                desired::LOCALE_PROGRAM,
                "to check that the locale exists",
            ),
            Capability::new(
                "kernel",
                "read",
                HOSTNAME_SYSCTL,
                "to compare the name of the running machine",
            ),
            Capability::new(
                "kernel",
                "write",
                HOSTNAME_SYSCTL,
                "to change the name of the running machine",
            ),
        ]
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        Ok(Self::compile(parameters)?.desired.footprint())
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        Compiled::from_attributes::<Self>(parameters)
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        desired.semantics()
    }
}

/// State on the node.
#[derive(Debug, Clone, Serialize)]
pub struct State {
    texts: Vec<Text>,
    /// True if the clock shows the declared time zone.
    timezone: bool,
    /// True if the running machine has the declared name.
    hostname: bool,
    #[serde(skip)]
    lacks_locale: bool,
}

/// A text file with a part of the state.
#[derive(Debug, Clone, Serialize)]
pub struct Text {
    part: HostFile,
    is_desired: bool,
    #[serde(skip)]
    path: &'static str,
    #[serde(skip)]
    before: String,
    #[serde(skip)]
    after: String,
}

fn text_file(path: &str) -> TextFile<'_> {
    TextFile { path, create: true, validate: None }
}

/// Returns the files with the declared parts.
fn paths(desired: &Desired) -> NodeResult<Vec<(HostFile, &'static str)>> {
    let mut paths = Vec::new();
    paths.extend(desired.hostname.as_ref().map(|_| (HostFile::Hostname, "/etc/hostname")));
    // Only Debian has this file.
    if desired.timezone.is_some() && observe("/etc/timezone")?.is_some() {
        paths.push((HostFile::Timezone, "/etc/timezone"));
    }
    if desired.locale.is_some() {
        let [new, old] = LOCALE_FILES;
        paths.push((
            HostFile::Locale,
            if observe(new)?.is_none() && read_text(old)?.is_some() { old } else { new },
        ));
    }
    paths.extend(desired.entries.as_ref().map(|_| (HostFile::Entries, "/etc/hosts")));
    Ok(paths)
}

/// Returns true if the clock shows the time zone.
fn has_timezone(zone: &str) -> NodeResult<bool> {
    let file = observe(&format!("{ZONEINFO_DIRECTORY}/{zone}"))?;
    if file.is_none_or(|file| file.kind == runtime_sdk::files::Kind::Directory) {
        let hint = "`timedatectl list-timezones` lists all; they may need the package `tzdata` or `tzdata-legacy`";
        return Err(unchanged(
            Diagnostic::at("timezone", "the node does not have this time zone").hint(hint),
        ));
    }
    let object = Object::open(LOCALTIME.as_bytes()).before_change("open the time zone")?;
    let found = object
        .observe(Detail::empty())
        .before_change("read the time zone")?
        .and_then(|found| found.target);
    Ok(found
        .is_some_and(|target| target.ends_with(format!("{ZONEINFO_DIRECTORY}/{zone}").as_bytes())))
}

/// Returns true if the C library is known not to have the locale. Programs would then fall back to
/// `C`.
fn lacks_locale(locale: &str) -> NodeResult<bool> {
    let listed = match processes::query(&desired::list_locales()) {
        Err(HostError::NotFound | HostError::Unsupported(_)) => return Ok(false),
        finished => finished.before_change("list the locales")?.stdout,
    };
    let normal = |name: &str| {
        name.split_once('.').map_or_else(
            || name.to_owned(),
            |(language, set)| format!("{language}.{}", set.replace('-', "").to_lowercase()),
        )
    };
    Ok(!String::from_utf8_lossy(&listed).lines().any(|name| normal(name) == normal(locale)))
}

fn has_hostname(name: &str) -> NodeResult<bool> {
    match kernel::read_parameter(HOSTNAME_SYSCTL) {
        // Another root than `/` has no running machine.
        Err(HostError::Unsupported(_)) => Ok(true),
        found => Ok(found.before_change("read the name of the machine")?.as_deref() == Some(name)),
    }
}

impl StateType for Host {
    type State = State;

    fn read(desired: &Desired, _context: &Context) -> NodeResult<State> {
        let text = |(part, path)| {
            let before = text_file(path).read()?.unwrap_or_default();
            let after = desired.edit(part, &before).map_err(unchanged)?;
            Ok(Text { part, is_desired: after == before, path, before, after })
        };
        if desired.locale.is_some() {
            let environment = read_text(desired::ENVIRONMENT_FILE)?.unwrap_or_default();
            desired.check_locale_override(&environment, "`/etc/environment`").map_err(unchanged)?;
        }
        Ok(State {
            texts: paths(desired)?.into_iter().map(text).collect::<NodeResult<_>>()?,
            timezone: desired.timezone.as_deref().map_or(Ok(true), has_timezone)?,
            hostname: desired.hostname.as_deref().map_or(Ok(true), has_hostname)?,
            lacks_locale: if desired.needs_installed_locale() {
                desired.locale.as_deref().map_or(Ok(false), lacks_locale)?
            } else {
                false
            },
        })
    }

    fn expected_changes(desired: &Desired, state: &State) -> NodeResult<Vec<Change>> {
        let change = |text: &Text| {
            let change =
                Change::new(text.part.attribute(), None, None, format!("`{}` differs", text.path))?;
            Ok(change.content(text.path.as_bytes(), text_files::text_file::content(&text.after)))
        };
        let texts = state.texts.iter().filter(|text| !text.is_desired).map(change);
        let zone = if state.timezone { None } else { desired.timezone.as_ref() };
        let zone = zone.map(|zone| {
            Change::new(
                "timezone",
                None,
                Some(zone.as_str().into()),
                format!("`{LOCALTIME}` differs"),
            )
        });
        let name = if state.hostname { None } else { desired.hostname.as_ref() };
        let name = name.map(|name| {
            Change::new(
                "hostname",
                None,
                Some(name.as_str().into()),
                "the running machine has another name",
            )
        });
        let locale = state
            .lacks_locale
            .then(|| Change::new("locale", None, None, "the node does not have this locale"));
        texts.chain(zone).chain(name).chain(locale).collect()
    }

    fn obstacle(_desired: &Desired, state: &State) -> Option<String> {
        state.lacks_locale.then(|| {
            "`locale -a` does not list the locale; install it, or run `locale-gen`".to_owned()
        })
    }

    fn action(_desired: &Desired, _state: &State) -> Action {
        Action::Update
    }

    fn apply(desired: &Desired, state: &State, _context: &Context) -> NodeResult<Outcome> {
        let mut progress = Progress::new();
        for text in &state.texts {
            text_file(text.path).write(
                &text.before,
                text.after.clone(),
                UNCHANGED,
                &mut progress,
            )?;
        }
        if let Some(zone) = desired.timezone.as_ref()
            && !state.timezone
        {
            let object =
                progress.harmless("open the time zone", Object::open(LOCALTIME.as_bytes()))?;
            progress.harmless("read the time zone", object.observe(Detail::empty()))?;
            let linked =
                object.make_symlink(format!("..{ZONEINFO_DIRECTORY}/{zone}").as_bytes(), UNCHANGED);
            progress.stepwise("change the time zone", linked)?;
        }
        if let Some(name) = desired.hostname.as_ref()
            && !state.hostname
        {
            progress.whole(
                "change the name of the machine",
                kernel::set_parameter(HOSTNAME_SYSCTL, name),
            )?;
        }
        Ok(Outcome::changed())
    }

    fn recover(
        desired: &Desired,
        operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        let mut paths: Vec<String> =
            paths(desired)?.into_iter().map(|(_, path)| path.to_owned()).collect();
        paths.extend(desired.timezone.as_ref().map(|_| LOCALTIME.to_owned()));
        owned_files::recover(&paths, operation)
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};
    use serde_json::json;

    use super::*;

    #[test]
    fn definition_functions_agree() {
        testing::check_description::<Host>();
        let all = Declaration::new()
            .set("hostname", "web1")
            .set("timezone", "Etc/GMT+1")
            .set("locale", "de_DE@euro");
        for declaration in [all.set("entries", json!({ "::1": ["a.b"] })), Declaration::new()] {
            testing::agree::<Host>(&declaration);
        }
        for (name, value) in [
            ("hostname", json!("a b")),
            ("hostname", json!("-a")),
            ("timezone", json!("../etc/passwd")),
            ("locale", json!("a\nb")),
            ("entries", json!({ "db1": ["10.0.0.5"] })),
            ("entries", json!({ "10.0.0.5": [] })),
        ] {
            assert!(
                testing::compile::<Host>(&Declaration::new().set(name, value), testing::any_digest)
                    .is_err(),
                "{name}"
            );
        }
    }
}
