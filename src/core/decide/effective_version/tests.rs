//! Crosses all pairs of reasons, and tries the ties.

use chrono::{DateTime, TimeDelta};

use super::ties::TiedChanges;
use super::*;
use crate::decide::needs::Edge;
use crate::decide::plan::{ImageFact, ImagePair, KeptImage, StopTool};

/// The ways in which a reason reaches the decision.
#[derive(Debug, Clone)]
enum Fact {
    Wait(Waiter, Why),
    Kept(KeptUntil),
    Remaining(Step, Reason),
}

/// What the manual says of a reason, the strongest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    GoesBack,
    Stays,
    Blocked,
    KeepsImage,
    Follows,
}

fn key(name: &str) -> ServiceKey {
    ServiceKey::new("shop", name)
}

fn keys(names: &str) -> Keys {
    names.split_whitespace().map(key).collect()
}

fn all_facts() -> Vec<(Fact, Effect)> {
    let text = || "x".to_owned();
    let file = || SharedFile { service: text(), compose_service: text(), path: text() };
    let own = Waiter::ComposeService(key("web"));
    let failures = vec![Why::Quarantine(text()), Why::Companion(text())];
    let of_service = vec![
        Why::Unusable(Unusable::Stack),
        Why::Build,
        Why::Download,
        Why::Rollback,
        Why::Window(text()),
        Why::Pause,
        Why::Job(text()),
        Why::LeaseSlot,
    ];
    let undoing = vec![
        Why::Hold(text()),
        Why::Retry(text()),
        Why::Order(1),
        Why::Restore,
        Why::FailedFile(file()),
    ];
    let of_one = vec![
        Why::Rename(text()),
        Why::SharedFile(file()),
        Why::Down,
        Why::Approval(text()),
        Why::Tool(StopTool::Backup, text()),
        Why::Stop(text()),
        Why::NeededBy(text()),
        Why::Dependency(text()),
    ];
    let of_image = vec![Why::Approval(text()), Why::MissingImage(text()), Why::Dependency(text())];
    let mut all = vec![
        (Fact::Kept(KeptUntil::Aged(DateTime::UNIX_EPOCH)), Effect::KeepsImage),
        (Fact::Kept(KeptUntil::LaterRun), Effect::KeepsImage),
        (Fact::Remaining(Step::Recreate, Reason::Image), Effect::Blocked),
        (Fact::Remaining(Step::Nothing, Reason::Refused), Effect::Blocked),
        (Fact::Remaining(Step::Nothing, Reason::Held), Effect::Blocked),
        (Fact::Remaining(Step::Nothing, Reason::Settled), Effect::Follows),
    ];
    for (waiter, reasons, effect) in [
        (own.clone(), [undoing, failures.clone()].concat(), Effect::GoesBack),
        (Waiter::All, of_service.clone(), Effect::Stays),
        (own.clone(), [of_service, of_one].concat(), Effect::Stays),
        (own, vec![Why::MissingImage(text())], Effect::Blocked),
        (Waiter::ImageOf(key("web")), [failures, of_image].concat(), Effect::KeepsImage),
    ] {
        all.extend(reasons.into_iter().map(|why| (Fact::Wait(waiter.clone(), why), effect)));
    }
    all
}

fn decision_on(facts: &[&Fact], outdated: &str) -> Decision {
    let mut waits = WaitList::default();
    let mut observed = Observed::default();
    let mut remaining = Vec::new();
    for &fact in facts {
        match fact.clone() {
            Fact::Wait(waiter, why) => waits.add(waiter, why),
            Fact::Kept(until) => {
                let kept = [(key("web"), KeptImage { id: "old".to_owned(), until })].into();
                observed
                    .images
                    .insert(format!("{until:?}"), ImageFact { kept, ..ImageFact::default() });
            }
            Fact::Remaining(step, reason) => remaining.push(Action {
                project: "shop".to_owned(),
                compose_service: "web".to_owned(),
                step,
                pull: false,
                reason,
                detail: String::new(),
                gist: Gist::Other,
                image: ImagePair::default(),
                containers: Vec::new(),
            }),
        }
    }
    decide(&Facts {
        waits: &waits,
        observed: &observed,
        remaining: &remaining,
        outdated: &keys(outdated),
    })
}

fn effect_of(effective: &EffectiveVersion) -> Effect {
    match effective {
        EffectiveVersion::GoesBack(_) => Effect::GoesBack,
        EffectiveVersion::Stays(_) => Effect::Stays,
        EffectiveVersion::Blocked(_) => Effect::Blocked,
        EffectiveVersion::KeepsImage(_) => Effect::KeepsImage,
        EffectiveVersion::Follows => Effect::Follows,
    }
}

#[test]
fn no_reason_weakens_another() {
    let web = &key("web");
    for (one, its_effect) in &all_facts() {
        for (other, others_effect) in &all_facts() {
            let pair = [one, other];
            let decision = decision_on(&pair, "web");
            let holds_all = pair.iter().any(|it| matches!(it, Fact::Wait(Waiter::All, _)));
            let has_failed =
                pair.iter().any(|it| matches!(it, Fact::Wait(_, why) if why.is_failure()));
            let is_held =
                pair.iter().any(|it| matches!(it, Fact::Wait(_, Why::Hold(_) | Why::Order(_))));
            let expected = if holds_all && has_failed {
                Effect::GoesBack
            } else {
                *its_effect.min(others_effect)
            };
            assert_eq!(effect_of(decision.of(web)), expected, "{pair:?}");
            assert_eq!(decision.of(web), decision_on(&[other, one], "web").of(web), "{pair:?}");
            assert_eq!(decision.follows_git(&key("db")), !holds_all, "{pair:?}");

            let planned = decision.prevailing_waits().of(web).map(Why::restores);
            let is_from_release = expected <= Effect::Stays;
            assert_eq!(
                planned,
                is_from_release.then_some(expected == Effect::GoesBack),
                "{pair:?}"
            );
            assert!(is_held || has_failed == decision.failures().next().is_some(), "{pair:?}");
            assert_eq!(decision_on(&pair, "").pending, Keys::new(), "{pair:?}");
        }
    }
}

#[test]
fn a_change_that_is_left_undone_is_pending_beside_any_reason() {
    for (fact, _) in &all_facts() {
        let deferred =
            decision_on(&[fact, &Fact::Remaining(Step::Nothing, Reason::Deferred)], "web");
        assert!(deferred.defers() && deferred.pending == keys("web"), "{fact:?}");
        let vetoed = decision_on(&[fact, &Fact::Remaining(Step::Recreate, Reason::Config)], "web");
        assert_eq!(vetoed.on_release, keys("web"), "{fact:?}");
    }
    let window = Fact::Wait(Waiter::All, Why::Window(String::new()));
    let idle = decision_on(&[&window, &Fact::Remaining(Step::Nothing, Reason::Settled)], "web");
    assert!(!idle.defers() && idle.pending.is_empty());
    let frozen = Fact::Remaining(Step::Nothing, Reason::Held);
    assert!(decision_on(&[&frozen], "web").defers() && !decision_on(&[&frozen], "").defers());
}

#[test]
fn a_commit_holds_its_tied_changes_and_a_tag_only_images() {
    let day = |number| DateTime::UNIX_EPOCH + TimeDelta::days(number);
    // `web` gets a new value, `worker` one and a moved tag, and `blog` has no tie to `db`.
    for (in_git, db_changed, web_rotated, whole, images) in [
        ("db", 1, 1, "db web worker", ""),
        ("db", 1, 2, "db worker", ""),
        ("db", 2, 2, "db web worker", ""),
        ("", 1, 1, "db", "worker"),
    ] {
        let mut changes = TiedChanges {
            new_images: keys("db worker blog"),
            moved_tags: &keys("db worker") - &keys(in_git),
            beside_images: &keys("web worker blog") | &keys(in_git),
            rotations: [(key("web"), day(web_rotated))].into(),
            ..TiedChanges::default()
        };
        for (name, needs, changed) in [
            ("db", "", db_changed),
            ("web", "db", web_rotated),
            ("worker", "db", 1),
            ("blog", "", 9),
        ] {
            changes.change.all.insert(key(name));
            changes.change.ties.add(&key(name), Edge::DependsOn, keys(needs));
            changes.changed_at.insert(key(name), day(changed));
        }
        let mut expected = Vec::from_iter(keys(whole).into_iter().map(Waiter::ComposeService));
        expected.extend(keys(images).into_iter().map(Waiter::ImageOf));
        assert_eq!(
            changes.waiters(&keys("db"), &keys(in_git)),
            expected,
            "{db_changed} {web_rotated}"
        );
    }
}

#[test]
fn no_change_goes_ahead_without_the_new_compose_service_that_it_needs() {
    // The tag of `app` waits, and git lets it depend on `new`.
    for (beside_images, same_image, whole, images) in
        [("app new", "", "", "app"), ("app new", "app", "app new", ""), ("new", "", "app new", "")]
    {
        let mut changes = TiedChanges {
            new_images: keys("app new"),
            moved_tags: keys("app"),
            added: keys("new"),
            beside_images: keys(beside_images),
            ..TiedChanges::default()
        };
        changes.change.all = keys("app new");
        changes.change.ties.add(&key("app"), Edge::DependsOn, keys("new"));
        changes.change.ties.add(&key("new"), Edge::Shares, keys(same_image));
        let mut expected = Vec::from_iter(keys(whole).into_iter().map(Waiter::ComposeService));
        expected.extend(keys(images).into_iter().map(Waiter::ImageOf));
        let waiters = changes.waiters(&keys("app"), &keys(""));
        assert_eq!(waiters, expected, "{beside_images}, {same_image}");
    }
}
