//! The position of a signature in a commit, and the bytes that it covers. The commits are written
//! byte by byte, as anyone with push access could write them.

use std::fs;

use crate::git::fixture::{World, write};
use crate::git::signatures::{
    Agent, export, fingerprint, gpg, gpg_home, gpg_key, list, ssh_key, tool, verdict,
};

/// A signer, and the expected result of verifying their signature.
struct Signer<'s> {
    name: &'s str,
    /// Options for gpg; `None` for an ssh key.
    gpg: Option<&'s [&'s str]>,
    /// The date of the commit, in seconds since 1970.
    at: u64,
    expected: Result<(), &'s str>,
}

const IN_2024: u64 = 1_709_208_000;
const IN_2099: u64 = 4_075_000_000;

/// A commit without a signature.
fn payload(world: &World, at: u64) -> String {
    let rev = |name: &str| world.git(&world.host, &["rev-parse", name]);
    let who = format!("Ada <ada@example.org> {at} +0000");
    format!(
        "tree {}\nparent {}\nauthor {who}\ncommitter {who}\n\nsigned\n",
        rev("HEAD^{tree}"),
        rev("HEAD")
    )
}

/// Signs `payload` as this signer.
fn signature(world: &World, signer: &Signer<'_>, payload: &[u8]) -> String {
    let at = |name: &str| world.root.path().join(name);
    fs::write(at("payload"), payload).unwrap();
    let _ = fs::remove_file(at("payload.sig"));
    match signer.gpg {
        None => {
            tool(
                world,
                "ssh-keygen",
                &["-q", "-Y", "sign", "-n", "git", "-f", signer.name, "payload"],
            );
        }
        Some(how) => {
            let out = ["--armor", "--output", "payload.sig", "--local-user", signer.name];
            gpg(world, &[how, &out, &["--detach-sign", "payload"]].concat());
        }
    }
    fs::read_to_string(at("payload.sig")).unwrap()
}

/// Formats a signature as a commit header.
fn header(name: &str, signature: &str) -> Vec<u8> {
    format!("{name} {}\n", signature.trim_end().replace('\n', "\n ")).into_bytes()
}

/// Appends headers to those of a commit.
fn with_headers(payload: &[u8], headers: &[Vec<u8>]) -> Vec<u8> {
    let end = payload.windows(2).position(|two| two == b"\n\n").unwrap() + 1;
    [&payload[..end], &headers.concat(), &payload[end..]].concat()
}

/// Writes a commit into the host's repository, and returns its id.
fn commit(world: &World, raw: &[u8]) -> String {
    let path = world.root.path().join("raw");
    fs::write(&path, raw).unwrap();
    let args = ["hash-object", "-t", "commit", "--literally", "-w", path.to_str().unwrap()];
    world.git(&world.host, &args)
}

/// Checks every placement of a signature in a commit, for each of these signers.
fn check_placements(world: &World, signers: &std::path::Path, all: &[Signer<'_>]) {
    let good = &all[0];
    let foreign = signature(world, good, b"tree of another commit");
    for signer in all {
        let payload = payload(world, signer.at).into_bytes();
        let own = signature(world, signer, &payload);
        let [sha1, sha256] = ["gpgsig", "gpgsig-sha256"];
        let bad = Err("bad_signature");
        for (headers, expected) in [
            (vec![header(sha1, &own)], signer.expected),
            (vec![header(sha256, &own)], bad),
            (vec![header(sha1, &own), header(sha256, &own)], bad),
            (vec![header(sha1, &own), header(sha256, &foreign)], bad),
            (vec![header(sha256, &foreign), header(sha1, &own)], bad),
            (vec![header(sha256, &own), header(sha1, &foreign)], bad),
            (vec![header(sha1, &foreign), header(sha1, &own)], bad),
            (vec![header(sha1, &own), header(sha1, &own)], bad),
            (vec![header(sha1, &foreign)], bad),
            (vec![], Err("unsigned")),
        ] {
            let id = commit(world, &with_headers(&payload, &headers));
            let said = verdict(world, signers, &id);
            let told = said.as_ref().copied().map_err(|problem| problem.cause.key());
            let shown = String::from_utf8(headers.concat()).unwrap();
            assert_eq!(told, expected, "{}: {said:?}\n{shown}", signer.name);
        }
    }
}

#[test]
fn one_ssh_signature_is_checked_and_no_other() {
    if !renew_test_kit::needs::programs(&["ssh-keygen"]) {
        return;
    }
    let world = World::with(&[("a", "1")]);
    let [good, old, early, _unlisted, gone] =
        ["good", "old", "early", "unlisted", "gone"].map(|name| ssh_key(&world, name));
    let signers = list(
        &world,
        &format!(
            "good@x {good}old@x valid-before=\"20250101\" {old}\
             early@x valid-after=\"20990101\" {early}# left: gone@x {gone}"
        ),
    );
    let signer = |name, at, expected| Signer { name, gpg: None, at, expected };
    check_placements(
        &world,
        &signers,
        &[
            signer("good", IN_2024, Ok(())),
            // Commits dated back or forward to a time at which the key is valid.
            signer("old", IN_2024, Err("key_expired")),
            signer("early", IN_2099, Err("key_expired")),
            signer("unlisted", IN_2024, Err("unknown_signer")),
            signer("gone", IN_2024, Err("unknown_signer")),
        ],
    );
}

#[test]
fn one_openpgp_signature_is_checked_and_no_other() {
    if !renew_test_kit::needs::programs(&["gpg", "gpg-agent"]) {
        return;
    }
    let world = World::with(&[("a", "1")]);
    let _agent = Agent(&world);
    let [good, unlisted, gone] = ["Good", "Unlisted", "Gone"].map(|name| gpg_key(&world, name));
    let in_2020 = ["--faked-system-time", "20200101T000000"];
    let in_2099 = ["--faked-system-time", "20990101T000000"];
    gpg(&world, &[&in_2020[..], &["--quick-gen-key", "Old", "ed25519", "sign", "1d"]].concat());
    gpg(&world, &[&in_2099[..], &["--quick-gen-key", "Early", "ed25519", "sign", "0"]].concat());
    let [old, early] = ["Old", "Early"].map(|name| fingerprint(&world, name));
    // Creating the key took time, and gpg does not sign with a key from the future.
    let later_in_2020 = ["--faked-system-time", "20200101T010000"];
    let later_in_2099 = ["--faked-system-time", "20990101T010000"];
    let signer = |name, gpg, at, expected| Signer { name, gpg: Some(gpg), at, expected };
    let by_gone = signer(&gone, &[], IN_2024, Err("key_revoked"));
    let keys = export(&world, &[], &[&good, &old, &early, &gone]);
    // gpg 2.2 does not import a key from the future. Version 2.4 does, and rejects its signature.
    let mut by_early = signer(&early, &later_in_2099, IN_2099, Err("unknown_signer"));
    let version = std::process::Command::new("gpg").arg("--version").output().unwrap().stdout;
    if !version.starts_with(b"gpg (GnuPG) 2.2.") {
        by_early.expected = Err("bad_signature");
    }
    let all = [
        signer(&good, &[], IN_2024, Ok(())),
        signer(&old, &later_in_2020, IN_2024, Err("key_expired")),
        by_early,
        signer(&unlisted, &[], IN_2024, Err("unknown_signer")),
    ];
    check_placements(&world, &keys, &all);
    // A revoked key cannot sign, so the revocation goes into a separate keyring.
    let payload = payload(&world, IN_2024).into_bytes();
    let signed =
        with_headers(&payload, &[header("gpgsig", &signature(&world, &by_gone, &payload))]);
    let id = commit(&world, &signed);
    assert_eq!(verdict(&world, &keys, &id), Ok(()));
    let made = gpg_home(&world).join(format!("openpgp-revocs.d/{gone}.rev"));
    let text = fs::read_to_string(made).unwrap().replace(":-----BEGIN", "-----BEGIN");
    write(&world.root.path().join("revoked"), &text);
    // Restore the signing keyring: one with a stolen key would not have the revocation.
    let keyring = gpg_home(&world).join("pubring.kbx");
    let unrevoked = fs::read(&keyring).unwrap();
    gpg(&world, &["--import", "revoked"]);
    let keys = export(&world, &[], &[&good, &gone]);
    fs::write(&keyring, unrevoked).unwrap();
    let problem = verdict(&world, &keys, &id).unwrap_err();
    assert_eq!(Err(problem.cause.key()), by_gone.expected);
    check_placements(&world, &keys, &[signer(&good, &[], IN_2024, Ok(())), by_gone]);
    // A signed message is no signature of a commit, whatever its armor says.
    write(&world.root.path().join("message"), "hello");
    let out = ["--armor", "--output", "message.asc", "--local-user", &good, "--sign", "message"];
    gpg(&world, &out);
    let message = fs::read_to_string(world.root.path().join("message.asc")).unwrap();
    for text in [message.clone(), message.replace("PGP MESSAGE", "PGP SIGNATURE")] {
        let id = commit(&world, &with_headers(&payload, &[header("gpgsig", &text)]));
        assert!(verdict(&world, &keys, &id).is_err(), "{text}");
    }
}

#[test]
fn unusual_commits_that_git_verifies_are_accepted() {
    if !renew_test_kit::needs::programs(&["ssh-keygen"]) {
        return;
    }
    let world = World::with(&[("a", "1")]);
    let ada = ssh_key(&world, "ada");
    let signers = list(&world, &format!("ada@example.org {ada}"));
    let ada = Signer { name: "ada", gpg: None, at: IN_2024, expected: Ok(()) };
    let plain = payload(&world, IN_2024);
    let (head, _) = plain.split_once("\n\n").unwrap();
    let parent = head.lines().nth(1).unwrap();
    let merged = "mergetag object 1\n type commit\n \n gpgsig no header\n -----BEGIN SSH SIGNATURE-----\n  x";
    let block = "-----BEGIN SSH SIGNATURE-----\nAAAA\n-----END SSH SIGNATURE-----\n";
    let payloads: Vec<Vec<u8>> = vec![
        plain.clone().into_bytes(),
        plain.replacen(parent, &format!("{parent}\n{parent}"), 1).into_bytes(),
        format!("{head}\n{merged}\n\nMerged\n").into_bytes(),
        [head.as_bytes(), b"\nencoding ISO-8859-1\n\ncaf\xe9\n"].concat(),
        format!("{head}\n\nQuoted\n\ngpgsig {block}\n{block}").into_bytes(),
        format!("{head}\n\none\r\n\r\ntwo\r\n").into_bytes(),
        format!("{head}\nodd header\n  two blanks\n \n\tno\n\nno end of line").into_bytes(),
        format!("{head}\n\n").into_bytes(),
    ];
    let setting = format!("gpg.ssh.allowedSignersFile={}", signers.display());
    for payload in payloads {
        let own = header("gpgsig", &signature(&world, &ada, &payload));
        let shown = String::from_utf8_lossy(&payload).into_owned();
        let raw = with_headers(&payload, &[own]);
        let id = commit(&world, &raw);
        world.git(&world.host, &["-c", &setting, "verify-commit", &id]);
        assert_eq!(verdict(&world, &signers, &id), Ok(()), "{shown}");
        // One byte more, at the end.
        let changed = commit(&world, &[&raw[..], b"\n"].concat());
        assert_eq!(
            verdict(&world, &signers, &changed).unwrap_err().cause.key(),
            "bad_signature",
            "{shown}"
        );
    }
}

#[test]
fn a_commit_cannot_be_replaced_by_a_signed_one() {
    if !renew_test_kit::needs::programs(&["ssh-keygen"]) {
        return;
    }
    let world = World::with(&[("a", "1")]);
    let ada = ssh_key(&world, "ada");
    let signers = list(&world, &format!("ada@example.org {ada}"));
    let ada = Signer { name: "ada", gpg: None, at: IN_2024, expected: Ok(()) };
    let payload = payload(&world, IN_2024).into_bytes();
    let own = header("gpgsig", &signature(&world, &ada, &payload));
    let signed = commit(&world, &with_headers(&payload, &[own]));
    let unsigned = commit(&world, &payload);
    world.git(&world.host, &["replace", &unsigned, &signed]);
    assert_eq!(verdict(&world, &signers, &signed), Ok(()));
    assert_eq!(verdict(&world, &signers, &unsigned).unwrap_err().cause.key(), "unsigned");
}
