//! Checks across services: names, stacks and lease ids used twice. Services on different hosts
//! never clash.

use std::collections::HashMap;
use std::path::PathBuf;

use crate::config::diagnostic::Sink;
use crate::config::read::Found;
use crate::config::sections::self_update::SELF_LEASE;
use crate::config::sections::service::Service;
use crate::config::value::ValueError;
use crate::config::value::glob::HostGlob;

/// Checks the services against each other.
pub fn check(services: &[Service], json_entries: &[Found], sink: &mut Sink) {
    let mut names: HashMap<&str, usize> = HashMap::new();
    let mut stacks: HashMap<_, Vec<usize>> = HashMap::new();
    for (index, (service, json_entry)) in services.iter().zip(json_entries).enumerate() {
        let name = service.name.as_str();
        if let Some(first) = names.insert(name, index) {
            names.insert(name, first);
            let message =
                format!("the name {name:?} is already that of {}", json_entries[first].path);
            let hint = "the name is the key of a service in the state";
            report(json_entry, "name", ValueError::new(message, hint), sink);
        }
        if name == SELF_LEASE {
            let error =
                ValueError::new("is the name of the lease for self-updates", "choose another");
            report(json_entry, "name", error, sink);
        }
        for files in &service.stacks {
            let project = service.compose_project_name.as_deref();
            let key = (files.as_slice(), project, service.profiles.as_slice());
            let before = stacks.entry(key).or_default();
            let clash = before
                .iter()
                .find(|other| **other != index && may_share_host(&services[**other], service));
            if let Some(other) = clash {
                let message = format!(
                    "{} is already a stack of service \"{}\"",
                    shown(files),
                    services[*other].name
                );
                let hint = "two services must not run one stack: give one of them another \
                            compose_project_name, other hosts, or drop it";
                report(json_entry, "compose_files", ValueError::new(message, hint), sink);
            }
            before.push(index);
        }
    }
    check_lease_ids(services, json_entries, sink);
}

/// Refuses two services with one id in one lease group: each would give back the other's slot.
fn check_lease_ids(services: &[Service], origins: &[Found], sink: &mut Sink) {
    let mut holders: HashMap<_, Vec<&Service>> = HashMap::new();
    for (service, origin) in services.iter().zip(origins) {
        let Some(lease) = service.lease.as_ref().filter(|lease| lease.id.is_some()) else {
            continue;
        };
        let before = holders.entry((lease.url.as_str(), &lease.group, &lease.id)).or_default();
        if let Some(other) = before.iter().find(|other| may_share_host(other, service)) {
            let message = format!("has the group and id of service \"{}\"", other.name);
            report(origin, "lease", ValueError::new(message, "leave lease.id out"), sink);
        }
        before.push(service);
    }
}

fn report(origin: &Found, key: &str, problem: ValueError, sink: &mut Sink) {
    let offset = origin.node.get(key).unwrap_or(origin.node).offset;
    sink.error(offset, format!("{}.{key}", origin.path), problem);
}

/// Returns true if two services may exist on the same host. Two patterns are assumed to overlap.
fn may_share_host(first: &Service, other: &Service) -> bool {
    first.hosts.is_empty()
        || other.hosts.is_empty()
        || first.hosts.iter().any(|a| other.hosts.iter().any(|b| overlap(a, b)))
}

fn overlap(a: &HostGlob, b: &HostGlob) -> bool {
    match (a.is_literal(), b.is_literal()) {
        (true, true) => a == b,
        (true, false) => b.matches(a.as_str()),
        (false, true) => a.matches(b.as_str()),
        (false, false) => true,
    }
}

fn shown(files: &[PathBuf]) -> String {
    let name = |file: &PathBuf| match file.as_os_str().is_empty() {
        true => ".".to_owned(),
        false => file.display().to_string(),
    };
    files.iter().map(name).collect::<Vec<_>>().join(" + ")
}
