//! Closed choices: each is one enum that owns its words, so that the parser, the schema and the
//! documentation cannot disagree.

use crate::config::value::ValueError;
pub use crate::decide::plan::{EnvRestart, FilesAction, Heal};
use renew_base::text::suggest::nearest;

/// An enum whose every variant has one word in the configuration file.
macro_rules! choices {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident = $word:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
        pub enum $name { $($(#[$variant_doc])* $variant,)+ }

        impl $name {
            /// Every word, in the order of the documentation.
            pub const WORDS: &[&str] = &[$($word),+];

            /// The word of this choice.
            #[allow(dead_code, reason = "not every choice is printed")]
            pub fn word(self) -> &'static str {
                match self { $($name::$variant => $word,)+ }
            }

            /// Finds the choice of a word, in any letter case.
            ///
            /// # Errors
            /// Any other word, with the known ones.
            pub fn parse(word: &str) -> Result<$name, ValueError> {
                position(word, $name::WORDS).map(|index| [$($name::$variant),+][index])
            }
        }
    };
}

choices! {
    /// The way to get a new renew.
    UpdateMethod {
        /// Download a signed static binary.
        #[default]
        Binary = "binary",
        /// Build it with `cargo install`.
        Cargo = "cargo",
    }
}

choices! {
    /// The versions of renew that a host follows.
    UpdateChannel {
        /// Releases only.
        #[default]
        Stable = "stable",
        /// Pre-releases too.
        Pre = "pre",
    }
}

choices! {
    /// The response to a new version of renew.
    UpdateMode {
        /// Install it.
        #[default]
        Apply = "apply",
        /// Only announce it.
        Notify = "notify",
    }
}

choices! {
    /// The format of log lines.
    LogFormat {
        /// For people and the journal.
        #[default]
        Text = "text",
        /// One JSON object per line.
        Json = "json",
    }
}

choices! {
    /// The source of the target on a host that takes pushes.
    PushFollow {
        /// A push, until the remote branch moves on.
        #[default]
        Both = "both",
        /// Pushes only; no remote is asked.
        Push = "push",
        /// The branch only. Operators get status and remedies, and pushes are refused.
        Branch = "branch",
    }
}

choices! {
    /// The choice between applying and only reporting changes.
    Mode {
        /// Converge.
        #[default]
        Apply = "apply",
        /// Plan and notify, change nothing.
        Observe = "observe",
    }
}

choices! {
    /// The source for the digest behind a tag.
    ImageCheck {
        /// In the registry.
        #[default]
        Registry = "registry",
        /// Among the images on this host only.
        Local = "local",
    }
}

choices! {
    /// The fate of a discovered stack whose folder has left git.
    OnRemoved {
        /// Its containers run on.
        #[default]
        Keep = "keep",
        /// Its containers and networks are removed.
        Down = "down",
    }
}

choices! {
    /// The reaction to a failed change.
    OnFailure {
        /// Go back to the previous release, whatever may have migrated data.
        #[default]
        Rollback = "rollback",
        /// It stays: roll forward only.
        Keep = "keep",
        /// Go back unless that could harm data. A policy has `None` for it.
        Auto = "auto",
    }
}

choices! {
    /// The order in which the replicas of a compose service are replaced.
    UpdateOrder {
        /// All at once, as compose does it.
        #[default]
        Together = "together",
        /// Each is verified before the next.
        OneByOne = "one_by_one",
        /// The old ones serve until the new ones are verified.
        StartFirst = "start_first",
    }
}

choices! {
    /// A kind of drift that may lead to a recreate.
    Reason {
        /// The image behind the declared reference is another one.
        #[default]
        Image = "image",
        /// The resolved definition changed.
        Config = "config",
        /// A mounted file from the repository changed.
        Files = "files",
        /// The container reports itself unhealthy.
        Unhealthy = "unhealthy",
    }
}

choices! {
    /// The service that receives notices.
    NotifyKind {
        /// The event itself, or the template.
        #[default]
        Json = "json",
        /// A topic of ntfy.
        Ntfy = "ntfy",
        /// A Gotify server.
        Gotify = "gotify",
        /// An incoming webhook of Slack, Mattermost, Rocket.Chat or Google Chat.
        Slack = "slack",
        /// A webhook of Discord.
        Discord = "discord",
        /// A Telegram bot.
        Telegram = "telegram",
        /// A Matrix room.
        Matrix = "matrix",
        /// A workflow of Microsoft Teams.
        Teams = "teams",
        /// An Apprise API server.
        Apprise = "apprise",
        /// Prometheus's Alertmanager.
        Alertmanager = "alertmanager",
        /// PagerDuty's Events API v2.
        Pagerduty = "pagerduty",
        /// A commit status on GitHub.
        Github = "github",
        /// A commit status on Gitea or Forgejo.
        Gitea = "gitea",
        /// A commit status on GitLab.
        Gitlab = "gitlab",
    }
}

choices! {
    /// The HTTP method of a notice.
    NotifyMethod {
        /// The method of all presets but one.
        #[default]
        Post = "POST",
        /// The method of Matrix.
        Put = "PUT",
    }
}

choices! {
    /// An event that can be notified.
    NotifyOn {
        /// A change was applied.
        #[default]
        Changed = "changed",
        /// A run failed.
        Failed = "failed",
        /// A change was rolled back.
        RolledBack = "rolled_back",
        /// The gate or the lease said no.
        Refused = "refused",
        /// A target is not tried again.
        Quarantined = "quarantined",
        /// A change waits for its window.
        Deferred = "deferred",
        /// A failure is over.
        Recovered = "recovered",
        /// Nothing could be fetched for long.
        Stale = "stale",
        /// Less than the disk floor is free.
        DiskLow = "disk_low",
        /// renew.json does not load.
        ConfigRejected = "config_rejected",
    }
}

choices! {
    /// A host privilege that takes no name.
    Whole {
        /// All that root has.
        #[default]
        Privileged = "privileged",
        /// The network of the host.
        HostNetwork = "host_network",
        /// Its processes.
        HostPid = "host_pid",
        /// Its shared memory.
        HostIpc = "host_ipc",
        /// Its name.
        HostUts = "host_uts",
        /// Its users, where the engine gives containers others.
        HostUserns = "host_userns",
        /// Its control groups.
        HostCgroup = "host_cgroup",
        /// The engine itself.
        DockerSocket = "docker_socket",
        /// GPUs, and what else a driver of the engine hands out.
        Gpus = "gpus",
        /// The scripts of the service, which run on the host.
        Scripts = "scripts",
        /// Building images, which can have any name.
        Build = "build",
    }
}

choices! {
    /// The kind of a host privilege that names one resource.
    Thing {
        /// A file or folder, with all below it.
        #[default]
        Path = "path",
        /// A capability of capabilities(7).
        Cap = "cap",
        /// A device, or a folder of them.
        Device = "device",
        /// An entry of `device_cgroup_rules`.
        DeviceRule = "device_rule",
        /// An entry of `security_opt`.
        SecurityOpt = "security_opt",
        /// A setting of the kernel.
        Sysctl = "sysctl",
        /// A runtime of the engine.
        Runtime = "runtime",
        /// A container of somebody else.
        Container = "container",
        /// A network of somebody else.
        Network = "network",
        /// A volume of somebody else.
        Volume = "volume",
        /// The compose project of another service.
        Project = "project",
        /// A file system, by its type.
        Mount = "mount",
        /// A driver of networks, volumes or logs.
        Driver = "driver",
        /// An option of a network.
        Option = "option",
        /// Any other key of a compose file.
        Key = "key",
    }
}

/// The signals a file change may send, without `SIG`: those a program can choose to handle.
pub const SIGNALS: &[&str] =
    &["HUP", "INT", "QUIT", "TERM", "USR1", "USR2", "WINCH", "CONT", "URG", "IO", "PWR"];

impl Heal {
    /// Parses one of [`Heal::WORDS`].
    ///
    /// # Errors
    /// Fails for any other word.
    pub fn parse(word: &str) -> Result<Heal, ValueError> {
        let mut all = [Heal::All, Heal::Crashed, Heal::Nothing].into_iter();
        all.find(|heal| is_word(word, heal.word())).ok_or_else(|| unknown(word, Heal::WORDS))
    }
}

impl EnvRestart {
    /// Parses one of [`EnvRestart::WORDS`].
    ///
    /// # Errors
    /// Fails for any other word.
    pub fn parse(word: &str) -> Result<EnvRestart, ValueError> {
        let mut all = [EnvRestart::All, EnvRestart::Changed].into_iter();
        let found = all.find(|choice| is_word(word, choice.word()));
        found.ok_or_else(|| unknown(word, EnvRestart::WORDS))
    }
}

impl FilesAction {
    /// Parses `recreate`, `none` or a signal: `signal:HUP`, `signal:SIGHUP`, `SIGHUP`.
    ///
    /// # Errors
    /// Any other word, or a signal that is not in [`SIGNALS`].
    pub fn parse(word: &str) -> Result<FilesAction, ValueError> {
        let lower = word.trim().to_ascii_lowercase();
        let name = lower.strip_prefix("signal:").unwrap_or(&lower).trim_start();
        let name = name.strip_prefix("sig").unwrap_or(name).to_ascii_uppercase();
        match lower.as_str() {
            "recreate" => Ok(FilesAction::Recreate),
            "none" => Ok(FilesAction::Nothing),
            _ if SIGNALS.contains(&name.as_str()) => Ok(FilesAction::Signal(name)),
            _ if lower.starts_with("sig") && lower != "signal" => Err(unknown(&name, SIGNALS)),
            _ => Err(unknown(word, &["recreate", "none", "signal:HUP"])),
        }
    }
}

fn is_word(written: &str, word: &str) -> bool {
    written.trim().eq_ignore_ascii_case(word)
}

/// Finds a word among the `known` ones.
fn position(word: &str, known: &[&str]) -> Result<usize, ValueError> {
    known.iter().position(|known| is_word(word, known)).ok_or_else(|| unknown(word, known))
}

fn unknown(word: &str, known: &[&str]) -> ValueError {
    let near = |word: String| nearest(&word, known.iter().copied());
    let hint = match near(word.to_ascii_lowercase()).or_else(|| near(word.to_ascii_uppercase())) {
        Some(near) => format!("did you mean {near:?}? Known: {}", known.join(", ")),
        None => format!("known: {}", known.join(", ")),
    };
    ValueError::new(format!("{word:?} is not a choice here"), hint)
}

choices! {
    /// The changes that wait for `renew approve`. Each choice has those of the ones before it.
    Approval {
        /// None.
        #[default]
        Never = "never",
        /// A new major version of an image.
        Major = "major",
        /// Any new image.
        Images = "images",
        /// Every change.
        Always = "always",
    }
}

#[cfg(test)]
mod tests {
    use super::{FilesAction, Mode};

    #[test]
    fn words_and_choices_are_one_to_one() {
        for word in Mode::WORDS {
            assert_eq!(Mode::parse(word).unwrap().word(), *word);
        }
        assert_eq!(Mode::parse("OBSERVE"), Ok(Mode::Observe));
        assert_eq!(super::EnvRestart::parse(" All "), Ok(super::EnvRestart::All));
        let problem = Mode::parse("OBSERV").unwrap_err();
        assert!(problem.hint.unwrap().starts_with("did you mean \"observe\"?"));
    }

    #[test]
    fn file_actions() {
        assert_eq!(FilesAction::parse("recreate"), Ok(FilesAction::Recreate));
        assert_eq!(FilesAction::parse("none"), Ok(FilesAction::Nothing));
        for word in ["signal:HUP", "signal:SIGHUP", "Signal: hup", "SIGHUP", "sighup", "HUP"] {
            assert_eq!(FilesAction::parse(word), Ok(FilesAction::Signal("HUP".to_owned())));
        }
        for (word, hint) in [("signal:hupp", "\"HUP\""), ("SIGKILL", "USR1"), ("signal", "none")] {
            let problem = FilesAction::parse(word).unwrap_err();
            assert!(problem.hint.unwrap().contains(hint), "{word}");
        }
    }

    #[test]
    fn every_signal_of_the_configuration_has_a_number() {
        for name in super::SIGNALS {
            assert!(renew_base::sys::process::signal::named(name).is_some(), "{name}");
        }
    }
}
