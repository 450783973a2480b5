//! The five commands that let a service go on, each after another kind of stop, and the words for them.

use super::named::named_enum;

named_enum! {
    /// A command that ends a standstill.
    pub enum WayOn {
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

impl WayOn {
    /// The command in backquotes. Its `operands` begin with the name of a service.
    pub fn command(self, operands: &str) -> String {
        format!("`renew {self} {operands}`")
    }

    /// The command, and what it does.
    pub fn advice(self, operands: &str) -> String {
        let effect = match self {
            WayOn::Resume => "ends the pause",
            WayOn::Follow => "lets it follow git again",
            WayOn::Retry => "tries it again now",
            WayOn::Approve | WayOn::Accept => "lets it go ahead",
        };
        format!("{} {effect}", self.command(operands))
    }

    /// Puts a plain word in place of the command for a `service`, for a view that gives it elsewhere.
    pub fn leave_out(self, text: &str, service: &str) -> String {
        let word = match self {
            WayOn::Resume => "the end of its pause",
            WayOn::Follow => "the end of its hold",
            WayOn::Retry => "a retry",
            WayOn::Approve => "approval",
            WayOn::Accept => "consent",
        };
        let command = self.command(service);
        text.replace(&format!(" ({command})"), "").replace(&command, word)
    }

    /// Continues the name of a service that needs it.
    pub fn standstill(self) -> &'static str {
        match self {
            WayOn::Resume => "is paused",
            WayOn::Follow => "is held by a rollback",
            WayOn::Retry => "has a failed change",
            WayOn::Approve => "waits for approval",
            WayOn::Accept => "has a refused change",
        }
    }
}
