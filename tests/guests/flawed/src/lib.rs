//! The resource type `flawed`: a text in the files `data` and `stamp` of a directory. Each flaw breaks one rule
//! of `runtime module try`.

use runtime_sdk::simple::*;

/// A text in two files.
#[derive(Resource)]
#[resource(name = "flawed")]
struct Flawed {
    /// Existing directory.
    #[attribute(identity)]
    path: String,
    /// Content of both files.
    text: String,
    /// Name of the rule to break.
    #[attribute(default = "none")]
    flaw: String,
    /// Secret for the file `key`.
    secret: Option<Secret>,
}

const SHELL: Tool = Tool::new(&["/bin/sh", "-c", "*"]).stdin().unconfined();

impl Flawed {
    fn file(&self, name: &str) -> String {
        format!("{}/{name}", self.path)
    }
}

impl Simple for Flawed {
    const NEEDS: &[Need] =
        &[Need::directory("/srv/**", "path"), SHELL.only_runs().need(), Need::hash(Scheme::Apr1)];

    fn get(&self) -> Result<Option<Self>> {
        if self.flaw == "plan-changes-nothing" {
            write_file(&self.file("seen"), "")?;
        }
        let Some(stamp) = read_file(&self.file("stamp"))? else { return Ok(None) };
        let text = match (self.flaw.as_str(), read_file(&self.file("data"))?) {
            ("repairs", _) | ("recovers", None) => stamp,
            (_, Some(data)) if data == stamp => data,
            _ => "(damaged)".to_owned(),
        };
        Ok(Some(Self {
            path: self.path.clone(),
            text,
            flaw: self.flaw.clone(),
            secret: self.secret.clone(),
        }))
    }

    fn set(&self, _found: Option<&Self>) -> Result<()> {
        let secret = self.secret.as_ref().map(|secret| Text::empty().secret(secret, Encoding::Raw));
        if let Some(secret) = secret.clone() {
            write_file(&self.file("key"), secret)?;
        }
        let order = if self.flaw == "recovers" { ["stamp", "data"] } else { ["data", "stamp"] };
        let text = if self.flaw == "converges" { "other" } else { &self.text };
        order.iter().try_for_each(|name| write_file(&self.file(name), text))?;
        // The host refuses a command that names a file which the module writes.
        match (self.flaw.as_str(), secret) {
            ("plan-was-true", _) => SHELL.with(["cp /sr?/one/* /sr?/two"]).run(),
            ("second-run-idle", _) => SHELL.with(["echo other | tee /sr?/one/data"]).run(),
            ("secret-stays", Some(secret)) => {
                SHELL.with(["cat > /var/log/flawed"]).stdin(secret).run()
            }
            ("secret-in-link", Some(secret)) => {
                SHELL.with(["ln -sf \"$(cat)\" /var/log/flawed"]).stdin(secret).run()
            }
            ("secret-in-name", Some(secret)) => {
                SHELL.with(["touch \"/dev/shm/$(cat)\""]).stdin(secret).run()
            }
            _ => Ok(()),
        }
    }

    fn delete(&self) -> Result<()> {
        let names =
            if self.flaw == "deletes" { &["key", "stamp"][..] } else { &["key", "data", "stamp"] };
        names.iter().try_for_each(|name| remove_file(&self.file(name)))
    }
}
