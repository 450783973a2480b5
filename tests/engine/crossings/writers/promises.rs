//! What has to be true in a history. It knows the promises, and nothing of how renew keeps them.

use std::collections::BTreeSet;

use super::repository::{Quality, STACKS};
use super::world::{Container, Entry, Place, Wait, World};
use crate::crossings::generator::{Breach, Checked};

const ONE_WRITER: &str = "data must have one writer unless git declares both";

impl World {
    pub fn check(&self, holds: bool, promise: &'static str, about: &str) -> Checked {
        if holds {
            return Ok(());
        }
        let status = self.sandbox.renew(["status"]).stdout;
        Err(Breach { promise, evidence: format!("{}{status}\n{about}", self.transcript) })
    }

    /// Looks at the host, and checks what has to be true at any moment, also after a kill.
    pub fn check_data(&mut self) -> Checked {
        self.look();
        self.check_writers()?;
        self.check_past_writers()?;
        let stores = Vec::from_iter(self.git.placeholders().map(|(store, _)| store));
        stores.into_iter().try_for_each(|store| self.check_tracked_file(store))
    }

    fn check_writers(&self) -> Checked {
        for (index, one) in self.running().enumerate() {
            for other in self.running().skip(index + 1) {
                let mut common = one.stores.intersection(&other.stores);
                let may_share = common.all(|store| self.may_share(*store, one.role, other.role));
                self.check(may_share, ONE_WRITER, &format!("{one:?}\n{other:?}"))?;
            }
        }
        Ok(())
    }

    /// Checks the overlaps that are over: a program has started between the start and the stop of another.
    fn check_past_writers(&self) -> Checked {
        let ledger = self.ledger.text();
        let entries = Vec::from_iter(ledger.lines().map(Entry::from));
        for (end, one) in entries.iter().enumerate().filter(|(_, it)| it.event == "stop") {
            let meanwhile = entries[..end].iter().skip_while(|it| it.life != one.life);
            for other in meanwhile.filter(|it| it.life != one.life) {
                let mut common = one.stores.intersection(&other.stores);
                let may_share = common.all(|store| self.may_share(*store, one.role, other.role));
                self.check(may_share, ONE_WRITER, &format!("{} and {}", one.life, other.life))?;
            }
        }
        Ok(())
    }

    /// Returns true if a commit has declared a store for both roles. A rollback may return to any commit.
    fn may_share(&self, store: usize, one: usize, other: usize) -> bool {
        let mut writers = self.commits.iter().map(|commit| commit.writers(store));
        one != other && writers.any(|it| it.contains(&one) && it.contains(&other))
    }

    fn check_tracked_file(&mut self, store: usize) -> Checked {
        let (place, content, saved) = (Place::Store(store), self.content(store), self.saved(store));
        let rows = self.rows.iter().filter(|(it, _)| *it == place).map(|(_, row)| row.clone());
        let (kept, lost): (Vec<_>, Vec<_>) = rows.partition(|row| content.contains(row));
        // A file in no writable mount is no data.
        let is_mounted = self.containers.iter().any(|it| it.stores.contains(&store));
        let is_data = is_mounted || !self.git.writers(store).is_empty();
        if !is_data || self.consents.contains(&store) {
            self.saveable.insert(store);
        }
        let about = format!("store {store} has lost {lost:?}, and has:\n{content}");
        if !lost.is_empty() {
            let may_replace = self.consents.remove(&store) || !is_data;
            self.check(may_replace, "what was written to a tracked file must stay", &about)?;
            // A stop follows the replacement, and so its row was never in the file that was given up.
            let mut given_up = lost.iter().filter(|row| !row.starts_with("stop"));
            let is_saved = given_up.all(|row| saved.contains(row));
            self.check(is_saved, "what is replaced must be saved", &about)?;
            self.rows.retain(|(it, row)| *it != place || kept.contains(row));
            self.ceded.remove(&store);
        }
        let is_saved = kept.iter().any(|row| saved.contains(row));
        let may_be_saved = self.saveable.contains(&store);
        self.check(!is_saved || may_be_saved, "data must enter no saved commit", &saved)
    }

    /// Has each container write a row, and checks that it finds all earlier ones.
    pub fn check_rows(&mut self) -> Checked {
        let writers = self.running().filter(|it| !it.places().is_empty());
        for container in Vec::from_iter(writers.cloned()) {
            let row = format!("row-{}-{}.", self.transcript.len(), container.role);
            let about = format!("{container:?}");
            let Some(found) = self.ask(&container, &row) else {
                return self.check(false, "a running container must answer", &about);
            };
            let places = container.places();
            let mut lost = self.rows.difference(&found).filter(|(it, _)| places.contains(it));
            if let Some(lost) = lost.next() {
                return self.check(false, "a confirmed row must be served", &format!("{lost:?}"));
            }
            self.rows.extend(places.into_iter().map(|place| (place, row.clone())));
        }
        Ok(())
    }

    /// Checks a stack after a sync that has given it this `result`.
    pub fn check_stack(&self, stack: usize, result: &str) -> Checked {
        let about = format!("{}: {result}", STACKS[stack]);
        let is_green = ["ok", "changed"].contains(&result);
        if is_green || self.is_free(stack) {
            let own = self.containers.iter().filter(|it| it.stack == stack);
            for dropped in own.filter(|it| !self.is_declared(it)) {
                let about = format!("{about}\n{dropped:?}");
                self.check(!dropped.runs, "what git has dropped must not run", &about)?;
                let stays_down = dropped.restart != "always";
                self.check(
                    stays_down,
                    "what git has dropped must not start with the engine",
                    &about,
                )?;
            }
            self.check(
                self.has_target(stack),
                "what nothing holds back must run as declared",
                &about,
            )?;
            self.check(is_green, "what runs as declared must be `ok`", &about)?;
        }
        self.check_needs(stack)?;
        for (place, _) in &self.rows {
            let is_kept = self.containers.iter().any(|it| it.places().contains(place));
            let is_lost = matches!(place, Place::Own(..)) && !is_kept;
            self.check(!is_lost, "an anonymous volume must be kept", &format!("{place:?}"))?;
        }
        Ok(())
    }

    /// Checks that a `web` has what it depends on, unless its data has gone to another writer.
    fn check_needs(&self, stack: usize) -> Checked {
        let web = self.running().find(|it| it.role == stack);
        let is_healed = self.git.heal == "all" && !self.waits[stack].contains(&Wait::Pause);
        for name in web.iter().filter(|_| is_healed).flat_map(|web| &web.needs) {
            let runs = self.running().any(|it| it.stack == stack && it.name == *name);
            let role = (0..self.git.members.len())
                .find(|role| self.commits.iter().any(|commit| commit.name(*role) == *name));
            let members = self.commits.iter().filter_map(|commit| commit.members.get(role?));
            let stores = BTreeSet::from_iter(members.flat_map(|it| it.stores.clone()));
            let is_taken = self.running().any(|it| !it.stores.is_disjoint(&stores));
            // The rules name this limit: a rename is not healed while it is blocked.
            let is_renamed = role.is_some_and(|role| self.git.members[role].n_renames > 0);
            let is_blocked = is_renamed && self.contested().iter().any(|it| stores.contains(it));
            self.check(
                runs || is_taken || is_blocked,
                "a container must keep what it depends on",
                name,
            )?;
        }
        Ok(())
    }

    /// Returns true if each compose service of a stack runs as git declares it.
    fn has_target(&self, stack: usize) -> bool {
        let mut members = self.git.declared().filter(|(_, member)| member.stack == stack);
        members.all(|(role, member)| {
            self.running().any(|it| {
                it.role == role
                    && self.is_declared(it)
                    && it.edition == member.edition()
                    && it.restart == member.restart_policy()
            })
        })
    }

    /// Returns true if nothing keeps a stack from git's version: neither by itself, nor through the other one.
    pub fn is_free(&self, stack: usize) -> bool {
        let other = 1 - stack;
        // A writer that is stopped or lost may come back, so the present containers do not tell.
        let is_tied = !self.past_stores(stack).is_disjoint(&self.past_stores(other));
        let mut own = self.containers.iter().filter(|it| it.stack == stack);
        let has_arrived = self.has_target(stack) && own.all(|it| self.is_declared(it));
        let may_wait = is_tied && !has_arrived;
        let waits_for_other = self.is_swapping() || may_wait && self.is_held_back(other);
        !self.is_held_back(stack) && !waits_for_other
    }

    /// The stores that any commit has declared in a stack.
    fn past_stores(&self, stack: usize) -> BTreeSet<usize> {
        let members = self.commits.iter().flat_map(|commit| commit.declared());
        members.filter(|(_, it)| it.stack == stack).flat_map(|(_, it)| it.stores.clone()).collect()
    }

    /// Returns true if each stack waits for data of the other. The rules name this limit.
    pub fn is_swapping(&self) -> bool {
        self.gives_data(0) && self.gives_data(1)
    }

    /// Returns true if a stack still writes what git has given to the other one.
    fn gives_data(&self, stack: usize) -> bool {
        let own = self.running().filter(|it| it.stack == stack);
        let mut given = own.flat_map(|it| self.undeclared_stores(it));
        given.any(|store| {
            self.git.writers(store).iter().any(|role| self.git.members[*role].stack != stack)
        })
    }

    fn is_held_back(&self, stack: usize) -> bool {
        let contested = BTreeSet::from_iter(self.contested());
        let mut members = self.git.declared().filter(|(_, member)| member.stack == stack);
        // Its release stands in for a container that is lost.
        let is_back = |lost: &Container| {
            self.containers.iter().any(|it| (it.stack, &it.name) == (lost.stack, &lost.name))
        };
        let missing = self.lost.iter().filter(|lost| !is_back(lost));
        let mut containers = self.containers.iter().chain(missing).filter(|it| it.stack == stack);
        !self.waits[stack].is_empty()
            || members.any(|(_, it)| it.quality == Quality::Broken || !it.stores.is_disjoint(&contested))
            // A change that drops a mount is refused.
            || containers.any(|it| self.is_declared(it) && !self.undeclared_stores(it).is_empty())
    }

    /// The stores that a container mounts although git does not declare them for it.
    fn undeclared_stores(&self, container: &Container) -> BTreeSet<usize> {
        match self.is_declared(container) {
            true => &container.stores - &self.git.members[container.role].stores,
            false => container.stores.clone(),
        }
    }
}
