//! The filters `ipaddr`, `ipv4`, `ipv6` and `ipwrap`, with their usual queries.

use std::net::IpAddr;

use ipnet::IpNet;

use super::object::{JinjaArguments, JinjaResult, JinjaValue};

pub(super) fn apply(name: &str, input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    let [query] = arguments.bind(["query"])?;
    let one = |item: &JinjaValue| apply_to_address(name, item, query.or("").text()?);
    if !input.is_list() {
        return one(input);
    }
    let mut results = Vec::new();
    for item in input.items()? {
        let result = one(&item)?;
        results.extend((name == "ipwrap" || result.is_true()?).then_some(result));
    }
    Ok(results.into())
}

fn apply_to_address(name: &str, input: &JinjaValue, query: &str) -> JinjaResult {
    let text = input.text()?;
    let (address, length) =
        text.split_once('/').map_or((text, None), |(address, length)| (address, Some(length)));
    let Ok(address) = address.parse::<IpAddr>() else {
        // Ansible also reads forms such as `10/8`.
        let is_other_form =
            !text.is_empty() && address.chars().all(|c| c.is_ascii_digit() || c == '.');
        return match (is_other_form, name) {
            (true, _) => Err("this form of an address is not supported".to_owned()),
            (false, "ipwrap") => Ok(input.clone()),
            (false, _) => Ok(false.into()),
        };
    };
    let bits = if address.is_ipv4() { 32 } else { 128 };
    let network = length
        .map_or(Ok(bits), str::parse)
        .ok()
        .and_then(|prefix| IpNet::new(address, prefix).ok());
    let network = network.ok_or("this form of a prefix is not supported")?;
    let prefix = network.prefix_len();
    let suffix = length.map(|length| format!("/{length}")).unwrap_or_default();
    let is_network = network.network() == address && prefix < bits;
    let is_large = prefix + 1 < bits;
    Ok(match (name, query) {
        ("ipv4" | "ipv6", _) if (name == "ipv4") != (bits == 32) => false.into(),
        ("ipwrap", "") if bits == 128 => format!("[{address}]{suffix}").into(),
        ("ipwrap", query) if !query.is_empty() => return Err("a query is not supported".to_owned()),
        (_, "") => format!("{address}{suffix}").into(),
        (_, "bool") => true.into(),
        (_, "address") if is_network && is_large && bits == 32 => JinjaValue::None,
        (_, "address") => address.to_string().into(),
        (_, "net") if is_network => network.to_string().into(),
        (_, "host") if !(is_network && is_large) => network.to_string().into(),
        (_, "net" | "host") => JinjaValue::None,
        (_, "network") => network.network().to_string().into(),
        (_, "netmask") => network.netmask().to_string().into(),
        (_, "broadcast") if is_large => network.broadcast().to_string().into(),
        (_, "prefix") => i64::from(prefix).into(),
        (_, "subnet" | "network/prefix") => network.trunc().to_string().into(),
        _ => return Err(format!("the query `{query}` is not supported")),
    })
}
