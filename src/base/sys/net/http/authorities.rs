//! Finds the system's certificate authorities where Go's `crypto/x509`, and so docker, finds them.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::sys::disk::fs::text_or_empty;
use crate::sys::env;

/// The system's bundle of certificate authorities on Debian, Alpine and Arch. Wherever a file of
/// authorities is named, this one stands for all authorities of the system.
pub const SYSTEM_ROOTS: &str = "/etc/ssl/certs/ca-certificates.crt";

/// The bundles of the distributions. Only the first that exists counts.
const BUNDLES: &[&str] = &[
    SYSTEM_ROOTS,
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/pki/tls/cacert.pem",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/cert.pem",
];
/// The folders in which every file counts.
const FOLDERS: &str = "/etc/ssl/certs:/etc/pki/tls/certs";

/// No bundle of certificate authorities comes near this.
const BYTES_MAX: u64 = 4 * 1024 * 1024;
const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----";

/// The authorities in the file `roots`, normally [`SYSTEM_ROOTS`], as one PEM bundle. Whatever cannot
/// be read is left out. Returns `None` if nothing remains.
pub fn authorities(roots: &Path) -> Option<Vec<u8>> {
    bundle_of(&match roots == Path::new(SYSTEM_ROOTS) {
        true => system_files(env::var),
        false => vec![roots.to_owned()],
    })
}

/// `SSL_CERT_FILE` replaces the bundles, and `SSL_CERT_DIR` the folders.
fn system_files(env_var: impl Fn(&str) -> Option<OsString>) -> Vec<PathBuf> {
    let installed = || BUNDLES.iter().map(PathBuf::from).find(|path| path.is_file());
    let bundle = env_var("SSL_CERT_FILE").map(PathBuf::from).or_else(installed);
    let folders = env_var("SSL_CERT_DIR").unwrap_or_else(|| FOLDERS.into());
    let entries = std::env::split_paths(&folders).flat_map(fs::read_dir).flatten().flatten();
    // Most entries are links by hash to a file beside them, which is read anyway.
    let is_alias = |path: &Path| fs::read_link(path).is_ok_and(|to| to.iter().count() == 1);
    entries.map(|entry| entry.path()).filter(|path| !is_alias(path)).chain(bundle).collect()
}

/// Joins the certificates of these files, each once.
fn bundle_of(files: &[PathBuf]) -> Option<Vec<u8>> {
    let mut found = BTreeSet::new();
    for file in files {
        let text = text_or_empty(file, BYTES_MAX);
        let blocks = text.split(BEGIN).skip(1).filter_map(|rest| rest.split_once(END));
        found.extend(blocks.map(|(body, _)| body.split_ascii_whitespace().collect::<String>()));
    }
    found.retain(|body| STANDARD.decode(body).is_ok());
    let bundle: String = found.iter().map(|body| format!("{BEGIN}\n{body}\n{END}\n")).collect();
    (!bundle.is_empty()).then(|| bundle.into_bytes())
}

#[cfg(test)]
mod tests {
    use super::{BEGIN, END, bundle_of, system_files};

    #[test]
    fn the_file_and_the_folders_add_up_and_broken_parts_are_left_out() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        let block = |body: &str| format!("{BEGIN}\n{body}\n{END}\n");
        for (name, text) in [
            ("bundle", format!("# A\n{}{BEGIN}\ncut off\n{}", block("AA\r\nAA"), block("BBBB"))),
            ("one/any name", block("not base64!") + &block("CCCC") + &block("AAAA")),
            ("one/deeper/file", block("EEEE")),
            ("two/README", "no certificate".to_owned()),
            ("linked", block("DDDD")),
        ] {
            std::fs::create_dir_all(at(name).parent().unwrap()).unwrap();
            std::fs::write(at(name), text).unwrap();
        }
        std::os::unix::fs::symlink("../linked", at("two/link")).unwrap();
        let found = |file: &str, folders: &[&str]| {
            let folders = std::env::join_paths(folders.iter().map(|name| at(name))).unwrap();
            let files = system_files(|name| match name {
                "SSL_CERT_FILE" => Some(at(file).into()),
                _ => Some(folders.clone()),
            });
            bundle_of(&files).map(|bundle| String::from_utf8(bundle).unwrap())
        };
        let all = ["AAAA", "BBBB", "CCCC", "DDDD"].map(block).concat();
        assert_eq!(found("bundle", &["one", "missing", "two"]), Some(all));
        assert_eq!(found("missing", &["two"]), Some(block("DDDD")));
        assert_eq!(found("one", &["bundle"]), None);
    }
}
