//! Runs the `rollout` steps of a manifest around the undo of a host.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_controller::manifest::Host;
use runtime_controller::remote::protocol::Invocation;
use runtime_controller::remote::{CommandEnd, RemoteError, Session};
use runtime_controller::{HostsFile, KnownFacts, Preparation, manifest_directory};
use runtime_rollout::estate::Estate;
use runtime_rollout::overview::message;
use runtime_rollout::steps::around_undo;

use crate::cli::args::{InputOptions, UndoArgs};
use crate::cli::context;

/// Takes hosts out of service for their undo, as an apply does.
pub(super) struct Drain<'e> {
    estate: &'e Estate,
    directory: PathBuf,
    /// The manifest, or why it cannot be read. That matters only for a host whose last apply had steps.
    manifest: Result<Preparation, String>,
    /// Set once a host may have stayed out of service, so that no further one leaves it.
    has_failed: AtomicBool,
}

impl<'e> Drain<'e> {
    pub(super) fn new(
        args: &UndoArgs,
        estate: &'e Estate,
        file: &HostsFile,
        environment: &Environment,
    ) -> Self {
        let path = args.manifest.as_deref().unwrap_or(Path::new("site.hcl"));
        let read = || {
            let inputs =
                InputOptions { hosts: args.hosts.hosts.clone(), ..InputOptions::default() };
            let request = context::inputs_request(path, &inputs, environment)?;
            let facts = KnownFacts::new(file, &estate.inventory.hosts, request.cache.as_deref());
            Ok::<_, CommandError>(
                Preparation::new(&request)?.for_hosts(&estate.inventory, Arc::new(facts))?,
            )
        };
        let manifest = read().map_err(|error| message(&error));
        Self {
            estate,
            directory: manifest_directory(path),
            manifest,
            has_failed: AtomicBool::new(false),
        }
    }

    /// Runs `call` on the host between its steps. The standard error of the result also lists those.
    pub(super) fn undo(
        &self,
        host: &Host,
        session: &mut Session,
        call: Invocation,
        timeout: Duration,
    ) -> Result<(CommandEnd, String), RemoteError> {
        let safeguards = session.status()?.safeguards;
        if !safeguards.values().any(|safeguard| safeguard.has_steps) {
            return session.output(call, timeout);
        }
        let refusal = |reason: &str| {
            RemoteError::Failed(format!(
                "its applies have `rollout` steps, and so must its undo: {reason}; name their manifest with `--manifest`"
            ))
        };
        let manifest = self.manifest.as_ref().map_err(|reason| refusal(reason))?;
        let (owner, steps) = manifest
            .steps_for(host)
            .map_err(|error| refusal(&message(&CommandError::from(error))))?;
        if !safeguards.contains_key(&owner) {
            return Err(refusal(&format!("`{owner}` was never applied there")));
        }
        if self.has_failed.load(Ordering::SeqCst) {
            return Err(RemoteError::Failed(
                "not undone, because another host may be out of service".to_owned(),
            ));
        }
        let mut done = Vec::new();
        let mut result = None;
        let mut serves = false;
        let ended = around_undo(
            &steps,
            (host, &owner),
            (self.estate, &self.directory),
            session,
            &mut done,
            |session| {
                let (end, stdout) = session.output(call, timeout)?;
                serves = !matches!(Exit::of_code(end.code), Exit::Failed | Exit::Io);
                result = Some((end, stdout));
                Ok(serves)
            },
        );
        self.has_failed.fetch_or(ended.is_err() || !serves, Ordering::SeqCst);
        ended?;
        let (mut end, stdout) = result.ok_or(RemoteError::Interrupted)?;
        end.stderr.extend(done.into_iter().map(|line| line + "\n"));
        Ok((end, stdout))
    }
}
