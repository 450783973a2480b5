//! Checks that the published ports of a new container are free, so that the old container is not
//! removed for one that cannot start. Another container or a process of the host may hold a port.
//! The ports of a container that is being replaced count as free.

use std::cell::LazyCell;

use super::Claim;
use super::holders::FILTERED_MAX;
use crate::preflight::lookup::{Candidate, Preflight, describe_container};
use renew_base::problem::{Cause, Problem};
use renew_base::sys;
use renew_base::sys::net::ports::{Holder, Port};
use renew_clients::docker::engine::{Container, State};
use renew_core::decide::plan::Step;
use renew_stacks::model::network::ports::wanted;

/// Reports the first port that is not available.
pub(in crate::preflight) fn check(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
) -> Result<Option<Problem>, Problem> {
    let n_new = count_new(preflight, candidate);
    // Each entry of `ports:` gives a choice of host ports: a single one, or a range.
    let choices = wanted(candidate.declared);
    // The containers that publish these ports are listed only if needed. With too many ports for a
    // filter, all running containers are listed.
    let publishers = LazyCell::new(|| match choices.concat() {
        ports if ports.len() > FILTERED_MAX => preflight.running().map(<[_]>::to_vec),
        ports => Ok(preflight.clients.engine()?.publishing(&ports)?),
    });
    for choice in &choices {
        // With fewer ports than replicas, the replicas that get a port start, as with `up` by hand.
        let n_needed = n_new.min(choice.len());
        // Count free ports until there are enough. If there are not, report the first taken one.
        let (mut n_free, mut first_taken) = (0, None);
        for port in choice {
            let holder = match has_already(preflight, candidate, port) {
                true => None,
                false => {
                    let publishers = publishers.as_ref().map_err(Problem::clone)?;
                    find_holder(preflight, candidate, port, publishers)?
                }
            };
            match holder {
                None => n_free += 1,
                Some(holder) => first_taken = first_taken.or(Some((port, holder))),
            }
            if n_free >= n_needed {
                first_taken = None;
                break;
            }
        }
        if let Some((port, holder)) = first_taken {
            return Ok(Some(taken(candidate.name(), port, &holder)));
        }
    }
    Ok(None)
}

/// Counts the containers to create. Each needs its own port.
fn count_new(preflight: &Preflight<'_>, candidate: &Candidate<'_>) -> usize {
    let n_staying = match candidate.action.step {
        Step::Start => preflight.observation.containers_of(&candidate.key).count(),
        _ => 0,
    };
    let wanted = candidate.declared.replicas();
    usize::try_from(wanted).unwrap_or(usize::MAX).saturating_sub(n_staying).max(1)
}

/// Returns true if the port is that of a container which the candidate replaces.
fn has_already(preflight: &Preflight<'_>, candidate: &Candidate<'_>, port: &Port) -> bool {
    preflight.observation.containers_of(&candidate.key).any(|own| {
        own.state == State::Running
            && Claim::Port(*port).is_exactly_of(own)
            && will_free(preflight, candidate, own, port)
    })
}

/// Describes who has a port and keeps it: one of the containers in `publishers`, or a process.
fn find_holder(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
    port: &Port,
    publishers: &[Container],
) -> Result<Option<String>, Problem> {
    let mut gives_way = false;
    for other in publishers {
        if !other.ports.iter().any(|published| published.overlaps(port)) {
            continue;
        }
        if !will_free(preflight, candidate, other, port) {
            let owner = describe_container(&other.id, &other.labels);
            return Ok(Some(format!("the container {} ({owner})", other.name)));
        }
        gives_way = true;
    }
    // The listening process is then the engine, on behalf of the container that frees the port.
    if gives_way {
        return Ok(None);
    }
    // The ports of this host say nothing about a remote engine.
    let is_local = preflight.clients.info().is_some_and(|info| info.name == sys::env::hostname());
    let Some(holder) = sys::net::ports::holder(port).filter(|_| is_local) else { return Ok(None) };
    if is_starting_with(preflight, candidate, port)? {
        return Ok(None);
    }
    // The engine lists no ports for containers in the host network. Of those, only the candidate's
    // own are certain to be gone in time.
    let is_freed = preflight.running()?.iter().any(|container| {
        candidate.owns(&container.labels)
            && container.networks.iter().any(|network| network.name == "host")
            && holder.is_in(container.id.as_str())
            && will_free(preflight, candidate, container, port)
    });
    Ok((!is_freed).then(|| describe_process(&holder)))
}

/// Returns true if one of the candidate's own containers has just got the port, as when a killed run
/// had asked for its start. The engine binds the port before it lists the container as running, but
/// an inspection waits for the end of the start.
fn is_starting_with(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
    port: &Port,
) -> Result<bool, Problem> {
    // For a running container the list is exact, whereas an inspection shows all ports of a range.
    let own = preflight.observation.containers_of(&candidate.key);
    let own = own.filter(|it| it.state != State::Running);
    for container in own.filter(|it| will_free(preflight, candidate, it, port)) {
        let seen = preflight.clients.engine()?.inspect(&container.id)?;
        if seen.is_some_and(|it| it.has_process() && port.is_among(&it.ports)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns true if `other` frees the port in time: it is removed, or replaced by the candidate or
/// by a container without the port.
fn will_free(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
    other: &Container,
    port: &Port,
) -> bool {
    if candidate.owns(&other.labels) {
        // Scaling up keeps the running containers. Any other action replaces all of them.
        let beside = candidate.action.step == Step::Start;
        return !beside || candidate.action.image.running.is_none();
    }
    preflight.is_leaving(&other.id) || preflight.gives_up(&other.labels, &Claim::Port(*port))
}

fn describe_process(holder: &Holder) -> String {
    match &holder.process {
        Some((id, name)) => format!("the process {name} (pid {id})"),
        None => "another process of this host".to_owned(),
    }
}

fn taken(name: &str, port: &Port, holder: &str) -> Problem {
    let address = port.address.map(|address| format!(" on {address}")).unwrap_or_default();
    let number = format!("{}/{}", port.number, port.protocol.name());
    Problem::engine(
        Cause::PortTaken,
        format!("{name} needs port {number}{address}, which {holder} has"),
        "stop the current holder, or publish another port in the compose file",
    )
}
