//! List of the places in which a container or a foreign module may have made links. Like the
//! [secret files](crate::secret_files), a host function must store a place before its change.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use host_base::tree::untrusted_links::UntrustedLinks;

use super::error::{StoreError, failed};
use super::secret_files::{read_list, write_list};

const FILE_NAME: &str = "untrusted-links";

/// Returns the places in the state directory `directory`.
pub fn read(directory: &Path) -> Result<BTreeSet<String>, StoreError> {
    read_list(directory, FILE_NAME)
}

/// Stores the places of `links`, and each later change of them. The caller must hold the lock of the directory.
pub fn persist(directory: &Path, links: &UntrustedLinks) -> Result<(), StoreError> {
    let saved = read(directory)?;
    let owned = directory.to_owned();
    let save = move |places: &BTreeSet<String>| -> io::Result<()> {
        write_list(&owned, FILE_NAME, places)
    };
    links
        .save_with(&saved, Box::new(save))
        .map_err(|error| failed("write", &directory.join(FILE_NAME), error))
}
