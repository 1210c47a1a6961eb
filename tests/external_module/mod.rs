//! A module outside the workspace: the template of `runtime module new`, built with
//! cargo-component and with `runtime module build`.
//!
//! Needs cargo-component 0.21 and, for modules that keep their WASI imports, the target
//! `wasm32-wasip2`. The examples in other languages need Python and Node.js, and install their own
//! toolchains. A test fails with an explanation if its tool is missing.
#![allow(clippy::disallowed_methods, reason = "a test: it runs programs in temporary directories")]

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use component_build::{Environment, Target, Toolchain, build_crate, interfaces};

/// Exports of a resource type.
const CONTRACT: [&str; 2] = ["runtime:module/definition@1.1.0", "runtime:module/lifecycle@1.1.0"];

fn toolchain(target: Target) -> Toolchain {
    Toolchain::find(&Environment::new(std::env::vars_os()), target).unwrap_or_else(|error| {
        panic!("{error}; this test needs it: {}", error.hint().unwrap_or_default())
    })
}

fn run(command: &mut Command) -> Output {
    let output =
        command.output().unwrap_or_else(|error| panic!("{command:?} cannot be run: {error}"));
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    assert!(
        output.status.success(),
        "{command:?} failed\n{}{}",
        text(&output.stdout),
        text(&output.stderr)
    );
    output
}

fn program() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_runtime"));
    command.env("RUNTIME_CACHE_DIR", testkit::code_cache::directory());
    command
}

fn runtime(arguments: &[&str]) -> Output {
    run(program().args(arguments))
}

/// A crate created by `runtime module new`. The target directory persists, so dependencies are
/// compiled once.
struct ExternalModule {
    directory: tempfile::TempDir,
    target: PathBuf,
}

impl ExternalModule {
    fn new(target: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        runtime(&[
            "module",
            "new",
            "greeting",
            directory.path().join("greeting").to_str().unwrap(),
        ]);
        // Pins the dependency versions of our workspace, so that new releases do not break these
        // tests.
        let lock = Path::new(env!("CARGO_MANIFEST_DIR")).join("../Cargo.lock");
        std::fs::copy(lock, directory.path().join("greeting/Cargo.lock")).unwrap();
        Self { directory, target: Path::new(env!("CARGO_TARGET_TMPDIR")).join(target) }
    }

    fn path(&self) -> PathBuf {
        self.directory.path().join("greeting")
    }

    /// Builds the crate with the command of the guide, and returns the path that the guide names.
    fn build_with_cargo_component(&self) -> PathBuf {
        let guide = include_str!("../../docs/authors/module-authoring.md");
        let (_, sentence) = guide.split_once("You can also build with ").unwrap();
        let [command, path] = [1, 3].map(|index| sentence.split('`').nth(index).unwrap());
        run(Command::new("sh")
            .args(["-c", command])
            .current_dir(self.path())
            .env("CARGO_TARGET_DIR", &self.target));
        self.target.join(path.strip_prefix("target/").unwrap())
    }

    /// Applies a manifest with one resource of the module to a separate root, under this policy.
    fn apply(&self, component: &Path, policy: &str) -> Output {
        let at = |name: &str| self.directory.path().join(name).to_str().unwrap().to_owned();
        std::fs::write(
            at("site.hcl"),
            "resource \"greeting\" \"hello\" {\n  path = \"/srv/hello\"\n  text = \"Hello\"\n}\n",
        )
        .unwrap();
        std::fs::write(at("policy.hcl"), policy).unwrap();
        std::fs::create_dir_all(at("root/srv")).unwrap();
        let module = format!("greeting={}", component.display());
        runtime(&["compile", &at("site.hcl"), "-o", &at("site.wasm.tar"), "--module", &module]);
        program()
            .args([
                "apply",
                &at("site.wasm.tar"),
                "--root",
                &at("root"),
                "--policy",
                &at("policy.hcl"),
            ])
            .output()
            .unwrap()
    }
}

/// Returns the policy rule suggested in the error message.
fn rule_in(refusal: &Output) -> String {
    let stderr = String::from_utf8_lossy(&refusal.stderr).into_owned();
    let (_, rule) =
        stderr.split_once("to the policy file:\n").unwrap_or_else(|| panic!("no rule in {stderr}"));
    rule.to_owned()
}

#[test]
#[ignore = "slow"]
fn module_of_cargo_component_converges() {
    let module = ExternalModule::new("module");
    let component = module.build_with_cargo_component();
    let by_cargo_component = interfaces(&std::fs::read(&component).unwrap()).unwrap();
    assert!(CONTRACT.iter().all(|name| by_cargo_component.exports.contains(&(*name).to_owned())));

    let output = module.directory.path().join("greeting.wasm");
    runtime(&["module", "build", module.path().to_str().unwrap(), "-o", output.to_str().unwrap()]);
    let by_module_build = interfaces(&std::fs::read(output).unwrap()).unwrap();
    assert_eq!(by_module_build.exports, by_cargo_component.exports);
    let foreign = by_module_build.imports.iter().find(|name| !name.starts_with("runtime:"));
    assert_eq!(foreign, None);
    assert_suggested_rule_allows_module(&module, &component);
}

/// Runs the README's commands in one shell. In place of `sudo`, the node is a directory.
#[test]
#[ignore = "slow"]
fn commands_of_readme_work() {
    let (node, repository) = (crate::cli::node(), Path::new(env!("CARGO_MANIFEST_DIR")).join(".."));
    let blocks = testkit::markdown::blocks(include_str!("../../README.md"));
    let lines =
        blocks.into_iter().filter(|block| block.info == "console").flat_map(|block| block.lines);
    let (commands, shown): (Vec<_>, Vec<_>) = lines.partition(|line| line.starts_with("$ "));
    let prelude = r#"PATH=${1%/*}:$PATH; cp -r "$0/docs" .; mkdir -p root/srv; sudo() { "$@" --root root; }; exec 2>&1"#;
    let script =
        commands.iter().fold(prelude.to_owned(), |script, line| script + "\n" + &line[2..]);
    let mut shell = Command::new("sh");
    shell
        .args(["-ec", &script])
        .arg(repository)
        .arg(env!("CARGO_BIN_EXE_runtime"))
        .current_dir(node.path(""));
    shell.env("RUNTIME_CACHE_DIR", testkit::code_cache::directory()).env_remove("CARGO_TARGET_DIR");
    let output = shell.output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(4), "{text}");
    assert!(
        shown.iter().flat_map(|line| line.split('…')).all(|part| text.contains(part)),
        "{text}"
    );
    assert!(node.read("root/srv/motd/message").starts_with("Welcome."));
}

fn assert_suggested_rule_allows_module(module: &ExternalModule, component: &Path) {
    let hello = module.directory.path().join("root/srv/hello");
    let refusal = module.apply(component, "");
    assert_eq!(refusal.status.code(), Some(4));
    let rule = rule_in(&refusal);
    let elsewhere = module.apply(component, &rule.replace("/srv/hello", "/srv/other"));
    assert_eq!(elsewhere.status.code(), Some(4), "{}", String::from_utf8_lossy(&elsewhere.stderr));
    assert!(!hello.exists(), "a refused run touches nothing");
    let allowed = module.apply(component, &rule);
    assert_eq!(allowed.status.code(), Some(0), "{}", String::from_utf8_lossy(&allowed.stderr));
    assert_eq!(std::fs::read_to_string(hello).unwrap(), "Hello\n");
}

#[test]
#[ignore = "slow"]
fn inspect_accepts_module_with_wasi() {
    let module = ExternalModule::new("module");
    let component =
        build_crate(&toolchain(Target::Wasip2), &module.path(), &module.target).unwrap();
    let interfaces = interfaces(&component.bytes).unwrap();
    assert!(
        CONTRACT.iter().all(|name| interfaces.exports.iter().any(|export| export == name)),
        "{:?}",
        interfaces.exports
    );
    assert!(
        interfaces.imports.iter().any(|name| name.starts_with("wasi:")),
        "{:?}",
        interfaces.imports
    );

    let path = module.directory.path().join("greeting.wasm");
    std::fs::write(&path, &component.bytes).unwrap();
    let output = runtime(&["module", "inspect", path.to_str().unwrap()]);
    assert!(String::from_utf8_lossy(&output.stdout).contains("greeting"));
}

/// Runs `module try`, which begins with `module check`.
fn assert_passes_trial(command: &mut Command, options: &[&str]) {
    command.args(["module", "try", "--image"]).arg(testkit::machine::System::Debian.root());
    let output = run(command.args(options));
    assert!(output.stdout.ends_with(b"\n15 passed, 0 failed, 0 not tried\n"), "{output:?}");
}

#[test]
#[ignore = "slow"]
fn module_template_passes_its_trial() {
    let module = ExternalModule::new("external-try");
    assert_passes_trial(
        program().current_dir(module.path()).env("CARGO_TARGET_DIR", &module.target),
        &[],
    );
}

#[test]
#[ignore = "slow"]
fn small_world_example_passes_its_trial() {
    let directory = tempfile::tempdir().unwrap();
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).join("small-world");
    // The template has the same attributes, so its samples and its steps fit.
    let script = r#"
        "$RUNTIME" module new note template
        cp -r "$REPOSITORY"/docs/examples/modules/note/* template/samples.hcl template/try.hcl .
        mkdir wit; cp "$REPOSITORY/wit/deps/simple/simple.wit" wit
        cargo component build --release"#;
    run(Command::new("sh")
        .args(["-ec", script])
        .current_dir(directory.path())
        .env("RUNTIME", env!("CARGO_BIN_EXE_runtime"))
        .env("REPOSITORY", repository)
        .env("CARGO_TARGET_DIR", &target));

    let component = target.join("wasm32-wasip1/release/note.wasm");
    let mut command = program();
    command.current_dir(directory.path());
    assert_passes_trial(&mut command, &["--component", component.to_str().unwrap()]);
}

#[test]
#[ignore = "slow"]
fn module_template_tests_pass() {
    let module = ExternalModule::new("module-native");
    let toolchain = toolchain(Target::Bare);
    let mut command = toolchain.command(Path::new("cargo"));
    command
        .args(["test", "--lib"])
        .current_dir(module.path())
        .env("CARGO_TARGET_DIR", &module.target);
    let output = run(&mut command);
    assert!(String::from_utf8_lossy(&output.stdout).contains("test result: ok. 2 passed"));
}

/// Builds an example of `docs/authors/other-languages` to `note.wasm` with a shell script, and applies it
/// under the rule of `module inspect`.
fn assert_example_converges(file: &str, script: &str) {
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let node = crate::cli::node();
    node.write(
        file,
        std::fs::read(repository.join("docs/authors/other-languages").join(file)).unwrap(),
    );
    run(Command::new("cp").arg("-r").args([repository.join("wit"), node.path("wit")]));
    run(Command::new("sh").args(["-ec", script]).current_dir(node.path("")));
    let inspected = node.run(&["module", "inspect", "note.wasm"]).success();
    let digest =
        runtime_model::digest::ComponentDigest::of(&std::fs::read(node.path("note.wasm")).unwrap());
    let rule = testkit::guests::policy_rule(&inspected.stdout);
    node.write("policy.hcl", rule.replace("sha256:[digest]", &digest.to_string()));
    node.write("root/srv/.keep", "");
    for (text, summary) in [("a", "1 created"), ("a", "no changes"), ("ä", "1 updated")] {
        let module = "module \"note\" { source = \"./note.wasm\" }";
        let attributes = format!("path = \"/srv/note\"\ntext = \"{text}\"");
        node.write("site.hcl", format!("{module}\nresource \"note\" \"a\" {{\n{attributes}\n}}\n"));
        let applied = node.run(&["apply", "site.hcl", "--policy=policy.hcl"]).success();
        assert!(applied.stdout.contains(summary), "{applied}");
        assert_eq!(node.read("root/srv/note"), text);
    }
}

#[test]
#[ignore = "slow"]
fn javascript_example_converges() {
    assert_example_converges(
        "note.js",
        "npm install --silent --prefix . @bytecodealliance/jco@1.43.0 @bytecodealliance/componentize-js@0.23.0
         npx jco componentize note.js --wit wit/ --world-name resource-type --disable all -o note.wasm",
    );
}
