//! Finds the root directory of an image. Archives and OCI images are unpacked into the cache once.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _, Seek as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_distribution::{Address, Registry};
use sha2::{Digest as _, Sha256};

use crate::copy::CopyRequest;

/// An unpacked image goes when another one comes, if it has not been used for this long.
const MAX_IDLE_TIME: Duration = Duration::from_secs(7 * 24 * 3600);

/// `image` is a directory, a tar archive of one, or an address in a registry.
pub fn directory(image: &Path, environment: &Environment) -> Result<PathBuf, CommandError> {
    CopyRequest::plain(Default::default(), environment)?;
    let unreadable = |source| CommandError::Read { path: image.to_owned(), source };
    if let Some(address) = image.to_str().filter(|text| text.contains("://")) {
        let invalid =
            |hint| CommandError::Usage { message: "invalid address of an image".to_owned(), hint };
        let registry = Registry::new(
            Address::Registry(address.parse().map_err(invalid)?),
            &environment.client(None),
        );
        let layers = registry.image_layers()?;
        let digest = Sha256::digest(
            layers.iter().map(|layer| layer.digest().to_string()).collect::<String>(),
        );
        return unpacked(&digest, environment, |root, reserve| {
            layers.iter().try_for_each(|layer| {
                let mut file = tempfile::tempfile_in(root).map_err(unreadable)?;
                registry.copy_layer(layer, &mut file)?;
                unpack(file, root, reserve, image)
            })
        });
    }
    if image.is_dir() {
        return image.canonicalize().map_err(unreadable);
    }
    let mut file = File::open(image).map_err(unreadable)?;
    let mut digest = Sha256::new();
    let mut buffer = vec![0; 1 << 20];
    while let count @ 1.. = file.read(&mut buffer).map_err(unreadable)? {
        digest.update(&buffer[..count]);
    }
    unpacked(&digest.finalize(), environment, |root, reserve| unpack(file, root, reserve, image))
}

fn unpack(mut archive: File, root: &Path, reserve: u64, image: &Path) -> Result<(), CommandError> {
    let unpacked = archive
        .rewind()
        .and_then(|()| host_drivers::archives::layer::unpack_layer(archive, root, reserve));
    unpacked.map_err(|error| CommandError::InvalidFile {
        path: image.to_owned(),
        reason: error.to_string(),
    })
}

/// Returns the directory of the image with this digest. `fill` unpacks one that the cache lacks, and leaves as many
/// bytes free as it is told.
fn unpacked(
    digest: &[u8],
    environment: &Environment,
    fill: impl FnOnce(&Path, u64) -> Result<(), CommandError>,
) -> Result<PathBuf, CommandError> {
    let images = environment.cache().expect("root has a cache").join("images");
    let unwritable = |source| CommandError::Write { path: images.clone(), source };
    // An image has programs that run as root for everybody who can reach them.
    private_directory::create_private(&images)
        .map_err(|error| unwritable(io::Error::other(error)))?;
    rustix::fs::chmod(&images, 0o700.into()).map_err(|errno| unwritable(errno.into()))?;
    let _lock =
        File::open(&images).and_then(|file| file.lock().map(|()| file)).map_err(unwritable)?;
    let directory =
        images.join(digest.iter().map(|byte| format!("{byte:02x}")).collect::<String>());
    if !directory.exists() {
        let partial = images.join("partial");
        for entry in fs::read_dir(&images).map_err(unwritable)?.flatten() {
            let idle = entry
                .metadata()
                .and_then(|metadata| metadata.modified())
                .ok()
                .and_then(|time| time.elapsed().ok());
            if entry.path() == partial || idle.is_some_and(|idle| idle > MAX_IDLE_TIME) {
                fs::remove_dir_all(entry.path()).map_err(unwritable)?;
            }
        }
        DirBuilder::new()
            .recursive(true)
            .mode(0o755)
            .create(partial.join("root"))
            .map_err(unwritable)?;
        rustix::fs::chmod(partial.join("root"), 0o755.into())
            .map_err(|errno| unwritable(errno.into()))?;
        let disk = rustix::fs::statvfs(&partial).map_err(|errno| unwritable(errno.into()))?;
        fill(&partial.join("root"), disk.f_bavail * disk.f_frsize / 2)
            .inspect_err(|_| drop(fs::remove_dir_all(&partial)))?;
        let synced = File::open(&partial).and_then(|file| Ok(rustix::fs::syncfs(file)?));
        synced.and_then(|()| fs::rename(&partial, &directory)).map_err(unwritable)?;
    }
    File::open(&directory)
        .and_then(|file| file.set_modified(SystemTime::now()))
        .map_err(unwritable)?;
    Ok(directory.join("root"))
}
