//! Tells a container that is at work from one that idles.

use std::time::Duration;

/// The share of one processor from which a container is at work. An idle database, or a shell that
/// polls ten times a second, takes less than two hundredths.
const PROCESSOR_SHARE_MIN: f64 = 0.05;
/// The disk traffic from which a container is at work. A heartbeat file or a log takes less.
const DISK_BYTES_PER_S_MIN: f64 = 16_384.0;

/// What a container has done during a measurement, the least first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    Idle,
    /// Only processes that came and went were busy. A supervisor that starts a crashing program again
    /// looks like that, and so does a migration of many short commands.
    ShortLived,
    /// A process that outlived the measurement was busy, or renew cannot tell which.
    Lasting,
}

/// The counters of a container since its start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct WorkCounters {
    /// Processor time.
    pub processor: Duration,
    /// Bytes read from disks and written to them.
    pub disk_bytes: u64,
}

impl WorkCounters {
    /// The part of these that is not in the `other`.
    pub fn less(self, other: WorkCounters) -> WorkCounters {
        WorkCounters {
            processor: self.processor.saturating_sub(other.processor),
            disk_bytes: self.disk_bytes.saturating_sub(other.disk_bytes),
        }
    }
}

/// Returns true if the `growth` of the counters within `window` is enough. Health checks are no
/// work, and may have used up to `health_check_time` of the processor.
pub fn is_at_work(growth: WorkCounters, window: Duration, health_check_time: Duration) -> bool {
    let processor = growth.processor.saturating_sub(health_check_time);
    let disk_bytes = f64::from(u32::try_from(growth.disk_bytes).unwrap_or(u32::MAX));
    processor > window.mul_f64(PROCESSOR_SHARE_MIN)
        || disk_bytes > window.as_secs_f64() * DISK_BYTES_PER_S_MIN
}
