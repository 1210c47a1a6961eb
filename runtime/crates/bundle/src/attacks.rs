//! Tests: every manipulation of a bundle is detected.

use proptest::prelude::*;
use runtime_model::digest::{AssetDigest, ComponentDigest};

use super::archive::BLOCK_BYTES;
use super::error::{ArchiveError, BundleError, ReferenceError};
use super::samples::{
    SampleMember, bundle, bundle_of, catalog_of, component, open, put_together, take_apart,
};
use super::{Bundle, catalog};

/// Changes the members of a valid bundle, opens it, and returns the error.
pub(super) fn attacked(change: impl FnOnce(&mut Vec<SampleMember>)) -> BundleError {
    let mut entries = take_apart(&bundle(&[b"hello"]));
    change(&mut entries);
    open(&put_together(&entries)).expect_err("the attack must be found")
}

fn archive_error(error: BundleError) -> ArchiveError {
    match error {
        BundleError::Archive { source, .. } => source,
        other => panic!("another error: {other:?}"),
    }
}

#[test]
fn flipped_bit_is_detected_in_every_byte() {
    assert_flips_are_detected(|at| at % 8..at % 8 + 1);
}

#[test]
#[ignore = "slow"]
fn flipped_bit_is_detected_everywhere() {
    assert_flips_are_detected(|_| 0..8);
}

fn assert_flips_are_detected(bits_of_byte: impl Fn(usize) -> std::ops::Range<usize>) {
    let good = bundle(&[b"hello"]);
    open(&good).unwrap();
    let mut bytes = good.clone();
    for at in 0..good.len() {
        for bit in bits_of_byte(at) {
            bytes[at] ^= 1 << bit;
            assert!(open(&bytes).is_err(), "bit {bit} of byte {at}");
            bytes[at] ^= 1 << bit;
        }
    }
    assert_eq!(bytes, good);
}

#[test]
fn truncated_file_is_rejected() {
    let good = bundle(&[b"hello"]);
    for length in 0..good.len() {
        assert!(open(&good[..length]).is_err(), "{length} bytes");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn flipped_bit_in_larger_bundle_is_detected(at in any::<prop::sample::Index>(), bit in 0..8_u8) {
        let (one, two) = (vec![7; 3000], vec![9; 1024]);
        let mut bytes = bundle(&[b"", b"x", &one, &two]);
        let at = at.index(bytes.len());
        bytes[at] ^= 1 << bit;
        prop_assert!(open(&bytes).is_err());
    }

    #[test]
    fn random_bytes_are_rejected(bytes in prop::collection::vec(any::<u8>(), 0..4096)) {
        prop_assert!(open(&bytes).is_err());
    }

    #[test]
    fn random_changes_are_rejected(
        changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..40),
        cut in any::<prop::sample::Index>(),
    ) {
        let good = bundle(&[b"hello"]);
        let mut bytes = good.clone();
        for (at, value) in changes {
            let at = at.index(bytes.len());
            bytes[at] = value;
        }
        bytes.truncate(cut.index(bytes.len() + 1));
        prop_assume!(bytes != good);
        prop_assert!(open(&bytes).is_err());
    }

    #[test]
    fn random_text_is_not_a_catalog(text in r#"[\[\]{}",:0-9a-z\\ ]{0,200}"#) {
        prop_assert!(catalog::parse(text.as_bytes()).is_err());
    }
}

#[test]
fn empty_bundle_is_accepted() {
    open(&bundle(&[])).unwrap();
    let mut empty = catalog_of(&component(b""), &[]);
    empty.resources.clear();
    empty.modules.clear();
    let (bytes, digest) = bundle_of(&catalog::encode(&empty).unwrap(), &[], &[]).unwrap();
    assert_eq!(open(&bytes).unwrap().digest(), digest);
}

#[test]
fn duplicate_or_unsorted_members_are_rejected() {
    let error = attacked(|entries| entries.insert(1, entries[0].clone()));
    assert!(matches!(archive_error(error), ArchiveError::Duplicate { .. }));
    let error = attacked(|entries| entries.swap(0, 1));
    assert!(matches!(archive_error(error), ArchiveError::Unsorted { .. }));
    let error = attacked(|entries| entries.rotate_left(1));
    assert!(matches!(archive_error(error), ArchiveError::Unsorted { .. }));
}

#[test]
fn other_member_types_are_rejected() {
    type ErrorMatcher = fn(&ArchiveError) -> bool;
    let kinds: [(u8, ErrorMatcher); 9] = [
        (b'1', |error| matches!(error, ArchiveError::Link { .. })),
        (b'2', |error| matches!(error, ArchiveError::Link { .. })),
        (b'5', |error| matches!(error, ArchiveError::Directory { .. })),
        (b'x', |error| matches!(error, ArchiveError::Pax { .. })),
        (b'g', |error| matches!(error, ArchiveError::Pax { .. })),
        (b'L', |error| matches!(error, ArchiveError::GnuLongName { .. })),
        (b'K', |error| matches!(error, ArchiveError::GnuLongName { .. })),
        (b'3', |error| matches!(error, ArchiveError::Kind { code: b'3', .. })),
        (0, |error| matches!(error, ArchiveError::Header { .. })),
    ];
    for (code, expected) in kinds {
        let error = attacked(|entries| {
            entries[0] =
                entries[0].clone().with_header(|header| header.as_old_mut().linkflag = [code]);
        });
        let error = archive_error(error);
        assert!(expected(&error), "type {code}: {error:?}");
    }
}

#[test]
fn gnu_header_is_rejected() {
    let error = attacked(|entries| {
        entries[0] = entries[0]
            .clone()
            .with_header(|header| header.as_mut_bytes()[257..265].copy_from_slice(b"ustar  \0"));
    });
    assert!(matches!(archive_error(error), ArchiveError::Header { .. }));
}

#[test]
fn invalid_member_names_are_rejected() {
    let hex = AssetDigest::of(b"x").hex();
    let names = [
        "/index.json".to_owned(),
        "../index.json".to_owned(),
        "./index.json".to_owned(),
        String::new(),
        "blobs".to_owned(),
        "blobs/sha256/".to_owned(),
        format!("blobs/sha256/{}", hex.to_uppercase()),
        format!("blobs/sha256/../sha256/{hex}"),
        format!("blobs/sha512/{hex}"),
        format!("blobs/sha256/{hex}/"),
        "a\u{1b}[31m\u{202e}".to_owned(),
    ];
    for name in names {
        let error = archive_error(attacked(|entries| entries[0] = entries[0].clone().named(&name)));
        assert!(matches!(error, ArchiveError::Name { .. }), "{name:?}: {error:?}");
        let message = error.to_string();
        assert!(!message.contains('\u{1b}') && !message.contains('\u{202e}'), "{message:?}");
    }
}

#[test]
fn header_fields_have_one_value() {
    let changes: [fn(&mut tar::Header); 9] = [
        |header| header.set_mode(0o755),
        |header| header.set_uid(1),
        |header| header.set_gid(1),
        |header| header.set_mtime(1),
        |header| header.as_old_mut().linkname[0] = b'x',
        |header| header.as_ustar_mut().unwrap().uname[0] = b'r',
        |header| header.as_ustar_mut().unwrap().prefix[0] = b'x',
        |header| header.as_old_mut().name[99] = b'x',
        |header| header.as_mut_bytes()[511] = 1,
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let error =
            archive_error(attacked(|entries| entries[0] = entries[0].clone().with_header(change)));
        assert!(matches!(error, ArchiveError::Header { .. }), "change {number}: {error:?}");
    }
    let error = attacked(|entries| entries[0].header.as_old_mut().cksum = *b"000000\0 ");
    assert!(matches!(archive_error(error), ArchiveError::Header { .. }), "checksum");
}

#[test]
fn member_size_is_checked_before_reading() {
    let sized = |size: u64| move |header: &mut tar::Header| header.set_size(size);
    let error = attacked(|entries| entries[0] = entries[0].clone().with_header(sized(1 << 30)));
    assert!(matches!(archive_error(error), ArchiveError::Truncated { .. }));
    let error = attacked(|entries| entries[0] = entries[0].clone().with_header(sized(u64::MAX)));
    assert!(matches!(archive_error(error), ArchiveError::TooLarge { size: u64::MAX, .. }));
    let error = attacked(|entries| {
        let index = entries.iter().position(|entry| entry.name() == "index.json").unwrap();
        entries[index] = entries[index].clone().with_header(sized(1 << 20));
    });
    assert!(matches!(archive_error(error), ArchiveError::TooLarge { .. }));
    let error = attacked(|entries| {
        entries[0] =
            entries[0].clone().with_header(|header| header.as_old_mut().size = *b"not a number");
    });
    assert!(matches!(archive_error(error), ArchiveError::Header { .. }));
}

#[test]
fn trailing_bytes_are_rejected() {
    let good = bundle(&[b"hello"]);
    for extra in [1, 511, 512, 10240] {
        let error = open(&[good.clone(), vec![0; extra]].concat()).unwrap_err();
        assert_eq!(archive_error(error), ArchiveError::Trailing { count: extra as u64 });
    }
    let error = open(&good[..good.len() - BLOCK_BYTES as usize]).unwrap_err();
    assert!(matches!(archive_error(error), ArchiveError::Truncated { .. }));
}

#[test]
fn other_file_types_are_reported() {
    let gzip = [b"\x1f\x8b\x08".as_slice(), &[0; 1000]].concat();
    let error = open(&gzip).unwrap_err();
    assert!(error.hint().unwrap().contains("gzip"));
    assert_eq!(archive_error(error), ArchiveError::Compressed { with: "gzip" });
    assert_eq!(archive_error(open(&[1; 1024]).unwrap_err()), ArchiveError::NotTar);
    let manifest = "resource \"file\" \"motd\" {\n\tpath = \"/etc/mötd\"\r\n}\n";
    for text in [manifest, &manifest.repeat(40), &"ö".repeat(511)] {
        let error = open(text.as_bytes()).unwrap_err();
        assert!(error.hint().unwrap().contains("runtime compile"), "{error:?}");
        assert_eq!(archive_error(error), ArchiveError::Text);
    }
    assert!(matches!(archive_error(open(b"").unwrap_err()), ArchiveError::Truncated { .. }));
    assert!(matches!(Bundle::open(std::env::temp_dir().as_path()), Err(BundleError::NotAFile)));
    assert!(Bundle::open(std::path::Path::new("/nonexistent/a.wasm.tar")).unwrap_err().is_io());
}

#[test]
fn change_while_open_is_detected() {
    use std::io::Read as _;
    use std::os::unix::fs::FileExt as _;
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a.wasm.tar");
    let content = vec![7; 200_000];
    let bytes = bundle(&[&content]);
    std::fs::write(&path, &bytes).unwrap();
    let bundle = Bundle::open(&path).unwrap();
    let file = std::fs::File::options().write(true).open(&path).unwrap();
    let at = |needle: &[u8]| {
        bytes.windows(needle.len()).position(|window| window == needle).unwrap() as u64
    };

    file.write_all_at(b"x", at(&content) + 150_000).unwrap();
    let mut read = Vec::new();
    let error =
        bundle.asset_reader(AssetDigest::of(&content)).unwrap().read_to_end(&mut read).unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::InvalidData);
    assert!(read.len() < content.len(), "the last bytes are not given");

    file.write_all_at(b"\x7fELF", at(b"\0asm\x0d")).unwrap();
    let digest = ComponentDigest::of(&component(b""));
    let error = bundle.component(digest).unwrap_err();
    assert!(matches!(error, BundleError::Reference(ReferenceError::Digest { .. })), "{error:?}");
}
