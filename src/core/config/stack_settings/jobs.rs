//! The `jobs` of `x-renew`: compose services that run on a schedule.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::keys::{JOBS, KEY};
use crate::config::diagnostic::Sink;
use crate::config::json::{Node, Value};
use crate::config::read::{Found, Reader};
use crate::config::sections::schedule::read_schedule_at;
use crate::config::sections::service::hosts;
use crate::config::unknown_keys::{is_foreign, join};
use crate::config::value::duration;
use crate::config::value::glob::HostGlob;

/// The names of all jobs in the `settings` of a stack.
pub fn listed_jobs(settings: &Json) -> impl Iterator<Item = &String> {
    let names = settings[JOBS].as_object().into_iter().flat_map(|all| all.keys());
    names.filter(|name| !is_foreign(name))
}

/// The names of those that run on the `host` of this name.
pub fn jobs_on(settings: &Json, host: &str) -> BTreeSet<String> {
    let is_here = |name: &&String| {
        let listed = &settings[JOBS][name.as_str()]["hosts"];
        let items = listed.as_array().map_or(std::slice::from_ref(listed), Vec::as_slice);
        let mut patterns = items.iter().filter_map(|it| HostGlob::parse(it.as_str()?).ok());
        listed.is_null() || patterns.any(|pattern| pattern.matches(host))
    };
    listed_jobs(settings).filter(is_here).cloned().collect()
}

/// When a job runs, and for how long. This is a part of its definition, and so of a release.
#[derive(Clone, Copy)]
pub struct JobTiming<'j>(pub &'j Json);

impl JobTiming<'_> {
    /// Copies the timing of the job `name` out of the `settings` of its stack.
    pub fn copy(settings: &Json, name: &str) -> Json {
        let entry = &settings[JOBS][name];
        json!({ "schedule": entry["schedule"], "timeout": entry["timeout"] })
    }

    pub fn timeout(self) -> Option<Duration> {
        duration::parse(self.0["timeout"].as_str()?).ok()
    }
}

/// Reports the jobs that are nothing but a name. The check of the keys would drop them in silence.
pub(super) fn refuse_blank(block: &Node, sink: &mut Sink) {
    let entries = block.get(JOBS).map(Node::members).unwrap_or_default();
    for entry in entries.iter().filter(|it| matches!(it.node.value, Value::Null)) {
        sink.error(entry.offset, join(&path_of(&entry.key), "schedule"), "is required");
    }
}

/// Reports the mistakes in the values of each job.
pub(super) fn check(block: &Node, sink: &mut Sink) {
    let entries = block.get(JOBS).map(Node::members).unwrap_or_default();
    for entry in entries.iter().filter(|it| matches!(it.node.value, Value::Object(_))) {
        let found = Found { node: &entry.node, path: path_of(&entry.key) };
        let mut reader = Reader::of_entry(found, None, "services[].jobs.*.", sink);
        if reader.find("schedule").is_none() {
            reader.missing("schedule");
        }
        read_schedule_at(&mut reader, "schedule");
        reader.duration("timeout");
        hosts(&mut reader);
    }
}

fn path_of(name: &str) -> String {
    join(&join(KEY, JOBS), name)
}
