//! The directory that the operators of a fleet share: its settings, its members, and their access.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use runtime_distribution::{
    Address, ClientSettings, DistributionError, Registry, time_after, unix_time,
};
use runtime_model::ids::SecretName;
use runtime_signing::{PublicKey, SecretKey, SignedDocument as _};
use serde::{Deserialize, Serialize};

use crate::accounts::{Accounts, Credentials};
use crate::broker::ROLLOUT;
use crate::files::{self, PRIVATE, PUBLIC};
use crate::keys::Operator;
use crate::servers::CertificateAuthority;
use crate::{Broker, KeyList, Login, Membership, NodeId, NodeKeys, Result, ServerAddress};

const SETTINGS_FILE: &str = "fleet.json";
const LOGIN_FILE: &str = "login.creds";
const ROOT_FILE: &str = "root.key";
pub(crate) const CA_FILE: &str = "ca.crt";
pub(crate) const REGISTRY_CA_FILE: &str = "registry.crt";

/// Name of the signed [`KeyList`], in a directory and in the broker.
pub(crate) const KEY_LIST: &str = "keys";

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FleetSettings {
    pub servers: Vec<ServerAddress>,
    /// Address of the releases.
    pub from: String,
    /// A node without a report for this number of seconds is silent.
    pub silent_after: u64,
}

/// The keys that decide who is an operator or a member.
#[derive(Serialize, Deserialize)]
struct RootKeys {
    accounts: Accounts,
    /// Key of the certificate authority, for the certificate of another server.
    ca: String,
    /// The file of minisign that signs the [`KeyList`].
    signing: String,
}

/// A member, as the operators know it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Enrolment {
    pub name: String,
    /// From the inventory.
    #[serde(skip)]
    pub labels: BTreeSet<String>,
    pub keys: NodeKeys,
    /// Its token for NATS, which is useless without its key.
    token: String,
    /// [`SealedSecret::number`](crate::SealedSecret::number) of the last value or removal of each secret.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<SecretName, i64>,
    /// The labels that have selected the node for each secret that it holds.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secret_labels: BTreeMap<SecretName, BTreeSet<String>>,
}

impl Enrolment {
    pub fn id(&self) -> &NodeId {
        &self.keys.id
    }

    /// Returns a cause for each secret that the node got through a label that it has lost.
    pub(crate) fn secrets_of_lost_labels(&self) -> impl Iterator<Item = String> {
        self.secret_labels.iter().filter_map(|(name, labels)| {
            let label = labels.difference(&self.labels).next()?;
            Some(format!(
                "has lost the label `{label}`, but keeps the secret `{name}`; run `runtime fleet secret remove {name} --to {}`, or put the secret again",
                self.name
            ))
        })
    }
}

#[derive(Debug, Clone)]
pub struct FleetDirectory {
    path: PathBuf,
    pub settings: FleetSettings,
    /// The newest list that this process has seen.
    pub keys: KeyList,
    pub signed_keys: String,
    /// The labels of each host in the inventory.
    pub labels: BTreeMap<String, BTreeSet<String>>,
    /// Settings for the registry.
    pub client: ClientSettings,
    /// The credentials of this operator for NATS.
    pub login_file: PathBuf,
}

fn usage(message: String, hint: &str) -> DistributionError {
    DistributionError::Usage { message, hint: hint.to_owned() }
}

fn read_text(path: &Path) -> Result<Option<String>> {
    Ok(files::read(path)?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
}

impl RootKeys {
    fn signing_key(&self) -> Result<SecretKey> {
        SecretKey::parse(&self.signing, || None)
            .map_err(|_| DistributionError::refused(format!("`{ROOT_FILE}` is damaged")))
    }
}

impl FleetDirectory {
    /// Makes all keys of a new fleet, with the name and the key of its first operator. Returns the directory of each
    /// server.
    pub fn create(
        path: &Path,
        settings: &FleetSettings,
        (name, key): (String, PublicKey),
        registry_ca: Option<&str>,
    ) -> Result<Vec<PathBuf>> {
        if !files::list(path)?.is_empty() {
            let message = format!("`{}` is not empty", path.display());
            return Err(usage(message, "name another directory with `--fleet`"));
        }
        let names: BTreeSet<_> = settings.servers.iter().map(ServerAddress::name).collect();
        if ![1, 3, 5].contains(&settings.servers.len()) || names.len() < settings.servers.len() {
            let message = "a fleet needs 1, 3 or 5 different servers".to_owned();
            return Err(usage(message, "a cluster works while more than half of them do"));
        }
        let failed =
            |error| DistributionError::refused(format!("cannot make a certificate: {error}"));
        let accounts = Accounts::generate();
        let authority = CertificateAuthority::generate().map_err(failed)?;
        let (ca_certificate, ca_key) = authority.pem();
        let account_settings = accounts.server_settings();
        files::write(&path.join(".gitignore"), b"*.key\n*.creds\nservers/\n", PUBLIC)?;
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
        let credentials = accounts.fleet.new_user(&name);
        files::write(&path.join(LOGIN_FILE), credentials.to_file().as_bytes(), PRIVATE)?;
        let (signing, signer) = SecretKey::generate(None)
            .map_err(|error| DistributionError::refused(error.to_string()))?;
        let root = RootKeys { accounts, ca: ca_key, signing: signing.to_string() };
        files::write_json(&path.join(ROOT_FILE), &root, PRIVATE)?;
        let operators = [(name, Operator { key, login: credentials.user })].into();
        let list = KeyList {
            number: 1,
            signed_at: time_after(0),
            operators,
            revoked: BTreeSet::new(),
            signer,
        };
        files::write(&path.join(KEY_LIST), list.sign(&root.signing_key()?).as_bytes(), PUBLIC)?;
        if let Some(certificates) = registry_ca {
            files::write(&path.join(REGISTRY_CA_FILE), certificates.as_bytes(), PUBLIC)?;
        }
        files::write(&path.join(CA_FILE), ca_certificate.as_bytes(), PUBLIC)?;
        files::write_json(&path.join(SETTINGS_FILE), settings, PUBLIC)?;
        Ok(directories)
    }

    pub fn open(path: &Path, client: ClientSettings) -> Result<Self> {
        let settings = files::read_json(&path.join(SETTINGS_FILE))?.ok_or_else(|| {
            let message = format!("`{}` has no fleet", path.display());
            usage(message, "name its directory with `--fleet`, or run `runtime fleet init`")
        })?;
        let signed_keys = read_text(&path.join(KEY_LIST))?.unwrap_or_default();
        let keys = KeyList::verified(signed_keys.as_bytes()).map_err(|error| {
            usage(
                format!("`{}`: {error}", path.join(KEY_LIST).display()),
                "restore the file from git",
            )
        })?;
        let registry_ca = path.join(REGISTRY_CA_FILE);
        let client = ClientSettings {
            ca_file: files::modified(&registry_ca).map(|_| registry_ca),
            ..client
        };
        let labels = BTreeMap::new();
        let login_file = path.join(LOGIN_FILE);
        Ok(Self { path: path.to_owned(), settings, keys, signed_keys, labels, client, login_file })
    }

    pub fn registry(&self) -> Result<Registry> {
        let invalid =
            |reason| usage(format!("`from` in `{SETTINGS_FILE}`: {reason}"), "correct it");
        Ok(Registry::new(self.settings.from.parse::<Address>().map_err(invalid)?, &self.client))
    }

    fn root_keys(&self) -> Result<RootKeys> {
        let path = self.path.join(ROOT_FILE);
        let hint = "only the root key adds or removes a node or an operator: put it there for this command";
        files::read_json(&path)?
            .ok_or_else(|| usage(format!("`{}` is missing", path.display()), hint))
    }

    async fn log_in(&self, Credentials { token, seed, .. }: Credentials) -> Result<Broker> {
        Login::new(&self.settings.servers, self.path.join(CA_FILE), token, &seed)?.connect().await
    }

    /// Connects as this operator.
    pub async fn connect(&mut self) -> Result<Broker> {
        let hint = "get yours from `runtime fleet operator add`, and put it there or name it in $NATS_CREDS";
        let missing = || usage(format!("`{}` is missing", self.login_file.display()), hint);
        self.connect_as(Credentials::parse(&read_text(&self.login_file)?.ok_or_else(missing)?)?)
            .await
    }

    /// Also creates the streams that are missing, and learns of removals that an old checkout lacks.
    async fn connect_as(&mut self, credentials: Credentials) -> Result<Broker> {
        let broker = self.log_in(credentials).await?;
        broker.create_streams(self.settings.servers.len()).await?;
        self.learn_keys(&broker.get(&ROLLOUT.get_subject(KEY_LIST)).await?.value);
        Ok(broker)
    }

    /// Takes a list of keys, if it is newer and the root key has signed it.
    pub(crate) fn learn_keys(&mut self, signed: &[u8]) {
        if let Ok(list) = KeyList::verified(signed)
            && list.signer == self.keys.signer
            && list.signed_at > self.keys.signed_at
        {
            self.keys = list;
            self.signed_keys = String::from_utf8_lossy(signed).into_owned();
        }
    }

    /// Signs a changed list of keys, and ends the logins that it revokes. Needs no login of an operator, since all
    /// may be lost.
    async fn change_keys(
        &mut self,
        change: impl FnOnce(&mut KeyList, &Accounts) -> Result<()>,
    ) -> Result<Broker> {
        let root = self.root_keys()?;
        let broker = self.connect_as(root.accounts.fleet.new_user("root")).await?;
        let mut list = KeyList { signed_at: time_after(self.keys.signed_at), ..self.keys.clone() };
        change(&mut list, &root.accounts)?;
        list.number += u64::from(list.operators != self.keys.operators);
        let system = self.log_in(root.accounts.system.new_user("root")).await?;
        for (_, token) in root.accounts.tokens(&list.revoked, unix_time()) {
            system.update_account(&token).await?;
        }
        let signed = list.sign(&root.signing_key()?);
        broker.put(&ROLLOUT.subject(KEY_LIST), signed.as_bytes(), None).await?;
        self.learn_keys(signed.as_bytes());
        files::write(&self.path.join(KEY_LIST), signed.as_bytes(), PUBLIC).map(|()| broker)
    }

    /// Returns the file with the credentials of the new operator.
    pub async fn add_operator(&mut self, name: &str, key: PublicKey) -> Result<PathBuf> {
        let path = self.path.join(format!("{name}.operator.creds"));
        let add = |list: &mut KeyList, accounts: &Accounts| {
            if list.operators.contains_key(name) || list.name_of(&key).is_some() {
                let message =
                    format!("the fleet has an operator with the name or the key of `{name}`");
                return Err(usage(message, "run `runtime fleet operator remove` first"));
            }
            let credentials = accounts.fleet.new_user(name);
            files::write(&path, credentials.to_file().as_bytes(), PRIVATE)?;
            list.operators.insert(name.to_owned(), Operator { key, login: credentials.user });
            Ok(())
        };
        self.change_keys(add).await.map(|_| path)
    }

    pub async fn remove_operator(&mut self, name: &str) -> Result<()> {
        let remove = |list: &mut KeyList, _: &Accounts| {
            let names = list.operators.keys().cloned().collect::<Vec<_>>().join(", ");
            let unknown = || {
                usage(
                    format!("the fleet has no operator `{name}`"),
                    &format!("its operators are: {names}"),
                )
            };
            list.revoked.insert(list.operators.remove(name).ok_or_else(unknown)?.login);
            Ok(())
        };
        self.change_keys(remove).await.map(drop)
    }

    pub async fn remove_nodes(&mut self, nodes: &[Enrolment]) -> Result<()> {
        let revoke = |list: &mut KeyList, _: &Accounts| {
            list.revoked.extend(nodes.iter().map(|node| node.id().as_str().to_owned()));
            Ok(())
        };
        let broker = self.change_keys(revoke).await?;
        for node in nodes {
            broker.forget_secrets(node.id()).await?;
            files::remove(&self.node_file(&node.name)?)?;
        }
        Ok(())
    }

    /// Returns the name of the operator with this key. Fails if there is none.
    pub fn operator(&self, key: &PublicKey) -> Result<&str> {
        self.keys.name_of(key).ok_or_else(|| {
            DistributionError::refused(format!("{key} is not the key of an operator of this fleet"))
                .with_hint("add it with `runtime fleet operator add`")
        })
    }

    pub fn is_removed(&self, node: &NodeId) -> bool {
        self.keys.revoked.contains(node.as_str())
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
            Some(node) if !self.is_removed(node.id()) => Ok(Some(Enrolment {
                labels: self.labels.get(&node.name).cloned().unwrap_or_default(),
                ..node
            })),
            _ => Ok(None),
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

    /// Returns the entry of a new member. Needs the root key.
    pub fn new_enrolment(&self, name: &str, keys: NodeKeys) -> Result<Enrolment> {
        let token = self.root_keys()?.accounts.node_token(keys.id.as_str(), name);
        Ok(Enrolment {
            name: name.to_owned(),
            labels: BTreeSet::new(),
            keys,
            token,
            secrets: BTreeMap::new(),
            secret_labels: BTreeMap::new(),
        })
    }

    /// Returns what a node needs to join, none of which is secret.
    pub fn membership(&self, node: &Enrolment) -> Result<Membership> {
        Ok(Membership {
            servers: self.settings.servers.clone(),
            ca: read_text(&self.path.join(CA_FILE))?.unwrap_or_default(),
            registry_ca: read_text(&self.path.join(REGISTRY_CA_FILE))?,
            token: node.token.clone(),
            keys: self.signed_keys.clone(),
        })
    }

    pub fn add(&self, node: &Enrolment) -> Result<()> {
        files::write_json(&self.node_file(&node.name)?, node, PUBLIC)
    }
}
