//! Resource type `firewall`: ufw, firewalld or a table of nftables, now and after a reboot.
//!
//! The host tries the declared rules in a network of its own, and returns them as the kernel lists
//! them. So they can be compared with the rules that are in force.

mod desired;
mod frontend;

use desired::Desired;
use firewalls::Provider;
use firewalls::nftables::{self, DIRECTORY, TABLE};
use frontend::Frontend;
use runtime_sdk::node::unchanged;
use runtime_sdk::simple::Error;
use runtime_sdk::systemd::{self, FileState};
use runtime_sdk::unstable::kernel;
use runtime_sdk::{
    Action, Capability, Catalog, Change, Compiled, Context, Definition, DefinitionResult,
    Diagnostic, Edge, Footprint, HostCall as _, HostError, InterruptedOperation, NodeResult,
    Outcome, Parameters, Progress, ResourceId, Semantics, StateType, Value,
};
use serde::Serialize;
use text_files::text_file::UNCHANGED;
use text_files::{FoundFile, owned_files};

pub struct Firewall;

runtime_sdk::export_resource_type!(Firewall);

impl Definition for Firewall {
    const TYPE: &'static str = "firewall";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "The firewall as a whole, with nftables, ufw or firewalld.";

    type Attributes = Desired;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        let mut capabilities: Vec<_> =
            ["/etc/nftables.d", "/etc/nftables.d/**", "/etc/systemd/system/*"]
                .into_iter()
                .flat_map(|scope| {
                    [
                        Capability::new("files", "read", scope, "to compare declared tables"),
                        Capability::new("files", "write", scope, "to write declared tables"),
                    ]
                })
                .collect();
        capabilities.extend([
            Capability::new("kernel", "read", "*", "to compare the rules in force"),
            Capability::new("kernel", "write", "*", "to replace declared tables"),
            Capability::new("systemd", "read", "*", "to see if the table is loaded at boot"),
            Capability::new("systemd", "enable", "*", "to load the table at boot"),
            Capability::new(
                "systemd",
                "start",
                "*",
                "to load the table again when `nftables.service` is reloaded",
            ),
            Capability::new("systemd", "stop", "*", "to remove the table"),
            Capability::new("systemd", "disable", "*", "to remove the table"),
            Capability::new(
                "files",
                "read",
                "/etc/nftables.rules/**",
                "to load each `firewall_rule`",
            ),
            Capability::new("files", "read", "/etc/nftables.rules", "to list each `firewall_rule`"),
            Capability::new("files", "read", "/etc/ufw/**", "to see if ufw is on"),
            Capability::new("files", "read", "/etc/default/ufw", "to compare the policy of ufw"),
        ]);
        let read_zones = |files| {
            Capability::new("files", "read", files, "to check the default zone of firewalld")
        };
        capabilities.extend(frontend::FIREWALLD_FILES.map(read_zones));
        capabilities.extend(
            frontend::UFW_TOOLS
                .iter()
                .chain([&frontend::START_FIREWALLD])
                .flat_map(|tool| tool.capabilities()),
        );
        capabilities
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        Ok(desired::footprint(&Desired::name(parameters)?, Desired::provider(parameters)?))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        let compiled = Compiled::from_attributes::<Self>(parameters)?;
        let warning = compiled.desired.warning();
        Ok(warning.into_iter().fold(compiled, Compiled::warning))
    }

    fn absent_state(recorded: Desired, _: &[String]) -> DefinitionResult<Desired> {
        Ok(Desired {
            ensure: runtime_sdk::Presence::Absent,
            incoming: None,
            rules: None,
            ..recorded
        })
    }

    fn relationships(
        id: &ResourceId,
        desired: Option<&Desired>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        let name = desired.map_or(Provider::Nftables, |desired| desired.provider).name();
        let packages = catalog
            .of_type("package")
            .into_iter()
            .filter(|peer| peer.claims.iter().any(|claim| claim.key == name.as_bytes()));
        Ok(packages.map(|peer| Edge::after(id, &peer.id, "it needs this package")).collect())
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        desired.semantics()
    }
}

/// State on the node.
#[derive(Debug, Clone, Serialize)]
pub struct State {
    files: Vec<FoundFile>,
    /// `None` in another root than `/`, which has no rules in force.
    live: Option<LiveTable>,
    /// False if another resource must install `nft` first.
    #[serde(skip)]
    has_nft: bool,
    /// `None` for nftables.
    frontend: Option<Frontend>,
    /// Another firewall that is active.
    #[serde(skip)]
    rival: Option<Provider>,
    /// Rules of the table that the first run has replaced. A removal loads them again.
    #[serde(skip_serializing_if = "Option::is_none")]
    replaced: Option<String>,
}

/// Returns a table without the rules in `chain`, since each `firewall_rule` reports its own changes.
fn without_declared_rules(table: &str, chain: &str) -> String {
    let Some((before, rules, after)) = nftables::split_at_chain(table) else {
        return table.to_owned();
    };
    let is_foreign =
        |line: &&str| line.rfind(" comment \"").is_none_or(|start| !chain.contains(&line[start..]));
    format!(
        "{before}{}{after}",
        rules.split('\n').filter(is_foreign).collect::<Vec<_>>().join("\n")
    )
}

/// Names each port in use that the firewall closes. A firewall that `is_new` also names each that it cannot close.
fn warn_of_ports(desired: &Desired, is_new: bool) -> NodeResult<()> {
    if !desired.is_present() {
        return Ok(());
    }
    let exposure = kernel::read_exposure(&desired.name.0).before_change("list the ports in use")?;
    if is_new || !exposure.is_filtered {
        firewalls::published::warn_of_open_ports(exposure)?;
    }

    let rules = firewalls::declared::DeclaredRule::all()?;
    let other_rules = desired.rules.as_deref().unwrap_or_default();
    let condition = match desired.provider {
        Provider::Nftables => String::new(),
        provider => format!(", unless {} already has a rule for it", provider.name()),
    };
    for kernel::Listener { port, protocol, container, .. } in
        kernel::listeners(&desired.name.0).before_change("list the ports in use")?
    {
        let has_rule = rules.iter().any(|rule| rule.has_port(port, &protocol))
            || other_rules
                .split(|c: char| !c.is_ascii_digit())
                .any(|number| number.parse() == Ok(port));
        // Clients of DHCP and of other services wait for answers on such ports, which the firewall lets in.
        let is_client = protocol == "udp" && matches!(port, 68 | 546 | 32768..=51819 | 51821..);
        if container.is_none() && !has_rule && !is_client {
            runtime_sdk::log::warning(&format!(
                "the firewall closes the port {port}/{protocol}, on which a program listens{condition}; a `firewall_rule` keeps it open"
            ));
        }
    }
    Ok(())
}

/// Returns `replaced` of the last run, or `None` if that run has not managed this table.
fn recorded_rules(desired: &Desired, context: &Context) -> Option<Option<String>> {
    context
        .last_desired::<Desired>()
        .filter(|last| last.name == desired.name && last.is_present())?;
    let observed: Value =
        runtime_sdk::json::parse(context.prior.as_ref()?.observed.as_ref()?).ok()?;
    Some(observed["replaced"].as_str().map(str::to_owned))
}

/// Rules in force.
#[derive(Debug, Clone, Serialize)]
pub struct LiveTable {
    /// `None` if the table does not exist.
    rules: Option<String>,
    /// Declared rules, as the kernel lists them.
    #[serde(skip)]
    declared: Option<String>,
    /// Rules of each `firewall_rule`.
    #[serde(skip)]
    chain: String,
    /// True if the table is loaded at boot. `None` without systemd.
    is_enabled: Option<bool>,
}

impl LiveTable {
    fn read(desired: &Desired, rules: Option<String>) -> NodeResult<Self> {
        let name = &desired.name.0;
        let declared = match desired.table("") {
            None => None,
            Some(rules) => Some(match kernel::try_firewall(name, &rules) {
                Err(HostError::InvalidArgument(message)) => {
                    let needs_interface = message.contains("Interface does not exist");
                    let error = Diagnostic::at("rules", message);
                    let hint = "name interfaces with `iifname` and `oifname`, since `iif` and `oif` need existing ones";
                    return Err(unchanged(if needs_interface { error.hint(hint) } else { error }));
                }
                rules => rules.before_change("try the rules")?,
            }),
        };
        let is_enabled = match systemd::status(&desired::unit(&desired.name)) {
            Err(HostError::Unsupported(_)) => None,
            status => Some(
                status.before_change("read the unit of the table")?.file_state
                    == Some(FileState::Enabled),
            ),
        };
        let chain = if name == TABLE {
            nftables::chain(rules.as_deref().unwrap_or_default())?
        } else {
            String::new()
        };
        Ok(Self {
            rules: rules.map(|rules| without_declared_rules(&rules, &chain)),
            chain,
            declared,
            is_enabled,
        })
    }

    /// Returns the first line that only one of the two has: the one in force, and the declared one.
    fn first_differing_lines(&self) -> (Option<String>, Option<String>) {
        let lines = |rules: &Option<String>| -> Vec<String> {
            rules
                .iter()
                .flat_map(|rules| rules.lines())
                .map(|line| line.trim().to_owned())
                .collect()
        };
        let found = lines(&self.rules);
        let declared = lines(&self.declared);
        let extra = found.iter().find(|line| !declared.contains(line)).cloned();
        let missing = declared.iter().find(|line| !found.contains(line)).cloned();
        (extra, missing)
    }
}

impl StateType for Firewall {
    type State = State;

    fn read(desired: &Desired, context: &Context) -> NodeResult<State> {
        let files = owned_files::read(&desired.files())?;
        let is_main = desired.name.0 == TABLE && desired.is_present() && context.live;
        let filters = desired
            .table("")
            .is_none_or(|table| nftables::takes_rules(&table) || nftables::drops_incoming(&table));
        let active = if is_main && filters { Provider::active()? } else { Vec::new() };
        let rival = active.into_iter().find(|provider| *provider != desired.provider);
        let state =
            State { files, live: None, has_nft: true, frontend: None, rival, replaced: None };
        if desired.provider != Provider::Nftables {
            return Ok(State { frontend: Some(Frontend::read(desired)?), ..state });
        }
        Ok(match kernel::read_firewall(&desired.name.0) {
            Err(HostError::Unsupported(message)) => {
                // The host cannot try the rules, but still checks that they stay within their
                // table.
                if let Some(Err(HostError::InvalidArgument(why))) =
                    desired.table("").map(|rules| kernel::try_firewall(&desired.name.0, &rules))
                {
                    return Err(unchanged(Diagnostic::at("rules", why)));
                }
                State { has_nft: !message.contains("nft"), ..state }
            }
            rules => {
                let rules = rules.before_change("read the rules in force")?;
                let replaced = match owned_files::action(desired.ensure, &state.files) {
                    Action::Delete if !context.is_removal => None,
                    Action::Create => {
                        recorded_rules(desired, context).unwrap_or_else(|| rules.clone())
                    }
                    _ => recorded_rules(desired, context).flatten(),
                };
                let mut live = LiveTable::read(desired, rules)?;
                if context.is_removal {
                    live.declared =
                        replaced.as_ref().map(|rules| without_declared_rules(rules, &live.chain));
                }
                State { live: Some(live), replaced, ..state }
            }
        })
    }

    fn expected_changes(desired: &Desired, state: &State) -> NodeResult<Vec<Change>> {
        if let Some(rival) = state.rival {
            return Err(unchanged(desired.provider.conflict(rival)));
        }
        if let Some(frontend) = &state.frontend {
            let changes = frontend.changes(desired)?;
            if !changes.is_empty() && desired.incoming != Some(desired::Policy::Allow) {
                warn_of_ports(desired, !frontend.is_on)?;
            }
            return Ok(changes);
        }
        let mut changes = owned_files::changes(&desired.files(), &state.files)?;
        if !changes.is_empty()
            && desired.table("").is_some_and(|table| nftables::drops_incoming(&table))
        {
            let is_new = owned_files::action(desired.ensure, &state.files) == Action::Create;
            warn_of_ports(desired, is_new)?;
        }
        // The text of the unit is the same for all tables, so the plan leaves it out.
        changes
            .iter_mut()
            .filter(|change| change.attribute == "ensure")
            .for_each(|change| change.content = None);
        // The diff of a new file does not show what the table in force loses.
        if owned_files::action(desired.ensure, &state.files) == Action::Create {
            let in_force = state
                .live
                .iter()
                .flat_map(|live| live.rules.iter().flat_map(|rules| rules.lines()));
            for line in in_force
                .filter(|line| ["dport ", "saddr "].iter().any(|word| line.contains(word)))
                .take(20)
            {
                runtime_sdk::log::warning(&format!(
                    "the new table replaces the rule `{}`",
                    line.trim()
                ));
            }
        }
        let Some(live) = state.live.as_ref() else {
            return Ok(changes);
        };
        if !changes.is_empty() {
            return Ok(changes);
        }
        if live.rules != live.declared {
            let (extra, missing) = live.first_differing_lines();
            changes.push(Change::new(
                "rules",
                extra.map(Value::from),
                missing.map(Value::from),
                "other rules are in force",
            )?);
        }
        if live.is_enabled.is_some_and(|is_enabled| is_enabled != desired.is_present()) {
            changes.push(Change::new("ensure", None, None, "the table is not loaded at boot")?);
        }
        Ok(changes)
    }

    fn obstacle(desired: &Desired, state: &State) -> Option<String> {
        let is_installed =
            state.has_nft && state.frontend.as_ref().is_none_or(|frontend| frontend.is_installed);
        (desired.is_present() && !is_installed).then(|| {
            format!(
                "{0} is not installed yet; check that a role or a resource installs the package `{0}`",
                desired.provider.name()
            )
        })
    }

    fn action(desired: &Desired, state: &State) -> Action {
        if let Some(frontend) = &state.frontend {
            return match (desired.is_present(), frontend.is_on) {
                (false, _) => Action::Delete,
                (true, false) => Action::Create,
                (true, true) => Action::Update,
            };
        }
        // A table that somebody has loaded is not one that a later run may delete. But one that takes the rules of
        // `firewall_rule` must go with them, or it would close all ports.
        let is_foreign = state.live.as_ref().is_some_and(|live| live.rules.is_some())
            && !desired.table("").is_some_and(|table| nftables::takes_rules(&table));
        match owned_files::action(desired.ensure, &state.files) {
            Action::Create if is_foreign => Action::Update,
            action => action,
        }
    }

    fn apply(desired: &Desired, state: &State, _context: &Context) -> NodeResult<Outcome> {
        let name = &desired.name;
        let mut progress = Progress::new();
        if let Some(frontend) = &state.frontend {
            return frontend
                .apply(desired)
                .map(|()| Outcome::changed())
                .map_err(Error::during_change);
        }
        let live = state.live.as_ref();
        let is_enabled = live.and_then(|live| live.is_enabled);
        if !desired.is_present() && is_enabled == Some(true) {
            progress.stepwise("stop the unit of the table", systemd::stop(&desired::unit(name)))?;
            progress.stepwise("disable the table", systemd::disable(&desired::unit(name)))?;
        }
        owned_files::make_directory(DIRECTORY, UNCHANGED, &mut progress)?;
        let has_unit = desired.is_present() && is_enabled.is_some();
        let start_unit = |progress: &mut Progress| {
            progress.stepwise("load the table at boot", systemd::enable(&desired::unit(name)))?;
            progress.stepwise("start the unit of the table", systemd::start(&desired::unit(name)))
        };
        let mut found = state.files.clone();
        if has_unit && owned_files::action(desired.ensure, &found) == Action::Create {
            // The start of the unit would load the table without the rules that have no file yet. So it gets an empty file.
            let [unit, _] = desired.files();
            let [table, _] = desired::paths(name);
            owned_files::apply(
                &[unit, text_files::OwnedFile::text(table, "rules", Some("\n".to_owned()))],
                &found,
                &mut progress,
            )?;
            start_unit(&mut progress)?;
            found = owned_files::read(&desired.files())?;
        }
        owned_files::apply(&desired.files(), &found, &mut progress)?;
        if let Some(live) = live.filter(|live| live.rules != live.declared) {
            progress.whole(
                "replace the table",
                kernel::set_firewall(
                    &name.0,
                    desired.table(&live.chain).or_else(|| state.replaced.clone()).as_deref(),
                ),
            )?;
        }
        if has_unit {
            start_unit(&mut progress)?;
        }
        Ok(Outcome::changed())
    }

    fn carry_over(before: &State, after: &mut State) {
        after.replaced.clone_from(&before.replaced);
    }

    fn recover(
        desired: &Desired,
        operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        owned_files::recover(&desired::paths(&desired.name), operation)
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};

    use super::*;

    fn filter() -> Declaration {
        Declaration::new()
            .set("name", "filter")
            .set("rules", "chain input {\n  type filter hook input priority 0;\n}\n")
    }

    #[test]
    fn definition_functions_agree() {
        testing::check_description::<Firewall>();
        let absent = Declaration::new().set("name", "filter").set("ensure", "absent");
        for declaration in
            [filter(), Declaration::new(), Declaration::new().set("provider", "ufw"), absent]
        {
            testing::agree::<Firewall>(&declaration);
        }
        let empty = Declaration::new().set("name", "other");
        for invalid in [
            filter().set("name", "1a"),
            filter().set("provider", "ufw"),
            filter().set("rules", "\0"),
            empty,
        ] {
            assert!(testing::compile::<Firewall>(&invalid, testing::any_digest).is_err());
        }
    }

    #[test]
    fn differing_rules_are_shown() {
        let rules = |text: &str| Some(text.to_owned());
        let live = LiveTable {
            chain: String::new(),
            rules: rules("chain a {\n\tdrop\n}\n"),
            declared: rules("chain a {\n\taccept\n}\n"),
            is_enabled: None,
        };
        assert_eq!(live.first_differing_lines(), (rules("drop"), rules("accept")));
    }
}
