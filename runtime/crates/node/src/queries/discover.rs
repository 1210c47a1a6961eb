//! Asks the built-in types for their objects, and leaves out those that a manifest explains.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use findings::{Discovery, Finding, LISTING_TYPES, Listing, Proof, Request};
use host_access::text::error_chain;
use host_base::assets::NoAssets;
use host_base::error::HostCallError;
use host_functions::HostContext;
use runtime_engine::Attempt;
use runtime_model::catalog::REST_QUALIFIER;
use runtime_model::error::ErrorKind;
use runtime_state::{ClaimHolding, StateSnapshot, StateView};
use runtime_takeover::secrets;
use sha2::{Digest as _, Sha256};

use crate::admission::builtin_modules;
use crate::context::RunContext;
use crate::error::NodeError;
use crate::request::NodeRequest;
use crate::resolve::permissions;

/// Time limit of each type, unless the policy has one.
const TIMEOUT: Duration = Duration::from_secs(240);

/// Returns the findings of the node in the order of the report. Changes nothing.
///
/// # Errors
/// If the state or the policy cannot be read, or a named object is missing. Other errors are gaps of the answer.
pub fn discover(node: &NodeRequest, request: &Request) -> Result<Discovery, NodeError> {
    let snapshot = StateSnapshot::open(&node.location(), &node.scratch)?;
    node.require_policy(snapshot.view())?;

    let mut claims = BTreeMap::<_, Vec<_>>::new();
    for holding in snapshot.view().holdings(None, None)? {
        let claim = &holding.held.claim;
        claims.entry((claim.domain.clone(), claim.key.0.clone())).or_default().push(holding);
    }

    let search =
        Search { context: RunContext::open(node)?, view: snapshot.view(), request, claims };
    let mut found = search.select()?;
    if request.exports {
        search.add_related(&mut found)?;
    }

    found.items.sort_by(|left, right| (left.category, &left.id).cmp(&(right.category, &right.id)));
    found.items.iter_mut().for_each(|finding| search.finish(finding));
    found.gaps = found.gaps.into_iter().collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>();

    let host = search.context.node.facts().get(["hostname"]);
    Ok(Discovery { host: host.iter().filter_map(|name| name.as_str()).collect(), findings: found })
}

struct Search<'r> {
    context: RunContext,
    view: &'r StateView,
    request: &'r Request,
    claims: BTreeMap<(String, Vec<u8>), Vec<ClaimHolding>>,
}

/// Returns true for the id of `object`, and for those of its parts.
fn is_within(id: &str, object: &str) -> bool {
    id.strip_prefix(object).is_some_and(|rest| {
        rest.is_empty() || rest.starts_with('/') || object.ends_with([':', '/'])
    })
}

impl Search<'_> {
    /// Returns the named objects, and the selected findings.
    fn select(&self) -> Result<Listing<Finding>, NodeError> {
        let mut found = Listing::<Finding>::default();
        let objects = &self.request.objects;

        let types = if self.request.lists { &LISTING_TYPES[..] } else { &[] };
        for (type_name, _) in types {
            let listed = self.ask(type_name, None)?;
            found.gaps.extend(listed.gaps);
            let is_selected = |finding: &Finding| {
                objects.is_empty() || objects.iter().any(|object| is_within(&finding.id, object))
            };
            found.items.extend(
                listed
                    .items
                    .into_iter()
                    .filter(is_selected)
                    .filter_map(|finding| self.unexplained(finding)),
            );
        }

        for object in objects.iter().filter(|object| !object.ends_with(':')) {
            let is_listed = found.items.iter().any(|finding| is_within(&finding.id, object));
            let named = self.ask_for(object)?;
            if !is_listed && named.items.is_empty() {
                let missing = format!("the node has no {}`", object.replacen(':', " `", 1));
                let message =
                    named.gaps.first().map_or(missing, |gap| format!("cannot look at {gap}"));
                return Err(ErrorKind::Usage.error(message).into());
            }

            found.items.retain(|listed| named.items.iter().all(|named| named.id != listed.id));
            found.items.extend(named.items);
        }

        // A port is there for IPv4 and for IPv6, and a key can be in a file twice, with other options.
        found.items.sort_by(|left, right| left.id.cmp(&right.id));
        found.items.dedup_by(|later, first| {
            if later.id == first.id {
                first.version += &later.version;
            }
            later.id == first.id
        });

        Ok(found)
    }

    /// Adds the objects that the resources need, and their services, unless a manifest has them.
    fn add_related(&self, found: &mut Listing<Finding>) -> Result<(), NodeError> {
        let mut real_ids = BTreeMap::<String, Option<String>>::new();
        let mut next = 0;
        while let Some(finding) = found.items.get_mut(next) {
            next += 1;
            let Some(resource) = &mut finding.resource else { continue };

            let mut related = Vec::new();
            for id in resource.needs.iter().chain(&resource.service) {
                if !real_ids.contains_key(id) {
                    let object = self
                        .ask_for(id)?
                        .items
                        .into_iter()
                        .next()
                        .and_then(|object| self.unexplained(object));
                    real_ids.insert(id.clone(), object.as_ref().map(|object| object.id.clone()));
                    related.extend(object);
                }
            }
            resource.service = resource.service.take().and_then(|id| real_ids[&id].clone());

            related.retain(|object| {
                found.items.iter().all(|known| {
                    known.id != object.id || (known.resource.is_none() && object.resource.is_some())
                })
            });
            found.items.extend(related);
        }

        Ok(())
    }

    fn ask_for(&self, id: &str) -> Result<Listing<Finding>, NodeError> {
        let (type_name, name) = id.split_once(':').unwrap_or_default();
        self.ask(type_name, Some(name))
    }

    fn ask(&self, type_name: &str, name: Option<&str>) -> Result<Listing<Finding>, NodeError> {
        let RunContext { policy, engine, node, runtime, .. } = &self.context;
        let admitted = builtin_modules(&[type_name], policy, engine)?.modules.pop_first();
        let answer = runtime.block_on(async {
            let (_, admitted) = admitted.ok_or("the policy does not allow this type")?;
            let (permissions, limits) = permissions::of_discovery(&admitted, TIMEOUT);
            let host =
                HostContext::new(Arc::clone(node), permissions, Arc::new(NoAssets), Instant::now());
            let text = Attempt::start(&admitted.module, host, limits).await?.discover(name).await?;
            Ok::<_, Box<dyn std::error::Error>>(serde_json::from_str(&text)?)
        });
        let gap = |error| Listing {
            items: Vec::new(),
            gaps: vec![format!("objects of `{type_name}`: {error}")],
        };
        Ok(answer.unwrap_or_else(|error| gap(error_chain(&*error))))
    }

    /// Returns the claims on an object, and on each tree that it is in.
    fn holdings(&self, domain: &str, key: &str) -> Vec<&ClaimHolding> {
        let ends = key.match_indices('/').map(|(end, _)| end).chain([key.len()]);
        let keys = ends.map(|end| format!("{}/**", &key[..end])).chain([key.to_owned()]);
        keys.filter_map(|key| self.claims.get(&(domain.to_owned(), key.into()))).flatten().collect()
    }

    fn unexplained(&self, mut finding: Finding) -> Option<Finding> {
        let claim = &finding.claim;
        let explains = |holding: &&ClaimHolding| match holding.held.claim.qualifier.as_str() {
            "" | "*" | REST_QUALIFIER => {
                claim.proof.as_ref().is_none_or(|proof| self.has_proof(holding, proof, &claim.key))
            }
            part => part == claim.part || self.has_added_to_directory(holding, &claim.key),
        };
        if self.holdings(&claim.domain, &claim.key).iter().any(explains) {
            return None;
        }

        // A second manifest could not claim the object.
        let (domain, key) =
            finding.whole.clone().unwrap_or((claim.domain.clone(), claim.key.clone()));
        let conflicts = |holding: &&ClaimHolding| {
            finding.whole.is_some() || ["", "*"].contains(&&*holding.held.claim.qualifier)
        };
        let Some(ClaimHolding { owner, held }) =
            self.holdings(&domain, &key).into_iter().find(conflicts)
        else {
            return Some(finding);
        };

        finding.summary += &format!(" (partly managed by `{}`)", held.resource);
        Some(finding.not_exported(&format!(
            "the manifest `{owner}` manages a part of it, so add the rest there"
        )))
    }

    /// Returns true if the part that a resource has of a shared directory is the file at `path`.
    fn has_added_to_directory(
        &self,
        ClaimHolding { owner, held }: &ClaimHolding,
        path: &str,
    ) -> bool {
        let recorded = self.view.recorded(owner, &held.resource).ok().flatten();
        held.claim.key.0.ends_with(b"/**")
            && recorded.is_some_and(|last| last.removal.created_paths.contains(&path.into()))
    }

    fn has_proof(
        &self,
        ClaimHolding { owner, held }: &ClaimHolding,
        proof: &Proof,
        path: &str,
    ) -> bool {
        let Ok(Some(recorded)) = self.view.recorded(owner, &held.resource) else { return false };
        match proof {
            Proof::Text(text) => recorded.inputs.text().contains(text),
            Proof::Content => match self.content(path) {
                Ok(Some(content)) => {
                    recorded.inputs.text().contains(&hex::encode(Sha256::digest(content)))
                }
                // The state has no digest of a secret, so only a plan can compare such a file.
                read => matches!(read, Err(HostCallError::Denied(_))),
            },
        }
    }

    /// Returns `None` for a file that is too large. Fails for a file with the mark of a secret, or with a private key.
    fn content(&self, path: &str) -> Result<Option<Vec<u8>>, HostCallError> {
        self.context.inspect(path.as_bytes())
    }

    /// Computes the fingerprint, and takes out all that must not leave the node.
    fn finish(&self, finding: &mut Finding) {
        let mut hash = Sha256::new().chain_update(&finding.summary).chain_update(&finding.version);
        if let Some(mut file) = finding.file.take() {
            let read = self.content(&file.path);
            // Another user may have put a private file in its place.
            let stamp = self.context.node.file_stamp(file.path.as_bytes()).unwrap_or_default();
            file.is_public &=
                stamp.ends_with(&format!(" {}.{:09}", file.changed.0, file.changed.1));

            let content = match &read {
                Ok(bytes) => bytes
                    .as_ref()
                    .and_then(|bytes| secrets::content(&file, bytes, self.request.reveal)),
                Err(_) => Some(secrets::whole(None)),
            };

            // A digest would let each reader of the project test guesses at a secret.
            match read {
                Ok(Some(bytes)) if content.as_ref().is_some_and(secrets::is_plain) => {
                    hash.update(bytes)
                }
                _ => hash.update(format!("{:?}", file.changed)),
            }

            match &mut finding.resource {
                Some(resource) if content.is_some() => resource.content = content,
                Some(_) => *finding = std::mem::take(finding).not_exported(
                    "it is no text, or too large; copy it beside the manifest, and write `source`",
                ),
                None => {}
            }
        }

        finding.version = hex::encode(&hash.finalize()[..8]);
        if !self.request.exports {
            finding.resource = None;
        }
        secrets::withhold(finding, self.request.reveal);
    }
}
