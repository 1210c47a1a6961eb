//! Roles in git repositories: `source = "git::https://example.org/roles.git//nginx?ref=v1.2"`.
//!
//! `runtime fetch` copies a repository to `.runtime/roles` in the manifest's directory, and writes
//! its commit and digest to `runtime.lock`. Compiling a manifest never accesses the network.

use std::collections::BTreeMap;
use std::io::Read as _;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::files::{FileError, Files};

/// File with the commits and digests of all repositories.
pub const LOCK_FILE: &str = "runtime.lock";

/// Directory of the copies, in that of the manifest.
pub const COPIES_DIRECTORY: &str = ".runtime/roles";

/// Start of the source of such a role.
const GIT_SOURCE_PREFIX: &str = "git::";

/// Splits a path into the directory of a repository's copy and the rest. `None` if it is in no
/// copy.
pub(super) fn split_copy(path: &str) -> Option<(&str, &str)> {
    let beneath = path.strip_prefix(COPIES_DIRECTORY)?.strip_prefix('/')?;
    let (name, rest) = beneath.split_once('/').unwrap_or((beneath, "."));
    Some((&path[..COPIES_DIRECTORY.len() + 1 + name.len()], rest))
}

/// A repository, as a manifest names it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Repository {
    pub url: String,
    /// Branch, tag or commit. `None` for the default branch.
    pub reference: Option<String>,
}

impl Repository {
    /// Parses the source of a role. Returns the repository, and the directory of the role in it.
    /// `None` if the source does not start with `git::`.
    pub fn parse(source: &str) -> Result<Option<(Self, String)>, String> {
        let Some(source) = source.strip_prefix(GIT_SOURCE_PREFIX) else { return Ok(None) };
        let (address, query) = source
            .split_once('?')
            .map_or((source, None), |(address, query)| (address, Some(query)));
        let reference = match query.map(|query| query.strip_prefix("ref=")) {
            None => None,
            Some(Some(name))
                if !name.is_empty()
                    && !name.starts_with('-')
                    && !name.contains(['&', '?', '~', '^', ':', '{']) =>
            {
                Some(name.to_owned())
            }
            Some(_) => return Err("after `?`, only `ref=NAME` is allowed".to_owned()),
        };
        let host = address.find("://").map_or(0, |scheme| scheme + 3);
        let (url, directory) = match address[host..].find("//") {
            Some(at) => (&address[..host + at], &address[host + at + 2..]),
            None => (address, ""),
        };
        let is_inside = directory.split('/').all(|part| part != "..");
        // A relative path would depend on the working directory.
        let is_address =
            url.len() > host && url.contains([':', '/']) && !url.starts_with(['-', '.']);
        if !is_address || url.contains(char::is_whitespace) || !is_inside {
            return Err("write `git::URL//DIRECTORY?ref=NAME`".to_owned());
        }
        Ok(Some((Self { url: url.to_owned(), reference }, directory.to_owned())))
    }

    /// Returns true if git takes the address for a path of this computer.
    pub fn is_local(&self) -> bool {
        let before_colon = self.url.split(':').next().unwrap_or_default();
        before_colon.contains('/') || before_colon.eq_ignore_ascii_case("file")
    }

    /// Returns true if both addresses differ only in their last name, so that one owner has both
    /// repositories.
    pub fn has_same_owner(&self, other: &Self) -> bool {
        let is_name = |name: &str| {
            name.starts_with(char::is_alphanumeric)
                && name.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c))
        };
        let [own, other] =
            [self, other].map(|source| source.url.trim_end_matches('/').rsplit_once('/'));
        own.zip(other)
            .is_some_and(|((owner, name), (other_owner, _))| owner == other_owner && is_name(name))
    }

    /// Returns the source without a directory: the key in the lock file.
    pub fn source(&self) -> String {
        let reference = self.reference.iter().map(|name| format!("?ref={name}"));
        format!("{GIT_SOURCE_PREFIX}{}{}", self.url, reference.collect::<String>())
    }

    /// Returns the directory of the copy, relative to that of the manifest.
    pub fn copy_directory(&self) -> String {
        let name = self
            .url
            .trim_end_matches('/')
            .rsplit(['/', ':'])
            .next()
            .unwrap_or_default()
            .trim_end_matches(".git");
        let name: String =
            name.chars().filter(|c| c.is_ascii_alphanumeric() || "-_.".contains(*c)).collect();
        let digest = hex::encode(Sha256::digest(self.source()));
        format!("{COPIES_DIRECTORY}/{}-{}", name.trim_start_matches('.'), &digest[..12])
    }
}

/// Content of the lock file.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lock {
    /// Repositories by [`Repository::source`].
    pub roles: BTreeMap<String, Locked>,
    /// Checksums of downloads for which the manifest has none, by address.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub downloads: BTreeMap<String, runtime_model::digest::AssetDigest>,
    /// Modules from registries, by name. So an upgrade is compared also if its address changes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub modules: BTreeMap<runtime_model::ids::TypeName, super::LockedModule>,
}

/// Pinned content of a repository.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Locked {
    pub commit: String,
    /// Digest of all files, see [`digest`].
    pub digest: String,
}

impl Lock {
    /// Reads the lock file of a manifest. It is empty if the file does not exist.
    pub fn read(files: &dyn Files) -> Result<Self, String> {
        match files.read(LOCK_FILE) {
            Ok(bytes) => serde_json::from_slice(&bytes)
                .map_err(|error| format!("`{LOCK_FILE}` is invalid: {error}")),
            Err(FileError::NotFound) => Ok(Self::default()),
            Err(error) => Err(format!("cannot read `{LOCK_FILE}`: {}", error.describe())),
        }
    }

    /// Checks the copy of a repository.
    ///
    /// # Errors
    /// Returns a message if the copy is missing or was changed.
    pub fn check(&self, repository: &Repository, files: &dyn Files) -> Result<(), String> {
        let source = repository.source();
        let locked =
            self.roles.get(&source).ok_or_else(|| format!("`{LOCK_FILE}` has no entry for it"))?;
        match digest(&repository.copy_directory(), files) {
            Ok(digest) if digest == locked.digest => Ok(()),
            Ok(_) => Err(format!(
                "the files in `{}` do not match `{LOCK_FILE}`",
                repository.copy_directory()
            )),
            Err(FileError::NotFound) => {
                Err(format!("there is no copy in `{}`", repository.copy_directory()))
            }
            Err(error) => Err(format!(
                "cannot read the copy in `{}`: {}",
                repository.copy_directory(),
                error.describe()
            )),
        }
    }
}

/// Returns the digest of all files beneath a directory: that of the output of `sha256sum` for all
/// of them, sorted by path.
pub fn digest(directory: &str, files: &dyn Files) -> Result<String, FileError> {
    let mut list = Sha256::new();
    for path in files.list(directory)? {
        let mut hasher = Sha256::new();
        let mut file = files.open(&format!("{directory}/{path}"))?;
        let mut buffer = vec![0; 64 << 10];
        loop {
            match file.read(&mut buffer).map_err(FileError::Io)? {
                0 => break,
                count => hasher.update(&buffer[..count]),
            }
        }
        list.update(checksum_line(&hex::encode(hasher.finalize()), &path));
    }
    Ok(format!("sha256:{}", hex::encode(list.finalize())))
}

/// Like `sha256sum`, escapes a name with a line break. Such a name could otherwise stand for the lines of other files.
fn checksum_line(checksum: &str, path: &str) -> String {
    if path.contains('\n') {
        format!("\\{checksum}  {}\n", path.replace('\\', "\\\\").replace('\n', "\\n"))
    } else {
        format!("{checksum}  {path}\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksum_line_escapes_newline() {
        assert_eq!(checksum_line("1", "a.hcl"), "1  a.hcl\n");
        assert_eq!(checksum_line("1", "a.hcl\n2  b\\c"), "\\1  a.hcl\\n2  b\\\\c\n");
    }

    #[test]
    fn sources_are_parsed() {
        let parse = |source: &str| {
            let (Repository { url, reference }, directory) =
                Repository::parse(source).unwrap().unwrap();
            (url, reference.unwrap_or_default(), directory)
        };
        let all =
            |parts: [&str; 3]| (parts[0].to_owned(), parts[1].to_owned(), parts[2].to_owned());
        assert_eq!(parse("git::https://a.org/r.git"), all(["https://a.org/r.git", "", ""]));
        assert_eq!(
            parse("git::https://a.org/r.git//web/nginx?ref=v1"),
            all(["https://a.org/r.git", "v1", "web/nginx"])
        );
        assert_eq!(parse("git::git@a.org:b/r.git//web"), all(["git@a.org:b/r.git", "", "web"]));
        assert_eq!(Repository::parse("./roles/web"), Ok(None));
        for invalid in [
            "git::",
            "git::--upload-pack=x",
            "git::https://",
            "git::https://a//../x",
            "git::https://a?x=1",
            "git::https://a?ref=-x",
            "git::./roles",
        ] {
            assert!(Repository::parse(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn only_paths_are_local() {
        for (url, is_local) in [
            ("file:///srv/r", true),
            ("/srv/r", true),
            ("srv/a:b", true),
            ("https://a.org/r", false),
            ("git@a.org:b/r", false),
        ] {
            let repository = Repository { url: url.to_owned(), reference: None };
            assert_eq!(repository.is_local(), is_local, "{url}");
        }
    }

    #[test]
    fn copies_have_readable_names() {
        let copy = |source: &str| Repository::parse(source).unwrap().unwrap().0.copy_directory();
        insta::assert_snapshot!(copy("git::https://a.org/b/nginx.git//x?ref=v1"), @".runtime/roles/nginx-d98637b4e423");
        assert_ne!(copy("git::https://a.org/r?ref=1"), copy("git::https://a.org/r?ref=2"));
        assert!(copy("git::https://a.org/..").starts_with(".runtime/roles/-"));
    }
}
