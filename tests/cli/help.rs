//! The pages in docs/reference must match the output of the program.

use insta::assert_snapshot;
use runtime::cli::reference;
use runtime_controller::ComponentDescription;
use runtime_module_check::pages::{index_page, type_page};

use crate::cli::{assert_stored, node};

#[track_caller]
fn assert_page(name: &str, rendered: &str) {
    assert_stored(&format!("docs/reference/{name}"), rendered);
}

#[test]
fn command_reference_matches_help() {
    assert_page("cli.md", &reference::commands());
}

#[test]
fn exit_code_reference_is_current() {
    assert_page("exit-codes.md", &reference::exit_codes());
}

#[test]
fn type_reference_matches_descriptors() {
    let (mut types, mut providers) = (Vec::new(), Vec::new());
    for builtin in runtime::builtins::ALL.iter() {
        let cache = Some(testkit::code_cache::directory());
        match runtime_controller::describe_component(builtin.bytes(), runtime::builtins::ALL, cache)
            .unwrap()
            .1
        {
            ComponentDescription::Type(description) => types.push(description),
            ComponentDescription::Provider(provider) => providers.push(provider),
        }
    }
    assert_page("types/README.md", &index_page(&types));
    for description in &types {
        let name = &description.type_name;
        let readme = std::fs::read_to_string(format!(
            "{}/../modules/types/{name}/README.md",
            env!("CARGO_MANIFEST_DIR")
        ))
        .unwrap();
        assert_page(&format!("types/{name}.md"), &type_page(description, &providers, &readme));
    }
}

#[test]
fn short_help_names_every_command() {
    assert_snapshot!(node().run(&["-h"]), @r"
    exit 0
    --- stdout
    Bring Linux servers to the state that you declare

    Usage: runtime COMMAND [OPTIONS]

    Everyday commands:
      init      Start a project
      plan      Show the changes that `apply` would make
      apply     Make the changes, on this machine or over ssh
      undo      Roll back the changes of a run
      status    Show the last run, the health and the backup of servers
      history   List the recorded runs of this node
      help      Show the page of a command, resource type, role or job

    Write manifests:
      validate  Check whether a manifest or a bundle is valid
      rehearse  Try the changes on a temporary copy of the machine
      test      Test manifests, without a node or on throwaway machines
      fmt       Format manifests
      role      List and copy the built-in roles
      fetch     Fetch the roles and modules of a manifest, and pin its downloads
      console   Evaluate expressions in a manifest, and show where their values come from
      export    Write a manifest of what a server already has
      lsp       Start the language server, for completion in your editor

    Inspect and repair servers:
      hosts     List the hosts that `--on` can name
      facts     Show the facts of this node
      show      Show the details of a run
      why       Show which manifest manages an object, and what changed it last
      unmanaged List what neither a manifest nor a package explains
      run       Run a command as root, here or on other machines
      confirm   Cancel the automatic rollback of `apply --confirm`
      recover   Recover changes that an earlier run did not finish
      disown    Let a manifest stop managing an object, and keep the object

    Compile once, apply anywhere:
      compile   Compile a manifest to a bundle
      inspect   Show the resources of a manifest or bundle, or draw their order
      bundle    Publish bundles as a signed release, and fetch them
      key       Make and show the keys that sign modules and releases

    Servers that fetch their configuration:
      agent     Let this machine fetch its configuration, and correct drift
      fleet     Roll releases out to thousands of nodes, and see their reports

    Resource types of your own:
      module    Create, build, inspect, check and publish modules
      policy    Suggest a policy for this node, or explain one

    New here? Run `runtime help tutorial`. `runtime COMMAND -h` lists the options.
    ");
}

#[test]
fn missing_command_is_usage_error() {
    assert_snapshot!(node().run(&[]), @r"
    exit 64
    --- stderr
    Bring Linux servers to the state that you declare

    Usage: runtime COMMAND [OPTIONS]

    Everyday commands:
      init      Start a project
      plan      Show the changes that `apply` would make
      apply     Make the changes, on this machine or over ssh
      undo      Roll back the changes of a run
      status    Show the last run, the health and the backup of servers
      history   List the recorded runs of this node
      help      Show the page of a command, resource type, role or job

    Write manifests:
      validate  Check whether a manifest or a bundle is valid
      rehearse  Try the changes on a temporary copy of the machine
      test      Test manifests, without a node or on throwaway machines
      fmt       Format manifests
      role      List and copy the built-in roles
      fetch     Fetch the roles and modules of a manifest, and pin its downloads
      console   Evaluate expressions in a manifest, and show where their values come from
      export    Write a manifest of what a server already has
      lsp       Start the language server, for completion in your editor

    Inspect and repair servers:
      hosts     List the hosts that `--on` can name
      facts     Show the facts of this node
      show      Show the details of a run
      why       Show which manifest manages an object, and what changed it last
      unmanaged List what neither a manifest nor a package explains
      run       Run a command as root, here or on other machines
      confirm   Cancel the automatic rollback of `apply --confirm`
      recover   Recover changes that an earlier run did not finish
      disown    Let a manifest stop managing an object, and keep the object

    Compile once, apply anywhere:
      compile   Compile a manifest to a bundle
      inspect   Show the resources of a manifest or bundle, or draw their order
      bundle    Publish bundles as a signed release, and fetch them
      key       Make and show the keys that sign modules and releases

    Servers that fetch their configuration:
      agent     Let this machine fetch its configuration, and correct drift
      fleet     Roll releases out to thousands of nodes, and see their reports

    Resource types of your own:
      module    Create, build, inspect, check and publish modules
      policy    Suggest a policy for this node, or explain one

    New here? Run `runtime help tutorial`. `runtime COMMAND -h` lists the options.
    ");
}

#[test]
fn usage_errors_name_expected_input() {
    assert_snapshot!(node().run(&["aply", "x"]), @"
    exit 64
    --- stderr
    error: unrecognized subcommand 'aply'

      tip: some similar subcommands exist: 'policy', 'apply'

    Usage: runtime [OPTIONS] <COMMAND>

    For more information, try '--help'.
    ");
    assert_snapshot!(node().run(&["compile", "site.hcl"]), @r"
    exit 64
    --- stderr
    error: the following required arguments were not provided:
      --output <BUNDLE>

    Usage: runtime compile --output <BUNDLE> <SITE.hcl>

    For more information, try '--help'.
    ");
    assert_snapshot!(node().run(&["plan", "b", "--set=parallelism=0"]), @"
    exit 64
    --- stderr
    usage error: the setting `parallelism` is invalid
    hint: expected a number from 1 to 256
    ");
    assert_snapshot!(node().run(&["compile", "site.hcl", "-o", "b", "--module", "Bad=x.wasm"]), @r"
    exit 64
    --- stderr
    error: invalid value 'Bad=x.wasm' for '--module <NAME=PATH>': `Bad` is not a valid resource type name: lower-case letters, digits and `_`, starting with a letter, at most 63 bytes

    For more information, try '--help'.
    ");
}

#[test]
fn usage_error_writes_json_record() {
    assert_snapshot!(node().run(&["key", "show", "--json"]), @r#"
    exit 64
    --- stdout
    {"record":"error","version":1,"seq":0,"command":"","exit":64,"outcome":"usage","error":{"causes":[],"hint":null,"message":"the following required arguments were not provided: <FILE>"}}
    --- stderr
    error: the following required arguments were not provided:
      <FILE>

    Usage: runtime key show --json <FILE>

    For more information, try '--help'.
    "#);
}

#[test]
fn usage_error_escapes_arguments() {
    let output = node().run(&["\u{1b}[31mplan"]).exits_with(64);
    assert!(!output.stderr.contains('\u{1b}'), "{output}");
}

#[test]
fn version_is_written_to_stdout() {
    let version = node().run(&["--version"]).success();
    assert_eq!(
        (version.stdout.as_str(), version.stderr.as_str()),
        ("runtime 0.3.0 (contract 1.0 to 1.1)\n", "")
    );
    let record = node().run(&["--version", "--json"]).success();
    assert_snapshot!(record, @r#"
    exit 0
    --- stdout
    {"record":"result","version":1,"seq":0,"command":"help","exit":0,"outcome":"done","data":{"text":"runtime 0.3.0 (contract 1.0 to 1.1)\n"}}
    "#);
}
