//! Canonical JSON (RFC 8785): exactly one text for each value.
//!
//! `serde_jcs` defines the format here, but it sorts by UTF-16 and costs several times what plain
//! writing costs. Most values of a run have sorted ASCII names and small integers. Their plain
//! text is already canonical, so `serde_json` writes those.

use std::cell::RefCell;
use std::cmp::Ordering;
use std::fmt;
use std::io::{self, Write};
use std::sync::Arc;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value as Json;
use serde_json::ser::{CompactFormatter, Formatter};

/// Largest absolute value of an integer that canonical JSON keeps exact: 2^53.
pub const MAX_EXACT_INTEGER: u64 = 1 << 53;

/// Returns the canonical text of `json`.
pub fn text(json: &Json) -> Result<String, serde_json::Error> {
    let is_plain = is_canonical_as_written(json, usize::MAX).unwrap_or(false);
    if is_plain { serde_json::to_string(json) } else { serde_jcs::to_string(json) }
}

/// Returns the canonical text of `json`, which may nest at most `levels` deep and hold only exact
/// integers.
///
/// # Errors
/// Returns [`CanonicalJsonError`] before anything is written.
pub fn text_of_bounded(json: &Json, levels: usize) -> Result<String, CanonicalJsonError> {
    let is_plain = is_canonical_as_written(json, levels)?;
    let written = if is_plain { serde_json::to_string(json) } else { serde_jcs::to_string(json) };
    written.map_err(|error| CanonicalJsonError::Unwritable(error.to_string()))
}

/// Reason why a value has no canonical text within the limits.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CanonicalJsonError {
    /// Nesting deeper than the limit.
    #[error("the JSON is nested too deeply")]
    TooDeep,
    /// An integer beyond 2^53, which not every reader keeps exact.
    #[error("an integer is beyond 2^53")]
    Inexact,
    /// `serde_jcs` or `serde_json` cannot write the value.
    #[error("cannot write canonical JSON: {0}")]
    Unwritable(String),
}

/// Returns the canonical text of a large value. It builds no tree of the value,
/// which would need several times the memory of the text.
///
/// # Errors
/// If the value has an integer beyond 2^53, or cannot be serialized.
pub fn bytes<T: Serialize>(value: &T, expected_bytes: usize) -> Result<Vec<u8>, serde_json::Error> {
    let output = RefCell::new(Vec::with_capacity(expected_bytes));
    let formatter =
        SortingFormatter { output: &output, members: vec![], objects: vec![], unsorted: vec![] };
    value.serialize(&mut serde_json::Serializer::with_formatter(Output(&output), formatter))?;
    Ok(output.into_inner())
}

struct Output<'o>(&'o RefCell<Vec<u8>>);

impl Write for Output<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    /// Most pieces are one character, such as a quote.
    #[inline(always)]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.borrow_mut().extend_from_slice(bytes);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Sorts the members of each object in the output, once the object is complete.
struct SortingFormatter<'o> {
    output: &'o RefCell<Vec<u8>>,
    /// Members of the open objects.
    members: Vec<MemberPosition>,
    /// For each open object, the index of its first member.
    objects: Vec<usize>,
    /// Copy of the object that is being sorted.
    unsorted: Vec<u8>,
}

#[derive(Clone, Copy)]
struct MemberPosition {
    start: usize,
    name_end: usize,
    end: usize,
}

impl SortingFormatter<'_> {
    fn member(&mut self) -> &mut MemberPosition {
        self.members.last_mut().expect("a member has begun")
    }
}

/// Compares two quoted names by their UTF-16 code units.
fn compare_names(left: &[u8], right: &[u8]) -> Ordering {
    let difference = left.iter().zip(right).find(|(left, right)| left != right || **left == b'\\');
    match difference {
        None => Ordering::Equal,
        // The closing quote comes before all of these.
        Some((left, right))
            if [left, right].iter().all(|byte| matches!(byte, b'"'..=b'[' | b']'..=b'~')) =>
        {
            left.cmp(right)
        }
        Some(_) => {
            let [left, right] = [left, right]
                .map(|name| serde_json::from_slice::<String>(name).expect("a name is a string"));
            left.encode_utf16().cmp(right.encode_utf16())
        }
    }
}

impl Formatter for SortingFormatter<'_> {
    fn write_u64<W: ?Sized + Write>(&mut self, writer: &mut W, value: u64) -> io::Result<()> {
        if value > MAX_EXACT_INTEGER {
            return Err(io::Error::other(CanonicalJsonError::Inexact));
        }
        CompactFormatter.write_u64(writer, value)
    }

    fn write_i64<W: ?Sized + Write>(&mut self, writer: &mut W, value: i64) -> io::Result<()> {
        writer.write_all(if value < 0 { b"-" } else { b"" })?;
        self.write_u64(writer, value.unsigned_abs())
    }

    fn write_f64<W: ?Sized + Write>(&mut self, writer: &mut W, value: f64) -> io::Result<()> {
        writer.write_all(&serde_jcs::to_vec(&value)?)
    }

    fn begin_object<W: ?Sized + Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.objects.push(self.members.len());
        writer.write_all(b"{")
    }

    fn begin_object_key<W: ?Sized + Write>(
        &mut self,
        writer: &mut W,
        is_first: bool,
    ) -> io::Result<()> {
        CompactFormatter.begin_object_key(writer, is_first)?;
        let start = self.output.borrow().len();
        self.members.push(MemberPosition { start, name_end: start, end: start });
        Ok(())
    }

    fn end_object_key<W: ?Sized + Write>(&mut self, _: &mut W) -> io::Result<()> {
        self.member().name_end = self.output.borrow().len();
        Ok(())
    }

    fn end_object_value<W: ?Sized + Write>(&mut self, _: &mut W) -> io::Result<()> {
        self.member().end = self.output.borrow().len();
        Ok(())
    }

    fn end_object<W: ?Sized + Write>(&mut self, _: &mut W) -> io::Result<()> {
        let first = self.objects.pop().expect("an object has begun");
        let mut output = self.output.borrow_mut();
        let members = &mut self.members[first..];
        let start = members.first().map_or(0, |member| member.start);
        let name = |member: &MemberPosition| &output[member.start..member.name_end];
        members.sort_by(|left, right| compare_names(name(left), name(right)));
        if !members.is_sorted_by_key(|member| member.start) {
            output[start..].clone_into(&mut self.unsorted);
            output.truncate(start);
            for member in members {
                output.extend_from_slice(&self.unsorted[member.start - start..member.end - start]);
                output.push(b',');
            }
            output.pop();
        }
        output.push(b'}');
        self.members.truncate(first);
        Ok(())
    }
}

/// Returns true if `serde_json` certainly writes `json` in canonical form. A false result may be a
/// false alarm. The same walk finds values that are `CanonicalJsonError`.
fn is_canonical_as_written(json: &Json, levels: usize) -> Result<bool, CanonicalJsonError> {
    match json {
        Json::Null | Json::Bool(_) | Json::String(_) => Ok(true),
        Json::Number(number) => {
            match number.as_u64().or_else(|| number.as_i64().map(i64::unsigned_abs)) {
                Some(size) if size > MAX_EXACT_INTEGER => Err(CanonicalJsonError::Inexact),
                size => Ok(size.is_some()),
            }
        }
        Json::Array(items) => all_canonical_as_written(items, levels),
        Json::Object(members) => {
            // Byte order equals UTF-16 order while all names are ASCII.
            let is_sorted = members.keys().all(|name| name.is_ascii())
                && members.keys().is_sorted_by(|left, right| left < right);
            Ok(all_canonical_as_written(members.values(), levels)? && is_sorted)
        }
    }
}

fn all_canonical_as_written<'j>(
    members: impl IntoIterator<Item = &'j Json>,
    levels: usize,
) -> Result<bool, CanonicalJsonError> {
    members.into_iter().try_fold(true, |all, member| {
        let levels = levels.checked_sub(1).ok_or(CanonicalJsonError::TooDeep)?;
        Ok(is_canonical_as_written(member, levels)? && all)
    })
}

/// JSON value stored as its canonical text.
///
/// The text needs a fraction of the memory, and guests and the database take it as it is. Debug
/// output shows only its size.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct CanonicalJson(Arc<str>);

impl CanonicalJson {
    /// Converts `json` to its canonical text.
    pub fn new(json: &Json) -> Result<Self, serde_json::Error> {
        text(json).map(Self::from_canonical)
    }

    /// Wraps `text`, which the caller guarantees is canonical JSON.
    pub fn from_canonical(text: impl Into<Arc<str>>) -> Self {
        Self(text.into())
    }

    pub fn text(&self) -> &str {
        &self.0
    }

    /// Parses the text.
    ///
    /// # Panics
    /// If `Self::from_canonical` was called with text that is not JSON.
    pub fn json(&self) -> Json {
        serde_json::from_str(&self.0).expect("canonical text is valid JSON")
    }
}

/// Serializes the value, not its text.
impl Serialize for CanonicalJson {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.json().serialize(serializer)
    }
}

/// Accepts any spelling of the value and makes it canonical.
impl<'de> Deserialize<'de> for CanonicalJson {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::new(&Json::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

impl fmt::Debug for CanonicalJson {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CanonicalJson({} bytes)", self.0.len())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn json_strategy() -> impl Strategy<Value = Json> {
        let leaf = prop_oneof![
            Just(Json::Null),
            any::<bool>().prop_map(Json::from),
            any::<i64>().prop_map(Json::from),
            (-3_i64..3).prop_map(Json::from),
            any::<u64>().prop_map(Json::from),
            any::<f64>().prop_map(Json::from),
            any::<String>().prop_map(Json::from),
            "[\u{0}-\u{7f}]{0,6}".prop_map(Json::from),
        ];
        leaf.prop_recursive(4, 40, 6, |inner| {
            let name = prop_oneof!["[\u{0}-\u{7f}]{0,4}", any::<String>()];
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..6).prop_map(Json::from),
                prop::collection::btree_map(name, inner, 0..6)
                    .prop_map(|members| members.into_iter().collect()),
            ]
        })
    }

    proptest! {
        #[test]
        fn text_equals_serde_jcs(json in json_strategy()) {
            prop_assert_eq!(text(&json).unwrap(), serde_jcs::to_string(&json).unwrap());
        }

        #[test]
        fn bytes_equal_serde_jcs(json in json_strategy()) {
            let is_exact = text_of_bounded(&json, usize::MAX).is_ok();
            prop_assert_eq!(bytes(&json, 0).ok(), is_exact.then(|| serde_jcs::to_vec(&json).unwrap()));
        }
    }

    #[test]
    fn canonical_json_round_trips_without_debug_leak() {
        let json = json!({"path": "/etc/motd", "mode": 420, "a": [true, null, 1.5]});
        let canonical = CanonicalJson::new(&json).unwrap();
        assert_eq!(canonical.text(), r#"{"a":[true,null,1.5],"mode":420,"path":"/etc/motd"}"#);
        assert_eq!(canonical.json(), json);
        assert!(!format!("{canonical:?}").contains("motd"));
        assert_eq!(serde_json::to_value(&canonical).unwrap(), json);
        let read: CanonicalJson = serde_json::from_str(
            " {\"path\":\"/etc/m\\u006ftd\", \"mode\":4.2e2, \"a\":[true,null,1.5]}",
        )
        .unwrap();
        assert_eq!(read.text(), canonical.text(), "whatever form it is read from");
    }

    #[test]
    fn plain_writer_skips_noncanonical_values() {
        for json in [
            json!({"\u{10000}": 1, "\u{ffff}": 2}),
            json!(1e21),
            json!(1.0),
            json!([u64::MAX]),
            json!({"a": {"é": 0}}),
        ] {
            assert_ne!(is_canonical_as_written(&json, usize::MAX), Ok(true), "{json}");
        }
        let plain = json!({"a": [1, -5, null, true, "\u{1}\u{7f}\"\\\n é"], "b": {}});
        assert_eq!(is_canonical_as_written(&plain, usize::MAX), Ok(true));
        assert_eq!(text(&plain).unwrap(), serde_jcs::to_string(&plain).unwrap());
    }

    #[test]
    fn bounded_text_rejects_deep_or_inexact() {
        let nested = |levels: usize| (0..levels).fold(json!(1), |inner, _| json!([inner]));
        assert_eq!(text_of_bounded(&nested(3), 3).unwrap(), "[[[1]]]");
        assert_eq!(
            text_of_bounded(&json!({"é": nested(3)}), 3),
            Err(CanonicalJsonError::TooDeep),
            "also behind what is not plain"
        );
        for inexact in [
            json!((1_u64 << 53) + 1),
            json!(-(1_i64 << 53) - 1),
            json!({"é": 1, "x": [1.5, u64::MAX]}),
        ] {
            assert_eq!(text_of_bounded(&inexact, 3), Err(CanonicalJsonError::Inexact), "{inexact}");
        }
        let exact = json!([1_u64 << 53, -(1_i64 << 53), 1e300, {"\u{10000}": 1, "\u{ffff}": 2}]);
        assert_eq!(text_of_bounded(&exact, 3).unwrap(), serde_jcs::to_string(&exact).unwrap());
    }
}
