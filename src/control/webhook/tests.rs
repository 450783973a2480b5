//! Signatures against the test vectors that their senders publish, and the memory of deliveries.

use std::time::Duration;

use chrono::DateTime;

use super::HookRefusal::{self, Forged, Limited, Replayed};
use super::{DeliveryId, HookProof, REMEMBERED_MAX, RecentHooks};
use crate::control::http::read_head;

/// From GitHub's "Validating webhook deliveries".
const SECRET: &str = "It's a Secret to Everybody";
const BODY: &str = "Hello, World!";
const HEX: &str = "757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17";

fn verify(fields: &str, body: &str, secret: &str, now_s: i64) -> Result<DeliveryId, HookRefusal> {
    let head = read_head(&mut format!("POST / HTTP/1.1\r\n{fields}\r\n\r\n").as_bytes()).unwrap();
    let mut proof = HookProof::find(&head, secret.as_bytes()).ok_or(Forged)?;
    proof.read_body(&mut body.as_bytes()).unwrap();
    proof.verify(DateTime::from_timestamp(now_s, 0).unwrap())
}

#[test]
fn a_signature_covers_the_body_and_no_header_changes_the_identity() {
    let first = verify(&format!("X-Hub-Signature-256: sha256={HEX}"), BODY, SECRET, 0).unwrap();
    for fields in [
        format!("X-Hub-Signature-256: sha256={HEX}\r\nX-GitHub-Delivery: another"),
        format!("X-Gitea-Signature: {HEX}"),
        format!("X-Hub-Signature: sha256={HEX}"),
        format!("X-Hub-Signature: sha1=00\r\nX-Hub-Signature-256: sha256={HEX}"),
        format!("x-forgejo-signature: {}", HEX.to_uppercase()),
    ] {
        assert_eq!(verify(&fields, BODY, SECRET, 0), Ok(first), "{fields}");
        assert_eq!(verify(&fields, "Hello, World?", SECRET, 0), Err(Forged), "{fields}");
        assert_eq!(verify(&fields, BODY, "another", 0), Err(Forged), "{fields}");
    }
}

#[test]
fn empty_and_partial_proofs_are_forged() {
    for fields in [
        "Host: renew".to_owned(),
        "X-Hub-Signature-256: sha256=".to_owned(),
        "X-Gitea-Signature: ".to_owned(),
        "X-Gitlab-Token: ".to_owned(),
        format!("X-Gitea-Signature: {}", &HEX[..62]),
        format!("X-Gitea-Signature: {HEX}0"),
        format!("X-Hub-Signature-256: sha1={HEX}"),
        format!("X-Gitlab-Token: {SECRET}x"),
        format!("Authorization: Bearer {SECRET}x"),
        format!("Authorization: Basic {SECRET}"),
        format!("X-Gitlab-Token: {}", &SECRET[..10]),
    ] {
        assert_eq!(verify(&fields, BODY, SECRET, 0), Err(Forged), "{fields}");
    }
}

#[test]
fn deliveries_with_a_token_differ_by_their_event() {
    let [first, again, second] = [1, 1, 2].map(|event| {
        let fields = format!("X-Gitlab-Token: {SECRET}\r\nX-Gitlab-Event-UUID: {event}");
        verify(&fields, BODY, SECRET, 0).unwrap()
    });
    assert!(first == again && first != second);
    assert!(verify(&format!("Authorization: Bearer {SECRET}"), BODY, SECRET, 0).is_ok());
}

#[test]
fn a_standard_signature_covers_the_id_and_the_time() {
    // The test vector of the Standard Webhooks libraries.
    let (secret, body) = ("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", r#"{"test": 2432232314}"#);
    let fields = "webhook-id: msg_p5jXN8AQM9LWM0D4loKWxJek\r\nwebhook-timestamp: 1614265330\r\n\
        webhook-signature: v1,b2xk v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=";
    let at = 1_614_265_330;
    assert!(verify(fields, body, secret, at + 300).is_ok());
    assert_eq!(verify(fields, body, secret, at + 301), Err(Replayed));
    assert_eq!(verify(fields, body, secret, at - 301), Err(Replayed));
    for (from, to) in [("msg_", "other_"), ("330", "331"), ("v1,", "v2,")] {
        assert_eq!(verify(&fields.replace(from, to), body, secret, at), Err(Forged), "{to}");
    }
}

#[test]
fn replays_and_floods_are_refused_per_path_with_bounded_memory() {
    let (mut recent, start, later) =
        (RecentHooks::default(), Duration::ZERO, Duration::from_secs(60));
    for number in 0..30 {
        assert_eq!(recent.check("/a", [number; 32], start), Ok(()));
        recent.remember("/a", [number; 32], start);
    }
    assert_eq!(recent.check("/a", [99; 32], start), Err(Limited));
    assert_eq!(recent.check("/a", [99; 32], later), Ok(()));
    assert_eq!(recent.check("/a", [0; 32], later), Err(Replayed));
    assert_eq!(recent.check("/b", [0; 32], start), Ok(()));
    (0..REMEMBERED_MAX).for_each(|_| recent.remember("/b", [0; 32], later));
    assert_eq!(recent.0.len(), REMEMBERED_MAX);
}
