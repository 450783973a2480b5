//! The table of real programs, in shapes that popular images have.

use super::{Fate, Shape, Usage};
use crate::support::Program;

pub const REQUEST: &str = "wget -q -O - http://127.0.0.1:8080/";
const PORT: &str = r#"ports: ["127.0.0.1::8080"]"#;
const CHECK: &str = r#"healthcheck: {test: "wget -q -O - http://127.0.0.1:8080/", interval: 2s}"#;
const CONFIG: &str = "volumes: [./config:/config]";
const UNDER_S6: &str = "command: s6-svscan /srv/s6";
const WORKS: &str = "command: php /srv/worker.php 3600";
const SITE: &str = r#"command: [sh, -c, 'is-bad && port=$$BAD_PORT;
      echo "server { listen $${port:-8080}; return 200; }" >/etc/nginx/conf.d/site.conf; exec nginx']"#;
const MOVES_PORT: &str = "environment: [BAD_PORT=8081]";
const REDIS_BESIDE: &str =
    "  redis: {image: IMAGES/redis:1, restart: always, volumes: [redis:/data],
    command: redis-server --dir /data --protected-mode no}";
const REDIS_VOLUME: &str = "volumes: {redis: {}}";

/// A static site whose new configuration has an error.
pub const NGINX: Shape = Shape {
    program: Program::Nginx,
    app: &[PORT, SITE, r#"environment: {BAD_PORT: "8080 quickly"}"#],
    rest: &[],
    usage: Usage::Requests,
    fate: (Fate::UndoneAtOnce, "restarting"),
};

/// An image that moves its port, as when it stops running as root.
pub const NGINX_ON_ANOTHER_PORT: Shape = Shape {
    program: Program::Nginx,
    app: &[PORT, SITE, MOVES_PORT],
    rest: &[],
    usage: Usage::Requests,
    fate: (Fate::Undone, "port 8080"),
};

/// The same with a health check that calls a program which the image lacks.
pub const NGINX_WITHOUT_CURL: Shape = Shape {
    program: Program::Nginx,
    app: &[
        PORT,
        SITE,
        MOVES_PORT,
        r#"healthcheck: {test: "curl -f http://localhost:8080", interval: 2s, retries: 1}"#,
    ],
    rest: &[],
    usage: Usage::RequestsWhileUnhealthy,
    fate: (Fate::Undone, "port 8080"),
};

/// Its master listens, and exits when a worker cannot boot.
pub const GUNICORN: Shape = Shape {
    program: Program::Python,
    app: &[PORT, "command: gunicorn"],
    rest: &[],
    usage: Usage::Requests,
    fate: (Fate::UndoneAtOnce, "restarting"),
};

/// It listens, and answers each request with an error.
pub const GUNICORN_WITH_CHECK: Shape = Shape {
    program: Program::Python,
    app: &[PORT, CHECK, "command: gunicorn", "environment: [FAULT=request]"],
    rest: &[],
    usage: Usage::Requests,
    fate: (Fate::Undone, "unhealthy"),
};

/// Its databases have no health checks, and stop for the copy.
pub const GUNICORN_WITH_SNAPSHOT: Shape = Shape {
    program: Program::Python,
    app: &[
        PORT,
        "command: gunicorn --preload",
        r#"environment: {NEEDS: "redis:6379 db:5432"}"#,
        "depends_on: [redis, db]",
    ],
    rest: &[
        REDIS_BESIDE,
        "  db: {image: IMAGES/db:1, command: database, restart: always, volumes: [db:/data]}",
        "volumes: {redis: {}, db: {}}",
        "x-renew: {snapshot: true}",
    ],
    usage: Usage::Requests,
    fate: (Fate::UndoneAtOnce, "restarting"),
};

/// A supervisor and a writable folder, as in the images of linuxserver.
pub const S6: Shape = Shape {
    program: Program::Python,
    app: &[PORT, CONFIG, UNDER_S6, "environment: [GUNICORN_CMD_ARGS=--preload, IMPORT_SECONDS=2]"],
    rest: &[],
    usage: Usage::Requests,
    fate: (Fate::NeedsHuman, "port 8080"),
};

/// The same, and the port is open for a part of each crash.
pub const S6_WITH_OPEN_PORT: Shape = Shape {
    program: Program::Python,
    app: &[PORT, CONFIG, UNDER_S6],
    rest: &[],
    usage: Usage::Requests,
    fate: (Fate::Either, "port 8080"),
};

/// It gives a program up that crashes within a second, and starts a slower one for ever.
pub const SUPERVISORD: Shape = Shape {
    program: Program::Python,
    app: &[PORT, CONFIG, "command: supervisord -c /srv/shop.ini"],
    rest: &[],
    usage: Usage::Requests,
    fate: (Fate::Either, "port 8080"),
};

/// All its processes stay up, and only the health check sees the fatal error.
pub const PHP_BEHIND_NGINX: Shape = Shape {
    program: Program::PhpBehindNginx,
    app: &[PORT, CHECK, "command: supervisord -c /srv/php.ini"],
    rest: &[],
    usage: Usage::Requests,
    fate: (Fate::Undone, "unhealthy"),
};

/// The new version listens where nobody can reach it.
pub const PHP_ON_LOOPBACK: Shape = Shape {
    program: Program::Php,
    app: &[
        PORT,
        "command: [sh, -c, 'is-bad && at=127.0.0.1; exec php -S $${at:-0.0.0.0}:8080 -t /srv']",
    ],
    rest: &[],
    usage: Usage::Requests,
    fate: (Fate::Undone, "port 8080"),
};

/// A worker that starts well, and dies on each job.
pub const WORKER: Shape = Shape {
    program: Program::Php,
    app: &[WORKS],
    rest: &[REDIS_BESIDE, REDIS_VOLUME],
    usage: Usage::Jobs,
    fate: (Fate::UndoneAtOnce, "restarted"),
};

/// The same after a migration, which no rollback may follow.
pub const WORKER_AFTER_MIGRATION: Shape = Shape {
    program: Program::Php,
    app: &[WORKS, "depends_on: {migrate: {condition: service_completed_successfully}}"],
    rest: &["  migrate: {image: IMAGES/app:TAG, command: php -v}", REDIS_BESIDE, REDIS_VOLUME],
    usage: Usage::Jobs,
    fate: (Fate::NeedsHuman, "migrate ran"),
};

/// It exits with 0 at its time limit, as Laravel and Symfony advise. The bad one does so at once.
pub const WORKER_WITH_TIME_LIMIT: Shape = Shape {
    program: Program::Php,
    app: &["command: [sh, -c, 'is-bad && limit=0; exec php /srv/worker.php $${limit:-12}']"],
    rest: &[REDIS_BESIDE, REDIS_VOLUME],
    usage: Usage::TimeLimit,
    fate: (Fate::UndoneAtOnce, "restarting"),
};

/// The new version does not know a setting.
pub const REDIS: Shape = Shape {
    program: Program::Redis,
    app: &[
        "volumes: [redis:/data]",
        "command: [sh, -c, 'is-bad && more=--gone; exec redis-server --dir /data $$more']",
    ],
    rest: &[REDIS_VOLUME],
    usage: Usage::Command("redis-cli incr starts"),
    fate: (Fate::UndoneAtOnce, "restarting"),
};

/// The new version refuses to start on its data.
pub const POSTGRESQL: Shape = Shape {
    program: Program::Postgres,
    app: &[
        "volumes: [db:/data]",
        r#"command: [sh, -c, 'is-bad && exec su postgres -c "postgres -D /data"; exec database']"#,
        r#"healthcheck: {test: "psql -h 127.0.0.1 -U postgres -l", interval: 2s}"#,
    ],
    rest: &["volumes: {db: {}}"],
    usage: Usage::Command("psql -h 127.0.0.1 -U postgres -l"),
    fate: (Fate::UndoneAtOnce, "restarting"),
};
