//! Reads the settings of a project: `runtime.hcl`, and then each `--set`.

use std::path::Path;

use runtime_command::error::CommandError;
use runtime_command::settings::Settings;
use runtime_controller::manifest::read_variables;
use runtime_language::suggest;

use super::args::parse;

const FILE_NAME: &str = "runtime.hcl";

/// Stores one value of a setting, or says what it expects. A path is relative to the last argument.
type Setter = fn(&mut Settings, &str, &Path) -> Result<(), String>;

const SETTERS: [(&str, Setter); 18] = [
    ("undo_on_failure", |to, text, _| parse::boolean(text).map(|value| to.undo_on_failure = value)),
    ("confirm", |to, text, _| parse::confirm_mode(text).map(|mode| to.confirm = Some(mode))),
    ("fail_fast", |to, text, _| parse::boolean(text).map(|value| to.fail_fast = value)),
    ("parallelism", |to, text, _| {
        parse::parallelism(text).map(|count| to.parallelism = Some(count))
    }),
    ("batch", |to, text, _| parse::batch(text).map(|count| to.batch = Some(count))),
    ("max_failed", |to, text, _| parse::count(text).map(|count| to.max_failed = count)),
    ("login_timeout", |to, text, _| parse::time(text).map(|time| to.login_timeout = Some(time))),
    ("host_timeout", |to, text, _| parse::time(text).map(|time| to.host_timeout = Some(time))),
    ("programs", |to, text, base| parse::path(text, base).map(|path| to.programs.push(path))),
    ("allow_sources", |to, text, base| {
        parse::path(text, base).map(|path| to.allow_sources.push(path))
    }),
    ("allow_urls", |to, text, _| parse::url_prefix(text).map(|url| to.allow_urls.push(url))),
    ("url_logins", |to, text, base| parse::path(text, base).map(|path| to.url_logins = Some(path))),
    ("ca_file", |to, text, base| parse::path(text, base).map(|path| to.ca_file = Some(path))),
    ("max_source_size", |to, text, _| {
        parse::size(text).map(|size| to.max_source_size = Some(size))
    }),
    ("source_timeout", |to, text, _| parse::time(text).map(|time| to.source_timeout = Some(time))),
    ("rehearsal_start", |to, text, _| {
        to.rehearsal_start.push(text.to_owned());
        Ok(())
    }),
    ("rehearsal_network", |to, text, _| {
        parse::boolean(text).map(|value| to.rehearsal_network = value)
    }),
    ("rehearsal_memory", |to, text, _| {
        parse::size(text).map(|size| to.rehearsal_memory = Some(size))
    }),
];

/// Returns the settings of the project in `directory`, changed by `overrides`. An override adds to a list.
/// The file of an untrusted project is only checked.
///
/// # Errors
/// If the file cannot be read, or a name or a value is invalid.
#[expect(clippy::disallowed_methods, reason = "looks into the user's project, never at a node")]
pub(super) fn read(
    directory: Option<&Path>,
    overrides: &[(String, String)],
    is_untrusted: bool,
) -> Result<Settings, CommandError> {
    if is_untrusted {
        runtime_controller::Project::distrust_all();
    }
    let mut settings = Settings::default();
    if let Some(directory) = directory.filter(|directory| directory.join(FILE_NAME).exists()) {
        let path = directory.join(FILE_NAME);
        let invalid = |reason| CommandError::InvalidFile { path: path.clone(), reason };
        #[cfg(unix)]
        if !is_untrusted
            && directory
                .join(".")
                .metadata()
                .is_ok_and(|metadata| std::os::unix::fs::MetadataExt::mode(&metadata) & 0o002 != 0)
        {
            return Err(invalid("every user can write to its directory; move your project, or run `chmod o-w` on it".into()));
        }
        let file = read_variables(
            FILE_NAME,
            "hcl",
            runtime_controller::Project::around(directory).found_text(&path)?,
        )
        .map_err(|errors| invalid(errors.to_string()))?;
        for (name, value) in file.entries() {
            if name == "programs" {
                return Err(invalid(
                    "a project cannot choose the program; pass `--set programs=FILE`".into(),
                ));
            }

            let value = value.unwrap_or_default();
            for item in value.as_array().map_or(std::slice::from_ref(&value), Vec::as_slice) {
                let text = item.as_str().map_or_else(|| item.to_string(), str::to_owned);
                set(&mut settings, name, &text, directory)
                    .map_err(|(message, hint)| invalid(format!("{message}; {hint}")))?;
            }
        }
    }
    if is_untrusted {
        settings = Settings { is_untrusted, ..Settings::default() };
    }
    for (name, text) in overrides {
        set(&mut settings, name, text, Path::new(""))
            .map_err(|(message, hint)| CommandError::Usage { message, hint })?;
    }
    Ok(settings)
}

/// Returns a message and a hint if the setting is invalid.
fn set(
    settings: &mut Settings,
    name: &str,
    text: &str,
    base: &Path,
) -> Result<(), (String, String)> {
    let Some((_, setter)) = SETTERS.iter().find(|(known, _)| *known == name) else {
        let hint =
            suggest::did_you_mean(name, SETTERS.map(|(known, _)| known)).unwrap_or_else(|| {
                "`runtime help settings` lists them; for a variable of the manifest, use `--var`"
                    .to_owned()
            });
        return Err((format!("there is no setting `{name}`"), hint));
    };
    setter(settings, text, base)
        .map_err(|expected| (format!("the setting `{name}` is invalid"), expected))
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "writes a project")]
mod tests {
    use super::*;

    #[test]
    fn command_line_overrides_the_file() {
        let project = tempfile::tempdir().unwrap();
        let text = "undo_on_failure = true\nbatch = 3\nallow_sources = [\"../shared\"]\n";
        std::fs::write(project.path().join(FILE_NAME), text).unwrap();
        let overrides = [("batch", "5"), ("allow_sources", "more")]
            .map(|(name, text)| (name.into(), text.into()));
        let settings = read(Some(project.path()), &overrides, false).unwrap();
        assert_eq!((settings.undo_on_failure, settings.batch), (true, Some(5)));
        assert_eq!(settings.allow_sources, [project.path().join("../shared"), "more".into()]);

        std::fs::write(project.path().join(FILE_NAME), "undo_on_failur = true\n").unwrap();
        let error = read(Some(project.path()), &[], false).unwrap_err().to_string();
        assert!(error.contains("did you mean `undo_on_failure`?"), "{error}");
    }

    #[test]
    fn reference_lists_each_setting() {
        let page = include_str!("../../../docs/reference/settings.md");
        for (name, _) in SETTERS {
            assert!(page.contains(&format!("| `{name}` |")), "{name}");
        }
    }
}
