//! The people who may use the pages with a login, and their sessions. Passwords and the tokens of
//! sessions are random and long, so a plain hash keeps them from anybody who reads this file, and
//! a wrong try costs next to nothing.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};

use super::storage::dir::StateDir;
use super::storage::file::{self, FileFormat, StateFile};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::random;
use renew_base::sys::sha256::{hex, sha256};

/// The time after which a person has to log in again.
pub const SESSION_LIFETIME: TimeDelta = TimeDelta::days(30);
/// The most sessions of one person. A further login ends the oldest.
const SESSIONS_MAX: usize = 10;
/// The random bytes of a password or a token.
const SECRET_BYTES: usize = 16;

/// Everybody who has access.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Access {
    format: FileFormat<1>,
    pub people: Vec<Person>,
}

/// One of them.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Person {
    pub name: String,
    pub right: Right,
    pub services: Reach,
    /// The time of the grant.
    pub since: DateTime<Utc>,
    password_sha256: String,
    /// The oldest first.
    sessions: Vec<Session>,
}

/// What a person may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Right {
    /// Read the pages, with the output of containers.
    Look,
    /// Also press their buttons.
    Act,
}

/// The services to which a right applies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reach {
    All,
    Only(BTreeSet<String>),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Session {
    token_sha256: String,
    since: DateTime<Utc>,
}

impl StateFile for Access {
    /// A broken file is an error. It lets nobody in, and no grant replaces it unseen.
    fn parse(text: &[u8], path: &Path) -> Result<Access, Problem> {
        file::check_format(text, Access::FORMAT, path)?;
        serde_json::from_slice(text).map_err(|cause| {
            let message = format!("{} is broken ({cause}): nobody can log in", path.display());
            Problem::setup(Cause::StateUnreadable, message, "remove it, and grant access anew")
        })
    }

    fn is_needed(&self) -> bool {
        !self.people.is_empty()
    }
}

impl Access {
    /// Reads the file. Fails if it is unreadable, broken or too new.
    pub fn of(state: &StateDir) -> Result<Access, Problem> {
        Ok(Access::load(&path(state))?.unwrap_or_default())
    }

    /// Changes the file under its lock. Fails if it cannot be read or written.
    pub fn update<T>(
        state: &StateDir,
        change: impl FnOnce(&mut Access) -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        state.prepare()?;
        let _lock = state.lock_access()?;
        let mut access = Access::of(state)?;
        let result = change(&mut access)?;
        access.save(&path(state)).map(|()| result)
    }

    /// Adds a person, in place of one with that name, and returns the new password.
    pub fn grant(
        &mut self,
        name: &str,
        right: Right,
        services: Reach,
        since: DateTime<Utc>,
    ) -> Result<String, Problem> {
        let password = new_secret()?;
        self.revoke(name);
        let (name, password_sha256) = (name.to_owned(), sha256(&password));
        self.people.push(Person {
            name,
            right,
            services,
            since,
            password_sha256,
            sessions: vec![],
        });
        Ok(password)
    }

    /// Removes a person with all sessions.
    pub fn revoke(&mut self, name: &str) -> Option<Person> {
        self.people.extract_if(.., |person| person.is_called(name)).next()
    }

    pub fn person(&self, name: &str) -> Option<&Person> {
        self.people.iter().find(|person| person.is_called(name))
    }

    /// The person who has this name and this password, as a phone may have typed them.
    pub fn with_password(&self, name: &str, password: &str) -> Option<&Person> {
        let hash = sha256(&password.trim().to_ascii_lowercase());
        self.people.iter().find(|it| it.password_sha256 == hash && it.is_called(name))
    }

    /// The person who has a session with this token.
    pub fn with_token(&self, token: &str, now: DateTime<Utc>) -> Option<&Person> {
        let hash = sha256(token);
        self.people.iter().find(|it| it.sessions(now).any(|session| session.token_sha256 == hash))
    }

    /// Begins a session, and returns its token; `None` if the name or the password is wrong.
    pub fn log_in(
        &mut self,
        name: &str,
        password: &str,
        since: DateTime<Utc>,
    ) -> Result<Option<String>, Problem> {
        let known = self.with_password(name, password).cloned();
        let Some(person) = self.people.iter_mut().find(|it| Some(&**it) == known.as_ref()) else {
            return Ok(None);
        };
        let token = new_secret()?;
        person.sessions.push(Session { token_sha256: sha256(&token), since });
        person.sessions.drain(..person.sessions.len().saturating_sub(SESSIONS_MAX));
        Ok(Some(token))
    }

    /// Ends the session with this token.
    pub fn log_out(&mut self, token: &str) {
        let hash = sha256(token);
        for person in &mut self.people {
            person.sessions.retain(|session| session.token_sha256 != hash);
        }
    }
}

impl Person {
    /// Returns true if the person may press the buttons of a service.
    pub fn may_act_on(&self, service: &str) -> bool {
        self.right == Right::Act && self.services.has(service)
    }

    /// The beginnings of the sessions that have not expired, the oldest first.
    pub fn logins(&self, now: DateTime<Utc>) -> Vec<DateTime<Utc>> {
        self.sessions(now).map(|session| session.since).collect()
    }

    fn sessions(&self, now: DateTime<Utc>) -> impl Iterator<Item = &Session> {
        self.sessions.iter().filter(move |session| now - session.since < SESSION_LIFETIME)
    }

    fn is_called(&self, name: &str) -> bool {
        self.name.to_lowercase() == name.trim().to_lowercase()
    }
}

impl Reach {
    pub fn has(&self, service: &str) -> bool {
        match self {
            Reach::All => true,
            Reach::Only(names) => names.contains(service),
        }
    }
}

fn new_secret() -> Result<String, Problem> {
    let bytes = random::bytes::<SECRET_BYTES>().map_err(|cause| {
        Problem::setup(Cause::Panic, format!("cannot make a password: {cause}"), "try again")
    })?;
    Ok(hex(&bytes))
}

fn path(state: &StateDir) -> PathBuf {
    state.root().join("access.json")
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use chrono::{DateTime, TimeDelta};

    use super::{Access, Reach, Right, SESSION_LIFETIME, SESSIONS_MAX, StateFile, file};

    const GOLDEN: &str = include_str!("../../../tests/golden/access-v1.json");

    #[test]
    fn the_first_format_is_read_whole() {
        let access = Access::parse(GOLDEN.as_bytes(), Path::new("golden")).unwrap();
        let ann = access.with_password("ann", "a").unwrap();
        assert!(ann.may_act_on("shop") && !ann.may_act_on("blog"));
        assert_eq!(access.with_token("b", ann.since), Some(ann));
        let ben = access.person("ben").unwrap();
        assert!(ben.services.has("blog") && !ben.may_act_on("blog"));
        assert_eq!(file::render(&access), GOLDEN.as_bytes());
    }

    #[test]
    fn a_broken_file_is_an_error() {
        let without_services = GOLDEN.replace("\"services\"", "\"other\"");
        for text in [&GOLDEN[..GOLDEN.len() / 2], "", "{}", &without_services] {
            assert!(Access::parse(text.as_bytes(), Path::new("f")).is_err(), "{text}");
        }
    }

    #[test]
    fn a_session_ends_by_age_by_number_by_logout_and_by_a_new_grant() {
        let (mut access, now) = (Access::default(), DateTime::UNIX_EPOCH);
        let password = access.grant("Ann", Right::Look, Reach::All, now).unwrap();
        let other = access.grant("ben", Right::Act, Reach::All, now).unwrap();
        for (name, wrong) in [("ann", other.as_str()), ("ben", &password), ("ann", ""), ("", "")] {
            assert_eq!(access.log_in(name, wrong, now), Ok(None));
        }
        let typed = format!(" {}\n", password.to_uppercase());
        let mut log_in = |_| access.log_in("ann ", &typed, now).unwrap().unwrap();
        let tokens = Vec::from_iter((0..=SESSIONS_MAX).map(&mut log_in));
        let stored = String::from_utf8(file::render(&access)).unwrap();
        assert!(tokens.iter().chain([&password]).all(|it| !stored.contains(it)));
        assert!(
            access.with_token(&tokens[0], now).is_none()
                && access.with_token(&password, now).is_none()
        );
        let end = now + SESSION_LIFETIME;
        assert_eq!(access.with_token(&tokens[1], end - TimeDelta::seconds(1)).unwrap().name, "Ann");
        assert!(access.with_token(&tokens[1], end).is_none());
        access.log_out(&tokens[1]);
        assert!(
            access.with_token(&tokens[1], now).is_none()
                && access.with_token(&tokens[2], now).is_some()
        );
        access.grant("ANN", Right::Act, Reach::All, now).unwrap();
        assert!(
            access.with_token(&tokens[2], now).is_none()
                && access.with_password("ann", &password).is_none()
        );
    }
}
