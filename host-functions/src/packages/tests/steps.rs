//! Steps that the outer tests run in a machine. They do not run by themselves.

use std::time::{Duration, Instant};

use super::*;

#[test]
#[ignore = "run in a machine, by another test"]
fn install_includes_dependencies() {
    let mut context = attempt(&[("needs", &["read", "install"]), ("demo", &["read", "install"])]);
    let before = find(&mut context, "needs");
    assert_eq!(
        (before.state, before.version, before.candidate),
        (State::NotInstalled, None, Some(version("1.0")))
    );
    let install = transaction(vec![change("needs", ChangeKind::Install(None))]);
    let changed =
        packages::Host::apply(&mut context, manager().name().into(), install.clone()).unwrap();
    let installed =
        |name: &str, requested| (name.to_owned(), None, Some(version("1.0")), requested);
    assert_eq!(summary(&changed), [installed("demo", false), installed("needs", true)]);
    assert_eq!(find(&mut context, "needs").state, State::Installed);
    assert_eq!(shell("cat /usr/share/demo/version"), "1.0\n");
    let again = packages::Host::apply(&mut context, manager().name().into(), install).unwrap();
    assert_eq!(summary(&again), [], "it is installed already");
    assert!(find(&mut context, "demo").automatic && !find(&mut context, "needs").automatic);
    let demo = transaction(vec![change("demo", ChangeKind::Install(None))]);
    assert_eq!(
        summary(&packages::Host::apply(&mut context, manager().name().into(), demo).unwrap()),
        []
    );
    assert!(!find(&mut context, "demo").automatic, "it must be marked as manually installed");
    let unknown = context.query(manager().name().into(), vec![subject("nosuch")], Detail::empty());
    assert!(matches!(unknown, Err(HostCallError::Denied(_))), "its effects do not name it");
}

#[test]
#[ignore = "run in a machine, by another test"]
fn query_is_read_only_and_cached() {
    let mut context = attempt(&[("demo", &["read"]), ("nosuch", &["read"]), ("otehr", &["read"])]);
    context.set_phase(Phase::Check);
    let before = disk_digest();
    assert_eq!(find(&mut context, "demo").state, State::Installed);
    let nosuch = find(&mut context, "nosuch");
    assert_eq!((nosuch.state, nosuch.candidate), (State::NotInstalled, None));
    let misspelt =
        context.query(manager().name().into(), vec![subject("otehr")], Detail::SIMILAR).unwrap();
    assert_eq!(misspelt[0].similar.as_deref(), Some("other"));
    assert!(
        context.index(manager().name().into()).unwrap().age_seconds.is_none_or(|age| age < 3600)
    );
    assert_eq!(disk_digest(), before, "nothing is written");
    let (remove, install) = match manager() {
        Manager::Apt => {
            ("dpkg --remove --force-depends demo", "dpkg -i /srv/repository/apt/demo_1.0.deb")
        }
        Manager::Dnf | Manager::Zypper => {
            ("rpm -e --nodeps demo", "rpm -i /srv/repository/rpm/noarch/demo-1.0-1.noarch.rpm")
        }
        Manager::Pacman => (
            "pacman --noconfirm -Rdd demo",
            "pacman --noconfirm -U /srv/repository/pacman/demo-1.0-1-any.pkg.tar.zst",
        ),
        Manager::Apk => (
            "apk del -q needs; apk add -q '!demo'",
            "sed -i '/!demo/d' /etc/apk/world; apk add -q needs",
        ),
    };
    shell(remove);
    assert_eq!(
        find(&mut context, "demo").state,
        State::Installed,
        "a second read must use the cache"
    );
    context.set_phase(Phase::Verify);
    assert_ne!(find(&mut context, "demo").state, State::Installed, "verification reads anew");
    shell(install);
    context.node().packages().invalidate();
    context.set_phase(Phase::Check);
    assert_eq!(find(&mut context, "demo").state, State::Installed);
}

#[test]
#[ignore = "run in a machine, by another test"]
fn index_age_follows_last_fetch() {
    // Each check uses a new run, because a run remembers the index that it has fetched.
    let is_old = || {
        let mut context = attempt(&[("demo", &["read"])]);
        context.set_phase(Phase::Check);
        context
            .index(manager().name().into())
            .unwrap()
            .age_seconds
            .is_none_or(|age| age > 24 * 60 * 60)
    };
    let fetch = || {
        let mut context = attempt(&[("demo", &["read"])]);
        context.set_phase(Phase::Perform);
        context.refresh_index(manager().name().into())
    };
    assert!(!is_old());
    // This also creates the missing targets of zypper's dangling links, which gives their
    // directory a new time.
    let directories = "/var/lib/apt/lists /var/cache/dnf /var/cache/zypp /var/lib/pacman/sync";
    shell(&format!("find {directories} -exec touch -d '2 days ago' {{}} + 2> /dev/null || true"));
    assert!(is_old());
    shell("mv /srv/repository /srv/away");
    // With apt, a dead source is only a warning.
    assert_eq!(fetch().is_ok(), manager() == Manager::Apt);
    assert!(is_old(), "a failed fetch must not reset the age");
    shell("mv /srv/away /srv/repository");
    fetch().unwrap();
    assert!(!is_old(), "a fetch without news must reset the age");
}

#[test]
#[ignore = "run in a machine, by another test"]
fn upgrade_uses_refreshed_index() {
    let mut context = attempt(&[("demo", &["read", "upgrade"])]);
    context.set_phase(Phase::Perform);
    context.refresh_index(manager().name().into()).unwrap();
    context.set_phase(Phase::Apply);
    let result = attempt(&[("demo", &["read"])]).refresh_index(manager().name().into());
    assert!(
        matches!(result, Err(HostCallError::Denied(_))),
        "the apply phase must deny a refresh: {result:?}"
    );
    assert_eq!(find(&mut context, "demo").candidate, Some(version("2.0")));
    let upgrade = transaction(vec![change("demo", ChangeKind::Upgrade(Some(version("2.0"))))]);
    let changed = packages::Host::apply(&mut context, manager().name().into(), upgrade).unwrap();
    assert_eq!(
        summary(&changed),
        [("demo".to_owned(), Some(version("1.0")), Some(version("2.0")), true)]
    );
    assert_eq!(shell("cat /usr/share/demo/version"), "2.0\n");
}

#[test]
#[ignore = "run in a machine, by another test"]
fn undeclared_changes_are_denied() {
    let before = shell("cat /usr/share/demo/version /usr/share/needs/version");
    let attempt =
        || attempt(&[("demo", &["remove"]), ("fights", &["install"]), ("extra", &["install"])]);
    let denied = |changes| match packages::Host::apply(
        &mut attempt(),
        manager().name().into(),
        transaction(changes),
    ) {
        Err(HostCallError::Denied(denial)) => format!("{} {denial}", denial.subject),
        other => format!("{other:?}"),
    };
    let also = denied(vec![
        change("fights", ChangeKind::Install(None)),
        change("other", ChangeKind::Install(None)),
    ]);
    assert!(also.contains("other"), "{also}");
    let option = denied(vec![change("--force-yes", ChangeKind::Install(None))]);
    assert!(option.contains("effects do not allow"), "{option}");
    // apt and dnf would remove `needs` together with `demo`. The other managers refuse.
    let removal = denied(vec![change("demo", ChangeKind::Remove)]);
    assert!(removal.contains("remove needs") || removal.contains("Unsupported"), "{removal}");
    let conflict = denied(vec![change("fights", ChangeKind::Install(None))]);
    assert!(
        conflict.contains("remove demo")
            || conflict.contains("Unsupported")
            || conflict.contains("Other"),
        "{conflict}"
    );
    let mut context = attempt();
    let install = || transaction(vec![change("extra", ChangeKind::Install(None))]);
    let other = transaction(vec![change("other", ChangeKind::Install(None))]);
    assert!(matches!(
        packages::Host::apply(&mut context, manager().name().into(), other),
        Err(HostCallError::Denied(_))
    ));
    let after = packages::Host::apply(&mut context, manager().name().into(), install());
    assert!(
        matches!(&after, Err(HostCallError::Denied(denial)) if denial.to_string().contains("an earlier change of this resource was denied")),
        "{after:?}"
    );
    assert!(!context.may_have_changed(), "nothing has begun");
    let observations =
        context.query(manager().name().into(), vec![subject("demo")], Detail::empty()).unwrap();
    assert_eq!(observations[0].state, State::Installed);
    assert_eq!(shell("cat /usr/share/demo/version /usr/share/needs/version"), before);
    assert!(
        !std::path::Path::new("/usr/share/fights").exists()
            && !std::path::Path::new("/usr/share/other").exists()
    );
}

#[test]
#[ignore = "run in a machine, by another test"]
fn purge_removes_packages() {
    let mut context =
        attempt(&[("demo", &["purge"]), ("needs", &["purge"]), ("other", &["install"])]);
    let changes = vec![
        change("needs", ChangeKind::Purge),
        change("demo", ChangeKind::Purge),
        change("other", ChangeKind::Install(None)),
    ];
    let changed =
        packages::Host::apply(&mut context, manager().name().into(), transaction(changes)).unwrap();
    let removed = |name: &str, at: &str| (name.to_owned(), Some(version(at)), None, true);
    let expected = [
        removed("demo", "2.0"),
        removed("needs", "1.0"),
        ("other".to_owned(), None, Some(version("1.0")), true),
    ];
    assert_eq!(summary(&changed), expected);
    assert!(!std::path::Path::new("/etc/demo/demo.conf").exists());
    assert_eq!(find(&mut context, "demo").state, State::NotInstalled);
}

#[test]
#[ignore = "run in a machine, by another test"]
fn apt_holds_package() {
    let mut context = attempt(&[("demo", &["install", "hold", "unhold", "upgrade", "downgrade"])]);
    let mut apply = |changes| {
        packages::Host::apply(&mut context, Manager::Apt.name().into(), transaction(changes))
    };
    apply(vec![
        change("demo", ChangeKind::Install(Some("1.0".into()))),
        change("demo", ChangeKind::Hold),
    ])
    .unwrap();
    let held = apply(vec![change("demo", ChangeKind::Upgrade(None))]);
    assert!(matches!(held, Err(HostCallError::Changed(_))), "{held:?}");
    assert_eq!(shell("apt-mark showhold"), "demo\n");
    let changed =
        apply(vec![change("demo", ChangeKind::Unhold), change("demo", ChangeKind::Upgrade(None))])
            .unwrap();
    assert_eq!(
        summary(&changed),
        [("demo".to_owned(), Some("1.0".to_owned()), Some("2.0".to_owned()), true)]
    );
    assert_eq!(shell("apt-mark showhold"), "");
    apply(vec![change("demo", ChangeKind::Hold)]).unwrap();
    let mut over = transaction(vec![change("demo", ChangeKind::Downgrade("1.0".into()))]);
    over.change_held = true;
    packages::Host::apply(&mut context, Manager::Apt.name().into(), over).unwrap();
    let demo = find(&mut context, "demo");
    assert_eq!(
        (demo.version.as_deref(), demo.held, demo.candidate.as_deref()),
        (Some("1.0"), true, Some("2.0"))
    );
    let mut apply = |changes| {
        packages::Host::apply(&mut context, Manager::Apt.name().into(), transaction(changes))
    };
    apply(vec![change("demo", ChangeKind::Unhold)]).unwrap();
}

#[test]
#[ignore = "run in a machine, by another test"]
fn apt_honors_conffile_option() {
    let mut context = attempt(&[("demo", &["install", "upgrade", "downgrade", "remove", "purge"])]);
    let mut apply = |kind, configuration_files| {
        let transaction = packages::Transaction {
            configuration_files,
            ..transaction(vec![change("demo", kind)])
        };
        packages::Host::apply(&mut context, Manager::Apt.name().into(), transaction).unwrap();
        std::fs::read_to_string("/etc/demo/demo.conf").unwrap_or_default()
    };
    std::fs::write("/etc/demo/demo.conf", "by hand\n").unwrap();
    let (keep, replace) =
        (packages::ConfigurationFiles::Keep, packages::ConfigurationFiles::Replace);
    assert_eq!(apply(ChangeKind::Upgrade(Some("2.0".into())), keep), "by hand\n");
    assert_eq!(apply(ChangeKind::Downgrade("1.0".into()), replace), "version=1.0\n");
    std::fs::write("/etc/demo/demo.conf", "by hand\n").unwrap();
    assert_eq!(apply(ChangeKind::Remove, keep), "by hand\n");
    assert_eq!(find(&mut context, "demo").state, State::ConfigurationFiles);
    let purge = transaction(vec![change("demo", ChangeKind::Purge)]);
    let changed = packages::Host::apply(&mut context, Manager::Apt.name().into(), purge).unwrap();
    assert_eq!(summary(&changed), [], "nothing that was installed has changed");
    assert!(!std::path::Path::new("/etc/demo/demo.conf").exists());
    assert_eq!(find(&mut context, "demo").state, State::NotInstalled);
}

#[test]
#[ignore = "run in a machine, by another test"]
fn apt_installs_package_file() {
    let file = std::fs::read("/srv/repository/apt/other_1.0.deb").unwrap();
    let digest = crate::shared::testing::digest_of(&file);
    let mut permissions =
        attempt(&[("other", &["install"]), ("demo", &["install"])]).permissions().clone();
    let asset = host_access::AssetName::Plain(digest);
    permissions.assets.insert(asset.clone(), host_access::Sensitivity::Plain);
    let assets = TestAssets(std::collections::BTreeMap::from([(digest, file)]));
    let node = Arc::new(Node::open(std::path::Path::new("/"), &[]).unwrap());
    let mut context =
        attempt_on(node, permissions, Arc::new(assets), Arc::new(TestGate(true.into())));
    let keep = packages::ConfigurationFiles::Keep;
    let mut install = |name: &str, version: Option<&str>| {
        let change = change(name, ChangeKind::Install(version.map(str::to_owned)));
        context.install_file(Manager::Apt.name().into(), asset.to_string(), change, keep, true)
    };
    assert!(
        matches!(install("demo", None), Err(HostCallError::InvalidArgument(text)) if text.contains("other 1.0"))
    );
    assert!(matches!(install("other", Some("2.0")), Err(HostCallError::InvalidArgument(_))));
    let changed = install("other", Some("1.0")).unwrap();
    assert_eq!(summary(&changed), [("other".to_owned(), None, Some("1.0".to_owned()), true)]);
    assert_eq!(shell("ls -A /var/cache | grep runtime || true"), "", "the file is gone again");
}

#[test]
#[ignore = "run in a machine, by another test"]
fn apt_reports_lock_holder() {
    let script = "import fcntl,time; f=open('/var/lib/dpkg/lock-frontend','w'); fcntl.lockf(f,fcntl.LOCK_EX); print('held',flush=True); time.sleep(4)";
    let mut holder = Command::new("python3")
        .args(["-c", script])
        .stdout(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    std::io::Read::read_exact(holder.stdout.as_mut().unwrap(), &mut [0; 5]).unwrap();
    let mut context = attempt(&[("demo", &["install", "hold"])]);
    context.set_deadline(Instant::now() + Duration::from_secs(2));
    let install = || transaction(vec![change("demo", ChangeKind::Install(None))]);
    let busy = packages::Host::apply(&mut context, Manager::Apt.name().into(), install());
    assert!(
        matches!(&busy, Err(HostCallError::Busy(text)) if text.contains("python3")),
        "{busy:?}"
    );
    context.set_deadline(Instant::now() + Duration::from_secs(60));
    packages::Host::apply(&mut context, Manager::Apt.name().into(), install()).unwrap();
    holder.wait().unwrap();
}

#[test]
#[ignore = "run in a machine, by another test"]
fn apt_reports_partial_install() {
    shell("dpkg --unpack --force-all /srv/repository/apt/demo_2.0.deb");
    let mut context = attempt(&[("demo", &["install"])]);
    let demo = find(&mut context, "demo");
    assert_eq!((demo.state, demo.detail.as_deref()), (State::Partial, Some("unpacked")));
    let install = transaction(vec![change("demo", ChangeKind::Install(Some("2.0".into())))]);
    let finished = packages::Host::apply(&mut context, Manager::Apt.name().into(), install);
    assert_eq!(find(&mut context, "demo").state, State::Installed, "{finished:?}");
}

#[test]
#[ignore = "run in a machine, by another test"]
fn apk_is_unsupported_on_debian() {
    let mut context = attempt(&[("demo", &["read"])]);
    let missing = context.query(Manager::Apk.name().into(), vec![subject("demo")], Detail::empty());
    assert!(matches!(missing, Err(HostCallError::Unsupported(_))), "{missing:?}");
    let too_many =
        context.query(Manager::Apt.name().into(), vec![subject("demo"); 257], Detail::empty());
    assert!(matches!(too_many, Err(HostCallError::TooLarge(_))));
}

/// Installs each package from its own thread. All threads wait for the same transaction to finish.
/// Returns the result of each.
fn install_each_at_once(names: &[&str]) -> Vec<Result<Vec<String>, String>> {
    let node = Arc::new(Node::open(std::path::Path::new("/"), &[]).unwrap());
    let under_way = node.packages().begin(Instant::now() + Duration::from_secs(60)).unwrap();
    std::thread::scope(|scope| {
        let threads: Vec<_> = names
            .iter()
            .map(|name| {
                let node = Arc::clone(&node);
                scope.spawn(move || {
                    let mut context = attempt_of(&node, &[(name, &["read", "install"])]);
                    let install = transaction(vec![change(name, ChangeKind::Install(None))]);
                    let result =
                        packages::Host::apply(&mut context, manager().name().into(), install);
                    result
                        .map(|changed| changed.into_iter().map(|c| c.name).collect())
                        .map_err(|error| error.to_string())
                })
            })
            .collect();
        // Gives all threads time to start waiting.
        std::thread::sleep(Duration::from_secs(1));
        drop(under_way);
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    })
}

#[test]
#[ignore = "run in a machine, by another test"]
fn waiting_installs_are_batched() {
    let results = install_each_at_once(&["needs", "other"]);
    let names =
        |names: &[&str]| Ok(names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>());
    assert_eq!(
        results,
        [names(&["demo", "needs"]), names(&["other"])],
        "the dependency belongs to one of them"
    );
}

#[test]
#[ignore = "run in a machine, by another test"]
fn failed_batch_retries_individually() {
    shell("apt-get purge -qq -y other");
    let results = install_each_at_once(&["other", "nosuch"]);
    assert_eq!(results[0], Ok(vec!["other".to_owned()]));
    assert!(results[1].is_err(), "{results:?}");
}
