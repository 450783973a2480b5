//! Adopts containers that renew has no record of, because a person started them or the state was
//! lost. Runs before a service is planned, and changes no container.
//!
//! The planner finds changes by comparing the *target* (the commit to deploy) with the *record*,
//! the stored description of what runs. So the record must say which definition the containers were
//! really created from, their *origin*. Suppose that `web` was started by hand with `LEVEL=info`,
//! and git has since changed that to `debug`. Recording the target would hide this change.
//! Recording the earlier commit lets renew deploy it, with the running version to go back to.
//!
//! The evidence is tried from the strongest to the weakest:
//!
//! - An earlier record of the very same containers, perhaps of another service, is reused.
//! - The hash that compose puts into a label of each container is compared with that of the target,
//!   then of the commits that were checked out, then of the last commits that changed the stack.
//!   Each candidate costs a call of compose, so the search is short.
//! - Where hashes cannot be compared, as with containers of compose 1, the first candidate counts
//!   that the visible settings of the containers do not contradict.
//! - Containers that match nothing, as after `-f extra.yml`, are recorded as `Unlike` git. They are
//!   left alone, and their next change is refused until a person accepts it.
//!
//! Mounted files are traced separately. The `nginx.conf` that `web` sees is the one in the working
//! tree, which may be *unmoved*: still that of an older commit than the target.

mod dropped;
pub mod hand_built;
mod last_record;
mod later_additions;
mod likeness;
mod old_folder;
pub mod origin;

use std::collections::BTreeSet;
use std::path::Path;

use crate::context::Context;
use crate::observe::networks;
use crate::observe::orphans::is_stopped_orphan;
use crate::observe::sharing::Joins;
use crate::record::declared_record;
use dropped::Dropped;
use last_record::last_record;
use likeness::{as_decrypted, describe_origin, resembles, shown_difference};
use origin::{COMMITS_MAX, Origin, Unrecorded, defining_files, definition_from_labels};
use renew_base::problem::{Problem, Trouble};
use renew_base::sys::sha256::sha256;
use renew_clients::docker::engine::{Container, Shown, State};
use renew_clients::docker::reference::Reference;
use renew_clients::docker::temporary_name::is_temporary;
use renew_clients::git::Commit;
use renew_core::config::Service;
use renew_core::decide::plan::{Desired, ServiceKey};
use renew_core::state::repository::commits;
use renew_core::state::{Record, ServiceRecord, Unlike};
use renew_stacks::model::difference;
use renew_stacks::model::likeness::is_comparable;
use renew_stacks::model::storage::decrypted;
use renew_stacks::source::target::may_deploy;
use renew_stacks::source::unmoved::Unmoved;
use renew_stacks::stack::{Stack, Stacks};

/// Adds unrecorded compose services that have containers to the record. Makes no request if all
/// are recorded.
///
/// # Errors
/// Fails if the engine does not answer, or renew is asked to stop.
pub fn take_over(
    cx: &Context<'_>,
    service: &Service,
    stacks: &Stacks,
    desired: &Desired,
    record: &mut Record,
) -> Result<(), Problem> {
    // The target does not resolve, so there is nothing to compare the containers with.
    if stacks.resolve_error.is_some() {
        return Ok(());
    }
    let is_first_record = record.projects.is_empty();
    let mut joins = Joins::new(cx.clients, desired, BTreeSet::new());
    for (stack, declared) in stacks.list.iter().zip(&desired.stacks) {
        // A rollback by hand goes back to the former name of this project. The containers under the
        // new name belong to the release that it leaves, so they are not adopted.
        if record.hold.is_some() && stacks.renamed.iter().any(|it| it.to == stack.project()) {
            continue;
        }
        // Find the containers to adopt, and then the commits that they may come from.
        let found = find_unrecorded(cx, stack, record, &mut joins)?;
        let all_unrecorded = later_additions::staying(cx, record, stack, desired, found)?;
        if all_unrecorded.is_empty() {
            continue;
        }
        let unmoved = cx.worktree.unmoved(service.name.as_str(), stacks.paths())?;
        let target =
            Origin::new(cx, stack.clone(), declared.clone(), &cx.target.id, &all_unrecorded)?;
        let mut takeover = StackTakeover {
            cx,
            service,
            stacks,
            unmoved,
            target,
            others: Vec::new(),
            on_disk: None,
        };
        takeover.search_history(&all_unrecorded)?;
        let project = stack.project();
        // Record each compose service, from an earlier record if there is one.
        for unrecorded in &all_unrecorded {
            let found = match last_record(cx, service.name.as_str(), project, unrecorded) {
                Some(known) => Some(known),
                None => takeover.record_of(unrecorded)?,
            };
            if let Some(found) = found {
                let past = record.projects.entry(project.to_owned()).or_default();
                past.services.insert(unrecorded.name.clone(), found);
            }
        }
        // Record the networks and volumes of the stack (its topology). What a service adopts first
        // becomes its release 1.
        let origin = takeover.stack_origin();
        let past = record.projects.entry(project.to_owned()).or_default();
        for (name, hash) in &origin.declared.topology {
            past.topology.entry(name.clone()).or_insert_with(|| hash.clone());
        }
        if is_first_record {
            record.commit.clone_from(&origin.commit);
            record.paths.extend(stacks.paths());
            (record.release, record.newest_release) = (1, 1);
        }
    }
    for stack in stacks.list.iter().filter(|_| is_first_record) {
        for dropped in dropped::find(cx, service, stacks, stack, record)? {
            adopt_dropped(cx, service, stacks, dropped, record, &mut joins)?;
        }
    }
    Ok(())
}

/// Adds compose services that the target no longer runs to the first release of a service.
fn adopt_dropped(
    cx: &Context<'_>,
    service: &Service,
    stacks: &Stacks,
    Dropped { origin, names }: Dropped,
    record: &mut Record,
    joins: &mut Joins<'_>,
) -> Result<(), Problem> {
    let mut found = find_unrecorded(cx, &origin.stack, record, joins)?;
    found.retain(|unrecorded| names.contains(&unrecorded.name));
    if found.is_empty() {
        return Ok(());
    }
    let project = record.projects.entry(origin.stack.project().to_owned()).or_default();
    let takeover = StackTakeover {
        cx,
        service,
        stacks,
        unmoved: Unmoved::default(),
        target: Origin::new(cx, origin.stack, origin.declared, &origin.commit, &found)?,
        others: Vec::new(),
        on_disk: None,
    };
    for unrecorded in &found {
        let entry = takeover.record_of(unrecorded)?;
        project.services.extend(entry.map(|entry| (unrecorded.name.clone(), entry)));
    }
    for (name, hash) in &takeover.target.declared.topology {
        project.topology.entry(name.clone()).or_insert_with(|| hash.clone());
    }
    record.paths.extend(Stacks::new(vec![takeover.target.stack], stacks.env.clone()).paths());
    record.commit = origin.commit;
    (record.release, record.newest_release) = (1, 1);
    Ok(())
}

/// The compose services of a stack that have containers but no record, attempt or quarantine.
fn find_unrecorded(
    cx: &Context<'_>,
    stack: &Stack,
    record: &Record,
    joins: &mut Joins<'_>,
) -> Result<Vec<Unrecorded>, Problem> {
    let (project, model) = (stack.project(), stack.model());
    let mut unknown =
        model.without_jobs().map(|(name, _)| name).filter(|name| !is_known(record, project, name));
    let Some(first) = unknown.next() else { return Ok(Vec::new()) };
    let engine = cx.clients.engine()?;
    let mut all = engine.containers(project)?;
    // Leave out containers that never started, that have a temporary name, or that renew has
    // stopped because their compose service left git.
    let has_run = [State::Running, State::Restarting, State::Paused, State::Exited];
    all.retain(|c| has_run.contains(&c.state) && !is_temporary(&c.name));
    all.retain(|c| !is_stopped_orphan(&cx.state, c));
    all.sort_by_key(|c| (c.compose_service.clone(), c.number));
    let mut all_unrecorded = Vec::new();
    for name in std::iter::once(first).chain(unknown) {
        let mine = all.iter().filter(|c| c.compose_service == *name);
        let containers: Vec<Container> = mine.cloned().collect();
        let Some(container) = containers.first() else { continue };
        let Some(first) = engine.inspect(&container.id)? else { continue };
        let joins = joins.for_container(container)?;
        // If only the version of compose makes the hash useless, the full settings of the container
        // are read, to be compared instead.
        let can_compare_settings = stack.may_hash_otherwise(container)
            && !container.compose_version().starts_with("1.")
            && container.working_dir.as_deref().map(Path::new) == Some(&stack.folder(cx.git.top()))
            && model.service(name).is_some_and(is_comparable);
        let full_settings =
            if can_compare_settings { Shown::read(engine, container)? } else { None };
        all_unrecorded.push(Unrecorded {
            name: name.clone(),
            first,
            joins,
            containers,
            full_settings,
        });
    }
    Ok(all_unrecorded)
}

/// Returns true if renew has deployed a compose service, has tried to, or holds back its first
/// start.
fn is_known(record: &Record, project: &str, name: &str) -> bool {
    let key = ServiceKey::new(project, name);
    record.service(&key).is_some()
        || record.attempt(&key).is_some()
        || record.awaits_first_start(&key)
        || record.quarantine.get(project).is_some_and(|all| all.contains_key(name))
}

/// The candidate origins for the unrecorded containers of one stack.
struct StackTakeover<'s> {
    cx: &'s Context<'s>,
    service: &'s Service,
    stacks: &'s Stacks,
    /// Files that are not as the target has them.
    unmoved: Unmoved,
    /// The stack as git declares it now.
    target: Origin,
    /// The stack at earlier commits, beginning with the one that was checked out.
    others: Vec<Origin>,
    /// The index in `others` of the first commit whose versions of the unmoved files are on disk.
    on_disk: Option<usize>,
}

impl StackTakeover<'_> {
    /// Adds earlier commits as candidates: those that were checked out before this pass or when
    /// renew first ran, then the last ones that changed the stack.
    ///
    /// The search has two goals: an origin for each container, and the commit that the unmoved
    /// files on disk come from. It goes through the history only while one of them is open.
    fn search_history(&mut self, all_unrecorded: &[Unrecorded]) -> Result<(), Problem> {
        let cx = self.cx;
        let (target, top) = (&cx.target.id, cx.git.top());
        if self.unmoved.0.is_empty() && self.explains_all(all_unrecorded) {
            return Ok(());
        }
        // Try the commits that were checked out: before this pass, at present, and at the first
        // run.
        let position = cx.worktree.position();
        let first = commits::first_head(&cx.state).filter(|id| id != target);
        let first = first.map_or(Ok(None), |id| cx.git.commit(&id))?;
        let heads = [position.before, Some(position.head), first];
        let mut tried = BTreeSet::from([target.clone()]);
        for commit in heads.into_iter().flatten() {
            if tried.insert(commit.id.clone()) {
                self.add(&commit, all_unrecorded)?;
            }
        }
        let stack = &self.target.stack;
        // More candidates help only if some container can confirm one, by its hash or its settings.
        let can_tell = |it: &Unrecorded| {
            it.full_settings.is_some() || it.incomparable_reason(stack, top).is_none()
        };
        let can_confirm = all_unrecorded.iter().any(can_tell);
        if !can_confirm && self.knows_files_on_disk() {
            return Ok(());
        }
        // Try the last commits that changed a file of the stack, until both goals are met.
        let n_checked_out = self.others.len();
        let mut files = defining_files(stack);
        files.extend(self.files_behind().cloned());
        for commit in cx.git.last_changes(target, &files, COMMITS_MAX)? {
            if self.knows_files_on_disk() && (!can_confirm || self.explains_all(all_unrecorded)) {
                break;
            }
            if tried.insert(commit.id.clone()) {
                self.add(&commit, all_unrecorded)?;
            }
        }
        // Neither the containers nor the working tree confirm a commit from the history, so only
        // the commits that were checked out remain.
        if !can_confirm && self.on_disk.is_none() {
            self.others.truncate(n_checked_out);
        }
        Ok(())
    }

    /// The mounted and the defining files of the stack that differ from the target on disk. The
    /// branch may have moved on without them, so `HEAD` does not tell their commit.
    fn files_behind(&self) -> impl Iterator<Item = &String> {
        let mounted = self.target.declared.services.values().flat_map(|it| it.files.keys());
        mounted
            .chain(self.target.stack.resolved.tracked.keys())
            .filter(|path| self.unmoved.touches(path))
    }

    /// Returns true if the commit of the `files_behind` is found, or there are no such files.
    fn knows_files_on_disk(&self) -> bool {
        self.on_disk.is_some() || self.files_behind().next().is_none()
    }

    /// Returns true if all files that are behind the target are on disk as `commit` has them.
    fn is_on_disk(&self, commit: &Commit) -> Result<bool, Problem> {
        let moves = self.cx.worktree.diff().differences_from(commit)?;
        let other = moves.iter().filter(|it| it.changes_file()).map(|it| it.path.clone());
        let other = Unmoved(other.collect());
        Ok(!self.files_behind().any(|path| other.touches(path)))
    }

    /// Returns true if a candidate matches each compose service, by hash or by its full settings.
    fn explains_all(&self, all_unrecorded: &[Unrecorded]) -> bool {
        let is_shown_by = |it: &Unrecorded| {
            let mut candidates = std::iter::once(&self.target).chain(&self.others);
            it.full_settings.is_some() && candidates.any(|origin| resembles(origin, it))
        };
        all_unrecorded.iter().all(|it| self.origin_of(it).is_some() || is_shown_by(it))
    }

    /// The first candidate whose hash matches the containers.
    fn origin_of(&self, unrecorded: &Unrecorded) -> Option<&Origin> {
        std::iter::once(&self.target).chain(&self.others).find(|origin| origin.matches(unrecorded))
    }

    /// Adds the stack at a commit as a candidate, unless the commit may not be deployed.
    fn add(&mut self, commit: &Commit, all_unrecorded: &[Unrecorded]) -> Result<(), Problem> {
        let cx = self.cx;
        // Where commits must be signed, only a commit that a sync would accept is given to compose.
        let is_trusted = cx.trusts_tree() || may_deploy(cx.config, cx.git, commit, None).is_ok();
        if !is_trusted {
            return Ok(());
        }
        let (stack, env) = (&self.target.stack, &self.stacks.env);
        match Origin::at(cx, self.service, stack, env, commit, all_unrecorded) {
            Ok(origin) => {
                if !self.knows_files_on_disk() && self.is_on_disk(commit)? {
                    self.on_disk = Some(self.others.len());
                }
                self.others.push(origin);
            }
            Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
            Err(problem) => log::debug!("cannot resolve the stack at {}: {problem}", commit.id),
        }
        Ok(())
    }

    /// The origin of the stack as a whole: the candidate that best describes the working tree if
    /// files are unmoved, else the target.
    fn stack_origin(&self) -> &Origin {
        let on_disk = self.on_disk.and_then(|position| self.others.get(position));
        let older = on_disk.or(self.with_other_files()).filter(|_| self.has_older_files());
        let checked_out = self.others.first().filter(|_| !self.unmoved.0.is_empty());
        older.or(checked_out).unwrap_or(&self.target)
    }

    /// Returns true if files that define the stack stay behind the target, as for a change that
    /// waits.
    fn has_older_files(&self) -> bool {
        self.unmoved.touches_any(&self.target.stack.resolved.tracked)
    }

    /// The first candidate whose compose files, or other files that compose reads, differ from
    /// those of the target.
    fn with_other_files(&self) -> Option<&Origin> {
        let newest = &self.target.stack.resolved.tracked;
        self.others.iter().find(|origin| origin.stack.resolved.tracked != *newest)
    }

    /// Builds the record of an unrecorded compose service.
    fn record_of(&self, unrecorded: &Unrecorded) -> Result<Option<ServiceRecord>, Problem> {
        let top = self.cx.git.top();
        // A matching hash settles the origin. If the hash cannot be compared, a resemblance is
        // enough. If it can be compared and matches nothing, the containers are unlike git.
        let by_hash = self.origin_of(unrecorded);
        let (origin, note) =
            match (by_hash, unrecorded.incomparable_reason(&self.target.stack, top)) {
                (Some(origin), _) => (origin, String::new()),
                (None, Some(why)) => {
                    let candidates = [self.stack_origin(), &self.target].into_iter();
                    let mut candidates = candidates.chain(&self.others);
                    match candidates.find(|origin| resembles(origin, unrecorded)) {
                        Some(origin) => (origin, format!("not compared with git: {why}")),
                        None => return self.unlike(unrecorded),
                    }
                }
                (None, None) => return self.unlike(unrecorded),
            };
        let Some(mut record) = self.as_declared(origin, unrecorded)? else { return Ok(None) };
        // A resemblance does not cover networks, so note the declared ones that the containers
        // lack.
        if by_hash.is_none() {
            record.apart = networks::apart(&record.definition, unrecorded.containers.iter());
        }
        // The containers may not mount the files that renew has decrypted (`opened`), as after
        // compose by hand. The record then gets the mounts that they really have.
        if !decrypted::are_mounted(&record.definition, unrecorded.mounts()) {
            decrypted::take_from_mounts(&mut record.definition, unrecorded.mounts());
            record.definition_sha256 = sha256(&record.definition.to_string());
        }
        Ok(Some(ServiceRecord { first_seen: Some(note), ..record }))
    }

    /// The record of a compose service as `origin` declares it, with its existing containers.
    fn as_declared(
        &self,
        origin: &Origin,
        unrecorded: &Unrecorded,
    ) -> Result<Option<ServiceRecord>, Problem> {
        let name = &unrecorded.name;
        let Some(declared) = origin.declared.services.get(name) else { return Ok(None) };
        let is_target = origin.commit == self.target.commit;
        // Whichever commit the definition comes from, the containers see the mounted files of the
        // working tree.
        let in_tree = self.others.get(self.on_disk.unwrap_or_default());
        let record_in_tree = in_tree.and_then(|tree| {
            let declared = tree.declared.services.get(name)?;
            declared_record(&tree.stack, name, declared, None, &Unmoved::default())
        });
        let nothing_unmoved = Unmoved::default();
        // A container created in another directory mounts nothing of this working tree.
        let is_here = unrecorded.was_created_in(&self.target.stack.folder(self.cx.git.top()));
        let unmoved = if is_target && is_here { &self.unmoved } else { &nothing_unmoved };
        let entry =
            declared_record(&origin.stack, name, declared, record_in_tree.as_ref(), unmoved);
        let Some(entry) = entry else { return Ok(None) };
        let engine = self.cx.clients.engine()?;
        let first = &unrecorded.first;
        let digests = match Reference::parse(&first.image_id.0) {
            Ok(id) => engine.image(&id)?.map(|image| image.repo_digests).unwrap_or_default(),
            Err(_) => Vec::new(),
        };
        // If mounted files are unmoved, the record names the older commit that has them.
        let of_tree = in_tree.filter(|_| is_target && unmoved.touches_any(&declared.files));
        let commit = of_tree.map_or(&origin.commit, |tree| &tree.commit);
        Ok(Some(ServiceRecord {
            image: if first.image_ref.is_empty() { entry.image } else { first.image_ref.clone() },
            image_id: first.image_id.0.clone(),
            image_digests: digests.into_iter().collect(),
            commit: if entry.files.is_empty() { String::new() } else { commit.clone() },
            completed: declared.lifetime.may_end() && first.has_succeeded(),
            containers: unrecorded.containers.iter().map(|c| c.id.0.clone()).collect(),
            labels: unrecorded.containers.iter().filter_map(|c| c.config_hash.clone()).collect(),
            ..entry
        }))
    }

    /// Builds the record of containers that match no known commit. They count as up to date with
    /// the target, so they are left alone.
    ///
    /// Their real definition is recorded if it can be found, from the compose files that their
    /// labels name or from their decrypted variables, so that healing recreates them as they were.
    fn unlike(&self, unrecorded: &Unrecorded) -> Result<Option<ServiceRecord>, Problem> {
        let Some(record) = self.as_declared(&self.target, unrecorded)? else { return Ok(None) };
        let stack = &self.target.stack;
        // Describe for the user in which settings the containers differ from git.
        let definition = definition_from_labels(self.cx, stack, unrecorded);
        let differing_keys = match &definition {
            Some(definition) => difference(definition, &record.definition),
            None => shown_difference(&self.target, &record.definition, unrecorded),
        };
        let how = describe_origin(&self.target, unrecorded, &differing_keys, self.cx.git.top());
        let unlike = Unlike { how, declared_sha256: record.definition_sha256.clone() };
        let definition = definition.or_else(|| as_decrypted(&record.definition, &unrecorded.first));
        let definition = definition.unwrap_or_else(|| record.definition.clone());
        let declared = self.target.declared.services.get(&unrecorded.name);
        let files = declared.map(|declared| declared.files.clone());
        Ok(Some(ServiceRecord {
            apart: networks::apart(&definition, unrecorded.containers.iter()),
            definition_sha256: sha256(&definition.to_string()),
            definition,
            files: files.unwrap_or_default(),
            whole: true,
            unlike: Some(unlike),
            first_seen: Some(String::new()),
            ..record
        }))
    }
}
