//! Shared code of the build scripts that embed components.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::Environment;
use crate::embed::{EmbedError, compress, embed, read_prebuilt};
use crate::guests::{BuildError, Component, Guests, build};
use crate::names::{Names, NamesError};
use crate::toolchain::{FORCE_VARIABLE, Target, Toolchain, ToolchainError};

/// Files and directories of the workspace that affect every guest, but that cargo does not report
/// as sources.
const SHARED_INPUTS: &[&str] = &["Cargo.lock", "Cargo.toml", "wit"];

/// Environment variable with the only modules to build, separated by commas.
const SELECTION_VARIABLE: &str = "RUNTIME_MODULES";

/// Build settings that cargo passes to a build script.
#[derive(Debug, Clone)]
pub struct BuildScript {
    environment: Environment,
    out_directory: PathBuf,
    workspace: PathBuf,
    /// Number of directories between the workspace and the package.
    depth: usize,
    /// Files and directories whose change makes cargo run the script again.
    watched_paths: BTreeSet<PathBuf>,
    watched_variables: Vec<&'static str>,
}

/// Error of a build script that embeds components.
#[derive(Debug, thiserror::Error)]
pub enum ScriptError {
    /// A variable that cargo sets for build scripts is missing.
    #[error("`{name}` is not set: run the build script with cargo")]
    MissingCargoVariable { name: &'static str },
    #[error("`{SELECTION_VARIABLE}` has `{name}`, which `modules/builtin.list` does not list")]
    UnknownModule { name: String },
    #[error(transparent)]
    Toolchain(#[from] ToolchainError),
    #[error(transparent)]
    Build(#[from] BuildError),
    #[error(transparent)]
    Names(#[from] NamesError),
    /// A text file of a module cannot be read, or the generated code cannot be written.
    #[error("cannot read or write `{}`", path.display())]
    Text {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error(transparent)]
    Embed(#[from] EmbedError),
}

impl ScriptError {
    /// Returns a suggestion for fixing the error, if there is one.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Toolchain(error) => error.hint().map(|hint| {
                format!("run `cargo xtask setup`, or {}", hint.trim_start_matches("run "))
            }),
            Self::Build(error) => error.hint(),
            Self::MissingCargoVariable { .. }
            | Self::UnknownModule { .. }
            | Self::Names(_)
            | Self::Text { .. }
            | Self::Embed(_) => None,
        }
    }
}

impl BuildScript {
    /// Reads the settings of a build script. `depth` is the number of directories between the
    /// workspace and the package.
    ///
    /// # Errors
    /// If cargo did not start the script.
    pub fn new(environment: Environment, depth: usize) -> Result<Self, ScriptError> {
        let path = |name: &'static str| {
            environment.path(name).ok_or(ScriptError::MissingCargoVariable { name })
        };
        let out_directory = path("OUT_DIR")?;
        let package = path("CARGO_MANIFEST_DIR")?;
        let workspace = package.ancestors().nth(depth).unwrap_or(&package).to_owned();
        let watched_paths = SHARED_INPUTS.iter().map(|name| workspace.join(name)).collect();
        Ok(Self {
            environment,
            out_directory,
            workspace,
            depth,
            watched_paths,
            watched_variables: vec![FORCE_VARIABLE],
        })
    }

    /// Returns the directory of the workspace.
    pub fn workspace(&self) -> &Path {
        &self.workspace
    }

    /// Reads a list of components. `list` is relative to the workspace.
    pub fn read_names(&mut self, list: &str) -> Result<Names, ScriptError> {
        let path = self.workspace.join(list);
        let names = Names::read(&path)?;
        self.watched_paths.insert(path);
        Ok(names)
    }

    /// Returns the lines that make cargo run the script again when one of its inputs changes.
    pub fn rerun_directives(&self) -> String {
        // Another checkout with the same target directory must look at its own files.
        let from_package = |path: &Path| match path.strip_prefix(&self.workspace) {
            Ok(inner) => Path::new(&"../".repeat(self.depth)).join(inner),
            Err(_) => path.to_owned(),
        };
        let paths = self
            .watched_paths
            .iter()
            .map(|path| format!("cargo::rerun-if-changed={}\n", from_package(path).display()));
        paths
            .chain(
                self.watched_variables
                    .iter()
                    .map(|name| format!("cargo::rerun-if-env-changed={name}\n")),
            )
            .collect()
    }

    /// Builds the components and embeds them (see [`embed`]).
    pub fn embed(&mut self, names: &Names) -> Result<(), ScriptError> {
        let components = self.build(&names.to_vec())?;
        self.watch_and_embed(&components)
    }

    /// Like [`embed`](Self::embed), but each component after the first is a zstd frame with the
    /// first as its dictionary. If the variable `prebuilt_variable` names a directory, uses the
    /// prebuilt `DIRECTORY/NAME.wasm` instead.
    pub fn embed_compressed(
        &mut self,
        names: &Names,
        prebuilt_variable: &'static str,
    ) -> Result<(), ScriptError> {
        self.watched_variables.extend([prebuilt_variable, SELECTION_VARIABLE]);
        let mut components = match self.environment.path(prebuilt_variable) {
            Some(directory) => read_prebuilt(&directory, names)?,
            None => self.build_selected(names)?,
        };
        compress(&mut components);
        self.watch_and_embed(&components)
    }

    fn watch_and_embed(&mut self, components: &[Component]) -> Result<(), ScriptError> {
        self.watched_paths
            .extend(components.iter().flat_map(|component| component.sources.iter().cloned()));
        Ok(embed(&self.out_directory, components)?)
    }

    /// Writes generated code to the file `generated` in the output directory: a list with the text
    /// of `file` in the directory of each type and provider.
    pub fn embed_texts(
        &mut self,
        names: &Names,
        file: &str,
        generated: &str,
    ) -> Result<(), ScriptError> {
        let mut code = "&[\n".to_owned();
        for name in names.iter() {
            let [of_type, of_provider] = ["modules/types", "modules/providers"]
                .map(|kind| self.workspace.join(kind).join(name));
            let path = if of_provider.is_dir() { of_provider } else { of_type }.join(file);
            let text = std::fs::read_to_string(&path)
                .map_err(|source| ScriptError::Text { path: path.clone(), source })?;
            code += &format!("    {text:?},\n");
            self.watched_paths.insert(path);
        }
        let path = self.out_directory.join(generated);
        std::fs::write(&path, code + "]\n").map_err(|source| ScriptError::Text { path, source })
    }

    /// Builds the modules that [`SELECTION_VARIABLE`] selects, or all. Each other module gets its
    /// name in place of a component, so that the program can say what it lacks.
    fn build_selected(&self, names: &Names) -> Result<Vec<Component>, ScriptError> {
        let all = names.to_vec();
        let Some(selection) = self.environment.get(SELECTION_VARIABLE) else {
            return self.build(&all);
        };
        let selection = selection.to_string_lossy();
        let selected: Vec<_> = selection.split(',').collect();
        if let Some(&name) = selected.iter().find(|name| !all.contains(name)) {
            return Err(ScriptError::UnknownModule { name: name.to_owned() });
        }
        let built = self.build(&selected)?;
        let components = all.into_iter().map(|name| {
            let found = built.iter().find(|component| component.name == name).cloned();
            found.unwrap_or_else(|| Component::new(name, name.into(), Vec::new()))
        });
        Ok(components.collect())
    }

    fn build(&self, packages: &[&str]) -> Result<Vec<Component>, ScriptError> {
        build_in_workspace(&self.environment, &self.workspace, &self.out_directory, packages)
    }
}

/// Builds packages of the workspace in the [`nested_target_directory`] of `out_directory`.
pub fn build_in_workspace(
    environment: &Environment,
    workspace: &Path,
    out_directory: &Path,
    packages: &[&str],
) -> Result<Vec<Component>, ScriptError> {
    let toolchain = Toolchain::find(environment, Target::Bare)?;
    let target_directory = &nested_target_directory(out_directory).join(toolchain.origin().name());
    Ok(build(&toolchain, &Guests { workspace, packages, target_directory })?)
}

/// Returns the target directory of the nested cargo, for a build script's output directory. All
/// build scripts of a target directory share it, so that common dependencies are compiled once. It
/// is separate from the directories that the outer cargo has locked.
pub fn nested_target_directory(out_directory: &Path) -> PathBuf {
    // Cargo tags the target directory, and the directory of each `--target` in it. Other programs
    // tag caches around it.
    let has_cargo_tag = |directory: &&Path| {
        std::fs::read_to_string(directory.join("CACHEDIR.TAG"))
            .is_ok_and(|tag| tag.contains("created by cargo"))
    };
    out_directory
        .ancestors()
        .filter(has_cargo_tag)
        .last()
        .unwrap_or(out_directory)
        .join("components")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::explain;

    #[test]
    fn build_scripts_share_nested_target_directory() {
        let directory = tempfile::tempdir().unwrap();
        let target = directory.path().join("target");
        let out = target.join("x86_64-unknown-linux-musl/release/build/x-1/out");
        std::fs::create_dir_all(&out).unwrap();
        assert_eq!(nested_target_directory(&out), out.join("components"));
        for tagged in [&target, &target.join("x86_64-unknown-linux-musl")] {
            std::fs::write(
                tagged.join("CACHEDIR.TAG"),
                "# This file is a cache directory tag created by cargo.",
            )
            .unwrap();
        }
        std::fs::write(directory.path().join("CACHEDIR.TAG"), "# The tag of another program.")
            .unwrap();
        assert_eq!(nested_target_directory(&out), target.join("components"));
    }

    #[test]
    fn missing_toolchain_error_suggests_commands() {
        let missing = vec!["`rustc` has no standard library for this target".to_owned()];
        let error =
            ScriptError::from(ToolchainError::NotInstalled { target: Target::Bare, missing });
        assert_eq!(
            explain(&error, error.hint().as_deref()),
            "error: no toolchain found for `wasm32-unknown-unknown`: `rustc` has no standard library for this target\n  \
             hint: run `cargo xtask setup`, or `rustup target add wasm32-unknown-unknown`, or on Debian \
             `apt-get install --no-install-recommends rustc-web rust-web-src cargo-web`"
        );
    }
}
