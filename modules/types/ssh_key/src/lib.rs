//! Resource type `ssh_key`: keys with which a user can log in over SSH, in `authorized_keys`.

mod discover;
mod keys;

use keys::Key;
use runtime_sdk::files::{Attributes as FileAttributes, Detail, Object};
use runtime_sdk::node::unchanged;
use runtime_sdk::path::AbsolutePath;
use runtime_sdk::{
    Access, AccessKind, AccountName, Action, Capability, Catalog, Change, Claim, Compiled, Context,
    Definition, DefinitionResult, Diagnostic, Edge, Effect, Footprint, HostCall as _, HostError,
    InterruptedOperation, NodeResult, Outcome, Parameters, Part, Presence, Progress, ResourceId,
    Safety, Semantics, StateType, TestedState, accounts,
};
use serde::{Deserialize, Serialize};
use text_files::readers::Reader;
use text_files::text_file::{self, Lines, UNCHANGED};
use text_files::{TextFile, owned_files};

const SSHD_CONFIG: &str = "/etc/ssh/sshd_config";

pub struct SshKey;

runtime_sdk::export_resource_type!(SshKey);

/// Attributes of a declaration. Each is read only on demand.
#[derive(runtime_sdk::Attributes)]
pub struct Attributes {
    /// Name of the user who can log in.
    #[attribute(identity, exported, role = NeededUser)]
    pub user: AccountName,
    /// Public keys, each as in its `.pub` file. Options may precede a key. A key that you drop from
    /// the list is removed with `exclusive`. It is also removed with `removed = "delete"`, whoever
    /// has added it. Otherwise it still logs in, and the plan says so.
    #[attribute(identity)]
    pub keys: Vec<Key>,
    /// If true, all other keys of the user are removed.
    #[attribute(identity, destructive, default = false)]
    pub exclusive: bool,
    /// `absent` removes the keys, also as `cert-authority`.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
    /// Path of the file. The default is `.ssh/authorized_keys` in the home of the user. Keys then
    /// also leave `authorized_keys2`, which sshd reads too.
    #[attribute(identity)]
    pub path: Option<AbsolutePath>,
}

/// Desired state of the keys.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    pub user: AccountName,
    pub keys: Vec<Key>,
    pub exclusive: bool,
    pub ensure: Presence,
    pub path: String,
    /// True if `path` follows from the home of the user.
    pub in_home: bool,
}

fn home(AccountName(user): &AccountName) -> String {
    if user == "root" { "/root".to_owned() } else { format!("/home/{user}") }
}

fn usual_path(user: &AccountName) -> String {
    format!("{}/.ssh/authorized_keys", home(user))
}

impl Desired {
    fn new(parameters: &Parameters) -> DefinitionResult<Self> {
        let user = Attributes::user(parameters)?;
        let path = Attributes::path(parameters)?;
        let in_home = path.is_none();
        let path = path.map_or_else(|| usual_path(&user), |path| path.0);
        let keys = Attributes::keys(parameters)?;
        let exclusive = Attributes::exclusive(parameters)?;
        Ok(Self { user, keys, exclusive, ensure: Attributes::ensure(parameters)?, path, in_home })
    }

    fn check(&self) -> Result<(), Diagnostic> {
        self.keys.iter().try_for_each(Key::check)?;
        if self.keys.is_empty() && !self.exclusive {
            return Err(Diagnostic::at("keys", "`keys` is empty")
                .hint("`exclusive = true` removes all keys of the user"));
        }
        if self.exclusive && self.ensure == Presence::Absent {
            return Err(Diagnostic::at(
                "exclusive",
                "`exclusive` has no effect with `ensure = \"absent\"`",
            ));
        }
        Ok(())
    }

    /// Returns the desired state with the path in the home that the user has on this node.
    fn with_actual_home(&self) -> NodeResult<Self> {
        let user = accounts::read_user(&self.user.0).before_change("look up the user")?;
        let Some(user) = user.filter(|user| self.in_home && user.home != home(&self.user)) else {
            return Ok(self.clone());
        };
        let path = format!("{}/.ssh/authorized_keys", user.home.trim_end_matches('/'));
        if self.user.0 == "root" {
            let hint = format!("set `path` to `{path}`");
            return Err(unchanged(
                Diagnostic::at("path", "root has another home directory than `/root`").hint(hint),
            ));
        }
        Ok(Self { path, ..self.clone() })
    }

    /// Returns the names of the parts of the file that the resource manages.
    fn parts(&self) -> Vec<Part> {
        let keys = self.keys.iter().map(|key| key.part_name().into());
        keys.chain(self.exclusive.then_some(Part::All)).collect()
    }

    fn access(&self) -> Option<Access> {
        (self.ensure == Presence::Present && !self.keys.is_empty()).then(|| Access {
            kind: AccessKind::Login,
            account: Some(self.user.0.clone()),
            entries: self.keys.iter().map(|key| key.data().to_owned()).collect(),
        })
    }

    /// Returns the directory `.ssh`, if the file is the usual one of some home.
    fn directory(&self) -> Option<&str> {
        self.path.strip_suffix("/authorized_keys").filter(|directory| directory.ends_with("/.ssh"))
    }

    /// Returns the file with the declared keys. In a home, sshd also reads `authorized_keys2`,
    /// which follows it.
    fn paths(&self) -> Vec<String> {
        [self.path.clone()]
            .into_iter()
            .chain(self.directory().map(|_| format!("{}2", self.path)))
            .collect()
    }

    /// Returns the footprint. Several resources may have to create the directory.
    fn footprint(&self) -> Footprint {
        let others = self.paths().into_iter().skip(1).chain(self.directory().map(str::to_owned));
        let effects = others.flat_map(|path| {
            self.parts().into_iter().map(move |part| Effect::edit_path(&*path, part))
        });
        let sshd = if self.in_home {
            Reader::of(SSHD_CONFIG).map(|sshd| sshd.effects("")).unwrap_or_default()
        } else {
            Vec::new()
        };
        let home = self
            .directory()
            .and_then(|directory| directory.strip_suffix("/.ssh"))
            .filter(|home| !home.is_empty());
        effects
            .chain(sshd)
            .chain(self.in_home.then(|| Effect::user(&self.user.0, &["read"])))
            .chain(home.map(Effect::read_path))
            .chain((self.in_home && self.user.0 != "root").then(|| Effect::home(&self.user.0)))
            .fold(TextFile::footprint(&self.path, None, self.parts()), Footprint::effect)
    }

    /// Returns the text of the file at `path` with the declared keys, or without them.
    fn edit(&self, path: &str, text: &str) -> String {
        let mut lines = Lines::of(text);
        let mut missing: Vec<&Key> = if self.ensure == Presence::Present && path == self.path {
            self.keys.iter().collect()
        } else {
            Vec::new()
        };
        // sshd takes any line that matches, so each key stays once: in its declared form, at its
        // first place.
        lines.list.retain_mut(|line| match missing.iter().position(|key| key.is_in(line)) {
            Some(index) => {
                line.clone_from(&missing.remove(index).0);
                true
            }
            None if self.exclusive => keys::is_comment(line),
            None if self.ensure == Presence::Absent => {
                !self.keys.iter().any(|key| key.revokes(line))
            }
            None => !self.keys.iter().any(|key| key.is_in(line)),
        });
        lines.list.extend(missing.into_iter().map(|key| key.0.clone()));
        lines.text(text)
    }
}

fn key_file(path: &str) -> TextFile<'_> {
    TextFile { path, create: true, validate: None }
}

impl Definition for SshKey {
    const TYPE: &'static str = "ssh_key";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "Keys with which a user can log in over SSH.";

    type Attributes = Attributes;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        vec![
            Capability::new("files", "read", "/**", "to compare the keys of users"),
            Capability::new("files", "write", "/**", "to change the keys of users"),
            Capability::new("accounts", "read", "*", "to find the home directory of users"),
        ]
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        Ok(Desired::new(parameters)?.footprint())
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        let desired = Desired::new(parameters)?;
        desired.check()?;
        Ok(Compiled::new(desired))
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        let Semantics { footprint, .. } = Semantics::of::<Self>(desired, Default::default())?;
        let semantics = key_file(&desired.path).semantics(desired.parts())?;
        let semantics = if desired.directory().is_some() && desired.user.0 != "root" {
            semantics.capability("files.chown")
        } else {
            semantics
        };
        Ok(Semantics { footprint, access: desired.access(), ..semantics }
            .capability("accounts.read"))
    }

    fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
        TestedState::of::<Self>(
            desired,
            desired.in_home.then_some(("path", serde_json::Value::Null)),
        )
    }

    /// The user is created first.
    fn relationships(
        id: &ResourceId,
        desired: Option<&Desired>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        let mut edges = catalog.edges_of_file(id);
        let Some(desired) = desired else { return Ok(edges) };
        let creates =
            |effect: &Effect| effect.domain == "user" && effect.key == desired.user.0.as_bytes();
        let users =
            catalog.of_type("user").into_iter().filter(|peer| peer.effects.iter().any(creates));
        edges.extend(
            users.map(|peer| Edge::after(id, &peer.id, "a user is applied before its keys")),
        );
        edges.dedup_by(|a, b| a.prerequisite == b.prerequisite && a.dependent == b.dependent);
        Ok(edges)
    }
}

/// A file with keys on the node.
#[derive(Debug, Clone, Serialize)]
pub struct KeyFile {
    path: String,
    exists: bool,
    #[serde(skip)]
    before: String,
    #[serde(skip)]
    after: String,
    /// Reason why sshd would ignore the file.
    #[serde(skip)]
    ignore_reason: Option<String>,
}

impl StateType for SshKey {
    type State = Vec<KeyFile>;

    /// Claims the keys in a home outside `/home`. A `tree` around that home then spares them too.
    fn inspect(desired: &Desired, _context: &Context) -> NodeResult<Safety> {
        let located = desired.with_actual_home()?;
        let paths = if located == *desired { Vec::new() } else { located.paths() };
        let claims = paths.iter().flat_map(|path| {
            located.parts().into_iter().map(|part| Claim::new("path", path.as_str()).part(part))
        });
        Ok(Safety { claims: claims.collect(), affected_paths: Vec::new() })
    }

    fn read(desired: &Desired, _context: &Context) -> NodeResult<Vec<KeyFile>> {
        let desired = &desired.with_actual_home()?;
        check_sshd_path_and_owner(desired)?;
        let read = |path: String| {
            let text = key_file(&path).read()?;
            let exists = text.is_some();
            let before = text.unwrap_or_default();
            let ignore_reason =
                if path == desired.path { why_sshd_ignores_keys(desired)? } else { None };
            Ok(KeyFile { after: desired.edit(&path, &before), path, exists, before, ignore_reason })
        };
        desired.paths().into_iter().map(read).collect()
    }

    fn expected_changes(_desired: &Desired, files: &Vec<KeyFile>) -> NodeResult<Vec<Change>> {
        let change = |file: &KeyFile| {
            Ok(Change::new("keys", None, None, "the file differs")?
                .content(file.path.as_bytes(), text_file::content(&file.after)))
        };
        let ignore_reason =
            files[0].ignore_reason.as_deref().map(|reason| Change::new("path", None, None, reason));
        files
            .iter()
            .filter(|file| file.after != file.before)
            .map(change)
            .chain(ignore_reason)
            .collect()
    }

    /// Permissions delay no revocation, or a user could keep a key. They stop a new key, which would be in the file
    /// without a record of the failed resource.
    fn obstacle(_desired: &Desired, files: &Vec<KeyFile>) -> Option<String> {
        let revokes_nothing = |file: &KeyFile| {
            file.before.lines().all(|line| file.after.lines().any(|kept| kept == line))
        };
        if files.iter().all(revokes_nothing) { files[0].ignore_reason.clone() } else { None }
    }

    fn action(desired: &Desired, files: &Vec<KeyFile>) -> Action {
        let is_known = |key: &Key| {
            files.iter().flat_map(|file| file.before.lines()).any(|line| key.is_in(line))
        };
        match desired.ensure {
            Presence::Absent => Action::Delete,
            Presence::Present if desired.keys.is_empty() || desired.keys.iter().any(is_known) => {
                Action::Update
            }
            Presence::Present => Action::Create,
        }
    }

    fn apply(desired: &Desired, files: &Vec<KeyFile>, _context: &Context) -> NodeResult<Outcome> {
        let mut progress = Progress::new();
        for file in files.iter().filter(|file| file.after != file.before) {
            let attributes = if file.exists {
                UNCHANGED
            } else {
                prepare_new_file(&desired.with_actual_home()?, &mut progress)?
            };

            // The resource is about to fail, and no run would revoke a key that it has added. So it only revokes.
            let is_old = |line: &&str| {
                file.before.lines().any(|old| old == line.trim_end_matches(['\r', '\n']))
            };
            let content = match files[0].ignore_reason {
                Some(_) => file.after.split_inclusive('\n').filter(is_old).collect(),
                None => file.after.clone(),
            };
            key_file(&file.path).write(&file.before, content, attributes, &mut progress)?;
        }
        Ok(Outcome::changed())
    }

    fn recover(
        desired: &Desired,
        operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        owned_files::recover(&desired.with_actual_home()?.paths(), operation)
    }
}

/// Fails if sshd does not read the file, or if a third user could add keys to it.
fn check_sshd_path_and_owner(desired: &Desired) -> NodeResult<()> {
    let path = &desired.path;
    let user = accounts::read_user(&desired.user.0).before_change("look up the user")?;
    let Some(user) = user else { return Ok(()) };
    if let Some(sshd) = Reader::of(SSHD_CONFIG)
        && desired.in_home
        && let Some(patterns) =
            sshd.value_for_user("AuthorizedKeysFile", &desired.user.0, text_file::read_text)?
    {
        let expand = |pattern: &str| {
            let path = pattern
                .trim_matches('"')
                .replace("%h", &user.home)
                .replace("%u", &desired.user.0)
                .replace("%U", &user.id.to_string());
            if path.starts_with('/') {
                path
            } else {
                format!("{}/{path}", user.home.trim_end_matches('/'))
            }
        };
        let read: Vec<String> = patterns.split_whitespace().map(expand).collect();
        let revokes = desired.exclusive || desired.ensure == Presence::Absent;
        if !read.contains(path)
            || (revokes && read.iter().any(|other| !desired.paths().contains(other)))
        {
            let message =
                format!("sshd reads the keys of this user from `{}`", read.join("` and `"));
            return Err(unchanged(
                Diagnostic::at("path", message)
                    .hint("declare one `ssh_key` with `path` for each file"),
            ));
        }
    }
    match text_file::observe(path)?
        .filter(|found| desired.ensure == Presence::Present && ![0, user.id].contains(&found.owner))
    {
        Some(found) => {
            let message =
                format!("`{path}` belongs to the user {}, who can add keys to it", found.owner);
            Err(unchanged(
                Diagnostic::at("path", message).hint("remove the file, or give it to root"),
            ))
        }
        None => Ok(()),
    }
}

/// Returns the reason why sshd would ignore the declared keys: others can write to their place,
/// the user cannot read it, or the account is locked.
fn why_sshd_ignores_keys(desired: &Desired) -> NodeResult<Option<String>> {
    let user = accounts::read_user(&desired.user.0).before_change("look up the user")?;
    if desired.ensure != Presence::Present || desired.keys.is_empty() {
        return Ok(None);
    }
    let Some(user) = user else {
        return Ok(None);
    };
    let home = desired
        .directory()
        .and_then(|directory| directory.strip_suffix("/.ssh"))
        .filter(|home| !home.is_empty());
    for (path, access) in [(Some(desired.path.as_str()), 4), (desired.directory(), 1), (home, 1)] {
        let Some(path) = path else { continue };
        let Some(found) = text_file::observe(path)?.filter(|found| found.target.is_none()) else {
            continue;
        };
        let is_open =
            found.mode & 0o002 != 0 || (found.mode & 0o020 != 0 && found.group != user.group);
        let is_closed =
            ![0, found.owner].contains(&user.id) && found.mode & (access << 3 | access) == 0;
        if is_closed || (is_open && has_strict_modes(desired)?) {
            // The deletion of an account gives its home to root. Nobody knows if the new account is for the same person.
            let advice = if is_closed && found.owner == 0 && Some(path) == home {
                format!(
                    "; if it is the old home of the same person, run `chown -R {}: {path}`, or else move it away",
                    desired.user.0
                )
            } else {
                "; declare it as a `file` that belongs to the user, and that only the user can write".to_owned()
            };
            return Ok(Some(format!(
                "sshd ignores the keys, because `{path}` has the mode {:04o} and the owner {}{advice}",
                found.mode, found.owner
            )));
        }
    }
    locked_account(desired)
}

/// Returns false if sshd also accepts keys from a place to which others can write.
fn has_strict_modes(desired: &Desired) -> NodeResult<bool> {
    let Some(sshd) = Reader::of(SSHD_CONFIG) else { return Ok(true) };
    if !desired.in_home {
        return Ok(true);
    }
    let value = sshd.value_for_user("StrictModes", &desired.user.0, text_file::read_text)?;
    Ok(!value.is_some_and(|value| value.eq_ignore_ascii_case("no")))
}

/// Returns a reason if the account is locked, and sshd does not use PAM. It then refuses every
/// login of the user.
fn locked_account(desired: &Desired) -> NodeResult<Option<String>> {
    let Some(sshd) = Reader::of(SSHD_CONFIG) else { return Ok(None) };
    if !desired.in_home {
        return Ok(None);
    }
    let uses_pam = sshd.value_for_user("UsePAM", &desired.user.0, text_file::read_text)?;
    if uses_pam.is_some_and(|value| value.eq_ignore_ascii_case("yes"))
        || text_file::observe(SSHD_CONFIG)?.is_none()
    {
        return Ok(None);
    }
    let login =
        accounts::read_login(&desired.user.0).before_change("look up the lock of the account")?;
    let reason = "sshd has no `UsePAM yes`, so it refuses the keys of a locked account; set `locked = false` for the user";
    Ok(login.is_some_and(|login| login.has_lock_mark).then(|| reason.to_owned()))
}

/// Creates the directory of a missing file, and returns the attributes of that file.
fn prepare_new_file(desired: &Desired, progress: &mut Progress) -> NodeResult<FileAttributes> {
    let user = accounts::read_user(&desired.user.0).before_change("look up the user")?;
    let missing = || {
        Diagnostic::at("user", "the user does not exist on this node")
            .hint("declare the user in the manifest")
    };
    let user = user.ok_or_else(|| unchanged(missing()))?;
    let Some(directory) = desired.directory() else {
        return Ok(FileAttributes { owner: None, group: None, mode: Some(0o644) });
    };
    let attributes =
        |mode| FileAttributes { owner: Some(user.id), group: Some(user.group), mode: Some(mode) };
    let object =
        progress.harmless(&format!("open `{directory}`"), Object::open(directory.as_bytes()))?;
    if progress
        .harmless(&format!("look at `{directory}`"), object.observe(Detail::empty()))?
        .is_none()
    {
        let result = object.make_directory(attributes(0o700));
        if result == Err(HostError::NotFound) {
            let error = Diagnostic::at("user", "the user has no home directory");
            return Err(unchanged(
                error.hint("declare the user with `home` and `manage_home = true`"),
            ));
        }
        progress.whole(&format!("create `{directory}`"), result)?;
    }
    Ok(attributes(0o600))
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};
    use serde_json::json;

    use super::*;

    const ALICE: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGFsaWNlLWFsaWNlLWFsaWNlLWFsaWNlLWFsaWNlLWFs alice@laptop";

    fn keys(keys: &[&str]) -> Declaration {
        Declaration::new().set("user", "alice").set("keys", json!(keys))
    }

    fn edit(declaration: &Declaration, text: &str) -> String {
        let desired = testing::compile::<SshKey>(declaration, testing::any_digest).unwrap();
        desired.edit(&desired.path, text)
    }

    #[test]
    fn definition_functions_agree() {
        testing::check_description::<SshKey>();
        let others = [
            keys(&[ALICE]).set("ensure", "absent"),
            keys(&[ALICE]).set("path", "/etc/ssh/keys/alice"),
        ];
        for declaration in [keys(&[ALICE]), keys(&[]).set("exclusive", true)].iter().chain(&others)
        {
            testing::agree::<SshKey>(declaration);
        }
        for invalid in
            [keys(&[]), keys(&["x"]), keys(&[ALICE]).set("exclusive", true).set("ensure", "absent")]
        {
            assert!(testing::compile::<SshKey>(&invalid, testing::any_digest).is_err());
        }
    }

    #[test]
    fn keys_are_compared_by_data() {
        let before = format!("# team\nssh-rsa AAAAbob bob\nno-pty {ALICE} old\n");
        assert_eq!(
            edit(&keys(&[ALICE]), &before),
            format!("# team\nssh-rsa AAAAbob bob\n{ALICE}\n")
        );
        assert_eq!(
            edit(&keys(&[ALICE]).set("exclusive", true), &before),
            format!("# team\n{ALICE}\n")
        );
        assert_eq!(
            edit(&keys(&[ALICE]).set("ensure", "absent"), &before),
            "# team\nssh-rsa AAAAbob bob\n"
        );
        let hidden = format!("{ALICE}\nrsa-sha2-512 AAAA\u{c}x\nno-pty {ALICE}\n");
        assert_eq!(edit(&keys(&[ALICE]).set("exclusive", true), &hidden), format!("{ALICE}\n"));
        assert_eq!(edit(&keys(&[ALICE]), &hidden), format!("{ALICE}\nrsa-sha2-512 AAAA\u{c}x\n"));
        let authority = format!("no-pty,cert-authority {ALICE}");
        assert_eq!(edit(&keys(&[ALICE]), &authority), format!("{authority}\n{ALICE}\n"));
        assert_eq!(edit(&keys(&[ALICE]), ""), format!("{ALICE}\n"));
    }
}
