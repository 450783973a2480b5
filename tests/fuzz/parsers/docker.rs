//! The parsers of what people write for docker, for `tests/fuzz`: env files, image names, docker's
//! own configuration. Runs no helper.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;

use serde_json::Value;

use crate::{Parser, folder, seen, text};
use renew_base::sys::exec::{Done, Exec, ExecError, Exit, Job};
use renew_base::sys::sha256::sha256;
use renew_base::text::dockerignore;
use renew_base::text::dotenv::{Assignment, assignments};
use renew_clients::docker::context::current;
use renew_clients::docker::credentials::{Credentials, Keychain};
use renew_clients::docker::dockerfile::Dockerfile;
use renew_clients::docker::reference::Reference;

pub(crate) const PARSERS: &[Parser] = &[
    Parser {
        name: "dotenv",
        sources: &["base/text/dotenv.rs"],
        words: &["export ", "=\"", "='", "\\'", "\\\"", " #"],
        pace_us: 10,
        read: dotenv,
    },
    Parser {
        name: "dockerfile",
        sources: &["clients/docker/dockerfile.rs"],
        words: &["FROM ", " AS a\n", "ARG A=", "${A:-", "COPY --from=", "\\\n", "RUN <<END\n"],
        pace_us: 10,
        read: dockerfile,
    },
    Parser {
        name: "dockerignore",
        sources: &["base/text/dockerignore.rs"],
        words: &["\n!", "**/", "/**", "*", "[a-z]", "\n#", "../", "docs/"],
        pace_us: 10,
        read: ignore_rules,
    },
    Parser {
        name: "image-name",
        sources: &["clients/docker/digest.rs", "clients/docker/reference.rs"],
        words: &["docker.io/", "index.docker.io/", "library/", "localhost/", "@sha256:", "sha256:"],
        pace_us: 5,
        read: image_name,
    },
    Parser {
        name: "docker-config",
        sources: &["clients/docker/context.rs", "clients/docker/credentials.rs"],
        words: &["\"credsStore\"", "\"credHelpers\"", "\"identitytoken\"", "\"currentContext\""],
        pace_us: 5,
        read: docker_config,
    },
];

/// Each name stands on its line, and is read as the same where it is written out alone.
fn dotenv(input: &[u8]) -> Option<u64> {
    let text = text(input);
    let all = assignments(&text);
    let n_lines = 1 + text.matches('\n').count();
    assert!(all.is_sorted_by_key(|one| one.line), "they come in the order of their lines");
    assert!(all.iter().all(|one| (1..=n_lines).contains(&one.line)), "they stand in the text");
    for one in &all {
        // What these would need to be written is for compose to say.
        if !one.value.contains(['\\', '\r']) {
            let written = format!("{}='{}'", one.key, one.value.replace('\'', "\\'"));
            assert_eq!(assignments(&written), [Assignment { line: 1, ..one.clone() }]);
        }
    }
    if all.is_empty() { None } else { seen(&all) }
}

/// What is shown of a name, and what an engine is asked for, means the same image of the same
/// registry.
fn image_name(input: &[u8]) -> Option<u64> {
    let read = Reference::parse(&text(input)).ok()?;
    assert_eq!(Reference::parse(&read.to_string()).as_ref(), Ok(&read), "what is shown reads back");
    if let Some(named) = read.named() {
        let listed = Reference::parse(&named.listed()).expect("an engine lists it so");
        let listed = listed.named().expect("it is no id");
        let whose = (listed.registry(), listed.repository(), listed.target());
        assert_eq!(whose, (named.registry(), named.repository(), named.target()), "{read}");
    }
    seen(&read)
}

/// A credential helper that says the same whatever it is asked.
struct Helper(Vec<u8>);

impl Exec for Helper {
    fn run(&self, _: &Job) -> Result<Done, ExecError> {
        Ok(Done { exit: Exit::Code(0), stdout: self.0.clone(), stderr: Vec::new() })
    }
}

/// Nobody gets what is kept for another registry.
fn docker_config(input: &[u8]) -> Option<u64> {
    let name = sha256("other");
    let context = folder().join("contexts/meta").join(name);
    fs::create_dir_all(&context).unwrap();
    for path in [folder().join("config.json"), context.join("meta.json")] {
        fs::write(path, input).unwrap();
    }
    let contexts = [None, Some("other".to_owned())].map(|said| current(&folder(), said).ok());
    let whole: Option<Value> = serde_json::from_slice(input).ok();
    let may_have = |host: &str| {
        let Some(whole) = &whole else { return true };
        let mut kept = whole["auths"].as_object().into_iter().flat_map(|auths| auths.keys());
        let has_helper = !whole["credsStore"].is_null() || !whole["credHelpers"].is_null();
        has_helper || kept.any(|key| key.contains(host))
    };
    let mut found = Vec::new();
    for auth_config in [None, Some(text(input).into_owned())] {
        let (config_dir, helper_env) = (folder(), Vec::new());
        let exec = Arc::new(Helper(input.to_vec()));
        let keychain = Keychain { config_dir, auth_config, helper_env, exec };
        for (registry, host) in [("docker.io", "index.docker.io"), ("ghcr.io", "ghcr.io")] {
            let answer = keychain.find(registry).map_err(|error| error.to_string());
            assert!(!matches!(answer, Ok(Some(_))) || may_have(host), "{registry} gets another's");
            found.push(answer);
        }
    }
    if whole.is_some() { seen(&(contexts, found)) } else { None }
}

/// Checks that a text stays as it is unless a base image is replaced.
fn dockerfile(input: &[u8]) -> Option<u64> {
    let text = text(input);
    let file = Dockerfile::read(&text, &BTreeMap::new());
    assert_eq!(file.with_bases(&BTreeMap::new()), text);
    let bases = file.bases(None);
    let others = bases.iter().flatten().map(|base| ((*base).to_owned(), "other".to_owned()));
    seen(&(file.with_bases(&others.collect()), &bases))
}

/// A path, and then rules: what is certainly excluded is also excluded by the last rule that matches.
fn ignore_rules(input: &[u8]) -> Option<u64> {
    let text = text(input);
    let (path, rules) = text.split_once('\n')?;
    let found =
        (dockerignore::Certain::read(rules).excludes(path), dockerignore::excludes(rules, path));
    assert_ne!(found, (true, false));
    seen(&found)
}
