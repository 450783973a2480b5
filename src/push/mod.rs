//! Ships commits from an operator's machine to hosts over mutual TLS. It moves a host's target and
//! reports the pass that follows, but changes no container itself.
//!
//! - [`sender`]: the operator's side: the fleet's files, enrolment and the rollout.
//! - [`host`]: the listener and its routes.
//! - [`protocol`], [`invitation`]: the messages of both.
//! - [`pki`]: certificates, and the TLS configurations that check them.

pub mod host;
pub mod invitation;
pub mod pki;
pub mod protocol;
pub mod sender;
