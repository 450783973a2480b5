//! Groups findings by cause, so that a report on many services gives each remedy once and stays
//! short. Prints nothing.

use std::collections::{BTreeMap, BTreeSet};

use crate::cli::common::command::{Args, VERBOSE};

/// Up to this many services are listed one by one.
pub const FEW: usize = 4;
/// Up to this many services are listed although all is well with them.
const WELL_MAX: usize = 12;
/// Up to this many lines of one kind are listed, if they concern few services.
const LINES_MAX: usize = 20;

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
    pub fn counts(self, services: usize) -> bool {
        self == Detail::Brief && services > WELL_MAX
    }

    /// Returns true if so many lines about so many services are not listed one by one.
    pub fn folds(self, services: usize, lines: usize) -> bool {
        self == Detail::Brief && (services > FEW || lines > LINES_MAX)
    }
}

/// The explanations that a view has given for the compose services of one service.
#[derive(Default)]
pub struct Explained(BTreeMap<String, String>);

impl Explained {
    /// A shorter text is read faster than a reference to it.
    const BYTES_MIN: usize = 80;

    /// Returns the `detail` of a compose service, or names the one for which it stands above.
    pub fn once(&mut self, compose_service: &str, detail: &str) -> String {
        let first = self.0.entry(detail.to_owned()).or_insert_with(|| compose_service.to_owned());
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
    /// The index of its first item, whose remedy is that of all.
    pub first: usize,
    /// Each message that is shown: the index of its first item, and the services that have it.
    pub lines: Vec<(usize, Vec<&'a str>)>,
    /// The items that are not shown.
    pub rest: Option<Rest<'a>>,
}

/// The items for which the first of a group stands.
#[derive(Debug)]
pub struct Rest<'a> {
    /// Their number.
    pub count: usize,
    services: Vec<&'a str>,
    is_identical: bool,
}

impl Rest<'_> {
    /// The line that counts them and names their services.
    pub fn line(&self) -> String {
        let place = if self.services.is_empty() { "" } else { ", in " };
        let flag = if self.is_identical { "" } else { " (--verbose shows each)" };
        format!("and {} more like it{flag}{place}{}", self.count, self.services.join(", "))
    }
}

/// Groups `items` in the order in which their causes first appear.
pub fn by_cause<'a>(items: &[Item<'a>], detail: Detail) -> Vec<Group<'a>> {
    let same_cause = |a: usize, b: usize| items[a].cause == items[b].cause;
    let by_remedy =
        classes(0..items.len(), |&a, &b| same_cause(a, b) && items[a].remedy == items[b].remedy);
    // A remedy that only one service has differs from the others by the paths of that service.
    let is_own = |all: &[usize]| all.iter().all(|&at| items[at].service == items[all[0]].service);
    let mut groups = Vec::new();
    for kind in classes(by_remedy, |a, b| {
        detail == Detail::Brief && same_cause(a[0], b[0]) && is_own(a) && is_own(b)
    }) {
        let all = kind.concat();
        if detail.folds(services(items, &all).len(), all.len()) {
            groups.push(folded(items, all[0], &all[1..]));
        } else {
            groups.extend(kind.iter().map(|of_remedy| listed(items, of_remedy)));
        }
    }
    groups
}

fn listed<'a>(items: &[Item<'a>], all: &[usize]) -> Group<'a> {
    let by_message = classes(all.iter().copied(), |&a, &b| items[a].message == items[b].message);
    let lines = by_message.iter().map(|same| (same[0], services(items, same))).collect();
    Group { first: all[0], lines, rest: None }
}

fn folded<'a>(items: &[Item<'a>], first: usize, others: &[usize]) -> Group<'a> {
    let Item { message, remedy, .. } = &items[first];
    let is_identical =
        others.iter().all(|&at| items[at].message == *message && items[at].remedy == *remedy);
    let rest = Rest { count: others.len(), services: services(items, others), is_identical };
    Group { rest: Some(rest), ..listed(items, &[first]) }
}

fn services<'a>(items: &[Item<'a>], all: &[usize]) -> Vec<&'a str> {
    distinct(all.iter().filter_map(|&at| items[at].service).collect())
}

/// The texts without repetitions, in their order.
pub fn distinct(mut texts: Vec<&str>) -> Vec<&str> {
    let mut seen = BTreeSet::new();
    texts.retain(|text| seen.insert(*text));
    texts
}

/// Sorts `all` into classes of those that are alike. Keeps their order; no class is empty.
pub fn classes<T>(
    all: impl IntoIterator<Item = T>,
    is_alike: impl Fn(&T, &T) -> bool,
) -> Vec<Vec<T>> {
    let mut classes: Vec<Vec<T>> = Vec::new();
    for one in all {
        match classes.iter_mut().find(|class| is_alike(&class[0], &one)) {
            Some(class) => class.push(one),
            None => classes.push(vec![one]),
        }
    }
    classes
}

/// Joins the first few names, and counts the others.
pub fn some_names(names: &[&str]) -> String {
    match names.split_at_checked(FEW) {
        Some((shown, rest @ [_, _, ..])) => format!("{} and {} more", shown.join(", "), rest.len()),
        _ => names.join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::{Detail, Item, by_cause};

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
            for (at, names) in &group.lines {
                lines.push(format!("{}: {}", names.join(","), items[*at].message));
            }
            lines.extend(group.rest.map(|rest| rest.line()));
            lines.push(format!("-> {}", items[group.first].remedy));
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
