//! Error messages of git, ssh and ssh-keygen.

/// A known message of git, or of the ssh that git started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GitMessage {
    /// The remote refused the credentials, or there were none.
    Denied,
    /// There is no repository at the address.
    NoRepository,
    /// The remote lacks the fetched branch.
    NoRemoteRef,
    /// The host key is unknown to ssh, or has changed.
    UntrustedHostKey,
    /// A submodule has a local address, which git does not allow.
    FileTransport,
    /// Git is too old for an option.
    UnknownOption,
    /// A name resolves to no commit.
    UnknownRevision,
    /// The repository belongs to another user.
    DubiousOwnership,
    /// A lock file of git exists.
    Locked,
    /// The repository is damaged (object-file.c, packfile.c, read-cache.c, refs.c, index-pack.c).
    Corrupt,
    /// A tree object cannot be parsed (tree-walk.c).
    MalformedTree,
    /// A filter failed while git wrote a file.
    SmudgeFailed,
    /// A filter failed while git read a file.
    CleanFailed,
    /// An allocation exceeds `GIT_ALLOC_LIMIT` (wrapper.c).
    OverAllocationLimit,
    /// A file does not fit on the disk (strerror(3), csum-file.c).
    NoSpace,
    /// A child of git got KILL (run-command.c).
    ChildKilled,
}

impl GitMessage {
    /// Returns true if `output` has this message. It may have others as well.
    pub fn is_in(self, output: &str) -> bool {
        let phrases: &[&str] = match self {
            Self::Denied => &[
                "unable to get password from user",
                "Authentication failed",
                "could not read Username",
                "could not read Password",
                "Permission denied",
                "returned error: 403",
            ],
            Self::NoRepository => {
                &["' not found", "does not appear to be a git repository", "returned error: 404"]
            }
            Self::OverAllocationLimit => &["fatal: attempting to allocate"],
            Self::NoSpace => {
                &["No space left on device", "Disk quota exceeded", "Out of diskspace"]
            }
            Self::ChildKilled => &["died of signal 9"],
            Self::NoRemoteRef => &["couldn't find remote ref"],
            Self::UntrustedHostKey => &["Host key verification failed"],
            Self::FileTransport => &["transport 'file' not allowed"],
            Self::UnknownOption => &["unknown option"],
            Self::UnknownRevision => &["unknown revision"],
            Self::DubiousOwnership => &["dubious ownership"],
            Self::Locked => &[".lock': File exists", "cannot lock references"],
            Self::Corrupt => &[
                "cannot read existing object",
                "is corrupt",
                "index file corrupt",
                "index file smaller than expected",
                "bad signature 0x",
                "inflate: data stream error",
                "does not match index",
                "is far too short to be a packfile",
                "unable to read tree",
                "unable to read sha1 file",
                "bad tree object",
                "bad object refs/",
                "reference broken",
                "failed to traverse parents",
            ],
            Self::MalformedTree => &["in tree entry", "too-short tree"],
            Self::SmudgeFailed => &["smudge filter"],
            Self::CleanFailed => &["clean filter"],
        };
        phrases.iter().any(|phrase| output.contains(phrase))
    }
}

/// Returns true if no known authority has signed the certificate of an https remote. The words are those
/// of curl with GnuTLS and with OpenSSL.
pub fn has_unknown_authority(output: &str) -> bool {
    let phrases = [
        "server certificate verification failed",
        "certificate signer not trusted",
        "unable to get local issuer certificate",
        "self-signed certificate",
    ];
    phrases.iter().any(|phrase| output.contains(phrase))
}

/// Returns true if `git clone` reports that the remote lacks `branch`.
pub fn lacks_branch(output: &str, branch: &str) -> bool {
    output.contains(&format!("Remote branch {branch} not found"))
}

/// A known message of `ssh-keygen -Y`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeygenMessage {
    /// A listed key is outside its `valid-after` and `valid-before` (sshsig.c).
    Expired,
    /// The key is revoked.
    Revoked,
    /// The key is not listed, or not for git.
    UnknownSigner,
    /// The user of this process is not in `/etc/passwd`.
    NoAccount,
}

impl KeygenMessage {
    /// Returns true if `output` has this message. It may have others as well.
    pub fn is_in(self, output: &str) -> bool {
        let phrases: &[&str] = match self {
            Self::Expired => &["key has expired", "key is not yet valid"],
            Self::Revoked => &["revoked"],
            Self::UnknownSigner => &["No principal matched", "is not permitted for use"],
            Self::NoAccount => &["No user exists for uid"],
        };
        phrases.iter().any(|phrase| output.contains(phrase))
    }
}
