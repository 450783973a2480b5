//! Finds the hosts of databases in the variables of a container.

use core::net::IpAddr;

/// The beginnings of words that stand for a database, in the name of a variable, a scheme or an image.
const KINDS: [&str; 24] = [
    "cassandra",
    "clickhouse",
    "cockroach",
    "couch",
    "database",
    "datasource",
    "dbhost",
    "dbserver",
    "elastic",
    "influx",
    "jdbc",
    "maria",
    "mongo",
    "neo4j",
    "opensearch",
    "oracle",
    "pgbouncer",
    "pghost",
    "pgvecto",
    "postgis",
    "postgres",
    "redis",
    "sql",
    "valkey",
];
/// Those among them that mostly hold caches and queues.
const CACHES: [&str; 2] = ["redis", "valkey"];
/// Words that only look like one.
const OTHERS: [&str; 7] = ["adb", "anidb", "igdb", "imdb", "omdb", "tmdb", "tvdb"];
/// The ports of SQL Server, Oracle, MySQL, PostgreSQL, Redis, PgBouncer, CockroachDB and MongoDB.
const PORTS: [&str; 8] = ["1433", "1521", "3306", "5432", "6379", "6432", "26257", "27017"];
/// The ends of the name of a variable that holds an address.
const ADDRESSES: [&str; 15] = [
    "addr", "address", "dsn", "endpoint", "host", "hostname", "hosts", "ip", "nodes", "seeds",
    "server", "servers", "socket", "uri", "url",
];
/// The ends of the name of a variable whose value is no host, even if one is called so.
const NO_ADDRESSES: [&str; 15] = [
    "adapter",
    "client",
    "connection",
    "database",
    "db",
    "dialect",
    "driver",
    "engine",
    "name",
    "pass",
    "password",
    "proxy",
    "type",
    "user",
    "vendor",
];
/// Words in the name of a variable that say where a server listens, whom it admits, or where its
/// program came from.
const OF_SERVER: [&str; 8] =
    ["advertise", "allowed", "announce", "bind", "download", "listen", "repo", "root"];
/// The keys of a host in the connection strings of libpq, PDO and ADO.NET.
const HOST_KEYS: [&str; 6] = ["host", "hostaddr", "server", "source", "socket", "unix_socket"];
/// The ends of the names of databases that are files.
const FILES: [&str; 3] = [".db", ".sqlite", ".sqlite3"];

/// The place of a database.
#[derive(Debug, PartialEq, Eq)]
pub enum Host {
    /// The network namespace of the container.
    Local,
    /// A path in the container.
    Socket(String),
    /// A name in lower case, or an address.
    Named(String),
}

/// Returns true if the name of a variable, a scheme, an image or a container speaks of a database.
pub fn is_database(name: &str) -> bool {
    words(&name.to_lowercase()).any(|word| {
        let is_kind = KINDS.iter().any(|kind| word.starts_with(kind));
        let is_like = word == "pg" || word.ends_with("db") || word.ends_with("sql");
        (is_kind || is_like) && !OTHERS.contains(&word)
    })
}

/// Returns true if the name of a compose service or of its `image` speaks of a database.
pub fn is_server(compose_service: &str, image: &str) -> bool {
    is_database(last_name(image)) || is_database(compose_service)
}

/// Returns true for a port on which a database usually listens.
pub fn is_usual_port(number: u16) -> bool {
    PORTS.contains(&number.to_string().as_str())
}

/// Returns true for Redis or Valkey itself, by its `image` or the `program` that it runs, and not for a
/// tool beside one.
pub fn is_cache(image: &str, program: &str) -> bool {
    let is_server = |name: &str, editions: &[&str]| {
        let mut rests = CACHES.iter().filter_map(|cache| last_name(name).strip_prefix(cache));
        rests.any(|rest| editions.contains(&rest))
    };
    is_server(image, &["", "-server", "-stack", "-stack-server", "-bundle"])
        || is_server(program, &["-server"])
}

/// Returns true if a variable has the address of a Redis or Valkey, by its name, scheme or port.
pub fn names_cache(name: &str, value: &str) -> bool {
    let (name, scheme) = (name.to_lowercase(), value.split_once("://").map(|(scheme, _)| scheme));
    let is_cache = |word: &str| CACHES.iter().any(|cache| word.starts_with(cache));
    words(&name).chain(scheme).any(is_cache) || value.ends_with(":6379")
}

/// The name of an image or a program, without its path, tag and digest.
fn last_name(path: &str) -> &str {
    path.rsplit('/').next().and_then(|it| it.split([':', '@']).next()).unwrap_or_default()
}

/// Lists the databases that a variable names. A host that `is_known` as one needs no other sign.
pub fn hosts(name: &str, value: &str, is_known: impl Fn(&str) -> bool) -> Vec<Host> {
    let name = name.to_lowercase();
    let names_file = is_file(value) && !value.contains("://") && !name.contains("host");
    if names_file || words(&name).any(|word| OF_SERVER.contains(&word)) {
        return Vec::new();
    }
    let last = words(&name).last().unwrap_or_default();
    let ends_with = |ends: &[&str]| ends.iter().any(|end| last.ends_with(end));
    let is_address = ends_with(&ADDRESSES)
        || words(&name).any(|it| it == "host") && !ends_with(&["method", "file", "port"]);
    let is_of_database = is_database(&name);
    // Each address, and whether its surroundings say that it is that of a database.
    let mut found = in_urls(value, is_of_database);
    found.extend(in_pairs(value, is_of_database));
    // The driver of MySQL for Go.
    for (_, rest) in ["tcp(", "unix("].iter().filter_map(|lead| value.split_once(lead)) {
        found.extend(rest.split_once(")/").map(|(address, _)| (address, true)));
    }
    if found.is_empty() && (is_address || value.contains(':') || !ends_with(&NO_ADDRESSES)) {
        found.push((authority(value), is_address && is_of_database));
    }
    let mut all = Vec::new();
    for (list, is_sure) in found {
        for (host, port) in list.split(',').filter_map(parse) {
            let is_named = matches!(&host, Host::Named(it) if is_known(it));
            all.extend((is_sure || is_named || PORTS.contains(&port)).then_some(host));
        }
    }
    all
}

fn is_file(text: &str) -> bool {
    FILES.iter().any(|end| text.ends_with(end))
}

/// The words of a name, without the numbers at their ends.
fn words(name: &str) -> impl Iterator<Item = &str> {
    let all = name.split(|c: char| !c.is_ascii_alphanumeric());
    all.map(|word| word.trim_end_matches(|c: char| c.is_ascii_digit())).filter(|it| !it.is_empty())
}

fn in_urls(value: &str, is_of_database: bool) -> Vec<(&str, bool)> {
    let urls = value.split([' ', '\n', '"', '\'']).filter_map(|word| word.split_once("://"));
    let remote = urls.filter(|(scheme, _)| !scheme.contains("sqlite") && !scheme.ends_with("file"));
    remote.map(|(scheme, rest)| (authority(rest), is_of_database || is_database(scheme))).collect()
}

/// Reads `host=db dbname=shop`, `Server=db;Database=shop`, `mysql:host=db` and the query of a URL.
fn in_pairs(value: &str, is_of_database: bool) -> Vec<(&str, bool)> {
    let pairs = value.split([' ', '\n', ';', '?', '&']).filter_map(|pair| pair.split_once('='));
    let pairs = Vec::from_iter(pairs.map(|(key, it)| (key.to_lowercase(), it)));
    let is_sure = is_of_database
        || value.split_once(':').is_some_and(|(scheme, _)| is_database(scheme))
        || pairs.iter().any(|(key, it)| {
            ["dbname", "database", "catalog"].contains(&key.as_str()) || PORTS.contains(it)
        });
    let is_host = |key: &str| key.rsplit(':').next().is_some_and(|it| HOST_KEYS.contains(&it));
    let hosts = pairs.iter().filter(|(key, it)| is_host(key) && !(key == "source" && is_file(it)));
    hosts.map(|(_, it)| (it.trim_start_matches("tcp:"), is_sure)).collect()
}

/// Cuts the login and the path off an address. People do not always escape a password.
fn authority(text: &str) -> &str {
    let query = text.find('?').filter(|at| text[..*at].contains('/'));
    let text = &text[..query.unwrap_or(text.len())];
    let text = text.rsplit('@').next().unwrap_or(text).trim_start_matches("//");
    if text.starts_with('/') || text.contains(":/") {
        return text;
    }
    text.split(['/', '?', ';', '#']).next().unwrap_or(text)
}

/// Splits an address into host and port; `None` if it is none.
fn parse(address: &str) -> Option<(Host, &str)> {
    let address = address.trim_matches([' ', '"', '\'']);
    let (host, port) = match address.strip_prefix('[') {
        Some(rest) => {
            rest.split_once(']').map(|(host, port)| (host, port.trim_start_matches(':')))?
        }
        None if address.parse::<IpAddr>().is_ok() => (address, ""),
        None => address.split_once(':').unwrap_or((address, "")),
    };
    if port.starts_with("//") {
        return None;
    }
    let mut paths = [host, port].into_iter().map(|it| it.replace("%2F", "/"));
    if let Some(path) = paths.find(|it| it.starts_with('/')) {
        return Some((Host::Socket(path), ""));
    }
    let host = host.split('\\').next()?.to_lowercase();
    let is_name = host.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
        && host.contains(|c: char| c.is_ascii_alphabetic())
        && !["true", "false", "yes", "no", "none", "null"].contains(&host.as_str())
        && !port.starts_with(|c: char| !c.is_ascii_digit());
    match host.parse::<IpAddr>() {
        Ok(ip) if ip.is_loopback() || ip.is_unspecified() => Some((Host::Local, port)),
        Err(_) if host == "localhost" => Some((Host::Local, port)),
        Err(_) if !is_name => None,
        _ => Some((Host::Named(host), port)),
    }
}

#[cfg(test)]
mod tests {
    use super::{Host, hosts, is_cache, names_cache};

    #[test]
    fn redis_and_valkey_are_known_but_not_the_tools_beside_them() {
        for (image, program, expected) in [
            ("redis:7-alpine", "", true),
            ("r:5000/valkey/valkey@sha256:0", "", true),
            ("redis/redis-stack-server", "", true),
            ("own/queue:1", "/usr/bin/valkey-server", true),
            ("redis/redisinsight", "", false),
            ("redis_exporter", "redis-cli", false),
            ("postgres:redis", "", false),
        ] {
            assert_eq!(is_cache(image, program), expected, "{image}");
        }
        let variables = ["REDIS_HOST=a", "BROKER=rediss://a/0", "CACHE=a:6379", "DB_HOST=a"];
        let found = variables.map(|it| it.split_once('=').is_some_and(|(a, b)| names_cache(a, b)));
        assert_eq!(found, [true, true, true, false]);
    }

    #[test]
    fn a_database_is_known_by_the_variable_the_form_the_port_or_its_container() {
        for (variable, expected) in [
            ("DB_HOST=Far", "far"),
            ("PGHOST=a,b", "a b"),
            ("PAPERLESS_DBHOST=10.0.0.5", "10.0.0.5"),
            ("DB_HOSTNAME=far.example", "far.example"),
            ("DB_HOST_READ=far", "far"),
            ("GITEA__database__HOST=far:1234", "far"),
            ("STORE=postgresql+psycopg://u:p/@w@far:1/shop?user=a@b", "far"),
            ("STORE=mongodb://a:1,[fd00::1]:2/shop", "a fd00::1"),
            ("OPTS=-Xmx1g -Durl=jdbc:sqlserver://far;user=u", "far"),
            ("DB_URL=jdbc:oracle:thin:@far:1521/shop", "far"),
            ("STORE=host='far' dbname=shop", "far"),
            ("STORE=mysql:host=far", "far"),
            ("STORE=Data Source=tcp:far,1433;Initial Catalog=shop", "far"),
            ("STORE=u:p@tcp(far:1)/shop", "far"),
            ("STORE=far:5432/shop", "far"),
            ("INFLUX_URL=http://far:8086", "far"),
            ("UPSTREAM=postgres", "postgres"),
            ("DB_HOST=localhost:5432", "local"),
            ("DB_HOST=::1", "local"),
            ("DB_HOST=localhost:/run/my.sock", "/run/my.sock"),
            ("STORE=postgres://%2Frun%2Fpg/shop", "/run/pg"),
            ("STORE=postgres://?host=/run/pg", "/run/pg"),
            ("DB_HOST=", ""),
            ("DB_TYPE=postgres", ""),
            ("POSTGRES_USER=postgres", ""),
            ("POSTGRES_HOST_AUTH_METHOD=trust", ""),
            ("MYSQL_ROOT_HOST=10.0.0.1", ""),
            ("DB_PORT=5432", ""),
            ("DATABASE_URL=sqlite:///data/shop", ""),
            ("DATABASE_URL=file:./dev.db", ""),
            ("DATABASE_URL=data/db.sqlite3", ""),
            ("DB=Data Source=shop.db;Cache=Shared", ""),
            ("DB_HOST=far.db", "far.db"),
            ("SMTP_HOST=mail.example", ""),
            ("SENTRY_DSN=https://key@sentry.example/1", ""),
            ("TMDB_URL=https://api.example", ""),
            ("REDIS_DOWNLOAD_URL=http://download.example/redis.tar.gz", ""),
        ] {
            let (name, value) = variable.split_once('=').unwrap();
            let found = hosts(name, value, |it| it == "postgres").into_iter().map(|it| match it {
                Host::Local => "local".to_owned(),
                Host::Socket(text) | Host::Named(text) => text,
            });
            assert_eq!(Vec::from_iter(found).join(" "), expected, "{variable}");
        }
    }
}
