//! Checks the working tree, its remote and the stacks of the newest commit. Moves no file or branch.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;

use super::files::try_write;
use super::finding::{DEADLINE, Finding, Host};
use super::{external, sites, stacks};
use renew_base::problem::{Cause, Problem};
use renew_base::secrets::RunSecrets;
use renew_base::text::sanitize::shell_word;
use renew_clients::git::{self, Git};
use renew_core::config::Config;
use renew_reconcile::Commits;
use renew_stacks::source::open::{awaits_first_push, open_for_plan};
use renew_stacks::source::pushed::follows_branch;
use renew_stacks::source::target::short;

/// What the later checks need of the stacks.
#[derive(Default)]
pub struct Learned {
    /// Maps each image that follows a registry to a service that has it.
    pub images: BTreeMap<String, String>,
    /// The secrets of each service.
    pub secrets: BTreeMap<String, RunSecrets>,
}

impl Learned {
    /// Hides the secrets of one `service` in a finding. Those of another would only hint at themselves.
    pub fn hide(&self, service: Option<&str>, mut finding: Finding) -> Finding {
        let Some(own) = service.and_then(|name| self.secrets.get(name)) else { return finding };
        finding.message = own.hide(&finding.message);
        finding.remedy = finding.remedy.map(|(cause, resolution)| (cause, own.hide(&resolution)));
        finding
    }
}

/// Runs the checks that need the repository.
pub fn check(host: Host<'_>, learned: &mut Learned) -> Vec<Finding> {
    let Host { config, clients } = host;
    if awaits_first_push(clients, config) {
        return vec![Finding::ok("tree", "this host waits for the first push")];
    }
    let git = match open_for_plan(clients, config, DEADLINE) {
        Ok(git) => git,
        Err(problem) => return vec![Finding::fail("tree", problem)],
    };
    let mut findings = vec![Finding::of("tree", tree(config, &git))];
    let mut impatient = config.clone();
    for service in &mut impatient.services {
        service.timeouts.git = service.timeouts.git.min(DEADLINE);
    }
    match renew_reconcile::inspect(clients, &impatient) {
        Ok(inspection) => {
            let is_fetched = inspection.fetch_error.is_none();
            for (name, facts) in &inspection.services {
                let followed = facts.iter().flat_map(|it| &it.stacks).flat_map(|it| &it.followed);
                learned.images.extend(followed.map(|image| (image.clone(), name.clone())));
            }
            let external = external::check(host, &inspection);
            let unknown_sites = sites::check_any(host, &inspection);
            findings.push(remote(config, &git, inspection.fetch_error));
            match inspection.refused {
                Some(problem) => findings.push(Finding::fail("clone", problem)),
                None if is_fetched => findings.push(clone(&inspection.commits)),
                None => {}
            }
            findings.extend(stacks::check(host, inspection.services));
            findings.extend(unknown_sites);
            findings.extend(external);
            learned.secrets = inspection.secrets;
        }
        Err(problem) => {
            let fetched =
                git::remote::fetch::preview(&git, &config.repo.remote, &config.repo.branch);
            findings.push(remote(config, &git, fetched.err()));
            let message = format!("no stack was checked: {}", problem.message);
            findings.push(Finding::fail("stack", problem.with_message(message)));
        }
    }
    findings
}

/// Checks that the tree is trusted, and writes a file wherever a sync has to.
fn tree(config: &Config, git: &Git<'_>) -> Result<String, Problem> {
    if let Some(problem) = git.distrust() {
        return Err(problem.clone());
    }
    let top = git.top();
    let owner = top.metadata().map(|meta| meta.uid()).unwrap_or_default();
    let mut folders = vec![top.to_path_buf(), git.git_dir().to_path_buf()];
    folders.extend(["objects", "refs"].map(|name| git.common_dir().join(name)));
    for file in config.files_here().values().flatten() {
        folders.extend(top.join(file).parent().filter(|dir| dir.is_dir()).map(Into::into));
    }
    for folder in folders {
        try_write(git.files(), &folder).map_err(|cause| {
            let word = shell_word(&folder);
            Problem::setup(
                Cause::TreeUnwritable,
                format!("cannot write in {}, in a tree of user {owner}: {cause}", folder.display()),
                format!(
                    "run `chown {owner} {word} && chmod u+w {word}`; `findmnt -T {word}` shows if \
                     the disk is read-only"
                ),
            )
        })?;
    }
    Ok(format!("{} belongs to user {owner} and is writable", top.display()))
}

fn remote(config: &Config, git: &Git<'_>, error: Option<Problem>) -> Finding {
    if follows_branch(config, git) == Ok(false) {
        return Finding::ok("remote", "none is needed: this host follows pushes only");
    }
    let message = format!("{} answers and has {}", config.repo.remote, config.repo.branch);
    Finding::of("remote", error.map_or(Ok(message), Err))
}

fn clone(Commits { current, target }: &Commits) -> Finding {
    let (here, there) = (short(current), short(target));
    if current == target {
        return Finding::ok("clone", format!("at the newest commit, {here}"));
    }
    let problem = Problem::setup(
        Cause::CloneBehind,
        format!("the clone is at {here}, behind or apart from the remote branch at {there}"),
        "run `renew plan` to see what the next run deploys, then `renew sync`",
    );
    Finding::warn("clone", problem)
}
