//! Laws that hold for the samples of every built-in type, alone and in pairs on one path, from
//! random earlier states:
//!
//! 1. After an apply that succeeds, the plan is empty.
//! 2. The plan has named what the apply did.
//! 3. No file changes that no effect names.
//! 4. An undo leaves files, accounts, units, mounts and rules as they were, unless the plan has
//!    said that it cannot.
//! 5. Deleting what is no longer declared removes no path that was there before, and leaves none
//!    that the run created, unless it says so.
//!
//! `RUNTIME_TEST_SEED` chooses other states and pairs.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use runtime::builtins;
use runtime_bundle::Bundle;
use runtime_model::builtins::Builtin;
use runtime_model::catalog::{Catalog, Effect};
use serde_json::Value as Json;
use testkit::cases;

use crate::services::fixture::{APPLICATION_PACKAGES, SERVER_PACKAGES, ServiceTestMachine};

const BUNDLE: &str = "/root/site/site.wasm.tar";

/// What the samples expect of a machine.
const FIXTURE: &str = r"
    for name in app web deploy alice bob git postgres; do useradd --create-home $name; done; groupadd wheel; groupadd ssl-cert
    for name in app initdb fc-cache psql; do cp /bin/true /usr/bin/$name; done
    printf '#!/bin/sh\nmkdir -p /srv/site; touch /srv/site/index.html\n' > /usr/bin/make; chmod +x /usr/bin/make
    mkdir -p /srv/data /srv/app /etc/php; echo '# mounts' > /etc/fstab
    cd /root/site; mkdir -p files app/bin app/share/doc; echo a | tee app/bin/a app/share/doc/README files/banner.txt > files/docker.asc
    tar -czf files/tool.tar.gz app; cp files/tool.tar.gz files/app.zip";

/// What the samples of the types for applications expect.
const APPLICATION_FIXTURE: &str = r"
    for name in app deploy bob; do useradd $name; done; mkdir -p /etc/modules-load.d
    git init -qb main /opt/origin; git -C /opt/origin -c user.name=a -c user.email=a@b commit -qm one --allow-empty
    pg_ctlcluster 15 main start || true; systemctl start mariadb; until pg_isready -q; do sleep 0.1; done";

/// Types that need servers and tools of their own.
const APPLICATION_TYPES: [&str; 11] = [
    "alternative",
    "debconf",
    "git",
    "kernel_module",
    "key_pair",
    "mysql_database",
    "mysql_user",
    "pip",
    "postgres_database",
    "postgres_grant",
    "postgres_role",
];

/// Types that need an engine, an authority, a firewall or upgrades. Their own tests take them through the same steps.
const TYPES_WITH_OWN_MACHINE: [&str; 7] = [
    "acme_certificate",
    "compose",
    "container",
    "firewall_rule",
    "registry_login",
    "upgrade",
    "user_service",
];

/// Things that happen to a file between two runs. `$1` is its path.
const ACCIDENTS: [&str; 7] = [
    "true",
    "rm -rf $1",
    "chmod 604 $1",
    "chown bob $1",
    "test -f $1 && echo '# added' >> $1",
    r"test -f $1 && sed -i 's/$/\r/' $1",
    "test -d $1 && echo foreign > $1/foreign",
];

/// Numbers that depend only on the seed.
struct Random(u64);

impl Random {
    fn choose<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        &items[(self.0 >> 33) as usize % items.len()]
    }
}

/// Returns the samples of a type that end by themselves and stay inside a machine.
fn samples(builtin: &Builtin) -> Vec<String> {
    let blocks =
        builtin.samples.split("\nresource ").skip(1).map(|block| format!("resource {block}\n"));
    let is_outside = |block: &String| {
        ["https://example.com", "always", "only_if", "GiB"].iter().any(|word| block.contains(word))
    };
    blocks.filter(|block| !is_outside(block)).collect()
}

fn declares(sample: &str, builtin: &Builtin) -> bool {
    sample.contains(&format!("resource \"{}\"", builtin.name))
}

/// Returns the line of a sample with its path.
fn path_line(sample: &str) -> Option<&str> {
    sample.lines().find(|line| line.trim_start().starts_with("path "))
}

fn compile(node: &ServiceTestMachine, manifest: &str) -> Option<Catalog> {
    node.machine.write("/root/site/site.hcl", manifest);
    let compiled = node.run(&["compile", "/root/site/site.hcl", "-o", BUNDLE]);
    (compiled.code == Some(0))
        .then(|| Bundle::open(&node.machine.path(BUNDLE)).unwrap().catalog().unwrap())
}

/// Returns the exit code of a run, and the reports of its resources.
fn run(node: &ServiceTestMachine, command: &str) -> (Option<i32>, Vec<Json>) {
    let finished = node.run(&[command, BUNDLE, "--again", "--json", "--detailed-exitcode"]);
    let records = finished.stdout.lines().map(|line| serde_json::from_str::<Json>(line).unwrap());
    (
        finished.code,
        records
            .filter(|record| record["record"] == "resource")
            .map(|mut record| record["resource"].take())
            .collect(),
    )
}

/// Returns the metadata of all files that the samples could reach, by path.
fn files(node: &ServiceTestMachine) -> BTreeMap<String, String> {
    let found =
        node.machine.shell("find /etc /home /mnt /opt /srv -path /srv/servers -prune -o -type d -printf '%p\\t%m %U %G\\n' -o -printf '%p\\t%i %C@\\n'");
    found
        .lines()
        .filter_map(|line| line.split_once('\t'))
        .map(|(path, state)| (path.to_owned(), state.to_owned()))
        .collect()
}

/// Returns a line for each fact of the machine that an undo restores. The tools for accounts keep
/// copies that end in `-`.
fn snapshot(node: &ServiceTestMachine) -> BTreeSet<String> {
    let script = r"
        find /etc /home /mnt /opt /srv -path /srv/servers -prune -o ! -name '*-' ! -name .pwd.lock -printf '%p %y %m %U %G %l\n'
        find /etc /home /mnt /opt /srv -path /srv/servers -prune -o -type f -size -999k ! -name '*-' ! -name .pwd.lock \
            ! -name passwd ! -name '*shadow' ! -name group ! -name 'sub?id' -exec cksum {} +
        grep '' /etc/passwd /etc/shadow /etc/subuid; cat /etc/group /etc/gshadow | awk -F'[:,]' '{ print $1, $3; for (i = 4; i <= NF; i++) if ($i) print $1, $i }'
        systemctl list-units --plain --no-legend --state=active '*.service' '*.timer' | cut -d' ' -f1 | grep -v '^systemd-'
        findmnt --raw --noheadings --output TARGET,SOURCE,OPTIONS; ! command -v nft || nft --stateless list ruleset; hostname; sysctl net.ipv4.ip_forward";
    node.machine.shell(script).lines().map(str::to_owned).collect()
}

/// Applies the compiled manifest, and rolls the run back. Returns true if that was compared with
/// the earlier state.
fn check_undo(node: &ServiceTestMachine, case: &str, violations: &mut Vec<String>) -> bool {
    let (before, (_, planned)) = (snapshot(node), run(node, "plan"));
    let (code, _) = run(node, "apply");
    if code != Some(2) {
        return false;
    }
    let undo = node.run(&["undo"]);
    // A package keeps its configuration, and a user its home.
    let is_exception = planned.iter().any(|plan| {
        !plan["irreversible"].is_null() || plan["id"].as_str().unwrap().starts_with("package.")
    });
    let after = snapshot(node);
    let differences: Vec<_> = before
        .symmetric_difference(&after)
        .filter(|line| !(line.contains("/home/") && case.contains("manage_home")))
        .collect();
    if !is_exception && (undo.code != Some(0) || !differences.is_empty()) {
        violations.push(format!("{differences:#?} after the undo: {case}\n{undo}"));
    }
    !is_exception
}

/// Applies a manifest, and then one without its resources.
fn check_removal(
    node: &ServiceTestMachine,
    manifest: &str,
    case: &str,
    violations: &mut Vec<String>,
) {
    let header = "manifest {\n  name = \"leaving\"\n  removed = \"delete\"\n}\n";
    let paths = || {
        files(node)
            .into_keys()
            .filter(|path| !path.ends_with('-') && !path.ends_with(".pwd.lock"))
            .collect::<BTreeSet<_>>()
    };
    let before = paths();
    compile(node, &format!("{header}{manifest}")).unwrap();
    let (code, _) = run(node, "apply");
    let applied = paths();
    compile(node, header).unwrap();
    let (removal, after) = (node.run(&["apply", BUNDLE, "--allow-removals"]), paths());
    let case = format!("{case}\n{removal}");
    let lost: Vec<_> = before
        .intersection(&applied)
        .filter(|path| !after.contains(*path) && !path.contains("/sudoers.d/"))
        .collect();
    violations.extend((!lost.is_empty()).then(|| format!("{lost:?} were there before: {case}")));
    let left: Vec<_> = after
        .difference(&before)
        .filter(|path| !path.starts_with("/home/") && !path.contains(".~"))
        .collect();
    let is_named = ["left in place", "stuck"].iter().any(|fate| removal.stdout.contains(fate))
        || manifest.contains("resource \"package\"");
    violations.extend(
        (code == Some(2) && !left.is_empty() && !is_named)
            .then(|| format!("{left:?} are left: {case}")),
    );
    let _ = node.run(&["disown", "leaving"]);
}

fn permits(effect: &Effect, path: &str) -> bool {
    let (key, changes) = (
        effect.key.to_string(),
        effect
            .actions
            .iter()
            .any(|action| !matches!(action.as_str(), "read" | "query" | "connect")),
    );
    changes
        && match effect.domain.as_str() {
            "path" => {
                path == key || key.strip_suffix("**").is_some_and(|tree| path.starts_with(tree))
            }
            // With the ids of a user, `usermod` changes those of the files in its home.
            "user" if format!("{path}/").starts_with(&format!("/home/{key}/")) => true,
            "user" | "group" => [
                "/etc/passwd",
                "/etc/group",
                "/etc/shadow",
                "/etc/gshadow",
                "/etc/sub",
                "/etc/.pwd",
            ]
            .iter()
            .any(|file| path.starts_with(file)),
            "unit" => path.starts_with("/etc/systemd/") || path.starts_with("/etc/rc"),
            "package" => true,
            "process" if key.ends_with("/update-alternatives") => {
                path.starts_with("/etc/alternatives")
            }
            "process" => key == "*",
            _ => false,
        }
}

/// Checks the laws for the compiled manifest. Returns true if its apply has succeeded.
fn check(node: &ServiceTestMachine, catalog: &Catalog, case: &str) -> bool {
    let before = files(node);
    let (_, planned) = run(node, "plan");
    assert_eq!(files(node), before, "the plan has changed files: {case}");
    let (code, applied) = run(node, "apply");
    let (after, case) = (
        files(node),
        format!("{case}\n{}\n{}", Json::from(planned.clone()), Json::from(applied.clone())),
    );
    let changed: BTreeSet<&String> = before
        .keys()
        .chain(after.keys())
        .filter(|path| before.get(*path) != after.get(*path))
        .collect();
    // The effects of a provider are not in the catalog's list.
    let has_provider = catalog.resources.iter().any(|resource| resource.providers.is_some());
    let is_declared = |path: &str| {
        has_provider
            || catalog
                .resources
                .iter()
                .flat_map(|resource| &resource.effects)
                .any(|effect| permits(effect, path))
    };
    assert!(
        changed.iter().all(|path| is_declared(path)),
        "not all of {changed:?} are declared: {case}"
    );
    assert!(code != Some(0) || changed.is_empty(), "{changed:?} have changed silently: {case}");
    for done in applied.iter().filter(|done| done["outcome"] == "changed") {
        let plan = planned.iter().find(|plan| plan["id"] == done["id"]).unwrap();
        // A plan looks at each resource alone, so the first of a pair may change what the second
        // has to do.
        let is_named = plan["outcome"] == "would-change"
            && (plan["action"] == done["action"] || !plan["incomplete_preview"].is_null());
        let is_second =
            applied.len() > 1 && planned.iter().any(|other| other["outcome"] == "would-change");
        assert!(is_named || is_second, "the plan has not named the change: {case}");
    }
    let has_succeeded = matches!(code, Some(0 | 2));
    let again = has_succeeded.then(|| run(node, "plan"));
    assert!(
        again.as_ref().is_none_or(|(code, _)| *code == Some(0)),
        "the next plan is {again:?}: {case}"
    );
    has_succeeded
}

/// Returns a machine for the samples, and their types.
fn setting(for_applications: bool) -> (ServiceTestMachine, Vec<&'static Builtin>) {
    let (packages, fixture) = match for_applications {
        true => (APPLICATION_PACKAGES, APPLICATION_FIXTURE),
        false => (SERVER_PACKAGES, FIXTURE),
    };
    let node = ServiceTestMachine::systemd_with(packages);
    node.machine.shell(fixture);
    let types = builtins::ALL.iter().filter(|builtin| {
        declares(builtin.samples, builtin)
            && !TYPES_WITH_OWN_MACHINE.contains(&builtin.name)
            && APPLICATION_TYPES.contains(&builtin.name) == for_applications
    });
    (node, types.collect())
}

#[test]
fn samples_keep_the_laws() {
    let (node, types) = setting(false);
    check_samples(&node, &types);
}

#[test]
fn samples_can_be_undone_and_deleted() {
    let (node, types) = setting(false);
    let undone = undo_and_delete_samples(&node, &types);
    assert!(undone.len() >= 15, "too few types were tested: {undone:?}");
}

#[test]
fn samples_for_applications_keep_the_laws() {
    let (node, types) = setting(true);
    check_samples(&node, &types);
}

#[test]
fn samples_for_applications_can_be_undone_and_deleted() {
    let (node, types) = setting(true);
    undo_and_delete_samples(&node, &types);
}

fn check_samples(node: &ServiceTestMachine, types: &[&Builtin]) {
    let seed = std::env::var("RUNTIME_TEST_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut random = Random(seed);
    let with_path: Vec<String> = types
        .iter()
        .flat_map(|builtin| samples(builtin))
        .filter(|sample| path_line(sample).is_some())
        .collect();
    for builtin in types {
        let has_converged = Cell::new(false);
        for sample in cases::select(samples(builtin), |_| !has_converged.get()) {
            let partner = random.choose(&with_path);
            let pair = path_line(&sample)
                .zip(path_line(partner))
                .map(|(own, theirs)| sample.clone() + &partner.replace(theirs, own));
            for manifest in [Some(sample.clone()), Some(sample), pair].into_iter().flatten() {
                // Most pairs contradict each other.
                let Some(catalog) = compile(node, &manifest) else { continue };
                let mut case = format!("seed {seed}\n{manifest}");
                let claimed = catalog
                    .resources
                    .iter()
                    .flat_map(|resource| &resource.claims)
                    .filter(|claim| claim.domain == "path");
                for path in
                    claimed.map(|claim| claim.key.to_string()).filter(|path| !path.ends_with("/**"))
                {
                    let script = format!("mkdir -p $(dirname $1); {}", random.choose(&ACCIDENTS));
                    let _ = node.machine.run(&["sh", "-c", &script, "sh", &path]);
                    case += &format!("{path}: {script}\n");
                }
                has_converged.set(check(node, &catalog, &case) || has_converged.get());
            }
        }
        assert!(
            has_converged.get(),
            "no sample of `{}` converged, so the type was not tested",
            builtin.name
        );
    }
}

/// Returns the types whose undo was compared with the earlier state.
fn undo_and_delete_samples(
    node: &ServiceTestMachine,
    types: &[&Builtin],
) -> BTreeSet<&'static str> {
    let seed = std::env::var("RUNTIME_TEST_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut random = Random(seed);
    let (mut undone, mut violations) = (BTreeSet::new(), Vec::new());
    for builtin in types {
        let is_undone = Cell::new(false);
        let samples = samples(builtin).into_iter().filter(|sample| declares(sample, builtin));
        for sample in cases::select(samples, |_| !is_undone.get()) {
            let Some(catalog) = compile(node, &sample) else { continue };
            let mut case = format!("seed {seed}\n{sample}");
            let claimed = catalog
                .resources
                .iter()
                .flat_map(|resource| &resource.claims)
                .filter(|claim| claim.domain == "path");
            for path in
                claimed.map(|claim| claim.key.to_string()).filter(|path| !path.ends_with("/**"))
            {
                let accident =
                    random.choose(&ACCIDENTS).replace("true", "test -e $1 || echo '# old' > $1");
                let _ = node.machine.run(&[
                    "sh",
                    "-c",
                    &format!("mkdir -p $(dirname $1); {accident}"),
                    "sh",
                    &path,
                ]);
                case += &format!("{path}: {accident}\n");
            }
            is_undone.set(check_undo(node, &case, &mut violations));
            undone.extend(is_undone.get().then_some(builtin.name));
            let _ = node.run(&["disown", "site"]);
            check_removal(node, &sample, &case, &mut violations);
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n\n"));
    undone
}
