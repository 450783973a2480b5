//! Containers that lost a network.

use super::super::{Changes, ContainerState, Heal, Lifetime};
use super::{World, decide};
use ContainerState::{Absent, Exited, Paused, Running, Stopped};

/// Something else about the world.
type Change<'a> = &'a dyn Fn(&mut World);

#[test]
fn a_lost_network_comes_with_a_new_container() {
    let lost = |state: ContainerState| {
        move |w: &mut World| {
            w.only(state, "new");
            w.observed.containers[0].lost_networks = vec!["p_back".into()];
        }
    };
    for (state, expected) in [
        (Running, "recreate dependent"),
        (Exited(1), "recreate dependent"),
        (Stopped(137), "recreate dependent"),
        (Paused, "none held"),
        (Absent, "start missing"),
    ] {
        assert_eq!(decide(lost(state)), expected, "{state:?}");
    }
    let forget = |w: &mut World| w.memory.projects.clear();
    let changes: [(&str, Change<'_>); 4] = [
        ("recreate config", &|w| w.service().definition = "e".into()),
        ("none settled", &|w| w.service().policy.heal = Heal::Nothing),
        ("recreate dependent", &forget),
        ("none observed", &|w| w.service().policy.changes = Changes::Observed),
    ];
    for (expected, change) in changes {
        let both = |w: &mut World| {
            lost(Running)(w);
            change(w);
        };
        assert_eq!(decide(both), expected);
    }
    let done = |w: &mut World| {
        lost(Exited(0))(w);
        w.service().lifetime = Lifetime::OneShot;
    };
    assert_eq!(decide(done), "none completed", "it has done its work");
}
