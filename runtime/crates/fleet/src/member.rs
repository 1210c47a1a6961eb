//! A node of a fleet: its keys, its reports that wait for the broker, and its listener.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use age::secrecy::ExposeSecret as _;
use futures_util::StreamExt as _;
use nkeys::{KeyPair, KeyPairType};
use runtime_distribution::{DistributionError, unix_time};
use runtime_signing::{PublicKey, SignedDocument as _};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};

use crate::broker::{GET_ROLLOUT, MAX_REPORTS, ROLLOUT, SECRETS};
use crate::directory::{CA_FILE, KEY_LIST, REGISTRY_CA_FILE};
use crate::files::{self, PRIVATE};
use crate::gate::GATE_KEY;
use crate::hold::HOLD_KEY;
use crate::{
    Broker, Gate, KeyList, Login, NodeReport, NodeState, Pause, Result, ServerAddress, random_u64,
};

const KEYS_FILE: &str = "keys.json";
const MEMBERSHIP_FILE: &str = "membership.json";
const LAST_REPORT_FILE: &str = "last-report.json";
const OUTBOX: &str = "outbox";

/// Exists once a listener has run on this node.
const LISTENER_FILE: &str = "listener";

/// Time for which a run repeats a request. It must repair drift soon, also without a broker.
const RUN_RETRY_TIME: Duration = Duration::from_secs(2);

/// Least time between two runs of the listener, whatever the broker sends.
const MIN_RUN_INTERVAL: Duration = Duration::from_secs(2);

/// The listener repeats what has had no effect after this time, and then ever more rarely.
const FIRST_RETRY: Duration = Duration::from_secs(10);
const LAST_RETRY: Duration = Duration::from_secs(30 * 60);

const MAX_SPREAD_SECONDS: u64 = 300;

/// The public key with which a node logs in and signs its reports.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct NodeId(String);

impl TryFrom<String> for NodeId {
    type Error = &'static str;

    fn try_from(text: String) -> std::result::Result<Self, Self::Error> {
        let is_user = |(prefix, _)| KeyPairType::from(prefix) == KeyPairType::User;
        let is_key = text.len() == 56
            && text.starts_with('U')
            && nkeys::from_public_key(&text).is_ok_and(is_user);
        if is_key { Ok(Self(text)) } else { Err("expected the public key of a user of NATS") }
    }
}

impl NodeId {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// The public keys of a node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeKeys {
    pub id: NodeId,
    /// Recipient of age.
    pub recipient: String,
}

#[derive(Serialize, Deserialize)]
struct SecretKeys {
    seed: String,
    identity: String,
}

/// The settings that a node gets when it is enrolled.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Membership {
    pub(crate) servers: Vec<ServerAddress>,
    pub(crate) ca: String,
    pub(crate) token: String,
    pub(crate) registry_ca: Option<String>,
    /// The signed [`KeyList`].
    pub(crate) keys: String,
}

pub struct Member {
    directory: PathBuf,
    id: NodeId,
    key: KeyPair,
    pub(crate) identity: age::pq::Identity,
    pub login: Login,
}

impl SecretKeys {
    fn parse(&self) -> Result<(NodeId, KeyPair, age::pq::Identity)> {
        let parse = || {
            let key = KeyPair::from_seed(&self.seed).ok()?;
            Some((key.public_key().try_into().ok()?, key, self.identity.parse().ok()?))
        };
        parse().ok_or_else(|| DistributionError::refused("the keys of this node are damaged"))
    }
}

impl Member {
    /// Returns the public keys in `directory`. Makes them if there are none.
    pub fn keys(directory: &Path) -> Result<NodeKeys> {
        private_directory::create_private(directory)
            .map_err(|error| DistributionError::refused(error.to_string()))?;
        let path = directory.join(KEYS_FILE);
        let keys = match files::read_json(&path)? {
            Some(keys) => keys,
            None => {
                let keys = SecretKeys {
                    seed: KeyPair::new_user().seed().expect("the key was generated here"),
                    identity: age::pq::Identity::generate().to_string().expose_secret().to_owned(),
                };
                files::write_json(&path, &keys, PRIVATE).map(|()| keys)?
            }
        };
        let (id, _, identity) = keys.parse()?;
        Ok(NodeKeys { id, recipient: identity.to_public().to_string() })
    }

    /// Returns the file with the certificates for the registry, if the fleet has any.
    pub fn join(directory: &Path, membership: &Membership) -> Result<Option<PathBuf>> {
        files::write(&directory.join(CA_FILE), membership.ca.as_bytes(), PRIVATE)?;
        files::write_json(&directory.join(MEMBERSHIP_FILE), membership, PRIVATE)?;
        Self::open(directory)?
            .map(|member| member.learn_keys(&membership.keys, |_| true))
            .transpose()?;
        let path = directory.join(REGISTRY_CA_FILE);
        membership
            .registry_ca
            .as_ref()
            .map(|ca| files::write(&path, ca.as_bytes(), PRIVATE).map(|()| path))
            .transpose()
    }

    /// Returns the newest list of keys that the node has accepted.
    pub fn key_list(&self) -> Option<KeyList> {
        KeyList::verified(&files::read(&self.path(KEY_LIST)).ok()??).ok()
    }

    /// Keeps a signed list of keys, unless the node has a newer one. Returns true if it is new.
    pub fn learn_keys(&self, signed: &str, may_sign: impl Fn(&PublicKey) -> bool) -> Result<bool> {
        let is_new = KeyList::verified(signed.as_bytes()).is_ok_and(|new| {
            may_sign(&new.signer)
                && self.key_list().is_none_or(|list| list.signed_at < new.signed_at)
        });
        if is_new {
            files::write(&self.path(KEY_LIST), signed.as_bytes(), PRIVATE)?;
        }
        Ok(is_new)
    }

    /// Returns `None` if the node is in no fleet.
    pub fn open(directory: &Path) -> Result<Option<Self>> {
        let Some(Membership { servers, token, .. }) =
            files::read_json(&directory.join(MEMBERSHIP_FILE))?
        else {
            return Ok(None);
        };
        let keys: SecretKeys = files::read_json(&directory.join(KEYS_FILE))?.ok_or_else(|| {
            DistributionError::refused("the keys of this node are missing")
                .with_hint("enrol it again")
        })?;
        let (id, key, identity) = keys.parse()?;
        let login = Login::new(&servers, directory.join(CA_FILE), token, &keys.seed)?;
        Ok(Some(Self { directory: directory.to_owned(), id, key, identity, login }))
    }

    pub fn id(&self) -> &NodeId {
        &self.id
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// Connects for a run.
    pub async fn connect(&self) -> Result<Broker> {
        Ok(Broker { retry_time: RUN_RETRY_TIME, ..self.login.connect().await? })
    }

    /// Returns the gate, if it lets this node pass now. The caller checks its signer and its release.
    pub async fn open_gate(&self, broker: &Broker) -> Result<Option<Gate>> {
        let signed = broker.get(&format!("{GET_ROLLOUT}.{GATE_KEY}")).await?.value;
        if signed.is_empty() {
            return Ok(None);
        }
        let gate = Gate::verified(&signed)
            .map_err(|error| DistributionError::refused(format!("the gate: {error}")))?;
        if !self.is_reached_by(&gate) {
            return Ok(None);
        }
        let hold = broker.get(&format!("{GET_ROLLOUT}.{HOLD_KEY}")).await?;
        Ok((hold.revision <= gate.hold_revision).then_some(gate))
    }

    fn is_reached_by(&self, gate: &Gate) -> bool {
        gate.reaches(&self.id) && gate.halted.is_none() && !gate.has_expired()
    }

    fn last_report(&self) -> Option<NodeReport> {
        files::read_json(&self.path(LAST_REPORT_FILE)).ok().flatten()
    }

    /// Returns the signed report with this count.
    pub fn sign_report(&self, count: u64, state: NodeState) -> Vec<u8> {
        NodeReport { node: self.id.clone(), count, time: unix_time(), state }.sign(&self.key)
    }

    /// Signs the next report, and keeps it until the broker has it. The oldest ones make room.
    pub fn queue_report(&self, mut state: NodeState) -> Result<()> {
        state.answers_roll_call = files::read(&self.path(LISTENER_FILE))?.is_some();
        let waiting = files::list(&self.path(OUTBOX))?;
        // A run may have been killed between the two writes.
        let queued = waiting.last().and_then(|waiting| waiting.file_name()?.to_str()?.parse().ok());
        let count = self.last_report().map(|report| report.count).max(queued).unwrap_or(0) + 1;
        let path = self.path(OUTBOX).join(format!("{count:020}"));
        files::write(&path, &self.sign_report(count, state.clone()), PRIVATE)?;
        let report = NodeReport { node: self.id.clone(), count, time: unix_time(), state };
        files::write_json(&self.path(LAST_REPORT_FILE), &report, PRIVATE)?;
        waiting.iter().rev().skip(MAX_REPORTS - 1).try_for_each(|path| files::remove(path))
    }

    /// Queues the last report again, with a pause.
    pub fn queue_pause(&self, pause: Pause) -> Result<()> {
        self.queue_report(NodeState {
            pause: Some(pause),
            ..self.last_report().map(|report| report.state).unwrap_or_default()
        })
    }

    pub fn unsent_reports(&self) -> usize {
        files::list(&self.path(OUTBOX)).map_or(0, |paths| paths.len())
    }

    /// Sends the waiting reports in their order.
    pub async fn send_reports(&self, broker: &Broker) -> Result<()> {
        for path in files::list(&self.path(OUTBOX))? {
            // The listener and a run may both be here.
            if let Some(signed) = files::read(&path)? {
                broker.store_report(&self.id, &signed).await?;
                files::remove(&path)?;
            }
        }
        Ok(())
    }

    /// Runs the next run when a gate reaches this node or its secrets change, and sends the waiting reports when
    /// the broker is back. Messages are only hints: the run checks everything.
    pub async fn listen<F: FnOnce() + Send + 'static>(
        &self,
        next_run: impl Fn() -> F,
    ) -> Result<Infallible> {
        let connected = Arc::new(Notify::new());
        let notify = Arc::clone(&connected);
        let on_event = move |event| {
            tracing::info!(%event, "NATS");
            if event == async_nats::Event::Connected {
                notify.notify_one();
            }
            std::future::ready(())
        };
        let options = self.login.options().subscription_capacity(4).retry_on_initial_connect();
        let broker = self.login.connect_with(options.event_callback(on_event)).await?;
        let ended = || DistributionError::transfer("the connection to NATS has ended");
        let mut gates =
            broker.client.subscribe(ROLLOUT.subject(GATE_KEY)).await.map_err(|_| ended())?;
        let mut secrets = broker
            .client
            .subscribe(SECRETS.subject(self.id.as_str()))
            .await
            .map_err(|_| ended())?;
        let mut calls = broker
            .client
            .subscribe(ROLLOUT.subject(crate::broker::ROLL_CALL_KEY))
            .await
            .map_err(|_| ended())?;
        let client = broker.client.clone();
        let own = format!("{}.{}", crate::broker::GET_SECRETS, self.id.as_str());
        // A task of its own, so that the node also answers during a run.
        tokio::spawn(async move {
            while calls.next().await.is_some() {
                let _ = client.publish(own.clone(), "".into()).await;
            }
        });
        files::write(&self.path(LISTENER_FILE), b"", PRIVATE)?;
        let mut hints = Hints {
            gate: None,
            secrets: None,
            is_run_due: false,
            is_current: false,
            retry: FIRST_RETRY,
        };
        let mut due = Instant::now() + LAST_RETRY;
        let mut is_settled = false;
        loop {
            tokio::select! {
                () = connected.notified() => (hints.is_current, due) = (false, Instant::now()),
                message = gates.next() => {
                    let gate = Gate::verified(&message.ok_or_else(ended)?.payload).ok();
                    if let Some(gate) = gate.filter(|gate| hints.gate.as_ref() != Some(gate)) {
                        let spread = random_u64() % (gate.spread.min(MAX_SPREAD_SECONDS) * 1000 + 1);
                        (hints.gate, hints.retry) = (Some(gate), FIRST_RETRY);
                        due = due.min(Instant::now() + Duration::from_millis(spread));
                    }
                }
                message = secrets.next() => {
                    message.ok_or_else(ended)?;
                    (hints.is_current, due) = (false, Instant::now());
                }
                // A run of the timer can fail to send its report, while this connection stays up. And a pause ends.
                () = sleep(FIRST_RETRY), if is_settled => {
                    if self.unsent_reports() > 0 || self.is_behind(&hints) {
                        due = Instant::now();
                    }
                }
                () = sleep_until(due) => {
                    if let Err(error) = self.catch_up(&broker, &mut hints).await {
                        tracing::info!(%error, "cannot catch up");
                    }
                    if std::mem::take(&mut hints.is_run_due) || self.is_behind(&hints) {
                        let _ = tokio::task::spawn_blocking(next_run()).await;
                        sleep(MIN_RUN_INTERVAL).await;
                    }
                    is_settled = hints.is_current && !self.is_behind(&hints) && self.unsent_reports() == 0;
                    hints.retry = if is_settled { FIRST_RETRY } else { (hints.retry * 3 / 2).min(LAST_RETRY) };
                    due = Instant::now() + if is_settled { LAST_RETRY } else { hints.retry };
                }
            }
        }
    }

    /// Reads what the listener may have missed, and sends what waits.
    async fn catch_up(&self, broker: &Broker, hints: &mut Hints) -> Result<()> {
        if !hints.is_current {
            hints.gate =
                Gate::verified(&broker.get(&format!("{GET_ROLLOUT}.{GATE_KEY}")).await?.value).ok();
            let secrets = self.fetch_secrets(broker).await?;
            hints.is_run_due |=
                hints.secrets.as_ref() != Some(&secrets) && self.has_other_secrets(&secrets);
            hints.secrets = Some(secrets);
            hints.is_current = true;
        }
        self.send_reports(broker).await
    }

    fn is_behind(&self, hints: &Hints) -> bool {
        let state = self.last_report().map(|report| report.state).unwrap_or_default();
        if let Some(pause) = &state.pause {
            return pause.is_over();
        }
        hints.gate.as_ref().is_some_and(|gate| {
            // A thief may have dated a release in the future.
            let has_newer = state.release.is_some_and(|release| {
                release.pushed_at > gate.release.pushed_at
                    && release.pushed_at / 1000 <= unix_time()
            });
            let is_done = if gate.is_complete {
                state.release == Some(gate.release)
            } else {
                gate.is_answered_by(&state)
            };
            self.is_reached_by(gate) && !has_newer && !is_done
        })
    }
}

/// The state of the listener.
struct Hints {
    gate: Option<Gate>,
    secrets: Option<Vec<u8>>,
    is_run_due: bool,
    /// False if it may have missed a message.
    is_current: bool,
    retry: Duration,
}
