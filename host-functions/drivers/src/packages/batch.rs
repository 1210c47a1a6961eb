//! Combines the transactions of several resources into one.
//!
//! A manager is faster with ten packages at once than with one package ten times, and it resolves
//! conflicts between them: `at` with `postfix` does not install another mail server first. Each
//! resource puts its transaction into a queue. Once no further one can join
//! ([`DeclaredPackageChanges`](super::declared::DeclaredPackageChanges)), one of them makes all
//! that are compatible.
//!
//! If they fail together before anything has changed, each half is tried. What is left runs one by
//! one, so that each resource gets its own error. Removals come last, since an installation may
//! replace what they remove.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};
use std::time::Instant;

use host_base::error::HostCallError;

use super::table::PackageTable;
use super::tools::Tools;
use super::transaction::{self, TransactionJob};
use super::{Changed, MAX_PACKAGES, PackageManager, PackageName, Transaction};

/// Requested transaction of one resource.
#[derive(Debug)]
pub struct BatchTicket {
    pub manager: PackageManager,
    pub transaction: Transaction,
    pub deadline: Instant,
    answer: Mutex<TicketOutcome>,
    /// Tickets of its batch that install packages, if it installs none.
    installations: OnceLock<Vec<Weak<BatchTicket>>>,
}

/// Result of a ticket.
#[derive(Debug, Clone, PartialEq, Eq)]
enum TicketOutcome {
    /// Not processed yet.
    Waiting,
    /// The combined transaction did not complete this one, so its owner must run it alone.
    MustRunAlone,
    /// The transaction was made and changed these packages.
    Applied(Vec<Changed>),
    /// The package manager continues after the deadline.
    StillAtWork(String),
}

impl BatchTicket {
    pub fn new(manager: PackageManager, transaction: Transaction, deadline: Instant) -> Arc<Self> {
        Arc::new(Self {
            manager,
            transaction,
            deadline,
            answer: Mutex::new(TicketOutcome::Waiting),
            installations: OnceLock::new(),
        })
    }

    /// Returns true while an installation from its batch has not ended.
    pub fn awaits_installation(&self) -> bool {
        self.installations.get().into_iter().flatten().any(|ticket| ticket.strong_count() > 0)
    }

    fn installs(&self) -> bool {
        self.transaction.changes.iter().any(|change| change.verb.installs())
    }

    /// Returns the packages that changed, or `None` if the owner must run the transaction.
    pub fn result(&self) -> Option<Result<Vec<Changed>, HostCallError>> {
        match &*self.answer.lock().unwrap_or_else(PoisonError::into_inner) {
            TicketOutcome::Applied(changed) => Some(Ok(changed.clone())),
            TicketOutcome::StillAtWork(message) => {
                Some(Err(HostCallError::StillAtWork(message.clone())))
            }
            TicketOutcome::Waiting | TicketOutcome::MustRunAlone => None,
        }
    }

    fn is_waiting(&self) -> bool {
        *self.answer.lock().unwrap_or_else(PoisonError::into_inner) == TicketOutcome::Waiting
    }

    fn answer(&self, answer: TicketOutcome) {
        *self.answer.lock().unwrap_or_else(PoisonError::into_inner) = answer;
    }

    /// Returns true if both can run in one transaction. Does not check for packages that both
    /// name.
    fn can_combine_with(&self, other: &Self) -> bool {
        let a = &self.transaction;
        let b = &other.transaction;
        self.manager == other.manager
            && a.release == b.release
            && (a.configuration_files, a.change_held, a.recommends, a.start_services)
                == (b.configuration_files, b.change_held, b.recommends, b.start_services)
    }

    fn names(&self) -> impl Iterator<Item = &PackageName> {
        self.transaction.changes.iter().map(|change| &change.subject)
    }

    /// Returns true if all requested changes are in place.
    fn is_done(&self, before: &PackageTable, after: &PackageTable) -> bool {
        let is_unmarked =
            |subject| after.find(self.manager, subject).is_some_and(|package| package.automatic);
        self.transaction.changes.iter().all(|change| {
            transaction::is_done(self.manager, change, before, after)
                && !(change.verb.installs() && is_unmarked(&change.subject))
        })
    }

    /// Returns the changes of packages that this ticket names. With `dependencies`, also those of
    /// packages that no ticket names.
    fn own_changes(&self, changed: &[Changed], dependencies: bool) -> Vec<Changed> {
        let is_named = |changed: &Changed| self.names().any(|subject| subject.name == changed.name);
        let own = changed
            .iter()
            .filter(|changed| is_named(changed) || (dependencies && !changed.requested));
        own.map(|changed| Changed { requested: is_named(changed), ..changed.clone() }).collect()
    }
}

/// Tickets that wait for the running transaction.
#[derive(Debug, Default)]
pub(super) struct TicketQueue(Mutex<Vec<Arc<BatchTicket>>>);

impl TicketQueue {
    /// Adds a ticket.
    pub fn join(&self, ticket: &Arc<BatchTicket>) {
        self.with_waiting_tickets(|waiting| waiting.push(Arc::clone(ticket)));
    }

    /// Removes a ticket. Returns false if another resource has already taken it.
    pub fn leave(&self, ticket: &Arc<BatchTicket>) -> bool {
        self.with_waiting_tickets(|waiting| {
            let before = waiting.len();
            waiting.retain(|other| !Arc::ptr_eq(other, ticket));
            waiting.len() != before
        })
    }

    /// Removes a ticket and all others that can run with it. Returns them in order of arrival, the
    /// given ticket first.
    pub(super) fn take_batch(&self, ticket: &Arc<BatchTicket>) -> Vec<Arc<BatchTicket>> {
        let _ = self.leave(ticket);
        if !ticket.is_waiting() {
            return vec![Arc::clone(ticket)];
        }
        self.with_waiting_tickets(|waiting| {
            let mut taken = vec![Arc::clone(ticket)];
            let mut named: BTreeSet<String> =
                ticket.names().map(|subject| subject.name.clone()).collect();
            let mut count = ticket.transaction.changes.len();
            waiting.retain(|other| {
                let more = other.transaction.changes.len();
                let fits = ticket.can_combine_with(other)
                    && count + more <= MAX_PACKAGES
                    && other.names().all(|subject| !named.contains(&subject.name));
                if fits {
                    count += more;
                    named.extend(other.names().map(|subject| subject.name.clone()));
                    taken.push(Arc::clone(other));
                }
                !fits
            });
            taken
        })
    }

    pub(super) fn with_waiting_tickets<T>(
        &self,
        act: impl FnOnce(&mut Vec<Arc<BatchTicket>>) -> T,
    ) -> T {
        act(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Runs all tickets in one transaction and sets the answer of each. A ticket that fails must be
/// run alone by its owner. Returns true if the manager has started to make changes, even if it
/// failed later.
///
/// The deadline of `tools` must be the earliest of all tickets.
pub fn run(tools: &dyn Tools, group: &[Arc<BatchTicket>]) -> bool {
    for ticket in group.iter().filter(|ticket| !ticket.installs()) {
        ticket.installations.get_or_init(|| {
            group.iter().filter(|other| other.installs()).map(Arc::downgrade).collect()
        });
    }
    let begun = Cell::new(false);
    let answers = if group.len() > 1 { run_combined(tools, group, &begun) } else { Ok(Vec::new()) };
    if group.len() > 2
        && !begun.get()
        && !matches!(answers, Ok(_) | Err(HostCallError::Deadline | HostCallError::Busy(_)))
    {
        let (first, second) = group.split_at(group.len() / 2);
        // Both must run.
        return run(tools, first) | run(tools, second);
    }
    for (at, ticket) in group.iter().enumerate() {
        ticket.answer(match &answers {
            Ok(answers) => answers
                .get(at)
                .cloned()
                .flatten()
                .map_or(TicketOutcome::MustRunAlone, TicketOutcome::Applied),
            Err(HostCallError::StillAtWork(message)) => TicketOutcome::StillAtWork(message.clone()),
            Err(_) => TicketOutcome::MustRunAlone,
        });
    }
    begun.get()
}

/// Returns the changes of each ticket, or `None` for a ticket whose changes are not in place.
fn run_combined(
    tools: &dyn Tools,
    group: &[Arc<BatchTicket>],
    begun: &Cell<bool>,
) -> Result<Vec<Option<Vec<Changed>>>, HostCallError> {
    let first = group
        .first()
        .ok_or_else(|| HostCallError::Other("the batch has no transactions".into()))?;
    let changes =
        group.iter().flat_map(|ticket| ticket.transaction.changes.iter().cloned()).collect();
    let transaction = Transaction { changes, ..first.transaction.clone() };
    let before = first.manager.driver().read(tools)?;
    let work =
        TransactionJob { manager: first.manager, transaction: &transaction, file: None, begun };
    // An extra change, such as a removal, needs a permission. It is unknown which resource has to
    // provide it, so this refuses all extra changes. Each ticket then runs alone.
    let all = transaction::apply(tools, &work, &mut |_| {
        Err(HostCallError::Unsupported("the batch needs an additional permission".into()))
    });
    // One report lists the dependencies, always the same.
    let with_dependencies = group.iter().min_by_key(|ticket| ticket.names().next().cloned());
    let share = |ticket: &Arc<BatchTicket>, changed: &[Changed]| {
        ticket.own_changes(
            changed,
            with_dependencies.is_some_and(|chosen| Arc::ptr_eq(chosen, ticket)),
        )
    };
    if let Ok(changed) = all {
        return Ok(group.iter().map(|ticket| Some(share(ticket, &changed))).collect());
    }
    if matches!(all, Err(HostCallError::StillAtWork(_))) || !begun.get() {
        return all.map(|_| Vec::new());
    }
    let after = first.manager.driver().read(tools)?;
    let changed = before.changes(&after, &transaction);
    Ok(group
        .iter()
        .map(|ticket| ticket.is_done(&before, &after).then(|| share(ticket, &changed)))
        .collect())
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::time::Duration;

    use super::super::tools::{ToolInvocation, ToolMode, ToolOutput};
    use super::*;
    use crate::packages::{ConfigurationFiles, Package, PackageChange, PackageState, PackageVerb};
    use host_base::tree::root::Root;

    fn change(verb: PackageVerb, name: &str, version: Option<&str>) -> PackageChange {
        let subject = PackageName { name: name.into(), architecture: None };
        PackageChange { subject, verb, version: version.map(str::to_owned) }
    }

    fn ticket(names: &[&str], change_held: bool) -> Arc<BatchTicket> {
        let changes = names.iter().map(|name| change(PackageVerb::Install, name, None)).collect();
        let configuration_files = ConfigurationFiles::Keep;
        let transaction = Transaction {
            changes,
            configuration_files,
            change_held,
            recommends: None,
            release: None,
            start_services: true,
            is_undo: false,
        };
        BatchTicket::new(PackageManager::Apt, transaction, Instant::now() + Duration::from_secs(60))
    }

    fn table(packages: &[(&str, &str, PackageState)]) -> PackageTable {
        let package = |(name, version, state): &(&str, &str, PackageState)| Package {
            name: (*name).to_owned(),
            architecture: "amd64".into(),
            version: (*version).to_owned(),
            state: *state,
            detail: None,
            held: false,
            automatic: false,
        };
        PackageTable::new(packages.iter().map(package), None)
    }

    #[test]
    fn take_with_returns_compatible_tickets() {
        let queue = TicketQueue::default();
        let [one, two, other, same] = [
            ticket(&["a"], false),
            ticket(&["b", "c"], false),
            ticket(&["d"], true),
            ticket(&["c"], false),
        ];
        for ticket in [&one, &two, &other, &same] {
            queue.join(ticket);
        }
        let names = |group: &[Arc<BatchTicket>]| {
            group
                .iter()
                .flat_map(|ticket| ticket.names().map(|subject| subject.name.clone()))
                .collect::<Vec<_>>()
                .join(" ")
        };
        assert_eq!(
            names(&queue.take_batch(&one)),
            "a b c",
            "neither another way of doing it, nor a package twice"
        );
        assert_eq!(names(&queue.take_batch(&other)), "d");
        assert!(queue.leave(&same) && !queue.leave(&same));
        assert!(!queue.leave(&one), "it was taken");
    }

    #[test]
    fn failed_ticket_runs_alone() {
        let queue = TicketQueue::default();
        let [one, two] = [ticket(&["a"], false), ticket(&["b"], false)];
        one.answer(TicketOutcome::MustRunAlone);
        queue.join(&two);
        assert_eq!(queue.take_batch(&one).len(), 1);
        assert_eq!(queue.take_batch(&two).len(), 1);
    }

    #[test]
    fn one_ticket_gets_dependencies() {
        let changed = |name: &str, requested| Changed {
            name: name.into(),
            architecture: None,
            before: None,
            after: Some("1".into()),
            requested,
        };
        let all = [changed("a", true), changed("b", true), changed("lib", false)];
        assert_eq!(
            ticket(&["a"], false).own_changes(&all, true),
            [changed("a", true), changed("lib", false)]
        );
        assert_eq!(ticket(&["b"], false).own_changes(&all, false), [changed("b", true)]);
    }

    /// apt on a node without packages. It refuses every transaction with the package `bad`.
    struct RefusingApt {
        root: Root,
        installed: RefCell<Vec<String>>,
        /// Number of packages in each transaction.
        batch_sizes: RefCell<Vec<usize>>,
    }

    impl Tools for RefusingApt {
        fn run(&self, invocation: &ToolInvocation) -> Result<ToolOutput, HostCallError> {
            let names: Vec<&String> =
                invocation.arguments.iter().skip_while(|word| *word != "--").skip(1).collect();
            let (code, lines) = match invocation.name() {
                "dpkg-query" => {
                    let line =
                        |name: &String| format!("{name}\tamd64\t1\tinstall\tok\tinstalled\n");
                    (
                        0,
                        std::iter::once(&"dpkg".to_owned())
                            .chain(self.installed.borrow().iter())
                            .map(line)
                            .collect(),
                    )
                }
                "apt-get" if names.iter().any(|name| *name == "bad") => (100, String::new()),
                "apt-get" if invocation.mode == ToolMode::Read => (
                    0,
                    names
                        .iter()
                        .map(|name| {
                            format!("Inst {name} (1 x [amd64])\nConf {name} (1 x [amd64])\n")
                        })
                        .collect(),
                ),
                "apt-get" => {
                    self.batch_sizes.borrow_mut().push(names.len());
                    self.installed.borrow_mut().extend(names.into_iter().cloned());
                    (0, String::new())
                }
                other => panic!("`{other}` is not expected"),
            };
            Ok(ToolOutput { code: Some(code), stdout: lines.into_bytes(), stderr: Vec::new() })
        }

        fn root(&self) -> &Root {
            &self.root
        }

        fn deadline(&self) -> Instant {
            Instant::now() + Duration::from_secs(10)
        }
    }

    #[test]
    fn refused_transaction_is_halved() {
        let directory = tempfile::tempdir().unwrap();
        let root = Root::open(directory.path()).unwrap();
        let tools =
            RefusingApt { root, installed: RefCell::default(), batch_sizes: RefCell::default() };
        let group = ["a", "b", "c", "bad"].map(|name| ticket(&[name], false));
        assert!(run(&tools, &group));
        assert_eq!(*tools.batch_sizes.borrow(), [2], "`a` and `b` together");
        assert_eq!(
            group.each_ref().map(|ticket| ticket.result().is_some()),
            [true, true, false, false]
        );
    }

    #[test]
    fn is_done_compares_package_tables() {
        use PackageState::{ConfigurationFiles, Installed, Partial};
        let before = table(&[("a", "1", Installed), ("r", "1", Installed)]);
        let done = |verb, name, version, after: &PackageTable| {
            transaction::is_done(PackageManager::Apt, &change(verb, name, version), &before, after)
        };
        let after = table(&[
            ("a", "1", Installed),
            ("b", "2", Installed),
            ("c", "1", Partial),
            ("r", "1", ConfigurationFiles),
        ]);
        assert!(done(PackageVerb::Install, "b", None, &after));
        assert!(done(PackageVerb::Install, "b", Some("2"), &after));
        assert!(!done(PackageVerb::Install, "b", Some("3"), &after));
        assert!(!done(PackageVerb::Install, "c", None, &after), "it broke off");
        assert!(!done(PackageVerb::Upgrade, "a", None, &after), "it is as it was");
        assert!(done(PackageVerb::Upgrade, "a", None, &table(&[("a", "2", Installed)])));
        assert!(done(PackageVerb::Remove, "r", None, &after));
        assert!(!done(PackageVerb::Purge, "r", None, &after));
        assert!(
            !done(PackageVerb::Hold, "a", None, &after)
                && done(PackageVerb::Unhold, "a", None, &after)
        );
    }
}
