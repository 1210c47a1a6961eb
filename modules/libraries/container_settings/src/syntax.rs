//! Ports, volumes and options as `docker run` takes them, and the one spelling in which they are compared.

use std::collections::BTreeSet;
use std::net::IpAddr;

/// Options for which the type has an attribute, with that attribute.
const REPLACED_OPTIONS: [(&str, &str); 13] = [
    ("--entrypoint", "entrypoint"),
    ("--env", "environment"),
    ("--env-file", "environment"),
    ("--health-cmd", "health"),
    ("--label", "labels"),
    ("--mount", "volumes"),
    ("--name", "name"),
    ("--network", "networks"),
    ("--publish", "ports"),
    ("--restart", "restart"),
    ("--rm", "ensure"),
    ("--user", "user"),
    ("--volume", "volumes"),
];

/// Returns one published port in its shortest form.
pub fn port(address: &str, outer: &str, inner: &str) -> String {
    let inner = inner.strip_suffix("/tcp").unwrap_or(inner);
    match address.parse() {
        Ok(IpAddr::V6(address)) => format!("[{address}]:{outer}:{inner}"),
        Ok(IpAddr::V4(address)) if !address.is_unspecified() => {
            format!("{address}:{outer}:{inner}")
        }
        _ if outer.is_empty() => inner.to_owned(),
        _ => format!("{outer}:{inner}"),
    }
}

/// One published port.
pub struct PortBinding {
    /// Empty for all addresses.
    pub address: String,
    /// Port or range on the node. Empty if the engine picks a port.
    pub outer: String,
    /// Port in the container, such as `80/tcp`.
    pub inner: String,
}

/// Returns each port of `[[ADDRESS:][OUTER]:]INNER[/PROTOCOL]`, where both can be ranges. `None` for any other text.
pub fn bindings(text: &str) -> Option<Vec<PortBinding>> {
    let (text, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    let (rest, inner) = text.rsplit_once(':').unwrap_or(("", text));
    let (address, outer) = rest.rsplit_once(':').unwrap_or(("", rest));
    let address = address.trim_matches(['[', ']']);
    let range = |text: &str| {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        Some(first.parse::<u16>().ok()?..=last.parse().ok()?)
            .filter(|range| *range.start() > 0 && !range.is_empty())
    };
    let inner = range(inner)?;
    // Without an outer port, or with a range for one inner port, the engine picks one.
    let outer = match range(outer) {
        Some(ports) if ports.len() == inner.len() => {
            ports.map(|port| port.to_string()).collect::<Vec<_>>()
        }
        Some(_) if inner.len() == 1 => vec![outer.to_owned()],
        None if outer.is_empty() => vec![String::new(); inner.len()],
        _ => return None,
    };
    let is_valid = (!rest.contains(':') || address.parse::<IpAddr>().is_ok())
        && ["tcp", "udp", "sctp"].contains(&protocol);
    let pairs = outer.iter().zip(inner);
    is_valid.then(|| {
        pairs
            .map(|(outer, inner)| PortBinding {
                address: address.to_owned(),
                outer: outer.clone(),
                inner: format!("{inner}/{protocol}"),
            })
            .collect()
    })
}

fn spelled(binding: &PortBinding) -> String {
    port(&binding.address, &binding.outer, &binding.inner)
}

/// Returns the [`bindings`] in their shortest form.
pub fn ports(text: &str) -> Option<Vec<String>> {
    Some(bindings(text)?.iter().map(spelled).collect())
}

pub fn all_ports(texts: &BTreeSet<String>) -> BTreeSet<String> {
    texts.iter().filter_map(|text| ports(text)).flatten().collect()
}

/// A volume or a path of the node in a container.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mount {
    /// `None` for an anonymous volume.
    pub source: Option<String>,
    pub target: String,
    pub is_read_only: bool,
}

impl Mount {
    /// Parses `[SOURCE:]TARGET[:OPTIONS]`.
    pub fn parse(text: &str) -> Option<Self> {
        let (source, target, options) = match text.split(':').collect::<Vec<_>>()[..] {
            [target] => (None, target, ""),
            [source, target] => (Some(source), target, ""),
            [source, target, options] => (Some(source), target, options),
            _ => return None,
        };
        let source = match source {
            Some(source) if source.starts_with('/') => Some(normal_path(source)),
            Some(source) if !is_name(source) => return None,
            source => source.map(str::to_owned),
        };
        let is_read_only = options.split(',').any(|option| option == "ro");
        target.starts_with('/').then(|| Self { source, target: normal_path(target), is_read_only })
    }

    pub fn text(&self) -> String {
        let source = self.source.as_ref().map(|source| format!("{source}:")).unwrap_or_default();
        format!("{source}{}{}", self.target, if self.is_read_only { ":ro" } else { "" })
    }
}

/// Returns an absolute path without `.`, `..` and repeated slashes, as an engine cleans it.
pub fn normal_path(text: &str) -> String {
    let mut parts = Vec::new();
    for part in text.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            name => parts.push(name),
        }
    }
    format!("/{}", parts.join("/"))
}

/// Returns true for a valid name of a container, a volume or a network.
pub fn is_name(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c))
}

/// Returns the attribute to write instead of an option.
pub fn attribute_for(option: &str) -> Option<&'static str> {
    let flag = option.split('=').next().unwrap_or_default();
    let replaced = REPLACED_OPTIONS.iter().find(|(replaced, _)| *replaced == flag);
    if !option.starts_with("--network=container:") {
        replaced.map(|(_, attribute)| *attribute)
    } else {
        None
    }
}

/// Returns an option as the engine reports it.
pub fn normal_option(option: &str) -> String {
    let bytes = |size: &str| {
        let size = size.to_lowercase();
        let number = size.trim_end_matches(|c: char| c.is_ascii_alphabetic());
        let power = "bkmg".find(size[number.len()..].chars().next().unwrap_or('b'))?;
        Some((number.parse::<f64>().ok()? * 1024_f64.powi(power as i32)) as u64)
    };
    match option.split_once('=') {
        Some((flag @ ("--memory" | "--shm-size"), size)) if let Some(bytes) = bytes(size) => {
            format!("{flag}={bytes}")
        }
        Some(("--cpus", count)) if let Ok(count) = count.parse::<f64>() => {
            format!("--cpus={count}")
        }
        Some((flag @ ("--cap-add" | "--cap-drop"), name)) => {
            format!("{flag}={}", name.to_uppercase().trim_start_matches("CAP_"))
        }
        Some((flag, "true")) => flag.to_owned(),
        _ => option.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_have_one_spelling() {
        for (text, expected) in [
            ("8080:80", Some("8080:80")),
            ("0.0.0.0:8080:80/tcp", Some("8080:80")),
            ("127.0.0.1:53:53/udp", Some("127.0.0.1:53:53/udp")),
            ("[0::1]:90-91:80-81", Some("[::1]:90:80 [::1]:91:81")),
            ("80", Some("80")),
            ("127.0.0.1::80", Some("127.0.0.1::80")),
            ("90-92:80", Some("90-92:80")),
            ("90-92:80-81", None),
            ("localhost:80:80", None),
            ("0:80", None),
        ] {
            assert_eq!(ports(text).map(|all| all.join(" ")).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn mounts_have_one_spelling() {
        for (text, expected) in [
            ("data:/data/", Some("data:/data")),
            ("/srv//a/:/a:Z,ro", Some("/srv/a:/a:ro")),
            ("/:/host:rw", Some("/:/host")),
            ("/data", Some("/data")),
            ("./data:/data", None),
            ("data:data", None),
        ] {
            assert_eq!(Mount::parse(text).map(|mount| mount.text()).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn options_have_one_spelling() {
        for (text, expected) in [
            ("--memory=1.5G", "--memory=1610612736"),
            ("--shm-size=64mb", "--shm-size=67108864"),
            ("--cpus=.50", "--cpus=0.5"),
            ("--cap-add=cap_net_admin", "--cap-add=NET_ADMIN"),
            ("--init=true", "--init"),
        ] {
            assert_eq!(normal_option(text), expected);
        }
    }
}
