//! `POST /v1/update-self`: orders an update from the host's own source. No binary travels with it.

use std::sync::Arc;

use super::answer::{OpenRequest, Routed, malformed, refuse};
use super::runs::PushHost;
use crate::control::http::ServerResponse;
use crate::push::pki::tls::Operator;
use crate::push::protocol::{UpdateAnswer, UpdateRequest};
use crate::update::Updater;
use crate::update::process::is_supervised;
use renew_base::problem::{Cause, Problem};
use renew_core::events::{self, Event};
use renew_core::state::History;
use renew_core::state::StoredKey::Known;
use renew_reconcile::Outcome;

const BODY_BYTES_MAX: u64 = 1024;

/// Answers 202 with the version that the daemon will install, or 200 if there is no newer one.
pub fn order(
    host: &Arc<PushHost>,
    operator: &Operator,
    request: &mut OpenRequest<'_, '_>,
) -> Routed {
    if !request.json::<UpdateRequest>(BODY_BYTES_MAX)?.confirm {
        return Err(malformed("an update of renew needs \"confirm\": true"));
    }
    let (status, answer) = place(host, operator).map_err(refuse)?;
    Ok(ServerResponse::json(status, &answer))
}

fn place(host: &PushHost, operator: &Operator) -> Result<(u16, UpdateAnswer), Problem> {
    let config = host.config();
    if !config.self_update.from_push {
        let message = "this host takes no update of renew by push";
        return Err(Problem::setup(Cause::UpdateOff, message, "set self_update.from_push there"));
    }
    if let Some(why) = find_bad_run(host)? {
        let message = format!("renew updates itself only after a good run, and {why}");
        return Err(Problem::setup(Cause::UpdateUnsafe, message, "push a good commit first"));
    }
    let updater = Updater::new(&config, &host.clock, host.stop.cancel());
    if !is_supervised(&config, &updater.exec) {
        let resolution = "use a unit with Restart=always, or set self_update.supervised";
        return Err(Problem::setup(Cause::UnitRestart, "nothing restarts the daemon", resolution));
    }
    let slots = updater.dir.load()?;
    if let Some(trial) = slots.trial {
        return Ok((202, UpdateAnswer { version: trial.binary.version }));
    }
    let Some(version) = updater.find_newer()? else {
        return Ok((200, UpdateAnswer { version: Updater::in_use(&slots) }));
    };
    Updater::check_allowed(&slots, &version)?;
    updater.dir.change(|slots| slots.search.ordered = Some(version.clone()))?;
    let (name, detail) = (operator.name(), &format!("to {version}"));
    let event = Event::NamedOperator { action: "self-update", service: None, name, detail };
    events::publish(&config, updater.clock.now(), None, event);
    Ok((202, UpdateAnswer { version }))
}

fn find_bad_run(host: &PushHost) -> Result<Option<String>, Problem> {
    if host.is_working() {
        return Ok(Some("a push is in progress".to_owned()));
    }
    let (config, state) = (host.config(), host.state());
    for service in config.here() {
        match History::read(&state, service.name.as_str())?.last.map(|last| last.result) {
            Some(Known(Outcome::Ok | Outcome::Changed)) => {}
            Some(result) => return Ok(Some(format!("{} is {result}", service.name))),
            None => return Ok(Some(format!("{} has had no run", service.name))),
        }
    }
    Ok(None)
}
