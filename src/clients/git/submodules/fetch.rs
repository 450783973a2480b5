//! Fetches the commits of submodules: into their stores for a run, into a temporary folder for a
//! plan. Anybody who can push chooses the URLs, so git accepts none that points to a local path.

use std::path::{Path, PathBuf};
use std::sync::Mutex;

use super::connected::{self, StoreLink};
use super::gitmodules::place_of;
use crate::git::handle::{DEPTH_MAX, Git, is_git_dir};
use crate::git::objects::Commit;
use crate::git::objects::object_format::ObjectFormat;
use crate::git::redact;
use crate::git::remote::fetch::FETCH;
use crate::git::remote::remote_url::{BareUser, check_url};
use renew_base::problem::foreign::git::GitMessage;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::exec::Done;
use renew_base::sys::threads::mutex::locked;

/// The repository that names a submodule.
#[derive(Debug)]
pub(in crate::git) struct ParentRepository {
    /// Its git directory, relative to the outermost one.
    pub(in crate::git) place: PathBuf,
    /// Its URL, which is the base of relative URLs.
    pub(in crate::git) address: String,
    /// Its path in the outermost tree: empty, or with a trailing slash.
    pub(in crate::git) path: String,
    /// The number of repositories that enclose it.
    pub(in crate::git) depth: usize,
}

/// The prefix of the references that keep fetched commits, which need not be on a branch.
const WANTED: &str = "refs/renew/wanted";

/// Fetches a submodule's commit if it is missing.
///
/// # Errors
/// `submodule` when its declaration is invalid or the commit is not available.
pub(in crate::git) fn ensure_commit(
    git: &Git<'_>,
    id: &str,
    path: &str,
    declared_name_and_url: Option<&(String, String)>,
    parent: &ParentRepository,
) -> Result<(ParentRepository, Commit), Problem> {
    let refusal = |why: &str, resolution: &str| {
        let message = format!("the submodule {path} cannot be fetched: {why}");
        Problem::setup(Cause::Submodule, message, resolution)
    };
    let fix = "correct .gitmodules and push that";
    let (name, url) = declared_name_and_url
        .ok_or_else(|| refusal("its .gitmodules has no address for it", fix))?;
    // The name becomes a folder in the git directory, and must not lie in that of another
    // submodule.
    let place = place_of(name).filter(|_| !overlaps_another(git, &parent.place, name));
    let place = place.ok_or_else(|| refusal(&format!("its name {name:?} is not allowed"), fix))?;
    let place = parent.place.join(place);
    let address = resolved(&parent.address, url)
        .ok_or_else(|| refusal(&format!("its address {url} leads nowhere from here"), fix))?;
    let bare = BareUser::beside(git.credentials.token_for(&address));
    check_url(&address, bare).map_err(|problem| refusal(&problem.message, fix))?;
    if parent.depth >= DEPTH_MAX {
        return Err(refusal("it is nested too deeply", "use fewer levels of submodules"));
    }
    if parent.depth == 0 && matches!(connected::connection(git, path.as_ref()), StoreLink::Foreign)
    {
        let resolution = format!("move {path}/.git away if nobody needs it");
        return Err(refusal("there is another repository in its folder, or a link", &resolution));
    }
    let here = git.git_dir.join(&place);
    if here.join("HEAD").exists() && !connected::is_trusted(git, &here) {
        let resolution =
            "let its git directory belong to root alone: `chown -R root`, `chmod -R go-w`";
        return Err(refusal(&format!("others can write in {}", here.display()), resolution));
    }
    let below =
        ParentRepository { place, address, path: format!("{path}/"), depth: parent.depth + 1 };
    if let Some(commit) = connected::open_store(git, &here).commit(id)? {
        return Ok((below, commit));
    }
    git.check_remote_allowed()?;
    let store = match git.submodules.as_ref().and_then(|options| options.temp_store.as_ref()) {
        Some(temp_store) => temp_store.join(&below.place),
        None if git.record.is_some() => here,
        None => return Err(refusal("it is not here yet", "`renew sync` fetches it")),
    };
    let address = &below.address;
    log::info!("fetching the submodule {path} from {}", redact(address));
    fetch_into(git, &store, address, id)?
        .map_err(|done| fetch_failed(git, path, address, &done))?;
    match connected::open_store(git, &store).commit(id)? {
        Some(commit) => Ok((below, commit)),
        None => Err(refusal(&format!("{} has no commit {id}", redact(address)), "push it there")),
    }
}

/// Fetches a commit into a store. Git creates a missing store, so that it belongs to the owner of
/// the tree. The inner error is the failed fetch.
fn fetch_into(
    git: &Git<'_>,
    store: &Path,
    address: &str,
    id: &str,
) -> Result<Result<(), Done>, Problem> {
    // Several services may miss the same commit at once.
    static FETCHING: Mutex<()> = Mutex::new(());
    let _turn = locked(&FETCHING);
    let mut module = connected::open_store(git, store);
    if module.commit(id)?.is_some() {
        return Ok(Ok(()));
    }
    if !store.join("HEAD").exists() {
        let format = format!("--object-format={}", ObjectFormat::of_id(id).name());
        let init = ["init", "--quiet", "--template=", "--bare", &format];
        let plain = Git { env: Vec::new(), ..module.clone() };
        plain.check(&[&init[..], &["--", &store.to_string_lossy()]].concat())?;
    }
    let all = "+refs/heads/*:refs/remotes/origin/*";
    let is_preview = git.submodules.as_ref().is_some_and(|options| options.temp_store.is_some());
    if !is_preview {
        // Configure the store as `git submodule` would, for an operator's git.
        module.check(&["config", "core.bare", "false"])?;
        module.check(&["config", "remote.origin.url", address])?;
        module.check(&["config", "remote.origin.fetch", all])?;
    }
    // Git has this default only since the fix for CVE-2022-39253.
    if !module.run(&["config", "--get-regexp", r"^protocol\.(file\.)?allow$"])?.ok() {
        module.credentials.settings.push("protocol.file.allow=user".to_owned());
    }
    let fetch = |options: &[&str], what: &str| {
        module.run(&[&FETCH[..], options, &["--", address, what]].concat())
    };
    let depth: &[&str] = if is_preview { &["--depth=1"] } else { &[] };
    let mut done = fetch(depth, &format!("+{id}:{WANTED}/{id}"))?;
    if !done.ok() {
        // An old server serves only commits that are reachable from a branch.
        done = fetch(&[], all)?;
    }
    Ok(if done.ok() { Ok(()) } else { Err(done) })
}

/// Returns true if the store for `name` would lie in another store or contain one. Git refuses that
/// too.
fn overlaps_another(git: &Git<'_>, above: &Path, name: &str) -> bool {
    let modules = git.git_dir.join(above).join("modules");
    let others = Path::new(name).ancestors().skip(1).filter(|part| !part.as_os_str().is_empty());
    let own = modules.join(name);
    others.into_iter().any(|part| is_git_dir(&modules.join(part)))
        || (own.exists() && !is_git_dir(&own))
}

fn fetch_failed(git: &Git<'_>, path: &str, address: &str, done: &Done) -> Problem {
    let (shown, complaint) = (redact(address), redact(&done.complaint()));
    let by_hand =
        format!("let `git ls-remote {shown}` work without a prompt as the owner of the tree");
    let resolution = match GitMessage::FileTransport.is_in(&complaint) {
        true => {
            "it lies on this machine, and anyone who can push could name any repository here; if \
             all of them may be deployed, run `git config --global protocol.file.allow always` as \
             the owner of the tree"
                .to_owned()
        }
        false => git.credentials.hint.clone().unwrap_or(by_hand),
    };
    let message = format!("the submodule {path} cannot be fetched from {shown}: {complaint}");
    Problem::setup(Cause::Submodule, message, resolution)
}

/// Resolves a URL that begins with `./` or `../` against the URL of the parent repository
/// (git-submodule(1), `add`). Returns any other URL unchanged.
pub fn resolved(above: &str, url: &str) -> Option<String> {
    if !url.starts_with("./") && !url.starts_with("../") {
        return Some(url.to_owned());
    }
    let (mut base, mut rest, mut between) = (above.trim_end_matches('/'), url, '/');
    if base.is_empty() {
        return None;
    }
    loop {
        if let Some(next) = rest.strip_prefix("../") {
            // `git@host:x.git` has a colon above its last part.
            let cut = base.rfind('/').or_else(|| base.rfind(':'))?;
            between = if base[cut..].starts_with(':') { ':' } else { '/' };
            (base, rest) = (&base[..cut], next);
        } else if let Some(next) = rest.strip_prefix("./") {
            rest = next;
        } else {
            return Some(format!("{base}{between}{}", rest.trim_end_matches('/')));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::resolved;

    /// The results of `git submodule init` (git's t0060-path-utils.sh has such a table).
    #[test]
    fn relative_addresses_count_from_the_one_above() {
        for (above, url, expected) in [
            ("https://h/team/site.git", "../theme.git", Some("https://h/team/theme.git")),
            ("https://h/team/site.git/", "../../other/x", Some("https://h/other/x")),
            ("https://h/team/site", "./x", Some("https://h/team/site/x")),
            ("git@h:site.git", "../theme.git", Some("git@h:theme.git")),
            ("git@h:team/site.git", "../theme.git/", Some("git@h:team/theme.git")),
            ("/srv/git/site.git", "../theme.git", Some("/srv/git/theme.git")),
            ("https://h/x", "https://other/y/", Some("https://other/y/")),
            ("site", "../theme", None),
            ("", "../theme", None),
        ] {
            assert_eq!(resolved(above, url).as_deref(), expected, "{above} {url}");
        }
    }
}
