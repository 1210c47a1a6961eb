//! Rules as a manifest writes them, as the command `ufw` takes them, and as its files store them.

/// Returns the arguments of `ufw` for `ACTION [PORTS[/PROTOCOL]] [from ADDRESS] [on INTERFACE]`.
pub fn arguments(rule: &str) -> Option<Vec<&str>> {
    let (rule, interface) = rule.split_once(" on ").map_or((rule, None), |it| (it.0, Some(it.1)));
    let (rule, source) = rule.split_once(" from ").unwrap_or((rule, "any"));
    let (action, ports) = rule.split_once(' ').map_or((rule, None), |it| (it.0, Some(it.1)));
    let (port, protocol) = ports.and_then(|it| it.split_once('/')).unzip();
    let parts =
        [("on", interface), ("proto", protocol), ("from", Some(source)), ("to", Some("any"))];
    let parts = parts.into_iter().chain([("port", port.or(ports))]);
    let words = Vec::from_iter(parts.filter_map(|(word, value)| Some([word, value?])).flatten());
    let is_word = |it: &&str| !it.is_empty() && !it.starts_with('-') && !it.contains([' ', '\n']);
    let first = |range: &str| range.split(':').next()?.parse::<u16>().ok();
    let firsts = Vec::from_iter(port.or(ports).iter().flat_map(|it| it.split(',')).map(first));
    let is_as_stored = firsts.is_sorted()
        && !firsts.contains(&None)
        && is_network(source).unwrap_or(source == "any");
    (["allow", "deny", "reject", "limit"].contains(&action)
        && words.iter().all(is_word)
        && is_as_stored)
        .then(|| [&[action, "in"], &words[..]].concat())
}

/// Returns true if an address or network has its shortest form.
fn is_network(text: &str) -> Option<bool> {
    let (written, prefix) = text.split_once('/').map_or((text, None), |it| (it.0, Some(it.1)));
    let (address, prefix) =
        (written.parse().ok()?, prefix.map(str::parse::<u32>).transpose().ok()?);
    let (width, zeros) = match address {
        std::net::IpAddr::V4(it) => (32, it.to_bits().trailing_zeros()),
        std::net::IpAddr::V6(it) => (128, it.to_bits().trailing_zeros()),
    };
    Some(
        address.to_string() == written
            && prefix.is_none_or(|it| (1..width).contains(&it) && zeros >= width - it),
    )
}

/// Returns true if the rule is for IPv6 with `is_v6`, and else for IPv4.
pub fn is_for(rule: &str, is_v6: bool) -> bool {
    rule.split_once(" from ").is_none_or(|(_, source)| source.contains(':') == is_v6)
}

/// Returns the rules in a file of ufw, one for each of its numbers. Those that no manifest can declare
/// are in brackets.
pub fn parse_file(text: &str) -> Vec<String> {
    let mut rules = Vec::new();
    for tuple in text.lines().filter_map(|line| line.strip_prefix("### tuple ### ")) {
        let fields = Vec::from_iter(tuple.split(' ').filter(|it| !it.starts_with("comment=")));
        rules.push(match fields[..] {
            [action, protocol, ports, "0.0.0.0/0" | "::/0", "any", source, direction]
                if let Some(interface) = direction.strip_prefix("in") =>
            {
                let on = interface.strip_prefix('_').unwrap_or("any");
                let parts = [(" ", ports), ("/", protocol), (" from ", source), (" on ", on)];
                let given = parts.iter().filter(|it| !matches!(it.1, "any" | "0.0.0.0/0" | "::/0"));
                given.fold(action.to_owned(), |rule, (word, value)| rule + word + value)
            }
            // An application has one number for all its ports.
            [action, _, _, to, _, from, app, other, way] => {
                format!("({action} {app} {to} {other} {from} {way})")
            }
            _ => format!("({})", fields.join(" ")),
        });
    }
    rules.dedup();
    rules
}

/// Sorts neighbours that have the same action, since their order changes nothing.
pub fn sorted(mut rules: Vec<String>) -> Vec<String> {
    let groups =
        rules.chunk_by_mut(|left, right| left.split(' ').next() == right.split(' ').next());
    groups.for_each(<[String]>::sort);
    rules
}

#[cfg(test)]
mod tests {
    #[test]
    fn rule_has_the_spelling_of_ufw() {
        assert!(super::arguments("allow 80,443,8000:8100/tcp from 10.0.0.0/8 on eth0").is_some());
        for rest in ["443,80/tcp", "ssh", "from 10.1.2.3/8", "from 2001:DB8:0::1", "from ::1/128"] {
            assert_eq!(super::arguments(&format!("allow {rest}")), None, "{rest}");
        }
    }
}
