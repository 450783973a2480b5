//! Recognises the stacks of a swarm, which renew never manages.

use std::collections::BTreeSet;

use super::engine::Container;
use renew_base::problem::{Cause, Problem};

/// The label that `docker stack deploy` puts on containers, with the name of the stack.
const STACK_LABEL: &str = "com.docker.stack.namespace";

/// The names of the swarm stacks that any of the containers belong to.
pub fn stacks(containers: &[Container]) -> BTreeSet<&str> {
    containers.iter().filter_map(|one| Some(one.labels.get(STACK_LABEL)?.as_str())).collect()
}

/// The refusal of a stack that a swarm runs.
pub fn refusal(name: &str) -> Problem {
    Problem::engine(
        Cause::SwarmStack,
        format!("{name} is a swarm stack, and renew does not manage swarm stacks"),
        format!("keep it out of renew.json, or run `docker stack rm {name}` first"),
    )
}
