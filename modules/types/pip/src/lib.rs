//! Resource type `pip`: Python packages in a virtual environment.

use std::time::Duration;

use runtime_sdk::Facilities;
use runtime_sdk::processes::{Server, Status, server_of_url};
use runtime_sdk::simple::*;

const VENV: Tool =
    Tool::new(&["/usr/bin/env", "/*", "-Im", "venv", "/*"]).user("*").writes("/**").only_runs();

/// Files of the node and of the user do not configure it, so each node installs the same.
const PIP: Tool = Tool::new(&[
    "/usr/bin/env",
    "/*/bin/python",
    "-Im",
    "pip",
    "--no-input",
    "--no-cache-dir",
    "--disable-pip-version-check",
    "**",
])
.environment(&["PATH=/usr/bin:/bin", "PIP_CONFIG_FILE=/dev/null"])
.user("*")
.connect("tcp:*")
.writes("/**");

const PYPI: &str = "https://pypi.org/simple";

const PYTHON: Tool =
    Tool::new(&["/usr/bin/env", "/*/bin/python", "-Ic", "*"]).user("*").only_queries();

/// Prints a file of the environment that neither `venv` nor a package has brought.
const FOREIGN_FILE: &str = r"import importlib.metadata as metadata, os, re, sys
own = {os.path.realpath(it.locate()) for package in metadata.distributions() for it in package.files or []}
top = os.path.realpath(sys.prefix)
paths = (f'{directory}/{name}' for directory, _, names in os.walk(top) for name in names)
names = (path[len(top) + 1:] for path in paths if os.path.realpath(path) not in own)
made = r'pyvenv.cfg|.gitignore|bin/([aA]ctivate(\.\w+)?|(py|\U0001d70b)thon[0-9.]*)|.*/__pycache__/.*'
print(next((name for name in names if not re.fullmatch(made, name)), ''))";

/// Python packages in a virtual environment, which is created if it is missing.
#[derive(Resource, Clone)]
#[resource(name = "pip", holds_data)]
struct Environment {
    /// Absolute path of the virtual environment. Its parent must exist.
    #[attribute(identity)]
    path: String,
    /// Requirements as pip takes them, such as `django==5.2.1` or `gunicorn>=23`.
    #[attribute(default = Vec::<String>::new())]
    packages: Vec<String>,
    /// Absolute path of a file on the node with more requirements.
    requirements: Option<String>,
    /// Upgrades the packages to the highest versions that the requirements allow. Each run then asks the index.
    #[attribute(default = false)]
    upgrade: bool,
    /// User that runs pip and owns the files.
    #[attribute(default = "root", role = NeededUser)]
    user: String,
    /// Absolute path of the interpreter that creates the environment.
    #[attribute(default = "/usr/bin/python3")]
    python: String,
    /// Address of the index, or the absolute path of a directory with wheels.
    #[attribute(default = "https://pypi.org/simple")]
    index: String,
    /// Servers from which files come, besides the index, as `tcp:HOST:PORT`.
    #[attribute(default = Vec::<String>::new())]
    servers: Vec<String>,
}

impl Environment {
    fn pip(&self, arguments: &[&str]) -> Call {
        PIP.with([&self.path[1..]].iter().chain(arguments))
            .user(&self.user)
            .writes(&self.path)
            .offline()
    }

    /// Returns a call of `pip install` that may reach the index.
    fn install(&self, arguments: &[&str]) -> Call {
        let mut source = if self.index.starts_with('/') {
            vec!["install", "--no-index", "--find-links", &self.index]
        } else {
            vec!["install", "--index-url", &self.index]
        };
        source.extend(self.upgrade.then_some("--upgrade"));
        self.servers()
            .into_iter()
            .fold(self.pip(&[&source, arguments].concat()), |call, server| call.connect(&server))
    }

    fn is_environment(&self) -> Result<bool> {
        Ok(read_file(&format!("{}/pyvenv.cfg", self.path))?.is_some())
    }

    fn has_pip(&self) -> Result<bool> {
        Ok(self.pip(&["--version"]).try_query()?.status == Status::Exited(0))
    }

    /// Returns true if an installation with these arguments has nothing to do. Only `upgrade` asks the index.
    fn satisfies(&self, requirements: &[&str]) -> Result<bool> {
        let arguments = [&["--dry-run", "--quiet", "--report=-"], requirements].concat();
        let finished = if self.upgrade {
            self.install(&arguments).try_query()?
        } else {
            self.pip(&[&["install", "--no-index"], &arguments[..]].concat()).try_query()?
        };
        let report = serde_json::from_slice::<Value>(&finished.stdout).unwrap_or_default();
        Ok(finished.status == Status::Exited(0)
            && report["install"].as_array().is_some_and(Vec::is_empty))
    }

    fn arguments(&self) -> Vec<&str> {
        let file = self.requirements.iter().flat_map(|path| ["-r", path]);
        file.chain(self.packages.iter().map(String::as_str)).collect()
    }

    /// Returns the interpreter that has created the environment, if it is not the declared one.
    fn other_python(&self) -> Result<Option<String>> {
        let text = read_file(&format!("{}/pyvenv.cfg", self.path))?.unwrap_or_default();
        let command =
            text.lines().find_map(|line| line.strip_prefix("command = ")?.split_once(" -m venv"));
        let Some((python, _)) = command.filter(|(python, _)| *python != self.python) else {
            return Ok(None);
        };

        // `python3` is usually a link to a name such as `python3.13`.
        let script = format!(
            "import os; print(os.path.samefile(*{}))",
            serde_json::json!([python, self.python])
        );
        let answer = PYTHON.with([&self.path[1..], &script]).user(&self.user).try_query()?;
        Ok((answer.stdout != b"True\n").then(|| python.to_owned()))
    }
}

impl Simple for Environment {
    const NEEDS: &[Need] =
        &[VENV.need(), PIP.need(), PYTHON.need(), Need::directory("/**", "path"), Need::OWNERS];
    const TIMEOUT: Duration = Duration::from_secs(30 * 60);

    fn facilities(&self) -> Facilities {
        Facilities::NETWORK
    }

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        let is_requirement = |text: &String| {
            text.starts_with(|first: char| first.is_ascii_alphanumeric())
                && !text.contains(['/', '@', '\n', '\0'])
        };
        require(
            self.packages.iter().all(is_requirement),
            "packages",
            "must be names with versions, and no paths or addresses",
        )?;
        let file = self.requirements.iter().map(|path| ("requirements", path));
        for (attribute, path) in file.chain([("path", &self.path), ("python", &self.python)]) {
            runtime_sdk::path::check(path).map_err(|error| error.at(attribute))?;
            require(!path.contains('='), attribute, "must have no `=`")?;
        }
        let is_index = self.index.starts_with('/')
            || (self.index.starts_with("http") && server_of_url(&self.index).is_some());
        require(is_index, "index", "must be an absolute path, or an address without a password")?;
        self.servers.iter().try_for_each(|server| Server::check_tcp("servers", server))
    }

    fn servers(&self) -> Vec<String> {
        let files = (self.index == PYPI).then(|| "tcp:files.pythonhosted.org:443".to_owned());
        server_of_url(&self.index).into_iter().chain(files).chain(self.servers.clone()).collect()
    }

    fn orders(&self) -> Vec<Order> {
        let file = self.requirements.as_deref().unwrap_or_default();
        let directories = file.match_indices('/').skip(1).map(|(end, _)| ("git", &file[..end]));
        let others = directories.chain([("file", file), ("user", self.user.as_str())]);
        others.map(|(type_name, name)| Order::after(type_name, &[name.into()])).collect()
    }

    fn exists(&self) -> Result<bool> {
        require(
            self.arguments().is_empty(),
            "ensure",
            "would remove the whole environment, not only its `packages`; for that, leave them out",
        )?;
        self.is_environment()
    }

    fn get(&self) -> Result<Option<Self>> {
        let Some(entries) = list_directory(&self.path)? else { return Ok(None) };
        if !is_owned_by(&self.path, &self.user)? {
            return Err(Error::NotReady(format!(
                "`{}` belongs to another user than `{}`",
                self.path, self.user
            )));
        }
        if !self.is_environment()? {
            let refuse = |name| {
                Err(Error::new(format!(
                    "`{}` is no virtual environment, and has `{name}`",
                    self.path
                )))
            };
            return entries.first().map_or(Ok(None), refuse);
        }
        if let Some(python) = self.other_python()? {
            let message = format!("`{python}` has created the environment");
            return Err(Diagnostic::at("python", message)
                .hint("declare that, or use another `path`")
                .into());
        }
        let script = read_file(&format!("{}/bin/pip", self.path))?;
        let is_in_place =
            script.is_none_or(|script| script.contains(&format!("{}/bin/python", self.path)));
        require(
            is_in_place,
            "path",
            "has an environment that was created at another path; its programs cannot run",
        )?;
        let arguments = self.arguments();
        if if arguments.is_empty() { self.has_pip()? } else { self.satisfies(&arguments)? } {
            if let Err(Error::Failed(conflict)) = self.pip(&["check"]).query() {
                runtime_sdk::log::warning(&conflict.message);
            }
            return Ok(Some(self.clone()));
        }
        // The plan shows what is installed of the declared packages.
        let installed =
            self.pip(&["freeze"]).query().unwrap_or_else(|_| "(pip does not work)".to_owned());
        let name = |requirement: &str| {
            requirement
                .split(|c: char| !c.is_alphanumeric() && !"-_.".contains(c))
                .next()
                .map(str::to_lowercase)
        };
        let is_declared =
            |line: &&str| self.packages.iter().any(|package| name(package) == name(line));
        let packages = installed.lines().filter(is_declared).map(str::to_owned);
        Ok(Some(Self {
            packages: packages.chain(["(not all requirements)".to_owned()]).collect(),
            ..self.clone()
        }))
    }

    fn set(&self, found: Option<&Self>) -> Result<()> {
        make_directory(&self.path, &self.user)?;
        if found.is_none() || !self.has_pip()? {
            VENV.with([&self.python[1..], &self.path[1..]])
                .user(&self.user)
                .writes(&self.path)
                .run()?;
        }
        if self.arguments().is_empty() { Ok(()) } else { self.install(&self.arguments()).run() }
    }

    fn delete(&self) -> Result<()> {
        let python = PYTHON.with([&self.path[1..], FOREIGN_FILE]).user(&self.user);
        match python.writes(&self.path).query()?.as_str() {
            "" => remove_directory(&self.path),
            name => {
                Err(Error::new(format!("the environment has `{name}`, which pip has not written")))
            }
        }
    }
}
