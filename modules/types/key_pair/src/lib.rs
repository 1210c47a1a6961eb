//! Resource type `key_pair`: a private key for ssh, made on the node, and its public key.

use runtime_sdk::Output;
use runtime_sdk::simple::*;

/// `ssh-keygen` writes only to files, and reads only closed ones.
const GENERATE: Tool = Tool::new(&[
    "/bin/sh",
    "-c",
    r#"d=$(mktemp -d) && trap 'rm -r "$d"' EXIT && ssh-keygen -q -t "$0" -N '' -C '' -f "$d/key" && cat "$d/key""#,
    "*",
])
.environment(SEARCH_PATH)
.only_queries();
const PUBLIC_KEY: Tool = Tool::new(&[
    "/bin/sh",
    "-c",
    r#"d=$(mktemp -d) && trap 'rm -r "$d"' EXIT && install -m600 "$0" "$d/key" && ssh-keygen -y -P '' -f "$d/key""#,
    "*",
])
.environment(SEARCH_PATH)
.only_queries();

const SEARCH_PATH: &[&str] = &["PATH=/usr/bin:/bin"];

/// A private key for ssh that is made on the node, with its public key in `PATH.pub`.
#[derive(Resource, Clone)]
#[resource(name = "key_pair", holds_data)]
struct KeyPair {
    /// Absolute path of the private key. Its directory must exist.
    #[attribute(identity)]
    path: String,
    /// Algorithm of the key. It cannot be changed later.
    #[attribute(default = "ed25519")]
    algorithm: Algorithm,
    /// User that owns both files.
    #[attribute(default = "root", role = Owner)]
    owner: String,
    /// Text after the public key. Without it, the file keeps its own.
    comment: Option<String>,
}

#[derive(AttributeType, Clone, Copy)]
enum Algorithm {
    Ed25519,
    Ecdsa,
    Rsa,
}

impl KeyPair {
    fn algorithm_name(&self) -> &'static str {
        ["ed25519", "ecdsa", "rsa"][self.algorithm as usize]
    }

    fn public_path(&self) -> String {
        format!("{}.pub", self.path)
    }

    fn access(&self, mode: u32) -> FileAccess<'_> {
        FileAccess { owner: &self.owner, mode }
    }

    /// Returns the public key that belongs to the private one, without a comment.
    fn public_key(&self) -> Result<String> {
        let line = PUBLIC_KEY.with([&self.path]).query()?;
        let words: Vec<&str> = line.split_whitespace().take(2).collect();
        if !words.first().is_some_and(|kind| kind.contains(self.algorithm_name())) {
            let message = format!(
                "the key is a `{}`, and no run replaces a key",
                words.first().unwrap_or(&"")
            );
            return Err(Diagnostic::at("algorithm", message)
                .hint("declare that, or use another `path`")
                .into());
        }
        Ok(words.join(" "))
    }

    /// Returns the comment in the file of the public key, if that has `key`.
    fn found_comment(&self, key: &str) -> Result<Option<String>> {
        let text = read_file(&self.public_path())?.unwrap_or_default();
        let rest = text
            .strip_prefix(key)
            .filter(|rest| rest.lines().count() == 1 && rest.starts_with([' ', '\n']));
        Ok(rest.map(|rest| rest.trim().to_owned()))
    }
}

impl Simple for KeyPair {
    const NEEDS: &[Need] = &[
        Need::file("/**", "path"),
        Need::named_file("*.pub", "path"),
        Need::OWNERS,
        Need::secret_files("/**"),
        GENERATE.need(),
        PUBLIC_KEY.need(),
    ];

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        require(!self.path.ends_with(".pub"), "path", "must name the private key")?;
        let is_line = |text: &String| !text.contains(char::is_control) && text.trim() == text;
        require(self.comment.iter().all(is_line), "comment", "must be one line")
    }

    fn orders(&self) -> Vec<Order> {
        vec![Order::after("user", &[self.owner.as_str().into()])]
    }

    fn exists(&self) -> Result<bool> {
        if (FileAccess { owner: "root", mode: 0 }).holds_for(&self.path)?.is_none() {
            return Ok(false);
        }
        let finished = PUBLIC_KEY.with([&self.path]).try_query()?;
        let is_key = !finished.stdout.is_empty()
            || String::from_utf8_lossy(&finished.stderr).contains("passphrase");
        require(is_key, "path", "names a file that is no private key")?;
        Ok(true)
    }

    fn get(&self) -> Result<Option<Self>> {
        let Some(is_closed) = self.access(0o600).holds_for(&self.path)? else { return Ok(None) };
        let is_trusted = is_owned_by(&self.path, "root")? || is_owned_by(&self.path, &self.owner)?;
        require(
            is_trusted,
            "path",
            "has the key of another user, who may have a copy; remove it, or `chown` it",
        )?;
        let comment = self.found_comment(&self.public_key()?)?;
        let owner = match (
            &comment,
            is_closed && self.access(0o644).holds_for(&self.public_path())? == Some(true),
        ) {
            (None, _) => "(the public key is missing or wrong)".to_owned(),
            (_, false) => "(another owner or mode)".to_owned(),
            (_, true) => self.owner.clone(),
        };
        Ok(Some(Self { owner, comment, ..self.clone() }))
    }

    fn set(&self, _found: Option<&Self>) -> Result<()> {
        if self.exists()? {
            self.access(0o600).apply_to(&self.path)?;
        } else {
            self.access(0o600)
                .write(&self.path, GENERATE.with([self.algorithm_name()]).query()? + "\n")?;
        }
        let key = self.public_key()?;
        let comment = self.comment.clone().or(self.found_comment(&key)?).unwrap_or_default();
        self.access(0o644)
            .write(&self.public_path(), format!("{key} {comment}").trim_end().to_owned() + "\n")
    }

    fn delete(&self) -> Result<()> {
        remove_file(&self.public_path())?;
        remove_file(&self.path)
    }

    fn describe_outputs() -> Vec<Output> {
        vec![Output::string("public_key").doc("The public key as a line of `authorized_keys`.")]
    }

    fn outputs(&self) -> Result<Value> {
        let line = read_file(&self.public_path())?.unwrap_or_default();
        Ok(Value::from_iter([("public_key", line.trim_end())]))
    }
}
