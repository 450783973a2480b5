//! Having compose make containers as it makes them for a person in the working tree: out of the same
//! files, with the same hash and labels, so that the next `docker compose up` finds nothing to do.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::{Apply, Work};
use crate::docker::compose::{DependencyScales, Existing, Scope, Up};
use crate::docker::engine::{Container, State};
use crate::git;
use crate::problem::Problem;
use crate::reconcile::model::mounts::writable;
use crate::reconcile::model::private_paths::refuse_private;
use crate::reconcile::model::{Model, variables};
use crate::reconcile::preflight::is_own;
use crate::reconcile::resolve::spec::DEADLINE;
use crate::reconcile::stack::Stack;
use crate::sys::exec::Done;
use crate::sys::fs::{Stamp, real};

/// Whether compose can be given the files of the working tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tree {
    /// Somebody may have put into them what no signed commit has.
    Barred,
    /// Some of what the stacks use may be there as another commit has it.
    Mixed,
    /// All that the stacks use is there as the target has it.
    Follows,
}

impl Apply<'_> {
    /// Out of what compose is to make the named services: the files of the working tree wherever they say
    /// what was planned, else the planned model.
    ///
    /// # Errors
    /// When the plan has a path that is renew's own, the model cannot be written, or the engine does not
    /// answer.
    pub fn scope(&self, stack: &Stack, index: usize, names: &[&str]) -> Result<Scope, Problem> {
        refuse_private(stack.model(), names.iter().copied(), self.state)?;
        let model = self.without_what_others_miss(stack, names)?;
        if model == stack.resolved.model
            && let Some(scope) = self.of_the_tree(stack, names)
        {
            return Ok(scope);
        }
        self.keep_model(stack, index, &model)
    }

    /// The model as it was planned, without the networks and volumes that only others need, unless all of
    /// those are there and compose's own: it would make them, or insist on them, and so keep these from
    /// being made.
    fn without_what_others_miss(&self, stack: &Stack, names: &[&str]) -> Result<Value, Problem> {
        let engine = self.host.engine()?;
        let (model, narrow) = (stack.model(), stack.model().narrowed_to(names));
        let left_out = |section: &str| -> Vec<&String> {
            let all = stack.resolved.model[section].as_object().into_iter().flatten();
            all.map(|(key, _)| key).filter(|key| narrow[section].get(key).is_none()).collect()
        };
        let networks = left_out("networks");
        let there = if networks.is_empty() { Vec::new() } else { engine.networks()? };
        let is_there = |key: &&String| {
            let name = model.real_name("networks", key);
            let is_external = model.top("networks", key)["external"] == true;
            let mut named = there.iter().filter(|one| one.name == name || one.id == name);
            named.any(|one| is_external || is_own(one, key))
        };
        if !networks.iter().all(is_there) {
            return Ok(narrow);
        }
        for key in left_out("volumes") {
            if !engine.has_volume(&model.real_name("volumes", key))? {
                return Ok(narrow);
            }
        }
        Ok(stack.resolved.model.clone())
    }

    fn of_the_tree(&self, stack: &Stack, names: &[&str]) -> Option<Scope> {
        let directory = stack.folder(&self.top);
        let files = stack.files(&self.top);
        let there = files.iter().all(|file| file.is_file());
        if self.tree == Tree::Barred || !there || !self.stacks.env.stays() {
            return None;
        }
        // Naming any env file turns compose's own `.env` off.
        let own = Some(directory.join(".env")).filter(|own| own.is_file());
        let beside = self.stacks.env.path().map(PathBuf::from);
        let env_files =
            beside.map_or_else(Vec::new, |path| own.into_iter().chain([path]).collect());
        let scope = Scope {
            project: Some(stack.project().to_owned()),
            directory,
            files,
            env_files,
            profiles: stack.spec.profiles.clone(),
            ..Scope::default()
        };
        let says = self.is_as_resolved(stack) || self.reads_as_planned(&scope, stack, names);
        says.then_some(scope)
    }

    /// Whether everything that compose read for the model is in the tree as it read it.
    fn is_as_resolved(&self, stack: &Stack) -> bool {
        self.tree == Tree::Follows
            && self.stacks.fallen_back.is_none()
            && stack.in_force.is_empty()
            && self.stays_beside(stack)
    }

    /// Whether nobody has written what compose read and git does not have.
    fn stays_beside(&self, stack: &Stack) -> bool {
        let tracked = |path: &PathBuf| {
            let inside = path.strip_prefix(&self.top).ok().and_then(|path| path.to_str());
            inside.is_some_and(|path| stack.resolved.tracked.contains_key(path))
        };
        let mut beside = stack.resolved.untracked.iter();
        beside.all(|(path, stamp)| tracked(path) || Stamp::of(path) == *stamp)
    }

    /// Whether all that compose read in the repository lies in the tree as the commit has it, and no
    /// container can write it before compose has read it once more.
    fn is_untouched(&self, stack: &Stack) -> bool {
        let Some(named) = &stack.resolved.named else { return false };
        let read = named.iter().chain(&stack.resolved.tracked);
        let read: BTreeMap<&str, &str> =
            read.map(|(path, oid)| (path.as_str(), oid.as_str())).collect();
        let tracked = read.keys().map(|path| self.top.join(path));
        let beside = stack.resolved.untracked.iter().map(|(path, _)| path.clone());
        let places: Vec<PathBuf> = tracked.chain(beside).map(|path| real(&path)).collect();
        let declared = self.stacks.list.iter().flat_map(|stack| writable(stack.model()));
        let there = self.sight.containers.iter().flat_map(|one| &one.mounts);
        let there = there.filter(|mount| mount.writable && mount.kind == "bind");
        let mut written = declared.chain(there.map(|mount| real(Path::new(&mount.source))));
        !written.any(|folder| places.iter().any(|place| place.starts_with(&folder)))
            && git::worktree_hash::matches(self.git, &read).unwrap_or(false)
    }

    /// Whether compose makes of the files in the tree what is planned for the named services.
    fn reads_as_planned(&self, scope: &Scope, stack: &Stack, names: &[&str]) -> bool {
        let Ok(read) = self.read(scope) else { return false };
        let (read, planned) = (Model::new(&read), stack.model());
        let same = |name: &&str| match (read.service(name), planned.service(name)) {
            (Some(one), Some(other)) => {
                read.definition(one) == planned.definition(other)
                    && read.image(name, one) == planned.image(name, other)
                    && read.replicas(one) == planned.replicas(other)
            }
            _ => false,
        };
        read.project() == planned.project() && names.iter().all(same)
    }

    fn read(&self, scope: &Scope) -> Result<Value, Problem> {
        let compose = self.host.compose()?;
        let (text, _) = compose.config(scope, DEADLINE)?;
        // What is not JSON is as planned in nothing.
        let mut model: Value = serde_json::from_slice(&text).unwrap_or_default();
        variables::learn(&compose, scope, &mut model, &self.state.temp(), DEADLINE)?;
        Ok(model)
    }

    /// Has compose make the containers of some services, as an `up` by hand would, as long as that leaves
    /// everybody else alone; otherwise with `--no-deps`. Files of the tree are looked at right before: what
    /// was written since the run began, or hidden from git, is not deployed.
    ///
    /// # Errors
    /// When compose cannot be run or did not end in time, the engine does not answer, or the planned model
    /// cannot be written.
    pub fn compose_up(&self, work: &Work<'_>, up: &Up<'_>) -> Result<Done, Problem> {
        let stack = work.stack;
        let is_planned = || {
            let stays = self.stacks.env.stays() && self.is_untouched(stack);
            let reads = || self.reads_as_planned(up.scope, stack, up.services);
            stays && (self.stays_beside(stack) || reads())
        };
        if up.scope.files != stack.files(&self.top) || is_planned() {
            return self.up_by_hand(work, up);
        }
        log::debug!("the files of {} in the tree may be others than planned", stack.project());
        let scope = self.keep_model(stack, work.index, &stack.resolved.model)?;
        self.up_by_hand(work, &Up { scope: &scope, ..*up })
    }

    fn up_by_hand(&self, work: &Work<'_>, up: &Up<'_>) -> Result<Done, Problem> {
        let compose = self.host.compose()?;
        let names = work.stack.model().below(up.services);
        if names.is_empty() {
            return compose.up(up);
        }
        let there = self.host.engine()?.containers(work.stack.project())?;
        let own = |one: &&Container| up.services.contains(&one.compose_service.as_str());
        let other = |one: &&Container| names.contains(&one.compose_service);
        let others: Vec<&str> = there.iter().filter(other).map(|one| one.name.as_str()).collect();
        let own: Vec<&str> = there.iter().filter(own).map(|one| one.name.as_str()).collect();
        let count = |name: &String| there.iter().filter(|one| one.compose_service == *name).count();
        let below: DependencyScales =
            names.iter().map(|name| (name.clone(), count(name))).collect();
        let keeps = up.existing == Existing::Keep || own.is_empty();
        if !keeps && !compose.leaves_others_alone(up, &below, &own, &others)? {
            return compose.up(up);
        }
        let existing = if keeps { Existing::Keep } else { up.existing };
        match compose.create(&Up { existing, ..*up }, &below)? {
            made if made.ok() => self.start_made(work, up, made),
            // Something of those below may be in the way: what is only missing can be made without them.
            _ if keeps => compose.up(up),
            failed => Ok(failed),
        }
    }

    /// Starts what was made. Compose has to do it where it puts something in beforehand, or runs
    /// something afterwards; and where it fails, since its words are the better ones.
    fn start_made(&self, work: &Work<'_>, up: &Up<'_>, made: Done) -> Result<Done, Problem> {
        let model = work.stack.model();
        let simple = |name: &&str| !work.is_made_together(name) && model.is_simply_started(name);
        if up.services.iter().all(simple) {
            let engine = self.host.engine()?;
            let there = engine.containers(work.stack.project())?;
            let rests = |one: &&Container| {
                up.services.contains(&one.compose_service.as_str()) && one.state != State::Running
            };
            if there.iter().filter(rests).all(|one| engine.start(&one.id).is_ok()) {
                return Ok(made);
            }
        }
        self.host.compose()?.up(&Up { existing: Existing::Keep, ..*up })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::reconcile::model::Model;

    #[test]
    fn who_is_below() {
        let on = |names: &[&str]| -> serde_json::Value {
            let on = names.iter().map(|name| ((*name).to_owned(), json!({ "required": true })));
            json!({ "depends_on": serde_json::Map::from_iter(on) })
        };
        let model = json!({ "services": {
            "web": on(&["api", "absent"]), "api": on(&["db", "mig"]), "mig": on(&["db"]),
            "db": {}, "alone": {},
        } });
        let model = Model::new(&model);
        for (names, below) in [
            (&["web"][..], &["api", "db", "mig"][..]),
            (&["web", "api"], &["db", "mig"]),
            (&["db", "alone"], &[]),
            (&["gone"], &[]),
        ] {
            assert_eq!(model.below(names).into_iter().collect::<Vec<_>>(), below, "{names:?}");
        }
    }

    #[test]
    fn who_is_simply_started() {
        let model = json!({
            "services": {
                "plain": { "secrets": [{ "source": "file" }] },
                "put_in": { "secrets": [{ "source": "variable" }] },
                "text": { "configs": [{ "source": "text" }] },
                "hooked": { "post_start": [{ "command": ["true"] }] },
            },
            "secrets": { "file": { "file": "/f" }, "variable": { "environment": "V" } },
            "configs": { "text": { "content": "t" } },
        });
        let model = Model::new(&model);
        for (name, simply) in [
            ("plain", true),
            ("put_in", false),
            ("text", false),
            ("hooked", false),
            ("gone", false),
        ] {
            assert_eq!(model.is_simply_started(name), simply, "{name}");
        }
    }
}
