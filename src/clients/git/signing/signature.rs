//! Extracts the signature of a commit, and reads the output of the tools that verify it. Verifies
//! nothing itself.

use chrono::{DateTime, Utc};

use renew_base::problem::foreign::git::KeygenMessage;

/// The format of a commit's signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::git) enum SignatureFormat {
    /// Made by `ssh-keygen -Y sign`.
    Ssh,
    /// Made by gpg.
    OpenPgp,
    /// Anything else, such as X.509.
    Other,
}

/// The reason why a signature is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SignatureFlaw {
    /// It is not by one of the allowed keys.
    Unknown,
    /// The key or the signature has expired, or is not valid yet.
    Expired,
    /// The key is revoked.
    Revoked,
    /// It does not fit the commit, or is no signature at all.
    Bad,
}

/// A signed commit, taken apart.
#[derive(Debug, PartialEq, Eq)]
pub struct SignedCommit {
    /// The format of the signature.
    pub(in crate::git) format: SignatureFormat,
    /// The signature as the tool made it.
    pub(in crate::git) signature: Vec<u8>,
    /// The signed bytes: the commit without its signature.
    pub payload: Vec<u8>,
    /// The committer date.
    pub(in crate::git) made_at: DateTime<Utc>,
}

/// Splits a raw commit into signature and payload (gitformat-signature(5)); `None` if it is
/// unsigned.
///
/// No signature covers the signature headers, so anybody who can push can add some to a signed
/// commit. To leave no choice of which is checked, a commit must have exactly one, in the header
/// for its own hash algorithm.
///
/// # Errors
/// The reason why the signature is rejected.
pub fn split_signature(commit: &[u8], id: &str) -> Result<Option<SignedCommit>, &'static str> {
    let own: &[u8] = if id.len() == 40 { b"gpgsig" } else { b"gpgsig-sha256" };
    let blank_line = commit.windows(2).position(|two| two == b"\n\n");
    let (head, message) = commit.split_at(blank_line.map_or(commit.len(), |at| at + 1));
    let (mut payload, mut signature, mut made_at) = (Vec::new(), None::<Vec<u8>>, None);
    let mut in_signature = false;
    for line in head.split_inclusive(|byte| *byte == b'\n') {
        // A line that begins with a space continues the previous header.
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
        // Git excludes every header with this prefix from the payload.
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
        () if signature.starts_with(b"-----BEGIN SSH SIGNATURE-----") => SignatureFormat::Ssh,
        () if signature.starts_with(b"-----BEGIN PGP SIGNATURE-----") => SignatureFormat::OpenPgp,
        () => SignatureFormat::Other,
    };
    Ok(Some(SignedCommit { format, signature, payload, made_at }))
}

/// Splits a header line into name and value.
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

/// Classifies the output of ssh-keygen for a rejected signature.
pub fn ssh_flaw(output: &str) -> SignatureFlaw {
    match () {
        () if KeygenMessage::Expired.is_in(output) => SignatureFlaw::Expired,
        () if KeygenMessage::Revoked.is_in(output) => SignatureFlaw::Revoked,
        () if KeygenMessage::UnknownSigner.is_in(output) => SignatureFlaw::Unknown,
        () => SignatureFlaw::Bad,
    }
}

/// Returns true if gpg's status lines report exactly one signature, good and by a valid key.
pub fn openpgp_is_good(output: &str) -> bool {
    const VERDICTS: [&str; 6] = ["GOODSIG", "EXPSIG", "EXPKEYSIG", "REVKEYSIG", "BADSIG", "ERRSIG"];
    let states =
        output.lines().filter_map(|line| line.strip_prefix("[GNUPG:] ")?.split(' ').next());
    states.filter(|state| VERDICTS.contains(state)).eq(["GOODSIG"])
}

/// Classifies gpg's status lines for a rejected signature (gnupg, doc/DETAILS).
pub fn openpgp_flaw(output: &str) -> SignatureFlaw {
    let states: Vec<&str> = output
        .lines()
        .filter_map(|line| line.strip_prefix("[GNUPG:] ")?.split_whitespace().next())
        .collect();
    match () {
        () if states.contains(&"BADSIG") => SignatureFlaw::Bad,
        () if states.contains(&"REVKEYSIG") || states.contains(&"KEYREVOKED") => {
            SignatureFlaw::Revoked
        }
        () if states.contains(&"EXPKEYSIG") || states.contains(&"EXPSIG") => SignatureFlaw::Expired,
        () if states.contains(&"NO_PUBKEY") => SignatureFlaw::Unknown,
        () => SignatureFlaw::Bad,
    }
}

#[cfg(test)]
mod tests {
    use super::{
        SignatureFlaw, SignatureFormat, openpgp_flaw, openpgp_is_good, split_signature, ssh_flaw,
    };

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
            let signed = split_signature(commit.as_bytes(), &id).unwrap().unwrap();
            assert_eq!(signed.format, SignatureFormat::Ssh);
            assert_eq!(String::from_utf8(signed.payload).unwrap(), format!("{HEAD}{merged}{TAIL}"));
            assert_eq!(String::from_utf8(signed.signature).unwrap(), SSH.replace("\n ", "\n"));
            assert_eq!(signed.made_at.timestamp(), 17);
        }
    }

    #[test]
    fn a_commit_is_signed_once_or_not_at_all() {
        let cases = [
            (format!("{HEAD}gpgsig {PGP}{TAIL}"), Ok(Some(SignatureFormat::OpenPgp))),
            (
                format!("{HEAD}gpgsig -----BEGIN SIGNED MESSAGE-----\n"),
                Ok(Some(SignatureFormat::Other)),
            ),
            (
                format!("{HEAD}gpgsig -----BEGIN PGP MESSAGE-----\n"),
                Ok(Some(SignatureFormat::Other)),
            ),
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
            let found = split_signature(commit.as_bytes(), &"a".repeat(40));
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
        for (output, expected) in cases {
            assert_eq!(openpgp_is_good(output), expected, "{output}");
        }
    }

    #[test]
    fn the_output_of_the_signature_tools_is_parsed() {
        let ssh = [
            ("No principal matched.", SignatureFlaw::Unknown),
            (
                "allowed:1: key is not permitted for use in signature namespace \"git\"",
                SignatureFlaw::Unknown,
            ),
            ("allowed:1: key has expired: verify time 2 > valid-before 1", SignatureFlaw::Expired),
            (
                "allowed:1: key is not yet valid: verify time 1 < valid-after 2",
                SignatureFlaw::Expired,
            ),
            ("Signature verification failed: incorrect signature", SignatureFlaw::Bad),
            ("", SignatureFlaw::Bad),
        ];
        for (output, expected) in ssh {
            assert_eq!(ssh_flaw(output), expected, "{output}");
        }
        let openpgp = [
            ("[GNUPG:] NEWSIG\n[GNUPG:] BADSIG 1 Ada", SignatureFlaw::Bad),
            ("[GNUPG:] EXPKEYSIG 1 Ada\n[GNUPG:] VALIDSIG x", SignatureFlaw::Expired),
            ("[GNUPG:] KEYEXPIRED 1\n[GNUPG:] REVKEYSIG 1 Ada", SignatureFlaw::Revoked),
            ("[GNUPG:] ERRSIG 1 1 8 00\n[GNUPG:] NO_PUBKEY 1", SignatureFlaw::Unknown),
            ("gpg: NO_PUBKEY in a name", SignatureFlaw::Bad),
        ];
        for (output, expected) in openpgp {
            assert_eq!(openpgp_flaw(output), expected, "{output}");
        }
    }
}
