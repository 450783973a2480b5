//! Enforces `contained`, the setting that keeps a commit from reaching the rest of the host.
//!
//! Whoever can push a compose file could otherwise mount `/` or the engine's socket. A contained
//! service may use only the working tree and its own networks, volumes and containers. Anything
//! else is a *request* (`Ask`), and is refused unless `contained.allow` lists it.
//!
//! A run first notes what the stacks create (`learn`), and then drops what the engine says is
//! somebody else's (`drop_foreign_resources`), since a commit can declare any name. `refused` then
//! judges each compose service. Inspects host paths and the labels of engine resources, and changes
//! nothing.

pub mod moves;
mod origin;
pub mod requests;

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};

use super::Stack;
use super::providers::containers_of;
use crate::model::Model;
use crate::model::privileges::asks;
use crate::model::storage::data::{Data, reaches};
use crate::resolve::inputs::file_scan::Reached;
use origin::Origin;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::path::{follow_links, normal};
use renew_clients::connections::Clients;
use renew_clients::docker::engine::ContainerId;
use renew_core::config::Service;
use renew_core::config::value::choice::{Thing, Whole};
use renew_core::config::value::privilege::Ask;
use renew_core::decide::plan::{Desired, Resource, ServiceKey};
use renew_core::state::{Record, StateDir};

/// Docker's default socket, with symbolic links resolved.
const SOCKET: &str = "/run/docker.sock";

/// The resources that a contained service owns, and the further access that it is allowed.
#[derive(Debug, Clone)]
pub struct Contained {
    /// The entries of `contained.allow`. An `Ask::One` is for one thing, such as a path or a
    /// network. An `Ask::All` is for a privilege as a whole, such as the engine's socket.
    allow: Vec<Ask>,
    /// True if the service runs scripts from the commit on the host.
    has_scripts: bool,
    /// The root of the working tree, with links resolved.
    top: PathBuf,
    /// Paths that the stacks do not own even inside the tree: git's folder and renew's state.
    closed: Vec<PathBuf>,
    /// The configured and the default socket of the engine.
    sockets: [PathBuf; 2],
    /// Resources that the stacks create, by engine name: `network NAME`, `volume NAME` and
    /// `container NAME`.
    own_resources: BTreeSet<Resource>,
    /// Resources that are external or belong to another project, in the same form.
    foreign_resources: BTreeSet<Resource>,
    /// Host folders that the containers can write. A path below one may have become a symbolic link
    /// by the time the engine follows it, which happens at every start.
    writable_folders: BTreeSet<PathBuf>,
    /// The projects of these stacks that belong to another service. This happens if a newly
    /// discovered folder, after which its project is named, has the name of an existing project.
    foreign_projects: BTreeSet<String>,
    /// The volumes that the service owns only because it was the first to use them.
    claimed_volumes: BTreeSet<String>,
}

impl Contained {
    /// Returns the limits of a service, or `None` if it is not contained. The service owns the
    /// working tree at `top`, except for the `closed` paths.
    pub fn for_service(
        service: &Service,
        top: &Path,
        closed: [&Path; 2],
        clients: &Clients<'_>,
    ) -> Option<Contained> {
        let allow = service.contained.clone()?;
        let engine = clients.docker_host().trim_start_matches("unix://");
        Some(Contained {
            allow,
            has_scripts: service.pre_script.is_some() || service.clean_script.is_some(),
            top: real(top),
            closed: closed.into_iter().chain([&*top.join(".git")]).map(real).collect(),
            sockets: [engine, SOCKET].map(|path| real(Path::new(path))),
            own_resources: BTreeSet::new(),
            foreign_resources: BTreeSet::new(),
            writable_folders: BTreeSet::new(),
            foreign_projects: BTreeSet::new(),
            claimed_volumes: BTreeSet::new(),
        })
    }

    /// Notes the resources that a stack creates and the host paths that it writes.
    pub fn learn(&mut self, model: Model<'_>) {
        self.foreign_resources.extend(external(model));
        let made = made_by(model).into_iter().chain(containers_of(model));
        self.own_resources.extend(made);
        // A resource that any of the stacks declares as `external` is never the service's own.
        self.own_resources.retain(|resource| !self.foreign_resources.contains(resource));
        let written = model.services().flat_map(|(_, declared)| reaches(model, declared));
        self.writable_folders.extend(written.filter_map(|data| match data {
            Data::Path(path) => Some(path),
            Data::Volume(_) => None,
        }));
    }

    /// Marks resources as foreign if they already exist and were created by hand or for another
    /// project. A project that a commit names owns only the volumes that the service has used.
    ///
    /// # Errors
    ///
    /// Fails if the engine does not answer, or a record cannot be read.
    pub fn drop_foreign_resources(
        &mut self,
        stacks: &[Stack],
        service: &Service,
        all: &[Service],
        state: &StateDir,
        clients: &Clients<'_>,
    ) -> Result<(), Problem> {
        let (engine, record) = (clients.engine()?, state.record(service.name.as_str())?);
        // `Origin` tells from renew.json and the records (the state files of services) which
        // projects and volumes this service has a right to.
        let origin = Origin { service, record: &record, state, engine, top: &self.top };
        self.foreign_projects = stacks
            .iter()
            .filter(|it| origin.is_taken(it, all))
            .map(|it| it.project().to_owned())
            .collect();
        for resource in self.own_resources.clone() {
            let name = resource.name();
            // `None` means that the resource does not exist yet. A container is looked up only if a
            // compose service refers to it by name; otherwise its name gives access to nothing.
            let labels = match resource {
                Resource::Volume(_) => engine.volume_labels(name)?,
                Resource::Network(_) => engine.network(name)?.map(|found| found.labels),
                Resource::Container(_) if is_joined(stacks, name) => {
                    engine.inspect(&ContainerId(name.to_owned()))?.map(|found| found.labels)
                }
                Resource::Container(_) | Resource::Unknown(_) => None,
            };
            // Compose labels each resource with the project that created it. Below, that project is
            // looked for among this service's stacks.
            let project =
                labels.as_ref().and_then(|labels| labels.get("com.docker.compose.project"));
            let is_own =
                match stacks.iter().find(|stack| project.is_some_and(|it| it == stack.project())) {
                    // No stack matches, so the resource is the service's only if it is yet to be
                    // created.
                    None => labels.is_none(),
                    Some(stack) if self.foreign_projects.contains(stack.project()) => false,
                    // renew.json has chosen this project, so all that is in it is the service's.
                    Some(stack) if origin.is_configured(stack) => true,
                    // From here on a commit has chosen the project's name, and may have picked that
                    // of a stranger's project.
                    Some(stack) if resource.is_volume() => origin.has_used(stack, name)?,
                    Some(stack) => service.has_project_of_folder || origin.has_deployed(stack),
                };
            if !is_own {
                self.own_resources.remove(&resource);
                self.foreign_resources.insert(resource);
            } else if resource.is_volume()
                && !stacks.iter().all(|stack| origin.is_configured(stack))
            {
                // A commit has named a project, so later runs will ask for proof that the service
                // has used this volume. `note_volumes` stores that proof.
                self.claimed_volumes.insert(name.to_owned());
            }
        }
        Ok(())
    }

    /// Notes in the service's record the claimed volumes that its containers have or are about to
    /// get, so that the service still owns them in later runs.
    pub fn note_volumes(&self, record: &mut Record) {
        let used = origin::volumes_of(record);
        record.own_volumes.extend(&used & &self.claimed_volumes);
    }

    /// Returns the limits for healing the current release. Healing runs no script, and the service
    /// still owns the resources of that release.
    #[must_use]
    pub fn healing(&self, current: &[Stack]) -> Contained {
        let mut healing = Contained { has_scripts: false, ..self.clone() };
        current.iter().for_each(|stack| healing.learn(stack.model()));
        healing
    }

    /// Lists the refused requests of the compose service `name`, in the syntax of
    /// `contained.allow`.
    pub fn refused(&self, stack: &Stack, name: &str) -> Vec<String> {
        // What was noted about the files of the new commit does not apply to a release.
        let resolved = (!stack.kept_at_release.contains(name)).then_some(&stack.resolved);
        let mut asked =
            self.asked(stack.model(), resolved.and_then(|it| it.reached.as_ref()), name);
        // Check the host files that compose may have read. If a container can swap a link on such a
        // path, the place where it leads at present says nothing about the file that was read.
        for path in paths_for(resolved.map(|it| &it.host_inputs), name) {
            let place = real(Path::new(path));
            if self.may_become_a_link(Path::new(path)) || self.is_closed(&place) && place.is_file()
            {
                self.check_path(path, &mut asked);
            }
        }
        // Joining the project of another service is a request too.
        asked.extend(
            self.foreign_projects
                .get(stack.project())
                .map(|it| Ask::One(Thing::Project, it.clone())),
        );
        asked.iter().filter(|ask| !self.allows(ask)).map(Ask::to_string).collect()
    }

    /// Returns true if a compose service may mount a path of the host.
    pub fn allows_path(&self, path: &str) -> bool {
        let mut asked = BTreeSet::new();
        self.check_path(path, &mut asked);
        asked.iter().all(|ask| self.allows(ask))
    }

    /// Lists the requests of the compose service `name` for resources that it does not own, allowed
    /// or not.
    pub fn asked(
        &self,
        model: Model<'_>,
        outside_paths: Option<&Reached>,
        name: &str,
    ) -> BTreeSet<Ask> {
        let mut asked = BTreeSet::new();
        // Begin with the files that the whole stack needs.
        for path in paths_for(outside_paths, "") {
            self.check_path(path, &mut asked);
        }
        // Stop at a refused file that all compose services need. Such a file can set variables, and
        // listing further requests would print their values.
        if asked.iter().any(|ask| !self.allows(ask)) {
            return asked;
        }
        if self.has_scripts {
            asked.insert(Ask::All(Whole::Scripts));
        }
        let path_asks =
            paths_for(outside_paths, name).map(|path| Ask::One(Thing::Path, path.clone()));
        for ask in asks(model, name).into_iter().chain(path_asks) {
            match &ask {
                Ask::One(Thing::Path, path) => {
                    // A program may resolve `..` after following links, or before, like the engine.
                    self.check_path(path, &mut asked);
                    self.check_path(&normal(Path::new(path)).to_string_lossy(), &mut asked);
                }
                // Using one of the service's own networks, volumes or containers is no request.
                Ask::One(thing, name)
                    if as_resource(*thing, name)
                        .is_some_and(|it| self.own_resources.contains(&it)) => {}
                _ => asked.extend([ask]),
            }
        }
        asked
    }

    /// Returns true if the containers of the service may join a network.
    pub fn may_join(&self, network: &str) -> bool {
        self.own_resources.contains(&Resource::Network(network.to_owned()))
            || self.allows(&Ask::One(Thing::Network, network.to_owned()))
    }

    /// Returns true if the configuration allows a request. An allowed path covers all paths below
    /// it, with links resolved. But a path inside a folder that a container writes needs its own
    /// entry, since the container could replace it with a link to any place.
    pub fn allows(&self, asked: &Ask) -> bool {
        if let Ask::One(Thing::Path, path) = asked
            && self.may_become_a_link(Path::new(path))
        {
            return self.allow.contains(asked);
        }
        self.allow.iter().any(|allowed| covers(allowed, asked))
    }

    /// Returns true if a container can replace any component of `path`, or if the links along the
    /// path cannot be followed to an end.
    fn may_become_a_link(&self, path: &Path) -> bool {
        let mut found = false;
        let end = follow_links(path, |entry| {
            found |= self.is_below_writable(entry);
            entry.read_link().ok()
        });
        found || end.is_none()
    }

    /// Returns true if a path lies inside a folder that a container can write. The folder itself
    /// does not count.
    fn is_below_writable(&self, entry: &Path) -> bool {
        self.writable_folders.iter().any(|folder| entry != folder && entry.starts_with(folder))
    }

    /// Returns true if a real path lies in a closed folder, or contains one.
    fn is_closed(&self, place: &Path) -> bool {
        self.closed.iter().any(|dir| dir.starts_with(place) || place.starts_with(dir))
    }

    /// Adds to `asked` what a compose service needs to be allowed in order to use a host path. A
    /// path that safely stays within the service's part of the working tree adds nothing.
    fn check_path(&self, path: &str, asked: &mut BTreeSet<Ask>) {
        // The engine resolves relative paths against the root.
        let declared = Path::new("/").join(path);
        let place = real(&declared);
        // The engine's socket gives control of the whole host, and so does a folder that contains
        // it, such as `/run`.
        if self.sockets.iter().any(|socket| socket.starts_with(&place)) {
            asked.insert(Ask::All(Whole::DockerSocket));
        }
        // A `..` that remains in the resolved path follows a folder that does not exist yet.
        let is_own =
            place.starts_with(&self.top) && !has_parent_dir(&place) && !self.is_closed(&place);
        let may_change = self.may_become_a_link(&declared);
        // The socket itself needs no request for its path beside the one above.
        if is_own && !may_change || self.sockets.contains(&place) {
            return;
        }
        let has_no_end = follow_links(&declared, |entry| entry.read_link().ok()).is_none();
        // Choose the path that `contained.allow` has to cover. If the links have no end, or the
        // path goes through a folder that does not exist yet, it may lead anywhere, so it is `/`.
        let requested = if has_no_end || has_parent_dir(&place) {
            PathBuf::from("/")
        } else if !may_change && (has_parent_dir(&declared) || declared.starts_with(&self.top)) {
            // The path has `..` or leaves the tree by a link. Ask for the place where it ends.
            place
        } else {
            declared.components().collect()
        };
        asked.insert(Ask::One(Thing::Path, requested.to_string_lossy().into_owned()));
    }
}

/// The paths that the compose service `name` needs, and those that all compose services need, which
/// are listed under the empty name.
fn paths_for<'r>(all: Option<&'r Reached>, name: &str) -> impl Iterator<Item = &'r String> {
    let lists = ["", name].map(|name| all.and_then(|all| all.get(name)));
    lists.into_iter().flatten().flatten()
}

fn has_parent_dir(path: &Path) -> bool {
    path.components().any(|part| part == Component::ParentDir)
}

/// Lists the networks and volumes that a model creates, by engine name.
fn made_by(model: Model<'_>) -> BTreeSet<Resource> {
    // `real_names` maps a key such as `volume data` to the engine's name, `shop_data`. The result
    // is then `volume shop_data`.
    let named = model.real_names().into_iter().filter(|(_, real)| is_ordinary_name(real));
    named
        .map(
            |(key, real)| {
                if key.is_volume() { Resource::Volume(real) } else { Resource::Network(real) }
            },
        )
        .collect()
}

/// The network, volume or container that a request names, if it names one.
fn as_resource(thing: Thing, name: &str) -> Option<Resource> {
    match thing {
        Thing::Container => Some(Resource::Container(name.to_owned())),
        Thing::Network => Some(Resource::Network(name.to_owned())),
        Thing::Volume => Some(Resource::Volume(name.to_owned())),
        _ => None,
    }
}

/// Returns false for names with a special meaning to the engine: `host`, `container:…`, a path.
fn is_ordinary_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c))
        && !["bridge", "default", "host", "none"].contains(&name)
}

/// Lists the external networks and volumes of a model, by engine name.
fn external(model: Model<'_>) -> Vec<Resource> {
    let networks = model.networks().filter(|(_, it)| it.is_external());
    let volumes = model.volumes().filter(|(_, it)| it.is_external());
    let networks = networks.map(|(key, _)| Resource::Network(model.network_name(key)));
    networks.chain(volumes.map(|(key, _)| Resource::Volume(model.volume_name(key)))).collect()
}

/// Returns true if a compose service refers to the container by name.
fn is_joined(stacks: &[Stack], name: &str) -> bool {
    let joined = Ask::One(Thing::Container, name.to_owned());
    stacks.iter().any(|stack| {
        let model = stack.model();
        model.services().any(|(service, _)| asks(model, service).contains(&joined))
    })
}

/// Returns true if an entry of `contained.allow` covers a request.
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

/// Returns the problem to report if any of the compose services has a refused request.
pub fn not_allowed(desired: &Desired, keys: impl Iterator<Item = ServiceKey>) -> Option<Problem> {
    let (mut asked, mut all) = (Vec::new(), BTreeSet::new());
    for key in keys {
        // `policy.beyond` has the refused requests of the compose service, as text.
        let beyond = desired.service(&key).map_or(&[][..], |service| &service.policy.beyond);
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
