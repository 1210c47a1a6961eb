//! Resource type `acme_certificate`: a certificate of a public authority, which certbot requests and renews.

use std::collections::BTreeSet;
use std::time::Duration;

use runtime_sdk::Facilities;
use runtime_sdk::processes::Status;
use runtime_sdk::simple::*;

const ENVIRONMENT: &[&str] =
    &["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin"];

/// Its plugins edit the files of the web server for the time of the challenge, and then restore them.
const CERTBOT: Tool =
    Tool::new(&["/usr/bin/env", "certbot", "certonly", "--non-interactive", "--agree-tos", "**"])
        .environment(ENVIRONMENT)
        .unconfined()
        .exclusive()
        .only_runs();
const SHELL: Tool =
    Tool::new(&["/bin/sh", "-es", "**"]).environment(ENVIRONMENT).stdin().unconfined();

const HOOKS: &str = "/etc/letsencrypt/renewal-hooks/deploy";

/// Start of each script. `files` are all that certbot keeps of one certificate.
const PRELUDE: &str = "name=$3; files=\"live/$name archive/$name renewal/$name.conf\"\n";

/// Prints the names of the certificate, the state of the timer, and `due` in the last fifth of its lifetime. certbot
/// renews it in the last third.
const READ: &str = r#"command -v certbot > /dev/null || exit 127
path=/etc/letsencrypt/live/$name/fullchain.pem
[ -s $path ] && [ -s ${path%/*}/privkey.pem ] && text=$(openssl x509 -noout -in $path -ext subjectAltName -startdate -enddate) || exit 0
echo "$text" | grep -o 'DNS:[^, ]*'
seconds() { date +%s -d "$(echo "$text" | sed -n "s/^$1=//p")"; }
[ $(($(seconds notAfter) - $(date +%s))) -gt $((($(seconds notAfter) - $(seconds notBefore)) / 5)) ] || echo due
for timer in certbot.timer certbot-renew.timer; do
    if [ -e /usr/lib/systemd/system/$timer ] && [ ! -L /etc/systemd/system/timers.target.wants/$timer ]; then echo off $timer; fi
done"#;

/// A certificate of Let's Encrypt or another ACME authority, in `/etc/letsencrypt/live/NAME`.
#[derive(Resource, Clone)]
#[resource(name = "acme_certificate")]
struct Certificate {
    /// Name of its directory, and its only host name unless you set `names`.
    #[attribute(identity, exported)]
    name: String,
    /// Host names. One with `*.` needs a challenge through DNS.
    names: Option<BTreeSet<String>>,
    /// Plugin of certbot that answers the challenge: `nginx`, `apache`, `standalone`, or one such as `dns-cloudflare`.
    plugin: Option<String>,
    /// Instead of `plugin`: directory that a running web server serves on port 80, for all the names.
    webroot: Option<String>,
    /// Instead of `plugin`: command that publishes `$CERTBOT_VALIDATION` in the DNS, for `$CERTBOT_DOMAIN`.
    dns_hook: Option<String>,
    /// Command that removes this record again.
    dns_cleanup_hook: Option<String>,
    /// Services to reload after each new certificate. Default: `nginx` for its plugin, otherwise none.
    reload: Option<BTreeSet<String>>,
    /// Address for the account at the authority. It is used only when the account is created.
    email: Option<String>,
    /// Directory of the authority.
    #[attribute(default = "https://acme-v02.api.letsencrypt.org/directory")]
    server: String,
    /// Further options for the next request, such as `--dns-cloudflare-credentials=/etc/cloudflare.ini`.
    options: Option<Vec<String>>,
}

/// What the node has of a certificate.
struct Lineage {
    names: BTreeSet<String>,
    /// Text of its file in `renewal`.
    settings: String,
    is_due: bool,
    /// Timer of certbot that is not enabled.
    idle_timer: Option<String>,
}

impl Lineage {
    fn setting(&self, key: &str) -> Option<String> {
        let value =
            self.settings.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(" = "))?;
        let value = value.strip_suffix(',').unwrap_or(value);
        let unquoted = ["'''", "\"\"\"", "'", "\""]
            .iter()
            .find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote));
        Some(unquoted.unwrap_or(value).to_owned())
    }

    /// Returns options for the stored settings that no attribute covers. certbot forgets those that a request does not repeat.
    fn kept_options(&self, authenticator: &str) -> Vec<String> {
        let has_same_challenge = self.setting("authenticator").as_deref() == Some(authenticator);
        let option = |line: &str| {
            let key = line.split_once(" = ")?.0;
            let name = match key {
                "renew_hook" => "deploy_hook",
                "deploy_hook" | "installer" | "reuse_key" | "must_staple" | "preferred_chain"
                | "preferred_profile" => key,
                "pre_hook" | "post_hook" if has_same_challenge => key,
                "http01_port" if has_same_challenge => "http_01_port",
                _ if has_same_challenge && key.starts_with("dns_") => key,
                _ => return None,
            }
            .replace('_', "-");
            match self.setting(key)?.as_str() {
                "True" => Some(format!("--{name}")),
                "False" | "None" => None,
                value => Some(format!("--{name}={value}")),
            }
        };
        self.settings.lines().filter_map(option).collect()
    }
}

impl Certificate {
    fn script(&self, purpose: &str, body: impl Into<Text>) -> Call {
        let mut text = Text::from(PRELUDE);
        text.parts.extend(body.into().parts);
        SHELL.with([purpose, "certificate", &self.name]).stdin(text)
    }

    fn host_names(&self) -> BTreeSet<String> {
        self.names.clone().unwrap_or_else(|| BTreeSet::from([self.name.clone()]))
    }

    fn hook_path(&self) -> String {
        format!("{HOOKS}/reload-{}", self.name)
    }

    fn reloaded(&self) -> Vec<String> {
        let default = self.plugin.iter().filter(|plugin| *plugin == "nginx").cloned();
        self.reload.clone().map_or_else(|| default.collect(), Vec::from_iter)
    }

    fn reload_command(&self) -> String {
        match &self.reloaded()[..] {
            [] => String::new(),
            services => format!(
                "for unit in {}; do ! systemctl -q is-active $unit || systemctl reload-or-restart $unit; done\n",
                services.join(" ")
            ),
        }
    }

    /// Returns the script that certbot runs after each renewal of any certificate.
    fn hook(&self) -> Option<String> {
        let (name, command) = (&self.name, self.reload_command());
        (!command.is_empty()).then(|| format!("#!/bin/sh\n[ \"$RENEWED_LINEAGE\" = /etc/letsencrypt/live/{name} ] || exit 0\n{command}"))
    }

    fn lineage(&self) -> Result<Option<Lineage>> {
        let call = self.script("read", READ);
        let finished = call.try_query()?;
        if finished.status == Status::Exited(127) {
            return Err(Error::NotReady(
                "`certbot` is not installed yet; the manifest needs its package".to_owned(),
            ));
        }
        let output = String::from_utf8_lossy(&call.require_success(finished)?.stdout).into_owned();
        let names = BTreeSet::from_iter(
            output.lines().filter_map(|line| Some(line.strip_prefix("DNS:")?.to_owned())),
        );
        let settings = read_file(&format!("/etc/letsencrypt/renewal/{}.conf", self.name))?;
        Ok(settings.filter(|_| !names.is_empty()).map(|settings| Lineage {
            names,
            settings,
            is_due: output.lines().any(|line| line == "due"),
            idle_timer: output.lines().find_map(|line| Some(line.strip_prefix("off ")?.to_owned())),
        }))
    }

    /// Returns the declaration from which certbot has made `lineage`.
    fn of_lineage(&self, lineage: &Lineage) -> Self {
        let names = if lineage.names == self.host_names() {
            self.names.clone()
        } else {
            Some(lineage.names.clone())
        };
        Self {
            names,
            plugin: lineage
                .setting("authenticator")
                .filter(|plugin| !["webroot", "manual"].contains(&plugin.as_str())),
            webroot: lineage
                .setting("webroot_path")
                .filter(|_| lineage.setting("authenticator").is_some_and(|it| it == "webroot")),
            dns_hook: lineage
                .setting("manual_auth_hook")
                .filter(|_| lineage.setting("authenticator").is_some_and(|it| it == "manual")),
            dns_cleanup_hook: self
                .dns_cleanup_hook
                .as_ref()
                .and(lineage.setting("manual_cleanup_hook")),
            server: lineage.setting("server").unwrap_or_default(),
            ..self.clone()
        }
    }

    fn request_arguments(&self, earlier: Option<&Lineage>) -> Vec<String> {
        let names = Vec::from_iter(self.host_names()).join(",");
        let authenticator = self.plugin.as_deref().unwrap_or(if self.webroot.is_some() {
            "webroot"
        } else {
            "manual"
        });
        let values = [
            ("cert-name", Some(self.name.as_str())),
            ("domains", Some(&names)),
            ("server", Some(&self.server)),
            ("authenticator", Some(authenticator)),
            ("webroot-path", self.webroot.as_deref()),
            ("preferred-challenges", self.dns_hook.as_ref().map(|_| "dns")),
            ("manual-auth-hook", self.dns_hook.as_deref()),
            ("manual-cleanup-hook", self.dns_cleanup_hook.as_deref()),
            ("email", self.email.as_deref()),
        ];
        let options =
            values.into_iter().filter_map(|(option, value)| Some(format!("--{option}={}", value?)));
        let account = if self.email.is_some() {
            "--no-eff-email"
        } else {
            "--register-unsafely-without-email"
        };
        options
            .chain([account, "--force-renewal"].map(str::to_owned))
            .chain(earlier.into_iter().flat_map(|lineage| lineage.kept_options(authenticator)))
            .chain(self.options.iter().flatten().cloned())
            .collect()
    }

    fn request(&self, earlier: Option<&Lineage>) -> Result<()> {
        let finished = CERTBOT.with(self.request_arguments(earlier)).try_run()?;
        if finished.status == Status::Exited(0) {
            return Ok(());
        }
        let output =
            String::from_utf8_lossy(&[finished.stdout, finished.stderr].concat()).into_owned();
        let is_noise = |line: &str| {
            [
                "Saving debug log",
                "Ask for help",
                "Requesting a",
                "Renewing an",
                "Account registered",
                "Hint:",
            ]
            .iter()
            .any(|it| line.starts_with(it))
        };
        let lines = Vec::from_iter(
            output
                .lines()
                .map(str::trim)
                .filter(|line| !line.is_empty() && !is_noise(line))
                .take(8),
        );
        let hint = match &self.plugin {
            Some(plugin) if output.contains("does not appear to be installed") => format!("declare the package `python3-certbot-{plugin}`"),
            _ => "`/var/log/letsencrypt/letsencrypt.log` has the details. An earlier certificate stays in use".to_owned(),
        };
        Err(Diagnostic::new(format!("certbot has got no certificate: {}", lines.join(" ")))
            .hint(hint)
            .into())
    }

    /// The host keeps the files of the certificate, with its key, for an undo.
    fn restore_on_undo(&self) -> Result<()> {
        let save = "cd /etc/letsencrypt 2> /dev/null || exit 0; tar -czf - --ignore-failed-read $files 2> /dev/null | base64";
        let saved = self.script("read", save).capture()?;
        let restore =
            Text::from("cd /etc/letsencrypt 2> /dev/null || exit 0; rm -rf $files; saved='")
                .secret(&saved, Encoding::Raw)
                .plain("'\n[ -z \"$saved\" ] || echo \"$saved\" | base64 -d | tar -xzpf -");
        self.script("restore", restore).on_undo()
    }

    fn remove_files(&self) -> Result<()> {
        self.script("remove", "cd /etc/letsencrypt 2> /dev/null || exit 0; rm -rf $files").run()
    }
}

impl Simple for Certificate {
    const NEEDS: &[Need] = &[
        CERTBOT.need(),
        SHELL.need(),
        Need::UNDO,
        Need::files_in(HOOKS),
        Need::read("/etc/letsencrypt/renewal/**"),
    ];
    const TIMEOUT: Duration = Duration::from_secs(15 * 60);

    fn facilities(&self) -> Facilities {
        // A rehearsal must not use up the limits of the authority.
        Facilities::DEVICE
    }

    fn normalize(attribute: &str, value: Value) -> Value {
        match (attribute, value) {
            ("names", Value::Array(names)) => Value::from_iter(BTreeSet::from_iter(
                names.iter().filter_map(Value::as_str).map(str::to_lowercase),
            )),
            ("webroot", Value::String(path)) if path.len() > 1 => path.trim_end_matches('/').into(),
            (_, value) => value,
        }
    }

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        let is_word = |text: &str| {
            text.starts_with(char::is_alphanumeric)
                && text.chars().all(|it| it.is_ascii_alphanumeric() || "._-@".contains(it))
        };
        require(
            is_word(&self.name),
            "name",
            "must have only letters, digits and `._-`; list a name with `*` in `names`",
        )?;
        let is_host = |name: &String| {
            is_word(name.strip_prefix("*.").unwrap_or(name)) && !name.ends_with('.')
        };
        require(
            self.names.iter().all(|names| !names.is_empty() && names.iter().all(is_host)),
            "names",
            "must be host names",
        )?;
        let uses_dns = self.dns_hook.is_some()
            || self.plugin.as_ref().is_some_and(|plugin| plugin.contains("dns"));
        require(
            uses_dns || !self.host_names().iter().any(|name| name.starts_with('*')),
            "names",
            "has a wildcard, which needs `dns_hook` or a plugin for DNS",
        )?;
        require(
            [&self.plugin, &self.webroot, &self.dns_hook].into_iter().flatten().count() <= 1,
            "plugin",
            "excludes `webroot` and `dns_hook`: set only one of the three",
        )?;
        require(
            self.plugin.iter().all(|it| is_word(it) && it != "webroot" && it != "manual"),
            "plugin",
            "must name a plugin; for `webroot` and `manual`, set `webroot` or `dns_hook`",
        )?;
        self.webroot.iter().try_for_each(|path| {
            runtime_sdk::path::check(path).map_err(|error| error.at("webroot"))
        })?;
        require(
            self.dns_hook.is_some() || self.dns_cleanup_hook.is_none(),
            "dns_cleanup_hook",
            "needs `dns_hook`",
        )?;
        require(
            self.dns_hook.iter().chain(&self.dns_cleanup_hook).all(|hook| !hook.contains('\n')),
            "dns_hook",
            "must be one line",
        )?;
        require(
            self.reload.iter().flatten().all(|unit| is_word(unit)),
            "reload",
            "must be names of services",
        )?;
        require(self.server.starts_with("https://"), "server", "must start with `https://`")
    }

    fn orders(&self) -> Vec<Order> {
        let of_plugin = self
            .plugin
            .iter()
            .flat_map(|plugin| [plugin.clone(), format!("python3-certbot-{plugin}")]);
        let packages = of_plugin
            .chain(["certbot".to_owned()])
            .map(|name| Order::after("package", &[name.into()]));
        let hooks = self
            .dns_hook
            .iter()
            .chain(&self.dns_cleanup_hook)
            .filter_map(|hook| hook.split(' ').next());
        let paths = hooks.chain(self.webroot.as_deref()).map(Order::after_path);
        packages.chain(paths).chain([Order::after_all("firewall_rule")]).collect()
    }

    fn exists(&self) -> Result<bool> {
        Ok(read_file(&format!("/etc/letsencrypt/renewal/{}.conf", self.name))?.is_some())
    }

    fn get(&self) -> Result<Option<Self>> {
        require(
            self.plugin.is_some() || self.webroot.is_some() || self.dns_hook.is_some(),
            "plugin",
            "is needed for the challenge, or `webroot`, or `dns_hook`",
        )?;
        let Some(lineage) = self.lineage()? else { return Ok(None) };
        let mut found = self.of_lineage(&lineage);
        // An attribute that the manifest leaves out is not compared, so `server` reports these.
        let problems = [
            (self.names.is_none() && found.names.is_some(), "has other names"),
            (lineage.is_due, "expires soon, and was not renewed"),
            (lineage.idle_timer.is_some(), "is not renewed, since the timer of certbot is off"),
            (
                read_file(&self.hook_path())? != self.hook(),
                "reloads other services after a renewal",
            ),
        ];
        if let Some((_, problem)) =
            problems.into_iter().find(|(is_there, _)| *is_there && found.server == self.server)
        {
            found.server = format!("(the certificate {problem})");
        }
        Ok(Some(found))
    }

    fn set(&self, _found: Option<&Self>) -> Result<()> {
        let lineage = self.lineage()?;
        let is_current = |lineage: &Lineage| {
            !lineage.is_due && self.of_lineage(lineage).values().ok() == self.values().ok()
        };
        if !lineage.as_ref().is_some_and(is_current) {
            self.restore_on_undo()?;
            match lineage {
                Some(_) => self.script("reload", self.reload_command()).after_undo()?,
                // certbot would put the certificate beside the remains of an earlier one, as `NAME-0001`.
                None => self.remove_files()?,
            }
            self.request(lineage.as_ref())?;
            if lineage.is_some() {
                self.script("reload", self.reload_command()).run()?;
            }
        }
        match self.hook() {
            hook if read_file(&self.hook_path())? == hook => {}
            Some(hook) => {
                FileAccess { owner: "root", mode: 0o755 }.write(&self.hook_path(), hook)?
            }
            None => remove_file(&self.hook_path())?,
        }
        if let Some(timer) = self.lineage()?.and_then(|lineage| lineage.idle_timer) {
            self.script("stop-renewing", format!("systemctl disable --now {timer}")).on_undo()?;
            self.script("renew", format!("systemctl enable --now {timer}")).run()?;
        }
        Ok(())
    }

    fn delete(&self) -> Result<()> {
        self.restore_on_undo()?;
        self.remove_files()?;
        remove_file(&self.hook_path())
    }
}
