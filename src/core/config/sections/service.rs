//! One entry of `services`: validated types and their reading from the document.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::acknowledge;
use super::lease::{self, Lease};
use super::schedule::read_schedule;
use super::verify::{self, Verify};
use crate::config::discover::catalogue::Member;
use crate::config::discover::catalogue::StackFolder;
use crate::config::place::PlaceKind;
use crate::config::read::{Found, Reader};
use crate::config::sections::policy::EffectivePolicy;
use crate::config::sections::snapshot::Snapshot;
use crate::config::sections::stack::Mark;
use crate::config::sections::{policy, snapshot, stack};
use crate::config::stack_settings::HostSettings;
use crate::config::value::choice::{Approval, Mode, UpdateOrder, Whole};
use crate::config::value::glob::HostGlob;
use crate::config::value::name::{self, ServiceName};
use crate::config::value::privilege::Ask;
use crate::config::value::url::HttpUrl;
use crate::config::value::window::{self, Window};
use crate::config::value::{ValueError, path};
use crate::decide::plan::Builder;
use crate::decide::plan::Orphans;
use crate::decide::snapshots::Method;
use crate::decide::timing::schedule::Schedule;
use renew_base::problem::Cause;

/// The paths and commands in which `{name}` is filled in.
#[rustfmt::skip] // A table.
const WITH_NAME: [&str; 8] = [
    "env_file", "env_command", "decrypt_command", "pre_script", "clean_script",
    "lease.ca_file", "lease.cert_file", "lease.key_file",
];

/// One service of this host.
#[derive(Debug, Clone)]
pub struct Service {
    /// Its unique name.
    pub name: ServiceName,
    /// Its stacks in order; each is its compose files in order, relative to `repo.dir`. Loading
    /// replaces a folder with its files in the working tree; a run takes those of its target.
    pub stacks: Vec<Vec<PathBuf>>,
    /// The entries of `compose_files`, with their folders.
    pub written_files: Vec<stack::Entry>,
    /// The files that have been chosen for the folders among those.
    pub chosen: BTreeMap<PathBuf, StackFolder>,
    /// The hosts on which it exists; all if empty. See [`Service::runs_on`].
    pub hosts: Vec<HostGlob>,
    /// Compose profiles to enable.
    pub profiles: Vec<String>,
    /// The times at which it is run.
    pub schedule: Schedule,
    /// The schedule as it was written.
    pub schedule_text: String,
    /// The times at which changes are allowed; always if empty.
    pub windows: Vec<Window>,
    /// The policy of its compose services, except for those in `per_service`.
    pub policy: EffectivePolicy,
    /// The complete policy of each compose service that has overrides.
    pub per_service: BTreeMap<String, EffectivePolicy>,
    /// Files of the repository for interpolation, relative to `repo.dir` or below `{folder}`.
    pub variable_files: Vec<PathBuf>,
    /// Secret file for interpolation, absolute.
    pub env_file: Option<PathBuf>,
    /// A program and its arguments that print the env file instead; empty for none.
    pub env_command: Vec<String>,
    /// Time for which the daemon reuses the output of that program.
    pub env_check_every: Duration,
    /// A program and its arguments that print the plain text of an encrypted env file of the
    /// commit, whose path is appended; empty for none.
    pub decrypt_command: Vec<String>,
    /// The name of an encrypted file that stands for the `.env` of its folder.
    pub encrypted_env: Option<String>,
    /// True if containers get the plain text of the encrypted files that they mount.
    pub decrypt_files: bool,
    /// Compose project; by default compose's own choice.
    pub compose_project_name: Option<String>,
    /// True if the name of a discovered folder is part of that project, so that a commit chooses it.
    pub has_project_of_folder: bool,
    /// Time for which the daemon reuses a registry's answer about an image.
    pub image_check_every: Duration,
    /// The treatment of the containers of compose services that git does not run.
    pub orphans: Orphans,
    /// What a commit may allow in place of a person on the host.
    pub approval_by_commit: ByCommit,
    /// The endpoints that are asked before a running container stops.
    pub health: Health,
    /// The lock shared with other hosts.
    pub lease: Option<Lease>,
    /// The verification of a change.
    pub verify: Verify,
    /// The data that goes back with a rollback.
    pub snapshot: Snapshot,
    /// Run before anything stops; relative to `repo.dir`.
    pub pre_script: Option<PathBuf>,
    /// Run after a change; relative to `repo.dir`.
    pub clean_script: Option<PathBuf>,
    /// The privileges that a commit may ask of the host; `None` allows all.
    pub contained: Option<Vec<Ask>>,
    /// True if superseded images are removed.
    pub prune_images: bool,
    /// Good releases kept.
    pub keep_releases: usize,
    /// Deadlines.
    pub timeouts: Timeouts,
    /// The warnings that are not shown for it, beside those of the whole configuration.
    pub acknowledge: Vec<Cause>,
    /// The folder that it was made of, if an entry with `discover` found it.
    pub discovered: Option<Member>,
    /// What renew.json says of the settings that `x-renew` may have too.
    pub host_settings: HostSettings,
}

/// One of the `variable_files` of a stack.
#[derive(Debug, Clone)]
pub struct VariableFile {
    pub path: PathBuf,
    pub is_required: bool,
}

/// Health endpoints of this host and its peers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Health {
    /// The endpoint of this host.
    pub local_url: Option<HttpUrl>,
    /// The endpoints of all hosts; a host skips its own.
    pub peer_urls: Vec<HttpUrl>,
    /// Fewer healthy peers refuse a restart.
    pub peers_required: usize,
    /// Timeout of one request.
    pub timeout: Duration,
}

/// Deadlines of single steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timeouts {
    /// One git command.
    pub git: Duration,
    /// A pull, from its last progress.
    pub pull: Duration,
    /// One build.
    pub build: Duration,
    /// Compose up.
    pub up: Duration,
    /// A script.
    pub script: Duration,
}

/// The meanings of `approval_by_commit`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ByCommit {
    /// It is `false`.
    Nothing,
    /// It is left out: `accepted` in `x-renew` counts.
    Refusals,
    /// It is `true`: `approved` also counts for the `approval` of the configuration.
    RefusalsAndApprovals,
}

impl Service {
    /// Returns true if any of its compose services is meant to start first.
    pub fn starts_first(&self) -> bool {
        let mut policies = self.per_service.values().chain([&self.policy]);
        policies.any(|policy| policy.update_order == UpdateOrder::StartFirst)
    }

    /// Returns true if any of its stacks is to have all its data copied in this way.
    pub fn wants_all_data_copied(&self, method: Method) -> bool {
        self.per_service.values().chain([&self.policy]).any(|it| it.copies_all_data == Some(method))
    }

    /// Returns true if that has an effect. A replica must not go back in time, and `start_first` must not stop.
    pub fn snapshots_all_data(&self, method: Method) -> bool {
        self.wants_all_data_copied(method) && !self.has_peers() && !self.starts_first()
    }

    /// Returns true if a new image may take a snapshot in this way.
    pub fn takes_snapshots(&self, method: Method) -> bool {
        method == Method::Stopped && !self.snapshot.data.is_empty()
            || self.snapshots_all_data(method)
    }

    /// Returns true if it has peers or a lease, as one member of a fleet.
    pub fn has_peers(&self) -> bool {
        !self.health.peer_urls.is_empty() || self.lease.is_some()
    }

    /// Returns true if any of its compose services may need approval.
    pub fn asks_approval(&self) -> bool {
        self.per_service
            .values()
            .chain([&self.policy])
            .any(|policy| policy.approval != Approval::Never)
    }

    /// Gives it a name, which is also the default of its lease group.
    pub(in crate::config) fn named(mut self, name: ServiceName) -> Service {
        if let Some(lease) = self.lease.as_mut().filter(|lease| lease.group.is_empty()) {
            lease.group = name.as_str().replace('_', "-");
        }
        Service { name, ..self }
    }

    /// Returns true if its folder has left git, and it is to be taken down.
    pub fn has_left_git(&self) -> bool {
        self.discovered.as_ref().is_some_and(|member| member.departure.is_some())
    }

    /// Returns true if the service exists on a host known by any of these names.
    pub fn runs_on(&self, hostnames: &[String]) -> bool {
        self.hosts.is_empty()
            || self.hosts.iter().any(|glob| hostnames.iter().any(|name| glob.matches(name)))
    }

    /// Returns the longest of its timeouts.
    pub fn longest_wait(&self) -> Duration {
        let Timeouts { git, pull, build, up, script } = self.timeouts;
        let mut policies = self.per_service.values().chain([&self.policy]);
        let build = policies.any(|it| it.builder != Some(Builder::Operator)).then_some(build);
        let all = [git, pull, up, script, self.verify.timeout].into_iter().chain(build);
        all.max().unwrap_or_default()
    }

    /// Returns true if scripts of the commit may run on the host.
    pub fn may_run_scripts(&self) -> bool {
        self.contained.as_ref().is_none_or(|allow| allow.contains(&Ask::All(Whole::Scripts)))
    }

    /// The variable files of its stack in `folder`, relative to `repo.dir`. That need not have them all.
    pub fn variable_files_in(&self, folder: &Path) -> Vec<VariableFile> {
        let place = |file: &PathBuf| match file.strip_prefix(path::FOLDER) {
            Ok(own) => VariableFile { path: folder.join(own), is_required: false },
            // As for compose, an `.env` need not exist.
            Err(_) => VariableFile { path: file.clone(), is_required: !file.ends_with(".env") },
        };
        self.variable_files.iter().map(place).collect()
    }

    /// Returns true if a program supplies secret variables.
    pub fn has_env_program(&self) -> bool {
        !self.env_command.is_empty() || !self.decrypt_command.is_empty()
    }

    /// Returns the policy of one of its compose services.
    pub fn for_compose_service(&self, name: &str) -> EffectivePolicy {
        self.per_service.get(name).unwrap_or(&self.policy).clone()
    }

    /// Returns true if the service and all its compose services are in `observe` mode.
    pub fn is_observed(&self) -> bool {
        self.per_service.values().chain([&self.policy]).all(|policy| policy.mode == Mode::Observe)
    }
}

/// Reads one service. Without a usable name or schedule, reports the error and returns `None`.
pub fn read(
    reader: &mut Reader,
    index: usize,
    config_dir: &Path,
    marks: &mut Vec<Mark>,
) -> Option<Service> {
    let name = match reader.find("name") {
        Some(_) => reader.optional("name", ServiceName::parse),
        None => {
            reader.missing("name");
            None
        }
    };
    let (written_files, stacks) = stack::read(reader, index, marks);
    for key in ["exclude", "files", "on_removed"] {
        if let Some(found) = reader.find(key).filter(|found| found.path.starts_with(reader.path()))
        {
            let hint = if key == "files" {
                "list them in compose_files"
            } else {
                "a written entry that is removed leaves its containers running"
            };
            let problem = ValueError::new("has no effect without \"discover\"", hint);
            reader.sink.warning(found.node.offset, found.path, problem);
        }
    }
    let settings = read_settings(reader, index, config_dir, marks);
    Some(Service { stacks, written_files, ..settings?.named(name?) })
}

/// Reads all of a service but its name and stacks.
pub(in crate::config) fn read_settings(
    reader: &mut Reader,
    index: usize,
    config_dir: &Path,
    marks: &mut Vec<Mark>,
) -> Option<Service> {
    let policy = read_policy_only(reader, config_dir);
    check_decryption(reader, policy.as_ref().is_some_and(|it| it.decrypt_files));
    let pre_script = script(reader, "pre_script", index, marks);
    let clean_script = script(reader, "clean_script", index, marks);
    let order = match policy.as_ref().map(|service| service.policy.update_order) {
        Some(UpdateOrder::StartFirst) => "update_order",
        _ => "per_service",
    };
    for (key, subject) in [
        (order, PlaceKind::UpdateOrder),
        ("snapshot", PlaceKind::Snapshot),
        ("health", PlaceKind::Health),
        ("windows", PlaceKind::Windows),
        ("contained", PlaceKind::Contained),
    ] {
        if let Some(found) = reader.find(key) {
            let (path, offset) = (found.path, found.node.offset);
            marks.push(Mark { service: index, subject, path, offset });
        }
    }
    if let Some(found) = reader.find("contained.allow") {
        for Found { node, path } in found.items() {
            let Some(Ok(ask)) = node.text().map(Ask::parse) else { continue };
            let subject = PlaceKind::Allowed(ask);
            marks.push(Mark { service: index, subject, path, offset: node.offset });
        }
    }
    Some(Service { pre_script, clean_script, ..policy? })
}

/// Reads everything that `defaults` may hold too; name, stacks and scripts stay empty.
pub fn read_policy_only(reader: &mut Reader, config_dir: &Path) -> Option<Service> {
    let schedule = read_schedule(reader);
    let usable = schedule.is_some();
    // Go on with the default after a bad schedule, so that other errors are reported too.
    let schedule = schedule.or_else(|| Schedule::parse(reader.default_value("schedule")).ok())?;
    let wanted_data = snapshot::Wanted::read(reader);
    let copies_all_data =
        wanted_data.as_ref().map_or(Some(Method::Live), snapshot::Wanted::method_for_all);
    let base = EffectivePolicy { copies_all_data, ..EffectivePolicy::default() };
    let policy = policy::read(reader, base);
    let (env_file, env_command) = read_env(reader, config_dir);
    check_placeholders(reader);
    let service = Service {
        name: ServiceName::default(),
        stacks: Vec::new(),
        written_files: Vec::new(),
        chosen: BTreeMap::new(),
        hosts: hosts(reader),
        profiles: reader.set("profiles", name::profile).unwrap_or_default(),
        schedule_text: reader.text("schedule", |text| Ok(text.to_owned())),
        schedule,
        windows: reader.set("windows", window::parse).unwrap_or_default(),
        per_service: policy::read_per_service(reader, &policy),
        policy,
        env_file,
        env_command,
        env_check_every: reader.duration("env_check_every"),
        variable_files: reader.set("variable_files", path::of_variables).unwrap_or_default(),
        decrypt_command: reader.command("decrypt_command").unwrap_or_default(),
        decrypt_files: reader.flag_or_default("decrypt_files"),
        encrypted_env: reader.optional("encrypted_env", path::file_name),
        compose_project_name: reader.optional("compose_project_name", parse_project),
        image_check_every: reader.duration("image_check_every"),
        orphans: match reader.flag("remove_orphans") {
            Some(true) => Orphans::Remove,
            Some(false) => Orphans::Keep,
            None => Orphans::Own,
        },
        approval_by_commit: match reader.flag("approval_by_commit") {
            Some(false) => ByCommit::Nothing,
            None => ByCommit::Refusals,
            Some(true) => ByCommit::RefusalsAndApprovals,
        },
        health: read_health(reader),
        lease: lease::read(reader, config_dir),
        verify: verify::read(reader),
        snapshot: snapshot::read(reader, wanted_data),
        pre_script: None,
        clean_script: None,
        contained: read_contained(reader),
        prune_images: reader.flag_or_default("prune_images"),
        keep_releases: usize::try_from(reader.count_or_default("keep_releases")).unwrap_or(1),
        timeouts: Timeouts {
            git: reader.duration("timeouts.git"),
            pull: reader.duration("timeouts.pull"),
            build: reader.duration("timeouts.build"),
            up: reader.duration("timeouts.up"),
            script: reader.duration("timeouts.script"),
        },
        acknowledge: acknowledge::read(reader),
        discovered: None,
        host_settings: HostSettings::read(reader),
        has_project_of_folder: false,
    };
    let entry = reader.path().to_owned();
    reader.sink.silence(&entry, &service.acknowledge);
    usable.then_some(service)
}

/// Checks the name of a project, in which the name of the service may stand.
fn parse_project(text: &str) -> Result<String, ValueError> {
    name::compose_project(&text.replace(name::NAME, "name")).map(|_| text.to_owned())
}

/// Reads `env_file` and `env_command`. One of them in a service replaces the other in `defaults`.
fn read_env(reader: &mut Reader, config_dir: &Path) -> (Option<PathBuf>, Vec<String>) {
    let file = reader.optional("env_file", |text| path::on_host(config_dir, text));
    let command = reader.command("env_command").unwrap_or_default();
    let Some(found) = reader.find("env_command").filter(|_| !command.is_empty()) else {
        return (file, command);
    };
    let is_file_own = reader.find("env_file").is_some_and(|it| it.path.starts_with(reader.path()));
    if is_file_own && found.path.starts_with(reader.path()) {
        let problem = ValueError::new("cannot be combined with env_file", "remove one of the two");
        reader.sink.error(found.node.offset, found.path, problem);
    }
    if is_file_own { (file, Vec::new()) } else { (None, command) }
}

/// Warns of a `{name}` in another letter case, which is not filled in. `${NAME}` is a shell's.
fn check_placeholders(reader: &mut Reader) {
    for key in WITH_NAME {
        let Some(found) = reader.find(key) else { continue };
        for Found { node, path } in found.items().chain([found.clone()]) {
            let text = node.text().unwrap_or_default().replace(name::NAME, "").replace("${", "");
            if text.to_ascii_lowercase().contains(name::NAME) {
                let message = "has a placeholder that is not filled in";
                let problem = ValueError::new(message, "write {name} in lower case");
                reader.sink.warning(node.offset, path, problem);
            }
        }
    }
}

/// Reports the settings that need a `decrypt_command` and lack it. Each may come from `defaults`.
fn check_decryption(reader: &mut Reader, opens_files: bool) {
    for key in ["encrypted_env"].into_iter().chain(opens_files.then_some("decrypt_files")) {
        if let (Some(found), None) = (reader.find(key), reader.find("decrypt_command")) {
            let hint = "add \"decrypt_command\": [\"sops\", \"-d\"] beside it";
            reader.sink.error(
                found.node.offset,
                found.path,
                ValueError::new("needs a decrypt_command", hint),
            );
        }
    }
}

/// Reads `contained.allow`. The list is empty if `contained` is present and allows nothing.
fn read_contained(reader: &mut Reader) -> Option<Vec<Ask>> {
    reader.find("contained")?;
    Some(reader.set("contained.allow", Ask::parse).unwrap_or_default())
}

pub(in crate::config) fn hosts(reader: &mut Reader) -> Vec<HostGlob> {
    let hosts = reader.set("hosts", HostGlob::parse);
    if let (Some([]), Some(found)) = (hosts.as_deref(), reader.find("hosts"))
        && found.node.items().is_empty()
    {
        let problem = ValueError::new("names no host", "leave the key out for every host");
        reader.sink.error(found.node.offset, found.path, problem);
    }
    hosts.unwrap_or_default()
}

fn read_health(reader: &mut Reader) -> Health {
    let peer_urls = reader.set("health.peer_urls", HttpUrl::parse_peer).unwrap_or_default();
    let default_value = u64::from(!peer_urls.is_empty());
    let required = reader.count("health.peers_required").unwrap_or(default_value);
    Health {
        local_url: reader.optional("health.local_url", HttpUrl::parse_endpoint),
        peers_required: usize::try_from(required).unwrap_or(usize::MAX),
        timeout: reader.duration("health.timeout"),
        peer_urls,
    }
}

fn script(
    reader: &mut Reader,
    key: &str,
    service: usize,
    marks: &mut Vec<Mark>,
) -> Option<PathBuf> {
    let file = reader.optional(key, path::in_repository)?;
    let found = reader.find(key)?;
    let subject = PlaceKind::Script(file.clone());
    marks.push(Mark { service, subject, path: found.path, offset: found.node.offset });
    Some(file)
}
