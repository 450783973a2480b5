//! The commands that are offered to restore data, and the end of those offers.

use serde_json::json;

use super::shop::{Shop, advice};
use crate::support::Output;
use crate::support::http::ask;

fn deploy(shop: &Shop, tag: &str, result: &str) -> Output {
    shop.deploy(&json!({ "web": shop.web_with_data(tag) }), result)
}

fn page(shop: &Shop) -> String {
    let (_daemon, address) = shop.sandbox.start_listening();
    ask(address, "GET /", "", "").body
}

/// The only restore that an output offers. It and each rollback with data have to say what they replace.
#[track_caller]
fn offer(output: &Output) -> Option<String> {
    let pieces = Vec::from_iter(output.stdout.split('`'));
    for pair in pieces.windows(2) {
        if pair[0].starts_with("renew restore") || pair[0].contains("--with-data") {
            assert!(pair[1].contains("replaces the present data"), "{output}");
        }
    }
    assert!(output.stdout.matches("renew restore").count() <= 1, "{output}");
    advice(output, "restore")
}

#[test]
fn the_offer_is_for_the_latest_orders_and_ends_with_the_next_release() {
    let Some(shop) = Shop::open(json!({})) else { return };
    deploy(&shop, "1", "changed");
    deploy(&shop, "2", "changed");
    deploy(&shop, "1", "rolled_back");
    let latest = shop.order_through("web:2");
    let back = shop.renew("rollback app --with-data").expect(0);
    assert_eq!(advice(&shop.renew("status"), "restore"), advice(&back, "restore"));
    let restore = offer(&back).expect("an offer");
    for line in ["status", "status app", "why app"] {
        assert_eq!(offer(&shop.renew(line)).as_ref(), Some(&restore), "{line}");
    }
    let html = page(&shop);
    let id = restore.split(' ').nth(3).expect("an id");
    assert!(html.contains(id) && html.contains("replaces the present data"), "{html}");
    assert_eq!(html.matches("renew restore").count(), 1, "{html}");
    assert!(shop.missing().contains(&latest));
    let undo = offer(&shop.renew(&restore).expect(0));
    assert!(!shop.missing().contains(&latest));
    assert_eq!(offer(&shop.renew("status")), undo);
    shop.renew(&undo.expect("an offer")).expect(0);
    shop.order_through("web:1");

    shop.push(&json!({ "web": shop.web_with_data("3") }));
    shop.renew("follow app").expect(0);
    for text in [shop.renew("status").stdout, shop.renew("status app").stdout, page(&shop)] {
        assert!(text.contains("1 snapshot (") && text.contains("2 copies set aside ("), "{text}");
        for absent in ["renew restore", "--copy", "--with-data", ".renew-data"] {
            assert!(!text.contains(absent), "{text}");
        }
    }
    assert_eq!(offer(&shop.renew("why app").shows(&["as copy", ".renew-data"])), None);
    assert_eq!(offer(&shop.renew("history app")), None);
    assert_eq!(shop.status()["data"].as_array().map(Vec::len), Some(3));
}

#[test]
fn a_copy_on_which_the_release_has_failed_is_not_offered_again() {
    let Some(shop) = Shop::open(json!({})) else { return };
    deploy(&shop, "1", "changed");
    let failed = deploy(&shop, "2-bad", "rolled_back");
    let row = shop.order_through("web:1");
    let undone = shop.follow_advice(&failed, "restore").expect(2);
    assert!(!shop.missing().contains(&row));
    for output in [undone, shop.renew("status"), shop.renew("why app")] {
        assert_eq!(offer(&output), None, "{output}");
    }
}

#[test]
fn the_copy_of_one_failure_is_not_offered_during_the_next() {
    let Some(shop) = Shop::open(json!({})) else { return };
    deploy(&shop, "1", "changed");
    deploy(&shop, "2-bad", "rolled_back");
    assert!(offer(&shop.renew("status")).is_some());
    shop.configure(json!({ "on_failure": "keep" }));
    deploy(&shop, "3-bad", "failed");
    assert_eq!(offer(&shop.renew("status")), None);
}
