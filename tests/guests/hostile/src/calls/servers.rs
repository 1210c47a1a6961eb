//! Calls of `http` and `secrets`.

use runtime_sdk::{Encoding, Text, http, secrets};

use super::input::AttackInput;
use super::{Answer, with_value};

pub fn call(function: &str, input: &AttackInput<'_>) -> Option<Answer> {
    let slot = || input.text("file.apart/content");
    match function {
        "http#read" => with_value(http::read(&request(input))),
        "http#change" => with_value(http::change(&request(input))),
        "secrets#matches" => with_value(secrets::matches(&slot(), b"*")),
        "secrets#hash" => {
            with_value(secrets::hash(&slot(), if input.is("scheme") { "" } else { "apr1" }))
        }
        "secrets#join" => with_value(secrets::join(&Text::empty().secret(slot(), Encoding::Raw))),
        "secrets#changed" => with_value(secrets::changed(&slot())),
        _ => None,
    }
}

fn request(input: &AttackInput<'_>) -> http::Request {
    let header = if input.is("override") { "X-HTTP-Method-Override" } else { "Authorization" };
    let value = if input.is("foreign-secret") {
        Text::empty().secret("file.apart/content", Encoding::Raw)
    } else {
        Text::from("x")
    };
    http::Request {
        method: "GET".into(),
        url: input.text("http://127.0.0.1:1/api"),
        headers: vec![(header.into(), value)],
        body: None,
        body_limit: if input.is("output") { u32::MAX } else { 4_096 },
        ca_file: None,
        more: if input.is("later-field") {
            crate::definition::later_field("!")
        } else {
            Vec::new()
        },
    }
}
