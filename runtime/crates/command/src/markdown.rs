//! Formats plans as Markdown. All text of a host lies in code blocks, where it has no effect.

/// Returns a code block in which `+` and `-` at the start of a line have colours.
pub fn code_block(lines: &[String]) -> String {
    let longest = lines.iter().flat_map(|line| line.split(|c| c != '`')).map(str::len).max();
    let fence = "`".repeat(longest.unwrap_or_default().max(2) + 1);
    let with_sign_first = |line: &String| match line.trim_start().split_at_checked(1) {
        Some((sign @ ("+" | "-"), rest)) => {
            format!("{sign}{}{rest}\n", " ".repeat(line.len() - rest.len() - 1))
        }
        _ => format!("{line}\n"),
    };
    format!("{fence}diff\n{}{fence}\n", lines.iter().map(with_sign_first).collect::<String>())
}

/// Returns `content` in a section that opens on a click.
pub fn folded(content: &str) -> String {
    if content.is_empty() {
        return String::new();
    }
    format!("\n<details><summary>Details</summary>\n{content}\n</details>\n")
}

/// Returns a code block after an empty line, or nothing without any line.
pub fn optional_block(lines: &[String]) -> String {
    if lines.is_empty() { String::new() } else { format!("\n{}", code_block(lines)) }
}

#[cfg(target_os = "linux")]
pub fn of_report(report: &runtime_model::report::Report, details: bool) -> String {
    let style = runtime_report::ReportStyle { details, ..Default::default() };
    format!(
        "### `{}`: {}\n{}{}",
        report.owner,
        runtime_report::summary(report),
        optional_block(&runtime_report::Review::of(report, &style).lines(&style)),
        folded(&optional_block(&runtime_report::blocks(report, &style).concat())),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_cannot_leave_its_block() {
        let lines = ["  + file.a", "    -```"].map(str::to_owned);
        assert_eq!(code_block(&lines), "````diff\n+   file.a\n-    ```\n````\n");
    }
}
