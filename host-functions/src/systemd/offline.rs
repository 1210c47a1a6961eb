//! Units in an image, where no systemd runs. It may not even be installed, so this reads and links their files itself.

use std::collections::BTreeMap;

use host_base::error::HostCallError;
use host_base::tree::resolve::{PathTarget, open_directory};
use host_drivers::systemd::definitions::{
    InstallSection, MAX_UNIT_FILE_BYTES, UNIT_DIRECTORIES, template,
};
use host_drivers::systemd::{FileChange, Unit, UnitName};
use rustix::fs::{AtFlags, Mode};
use rustix::io::Errno;

use crate::shared::context::HostContext;
use crate::undo::Extent;

const LINK_DIRECTORY: &str = "/etc/systemd/system";
const MASK: &str = "/dev/null";

impl HostContext {
    /// Returns the target of a link, an empty text for another object, or `None` if nothing is at `path`.
    fn link_target(&self, path: &str) -> Result<Option<String>, HostCallError> {
        let (directory, name) = path.rsplit_once('/').unwrap_or_default();
        let PathTarget::Opened { fd, .. } =
            open_directory(self.node().root(), directory.as_bytes())?
        else {
            return Ok(None);
        };
        match rustix::fs::readlinkat(fd, name, Vec::new()) {
            Ok(target) => Ok(Some(target.to_string_lossy().into_owned())),
            Err(Errno::NOENT) => Ok(None),
            Err(_) => Ok(Some(String::new())),
        }
    }

    /// Returns the path of a unit's file, and its `[Install]` section.
    fn unit_file(&self, name: &str) -> Result<Option<(String, InstallSection)>, HostCallError> {
        for file in [Some(name.to_owned()), template(name)].into_iter().flatten() {
            for path in UNIT_DIRECTORIES.map(|directory| format!("/{directory}/{file}")) {
                let target = self.link_target(&path)?.filter(|target| target != MASK);
                let Some(target) = target else { continue };
                if let Some(text) =
                    self.node().root().read_file(path.as_bytes(), MAX_UNIT_FILE_BYTES)?
                {
                    let mut install = InstallSection::default();
                    install.add(&String::from_utf8_lossy(&text));
                    return Ok(Some((
                        if target.starts_with('/') { target } else { path },
                        install,
                    )));
                }
            }
        }
        Ok(None)
    }

    /// Returns the links that enable a unit, each with its target.
    fn enabling_links(
        &self,
        name: &str,
        follows_also: bool,
    ) -> Result<BTreeMap<String, String>, HostCallError> {
        let Some((path, install)) = self.unit_file(name)? else { return Ok(BTreeMap::new()) };
        // An alias leads to the unit whose name the links have.
        let file = path.rsplit('/').next().unwrap_or(name);
        let name = if file.contains("@.") { name } else { file };
        let is_unit = |name: &&String| UnitName::parse(name).is_ok();
        let wants =
            install.wanted_by.iter().filter(is_unit).map(|target| format!("{target}.wants/{name}"));
        let requires = install
            .required_by
            .iter()
            .filter(is_unit)
            .map(|target| format!("{target}.requires/{name}"));
        let places = wants.chain(requires).chain(install.aliases.iter().filter(is_unit).cloned());
        let mut links: BTreeMap<_, _> =
            places.map(|place| (format!("{LINK_DIRECTORY}/{place}"), path.clone())).collect();
        if follows_also {
            for other in install.also.iter() {
                links.extend(self.enabling_links(other.as_str(), false)?);
            }
        }
        Ok(links)
    }

    pub(super) fn offline_unit(&self, name: &UnitName) -> Result<Unit, HostCallError> {
        let is_masked = self
            .link_target(&format!("{LINK_DIRECTORY}/{name}"))?
            .is_some_and(|target| target == MASK);
        let file = self.unit_file(name.as_str())?;
        let links = self.enabling_links(name.as_str(), true)?;
        let present = links
            .keys()
            .map(|link| Ok(self.link_target(link)?.is_some()))
            .collect::<Result<Vec<_>, HostCallError>>()?;
        let (load_state, file_state) = match &file {
            _ if is_masked => ("masked", Some("masked")),
            None => ("not-found", None),
            Some(_) if links.is_empty() => ("loaded", Some("static")),
            Some(_) => {
                ("loaded", Some(if present.contains(&true) { "enabled" } else { "disabled" }))
            }
        };
        Ok(Unit {
            id: name.to_string(),
            names: vec![name.to_string()],
            load_state: load_state.to_owned(),
            active_state: "inactive".to_owned(),
            sub_state: "dead".to_owned(),
            file_state: file_state.map(str::to_owned),
            is_fully_enabled: (file_state == Some("enabled") && present.contains(&false))
                .then_some(false),
            // Only a running systemd knows which other units want it.
            is_started_by_others: true,
            fragment_path: file.map(|(path, _)| path),
            ..Unit::default()
        })
    }

    /// Returns true if a link has changed.
    pub(super) fn change_offline(
        &mut self,
        change: FileChange,
        name: &UnitName,
    ) -> Result<bool, HostCallError> {
        let links = match change {
            FileChange::Enable | FileChange::Disable => self.enabling_links(name.as_str(), true)?,
            FileChange::Mask | FileChange::Unmask => {
                BTreeMap::from([(format!("{LINK_DIRECTORY}/{name}"), MASK.to_owned())])
            }
        };
        let mut has_changed = false;
        for (link, target) in links {
            let found = self.link_target(&link)?;
            let adds = matches!(change, FileChange::Enable | FileChange::Mask);
            match found.as_deref() {
                Some(found) if change == FileChange::Mask && found != MASK => {
                    return Err(HostCallError::AlreadyExists);
                }
                Some(found)
                    if adds
                        || found.is_empty()
                        || (change == FileChange::Unmask) != (found == MASK) =>
                {
                    continue;
                }
                None if !adds => continue,
                _ => self.set_link(&link, adds.then_some(&target))?,
            }
            has_changed = true;
        }
        Ok(has_changed)
    }

    /// Makes a link with its directories, or removes it.
    fn set_link(&mut self, link: &str, target: Option<&String>) -> Result<(), HostCallError> {
        for end in link.match_indices('/').map(|(index, _)| index).skip(1).chain([link.len()]) {
            let path = &link[..end];
            let is_link = end == link.len();
            let (directory, name) = path.rsplit_once('/').unwrap_or_default();
            if !is_link
                && matches!(
                    open_directory(self.node().root(), path.as_bytes())?,
                    PathTarget::Opened { .. }
                )
            {
                continue;
            }
            let directory = if directory.is_empty() { "/" } else { directory };
            let PathTarget::Opened { fd, .. } =
                open_directory(self.node().root(), directory.as_bytes())?
            else {
                return Err(HostCallError::NotFound);
            };
            self.record_path(path.as_bytes(), Extent::Whole)?;
            self.mark_change();
            let changed = match target {
                _ if !is_link => rustix::fs::mkdirat(&fd, name, Mode::from_raw_mode(0o755))
                    .or_else(|errno| if errno == Errno::EXIST { Ok(()) } else { Err(errno) }),
                Some(target) => rustix::fs::symlinkat(target.as_str(), &fd, name),
                None => rustix::fs::unlinkat(&fd, name, AtFlags::empty()),
            };
            changed.map_err(|errno| HostCallError::system(errno, &format!("changing `{path}`")))?;
        }
        Ok(())
    }
}
