//! Common patterns of published stacks, each deployed by hand and by renew and then compared.

use crate::support::Sandbox;

/// An application with a database and a migration. YAML anchors hold their shared settings.
const APPLICATION: &str = "\
name: SANDBOX-app
x-app: &app
  image: ${REGISTRY}/web:${TAG:-1}
  environment: &env {DATABASE_URL: 'postgres://app:${DB_PASSWORD:?set it}@db/app', TZ: '${TZ-UTC}'}
  restart: unless-stopped
services:
  db:
    image: IMAGES/web:1
    restart: unless-stopped
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/db_password}
    secrets: [db_password]
    volumes: ['db:/var/lib/postgresql/data', './initdb:/docker-entrypoint-initdb.d:ro']
    healthcheck: {test: [CMD-SHELL, 'true'], interval: 1s, timeout: 20s, retries: 10}
    shm_size: 16mb
  migrate:
    <<: *app
    command: ['true']
    restart: 'no'
    depends_on: {db: {condition: service_healthy}}
  app:
    <<: *app
    environment: {<<: *env, ROLE: web}
    ports: ['127.0.0.1::8000']
    depends_on: {db: {condition: service_healthy}, migrate: {condition: service_completed_successfully}}
  worker:
    <<: *app
    environment: {<<: *env, ROLE: worker}
    deploy: {replicas: 2}
    depends_on: [app]
volumes: {db: {}}
secrets: {db_password: {environment: DB_PASSWORD}}
";

/// A tunnel whose network namespace a client shares, and a monitor with an inline configuration.
const SIDECARS: &str = "\
services:
  tunnel:
    image: IMAGES/web:1
    cap_add: [NET_ADMIN]
    devices: ['/dev/null:/dev/net/tun']
    sysctls: [net.ipv4.conf.all.src_valid_mark=1]
    ports: ['127.0.0.1::9091']
    restart: always
  client: {image: 'IMAGES/web:1', network_mode: 'service:tunnel', restart: always, depends_on: [tunnel]}
  monitor:
    image: IMAGES/web:1
    user: '65534'
    restart: always
    command: [/bin/sh, -c, \"trap 'exit 0' TERM; sleep 100000 & wait\"]
    configs: [{source: scrape, target: /etc/monitor.yml}]
    volumes: [{type: bind, source: ., target: /stack, read_only: true}, 'metrics:/metrics']
    networks: [default, inner]
    extra_hosts: ['host.docker.internal:host-gateway']
  exporter: {image: 'IMAGES/web:1', pid: host, restart: always, networks: {inner: {aliases: [node]}}}
  debug: {image: 'IMAGES/web:1', profiles: [debug], depends_on: [monitor]}
networks: {inner: {internal: true, driver_opts: {com.docker.network.bridge.enable_icc: 'true'}}}
volumes: {metrics: {name: SANDBOX-metrics}}
configs:
  scrape:
    content: |
      global: {scrape_interval: 15s}
      # $${not_a_variable}
";

/// A stack assembled with `include` and `extends`.
const PARTS: &str = "\
include: [parts/mail/compose.yml, {path: parts/site/compose.yml, env_file: parts/site/site.env}]
services:
  proxy:
    extends: {file: parts/base.yml, service: base}
    depends_on: [mail, site]
    volumes: ['./proxy.conf:/proxy.conf:ro']
";

#[test]
fn common_stack_patterns_have_parity_with_compose() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let part = |name: &str| {
        format!(
            "services:\n  {name}:\n    extends: {{file: ../base.yml, service: base}}\n    \
             labels: {{part: '${{PART:-none}}'}}\n    volumes: ['./data:/data']\n"
        )
    };
    let env = "REGISTRY=IMAGES\nDB_PASSWORD='pa$s \"word\"'\n";
    for (name, stack) in [("application", APPLICATION), ("sidecars", SIDECARS), ("parts", PARTS)] {
        let files = [
            ("compose.yaml", stack),
            (".env", env),
            ("initdb/10-roles.sql", "select 1;\n"),
            ("proxy.conf", "listen 80\n"),
            ("parts/base.yml", "services: {base: {image: 'IMAGES/web:1', restart: always}}\n"),
            ("parts/mail/compose.yml", &part("mail")),
            ("parts/site/compose.yml", &part("site")),
            ("parts/site/site.env", "PART=site\n"),
        ];
        sandbox.commit(&files, name);
        assert!(sandbox.assert_created_as_by_hand(), "{name}");
        sandbox.reset();
    }
}
