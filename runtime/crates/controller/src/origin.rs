//! Finds out which project a manifest belongs to, without compiling it.

use std::path::{Component, Path};

use runtime_model::project::{ManifestName, OriginDigest, WorkingDirectory};

use crate::git::Checkout;
use crate::{Project, manifest, manifest_directory};

/// Returns the origin of the manifests in `directory`. `None` if the directory does not exist.
#[expect(clippy::disallowed_methods, reason = "names the user's project, never a node")]
pub fn origin_of_directory(directory: &Path) -> Option<OriginDigest> {
    let directory = directory.canonicalize().ok()?;

    if let Some(checkout) = Checkout::around(&directory)
        && let Some(remote) = checkout.remote()
    {
        return Some(origin_in_repository(&remote, checkout.path()));
    }
    Some(OriginDigest::of(directory.as_os_str().as_encoded_bytes()))
}

/// Returns the origin of the manifests in a `directory` of the repository at `url`. It is the same in each clone.
pub fn origin_in_repository(url: &str, directory: &Path) -> OriginDigest {
    let names: Vec<_> = directory
        .components()
        .filter(|component| *component != Component::CurDir)
        .map(|component| component.as_os_str().to_string_lossy())
        .collect();
    OriginDigest::of(format!("git\n{}\n{}", repository_name(url), names.join("/")).as_bytes())
}

/// Returns the host and the path of a remote. The protocol, its port and the login differ between colleagues, and the digest
/// of a password would confirm a guess.
fn repository_name(url: &str) -> String {
    let (authority, path) = match url.split_once("://") {
        Some((_, rest)) => rest.split_once('/').unwrap_or((rest, "")),
        // `git@host:path`, or else a path on this computer.
        None => url.split_once(':').filter(|(host, _)| !host.contains('/')).unwrap_or(("", url)),
    };

    let server = authority.rsplit('@').next().unwrap_or_default();
    let is_port = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let host = match server.rsplit_once(':') {
        Some((host, port)) if is_port(port) => host,
        _ => server,
    };

    let path = path.split('?').next().unwrap_or_default().trim_matches('/');
    let path = path.strip_suffix(".git").unwrap_or(path).trim_end_matches('/');
    format!("{}/{path}", host.to_lowercase())
}

/// Describes the directory of `manifest`. An undo must also work while that file is missing or broken.
pub fn working_directory(manifest: &Path) -> WorkingDirectory {
    let directory = manifest_directory(manifest);
    WorkingDirectory {
        origin: origin_of_directory(&directory),
        manifest: read_name(manifest, &directory),
    }
}

fn read_name(path: &Path, directory: &Path) -> Option<ManifestName> {
    let file = path.file_name()?.to_string_lossy().into_owned();
    let text = Project::around(directory).found_text(path).ok()?;
    let manifest = manifest::read_texts(&file, vec![(file.clone(), text)], &[]).ok()?;
    Some(ManifestName { owner: manifest.name, is_declared: !manifest.is_nameless })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repository_name_ignores_protocol_and_login() {
        for (url, name) in [
            ("git@example.org:ops/shop.git", "example.org/ops/shop"),
            ("example.org:/ops/shop", "example.org/ops/shop"),
            ("ssh://git@Example.org:2222/ops/shop.git/", "example.org/ops/shop"),
            ("https://example.org/ops/shop", "example.org/ops/shop"),
            ("https://ci:p@ss@example.org:8443/ops/shop.git?token=1", "example.org/ops/shop"),
            ("https://example.org/ops/blog", "example.org/ops/blog"),
            ("ssh://[fd00::1]/shop", "[fd00::1]/shop"),
            ("file:///srv/a:b/shop.git", "/srv/a:b/shop"),
            ("/srv/a:b/shop/.git", "/srv/a:b/shop"),
        ] {
            assert_eq!(repository_name(url), name, "{url}");
        }
    }
}
