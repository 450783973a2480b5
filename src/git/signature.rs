//! Which signature a commit carries, and what the tools that check one say. Checks nothing itself.

use crate::problem::foreign::git::KeygenMessage;

use chrono::{DateTime, Utc};

/// What kind of signature a commit carries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    /// Made by `ssh-keygen -Y sign`.
    Ssh,
    /// Made by gpg.
    OpenPgp,
    /// Anything else, such as X.509.
    Other,
}

/// Why a signature does not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Flaw {
    /// It is not by one of the allowed keys.
    Unknown,
    /// The key, or the signature, is past its end or before its beginning.
    Expired,
    /// The owner of the key has called it back.
    Revoked,
    /// It does not fit the commit, or is no signature at all.
    Bad,
}

/// A signed commit, taken apart.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Signed {
    /// What kind of signature it is.
    pub(super) format: Format,
    /// The signature as the tool made it.
    pub(super) signature: Vec<u8>,
    /// What it was made of: the commit without the signature.
    pub(super) payload: Vec<u8>,
    /// When the commit says that it was made.
    pub(super) made_at: DateTime<Utc>,
}

/// Takes a raw commit object apart (gitformat-signature(5)); nothing when it has no signature.
///
/// No signature covers the headers that hold signatures, so whoever can push may add some to a signed
/// commit. Which of them is checked must not be a matter of taste: a commit is signed once, in the header
/// of its own hash, or it is not signed well.
///
/// # Errors
/// Why the signature does not count.
pub(super) fn take_apart(commit: &[u8], id: &str) -> Result<Option<Signed>, &'static str> {
    let own: &[u8] = if id.len() == 40 { b"gpgsig" } else { b"gpgsig-sha256" };
    let blank_line = commit.windows(2).position(|two| two == b"\n\n");
    let (head, message) = commit.split_at(blank_line.map_or(commit.len(), |at| at + 1));
    let (mut payload, mut signature, mut made_at) = (Vec::new(), None::<Vec<u8>>, None);
    let mut in_signature = false;
    for line in head.split_inclusive(|byte| *byte == b'\n') {
        // A line that begins with a blank goes on with the header before it.
        if let (Some(more), true, Some(text)) =
            (line.strip_prefix(b" "), in_signature, &mut signature)
        {
            text.extend_from_slice(more);
            continue;
        }
        let (name, value) = split_name(line);
        in_signature = name == own;
        if in_signature && signature.is_some() {
            return Err("it has more than one signature");
        }
        if in_signature {
            signature = Some(value.to_vec());
            continue;
        }
        // Git leaves whatever begins like this out of what it checks.
        if name.starts_with(b"gpgsig") {
            return Err("it has a signature in a header of another hash");
        }
        if name == b"committer" && made_at.is_none() {
            made_at = time_in(value);
        }
        payload.extend_from_slice(line);
    }
    payload.extend_from_slice(message);
    let Some(signature) = signature else { return Ok(None) };
    let made_at = made_at.ok_or("it does not say when it was made")?;
    let format = match () {
        () if signature.starts_with(b"-----BEGIN SSH SIGNATURE-----") => Format::Ssh,
        () if signature.starts_with(b"-----BEGIN PGP SIGNATURE-----") => Format::OpenPgp,
        () => Format::Other,
    };
    Ok(Some(Signed { format, signature, payload, made_at }))
}

/// The name of a header, and what stands behind the blank.
fn split_name(line: &[u8]) -> (&[u8], &[u8]) {
    let end = line.iter().position(|byte| *byte == b' ').unwrap_or(line.len());
    (&line[..end], line.get(end + 1..).unwrap_or_default())
}

/// The time in `NAME <MAIL> SECONDS ZONE`.
fn time_in(committer: &[u8]) -> Option<DateTime<Utc>> {
    let text = String::from_utf8_lossy(committer);
    let seconds: u32 = text.rsplit_once('>')?.1.split_whitespace().next()?.parse().ok()?;
    DateTime::from_timestamp(seconds.into(), 0)
}

/// What ssh-keygen means when it does not accept a signature.
pub(super) fn ssh_flaw(said: &str) -> Flaw {
    match () {
        () if KeygenMessage::Expired.is_in(said) => Flaw::Expired,
        () if KeygenMessage::Revoked.is_in(said) => Flaw::Revoked,
        () if KeygenMessage::UnknownSigner.is_in(said) => Flaw::Unknown,
        () => Flaw::Bad,
    }
}

/// Whether the status lines of gpg tell of one good signature by a valid key, and of no other.
pub(super) fn openpgp_is_good(said: &str) -> bool {
    const VERDICTS: [&str; 6] = ["GOODSIG", "EXPSIG", "EXPKEYSIG", "REVKEYSIG", "BADSIG", "ERRSIG"];
    let states = said.lines().filter_map(|line| line.strip_prefix("[GNUPG:] ")?.split(' ').next());
    states.filter(|state| VERDICTS.contains(state)).eq(["GOODSIG"])
}

/// What the status lines of gpg mean when it does not accept a signature (gnupg, doc/DETAILS).
pub(super) fn openpgp_flaw(said: &str) -> Flaw {
    let states: Vec<&str> = said
        .lines()
        .filter_map(|line| line.strip_prefix("[GNUPG:] ")?.split_whitespace().next())
        .collect();
    let has = |state: &str| states.contains(&state);
    match () {
        () if has("BADSIG") => Flaw::Bad,
        () if has("REVKEYSIG") || has("KEYREVOKED") => Flaw::Revoked,
        () if has("EXPKEYSIG") || has("EXPSIG") => Flaw::Expired,
        () if has("NO_PUBKEY") => Flaw::Unknown,
        () => Flaw::Bad,
    }
}

#[cfg(test)]
mod tests {
    use super::{Flaw, Format, openpgp_flaw, openpgp_is_good, ssh_flaw, take_apart};

    const HEAD: &str = "tree aa\nauthor a <a> 1 +0000\ncommitter a > 5 b <a> 17 +0200\n";
    const SSH: &str =
        "-----BEGIN SSH SIGNATURE-----\n AAAA\n  BB\n \n -----END SSH SIGNATURE-----\n";
    const PGP: &str = "-----BEGIN PGP SIGNATURE-----\n \n x\n";
    const TAIL: &str = "encoding x\n\ntext\r\n\ngpgsig -----BEGIN SSH SIGNATURE-----\n AAAA\n";

    #[test]
    fn signed_commits_are_taken_apart() {
        for (name, id) in [("gpgsig", "a".repeat(40)), ("gpgsig-sha256", "a".repeat(64))] {
            let merged = "mergetag object\n type commit\n gpgsig x\n";
            let commit = format!("{HEAD}{merged}{name} {SSH}{TAIL}");
            let signed = take_apart(commit.as_bytes(), &id).unwrap().unwrap();
            assert_eq!(signed.format, Format::Ssh);
            assert_eq!(String::from_utf8(signed.payload).unwrap(), format!("{HEAD}{merged}{TAIL}"));
            assert_eq!(String::from_utf8(signed.signature).unwrap(), SSH.replace("\n ", "\n"));
            assert_eq!(signed.made_at.timestamp(), 17);
        }
    }

    #[test]
    fn a_commit_is_signed_once_or_not_at_all() {
        let cases = [
            (format!("{HEAD}gpgsig {PGP}{TAIL}"), Ok(Some(Format::OpenPgp))),
            (format!("{HEAD}gpgsig -----BEGIN SIGNED MESSAGE-----\n"), Ok(Some(Format::Other))),
            (format!("{HEAD}gpgsig -----BEGIN PGP MESSAGE-----\n"), Ok(Some(Format::Other))),
            (format!("{HEAD}{TAIL}"), Ok(None)),
            (format!("{HEAD}mergetag object\n gpgsig {PGP}{TAIL}"), Ok(None)),
            (String::new(), Ok(None)),
            (format!("{HEAD}gpgsig-sha256 {SSH}{TAIL}"), Err(())),
            (format!("{HEAD}gpgsig-sha256 {SSH}gpgsig {SSH}{TAIL}"), Err(())),
            (format!("{HEAD}gpgsig {SSH}gpgsig-sha256 {PGP}{TAIL}"), Err(())),
            (format!("{HEAD}gpgsig {SSH}gpgsig {SSH}{TAIL}"), Err(())),
            (format!("{HEAD}gpgsig {SSH}x y\n z\ngpgsig {SSH}{TAIL}"), Err(())),
            (format!("{HEAD}gpgsig\n {SSH}{TAIL}"), Err(())),
            (format!("{HEAD}gpgsig {SSH}gpgsigs x\n{TAIL}"), Err(())),
            (format!("gpgsig {SSH}tree aa\n\n"), Err(())),
            (format!("committer a <a> -1 +0000\ngpgsig {SSH}\n"), Err(())),
        ];
        for (commit, expected) in cases {
            let found = take_apart(commit.as_bytes(), &"a".repeat(40));
            let found = found.map(|signed| signed.map(|signed| signed.format)).map_err(|_| ());
            assert_eq!(found, expected, "{commit}");
        }
    }

    #[test]
    fn one_good_signature_is_needed() {
        let cases = [
            ("[GNUPG:] NEWSIG\n[GNUPG:] GOODSIG 1 Ada\n[GNUPG:] VALIDSIG x", true),
            ("[GNUPG:] GOODSIG 1 Ada\n[GNUPG:] GOODSIG 2 Bob", false),
            ("[GNUPG:] GOODSIG 1 Ada\n[GNUPG:] BADSIG 2 Bob", false),
            ("[GNUPG:] EXPKEYSIG 1 Ada\n[GNUPG:] VALIDSIG x", false),
            ("gpg: [GNUPG:] GOODSIG in a name", false),
            ("", false),
        ];
        for (said, expected) in cases {
            assert_eq!(openpgp_is_good(said), expected, "{said}");
        }
    }

    #[test]
    fn what_the_tools_say_is_understood() {
        let ssh = [
            ("No principal matched.", Flaw::Unknown),
            (
                "allowed:1: key is not permitted for use in signature namespace \"git\"",
                Flaw::Unknown,
            ),
            ("allowed:1: key has expired: verify time 2 > valid-before 1", Flaw::Expired),
            ("allowed:1: key is not yet valid: verify time 1 < valid-after 2", Flaw::Expired),
            ("Signature verification failed: incorrect signature", Flaw::Bad),
            ("", Flaw::Bad),
        ];
        for (said, expected) in ssh {
            assert_eq!(ssh_flaw(said), expected, "{said}");
        }
        let openpgp = [
            ("[GNUPG:] NEWSIG\n[GNUPG:] BADSIG 1 Ada", Flaw::Bad),
            ("[GNUPG:] EXPKEYSIG 1 Ada\n[GNUPG:] VALIDSIG x", Flaw::Expired),
            ("[GNUPG:] KEYEXPIRED 1\n[GNUPG:] REVKEYSIG 1 Ada", Flaw::Revoked),
            ("[GNUPG:] ERRSIG 1 1 8 00\n[GNUPG:] NO_PUBKEY 1", Flaw::Unknown),
            ("gpg: NO_PUBKEY in a name", Flaw::Bad),
        ];
        for (said, expected) in openpgp {
            assert_eq!(openpgp_flaw(said), expected, "{said}");
        }
    }
}
