//! Containers that a tool or a person has stopped, and one-shots that somebody else started again.

use super::{World, container, decide};
use crate::decide::plan::ContainerState::{Exited, Rerun, Running, Stopped, Suspended};
use crate::decide::plan::StopTool::{Backup, Sablier};
use crate::decide::plan::{Heal, Lifetime, Orphans, ServiceKey};

#[test]
fn a_suspended_container_is_neither_started_nor_replaced() {
    let changes: [fn(&mut World); 6] = [
        |_| {},
        |w| w.image().local_id = None,
        |w| w.service().definition = "other".into(),
        |w| w.service().env = Some("v2".into()),
        |w| w.service().replicas = 2,
        |w| w.observed.begun = [ServiceKey::new("p", "s")].into(),
    ];
    for (index, change) in changes.into_iter().enumerate() {
        for heal in [Heal::Faults, Heal::All, Heal::Crashed, Heal::Nothing] {
            for tool in [Backup, Sablier] {
                let decided = decide(|w| {
                    w.only(Suspended(tool), "new");
                    w.service().policy.heal = heal;
                    change(w);
                });
                assert_eq!(decided, "none stopped", "change {index}, {heal:?}, {tool}");
            }
        }
    }
}

#[test]
fn a_crashed_replica_beside_a_suspended_one_is_started() {
    let decided = decide(|w| {
        w.only(Suspended(Sablier), "new");
        w.observed.containers.push(container("s", Exited(1), "new"));
    });
    assert_eq!(decided, "start stopped");
}

#[test]
fn an_orphan_stays_until_its_backup_has_ended() {
    for (tool, expected) in [(Backup, "none deferred"), (Sablier, "remove orphan")] {
        let decided = decide(|w| {
            w.only(Running, "new");
            w.desired.orphans = Orphans::Remove;
            w.observed.containers.push(container("old", Suspended(tool), "new"));
        });
        assert_eq!(decided, format!("none settled; {expected}"));
    }
}

#[test]
fn a_one_shot_that_failed_for_somebody_else_runs_again_only_for_a_new_target() {
    for (image, env, expected) in [
        ("new", "v1", "none stopped"),
        ("new", "v2", "none stopped"),
        ("old", "v1", "recreate image"),
    ] {
        let decided = decide(|w| {
            w.only(Rerun(1), image);
            (w.service().lifetime, w.service().env) = (Lifetime::OneShot, Some(env.into()));
        });
        assert_eq!(decided, expected, "{image} {env}");
    }
}

#[test]
fn what_a_person_has_stopped_is_neither_started_nor_replaced() {
    type Case = (fn(&mut World), &'static str);
    let cases: [Case; 6] = [
        (|_| {}, "none stopped"),
        (|w| w.service().definition = "other".into(), "none stopped"),
        (|w| w.observed.begun = [ServiceKey::new("p", "s")].into(), "none stopped"),
        (|w| w.observed.containers.clear(), "none missing"),
        (|w| w.observed.containers[0].id = "crashed".into(), "start stopped"),
        (|w| w.service().replicas = 0, "remove config"),
    ];
    for (index, (change, expected)) in cases.into_iter().enumerate() {
        let decided = decide(|w| {
            w.only(Stopped(143), "new");
            let ids = [w.observed.containers[0].id.clone()].into();
            w.observed.stopped.insert(ServiceKey::new("p", "s"), ids);
            change(w);
        });
        assert_eq!(decided, expected, "case {index}");
    }
}
