//! Tests of image drift.

use super::ContainerState::{Exited, Running};
use super::{Registry, World, container, decide};
use crate::decide::plan::Fetch;

#[test]
fn the_image_is_compared_by_id_and_by_registry() {
    assert_eq!(decide(|w| w.only(Running, "old")), "recreate image");
    assert_eq!(decide(|w| w.only(Exited(0), "old")), "recreate image", "drift before absence");
    assert_eq!(decide(|w| w.image().registry = Registry::Newer), "recreate+pull image");
    assert_eq!(decide(|w| w.image().local_id = None), "recreate+pull image");
    assert_eq!(decide(|w| w.image().registry = Registry::Unknown("down".into())), "none unknown");
    assert_eq!(
        decide(|w| {
            w.image().registry = Registry::Newer;
            w.observed.containers.clear();
        }),
        "start missing",
        "a service that is down starts from the local image at once"
    );
    assert_eq!(
        decide(|w| {
            w.image().local_id = None;
            w.observed.containers.clear();
        }),
        "start+pull missing"
    );
    let off = |w: &mut World| w.service().policy.recreate_on.image = false;
    assert_eq!(
        decide(|w| {
            off(w);
            w.only(Running, "old");
        }),
        "none settled"
    );
}

#[test]
fn an_alias_is_the_very_same_image_and_nothing_else_is() {
    let two = |w: &mut World, ids: [&str; 2]| {
        w.service().replicas = 2;
        w.observed.containers = ids.map(|id| container("s", Running, id)).to_vec();
        w.past().replicas = 2;
        w.image().aliases.insert("alias".into());
    };
    assert_eq!(decide(|w| two(w, ["alias", "alias"])), "none settled");
    assert_eq!(decide(|w| two(w, ["alias", "new"])), "none settled");
    assert_eq!(decide(|w| two(w, ["alias", "old"])), "recreate image");
}

#[test]
fn git_says_when_an_image_is_fetched() {
    let day = Fetch::Every(std::time::Duration::from_secs(86400));
    for (fetch, moved, unknown, absent) in [
        (Fetch::Follow, "recreate+pull image", "none unknown", "start+pull missing"),
        (day, "recreate+pull image", "none unknown", "start+pull missing"),
        (Fetch::Missing, "none settled", "none settled", "start+pull missing"),
        (Fetch::Never, "none settled", "none settled", "start missing"),
    ] {
        // Another service may follow the same tag, so that its registry was asked.
        let with = |registry: Registry| {
            decide(|w| {
                w.service().policy.fetch = fetch;
                w.image().registry = registry;
            })
        };
        assert_eq!(with(Registry::Newer), moved, "{fetch:?}");
        assert_eq!(with(Registry::Unknown("no answer".into())), unknown, "{fetch:?}");
        let gone = |w: &mut World| {
            w.service().policy.fetch = fetch;
            w.image().local_id = None;
            w.observed.containers.clear();
        };
        assert_eq!(decide(gone), absent, "{fetch:?}");
    }
}
