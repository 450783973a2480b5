//! Tells a container that is at work from one that idles.

use std::time::Duration;

/// The share of one processor from which a container is at work. An idle database, or a shell that
/// polls ten times a second, takes less than two hundredths.
const PROCESSOR_SHARE_MIN: f64 = 0.05;
/// The disk traffic from which a container is at work. A heartbeat file or a log takes less.
const DISK_BYTES_PER_S_MIN: f64 = 16_384.0;

/// The counters of a container since its start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct WorkCounters {
    /// Processor time.
    pub processor: Duration,
    /// Bytes read from disks and written to them.
    pub disk_bytes: u64,
}

/// Returns true if the counters rose enough within `window`. Up to `probes` of the processor time
/// may have gone into health checks, which are no work.
pub(crate) fn is_at_work(
    first: WorkCounters,
    last: WorkCounters,
    window: Duration,
    probes: Duration,
) -> bool {
    let processor = last.processor.saturating_sub(first.processor).saturating_sub(probes);
    let disk_bytes = last.disk_bytes.saturating_sub(first.disk_bytes);
    let disk_bytes = f64::from(u32::try_from(disk_bytes).unwrap_or(u32::MAX));
    processor > window.mul_f64(PROCESSOR_SHARE_MIN)
        || disk_bytes > window.as_secs_f64() * DISK_BYTES_PER_S_MIN
}
