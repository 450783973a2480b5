//! Resolves host names within a deadline, and finds the names of this host. A resolver that never
//! answers blocks a bounded number of threads, and no caller beyond its deadline.

use std::net::{IpAddr, ToSocketAddrs};
use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::sync::{Arc, Condvar, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{fmt, io};

use crate::sys::disk::fs::read_bounded;
use crate::sys::env;

/// The limit on concurrent look-ups. The system's resolver cannot be interrupted, so each thread
/// lives until the resolver gives up.
const LOOKUPS_MAX: usize = 32;
/// The size limit of `/etc/hosts` and `/etc/resolv.conf`.
const HOSTS_BYTES_MAX: u64 = 1024 * 1024;

/// The reason why a name was not resolved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NameError {
    /// The resolver failed with this message.
    Unknown(String),
    /// No answer within this time.
    Timeout(Duration),
    /// This many earlier look-ups still wait for the resolver.
    Busy(usize),
}

impl fmt::Display for NameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NameError::Unknown(why) => write!(f, "the name is unknown: {why}"),
            NameError::Timeout(limit) => {
                write!(f, "the name was not resolved within {:.1} s", limit.as_secs_f64())
            }
            NameError::Busy(most) => {
                write!(f, "the name was not asked for: {most} look-ups still wait for the resolver")
            }
        }
    }
}

impl std::error::Error for NameError {}

/// Looks names up. Tests have their own.
pub trait NameResolver: Send + Sync {
    /// The addresses of `host`, which may be an address itself, without brackets.
    ///
    /// # Errors
    /// See [`NameError`]; after `limit` at the latest.
    fn addresses(&self, host: &str, limit: Duration) -> Result<Vec<IpAddr>, NameError>;
}

type Lookup = dyn Fn(&str) -> io::Result<Vec<IpAddr>> + Send + Sync;

/// Asks a resolver that may block, each time in a thread of its own.
#[derive(Clone)]
pub struct BoundedResolver {
    lookup: Arc<Lookup>,
    permits: Arc<Permits>,
}

impl fmt::Debug for BoundedResolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "names, {} of {} slots free", self.permits.free(), self.permits.most)
    }
}

impl BoundedResolver {
    /// The system's resolver. All values of this process share one limit.
    pub fn system() -> BoundedResolver {
        static PERMITS: LazyLock<Arc<Permits>> =
            LazyLock::new(|| Arc::new(Permits::new(LOOKUPS_MAX)));
        BoundedResolver::new(ask_system, PERMITS.clone())
    }

    /// A resolver that needs one of the `permits` for each look-up in flight.
    pub fn new(
        lookup: impl Fn(&str) -> io::Result<Vec<IpAddr>> + Send + Sync + 'static,
        permits: Arc<Permits>,
    ) -> BoundedResolver {
        BoundedResolver { lookup: Arc::new(lookup), permits }
    }
}

impl NameResolver for BoundedResolver {
    fn addresses(&self, host: &str, limit: Duration) -> Result<Vec<IpAddr>, NameError> {
        if let Ok(address) = host.parse() {
            return Ok(vec![address]);
        }
        let end = now() + limit;
        let permit =
            Permits::take(&self.permits, limit).ok_or(NameError::Busy(self.permits.most))?;
        let (found, answer) = sync_channel(1);
        let (lookup, name) = (self.lookup.clone(), host.to_owned());
        let work = move || {
            let _permit = permit;
            // Nobody listens any more if it took too long.
            let _ = found.send(lookup(&name));
        };
        std::thread::Builder::new()
            .name("resolve".to_owned())
            .spawn(work)
            .map_err(|cause| NameError::Unknown(format!("cannot start a thread: {cause}")))?;
        match answer.recv_timeout(end.saturating_duration_since(now())) {
            Ok(Ok(addresses)) if addresses.is_empty() => {
                Err(NameError::Unknown("it has no address".to_owned()))
            }
            Ok(Ok(addresses)) => Ok(addresses),
            Ok(Err(cause)) => Err(NameError::Unknown(cause.to_string())),
            Err(RecvTimeoutError::Timeout) => Err(NameError::Timeout(limit)),
            Err(RecvTimeoutError::Disconnected) => {
                Err(NameError::Unknown("the look-up ended without an answer".to_owned()))
            }
        }
    }
}

fn ask_system(host: &str) -> io::Result<Vec<IpAddr>> {
    Ok((host, 0).to_socket_addrs()?.map(|found| found.ip()).collect())
}

/// A number of permits.
pub struct Permits {
    most: usize,
    free: Mutex<usize>,
    freed: Condvar,
}

impl Permits {
    pub fn new(most: usize) -> Permits {
        Permits { most, free: Mutex::new(most), freed: Condvar::new() }
    }

    fn free(&self) -> MutexGuard<'_, usize> {
        self.free.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes one, waiting at most `limit`.
    fn take(permits: &Arc<Permits>, limit: Duration) -> Option<Permit> {
        let waited = permits.freed.wait_timeout_while(permits.free(), limit, |free| *free == 0);
        let (mut free, _) = waited.unwrap_or_else(PoisonError::into_inner);
        *free = free.checked_sub(1)?;
        Some(Permit(permits.clone()))
    }
}

/// A permit; dropped, it is free again.
struct Permit(Arc<Permits>);

impl Drop for Permit {
    fn drop(&mut self) {
        *self.0.free() += 1;
        self.0.freed.notify_one();
    }
}

#[expect(clippy::disallowed_methods, reason = "the deadline of a look-up is real time")]
fn now() -> Instant {
    Instant::now()
}

/// The names of this host, lower case: its host name, the first label of it, and its full name as
/// `hostname -f` would find it in `/etc/hosts` or make it with the domain of `/etc/resolv.conf`.
pub fn own_names() -> Vec<String> {
    names_of(&env::hostname(), &read_or_empty("/etc/hosts"), &read_or_empty("/etc/resolv.conf"))
}

fn names_of(hostname: &str, hosts: &str, resolv_conf: &str) -> Vec<String> {
    let hostname = hostname.trim_end_matches('.').to_ascii_lowercase();
    let short = hostname.split('.').next().unwrap_or_default().to_owned();
    if short.is_empty() {
        return Vec::new();
    }
    let lead = format!("{short}.");
    let mut names = vec![hostname.clone(), short.clone()];
    for line in settings(hosts) {
        // The first word is the address.
        let listed: Vec<String> = line
            .iter()
            .skip(1)
            .map(|name| name.trim_end_matches('.').to_ascii_lowercase())
            .collect();
        if listed.contains(&hostname) {
            names.extend(listed.into_iter().filter(|name| name.starts_with(&lead)));
        }
    }
    // A host name with a dot is the full name already.
    if hostname == short {
        for line in settings(resolv_conf) {
            if let ["domain" | "search", domain, ..] = line[..] {
                let domain = domain.trim_matches('.').to_ascii_lowercase();
                if !domain.is_empty() {
                    names.push(format!("{short}.{domain}"));
                }
            }
        }
    }
    names.sort();
    names.dedup();
    names
}

/// The words of each line, comments left out.
fn settings(text: &str) -> impl Iterator<Item = Vec<&str>> {
    text.lines().map(|line| {
        let before_comment = line.split(['#', ';']).next().unwrap_or_default();
        before_comment.split_whitespace().collect()
    })
}

fn read_or_empty(path: &str) -> String {
    let content = read_bounded(Path::new(path), HOSTS_BYTES_MAX).unwrap_or_default();
    String::from_utf8_lossy(&content).into_owned()
}

#[cfg(test)]
mod tests;
