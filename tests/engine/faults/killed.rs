//! SIGKILL in the middle of a change: renew alone, or together with everything it started.

use serde_json::json;

use crate::change::asking::{configure, events, running, web};
use crate::chaos::{Call, Ended, Point, Route, Source, Victim, World};
use crate::support::{Sandbox, wait_for};
use crate::{SLOW, slow_running};

/// One sync must be enough to reach the new version, with nothing left of the interrupted one.
fn assert_resumed(sandbox: &Sandbox, db: &[String]) {
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&["db", "web"]);
    assert!(sandbox.version("web").starts_with("web:2 "));
    assert_eq!(sandbox.ids()["db"], db, "db has no part in this");
    sandbox.settled();
}

#[test]
fn a_sync_killed_with_its_children_is_resumed() {
    let Some(sandbox) = slow_running() else { return };
    let db = sandbox.ids()["db"].clone();
    sandbox.commit(&[("compose.yaml", &SLOW.replace("web:1", "web:2"))], "web 2");
    sandbox.forget_started();
    let sync = sandbox.start_renew(["sync"]);
    sandbox.wait_for_recreate("web");
    let groups: Vec<i32> = sandbox.started().iter().map(|one| one.pid).collect();
    sync.kill_with(&groups);
    assert_resumed(&sandbox, &db);
}

#[test]
fn a_sync_killed_alone_is_resumed() {
    let Some(sandbox) = slow_running() else { return };
    let db = sandbox.ids()["db"].clone();
    sandbox.commit(&[("compose.yaml", &SLOW.replace("web:1", "web:2"))], "web 2");
    let sync = sandbox.start_renew(["sync"]);
    sandbox.wait_for_recreate("web");
    sync.kill_alone();
    assert_resumed(&sandbox, &db);
}

#[test]
fn a_sync_killed_as_compose_begins_is_resumed() {
    let Some(sandbox) = slow_running() else { return };
    let db = sandbox.ids()["db"].clone();
    sandbox.commit(&[("compose.yaml", &SLOW.replace("web:1", "web:2"))], "web 2");
    sandbox.kill_before_up(["sync"]);
    assert_resumed(&sandbox, &db);
}

/// After the kill, an operator edits the compose file, runs `compose up`, and reverts the edit.
#[test]
fn a_container_created_by_hand_after_a_kill_is_not_taken_for_the_change() {
    let Some(sandbox) = slow_running() else { return };
    let db = sandbox.ids()["db"].clone();
    let next = SLOW.replace("web:1", "web:2");
    sandbox.commit(&[("compose.yaml", &next)], "web 2");
    sandbox.kill_before_up(["sync"]);
    let file = sandbox.host.join("compose.yaml");
    let edit = |text: &str| std::fs::write(&file, sandbox.fill(text)).expect("an edit");
    edit(&(next.clone() + "    environment: {BY: hand}\n"));
    sandbox.compose(["up", "-d", "web"]);
    assert!(sandbox.has_env("web", "BY=hand"));
    edit(&next);
    assert_resumed(&sandbox, &db);
    assert!(!sandbox.has_env("web", "BY=hand"), "that was not the change");
}

#[test]
fn a_sync_finishes_its_change_after_one_sigterm_but_not_after_two() {
    let Some(sandbox) = slow_running() else { return };
    let db = sandbox.ids()["db"].clone();
    sandbox.commit(&[("compose.yaml", &SLOW.replace("web:1", "web:2"))], "web 2");
    let sync = sandbox.start_renew(["sync"]);
    sandbox.wait_for_recreate("web");
    sync.terminate();
    let output = sync.finish().expect(143);
    assert!(output.stderr.contains("a second signal stops now"), "{output}");
    assert!(sandbox.version("web").starts_with("web:2 "), "the change was finished");
    sandbox.settled();

    sandbox.commit(&[("compose.yaml", SLOW)], "web 1");
    let sync = sandbox.start_renew(["sync"]);
    sandbox.wait_for_recreate("web");
    sync.terminate();
    sync.wait_for_log("second signal");
    sync.terminate();
    sync.finish().expect(143);
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.version("web").starts_with("web:1 "));
    assert_eq!(sandbox.ids()["db"], db, "db has no part in this");
    sandbox.settled();
}

/// How many points to run on the shared engine, and how many on a private one that is stopped.
const SAMPLES: [(Victim, usize); 2] = [(Victim::All, 2), (Victim::Reboot, 1)];
/// The sources that have effects on every route.
const COMMON: &[Source] = &[
    Source::Git,
    Source::Compose,
    Source::Engine,
    Source::Watch,
    Source::Call(Call::Write),
    Source::Call(Call::Rename),
    Source::Call(Call::Unlink),
    Source::Call(Call::Sync),
    Source::Call(Call::Spawn),
];

/// Picks a pseudo-random element, and advances the seed.
fn pick<T: Copy>(seed: &mut u64, from: &[T]) -> T {
    // Knuth's MMIX generator; its upper bits are the good ones.
    *seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    from[usize::try_from(*seed >> 33).expect("31 bits") % from.len()]
}

/// The same few points each time, and others with another `SEED`. `make chaos` runs all of them.
#[test]
fn a_few_points_of_the_kill_matrix() {
    let mut seed = std::env::var("SEED").map_or(1, |seed| seed.parse().expect("a number in SEED"));
    for (like, count) in SAMPLES {
        let Some(world) = World::begin(Route::Change, like) else { return };
        run_sample(world, count, &mut seed);
    }
}

fn run_sample(mut world: World, count: usize, seed: &mut u64) {
    let mut killed = 0;
    let routes: Vec<Route> =
        Route::ALL.iter().copied().filter(|it| !it.starts_first() && !it.has_data()).collect();
    while killed < count {
        let (route, source) = (pick(seed, &routes), pick(seed, COMMON));
        let (moment, victim) = pick(seed, source.faults());
        if !source.is_on(route)
            || !world.is_for(route, victim)
            || victim.is_engine() && !Victim::ENDS_ON.contains(&route)
        {
            continue;
        }
        let mut nth = pick(seed, &[1, 2, 3, 4, 6, 8]);
        loop {
            let point = Point { route, source, nth, moment, victim };
            let ended = world.run(point);
            match ended.unwrap_or_else(|why| panic!("make chaos POINT={point}\n{why}")) {
                // The run has fewer effects than that, so try an earlier one.
                Ended::PastLastEffect if nth > 1 => nth /= 2,
                Ended::PastLastEffect | Ended::NoVictim => break,
                Ended::Recovered(_) => {
                    killed += 1;
                    break;
                }
            }
        }
    }
}

#[test]
fn a_bad_change_is_rolled_back_even_if_its_run_was_killed() {
    let Some(mut world) = World::begin(Route::Change, Victim::Renew) else { return };
    // Which of these compose calls creates the containers depends on compose. The new container exits at
    // once, so the next run finds it merely stopped.
    for nth in 2..=4 {
        let point: Point = format!("undo:compose:{nth}:after:renew").parse().expect("a point");
        let ended =
            world.run(point).unwrap_or_else(|why| panic!("make chaos POINT={point}\n{why}"));
        assert!(matches!(ended, Ended::Recovered(_)), "{point}: {ended:?}");
    }
}

#[test]
fn a_kill_during_verification_leaves_the_verdict_to_the_next_run() {
    let Some(mut world) = World::begin(Route::Change, Victim::Renew) else { return };
    let point: Point = "change:watch:2:before:renew".parse().expect("a point");
    let ended = world.run(point).unwrap_or_else(|why| panic!("make chaos POINT={point}\n{why}"));
    assert_eq!(ended, Ended::Recovered(1));
}

const LASTING: &str = "    restart: always\n    stop_grace_period: 0s\n";

/// Kills a run while it verifies what it has made.
fn kill_in_soak(sandbox: &Sandbox) {
    configure(sandbox, json!({ "verify": { "soak": "5m" } }));
    let sync = sandbox.start_renew(["sync"]);
    wait_for("the soak", 120, || {
        sandbox.renew(["status", "--json"]).stdout.contains("\"watching\"").then_some(())
    });
    sync.kill_alone();
    configure(sandbox, json!({}));
}

#[test]
fn the_verdict_on_a_killed_healing_is_not_that_of_a_blocked_change() {
    let Some(sandbox) = running(json!({}), &web("1", LASTING)) else { return };
    sandbox.commit(&[("compose.yaml", &web("late", LASTING))], "Its image is missing");
    sandbox.renew(["sync"]).expect(2);
    sandbox.remove_by_force(&sandbox.ids()["web"][0]);
    kill_in_soak(&sandbox);

    sandbox.renew(["sync"]).expect(2);
    assert_eq!(sandbox.renew(["status", "--json"]).json()["services"][0]["git"], "failed");
    let record = sandbox.record();
    let released = &record["projects"][&sandbox.id]["services"]["web"]["image"];
    assert_eq!(*released, sandbox.fill("IMAGES/web:1"));
    assert!(record["attempts"].is_null(), "{record:#}");
}

#[test]
fn a_change_that_the_next_run_verifies_gets_its_entry_and_its_notice() {
    let Some(sandbox) = running(json!({}), &web("1", LASTING)) else { return };
    let commit = sandbox.commit(&[("compose.yaml", &web("2", LASTING))], "The second");
    kill_in_soak(&sandbox);

    let before = sandbox.ids();
    sandbox.renew(["sync"]).expect(0);
    sandbox.settled();
    sandbox.only_changed(&before, &[]);
    let notices = events(&sandbox, "changed");
    assert_eq!((notices.len(), &notices[1]["commit"]), (2, &json!(commit)), "{notices:#?}");
    assert_eq!(notices[1]["change"]["result"], "changed");
    sandbox.renew(["history", "app"]).shows(&["The second"]);
    sandbox.renew(["why", "app"]).shows(&[&commit[..12]]);
}
