//! Traces of checks: the host calls that a check made, with their answers.
//!
//! The result of a check follows from its arguments and these answers. If the same calls give the
//! same answers again, the check would give the same result, so it need not run.
//!
//! A trace holds no secret and no plain digest of one. Answers are stored as digests under the
//! node's key, and a check that has met a secret stores no digest of any file.

use std::fmt;

use host_access::digest::Digest;
use host_access::{NodePath, Phase};
use host_base::tree::secret_files::SecretFile;
use host_drivers::accounts::AccountKind;
use host_drivers::packages::{PackageManager, PackageName};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use zeroize::Zeroizing;

use crate::files::{Detail, FileHandle, KnownContent};
use crate::shared::bindings::runtime::host::{facts, systemd};
use crate::shared::bindings::runtime::unstable::kernel;
use crate::shared::context::HostContext;
use crate::shared::node::Node;

/// Maximum number of calls in a trace. Longer ones take too much memory.
const MAX_CALLS: usize = 256;

/// Maximum size of a trace, in bytes. A call can have a long argument, or the whole trace of a provider.
const MAX_BYTES: usize = 64 << 10;

/// Host calls of a check, with their answers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trace {
    steps: Vec<TraceStep>,
    /// True if the resource has a sensitive value, or has looked at a file that holds one.
    is_sensitive: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct TraceStep {
    call: Call,
    /// Keyed digest of the answer, which may hold content of the node. `None` for an empty one.
    answer: Option<[u8; 32]>,
    /// Content of the observed file.
    content: Option<KnownContent>,
}

/// A call whose answer depends only on the state of the node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Call {
    Open {
        path: Vec<u8>,
    },
    Observe {
        path: Vec<u8>,
        digest: bool,
        removal: bool,
    },
    Destination {
        path: Vec<u8>,
    },
    Read {
        path: Vec<u8>,
        offset: u64,
        length: u32,
    },
    ReadDirectory {
        path: Vec<u8>,
    },
    FindUser {
        name: String,
    },
    FindGroup {
        name: String,
    },
    ReadUser {
        name: String,
    },
    ReadGroup {
        name: String,
    },
    ReadLogin {
        name: String,
    },
    /// Host calls of the provider, in its own context.
    Provider {
        calls: Trace,
    },
    Selected,
    Fact {
        name: String,
    },
    KernelParameter {
        name: String,
    },
    UnitNames {
        name: String,
    },
    Packages {
        manager: PackageManager,
        subjects: Vec<PackageName>,
        offers: bool,
        similar: bool,
    },
    CompareVersions {
        manager: PackageManager,
        left: String,
        right: String,
    },
    Settled {
        name: String,
        patience_ms: u32,
        steady_ms: u32,
    },
}

/// Records the calls of a check.
#[derive(Debug, Default)]
pub(crate) struct Tracer {
    steps: Vec<TraceStep>,
    /// True between the authorization of a call and its answer.
    is_awaiting_answer: bool,
    /// True if a call failed, or cannot be repeated.
    is_spoiled: bool,
    /// Content of the file that the current call observes, if it is known.
    pub(crate) content: Option<KnownContent>,
    /// The file that the current call observes, before anything is concealed from the guest.
    pub(crate) file: Option<UnconcealedFile>,
    is_sensitive: bool,
}

/// Size, digest and mark of a file. The guest's view of them follows from these and from its
/// secrets, which a repetition does not have.
#[derive(Debug, Serialize)]
pub(crate) struct UnconcealedFile {
    pub(crate) size: u64,
    pub(crate) digest: Option<Digest>,
    pub(crate) mark: Option<SecretFile>,
    /// True for a marked file whose access list names an account. Policy may forbid that.
    pub(crate) has_access_list: bool,
}

impl HostContext {
    /// Starts to record the calls of a check.
    pub fn start_trace(&mut self) {
        self.tracer = Some(Tracer::default());
    }

    /// Returns the calls since [`start_trace`](Self::start_trace). `None` if one of them failed,
    /// was denied, or cannot be repeated.
    pub fn take_trace(&mut self) -> Option<Trace> {
        let Tracer { mut steps, is_awaiting_answer, is_spoiled, is_sensitive, .. } =
            self.tracer.take()?;
        let is_sensitive = is_sensitive || self.permissions().conceals_content();
        if is_sensitive {
            self.node().trace_key()?;
            steps.iter_mut().for_each(|step| step.content = None);
        }
        // A module that is not built in could put what it has read into the arguments of later
        // calls.
        let may_hold_secret = self.has_read_secret && !self.permissions().grant.builtin;
        let is_complete = !is_awaiting_answer && !is_spoiled && self.denial().is_none();
        if !is_complete || may_hold_secret {
            return None;
        }

        let mut bytes = Vec::new();
        postcard::to_extend(&steps, &mut bytes).ok()?;
        (bytes.len() <= MAX_BYTES).then_some(Trace { steps, is_sensitive })
    }

    /// Makes the calls again in `phase`, with all their permission checks. Returns the new trace if
    /// all answers are the same. Files that have not changed since the trace are not read, unless
    /// `full` is true.
    pub fn repeat(&mut self, trace: &Trace, phase: Phase, full: bool) -> Option<Trace> {
        self.set_phase(phase);
        self.tracer = Some(Tracer { is_sensitive: trace.is_sensitive, ..Tracer::default() });
        for step in &trace.steps {
            self.tracer.as_mut()?.content = if full { None } else { step.content };
            self.repeat_call(&step.call, full)?;
            if self.tracer.as_ref().filter(|tracer| !tracer.is_spoiled)?.steps.last()?.answer
                != step.answer
            {
                return None;
            }
        }
        self.take_trace()
    }

    /// Makes one call again. Returns `None` if it fails.
    fn repeat_call(&mut self, call: &Call, full: bool) -> Option<()> {
        let object = |path: &Vec<u8>| NodePath::parse(path.clone()).ok().map(FileHandle::new);
        let result = match call {
            Call::Open { path } => self.open_traced(path.clone()).map(drop),
            Call::Observe { path, digest, removal } => self
                .observe_traced(&object(path)?, Detail { digest: *digest, removal: *removal })
                .map(drop),
            Call::Destination { path } => self.destination_traced(&object(path)?).map(drop),
            Call::Read { path, offset, length } => {
                self.read_traced(&object(path)?, *offset, *length).map(drop)
            }
            Call::ReadDirectory { path } => self.read_directory_traced(&object(path)?).map(drop),
            Call::FindUser { name } => self.find_account_traced(AccountKind::User, name).map(drop),
            Call::FindGroup { name } => {
                self.find_account_traced(AccountKind::Group, name).map(drop)
            }
            Call::ReadUser { name } => self.user_traced(name).map(drop),
            Call::ReadGroup { name } => self.group_traced(name).map(drop),
            Call::ReadLogin { name } => self.login_traced(name).map(drop),
            Call::Provider { calls } => return self.repeat_provider(calls, full),
            Call::Fact { name } => return facts::Host::get(self, name.clone()).ok().map(drop),
            Call::KernelParameter { name } => {
                kernel::Host::read_parameter(self, name.clone()).map(drop)
            }
            Call::UnitNames { name } => systemd::Host::identity(self, name.clone()).map(drop),
            Call::Selected => self.selected_traced().map(drop),
            Call::Packages { manager, subjects, offers, similar } => {
                self.query_traced(*manager, subjects, *offers, *similar).map(drop)
            }
            Call::CompareVersions { manager, left, right } => {
                self.compare_versions_traced(*manager, left, right).map(drop)
            }
            Call::Settled { name, patience_ms, steady_ms } => {
                self.settled_traced(name, *patience_ms, *steady_ms).map(drop)
            }
        };
        result.ok()
    }

    /// Notes an authorized call. If its answer is not recorded before the next call, the trace is
    /// spoiled.
    pub(crate) fn trace_call(&mut self) {
        if let Some(tracer) = &mut self.tracer {
            tracer.is_spoiled |= std::mem::replace(&mut tracer.is_awaiting_answer, true);
        }
    }

    /// Prevents a trace of the current check.
    pub(crate) fn spoil_trace(&mut self) {
        if let Some(tracer) = &mut self.tracer {
            tracer.is_spoiled = true;
        }
    }

    /// Notes that the current check has met a secret.
    pub(crate) fn trace_secret(&mut self) {
        if let Some(tracer) = &mut self.tracer {
            tracer.is_sensitive = true;
        }
    }

    /// Ends a call that need not be repeated, because its answer follows from the desired state.
    pub(crate) fn trace_constant(&mut self) {
        if let Some(tracer) = &mut self.tracer {
            tracer.is_awaiting_answer = false;
        }
    }

    /// Records the text of an answer that has no binary form.
    pub(crate) fn trace_debug(&mut self, answer: &impl fmt::Debug, call: impl FnOnce() -> Call) {
        if self.tracer.is_some() {
            self.trace_answer(&format!("{answer:?}"), call);
        }
    }

    /// Records the answer of the current call.
    pub(crate) fn trace_answer(&mut self, answer: &impl Serialize, call: impl FnOnce() -> Call) {
        let answer = self.tracer.as_ref().and_then(|_| digest(self.node().trace_key(), answer));
        let Some(tracer) = &mut self.tracer else { return };
        tracer.is_awaiting_answer = false;
        tracer.is_spoiled |= tracer.steps.len() == MAX_CALLS;
        if !tracer.is_spoiled {
            tracer.steps.push(TraceStep { call: call(), answer, content: tracer.content.take() });
        }
    }
}

fn digest(key: Option<&[u8; 32]>, answer: &impl Serialize) -> Option<[u8; 32]> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(64));
    postcard::to_extend(answer, &mut *bytes).expect("an answer is plain data");
    (!bytes.is_empty()).then(|| {
        Sha256::new_with_prefix(key.unwrap_or(&[0; 32])).chain_update(&*bytes).finalize().into()
    })
}

#[derive(Default)]
struct TraceKey(std::sync::OnceLock<[u8; 32]>);

impl Node {
    /// Sets the key for the digests in [traces](crate::shared::trace). Without one, no check with a secret
    /// is traced.
    pub fn set_trace_key(&self, key: [u8; 32]) {
        self.state(TraceKey::default).0.get_or_init(|| key);
    }

    pub(crate) fn trace_key(&self) -> Option<&[u8; 32]> {
        self.state(TraceKey::default).0.get()
    }
}

#[cfg(test)]
mod root_tests {
    use std::time::{Duration, SystemTime};

    use super::*;
    use crate::shared::bindings::runtime::host::accounts::Host as _;
    use crate::shared::bindings::runtime::host::log;
    use crate::shared::testing::{Handle, TestAttempt, no_rights};

    /// Records what a check of `/srv/a` reads, and then what `also` does.
    fn trace(
        attempt: &mut TestAttempt,
        also: impl FnOnce(&mut TestAttempt, Handle),
    ) -> Option<Trace> {
        attempt.context.set_phase(Phase::Check);
        attempt.context.start_trace();
        let handle = attempt.open("/srv/a").unwrap();
        attempt.digest(handle).unwrap();
        also(attempt, handle);
        attempt.context.take_trace()
    }

    #[test]
    #[ignore = "needs root"]
    fn large_trace_is_dropped() {
        let mut attempt = TestAttempt::new();
        attempt.write("/srv/a", b"one");
        let long_path = format!("/{}", "a".repeat(200)).repeat(15);

        for (count, is_kept) in [(2, true), (30, false)] {
            let found = trace(&mut attempt, |attempt, _| {
                for _ in 0..count {
                    attempt.open(&long_path).unwrap();
                }
            });
            assert_eq!(found.is_some(), is_kept, "{count}");
        }
    }

    #[test]
    #[ignore = "needs root"]
    fn answers_are_compared() {
        let mut attempt = TestAttempt::new();
        attempt.write("/etc/passwd", b"web:x:33:33::/srv:/bin/false\n");
        attempt.write("/srv/a", b"one");
        let trace = trace(&mut attempt, |attempt, handle| {
            attempt.context.find_user("web".into()).unwrap();
            attempt.observe(handle).unwrap();
        });
        let trace = trace.unwrap();
        assert_eq!(attempt.context.repeat(&trace, Phase::Check, false), Some(trace.clone()));
        let changes: [(&str, &[u8]); 3] = [
            ("/srv/a", b"two"),
            ("/etc/passwd", b"web:x:34:33::/srv:/bin/false\n"),
            ("/etc/passwd", b""),
        ];
        for (path, content) in changes {
            let before = std::fs::read(attempt.host(path)).unwrap();
            attempt.write(path, content);
            assert_eq!(attempt.context.repeat(&trace, Phase::Check, false), None, "{path}");
            attempt.write(path, &before);
            assert!(attempt.context.repeat(&trace, Phase::Check, false).is_some(), "{path}");
        }
        std::fs::remove_file(attempt.host("/srv/a")).unwrap();
        assert_eq!(attempt.context.repeat(&trace, Phase::Check, false), None);
    }

    #[test]
    #[ignore = "needs root"]
    fn trace_omits_content() {
        let mut attempt = TestAttempt::new();
        attempt.write("/srv/a", b"hunter2");
        let trace = trace(&mut attempt, |attempt, _| {
            drop(
                attempt
                    .context
                    .read_traced(&crate::shared::testing::handle_at("/srv/a"), 0, 9)
                    .unwrap(),
            )
        });
        assert_eq!(
            memchr::memmem::find(&postcard::to_vec(&trace.unwrap()).unwrap(), b"hunter2"),
            None
        );
    }

    #[test]
    #[ignore = "needs root"]
    fn repeated_calls_need_permission() {
        let mut attempt = TestAttempt::new();
        attempt.write("/srv/a", b"one");
        let trace = trace(&mut attempt, |_, _| ()).unwrap();
        assert!(attempt.context.repeat(&trace, Phase::Check, false).is_some());
        attempt.context.replace_permissions(no_rights());
        assert_eq!(attempt.context.repeat(&trace, Phase::Check, false), None);
        assert!(attempt.context.denial().is_some());
    }

    #[test]
    #[ignore = "needs root"]
    fn known_content_is_read_only_with_full() {
        let mut attempt = TestAttempt::new();
        attempt.write("/srv/a", b"one");
        let mut trace = trace(&mut attempt, |_, _| ()).unwrap();
        let file = std::fs::File::open(attempt.host("/srv/a")).unwrap();
        let later = SystemTime::now() + Duration::from_secs(10);
        // A wrong digest shows whether the file is read.
        trace.steps[1].content =
            KnownContent::new(&file, &rustix::fs::fstat(&file).unwrap(), Digest([0; 32]), later);
        assert!(trace.steps[1].content.is_some());
        assert_eq!(attempt.context.repeat(&trace, Phase::Check, false), None);
        assert!(attempt.context.repeat(&trace, Phase::Check, true).is_some());
    }

    #[test]
    #[ignore = "needs root"]
    fn other_calls_spoil_trace() {
        let mut attempt = TestAttempt::new();
        attempt.write("/srv/a", b"one");
        assert!(trace(&mut attempt, |_, _| ()).is_some());
        assert_eq!(
            trace(&mut attempt, |attempt, _| log::Host::write(
                &mut attempt.context,
                log::Level::Info,
                "a".into()
            )
            .unwrap()),
            None
        );
        assert_eq!(
            trace(&mut attempt, |attempt, _| drop(
                kernel::Host::local_time(&mut attempt.context).unwrap()
            )),
            None
        );
        assert_eq!(
            trace(&mut attempt, |attempt, _| drop(
                attempt.context.find_user("a:b".into()).unwrap_err()
            )),
            None
        );
    }
}
