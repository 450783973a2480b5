//! Reads from the engine's events how containers have ended that no longer exist. A missing event
//! proves nothing, since the engine keeps only its last 256.

use std::collections::BTreeMap;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::json;

use super::client::Engine;
use super::containers::{ONE_OFF, PROJECT};
use super::error::EngineError;
use super::events::{ENDING_SIGNALS, EVER, Ending, SERVICE, between};
use super::wire;

/// The longest time between the removal of a container and the event of the prune that did it.
const PRUNE_DELAY: TimeDelta = TimeDelta::seconds(30);

/// What the engine remembers of a container that was removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Removal {
    pub id: String,
    /// Its labels, beside some attributes of an event.
    pub labels: BTreeMap<String, String>,
    /// The end of its last run.
    pub ending: Ending,
    pub ended: DateTime<Utc>,
    pub removed: DateTime<Utc>,
    /// The last time at which it exited by itself with an error.
    pub crashed: Option<DateTime<Utc>>,
    /// True if its health check failed last; `None` if the engine remembers no result.
    pub was_unhealthy: Option<bool>,
}

/// Lists the removed containers of a compose service whose last end the engine remembers, in the
/// order of those ends. Those of `docker compose run` are left out.
///
/// # Errors
/// See [`EngineError`].
pub fn removals(
    engine: &Engine,
    project: &str,
    compose_service: &str,
    now: DateTime<Utc>,
) -> Result<Vec<Removal>, EngineError> {
    let labels = [format!("{PROJECT}={project}"), format!("{SERVICE}={compose_service}")];
    let filters = json!({ "type": ["container"], "label": labels });
    Ok(read(between(engine, &filters, EVER, now)?.into_iter()))
}

/// Returns true if a prune of containers has ended right after a `removal`.
///
/// # Errors
/// See [`EngineError`].
pub fn was_pruned(
    engine: &Engine,
    removal: &Removal,
    now: DateTime<Utc>,
) -> Result<bool, EngineError> {
    let filters = json!({ "type": ["container"], "event": ["prune"] });
    let until = now.min(removal.removed + PRUNE_DELAY);
    Ok(!between(engine, &filters, removal.removed, until)?.is_empty())
}

fn read(events: impl Iterator<Item = wire::Event>) -> Vec<Removal> {
    let (mut existing, mut removed) = (BTreeMap::new(), Vec::new());
    for wire::Event { action, actor, time_nano, .. } in events {
        let at = DateTime::from_timestamp_nanos(time_nano);
        let attribute = |name| actor.attributes.get(name).map_or("", String::as_str);
        if attribute(ONE_OFF).eq_ignore_ascii_case("true") {
            continue;
        }
        let container = existing.entry(actor.id.clone()).or_insert_with(|| Removal {
            id: actor.id.clone(),
            labels: actor.attributes.clone(),
            ending: Ending::Forgotten,
            ended: at,
            removed: at,
            crashed: None,
            was_unhealthy: None,
        });
        // Podman has other names for an exit and a removal.
        let ending = match (action.as_str(), container.ending) {
            ("start", _) => Ending::Forgotten,
            ("stop", _) => Ending::Stopped,
            ("kill", _) if ENDING_SIGNALS.contains(&attribute("signal")) => Ending::Stopped,
            ("kill", Ending::Forgotten) => Ending::Signalled,
            ("die" | "died", Ending::Forgotten) => {
                container.crashed = (attribute("exitCode") != "0").then_some(at);
                Ending::ByItself
            }
            ("die" | "died", ending) => ending,
            ("destroy" | "remove", _) => {
                container.removed = at;
                removed.extend(existing.remove(&actor.id));
                continue;
            }
            (other, _) => {
                if let Some(health) = other.strip_prefix("health_status: ") {
                    container.was_unhealthy = Some(health == "unhealthy");
                }
                continue;
            }
        };
        (container.ending, container.ended) = (ending, at);
    }
    removed.retain(|it| it.ending != Ending::Forgotten);
    removed.sort_by_key(|it| it.ended);
    removed
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Ending::{ByItself, Signalled, Stopped};
    use super::{ONE_OFF, read};
    use crate::docker::engine::events::parse_events;

    #[test]
    fn the_last_run_of_a_removed_container_decides() {
        for (actions, one_off, expected) in [
            ("kill:15 die stop destroy", "False", Some(Stopped)),
            ("kill:28 kill:9 stop die destroy", "False", Some(Stopped)),
            ("stop destroy", "False", Some(Stopped)),
            ("die start die stop destroy", "False", Some(Stopped)),
            ("kill:9 die destroy", "False", Some(Signalled)),
            ("kill:15 die stop start kill:9 die destroy", "False", Some(Signalled)),
            ("kill:15 die stop start died remove", "False", Some(ByItself)),
            ("destroy", "False", None),
            ("kill:15 die stop", "False", None),
            ("kill:15 die stop destroy", "True", None),
        ] {
            let mut body = String::new();
            for (time, word) in actions.split(' ').enumerate() {
                let (action, signal) = word.split_once(':').unwrap_or((word, ""));
                let attributes = json!({ "signal": signal, ONE_OFF: one_off });
                let actor = json!({ "ID": "a", "Attributes": attributes });
                body += &json!({ "Action": action, "timeNano": time, "Actor": actor }).to_string();
            }
            let found = read(parse_events(body.as_bytes()));
            assert_eq!(found.last().map(|it| it.ending), expected, "{actions}");
        }
    }
}
