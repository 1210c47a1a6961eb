//! Reads the inventory, and the files in `group_vars` and `host_vars` beside it.
#![allow(
    clippy::disallowed_methods,
    reason = "reads the user's files, and runs `ansible-inventory`"
)]

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};

use runtime_language::diagnostic::Diagnostic;
use runtime_language::value::Marks;
use runtime_model::error::ErrorKind;
use zeroize::Zeroizing;

use crate::encrypted::Decryption;
use crate::encrypted::{self, DecryptionKeys, spawn_error_message};
use crate::error::{ControllerError, manifest_error};
use crate::input_files::{manifest_directory, read_text};
use crate::manifest::{self, Host, Inventory, VariableLayer};
use crate::project::Project;

/// Name of the inventory.
pub(crate) const HOSTS_FILE: &str = "hosts.hcl";

/// Start of a value of `--hosts` that is a command.
const COMMAND_PREFIX: &str = "command:";

/// Extensions of files of variables. As in Ansible, a file without one is YAML.
const EXTENSIONS: [&str; 4] = ["yaml", "yml", "json", "hcl"];

/// Place of the hosts and their variables.
#[derive(Debug, Clone)]
pub struct HostsFile {
    path: PathBuf,
    /// True if the user has named the file, so that it must exist.
    is_explicit: bool,
    manifest_directory: Option<PathBuf>,
}

impl HostsFile {
    /// Returns `explicit`, or else `hosts.hcl` beside the manifest. The working directory counts without a manifest, or
    /// if its project contains the manifest.
    pub fn find(explicit: Option<&Path>, manifest: Option<&Path>) -> Self {
        let beside = manifest.map(|path| manifest_directory(path).join(HOSTS_FILE));
        let beside = beside.map(|path| path.strip_prefix(".").map_or(path.clone(), Path::to_owned));
        let is_elsewhere = |path: &Path| {
            Project::around(Path::new(".")).confine(&manifest_directory(path)).is_err()
        };
        let usual = beside
            .filter(|path| path.exists() || !Path::new(HOSTS_FILE).exists() || is_elsewhere(path));
        let path = explicit.map(Path::to_owned).or(usual).unwrap_or_else(|| HOSTS_FILE.into());
        Self {
            path,
            is_explicit: explicit.is_some(),
            manifest_directory: manifest.map(manifest_directory),
        }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn existing_path(&self) -> Option<PathBuf> {
        self.path.exists().then(|| self.path.clone())
    }

    pub fn is_of_ansible(&self) -> bool {
        !self.is_hcl() && !self.is_json()
    }

    fn is_hcl(&self) -> bool {
        self.command().is_none()
            && self.path.extension().is_some_and(|extension| extension == "hcl")
    }

    /// Returns true for a file `*.json`, a command, or a pipe.
    fn is_json(&self) -> bool {
        self.is_stream() || self.path.extension().is_some_and(|extension| extension == "json")
    }

    /// Only `--hosts` can name a command, so no file of a repository makes an editor or an agent run one.
    fn command(&self) -> Option<&str> {
        if self.is_explicit { self.path.to_str()?.strip_prefix(COMMAND_PREFIX) } else { None }
    }

    /// Returns true if the hosts come from a command or a pipe.
    pub fn is_stream(&self) -> bool {
        self.command().is_some()
            || (self.is_explicit
                && self
                    .path
                    .metadata()
                    .is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir()))
    }

    /// Returns the project with the inventory and its variables. A pipe lies in none, so its variables are beside the manifest.
    fn project(&self) -> Project {
        let of_manifest = self.manifest_directory.as_deref().map(Project::around);
        let directory = self.beside("");
        let project = of_manifest
            .filter(|project| project.confine(&directory).is_ok())
            .unwrap_or_else(|| Project::around(&directory));
        if self.is_explicit { project.trusting_owner_of(&self.path) } else { project }
    }

    /// Returns the path of a directory of variables.
    fn beside(&self, name: &str) -> PathBuf {
        if self.is_stream() {
            self.manifest_directory.clone().unwrap_or_default().join(name)
        } else {
            self.path.with_file_name(name)
        }
    }

    /// Returns the JSON. A command runs once for all steps of this program, and a pipe can be read only once.
    fn json_text(&self) -> Result<String, ControllerError> {
        static STREAMS: Mutex<BTreeMap<PathBuf, String>> = Mutex::new(BTreeMap::new());
        if !self.is_stream() {
            return read_text(&self.path);
        }
        let mut streams = STREAMS.lock().unwrap_or_else(PoisonError::into_inner);
        if !streams.contains_key(&self.path) {
            let text =
                self.command().map_or_else(|| std::fs::read_to_string(&self.path), output_of);
            let failed = |error: io::Error| invalid_json(&self.path, error.to_string());
            streams.insert(self.path.clone(), text.map_err(failed)?);
        }
        Ok(streams[&self.path].clone())
    }

    /// Returns all files that [`Self::read`] may read. `None` if they are not known.
    pub(crate) fn inputs(&self) -> Option<Vec<PathBuf>> {
        if self.is_of_ansible() || self.is_stream() {
            return None;
        }
        let variables = self.variable_files().ok()?;
        let own = Some(self.path.clone()).filter(|path| path.symlink_metadata().is_ok());
        Some(own.into_iter().chain(variables.into_iter().map(|(_, path)| path)).collect())
    }

    /// Reads the hosts, without their encrypted variables.
    pub fn read(&self) -> Result<Inventory, ControllerError> {
        self.read_decrypted(&[], &DecryptionKeys::default())
    }

    /// Reads the hosts. Decrypts only the files that hold for a host in `decrypt_for`, so that nobody
    /// needs the keys of other hosts.
    pub fn read_decrypted(
        &self,
        decrypt_for: &[Host],
        keys: &DecryptionKeys,
    ) -> Result<Inventory, ControllerError> {
        let failed = |reason| invalid_json(&self.path, reason);
        let project = self.project();
        project.check_named(&self.path)?;
        let listed = if self.is_json() {
            manifest::hosts_of_json(&self.json_text()?).map_err(failed)?
        } else {
            self.is_hcl().then(Vec::new)
        };
        let Some(listed) = listed else {
            return Ok(self.read_with_ansible()?.into());
        };
        let text = match (self.is_json(), self.is_explicit) {
            (true, _) => Ok(String::new()),
            (false, true) => read_text(&self.path),
            (false, false) => project.found_text(&self.path),
        };
        let text = match text {
            Err(ControllerError::Input { source, .. })
                if !self.is_explicit && source.kind() == io::ErrorKind::NotFound =>
            {
                String::new()
            }
            text => text?,
        };
        let mut files = Vec::new();
        for (layer, path) in self.variable_files()? {
            let is_needed = decrypt_for.iter().any(|host| host.is_in(&layer));
            let keys = if is_needed {
                keys
            } else {
                &DecryptionKeys { decryption: Decryption::Never, ..DecryptionKeys::default() }
            };
            let file =
                encrypted::read_variable_file(&path, project.read_found(&path)?, "yaml", keys)?;
            files.push((layer, file));
        }
        manifest::read_inventory(&self.path.to_string_lossy(), text, listed, &files)
            .map_err(ControllerError::Manifest)
    }

    fn read_with_ansible(&self) -> Result<Vec<Host>, ControllerError> {
        let failed = |reason: String| {
            ControllerError::from(
                ErrorKind::BadData
                    .error(format!(
                        "cannot read `{}` with `ansible-inventory`: {reason}",
                        self.path.display()
                    ))
                    .hint("name a file that ends in `.hcl` or `.json`, or an inventory of Ansible"),
            )
        };
        if Project::is_untrusted() {
            return Err(failed("Ansible can run scripts of the checkout, so `--untrusted` needs `hosts.hcl`, or a list of hosts in JSON".to_owned()));
        }
        let list = Command::new("ansible-inventory")
            .args(["--list", "--inventory"])
            .arg(&self.path)
            // The default is the working directory.
            .args(
                self.manifest_directory
                    .iter()
                    .flat_map(|directory| ["--playbook-dir".as_ref(), directory.as_os_str()]),
            )
            .env("ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED", "true")
            .output();
        let list = list.map_err(|error| failed(spawn_error_message(&error)))?;
        let hosts = if list.status.success() {
            manifest::hosts_of_inventory(&list.stdout).ok()
        } else {
            None
        };
        let mut hosts =
            hosts.ok_or_else(|| failed(String::from_utf8_lossy(&list.stderr).trim().to_owned()))?;
        // Ansible decrypts its vault, and does not say which values are from there.
        let (vaults, plain_files): (BTreeMap<_, _>, _) = self
            .files_of(&hosts)
            .into_iter()
            .partition(|(_, text)| text.starts_with(crate::vault::HEADER));
        let secret_names = names_in_vaults(&vaults.into_keys().collect()).map_err(failed)?;
        for (path, text) in &plain_files {
            note_plain_values(&mut hosts, path, text);
        }
        for (name, value) in hosts.iter_mut().flat_map(|host| &mut host.variables) {
            if secret_names.contains(name) {
                *value = value.clone().marked(&Marks::sensitive());
            }
        }
        Ok(hosts)
    }

    /// Returns the text of each file that Ansible reads for `hosts`. The vaults of other hosts may have other passwords.
    fn files_of(&self, hosts: &[Host]) -> BTreeMap<PathBuf, String> {
        const DIRECTORIES: [&str; 2] = ["group_vars", "host_vars"];
        let names = hosts.iter().flat_map(|host| host.labels.iter().chain([&host.name]));
        let names: BTreeSet<_> = names.map(String::as_str).collect();
        let tops =
            [manifest_directory(&self.path), self.manifest_directory.clone().unwrap_or_default()];
        let mut pending: Vec<_> =
            tops.iter().flat_map(|top| DIRECTORIES.map(|name| top.join(name))).collect();
        pending.push(self.path.clone());
        let mut files = BTreeMap::new();
        while let Some(path) = pending.pop() {
            for entry in path.read_dir().into_iter().flatten().flatten() {
                let name = entry.file_name().to_string_lossy().into_owned();
                let is_of_hosts =
                    names.contains(&*name) || names.contains(without_extensions(&name));
                if is_of_hosts || !DIRECTORIES.iter().any(|directory| path.ends_with(directory)) {
                    pending.push(entry.path());
                }
            }
            files.extend(read_text(&path).map(|text| (path, text)));
        }
        files
    }

    /// Fails if variables lie beside the manifest, and the inventory does not.
    fn refuse_unread(&self, name: &str) -> Result<(), ControllerError> {
        let Some(beside) = self.manifest_directory.as_ref().map(|directory| directory.join(name))
        else {
            return Ok(());
        };
        let expected = self.beside(name);
        if beside.canonicalize().is_ok_and(|real| expected.canonicalize().ok() != Some(real)) {
            let error = format!(
                "`{}` is not beside the inventory, `{}`",
                beside.display(),
                self.path.display()
            );
            let error = Diagnostic::general(error)
                .hint(format!("move its files to `{}`", expected.display()));
            return Err(manifest_error(error));
        }
        Ok(())
    }

    /// Returns the files `group_vars/NAME.EXTENSION` and `group_vars/NAME/*`, and the same for hosts.
    fn variable_files(&self) -> Result<Vec<(VariableLayer, PathBuf)>, ControllerError> {
        type Layer = fn(String) -> VariableLayer;
        let directories: [(_, Layer); 2] =
            [("group_vars", VariableLayer::Group), ("host_vars", VariableLayer::Host)];
        let mut files = Vec::new();
        let project = self.project();
        for (directory, layer) in directories {
            self.refuse_unread(directory)?;
            for entry in entries(&project, &self.beside(directory))? {
                let name = entry.file_name().unwrap_or_default().to_string_lossy().into_owned();
                if !entry.is_dir() {
                    files.push((layer(without_extensions(&name).to_owned()), entry));
                    continue;
                }
                for inner in entries(&project, &entry)? {
                    let own = inner.file_name().unwrap_or_default().to_string_lossy();
                    if inner.is_dir() || (own.contains('.') && without_extensions(&own) == own) {
                        let error = format!("`{}` is not a file of variables", inner.display());
                        let hint = "remove it, or end its name with `.yaml`, `.json` or `.hcl`";
                        let error = Diagnostic::general(error).hint(hint.to_owned());
                        return Err(manifest_error(error));
                    }
                    files.push((layer(name.clone()), inner));
                }
            }
        }
        Ok(files)
    }
}

/// Returns the keys in encrypted files. Only Ansible knows each place of its password.
fn names_in_vaults(vaults: &BTreeSet<PathBuf>) -> Result<BTreeSet<String>, String> {
    if vaults.is_empty() {
        return Ok(BTreeSet::new());
    }
    let view = Command::new("ansible-vault").args(["view", "--"]).args(vaults).output();
    let view = view.map_err(|error| format!("`ansible-vault`: {}", spawn_error_message(&error)))?;
    let plain = Zeroizing::new(view.stdout);
    if !view.status.success() {
        return Err(format!("`ansible-vault`: {}", String::from_utf8_lossy(&view.stderr).trim()));
    }
    Ok(keys_in(&String::from_utf8_lossy(&plain)))
}

/// Ansible does not say which file has a value, so this looks for the name and the value in the file's `text`.
fn note_plain_values(hosts: &mut [Host], path: &Path, text: &str) {
    let keys = keys_in(text);
    for host in hosts {
        for (name, value) in host.variables.iter().filter(|(name, _)| keys.contains(*name)) {
            let json = value.json().unwrap_or_default();
            let is_in_text = match json.as_str() {
                Some(string) => string.lines().next().is_some_and(|line| text.contains(line)),
                None => !json.is_null(),
            };
            host.in_plain_files
                .extend(is_in_text.then(|| (name.clone(), path.display().to_string())));
        }
    }
}

/// Returns the keys in YAML, JSON or INI, at any depth.
fn keys_in(text: &str) -> BTreeSet<String> {
    let before_separators = text.rsplit([':', '=']).skip(1);
    let names = before_separators.filter_map(|part| {
        part.rsplit(|c: char| c.is_whitespace() || "\"'{,".contains(c))
            .find(|word| !word.is_empty())
    });
    names.map(str::to_owned).collect()
}

/// Runs a command with the shell of this computer. Its errors go to the terminal.
fn output_of(command: &str) -> io::Result<String> {
    let (shell, option) = if cfg!(windows) { ("cmd", "/C") } else { ("sh", "-c") };
    let output = Command::new(shell).args([option, command]).stderr(Stdio::inherit()).output()?;
    if !output.status.success() {
        return Err(io::Error::other(format!("the command has failed with {}", output.status)));
    }
    String::from_utf8(output.stdout).map_err(io::Error::other)
}

/// Returns `web` for `web.yaml`, `web.sops.yaml` and `web.yaml.age`.
fn without_extensions(name: &str) -> &str {
    fn without<'n>(name: &'n str, extensions: &[&str]) -> &'n str {
        let split = name.rsplit_once('.').filter(|(_, extension)| extensions.contains(extension));
        split.map_or(name, |(stem, _)| stem)
    }
    without(without(without(name, &["age"]), &EXTENSIONS), &["sops", "enc"])
}

/// Returns the sorted entries of a directory that may be missing, without hidden files, backups of
/// editors and Markdown.
fn entries(project: &Project, directory: &Path) -> Result<Vec<PathBuf>, ControllerError> {
    project.check_named(directory)?;
    let failed = |source| ControllerError::Input { path: directory.to_owned(), source };
    let entries = match directory.read_dir() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.and_then(Iterator::collect::<io::Result<Vec<_>>>).map_err(failed)?,
    };
    let is_read =
        |name: &str| !(name.starts_with('.') || name.ends_with('~') || name.ends_with(".md"));
    let entries = entries.iter().filter(|entry| is_read(&entry.file_name().to_string_lossy()));
    let mut paths: Vec<_> = entries.map(|entry| entry.path()).collect();
    paths.sort();
    Ok(paths)
}

fn invalid_json(path: &Path, reason: String) -> ControllerError {
    let hint =
        r#"expected {"web1": "10.0.0.5"} or {"web1": {"address": "10.0.0.5", "labels": ["web"]}}"#;
    ErrorKind::BadData
        .error(format!("cannot read the hosts from `{}`: {reason}", path.display()))
        .hint(hint)
        .into()
}
