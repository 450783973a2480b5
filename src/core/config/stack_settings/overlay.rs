//! Lays the settings of a stack over those of the host.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Block, KEY};
use crate::config::diagnostic::Sink;
use crate::config::json::Node;
use crate::config::read::{Found, Reader};
use crate::config::sections::policy;
use crate::config::sections::snapshot::Wanted;
use crate::config::unknown_keys::join;
use crate::config::value::{ValueError, name, window};
use crate::config::{EffectivePolicy, HttpUrl, Service};
use crate::decide;
use crate::decide::snapshots::Method;

/// The longest time that a commit may set.
const TIME_MAX: Duration = Duration::from_hours(1);

impl Service {
    /// The service with the settings of its stacks, which have passed their checks.
    pub fn with_settings(&self, blocks: &[Block]) -> Service {
        let mut service = self.clone();
        for block in blocks.iter().filter(|_| self.host_settings.reads_stacks) {
            block.apply_to(&mut service);
        }
        service
    }

    /// Adds the snapshots and approvals of `other` settings.
    pub fn keep_guards_of(&mut self, other: &Service) {
        for entry in &other.snapshot.data {
            if !self.snapshot.data.contains(entry) {
                self.snapshot.data.push(entry.clone());
                self.snapshot.is_inherited = true;
            }
        }
        for name in other.per_service.keys() {
            self.per_service.entry(name.clone()).or_insert_with(|| self.policy.clone());
        }
        let keep = |policy: &mut EffectivePolicy, other: &EffectivePolicy| {
            policy.approval = policy.approval.max(other.approval);
            // Only what somebody has written is a guard.
            if other.copies_all_data == Some(Method::Stopped) {
                policy.copies_all_data = other.copies_all_data;
            }
        };
        keep(&mut self.policy, &other.policy);
        for (name, policy) in &mut self.per_service {
            let other_policy = other.for_compose_service(name);
            keep(policy, &other_policy);
            policy.is_exempt_from_snapshots &=
                other_policy.is_exempt_from_snapshots || !other.takes_snapshots(Method::Stopped);
        }
    }
}

/// Reads a block whose keys have been checked.
pub(super) fn read(
    root: &Node,
    only_for: Option<&BTreeSet<String>>,
    service: &mut Service,
    sink: &mut Sink,
) {
    let (top, host) = (Found { node: root, path: KEY.to_owned() }, service.clone());
    let entries = root.get("per_service").map(Node::members).unwrap_or_default();
    let mut names = only_for.cloned().unwrap_or_else(|| host.per_service.keys().cloned().collect());
    names.extend(entries.iter().map(|entry| entry.key.to_string()));
    for name in names {
        let (written, base) =
            (host.host_settings.written(Some(&name)), host.for_compose_service(&name));
        let mut reader =
            Reader::of_entry(top.clone(), None, "services[].", sink).ignoring(written.clone());
        let mut policy = policy::read(&mut reader, base.clone());
        keep_limits(&mut reader, &mut policy, &base);
        if let Some(entry) = entries.iter().find(|entry| entry.key == name) {
            let found = Found { node: &entry.node, path: join(&join(KEY, "per_service"), &name) };
            reader.check(&found, name::compose_service(&name));
            let mut reader =
                Reader::of_entry(found, None, "services[].per_service.*.", sink).ignoring(written);
            policy = policy::read_for_one(&mut reader, policy);
            keep_limits(&mut reader, &mut policy, &base);
        }
        if only_for.is_none_or(|own| own.contains(&name)) {
            service.per_service.insert(name, policy);
        }
    }
    let mut reader =
        Reader::of_entry(top, None, "services[].", sink).ignoring(host.host_settings.written(None));
    if only_for.is_none() {
        service.policy = policy::read(&mut reader, host.policy.clone());
        keep_limits(&mut reader, &mut service.policy, &host.policy);
    }
    if let Some(wanted) = Wanted::read(&mut reader) {
        set_snapshot(service, wanted, only_for);
    }
    read_checks(&mut reader, service);
}

/// Gives a service the `snapshot` of a stack, which may have only some of its compose services.
fn set_snapshot(service: &mut Service, wanted: Wanted, only_for: Option<&BTreeSet<String>>) {
    for (name, policy) in &mut service.per_service {
        if only_for.is_none_or(|own| own.contains(name)) {
            policy.copies_all_data = wanted.method_for_all();
        }
    }
    if only_for.is_none() {
        service.policy.copies_all_data = wanted.method_for_all();
    }
    let data = wanted.into_list();
    service.snapshot.data.retain(|entry| only_for.is_some() && !data.contains(entry));
    service.snapshot.data.extend_from_slice(&data);
    service.snapshot.required.extend(data);
}

/// Takes back what is looser than the `host` allows.
fn keep_limits(reader: &mut Reader, policy: &mut EffectivePolicy, host: &EffectivePolicy) {
    tighten(reader, "image_min_age", &mut policy.planner.image_min_age, host.planner.image_min_age);
    tighten(reader, "approval", &mut policy.approval, host.approval);
    limited_time(reader, "drain");
}

fn tighten<T: Ord>(reader: &mut Reader, key: &str, value: &mut T, least: T) {
    if let Some(found) = reader.find(key).filter(|_| *value < least) {
        let problem = ValueError::new(
            "a commit may only tighten this, so the value of renew.json holds",
            "lower it there",
        );
        reader.sink.warning(found.node.offset, found.path, problem);
        *value = least;
    }
}

/// Reads when a change may be made, and how it is verified.
fn read_checks(reader: &mut Reader, service: &mut Service) {
    let Service { verify, health, windows, .. } = service;
    for (key, time) in [
        ("verify.timeout", &mut verify.timeout),
        ("verify.soak", &mut verify.soak),
        ("verify.probation", &mut verify.probation),
    ] {
        *time = limited_time(reader, key).unwrap_or(*time);
    }
    verify.ports = verify.ports.or_written(reader.flag("verify.ports"));
    verify.sites = verify.sites.or_written(reader.flag("verify.sites"));
    verify.watches_sites = reader.flag("verify.watch_sites").unwrap_or(verify.watches_sites);
    health.local_url =
        reader.optional("health.local_url", HttpUrl::parse_endpoint).or(health.local_url.take());
    if let (Some(found), Some(own)) = (reader.find("windows"), reader.set("windows", window::parse))
    {
        let apart = || {
            ValueError::new(
                "has no time in common with the windows of the host",
                "a commit may only narrow those",
            )
        };
        if let Some(common) =
            reader.check(&found, decide::timing::window::common(windows, &own).ok_or_else(apart))
        {
            *windows = common;
        }
    }
}

fn limited_time(reader: &mut Reader, key: &str) -> Option<Duration> {
    let found = reader.find(key)?;
    let time = Some(reader.duration(key)).filter(|time| *time <= TIME_MAX);
    reader.check(
        &found,
        time.ok_or_else(|| {
            ValueError::new("a commit may set at most 1h", "set a longer time in renew.json")
        }),
    )
}
