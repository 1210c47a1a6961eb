//! Counts how often a run starts the managers' programs, with a fake in their place.

use std::cell::{Cell, RefCell};
use std::path::Path;

use host_base::tree::root::Root;

use super::super::declared::tests::permissions;
use super::super::declared::transaction_of;
use super::super::tools::{ToolInvocation, ToolOutput};
use super::super::{PackageState, PackageVerb};
use super::*;

/// Fake programs of a Debian node with `count` packages, which all have the same version.
struct CountingTools<'c> {
    root: Root,
    count: usize,
    version: Cell<u32>,
    /// Cache to invalidate in the middle of the next read.
    interrupts: Cell<Option<&'c PackageCache>>,
    ran: RefCell<Vec<&'static str>>,
}

impl CountingTools<'_> {
    fn new(count: usize) -> Self {
        let root = Root::open(Path::new("/")).unwrap();
        Self {
            root,
            count,
            version: Cell::new(1),
            interrupts: Cell::new(None),
            ran: RefCell::default(),
        }
    }

    /// Returns how often `dpkg-query` and `apt-cache` have run.
    fn ran(&self) -> (usize, usize) {
        let times = |name: &str| self.ran.borrow().iter().filter(|ran| **ran == name).count();
        (times("dpkg-query"), times("apt-cache"))
    }
}

impl Tools for CountingTools<'_> {
    fn run(&self, invocation: &ToolInvocation) -> Result<ToolOutput, HostCallError> {
        self.ran.borrow_mut().push(invocation.name());
        let version = self.version.get();
        if let Some(cache) = self.interrupts.take() {
            cache.invalidate();
        }
        let text = match invocation.name() {
            "dpkg-query" => {
                let line =
                    |number| format!("p{number}\tamd64\t{version}\tinstall\tok\tinstalled\n");
                let packages: String = (0..self.count).map(line).collect();
                format!("dpkg\tamd64\t1.21\tinstall\tok\tinstalled\n{packages}")
            }
            _ => {
                let names =
                    invocation.arguments.iter().skip_while(|argument| *argument != "--").skip(1);
                names
                    .map(|name| format!("{name}:\n  Installed: 1\n  Candidate: {}\n", version + 1))
                    .collect()
            }
        };
        Ok(ToolOutput { code: Some(0), stdout: text.into_bytes(), stderr: Vec::new() })
    }

    fn root(&self) -> &Root {
        &self.root
    }

    fn deadline(&self) -> Instant {
        Instant::now() + Duration::from_secs(10)
    }
}

fn subject(number: usize) -> PackageName {
    PackageName { name: format!("p{number}"), architecture: None }
}

/// Queries one package, like a resource. Returns its installed version and its candidate.
fn read_versions(
    cache: &PackageCache,
    tools: &CountingTools<'_>,
    number: usize,
) -> (Option<String>, Option<String>) {
    let reading = cache.read(tools, PackageManager::Apt, &[subject(number)], true).unwrap();
    versions_of(&reading, &subject(number))
}

fn versions_of(
    reading: &PackageReading,
    subject: &PackageName,
) -> (Option<String>, Option<String>) {
    let installed = reading
        .table
        .find(PackageManager::Apt, subject)
        .filter(|package| package.state == PackageState::Installed);
    (installed.map(|package| package.version.clone()), reading.offers[0].candidate.clone())
}

fn announced(count: usize) -> PackageCache {
    let cache = PackageCache::default();
    let names: Vec<String> = (0..count).map(|number| format!("p{number}")).collect();
    cache.announce(names.iter().map(|name| ("package", name.as_bytes())));
    cache.announce([
        ("path", b"/etc/motd".as_slice()),
        ("package", b"Not-A-Name-Of-Apt"),
        ("package", b"\xff"),
    ]);
    cache
}

#[test]
fn packages_are_read_once_until_invalidated() {
    let (cache, tools) = (announced(200), CountingTools::new(200));
    let both =
        |installed: &str, candidate: &str| (Some(installed.to_owned()), Some(candidate.to_owned()));
    for number in 0..200 {
        assert_eq!(read_versions(&cache, &tools, number), both("1", "2"));
    }
    assert_eq!(tools.ran(), (1, 1));
    tools.version.set(2);
    assert_eq!(
        read_versions(&cache, &tools, 7),
        both("1", "2"),
        "a second read must use the cache"
    );
    cache.invalidate();
    for number in 0..200 {
        assert_eq!(read_versions(&cache, &tools, number), both("2", "3"));
    }
    assert_eq!(tools.ran(), (2, 2));
}

#[test]
fn offers_of_missing_packages_are_cached() {
    let (cache, tools) = (announced(200), CountingTools::new(0));
    for number in 0..200 {
        assert_eq!(read_versions(&cache, &tools, number), (None, Some("2".to_owned())));
    }
    assert_eq!(tools.ran(), (1, 1));
    let foreign = PackageName { name: "p7".into(), architecture: Some("i386".into()) };
    for _ in 0..2 {
        cache.read(&tools, PackageManager::Apt, std::slice::from_ref(&foreign), true).unwrap();
    }
    assert_eq!(tools.ran(), (1, 2), "those of another architecture are others");
    assert_eq!(
        read_versions(&cache, &tools, 200),
        (None, Some("2".to_owned())),
        "nobody announced it"
    );
    assert_eq!(tools.ran(), (1, 3));
}

#[test]
fn read_anew_bypasses_and_updates_cache() {
    let (cache, tools) = (announced(2), CountingTools::new(2));
    read_versions(&cache, &tools, 0);
    // The version changes, but the cache is not invalidated.
    tools.version.set(2);
    let verify = |with_offers| {
        cache.read_uncached(&tools, PackageManager::Apt, &[subject(0)], with_offers).unwrap()
    };
    assert_eq!(
        versions_of(&verify(true), &subject(0)),
        (Some("2".to_owned()), Some("3".to_owned()))
    );
    assert_eq!(tools.ran(), (2, 2));
    cache.invalidate();
    verify(false);
    assert_eq!(tools.ran(), (3, 2));
    assert_eq!(read_versions(&cache, &tools, 1), (Some("2".to_owned()), Some("3".to_owned())));
    assert_eq!(tools.ran(), (3, 3), "the verification has read after the change");
    verify(false);
    verify(false);
    assert_eq!(tools.ran(), (5, 3), "verifications must not share a cache");
}

#[test]
fn interrupted_read_is_not_cached() {
    let (cache, tools) = (announced(2), CountingTools::new(2));
    tools.interrupts.set(Some(&cache));
    read_versions(&cache, &tools, 0);
    read_versions(&cache, &tools, 0);
    assert_eq!(tools.ran(), (2, 2));
    cache.invalidate();
    tools.interrupts.set(Some(&cache));
    cache.read_uncached(&tools, PackageManager::Apt, &[subject(0)], false).unwrap();
    read_versions(&cache, &tools, 0);
    assert_eq!(tools.ran(), (4, 3));
}

#[test]
fn manager_files_invalidate_cache() {
    let (cache, tools) = (announced(1), CountingTools::new(1));
    read_versions(&cache, &tools, 0);
    for path in ["/etc/motd", "/srv/etc/apt/sources.list"] {
        cache.file_changed(path.as_bytes());
    }
    read_versions(&cache, &tools, 0);
    assert_eq!(tools.ran(), (1, 1));
    for path in [
        "/etc/apt/preferences.d/pin",
        "/var/lib/dpkg/status",
        "/var/lib/apt/extended_states",
        "/usr/lib/sysimage/rpm/x",
    ] {
        cache.file_changed(path.as_bytes());
        let before = tools.ran().0;
        read_versions(&cache, &tools, 0);
        assert_eq!(tools.ran().0, before + 1, "{path}");
    }
}

#[test]
fn resource_is_expected_until_its_ticket_is_queued() {
    let cache = PackageCache::default();
    cache.declared.add(permissions("package.at", "at", PackageVerb::Install), []);
    let transaction = transaction_of([("at", PackageVerb::Install)]);
    let deadline = Instant::now() + Duration::from_secs(60);
    let ticket = BatchTicket::new(PackageManager::Apt, transaction, deadline);
    std::thread::scope(|scope| {
        cache.queue.with_waiting_tickets(|_| {
            scope.spawn(|| cache.begin_or_join("package.at", &ticket).is_ok());
            // Lets the thread reach the locked queue.
            std::thread::sleep(Duration::from_millis(50));
            assert!(cache.declared.expects_more_resources());
        });
    });
    assert!(!cache.declared.expects_more_resources());
}
