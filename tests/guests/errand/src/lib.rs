//! The resource type `errand`: does the step that its declaration names, once, and writes the result
//! to the file `result` in its directory. Most steps try what the host must deny.

use runtime_sdk::simple::*;

/// The result of one step.
#[derive(Resource)]
#[resource(name = "errand", holds_data)]
struct Errand {
    /// Existing directory for the result.
    #[attribute(identity)]
    path: String,
    /// Name of the step.
    #[attribute(default = "nothing")]
    step: String,
    /// URL or arguments of the step.
    arguments: Option<Vec<String>>,
    /// Does the step in the check too.
    #[attribute(default = false)]
    in_check: bool,
    /// Secret for the step.
    secret: Option<Secret>,
}

const GIT: Tool =
    Tool::new(&["/usr/bin/git", "**"]).writes("/srv/**").connect("tcp:127.0.0.1:9418");

const SHELL: Tool = Tool::new(&["/bin/sh", "-c", "*"]).environment(&["VALUE=*"]).stdin();

impl Errand {
    fn result_path(&self) -> String {
        format!("{}/result", self.path)
    }

    fn perform(&self) -> Result<String> {
        let arguments = self.arguments.clone().unwrap_or_default();
        let first = arguments.first().map_or("", String::as_str);
        let secret = || self.secret.as_ref().ok_or_else(|| Error::new("`secret` is missing"));
        let plain = || secret().map(|secret| Text::empty().secret(secret, Encoding::Raw));
        let done = |()| "done".to_owned();
        match self.step.as_str() {
            "nothing" => Ok(String::new()),
            "http-read" => {
                let mut request = Request::new("GET", first);
                if self.secret.is_some() {
                    request = request.header("Authorization", plain()?);
                }
                let response = request.try_read()?;
                Ok(format!("{} {}", response.status, String::from_utf8_lossy(&response.body)))
            }
            "padded-header" => {
                let padded = Text::from("A".repeat(100)).secret(secret()?, Encoding::Raw);
                Request::new("GET", first)
                    .header("Authorization", padded)
                    .try_read()
                    .map(|_| done(()))
            }
            "http-change" => {
                Request::new("POST", first).body("text/plain", "new").change().map(done)
            }
            "get-with-body" => {
                Request::new("GET", first).body("text/plain", "new").try_read().map(|_| done(()))
            }
            "git" => GIT.with(&arguments).writes(&self.path).run().map(done),
            "secret-in-body" => {
                Request::new("POST", first).body("text/plain", plain()?).change().map(done)
            }
            "secret-in-stdin" => SHELL.with([first]).stdin(plain()?).query(),
            "secret-in-variable" => SHELL.with([first]).variable("VALUE", plain()?).query(),
            "secret-in-file" => write_file(&format!("{}/copy", self.path), plain()?).map(done),
            "hash-in-file" => {
                let hash = secret()?.hash(Scheme::ScramSha256)?;
                write_file(
                    &format!("{}/copy", self.path),
                    Text::from("app:").secret(hash, Encoding::Raw),
                )
                .map(done)
            }
            "guess" => {
                let guesses = arguments.iter().map(|guess| secret()?.matches(guess));
                Ok(format!("{:?}", guesses.collect::<Result<Vec<_>>>()?))
            }
            _ => Err(Error::new("the step is unknown")),
        }
    }
}

impl Simple for Errand {
    const NEEDS: &[Need] = &[
        Need::directory("/srv/**", "path"),
        Need::http_read("GET http://127.0.0.1:8080/api/**"),
        Need::http_change("POST http://127.0.0.1:8080/api/**"),
        Need::header("http://127.0.0.1:8080", "Authorization"),
        Need::hash(Scheme::ScramSha256),
        GIT.only_runs().need(),
        SHELL.only_queries().need(),
        Need::http_read("GET http://api.example.org:8080/api/**"),
    ];

    fn get(&self) -> Result<Option<Self>> {
        if self.in_check {
            self.perform()?;
        }
        Ok(read_file(&self.result_path())?.map(|_| Self {
            path: self.path.clone(),
            step: self.step.clone(),
            arguments: self.arguments.clone(),
            in_check: self.in_check,
            secret: self.secret.clone(),
        }))
    }

    fn set(&self, _found: Option<&Self>) -> Result<()> {
        write_file(&self.result_path(), &self.perform()?)
    }

    fn delete(&self) -> Result<()> {
        remove_file(&self.result_path())
    }
}
