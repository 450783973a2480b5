//! Sends one notice, with a bounded number of tries. An error never holds an address, a header or
//! the receiver's answer, since each may contain a token.

use std::path::Path;
use std::time::Duration;

use super::preset::Notice;
use super::text::cut;
use crate::config::notify::{HeaderSource, ROUTING_KEY_HEADER};
use crate::config::value::choice::NotifyMethod;
use crate::config::{HttpUrl, NotifyKind, NotifyTarget};
use crate::secrets::{self, SecretScope, Secrets};
use crate::sys::clock::Clock;
use crate::sys::env;
use crate::sys::exec::{self, Exec, Exit, Job};
use crate::sys::http::{Client, Http, HttpError, Method, Request};
use crate::sys::trust::{self, Owners};

/// The time limit of one try.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The pauses before the second and the third try. A receiver that was just deployed is up by then.
const PAUSES: [Duration; 2] = [Duration::from_secs(2), PAUSE_MAX];
/// The longest pause, also if the receiver asks for more.
const PAUSE_MAX: Duration = Duration::from_secs(15);
/// The time between TERM and KILL for a command.
const GRACE: Duration = Duration::from_secs(1);
/// The most that a file with a token or an address may hold; servers take no longer header.
const SECRET_BYTES_MAX: u64 = 8 << 10;
/// Length at which the complaint of a command is cut.
const COMPLAINT_BYTES_MAX: usize = 200;

/// A try that failed.
struct Miss {
    why: String,
    /// The least pause before the next try; `None` if that would fail in the same way.
    retry_after: Option<Duration>,
}

impl From<String> for Miss {
    fn from(why: String) -> Miss {
        Miss { why, retry_after: Some(Duration::ZERO) }
    }
}

/// Sends a notice. `dir` is the folder of the configuration file, in which commands run.
///
/// # Errors
/// The reason why the last try failed.
pub(super) fn deliver(
    notice: &Notice,
    dir: &Path,
    exec: &dyn Exec,
    clock: &dyn Clock,
) -> Result<(), String> {
    let url = match &notice.receiver.target {
        NotifyTarget::Command(words) => return run_command(notice, words, dir, exec, clock),
        NotifyTarget::Url(url) => url.clone(),
        NotifyTarget::UrlFile(path) => HttpUrl::parse_confidential(&read_secret(path)?)
            .and_then(|url| notice.receiver.check_url(&url).map(|()| url))
            .map_err(|error| format!("the address in {}: {}", path.display(), error.message))?,
    };
    let client = Client::from_environment().map_err(describe)?;
    for request in requests(notice, &url)? {
        with_retries(clock, &|| send(&client, &request))?;
    }
    Ok(())
}

fn with_retries(clock: &dyn Clock, attempt: &dyn Fn() -> Result<(), Miss>) -> Result<(), String> {
    for pause in PAUSES {
        let Err(miss) = attempt() else { return Ok(()) };
        clock.sleep(miss.retry_after.ok_or(miss.why)?.clamp(pause, PAUSE_MAX));
    }
    attempt().map_err(|miss| format!("{} ({} tries)", miss.why, PAUSES.len() + 1))
}

fn requests(notice: &Notice, url: &HttpUrl) -> Result<Vec<Request>, String> {
    let kind = notice.receiver.kind;
    let usual = if kind == NotifyKind::Matrix { NotifyMethod::Put } else { NotifyMethod::Post };
    let method = match notice.receiver.method.unwrap_or(usual) {
        NotifyMethod::Post => Method::Post,
        NotifyMethod::Put => Method::Put,
    };
    let mut head = Request::new(method, notice.address(url), TIMEOUT);
    for (name, source) in &notice.receiver.headers {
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
    let payloads = notice.payloads(&recipient.unwrap_or_default().replace("%40", "@"));
    let requests = payloads.into_iter().map(|(content_type, body)| {
        with_default(Request { body: body.into(), ..head.clone() }, "Content-Type", content_type)
    });
    Ok(requests.collect())
}

fn header<'a>(request: &'a Request, name: &str) -> Option<&'a str> {
    let (_, value) = request.headers.iter().find(|(known, _)| known.eq_ignore_ascii_case(name))?;
    Some(value)
}

fn with_default(request: Request, name: &str, value: &str) -> Request {
    if header(&request, name).is_some() { request } else { request.header(name, value) }
}

fn read_secret(path: &Path) -> Result<String, String> {
    let shown = path.display();
    let content = trust::read(path, Owners::Root, SECRET_BYTES_MAX)
        .map_err(|error| format!("cannot read {shown}: {}", std::io::Error::from(error)))?;
    let text = String::from_utf8_lossy(content.trim_ascii());
    if text.is_empty() || text.contains(char::is_control) {
        return Err(format!("{shown} must hold exactly one line"));
    }
    Ok(text.into_owned())
}

fn send(client: &Client, request: &Request) -> Result<(), Miss> {
    let answer = client.head(request).map_err(describe)?;
    let asked = answer.header("retry-after").and_then(|seconds| seconds.parse().ok());
    let (advice, retry_after) = match answer.status {
        200..=299 => return Ok(()),
        300..=399 => ("; redirects are not followed, so give the final address", None),
        401 | 403 => ("; check the token", None),
        408 | 429 | 500.. => ("", Some(Duration::from_secs(asked.unwrap_or_default()))),
        _ => ("; check the address and the kind", None),
    };
    Err(Miss { why: format!("it answered {}{advice}", answer.status), retry_after })
}

fn describe(error: HttpError) -> String {
    // Only this error quotes the request or the answer.
    if matches!(error, HttpError::Protocol(_)) {
        return "the request or its answer is not valid HTTP".to_owned();
    }
    error.to_string()
}

fn run_command(
    notice: &Notice,
    words: &[String],
    dir: &Path,
    exec: &dyn Exec,
    clock: &dyn Clock,
) -> Result<(), String> {
    let Some((program, args)) = words.split_first() else { return Ok(()) };
    let program = if program.contains('/') { dir.join(program) } else { program.into() };
    let mut job = Job { cwd: Some(dir.to_owned()), grace: GRACE, ..Job::new(program, TIMEOUT) }
        .args(args)
        .env("PATH", env::search_path())
        .env("HOME", trust::home());
    let missing = format!("{} does not exist", job.program.display());
    job.program = exec::whole_path(&job).filter(|path| path.exists()).ok_or(missing)?;
    trust::check(&job.program, Owners::Root)
        .map_err(|flaw| format!("{} {}; {}", job.program.display(), flaw.why, flaw.way_out()))?;
    // Any argument may be a token, and the debug log shows command lines.
    let (mut tokens, _scope) = (Secrets::default(), SecretScope::open());
    args.iter().for_each(|arg| tokens.add(arg));
    if log::log_enabled!(target: "renew::sys::exec", log::Level::Debug) {
        secrets::know(tokens.clone());
    }
    for (_, body) in notice.payloads("") {
        job.stdin = Some(body.into());
        with_retries(clock, &|| run_once(exec, &job, &tokens).map_err(Miss::from))?;
    }
    Ok(())
}

fn run_once(exec: &dyn Exec, job: &Job, tokens: &Secrets) -> Result<(), String> {
    let done = exec.run(job).map_err(|error| error.to_string())?;
    let ending = match done.exit {
        Exit::Code(0) => return Ok(()),
        Exit::Code(code) => format!("exit code {code}"),
        Exit::Signal(signal) => format!("signal {signal}"),
    };
    let complaint = tokens.hide(&done.complaint());
    let last = complaint.lines().last().map(|line| format!(": {}", cut(line, COMPLAINT_BYTES_MAX)));
    Err(format!("it ended with {ending}{}", last.unwrap_or_default()))
}
