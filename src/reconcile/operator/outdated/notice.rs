//! Tells of the successors that no earlier notice has named, and stores the report for the status.

use std::collections::BTreeSet;

use renew_base::problem::Problem;
use renew_core::config::Config;
use renew_core::events::{self, Event};
use renew_core::state::StateDir;
use renew_core::state::outdated::{LastCheck, Occasion, TagEntry, TagReport, TagState};

const REASON: &str = "newer_tags";
/// What fits into a notice beside its last sentence.
const LIST_BYTES_MAX: usize = 1000;

/// The notice comes first, so that a kill repeats it rather than losing it.
///
/// # Errors
/// Fails if the report cannot be stored.
pub fn announce_outdated(
    config: &Config,
    report: TagReport,
    occasion: Occasion,
) -> Result<(), Problem> {
    let state = StateDir::at(&config.state_dir);
    let mut last = LastCheck::of(&state).unwrap_or_default();
    let n_unknown = report.with(TagState::Unknown).count();
    if let Some(message) = message(&take_news(&mut last, &report), n_unknown) {
        let event = Event::Announcement { reason: REASON, message: &message };
        events::publish(config, report.checked_at, None, event);
    }
    if let Some(TagEntry { image, reason: Some(why), .. }) = report.with(TagState::Unknown).next() {
        log::warn!(
            "the newer tags of {n_unknown} images are unknown, such as those of {image}: {why}"
        );
    }
    last.replace(report, occasion);
    last.store(&state)
}

/// Returns the entries with a successor that was not told, and notes them as told. What was told of an
/// unknown image stays, or it would be news again after each outage of its registry.
fn take_news<'r>(last: &mut LastCheck, report: &'r TagReport) -> Vec<&'r TagEntry> {
    follow_moves(last, report);
    for (service, announced) in &mut last.announced {
        announced.retain(|name, _| {
            let mut own = report.images.iter().filter(|it| it.service == *service);
            own.any(|it| {
                it.state != TagState::Current && [name.as_str(), ""].contains(&&*it.compose_service)
            })
        });
    }
    last.announced.retain(|_, announced| !announced.is_empty());
    let mut news = Vec::new();
    for entry in report.with(TagState::Outdated) {
        let of_service = last.announced.entry(entry.service.clone()).or_default();
        let announced: &mut BTreeSet<String> =
            of_service.entry(entry.compose_service.clone()).or_default();
        let n_announced = announced.len();
        announced.extend(entry.successors().into_iter().map(str::to_owned));
        news.extend((announced.len() > n_announced).then_some(entry));
    }
    news
}

/// Passes what was told of a service that is gone on to the one that has its images now, as when a stack
/// has moved to another folder.
fn follow_moves(last: &mut LastCheck, report: &TagReport) {
    let services = BTreeSet::from_iter(report.images.iter().map(|it| &it.service));
    for old in last.report.images.iter().filter(|it| !services.contains(&it.service)) {
        let told = last.announced.get(&old.service).and_then(|it| it.get(&old.compose_service));
        let told = told.cloned().unwrap_or_default();
        for heir in report.images.iter().filter(|it| it.image == old.image) {
            let of_service = last.announced.entry(heir.service.clone()).or_default();
            of_service.entry(heir.compose_service.clone()).or_default().extend(told.clone());
        }
    }
}

fn message(news: &[&TagEntry], n_unknown: usize) -> Option<String> {
    let mut items = Vec::new();
    let mut n_bytes = 0;
    for item in news.iter().map(|it| format!("{} {}", it.name(), it.step())) {
        n_bytes += item.len() + "; ".len();
        if n_bytes > LIST_BYTES_MAX {
            items.push(format!("and {} more", news.len() - items.len()));
            break;
        }
        items.push(item);
    }
    let unknown = match n_unknown {
        0 => String::new(),
        1 => ". 1 image is unknown".to_owned(),
        _ => format!(". {n_unknown} images are unknown"),
    };
    (!items.is_empty())
        .then(|| format!("{}{unknown}. `renew outdated` lists all", items.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_successor_is_news_once_also_across_an_outage_and_a_move() {
        let mut last: LastCheck =
            serde_json::from_str(include_str!("../../../../tests/golden/outdated-v1.json"))
                .unwrap();
        let (first, mut report) = (last.report.images[0].clone(), last.report.clone());
        let unread =
            TagEntry { state: TagState::Unknown, compose_service: String::new(), ..first.clone() };
        let newer = TagEntry { newest: Some("18.2".to_owned()), ..first.clone() };
        let moved = TagEntry { service: "store".to_owned(), ..newer.clone() };
        let announced = "shop/db 17.2 -> 17.5 or 18.2. `renew outdated` lists all";
        for (entry, expected) in [
            (&first, None),
            (&unread, None),
            (&first, None),
            (&newer, Some(announced)),
            (&newer, None),
            (&moved, None),
        ] {
            report.images = vec![entry.clone()];
            assert_eq!(message(&take_news(&mut last, &report), 0).as_deref(), expected);
            last.replace(report.clone(), Occasion::Schedule);
        }
        let many = message(&[&first; 100], 2).unwrap();
        assert!(
            many.len() < 1100 && many.contains("; and 67 more. 2 images are unknown."),
            "{many}"
        );
    }
}
