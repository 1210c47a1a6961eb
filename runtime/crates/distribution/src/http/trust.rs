//! Trusted certificates: the system's (or those in `SSL_CERT_FILE` and `SSL_CERT_DIR`), and those
//! of `--ca-file` or the setting `ca_file`.

use std::io::Read as _;
use std::path::Path;

use ureq::tls::{Certificate, PemItem, parse_pem};

/// A file of certificates cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("cannot use the certificates in `{}`: {reason}", path.display())]
pub struct CertificatesError {
    pub path: std::path::PathBuf,
    pub reason: String,
}

/// Maximum size of a certificate file, in bytes.
const MAX_CA_FILE_BYTES: u64 = 16 << 20;

/// Returns all trusted root certificates.
pub fn trusted_roots(
    ca_file: Option<&Path>,
) -> Result<Vec<Certificate<'static>>, CertificatesError> {
    let system = rustls_native_certs::load_native_certs();
    for error in &system.errors {
        tracing::debug!(%error, "cannot read system certificates");
    }
    let mut roots: Vec<_> =
        system.certs.iter().map(|found| Certificate::from_der(found.as_ref()).to_owned()).collect();
    if let Some(path) = ca_file {
        roots.extend(certificates_in_file(path)?);
    }
    Ok(roots)
}

fn certificates_in_file(path: &Path) -> Result<Vec<Certificate<'static>>, CertificatesError> {
    let failed = |reason: String| CertificatesError { path: path.to_owned(), reason };
    let text = read(path).map_err(|error| failed(error.kind().to_string()))?;
    let mut found = Vec::new();
    for item in parse_pem(&text) {
        match item {
            Ok(PemItem::Certificate(certificate)) => found.push(certificate),
            Ok(_) => {}
            Err(_) => return Err(failed("invalid PEM data".to_owned())),
        }
    }
    if found.is_empty() {
        Err(failed("no certificate in PEM format found".to_owned()))
    } else {
        Ok(found)
    }
}

#[expect(clippy::disallowed_methods, reason = "a file that the command line names")]
fn read(path: &Path) -> std::io::Result<Vec<u8>> {
    let mut text = Vec::new();
    std::fs::File::open(path)?.take(MAX_CA_FILE_BYTES + 1).read_to_end(&mut text)?;
    if text.len() as u64 > MAX_CA_FILE_BYTES {
        Err(std::io::ErrorKind::FileTooLarge.into())
    } else {
        Ok(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ca_file_without_certificates_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("ca.pem");
        assert!(trusted_roots(Some(&path)).unwrap_err().to_string().contains("not found"));
        std::fs::write(&path, "no certificates").unwrap();
        assert!(
            trusted_roots(Some(&path))
                .unwrap_err()
                .to_string()
                .contains("no certificate in PEM format")
        );
    }
}
