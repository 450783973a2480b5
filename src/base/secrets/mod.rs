//! Redaction of secrets: values of env files, environments and compose secrets, tokens, and
//! passwords in URLs. Every text that is printed, stored or logged passes [`hide`]. It never
//! guesses: it hides the registered values, in any encoding. The quoted output of a container, a
//! build or a script passes [`hide_in_output`], which also goes by names, and hides the passwords,
//! tokens and keys of all stacks.

mod address;
mod credentials;
mod entities;
mod known;
mod named;
mod reading;
mod set;
mod setting;

pub use address::hide_credentials;
pub use credentials::credentials_in;
pub use known::{RunSecrets, SecretScope, hide, hide_in_log, hide_in_output, know, known_in};
pub use known::{copy_of_known, may_show};
pub use set::Secrets;
pub use setting::{is_reference, names_secret};

#[cfg(test)]
mod tests;
