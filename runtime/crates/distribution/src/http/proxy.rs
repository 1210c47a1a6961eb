//! Proxy settings from the environment.

#[derive(Clone, Default, PartialEq, Eq)]
pub struct ProxySettings {
    /// Value of `https_proxy`, or of `all_proxy`.
    pub https: Option<String>,
    /// Value of `no_proxy`: comma-separated hosts that are reached directly. `*` matches all.
    pub none: String,
}

impl std::fmt::Debug for ProxySettings {
    /// Omits the proxy's address, which may contain a password.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ProxySettings")
            .field("https", &self.https.is_some())
            .field("none", &self.none)
            .finish()
    }
}

impl ProxySettings {
    /// Returns the proxy for a host. `None` for a direct connection.
    pub fn proxy_for(&self, host: &str) -> Option<&str> {
        let proxy = self.https.as_deref().filter(|proxy| !proxy.is_empty())?;
        (!self.matches_no_proxy(host)).then_some(proxy)
    }

    /// Returns true if `no_proxy` matches the host. As in other programs, a name also matches its
    /// subdomains, and a leading dot is ignored.
    fn matches_no_proxy(&self, host: &str) -> bool {
        self.none.split(',').map(str::trim).filter(|name| !name.is_empty()).any(|name| {
            let name = name.trim_start_matches("*.").trim_start_matches('.').to_ascii_lowercase();
            let beneath = host.strip_suffix(name.as_str());
            name == "*" || beneath.is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_proxy_hosts_are_reached_directly() {
        let settings = |none: &str| ProxySettings {
            https: Some("http://proxy:3128".into()),
            none: none.into(),
        };
        let of = |none: &str, host: &str| settings(none).proxy_for(host).is_some();
        assert!(of("", "example.org"));
        assert!(!of("*", "example.org"));
        assert!(!of("localhost, Example.org", "example.org"));
        assert!(!of("example.org", "files.example.org"));
        assert!(!of(".example.org", "files.example.org"));
        assert!(!of("*.example.org", "files.example.org"));
        assert!(of("example.org", "badexample.org"));
        assert!(!of("127.0.0.1", "127.0.0.1"));
        assert!(
            ProxySettings { https: Some(String::new()), none: String::new() }
                .proxy_for("a")
                .is_none()
        );
    }

    #[test]
    fn debug_output_hides_proxy_password() {
        let settings =
            ProxySettings { https: Some("http://user:hunter2@proxy".into()), none: String::new() };
        assert!(!format!("{settings:?}").contains("hunter2"));
    }
}
