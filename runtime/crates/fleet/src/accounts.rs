//! The accounts and users of a fleet, as the JSON Web Tokens of NATS.
//!
//! NATS checks no permission for the reply subject of a request. So the streams lie in the account FLEET, and
//! the nodes in the account NODES, which imports only the subjects below.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use nkeys::KeyPair;
use serde_json::{Value as Json, json};

use crate::broker::{
    GET_ROLLOUT, GET_SECRETS, MAX_REPORT_BYTES, REPORT_SUBJECT, ROLLOUT, SECRETS, inbox_prefix,
};

/// All keys of a fleet's accounts.
pub(crate) struct Accounts {
    pub(crate) operator: KeyPair,
    pub(crate) system: KeyPair,
    pub(crate) fleet: KeyPair,
    pub(crate) nodes: KeyPair,
    /// Makes users of NODES that have the permissions of a node, and nothing else.
    pub(crate) enrolment: KeyPair,
}

fn token(issuer: &KeyPair, subject: &str, name: &str, mut claims: Json) -> String {
    let encode = |value: Json| BASE64_URL_SAFE_NO_PAD.encode(value.to_string());
    claims["version"] = 2.into();
    let header = encode(json!({ "typ": "JWT", "alg": "ed25519-nkey" }));
    let body = encode(json!({
        "iat": runtime_distribution::unix_time(), "iss": issuer.public_key(), "sub": subject, "name": name,
        "nats": claims,
    }));
    let signed = format!("{header}.{body}");
    let signature = issuer.sign(signed.as_bytes()).expect("the issuer has its seed");
    format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature))
}

/// Returns the token of a node. `account` is the public key of NODES.
pub(crate) fn node_token(enrolment: &KeyPair, account: &str, node: &str, name: &str) -> String {
    token(enrolment, node, name, json!({ "type": "user", "issuer_account": account }))
}

impl Accounts {
    pub(crate) fn generate() -> Self {
        let [system, fleet, nodes, enrolment] = std::array::from_fn(|_| KeyPair::new_account());
        Self { operator: KeyPair::new_operator(), system, fleet, nodes, enrolment }
    }

    /// Returns the token of a user who may do everything in FLEET.
    pub(crate) fn operator_token(&self, user: &KeyPair) -> String {
        let claims = json!({ "type": "user", "subs": -1, "data": -1, "payload": -1 });
        token(&self.fleet, &user.public_key(), "operator", claims)
    }

    /// Returns the lines for the configuration of each server.
    pub(crate) fn server_settings(&self) -> String {
        let system = self.system.public_key();
        let operator = json!({ "type": "operator", "system_account": system });
        let operator = token(&self.operator, &self.operator.public_key(), "runtime", operator);
        let account = |(name, key, mut claims): (&str, &KeyPair, Json)| {
            claims["type"] = "account".into();
            for limit in ["subs", "data", "payload", "imports", "exports", "conn"] {
                claims["limits"][limit] = (-1).into();
            }
            claims["limits"]["wildcards"] = true.into();
            let key = key.public_key();
            format!("  # {name}\n  {key}: \"{}\"\n", token(&self.operator, &key, name, claims))
        };
        let accounts = [
            ("SYS", &self.system, json!({})),
            ("FLEET", &self.fleet, Self::fleet_claims()),
            ("NODES", &self.nodes, self.nodes_claims()),
        ];
        format!(
            "operator: \"{operator}\"\nsystem_account: {system}\nresolver: MEMORY\nresolver_preload {{\n{}}}\n",
            String::from_iter(accounts.map(account))
        )
    }

    /// Returns the kind of each shared subject, its name in FLEET, and its name in NODES.
    fn shared_subjects() -> [(&'static str, String, String); 5] {
        let same = |kind, subject: String| (kind, subject.clone(), subject);
        [
            same("service", format!("{REPORT_SUBJECT}.*")),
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
            "pub": { "allow": [format!("{REPORT_SUBJECT}.{own}"), format!("{GET_ROLLOUT}.*"), format!("{GET_SECRETS}.{own}")] },
            "sub": { "allow": [ROLLOUT.subject("*"), SECRETS.subject(own), format!("{}.>", inbox_prefix(own))] },
            "subs": 16, "data": -1, "payload": MAX_REPORT_BYTES,
        });
        json!({
            "imports": Self::shared_subjects().map(import),
            "signing_keys": [{ "kind": "user_scope", "key": self.enrolment.public_key(), "role": "node", "template": template }],
        })
    }
}
