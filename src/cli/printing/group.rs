//! Groups findings by cause, so that a report on many services gives each remedy once and stays
//! short. Prints nothing.

use std::collections::{BTreeMap, BTreeSet};

use crate::cli::common::command::{Args, VERBOSE};

/// Up to this many services are listed one by one.
pub const SERVICES_LISTED_MAX: usize = 4;
/// Up to this many services are listed although all is well with them.
const GOOD_SERVICES_LISTED_MAX: usize = 12;
/// Up to this many lines of one kind are listed, if they concern few services.
const LINES_LISTED_MAX: usize = 20;

/// The treatment of findings that repeat.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Detail {
    /// One stands for the others.
    #[default]
    Brief,
    /// Each is listed.
    Full,
}

impl From<&Args> for Detail {
    fn from(args: &Args) -> Detail {
        if args.has(VERBOSE) { Detail::Full } else { Detail::Brief }
    }
}

impl Detail {
    /// Returns true if so many services are counted instead of listed, where all is well with them.
    pub fn only_counts(self, n_services: usize) -> bool {
        self == Detail::Brief && n_services > GOOD_SERVICES_LISTED_MAX
    }

    /// Returns true if so many lines about so many services are not listed one by one.
    pub fn folds(self, n_services: usize, n_lines: usize) -> bool {
        self == Detail::Brief && (n_services > SERVICES_LISTED_MAX || n_lines > LINES_LISTED_MAX)
    }
}

/// The explanations that a view has given for the compose services of one service.
#[derive(Default)]
pub struct Explained {
    first_service_by_detail: BTreeMap<String, String>,
}

impl Explained {
    /// A shorter text is read faster than a reference to it.
    const BYTES_MIN: usize = 80;

    /// Returns the `detail` of a compose service, or names the one for which it stands above.
    pub fn once(&mut self, compose_service: &str, detail: &str) -> String {
        let first = self
            .first_service_by_detail
            .entry(detail.to_owned())
            .or_insert_with(|| compose_service.to_owned());
        match *first != compose_service && detail.len() >= Self::BYTES_MIN {
            true => format!("the same as for {first}"),
            false => detail.to_owned(),
        }
    }
}

/// A finding, as far as grouping needs it.
#[derive(Debug)]
pub struct Item<'a> {
    /// Equal for findings of one kind.
    pub cause: String,
    /// The service that it concerns, if any.
    pub service: Option<&'a str>,
    /// The observation.
    pub message: String,
    /// The advice; may be empty.
    pub remedy: &'a str,
}

/// Findings with one cause and one remedy.
#[derive(Debug)]
pub struct Group<'a> {
    /// Its remedy is that of all.
    pub first_index: usize,
    pub lines: Vec<Line<'a>>,
    pub omitted: Option<OmittedItems<'a>>,
}

/// A message that is shown once for all services that have it.
#[derive(Debug)]
pub struct Line<'a> {
    pub item_index: usize,
    pub services: Vec<&'a str>,
}

/// The items for which the first of a group stands.
#[derive(Debug)]
pub struct OmittedItems<'a> {
    pub count: usize,
    services: Vec<&'a str>,
    are_same_as_first: bool,
}

impl OmittedItems<'_> {
    /// The line that counts them and names their services.
    pub fn line(&self) -> String {
        let place = if self.services.is_empty() { "" } else { ", in " };
        let flag = if self.are_same_as_first { "" } else { " (--verbose shows each)" };
        format!("and {} more like it{flag}{place}{}", self.count, self.services.join(", "))
    }
}

/// Groups `items` in the order in which their causes first appear.
pub fn by_cause<'a>(items: &[Item<'a>], detail: Detail) -> Vec<Group<'a>> {
    let by_remedy = partition(0..items.len(), |&a, &b| {
        items[a].cause == items[b].cause && items[a].remedy == items[b].remedy
    });
    let foldable_sets =
        partition(by_remedy, |a, b| detail == Detail::Brief && may_fold_together(items, a, b));
    let mut groups = Vec::new();
    for foldable in foldable_sets {
        let indices = foldable.concat();
        if detail.folds(services_of(items, &indices).len(), indices.len()) {
            groups.push(folded_group(items, indices[0], &indices[1..]));
            continue;
        }
        for same_remedy in &foldable {
            groups.push(listed_group(items, same_remedy));
        }
    }
    groups
}

/// A remedy that only one service has differs from the others by the paths of that service.
fn may_fold_together(items: &[Item<'_>], indices: &[usize], other_indices: &[usize]) -> bool {
    items[indices[0]].cause == items[other_indices[0]].cause
        && are_of_one_service(items, indices)
        && are_of_one_service(items, other_indices)
}

fn are_of_one_service(items: &[Item<'_>], indices: &[usize]) -> bool {
    indices.iter().all(|&index| items[index].service == items[indices[0]].service)
}

fn listed_group<'a>(items: &[Item<'a>], indices: &[usize]) -> Group<'a> {
    let by_message =
        partition(indices.iter().copied(), |&a, &b| items[a].message == items[b].message);
    let mut lines = Vec::new();
    for same_message in by_message {
        let services = services_of(items, &same_message);
        lines.push(Line { item_index: same_message[0], services });
    }
    Group { first_index: indices[0], lines, omitted: None }
}

fn folded_group<'a>(items: &[Item<'a>], first_index: usize, other_indices: &[usize]) -> Group<'a> {
    let first = &items[first_index];
    let mut others = other_indices.iter().map(|&index| &items[index]);
    let omitted = OmittedItems {
        count: other_indices.len(),
        services: services_of(items, other_indices),
        are_same_as_first: others
            .all(|it| it.message == first.message && it.remedy == first.remedy),
    };
    Group { omitted: Some(omitted), ..listed_group(items, &[first_index]) }
}

fn services_of<'a>(items: &[Item<'a>], indices: &[usize]) -> Vec<&'a str> {
    distinct(indices.iter().filter_map(|&index| items[index].service).collect())
}

/// The texts without repetitions, in their order.
pub fn distinct(mut texts: Vec<&str>) -> Vec<&str> {
    let mut seen = BTreeSet::new();
    texts.retain(|text| seen.insert(*text));
    texts
}

/// Sorts `values` into classes of those that are alike. Keeps their order; no class is empty.
pub fn partition<T>(
    values: impl IntoIterator<Item = T>,
    is_alike: impl Fn(&T, &T) -> bool,
) -> Vec<Vec<T>> {
    let mut classes: Vec<Vec<T>> = Vec::new();
    for value in values {
        match classes.iter_mut().find(|class| is_alike(&class[0], &value)) {
            Some(class) => class.push(value),
            None => classes.push(vec![value]),
        }
    }
    classes
}

/// Joins the first few names, and counts the others.
pub fn some_names(names: &[&str]) -> String {
    match names.split_at_checked(SERVICES_LISTED_MAX) {
        Some((shown, rest @ [_, _, ..])) => format!("{} and {} more", shown.join(", "), rest.len()),
        _ => names.join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::{Detail, Item, Line, by_cause};

    /// Groups findings that are written as `service cause message remedy`.
    fn shown(findings: &[String], detail: Detail) -> Vec<String> {
        let items = findings.iter().map(|text| {
            let words: Vec<&str> = text.split(' ').collect();
            let (cause, message) = (words[1].to_owned(), words[2].to_owned());
            Item { cause, service: Some(words[0]), message, remedy: words[3] }
        });
        let items: Vec<Item> = items.collect();
        let mut lines = Vec::new();
        for group in by_cause(&items, detail) {
            for Line { item_index, services: names } in &group.lines {
                lines.push(format!("{}: {}", names.join(","), items[*item_index].message));
            }
            lines.extend(group.omitted.map(|omitted| omitted.line()));
            lines.push(format!("-> {}", items[group.first_index].remedy));
        }
        lines
    }

    #[test]
    fn many_findings_of_a_cause_are_folded_and_a_rare_one_stays() {
        let mut findings = Vec::new();
        for name in ["a", "b", "c", "d", "e"] {
            findings.push(format!("{name} network no-proxy create-proxy"));
            findings.push(format!("{name} env no-{name}.env make-{name}.env"));
        }
        findings.push("e network no-lan create-lan".to_owned());
        findings.extend(["a yaml bad fix", "b yaml worse fix", "c yaml bad fix"].map(String::from));
        let expected = [
            "a: no-proxy",
            "and 4 more like it, in b, c, d, e",
            "-> create-proxy",
            "a: no-a.env",
            "and 4 more like it (--verbose shows each), in b, c, d, e",
            "-> make-a.env",
            "e: no-lan",
            "-> create-lan",
            "a,c: bad",
            "b: worse",
            "-> fix",
        ];
        assert_eq!(shown(&findings, Detail::Brief), expected);

        let full = shown(&findings, Detail::Full);
        assert_eq!(full[..2], ["a,b,c,d,e: no-proxy", "-> create-proxy"]);
        assert_eq!(full.iter().filter(|line| line.starts_with("-> make-")).count(), 5);
    }
}
