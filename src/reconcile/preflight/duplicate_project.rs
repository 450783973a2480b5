//! A stack that runs already, under the name of another project: made a second time, both would write the
//! same data.

use super::{Candidate, Preflight};
use crate::decide::plan::ServiceKey;
use crate::docker::engine::Container;
use crate::problem::{Cause, Problem};
use crate::reconcile::model::data::{writes, written_by};

impl Preflight<'_> {
    /// A container of another project that nobody here declares, with the name of this compose service and all
    /// the data that it would write. Only asked of one that is made for the first time.
    pub(super) fn twin(&self, candidate: &Candidate<'_>) -> Result<Option<Problem>, Problem> {
        let ServiceKey { project, service: name } = &candidate.key;
        let is_known = self.sight.of(&candidate.key).next().is_some()
            || self.sight.record.service(&candidate.key).is_some();
        let data = writes(candidate.model(), candidate.declared);
        if is_known || data.is_empty() {
            return Ok(None);
        }
        let is_twin = |one: &&Container| {
            let theirs = written_by(one);
            one.compose_service == *name
                && !one.project.is_empty()
                && one.project != *project
                && !self.goes(&one.id)
                && data.iter().all(|place| theirs.contains(place))
        };
        let Some(twin) = self.running()?.iter().find(is_twin) else { return Ok(None) };
        // Whoever declares both means it.
        let Some((cx, _)) = self.among else { return Ok(None) };
        if cx.declared_here().map_or(true, |all| all.contains_key(&twin.project)) {
            return Ok(None);
        }
        let (theirs, id) = (&twin.project, twin.id.short());
        Ok(Some(Problem::engine(
            Cause::RunsAlready,
            format!(
                "{name} runs already, in project {theirs} ({id}), and writes {}, as this one would",
                data[0]
            ),
            format!(
                "set compose_project_name to {theirs}, which takes over what runs; or take that down \
                 first: `docker compose -p {theirs} down`"
            ),
        )))
    }
}
