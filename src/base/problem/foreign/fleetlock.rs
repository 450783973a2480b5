//! The answers of FleetLock servers. The protocol has no status for "all slots are taken".

/// Returns true if a refusal means that all slots are taken.
///
/// heathcliff26/fleetlock and poseidon/fleetlock answer 423, fleetlock-consul 409. coreos/airlock
/// answers 500 with `failed_lock`, as it does when its storage fails, so its text decides.
pub fn says_full(status: u16, text: &str) -> bool {
    let names_slots = text.contains("slots") || text.contains("semaphore_full");
    matches!(status, 409 | 423) || status == 500 && names_slots
}
