//! Reads the answer of a host within a limit on the memory that parsing and showing it takes.
//!
//! A limit on bytes is not enough: the seven bytes `{"":0},` take a hundred times as much once they
//! are parsed.

use std::io::{self, Read};

/// Maximum memory for one line, which is one record, in bytes.
const MAX_RECORD_BYTES: u64 = 32 << 20;

/// Estimate of the memory for the bytes so far.
#[derive(Default)]
struct MemoryMeter {
    total: u64,
    record: u64,
    in_string: bool,
    is_escaped: bool,
}

impl MemoryMeter {
    fn add(&mut self, byte: u8) {
        let is_escaped = std::mem::take(&mut self.is_escaped);
        let cost = match (byte, self.in_string) {
            (b'\n', _) => {
                (self.record, self.in_string) = (0, false);
                64
            }
            (b'n', true) if is_escaped => 64,
            (_, true) if is_escaped => 4,
            (b'\\', true) => {
                self.is_escaped = true;
                1
            }
            (b'"', _) => {
                self.in_string = !self.in_string;
                1
            }
            (b'{', false) => 640,
            (b'[', false) => 128,
            (b',', false) => 32,
            // A message shows these as escapes.
            (0x7f, _) => 16,
            (0x80.., _) => 6,
            _ => 1,
        };
        self.total += cost;
        self.record += cost;
    }
}

/// Reads to the end. `None` as soon as the answer would take more than `limit` bytes of memory.
pub(super) fn read(mut from: impl Read, limit: u64) -> io::Result<Option<Vec<u8>>> {
    let (mut bytes, mut meter) = (Vec::new(), MemoryMeter::default());
    loop {
        let start = bytes.len();
        if from.by_ref().take(64 << 10).read_to_end(&mut bytes)? == 0 {
            return Ok(Some(bytes));
        }
        for byte in &bytes[start..] {
            meter.add(*byte);
            if meter.total > limit || meter.record > MAX_RECORD_BYTES {
                return Ok(None);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn structure_costs_more_than_text() {
        let fits = |unit: &str| read(unit.repeat(1_000).as_bytes(), 20_000).unwrap().is_some();
        assert!(fits(r#""{,[\"{""#));
        assert!(
            !fits(r#"{"":0},"#)
                && !fits("0,")
                && !fits("\n")
                && !fits(r#""\n""#)
                && !fits("\x7f\x7f")
        );
        assert!(read(io::repeat(b'x'), u64::MAX).unwrap().is_none(), "one record is limited too");
    }
}
