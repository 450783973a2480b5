//! renew in its image, from `init` to a rollback.

use super::nas::{Nas, quoted};
use super::own_stack::{CRASHES, OwnStack};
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
    nas.sync().expect(2).shows(&["set aside"]);
    nas.renew("why shop").shows(&["cannot migrate"]);
    assert_eq!(nas.shop(), "1, 1, 1");

    let status = nas.renew("status").shows(&["set aside"]);

    nas.types(quoted(&status, "renew discard")).expect(0);
    assert!(!nas.renew("status").stdout.contains("renew discard"));
    wait_for("the health check", 300, || {
        (nas.own("{{.State.Health.Status}}") == "healthy").then_some(())
    });
}

#[test]
fn a_commit_replaces_renews_own_container_and_a_bad_one_is_undone() {
    let Some(own) = OwnStack::open("0s") else { return };
    own.renew("doctor").shows(&["a helper container updates"]);
    let shop = own.shop_life();

    own.commit("2", "");
    own.hand_over();
    own.renew("wait").expect(0);
    own.await_rest();
    assert_eq!(own.version(), "2");
    assert!(matches!(&own.notices()[..], [one] if one.contains("renew reconfigured")));
    own.types("cat .renew/helper.log").shows(&["recreate renew"]);
    own.renew("doctor").shows(&["a helper container updates"]);

    own.commit("3", CRASHES);
    own.hand_over();
    let notice = own.is_undone_to("2");
    assert!(notice.contains("restarts over and over"), "{notice}");
    own.renew("why renew").shows(&["cannot begin"]);
    assert_eq!(own.shop_life(), shop);
}
