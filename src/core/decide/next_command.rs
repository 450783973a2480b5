//! The commands that let a service go on, each after another kind of standstill, and the words for them.

use crate::decide::named::named_enum;

named_enum! {
    /// A command that ends a standstill.
    pub enum NextCommand {
        /// It ends a pause.
        Resume = "resume",
        /// It ends the hold of a rollback.
        Follow = "follow",
        /// It ends a quarantine or a back-off.
        Retry = "retry",
        /// It gives an approval.
        Approve = "approve",
        /// It allows a refused change.
        Accept = "accept",
    }
}

impl NextCommand {
    /// The command in backquotes. Its `operands` begin with the name of a service.
    pub fn command(self, operands: &str) -> String {
        format!("`renew {self} {operands}`")
    }

    /// The command, and what it does.
    pub fn advice(self, operands: &str) -> String {
        let effect = match self {
            NextCommand::Resume => "ends the pause",
            NextCommand::Follow => "lets it follow git again",
            NextCommand::Retry => "tries it again now",
            NextCommand::Approve | NextCommand::Accept => "lets it go ahead",
        };
        format!("{} {effect}", self.command(operands))
    }

    /// Puts a plain word in place of the command for a `service`, for a view that gives it elsewhere.
    pub fn leave_out(self, text: &str, service: &str) -> String {
        let word = match self {
            NextCommand::Resume => "the end of its pause",
            NextCommand::Follow => "the end of its hold",
            NextCommand::Retry => "a retry",
            NextCommand::Approve => "approval",
            NextCommand::Accept => "consent",
        };
        let command = self.command(service);
        text.replace(&format!(" ({command})"), "").replace(&command, word)
    }

    /// Continues the name of a service that needs it.
    pub fn standstill(self) -> &'static str {
        match self {
            NextCommand::Resume => "is paused",
            NextCommand::Follow => "is held by a rollback",
            NextCommand::Retry => "has a failed change",
            NextCommand::Approve => "waits for approval",
            NextCommand::Accept => "has a refused change",
        }
    }
}

/// Says how a stop on purpose in a `service` ends.
pub fn start_advice(service: &str) -> String {
    format!("`renew start {service}` starts it again")
}
