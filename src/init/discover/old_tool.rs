//! Recognises the tool that deployed a repository until now. renew must neither start nor heal it:
//! it would undo renew's rollbacks.

use super::tree::{Tree, name_of};
use super::{old_jobs, parts};
use crate::doctor::UPDATERS;
use crate::init::draft::Draft;
use crate::init::entry::{DraftService, OBSERVE};
use renew_base::text::yaml::{Incomplete, Yaml};

/// Tools that deploy only what they are told to, and may stay as a part of a stack.
const CONSOLES: &[&str] = &[
    "portainer",
    "portainer-ce",
    "portainer-ee",
    "komodo",
    "komodo-core",
    "dockge",
    "dockhand",
    "arcane",
];
/// The images through which such a tool reaches other hosts.
const AGENTS: &[&str] =
    &["portainer/agent", "komodo-periphery", "/periphery", "/hawser", "/arcane-headless"];
/// Parts of the names of containers that only serve such a tool.
const HELPERS: &[&str] = &["socket-proxy", "socketproxy", "apprise"];
/// The words that follow `GIT` in the variable which tells a tool what to deploy.
const GIT_SETTINGS: &[&str] = &["URL", "REPO", "REPOSITORY", "BRANCH"];

/// Returns the reason to leave a stack out, if it is such a tool and `--only` does not name it. One that is a
/// part of a larger stack is set to be observed, with a note.
pub fn examine(tree: &Tree, service: &mut DraftService, draft: &mut Draft) -> Option<String> {
    let (mut updaters, mut consoles, mut others) = (Vec::new(), Vec::new(), Vec::new());
    for yaml in parts::documents(tree, service) {
        let yaml = yaml.unwrap_or_else(Incomplete::known_part);
        for name in yaml.keys(&["services"]) {
            let image = yaml.value(&["services", name, "image"]).unwrap_or_default();
            let is_agent = AGENTS.iter().any(|agent| image.contains(agent));
            let image = image.rsplit('/').next().and_then(|it| it.split([':', '@']).next());
            let names = [image.unwrap_or_default(), name];
            if names.iter().any(|it| UPDATERS.contains(it)) || follows_git(&yaml, name, names) {
                updaters.push(name.to_owned());
            } else if is_agent || names.iter().any(|it| CONSOLES.contains(it)) {
                consoles.push(name.to_owned());
            } else if !names.iter().any(|it| HELPERS.iter().any(|helper| it.contains(helper))) {
                others.push(name.to_owned());
            }
        }
    }
    // An override names the same compose service again.
    others.retain(|name| !updaters.contains(name) && !consoles.contains(name));
    let folder = name_of(service.folder()).to_lowercase();
    let is_named = UPDATERS.iter().chain(CONSOLES).any(|tool| *tool == folder);
    let tool = updaters.first().or(consoles.first()).filter(|_| others.is_empty());
    if let Some(tool) = is_named.then_some(&folder).or(tool)
        && !draft.selection.names_folder(tree, service.folder())
    {
        return Some(format!("{tool} is a deploy tool, and would work against renew"));
    }
    draft.notes.extend(old_jobs::notes(tree, service));
    if others.is_empty() && consoles.is_empty() {
        // The operator has asked for the updater itself.
        return None;
    }
    updaters.sort();
    updaters.dedup();
    for name in updaters {
        draft.notes.push(format!(
            "{}: {name} is a deploy tool, so renew neither starts nor heals it. Take it out of its \
             compose file",
            service.name
        ));
        service.per_service.entry(name).or_default().insert("mode", OBSERVE.to_owned());
    }
    None
}

/// Returns true for a tool of the owner's own: it has the engine's socket, and a repository to
/// follow or one of the `names` of such tools.
fn follows_git(yaml: &Yaml, service: &str, names: [&str; 2]) -> bool {
    let volumes = yaml.values(&["services", service, "volumes"]);
    let sources = yaml.values(&["services", service, "volumes", "source"]);
    let environment = ["services", service, "environment"];
    let variables = [yaml.keys(&environment), yaml.values(&environment)].concat();
    let names_repository = |variable: &&str| {
        let words: Vec<&str> = variable.split('=').next().unwrap_or_default().split('_').collect();
        words.array_windows().any(|[word, next]| *word == "GIT" && GIT_SETTINGS.contains(next))
    };
    volumes.iter().chain(&sources).any(|volume| volume.contains("docker.sock"))
        && (variables.iter().any(names_repository)
            || names.iter().any(|name| name.ends_with("-cd") || name.contains("gitops")))
}
