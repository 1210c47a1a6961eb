//! Functions on IP addresses and networks, such as `10.0.0.0/8`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::function::{Function, FunctionArguments};
use crate::value::Value;

pub(super) const FUNCTIONS: &[Function] = &[
    Function::new(
        "cidrhost",
        &["prefix", "number"],
        "Returns the address with this number in a network. A negative number counts from the end.",
        |a| {
            let network = Network::from_argument(a, 0)?;
            let number = a.integer(1)?;
            let offset = u128::from(number.unsigned_abs());
            let size = network.host_mask();
            let is_inside = if number < 0 { offset - 1 <= size } else { offset <= size };
            if !is_inside {
                return Err("the network does not have so many addresses".to_owned());
            }
            let host = if number < 0 { size - (offset - 1) } else { offset };
            Ok(Value::text(network.address(network.start + host).to_string())?)
        },
    ),
    Function::new(
        "cidrnetmask",
        &["prefix"],
        "Returns the netmask of an IPv4 network: `255.255.255.0`.",
        |a| {
            let network = Network::from_argument(a, 0)?;
            if network.bits != 32 {
                return Err("only IPv4 networks have a netmask".to_owned());
            }
            Ok(Value::text(
                network.address(u128::from(u32::MAX) - network.host_mask()).to_string(),
            )?)
        },
    ),
    Function::new(
        "cidrsubnet",
        &["prefix", "newbits", "number"],
        "Returns the subnet with this number. Its prefix is longer by `newbits`.",
        |a| {
            let network = Network::from_argument(a, 0)?;
            let number =
                u128::try_from(a.integer(2)?).map_err(|_| "`number` must not be negative")?;
            let subnet = network.first_subnet(a, 1)?;
            if number.checked_shr(subnet.length - network.length).unwrap_or(0) > 0 {
                return Err("the network does not have so many subnets".to_owned());
            }
            let start =
                network.start + number.checked_shl(subnet.bits - subnet.length).unwrap_or(0);
            Ok(Value::text(Network { start, ..subnet }.to_string())?)
        },
    ),
    Function::new(
        "cidrsubnets",
        &["prefix"],
        "Returns one subnet after the other. Each prefix is longer by the next of `newbits`.",
        |a| {
            let network = Network::from_argument(a, 0)?;
            let mut subnets = Vec::new();
            let mut next = Some(network.start);
            for index in 1..a.count() {
                let subnet = network.first_subnet(a, index)?;
                // A larger subnet starts at the next multiple of its size.
                let start = next
                    .and_then(|next| next.checked_add(subnet.host_mask()))
                    .map(|start| start & !subnet.host_mask());
                let start = start
                    .filter(|start| *start <= network.last())
                    .ok_or("the network is too small for these subnets")?;
                let subnet = Network { start, ..subnet };
                next = subnet.last().checked_add(1);
                subnets.push(Value::text(subnet.to_string())?);
            }
            Ok(Value::list(subnets)?)
        },
    )
    .rest("newbits"),
    Function::new(
        "cidrcontains",
        &["prefix", "address"],
        "Returns true if the network contains an address or another network.",
        |a| {
            let network = Network::from_argument(a, 0)?;
            let text = a.text(1)?;
            let inner = Network::parse(text).or_else(|| {
                Network::parse(&format!("{text}/{}", if text.contains(':') { 128 } else { 32 }))
            });
            let inner = inner.ok_or("`address` is neither an IP address nor a network")?;
            if network.bits != inner.bits {
                return Err("one address is IPv4 and the other is IPv6".to_owned());
            }
            let contains = network.start <= inner.start && inner.last() <= network.last();
            Ok(Value::bool(contains))
        },
    ),
];

/// An IP network.
#[derive(Clone, Copy)]
struct Network {
    /// Length of its addresses: 32 or 128 bits.
    bits: u32,
    /// First address.
    start: u128,
    /// Length of the prefix, in bits.
    length: u32,
}

impl Network {
    fn from_argument(a: &FunctionArguments<'_>, index: usize) -> Result<Self, String> {
        let wrong = || format!("`{}` must be a network such as `10.0.0.0/8`", a.name(index));
        Self::parse(a.text(index)?).ok_or_else(wrong)
    }

    fn parse(text: &str) -> Option<Self> {
        let (address, length) = text.split_once('/')?;
        let (bits, address) = match address.parse().ok()? {
            IpAddr::V4(address) => (32, u128::from(u32::from(address))),
            IpAddr::V6(address) => (128, u128::from(address)),
        };
        let length = length.parse().ok().filter(|prefix_length| {
            *prefix_length <= bits && length.bytes().all(|byte| byte.is_ascii_digit())
        })?;
        let network = Self { bits, start: address, length };
        Some(Self { start: address & !network.host_mask(), ..network })
    }

    /// Returns the bits that differ between the addresses of the network.
    fn host_mask(&self) -> u128 {
        u128::MAX.checked_shr(128 - (self.bits - self.length)).unwrap_or(0)
    }

    fn last(&self) -> u128 {
        self.start | self.host_mask()
    }

    /// Returns the first subnet whose prefix is longer by the number in an argument.
    fn first_subnet(&self, a: &FunctionArguments<'_>, index: usize) -> Result<Self, String> {
        let length =
            u32::try_from(a.integer(index)?).ok().and_then(|more| self.length.checked_add(more));
        let length = length.filter(|length| *length <= self.bits);
        let wrong = || format!("`{}` must be from 0 to {}", a.name(index), self.bits - self.length);
        Ok(Self { length: length.ok_or_else(wrong)?, ..*self })
    }

    fn address(&self, number: u128) -> IpAddr {
        match u32::try_from(number) {
            Ok(number) if self.bits == 32 => Ipv4Addr::from(number).into(),
            _ => Ipv6Addr::from(number).into(),
        }
    }
}

impl std::fmt::Display for Network {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.address(self.start), self.length)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::call;

    #[test]
    fn networks_are_divided() {
        for (name, arguments, expected) in [
            ("cidrhost", json!(["192.168.1.0/24", 5]), json!("192.168.1.5")),
            ("cidrhost", json!(["192.168.1.0/24", -1]), json!("192.168.1.255")),
            ("cidrhost", json!(["fd00:fd12::/64", 34]), json!("fd00:fd12::22")),
            ("cidrhost", json!(["10.0.0.1/32", 0]), json!("10.0.0.1")),
            ("cidrnetmask", json!(["172.16.0.0/12"]), json!("255.240.0.0")),
            ("cidrnetmask", json!(["0.0.0.0/0"]), json!("0.0.0.0")),
            ("cidrsubnet", json!(["192.168.2.0/20", 4, 6]), json!("192.168.6.0/24")),
            ("cidrsubnet", json!(["fd00::/48", 16, 162]), json!("fd00:0:0:a2::/64")),
            ("cidrsubnet", json!(["::/0", 128, 1]), json!("::1/128")),
            (
                "cidrsubnets",
                json!(["10.0.0.0/8", 8, 8, 16, 8]),
                json!(["10.0.0.0/16", "10.1.0.0/16", "10.2.0.0/24", "10.3.0.0/16"]),
            ),
            ("cidrcontains", json!(["192.168.1.0/24", "192.168.1.1"]), json!(true)),
            ("cidrcontains", json!(["192.168.1.0/24", "192.168.0.0/16"]), json!(false)),
        ] {
            assert_eq!(
                call(name, arguments.as_array().unwrap()),
                Ok(expected),
                "{name} {arguments}"
            );
        }
    }

    #[test]
    fn misuse_is_refused() {
        for (name, arguments) in [
            ("cidrhost", json!(["192.168.1.0/24", 256])),
            ("cidrhost", json!(["192.168.1.0/24", -257])),
            ("cidrhost", json!(["192.168.1.0", 1])),
            ("cidrhost", json!(["192.168.1.0/33", 1])),
            ("cidrhost", json!(["192.168.1.0/+8", 1])),
            ("cidrnetmask", json!(["::/0"])),
            ("cidrsubnet", json!(["10.0.0.0/8", 2, 4])),
            ("cidrsubnet", json!(["10.0.0.0/8", 25, 0])),
            ("cidrsubnet", json!(["10.0.0.0/8", -1, 0])),
            ("cidrsubnets", json!(["10.0.0.0/8", 1, 1, 1])),
            ("cidrsubnets", json!(["255.0.0.0/8", 0, 8])),
            ("cidrcontains", json!(["10.0.0.0/8", "host"])),
            ("cidrcontains", json!(["0.0.0.0/0", "::1"])),
        ] {
            assert!(call(name, arguments.as_array().unwrap()).is_err(), "{name} {arguments}");
        }
    }
}
