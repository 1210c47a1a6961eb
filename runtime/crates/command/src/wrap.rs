//! Wraps text for people at the width of their terminal.

use anstream::adapter::strip_str;

/// Lines with this indentation are diffs, or the output of programs.
const VERBATIM_INDENT: usize = 8;

/// Breaks long lines between words, with a hanging indent. Code in backticks, diffs and quoted source lines
/// stay whole, so that they can be copied.
pub fn wrap(text: &str, width: Option<usize>) -> String {
    match width {
        Some(width) => {
            text.split('\n').map(|line| wrap_line(line, width)).collect::<Vec<_>>().join("\n")
        }
        None => text.to_owned(),
    }
}

fn columns(text: &str) -> usize {
    strip_str(text).map(|part| part.chars().count()).sum()
}

fn wrap_line(line: &str, width: usize) -> String {
    let plain = strip_str(line).to_string();
    let content = plain.trim_start();
    let indent = plain.len() - content.len();
    let is_source =
        content.trim_start_matches(|c: char| c.is_ascii_digit()).trim_start().starts_with('|');
    if columns(line) <= width || indent >= VERBATIM_INDENT || is_source {
        return line.to_owned();
    }
    let hanging = " ".repeat(indent + if indent == 0 { 2 } else { 4 });
    fill(line, width, &hanging)
}

/// Breaks one line between words, and starts each further line with `hanging`.
pub fn fill(line: &str, width: usize, hanging: &str) -> String {
    let mut is_in_code = false;
    let words = line.split(|c| {
        is_in_code ^= c == '`';
        c == ' ' && !is_in_code
    });
    let mut text = String::new();
    let mut column = 0;
    for (index, word) in words.enumerate() {
        if column > hanging.len() && column + 1 + columns(word) > width {
            text = text + "\n" + hanging;
            column = hanging.len();
        } else if index > 0 {
            text.push(' ');
            column += 1;
        }
        text += word;
        column += columns(word);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrap_breaks_only_prose() {
        let text = "hint: to go on, run `runtime apply --again` now\n        +a long line of a diff stays\n3 | so = \"does a line of source\"\n";
        insta::assert_snapshot!(wrap(text, Some(26)), @r#"
        hint: to go on, run
          `runtime apply --again`
          now
                +a long line of a diff stays
        3 | so = "does a line of source"
        "#);
    }
}
