//! The parsers of everything that a source of updates sends, for `tests/fuzz`.

use minisign_verify::PublicKey;
use semver::Version;

use crate::{Parser, seen, text};
use renew::update::download::{Download, redirect};
use renew::update::{cargo, versions};

pub(crate) const PARSERS: &[Parser] = &[Parser {
    name: "update-answer",
    sources: &["update/download.rs"],
    words: &["untrusted comment: ", "trusted comment: ", "v1.2.3-rc.1", "rust-version = \"", "://"],
    pace_us: 200,
    read: update_answer,
}];

/// It has signed the example in the corpus, over another file.
const CORPUS_PUBLIC_KEY: &str = "RWSuV3fkQS5MDg/8JBcLrC4vuLKplATSkP+z+hoorXK8R0XaahMpCM/0";

/// Reads the input as a signature, a redirect, a tag and a manifest.
fn update_answer(input: &[u8]) -> Option<u64> {
    let download = Download { binary: b"forged".to_vec(), signature: input.to_vec() };
    let keys = [PublicKey::from_base64(CORPUS_PUBLIC_KEY).unwrap()];
    let why = download.verify(&keys, &Version::new(1, 2, 3)).unwrap_err();
    let text = text(input);
    let next = redirect("https://example.org/a/b", &text);
    assert!(next.iter().all(|url| url.to_lowercase().starts_with("http")), "{next:?}");
    let version = versions::of_tag(&text);
    assert!(version.iter().all(|version| format!("v{version}") == text), "{version:?}");
    seen(&(why, next, version, cargo::rust_version(&text)))
}
