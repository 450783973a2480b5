//! Changes under load, behind the nginx of the recipes.

use serde_json::json;

use super::traffic::{Proxy, Site};

#[test]
fn ten_changes_lose_no_request_where_one_in_the_default_order_does() {
    let Some(site) = Site::open(Proxy::Nginx, 1) else { return };
    site.configure(json!({ "update_order": "start_first", "drain": "2s" }), "0s");
    site.assert_none_lost(&site.good_changes(10));
    site.sandbox.settled();

    site.configure(json!({}), "0s");
    let stop_first = site.good_changes(1);
    assert!(!stop_first.lost.is_empty(), "the load must notice an outage: {stop_first}");
}
