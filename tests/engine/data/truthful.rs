//! What commands say about copies: what they lack, which can come back, and which stay behind.

use serde_json::json;

use super::shop::{Shop, advice, with};
use super::store::{copies, sync};
use crate::support::{needs, text};

/// Runs the command as on a file system that cannot exchange two folders.
pub const WITHOUT_EXCHANGE: &str =
    r#"exec strace -o /dev/null -e trace=renameat2 -e inject=renameat2:error=EINVAL "$@""#;

#[test]
fn a_mount_that_is_not_copied_is_named_and_a_copy_of_a_left_folder_is_not_offered() {
    let Some(shop) = Shop::open(json!({})) else { return };
    let stack = |tag, folder: &str| {
        let mounts = [&format!("{folder}:/data"), "./library:/library", "./object.sh:/script"];
        json!({ "web": with(shop.web_with_data(tag), json!({ "volumes": mounts })) })
    };
    shop.deploy(&stack("1", "./data"), "changed");
    shop.renew("doctor").shows(&[r#"copies ["./data"]"#, "not listed", "/library"]);
    shop.push(&stack("2-bad", "./data"));
    let plan = shop.renew("plan").shows(&["not in the snapshot", "/library"]);
    assert!(!plan.stdout.contains("object.sh"), "a file in git is no data: {plan}");
    sync(&shop.sandbox, 2, "rolled_back").shows(&["not in the copy", "/library"]);
    let restore = advice(&shop.renew("status"), "restore").expect("an offer");

    shop.configure(json!({ "snapshot": ["./new"] }));
    shop.push(&stack("3", "./new"));
    shop.renew("accept app").expect(0);
    sync(&shop.sandbox, 0, "changed");
    let before = shop.sandbox.ids();
    let refused = shop.renew(&restore).expect(1);
    assert!(refused.stderr.contains("no longer mounts"), "{refused}");
    shop.sandbox.only_changed(&before, &[]);
    assert_eq!(advice(&shop.renew("status").shows(&["set aside"]), "restore"), None);

    let set_aside = &copies(&shop.sandbox, "set_aside")[0];
    shop.renew("leave").expect(0).shows(&[text(set_aside, "/path"), "nowhere else"]);
}

#[test]
fn doctor_tries_the_exchange_of_two_folders() {
    let Some(shop) = Shop::open(json!({})).filter(|_| needs::programs(&["strace"])) else { return };
    shop.deploy(&json!({ "web": shop.web_with_data("1") }), "changed");
    let advice = ["cannot exchange two folders", "take it out of snapshot"];
    shop.sandbox.renew_by_shell(WITHOUT_EXCHANGE, ["doctor", "--json"]).shows(&advice);
    shop.push(&json!({ "web": shop.web_with_data("2") }));
    shop.sandbox.renew_by_shell(WITHOUT_EXCHANGE, ["sync", "--json"]).expect(2).shows(&advice);
}
