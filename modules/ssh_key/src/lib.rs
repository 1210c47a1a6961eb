//! Resource type `ssh_key`: keys with which a user can log in over SSH, in `authorized_keys`.

mod keys;

use runtime_sdk::files::{Attributes as FileAttributes, Detail, Object};
use runtime_sdk::node::unchanged;
use runtime_sdk::path::AbsolutePath;
use runtime_sdk::text_file::Lines;
use runtime_sdk::{
    AccountName, Action, Capability, Catalog, Compiled, Definition, DefinitionResult, Diagnostic, Edge, Effect, Footprint,
    HostCall as _, HostError, NodeResult, Parameters, Presence, Progress, ResourceId, Semantics, TestedState, TextFile,
    TextFileType, accounts,
};
use serde::{Deserialize, Serialize};

use keys::Key;

pub struct SshKey;

runtime_sdk::export_resource_type!(SshKey);

/// Attributes of a declaration. Each is read only on demand.
#[derive(runtime_sdk::Attributes)]
pub struct Attributes {
    /// Name of the user who can log in.
    #[attribute(identity, exported)]
    pub user: AccountName,
    /// Public keys, each as in its `.pub` file. Options may precede a key. A key that you drop from the
    /// list is removed with `exclusive`. It is also removed with `removed = "delete"`, if this resource has
    /// added it. Otherwise it still logs in, and the plan says so.
    #[attribute(identity)]
    pub keys: Vec<Key>,
    /// If true, all other keys of the user are removed.
    #[attribute(identity, destructive, default = false)]
    pub exclusive: bool,
    /// `absent` removes the keys.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
    /// Path of the file. The default is `.ssh/authorized_keys` in `/home/USER`, or in `/root`.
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
        let (user, path) = (Attributes::user(parameters)?, Attributes::path(parameters)?);
        let in_home = path.is_none();
        let path = path.map_or_else(|| usual_path(&user), |path| path.0);
        let (keys, exclusive) = (Attributes::keys(parameters)?, Attributes::exclusive(parameters)?);
        Ok(Self { user, keys, exclusive, ensure: Attributes::ensure(parameters)?, path, in_home })
    }

    fn check(&self) -> Result<(), Diagnostic> {
        if !self.user.is_valid() {
            return Err(AccountName::refusal("user"));
        }
        if self.in_home && self.path != usual_path(&self.user) {
            return Err(Diagnostic::at("path", "`path` is not that of the user"));
        }
        self.keys.iter().try_for_each(Key::check)?;
        if self.keys.is_empty() && !self.exclusive {
            return Err(Diagnostic::at("keys", "`keys` is empty").hint("`exclusive = true` removes all keys of the user"));
        }
        if self.exclusive && self.ensure == Presence::Absent {
            return Err(Diagnostic::at("exclusive", "`exclusive` has no effect with `ensure = \"absent\"`"));
        }
        Ok(())
    }

    /// Returns the names of the parts of the file that the resource manages.
    fn parts(&self) -> Vec<String> {
        match self.exclusive {
            true => vec!["*".to_owned()],
            false => self.keys.iter().map(|key| format!("key {}", key.data())).collect(),
        }
    }

    fn directory(&self) -> Option<&str> {
        self.path.rsplit_once('/').map(|(directory, _)| directory).filter(|_| self.in_home)
    }

    /// Adds the directory of the file, which several resources may have to create.
    fn with_directory(&self, footprint: Footprint) -> Footprint {
        let Some(directory) = self.directory() else { return footprint };
        self.parts().iter().fold(footprint, |footprint, part| footprint.effect(Effect::edit_path(directory, part)))
    }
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
        let desired = Desired::new(parameters)?;
        Ok(desired.with_directory(TextFile::footprint(&desired.path, None, desired.parts())))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        let desired = Desired::new(parameters)?;
        desired.check()?;
        Ok(Compiled::new(desired))
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        desired.check()?;
        let semantics = Self::file(desired).semantics(desired.parts())?;
        let Footprint { claims, effects, affected_paths } = desired.with_directory(semantics.footprint());
        let semantics = if desired.in_home && desired.user.0 != "root" { semantics.capability("files.chown") } else { semantics };
        Ok(Semantics { claims, effects, affected_paths, ..semantics }.capability("accounts.read"))
    }

    fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
        let Desired { user, keys, exclusive, ensure, path, in_home } = desired;
        let path = (!in_home).then_some(path);
        TestedState::new(&serde_json::json!({
            "user": user, "keys": keys, "exclusive": exclusive, "ensure": ensure, "path": path,
        }))
    }

    /// The user is created first.
    fn relationships(id: &ResourceId, desired: Option<&Desired>, catalog: &Catalog) -> DefinitionResult<Vec<Edge>> {
        let mut edges = TextFile::edges(id, catalog);
        let Some(desired) = desired else { return Ok(edges) };
        let creates = |effect: &Effect| effect.domain == "user" && effect.key == desired.user.0.as_bytes();
        let users = catalog.of_type("user").into_iter().filter(|peer| peer.effects.iter().any(creates));
        edges.extend(users.map(|peer| Edge::after(id, &peer.id, "a user is applied before its keys")));
        edges.dedup_by(|a, b| a.prerequisite == b.prerequisite && a.dependent == b.dependent);
        Ok(edges)
    }
}

impl TextFileType for SshKey {
    const ATTRIBUTE: &'static str = "keys";

    fn file(desired: &Desired) -> TextFile<'_> {
        TextFile { path: &desired.path, create: true, validate: None }
    }

    fn edit(desired: &Desired, text: &str) -> Result<String, Diagnostic> {
        let mut lines = Lines::of(text);
        let mut missing: Vec<&Key> = desired.keys.iter().filter(|_| desired.ensure == Presence::Present).collect();
        // sshd takes any line that matches, so each key stays once: in its declared form, at its first place.
        lines.list.retain_mut(|line| match missing.iter().position(|key| key.is_in(line)) {
            Some(index) => {
                line.clone_from(&missing.remove(index).0);
                true
            }
            None if desired.exclusive => keys::is_comment(line),
            None => !desired.keys.iter().any(|key| key.is_in(line)),
        });
        lines.list.extend(missing.into_iter().map(|key| key.0.clone()));
        Ok(lines.text(text))
    }

    fn action(desired: &Desired, text: &str) -> Action {
        match desired.ensure {
            Presence::Absent => Action::Delete,
            Presence::Present if desired.keys.iter().any(|key| text.lines().any(|line| key.is_in(line))) => Action::Update,
            Presence::Present => Action::Create,
        }
    }

    fn check_node(desired: &Desired) -> NodeResult<()> {
        let user = accounts::read_user(&desired.user.0).before_change("look up the user")?;
        let Some(user) = user.filter(|user| desired.in_home && user.home != home(&desired.user)) else { return Ok(()) };
        let hint = format!("set `path` to `{}/.ssh/authorized_keys`", user.home);
        Err(unchanged(Diagnostic::at("path", "the user has another home directory").hint(hint)))
    }

    fn prepare(desired: &Desired, progress: &mut Progress) -> NodeResult<FileAttributes> {
        let user = accounts::read_user(&desired.user.0).before_change("look up the user")?;
        let missing = || Diagnostic::at("user", "the user does not exist on this node").hint("declare the user in the manifest");
        let user = user.ok_or_else(|| unchanged(missing()))?;
        let Some(directory) = desired.directory() else {
            return Ok(FileAttributes { owner: None, group: None, mode: Some(0o644) });
        };
        let attributes = |mode| FileAttributes { owner: Some(user.id), group: Some(user.group), mode: Some(mode) };
        let object = progress.harmless(&format!("open `{directory}`"), Object::open(directory.as_bytes()))?;
        if progress.harmless(&format!("look at `{directory}`"), object.observe(Detail::empty()))?.is_none() {
            let made = object.make_directory(attributes(0o700));
            if made == Err(HostError::NotFound) {
                let error = Diagnostic::at("user", "the user has no home directory");
                return Err(unchanged(error.hint("declare the user with `home` and `manage_home = true`")));
            }
            progress.whole(&format!("create `{directory}`"), made)?;
        }
        Ok(attributes(0o600))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use runtime_sdk::testing::{self, Declaration};
    use serde_json::json;

    const ALICE: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGFsaWNlLWFsaWNlLWFsaWNlLWFsaWNlLWFsaWNlLWFs alice@laptop";

    fn keys(keys: &[&str]) -> Declaration {
        Declaration::new().set("user", "alice").set("keys", json!(keys))
    }

    fn edit(declaration: &Declaration, text: &str) -> String {
        let desired = testing::compile::<SshKey>(declaration, testing::any_digest).unwrap();
        SshKey::edit(&desired, text).unwrap()
    }

    #[test]
    fn definition_functions_agree() {
        testing::check_description::<SshKey>();
        let others = [keys(&[ALICE]).set("ensure", "absent"), keys(&[ALICE]).set("path", "/etc/ssh/keys/alice")];
        for declaration in [keys(&[ALICE]), keys(&[]).set("exclusive", true)].iter().chain(&others) {
            testing::agree::<SshKey>(declaration);
        }
        for invalid in [keys(&[]), keys(&["x"]), keys(&[ALICE]).set("exclusive", true).set("ensure", "absent")] {
            assert!(testing::compile::<SshKey>(&invalid, testing::any_digest).is_err());
        }
    }

    #[test]
    fn keys_are_compared_by_data() {
        let before = format!("# team\nssh-rsa AAAAbob bob\nno-pty {ALICE} old\n");
        assert_eq!(edit(&keys(&[ALICE]), &before), format!("# team\nssh-rsa AAAAbob bob\n{ALICE}\n"));
        assert_eq!(edit(&keys(&[ALICE]).set("exclusive", true), &before), format!("# team\n{ALICE}\n"));
        assert_eq!(edit(&keys(&[ALICE]).set("ensure", "absent"), &before), "# team\nssh-rsa AAAAbob bob\n");
        let hidden = format!("{ALICE}\nrsa-sha2-512 AAAA\u{c}x\nno-pty {ALICE}\n");
        assert_eq!(edit(&keys(&[ALICE]).set("exclusive", true), &hidden), format!("{ALICE}\n"));
        assert_eq!(edit(&keys(&[ALICE]), &hidden), format!("{ALICE}\nrsa-sha2-512 AAAA\u{c}x\n"));
        assert_eq!(edit(&keys(&[ALICE]), ""), format!("{ALICE}\n"));
    }
}
