//! Advice for names from Ansible and other tools. The tables in docs/reference/ansible.md are its only source.

const TABLES: &str = include_str!("../../../../docs/reference/ansible.md");

/// Returns the cells of each row below a heading.
fn rows(heading: &str) -> impl Iterator<Item = Vec<&'static str>> {
    let section = TABLES.split("\n## ").find(|section| section.lines().next() == Some(heading));
    let rows = section
        .unwrap_or_default()
        .lines()
        .filter_map(|line| line.strip_prefix("| ")?.strip_suffix(" |"));
    rows.map(|row| row.split(" | ").collect())
}

fn lists(cell: &str, name: &str) -> bool {
    cell.contains(&format!("`{name}`"))
}

fn advice(heading: &str, name: &str) -> Option<String> {
    rows(heading).find(|row| lists(row[0], name))?.last().map(|cell| cell.replace("\\|", "|"))
}

/// Returns what to write in place of a module, such as `apt` or `ansible.builtin.apt`.
pub fn advice_for_type(name: &str) -> Option<String> {
    advice("Modules", name.rsplit('.').next()?)
}

/// Returns what to type in place of an option or a command.
pub fn advice_for_argument(name: &str) -> Option<String> {
    advice("Command line", name)
}

/// Returns what to write in place of a parameter of a module, or of a keyword.
pub(crate) fn advice_for_attribute(type_name: &str, name: &str) -> Option<String> {
    let parameter = rows("Parameters").find(|row| lists(row[0], type_name) && lists(row[1], name));
    parameter.map(|row| row[2].to_owned()).or_else(|| advice("Keywords", name))
}

/// Returns what to write in place of a value that an attribute does not accept.
pub(crate) fn advice_for_value(type_name: &str, attribute: &str) -> Option<String> {
    rows("Values")
        .find(|row| lists(row[0], type_name) && lists(row[1], attribute))
        .map(|row| row[2].to_owned())
}
