//! The half that accesses the node.

use runtime_sdk::bindings::exports::runtime::module;
use runtime_sdk::bindings::exports::runtime::module::lifecycle::{
    CheckResult, Guest, GuestWork, Needed, Reading, Verification, Work,
};
use runtime_sdk::bindings::exports::runtime::module::safety::{Conflict, Declared};
use runtime_sdk::files::{Attributes, Content, Detail, Object, discard_staged};
use runtime_sdk::{
    Action, Asset, Change, Context, HostCall as _, InterruptedOperation, NodeResult, Outcome,
    Prior, Progress, Safety, json, node,
};
use serde_json::json as value;

use crate::AllTypes;
use crate::desired::{Desired, Ensure, Target};

/// The desired state that `check` got.
pub struct HeldWork(Desired);

impl Guest for AllTypes {
    type Work = HeldWork;

    fn check(desired: String, _context: Context) -> NodeResult<CheckResult> {
        let desired = Desired::parse_on_node(&desired)?;
        let differing = differing(&desired)?;
        if differing.is_empty() {
            return Ok(CheckResult::InSync(Reading {
                validation: None,
                observed: Some("{}".into()),
                outputs: Some(outputs(&desired)?),
                refreshable: false,
            }));
        }
        let action = match desired.ensure {
            Ensure::Present if differing.iter().all(|(_, found)| found.is_none()) => Action::Create,
            Ensure::Present => Action::Update,
            Ensure::Absent => Action::Delete,
        };
        let changes = changes(&desired, &differing)?;
        let work = Work::new(HeldWork(desired));
        Ok(CheckResult::NeedsApply(Needed {
            action,
            changes,
            work,
            incomplete_preview: None,
            prerequisite: None,
            handles_refresh: false,
            planned: Vec::new(),
            validation: None,
            stable_id: None,
            observed: None,
            requests: Vec::new(),
            irreversible: None,
            needs_reboot: false,
            more: Vec::new(),
        }))
    }
}

impl module::safety::Guest for AllTypes {
    fn capabilities() -> Vec<String> {
        vec!["files.read".into(), "files.write".into()]
    }

    fn inspect_safety(_desired: String, _context: Context) -> NodeResult<Safety> {
        Err(node::not_supported("`all_types` has no claims that only the node can tell".into()))
    }

    fn composition_conflicts(
        _group: Vec<Declared>,
        _context: Context,
    ) -> NodeResult<Vec<Conflict>> {
        Err(node::not_supported("samplers do not conflict but by their claims".into()))
    }
}

impl module::actions::Guest for AllTypes {
    fn perform(_action: String, _desired: String, _context: Context) -> NodeResult<Outcome> {
        Err(node::not_supported("`all_types` has no shared actions".into()))
    }
}

impl module::refresh::Guest for AllTypes {
    fn refresh(_desired: String, _context: Context) -> NodeResult<Outcome> {
        Err(node::not_supported("`all_types` takes no refresh".into()))
    }
}

impl module::recovery::Guest for AllTypes {
    fn recover_interrupted(
        desired: String,
        operation: InterruptedOperation,
        _context: Context,
    ) -> NodeResult<()> {
        for target in Desired::parse_on_node(&desired)?.targets() {
            discard_staged(target.path.as_bytes(), &operation.staging_name)
                .before_change("remove what was staged")?;
        }
        Ok(())
    }
}

pub fn read(_prior: Prior, _context: Context) -> NodeResult<Option<String>> {
    Err(node::not_supported("`all_types` records nothing".into()))
}

impl GuestWork for HeldWork {
    fn apply(&self, _context: Context) -> NodeResult<Outcome> {
        let mut progress = Progress::new();
        for (target, _) in differing(&self.0)? {
            converge(self.0.ensure, &target, &mut progress)?;
        }
        Ok(Outcome { outputs: Some(outputs(&self.0)?), ..Outcome::changed() })
    }

    fn verify(&self, _context: Context) -> NodeResult<Verification> {
        let differing = differing(&self.0)?;
        if differing.is_empty() {
            return Ok(Verification::Converged(Some("{}".into())));
        }
        Ok(Verification::NotConverged(changes(&self.0, &differing)?))
    }
}

/// Name of the content at a path, or `None` if no file exists there.
type ObservedDigest = Option<String>;

/// Returns the files that do not match the desired state.
fn differing(desired: &Desired) -> NodeResult<Vec<(Target<'_>, ObservedDigest)>> {
    let mut differing = Vec::new();
    for target in desired.targets() {
        let handle = Object::open(target.path.as_bytes()).before_change("look at the path")?;
        let observed = handle.observe(Detail::DIGEST).before_change("look at the path")?;
        let found = observed.map(|observed| observed.digest.unwrap_or_default());
        let asset_name = target.content.and_then(Asset::name);
        let is_right = match (desired.ensure, &found) {
            (Ensure::Absent, found) => found.is_none(),
            (Ensure::Present, None) => false,
            (Ensure::Present, Some(digest)) => {
                asset_name.is_none_or(|asset_name| asset_name == digest)
            }
        };
        if !is_right {
            differing.push((target, found));
        }
    }
    Ok(differing)
}

fn changes(
    desired: &Desired,
    differing: &[(Target<'_>, ObservedDigest)],
) -> NodeResult<Vec<Change>> {
    let change = |(target, found): &(Target<'_>, ObservedDigest)| {
        let asset_name = if desired.ensure == Ensure::Present {
            target.content.and_then(Asset::name)
        } else {
            None
        };
        let reason = if found.is_some() { "what is there differs" } else { "nothing is there" };
        let change = Change::new(
            &target.attribute,
            found.as_ref().map(|name| value!(name)),
            asset_name.map(|name| value!(name)),
            reason,
        )?;
        Ok(asset_name.map_or(change.clone(), |asset_name| {
            change.content(target.path, Content::Asset(asset_name.to_owned()))
        }))
    };
    differing.iter().map(change).collect()
}

fn converge(ensure: Ensure, target: &Target<'_>, progress: &mut Progress) -> NodeResult<()> {
    let handle = progress.harmless("look at the path", Object::open(target.path.as_bytes()))?;
    progress.harmless("look at the path", handle.observe(Detail::empty()))?;
    if ensure == Ensure::Absent {
        return progress.whole("remove the file", handle.remove(false));
    }
    let content = match target.content.and_then(Asset::name) {
        Some(name) => Content::Asset(name.to_owned()),
        None => Content::Inline(Vec::new()),
    };
    let attributes = Attributes { owner: None, group: None, mode: None };
    let staged = progress.harmless("write the new file", handle.stage(&content, attributes))?;
    progress.whole("put the new file in its place", staged.commit())
}

fn outputs(desired: &Desired) -> NodeResult<String> {
    let handle = Object::open(desired.path.as_bytes()).before_change("look at the path")?;
    let size = handle
        .observe(Detail::empty())
        .before_change("look at the path")?
        .map_or(0, |observed| observed.size);
    Ok(json::canonical(&value!({ "size": size }))?)
}
