//! Three mounted files. Each commit cedes one that the host has edited, and tracks the second again with the
//! content that the host has. The third stays tracked, and is written in a writable mount.

use std::fs;

use super::{Push, World};
use crate::support::{Output, Sandbox};

const OF_GIT: &str = "git's";

/// The file that is written.
pub const WRITTEN: &str = "ledger";

/// The files, as the last commit has them.
pub struct Ceded {
    tracked: &'static str,
    ignored: &'static str,
    last: Push,
}

impl Ceded {
    /// Gives the host a commit that tracks all.
    pub fn begin(sandbox: &Sandbox) -> Ceded {
        let ceded = Ceded { tracked: "kept/a", ignored: "kept/b", last: Push::Good };
        let files = [ceded.tracked, ceded.ignored, WRITTEN].map(|path| (path, OF_GIT));
        sandbox.commit(&files, "Files to cede and to write");
        sandbox.host_pull();
        ceded
    }

    /// Edits the ceded one on the host, and prepares the commit of this `turn`. After a bad one it tries the same again.
    pub fn draft(&mut self, sandbox: &Sandbox, turn: usize, push: Push) {
        if self.last == Push::Good {
            std::mem::swap(&mut self.tracked, &mut self.ignored);
            sandbox.author(&format!("rm -q --cached {}", self.ignored));
            sandbox.draft(".gitignore", self.ignored);
        }
        self.last = push;
        fs::write(sandbox.host.join(self.tracked), OF_GIT).expect("a file");
        fs::write(sandbox.host.join(self.ignored), of_host(turn)).expect("a file");
        fs::write(sandbox.host.join(WRITTEN), of_host(turn)).expect("a file");
        // The next run stores that list again.
        let _ = fs::remove_file(sandbox.state().join("written-files.json"));
        for reference in own_references(sandbox) {
            sandbox.git(&sandbox.host, &["update-ref", "-d", &reference]);
        }
    }
}

impl World {
    /// A run that could not fetch the commit has treated the file as the tracked one that it still was.
    /// Checks that it has saved the edit, and makes that again.
    pub(super) fn edit_again_after(&self, run: &Output) -> Result<(), String> {
        let Some(Ceded { ignored, .. }) = self.ceded else { return Ok(()) };
        let file = self.sandbox.host.join(ignored);
        if !run.stdout.starts_with("at commit")
            || !fs::read_to_string(&file).is_ok_and(|it| it == OF_GIT)
        {
            return Ok(());
        }
        let git = |args: &[&str]| self.sandbox.git(&self.sandbox.host, args);
        let of_host = of_host(self.pushes);
        let mut saved = own_references(&self.sandbox).into_iter();
        let saved = saved.find(|it| git(&["show", &format!("{it}:{ignored}")]) == of_host);
        git(&["update-ref", "-d", &saved.ok_or(format!("the edit of {ignored} is lost\n{run}"))?]);
        fs::write(file, of_host).map_err(|cause| cause.to_string())
    }

    /// Checks that the host's content is in place, and that nothing had to be saved.
    pub(super) fn host_keeps_its_content(&self) -> Result<(), String> {
        let git = |args: &[&str]| self.sandbox.git(&self.sandbox.host, args);
        let saved = own_references(&self.sandbox);
        if !saved.is_empty() {
            return Err(format!("{saved:?} were saved"));
        }
        let Some(Ceded { tracked, ignored, last }) = self.ceded else { return Ok(()) };
        let in_index = if last == Push::Good { tracked } else { "" };
        let read = |path| fs::read_to_string(self.sandbox.host.join(path)).unwrap_or_default();
        if read(WRITTEN) != of_host(self.pushes) {
            return Err(format!("{WRITTEN} has {:?}", read(WRITTEN)));
        }
        let found = [read(tracked), read(ignored), git(&["ls-files", "kept"])];
        if found != [OF_GIT, &of_host(self.pushes), in_index] {
            return Err(format!("{tracked}, {ignored} and the index have {found:?}"));
        }
        Ok(())
    }
}

fn of_host(turn: usize) -> String {
    format!("the host's {turn}")
}

/// The references of renew, except those of pushes.
fn own_references(sandbox: &Sandbox) -> Vec<String> {
    let all = sandbox.git(&sandbox.host, &["for-each-ref", "--format=%(refname)", "refs/renew"]);
    all.lines().filter(|it| !it.starts_with("refs/renew/pushed/")).map(str::to_owned).collect()
}
