//! The description of a command and the arguments it is called with. Each command's file defines
//! one [`Command`].

use std::ffi::OsString;

use renew_core::config::ConfigFile;

/// A command of the command line.
#[derive(Debug)]
pub struct Command {
    /// The word that selects the command.
    pub name: &'static str,
    /// Its line in `renew --help`.
    pub summary: &'static str,
    /// The group of that line.
    pub task: Task,
    /// The text of `renew NAME --help` and of its part of the man page. A line `{options}` stands
    /// for the list of `options`.
    pub help: &'static str,
    /// Its options, besides the global ones.
    pub options: &'static [Flag],
    /// The words that may follow the command.
    pub operands: Operands,
    /// Runs the command with the configuration file, if one was named or found.
    pub run: fn(Option<&ConfigFile>, &Args) -> Usage<u8>,
}

/// What a command is for, in the order of `renew --help`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Task {
    Everyday,
    Intervene,
    GoOn,
    SetUp,
    Daemon,
    Fleet,
}

/// A value, or the message for a wrong command line. Commands check their arguments before acting.
pub type Usage<T> = Result<T, String>;

/// The kind and number of the words that may follow a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operands {
    /// No word.
    None,
    /// At most one name of a service.
    Service,
    /// Any number of names of services.
    Services,
    /// The name of a service, and one more word.
    ServiceAndWord,
    /// At most one word, which no shell can complete.
    Word,
    /// Any number of words. A shell offers these for the first one; the command checks them.
    Keyword(&'static [&'static str]),
    /// Like `Keyword`, but a shell also offers the hosts of the user's fleet, for every word.
    KeywordOrHosts(&'static [&'static str]),
    /// The name of a service, then arguments for another program, which are not parsed.
    ServiceAndArguments,
}

impl Operands {
    /// The largest number of operands.
    pub fn limit(self) -> usize {
        match self {
            Operands::None => 0,
            Operands::Service | Operands::Word | Operands::ServiceAndArguments => 1,
            Operands::ServiceAndWord => 2,
            Operands::Services | Operands::Keyword(_) | Operands::KeywordOrHosts(_) => usize::MAX,
        }
    }
}

/// An option. The parser, the help, the man page and the completions all read this description.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Flag {
    /// The name, with its dashes.
    pub name: &'static str,
    /// The letter of its short form. Only global options have one.
    pub short: Option<char>,
    /// Its value; `None` if it takes none.
    pub value: Option<FlagValue>,
    /// Its description. Shells show the part before the first semicolon.
    pub help: &'static str,
}

/// The value of an option.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FlagValue {
    /// Its name in the help. Shells complete `PATH`, `FILE` and `DIR` as files.
    pub placeholder: &'static str,
    /// Its description in the message for an empty value.
    pub expected: &'static str,
}

impl Flag {
    /// An option without a value.
    pub const fn switch(name: &'static str, help: &'static str) -> Flag {
        Flag { name, short: None, value: None, help }
    }

    /// An option with a value.
    pub const fn with_value(
        name: &'static str,
        placeholder: &'static str,
        expected: &'static str,
        help: &'static str,
    ) -> Flag {
        Flag { name, short: None, value: Some(FlagValue { placeholder, expected }), help }
    }

    /// The same option with another description.
    pub const fn described(self, help: &'static str) -> Flag {
        Flag { help, ..self }
    }

    const fn or_short(self, letter: char) -> Flag {
        Flag { short: Some(letter), ..self }
    }

    /// The short form, if there is one, and the long form.
    pub fn spellings(&self) -> Vec<String> {
        let short = self.short.map(|letter| format!("-{letter}"));
        short.into_iter().chain([self.name.to_owned()]).collect()
    }

    /// The option as a list of options shows it: `-c, --config PATH`.
    pub fn term(&self) -> String {
        let value = self.value.map(|value| format!(" {}", value.placeholder));
        self.spellings().join(", ") + &value.unwrap_or_default()
    }
}

/// Names the configuration file.
pub const CONFIG: Flag = Flag::with_value(
    "--config",
    "PATH",
    "the path of a file",
    "the configuration; else renew.json here or in a folder above, else /etc/renew/renew.json",
)
.or_short('c');
/// Prints the help.
pub const HELP: Flag =
    Flag::switch("--help", "print help; `renew COMMAND --help` shows more").or_short('h');
/// Prints the version.
pub const VERSION: Flag = Flag::switch("--version", "print the version").or_short('V');
/// The options that are valid anywhere on the line.
pub const GLOBAL_OPTIONS: &[Flag] = &[CONFIG, HELP, VERSION];

/// Selects a service; may be repeated.
pub const SERVICE: Flag = Flag::with_value(
    "--service",
    "NAME",
    "the name of a service",
    "only this service; the same as NAME, and may be repeated",
);
/// Selects all services.
pub const ALL: Flag = Flag::switch("--all", "every service of renew.json that is for this host");
/// Prints one JSON document.
pub const JSON: Flag = Flag::switch("--json", "print one JSON document");
/// Lists what a report on many services would only count.
pub const VERBOSE: Flag = Flag::switch("--verbose", "list everything, however many are alike");

/// The arguments that follow a command.
#[derive(Debug, Default)]
pub struct Args {
    /// All commands, for those that describe the others.
    pub commands: &'static [Command],
    /// The name of the command, for error messages; empty if none was typed.
    pub command: &'static str,
    /// The words that are no options, in their order.
    pub operands: Vec<String>,
    /// The arguments for another program, see [`Operands::ServiceAndArguments`].
    pub rest: Vec<OsString>,
    /// The options in their order, each with its value if it takes one.
    pub options: Vec<(Flag, Option<String>)>,
}

/// The services that a command applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServiceChoice<'a> {
    /// All services.
    All,
    /// The services of these names.
    Named(&'a [String]),
}

impl Args {
    /// Returns true if the option was given.
    pub fn has(&self, flag: Flag) -> bool {
        self.options.iter().any(|(given, _)| given.name == flag.name)
    }

    /// Checks the options of a command whose first operand selects among several uses.
    ///
    /// # Errors
    /// Names an option that is not `allowed`.
    pub fn only(&self, allowed: &[Flag]) -> Usage<()> {
        for (given, _) in &self.options {
            if allowed.iter().all(|flag| flag.name != given.name) {
                return Err(format!("this use of `{}` takes no {}", self.command, given.name));
            }
        }
        Ok(())
    }

    /// All values of an option, in their order.
    pub fn values(&self, flag: Flag) -> Vec<String> {
        let given = self.options.iter().filter(|(given, _)| given.name == flag.name);
        given.filter_map(|(_, value)| value.clone()).collect()
    }

    /// The value of an option. The last one counts, as with most programs.
    pub fn value(&self, flag: Flag) -> Option<String> {
        self.values(flag).pop()
    }

    /// The first operand.
    pub fn operand(&self) -> Option<&str> {
        self.operands.first().map(String::as_str)
    }

    /// The services named as operands or with `--service`.
    pub fn services(&self) -> Vec<String> {
        [self.operands.clone(), self.values(SERVICE)].concat()
    }

    /// The named service.
    ///
    /// # Errors
    /// Fails if no service was named.
    pub fn service(&self) -> Usage<&str> {
        let command = self.command;
        self.operand().ok_or_else(|| format!("{command} needs the name of a service"))
    }

    /// The named services, or all services with `--all`.
    ///
    /// # Errors
    /// Fails if neither or both were given.
    pub fn service_or_all(&self) -> Usage<ServiceChoice<'_>> {
        let command = self.command;
        match (self.operand(), self.has(ALL)) {
            (Some(_), false) => Ok(ServiceChoice::Named(&self.operands)),
            (None, true) => Ok(ServiceChoice::All),
            (None, false) => Err(format!("{command} needs the name of a service, or --all")),
            (Some(_), true) => Err(format!("{command} takes the name of a service or --all")),
        }
    }
}
