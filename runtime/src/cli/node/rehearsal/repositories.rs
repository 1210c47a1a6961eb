//! Finds the package repositories that the node or the manifest names, and opens the relay for them.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

use host_access::PATH;
use runtime_bundle::Bundle;
use runtime_model::catalog::{Catalog, CatalogState, Resource};
use runtime_model::selection::Selection;
use rustix::fs::{Mode, OFlags, ResolveFlags};
use url::Url;

use super::copy::NodeCopy;
use super::relay::NamedBy;
use crate::cli::error::CliError;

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

pub(super) fn open(
    copy: &NodeCopy,
    bundle: &Bundle,
    catalog: &Catalog,
    selection: &Selection,
) -> Result<(), CliError> {
    let left_out = selection.left_out(catalog);
    let of_root = |root| SOURCES.iter().flat_map(move |path| texts(root, path));
    let of_node = of_root(Path::new("/")).flat_map(|text| {
        let named_by = |part| if is_disabled(part) { NamedBy::Manifest } else { NamedBy::Node };
        let parts = text.split("\n\n").flat_map(|it| it.split("\n["));
        Vec::from_iter(parts.map(|part| (named_by(part), part.to_owned())))
    });
    let of_image = of_root(&copy.origin).map(|text| (NamedBy::Image, text));
    let of_manifest = catalog
        .resources
        .iter()
        .filter(|it| is_source(it) && !left_out.contains_key(&it.id))
        .flat_map(|it| declared_texts(it, bundle));
    let sources = of_node.chain(of_manifest.map(|text| (NamedBy::Manifest, text))).chain(of_image);
    let repositories = sources
        .flat_map(|(named_by, text)| addresses(&text).into_iter().map(move |url| (named_by, url)));
    let settings =
        APT_SETTINGS.iter().flat_map(|path| texts(Path::new("/"), path)).collect::<String>();
    let is_proxy = |line: &&str| {
        line.to_lowercase().contains("http::proxy ") && !line.trim_start().starts_with("//")
    };
    let proxy = settings.lines().filter(is_proxy).flat_map(addresses).last();
    copy.relay.allow(repositories, proxy);
    let own = copy.settings.borrow().proxy.clone();
    let lines = format!(
        "Acquire::http::Proxy \"{own}\";\nAcquire::https::Proxy \"{own}\";\nAcquire::http::Pipeline-Depth 0;\n"
    );
    copy.write(APT_PROXY_FILE, &lines)
}

fn is_source(resource: &Resource) -> bool {
    let mut paths =
        resource.claims.iter().filter(|it| it.domain == PATH).map(|it| it.key.display());
    paths.any(|path| {
        is_read(Path::new(&path))
            && SOURCES.iter().any(|source| Path::new(&path).starts_with(source))
    })
}

/// Returns false for a file that package managers ignore, such as a backup.
fn is_read(path: &Path) -> bool {
    let extensions = ["conf", "d", "list", "repo", "sources"];
    path.extension().is_none_or(|it| extensions.iter().any(|known| it == *known))
}

/// Returns true for a paragraph of apt, or a section of dnf, that is switched off. A manifest may enable it.
fn is_disabled(source: &str) -> bool {
    let mut lines = source.lines().map(|line| line.to_lowercase().replace(' ', ""));
    lines.any(|line| {
        ["enabled:no", "enabled=0", "enabled=false", "enabled=no"].contains(&line.as_str())
    })
}

/// Returns the attributes of a resource, and its content.
fn declared_texts(resource: &Resource, bundle: &Bundle) -> Vec<String> {
    let state = match &resource.state {
        CatalogState::Compiled { desired, .. } => desired.text().to_owned(),
        deferred => serde_json::json!(deferred).to_string(),
    };
    let assets = bundle.assets().filter(|(digest, _)| state.contains(&digest.hex()));
    let mut texts =
        Vec::from_iter(assets.filter_map(|(digest, _)| text(bundle.asset_reader(digest).ok()?)));
    texts.push(state.replace("\\n", "\n"));
    texts
}

fn text(source: impl Read) -> Option<String> {
    std::io::read_to_string(source.take(MAX_FILE_BYTES)).ok()
}

/// Returns the content of a file beneath `root`, or of the files in a directory.
fn texts(root: &Path, path: &str) -> Vec<String> {
    let names = fs::read_dir(root.join(&path[1..])).into_iter().flatten().flatten();
    let paths = names.map(|it| Path::new(path).join(it.file_name())).chain([path.into()]);
    let read = |path| {
        let (flags, root) =
            (OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC, File::open(root).ok()?);
        let file = File::from(
            rustix::fs::openat2(root, path, flags, Mode::empty(), ResolveFlags::IN_ROOT).ok()?,
        );
        file.metadata().ok()?.is_file().then(|| text(file))?
    };
    let mut paths = Vec::from_iter(paths.filter(|it| is_read(it)));
    paths.sort();
    paths.into_iter().filter_map(read).collect()
}

/// Returns the addresses in a text, except those in comments.
fn addresses(text: &str) -> Vec<Url> {
    let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    let words = lines.flat_map(|line| {
        line.split(|c: char| c.is_whitespace() || "\"',;".contains(c))
            .take_while(|it| !it.starts_with('#'))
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
        let origins =
            Vec::from_iter(addresses(text).iter().map(|it| it.origin().ascii_serialization()));
        assert_eq!(origins, ["http://a.example:81", "https://c.example", "http://d.example"]);
    }
}
