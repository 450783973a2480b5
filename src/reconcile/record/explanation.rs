//! Explains for the history whether a commit or something outside git has caused a change. Does no
//! I/O.
//!
//! If `web` is recreated because its tag has moved in the registry, the history must not blame
//! whoever made the last commit. So a commit is not the cause merely because it is the newest, and
//! a cause that was not seen is not named.

use crate::report::Baseline;
use renew_clients::docker::reference::is_same_name;
use renew_core::decide::plan::{Action, Gist, Reason, networks_in_words};

/// Returns whether the commit caused any of the `tried` actions, and a sentence for each other
/// cause.
pub fn causes(
    tried: &[Action],
    baseline: &Baseline,
    git_files_changed: bool,
) -> (bool, Vec<String>) {
    let (mut by_commit, mut others) = (false, Vec::new());
    // A start that only ends the stop for a snapshot needs no explanation.
    for action in tried.iter().filter(|action| action.gist != Gist::AfterSnapshot) {
        // A revert makes the files equal to those of the release again, so they do not count as
        // changed. The revert is still the cause if the action replaces the container of the failed
        // version. That does not go for a rollback, or for a newly pulled image.
        let failed_image_id = baseline.left_by_failure.get(&action.key());
        if failed_image_id.is_some()
            && failed_image_id == action.image.running.as_ref()
            && action.gist != Gist::WentBack
            && !action.pulls()
        {
            by_commit = true;
            continue;
        }
        let mut found = Vec::from_iter(beside_git(action, baseline));
        let is_unexplained = found.is_empty();
        // Without an outside cause, the changed files explain the action. They are a second cause
        // if the definition has changed along with the image (`Redefined`), as when a tag has moved
        // too.
        if is_unexplained || matches!(action.gist, Gist::Redefined(_)) {
            by_commit |= git_files_changed;
            // Files outside git that were edited on the host, such as `.env`, may be a cause too,
            // unless the action is about mounted files and the commit accounts for that.
            if action.reason != Reason::Files || !git_files_changed {
                let edited = baseline.edited.iter();
                found
                    .extend(edited.map(|file| format!("{file} changed on this host, outside git")));
            }
        }
        for other in found {
            if !others.contains(&other) {
                others.push(other);
            }
        }
    }
    (by_commit, others)
}

/// Returns the cause of an action in words if it lies outside git, such as a moved tag or a stopped
/// container. Returns `None` if a commit may be the cause.
fn beside_git(action: &Action, baseline: &Baseline) -> Option<String> {
    let name = &action.compose_service;
    // A new compose service has no old reference.
    let old_reference = baseline.images.get(&action.key());
    let new_reference = action.image.declared.as_ref();
    if action.gist == Gist::WentBack {
        return Some(format!("{name} was rolled back to a good release"));
    }
    let started_by_hand = baseline.changed_by_hand.get(&action.key());
    if action.gist == Gist::RecreatedOutside
        || started_by_hand.is_some() && action.makes() && old_reference == new_reference
    {
        return Some(change_by_hand(action, started_by_hand));
    }
    match action.reason {
        // The image is new although the reference is the same, so its tag has moved.
        Reason::Image if old_reference.is_some() && old_reference == new_reference => {
            let image = old_reference.map(String::as_str).unwrap_or_default();
            // A person may have pulled it, or the daemon before it left the run to its helper.
            Some(match action.pull || baseline.same_as_registry.contains(image) {
                true => format!("the tag moved in the registry: {image}"),
                false => {
                    format!("the tag moved to an image that was already on this host: {image}")
                }
            })
        }
        // The image was built again only because a base image has changed.
        Reason::Build if action.gist == Gist::NewBase => {
            Some(format!("{name} was built again; {}", action.detail))
        }
        Reason::Env => Some("rotated: the env file was given other content".to_owned()),
        // The replica count grew; no container vanished.
        Reason::Missing if baseline.grown.contains(&action.key()) => None,
        // Some of the replicas exist.
        Reason::Missing if old_reference.is_some() && action.image.running.is_some() => {
            Some(format!("healed: {name} had only {}", action.detail))
        }
        Reason::Missing if old_reference.is_some() => {
            Some(format!("healed: {name} had no container"))
        }
        Reason::Stopped => Some(format!("healed: {name} had stopped")),
        Reason::Unhealthy => Some(format!("healed: the health check of {name} failed")),
        Reason::Damaged => Some(format!("healed: {name} had started on a damaged file")),
        Reason::Dependent => Some(match &action.gist {
            Gist::Disconnected(lost) => {
                format!("healed: {name} was not in its {} any more", networks_in_words(lost))
            }
            _ => format!("{name} depends on a container that changed"),
        }),
        Reason::Image
        | Reason::Build
        | Reason::Config
        | Reason::Files
        | Reason::Missing
        | Reason::Orphan
        | Reason::Settled
        | Reason::Adopted
        | Reason::Unknown
        | Reason::Completed
        | Reason::NeedsBuild
        | Reason::Held
        | Reason::Refused
        | Reason::Observed
        | Reason::Deferred
        | Reason::Paused
        | Reason::Quarantined
        | Reason::Unverified
        | Reason::Blocked => None,
    }
}

/// Says what an action does about a change by hand, which has started the image `by_hand`.
fn change_by_hand(action: &Action, by_hand: Option<&String>) -> String {
    let name = &action.compose_service;
    match by_hand.zip(action.image.declared.as_ref()) {
        // The action only verifies what somebody has started.
        _ if action.gist == Gist::StartedByHand => format!("somebody had changed {name} by hand"),
        Some((by_hand, in_git)) if !is_same_name(by_hand, in_git) => format!(
            "somebody had started {by_hand} as {name}, and renew put git's {in_git} back; to keep \
             {by_hand}, push it"
        ),
        _ => format!(
            "somebody had changed {name} by hand, and renew put git's version back; to keep such a \
             change, push it"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::causes;
    use crate::report::Baseline;
    use renew_core::decide::plan::{Action, Gist, ImagePair, Reason, Step};

    #[test]
    fn the_cause_is_named_and_not_the_commit_that_is_there() {
        let tried = |reason: Reason, pull: bool, detail: &str, declared: &str| Action {
            project: "shop".to_owned(),
            compose_service: "web".to_owned(),
            step: Step::Recreate,
            pull,
            reason,
            detail: detail.to_owned(),
            gist: Gist::Other,
            image: ImagePair { declared: Some(declared.to_owned()), ..ImagePair::default() },
            containers: Vec::new(),
        };
        for (action, git_files_changed, by_commit, words) in [
            (tried(Reason::Image, true, "", "web:1"), true, false, "moved in the registry: web:1"),
            (tried(Reason::Image, false, "", "web:1"), false, false, "on this host: web:1"),
            (tried(Reason::Image, true, "", "web:2"), true, true, ""),
            (tried(Reason::Image, true, "", "web:2"), false, false, ".env changed"),
            (tried(Reason::Config, false, "changed: command", "web:1"), true, true, ""),
            (
                tried(Reason::Config, false, "changed: command", "web:1"),
                false,
                false,
                ".env changed",
            ),
            (tried(Reason::Env, false, "", "web:1"), true, false, "the env file"),
            (tried(Reason::Stopped, false, "", "web:1"), true, false, "healed: web had stopped"),
            (tried(Reason::Missing, false, "", "web:1"), true, false, "healed: web had no"),
            (tried(Reason::Files, false, "", "web:1"), true, true, ""),
        ] {
            let mut baseline =
                Baseline { untracked: vec![".env".to_owned()], ..Baseline::default() };
            baseline.images.insert(action.key(), "web:1".to_owned());
            let told = format!("{action:?} {git_files_changed}");
            if words == ".env changed" {
                let unseen = causes(std::slice::from_ref(&action), &baseline, git_files_changed);
                assert_eq!(unseen, (false, Vec::new()), "nobody has written the file: {told}");
                baseline.edited.push(".env".to_owned());
            }
            let (found, others) = causes(&[action], &baseline, git_files_changed);
            assert_eq!(found, by_commit, "{told}");
            assert_eq!(others.is_empty(), words.is_empty(), "{told}: {others:?}");
            assert!(others.iter().all(|other| other.contains(words)), "{told}: {others:?}");
        }
    }

    #[test]
    fn more_containers_are_no_heal_and_a_lost_network_is_one() {
        let of = |reason: Reason, detail: &str, running: Option<&str>| Action {
            project: "shop".to_owned(),
            compose_service: "web".to_owned(),
            step: Step::Start,
            pull: false,
            reason,
            detail: detail.to_owned(),
            gist: Gist::Other,
            image: ImagePair { running: running.map(str::to_owned), ..ImagePair::default() },
            containers: Vec::new(),
        };
        let (one_of_two, none) = ("1 of 2 containers", "no container");
        for (action, grown, found) in [
            (of(Reason::Missing, one_of_two, Some("i")), true, None),
            (of(Reason::Missing, none, None), true, None),
            (
                of(Reason::Missing, one_of_two, Some("i")),
                false,
                Some("healed: web had only 1 of 2 containers"),
            ),
            (of(Reason::Missing, none, None), false, Some("healed: web had no container")),
            (
                Action {
                    gist: Gist::Disconnected(vec!["back".into()]),
                    ..of(Reason::Dependent, "", Some("i"))
                },
                false,
                Some("healed: web was not in its network back any more"),
            ),
            (
                of(Reason::Dependent, "uses the network of db, which started later", Some("i")),
                false,
                Some("web depends on a container that changed"),
            ),
        ] {
            let key = action.key();
            let mut baseline = Baseline::default();
            baseline.images.insert(key.clone(), "web:1".to_owned());
            baseline.grown.extend(grown.then_some(key));
            let (by_commit, others) = causes(&[action], &baseline, true);
            let others: Vec<&str> = others.iter().map(String::as_str).collect();
            assert_eq!((by_commit, others), (found.is_none(), found.into_iter().collect()));
        }
    }
}
