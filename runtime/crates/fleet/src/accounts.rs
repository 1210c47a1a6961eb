//! The accounts and users of a fleet, as the JSON Web Tokens of NATS.
//!
//! NATS checks no permission for the reply subject of a request. So the streams lie in the account FLEET, and
//! the nodes in the account NODES, which imports only the subjects below.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use nkeys::KeyPair;
use runtime_distribution::{DistributionError, unix_time};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::broker::{
    GET_ROLLOUT, GET_SECRETS, HISTORY, LAST_REPORTS, MAX_REPORT_BYTES, ROLLOUT, SECRETS,
    inbox_prefix,
};

/// A revocation ends the tokens that were issued before this time, which no clock reaches.
const FOR_EVER: i64 = 1 << 40;

/// The seeds of a fleet's accounts.
#[derive(Serialize, Deserialize)]
pub(crate) struct Accounts {
    operator: Seed,
    pub(crate) system: Seed,
    pub(crate) fleet: Seed,
    nodes: Seed,
    /// Makes users of NODES that have the permissions of a node, and nothing else.
    enrolment: Seed,
}

#[derive(Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Seed(String);

impl TryFrom<String> for Seed {
    type Error = nkeys::error::Error;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        KeyPair::from_seed(&text).map(|_| Self(text))
    }
}

impl Seed {
    fn of(key: &KeyPair) -> Self {
        Self(key.seed().expect("the key was generated here"))
    }

    fn key(&self) -> KeyPair {
        KeyPair::from_seed(&self.0).expect("the seed was checked")
    }

    fn public_key(&self) -> String {
        self.key().public_key()
    }

    fn token(&self, subject: &str, name: &str, mut claims: Json, issued: i64) -> String {
        let encode = |value: Json| BASE64_URL_SAFE_NO_PAD.encode(value.to_string());
        claims["version"] = 2.into();
        let header = encode(json!({ "typ": "JWT", "alg": "ed25519-nkey" }));
        // Of two tokens of an account, a server keeps the later one, but only if their ids differ.
        let body = encode(json!({
            "jti": crate::random_u64().to_string(), "iat": issued, "iss": self.public_key(), "sub": subject, "name": name,
            "nats": claims,
        }));
        let signed = format!("{header}.{body}");
        let signature = self.key().sign(signed.as_bytes()).expect("the issuer has its seed");
        format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature))
    }

    /// Returns a new user of this account, who cannot delete a hold or a report.
    pub(crate) fn new_user(&self, name: &str) -> Credentials {
        let denied = ["DELETE", "UPDATE", "PURGE", "RESTORE", "MSG.DELETE"]
            .map(|verb| format!("$JS.API.STREAM.{verb}.>"));
        let claims = json!({ "type": "user", "subs": -1, "data": -1, "payload": -1, "pub": { "deny": denied } });
        let seed = Self::of(&KeyPair::new_user());
        Credentials {
            user: seed.public_key(),
            token: self.token(&seed.public_key(), name, claims, unix_time()),
            seed: seed.0,
        }
    }
}

/// The login of a person.
pub(crate) struct Credentials {
    /// The public key.
    pub(crate) user: String,
    pub(crate) token: String,
    pub(crate) seed: String,
}

impl Credentials {
    /// Returns the `.creds` file that all clients of NATS read.
    pub(crate) fn to_file(&self) -> String {
        let block =
            |name, text| format!("-----BEGIN {name}-----\n{text}\n------END {name}------\n");
        block("NATS USER JWT", &self.token) + "\n" + &block("USER NKEY SEED", &self.seed)
    }

    pub(crate) fn parse(file: &str) -> crate::Result<Self> {
        let line =
            |start| Some(file.lines().find(|line| line.starts_with(start))?.trim().to_owned());
        let parse = || {
            let seed = Seed::try_from(line("SU")?).ok()?;
            Some(Self { user: seed.public_key(), token: line("ey")?, seed: seed.0 })
        };
        parse().ok_or_else(|| DistributionError::refused("the credentials for NATS are damaged"))
    }
}

impl Accounts {
    pub(crate) fn generate() -> Self {
        let [system, fleet, nodes, enrolment] =
            std::array::from_fn(|_| Seed::of(&KeyPair::new_account()));
        Self { operator: Seed::of(&KeyPair::new_operator()), system, fleet, nodes, enrolment }
    }

    pub(crate) fn node_token(&self, node: &str, name: &str) -> String {
        let claims = json!({ "type": "user", "issuer_account": self.nodes.public_key() });
        self.enrolment.token(node, name, claims, unix_time())
    }

    /// Returns the public key and the token of each account. The `revoked` users cannot log in to any.
    pub(crate) fn tokens(&self, revoked: &BTreeSet<String>, issued: i64) -> [(String, String); 3] {
        let account = |(name, key, mut claims): (&str, &Seed, Json)| {
            claims["type"] = "account".into();
            for limit in ["subs", "data", "payload", "imports", "exports", "conn"] {
                claims["limits"][limit] = (-1).into();
            }
            claims["limits"]["wildcards"] = true.into();
            claims["revocations"] =
                json!(revoked.iter().map(|key| (key, FOR_EVER)).collect::<BTreeMap<_, _>>());
            (key.public_key(), self.operator.token(&key.public_key(), name, claims, issued))
        };
        [
            ("SYS", &self.system, json!({})),
            ("FLEET", &self.fleet, Self::fleet_claims()),
            ("NODES", &self.nodes, self.nodes_claims()),
        ]
        .map(account)
    }

    /// Returns the lines for the configuration of each server.
    pub(crate) fn server_settings(&self) -> String {
        let system = self.system.public_key();
        let operator = json!({ "type": "operator", "system_account": system });
        let operator =
            self.operator.token(&self.operator.public_key(), "runtime", operator, unix_time());
        // These tokens are older than any with a revocation, which a restart must not replace.
        let accounts =
            self.tokens(&BTreeSet::new(), 1).map(|(key, token)| format!("  {key}: \"{token}\"\n"));
        format!(
            "operator: \"{operator}\"\nsystem_account: {system}\nresolver {{ type: full, dir: \"accounts\" }}\nresolver_preload {{\n{}}}\n",
            accounts.concat()
        )
    }

    /// Returns the kind of each shared subject, its name in FLEET, and its name in NODES.
    fn shared_subjects() -> [(&'static str, String, String); 6] {
        let same = |kind, subject: String| (kind, subject.clone(), subject);
        [
            same("service", LAST_REPORTS.subject("*")),
            same("service", HISTORY.subject("*")),
            ("service", ROLLOUT.get_subject("*"), format!("{GET_ROLLOUT}.*")),
            ("service", SECRETS.get_subject("*"), format!("{GET_SECRETS}.*")),
            same("stream", ROLLOUT.subject("*")),
            same("stream", SECRETS.subject("*")),
        ]
    }

    fn fleet_claims() -> Json {
        let export = |(kind, subject, _)| json!({ "type": kind, "subject": subject });
        json!({
            "exports": Self::shared_subjects().map(export),
            "limits": { "disk_storage": -1, "streams": -1, "consumer": -1, "leaf": -1 },
        })
    }

    fn nodes_claims(&self) -> Json {
        let import = |(kind, subject, local)| json!({ "type": kind, "account": self.fleet.public_key(), "subject": subject, "local_subject": local });
        let own = "{{subject()}}";
        let template = json!({
            "pub": { "allow": [LAST_REPORTS.subject(own), HISTORY.subject(own), format!("{GET_ROLLOUT}.*"), format!("{GET_SECRETS}.{own}")] },
            "sub": { "allow": [ROLLOUT.subject("*"), SECRETS.subject(own), format!("{}.>", inbox_prefix(own))] },
            "subs": 16, "data": -1, "payload": MAX_REPORT_BYTES,
        });
        json!({
            "imports": Self::shared_subjects().map(import),
            "signing_keys": [{ "kind": "user_scope", "key": self.enrolment.public_key(), "role": "node", "template": template }],
        })
    }
}
