//! renew in its image, from `init` to a rollback.

use super::nas::{Nas, quoted};
use crate::support::wait_for;

#[test]
fn two_commands_lead_to_a_bad_push_undone_with_its_data() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    let doctor = nas.renew("doctor").expect(0);
    assert!(
        !doctor.stdout.contains("cannot see /") && !doctor.stdout.contains("mounts"),
        "{}",
        doctor.stdout
    );

    nas.push("bad");
    nas.sync().expect(2);
    nas.renew("why shop").shows(&["cannot migrate"]);
    assert_eq!(nas.shop(), "1, 1, 1");

    let status = nas.renew("status").shows(&["set aside"]);

    nas.types(quoted(&status, "renew discard")).expect(0);
    assert!(!nas.renew("status").stdout.contains("renew discard"));
    wait_for("the health check", 300, || {
        (nas.own("{{.State.Health.Status}}") == "healthy").then_some(())
    });
}
