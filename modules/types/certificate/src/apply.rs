//! Applies the desired state: writes the key if there is none, then the certificate.

use runtime_sdk::files::{Attributes, Content};
use runtime_sdk::node::unchanged;
use runtime_sdk::{Diagnostic, NodeResult, Outcome, Presence, Progress};

use crate::desired::Desired;
use crate::openssl;
use crate::state::{self, State};

pub fn apply(desired: &Desired, checked: &State) -> NodeResult<Outcome> {
    let mut progress = Progress::new();
    let mut created_key = checked.created_key;
    if desired.ensure == Presence::Absent {
        // The certificate goes last, so that an interrupted run is continued.
        if created_key {
            remove(&desired.key, &mut progress)?;
        }
        remove(&desired.path, &mut progress)?;
        return Ok(Outcome::changed());
    }
    let attributes = |mode| {
        let owner = desired.owner.as_ref().map(|owner| owner.find_user("owner")).transpose()?;
        let group = desired.group.as_ref().map(|group| group.find_group("group")).transpose()?;
        NodeResult::Ok(Attributes { owner, group, mode: Some(mode) })
    };
    let [of_certificate, of_key] = [attributes(checked.modes[0])?, attributes(checked.modes[1])?];
    if !checked.has_key {
        let key = openssl::run(&openssl::new_key(desired.key_type), "create the private key")?;
        write(&desired.key, key, of_key, &mut progress)?;
        created_key = true;
    } else if !checked.attributes.is_empty() {
        set(&desired.key, of_key, &mut progress)?;
    }
    if checked.certificate.is_none() || state::needs_new_certificate(desired, checked) {
        let certificate = match openssl::try_run(&openssl::issue(desired))? {
            Ok(certificate) => certificate,
            Err(finished) => {
                return Err(error_after_progress(
                    &progress,
                    openssl::command_error(&finished, "create the certificate"),
                ));
            }
        };
        write(&desired.path, certificate, of_certificate, &mut progress)?;
    } else if !checked.attributes.is_empty() {
        set(&desired.path, of_certificate, &mut progress)?;
    }
    let found = state::read_certificate(&desired.path, 0)
        .map_err(|error| error_after_progress(&progress, error))?;
    let missing =
        || progress.failed(Diagnostic::at("path", "another process removed the certificate"));
    Outcome::changed().outputs(&found.ok_or_else(missing)?.outputs(created_key), &progress)
}

/// Returns an error that happened after the changes in `progress`.
fn error_after_progress(
    progress: &Progress,
    error: runtime_sdk::LifecycleError,
) -> runtime_sdk::LifecycleError {
    match error {
        runtime_sdk::LifecycleError::Failed(failure) => progress.failed(failure.diagnostic),
        other => other,
    }
}

fn write(
    path: &str,
    text: String,
    attributes: Attributes,
    progress: &mut Progress,
) -> NodeResult<()> {
    if !text.starts_with("-----BEGIN ") {
        return Err(unchanged(Diagnostic::new("`openssl` printed no PEM text")));
    }
    let (handle, _) = progress.open(path)?;
    let staged = progress.harmless(
        &format!("write `{path}`"),
        handle.stage(&Content::Inline(text.into_bytes()), attributes),
    )?;
    progress.whole(&format!("write `{path}`"), staged.commit())
}

fn set(path: &str, attributes: Attributes, progress: &mut Progress) -> NodeResult<()> {
    let (handle, _) = progress.open(path)?;
    progress
        .stepwise(&format!("set the owner and mode of `{path}`"), handle.set_attributes(attributes))
}

fn remove(path: &str, progress: &mut Progress) -> NodeResult<()> {
    let (handle, _) = progress.open(path)?;
    progress.whole(&format!("remove `{path}`"), handle.remove(false))
}
