//! Resource type `cron`: a job in a file of its own in `/etc/cron.d`.

mod schedule;

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::civil::DateTime;
use runtime_sdk::node::unchanged;
use runtime_sdk::processes::is_variable_name;
use runtime_sdk::simple::shell_quoted;
use runtime_sdk::unstable::kernel;
use runtime_sdk::{
    AccountName, Action, Capability, Change, Compiled, Context, Definition, DefinitionResult,
    Diagnostic, Effect, FileName, FileText, Footprint, HostCall as _, InterruptedOperation,
    NodeResult, Outcome, Parameters, Presence, Progress, Semantics, StateType,
};
use schedule::Schedule;
use serde::{Deserialize, Serialize};
use text_files::text_file::{self, Lines, observe, read_text, reveal};
use text_files::{FoundFile, OwnedFile, owned_files};

/// Time limit of a change.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum length of a line in a crontab, in bytes.
const MAX_LINE_BYTES: usize = 990;

const CRON_DIRECTORY: &str = "/etc/cron.d";

/// The cron of busybox, as on Alpine, reads this table and no `/etc/cron.d`.
const BUSYBOX_TABLE: &str = "/etc/crontabs/root";
const DAEMON: &str = "/usr/sbin/crond";

/// Directories with the tables of `crontab -e`, on Debian and on Red Hat.
const USER_TABLES: [&str; 2] = ["/var/spool/cron/crontabs", "/var/spool/cron"];

pub struct Cron;

runtime_sdk::export_resource_type!(Cron);

/// Desired state of a job.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, runtime_sdk::Attributes)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// Name of the file in `/etc/cron.d`.
    #[attribute(identity, exported)]
    pub name: FileName,
    /// When the command runs: minute, hour, day of month, month and day of week, such as
    /// `30 2 * * *`. Or a word such as `@daily`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<Schedule>,
    /// Command line for `/bin/sh`. A `%` needs no backslash.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    /// User who runs the command. If omitted, an existing job keeps its user, and root runs a new job.
    #[attribute(role = NeededUser)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<AccountName>,
    /// Environment variables, such as `MAILTO`. cron itself sets only a short `PATH`. Each value
    /// may be sensitive: only root can then read the file. cron cannot pass on a line break, a `"`
    /// or a space at the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub environment: Option<BTreeMap<String, FileText>>,
    /// `absent` removes the file.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
}

impl Desired {
    /// Returns the job, or `None` if the file must not exist.
    fn job(&self) -> Option<&Self> {
        (self.ensure == Presence::Present).then_some(self)
    }

    fn schedule_text(&self) -> &str {
        self.schedule.as_ref().map_or("", Schedule::as_str)
    }

    fn user_name(&self) -> &str {
        self.user.as_ref().map_or("root", |user| &user.0)
    }

    /// Returns the job with the user that it has on the node, unless this or the `last` declaration names a user.
    fn with_found_user(&self, last: Option<&Self>) -> NodeResult<Self> {
        if self.user.is_some()
            || last.is_some_and(|last| last.name == self.name && last.user.is_some())
        {
            return Ok(self.clone());
        }
        let text = read_text(&path(&self.name))?.unwrap_or_default();
        let user = jobs(&text).find_map(|job| after_schedule(job).next());
        Ok(Self { user: user.map(|user| AccountName(user.to_owned())), ..self.clone() })
    }

    fn command_text(&self) -> &str {
        self.command.as_deref().unwrap_or_default()
    }

    fn check(&self) -> Result<(), Diagnostic> {
        let missing = |name| {
            Diagnostic::at(name, format!("the job needs `{name}`, or `ensure = \"absent\"`"))
        };
        self.schedule.as_ref().ok_or_else(|| missing("schedule"))?.check()?;
        self.command.as_ref().ok_or_else(|| missing("command"))?;
        if self.command_text().trim().is_empty()
            || self.command_text().contains(char::is_control)
            || self.line().len() > MAX_LINE_BYTES
        {
            return Err(Diagnostic::at(
                "command",
                "`command` is empty, has several lines, or is too long for cron",
            )
            .hint("put a long command into a script"));
        }
        if self.command_text().contains("\\%") {
            return Err(Diagnostic::at(
                "command",
                "`command` has `\\%`, which cron cannot pass on",
            )
            .hint("write `%` without a backslash"));
        }
        let is_value = |value: &str| {
            !value.contains(char::is_control)
                && !value.contains('"')
                && !value.ends_with(' ')
                && !(value.starts_with('\'') && value.ends_with('\''))
                && value.len() < MAX_LINE_BYTES
        };
        if self
            .environment
            .iter()
            .flatten()
            .all(|(name, value)| is_variable_name(name) && is_value(value.as_str()))
        {
            return Ok(());
        }
        Err(Diagnostic::at(
            "environment",
            "`environment` has an invalid name, or a value with a line break, a `\"`, a space at its end or `'` at both ends",
        ))
    }

    /// Returns the line of the command. cron ends the command at a `%` without a backslash.
    fn line(&self) -> String {
        format!(
            "{} {} {}\n",
            self.schedule_text(),
            self.user_name(),
            self.command_text().trim().replace('%', "\\%")
        )
    }

    fn text(&self) -> String {
        let variables = self
            .environment
            .iter()
            .flatten()
            .map(|(name, value)| format!("{name}=\"{}\"\n", value.as_str()));
        variables.chain([self.line()]).collect()
    }

    /// Returns the line for root's table of busybox, which has neither users nor variables.
    fn busybox_line(&self) -> String {
        let variables = self.environment.iter().flatten();
        let variables = variables
            .map(|(name, value)| format!("export {name}={}; ", shell_quoted(value.as_str())));
        let command: String = variables.chain([self.command_text().trim().to_owned()]).collect();
        match self.user_name() {
            "root" => format!("{} {command}", self.schedule_text()),
            user => {
                format!(
                    "{} su -s /bin/sh -c {} {user}",
                    self.schedule_text(),
                    shell_quoted(&format!("cd; {command}"))
                )
            }
        }
    }

    /// Warns if the user's own table has the same command, or a job of Ansible with the same name.
    fn warn_of_copy(&self) {
        let marker = format!("#Ansible: {}", self.name.0);
        let has_own_command = |job: &str| {
            self.command.as_ref().is_some_and(|command| job.trim_end().ends_with(command.trim()))
        };
        for path in USER_TABLES.map(|directory| format!("{directory}/{}", self.user_name())) {
            let table = read_text(&path).ok().flatten().unwrap_or_default();
            let marked =
                table.lines().skip_while(|line| *line != marker).nth(1).unwrap_or_default();
            if jobs(&table).any(|job| job == marked || has_own_command(job)) {
                runtime_sdk::log::warning(&format!(
                    "`{path}` has the same job, so it {}; remove it there with a `line` that is absent",
                    if self.job().is_some() { "runs twice" } else { "still runs" }
                ));
            }
        }
    }

    /// Fails if `text` has a job that is not this one. A file that the `last` run has managed has this job, even after an edit.
    fn refuse_other_jobs(&self, text: &str, last: Option<&Self>) -> NodeResult<()> {
        let command = self.command_text().trim().replace('%', "\\%");
        let has_own_command =
            |job: &str| after_schedule(job).skip(1).eq(command.split_whitespace());
        let message = format!("`{}` has another job, which would be lost", path(&self.name));
        let hint = "choose another name; to take over a file with one job, apply once with the command of that job";
        match jobs(text).collect::<Vec<_>>()[..] {
            [] => Ok(()),
            [job] if last.is_some() || self.command.is_none() || has_own_command(job) => Ok(()),
            _ => Err(unchanged(Diagnostic::at("name", message).hint(hint))),
        }
    }

    /// Returns the comments of `text`, and the variables that neither this nor the `last` declaration has.
    fn foreign_lines(&self, text: &str, last: Option<&Self>) -> String {
        let is_declared = |name: &str| {
            [self]
                .into_iter()
                .chain(last)
                .flat_map(|job| &job.environment)
                .any(|variables| variables.contains_key(name.trim()))
        };
        let is_own = |line: &str| {
            jobs(line).next().is_some()
                || line.split_once('=').is_some_and(|(name, _)| is_declared(name))
        };
        text.lines().filter(|line| !is_own(line)).flat_map(|line| [line, "\n"]).collect()
    }

    fn file(&self, last: Option<&Self>) -> NodeResult<[OwnedFile; 1]> {
        let revealed = reveal(self)?;
        let job = revealed.as_ref().unwrap_or(self).job();
        job.map(Desired::check).transpose().map_err(unchanged)?;
        if let Some(table) = busybox_table()? {
            if revealed.is_some() && job.is_some() {
                let message = "the cron of busybox would write a sensitive variable to its log";
                return Err(unchanged(
                    Diagnostic::at("environment", message).hint("read it from a file"),
                ));
            }
            let mut lines = Lines::of(&table);
            let markers = ["BEGIN", "END"].map(|word| format!("# {word} cron {}", self.name.0));
            let line = job.map(Desired::busybox_line);
            lines.replace_block([&markers[0], &markers[1]], line.as_deref()).map_err(unchanged)?;
            let content = Some(text_file::content(&lines.text(&table)));
            return Ok([OwnedFile {
                mode: 0o600,
                ..OwnedFile::new(BUSYBOX_TABLE, "command", content)
            }]);
        }
        let path = path(&self.name);
        let last = last.filter(|last| last.name == self.name).and_then(Self::job);
        let text = read_text(&path)?.unwrap_or_default();
        self.refuse_other_jobs(&text, last)?;
        // A variable holds only for the jobs below it.
        let above_job = text.split_inclusive('\n').take_while(|line| jobs(line).next().is_none());
        let (above, below) = text.split_at(above_job.map(str::len).sum());
        let [above, below] = [above, below].map(|lines| self.foreign_lines(lines, last));

        let mode = match observe(&path)? {
            _ if revealed.is_some() => 0o600,
            // Somebody else's variable may be a password.
            Some(found) if !above.is_empty() || !below.is_empty() => found.mode & 0o644,
            _ => 0o644,
        };
        Ok([OwnedFile {
            mode,
            ..OwnedFile::new(
                path,
                "command",
                job.map(|job| text_file::content(&(above + &job.text() + &below))),
            )
        }])
    }
}

fn path(FileName(name): &FileName) -> String {
    format!("/etc/cron.d/{name}")
}

fn footprint(name: &FileName) -> Footprint {
    let reads = [CRON_DIRECTORY, DAEMON, "/var/spool/cron/**"].map(Effect::read_path);
    let block = Effect::edit_path(BUSYBOX_TABLE, format!("block cron {}", name.0));
    reads.into_iter().chain([block]).fold(OwnedFile::footprint([&path(name)]), Footprint::effect)
}

/// Returns the text of root's table, if the node's cron is that of busybox.
fn busybox_table() -> NodeResult<Option<String>> {
    let target = observe(DAEMON)?.and_then(|daemon| daemon.target);
    let is_busybox = target.is_some_and(|target| target.ends_with(b"busybox"));
    is_busybox.then(|| Ok(read_text(BUSYBOX_TABLE)?.unwrap_or_default())).transpose()
}

/// Returns the lines of a table that start with a schedule.
fn jobs(table: &str) -> impl Iterator<Item = &str> {
    let is_schedule = |first: char| first.is_ascii_digit() || matches!(first, '*' | '@');
    table.lines().filter(move |line| line.trim_start().starts_with(is_schedule))
}

/// Returns the user of a job, and then the words of its command.
fn after_schedule(job: &str) -> impl Iterator<Item = &str> {
    job.split_whitespace().skip(if job.trim_start().starts_with('@') { 1 } else { 5 })
}

impl Definition for Cron {
    const TYPE: &'static str = "cron";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "A command that cron runs on a schedule.";

    type Attributes = Desired;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        vec![
            Capability::new("files", "read", CRON_DIRECTORY, "to find files that cron ignores"),
            Capability::new("files", "read", "/etc/cron.d/*", "to compare declared jobs"),
            Capability::new("files", "write", "/etc/cron.d/*", "to write declared jobs"),
            Capability::new("files", "read", DAEMON, "to recognise the cron of busybox"),
            Capability::new("files", "read", BUSYBOX_TABLE, "to compare jobs of busybox"),
            Capability::new("files", "write", BUSYBOX_TABLE, "to write jobs for busybox"),
            Capability::new(
                "files",
                "read",
                "/var/spool/cron/**",
                "to find a job that would run twice",
            ),
            Capability::new(
                "accounts",
                "read",
                "*",
                "to find missing users, whose jobs cron ignores",
            ),
        ]
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        Ok(footprint(&Desired::name(parameters)?))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        Compiled::from_attributes::<Self>(parameters)
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        desired.name.check("name")?;
        if !desired.user.iter().all(AccountName::is_valid) {
            return Err(AccountName::refusal("user").into());
        }
        desired.schedule.iter().try_for_each(Schedule::check)?;
        desired.job().into_iter().try_for_each(Desired::check)?;
        let semantics = Semantics::new(footprint(&desired.name), TIMEOUT);
        Ok(semantics
            .capability("files.read")
            .capability("files.write")
            .capability("files.secrets")
            .capability("accounts.read"))
    }
}

/// State on the node.
#[derive(Debug, Clone, Serialize)]
pub struct State {
    files: Vec<FoundFile>,
    /// The file as it must be.
    #[serde(skip)]
    declared: [OwnedFile; 1],
    /// True if the table of busybox lacks the job.
    #[serde(skip)]
    is_new: bool,
    /// Reason why cron ignores the file.
    #[serde(skip)]
    ignored: Option<String>,
    #[serde(skip)]
    now: Option<DateTime>,
    #[serde(skip)]
    obstacle: Option<String>,
}

/// Returns a message if the file has another owner than its directory, which belongs to root on a
/// running system.
fn owner_mismatch(path: &str) -> NodeResult<Option<String>> {
    let owners = observe(path)?
        .zip(observe(CRON_DIRECTORY)?)
        .map(|(file, directory)| (file.owner, directory.owner));
    let owner = owners.filter(|(own, usual)| own != usual && *own != 0);
    Ok(owner.map(|(owner, _)| {
        format!("cron ignores `{path}`, because it belongs to the user {owner}; remove it")
    }))
}

impl StateType for Cron {
    type State = State;

    fn read(desired: &Desired, context: &Context) -> NodeResult<State> {
        let last = context.last_desired();
        let desired = &desired.with_found_user(last.as_ref())?;
        let user = desired.job().and_then(|job| job.user.as_ref());
        let obstacle = user.map(AccountName::obstacle).transpose()?.flatten();
        let declared = desired.file(last.as_ref())?;
        let files = owned_files::read(&declared)?;
        if !files[0].is_desired || desired.job().is_none() {
            desired.warn_of_copy();
        }
        let ignored =
            if desired.job().is_some() { owner_mismatch(&path(&desired.name))? } else { None };
        // Only a change shows the next run. A check that reads the time cannot be traced.
        let has_changes = !owned_files::changes(&declared, &files)?.is_empty();
        let now =
            has_changes.then(kernel::local_time).transpose().before_change("read the time")?;
        let marker = format!("# BEGIN cron {}", desired.name.0);
        let is_new =
            busybox_table()?.is_some_and(|table| !table.lines().any(|line| line == marker));
        Ok(State {
            is_new,
            files,
            declared,
            now: now.and_then(|now| now.parse().ok()),
            obstacle: obstacle.or_else(|| ignored.clone()),
            ignored,
        })
    }

    fn expected_changes(desired: &Desired, state: &State) -> NodeResult<Vec<Change>> {
        let mut changes = owned_files::changes(&state.declared, &state.files)?;
        if let (false, Some(schedule), Some(now)) =
            (changes.is_empty(), desired.job().and(desired.schedule.as_ref()), state.now)
        {
            let next = schedule.next(now).map_or_else(
                || "at the next boot".to_owned(),
                |next| next.strftime("%F %R").to_string(),
            );
            changes.push(Change::new(
                "next_run",
                None,
                Some(next.into()),
                "when cron runs the command",
            )?);
        }
        if let Some(reason) = &state.ignored {
            changes.push(Change::new("name", None, None, reason)?);
        }
        Ok(changes)
    }

    fn obstacle(_desired: &Desired, state: &State) -> Option<String> {
        state.obstacle.clone()
    }

    fn action(desired: &Desired, state: &State) -> Action {
        owned_files::action(desired.ensure, if state.is_new { &[] } else { &state.files })
    }

    fn apply(_desired: &Desired, state: &State, _context: &Context) -> NodeResult<Outcome> {
        owned_files::apply(&state.declared, &state.files, &mut Progress::new())?;
        Ok(Outcome::changed())
    }

    fn recover(
        desired: &Desired,
        operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        let path =
            if busybox_table()?.is_some() { BUSYBOX_TABLE.to_owned() } else { path(&desired.name) };
        owned_files::recover([&path], operation)
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};
    use serde_json::json;

    use super::*;

    fn backup() -> Declaration {
        Declaration::new()
            .set("name", "backup")
            .set("schedule", "30  2 * * *")
            .set("command", "/usr/bin/backup +%F")
    }

    #[test]
    fn definition_functions_agree() {
        testing::check_description::<Cron>();
        let absent = Declaration::new().set("name", "backup").set("ensure", "absent");
        for declaration in [
            backup(),
            backup().set("user", "web").set("environment", json!({ "MAILTO": "" })),
            absent,
        ] {
            testing::agree::<Cron>(&declaration);
        }
        let invalid = [
            backup().set("command", "a\nb"),
            backup().set("command", " "),
            backup().set("command", "date +\\%Y"),
            backup().set("command", "a".repeat(1_000)),
            backup().set("schedule", "daily"),
            backup().set("environment", json!({ "A-B": "x" })),
            backup().set("environment", json!({ "A": "\"" })),
            backup().set("environment", json!({ "A": "a " })),
            Declaration::new().set("name", "backup"),
        ];
        for declaration in invalid {
            assert!(testing::compile::<Cron>(&declaration, testing::any_digest).is_err());
        }
    }

    #[test]
    fn file_has_variables_and_escaped_command() {
        let declaration = backup().set("environment", json!({ "MAILTO": "ops@example.org" }));
        let job = testing::compile::<Cron>(&declaration, testing::any_digest).unwrap();
        assert_eq!(
            job.text(),
            "MAILTO=\"ops@example.org\"\n30 2 * * * root /usr/bin/backup +\\%F\n"
        );
    }
}
