//! Lines of a shell script that set a variable, but are no plain assignment.

use text_files::assignments::Parsed;

/// Returns the index of a line that sets `name` beside another variable, in a command or a
/// here-document, or only under a condition.
pub fn doubtful_line(name: &str, parsed: &Parsed, lines: &[String]) -> Option<usize> {
    let mut depth = 0_usize;
    let mut document_end = None;
    let mut conditional = None;
    let mut is_unconditional = false;
    for (index, line) in
        lines.iter().enumerate().filter(|(_, line)| !line.trim_start().starts_with('#'))
    {
        let assignment =
            parsed.assignments.iter().find(|assignment| assignment.lines.contains(&index));
        let is_own = assignment.is_some_and(|assignment| assignment.name == name);
        // Only what is outside of quotes and comments counts.
        let code: String = line.split(['"', '\'']).step_by(2).collect();
        let words: Vec<&str> = code
            .split([' ', '\t', ';'])
            .filter(|word| !word.is_empty())
            .take_while(|word| !word.starts_with('#'))
            .collect();
        let assigned: Vec<&str> = words
            .iter()
            .filter_map(|word| Some(word.split_once('=')?.0.trim_end_matches('+')))
            .collect();
        match (assignment, document_end) {
            (_, Some(_)) if is_own => return Some(index),
            (_, Some(end)) => document_end = Some(end).filter(|end| line.trim() != *end),
            (Some(assignment), _) if assignment.lines.start < index => {}
            (Some(_), _) if assigned.len() > 1 && assigned.contains(&name) => return Some(index),
            (Some(_), _) if is_own && depth == 0 => is_unconditional = true,
            (Some(_), _) => conditional = conditional.or(is_own.then_some(index)),
            (None, _)
                if assigned.contains(&name)
                    || words.windows(2).any(|pair| pair == ["unset", name]) =>
            {
                return Some(index);
            }
            (None, _) => {
                let count =
                    |keywords: &[&str]| words.iter().filter(|word| keywords.contains(word)).count();
                depth = (depth + count(&["then", "do", "case", "{"]))
                    .saturating_sub(count(&["elif", "fi", "done", "esac", "}"]));
                let redirection = line
                    .split_once("<<")
                    .and_then(|(_, rest)| rest.trim_start_matches('-').split_whitespace().next());
                document_end = redirection.map(|end| end.trim_matches(['"', '\'']));
            }
        }
    }
    if is_unconditional { None } else { conditional }
}

#[cfg(test)]
mod tests {
    use text_files::assignments::Dialect;
    use text_files::text_file::Lines;

    #[test]
    fn only_plain_assignments_are_safe() {
        for (text, expected) in [
            ("export A=1 B=2", Some(0)),
            ("B=1 A=2", Some(0)),
            ("A=1\nA+=2", Some(1)),
            ("if false; then\nA=1\nfi", Some(1)),
            ("cat <<'E'\nA=1\nE", Some(1)),
            ("A=\"-a B=1\" # A=2\nB='A=1'\nif true; then\nA=2\nfi", None),
        ] {
            let lines = Lines::of(text).list;
            assert_eq!(
                super::doubtful_line("A", &Dialect::Shell.parse(&lines), &lines),
                expected,
                "{text}"
            );
        }
    }
}
