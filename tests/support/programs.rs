//! Layers with this machine's PostgreSQL, proxies and sqlite3, and with the scripts of
//! `tests/programs`. Each holds only the files that its programs load.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::image::{Blob, Tar};
use super::run;

/// The commands of busybox that the scripts use, beside those of every image.
const APPLETS: &str = "chown cp date dd gzip httpd id ln mkdir mv rm sed seq su touch wc wget";
const NOTES: &str = include_str!("../programs/notes.sh");

/// What an image has beside busybox.
#[derive(Clone, Copy)]
pub enum Program {
    /// `/bin/database`, which starts PostgreSQL, and `psql`.
    Postgres,
    /// The same as its makers' image starts it, with `pg_isready` and `pg_dumpall`.
    PostgresWithPassword,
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
}

impl Program {
    pub(super) fn layer(self) -> Blob {
        let mut files = Files::default();
        files.text("/etc/passwd", "root:x:0:0::/:/bin/sh\npostgres:x:70:70::/:/bin/sh\n");
        files.text("/etc/group", "root:x:0:\npostgres:x:70:\n");
        match self {
            Program::Postgres => files.postgres(),
            Program::PostgresWithPassword => {
                files.postgres();
                for command in ["pg_isready", "pg_dump", "pg_dumpall"] {
                    files.command(&postgres_home().join("bin").join(command));
                }
                files.text("/bin/database", include_str!("../programs/postgres-password.sh"));
            }
            Program::Nginx => files.nginx(),
            Program::Caddy => files.command(Path::new("/usr/bin/caddy")),
            Program::Haproxy => files.command(Path::new("/usr/sbin/haproxy")),
            Program::Traefik => {
                // Its builds need the loader or nothing, and ldd fails on those that need nothing.
                files.libraries(Path::new("/bin/sh"));
                let traefik = fs::read(installed_traefik().expect("Traefik")).expect("its bytes");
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
        }
        files.layer()
    }

    /// Whether this machine has Traefik, which Debian does not package.
    pub fn has_traefik() -> bool {
        installed_traefik().is_some()
    }
}

fn installed_traefik() -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|folder| folder.join("traefik")).find(|file| file.is_file())
}

/// The folder of the newest PostgreSQL server of this machine.
fn postgres_home() -> PathBuf {
    let homes = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let servers = homes.map(|home| home.path()).filter(|home| home.join("bin/postgres").exists());
    servers.max().expect("PostgreSQL: run scripts/setup")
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
