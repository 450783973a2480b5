//! What is stored, against the verdict on the commit `own`. It comes after `old`, and before the head `new`.

use std::sync::Arc;

use super::CommitState::{self, Failure, Overtaken, Pending, Success};
use super::Verdicts;
use crate::answers::evidence::{Evidence, RunEnd, SiteInDoubt};
use crate::answers::service::Stored;
use crate::decide::answers::WaitsFor;
use crate::decide::plan::ServiceKey;
use crate::state::Record;
use crate::state::repository::head::{Head, HeadService, ServiceMode};
use crate::state::repository::seen::{Part, SeenCommit, Sequel};
use crate::state::runs::compared::{Compared, Lacking, Position, Prospect};
use crate::state::runs::running_change::RunningChange;
use crate::state::sites::KnownSites;
use renew_base::sys::process::child_record::ChildRecord;

/// A fact about `shop`, which otherwise matches the head. A commit in it is the one since which it holds.
enum Fact {
    Fails(&'static str),
    Waits(&'static str),
    DoesNotResolve(&'static str),
    NotCompared,
    Unreadable,
    OnProbation,
    Deploying(&'static str),
    Ended(&'static str, RunEnd),
    /// A site of `blog` has not answered since a change of this service, and may be lost at a commit.
    Site(&'static str, Option<&'static str>),
    /// `own` has taken the place of `amended`.
    Amends,
}

use Fact::*;

fn head(part: Option<Part>, facts: &[Fact]) -> Head {
    let seen = |commit: &str| SeenCommit {
        commit: commit.to_owned(),
        tree: commit.to_owned(),
        parts: Some([].into()),
        ..SeenCommit::default()
    };
    let own = SeenCommit {
        parts: Some(part.map(|part| ("shop".to_owned(), part)).into_iter().collect()),
        rewrites: facts
            .iter()
            .filter(|it| matches!(it, Amends))
            .map(|_| "amended".into())
            .collect(),
        ..seen("own")
    };
    let service = HeadService { mode: ServiceMode::Deploy, layout: String::new() };
    Head {
        commit: "new".to_owned(),
        tree: "new".to_owned(),
        services: ["shop", "blog"].map(|name| (name.to_owned(), service.clone())).into(),
        seen: vec![seen("old"), own, seen("new")],
        ..Head::default()
    }
}

fn verdicts(part: Option<Part>, facts: Vec<Fact>) -> Verdicts {
    let (head, web) = (Arc::new(head(part, &facts)), ServiceKey::new("shop", "web"));
    let failed = Position::Failed("web exited".to_owned(), Prospect::Final);
    let matching = Compared { tree: "new".to_owned(), ..Compared::default() };
    let (mut compared, mut change) = (matching.clone(), None);
    for fact in &facts {
        match fact {
            Fails(since) | Waits(since) => {
                let waits = Position::waits(WaitsFor::Window);
                let position = if matches!(fact, Fails(_)) { failed.clone() } else { waits };
                compared.positions = vec![(web.clone(), position)];
                let (key, since) = (web.clone(), since.to_string());
                compared.lacking = vec![Lacking { key, declared: String::new(), since }];
            }
            DoesNotResolve(since) => {
                compared.of_all = Some(failed.clone());
                compared.found_at = vec![(None, since.to_string())];
            }
            NotCompared => compared.tree = "old".to_owned(),
            Deploying(tree) => {
                let (steps, detail, until, turn) = Default::default();
                let (by, tree) = (ChildRecord::own(), tree.to_string());
                let changing = [web.clone()].into();
                change = Some(RunningChange { by, tree, changing, steps, detail, until, turn });
            }
            Unreadable | OnProbation | Ended(..) | Site(..) | Amends => {}
        }
    }
    let read = |name, compared, change| {
        let record = Record::default();
        let stored = Stored { record: &record, pause: None, compared: Some(compared), change };
        Evidence::of(name, &head, stored, &KnownSites::default())
    };
    let (mut shop, mut blog) = (read("shop", compared, change), read("blog", matching, None));
    let is_readable = !facts.iter().any(|it| matches!(it, Unreadable));
    for fact in facts {
        match fact {
            OnProbation => shop.is_on_probation = true,
            Ended(commit, end) => shop.ends.push((commit.to_owned(), end)),
            Site(party, lost_at) => blog.sites.push(SiteInDoubt {
                parties: [party.to_owned()].into(),
                lost_at: lost_at.map(str::to_owned),
                words: String::new(),
            }),
            _ => {}
        }
    }
    let all = [("blog".to_owned(), blog)].into_iter();
    Verdicts::new(head, all.chain(is_readable.then(|| ("shop".to_owned(), shop))).collect())
}

#[test]
fn a_commit_answers_for_its_own_changes_and_for_nothing_else() {
    let (changes, may_change) = (|| Some(Part::Changes), || Some(Part::MayChange));
    let extended = || Some(Part::Extended { by: "new".to_owned() });
    let outrun = || Some(Part::Outrun { by: "new".to_owned() });
    let rolled_back = || RunEnd::RolledBack(String::new());
    let rows: Vec<(Option<Part>, Vec<Fact>, CommitState)> = vec![
        (None, vec![Fails("old")], Success),
        // An earlier change has waited, and fails while this commit is the head.
        (None, vec![Fails("own")], Success),
        (None, vec![NotCompared], Success),
        (None, vec![Site("shop", Some("own"))], Success),
        (changes(), vec![], Success),
        (changes(), vec![NotCompared], Pending),
        (changes(), vec![Unreadable], Pending),
        (changes(), vec![Waits("own")], Pending),
        (changes(), vec![Fails("own")], Failure),
        (changes(), vec![Fails("new")], Failure),
        // It changes another compose service of the stack.
        (changes(), vec![Fails("old")], Success),
        (changes(), vec![Waits("old")], Success),
        (changes(), vec![Fails("old"), NotCompared], Pending),
        (changes(), vec![Fails("amended"), Amends], Failure),
        (changes(), vec![DoesNotResolve("old")], Failure),
        (changes(), vec![Fails("old"), DoesNotResolve("own")], Failure),
        (changes(), vec![Site("shop", None)], Pending),
        (changes(), vec![Site("shop", Some("new"))], Failure),
        (changes(), vec![Site("shop", Some("old"))], Success),
        (changes(), vec![Site("proxy", Some("own"))], Success),
        (may_change(), vec![NotCompared], Pending),
        (may_change(), vec![Fails("old")], Success),
        (may_change(), vec![Fails("own")], Failure),
        (may_change(), vec![DoesNotResolve("old")], Success),
        (may_change(), vec![DoesNotResolve("own")], Failure),
        (extended(), vec![], Success),
        (extended(), vec![Fails("new")], Pending),
        (extended(), vec![Fails("own")], Failure),
        (extended(), vec![Fails("new"), Ended("own", RunEnd::Released)], Success),
        (extended(), vec![Ended("own", rolled_back())], Failure),
        (outrun(), vec![Deploying("own")], Pending),
        (outrun(), vec![Ended("own", RunEnd::Released), Fails("new")], Success),
        (outrun(), vec![Ended("own", rolled_back())], Failure),
        (outrun(), vec![Ended("new", RunEnd::Released)], Overtaken),
        (Some(Part::Replaced), vec![], Overtaken),
        (Some(Part::Failed(String::new())), vec![], Failure),
    ];
    for (row, (part, facts, expected)) in rows.into_iter().enumerate() {
        assert_eq!(verdicts(part, facts).of_commit("own").unwrap().state, expected, "row {row}");
    }
}

#[test]
fn a_later_change_of_the_service_decides_what_it_cannot_mend() {
    let by = || "next".to_owned();
    let failed = || Some(Part::Failed("shop has failed: web exited".to_owned()));
    for (facts, sequel, expected) in [
        (vec![], Sequel::Replaces, None),
        (vec![Fails("own")], Sequel::Keeps, failed()),
        (vec![Fails("own")], Sequel::Replaces, failed()),
        (vec![Waits("own")], Sequel::Keeps, Some(Part::Extended { by: by() })),
        (vec![Waits("own")], Sequel::Replaces, Some(Part::Replaced)),
        (vec![NotCompared, Deploying("own")], Sequel::Replaces, Some(Part::Outrun { by: by() })),
    ] {
        let verdicts = verdicts(Some(Part::Changes), facts);
        assert_eq!(verdicts.after("own", "shop", &Part::Changes, "next", sequel), expected);
    }
}

#[test]
fn a_part_is_remembered_until_it_has_run_and_passed_its_probation() {
    for (facts, n_parts) in [(vec![], 0), (vec![OnProbation], 1), (vec![Fails("own")], 1)] {
        let all = verdicts(Some(Part::Changes), facts).remembered();
        assert_eq!(all[1].parts.as_ref().unwrap().len(), n_parts);
    }
}

#[test]
fn a_verdict_names_its_services_and_an_older_failure() {
    let verdicts = verdicts(Some(Part::Changes), vec![Fails("own")]);
    let [own, head] = ["own", "new"].map(|commit| verdicts.of_commit(commit).unwrap());
    assert_eq!(own.services, ["shop".to_owned()].into());
    assert_eq!(head.text(), "nothing to deploy; older failure in shop");
    assert_eq!(verdicts.of_service("new", "shop"), Some(head), "it has not deployed the shop");
    assert_eq!(verdicts.of_commit("forgotten"), None);
}
