//! Reads and checks `x-renew`, the block in which a compose file carries renew's settings for its
//! stack. Pure.
//!
//! Compose accepts anything under an `x-` key, so a typing error would silently switch a safeguard
//! off. Runs and `renew validate` therefore check each block, and name the file and line of a
//! mistake. An error keeps the stacks of the service from changing. The *released* settings are
//! those of the version that is deployed.

mod jobs;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::model::Model;
use crate::model::network::ports;
use crate::model::storage::mounts::writable;
use crate::model::variables::plain;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::fs::real;
use renew_base::text::suggest::nearest;
use renew_core::config::stack_settings::{
    Block, GIT_WINS, JOBS, KEY, Origin, SITES, Setting, excluded_from_outdated, listed_files,
    listed_jobs, listed_sites,
};
use renew_core::config::value::ValueError;
use renew_core::config::{Diagnostic, Extent, Service};
use renew_core::decide::plan::ServiceKey;
use renew_core::state::Record;
use renew_core::state::record::settings::SettingsPlaces;

/// A stack whose settings are read.
pub struct Declaration<'a> {
    pub model: &'a Value,
    /// Its first compose file.
    pub file: &'a Path,
    /// The folder from which its relative paths start.
    pub folder: PathBuf,
    /// The files and lines at which `x-renew` is written.
    pub places: Option<&'a SettingsPlaces>,
    /// Its compose services, those of inactive profiles included; `None` if they are unknown.
    pub names: Option<&'a BTreeSet<String>>,
}

/// The settings of all stacks of a service.
#[derive(Clone, Default)]
pub struct DeclaredSettings {
    /// The `x-renew` blocks that apply, at most one for each stack.
    pub blocks: Vec<Block>,
    /// Each value, with its file and line.
    pub values: Vec<(Setting, (PathBuf, usize))>,
    pub errors: Vec<Diagnostic>,
    pub warnings: Vec<Diagnostic>,
}

impl DeclaredSettings {
    /// Reads the settings that a service of the configuration gets from its stacks. `record` loads
    /// the service's state, and is called only if a name or a block is misspelt or misplaced.
    pub fn read(
        service: &Service,
        stacks: &[Declaration<'_>],
        record: impl Fn() -> Record,
    ) -> DeclaredSettings {
        let mut read = DeclaredSettings::default();
        for stack in stacks {
            let has_block = !stack.model[KEY].is_null();
            // `reads_stacks` is `stack_settings` in renew.json: whether commits may set anything.
            if service.host_settings.reads_stacks {
                read.check_places(stack);
                if has_block {
                    let names = || {
                        Model::new(stack.model).services().map(|(name, _)| name.clone()).collect()
                    };
                    // `plain` turns the `$$` of a model back into `$`.
                    let settings = serde_json::from_str(&plain(&stack.model[KEY].to_string()))
                        .unwrap_or_default();
                    // If the service has several stacks, the block is only for the compose services
                    // of its own stack (`only_for`).
                    read.add(
                        service,
                        stack,
                        Block { settings, only_for: (stacks.len() > 1).then(names) },
                    );
                    read.check_names(stack, &record);
                } else if stack.places.is_some_and(|places| !places.dropped.is_empty()) {
                    // The stack has no valid block, but one that is misspelt or misplaced.
                    read.keep_released(stack, &record());
                }
            } else if has_block && service.contained.is_some() {
                let jobs =
                    listed_jobs(&stack.model[KEY]).map(|it| format!("; the job {it} does not run"));
                let problem = ValueError::new(
                    format!("is not read under `contained`{}", String::from_iter(jobs)),
                    "allow it with \"stack_settings\": true",
                );
                read.warnings.push(stack.finding(KEY, problem));
            }
        }
        read
    }

    /// The problem that keeps the stacks from changing, if there is one.
    pub fn problem(&self) -> Option<Problem> {
        let first = problem_of(self.errors.first()?, Cause::StackSettings);
        let messages: Vec<String> = self.errors.iter().take(3).map(in_words).collect();
        Some(first.with_message(messages.join("; ")))
    }

    /// Warns of each block that has no effect (`dropped`), because it is misspelt or misplaced.
    /// Reports an error if the stack has more than one block that compose reads.
    fn check_places(&mut self, stack: &Declaration<'_>) {
        let Some(SettingsPlaces { blocks, dropped, .. }) = stack.places else { return };
        for (file, line) in dropped {
            let hint = "write it as `x-renew` at the top of the stack's own compose file, with `per_service` for one compose service";
            self.warnings.push(finding(
                file.as_ref(),
                *line,
                KEY,
                ValueError::new("has no effect in this place or spelling", hint),
            ));
        }
        if let [(first, line), (file, second), ..] = &blocks[..] {
            let problem = ValueError::new(
                format!("stands in {first}:{line} too"),
                "keep one block, since versions of compose merge them differently",
            );
            self.errors.push(finding(file.as_ref(), *second, KEY, problem));
        }
    }

    /// Finds the entries of `per_service` that name no compose service. An entry that was already
    /// wrong in the deployed release only gets a warning, since it must not block a stack that has
    /// been running with it.
    fn check_names(&mut self, stack: &Declaration<'_>, record: impl Fn() -> Record) {
        let Some((names, entries)) = stack.names.zip(stack.model[KEY]["per_service"].as_object())
        else {
            return;
        };
        for name in entries.keys().filter(|name| !names.contains(*name) && !name.starts_with("x-"))
        {
            let hint = hint_for_name(name, names);
            let problem = ValueError::new("is not a compose service of this stack", hint);
            let finding = stack.finding(&format!("{KEY}.per_service.{name}"), problem);
            let record = record();
            // Was the entry in the deployed settings already, and did it name nothing then? If the
            // record still has that compose service, this commit has removed or renamed it.
            let is_released = record
                .settings
                .released
                .iter()
                .any(|block| block.settings["per_service"].get(name).is_some());
            let was_deployed =
                record.service(&ServiceKey::new(Model::new(stack.model).project(), name)).is_some();
            if is_released && !was_deployed {
                self.warnings.push(finding);
            } else {
                self.errors.push(finding);
            }
        }
    }

    /// Keeps the block of the deployed release if git's block is misspelt or in the wrong place,
    /// since its author did not mean to remove the settings.
    fn keep_released(&mut self, stack: &Declaration<'_>, record: &Record) {
        // Find this stack's block: one that is for all stacks, or for some of its compose services.
        let released = record.settings.released.iter().find(|block| {
            block
                .only_for
                .as_ref()
                .zip(stack.names)
                .is_none_or(|(theirs, own)| !theirs.is_disjoint(own))
        });
        // The last warning is the one that `check_places` has just given about git's block.
        if let Some((block, warning)) = released.zip(self.warnings.last_mut()) {
            warning.message += ", so the settings of the release still hold";
            self.blocks.push(block.clone());
        }
    }

    /// Checks the values of a stack's block, and adds the block to the settings.
    fn add(&mut self, configured_service: &Service, stack: &Declaration<'_>, block: Block) {
        // Apply the block to a throwaway copy of the service, only to learn its mistakes. These
        // come with a key path, but without a file and line.
        let (errors, warnings) =
            block.apply_to(&mut configured_service.with_settings(&self.blocks));
        let with_file_and_line = |it: Diagnostic| {
            stack.finding(&it.path, ValueError { message: it.message, hint: it.hint, within: None })
        };
        self.errors.extend(errors.into_iter().map(with_file_and_line));
        self.warnings.extend(warnings.into_iter().map(with_file_and_line));
        let foreign_port = foreign_port(Model::new(stack.model), &block);
        if let Some(port) = foreign_port.filter(|_| stack.model["services"].is_object()) {
            let problem = ValueError::new(
                format!("has port {port}, which this stack does not publish"),
                "a site is asked at port 443 or 80 of the proxy, or at a port of its own stack",
            );
            self.errors.push(stack.finding(&format!("{KEY}.{SITES}"), problem));
        }
        self.check_files(stack, &block);
        self.check_exclusions(stack, &block);
        for name in listed_jobs(&block.settings) {
            let mistake = stack.names.and_then(|names| match names.contains(name) {
                true => jobs::mistake(Model::new(stack.model), name),
                false => Some(ValueError::new(
                    "is not a compose service of this stack",
                    hint_for_name(name, names),
                )),
            });
            self.errors
                .extend(mistake.map(|it| stack.finding(&format!("{KEY}.{JOBS}.{name}"), it)));
        }
        for setting in block.values() {
            let path = format!("{KEY}.{}", setting.key);
            // A value in the service's own entry in renew.json wins over the one from the commit.
            let overruling = configured_service
                .host_settings
                .values
                .iter()
                .find(|it| it.origin == Origin::WrittenEntry && it.overrules(&setting));
            match overruling {
                Some(overruling) if overruling.value == setting.value => {}
                Some(_) => self.warnings.push(stack.finding(
                    &path,
                    ValueError::new(
                        "has no effect, because the entry in renew.json sets it",
                        "remove one of the two",
                    ),
                )),
                None => self
                    .errors
                    .extend(self.fault_of(stack, &setting).map(|it| stack.finding(&path, it))),
            }
            let (file, line) = stack.place_of(&path);
            self.values.push((setting, (file.to_owned(), line)));
        }
        self.blocks.push(block);
    }

    /// Warns of the entries of `outdated.exclude` that name no compose service.
    fn check_exclusions(&mut self, stack: &Declaration<'_>, block: &Block) {
        let Some(names) = stack.names else { return };
        for name in
            excluded_from_outdated(&block.settings).into_iter().filter(|it| !names.contains(*it))
        {
            let message = format!("has {name}, which is not a compose service of this stack");
            let problem = ValueError::new(message, hint_for_name(name, names));
            self.warnings.push(stack.finding(&format!("{KEY}.outdated.exclude"), problem));
        }
    }

    /// Finds the entries of `git_wins` that are folders, or that no container of the stack can write.
    fn check_files(&mut self, stack: &Declaration<'_>, block: &Block) {
        for listed in listed_files(block) {
            let (place, path) = (real(&stack.folder.join(listed)), format!("{KEY}.{GIT_WINS}"));
            let is_mounted =
                writable(Model::new(stack.model)).iter().any(|it| place.starts_with(it));
            if place.is_dir() {
                let problem = ValueError::new(format!("has the folder {listed}"), "name each file");
                self.errors.push(stack.finding(&path, problem));
            } else if !is_mounted && stack.model["services"].is_object() {
                let problem = ValueError::new(
                    format!("has no effect for {listed}, which is in no writable mount"),
                    "write its path on the host, from the stack's folder",
                );
                self.warnings.push(stack.finding(&path, problem));
            }
        }
    }

    /// Checks what the parser cannot know from a value alone: that a health URL leads to the stack
    /// itself, and that the stacks of a service agree on the settings that they share.
    fn fault_of(
        &self,
        stack: &Declaration<'_>,
        Setting { key, value, .. }: &Setting,
    ) -> Option<ValueError> {
        if key == "health.local_url"
            && stack.model["services"].is_object()
            && !is_published(Model::new(stack.model), value)
        {
            return Some(ValueError::new(
                "must be on 127.0.0.1, at a port that this stack publishes",
                "set any other address in renew.json",
            ));
        }
        // These settings exist once for the whole service, so look for an earlier stack that gives
        // the same key another value.
        let is_for_all = key.starts_with("verify.") || key.starts_with("health.");
        let (_, (file, line)) = self
            .values
            .iter()
            .find(|(it, _)| is_for_all && it.key == *key && it.value != *value)?;
        Some(ValueError::new(
            format!("has another value in {}:{line}", file.display()),
            "the stacks of one service share it",
        ))
    }
}

impl Declaration<'_> {
    /// The file and line of a key path such as `x-renew.verify.ports`. If that key has no known
    /// line, the nearest key above it is used, and then the start of the block or of the stack's
    /// file.
    fn place_of(&self, path: &str) -> (&Path, usize) {
        let Some((places, (file, line))) = self.places.and_then(|it| Some((it, it.blocks.last()?)))
        else {
            return (self.file, 1);
        };
        // With a final dot, the first prefix to be tried is the whole path.
        let path = path.replace('"', "") + ".";
        let mut above = path.rmatch_indices(['.', '[']).map(|(end, _)| &path[..end]);
        (file.as_ref(), *above.find_map(|path| places.lines.get(path)).unwrap_or(line))
    }

    fn finding(&self, path: &str, problem: ValueError) -> Diagnostic {
        let (file, line) = self.place_of(path);
        finding(file, line, path, problem)
    }
}

fn finding(file: &Path, line: usize, path: &str, problem: ValueError) -> Diagnostic {
    Diagnostic {
        line,
        path: path.to_owned(),
        extent: Extent::Place,
        ..Diagnostic::of_file(file, problem)
    }
}

/// Returns a hint for a `name` that is not a compose service: a similar name, or else all names.
pub fn hint_for_name(name: &str, names: &BTreeSet<String>) -> String {
    match nearest(&name.to_lowercase(), names.iter().map(String::as_str)) {
        Some(near) => format!("did you mean {near:?}?"),
        None => format!("this stack has {}", Vec::from_iter(names.clone()).join(", ")),
    }
}

/// Turns a finding, the form that `renew validate` prints, into the problem that a run reports.
pub fn problem_of(finding: &Diagnostic, cause: Cause) -> Problem {
    Problem::setup(cause, in_words(finding), finding.hint.as_deref().unwrap_or("correct it in git"))
}

fn in_words(Diagnostic { file, line, path, message, .. }: &Diagnostic) -> String {
    format!("{}:{line}: {path}: {message}", file.display())
}

/// Finds the port of a listed site that is neither the proxy's nor the stack's own. The ports of a
/// compose service in the host's network are not known before it runs.
fn foreign_port(model: Model<'_>, block: &Block) -> Option<u16> {
    let origins = listed_sites(block)?.into_iter().flat_map(|site| site.origins());
    let mut ports = origins.filter(|it| !it.is_of_proxy()).map(|it| it.port());
    ports.find(|port| {
        !model.services().any(|(_, declared)| {
            declared.is_on_host_network() || ports::published(declared).any(|it| it == *port)
        })
    })
}

/// Returns true if a URL leads to a port that the stack publishes on loopback. A commit must not be
/// able to make renew send requests anywhere else.
fn is_published(model: Model<'_>, url: &str) -> bool {
    let url = if url.contains("://") { url.to_owned() } else { format!("http://{url}") };
    let Ok(uri) = url.parse::<ureq::http::Uri>() else { return false };
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let host = if host.eq_ignore_ascii_case("localhost") { "127.0.0.1" } else { host };
    let wanted = uri
        .port_u16()
        .unwrap_or(if uri.scheme_str() == Some("https") { 443 } else { 80 })
        .to_string();
    let mut ports = model.services().flat_map(|(_, service)| service.ports());
    // The port must be published for TCP, on all addresses or on the one in the URL.
    host.parse().is_ok_and(|it: IpAddr| it.is_loopback())
        && ports.any(|port| {
            port.published() == Some(&wanted)
                && port.protocol() != "udp"
                && ["", "0.0.0.0", "::", host].contains(&port.host_ip().unwrap_or_default())
        })
}
