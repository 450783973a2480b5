//! A scripted registry that is far away, and demands a token for each repository.
//!
//! Each repository has `1.0.0`. Those whose name ends in an odd digit also have `1.1.0`.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use serde_json::json;

use super::image::{Machine, digest};
use renew_test_kit::fake_http::{self, Asked, Log, answer};

pub struct FarRegistry {
    pub address: String,
    pub log: Log,
    most_open: Arc<AtomicUsize>,
}

impl FarRegistry {
    /// Each answer takes the `latency`. `refuse` may name a status in place of that for a request with a token.
    pub fn start(
        latency: Duration,
        refuse: impl Fn(&str) -> Option<u16> + Send + Sync + 'static,
    ) -> FarRegistry {
        let (open, most_open) = (AtomicUsize::new(0), Arc::new(AtomicUsize::new(0)));
        let most = Arc::clone(&most_open);
        let (port, log) = fake_http::tcp(move |asked, out| {
            most.fetch_max(open.fetch_add(1, SeqCst) + 1, SeqCst);
            std::thread::sleep(latency);
            open.fetch_sub(1, SeqCst);
            let realm = format!(
                "Bearer realm=\"http://{}/token\"",
                asked.header("host").unwrap_or_default()
            );
            let (status, body) = reply(asked, &refuse);
            answer(out, status, &[("WWW-Authenticate", &realm)], &body);
        });
        FarRegistry { address: format!("127.0.0.1:{port}"), log, most_open }
    }

    /// The most requests that were open at a time.
    pub fn most_open(&self) -> usize {
        self.most_open.load(SeqCst)
    }
}

/// A stack with so many images, which the `registries` have in turn.
pub fn stack_of(registries: &[FarRegistry], n_images: usize) -> String {
    let line = |(n, at): (usize, &FarRegistry)| {
        format!("  s{n}: {{image: '{}/r{n}:1.0.0'}}\n", at.address)
    };
    format!(
        "services:\n{}",
        String::from_iter((0..n_images).zip(registries.iter().cycle()).map(line))
    )
}

fn reply(asked: &Asked, refuse: &dyn Fn(&str) -> Option<u16>) -> (u16, String) {
    if let Some((_, scope)) = asked.line.split_once("/token?scope=repository%3A") {
        return (200, json!({ "token": scope.split('%').next() }).to_string());
    }
    let [_, _, repository, kind, last] = asked.line.split('/').collect::<Vec<_>>()[..] else {
        return (404, String::new());
    };
    if asked.header("authorization") != Some(&format!("Bearer {repository}")) {
        return (401, String::new());
    }
    if let Some(status) = refuse(&asked.line) {
        return (status, String::new());
    }
    let platform = json!({ "os": "linux", "architecture": Machine::Here.architecture() });
    let config = json!({ "digest": digest(platform.to_string().as_bytes()), "size": 1 });
    let image = json!({ "config": config, "layers": [] });
    let body = match kind {
        "tags" if repository.ends_with(['1', '3', '5', '7', '9']) => {
            json!({ "tags": ["1.0.0", "1.1.0"] })
        }
        "tags" => json!({ "tags": ["1.0.0"] }),
        "blobs" => platform,
        _ if last.starts_with("sha256:") => image,
        _ => {
            json!({ "manifests": [{ "digest": digest(image.to_string().as_bytes()), "platform": platform }] })
        }
    };
    (200, body.to_string())
}
