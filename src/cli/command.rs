//! The description of a command and the arguments it is called with. Each command's file defines
//! one [`Command`].

use crate::config::ConfigFile;

/// A command of the command line.
pub struct Command {
    /// The word that selects the command.
    pub name: &'static str,
    /// Its line in `renew --help`.
    pub summary: &'static str,
    /// The text of `renew NAME --help`. The man page and the completions are generated from it.
    pub help: &'static str,
    /// Its options, besides the global ones.
    pub options: &'static [Flag],
    /// True if the name of a service may follow the command.
    pub takes_service: bool,
    /// Runs the command with the configuration file, if one was named or found.
    pub run: fn(Option<&ConfigFile>, &Args) -> Usage<u8>,
}

/// A value, or the message for a wrong command line. Commands check their arguments before acting.
pub type Usage<T> = Result<T, String>;

/// A long option.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Flag {
    /// The name, with its dashes.
    pub name: &'static str,
    /// Description of the value for error messages; `None` if the option takes no value.
    pub value: Option<&'static str>,
}

/// Selects a service; may be repeated.
pub const SERVICE: Flag = Flag { name: "--service", value: Some("the name of a service") };
/// Selects all services.
pub const ALL: Flag = Flag { name: "--all", value: None };
/// Prints one JSON document.
pub const JSON: Flag = Flag { name: "--json", value: None };

/// The arguments that follow a command.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Args {
    /// The name of the command, for error messages.
    pub command: &'static str,
    /// The name of a service.
    pub operand: Option<String>,
    /// The options in their order, each with its value if it takes one.
    pub options: Vec<(Flag, Option<String>)>,
}

/// The services that a command applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServiceChoice<'a> {
    /// All services.
    All,
    /// The service of this name.
    Named(&'a str),
}

impl Args {
    /// Returns true if the option was given.
    pub fn has(&self, flag: Flag) -> bool {
        self.options.iter().any(|(given, _)| *given == flag)
    }

    /// All values of an option, in their order.
    pub fn values(&self, flag: Flag) -> Vec<String> {
        let given = self.options.iter().filter(|(given, _)| *given == flag);
        given.filter_map(|(_, value)| value.clone()).collect()
    }

    /// The value of an option. The last one counts, as with most programs.
    pub fn value(&self, flag: Flag) -> Option<String> {
        self.values(flag).pop()
    }

    /// The named service.
    ///
    /// # Errors
    /// Fails if no service was named.
    pub fn service(&self) -> Usage<&str> {
        let command = self.command;
        self.operand.as_deref().ok_or_else(|| format!("{command} needs the name of a service"))
    }

    /// The named service, or all services with `--all`.
    ///
    /// # Errors
    /// Fails if neither or both were given.
    pub fn service_or_all(&self) -> Usage<ServiceChoice<'_>> {
        let command = self.command;
        match (&self.operand, self.has(ALL)) {
            (Some(name), false) => Ok(ServiceChoice::Named(name)),
            (None, true) => Ok(ServiceChoice::All),
            (None, false) => Err(format!("{command} needs the name of a service, or --all")),
            (Some(_), true) => Err(format!("{command} takes the name of a service or --all")),
        }
    }
}
