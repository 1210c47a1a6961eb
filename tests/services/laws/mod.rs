//! The laws of `runtime module try`, for each built-in type. The files beside this one have the format of `try.hcl`.
//!
//! A usual run tries a fixed sample. With `RUNTIME_TEST_ALL_CASES`, it tries each variant and many random sequences.
//! `RUNTIME_TEST_SEED` chooses other sequences.
#![allow(clippy::disallowed_methods, reason = "tests read files and run programs")]

mod completeness;
mod excuses;
mod projects;
mod testbed;

use std::collections::BTreeSet;
use std::path::PathBuf;

use runtime_controller::manifest_tests::{TryFile, read_try_file};
use runtime_rehearsal::laws::{Event, Law, LawError, Laws, Sequence, Testbed as _, manifest};
use testkit::cases;
use testkit::machine::{Machine, System, repositories};

use self::testbed::LawMachine;
use crate::services::acme::PEBBLE;
use crate::services::containers::{IMAGE, PODMAN, REGISTRY};
use crate::services::fixture::{
    APPLICATION_PACKAGES, DEBIAN_13_PACKAGES, SERVER_PACKAGES, ServiceTestMachine, resource,
};

/// Reads a file of the repository.
fn read_file(path: &str) -> String {
    let full_path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..").join(path);
    std::fs::read_to_string(full_path).unwrap_or_else(|error| panic!("{path}: {error}"))
}

fn read_sample(name: &str) -> String {
    read_file(&format!("tests/services/laws/{name}.hcl"))
}

fn parse(text: &str) -> TryFile {
    read_try_file("try.hcl", text).unwrap_or_else(|errors| panic!("{:?}", errors.list))
}

/// Returns the sequences that are not random. For a usual run, `count` decides how many edits are tried.
fn fixed_sequences(file: &TryFile, count: u32) -> Vec<Sequence> {
    let mut sequences = Sequence::through_outside_changes(file);

    for edits in [Sequence::through_variants(file), Sequence::between_variants(file)] {
        if !edits.is_empty() {
            let stride = edits.len().div_ceil(count.div_ceil(40) as usize);
            sequences.extend(cases::every_nth(stride, edits));
        }
    }

    // No edit leads to a step without variants, so its `check` would never run.
    for (sequence, step) in Sequence::between_steps(file).into_iter().zip(&file.steps[1..]) {
        if tries_all_cases() || (!step.check.is_empty() && step.varied_attributes().len() == 0) {
            sequences.push(sequence);
        }
    }

    if tries_all_cases() {
        sequences.push(Sequence::through_steps(file));
    }
    sequences
}

fn tries_all_cases() -> bool {
    std::env::var_os("RUNTIME_TEST_ALL_CASES").is_some()
}

/// Tries the laws. The long series has `count` random sequences, so a type that is slow has a low count. The fixed sample
/// is in proportion.
fn check(text: &str, machine: Option<Machine>, count: u32) {
    let file = parse(text);
    let mut testbed = LawMachine::new(machine, &file);
    let mut laws = Laws::new(&file, &mut testbed);
    let sequences = fixed_sequences(&file, count);
    let mut errors =
        Vec::from_iter(sequences.iter().filter_map(|sequence| laws.check(sequence).err()));
    let seed = std::env::var("RUNTIME_TEST_SEED").map_or(1, |seed| seed.parse().unwrap());
    let count = std::env::var("RUNTIME_TEST_SEQUENCES")
        .map_or(if tries_all_cases() { count } else { count / 20 }, |count| count.parse().unwrap());
    if errors.is_empty() {
        // Each type gets other sequences.
        errors.extend(laws.search(count, seed * 100_000 + text.len() as u64).err());
    }
    let changing_runs = laws.changing_runs;
    let messages = BTreeSet::from_iter(errors.iter().map(|error| match error {
        LawError::Broken { law, message } => format!("\n{law:?}: {message}"),
        LawError::Testbed(error) => format!("\nNotTried: {error}\n"),
    }));
    assert!(messages.is_empty(), "{}", String::from_iter(messages));
    assert!(changing_runs > 0, "no run has changed anything");
    assert!(testbed.omissions.is_empty(), "a plan was not complete: {:#?}", testbed.omissions);
    assert!(testbed.has_seen_change || text.contains("\"query\""), "the audit trail has no change");
    println!("{} sequences have passed", sequences.len() + count as usize);
}

fn plain() -> Machine {
    ServiceTestMachine::without_init_with(SERVER_PACKAGES).machine
}

fn booted() -> Machine {
    ServiceTestMachine::systemd().machine
}

fn with_applications() -> Machine {
    ServiceTestMachine::without_init_with(APPLICATION_PACKAGES).machine
}

fn with_repository() -> Machine {
    let machine = ServiceTestMachine::without_init().machine;
    repositories::make_of(
        &machine,
        repositories::Manager::Apt,
        "demo 1.0, demo 2.0, third 1.0, other 1.0, other 2.0",
    );
    machine
}

fn debian_13() -> Machine {
    ServiceTestMachine::debian_13(PODMAN).machine
}

fn with_docker() -> Machine {
    let machine = ServiceTestMachine::debian_13(DEBIAN_13_PACKAGES).machine;
    machine.shell(&format!("{IMAGE}; import docker web:1; import docker web:2; import docker localhost:5000/web:1; {REGISTRY}"));
    machine
}

fn with_authority() -> Machine {
    let machine = ServiceTestMachine::debian_13(DEBIAN_13_PACKAGES).machine;
    machine.shell(PEBBLE);
    machine
}

fn with_policy_and_disks() -> Machine {
    ServiceTestMachine::with_policy_and_disks().machine
}

macro_rules! laws {
    ($($machine:ident: $($name:ident $count:literal),+;)+) => {
        const TYPES: &[&str] = &[$($(stringify!($name)),+),+];
        $($(
            #[test]
            fn $name() {
                check(&read_sample(stringify!($name)), Some($machine()), $count);
            }
        )+)+
    };
}

laws! {
    plain: alternative 40, archive 80, block 100, certificate 20, cron 100, debconf 10, exec 40, file 120, group 80,
        line 160, mount 80, permissions 60, query 20, setting 120, ssh_key 120, swap 20, sysctl 100, tree 100, user 80;
    booted: host 40, service 20, timer 20;
    with_applications: git 10, kernel_module 40, key_pair 20, mysql_database 20, mysql_user 20, pip 2,
        postgres_database 10, postgres_grant 10, postgres_role 20;
    with_repository: package 10, repository 20, upgrade 5;
    debian_13: firewall 10, firewall_rule 20, user_service 10;
    with_docker: compose 3, container 5, registry_login 10;
    with_policy_and_disks: filesystem 10, selinux_boolean 3, selinux_fcontext 3, selinux_port 3;
    with_authority: acme_certificate 2;
}

/// Two types work on one path, which has had an accident. Any run may fail here, but one that succeeds keeps the laws.
#[test]
fn pairs_on_one_damaged_path() {
    let resources = [
        ("file", r#"mode = "0640""#),
        ("file", r#"content = "a = 1\n""#),
        ("line", r#"line = "a = 2"; create = true"#),
        ("block", r#"name = "b"; content = "b = 1""#),
        ("setting", r#"format = "ini"; values = { a = 3 }"#),
        ("tree", r#"files = { a = "1" }"#),
        ("permissions", r#"mode = "go-r""#),
    ]
    .map(|(type_name, attributes)| {
        resource(type_name, "NAME", &format!(r#"path = "/srv/it"; {attributes}"#))
    });
    let accidents = [
        "true",
        "echo '# added' > it",
        r"printf 'a = 0\r\n' > it",
        "touch it; chmod 604 it; chown daemon it",
        "mkdir it; touch it/foreign",
    ];
    let mut text = format!(
        "reset = \"rm -rf /srv/it\"\nrefusals = [\"` failed: \", \"it holds `\"]\nread = \"true\"\nspoil = {:?}\n",
        accidents.map(|accident| format!("cd /srv; {accident}"))
    );
    let mut testbed = LawMachine::new(Some(plain()), &parse(&format!("{text}step \"none\" {{}}")));
    for (index, first) in resources.iter().enumerate() {
        for pair in resources[..index].iter().map(|second| first.replace("NAME", "first") + second)
        {
            // Most pairs contradict each other.
            if testbed.compile(&manifest(&pair, true)).is_ok() {
                text += &format!("step \"pair\" {{\n{pair}}}\n");
            }
        }
    }
    let file = parse(&text);
    let mut laws = Laws::new(&file, &mut testbed);
    for case in cases::every_nth(4, 0..file.steps.len() * accidents.len()) {
        match laws.check(&Sequence {
            deletes: true,
            events: vec![Event::Drift(case), Event::Declare(case / accidents.len()), Event::Undo],
        }) {
            // A plan looks at each resource alone, so the first of a pair may change what the second has to do.
            Ok(()) | Err(LawError::Broken { law: Law::PlanWasTrue, .. }) => {}
            Err(error) => panic!("{error:#?}"),
        }
    }
    assert!(laws.changing_runs > 0);
}

/// Without `check`, the laws compare the program only with itself.
#[test]
fn each_sample_has_a_check() {
    let unchecked: Vec<&&str> =
        TYPES.iter().filter(|name| parse(&read_sample(name)).steps[0].check.is_empty()).collect();
    assert!(unchecked.is_empty(), "the first step of these has no `check`: {unchecked:?}");
}

/// A comment `# Not varied: NAME, NAME: REASON` in a sample exempts attributes.
#[test]
fn each_attribute_has_two_values() {
    let mut missing = Vec::new();
    for builtin in runtime::builtins::ALL
        .iter()
        .filter(|builtin| builtin.samples.contains(&format!("resource \"{}\"", builtin.name)))
    {
        assert!(TYPES.contains(&builtin.name), "no test tries the laws on `{}`", builtin.name);
        let text = read_sample(builtin.name);
        let exempt =
            text.lines().filter_map(|line| line.strip_prefix("# Not varied: ")?.split_once(": "));
        let (exempt, steps) =
            (Vec::from_iter(exempt.flat_map(|(names, _)| names.split(", "))), parse(&text).steps);
        let page = read_file(&format!("docs/reference/types/{}.md", builtin.name));
        let table = page
            .split_once("## Attributes")
            .unwrap()
            .1
            .lines()
            .skip_while(|line| !line.starts_with("| `"));
        for name in table.map_while(|row| Some(row.strip_prefix("| `")?.split_once('`')?.0)) {
            let values = BTreeSet::from_iter(
                steps.iter().map(|step| step.attributes().find(|(other, _)| *other == name)),
            );
            let is_varied =
                steps.iter().any(|step| step.varied_attributes().any(|other| other == name));
            if values.len() < 2 && !is_varied && !exempt.contains(&name) {
                missing.push(format!("{}.{name}", builtin.name));
            }
        }
    }
    assert!(missing.is_empty(), "these have neither two values nor a reason: {missing:?}");
}

/// The test copies its own program into the virtual machine, and runs again there.
#[test]
#[ignore = "boots a virtual machine: `cargo xtask prerelease slow`"]
fn running_kernel_keeps_the_laws() {
    const PROGRAM: &str = "/var/cache/runtime/laws";
    let program = std::env::current_exe().unwrap();
    if program.as_os_str() == PROGRAM {
        assert_eq!(std::fs::read_to_string("/sys/class/dmi/id/sys_vendor").unwrap(), "QEMU\n");
        let file = parse(include_str!("running_kernel.hcl"));
        let mut testbed = LawMachine::new(None, &file);
        let mut laws = Laws::new(&file, &mut testbed);
        return Sequence::through_variants(&file)
            .iter()
            .for_each(|sequence| laws.check(sequence).unwrap());
    }
    let emulator = crate::with_runtime(System::Emulator).enter();
    emulator.write(PROGRAM, std::fs::read(program).unwrap());
    let output = emulator.shell_in_virtual_machine(&format!(
        "chmod +x {PROGRAM}; {PROGRAM} --ignored running_kernel_keeps_the_laws"
    ));
    assert!(output.contains("ok. 1 passed"), "{output}");
}
