//! What changes hands between two services of the configuration does so in one pass, whichever is listed
//! first, and nothing goes before its successor can be made.

use serde_json::json;

use crate::rollback::failure_isolation::{stack, who_has};
use crate::support::{Sandbox, free_address, wait_for};

type Services<'a> = Vec<(&'a str, &'a str, &'a str, &'a str)>;

/// A host with two services, each with a stack of its own, listed in this order.
fn host(order: [&str; 2]) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    let service = |name: &str| {
        json!({ "name": name, "compose_files": [format!("{name}/compose.yaml")],
                "compose_project_name": format!("SANDBOX-{name}"), "remove_orphans": true })
    };
    sandbox.config(json!(order.map(service)));
    Some(sandbox)
}

fn push(sandbox: &Sandbox, what: &str, one: &Services<'_>, two: &Services<'_>) {
    let [one, two] = [one, two].map(|services| match services.is_empty() {
        true => "services: {}\n".to_owned(),
        false => stack(services),
    });
    sandbox.commit(&[("one/compose.yaml", &one), ("two/compose.yaml", &two)], what);
}

/// Who publishes these ports; `-` is nobody.
fn who_have(sandbox: &Sandbox, ports: [&str; 2]) -> String {
    let has = |port| match who_has(sandbox, port) {
        nobody if nobody.is_empty() => "-".to_owned(),
        who => who,
    };
    ports.map(has).join(" ")
}

#[test]
fn what_one_service_gives_up_another_has_in_the_same_pass() {
    for order in [["one", "two"], ["two", "one"]] {
        let Some(sandbox) = host(order) else { return };
        let [p, q] = [(), ()].map(|()| free_address().to_string());
        let (p, q) = (p.as_str(), q.as_str());
        let idle = ("b", "", "", "");
        let plays: [(&str, Services<'_>, Services<'_>, &str); 6] = [
            ("begin", vec![("a", p, "x", "")], vec![("b", q, "", "")], "a b"),
            ("it moves", vec![("a", "", "x", "")], vec![("b", p, "", "")], "b -"),
            ("and back", vec![("a", p, "x", "")], vec![("b", "", "", "")], "a -"),
            ("its name moves", vec![("a", p, "y", "")], vec![("b", "", "x", "")], "a -"),
            ("it has gone from git", vec![("c", "", "", "")], vec![idle, ("d", p, "y", "")], "d -"),
            ("both have one", vec![("c", q, "", "")], vec![idle, ("d", p, "", "")], "d c"),
        ];
        // The other way round a few are enough.
        let short = ["begin", "it moves", "it has gone from git"];
        let plays = plays.iter().filter(|play| order[0] == "one" || short.contains(&play.0));
        for (what, one, two, expected) in plays {
            push(&sandbox, what, one, two);
            if *what == "begin" {
                // Of two that need one image the plan cannot know who fetches it.
                sandbox.renew(["sync"]).expect(0);
            }
            let run = sandbox.plan_then_sync(0);
            let found = who_have(&sandbox, [p, q]);
            assert_eq!(found, *expected, "{order:?}, {what}\n{}", run.output);
            sandbox.settled();
        }
    }
}

#[test]
fn the_other_one_has_its_turn_though_only_one_is_asked_for() {
    for asked in ["one", "two"] {
        let Some(sandbox) = host(["one", "two"]) else { return };
        let port = free_address().to_string();
        push(&sandbox, "Begin", &vec![("a", &port, "", "")], &vec![("b", "", "", "")]);
        sandbox.renew(["sync"]).expect(0);
        push(&sandbox, "It moves", &vec![("a", "", "", "")], &vec![("b", &port, "", "")]);
        let run = sandbox.renew(["sync", "--service", asked]).expect(0);
        assert_eq!(who_has(&sandbox, &port), "b", "{run}");
        sandbox.settled();
    }
}

#[test]
fn nothing_goes_before_its_successor_can_be_made() {
    // It stays without it, or has gone from git.
    for (order, name) in [(["one", "two"], "a"), (["two", "one"], "c")] {
        let stays = vec![(name, "", "", "")];
        let Some(sandbox) = host(order) else { return };
        let port = free_address().to_string();
        push(&sandbox, "Begin", &vec![("a", &port, "", "")], &vec![("b", "", "", "")]);
        sandbox.renew(["sync"]).expect(0);
        let before = sandbox.ids();
        let next = vec![("b", "", "", ""), ("new", &*port, "", "")];
        let next = stack(&next);
        let next =
            next.replace("  new:\n    image: IMAGES/web:1", "  new:\n    image: IMAGES/new:1");
        let files = [("one/compose.yaml", &*stack(&stays)), ("two/compose.yaml", &next)];
        sandbox.commit(&files, "A successor without an image");
        let run = sandbox.renew(["sync", "--json"]).expect(2);
        assert_eq!(who_has(&sandbox, &port), "a", "{order:?}\n{run}");
        assert_eq!(sandbox.ids()["a"], before["a"], "{run}");
        let services = run.json()["services"].clone();
        let of_one = order.iter().position(|name| *name == "one").expect("it is there");
        let why = services[of_one]["error"]["message"].to_string();
        assert!(why.contains("a keeps port") && why.contains("new of two"), "{run}");

        sandbox.publish("new:1");
        let run = sandbox.renew(["sync"]).expect(0);
        assert_eq!(who_has(&sandbox, &port), "new", "{order:?}\n{run}");
        sandbox.settled();
    }
}

/// Of two that swap neither can come first: both stay as they are, and are told.
#[test]
fn two_services_that_swap_keep_what_they_have() {
    let Some(sandbox) = host(["one", "two"]) else { return };
    let [p, q] = [(), ()].map(|()| free_address().to_string());
    push(&sandbox, "Begin", &vec![("a", &p, "", "")], &vec![("b", &q, "", "")]);
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    push(&sandbox, "They swap", &vec![("a", &q, "", "")], &vec![("b", &p, "", "")]);
    let run = sandbox.renew(["sync"]).expect(2);
    assert!(run.stderr.contains("both wait for each other"), "{run}");
    sandbox.only_changed(&before, &[]);
    push(&sandbox, "One after the other", &vec![("a", "", "", "")], &vec![("b", &p, "", "")]);
    sandbox.renew(["sync"]).expect(0);
    push(&sandbox, "And the other", &vec![("a", &q, "", "")], &vec![("b", &p, "", "")]);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(who_have(&sandbox, [&p, &q]), "b a");
}

/// Both are due every second, each by itself, and see a push at the same time.
#[test]
fn under_the_daemon_it_changes_hands_as_well() {
    let Some(sandbox) = host(["one", "two"]) else { return };
    let [p, q] = [(), ()].map(|()| free_address().to_string());
    let text = std::fs::read_to_string(sandbox.root().join("renew.json")).expect("it is there");
    let mut config: serde_json::Value = serde_json::from_str(&text).expect("JSON");
    config["defaults"]["schedule"] = json!("@every 1s");
    config["run_on_start"] = json!(true);
    sandbox.write("renew.json", &config.to_string());
    let daemon = sandbox.start_renew(["run"]);
    for (what, one, two, expected) in [
        ("they begin", &*p, &*q, "a b"),
        ("it moves", "", &*p, "b -"),
        ("and back", &*p, &*q, "a b"),
        ("the other one", &*q, "", "- a"),
    ] {
        push(&sandbox, what, &vec![("a", one, "", "")], &vec![("b", two, "", "")]);
        wait_for(&format!("{what}: {expected}"), 300, || {
            (who_have(&sandbox, [&p, &q]) == expected).then_some(())
        });
    }
    daemon.terminate();
    let said = daemon.finish().expect(0).stderr;
    // Nobody is in trouble meanwhile, but for the two whose first push had not come.
    let trouble = said.lines().filter(|line| line.contains("WARN") && !line.contains("goes on"));
    assert_eq!(trouble.filter(|line| !line.contains("has no file")).count(), 0, "{said}");
    sandbox.renew(["sync"]).expect(0);
    sandbox.settled();
}

/// Three services, each with one compose service or none: a list of ports that it publishes, and an image.
type Host<'a> = [(&'a [&'a str], &'a str); 3];

/// What hangs together goes together, or stays. Numbers are ports; `gone` is an image that nobody has.
#[test]
fn a_chain_of_services_moves_as_a_whole_or_not_at_all() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let names = ["one", "two", "three"];
    let service = |name: &str| {
        json!({ "name": name, "compose_files": [format!("{name}/compose.yaml")],
                "compose_project_name": format!("SANDBOX-{name}") })
    };
    sandbox.config(json!(names.map(service)));
    let ports = [(); 3].map(|()| free_address().to_string());
    let [p, q, r] = ports.each_ref().map(String::as_str);
    let (web, gone) = ("web:1", "gone:1");
    let plays: [(&str, Host<'_>, i32, &str); 9] = [
        ("begin", [(&[p, q], web), (&[], web), (&[r], web)], 0, "one one three"),
        ("two takers, one cannot", [(&[], web), (&[p], web), (&[r, q], gone)], 2, "one one three"),
        ("one port of two is kept", [(&[q], web), (&[p, q], web), (&[r], web)], 2, "one one three"),
        ("two takers", [(&[], web), (&[p], web), (&[r, q], web)], 0, "two three three"),
        ("two givers", [(&[p, q], web), (&[], web), (&[r], web)], 0, "one one three"),
        (
            "a chain that ends in nothing",
            [(&[p], web), (&[r], gone), (&[q], web)],
            2,
            "one one three",
        ),
        ("a chain", [(&[p], web), (&[r], web), (&[q], web)], 0, "one three two"),
        ("a ring", [(&[r], web), (&[q], web), (&[p], web)], 2, "one three two"),
        ("the same with a way out", [(&[], web), (&[q], web), (&[p], web)], 0, "three two -"),
    ];
    for (what, host, code, expected) in plays {
        let texts = names.map(|name| {
            let (ports, image) = host[names.iter().position(|one| *one == name).expect("it")];
            let ports = ports.join(":80\", \"");
            stack(&[(name, &ports, "", "")]).replace("web:1", image)
        });
        let files: Vec<(String, &String)> = names
            .iter()
            .zip(&texts)
            .map(|(name, text)| (format!("{name}/compose.yaml"), text))
            .collect();
        let files: Vec<(&str, &str)> =
            files.iter().map(|(path, text)| (path.as_str(), text.as_str())).collect();
        sandbox.commit(&files, what);
        let run = sandbox.renew(["sync"]).expect(code);
        let found = [p, q, r].map(|port| who_has(&sandbox, port));
        let found = found.map(|who| if who.is_empty() { "-".to_owned() } else { who }).join(" ");
        assert_eq!(found, expected, "{what}\n{run}");
    }
    sandbox.settled();
}

/// Nobody knows what a service wants that does not resolve, but its files name the port.
#[test]
fn a_port_stays_while_its_successor_does_not_resolve() {
    let Some(sandbox) = host(["one", "two"]) else { return };
    let port = free_address().to_string();
    push(&sandbox, "Begin", &vec![("a", &port, "", "")], &vec![("b", "", "", "")]);
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    let next = vec![("b", &*port, "", "env_file: secret.env")];
    push(&sandbox, "A successor without its env file", &vec![("a", "", "", "")], &next);
    let run = sandbox.renew(["sync"]).expect(2);
    assert!(run.stderr.contains("two names it too, and does not resolve"), "{run}");
    sandbox.only_changed(&before, &[]);
    std::fs::write(sandbox.host.join("two/secret.env"), "A=1\n").expect("a file");
    let run = sandbox.renew(["sync"]).expect(0);
    assert_eq!(who_has(&sandbox, &port), "b", "{run}");
    sandbox.settled();
}
