//! Takes a pushed pack into the repository. Its objects stay in a separate folder until the caller
//! has judged the commit, so a refused push leaves nothing behind.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use crate::git::command::IGNORED_FINDINGS;
use crate::git::handle::Git;
use crate::git::objects::{Commit, packs};
use crate::git::repair::add_packs;
use renew_base::problem::foreign::git::GitMessage;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::temp::TempDir;
use renew_base::sys::exec::Redirect;

/// The folder of the references that keep pushed commits, each under its id.
pub(in crate::git) const PUSHED_REFS: &str = "refs/renew/pushed";

/// The least limit for one allocation of git, which needs some room for its own tables.
const ALLOCATION_BYTES_MIN: u64 = 16 << 20;

/// The objects of a pack that git has checked. They are removed on drop, unless they are kept.
pub struct IncomingPack<'a> {
    /// Reads the repository and these objects.
    pub reader: Git<'a>,
    /// The pushed commit. Everything that it refers to is present.
    pub commit: Commit,
    objects: TempDir,
}

/// Checks the thin pack in `pack_file`, which has to complete the commit `id`.
///
/// # Errors
/// `push_too_large` if an object unpacks to more than `object_bytes_max`; `bad_pack` if the pack is
/// damaged, malformed or incomplete.
pub fn index<'a>(
    git: &Git<'a>,
    pack_file: &Path,
    id: &str,
    object_bytes_max: u64,
) -> Result<IncomingPack<'a>, Problem> {
    let objects =
        TempDir::create_with_parent(git.files(), &git.common_dir().join("renew-incoming"))
            .map_err(|cause| cannot_write(git, &cause))?;
    let mut reader = git.clone();
    reader.env.push(("GIT_OBJECT_DIRECTORY".into(), objects.path().to_path_buf()));
    reader.alternates.push(git.common_dir().join("objects"));
    if let Some(submodules) = &mut reader.submodules {
        submodules.temp_store = Some(objects.path().join("submodules"));
    }
    index_pack(&reader, pack_file, object_bytes_max)?;
    let Some(commit) = reader.commit(id)?.filter(|commit| commit.id == id) else {
        return Err(bad_pack(&format!("it has no commit {id}")));
    };
    let connected = reader.run(&["rev-list", "--objects", "--quiet", id, "--not", "--all"])?;
    if !connected.ok() {
        return Err(bad_pack(&connected.complaint()));
    }
    Ok(IncomingPack { reader, commit, objects })
}

/// Git has no option for the unpacked size. With streaming switched off it allocates each object
/// whole, so its limit on one allocation (wrapper.c) stops compression bombs and delta bombs alike.
fn index_pack(reader: &Git<'_>, pack: &Path, object_bytes_max: u64) -> Result<(), Problem> {
    let limit = object_bytes_max.max(ALLOCATION_BYTES_MIN).min(u64::from(u32::MAX));
    let mut git = Git { redirect: Some(Redirect::InputFrom(pack.to_path_buf())), ..reader.clone() };
    git.env.push(("GIT_ALLOC_LIMIT".into(), limit.to_string().into()));
    let no_streaming = format!("core.bigFileThreshold={}", usize::MAX);
    let ignored: Vec<String> =
        IGNORED_FINDINGS.iter().map(|name| format!("{name}=ignore")).collect();
    let strict = format!("--strict={}", ignored.join(","));
    let args = ["-c", &no_streaming, "index-pack", "--stdin", "--fix-thin", "--threads=1", &strict];
    let done = git.run(&args)?;
    if GitMessage::OverAllocationLimit.is_in(&done.complaint()) {
        return Err(Problem::setup(
            Cause::PushTooLarge,
            format!("the pack holds an object of more than {limit} bytes"),
            "keep large files out of the repository, or raise push.max_bytes on the host",
        ));
    }
    if done.ok() { Ok(()) } else { Err(bad_pack(&done.complaint())) }
}

impl IncomingPack<'_> {
    /// Moves the objects into the repository `git`, and gives the commit a reference. Earlier pushed
    /// commits lose theirs unless they are `needed`. The caller holds `renew.lock`.
    ///
    /// # Errors
    /// Fails if the git directory cannot be written.
    pub fn keep(&self, git: &Git<'_>, needed: &BTreeSet<String>) -> Result<(), Problem> {
        let packs = git.common_dir().join("objects/pack");
        add_packs(git.files(), &self.objects.path().join("pack"), &packs)
            .map_err(|cause| cannot_write(git, &cause))?;
        let id = &self.commit.id;
        let mut updates = format!("update {PUSHED_REFS}/{id} {id}\n");
        let listed = git.check(&["for-each-ref", "--format=%(refname:lstrip=3)", PUSHED_REFS])?;
        for old in listed.text().lines().filter(|old| old != id && !needed.contains(*old)) {
            updates.push_str(&format!("delete {PUSHED_REFS}/{old}\n"));
        }
        let args = ["update-ref", "--stdin"];
        git.check_with_input(&args, Some(updates.into_bytes()))?;
        packs::combine(git);
        Ok(())
    }
}

/// Lists the newest commits of the repository, among which a sender can look for a common base.
///
/// # Errors
/// When git fails.
pub fn newest_commits(git: &Git<'_>) -> Result<Vec<String>, Problem> {
    let listed = git.check(&["rev-list", "--max-count=200", "--all"])?;
    Ok(listed.text().lines().map(str::to_owned).collect())
}

/// Returns true if the repository has a remote of this name.
///
/// # Errors
/// When git cannot be run.
pub fn has_remote(git: &Git<'_>, remote: &str) -> Result<bool, Problem> {
    Ok(git.run(&["config", "--get", &format!("remote.{remote}.url")])?.ok())
}

fn bad_pack(why: &str) -> Problem {
    let why: Vec<&str> = why.lines().take(3).collect();
    Problem::setup(
        Cause::BadPack,
        format!("git refuses the pack: {}", why.join("; ")),
        "run `git fsck` in the pushed repository, and `git fetch --unshallow` if it is shallow",
    )
}

fn cannot_write(git: &Git<'_>, cause: &io::Error) -> Problem {
    let message = format!("cannot write in {}: {cause}", git.common_dir().display());
    Problem::setup(Cause::GitFailed, message, "check the disk of the host")
}
