//! Publishes the commands that an operator gives.

use renew_base::sys::env;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::config::Config;
use renew_core::events::{self, Event};

/// The person who gave a command.
#[derive(Debug, Clone, Copy)]
pub enum Actor<'a> {
    /// The user of this process.
    Local,
    /// The operator of the fleet with this name.
    Fleet(&'a str),
}

impl Actor<'_> {
    /// The name for the history.
    pub fn name(self) -> String {
        match self {
            Actor::Local => format!("uid {}", caller()),
            Actor::Fleet(name) => name.to_owned(),
        }
    }

    /// Records that this person applied `action` to a service, or else to the host.
    pub fn record(self, config: &Config, action: &str, service: Option<&str>, detail: &str) {
        let Actor::Fleet(name) = self else { return record_for(config, action, service, detail) };
        let event = Event::NamedOperator { action, service, name, detail };
        events::publish(config, SystemClock::default().now(), None, event);
    }
}

/// Records that the caller applied `action` to a service. Under sudo the caller is the user who
/// typed the command; anybody but root could forge that variable.
pub fn record(config: &Config, action: &str, service: &str, detail: &str) {
    record_for(config, action, Some(service), detail);
}

/// Like [`record`]; without a service the action concerns the host.
pub fn record_for(config: &Config, action: &str, service: Option<&str>, detail: &str) {
    let uid = caller();
    let event = Event::Operator { action, service, uid, detail };
    events::publish(config, SystemClock::default().now(), None, event);
}

fn caller() -> u32 {
    let own = env::effective_uid();
    env::sudo_user().filter(|_| own == 0).unwrap_or(own)
}
