//! Tells of the successors that no earlier notice has named, and stores the report for the status.

use std::collections::BTreeSet;

use chrono::Local;

use renew_base::problem::Problem;
use renew_core::config::Config;
use renew_core::decide::version::name_and_tag;
use renew_core::events::{self, Event};
use renew_core::state::Quarantine;
use renew_core::state::StateDir;
use renew_core::state::outdated::{LastCheck, TagEntry, TagReport, TagState};

const REASON: &str = "newer_tags";
/// What fits into a notice beside its last sentence.
const LIST_BYTES_MAX: usize = 1000;

/// The notice comes first, so that a kill repeats it rather than losing it.
///
/// # Errors
/// Fails if the report cannot be stored.
pub fn announce_outdated(config: &Config, report: TagReport) -> Result<(), Problem> {
    let state = StateDir::at(&config.state_dir);
    let mut last = LastCheck::of(&state).unwrap_or_default();
    if let Some(message) = message(&state, &take_news(&mut last, &report)) {
        let event = Event::Announcement { reason: REASON, message: &message };
        events::publish(config, report.checked_at, None, event);
    }
    if let Some(TagEntry { image, reason: Some(why), .. }) = report.with(TagState::Unknown).next() {
        let n_unknown = report.with(TagState::Unknown).count();
        log::warn!(
            "the newer tags of {n_unknown} images are unknown, such as those of {image}: {why}"
        );
    }
    last.report = report;
    last.store(&state)
}

/// Returns the entries with a successor that was not told, and notes them as told. What was told of an
/// unknown image stays, or it would be news again after each outage of its registry.
fn take_news<'r>(last: &mut LastCheck, report: &'r TagReport) -> Vec<&'r TagEntry> {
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

/// Says which successors of an entry have failed on this host, so that nobody takes one again unwarned.
fn failures(state: &StateDir, entry: &TagEntry) -> String {
    let Ok(record) = state.record(&entry.service) else { return String::new() };
    let failed =
        record.quarantine.values().filter_map(|all| all.get(&entry.compose_service)).flatten();
    let mut text = String::new();
    for tag in entry.successors() {
        let is_of_tag =
            |it: &&Quarantine| it.with.is_none() && name_and_tag(&it.target.image).1 == tag;
        if let Some(failure) = failed.clone().rfind(is_of_tag) {
            text += &format!(
                " ({tag} failed here on {})",
                failure.since.with_timezone(&Local).date_naive()
            );
        }
    }
    text
}

fn message(state: &StateDir, news: &[&TagEntry]) -> Option<String> {
    let mut items = Vec::new();
    let mut n_bytes = 0;
    for item in news.iter().map(|it| format!("{} {}{}", it.name(), it.step(), failures(state, it)))
    {
        n_bytes += item.len() + "; ".len();
        if n_bytes > LIST_BYTES_MAX {
            items.push(format!("and {} more", news.len() - items.len()));
            break;
        }
        items.push(item);
    }
    (!items.is_empty()).then(|| format!("{}. `renew outdated` lists all", items.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_successor_that_has_failed_here_is_offered_with_the_day_of_its_failure() {
        let last: LastCheck =
            serde_json::from_str(include_str!("../../../../tests/golden/outdated-v1.json"))
                .unwrap();
        let golden = include_str!("../../../../tests/golden/service-record-v1-left.json");
        let mut record: renew_core::state::Record = serde_json::from_str(golden).unwrap();
        let of_shop = record.quarantine.get_mut("shop").unwrap();
        let mut failure = of_shop["web"][0].clone();
        failure.target.image = "postgres:17.5".to_owned();
        let day = failure.since.with_timezone(&Local).date_naive();
        of_shop.insert("db".to_owned(), vec![failure]);
        let dir = tempfile::tempdir().unwrap();
        let state = StateDir::at(&dir.path().join("state"));
        state.prepare().unwrap();
        state.store(&state.lock("shop").unwrap(), &record).unwrap();

        let said = message(&state, &[&last.report.images[0]]).unwrap();
        assert!(said.contains(&format!(" (17.5 failed here on {day}). ")), "{said}");
    }

    #[test]
    fn a_successor_is_news_once_also_across_an_outage() {
        let mut last: LastCheck =
            serde_json::from_str(include_str!("../../../../tests/golden/outdated-v1.json"))
                .unwrap();
        let (first, mut report) = (last.report.images[0].clone(), last.report.clone());
        let unread =
            TagEntry { state: TagState::Unknown, compose_service: String::new(), ..first.clone() };
        let newer = TagEntry { newest: Some("18.2".to_owned()), ..first.clone() };
        let state = StateDir::at(std::path::Path::new("/nonexistent"));
        let announced = "shop/db 17.2 -> 17.5 or 18.2. `renew outdated` lists all";
        for (entry, expected) in [
            (&first, None),
            (&unread, None),
            (&first, None),
            (&newer, Some(announced)),
            (&newer, None),
        ] {
            report.images = vec![entry.clone()];
            assert_eq!(message(&state, &take_news(&mut last, &report)).as_deref(), expected);
        }
        let many = message(&state, &[&first; 100]).unwrap();
        assert!(many.len() < 1100 && many.contains("; and 67 more."), "{many}");
    }
}
