//! Layers with this machine's databases, proxies, interpreters and supervisors, and with the scripts of
//! `tests/programs`. Each holds only the files that its programs load.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::image::{Blob, Tar};
use super::{project, run};

/// The commands of busybox that the scripts use, beside those of every image.
const APPLETS: &str = "chown cp date dd gzip httpd id ln mkdir mv rm sed seq su touch wc wget";
const NOTES: &str = include_str!("../programs/notes.sh");
const GUNICORN: &str =
    "#!/bin/sh\nexec /usr/bin/python3 -m gunicorn --chdir /srv -b :8080 \"$@\" shop:app\n";
const FPM_POOL: &str = "error_log = /dev/stderr\n[www]\nuser = root\nlisten = 127.0.0.1:9000\n\
    pm = static\npm.max_children = 1\n";
const FASTCGI_SITE: &str = "server { listen 8080; location / { fastcgi_pass 127.0.0.1:9000;
    fastcgi_param SCRIPT_FILENAME /srv/index.php; fastcgi_param REQUEST_METHOD GET; } }";

/// What an image has beside busybox. In each, `is-bad` succeeds if its tag is `bad`.
#[derive(Clone, Copy)]
pub enum Program {
    /// `/bin/database`, which starts PostgreSQL, and `psql`.
    Postgres,
    /// The same as its makers' image starts it, with `pg_isready` and `pg_dumpall`.
    PostgresWithPassword,
    /// `pgbench`.
    Pgbench,
    /// `mariadbd` and `mariadb`.
    MariaDb,
    /// `/bin/nginx`, which by default reads `/etc/nginx/conf.d`.
    Nginx,
    /// `/bin/caddy`.
    Caddy,
    /// `/bin/haproxy`.
    Haproxy,
    /// `/bin/traefik`.
    Traefik,
    /// `/bin/web`.
    Web,
    /// `/bin/notes` and `psql`.
    NotesOnPostgres,
    /// `/bin/notes` and `sqlite3`.
    NotesOnSqlite,
    /// `/bin/member`.
    Member,
    /// `/bin/till`.
    Till,
    /// `redis-server` and `redis-cli`.
    Redis,
    /// `php`, and the scripts in `/srv`.
    Php,
    /// `gunicorn` with `/srv/shop.py`, and s6 and supervisord, which can run it.
    Python,
    /// nginx and `php-fpm`, which `supervisord -c /srv/php.ini` runs.
    PhpBehindNginx,
}

impl Program {
    pub(super) fn layer(self) -> Blob {
        let mut files = Files::default();
        files.text("/etc/passwd", "root:x:0:0::/:/bin/sh\npostgres:x:70:70::/:/bin/sh\n");
        files.text("/etc/group", "root:x:0:\npostgres:x:70:\n");
        files.text("/bin/is-bad", "#!/bin/sh\nbusybox grep -q ':bad ' /VERSION\n");
        match self {
            Program::Postgres => files.postgres(),
            Program::PostgresWithPassword => {
                files.postgres();
                for command in ["pg_isready", "pg_dump", "pg_dumpall", "pg_restore"] {
                    files.command(&postgres_home().join("bin").join(command));
                }
                files.text("/bin/database", include_str!("../programs/postgres-password.sh"));
            }
            Program::Pgbench => files.command(&postgres_home().join("bin/pgbench")),
            Program::MariaDb => {
                files.command(Path::new("/usr/sbin/mariadbd"));
                files.commands(&["mariadb"]);
                files.put(Path::new("/tmp"), Entry::Folder);
            }
            Program::Nginx => files.nginx(),
            Program::Caddy => files.command(Path::new("/usr/bin/caddy")),
            Program::Haproxy => files.command(Path::new("/usr/sbin/haproxy")),
            Program::Traefik => {
                // Its builds need the loader or nothing, and ldd fails on those that need nothing.
                files.libraries(Path::new("/bin/sh"));
                let traefik = fs::read(Program::traefik().expect("Traefik")).expect("its bytes");
                files.put(Path::new("/bin/traefik"), Entry::File(traefik));
            }
            Program::Web => {
                files.nginx();
                files.text("/bin/web", include_str!("../programs/web.sh"));
            }
            Program::NotesOnPostgres => {
                files.command(&postgres_home().join("bin/psql"));
                files.text("/bin/notes", NOTES);
            }
            Program::NotesOnSqlite => {
                files.command(Path::new("/usr/bin/sqlite3"));
                files.text("/bin/notes", NOTES);
            }
            Program::Member => files.text("/bin/member", include_str!("../programs/member.sh")),
            Program::Till => files.text("/bin/till", include_str!("../programs/till.sh")),
            Program::Redis => files.commands(&["redis-server", "redis-cli"]),
            Program::Php => files.php(),
            Program::Python => files.python(),
            Program::PhpBehindNginx => files.php_behind_nginx(),
        }
        files.layer()
    }

    /// The Traefik that `scripts/traefik` has fetched, since Debian does not package it.
    pub fn traefik() -> Option<PathBuf> {
        Some(project().join("target/traefik")).filter(|it| it.is_file())
    }
}

/// The folder of the newest PostgreSQL server of this machine.
fn postgres_home() -> PathBuf {
    let homes = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let servers = homes.map(|home| home.path()).filter(|home| home.join("bin/postgres").exists());
    servers.max().expect("PostgreSQL: run scripts/setup")
}

/// The configuration of a supervisord with these names and commands.
fn supervised(programs: &[(&str, &str)]) -> String {
    let sections = programs
        .iter()
        .map(|(name, command)| format!("[program:{name}]\ncommand={command}\nautorestart=true\n"));
    format!("[supervisord]\nnodaemon=true\nuser=root\n{}", sections.collect::<String>())
}

/// The entries of a `folder` of this machine whose names begin with `prefix`.
fn named(folder: impl AsRef<Path>, prefix: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let found = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix));
    found.map(|entry| entry.path()).collect()
}

enum Entry {
    File(Vec<u8>),
    Link(PathBuf),
    Folder,
}

/// The content of a layer, by absolute path.
#[derive(Default)]
struct Files(BTreeMap<PathBuf, Entry>);

impl Files {
    fn put(&mut self, path: &Path, entry: Entry) {
        for folder in path.ancestors().skip(1).filter(|folder| folder.parent().is_some()) {
            self.0.insert(folder.to_owned(), Entry::Folder);
        }
        self.0.insert(path.to_owned(), entry);
    }

    fn text(&mut self, path: &str, text: &str) {
        self.put(Path::new(path), Entry::File(text.into()));
    }

    /// Takes a file of this machine, or a folder with all its files.
    fn copy(&mut self, path: &Path) {
        if let Ok(entries) = fs::read_dir(path) {
            entries.flatten().for_each(|entry| self.copy(&entry.path()));
        } else if !self.0.contains_key(path) {
            let bytes = fs::read(path)
                .unwrap_or_else(|cause| panic!("{}: {cause}: run scripts/setup", path.display()));
            self.put(path, Entry::File(bytes));
        }
    }

    /// Takes a program with its libraries, and links it into `/bin`.
    fn command(&mut self, path: &Path) {
        self.copy(path);
        self.libraries(path);
        let name = path.file_name().expect("a name");
        self.put(&Path::new("/bin").join(name), Entry::Link(path.to_owned()));
    }

    /// Takes the loader and the libraries of a program.
    fn libraries(&mut self, path: &Path) {
        let mut ldd = Command::new("ldd");
        ldd.arg(path);
        let listed = run(ldd).expect(0).stdout;
        for library in listed.split_whitespace().filter(|word| word.starts_with('/')) {
            self.copy(Path::new(library));
        }
    }

    fn commands(&mut self, names: &[&str]) {
        names.iter().for_each(|name| self.command(&Path::new("/usr/bin").join(name)));
    }

    fn php(&mut self) {
        self.commands(&["php"]);
        self.copy(Path::new("/usr/share/zoneinfo/UTC"));
        self.text("/srv/index.php", include_str!("../programs/index.php"));
        self.text("/srv/worker.php", include_str!("../programs/worker.php"));
    }

    fn php_behind_nginx(&mut self) {
        self.php();
        self.nginx();
        self.python();
        let fpm = named("/usr/sbin", "php-fpm").pop().expect("php-fpm: run scripts/setup");
        self.command(&fpm);
        self.put(Path::new("/bin/php-fpm"), Entry::Link(fpm));
        self.text("/srv/fpm.conf", FPM_POOL);
        self.text("/etc/nginx/conf.d/php.conf", FASTCGI_SITE);
        let programs = [("nginx", "nginx"), ("php", "php-fpm -FRn -y /srv/fpm.conf")];
        self.text("/srv/php.ini", &supervised(&programs));
    }

    fn python(&mut self) {
        self.commands(&["python3", "s6-svscan", "s6-supervise"]);
        let python = fs::canonicalize("/usr/bin/python3").expect("Python");
        let library = Path::new("/usr/lib").join(python.file_name().expect("a version"));
        self.copy(&library);
        named(library.join("lib-dynload"), "").iter().for_each(|module| self.libraries(module));
        for package in ["gunicorn", "supervisor", "pkg_resources", "packaging", "jaraco", "more_it"]
        {
            named("/usr/lib/python3/dist-packages", package).iter().for_each(|it| self.copy(it));
        }
        // The compiled files belong to sources of another age, and a name in a layer has 100 bytes.
        self.0.retain(|path, _| {
            let path = path.to_string_lossy();
            !path.contains("/__pycache__") && !path.contains("/config-3") && path.len() <= 100
        });
        self.text("/bin/gunicorn", GUNICORN);
        self.text(
            "/bin/supervisord",
            "#!/bin/sh\nexec /usr/bin/python3 -m supervisor.supervisord \"$@\"\n",
        );
        self.text("/srv/shop.py", include_str!("../programs/shop.py"));
        self.text("/srv/s6/shop/run", "#!/bin/sh\nexec gunicorn\n");
        self.text("/srv/shop.ini", &supervised(&[("shop", "gunicorn --preload")]));
        self.put(Path::new("/tmp"), Entry::Folder);
    }

    fn nginx(&mut self) {
        self.command(Path::new("/usr/sbin/nginx"));
        self.text("/etc/nginx/nginx.conf", include_str!("../programs/nginx.conf"));
        for folder in ["/etc/nginx/conf.d", "/tmp"] {
            self.put(Path::new(folder), Entry::Folder);
        }
    }

    fn postgres(&mut self) {
        let home = postgres_home();
        for command in ["postgres", "initdb", "psql"] {
            self.command(&home.join("bin").join(command));
        }
        for module in ["plpgsql.so", "dict_snowball.so"] {
            self.copy(&home.join("lib").join(module));
        }
        let share = Path::new("/usr/share/postgresql").join(home.file_name().expect("a version"));
        self.copy(&share);
        let (manual, extensions) = (share.join("man"), share.join("extension"));
        self.0.retain(|path, _| {
            let unused =
                path.parent() == Some(&extensions) && !path.to_string_lossy().contains("/plpgsql");
            !unused && !path.starts_with(&manual)
        });
        self.put(Path::new("/usr/share/zoneinfo"), Entry::Folder);
        // initdb asks for the locales.
        self.text("/bin/locale", "#!/bin/sh\necho C\n");
        self.text("/bin/database", include_str!("../programs/postgres.sh"));
    }

    fn layer(mut self) -> Blob {
        for applet in APPLETS.split(' ') {
            self.put(&Path::new("/bin").join(applet), Entry::Link("busybox".into()));
        }
        let mut tar = Tar::default();
        for (path, entry) in &self.0 {
            let name = &path.to_string_lossy()[1..];
            match entry {
                Entry::File(bytes) => tar.file(name, 0o755, bytes),
                Entry::Link(target) => tar.link(name, &target.to_string_lossy()),
                Entry::Folder => tar.folder(name),
            }
        }
        tar.finish().into()
    }
}
