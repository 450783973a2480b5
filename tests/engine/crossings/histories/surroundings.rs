//! What the host has beside git: networks, and files that git has left to it. Either can hold a change back.

use std::collections::BTreeMap;
use std::fs;

use super::customer::Place;
use super::repository::{Part, SEED_OF_LIVE_FILE};
use super::world::World;
use crate::fixtures::shell;

/// A network of the engine.
struct Network {
    subnet: String,
    containers: Vec<String>,
}

impl World {
    /// Returns true if git's version of a stack rightly does not run, although it is good.
    pub fn is_held_back(&self, index: usize) -> bool {
        let stack = &self.git.stacks[index];
        // Settings arrive without the new image of a moving tag, and so can fail without it.
        self.known[index]
            .relapsed
            .is_some_and(|it| it == stack.version || stack.has(Part::MovingTag))
            || self.has_contested_file(index)
            || self.is_network_blocked(index)
    }

    /// The first subnet that no network has and no stack declares, as a person would choose it.
    pub fn free_subnet(&self) -> u8 {
        let networks = self.networks();
        let is_free = |number: &u8| {
            self.git.stacks.iter().all(|stack| stack.subnet != *number)
                && networks.values().all(|it| it.subnet != self.cidr(*number))
        };
        (0..16).find(is_free).expect("a free subnet")
    }

    /// Makes a network that belongs to no stack.
    pub fn add_foreign_network(&self) {
        let number = self.free_subnet();
        let cidr = self.cidr(number);
        shell(&self.sandbox, &format!("docker network create --subnet {cidr} SANDBOX-{number}"));
    }

    /// Returns true if the `app` of a stack is on the subnet that git declares.
    pub fn has_declared_subnet(&self, index: usize) -> bool {
        let stack = &self.git.stacks[index];
        let gateway = format!("\"{}\"", self.git.address(stack.subnet, 1));
        let app = self.container(index, "app");
        !stack.has(Part::Network)
            || app.is_some_and(|it| it["NetworkSettings"].to_string().contains(&gateway))
    }

    /// Returns true if the host's `live/rows` is none of git's business.
    pub fn has_own_live_file(&self, index: usize) -> bool {
        let path = self.git.stacks[index].live_file();
        self.sandbox.host.join(&path).exists()
            && self.sandbox.git(&self.sandbox.host, &["ls-files", &path]).is_empty()
    }

    /// Follows the advice for a file of the host that git tracks again.
    pub fn move_contested_file_aside(&mut self, index: usize) {
        if self.has_contested_file(index) {
            let path = self.sandbox.host.join(self.git.stacks[index].live_file());
            fs::rename(path, self.sandbox.root().join("aside")).expect("to move it");
            self.give_up(index, Place::LiveFile);
        }
    }

    fn has_contested_file(&self, index: usize) -> bool {
        let stack = &self.git.stacks[index];
        let content = fs::read_to_string(self.sandbox.host.join(stack.live_file()));
        stack.tracks_live_file && content.is_ok_and(|it| it != SEED_OF_LIVE_FILE)
    }

    /// Returns true if another stack is on a network that has to change, or has its new subnet.
    fn is_network_blocked(&self, index: usize) -> bool {
        if self.has_declared_subnet(index) {
            return false;
        }
        let stack = &self.git.stacks[index];
        let project = self.sandbox.fill(&format!("SANDBOX-{}", stack.name));
        self.networks().iter().any(|(name, network)| match name.starts_with(&project) {
            true => network.containers.iter().any(|it| !it.starts_with(&project)),
            false => network.subnet == self.cidr(stack.subnet),
        })
    }

    fn cidr(&self, number: u8) -> String {
        format!("{}/28", self.git.address(number, 0))
    }

    /// The networks of this history, by name.
    fn networks(&self) -> BTreeMap<String, Network> {
        let format =
            "{{.Name}} {{(index .IPAM.Config 0).Subnet}}{{range .Containers}} {{.Name}}{{end}}";
        let script = format!(
            "docker network ls -qf name=SANDBOX | xargs -r docker network inspect -f '{format}'"
        );
        let mut networks = BTreeMap::new();
        for line in shell(&self.sandbox, &script).stdout.lines() {
            let mut words = line.split(' ').map(str::to_owned);
            let (name, subnet) = words.next().zip(words.next()).expect("a name and a subnet");
            networks.insert(name, Network { subnet, containers: words.collect() });
        }
        networks
    }
}
