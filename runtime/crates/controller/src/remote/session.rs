//! Requests to the program on a host.

use std::collections::BTreeSet;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use flate2::Compression;
use flate2::write::GzEncoder;
use runtime_model::ids::OwnerName;

use super::RemoteError;
use super::channel::{AnswerLimits, Channel};
use super::protocol::{
    HostStatus, Invocation, PLAN_PREFIX, Reply, Request, STDOUT_PREFIX, STREAM_PREFIXES,
};
use crate::HostBundle;

/// Memory for the answer to one request, in bytes. A report of 100,000 resources fits.
const MAX_ANSWER_BYTES: u64 = 384 << 20;

/// Result of a command on a host.
#[derive(Debug, Default)]
pub struct CommandEnd {
    /// `None` after a signal.
    pub code: Option<i32>,
    pub stderr: String,
    pub saved_plan: Vec<u8>,
}

/// An open connection to `runtime serve`.
pub struct Session {
    pub(super) channel: Channel,
    /// Limit of a request that runs no command and moves no bundle.
    pub(super) reply_timeout: Duration,
    /// True if the host has lacked a part of its bundle.
    pub(super) has_new_parts: bool,
}

impl Session {
    fn send(&self, request: &Request, time: Duration) -> AnswerLimits {
        self.channel.write_line(serde_json::to_string(request).expect("a request is plain data"));
        self.channel.limits(time, MAX_ANSWER_BYTES)
    }

    fn reply(&mut self, limits: &mut AnswerLimits) -> Result<Reply, RemoteError> {
        parse_reply(&self.channel.read_line(limits)?)
    }

    fn request_done(&mut self, request: &Request, time: Duration) -> Result<(), RemoteError> {
        let mut limits = self.send(request, time);
        match self.reply(&mut limits)? {
            Reply::Done => Ok(()),
            _ => Err(RemoteError::Invalid),
        }
    }

    pub fn status(&mut self) -> Result<HostStatus, RemoteError> {
        let mut limits = self.send(&Request::Status, self.reply_timeout);
        match self.reply(&mut limits)? {
            Reply::Status(status) => Ok(status),
            _ => Err(RemoteError::Invalid),
        }
    }

    pub fn lock(&mut self, holder: &str) -> Result<(), RemoteError> {
        self.request_done(&Request::Lock { holder: holder.to_owned() }, self.reply_timeout)
    }

    pub fn mark_steps(&mut self, owner: &OwnerName, are_open: bool) -> Result<(), RemoteError> {
        self.request_done(
            &Request::MarkSteps { owner: owner.clone(), are_open },
            self.reply_timeout,
        )
    }

    /// Sends the parts of the bundle that the host lacks.
    pub fn send_bundle(&mut self, bundle: &HostBundle, time: Duration) -> Result<(), RemoteError> {
        let owner = bundle.catalog.owner.clone();
        let digest = bundle.parts.digest();
        let size = bundle.parts.size(&digest).unwrap_or_default();
        let mut limits = self.send(&Request::Bundle { owner, digest, size }, time);
        let mut sent = BTreeSet::new();
        loop {
            let needed = match self.reply(&mut limits)? {
                Reply::Need(needed) if !needed.is_empty() => needed,
                Reply::Done => return Ok(()),
                _ => return Err(RemoteError::Invalid),
            };
            if !needed.iter().all(|part| bundle.parts.size(part).is_some() && sent.insert(*part)) {
                return Err(RemoteError::Invalid);
            }
            self.has_new_parts = true;
            let parts = Arc::clone(&bundle.parts);
            self.channel.write(move |stdin| {
                let mut stream = GzEncoder::new(stdin, Compression::fast());
                needed.iter().try_for_each(|part| parts.copy(part, &mut stream))?;
                stream.finish().map(drop)
            });
        }
    }

    /// Lets the host keep the parts of its bundle that hold no secret.
    pub fn keep_parts(&mut self, bundle: &HostBundle, time: Duration) -> Result<(), RemoteError> {
        if std::mem::take(&mut self.has_new_parts) {
            self.request_done(
                &Request::Keep {
                    except: bundle.private_assets(),
                    owner: bundle.catalog.owner.clone(),
                    safeguards: bundle.safeguards(),
                },
                time,
            )
        } else {
            Ok(())
        }
    }

    /// Runs a command, and calls `on_line` with each line of its standard output. Passes Ctrl-C on,
    /// and interrupts a command that exceeds `time`.
    pub fn run(
        &mut self,
        invocation: Invocation,
        time: Duration,
        mut on_line: impl FnMut(&[u8]),
    ) -> Result<CommandEnd, RemoteError> {
        let mut limits = self.send(&Request::Run(invocation), time);
        let mut saved_plan = Vec::new();
        loop {
            let line = self.next_line(&mut limits)?;
            match line.split_first() {
                Some((&STDOUT_PREFIX, rest)) => on_line(rest),
                Some((&PLAN_PREFIX, rest)) => saved_plan.extend(rest),
                _ => {
                    let Reply::Exit { code, stderr } = parse_reply(&line)? else {
                        return Err(RemoteError::Invalid);
                    };
                    return Ok(CommandEnd { code, stderr, saved_plan });
                }
            }
        }
    }

    /// Returns the next line of a command. Passes Ctrl-C on, and interrupts the command after an error.
    fn next_line(&mut self, limits: &mut AnswerLimits) -> Result<Vec<u8>, RemoteError> {
        loop {
            match self.channel.read_line(limits).inspect_err(|_| self.interrupt()) {
                Err(RemoteError::Interrupted) => {}
                line => return line,
            }
        }
    }

    fn interrupt(&self) {
        self.send(&Request::Interrupt, self.reply_timeout);
    }

    /// Runs a command, and copies its standard output and its standard error to `outputs`, without a limit. Returns its exit code.
    pub fn stream(
        &mut self,
        invocation: Invocation,
        time: Duration,
        mut outputs: [&mut dyn Write; 2],
    ) -> Result<Option<i32>, RemoteError> {
        let mut limits = self.send(&Request::Run(Invocation { streams: true, ..invocation }), time);
        loop {
            let line = self.next_line(&mut limits)?;
            let Some(index) =
                STREAM_PREFIXES.iter().position(|prefix| line.first() == Some(prefix))
            else {
                let Reply::Exit { code, .. } = parse_reply(&line)? else {
                    return Err(RemoteError::Invalid);
                };
                return Ok(code);
            };
            limits.release_memory();
            let piece = BASE64_STANDARD.decode(&line[1..]).or(Err(RemoteError::Invalid))?;
            let output = &mut outputs[index];
            if let Err(error) = output.write_all(&piece).and_then(|()| output.flush()) {
                self.interrupt();
                return Err(RemoteError::Failed(format!("cannot write the output: {error}")));
            }
        }
    }

    /// Runs a command, and returns its standard output too.
    pub fn output(
        &mut self,
        invocation: Invocation,
        time: Duration,
    ) -> Result<(CommandEnd, String), RemoteError> {
        let mut stdout = String::new();
        let end = self
            .run(invocation, time, |line| stdout.extend([&String::from_utf8_lossy(line), "\n"]))?;
        Ok((end, stdout))
    }
}

pub(super) fn parse_reply(line: &[u8]) -> Result<Reply, RemoteError> {
    match serde_json::from_slice(line).map_err(|_| RemoteError::Invalid)? {
        Reply::Failed(message) => Err(RemoteError::Failed(message)),
        Reply::Locked(holder) => Err(RemoteError::Locked(holder)),
        reply => Ok(reply),
    }
}
