//! Sends one message, with a bounded number of tries. An error never holds an address, a header or
//! the receiver's answer, since each may contain a token.

use std::cell::Cell;
use std::fmt;
use std::path::Path;
use std::time::Duration;

use chrono::DateTime;

use super::fit::cut;
use super::preset::Message;
use renew_base::secrets::{self, SecretScope, Secrets};
use renew_base::sys::disk::trust;
use renew_base::sys::disk::trust::Owners;
use renew_base::sys::env;
use renew_base::sys::exec::{self, Exec, Exit, Job};
use renew_base::sys::net::http::{Client, Head, Http, HttpError, Method, Request};
use renew_base::sys::time::clock::Clock;
use renew_core::config::sections::notify::{HeaderSource, ROUTING_KEY_HEADER, read_secret};
use renew_core::config::value::choice::NotifyMethod;
use renew_core::config::{Config, HttpUrl, Notify, NotifyKind, NotifyTarget};

/// The time limit of one try.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The pauses before the second and the third try. A receiver that was just deployed is up by then.
pub(super) const PAUSES: &[Duration] = &[WAIT_MIN, PAUSE_MAX];
const PAUSE_MAX: Duration = Duration::from_secs(15);
/// The time for which a daemon tries a notice. A receiver behind a proxy is out of reach while a bad
/// change of that proxy is judged and rolled back.
const DAEMON_TRIES_FOR: Duration = Duration::from_mins(5);
/// The shortest wait for a receiver that asks for one, and the longest of all its waits together.
const WAIT_MIN: Duration = Duration::from_secs(2);
const WAITS_MAX: Duration = Duration::from_mins(10);
/// The number of times that a receiver can ask for a wait. They do not count as tries.
const WAIT_COUNT_MAX: usize = 10;
/// The time between TERM and KILL for a command.
const GRACE: Duration = Duration::from_secs(1);
/// Length at which the complaint of a command is cut.
const COMPLAINT_BYTES_MAX: usize = 200;
/// The argument of a command that stands for the title. A part of an argument never does, since that
/// may be a script for a shell.
const TITLE_ARGUMENT: &str = "{title}";

/// The pauses of a daemon for a notice that has waited for `age` in its queue.
pub(super) fn daemon_pauses(age: Duration) -> Vec<Duration> {
    let mut pauses = PAUSES.to_vec();
    while age + pauses.iter().sum::<Duration>() < DAEMON_TRIES_FOR {
        pauses.push(PAUSE_MAX);
    }
    pauses
}

/// When a receiver has last taken a message over HTTP.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Worked {
    Never,
    Earlier,
    /// During the present job.
    JustNow,
}

/// The answer of a receiver that has taken a message.
pub(super) enum Receipt {
    Status(u16),
    CleanExit,
}

impl fmt::Display for Receipt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Receipt::Status(status) => write!(f, "it answered {status}"),
            Receipt::CleanExit => f.write_str("it ended with exit code 0"),
        }
    }
}

#[derive(Clone, Copy)]
enum Tries {
    One,
    /// One more after each pause, and after each wait that the receiver asks for.
    Several,
}

/// A try that failed.
pub(super) struct Miss {
    pub why: String,
    next: NextTry,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum NextTry {
    /// It would fail in the same way.
    Never,
    Soon,
    /// A receiver that has worked answers 404, as Traefik does until it has the route again.
    WhenRouted,
    /// The receiver has asked for this wait.
    After(Duration),
}

impl Miss {
    /// Returns true if the receiver has refused the message itself.
    pub fn is_final(&self) -> bool {
        self.next == NextTry::Never
    }

    /// Returns true if a receiver that has worked has answered 404.
    pub fn is_not_found(&self) -> bool {
        self.next == NextTry::WhenRouted
    }
}

impl From<String> for Miss {
    fn from(why: String) -> Miss {
        Miss { why, next: NextTry::Soon }
    }
}

/// The way to one receiver.
pub(super) struct Post<'a> {
    pub receiver: &'a Notify,
    /// The folder of the configuration file, in which commands run.
    pub dir: &'a Path,
    pub exec: &'a dyn Exec,
    pub clock: &'a dyn Clock,
    /// The pauses between the tries.
    pub pauses: &'a [Duration],
    pub worked: Cell<Worked>,
}

impl<'a> Post<'a> {
    /// A way without pauses.
    pub fn new(
        config: &'a Config,
        receiver: &'a Notify,
        exec: &'a dyn Exec,
        clock: &'a dyn Clock,
    ) -> Post<'a> {
        let dir = config.path.parent().unwrap_or(Path::new("/"));
        Post { receiver, dir, exec, clock, pauses: &[], worked: Cell::new(Worked::Never) }
    }

    /// Sends a message. The error is that of the last try.
    pub fn send(&self, message: &Message) -> Result<(), Miss> {
        self.exchange(message, Tries::Several).map(drop)
    }

    /// Sends a message for somebody who waits for the answer.
    pub fn send_once(&self, message: &Message) -> Result<Receipt, Miss> {
        self.exchange(message, Tries::One)
    }

    fn exchange(&self, message: &Message, tries: Tries) -> Result<Receipt, Miss> {
        let url = match &self.receiver.target {
            NotifyTarget::Command(words) => return run_command(self, message, words, tries),
            NotifyTarget::Url(url) => url.clone(),
            NotifyTarget::UrlFile(path) => self.receiver.url_in(path)?,
        };
        let client = Client::from_environment().map_err(describe)?;
        let request = request(self.receiver, message, &url)?;
        let receipt =
            self.with_retries(tries, &|| match client.head(&request).map_err(describe)? {
                answer if Some(answer.status) == message.known_as => {
                    Ok(Receipt::Status(answer.status))
                }
                answer => self.judge(&answer),
            })?;
        self.worked.set(Worked::JustNow);
        Ok(receipt)
    }

    fn with_retries(
        &self,
        tries: Tries,
        attempt: &dyn Fn() -> Result<Receipt, Miss>,
    ) -> Result<Receipt, Miss> {
        let (mut pauses, mut waits) = (self.pauses.iter(), Vec::new());
        loop {
            let miss = match (attempt(), tries) {
                (Err(miss), Tries::Several) => miss,
                (end @ Ok(_), _) | (end, Tries::One) => return end,
            };
            let pause = match miss.next {
                NextTry::Never => return Err(miss),
                NextTry::Soon | NextTry::WhenRouted if self.pauses.is_empty() => return Err(miss),
                NextTry::Soon | NextTry::WhenRouted => {
                    pauses.next().copied().ok_or(format!("{} tries", self.pauses.len() + 1))
                }
                NextTry::After(asked) => {
                    let left = WAITS_MAX.saturating_sub(waits.iter().sum());
                    waits.push(asked.clamp(WAIT_MIN, WAITS_MAX));
                    let is_bearable = asked <= left && waits.len() <= WAIT_COUNT_MAX;
                    let pause = is_bearable.then_some(asked.max(WAIT_MIN));
                    pause.ok_or(format!("it asks for a wait of {} s", asked.as_secs()))
                }
            };
            match pause {
                Ok(pause) => self.clock.sleep(pause),
                Err(end) => return Err(Miss { why: format!("{} ({end})", miss.why), ..miss }),
            }
        }
    }

    fn judge(&self, answer: &Head) -> Result<Receipt, Miss> {
        let (advice, next) = match (answer.status, self.receiver.kind, self.asked_wait(answer)) {
            (204, NotifyKind::Apprise, _) => {
                ("; Apprise has no configuration for the key in the address", NextTry::Never)
            }
            (200..=299, ..) => return Ok(Receipt::Status(answer.status)),
            (300..=399, ..) => {
                ("; redirects are not followed, so give the final address", NextTry::Never)
            }
            // GitHub may signal its rate limit with 403.
            (403 | 429 | 503, _, Some(asked)) => ("", NextTry::After(asked)),
            (401 | 403, ..) => ("; check the token", NextTry::Never),
            (404, ..) if self.worked.get() != Worked::Never => ("", NextTry::WhenRouted),
            (424, NotifyKind::Apprise, _) => {
                ("; a service behind Apprise has failed", NextTry::Soon)
            }
            (409, NotifyKind::Gitlab, _) | (408 | 429 | 500.., ..) => ("", NextTry::Soon),
            _ => ("; check the address and the kind", NextTry::Never),
        };
        Err(Miss { why: format!("it answered {}{advice}", answer.status), next })
    }

    /// Reads `Retry-After`: seconds, or a date (RFC 9110, section 10.2.3).
    fn asked_wait(&self, answer: &Head) -> Option<Duration> {
        let text = answer.header("retry-after")?.trim();
        if let Ok(date) = DateTime::parse_from_rfc2822(text) {
            return Some((date.to_utc() - self.clock.now()).to_std().unwrap_or_default());
        }
        Duration::try_from_secs_f64(text.parse().ok()?).ok()
    }
}

fn request(receiver: &Notify, message: &Message, url: &HttpUrl) -> Result<Request, String> {
    let kind = receiver.kind;
    let usual = if kind == NotifyKind::Matrix { NotifyMethod::Put } else { NotifyMethod::Post };
    let method = match receiver.method.unwrap_or(usual) {
        NotifyMethod::Post => Method::Post,
        NotifyMethod::Put => Method::Put,
    };
    let mut head = Request::new(method, message.address(kind, url), TIMEOUT);
    for (name, source) in &receiver.headers {
        head = match source {
            HeaderSource::Text(text) => head.header(name, text),
            HeaderSource::File(path) => head.header(name, read_secret(path)?),
        };
    }
    if kind == NotifyKind::Github {
        head = with_default(head, "Accept", "application/vnd.github+json");
    }
    let recipient = if kind == NotifyKind::Ntfy {
        url.parts().1.rsplit('/').next()
    } else {
        url.parameter("chat_id")
            .or(url.parameter("routing_key"))
            .or(header(&head, ROUTING_KEY_HEADER))
    };
    // The name of a Telegram channel begins with `@`, which an address may have encoded.
    let recipient = recipient.unwrap_or_default().replace("%40", "@");
    let (content_type, body) = message.payload(kind, &recipient);
    Ok(with_default(Request { body: body.into(), ..head }, "Content-Type", content_type))
}

fn header<'a>(request: &'a Request, name: &str) -> Option<&'a str> {
    let (_, value) = request.headers.iter().find(|(known, _)| known.eq_ignore_ascii_case(name))?;
    Some(value)
}

fn with_default(request: Request, name: &str, value: &str) -> Request {
    if header(&request, name).is_some() { request } else { request.header(name, value) }
}

fn describe(error: HttpError) -> String {
    // Only this error quotes the request or the answer.
    if matches!(error, HttpError::Protocol(_)) {
        return "the request or its answer is not valid HTTP".to_owned();
    }
    error.to_string()
}

fn run_command(
    post: &Post<'_>,
    message: &Message,
    words: &[String],
    tries: Tries,
) -> Result<Receipt, Miss> {
    let Post { receiver, dir, exec, .. } = *post;
    let Some((program, args)) = words.split_first() else { return Ok(Receipt::CleanExit) };
    let filled = args.iter().map(|arg| if arg == TITLE_ARGUMENT { &message.title } else { arg });
    let program = if program.contains('/') { dir.join(program) } else { program.into() };
    let mut job = Job { cwd: Some(dir.to_owned()), grace: GRACE, ..Job::new(program, TIMEOUT) }
        .args(filled)
        .env("PATH", env::search_path())
        .env("HOME", trust::home());
    let missing = format!("{} does not exist", job.program.display());
    job.program = exec::whole_path(&job).filter(|path| path.exists()).ok_or(missing)?;
    trust::check(&job.program, Owners::Root)
        .map_err(|flaw| format!("{} {}; {}", job.program.display(), flaw.why, flaw.way_out()))?;
    // Any argument may be a token, and the debug log shows command lines.
    let (mut tokens, _scope) = (Secrets::default(), SecretScope::open());
    args.iter().for_each(|arg| tokens.add(arg));
    if log::log_enabled!(target: "renew_base::sys::exec", log::Level::Debug) {
        secrets::know(tokens.clone());
    }
    job.stdin = Some(message.payload(receiver.kind, "").1.into());
    post.with_retries(tries, &|| run_once(exec, &job, &tokens).map_err(Miss::from))
}

fn run_once(exec: &dyn Exec, job: &Job, tokens: &Secrets) -> Result<Receipt, String> {
    let done = exec.run(job).map_err(|error| error.to_string())?;
    let ending = match done.exit {
        Exit::Code(0) => return Ok(Receipt::CleanExit),
        Exit::Code(code) => format!("exit code {code}"),
        Exit::Signal(signal) => format!("signal {signal}"),
    };
    let complaint = tokens.hide_in_output(&done.complaint());
    let last = complaint.lines().last().map(|line| format!(": {}", cut(line, COMPLAINT_BYTES_MAX)));
    Err(format!("it ended with {ending}{}", last.unwrap_or_default()))
}
