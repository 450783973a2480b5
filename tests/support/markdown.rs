//! Reads the code blocks of the documentation.

/// The pages in `docs` whose every `sh` block is run by a script in `tests/walkthroughs`.
pub const WALKED_PAGES: [&str; 12] = [
    "build",
    "faq",
    "maintenance",
    "migrating",
    "moving",
    "quick-start",
    "rollback",
    "secrets",
    "snapshots",
    "stacks",
    "troubleshooting",
    "updates",
];

/// A fenced code block.
pub struct Block {
    /// The anchor of its heading and its number below that, such as `deploy-it.1`.
    pub name: String,
    /// The word after the opening fence.
    #[allow(dead_code, reason = "only tests/repo, which shares this file, asks for it")]
    pub language: String,
    /// The lines between the fences.
    pub code: String,
}

/// Returns the blocks of a page, in order.
pub fn blocks(page: &str) -> Vec<Block> {
    let (mut found, mut heading, mut number) = (Vec::new(), String::new(), 0);
    let mut open: Option<Block> = None;
    for line in page.lines() {
        match (&mut open, line.trim().strip_prefix("```")) {
            (Some(_), Some(_)) => found.extend(open.take()),
            (Some(block), None) => block.code.extend([line, "\n"]),
            (None, Some(language)) => {
                number += 1;
                let name = format!("{heading}.{number}");
                open = Some(Block { name, language: language.to_owned(), code: String::new() });
            }
            (None, None) if line.starts_with('#') => (heading, number) = (anchor(line), 0),
            (None, None) => {}
        }
    }
    assert!(open.is_none(), "a block under {heading} is not closed");
    found
}

/// Returns the anchor of a heading, as the usual renderers make it.
pub fn anchor(heading: &str) -> String {
    let mut kept = heading.to_lowercase();
    kept.retain(|c| c.is_alphanumeric() || " -_".contains(c));
    kept.trim().replace(' ', "-")
}
