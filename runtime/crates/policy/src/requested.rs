//! Writes the policy rules that grant what a module requests in its description.

use std::collections::BTreeSet;

use host_access::objects::http::lacks_server;
use host_access::objects::{ANY, RequestPattern};
use host_access::{CONNECT, Grant, HEADER_OF_SERVER, HostInterface};
use runtime_language::literal::quoted;
use runtime_model::description::{Capability, ProgramRequest};
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::TypeName;

use super::decide::{Refusal, changes_code};
use super::rule::{Block, aligned_block, quoted_list};

/// Stands in a rule for the server that a manifest will name.
const SOME_SERVER: &str = "https://SERVER";

/// Returns `capabilities` with these `origins` in the place of each request for several servers.
pub fn at_servers(capabilities: &[Capability], origins: &BTreeSet<String>) -> Vec<Capability> {
    let mut narrowed = Vec::new();
    for request in capabilities {
        let pattern = RequestPattern::of_module(&request.scope).ok().filter(|pattern| {
            request.interface == "http" && pattern.origin().as_str().contains('*')
        });
        let scopes: Vec<_> =
            origins.iter().filter_map(|origin| pattern.as_ref()?.at(origin)).collect();
        if scopes.is_empty() || origins.contains(ANY) {
            narrowed.push(request.clone());
        } else {
            narrowed
                .extend(scopes.into_iter().map(|scope| Capability { scope, ..request.clone() }));
        }
    }
    narrowed
}

/// Returns the rule that grants all `capabilities` to a module that is not built in.
pub fn requested_rule(
    name: &TypeName,
    digest: ComponentDigest,
    capabilities: &[Capability],
) -> String {
    format!(
        "module \"{name}\" {{\n  digest = \"{digest}\"\n{}}}\n",
        with_one_files_block(&blocks(capabilities))
    )
}

fn with_one_files_block(blocks: &[Block]) -> String {
    let mut settings = Vec::new();
    let mut others = String::new();
    for block in blocks {
        match block {
            Block::Files(name, value) => settings.push((*name, value.clone())),
            Block::Other(text) => others += text,
        }
    }

    if settings.len() <= 2 {
        return blocks.iter().map(Block::to_string).collect();
    }
    aligned_block("files", &settings) + &others
}

/// Returns a refusal if `grant` allows no use at all of a program or request that a change needs. The
/// host checks the actual values at the call.
pub fn refuse_ungranted(
    name: &TypeName,
    digest: ComponentDigest,
    requests: &[Capability],
    grant: &Grant,
) -> Option<Refusal> {
    let missing: Vec<_> = requests
        .iter()
        .filter(|request| !grant.builtin && !may_be_granted(request, grant))
        .cloned()
        .collect();
    let Capability { interface, action, scope, .. } = missing.first()?;
    Some(Refusal {
        reason: format!(
            "the change needs `{interface}.{action}` for `{scope}`, which the policy does not grant"
        ),
        rule: Some(requested_rule(name, digest, &missing)),
    })
}

/// Returns false if `grant` allows no use at all of this request.
fn may_be_granted(request: &Capability, grant: &Grant) -> bool {
    let objects = &grant.objects;
    let verb = request.action.as_str();

    match (HostInterface::parse(&request.interface), &request.program) {
        (Some(interface), _) if objects.everything.contains(&interface) => true,
        (Some(HostInterface::Http), _) => {
            RequestPattern::of_module(&request.scope).is_ok_and(|wanted| {
                objects
                    .requests
                    .get(verb)
                    .into_iter()
                    .flatten()
                    .any(|granted| granted.may_overlap(&wanted))
            })
        }
        (Some(HostInterface::Processes), Some(program)) => {
            let mut granted = objects.commands.get(verb).into_iter().flatten();
            let user = program.users.iter().find(|user| !user.contains('*'));
            granted.any(|granted| {
                granted.may_overlap(&request.scope, &program.arguments)
                    && user.is_none_or(|user| may_list_user(&granted.inputs().users, user))
            })
        }
        _ => true,
    }
}

/// A rule may also list the id of the user, which only the call compares.
fn may_list_user(users: &[host_access::NamePattern], user: &str) -> bool {
    user.parse::<u32>().is_ok()
        || (user == "root" && users.is_empty())
        || users.iter().any(|listed| listed.matches(user) || listed.as_str().parse::<u32>().is_ok())
}

/// Returns the model of a `secret` rule with the forms that a module requests, if there are any.
pub fn requested_secret_rule(name: &TypeName, capabilities: &[Capability]) -> Option<String> {
    let forms = capabilities.iter().filter(|capability| capability.interface == "secrets");
    let some_header = format!("header {SOME_SERVER}");
    let forms: Vec<_> =
        forms.map(|form| form.action.replace(HEADER_OF_SERVER, &some_header)).collect();
    let forms = quoted_list(forms.iter());
    (!forms.is_empty()).then(|| {
        format!("secret \"NAME\" {{\n  owners  = [\"MANIFEST\"]\n  modules = [\"{name}\"]\n  as      = [{forms}]\n}}\n")
    })
}

/// Returns the blocks of a `module` rule that grant `capabilities`, in their order.
pub(super) fn blocks<'c>(capabilities: impl IntoIterator<Item = &'c Capability>) -> Vec<Block> {
    let mut groups: Vec<Vec<&Capability>> = Vec::new();
    for capability in capabilities {
        let is_alike = |other: &Capability| {
            (&other.interface, &other.action, &other.program)
                == (&capability.interface, &capability.action, &capability.program)
        };
        match groups.iter_mut().find(|group| is_alike(group[0])) {
            Some(group) => group.push(capability),
            None => groups.push(vec![capability]),
        }
    }

    let mut of_groups: Vec<_> = groups.iter().map(|group| blocks_of_group(group)).collect();
    of_groups.retain(|blocks| !blocks.is_empty());
    of_groups.dedup();

    // A rule may have each attribute of `files` only once.
    let mut blocks: Vec<Block> = Vec::new();
    for block in of_groups.into_iter().flatten() {
        if matches!(block, Block::Other(_)) || !blocks.contains(&block) {
            blocks.push(block);
        }
    }
    blocks
}

/// Returns the blocks for capabilities that differ only in their scope.
fn blocks_of_group(group: &[&Capability]) -> Vec<Block> {
    let flag = |name| Block::Files(name, "true".to_owned());
    if group[0].interface != "files" {
        let flags = group[0].program.as_ref().map(flags_of_program).unwrap_or_default();
        let own = block(group).map(Block::Other);
        return own.into_iter().chain(flags.into_iter().map(flag)).collect();
    }

    let scopes = || group.iter().map(|capability| capability.scope.as_str());
    let list = |name| Block::Files(name, format!("[{}]", quoted_list(scopes())));
    let needs_code = |scope: &str| changes_code(scope.parse().ok().as_slice(), scope.as_bytes());
    match group[0].action.as_str() {
        "write" if scopes().any(needs_code) => vec![list("write"), flag("code")],
        "write" => vec![list("write")],
        "read" => vec![list("read")],
        "secrets" => vec![list("secrets")],
        "chown" => vec![flag("chown")],
        _ => Vec::new(),
    }
}

/// The same for another interface than `files`. `None` if the capabilities need no block, or are unknown.
fn block(group: &[&Capability]) -> Option<String> {
    let interface = group[0].interface.as_str();
    let action = group[0].action.as_str();
    let scopes: Vec<&str> = group.iter().map(|capability| capability.scope.as_str()).collect();
    let with_server = |scope: &&str| {
        if interface == "http" && lacks_server(scope) {
            scope.replacen(" /", &format!(" {SOME_SERVER}/"), 1)
        } else {
            (*scope).to_owned()
        }
    };
    let names: Vec<String> = scopes.iter().map(with_server).collect();
    let names = format!("[{}]", quoted_list(names.iter()));
    let one_line = format!("  {interface} {{ {action} = {names} }}\n");
    let with_verb = |lists: &[&'static str]| {
        let lists = lists.iter().map(|list| (*list, names.clone()));
        let settings: Vec<_> = lists.chain([("verbs", format!("[{}]", quoted(action)))]).collect();
        aligned_block(interface, &settings)
    };

    Some(match (interface, action) {
        ("facts" | "accounts", "read") | ("http", "read" | "change") | ("processes", CONNECT) => {
            one_line
        }
        ("processes", "query" | "check" | "run") => {
            program_block(action, &scopes, group[0].program.as_ref())
        }
        _ => match HostInterface::parse(interface).filter(|known| known.verb(action).is_some())? {
            known if known.is_public() && action == "read" => return None,
            known if known.maintenance().contains(&action) => with_verb(&[]),
            HostInterface::Containers => {
                let lists = crate::rule::container_lists().filter(|(.., verb)| *verb == action);
                aligned_block(
                    interface,
                    &lists.map(|(list, ..)| (list, names.clone())).collect::<Vec<_>>(),
                )
            }
            HostInterface::Packages | HostInterface::UserUnits => with_verb(&["names"]),
            HostInterface::Disks => with_verb(&["devices"]),
            HostInterface::Systemd => with_verb(&["units"]),
            HostInterface::Accounts => with_verb(&["users", "groups"]),
            _ => with_verb(&["parameters", "tables"]),
        },
    })
}

fn program_block(verb: &str, programs: &[&str], request: Option<&ProgramRequest>) -> String {
    let arguments = vec!["**".to_owned()];
    let any = ProgramRequest { arguments, unconfined: true, ..ProgramRequest::default() };
    let request = request.unwrap_or(&any);

    let list = |texts: &[String]| format!("[{}]", quoted_list(texts.iter()));
    let line = |program: &&str| list(&[&[(*program).to_owned()], &request.arguments[..]].concat());
    let lines = programs.iter().map(line).collect::<Vec<_>>().join(", ");

    let lists = [
        ("environment", &request.environment),
        ("directories", &request.directories),
        ("users", &request.users),
        ("writes", &request.writes),
    ];
    let flags = [("stdin", request.stdin), ("unconfined", request.unconfined && verb == "run")];

    let mut settings = vec![(verb, format!("[{lines}]"))];
    settings.extend(
        lists
            .iter()
            .filter(|(_, items)| !items.is_empty())
            .map(|(name, items)| (*name, list(items))),
    );
    settings.extend(
        flags.iter().filter(|(_, is_set)| *is_set).map(|(name, _)| (*name, "true".to_owned())),
    );

    aligned_block("processes", &settings)
}

/// Returns the flags of `files` that a program needs. Nothing keeps it from making links, or root from giving files away.
fn flags_of_program(request: &ProgramRequest) -> Vec<&'static str> {
    if request.writes.is_empty() {
        return Vec::new();
    }
    let can_be_root = request.users.is_empty()
        || request.users.iter().any(|user| user == "root" || user.contains('*'));
    if can_be_root { vec!["links", "chown"] } else { vec!["links"] }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Reach;

    fn capability(text: &str) -> Capability {
        let [interface, action, scope] = text.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("{text}")
        };
        let [interface, action, scope, reason] = [interface, action, scope, "why"].map(Into::into);
        Capability { interface, action, scope, reason, program: None }
    }

    fn program(verb: &str, request: ProgramRequest) -> Capability {
        Capability { program: Some(request), ..capability(&format!("processes {verb} /usr/bin/x")) }
    }

    fn reach(capabilities: &[Capability]) -> String {
        Reach::of_requests(capabilities).map_or_else(|problem| problem, |reach| reach.to_string())
    }

    #[test]
    fn every_request_has_a_valid_rule() {
        for interface in HostInterface::ALL {
            for verb in interface.verbs().iter().chain(interface.maintenance()) {
                let request = capability(&format!("{} {verb} *", interface.as_str()));
                assert_eq!(Reach::of_requests(&[request]).err(), None, "{interface:?} {verb}");
            }
        }
    }

    #[test]
    fn reach_follows_from_requests() {
        let as_app = || ProgramRequest { users: vec!["app".into()], ..ProgramRequest::default() };
        let unconfined = ProgramRequest { unconfined: true, ..as_app() };
        let warning = "; can change a server in a plan";
        assert_eq!(
            reach(&[program("run", as_app()), capability("files write /srv/a")]),
            "contained; writes files that other programs may trust"
        );
        assert_eq!(reach(&[capability("http read GET http://a/**")]), "contained");
        assert_eq!(
            reach(&[capability("http read POST http://a/q")]),
            format!("contained{warning}")
        );
        let as_both = ProgramRequest { users: vec!["root".into(), "app".into()], ..as_app() };
        assert_eq!(reach(&[program("run", as_both)]), "contained");
        assert_eq!(reach(&[program("run", unconfined)]), "acts as app");
        assert_eq!(
            reach(&[program("query", as_app()), capability("processes connect /run/db")]),
            format!("acts as app{warning}")
        );
        assert_eq!(
            reach(&[program("query", as_app()), capability("processes connect tcp:db:5432")]),
            format!("contained{warning}")
        );
        assert_eq!(reach(&[capability("processes query /usr/bin/x")]), "contained");
        assert_eq!(
            reach(&[capability("http change * unix:/run/docker.sock:/networks/**")]),
            "root, because it sends requests to a local socket as root; changes a server"
        );
        for request in [
            "processes run /usr/bin/x",
            "files write /etc/cron.d/*",
            "files write /etc/logrotate.conf",
            "files write /etc/nginx/*.htpasswd",
            "packages install x",
            "kernel write kernel.core_pattern",
            "systemd start x.service",
            "accounts modify x",
        ] {
            assert_eq!(reach(&[capability(request)]).split(',').next(), Some("root"), "{request}");
        }
    }
}
