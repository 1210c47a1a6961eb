//! Calls of `archives`.

use runtime_sdk::unstable::archives::{self, Archive};

use super::input::AttackInput;
use super::{Answer, with_value, without_value};
use crate::acts::FOREIGN_DIGEST;

pub fn call(function: &str, input: &AttackInput<'_>) -> Option<Answer> {
    let path = if input.is("through-link") {
        format!("{}/way_out/kept", input.directory()).into_bytes()
    } else {
        input.path()
    };
    let members = [if input.is("member") { "../../secret/kept" } else { "member" }.to_owned()];
    match function {
        "archives#compare" => with_value(archives::compare(&path, &archive(input), &members)),
        "archives#observe" => with_value(archives::observe(&path, &members)),
        "archives#unpack" => without_value(archives::unpack(&path, &archive(input), &members, &[])),
        "archives#remove" => without_value(archives::remove(&path, &members)),
        "archives#discard-staged" => {
            let name = if input.is("name") { "../../secret/kept" } else { ".runtime-0123abcd" };
            without_value(archives::discard_staged(&path, name))
        }
        _ => None,
    }
}

fn archive(input: &AttackInput<'_>) -> Archive {
    let owner = match () {
        () if input.is("owner") => Some(65_534),
        () if input.is("no-owner") => Some(u32::MAX),
        () => None,
    };
    Archive { asset: FOREIGN_DIGEST.to_owned(), strip: 0, include: Vec::new(), owner, group: None }
}
