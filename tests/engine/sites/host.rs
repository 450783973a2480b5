//! A host with a real reverse proxy on the ports 80 and 443 of a loopback address of its own, and
//! apps in stacks of their own. A stack, its service and its compose service have one name.

use std::net::Ipv4Addr;
use std::ops::Deref;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};

use crate::support::{
    LABEL, Output, Program, Running, Sandbox, free_address, needs, run, text, wait_for,
};

const EDGE: &str = "SANDBOX-edge";
/// renew's default. A new container often gets the address of the old one, and on a busy machine a
/// proxy keeps the old route for seconds. Without a soak a wrong version would pass meanwhile.
const SOAK: &str = "10s";

pub struct Host<S = Box<Sandbox>> {
    pub sandbox: S,
    pub address: Ipv4Addr,
    pub routes: Routes,
}

/// Where the proxy of a host gets its routes.
#[derive(PartialEq)]
pub enum Routes {
    /// From a file or from the test, so they change only when the test says so.
    Given,
    /// From the labels of containers, which Traefik follows with a delay.
    ByLabels,
}

/// An app that answers every path with `status`.
pub fn plain_app(status: u16) -> Value {
    json!({
        "image": "IMAGES/web:1", "entrypoint": ["web"], "restart": "unless-stopped",
        "stop_grace_period": "1s", "networks": ["edge"], "dns": ["127.0.0.1"],
        "environment": { "RELEASE": "1", "STATUS": status.to_string(), "START": "0" },
    })
}

/// The same with labels that have Traefik route `NAME.test` to it.
pub fn app(name: &str, status: u16) -> Value {
    let mut app = plain_app(status);
    app["labels"] = json!({
        "traefik.enable": "true",
        router(name, "rule"): format!("Host(`{name}.test`)"),
        port_label(name): "8080",
    });
    app
}

/// The label for an option of an app's router. Its name is unique, since tests share an engine.
pub fn router(name: &str, option: &str) -> String {
    format!("traefik.http.routers.SANDBOX-{name}.{option}")
}

pub fn port_label(name: &str) -> String {
    format!("traefik.http.services.{name}.loadbalancer.server.port")
}

/// A copy of a compose service with another value at a JSON pointer.
pub fn with(service: &Value, pointer: &str, value: impl Into<Value>) -> Value {
    let mut copy = service.clone();
    *pointer.split('/').skip(1).fold(&mut copy, |at, key| &mut at[key]) = value.into();
    copy
}

/// An app whose label sends Traefik to a closed port.
pub fn wrong_port(name: &str) -> Value {
    with(&app(name, 200), &format!("/labels/{}", port_label(name)), "81")
}

pub fn with_script(name: &str, script: &str) -> Value {
    with(&app(name, 200), "/entrypoint", json!(["sh", "-c", script]))
}

/// An app that answers 500 while its container has the file `/tmp/broken`.
pub fn breakable(name: &str) -> Value {
    let server = "server { listen 8080; if (-f /tmp/broken) { return 500; } return 200; }";
    with_script(name, &nginx_with(server))
}

/// A command that runs nginx with these `servers`.
pub fn nginx_with(servers: &str) -> String {
    let servers = servers.replace('$', "$$");
    format!("echo '{servers}' >/etc/nginx/conf.d/a.conf; exec nginx -e stderr")
}

/// An app that uses these middlewares.
pub fn behind(app: &Value, name: &str, middlewares: &str) -> Value {
    with(app, &format!("/labels/{}", router(name, "middlewares")), middlewares)
}

/// The login `auth`, which defines the middleware `sso`. Its own page always answers. Traefik's
/// question is answered by the nginx directives `verify`, or with 404 if its image is bad.
pub fn login(verify: &str) -> Value {
    let server = |verify| {
        nginx_with(&format!(
            "server {{ listen 8080; location / {{ return 200; }} location /verify {{ {verify} }} }}"
        ))
    };
    let script = format!("if is-bad; then {}; fi; {}", server("return 404;"), server(verify));
    let address = "/labels/traefik.http.middlewares.sso.forwardauth.address";
    with(&with_script("auth", &script), address, "http://auth:8080/verify")
}

/// The `x-renew` of a version that is not waited for long. Its rollback has the usual time.
pub fn impatient() -> Value {
    json!({ "verify": { "timeout": "4s" } })
}

impl Host {
    /// A host with these services, on which nothing runs yet.
    pub fn open(names: &[&str]) -> Option<Host> {
        needs::programs(&["nginx", "curl"]).then_some(())?;
        Some(Host::within(Box::new(Sandbox::open()?), names))
    }

    pub fn services(names: &[&str]) -> Value {
        let service =
            |name| json!({ "name": name, "compose_files": [format!("{name}/compose.yaml")] });
        names.iter().map(service).collect()
    }

    fn defaults() -> Value {
        json!({
            // Most wrong routes here are a wrong port, which would otherwise fail before any request.
            "verify": { "timeout": "2m", "soak": SOAK, "ports": false },
            "health": { "timeout": "15s" },
            "remove_orphans": true,
        })
    }

    /// A host on which Traefik, as the service `proxy`, routes to these apps.
    pub fn with_traefik(apps: &[&str]) -> Option<Host> {
        needs::has("Traefik: make setup", Program::traefik().is_some()).then_some(())?;
        let host = Host { routes: Routes::ByLabels, ..Host::open(&[&["proxy"], apps].concat())? };
        host.write("proxy", &host.traefik(&[]), &Value::Null);
        apps.iter().for_each(|name| host.write(name, &app(name, 200), &Value::Null));
        host.push();
        host.first_sync();
        apps.iter().for_each(|name| host.serves(name, 200));
        Some(host)
    }
}

impl<S: Deref<Target = Sandbox>> Host<S> {
    pub fn within(sandbox: S, names: &[&str]) -> Host<S> {
        sandbox.publish_program(Program::Web, &["web:1"]);
        sandbox.docker(["network", "create", &sandbox.fill(EDGE)]);
        sandbox.config(Host::services(names));
        sandbox.amend_config(|config| config["defaults"] = Host::defaults());
        Host { sandbox, address: *free_address().ip(), routes: Routes::Given }
    }

    /// Traefik with TLS and a redirect from port 80. Each of `more` takes the place of the option
    /// with its name.
    pub fn traefik(&self, more: &[&str]) -> Value {
        // It must not call home, nor route to the containers of other tests.
        let own = format!("--providers.docker.constraints=Label(`{LABEL}`,`SANDBOX`)");
        let mut options = vec![
            "--global.checknewversion=false",
            "--accesslog=true",
            "--entrypoints.http.address=:80",
            "--entrypoints.http.http.redirections.entrypoint.to=https",
            "--entrypoints.https.address=:443",
            "--entrypoints.https.http.tls=true",
            "--providers.docker.exposedbydefault=false",
            &own,
        ];
        options
            .retain(|usual| more.iter().all(|it| it.split('=').next() != usual.split('=').next()));
        options.extend(more.iter().filter(|it| it.contains('=')));
        // The program is too large for an image of each test. That of the app has its loader.
        // It has to lie in the sandbox, since an engine of the matrix sees nothing else.
        let program = self.sandbox.root().join("traefik");
        let fetched = Program::traefik().expect("Traefik");
        if !program.exists() && std::fs::hard_link(&fetched, &program).is_err() {
            std::fs::copy(&fetched, &program).expect("a copy");
        }
        let mut proxy = self.proxy("IMAGES/web:1", &[&["/traefik"], &options[..]].concat());
        proxy["volumes"] = json!([
            format!("{}:/traefik:ro", program.display()),
            format!("{}:/var/run/docker.sock:ro", self.sandbox.engine_socket()),
        ]);
        proxy
    }

    /// A compose service that publishes the ports of the proxy.
    pub fn proxy(&self, image: &str, command: &[&str]) -> Value {
        json!({
            "image": image, "entrypoint": command, "restart": "unless-stopped",
            "stop_grace_period": "1s", "networks": ["edge"], "dns": ["127.0.0.1"],
            "ports": ([80, 443].map(|port| format!("{}:{port}:{port}", self.address))),
        })
    }

    /// Writes the stack `name` with one compose service, for the next `push`.
    pub fn write(&self, name: &str, service: &Value, settings: &Value) {
        self.write_stack(name, json!({ name: service }), settings);
    }

    pub fn write_stack(&self, name: &str, services: Value, settings: &Value) {
        let mut stack = json!({
            "name": format!("SANDBOX-{name}"),
            "services": services,
            "networks": { "edge": { "external": true, "name": EDGE } },
        });
        if stack["services"][name]["volumes"][0] == "data:/data" {
            stack["volumes"] = json!({ "data": {} });
        }
        if !settings.is_null() {
            stack["x-renew"] = settings.clone();
        }
        self.write_file(&format!("{name}/compose.yaml"), &format!("{stack:#}"));
    }

    pub fn write_file(&self, path: &str, content: &str) {
        let path = self.sandbox.root().join("author").join(path);
        std::fs::create_dir_all(path.parent().expect("a folder")).expect("the folder");
        std::fs::write(path, self.sandbox.fill(content)).expect("a file");
    }

    pub fn push(&self) {
        self.sandbox.commit(&[], "A change");
    }

    #[track_caller]
    pub fn sync(&self, code: i32) -> Output {
        self.sandbox.renew(["sync", "--json"]).expect(code)
    }

    /// Deploys a host on which nothing runs. No old route can deceive yet, so this saves the soak.
    #[track_caller]
    pub fn first_sync(&self) {
        let set_soak = |soak: &str| {
            self.sandbox.amend_config(|config| config["defaults"]["verify"]["soak"] = json!(soak));
        };
        set_soak("0s");
        self.sync(0);
        set_soak(SOAK);
    }

    /// Pushes a version of a stack once the proxy has caught up with the last change. A site that
    /// is silent at that moment would not hold this change.
    fn push_version(&self, name: &str, service: &Value, settings: &Value) {
        if self.routes == Routes::ByLabels {
            self.await_routes();
        }
        self.write(name, service, settings);
        self.push();
    }

    /// Deploys a version of a stack that has to be kept. Returns its notes.
    #[track_caller]
    pub fn keeps(&self, name: &str, service: &Value, settings: &Value) -> String {
        self.push_version(name, service, settings);
        let output = self.sandbox.renew(["sync", "--json", name]).expect(0);
        let notes = report(&output, name, "changed")["notes"].as_array().cloned();
        json!(notes.unwrap_or_default()).to_string()
    }

    /// Deploys a version of a stack that a site has to undo. Returns the message.
    #[track_caller]
    pub fn undoes(&self, name: &str, service: &Value, settings: &Value) -> String {
        self.push_version(name, service, settings);
        self.is_undone(name)
    }

    #[track_caller]
    pub fn is_undone(&self, name: &str) -> String {
        let output = self.sandbox.renew(["sync", "--json", name]).expect(2);
        let report = report(&output, name, "rolled_back");
        assert_eq!(report["error"]["reason"], "local_url", "{output}");
        let says_how_to_end_it = output.to_string().contains("sites: false");
        assert!(!says_how_to_end_it, "nobody is told to give up a check that has helped: {output}");
        text(&report, "/error/message").to_owned()
    }

    /// Pushes, starts the sync of one service, and returns once its container has been replaced.
    pub fn begin_change(&self, name: &str) -> Running {
        let old = self.id(name);
        self.push();
        let sync = self.sandbox.start_renew(["sync", "--json", name]);
        wait_for("the new container", 300, || {
            let all = self.sandbox.inspect(name);
            all.iter().any(|it| it["Id"] != old && it["State"]["Running"] == true).then_some(())
        });
        sync
    }

    /// Waits until `status` has these words.
    pub fn await_status(&self, words: &str) {
        wait_for(words, 240, || {
            let status = self.sandbox.renew(["status"]).stdout;
            Vec::from_iter(status.split_whitespace()).join(" ").contains(words).then_some(())
        });
    }

    /// Waits until `status` says that a run waits for the site of an app.
    pub fn await_wait_for(&self, name: &str) {
        self.await_status(&format!("verifying the sites: {name}.test"));
    }

    /// Lets a [`breakable`] app fail, or work again.
    pub fn set_broken(&self, name: &str, is_broken: bool) {
        let script = if is_broken { ": >/tmp/broken" } else { "rm /tmp/broken" };
        self.sandbox.docker(["exec", &self.id(name), "sh", "-c", script]);
    }

    /// Makes the last reply and the first miss of each site older by so many `seconds`.
    pub fn let_pass(&self, seconds: i64) {
        for file in std::fs::read_dir(self.sandbox.state().join("sites")).expect("sites").flatten()
        {
            let Ok(mut known) =
                serde_json::from_slice::<Value>(&std::fs::read(file.path()).expect("a file"))
            else {
                continue;
            };
            for site in known["sites"].as_object_mut().expect("sites").values_mut() {
                for pointer in ["/last/at", "/missed_at"] {
                    let Some(at) = site.pointer_mut(pointer) else { continue };
                    let old: DateTime<Utc> = serde_json::from_value(at.clone()).expect("a time");
                    *at = json!(old - TimeDelta::seconds(seconds));
                }
            }
            std::fs::write(file.path(), known.to_string()).expect("a file");
        }
    }

    /// The services of which `status` says that they have lost a site.
    pub fn lost(&self) -> Vec<String> {
        let status = self.sandbox.renew(["status", "--json"]).json();
        let all = status["needs_human"].as_array().expect("a list").iter();
        all.filter(|it| it["reason"] == "site_lost")
            .map(|it| text(it, "/service").to_owned())
            .collect()
    }

    /// The events so far that have this name.
    pub fn events(&self, name: &str) -> Vec<Value> {
        let log =
            std::fs::read_to_string(self.sandbox.state().join("events.jsonl")).expect("events");
        let all = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        all.filter(|event| event["event"] == name).collect()
    }

    /// The number of failures and rollbacks that renew has told of.
    pub fn n_alarms(&self) -> usize {
        self.events("failed").len() + self.events("rolled_back").len()
    }

    /// The status that curl gets for a URL at this host; 0 if there is none.
    pub fn status_of(&self, url: &str) -> u16 {
        let mut curl = Command::new("curl");
        curl.args([
            "-sk",
            "--noproxy",
            "*",
            "-m",
            "10",
            "-o",
            "/dev/null",
            "-w",
            "%{http_code}",
            url,
        ]);
        curl.args(["--connect-to", &format!("::{}:", self.address)]);
        run(curl).stdout.parse().expect("a status")
    }

    /// Waits until `https://NAME.test` has this status.
    pub fn serves(&self, name: &str, status: u16) {
        self.await_url(&format!("https://{name}.test/"), status);
    }

    /// Waits until `url` has this status.
    pub fn await_url(&self, url: &str, status: u16) {
        wait_for(&format!("{status} from {url}"), 120, || {
            (self.status_of(url) == status).then_some(())
        });
    }

    /// Waits until Traefik routes by the containers of this moment.
    ///
    /// An answer of a site does not show that. It may come by the route to the replaced container,
    /// and a slow Traefik then still drops that route, for the seconds in which it has seen neither
    /// container. It applies its sights in order, so a container that starts now marks the last.
    pub fn await_routes(&self) {
        static N_MARKS: AtomicU32 = AtomicU32::new(0);
        let name = format!("mark{}", N_MARKS.fetch_add(1, Ordering::Relaxed));
        let options = format!(
            "run -d --network={EDGE} --dns=127.0.0.1 -e START=0 -e STATUS=200 -e RELEASE=1 \
             -l traefik.enable=true -l {}=Host(`{name}.test`) -l {}=8080 \
             --entrypoint=web IMAGES/web:1",
            router(&name, "rule"),
            port_label(&name),
        );
        let mark = self.sandbox.docker(self.sandbox.fill(&options).split(' '));
        self.serves(&name, 200);
        self.sandbox.docker(["rm", "--force", &mark]);
    }

    /// The messages of all events so far, from which the notices are made.
    pub fn messages(&self) -> Vec<String> {
        let log =
            std::fs::read_to_string(self.sandbox.state().join("events.jsonl")).expect("events");
        let line = |line| text(&serde_json::from_str(line).expect("an event"), "/msg").to_owned();
        log.lines().map(line).collect()
    }

    #[track_caller]
    pub fn has_told(&self, words: &str) {
        let messages = self.messages();
        assert!(messages.iter().any(|it| it.contains(words)), "no {words:?} in {messages:#?}");
    }

    /// The number of requests that Traefik has logged for the router of an app.
    pub fn n_requests(&self, name: &str) -> usize {
        let log = self.sandbox.docker(["logs", &self.id("proxy")]);
        log.matches(&format!("-{name}@docker\"")).count()
    }

    pub fn id(&self, name: &str) -> String {
        text(&self.sandbox.container(name), "/Id").to_owned()
    }
}

/// The report of a service, after checking its result.
#[track_caller]
pub fn report(output: &Output, name: &str, result: &str) -> Value {
    let services = output.json()["services"].as_array().cloned().expect("services");
    let report = services.into_iter().find(|it| it["name"] == name).expect("the service");
    assert_eq!(report["result"], result, "{name}\n{output}");
    report
}
