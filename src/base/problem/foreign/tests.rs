//! Messages of other programs, and their translations.

use super::compose::{error_summary, missing_env_file, touches_only};
use super::engine::{StatusText, taken_name};
use super::git::{GitMessage, KeygenMessage};
use super::pull::pull_cause;
use crate::problem::Cause;

#[test]
fn messages_of_git() {
    let table = [
        (GitMessage::Denied, "git@host: Permission denied (publickey)."),
        (GitMessage::NoRepository, "fatal: repository 'https://host/x/' not found"),
        (GitMessage::NoRemoteRef, "fatal: couldn't find remote ref main"),
        (GitMessage::UntrustedHostKey, "Host key verification failed."),
        (GitMessage::FileTransport, "fatal: transport 'file' not allowed"),
        (GitMessage::UnknownOption, "error: unknown option `no-write-fetch-head'"),
        (GitMessage::UnknownRevision, "fatal: ambiguous argument 'HEAD': unknown revision or path"),
        (GitMessage::DubiousOwnership, "fatal: detected dubious ownership in repository"),
        (GitMessage::Locked, "fatal: Unable to create 'index.lock': File exists."),
        (GitMessage::Corrupt, "fatal: loose object 1a is corrupt"),
        (GitMessage::MalformedTree, "fatal: too-short tree object"),
        (GitMessage::SmudgeFailed, "fatal: a: smudge filter lfs failed"),
        (GitMessage::CleanFailed, "fatal: a: clean filter 'lfs' failed"),
    ];
    for (expected, output) in table {
        for (message, _) in table {
            assert_eq!(message.is_in(output), message == expected, "{message:?} in {output}");
        }
    }
}

#[test]
fn messages_of_ssh_keygen() {
    let table = [
        (KeygenMessage::Expired, "allowed:1: key has expired: verify time 2"),
        (KeygenMessage::Revoked, "Key is revoked"),
        (KeygenMessage::UnknownSigner, "No principal matched."),
        (KeygenMessage::NoAccount, "No user exists for uid 54321"),
    ];
    for (expected, output) in table {
        for (message, _) in table {
            assert_eq!(message.is_in(output), message == expected, "{message:?} in {output}");
        }
    }
}

#[test]
fn status_texts() {
    use StatusText::{HealthStarting, Unhealthy, UpUnderOneMinute, UpUnderTwoMinutes};
    let facts = [Unhealthy, HealthStarting, UpUnderOneMinute, UpUnderTwoMinutes];
    for (status, expected) in [
        ("Up Less than a second (health: starting)", [false, true, true, true]),
        ("Up About a minute (unhealthy)", [true, false, false, true]),
        ("Up 2 minutes (healthy)", [false; 4]),
        ("Exited (1) 5 seconds ago", [false; 4]),
    ] {
        assert_eq!(facts.map(|fact| fact.is_in(status)), expected, "{status}");
    }
}

#[test]
fn an_uptime_is_never_overestimated() {
    for (status, seconds) in [
        ("Up Less than a second", 0),
        ("Up 45 seconds (healthy)", 45),
        ("Up About a minute", 60),
        ("Up 7 minutes", 420),
        ("Up 2 hours", 3600),
        ("Up 3 fortnights", 0),
        ("Restarting (1) 5 seconds ago", 0),
    ] {
        assert_eq!(super::engine::least_uptime(status).num_seconds(), seconds, "{status}");
    }
}

#[test]
fn causes_of_failed_pulls() {
    for (message, expected) in [
        ("pull access denied for web, repository does not exist", Cause::PullDenied),
        ("manifest for denied not found", Cause::ImageNotFound),
        ("dial tcp: i/o timeout", Cause::PullNetwork),
        ("geofence.example is odd", Cause::PullFailed),
    ] {
        assert_eq!(pull_cause(message, &["denied"]), expected, "{message}");
    }
}

#[test]
fn missing_env_files() {
    for (output, expected) in [
        ("env file /a.env not found: stat", Some("/a.env")),
        ("Couldn't find env file: /a.env\nmore", Some("/a.env")),
        ("env file /a.env is odd", None),
    ] {
        assert_eq!(missing_env_file(output), expected, "{output}");
    }
}

#[test]
fn a_summary_has_no_progress_and_no_variable_names() {
    let output = " Container a Creating\n\nlevel=warning The X variable is not set\n\
                  Error response from daemon: one\ntwo";
    assert_eq!(error_summary(output), "one; two");
    let of_compose_5 = " Volume p_data Creating \n Volume p_data Created \n \
                        service:web:1 Error response from daemon: one \nError response from daemon: one";
    assert_eq!(error_summary(of_compose_5), "one");
}

#[test]
fn a_dry_run_of_compose_names_the_affected_containers() {
    for (line, alone) in [
        (" DRY-RUN MODE -  Container p-db-1  Running", true),
        (" DRY-RUN MODE -  Container p-mig-1  Created", true),
        (" DRY-RUN MODE -  Container p-web-1  Recreate", true),
        ("DRY-RUN MODE - Container p-web-1 Recreated", true),
        ("time=x level=warning msg=\"found orphan containers\"", true),
        (" DRY-RUN MODE -  Container p-db-1  Recreate", false),
        (" DRY-RUN MODE -  Container p-new-1  Creating", false),
        (" DRY-RUN MODE -  Container p-db-1  Starting", false),
        (" DRY-RUN MODE -  Network p_default  Removed", false),
        (" DRY-RUN MODE -  Volume p_data  Removing", false),
        (" DRY-RUN MODE -  Volume p_data  Created", true),
        (" DRY-RUN MODE -  Network p_side  Creating", true),
    ] {
        assert_eq!(touches_only(line, |name| name == "p-web-1", &[]), alone, "{line}");
    }
    let both = "Container a Recreate\nContainer b Running\ncould not find the file";
    let only = |own: &str, others: &[&str]| touches_only(both, |name| name == own, others);
    assert!(only("a", &["b"]) && !only("b", &["a"]));
    assert!(!only("a", &["b", "c"]), "compose did not get that far");
}

#[test]
fn a_name_conflict_is_recognised() {
    let words = "Conflict. The container name \"/8c084e4d193b_p-a-1\" is already in use by \
                     container \"9fa1\". You have to remove (or rename) that container";
    assert_eq!(taken_name(words), Some("8c084e4d193b_p-a-1"));
    assert_eq!(taken_name("port is already allocated"), None);
}

#[test]
fn an_error_ends_where_it_would_quote_an_env_file() {
    for (said, shown) in [
        (r#"line 1: unexpected character "$" in variable name "a$b=c""#, "in variable name ***"),
        (r#"unexpected character "\x00" in variable name "P\x00W\x00""#, "saved as UTF-8"),
        (r#"character "\x00" in variable name "\x00GITCRYPT\x00\xe1""#, "git-crypt has locked it"),
        ("/a/.env: line 2: unterminated quoted value 'plum", "unterminated quoted value ***"),
        (r#"failed to read /a/.env: Invalid template: "${plum""#, "Invalid template ***"),
        ("invalid env file: invalid utf8 bytes at line 1: [255 254 80 0]", "saved as UTF-8"),
        ("invalid env file: no variable name on line '=plum'", "no variable name on line ***"),
        ("invalid env file: variable 'a plum' contains whitespaces", "variable ' ***"),
        ("service web has neither an image\nnor a build", "neither an image\nnor a build"),
    ] {
        let cut = super::compose::without_env_text(said);
        assert!(cut.ends_with(shown), "{cut}");
    }
}
