//! Random histories of pushes, presses and kills. A form from an earlier page may be sent at any time.
//! `SEEDS` and `SEED` choose them, as for `make histories OF=web`.

use serde_json::{Value, json};

use super::pages::{Pages, shop};
use crate::crossings::search::seeds;
use crate::support::wait_for;
use renew_test_kit::random::Random;

const STEPS: usize = 14;

#[test]
fn a_stale_page_does_nothing_and_every_order_ends() {
    for seed in seeds(&[1, 2]) {
        println!("seed {seed}");
        let Some(pages) = Pages::open(|_| {}) else { return };
        live_through(pages, &mut Random::new(seed));
    }
}

/// What a person would call the state of the shop.
fn state(pages: &Pages) -> Value {
    let status = pages.sandbox.renew(["status", "--json", "shop"]).json();
    let shop = &status["services"][0];
    json!([shop["release"], shop["held"], shop["paused"], shop["approval"]["id"]])
}

fn live_through(mut pages: Pages, random: &mut Random) {
    let ann = pages.visitor("ann --act");
    let mut kept: Vec<(Value, String)> = Vec::new();
    for step in 0..STEPS {
        let (now, buttons) = (state(&pages), ann.buttons());
        let (label, form) = random.pick(&buttons).clone();
        let stale = Vec::from_iter(kept.iter().filter(|(then, _)| *then != now));
        if !stale.is_empty() {
            let (order, ids) = (pages.last_order(), pages.sandbox.ids());
            assert_eq!(ann.post("/services/shop", &random.pick(&stale).1).status, 409);
            assert_eq!((pages.last_order(), &pages.sandbox.ids()["web"]), (order, &ids["web"]));
        }
        kept.extend(buttons.into_iter().map(|(_, form)| (now.clone(), form)));
        match random.below(5) {
            0 | 1 => {
                let mut stack = shop(random.pick(&["1", "1", "1.1", "2"]));
                stack["services"]["web"]["environment"]["STEP"] = json!(step.to_string());
                println!("push {}", stack["services"]["web"]["image"]);
                pages.push(&stack);
                pages.sync();
            }
            2 => {
                println!("{label}, and a kill");
                assert_eq!(ann.post("/services/shop", &form).status, 303);
                std::thread::sleep(std::time::Duration::from_millis(random.below(1500)));
                pages.restart();
                pages.sync();
            }
            _ => {
                let result = pages.press(&ann, &form);
                println!("{label}: {result}");
                let is_refused = ann.reads("/services/shop").contains("<p>Nothing was done");
                assert!(
                    result != "skipped" || !is_refused || label.starts_with("Run"),
                    "a fresh page works"
                );
            }
        }
        wait_for("the end of the order", 240, || {
            (!ann.reads("/services/shop").contains("id=\"order\" class=\"busy")).then_some(())
        });
        pages.sandbox.come_up(&["web"]);
    }
}
