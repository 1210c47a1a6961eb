//! Lines of an `authorized_keys` file.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use runtime_sdk::{AttributeType, Diagnostic, Type, Value};
use serde::{Deserialize, Serialize};

/// Beginnings of the names of all key types.
const KEY_TYPE_PREFIXES: [&str; 3] = ["ssh-", "ecdsa-", "sk-"];

/// Options of a key, without `no-`.
const OPTIONS: [&str; 17] = [
    "agent-forwarding",
    "cert-authority",
    "command",
    "environment",
    "expiry-time",
    "from",
    "permitlisten",
    "permitopen",
    "port-forwarding",
    "principals",
    "pty",
    "restrict",
    "touch-required",
    "tunnel",
    "user-rc",
    "verify-required",
    "x11-forwarding",
];

/// Beginning of the data of every key: the length of the name of its type.
const KEY_DATA_PREFIX: &str = "AAAA";

/// A line with a public key: optional options, the type, the data and an optional comment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Key(pub String);

impl Key {
    pub fn check(&self) -> Result<(), Diagnostic> {
        let invalid = |message: &str, hint: &str| Err(Diagnostic::at("keys", message).hint(hint));
        if self.0.contains("PRIVATE KEY") {
            return invalid(
                "`keys` contains a private key",
                "use the file whose name ends in `.pub`",
            );
        }
        if data(&self.0).is_none() || self.0.trim() != self.0 || self.0.contains(char::is_control) {
            return invalid(
                "`keys` contains a line that is no public key",
                "write one key in each element, as in its `.pub` file: `ssh-ed25519 AAAA… comment`",
            );
        }
        if !is_complete(&self.0) {
            return invalid(
                "`keys` contains an incomplete key",
                "copy the whole line of the `.pub` file",
            );
        }
        match options(&self.0)
            .into_iter()
            .find(|option| !OPTIONS.contains(&option.trim_start_matches("no-")))
        {
            Some(option) => invalid(
                &format!("`keys` has the option `{option}`, so sshd would ignore the key"),
                "see `man sshd`",
            ),
            None => Ok(()),
        }
    }

    /// Returns the data, which identifies the key.
    pub fn data(&self) -> &str {
        data(&self.0).unwrap_or_default()
    }

    /// Returns the name of the part of the file that the key is.
    pub fn part_name(&self) -> String {
        format!(
            "{} {}",
            if is_certificate_authority(&self.0) { "authority" } else { "key" },
            self.data()
        )
    }

    /// Returns true if sshd may find this key in `line`, in any spelling.
    ///
    /// sshd accepts more than `ssh-keygen` writes: other names of the type, white space within
    /// Base64, and numbers with leading zeros. So every word of the line counts, and only the
    /// numbers of the key are compared.
    pub fn is_in(&self, line: &str) -> bool {
        is_certificate_authority(line) == is_certificate_authority(&self.0) && self.is_used_in(line)
    }

    /// Returns true if the absence of this key removes `line`. That of an authority leaves the plain key alone.
    pub fn revokes(&self, line: &str) -> bool {
        if is_certificate_authority(&self.0) { self.is_in(line) } else { self.is_used_in(line) }
    }

    /// Returns true if `line` lets the holder of the key log in, directly or with a certificate
    /// that the key has signed.
    fn is_used_in(&self, line: &str) -> bool {
        let own = key_numbers(self.data());
        !is_comment(line)
            && own.is_some()
            && line.split([' ', '\t', '\r', '\0']).any(|word| key_numbers(word) == own)
    }
}

impl AttributeType for Key {
    fn attribute_type() -> Type {
        Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        // The text of a file ends in a line break.
        let key = Self(String::from_value(attribute, value)?.trim().to_owned());
        key.check()?;
        Ok(key)
    }
}

/// Returns true if the data of the key in a line contains the declared type, and ends with its last
/// field.
fn is_complete(line: &str) -> bool {
    name_and_data(line)
        .is_some_and(|[name, data]| fields(data).is_some_and(|fields| fields[0] == name.as_bytes()))
}

/// Returns the fields of a key's data: the type, and at least one more. Each follows its length.
fn fields(data: &str) -> Option<Vec<Vec<u8>>> {
    let data = STANDARD.decode(data).ok()?;
    let mut rest = data.as_slice();
    let mut fields = Vec::new();
    while let Some((length, tail)) = rest.split_first_chunk() {
        let (field, tail) = tail.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        fields.push(field.to_vec());
        rest = tail;
    }
    (rest.is_empty() && fields.len() > 1).then_some(fields)
}

/// Returns the fields after the type, without the zeros at their ends.
fn key_numbers(word: &str) -> Option<Vec<Vec<u8>>> {
    let trimmed = |field: Vec<u8>| {
        let start = field.iter().position(|byte| *byte != 0);
        let end = field.iter().rposition(|byte| *byte != 0);
        start.zip(end).map(|(start, end)| field[start..=end].to_vec()).unwrap_or_default()
    };
    Some(fields(&word.replace(char::is_whitespace, ""))?.into_iter().skip(1).map(trimmed).collect())
}

/// Returns true if the key of a line signs the keys that log in, and cannot log in itself.
fn is_certificate_authority(line: &str) -> bool {
    options(line).iter().any(|option| option == "cert-authority")
}

/// Returns the names of the options in a line, in lower case.
pub fn options(line: &str) -> Vec<String> {
    let first = words(line)
        .first()
        .map(|word| word.replace("\\\"", "").to_ascii_lowercase())
        .unwrap_or_default();
    let names = first.split('"').step_by(2).flat_map(|unquoted| unquoted.split([',', '=']));
    names
        .filter(|name| {
            !name.is_empty() && !KEY_TYPE_PREFIXES.iter().any(|start| name.starts_with(start))
        })
        .map(str::to_owned)
        .collect()
}

/// Returns true if sshd skips the line.
pub fn is_comment(line: &str) -> bool {
    line.trim_start_matches([' ', '\t']).chars().next().is_none_or(|first| first == '#')
}

/// Returns the data of the key in a line. `None` for comments and empty lines.
fn data(line: &str) -> Option<&str> {
    name_and_data(line).map(|[_, data]| data)
}

fn name_and_data(line: &str) -> Option<[&str; 2]> {
    if is_comment(line) {
        return None;
    }
    let words = words(line);
    let is_key = |pair: &&[&str]| {
        KEY_TYPE_PREFIXES.iter().any(|name| pair[0].starts_with(name))
            && pair[1].starts_with(KEY_DATA_PREFIX)
    };
    words.windows(2).take(2).find(is_key).map(|pair| [pair[0], pair[1]])
}

/// Splits a line at spaces that are not in quotes, as options may contain some.
fn words(line: &str) -> Vec<&str> {
    let mut is_quoted = false;
    let mut before = ' ';
    let is_end = |c: char| {
        is_quoted ^= c == '"' && before != '\\';
        before = c;
        !is_quoted && matches!(c, ' ' | '\t')
    };
    line.split(is_end).filter(|word| !word.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALICE: &str =
        "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGFsaWNlLWFsaWNlLWFsaWNlLWFsaWNlLWFsaWNlLWFs";

    #[test]
    fn data_is_found_after_options() {
        assert_eq!(data("ssh-ed25519 AAAAx me@here"), Some("AAAAx"));
        assert_eq!(
            data(r#"command="echo \"a b\"",no-pty ecdsa-sha2-nistp256 AAAAy"#),
            Some("AAAAy")
        );
        for line in ["", "# ssh-rsa AAAAx", "ssh-rsa", "AAAAx", "a b ssh-rsa AAAAx", "ssh-rsa x"] {
            assert_eq!(data(line), None, "{line:?}");
        }
    }

    #[test]
    fn key_is_found_in_any_spelling() {
        let blob = |name: &str, modulus: &[u8]| {
            let field =
                |bytes: &[u8]| [&u32::try_from(bytes.len()).unwrap().to_be_bytes(), bytes].concat();
            STANDARD.encode([field(name.as_bytes()), field(&[1, 0, 1]), field(modulus)].concat())
        };
        let data = blob("ssh-rsa", &[7; 30]);
        let key = Key(format!("ssh-rsa {data}"));
        let padded = blob("RSA", &[&[0, 0][..], &[7; 30]].concat());
        for line in [
            format!("rsa-sha2-512 {data}"),
            format!("ssh-rsa {}\u{b}{}\0x", &data[..9], &data[9..]),
            format!("x {padded} y"),
        ] {
            assert!(key.is_in(&line), "{line:?}");
        }
        assert!(
            !key.is_in(&format!(" # ssh-rsa {data}"))
                && !key.is_in(&format!("ssh-rsa {}", blob("ssh-rsa", &[8; 30])))
        );
    }

    #[test]
    fn private_keys_are_rejected() {
        let key = |text: &str| Key::from_value("keys", text.into());
        assert_eq!(key(&format!("{ALICE}\n")).unwrap(), Key(ALICE.into()));
        assert!(
            key("-----BEGIN OPENSSH PRIVATE KEY-----\n").unwrap_err().message.contains("private")
        );
        assert!(key(&format!("{ALICE}\n{ALICE}")).is_err(), "one key in each element");
    }

    #[test]
    fn incomplete_keys_are_rejected() {
        let of_other_type = ALICE.replace("ssh-ed25519", "ssh-rsa");
        for line in
            [&ALICE[..ALICE.len() - 4], &ALICE[..ALICE.len() - 1], "ssh-rsa AAAA", &of_other_type]
        {
            assert!(Key(line.into()).check().unwrap_err().message.contains("incomplete"), "{line}");
        }
    }
}
