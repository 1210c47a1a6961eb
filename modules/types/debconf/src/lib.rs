//! Resource type `debconf`: the answer to a question of a Debian package.

use runtime_sdk::simple::*;

const ENVIRONMENT: &[&str] = &["LC_ALL=C.UTF-8", "PATH=/usr/sbin:/usr/bin:/sbin:/bin"];
const DATABASE: &str = "/var/cache/debconf";

const COMMUNICATE: Tool = Tool::new(&["/usr/bin/debconf-communicate"])
    .environment(ENVIRONMENT)
    .stdin()
    .writes("/var/cache/debconf/**");
const SET_SELECTIONS: Tool = Tool::new(&["/usr/bin/debconf-set-selections"])
    .environment(ENVIRONMENT)
    .stdin()
    .writes("/var/cache/debconf/**")
    .only_runs();

/// Exits with 0 if the question has no password, or the one on standard input.
const COMPARE_PASSWORD: Tool = Tool::new(&[
    "/bin/sh",
    "-c",
    r#"IFS= read -r wanted; reply=$(echo "GET $0" | debconf-communicate); test "${reply% }" = 0 || test "$reply" = "0 $wanted""#,
    "*",
])
.environment(ENVIRONMENT)
.stdin()
.only_queries();

const PACKAGE_STATUS: Tool =
    Tool::new(&["/usr/bin/dpkg-query", "-W", "-f=${db:Status-Status}", "--", "*"]).only_queries();

/// The answer to a question that a Debian package asks when it is installed.
#[derive(Resource, Clone)]
#[resource(name = "debconf")]
struct Answer {
    /// Name of the question, such as `postfix/mailname`.
    #[attribute(identity)]
    question: String,
    /// Package that asks. The answer then comes before this `package` only, and not before all.
    package: Option<String>,
    /// The answer: a text, true or false, or a list of choices.
    value: Option<Value>,
    /// The answer to a question for a password, in place of `value`.
    password: Option<Secret>,
}

/// Returns the type of an answer and its notation in debconf.
fn notation(value: &Value) -> Option<(&'static str, String)> {
    let choice = |item: &Value| item.as_str().map(|text| text.replace(',', r"\,"));
    Some(match value {
        Value::Bool(flag) => ("boolean", flag.to_string()),
        Value::String(text) => ("string", text.clone()),
        Value::Number(number) => ("string", number.to_string()),
        Value::Array(items) => {
            ("multiselect", items.iter().map(choice).collect::<Option<Vec<_>>>()?.join(", "))
        }
        _ => return None,
    })
}

impl Answer {
    fn asking_package(&self) -> &str {
        self.package.as_deref().unwrap_or(self.question.split('/').next().unwrap_or_default())
    }

    /// Warns that a new answer changes nothing, if its package has already asked.
    fn warn_if_installed(&self) -> Result<()> {
        let package = self.asking_package();
        if PACKAGE_STATUS.with([package]).try_query()?.stdout == b"installed" {
            runtime_sdk::log::warning(&format!(
                "`{package}` is already installed, and does not read this answer; change its own configuration instead"
            ));
        }
        Ok(())
    }

    /// Returns the reply to a command, or `None` if debconf does not know the question.
    fn ask(&self, command: &str, argument: &str) -> Result<Option<String>> {
        let call = COMMUNICATE.call().stdin(format!("{command} {} {argument}\n", self.question));
        let finished = call.try_query()?;
        if finished.stdout.starts_with(b"10 ") {
            return Ok(None);
        }
        let reply = String::from_utf8_lossy(&call.require_success(finished)?.stdout).into_owned();
        Ok(Some(reply.trim_end_matches('\n').get(2..).unwrap_or_default().to_owned()))
    }
}

impl Simple for Answer {
    const NEEDS: &[Need] = &[
        COMMUNICATE.need(),
        SET_SELECTIONS.need(),
        COMPARE_PASSWORD.need(),
        PACKAGE_STATUS.need(),
        Need::shared_directory(DATABASE),
        Need::secret_files("/var/cache/debconf/passwords.dat"),
        Need::PLAIN_SECRET,
    ];

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        let is_word = |text: &str| {
            !text.is_empty()
                && text.chars().all(|c| c.is_ascii_alphanumeric() || "+-./_".contains(c))
        };
        require(is_word(&self.question), "question", "must be a name such as `postfix/mailname`")?;
        require(is_word(self.asking_package()), "package", "must be the name of a package")?;
        require(
            self.value.is_none() || self.password.is_none(),
            "value",
            "cannot stand beside `password`",
        )?;
        let is_line = |(_, text): (_, String)| {
            !text.contains(char::is_control)
                && !text.replace(r"\,", "").contains('\\')
                && text.trim() == text
        };
        let is_valid = self.value.as_ref().is_none_or(|value| notation(value).is_some_and(is_line));
        require(
            is_valid,
            "value",
            "must be one line of text, true or false, or a list; a secret belongs in `password`",
        )
    }

    fn orders(&self) -> Vec<Order> {
        // Any package can bring the one that asks.
        vec![match &self.package {
            Some(package) => Order::before("package", &[package.as_str().into()]),
            None => Order::before_all("package"),
        }]
    }

    /// A question that is not marked as seen has only its default.
    fn exists(&self) -> Result<bool> {
        Ok(self.ask("FGET", "seen")?.is_some_and(|seen| seen == "true"))
    }

    fn get(&self) -> Result<Option<Self>> {
        require(
            self.value.is_some() || self.password.is_some(),
            "value",
            "or `password` is missing",
        )?;
        // Debconf keeps all answers but passwords in a file that everybody can read.
        let kind = self.ask("METAGET", "type")?;
        let is_password = kind.as_ref().map(|kind| kind == "password");
        require(
            is_password != Some(self.password.is_none()),
            "password",
            "is for the questions that ask for one, and `value` for all others",
        )?;
        let is_boolean = self.value.as_ref().is_some_and(Value::is_boolean);
        require(
            is_boolean || kind.is_none_or(|kind| kind != "boolean"),
            "value",
            "must be true or false",
        )?;
        // Packages wipe a password and its mark once they have used it.
        let mut password = self.password.if_unchanged()?;
        if let Some(secret) = password.as_ref()
            && is_password == Some(true)
        {
            let line = Text::empty().secret(secret, Encoding::Line).plain("\n");
            if COMPARE_PASSWORD.with([&self.question]).stdin(line).exit_code()? != 0 {
                password = None;
            }
        }
        if password.is_none() && !self.exists()? {
            self.warn_if_installed()?;
            return Ok(None);
        }
        let Some(declared) = &self.value else {
            return Ok(Some(Self { password, ..self.clone() }));
        };
        let text = self.ask("GET", "")?.unwrap_or_default();
        let is_same = notation(declared).is_some_and(|(_, wanted)| wanted == text);
        if !is_same {
            self.warn_if_installed()?;
        }
        Ok(Some(Self {
            value: Some(if is_same { declared.clone() } else { text.into() }),
            ..self.clone()
        }))
    }

    fn set(&self, _found: Option<&Self>) -> Result<()> {
        let (kind, text) =
            self.value.as_ref().and_then(notation).unwrap_or(("password", String::new()));
        // Another type would replace that of the package.
        let kind = self.ask("METAGET", "type")?.unwrap_or(kind.to_owned());
        let line = Text::from(format!("{} {} {kind} {text}", self.asking_package(), self.question));
        let line =
            self.password.iter().fold(line, |line, password| line.secret(password, Encoding::Line));
        SET_SELECTIONS.call().stdin(line.plain("\n")).writes(DATABASE).run()
    }

    fn delete(&self) -> Result<()> {
        COMMUNICATE.call().stdin(format!("RESET {}\n", self.question)).writes(DATABASE).run()
    }
}
