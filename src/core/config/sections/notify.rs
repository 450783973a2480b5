//! The receivers of notices. Addresses and header values may hold tokens: no message and no `Debug`
//! form repeats them.

use std::fmt;
use std::path::{Path, PathBuf};

use crate::config::json::{Member, Node, Value};
use crate::config::read::{Found, Reader};
use crate::config::unknown_keys::join;
use crate::config::value::choice::{NotifyKind, NotifyMethod, NotifyOn};
use crate::config::value::url::HttpUrl;
use crate::config::value::{ValueError, path, plain};
use renew_base::sys::disk::trust;
use renew_base::sys::disk::trust::Owners;

/// The names that a template may use in braces.
pub const PLACEHOLDERS: &[&str] = &[
    "host", "service", "event", "result", "reason", "commit", "author", "detail", "remedy",
    "title", "url",
];

/// The header in which PagerDuty's key may be given, so that it can come from a file.
pub const ROUTING_KEY_HEADER: &str = "X-Routing-Key";

/// The most that a file with a token or an address may hold; servers take no longer header.
const SECRET_BYTES_MAX: u64 = 8 << 10;

/// One receiver of notices.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notify {
    /// The destination.
    pub target: NotifyTarget,
    /// The preset for body, headers, method and length.
    pub kind: NotifyKind,
    /// The method, if not that of the preset.
    pub method: Option<NotifyMethod>,
    /// Request headers. They replace those of the preset.
    pub headers: Vec<(String, HeaderSource)>,
    /// The events that it receives.
    pub on: Vec<NotifyOn>,
    /// Text to send instead of the standard one.
    pub template: Option<String>,
    /// True if the address may be plain http to another host.
    pub allows_http: bool,
}

/// The destination of notices.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NotifyTarget {
    /// An address.
    Url(HttpUrl),
    /// A file that holds the address.
    UrlFile(PathBuf),
    /// A program with its arguments.
    Command(Vec<String>),
}

/// The value of a header.
#[derive(Clone, PartialEq, Eq)]
pub enum HeaderSource {
    /// This text.
    Text(String),
    /// The content of this file, read for each notice.
    File(PathBuf),
}

impl fmt::Debug for HeaderSource {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("…")
    }
}

impl Notify {
    /// Checks that an address has the parts from which the preset builds its request.
    ///
    /// # Errors
    /// Names the missing part, and shows the form of the address.
    pub fn check_url(&self, url: &HttpUrl) -> Result<(), ValueError> {
        let (_, path, _) = url.parts();
        let has_key =
            self.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case(ROUTING_KEY_HEADER));
        let (part, form) = if self.kind == NotifyKind::Ntfy && path.is_empty() {
            ("topic", "https://ntfy.sh/TOPIC")
        } else if self.kind == NotifyKind::Telegram && url.parameter("chat_id").is_none() {
            ("chat", "https://api.telegram.org/botTOKEN/sendMessage?chat_id=CHAT")
        } else if self.kind == NotifyKind::Pagerduty
            && !has_key
            && url.parameter("routing_key").is_none()
        {
            ("routing key", "…/v2/enqueue?routing_key=KEY, or add the header X-Routing-Key")
        } else {
            return Ok(());
        };
        Err(ValueError::new(format!("names no {part}"), format!("write it like {form}")))
    }

    /// Reads the address from the file `path`. The error names the file, and never its content.
    pub fn url_in(&self, path: &Path) -> Result<HttpUrl, String> {
        let url = parse_url(&read_secret(path)?, self.allows_http);
        url.and_then(|url| self.check_url(&url).map(|()| url)).map_err(|error| {
            let hint = error.hint.map(|hint| format!("; {hint}")).unwrap_or_default();
            format!("the address in {}: {}{hint}", path.display(), error.message)
        })
    }
}

/// Reads a file of one line, such as a token.
pub fn read_secret(path: &Path) -> Result<String, String> {
    let shown = path.display();
    let content = trust::read(path, Owners::Root, SECRET_BYTES_MAX)
        .map_err(|error| format!("cannot read {shown}: {}", std::io::Error::from(error)))?;
    let text = String::from_utf8_lossy(content.trim_ascii());
    if text.is_empty() || text.contains(char::is_control) {
        return Err(format!("{shown} must hold exactly one line"));
    }
    Ok(text.into_owned())
}

fn parse_url(text: &str, allows_http: bool) -> Result<HttpUrl, ValueError> {
    let url = HttpUrl::parse(text)?;
    if allows_http {
        return Ok(url);
    }
    let hint = "use https://, or set \"allow_http\": true on this receiver";
    HttpUrl::parse_confidential(text).map_err(|error| ValueError::new(error.message, hint))
}

/// Reads `notify`; paths are relative to `config_dir`.
pub(in crate::config) fn read(reader: &mut Reader, config_dir: &Path) -> Vec<Notify> {
    let entries = reader.objects("notify");
    entries.into_iter().filter_map(|entry| read_receiver(entry, reader, config_dir)).collect()
}

fn read_receiver(entry: Found, outer: &mut Reader, dir: &Path) -> Option<Notify> {
    let mut reader = Reader::of_entry(entry, None, "notify[].", outer.sink);
    let allows_http = reader.flag_or_default("allow_http");
    let notify = Notify {
        allows_http,
        kind: reader.text("kind", NotifyKind::parse),
        method: reader.optional("method", NotifyMethod::parse),
        headers: read_headers(&mut reader, dir),
        on: reader.set("on", NotifyOn::parse).unwrap_or_else(|| {
            NotifyOn::WORDS.iter().filter_map(|word| NotifyOn::parse(word).ok()).collect()
        }),
        template: read_template(&mut reader),
        target: read_target(&mut reader, dir, allows_http)?,
    };
    match &notify.target {
        NotifyTarget::Url(url) => reader.check(&reader.find("url")?, notify.check_url(url))?,
        NotifyTarget::UrlFile(_) => {}
        NotifyTarget::Command(_) => {
            for found in ["method", "headers"].map(|key| reader.find(key)).into_iter().flatten() {
                reader.sink.warning(
                    found.node.offset,
                    found.path,
                    "has no effect with \"command\"",
                );
            }
        }
    }
    Some(notify)
}

fn read_target(reader: &mut Reader, dir: &Path, allows_http: bool) -> Option<NotifyTarget> {
    let url = reader.optional("url", |text| parse_url(text, allows_http)).map(NotifyTarget::Url);
    let file =
        reader.optional("url_file", |text| path::on_host(dir, text)).map(NotifyTarget::UrlFile);
    let command = reader.list("command", |text| plain(text).map(str::to_owned));
    let mut given = vec!["url", "url_file", "command"];
    given.retain(|key| reader.find(key).is_some());
    let problem = match given[..] {
        [] => "needs \"url\" or \"command\"".into(),
        [one, other, ..] => {
            ValueError::new(format!("has both {one:?} and {other:?}"), "make it two entries")
        }
        [key] => {
            let found = reader.find(key)?;
            if command.is_some() && found.node.items().is_empty() {
                return reader.check(&found, Err("is empty".into()));
            }
            return url.or(file).or(command.map(NotifyTarget::Command));
        }
    };
    let (offset, path) = (reader.offset(), reader.path().to_owned());
    reader.sink.error(offset, path, problem);
    None
}

fn read_template(reader: &mut Reader) -> Option<String> {
    let template = reader.optional("template", |text| Ok(text.to_owned()))?;
    let found = reader.find("template")?;
    let mut names = template.split('{').skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
    let is_word =
        |name: &str| !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_lowercase());
    if let Some(name) = names.find(|name| is_word(name) && !PLACEHOLDERS.contains(name)) {
        let hint = format!("the placeholders are {}", PLACEHOLDERS.join(", "));
        let problem = ValueError::new(format!("{{{name}}} is sent as it is written"), hint);
        reader.sink.warning(found.node.offset, found.path, problem);
    }
    Some(template)
}

fn read_headers(reader: &mut Reader, dir: &Path) -> Vec<(String, HeaderSource)> {
    let mut headers: Vec<(String, HeaderSource)> = Vec::new();
    let Some(found) = reader.find("headers") else { return headers };
    for Member { key, node, .. } in found.node.members() {
        let source = check_header_name(key).and_then(|()| header_source(node, dir));
        let source = reader.check(&Found { node, path: join(&found.path, key) }, source);
        headers.extend(source.map(|source| (key.to_string(), source)));
    }
    headers
}

fn check_header_name(name: &str) -> Result<(), ValueError> {
    if name.is_empty()
        || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    {
        return Err(ValueError::new(
            "is not the name of a header",
            "use letters, digits and \"-\"",
        ));
    }
    if ["content-length", "transfer-encoding"].contains(&name.to_ascii_lowercase().as_str()) {
        return Err(ValueError::new("is set by renew", "remove it"));
    }
    Ok(())
}

fn header_source(node: &Node, dir: &Path) -> Result<HeaderSource, ValueError> {
    match (&node.value, node.get("file").and_then(Node::text)) {
        (Value::Text(text), _) => Ok(HeaderSource::Text(plain(text)?.to_owned())),
        (_, Some(file)) if node.members().len() == 1 => {
            path::on_host(dir, file).map(HeaderSource::File)
        }
        _ => Err(format!("expected text or {{\"file\": PATH}}, found {}", node.noun()).into()),
    }
}
