//! Verifies that an allowed signer signed a commit. Never checks its parents: a signature covers
//! the tree and all history. Git only supplies the raw commit.

use std::fs;
use std::path::{Path, PathBuf};

use chrono::Local;

use super::signature::{
    SignatureFlaw, SignatureFormat, SignedCommit, openpgp_flaw, openpgp_is_good, split_signature,
    ssh_flaw,
};
use super::temp_dir::SignatureDir;
use crate::git::handle::Git;
use crate::git::remote::permissions;
use crate::git::remote::permissions::{FileReader, Protection};
use renew_base::problem::foreign::git::KeygenMessage;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::trust;
use renew_base::sys::disk::trust::{Owners, ReadError};

/// The name of the list in messages.
const FIELD: &str = "repo.allowed_signers";

/// A list of signers is text or keys of people; a thousand OpenPGP keys stay below this.
const SIGNERS_BYTES_MAX: u64 = 16 << 20;

/// gpg as `gpgv` is, but with expiry and revocation: the keys of its keyring count and no others,
/// nothing is asked for over the network, and no agent is started.
const GPG_CONF: &str = "batch\nno-tty\nno-autostart\ntrust-model always\nno-auto-key-retrieve\n\
                        no-auto-key-import\nauto-key-locate local\ndisable-dirmngr\nno-greeting\n\
                        weak-digest SHA1\n";

/// The keys whose signature makes a commit acceptable.
#[derive(Debug)]
pub struct AllowedSigners {
    path: PathBuf,
    signers: Signers,
}

#[derive(Debug)]
pub enum Signers {
    /// An allowed-signers file (ssh-keygen(1)).
    Ssh(Vec<u8>),
    /// Exported OpenPGP keys, armored or not.
    OpenPgp(Vec<u8>),
    /// A keybox of gpg, as `pubring.kbx` is.
    Keybox(Vec<u8>),
}

impl AllowedSigners {
    /// Reads an ssh allowed-signers file or an OpenPGP keyring, told apart by content.
    ///
    /// # Errors
    /// When the file is unreadable, holds no key, can be changed by others, or lies in the working
    /// tree.
    pub fn read(path: &Path, git: &Git<'_>) -> Result<AllowedSigners, Problem> {
        let shown = path.display();
        let bad = |why: &str, resolution: &str| {
            Problem::setup(Cause::AllowedSigners, format!("{FIELD} {shown} {why}"), resolution)
        };
        // The tools get a copy that renew reads, so only write access matters.
        let reader = FileReader::current_process();
        if let Err(mut problem) = permissions::check(FIELD, path, Protection::Public, reader) {
            problem.cause = Cause::AllowedSigners;
            return Err(problem);
        }
        if fs::canonicalize(path).is_ok_and(|real| git.inside(&real).is_some()) {
            return Err(bad(
                "lies in the working tree: a commit could bring its own signers",
                "keep it outside, such as in /etc/renew",
            ));
        }
        let content =
            trust::read(path, Owners::Root, SIGNERS_BYTES_MAX).map_err(|error| match error {
                ReadError::Distrusted(distrust) => bad(&distrust.why, &distrust.way_out()),
                ReadError::Io(cause) => bad(&format!("cannot be read: {cause}"), "check the file"),
            })?;
        let signers = classify(content).ok_or_else(|| {
            bad(
                "holds no key",
                "list signers as ssh-keygen(1) says, or export OpenPGP keys into it",
            )
        })?;
        Ok(AllowedSigners { path: path.to_path_buf(), signers })
    }

    /// Accepts a commit that one of the signers signed, with a key that was valid at the time of
    /// the commit and is valid now: the first alone would let the holder of an expired key date a
    /// commit back. So ask only for commits that were not accepted before.
    ///
    /// # Errors
    /// `unsigned`, `unknown_signer`, `key_expired`, `key_revoked` or `bad_signature`; or the tools
    /// are missing.
    pub fn verify(&self, git: &Git<'_>, commit: &str) -> Result<(), Problem> {
        let raw = git.check(&["cat-file", "commit", commit])?.stdout;
        let taken = split_signature(&raw, commit)
            .map_err(|why| self.refusal(commit, SignatureFlaw::Bad, why))?;
        let Some(signed) = taken else {
            return Err(Problem::setup(
                Cause::Unsigned,
                format!("commit {commit} is not signed"),
                format!("sign it (`git commit -S`) with a key of {}", self.path.display()),
            ));
        };
        let dir = SignatureDir::create(git)?;
        dir.write("signature", &signed.signature)?;
        let verdict = match (&self.signers, signed.format) {
            (Signers::Ssh(list), SignatureFormat::Ssh) => verify_ssh(&dir, list, &signed)?,
            (Signers::OpenPgp(keys), SignatureFormat::OpenPgp) => {
                dir.write("gpg.conf", GPG_CONF.as_bytes())?;
                let imported = dir.run("gpg", &["--import"], keys)?;
                log::debug!("gpg --import: {}", imported.complaint());
                verify_openpgp(&dir, &signed)?
            }
            (Signers::Keybox(keys), SignatureFormat::OpenPgp) => {
                dir.write("gpg.conf", GPG_CONF.as_bytes())?;
                dir.write("pubring.kbx", keys)?;
                verify_openpgp(&dir, &signed)?
            }
            (_, SignatureFormat::Ssh | SignatureFormat::OpenPgp | SignatureFormat::Other) => {
                Err((SignatureFlaw::Unknown, "it is a signature of another kind".to_owned()))
            }
        };
        verdict.map_err(|(flaw, output)| self.refusal(commit, flaw, &output))
    }

    fn refusal(&self, commit: &str, flaw: SignatureFlaw, output: &str) -> Problem {
        let list = self.path.display();
        let (reason, what, resolution) = match flaw {
            SignatureFlaw::Unknown => (
                Cause::UnknownSigner,
                "is not signed by an allowed signer",
                format!("sign it with a key of {list}, or add the key of its signer there"),
            ),
            SignatureFlaw::Expired => (
                Cause::KeyExpired,
                "is signed with a key that is not valid at this time",
                format!("sign it with a valid key, or renew the key in {list}; check the clock"),
            ),
            SignatureFlaw::Revoked => (
                Cause::KeyRevoked,
                "is signed with a revoked key",
                "sign it with another key, and find out who pushed it".to_owned(),
            ),
            SignatureFlaw::Bad => (
                Cause::BadSignature,
                "has a signature that does not match it",
                "sign it again; a commit that was tampered with looks like this".to_owned(),
            ),
        };
        let output: Vec<&str> =
            output.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        Problem::setup(reason, format!("commit {commit} {what}: {}", output.join(", ")), resolution)
    }
}

/// The result of a verification; for a rejection, the reason and the tool's output.
type Verification = Result<(), (SignatureFlaw, String)>;

/// Verifies with ssh-keygen that a listed key signed the commit, and that the key is valid both at
/// the committer date and now.
fn verify_ssh(
    dir: &SignatureDir<'_>,
    list: &[u8],
    signed: &SignedCommit,
) -> Result<Verification, Problem> {
    dir.write("allowed_signers", list)?;
    let then = signed.made_at.with_timezone(&Local).format("-Overify-time=%Y%m%d%H%M%S");
    let verdict = verify_ssh_at(dir, signed, &[&then.to_string()])?;
    if verdict.is_err() { Ok(verdict) } else { verify_ssh_at(dir, signed, &[]) }
}

/// Verifies with ssh-keygen at the time of the option, or now if there is none.
fn verify_ssh_at(
    dir: &SignatureDir<'_>,
    signed: &SignedCommit,
    time_option: &[&str],
) -> Result<Verification, Problem> {
    let files = ["-s", "signature", "-f", "allowed_signers"];
    let find = ["-Y", "find-principals"];
    let found = dir.run("ssh-keygen", &[&find[..], &files, time_option].concat(), b"")?;
    let mut output = found.complaint();
    if KeygenMessage::NoAccount.is_in(&output) {
        return Err(Problem::setup(
            Cause::SignatureTool,
            format!("ssh-keygen does not work for a user without an account: {output}"),
            "run renew as a user that /etc/passwd has, such as root",
        ));
    }
    let names = if found.ok() { found.text() } else { String::new() };
    for name in names.lines() {
        let verify = ["-Y", "verify", "-n", "git", "-I", name];
        let args = [&verify[..], &files, time_option].concat();
        let done = dir.run("ssh-keygen", &args, &signed.payload)?;
        if done.ok() {
            return Ok(Ok(()));
        }
        output = format!("{} {}", done.text(), done.complaint());
    }
    Ok(Err((ssh_flaw(&output), output)))
}

/// Verifies with gpg that a currently valid key of the keyring signed the commit.
fn verify_openpgp(dir: &SignatureDir<'_>, signed: &SignedCommit) -> Result<Verification, Problem> {
    let verify = ["--status-fd=1", "--verify", "signature", "-"];
    let done = dir.run("gpg", &verify, &signed.payload)?;
    let output = done.text();
    Ok(match done.ok() && openpgp_is_good(&output) {
        true => Ok(()),
        false => Err((openpgp_flaw(&output), output)),
    })
}

/// Detects the format of a list of signers; `None` if it holds no key.
pub fn classify(content: Vec<u8>) -> Option<Signers> {
    let armor = b"-----BEGIN PGP PUBLIC KEY BLOCK-----";
    // RFC 4880, 4.2: every packet begins with a set bit, a public key has tag 6.
    let packet = matches!(content.first(), Some(0x98..=0x9b | 0xc6));
    match () {
        () if content.get(8..12) == Some(b"KBXf") => Some(Signers::Keybox(content)),
        () if packet || content.windows(armor.len()).any(|part| part == armor) => {
            Some(Signers::OpenPgp(content))
        }
        () => {
            let text = std::str::from_utf8(&content).ok()?;
            let has_key =
                text.lines().map(str::trim).any(|line| !line.is_empty() && !line.starts_with('#'));
            has_key.then_some(Signers::Ssh(content))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Signers, classify};

    #[test]
    fn lists_are_told_apart_by_content() {
        let name = |content: &[u8]| {
            classify(content.to_vec()).map_or("none", |signers| match signers {
                Signers::Ssh(_) => "ssh",
                Signers::OpenPgp(_) => "openpgp",
                Signers::Keybox(_) => "keybox",
            })
        };
        let cases: [(&[u8], &str); 8] = [
            (b"ada@example.org ssh-ed25519 AAAA", "ssh"),
            (b"# nobody yet\n\n", "none"),
            (b"", "none"),
            (b"-----BEGIN PGP PUBLIC KEY BLOCK-----\n", "openpgp"),
            (b"pub of Ada\n-----BEGIN PGP PUBLIC KEY BLOCK-----\n", "openpgp"),
            (b"\x99\x01\x0d\x04", "openpgp"),
            (b"\0\0\0\x20\x01\x01\0\x02KBXf\0", "keybox"),
            (b"\xff\xfe", "none"),
        ];
        for (content, expected) in cases {
            assert_eq!(name(content), expected, "{content:?}");
        }
    }
}
