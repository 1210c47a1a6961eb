//! Rules of ufw, read from the comments in its files.

use firewalls::ufw::{LOAD, UFW, families, is_loaded, stored_rules};
use runtime_sdk::simple::*;

use crate::entry::{ANY, ANY_V4, ANY_V6, Entry};
use crate::{Action, Rule, Store};

const MARK: &str = "runtime";

pub struct Rules(Vec<Entry>);

/// Loads the stored rules again if the kernel has others.
pub fn load() -> Result<()> {
    if is_loaded()? {
        return Ok(());
    }
    UFW.with(["reload"]).on_undo()?;
    LOAD.call().run()
}

fn from_hex(hex: &str) -> String {
    let bytes = (0..hex.len() / 2)
        .filter_map(|index| u8::from_str_radix(hex.get(2 * index..2 * index + 2)?, 16).ok());
    String::from_utf8_lossy(&bytes.into_iter().collect::<Vec<_>>()).into_owned()
}

/// Returns the arguments of `ufw` for a rule. `target` is a pair such as `port 80` or `app OpenSSH`.
fn words(action: &str, entry: &Entry, target: &[(&str, &str)], comment: &str) -> Vec<String> {
    let start = [("on", entry.interface.as_deref().unwrap_or(ANY))]
        .into_iter()
        .filter(|(_, name)| *name != ANY);
    let end = target
        .iter()
        .copied()
        .chain([("comment", comment)])
        .filter(|(_, value)| ![ANY, ""].contains(value));
    let pairs = start.chain([("from", entry.source.as_str()), ("to", ANY)]).chain(end);
    [action, "in"].into_iter().chain(pairs.flat_map(<[&str; 2]>::from)).map(str::to_owned).collect()
}

/// Parses `ACTION PROTOCOL PORTS DESTINATION SOURCE_PORTS SOURCE [APP SOURCE_APP] DIRECTION [comment=HEX]`. Returns
/// `None` for a rule about outgoing or routed packets.
fn parse(tuple: &str) -> Option<Entry> {
    let (tuple, comment) = tuple
        .split_once(" comment=")
        .map_or((tuple, String::new()), |(tuple, hex)| (tuple, from_hex(hex)));
    // Its `firewall_rule` has yet to add it, which only changes the comment.
    if comment == firewalls::ufw::EARLY_MARK {
        return None;
    }
    let fields: Vec<_> = tuple.split(' ').collect();
    let [word, protocol, ports, destination, source_ports, source, ref app @ .., direction] =
        fields[..]
    else {
        return None;
    };
    let (word, logging) = word.split_once('_').unwrap_or((word, ""));
    let action = [Action::Allow, Action::Deny, Action::Reject]
        .into_iter()
        .find(|action| action.word() == word.replace("limit", "allow"))?;
    let interface = direction.strip_prefix("in")?.strip_prefix('_').map(str::to_owned);
    let all_ports = if ports == ANY && protocol != ANY { "1:65535" } else { ports };
    let listed = all_ports
        .split(',')
        .filter(|port| *port != ANY)
        .map(|port| (port.replace(':', "-"), protocol.to_owned()));
    let entry = Entry {
        action,
        ports: listed.collect(),
        interface,
        source: source.to_owned(),
        is_marked: comment == MARK,
        is_special: ![ANY_V4, ANY_V6].contains(&destination) || source_ports != ANY,
        words: Vec::new(),
    };
    let app = app.first().map(|name| name.replace("%20", " "));
    let target = app
        .as_ref()
        .map_or(vec![("port", ports), ("proto", protocol)], |name| vec![("app", name.as_str())]);
    let mut words = words(word, &entry, &target, &comment);
    if let Some(index) = words.iter().position(|word| word == "to")
        && entry.is_special
    {
        destination.clone_into(&mut words[index + 1]);
    }
    if !logging.is_empty() {
        words.insert(words.iter().position(|word| word == "from")?, logging.to_owned());
    }
    Some(Entry { words, ..entry })
}

/// Returns the rules of one family as `ufw status numbered` counts them: the ports of an application are one rule.
fn numbered(file: &str) -> Vec<Option<Entry>> {
    let mut tuples: Vec<_> =
        file.lines().filter_map(|line| line.strip_prefix("### tuple ### ")).collect();
    let application = |tuple: &str| {
        let fields: Vec<_> = tuple.split(" comment=").next().unwrap_or(tuple).split(' ').collect();
        (fields.len() == 9).then(|| fields[3..].join(" "))
    };
    tuples.dedup_by(|later, earlier| {
        application(later).is_some() && application(later) == application(earlier)
    });
    tuples.into_iter().map(parse).collect()
}

/// Returns the words before a rule that put it in its place. The first matching rule decides, so an existing entry returns
/// to its own place, and a new one that allows comes before the rules of others that close its port.
fn place(entry: &Entry, families: &[Vec<Option<Entry>>]) -> Vec<String> {
    let family = usize::from(entry.source.contains(':')).min(families.len() - 1);
    let rules = &families[family];
    let earlier = if family == 1 { families[0].len() } else { 0 };
    let position = |test: &dyn Fn(&Entry) -> bool| {
        rules.iter().position(|rule| rule.as_ref().is_some_and(test))
    };
    let same_words: Vec<_> = entry.words.iter().map(|word| word.replace(ANY_V4, ANY)).collect();
    let own = position(&|rule| {
        rule.words.iter().map(|word| word.replace(ANY_V4, ANY)).eq(same_words.iter().cloned())
    });
    let index = match own {
        Some(index) => (index + 1 < rules.len()).then_some(index),
        None if entry.action == Action::Allow => {
            // It must not pass the ban of an address. Behind the closing rule, it gets a warning instead.
            let is_ban = |rule: &Entry| {
                rule.action != Action::Allow && !rule.closes(entry) && rule.covers(entry)
            };
            position(&|rule| !rule.is_marked && rule.closes(entry))
                .filter(|index| !rules[*index..].iter().flatten().any(is_ban))
        }
        None => return vec!["prepend".to_owned()],
    };
    index.map_or(Vec::new(), |index| vec!["insert".to_owned(), (earlier + index + 1).to_string()])
}

/// Joins the entries for all of IPv4 and all of IPv6, and the entries of one application.
fn join(mut entries: Vec<Entry>, has_v6: bool) -> Vec<Entry> {
    let with_source = |entry: &Entry, source: &str| {
        let words = entry
            .words
            .iter()
            .map(|word| if *word == entry.source { source.to_owned() } else { word.clone() });
        Entry { source: source.to_owned(), words: words.collect(), ..entry.clone() }
    };
    for index in 0..entries.len() {
        let twin = with_source(&entries[index], ANY_V6);
        if entries[index].source == ANY_V4 && (!has_v6 || entries.contains(&twin)) {
            entries
                .iter_mut()
                .filter(|entry| **entry == twin)
                .for_each(|entry| entry.words.clear());
            entries[index] = with_source(&entries[index], ANY);
        }
    }
    entries.retain(|entry| !entry.words.is_empty());
    entries.dedup_by(|later, earlier| {
        let is_same = later.words == earlier.words;
        if is_same {
            earlier.ports.extend(later.ports.iter().cloned());
        }
        is_same
    });
    entries
}

impl Rules {
    pub fn read(rule: &Rule) -> Result<Self> {
        firewalls::ufw::declare_files()?;
        let has_v6 = families()?.len() == 2;
        require(
            has_v6 || !rule.from.iter().any(|source| source.contains(':')),
            "from",
            "has an IPv6 address, but `/etc/default/ufw` turns IPv6 off",
        )?;
        let files =
            families()?.iter().map(|family| stored_rules(family)).collect::<Result<String>>()?;
        Ok(Self(join(
            files.lines().filter_map(|line| parse(line.strip_prefix("### tuple ### ")?)).collect(),
            has_v6,
        )))
    }
}

impl Store for Rules {
    fn entries(&self) -> &[Entry] {
        &self.0
    }

    fn entry(&self, rule: &Rule, source: &str) -> Entry {
        let entry = Entry::new(rule, source, Vec::new());
        let ports = rule.ports().map(|ports| ports.replace('-', ":"));
        let target: Vec<_> = ports
            .iter()
            .flat_map(|ports| [("port", ports.as_str()), ("proto", rule.protocol_name())])
            .collect();
        Entry { words: words(rule.action.word(), &entry, &target, MARK), ..entry }
    }

    fn call(&self, entry: &Entry, adds: bool) -> Result<Call> {
        let read = |family: &&str| Ok(numbered(&stored_rules(family)?));
        let start = if adds {
            place(entry, &families()?.iter().map(read).collect::<Result<Vec<_>>>()?)
        } else {
            vec!["delete".to_owned()]
        };
        Ok(UFW.with([start, entry.words.clone()].concat()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_get_their_place() {
        let file = |tuples: &[&str]| {
            numbered(
                &tuples.iter().map(|tuple| format!("### tuple ### {tuple}\n")).collect::<String>(),
            )
        };
        let families = [
            file(&[
                "allow udp 137 0.0.0.0/0 any 0.0.0.0/0 Samba - in",
                "allow tcp 445 0.0.0.0/0 any 0.0.0.0/0 Samba - in",
                "allow tcp 22 0.0.0.0/0 any 10.0.0.2 in",
                "deny tcp 22 0.0.0.0/0 any 0.0.0.0/0 in",
            ]),
            file(&[
                "deny tcp 23 ::/0 any ::/0 in",
                "deny any any ::/0 any fd00::9 in",
                "deny tcp 22 ::/0 any ::/0 in",
            ]),
        ];
        for (tuple, expected) in [
            ("allow tcp 22 0.0.0.0/0 any 10.0.0.3 in", "insert 3"),
            ("allow tcp 22 ::/0 any fd00::3 in", "insert 6"),
            ("allow tcp 23 ::/0 any fd00::/64 in", ""),
            ("allow tcp 22 0.0.0.0/0 any 10.0.0.2 in", "insert 2"),
            ("allow tcp 80 0.0.0.0/0 any 10.0.0.3 in", ""),
            ("deny tcp 22 0.0.0.0/0 any 0.0.0.0/0 in", ""),
            ("deny any any 0.0.0.0/0 any 10.0.0.3 in", "prepend"),
        ] {
            assert_eq!(place(&parse(tuple).unwrap(), &families).join(" "), expected, "{tuple}");
        }
    }

    #[test]
    fn tuples_become_commands() {
        let tuples = [
            "allow tcp 22 0.0.0.0/0 any 0.0.0.0/0 OpenSSH - in",
            "limit_log tcp 80,8000:8100 0.0.0.0/0 any 10.0.0.0/8 in_eth0 comment=6869",
            "deny any any 0.0.0.0/0 any 192.0.2.1 in",
            "allow udp 53 0.0.0.0/0 any 0.0.0.0/0 in",
            "allow tcp 25 0.0.0.0/0 any 0.0.0.0/0 out",
            "route:allow tcp 25 0.0.0.0/0 any 0.0.0.0/0 in",
            "allow tcp 22 ::/0 any ::/0 OpenSSH - in",
        ];
        let entries = join(tuples.into_iter().filter_map(parse).collect(), true);
        assert_eq!(
            entries.iter().map(|entry| entry.words.join(" ")).collect::<Vec<_>>(),
            [
                "allow in from any to any app OpenSSH",
                "limit in on eth0 log from 10.0.0.0/8 to any port 80,8000:8100 proto tcp comment hi",
                "deny in from 192.0.2.1 to any",
                "allow in from 0.0.0.0/0 to any port 53 proto udp",
            ]
        );
    }
}
