//! Code blocks of the documentation, for tests that run them.

/// A fenced code block: the text after the opening fence, and the lines.
#[derive(Debug)]
pub struct Block<'p> {
    pub info: &'p str,
    pub lines: Vec<&'p str>,
}

/// Returns the code blocks of a page, in order.
///
/// # Panics
/// If a block has no end.
pub fn blocks(page: &str) -> Vec<Block<'_>> {
    let mut found = Vec::new();
    let mut open: Option<Block<'_>> = None;
    for line in page.lines() {
        match (&mut open, line.strip_prefix("```")) {
            (None, Some(info)) => open = Some(Block { info, lines: Vec::new() }),
            (Some(_), Some(info)) => {
                assert_eq!(info, "", "a code block is not closed before the next one");
                found.extend(open.take());
            }
            (Some(block), None) => block.lines.push(line),
            (None, None) => {}
        }
    }
    found
}
