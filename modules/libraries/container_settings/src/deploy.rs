//! The settings of a deploy without an outage.

use std::net::Ipv4Addr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{CreateRequest, Inspection, InvalidSetting, LABEL, Settings, require, syntax};

/// Address on which the stand-in of a container publishes its port. The roles `nginx` and `caddy` have the same address.
pub const STAND_IN_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 250);

/// Options that two containers cannot share, or that bring a container requests past the proxy.
const EXCLUSIVE_OPTIONS: [&str; 6] =
    ["--ip", "--ip6", "--mac-address", "--network-alias", "--publish-all", "--rm"];

/// The port of a container, and the URL at which its proxy serves it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deploy {
    pub is_https: bool,
    /// Host name of the site.
    pub site: String,
    pub path: String,
    /// Port that the container publishes on `127.0.0.1`.
    pub port: u16,
    /// Time for which a container must answer before it gets requests.
    pub min_ready: Duration,
}

impl Settings {
    /// Returns the time for which a started container must keep running.
    pub fn min_ready(&self) -> Duration {
        let default = if self.zero_downtime.is_some() { 10 } else { 5 };
        Duration::from_secs(self.min_ready_seconds.unwrap_or(default).into())
    }

    /// Returns `None` without `zero_downtime`.
    pub fn deploy(&self) -> Option<Deploy> {
        let (scheme, rest) = self.zero_downtime.as_ref()?.split_once("://")?;
        let (site, path) = rest.split_once('/').unwrap_or((rest, ""));
        let is_valid = ["http", "https"].contains(&scheme)
            && syntax::is_name(site)
            && path
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"/._-~?=&%".contains(&byte));
        is_valid.then_some(Deploy {
            is_https: scheme == "https",
            site: site.to_owned(),
            path: format!("/{path}"),
            port: self.only_local_port()?,
            min_ready: self.min_ready(),
        })
    }

    fn only_local_port(&self) -> Option<u16> {
        match &syntax::bindings(self.ports.first()?)?[..] {
            [port]
                if self.ports.len() == 1
                    && port.address == "127.0.0.1"
                    && port.inner.ends_with("/tcp") =>
            {
                port.outer.parse().ok()
            }
            _ => None,
        }
    }

    pub(crate) fn check_deploy(&self) -> Result<(), InvalidSetting> {
        if self.zero_downtime.is_none() {
            return Ok(());
        }
        require(
            self.only_local_port().is_some(),
            "zero_downtime",
            "needs exactly one item in `ports`, such as `127.0.0.1:8080:80`",
        )?;
        require(
            self.deploy().is_some(),
            "zero_downtime",
            "must be a URL of the site without a port, such as `https://shop.example.org/`",
        )?;
        for flag in self.options.iter().filter_map(|option| option.split('=').next()) {
            require(
                !EXCLUSIVE_OPTIONS.contains(&flag),
                "zero_downtime",
                &format!("runs two containers at once, so it cannot have the option `{flag}`"),
            )?;
        }
        Ok(())
    }
}

impl CreateRequest {
    /// Returns the request for the container that runs the migration of `settings`. Nothing must take it for the application,
    /// so it has no ports, addresses, aliases or labels of the application, and no health check.
    pub fn of_migration(
        settings: &Settings,
        variables: &[String],
        old: Option<&Inspection>,
    ) -> Self {
        let mut options = settings.options.clone();
        options.retain(|option| {
            let flag = option.split('=').next().unwrap_or_default();
            !EXCLUSIVE_OPTIONS.contains(&flag) && !flag.contains("health")
        });
        let once = Settings {
            command: settings.migration.clone(),
            ports: Default::default(),
            labels: Default::default(),
            health: String::new(),
            options,
            restart: "no".to_owned(),
            zero_downtime: None,
            migration: Vec::new(),
            ..settings.clone()
        };

        let mut request = Self::new(&once, variables, old);
        request.body["Healthcheck"]["Test"] = serde_json::json!(["NONE"]);
        request
            .client_options
            .iter_mut()
            .for_each(|options| options.push("--no-healthcheck".into()));
        request
    }

    /// Returns how a run has deployed this container, if it had `zero_downtime`.
    pub fn deploy(&self) -> Option<Deploy> {
        serde_json::from_str::<crate::inspect::Declared>(self.body["Labels"][LABEL].as_str()?)
            .ok()?
            .deploy
    }

    /// Returns the request for a copy that publishes `port` on [`STAND_IN_ADDRESS`], and no other port. `None` if this
    /// container does not publish `port`.
    pub fn of_stand_in(&self, port: u16) -> Option<Self> {
        let mut copy = self.clone();
        let port = port.to_string();
        let (inner, _) = self.body["HostConfig"]["PortBindings"]
            .as_object()?
            .iter()
            .find(|(_, outer)| outer[0]["HostPort"] == port)?;
        copy.body["HostConfig"]["PortBindings"] =
            serde_json::json!({ inner: [{ "HostIp": STAND_IN_ADDRESS, "HostPort": port }] });
        if let Some(options) = &mut copy.client_options {
            options.retain(|option| !option.starts_with("--publish="));
            options.push(format!("--publish={STAND_IN_ADDRESS}:{port}:{inner}"));
        }
        Some(copy)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn migration_has_limits_but_gets_no_requests() {
        let settings = Settings {
            migration: vec!["migrate".into()],
            ports: ["80:80".into()].into(),
            labels: [("traefik.enable".into(), "true".into())].into(),
            options: ["--memory=1024", "--network-alias=shop"].map(Into::into).into(),
            restart: "always".into(),
            ..Settings::default()
        };
        let body = CreateRequest::of_migration(&settings, &["A=b".into()], None).body;

        let host = serde_json::json!({ "Memory": 1024, "NetworkMode": "default", "RestartPolicy": { "Name": "no" } });
        assert_eq!(body["HostConfig"], host);
        assert_eq!((&body["Cmd"][0], &body["Env"][0]), (&"migrate".into(), &"A=b".into()));
        assert!(body["NetworkingConfig"].is_null() && body["Labels"]["traefik.enable"].is_null());
    }

    #[test]
    fn check_refuses_exclusive_settings() {
        let cases = [
            ("https://a.org", "127.0.0.1:80:81", "--init", true),
            ("http://a.org/up?x=1", "127.0.0.1:80:81", "--init", true),
            ("a.org", "127.0.0.1:80:81", "--init", false),
            ("https://a.org:9/", "127.0.0.1:80:81", "--init", false),
            ("https://a.org/a b", "127.0.0.1:80:81", "--init", false),
            ("https://a.org", "80:81", "--init", false),
            ("https://a.org", "127.0.0.1::81", "--init", false),
            ("https://a.org", "127.0.0.1:80:81/udp", "--init", false),
            ("https://a.org", "127.0.0.1:80:81", "--ip=10.0.0.1", false),
        ];
        for (url, port, option, is_valid) in cases {
            let settings = Settings {
                name: "a".into(),
                zero_downtime: Some(url.into()),
                ports: [port.into()].into(),
                options: vec![option.into()],
                ..Settings::default()
            };
            assert_eq!(settings.check().is_ok(), is_valid, "{settings:?}");
        }
    }
}
