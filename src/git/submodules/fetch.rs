//! Fetches the commits of submodules: for a run to where `git submodule` finds them, for a plan beside the
//! repository. Whoever can push names the addresses, so git takes none that leads into this machine.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use crate::git::fetch::FETCH;
use crate::git::remote_url::check_url;
use crate::git::{Commit, Git, redact};
use crate::problem::foreign::git::GitMessage;
use crate::problem::{Cause, Problem};
use crate::sys::exec::Done;

use super::connected::Store;
use super::{DEPTH_MAX, place_of};

/// The repository that names a submodule.
#[derive(Debug)]
pub(super) struct Above {
    /// Its git directory, from the outermost one.
    pub(super) place: PathBuf,
    /// Its address, from which relative ones count.
    pub(super) address: String,
    /// Where its tree lies in the outermost one: empty, or with a slash at its end.
    pub(super) path: String,
    /// How many are above it.
    pub(super) depth: usize,
}

/// What is fetched is kept by a reference below this: a submodule's commit need not be on a branch.
const WANTED: &str = "refs/renew/wanted";

impl<'a> Git<'a> {
    /// Fetches a submodule's commit unless it is here, from the address that `described` has with its name.
    ///
    /// # Errors
    /// `submodule` when it is described badly or cannot be had.
    pub(super) fn bring(
        &self,
        id: &str,
        path: &str,
        described: Option<&(String, String)>,
        above: &Above,
    ) -> Result<(Above, Commit), Problem> {
        let odd = |why: &str, way_out: &str| {
            let message = format!("the submodule {path} cannot be brought: {why}");
            Problem::setup(Cause::Submodule, message, way_out)
        };
        let mend = "correct .gitmodules and push that";
        let (name, url) =
            described.ok_or_else(|| odd("its .gitmodules has no address for it", mend))?;
        // The name becomes a folder in the git directory, and must not lie in that of another submodule.
        let place = place_of(name).filter(|_| !self.is_in_another(&above.place, name));
        let place = place.ok_or_else(|| odd(&format!("its name {name:?} cannot be one"), mend))?;
        let place = above.place.join(place);
        let address = resolved(&above.address, url)
            .ok_or_else(|| odd(&format!("its address {url} leads nowhere from here"), mend))?;
        check_url(&address).map_err(|problem| odd(&problem.message, mend))?;
        if above.depth >= DEPTH_MAX {
            return Err(odd("it lies in too many others", "keep what the stacks need nearer"));
        }
        if above.depth == 0 && matches!(self.store_of(path.as_ref()), Store::Foreign) {
            let way_out = format!("move {path}/.git away if nobody needs it");
            return Err(odd("there is another repository in its folder, or a link", &way_out));
        }
        let here = self.git_dir.join(&place);
        if here.join("HEAD").exists() && !self.may_use(&here) {
            let way_out =
                "let its git directory belong to root alone: `chown -R root`, `chmod -R go-w`";
            return Err(odd(&format!("others can write in {}", here.display()), way_out));
        }
        if let Some(commit) = self.in_store(&here).commit(id)? {
            let below = Above { place, address, path: format!("{path}/"), depth: above.depth + 1 };
            return Ok((below, commit));
        }
        self.may_ask()?;
        let store = match self.submodules.as_ref().and_then(|how| how.aside.as_ref()) {
            Some(aside) => aside.join(&place),
            None if self.record.is_some() => self.git_dir.join(&place),
            None => return Err(odd("it is not here yet", "`renew sync` brings it")),
        };
        let refused = |done: &Done| self.not_had(path, &address, done);
        log::info!("bringing the submodule {path} from {}", redact(&address));
        self.fetch_into(&store, &address, id)?.map_err(|done| refused(&done))?;
        let commit = self.in_store(&store).commit(id)?;
        let gone = || odd(&format!("{} has no commit {id}", redact(&address)), "push it there");
        let below = Above {
            place,
            address: address.clone(),
            path: format!("{path}/"),
            depth: above.depth + 1,
        };
        Ok((below, commit.ok_or_else(gone)?))
    }

    /// The repository in a git directory, whatever tree it has.
    pub(super) fn in_store(&self, dir: &Path) -> Git<'a> {
        let env = vec![
            ("GIT_DIR".to_owned(), dir.to_path_buf()),
            // Its own may be missing.
            ("GIT_WORK_TREE".to_owned(), dir.to_path_buf()),
            // As `git submodule` says of addresses that no person typed (git(1)).
            ("GIT_PROTOCOL_FROM_USER".to_owned(), PathBuf::from("0")),
        ];
        let (alternates, submodules, record) = (Vec::new(), None, None);
        Git { env, alternates, submodules, record, ..self.clone() }
    }

    /// Fetches a commit into a store, which is made if it is missing: by git alone, for it belongs to the owner
    /// of the tree.
    fn fetch_into(
        &self,
        store: &Path,
        address: &str,
        id: &str,
    ) -> Result<Result<(), Done>, Problem> {
        // Several services may find at once that it is missing.
        static FETCHING: Mutex<()> = Mutex::new(());
        let _turn = FETCHING.lock().unwrap_or_else(PoisonError::into_inner);
        let git = self.in_store(store);
        if git.commit(id)?.is_some() {
            return Ok(Ok(()));
        }
        if !store.join("HEAD").exists() {
            let format = if id.len() > 40 { "sha256" } else { "sha1" };
            let format = format!("--object-format={format}");
            let init = ["init", "--quiet", "--template=", "--bare", &format];
            let plain = Git { env: Vec::new(), ..git.clone() };
            plain.check(&[&init[..], &["--", &store.to_string_lossy()]].concat())?;
        }
        let all = "+refs/heads/*:refs/remotes/origin/*";
        let is_aside = self.submodules.as_ref().is_some_and(|how| how.aside.is_some());
        if !is_aside {
            // For git by hand, as it would have made it.
            git.check(&["config", "core.bare", "false"])?;
            git.check(&["config", "remote.origin.url", address])?;
            git.check(&["config", "remote.origin.fetch", all])?;
        }
        let fetch =
            |how: &[&str], what: &str| git.run(&[&FETCH[..], how, &["--", address, what]].concat());
        let depth: &[&str] = if is_aside { &["--depth=1"] } else { &[] };
        let mut done = fetch(depth, &format!("+{id}:{WANTED}/{id}"))?;
        if !done.ok() {
            // An old server gives only what a branch leads to.
            done = fetch(&[], all)?;
        }
        Ok(if done.ok() { Ok(()) } else { Err(done) })
    }

    /// Whether a name would lie in the git directory of another submodule, or hold one (git refuses it, too).
    fn is_in_another(&self, above: &Path, name: &str) -> bool {
        let modules = self.git_dir.join(above).join("modules");
        let is_store = |path: &Path| path.join("HEAD").is_file() && path.join("objects").is_dir();
        let others =
            Path::new(name).ancestors().skip(1).filter(|part| !part.as_os_str().is_empty());
        let own = modules.join(name);
        others.into_iter().any(|part| is_store(&modules.join(part)))
            || (own.exists() && !is_store(&own))
    }

    fn not_had(&self, path: &str, address: &str, done: &Done) -> Problem {
        let (shown, complaint) = (redact(address), redact(&done.complaint()));
        let by_hand = || {
            format!("let `git ls-remote {shown}` work without a question as the owner of the tree")
        };
        let way_out = match GitMessage::FileTransport.is_in(&complaint) {
            true => "it lies on this machine, and whoever can push could name any repository here; if \
                     all of them may be deployed, run `git config --global protocol.file.allow always` \
                     as the owner of the tree"
                .to_owned(),
            false => self.means.hint.clone().unwrap_or_else(by_hand),
        };
        let message = format!("the submodule {path} cannot be brought from {shown}: {complaint}");
        Problem::setup(Cause::Submodule, message, way_out)
    }
}

/// The address that one means which begins with `./` or `../`, from that of the repository that names it
/// (git-submodule(1), `add`); any other means itself.
pub(in crate::git) fn resolved(above: &str, url: &str) -> Option<String> {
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

    /// What `git submodule init` makes of them (t0060-path-utils.sh of git has such a table).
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
