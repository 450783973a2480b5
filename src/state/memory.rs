//! What the planner may know of a record. Reads no file.

use super::record::{ProjectRecord, Record, ServiceRecord};
use crate::decide::plan::{Memory, ProjectMemory, ServiceMemory};

impl Record {
    /// What the planner may know of it.
    #[must_use]
    pub fn memory(&self) -> Memory {
        let service = |record: &ServiceRecord| ServiceMemory {
            definition: record.compared_sha256().to_owned(),
            files: record.files.clone(),
            env: record.env_sha256.clone(),
            replicas: record.replicas,
            completed: record.completed,
            unlike: record.unlike.as_ref().map(|unlike| unlike.how.clone()).unwrap_or_default(),
            first_seen: record.first_seen.clone(),
            difference: String::new(),
        };
        let project = |record: &ProjectRecord| ProjectMemory {
            topology: record.topology.clone(),
            services: record.services.iter().map(|(n, s)| (n.clone(), service(s))).collect(),
        };
        Memory {
            projects: self.projects.iter().map(|(n, p)| (n.clone(), project(p))).collect(),
            accepted: self.accepted.clone(),
        }
    }
}
