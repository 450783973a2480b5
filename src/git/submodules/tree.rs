//! Moves the files of submodules in the working tree: each as a whole, with local work put aside, and past
//! untracked files that are in the way.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use crate::git::objects::SUBMODULE;
use crate::git::{Blob, Commit, Git, Move, Moves, Standing};
use crate::problem::Problem;

use super::connected::Store;

/// A submodule on its way to a commit.
struct Going<'m, 'a> {
    change: &'m Move,
    commit: Commit,
    /// Its tree, with the git directory that the target names.
    module: Git<'a>,
    address: String,
    name: String,
}

/// The tree without any file, by the kind of object ids (`git hash-object -t tree /dev/null`).
const EMPTY_TREES: [&str; 2] = [
    "4b825dc642cb6eb9a060e54bf8d69288fbee4904",
    "6ef19b41225c5369f1c104d45d8d85efa9b057b53b14b4b9b939dd74decc5321",
];

impl<'a> Git<'a> {
    /// What submodules have in the index of their own, by paths from here.
    pub(in crate::git) fn tracked_in_submodules(&self) -> Result<Vec<PathBuf>, Problem> {
        let mut tracked = Vec::new();
        for path in self.named_here() {
            tracked.extend(self.tracked_in(&path)?);
        }
        Ok(tracked)
    }

    fn tracked_in(&self, path: &OsStr) -> Result<Vec<PathBuf>, Problem> {
        let Some(module) = self.connected_module(path) else { return Ok(Vec::new()) };
        let own = module.index(&|_| true)?.paths.into_keys().map(PathBuf::from);
        let all = own.chain(module.tracked_in_submodules()?);
        Ok(all.map(|below| Path::new(path).join(below)).collect())
    }

    /// What goes with the submodules that leave with these moves.
    pub(in crate::git) fn leaving_with_submodules(
        &self,
        moving: &[&Move],
    ) -> Result<Vec<PathBuf>, Problem> {
        let mut leaving = Vec::new();
        for change in moving.iter().filter(|change| self.leaving(change).is_some()) {
            leaving.extend(self.tracked_in(&change.name)?);
            leaving.push(Path::new(&change.name).join(".git"));
        }
        Ok(leaving)
    }

    /// The git directory of a path that was a submodule of ours, and is none at the target.
    fn leaving(&self, change: &Move) -> Option<PathBuf> {
        let is = |blob: &Option<Blob>| blob.as_ref().is_some_and(|blob| blob.mode == SUBMODULE);
        if self.submodules.is_none() || !is(&change.indexed) || is(&change.to) {
            return None;
        }
        match self.store_of(&change.name) {
            Store::Own(store) => Some(store),
            Store::Foreign | Store::Nothing => None,
        }
    }

    /// Takes the files of submodules away that leave. What git does not know stays, and their commits are kept.
    pub(in crate::git) fn clear_submodules(
        &self,
        moving: &[&Move],
        save_as: &str,
    ) -> Result<(), Problem> {
        for change in moving {
            if let Some(store) = self.leaving(change) {
                self.clear(&change.name, &store, save_as)?;
            }
        }
        Ok(())
    }

    fn clear(&self, path: &OsStr, store: &Path, save_as: &str) -> Result<(), Problem> {
        let module = self.module(path, store.to_path_buf());
        if self.may_use(store)
            && let Some(id) = module.checked_out_id()
            && let Some(head) = module.commit(&id)?
        {
            // To where it stands: that puts local edits aside.
            module.go_to(&head, None, save_as)?;
            for path in module.named_here() {
                if let Store::Own(store) = module.store_of(&path) {
                    module.clear(&path, &store, save_as)?;
                }
            }
            let empty = EMPTY_TREES.iter().find(|tree| tree.len() == id.len());
            module.check(&["read-tree", "--reset", "-u", empty.unwrap_or(&EMPTY_TREES[0])])?;
        }
        self.disconnect(path, store)
    }

    /// Refuses what is in the way of submodules that move, as of any other path.
    pub(in crate::git) fn refuse_in_submodules(
        &self,
        moving: &[&Move],
        target: &Commit,
    ) -> Result<(), Problem> {
        for Going { change, commit, mut module, .. } in self.going(moving, target)? {
            match self.store_of(&change.name) {
                Store::Own(store) if store == module.git_dir => {}
                // What comes out of another git directory is looked at once that has taken its files along.
                Store::Own(_) | Store::Foreign => continue,
                // Whatever that git directory knew, it knows nothing of this folder.
                Store::Nothing => {
                    let none = module.git_dir.join("index.none-yet");
                    module.env.push(("GIT_INDEX_FILE".to_owned(), none));
                }
            }
            if module.top.is_dir() {
                let changes = module.differences(&commit)?;
                let changes: Vec<&Move> = changes.iter().collect();
                module.refuse_obstacles(&changes, &commit)?;
            }
        }
        Ok(())
    }

    /// Local edits in submodules that move, by their paths from here.
    pub(in crate::git) fn edited_in_submodules(
        &self,
        moving: &[&Move],
        target: &Commit,
    ) -> Result<Vec<String>, Problem> {
        let mut edited = Vec::new();
        for Going { change, commit, module, .. } in self.going(moving, target)? {
            if !matches!(self.store_of(&change.name), Store::Own(store) if store == module.git_dir)
            {
                continue;
            }
            let (from, changes) = (module.stands(&commit)?, module.differences(&commit)?);
            let (moving, held) = (changes.iter().collect(), Vec::new());
            let moves = Moves { from: &from, target: &commit, moving, held, save_as: "" };
            let work = module.local_work(&moves)?.edited.into_iter();
            edited.extend(work.map(|path| format!("{}/{path}", change.path)));
        }
        Ok(edited)
    }

    /// Brings submodules to the commits that the target names. `save_as` is for local work in them.
    pub(in crate::git) fn move_submodules(
        &self,
        moving: &[&Move],
        target: &Commit,
        save_as: &str,
    ) -> Result<(), Problem> {
        for Going { change, commit, module, address, name } in self.going(moving, target)? {
            let before = self.store_of(&change.name);
            match &before {
                Store::Own(store) if *store == module.git_dir => {
                    self.lead_to(&change.name, store)?;
                }
                Store::Foreign => continue,
                Store::Own(_) | Store::Nothing => {
                    if let Store::Own(store) = &before {
                        self.clear(&change.name, store, save_as)?;
                    }
                    if let Some(head) = module.checked_out_id() {
                        module.save_own_commits(&head, None, save_as)?;
                    }
                    self.check(&["config", &format!("submodule.{name}.url"), &address])?;
                    self.connect(&change.name, &module.git_dir)?;
                }
            }
            module.go_to(&commit, change.indexed.as_ref(), save_as)?;
        }
        Ok(())
    }

    /// Whether a submodule can be brought to where the target has it.
    pub(in crate::git) fn can_come(&self, change: &Move, target: &Commit) -> Result<bool, Problem> {
        Ok(!self.going(&[change], target)?.is_empty())
    }

    /// The submodules among some paths with the commits to which they go. What cannot be had keeps nobody down who
    /// does not need it; who does is refused.
    fn going<'m>(
        &self,
        moving: &[&'m Move],
        target: &Commit,
    ) -> Result<Vec<Going<'m, 'a>>, Problem> {
        let comes = |change: &Move| change.to.clone().filter(|to| to.mode == SUBMODULE);
        let Some(how) = &self.submodules else { return Ok(Vec::new()) };
        if moving.iter().all(|change| comes(change).is_none()) {
            return Ok(Vec::new());
        }
        let described = self.described(&format!("{}:.gitmodules", target.id))?;
        let above = self.address()?;
        let mut going = Vec::new();
        for change in moving {
            let (Some(to), Some((name, url))) = (comes(change), described.get(&change.path)) else {
                continue;
            };
            let (Some(place), Some(address)) =
                (super::place_of(name), super::fetch::resolved(&above, url))
            else {
                continue;
            };
            let store = self.git_dir.join(&place);
            // A look may have brought the commit beside the repository.
            let aside = how.aside.iter().map(|dir| dir.join(&place).join("objects")).collect();
            let reader = Git { alternates: aside, ..self.in_store(&store) };
            if store.join("HEAD").exists()
                && self.may_use(&store)
                && let Some(commit) = reader.commit(&to.oid)?
            {
                let module = self.module(&change.name, store);
                let module = Git { alternates: reader.alternates, ..module };
                going.push(Going { change, commit, module, address, name: name.clone() });
            }
        }
        Ok(going)
    }

    /// Takes this submodule to a commit. `known` is what the tree around it had.
    fn go_to(&self, target: &Commit, known: Option<&Blob>, save_as: &str) -> Result<(), Problem> {
        self.take_up_checkout()?;
        let (from, changes) = (self.stands(target)?, self.differences(target)?);
        let (moving, held) = (changes.iter().collect(), Vec::new());
        let moves = Moves { from: &from, target, moving, held, save_as };
        let (put_aside, is_whole) = self.take_paths(&moves)?;
        match put_aside {
            Some(put_aside) => self.tell_saved(&put_aside.reference),
            None => self.save_own_commits(&from.head.id, known, save_as)?,
        }
        // With a file that could not come it is not there yet.
        if is_whole && self.checked_out_id().as_ref() != Some(&target.id) {
            self.check(&["update-ref", "--no-deref", "-m", "renew: follow", "HEAD", &target.id])?;
        }
        Ok(())
    }

    /// Where this submodule stands; one with nothing checked out is taken to be at the target.
    fn stands(&self, target: &Commit) -> Result<Standing, Problem> {
        let head = self.checked_out_id().map_or(Ok(None), |id| self.commit(&id))?;
        let head = head.unwrap_or_else(|| target.clone());
        Ok(Standing { head, before: None, upstream: None, branch: "HEAD".to_owned() })
    }

    /// Saves the commit that is checked out if only this submodule has it.
    fn save_own_commits(
        &self,
        head: &str,
        known: Option<&Blob>,
        save_as: &str,
    ) -> Result<(), Problem> {
        if known.is_some_and(|known| known.oid == head) {
            return Ok(());
        }
        let which = ["for-each-ref", "--count=1", "--format=%(refname)", "--contains", head];
        let known = self.check(&[&which[..], &["refs/remotes", "refs/renew"]].concat())?;
        if known.stdout.is_empty() {
            self.tell_saved(&self.save(head, save_as)?);
        }
        Ok(())
    }

    fn tell_saved(&self, reference: &str) {
        let top = self.top.display();
        log::warn!("local work in {top} was put aside: `git -C {top} show {reference}`");
    }
}
