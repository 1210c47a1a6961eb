//! JSON and YAML, as Python reads and writes them.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

use libyaml_safer::{
    Emitter, Encoding, Event, EventData, MappingStyle, Parser, ScalarStyle, SequenceStyle,
};
use regex::RegexSet;
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};

use super::object::{Dict, JinjaArguments, JinjaResult, JinjaValue, float_repr};
use super::sequences::sorted;

struct ObjectVisitor;

impl<'de> Visitor<'de> for ObjectVisitor {
    type Value = JinjaValue;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<JinjaValue, E> {
        Ok(JinjaValue::None)
    }

    fn visit_bool<E>(self, flag: bool) -> Result<JinjaValue, E> {
        Ok(flag.into())
    }

    fn visit_i64<E>(self, number: i64) -> Result<JinjaValue, E> {
        Ok(number.into())
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<JinjaValue, E> {
        i64::try_from(number).map(JinjaValue::from).map_err(E::custom)
    }

    fn visit_f64<E>(self, number: f64) -> Result<JinjaValue, E> {
        Ok(number.into())
    }

    fn visit_str<E>(self, text: &str) -> Result<JinjaValue, E> {
        Ok(text.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<JinjaValue, A::Error> {
        std::iter::from_fn(|| items.next_element::<JinjaValue>().transpose()).collect()
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<JinjaValue, A::Error> {
        let pairs: Result<Vec<_>, _> =
            std::iter::from_fn(|| members.next_entry().transpose()).collect();
        Dict::of(pairs?).map(JinjaValue::from).map_err(A::Error::custom)
    }
}

impl<'de> Deserialize<'de> for JinjaValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ObjectVisitor)
    }
}

/// Returns the keys and values of a dictionary in turn.
fn keys_and_values(dict: &JinjaValue, sorts_keys: bool) -> JinjaResult<Vec<Vec<JinjaValue>>> {
    let pairs =
        dict.dict()?.pairs().into_iter().map(|pair| (pair.0.clone(), JinjaValue::from(pair)));
    let pairs = if sorts_keys {
        sorted(pairs.collect(), false)?
    } else {
        pairs.map(|(_, pair)| pair).collect()
    };
    pairs.iter().map(JinjaValue::items).collect()
}

struct JsonStyle {
    indent: Option<usize>,
    sorts_keys: bool,
    is_ascii: bool,
    comma: String,
    colon: String,
}

pub(super) fn to_json(name: &str, input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    if name == "to_json" && !arguments.positional.is_empty() {
        return Err("name the arguments".to_owned());
    }
    let [indent, sorts_keys, is_ascii, separators] =
        arguments.bind(["indent", "sort_keys", "ensure_ascii", "separators"])?;
    let indent = if name == "to_nice_json" { indent.or(4_i64) } else { indent }
        .non_null()
        .map(JinjaValue::count)
        .transpose()?;
    let (comma, colon) = match separators.non_null() {
        _ if name == "to_nice_json" => (",".to_owned(), ": ".to_owned()),
        Some(pair) => {
            (pair.member(&0_i64.into())?.string()?, pair.member(&1_i64.into())?.string()?)
        }
        None => (if indent.is_some() { "," } else { ", " }.to_owned(), ": ".to_owned()),
    };
    let sorts_keys = sorts_keys.or(name != "to_json").is_true()?;
    let is_ascii = is_ascii.or(true).is_true()?;
    let json = JsonStyle { indent, sorts_keys, is_ascii, comma, colon }.write(input, 0)?;
    // Jinja's own filter is meant for HTML.
    let unsafe_characters = if name == "tojson" { "<>&'" } else { "" };
    Ok(unsafe_characters
        .chars()
        .fold(json, |json, c| json.replace(c, &format!("\\u{:04x}", u32::from(c))))
        .into())
}

impl JsonStyle {
    fn write(&self, value: &JinjaValue, depth: usize) -> JinjaResult<String> {
        let (open, items, close) = match value {
            JinjaValue::None => return Ok("null".to_owned()),
            JinjaValue::Bool(flag) => return Ok(flag.to_string()),
            JinjaValue::Text(text) => return Ok(self.quote(text)),
            JinjaValue::Dict(_) => {
                let member = |pair: &Vec<JinjaValue>| {
                    let key =
                        pair[0].text().map(str::to_owned).or_else(|_| self.write(&pair[0], 0))?;
                    Ok(format!(
                        "{}{}{}",
                        self.quote(&key),
                        self.colon,
                        self.write(&pair[1], depth + 1)?
                    ))
                };
                (
                    '{',
                    keys_and_values(value, self.sorts_keys)?
                        .iter()
                        .map(member)
                        .collect::<JinjaResult<Vec<_>>>()?,
                    '}',
                )
            }
            _ if value.is_list() => (
                '[',
                value
                    .items()?
                    .iter()
                    .map(|item| self.write(item, depth + 1))
                    .collect::<JinjaResult<_>>()?,
                ']',
            ),
            _ if value.float()?.is_finite() => return value.repr(),
            _ => return Err("JSON has only finite numbers".to_owned()),
        };
        let indent = if items.is_empty() { None } else { self.indent };
        let line = |depth: usize| {
            indent.map(|width| format!("\n{}", " ".repeat(width * depth))).unwrap_or_default()
        };
        Ok(format!(
            "{open}{}{}{}{close}",
            line(depth + 1),
            items.join(&format!("{}{}", self.comma, line(depth + 1))),
            line(depth)
        ))
    }

    fn quote(&self, text: &str) -> String {
        let mut quoted = String::new();
        for c in serde_json::Value::from(text).to_string().chars() {
            if c < '\x7f' || !self.is_ascii {
                quoted.push(c);
            } else {
                quoted.extend(
                    c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")),
                );
            }
        }
        quoted
    }
}

/// Types of plain scalars in YAML 1.1, in the order of [`PLAIN_TYPES`].
#[derive(Clone, Copy)]
enum PlainType {
    Null,
    True,
    False,
    Decimal,
    Octal,
    Float,
    /// Other numbers, dates and merge keys.
    Other,
}

static PLAIN_TYPES: LazyLock<RegexSet> = LazyLock::new(|| {
    let other = concat!(
        r"[-+]?(0b[01_]+|0x[0-9a-fA-F_]+|[1-9][0-9_]*(:[0-5]?[0-9])+|[0-9][0-9_]*(:[0-5]?[0-9])+\.[0-9_]*|\.(inf|Inf|INF))",
        r"|\.(nan|NaN|NAN)|<<|=|[0-9]{4}-[0-9]{2}-[0-9]{2}|[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}([Tt]|[ \t]+)[0-9]{1,2}:[0-9]{2}:[0-9]{2}",
        r"(\.[0-9]*)?([ \t]*(Z|[-+][0-9]{1,2}(:[0-9]{2})?))?"
    );
    let float = r"([-+]?[0-9][0-9_]*\.[0-9_]*|\.[0-9][0-9_]*)([eE][-+][0-9]+)?";
    let yes = "yes|Yes|YES|true|True|TRUE|on|On|ON";
    let no = "no|No|NO|false|False|FALSE|off|Off|OFF";
    let patterns =
        ["~|null|Null|NULL|", yes, no, "[-+]?(0|[1-9][0-9_]*)", "[-+]?0[0-7_]+", float, other];
    RegexSet::new(patterns.map(|pattern| format!("^({pattern})$"))).expect("valid")
});

/// Returns the type of a scalar without quotes, or `None` for a string.
fn plain_type(text: &str) -> Option<PlainType> {
    use PlainType::{Decimal, False, Float, Null, Octal, Other, True};
    PLAIN_TYPES
        .matches(text)
        .iter()
        .next()
        .map(|index| [Null, True, False, Decimal, Octal, Float, Other][index])
}

struct YamlWriter {
    events: Vec<Event>,
    /// `None` writes collections of scalars in one line.
    is_flow: Option<bool>,
    sorts_keys: bool,
    /// Addresses of the lists and dictionaries so far.
    written: Vec<*const ()>,
}

pub(super) fn to_yaml(
    is_nice: bool,
    input: &JinjaValue,
    arguments: &JinjaArguments,
) -> JinjaResult {
    let [indent, width, is_flow, sorts_keys, has_start, has_end] = arguments.bind([
        "indent",
        "width",
        "default_flow_style",
        "sort_keys",
        "explicit_start",
        "explicit_end",
    ])?;
    let (indent, is_flow) = match (is_nice, arguments.positional.len()) {
        (true, ..=1) => (indent.or(4_i64), is_flow.or(false)),
        (false, 0) => (indent, is_flow),
        _ => return Err("name the arguments".to_owned()),
    };
    let events = vec![
        Event::stream_start(Encoding::Utf8),
        Event::document_start(None, &[], !has_start.flag()?),
    ];
    let is_flow = is_flow.non_null().map(JinjaValue::is_true).transpose()?;
    let mut writer = YamlWriter {
        events,
        is_flow,
        sorts_keys: sorts_keys.or(true).is_true()?,
        written: Vec::new(),
    };
    writer.write(input)?;
    writer.events.extend([Event::document_end(!has_end.flag()?), Event::stream_end()]);
    let number = |option: &JinjaValue| {
        Ok::<_, String>(
            i32::try_from(option.non_null().map_or(Ok(0), JinjaValue::integer)?)
                .unwrap_or(i32::MAX),
        )
    };
    let mut bytes = Vec::new();
    let mut emitter = Emitter::new();
    emitter.set_output_string(&mut bytes);
    emitter.set_unicode(true);
    emitter.set_indent(number(&indent)?);
    emitter.set_width(number(&width)?);
    writer
        .events
        .into_iter()
        .try_for_each(|event| emitter.emit(event))
        .map_err(|error| error.to_string())?;
    Ok(String::from_utf8_lossy(&bytes).as_ref().into())
}

impl YamlWriter {
    fn write(&mut self, value: &JinjaValue) -> JinjaResult<()> {
        let children = match value {
            JinjaValue::Dict(_) => keys_and_values(value, self.sorts_keys)?.concat(),
            JinjaValue::List(_) | JinjaValue::Tuple(_) => value.items()?,
            _ => {
                self.events.push(scalar_event(value)?);
                return Ok(());
            }
        };
        if value.address().is_some_and(|address| self.written.contains(&address)) {
            return Err(
                "the same list or dictionary occurs twice, and would get an anchor".to_owned()
            );
        }
        self.written.extend(value.address());
        let is_flow = self.is_flow.unwrap_or_else(|| {
            children.iter().all(|child| !child.is_list() && !matches!(child, JinjaValue::Dict(_)))
        });
        self.events.push(match (value.is_list(), is_flow) {
            (true, true) => Event::sequence_start(None, None, true, SequenceStyle::Flow),
            (true, false) => Event::sequence_start(None, None, true, SequenceStyle::Block),
            (false, true) => Event::mapping_start(None, None, true, MappingStyle::Flow),
            (false, false) => Event::mapping_start(None, None, true, MappingStyle::Block),
        });
        children.iter().try_for_each(|child| self.write(child))?;
        self.events.push(if value.is_list() {
            Event::sequence_end()
        } else {
            Event::mapping_end()
        });
        Ok(())
    }
}

fn scalar_event(value: &JinjaValue) -> JinjaResult<Event> {
    let text = match value {
        // Ansible escapes these, or not, depending on its YAML library.
        JinjaValue::Text(text) if text.chars().any(|c| c > '\u{ffff}') => {
            return Err("emojis are not supported".to_owned());
        }
        JinjaValue::Text(text) => {
            return Ok(Event::scalar(
                None,
                None,
                text,
                plain_type(text).is_none(),
                true,
                ScalarStyle::Plain,
            ));
        }
        JinjaValue::None => "null".to_owned(),
        JinjaValue::Bool(flag) => flag.to_string(),
        JinjaValue::Float(number) if !number.is_finite() => {
            return Err("only finite numbers are supported".to_owned());
        }
        JinjaValue::Float(number) if !float_repr(*number).contains('.') => {
            float_repr(*number).replace('e', ".0e")
        }
        _ => value.repr()?,
    };
    Ok(Event::scalar(None, None, &text, true, false, ScalarStyle::Plain))
}

pub(super) fn from_yaml(text: &str) -> JinjaResult {
    let mut parser = Parser::new();
    parser.set_input(text.as_bytes());
    let events: Result<Vec<_>, _> = parser.map(|event| event.map(|event| event.data)).collect();
    let events = events.map_err(|error| error.to_string())?;
    match events.iter().filter(|event| matches!(event, EventData::DocumentStart { .. })).count() {
        0 => Ok(JinjaValue::None),
        1 => Ok(read_yaml(&mut events.into_iter().skip(2), &mut BTreeMap::new())?
            .unwrap_or(JinjaValue::None)),
        _ => Err("expected one document".to_owned()),
    }
}

/// Returns the next value, or `None` at the end of a collection.
fn read_yaml(
    events: &mut dyn Iterator<Item = EventData>,
    anchors: &mut BTreeMap<String, JinjaValue>,
) -> JinjaResult<Option<JinjaValue>> {
    let event = events.next();
    let mut children = || {
        std::iter::from_fn(|| read_yaml(events, anchors).transpose())
            .collect::<JinjaResult<Vec<_>>>()
    };
    let (anchor, value) = match event {
        Some(EventData::Scalar { anchor, tag: None, value, style: ScalarStyle::Plain, .. }) => {
            (anchor, plain_value(&value)?)
        }
        Some(EventData::Scalar { anchor, tag: None, value, .. }) => (anchor, value.into()),
        Some(EventData::SequenceStart { anchor, tag: None, .. }) => (anchor, children()?.into()),
        Some(EventData::MappingStart { anchor, tag: None, .. }) => (
            anchor,
            Dict::of(children()?.as_chunks::<2>().0.iter().cloned().map(Into::into))?.into(),
        ),
        Some(EventData::Alias { anchor }) => {
            (None, anchors.get(&anchor).ok_or("unknown anchor")?.clone())
        }
        Some(EventData::SequenceEnd | EventData::MappingEnd) => return Ok(None),
        _ => return Err("tags are not supported".to_owned()),
    };
    anchors.extend(anchor.map(|anchor| (anchor, value.clone())));
    Ok(Some(value))
}

fn plain_value(text: &str) -> JinjaResult {
    let digits = text.replace('_', "");
    let value = match plain_type(text) {
        None => Some(text.into()),
        Some(PlainType::Null) => Some(JinjaValue::None),
        Some(PlainType::True) => Some(true.into()),
        Some(PlainType::False) => Some(false.into()),
        Some(PlainType::Decimal) => digits.parse().ok().map(JinjaValue::Integer),
        Some(PlainType::Octal) => i64::from_str_radix(&digits, 8).ok().map(JinjaValue::Integer),
        Some(PlainType::Float) => digits.parse().ok().map(JinjaValue::Float),
        Some(PlainType::Other) => None,
    };
    value.ok_or_else(|| format!("the scalar `{text}` is not supported without quotes"))
}
