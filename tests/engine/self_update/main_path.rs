//! Self-update on a host that only runs `renew sync`.

use super::site::{PACKAGE, Site, v};

#[test]
fn syncs_keep_a_good_version_and_an_operator_can_return_to_an_earlier_one() {
    let Some(site) = Site::open() else { return };
    let ids = site.ids();
    site.renew(["self-update", "--back"]).fails_with("runs from its package");
    site.release(2, "");
    site.renew(["sync"]).expect(0);
    assert!(!site.state().join("self").exists(), "it is off by default");
    site.set("enabled", true);
    site.renew(["sync"]).expect(0);
    site.renew(["status"]).shows(&["(slot a) goes on trial at the next start"]);
    site.renew(["sync", "--dry-run"]).expect(0);
    assert_eq!(site.starts(), "", "only a real start is part of a trial");
    site.pass_trial();
    site.install(4, "");
    site.pass_trial();
    site.renew(["status"]).expect(0).shows(&[&format!("slot b (version {})", v(4))]);
    site.renew(["--help"]).expect(0).shows(&[&v(4)]);
    site.renew(["--version"]).expect(0).shows(&[PACKAGE]);

    site.release(3, "");
    site.renew(["self-update"]).expect(0).shows(&["is up to date"]);
    site.renew(["self-update", "--back"]).expect(0).shows(&[&v(2)]);
    site.renew(["sync"]).expect(0);
    site.assert_marked_bad(4, "an operator went back");
    site.renew(["self-update", "--to", &v(3)]).expect(0);
    site.pass_trial();
    site.renew(["self-update", "--to", &v(2)]).expect(0);
    site.pass_trial();
    site.assert_marked_bad(3, "chose a lower version");
    site.renew(["self-update", "--to", "0.0.1"]).fails_with("wins over a lower version");
    site.renew(["self-update", "--to", PACKAGE]).expect(0);
    site.renew(["sync"]).expect(0);
    assert_eq!(site.starts(), "2 2 4 4 2 3 3 2 2");
    assert_eq!(site.ids(), ids);
}
