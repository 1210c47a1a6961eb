//! Other sources of apt. It stops working if two of them have the same address and suite, but
//! another key.

use runtime_sdk::processes::{self, Command, Status};
use runtime_sdk::{Effect, NodeResult, Progress, log};
use text_files::readers::files_in;
use text_files::text_file::{observe, read_text};

pub const APT_GET: &str = "/usr/bin/apt-get";

const SOURCES_LIST: &str = "/etc/apt/sources.list";
const SOURCES_DIRECTORY: &str = "/etc/apt/sources.list.d";

/// One source in a file.
#[derive(Debug, PartialEq, Eq)]
struct Source {
    /// Number of its first line, from 1.
    line: usize,
    /// Each address with each suite.
    releases: Vec<(String, String)>,
    key: Option<String>,
}

pub fn effects() -> impl Iterator<Item = Effect> {
    let paths = [
        SOURCES_LIST.to_owned(),
        SOURCES_DIRECTORY.to_owned(),
        format!("{SOURCES_DIRECTORY}/**"),
        APT_GET.to_owned(),
    ];
    paths.map(Effect::read_path).into_iter().chain([Effect::program(APT_GET, &["run"])])
}

/// Returns the command that fetches the release file of the sources at `path`, and checks its
/// signature.
pub fn update_command(path: &str) -> Command {
    let sources = format!("Dir::Etc::sourcelist={path}");
    let options = [
        &sources,
        "Dir::Etc::sourceparts=-",
        // In apt's own directory, the release file would make all other lists seem new.
        "Dir::State=/var/cache/apt",
        "Dir::State::lists=runtime",
        "Dir::Cache::pkgcache=",
        "Debug::NoLocking=1",
        "Acquire::Retries=0",
        "Acquire::http::Timeout=15",
        "Acquire::Languages=none",
        "Acquire::IndexTargets::deb::Packages::DefaultEnabled=false",
    ];
    let command = Command::new(APT_GET)
        .argument("update")
        .argument("--no-list-cleanup")
        .argument("--error-on=any");
    options.iter().fold(command, |command, option| command.argument(format!("-o{option}").as_str()))
}

/// Returns apt's message if it refuses what the server of the sources at `path` sends. A server
/// that does not answer only causes a warning.
pub fn refusal(path: &str, progress: &mut Progress) -> NodeResult<Option<String>> {
    if observe(APT_GET)?.is_none() {
        return Ok(None);
    }
    let finished =
        progress.stepwise("let apt try the repository", processes::run(&update_command(path)))?;
    if finished.status == Status::Exited(0) {
        return Ok(None);
    }
    let stderr = String::from_utf8_lossy(&finished.stderr);
    let is_refusal = |line: &&str| {
        line.contains("GPG error")
            || line.contains("signature")
            || line.contains("not signed")
            || line.contains("Release file")
    };
    let refusal = stderr.lines().find(is_refusal).map(str::to_owned);
    if refusal.is_none() {
        log::warning(&format!(
            "apt could not check the repository: {}",
            finished.last_words(300).unwrap_or_default()
        ));
    }
    Ok(refusal)
}

/// Returns the sources in all files but the one at `path`, each with its place.
fn other_sources(path: &str) -> NodeResult<Vec<(String, Source)>> {
    let mut others = Vec::new();
    for file in [SOURCES_LIST.to_owned()]
        .into_iter()
        .chain(files_in(SOURCES_DIRECTORY)?)
        .filter(|file| file != path)
    {
        let parse = match file.rsplit('.').next() {
            Some("list") => parse_one_line_sources,
            Some("sources") => parse_deb822_sources,
            _ => continue,
        };
        let sources = parse(&read_text(&file)?.unwrap_or_default());
        others.extend(
            sources.into_iter().map(|source| (format!("`{file}`, line {}", source.line), source)),
        );
    }
    Ok(others)
}

/// Returns the reason why the file at `path` with this text would break apt, or change the priority
/// of another source.
pub fn conflict(path: &str, text: &str, has_priority: bool) -> NodeResult<Option<String>> {
    let own = parse_deb822_sources(text);
    let reason = |own: &Source, place: &str, other: &Source| {
        if own.key != other.key
            && own.releases.iter().any(|release| other.releases.contains(release))
        {
            return Some(format!(
                "{place}, has the same source with another key, which apt refuses; remove it"
            ));
        }
        (has_priority && own.releases.iter().any(|(own, _)| other.releases.iter().any(|(other, _)| host(own) == host(other)))).then(|| {
            format!("`priority` would also hold for {place}, which has the same host; pin the suite with a `file` in `/etc/apt/preferences.d`")
        })
    };
    Ok(other_sources(path)?
        .iter()
        .find_map(|(place, other)| own.iter().find_map(|own| reason(own, place, other))))
}

/// Returns the reason why removing the file at `path` and its key would not remove the repository,
/// or break another. If it is only `undeclared`, a file of the same name that somebody else has written can stay.
pub fn removal_obstacle(path: &str, key: &str, undeclared: bool) -> NodeResult<Option<String>> {
    let list = format!("`{}list`", path.trim_end_matches("sources"));
    Ok(other_sources(path)?.iter().find_map(|(place, other)| {
        if other.key.as_deref() == Some(key) {
            Some(format!("{place}, needs the key `{key}` too"))
        } else {
            (!undeclared && place.starts_with(&list))
                .then(|| format!("{place}, still has the repository; remove that file"))
        }
    }))
}

/// Returns the host of an address without its scheme, as a pin names it.
pub fn host(address: &str) -> &str {
    let authority = address.split('/').next().unwrap_or_default();
    let server = authority.rsplit('@').next().unwrap_or_default();
    server.split(':').next().unwrap_or_default()
}

fn release(address: &str, suite: &str) -> (String, String) {
    // apt takes `http` and `https` for the same source, and `file:/a` for `file:///a`.
    let address = address
        .split_once(':')
        .map_or(address, |(_, rest)| rest.strip_prefix("//").unwrap_or(rest));
    (address.trim_end_matches('/').to_owned(), suite.to_owned())
}

/// Parses the format `deb [OPTIONS] ADDRESS SUITE`.
fn parse_one_line_sources(text: &str) -> Vec<Source> {
    let source = |(index, line): (usize, &str)| {
        let (_, rest) = line
            .trim_start()
            .split_once(char::is_whitespace)
            .filter(|(kind, _)| matches!(*kind, "deb" | "deb-src"))?;
        let (options, rest) = rest
            .trim_start()
            .strip_prefix('[')
            .and_then(|rest| rest.split_once(']'))
            .unwrap_or(("", rest));
        let key = options
            .split_whitespace()
            .find_map(|option| option.strip_prefix("signed-by="))
            .map(str::to_owned);
        let mut words = rest.split_whitespace();
        Some(Source { line: index + 1, releases: vec![release(words.next()?, words.next()?)], key })
    };
    text.lines().enumerate().filter_map(source).collect()
}

/// Parses the format with one field a line.
fn parse_deb822_sources(text: &str) -> Vec<Source> {
    let lines: Vec<(usize, &str)> =
        text.lines().enumerate().filter(|(_, line)| !line.starts_with('#')).collect();
    let source = |paragraph: &[(usize, &str)]| {
        let fields = || paragraph.iter().filter_map(|(_, line)| line.split_once(':'));
        let field = |name: &str| {
            fields()
                .find(|(found, _)| found.eq_ignore_ascii_case(name))
                .map(|(_, value)| value.trim())
        };
        if field("Enabled") == Some("no") {
            return None;
        }
        let addresses = field("URIs")?;
        let suites = field("Suites")?;
        let releases = addresses.split_whitespace().flat_map(|address| {
            suites.split_whitespace().map(move |suite| release(address, suite))
        });
        Some(Source {
            line: paragraph.first()?.0 + 1,
            releases: releases.collect(),
            key: field("Signed-By").map(str::to_owned),
        })
    };
    lines.split(|(_, line)| line.trim().is_empty()).filter_map(source).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_formats_give_the_same_source() {
        let source = || {
            vec![Source {
                line: 2,
                releases: vec![("a.org/b".into(), "c".into())],
                key: Some("/k".into()),
            }]
        };
        assert_eq!(
            parse_one_line_sources(
                "# deb x y\ndeb [arch=amd64 signed-by=/k] http://a.org/b/ c main\n"
            ),
            source()
        );
        assert_eq!(
            parse_deb822_sources(
                "\nURIs: https://a.org/b\nsuites: c\nSigned-By: /k\n\nURIs: x\nSuites: y\nEnabled: no\n"
            ),
            source()
        );
    }
}
