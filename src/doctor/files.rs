//! Checks the state directory, the free space and the env files. Leaves no file behind.

use std::cell::LazyCell;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::finding::{Finding, Host};
use renew_base::problem::{Cause, Problem, free_space};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::{existing, free_bytes, real};
use renew_base::sys::disk::temp::TempDir;
use renew_base::text::sanitize::shell_word;
use renew_core::config::checks::disk::projects;
use renew_core::state::StateDir;
use renew_reconcile::bytes;
use renew_stacks::resolve::env_file::Env;

/// The room for records and for the export of a commit.
const STATE_BYTES_MIN: u64 = 64_000_000;

/// Writes a file below `dir` and removes it. Permission bits do not show a full or read-only disk.
pub fn try_write(files: Files, dir: &Path) -> io::Result<()> {
    let temp = TempDir::create_as(files, dir)?;
    files.write(&temp.path().join("test"), b"test")
}

/// Checks that the state directory is private, writable, and mounted into no container.
pub fn state(host: Host<'_>) -> Vec<Finding> {
    let mut findings = vec![Finding::of("state", usable_state(&host.config.state_dir))];
    let dir = real(&host.config.state_dir);
    let running = host.clients.engine().ok().and_then(|engine| engine.running_containers().ok());
    let projects = LazyCell::new(|| projects(host.config));
    for container in running.unwrap_or_default() {
        let Some(mount) = container.mount_around(&dir) else { continue };
        let problem = Problem::setup(
            Cause::StateMounted,
            format!(
                "the state directory holds secrets and is inside {}, which {} mounts",
                mount.source, container.name
            ),
            format!(
                "mount less; or stop renew, run `mv -T {} NEW-DIR` and set state_dir to NEW-DIR",
                shell_word(&dir)
            ),
        );
        let owner = host.config.services.iter().zip(projects.iter()).find(|(service, projects)| {
            projects.contains(&container.project)
                && host.config.service_here(service.name.as_str()).is_ok()
        });
        let service = owner.map(|(service, _)| service.name.to_string());
        findings.push(Finding { service, ..Finding::warn("mounts", problem) });
    }
    findings
}

fn usable_state(dir: &Path) -> Result<String, Problem> {
    StateDir::at(dir).check()?;
    let (shown, place) = (dir.display(), existing(dir));
    let word = shell_word(place);
    try_write(Files::OWN, place).map_err(|cause| {
        Problem::setup(
            Cause::StateDir,
            format!("cannot write the state directory {shown}: {cause}"),
            format!("see `ls -ld {word}` and `findmnt -T {word}`, or set state_dir"),
        )
    })?;
    match dir.metadata() {
        Err(_) => Ok(format!("{shown} will be created by the first sync")),
        Ok(meta) if meta.mode() & 0o077 != 0 => Err(Problem::setup(
            Cause::StateDirOpen,
            format!("other users can look into the state directory {shown}"),
            format!("run `chmod 0700 {word}`"),
        )),
        Ok(_) => Ok(format!("{shown} is private and writable")),
    }
}

/// Checks the free space for docker's images and for the state directory.
pub fn disks(host: Host<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Some(info) = host.clients.info() {
        let resolution = "run `docker system df`, then `docker image prune`; or lower disk_floor";
        findings.push(disk(&info.image_folder(), host.config.disk_floor_bytes, resolution));
        if info.known_image_folder().is_none() {
            let message = format!(
                "cannot find the folder in which containerd keeps the images; disk_floor watches {}",
                info.root_dir
            );
            let resolution = "set `root` in /etc/containerd/config.toml to the folder in use, or \
                              watch its disk yourself";
            let problem = Problem::setup(Cause::DiskUnknown, message, resolution);
            findings.push(Finding::warn("disk", problem));
        }
    }
    let state = existing(&host.config.state_dir);
    findings.push(disk(state, STATE_BYTES_MIN, &free_space(state)));
    findings
}

fn disk(dir: &Path, floor: u64, resolution: &str) -> Finding {
    let shown = dir.display();
    match free_bytes(dir) {
        Ok(free) if free >= floor => {
            Finding::ok("disk", format!("{} free in {shown}", bytes(free)))
        }
        Ok(free) => {
            let message = format!("{} free in {shown}, less than {}", bytes(free), bytes(floor));
            Finding::fail("disk", Problem::setup(Cause::DiskLow, message, resolution))
        }
        Err(cause) => {
            let message = format!("cannot see the free space in {shown}: {cause}");
            let resolution =
                format!("run `df -h {}` as root on the engine's host", shell_word(dir));
            Finding::warn("disk", Problem::setup(Cause::DiskUnknown, message, resolution))
        }
    }
}

/// Checks that each env file can be read, but not by other users.
pub fn env_files(host: Host<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for service in host.config.here() {
        let Some(path) = &service.env_file else { continue };
        let is_open = path.metadata().is_ok_and(|meta| meta.mode() & 0o066 != 0);
        let finding = match Env::read(Some(path), host.clients) {
            Err(problem) => Finding::fail("env_file", problem),
            Ok(_) if is_open => {
                let message = format!("other users have access to {}", path.display());
                let resolution = format!("run `chmod 0600 {}`", shell_word(path));
                Finding::warn("env_file", Problem::setup(Cause::EnvFileOpen, message, resolution))
            }
            Ok(_) => Finding::ok("env_file", format!("{} is private", path.display())),
        };
        findings.push(finding.about(service.name.as_str()));
    }
    findings
}
