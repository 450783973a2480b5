//! renew.json, from text with positions to validated types. [`parse`] is a pure function of the
//! text and its path; only `load`, `folders`, `last_good`, `lookup`, `disk` and `risks` read the
//! disk.
//!
//! In reading order: [`fields`] is the table of all fields; [`json`] parses with positions;
//! `unknown_keys` checks a document against the table; `read` gives typed access; `host`,
//! `service`, `policy` and `stack` build the result; `cross_checks` compares the services.

use renew_base::problem::Cause;
use renew_base::sys::disk::path::normal;
use renew_base::text::decode::utf8_text;
use std::path::{Path, PathBuf};

use crate::decide::timing::schedule::Schedule;
use checks::cross_checks;
use diagnostic::{Lines, Sink};
use discover::Discovery;
use json::Node;
use read::{Found, Reader};
use sections::stack::Mark;
use sections::{acknowledge, host, listen, push, self_update, service, web};
use value::choice::OnRemoved;
use value::folder_pattern::FolderPattern;
use value::{ValueError, path};

pub use checks::peers::unreachable_peers;
pub use checks::windows::missed_windows;
pub use diagnostic::{Diagnostic, Extent};
pub use folders::{in_tree, parse_in_tree};
pub use load::{ConfigFile, LoadError, LoadResult, SYSTEM_FILE, load, load_or_last_good};
pub use lookup::tree_top;
pub use place::{Place, PlaceKind};
pub use sections::host::{Docker, Heartbeat, Repo, Retention};
pub use sections::lease::Lease;
pub use sections::lease::way_forward;
pub use sections::listen::Listen;
pub use sections::notify;
pub use sections::notify::{Notify, NotifyTarget};
pub use sections::policy::{DataSharing, Drain, EffectivePolicy};
pub use sections::push::PushSettings;
pub use sections::self_update::{SELF_LEASE, SelfUpdate};
pub use sections::service::VariableFile;
pub use sections::service::{ByCommit, Health, Service};
pub use sections::stack::may_be_folder;
pub use sections::verify::Check;
pub use sections::web::{PublicUrl, Web};
pub use value::choice::{
    Heal, ImageCheck, LogFormat, Mode, NotifyKind, NotifyOn, OnFailure, PushFollow, UpdateChannel,
    UpdateMethod, UpdateMode,
};
pub use value::glob::HostGlob;
pub use value::lease::LeaseUrl;
pub use value::name::ServiceName;
pub use value::url::HttpUrl;

pub mod diagnostic;
pub mod discover;
pub mod field_type;
pub mod fields;
pub mod hints;
pub mod json;
pub mod last_good;
pub mod load;
pub mod lookup;
pub mod schema;
pub mod value;

pub mod callers;
pub mod checks;
mod comments;
pub mod default_files;
mod folders;
mod place;
mod read;
pub mod sections;
pub mod splay;
pub mod stack_settings;
pub mod state_place;
mod unknown_keys;

/// The largest configuration file that is read, in bytes.
pub const FILE_BYTES_MAX: u64 = 4 << 20;

/// A whole configuration, validated.
#[derive(Debug, Clone)]
pub struct Config {
    /// The file it came from, absolute.
    pub path: PathBuf,
    /// The name that tells it from other configurations of the host; `None` for the default one.
    pub instance: Option<String>,
    /// The repository that is followed.
    pub repo: Repo,
    /// Everything that must survive a restart.
    pub state_dir: PathBuf,
    /// The places where the state may be, if the file names none.
    pub state_place: Option<state_place::StatePlace>,
    /// True if every service is run once when the daemon starts.
    pub run_on_start: bool,
    /// True if the engine's events wake runs.
    pub heal_on_events: bool,
    /// The format of log lines.
    pub log_format: LogFormat,
    /// Services handled at the same time.
    pub workers: usize,
    /// The engine.
    pub docker: Docker,
    /// The socket on which the daemon listens.
    pub control_socket: PathBuf,
    /// The listener for the webhook, the metrics and the page.
    pub listen: Option<Listen>,
    /// The pages with a login.
    pub web: Option<Web>,
    /// Receivers of notifications.
    pub notify: Vec<Notify>,
    /// The dead man's switch.
    pub heartbeat: Option<Heartbeat>,
    /// Limits for stored history.
    pub retention: Retention,
    /// No pull when less would be free on the disk of docker's images, in bytes.
    pub disk_floor_bytes: u64,
    /// The listener for pushes, and their rank beside the branch.
    pub push: PushSettings,
    /// The updates of renew itself.
    pub self_update: SelfUpdate,
    /// The times at which the daemon looks for newer tags; `None` for never.
    pub outdated_schedule: Option<Schedule>,
    /// The warnings that are shown for no service: the lists at the top and in `defaults`.
    pub acknowledge: Vec<Cause>,
    /// The written services in the order of the file, those of other hosts included. After them
    /// come those that `discover` has found; [`parse`] alone finds none.
    pub services: Vec<Service>,
    /// The entries with `discover`.
    pub discovery: Discovery,
}

/// A configuration with its source text and warnings.
#[derive(Debug, Clone)]
pub struct Loaded {
    /// The configuration.
    pub config: Config,
    /// The source text.
    pub text: String,
    /// Findings that leave the configuration usable.
    pub warnings: Vec<Diagnostic>,
    /// Positions of the values that later checks may report on, in the order of the text.
    pub places: Vec<Place>,
}

/// Parses and validates a configuration. Pure if `path` is absolute: nothing is looked up on disk.
///
/// # Errors
/// Everything that is wrong, in the order of the text. A file made for another version of renew
/// gives that one error only.
pub fn parse(text: &[u8], path: &Path) -> Result<Loaded, Vec<Diagnostic>> {
    if text.len() as u64 > FILE_BYTES_MAX {
        let message = format!("is larger than {FILE_BYTES_MAX} bytes");
        return Err(vec![Diagnostic::of_file(path, message.into())]);
    }
    let fail = |source: &str, offset: usize, path_in: &str, problem: ValueError| {
        let mut sink = Sink::default();
        sink.error(offset, path_in, problem);
        sink.finish(path, source).0
    };
    if let Err(cause) = std::str::from_utf8(text) {
        let good = utf8_text(text.get(..cause.valid_up_to()).unwrap_or_default());
        let message = "is not UTF-8 text from here on";
        return Err(fail(
            &good,
            good.len(),
            "",
            ValueError::new(message, "save the file as UTF-8"),
        ));
    }
    // Editors of other systems put a byte order mark first; RFC 8259 lets a parser ignore it.
    let source = &*utf8_text(text);
    let mut root =
        json::parse(source).map_err(|error| fail(source, error.offset, "", error.into()))?;
    if !matches!(root.value, json::Value::Object(_)) {
        let message = format!("expected an object, found {}", root.noun());
        return Err(fail(source, root.offset, "", message.into()));
    }
    if let Some((found, problem)) = other_version(&root) {
        return Err(fail(source, found.offset, "requires", problem));
    }
    let mut sink = Sink::default();
    unknown_keys::check(&mut root, &mut sink);
    let mut marks = Vec::new();
    let config = read_document(&root, path, &mut sink, &mut marks);
    let (mut errors, mut warnings) = sink.finish(path, source);
    name_services(&mut errors, &root);
    name_services(&mut warnings, &root);
    match config {
        Some(config) if errors.is_empty() => {
            let (text, places) = (source.to_owned(), places(marks, source));
            Ok(Loaded { config, text, warnings, places })
        }
        _ => Err(errors),
    }
}

/// Names the service of each finding within an entry of `services`, if that has a valid name or
/// pattern.
fn name_services(findings: &mut [Diagnostic], root: &Node) {
    let entries = root.get("services").map(Node::items).unwrap_or_default();
    for finding in findings {
        let entry = finding.entry().and_then(|(index, _)| entries.get(index));
        let text = |key| entry?.get(key)?.text();
        let name = text("name").filter(|name| ServiceName::parse(name).is_ok());
        let pattern = text("discover").filter(|pattern| FolderPattern::parse(pattern).is_ok());
        finding.service = name.or(pattern).map(str::to_owned);
    }
}

fn places(mut marks: Vec<Mark>, source: &str) -> Vec<Place> {
    marks.sort_by_key(|mark| mark.offset);
    let mut lines = Lines::new(source);
    let placed = marks.into_iter().map(|mark| {
        let (line, column) = lines.at(mark.offset);
        Place {
            service: mark.service,
            subject: mark.subject,
            path: mark.path,
            file: None,
            line,
            column,
        }
    });
    placed.collect()
}

/// Returns an error if the file is for another version of renew. This is checked first, because
/// such a file may hold keys that this version cannot know.
fn other_version<'a>(root: &'a Node<'a>) -> Option<(&'a Node<'a>, ValueError)> {
    let node = root.get("requires")?;
    let range = semver::VersionReq::parse(node.text()?).ok()?;
    let own = semver::Version::parse(env!("CARGO_PKG_VERSION")).ok()?;
    // A release candidate counts as the version it is a candidate for.
    let own = semver::Version::new(own.major, own.minor, own.patch);
    if range.matches(&own) {
        return None;
    }
    let message = format!("this is renew {own}, the file is for {range}");
    let hint = "upgrade renew, or widen the range if the file does work with this version";
    Some((node, ValueError::new(message, hint)))
}

fn read_document(
    root: &Node,
    file: &Path,
    sink: &mut Sink,
    marks: &mut Vec<Mark>,
) -> Option<Config> {
    let absolute = std::path::absolute(file).unwrap_or_else(|_| file.to_path_buf());
    let absolute = normal(&absolute);
    let dir = absolute.parent().unwrap_or(Path::new("/")).to_path_buf();
    let mut discovery = Discovery::default();
    let services = read_services(root, &dir, sink, marks, &mut discovery);
    let n_services = services.as_ref().filter(|_| discovery.entries.is_empty()).map(Vec::len);
    let mut reader = Reader::of_document(root, sink);
    reader.optional("requires", |text| {
        semver::VersionReq::parse(text)
            .map_err(|cause| format!("{text:?} is not a range of versions: {cause}").into())
    });
    let repo = host::read_repo(&mut reader, &dir);
    let (state_dir, state_place) = match host::read_state_dir(&mut reader, &dir, &repo.dir) {
        Some(named) => (named, None),
        None => {
            let place = state_place::StatePlace::of(&repo.dir);
            (place.current(), Some(place))
        }
    };
    let workers = reader.count("workers").and_then(|count| usize::try_from(count).ok());
    let listen = listen::read(&mut reader, &dir);
    let config = Config {
        instance: host::read_instance(&mut reader, &absolute),
        heal_on_events: reader.flag_or_default("heal_on_events"),
        run_on_start: reader.flag_or_default("run_on_start"),
        log_format: reader.text("log_format", LogFormat::parse),
        workers: workers.unwrap_or(n_services.unwrap_or(usize::MAX).clamp(1, 4)),
        docker: host::read_docker(&mut reader, &dir),
        control_socket: host::read_socket(&mut reader, &dir, &state_dir, state_place.as_ref()),
        web: web::read(&mut reader, listen.as_ref()),
        listen,
        notify: notify::read(&mut reader, &dir),
        heartbeat: host::read_heartbeat(&mut reader),
        retention: host::read_retention(&mut reader),
        disk_floor_bytes: reader.size("disk_floor"),
        push: push::read(&mut reader),
        self_update: self_update::read(&mut reader),
        outdated_schedule: sections::schedule::read_schedule_at(&mut reader, "outdated.schedule"),
        acknowledge: acknowledge::read_for_all(&mut reader),
        services: services?,
        discovery,
        path: absolute,
        repo,
        state_dir,
        state_place,
    };
    sink.silence("", &config.acknowledge);
    Some(config)
}

/// Limit for the values in `defaults` times the number of services, which each read them again: ten
/// thousand services with some twenty values, about a second.
const REPEATED_MAX: usize = 250_000;

/// Counts the values in a node, itself included.
fn count(node: &Node) -> usize {
    let below = node.members().iter().map(|member| &member.node).chain(node.items());
    1 + below.map(count).sum::<usize>()
}

/// Reads `defaults` for its errors, then every service over it, then judges them together.
fn read_services(
    root: &Node,
    dir: &Path,
    sink: &mut Sink,
    marks: &mut Vec<Mark>,
    discovery: &mut Discovery,
) -> Option<Vec<Service>> {
    let defaults = root.get("defaults");
    if let Some(node) = defaults {
        let found = Found { node, path: "defaults".to_owned() };
        let mut reader = Reader::of_entry(found, None, "services[].", sink);
        service::read_policy_only(&mut reader, dir);
        reader.optional("pre_script", path::in_repository);
        reader.optional("clean_script", path::in_repository);
        reader.set("exclude", FolderPattern::parse);
        reader.set("files", path::file_name);
        reader.optional("on_removed", OnRemoved::parse);
    }
    let mut document = Reader::of_document(root, sink);
    let entries = document.objects("services");
    match document.find("services") {
        None => document.missing("services"),
        Some(found) if found.node.items().is_empty() && found.node.noun() == "a list" => {
            let hint = "a service needs \"name\" and \"compose_files\", or \"discover\"";
            sink.error(found.node.offset, found.path, ValueError::new("names no service", hint));
        }
        Some(_) => {}
    }
    let repeated = defaults.map_or(0, count).saturating_mul(entries.len());
    if let Some(node) = defaults.filter(|_| repeated > REPEATED_MAX) {
        let message = format!("is too large to be copied into {} services", entries.len());
        let hint = "write long lists into the services that need them";
        sink.error(node.offset, "defaults", ValueError::new(message, hint));
        return None;
    }
    let mut services = Vec::with_capacity(entries.len());
    let mut origins = Vec::with_capacity(entries.len());
    for entry in entries {
        let mut reader = Reader::of_entry(entry.clone(), defaults, "services[].", sink);
        if reader.find("discover").is_some() {
            discovery.entries.extend(discover::read(&mut reader, dir));
        } else if let Some(service) = service::read(&mut reader, services.len(), dir, marks) {
            services.push(service);
            origins.push(entry);
        }
    }
    discover::fill_in_names(&mut services, marks, &discovery.entries);
    cross_checks::check(&services, &origins, sink);
    Some(services)
}
