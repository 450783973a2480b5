//! Reads fields and variants with their doc comments, from source as rustfmt lays it out.

use crate::docs::read;

/// One line of a declaration.
#[derive(Default)]
pub struct Item {
    /// The lines of its doc comment. Their links start from `docs`.
    pub doc: Vec<String>,
    pub attributes: String,
    pub code: String,
}

/// The lines between the braces that follow a `head`, such as `struct Name`, in a file below `src`.
pub fn items_of(file: &str, head: &str) -> Option<Vec<Item>> {
    let text = read(&format!("src/{file}"));
    let opens = |line: &&str| {
        line.ends_with('{') && [' ', '<'].iter().any(|next| line.contains(&format!("{head}{next}")))
    };
    let mut lines = text.lines();
    let first = lines.find(opens)?;
    let end = format!("{}}}", " ".repeat(first.len() - first.trim_start().len()));
    let (mut items, mut next) = (Vec::new(), Item::default());
    for line in lines.take_while(|line| *line != end).map(str::trim) {
        if let Some(doc) = line.strip_prefix("///") {
            next.doc.push(doc.trim().to_owned());
        } else if line.starts_with('#') {
            next.attributes += line;
        } else if !line.is_empty() && !line.starts_with("//") {
            items.push(Item { code: line.to_owned(), ..std::mem::take(&mut next) });
        }
    }
    Some(items)
}

impl Item {
    /// The doc comment up to its list, for a page in `docs/reference`.
    pub fn meaning(&self) -> String {
        assert!(!self.doc.is_empty(), "`{}` needs a doc comment for the reference", self.code);
        let lines = self.doc.iter().take_while(|line| !line.starts_with("- "));
        for_page(&Vec::from_iter(lines.cloned()).join(" "))
    }

    /// The text behind `- label:` in the doc comment.
    pub fn listed(&self, label: &str) -> String {
        let found = self.doc.iter().find_map(|line| line.strip_prefix(&format!("- {label}: ")));
        for_page(found.unwrap_or_default())
    }
}

fn for_page(doc: &str) -> String {
    doc.replace("](", "](../").replace("../reference/", "").replace("`None`", "null")
}

/// Lays out a Markdown table.
pub fn table(head: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut text = format!("| {} |\n|{}\n", head.join(" | "), "---|".repeat(head.len()));
    for row in rows {
        let cells = Vec::from_iter(row.iter().map(|cell| cell.replace('|', "\\|")));
        text += &format!("| {} |\n", cells.join(" | "));
    }
    text
}
