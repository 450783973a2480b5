//! What only the benches ask of a git server: HTTP, and a count of its requests.

use std::fs::{self, File};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use crate::support::needs::find_program;
use crate::support::{GitServer, Sandbox, free_address, wait_for};

/// Like [`GitServer::start`], with `git http-backend` behind a web server.
pub fn over_http(sandbox: &Sandbox) -> GitServer {
    let (address, base) = (free_address(), sandbox.root());
    let git = find_program("git").expect("git");
    let (root, git) = (base.display(), git.display());
    let backend = format!(
        "#!/bin/sh\nGIT_PROJECT_ROOT='{root}' GIT_HTTP_EXPORT_ALL=1 exec '{git}' http-backend\n"
    );
    fs::create_dir_all(base.join("www/cgi-bin")).expect("a folder");
    sandbox.write("www/cgi-bin/git", &backend);
    let mode = fs::Permissions::from_mode(0o755);
    fs::set_permissions(base.join("www/cgi-bin/git"), mode).expect("a mode");
    let log = base.join("httpd.log");
    let child = Command::new("busybox")
        .args(["httpd", "-f", "-p", &address.to_string(), "-h"])
        .arg(base.join("www"))
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(File::create(&log).expect("a log"))
        .spawn()
        .expect("httpd");
    let server = GitServer::of(child, address.port());
    wait_for("the web server", 300, || TcpStream::connect(address).ok());
    let url = format!("http://{address}/cgi-bin/git/remote.git");
    sandbox.git(&sandbox.host, &["remote", "set-url", "origin", &url]);
    server
}

/// The number of requests that the server of [`GitServer::start`] has had.
pub fn requests(sandbox: &Sandbox) -> u32 {
    let log = fs::read_to_string(sandbox.root().join("git-daemon.log")).expect("the log");
    log.matches("Request upload-pack").count().try_into().expect("a small number")
}
