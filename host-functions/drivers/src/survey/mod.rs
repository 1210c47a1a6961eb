//! Lists what exists on a node, and tells it from what packages have brought. Each error becomes a gap of the listing.

mod files;
mod packaged;

use std::collections::BTreeSet;
use std::sync::OnceLock;

use container_settings::{Engine, Inspection};
use findings::Listing;
use findings::survey::{
    FileKind, Group, KeyFile, Listener, PERSONAL_IDS, Package, Query, RegularFile, Unit, User,
};
use host_access::{Domain, ObjectGrant};
use host_base::error::HostCallError;
use host_base::tree::Root;
use host_base::tree::resolve::{self, PathTarget};
use rustix::fs::{Dir, Mode, OFlags, ResolveFlags, openat2};
use serde_json::{Value as Json, json};

use self::packaged::PackageRecords;
use crate::accounts::files::all_users;
use crate::accounts::{AccountKind, Accounts, Password};
use crate::engines::api::{EngineApi, items, text};
use crate::packages::tools::NodeTools;
use crate::packages::{PackageManager, PackageState};
use crate::systemd::UnitName;

/// A user must not be able to fill the memory of a module.
const MAX_KEY_FILE_BYTES: u64 = 256 << 10;
const MAX_KEYS: usize = 1_000;

const MAX_ACCOUNT_FILE_BYTES: u64 = 16 << 20;

/// The records of the packages, which all types of a run share.
#[derive(Debug, Default)]
pub struct SurveyCache(OnceLock<Result<PackageRecords, String>>);

/// A node, and the limits of the module that asks.
pub struct Survey<'n> {
    pub tools: NodeTools<'n>,
    pub accounts: &'n Accounts,
    pub manager: Option<PackageManager>,
    pub engines: [EngineApi<'n>; 2],
    pub cache: &'n SurveyCache,
    pub grant: &'n ObjectGrant,
    /// Fails if the policy keeps the module from this path. The flag is true for a directory.
    pub check_path: &'n dyn Fn(&str, bool) -> Result<(), HostCallError>,
    /// Returns true for a file of this program.
    pub is_own_file: &'n dyn Fn(&str) -> bool,
    /// Returns the paths from which sshd may read keys, for the name, the id and the home of a user.
    pub key_files: &'n dyn Fn(&str, u32, &str) -> BTreeSet<String>,
}

/// A missing file is empty.
fn read_text(root: &Root, path: &str, cap: u64) -> Result<String, HostCallError> {
    Ok(String::from_utf8_lossy(&root.read_file(path.as_bytes(), cap)?.unwrap_or_default())
        .into_owned())
}

/// Returns the names in a directory, and none for any other path.
fn names_in(root: &Root, path: &str) -> Result<Vec<String>, HostCallError> {
    let PathTarget::Opened { fd, .. } = resolve::open_directory(root, path.as_bytes())? else {
        return Ok(Vec::new());
    };
    let directory = rustix::fs::openat(fd, ".", OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty());
    let entries: Result<Vec<_>, _> = directory.and_then(Dir::new).and_then(Iterator::collect);
    let entries = entries.map_err(|errno| HostCallError::system(errno, "reading the directory"))?;
    let names = entries.iter().map(|entry| entry.file_name().to_string_lossy().into_owned());
    Ok(names.filter(|name| name != "." && name != "..").collect())
}

fn listing<T: serde::Serialize>(
    subject: &str,
    list: impl FnOnce(&mut Listing<T>) -> Result<(), HostCallError>,
) -> Json {
    let mut found = Listing::default();
    let result = list(&mut found);
    found.or_gap(subject, result);
    json!(found)
}

fn is_selected(wanted: Option<&String>, name: &str) -> bool {
    wanted.is_none_or(|wanted| wanted == name)
}

impl Survey<'_> {
    pub fn answer(&self, query: &Query) -> Json {
        match query {
            Query::Users(name) => listing("users", |found| self.users(name.as_ref(), found)),
            Query::Groups(name) => listing("groups", |found| self.groups(name.as_ref(), found)),
            Query::KeyFiles(user) => listing("SSH keys", |found| self.keys(user.as_ref(), found)),
            Query::Packages(name) => {
                listing("packages", |found| self.packages(name.as_ref(), found))
            }
            Query::Containers(name) => listing("containers", |found| {
                for api in &self.engines {
                    let result = self.containers(api, name.as_ref(), found);
                    found.or_gap("containers", result);
                }
                Ok(())
            }),
            Query::Listeners => listing("ports", |found| self.listeners(found)),
            Query::Unit(name) => listing("units", |found| self.unit(name, found)),
            Query::File(path) => {
                listing(path, |found| self.file(path).map(|file| found.items.extend(file)))
            }
            Query::ChangedFiles(directories) => {
                listing("files", |found| self.changed_files(directories, found))
            }
        }
    }

    fn root(&self) -> &Root {
        self.tools.root
    }

    fn manager(&self) -> Result<PackageManager, HostCallError> {
        self.manager.ok_or_else(|| {
            HostCallError::Unsupported("the node has no supported package manager".into())
        })
    }

    fn records(&self) -> Result<&PackageRecords, HostCallError> {
        let read = || PackageRecords::read(self.manager()?, &self.tools);
        let records = self.cache.0.get_or_init(|| read().map_err(|error| error.to_string()));
        records.as_ref().map_err(|error| HostCallError::Other(error.clone()))
    }

    fn is_allowed<T>(&self, domain: Domain, name: &str, found: &mut Listing<T>) -> bool {
        let denied = self.grant.denies(domain, name);
        found.gaps.extend(denied.map(|pattern| {
            format!("{} `{}`: the policy denies it", domain.as_str(), pattern.as_str())
        }));
        denied.is_none()
    }

    fn name_or_id(&self, kind: AccountKind, id: u32) -> Result<Json, HostCallError> {
        Ok(self.accounts.name(self.root(), kind, id)?.map_or(json!(id), Json::from))
    }

    fn is_added_by_package(&self, id: u32, accounts: &[&str]) -> bool {
        id != 0
            && !PERSONAL_IDS.contains(&id)
            && self.records().is_ok_and(|records| records.adds(accounts))
    }

    fn users(
        &self,
        wanted: Option<&String>,
        found: &mut Listing<User>,
    ) -> Result<(), HostCallError> {
        let master =
            read_text(self.root(), "/usr/share/base-passwd/passwd.master", MAX_ACCOUNT_FILE_BYTES)?;
        for (name, ..) in all_users(self.root())? {
            if !is_selected(wanted, &name) || !self.is_allowed(Domain::User, &name, found) {
                continue;
            }
            let Some(mut user) = crate::accounts::files::user(self.root(), &name)? else {
                continue;
            };
            let login =
                found.or_gap("passwords", self.accounts.login(self.root(), &name)).flatten();
            let password = login.as_ref().filter(|login| !login.locked).map(|login| login.password);
            let is_packaged =
                match master.lines().find_map(|line| line.strip_prefix(&format!("{name}:*:"))) {
                    Some(rest) => {
                        rest.starts_with(&format!("{}:{}:", user.id, user.group))
                            && rest.ends_with(&format!(":{}", user.shell))
                    }
                    None => self.is_added_by_package(user.id, &[&name]),
                };
            user.groups.retain(|group| !self.is_added_by_package(user.id, &[&name, group]));
            found.items.push(User {
                has_home: self
                    .file(&user.home)
                    .is_ok_and(|home| home.is_some_and(|home| home.owner == name)),
                id: user.id,
                group: user.group_name.map_or(json!(user.group), Json::from),
                groups: user.groups,
                comment: user.comment,
                home: user.home,
                shell: user.shell,
                expires: login.and_then(|login| login.expires),
                has_password: password == Some(Password::Hash),
                needs_no_password: password == Some(Password::Empty),
                is_packaged,
                name,
            });
        }
        let switch = read_text(self.root(), "/etc/nsswitch.conf", MAX_ACCOUNT_FILE_BYTES)?;
        let sources = switch
            .lines()
            .filter_map(|line| line.strip_prefix("passwd:")?.split('#').next())
            .flat_map(str::split_whitespace);
        for source in sources.filter(|source| {
            !["files", "compat", "systemd"].contains(source) && !source.starts_with('[')
        }) {
            found.gaps.push(format!(
                "users from `{source}`, and their keys: only local accounts are listed"
            ));
        }
        Ok(())
    }

    fn groups(
        &self,
        wanted: Option<&String>,
        found: &mut Listing<Group>,
    ) -> Result<(), HostCallError> {
        let read = |path| read_text(self.root(), path, MAX_ACCOUNT_FILE_BYTES);
        let master = read("/usr/share/base-passwd/group.master")?;
        let users = all_users(self.root())?;
        for line in read("/etc/group")?.lines() {
            let [name, _, id, ..] = line.split(':').collect::<Vec<_>>()[..] else { continue };
            let Ok(id) = id.parse() else { continue };
            let is_explained = || {
                master.lines().any(|line| line.split(':').next() == Some(name))
                    || users.iter().any(|(user, ..)| user == name)
                    || self.is_added_by_package(id, &[name])
            };
            if wanted.map_or_else(|| !is_explained(), |wanted| wanted == name)
                && self.is_allowed(Domain::Group, name, found)
            {
                found.items.push(Group { name: name.into(), id });
            }
        }
        Ok(())
    }

    fn keys(
        &self,
        wanted: Option<&String>,
        found: &mut Listing<KeyFile>,
    ) -> Result<(), HostCallError> {
        for (user, user_id, home) in all_users(self.root())? {
            if !is_selected(wanted, &user) || !self.is_allowed(Domain::User, &user, found) {
                continue;
            }
            for path in (self.key_files)(&user, user_id, &home) {
                // sshd follows each link, and reads a file of any size. With the time, an accepted gap hides no later key.
                let opened = openat2(
                    self.root().fd(),
                    &path,
                    OFlags::PATH | OFlags::CLOEXEC,
                    Mode::empty(),
                    ResolveFlags::IN_ROOT,
                );
                let time = opened.and_then(rustix::fs::fstat).ok().and_then(|stat| {
                    jiff::Timestamp::new(stat.st_ctime, stat.st_ctime_nsec as _).ok()
                });
                let place = time.map_or(path.clone(), |time| format!("{path}, changed at {time}"));
                if let Some(Some((file, lines))) = found.or_gap(&place, self.key_file(&path)) {
                    found.items.push(KeyFile {
                        user: user.clone(),
                        user_id,
                        home: home.clone(),
                        file: RegularFile { path, ..file },
                        lines,
                    });
                }
            }
        }
        Ok(())
    }

    fn key_file(&self, path: &str) -> Result<Option<(RegularFile, Vec<String>)>, HostCallError> {
        let PathTarget::Opened { path, .. } =
            resolve::open(self.root(), path.as_bytes(), OFlags::PATH)?
        else {
            return Ok(None);
        };
        let Some(FileKind::Regular(file)) =
            self.file(&String::from_utf8_lossy(&path))?.map(|file| file.kind)
        else {
            return Ok(None);
        };
        let text = read_text(self.root(), &file.path, MAX_KEY_FILE_BYTES)?;
        // Each key has a type and its data. A line of a private key is one word.
        let lines = text
            .lines()
            .map(str::trim)
            .filter(|line| !line.starts_with('#') && line.contains([' ', '\t']));
        if lines.clone().count() > MAX_KEYS {
            return Err(HostCallError::TooLarge(format!("the file has more than {MAX_KEYS} keys")));
        }
        Ok(Some((file, lines.map(str::to_owned).collect())))
    }

    fn packages(
        &self,
        wanted: Option<&String>,
        found: &mut Listing<Package>,
    ) -> Result<(), HostCallError> {
        for package in self.manager()?.driver().read(&self.tools)?.into_packages() {
            let is_chosen = package.held
                || !(package.automatic || self.records()?.base.contains(&package.name));
            if package.state == PackageState::Installed
                && wanted.map_or(is_chosen, |wanted| *wanted == package.name)
                && self.is_allowed(Domain::Package, &package.name, found)
            {
                found.items.push(Package { name: package.name, is_held: package.held });
            }
        }
        Ok(())
    }

    fn containers(
        &self,
        api: &EngineApi<'_>,
        wanted: Option<&String>,
        found: &mut Listing<(Engine, String, Inspection)>,
    ) -> Result<(), HostCallError> {
        if api.running_containers()?.is_null() {
            if self.root().path_exists(format!("/usr/bin/{}", api.engine.name()).as_bytes())? {
                found.gaps.push(format!("containers: `{}` does not run", api.engine.unit()));
            }
            return Ok(());
        }
        for listed in items(&api.send("GET", "/containers/json?all=true", &Json::Null)?) {
            let Some(reported) = api.describe("containers", text(&listed["Id"]))? else { continue };
            let name = text(&reported["Name"]).trim_start_matches('/');
            if !self.grant.grants(Domain::Container, host_access::objects::USE, name) {
                found.gaps.push("containers: the policy grants only some".into());
            } else if is_selected(wanted, name) && self.is_allowed(Domain::Container, name, found) {
                found.items.push((api.engine, name.into(), api.inspection(&reported, None)?));
            }
        }
        Ok(())
    }

    fn listeners(&self, found: &mut Listing<Listener>) -> Result<(), HostCallError> {
        if !self.root().is_system() {
            return Ok(());
        }
        found.items =
            crate::sockets::listeners().map_err(|error| HostCallError::Other(error.to_string()))?;
        for listener in &mut found.items {
            let unit = listener.unit.as_deref().unwrap_or_default();
            let file = unit
                .split_once('@')
                .map_or(unit.to_owned(), |(template, _)| format!("{template}@.service"));
            listener.is_packaged_unit =
                self.records()?.paths.contains_key(&format!("/usr/lib/systemd/system/{file}"));
        }
        Ok(())
    }

    fn unit(&self, name: &str, found: &mut Listing<Unit>) -> Result<(), HostCallError> {
        let Ok(parsed) =
            UnitName::parse(name).or_else(|_| UnitName::parse(&format!("{name}.service")))
        else {
            return Ok(());
        };
        if name.contains("@.") {
            return Ok(());
        }
        let unit = self
            .tools
            .systemd
            .unit(&parsed, self.tools.deadline)
            .map_err(|error| HostCallError::Other(error.to_string()))?;
        if unit.load_state != "not-found" && self.is_allowed(Domain::Unit, &unit.id, found) {
            found.items.push(Unit {
                name: unit.id,
                is_active: unit.active_state == "active",
                file_state: unit.file_state.unwrap_or_default(),
            });
        }
        Ok(())
    }
}
