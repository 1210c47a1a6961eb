//! The summary of a plan for its reviewer. It lists only what needs an eye, and reads no text of a message.

use std::collections::BTreeMap;

use host_access::terminal::{line, shortened};
use runtime_model::report::{Action, Outcome, Report, ResourceReport, RunMode};
use runtime_model::review::{CommandPurpose, ImpactKind, ReportedCommand};

use super::palette::paint;
use super::text::ReportStyle;
use super::{changes, commands, resource, roles};

/// Maximum number of items of one topic without `-v`.
const MAX_ITEMS: usize = 30;

/// Maximum length of a command in the summary, in characters. Its entry has all of it.
const MAX_COMMAND_CHARS: usize = 120;

/// A line of the summary, in the order in which they are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    Deletes,
    Replaces,
    Stops,
    Restarts,
    GivesAccess,
    EndsAccess,
    OpensPorts,
    ClosesPorts,
    Migrates,
    Runs,
    NoUndo,
    NotShown,
    Unknown,
}

impl Topic {
    fn label(self) -> &'static str {
        match self {
            Self::Deletes => "deletes:",
            Self::Replaces => "replaces:",
            Self::Stops => "stops:",
            Self::Restarts => "restarts:",
            Self::GivesAccess => "gives access:",
            Self::EndsAccess => "ends access:",
            Self::OpensPorts => "opens ports:",
            Self::ClosesPorts => "closes ports:",
            Self::Migrates => "migrates:",
            Self::Runs => "runs:",
            Self::NoUndo => "no undo:",
            Self::NotShown => "not shown:",
            Self::Unknown => "unknown:",
        }
    }

    fn of_impact(kind: ImpactKind) -> Self {
        match kind {
            ImpactKind::Deletes => Self::Deletes,
            ImpactKind::Restarts => Self::Restarts,
            ImpactKind::Stops => Self::Stops,
            ImpactKind::GivesAccess => Self::GivesAccess,
            ImpactKind::EndsAccess => Self::EndsAccess,
            ImpactKind::OpensPort => Self::OpensPorts,
            ImpactKind::ClosesPort => Self::ClosesPorts,
            ImpactKind::Migrates => Self::Migrates,
        }
    }
}

/// The items of a summary, each once. They are safe for a terminal.
#[derive(Debug, Default)]
pub struct Review {
    items: Vec<(Topic, String)>,
    seen: std::collections::BTreeSet<(Topic, String)>,
}

impl Review {
    /// Returns the summary of a plan. That of an apply is empty.
    pub fn of(report: &Report, view: &ReportStyle) -> Self {
        let mut review = Self::default();
        if report.mode == RunMode::Apply {
            return review;
        }

        let mut commands_of_roles = 0;
        for resource in &report.resources {
            let is_folded = !view.details && roles::is_folded(resource);
            if is_folded {
                commands_of_roles += resource.commands_for(CommandPurpose::Change).count();
            } else {
                review.add_commands(resource);
            }
            if may_change(resource) {
                review.add_change(resource, is_folded, view);
            }
        }

        match commands_of_roles {
            0 => {}
            1 => review.add(Topic::Runs, "1 command of a built-in role"),
            count => review.add(Topic::Runs, &format!("{count} commands of built-in roles")),
        }
        review
    }

    pub fn add(&mut self, topic: Topic, text: &str) {
        let item = (topic, line(text));
        if self.seen.insert(item.clone()) {
            self.items.push(item);
        }
    }

    pub fn items(&self) -> &[(Topic, String)] {
        &self.items
    }

    /// Returns the lines of the summary with its heading, or none.
    pub fn lines(&self, view: &ReportStyle) -> Vec<String> {
        let mut by_topic = BTreeMap::<Topic, Vec<&str>>::new();
        for (topic, text) in &self.items {
            by_topic.entry(*topic).or_default().push(text);
        }

        let mut lines = Vec::new();
        for (topic, mut items) in by_topic {
            let more = format!("and {} more, shown with -v", items.len().saturating_sub(MAX_ITEMS));
            // Only the summary names rights and ports, and what a foreign type may run.
            let is_in_entries = !(Topic::GivesAccess..=Topic::Runs).contains(&topic);
            if !view.details && is_in_entries && items.len() > MAX_ITEMS {
                items.truncate(MAX_ITEMS);
                items.push(&more);
            }

            let label = paint(view.palette.warning, topic.label());
            if matches!(topic, Topic::Runs | Topic::GivesAccess | Topic::EndsAccess) {
                lines.extend(items.iter().map(|item| format!("  {label} {item}")));
            } else {
                lines.push(format!("  {label} {}", items.join(", ")));
            }
        }

        if !lines.is_empty() {
            lines.insert(0, paint(view.palette.strong, "to review:"));
        }
        lines
    }

    fn add_commands(&mut self, resource: &ResourceReport) {
        let id = &resource.id;
        for command in &resource.commands {
            let place = commands::place(command);
            let text = first_line(command);
            match command.purpose {
                CommandPurpose::Change if may_change(resource) => {
                    self.add(Topic::Runs, &format!("{id} {place}: {text}"));
                    self.add(Topic::Unknown, "what the commands change");
                }
                CommandPurpose::Requested if may_change(resource) => {
                    let text = commands::text(command);
                    self.add(Topic::Runs, &format!("the type `{}` {place}: {text}", id.type_name));
                }
                CommandPurpose::Guard | CommandPurpose::HealthCheck | CommandPurpose::Later
                    if command.is_new && resource.role_arguments.is_none() =>
                {
                    let purpose = commands::purpose(command);
                    self.add(Topic::Runs, &format!("the {purpose} of {id} {place}: {text}"));
                }
                _ => {}
            }
        }
    }

    fn add_change(&mut self, resource: &ResourceReport, is_folded: bool, view: &ReportStyle) {
        let id = resource.id.to_string();
        let objects = resource::object_names(resource);
        let with_objects = format!("{id} ({objects})");
        match resource.action {
            // The removal of a command runs its undo.
            _ if objects.is_empty() => {}
            Action::Delete => self.add(Topic::Deletes, &with_objects),
            Action::Replace => self.add(Topic::Replaces, &with_objects),
            _ => {}
        }
        for impact in &resource.impacts {
            self.add(Topic::of_impact(impact.kind), &impact.subject);
        }

        if resource.irreversible.is_some() {
            let is_of_role = is_folded && !resource.commands.is_empty() && objects.is_empty();
            self.add(
                Topic::NoUndo,
                if is_of_role { "the commands of built-in roles" } else { &id },
            );
        }
        if resource.is_foreign {
            let name = &resource.id.type_name;
            self.add(Topic::Unknown, &format!("what the third-party code of `{name}` does"));
        }
        if is_folded {
            return;
        }

        if resource.is_left_to_apply() || resource.outcome == Outcome::CannotPlan {
            self.add(Topic::Unknown, &format!("the change of {id}"));
        }
        for change in &resource.changes {
            if !changes::restates_command(change, resource)
                && changes::is_shown_in_part(change, view)
            {
                let is_cut = change.diff.as_ref().is_none_or(|diff| diff.starts_with("@@"));
                let what = match &change.path {
                    Some(path) => format!("the content of {path}"),
                    None => format!("`{}` of {id}", change.attribute),
                };
                self.add(
                    Topic::NotShown,
                    &if is_cut { format!("a part of {what} (see -v)") } else { what },
                );
            }
        }
    }
}

/// An undo restores what it can of a stuck resource.
fn may_change(resource: &ResourceReport) -> bool {
    resource.is_planned()
        || resource.outcome == Outcome::CannotPlan
        || (resource.outcome == Outcome::Stuck && !resource.changes.is_empty())
}

fn first_line(command: &ReportedCommand) -> String {
    let text = commands::text(command);
    let is_whole = !text.contains('\n') && command.input.is_none();
    let first = shortened(text.lines().next().unwrap_or_default(), MAX_COMMAND_CHARS);
    if is_whole { first } else { format!("{first} ... (see its entry for the rest)") }
}
