//! Encodes the values of the contract as bytes, and frames them as messages.
//!
//! Both ends are the same program, so the encoding has no version and no type tags. A worker may
//! be hostile, so the decoder has a budget for all that it allocates.

use std::io::{self, Read};

use wasmtime::component::{Resource, ResourceAny};
use wasmtime::{Result, bail, ensure};

/// Size of the length at the start of a message, in bytes.
const LENGTH_BYTES: usize = size_of::<u32>();

/// Memory that the JSON texts of one message may take once they are parsed, in bytes.
const MAX_PARSED_JSON_BYTES: usize = 64 << 20;

/// A value that can cross between the main process and a worker.
pub(crate) trait Wire: Sized {
    fn encode(&self, to: &mut Encoder);

    fn decode(from: &mut Decoder<'_>) -> Result<Self>;

    /// Encodes the items of a list. Bytes have a faster way.
    fn encode_items(items: &[Self], to: &mut Encoder) {
        items.iter().for_each(|item| item.encode(to));
    }

    /// Decodes the items of a list. The budget has been charged for `count` items.
    fn decode_items(count: usize, from: &mut Decoder<'_>) -> Result<Vec<Self>> {
        let mut items = Vec::with_capacity(count);
        for _ in 0..count {
            items.push(Self::decode(from)?);
        }
        Ok(items)
    }
}

/// A message that is being written.
pub(crate) struct Encoder {
    bytes: Vec<u8>,
    /// The `work` of a check. It stays in the worker, and takes no bytes.
    pub(super) work: Option<ResourceAny>,
}

impl Encoder {
    pub(crate) fn new() -> Self {
        let mut bytes = Vec::with_capacity(256);
        bytes.extend([0; LENGTH_BYTES]);
        Self { bytes, work: None }
    }

    /// Appends `value`.
    pub(crate) fn with(mut self, value: &impl Wire) -> Self {
        value.encode(&mut self);
        self
    }

    /// Returns the bytes to send.
    ///
    /// # Panics
    /// If the message has 4 GiB, which the limits on code and on answers prevent.
    pub(super) fn into_message(mut self) -> Vec<u8> {
        let length = u32::try_from(self.bytes.len() - LENGTH_BYTES).expect("a message is small");
        self.bytes[..LENGTH_BYTES].copy_from_slice(&length.to_le_bytes());
        self.bytes
    }
}

/// Reads one message. Fails with `InvalidData` if it is longer than `max_bytes`.
pub(super) fn receive(from: &mut impl Read, max_bytes: usize) -> io::Result<Vec<u8>> {
    let mut length = [0; LENGTH_BYTES];
    from.read_exact(&mut length)?;
    let length = u32::from_le_bytes(length) as usize;
    if length > max_bytes {
        return Err(io::ErrorKind::InvalidData.into());
    }

    let mut message = vec![0; length];
    from.read_exact(&mut message)?;
    Ok(message)
}

/// A message that is being read.
pub(crate) struct Decoder<'m> {
    bytes: &'m [u8],
    /// Memory that lists and strings may still take, in bytes.
    budget: usize,
    /// The same for the parsed form of JSON texts.
    json_budget: usize,
    /// The value of each `work` in the message.
    work: Option<ResourceAny>,
}

impl<'m> Decoder<'m> {
    pub(super) fn new(bytes: &'m [u8], budget: usize, work: Option<ResourceAny>) -> Self {
        Self { bytes, budget, json_budget: MAX_PARSED_JSON_BYTES, work }
    }

    /// Returns a decoder without budgets, for a message of the main process.
    pub(super) fn trusted(bytes: &'m [u8], work: Option<ResourceAny>) -> Self {
        Self { bytes, budget: usize::MAX, json_budget: usize::MAX, work }
    }

    /// Decodes the last value of the message.
    pub(crate) fn finish<T: Wire>(mut self) -> Result<T> {
        let value = T::decode(&mut self)?;
        ensure!(self.bytes.is_empty(), "a message of the worker has bytes after its end");
        Ok(value)
    }

    /// Decodes the last value of the message. Also returns the bytes that its lists, strings and
    /// parsed JSON take.
    pub(super) fn finish_with_size<T: Wire>(mut self) -> Result<(T, usize)> {
        let left = self.budget + self.json_budget;
        let value = T::decode(&mut self)?;
        let size = left - self.budget - self.json_budget;
        self.finish().map(|()| (value, size))
    }

    fn take(&mut self, count: usize) -> Result<&'m [u8]> {
        match self.bytes.split_off(..count) {
            Some(bytes) => Ok(bytes),
            None => bail!("a message of the worker ends too early"),
        }
    }
}

macro_rules! wire_numbers {
    ($($number:ty)*) => {$(
        impl Wire for $number {
            fn encode(&self, to: &mut Encoder) {
                to.bytes.extend(self.to_le_bytes());
            }

            fn decode(from: &mut Decoder<'_>) -> Result<Self> {
                Ok(Self::from_le_bytes(from.take(size_of::<Self>())?.try_into()?))
            }
        }
    )*};
}

wire_numbers!(u16 u32 u64 usize i32 i64);

impl Wire for u8 {
    fn encode(&self, to: &mut Encoder) {
        to.bytes.push(*self);
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self> {
        Ok(from.take(1)?[0])
    }

    fn encode_items(items: &[Self], to: &mut Encoder) {
        to.bytes.extend_from_slice(items);
    }

    fn decode_items(count: usize, from: &mut Decoder<'_>) -> Result<Vec<Self>> {
        Ok(from.take(count)?.to_vec())
    }
}

impl Wire for bool {
    fn encode(&self, to: &mut Encoder) {
        u8::from(*self).encode(to);
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self> {
        Ok(u8::decode(from)? != 0)
    }
}

impl<T: Wire> Wire for Vec<T> {
    fn encode(&self, to: &mut Encoder) {
        self.len().encode(to);
        T::encode_items(self, to);
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self> {
        let count = usize::decode(from)?;
        let size = count.saturating_mul(size_of::<T>().max(1));
        ensure!(size <= from.budget, "a message of the worker needs too much memory");
        from.budget -= size;
        T::decode_items(count, from)
    }
}

impl Wire for String {
    fn encode(&self, to: &mut Encoder) {
        self.len().encode(to);
        u8::encode_items(self.as_bytes(), to);
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self> {
        let text = Self::from_utf8(Vec::decode(from)?)?;
        let size = parsed_size(&text);
        ensure!(
            size <= from.json_budget,
            "the JSON in a message of the worker needs too much memory"
        );
        from.json_budget -= size;
        Ok(text)
    }
}

/// Returns an upper estimate of the bytes that the objects and arrays of a JSON text take once it is
/// parsed. That can be a hundred times the size of the text. Returns 0 for other texts.
fn parsed_size(text: &str) -> usize {
    if !text.trim_start().starts_with(['{', '[']) {
        return 0;
    }

    let mut size = 0;
    let mut is_in_string = false;
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => _ = bytes.next(),
            _ if is_in_string => {}
            // A map allocates a whole node of its tree, and an array room for four values.
            b'{' => size += 700,
            b'[' => size += 160,
            b',' | b':' => size += 64,
            _ => {}
        }
    }
    size
}

impl<T: Wire> Wire for Option<T> {
    fn encode(&self, to: &mut Encoder) {
        self.is_some().encode(to);
        T::encode_items(self.as_slice(), to);
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self> {
        bool::decode(from)?.then(|| T::decode(from)).transpose()
    }
}

impl<T: Wire, E: Wire> Wire for Result<T, E> {
    fn encode(&self, to: &mut Encoder) {
        self.is_ok().encode(to);
        match self {
            Ok(value) => value.encode(to),
            Err(error) => error.encode(to),
        }
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self> {
        Ok(if bool::decode(from)? { Ok(T::decode(from)?) } else { Err(E::decode(from)?) })
    }
}

/// A handle crosses as its number. The table of the attempt checks the number and the type.
impl<T: 'static> Wire for Resource<T> {
    fn encode(&self, to: &mut Encoder) {
        self.rep().encode(to);
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self> {
        u32::decode(from).map(Self::new_own)
    }
}

impl Wire for ResourceAny {
    fn encode(&self, to: &mut Encoder) {
        to.work = Some(*self);
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self> {
        from.work.ok_or_else(|| wasmtime::Error::msg("the last check found nothing to apply"))
    }
}

impl Wire for () {
    fn encode(&self, _: &mut Encoder) {}

    fn decode(_: &mut Decoder<'_>) -> Result<Self> {
        Ok(())
    }
}

macro_rules! wire_tuples {
    ($(($($member:ident $index:tt)*))*) => {$(
        impl<$($member: Wire),*> Wire for ($($member,)*) {
            fn encode(&self, to: &mut Encoder) {
                $(self.$index.encode(to);)*
            }

            fn decode(from: &mut Decoder<'_>) -> Result<Self> {
                Ok(($($member::decode(from)?,)*))
            }
        }
    )*};
}

wire_tuples! {
    (A 0)
    (A 0 B 1)
    (A 0 B 1 C 2)
    (A 0 B 1 C 2 D 3)
    (A 0 B 1 C 2 D 3 E 4)
}

/// Implements [`Wire`] for a struct with these fields.
macro_rules! wire_record {
    ($record:path { $($field:ident),* $(,)? }) => {
        impl Wire for $record {
            fn encode(&self, to: &mut Encoder) {
                $(self.$field.encode(to);)*
            }

            fn decode(from: &mut Decoder<'_>) -> wasmtime::Result<Self> {
                Ok(Self { $($field: Wire::decode(from)?,)* })
            }
        }
    };
}

/// Implements [`Wire`] for an enum with these numbered cases, which have at most one value.
macro_rules! wire_variant {
    ($variant:path { $($number:literal $case:ident $(($value:ident))?,)* }) => {
        impl Wire for $variant {
            fn encode(&self, to: &mut Encoder) {
                match self {
                    $(Self::$case $(($value))? => {
                        u8::encode(&$number, to);
                        $($value.encode(to);)?
                    })*
                }
            }

            fn decode(from: &mut Decoder<'_>) -> wasmtime::Result<Self> {
                match u8::decode(from)? {
                    $($number => {
                        $(let $value = Wire::decode(from)?;)?
                        Ok(Self::$case $(($value))?)
                    })*
                    _ => wasmtime::bail!("a message of the worker has an unknown case"),
                }
            }
        }
    };
}

/// Implements [`Wire`] for flags with these names.
macro_rules! wire_flags {
    ($flags:path { $($flag:ident,)* }) => {
        impl Wire for $flags {
            fn encode(&self, to: &mut Encoder) {
                $(self.contains(Self::$flag).encode(to);)*
            }

            fn decode(from: &mut Decoder<'_>) -> wasmtime::Result<Self> {
                let mut flags = Self::empty();
                $(if bool::decode(from)? {
                    flags |= Self::$flag;
                })*
                Ok(flags)
            }
        }
    };
}

pub(super) use {wire_flags, wire_record, wire_variant};

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes_of(value: &impl Wire) -> Vec<u8> {
        let sent = Encoder::new().with(value).into_message();
        receive(&mut sent.as_slice(), usize::MAX).unwrap()
    }

    #[test]
    fn values_survive_round_trip() {
        type Value = (Vec<Option<String>>, Result<Vec<u8>, i32>, Result<(), i64>, bool);
        let value: Value = (vec![None, Some("é".into())], Ok(vec![0, 255]), Err(-1), true);
        let decoded: Value = Decoder::new(&bytes_of(&value), 1000, None).finish().unwrap();
        assert_eq!(decoded, value);
    }

    #[test]
    fn hostile_messages_are_rejected() {
        let one_string = bytes_of(&vec!["ab".to_owned()]);
        for (message, error) in [
            (bytes_of(&usize::MAX), "too much memory"),
            // Empty strings take more memory than message.
            (bytes_of(&vec![String::new(); 50]), "too much memory"),
            (bytes_of(&vec!["a".repeat(600), "b".repeat(600)]), "too much memory"),
            (one_string[..one_string.len() - 1].to_vec(), "too early"),
            ([&one_string[..], b"x"].concat(), "after its end"),
            (bytes_of(&vec![vec![0xff_u8]]), "utf-8"),
        ] {
            let decoded = Decoder::new(&message, 1000, None).finish::<Vec<String>>();
            assert!(decoded.unwrap_err().to_string().contains(error), "{error}");
        }
    }

    #[test]
    fn json_texts_of_message_share_one_budget() {
        let objects = format!(" [{}0]", r#"{"":0},"#.repeat(50_000));
        let quoted = serde_json::to_string(&[&objects]).unwrap();
        for (texts, is_accepted) in [
            (vec![objects.clone()], true),
            (vec![objects.clone(); 2], false),
            (vec![quoted; 2], true),
            (vec![format!("text {objects}"); 2], true),
        ] {
            let decoded = Decoder::new(&bytes_of(&texts), 1 << 20, None).finish::<Vec<String>>();
            assert_eq!(decoded.is_ok(), is_accepted, "{}", &texts[0][..20]);
        }
    }

    #[test]
    fn long_message_is_rejected_before_it_is_read() {
        let error = receive(&mut &u32::MAX.to_le_bytes()[..], 1000).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }
}
