//! Who makes what a container takes from others: another stack of the same service, or another service of
//! the configuration. Made by hand it would be in their way.

use super::{Candidate, Preflight};
use crate::decide::plan::ServiceKey;
use crate::docker::engine::ContainerId;
use crate::problem::Problem;
use crate::reconcile::context::Context;
use crate::reconcile::stack::providers::made_by;

/// Somebody of this configuration who makes a network, volume or container.
pub(super) struct Maker {
    /// Who, in words.
    pub words: String,
    /// Whether that happens before it is needed.
    pub comes: bool,
}

impl<'a> Preflight<'a> {
    /// The same check with knowledge of the other services of a pass; `name` is the one whose actions these
    /// are.
    #[must_use]
    pub fn among(self, cx: &'a Context<'a>, name: &'a str) -> Preflight<'a> {
        Preflight { among: Some((cx, name)), ..self }
    }

    /// The same check where these containers of other services give way.
    #[must_use]
    pub fn given(self, given: &'a [ContainerId]) -> Preflight<'a> {
        Preflight { given, ..self }
    }

    /// Who makes a network, volume or container with this name of the engine's.
    pub(super) fn maker(&self, kind: &str, name: &str) -> Option<Maker> {
        let what = format!("{kind} {name}");
        if let Some(stack) = self.stacks.list.iter().find(|stack| made_by(stack).contains(&what)) {
            let acts = |name: &str| {
                let key = ServiceKey::new(stack.project(), name);
                self.actions.iter().any(|action| action.makes() && action.belongs_to(&key))
            };
            let comes = stack.model().services().any(|(name, _)| acts(name));
            return Some(Maker { words: format!("project {}", stack.project()), comes });
        }
        let (cx, own) = self.among?;
        let (other, comes) = cx.maker(own, &what)?;
        Some(Maker { words: format!("service {other}"), comes })
    }

    /// The other service of the pass whose turn comes first, since it makes what this one needs.
    ///
    /// # Errors
    /// When the engine does not answer.
    pub fn comes_after(&self) -> Result<Option<String>, Problem> {
        let Some((cx, own)) = self.among else { return Ok(None) };
        for candidate in self.candidates() {
            for what in self.lacking(&candidate)? {
                if let Some((other, true)) = cx.maker(own, &what) {
                    return Ok(Some(other));
                }
            }
        }
        Ok(None)
    }

    /// What others make and is not there, as `network NAME`, `volume NAME` and `container NAME`; and networks
    /// of theirs that have a subnet which is wanted here: whoever makes them may be about to give it up.
    fn lacking(&self, candidate: &Candidate<'_>) -> Result<Vec<String>, Problem> {
        let mut lacking = self.parents_lacking(candidate)?;
        for name in candidate.model().external("networks", candidate.declared) {
            if !self.networks()?.iter().any(|one| one.name == name || one.id == name) {
                lacking.push(format!("network {name}"));
            }
        }
        let holders = self.holders_of_subnets(candidate)?.into_iter();
        lacking.extend(holders.map(|name| format!("network {name}")));
        for name in candidate.model().external("volumes", candidate.declared) {
            if !self.host.engine()?.has_volume(&name)? {
                lacking.push(format!("volume {name}"));
            }
        }
        Ok(lacking)
    }
}
