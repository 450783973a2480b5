//! Blocks a new container that would get a wrong value without any error from compose: a value that
//! is still encrypted, or a blank for a variable that is newly missing.
//!
//! If `DB_PASSWORD` has vanished from `.env`, for example, compose would replace a working `db` by
//! one with an empty password. A container may always come back as it ran, so these checks do not
//! stop healing.

use serde_json::Value;

use super::Blocked;
use crate::observe::Observation;
use renew_base::problem::{Cause, Problem};
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Inspected, State};
use renew_core::decide::plan::{Action, Desired, is_change};
use renew_core::state::{ServiceRecord, UnsetVariable};
use renew_stacks::model::values;
use renew_stacks::model::values::{ENVIRONMENT, ShownValue};
use renew_stacks::model::views::ServiceView;
use renew_stacks::resolve::encrypted::encrypted_values;
use renew_stacks::stack::{Stacks, declared};

/// Finds the `actions` whose containers may not be created from `stacks` because of their values.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn blocked(
    clients: &Clients<'_>,
    stacks: &Stacks,
    desired: &Desired,
    observation: &Observation,
    actions: &[Action],
) -> Result<Blocked, Problem> {
    // The view of the release is built on first use.
    let (mut blocked, mut release_view) = (Blocked::new(), None);
    for action in actions.iter().filter(|action| action.makes()) {
        let (key, name) = (action.key(), &action.compose_service);
        let (Some((stack, _)), Some(service)) =
            (declared(&stacks.list, &key), desired.service(&key))
        else {
            continue;
        };
        let release_view = release_view.get_or_insert_with(|| stacks.memory(&observation.record));
        let past = observation.record.service(&key);
        // Either the stack carries the deployed definition, or git has not changed it.
        let is_as_released = stack.kept_at_release.contains(name)
            || !is_change(action, desired, release_view)
                && past.is_some_and(|past| past.image == service.image)
                && release_view.service(&key).is_some_and(|it| it.definition == service.definition);
        let new_definition = values::of_service(stack.model(), name);
        if brings_ciphertext(&new_definition, past.filter(|_| is_as_released)) {
            let files = stack.resolved.encrypted.get(name).cloned().unwrap_or_default();
            blocked.insert(key, encrypted_values(name, &files));
            continue;
        }
        // The second check is for blanks. It compares with the deployed version, which a renamed
        // compose service has under its former name. A new or repeated version passes.
        let former = desired.former_key(&key).filter(|_| past.is_none()).unwrap_or(key.clone());
        let (unset, past) = (stack.unset_in(name), observation.record.service(&former));
        let Some(past) = past.filter(|_| !is_as_released) else { continue };
        // Collect the variables that are missing for the first time.
        let mut missing_names = no_longer_passed(&new_definition, past);
        let container = match observation.containers_of(&former).find(|c| c.state != State::Created)
        {
            Some(container) if !unset.is_empty() => clients.engine()?.inspect(&container.id)?,
            Some(_) | None => None,
        };
        let newly_unset =
            unset.iter().filter(|it| !was_missing(it, &new_definition, past, container.as_ref()));
        missing_names.extend(newly_unset.map(|variable| variable.label.as_str()));
        if !missing_names.is_empty() {
            blocked.insert(key, newly_missing(name, &missing_names));
        }
    }
    Ok(blocked)
}

/// Returns true if a definition has an encrypted value. A value passes if the container comes back
/// as its release, and that is known to have had the value in its environment.
fn brings_ciphertext(definition: &Value, repeated_release: Option<&ServiceRecord>) -> bool {
    let known = repeated_release.filter(|past| past.is_known());
    values::encrypted(definition).iter().any(|(place, _)| {
        !place.starts_with(ENVIRONMENT)
            || known.is_none_or(|past| !values::are_same_at(&past.definition, definition, place))
    })
}

/// Lists the variables that `environment` names without a value, and that had one in the `past`.
/// Compose leaves them out without a warning.
fn no_longer_passed<'d>(new_definition: &'d Value, past: &ServiceRecord) -> Vec<&'d str> {
    let had_value =
        |name: &&str| ServiceView::recorded(past).variable(name).is_some_and(|it| !it.is_empty());
    ServiceView::of(new_definition).unset_variables().filter(had_value).collect()
}

/// Returns true if the compose service already did without the variable. The container is asked
/// before the record, because somebody may have created it by hand with a variable of their shell.
fn was_missing(
    variable: &UnsetVariable,
    new_definition: &Value,
    past: &ServiceRecord,
    container: Option<&Inspected>,
) -> bool {
    let before = values::with_image(past.definition.clone(), &past.image);
    // The record lists the variables that were unset at the deployment. That list is not used for
    // containers that renew took over, and that were not created as git declares (`unlike`).
    let is_recorded = past.unlike.is_none() && past.unset.contains(&variable.id);
    // A place is a spot of the definition that uses the variable. It passes if the container has
    // the new value there already. Otherwise the container has to match the record, and the record
    // has to show the variable as unset, or the same value as the new definition.
    variable.places.iter().all(|place| {
        let [as_now, as_before] =
            [new_definition, &before].map(|it| has_value(container?, it, place));
        as_now == Some(true)
            || as_before.unwrap_or(past.is_known())
                && (is_recorded || values::are_same_at(&before, new_definition, place))
    })
}

/// Tells if a container has the value that a definition has at a JSON `pointer`. Returns `None` for
/// a place that cannot be compared with what the engine shows.
fn has_value(container: &Inspected, definition: &Value, pointer: &str) -> Option<bool> {
    Some(match values::shown_at(definition, pointer)? {
        ShownValue::Variable { name, value } => {
            container.env.0.contains(&format!("{name}={value}"))
        }
        ShownValue::Label { name, value } => container.labels.get(&name) == Some(&value),
        ShownValue::MountPath(path) => {
            let mut ends = container.mounts.iter().flat_map(|it| [&it.source, &it.destination]);
            ends.any(|end| end.trim_end_matches('/') == path.trim_end_matches('/'))
        }
    })
}

fn newly_missing(name: &str, labels: &[&str]) -> Problem {
    Problem::setup(
        Cause::UnsetVariable,
        format!("{name} would get a blank for {}, which nothing sets", labels.join(", ")),
        "set it in `.env` or env_file, or give it a default (`${NAME:-value}`); for a literal `$`, \
         put the value in single quotes in an env file",
    )
}
