//! Tables of what each veto means, alone and beside any other.

use super::Source::*;
use super::{Extent, Source, Vetoes};
use crate::preflight::obstacles::tests::{action, again, failed, pulling};
use renew_base::problem::{Cause, Problem};
use renew_core::decide::plan::{Action, ServiceKey, Step};

/// The sources of errors from the first to the last, each with what it keeps.
const SOURCES: &[(Source, &str)] = &[
    (Move, "files commit"),
    (WayBack, "files commit"),
    (Resolve, "files commit"),
    (EarlyStart, "files commit"),
    (Job, "files commit"),
    (Down, "files commit"),
    (OldImage, "files commit"),
    (Image, "files commit"),
    (Preflight, "files commit"),
    (DeniedFile, "commit"),
    (Snapshot, "files commit"),
    (Attempt, "commit"),
    (Failure, "commit"),
    (Delay, "commit"),
    (Script, "files commit"),
    (Quarantine, "commit"),
    (Lease, "files commit"),
    (Privilege, "files commit"),
    (Update, ""),
    (Turn, "files commit"),
    (NotRequested, ""),
    (Record, "commit"),
];

fn problem(source: Source) -> Problem {
    Problem::engine(Cause::NotReached, format!("{source:?}"), "")
}

fn of(sources: &[Source]) -> Vetoes {
    let mut vetoes = Vetoes::default();
    sources.iter().for_each(|&source| vetoes.add(source, Extent::LeftOut, problem(source)));
    vetoes
}

#[test]
fn each_pair_has_one_error_whichever_veto_came_first() {
    for (index, &(first, keeps)) in SOURCES.iter().enumerate() {
        for &(second, keeps_too) in &SOURCES[index..] {
            let is_kept = |what| keeps.contains(what) || keeps_too.contains(what);
            for vetoes in [of(&[first, second]), of(&[second, first])] {
                assert_eq!(vetoes.error(), Some(&problem(first)), "{vetoes:?}");
                assert_eq!(vetoes.files_may_move(), !is_kept("files"), "{vetoes:?}");
                assert_eq!(vetoes.keep_commit(), is_kept("commit"), "{vetoes:?}");
            }
            assert_eq!(of(&[second]).would_show(first), first != second);
        }
    }
}

#[test]
fn a_refusal_or_a_window_keeps_the_files_and_hides_no_error() {
    for source in [Refusal, Deferral] {
        let mut vetoes = of(&[Update]);
        vetoes.add_without_error(source);
        assert_eq!(vetoes.error(), Some(&problem(Update)));
        assert!(!vetoes.files_may_move() && !vetoes.keep_commit());
    }
}

#[test]
fn a_veto_stops_only_the_actions_that_would_meet_it() {
    let actions: [(&str, Action); 7] = [
        ("pull", pulling("a", Step::Recreate)),
        ("recreate", action("a", Step::Recreate)),
        ("create", action("a", Step::Start)),
        ("start", again("a")),
        ("signal", action("a", Step::Signal)),
        ("remove", action("a", Step::Remove)),
        ("other", pulling("b", Step::Recreate)),
    ];
    let own = || Extent::ComposeService(ServiceKey::new("p", "a"));
    for (source, on, cause, expected) in [
        (Image, Extent::Image("a".into()), Cause::PullFailed, "pull"),
        (Preflight, own(), Cause::PortTaken, "pull recreate create remove"),
        (Preflight, own(), Cause::MountMissing, "pull recreate create start remove"),
        (Delay, own(), Cause::Exited, "pull recreate create start"),
        (Lease, Extent::LeftOut, Cause::LeaseTaken, ""),
    ] {
        let mut vetoes = Vetoes::default();
        vetoes.add(source, on, Problem::engine(cause, "", ""));
        let stopped = actions.iter().filter(|(_, action)| vetoes.against(action).is_some());
        assert_eq!(
            Vec::from_iter(stopped.map(|(name, _)| *name)).join(" "),
            expected,
            "{vetoes:?}"
        );
    }
}

#[test]
fn a_skipped_update_holds_nothing_up_unless_an_action_needs_its_image() {
    for (action, is_free) in
        [(action("a", Step::Recreate), true), (pulling("a", Step::Start), false)]
    {
        let mut vetoes = Vetoes::default();
        [Image, Update].into_iter().for_each(|source| vetoes.add_images(source, failed("a")));
        vetoes.spare_updates(&[action]);
        assert_eq!((vetoes.files_may_move(), vetoes.keep_commit()), (is_free, !is_free));
        assert_eq!(vetoes.images(), failed("a"));
    }
}

#[test]
fn a_new_plan_keeps_the_answers_of_registry_script_and_lease() {
    let all = [Image, Preflight, Delay, Script, Lease];
    let mut vetoes = of(&all);
    vetoes.forget_plan();
    assert_eq!(all.map(|source| vetoes.has(source)), [true, false, false, true, true]);
}

#[test]
fn the_objection_of_a_script_is_shown_before_what_follows_from_it() {
    let mut vetoes = Vetoes::default();
    vetoes.add(Script, Extent::Stops, problem(Script));
    vetoes.add(Script, Extent::ComposeService(ServiceKey::new("p", "a")), problem(Snapshot));
    assert_eq!(vetoes.error(), Some(&problem(Script)));
}

#[test]
fn any_source_can_veto_all_stops() {
    let mut vetoes = of(&[Script]);
    assert_eq!(vetoes.veto_on_stops(), None);
    vetoes.add(Lease, Extent::Stops, problem(Lease));
    assert_eq!(vetoes.veto_on_stops(), Some((Lease, &problem(Lease))));
}
