//! Finds full disks. The status has to look by itself, since a run cannot record anything on one.

use std::os::unix::fs::MetadataExt;

use super::Attention;
use crate::config::Config;
use crate::problem::{Cause, free_space};
use crate::sys::fs::is_full;

/// Describes the disks of the state directory and of the clone that are full, each once.
pub(super) fn full(config: &Config) -> Vec<Attention> {
    let mut dirs = vec![
        (&config.state_dir, "no run can record anything, so this status may be out of date"),
        (&config.repo.dir, "no commit can be fetched"),
    ];
    dirs.retain(|(dir, _)| is_full(dir));
    dirs.dedup_by_key(|(dir, _)| dir.metadata().map(|meta| meta.dev()).ok());
    let mut parts = Vec::new();
    for (dir, consequence) in dirs {
        let message = format!("the disk of {} is full: {consequence}", dir.display());
        parts.push(Attention::new(None, Cause::DiskFull.key(), message, free_space(dir)));
    }
    parts
}
