//! Hostile archives are refused, and change nothing.

use super::*;

#[track_caller]
fn unpack_error(members: &[TestMember<'_>]) -> HostCallError {
    let mut bench = Bench::new(&gzip(&tar(members)));
    std::fs::write(bench.attempt.host("/opt/other"), "kept").unwrap();
    let error = bench.compare(&[]).unwrap_err();
    let names = ["./", "a", "a/", "a/b", "x", "link"];
    bench.unpack(&names, &[]).unwrap_err();
    assert_eq!(bench.attempt.names("/opt"), ["other"], "nothing was created");
    assert!(!bench.attempt.context.may_have_changed());
    error
}

#[test]
#[ignore = "needs root"]
fn members_outside_directory_are_refused() {
    for name in ["../other", "a/../../other", "/opt/other", "a/..", ".runtime-0123abcd/x", "a\nb"] {
        let error = unpack_error(&[
            TestMember::File("x", 0o644, b"x"),
            TestMember::File(name, 0o644, b"x"),
        ]);
        assert!(matches!(error, HostCallError::UnsafePath(_)), "{name}: {error:?}");
    }
}

#[test]
#[ignore = "needs root"]
fn links_out_of_directory_are_refused() {
    for target in ["/etc/passwd", "../other", "a/../../other", "a/..", "..", ""] {
        let error = unpack_error(&[TestMember::Symlink("x", target)]);
        assert!(matches!(error, HostCallError::UnsafePath(_)), "{target}: {error:?}");
    }
    assert!(matches!(
        unpack_error(&[TestMember::HardLink("x", "../other")]),
        HostCallError::UnsafePath(_)
    ));
    assert!(matches!(
        unpack_error(&[TestMember::HardLink("x", "nothing")]),
        HostCallError::UnsafePath(_)
    ));
    assert!(matches!(
        unpack_error(&[TestMember::Symlink("link", "a"), TestMember::HardLink("x", "link")]),
        HostCallError::UnsafePath(_)
    ));
}

#[test]
#[ignore = "needs root"]
fn members_beneath_link_are_refused() {
    let error =
        unpack_error(&[TestMember::Symlink("a", "x"), TestMember::File("a/b", 0o644, b"x")]);
    assert!(matches!(error, HostCallError::UnsafePath(_)), "{error:?}");
}

#[test]
#[ignore = "needs root"]
fn special_members_are_refused() {
    for kind in [tar::EntryType::Char, tar::EntryType::Block, tar::EntryType::Fifo] {
        assert!(matches!(
            unpack_error(&[TestMember::Other("x", kind)]),
            HostCallError::UnsafePath(_)
        ));
    }
}

#[test]
#[ignore = "needs root"]
fn file_listed_twice_is_refused() {
    let twice = [TestMember::File("a", 0o644, b"1"), TestMember::File("a", 0o644, b"2")];
    assert!(matches!(unpack_error(&twice), HostCallError::InvalidArgument(_)));
    assert!(matches!(
        unpack_error(&[TestMember::Directory("a/", 0o755), TestMember::File("a", 0o644, b"2")]),
        HostCallError::InvalidArgument(_)
    ));
}

#[test]
#[ignore = "needs root"]
fn bombs_are_refused() {
    // 600 MiB of zeros take 600 KiB.
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    let mut header = tar::Header::new_gnu();
    header.set_path("x").unwrap();
    header.set_size(600 << 20);
    header.set_mode(0o644);
    header.set_cksum();
    encoder.write_all(header.as_bytes()).unwrap();
    (0..600).for_each(|_| encoder.write_all(&vec![0; 1 << 20]).unwrap());
    let bytes = encoder.finish().unwrap();
    assert!(matches!(Bench::new(&bytes).compare(&[]), Err(HostCallError::TooLarge(_))));
}

/// Decoders keep a long name in memory.
#[test]
#[ignore = "needs root"]
fn huge_headers_are_refused() {
    let name = vec![b'a'; 8 << 20];
    let error = unpack_error(&[
        TestMember::Other("x", tar::EntryType::Regular),
        TestMember::File("x", 0o644, b""),
    ]);
    assert!(matches!(error, HostCallError::InvalidArgument(_)));
    let mut builder = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(tar::EntryType::GNULongName);
    header.set_size(name.len() as u64);
    header.set_cksum();
    builder.append(&header, name.as_slice()).unwrap();
    let bytes = builder.into_inner().unwrap();
    assert!(matches!(Bench::new(&bytes).compare(&[]), Err(HostCallError::TooLarge(_))));
}

#[test]
#[ignore = "needs root"]
fn number_of_members_is_limited() {
    let mut builder = tar::Builder::new(Vec::new());
    for number in 0..=host_drivers::archives::listing::MAX_MEMBERS {
        let mut header = tar::Header::new_gnu();
        header.set_path(number.to_string()).unwrap();
        header.set_size(0);
        header.set_mode(0o644);
        header.set_cksum();
        builder.append(&header, std::io::empty()).unwrap();
    }
    let bytes = gzip(&builder.into_inner().unwrap());
    assert!(matches!(Bench::new(&bytes).compare(&[]), Err(HostCallError::TooLarge(_))));
}

#[test]
#[ignore = "needs root"]
fn unsafe_modes_are_corrected() {
    let mut bench = Bench::new(&tar(&[
        TestMember::File("x", 0o6777, b"x"),
        TestMember::Directory("a/", 0o1777),
    ]));
    bench.unpack_all();
    let mode = |name: &str| {
        std::os::unix::fs::MetadataExt::mode(
            &bench.attempt.host(&format!("{DIRECTORY}/{name}")).metadata().unwrap(),
        ) & 0o7777
    };
    assert_eq!((mode("x"), mode("a")), (0o755, 0o755));
}
