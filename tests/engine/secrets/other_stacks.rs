//! The passwords, tokens and keys of one stack are hidden in the output of another.

use std::fs;

use serde_json::json;

use crate::crossings::host::compose_service;
use crate::support::http::ask;
use crate::support::{Sandbox, free_address, wait_for};
use crate::web::pages::{Pages, between, shop};

/// What the shop prints: the secrets of the blog, and some that only its own scripts know.
const PRINTED: &str = "said /pay/sk_live_c4nary1 /pay/sk_live_c4nary2 p@ss c4nary&amp;&lt;x&gt; \
    c4nary-of-file blog_prod 5432; mysql -pc4nary3; redis-cli -a c4nary4 end";
const SHOWN: &str =
    "said /pay/*** /pay/*** *** *** blog_prod 5432; mysql -p***; redis-cli -a *** end";

fn push_blog(sandbox: &Sandbox, key: &str) {
    let mut blog = compose_service("sleep 9999");
    blog["environment"] = json!({
        "STRIPE": "${STRIPE}", "PASSWORD": "p@ss c4nary&<x>", "DB_NAME": "blog_prod", "PORT": "5432",
    });
    blog["secrets"] = json!(["mail"]);
    let secrets = json!({ "mail": { "file": "../../mail" } });
    let stack = json!({ "name": "SANDBOX-blog", "services": { "blog": blog }, "secrets": secrets });
    sandbox.write("mail", "c4nary-of-file\n");
    let files =
        [("blog/compose.yaml", &*stack.to_string()), ("blog/.env", &format!("STRIPE={key}"))];
    sandbox.commit(&files, "Give the blog a key");
}

#[test]
fn no_view_of_a_stack_shows_a_secret_of_another_or_of_a_kept_release() {
    let address = free_address();
    let Some(pages) = Pages::open(|sandbox| {
        let script = format!("cat >>{}/notices", sandbox.root().display());
        sandbox.amend_config(|config| {
            config["notify"] = json!([{ "command": ["sh", "-c", script] }]);
            config["listen"] = json!({ "address": address, "page": true });
        });
        push_blog(sandbox, "sk_live_c4nary1");
        sandbox.renew(["sync"]).expect(0);
        push_blog(sandbox, "sk_live_c4nary2");
    }) else {
        return;
    };
    let (sandbox, ben) = (&pages.sandbox, pages.visitor("ben"));
    pages.say(PRINTED);
    let html = wait_for("the line", 60, || {
        Some(ben.reads("/services/shop/output")).filter(|it| it.contains("said"))
    });
    assert_eq!(format!("said{}end", between(&html, "said", "end")), SHOWN);

    sandbox.write("out/line", &format!("{PRINTED}\n"));
    let (mut stack, failing) = (shop("1"), json!(["sh", "-c", "cat /out/line; exit 1"]));
    stack["services"]["dump"]["command"] = failing.clone();
    pages.push(&stack);
    pages.sync();
    let job = sandbox.renew(["job", "shop", "dump"]).expect(1).to_string();
    stack["services"]["web"]["command"] = failing;
    pages.push(&stack);
    assert_eq!(pages.sync(), "rolled_back");
    let notices = wait_for("both notices", 120, || {
        let text = fs::read_to_string(sandbox.root().join("notices")).ok()?;
        (text.contains("job_failed") && text.contains("rolled_back")).then_some(text)
    });
    let why = sandbox.renew(["why", "shop", "--json"]).stdout;
    for text in [job, notices, why, ask(address, "GET /", "", "").body, ben.reads("/services/shop")]
    {
        assert!(text.contains(SHOWN) && !text.contains("c4nary"), "{text}");
    }
}
