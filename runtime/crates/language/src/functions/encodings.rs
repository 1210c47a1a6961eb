//! Encodings of values and texts: JSON, YAML, CSV, Base64, gzip and URLs.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde::Serialize as _;
use serde_json::Value as Json;
use serde_json::ser::{PrettyFormatter, Serializer};

use super::function::{Function, FunctionArguments, FunctionResult};
use super::yaml;
use crate::notation::DecodedValue;
use crate::value::{MAX_WEIGHT, Value, ValueError};

/// Maximum number of spaces with which `jsonencode` indents.
const MAX_INDENT_SPACES: i64 = 16;

/// Characters that `urlencode` escapes.
const URL_ESCAPED_CHARS: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

pub(super) const FUNCTIONS: &[Function] = &[
    Function::new(
        "jsonencode",
        &["value", "indent"],
        "Converts to canonical JSON (RFC 8785): sorted keys, no spaces. With `indent`, each member has a line, indented by so many \
         spaces. Unlike in Terraform, `<`, `>` and `&` are not escaped.",
        json_encode,
    )
    .optional(1),
    Function::new("jsondecode", &["string"], "Converts JSON text to a value.", json_decode),
    Function::new("yamlencode", &["value"], "Converts to YAML, with sorted keys.", |a| {
        Ok(Value::text(yaml::encode(&json(a.value(0)?)?))?)
    }),
    Function::new("yamldecode", &["string"], "Converts a YAML document to a value.", yaml_decode),
    Function::new(
        "csvdecode",
        &["string"],
        "Converts CSV text to a list with an object for each line. The first line has the names of the members.",
        csv_decode,
    ),
    Function::new("base64encode", &["string"], "Encodes the UTF-8 bytes of the string as Base64, with padding.", |a| {
        Ok(Value::text(STANDARD.encode(a.text(0)?))?)
    }),
    Function::new("base64decode", &["string"], "Decodes Base64 to a string. The decoded bytes must be UTF-8 text.", |a| {
        text(from_base64(a.text(0)?)?)
    }),
    Function::new("base64gzip", &["string"], "Compresses the string with gzip, and encodes the result as Base64.", |a| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(a.text(0)?.as_bytes()).map_err(|error| error.to_string())?;
        Ok(Value::text(STANDARD.encode(encoder.finish().map_err(|error| error.to_string())?))?)
    }),
    Function::new("base64gunzip", &["string"], "Decodes Base64, and decompresses the result with gzip to a string.", gunzip),
    Function::new(
        "textencodebase64",
        &["string", "encoding"],
        "Encodes the string as `UTF-8`, `UTF-16LE` or `UTF-16BE`, and the result as Base64.",
        |a| {
            let text = a.text(0)?;
            let bytes = match UnicodeEncoding::from_name(a.text(1)?)? {
                UnicodeEncoding::Utf8 => text.as_bytes().to_vec(),
                UnicodeEncoding::Utf16(bytes, _) => text.encode_utf16().flat_map(bytes).collect(),
            };
            Ok(Value::text(STANDARD.encode(bytes))?)
        },
    ),
    Function::new(
        "textdecodebase64",
        &["string", "encoding"],
        "Decodes Base64, and the result from `UTF-8`, `UTF-16LE` or `UTF-16BE`.",
        |a| {
            let bytes = from_base64(a.text(0)?)?;
            match UnicodeEncoding::from_name(a.text(1)?)? {
                UnicodeEncoding::Utf8 => text(bytes),
                UnicodeEncoding::Utf16(_, unit) => {
                    let (pairs, rest) = bytes.as_chunks();
                    let units: Vec<u16> = pairs.iter().copied().map(unit).collect();
                    let decoded = if rest.is_empty() {String::from_utf16(&units).ok()} else { None };
                    Ok(Value::text(decoded.ok_or("the decoded bytes are not UTF-16 text")?)?)
                }
            }
        },
    ),
    Function::new("urlencode", &["string"], "Escapes the string for the query of a URL. A space becomes `+`.", |a| {
        Ok(Value::text(utf8_percent_encode(a.text(0)?, URL_ESCAPED_CHARS).to_string().replace("%20", "+"))?)
    }),
    Function::new("urldecode", &["string"], "Reverses `urlencode`.", |a| {
        let escaped = a.text(0)?;
        let is_escape = |rest: &str| rest.len() >= 2 && rest.bytes().take(2).all(|byte| byte.is_ascii_hexdigit());
        if !escaped.split('%').skip(1).all(is_escape) {
            return Err("`%` must be followed by two hex digits".to_owned());
        }
        text(percent_decode_str(&escaped.replace('+', " ")).collect())
    }),
    Function::new("shellquote", &["string"], "Quotes the string as one word for a shell.", |a| {
        Ok(Value::text(format!("'{}'", a.text(0)?.replace('\'', r"'\''")))?)
    }),
];

/// A Unicode encoding.
enum UnicodeEncoding {
    Utf8,
    /// UTF-16 with the functions that write and read two bytes.
    Utf16(fn(u16) -> [u8; 2], fn([u8; 2]) -> u16),
}

impl UnicodeEncoding {
    fn from_name(name: &str) -> Result<Self, String> {
        match name.to_ascii_uppercase().as_str() {
            "UTF-8" => Ok(Self::Utf8),
            "UTF-16LE" => Ok(Self::Utf16(u16::to_le_bytes, u16::from_le_bytes)),
            "UTF-16BE" => Ok(Self::Utf16(u16::to_be_bytes, u16::from_be_bytes)),
            _ => Err("`encoding` must be `UTF-8`, `UTF-16LE` or `UTF-16BE`".to_owned()),
        }
    }
}

fn json(value: &Value) -> Result<Json, String> {
    value.json().ok_or_else(|| "cannot convert the value: it contains a resource".to_owned())
}

fn text(bytes: Vec<u8>) -> FunctionResult {
    let text = String::from_utf8(bytes).map_err(|_| "the decoded bytes are not UTF-8 text")?;
    Ok(Value::text(text)?)
}

fn from_base64(text: &str) -> Result<Vec<u8>, String> {
    STANDARD.decode(text).map_err(|_| "invalid Base64".to_owned())
}

fn json_encode(a: &FunctionArguments<'_>) -> FunctionResult {
    let json = json(a.value(0)?)?;
    let failed = "cannot convert the value to JSON";
    if a.count() == 1 {
        return Ok(Value::text(serde_jcs::to_string(&json).map_err(|_| failed)?)?);
    }
    let spaces = Some(a.integer(1)?).filter(|spaces| (0..=MAX_INDENT_SPACES).contains(spaces));
    let spaces = " "
        .repeat(spaces.ok_or_else(|| format!("`indent` must be from 0 to {MAX_INDENT_SPACES}"))?
            as usize);
    let mut bytes = Vec::new();
    json.serialize(&mut Serializer::with_formatter(
        &mut bytes,
        PrettyFormatter::with_indent(spaces.as_bytes()),
    ))
    .map_err(|_| failed)?;
    text(bytes)
}

fn json_decode(a: &FunctionArguments<'_>) -> FunctionResult {
    // The message of the parser can quote the text.
    let DecodedValue(value) = serde_json::from_str(a.text(0)?).map_err(|error| {
        format!("invalid JSON at line {}, column {}", error.line(), error.column())
    })?;
    Ok(value?)
}

fn yaml_decode(a: &FunctionArguments<'_>) -> FunctionResult {
    crate::notation::decode_yaml(a.text(0)?)
}

fn csv_decode(a: &FunctionArguments<'_>) -> FunctionResult {
    let invalid = |error: &csv::Error| match error.position() {
        Some(position) => format!("invalid CSV at line {}", position.line()),
        None => "invalid CSV".to_owned(),
    };
    let mut reader = csv::Reader::from_reader(a.text(0)?.as_bytes());
    let names = reader.headers().map_err(|error| invalid(&error))?.clone();
    if names.is_empty() {
        return Err("the first line with the names is missing".to_owned());
    }
    let mut lines = Vec::new();
    for record in reader.records() {
        let record = record.map_err(|error| invalid(&error))?;
        let members = names
            .iter()
            .zip(&record)
            .map(|(name, value)| Ok((name.to_owned(), Value::text(value)?)));
        let members = members.collect::<Result<BTreeMap<_, _>, ValueError>>()?;
        if members.len() < names.len() {
            return Err("the first line contains a name twice".to_owned());
        }
        lines.push(Value::object(members)?);
    }
    Ok(Value::list(lines)?)
}

fn gunzip(a: &FunctionArguments<'_>) -> FunctionResult {
    let compressed = from_base64(a.text(0)?)?;
    let mut bytes = Vec::new();
    let read = GzDecoder::new(compressed.as_slice()).take(MAX_WEIGHT + 1).read_to_end(&mut bytes);
    read.map_err(|_| "the decoded bytes are not valid gzip")?;
    text(bytes)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::call;
    use super::*;

    #[test]
    fn values_are_encoded_and_decoded() {
        for (name, arguments, expected) in [
            (
                "jsonencode",
                json!([{"b": [1.0, null], "a": "<"}]),
                json!(r#"{"a":"<","b":[1,null]}"#),
            ),
            (
                "jsonencode",
                json!([{"b": [1], "a": {}}, 2]),
                json!("{\n  \"a\": {},\n  \"b\": [\n    1\n  ]\n}"),
            ),
            ("jsondecode", json!([r#"{"a":[1]}"#]), json!({"a": [1]})),
            ("yamldecode", json!(["a: 0ba\nb: [1, ~]"]), json!({"a": "0ba", "b": [1, null]})),
            (
                "csvdecode",
                json!(["a,b\n1,\"x,y\"\n2,\n"]),
                json!([{"a": "1", "b": "x,y"}, {"a": "2", "b": ""}]),
            ),
            ("base64encode", json!(["hé"]), json!("aMOp")),
            ("base64decode", json!(["aMOp"]), json!("hé")),
            (
                "base64gunzip",
                json!(["H4sIAAAAAAAA/ypJLS4BAAAA//8BAAD//wx+f9gEAAAA"]),
                json!("test"),
            ),
            ("textencodebase64", json!(["test", "UTF-16LE"]), json!("dABlAHMAdAA=")),
            ("textdecodebase64", json!(["dABlAHMAdAA=", "utf-16le"]), json!("test")),
            ("urlencode", json!(["a b:@é~"]), json!("a+b%3A%40%C3%A9~")),
            ("shellquote", json!(["it's $x"]), json!(r"'it'\''s $x'")),
            ("urldecode", json!(["a+b%3A%40%C3%A9~"]), json!("a b:@é~")),
        ] {
            assert_eq!(call(name, arguments.as_array().unwrap()), Ok(expected), "{name}");
        }
        let packed = call("base64gzip", &[json!("text")]).unwrap();
        assert_eq!(call("base64gunzip", &[packed]), Ok(json!("text")));
    }

    #[test]
    fn errors_do_not_quote_value() {
        for (name, argument) in [
            ("jsondecode", json!("secret")),
            ("jsondecode", json!("9007199254740993")),
            ("yamldecode", json!("secret: [")),
            ("csvdecode", json!("secret,b\n1")),
            ("csvdecode", json!("secret,secret\n1,2")),
            ("base64decode", json!("secret!")),
            ("base64decode", json!("/w==")),
            ("base64gunzip", json!("aMOp")),
            ("urldecode", json!("%FFsecret")),
            ("urldecode", json!("secret%zz")),
            ("csvdecode", json!("")),
        ] {
            let error = call(name, &[argument]).unwrap_err();
            assert!(!error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn decompression_is_limited() {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(&vec![b'x'; MAX_WEIGHT as usize + 1]).unwrap();
        let bomb = STANDARD.encode(encoder.finish().unwrap());
        assert!(call("base64gunzip", &[json!(bomb)]).unwrap_err().contains("larger than"));
    }
}
