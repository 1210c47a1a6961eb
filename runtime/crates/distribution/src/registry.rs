//! Reads and writes manifests and blobs, in a registry, on a web server or in a directory.
#![allow(clippy::disallowed_methods, reason = "uses the directory that the user has named")]

use std::fs::{self, File};
use std::io::{self, Read, Seek as _, Write};
use std::path::{Path, PathBuf};

use private_directory::Durability;
use runtime_bundle::PartDigest;
use sha2::{Digest as _, Sha256};
use ureq::http::{Request, header};
use url::Url;

use crate::http::{Answer, HttpClient, ProxySettings, deadline, follow_redirects};
use crate::oci::{Blob, OciManifest};
use crate::registry_api::RegistryApi;
use crate::{Address, DistributionError};

/// The OCI manifest in a directory.
const MANIFEST_FILE: &str = "release.json";

/// The limit of most registries, in bytes.
const MAX_MANIFEST_BYTES: u64 = 4 << 20;

/// Settings of connections, from the command line and the environment.
#[derive(Debug, Clone, Default)]
pub struct ClientSettings {
    /// Certificates besides those of the system.
    pub ca_file: Option<PathBuf>,
    pub proxy: ProxySettings,
    /// Docker's `config.json`.
    pub docker_config: Option<PathBuf>,
    /// Directory for temporary files.
    pub scratch: PathBuf,
}

/// The place of a module or a release: an OCI registry, or its files on a web server or in a directory.
pub struct Registry {
    pub(crate) address: Address,
    pub(crate) scratch: PathBuf,
    transport: Transport,
}

enum Transport {
    Api(Box<RegistryApi>),
    Web(Box<HttpClient>, Url),
    Directory(PathBuf),
}

fn body(answer: Answer) -> Box<dyn Read> {
    Box::new(answer.response.into_body().into_reader())
}

impl Registry {
    /// Connects to nothing yet.
    pub fn new(address: Address, settings: &ClientSettings) -> Self {
        let client = || HttpClient::new(settings.clone());
        let transport = match &address {
            Address::Registry(it) => {
                Transport::Api(Box::new(RegistryApi::new(it.clone(), client())))
            }
            Address::Web(url) => Transport::Web(Box::new(client()), url.clone()),
            Address::Directory(path) => Transport::Directory(path.clone()),
        };
        Self { address, scratch: settings.scratch.clone(), transport }
    }

    /// Returns the tag of the address. A directory has only one manifest, and no tags.
    pub(crate) fn tag(&self) -> &str {
        if let Address::Registry(reference) = &self.address { &reference.tag } else { "" }
    }

    fn open(
        &self,
        in_registry: &str,
        file: &str,
        size: u64,
    ) -> Result<Option<Box<dyn Read>>, DistributionError> {
        let deadline = deadline(size);
        match &self.transport {
            Transport::Api(registry) => Ok(registry.get(in_registry, deadline)?.map(body)),
            Transport::Web(client, base) => {
                let cache = if file == MANIFEST_FILE { "no-cache" } else { "max-stale" };
                let request = || Request::builder().header(header::CACHE_CONTROL, cache);
                let url = base.join(file).expect("the name is a relative address");
                let answer =
                    follow_redirects(&url, |url| client.send(url, request(), (), deadline))?;
                Ok(answer.found()?.map(body))
            }
            Transport::Directory(directory) => match open_regular(&directory.join(file)) {
                Ok(file) => Ok(Some(Box::new(file))),
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
                Err(error) => Err(DistributionError::io(format!("read `{}`", self.address))(error)),
            },
        }
    }

    /// Returns the manifest with this tag. `None` if there is none.
    pub(crate) fn manifest(&self, tag: &str) -> Result<Option<OciManifest>, DistributionError> {
        self.document(tag)
    }

    /// Returns the manifest or the index with this tag or digest.
    pub(crate) fn document<T: serde::de::DeserializeOwned>(
        &self,
        tag: &str,
    ) -> Result<Option<T>, DistributionError> {
        let Some(reader) = self.open(&format!("manifests/{tag}"), MANIFEST_FILE, 0)? else {
            return Ok(None);
        };
        let mut bytes = Vec::new();
        let read = reader.take(MAX_MANIFEST_BYTES).read_to_end(&mut bytes);
        read.map_err(DistributionError::io(format!("read `{}`", self.address)))?;
        serde_json::from_slice(&bytes).map(Some).map_err(|_| {
            DistributionError::refused(format!(
                "`{}` answers with no valid OCI manifest",
                self.address
            ))
        })
    }

    /// Writes a blob to `output`, which the caller must discard after an error. `subject` names it in
    /// messages.
    pub(crate) fn copy_blob(
        &self,
        blob: &Blob,
        subject: &str,
        output: &mut dyn Write,
    ) -> Result<(), DistributionError> {
        let subject = format!("{subject} ({}) from `{}`", blob.digest.short(), self.address);
        let reader = self.open(
            &format!("blobs/{}", blob.digest),
            &format!("blobs/{}", blob.digest.hex()),
            blob.size,
        )?;
        let missing = || DistributionError::transfer(format!("{subject} is missing"));
        let mut reader = reader.ok_or_else(missing)?.take(blob.size);
        let mut hasher = Sha256::new();
        let mut buffer = vec![0; 64 << 10];
        while reader.limit() > 0 {
            let count = match reader.read(&mut buffer) {
                Ok(count @ 1..) => count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                end => {
                    let received = blob.size - reader.limit();
                    let size = blob.size;
                    let reason = end.err().map(|error| format!(": {error}")).unwrap_or_default();
                    return Err(DistributionError::refused(format!(
                        "{subject} ends in the middle, after {received} of {size} bytes{reason}"
                    )));
                }
            };
            hasher.update(&buffer[..count]);
            output
                .write_all(&buffer[..count])
                .map_err(DistributionError::io(format!("store {subject}")))?;
        }
        if PartDigest::from_bytes(hasher.finalize().into()) != blob.digest {
            return Err(DistributionError::refused(format!(
                "{subject} does not match its digest: a byte was changed"
            )));
        }
        Ok(())
    }

    /// Returns a blob of at most `limit` bytes.
    pub(crate) fn read_blob(
        &self,
        blob: &Blob,
        subject: &str,
        limit: u64,
    ) -> Result<Vec<u8>, DistributionError> {
        if blob.size > limit {
            let message =
                format!("{subject} from `{}` exceeds the limit of {limit} bytes", self.address);
            return Err(DistributionError::refused(message));
        }
        let mut bytes = Vec::new();
        self.copy_blob(blob, subject, &mut bytes).map(|()| bytes)
    }

    /// Stores what `write` writes as a blob, unless the registry has it.
    pub(crate) fn put_blob(
        &self,
        write: impl FnOnce(&mut File) -> io::Result<()>,
    ) -> Result<Blob, DistributionError> {
        let stage = || {
            let mut file = tempfile::tempfile_in(&self.scratch)?;
            let mut hasher = HashingSink(Sha256::new());
            write(&mut file)?;
            file.rewind()?;
            let size = io::copy(&mut file, &mut hasher)?;
            file.rewind()?;
            Ok((file, Blob { digest: PartDigest::from_bytes(hasher.0.finalize().into()), size }))
        };
        let (file, blob) = stage().map_err(DistributionError::io("write a temporary file"))?;
        match &self.transport {
            Transport::Api(registry) => registry.put_blob(&blob, &file)?,
            _ => self.put_file(&format!("blobs/{}", blob.digest.hex()), &file)?,
        }
        Ok(blob)
    }

    pub(crate) fn put_manifest(&self, tag: &str, manifest: &[u8]) -> Result<(), DistributionError> {
        match &self.transport {
            Transport::Api(registry) => registry.put_manifest(tag, manifest),
            _ => self.put_file(MANIFEST_FILE, manifest),
        }
    }

    pub(crate) fn require_writable(&self) -> Result<(), DistributionError> {
        match self.transport {
            Transport::Web(..) => Err(DistributionError::Usage {
                message: "nothing can be pushed to a web server".to_owned(),
                hint: format!(
                    "push to `./{}`, and copy that directory to the server",
                    self.address.channel()
                ),
            }),
            _ => Ok(()),
        }
    }

    fn put_file(&self, name: &str, content: impl Read) -> Result<(), DistributionError> {
        let Transport::Directory(directory) = &self.transport else {
            return self.require_writable();
        };
        let path = directory.join(name);
        write_public(&path, content)
            .map_err(DistributionError::io(format!("write `{}`", path.display())))
    }
}

/// Opening a pipe would wait for ever.
fn open_regular(path: &Path) -> io::Result<File> {
    if path.metadata()?.is_file() {
        File::open(path)
    } else {
        Err(io::Error::other("it has something that is no file"))
    }
}

/// Replaces a file with one rename. A web server can read it.
fn write_public(path: &Path, content: impl Read) -> io::Result<()> {
    let directory = path.parent().unwrap_or(path);
    #[cfg(unix)]
    let missing = directory.ancestors().take_while(|path| !path.exists()).collect::<Vec<_>>();
    fs::create_dir_all(directory)?;
    // The user of a web server must get in, whatever the umask.
    #[cfg(unix)]
    for created in missing.iter().filter(|path| path.exists()) {
        fs::set_permissions(created, std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
    }
    private_directory::replace(path, content, 0o644, Durability::Synced)
}

struct HashingSink(Sha256);

impl Write for HashingSink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
