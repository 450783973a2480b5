//! Tags, labels and variables in the forms that popular images have.

use super::Leap::{Calendar, Major, Small, Unknown};
use super::{Claims, Leap, Update};

/// An image, its old and its new tag, what it says of itself with `#` for a version, those two versions,
/// and the leap. A lower-case key is a label of the OCI, and an upper-case one is a variable.
type Row = (&'static str, [&'static str; 2], &'static str, [&'static str; 2], Leap);

const MOVED: [&str; 2] = ["latest", "latest"];
const NONE: [&str; 2] = ["", ""];

const TRAEFIK: &str = "version=# title=Traefik source=https://github.com/traefik/traefik";
const SONARR: &str = "version=# title=Sonarr source=https://github.com/linuxserver/docker-sonarr";
const AUTHENTIK: &str = "version=# source=https://github.com/goauthentik/authentik";
const ON_CADDY: &str =
    "version=# title=Caddy source=https://github.com/caddyserver/caddy-docker CADDY_VERSION=#";
const MOODIST: &str =
    "version=# title=Moodist source=https://github.com/remvze/moodist CADDY_VERSION=#";
const TECHNITIUM: &str =
    "version=# title=Technitium_DNS_Server source=https://github.com/TechnitiumSoftware/DnsServer";
const HOME_ASSISTANT: &str =
    "version=# title=Home_Assistant source=https://github.com/home-assistant/core";
const VAULTWARDEN: &str = "version=# source=https://github.com/dani-garcia/vaultwarden";

#[rustfmt::skip] // A table.
const POPULAR: &[Row] = &[
    ("postgres", ["16.4-alpine", "17-alpine@sha256:00"], "", NONE, Major),
    ("postgres", ["16", "16"], "PG_VERSION=#", ["16.4-1.pgdg120+2", "16.6-1.pgdg120+1"], Small),
    ("postgres", ["alpine", "alpine"], "GOSU_VERSION=1.17 PG_VERSION=#", ["17.6", "18.0"], Major),
    ("postgres", ["17", "16"], "PG_MAJOR=#", ["17", "16"], Major),
    ("redis", ["8", "7"], "REDIS_VERSION=#", ["8.0.2", "7.4.2"], Small),
    ("pgvector/pgvector", ["0.8.1-pg16", "0.8.1-pg17"], "", NONE, Major),
    ("pgvector/pgvector", ["0.8.0-pg16", "0.8.1-pg16"], "PG_MAJOR=16", NONE, Small),
    ("pgvector/pgvector", ["pg16", "pg16"], "PG_MAJOR=16", NONE, Small),
    ("timescale/timescaledb", ["2.18.0-pg17", "2.18.0-pg16"], "", NONE, Major),
    ("timescale/timescaledb", ["latest-pg16", "latest-pg17"], "", NONE, Major),
    ("timescale/timescaledb-ha", ["pg16.6-ts2.17.2", "pg16.8-ts2.18.0"], "", NONE, Small),
    ("paradedb/paradedb", ["0.15.2", "0.15.3"], "PG_MAJOR=#", ["16", "17"], Major),
    ("tensorchord/pgvecto-rs", ["pg16-v0.2.0", "pg16-v0.3.0"], "", NONE, Major),
    ("tensorchord/pgvecto-rs", ["pg16-v0.2.0", "pg16-v0.2.1"], "", NONE, Small),
    ("example/shop", ["php8.2-v1.0.0", "php8.2-v2.0.0"], "", NONE, Major),
    ("postgis/postgis", ["16-3.4", "16-3.5"], "PG_MAJOR=16", NONE, Small),
    ("ghcr.io/immich-app/postgres", ["14-vectorchord0.3.0", "16-vectorchord0.3.0"], "", NONE, Major),
    ("ghcr.io/immich-app/immich-server", ["release", "release"], "version=# title=immich", ["v1.144.1", "v2.0.0"], Major),
    ("ghcr.io/umami-software/umami", ["postgresql-v2.19.0", "postgresql-v3.0.0"], "", NONE, Major),
    ("ghcr.io/umami-software/umami", ["postgresql-v2.18.1", "postgresql-v2.19.0"], "", NONE, Small),
    ("ghcr.io/umami-software/umami", ["mysql-v2.19.0", "postgresql-v2.19.0"], "", NONE, Unknown),
    ("ghcr.io/umami-software/umami", ["postgresql-latest", "postgresql-latest"], "NODE_VERSION=#", ["18.20.4", "22.14.0"], Unknown),
    ("ghcr.io/goauthentik/server", ["2025.8.4", "2025.12.1"], "", NONE, Calendar),
    ("ghcr.io/goauthentik/server", ["2025.8.3", "2025.8.4"], "", NONE, Small),
    ("ghcr.io/goauthentik/server", ["2025.12.1", "2026.2.0"], "", NONE, Major),
    ("ghcr.io/goauthentik/server", MOVED, AUTHENTIK, ["2025.8.4", "2025.6.4"], Calendar),
    ("ghcr.io/goauthentik/server", MOVED, AUTHENTIK, ["2025.8.3", "2025.8.4"], Unknown),
    ("ghcr.io/home-assistant/home-assistant", ["stable", "stable"], HOME_ASSISTANT, ["2025.9.3", "2025.9.4"], Small),
    ("ghcr.io/home-assistant/home-assistant", ["stable", "stable"], HOME_ASSISTANT, ["2025.9.4", "2025.10.0"], Calendar),
    ("ghcr.io/home-assistant/home-assistant", ["2025", "2025"], HOME_ASSISTANT, ["2025.9.4", "2025.10.0"], Calendar),
    ("pihole/pihole", ["2024.07.0", "2025.02.0"], "", NONE, Major),
    ("cloudflare/cloudflared", ["2025.8.0", "2025.8.1"], "", NONE, Small),
    ("traefik", MOVED, TRAEFIK, ["v3.5.2", "v3.5.2"], Unknown),
    ("traefik", MOVED, TRAEFIK, ["v3.5.2", "v3.5.3"], Small),
    ("traefik", MOVED, TRAEFIK, ["v2.11.2", "v3.0.0"], Major),
    ("caddy", MOVED, ON_CADDY, ["v2.10.0", "v2.11.2"], Small),
    ("ghcr.io/remvze/moodist", MOVED, MOODIST, ["v2.10.0", "v2.11.2"], Unknown),
    ("ghcr.io/remvze/moodist", MOVED, MOODIST, ["v2.10.0", "v2.10.0"], Unknown),
    ("technitium/dns-server", MOVED, TECHNITIUM, ["24.04", "24.04"], Unknown),
    ("technitium/dns-server", MOVED, TECHNITIUM, ["24.04", "24.10"], Unknown),
    ("technitium/dns-server", MOVED, TECHNITIUM, ["24.04", "26.04"], Unknown),
    ("xwiki", MOVED, "version=24.04 title=XWiki XWIKI_VERSION=#", ["16.10.5", "17.2.0"], Major),
    ("jellyfin/jellyfin", ["10.10.7", "10.11.0"], "", NONE, Small),
    ("example/notes", MOVED, "version=# title=Notes source=https://github.com/caddyserver/caddy-docker", ["2.10.0", "2.11.2"], Unknown),
    ("example/notes", MOVED, "version=# title=Notes source=https://github.com/other/base", ["2.10.0", "2.11.2"], Unknown),
    ("example/notes", MOVED, "version=# title=Caddy source=https://github.com/example/notes", ["2.10.0", "2.11.2"], Unknown),
    ("example/notes", MOVED, "version=# title=Notes APP_VERSION=# BUILD_VERSION=#", ["v1.9", "v1.10"], Small),
    ("example/notes", MOVED, "version=v2.10.0 title=Caddy NOTES_VERSION=#", ["1.9.0", "2.0.0"], Major),
    ("rabbitmq", ["management", "management"], "version=24.04 RABBITMQ_VERSION=#", ["4.2.1", "4.3.0"], Small),
    ("rabbitmq", ["management", "management"], "version=# RABBITMQ_VERSION=4.3.0", ["22.04", "24.04"], Small),
    ("plexinc/pms-docker", MOVED, "version=#", ["22.04", "24.04"], Unknown),
    ("mongo", MOVED, "version=24.04 ref.name=ubuntu MONGO_VERSION=#", ["7.0.14", "8.0.0"], Major),
    ("mariadb", ["lts", "lts"], "version=# title=MariaDB_Database", ["10.11.9", "11.4.3"], Major),
    ("mariadb", ["10.6", "10.11"], "", NONE, Small),
    ("mysql", MOVED, "MYSQL_VERSION=#", ["8.4.0-1.el9", "9.0.0-1.el9"], Major),
    ("redis", ["alpine", "alpine"], "REDIS_VERSION=#", ["7.4.2", "7.4.2"], Small),
    ("valkey/valkey", ["8-bookworm", "9"], "", NONE, Major),
    ("nginx", ["mainline", "mainline"], "NGINX_VERSION=# NJS_VERSION=0.8.7", ["1.27.2", "1.29.0"], Small),
    ("nextcloud", ["apache", "apache"], "PHP_VERSION=8.3.1 NEXTCLOUD_VERSION=#", ["29.0.1", "30.0.0"], Major),
    ("wordpress", ["6.6-php8.2", "6.7-php8.3"], "", NONE, Small),
    ("ghost", ["5-alpine", "6-alpine"], "", NONE, Major),
    ("nodered/node-red", MOVED, "NODE_VERSION=20.1.0 NODE_RED_VERSION=#", ["v3.1.15", "v4.0.0"], Major),
    ("prom/node-exporter", ["v1.8.2", "v1.9.0"], "", NONE, Small),
    ("grafana/grafana", ["11.6.0-ubuntu", "12.0.0-ubuntu"], "", NONE, Major),
    ("lscr.io/linuxserver/sonarr", MOVED, SONARR, ["3.0.10.1567-ls221", "4.0.0.738-ls222"], Major),
    ("lscr.io/linuxserver/sonarr", ["amd64-4.0.9", "amd64-4.0.10"], "", NONE, Small),
    ("lscr.io/linuxserver/sonarr", ["version-3.0.10", "version-4.0.0"], "", NONE, Major),
    ("ghcr.io/hotio/radarr", ["release-5.28.0", "release-6.0.4"], "", NONE, Major),
    ("vaultwarden/server", MOVED, VAULTWARDEN, ["1.34.3", "1.34.3"], Unknown),
    ("vaultwarden/server", MOVED, VAULTWARDEN, ["1.34.2", "1.34.3"], Small),
    ("superseriousbusiness/gotosocial", MOVED, "version=# title=GoToSocial", ["0.18.0", "0.17.4"], Major),
    ("gitea/gitea", ["1.25.4-rootless", "1.25.5-rootless"], "", NONE, Small),
    ("ghcr.io/paperless-ngx/paperless-ngx", MOVED, "version=# title=paperless-ngx", ["2.1.0", "1.9.7"], Major),
    ("henrygd/beszel", ["0.8.1", "0.9.0"], "", NONE, Major),
    ("louislam/uptime-kuma", ["1", "2"], "", NONE, Major),
    ("minio/minio", ["RELEASE.2024-05-10T01-41-38Z", "RELEASE.2025-04-22T22-12-26Z"], "", NONE, Unknown),
    ("searxng/searxng", ["2025.9.1-1a2b3c4", "2025.9.20-9f8e7d6"], "", NONE, Small),
    ("jellyfin/jellyfin", ["2024111105", "2025011105"], "", NONE, Unknown),
    ("example/web", ["main-1234567", "main-2234567"], "", NONE, Unknown),
    ("example/web", ["build-41", "build-42"], "", NONE, Unknown),
    ("example/web", ["alpine-3.19", "alpine-3.20"], "", NONE, Unknown),
    ("example/web", MOVED, "version=#", ["1.4", "1.4"], Unknown),
    ("example/web", MOVED, "version=#", ["1.4", "1.5"], Small),
];

fn claims(reference: &str, says: &str, version: &str) -> Claims {
    let says = says.replace('#', version);
    let (variables, labels): (Vec<&str>, Vec<&str>) =
        says.split_whitespace().partition(|it| it.starts_with(char::is_uppercase));
    let labels = labels.iter().filter_map(|it| it.split_once('='));
    let labels =
        labels.map(|(key, value)| (format!("org.opencontainers.image.{key}"), value.to_owned()));
    Claims::read(
        reference,
        &labels.collect(),
        &Vec::from_iter(variables.into_iter().map(str::to_owned)),
    )
}

#[test]
fn the_updates_of_popular_images_are_judged_by_their_tags_and_labels() {
    let mut wrong = Vec::new();
    for (image, tags, says, versions, expected) in POPULAR {
        let [old, new] = tags.map(|tag| format!("{image}:{tag}"));
        let update = Update {
            old: (&old, claims(&old, says, versions[0])),
            new: (&new, claims(&new, says, versions[1])),
        };
        let leap = update.leap();
        wrong.extend((leap != *expected).then(|| format!("{old} -> {new} {versions:?}: {leap:?}")));
    }
    assert_eq!(wrong, [""; 0]);
}

#[test]
fn another_image_is_never_a_small_step() {
    for (old, new, expected) in [
        ("db:8", "other:7", Unknown),
        ("db:8", "other:9", Major),
        ("host:5000/db", "host:6000/db", Unknown),
    ] {
        let update = Update { old: (old, Claims::default()), new: (new, Claims::default()) };
        assert_eq!(update.leap(), expected, "{old} {new}");
    }
}

#[test]
fn a_label_of_the_base_is_no_start_for_a_small_step() {
    let image = "example/notes:latest";
    let old = claims(image, ON_CADDY, "v2.10.0");
    let new = claims(image, "version=# title=Notes", "v2.11.0");
    assert_eq!(Update { old: (image, old), new: (image, new) }.leap(), Unknown);
}
