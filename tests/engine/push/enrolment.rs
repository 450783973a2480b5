//! Invitations, renewal, expiry and revocation, against the real listener. Clocks are moved by
//! libfaketime.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::MetadataExt;
use std::process::Command;

use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::pki_types::pem::PemObject;
use serde_json::{Value, json};

use super::peer::{self, Code, Enrolment};
use super::{refusal, running, shell};
use crate::fixtures::clock;
use crate::support::{Output, Running, Sandbox, run, text, wait_for};

const REFUSED: &str = "the invitation is wrong, has expired or was used";

fn unenrolled() -> Option<(Sandbox, Running)> {
    let sandbox = Sandbox::open()?;
    sandbox.renew(["invite"]).fails_with("push.listen is not set");
    sandbox.takes_pushes();
    sandbox.as_operator("fleet init").expect(0);
    let daemon = sandbox.start_listener(&[]);
    Some((sandbox, daemon))
}

/// The findings of `renew doctor --json` under one name.
fn findings(doctor: Command, check: &str) -> Vec<String> {
    let document = run(doctor).json();
    let named =
        document["checks"].as_array().expect("checks").iter().filter(|one| one["name"] == check);
    named.map(|one| one["reason"].as_str().unwrap_or("ok").to_owned()).collect()
}

fn host_findings(sandbox: &Sandbox, env: &[(&str, &str)]) -> Vec<String> {
    findings(sandbox.renew_command(&["doctor", "--json"], env), "push")
}

fn fleet_findings(sandbox: &Sandbox, env: &[(&str, &str)]) -> Vec<String> {
    findings(sandbox.operator("ann", "--config none.json doctor --json", env), "fleet")
}

#[test]
fn an_invitation_works_once_and_only_if_unexpired_and_intact() {
    let Some((sandbox, _daemon)) = unenrolled() else { return };
    assert_eq!(host_findings(&sandbox, &[]), ["not_enrolled"]);
    sandbox.enrol_with(&sandbox.invite(&[], &clock("-16m"))).fails_with(REFUSED);

    let code = Code::parse(&sandbox.invite(&[], &[]));
    sandbox.enrol_with(&Code { pin: [7; 32], ..code }.reveal()).fails_with("lacks the key");
    for guess in 0..5 {
        sandbox.enrol_with(&Code { secret: [guess; 16], ..code }.reveal()).fails_with(REFUSED);
    }
    sandbox.enrol_with(&code.reveal()).fails_with("has no invitation");

    let code = sandbox.invite(&["--ttl", "1h"], &clock("-16m"));
    sandbox.enrol_with(&code).expect(0);
    sandbox.enrol_with(&code).fails_with(REFUSED);
    sandbox.as_operator("fleet init").fails_with("has a fleet already");
    sandbox.as_operator("fleet list").expect(0).shows(&[
        "web1",
        &sandbox.push_address(),
        "never",
        "ann",
    ]);

    let secret = code.rsplit('.').next().expect("a secret");
    let leaks = format!(
        "grep -rlF -e \"$(sed -n 3p ../state/pki/host.pem)\" ../ann || :
         grep -rlF -e \"$(sed -n 2p ../ann/renew/fleet/ca.key)\" -e '{secret}' ../state || :
         find ../ann ../state/pki -perm /077 ! -name lock"
    );
    assert_eq!(shell(&sandbox, &leaks), "");
}

#[test]
fn a_proof_is_bound_to_its_connection_and_consumes_the_invitation_at_once() {
    let Some((sandbox, _daemon)) = unenrolled() else { return };
    let code = Code::parse(&sandbox.invite(&[], &[]));
    let ca_cert = fs::read_to_string(sandbox.fleet_of("ann").join("ca.crt")).expect("a file");
    let mut link = Enrolment::open(&sandbox.push_address());
    let [of_operator, of_host] = link.proofs(code, &ca_cert, "web1");
    let request = json!({ "name": "web1", "ca_cert": ca_cert, "proof": of_operator });

    let replayed = sandbox.curl_listener("/v1/enrol", &["-k", "-d", &request.to_string()]);
    assert_eq!(refusal(replayed), "403 invitation_refused");
    let skipped = sandbox.curl_listener("/v1/certificate", &["-k", "-d", "{}"]);
    assert_eq!(refusal(skipped), "403 certificate_required");

    let (_, answer) = link.post("/v1/enrol", &request);
    assert_eq!(answer["proof"], of_host, "{answer}");
    assert!(!sandbox.state().join("pki/invitation.json").exists(), "consumed before the answer");
    assert_eq!(link.post("/v1/certificate", &json!({ "certificate": ca_cert })).0, 400);
    assert!(!sandbox.state().join("pki/host.pem").exists());
}

/// Enrols through a server with `key`, which reflects the operator's proof. Returns what it read.
fn intercept(sandbox: &Sandbox, code: &str, key: KeyPair) -> (Output, Option<Value>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let line = format!(
        "fleet add web1 --address {} --invitation {code}",
        listener.local_addr().expect("a port")
    );
    let server = std::thread::spawn(move || peer::reflect(&listener, &key));
    (sandbox.as_operator(&line).expect(1), server.join().expect("the server"))
}

#[test]
fn a_machine_in_the_middle_is_refused_even_with_the_key_of_the_host() {
    let Some((sandbox, _daemon)) = unenrolled() else { return };
    let code = sandbox.invite(&[], &[]);
    let (output, read) =
        intercept(&sandbox, &code, KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("a key"));
    output.fails_with("lacks the key");
    assert_eq!(read, None);

    let pending = fs::read(sandbox.state().join("pki/invitation.json")).expect("an invitation");
    let pending: Value = serde_json::from_slice(&pending).expect("JSON");
    let stolen = PrivatePkcs8KeyDer::from_pem_slice(text(&pending, "/key").as_bytes());
    let stolen =
        KeyPair::from_pkcs8_der_and_sign_algo(&stolen.expect("PEM"), &PKCS_ECDSA_P256_SHA256);
    let (output, read) = intercept(&sandbox, &code, stolen.expect("a key"));
    output.fails_with("did not prove");
    let mut link = Enrolment::open(&sandbox.push_address());
    assert_eq!(link.post("/v1/enrol", &read.expect("a request")).0, 403);
    sandbox.enrol_with(&code).expect(0);
}

#[test]
fn certificates_are_renewed_expire_and_survive_an_unset_clock() {
    let Some((sandbox, daemon)) = running() else { return };
    let push = |offset| run(sandbox.operator("ann", "push web1 --json", &clock(offset)));
    let file = sandbox.state().join("pki/host.pem");
    let first = fs::read(&file).expect("a file");
    assert_eq!([host_findings(&sandbox, &[]), fleet_findings(&sandbox, &[])], [["ok", "ok"]; 2]);
    push("+58d").hosts_are(&["ok"]);
    assert_eq!(fs::read(&file).expect("a file"), first, "not before two thirds");
    push("+91d").hosts_are(&["refused certificate_expired"]);
    assert_eq!(host_findings(&sandbox, &clock("+91d")), ["certificate_expired"]);

    drop(daemon);
    assert_eq!(host_findings(&sandbox, &clock("+61d")), ["certificate_due", "push_listener"]);
    assert_eq!(fleet_findings(&sandbox, &[]), ["ok", "unreachable"]);
    let daemon = sandbox.start_listener(&clock("@1970-01-02 00:00:00"));
    assert_eq!(fleet_findings(&sandbox, &[]), ["ok", "clock_wrong"]);
    push("+61d").hosts_are(&["ok"]);
    push("+91d").hosts_are(&["ok"]);

    drop(daemon);
    let _daemon = sandbox.start_listener(&clock("+366d"));
    let expired = push("+91d").hosts_are(&["refused certificate_expired"]);
    assert!(text(&expired, "/hosts/0/error/message").contains("operator.crt"));
    let code = sandbox.invite(&[], &clock("+366d"));
    let add = format!("fleet add web1 --address {} --invitation {code}", sandbox.push_address());
    run(sandbox.operator("ann", &add, &clock("+366d"))).expect(0);
    push("+366d").hosts_are(&["ok"]);
}

#[test]
fn a_host_that_cannot_be_renewed_accepts_revocations_and_refuses_requests_once_expired() {
    let Some((sandbox, daemon)) = running() else { return };
    sandbox.as_operator("fleet operator add bob --out-dir ../bob/renew/fleet").expect(0);
    drop(daemon);
    sandbox.as_operator("fleet operator remove bob").fails_with("cannot reach");
    let daemon = sandbox.start_listener(&[]);
    let pushed = run(sandbox.operator("ann", "push web1", &clock("+61d"))).expect(0);
    assert!(pushed.stderr.contains("is not renewed"), "{pushed}");
    run(sandbox.operator("bob", "push releases web1", &[])).fails_with("revocation list");

    drop(daemon);
    let _daemon = sandbox.start_listener(&clock("+91d"));
    assert_eq!(refusal(sandbox.curl_as_operator("/v1/health", &["-k"])), "403 certificate_expired");
}

#[test]
fn a_revocation_ends_a_push_that_is_still_uploading() {
    let Some((sandbox, _daemon)) = running() else { return };
    sandbox.as_operator("fleet operator add bob --out-dir ../bob/renew/fleet").expect(0);
    let upload = format!(
        "git commit-tree -m Late HEAD^{{tree}} >../id; git pack-objects -q --revs --stdout <../id >../pack
         cd ../bob/renew/fleet; top=../../..
         {{ head -c 20 $top/pack; until [ -e $top/go ]; do sleep 0.1; done; tail -c +21 $top/pack; }} |
         curl -s --noproxy '*' --cacert ca.crt --cert operator.crt --key operator.key -X POST -T - \
           -H Transfer-Encoding: -H Expect: -H \"Content-Length: $(wc -c <$top/pack)\" -H 'Renew-Run: late' \
           -H \"Renew-Commit: $(cat $top/id)\" -H \"Content-SHA256: $(sha256sum <$top/pack | head -c 64)\" \
           https://{}/v1/push",
        sandbox.push_address()
    );
    shell(&sandbox, "git config user.name Bob; git config user.email bob@example.org");
    let mut curl = Command::new("sh");
    curl.args(["-ec", &upload]).current_dir(sandbox.root().join("author"));
    let curl = Running::start(curl);
    wait_for("the upload", 300, || {
        (sandbox.curl_as_operator("/v1/runs/late", &[]).0 == 202).then_some(())
    });
    sandbox.as_operator("fleet operator remove bob").expect(0);
    sandbox.write("go", "");
    assert_eq!(curl.finish().json()["errors"][0]["reason"], "certificate_required");
}

#[test]
fn a_revocation_reaches_the_host_and_an_older_list_does_not_undo_it() {
    let Some((sandbox, daemon)) = running() else { return };
    let push = |name| run(sandbox.operator(name, "push web1 --json", &[]));
    let printed = run(sandbox.operator("bob", "fleet operator key", &[])).expect(0).stdout;
    let command = printed.rsplit_once("renew ").expect("a command").1.trim();
    sandbox.as_operator(&format!("{command} --out-dir ../for-bob")).expect(0).shows(&["no secret"]);
    assert_eq!(
        shell(&sandbox, "cp ../for-bob/* ../bob/renew/fleet; ls ../for-bob"),
        "ca.crt\nfleet.json\noperator.crt"
    );
    sandbox
        .as_operator("fleet operator add ci --out-dir ../ci/renew/fleet")
        .expect(0)
        .shows(&["key travels"]);
    push("bob").hosts_are(&["ok"]);
    run(sandbox.operator("bob", "fleet operator remove ci", &[])).fails_with("has no ca.key");

    sandbox.as_operator("fleet operator remove bob").expect(0);
    push("bob").hosts_are(&["refused certificate_revoked"]);
    let older = shell(&sandbox, "openssl crl -in ../state/pki/host.pem -CAfile ../for-bob/ca.crt");
    drop(daemon);
    sandbox.as_operator("fleet operator remove ci").fails_with("cannot reach");
    let _daemon = sandbox.start_listener(&[]);
    push("ci").hosts_are(&["ok"]);
    assert_eq!(
        shell(&sandbox, "grep -c 'X509 CRL' ../ci/renew/fleet/fleet.json"),
        "1",
        "ci has learnt of bob"
    );
    push("ann").hosts_are(&["ok"]);
    let body = json!({ "revocations": older }).to_string();
    assert_eq!(sandbox.curl_as_operator("/v1/certificate", &["-d", &body]).0, 200);
    push("ci").hosts_are(&["refused certificate_revoked"]);

    shell(&sandbox, "cp ../state/pki/host.pem ../old.pem");
    let code = sandbox.invite(&[], &[]);
    push("ann").hosts_are(&["ok"]);
    sandbox.enrol_with(&code).expect(0);
    push("ci").hosts_are(&["refused certificate_revoked"]);
    shell(&sandbox, "cp ../old.pem ../state/pki/host.pem");
    push("ann").hosts_are(&["refused certificate_revoked"]);
}

#[test]
fn a_bundle_enrols_a_host_and_a_wrong_bundle_is_reported() {
    let Some((sandbox, _daemon)) = unenrolled() else { return };
    let add = format!("fleet add web1 --address {}", sandbox.push_address());
    run(sandbox.operator("eve", "fleet init", &[])).expect(0);
    run(sandbox.operator("eve", &format!("{add} --out-dir ../of-eve"), &[])).expect(0);
    sandbox.as_operator(&format!("{add} --out-dir ../of-eve")).fails_with("exists");
    sandbox
        .as_operator(&format!("{add} --san web.example --out-dir ../web1"))
        .expect(0)
        .shows(&["key travels"]);
    sandbox.as_operator("fleet add web2 --address 127.0.0.1:1 --out-dir ../web2").expect(0);
    assert_eq!(
        sandbox.root().join("web1/host.pem").metadata().expect("a file").mode() & 0o777,
        0o600
    );
    let names = shell(&sandbox, "openssl x509 -in ../web1/host.pem -noout -ext subjectAltName");
    assert!(names.ends_with("DNS:web.example, URI:renew://host/web1"), "{names}");

    let install = |bundle| {
        shell(&sandbox, &format!("install -D -m 0600 ../{bundle}/host.pem ../state/pki/host.pem"))
    };
    install("of-eve");
    let wrong = sandbox
        .as_operator("push web1 --json")
        .expect(3)
        .hosts_are(&["refused certificate_unknown"]);
    for operator in ["ann", "eve"] {
        let subject = shell(
            &sandbox,
            &format!("openssl x509 -in ../{operator}/renew/fleet/ca.crt -noout -subject"),
        );
        assert!(
            text(&wrong, "/hosts/0/error/message").contains(&subject[subject.len() - 8..]),
            "{wrong}"
        );
    }
    install("web2");
    sandbox.as_operator(&add).fails_with("is that of web2");
    install("web1");
    sandbox.as_operator(&add).expect(0);
    shell(&sandbox, "grep -q web.example ../ann/renew/fleet/fleet.json");
    sandbox.as_operator("fleet remove web1").expect(0);
    sandbox.as_operator("push web1").fails_with("has no host web1");
    sandbox.as_operator(&add).fails_with("is revoked");
}

#[test]
fn a_restored_backup_does_not_undo_a_revocation() {
    let Some(sandbox) = Sandbox::open() else { return };
    let _daemon = sandbox.start_enrolled();
    for name in ["bob", "eve"] {
        sandbox
            .as_operator(&format!("fleet operator add {name} --out-dir ../{name}/renew/fleet"))
            .expect(0);
    }
    shell(&sandbox, "cp -a ../ann ../backup");
    sandbox.as_operator("fleet operator remove eve").expect(0);
    run(sandbox.operator("backup", "fleet operator remove bob", &clock("+1m"))).expect(0);
    for name in ["bob", "eve"] {
        run(sandbox.operator(name, "push releases web1", &[])).fails_with("revocation list");
    }
    let listed = run(sandbox.operator("backup", "fleet list --json", &[])).json();
    assert_eq!(listed["operators"].as_array().map(Vec::len), Some(1), "{listed}");
}
