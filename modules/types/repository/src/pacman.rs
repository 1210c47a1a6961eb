//! Repositories of pacman: a marked section of `/etc/pacman.conf`, and keys in pacman's keyring.

use runtime_sdk::node::unchanged;
use runtime_sdk::processes::Command;
use runtime_sdk::{
    Action, Asset, Change, Diagnostic, Effect, FileName, Footprint, NodeResult, Presence, Progress,
};
use text_files::TextFile;
use text_files::text_file::{Lines, UNCHANGED};

use crate::openpgp::Fingerprint;
use crate::{Desired, SpacelessText};

pub const CONFIGURATION: TextFile<'static> =
    TextFile { path: "/etc/pacman.conf", create: false, validate: None };

pub const KEY_DIRECTORY: &str = "/etc/pacman.d";

pub const PACMAN_KEY: &str = "/usr/bin/pacman-key";

pub fn key_path(name: &str) -> String {
    format!("{KEY_DIRECTORY}/{name}.asc")
}

pub fn with_effects(
    footprint: Footprint,
    FileName(name): &FileName,
    imports_key: bool,
) -> Footprint {
    let section = Effect::edit_path(CONFIGURATION.path, format!("repository {name}"));
    let footprint = footprint.effect(section).affects(CONFIGURATION.path);
    if imports_key { footprint.effect(Effect::program(PACMAN_KEY, &["run"])) } else { footprint }
}

/// Returns the commands that make pacman trust the key. The first creates a missing keyring.
pub fn trust_key_commands(desired: &Desired) -> Vec<Command> {
    let Some(fingerprints) = desired.fingerprints.as_ref() else {
        return Vec::new();
    };
    if desired.ensure != Presence::Present {
        return Vec::new();
    }
    let command = |option: &str| Command::new(PACMAN_KEY).argument(option);
    let sign = fingerprints
        .iter()
        .fold(command("--lsign-key"), |command, Fingerprint(key)| command.argument(key.as_str()));
    vec![command("--init"), command("--add").argument(key_path(&desired.name.0).as_str()), sign]
}

/// Text of `/etc/pacman.conf`, as it is and as it must be.
#[derive(Debug, Clone)]
pub struct Configuration {
    before: String,
    after: String,
}

impl Configuration {
    pub fn read(desired: &Desired) -> NodeResult<Self> {
        let missing = || {
            Diagnostic::new("`/etc/pacman.conf` does not exist")
                .hint("reinstall the package `pacman`")
        };
        let before = CONFIGURATION.read()?.ok_or_else(|| unchanged(missing()))?;
        Ok(Self { after: edit(desired, &before).map_err(unchanged)?, before })
    }

    pub fn change(&self) -> NodeResult<Option<Change>> {
        let change = Change::new("url", None, None, "`/etc/pacman.conf` differs")?;
        let content = text_files::text_file::content(&self.after);
        Ok((self.before != self.after)
            .then(|| change.content(CONFIGURATION.path.as_bytes(), content)))
    }

    pub fn action(&self, desired: &Desired) -> Action {
        match desired.ensure {
            Presence::Absent => Action::Delete,
            Presence::Present if count_sections(&self.before, &desired.name.0) == 0 => {
                Action::Create
            }
            Presence::Present => Action::Update,
        }
    }

    /// Writes the section last, so that the run after an interrupted one imports the key again.
    pub fn apply(&self, desired: &Desired, progress: &mut Progress) -> NodeResult<()> {
        trust_key_commands(desired)
            .iter()
            .try_for_each(|command| progress.run("import the key", command))?;
        CONFIGURATION.write(&self.before, self.after.clone(), UNCHANGED, progress)
    }
}

fn count_sections(text: &str, name: &str) -> usize {
    text.lines().filter(|line| line.trim() == format!("[{name}]")).count()
}

fn edit(desired: &Desired, text: &str) -> Result<String, Diagnostic> {
    let name = &desired.name.0;
    if name == "local" {
        return Err(Diagnostic::at("name", "pacman reserves the name `local`")
            .hint("use the name of the repository's database"));
    }
    let section = if desired.ensure == Presence::Present {
        desired.url.as_ref().map(|SpacelessText(url)| {
            // The digest changes the section when the key is renewed.
            let key = desired.key.as_ref().and_then(Asset::name);
            let signed = key
                .map(|digest| format!("# Key: {digest}\nSigLevel = Required DatabaseOptional\n"));
            format!("[{name}]\n{}Server = {url}", signed.unwrap_or_default())
        })
    } else {
        None
    };
    let mut lines = Lines::of(text);
    lines.replace_block(
        [&format!("# BEGIN repository {name}"), &format!("# END repository {name}")],
        section.as_deref(),
    )?;
    let edited = lines.text(text);
    if count_sections(&edited, name) > usize::from(section.is_some()) {
        let message =
            format!("`/etc/pacman.conf` has a section `[{name}]` that no run has written");
        return Err(Diagnostic::at("name", message).hint("remove that section by hand"));
    }
    Ok(edited)
}
