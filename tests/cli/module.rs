//! Commands for module authors, such as `module new`, `build` and `inspect`, and a custom module
//! on a node.

use std::fs::File;
use std::path::{Path, PathBuf};

use component_build::{Environment, Target, Toolchain, nested_target_directory};
use insta::assert_snapshot;
use testkit::TestNode;

use crate::cli::node;

/// `modules/build/tests/outside.rs` has the same directories, so Debian's toolchain compiles the
/// standard library only once for both.
fn greeting_crate() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join("outside")
}

/// Returns the target directory of the built-in components, and that of [`greeting_crate`].
fn target_directories() -> [PathBuf; 2] {
    let toolchain = Toolchain::find(&Environment::new(std::env::vars_os()), Target::Bare).unwrap();
    let (components, origin) =
        (nested_target_directory(&greeting_crate()), toolchain.origin().name());
    [components.join(origin), components.join(format!("outside-{origin}"))]
}

/// Creates the crate `greeting`, builds it to `greeting.wasm`, and returns its digest.
fn build_greeting(node: &TestNode) -> String {
    let krate = greeting_crate();
    let _ = std::fs::remove_dir_all(&krate);
    node.run(&["module", "new", "greeting", krate.to_str().unwrap()]).success();
    // Pins the dependency versions of our workspace, so that new releases do not break this test.
    std::fs::copy(
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../Cargo.lock"),
        krate.join("Cargo.lock"),
    )
    .unwrap();
    // With the profile of the built-in components, cargo reuses their macros. The WebAssembly code
    // has other flags, and must not replace theirs.
    let [builtin, own] = target_directories();
    let (macros, link) = (builtin.join("release"), own.join("runtime/release"));
    for directory in [&macros, &own.join("runtime")] {
        std::fs::create_dir_all(directory).unwrap();
    }
    let _ = std::fs::remove_file(&link);
    std::os::unix::fs::symlink(macros, link).unwrap();
    let profile = "profile.release.package.serde_json.opt-level = 's'";
    node.write(krate.join(".cargo/config.toml").to_str().unwrap(), profile);
    let output = run_with_compiler(
        node,
        &["module", "build", krate.to_str().unwrap(), "-o", "greeting.wasm"],
    );
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

fn run_with_compiler(node: &TestNode, arguments: &[&str]) -> std::process::Output {
    let mut command = node.command(arguments);
    let [_, target_directory] = target_directories();
    command.env("CARGO_TARGET_DIR", target_directory);
    // Compilers need these variables of this computer.
    for name in [
        "PATH",
        "HOME",
        "CARGO_HOME",
        "RUSTUP_HOME",
        "RUSTUP_TOOLCHAIN",
        "RUNTIME_WASM_TOOLCHAIN",
        "CARGO_NET_OFFLINE",
    ] {
        if let Some(value) = std::env::var_os(name) {
            command.env(name, value);
        }
    }
    command.output().unwrap()
}

#[test]
fn inspect_describes_built_in_module() {
    assert_snapshot!(node().run(&["module", "inspect", "file"]), @r#"
    exit 0
    --- stdout
    reach    root, because it writes files that may run as root
    type     file
    summary  A file, a directory or a symbolic link at a path, or its absence.
    schema   1
    digest   sha256:[digest]

    attributes
      path         string                                                   required, identity, exported
          Absolute path on the node, without `.`, `..`, double or trailing slashes. `links` controls the handling of a symbolic link at this path.
      ensure       "file" | "directory" | "symlink" | "absent" | "present"  identity, nullable, exported, default "file"
          Type of object that must exist at the path, or `absent`.
      force        boolean                                                  identity, destructive, nullable, default false
          If true, an object of another type may be replaced, and a directory may be removed with all its contents.
      links        "refuse" | "replace" | "follow"                          identity, nullable, default "refuse"
          Handling of a symbolic link at the path if `ensure` is `file` or `directory`. `refuse` fails, `replace` puts the file or directory in place of the link, and `follow` manages the destination of the link, which must be listed in `leads_to`.
      leads_to     list of string                                           identity, nullable
          Allowed destinations of a link at the path, with `links = "follow"`: absolute paths that contain no links. The resource claims them like the path itself, so no other resource can manage them.
      parents      boolean                                                  identity, nullable, default false
          If true, missing parent directories are created with mode 0755. In a directory of `owner` they belong to that user, elsewhere to the user of the run (root). They are not managed further: declare a directory if its owner or mode matters.
      if_exists    boolean                                                  nullable, default false
          If true, nothing is created: a missing object needs no change. Existing objects are managed as usual.
      if_missing   boolean                                                  nullable, default false
          If true, the content is written only if the file is missing. An existing file keeps its content.
      content      string                                                   nullable
          Content of the file, as text. Cannot be combined with `source`.
      source       string                                                   source, nullable
          File with the content: a path beneath the manifest's directory, or an `https` URL. Cannot be combined with `content`.
      checksum     string                                                   nullable, checksum of source
          Expected digest of `source`: `sha256:` and 64 lower-case hex digits, or `sha512:` and 128. A URL needs it, or a pin from `runtime fetch`.
      node_source  string                                                   identity, nullable
          Absolute path of a file on the node whose content is copied. Without `mode`, the copy of a private file gets 0600.
      owner        string or integer                                        nullable, exported
          Owner of the object: a user name or a numeric id. Names are looked up on the node.
      group        string or integer                                        nullable, exported
          Group of the object: a name or a numeric id. Names are looked up on the node.
      mode         string                                                   nullable, exported
          Permissions: octal, as `0644` or `644`, or symbolic as for `chmod`, such as `u=rw,go=r` or `go-w`. Other resources read a mode that sets all bits as four octal digits.
      write        "atomic" | "in-place"                                    nullable, default "atomic"
          Method of replacing existing content. `atomic` puts a complete new file in place. `in-place` overwrites the existing file, so readers may briefly see a mixture. A mounted file is always written in place.
      backup       integer                                                  identity, nullable, default 0
          Number of replaced versions to keep next to the file, from 0 to 100. `NAME.~1~` is the newest. No other resource can manage these files. Sensitive content is never kept.
      validate     list of string                                           identity, nullable
          Program that must accept the change, by its absolute path, and its arguments: `["/usr/sbin/nginx", "-t"]`. `{}` in an argument is replaced by the path of the file. The program runs before anything is written, also in a plan. It sees a private copy of the node in which every file of the manifest has its planned content. Unless it exits with code 0, the change fails. Files of sshd, sudo and apt have a default.
      target       string                                                   nullable, exported
          Destination of a symbolic link, stored exactly as written.

    ensure
      file       default, also present  A regular file. If none exists and neither `content` nor `source` is given, an empty one is created.
      directory                         A directory. Its contents are not managed.
      symlink                           A symbolic link to `target`.
      absent                            No object. A directory that is not empty is removed only with `force`.

    requested permissions
      files.read       /**  to compare declared files with the node
      files.write      /**  to create, change and remove declared files
      processes.query  *    to run the program in `validate` on a private copy of the node
      accounts.read    *    to look up the numeric ids of owners and groups

    policy: built in, so these permissions are granted unless the policy restricts them
    "#);
}

#[test]
fn inspect_rejects_non_component() {
    let node = node();
    node.write("text.wasm", "not wasm");
    // The rest of the message comes from wasmtime.
    let output = node.run(&["module", "inspect", "text.wasm"]).exits_with(65);
    assert!(
        output.stderr.starts_with(
            "error: the component sha256:[digest] is not a valid WebAssembly component\n"
        ),
        "{output}"
    );
    assert_snapshot!(node.run(&["module", "inspect", "./file"]), @r"
    exit 74
    --- stderr
    error: cannot read `./file`
      caused by: No such file or directory (os error 2)
    ");
}

#[test]
fn new_never_overwrites_crate() {
    let node = node();
    assert_snapshot!(node.run(&["module", "new", "greeting"]), @"
    exit 0
    --- stderr
    wrote a crate for `greeting` to `greeting`, 126 files
    next: edit `src/lib.rs` in that directory, and run there
      cargo test --lib
      runtime module build -o greeting.wasm
    ");
    assert_snapshot!(node.run(&["module", "new", "greeting"]), @r"
    exit 64
    --- stderr
    usage error: `greeting` is not an empty directory
    hint: choose another directory: `runtime module new NAME DIR`
    ");
    assert_snapshot!(node.run(&["module", "new", "file"]), @r"
    exit 64
    --- stderr
    usage error: `file` is the name of a built-in module
    hint: choose another one, such as `acme_file`
    ");
    assert_snapshot!(node.run(&["module", "new", "Greeting"]), @r"
    exit 64
    --- stderr
    error: invalid value 'Greeting' for '<NAME>': `Greeting` is not a valid resource type name: lower-case letters, digits and `_`, starting with a letter, at most 63 bytes

    For more information, try '--help'.
    ");
}

#[test]
fn new_module_runs_within_grant() {
    let node = node();
    let lock = File::create(greeting_crate().with_extension("lock")).unwrap();
    lock.lock().unwrap();
    let digest = build_greeting(&node);
    assert_snapshot!(node.run(&["module", "inspect", "greeting.wasm"]), @r#"
    exit 0
    --- stdout
    reach    contained; writes files that other programs may trust
    type     greeting
    summary  A file with one line of text.
    schema   1
    digest   sha256:[digest]

    attributes
      path    string                required, identity, exported
          Absolute path of the file.
      text    string                required
          Text of the line, without a line break.
      ensure  "present" | "absent"  exported, default "present"
          Existence of the object.

    ensure
      present  default  The object exists.
      absent            The object does not exist.

    requested permissions
      files.read   /srv/**  to read the object
      files.write  /srv/**  to change the object

    policy rule that grants them
      module "greeting" {
        digest = "sha256:[digest]"
        files { read = ["/srv/**"] }
        files { write = ["/srv/**"] }
      }
    "#);

    let samples = greeting_crate().join("samples.hcl");
    let check = node
        .run(&["module", "check", "greeting.wasm", "--declaration", samples.to_str().unwrap()])
        .success();
    assert!(check.stdout.contains(" 0 failed, 0 not tried"), "{check}");

    node.write(
        "site.hcl",
        "resource \"greeting\" \"hello\" {\n  path = \"/srv/hello\"\n  text = \"Hello\"\n}\n",
    );
    node.write("root/srv/.keep", "");
    node.run(&["compile", "site.hcl", "-o", "site.wasm.tar", "--module", "greeting=greeting.wasm"])
        .success();
    node.write("empty.hcl", "");
    assert_snapshot!(node.run(&["apply", "site.wasm.tar", "--policy", "empty.hcl"]), @r#"
    exit 4
    --- stderr
    refused: no policy rule allows the module `greeting` (sha256:[digest])
    hint: to allow this, add to the policy file:
      module "greeting" {
        digest = "sha256:[digest]"
        files {
          read  = ["/srv/hello"]
          write = ["/srv/hello"]
        }
      }
    "#);

    let rule = |scope: &str| {
        let files = format!("files {{\n    read  = [\"{scope}\"]\n    write = [\"{scope}\"]\n  }}");
        format!("module \"greeting\" {{\n  digest = \"{digest}\"\n  {files}\n}}\n")
    };
    node.write("narrow.hcl", rule("/srv/greetings/**"));
    assert_snapshot!(node.run(&["apply", "site.wasm.tar", "--policy", "narrow.hcl"]), @r#"
    exit 4
    --- stderr
    refused: `greeting` requires permission to read `/srv/hello` and 1 more, which the policy does not grant
    hint: to allow this, add to the policy file:
      module "greeting" {
        digest = "sha256:[digest]"
        files {
          read  = ["/srv/hello"]
          write = ["/srv/hello"]
        }
      }
    "#);
    assert!(!node.path("root/srv/hello").exists());

    node.write("policy.hcl", rule("/srv/**"));
    assert_snapshot!(node.run(&["apply", "site.wasm.tar", "--policy", "policy.hcl"]), @r#"
    exit 0
    --- stdout
    apply of site

      + greeting.hello created: /srv/hello
          text = "Hello"

    apply: 1 created
    "#);
    assert_eq!(node.read("root/srv/hello"), "Hello\n");

    // `--dev` accepts another digest under a rule, and grants no more than the rule.
    let (krate, source) = (greeting_crate(), greeting_crate().join("src/lib.rs"));
    let edited = std::fs::read_to_string(&source).unwrap().replace("A file with", "A page with");
    std::fs::write(source, edited).unwrap();
    node.write("root/srv/hello", "other\n");
    for (policy, code, text) in
        [("empty.hcl", 4, "other\n"), ("narrow.hcl", 4, "other\n"), ("policy.hcl", 0, "Hello\n")]
    {
        let arguments = ["apply", "site.hcl", "--policy", policy, "--dev", krate.to_str().unwrap()];
        let output = run_with_compiler(&node, &arguments);
        assert_eq!(
            (output.status.code(), &*node.read("root/srv/hello")),
            (Some(code), text),
            "{output:?}"
        );
    }
    let [_, target_directory] = target_directories();
    let rebuilt = target_directory.join("runtime/greeting.wasm");
    let module = format!("greeting={}", rebuilt.display());
    let refused = node.run(&["plan", "site.hcl", "--policy", "policy.hcl", "--module", &module]);
    assert!(refused.to_string().starts_with("exit 4"), "{refused}");
}

#[test]
fn check_passes_built_in_module() {
    assert_snapshot!(node().run(&["module", "check", "file"]), @r"
    exit 0
    --- stdout
    `file`, sha256:[digest]: 9 declarations given, 32 generated

      passed  describe-total         `describe` always returns a description
      passed  describe-valid         the description is within the limits, and its names, types, defaults and selectors are consistent
      passed  describe-documented    the type and each attribute, block, output and value of `ensure` have documentation
      passed  describe-stable        `describe` returns the same result in any instance and process
      passed  capability-asks        each requested permission exists, is requested once and has a reason
      passed  imports-none           definition functions call only the declaration and the catalog
      passed  limits-kept            definition functions stay well within their limits of time, memory and stack
      passed  never-traps            definition functions return a result or an error for every input
      passed  answers-form           results are JSON within the limits of the contract
      passed  reads-described        definition functions read only attributes and blocks that `describe` lists
      passed  identity-reads         `identity` reads only identity attributes
      passed  samples-accepted       each declaration of the author compiles
      passed  compile-pure           the same declaration compiles to the same bytes in any instance, order and process
      passed  answers-repeat         all other functions also return the same result each time
      passed  default-omitted        setting an attribute to its default has the same result as omitting it
      passed  deferred-passed-on     `compile` returns a parameter error if it reads a value that only the node knows
      passed  ensure-words           each value of `ensure` and each alias is accepted
      passed  ensure-canonical       canonical values of `ensure` stay unchanged, and aliases become canonical
      passed  assets-named           assets refer to attributes that `describe` lists, and URLs have a checksum
      passed  assign-slots           each requested slot accepts its asset, plain or sensitive, and no other slot does
      passed  validate-accepts       `validate` accepts the results of `compile`
      passed  validate-semantics     the results of `validate` are valid: a timeout from 1 ms to 24 h, known domains, actions and assets
      passed  identity-footprint     `identity` and `validate` return the same claims, effects and paths
      passed  validate-unknown       `validate` rejects unknown fields at every level
      passed  validate-types         `validate` rejects values of the wrong type
      passed  validate-strict        `validate` rejects all other states that `compile` cannot return
      passed  view-declared          `test-view` shows each attribute by its canonical name, and null if it is not managed
      passed  export-equals          an exported attribute has the value that `compile` uses
      passed  export-reads           an export reads only the attributes that it needs
      passed  relationships-own      each derived order connects the resource with another one in the catalog
      -       relationships-actions  no order was derived for an action
      passed  selectors-total        migration, equality and replacement are supported exactly where they are declared
      passed  messages-silent        messages never quote values

    33 rules: 32 passed, 0 failed, 0 not tried, 1 not applicable
    ");
}

#[test]
fn check_without_declarations_skips_rules() {
    let node = node();
    node.write("broken.wasm", testkit::guests::BROKEN);
    let output = node.run(&[
        "module",
        "check",
        "broken.wasm",
        "--rule",
        "samples-accepted",
        "--rule",
        "imports-none",
    ]);
    assert_snapshot!(output, @r"
    exit 3
    --- stdout
    `broken`, sha256:[digest]: 0 declarations given, 12 generated

      passed     imports-none      definition functions call only the declaration and the catalog
      not tried  samples-accepted  no declaration: pass a file with `--declaration`

    2 rules: 1 passed, 0 failed, 1 not tried, 0 not applicable
    ");
}

#[test]
fn check_explains_failed_rule() {
    let node = node();
    node.write("broken.wasm", testkit::guests::broken("validate-unknown"));
    node.write("samples.hcl", "resource \"broken\" \"bare\" {\n  path = \"/srv/bare\"\n}\n");
    let check = [
        "module",
        "check",
        "broken.wasm",
        "--declaration",
        "samples.hcl",
        "--rule",
        "validate-unknown",
    ];
    assert_snapshot!(node.run(&check), @r#"
    exit 1
    --- stdout
    `broken`, sha256:[digest]: 1 declaration given, 23 generated

      FAILED  validate-unknown  `validate` rejects unknown fields at every level
          failure: `validate` accepts a state in which `.` has an unknown field [bare]
            with {"ensure":"present","mode":"0644","no_such_name":1,"path":"/srv/bare"}
          and 11 more
          reproduce with: runtime module check broken.wasm --declaration samples.hcl --rule validate-unknown

    1 rule: 0 passed, 1 failed, 0 not tried, 0 not applicable
    "#);
    assert_snapshot!(node.run(&[&check[..], &["--json"]].concat()), @r#"
    exit 1
    --- stdout
    {"record":"rule","version":1,"seq":0,"rule":"validate-unknown","holds":"`validate` rejects unknown fields at every level","verdict":"failed","reason":null,"tried":12,"findings":[{"declaration":"bare","input":{"ensure":"present","mode":"0644","no_such_name":1,"path":"/srv/bare"},"severity":"failure","what":"`validate` accepts a state in which `.` has an unknown field"}],"more":11,"again":"runtime module check broken.wasm --declaration samples.hcl --rule validate-unknown"}
    {"record":"result","version":1,"seq":1,"command":"module check","exit":1,"outcome":"failed","data":{"component":"sha256:[digest]","declarations":{"given":1,"made":23},"failed":1,"not_applicable":0,"not_tried":0,"passed":0,"type":"broken"}}
    "#);
}

#[test]
fn check_rejects_invalid_arguments() {
    let node = node();
    node.write("samples.hcl", "resource \"file\" \"a\" {\n  path = facts.hostname\n}\n");
    assert_snapshot!(node.run(&["module", "check", "file", "--declaration", "samples.hcl"]), @r"
    exit 65
    --- stderr
    error: `path` is known only on the node
     --> samples.hcl:2:10
      |
    2 |   path = facts.hostname
      |          ^^^^^^^^^^^^^^
      |
      = help: use constant values to check a module
    ");
    assert_snapshot!(node.run(&["module", "check", "file", "--rule", "compile-purr"]), @r"
    exit 64
    --- stderr
    error: invalid value 'compile-purr' for '--rule <RULE>': unknown rule; did you mean `compile-pure`?

    For more information, try '--help'.
    ");
    assert_eq!(node.run(&["module", "check", "gone.wasm"]).code, Some(74));
}

#[test]
fn list_shows_built_in_modules() {
    assert_snapshot!(node().run(&["module", "list"]), @r"
    exit 0
    --- stdout
    acme_certificate   A certificate of Let's Encrypt or another ACME authority, in `/etc/letsencrypt/live/NAME`.
    alternative        The choice in a group of `update-alternatives`, such as the editor or Java.
    archive            The files of a tar or zip archive in a directory, or their absence.
    block              A marked block of lines in a text file, or its absence.
    certificate        A TLS certificate with its private key, renewed before it expires.
    compose            The containers of a project of Docker Compose, up to date and running.
    container          A container of Docker or podman.
    cron               A command that cron runs on a schedule.
    debconf            The answer to a question that a Debian package asks when it is installed.
    exec               A command that runs only when it is needed.
    file               A file, a directory or a symbolic link at a path, or its absence.
    filesystem         An ext4 or XFS file system, created only on a blank device, and never erased.
    firewall           The firewall as a whole, with nftables, ufw or firewalld.
    firewall_rule      One rule for incoming connections, for ufw, firewalld or nftables.
    git                A checkout of a git repository, at a branch, tag or commit.
    group              A group of users, or its absence.
    host               Name, time zone, locale and known addresses of the machine.
    kernel_module      A module of the kernel that is loaded or blocked, now and after a reboot.
    key_pair           A private key for ssh that is made on the node, with its public key in `PATH.pub`.
    line               A line in a text file, or its absence.
    mount              A mounted file system, now and after a reboot.
    mysql_database     A database of the local MariaDB or MySQL server.
    mysql_user         An account of the local MariaDB or MySQL server, with its grants.
    package            A package of the system's package manager: installed, at a version, at the latest version, or removed.
    package_apk        Packages of apk-tools, on Alpine and derived systems.
    package_apt        Packages of dpkg and apt-get, on Debian and derived systems.
    package_dnf        Packages of rpm and dnf, on Fedora, Red Hat and derived systems.
    package_pacman     Packages of pacman, on Arch and derived systems.
    package_zypper     Packages of rpm and zypper, on SUSE and derived systems.
    permissions        Owner, group and mode of everything in a directory.
    pip                Python packages in a virtual environment, which is created if it is missing.
    postgres_database  A database of the local PostgreSQL server.
    postgres_grant     The privileges of a PostgreSQL role on a database, a schema, or its tables, sequences or functions.
    postgres_role      A role of the local PostgreSQL server: an account, or a group of accounts.
    query              A value from the node: a command's output, a file, a directory or an account.
    registry_login     The login with which Docker and podman pull images from a private registry.
    repository         A source of packages for apt, dnf, zypper, apk or pacman, or its absence.
    selinux_boolean    A boolean of the SELinux policy, now and after a reboot.
    selinux_fcontext   The SELinux type of a file, or of a directory with everything in it.
    selinux_port       The SELinux type of a port, so that a confined service may use the port.
    service            A service of the init system: running or stopped, started at boot or not.
    service_openrc     Services on systems with OpenRC as the init system.
    service_systemd    Services on systems with systemd as the init system.
    setting            Values in a configuration file, or their absence.
    ssh_key            Keys with which a user can log in over SSH.
    swap               A swap file, in use now and after a reboot.
    sysctl             Kernel parameters, in the running kernel and after a reboot.
    timer              A command that systemd runs on a schedule.
    tree               A directory and its files.
    upgrade            Upgrades of all installed packages, or only their security updates.
    user               A user account, or its absence.
    user_service       A unit of a user's own systemd, such as a rootless quadlet. It also runs while the user is not logged in.
    ");
    let record = node().run(&["module", "list", "--json"]).success();
    assert_snapshot!(record, @r#"
    exit 0
    --- stdout
    {"record":"result","version":1,"seq":0,"command":"module list","exit":0,"outcome":"done","data":{"modules":[{"digest":"sha256:[digest]","name":"acme_certificate","schema_version":1,"summary":"A certificate of Let's Encrypt or another ACME authority, in `/etc/letsencrypt/live/NAME`."},{"digest":"sha256:[digest]","name":"alternative","schema_version":1,"summary":"The choice in a group of `update-alternatives`, such as the editor or Java."},{"digest":"sha256:[digest]","name":"archive","schema_version":1,"summary":"The files of a tar or zip archive in a directory, or their absence."},{"digest":"sha256:[digest]","name":"block","schema_version":1,"summary":"A marked block of lines in a text file, or its absence."},{"digest":"sha256:[digest]","name":"certificate","schema_version":1,"summary":"A TLS certificate with its private key, renewed before it expires."},{"digest":"sha256:[digest]","name":"compose","schema_version":1,"summary":"The containers of a project of Docker Compose, up to date and running."},{"digest":"sha256:[digest]","name":"container","schema_version":1,"summary":"A container of Docker or podman."},{"digest":"sha256:[digest]","name":"cron","schema_version":1,"summary":"A command that cron runs on a schedule."},{"digest":"sha256:[digest]","name":"debconf","schema_version":1,"summary":"The answer to a question that a Debian package asks when it is installed."},{"digest":"sha256:[digest]","name":"exec","schema_version":1,"summary":"A command that runs only when it is needed."},{"digest":"sha256:[digest]","name":"file","schema_version":1,"summary":"A file, a directory or a symbolic link at a path, or its absence."},{"digest":"sha256:[digest]","name":"filesystem","schema_version":1,"summary":"An ext4 or XFS file system, created only on a blank device, and never erased."},{"digest":"sha256:[digest]","name":"firewall","schema_version":1,"summary":"The firewall as a whole, with nftables, ufw or firewalld."},{"digest":"sha256:[digest]","name":"firewall_rule","schema_version":1,"summary":"One rule for incoming connections, for ufw, firewalld or nftables."},{"digest":"sha256:[digest]","name":"git","schema_version":1,"summary":"A checkout of a git repository, at a branch, tag or commit."},{"digest":"sha256:[digest]","name":"group","schema_version":1,"summary":"A group of users, or its absence."},{"digest":"sha256:[digest]","name":"host","schema_version":1,"summary":"Name, time zone, locale and known addresses of the machine."},{"digest":"sha256:[digest]","name":"kernel_module","schema_version":1,"summary":"A module of the kernel that is loaded or blocked, now and after a reboot."},{"digest":"sha256:[digest]","name":"key_pair","schema_version":1,"summary":"A private key for ssh that is made on the node, with its public key in `PATH.pub`."},{"digest":"sha256:[digest]","name":"line","schema_version":1,"summary":"A line in a text file, or its absence."},{"digest":"sha256:[digest]","name":"mount","schema_version":1,"summary":"A mounted file system, now and after a reboot."},{"digest":"sha256:[digest]","name":"mysql_database","schema_version":1,"summary":"A database of the local MariaDB or MySQL server."},{"digest":"sha256:[digest]","name":"mysql_user","schema_version":1,"summary":"An account of the local MariaDB or MySQL server, with its grants."},{"digest":"sha256:[digest]","name":"package","schema_version":1,"summary":"A package of the system's package manager: installed, at a version, at the latest version, or removed."},{"digest":"sha256:[digest]","name":"package_apk","schema_version":1,"summary":"Packages of apk-tools, on Alpine and derived systems."},{"digest":"sha256:[digest]","name":"package_apt","schema_version":1,"summary":"Packages of dpkg and apt-get, on Debian and derived systems."},{"digest":"sha256:[digest]","name":"package_dnf","schema_version":1,"summary":"Packages of rpm and dnf, on Fedora, Red Hat and derived systems."},{"digest":"sha256:[digest]","name":"package_pacman","schema_version":1,"summary":"Packages of pacman, on Arch and derived systems."},{"digest":"sha256:[digest]","name":"package_zypper","schema_version":1,"summary":"Packages of rpm and zypper, on SUSE and derived systems."},{"digest":"sha256:[digest]","name":"permissions","schema_version":1,"summary":"Owner, group and mode of everything in a directory."},{"digest":"sha256:[digest]","name":"pip","schema_version":1,"summary":"Python packages in a virtual environment, which is created if it is missing."},{"digest":"sha256:[digest]","name":"postgres_database","schema_version":1,"summary":"A database of the local PostgreSQL server."},{"digest":"sha256:[digest]","name":"postgres_grant","schema_version":1,"summary":"The privileges of a PostgreSQL role on a database, a schema, or its tables, sequences or functions."},{"digest":"sha256:[digest]","name":"postgres_role","schema_version":1,"summary":"A role of the local PostgreSQL server: an account, or a group of accounts."},{"digest":"sha256:[digest]","name":"query","schema_version":1,"summary":"A value from the node: a command's output, a file, a directory or an account."},{"digest":"sha256:[digest]","name":"registry_login","schema_version":1,"summary":"The login with which Docker and podman pull images from a private registry."},{"digest":"sha256:[digest]","name":"repository","schema_version":1,"summary":"A source of packages for apt, dnf, zypper, apk or pacman, or its absence."},{"digest":"sha256:[digest]","name":"selinux_boolean","schema_version":1,"summary":"A boolean of the SELinux policy, now and after a reboot."},{"digest":"sha256:[digest]","name":"selinux_fcontext","schema_version":1,"summary":"The SELinux type of a file, or of a directory with everything in it."},{"digest":"sha256:[digest]","name":"selinux_port","schema_version":1,"summary":"The SELinux type of a port, so that a confined service may use the port."},{"digest":"sha256:[digest]","name":"service","schema_version":1,"summary":"A service of the init system: running or stopped, started at boot or not."},{"digest":"sha256:[digest]","name":"service_openrc","schema_version":1,"summary":"Services on systems with OpenRC as the init system."},{"digest":"sha256:[digest]","name":"service_systemd","schema_version":1,"summary":"Services on systems with systemd as the init system."},{"digest":"sha256:[digest]","name":"setting","schema_version":1,"summary":"Values in a configuration file, or their absence."},{"digest":"sha256:[digest]","name":"ssh_key","schema_version":1,"summary":"Keys with which a user can log in over SSH."},{"digest":"sha256:[digest]","name":"swap","schema_version":1,"summary":"A swap file, in use now and after a reboot."},{"digest":"sha256:[digest]","name":"sysctl","schema_version":1,"summary":"Kernel parameters, in the running kernel and after a reboot."},{"digest":"sha256:[digest]","name":"timer","schema_version":1,"summary":"A command that systemd runs on a schedule."},{"digest":"sha256:[digest]","name":"tree","schema_version":1,"summary":"A directory and its files."},{"digest":"sha256:[digest]","name":"upgrade","schema_version":1,"summary":"Upgrades of all installed packages, or only their security updates."},{"digest":"sha256:[digest]","name":"user","schema_version":1,"summary":"A user account, or its absence."},{"digest":"sha256:[digest]","name":"user_service","schema_version":1,"summary":"A unit of a user's own systemd, such as a rootless quadlet. It also runs while the user is not logged in."}]}}
    "#);
}

#[test]
fn update_sdk_needs_crate_of_module_new() {
    let node = node();
    let _ = node.run(&["module", "new", "greeting"]).success();
    let _ = node.run(&["module", "update-sdk", "greeting"]).success();
    let _ = node.run(&["module", "update-sdk"]).exits_with(64);
}

#[test]
fn update_sdk_writes_missing_copy() {
    let node = node();
    node.write(
        "old/Cargo.toml",
        "[dependencies.runtime-sdk]\nversion = \"0.1\"\npath = \"vendor/runtime-sdk\"\n",
    );
    let _ = node.run(&["module", "update-sdk", "old"]).success();
    assert_ne!(node.read("old/vendor/runtime-sdk/src/lib.rs"), "");
}
