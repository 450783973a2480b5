//! The record as format 1 has it in the file.
//!
//! That format keeps many unrelated facts under the key `pending`, and has other names than the source. It
//! stays so, since the trial of a self-update has to write what the version before it reads.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use crate::decide::plan::Database;
use crate::state::containers::health_baseline::HealthBaseline;
use crate::state::record::FORMAT;
use crate::state::record::approvals::Approvals;
use crate::state::record::consent::Consent;
use crate::state::record::extra_network::ExtraNetwork;
use crate::state::record::layer_search::SlowSearch;
use crate::state::record::move_over::MoveOver;
use crate::state::record::pending::{Pending, PendingChange, SharedTag, StackFiles};
use crate::state::record::secret_values::RecordSecrets;
use crate::state::record::selection::Selection;
use crate::state::record::settings::StackSettings;
use crate::state::record::sites::SitesBefore;
use crate::state::record::stops::Look;
use crate::state::record::succession::Succession;
use crate::state::record::upgrade::Spared;
use crate::state::storage::file::{FileFormat, is_zero};
use crate::state::{
    Attempt, DataRecord, Delays, Hold, Images, LeftDown, Probation, Projects, Quarantines, Record,
    RollbackOrder, ServiceRecord,
};
use renew_base::sys::sha256::sha256;

impl Serialize for Record {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        StoredRecord::from(self.clone()).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Record {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Record, D::Error> {
        StoredRecord::deserialize(deserializer).map(Record::from)
    }
}

/// Its members are the keys of the file. [`Record`] says what they hold.
#[derive(Serialize, Deserialize)]
struct StoredRecord {
    format: FileFormat<FORMAT>,
    #[serde(default)]
    commit: String,
    #[serde(default)]
    at: Option<DateTime<Utc>>,
    #[serde(default)]
    projects: Projects,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    left: Projects,
    #[serde(default)]
    paths: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    attempts: BTreeMap<String, BTreeMap<String, Attempt>>,
    #[serde(default, skip_serializing_if = "Images::is_empty")]
    images: Images,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    stopped: BTreeMap<String, DateTime<Utc>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    left_down: Vec<LeftDown>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    look: Option<Look>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    local_url_answered: Option<String>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    accepted: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "is_zero")]
    behind: bool,
    #[serde(default, skip_serializing_if = "is_zero")]
    release: u64,
    #[serde(default, skip_serializing_if = "is_zero")]
    provisional: bool,
    #[serde(default, skip_serializing_if = "is_zero")]
    newest_release: u64,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    quarantine: Quarantines,
    #[serde(default, skip_serializing_if = "Delays::is_empty")]
    delays: Delays,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    probation: Option<Probation>,
    #[serde(default, skip_serializing_if = "is_zero")]
    went_back: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    hold: Option<Hold>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    order: Option<RollbackOrder>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    succession: Option<Succession>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    selection: Option<Selection>,
    #[serde(default, skip_serializing_if = "is_zero")]
    approvals: Approvals,
    #[serde(default, skip_serializing_if = "is_zero")]
    pending: StoredPending,
    #[serde(default, skip_serializing_if = "is_zero")]
    settings: StackSettings,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    former_folders: BTreeSet<PathBuf>,
    #[serde(default, skip_serializing_if = "is_zero")]
    data: DataRecord,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    opened: BTreeSet<PathBuf>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    own_volumes: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "RecordSecrets::is_empty")]
    secrets: RecordSecrets,
}

#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct StoredPending {
    changes: Vec<PendingChange>,
    files: BTreeMap<PathBuf, StackFiles>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    networks: Vec<ExtraNetwork>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    left_networks: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "is_zero")]
    conduct: HealthBaseline,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    depends_on: BTreeMap<String, BTreeMap<String, BTreeSet<String>>>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    unmoved: BTreeSet<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    shared_tags: Vec<SharedTag>,
    #[serde(skip_serializing_if = "is_zero")]
    consent: Consent,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    searched: BTreeMap<String, BTreeSet<Database>>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    slow_searches: BTreeMap<String, SlowSearch>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    disposable: BTreeSet<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    moves_over: Vec<MoveOver>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sites: Option<SitesBefore>,
    #[serde(skip_serializing_if = "Option::is_none")]
    spared: Option<Vec<Spared>>,
}

impl From<StoredRecord> for Record {
    fn from(mut stored: StoredRecord) -> Record {
        stored.projects.values_mut().flat_map(|it| it.services.values_mut()).for_each(drop_develop);
        let pending = stored.pending;
        Record {
            commit: stored.commit,
            at: stored.at,
            projects: stored.projects,
            orphans: stored.left,
            paths: stored.paths,
            attempts: stored.attempts,
            images: stored.images,
            stopped_by_hand: stored.stopped,
            left_down: stored.left_down,
            look: stored.look,
            local_url_answered: stored.local_url_answered,
            accepted: stored.accepted,
            behind: stored.behind,
            release: stored.release,
            provisional: stored.provisional,
            newest_release: stored.newest_release,
            quarantine: stored.quarantine,
            delays: stored.delays,
            probation: stored.probation,
            went_back: stored.went_back,
            hold: stored.hold,
            order: stored.order,
            succession: stored.succession,
            selection: stored.selection,
            approvals: stored.approvals,
            pending: Pending {
                changes: pending.changes,
                files: pending.files,
                unmoved: pending.unmoved,
            },
            extra_networks: pending.networks,
            left_networks: pending.left_networks,
            health_baseline: pending.conduct,
            depends_on: pending.depends_on,
            shared_tags: pending.shared_tags,
            consent: pending.consent,
            layer_databases: pending.searched,
            slow_searches: pending.slow_searches,
            disposable_databases: pending.disposable,
            moves_over: pending.moves_over,
            sites_before: pending.sites,
            spared_by_upgrade: pending.spared,
            settings: stored.settings,
            former_folders: stored.former_folders,
            data: stored.data,
            decrypted_files: stored.opened,
            own_volumes: stored.own_volumes,
            secrets: stored.secrets,
        }
    }
}

impl From<Record> for StoredRecord {
    fn from(record: Record) -> StoredRecord {
        StoredRecord {
            format: FileFormat::default(),
            commit: record.commit,
            at: record.at,
            projects: record.projects,
            left: record.orphans,
            paths: record.paths,
            attempts: record.attempts,
            images: record.images,
            stopped: record.stopped_by_hand,
            left_down: record.left_down,
            look: record.look,
            local_url_answered: record.local_url_answered,
            accepted: record.accepted,
            behind: record.behind,
            release: record.release,
            provisional: record.provisional,
            newest_release: record.newest_release,
            quarantine: record.quarantine,
            delays: record.delays,
            probation: record.probation,
            went_back: record.went_back,
            hold: record.hold,
            order: record.order,
            succession: record.succession,
            selection: record.selection,
            approvals: record.approvals,
            pending: StoredPending {
                changes: record.pending.changes,
                files: record.pending.files,
                networks: record.extra_networks,
                left_networks: record.left_networks,
                conduct: record.health_baseline,
                depends_on: record.depends_on,
                unmoved: record.pending.unmoved,
                shared_tags: record.shared_tags,
                consent: record.consent,
                searched: record.layer_databases,
                slow_searches: record.slow_searches,
                disposable: record.disposable_databases,
                moves_over: record.moves_over,
                sites: record.sites_before,
                spared: record.spared_by_upgrade,
            },
            settings: record.settings,
            former_folders: record.former_folders,
            data: record.data,
            opened: record.decrypted_files,
            own_volumes: record.own_volumes,
            secrets: record.secrets,
        }
    }
}

/// Removes the `develop` section, which an older renew counted as part of the definition. The hash is
/// updated too, so that nothing restarts.
fn drop_develop(past: &mut ServiceRecord) {
    let service = past.definition.get_mut("service").and_then(Value::as_object_mut);
    if service.is_some_and(|service| service.remove("develop").is_some()) {
        past.definition_sha256 = sha256(past.definition.to_string().as_bytes());
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::state::Record;

    #[test]
    fn the_sites_before_a_change_open_whole() {
        for golden in [
            include_str!("../../../../tests/golden/pending-v1-sites.json"),
            include_str!("../../../../tests/golden/pending-v1-overtaken.json"),
        ] {
            let pending: Value = serde_json::from_str(golden).unwrap();
            let stored = json!({ "format": 1, "pending": pending });
            let record: Record = serde_json::from_value(stored).unwrap();
            assert!(record.sites_before.is_some());
            assert_eq!(json!(record)["pending"], pending);
        }
    }
}
