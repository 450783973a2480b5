//! Handles the moved tags that a run does not take, because the image is too new or cannot be
//! pulled.
//!
//! Suppose that a commit changes a variable of `web`, while its tag has moved to an image that
//! cannot be pulled. The commit should not wait for the registry, so `web` gets all other changes
//! on the image that it has, and the report says which update was skipped. Changes no container.
//!
//! The plan notes such an image as a *veto* (a reason not to take an action) with `Source::Update`.
//! That kind of veto lets the compose services go ahead on their present image.

use std::collections::BTreeSet;

use chrono::{DateTime, Local, Utc};

use crate::preflight::vetoes::{Extent, Source};
use crate::report::ServiceReport;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_core::config::value::duration;
use renew_core::decide::effective_version::{EffectiveVersion, Why};
use renew_core::decide::plan::{Action, Gist, KeptUntil, Reason, Registry, Step};
use renew_core::state::{DelayKey, Record};

/// Plans again without the updates that could not be pulled, if one of them holds up another
/// change. The actions that this run has `tried` already are left out.
pub fn go_ahead(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &Record,
    tried: &[Action],
) -> Result<(), Problem> {
    keep_open(plan, record);
    let mut failed = plan.remaining(tried);
    failed.retain(|action| {
        let problem = plan.image_problem(action).filter(|_| has_update(plan, action));
        problem.is_some_and(|problem| problem.trouble != Trouble::Interrupted)
    });
    if !failed.iter().any(|action| has_other_change(plan, action)) {
        return Ok(());
    }
    let mut unpulled = plan.vetoes.images();
    unpulled.retain(|image, _| failed.iter().any(|it| it.image.declared.as_ref() == Some(image)));
    plan.vetoes.add_images(Source::Update, unpulled);
    plan.observe_again(scope, record)?;
    plan.actions.retain(|action| !failed.contains(action));
    plan.revise(scope, tried)
}

/// Keeps reporting an earlier failed pull in a run that only creates a missing container, and so
/// tries no pull.
fn keep_open(plan: &mut Plan, record: &Record) {
    for action in plan.actions.iter().filter(|action| action.step == Step::Start && !action.pull) {
        if let Some(image) = action.image.declared.as_ref().filter(|_| has_update(plan, action))
            && let Some(delay) = record.delays.find(DelayKey::Image(image))
            && !plan.actions.iter().any(|it| it.pull && it.image.declared.as_ref() == Some(image))
        {
            // `NotRequested` notes that this run has not asked the registry for the image.
            for source in [Source::Update, Source::NotRequested] {
                plan.vetoes.add(source, Extent::Image(image.clone()), delay.last_problem());
            }
        }
    }
}

/// Returns true if a compose service has an image for its reference, and would take a newer one. It
/// would not if its image is built, or if it is planned from its release instead of from git.
fn has_update(plan: &Plan, action: &Action) -> bool {
    let (key, Plan { target, observation, .. }) = (action.key(), plan);
    let declared =
        target.desired.service(&key).filter(|_| observation.record.service(&key).is_some());
    declared.is_some_and(|declared| {
        let image = observation.observed.image_of(&key, &declared.image);
        !declared.build
            && target.follows_git(&key)
            && image.is_some_and(|image| {
                image.registry == Registry::Newer
                    && image.local_id.is_some()
                    && !image.lacks.contains(&declared.policy.platform)
            })
    })
}

/// Returns true if git has changed a compose service, its reference included.
fn has_other_change(plan: &Plan, action: &Action) -> bool {
    let (key, Plan { target, observation, .. }) = (action.key(), plan);
    let both = target.desired.service(&key).zip(observation.record.service(&key));
    both.is_some_and(|(declared, recorded)| {
        (&declared.image, &declared.files, declared.replicas)
            != (&recorded.image, &recorded.files, recorded.replicas)
            || recorded.env_sha256.is_some() && declared.env != recorded.env_sha256
            || target
                .stacks
                .memory(&observation.record)
                .service(&key)
                .is_some_and(|it| it.definition != declared.definition)
    })
}

/// The waits for the age of an image: the action, the reference and the end of each.
fn waits_for_age(plan: &Plan) -> impl Iterator<Item = (&Action, &String, DateTime<Utc>)> {
    plan.actions.iter().flat_map(|action| {
        plan.observation.observed.images.iter().filter_map(move |(reference, image)| {
            let KeptUntil::Aged(at) = image.kept.get(&action.key())?.until else { return None };
            Some((action, reference, at))
        })
    })
}

/// Says in the actions of a report which updates were skipped. Also warns of tags that move so
/// often that no image of theirs reaches `image_min_age`.
pub fn mark(scope: RunScope<'_>, plan: &Plan, report: &mut ServiceReport) {
    let date = |at: DateTime<Utc>| at.with_timezone(&Local).format("%Y-%m-%d %H:%M:%S %:z");
    // First the images that are too new. An action is *idle* if its compose service needs nothing
    // else, and the wait then becomes its reason.
    let mut restless = BTreeSet::new();
    for (action, reference, at) in waits_for_age(plan) {
        let key = action.key();
        let Some(service) = plan.target.desired.service(&key) else { continue };
        let (age, cause) = (service.policy.image_min_age, Cause::ImageTooNew);
        let mut detail = format!("{cause}: the new image of {reference} waits until {}", date(at));
        let seen = plan.observation.record.images.tags.get(reference);
        if let Some(since) = seen.and_then(|seen| seen.restless_since(age, scope.now())) {
            let (since, age) = (date(since), duration::show(age));
            let why = format!("has not kept one image for {age} since {since}");
            detail = format!("{detail}; the tag {why}");
            restless.insert(format!("{reference} {why}"));
        }
        match report.actions.iter_mut().find(|it| it.belongs_to(&key)) {
            Some(shown) if shown.is_idle() => {
                (shown.reason, shown.detail) = (Reason::Deferred, detail)
            }
            Some(shown) => shown.detail = format!("{}; {detail}", shown.detail),
            None => {}
        }
    }
    if !restless.is_empty() {
        let name = scope.name();
        let resolution = format!(
            "lower image_min_age, or use a tag that moves less often; `renew sync --now {name}` \
             takes the present image"
        );
        let message = Vec::from_iter(restless).join("; ");
        report.warnings.push(Problem::engine(Cause::ImageTooNew, message, resolution));
    }
    // Then the images that could not be pulled, and those that wait for another reason: the image
    // of a tied compose service is missing, or the engine may be unable to start containers.
    let unpulled = plan.vetoes.images_of(Source::Update);
    for action in report.actions.iter_mut().filter(|action| action.is_idle()) {
        let image = action.image.declared.as_ref().filter(|it| unpulled.contains(*it));
        if let Some(problem) = image.and_then(|image| plan.vetoes.image(image)) {
            (action.reason, action.gist) =
                (Reason::Blocked, Gist::Obstacle(problem.cause.to_string()));
            action.detail = format!("{}: {}", problem.cause, problem.message);
        } else if let EffectiveVersion::KeepsImage(
            why @ (Why::MissingImage(_) | Why::StartOutage(_)),
        ) = plan.target.decision.of(&action.key())
        {
            action.reason = Reason::Deferred;
            action.detail = format!("its new image waits until {why}");
        }
    }
}
