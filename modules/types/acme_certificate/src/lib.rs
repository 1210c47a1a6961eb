//! Resource type `acme_certificate`: a certificate of a public authority, which certbot requests and renews.

use std::collections::BTreeSet;
use std::time::Duration;

use runtime_sdk::files::{Attributes, Detail, Object};
use runtime_sdk::processes::{Command, Status};
use runtime_sdk::simple::*;
use runtime_sdk::systemd::{self, ActiveState, FileState, JobResult};
use runtime_sdk::unstable::tools::{PathUse, declare_path};
use runtime_sdk::{Effect, Facilities, HostError, log};

const ENVIRONMENT: &[&str] =
    &["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin"];

/// Its plugins edit the files of the web server for the time of the challenge, and then restore them.
const CERTBOT: Tool =
    Tool::new(&["/usr/bin/env", "certbot", "certonly", "--non-interactive", "--agree-tos", "**"])
        .environment(ENVIRONMENT)
        .unconfined()
        .exclusive()
        .only_runs();
const VERSION: Tool =
    Tool::new(&["/usr/bin/env", "certbot", "--version"]).environment(ENVIRONMENT).only_queries();
const DESCRIBE: Tool = Tool::new(&[
    "/usr/bin/openssl",
    "x509",
    "-noout",
    "-ext",
    "subjectAltName",
    "-dates",
    "-in",
    "/etc/letsencrypt/live/*/fullchain.pem",
])
.only_queries();
const OUTLASTS: Tool = Tool::new(&[
    "/usr/bin/openssl",
    "x509",
    "-noout",
    "-checkend",
    "*",
    "-in",
    "/etc/letsencrypt/live/*/fullchain.pem",
])
.only_queries();

const ALL_HOOKS: &str = "/etc/letsencrypt/renewal-hooks";
const HOOKS: &str = "/etc/letsencrypt/renewal-hooks/deploy";
const TIMERS: [&str; 2] = ["certbot.timer", "certbot-renew.timer"];

/// Services that listen on port 80, which the plugin `standalone` needs.
const WEB_SERVERS: [&str; 5] =
    ["apache2.service", "caddy.service", "haproxy.service", "httpd.service", "nginx.service"];

/// Exit code of `env` if it does not find a program.
const NOT_FOUND: u8 = 127;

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
}

/// All that certbot keeps of one certificate.
struct LineagePaths {
    live: String,
    archive: String,
    renewal: String,
}

impl LineagePaths {
    fn of(name: &str) -> Self {
        let [live, archive, renewal] = ["live", "archive", "renewal"]
            .map(|directory| format!("/etc/letsencrypt/{directory}/{name}"));
        Self { live, archive, renewal: renewal + ".conf" }
    }

    fn all(&self) -> [&String; 3] {
        [&self.archive, &self.live, &self.renewal]
    }

    fn exists(&self) -> Result<bool> {
        Ok(list_directory(&self.live)?.or(list_directory(&self.archive)?).is_some()
            || read_file(&self.renewal)?.is_some())
    }

    fn remove(&self) -> Result<()> {
        remove_directory(&self.live)?;
        remove_directory(&self.archive)?;
        remove_file(&self.renewal)
    }

    /// Makes the certificate in `fresh` the next version of this one, as certbot does at a renewal.
    fn take_over(&self, fresh: &Self) -> Result<()> {
        let read = |path: &str| {
            read_file(path)?.ok_or_else(|| Error::new(format!("certbot has not written `{path}`")))
        };
        let versions = list_directory(&self.archive)?.into_iter().flatten().flat_map(|name| {
            name.trim_matches(|character: char| !character.is_ascii_digit()).parse::<u32>()
        });
        let version = versions.max().unwrap_or_default() + 1;
        [&self.archive, &self.live]
            .into_iter()
            .try_for_each(|directory| make_directory(directory, "root"))?;
        let files = [("cert", 0o644), ("chain", 0o644), ("fullchain", 0o644), ("privkey", 0o600)];
        for (kind, mode) in files {
            FileAccess { owner: "root", mode }.write(
                &format!("{}/{kind}{version}.pem", self.archive),
                read(&format!("{}/{kind}1.pem", fresh.archive))?,
            )?;
        }
        for (kind, _) in files {
            let link = Object::open(format!("{}/{kind}.pem", self.live).as_bytes())?;
            link.observe(Detail::empty())?;
            link.make_symlink(
                format!(
                    "{}/{kind}{version}.pem",
                    self.archive.replace("/etc/letsencrypt", "../..")
                )
                .as_bytes(),
                Attributes { owner: None, group: None, mode: None },
            )?;
        }
        write_file(
            &self.renewal,
            read(&fresh.renewal)?
                .replace(&fresh.archive, &self.archive)
                .replace(&fresh.live, &self.live),
        )?;
        fresh.remove()
    }
}

fn declare(path: &str, usage: &PathUse) -> Result<()> {
    declare_path(path, usage).map_err(|error| Error::of_host("run certbot", &error))
}

/// Returns the number of the day in a date of openssl, such as `Jan  1 00:00:00 2027 GMT`.
fn day_number(date: &str) -> Option<usize> {
    let [month, day, _, year, _] = date.split_whitespace().collect::<Vec<_>>()[..] else {
        return None;
    };
    // In a year that starts in March, the leap day comes last.
    let month = "MarAprMayJunJulAugSepOctNovDecJanFeb".find(month)? / 3;
    let year = year.parse::<usize>().ok()?.checked_sub(month / 10)?;
    Some(year * 365 + year / 4 + (153 * month + 2) / 5 + day.parse::<usize>().ok()?)
}

/// Returns `None` on a node without systemd.
fn unit_status(name: &str) -> Result<Option<systemd::Unit>> {
    match systemd::status(name) {
        Err(HostError::Unsupported(_)) => Ok(None),
        status => Ok(Some(status?)),
    }
}

fn is_active(unit: &str) -> Result<bool> {
    Ok(unit_status(unit)?.is_some_and(|unit| matches!(unit.active_state, ActiveState::Active)))
}

/// Returns the timer of certbot, if it is not enabled or is stopped.
fn idle_timer() -> Result<Option<&'static str>> {
    for timer in TIMERS {
        if unit_status(timer)?.is_some_and(|unit| match unit.file_state {
            Some(FileState::Disabled | FileState::Masked) => true,
            Some(FileState::Enabled) => !matches!(unit.active_state, ActiveState::Active),
            _ => false,
        }) {
            return Ok(Some(timer));
        }
    }
    Ok(None)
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
    /// Returns the name under which certbot requests the successor of files that it does not manage.
    fn successor_name(&self) -> String {
        format!("{}.successor", self.name)
    }

    fn reloaded_units(&self) -> impl Iterator<Item = String> {
        self.reloaded().into_iter().map(|name| full_unit_name(&name))
    }

    /// Returns true if `options` has a hook that certbot has not stored for its renewals.
    fn lacks_hook(&self, lineage: &Lineage) -> bool {
        let stored = lineage.kept_options(&lineage.setting("authenticator").unwrap_or_default());
        self.options.iter().flatten().any(|option| {
            ["--pre-hook=", "--post-hook=", "--deploy-hook="]
                .iter()
                .any(|flag| option.starts_with(flag))
                && !stored.contains(option)
        })
    }

    fn declare_inputs(&self) -> Result<()> {
        for path in ["/etc/letsencrypt/cli.ini", &LineagePaths::of(&self.name).renewal] {
            declare(path, &PathUse::Configuration(None))?;
        }
        // certbot runs each file in these directories.
        for directory in ["pre", "deploy", "post"].map(|name| format!("{ALL_HOOKS}/{name}")) {
            declare(&directory, &PathUse::Configuration(None))?;
            list_directory(&directory)?.iter().flatten().try_for_each(|name| {
                declare(&format!("{directory}/{name}"), &PathUse::Configuration(None))
            })?;
        }
        let options =
            self.options.clone().unwrap_or_default().join("\n").replace("-hook\n", "-hook=");
        let of_options = options.lines().filter_map(|option| Some(option.split_once("-hook=")?.1));
        let hooks = self
            .dns_hook
            .iter()
            .chain(&self.dns_cleanup_hook)
            .map(String::as_str)
            .chain(of_options);
        let is_interpreter = |word: &str| {
            ["bash", "env", "perl", "python3", "sh"]
                .contains(&word.rsplit('/').next().unwrap_or(word))
        };
        let programs = hooks.filter_map(|hook| {
            hook.split(' ')
                .find(|word| !is_interpreter(word) && !word.starts_with('-') && !word.contains('='))
        });
        programs
            .filter(|path| runtime_sdk::path::check(path).is_ok())
            .try_for_each(|path| declare(path, &PathUse::Configuration(None)))?;
        self.webroot.iter().try_for_each(|webroot| {
            declare(
                &format!("{}/.well-known/acme-challenge", webroot.trim_end_matches('/')),
                &PathUse::Data,
            )
        })
    }

    fn warn_of_renewal(&self, lineage: Option<&Lineage>) -> Result<()> {
        let has = |keys: &[&str]| {
            lineage.is_some_and(|lineage| keys.iter().any(|key| lineage.setting(key).is_some()))
                || self.options.iter().flatten().any(|option| option.contains("-hook"))
        };
        if self.reload.is_none()
            && self.reloaded().is_empty()
            && !has(&["renew_hook", "deploy_hook", "post_hook", "installer"])
        {
            log::warning(
                "no service learns of a renewed certificate; list your services in `reload`, or write `reload = []`",
            );
        }
        if self.plugin.as_deref() == Some("standalone")
            && !has(&["pre_hook", "http01_port", "http01_address"])
        {
            for server in WEB_SERVERS {
                if is_active(server)? {
                    log::warning(&format!(
                        "each renewal fails if `{server}` has port 80; use `webroot`, or stop that service with `--pre-hook=` in `options`"
                    ));
                }
            }
        }
        Ok(())
    }

    fn host_names(&self) -> BTreeSet<String> {
        self.names.clone().unwrap_or_else(|| BTreeSet::from([self.name.to_lowercase()]))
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
        let name = &self.name;
        let command = self.reload_command();
        (!command.is_empty()).then(|| format!("#!/bin/sh\n[ \"$RENEWED_LINEAGE\" = /etc/letsencrypt/live/{name} ] || exit 0\n{command}"))
    }

    /// Returns `None` unless certbot manages a whole certificate of this name.
    fn lineage(&self) -> Result<Option<Lineage>> {
        let paths = LineagePaths::of(&self.name);
        let has_key = list_directory(&paths.live)?
            .is_some_and(|names| names.iter().any(|name| name == "privkey.pem"))
            && list_directory(&paths.archive)?
                .is_some_and(|names| names.iter().any(|name| name.starts_with("privkey")));
        let (Some(settings), true) = (read_file(&paths.renewal)?, has_key) else { return Ok(None) };
        let output =
            String::from_utf8_lossy(&DESCRIBE.with([&self.name]).try_query()?.stdout).into_owned();
        let names = output
            .split([' ', ',', '\n'])
            .filter_map(|word| Some(word.strip_prefix("DNS:")?.to_owned()))
            .collect();
        let day =
            |field: &str| output.lines().find_map(|line| day_number(line.strip_prefix(field)?));
        let Some((first, last)) = day("notBefore=").zip(day("notAfter=")) else { return Ok(None) };
        // certbot renews in the last third of the lifetime, so its timer has failed by the last fifth.
        let last_fifth = last.saturating_sub(first) as u64 * 86_400 / 5;
        Ok(Some(Lineage {
            names,
            settings,
            is_due: OUTLASTS.with([&last_fifth.to_string(), &self.name]).exit_code()? != 0,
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
            webroot: if lineage.setting("authenticator").is_some_and(|name| name == "webroot") {
                lineage.setting("webroot_path")
            } else {
                None
            },
            dns_hook: if lineage.setting("authenticator").is_some_and(|name| name == "manual") {
                lineage.setting("manual_auth_hook")
            } else {
                None
            },
            dns_cleanup_hook: self
                .dns_cleanup_hook
                .as_ref()
                .and(lineage.setting("manual_cleanup_hook")),
            server: lineage.setting("server").unwrap_or_default(),
            ..self.clone()
        }
    }

    fn request_arguments(&self, name: &str, earlier: Option<&Lineage>) -> Vec<String> {
        let names = self.host_names().into_iter().collect::<Vec<_>>().join(",");
        let authenticator = self.plugin.as_deref().unwrap_or(if self.webroot.is_some() {
            "webroot"
        } else {
            "manual"
        });
        let values = [
            ("cert-name", Some(name)),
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

    fn request(&self, name: &str, earlier: Option<&Lineage>) -> Result<()> {
        LineagePaths::of(name)
            .all()
            .into_iter()
            .try_for_each(|path| declare(path, &PathUse::Output))?;
        let finished = CERTBOT.with(self.request_arguments(name, earlier)).try_run()?;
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
            .any(|prefix| line.starts_with(prefix))
        };
        let lines: Vec<_> = output
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty() && !is_noise(line))
            .take(8)
            .collect();
        let hint = match &self.plugin {
            Some(plugin) if output.contains("does not appear to be installed") => format!("declare the package `python3-certbot-{plugin}`"),
            _ => "`/var/log/letsencrypt/letsencrypt.log` has the details. If there is an earlier certificate, it stays in use".to_owned(),
        };
        Err(Diagnostic::new(format!("certbot has got no certificate: {}", lines.join(" ")))
            .hint(hint)
            .into())
    }

    fn renew(&self, lineage: Option<&Lineage>) -> Result<()> {
        let own = LineagePaths::of(&self.name);
        let successor = LineagePaths::of(&self.successor_name());
        if !own.exists()? {
            return self.request(&self.name, None);
        }
        if lineage.is_some() {
            self.request(&self.name, lineage)?;
        } else {
            // certbot refuses a name with files that it does not manage, and a server may need these files until the request has succeeded.
            successor.remove()?;
            self.request(&self.successor_name(), None)?;
            own.take_over(&successor)?;
        }
        for unit in self.reloaded_units() {
            if is_active(&unit)? && !matches!(systemd::reload_or_restart(&unit)?, JobResult::Done) {
                return Err(Diagnostic::new(format!(
                    "`{unit}` has not loaded the new certificate"
                ))
                .hint(format!("read its log: `journalctl -u {unit}`"))
                .into());
            }
        }
        Ok(())
    }
}

impl Simple for Certificate {
    const NEEDS: &[Need] = &[
        CERTBOT.need(),
        VERSION.need(),
        DESCRIBE.need(),
        OUTLASTS.need(),
        Need::objects("systemd", &["read", "restart"], "*"),
        Need::objects("systemd", &["enable", "start"], "certbot*.timer"),
        Need::UNDO,
        Need::files_in(HOOKS),
        Need::objects("files", &["read", "write"], "/etc/letsencrypt/**"),
    ];
    const TIMEOUT: Duration = Duration::from_secs(15 * 60);

    fn facilities(&self) -> Facilities {
        // A rehearsal must not use up the limits of the authority.
        Facilities::DEVICE
    }

    fn normalize(attribute: &str, value: Value) -> Value {
        match (attribute, value) {
            ("names", Value::Array(names)) => Value::from_iter(
                names
                    .iter()
                    .filter_map(Value::as_str)
                    .map(str::to_lowercase)
                    .collect::<BTreeSet<_>>(),
            ),
            ("webroot", Value::String(path)) if path.len() > 1 => path.trim_end_matches('/').into(),
            (_, value) => value,
        }
    }

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        let is_word = |text: &str| {
            text.starts_with(char::is_alphanumeric)
                && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-@".contains(c))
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
            self.plugin
                .iter()
                .all(|plugin| is_word(plugin) && plugin != "webroot" && plugin != "manual"),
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
        // certbot stores these values in a file, in which a further line can be a hook.
        for (attribute, value) in [
            ("server", Some(&self.server)),
            ("email", self.email.as_ref()),
            ("webroot", self.webroot.as_ref()),
        ] {
            require(
                !value.is_some_and(|text| {
                    text.contains(|character: char| {
                        character.is_control() || "\u{2028}\u{2029}".contains(character)
                    })
                }),
                attribute,
                "must be one line",
            )?;
        }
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

    fn uses(&self) -> Vec<Effect> {
        let mut effects = Vec::from(TIMERS.map(|timer| Effect::unit(timer, &["enable", "start"])));
        for paths in [&self.name, &self.successor_name()].map(|name| LineagePaths::of(name)) {
            let trees = [&paths.live, &paths.archive].map(|directory| format!("{directory}/**"));
            effects.extend(
                paths.all().into_iter().chain(&trees).map(|path| Effect::write_path(path.as_str())),
            );
        }
        effects.push(Effect::read_path(format!("{ALL_HOOKS}/**")));
        effects.extend(self.reloaded_units().map(|unit| Effect::unit(&unit, &["restart"])));
        if self.plugin.as_deref() == Some("standalone") {
            effects.extend(WEB_SERVERS.map(|unit| Effect::unit(unit, &["read"])));
        }
        effects
    }

    /// A hook or an option can run any command as root, and certbot writes to the webroot. So a policy must list each of them.
    fn commands(&self) -> Vec<Command> {
        let values = [
            ("manual-auth-hook", &self.dns_hook),
            ("manual-cleanup-hook", &self.dns_cleanup_hook),
            ("webroot-path", &self.webroot),
        ];
        let options = values
            .into_iter()
            .filter_map(|(flag, value)| Some(format!("--{flag}={}", value.as_ref()?)));
        let options: Vec<_> = options.chain(self.options.iter().flatten().cloned()).collect();
        let start = Command::new("/usr/bin/env")
            .argument("certbot")
            .argument(format!("--cert-name={}", self.name));
        (!options.is_empty())
            .then(|| options.into_iter().fold(start, Command::argument))
            .into_iter()
            .collect::<Vec<_>>()
    }

    fn exists(&self) -> Result<bool> {
        Ok(read_file(&LineagePaths::of(&self.name).renewal)?.is_some())
    }

    fn get(&self) -> Result<Option<Self>> {
        require(
            self.plugin.is_some() || self.webroot.is_some() || self.dns_hook.is_some(),
            "plugin",
            "is needed for the challenge, or `webroot`, or `dns_hook`",
        )?;
        self.declare_inputs()?;
        let lineage = self.lineage()?;
        self.warn_of_renewal(lineage.as_ref())?;
        let lost = lineage
            .as_ref()
            .map(|lineage| Vec::from_iter(&lineage.names - &self.host_names()))
            .unwrap_or_default();
        require(
            self.names.is_some() || lost.is_empty(),
            "names",
            &format!(
                "must list the names to keep, since the certificate would lose {}",
                lost.join(" and ")
            ),
        )?;
        // The start of certbot takes a second, and its timer shows that it is installed.
        if unit_status(TIMERS[0])?
            .is_none_or(|timer| !matches!(timer.file_state, Some(FileState::Enabled)))
            && VERSION.call().exit_code()? == NOT_FOUND
        {
            return Err(Error::NotReady(
                "`certbot` is not installed yet; check that a role or a resource installs its package".to_owned(),
            ));
        }
        Ok(lineage.map(|lineage| self.of_lineage(&lineage)))
    }

    fn problems(&self) -> Result<Vec<String>> {
        let Some(lineage) = self.lineage()? else { return Ok(Vec::new()) };
        let problems = [
            (lineage.is_due, "expires soon, and was not renewed"),
            (self.lacks_hook(&lineage), "is renewed without the hook in `options`"),
            (idle_timer()?.is_some(), "is not renewed, since the timer of certbot is off"),
            (
                read_file(&self.hook_path())? != self.hook(),
                "reloads other services after a renewal",
            ),
        ];
        Ok(problems
            .into_iter()
            .filter(|(is_there, _)| *is_there)
            .map(|(_, problem)| problem.to_owned())
            .collect())
    }

    fn set(&self, _found: Option<&Self>) -> Result<()> {
        let lineage = self.lineage()?;
        let is_current = |lineage: &Lineage| {
            !lineage.is_due
                && !self.lacks_hook(lineage)
                && self.of_lineage(lineage).values().ok() == self.values().ok()
        };
        if !lineage.as_ref().is_some_and(is_current) {
            self.renew(lineage.as_ref())?;
        }
        match self.hook() {
            hook if read_file(&self.hook_path())? == hook => {}
            Some(hook) => {
                FileAccess { owner: "root", mode: 0o755 }.write(&self.hook_path(), hook)?
            }
            None => remove_file(&self.hook_path())?,
        }
        if let Some(timer) = idle_timer()? {
            systemd::enable(timer)?;
            systemd::start(timer)?;
        }
        Ok(())
    }

    fn delete(&self) -> Result<()> {
        LineagePaths::of(&self.name).remove()?;
        remove_file(&self.hook_path())
    }
}
