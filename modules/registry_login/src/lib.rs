//! Resource type `registry_login`: the login with which root pulls images from a private registry.

use runtime_sdk::Facilities;
use runtime_sdk::processes::Status;
use runtime_sdk::simple::*;

const SHELL: Tool = Tool::new(&["/bin/sh", "-es", "**"])
    .environment(&["HOME=/root", "PATH=/usr/local/bin:/usr/bin:/bin:/snap/bin"])
    .stdin()
    .unconfined();

/// podman reads this file too. Its own is lost at each reboot.
const FUNCTIONS: &str = r#"file=/root/.docker/config.json registry=$2
[ "$registry" = docker.io ] && key=https://index.docker.io/v1/ || key=$registry
has() {
    [ -e $file ] || return 1
    case $(tr -d ' \t\n' < $file) in *"\"$key\":{$1"* | *"\"$registry\":{$1"*) ;; *) return 1 ;; esac
}
# Any entry, also with a scheme, or in the file of `podman login`.
has_any() {
    has || grep -qsF -e "\"$registry\"" -e "://$registry\"" -e "://$registry/" $file /run/containers/0/auth.json
}
client() {
    verb=$1; shift
    if command -v docker > /dev/null; then docker $verb "$@"; else podman $verb --authfile $file "$@"; fi
}
"#;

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

impl Login {
    fn script(&self, purpose: &str, body: Text) -> Call {
        let mut text = Text::from(FUNCTIONS);
        text.parts.extend(body.parts);
        SHELL.with([purpose, &self.registry]).stdin(text)
    }

    fn holds(&self, condition: Text) -> Result<bool> {
        Ok(self.script("read", condition).exit_code()? == 0)
    }

    fn is_stored(&self, username: &str, password: &Secret) -> Result<bool> {
        self.holds(
            Text::from("has '\"auth\":\"").secret(password, Encoding::Basic(username)).plain("\"'"),
        )
    }

    fn account(&self) -> Result<(&String, &Secret)> {
        let missing = || Diagnostic::new("a login needs `username` and `password`").into();
        self.username.as_ref().zip(self.password.as_ref()).ok_or_else(missing)
    }

    fn restore_on_undo(&self) -> Result<()> {
        let earlier = self.script("read", "[ ! -e $file ] || base64 $file".into()).capture()?;
        let script = Text::from("umask 077; echo '")
            .secret(&earlier, Encoding::Raw)
            .plain("' | base64 -d > $file; [ -s $file ] || rm $file");
        self.script("restore-login", script).on_undo()
    }
}

impl Simple for Login {
    const NEEDS: &[Need] = &[
        SHELL.need(),
        Need::UNDO,
        Need::PLAIN_SECRET,
        Need::shared_directory("/root/.docker"),
        Need::secret_files("/root/.docker/*"),
    ];

    fn facilities(&self) -> Facilities {
        Facilities::NETWORK
    }

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        let is_host = self.registry.starts_with(char::is_alphanumeric)
            && self.registry.chars().all(|it| it.is_ascii_alphanumeric() || ".-:".contains(it));
        require(is_host, "registry", "must be a host name, without `https://` and without a path")
    }

    fn orders(&self) -> Vec<Order> {
        vec![Order::after("service", &["docker.service".into()])]
    }

    fn exists(&self) -> Result<bool> {
        self.holds("has_any".into())
    }

    fn get(&self) -> Result<Option<Self>> {
        // A removal compares the login without its password.
        let Ok((username, password)) = self.account() else {
            return Ok(self.exists()?.then(|| self.clone()));
        };
        if self.is_stored(username, password)? {
            return Ok(Some(self.clone()));
        }
        if !self.holds("command -v docker || command -v podman".into())? {
            return Err(Error::NotReady("neither `docker` nor `podman` is installed".to_owned()));
        }
        Ok(self.exists()?.then(|| Self { password: None, ..self.clone() }))
    }

    fn set(&self, _found: Option<&Self>) -> Result<()> {
        let (username, password) = self.account()?;
        self.restore_on_undo()?;
        let script = Text::from("printf %s '").secret(password, Encoding::Base64).plain(format!(
            "' | base64 -d | client login --username {} --password-stdin \"$registry\"",
            shell_quoted(username)
        ));
        if self.script("login", script).try_run()?.status == Status::Exited(0) {
            let hint = "remove `credsStore` and `credHelpers` from /root/.docker/config.json, and a line break from the end of the password with `chomp`";
            let other =
                Diagnostic::new("the login works, but is not stored as declared").hint(hint);
            return if self.is_stored(username, password)? { Ok(()) } else { Err(other.into()) };
        }
        Err(Diagnostic::new("the registry refuses the login, or cannot be reached")
            .hint("`--reveal` shows its answer")
            .into())
    }

    fn delete(&self) -> Result<()> {
        self.restore_on_undo()?;
        let script = "! command -v podman || podman logout \"$registry\" || true\n! has_any || client logout \"$registry\"";
        self.script("logout", script.into()).run()
    }
}
