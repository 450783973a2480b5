//! The conditions that follow from containers which renew leaves down. Reads no file.

use chrono::{DateTime, TimeDelta, Utc};

use super::HostStatus;
use super::needs_human::Attention;
use crate::decide::plan::StopTool;
use crate::state::LeftDown;
use crate::state::StoredKey::Known;

/// A backup that keeps a container stopped for longer has probably died.
const BACKUP_MAX: TimeDelta = TimeDelta::hours(6);

const BACKUP_OVERDUE: &str = "backup_overdue";
const RERUN_FAILED: &str = "rerun_failed";

impl HostStatus {
    /// Reports the containers that a service had left down when they were last `seen`.
    pub(super) fn add_left_down(&mut self, name: &str, entries: &[LeftDown], seen: DateTime<Utc>) {
        for entry in entries {
            let member = &entry.compose_service;
            let (list, part) = match entry.stopped_by {
                Some(Known(StopTool::Backup)) if seen - entry.since > BACKUP_MAX => {
                    let hours = BACKUP_MAX.num_hours();
                    let message = format!(
                        "{member} has been stopped for a backup for more than {hours} hours"
                    );
                    let resolution = format!(
                        "look at the log of docker-volume-backup; if no backup runs, \
                         `renew compose {name} -- start {member}`"
                    );
                    let part = Attention::new(Some(name), BACKUP_OVERDUE, message, resolution);
                    (&mut self.needs_human, part)
                }
                Some(_) => continue,
                None => {
                    let resolution = format!("look at `renew compose {name} -- logs {member}`");
                    let part =
                        Attention::new(Some(name), RERUN_FAILED, entry.describe(), resolution);
                    (&mut self.warnings, part)
                }
            };
            list.push(Attention { since: Some(entry.since), ..part });
        }
    }

    /// Replaces the stored stops of tools by those that the engine shows now.
    pub(crate) fn update_suspended(&mut self, name: &str, entries: Vec<LeftDown>) {
        self.needs_human
            .retain(|part| part.reason != BACKUP_OVERDUE || part.service.as_deref() != Some(name));
        self.add_left_down(name, &entries, self.at);
        if let Some(service) = self.services.iter_mut().find(|service| service.name == name) {
            service.record.left_down.retain(|entry| entry.stopped_by.is_none());
            service.record.left_down.extend(entries);
        }
    }
}
