//! Keeps a rollout from taking the last host of its pool out of service.
//!
//! A peer is a host of the same `rollout` block that does not apply in this run.

use runtime_command::error::CommandError;
use runtime_command::warning;
use runtime_controller::manifest::Host;
use runtime_controller::remote::{Login, RemoteError, Session};

use crate::PlannedHost;
use crate::estate::{PARALLEL_HOSTS, map_parallel};
use crate::host::{HostRun, RunSettings};
use crate::overview::{HostOutcome, HostResult, host_list, message};

enum PeerState {
    InService,
    OutOfService,
    Unreachable,
    /// Another rollout has the peer. The text describes that run.
    Locked(String),
}

/// Locks the peers of the hosts that leave the service, until the returned sessions end. Ends such a host
/// if another rollout has one of its peers, or if no host of its pool would be left.
pub(crate) fn lock_peers(
    settings: &RunSettings<'_>,
    planned: &mut [PlannedHost<'_>],
) -> Vec<Session> {
    let leaving =
        || planned.iter().filter_map(|host| host.run.as_ref()).filter(|run| run.has_steps());
    let pool =
        |selector: &String| settings.estate.inventory.select_known(selector).unwrap_or_default();
    let mut selectors: Vec<_> = leaving().flat_map(|run| run.bundle.rollouts.clone()).collect();
    selectors.sort();
    selectors.dedup();
    let pools: Vec<_> = selectors.iter().map(pool).collect();
    let selected = |host: &Host| planned.iter().find(|planned| planned.result.host == host.name);
    let is_peer = |host: &&Host| {
        selected(host).is_none_or(|planned| planned.run.is_none())
            && pools.iter().flatten().any(|pool| pool.name == host.name)
    };
    let peers: Vec<_> = settings
        .estate
        .inventory
        .hosts
        .iter()
        .filter(is_peer)
        .map(|host| {
            (
                host,
                selected(host)
                    .is_some_and(|planned| planned.result.outcome == HostOutcome::Unreachable),
            )
        })
        .collect();
    let (states, sessions): (Vec<_>, Vec<_>) =
        map_parallel(peers, PARALLEL_HOSTS, |(host, is_unreachable)| {
            let (state, session) =
                if is_unreachable { (PeerState::Unreachable, None) } else { lock(settings, host) };
            ((host.name.as_str(), state), session)
        })
        .into_iter()
        .unzip();
    for (selector, pool) in selectors.iter().zip(&pools) {
        let leaves = |run: &HostRun<'_>| run.has_steps() && run.bundle.rollouts.contains(selector);
        let peers = states.iter().filter(|(name, _)| pool.iter().any(|host| host.name == *name));
        let peers: Vec<_> = peers.into_iter().collect();
        let leaving = planned.iter().filter(|host| host.run.as_ref().is_some_and(leaves)).count();
        for host in planned.iter_mut() {
            let Some(run) = host.run.as_mut().filter(|run| leaves(run)) else { continue };
            let at_once = run.bundle.batch.unwrap_or(1).min(leaving);
            if let Err(error) = check(run, &peers, pool.len().saturating_sub(at_once)) {
                host.result = HostResult::of_error(&run.host.name, &error);
                host.run = None;
            }
        }
    }
    sessions.into_iter().flatten().collect()
}

fn lock(settings: &RunSettings<'_>, host: &Host) -> (PeerState, Option<Session>) {
    let locked = settings.estate.connect(host, Login::MayShare).and_then(|mut session| {
        settings.lock(host, &mut session)?;
        Ok((session.status()?, session))
    });
    match locked {
        Ok((status, session)) if status.open_steps.is_empty() => {
            (PeerState::InService, Some(session))
        }
        Ok((_, session)) => (PeerState::OutOfService, Some(session)),
        Err(RemoteError::Locked(holder)) => (PeerState::Locked(holder), None),
        Err(error) => {
            tracing::info!(host = host.name, error = message(&error), "the peer is unreachable");
            (PeerState::Unreachable, None)
        }
    }
}

/// `staying` is the number of hosts of the pool that this run does not take out at once.
fn check(
    run: &mut HostRun<'_>,
    peers: &[&(&str, PeerState)],
    staying: usize,
) -> Result<(), CommandError> {
    for (name, state) in peers {
        if let PeerState::Locked(holder) = state {
            return Err(RemoteError::Locked(format!("{holder}, through its peer {name}")).into());
        }
    }
    let missing: Vec<_> =
        peers.iter().filter(|peer| !matches!(peer.1, PeerState::InService)).collect();
    if missing.is_empty() || !run.open_steps.is_empty() {
        return Ok(());
    }
    let names = host_list(missing.iter().map(|peer| peer.0));
    // An unreachable host alone stops nobody: it may still serve.
    if missing.len() >= staying
        && missing.iter().any(|peer| matches!(peer.1, PeerState::OutOfService))
    {
        return Err(CommandError::Refused(format!(
            "no host of its rollout would be left in service: bring back {names} first"
        )));
    }
    run.notes.push(warning(format!("{names} of the same rollout may be out of service"), None));
    Ok(())
}
