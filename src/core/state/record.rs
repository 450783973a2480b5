//! The record of a service, which describes its current release. A versioned format: a file of a
//! newer renew is never overwritten, and a broken one never stops a run.

pub mod approvals;
pub(super) mod attempt;
pub mod consent;
pub(super) mod delays;
pub mod extra_network;
pub mod faults;
pub mod layer_search;
pub(super) mod left_down;
pub(super) mod memory;
pub mod move_over;
pub(super) mod order;
pub mod pending;
pub(super) mod projects;
pub(super) mod quarantine;
pub(super) mod secret_values;
pub mod selection;
pub mod settings;
pub mod sites;
pub mod stops;
pub mod succession;
pub mod upgrade;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use chrono::{DateTime, Utc};

use super::containers::health_baseline::HealthBaseline;
use super::images::Images;
use super::snapshots::{DataCopy, DataRecord};
use super::storage::{checksum, file};
use crate::decide::plan::{Database, ServiceKey};
use approvals::Approvals;
use attempt::Attempt;
use consent::Consent;
use delays::Delays;
use extra_network::ExtraNetwork;
use layer_search::SlowSearch;
use left_down::LeftDown;
use move_over::MoveOver;
use order::RollbackOrder;
use pending::{Pending, SharedTag, use_renew_compose};
use projects::{Projects, ServiceRecord};
use quarantine::{Hold, Probation, Quarantine, Quarantines};
use renew_base::problem::{Cause, Problem};
use renew_base::secrets;
use secret_values::RecordSecrets;
use selection::Selection;
use settings::StackSettings;
use sites::SitesBefore;
use stops::{Look, Stop};
use succession::{Succession, Successor};
use upgrade::Spared;

/// The format this renew writes. It reads this one and all before.
pub(super) const FORMAT: u32 = 1;

/// Everything remembered of one service of the configuration. `state::stored` has its form in the file.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Record {
    /// The commit of the last change or adoption; empty before the first.
    pub commit: String,
    /// Time of that change or adoption.
    pub at: Option<DateTime<Utc>>,
    /// By compose project.
    pub projects: Projects,
    /// Compose services that git no longer declares and that still have containers.
    pub orphans: Projects,
    /// Paths of the repository that the release uses; a folder stands for all below it.
    pub paths: BTreeSet<String>,
    /// Changes that were begun and are not known to be good, by compose project and service.
    /// Written before the change: after a kill it proves what was done.
    pub attempts: BTreeMap<String, BTreeMap<String, Attempt>>,
    /// Images that were pulled for it, and those it ran before.
    pub images: Images,
    /// Containers that a person stopped, and when each ended. The engine forgets that soon.
    pub stopped_by_hand: BTreeMap<String, DateTime<Utc>>,
    /// Containers that the last run left down whatever `heal` says.
    pub left_down: Vec<LeftDown>,
    /// What the last run saw running, and the stops on purpose that it found.
    pub look: Option<Look>,
    /// `health.local_url`, once it has answered with success. Only then does a failure count.
    pub local_url_answered: Option<String>,
    /// Fingerprints of the refused changes that an operator accepted.
    pub accepted: BTreeSet<String>,
    /// True if only a part of the service has moved on to a commit newer than `commit`.
    pub behind: bool,
    /// The number of the current release.
    pub release: u64,
    /// True while the first deployment has not succeeded. The record is no release then.
    pub provisional: bool,
    /// The highest number that any release had.
    pub newest_release: u64,
    /// Targets that failed, by compose project and service.
    pub quarantine: Quarantines,
    /// Back-offs of failed starts and pulls.
    pub delays: Delays,
    /// The probation of the last change.
    pub probation: Option<Probation>,
    /// True if the last change failed and was rolled back.
    pub went_back: bool,
    /// An operator's order to stay on this release.
    pub hold: Option<Hold>,
    /// An operator's order to go back, until a run has carried it out.
    pub order: Option<RollbackOrder>,
    /// The new stacks that take over, if this one has left git.
    pub succession: Option<Succession>,
    /// The changes that wait for a person, or have been approved.
    pub approvals: Approvals,
    /// The changes that the last run left undone.
    pub pending: Pending,
    /// The networks that were joined by hand, and that containers to come are to get.
    pub extra_networks: Vec<ExtraNetwork>,
    /// The networks that a rollback could not take back: the id of each, by its name.
    pub left_networks: BTreeMap<String, String>,
    /// The measure for the versions to come.
    pub health_baseline: HealthBaseline,
    /// The `depends_on` of the release, which is no part of a definition, by project and compose service.
    pub depends_on: BTreeMap<String, BTreeMap<String, BTreeSet<String>>>,
    /// The tags that this service has moved away from the images of others.
    pub shared_tags: Vec<SharedTag>,
    /// The requests to accept refused changes, and the consents that commits have given.
    pub consent: Consent,
    /// The databases in the own layer of the containers that were searched for a change, by container id.
    pub layer_databases: BTreeMap<String, BTreeSet<Database>>,
    /// The searches among those that have taken long, by container id.
    pub slow_searches: BTreeMap<String, SlowSearch>,
    /// The consents to lose such databases at every change.
    pub disposable_databases: BTreeSet<String>,
    /// What the compose services found that have moved over from another directory.
    pub moves_over: Vec<MoveOver>,
    /// The sites that answered before the change that is under way.
    pub sites_before: Option<SitesBefore>,
    /// What the upgrade has left as it was; `None` in the record of a renew that built nothing unasked.
    pub spared_by_upgrade: Option<Vec<Spared>>,
    /// What has selected its compose services; `None` until a run has noted that.
    pub selection: Option<Selection>,
    /// The settings from its compose files.
    pub settings: StackSettings,
    /// The folders of the repository that its compose files have left. Its containers may still name one.
    pub former_folders: BTreeSet<PathBuf>,
    /// Snapshots, and data that a restore has set aside.
    pub data: DataRecord,
    /// The decrypted files in the state directory that a release or a target of it has had.
    pub decrypted_files: BTreeSet<PathBuf>,
    /// The volumes that it has used under `contained`. They stay its own when its folder leaves.
    pub own_volumes: BTreeSet<String>,
    /// The values in this record that must not appear in output.
    pub secrets: RecordSecrets,
}

impl Record {
    /// Returns true if somebody has agreed to lose a database in the containers of a compose service.
    pub fn may_lose(&self, key: &ServiceKey, database: &Database) -> bool {
        layer_search::may_lose(&self.disposable_databases, &self.accepted, key, database)
    }

    /// Parses a record. A broken one counts as empty: the containers are adopted again, which never
    /// restarts anything.
    ///
    /// # Errors
    /// Fails if a newer renew wrote the file: ignoring it could undo that renew's decisions.
    pub fn parse(text: &[u8], path: &Path) -> Result<Record, Problem> {
        let broken = |cause: String| {
            log::warn!(
                "{} is broken ({cause}): the running containers are adopted again, nothing is restarted",
                path.display()
            );
            Record::default()
        };
        if !checksum::is_intact(text) {
            return Ok(broken("its checksum does not match".to_owned()));
        }
        file::check_format(text, FORMAT, path)?;
        Ok(serde_json::from_slice(text).unwrap_or_else(|cause| broken(cause.to_string())))
    }

    /// Returns true if a file does not parse or fails its checksum.
    pub(super) fn is_broken(text: &[u8]) -> bool {
        !checksum::is_intact(text) || serde_json::from_slice::<Record>(text).is_err()
    }

    /// The bytes of the file.
    pub fn render(&self) -> Vec<u8> {
        file::render(self)
    }

    /// The entry of a compose service in the current release, to be changed.
    pub fn service_mut(&mut self, key: &ServiceKey) -> Option<&mut ServiceRecord> {
        self.projects.get_mut(&key.project)?.services.get_mut(&key.service)
    }

    /// The stops on purpose that the last run has found.
    pub fn stops(&self) -> &[Stop] {
        self.look.as_ref().map_or(&[], |look| &look.stops)
    }

    /// Returns true if git adds a compose service to the release, and the last run has held it back.
    pub fn awaits_first_start(&self, key: &ServiceKey) -> bool {
        self.pending.of(key).is_some() && self.service(key).is_none() && self.is_release()
    }

    /// The warning for a `service` whose release has an image that one of these `tags` has left.
    pub fn warning_of(&self, service: &str, tags: &[SharedTag]) -> Option<Problem> {
        let mut versions = Vec::new();
        for (key, past) in self.services().filter(|(_, past)| past.replicas > 0) {
            if tags.iter().any(|tag| tag.reference == past.image && tag.from == past.image_id) {
                versions.push(format!("{} with the new image of {}", key.service, past.image));
            }
        }
        let message = format!(
            "another service has moved a tag, so `docker compose up -d` by hand would start {}",
            self.hide_secrets(&versions.join(", "))
        );
        (!versions.is_empty())
            .then(|| Problem::setup(Cause::StartsByHand, message, use_renew_compose(service)))
    }

    /// The direct dependencies of a compose service in the release, if it is known to have any.
    pub fn dependencies_of(&self, key: &ServiceKey) -> Option<&BTreeSet<String>> {
        self.depends_on.get(&key.project)?.get(&key.service)
    }

    /// Returns true if a change is pending, and the last one was not rolled back.
    pub fn has_untried_change(&self) -> bool {
        !self.pending.changes.is_empty() && !self.went_back
    }

    /// Finds a compose service of the current release.
    pub fn service(&self, key: &ServiceKey) -> Option<&ServiceRecord> {
        self.projects.get(&key.project)?.services.get(&key.service)
    }

    /// Finds a compose service that has left git with an earlier release, and still has containers.
    pub fn orphan(&self, key: &ServiceKey) -> Option<&ServiceRecord> {
        self.orphans.get(&key.project)?.services.get(&key.service)
    }

    /// Lists the compose services of the current release.
    pub fn services(&self) -> impl Iterator<Item = (ServiceKey, &ServiceRecord)> {
        projects::services(&self.projects)
    }

    /// Lists those of them that are jobs.
    pub fn jobs(&self) -> impl Iterator<Item = (ServiceKey, &ServiceRecord)> {
        self.services().filter(|(_, released)| released.is_job())
    }

    /// Returns true if something has been deployed and verified, or taken over.
    pub fn is_release(&self) -> bool {
        !self.provisional && self.services().next().is_some()
    }

    /// The named volumes of the current release.
    pub fn volumes(&self) -> BTreeSet<String> {
        let declared = self
            .services()
            .filter_map(|(_, past)| past.definition["volumes"].as_object())
            .flatten();
        declared.filter_map(|(_, volume)| Some(volume["name"].as_str()?.to_owned())).collect()
    }

    /// The compose services for which it has made way.
    pub fn successors(&self) -> impl Iterator<Item = &Successor> {
        self.succession.iter().flat_map(|it| &it.successors)
    }

    /// The newest failed target of a compose service.
    pub fn last_quarantine(&self, key: &ServiceKey) -> Option<&Quarantine> {
        self.quarantine.get(&key.project)?.get(&key.service)?.last()
    }

    /// The unfinished attempt to change one compose service.
    pub fn attempt(&self, key: &ServiceKey) -> Option<&Attempt> {
        self.attempts.get(&key.project)?.get(&key.service)
    }

    /// Lists reference and id of the images of the current release.
    pub fn image_pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        let services = self.projects.values().flat_map(|project| project.services.values());
        services.map(|service| (service.image.as_str(), service.image_id.as_str()))
    }

    /// Lists the ids of the images of the current release and of those kept for a rollback.
    pub fn needed_images(&self) -> impl Iterator<Item = &str> {
        let mounted = self.services().flat_map(|(_, past)| past.mounted_images());
        self.image_pairs().chain(mounted).map(|(_, id)| id).chain(self.images.kept())
    }

    /// Lists the compose services that were not created as git declares, each with its origin.
    pub fn unlike(&self) -> impl Iterator<Item = (&str, &str)> {
        let services = self.projects.values().flat_map(|past| &past.services);
        services
            .filter_map(|(name, past)| Some((name.as_str(), past.unlike.as_ref()?.how.as_str())))
    }

    /// Lets an image stand for one of the same sources that is gone.
    pub fn replace_image(&mut self, old: &str, new: &str) {
        projects::replace_image(&mut self.projects, old, new);
        for copy in &mut self.data.copies {
            let writers = std::mem::take(&mut copy.writers).into_iter();
            copy.writers = writers
                .map(|(key, id)| (key, if id == old { new.to_owned() } else { id }))
                .collect();
        }
    }

    /// Quarantines a target of a compose service.
    pub fn quarantine(&mut self, key: &ServiceKey, failed: Quarantine) {
        let services = self.quarantine.entry(key.project.clone()).or_default();
        quarantine::insert(services.entry(key.service.clone()).or_default(), failed);
    }

    /// Hides the secrets of this record in `text`.
    pub fn hide_secrets(&self, text: &str) -> String {
        self.secrets.secrets().hide(text)
    }

    /// The listed copies of data with the secrets hidden that their paths may have.
    pub fn shown_copies(&self) -> Vec<DataCopy> {
        self.data.listed().map(|copy| copy.masked(|text| self.hide_secrets(text))).collect()
    }

    /// Registers the secrets of this record, so that all output of this run hides them.
    pub fn keep_secret(&self) {
        secrets::know(self.secrets.secrets());
    }

    /// Returns a copy that lists exactly the known secrets which occur in it.
    pub(super) fn with_secrets(&self) -> Record {
        let _secrets = secrets::SecretScope::unless_open();
        self.keep_secret();
        let record = Record { secrets: RecordSecrets::default(), ..self.clone() };
        let document = serde_json::to_value(&record).unwrap_or_default();
        Record { secrets: RecordSecrets(secrets::known_in(&document)), ..record }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{FORMAT, Record};

    const GOLDEN: &str = include_str!("../../../tests/golden/service-record-v1.json");
    const BEGUN: &str = include_str!("../../../tests/golden/service-record-v1-begun.json");
    const IMAGES: &str = include_str!("../../../tests/golden/service-record-v1-images.json");
    const ENV: &str = include_str!("../../../tests/golden/service-record-v1-env.json");
    const STOPPED: &str = include_str!("../../../tests/golden/service-record-v1-stopped.json");
    const ACCEPTED: &str = include_str!("../../../tests/golden/service-record-v1-accepted.json");

    #[test]
    fn a_change_that_was_left_in_place_is_read_whole() {
        let golden = include_str!("../../../tests/golden/service-record-v1-left.json");
        let record = Record::parse(golden.as_bytes(), Path::new("golden")).unwrap();
        assert!(!record.is_release());
        let json = |text: &[u8]| serde_json::from_slice::<serde_json::Value>(text).unwrap();
        assert_eq!(json(&record.render()), json(golden.as_bytes()));
    }

    #[test]
    fn copies_of_data_are_part_of_the_first_format() {
        let golden = include_str!("../../../tests/golden/service-record-v1-data.json");
        let record = Record::parse(golden.as_bytes(), Path::new("golden")).unwrap();
        assert_eq!((record.data.copies.len(), record.data.has_snapshot(3)), (5, true));
        assert_eq!(String::from_utf8(record.render()).unwrap(), golden);
    }

    #[test]
    fn an_order_and_the_writers_of_a_copy_are_part_of_the_first_format() {
        let golden = include_str!("../../../tests/golden/service-record-v1-order.json");
        let record = Record::parse(golden.as_bytes(), Path::new("golden")).unwrap();
        assert_eq!(String::from_utf8(record.render()).unwrap(), golden);
        assert_eq!(record.before_order(crate::state::OrderStage::Open).release, 2);
    }

    #[test]
    fn the_first_format_is_read_for_ever() {
        let record = Record::parse(GOLDEN.as_bytes(), Path::new("golden")).unwrap();
        let web = &record.projects["shop"].services["web"];
        assert_eq!(web.image, "registry.example/web:1");
        assert_eq!(web.files["nginx.conf"].len(), 40);
        assert_eq!(record.memory().projects["shop"].services["web"].replicas, 2);
        assert_eq!(String::from_utf8(record.render()).unwrap(), GOLDEN, "and written so");
    }

    #[test]
    fn a_change_that_was_begun_is_part_of_the_first_format() {
        let record = Record::parse(BEGUN.as_bytes(), Path::new("golden")).unwrap();
        let attempt = &record.attempts["shop"]["web"];
        assert!(attempt.before.contains("c1"));
        assert_eq!(attempt.goal.definition_sha256, "ee");
        assert_eq!(String::from_utf8(record.render()).unwrap(), BEGUN);
    }

    #[test]
    fn images_are_part_of_the_first_format() {
        let record = Record::parse(IMAGES.as_bytes(), Path::new("golden")).unwrap();
        assert!(record.images.pulled["sha256:aa"].contains("registry.example/web:1"));
        assert_eq!(record.images.kept().collect::<Vec<_>>(), ["sha256:99"]);
        assert_eq!(String::from_utf8(record.render()).unwrap(), IMAGES);
    }

    #[test]
    fn observed_tags_are_part_of_the_first_format() {
        let golden = include_str!("../../../tests/golden/service-record-v1-tags.json");
        let record = Record::parse(golden.as_bytes(), Path::new("golden")).unwrap();
        assert!(record.images.tags["registry.example/web:1"].awaited_since.is_some());
        assert!(record.images.from_registry.contains("sha256:aa"));
        assert_eq!(String::from_utf8(record.render()).unwrap(), golden);
    }

    #[test]
    fn an_image_that_was_made_here_is_not_pulled_by_its_id() {
        let golden = include_str!("../../../tests/golden/service-record-v1-made-here.json");
        let mut record = Record::parse(golden.as_bytes(), Path::new("golden")).unwrap();
        assert_eq!(String::from_utf8(record.render()).unwrap(), golden);
        let mut web = record.projects["shop"].services["web"].clone();
        web.image_digests = ["web@sha256:aa".to_owned()].into();
        assert_eq!(record.images.pullable(&web), None);
        record.images.from_registry.insert(web.image_id.clone());
        assert_eq!(record.images.pullable(&web).unwrap(), "web@sha256:aa");
    }

    #[test]
    fn builds_are_part_of_the_first_format() {
        let golden = include_str!("../../../tests/golden/service-record-v1-built.json");
        let record = Record::parse(golden.as_bytes(), Path::new("golden")).unwrap();
        let built = record.images.build_of("shop-web", "sha256:aa").unwrap();
        assert_eq!((&*built.parts["context"], built.bases["alpine:3"].len()), ("c0", 2));
        assert_eq!(String::from_utf8(record.render()).unwrap(), golden);
    }

    #[test]
    fn the_env_file_of_a_service_is_part_of_the_first_format() {
        let old = Record::parse(GOLDEN.as_bytes(), Path::new("golden")).unwrap();
        assert_eq!(old.memory().projects["shop"].services["web"].env, None, "not known");
        let record = Record::parse(ENV.as_bytes(), Path::new("golden")).unwrap();
        assert_eq!(record.memory().projects["shop"].services["web"].env.as_deref(), Some("e1"));
        assert_eq!(String::from_utf8(record.render()).unwrap(), ENV);
    }

    #[test]
    fn stopped_containers_are_part_of_the_first_format() {
        let record = Record::parse(STOPPED.as_bytes(), Path::new("golden")).unwrap();
        assert!(record.stopped_by_hand.contains_key("c1"));
        assert_eq!(String::from_utf8(record.render()).unwrap(), STOPPED);
    }

    #[test]
    fn accepted_dangers_are_part_of_the_first_format() {
        let record = Record::parse(ACCEPTED.as_bytes(), Path::new("golden")).unwrap();
        assert_eq!(record.memory().accepted, record.accepted);
        assert_eq!(record.accepted.len(), 2);
        assert_eq!(String::from_utf8(record.render()).unwrap(), ACCEPTED);
    }

    #[test]
    fn databases_in_containers_are_part_of_the_first_format() {
        let golden = include_str!("../../../tests/golden/service-record-v1-unmounted.json");
        let record = Record::parse(golden.as_bytes(), Path::new("golden")).unwrap();
        assert_eq!((record.layer_databases["c1"].len(), record.disposable_databases.len()), (7, 2));
        assert_eq!(record.slow_searches.len(), 2);
        let json = |text: &[u8]| serde_json::from_slice::<serde_json::Value>(text).unwrap();
        assert_eq!(json(&record.render()), json(golden.as_bytes()));
    }

    #[test]
    fn a_newer_format_is_refused_and_a_broken_file_is_lost() {
        let newer = format!("{{\"format\": {}}}", FORMAT + 1);
        let problem = Record::parse(newer.as_bytes(), Path::new("f")).unwrap_err();
        assert_eq!(problem.cause.key(), "state_newer");
        for cut in 0..GOLDEN.trim_end().len() {
            let record = Record::parse(&GOLDEN.as_bytes()[..cut], Path::new("f")).unwrap();
            assert_eq!(record, Record::default(), "cut at byte {cut}");
        }
    }

    #[test]
    fn later_fields_are_part_of_the_first_format() {
        for golden in [
            include_str!("../../../tests/golden/service-record-v1-successor.json"),
            include_str!("../../../tests/golden/service-record-v1-settings.json"),
            include_str!("../../../tests/golden/service-record-v1-pending.json"),
            include_str!("../../../tests/golden/service-record-v1-in-force.json"),
            include_str!("../../../tests/golden/service-record-v1-consent.json"),
            include_str!("../../../tests/golden/service-record-v1-open-refusals.json"),
            include_str!("../../../tests/golden/service-record-v1-old-containers.json"),
            include_str!("../../../tests/golden/service-record-v1-networks.json"),
            include_str!("../../../tests/golden/service-record-v1-move-over.json"),
            include_str!("../../../tests/golden/service-record-v1-conduct.json"),
            include_str!("../../../tests/golden/service-record-v1-seen.json"),
            include_str!("../../../tests/golden/service-record-v1-partial.json"),
            include_str!("../../../tests/golden/service-record-v1-live.json"),
            include_str!("../../../tests/golden/service-record-v1-activity.json"),
            include_str!("../../../tests/golden/service-record-v1-data-secrets.json"),
            include_str!("../../../tests/golden/service-record-v1-waiting.json"),
        ] {
            let record = Record::parse(golden.as_bytes(), Path::new("golden")).unwrap();
            let json = |text: &[u8]| serde_json::from_slice::<serde_json::Value>(text).unwrap();
            assert_eq!(json(&record.render()), json(golden.as_bytes()));
        }
    }
}
