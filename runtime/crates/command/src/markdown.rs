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

#[cfg(target_os = "linux")]
pub fn of_report(report: &runtime_model::report::Report) -> String {
    let lines = runtime_report::blocks(report, &runtime_report::ReportStyle::default()).concat();
    let changes =
        if lines.is_empty() { String::new() } else { format!("\n{}", code_block(&lines)) };
    format!("### `{}`: {}\n{changes}", report.owner, runtime_report::summary(report))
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
