//! Rejects grants that let a module run a file that it may also write. The module could otherwise
//! replace the program that the policy allows.
//!
//! Built-in modules are exempt: the node's owner trusts them like this program, and the manifest
//! decides what they write and run. Links are not resolved here, because the file functions check
//! the real path against the grant.
use std::collections::BTreeSet;

use host_access::text::escape;
use host_access::{Access, Domain, Grant, NamePattern, PathPattern, files_run};
use runtime_language::diagnostic::PolicyProblem;

use super::rule::pattern;
use super::{ModuleRule, Policy, RequiredAccess};

/// Advice on how to fix such a rule.
const WRITE_RUN_HINT: &str =
    "remove the file from one of the two, or add it to `deny` in the `files` of the module";

/// Two patterns that may match the same file: writable paths, and programs that may be run or
/// queried.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct WriteRunConflict<'p> {
    write: &'p PathPattern,
    program: &'p NamePattern,
}

impl WriteRunConflict<'_> {
    /// Describes the conflict for people: "to write `/srv/**` and to run `/srv/x`".
    pub(super) fn describe(&self) -> String {
        format!(
            "to write `{}` and to run `{}`",
            escape(self.write.as_str()),
            escape(self.program.as_str())
        )
    }
}

/// Returns an error for each rule that lets a module run what it may write. If several rules cause
/// this together, the error points to the last of them.
pub(super) fn problems(policy: &Policy) -> Vec<PolicyProblem> {
    let rules = policy.modules.iter().enumerate().filter(|(_, rule)| policy.is_foreign(rule));

    rules.filter_map(|(index, rule)| problem_of_rule(policy, index, rule)).collect()
}

/// Returns the error of the rule at `index`, together with the earlier rules of its module.
fn problem_of_rule(policy: &Policy, index: usize, rule: &ModuleRule) -> Option<PolicyProblem> {
    let is_same = |other: &&ModuleRule| {
        // A signed module has the rules of its digest too.
        other.name == rule.name
            && policy.is_foreign(other)
            && (other.digest == rule.digest || other.signer.is_some() || rule.signer.is_some())
    };
    let denied = policy.modules.iter().filter(is_same).flat_map(|rule| &rule.files.deny);
    let deny: Vec<&PathPattern> = denied.chain(&policy.deny.files).collect();

    let before: Vec<&ModuleRule> = policy.modules[..index].iter().filter(is_same).collect();
    let programs_so_far: Vec<NamePattern> =
        before.iter().chain([&rule]).flat_map(|rule| program_patterns(rule)).collect();
    let writes_before: Vec<&PathPattern> =
        before.iter().flat_map(|rule| write_patterns(rule)).collect();
    let (own_writes, own_programs): (Vec<_>, Vec<_>) =
        (write_patterns(rule).collect(), program_patterns(rule).collect());

    let conflict = first_conflict(&own_writes, &programs_so_far, &deny)
        .or_else(|| first_conflict(&writes_before, &own_programs, &deny))?;

    let message = format!(
        "`{}` cannot be allowed {}: both may be the same file",
        rule.name,
        conflict.describe()
    );
    Some(PolicyProblem {
        line: rule.line,
        column: 1,
        message,
        hint: Some(WRITE_RUN_HINT.to_owned()),
    })
}

/// Describes the conflict if a module with `grant` could run what it may write once `missing` is
/// also granted.
pub(super) fn write_run_conflict(
    grant: &Grant,
    missing: &BTreeSet<RequiredAccess>,
) -> Option<String> {
    if grant.builtin {
        return None;
    }

    let (mut new_writes, mut new_programs): (Vec<PathPattern>, Vec<NamePattern>) =
        (Vec::new(), Vec::new());
    for access in missing {
        match access {
            RequiredAccess::Path { access: Access::Write, path } => {
                new_writes.extend(pattern(&path.0).parse::<PathPattern>().ok())
            }
            RequiredAccess::Object { domain: Domain::Process, name, verb }
                if *verb != host_access::CONNECT =>
            {
                new_programs.extend(name.parse::<NamePattern>().ok())
            }
            RequiredAccess::Program { line, .. } => {
                new_programs.extend(
                    line.first().and_then(|program| program.as_ref()?.parse::<NamePattern>().ok()),
                );
            }
            _ => {}
        }
    }

    let granted = files_run(&grant.objects.commands);
    let writes: Vec<&PathPattern> = new_writes.iter().chain(&grant.files.write).collect();
    let programs: Vec<NamePattern> = new_programs.into_iter().chain(granted).collect();
    let deny: Vec<&PathPattern> = grant.files.deny.iter().collect();
    first_conflict(&writes, &programs, &deny).map(|conflict| conflict.describe())
}

/// Returns a file that a module with `grant` may write, and that a health check or a program of any rule may run.
pub(super) fn file_run_by_others(policy: &Policy, grant: &Grant) -> Option<NamePattern> {
    let of_checks = policy.health.iter().flatten().flat_map(|command| command.files());
    let mut programs = policy.modules.iter().flat_map(program_patterns).chain(of_checks);
    let writes: Vec<&PathPattern> = grant.files.write.iter().collect();
    let deny: Vec<&PathPattern> = grant.files.deny.iter().collect();
    // A link in place of a directory on the way replaces the program too.
    programs.find(|program| first_conflict(&writes, &with_parents(program), &deny).is_some())
}

/// Returns the pattern of a file, and that of each directory above it.
fn with_parents(file: &NamePattern) -> Vec<NamePattern> {
    let text = file.as_str();
    let parents = text.match_indices('/').filter_map(|(end, _)| text[..end].parse().ok());
    parents
        .filter(|parent: &NamePattern| parent.as_str().starts_with('/'))
        .chain([file.clone()])
        .collect()
}

fn write_patterns(rule: &ModuleRule) -> impl Iterator<Item = &PathPattern> {
    rule.files.write.iter().flatten()
}

fn program_patterns(rule: &ModuleRule) -> impl Iterator<Item = NamePattern> {
    files_run(&rule.objects.commands)
}

fn first_conflict<'p>(
    writes: &[&'p PathPattern],
    programs: &'p [NamePattern],
    deny: &[&PathPattern],
) -> Option<WriteRunConflict<'p>> {
    writes.iter().find_map(|&write| {
        let program = programs.iter().find(|program| may_overlap(write, program, deny))?;
        Some(WriteRunConflict { write, program })
    })
}

/// Returns true if both patterns may match the same path. If both have stars, only the text before
/// the first star and after the last one is compared. Patterns that this cannot distinguish count
/// as a match.
fn may_overlap(write: &PathPattern, program: &NamePattern, deny: &[&PathPattern]) -> bool {
    let is_denied = |path: &str| deny.iter().any(|pattern| pattern.matches(path.as_bytes()));
    let paths = write.as_str();
    let programs = program.as_str();
    if !programs.contains('*') {
        return write.matches(programs.as_bytes()) && !is_denied(programs);
    }
    if !paths.contains('*') {
        return program.matches(paths) && !is_denied(paths);
    }
    let (start, end) = literal_prefix_and_suffix(paths);
    let (other_start, other_end) = literal_prefix_and_suffix(programs);
    let starts_meet = start.starts_with(other_start) || other_start.starts_with(start);
    starts_meet && (end.ends_with(other_end) || other_end.ends_with(end))
}

/// Returns the text before the first star of a pattern, and after the last one.
fn literal_prefix_and_suffix(pattern: &str) -> (&str, &str) {
    let (start, rest) = pattern.split_once('*').unwrap_or((pattern, pattern));
    (start, rest.rsplit_once('*').map_or(rest, |(_, end)| end))
}

#[cfg(test)]
mod tests {
    use runtime_model::digest::ComponentDigest;
    use runtime_model::ids::TypeName;
    use runtime_model::key::Key;

    use super::*;
    use crate::{Decision, ModuleIdentity, parse};

    fn digest() -> ComponentDigest {
        ComponentDigest::of(b"thing")
    }

    fn rule(inner: &str) -> String {
        format!("module \"thing\" {{\n digest = \"{}\"\n {inner}\n}}\n", digest())
    }

    fn granting(write: &str, run: &str) -> String {
        rule(&format!(
            "files {{ write = [\"{write}\"] }}\n processes {{ run = [[\"{run}\", \"**\"]] }}"
        ))
    }

    fn messages(text: &str) -> Vec<String> {
        let to_strings =
            |problems: Vec<PolicyProblem>| problems.iter().map(ToString::to_string).collect();
        parse(text, crate::tests::ONLY_FILE).map_or_else(to_strings, |_| Vec::new())
    }

    #[test]
    fn parse_rejects_writable_programs() {
        assert_eq!(
            messages(&granting("/srv/**", "/srv/bin/x")),
            [
                "1:1: `thing` cannot be allowed to write `/srv/**` and to run `/srv/bin/x`: both may be the same file"
            ]
        );
        for (write, run) in [
            ("/srv/x", "*"),
            ("/srv/*/x", "/srv/*"),
            ("/srv/**/x", "*/x"),
            ("/usr/bin/x", "/usr/bin/x"),
        ] {
            assert_eq!(messages(&granting(write, run)).len(), 1, "{write} {run}");
        }
        for (write, run) in [
            ("/etc/nginx/*", "/usr/sbin/nginx"),
            ("/opt/*/etc", "/opt/*/bin"),
            ("/srv/*", "/usr/*"),
            ("/srv", "/srv/*"),
        ] {
            assert_eq!(messages(&granting(write, run)), [""; 0], "{write} {run}");
        }
        let script =
            "files { write = [\"/srv/**\"] }\n processes { run = [[\"/bin/sh\", \"/srv/x.sh\"]] }";
        assert_eq!(messages(&rule(script)).len(), 1, "a shell runs its argument");
        assert_eq!(
            messages(&rule(&script.replace("run =", "query ="))),
            [""; 0],
            "a query tests it"
        );
        for run in [
            r#"run = [["/bin/run-parts", "/srv"]]"#,
            r#"run = [["/bin/sed", "--file=/srv/x"]]"#,
            "run = [[\"/bin/sh\", \"x\"]]\n directories = [\"/srv\"]",
        ] {
            assert_eq!(
                messages(&rule(&format!(
                    "files {{ write = [\"/srv/**\"] }}\n processes {{\n{run}\n}}"
                )))
                .len(),
                1,
                "{run}"
            );
        }
        let queried = "files { write = [\"/srv/x\"] }\n processes { query = [[\"/srv/x\"]] }";
        assert_eq!(messages(&rule(queried)).len(), 1, "a query runs it too");
        let named_as_builtin = granting("/srv/**", "/srv/x").replace("thing", "file");
        assert_eq!(messages(&named_as_builtin).len(), 1, "the digest is not that of the built-in");
        assert_eq!(
            messages(&named_as_builtin.replace(&format!("digest = \"{}\"", digest()), "")),
            [""; 0],
            "a built-in is the owner's own choice"
        );
    }

    #[test]
    fn rules_of_one_module_are_combined() {
        let apart =
            [rule("files { write = [\"/srv/**\"] }"), rule("processes { run = [[\"/srv/x\"]] }")];
        assert!(
            messages(&apart.concat())[0].starts_with("5:1: "),
            "{:?}",
            messages(&apart.concat())
        );
        let others =
            apart[1].replace(&digest().to_string(), &ComponentDigest::of(b"other").to_string());
        assert_eq!(
            messages(&format!("{}{others}", apart[0])),
            [""; 0],
            "another component is another module"
        );
        for deny in
            [rule("files { deny = [\"/srv/x\"] }"), "deny { files = [\"/srv/*\"] }\n".to_owned()]
        {
            assert_eq!(messages(&format!("{}{deny}", apart.concat())), [""; 0], "{deny}");
        }
    }

    #[test]
    fn refusal_suggests_no_conflicting_rule() {
        let name: TypeName = "thing".parse().unwrap();
        let write = RequiredAccess::Path { access: Access::Write, path: Key::from("/srv/x") };
        let run = |program: &str| RequiredAccess::Object {
            domain: Domain::Process,
            verb: "run",
            name: program.into(),
        };
        let decide = |text: &str, required: &[RequiredAccess]| {
            let required = required.iter().cloned().collect();
            let policy = parse(text, Default::default()).unwrap();
            match policy.decide(&ModuleIdentity {
                name: &name,
                digest: digest(),
                builtin: None,
                signer: None,
                required: &required,
            }) {
                Decision::Granted { .. } => panic!("it is not granted"),
                Decision::Refused(refusal) => (refusal.reason, refusal.rule),
            }
        };
        let never = "`thing` requires permission to write `/srv/x` and to run `/srv/x`, which no policy can grant together";
        assert_eq!(decide("", &[write.clone(), run("/srv/x")]), (never.into(), None));
        let granted = rule("files { write = [\"/srv/x\"] }");
        assert_eq!(decide(&granted, &[write.clone(), run("/srv/x")]), (never.into(), None));
        assert!(decide(&granted, &[write, run("/bin/true")]).1.is_some());
    }
}
