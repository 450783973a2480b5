//! Limits actions to those that the policy allows. A cancelled action says in its detail what was
//! wanted.

use std::collections::BTreeSet;

use super::action::{Action, Reason, Step};
use super::gist::Gist;
use super::memory::ServiceMemory;
use super::policy::{Changes, Heal, Lifetime};
use super::stop_tool::StopTool;
use super::types::{ContainerFact, ContainerState, Desired, DesiredService, ImageFact, Registry};

/// Cancels an action that would bring up containers which `heal` leaves down. An interrupted change
/// of renew (`begun`) is resumed regardless of `heal`.
pub fn apply_heal(
    mut action: Action,
    service: &DesiredService,
    past: Option<&ServiceMemory>,
    containers: &[&ContainerFact],
    begun: bool,
) -> Action {
    let heal = service.policy.heal;
    // `apply_suspension` explains a change that waits for a tool.
    let is_suspended = containers.iter().any(|c| c.suspended_by().is_some());
    if !heal.lets_rest() || begun || is_suspended && !action.starts_again() {
        return action;
    }
    let by_operator = containers.iter().filter(|c| matches!(c.state, ContainerState::Stopped(_)));
    let stopped: Vec<&String> = by_operator.map(|c| &c.id).collect();
    let reason = match action.step {
        Step::Start if action.reason == Reason::Stopped => {
            if heal == Heal::Crashed {
                action.containers.retain(|id| !stopped.contains(&id));
            } else {
                action.containers.clear();
            }
            if !action.containers.is_empty() {
                return action;
            }
            Reason::Stopped
        }
        // Creating a new compose service or an added replica is not healing.
        Step::Start if past.is_some_and(|past| past.replicas >= service.replicas) => {
            Reason::Missing
        }
        Step::Recreate if !containers.is_empty() && !containers.iter().any(|c| c.is_up()) => {
            // A one-shot is always down between its runs, and a new target runs it again.
            let has_ended = containers.iter().all(|c| c.state == ContainerState::Exited(0));
            let is_one_shot =
                service.lifetime == Lifetime::OneShot || service.lifetime.may_end() && has_ended;
            let stays_down = heal == Heal::Nothing && !is_one_shot;
            if stopped.is_empty() && !stays_down {
                return action;
            }
            let detail = format!("it does not run; {}", action.wanted_in_detail());
            action.explain(Gist::AwaitsStart, detail);
            Reason::Stopped
        }
        Step::Start | Step::Recreate | Step::Remove | Step::Signal | Step::Nothing => {
            return action;
        }
    };
    let by_whom = match heal {
        Heal::Crashed if reason == Reason::Missing => "removed by a person, ",
        Heal::Crashed => "stopped by a person, ",
        Heal::Faults | Heal::All | Heal::Nothing => "",
    };
    action.detail = format!("{}; {by_whom}left alone: heal is {}", action.detail, heal.word());
    action.cancel(reason);
    action
}

/// Cancels an action on a compose service of which a person has `stopped` or removed these
/// containers. A replica that exited by itself is still started, and one that git drops is removed.
pub fn apply_stop(
    mut action: Action,
    service: &DesiredService,
    past: Option<&ServiceMemory>,
    image: &ImageFact,
    stopped: Option<&BTreeSet<String>>,
) -> Action {
    let Some(stopped) = stopped else { return action };
    let is_redeclared =
        past.is_some_and(|it| it.definition != service.definition || it.files != service.files);
    let (reason, is_change) = match action.step {
        Step::Start if action.starts_again() => {
            action.containers.retain(|id| !stopped.contains(id));
            if action.starts_again() {
                return action;
            }
            (Reason::Stopped, is_redeclared)
        }
        Step::Start => {
            // There is no container to compare with, only the release.
            let is_outdated = |past: &ServiceMemory| {
                !past.image_id.is_empty() && !image.is(&past.image_id)
                    || past.env.is_some() && service.env.is_some() && past.env != service.env
            };
            let has_new_image = image.registry == Registry::Newer || image.awaits_build(service);
            (Reason::Missing, is_redeclared || has_new_image || past.is_some_and(is_outdated))
        }
        Step::Recreate | Step::Signal => (Reason::Stopped, true),
        Step::Nothing if action.reason == Reason::Files => (Reason::Stopped, true),
        Step::Remove | Step::Nothing => return action,
    };
    let how = if reason == Reason::Missing { "taken down" } else { "stopped" };
    if is_change {
        let detail = format!("{how} on purpose; {}", action.wanted_in_detail());
        action.explain(Gist::AwaitsStart, detail);
    } else {
        action.explain(Gist::Other, format!("{how} on purpose"));
    }
    action.cancel(reason);
    action
}

/// Cancels an action on a compose service that a `tool` has stopped, whatever `heal` says. Only a
/// replica that exited by itself is still started, and only sablier's containers may be removed.
pub fn apply_suspension(mut action: Action, tool: Option<StopTool>) -> Action {
    let Some(tool) = tool else { return action };
    if action.starts_again() || (action.step, tool) == (Step::Remove, StopTool::Sablier) {
        return action;
    }
    let left = format!("left alone until {tool} starts it");
    if action.step != Step::Nothing || action.reason == Reason::Files {
        let detail = format!("it does not run; {}; {left}", action.wanted_in_detail());
        action.explain(Gist::AwaitsStart, detail);
    } else {
        action.explain(Gist::Other, format!("stopped on purpose; {left}"));
    }
    action.cancel(Reason::Stopped);
    action
}

/// Cancels the actions of compose services in `observe` mode.
pub fn apply_observe_mode(mut actions: Vec<Action>, desired: &Desired) -> Vec<Action> {
    for action in &mut actions {
        let declared = desired.service(&action.key());
        let changes = declared.map_or(&desired.changes, |service| &service.policy.changes);
        let is_own = desired.own_projects.contains(&action.project);
        if *changes != Changes::Observed && !is_own {
            continue;
        }
        if action.step != Step::Nothing || action.reason == Reason::Files {
            action.explain(Gist::Other, action.wanted_in_detail());
            action.cancel(Reason::Observed);
        } else if action.reason == Reason::Refused {
            // The detail of a refusal already says what was wanted, but no `accept` helps renew's own stack.
            if is_own {
                action.explain(Gist::Other, "it differs from git".to_owned());
            }
            action.cancel(Reason::Observed);
        }
    }
    actions
}

/// Cancels an action that cannot be carried out now, and adds `why` to its detail.
pub fn blocked(action: &mut Action, why: &str) {
    action.explain(Gist::Other, format!("{why}; {}", action.wanted_in_detail()));
    action.cancel(Reason::Blocked);
}
