//! Finds the paths that Compose reads, so that the host can check them.

use std::collections::BTreeSet;

use container_settings::syntax::normal_path;
use runtime_sdk::simple::{Error, Result, Tool, Value};
use runtime_sdk::unstable::tools::PathUse;

use crate::declare;

/// An included file can lie anywhere. Compose sees it in the same sandbox.
pub const PRINT: Tool = Tool::new(&["/bin/cat", "/*"]).only_queries();

fn children(value: &Value) -> Vec<&Value> {
    match value {
        Value::Array(items) => items.iter().collect(),
        Value::Object(members) => members.values().collect(),
        _ => Vec::new(),
    }
}

/// Returns a path, or those in a list. The long form has them in `path`.
fn paths(value: &Value) -> Vec<&str> {
    match value {
        Value::Array(items) => items.iter().flat_map(paths).collect(),
        Value::Object(_) => paths(&value["path"]),
        _ => value.as_str().into_iter().collect::<Vec<_>>(),
    }
}

pub fn directory_of(file: &str) -> &str {
    file.rsplit_once('/').unwrap_or_default().0
}

/// The members of the group `docker` can start any container anyway.
pub fn trusted() -> PathUse {
    PathUse::Configuration(Some("docker".to_owned()))
}

/// Returns an empty text for a missing file.
pub fn read(path: &str) -> Result<String> {
    Ok(String::from_utf8_lossy(&PRINT.with([path.trim_start_matches('/')]).try_query()?.stdout)
        .into_owned())
}

/// Fails if a container could edit the project, and so get any rights with the next run.
pub fn refuse_writable_files(config: &Value, files: &[String]) -> Result<()> {
    for service in children(&config["services"]) {
        let mounts = children(&service["volumes"]);
        let has_node = service["privileged"] == true
            || mounts
                .iter()
                .filter_map(|mount| mount["source"].as_str())
                .any(container_settings::exposes_node);
        let may_be_root = service["user"]
            .as_str()
            .is_none_or(|user| matches!(user.split(':').next(), Some("0" | "root")));
        let mut written = mounts
            .iter()
            .filter(|mount| mount["read_only"] != true)
            .filter_map(|mount| mount["source"].as_str());
        if may_be_root
            && !has_node
            && let Some(path) = written
                .find(|path| files.iter().any(|file| std::path::Path::new(file).starts_with(path)))
        {
            return Err(Error::new(format!(
                "a container could edit the project through its mount of `{path}`, and so become root; add `:ro`, mount a subdirectory, or set `user` of the service"
            )));
        }
    }
    Ok(())
}

/// Declares the files of a project, and all files that these include. Whoever can change one of them can start any container.
///
/// Returns their paths. Many applications mount their `.env`, so that file counts only if the project uses a variable.
pub fn declare_all(files: &[String]) -> Result<Vec<String>> {
    let usage = trusted();
    // The paths in an override are relative to the first file.
    let mut unread: Vec<_> =
        files.iter().map(|file| (file.clone(), directory_of(&files[0]).to_owned())).collect();
    let mut visited = BTreeSet::new();
    let mut has_variable = false;
    while let Some((file, base)) = unread.pop() {
        if !visited.insert((file.clone(), base.clone())) {
            continue;
        }
        let absolute = |path: &str| {
            if path.starts_with('/') {
                path.to_owned()
            } else {
                normal_path(&format!("{base}/{path}"))
            }
        };
        [&file, &absolute(".env")].into_iter().try_for_each(|path| declare(path, &usage))?;
        // Compose itself reports a missing file.
        let text = read(&file)?.replace("!override", "").replace("!reset", "");
        has_variable |= text.contains('$');
        let documents: Vec<Value> = serde_saphyr::from_str_multiple(&text).map_err(|error| {
            Error::NotReady(format!(
                "`{file}` is not valid YAML, in line {}",
                error.location().map_or(1, |place| place.line())
            ))
        })?;
        let [services, includes] = ["services", "include"].map(|key| {
            documents.iter().flat_map(|document| children(&document[key])).collect::<Vec<_>>()
        });
        let mut variables: Vec<_> = services
            .iter()
            .chain(&includes)
            .flat_map(|part| paths(&part["env_file"]))
            .map(absolute)
            .collect();
        variables.extend(includes.iter().filter_map(|include| {
            Some(absolute(include["project_directory"].as_str()?) + "/.env")
        }));
        let mut included = Vec::new();
        for part in includes
            .iter()
            .copied()
            .chain(services.iter().map(|service| &service["extends"]["file"]))
        {
            let files: Vec<_> = paths(part).into_iter().map(absolute).collect();
            let directory = part["project_directory"]
                .as_str()
                .map(absolute)
                .or(files.first().map(|first| directory_of(first).to_owned()));
            included.extend(
                files.into_iter().map(|file| (file, directory.clone().unwrap_or_default())),
            );
        }
        if variables
            .iter()
            .map(|path| if path.contains("/$") { path } else { directory_of(path) })
            .chain(included.iter().map(|(path, _)| path.as_str()))
            .any(|path| path.contains(['$', '~']))
        {
            return Err(Error::new(format!(
                "`{file}` includes a path with a variable, so nothing can check who controls it; write the path itself"
            )));
        }
        variables.iter().try_for_each(|path| declare(path, &usage))?;
        unread.extend(included);
    }

    let (mut paths, directories): (Vec<_>, Vec<_>) = visited.into_iter().unzip();
    if has_variable {
        paths.extend(directories.iter().map(|directory| format!("{directory}/.env")));
    }
    Ok(paths)
}

/// Returns the paths of the node that containers and builds get, from the output of `docker compose config`.
pub fn mounted_paths(config: &Value) -> impl Iterator<Item = &str> {
    let mut values = Vec::new();
    for service in children(&config["services"]) {
        values.extend(children(&service["volumes"]).into_iter().map(|mount| &mount["source"]));
        values.extend([&service["build"]["context"], &service["build"]["dockerfile"]]);
        values.extend(children(&service["build"]["additional_contexts"]));
    }
    values.extend(
        ["configs", "secrets"]
            .iter()
            .flat_map(|kind| children(&config[kind]))
            .map(|source| &source["file"]),
    );
    values.extend(
        children(&config["volumes"]).into_iter().map(|volume| &volume["driver_opts"]["device"]),
    );
    values.into_iter().filter_map(Value::as_str).filter(|path| path.starts_with('/'))
}
