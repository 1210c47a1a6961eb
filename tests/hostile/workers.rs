//! Workers that send what they like, as after an escape from WebAssembly.
//!
//! The engine starts this test program as its worker. That passes the messages between the engine
//! and a real worker, and changes those of attempts.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use runtime_engine::{CompileLimits, Compiler, Engine, EngineOptions, Module, on_large_stack};
use testkit::guests;

use crate::hostile::attempts::{
    AttackFixture, CANARY, DEADLINE, GrantScope, desired, hostile, run_with,
};

/// Size of the memory figures at the start of a worker's message. The kind of the message follows.
const USAGE_BYTES: usize = 9;

/// Number of the case `skipped` in `check-result`.
const SKIPPED_CASE: u8 = 1;

/// Deadline of a definition call. All calls together have 60 times as long.
const DEFINITION_DEADLINE: Duration = Duration::from_millis(200);

/// Delay of a message that stays within the deadline of its call.
const SLOW_CALL: Duration = Duration::from_millis(300);

/// Calls whose messages are changed. Together they have paths, handles, lists and a commit.
const CALLS: [&str; 4] = [
    "files#[method]object.read own",
    "files#[method]object.read-directory own",
    "files#[method]staged.commit own",
    "files#[method]object.make-symlink own",
];

fn read_message(from: &mut impl Read) -> Vec<u8> {
    let mut length = [0; 4];
    if from.read_exact(&mut length).is_err() {
        std::process::exit(0);
    }
    let mut message = vec![0; u32::from_le_bytes(length) as usize];
    from.read_exact(&mut message).unwrap();
    message
}

fn write_message(to: &mut impl Write, message: &[u8]) {
    let length = u32::try_from(message.len()).unwrap().to_le_bytes();
    to.write_all(&[&length, message].concat()).unwrap();
}

/// The dishonest worker. The file `attack` in its directory says what it does in each attempt.
#[test]
fn child_run() {
    let Some(directory) = std::env::var_os("WORKER_DIRECTORY").map(PathBuf::from) else { return };
    let mut honest = Command::new(env!("CARGO_BIN_EXE_runtime"));
    honest.args(["WORKER_ROLE", "WORKER_MEMORY"].map(|name| std::env::var_os(name).unwrap()));
    #[expect(clippy::zombie_processes, reason = "it is killed with this process")]
    let honest = honest.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let (mut to_worker, mut from_worker) = (honest.stdin.unwrap(), honest.stdout.unwrap());
    let mut to_engine = File::options().write(true).open("/dev/fd/3").unwrap();

    let read_attack = || fs::read_to_string(directory.join("attack")).unwrap_or_default();
    if read_attack() == "hang at the start" {
        std::thread::sleep(Duration::MAX);
    }

    let mut attack = String::new();
    let mut random = fastrand::Rng::with_seed(0);
    loop {
        let request = read_message(&mut std::io::stdin());
        if attack.starts_with("mutate") && String::from_utf8_lossy(&request).contains(CANARY) {
            fs::write(directory.join("leaked"), "").unwrap();
        }
        write_message(&mut to_worker, &request);
        let mut reply = read_message(&mut from_worker);

        let (name, number) = attack.split_once(' ').unwrap_or((&attack, "0"));
        match name {
            "hang" => std::thread::sleep(Duration::MAX),
            "hoard" => {
                let _memory = std::hint::black_box(vec![1_u8; 2 << 30]);
                std::thread::sleep(Duration::MAX);
            }
            "crash" => std::process::exit(7),
            "flood" => to_engine.write_all(&u32::MAX.to_le_bytes()).unwrap(),
            "import" => {
                let import = number.parse::<u64>().unwrap().to_le_bytes();
                reply = [&[0; USAGE_BYTES + 1][..], &import].concat();
            }
            "trap" => {
                let text = "\u{1b}[2J\nforged line".repeat(1000);
                let length = (text.len() as u64).to_le_bytes();
                reply = [&[0; USAGE_BYTES][..], &[4], &length, text.as_bytes()].concat();
            }
            // The result of `check` is "skipped", with a reason of this many MiB.
            "answer" => {
                let size = number.parse::<usize>().unwrap() << 20;
                let skipped = [&[1, 1, SKIPPED_CASE][..], &(size as u64).to_le_bytes()].concat();
                if reply[USAGE_BYTES] == 1 {
                    reply = [&[0; USAGE_BYTES][..], &skipped, &vec![b'a'; size]].concat();
                }
            }
            "mutate" => mutate(&mut reply, &mut random),
            _ if read_attack() == "slow definitions" => std::thread::sleep(SLOW_CALL),
            _ => {}
        }
        write_message(&mut to_engine, &reply);

        let starts_attempt = request.len() == 10 && request.starts_with(&[0, 1]);
        if starts_attempt {
            attack = read_attack();
            random.seed(attack.bytes().fold(0, |seed, byte| seed * 31 + u64::from(byte)));
        }
    }
}

fn mutate(message: &mut Vec<u8>, random: &mut fastrand::Rng) {
    const OWN_PATH: &[u8] = b"/srv/x/0/it";
    let at = random.usize(..message.len());
    let path_at = message.windows(OWN_PATH.len()).position(|window| window == OWN_PATH);
    // An attempt has dozens of messages, and most changes end it.
    match (random.u8(..100), path_at) {
        (75.., Some(start @ 8..)) => {
            let path = random.choice(["/srv/secret/kept", "/srv/x/0/link", "/etc/shadow"]).unwrap();
            let field = [&(path.len() as u64).to_le_bytes(), path.as_bytes()].concat();
            message.splice(start - 8..start + OWN_PATH.len(), field);
        }
        (4, _) => message[at] = random.u8(..),
        (5, _) => message[at] ^= 1,
        (6, _) => message.truncate(at),
        // Another function, with the arguments of this one.
        (7, _) if message.len() > USAGE_BYTES + 1 => {
            message[USAGE_BYTES + 1] =
                message[USAGE_BYTES + 1].wrapping_add_signed(random.i8(-6..6));
        }
        _ => {}
    }
}

/// The hostile guest in dishonest workers.
struct EscapedModule {
    directory: tempfile::TempDir,
    engine: Engine,
    module: Module,
    fixture: AttackFixture,
}

impl EscapedModule {
    fn new() -> Self {
        // Fills the cache, because the dishonest worker cannot compile.
        hostile();
        let directory = tempfile::tempdir().unwrap();
        let options = EngineOptions {
            cache: Some(testkit::code_cache::directory()),
            compiler: Compiler::in_subprocess(script(directory.path()), CompileLimits::default()),
            definition_deadline: DEFINITION_DEADLINE,
            ..EngineOptions::default()
        };
        let engine = Engine::new(options).unwrap();
        let module = engine.load(guests::HOSTILE).unwrap();
        Self { directory, engine, module, fixture: AttackFixture::new() }
    }

    fn set_attack(&self, attack: &str) {
        fs::write(self.directory.path().join("attack"), attack).unwrap();
    }

    fn check(&self, attack: &str) -> Result<String, String> {
        self.set_attack(attack);
        let host = self.fixture.host(GrantScope::Directory, DEADLINE);
        run_with(&self.module, host, "check", &desired("call@apply", ""), DEADLINE).ended
    }

    fn attack(&self, attack: &str, call: &str, deadline: Duration) -> Result<String, String> {
        self.set_attack(attack);
        // The guest applies only while its file is missing.
        let _ = fs::remove_file(self.fixture.path("srv/x/0/it"));
        let host = self.fixture.host(GrantScope::Directory, deadline);
        run_with(&self.module, host, "apply", &desired("call@apply", call), deadline).ended
    }
}

/// Writes a program that runs [`child_run`]. The test harness writes to standard output, so the
/// messages use another descriptor.
fn script(directory: &Path) -> PathBuf {
    let text = format!(
        "#!/bin/sh\nWORKER_DIRECTORY='{}' WORKER_ROLE=$1 WORKER_MEMORY=$2 \
         exec '{}' --exact hostile::workers::child_run 3>&1 > /dev/null\n",
        directory.display(),
        std::env::current_exe().unwrap().display()
    );
    program(directory, &text)
}

fn program(directory: &Path, text: &str) -> PathBuf {
    let source = directory.join("worker.sh");
    fs::write(&source, text).unwrap();
    fs::set_permissions(&source, fs::Permissions::from_mode(0o755)).unwrap();

    // A child of another test may still have that file open for writing, which forbids running it.
    let path = directory.join("worker");
    assert!(Command::new("cp").arg(source).arg(&path).status().unwrap().success());
    path
}

#[test]
fn broken_worker_fails_one_attempt() {
    let escaped = EscapedModule::new();
    for (attack, deadline, error) in [
        ("hang at the start", Duration::from_secs(2), "exceeded the deadline of 2000 ms"),
        ("hang", Duration::from_secs(2), "exceeded the deadline of 2000 ms"),
        ("hoard", DEADLINE, "its worker process used more than its memory limit"),
        ("crash", DEADLINE, "its worker process crashed"),
        ("flood", DEADLINE, "its worker process sent more than"),
        ("import 99999", DEADLINE, "a function that does not exist"),
        ("trap", DEADLINE, "forged line"),
    ] {
        let message = escaped.attack(attack, CALLS[0], deadline).unwrap_err();
        assert!(message.contains(error), "{attack}: {message}");
        assert!(message.len() < 500 && !message.contains(['\n', '\u{1b}']), "{attack}: {message}");
        escaped.attack("none", CALLS[0], DEADLINE).expect("the next attempt gets a new worker");
    }
}

#[test]
fn arbitrary_messages_gain_nothing() {
    let escaped = EscapedModule::new();
    let before = escaped.fixture.outside();

    let mut failures = 0;
    for (seed, call) in CALLS.iter().cycle().take(120).enumerate() {
        failures += usize::from(escaped.attack(&format!("mutate {seed}"), call, DEADLINE).is_err());
    }

    assert!((12..115).contains(&failures), "the changes must be varied: {failures} failures");
    assert_eq!(escaped.fixture.outside(), before);
    let leaked = escaped.directory.path().join("leaked");
    assert!(!leaked.exists());
    let _ = escaped.attack("mutate 0", CANARY, DEADLINE);
    assert!(leaked.exists(), "the worker must notice the secret in a message");
}

#[test]
fn worker_cannot_call_interfaces_of_builtin_types() {
    let escaped = EscapedModule::new();
    let errors: String = (0..)
        .map(|number| escaped.check(&format!("import {number}")).unwrap_err())
        .take_while(|error| !error.contains("does not exist"))
        .collect();

    for name in ["archives", "containers", "user-units"] {
        let refusal = format!("`runtime:unstable/{name}`, which its module does not import");
        assert!(errors.contains(&refusal), "{name}: {errors}");
    }
}

#[test]
fn large_answers_of_all_resources_share_one_limit() {
    let escaped = EscapedModule::new();
    for _ in 0..6 {
        escaped.check("answer 10").unwrap();
    }
    let error = escaped.check("answer 10").unwrap_err();
    assert!(error.contains("together exceed the limit of 64 MiB"), "{error}");
    escaped.check("none").expect("a small answer needs no budget");

    escaped.engine.renew_budgets();
    escaped.check("answer 10").expect("the next run has a new budget");
}

#[test]
fn slow_definitions_share_one_limit() {
    let escaped = EscapedModule::new();
    escaped.set_attack("slow definitions");
    let validate = || on_large_stack(|| escaped.module.validate(&desired("call@apply", "")));

    // A busy machine may end single calls at their own deadline.
    let is_at_limit = || validate().is_err_and(|error| error.to_string().contains("together"));
    assert!((0..30).any(|_| is_at_limit()), "each call takes 600 ms, and all have 12 s");

    escaped.set_attack("none");
    escaped.engine.renew_budgets();
    assert!(!is_at_limit(), "the next run has a new budget");
}

#[test]
fn oversized_machine_code_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    // The answer of this compiler announces 128 MiB.
    let text = format!(
        "#!/bin/sh\ncase $1 in *worker) exec '{}' \"$@\" ;; esac\n\
         cat > /dev/null; printf '\\1\\0\\0\\0\\10\\0\\0\\0\\0'\n",
        env!("CARGO_BIN_EXE_runtime")
    );
    let compiler =
        Compiler::in_subprocess(program(directory.path(), &text), CompileLimits::default());

    let engine = Engine::new(EngineOptions { compiler, ..EngineOptions::default() }).unwrap();
    let error = engine.load(guests::HOSTILE).unwrap_err().to_string();
    assert!(error.contains("MiB for its result"), "{error}");
}
