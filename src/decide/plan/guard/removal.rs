//! The danger of taking a whole stack down.

use std::collections::BTreeSet;

use super::danger::{Danger, DangerKind};
use crate::decide::plan::leaving::Leaving;
use crate::decide::plan::mounts::MountSource;
use crate::decide::plan::types::Observed;

/// The dangers of a removal. Each covers a whole project, so that none goes in part.
pub fn removal(leaving: &Leaving, observed: &Observed) -> Vec<Danger> {
    let (Leaving { folder, removed, doubt, .. }, mut found) = (leaving, Vec::new());
    for project in removed.iter().map(|key| &key.project).collect::<BTreeSet<_>>() {
        let keys = removed.iter().filter(|key| key.project == *project);
        let mut mounts = keys.flat_map(|key| observed.present(key)).flat_map(|it| &it.mounts);
        let anonymous = mounts.find(|it| matches!(it.source, MountSource::Anonymous(_)));
        let anonymous = anonymous.map(|mount| {
            format!("{} is {}, which a revert would not find again", mount.target, mount.source)
        });
        let reasons: Vec<String> = doubt.map(str::to_owned).into_iter().chain(anonymous).collect();
        found.extend((!reasons.is_empty()).then(|| Danger {
            kind: DangerKind::Removal,
            project: project.clone(),
            services: BTreeSet::new(),
            topology: String::new(),
            description: format!("{folder} would be taken down: {}", reasons.join("; ")),
            way_out: "revert the commit; or if it is meant".to_owned(),
            fingerprint: format!("removal {project}: {folder}"),
        }));
    }
    found
}
