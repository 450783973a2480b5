//! Stacks that mount the git directory or the state directory, or make compose open something other than a
//! regular file.

use std::fs;
use std::os::unix::fs::symlink;

use crate::support::Sandbox;

fn web(more: &str) -> String {
    format!("services:\n  web:\n    image: IMAGES/web:1\n    restart: always\n    {more}\n")
}

fn warnings(sandbox: &Sandbox, command: &str) -> String {
    sandbox.renew([command, "--json"]).expect(0).json()["warnings"].to_string()
}

#[test]
fn a_writable_mount_of_the_repository_waits_for_a_person() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", &web("volumes: ['.:/app:ro']"))], "Read-only");
    sandbox.plan_then_sync(0);
    assert!(warnings(&sandbox, "validate").contains("exposes_repository"));
    assert!(warnings(&sandbox, "status").contains("web can read the git directory"));

    let before = sandbox.ids();
    sandbox.commit(&[("compose.yaml", &web("volumes: ['.:/app']"))], "Writable");
    let run = sandbox.plan_then_sync(3);
    run.result("app", "refused").assert_actions("web none refused");
    run.trouble().says("exposes_repository", &["the git directory"], "renew accept app");
    sandbox.only_changed(&before, &[]);
    sandbox.remove_by_force(&before["web"][0]);
    sandbox.plan_then_sync(3).assert_actions("web start missing");
    assert_eq!(sandbox.container("web")["Mounts"][0]["RW"], false, "healed as it was");

    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(sandbox.container("web")["Mounts"][0]["RW"], true);
    sandbox.publish("web:1");
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    assert!(warnings(&sandbox, "status").contains("web can write the git directory"));
    sandbox.settled();
}

#[test]
fn a_writable_mount_of_the_repository_is_taken_over_and_healed() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", &web("volumes: ['.:/app']"))], "Writable");
    sandbox.host_pull();
    sandbox.compose(["up", "-d"]);
    sandbox.plan_then_sync(0).assert_actions("web none adopted");
    sandbox.remove_by_force(&sandbox.ids()["web"][0]);
    sandbox.plan_then_sync(3).assert_actions("web start missing");
    sandbox.runs(&["web"]);
    sandbox.settled();
}

#[test]
fn no_way_of_writing_a_mount_hides_it() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let author = sandbox.root().join("author");
    for (target, link) in [(".", "here"), (".git", "git"), ("../state", "out"), ("/", "all")] {
        symlink(target, author.join(link)).expect("a link");
    }
    symlink(&sandbox.host, sandbox.root().join("local")).expect("a link");
    // The keys of a compose service, and the access that they give to which directory.
    let cases = [
        ("volumes: ['./.git/config:/x']", "write the git"),
        ("volumes: ['${PWD}:/x:rw']", "write the git"),
        ("volumes: [{type: bind, source: conf/.., target: /x}]", "write the git"),
        ("volumes: ['./here:/x']", "write the git"),
        ("volumes: ['./git/hooks:/x']", "write the git"),
        ("volumes: ['../local:/x']", "write the git"),
        ("volumes: ['bound:/x']", "write the git"),
        ("volumes: ['.:/x:ro', './.git:/y']", "write the git"),
        ("volumes_from: [s0]", "write the git"),
        ("volumes: ['./out:/x']", "write the state"),
        ("volumes: ['./all:/x']", "write the state"),
        ("volumes: ['..:/x']", "write the state"),
        ("volumes: ['/:/host:ro']", "read the state"),
        ("volumes: ['bound:/x:ro']", "read the git"),
        ("secrets: [settings]", "read the git"),
        ("volumes: ['./conf:/x', './.github:/y', '../state/renew.sock:/z']", ""),
    ];
    let mut stack = "volumes: {bound: {driver_opts: {type: none, o: bind, device: '${PWD}'}}}\n\
                     secrets: {settings: {file: .git/config}}\nservices:\n"
        .to_owned();
    for (index, (says, _)) in cases.iter().enumerate() {
        stack += &format!("  s{index}: {{image: 'IMAGES/web:1', {says}}}\n");
    }
    sandbox.commit(&[("compose.yaml", &stack), ("conf/a", "")], "All of them");
    let plan = sandbox.renew(["plan", "--json"]).expect(0);
    let told = sandbox.renew(["plan"]).expect(0).stdout;
    let actions = plan.json()["services"][0]["actions"].as_array().expect("actions").clone();
    for (index, (says, can)) in cases.iter().enumerate() {
        let name = format!("s{index}");
        let action = actions.iter().find(|one| one["compose_service"] == name).expect("an action");
        assert_eq!(action["reason"] == "refused", can.starts_with("write"), "{says}: {plan}");
        let is_warned = told.contains(&format!("exposes_repository: {name} can {can}"));
        assert_eq!(is_warned, !can.is_empty(), "{says}: {told}");
    }
}

#[test]
fn an_input_of_compose_that_is_not_a_regular_file_is_refused() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let pipe = sandbox.root().join("pipe");
    rustix::fs::mkfifoat(rustix::fs::CWD, &pipe, rustix::fs::Mode::RWXU).expect("a pipe");
    symlink(&pipe, sandbox.host.join("local.env")).expect("a link");
    let large = fs::File::create(sandbox.root().join("large")).expect("a file");
    large.set_len(17 << 20).expect("a size");
    let inner = "services: {inner: {image: one, env_file: '${UP}/pipe'}}\n";
    sandbox.commit(&[("in/c.yaml", inner), ("in/.env", "UP=../..\n")], "To be included");
    for stack in [
        web("env_file: ../pipe"),
        web("env_file: [{path: local.env, required: false}]"),
        web("\"env\\x5ffile\": ${WHERE:-/dev/tty}"),
        web("env_file: /proc/self/environ"),
        web("env_file: ../large"),
        web("env_file: ~/../pipe"),
        web(&format!("env_file: /var/run/..{}", pipe.display())),
        web("env_file: ../${COMPOSE_PROJECT_NAME}") + "name: pipe\n",
        web("label_file: ../pipe"),
        web("extends: {file: ../pipe, service: a}"),
        web("") + "include: [../pipe]\n",
        web("") + "include: [in/c.yaml]\n",
    ] {
        sandbox.commit(&[("compose.yaml", &stack)], "No file");
        let plan = sandbox.renew(["plan", "--json"]);
        assert_eq!(plan.json()["services"][0]["error"]["reason"], "not_a_file", "{stack}{plan}");
    }
    let wide = format!("\u{feff}{}", web("env_file: ../pipe"));
    let wide: Vec<u8> = wide.encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(sandbox.root().join("author/compose.yaml"), wide).expect("a file");
    sandbox.commit(&[], "As Windows saves it");
    assert!(sandbox.renew(["plan", "--json"]).stdout.contains("not_a_file"));
    let tagged =
        format!("%TAG !e! tag:yaml.org,2002:\n---\nx-a: !e!str a\n{}", web("env_file: ../pipe"));
    let endless = format!("include: [{}]", "compose.yaml, ".repeat(2_000));
    for stack in [tagged, endless] {
        sandbox.commit(&[("compose.yaml", &stack)], "Nobody can tell");
        assert!(sandbox.renew(["plan", "--json"]).stdout.contains("compose_untold"));
    }
    sandbox.commit(&[("compose.yaml", &web("env_file: /dev/null"))], "None");
    sandbox.renew(["plan"]).expect(0);
}
