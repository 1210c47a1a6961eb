//! Every format gives the same files.

use std::io::Write as _;

use super::*;

const FILES: [(&str, &[u8]); 2] = [("app-1/bin/run", b"#!/bin/sh\n"), ("app-1/data", b"data\n")];

fn plain() -> Vec<u8> {
    tar(&FILES.map(|(name, content)| TestMember::File(name, 0o755, content)))
}

fn zip(method: rawzip::CompressionMethod) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut writer = rawzip::ZipArchiveWriter::new(&mut bytes);
    for (name, content) in FILES {
        let (mut entry, config) = writer
            .new_file(name)
            .compression_method(method)
            .unix_permissions(0o100755)
            .start()
            .unwrap();
        if method == rawzip::CompressionMethod::DEFLATE {
            let encoder =
                flate2::write::DeflateEncoder::new(&mut entry, flate2::Compression::default());
            let mut data = config.wrap(encoder);
            data.write_all(content).unwrap();
            let (encoder, descriptor) = data.finish().unwrap();
            encoder.finish().unwrap();
            entry.finish(descriptor).unwrap();
        } else {
            let mut data = config.wrap(&mut entry);
            data.write_all(content).unwrap();
            let (_, descriptor) = data.finish().unwrap();
            entry.finish(descriptor).unwrap();
        }
    }
    writer.finish().unwrap();
    bytes
}

fn xz(bytes: &[u8]) -> Vec<u8> {
    let mut encoder =
        lzma_rust2::XzWriter::new(Vec::new(), lzma_rust2::XzOptions::with_preset(1)).unwrap();
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn bzip2(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = bzip2::write::BzEncoder::new(Vec::new(), bzip2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn zstd(bytes: &[u8]) -> Vec<u8> {
    ruzstd::encoding::compress_to_vec(bytes, ruzstd::encoding::CompressionLevel::Fastest)
}

#[test]
#[ignore = "needs root"]
fn each_format_is_unpacked() {
    let halves = plain();
    let (first, second) = halves.split_at(700);
    let skipped = [0x50, 0x2a, 0x4d, 0x18, 2, 0, 0, 0, 1, 2];
    let archives = [
        ("tar", plain()),
        ("tar.gz", gzip(&plain())),
        ("tar.gz of two parts", [gzip(first), gzip(second)].concat()),
        ("tar.xz", xz(&plain())),
        ("tar.bz2", bzip2(&plain())),
        ("tar.zst", zstd(&plain())),
        ("tar.zst of two frames", [skipped.to_vec(), zstd(first), zstd(second)].concat()),
        ("stored zip", zip(rawzip::CompressionMethod::STORE)),
        ("zip", zip(rawzip::CompressionMethod::DEFLATE)),
    ];
    for (format, bytes) in archives {
        let mut bench = Bench::new(&bytes);
        bench.archive.strip = 1;
        assert_eq!(bench.unpack_all(), ["./", "bin/", "bin/run", "data"], "{format}");
        assert_eq!(
            (bench.read("bin/run"), bench.read("data")),
            ("#!/bin/sh\n".into(), "data\n".into()),
            "{format}"
        );
        let mode = std::os::unix::fs::MetadataExt::mode(
            &bench.attempt.host("/opt/app/bin/run").metadata().unwrap(),
        );
        assert_eq!(mode & 0o7777, 0o755, "{format}");
    }
}

/// Each cut is in another part of the format.
#[test]
#[ignore = "needs root"]
fn truncated_archive_is_refused() {
    let archives = [
        plain(),
        gzip(&plain()),
        xz(&plain()),
        bzip2(&plain()),
        zstd(&plain()),
        zip(rawzip::CompressionMethod::DEFLATE),
    ];
    for bytes in archives {
        for length in [3, 20, bytes.len() / 4, bytes.len() / 3] {
            let mut bench = Bench::new(&bytes[..length]);
            let error = bench.compare(&[]).unwrap_err();
            assert!(
                matches!(error, HostCallError::InvalidArgument(_)),
                "{length} of {}: {error:?}",
                bytes.len()
            );
        }
    }
}

#[test]
#[ignore = "needs root"]
fn damaged_content_is_refused() {
    let stored = zip(rawzip::CompressionMethod::STORE);
    let content = stored.windows(9).position(|bytes| bytes == b"#!/bin/sh").unwrap();
    for archive in [gzip(&plain()), xz(&plain()), bzip2(&plain()), zstd(&plain()), stored] {
        let mut bytes = archive;
        let at = if bytes.starts_with(b"PK") { content } else { bytes.len() / 3 };
        bytes[at] ^= 0x55;
        assert!(Bench::new(&bytes).compare(&[]).is_err(), "{:?}", &bytes[..4]);
    }
}

#[test]
#[ignore = "needs root"]
fn other_files_are_refused() {
    for bytes in [&b""[..], b"text", &[7; 2048], &gzip(b"no archive in it")] {
        assert!(matches!(Bench::new(bytes).compare(&[]), Err(HostCallError::InvalidArgument(_))));
    }
}

/// Larger than the blocks that stay in memory.
#[test]
#[ignore = "needs root"]
fn large_zip_is_read_in_order() {
    let content: Vec<u8> = (0..600_000_u32).flat_map(u32::to_le_bytes).collect();
    let mut bytes = Vec::new();
    let mut writer = rawzip::ZipArchiveWriter::new(&mut bytes);
    for name in ["a", "b", "c"] {
        let (mut entry, config) = writer.new_file(name).start().unwrap();
        let mut data = config.wrap(&mut entry);
        data.write_all(&content).unwrap();
        let (_, descriptor) = data.finish().unwrap();
        entry.finish(descriptor).unwrap();
    }
    writer.finish().unwrap();
    let mut bench = Bench::new(&bytes);
    assert_eq!(bench.unpack_all(), ["./", "a", "b", "c"]);
    assert!(std::fs::read(bench.attempt.host("/opt/app/b")).unwrap() == content);
}
