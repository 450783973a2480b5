//! What lies outside renew's care: stacks that were left running, new ones in git, unused compose files,
//! and copies of data that have no service or that a build would take in.

use std::path::Path;

use super::needs_human::Attention;
use super::{HostStatus, ServiceStatus, stray_copies};
use crate::config::Config;
use crate::config::discover::{Omission, unclaimed};
use crate::problem::Cause;
use crate::state::{StateDir, left_running};

impl HostStatus {
    /// Adds a warning for each. Call it after the services are read.
    pub(super) fn add_unmanaged(&mut self, config: &Config, state: &StateDir) {
        for (name, left) in left_running::load(state) {
            let reason = Cause::ServiceRemoved;
            let part = Attention::new(Some(&name), reason.key(), left.message, left.resolution);
            self.warnings.push(Attention { since: Some(left.since), ..part });
        }
        for ServiceStatus { name, record, .. } in &self.services {
            self.warnings.extend(stray_copies::in_contexts(name, &record.data));
        }
        for name in state.recorded().iter().filter(|name| config.service(name).is_none()) {
            let rest = state.record(name).ok().filter(|record| record.projects.is_empty());
            self.warnings.extend(stray_copies::of_removed(name, &rest.unwrap_or_default().data));
        }
        let is_used = |file: &Path| {
            let mut paths = self.services.iter().flat_map(|service| &service.record.paths);
            paths.any(|path| Path::new(path).ends_with(file))
        };
        let Some(stored) = config.stored_folders().load() else { return };
        self.warnings.extend(unclaimed(&stored, config, self.at, &is_used).map(Attention::from));
        for Omission { service, warning, .. } in config.present_omissions(stored) {
            self.warnings.push(Attention { service, ..warning.into() });
        }
    }
}
