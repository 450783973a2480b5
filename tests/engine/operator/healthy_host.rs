//! `renew doctor` on a healthy host.

use super::findings::findings;
use crate::fixtures::{one_pulled, shell};

#[test]
fn a_healthy_host_passes_the_checks_in_order_and_is_not_changed() {
    let Some(sandbox) = one_pulled() else { return };
    let before = shell(&sandbox, "find SANDBOX | sort").stdout;
    let found = findings(&sandbox.renew(["doctor", "--json"]).expect(0)).join(", ");
    let first = "ok config, ok git, ok engine, ok compose, ok tree, ok remote, ok clone, ok stack, ok state";
    assert!(
        found.starts_with(first) && found.contains("warn unit unit_missing, ok timers"),
        "{found}"
    );
    let shown = sandbox.renew(["doctor"]).expect(0).stdout;
    assert!(shown.lines().all(|line| line.len() <= 80 || line.contains('`')), "{shown}");
    assert_eq!(shell(&sandbox, "find SANDBOX | sort").stdout, before);
    assert!(!sandbox.state().exists());
}
