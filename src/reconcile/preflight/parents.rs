//! Containers that one is to share something with and that a compose file calls by name: they have to be there,
//! and to run where it joins what is theirs. Compose finds out when the old container is gone.

use serde_json::Value;

use super::{Candidate, Doomed, Preflight};
use crate::decide::plan::{Parent, ServiceKey, Shared, Step, is_name_of};
use crate::docker::engine::{ContainerId, State};
use crate::problem::{Cause, Problem};
use crate::reconcile::model::sharing;
use crate::reconcile::model::variables::plain;

/// What is wanted of another container.
#[derive(Debug, PartialEq, Eq)]
struct Need {
    /// Its name, or its id.
    of: String,
    /// What it is, as in "shares the network of".
    words: &'static str,
    /// Where the compose file says so.
    field: &'static str,
    /// Whether it has to run.
    alive: bool,
}

/// What keeps a need from being met.
enum Lack {
    Container,
    Life,
    /// Its shared memory is its own.
    Consent,
}

impl Preflight<'_> {
    /// The first container that is needed and will not be there; `doomed` are those that are not made.
    pub(super) fn parent(
        &self,
        candidate: &Candidate<'_>,
        doomed: &Doomed,
    ) -> Result<Option<Problem>, Problem> {
        for need in needs(candidate.declared) {
            if self.is_done(&need.of, doomed) {
                continue;
            }
            let Some(lack) = self.lack(&need)? else { continue };
            let Need { of, words, field, .. } = &need;
            let needs = format!("{} {words} the container {of}", candidate.name());
            let correct = format!("correct `{field}:` in the compose file");
            let (why, way) = match lack {
                Lack::Container => ("does not exist", format!("make and start {of}, or {correct}")),
                Lack::Life => ("does not run", format!("`docker start {of}`, or {correct}")),
                Lack::Consent => {
                    ("keeps it to itself", format!("make {of} with `ipc: shareable`, or {correct}"))
                }
            };
            let (why, way) = match self.maker("container", of) {
                Some(maker) if maker.comes => continue,
                Some(maker) => (
                    format!("{why}, and {} makes it", maker.words),
                    format!("see with `renew status` what keeps {} from it", maker.words),
                ),
                None => (why.to_owned(), way),
            };
            let message = format!("{needs}, which {why}");
            return Ok(Some(Problem::engine(Cause::ContainerMissing, message, way)));
        }
        Ok(None)
    }

    /// The containers that are needed and cannot be had now, as `container NAME`.
    pub(super) fn parents_lacking(
        &self,
        candidate: &Candidate<'_>,
    ) -> Result<Vec<String>, Problem> {
        let mut lacking = Vec::new();
        for need in needs(candidate.declared) {
            if !self.is_done(&need.of, &Doomed::new()) && self.lack(&need)?.is_some() {
                lacking.push(format!("container {}", need.of));
            }
        }
        Ok(lacking)
    }

    /// Whether this run makes or starts a container with this name.
    fn is_done(&self, container: &str, doomed: &Doomed) -> bool {
        let acts = |action: &&super::Action| {
            matches!(action.step, Step::Start | Step::Recreate)
                && !doomed.contains_key(&action.key())
        };
        self.actions.iter().filter(acts).any(|action| self.is_of(container, &action.key()))
    }

    fn is_of(&self, container: &str, key: &ServiceKey) -> bool {
        self.declared(key).is_some_and(|(_, declared)| {
            let own = declared["container_name"].as_str().map(plain);
            is_name_of(container, key, own.as_deref())
        })
    }

    fn lack(&self, need: &Need) -> Result<Option<Lack>, Problem> {
        let found = self.host.engine()?.inspect(&ContainerId(need.of.clone()))?;
        let Some(found) = found.filter(|found| !self.goes(&found.id)) else {
            return Ok(Some(Lack::Container));
        };
        let lives = matches!(found.state, State::Running | State::Paused);
        let shares = need.field != "ipc" || !matches!(&*found.ipc_mode, "private" | "none");
        Ok(match (lives || !need.alive, shares) {
            (false, _) => Some(Lack::Life),
            (true, false) => Some(Lack::Consent),
            (true, true) => None,
        })
    }
}

/// What a compose service needs of containers that it calls by name.
fn needs(declared: &Value) -> Vec<Need> {
    let tied = sharing::of(declared).into_iter().filter_map(|tie| match tie.parent {
        Parent::Container(of) => Some(Need {
            of: plain(&of),
            words: tie.shared.phrase(),
            field: tie.shared.mode_key().unwrap_or("volumes_from"),
            alive: tie.shared != Shared::Volumes,
        }),
        Parent::Service(_) => None,
    });
    // Elsewhere than in docker's own bridge a link is another name, and nobody looks who has it.
    let links = declared["external_links"].as_array().into_iter().flatten();
    let links = links.filter(|_| declared["network_mode"] == "bridge").filter_map(Value::as_str);
    let linked = links.map(|link| Need {
        of: plain(link.split(':').next().unwrap_or(link)),
        words: "is linked to",
        field: "external_links",
        alive: true,
    });
    tied.chain(linked).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::needs;

    #[test]
    fn what_is_needed_of_containers_with_a_name() {
        for (declared, expected) in [
            (json!({}), ""),
            (json!({"network_mode": "service:x", "volumes_from": ["x"]}), ""),
            (json!({"network_mode": "container:vpn"}), "network_mode vpn alive"),
            (json!({"ipc": "container:a", "pid": "container:b"}), "ipc a alive, pid b alive"),
            (json!({"volumes_from": ["container:data:ro", "x:ro"]}), "volumes_from data"),
            (json!({"external_links": ["db:sql"], "networks": {"default": null}}), ""),
            (
                json!({"external_links": ["db:sql", "web"], "network_mode": "bridge"}),
                "external_links db alive, external_links web alive",
            ),
        ] {
            let words = needs(&declared).into_iter().map(|need| {
                format!("{} {}{}", need.field, need.of, if need.alive { " alive" } else { "" })
            });
            assert_eq!(words.collect::<Vec<_>>().join(", "), expected, "{declared}");
        }
    }
}
