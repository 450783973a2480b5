//! The tools that stop containers and start them again, recognised by their labels. Plain values.

use std::collections::BTreeMap;

use crate::decide::named::named_enum;

named_enum! {
    /// A tool whose stops are respected under any `heal`.
    #[derive(PartialOrd, Ord)]
    pub enum StopTool {
        /// offen/docker-volume-backup, which stops a container while it copies the data.
        Backup = "docker-volume-backup",
        /// sablierapp/sablier, which stops a container until the next request.
        Sablier = "sablier",
    }
}

/// Their value is `true`, or the name of a group that one backup stops.
const BACKUP_LABELS: [&str; 2] = [
    "docker-volume-backup.stop-during-backup",
    "docker-volume-backup.stop-during-backup-no-restart",
];

/// The first of these that a container has decides.
const SABLIER_LABELS: [&str; 2] = ["sablier.enable", "sablier.group"];

impl StopTool {
    /// The tool that the labels of a container name. With both it is sablier, since a long stop is
    /// normal then.
    pub fn of(labels: &BTreeMap<String, String>) -> Option<StopTool> {
        if SABLIER_LABELS.iter().find_map(|name| labels.get(*name)).is_some_and(|it| is_on(it)) {
            return Some(StopTool::Sablier);
        }
        let mut values = BACKUP_LABELS.iter().filter_map(|name| labels.get(*name));
        values.any(|value| is_on(value)).then_some(StopTool::Backup)
    }
}

fn is_on(value: &str) -> bool {
    !value.is_empty() && !value.eq_ignore_ascii_case("false")
}

#[cfg(test)]
mod tests {
    use super::StopTool::{self, Backup, Sablier};

    #[test]
    fn labels_name_the_tool() {
        for (labels, tool) in [
            ("docker-volume-backup.stop-during-backup=true", Some(Backup)),
            ("docker-volume-backup.stop-during-backup=nightly", Some(Backup)),
            ("docker-volume-backup.stop-during-backup-no-restart=true", Some(Backup)),
            ("docker-volume-backup.stop-during-backup=false", None),
            ("docker-volume-backup.stop-during-backup=", None),
            ("docker-volume-backup.archive-pre=dump", None),
            ("sablier.enable=true", Some(Sablier)),
            ("sablier.group=blog", Some(Sablier)),
            ("sablier.enable=False sablier.group=blog", None),
            ("sablier.enable=true docker-volume-backup.stop-during-backup=true", Some(Sablier)),
            ("sablier.enable=false docker-volume-backup.stop-during-backup=true", Some(Backup)),
            ("traefik.http.middlewares.a.plugin.sablier.group=blog", None),
        ] {
            let pairs = labels.split(' ').filter_map(|label| label.split_once('='));
            let map = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
            assert_eq!(StopTool::of(&map), tool, "{labels}");
        }
    }
}
