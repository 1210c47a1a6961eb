//! Addresses of modules and releases.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use url::Url;

const NOTATION: &str = "write `oci://REGISTRY/REPOSITORY:TAG`";

/// A tag in a registry: `oci://registry.example.org/acme/site:stable`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reference {
    /// Host and port.
    pub(crate) registry: String,
    pub(crate) repository: String,
    pub tag: String,
    /// True for `oci+http://`.
    pub is_plain: bool,
}

impl FromStr for Reference {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (scheme, rest) = text.split_once("://").ok_or(NOTATION)?;
        let (registry, rest) = rest.split_once('/').ok_or(NOTATION)?;
        if registry.contains('@') {
            return Err("an address cannot have a login: use `docker login`".to_owned());
        }
        let (repository, tag) =
            rest.split_once(':').ok_or(format!("the tag is missing: {NOTATION}"))?;
        let is_word = |word: &str| {
            word.starts_with(|c: char| c.is_ascii_alphanumeric())
                && word.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
        };
        let is_valid = matches!(scheme, "oci" | "oci+http")
            && registry.chars().all(|c| c.is_ascii_alphanumeric() || ".-:[]".contains(c))
            && Url::parse(&format!("https://{registry}")).is_ok()
            && repository.split('/').all(is_word)
            && !repository.contains(|c: char| c.is_ascii_uppercase())
            && repository.len() <= 255
            && is_word(tag)
            && tag.len() <= 100;
        if !is_valid {
            return Err(format!("{NOTATION}, with the repository in lower case"));
        }
        let [registry, repository, tag] = [registry, repository, tag].map(str::to_owned);
        Ok(Self { registry, repository, tag, is_plain: scheme == "oci+http" })
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_plain { "oci+http" } else { "oci" };
        write!(f, "{scheme}://{}/{}:{}", self.registry, self.repository, self.tag)
    }
}

/// The place of a release.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Address {
    Registry(Reference),
    /// A directory on a web server. The path ends with a slash.
    Web(Url),
    Directory(PathBuf),
}

impl Address {
    /// Returns the name under which a release for this place is signed: repository and tag, or the
    /// name of the directory.
    pub fn channel(&self) -> String {
        match self {
            Self::Registry(it) => format!("{}:{}", it.repository, it.tag),
            Self::Web(url) => url.path().rsplit('/').nth(1).unwrap_or_default().to_owned(),
            Self::Directory(path) => {
                path.file_name().unwrap_or_default().to_string_lossy().into_owned()
            }
        }
    }
}

impl FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once("://") {
            Some(("oci" | "oci+http", _)) => text.parse().map(Self::Registry),
            Some(("https" | "http", _)) => {
                let url = Url::parse(&format!("{}/", text.trim_end_matches('/')));
                let url = url.map_err(|error| error.to_string())?;
                if !url.username().is_empty()
                    || url.password().is_some()
                    || text.contains(['?', '#'])
                {
                    return Err("the address of a directory has no login, `?` or `#`".to_owned());
                }
                Ok(Self::Web(url))
            }
            None if text.starts_with("./")
                || text.starts_with("../")
                || PathBuf::from(text).is_absolute() =>
            {
                Ok(Self::Directory(text.into()))
            }
            _ => Err(format!("{NOTATION}, `https://HOST/DIRECTORY` or `./DIRECTORY`")),
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Registry(reference) => reference.fmt(f),
            Self::Web(url) => f.write_str(url.as_str().trim_end_matches('/')),
            Self::Directory(path) => path.display().fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_have_channels() {
        for (text, channel) in [
            ("oci://r.example:5000/acme/site:stable", "acme/site:stable"),
            ("oci+http://[::1]:5000/site:1.2", "site:1.2"),
            ("https://example.org/releases/stable", "stable"),
            ("./public/stable", "stable"),
        ] {
            let address: Address = text.parse().unwrap();
            assert_eq!((address.to_string().as_str(), address.channel().as_str()), (text, channel));
        }
    }

    #[test]
    fn ambiguous_addresses_are_rejected() {
        for text in [
            "oci://r.example/site",
            "oci://r.example/../v2:a",
            "oci://r.example/site:a?b",
            "oci://ann:secret@r.example/site:a",
            "oci://r.example#/site:a",
            "https://ann:secret@example.org/a",
            "r.example/site:stable",
        ] {
            assert!(
                text.parse::<Address>().is_err_and(|error| !error.contains("secret")),
                "{text}"
            );
        }
    }
}
