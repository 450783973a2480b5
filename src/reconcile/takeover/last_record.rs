//! Finds what renew has recorded before about containers that a takeover meets. Changes nothing.

use super::origin::Unrecorded;
use crate::context::Context;
use renew_core::state::ServiceRecord;

/// Finds an earlier record of the same containers: from before the compose service left git, or
/// from another service, present or former.
pub fn last_record(
    cx: &Context<'_>,
    own_service: &str,
    project: &str,
    unrecorded: &Unrecorded,
) -> Option<ServiceRecord> {
    for name in &cx.state.recorded() {
        let Ok(record) = cx.state.record(name) else { continue };
        for projects in [&record.projects, &record.orphans] {
            if let Some(past) = projects.get(project)
                && let Some(known) = past.services.get(&unrecorded.name)
                && unrecorded.containers.iter().all(|c| known.containers.contains(&c.id.0))
            {
                // The env file of another service says nothing about this one.
                let env_sha256 = known.env_sha256.clone().filter(|_| name == own_service);
                return Some(ServiceRecord { env_sha256, may_go: false, ..known.clone() });
            }
        }
    }
    None
}
