//! Decides what waits together with a change that cannot go ahead.
//!
//! A commit is one piece: if it bumps `db` and gives `web` a setting for that version, both wait. A moved
//! tag is in no commit, and may be left waiting for months. So it holds back only the new images that
//! have a tie to it, while a rotated secret goes ahead on the images that run.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};

use super::Waiter;
use crate::decide::closure::closure;
use crate::decide::needs::{Edge, Keys};
use crate::decide::plan::ServiceKey;
use crate::decide::rollback::{ChangedServices, TIES};

/// The edges to what a change needs.
const NEEDS: &[Edge] = &[Edge::DependsOn, Edge::Names];

/// All changes of a target.
#[derive(Default)]
pub struct TiedChanges {
    pub change: ChangedServices,
    /// Those that bring another image.
    pub new_images: Keys,
    /// Those of them that have their old reference, and could keep their image.
    pub moved_tags: Keys,
    /// Those that the release does not have.
    pub added: Keys,
    /// Those that would be due even if these tags had stayed.
    pub beside_images: Keys,
    /// Those that only follow a container which is replaced.
    pub dependents: Keys,
    /// Those that only give new values to existing variables and secrets, with the time at which each
    /// became pending.
    pub rotations: BTreeMap<ServiceKey, DateTime<Utc>>,
    /// The time at which git or a secret last changed each, if it did.
    pub changed_at: BTreeMap<ServiceKey, DateTime<Utc>>,
}

impl TiedChanges {
    /// Lists the `roots` and all that waits with them. Those `in_git` wait as a whole, and the others
    /// for their moved tags.
    pub fn waiters(&self, roots: &Keys, in_git: &Keys) -> Vec<Waiter> {
        let ties = &self.change.ties;
        let tied = self.spread(roots | in_git, |one, other| self.are_tied(one, other));

        // Nothing of these can go ahead, and neither can what is replaced together with them.
        let mut whole = self.of_same_commits(in_git);
        let images = &self.new_images & &tied;
        let needed = self.needed_additions(&images, &whole);
        whole.extend(&(&images - &self.moved_tags) - &needed);
        let whole = self.spread(whole, |one, other| {
            let would_lack = self.added.contains(other) && !self.rotations.contains_key(one);
            ties.connects(one, &[Edge::Bound], other)
                || (would_lack || self.dependents.contains(one)) && ties.leads(one, NEEDS, other)
        });

        let mut waiters = Vec::new();
        for key in tied {
            if whole.contains(&key) || !self.beside_images.contains(&key) {
                waiters.push(Waiter::ComposeService(key));
            } else if self.moved_tags.contains(&key) {
                waiters.push(Waiter::ImageOf(key));
            }
        }
        waiters
    }

    /// The new compose services that go ahead for a change which needs them. One that uses or needs any
    /// of the other `images` may be the migration of that version, and stays.
    fn needed_additions(&self, images: &Keys, whole: &Keys) -> Keys {
        let held = self.spread(&(images - &self.added) | whole, |one, other| {
            self.added.contains(one) && self.change.ties.leads(one, TIES, other)
        });
        let free = &self.added - &held;
        let ahead = &(&self.beside_images - whole) - &(images - &self.moved_tags);
        let ahead = self.spread(ahead, |one, other| {
            free.contains(one) && self.change.ties.leads(other, NEEDS, one)
        });
        &ahead & &free
    }

    /// The changes with a tie to the `roots`, without the rotations that came after all of them. One
    /// that also changes a waiting compose service, as a shared password does, is not later than that.
    fn of_same_commits(&self, roots: &Keys) -> Keys {
        let mut found = roots.clone();
        loop {
            let latest = found.iter().filter_map(|key| self.changed_at.get(key)).max();
            let more = self.spread(found.clone(), |one, other| {
                self.are_tied(one, other) && self.rotations.get(one) <= latest
            });
            if more == found {
                return found;
            }
            found = more;
        }
    }

    fn are_tied(&self, one: &ServiceKey, other: &ServiceKey) -> bool {
        let ties = &self.change.ties;
        ties.connects(one, TIES, other) || ties.connects(one, &[Edge::Bound], other)
    }

    /// Adds each change that `goes_with` one that was `found` before.
    fn spread(&self, found: Keys, goes_with: impl Fn(&ServiceKey, &ServiceKey) -> bool) -> Keys {
        let all = &self.change.all;
        closure(found, |other| {
            let going = all.iter().filter(|one| all.contains(other) && goes_with(one, other));
            Vec::from_iter(going.cloned())
        })
    }
}
