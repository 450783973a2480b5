//! A registry process on a free loopback port. Images are pushed over HTTP, as by a remote build
//! machine, so the local engine does not have them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::net::TcpListener;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use super::image::{Blob, INDEX_TYPE, Image, MANIFEST_TYPE};
use super::wait_for;

/// Runs the registry until this shell's input ends, which it does even if the test is killed.
const GUARD: &str = r#"
"$program" serve "$1" >"$2" 2>&1 &
trap '' TERM
cat >/dev/null
kill $!
wait
"#;

/// A registry; it ends when dropped.
pub struct Registry {
    dir: PathBuf,
    host: String,
    port: u16,
    /// More lines of its configuration, below `http:` and after it.
    more: String,
    guard: Option<Child>,
    /// Keeps other tests off its port while it is down.
    reservation: Option<TcpListener>,
    /// A repository that has the blob, by the blob's digest.
    pushed: RefCell<BTreeMap<String, String>>,
}

impl Registry {
    /// Starts a registry with an empty store below `dir`.
    pub fn start(dir: &Path) -> Registry {
        fs::create_dir_all(dir).expect("a folder for the registry");
        Registry::with(dir, "127.0.0.1", String::new())
    }

    /// Starts a registry at another address of this host, with TLS (`cert.pem`, `key.pem`) and a
    /// password (`htpasswd`) from files in `dir`.
    pub fn start_secured(dir: &Path, host: &str) -> Registry {
        let at = dir.display();
        let more = format!(
            "  tls: {{certificate: \"{at}/cert.pem\", key: \"{at}/key.pem\"}}\n\
             auth: {{htpasswd: {{realm: r, path: \"{at}/htpasswd\"}}}}\n"
        );
        Registry::with(dir, host, more)
    }

    /// Starts a registry at an address of this host, with `more` lines below `http:` and after it.
    pub fn with(dir: &Path, host: &str, more: String) -> Registry {
        let (dir, host) = (dir.to_owned(), host.to_owned());
        let mut registry = Registry {
            dir,
            host,
            port: 0,
            more,
            guard: None,
            reservation: None,
            pushed: RefCell::default(),
        };
        registry.up();
        registry
    }

    /// Takes over the content of the registry in another folder.
    pub fn take_over(&self, store: &Path) {
        let mut copy = Command::new("cp");
        copy.arg("-a").arg(store.join(".")).arg(self.dir.join("store"));
        super::run(copy).expect(0);
    }

    /// `127.0.0.1:PORT`.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Its log since its last start, with a line for each request.
    pub fn log(&self) -> String {
        fs::read_to_string(self.dir.join("log")).expect("a log")
    }

    /// Ends the process; what was pushed stays.
    pub fn down(&mut self) {
        if let Some(mut guard) = self.guard.take() {
            drop(guard.stdin.take());
            guard.wait().expect("the registry's guard");
            self.reservation = super::port::reserve(&self.address()).ok();
        }
    }

    /// Starts the process again, on the port it had.
    pub fn up(&mut self) {
        let (config, log) = (self.dir.join("config.yml"), self.dir.join("log"));
        let text = format!(
            "version: 0.1\nlog: {{level: info}}\nstorage: {{filesystem: {{rootdirectory: \
             \"{}\"}}}}\nhttp:\n  addr: \"{}\"\n{}",
            self.dir.join("store").display(),
            self.address(),
            self.more
        );
        fs::write(&config, text).expect("the registry's configuration");
        let _ = fs::remove_file(&log);
        let guard = Command::new("/bin/sh")
            .env("program", super::prerequisites::registry().expect("a registry"))
            .args(["-c", GUARD, "guard"])
            .args([&config, &log])
            // Its heap is tiny, so by default it collects garbage all the time.
            .env("GOGC", "800")
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()
            .expect("the registry's guard");
        self.guard = Some(guard);
        self.port = wait_for("the registry to listen", 120, || {
            port_in(&fs::read_to_string(&log).unwrap_or_default(), &self.host)
        });
    }

    /// Pushes an image under `repository:tag` and gives the digest of its manifest.
    pub fn push(&self, repository: &str, tag: &str, image: &Image) -> String {
        let base = format!("http://{}/v2/{repository}", self.address());
        for blob in &image.blobs {
            let name = &blob.digest;
            // A blob that the registry has is mounted, not sent again (OCI distribution spec).
            let mount = match self.pushed.borrow_mut().insert(name.clone(), repository.to_owned()) {
                Some(from) => format!("?mount={name}&from={from}"),
                None => String::new(),
            };
            let begun =
                ureq::post(format!("{base}/blobs/uploads/{mount}")).send_empty().expect("begin");
            if begun.status() == 201 {
                continue;
            }
            let place = begun.headers().get("location").expect("a place").to_str().expect("text");
            ureq::put(format!("{place}&digest={name}")).send(&blob.bytes[..]).expect("send a blob");
        }
        self.put(repository, tag, MANIFEST_TYPE, &image.manifest);
        image.manifest.digest.clone()
    }

    /// Pushes images without a tag, and an index of them under `repository:tag`.
    pub fn push_index(&self, repository: &str, tag: &str, images: &[&Image], index: &Blob) {
        for image in images {
            self.push(repository, &image.manifest.digest, image);
        }
        self.put(repository, tag, INDEX_TYPE, index);
    }

    fn put(&self, repository: &str, reference: &str, kind: &str, manifest: &Blob) {
        ureq::put(format!("http://{}/v2/{repository}/manifests/{reference}", self.address()))
            .header("content-type", kind)
            .send(&manifest.bytes[..])
            .expect("send the manifest");
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        self.down();
    }
}

/// Parses the port from the registry's "listening on" line.
fn port_in(log: &str, host: &str) -> Option<u16> {
    let (_, rest) = log.split_once(&format!("listening on {host}:"))?;
    let digits: String = rest.chars().take_while(char::is_ascii_digit).collect();
    digits.parse().ok()
}
