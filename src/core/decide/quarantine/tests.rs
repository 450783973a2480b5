//! Table tests of the changes that lift a quarantine.

use std::collections::BTreeMap;

use chrono::{DateTime, TimeDelta, Utc};

use super::{
    AllFailed, Difference, Failures, QuarantinedTarget, Released, Rollback, ServiceTarget, waits,
};
use crate::decide::effective_version::{Waiter, Why};
use crate::decide::plan::{
    Desired, DesiredService, DesiredStack, EnvRestart, ImageFact, Lifetime, Mounts, Policy,
    Registry, ServiceKey,
};

struct World {
    desired: Desired,
    images: BTreeMap<String, ImageFact>,
    failed: AllFailed,
}

fn key(name: &str) -> ServiceKey {
    ServiceKey::new("p", name)
}

fn service(definition: &str) -> DesiredService {
    DesiredService {
        image: "web:1".to_owned(),
        build: false,
        replicas: 1,
        definition: definition.to_owned(),
        files: [("conf".to_owned(), "o1".to_owned())].into(),
        env: Some("e1".to_owned()),
        mounts: Mounts::default(),
        networks: std::collections::BTreeSet::new(),
        lifetime: Lifetime::Lasting,
        policy: Policy::default(),
        container_name: None,
        ties: Vec::new(),
    }
}

fn failed(definition: &str) -> QuarantinedTarget {
    let target = ServiceTarget {
        definition: definition.to_owned(),
        files: [("conf".to_owned(), "o1".to_owned())].into(),
        env: Some("e1".to_owned()),
        image: "web:1".to_owned(),
        image_id: Some("i1".to_owned()),
        digests: ["web@d1".to_owned()].into(),
        absent: false,
    };
    QuarantinedTarget { target, with: None, until: None, description: "exited".to_owned() }
}

/// `web` is declared as it failed; `db` was good and went back with it.
fn world() -> World {
    let services = [("web", service("d1")), ("db", service("d2"))];
    let services = services.map(|(name, service)| (name.to_owned(), service));
    let stack = DesiredStack {
        project: "p".to_owned(),
        services: services.into(),
        ..DesiredStack::default()
    };
    let image = ImageFact {
        local_id: Some("i1".to_owned()),
        digests: ["web@d1".to_owned()].into(),
        registry: Registry::Same,
        announced_digest: Some("web@d1".to_owned()),
        ..ImageFact::default()
    };
    let with = QuarantinedTarget { with: Some(key("web")), ..failed("d2") };
    World {
        desired: Desired { stacks: vec![stack], ..Desired::default() },
        images: [("web:1".to_owned(), image)].into(),
        failed: [(key("web"), vec![failed("d1")]), (key("db"), vec![with])].into(),
    }
}

impl World {
    fn web(&mut self) -> &mut DesiredService {
        self.desired.stacks[0].services.get_mut("web").expect("web")
    }

    fn image(&mut self) -> &mut ImageFact {
        self.images.get_mut("web:1").expect("an image")
    }
}

fn now() -> DateTime<Utc> {
    DateTime::UNIX_EPOCH
}

#[test]
fn only_another_target_lifts_a_quarantine() {
    type Change = fn(&mut World);
    let table: &[(&str, Change, &str)] = &[
        ("nothing", |_| {}, "db web"),
        ("the definition", |w| w.web().definition = "d9".into(), ""),
        ("a mounted file", |w| drop(w.web().files.insert("conf".into(), "o2".into())), ""),
        ("the env file", |w| w.web().env = Some("e2".into()), ""),
        (
            "the env file, which counts only through the definition",
            |w| (w.web().env, w.web().policy.env_restart) = (None, EnvRestart::Changed),
            "db web",
        ),
        ("the number", |w| w.web().replicas = 3, "db web"),
        ("another image here", |w| w.image().local_id = Some("i2".into()), "db"),
        (
            "another image there",
            |w| {
                w.image().registry = Registry::Newer;
                w.image().announced_digest = Some("web@d2".into());
            },
            "",
        ),
        (
            "the old tag here, the bad one there",
            |w| {
                w.image().local_id = Some("i0".into());
                w.image().registry = Registry::Newer;
            },
            "db web",
        ),
        ("the bad image was removed", |w| w.image().local_id = None, "db web"),
        (
            "and nobody answers",
            |w| {
                w.image().local_id = None;
                w.image().announced_digest = None;
            },
            "db web",
        ),
        (
            "and another is there now",
            |w| {
                w.image().local_id = None;
                w.image().announced_digest = Some("web@d2".into());
            },
            "",
        ),
        ("web is gone", |w| drop(w.desired.stacks[0].services.remove("web")), ""),
        (
            "db changed",
            |w| w.desired.stacks[0].services.get_mut("db").unwrap().definition = "x".into(),
            "web",
        ),
    ];
    for (what, change, expected) in table {
        let mut world = world();
        change(&mut world);
        // Both have the same image here: another one frees `web`, and then nothing keeps `db`.
        let found = waits(&world.failed, &world.desired, Some(&world.images), now());
        let names: Vec<&str> = found.keys().map(|key| key.service.as_str()).collect();
        let expected = if *expected == "db" { "" } else { *expected };
        assert_eq!(names.join(" "), expected, "{what}");
        // Without images more may wait, never less.
        let maybe = waits(&world.failed, &world.desired, None, now());
        assert!(found.keys().all(|key| maybe.contains_key(key)), "{what}");
    }
}

#[test]
fn another_tag_is_tried_unless_it_is_known_to_name_the_failed_image() {
    let on_its_registry =
        ImageFact { announced_digest: Some("web@d1".to_owned()), ..ImageFact::default() };
    let here = ImageFact { local_id: Some("i1".to_owned()), ..ImageFact::default() };
    // The image of the new tag, the id of the failed one, and whether `web` waits.
    for (image, failed_id, expected) in [
        (ImageFact::default(), Some("i1"), false),
        (on_its_registry, Some("i1"), true),
        (here.clone(), Some("i1"), true),
        (here, None, false),
    ] {
        let mut world = world();
        world.web().image = "web:2".to_owned();
        world.images.insert("web:2".to_owned(), image.clone());
        world.failed.get_mut(&key("web")).unwrap()[0].target.image_id = failed_id.map(Into::into);
        let found = waits(&world.failed, &world.desired, Some(&world.images), now());
        assert_eq!(found.contains_key(&key("web")), expected, "{image:?} after {failed_id:?}");
    }
}

#[test]
fn a_passing_cause_waits_for_its_time_only() {
    let mut world = world();
    let until = now() + TimeDelta::minutes(2);
    world.failed.get_mut(&key("web")).unwrap()[0].until = Some(until);
    let at = |minutes: i64| {
        let now = now() + TimeDelta::minutes(minutes);
        waits(&world.failed, &world.desired, Some(&world.images), now)
    };
    assert!(matches!(at(1)[&key("web")], Why::Retry(_)));
    assert!(matches!(at(1)[&key("db")], Why::Companion(_)), "it goes with web");
    assert!(at(2).is_empty());
}

#[test]
fn any_failed_target_holds_a_service_and_a_removal_can_be_held() {
    let mut world = world();
    world.failed.get_mut(&key("web")).unwrap().push(failed("d7"));
    assert_eq!(waits(&world.failed, &world.desired, None, now()).len(), 2);
    let gone = QuarantinedTarget {
        target: ServiceTarget { absent: true, ..ServiceTarget::default() },
        with: Some(key("web")),
        ..failed("")
    };
    world.failed.insert(key("old"), vec![gone]);
    let found = waits(&world.failed, &world.desired, None, now());
    assert!(found.contains_key(&key("old")), "it was taken away together with the bad web");
    world.desired.stacks[0].services.insert("old".to_owned(), service("d1"));
    assert!(!waits(&world.failed, &world.desired, None, now()).contains_key(&key("old")));
}

#[test]
fn other_changes_go_on_beside_a_failed_tag() {
    use Difference::{Nothing, Other, Values};
    use Rollback::{Done, Open, Restoring};
    let whole = || Some(Waiter::ComposeService(key("web")));
    let image = || Some(Waiter::ImageOf(key("web")));
    // The release has the definition d0 and the image i0. The tag has i1.
    for (difference, failures, rollback, expected) in [
        (Nothing, "d0+i1", Done, whole()),
        (Values, "d0+i1", Done, image()),
        (Values, "d0+i1", Open, image()),
        (Values, "d0+i1", Restoring, whole()),
        (Values, "d0+i1 d1+i0", Done, whole()),
        (Values, "d0+i9", Done, None),
        (Values, "d9+i1 d9+i0", Done, None),
        (Other, "d0+i1", Done, None),
        (Other, "d0+i1 d1+i1", Open, whole()),
        (Other, "d0+i1 d1+i1", Done, image()),
        (Other, "d0+i1 d1+i1 d1+i0", Done, whole()),
    ] {
        let failure = |text: &str| {
            let mut failure = failed(&text[..2]);
            failure.target.image_id = Some(text[3..].to_owned());
            failure
        };
        let mut world = world();
        world.web().definition = if difference == Nothing { "d0" } else { "d1" }.to_owned();
        let version = failure("d0+i0").target;
        let facts = Failures {
            failed: &[(key("web"), failures.split(' ').map(failure).collect())].into(),
            desired: &world.desired,
            images: Some(&world.images),
            released: &[(key("web"), Released { version, difference, rollback })].into(),
            now: DateTime::UNIX_EPOCH,
        };
        let found = facts.quarantined().remove(&key("web")).map(|(waiter, _)| waiter);
        assert_eq!(found, expected, "{difference:?} {failures} {rollback:?}");
    }
}
