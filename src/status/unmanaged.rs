//! The stacks that no service has: those that were left running, and new ones in git.

use std::path::Path;

use super::HostStatus;
use super::needs_human::Attention;
use crate::config::Config;
use crate::config::discover::unclaimed;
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
        let is_used = |file: &Path| {
            let mut paths = self.services.iter().flat_map(|service| &service.record.paths);
            paths.any(|path| Path::new(path).ends_with(file))
        };
        let new = config
            .stored_folders()
            .load()
            .and_then(|all| unclaimed(&all, config, self.at, &is_used));
        self.warnings.extend(new.map(Attention::from));
    }
}
