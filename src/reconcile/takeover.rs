//! First sight: whatever has containers and no record gets one that says what they were made from, as far as
//! that can be told. What is planned then follows from it as from any other record. Changes nothing.

pub mod origin;

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

use crate::config::Service;
use crate::decide::plan::{Desired, DesiredStack, Lifetime, ServiceKey};
use crate::docker::engine::{Container, Inspected, State};
use crate::docker::reference::Reference;
use crate::docker::temporary_name::is_temporary;
use crate::git::Commit;
use crate::problem::{Problem, Trouble};
use crate::reconcile::context::Context;
use crate::reconcile::model::difference;
use crate::reconcile::model::ports::published;
use crate::reconcile::model::variables::plain;
use crate::reconcile::observe::networks;
use crate::reconcile::observe::sharing::Joins;
use crate::reconcile::record::declared_record;
use crate::reconcile::source::target::may_deploy;
use crate::reconcile::source::unmoved::Unmoved;
use crate::reconcile::stack::{Stack, Stacks};
use crate::state::{Record, ServiceRecord, Unlike, commits};
use crate::sys::sha256::sha256;
use origin::{Origin, Stranger, by_label};

/// How many commits that changed a stack are looked at for what its containers were made from.
const COMMITS_MAX: usize = 6;

/// Adds to a record what has containers and is not in it. Nothing is asked where everybody is known.
///
/// # Errors
/// When the engine does not answer, or we are asked to stop.
pub fn take_over(
    cx: &Context<'_>,
    service: &Service,
    stacks: &Stacks,
    desired: &Desired,
    record: &mut Record,
) -> Result<(), Problem> {
    if stacks.fallen_back.is_some() {
        return Ok(());
    }
    let is_first = record.projects.is_empty();
    let mut joins = Joins::new(cx.clients, desired, BTreeSet::new());
    for (stack, declared) in stacks.list.iter().zip(&desired.stacks) {
        let strangers = strangers(cx, stack, record, &mut joins)?;
        if strangers.is_empty() {
            continue;
        }
        let held = cx.worktree.unmoved(service.name.as_str(), stacks.paths())?;
        let target = (stack.clone(), declared.clone());
        let target = Origin::new(cx, target, &cx.target.id, &strangers)?;
        let mut sight = FirstSight { cx, service, stacks, held, target, others: Vec::new() };
        sight.look_back(&strangers)?;
        let project = stack.project();
        for stranger in &strangers {
            let known = last_record(cx, service.name.as_str(), project, stranger);
            let one = known.map_or_else(|| sight.record_of(stranger), |one| Ok(Some(one)))?;
            if let Some(one) = one {
                let past = record.projects.entry(project.to_owned()).or_default();
                past.services.insert(stranger.name.clone(), one);
            }
        }
        let there = sight.there();
        let past = record.projects.entry(project.to_owned()).or_default();
        for (name, hash) in &there.declared.topology {
            past.topology.entry(name.clone()).or_insert_with(|| hash.clone());
        }
        if is_first {
            record.commit.clone_from(&there.commit);
            record.paths.extend(stacks.paths());
            (record.release, record.newest_release) = (1, 1);
        }
    }
    Ok(())
}

/// The services of a stack that have containers and no record. What was begun or failed is no stranger.
fn strangers(
    cx: &Context<'_>,
    stack: &Stack,
    record: &Record,
    joins: &mut Joins<'_>,
) -> Result<Vec<Stranger>, Problem> {
    let (project, model) = (stack.project(), stack.model());
    let is_known = |name: &String| {
        record.service(&ServiceKey::new(project, name)).is_some()
            || record.attempts.get(project).is_some_and(|all| all.contains_key(name))
            || record.quarantine.get(project).is_some_and(|all| all.contains_key(name))
    };
    let mut unknown = model.services().map(|(name, _)| name).filter(|name| !is_known(name));
    let Some(first) = unknown.next() else { return Ok(Vec::new()) };
    let engine = cx.clients.engine()?;
    let mut all = engine.containers(project)?;
    let ran = |one: &Container| {
        let ran = [State::Running, State::Restarting, State::Paused, State::Exited];
        ran.contains(&one.state) && !is_temporary(&one.name)
    };
    all.retain(ran);
    all.sort_by_key(|one| (one.compose_service.clone(), one.number));
    let mut strangers = Vec::new();
    for name in std::iter::once(first).chain(unknown) {
        let mine = all.iter().filter(|one| one.compose_service == *name);
        let containers: Vec<Container> = mine.cloned().collect();
        let Some(container) = containers.first() else { continue };
        let Some(first) = engine.inspect(&container.id)? else { continue };
        let joins = joins.for_container(container)?;
        strangers.push(Stranger { name: name.clone(), first, joins, containers });
    }
    Ok(strangers)
}

/// What was last recorded of the very containers, by this service before it left git, or by another one of the
/// configuration, of now or before.
fn last_record(
    cx: &Context<'_>,
    own: &str,
    project: &str,
    stranger: &Stranger,
) -> Option<ServiceRecord> {
    let is_of = |one: &ServiceRecord| {
        stranger.containers.iter().all(|container| one.containers.contains(&container.id.0))
    };
    cx.state.recorded().iter().find_map(|name| {
        let record = cx.state.record(name).ok()?;
        let known = [&record.projects, &record.left];
        let known =
            known.into_iter().filter_map(|all| all.get(project)?.services.get(&stranger.name));
        let mut known = known.filter(|one| is_of(one)).cloned();
        // The env file of another service says nothing about this one.
        let env = |one: &ServiceRecord| one.env_sha256.clone().filter(|_| name == own);
        known.next().map(|one| ServiceRecord { env_sha256: env(&one), ..one })
    })
}

/// What is known of one stack while its strangers are looked at.
struct FirstSight<'s> {
    cx: &'s Context<'s>,
    service: &'s Service,
    stacks: &'s Stacks,
    /// Files that are not as the target has them.
    held: Unmoved,
    /// The stack as git declares it now.
    target: Origin,
    /// As earlier commits did, first of all the one that was checked out.
    others: Vec<Origin>,
}

impl FirstSight<'_> {
    /// Finds earlier commits that declare what runs: the one that was checked out when renew came, then the
    /// last ones that changed the stack.
    fn look_back(&mut self, strangers: &[Stranger]) -> Result<(), Problem> {
        let cx = self.cx;
        let (target, top) = (&cx.target.id, cx.git.top());
        let open = |sight: &Self| {
            strangers.iter().any(|one| {
                let mut all = std::iter::once(&sight.target).chain(&sight.others);
                !all.any(|origin| origin.made(one))
            })
        };
        if self.held.0.is_empty() && !open(&*self) {
            return Ok(());
        }
        let standing = cx.worktree.position();
        let first = commits::first_head(&cx.state).filter(|id| id != target);
        let first = first.map_or(Ok(None), |id| cx.git.commit(&id))?;
        let heads = [standing.before, Some(standing.head), first];
        let mut tried = BTreeSet::from([target.clone()]);
        for commit in heads.into_iter().flatten() {
            if tried.insert(commit.id.clone()) {
                self.add(&commit, strangers)?;
            }
        }
        let can_tell = |one: &Stranger| one.beyond_compare(&self.target.stack, top).is_none();
        if !strangers.iter().any(can_tell) {
            return Ok(());
        }
        let read = &self.target.stack.resolved.tracked;
        let listed = self.target.stack.spec.files.iter();
        let listed = listed.map(|file| file.to_string_lossy().into_owned());
        let files: BTreeSet<String> = listed.chain(read.keys().cloned()).collect();
        for commit in cx.git.last_changes(target, &files, COMMITS_MAX)? {
            if !open(&*self) {
                break;
            }
            if tried.insert(commit.id.clone()) {
                self.add(&commit, strangers)?;
            }
        }
        Ok(())
    }

    /// Adds the stack as a commit declares it. One that may not be deployed declares nothing.
    fn add(&mut self, commit: &Commit, strangers: &[Stranger]) -> Result<(), Problem> {
        let cx = self.cx;
        let is_trusted = cx.trusts_tree() || may_deploy(cx.config, cx.git, commit, None).is_ok();
        if !is_trusted {
            return Ok(());
        }
        let stack = (&self.target.stack, &self.stacks.env);
        match Origin::at(cx, self.service, stack, commit, strangers) {
            Ok(origin) => self.others.push(origin),
            Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
            Err(problem) => log::debug!("{} tells nothing: {problem}", commit.id),
        }
        Ok(())
    }

    /// What the stack as a whole was made from: what the working tree has, or else the target.
    fn there(&self) -> &Origin {
        self.others.first().filter(|_| !self.held.0.is_empty()).unwrap_or(&self.target)
    }

    /// The record of what runs of one service.
    fn record_of(&self, stranger: &Stranger) -> Result<Option<ServiceRecord>, Problem> {
        let top = self.cx.git.top();
        let mut all = std::iter::once(&self.target).chain(&self.others);
        let made = all.find(|origin| origin.made(stranger));
        let beyond = stranger.beyond_compare(&self.target.stack, top).filter(|_| made.is_none());
        let declares = |origin: &&Origin| origin.declared.services.contains_key(&stranger.name);
        let (origin, note) = match (made, beyond) {
            (Some(origin), _) => (origin, String::new()),
            (None, Some(why)) => {
                let there = Some(self.there()).filter(declares).unwrap_or(&self.target);
                (there, format!("not compared with git: {why}"))
            }
            (None, None) => return self.unlike(stranger),
        };
        let Some(mut one) = self.as_declared(origin, stranger)? else { return Ok(None) };
        if made.is_none() {
            let all: Vec<&Container> = stranger.containers.iter().collect();
            one.apart = networks::apart(&one.definition, &all);
        }
        Ok(Some(ServiceRecord { first_seen: Some(note), ..one }))
    }

    /// A service as a stack declares it, with the containers that there are.
    fn as_declared(
        &self,
        origin: &Origin,
        stranger: &Stranger,
    ) -> Result<Option<ServiceRecord>, Problem> {
        let Some(declared) = origin.declared.services.get(&stranger.name) else { return Ok(None) };
        let is_target = origin.commit == self.target.commit;
        // What is mounted is as the working tree has it.
        let before = self.others.first().and_then(|one| {
            let declared = one.declared.services.get(&stranger.name)?;
            declared_record(&one.stack, &stranger.name, declared, None, &Unmoved::default())
        });
        let none = Unmoved::default();
        // What was made in another folder mounts nothing of this working tree.
        let is_here = stranger.is_of(&self.target.stack.folder(self.cx.git.top()));
        let held = if is_target && is_here { &self.held } else { &none };
        let Some(made) =
            declared_record(&origin.stack, &stranger.name, declared, before.as_ref(), held)
        else {
            return Ok(None);
        };
        let engine = self.cx.clients.engine()?;
        let first = &stranger.first;
        let digests = match Reference::parse(&first.image_id.0) {
            Ok(id) => engine.image(&id)?.map(|image| image.repo_digests).unwrap_or_default(),
            Err(_) => Vec::new(),
        };
        let of_tree =
            self.others.first().filter(|_| is_target && held.touches_any(&declared.files));
        let commit = of_tree.map_or(&origin.commit, |tree| &tree.commit);
        let ended = |one: &Inspected| one.state == State::Exited && one.exit_code == 0;
        Ok(Some(ServiceRecord {
            image: if first.image_ref.is_empty() { made.image } else { first.image_ref.clone() },
            image_id: first.image_id.0.clone(),
            image_digests: digests.into_iter().collect(),
            commit: if made.files.is_empty() { String::new() } else { commit.clone() },
            completed: declared.lifetime == Lifetime::OneShot && ended(first),
            containers: stranger.containers.iter().map(|one| one.id.0.clone()).collect(),
            labels: stranger.containers.iter().filter_map(|one| one.config_hash.clone()).collect(),
            ..made
        }))
    }

    /// The record of what no known commit declares. It counts as what git has now, and stays as it is.
    fn unlike(&self, stranger: &Stranger) -> Result<Option<ServiceRecord>, Problem> {
        let Some(one) = self.as_declared(&self.target, stranger)? else { return Ok(None) };
        let stack = &self.target.stack;
        let definition = by_label(self.cx, stack, stranger);
        let keys = match &definition {
            Some(definition) => difference(definition, &one.definition),
            None => seen_difference(&one.definition["service"], &stranger.first),
        };
        let how = how(stack, &self.target.declared, stranger, &keys, self.cx.git.top());
        let unlike = Unlike { how, declared_sha256: one.definition_sha256.clone() };
        let all: Vec<&Container> = stranger.containers.iter().collect();
        let definition = definition.unwrap_or_else(|| one.definition.clone());
        let files = self.target.declared.services.get(&stranger.name).map(|one| one.files.clone());
        Ok(Some(ServiceRecord {
            apart: networks::apart(&definition, &all),
            definition_sha256: sha256(&definition.to_string()),
            definition,
            files: files.unwrap_or_default(),
            whole: true,
            unlike: Some(unlike),
            first_seen: Some(String::new()),
            ..one
        }))
    }
}

/// How a service was made, as far as its labels and its containers tell: words that go on after "made".
fn how(
    stack: &Stack,
    declared: &DesiredStack,
    stranger: &Stranger,
    keys: &str,
    top: &Path,
) -> String {
    let files = stranger.containers.iter().find_map(|one| one.config_files.as_deref());
    let files = files.filter(|files| *files != stack.files_label(top));
    let differs = if keys.is_empty() { String::new() } else { format!(" (other: {keys})") };
    let Some(files) = files else { return format!("from another definition{differs}") };
    let near = |file: &str| {
        let path = Path::new(file);
        let folder = Path::new(&declared.directory);
        let near = path.strip_prefix(folder).or_else(|_| path.strip_prefix(top)).unwrap_or(path);
        near.display().to_string()
    };
    let files: Vec<String> = files.split(',').map(near).collect();
    format!("from {}{differs}", files.join(" and "))
}

/// The keys in which a container shows itself to differ from what is declared: where nobody knows its files any
/// more.
fn seen_difference(declared: &Value, container: &Inspected) -> String {
    let mut keys = BTreeSet::new();
    for (name, value) in declared["environment"].as_object().into_iter().flatten() {
        let Some(value) = value.as_str() else { continue };
        if !container.env.0.contains(&format!("{name}={}", plain(value))) {
            keys.insert(format!("environment.{name}"));
        }
    }
    let published: BTreeSet<u16> = published(declared).collect();
    let has: BTreeSet<u16> = container.ports.iter().map(|port| port.number).collect();
    if published != has {
        keys.insert("ports".to_owned());
    }
    keys.into_iter().collect::<Vec<_>>().join(", ")
}
