//! Protection against other users, for root and for ordinary users. The program rejects files and
//! directories that others could change, and names them. Also covers what an ordinary user may do.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use insta::assert_snapshot;
use testkit::{CommandOutput, TestNode, code_cache};

/// ID of an ordinary user.
const ANN: u32 = 54_321;

/// ID of another ordinary user.
const EVE: u32 = 54_322;

const SITE: &str = r#"
resource "file" "note" {
  path    = "/srv/note"
  content = "one\n"
}
"#;

/// A node whose files belong to `user`, with a copy of the program that every user can run.
struct UserNode {
    node: TestNode,
    user: u32,
    program: tempfile::TempDir,
}

impl UserNode {
    fn of(user: u32) -> Self {
        let program = tempfile::tempdir().unwrap();
        set_mode(program.path(), 0o755);
        fs::copy(env!("CARGO_BIN_EXE_runtime"), program.path().join("runtime")).unwrap();
        let node = TestNode::new(program.path().join("runtime"));
        node.write("site.hcl", SITE);
        node.write("root/srv/.keep", "");
        let user_node = Self { node, user, program };
        user_node.give("");
        set_mode(&user_node.path(""), 0o755);
        // Compiles as root, which puts `file` into the code cache of all tests.
        user_node.node.run(&["compile", "site.hcl", "-o", "site.wasm.tar"]).success();
        if user != 0 {
            user_node.copy_compiled_code();
        }
        user_node
    }

    /// Copies the compiled code of `file`. Root owns the copy and every user can read it, as on a
    /// real node.
    fn copy_compiled_code(&self) {
        let copy = self.program.path().join("code");
        fs::create_dir(&copy).unwrap();
        for file in code_cache::files_of(
            runtime::builtins::ALL.iter().find(|builtin| builtin.name == "file").unwrap(),
        ) {
            fs::copy(&file, copy.join(file.file_name().unwrap())).unwrap();
        }
        assert!(
            Command::new("chmod")
                .args(["-R", "u=rwX,go=rX"])
                .arg(&copy)
                .status()
                .unwrap()
                .success()
        );
    }

    fn path(&self, name: &str) -> PathBuf {
        self.node.path(name)
    }

    /// Makes the user the owner of a path and of everything below it.
    fn give(&self, name: &str) {
        let own = format!("{0}:{0}", self.user);
        assert!(
            Command::new("chown")
                .args(["-R", &own])
                .arg(self.path(name))
                .status()
                .unwrap()
                .success()
        );
    }

    fn make_directory(&self, name: &str, mode: u32) {
        fs::create_dir_all(self.path(name)).unwrap();
        self.give(name);
        set_mode(&self.path(name), mode);
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = self.node.command(arguments);
        let code =
            if self.user == 0 { code_cache::directory() } else { self.program.path().join("code") };
        command.env("RUNTIME_CACHE_DIR", code).uid(self.user).gid(self.user);
        command
    }

    fn run(&self, arguments: &[&str]) -> CommandOutput {
        self.output(&mut self.command(arguments))
    }

    fn output(&self, command: &mut Command) -> CommandOutput {
        CommandOutput::new(
            &command.output().unwrap(),
            self.path("").display().to_string().trim_end_matches('/'),
        )
    }
}

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
}

/// Runs a test as root and as an ordinary user.
fn as_each_user(test: impl Fn(&UserNode)) {
    insta::allow_duplicates! {
        for user in [0, ANN] {
            test(&UserNode::of(user));
        }
    }
}

#[test]
#[ignore = "needs root"]
fn writable_state_directory_is_refused() {
    as_each_user(|user_node| {
        user_node.make_directory("state", 0o770);
        for verb in ["plan", "apply"] {
            assert_snapshot!(user_node.run(&[verb, "site.wasm.tar"]), @r#"
            exit 74
            --- stderr
            error: the directory `$TEST/state` is not safe to use: `$TEST/state` can be written by other users
            hint: every directory from `/` down must belong to root or to you, and be writable only by its owner; if another user may have changed the state, also restore the state from a backup
            "#);
        }
        assert_eq!(
            fs::read_dir(user_node.path("state")).unwrap().count(),
            0,
            "the state directory must stay empty"
        );
        assert!(!user_node.path("root/srv/note").exists());
    });
}

#[test]
#[ignore = "needs root"]
fn writable_state_parent_is_refused() {
    as_each_user(|user_node| {
        user_node.make_directory("open", 0o777);
        user_node.make_directory("open/closed", 0o700);
        assert_snapshot!(user_node.run(&["apply", "site.wasm.tar", "--state-dir", "open/closed/state"]), @r#"
        exit 74
        --- stderr
        error: the directory `open/closed/state` is not safe to use: `$TEST/open` can be written by other users
        hint: every directory from `/` down must belong to root or to you, and be writable only by its owner; if another user may have changed the state, also restore the state from a backup
        "#);
        assert!(!user_node.path("open/closed/state").exists());
        set_mode(&user_node.path("open"), 0o1777);
        user_node.run(&["apply", "site.wasm.tar", "--state-dir", "open/closed/state"]).success();
    });
}

#[test]
#[ignore = "needs root"]
fn foreign_state_directory_is_refused() {
    as_each_user(|user_node| {
        user_node.make_directory("state", 0o755);
        chown(user_node.path("state"), Some(EVE), Some(EVE)).unwrap();
        assert_snapshot!(user_node.run(&["apply", "site.wasm.tar"]), @r#"
        exit 74
        --- stderr
        error: the directory `$TEST/state` is not safe to use: `$TEST/state` belongs to user id 54322
        hint: every directory from `/` down must belong to root or to you, and be writable only by its owner; if another user may have changed the state, also restore the state from a backup
        "#);
    });
}

#[test]
#[ignore = "needs root"]
fn writable_policy_is_refused() {
    as_each_user(|user_node| {
        user_node.node.write("policy.hcl", "");
        user_node.give("policy.hcl");
        set_mode(&user_node.path("policy.hcl"), 0o664);
        for verb in ["plan", "apply"] {
            assert_snapshot!(user_node.run(&[verb, "site.wasm.tar", "--policy", "policy.hcl"]), @r#"
            exit 65
            --- stderr
            error: other users can write to the policy `policy.hcl` (mode 0664)
            hint: check that nobody has changed the policy, then run `chmod go-w policy.hcl`
            "#);
        }
        chown(user_node.path("policy.hcl"), Some(EVE), None).unwrap();
        set_mode(&user_node.path("policy.hcl"), 0o644);
        assert_snapshot!(user_node.run(&["apply", "site.wasm.tar", "--policy", "policy.hcl"]), @r#"
        exit 65
        --- stderr
        error: the policy `policy.hcl` belongs to user id 54322, but must belong to root or the current user
        hint: check that nobody has changed the policy, then run `chown root policy.hcl`
        "#);
        assert!(!user_node.path("root/srv/note").exists());
    });
}

#[test]
#[ignore = "needs root"]
fn replaceable_policy_is_refused() {
    as_each_user(|user_node| {
        user_node.make_directory("open", 0o777);
        user_node.make_directory("open/closed", 0o700);
        user_node.node.write("open/closed/policy.hcl", testkit::ALLOW_BUILTINS);
        user_node.give("open/closed/policy.hcl");
        assert_snapshot!(user_node.run(&["apply", "site.wasm.tar", "--policy", "open/closed/policy.hcl"]), @r#"
        exit 65
        --- stderr
        error: other users can replace the policy `open/closed/policy.hcl`
          caused by: the directory `$TEST/open/closed` is not safe to use: `$TEST/open` can be written by other users
        hint: check that nobody has changed the policy, then move it, or copy it for `sudo` with `sudo install -m 644 open/closed/policy.hcl /root/`; every directory from `/` down must belong to root or to you, and be writable only by its owner
        "#);
        assert!(!user_node.path("root/srv/note").exists());
        set_mode(&user_node.path("open"), 0o755);
        user_node.run(&["apply", "site.wasm.tar", "--policy", "open/closed/policy.hcl"]).success();
    });
}

#[test]
#[ignore = "needs root"]
fn writable_code_cache_is_ignored() {
    as_each_user(|user_node| {
        user_node.make_directory("open", 0o777);
        user_node.make_directory("open/closed", 0o700);
        user_node.make_directory("group", 0o770);
        for (cache, named) in [("open/closed/new", "open"), ("group", "group")] {
            let output =
                user_node.run(&["-v", "plan", "site.wasm.tar", "--cache-dir", cache]).success();
            let expected = format!("`$TEST/{named}` can be written by other users");
            let line =
                output.stderr.lines().find(|line| line.contains("the code cache is not used"));
            assert!(line.is_some_and(|line| line.contains(&expected)), "{cache}: {output}");
        }
        assert_eq!(
            fs::read_dir(user_node.path("open/closed")).unwrap().count(),
            0,
            "nothing may be created below a directory that others can write"
        );
        assert_eq!(
            fs::read_dir(user_node.path("group")).unwrap().count(),
            0,
            "a directory that others can write must stay empty"
        );
        user_node.make_directory("own", 0o700);
        let output =
            user_node.run(&["-v", "plan", "site.wasm.tar", "--cache-dir", "own"]).success();
        assert!(!output.stderr.contains("code cache"), "{output}");
        assert!(
            fs::read_dir(user_node.path("own")).unwrap().count() > 0,
            "a private directory must be used"
        );
    });
}

const OF_OTHERS: &str = r#"
resource "file" "mine" {
  path    = "/srv/mine"
  content = "mine\n"
  mode    = "0600"
}

resource "file" "closed" {
  path    = "/srv/closed/file"
  content = "not mine\n"
}

resource "file" "hidden" {
  path   = "/srv/hidden/file"
  ensure = "absent"
}

resource "file" "given" {
  path    = "/srv/given"
  content = "for root\n"
  owner   = "root"
}

resource "file" "theirs" {
  path = "/srv/theirs"
  mode = "0666"
}

resource "file" "after" {
  path    = "/srv/after"
  content = "after\n"
  meta { require = [file.closed] }
}
"#;

#[test]
#[ignore = "needs root"]
fn unprivileged_run_changes_only_own_files() {
    let user_node = UserNode::of(ANN);
    for (directory, mode) in [("root/srv/closed", 0o755), ("root/srv/hidden", 0o700)] {
        fs::create_dir(user_node.path(directory)).unwrap();
        set_mode(&user_node.path(directory), mode);
    }
    user_node.node.write("root/srv/hidden/file", "stays");
    user_node.node.write("root/srv/theirs", "stays");
    user_node.node.write("others.hcl", OF_OTHERS);
    user_node.run(&["compile", "others.hcl", "-o", "others.wasm.tar"]).success();
    let before = user_node.run(&["plan", "others.wasm.tar"]);
    assert_snapshot!(before, @r#"
    exit 1
    --- stdout
    plan of others

      + file.mine will be created: /srv/mine
          mode = "0600"
          content:
            +mine

      + file.closed will be created: /srv/closed/file
          content:
            +not mine

      ! file.hidden failed: /srv/hidden/file
          error: cannot inspect the path: the operating system refused: accessing the parent directories of `/srv/hidden/file`: Permission denied

      + file.given will be created: /srv/given
          owner = "root"
          content:
            +for root

      ~ file.theirs will be updated: /srv/theirs
          mode = "0644" -> "0666" (less permissive than declared)

      + file.after will be created: /srv/after
          content:
            +after

    plan: 4 to create, 1 to update, 1 failed
    "#);
    assert_snapshot!(user_node.run(&["apply", "others.wasm.tar"]), @r#"
    exit 1
    --- stdout
    apply of others

      + file.mine created: /srv/mine
          mode = "0600"

      ! file.closed failed: /srv/closed/file
          error: cannot write the new file: the operating system refused: creating a staged file next to `/srv/closed/file`: Permission denied

      ! file.hidden failed: /srv/hidden/file
          error: cannot inspect the path: the operating system refused: accessing the parent directories of `/srv/hidden/file`: Permission denied

      ! file.given failed: /srv/given
          owner = "root"
          error: cannot write the new file: the operating system refused: changing the owner of `/srv/given`: Operation not permitted

      ! file.theirs failed: /srv/theirs
          mode = "0644" -> "0666" (less permissive than declared)
          error: cannot set owner, group and mode: the operating system refused: changing the mode of `/srv/theirs`: Operation not permitted

      ? file.after is blocked: requires `file.closed` (failed)

    apply: 1 created, 4 failed, 1 blocked
    "#);
    let mine = fs::metadata(user_node.path("root/srv/mine")).unwrap();
    assert_eq!((mine.uid(), mine.gid(), mine.mode() & 0o7777), (ANN, ANN, 0o600));
    let mut left: Vec<_> = fs::read_dir(user_node.path("root/srv"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    left.sort();
    assert_eq!(
        left,
        [".keep", "closed", "hidden", "mine", "theirs"],
        "failed changes must leave no files"
    );
    testkit::Ledger::read(&user_node.path("state")).assert_settled();
}

#[test]
#[ignore = "needs root"]
fn unprivileged_state_is_in_home() {
    let user_node = UserNode::of(ANN);
    let path = user_node.path("home/note");
    user_node.node.write("own.hcl", SITE.replace("/srv/note", &path.display().to_string()));
    user_node.run(&["compile", "own.hcl", "-o", "own.wasm.tar"]).success();
    let on_this_machine = |state_home: Option<&str>| {
        let mut command =
            Command::new(user_node.path("").join(user_node.command(&[]).get_program()));
        command
            .args(["apply", "own.wasm.tar", "--detailed-exitcode"])
            .current_dir(user_node.path(""))
            .uid(ANN)
            .gid(ANN);
        command
            .env_clear()
            .env("HOME", user_node.path("home"))
            .env("TMPDIR", user_node.path("home"));
        command.env("RUNTIME_CACHE_DIR", user_node.program.path().join("code"));
        if let Some(directory) = state_home {
            command.env("XDG_STATE_HOME", user_node.path(directory));
        }
        user_node.output(&mut command)
    };
    assert_snapshot!(on_this_machine(Some("home/given")), @"
    exit 2
    --- stdout
    apply of own

      + file.note created: $TEST/home/note

    apply: 1 created
    ");
    assert_eq!(fs::read_to_string(&path).unwrap(), "one\n");
    let state = fs::metadata(user_node.path("home/given/runtime/state.db")).unwrap();
    assert_eq!((state.uid(), state.mode() & 0o7777), (ANN, 0o600));
    assert_eq!(on_this_machine(Some("home/given")).code, Some(0));
    assert_eq!(
        on_this_machine(None).code,
        Some(0),
        "a converged object must succeed, regardless of the recorded state"
    );
    assert!(user_node.path("home/.local/state/runtime/state.db").exists());
}
