//! Collects the facts about an object whose resource has left its manifest, for [`decide`](super::decide()).

use std::collections::BTreeMap;

use host_access::{Domain, PATH};
use host_functions::Node;
use host_functions::retire::Retirement;
use runtime_model::catalog::{
    Catalog, CatalogState, Claim, DIRECTORY_QUALIFIER, PERMISSIONS_QUALIFIER, REST_QUALIFIER,
    Resource,
};
use runtime_model::description::ABSENT;
use runtime_model::description::CONFIGURATION_BLOCK;
use runtime_model::description::Description;
use runtime_model::description::Role;
use runtime_model::ids::ResourceId;
use runtime_model::properties::Properties;
use runtime_model::report::Outcome;
use runtime_model::secret::has_slot;
use runtime_state::ClaimHolding;
use runtime_state::journal::ResourceRecord;
use serde_json::Value as Json;

use super::commands;
use super::decide::{Account, Departure, Fate, Heir, Membership, decide};
use super::history::RunTimes;
use super::history::{ClaimsOf, LastApply, own_claim};
use super::old_objects::{content_claims, heirs, may_be_respelled, with_granted_paths};
use crate::admission::{AdmittedBundle, AdmittedModule};
use crate::namesakes::{ApiObject, ObjectsOfOthers};

/// An object whose resource is no longer declared.
#[derive(Clone, Copy)]
pub(super) struct Undeclared<'r> {
    pub id: &'r ResourceId,
    pub recorded: &'r ResourceRecord,
    /// The claims that the resource held. A command has none.
    pub claims: &'r [Claim],
}

impl Undeclared<'_> {
    /// Returns the name of the account, if the object is one.
    pub(super) fn account(&self) -> Option<String> {
        self.name_in(Domain::User)
    }

    /// Returns true for an account, and for an object that only its module understands.
    fn may_be_login(&self) -> bool {
        self.account().is_some() || self.claims.iter().any(Claim::is_in_own_domain)
    }

    fn name_in(&self, domain: Domain) -> Option<String> {
        let claim = own_claim(self.id, self.claims)?;
        (claim.domain == domain.as_str()).then(|| claim.key.to_string())
    }
}

/// Claims of declared resources, also on real paths.
#[derive(Default)]
struct DeclaredClaims {
    all: Vec<Claim>,
    /// Those that decide what is in a file.
    contents: Vec<Claim>,
}

impl DeclaredClaims {
    /// Returns true if these claims declare the object of `claim`, or some of it.
    fn declare(&self, claim: &Claim) -> bool {
        let is_same = |other: &Claim| other.overlaps(claim) && !other.can_coexist_with(claim);
        if claim.is_on_part_of_file() {
            self.contents.iter().any(|other| is_same(other) || may_be_respelled(claim, other))
        } else {
            self.all.iter().any(is_same)
        }
    }
}

/// What a run knows about the manifest, the records and the node, before its first change.
pub(super) struct Survey<'r> {
    admitted: &'r AdmittedBundle,
    node: &'r std::sync::Arc<Node>,
    times: RunTimes<'r>,
    recorded: &'r BTreeMap<ResourceId, ResourceRecord>,
    of_other_manifests: &'r [ClaimHolding],
    objects_of_others: ObjectsOfOthers,
    last_apply: &'r LastApply,
    /// The claims of all resources of built-in types.
    builtin: DeclaredClaims,
    /// The resources of foreign modules, each with its claims.
    foreign: Vec<(&'r Resource, DeclaredClaims)>,
    /// Resources whose record passes to another one of their type.
    renamed: BTreeMap<ResourceId, ResourceId>,
}

impl<'r> Survey<'r> {
    pub(super) fn new(
        admitted: &'r AdmittedBundle,
        node: &'r std::sync::Arc<Node>,
        times: RunTimes<'r>,
        recorded: &'r BTreeMap<ResourceId, ResourceRecord>,
        (own, of_other_manifests): (&ClaimsOf, &'r [ClaimHolding]),
        objects_of_others: ObjectsOfOthers,
        last_apply: &'r LastApply,
    ) -> Self {
        let mut builtin = DeclaredClaims::default();
        let mut foreign = Vec::new();
        for resource in &admitted.catalog.resources {
            let holder = (admitted, resource);
            let all = with_granted_paths(node, holder, resource.all_claims());
            let contents = with_granted_paths(node, holder, content_claims(admitted, resource));
            if admitted.is_foreign(&resource.id.type_name) {
                foreign.push((resource, DeclaredClaims { all, contents }));
            } else {
                builtin.all.extend(all);
                builtin.contents.extend(contents);
            }
        }

        let renamed = heirs(admitted, own, |id| recorded.contains_key(id));
        Self {
            admitted,
            node,
            times,
            recorded,
            of_other_manifests,
            objects_of_others,
            last_apply,
            builtin,
            foreign,
            renamed,
        }
    }

    /// Returns the resources that can inherit the object.
    fn possible_heirs(&self, object: Undeclared<'_>) -> impl Iterator<Item = &Resource> + Clone {
        let resources = self.admitted.catalog.resources.iter();
        let type_name = object.id.type_name.clone();
        resources.filter(move |other| self.admitted.may_inherit(&other.id.type_name, &type_name))
    }

    /// Returns the claims that can inherit the object.
    fn trusted_claims(&self, object: Undeclared<'_>) -> Vec<&DeclaredClaims> {
        let foreign =
            self.foreign.iter().filter(|(other, _)| other.id.type_name == object.id.type_name);
        std::iter::once(&self.builtin).chain(foreign.map(|(_, claims)| claims)).collect()
    }

    /// Returns the facts that need no deletion to be prepared. `module` is `None` if the node lacks it.
    /// `deleted` has the deletions of this run that are already decided.
    pub(super) fn departure(
        &self,
        object: Undeclared<'_>,
        module: Option<&AdmittedModule>,
        deleted: &[Undeclared<'_>],
    ) -> Departure {
        let removal = &object.recorded.removal;
        let description = module.map(|module| module.module.description());
        let properties = description
            .map(|description| Properties::of_desired(&object.recorded.inputs.json(), description))
            .unwrap_or_default();

        let user = object.account().and_then(|name| self.node.user(&name).ok()?);
        // An account with another id is somebody else's.
        let is_other_account =
            user.as_ref().zip(removal.user_id).is_some_and(|(user, id)| user.id != id);

        let namesake = match description {
            Some(description) if module.is_some_and(AdmittedModule::is_for_api) => {
                self.namesake(object, description.selectors.stable_id.as_deref())
            }
            _ => None,
        };

        Departure {
            is_created: removal.is_created && !is_other_account,
            gives_access: removal.access.is_some(),
            account: user
                .is_some_and(|user| self.node.is_own_login(user.id))
                .then_some(Account::OwnLogin),
            memberships: self.remaining_memberships(object, &properties, deleted),
            right: description
                .and_then(|description| declared_right(description, object.recorded))
                .map(|attribute| format!("its `{attribute}`"))
                .or_else(|| self.file_with_access(object, &properties)),
            heir: self.heir(object, &properties),
            may_be_login: object.may_be_login(),
            is_listed: false,
            is_permanent: description.is_some_and(|description| !description.can_delete())
                || (object.claims.is_empty() && !commands::has_undo(removal)),
            data: match description {
                Some(description) if description.holds_data => {
                    Some("it holds data; only `ensure = \"absent\"` deletes it".to_owned())
                }
                _ => self.undeclared_content(object, &properties),
            },
            dependent: self.foreign_dependent(object, &properties),
            change: self.change_of_secret_file(object, &properties),
            obstacle: namesake.map(|other| {
                format!("it must stay if `{other}` declares the same object under another name")
            }),
        }
    }

    /// Names the file whose content the resource has declared, if sudo or sshd read it from an unusual place.
    fn file_with_access(&self, object: Undeclared<'_>, properties: &Properties) -> Option<String> {
        let claim = own_claim(object.id, object.claims)?;
        let has_content = claim.domain == PATH
            && claim.qualifier != PERMISSIONS_QUALIFIER
            && !properties.has_no_content()
            && object.recorded.inputs.json()["ensure"] != ABSENT;
        (has_content && self.node.lists_access_in_unusual_place(&claim.key.0))
            .then(|| format!("`{}`", claim.key))
    }

    fn remaining_memberships(
        &self,
        object: Undeclared<'_>,
        properties: &Properties,
        deleted: &[Undeclared<'_>],
    ) -> Vec<Membership> {
        let is_deleted = |domain: Domain, name: &str| {
            deleted.iter().any(|other| other.name_in(domain).is_some_and(|other| other == name))
        };
        let is_declared = |membership: &Membership| {
            self.possible_heirs(object).any(|resource| {
                memberships(
                    own_claim(&resource.id, &resource.claims),
                    &self.admitted.properties(resource),
                )
                .contains(membership)
            })
        };

        let mut remaining = memberships(own_claim(object.id, object.claims), properties);
        remaining.retain(|membership| {
            let Membership { user, group } = membership;
            let is_operator = self
                .node
                .user(user)
                .ok()
                .flatten()
                .is_some_and(|user| self.node.is_own_login(user.id));
            let will_end = is_deleted(Domain::User, user) || is_deleted(Domain::Group, group);
            !has_ended(self.node, membership)
                && !will_end
                && !is_operator
                && !is_declared(membership)
        });
        remaining
    }

    fn heir(&self, object: Undeclared<'_>, properties: &Properties) -> Option<Heir> {
        if object.claims.is_empty() {
            let heirs = self.possible_heirs(object);
            return commands::may_be_wanted(heirs, object.id, self.recorded)
                .then_some(Heir::Resource);
        }

        let trusted = self.trusted_claims(object);
        let claims = trusted.iter().flat_map(|claims| &claims.all);
        self.declaring_heir(object, &trusted)
            .or_else(|| path_inside(object, properties, claims).map(Heir::Inside))
            .or_else(|| {
                let heir = self.possible_heir(object)?;
                let is_certain = self.has_same_id(object, heir) == Some(true);
                Some(if is_certain { Heir::Resource } else { Heir::Possible(heir.id.clone()) })
            })
            .or_else(|| {
                let role = newly_skipped_role(&self.admitted.catalog, object.recorded)?;
                Some(Heir::Possible(role.clone()))
            })
            .or_else(|| {
                let is_shared = |other: &&ClaimHolding| {
                    object.claims.iter().any(|claim| other.held.claim.overlaps(claim))
                };
                let other = self.of_other_manifests.iter().find(is_shared)?;
                Some(Heir::Manifest(other.owner.clone(), other.held.resource.clone()))
            })
    }

    /// Returns a foreign resource with a path that the removal may affect. It is no heir, because a
    /// module could then cancel the removal of an object outside its grant, and the run would succeed.
    fn foreign_dependent(&self, object: Undeclared<'_>, properties: &Properties) -> Option<String> {
        let (dependent, _) = self.foreign.iter().find(|(other, claims)| {
            if object.claims.is_empty() {
                commands::may_be_wanted(std::iter::once(*other), object.id, self.recorded)
            } else {
                object.claims.iter().any(|claim| claims.declare(claim))
                    || path_inside(object, properties, claims.all.iter()).is_some()
            }
        })?;
        Some(format!("`{}`", dependent.id))
    }

    /// Returns the heir if resources of this manifest claim the object, or some of it.
    fn declaring_heir(&self, object: Undeclared<'_>, trusted: &[&DeclaredClaims]) -> Option<Heir> {
        let is_declared = |claim: &Claim| trusted.iter().any(|claims| claims.declare(claim));
        if !object.claims.iter().any(is_declared) {
            return None;
        }

        let files =
            object.claims.iter().filter(|claim| claim.domain == PATH && claim.qualifier.is_empty());
        let is_left_over = |file: &&Claim| {
            object.recorded.removal.created_paths.contains(&file.key)
                && !is_declared(file)
                && self.node.file_stamp(&file.key.0).is_some()
        };

        Some(match files.clone().find(is_left_over) {
            Some(file) if !self.renamed.contains_key(object.id) => {
                Heir::AllBut(file.key.to_string())
            }
            _ if files.clone().any(|file| is_declared(file) && has_only_parts(trusted, file)) => {
                Heir::Parts
            }
            _ => Heir::Resource,
        })
    }

    /// Returns a resource whose claims do not show whether it declares the object.
    fn possible_heir(&self, object: Undeclared<'_>) -> Option<&Resource> {
        let access = object.recorded.removal.access.as_deref();
        self.possible_heirs(object).find(|resource| {
            let is_new = || {
                self.recorded
                    .get(&resource.id)
                    .is_none_or(|last| resource.state.desired() != Some(&last.inputs))
            };
            let edits_same_file =
                may_take_over(self.admitted, resource, object.id, object.claims) && is_new();
            let protects_old_object = (resource.control.is_some() || resource.forbids_replacement)
                && object.may_be_login()
                && object.recorded.removal.successor.as_ref() == Some(&resource.id);

            match access {
                // A doubt is no reason to keep access.
                Some(access) => edits_same_file && super::access::is_repeated(access, resource),
                None => {
                    edits_same_file
                        || protects_old_object
                        || self.is_new_and_skipped(resource, object)
                        || (is_respelled(resource, object.claims)
                            && self.has_same_id(object, resource) != Some(false))
                }
            }
        })
    }

    /// Returns a manifest or resource that declares the object's names at another server or with another type, unless both
    /// have different ids.
    fn namesake(&self, object: Undeclared<'_>, stable_id: Option<&str>) -> Option<String> {
        let old = api_object(object.claims)?;
        let outputs = object.recorded.outputs.as_ref();
        let old_id = outputs.zip(stable_id).and_then(|(outputs, name)| outputs[name].as_str());
        if let Some(owner) = self.objects_of_others.namesake(&old, old_id) {
            return Some(owner.to_string());
        }

        let is_for_api = |other: &&Resource| {
            self.admitted.modules.get(&other.id.type_name).is_some_and(AdmittedModule::is_for_api)
        };
        let namesake = self.admitted.catalog.resources.iter().filter(is_for_api).find(|other| {
            let is_same_type = other.id.type_name == object.id.type_name;
            let has_same_names = match self.recorded.get(&other.id) {
                // The catalog does not say which object a skipped resource names.
                Some(last) if other.state == CatalogState::Skipped => {
                    let inputs = last.inputs.text();
                    old.names.iter().all(|name| inputs.contains(&name.to_string()))
                }
                _ => api_object(&other.claims).is_some_and(|new| {
                    new.names == old.names && (new.server != old.server || !is_same_type)
                }),
            };
            has_same_names && self.has_same_id(object, other) != Some(false)
        })?;
        Some(namesake.id.to_string())
    }

    /// Compares the stable ids of the object and of `other`. `None` if one is unknown, or if the types differ.
    fn has_same_id(&self, object: Undeclared<'_>, other: &Resource) -> Option<bool> {
        if other.id.type_name != object.id.type_name {
            return None;
        }

        // The record of an edited resource may describe another object.
        let last = self.recorded.get(&other.id);
        let current = last.filter(|last| other.state.desired() == Some(&last.inputs))?;

        let description = self.admitted.modules.get(&other.id.type_name)?.module.description();
        let name = description.selectors.stable_id.as_ref()?;
        Some(current.outputs.as_ref()?.get(name)? == object.recorded.outputs.as_ref()?.get(name)?)
    }

    /// The catalog does not say which object a skipped resource names.
    fn is_new_and_skipped(&self, resource: &Resource, object: Undeclared<'_>) -> bool {
        // The doubt that has made an object stuck does not end with that run.
        let is_still_in_doubt = object.may_be_login()
            && self.last_apply.outcome(object.id) == Some(Outcome::Stuck)
            && !self.recorded.contains_key(&resource.id);

        // Its record may be that of another object by now, for example after a shift of `for_each`.
        let has_had_object = object.recorded.removal.api_object.is_some()
            && self.recorded.get(&resource.id).is_some_and(|last| last.removal.is_created);

        resource.state == CatalogState::Skipped
            && resource.id.type_name == object.id.type_name
            && (self.last_apply.outcome(&resource.id).is_none()
                || is_still_in_doubt
                || has_had_object)
    }

    fn undeclared_content(
        &self,
        object: Undeclared<'_>,
        properties: &Properties,
    ) -> Option<String> {
        let claim = own_claim(object.id, object.claims)?;
        let path = &claim.key;
        let (size, _) = self.node.file_size_and_ctime(&path.0)?;

        let is_in_tree = self.builtin.all.iter().any(|other| {
            let directory = other.key.0.strip_suffix(b"**");
            other.qualifier == REST_QUALIFIER
                && directory.is_some_and(|start| path.0.starts_with(start))
        });
        let remark = if is_in_tree { "; a `purge` of its directory still deletes it" } else { "" };
        (size > 0 && properties.has_no_content())
            .then(|| format!("`{path}` has content that it did not declare{remark}"))
    }

    /// No record has the secret in a file, so only the time of the file shows a change.
    fn change_of_secret_file(
        &self,
        object: Undeclared<'_>,
        properties: &Properties,
    ) -> Option<String> {
        let Undeclared { id, recorded, claims } = object;
        let mut inputs = recorded.inputs.json();
        let configuration = inputs.as_object_mut()?.remove(CONFIGURATION_BLOCK);
        let has_only_credentials = configuration
            .is_some_and(|configuration| has_slot(&configuration))
            && !has_slot(&inputs);
        if recorded.secrets.is_none() || has_only_credentials {
            return None;
        }

        let is_changed = self.changed_by_hand(object);
        let directory = &own_claim(id, claims)?.key;
        let listed = properties.files.iter().flatten().map(|name| format!("{directory}/{name}"));
        let claimed =
            claims.iter().filter(|claim| claim.domain == PATH).map(|claim| claim.key.to_string());
        listed
            .chain(claimed)
            .find(|path| is_changed(path.as_bytes()))
            .map(|path| format!("somebody has changed `{path}` since the last run"))
    }

    /// Returns a test for a file that has changed since the resource last converged, and not in an undo.
    fn changed_by_hand(&self, object: Undeclared<'_>) -> impl Fn(&[u8]) -> bool + use<'_, 'r> {
        // An old object or a part has had the address of its successor.
        let removal = &object.recorded.removal;
        let addresses: Vec<_> = [object.id]
            .into_iter()
            .chain(&removal.successor)
            .chain(&removal.former_addresses)
            .collect();
        // While the deletion of a part waits, its successor may write the file.
        let shares_file = object.claims.iter().all(|claim| {
            claim.is_on_part_of_file()
                && self.builtin.contents.iter().any(|other| other.key == claim.key)
        });
        let last = self.times.last_converged(&addresses, shares_file);
        let (converged, was_repair) = last.unwrap_or_default();

        // The undo of a repair brings the edit back.
        let is_of_undo =
            move |time| !was_repair && self.times.undos().any(|undo| undo.contains(&time));
        move |path| {
            self.node
                .file_size_and_ctime(path)
                .is_some_and(|(_, time)| time > converged && !is_of_undo(time))
        }
    }

    /// Returns true if nothing but runs and undos has changed the directory that the resource fills. A module that goes by the
    /// times of its files would take a restored file for an edited one.
    pub(super) fn is_restored_tree(&self, object: Undeclared<'_>) -> bool {
        const MAX_ENTRIES: usize = 100_000;
        let mut open: Vec<_> = object
            .claims
            .iter()
            .filter(|claim| claim.qualifier == REST_QUALIFIER)
            .filter_map(|claim| claim.key.0.strip_suffix(b"/**").map(Vec::from))
            .collect();
        if open.is_empty() || self.times.undos().next().is_none() {
            return false;
        }

        let is_changed = self.changed_by_hand(object);
        let retirement = Retirement::new(self.node, "", &[]);
        for _ in 0..MAX_ENTRIES {
            match open.pop() {
                None => return true,
                Some(path) if is_changed(&path) => break,
                Some(path) => open.extend(retirement.entries(&path)),
            }
        }
        false
    }
}

fn has_ended(node: &Node, Membership { user, group }: &Membership) -> bool {
    node.group(group).is_ok_and(|found| found.is_none_or(|found| !found.members.contains(user)))
}

/// Returns true if only a login or a membership has made the object stuck, and if all of that has ended by now.
pub(crate) fn has_lost_access(node: &Node, departure: &Departure) -> bool {
    let mut now = departure.clone();
    now.memberships.retain(|membership| !has_ended(node, membership));
    now.account.take_if(
        |account| matches!(account, Account::Open(name) if !node.person_can_log_in(name, |_| true)),
    );

    matches!(decide(&now), Fate::LeaveInPlace(_))
}

/// Returns true if `resource` has nearly the name of an object that only its module understands. A
/// server may take both names for one.
fn is_respelled(resource: &Resource, held: &[Claim]) -> bool {
    let letters = |claim: &Claim| {
        claim.key.to_string().to_lowercase().replace(|c: char| !c.is_alphanumeric(), "")
    };
    held.iter().filter(|old| old.is_in_own_domain()).any(|old| {
        resource.claims.iter().any(|new| new.domain == old.domain && letters(new) == letters(old))
    })
}

/// Returns a skipped role that may declare the API object of `recorded`. The catalog has nothing of such a role.
pub(super) fn newly_skipped_role<'c>(
    catalog: &'c Catalog,
    recorded: &ResourceRecord,
) -> Option<&'c ResourceId> {
    recorded.removal.api_object.as_ref()?;
    catalog.skipped_roles.iter().find(|role| !recorded.removal.skipped_roles.contains(role))
}

fn api_object(claims: &[Claim]) -> Option<ApiObject> {
    let claim = claims.iter().find(|claim| claim.is_in_own_domain())?;
    ApiObject::claimed(&claim.domain, &claim.key.0)
}

/// Returns true if no claim is on the whole content of the file.
fn has_only_parts(declared: &[&DeclaredClaims], file: &Claim) -> bool {
    let contents = declared.iter().flat_map(|claims| &claims.contents);
    contents.filter(|other| other.overlaps(file)).all(Claim::is_on_part_of_file)
}

/// Returns true if a resource of another type may declare the object of `id` in other words: it
/// edits the same file, or fills the directory with that file.
pub(super) fn may_take_over(
    admitted: &AdmittedBundle,
    resource: &Resource,
    id: &ResourceId,
    held: &[Claim],
) -> bool {
    let meets = |own: &Claim, old: &Claim| match own.qualifier.as_str() {
        REST_QUALIFIER => old.domain == PATH && lists_file(admitted, resource, own, old),
        _ => own.is_on_part_of_file() && old.is_on_part_of_file() && own.key == old.key,
    };

    resource.id.type_name != id.type_name
        && resource.all_claims().any(|own| held.iter().any(|old| meets(own, old)))
}

/// Returns true if the resource fills `directory` with a file of that name.
fn lists_file(
    admitted: &AdmittedBundle,
    resource: &Resource,
    directory: &Claim,
    file: &Claim,
) -> bool {
    let name = directory
        .key
        .0
        .strip_suffix(b"**")
        .and_then(|directory| file.key.0.strip_prefix(directory));
    let name = name.filter(|name| !name.ends_with(b"**")).map(String::from_utf8_lossy);
    name.is_some_and(|name| {
        admitted.properties(resource).files.is_none_or(|files| files.contains(&*name))
    })
}

/// Returns the memberships that a resource declares, if its `object` is a user or a group.
pub(super) fn memberships(object: Option<&Claim>, properties: &Properties) -> Vec<Membership> {
    let Some(Claim { domain, key, .. }) = object else { return Vec::new() };
    match Domain::parse(domain) {
        Some(Domain::User) => properties
            .names(&[Role::NeededGroup])
            .map(|group| Membership { user: key.to_string(), group: group.to_owned() })
            .collect(),
        Some(Domain::Group) => properties
            .names(&[Role::NeededUser])
            .map(|user| Membership { user: user.to_owned(), group: key.to_string() })
            .collect(),
        _ => Vec::new(),
    }
}

/// Returns an attribute with which a resource has given access: a right, or the secret of a type that has rights.
pub(super) fn declared_right(
    description: &Description,
    recorded: &ResourceRecord,
) -> Option<String> {
    if description.rights.is_empty() {
        return None;
    }
    let declared = recorded.inputs.json();
    let gives_access = |name: &&String| match &declared[name] {
        secret if has_slot(secret) => true,
        _ if !description.rights.contains(name) => false,
        Json::Array(rights) => !rights.is_empty(),
        Json::Object(rights) => !rights.is_empty(),
        flag => *flag == true,
    };
    let right =
        description.attributes.iter().map(|attribute| &attribute.name).find(gives_access)?;
    (declared["ensure"] != ABSENT).then(|| right.clone())
}

/// Returns the first path of these `claims` that would go with the directory of the object.
fn path_inside<'c>(
    object: Undeclared<'_>,
    properties: &Properties,
    claims: impl Iterator<Item = &'c Claim>,
) -> Option<String> {
    // Resources that each own a part of a tree share its directory, and none deletes it.
    if object.claims.iter().any(|claim| claim.is_on_part_of_file() && claim.key.0.ends_with(b"/**"))
    {
        return None;
    }

    let directory = own_claim(object.id, object.claims).filter(|claim| {
        claim.domain == PATH
            && matches!(claim.qualifier.as_str(), "" | REST_QUALIFIER | DIRECTORY_QUALIFIER)
    })?;

    // A resource that lists its files can delete them, and leave the directory to others.
    let removal = &object.recorded.removal;
    let is_selective = removal.successor.is_some() || removal.access.is_some();
    let is_at_risk = |name: &[u8]| match &properties.files {
        Some(files) if is_selective => files.iter().any(|file| file.as_bytes() == name),
        _ => true,
    };

    let prefix = [directory.key.0.as_slice(), b"/"].concat();
    let inner = claims.filter(|claim| {
        claim.domain == PATH && claim.key.0.strip_prefix(prefix.as_slice()).is_some_and(is_at_risk)
    });
    Some(inner.min()?.key.to_string())
}
