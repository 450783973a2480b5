//! The back-off: a growing delay before renew repeats a pull, a build or a start that fails again
//! and again. Without it, every run would repeat the same costly failure. Changes no container.
//!
//! `after_run` computes the delays for the record, and later runs obey them through
//! `skipped_images` and `veto`. A delay belongs to one exact version, so another definition or
//! image is tried at once. A rollback never waits.

use std::collections::BTreeSet;

use super::applied::Applied;
use super::check::Check;
use super::plan::Plan;
use super::scope::RunScope;
use crate::images::UnavailableImages;
use crate::observe::Observation;
use crate::preflight::Blocked;
use crate::preflight::vetoes::Source;
use crate::verify::Verdict;
use renew_base::key_text::KeyText;
use renew_base::problem::{Cause, Owner, Problem, Retry, Trouble};
use renew_base::sys::disk::fs::free_bytes;
use renew_base::sys::sha256::sha256;
use renew_clients::connections::Clients;
use renew_core::decide::plan::{Action, BuildFact, Reason, ServiceKey, Step};
use renew_core::state::{Awaited, Delay, DelayKey, Delays, Record};

/// The least gain of free space after which a pull that filled the disk is tried again at once.
const FREED_BYTES_MIN: u64 = 4 * 1024 * 1024;

/// The images that a run does not pull or build because they failed before.
pub struct SkippedImages {
    /// All of them, each with its latest problem.
    pub all: UnavailableImages,
    /// Those among them that still fail for the recorded cause, as far as is known. The others are
    /// now refused by their registry for a new cause.
    pub in_backoff: UnavailableImages,
}

/// Finds those of the `images` to pull or build whose back-off has not ended.
pub fn skipped_images<'i>(
    scope: RunScope<'_>,
    record: &Record,
    images: impl Iterator<Item = &'i String>,
    plan: &Plan,
) -> SkippedImages {
    let mut in_backoff = UnavailableImages::new();
    for image in images.filter(|_| may_wait(scope)) {
        // An image is skipped if its delay is for this very version and has not run out, and if
        // there is no sign that the cause is gone (see `awaited`).
        if let Some(delay) = record.delays.find(DelayKey::Image(image))
            && let version = version_of(image, plan, &Cause::from_key(&delay.failure.reason))
            && let Some(problem) = delay.problem(&version, scope.now())
            && !delay.awaits.is_some_and(|awaited| has_come(scope.cx.clients, image, awaited))
        {
            in_backoff.insert(image.clone(), problem);
        }
    }
    // The registry may know a more current cause, such as a missing tag where there was a network
    // error. It knows nothing about an image that is built on this host.
    let mut all = overtaken(&mut in_backoff, |image| match build_of(image, &plan.observation) {
        Some(_) => None,
        None => scope.cx.clients.refusal(image),
    });
    all.extend(in_backoff.clone());
    SkippedImages { all, in_backoff }
}

/// Finds the compose services of `actions` whose back-off has not ended, each with its last
/// problem. `web` is retried at once if this run acts on its dependency `db`, which may mend it,
/// unless `db` is `blocked`.
pub fn delayed_services(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    actions: &[Action],
    blocked: &BTreeSet<ServiceKey>,
) -> Blocked {
    let mut delayed = Blocked::new();
    if !may_wait(scope) || record.delays.is_empty() {
        return delayed;
    }
    let mut acted_on = BTreeSet::new();
    for action in actions {
        let key = action.key();
        if counts_as_try(action, &plan.observation)
            && let Some(delay) = record.delays.find(DelayKey::Service(&key))
            && let Some(problem) = delay.problem(&target_hash(plan, &key), scope.now())
        {
            delayed.insert(key, problem);
        } else if action.step != Step::Nothing && !blocked.contains(&key) {
            acted_on.insert(key);
        }
    }
    // `dependencies_of` includes indirect dependencies, so one pass also frees the dependents of a
    // compose service that is retried.
    delayed.retain(|key, _| plan.target.dependencies_of(key).is_disjoint(&acted_on));
    delayed
}

/// Returns true if back-offs apply to this run. They do not in a rollback, nor if a person waits
/// for the run.
fn may_wait(scope: RunScope<'_>) -> bool {
    Check::BackOff.applies_to(scope.kind) && !scope.cx.clients.urgency.skips_backoff()
}

/// Vetoes the compose services that are in back-off, so that their actions are not taken. Returns
/// notes that say when those compose services, and the images in back-off, are tried again.
pub fn veto(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &Record,
    already_tried: &[Action],
) -> Vec<String> {
    let remaining = plan.remaining(already_tried);
    let mut delayed = delayed_services(scope, plan, record, &remaining, &plan.vetoed(&remaining));
    // A preview has not pulled. The pull may bring another image, which is tried at once.
    for action in remaining.iter().filter(|action| action.pull && scope.is_preview()) {
        delayed.remove(&action.key());
    }
    plan.vetoes.add_services(Source::Delay, delayed.clone());
    // `NotRequested` marks the images that this run has skipped because of their back-off.
    let images = plan.vetoes.images_of(Source::NotRequested);
    let keys =
        images.iter().map(|it| DelayKey::Image(it)).chain(delayed.keys().map(DelayKey::Service));
    keys.filter_map(|key| record.delays.find(key)).map(|delay| delay.note(scope.name())).collect()
}

/// Returns the back-offs to store after a run: longer for each try that failed, unchanged where
/// nothing was tried, and none for what has succeeded.
pub fn after_run(scope: RunScope<'_>, plan: &Plan, record: &Record, applied: &Applied) -> Delays {
    let (mut delays, now) = (Vec::new(), scope.now());
    let not_requested = plan.vetoes.images_of(Source::NotRequested);
    // First the images that this run could not get.
    for (image, problem) in &plan.vetoes.images() {
        // Such a cause can be checked without asking a registry, so it needs no delay.
        if problem.cause.retry() == Retry::NextRun {
            continue;
        }
        let before = record.delays.find(DelayKey::Image(image));
        // A try that was interrupted or skipped is no new failure, so the old delay stays as it is.
        if problem.trouble == Trouble::Interrupted || not_requested.contains(image) {
            delays.extend(before.cloned());
        } else {
            let version = version_of(image, plan, &problem.cause);
            let mut delay = Delay::after(before, DelayKey::Image(image), &version, problem, now);
            if build_of(image, &plan.observation).is_none() {
                delay.awaits = awaited(scope.cx.clients, image, problem);
            }
            delays.push(delay);
        }
    }
    // A run that only heals during a build does not look at all images. It must not drop the delays
    // of the others.
    if scope.is_beside_build() {
        let untried = |it: &&Delay| plan.vetoes.image(it.name()).is_none();
        delays.extend(record.delays.of_images().filter(untried).cloned());
    }
    // Then the compose services, by the verdict (the result of verification) on each.
    for action in plan.actions.iter().filter(|action| counts_as_try(action, &plan.observation)) {
        let key = action.key();
        let before = record.delays.find(DelayKey::Service(&key));
        let hash = target_hash(plan, &key);
        // A failed snapshot backs off too, or every run would stop the database for another try.
        if let Some(problem) =
            plan.vetoes.of(Source::Snapshot).filter(|_| applied.blocked.contains_key(&key))
        {
            delays.push(Delay::after(before, DelayKey::Service(&key), &hash, problem, now));
            continue;
        }
        match applied.verdicts.get(&key) {
            // It has not failed, so its back-off ends.
            Some(Verdict::Good | Verdict::Starting | Verdict::Undecided(_)) => {}
            // The engine refuses a start on a taken port at once, so trying again costs nothing.
            Some(Verdict::Bad(problem))
                if action.starts_again() && problem.cause.retry() == Retry::NextStart => {}
            Some(Verdict::Bad(problem)) if failed_by_itself(plan, applied, &key, problem) => {
                delays.push(Delay::after(before, DelayKey::Service(&key), &hash, problem, now));
            }
            // It was not tried, or something else is to blame. The old delay stays if it is still
            // for the same version.
            Some(Verdict::Bad(_)) | None => {
                delays.extend(before.filter(|delay| delay.has_target(&hash)).cloned());
            }
        }
    }
    Delays(delays)
}

/// Chooses a cheap sign by which a later run can tell that the cause of a failed pull is gone: more
/// free space, or the registry listing the image. There is no such sign if the registry lists the
/// image and yet does not deliver it: only another pull can tell.
fn awaited(clients: &Clients<'_>, image: &str, problem: &Problem) -> Option<Awaited> {
    if problem.cause == Cause::DiskFull {
        // A tenth more, so that the usual coming and going of files does not count.
        let free = free_under_docker(clients)?;
        return Some(Awaited::FreeBytes(free.saturating_add((free / 10).max(FREED_BYTES_MIN))));
    }
    (!clients.registry_lists(image)).then_some(Awaited::Registry)
}

/// Returns true if the sign that a failed pull waits for has appeared.
fn has_come(clients: &Clients<'_>, image: &str, awaited: Awaited) -> bool {
    match awaited {
        Awaited::Registry => clients.registry_lists(image),
        Awaited::FreeBytes(bytes) => free_under_docker(clients).is_some_and(|free| free >= bytes),
    }
}

/// The free bytes on the disk that holds docker's images, if they can be read.
fn free_under_docker(clients: &Clients<'_>) -> Option<u64> {
    free_bytes(&clients.info()?.image_folder()).ok()
}

/// Removes from `recorded` the images whose recorded problem is out of date, and returns them with
/// their new problem. That applies if the registry did not answer then (`Retry::OnAnswer`), and
/// refuses the image for another cause now.
fn overtaken(
    recorded: &mut UnavailableImages,
    present_refusal: impl Fn(&str) -> Option<Problem>,
) -> UnavailableImages {
    let mut changed = UnavailableImages::new();
    for (image, old) in recorded.iter() {
        if old.cause.retry() == Retry::OnAnswer
            && let Some(new) = present_refusal(image)
            && new.cause != old.cause
        {
            changed.insert(image.clone(), new);
        }
    }
    recorded.retain(|image, _| !changed.contains_key(image));
    changed
}

/// Returns true if this run tried a compose service, and neither renew, the engine, a dependency
/// nor somebody who removed its container is to blame for its problem.
fn failed_by_itself(plan: &Plan, applied: &Applied, key: &ServiceKey, problem: &Problem) -> bool {
    let is_unready =
        |other: &ServiceKey| applied.verdicts.contains_key(other) && !applied.is_good(other);
    applied.action(key).is_some()
        // `Trouble::Engine` is the broad class of failures at the engine, which includes a failing
        // container. `Owner::Engine` means that the engine itself is at fault.
        && problem.trouble == Trouble::Engine
        && problem.cause.owner() != Owner::Engine
        && problem.cause != Cause::Vanished
        && !plan.target.dependencies_of(key).iter().any(is_unready)
}

/// Returns true if an action creates or starts containers for its own sake. One that only follows a
/// change of another compose service does not count, unless its container has lost a network.
fn counts_as_try(action: &Action, observation: &Observation) -> bool {
    let follows =
        action.reason == Reason::Dependent && !observation.has_lost_a_network(&action.key());
    (action.makes() || action.starts_again()) && !follows
}

/// The version of an image to which its back-off applies: the key (a hash of the inputs) of its
/// build, or else the digest that the registry has; empty if it is unknown. If the cause is a wrong
/// platform, the `platform:` of its users counts too, so that correcting it ends the delay.
fn version_of(image: &str, plan: &Plan, cause: &Cause) -> String {
    let digest =
        plan.observation.observed.images.get(image).and_then(|fact| fact.announced_digest.clone());
    let build = build_of(image, &plan.observation).map(|build| build.key.clone());
    let mut version = build.or(digest).unwrap_or_default();
    if *cause == Cause::ImagePlatform {
        let all = plan.target.desired.stacks.iter().flat_map(|stack| stack.services.values());
        let users = all.filter(|service| service.image == image);
        version.extend(users.map(|it| format!(" {}", it.policy.platform.key_text())));
    }
    version
}

/// What is known about the build of an image; `None` for an image that is pulled.
fn build_of<'o>(image: &str, observation: &'o Observation) -> Option<&'o BuildFact> {
    observation.observed.images.get(image)?.build.as_ref()
}

/// Hash of the definition, files and image with which a compose service would run. Its back-off
/// lasts only while this hash stays the same.
fn target_hash(plan: &Plan, key: &ServiceKey) -> String {
    let Some(service) = plan.target.effective().service(key) else { return tried_hash(None, None) };
    let image = plan.observation.observed.image_of(key, &service.image);
    let tried = Tried {
        definition: &service.definition,
        files: &service.files,
        env: service.env.as_deref(),
        replicas: service.replicas,
    };
    tried_hash(Some(tried), image.as_ref().and_then(|image| image.local_id.as_deref()))
}

/// The parts of a compose service that decide whether another try can end differently.
struct Tried<'a> {
    definition: &'a str,
    files: &'a std::collections::BTreeMap<String, String>,
    env: Option<&'a str>,
    replicas: u32,
}

impl KeyText for Tried<'_> {
    fn key_text(&self) -> String {
        let Tried { definition, files, env, replicas } = self;
        format!("({}, {}, {}, {replicas})", definition.key_text(), files.key_text(), env.key_text())
    }
}

/// Returns the hash under which a back-off is stored.
fn tried_hash(tried: Option<Tried<'_>>, image_id: Option<&str>) -> String {
    sha256(&format!("{} {}", tried.key_text(), image_id.key_text()))
}

#[cfg(test)]
mod tests {
    use super::{Tried, UnavailableImages, overtaken, tried_hash};
    use renew_base::problem::{Cause, Problem};

    #[test]
    fn the_stored_hash_of_a_try_is_pinned() {
        let files = [("a".to_owned(), "1".to_owned())].into();
        let tried = Tried { definition: "d", files: &files, env: None, replicas: 2 };
        assert_eq!(
            tried_hash(Some(tried), Some("i")),
            "b6a8e9a8f881784d638c2d1358dac3d36da605ad093a29947db987fdf457088a"
        );
    }

    #[test]
    fn a_fresh_registry_answer_overrides_an_earlier_failure() {
        let problem = |reason, message: &str| Problem::engine(reason, message, "wait");
        let mut before = UnavailableImages::new();
        for image in ["gone:1", "down:1", "known:1"] {
            before.insert(image.to_owned(), problem(Cause::PullNetwork, "as it was"));
        }
        let others = overtaken(&mut before, |image| match image {
            "gone:1" => Some(problem(Cause::ImageNotFound, "no such tag")),
            "known:1" => Some(problem(Cause::PullNetwork, "in other words")),
            _ => None,
        });
        assert_eq!(
            others.into_iter().collect::<Vec<_>>(),
            [("gone:1".to_owned(), problem(Cause::ImageNotFound, "no such tag"))]
        );
        assert_eq!(before.keys().collect::<Vec<_>>(), ["down:1", "known:1"]);
        assert!(before.values().all(|known| known.message == "as it was"), "word for word");
    }
}
