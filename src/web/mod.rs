//! The pages with a login. This file decides who gets what: `request` reads what a browser has sent,
//! `offers` lists the buttons of a service, and `status::page` draws all of it.
//!
//! Three rules keep strangers out, and none depends on a proxy. A POST counts only with exactly the
//! configured origin. Every request but the login needs a session, which is looked up anew each time.
//! And only a POST has an effect.

mod offers;
mod readers;
pub mod request;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use chrono::{DateTime, Utc};

use crate::control::connection::Connection;
use crate::control::http::{self, RequestError, RequestHead, ServerResponse};
use crate::control::server::{self, Limits};
use crate::control::{Press, Reply, ServiceCommand};
use crate::status::page::{self, LoginTry, Visit};
use crate::status::{HostScan, Overview};
use offers::Offer;
use readers::OutputReaders;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::threads::mutex::locked;
use renew_base::sys::threads::stoppable_wait::StoppableWait;
use renew_core::config::{Config, Service, Web};
use renew_core::events::{self, Event};
use renew_core::state::access::{Access, Person, Reach};
use renew_core::state::history::ContainerEvidence;
use renew_core::state::{AsShown, StateDir};
use request::{Form, Route, SessionCookie};

/// The name of the component, and of its threads.
pub const NAME: &str = "web";

const LIMITS: Limits = Limits {
    name: NAME,
    at_once: 32,
    // In a VPN a phone calls without a proxy.
    timeout: Duration::from_secs(10),
    patience: Duration::from_millis(250),
    patience_in_flood: Duration::from_millis(25),
};
/// The longest form.
const BODY_BYTES_MAX: u64 = 4096;

/// What every answer carries. Under `no-referrer` a browser would send its forms without their origin.
const HEADERS: [(&str, &str); 7] = [
    ("Cache-Control", "no-store"),
    ("Cross-Origin-Opener-Policy", "same-origin"),
    ("Cross-Origin-Resource-Policy", "same-origin"),
    ("Referrer-Policy", "same-origin"),
    ("X-Content-Type-Options", "nosniff"),
    ("X-Frame-Options", "DENY"),
    ("X-Robots-Tag", "noindex"),
];

/// What the pages need of the daemon.
pub trait Backend: Send + Sync {
    fn config(&self) -> Arc<Config>;
    fn now(&self) -> DateTime<Utc>;
    fn scan<'c>(&self, config: &'c Arc<Config>) -> HostScan<'c>;
    /// The last output of the containers of a service. Fails if the engine does not answer.
    fn output(&self, config: &Config, service: &Service)
    -> Result<Vec<ContainerEvidence>, Problem>;
    /// Queues a command.
    fn order(&self, service: &str, command: ServiceCommand, press: Press) -> Reply;
}

/// Serves the pages until `ending`.
///
/// # Errors
/// Fails if the port cannot be opened.
pub fn serve(
    settings: &Web,
    backend: Arc<dyn Backend>,
    ending: &StoppableWait,
    ready: &dyn Fn(),
) -> Result<(), Problem> {
    let (address, origin) = (settings.listen, settings.url.origin());
    let listening = |address| {
        log::info!("serving {} on http://{address}", settings.url.origin());
        ready();
    };
    let (cookie, turn, readers) =
        (SessionCookie::of(&origin), Mutex::default(), OutputReaders::default());
    let site = Site { backend, origin, cookie, turn, readers };
    let answer = Arc::new(move |caller: &mut Connection| site.answer(caller));
    server::listen(address, &LIMITS, ending, listening, answer).map_err(|cause| {
        let resolution = "name another web.listen; `ss -tlnp` shows the ports in use";
        Problem::setup(Cause::Listen, format!("cannot listen on {address}: {cause}"), resolution)
    })
}

struct Site {
    backend: Arc<dyn Backend>,
    origin: String,
    cookie: SessionCookie,
    /// Held while the state of the host is read, so that all visitors together cost one processor.
    turn: Mutex<()>,
    readers: OutputReaders,
}

/// A response, or the one that refuses the request.
type Answer = Result<ServerResponse, ServerResponse>;

impl Site {
    fn answer(&self, connection: &mut Connection) {
        // A browser opens connections ahead of time, and would take a timeout for its next answer.
        if connection.wait_for_input().is_err() {
            return;
        }
        let request = http::read_head(connection)
            .and_then(|head| Ok((head.whole_body(connection, BODY_BYTES_MAX)?, head)));
        let mut response = match &request {
            Ok((body, head)) => {
                self.route(head, &Form::parse(body)).unwrap_or_else(|refusal| refusal)
            }
            Err(RequestError::Bad(status, why)) => refusal(*status, why),
            Err(RequestError::Gone) => return,
        };
        response = response
            .with("Content-Security-Policy", &page::security_policy(page::Readers::LoggedIn));
        response = HEADERS.iter().fold(response, |all, (name, value)| all.with(name, value));
        connection.allow(LIMITS.timeout);
        // The caller may have hung up.
        let _ = match request.is_ok_and(|(_, head)| head.method == "HEAD") {
            true => response.send_head(connection),
            false => response.send(connection),
        };
    }

    fn route(&self, head: &RequestHead, form: &Form) -> Answer {
        let (config, route) = (self.backend.config(), Route::parse(&head.path));
        let is_post = match head.method.as_str() {
            "GET" | "HEAD" => false,
            "POST" if head.header("origin") == Some(&self.origin) => true,
            "POST" => return Err(html(403, page::foreign(&self.origin))),
            _ => {
                return Err(
                    refusal(405, "this method is not used").with("Allow", "GET, HEAD, POST")
                );
            }
        };
        let state = StateDir::at(&config.state_dir);
        let access = state.check().and_then(|()| Access::of(&state)).map_err(|it| no_login(&it))?;
        if is_post && route == Some(Route::Login) {
            return self.log_in(&config, &access, form);
        }
        let session = self
            .cookie
            .tokens(head)
            .find_map(|token| Some((token, access.with_token(token, self.backend.now())?)));
        let Some((token, person)) = session else {
            return Err(login(route.as_ref(), LoginTry::First));
        };
        let service = |name: &str| {
            config
                .service_here(name)
                .ok()
                .filter(|_| person.services.has(name))
                .ok_or_else(not_found)
        };
        match (route.ok_or_else(not_found)?, is_post) {
            (Route::Host, false) => Ok(self.host_page(&config, person)),
            (Route::Service(name), false) => self.service_page(&config, person, &name),
            (Route::Service(name), true) => self.press(&config, person, service(&name)?, form),
            (Route::Output(name), false) => self.output(&config, person, service(&name)?, head),
            (Route::Login | Route::Logout, false) => Ok(see_other(&Route::Host)),
            (Route::Logout, true) => {
                let ended = Access::update(&state, |access| {
                    access.log_out(token);
                    Ok(())
                });
                ended.map_err(|problem| refusal(503, &problem.to_string()))?;
                Ok(see_other(&Route::Host).with("Set-Cookie", &self.cookie.removal()))
            }
            (Route::Host | Route::Output(_) | Route::Login, true) => Err(not_found()),
        }
    }

    /// A wrong try takes no lock, writes nothing and is not remembered, so it cannot delay a right one.
    fn log_in(&self, config: &Config, access: &Access, form: &Form) -> Answer {
        let (name, password, now) = (form.get("name"), form.get("password"), self.backend.now());
        let next = Route::parse(form.get("next"));
        let wrong = || login(next.as_ref(), LoginTry::AfterWrongOne);
        let name = &access.with_password(name, password).ok_or_else(wrong)?.name;
        let begun =
            Access::update(&StateDir::at(&config.state_dir), |it| it.log_in(name, password, now));
        let token = begun.map_err(|problem| no_login(&problem))?.ok_or_else(wrong)?;
        let event = Event::NamedOperator { action: "login", service: None, name, detail: "" };
        events::publish(config, now, None, event);
        Ok(see_other(&next.unwrap_or(Route::Host)).with("Set-Cookie", &self.cookie.with(&token)))
    }

    fn host_page(&self, config: &Arc<Config>, person: &Person) -> ServerResponse {
        let (overview, offers) = self.look(config, person, None);
        let visit = Visit { person, buttons: offers.iter().map(|it| &it.button).collect() };
        html(200, page::of_host(config, &overview, Some(&visit)))
    }

    /// A service that has left keeps its page while it has recent events, since their notices link to it.
    fn service_page(&self, config: &Arc<Config>, person: &Person, name: &str) -> Answer {
        if !person.services.has(name) {
            return Err(not_found());
        }
        let (overview, offers) = self.look(config, person, Some(name));
        // These are read last: a run that the overview lacks has its last line by now.
        let lines = events::recent_of(&StateDir::at(&config.state_dir), name);
        if config.service_here(name).is_err() && lines.as_ref().is_ok_and(Vec::is_empty) {
            return Err(not_found());
        }
        let visit = Visit { person, buttons: offers.iter().map(|it| &it.button).collect() };
        Ok(html(200, page::of_service(config, &overview, &visit, name, lines.as_deref())))
    }

    /// What a person may see and do of one service, or else of the host.
    fn look(
        &self,
        config: &Arc<Config>,
        person: &Person,
        service: Option<&str>,
    ) -> (Overview, Vec<Offer>) {
        let _turn = locked(&self.turn);
        let mut scan = self.backend.scan(config);
        scan.select(&Vec::from_iter(service.map(str::to_owned)));
        let overview = match &person.services {
            Reach::All => scan.overview(),
            Reach::Only(names) => scan.overview_of_only(names),
        };
        let state = StateDir::at(&config.state_dir);
        let own = overview.services.iter().filter(|it| person.may_act_on(&it.name));
        let offers = own.flat_map(|stored| offers::of(&state, stored)).collect();
        (overview, offers)
    }

    /// Queues the order of a button, if the page would still show that very button.
    fn press(
        &self,
        config: &Arc<Config>,
        person: &Person,
        service: &Service,
        form: &Form,
    ) -> Answer {
        let name = service.name.as_str();
        if !person.may_act_on(name) {
            return Err(refusal(
                403,
                &format!("{} may look at {name}, but not act on it", person.name),
            ));
        }
        let (_, offers) = self.look(config, person, Some(name));
        let is_pressed = |Offer { button, .. }: &Offer| {
            button.key == form.get("order") && button.seen.as_str() == form.get("seen")
        };
        let Some(Offer { command, button }) = offers.into_iter().find(is_pressed) else {
            return Err(refusal(409, &format!("Nothing was done: {}", AsShown::outdated(name))));
        };
        match self.backend.order(
            name,
            command,
            Press { by: person.name.clone(), seen: button.seen },
        ) {
            Reply::Refused(_, problems) => Err(refusal(
                409,
                &Vec::from_iter(problems.iter().map(Problem::to_string)).join("; "),
            )),
            _ => Ok(see_other(&Route::Service(name.to_owned()))),
        }
    }

    fn output(
        &self,
        config: &Config,
        person: &Person,
        service: &Service,
        head: &RequestHead,
    ) -> Answer {
        let Some(_seat) = self.readers.admit(&person.name) else {
            return Err(
                refusal(429, "too many read output at this moment").with("Retry-After", "2")
            );
        };
        let all = self.backend.output(config, service);
        let all =
            all.map_err(|problem| refusal(503, &format!("the output cannot be read: {problem}")))?;
        let (version, document) = page::of_output(service.name.as_str(), &all);
        Ok(if head.query("unless") == Some(&version) {
            html(204, String::new())
        } else {
            html(200, document)
        })
    }
}

fn html(status: u16, document: String) -> ServerResponse {
    ServerResponse::new(status, page::CONTENT_TYPE, document)
}

fn refusal(status: u16, message: &str) -> ServerResponse {
    html(status, page::of_message(message))
}

/// Also for a service that somebody may not see, so that its name gives nothing away.
fn not_found() -> ServerResponse {
    refusal(404, "there is no such page, or you have no access to it")
}

/// The answer to everybody without a session. It is the same whether or not the page exists.
fn login(next: Option<&Route>, attempt: LoginTry) -> ServerResponse {
    let next = next.unwrap_or(&Route::Host).path();
    html(401, page::login(&next, attempt)).with("WWW-Authenticate", "Cookie")
}

/// The caller may be a stranger, so only the log has the reason.
fn no_login(problem: &Problem) -> ServerResponse {
    static LAST: Mutex<String> = Mutex::new(String::new());
    if std::mem::replace(&mut *locked(&LAST), problem.message.clone()) != problem.message {
        log::error!("{problem}");
    }
    refusal(503, "nobody can log in at present; the log of renew says why")
}

fn see_other(route: &Route) -> ServerResponse {
    html(303, String::new()).with("Location", &route.path())
}
