//! The released commits, and their binaries in the folder that `RELEASED` names.

use std::path::PathBuf;
use std::thread;

use crate::support::{Output, Sandbox, needs, prerequisites, project, run};

/// The oldest is first.
const COMMITS: &str = include_str!("../../golden/released/commits.txt");
/// The number of releases that are tried at a time.
const LANES: usize = 3;

#[derive(Clone, Copy)]
pub struct Release {
    pub commit: &'static str,
}

impl Release {
    /// All of them, or those that `COMMITS` names.
    pub fn selected() -> Vec<Release> {
        let wanted = std::env::var("COMMITS").unwrap_or_default();
        let is_wanted = |it: &&str| wanted.is_empty() || wanted.split(' ').any(|one| one == *it);
        let all = COMMITS.lines().filter(is_wanted).map(|commit| Release { commit });
        let all = Vec::from_iter(all);
        assert!(!all.is_empty(), "{wanted} is not in commits.txt");
        all
    }

    pub fn last() -> Release {
        Release { commit: COMMITS.lines().last().expect("a release") }
    }

    pub fn binary(self) -> PathBuf {
        let folder = std::env::var_os("RELEASED").unwrap_or("target/released".into());
        project().join(folder).join(self.commit)
    }

    /// Returns true if this machine has all that a test of this release needs.
    pub fn can_run(self) -> bool {
        prerequisites::are_met()
            && needs::root()
            && needs::programs(&["sqlite3"])
            && needs::has(&format!("{}", self.binary().display()), self.binary().is_file())
    }

    /// Runs it as the sandbox runs today's binary.
    #[track_caller]
    pub fn run(self, sandbox: &Sandbox, args: &[&str], env: &[(&str, &str)]) -> Output {
        let todays = sandbox.renew_command(args, env);
        let mut renew = std::process::Command::new(self.binary());
        renew.args(todays.get_args()).current_dir(sandbox.root()).env_clear();
        renew.envs(todays.get_envs().filter_map(|(name, value)| Some((name, value?))));
        run(renew)
    }
}

/// Runs a `test` for each release, on a thread with its name. Fails at the end if one has failed.
pub fn for_each(releases: &[Release], test: fn(Release)) {
    if !releases.iter().all(|release| release.can_run()) {
        return;
    }
    let mut failed = Vec::new();
    for group in releases.chunks(LANES) {
        let mut running = Vec::new();
        for &release in group {
            let named = thread::Builder::new().name(release.commit.to_owned());
            running.push((release.commit, named.spawn(move || test(release)).expect("a thread")));
        }
        for (commit, thread) in running {
            failed.extend(thread.join().is_err().then_some(commit));
        }
    }
    assert!(failed.is_empty(), "it fails for {failed:?}");
}
