//! The entries of `contained.allow`: privileges beyond a stack's own tree, networks and volumes.
//! Only parses them; granting is decided elsewhere.

use std::fmt;
use std::path::Path;

use super::choice::{Thing, Whole};
use super::{ValueError, plain};
use renew_base::sys::disk::path::normal;
use renew_base::text::suggest::nearest;

/// The capabilities of capabilities(7), as compose files name them.
const CAPABILITIES: &[&str] = &[
    "ALL",
    "AUDIT_CONTROL",
    "AUDIT_READ",
    "AUDIT_WRITE",
    "BLOCK_SUSPEND",
    "BPF",
    "CHECKPOINT_RESTORE",
    "CHOWN",
    "DAC_OVERRIDE",
    "DAC_READ_SEARCH",
    "FOWNER",
    "FSETID",
    "IPC_LOCK",
    "IPC_OWNER",
    "KILL",
    "LEASE",
    "LINUX_IMMUTABLE",
    "MAC_ADMIN",
    "MAC_OVERRIDE",
    "MKNOD",
    "NET_ADMIN",
    "NET_BIND_SERVICE",
    "NET_BROADCAST",
    "NET_RAW",
    "PERFMON",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_ADMIN",
    "SYS_BOOT",
    "SYS_CHROOT",
    "SYS_MODULE",
    "SYS_NICE",
    "SYS_PACCT",
    "SYS_PTRACE",
    "SYS_RAWIO",
    "SYS_RESOURCE",
    "SYS_TIME",
    "SYS_TTY_CONFIG",
    "SYSLOG",
    "WAKE_ALARM",
];

/// A privilege that a stack asks of its host.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ask {
    /// A privilege without a name.
    All(Whole),
    /// Access to one named resource.
    One(Thing, String),
}

impl fmt::Display for Ask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Ask::All(whole) => f.write_str(whole.word()),
            Ask::One(thing, name) => write!(f, "{}:{name}", thing.word()),
        }
    }
}

impl Ask {
    /// A capability, as compose files may write it: `CAP_NET_ADMIN`, `net_admin`.
    pub fn capability(text: &str) -> Ask {
        let upper = text.to_ascii_uppercase();
        let name = upper.strip_prefix("CAP_").unwrap_or(&upper);
        Ask::One(Thing::Cap, name.to_owned())
    }

    /// Parses `privileged`, `cap:NET_ADMIN`, `path:/srv/media` and the like.
    ///
    /// # Errors
    /// An unknown word, with the nearest known one; a path that is not absolute.
    pub fn parse(text: &str) -> Result<Ask, ValueError> {
        plain(text)?;
        if let Ok(whole) = Whole::parse(text) {
            return Ok(Ask::All(whole));
        }
        let named = text.split_once(':').filter(|(_, name)| !name.is_empty());
        let Some((Ok(thing), name)) = named.map(|(kind, name)| (Thing::parse(kind), name)) else {
            return Err(unknown(text));
        };
        match thing {
            Thing::Cap => match Ask::capability(name) {
                Ask::One(_, known) if !CAPABILITIES.contains(&known.as_str()) => {
                    Err(no_capability(name, &known))
                }
                capability => Ok(capability),
            },
            // Devices of the container device interface are no files: `nvidia.com/gpu=all`.
            Thing::Device if !name.starts_with('/') && name.contains('=') => {
                Ok(Ask::One(thing, name.to_owned()))
            }
            Thing::Path | Thing::Device if !name.starts_with('/') => {
                let message = format!("{name:?} is not an absolute path");
                Err(ValueError::new(
                    message,
                    format!("write it like \"{}:/srv/media\"", thing.word()),
                ))
            }
            Thing::Path | Thing::Device => {
                let clean = normal(Path::new(name));
                Ok(Ask::One(thing, clean.to_string_lossy().into_owned()))
            }
            _ => Ok(Ask::One(thing, name.to_owned())),
        }
    }
}

fn no_capability(written: &str, name: &str) -> ValueError {
    let near = nearest(name, CAPABILITIES.iter().copied());
    let hint = near.map(|near| format!("did you mean \"cap:{near}\"?"));
    let hint = hint.unwrap_or_else(|| "capabilities(7) lists them".to_owned());
    ValueError::new(format!("{written:?} is not a capability"), hint)
}

/// Builds the error for an unknown entry, with a suggestion.
fn unknown(text: &str) -> ValueError {
    let (kind, name) = text.split_once(':').unwrap_or((text, ""));
    let (bare, upper) = (kind.to_ascii_lowercase(), kind.to_ascii_uppercase());
    let near = |words: &[&'static str]| nearest(&bare, words.iter().copied());
    let suggestion = match near(Whole::WORDS) {
        // An entry with a name after the colon more likely means one resource.
        Some(word) if name.is_empty() => Some(word.to_owned()),
        _ if text.starts_with('/') => Some(format!("path:{text}")),
        _ if CAPABILITIES.contains(&upper.trim_start_matches("CAP_")) => {
            Some(Ask::capability(kind).to_string())
        }
        whole => {
            near(Thing::WORDS).map(|kind| format!("{kind}:{name}")).or(whole.map(str::to_owned))
        }
    };
    let kinds: Vec<String> = Thing::WORDS.iter().map(|kind| format!("{kind}:…")).collect();
    let known = format!("known: {}, {}", Whole::WORDS.join(", "), kinds.join(", "));
    let hint = match suggestion {
        Some(suggestion) if !suggestion.ends_with(':') => {
            format!("did you mean {suggestion:?}? {known}")
        }
        Some(kind) => format!("a name must follow {kind:?}; {known}"),
        None => known,
    };
    ValueError::new(format!("{text:?} is not a known privilege"), hint)
}

#[cfg(test)]
mod tests {
    use super::Ask;

    #[test]
    fn entries_are_read_and_written_alike() {
        for (text, shown) in [
            ("privileged", "privileged"),
            ("docker_socket", "docker_socket"),
            ("path:/srv//media/", "path:/srv/media"),
            ("path:/", "path:/"),
            ("cap:CAP_NET_ADMIN", "cap:NET_ADMIN"),
            ("cap:net_admin", "cap:NET_ADMIN"),
            ("device:/dev/dri", "device:/dev/dri"),
            ("device:nvidia.com/gpu=all", "device:nvidia.com/gpu=all"),
            ("device_rule:c 13:* rmw", "device_rule:c 13:* rmw"),
            ("security_opt:seccomp=unconfined", "security_opt:seccomp=unconfined"),
        ] {
            let ask = Ask::parse(text).unwrap();
            assert_eq!(ask.to_string(), shown, "{text}");
            assert_eq!(Ask::parse(shown), Ok(ask), "{text}");
        }
    }

    #[test]
    fn an_unknown_privilege_is_refused_with_a_suggestion() {
        for (text, hint) in [
            ("priviledged", "did you mean \"privileged\"?"),
            ("docker-socket", "did you mean \"docker_socket\"?"),
            ("paths:/srv", "did you mean \"path:/srv\"?"),
            ("/srv/media", "did you mean \"path:/srv/media\"?"),
            ("NET_ADMIN", "did you mean \"cap:NET_ADMIN\"?"),
            ("cap:NET_ADMN", "did you mean \"cap:NET_ADMIN\"?"),
            ("path:", "a name must follow \"path:\""),
            ("volume", "a name must follow \"volume:\""),
            ("path:srv", "write it like \"path:/srv/media\""),
            ("device:dri", "write it like"),
            ("frobnicate", "known: privileged, "),
            ("", "leave the key out"),
        ] {
            let written = Ask::parse(text).unwrap_err().hint.unwrap_or_default();
            assert!(written.contains(hint), "{text}: {written}");
        }
    }
}
