//! Fingerprints of the OpenPGP keys in a file (RFC 9580, sections 4.2, 5.5.4 and 6.2).
//!
//! A file with anything unusual is rejected, because the package manager might find another key in
//! it.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use runtime_sdk::{AttributeType, Diagnostic, Type, Value};
use serde::{Deserialize, Serialize};
use sha1::{Digest as _, Sha1};

const ARMOR_BEGIN: &str = "-----BEGIN PGP PUBLIC KEY BLOCK-----";
const ARMOR_END: &str = "-----END PGP PUBLIC KEY BLOCK-----";

const PRIMARY_KEY_PACKET_TYPE: u8 = 6;

/// Packet types that belong to a primary key: signature, user ID, subkey and user attribute.
const DEPENDENT_PACKET_TYPES: [u8; 4] = [2, 13, 14, 17];

/// Fingerprint of a key of version 4: 40 upper-case hex digits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Fingerprint(pub String);

impl Fingerprint {
    pub fn check(&self) -> Result<(), Diagnostic> {
        if self.0.len() == 40
            && self.0.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'A'..=b'F'))
        {
            return Ok(());
        }
        Err(Diagnostic::at("fingerprints", "each of `fingerprints` must have 40 hex digits")
            .hint("`gpg --show-keys FILE` prints them"))
    }
}

impl AttributeType for Fingerprint {
    fn attribute_type() -> Type {
        Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let fingerprint =
            Self(String::from_value(attribute, value)?.replace(' ', "").to_ascii_uppercase());
        fingerprint.check()?;
        Ok(fingerprint)
    }
}

/// Returns the fingerprints of all primary keys. `None` unless the file has keys of version 4 in
/// ASCII format.
pub fn fingerprints(file: &[u8]) -> Option<Vec<Fingerprint>> {
    let text = str::from_utf8(file).ok()?;
    if text.contains(|c: char| c.is_control() && !matches!(c, '\n' | '\r' | '\t')) {
        return None;
    }
    let mut lines = text.lines().map(str::trim_end);
    let mut found = Vec::new();
    while let Some(marker) = lines.find(|line| line.contains("-----")) {
        let block: Vec<&str> = lines.by_ref().take_while(|line| *line != ARMOR_END).collect();
        let bytes = decode(&block)?;
        if marker != ARMOR_BEGIN {
            return None;
        }
        let mut rest = bytes.as_slice();
        while !rest.is_empty() {
            match next_packet(&mut rest)? {
                (PRIMARY_KEY_PACKET_TYPE, key @ [4, ..]) => {
                    let length = u16::try_from(key.len()).ok()?.to_be_bytes();
                    found.push(Fingerprint(hex::encode_upper(Sha1::digest(
                        [&[0x99], &length[..], key].concat(),
                    ))));
                }
                (kind, _) if DEPENDENT_PACKET_TYPES.contains(&kind) => {}
                _ => return None,
            }
        }
    }
    (!found.is_empty()).then_some(found)
}

/// Returns the bytes of a block, which has headers, an empty line, Base64 and an optional checksum.
fn decode(block: &[&str]) -> Option<Vec<u8>> {
    let headers =
        block.iter().take_while(|line| line.contains(": ") && !line.contains("-----")).count();
    let data = match &block[headers..] {
        ["", data @ .., checksum] if checksum.len() == 5 && checksum.starts_with('=') => data,
        ["", data @ ..] => data,
        _ => return None,
    };
    // If the first empty line has spaces, apt starts to read at the second one.
    if !data.contains(&"") { STANDARD.decode(data.concat()).ok() } else { None }
}

/// Removes the first packet from `bytes`, and returns its type and body.
fn next_packet<'b>(bytes: &mut &'b [u8]) -> Option<(u8, &'b [u8])> {
    let header = *bytes.split_off_first()?;
    let mut number = |size: usize| {
        Some(
            bytes
                .split_off(..size)?
                .iter()
                .fold(0, |number, byte| number << 8 | usize::from(*byte)),
        )
    };
    let (kind, length) = match header {
        0x80..0xC0 if header & 3 != 3 => (header >> 2 & 0x0F, number(1 << (header & 3))?),
        0xC0.. => match number(1)? {
            length @ 0..192 => (header & 0x3F, length),
            high @ 192..224 => (header & 0x3F, ((high - 192) << 8) + number(1)? + 192),
            255 => (header & 0x3F, number(4)?),
            _ => return None,
        },
        _ => return None,
    };
    Some((kind, bytes.split_off(..length)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two keys with a subkey each, from `gpg --armor --export`.
    const KEYS: &str = include_str!("openpgp/two_keys.asc");

    #[test]
    fn fingerprints_match_gpg() {
        let both = [
            "B4C5B29888D14604CC63D03400BD2867C8BB72F6",
            "C924A1DC85DF63E5A67D6AEB23C6125E5EDC3D38",
        ]
        .map(|text| Fingerprint(text.to_owned()));
        assert_eq!(fingerprints(KEYS.as_bytes()).unwrap(), both);
        let commented = KEYS
            .replace(ARMOR_BEGIN, &format!("Our keys:\n{ARMOR_BEGIN}\nVersion: 1"))
            .replace('\n', "\r\n");
        assert_eq!(
            fingerprints(commented.repeat(2).as_bytes()).unwrap(),
            [both.clone(), both].concat()
        );
    }

    #[test]
    fn new_headers_give_length() {
        for (header, length) in [
            (&[0xC6, 100][..], 100),
            (&[0xC6, 0xC5, 0xFB], 1_723),
            (&[0xC6, 255, 0, 1, 0x86, 0xA0], 100_000),
        ] {
            let packet = [header, &vec![0; length + 1]].concat();
            assert_eq!(
                next_packet(&mut packet.as_slice()).map(|(kind, body)| (kind, body.len())),
                Some((PRIMARY_KEY_PACKET_TYPE, length))
            );
        }
    }

    #[test]
    fn hidden_keys_are_rejected() {
        let block = |bytes: &[u8]| {
            format!("{KEYS}{ARMOR_BEGIN}\n\n{}\n{ARMOR_END}\n", STANDARD.encode(bytes))
        };
        let compressed = block(&[0xC8, 1, 0]);
        let truncated = block(&[0xC6, 9, 4]);
        let other_label = KEYS.to_owned() + &KEYS.replace("PUBLIC KEY BLOCK", "ARMORED FILE");
        let early_end = KEYS.to_owned()
            + &KEYS.replace(ARMOR_BEGIN, &format!("{ARMOR_BEGIN}\nComment: {ARMOR_END}"));
        let late_start = format!("{KEYS}{ARMOR_BEGIN}\n \nzQR4\n\neHh4\n{ARMOR_END}\n");
        assert!(fingerprints(late_start.replace("zQR4\n", "zQR4").as_bytes()).is_some());
        for file in [compressed, truncated, other_label, early_end, late_start, "<html>".to_owned()]
        {
            assert_eq!(fingerprints(file.as_bytes()), None, "{file}");
        }
    }
}
