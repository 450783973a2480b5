//! The same stack deployed twice, by hand with `docker compose up -d` in a checkout and by renew. The
//! containers are the same, and each tool finds nothing to do after the other.

use std::fs;

use serde_json::json;

use crate::support::{Sandbox, label};

/// Every key of the compose specification that a container can have on any host.
pub const EVERY_KEY: &str = "\
x-common: &common
  image: IMAGES/web:1
  stop_grace_period: 1s
  restart: unless-stopped
services:
  limits:
    <<: *common
    cpu_shares: 512
    cpus: 0.5
    cpuset: '0'
    mem_limit: 64m
    mem_reservation: 32m
    memswap_limit: 96m
    oom_score_adj: 100
    pids_limit: 50
    shm_size: 8m
    ulimits: {nproc: 512, nofile: {soft: 100, hard: 200}}
  reserved:
    <<: *common
    deploy:
      replicas: 2
      resources: {limits: {cpus: '0.5', memory: 64M, pids: 40}, reservations: {memory: 32M}}
      restart_policy: {condition: any, delay: 5s}
      labels: {swarm: only}
  rights:
    <<: *common
    cap_add: [NET_ADMIN]
    cap_drop: [MKNOD]
    devices: ['/dev/null:/dev/nothing:r']
    group_add: ['100', '8']
    init: true
    read_only: true
    security_opt: ['no-new-privileges:true']
    sysctls: {net.core.somaxconn: 1024}
    tmpfs: [/run, '/tmp:size=1m']
    volumes: [{type: tmpfs, target: /quick, tmpfs: {size: 1048576}}]
    user: '1000:1000'
    userns_mode: host
  names:
    <<: *common
    container_name: SANDBOX-named
    hostname: one
    domainname: example.org
    dns: [127.0.0.1]
    dns_opt: ['ndots:2']
    dns_search: [example.org]
    extra_hosts: ['other:10.0.0.9']
    mac_address: 02:42:ac:11:65:43
    expose: ['8080']
    ports: ['127.0.0.1::8080', {target: 9090, host_ip: 127.0.0.1, protocol: udp}]
    networks: {default: {aliases: [first]}, side: {priority: 10}}
  words:
    <<: *common
    entrypoint: [/bin/sh, -c]
    command: [\"trap 'exit 0' TERM; echo $$HOME; sleep 100000 & wait\"]
    environment:
      A: '1'
      EMPTY: ''
      FROM: '${WORD}'
      DOLLAR: a$$b
      QUOTE: it's \"so\"
      LINES: \"one\\ntwo\"
      OPEN:
    env_file: [app.env, {path: absent.env, required: false}]
    labels: {org.example.note: 'x=${WORD}', number: 3}
    working_dir: /work
    stdin_open: true
    tty: true
    stop_signal: SIGTERM
    logging: {driver: json-file, options: {max-size: 1m}}
    healthcheck: {test: [CMD, 'true'], interval: 1s, timeout: 20s, retries: 5, start_period: 1s}
  files:
    <<: *common
    volumes:
      - ./site:/site:ro
      - ./run.sh:/run.sh
      - data:/data
      - /anonymous
      - {type: volume, source: data, target: /again, read_only: true, volume: {nocopy: true}}
      - {type: bind, source: ./site, target: /made, bind: {propagation: rprivate}}
    configs: [plain, {source: text, target: /text, mode: 0440}, {source: variable, target: /variable}]
    secrets: [key, {source: password, target: pw, mode: 0400}]
  joined:
    <<: *common
    network_mode: 'service:words'
    ipc: 'service:shares'
    pid: 'service:words'
    volumes_from: [files]
  shares: {<<: *common, ipc: shareable, restart: always, links: ['words:w']}
  bare: {<<: *common, network_mode: none, restart: 'on-failure:3', pull_policy: missing, attach: false}
  seed: {image: 'IMAGES/web:1', command: ['true']}
  last:
    extends: {file: common.yml, service: base}
    depends_on:
      words: {condition: service_healthy, restart: true}
      seed: {condition: service_completed_successfully}
      bare: {condition: service_started}
      debug: {condition: service_started, required: false}
  debug: {image: 'IMAGES/web:1', profiles: [debug]}
  none: {image: 'IMAGES/web:1', scale: 0}
networks:
  default: {labels: {net: default}}
  side: {internal: true}
volumes:
  data: {labels: {kind: data}}
configs:
  plain: {file: ./plain.conf}
  text: {content: 'word is ${WORD}'}
  variable: {environment: WORD}
secrets:
  key: {file: ./key}
  password: {environment: PASSWORD}
";

const COMMON: &str = "\
services:
  base:
    image: IMAGES/web:1
    restart: always
    stop_grace_period: 1s
    volumes: ['./site:/from-base']
";

/// Pushes a `stack` like [`EVERY_KEY`] with the files that it names.
pub fn push_every_key(sandbox: &Sandbox, stack: &str) {
    sandbox.publish("web:1");
    let files = [
        ("compose.yaml", stack),
        ("common.yml", COMMON),
        (".env", "WORD=hello\nPASSWORD='s3cr$t'\n"),
        ("app.env", "X=1\n"),
        ("site/a", "one"),
        ("run.sh", "#!/bin/sh\n"),
        ("plain.conf", "plain"),
        ("key", "key"),
    ];
    sandbox.commit(&files, "Every key");
}

#[test]
fn every_portable_key_has_parity_with_compose() {
    let Some(sandbox) = Sandbox::open() else { return };
    push_every_key(&sandbox, EVERY_KEY);
    assert!(sandbox.assert_created_as_by_hand());
    // Changes some compose services, including one that others depend on.
    let moved = EVERY_KEY.replace("working_dir: /work", "working_dir: /other");
    let changed = [
        ("compose.yaml", moved.as_str()),
        (".env", "WORD=bye\nPASSWORD='0th$r'\n"),
        ("site/a", "two"),
    ];
    sandbox.commit(&changed, "Some others");
    sandbox.assert_changed_as_by_hand();
}

/// A stack with one compose service that cannot be created on this host. Compose would refuse the whole
/// stack, so renew gives it the printed model of the others.
const IN_PART: &str = "\
services:
  db: {image: 'IMAGES/web:1'}
  web:
    image: IMAGES/web:1
    depends_on: {db: {condition: service_started}, debug: {condition: service_started, required: false}}
    secrets: [password]
    configs: [word]
  debug: {image: 'IMAGES/web:1', profiles: [debug]}
  ghost: {image: 'IMAGES/web:1', networks: [absent]}
networks: {absent: {external: true, name: SANDBOX-absent}}
configs: {word: {environment: WORD}}
secrets: {password: {environment: PASSWORD}}
";

#[test]
fn a_partly_blocked_stack_deploys_from_the_printed_model_with_its_secrets() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", IN_PART)], "One needs a network that is not there");
    let own = sandbox.host.join(".env");
    let sees = |path: &str| {
        let id = sandbox.ids()["web"][0].clone();
        sandbox.docker(["exec", &id, "cat", path])
    };
    fs::write(&own, "WORD=hello\nPASSWORD='s3cr$t \"x\"'\n").expect("a file");
    let said = sandbox.plan_then_sync(2).output;
    assert_eq!(
        (sees("/run/secrets/password"), sees("/word")),
        ("s3cr$t \"x\"".into(), "hello".into())
    );
    assert!(!format!("{}{}", said.stdout, said.stderr).contains("s3cr"), "{said}");
    let before = sandbox.ids();
    fs::write(&own, "WORD=hello\nPASSWORD=0ther\n").expect("a file");
    let run = sandbox.plan_then_sync(2);
    run.assert_actions("db none settled\n ghost none blocked\n web recreate config");
    assert!(!run.output.stdout.contains("0ther"), "{}", run.output);
    assert_eq!(sees("/run/secrets/password"), "0ther");
    sandbox.only_changed(&before, &["web"]);
    // Once the network exists, the whole stack is as by hand.
    let before = sandbox.ids();
    sandbox.docker(["network", "create", &format!("{}-absent", sandbox.id)]);
    sandbox.expire_backoff();
    sandbox.renew(["sync"]).expect(0);
    sandbox.compose(["up", "-d"]);
    sandbox.only_changed(&before, &["ghost"]);
    sandbox.settled();
}

/// The working tree stays at the target for the other compose services, so a rollback uses a stored model.
/// Only the labels that name the source files differ from a deployment by hand.
#[test]
fn a_rollback_restores_parity_with_compose() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let stack = |command: &str| {
        format!(
            "services:\n  db: {{image: 'IMAGES/web:1', restart: always}}\n  web:\n    \
             image: IMAGES/web:1\n    restart: always\n    depends_on: [db]\n    \
             volumes: ['./conf:/conf:ro']\n{command}"
        )
    };
    sandbox.commit(&[("compose.yaml", &stack("")), ("conf/a", "good")], "Good");
    assert!(sandbox.assert_created_as_by_hand());
    let alike = || {
        let mut all = sandbox.comparable_state();
        for one in all.values_mut() {
            let labels = one["Config"]["Labels"].as_object_mut().expect("labels");
            labels.remove("com.docker.compose.project.config_files");
            labels.remove("com.docker.compose.project.environment_file");
        }
        all
    };
    let good = alike();
    let bad = stack("    command: ['false']\n");
    sandbox.commit(&[("compose.yaml", &bad), ("conf/a", "bad")], "Bad");
    sandbox.renew(["sync"]).expect(2);
    Sandbox::assert_parity(&good, &alike());
}

const CALM: &str = "\
services:
  web:
    image: IMAGES/web:1
    environment: {LEVEL: calm}
";

/// The compose files of a container, as compose wrote them in its label.
fn made_from(sandbox: &Sandbox) -> String {
    let web = sandbox.container("web");
    label(&web, "com.docker.compose.project.config_files").expect("a label").to_owned()
}

#[test]
fn an_edit_hidden_from_git_status_is_not_deployed() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", CALM)], "Calm");
    sandbox.renew(["sync"]).expect(0);
    let file = sandbox.host.join("compose.yaml");
    assert_eq!(made_from(&sandbox), file.display().to_string());
    let calm = fs::read_to_string(&file).expect("a compose file");
    for (hide, show) in
        [("--assume-unchanged", "--no-assume-unchanged"), ("--skip-worktree", "--no-skip-worktree")]
    {
        sandbox.git(&sandbox.host, &["update-index", hide, "compose.yaml"]);
        fs::write(&file, calm.replace("calm", "wild")).expect("an edit");
        sandbox.publish("web:1");
        sandbox.plan_then_sync(0).assert_actions("web recreate image");
        assert!(sandbox.has_env("web", "LEVEL=calm"), "{hide}");
        fs::write(&file, &calm).expect("the edit undone");
        sandbox.git(&sandbox.host, &["update-index", show, "compose.yaml"]);
    }
    sandbox.publish("web:1");
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    assert_eq!(made_from(&sandbox), file.display().to_string());
}

/// Edits its own compose file when the file `now` appears.
const WRITER: &str = "\
services:
  web:
    image: IMAGES/web:1
    environment: {LEVEL: calm}
    volumes: ['.:/app']
    command:
      - /bin/sh
      - -c
      - |
        trap 'exit 0' TERM
        while :; do
          [ -e /app/now ] && sed -i s/calm/wild/ /app/compose.yaml && rm /app/now
          sleep 0.1
        done
";

#[test]
fn an_edit_by_a_container_to_its_compose_file_is_not_deployed() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let now = sandbox.host.join("now").display().to_string();
    let script = format!("#!/bin/sh\ntouch {now}\nwhile [ -e {now} ]; do sleep 0.1; done\n");
    sandbox.commit(&[("compose.yaml", WRITER), ("pre.sh", &script)], "A writer");
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    let models = sandbox.state().join("models").display().to_string();
    assert!(made_from(&sandbox).starts_with(&models), "it can write what compose reads");
    let service =
        json!({ "name": "app", "compose_files": ["compose.yaml"], "pre_script": "pre.sh" });
    sandbox.config(json!([service]));
    sandbox.publish("web:1");
    sandbox.renew(["sync"]).expect(0);
    let edited = fs::read_to_string(sandbox.host.join("compose.yaml")).expect("a compose file");
    assert!(edited.contains("LEVEL: wild"), "{edited}");
    assert!(sandbox.has_env("web", "LEVEL=calm"));
}

#[test]
fn a_dependent_of_a_service_with_a_profile_deploys_from_a_stored_model() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let service = json!({ "name": "app", "compose_files": ["compose.yaml"], "profiles": ["full"] });
    sandbox.config(json!([service]));
    let stack = "services:\n  db: {image: IMAGES/web:1, profiles: [full]}\n  \
                 web: {image: IMAGES/web:1, depends_on: [db], volumes: ['.:/app']}\n";
    sandbox.commit(&[("compose.yaml", stack)], "One behind a profile");
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    let models = sandbox.state().join("models").display().to_string();
    assert!(made_from(&sandbox).starts_with(&models), "it can write what compose reads");
    sandbox.settled();
    sandbox.compose(["--profile", "full", "up", "-d"]);
    sandbox.settled();
}
