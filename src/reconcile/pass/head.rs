//! Stores a description of the newest commit, the `Head`, for `renew status` and the reports to the
//! forge (the git server). From this one file they can tell that a commit does not affect a
//! service, so the state of that service need not be rewritten for each commit.
//!
//! A pass does this after it has chosen its target, under the repository lock. If the stored head
//! is still right, no git is started for it.

use std::path::Path;
use std::sync::Arc;

use super::seen;
use crate::context::Context;
use renew_base::maps::IntoMap;
use renew_base::problem::Problem;
use renew_base::sys::disk::lock::Lock;
use renew_base::sys::sha256::sha256;
use renew_clients::git::Commit;
use renew_clients::git::objects::description;
use renew_clients::git::remote::web;
use renew_core::answers;
use renew_core::config::{self, Service};
use renew_core::state::repository::head::{Head, HeadService, ServiceMode, Unnamed};
use renew_core::state::runs::compared::headline;
use renew_stacks::resolve::reuse;
use renew_stacks::source::target::{TargetChoice, config_path};

/// Returns the head of a pass, and stores it if it is new. Errors are not passed on, because this
/// description must never keep the runs from their work.
pub(super) fn note(cx: &Context<'_>, repository: &Lock) -> Arc<Head> {
    let (newest, refusal) = newest(cx.worktree.choice);
    let modes = cx.config.here().map(|it| (it.name.as_str(), mode_of(it))).into_map();
    let mut stored = Head::load(&cx.state, &cx.config.path);
    let unnamed = unnamed(cx, newest, stored.as_ref());
    // The stored head is still right if the commit, its refusal, the name clashes and the duty of
    // each service are the same.
    let is_right = |it: &mut Head| {
        (&it.commit, &it.refusal, &it.unnamed) == (&newest.id, &refusal, &unnamed)
            && it.services.iter().map(|(name, it)| (name.as_str(), it.mode)).eq(modes)
    };
    if let Some(stored) = stored.take_if(is_right) {
        return Arc::new(stored);
    }
    let mut head = Head { unnamed, ..describe(cx, newest, refusal) };
    head.seen = seen::after(cx, stored, &head);
    match head.save(&cx.state, &cx.config.path, repository) {
        Ok(()) => answers::announce_change(cx.config),
        Err(problem) => log::debug!("{problem}"),
    }
    Arc::new(head)
}

/// The newest commit, with the reason why it is not the target.
fn newest(choice: &TargetChoice) -> (&Commit, Option<String>) {
    match (&choice.refused, &choice.position.upstream) {
        (Some(problem), Some(tip)) if *tip != choice.target => {
            (tip, Some(headline(&problem.message)))
        }
        _ => (&choice.target, None),
    }
}

/// Lists the stack folders that get no service because their name clashes. A clash that the `known`
/// head has too keeps the commit at which it first appeared.
fn unnamed(cx: &Context<'_>, newest: &Commit, known: Option<&Head>) -> Vec<Unnamed> {
    let describe = |clash: &Problem| {
        let message = headline(&clash.message);
        let earlier = known.and_then(|head| head.unnamed.iter().find(|it| it.message == message));
        earlier.cloned().unwrap_or_else(|| Unnamed { message, since: newest.id.clone() })
    };
    cx.config.discovery.clashes.iter().map(describe).collect()
}

/// What renew does with a service. A leaving service is one whose folder has left git.
fn mode_of(service: &Service) -> ServiceMode {
    if service.is_observed() {
        ServiceMode::Observe
    } else if service.has_left_git() {
        ServiceMode::TakeDown
    } else {
        ServiceMode::Deploy
    }
}

/// Builds the head for the `newest` commit.
fn describe(cx: &Context<'_>, newest: &Commit, refusal: Option<String>) -> Head {
    let caption = description::caption(cx.git, &newest.id).unwrap_or_default();
    let repo = &cx.config.repo;
    let commit_pages = match &repo.url {
        Some(url) => web::commit_pages(url),
        None => web::pages_of(cx.git, &repo.remote),
    };
    let config_text = config_in_target(cx);
    let config_error = match &config_text {
        Ok(Some(text)) => config::parse_in_tree(text, &cx.config.path).err(),
        Ok(None) | Err(_) => None,
    };
    // The `layout` of a service is a hash of the settings and its list of compose files. Where
    // either is unknown, the id of the whole tree stands in, so that any change counts.
    let settings = match config_text {
        Ok(text) if refusal.is_none() => sha256(&text.unwrap_or_default()),
        Ok(_) | Err(_) => newest.tree.clone(),
    };
    let services = cx.config.here().map(|service| {
        let files = compose_files(cx, service).unwrap_or_else(|| newest.tree.clone());
        let layout = format!("{:.16}", sha256(&format!("{settings} {files}")));
        (service.name.to_string(), HeadService { mode: mode_of(service), layout })
    });
    Head {
        commit: newest.id.clone(),
        tree: newest.tree.clone(),
        subject: headline(&caption.subject),
        author: headline(&caption.author),
        at: caption.at,
        commit_pages,
        config_error: config_error
            .map(|_| "the configuration in this commit does not load".to_owned()),
        services: services.into_map(),
        unchanged: Arc::unwrap_or_clone(reuse::unchanged(&cx.resolver, None)),
        refusal,
        ..Head::default()
    }
}

/// The text of the configuration, if git has it.
fn config_in_target(cx: &Context<'_>) -> Result<Option<Vec<u8>>, Problem> {
    match config_path(cx.config, cx.git) {
        Some(path) => cx.git.content_at(&cx.target.id, &path.to_string_lossy()),
        None => Ok(None),
    }
}

/// Lists the compose files of a service at the target. Returns `None` if the service may depend on
/// more of the commit than the paths that compose reads: an `env_command` may read any file.
fn compose_files(cx: &Context<'_>, service: &Service) -> Option<String> {
    // A discovered service has a flaw if its files keep it from being deployed.
    let is_flawed = service.discovered.as_ref().is_some_and(|member| member.flaw.is_some());
    if is_flawed
        || service.flaw().is_some()
        || service.has_left_git()
        || !service.env_command.is_empty()
    {
        return None;
    }
    // The files are known already, unless the entry names a folder in which they have to be found.
    if service.discovered.is_some() || !service.may_have_folders() {
        return serde_json::to_string(&service.stacks).ok();
    }
    let has_file = |path: &Path| {
        cx.resolver.has_file(&cx.git.base().join(path).to_string_lossy()).unwrap_or_default()
    };
    serde_json::to_string(&service.stacks_in(&has_file)).ok()
}
