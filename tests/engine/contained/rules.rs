//! With `contained`, a commit gets only the host access that `allow` lists, however the compose files
//! express the request.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::os::unix::fs::symlink;

use serde_json::{Value, json};

use crate::support::Sandbox;

const STACK: &str = "\
services:
  db:
    image: IMAGES/db:1
  web:
    image: IMAGES/web:1
";

/// Requests for host access: the name of a compose service, its key and value, the top-level definition
/// that it refers to, and the entry named in the refusal. `OUT` is a host folder beside the repository.
const ASKING: &[(&str, &str, &str, &str)] = &[
    ("rights", "privileged: true", "", "privileged"),
    ("net", "network_mode: host", "", "host_network"),
    ("pid", "pid: host", "", "host_pid"),
    ("ipc", "ipc: host", "", "host_ipc"),
    ("uts", "uts: host", "", "host_uts"),
    ("users", "userns_mode: host", "", "host_userns"),
    ("groups", "cgroup: host", "", "host_cgroup"),
    ("joined", "pid: \"container:somebody\"", "", "container:somebody"),
    ("caps", "cap_add: [SYS_ADMIN]", "", "cap:SYS_ADMIN"),
    ("device", "devices: [\"/dev/null:/dev/x\"]", "", "device:/dev/null"),
    ("rule", "device_cgroup_rules: [\"c 1:3 rwm\"]", "", "device_rule:c 1:3 rwm"),
    ("opened", "security_opt: [\"seccomp:unconfined\"]", "", "security_opt:seccomp=unconfined"),
    ("kernel", "sysctls: {vm.swappiness: 10}", "", "sysctl:vm.swappiness"),
    ("parent", "cgroup_parent: elsewhere", "", "key:cgroup_parent"),
    ("score", "oom_score_adj: -500", "", "key:oom_score_adj"),
    ("runtime", "runtime: other", "", "runtime:other"),
    ("bind", "volumes: [\"/etc:/x:ro\"]", "", "path:/etc"),
    ("socket", "volumes: [\"/var/run/docker.sock:/x\"]", "", "docker_socket"),
    ("above", "volumes: [{type: bind, source: /run, target: /x}]", "", "docker_socket, path:/run"),
    ("env", "env_file: OUT/secret.env", "", "path:OUT/secret.env"),
    ("envs", "env_file: [{path: OUT/secret.env}]", "", "path:OUT/secret.env"),
    ("context", "build: OUT", "", "path:OUT"),
    ("lent", "volumes_from: [\"container:somebody\"]", "", "container:somebody"),
    (
        "bound",
        "volumes: [\"bound:/x\"]",
        "volumes: {bound: {driver_opts: {type: none, o: bind, device: /etc}}}",
        "path:/etc",
    ),
    (
        "remote",
        "volumes: [\"remote:/x\"]",
        "volumes: {remote: {driver_opts: {type: nfs, o: addr=10.9.9.9, device: \":/x\"}}}",
        "mount:nfs",
    ),
    (
        "taken",
        "volumes: [\"their:/x\"]",
        "volumes: {their: {external: true, name: somebodys}}",
        "volume:somebodys",
    ),
    (
        "front",
        "networks: [f]",
        "networks: {f: {external: true, name: somebodys}}",
        "network:somebodys",
    ),
    ("lan", "networks: [l]", "networks: {l: {driver: macvlan}}", "driver:macvlan"),
    ("secret", "secrets: [s]", "secrets: {s: {file: OUT/secret.env}}", "path:OUT/secret.env"),
    ("config", "configs: [c]", "configs: {c: {file: OUT/secret.env}}", "path:OUT/secret.env"),
];

/// The ways of writing a request that could hide it from the check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Way {
    Plainly,
    Escaped,
    InVariables,
    ByAnchors,
    ByExtends,
    ByInclude,
    BehindALink,
    InASecondFile,
}

/// A sandbox whose service `app` is contained.
fn contained() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    for image in ["db:1", "web:1"] {
        sandbox.publish(image);
    }
    sandbox.write("secret.env", "WORD=swordfish\n");
    sandbox.write("part.yaml", &sandbox.fill("services: {one: {image: \"IMAGES/web:1\"}}\n"));
    allow(&sandbox, &[], &json!({}));
    Some(sandbox)
}

fn allow(sandbox: &Sandbox, asks: &[&str], more: &Value) {
    let mut service = json!({
        "name": "app", "compose_files": ["compose.yaml"], "contained": { "allow": asks },
    });
    for (key, value) in more.as_object().expect("an object") {
        service[key] = value.clone();
    }
    sandbox.config(json!([service]));
}

/// Replaces `OUT` with the folder that holds the repository.
fn out(sandbox: &Sandbox, text: &str) -> String {
    let root = fs::canonicalize(sandbox.root()).expect("a folder");
    text.replace("OUT", &root.display().to_string())
}

/// What a plan says of each compose service: reason and detail.
fn planned(sandbox: &Sandbox) -> BTreeMap<String, (String, String)> {
    let plan = sandbox.renew(["plan", "--json"]).expect(0).json();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let actions = plan["services"][0]["actions"].as_array().expect("actions").iter();
    let of =
        |one: &Value| (text(&one["compose_service"]), (text(&one["reason"]), text(&one["detail"])));
    let found: BTreeMap<_, _> = actions.map(of).collect();
    assert!(!found.is_empty(), "{plan:#}");
    found
}

/// Fails unless a compose service is refused for exactly this.
#[track_caller]
fn refused_for(planned: &BTreeMap<String, (String, String)>, name: &str, ask: &str, how: &str) {
    let (reason, detail) = &planned[name];
    let words = format!("not_allowed: {ask}; wanted: ");
    assert!(reason == "refused" && detail.starts_with(&words), "{how}: {name}: {reason} {detail}");
}

#[test]
fn host_access_is_refused_until_it_is_allowed() {
    let Some(sandbox) = contained() else { return };
    sandbox.commit(&[("compose.yaml", STACK)], "Two services");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    let before = sandbox.ids();
    let more = "    cap_add: [NET_ADMIN]\n    volumes: [\"/etc/hostname:/x:ro\"]\n";
    sandbox.commit(&[("compose.yaml", &format!("{STACK}{more}"))], "web wants more");
    let run = sandbox.plan_then_sync(3);
    run.result("app", "refused").assert_actions("db none settled\n web none refused");
    let asked = ["web asks this host for path:/etc/hostname, cap:NET_ADMIN"];
    run.trouble().says("not_allowed", &asked, "\"cap:NET_ADMIN\", \"path:/etc/hostname\"");
    refused_for(&planned(&sandbox), "web", "path:/etc/hostname, cap:NET_ADMIN", "plan");
    let said = sandbox.renew(["accept", "app"]).expect(1).stderr;
    assert!(said.contains("`contained` does not allow"), "nobody can accept it: {said}");
    sandbox.plan_then_sync(3).assert_actions("db none settled\n web none refused");
    sandbox.only_changed(&before, &[]);
    let file = fs::read_to_string(sandbox.host.join("compose.yaml")).expect("the file");
    assert!(!file.contains("cap_add"), "the files wait with the change: {file}");

    // The current release is still healed.
    sandbox.remove_by_force(&before["web"][0]);
    let run = sandbox.plan_then_sync(3);
    run.result("app", "refused").assert_actions("db none settled\n web start missing");
    assert!(sandbox.container("web")["HostConfig"]["CapAdd"].is_null(), "as it was");

    allow(&sandbox, &[], &json!({ "mode": "observe" }));
    let (reason, detail) = planned(&sandbox).remove("web").expect("web");
    assert!(reason == "observed" && detail.starts_with("not_allowed: "), "{reason} {detail}");

    allow(&sandbox, &["cap:NET_ADMIN", "path:/etc"], &json!({}));
    sandbox.plan_then_sync(0).assert_actions("db none settled\n web recreate config");
    let added = sandbox.container("web")["HostConfig"]["CapAdd"].to_string();
    assert!(added.contains("NET_ADMIN"), "{added}");
    sandbox.settled();
}

#[test]
fn a_file_that_is_included_through_the_working_tree_hides_nothing() {
    let Some(sandbox) = contained() else { return };
    let stack = "include: ['${PWD}/part.yaml']\nservices: {db: {image: 'IMAGES/db:1'}}\n";
    let part = "services: {web: {image: 'IMAGES/web:1', env_file: OUT/secret.env}}\n";
    sandbox.commit(&[("compose.yaml", stack), ("part.yaml", &out(&sandbox, part))], "A detour");
    refused_for(&planned(&sandbox), "web", &out(&sandbox, "path:OUT/secret.env"), "by PWD");
}

#[test]
fn a_path_that_leaves_the_working_tree_but_not_the_export_is_not_read() {
    let Some(sandbox) = contained() else { return };
    let up = "/..".repeat(sandbox.host.components().count() + 1);
    let stack = format!(
        "services:\n  web:\n    image: IMAGES/web:1\n    env_file:\n      - ${{TOP}}/app.env\n      \
         - {{path: '.{up}${{TOP}}/../secret.env', required: false}}\n"
    );
    let dotenv = format!("TOP={}\n", sandbox.host.display());
    let files = [("compose.yaml", &*stack), (".env", &dotenv), ("app.env", "A=1\n")];
    sandbox.commit(&files, "Two ways to read one path");
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.has_env("web", "A=1") && !sandbox.has_env("web", "WORD=swordfish"));
}

#[test]
fn no_way_of_writing_hides_what_is_asked_for() {
    let Some(sandbox) = contained() else { return };
    fs::create_dir_all(sandbox.root().join("author/hidden")).expect("a folder");
    symlink("hidden/part.yaml", sandbox.root().join("author/linked.yaml")).expect("a link");
    for way in [
        Way::Plainly,
        Way::Escaped,
        Way::InVariables,
        Way::ByAnchors,
        Way::ByExtends,
        Way::ByInclude,
        Way::BehindALink,
        Way::InASecondFile,
    ] {
        let files = written(&sandbox, way);
        let files: Vec<(&str, &str)> = files.iter().map(|(path, text)| (*path, &**text)).collect();
        sandbox.commit(&files, &format!("{way:?}"));
        let listed = match way {
            Way::InASecondFile => json!(["compose.yaml", "more.yaml"]),
            _ => json!(["compose.yaml"]),
        };
        allow(&sandbox, &[], &json!({ "compose_files": listed }));
        let planned = planned(&sandbox);
        for (name, _, _, ask) in ASKING {
            refused_for(&planned, name, &out(&sandbox, ask), &format!("{way:?}"));
        }
        assert_eq!(planned["modest"].0, "missing", "{way:?}: {:?}", planned["modest"]);
    }
}

/// The files of a stack with every request of [`ASKING`] written in one way, and a service without any.
fn written(sandbox: &Sandbox, way: Way) -> Vec<(&'static str, String)> {
    let (mut tops, mut services, mut hidden) = (String::new(), String::new(), String::new());
    let mut sections: BTreeMap<&str, String> = BTreeMap::new();
    for (name, asks, refers, _) in ASKING {
        if let Some((section, one)) = refers.split_once(": {") {
            let all = sections.entry(section).or_default();
            writeln!(all, "  {}", one.strip_suffix('}').expect("a brace")).expect("a line");
        }
        let (key, value) = asks.split_once(": ").expect("a key");
        let head = format!("  {name}:\n    image: IMAGES/web:1\n");
        let line = match way {
            Way::Escaped => format!("\"\\x{:02x}{}\": {value}", key.as_bytes()[0], &key[1..]),
            Way::InVariables => {
                let value = value.replace("true", "${YES}").replace("host", "${HOST}");
                format!("{key}: {}", value.replace("/etc", "${ETC}").replace("OUT", "$BESIDE"))
            }
            _ => (*asks).to_owned(),
        };
        match way {
            Way::Plainly | Way::Escaped | Way::InVariables => {
                writeln!(services, "{head}    {line}").expect("a service");
            }
            Way::ByAnchors => {
                writeln!(tops, "x-{name}: &{name}\n  {line}").expect("an anchor");
                writeln!(services, "{head}    <<: *{name}").expect("a service");
            }
            Way::ByExtends => {
                writeln!(hidden, "{head}    {line}").expect("a template");
                let extends = format!("extends: {{file: hidden/part.yaml, service: {name}}}");
                writeln!(services, "  {name}:\n    {extends}").expect("a service");
            }
            Way::ByInclude | Way::BehindALink => {
                writeln!(hidden, "{head}    {line}").expect("a service");
            }
            Way::InASecondFile => {
                services.push_str(&head);
                writeln!(hidden, "  {name}:\n    {line}").expect("more of it");
            }
        }
    }
    let sections: String = sections.iter().map(|(key, all)| format!("{key}:\n{all}")).collect();
    let modest = "  modest:\n    image: IMAGES/db:1\n    volumes: [\"own:/y\"]\n";
    let include = match way {
        Way::ByInclude => "include: [hidden/part.yaml]\n",
        Way::BehindALink => "include: [{path: [linked.yaml]}]\n",
        _ => "",
    };
    let own = "  own:\n";
    let sections = sections.replace("volumes:\n", &format!("volumes:\n{own}"));
    let main = format!("{include}{tops}services:\n{modest}{services}{sections}");
    let hidden = format!("services:\n{}", if hidden.is_empty() { "  {}\n" } else { &hidden });
    let env = out(sandbox, "YES=true\nHOST=host\nETC=/etc\nBESIDE=OUT\n");
    let second = if way == Way::InASecondFile { "more.yaml" } else { "hidden/part.yaml" };
    vec![("compose.yaml", out(sandbox, &main)), (second, out(sandbox, &hidden)), (".env", env)]
}

#[test]
fn files_from_outside_of_the_tree_are_named() {
    let Some(sandbox) = contained() else { return };
    let author = sandbox.root().join("author");
    symlink(sandbox.root(), author.join("away")).expect("a link of the commit");
    symlink("/etc", sandbox.host.join("leak")).expect("a link of the host");
    symlink(sandbox.root().join("secret.env"), sandbox.host.join("local.env")).expect("another");
    let one = "services:\n  web:\n    image: IMAGES/web:1\n";
    let inner = "services: {two: {image: \"IMAGES/db:1\", env_file: \"${WHERE}/secret.env\"}}\n";
    for (compose, name, ask) in [
        (format!("include: [OUT/part.yaml]\n{one}"), "web", "path:OUT/part.yaml"),
        (format!("include: [../part.yaml]\n{one}"), "web", "path:OUT/part.yaml"),
        (
            format!("include: [{{path: in/plain.yaml, env_file: OUT/secret.env}}]\n{one}"),
            "web",
            "path:OUT/secret.env",
        ),
        (format!("include: [in/part.yaml]\n{one}"), "two", "docker_socket, path:/"),
        (
            format!("{one}    extends: {{file: OUT/part.yaml, service: one}}\n"),
            "web",
            "path:OUT/part.yaml",
        ),
        (format!("{one}    env_file: ../secret.env\n"), "web", "path:OUT/secret.env"),
        (format!("{one}    env_file: local.env\n"), "web", "path:OUT/secret.env"),
        (format!("{one}    volumes: [\"./leak:/x\"]\n"), "web", "path:/etc"),
        (format!("{one}    volumes: [\"./away/home:/x\"]\n"), "web", "path:OUT/home"),
        (format!("{one}    volumes: [\".:/x\"]\n"), "web", "path:OUT/SANDBOX"),
    ] {
        let files = [
            ("compose.yaml", out(&sandbox, &compose)),
            ("in/part.yaml", inner.to_owned()),
            ("in/plain.yaml", "services: {two: {image: \"IMAGES/db:1\"}}\n".to_owned()),
            ("in/.env", out(&sandbox, "WHERE=OUT\n")),
        ];
        let files: Vec<(&str, &str)> = files.iter().map(|(path, text)| (*path, &**text)).collect();
        sandbox.commit(&files, "Another way out");
        let ask = sandbox.fill(&out(&sandbox, ask));
        refused_for(&planned(&sandbox), name, &ask, &compose);
    }
}

#[test]
fn a_volume_or_container_made_by_others_is_refused() {
    let Some(sandbox) = contained() else { return };
    let (volume, other) = (format!("{}_data", sandbox.id), format!("{}-other", sandbox.id));
    let image = sandbox.fill("IMAGES/web:1");
    sandbox.docker(["volume", "create", &volume]);
    sandbox.docker(["run", "-d", "--network", "none", "--name", &other, &image]);
    let asks = "\
services:
  claims:
    image: IMAGES/db:1
    container_name: SANDBOX-other
  db:
    image: IMAGES/db:1
    volumes: [\"new:/x\"]
  joins:
    image: IMAGES/web:1
    pid: \"container:SANDBOX-other\"
  web:
    image: IMAGES/web:1
    volumes: [\"data:/x\"]
volumes:
  data:
  new:
";
    sandbox.commit(&[("compose.yaml", asks)], "Names of others");
    let planned = planned(&sandbox);
    refused_for(&planned, "web", &format!("volume:{volume}"), "a volume made by hand");
    refused_for(&planned, "joins", &format!("container:{other}"), "a container of nobody's");
    assert_eq!(planned["db"].0, "missing", "{planned:?}");
}

#[test]
fn no_trick_of_yaml_hides_an_env_file() {
    let Some(sandbox) = contained() else { return };
    let asks = |compose: &str| {
        fs::write(sandbox.host.join("compose.yaml"), out(&sandbox, compose)).expect("a file");
        let report = sandbox.renew(["validate", "--json"]).expect(0).json();
        report["services"][0]["asks"].clone()
    };
    let web = "services:\n  web:\n    image: x\n";
    for compose in [
        format!("{web}    labels: {{a: b}}\r    env_file: OUT/secret.env\n"),
        format!("{web}---\nservices:\n  web:\n    env_file: OUT/secret.env\n"),
        format!("%YAML 1.1\n---\n{web}    ? \"env_\\\n      file\"\n    : OUT/secret.env\n"),
        format!("x-a: &a OUT/secret.env\n{web}    env_file: *a\n"),
        format!("{web}    env_file: !override [OUT/secret.env]\n"),
        format!("{web}    env_file: ${{HOME:+OUT/secret.env}}\n"),
        "{\"services\": {\"web\": {\"image\": \"x\", \"env_file\": [\"\\u002f/OUT/secret.env\"]}}}"
            .to_owned(),
        format!(
            "{web}    extends: base\n    profiles: !reset []\n  base:\n    env_file: OUT/secret.env\n    profiles: [off]\n"
        ),
    ] {
        let secret = out(&sandbox, "path:OUT/secret.env");
        assert_eq!(asks(&compose), json!([secret]), "{compose}");
    }
    fs::create_dir(sandbox.host.join("in")).expect("a folder");
    sandbox.write(&format!("{}/in/.env", sandbox.id), &out(&sandbox, "X=OUT\n"));
    let inner = "services: {two: {image: x, env_file: \"\\x24{X}/secret.env\"}}\n";
    sandbox.write(&format!("{}/in/part.yaml", sandbox.id), inner);
    let anything = json!(["docker_socket", "path:/"]);
    assert_eq!(asks(&format!("include: [in/part.yaml]\n{web}")), anything);
    let scalars = "    command: |2\n        keep\n      this\n\n    labels:\n      a: >-\n        x\n        y\n";
    assert_eq!(asks(&format!("{web}{scalars}")), json!([]), "block scalars ask for nothing");
}

#[test]
fn scripts_of_the_commit_run_only_if_allowed() {
    let Some(sandbox) = contained() else { return };
    let ran = sandbox.root().join("ran");
    let script = format!("#!/bin/sh\necho \"$RENEW_SCRIPT\" >>{}\n", ran.display());
    sandbox.commit(&[("compose.yaml", STACK), ("hook.sh", &script)], "Two services");
    let hook = json!({ "clean_script": "hook.sh" });
    allow(&sandbox, &[], &hook);
    sandbox.plan_then_sync(3).assert_actions("db none refused\n web none refused");
    sandbox.runs(&[]);
    allow(&sandbox, &["scripts"], &hook);
    sandbox.plan_then_sync(0).assert_actions("db start missing\n web start missing");
    fs::remove_file(&ran).expect("it ran");
    allow(&sandbox, &[], &hook);
    sandbox.docker(["kill", &sandbox.ids()["db"][0]]);
    sandbox.plan_then_sync(0).assert_actions("db start stopped\n web none settled");
    assert!(!ran.exists(), "healing runs no script");
}

#[test]
fn validate_lists_what_the_stacks_ask_for() {
    let Some(sandbox) = contained() else { return };
    let more = "    cap_add: [NET_ADMIN]\n    env_file: OUT/secret.env\n";
    fs::write(sandbox.host.join("compose.yaml"), out(&sandbox, &format!("{STACK}{more}")))
        .expect("a file");
    allow(&sandbox, &["cap:NET_ADMIN", "privileged"], &json!({}));
    let report = sandbox.renew(["validate", "--json"]).expect(0).json();
    let secret = out(&sandbox, "path:OUT/secret.env");
    assert_eq!(report["services"][0]["asks"], json!([secret, "cap:NET_ADMIN"]), "{report:#}");
    let warnings: Vec<String> = report["warnings"]
        .as_array()
        .expect("a list")
        .iter()
        .map(|one| format!("{}: {}", one["path"], one["message"]).replace(['"', '\\'], ""))
        .collect();
    assert_eq!(
        warnings,
        [
            format!("services[0].contained: web will be refused: it asks for {secret}"),
            "services[0].contained.allow[1]: no stack asks for this".to_owned(),
        ]
    );
    let text = sandbox.renew(["validate"]).expect(0).stdout;
    let list = format!("\"allow\": [\n  \"{secret}\",\n  \"cap:NET_ADMIN\"\n]\n");
    assert!(text.contains(&list), "{text}");
}
