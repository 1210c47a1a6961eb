//! Takes secrets out of what an export would copy. `reveal` keeps their values for the operator, never for the project.

use std::sync::LazyLock;

use findings::survey::RegularFile;
use findings::{Content, Finding, Part, Secret, Value};
use regex::Regex;

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the pattern is valid")
}

/// Paths of files that are secret as a whole, with any mode.
static SECRET_PATH: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)(passwd|htdigest|netrc|pgpass)[^/]*$|(password|secrets?|token|credentials|key\.txt|psk)(\.txt)?$",
    )
});

/// A private key of PEM (also in Base64), PuTTY, BIND, age or WireGuard.
static PRIVATE_KEY: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"PRIVATE KEY( BLOCK)? ?--|UFJJVkFURSBLRV|BSSVZBVEUgS0V|QUklWQVRFIEtFW|PuTTY-User-Key|Private-key-format|AGE-SECRET-KEY|PrivateKey *=",
    )
});

/// The patterns of `secrets.txt`, each with the name of its secret.
static SECRETS: LazyLock<Vec<(&str, Regex)>> = LazyLock::new(|| {
    let word = r#"(?:"(?:[^"\\]|\\.)*"|'[^']*'|\\.|[^\s"'\\])+"#;
    let setting = r"(?<name>(?i-u:[a-z0-9_.-]*(?:pass(?:word|wd|phrase)?|pwd?|secret|token|psk|(?:api|private|secret|access|preshared|auth)[_-]?key(?:_base)?)))";
    let lines = include_str!("secrets.txt").lines().filter(|line| !line.starts_with('#'));
    let expand = |text: &str| {
        format!("(?m){}", text.trim().replace("WORD", word).replace("SETTING", setting))
    };
    lines
        .filter_map(|line| line.split_once(' '))
        .map(|(name, text)| (name, pattern(&expand(text))))
        .collect()
});

/// Matches `NAME=VALUE` that is no secret.
static HARMLESS: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r#"(?x)^(
          (PATH|SHELL|HOME|LANG|LANGUAGE|LC_[A-Z]+|TZ|MAILTO|GRUB_[A-Z_]+)=("[^"]*"|\S*)
        # Keywords of sudo, nginx, Apache, nsswitch.conf and PAM.
        | (ALL|NOPASSWD|(proxy|fastcgi|uwsgi|grpc)_pass|ProxyPass)=.* | passwd=(files|compat).*
        | password=(required|requisite|sufficient|optional|\[success=.)
        # Paths.
        | url_path=[^0-9]* | [^=]*="?/(usr|run|var|etc|opt|srv|tmp|home)/[a-z/._-]*"? | sshpass=-[pef]
        # Switches, and references to other variables.
        | [^=]*=("?((?i)|yes|no|true|false|on|off|[01])"?|''|"?\$\{?[A-Z_]+\}?"?|\$\([a-z]+)
        )$"#,
    )
});

/// Returns the content of a file that is one secret.
pub fn whole(value: Option<&str>) -> Content {
    Content::Text(vec![Part::Secret(Secret {
        name: "content".into(),
        value: value.map(Into::into),
    })])
}

pub fn is_plain(content: &Content) -> bool {
    match content {
        Content::Text(parts) => parts.iter().all(|part| matches!(part, Part::Plain(_))),
        Content::Bytes(_) => true,
    }
}

/// Returns `None` for binary data, in which a secret cannot be found. The public keys of repositories are the exception.
pub fn content(file: &RegularFile, bytes: &[u8], reveal: bool) -> Option<Content> {
    let Some(text) = str::from_utf8(bytes).ok().filter(|text| !text.contains('\0')) else {
        // The tag of a public key in OpenPGP (RFC 9580).
        let is_keyring = matches!(bytes, [0x98 | 0x99 | 0xc6, ..])
            && ["/etc/apt/", "/usr/share/keyrings/"]
                .iter()
                .any(|start| file.path.starts_with(start));
        return (file.is_public && is_keyring).then(|| Content::Bytes(bytes.to_vec()));
    };
    // A key of WireGuard has no header.
    let has_key = PRIVATE_KEY.is_match(text) || file.path.ends_with("key");
    Some(if has_key || file.path.contains("shadow") {
        whole(None)
    } else if !file.is_public || SECRET_PATH.is_match(&file.path) || file.path.ends_with(".env") {
        whole(reveal.then_some(text))
    } else {
        Content::Text(parts(text, reveal))
    })
}

fn parts(text: &str, reveal: bool) -> Vec<Part> {
    let mut spans = Vec::new();
    for (default, pattern) in &*SECRETS {
        for found in pattern.captures_iter(text) {
            let Some(value) = found.name("value") else { continue };
            let name = found.name("name").map_or(*default, |name| name.as_str());
            if !HARMLESS.is_match(&format!("{name}={}", value.as_str())) {
                spans.push((value.start(), value.end(), name));
            }
        }
    }
    spans.sort_unstable();
    spans.dedup_by(|later, first| {
        let overlaps = later.0 <= first.1;
        first.1 = if overlaps { first.1.max(later.1) } else { first.1 };
        overlaps
    });
    let mut parts = Vec::new();
    let mut done = 0;
    for (start, end, name) in spans {
        let secret = Secret { name: name.into(), value: reveal.then(|| text[start..end].into()) };
        parts.extend([Part::Plain(text[done..start].into()), Part::Secret(secret)]);
        done = end;
    }
    parts.push(Part::Plain(text[done..].into()));
    parts
}

/// Replaces the value of each attribute that has a secret, as the command of a container may.
pub fn withhold(finding: &mut Finding, reveal: bool) {
    let Some(resource) = &mut finding.resource else { return };
    for (name, value) in &mut resource.attributes {
        if let Value::Plain(json) = value
            && has_secret(json)
        {
            *value = Value::Withheld(Secret { name: name.clone(), value: Some(json.take()) });
            // A variable cannot be merged with the lists of other findings.
            resource.id.clone_from(&finding.id);
        }
        if let Value::Withheld(secret) = value
            && !reveal
        {
            secret.value = None;
        }
    }
}

fn has_secret(value: &serde_json::Value) -> bool {
    let json = value.to_string();
    // The data of a public key can end in `pw=`.
    let words = json.split(['"', ',', '[', ']', ' ']).filter(|word| !word.starts_with("AAAA"));
    PRIVATE_KEY.is_match(&json)
        || parts(&words.into_iter().collect::<Vec<_>>().join(" "), false).len() > 1
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exported(path: &str, is_public: bool, bytes: &[u8]) -> Option<Content> {
        content(&RegularFile { path: path.into(), is_public, changed: (0, 0) }, bytes, false)
    }

    #[test]
    fn secret_leaves_public_file() {
        for text in [
            "deb https://ada:hunter2@example.org stable",
            "url = redis://:a@hunter2@example.org/0",
            "url = postgres://ada:a/hunter2@db",
            "git clone https://hunter2@example.org",
            "ada:$6$hunter2$abcdefghijk:19000",
            "rootpw {SSHA}abcdefghunter2",
            "Environment=\"A=b c\" \\\n  lower=hunter2\n",
            "export A_B='one\nhunter2'\n",
            "0 3 * * * root PGPASS=hunter2 pg_dump",
            "LANG=C DB=hunter2",
            "GREETING=hello hunter2\n",
            "DB = hunter2",
            "  - \"DB=hunter2\"",
            "  DB_LOGIN: hunter2",
            "# db_password = one hunter2",
            "{\"apiKey\": \"hunter2\"}",
            "password: |\n  hunter2\n",
            "requirepass hunter2",
            "docker run -e \"DB=hunter2\" x",
            "export db=hunter2",
            "SetEnv\tDB hunter2",
            "fastcgi_param DB_PASSWORD hunter2;",
            "DB='$hunter2'",
            "postgres://a:1a/hunter2@db/x",
            "$dbpass='hunter2';",
            "passwd = hunter2",
            "secret_key_base: hunter2",
            "define('DB_PASSWORD', 'hunter2');",
            "$cfg['password'] = 'hunter2';",
            "<password>hunter2</password>",
            "password:\n  hunter2",
            "mysqldump -uroot -phunter2 db",
            "curl -u bob:hunter2 x",
            "sshpass -p hunter2 ssh",
            "app:hunter2@tcp(db)/x",
            "bindpw hunter2",
            "https://hooks.example.org/hunter2",
            "echo bob:hunter2 | chpasswd",
            "rocommunity hunter2",
            "[smtp.example.org]:587 bob:hunter2",
            "machine x login a password hunter2",
            "key a { secret \"hunter2\"; };",
            "https://hooks.example.org/T01/hunter2abcdefghijklmnopq",
            "curl -H 'Authorization: Bearer hunter2'",
            "# -----BEGIN RSA PRIVATE KEY-----\n# hunter2",
        ] {
            let content = exported("/etc/a", true, text.as_bytes()).unwrap();
            assert!(!format!("{content:?}").contains("hunter2"), "{text}");
            let value = |part| match part {
                Part::Plain(text) => text,
                Part::Secret(secret) => secret.value.unwrap().as_str().unwrap().to_owned(),
            };
            assert_eq!(parts(text, true).into_iter().map(value).collect::<String>(), text);
        }
    }

    #[test]
    fn ordinary_text_stays_plain() {
        for text in [
            "passwd: files systemd",
            "PasswordAuthentication no",
            "sshpass -p $PW ssh",
            "# http://example.org/ImapAuthenticateWithApachePhpScript",
            "deploy ALL=(root) NOPASSWD: /bin/true",
            "# Ask for the password at each login",
            "proxy_pass http://127.0.0.1:80/@a;",
            "PATH=/bin\nENABLED=\"yes\"\nDAY=$(date +%F)\n",
            "#password_encryption = md5",
            "password requisite pam_deny.so",
        ] {
            assert!(is_plain(&exported("/etc/a", true, text.as_bytes()).unwrap()), "{text}");
        }
    }

    #[test]
    fn private_and_binary_files_are_never_copied() {
        for (path, is_public) in [
            ("/etc/a", false),
            ("/etc/.htpasswd", true),
            ("/etc/wg0.key", true),
            ("/etc/a.env", true),
        ] {
            assert_eq!(exported(path, is_public, b"a"), Some(whole(None)), "{path}");
        }
        assert_eq!(exported("/etc/a.p12", true, b"\x99\0"), None);
        assert_eq!(exported("/etc/apt/secret.gpg", true, b"\x95\0"), None);
        assert_eq!(
            exported("/etc/apt/public.gpg", true, b"\x99\0"),
            Some(Content::Bytes(vec![0x99, 0]))
        );
    }

    #[test]
    fn attribute_with_secret_is_withheld() {
        for (words, has_secret) in [
            (["--requirepass", "hunter2"], true),
            (["run", "db://a:hunter2@c"], true),
            (["ssh-rsa AAAApw= ada", "-p"], false),
        ] {
            let resource = findings::Resource::new("shared", serde_json::json!({ "list": words }));
            let mut finding = Finding { id: "own".into(), ..Finding::default() }.declared(resource);
            withhold(&mut finding, false);
            assert!(!format!("{finding:?}").contains("hunter2"));
            assert_eq!(finding.resource.unwrap().id == "own", has_secret, "{words:?}");
        }
    }
}
