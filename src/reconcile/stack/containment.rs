//! What the stacks of a service may reach of this host where the configuration keeps them contained: their own tree,
//! networks and volumes, and what is listed. Looks at paths of this host and at whose volumes are; changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use serde_json::Value;

use super::Stack;
use super::providers::containers_of;
use crate::config::value::choice::{Thing, Whole};
use crate::config::value::name::normalised_project;
use crate::config::value::privilege::Ask;
use crate::config::{Config, Service, tree_top};
use crate::decide::plan::{Desired, ServiceKey};
use crate::docker::compose::Scope;
use crate::docker::engine::ContainerId;
use crate::problem::{Cause, Problem, Trouble};
use crate::reconcile::clients::Clients;
use crate::reconcile::model::Model;
use crate::reconcile::model::data::{Data, writes};
use crate::reconcile::model::privileges::asks;
use crate::reconcile::resolve::spec::DEADLINE;
use crate::reconcile::resolve::survey::{Authors, Reached, Survey};
use crate::state::Record;
use crate::sys;
use crate::sys::fs::real;
use crate::sys::path::normal;

/// Where docker listens unless somebody says otherwise, links followed.
const SOCKET: &str = "/run/docker.sock";

/// What is a service's own, and what it may have besides.
#[derive(Debug, Clone)]
pub struct Contained {
    allow: Vec<Ask>,
    /// Whether scripts of the commit are to run on the host.
    has_scripts: bool,
    top: PathBuf,
    /// What lies in the tree and is not the stacks': git's folder, and renew's state.
    closed: Vec<PathBuf>,
    /// Where the engine listens.
    sockets: [PathBuf; 2],
    /// What its stacks make, by the engine's names: `network NAME`, `volume NAME`, `container NAME`.
    own: BTreeSet<String>,
    /// What goes by such a name and is somebody else's.
    foreign: BTreeSet<String>,
    /// Folders of this host that its containers write. What lies below one may be a link by the time that the engine
    /// follows it, and it does so at every start.
    written: BTreeSet<PathBuf>,
}

impl Contained {
    /// What holds for a service whose working tree is `top`; nothing where it may ask for anything. `closed` is
    /// what lies there and is somebody else's.
    #[must_use]
    pub fn of(
        service: &Service,
        top: &Path,
        closed: [&Path; 2],
        host: &Clients<'_>,
    ) -> Option<Contained> {
        let allow = service.contained.clone()?;
        let engine = host.docker_host().trim_start_matches("unix://");
        Some(Contained {
            allow,
            has_scripts: service.pre_script.is_some() || service.clean_script.is_some(),
            top: real(top),
            closed: closed.into_iter().chain([&*top.join(".git")]).map(real).collect(),
            sockets: [engine, SOCKET].map(|path| real(Path::new(path))),
            own: BTreeSet::new(),
            foreign: BTreeSet::new(),
            written: BTreeSet::new(),
        })
    }

    /// Learns what a stack makes.
    pub fn learn(&mut self, model: Model<'_>) {
        self.foreign.extend(external(model));
        let made = made_by(model).into_iter().chain(containers_of(model));
        self.own.extend(made);
        self.own.retain(|what| !self.foreign.contains(what));
        let written = model.services().flat_map(|(_, declared)| writes(model, declared));
        self.written.extend(written.filter_map(|data| match data {
            Data::Path(path) => Some(path),
            Data::Volume(_) => None,
        }));
    }

    /// Takes back what goes by the name of something that is there already and somebody else's: a volume that was
    /// made by hand or for another project, a container of one. What was made for a project that only the commit
    /// names, and that renew has never deployed, is nobody's.
    ///
    /// # Errors
    /// When the engine does not answer.
    pub fn disown(
        &mut self,
        stacks: &[Stack],
        record: &Record,
        host: &Clients<'_>,
    ) -> Result<(), Problem> {
        let is_known = |stack: &&Stack| {
            let folder = stack.folder(&self.top);
            let folder = folder.file_name().unwrap_or_default().to_string_lossy();
            stack.spec.project.is_some()
                || normalised_project(&folder) == stack.project()
                || record.projects.contains_key(stack.project())
        };
        let known: BTreeSet<&str> = stacks.iter().filter(is_known).map(Stack::project).collect();
        let is_own = |labels: &BTreeMap<String, String>| {
            labels.get("com.docker.compose.project").is_some_and(|of| known.contains(of.as_str()))
        };
        let engine = host.engine()?;
        for what in self.own.clone() {
            let labels = match what.split_once(' ') {
                Some(("volume", name)) => engine.volume_labels(name)?,
                Some(("network", name)) => engine.network(name)?.map(|found| found.labels),
                Some(("container", name)) if is_joined(stacks, name) => {
                    engine.inspect(&ContainerId(name.to_owned()))?.map(|found| found.labels)
                }
                _ => None,
            };
            if labels.is_some_and(|labels| !is_own(&labels)) {
                self.own.remove(&what);
                self.foreign.insert(what);
            }
        }
        Ok(())
    }

    /// The same for what is made again as it was in force: no script has a say in that, and what these stacks made
    /// then is their own still.
    #[must_use]
    pub fn healing(&self, in_force: &[Stack]) -> Contained {
        let mut healing = Contained { has_scripts: false, ..self.clone() };
        in_force.iter().for_each(|stack| healing.learn(stack.model()));
        healing
    }

    /// What a compose service asks for and may not have, as `contained.allow` names it.
    #[must_use]
    pub fn refused(&self, stack: &Stack, name: &str) -> Vec<String> {
        // What is in force was made from other files.
        let reached = stack.resolved.reached.as_ref().filter(|_| !stack.in_force.contains(name));
        let asked = self.asked(stack.model(), reached, name);
        asked.iter().filter(|ask| !self.allows(ask)).map(Ask::to_string).collect()
    }

    /// What one asks for beyond what is its own, allowed or not.
    #[must_use]
    pub fn asked(&self, model: Model<'_>, reached: Option<&Reached>, name: &str) -> BTreeSet<Ask> {
        let mut asked = BTreeSet::new();
        if self.has_scripts {
            asked.insert(Ask::All(Whole::Scripts));
        }
        let reached = reached.into_iter().flat_map(|all| [all.get(""), all.get(name)]);
        let reached = reached.flatten().flatten().map(|path| Ask::One(Thing::Path, path.clone()));
        for ask in asks(model, name).into_iter().chain(reached) {
            match &ask {
                Ask::One(Thing::Path, path) => {
                    // A program may follow a link before it climbs, or only afterwards as the engine does.
                    self.path(path, &mut asked);
                    self.path(&normal(Path::new(path)).to_string_lossy(), &mut asked);
                }
                Ask::One(thing, name) if self.own.contains(&format!("{} {name}", thing.word())) => {
                }
                _ => asked.extend([ask]),
            }
        }
        asked
    }

    /// Whether the configuration allows something. A path that it names stands for all below, wherever links
    /// lead, but for what lies in a folder that a container writes: that has to be named itself.
    #[must_use]
    pub fn allows(&self, asked: &Ask) -> bool {
        if let Ask::One(Thing::Path, path) = asked
            && self.may_become_a_link(&real(Path::new(path)))
        {
            return self.allow.contains(asked);
        }
        self.allow.iter().any(|allowed| covers(allowed, asked))
    }

    fn may_become_a_link(&self, path: &Path) -> bool {
        self.written.iter().any(|written| path != written && path.starts_with(written))
    }

    /// A path of this host. Whoever can reach the engine's socket has all of the host, whatever the path to it.
    fn path(&self, path: &str, asked: &mut BTreeSet<Ask>) {
        // The engine stands in the root when it reads a path that is not absolute.
        let said = Path::new("/").join(path);
        let place = real(&said);
        if self.sockets.iter().any(|socket| socket.starts_with(&place)) {
            asked.insert(Ask::All(Whole::DockerSocket));
        }
        let climbs = |path: &Path| path.components().any(|part| part == Component::ParentDir);
        let is_shut = |closed: &PathBuf| closed.starts_with(&place) || place.starts_with(closed);
        let is_own = place.starts_with(&self.top)
            && !climbs(&place)
            && !self.closed.iter().any(is_shut)
            && !self.may_become_a_link(&place);
        if is_own || self.sockets.contains(&place) {
            return;
        }
        let shown: PathBuf = match () {
            // It goes through what is not there yet, and may come out anywhere.
            () if climbs(&place) => PathBuf::from("/"),
            () if climbs(&said) || said.starts_with(&self.top) => place,
            () => said.components().collect(),
        };
        asked.insert(Ask::One(Thing::Path, shown.to_string_lossy().into_owned()));
    }
}

/// What the stacks of a service ask for beyond what is their own, allowed or not, by compose service: as the files
/// are in the working tree. Only compose is asked, so of volumes it is not known whose they are. Nothing of a
/// service that is not contained.
///
/// # Errors
/// When there is no compose, or it cannot resolve them.
pub fn asked_for(
    host: &Clients<'_>,
    config: &Config,
    service: &Service,
) -> Result<BTreeMap<String, BTreeSet<Ask>>, Problem> {
    let (top, here) = (tree_top(&config.repo.dir), real(&config.repo.dir));
    let git = top.join(".git");
    let closed = [config.state_dir.as_path(), &git];
    let Some(mut contained) = Contained::of(service, &top, closed, host) else {
        return Ok(BTreeMap::new());
    };
    let (compose, temp) = (host.compose()?, sys::trust::temp_dir());
    let mut stacks = Vec::new();
    for files in &service.stacks {
        let files: Vec<PathBuf> = files.iter().map(|file| here.join(file)).collect();
        let directory = files.first().and_then(|file| file.parent()).unwrap_or(&here).to_path_buf();
        let given = service.env_file.clone().filter(|file| file.is_file());
        let own = Some(directory.join(".env")).filter(|own| own.is_file() && given.is_some());
        let scope = Scope {
            project: service.compose_project_name.clone(),
            env_files: own.into_iter().chain(given).collect(),
            profiles: service.profiles.clone(),
            directory,
            files,
            ..Scope::default()
        };
        let mut survey = Survey { compose: &compose, scope, root: top.clone(), temp: &temp };
        survey.refuse_special_files(Authors::Contained)?;
        let (text, _) = compose.config(&survey.scope, DEADLINE)?;
        let model: Value = serde_json::from_slice(&text).unwrap_or_default();
        survey.scope.project = Some(Model::new(&model).project().to_owned());
        let reached = survey.reached()?;
        contained.learn(Model::new(&model));
        stacks.push((model, reached));
    }
    let mut asked: BTreeMap<String, BTreeSet<Ask>> = BTreeMap::new();
    for (model, reached) in &stacks {
        let model = Model::new(model);
        for (name, _) in model.services() {
            let all = contained.asked(model, Some(reached), name);
            asked.entry(name.clone()).or_default().extend(all);
        }
    }
    Ok(asked)
}

/// The networks and volumes that a model declares and does not take from others, by the engine's names. A name
/// that would mean something else to the engine (`host`, `container:…`, a path) is nobody's.
fn made_by(model: Model<'_>) -> BTreeSet<String> {
    let is_name = |name: &str| {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
        name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name.chars().all(is_plain)
            && !["bridge", "default", "host", "none"].contains(&name)
    };
    let named = model.real_names().into_iter().filter(|(_, real)| is_name(real));
    named.filter_map(|(key, real)| Some(format!("{} {real}", key.split_once(' ')?.0))).collect()
}

/// The networks and volumes that a model takes from others.
fn external(model: Model<'_>) -> Vec<String> {
    let of = |section: &str, kind: &str| -> Vec<String> {
        let all = model.whole()[section].as_object().into_iter().flatten();
        let all = all.filter(|(_, one)| one["external"] == true);
        all.map(|(key, _)| format!("{kind} {}", model.real_name(section, key))).collect()
    };
    [of("networks", "network"), of("volumes", "volume")].concat()
}

/// Whether some service calls a container by its name.
fn is_joined(stacks: &[Stack], name: &str) -> bool {
    let joined = Ask::One(Thing::Container, name.to_owned());
    stacks.iter().any(|stack| {
        let model = stack.model();
        model.services().any(|(service, _)| asks(model, service).contains(&joined))
    })
}

/// Whether an entry of `contained.allow` allows something.
#[must_use]
pub fn covers(allowed: &Ask, asked: &Ask) -> bool {
    match (allowed, asked) {
        (Ask::One(Thing::Path, above), Ask::One(Thing::Path, path))
        | (Ask::One(Thing::Device, above), Ask::One(Thing::Device, path))
            if above.starts_with('/') && path.starts_with('/') =>
        {
            real(Path::new(path)).starts_with(real(Path::new(above)))
        }
        (Ask::One(Thing::Cap, all), Ask::One(Thing::Cap, _)) if all == "ALL" => true,
        _ => allowed == asked,
    }
}

/// Why compose services are refused that ask for more than they may have; nothing if none of them does.
#[must_use]
pub fn not_allowed(desired: &Desired, keys: impl Iterator<Item = ServiceKey>) -> Option<Problem> {
    let (mut asked, mut all) = (Vec::new(), BTreeSet::new());
    for key in keys {
        let beyond = desired.service(&key).map_or(&[][..], |one| one.policy.beyond.as_slice());
        if !beyond.is_empty() {
            asked.push(format!("{} asks this host for {}", key.service, beyond.join(", ")));
            all.extend(beyond);
        }
    }
    let all: Vec<String> = all.into_iter().map(|ask| format!("{ask:?}")).collect();
    (!all.is_empty()).then(|| {
        Problem::new(
            Trouble::Refused,
            Cause::NotAllowed,
            format!("{}, which `contained` does not allow", asked.join("; ")),
            format!(
                "take it out of the compose files, or add it to `contained.allow` of {} in renew.json: {}",
                desired.service,
                all.join(", ")
            ),
        )
    })
}

#[cfg(test)]
mod tests;
