//! Commands for `openssl`, and its output. All of them only read: they print what they create.

use std::net::IpAddr;

use runtime_sdk::node::unchanged;
use runtime_sdk::processes::{self, Command, Finished, Status, Text};
use runtime_sdk::{Diagnostic, HostCall as _, NodeResult, Presence};

use crate::attributes::KeyType;
use crate::desired::{Desired, Issuer};
use crate::name::{CommonName, Name};

pub const OPENSSL: &str = "/usr/bin/openssl";

/// Maximum length of the output that an error quotes, in bytes.
const MAX_QUOTED_OUTPUT_BYTES: usize = 500;

const SECONDS_PER_DAY: u64 = 86_400;

/// Returns every command that a resource may run.
pub fn all_commands(desired: &Desired) -> Vec<Command> {
    let mut all = vec![
        show(&desired.path, desired.renew_before),
        show(&desired.path, 0),
        public_key(&desired.key),
    ];
    if desired.ensure == Presence::Present {
        all.extend([new_key(desired.key_type), issue(desired)]);
    }
    all.extend(desired.issuer.iter().map(|issuer| verify(issuer, &desired.path)));
    all
}

fn command(words: &[&str]) -> Command {
    words.iter().fold(Command::new(OPENSSL), |command, word| command.argument(*word))
}

/// Prints the properties of a certificate. Exits with 1 if it expires within this number of days.
pub fn show(path: &str, days: u16) -> Command {
    let seconds = (u64::from(days) * SECONDS_PER_DAY).to_string();
    let arguments = [
        "x509",
        "-in",
        path,
        "-noout",
        "-subject",
        "-nameopt",
        "RFC2253",
        "-enddate",
        "-fingerprint",
        "-sha256",
    ];
    command(&arguments)
        .argument("-pubkey")
        .argument("-text")
        .argument("-checkend")
        .argument(seconds.as_str())
}

/// Prints the public key that belongs to a private key.
pub fn public_key(path: &str) -> Command {
    command(&["pkey", "-in", path, "-pubout", "-passin", "pass:"])
}

/// Fails unless `issuer` has signed the certificate.
pub fn verify(issuer: &Issuer, path: &str) -> Command {
    command(&["verify", "-partial_chain", "-no_check_time", "-trusted", &issuer.path, path])
}

/// Prints a new private key.
pub fn new_key(key_type: KeyType) -> Command {
    command(&match key_type {
        KeyType::Ecdsa => ["genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256"],
        KeyType::Rsa => ["genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:3072"],
    })
}

/// Prints a new certificate for the private key.
pub fn issue(desired: &Desired) -> Command {
    let days = desired.days.to_string();
    let own = [
        "req",
        "-x509",
        "-new",
        "-sha256",
        "-key",
        &desired.key,
        "-days",
        &days,
        "-config",
        "/dev/stdin",
    ];
    let command = match &desired.issuer {
        None => command(&own),
        Some(issuer) => command(&own)
            .argument("-CA")
            .argument(&*issuer.path)
            .argument("-CAkey")
            .argument(&*issuer.key),
    };
    Command { stdin: Some(Text::from(configuration(desired))), ..command }
}

/// Returns the configuration with subject and extensions. The node's own one is not used.
fn configuration(desired: &Desired) -> String {
    let name = desired.subject().map_or_else(String::new, |name| name.0);
    let usage = if desired.authority {
        "basicConstraints = critical,CA:TRUE\nkeyUsage = critical,keyCertSign,cRLSign\n"
    } else {
        "basicConstraints = critical,CA:FALSE\nextendedKeyUsage = serverAuth,clientAuth\n"
    };
    let names: Vec<String> = desired.names.iter().flatten().map(Name::to_openssl_entry).collect();
    let names = if names.is_empty() {
        String::new()
    } else {
        format!("subjectAltName = {}\n", names.join(","))
    };
    format!(
        "[req]\nprompt = no\ndistinguished_name = subject\nx509_extensions = extensions\n[subject]\nCN = {name}\n[extensions]\n\
         subjectKeyIdentifier = hash\n{usage}{names}"
    )
}

/// Runs a command. Returns its output, or the whole result if it does not exit with 0.
pub fn try_run(command: &Command) -> NodeResult<Result<String, Finished>> {
    let finished = processes::query(command)
        .before_change("run `openssl`, which the package `openssl` installs")?;
    match finished.status {
        Status::Exited(0) => Ok(Ok(String::from_utf8_lossy(&finished.stdout).into_owned())),
        _ => Ok(Err(finished)),
    }
}

/// Runs a command that must succeed. `doing` completes the sentence "cannot …".
pub fn run(command: &Command, doing: &str) -> NodeResult<String> {
    try_run(command)?.map_err(|finished| command_error(&finished, doing))
}

pub fn command_error(finished: &Finished, doing: &str) -> runtime_sdk::LifecycleError {
    let diagnostic =
        Diagnostic::new(format!("cannot {doing}: `openssl` {}", finished.status.words()));
    unchanged(match finished.last_words(MAX_QUOTED_OUTPUT_BYTES) {
        Some(words) => diagnostic.hint(format!("`openssl` printed: {words}")),
        None => diagnostic,
    })
}

/// Properties of a certificate, as `show` prints them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateDetails {
    pub common_name: Option<CommonName>,
    /// Sorted.
    pub names: Vec<Name>,
    pub authority: bool,
    pub fingerprint: String,
    pub not_after: String,
    pub public_key: String,
}

impl CertificateDetails {
    /// Reads the output of `show`. Returns `None` if it describes no certificate.
    pub fn parse(text: &str) -> Option<Self> {
        let after = |prefix: &str| text.lines().find_map(|line| line.trim().strip_prefix(prefix));
        let fingerprint = after("sha256 Fingerprint=").or_else(|| after("SHA256 Fingerprint="))?;
        let names = text
            .lines()
            .skip_while(|line| !line.contains("X509v3 Subject Alternative Name:"))
            .nth(1)
            .unwrap_or("");
        let mut names: Vec<Name> =
            names.split(", ").filter_map(|name| parse_alt_name(name.trim())).collect();
        names.sort();
        let start = text.find("-----BEGIN PUBLIC KEY-----")?;
        let end = text.find("-----END PUBLIC KEY-----")?;
        Some(Self {
            common_name: after("subject=")
                .and_then(|subject| subject.strip_prefix("CN="))
                .map(|name| CommonName(name.into())),
            names,
            authority: text.contains("CA:TRUE"),
            fingerprint: fingerprint.replace(':', "").to_ascii_lowercase(),
            not_after: to_rfc3339(after("notAfter=")?)?,
            public_key: text.get(start..end)?.trim().to_owned(),
        })
    }
}

/// Converts `DNS:example.org` or `IP Address:10.0.0.1`.
fn parse_alt_name(text: &str) -> Option<Name> {
    match text.strip_prefix("IP Address:") {
        Some(address) => Some(Name(address.parse::<IpAddr>().ok()?.to_string())),
        None => text.strip_prefix("DNS:").map(|name| Name(name.to_ascii_lowercase())),
    }
}

/// Converts `Jun 30 12:00:00 2030 GMT` to `2030-06-30T12:00:00Z`.
fn to_rfc3339(text: &str) -> Option<String> {
    const MONTHS: [&str; 12] =
        ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let parts: Vec<&str> = text.split_whitespace().collect();
    let [month, day, time, year, _] = parts[..] else { return None };
    let month = MONTHS.iter().position(|name| *name == month)? + 1;
    Some(format!("{year}-{month:02}-{:02}T{time}Z", day.parse::<u8>().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const OUTPUT: &str = "subject=CN=example.org\nnotAfter=Jan  2 23:22:43 2027 GMT\nsha256 Fingerprint=A9:D5\n\
        -----BEGIN PUBLIC KEY-----\nMFkw\n-----END PUBLIC KEY-----\nCertificate:\n        X509v3 extensions:\n\
        \u{20}   X509v3 Subject Alternative Name: \n        DNS:example.org, IP Address:2001:DB8:0:0:0:0:0:1\n\
        \u{20}   X509v3 Basic Constraints: critical\n        CA:FALSE\nCertificate will not expire\n";

    #[test]
    fn output_is_parsed() {
        let details = CertificateDetails::parse(OUTPUT).unwrap();
        assert_eq!(details.common_name, Some(CommonName("example.org".into())));
        assert_eq!(details.names, [Name("2001:db8::1".into()), Name("example.org".into())]);
        assert_eq!(
            (details.fingerprint.as_str(), details.not_after.as_str()),
            ("a9d5", "2027-01-02T23:22:43Z")
        );
        assert!(!details.authority && details.public_key.ends_with("MFkw"));
        assert_eq!(CertificateDetails::parse("unable to load certificate"), None);
    }
}
