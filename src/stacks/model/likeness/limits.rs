//! Compares the resource limits of a container with those in its compose definition. Each of these
//! rules of `likeness` returns true if the two agree.
//!
//! The engine discards a limit that its kernel lacks, as that of memory on a Raspberry Pi (moby
//! `daemon/daemon_unix.go`, `verifyPlatformContainerResources`). Such a limit counts as agreeing,
//! since a new container would not have it either.

use serde_json::Value;

use super::sides::{Sides, Words, entries, items, number, text};

const NANOS: f64 = 1e9;

/// The lists of `blkio_config`, each with its field in the engine.
const BLOCK_DEVICES: [(&str, &str); 5] = [
    ("weight_device", "BlkioWeightDevice"),
    ("device_read_bps", "BlkioDeviceReadBps"),
    ("device_read_iops", "BlkioDeviceReadIOps"),
    ("device_write_bps", "BlkioDeviceWriteBps"),
    ("device_write_iops", "BlkioDeviceWriteIOps"),
];

/// The declared limit: the value at `pointer` below `deploy.resources`, or else that of `key`.
fn declared<'s>(it: &Sides<'s>, key: &str, pointer: &str) -> &'s Value {
    it.service["deploy"]["resources"].pointer(pointer).unwrap_or(&it.service[key])
}

/// Returns true if a `field` of the `HostConfig` has the expected limit. Both 0 and -1 mean no
/// limit.
fn has_limit(it: &Sides<'_>, expected: &Value, field: &str) -> bool {
    number(expected).max(0) == number(it.host_config(field)).max(0)
}

pub(super) fn memory(it: &Sides<'_>) -> bool {
    it.kernel_lacks("MemoryLimit")
        || has_limit(it, declared(it, "mem_limit", "/limits/memory"), "Memory")
}

pub(super) fn reserved_memory(it: &Sides<'_>) -> bool {
    let expected = declared(it, "mem_reservation", "/reservations/memory");
    it.kernel_lacks("MemoryLimit") || has_limit(it, expected, "MemoryReservation")
}

/// Compares the swap limit only if it is declared. Otherwise the engine derives it from the memory
/// limit.
pub(super) fn swap(it: &Sides<'_>) -> bool {
    let expected = &it.service["memswap_limit"];
    number(expected) == 0 || it.kernel_lacks("SwapLimit") || has_limit(it, expected, "MemorySwap")
}

pub(super) fn swappiness(it: &Sides<'_>) -> bool {
    let is_discarded = it.kernel_lacks("MemoryLimit") || it.engine["CgroupVersion"] == "2";
    is_discarded || has_limit(it, &it.service["mem_swappiness"], "MemorySwappiness")
}

pub(super) fn pids(it: &Sides<'_>) -> bool {
    it.kernel_lacks("PidsLimit")
        || has_limit(it, declared(it, "pids_limit", "/limits/pids"), "PidsLimit")
}

/// Compares the CPU limit with a tolerance, because compose computes with single precision.
pub(super) fn cpus(it: &Sides<'_>) -> bool {
    let expected: f64 = text(declared(it, "cpus", "/limits/cpus")).parse().unwrap_or(0.0);
    let actual = it.host_config("NanoCpus").as_f64().unwrap_or(0.0) / NANOS;
    (expected - actual).abs() < 1e-4
}

/// Compares `blkio_config`. The engine does not say which of these limits it discards. But a
/// discarded weight shows as 0, and a discarded list as empty rather than null, so both count as
/// agreeing.
pub(super) fn block_io(it: &Sides<'_>) -> bool {
    let expected = &it.service["blkio_config"];
    for (key, field) in BLOCK_DEVICES {
        let actual = it.host_config(field);
        let is_discarded = actual.as_array().is_some_and(Vec::is_empty);
        if !is_discarded && device_limits(&expected[key]) != device_limits(actual) {
            return false;
        }
    }
    [0, number(&expected["weight"])].contains(&number(it.host_config("BlkioWeight")))
}

/// Each device with its rate or weight. Versions of compose differ in the case of the keys.
fn device_limits(list: &Value) -> Words {
    let mut limits = Words::new();
    for device in items(list) {
        let parts: Vec<String> = entries(device).map(|(_, part)| text(part)).collect();
        limits.insert(parts.join(" "));
    }
    limits
}

/// Checks only the declared ulimits, because the engine adds its own.
pub(super) fn ulimits(it: &Sides<'_>) -> bool {
    entries(&it.service["ulimits"]).all(|(name, limit)| {
        let part = |key: &str| number(limit.get(key).unwrap_or(limit));
        items(it.host_config("Ulimits")).any(|actual| {
            actual["Name"] == **name
                && actual["Soft"] == part("soft")
                && actual["Hard"] == part("hard")
        })
    })
}
