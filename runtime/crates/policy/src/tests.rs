//! Tests of parsing policies and of their decisions.

use std::collections::BTreeSet;
use std::time::Duration;

use host_access::{Access, Domain, Grant, HostInterface};
use proptest::prelude::*;
use runtime_language::diagnostic::PolicyProblem;
use runtime_model::builtins::{Builtin, Builtins};
use runtime_model::key::Key;

use super::*;

const DIGEST: &str = "sha256:2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824";
const OTHER: &str = "sha256:486ea46224d1bb4fb680f34f7c9ad96a8f24ec88be73ea8e5a6c65260e9cb8a7";

/// A program with one built-in module.
pub(super) const ONLY_FILE: Builtins = Builtins(&[Builtin {
    name: "file",
    read: |_| &[],
    digest: ComponentDigest::from_bytes([0; 32]),
    size: 0,
    samples: "",
}]);

fn policy(text: &str) -> Policy {
    parse(text, ONLY_FILE).unwrap_or_else(|problems| panic!("{problems:?}"))
}

/// Returns the errors as a user sees them.
fn problems(text: &str) -> String {
    let line = |problem: PolicyProblem| {
        let hint = problem.hint.as_ref().map(|hint| format!(" ({hint})")).unwrap_or_default();
        format!("{problem}{hint}\n")
    };
    parse(text, ONLY_FILE).expect_err("the policy is wrong").into_iter().map(line).collect()
}

fn access(access: Access, path: &str) -> RequiredAccess {
    RequiredAccess::Path { access, path: Key::from(path) }
}

fn decide(
    policy: &Policy,
    name: &str,
    digest: &str,
    builtin: Option<BuiltinVersion>,
    required: &[RequiredAccess],
) -> Decision {
    let (name, required) = (name.parse().unwrap(), required.iter().cloned().collect());
    policy.decide(&ModuleIdentity {
        name: &name,
        digest: digest.parse().unwrap(),
        builtin,
        signer: None,
        required: &required,
    })
}

fn expect_grant(decision: Decision) -> Grant {
    match decision {
        Decision::Granted { grant, .. } => *grant,
        Decision::Refused(refusal) => panic!("refused: {refusal}"),
    }
}

fn expect_refusal(decision: Decision) -> Refusal {
    match decision {
        Decision::Refused(refusal) => refusal,
        Decision::Granted { by, .. } => panic!("granted by {by}"),
    }
}

fn texts(patterns: &[PathPattern]) -> Vec<&str> {
    patterns.iter().map(PathPattern::as_str).collect()
}

const VHOST: &str = r#"
module "nginx_vhost" {
  digest = "sha256:2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824"
  files { read = ["/etc/nginx/**"] }
  files {
    write = ["/etc/nginx/sites-enabled/*"]
    chown = true
    code  = true
  }
  limits {
    memory   = "64MiB"
    deadline = "30s"
  }
}
"#;

#[test]
fn rule_grants_only_listed_permissions() {
    let required =
        [access(Access::Read, "/etc/nginx/x"), access(Access::Write, "/etc/nginx/sites-enabled/a")];
    let grant = expect_grant(decide(&policy(VHOST), "nginx_vhost", DIGEST, None, &required));
    assert!(!grant.builtin);
    assert_eq!(texts(&grant.files.read), ["/etc/nginx/**"]);
    assert_eq!(texts(&grant.files.write), ["/etc/nginx/sites-enabled/*"]);
    assert_eq!((grant.files.setuid, grant.files.chown, grant.files.links), (false, true, false));
    assert_eq!(
        (grant.limits.memory, grant.limits.deadline),
        (Some(64 << 20), Some(Duration::from_secs(30)))
    );
}

#[test]
fn refusal_suggests_missing_rule() {
    let required = [
        access(Access::Read, "/srv/a"),
        access(Access::Write, "/srv/a"),
        access(Access::Write, "/srv/b/**"),
    ];
    let refusal = expect_refusal(decide(&Policy::default(), "thing", DIGEST, None, &required));
    insta::assert_snapshot!(refusal.reason, @"no policy rule allows the module `thing` (sha256:2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824)");
    let rule = refusal.rule.unwrap();
    insta::assert_snapshot!(rule, @r#"
    module "thing" {
      digest = "sha256:2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824"
      files {
        read  = ["/srv/a"]
        write = ["/srv/a", "/srv/b/**"]
      }
    }
    "#);
    expect_grant(decide(&policy(&rule), "thing", DIGEST, None, &required));
}

#[test]
fn refusal_mentions_similar_rules() {
    let other_version = expect_refusal(decide(&policy(VHOST), "nginx_vhost", OTHER, None, &[]));
    assert!(
        other_version.reason.contains("; line 2 allows another version: put this digest there"),
        "{other_version}"
    );
    let other_name = expect_refusal(decide(&policy(VHOST), "thing", DIGEST, None, &[]));
    assert!(
        other_name.reason.ends_with("; line 2 allows its digest under the name `nginx_vhost`"),
        "{other_name}"
    );
}

#[test]
fn refusal_suggests_additional_rule() {
    let required =
        [access(Access::Write, "/etc/passwd"), access(Access::Write, "/etc/nginx/sites-enabled/a")];
    let refusal = expect_refusal(decide(&policy(VHOST), "nginx_vhost", DIGEST, None, &required));
    insta::assert_snapshot!(refusal.reason, @"`nginx_vhost` requires permission to write `/etc/passwd`, which the policy does not grant");
    let both = format!("{VHOST}{}\n", refusal.rule.unwrap());
    let grant = expect_grant(decide(&policy(&both), "nginx_vhost", DIGEST, None, &required));
    assert_eq!(texts(&grant.files.write), ["/etc/nginx/sites-enabled/*", "/etc/passwd"]);
}

#[test]
fn rules_restrict_allowed_builtin() {
    let builtin = Some(BuiltinVersion::Same);
    let required = [access(Access::Write, "/etc/shadow"), access(Access::Write, "/srv/**")];
    let grant = expect_grant(decide(&Policy::default(), "file", DIGEST, builtin, &required));
    assert_eq!(grant, Grant::requested(true));

    let open = |rules: &str| policy(&format!("builtins {{ allow = [\"file\"] }}\n{rules}"));
    let limited = open(
        "module \"file\" {\n limits { deadline = \"1s\" }\n files {\n deny = [\"/root/**\"]\n setuid = false\n }\n}",
    );
    let grant = expect_grant(decide(&limited, "file", DIGEST, builtin, &required));
    assert_eq!(grant.limits.deadline, Some(Duration::from_secs(1)));
    assert_eq!(texts(&grant.files.deny), ["/root/**"]);
    assert_eq!((grant.files.setuid, grant.files.chown, grant.files.links), (false, true, true));
    assert_eq!(grant.files.write, Grant::requested(true).files.write);

    let restricted = open("module \"file\" {\n files { write = [\"/srv/**\"] }\n}");
    let grant = expect_grant(decide(&restricted, "file", DIGEST, builtin, &required[1..]));
    assert_eq!((texts(&grant.files.write), texts(&grant.files.read)), (vec!["/srv/**"], vec![]));
    assert_eq!(
        (grant.builtin, grant.files.setuid, grant.files.chown, grant.files.links),
        (true, false, false, false)
    );
    expect_refusal(decide(&restricted, "file", DIGEST, builtin, &required));
}

#[test]
fn builtin_name_grants_nothing() {
    let of_builtin =
        "builtins { allow = [\"*\"] }\nmodule \"file\" {\n files { write = [\"/**\"] }\n}\n";
    let decide_with = |rules: &str| {
        let policy = policy(&format!("{of_builtin}{rules}\n"));
        let builtin = policy.builtin_version(&"file".parse().unwrap(), DIGEST.parse().unwrap());
        decide(&policy, "file", DIGEST, builtin, &[access(Access::Write, "/srv/a")])
    };
    let refusal = expect_refusal(decide_with(""));
    assert!(refusal.reason.contains(DIGEST), "{refusal}");
    let rule = refusal.rule.unwrap();
    let grant = expect_grant(decide_with(&rule));
    assert_eq!((grant.builtin, texts(&grant.files.write)), (false, vec!["/srv/a"]));
    assert!(grant.objects.everything.is_empty());

    let (_, other_version) = rule.rsplit_once("# ").unwrap();
    let grant = expect_grant(decide_with(other_version));
    assert_eq!((grant.builtin, texts(&grant.files.write)), (true, vec!["/**"]));
}

#[test]
fn deny_beats_allow() {
    let text = format!(
        "{VHOST}deny {{\n files = [\"/etc/nginx/secret\"]\n modules = [\"exec\"]\n digests = [\"{OTHER}\"]\n}}"
    );
    let policy = policy(&text);
    let grant = expect_grant(decide(
        &policy,
        "nginx_vhost",
        DIGEST,
        None,
        &[access(Access::Read, "/etc/nginx/a")],
    ));
    assert_eq!(texts(&grant.files.deny), ["/etc/nginx/secret"]);
    for path in ["/etc/nginx/secret", "/etc/nginx/**", "/etc/**"] {
        let refusal = expect_refusal(decide(
            &policy,
            "nginx_vhost",
            DIGEST,
            None,
            &[access(Access::Read, path)],
        ));
        assert!(refusal.reason.ends_with("the policy denies `/etc/nginx/secret`"), "{refusal}");
        assert_eq!(refusal.rule, None);
    }
    let builtin = Some(BuiltinVersion::Same);
    expect_refusal(decide(
        &policy,
        "file",
        DIGEST,
        builtin,
        &[access(Access::Write, "/etc/nginx/secret")],
    ));
    let refusal = expect_refusal(decide(&policy, "exec", DIGEST, builtin, &[]));
    assert!(refusal.reason.ends_with("in line 17"), "{refusal}");
    expect_refusal(decide(&policy, "file", OTHER, builtin, &[]));
}

#[test]
fn kernel_directories_are_never_granted() {
    for path in ["/proc/1/mem", "/sys", "/dev/**"] {
        let refusal = expect_refusal(decide(
            &Policy::default(),
            "file",
            DIGEST,
            Some(BuiltinVersion::Same),
            &[access(Access::Read, path)],
        ));
        assert!(refusal.reason.contains("which no policy can grant:"), "{refusal}");
        let refusal = expect_refusal(decide(
            &Policy::default(),
            "thing",
            DIGEST,
            None,
            &[access(Access::Read, path)],
        ));
        assert!(refusal.reason.contains("which no policy can grant:"), "{refusal}");
        assert_eq!(refusal.rule, None, "no rule would help");
    }
    expect_grant(decide(
        &Policy::default(),
        "file",
        DIGEST,
        Some(BuiltinVersion::Same),
        &[access(Access::Read, "/devices")],
    ));
}

#[test]
fn module_rules_combine_with_lowest_limits() {
    let rule = |inner: &str| format!("module \"thing\" {{\n digest = \"{DIGEST}\"\n {inner}\n}}\n");
    let rules = [
        rule("limits { memory = \"64MiB\" }"),
        rule("limits { memory = \"32MiB\" }"),
        rule("files {\n links = true\n chown = true\n }"),
        rule("files { links = false }"),
    ];
    let grant = expect_grant(decide(&policy(&rules.concat()), "thing", DIGEST, None, &[]));
    assert_eq!(grant.limits.memory, Some(32 << 20));
    assert_eq!((grant.files.links, grant.files.chown), (false, true));
}

#[test]
fn lookups_are_allowed_by_default() {
    let rule = |inner: &str| format!("module \"thing\" {{\n digest = \"{DIGEST}\"\n {inner}\n}}\n");
    let permissions = |rules: &[String]| {
        let grant = expect_grant(decide(&policy(&rules.concat()), "thing", DIGEST, None, &[]));
        (grant.accounts, grant.facts)
    };
    assert_eq!(permissions(&[rule("")]), (true, true));
    assert_eq!(permissions(&[rule("accounts { read = [\"*\"] }")]), (true, true));
    assert_eq!(permissions(&[rule("facts { read = [] }")]), (true, false));
    assert_eq!(
        permissions(&[rule("accounts { read = [] }"), rule("accounts { read = [\"*\"] }")]),
        (false, true)
    );
    assert!(problems(&rule("facts { read = [\"os.id\"] }")).contains("for nothing"));
}

#[test]
fn unused_rules_are_listed() {
    let text = format!(
        "{VHOST}builtins {{\n  digests = [\n    \"{DIGEST}\",\n    \"{OTHER}\",\n  ]\n}}\n"
    );
    let policy = policy(&text);
    let unused = |modules: &[(&str, &str)]| -> Vec<(usize, String)> {
        let modules: Vec<_> = modules
            .iter()
            .map(|(name, digest)| (name.parse().unwrap(), digest.parse().unwrap()))
            .collect();
        policy.unused(&modules).into_iter().map(|unused| (unused.line, unused.rule)).collect()
    };
    assert_eq!(unused(&[("nginx_vhost", DIGEST), ("file", OTHER)]), []);
    let rules = unused(&[("nginx_vhost", OTHER)]);
    assert_eq!(
        rules,
        [(2, "module \"nginx_vhost\"".to_owned()), (17, format!("builtins: {DIGEST}"))]
    );
}

#[test]
fn parse_reports_all_errors() {
    insta::assert_snapshot!(problems(r#"
signer "ops" {}
module "thing" {
  digest    = "sha256:00"
  processes { run = [] }
}
module "other" {
  files { read = ["/etc/**", "etc"] }
}
module "file" {
  files "x" {
    execute = ["/usr/**"]
    write   = ["/proc/1/**", "/sys", "/ok", "/a/**b"]
    chown   = "yes"
  }
  network {}
  limits { memory = "64MB" }
  limits { memory = "1GiB" }
  limits { memory = "2GiB" }
  digests = []
}
module {}
module "Bad-Name" {}
builtins { digests = "x" }
deny { files = ["/${a}"] }
default = true
"#), @r#"
    2:1: `signer` needs `key` and `may` (write `may = ["assign"]` or `may = ["modules"]`)
    4:15: `sha256:00` is not a digest: it must be `sha256:` and 64 lower-case hex digits
    7:1: `other` is not built in, so its rule needs a `digest` (`runtime module inspect FILE` prints the digest)
    8:30: a path pattern must start with `/`
    11:3: the block `files` needs 0 labels, found 1 (write `files { … }`)
    12:5: unknown attribute `execute` in `files` (known here: `read`, `write`, `deny`, `secrets`, `setuid`, `chown`, `links`, `code`)
    13:16: paths in `/proc`, `/sys` and `/dev` cannot be granted
    13:30: paths in `/proc`, `/sys` and `/dev` cannot be granted
    13:45: `**` in a path pattern must be a whole part, as in `/srv/**`
    14:15: `chown` must be true or false
    16:3: unknown block `network` in `module` (known here: `files`, `packages`, `systemd`, `accounts`, `processes`, `http`, `kernel`, `containers`, `user_units`, `disks`, `facts`, `limits`, `digest`, `signer`)
    17:21: expected a whole number with `KiB`, `MiB` or `GiB`, such as `64MiB`
    19:12: duplicate limit `memory`
    20:3: unknown attribute `digests` in `module` (did you mean `digest`?)
    22:1: the block `module` needs 1 label, found 0 (write `module "NAME" { … }`)
    23:8: `Bad-Name` is not a valid resource type name: lower-case letters, digits and `_`, starting with a letter, at most 63 bytes
    24:22: `digests` must be a list of strings (write `["…"]`)
    25:17: expected a constant string: a policy cannot contain expressions
    26:1: unknown attribute `default` in the policy (known here: `module`, `secret`, `provider`, `health`, `manifest`, `checks`, `builtins`, `deny`, `undo`, `signer`, `agent`)
    "#);
}

#[test]
fn objects_require_name_and_verb() {
    let object =
        |domain, verb, name: &str| RequiredAccess::Object { domain, verb, name: name.to_owned() };
    let required = [
        object(Domain::Package, "install", "nginx"),
        object(Domain::Package, "read", "nginx"),
        object(Domain::Package, "remove", "nginx"),
        object(Domain::Process, "query", "/usr/sbin/nginx"),
        object(Domain::Unit, "restart", "nginx.service"),
        object(Domain::User, "create", "web"),
    ];
    let refusal = expect_refusal(decide(&Policy::default(), "thing", DIGEST, None, &required));
    insta::assert_snapshot!(refusal.rule.as_deref().unwrap(), @r#"
    module "thing" {
      digest = "sha256:2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824"
      packages {
        names = ["nginx"]
        verbs = ["install", "remove"]
      }
      systemd {
        units = ["nginx.service"]
        verbs = ["restart"]
      }
      accounts {
        users = ["web"]
        verbs = ["create"]
      }
      processes {
        query = [["/usr/sbin/nginx", "**"]]
      }
    }
    "#);
    let grant =
        expect_grant(decide(&policy(&refusal.rule.unwrap()), "thing", DIGEST, None, &required));
    assert!(
        grant.objects.grants(Domain::Package, "remove", "nginx")
            && !grant.objects.grants(Domain::Package, "purge", "nginx")
    );
    assert!(
        !grant.objects.grants(Domain::Package, "install", "apache2")
            && !grant.objects.grants(Domain::Unit, "stop", "nginx.service")
    );
    assert!(grant.objects.grants_command("query", &[Some("/usr/sbin/nginx"), Some("-t")]));
    assert!(!grant.objects.grants_command("run", &[Some("/usr/sbin/nginx"), Some("-t")]));
    let denied = policy("deny {\n packages = [\"ng*\"]\n}");
    let refusal = expect_refusal(decide(
        &denied,
        "package",
        DIGEST,
        Some(BuiltinVersion::Same),
        &required[..1],
    ));
    assert_eq!(
        refusal.reason,
        "`package` requires permission to install the package `nginx`, but the policy denies `ng*`"
    );
}

#[test]
fn rule_replaces_builtin_interface_defaults() {
    let builtin = Some(BuiltinVersion::Same);
    let limited = policy(concat!(
        "module \"file\" {\n systemd {\n  units = [\"web*.service\"]\n  verbs = [\"reload\", \"daemon-reload\"]\n }\n",
        " processes { run = [[\"/usr/sbin/nginx\", \"-t\"]] }\n accounts { read = [] }\n}\n"
    ));
    let grant = expect_grant(decide(
        &Policy { modules: limited.modules, ..Policy::default() },
        "file",
        DIGEST,
        builtin,
        &[],
    ));
    let objects = &grant.objects;
    assert_eq!(
        objects.everything,
        [
            HostInterface::Packages,
            HostInterface::Accounts,
            HostInterface::Kernel,
            HostInterface::Http,
            HostInterface::Disks
        ]
        .into()
    );
    assert!(
        objects.grants(Domain::Unit, "reload", "web1.service")
            && !objects.grants(Domain::Unit, "restart", "web1.service")
    );
    assert!(objects.grants_maintenance(HostInterface::Systemd, "daemon-reload"));
    assert!(
        objects.grants_maintenance(HostInterface::Packages, "refresh-index"),
        "the rule does not mention packages"
    );
    assert!(objects.grants_command("run", &[Some("/usr/sbin/nginx"), Some("-t")]));
    assert!(!objects.grants_command("run", &[Some("/usr/sbin/nginx"), Some("-t"), Some("-c")]));
    assert!(!grant.accounts, "`read` is for looking up");
}

#[test]
fn rule_grants_named_sockets() {
    let named = policy("module \"file\" {\n processes { connect = [\"/run/postgresql\"] }\n}\n");
    let grant = expect_grant(decide(
        &Policy { modules: named.modules, ..Policy::default() },
        "file",
        DIGEST,
        Some(BuiltinVersion::Same),
        &[],
    ));
    assert!(grant.objects.grants_command("connect", &[Some("/run/postgresql")]));
    assert!(!grant.objects.grants_command("connect", &[Some("/run/docker.sock")]));
}

#[test]
fn parse_rejects_invalid_object_rules() {
    insta::assert_snapshot!(problems(r#"module "file" {
  packages { names = ["a"] }
  packages {
    names = ["a"]
    verbs = ["instal", "read", "daemon-reload"]
  }
  systemd "x" { verbs = ["daemon-reload"] }
  systemd { units = "a" }
  accounts { people = ["a"] }
  processes { run = ["/bin/true"] }
  processes { run = [["true"], ["/bin/true", "**", "x"], []] }
  processes { unconfined_queries = "yes" }
}
deny { programs = [""] }
"#), @r#"
    2:3: `packages` needs `names` together with `verbs` (`verbs` lists the allowed operations on the named objects)
    3:3: `packages` needs `names` together with `verbs` (`verbs` lists the allowed operations on the named objects)
    5:14: unknown verb `instal` in `packages` (did you mean `install`?)
    5:24: `read` needs no grant: remove it from the list
    5:32: unknown verb `daemon-reload` in `packages` (known here: `install`, `upgrade`, `downgrade`, `remove`, `purge`, `hold`, `unhold`, `refresh-index`)
    7:3: the block `systemd` needs 0 labels, found 1 (write `systemd { … }`)
    8:3: `systemd` needs `units` together with `verbs` (`verbs` lists the allowed operations on the named objects)
    8:21: `units` must be a list of strings (write `["…"]`)
    9:14: unknown attribute `people` in `accounts` (known here: `users`, `groups`, `verbs`, `read`)
    10:22: a command line must be a list of strings (write `["/usr/sbin/nginx", "-t"]`)
    11:22: a command line pattern must start with `*` or the absolute path of a program
    11:32: `**` must be the last element of a command line pattern
    11:58: a command line pattern must start with `*` or the absolute path of a program
    12:36: `unconfined_queries` must be true or false
    14:20: a name pattern must not be empty
    "#);
}

#[test]
fn parse_rejects_invalid_hcl() {
    let unclosed = problems("\nmodule \"file\" {\n");
    assert!(unclosed.starts_with("2:") || unclosed.starts_with("3:"), "{unclosed}");
    assert!(problems("deny { files = [\"/a\"] files = [] }").starts_with("1:"));
    insta::assert_snapshot!(problems("deny {\n files = [\"/a\"]\n files = []\n}"), @"3:2: duplicate attribute in a block: already defined");
    let escaped = problems("deny { files = [\"/a\u{1b}[31m\"] }");
    assert!(!escaped.contains('\u{1b}'), "{escaped:?}");
    problems(&format!("deny {{ files = {} }}", "[".repeat(100_000)));
}

#[test]
fn suggested_rule_lists_every_path() {
    let required: BTreeSet<RequiredAccess> =
        (0..40).map(|n| access(Access::Write, &format!("/srv/one/{n}"))).collect();
    let rule =
        rule_that_would_allow(&"thing".parse().unwrap(), Some(DIGEST.parse().unwrap()), &required);
    assert!(!rule.contains('*'), "{rule}");
    expect_grant(decide(
        &policy(&rule),
        "thing",
        DIGEST,
        None,
        &required.into_iter().collect::<Vec<_>>(),
    ));
}

proptest! {
    /// The suggested rule can be parsed and allows all paths.
    #[test]
    fn suggested_rule_allows_required_access(
        paths in prop::collection::vec("(/[^/\\x00]{1,6}){1,4}(/\\*\\*)?", 0..24),
        bytes in prop::collection::vec("/[a-b]{1,3}", 0..2),
    ) {
        let paths = [paths, vec!["/srv/[\u{1}]".to_owned()]].concat();
        let plain = |path: &String| path.split('/').all(|part| part != "." && part != "..") && !path.starts_with("/dev/");
        let mut required: BTreeSet<RequiredAccess> = paths.iter().filter(|path| plain(path)).map(|path| access(Access::Write, path)).collect();
        required.extend(bytes.iter().map(|path| RequiredAccess::Path { access: Access::Read, path: Key([path.as_bytes(), b"/\xff"].concat()) }));
        let (name, digest) = ("thing".parse().unwrap(), DIGEST.parse().unwrap());
        let rule = rule_that_would_allow(&name, Some(digest), &required);
        let parsed = parse(&rule, ONLY_FILE);
        prop_assert!(parsed.is_ok(), "{}\n{:?}", rule, parsed);
        let decision = parsed.unwrap().decide(&ModuleIdentity { name: &name, digest, builtin: None, signer: None, required: &required });
        let is_granted = matches!(decision, Decision::Granted { .. });
        prop_assert!(is_granted, "{}\n{:?}", rule, decision);
    }

    #[test]
    fn parse_never_panics(text in "[a-z{}\\[\\]\"=/*$ \n]{0,120}") {
        let _ = parse(&text, ONLY_FILE);
    }
}
