//! Reads how much processor time and disk traffic a container has had.

use std::time::Duration;

use serde::Deserialize;

use crate::docker::engine::client::Engine;
use crate::docker::engine::error::EngineError;
use crate::docker::engine::types::ContainerId;
use renew_base::sys::net::http::escape;
use renew_core::decide::verdict::activity::WorkCounters;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Stats {
    cpu_stats: CpuStats,
    blkio_stats: BlkioStats,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct CpuStats {
    cpu_usage: CpuUsage,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct CpuUsage {
    total_usage: u64,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct BlkioStats {
    io_service_bytes_recursive: Option<Vec<BlkioEntry>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct BlkioEntry {
    op: String,
    value: u64,
}

/// Returns the counters of a container, health checks included. Before version 25 the engine takes
/// up to a second for this.
pub fn usage(engine: &Engine, id: &ContainerId) -> Result<WorkCounters, EngineError> {
    let path = format!("/containers/{}/stats?stream=false&one-shot=true", escape(id.as_str()));
    let stats: Stats = engine.read(&path)?;
    let mut disk_bytes = 0_u64;
    for entry in stats.blkio_stats.io_service_bytes_recursive.unwrap_or_default() {
        // Version 1 of control groups has capitals, and further entries that repeat these two.
        if ["read", "write"].iter().any(|op| entry.op.eq_ignore_ascii_case(op)) {
            disk_bytes = disk_bytes.saturating_add(entry.value);
        }
    }
    Ok(WorkCounters {
        processor: Duration::from_nanos(stats.cpu_stats.cpu_usage.total_usage),
        disk_bytes,
    })
}
