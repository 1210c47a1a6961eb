//! Resource type `registry_login`: the login with which root pulls images from a private registry.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use runtime_sdk::simple::*;
use runtime_sdk::unstable::containers;
use runtime_sdk::{Effect, Facilities, assets};
use serde_json::json;

/// podman reads this file too.
const LOGINS: &str = "/root/.docker/config.json";

/// File of `podman login`, which podman prefers. It is lost at each reboot.
const LOGINS_OF_PODMAN: &str = "/run/containers/0/auth.json";

const PRIVATE: FileAccess = FileAccess { owner: "root", mode: 0o600 };
const MAX_PASSWORD_BYTES: u32 = 1 << 20;

/// The login with which Docker and podman pull images from a private registry.
#[derive(Resource, Clone)]
#[resource(name = "registry_login")]
struct Login {
    /// Host name of the registry, such as `ghcr.io`, `docker.io` or `registry.example.org:5000`.
    #[attribute(identity)]
    registry: String,
    /// Name of the account.
    username: Option<String>,
    /// Its password or token.
    password: Option<Secret>,
}

fn read_logins(path: &str) -> Result<Value> {
    let Some(text) = read_file(path)?.filter(|text| !text.trim().is_empty()) else {
        return Ok(json!({}));
    };
    let is_valid = |logins: &Value| {
        logins.is_object() && (logins["auths"].is_object() || logins["auths"].is_null())
    };
    serde_json::from_str(&text)
        .ok()
        .filter(is_valid)
        .ok_or_else(|| Error::NotReady(format!("`{path}` is not valid; mend or delete that file")))
}

impl Login {
    fn key(&self) -> &str {
        if self.registry == "docker.io" { "https://index.docker.io/v1/" } else { &self.registry }
    }

    /// Takes the entries of the registry out, also those with a scheme or a path. Returns true if there was one.
    fn remove_from(&self, logins: &mut Value) -> bool {
        let Some(entries) = logins["auths"].as_object_mut() else { return false };
        let count = entries.len();
        entries.retain(|key, _| {
            key != self.key()
                && key.rsplit("://").next().and_then(|address| address.split('/').next())
                    != Some(&self.registry)
        });
        entries.len() < count
    }

    fn remove_from_file(&self, path: &str) -> Result<()> {
        let mut logins = read_logins(path)?;
        if self.remove_from(&mut logins) {
            PRIVATE.write(path, format!("{logins:#}\n"))
        } else {
            Ok(())
        }
    }

    fn account(&self) -> Result<(&String, &Secret)> {
        self.username
            .as_ref()
            .zip(self.password.as_ref())
            .ok_or_else(|| Error::NotReady("a login needs `username` and `password`".to_owned()))
    }

    fn entry(&self) -> Result<Value> {
        let (username, password) = self.account()?;
        let password =
            assets::read(&format!("secret:{}", password.as_ref()), 0, MAX_PASSWORD_BYTES)?;
        Ok(
            json!({ "auth": BASE64_STANDARD.encode([username.as_bytes(), b":", &password].concat()) }),
        )
    }
}

impl Simple for Login {
    const NEEDS: &[Need] = &[
        Need::objects("containers", &["use"], "*"),
        Need::objects("files", &["read", "write"], LOGINS_OF_PODMAN),
        Need::PLAIN_SECRET,
        Need::shared_directory("/root/.docker"),
        Need::secret_files("/root/.docker/*"),
    ];

    fn uses(&self) -> Vec<Effect> {
        vec![
            Effect::object("container-registry", &self.registry, &["use"]),
            Effect::write_path(LOGINS_OF_PODMAN),
        ]
    }

    fn facilities(&self) -> Facilities {
        Facilities::NETWORK
    }

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        let is_host = self.registry.starts_with(char::is_alphanumeric)
            && self.registry.chars().all(|c| c.is_ascii_alphanumeric() || ".-:".contains(c));
        require(is_host, "registry", "must be a host name, without `https://` and without a path")
    }

    fn orders(&self) -> Vec<Order> {
        vec![Order::after("service", &["docker.service".into()])]
    }

    fn exists(&self) -> Result<bool> {
        let mut logins = read_logins(LOGINS)?;
        if [&logins["credsStore"], &logins["credHelpers"][self.key()]]
            .iter()
            .any(|helper| helper.as_str().is_some_and(|name| !name.is_empty()))
        {
            return Err(Error::NotReady(format!(
                "a credential helper has this login; remove `credsStore` and `credHelpers` from `{LOGINS}`"
            )));
        }
        Ok(self.remove_from(&mut logins) || self.remove_from(&mut read_logins(LOGINS_OF_PODMAN)?))
    }

    fn get(&self) -> Result<Option<Self>> {
        if !self.exists()? {
            return self.account().map(|_| None);
        }
        // A removal compares the login without its password.
        let is_stored = self.account().is_err()
            || read_logins(LOGINS)?["auths"][self.key()]["auth"] == self.entry()?["auth"];
        Ok(Some(if is_stored { self.clone() } else { Self { password: None, ..self.clone() } }))
    }

    fn problems(&self) -> Result<Vec<String>> {
        Ok((self.account().is_ok() && PRIVATE.holds_for(LOGINS)? == Some(false))
            .then(|| "its file lacks the mode 0600".to_owned())
            .into_iter()
            .collect::<Vec<_>>())
    }

    fn set(&self, _found: Option<&Self>) -> Result<()> {
        let (username, password) = self.account()?;
        containers::check_login(
            &self.registry,
            username,
            &Text::empty().secret(password, Encoding::Raw),
        )
        .map_err(|error| Error::of_host("log in", &error))?;
        let mut logins = read_logins(LOGINS)?;
        logins["auths"][self.key()] = self.entry()?;
        self.remove_from_file(LOGINS_OF_PODMAN)?;
        make_directory("/root/.docker", "root")?;
        PRIVATE.write(LOGINS, format!("{logins:#}\n"))
    }

    fn delete(&self) -> Result<()> {
        [LOGINS_OF_PODMAN, LOGINS].into_iter().try_for_each(|path| self.remove_from_file(path))
    }
}
