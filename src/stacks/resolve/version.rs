//! Learns the version of compose, without waiting for a process of its own.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Mutex;

use renew_base::problem::Problem;
use renew_base::sys::threads::mutex::locked;
use renew_base::sys::threads::overlap::overlap;
use renew_clients::docker::compose::Compose;

/// Does some `work`, and runs `docker compose version` unless the version is `known`. They run in
/// parallel because each process takes longer than all the rest of resolving.
pub(super) fn beside<T: Send>(
    compose: &Compose<'_>,
    known: &OnceCell<String>,
    work: impl FnOnce() -> T + Send,
) -> (Result<String, Problem>, T) {
    // The versions by executable. In the daemon each service has a resolver of its own.
    static ASKED: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());
    let asked = locked(&ASKED).get(&compose.executable()).cloned();
    if let Some(version) = known.get().or(asked.as_ref()) {
        return (Ok(version.clone()), work());
    }
    let (output, version) = overlap(work, || compose.version());
    let version = version.map(|version| known.get_or_init(|| version).clone());
    locked(&ASKED).extend(version.clone().map(|version| (compose.executable(), version)));
    (version, output)
}
