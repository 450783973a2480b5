//! Two runs at once, of stacks that share a moving tag.

use serde_json::json;

use crate::reporting::shop_and_blog::{crash, in_verification, push, running};
use crate::support::wait_for;

#[test]
fn a_tag_that_a_rollback_gives_back_still_reaches_a_change_that_was_planned_with_it() {
    let Some(sandbox) = running(json!({})) else { return };
    let script = format!(
        "#!/bin/sh\ncd {}\ntouch asked-$RENEW_SERVICE\n\
         until [ $RENEW_SERVICE = shop ] || [ -e go ]; do sleep 0.1; done\n",
        sandbox.root().display()
    );
    sandbox.commit(&[("pre.sh", &script)], "A script");
    sandbox.amend_config(|config| config["services"][0]["pre_script"] = json!("pre.sh"));
    let old = sandbox.version("blog");
    sandbox.publish("web:latest");
    push(&sandbox, "shop", 2);

    let shop = sandbox.start_renew(["sync", "shop"]);
    in_verification(&sandbox);
    let blog = sandbox.start_renew(["sync", "blog"]);
    wait_for("the script", 300, || sandbox.root().join("asked-blog").exists().then_some(()));
    crash(&sandbox, "shop", 2);
    shop.finish().expect(2);
    sandbox.write("go", "");

    blog.finish().expect(0);
    sandbox.compose(["-f", "blog/compose.yaml", "up", "-d"]);
    assert_ne!(sandbox.version("blog"), old, "compose by hand must not take it back");
    assert_eq!(sandbox.version("shop"), old);
}
