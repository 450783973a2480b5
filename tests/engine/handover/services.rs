//! Handover of ports and container names between services of renew.json. It takes one pass in either order
//! of the services, and no container stops before its successor can be created.

use serde_json::json;

use super::ports::{host, port_owners, push, stack, who_has};
use crate::support::{Sandbox, free_address, wait_for};

#[test]
fn a_handover_runs_both_services_when_only_one_is_selected() {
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
fn a_port_is_kept_until_its_successor_can_be_created() {
    // The holder either stays without the port, or is removed from git.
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

/// The container is in no release yet, and its service is its owner all the same.
#[test]
fn a_port_is_handed_over_from_an_unfinished_first_start() {
    let Some(sandbox) = host(["two", "one"]) else { return };
    let port = free_address().to_string();
    push(&sandbox, "Begin", &vec![("a", &port, "", "")], &vec![("b", "", "", "")]);
    sandbox.renew(["sync", "--service", "two"]).expect(0);
    sandbox.amend_config(|config| config["defaults"]["verify"]["soak"] = json!("15s"));
    let sync = sandbox.start_renew(["sync", "--service", "one"]);
    wait_for("a to run", 300, || (who_has(&sandbox, &port) == "a").then_some(()));
    sync.kill_alone();
    sandbox.amend_config(|config| config["defaults"]["verify"]["soak"] = json!("0s"));
    push(&sandbox, "It moves", &vec![("a", "", "", "")], &vec![("b", &port, "", "")]);
    let run = sandbox.renew(["sync", "--service", "two"]).expect(0);
    assert_eq!(who_has(&sandbox, &port), "b", "{run}");
    sandbox.settled();
}

/// In a swap neither service can go first, so both stay as they are and report it.
#[test]
fn two_services_that_swap_ports_are_both_blocked() {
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
    assert_eq!(port_owners(&sandbox, [&p, &q]), "b a");
}

/// Both services are due every second, independently, and see a push at the same time. `TRIALS` repeats it.
#[test]
fn a_handover_works_under_the_daemon() {
    let Some(sandbox) = host(["one", "two"]) else { return };
    let [p, q] = [(), ()].map(|()| free_address().to_string());
    let text = std::fs::read_to_string(sandbox.root().join("renew.json")).expect("it is there");
    let mut config: serde_json::Value = serde_json::from_str(&text).expect("JSON");
    config["defaults"]["schedule"] = json!("@every 1s");
    config["run_on_start"] = json!(true);
    sandbox.write("renew.json", &config.to_string());
    let daemon = sandbox.start_renew(["run"]);
    let trials = std::env::var("TRIALS").map_or(1, |it| it.parse().expect("a number"));
    for (what, one, two, expected) in [
        ("they begin", &*p, &*q, "a b"),
        ("it moves", "", &*p, "b -"),
        ("and back", &*p, &*q, "a b"),
        ("the other one", &*q, "", "- a"),
    ]
    .repeat(trials)
    {
        push(&sandbox, what, &vec![("a", one, "", "")], &vec![("b", two, "", "")]);
        wait_for(&format!("{what}: {expected}"), 300, || {
            (port_owners(&sandbox, [&p, &q]) == expected).then_some(())
        });
    }
    daemon.terminate();
    let said = daemon.finish().expect(0).stderr;
    // The only expected problem is that the compose files are missing before the first push.
    let warnings =
        said.lines().filter(|line| line.contains("WARN") && !line.contains("runs skipped"));
    assert_eq!(warnings.filter(|line| !line.contains("has no file")).count(), 0, "{said}");
    sandbox.renew(["sync"]).expect(0);
    sandbox.settled();
}

/// For each of three services, the ports that its compose service publishes, and its image.
type Host<'a> = [(&'a [&'a str], &'a str); 3];

/// Handovers that depend on each other all happen, or none does. `gone` is an image that does not exist.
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
    let steps: [(&str, Host<'_>, i32, &str); 9] = [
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
    for (what, host, code, expected) in steps {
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

/// The target of a service that does not resolve is unknown, but its files name the port.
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
