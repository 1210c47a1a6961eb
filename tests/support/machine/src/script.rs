//! Finds the commands of a shell script whose failure `sh -e` ignores.

/// Returns the first line in which a command starts with `!`. The condition of an `if` or a loop may start with it.
pub(crate) fn negated_command(script: &str) -> Option<&str> {
    let mut is_continued = false;
    for line in script.lines() {
        let mut starts_command = !is_continued;
        for word in line.split_whitespace() {
            if starts_command && word == "!" || word == "(!" {
                return Some(line);
            }
            starts_command = precedes_command(word);
        }
        is_continued = line.ends_with('\\');
    }
    None
}

fn precedes_command(word: &str) -> bool {
    let ends_command = word.ends_with(';') && !word.ends_with("\\;");
    ends_command || ["&&", "||", "&", "(", "{", "then", "else", "do"].contains(&word)
}

#[cfg(test)]
mod tests {
    use super::negated_command;

    #[test]
    fn negation_is_found_only_at_the_start_of_a_command() {
        for (script, is_negated) in [
            ("! id eve", true),
            ("true\n  ! id eve\ntrue", true),
            ("true; ! id eve", true),
            ("true && ! id eve", true),
            ("true \\\n || ! id eve", true),
            ("for name in a b; do ! id $name; done", true),
            ("(! id eve)", true),
            ("if ! id eve; then true; fi", false),
            ("while ! id eve; do true; done", false),
            ("test ! -e /srv/a", false),
            ("find /srv \\\n ! -name a -exec true \\; ! -name b", false),
            ("sleep 1 & kill $!", false),
        ] {
            assert_eq!(negated_command(script).is_some(), is_negated, "{script}");
        }
    }
}
