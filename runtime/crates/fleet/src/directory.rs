//! The directory that the operators of a fleet share: its settings, its members, and their access.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use nkeys::KeyPair;
use runtime_distribution::{Address, DistributionError};
use runtime_model::ids::SecretName;
use runtime_signing::PublicKey;
use serde::{Deserialize, Serialize};

use crate::accounts::{Accounts, node_token};
use crate::files::{self, PRIVATE, PUBLIC};
use crate::servers::CertificateAuthority;
use crate::{Broker, Login, Membership, NodeId, NodeKeys, Result, ServerAddress};

const SETTINGS_FILE: &str = "fleet.json";
const ACCESS_FILE: &str = "access.key";
pub(crate) const CA_FILE: &str = "ca.crt";

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FleetSettings {
    pub servers: Vec<ServerAddress>,
    /// Address of the releases.
    pub from: String,
    /// Keys that sign releases, gates and secrets.
    pub signers: Vec<PublicKey>,
    /// A node without a report for this number of seconds is silent.
    pub silent_after: u64,
}

/// The secrets of an operator. They sign nothing that a node acts on.
#[derive(Serialize, Deserialize)]
struct Access {
    token: String,
    seed: String,
    nodes_account: String,
    enrolment_seed: String,
}

/// A member, as the operators know it. Only these labels select secrets.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Enrolment {
    pub name: String,
    pub labels: BTreeSet<String>,
    pub keys: NodeKeys,
    /// [`SealedSecret::number`](crate::SealedSecret::number) of the last value or removal of each secret.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<SecretName, i64>,
}

impl Enrolment {
    pub fn new(name: String, labels: BTreeSet<String>, keys: NodeKeys) -> Self {
        Self { name, labels, keys, secrets: BTreeMap::new() }
    }

    pub fn id(&self) -> &NodeId {
        &self.keys.id
    }
}

#[derive(Debug, Clone)]
pub struct FleetDirectory {
    path: PathBuf,
    pub settings: FleetSettings,
}

fn usage(message: String, hint: &str) -> DistributionError {
    DistributionError::Usage { message, hint: hint.to_owned() }
}

fn seed(key: &KeyPair) -> String {
    key.seed().expect("the key was generated here")
}

impl FleetDirectory {
    /// Makes all keys of a new fleet. Returns the directory of each server.
    pub fn create(path: &Path, settings: &FleetSettings) -> Result<Vec<PathBuf>> {
        if !files::list(path)?.is_empty() {
            let message = format!("`{}` is not empty", path.display());
            return Err(usage(message, "name another directory with `--fleet`"));
        }
        let names = BTreeSet::from_iter(settings.servers.iter().map(ServerAddress::name));
        if ![1, 3, 5].contains(&settings.servers.len()) || names.len() < settings.servers.len() {
            let message = "a fleet needs 1, 3 or 5 different servers".to_owned();
            return Err(usage(message, "a cluster works while more than half of them do"));
        }
        let failed =
            |error| DistributionError::refused(format!("cannot make a certificate: {error}"));
        let (accounts, authority) =
            (Accounts::generate(), CertificateAuthority::generate().map_err(failed)?);
        let ((ca_certificate, ca_key), account_settings) =
            (authority.pem(), accounts.server_settings());
        files::write(&path.join(".gitignore"), b"*.key\nservers/\n", PUBLIC)?;
        let mut directories = Vec::new();
        for server in &settings.servers {
            let (certificate, key) = authority.issue(server).map_err(failed)?;
            let directory = path.join("servers").join(server.name());
            for (name, text, mode) in [
                ("nats.conf", &server.configuration(&settings.servers, &account_settings), PUBLIC),
                (CA_FILE, &ca_certificate, PUBLIC),
                ("server.crt", &certificate, PUBLIC),
                ("server.key", &key, PRIVATE),
            ] {
                files::write(&directory.join(name), text.as_bytes(), mode)?;
            }
            directories.push(directory);
        }
        let user = KeyPair::new_user();
        let access = Access {
            token: accounts.operator_token(&user),
            seed: seed(&user),
            nodes_account: accounts.nodes.public_key(),
            enrolment_seed: seed(&accounts.enrolment),
        };
        let root = serde_json::json!({
            "operator": seed(&accounts.operator), "SYS": seed(&accounts.system), "FLEET": seed(&accounts.fleet),
            "NODES": seed(&accounts.nodes), "ca": ca_key,
        });
        files::write_json(&path.join("root.key"), &root, PRIVATE)?;
        files::write_json(&path.join(ACCESS_FILE), &access, PRIVATE)?;
        files::write(&path.join(CA_FILE), ca_certificate.as_bytes(), PUBLIC)?;
        files::write_json(&path.join(SETTINGS_FILE), settings, PUBLIC)?;
        Ok(directories)
    }

    pub fn open(path: &Path) -> Result<Self> {
        let settings = files::read_json(&path.join(SETTINGS_FILE))?.ok_or_else(|| {
            let message = format!("`{}` has no fleet", path.display());
            usage(message, "name its directory with `--fleet`, or run `runtime fleet init`")
        })?;
        Ok(Self { path: path.to_owned(), settings })
    }

    pub fn releases(&self) -> Result<Address> {
        let invalid =
            |reason| usage(format!("`from` in `{SETTINGS_FILE}`: {reason}"), "correct it");
        self.settings.from.parse().map_err(invalid)
    }

    fn access(&self) -> Result<Access> {
        let path = self.path.join(ACCESS_FILE);
        let hint = "get it from whoever has run `runtime fleet init`";
        files::read_json(&path)?
            .ok_or_else(|| usage(format!("`{}` is missing", path.display()), hint))
    }

    pub fn login(&self) -> Result<Login> {
        let Access { token, seed, .. } = self.access()?;
        Login::new(&self.settings.servers, self.path.join(CA_FILE), token, &seed)
    }

    /// Connects as an operator, and creates the streams that are missing.
    pub async fn connect(&self) -> Result<Broker> {
        let broker = self.login()?.connect().await?;
        broker.create_streams(self.settings.servers.len()).await?;
        Ok(broker)
    }

    /// Fails unless the nodes accept what this key signs.
    pub fn check_signer(&self, key: &PublicKey) -> Result<()> {
        if self.settings.signers.contains(key) {
            return Ok(());
        }
        let hint = format!("add it to `{SETTINGS_FILE}`, and enrol the nodes again");
        Err(DistributionError::refused(format!("{key} is no signer of this fleet")).with_hint(hint))
    }

    fn node_file(&self, name: &str) -> Result<PathBuf> {
        let is_valid = name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name.len() <= 200
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
        if !is_valid || name == "all" {
            let message =
                format!("`{}` cannot be the name of a node", host_access::text::escape(name));
            return Err(usage(
                message,
                "give the host a name of letters, digits and `._-` in `hosts.hcl`",
            ));
        }
        Ok(self.path.join("nodes").join(format!("{name}.json")))
    }

    /// Returns the members, in the order of their names.
    pub fn nodes(&self) -> Result<Vec<Enrolment>> {
        let mut ids = BTreeSet::new();
        let mut read = |path: PathBuf| match files::read_json::<Enrolment>(&path)? {
            Some(node) if self.node_file(&node.name)? != path || !ids.insert(node.id().clone()) => {
                let message =
                    format!("`{}` has the name or the key of another node", path.display());
                Err(usage(message, "delete the file, and enrol that node again"))
            }
            node => Ok(node),
        };
        let paths = files::list(&self.path.join("nodes"))?.into_iter();
        paths.filter_map(|path| read(path).transpose()).collect()
    }

    pub(crate) fn nodes_modified(&self) -> Option<SystemTime> {
        files::modified(&self.path.join("nodes"))
    }

    pub fn node(&self, name: &str) -> Result<Option<Enrolment>> {
        files::read_json(&self.node_file(name)?)
    }

    /// Returns what a node needs to join, none of which is secret.
    pub fn membership(&self, node: &Enrolment) -> Result<Membership> {
        let Access { nodes_account, enrolment_seed, .. } = self.access()?;
        let key = KeyPair::from_seed(&enrolment_seed)
            .map_err(|_| DistributionError::refused(format!("`{ACCESS_FILE}` is damaged")))?;
        let ca = files::read(&self.path.join(CA_FILE))?.unwrap_or_default();
        Ok(Membership {
            servers: self.settings.servers.clone(),
            ca: String::from_utf8_lossy(&ca).into_owned(),
            token: node_token(&key, &nodes_account, node.id().as_str(), &node.name),
            labels: node.labels.clone(),
        })
    }

    pub fn add(&self, node: &Enrolment) -> Result<()> {
        files::write_json(&self.node_file(&node.name)?, node, PUBLIC)
    }

    pub fn remove(&self, name: &str) -> Result<()> {
        files::remove(&self.node_file(name)?)
    }
}
