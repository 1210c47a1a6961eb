//! Tests on temporary directories, with archives that the tests make themselves.

mod formats;
mod hostile;
mod unpack;

use std::io::Write as _;

use host_base::error::HostCallError;

use crate::shared::bindings::runtime::unstable::archives::{self, Host as _};
use crate::shared::testing::{TestAttempt, all_permissions, digest_of};

/// Directory of the archive.
pub(super) const DIRECTORY: &str = "/opt/app";

/// Attempt with one archive.
pub(super) struct Bench {
    pub(super) attempt: TestAttempt,
    pub(super) archive: archives::Archive,
}

impl Bench {
    /// Creates a node with the directory `/opt`.
    pub(super) fn new(bytes: &[u8]) -> Self {
        let attempt = TestAttempt::with_assets(all_permissions("archive.test"), &[bytes]);
        std::fs::create_dir(attempt.host("/opt")).unwrap();
        Self { attempt, archive: archive(bytes) }
    }

    pub(super) fn compare(
        &mut self,
        recorded: &[&str],
    ) -> Result<archives::Comparison, HostCallError> {
        let context = &mut self.attempt.context;
        archives::Host::compare(context, DIRECTORY.into(), self.archive.clone(), strings(recorded))
    }

    pub(super) fn unpack(
        &mut self,
        members: &[&str],
        obsolete: &[&str],
    ) -> Result<(), HostCallError> {
        self.attempt.context.unpack(
            DIRECTORY.into(),
            self.archive.clone(),
            strings(members),
            strings(obsolete),
        )
    }

    /// Unpacks all that is missing, and returns it. Checks that nothing differs then.
    pub(super) fn unpack_all(&mut self) -> Vec<String> {
        let before = self.compare(&[]).unwrap();
        let members = [before.missing.clone(), before.changed].concat();
        self.unpack(&members.iter().map(String::as_str).collect::<Vec<_>>(), &[]).unwrap();
        let after =
            self.compare(&before.missing.iter().map(String::as_str).collect::<Vec<_>>()).unwrap();
        assert_eq!((after.missing, after.changed), (strings(&[]), strings(&[])));
        before.missing
    }

    pub(super) fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.attempt.host(&format!("{DIRECTORY}/{name}"))).unwrap()
    }

    pub(super) fn exists(&self, name: &str) -> bool {
        self.attempt.host(&format!("{DIRECTORY}/{name}")).symlink_metadata().is_ok()
    }
}

pub(super) fn strings(names: &[&str]) -> Vec<String> {
    names.iter().map(ToString::to_string).collect()
}

pub(super) fn archive(bytes: &[u8]) -> archives::Archive {
    archives::Archive {
        asset: digest_of(bytes).to_string(),
        strip: 0,
        include: Vec::new(),
        owner: None,
        group: None,
    }
}

/// Member of a test archive.
pub(super) enum TestMember<'a> {
    File(&'a str, u32, &'a [u8]),
    Directory(&'a str, u32),
    Symlink(&'a str, &'a str),
    HardLink(&'a str, &'a str),
    Other(&'a str, tar::EntryType),
}

/// Returns a tar archive. Names are written as they are, however hostile.
pub(super) fn tar(members: &[TestMember<'_>]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for member in members {
        let mut header = tar::Header::new_gnu();
        let (name, mode, kind, link, content) = match *member {
            TestMember::File(name, mode, content) => {
                (name, mode, tar::EntryType::Regular, "", content)
            }
            TestMember::Directory(name, mode) => {
                (name, mode, tar::EntryType::Directory, "", &b""[..])
            }
            TestMember::Symlink(name, target) => {
                (name, 0o777, tar::EntryType::Symlink, target, &b""[..])
            }
            TestMember::HardLink(name, target) => {
                (name, 0o644, tar::EntryType::Link, target, &b""[..])
            }
            TestMember::Other(name, kind) => (name, 0o644, kind, "", &b""[..]),
        };
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.as_old_mut().linkname[..link.len()].copy_from_slice(link.as_bytes());
        header.set_entry_type(kind);
        header.set_mode(mode);
        header.set_size(content.len() as u64);
        header.set_cksum();
        builder.append(&header, content).unwrap();
    }
    builder.into_inner().unwrap()
}

pub(super) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}
