//! Conversion of a record into the planner's input. Reads no file.

use std::collections::BTreeMap;

use super::Record;
use super::projects::{ProjectRecord, ServiceRecord};
use crate::decide::plan::{Memory, ProjectMemory, ServiceMemory, once_used};
use renew_base::maps::IntoMap;

impl Record {
    /// Returns the part of the record that the planner needs.
    pub fn memory(&self) -> Memory {
        let used = self.consent.used.iter().map(|fingerprint| once_used(fingerprint));
        let mut projects = self.projects.iter().map(|(n, p)| (n.clone(), project(p))).into_map();
        // These files count as changed whatever git has now, so that they are read again.
        for (key, path) in self.sites_before.iter().flat_map(|before| &before.signalled) {
            let project = projects.get_mut(&key.project);
            if let Some(service) = project.and_then(|it| it.services.get_mut(&key.service)) {
                service.files.insert(path.clone(), String::new());
            }
        }
        Memory { projects, accepted: self.accepted.iter().cloned().chain(used).collect() }
    }
}

fn project(record: &ProjectRecord) -> ProjectMemory {
    ProjectMemory {
        topology: record.topology.clone(),
        services: record.services.iter().map(|(n, s)| (n.clone(), service(s))).into_map(),
    }
}

fn service(record: &ServiceRecord) -> ServiceMemory {
    ServiceMemory {
        is_job: record.is_job(),
        image: record.image.clone(),
        image_id: record.image_id.clone(),
        definition: record.compared_sha256().to_owned(),
        files: record.files.clone(),
        env: record.env_sha256.clone(),
        replicas: record.replicas,
        completed: record.completed,
        unlike: record.unlike.as_ref().map(|unlike| unlike.how.clone()).unwrap_or_default(),
        elsewhere: record.elsewhere.clone(),
        binds_elsewhere: record.binds_elsewhere.clone(),
        mounted_otherwise: record.other_mounts().into_map(),
        data_mounts: BTreeMap::new(),
        rotated_files: Vec::new(),
        first_seen: record.first_seen.clone(),
        difference: String::new(),
    }
}
