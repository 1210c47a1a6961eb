//! Finds the package repositories of the node or the image, and opens the relay for them.
//!
//! Those of the manifest stay closed: any server could be written into a list of sources.

use std::fs::{self, File};
use std::io::Read as _;
use std::path::Path;

use runtime_command::error::CommandError;
use rustix::fs::{Mode, OFlags, ResolveFlags};
use url::Url;

use crate::copy::NodeCopy;
use crate::relay::NamedBy;

/// Files and directories in which package managers find their repositories.
const SOURCES: [&str; 10] = [
    "/etc/apk/repositories",
    "/etc/apk/repositories.d",
    "/etc/apt/mirrors",
    "/etc/apt/sources.list",
    "/etc/apt/sources.list.d",
    "/etc/dnf/repos.d",
    "/etc/pacman.conf",
    "/etc/pacman.d",
    "/etc/yum.repos.d",
    "/etc/zypp/repos.d",
];

const APT_SETTINGS: [&str; 2] = ["/etc/apt/apt.conf", "/etc/apt/apt.conf.d"];

/// This file of the copy comes after any proxy of the node.
const APT_PROXY_FILE: &str = "/etc/apt/apt.conf.d/zz-runtime-rehearsal";

/// Bytes that are read of each file.
const MAX_FILE_BYTES: u64 = 1 << 20;

pub fn open(copy: &NodeCopy) -> Result<(), CommandError> {
    let of_root = |named_by, root| {
        let texts: Vec<_> = SOURCES.iter().flat_map(|path| texts(root, path)).collect();
        let parts =
            texts.iter().flat_map(|text| text.split("\n\n")).flat_map(|text| text.split("\n["));
        parts
            .filter(|part| !is_disabled(part))
            .flat_map(addresses)
            .map(|url| (named_by, url))
            .collect::<Vec<_>>()
    };
    let repositories =
        [of_root(NamedBy::Node, Path::new("/")), of_root(NamedBy::Image, &copy.origin)].concat();
    let settings =
        APT_SETTINGS.iter().flat_map(|path| texts(Path::new("/"), path)).collect::<String>();
    let is_proxy = |line: &&str| {
        line.to_lowercase().contains("http::proxy ") && !line.trim_start().starts_with("//")
    };
    let proxy = settings.lines().filter(is_proxy).flat_map(addresses).last();
    copy.relay.allow(repositories.into_iter(), proxy);
    let own = copy.settings.borrow().proxy.clone();
    let lines = format!(
        "Acquire::http::Proxy \"{own}\";\nAcquire::https::Proxy \"{own}\";\nAcquire::http::Pipeline-Depth 0;\n"
    );
    copy.write(APT_PROXY_FILE, &lines)
}

/// Returns false for a file that package managers ignore, such as a backup.
fn is_read(path: &Path) -> bool {
    let extensions = ["conf", "d", "list", "repo", "sources"];
    path.extension().is_none_or(|extension| extensions.iter().any(|known| extension == *known))
}

/// Returns true for a paragraph of apt, or a section of dnf, that is switched off.
fn is_disabled(source: &str) -> bool {
    let mut lines = source.lines().map(|line| line.to_lowercase().replace(' ', ""));
    lines.any(|line| {
        ["enabled:no", "enabled=0", "enabled=false", "enabled=no"].contains(&line.as_str())
    })
}

/// Returns the content of a file beneath `root`, or of the files in a directory.
fn texts(root: &Path, path: &str) -> Vec<String> {
    let names = fs::read_dir(root.join(&path[1..])).into_iter().flatten().flatten();
    let paths = names.map(|entry| Path::new(path).join(entry.file_name())).chain([path.into()]);
    let read = |path| {
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let root = File::open(root).ok()?;
        let file = File::from(
            rustix::fs::openat2(root, path, flags, Mode::empty(), ResolveFlags::IN_ROOT).ok()?,
        );
        file.metadata()
            .ok()?
            .is_file()
            .then(|| std::io::read_to_string(file.take(MAX_FILE_BYTES)).ok())?
    };
    let mut paths: Vec<_> = paths.filter(|path| is_read(path)).collect();
    paths.sort();
    paths.into_iter().filter_map(read).collect()
}

/// Returns the addresses in a text, except those in comments.
fn addresses(text: &str) -> Vec<Url> {
    let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    let words = lines.flat_map(|line| {
        line.split(|c: char| c.is_whitespace() || "\"',;".contains(c))
            .take_while(|word| !word.starts_with('#'))
    });
    let start = |word: &str| word.find("http://").or_else(|| word.find("https://"));
    words.filter_map(|word| Url::parse(&word[start(word)?..]).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_in_comments_do_not_count() {
        let text = "# deb http://old.example/ x\ndeb [arch=amd64] http://a.example:81/d x # http://b.example\n\
                    baseurl=https://c.example/$releasever\nURIs: mirror+http://d.example/list file:/srv";
        let origins: Vec<_> =
            addresses(text).iter().map(|address| address.origin().ascii_serialization()).collect();
        assert_eq!(origins, ["http://a.example:81", "https://c.example", "http://d.example"]);
    }
}
