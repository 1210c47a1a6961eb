//! Estimates the memory that parsing and showing the answer of a host takes.
//!
//! A limit on bytes is not enough: the seven bytes `{"":0},` take a hundred times as much once they
//! are parsed.

/// Maximum memory for one line, which is one record, in bytes.
const MAX_RECORD_BYTES: u64 = 32 << 20;

/// Estimate of the memory for the bytes so far.
#[derive(Default)]
pub(super) struct MemoryMeter {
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
                self.record = 0;
                self.in_string = false;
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

    /// Adds bytes. Returns false as soon as the answer would take more than `limit` bytes of memory.
    pub(super) fn fits(&mut self, bytes: &[u8], limit: u64) -> bool {
        bytes.iter().all(|byte| {
            self.add(*byte);
            self.total <= limit && self.record <= MAX_RECORD_BYTES
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn structure_costs_more_than_text() {
        let fits = |unit: &str| MemoryMeter::default().fits(unit.repeat(1_000).as_bytes(), 20_000);
        assert!(fits(r#""{,[\"{""#));
        assert!(
            !fits(r#"{"":0},"#)
                && !fits("0,")
                && !fits("\n")
                && !fits(r#""\n""#)
                && !fits("\x7f\x7f")
        );
        assert!(
            !MemoryMeter::default().fits(&vec![b'x'; 33 << 20], u64::MAX),
            "one record is limited too"
        );
    }
}
