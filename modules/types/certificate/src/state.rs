//! Observed state of the certificate and its key, and the comparison with the desired state.

use runtime_sdk::files::{Kind, Observation};
use runtime_sdk::node::unchanged;
use runtime_sdk::{Change, Diagnostic, Ensure as _, NodeResult, Presence, Prior, Value, json};
use serde::Serialize;
use serde_json::json;
use text_files::text_file::observe;

use crate::desired::Desired;
use crate::name::Name;
use crate::openssl::{self, CertificateDetails};

/// State that was read from the node for one resource.
#[derive(Debug, Clone, Serialize)]
pub struct State {
    pub certificate: Option<ObservedCertificate>,
    /// True if the private key exists.
    pub has_key: bool,
    /// True if an earlier run has created the private key.
    #[serde(skip)]
    pub created_key: bool,
    /// Attributes of both files that differ, for the report: owner, group, mode.
    #[serde(skip)]
    pub attributes: Vec<Change>,
    /// Modes of the certificate and of the key, without rights that they must not have.
    #[serde(skip)]
    pub modes: [u32; 2],
    /// Validity with which an earlier run has declared this certificate, in days.
    #[serde(skip)]
    pub recorded_days: Option<u16>,
    /// True if the certificate belongs to the key.
    #[serde(skip)]
    pub is_of_key: bool,
    /// True if the declared issuer has signed the certificate, or none is declared.
    #[serde(skip)]
    pub is_signed: bool,
}

/// Certificate on the node.
#[derive(Debug, Clone, Serialize)]
pub struct ObservedCertificate {
    pub fingerprint: String,
    #[serde(skip)]
    pub details: CertificateDetails,
    /// True if it must be renewed by now.
    #[serde(skip)]
    pub is_due: bool,
}

impl ObservedCertificate {
    pub fn outputs(&self, created_key: bool) -> Value {
        json!({ "fingerprint": self.fingerprint, "not_after": self.details.not_after, "created_key": created_key })
    }
}

/// Mode of a private key. Its group can read it if the declaration names one.
fn key_mode(desired: &Desired) -> u32 {
    if desired.group.is_some() { 0o640 } else { 0o600 }
}

/// Mode of a certificate.
const CERTIFICATE_MODE: u32 = 0o644;

/// Returns the certificate at a path. It is due if it expires within this number of days.
pub fn read_certificate(path: &str, renew_before: u16) -> NodeResult<Option<ObservedCertificate>> {
    if observe(path)?.is_none() {
        return Ok(None);
    }
    let (text, is_due) = match openssl::try_run(&openssl::show(path, renew_before))? {
        Ok(text) => (text, false),
        Err(finished) => (String::from_utf8_lossy(&finished.stdout).into_owned(), true),
    };
    let details = CertificateDetails::parse(&text).ok_or_else(|| {
        unchanged(
            Diagnostic::at("path", format!("`{path}` is not a certificate in PEM format"))
                .hint("move the file away, or choose another `path`"),
        )
    })?;
    Ok(Some(ObservedCertificate { fingerprint: details.fingerprint.clone(), details, is_due }))
}

/// Returns the outputs that the last run recorded, or null.
pub fn recorded_outputs(prior: &Prior) -> NodeResult<Value> {
    Ok(prior.outputs.as_deref().map(json::parse).transpose()?.unwrap_or_default())
}

pub fn read(desired: &Desired, prior: Option<&Prior>) -> NodeResult<State> {
    let certificate = read_certificate(&desired.path, desired.renew_before)?;
    let key = observe(&desired.key)?;
    let mut state = State {
        has_key: key.is_some(),
        created_key: false,
        certificate,
        attributes: Vec::new(),
        modes: [CERTIFICATE_MODE, key_mode(desired)],
        recorded_days: None,
        is_of_key: false,
        is_signed: true,
    };
    let mut is_known = false;
    if let Some(found) = state.certificate.as_ref()
        && state.has_key
    {
        let key = openssl::run(&openssl::public_key(&desired.key), "read the private key")?;
        state.is_of_key = key.trim().starts_with(&found.details.public_key);
        // Somebody may have replaced both files since.
        let recorded = prior.map(recorded_outputs).transpose()?.unwrap_or_default();
        is_known = state.is_of_key && recorded["fingerprint"] == found.fingerprint.as_str();
        let inputs = if is_known {
            prior.and_then(|prior| json::parse::<Desired>(&prior.inputs).ok())
        } else {
            None
        };
        state.recorded_days = inputs.map(|inputs| inputs.days);
        state.created_key = is_known && recorded["created_key"] == Value::Bool(true);
    }
    if desired.ensure == Presence::Absent {
        return Ok(state);
    }
    let declared_owner =
        desired.owner.as_ref().map(|owner| owner.look_up_user("owner")).transpose()?.flatten();
    if let Some(key) =
        key.as_ref().filter(|key| !is_known && key.owner != 0 && Some(key.owner) != declared_owner)
    {
        let message =
            format!("`{}` belongs to the user {}, who knows this key", desired.key, key.owner);
        return Err(unchanged(
            Diagnostic::at("key", message)
                .hint("remove the file to get a new key, or name its user in `owner`"),
        ));
    }
    let files = [(observe(&desired.path)?, "path"), (key, "key")];
    for (index, (found, attribute)) in files.into_iter().enumerate() {
        let (Some(found), mode) = (found, state.modes[index]) else { continue };
        if found.kind != Kind::File {
            return Err(unchanged(Diagnostic::at(
                attribute,
                format!("`{attribute}` is not a regular file"),
            )));
        }
        state.attributes.extend(ownership_changes(desired, &found, attribute, mode)?);
        state.modes[index] = found.mode & mode;
    }
    if let Some(issuer) = desired.issuer.as_ref()
        && state.certificate.is_some()
    {
        state.is_signed = observe(&issuer.path)?.is_none()
            || openssl::try_run(&openssl::verify(issuer, &desired.path))?.is_ok();
    }
    Ok(state)
}

/// Returns the differences in owner, group and mode of one of the files.
fn ownership_changes(
    desired: &Desired,
    found: &Observation,
    file: &str,
    mode: u32,
) -> NodeResult<Vec<Change>> {
    let mut changes = Vec::new();
    let owner = desired.owner.as_ref().map(|owner| owner.look_up_user("owner")).transpose()?;
    let group = desired.group.as_ref().map(|group| group.look_up_group("group")).transpose()?;
    for (name, declared, id, before) in [
        ("owner", &desired.owner, owner, found.owner),
        ("group", &desired.group, group, found.group),
    ] {
        if let (Some(declared), Some(id)) = (declared, id)
            && id != Some(before)
        {
            changes.push(Change::new(
                name,
                Some(before.into()),
                Some(json!(declared)),
                format!("the {name} of `{file}` differs"),
            )?);
        }
    }
    // More rights than these would expose the key. Fewer are fine.
    if found.mode & !mode != 0 {
        let octal = |mode: u32| Some(Value::from(format!("{mode:04o}")));
        changes.push(Change::new(
            "mode",
            octal(found.mode),
            octal(mode),
            format!("others can access `{file}`"),
        )?);
    }
    Ok(changes)
}

/// Returns true if a new certificate is needed.
pub fn needs_new_certificate(desired: &Desired, state: &State) -> bool {
    reissue_changes(desired, state).is_ok_and(|changes| !changes.is_empty())
}

/// Returns the differences that need a new certificate.
fn reissue_changes(desired: &Desired, state: &State) -> NodeResult<Vec<Change>> {
    let Some(found) = &state.certificate else { return Ok(Vec::new()) };
    let details = &found.details;
    let mut changes = Vec::new();
    if details.common_name != desired.subject() {
        let before = json!(details.common_name);
        let after = json!(desired.subject());
        changes.push(Change::new(
            "common_name",
            Some(before),
            Some(after),
            "the certificate has another subject",
        )?);
    }
    if let Some(names) = &desired.names {
        let mut sorted: Vec<Name> = names.clone();
        sorted.sort();
        if sorted != details.names {
            let reason = "the certificate is valid for other names";
            changes.push(Change::new(
                "names",
                Some(json!(details.names)),
                Some(json!(sorted)),
                reason,
            )?);
        }
    }
    if details.authority != desired.authority {
        let before = details.authority.into();
        let after = desired.authority.into();
        changes.push(Change::new(
            "authority",
            Some(before),
            Some(after),
            "the certificate has another purpose",
        )?);
    }
    if let Some(days) = state.recorded_days.filter(|days| *days != desired.days) {
        changes.push(Change::new(
            "days",
            Some(days.into()),
            Some(desired.days.into()),
            "the certificate has another validity",
        )?);
    }
    if found.is_due {
        let reason = format!("the certificate expires at {}", details.not_after);
        changes.push(Change::new("renew_before", None, Some(desired.renew_before.into()), reason)?);
    }
    if !state.is_of_key {
        changes.push(Change::new(
            "key",
            None,
            Some(desired.key.as_str().into()),
            "the certificate does not belong to the key",
        )?);
    }
    if let Some(issuer) = desired.issuer.as_ref()
        && !state.is_signed
    {
        changes.push(Change::new(
            "issuer",
            None,
            Some(issuer.path.as_str().into()),
            "another issuer has signed the certificate",
        )?);
    }
    Ok(changes)
}

/// Returns the differences, or an empty list if the node is as desired.
pub fn changes(desired: &Desired, state: &State) -> NodeResult<Vec<Change>> {
    let ensure =
        |reason: &str| Change::new("ensure", None, Some(desired.ensure.as_str().into()), reason);
    match (desired.ensure, &state.certificate) {
        (Presence::Absent, None) => Ok(Vec::new()),
        (Presence::Absent, Some(_)) => Ok(vec![ensure("the certificate exists")?]),
        (Presence::Present, None) => {
            let names = desired.names.as_ref().map(|names| json!(names));
            let name = if names.is_some() { "names" } else { "common_name" };
            let value = names.unwrap_or_else(|| json!(desired.common_name));
            Ok(vec![
                ensure("does not exist")?,
                Change::new(name, None, Some(value), "set on creation")?,
            ])
        }
        (Presence::Present, Some(_)) => Ok(reissue_changes(desired, state)?
            .into_iter()
            .chain(state.attributes.clone())
            .collect()),
    }
}
