//! Reads roles: directories with a manifest that others can use.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use runtime_language::diagnostic::Diagnostic;
use runtime_language::source::SourceTexts;
use runtime_language::suggest;
use runtime_model::expression::{ExpressionKind, SourceSpan};
use serde_json::{Map, Value as Json};

use super::files::split_sibling;
use super::git::split_copy;
use super::read::read_role;
use super::{BuiltinRole, Declaration, FileError, Files, Lock, Manifest, Repository};

/// Maximum number of roles within each other.
const MAX_NESTING: usize = 32;

/// Maximum size of the text of all roles, in bytes. Each counts with at least `MIN_COUNTED_ROLE_BYTES`.
const MAX_TOTAL_ROLE_BYTES: usize = 16 << 20;
const MIN_COUNTED_ROLE_BYTES: usize = 8 << 10;

/// Attribute of a `role` block with its directory.
pub const SOURCE_ATTRIBUTE: &str = "source";

/// Attribute of a `role` block that names the groups and hosts that get the role.
pub(super) const ON_ATTRIBUTE: &str = "on";

/// Returns the names and texts of the manifest in a directory: all `.hcl` files, except for tests,
/// declared types, `hosts.hcl` and `runtime.hcl`.
///
/// # Errors
/// If the directory cannot be read, or contains no manifest.
pub fn texts_of(directory: &str, files: &dyn Files) -> Result<Vec<(String, String)>, FileError> {
    let is_manifest = |name: &String| {
        !name.starts_with('.')
            && !name.contains('/')
            && name.ends_with(".hcl")
            && !name.ends_with(".test.hcl")
            && !name.ends_with(".type.hcl")
            && !["hosts.hcl", "runtime.hcl"].contains(&name.as_str())
    };
    let names = files
        .list(if directory.is_empty() { "." } else { directory })?
        .into_iter()
        .filter(is_manifest);
    let texts = names.map(|name| {
        let path = join(directory, &name);
        let text = String::from_utf8(files.read(&path)?).map_err(|_| FileError::NotText)?;
        Ok((path, text))
    });
    let texts = texts.collect::<Result<Vec<_>, FileError>>()?;
    if texts.is_empty() { Err(FileError::NoManifest) } else { Ok(texts) }
}

/// Reads the roles that a manifest and its roles use. Adds errors to those of the manifest.
pub fn add_roles(manifest: &mut Manifest, files: &dyn Files) {
    let sources = manifest.sources.clone();
    let mut loader = RoleLoader {
        files,
        hosts: &manifest.names.hosts,
        bodies: BTreeMap::new(),
        checked: BTreeMap::new(),
        above: Vec::new(),
        errors: Vec::new(),
        sources,
        is_cyclic: false,
        size: 0,
    };
    loader.add(&manifest.roles);
    manifest.errors.extend(loader.errors);
    manifest.sources = loader.sources;
    if !loader.is_cyclic {
        manifest.bodies = loader.bodies;
    }
}

struct RoleLoader<'f> {
    files: &'f dyn Files,
    /// Host data that the top manifest can read. A role must not decide which values are
    /// sensitive.
    hosts: &'f Map<String, Json>,
    bodies: BTreeMap<String, Arc<Manifest>>,
    /// Git repositories, each with the reason why its copy cannot be used.
    checked: BTreeMap<Repository, Result<(), String>>,
    /// Directories of the roles that are being read, outermost first.
    above: Vec<String>,
    errors: Vec<Diagnostic>,
    sources: SourceTexts,
    /// True if a role uses itself, or too many others. Its content would have no end.
    is_cyclic: bool,
    /// Size of the roles that were read, in bytes.
    size: usize,
}

impl RoleLoader<'_> {
    fn add(&mut self, roles: &[Declaration]) {
        for role in roles {
            if let Err(error) = self.add_one(role) {
                self.errors.push(*error);
            }
        }
    }

    fn add_one(&mut self, role: &Declaration) -> Result<(), Box<Diagnostic>> {
        let directory = directory_of(role)?;
        if let Some(start) = self.above.iter().position(|above| *above == directory) {
            self.is_cyclic = true;
            let cycle =
                [&self.above[start..], std::slice::from_ref(&directory)].concat().join("` -> `");
            return Err(Box::new(
                Diagnostic::error(&role.span, "the role uses itself").note(format!("`{cycle}`")),
            ));
        }
        if self.above.len() >= MAX_NESTING {
            self.is_cyclic = true;
            return Err(Box::new(Diagnostic::error(
                &role.span,
                format!("roles are nested more than {MAX_NESTING} levels deep"),
            )));
        }
        if let Some((repository, _)) = repository_of(role)? {
            if !may_use_repository(role, &repository, self.checked.keys()) {
                let error = Diagnostic::error(
                    source_span(role),
                    "a role from git can only use repositories beside its own",
                );
                let error = error.label("git would read this one with your rights and keys");
                return Err(Box::new(
                    error.hint(
                        "use that role in your own manifest, and pass its outputs".to_owned(),
                    ),
                ));
            }
            let check =
                |repository: &Repository| Lock::read(self.files)?.check(repository, self.files);
            if let Err(reason) = self.checked.entry(repository).or_insert_with_key(check) {
                let error = Diagnostic::error(
                    source_span(role),
                    format!("the role `{}` is not fetched", role.id),
                )
                .label(reason.clone());
                return Err(Box::new(
                    error.hint("run `runtime fetch` with the same manifest".to_owned()),
                ));
            }
        }
        if self.bodies.contains_key(&directory) {
            return Ok(());
        }
        let unreadable = |error: FileError| {
            Diagnostic::error(source_span(role), format!("cannot read the role `{directory}`"))
                .label(error.describe())
        };
        if self.size > MAX_TOTAL_ROLE_BYTES {
            return Ok(());
        }
        let texts = match BuiltinRole::in_directory(&directory) {
            Some(builtin) => vec![(join(&directory, "main.hcl"), builtin.text.to_owned())],
            None => self
                .files
                .add_role(&directory)
                .and_then(|()| texts_of(&directory, self.files))
                .map_err(unreadable)?,
        };
        self.size +=
            texts.iter().map(|(_, text)| text.len()).sum::<usize>().max(MIN_COUNTED_ROLE_BYTES);
        if self.size > MAX_TOTAL_ROLE_BYTES {
            self.is_cyclic = true;
            let summary = format!(
                "the roles exceed the limit of {} MiB, or of {} directories",
                MAX_TOTAL_ROLE_BYTES >> 20,
                MAX_TOTAL_ROLE_BYTES / MIN_COUNTED_ROLE_BYTES
            );
            return Err(Box::new(Diagnostic::error(&role.span, summary)));
        }
        match read_role(texts, split_copy(&directory).is_none().then_some(self.hosts)) {
            Ok(mut body) => {
                self.errors.append(&mut body.errors);
                self.errors.extend(body.rollouts.iter().map(|rollout| {
                    Diagnostic::error(&rollout.span, "a role cannot contain the block `rollout`")
                        .hint("move it to the top manifest, or to the inventory".to_owned())
                }));
                self.sources = self.sources.joined(&body.sources);
                self.above.push(directory.clone());
                self.add(&body.roles);
                self.above.pop();
                self.bodies.insert(directory, Arc::new(body));
            }
            Err(errors) => {
                self.errors.extend(errors.list);
                self.sources = self.sources.joined(&errors.sources);
            }
        }
        Ok(())
    }
}

fn source_span(role: &Declaration) -> &SourceSpan {
    role.attributes.get(SOURCE_ATTRIBUTE).map_or(&role.span, |source| &source.value.span)
}

/// Returns the git repositories of all roles that are known so far.
pub fn repositories(manifest: &Manifest) -> BTreeSet<Repository> {
    let roles = manifest.with_roles().flat_map(|manifest| &manifest.roles);
    let named: Vec<_> =
        roles.filter_map(|role| Some((role, repository_of(role).ok()??.0))).collect();
    let all = || named.iter().map(|(_, repository)| repository);
    named
        .iter()
        .filter(|(role, repository)| may_use_repository(role, repository, all()))
        .map(|(_, repository)| repository.clone())
        .collect()
}

/// Returns true if the file with the `role` block may use `repository`. If that file comes from
/// git, it is in one of `known`.
fn may_use_repository<'r>(
    role: &Declaration,
    repository: &Repository,
    mut known: impl Iterator<Item = &'r Repository>,
) -> bool {
    split_copy(&role.span.file).is_none_or(|(copy, _)| {
        known.any(|own| own.copy_directory() == copy && repository.has_same_owner(own))
    })
}

/// Returns the git repository of a role, and its directory in there.
fn repository_of(role: &Declaration) -> Result<Option<(Repository, String)>, Box<Diagnostic>> {
    let Some(ExpressionKind::Literal(Json::String(source))) =
        role.attributes.get(SOURCE_ATTRIBUTE).map(|source| &source.value.kind)
    else {
        return Ok(None);
    };
    let invalid = |hint| {
        Box::new(
            Diagnostic::error(
                source_span(role),
                format!("the role `{}` has an invalid `source`", role.id),
            )
            .hint(hint),
        )
    };
    Repository::parse(source).map_err(invalid)
}

/// Returns the directory of a role, relative to that of the manifest.
///
/// # Errors
/// If `source` is neither a constant path nor the name of a built-in role.
pub(super) fn directory_of(role: &Declaration) -> Result<String, Box<Diagnostic>> {
    if let Some((repository, directory)) = repository_of(role)? {
        return Ok(join(&repository.copy_directory(), &directory));
    }
    let source = role.attributes.get(SOURCE_ATTRIBUTE).map(|source| &source.value.kind);
    let path = match source {
        Some(ExpressionKind::Literal(Json::String(path)))
            if path.starts_with("./") || path.starts_with("../") =>
        {
            path
        }
        Some(ExpressionKind::Hole) => {
            return Err(Box::new(Diagnostic::error(
                source_span(role),
                "the role has no valid `source`",
            )));
        }
        Some(kind) if !matches!(kind, ExpressionKind::Literal(_)) => {
            let error =
                Diagnostic::error(source_span(role), "`source` of a role must be a constant");
            return Err(Box::new(
                error.hint("write the path or address without references and templates".to_owned()),
            ));
        }
        Some(ExpressionKind::Literal(name)) => {
            return builtin_directory(role, name.as_str().unwrap_or_default());
        }
        _ => return builtin_directory(role, own_name(role)),
    };
    let file = &role.span.file;
    let directory = join(file.rsplit_once('/').map_or("", |(directory, _)| directory), path);
    confine_to_repository(file, directory).map_err(|_| {
        let error =
            Diagnostic::error(source_span(role), format!("cannot read the role `{}`", role.id));
        Box::new(error.label("the path leads out of the git repository"))
    })
}

/// Returns the label of the block, without the names of the roles around it.
fn own_name(role: &Declaration) -> &str {
    role.id.name.as_str().rsplit('/').next().unwrap_or_default()
}

fn builtin_directory(role: &Declaration, name: &str) -> Result<String, Box<Diagnostic>> {
    BuiltinRole::named(name).map(BuiltinRole::directory).ok_or_else(|| {
        let error = Diagnostic::error(source_span(role), format!("there is no built-in role `{name}`"));
        let own = "for your own role, write `source = \"./roles/NAME\"` or `\"git::URL//DIRECTORY?ref=NAME\"`";
        Box::new(error.note(own.to_owned()).hint(suggest::one_of(name, BuiltinRole::ALL.map(|role| role.name))))
    })
}

/// Returns `path` unless `file` is in the copy of a git repository, and `path` is not. The author
/// of a role must not read the files of those who use it.
fn confine_to_repository(file: &str, path: String) -> Result<String, FileError> {
    let Some((own, _)) = split_copy(file) else { return Ok(path) };
    // Without `..`, the rest of the path is resolved beneath the directory of the copy.
    let plain = join("", &path);
    let is_inside =
        !path.starts_with('/') && split_copy(&plain).is_some_and(|(copy, _)| copy == own);
    if is_inside { Ok(plain) } else { Err(FileError::Outside) }
}

/// Joins a relative path to a directory, without `.` and, as far as possible, `..`.
fn join(directory: &str, path: &str) -> String {
    let mut parts: Vec<&str> = Vec::new();
    for part in directory.split('/').chain(path.split('/')) {
        match part {
            "" | "." => {}
            ".." if parts.last().is_some_and(|last| *last != "..") => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    parts.join("/")
}

impl Manifest {
    /// Returns the directories beside the manifest's own that contain its roles, such as
    /// `../roles`.
    pub fn sibling_directories(&self) -> BTreeSet<String> {
        self.bodies
            .keys()
            .filter_map(|directory| Some(format!("../{}", split_sibling(directory)?.0)))
            .collect()
    }

    /// Returns the path of a file relative to the manifest's directory. Paths that are written in a
    /// role are relative to its directory.
    ///
    /// # Errors
    /// If the path is written in a role from git, and leads out of its repository.
    pub fn resolve_path(&self, path: &str, span: &SourceSpan) -> Result<String, FileError> {
        let contains = |directory: &&String| {
            span.file.strip_prefix(directory.as_str()).is_some_and(|rest| rest.starts_with('/'))
        };
        match self.bodies.keys().filter(contains).max_by_key(|directory| directory.len()) {
            Some(directory) if !path.starts_with('/') => {
                confine_to_repository(&span.file, join(directory, path))
            }
            _ => confine_to_repository(&span.file, path.to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn role_from_git_reads_only_its_repository() {
        let file = ".runtime/roles/a-1/web/main.hcl";
        assert!(confine_to_repository(file, ".runtime/roles/a-1/shared/x".to_owned()).is_ok());
        for outside in [
            "secrets/x",
            "/srv/secrets/x",
            ".runtime/roles/a-12/x",
            ".runtime/roles",
            "../x",
            ".runtime/roles/a-1/../../../x",
        ] {
            assert!(confine_to_repository(file, outside.to_owned()).is_err(), "{outside}");
        }
        assert!(confine_to_repository("roles/web/main.hcl", "secrets/x".to_owned()).is_ok());
    }

    #[test]
    fn paths_are_joined() {
        for (directory, path, joined) in [
            ("", "./roles/a", "roles/a"),
            ("roles/a", "../b", "roles/b"),
            ("a", "../../b", "../b"),
            ("a/b", "c.txt", "a/b/c.txt"),
        ] {
            assert_eq!(join(directory, path), joined);
        }
    }
}
