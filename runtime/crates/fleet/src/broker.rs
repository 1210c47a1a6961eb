//! The connection to NATS, and the requests to JetStream.
//!
//! Nothing here makes a consumer: a stream allows only 1,000 of them. Readers ask for single messages.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_nats::{AuthError, Client, ConnectOptions, HeaderMap, StatusCode};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use nkeys::KeyPair;
use runtime_distribution::DistributionError;
use serde_json::{Value as Json, json};
use tokio::time::{Instant, sleep};

use crate::{NodeId, NodeReport, Result, ServerAddress, random_u64};

/// Each of these is followed by the id of a node, or by a key.
pub(crate) const GET_ROLLOUT: &str = "rt.get.rollout";
pub(crate) const GET_SECRETS: &str = "rt.get.secrets";

/// Key in [`ROLLOUT`] that asks who is there. Each listener then requests its own secrets, which no other node may do.
pub(crate) const ROLL_CALL_KEY: &str = "roll-call";

/// A running `publish` answers on this subject.
pub(crate) const PUBLISHER_SUBJECT: &str = "rt.publisher";

pub(crate) const MAX_REPORT_BYTES: usize = 64 << 10;

/// Number of reports of each node that the history keeps, and that wait on the node.
pub(crate) const MAX_REPORTS: usize = 100;

/// Number of requests that wait for their answers at once.
pub(crate) const PARALLEL_REQUESTS: usize = 64;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Time for which a request is repeated. A cluster elects a new leader within it.
const RETRY_TIME: Duration = Duration::from_secs(30);

const MAX_RECONNECT_DELAY_MS: u64 = 60_000;

/// Code of JetStream for a write whose expected revision is not the last.
const WRONG_REVISION: u64 = 10_071;
const MESSAGE_NOT_FOUND: u64 = 10_037;
const STREAM_NOT_FOUND: u64 = 10_059;

/// A key-value bucket.
#[derive(Clone, Copy)]
pub(crate) struct Bucket(&'static str);

/// Has the keys `gate`, `hold`, `lift` and `keys`.
pub(crate) const ROLLOUT: Bucket = Bucket("rt_rollout");

/// Has a key for each node, with all its secrets.
pub(crate) const SECRETS: Bucket = Bucket("rt_secrets");

/// Has a key for each node, with its newest report.
pub(crate) const LAST_REPORTS: Bucket = Bucket("rt_reports");

/// Has a key for each node, with the reports of its changes and failures.
pub(crate) const HISTORY: Bucket = Bucket("rt_history");

impl Bucket {
    pub(crate) fn subject(self, key: &str) -> String {
        format!("$KV.{}.{key}", self.0)
    }

    pub(crate) fn get_subject(self, key: &str) -> String {
        format!("$JS.API.DIRECT.GET.KV_{}.{}", self.0, self.subject(key))
    }
}

pub(crate) fn inbox_prefix(user: &str) -> String {
    format!("_INBOX_{user}")
}

/// A stored message.
#[derive(Default)]
pub(crate) struct Entry {
    pub(crate) subject: String,
    /// Its number in the stream. 0 for a key without a value.
    pub(crate) revision: u64,
    pub(crate) value: Vec<u8>,
}

/// The servers and credentials of a node or an operator.
#[derive(Clone)]
pub struct Login {
    servers: Vec<String>,
    ca_file: PathBuf,
    token: String,
    key: Arc<KeyPair>,
}

pub(crate) fn failed(reason: impl std::fmt::Display) -> DistributionError {
    let reason = host_access::text::truncate(reason.to_string(), 300);
    DistributionError::transfer(format!("NATS: {}", host_access::terminal::line(&reason)))
}

impl Login {
    pub(crate) fn new(
        servers: &[ServerAddress],
        ca_file: PathBuf,
        token: String,
        seed: &str,
    ) -> Result<Self> {
        let key = KeyPair::from_seed(seed);
        let key =
            Arc::new(key.map_err(|_| DistributionError::refused("the key for NATS is damaged"))?);
        Ok(Self {
            servers: servers.iter().cloned().map(String::from).collect(),
            ca_file,
            token,
            key,
        })
    }

    pub(crate) fn options(&self) -> ConnectOptions {
        let key = Arc::clone(&self.key);
        // A server chooses the nonce, and must not get a signature of a report that way.
        let sign = move |nonce: Vec<u8>| {
            let signature = if !nonce.starts_with(b"{") { key.sign(&nonce).ok() } else { None };
            std::future::ready(signature.ok_or_else(|| AuthError::new("invalid nonce")))
        };
        let delay = |attempts: usize| match attempts {
            ..=1 => Duration::ZERO,
            _ => Duration::from_millis(
                random_u64() % (250 << attempts.min(8)).min(MAX_RECONNECT_DELAY_MS),
            ),
        };
        ConnectOptions::with_jwt(self.token.clone(), sign)
            .require_tls(true)
            .add_root_certificates(self.ca_file.clone())
            .ignore_discovered_servers()
            .custom_inbox_prefix(inbox_prefix(&self.key.public_key()))
            .request_timeout(Some(REQUEST_TIMEOUT))
            .ping_interval(Duration::from_secs(20))
            .reconnect_delay_callback(delay)
    }

    /// Connects to one of the servers.
    pub async fn connect(&self) -> Result<Broker> {
        self.connect_with(self.options()).await
    }

    pub(crate) async fn connect_with(&self, options: ConnectOptions) -> Result<Broker> {
        let client = options.connect(&self.servers).await.map_err(|error| {
            let failure = failed(format!("cannot connect to {}: {error}", self.servers.join(", ")));
            if error.kind() == async_nats::ConnectErrorKind::AuthorizationViolation {
                return failure.with_hint("this login was revoked, or belongs to another fleet");
            }
            failure
        })?;
        Ok(Broker { client, retry_time: RETRY_TIME })
    }
}

#[derive(Clone)]
pub struct Broker {
    pub client: Client,
    pub(crate) retry_time: Duration,
}

impl Broker {
    async fn retried<T, F: Future<Output = Result<T>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<T> {
        let deadline = Instant::now() + self.retry_time;
        loop {
            match request().await {
                Err(error) if Instant::now() < deadline => tracing::info!(%error, "trying again"),
                result => return result,
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Returns the answer of JetStream. It has an `error` only with the code `expected`.
    async fn call(
        &self,
        subject: &str,
        headers: HeaderMap,
        body: &[u8],
        expected: u64,
    ) -> Result<Json> {
        self.retried(|| async {
            let request = self.client.request_with_headers(
                subject.to_owned(),
                headers.clone(),
                body.to_vec().into(),
            );
            let answer: Json =
                serde_json::from_slice(&request.await.map_err(failed)?.payload).map_err(failed)?;
            match &answer["error"] {
                error if error.is_null() || error["err_code"] == expected => Ok(answer),
                error => Err(failed(error["description"].as_str().unwrap_or_default())),
            }
        })
        .await
    }

    async fn stream_state(&self, name: &str) -> Result<Json> {
        let subject = format!("$JS.API.STREAM.INFO.{name}");
        Ok(self
            .call(&subject, HeaderMap::new(), b"", STREAM_NOT_FOUND)
            .await?
            .get("state")
            .cloned()
            .unwrap_or_default())
    }

    pub(crate) async fn create_streams(&self, replicas: usize) -> Result<()> {
        const SECOND: u64 = 1_000_000_000;
        let bucket = |bucket: Bucket| json!({ "name": format!("KV_{}", bucket.0), "subjects": [bucket.subject(">")], "max_msgs_per_subject": 1 });
        let mut history = bucket(HISTORY);
        history["max_msgs_per_subject"] = MAX_REPORTS.into();
        history["duplicate_window"] = (3_600 * SECOND).into();
        for mut stream in [bucket(ROLLOUT), bucket(SECRETS), bucket(LAST_REPORTS), history] {
            stream["num_replicas"] = replicas.into();
            stream["allow_direct"] = true.into();
            let name = stream["name"].as_str().unwrap_or_default();
            if self.stream_state(name).await?.is_null() {
                let subject = format!("$JS.API.STREAM.CREATE.{name}");
                self.call(&subject, HeaderMap::new(), stream.to_string().as_bytes(), 0).await?;
            }
        }
        Ok(())
    }

    /// Reads a key through the subject of a direct get.
    pub(crate) async fn get(&self, subject: &str) -> Result<Entry> {
        self.retried(|| async {
            let message =
                self.client.request(subject.to_owned(), "".into()).await.map_err(failed)?;
            match message.status {
                None => {
                    let revision = message
                        .headers
                        .as_ref()
                        .and_then(|headers| headers.get_last(async_nats::header::NATS_SEQUENCE));
                    let revision =
                        revision.and_then(|revision| revision.as_str().parse().ok()).unwrap_or(0);
                    Ok(Entry { revision, value: message.payload.into(), ..Entry::default() })
                }
                Some(StatusCode::NOT_FOUND) => Ok(Entry::default()),
                Some(status) => Err(failed(format!("status {status}"))),
            }
        })
        .await
    }

    /// Writes a key, and returns its new revision. `None` if its revision is not the `expected` one.
    pub(crate) async fn put(
        &self,
        subject: &str,
        value: &[u8],
        expected: Option<u64>,
    ) -> Result<Option<u64>> {
        let mut headers = HeaderMap::new();
        headers.insert(async_nats::header::NATS_MESSAGE_ID, random_u64().to_string());
        if let Some(revision) = expected {
            headers.insert(
                async_nats::header::NATS_EXPECTED_LAST_SUBJECT_SEQUENCE,
                revision.to_string(),
            );
        }
        let answer = self.call(subject, headers, value, WRONG_REVISION).await?;
        Ok(if answer["error"].is_null() { answer["seq"].as_u64() } else { None })
    }

    /// Replaces the token of an account on all servers, which close the connections that it revokes.
    pub(crate) async fn update_account(&self, token: &str) -> Result<()> {
        self.call("$SYS.REQ.CLAIMS.UPDATE", HeaderMap::new(), token.as_bytes(), 0).await.map(drop)
    }

    /// Stores a signed report once, however often it is sent within an hour.
    pub async fn store_report(&self, node: &NodeId, signed: &[u8]) -> Result<()> {
        // All nodes share the ids. No other node can guess this one, and use it first.
        let id = runtime_model::digest::BundleDigest::of(signed).hex();
        let mut headers = HeaderMap::new();
        headers.insert(async_nats::header::NATS_MESSAGE_ID, &id[..32]);
        if NodeReport::verified(signed, node).is_some_and(|report| report.state.is_eventful()) {
            self.call(&HISTORY.subject(node.as_str()), headers.clone(), signed, 0).await?;
        }
        self.call(&LAST_REPORTS.subject(node.as_str()), headers, signed, 0).await.map(drop)
    }

    /// Returns the number of the newest message with a report.
    pub(crate) async fn last_report_revision(&self) -> Result<u64> {
        let state = self.stream_state(&format!("KV_{}", LAST_REPORTS.0)).await?;
        Ok(state["last_seq"].as_u64().unwrap_or_default())
    }

    pub(crate) async fn last(&self, bucket: Bucket, key: &str) -> Result<Option<Entry>> {
        self.read(bucket, json!({ "last_by_subj": bucket.subject(key) })).await
    }

    pub(crate) async fn report_at(&self, revision: u64) -> Result<Option<Entry>> {
        self.read(LAST_REPORTS, json!({ "seq": revision })).await
    }

    pub(crate) async fn report_after(&self, revision: u64, node: &NodeId) -> Result<Option<Entry>> {
        let subject = HISTORY.subject(node.as_str());
        self.read(HISTORY, json!({ "seq": revision.saturating_add(1), "next_by_subj": subject }))
            .await
    }

    /// A direct get would mix the headers of the server with those that the writer has sent.
    async fn read(&self, bucket: Bucket, request: Json) -> Result<Option<Entry>> {
        let subject = format!("$JS.API.STREAM.MSG.GET.KV_{}", bucket.0);
        let answer = self
            .call(&subject, HeaderMap::new(), request.to_string().as_bytes(), MESSAGE_NOT_FOUND)
            .await?;
        let message = &answer["message"];
        let data = message["data"].as_str();
        Ok(message["seq"].as_u64().map(|revision| Entry {
            subject: message["subject"].as_str().unwrap_or_default().to_owned(),
            revision,
            value: data.and_then(|data| BASE64_STANDARD.decode(data).ok()).unwrap_or_default(),
        }))
    }
}
