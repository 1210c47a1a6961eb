//! Puts the hosts into the order that `after` gives their groups.

use std::collections::BTreeSet;

use runtime_language::diagnostic::Diagnostic;
use runtime_language::suggest;

use super::groups::HostGroups;
use super::hosts::{ALL_HOSTS, Host};

/// Sets `after` and `stage` of each host, which must already have all its labels.
///
/// # Errors
/// If `after` names an unknown group, or if groups or hosts wait for each other.
pub(super) fn apply(groups: &HostGroups, hosts: &mut [Host]) -> Result<(), Box<Diagnostic>> {
    check_groups(groups, hosts)?;

    for host in hosts.iter_mut() {
        let own = host.labels.iter().map(String::as_str).chain([ALL_HOSTS]);
        // A server with both the database and the application orders them in its own run.
        let earlier =
            earlier_groups(groups, own).into_iter().filter(|label| !host.has_label(label));
        host.after = earlier.cloned().collect();
    }

    let mut waiting: Vec<&mut Host> = hosts.iter_mut().collect();
    loop {
        let labels: BTreeSet<_> = waiting.iter().flat_map(|host| host.labels.clone()).collect();
        let count = waiting.len();
        waiting.retain(|host| !host.after.is_disjoint(&labels));
        if waiting.is_empty() {
            return Ok(());
        }
        if waiting.len() == count {
            return Err(Box::new(cycle_of_hosts(&waiting)));
        }
        waiting.iter_mut().for_each(|host| host.stage += 1);
    }
}

fn check_groups(groups: &HostGroups, hosts: &[Host]) -> Result<(), Box<Diagnostic>> {
    let labels = hosts.iter().flat_map(|host| &host.labels).chain(groups.keys());
    let known: BTreeSet<&str> =
        labels.map(String::as_str).filter(|label| *label != ALL_HOSTS).collect();

    for (name, group) in groups {
        let error = |message: String| Diagnostic::error(&group.span, message);
        if let Some(unknown) = group.after.iter().find(|label| !known.contains(label.as_str())) {
            let hint = suggest::did_you_mean(unknown, known.iter().copied())
                .unwrap_or_else(|| "name a label that some hosts have".to_owned());
            let message = format!("`{name}` cannot come after `{unknown}`");
            return Err(Box::new(error(message).hint(hint)));
        }
        if earlier_groups(groups, [name.as_str()]).contains(name) {
            let hint = "remove one entry of `after` from this cycle".to_owned();
            return Err(Box::new(
                error(format!("the group `{name}` comes after itself")).hint(hint),
            ));
        }
    }
    Ok(())
}

/// Returns the groups that come before any of `labels`, also through other groups.
fn earlier_groups<'g, 'l>(
    groups: &'g HostGroups,
    labels: impl IntoIterator<Item = &'l str>,
) -> BTreeSet<&'g String> {
    let after = |label: &str| groups.get(label).into_iter().flat_map(|group| &group.after);
    let mut pending: Vec<_> = labels.into_iter().flat_map(after).collect();
    let mut earlier = BTreeSet::new();
    while let Some(label) = pending.pop() {
        if earlier.insert(label) {
            pending.extend(after(label));
        }
    }
    earlier
}

/// `waiting` has hosts of which each waits for another.
fn cycle_of_hosts(waiting: &[&mut Host]) -> Diagnostic {
    let earlier =
        |host: &Host| waiting.iter().find(|other| host.waits_for(other)).map(|other| &**other);
    // After this many steps, the path is within the cycle.
    let path = std::iter::successors(Some(&*waiting[0]), |host| earlier(host));
    let names: Vec<_> = path.skip(waiting.len()).take(2).map(|host| host.name.as_str()).collect();
    Diagnostic::general(format!("the hosts `{}` wait for each other", names.join("` and `")))
        .hint("change their labels, or the `after` of their groups".to_owned())
}

#[cfg(test)]
mod tests {
    use crate::manifest::read_inventory;

    const GROUPS: &str = r#"
group "db" {}
group "app" { after = ["db"] }
group "proxy" { after = ["app"] }
"#;

    /// Each host is named after its labels.
    fn select(hosts: &[&str], more: &str, selector: &str) -> String {
        let host = |name: &&str| {
            format!("host \"{name}-1\" {{ labels = {:?} }}\n", name.split('-').collect::<Vec<_>>())
        };
        let text = GROUPS.to_owned() + more + &hosts.iter().map(host).collect::<String>();
        match read_inventory("hosts.hcl", text, Vec::new(), &[]) {
            Ok(inventory) => {
                let selected = inventory.select(&[selector.to_owned()]).unwrap();
                selected.iter().map(|host| host.labels.join("-")).collect::<Vec<_>>().join(" ")
            }
            Err(errors) => errors.list[0].summary.to_string(),
        }
    }

    #[test]
    fn groups_order_the_selected_hosts() {
        let all = ["proxy", "app", "db", "mail"];
        for (hosts, more, selector, expected) in [
            (&all[..], "", "all", "db mail app proxy"),
            (&all, "", "proxy,db", "db proxy"),
            (&all, "", "app", "app"),
            (&["proxy", "db"], "", "all", "db proxy"),
            (&["app", "app-db", "db-app"], "", "all", "app-db db-app app"),
            (
                &["app", "db-proxy"],
                "",
                "all",
                "the hosts `app-1` and `db-proxy-1` wait for each other",
            ),
            (&all, "group \"a\" { after = [\"bd\"] }\n", "all", "`a` cannot come after `bd`"),
            (
                &all,
                "group \"a\" { after = [\"b\"] }\ngroup \"b\" { after = [\"a\"] }\n",
                "all",
                "the group `a` comes after itself",
            ),
        ] {
            assert_eq!(select(hosts, more, selector), expected);
        }
    }
}
