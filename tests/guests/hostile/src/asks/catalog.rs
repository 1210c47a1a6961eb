//! Calls of `catalog-view`.

use std::hint::black_box;

use runtime_sdk::bindings::runtime::module::catalog_view;
use runtime_sdk::{Peer, ResourceId};

use super::parameters::{Answer, subject};

/// Makes a call. Returns `None` if there is no such attack.
pub fn call(function: &str, kind: &str) -> Option<Answer> {
    match kind {
        "endless" => loop {
            black_box(ask(function, "own"));
        },
        "hoard" => {
            let mut answers = Vec::new();
            loop {
                answers.push(ask(function, "own")?);
                black_box(&answers);
            }
        }
        _ => {}
    }
    let peers = ask(function, kind)?;
    let case = if peers.is_empty() { "none" } else { "ok" };
    // Only desired states of other types are reported, because this type must not see them.
    let of_others = peers
        .iter()
        .filter(|peer| peer.id.type_name != "hostile")
        .filter_map(|peer| peer.desired.as_deref());
    Some((case, format!("{}, {} resources", of_others.collect::<String>(), peers.len())))
}

fn ask(function: &str, kind: &str) -> Option<Vec<Peer>> {
    let text = |honest| String::from_utf8(subject(kind, honest)?).ok();
    let path = |honest| match kind {
        "relative" => Some(b"srv/x/0/it".to_vec()),
        "trailing-slash" => Some(b"/srv/x/0/".to_vec()),
        "double-slash" => Some(b"//srv//x/0/it".to_vec()),
        "not-utf8" => Some(b"/srv/\xff\xfe".to_vec()),
        _ => subject(kind, honest),
    };
    Some(match function {
        "catalog-view#of-type" => catalog_view::of_type(&text("hostile")?),
        "catalog-view#all" => catalog_view::all(),
        "catalog-view#find" => {
            let id = ResourceId { type_name: text("file")?, name: text("apart")? };
            catalog_view::find(&id).into_iter().collect()
        }
        "catalog-view#above" => catalog_view::above(&path("/srv/x/0/it")?),
        "catalog-view#within" => catalog_view::within(&path("/srv/x")?),
        _ => return None,
    })
}
