//! The filters `ipaddr`, `ipv4`, `ipv6` and `ipwrap`, with their usual queries.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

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
    let (bits, value) = match address {
        IpAddr::V4(address) => (32, u128::from(address.to_bits())),
        IpAddr::V6(address) => (128, address.to_bits()),
    };
    let prefix = length
        .map_or(Some(bits), |length| length.parse::<u32>().ok().filter(|length| *length <= bits));
    let prefix = prefix.ok_or("this form of a prefix is not supported")?;
    let host_mask = u128::MAX.checked_shr(128 - (bits - prefix)).unwrap_or(0);
    let format_address = |value: u128| {
        if bits == 32 {
            Ipv4Addr::from_bits(value as u32).to_string()
        } else {
            Ipv6Addr::from_bits(value).to_string()
        }
    };
    let suffix = length.map(|length| format!("/{length}")).unwrap_or_default();
    let (is_network, is_large) = (value & host_mask == 0 && host_mask > 0, host_mask > 1);
    Ok(match (name, query) {
        ("ipv4" | "ipv6", _) if (name == "ipv4") != (bits == 32) => false.into(),
        ("ipwrap", "") if bits == 128 => format!("[{address}]{suffix}").into(),
        ("ipwrap", query) if !query.is_empty() => return Err("a query is not supported".to_owned()),
        (_, "") => format!("{address}{suffix}").into(),
        (_, "bool") => true.into(),
        (_, "address") if is_network && is_large && bits == 32 => JinjaValue::None,
        (_, "address") => address.to_string().into(),
        (_, "net") if is_network => format!("{address}/{prefix}").into(),
        (_, "host") if !(is_network && is_large) => format!("{address}/{prefix}").into(),
        (_, "net" | "host") => JinjaValue::None,
        (_, "network") => format_address(value & !host_mask).into(),
        (_, "netmask") => format_address(!host_mask).into(),
        (_, "broadcast") if is_large => format_address(value | host_mask).into(),
        (_, "prefix") => i64::from(prefix).into(),
        (_, "subnet" | "network/prefix") => {
            format!("{}/{prefix}", format_address(value & !host_mask)).into()
        }
        _ => return Err(format!("the query `{query}` is not supported")),
    })
}
