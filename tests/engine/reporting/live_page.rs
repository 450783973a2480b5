//! The page in a real browser, through a good and a bad deployment. `SCREENSHOTS=DIR` keeps the pictures: narrow
//! and wide, light and dark.

use std::net::SocketAddrV4;
use std::path::Path;

use serde_json::{Value, json};

use super::shop_and_blog::{crash, in_verification, pass, push, push_file, running, stack};
use super::status_page::browse;
use crate::sites::host::{Host, app, impatient, port_label, router, with};
use crate::support::http::ask;
use crate::support::{Program, Sandbox, needs, wait_for};

/// Says if the first service is on the first screen of a phone. Then it opens all rows, and counts the elements that stick out of the window or out of their row.
const MEASURE: &str = r#"<script>
const first = document.querySelector("summary").getBoundingClientRect().bottom <= 640 ? "in sight" : "below";
document.querySelectorAll("details").forEach(row => row.open = true);
const isTooWide = it => it.getBoundingClientRect().right > innerWidth || it.scrollWidth > it.clientWidth + 1;
document.title = `${[...document.querySelectorAll("main *")].filter(isTooWide).length} too wide at ${innerWidth}, ${first}`;
</script>"#;

/// Waits until the page has these `parts` in their order, and lays it out at both widths.
pub fn shows(sandbox: &Sandbox, address: SocketAddrV4, moment: &str, parts: &[&str]) {
    let html = wait_for(&format!("{parts:?}"), 300, || {
        let html = ask(address, "GET /", "", "").body;
        parts.iter().try_fold(&*html, |rest, part| Some(rest.split_once(part)?.1))?;
        Some(html)
    });
    // The pictures show the commands as they are with renew.json in its usual place.
    let config = format!(" --config {}/renew.json", sandbox.root().display());
    sandbox.write("page.html", &html.replace(&config, ""));
    let first = if html.contains("<h2>Needs a human") { "" } else { "in sight" };
    sandbox.write("measured.html", &(html + MEASURE));
    let url = |name: &str| format!("file://{}", sandbox.root().join(name).display());
    for width in [390, 1280] {
        let size = format!("--window-size={width},800");
        browse(sandbox, &url("measured.html"), &[&size, "--dump-dom"])
            .shows(&[&format!(">0 too wide at {width}, {first}")]);
        let Some(folder) = std::env::var_os("SCREENSHOTS") else { continue };
        // The numbers are those of Blink's `PreferredColorScheme`.
        for (name, scheme) in [("dark", 0), ("light", 1)] {
            let colours = format!("--blink-settings=preferredColorScheme={scheme}");
            let file = Path::new(&folder).join(format!("{moment}-{width}-{name}.png"));
            browse(
                sandbox,
                &url("page.html"),
                &[&size, &colours, &format!("--screenshot={}", file.display())],
            );
        }
    }
}

#[test]
fn the_page_follows_a_good_and_a_bad_deployment_and_holds_a_hundred_services() {
    let Some(sandbox) = running(json!({})) else { return };
    let (_daemon, address) = sandbox.start_listening();
    let shows = |moment, parts: &[&str]| shows(&sandbox, address, moment, parts);
    let deploy = |version| {
        let commit = push(&sandbox, "shop", version);
        sandbox.control("POST /services/shop/sync", "");
        in_verification(&sandbox);
        commit
    };
    let good = deploy(2);
    let top = [
        "<h1>1 of 2 services as declared, 1 being deployed",
        &good[..12],
        "Update the shop",
        " ago",
    ];
    shows(
        "deploying",
        &[&top[..], &[">deploying<", ">starting<", "starting shop", "verifying shop"]].concat(),
    );
    pass(&sandbox, "shop", 2);
    shows("good", &["<h1>2 of 2 services as declared, nothing needs you", ">success<"]);

    deploy(3);
    crash(&sandbox, "shop", 3);
    shows(
        "bad",
        &[
            ">failure<",
            "service-shop",
            ">failed<",
            ">healthy<",
            "tick good",
            "tick good",
            "tick bad",
        ],
    );

    let idle = "services: {web: {image: IMAGES/web:latest, network_mode: none, scale: 0}}";
    let files = (3..=100)
        .map(|n| (format!("app-{n:03}/compose.yaml"), format!("name: SANDBOX-{n}\n{idle}")));
    let files = Vec::from_iter(files);
    sandbox.commit(
        &Vec::from_iter(files.iter().map(|(path, text)| (&**path, &**text))),
        &"A".repeat(200),
    );
    sandbox.renew(["sync", "--wait"]).expect(2);
    shows("many", &["<h1>99 of 100 services", "service-shop", "service-app-003"]);
}

/// `make picture` takes the picture of docs/monitoring.md from here.
#[test]
fn a_deployment_shows_beside_a_failure() {
    if !needs::has("Traefik: make setup", Program::traefik().is_some()) {
        return;
    }
    let Some(sandbox) = Sandbox::open() else { return };
    let host = Host::within(&sandbox, &[]);
    sandbox.amend_config(|config| {
        config["services"] = json!([{ "discover": "*" }]);
        config["defaults"]["verify"]["timeout"] = json!("10m");
    });
    crate::fixtures::shell(&sandbox, "mkdir verdicts");
    let tagged = |name: &str, version, tag: &str| {
        sandbox.publish(&format!("{name}:{tag}"));
        let mut file = stack(name, version);
        file["services"][name]["image"] = format!("IMAGES/{name}:{tag}").into();
        file
    };
    for (name, tag) in [("gitea", "1.24.6"), ("jellyfin", "10.10.7"), ("shop", "2.3.0")] {
        pass(&sandbox, name, 1);
        push_file(&sandbox, name, &tagged(name, 1, tag));
    }
    sandbox.publish_program(Program::Web, &["traefik:3.7.1", "wiki:1.43.3", "wiki:1.44.0"]);
    host.write(
        "traefik",
        &with(&host.traefik(&[]), "/image", "IMAGES/traefik:3.7.1"),
        &Value::Null,
    );
    let mut wiki = with(&app("wiki", 200), "/image", "IMAGES/wiki:1.43.3");
    wiki["labels"][router("wiki", "rule")] = json!("Host(`wiki.example.org`)");
    host.write("wiki", &wiki, &Value::Null);
    host.push();
    sandbox.renew(["sync"]).expect(0);
    host.await_routes();

    wiki["image"] = json!("IMAGES/wiki:1.44.0");
    wiki["labels"][port_label("wiki")] = json!("81");
    host.write("wiki", &wiki, &impatient());
    let shop = tagged("shop", 2, "2.4.0");
    // A pull would put the address of the test's registry into the picture.
    sandbox.docker(["pull", &sandbox.fill("IMAGES/shop:2.4.0")]);
    sandbox.commit(&[("shop/compose.yaml", &shop.to_string())], "Update the shop and the wiki");
    sandbox.renew(["sync", "wiki"]).expect(2);
    let (_daemon, address) = sandbox.start_listening();
    sandbox.control("POST /services/shop/sync", "");
    in_verification(&sandbox);
    shows(
        &sandbox,
        address,
        "mixed",
        &[
            "wiki.example.org answered before the change",
            "service-gitea",
            ">matches<",
            "gitea 1.24.6",
            ">starting<",
            "verifying shop",
            "service-wiki",
            ">failed<",
            "and was rolled back",
        ],
    );
}
