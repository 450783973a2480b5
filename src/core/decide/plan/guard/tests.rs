//! Table tests of the data guard: one world a line.

use std::collections::BTreeSet;

use super::super::tests::{World, container, decide, world};
use super::super::{
    ContainerState, Definition, DesiredService, ImageFact, Mount, MountSource, Orphans, Registry,
    ServiceKey, keeps_back, plan, refusals, wanted,
};

use crate::decide::plan::Resource;
use ContainerState::{Absent, Exited, Paused, Running};

fn volume(name: &str) -> MountSource {
    MountSource::Volume(name.into())
}

fn nameless() -> MountSource {
    MountSource::Anonymous("0123456789abcdef".repeat(4))
}

/// The container has this at `/data`.
fn has(world: &mut World, source: MountSource) {
    let mount = Mount { target: "/data".into(), source };
    world.observed.containers[0].mounts.push(mount);
}

fn declares(world: &mut World, source: MountSource) {
    world.service().mounts.declared.insert("/data".into(), source);
}

/// Plans a changed definition, given the old and the new source of `/data`.
fn from_to(from: MountSource, to: Option<MountSource>) -> String {
    decide(|w| {
        w.service().definition = "e".into();
        has(w, from);
        if let Some(to) = to {
            declares(w, to);
        }
    })
}

#[test]
fn what_only_the_host_has_dropped_stays_until_that_is_accepted() {
    let fingerprint = "removal p/s: dropped by the host";
    for (dropped, accepted, expected) in [
        ("other", "", "remove config"),
        ("s", "", "none refused"),
        ("s", fingerprint, "remove config"),
    ] {
        let decided = decide(|w| {
            w.service().replicas = 0;
            w.desired.dropped_by_host.insert(ServiceKey::new("p", dropped), String::new());
            w.memory.accepted.insert(accepted.to_owned());
        });
        assert_eq!(decided, expected, "{dropped} {accepted}");
    }
}

#[test]
fn data_stays_where_it_is() {
    let bind = |path: &str| MountSource::Bind(path.into());
    for (from, to, expected) in [
        (volume("a"), Some(volume("a")), "recreate config"),
        (volume("a"), Some(volume("b")), "none refused"),
        (volume("a"), Some(bind("/a")), "none refused"),
        (volume("a"), Some(MountSource::Other("tmpfs".into())), "none refused"),
        (volume("a"), Some(MountSource::Anonymous(String::new())), "none refused"),
        (volume("a"), None, "none refused"),
        (bind("/a"), Some(bind("/a")), "recreate config"),
        (bind("/a"), Some(bind("/b")), "none refused"),
        (bind("/a"), None, "none refused"),
        (nameless(), Some(MountSource::Anonymous(String::new())), "recreate config"),
        (nameless(), Some(volume("a")), "none refused"),
        (nameless(), None, "recreate config"),
    ] {
        assert_eq!(from_to(from.clone(), to.clone()), expected, "{from:?} to {to:?}");
    }
}

#[test]
fn a_volume_of_the_image_stays_while_the_image_has_it() {
    for (path, expected) in [("/data", "recreate config"), ("/other", "none refused")] {
        let found = decide(|w| {
            w.service().definition = "e".into();
            w.image().volumes = Some(BTreeSet::from([path.to_owned()]));
            has(w, nameless());
        });
        assert_eq!(found, expected, "{path}");
    }
}

#[test]
fn an_image_may_not_move_its_volume_away_from_the_mount() {
    let paths = |text: &str| text.split_whitespace().map(str::to_owned).collect::<BTreeSet<_>>();
    for (old, new, registry, expected) in [
        ("/data", "/other", Registry::Same, "none refused"),
        ("/data", "/", Registry::Same, "none refused"),
        ("/data", "/data/18", Registry::Same, "none refused"),
        ("/data", "/other", Registry::Newer, "recreate+pull image"),
        ("/data", "/data /other", Registry::Same, "recreate image"),
        ("/data", "/mounted", Registry::Same, "recreate image"),
        ("/data /logs", "/logs", Registry::Same, "recreate image"),
        ("/data", "", Registry::Same, "recreate image"),
        ("", "/other", Registry::Same, "recreate image"),
    ] {
        let found = decide(|w| {
            w.only(Running, "old");
            has(w, volume("a"));
            declares(w, volume("a"));
            w.service().mounts.declared.insert("/mounted".into(), volume("b"));
            w.image().replaced_volumes.insert(ServiceKey::new("p", "s"), paths(old));
            w.image().volumes = Some(paths(new));
            w.image().registry = registry;
        });
        assert_eq!(found, expected, "{old} to {new}");
    }
}

#[test]
fn only_recreating_a_container_that_ran_loses_data() {
    let moves = |w: &mut World| {
        has(w, volume("a"));
        declares(w, volume("b"));
    };
    for (state, image, expected) in [
        (Running, "new", "none settled"),
        (Exited(1), "new", "start stopped"),
        (Running, "old", "none refused"),
        (Exited(1), "old", "start stopped"),
        (Paused, "old", "none held"),
        (Absent, "old", "start missing"),
    ] {
        let found = decide(|w| {
            w.only(state, image);
            moves(w);
        });
        assert_eq!(found, expected, "{state:?} {image}");
    }
}

#[test]
fn a_stopped_container_is_started_unchanged_after_a_refusal() {
    let mut world = world();
    world.only(Exited(1), "old");
    has(&mut world, volume("a"));
    let actions = plan(&world.desired, &world.memory, &world.observed);
    assert_eq!(actions[0].containers, ["c-s"], "the very container, and nothing of the target");
    assert!(!actions[0].pull);
    let words = "exited with code 1; refused: mount_moved: /data is volume a and would be nothing";
    assert!(actions[0].detail.starts_with(words), "{}", actions[0].detail);
    assert!(keeps_back(&actions, &world.desired, &world.memory, &world.observed));
    world.memory.accepted = refusals(&world.desired, &world.memory, &world.observed)
        .into_iter()
        .map(|refusal| refusal.fingerprint)
        .collect();
    let actions = plan(&world.desired, &world.memory, &world.observed);
    assert_eq!(actions[0].step.name(), "recreate");
    assert!(!keeps_back(&actions, &world.desired, &world.memory, &world.observed));
}

#[test]
fn a_borrowed_volume_is_guarded_by_its_lender() {
    let borrows = |w: &mut World| {
        w.service().definition = "e".into();
        w.service().mounts.borrowed_from.insert("db".into());
        has(w, volume("a"));
    };
    assert_eq!(decide(borrows), "recreate config", "nobody knows what it lends");
    let lender = |w: &mut World| {
        w.desired.known_services.get_mut("p").unwrap().insert("db".into());
        w.observed.containers.push(container("db", Running, "new"));
    };
    let found = decide(|w| {
        borrows(w);
        lender(w);
    });
    assert_eq!(found, "none refused", "it lends nothing there");
    let found = decide(|w| {
        borrows(w);
        lender(w);
        let mount = w.observed.containers[0].mounts[0].clone();
        w.observed.containers[1].mounts.push(mount);
    });
    assert_eq!(found, "recreate config");
}

#[test]
fn a_refusal_names_the_path_and_the_resolution() {
    let mut world = world();
    world.service().definition = "e".into();
    has(&mut world, volume("p_a"));
    declares(&mut world, volume("p_b"));
    let actions = plan(&world.desired, &world.memory, &world.observed);
    assert_eq!(
        actions[0].detail,
        "mount_moved: /data is volume p_a and would be volume p_b; wanted: recreate (config); \
         if the data is needed, move it by hand during a `renew pause`, \
         then `renew accept app`"
    );
}

/// Accepts whatever is refused in a world, changes the world, and decides.
fn accepted(first: impl FnOnce(&mut World), then: impl FnOnce(&mut World)) -> String {
    decide(|world| {
        first(world);
        let found = refusals(&world.desired, &world.memory, &world.observed);
        let actions = wanted(&world.desired, &world.memory, &world.observed);
        let refused = |refusal: &super::Refusal| actions.iter().any(|a| refusal.is_caused_by(a));
        world.memory.accepted =
            found.into_iter().filter(refused).map(|refusal| refusal.fingerprint).collect();
        then(world);
    })
}

#[test]
fn only_the_accepted_danger_is_applied() {
    let moves = |w: &mut World| {
        w.service().definition = "e".into();
        has(w, volume("a"));
        declares(w, volume("b"));
    };
    assert_eq!(accepted(moves, |_| {}), "recreate config");
    assert_eq!(accepted(moves, |w| declares(w, volume("c"))), "none refused", "another volume");
    let one_more = |w: &mut World| {
        let mount = Mount { target: "/more".into(), source: volume("m") };
        w.observed.containers[0].mounts.push(mount);
    };
    assert_eq!(accepted(moves, one_more), "none refused", "one more");
    let elsewhere = |w: &mut World| w.observed.containers[0].working_dir = Some("/tmp/p".into());
    assert_eq!(accepted(moves, elsewhere), "none refused", "another danger");
}

#[test]
fn a_project_of_another_directory_is_left_alone() {
    let foreign =
        |w: &mut World| w.observed.containers[0].working_dir = Some("/opt/other/p".into());
    assert_eq!(decide(foreign), "none settled", "nothing to do");
    let drifts = |w: &mut World| {
        w.only(Running, "old");
        foreign(w);
    };
    assert_eq!(decide(drifts), "none refused");
    assert_eq!(accepted(drifts, |_| {}), "recreate image");
    let stopped = |w: &mut World| {
        w.only(Exited(1), "new");
        foreign(w);
    };
    assert_eq!(decide(stopped), "start stopped", "starting what is there harms nobody");
    let missing = |w: &mut World| {
        w.desired.orphans = Orphans::Remove;
        w.observed.containers = vec![container("theirs", Running, "x")];
        foreign(w);
    };
    assert_eq!(decide(missing), "none refused; none refused", "it is no orphan of ours");
    assert_eq!(accepted(missing, |_| {}), "start missing; remove orphan");
    let in_part = |w: &mut World| {
        drifts(w);
        with_another(w, Running);
    };
    assert_eq!(decide(in_part), "recreate image; none settled", "it is ours in part");
    let by_hand = |w: &mut World| {
        foreign(w);
        w.observed.containers[0].definition = Definition::Foreign;
    };
    assert_eq!(decide(by_hand), "recreate config", "what was done by hand is put right");
    let unlabelled = |w: &mut World| {
        w.only(Running, "old");
        w.observed.containers[0].working_dir = None;
    };
    assert_eq!(decide(unlabelled), "recreate image");
}

fn network_moves(w: &mut World) {
    let topology = &mut w.desired.stacks[0].topology;
    topology.insert(Resource::Network("default".into()), "other".into());
}

#[test]
fn a_moved_topology_is_not_applied_in_part() {
    assert_eq!(decide(network_moves), "none settled", "nothing else to do");
    let drifts = |w: &mut World| {
        network_moves(w);
        w.only(Running, "old");
    };
    assert_eq!(decide(drifts), "none refused");
    assert_eq!(
        decide(|w| {
            network_moves(w);
            w.only(Exited(1), "new");
        }),
        "start stopped",
        "starting what is there needs no compose"
    );
    assert_eq!(
        decide(|w| {
            let topology = &mut w.desired.stacks[0].topology;
            topology.insert(Resource::Volume("extra".into()), "v".into());
            w.only(Running, "old");
        }),
        "recreate image",
        "a new volume disturbs nobody"
    );
    assert_eq!(accepted(drifts, |_| {}), "recreate image");
    let again = |w: &mut World| {
        let topology = &mut w.desired.stacks[0].topology;
        topology.insert(Resource::Network("default".into()), "a third".into());
    };
    assert_eq!(accepted(drifts, again), "none refused");
}

/// A second service `t` beside `s`, on the same network.
fn with_another(w: &mut World, state: ContainerState) {
    let service = DesiredService { image: "j".into(), ..w.service().clone() };
    w.desired.stacks[0].services.insert("t".into(), service);
    let past = w.past().clone();
    w.memory.projects.get_mut("p").unwrap().services.insert("t".into(), past);
    w.desired.known_services.get_mut("p").unwrap().insert("t".into());
    let local_id = Some("new".to_owned());
    w.observed.images.insert("j".into(), ImageFact { local_id, ..ImageFact::default() });
    w.observed.containers.push(container("t", state, "new"));
}

#[test]
fn an_accepted_network_takes_everything_on_it_along_or_nothing() {
    let drifts = |state: ContainerState| {
        move |w: &mut World| {
            with_another(w, state);
            network_moves(w);
            w.observed.containers[0].image_id = "old".into();
        }
    };
    assert_eq!(decide(drifts(Running)), "none refused; none settled");
    assert_eq!(accepted(drifts(Running), |_| {}), "recreate image; recreate config");
    assert_eq!(accepted(drifts(Exited(3)), |_| {}), "recreate image; recreate config");
    assert_eq!(accepted(drifts(Paused), |_| {}), "none refused; none held");
    let apart = |w: &mut World| {
        let other = w.desired.stacks[0].services.get_mut("t").unwrap();
        other.networks.clear();
    };
    assert_eq!(accepted(drifts(Running), apart), "recreate image; none settled");
    let unsafe_besides = |w: &mut World| {
        w.desired.stacks[0].services.get_mut("t").unwrap().definition = "e".into();
        w.observed.containers[1].mounts =
            vec![Mount { target: "/data".into(), source: volume("a") }];
    };
    assert_eq!(accepted(drifts(Running), unsafe_besides), "none refused; none refused");
}

#[test]
fn a_container_from_other_settings_is_not_replaced_until_accepted() {
    let unlike = |w: &mut World| w.past().unlike = "from mine.yaml".into();
    let accept = |w: &mut World| {
        let found = refusals(&w.desired, &w.memory, &w.observed).into_iter();
        w.memory.accepted = found.map(|refusal| refusal.fingerprint).collect();
    };
    type Change = fn(&mut World);
    let cases: [(Change, &str, &str); 6] = [
        (|_| (), "none settled", "recreate config"),
        (|w| w.past().first_seen = Some(String::new()), "none adopted", "recreate config"),
        (|w| w.service().definition = "e".into(), "none refused", "recreate config"),
        (|w| w.only(Running, "old"), "none refused", "recreate image"),
        (|w| w.only(Exited(1), "new"), "start stopped", "start stopped"),
        (|w| w.observed.containers.clear(), "start missing", "start missing"),
    ];
    for (index, (change, refused, accepted)) in cases.into_iter().enumerate() {
        let found = decide(|w| {
            unlike(w);
            change(w);
        });
        assert_eq!(found, refused, "{index}");
        let found = decide(|w| {
            unlike(w);
            change(w);
            accept(w);
        });
        assert_eq!(found, accepted, "{index}, accepted");
    }
}

#[test]
fn a_refusal_says_how_the_container_was_created() {
    let detail = |change: fn(&mut World)| {
        let mut world = world();
        world.past().unlike = "from mine.yaml".into();
        change(&mut world);
        plan(&world.desired, &world.memory, &world.observed)[0].detail.clone()
    };
    assert_eq!(detail(|_| ()), "made from mine.yaml: not as git declares");
    let gone = "no container; it was made from mine.yaml, and is made as git declares now";
    assert_eq!(detail(|w| w.observed.containers.clear()), gone);
    let refused = detail(|w| w.service().definition = "e".into());
    let words = "made_otherwise: made from mine.yaml, which a new container would not be; wanted: ";
    assert!(refused.starts_with(words), "{refused}");
}
