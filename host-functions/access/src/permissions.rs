//! Permissions of one attempt at one resource. They are fixed when the attempt begins.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::asset_name::AssetName;
use super::effects::PermittedEffect;
use super::grant::{CapabilityRequest, Grant};
use super::path_pattern::PathPattern;
use super::phase::Phase;
use super::secret_form::{AllowedForms, SecretForm};

/// Part of the slots that the host derives for a guest, after the resource. No attribute has such a
/// name.
pub const DERIVED_SLOT: &str = "/#";

/// Permissions that host calls are checked against. The phase is checked separately.
#[derive(Debug, Clone)]
pub struct Permissions {
    /// Address of the resource, such as `file.motd`. Used in messages.
    pub resource: String,
    /// Beginning of the names of its secret slots, before the first `/`.
    pub slot_prefix: String,
    /// Component that makes the host calls.
    pub module: ModuleLabel,
    /// Capabilities that the module requests in `describe`.
    pub requested: Arc<Vec<CapabilityRequest>>,
    /// Permissions that policy grants to the module.
    pub grant: Arc<Grant>,
    /// Access that the resource declares.
    pub effects: Vec<PermittedEffect>,
    /// Assets that the resource's own `validate` listed.
    pub assets: BTreeMap<AssetName, Sensitivity>,
    /// True if the resource may read files that hold a secret. Only resources of built-in types can
    /// ask for that.
    pub reads_secret_files: bool,
    /// True if an undo keeps what the resource has created.
    pub holds_data: bool,
    /// True if the manifest names the resource's server. The secrets of its block `configuration` are
    /// then credentials, which only that server gets.
    pub has_server: bool,
    /// Limit for the resource's files. `None` if it has read no secret of the node.
    pub secret_limit: Option<SecretLimit>,
    /// Selected provider, which the resource type may call. `None` for types without providers,
    /// and for the providers themselves.
    pub provider: Option<String>,
}

/// Allowed forms, by the name of a secret.
pub type FormsBySecret = BTreeMap<String, AllowedForms>;

/// Limits on the secrets of the node that a resource has read: their forms, and who may read a file
/// that holds one.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct SecretLimit {
    /// Widest mode.
    pub mode: u32,
    /// Names or IDs of the users and groups that may own the file, besides those of the run. `None`
    /// allows all.
    pub accounts: Option<BTreeSet<String>>,
    /// Allowed forms, for each secret. A slot may combine secrets, so it needs a form in all.
    pub forms: Vec<AllowedForms>,
    /// Replaces `forms` for the slots whose value is one whole secret, of the node or of the bundle.
    pub forms_by_slot: BTreeMap<String, Vec<AllowedForms>>,
    /// The same as `forms`, by the name of the secret. An undo compares them with the policy of its day.
    #[serde(default)]
    pub forms_by_secret: FormsBySecret,
    /// Patterns of the files that may hold each secret, by its name. `None` allows all. It is not stored, because
    /// a stored limit only serves a check, which writes no file.
    #[serde(skip)]
    pub paths: BTreeMap<String, Option<Vec<PathPattern>>>,
}

impl SecretLimit {
    /// Widest mode if policy names none.
    pub const ANY_MODE: u32 = 0o777;

    /// Returns true if the file at `path` may hold all secrets.
    pub fn allows_path(&self, path: &[u8]) -> bool {
        self.paths
            .values()
            .flatten()
            .all(|patterns| patterns.iter().any(|pattern| pattern.matches(path)))
    }

    /// Returns the limit of a file that holds the secrets of both limits.
    #[must_use]
    pub fn intersection(self, other: Self) -> Self {
        let accounts = match (self.accounts, other.accounts) {
            (Some(own), Some(other)) => Some(&own & &other),
            (own, other) => own.or(other),
        };

        let mut forms = self.forms;
        for other in other.forms {
            if !forms.contains(&other) {
                forms.push(other);
            }
        }

        let paths = self.paths.into_iter().chain(other.paths).collect();
        Self {
            mode: self.mode & other.mode,
            accounts,
            forms,
            paths,
            forms_by_slot: BTreeMap::new(),
            forms_by_secret: self
                .forms_by_secret
                .into_iter()
                .chain(other.forms_by_secret)
                .collect(),
        }
    }

    /// Returns the limit of a file for which policy has both rules.
    #[must_use]
    pub fn union(self, other: Self) -> Self {
        let rules = || self.forms.iter().chain(&other.forms);
        let listed = rules().flat_map(|forms| forms.listed.clone()).collect();
        let has_open_rule = rules().any(|forms| forms.has_open_rule);

        let mut paths = self.paths;
        for (name, patterns) in other.paths {
            let own = paths.entry(name).or_insert(Some(Vec::new()));
            *own = own.take().zip(patterns).map(|(own, patterns)| [own, patterns].concat());
        }

        let forms = AllowedForms { listed, has_open_rule };
        Self {
            forms_by_slot: BTreeMap::new(),
            forms_by_secret: paths.keys().map(|name| (name.clone(), forms.clone())).collect(),
            paths,
            forms: vec![forms],
            mode: self.mode | other.mode,
            accounts: self.accounts.zip(other.accounts).map(|(own, other)| &own | &other),
        }
    }
}

/// All data that a request is checked against: the permissions and the current state of the
/// attempt.
#[derive(Debug, Clone, Copy)]
pub struct AuthorizationContext<'a> {
    /// Permissions of the attempt.
    pub permissions: &'a Permissions,
    /// Current phase of the attempt.
    pub phase: Phase,
    /// True if an intent of this attempt is on disk and open.
    pub intent_open: bool,
    /// Staging name that the intent records.
    pub staging_name: Option<&'a str>,
    /// User id and group id of this process.
    pub run_as: (u32, u32),
}

impl Permissions {
    /// Returns the name of the module, unless it is built in.
    pub fn foreign_module(&self) -> Option<&str> {
        (!self.grant.builtin).then_some(self.module.name.as_str())
    }

    /// Returns true if policy lets the value in `slot` leave the host in this form. The forms of a
    /// derived slot were checked when it was made.
    pub fn allows_form(&self, slot: &str, form: &SecretForm) -> bool {
        let mut secrets = self
            .secret_limit
            .iter()
            .flat_map(|limit| limit.forms_by_slot.get(slot).unwrap_or(&limit.forms));
        !self.withholds_credential(slot, form)
            && (self.is_derived(slot)
                || secrets.all(|forms| forms.allows(form, self.grant.builtin)))
    }

    /// Returns true if `slot` has a credential, and `form` is not a header that the module has
    /// requested for it. The effects allow no request to another server than its own.
    pub fn withholds_credential(&self, slot: &str, form: &SecretForm) -> bool {
        if !self.has_server || !is_configuration_slot(slot) {
            return false;
        }
        let SecretForm::Header { name, .. } = form else { return true };
        let request = SecretForm::header(crate::ANY.to_owned(), name);
        !self.requested.contains(&CapabilityRequest::Secret(request))
    }

    /// Returns true if the host has made `slot` for the guest: a hash, or a joined text.
    pub fn is_derived(&self, slot: &str) -> bool {
        slot.strip_prefix(&self.slot_prefix).is_some_and(|rest| rest.starts_with(DERIVED_SLOT))
    }

    /// Returns true if the resource has a sensitive value. The guest then sees neither content nor
    /// size nor digest of any file.
    pub fn conceals_content(&self) -> bool {
        self.secrets().next().is_some()
    }

    /// Returns the slots of the resource's sensitive assets.
    pub fn secrets(&self) -> impl Iterator<Item = &str> {
        self.assets.keys().filter_map(|asset| match asset {
            AssetName::Secret(slot) => Some(slot.as_str()),
            AssetName::Plain(_) => None,
        })
    }
}

/// Returns true for a slot in the block `configuration`.
pub fn is_configuration_slot(slot: &str) -> bool {
    let path = slot.split_once('/').and_then(|(_, path)| path.strip_prefix("configuration"));
    path.is_some_and(|rest| !rest.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_'))
}

/// Component as named in messages and policy rules.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ModuleLabel {
    /// Name of its policy rule or resource type.
    pub name: String,
    /// Digest of its bytes, `sha256:…`.
    pub digest: String,
}

/// Sensitivity of an asset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sensitivity {
    /// The guest may read the content, and reports may show it.
    Plain,
    /// Only the host may read the content, to write it to its destination.
    Sensitive,
}
