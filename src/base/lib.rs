//! What every other crate of renew stands on: the door to the machine (`sys`), failures as values
//! (`problem`), and tools for text and secrets. It imports no other crate of renew.

#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "tests lay out files as anybody would")
)]

pub mod key_text;
pub mod maps;
pub mod problem;
pub mod secrets;
pub mod sys;
pub mod text;
