//! Takes one request to one host and follows its run to the end. After a lost connection it asks by
//! the id of the run, and repeats the request only if the host does not know that id.

use std::collections::BTreeSet;
use std::io::{self, Seek};
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde::Deserialize;

use super::fleet::{Fleet, LastPush, now};
use super::link::HostAnswer;
use super::upkeep::{FleetMember, for_each_host, log_unsaved};
use crate::push::protocol::{BASES_MAX, FollowRequest, PackHeaders, Remedy, RollbackRequest};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::temp::TempDir;
use renew_base::sys::disk::{spool, trust};
use renew_base::sys::sha256::copy_hashing;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_base::text::sanitize::one_line;
use renew_clients::git::push::outgoing::{ALLOW_ATTRIBUTE, LocalRepository, OutgoingCommit};
use renew_reconcile::bytes;
use renew_stacks::source::target::short;

/// A host reports the progress of a run at this interval.
const WAIT_HEADER: &str = "Prefer: wait=3\r\n";

/// The pause between two questions to a host.
const ASK_PAUSE: Duration = Duration::from_millis(250);

/// The interval at which unchanged progress is logged again.
const PROGRESS_EVERY: Duration = Duration::from_secs(15);

/// The longest time for which a run is followed.
const RUN_TIMEOUT: Duration = Duration::from_hours(2);

/// Time that a host gets for a plan, which has no progress.
const PLAN_TIMEOUT: Duration = Duration::from_mins(10);

/// The number of times that a request is sent to a host that keeps losing it.
const SENDS_MAX: u32 = 3;

/// A commit that may ship.
pub struct Shipment<'a> {
    /// The repository that has it.
    pub repository: LocalRepository<'a>,
    /// The commit.
    pub commit: OutgoingCommit,
}

/// A pack in a temporary file.
pub struct PackFile {
    file: std::fs::File,
    headers: PackHeaders,
    /// Its size in bytes.
    pub length: u64,
}

impl<'a> Shipment<'a> {
    /// Takes `revision`, or else the working tree as `operator` has it now.
    ///
    /// # Errors
    /// `key_in_tree` if a file looks like a private key; or git fails.
    pub fn prepare(
        repository: LocalRepository<'a>,
        revision: Option<&str>,
        operator: &str,
    ) -> Result<Shipment<'a>, Problem> {
        let commit = match revision {
            Some(revision) => repository.commit(revision)?,
            None => repository.snapshot(operator, scratch()?.path())?,
        };
        let remedy = "put them in .gitignore (and `git rm --cached` them)";
        refuse_keys(repository.key_files(&commit.id)?, "files", remedy)?;
        Ok(Shipment { repository, commit })
    }

    /// Ships this machine's newest push again if this is the same signed working tree, since a
    /// signature is new each time. A host that has had a later push would refuse that as a replay.
    pub fn reuse_signature(&mut self, fleet: &Fleet, hosts: &[String]) -> Result<(), Problem> {
        let pushes = fleet.roster.hosts.values().filter_map(|host| host.last_push.as_ref());
        let Some(last) = pushes.max_by_key(|push| push.at) else { return Ok(()) };
        let has_later = |host: FleetMember<'_>| {
            let Ok(status) = host.status() else { return true };
            let at = DateTime::<Utc>::deserialize(&status["pushed"]["at"]);
            status["pushed"]["commit"] != last.commit && at.is_ok_and(|at| at >= last.at)
        };
        if self.commit.committed.as_ref() != Some(&self.commit.id)
            && !self.repository.common_bases(std::slice::from_ref(&last.commit))?.is_empty()
            && self.repository.are_twins(&self.commit.id, &last.commit)?
            && !for_each_host(fleet, hosts, has_later).contains(&true)
        {
            self.commit.id.clone_from(&last.commit);
        }
        Ok(())
    }

    /// Guesses a commit that a host has: its last push, else the newest regular commit.
    ///
    /// # Errors
    /// When git fails.
    pub fn likely_bases(&self, host: FleetMember<'_>) -> Result<Vec<String>, Problem> {
        let last = self.last_pushed(host)?;
        Ok(last.or(self.commit.committed.clone()).into_iter().collect())
    }

    /// Returns the last commit that was pushed to a host, if this repository has it.
    ///
    /// # Errors
    /// When git fails.
    pub fn last_pushed(&self, host: FleetMember<'_>) -> Result<Option<String>, Problem> {
        let Some(last) = &host.fleet.host(host.name)?.last_push else { return Ok(None) };
        Ok(self.repository.common_bases(std::slice::from_ref(&last.commit))?.pop())
    }

    /// Packs the commit for a host that has `bases`.
    ///
    /// # Errors
    /// `key_in_tree` if an earlier commit in the pack holds a private key; or git or the disk fails.
    pub fn pack(&self, mut bases: Vec<String>) -> Result<PackFile, Problem> {
        bases.truncate(BASES_MAX);
        let (folder, commit) = (scratch()?, self.commit.id.clone());
        let remedy = "take them out of those commits, with `git commit --amend` or `git rebase -i`";
        let keys = self.repository.earlier_key_files(&commit, &bases)?;
        refuse_keys(keys, "files of earlier commits", remedy)?;
        let path = folder.path().join("pack");
        self.repository.pack(&commit, &bases, &path)?;
        let read = spool::open(&path).and_then(|mut file| {
            let sha256 = copy_hashing(&mut file, &mut io::sink())?;
            let length = file.stream_position()?;
            file.rewind()?;
            Ok(PackFile { file, headers: PackHeaders { commit, bases, sha256 }, length })
        });
        read.map_err(no_scratch)
    }
}

/// The request that a host gets.
#[derive(Clone, Copy)]
pub enum Errand<'a> {
    /// Deploy this commit.
    Deploy(&'a Shipment<'a>),
    /// Say what deploying it would do.
    Plan(&'a Shipment<'a>),
    /// Roll a service back.
    Rollback(&'a RollbackRequest),
    /// End the hold that a rollback has left.
    Follow(&'a FollowRequest),
    /// Apply a remedy to a service, and run it.
    Remedy(&'a Remedy),
    /// Give the result of an earlier run.
    Recall,
}

/// The end of an errand.
#[derive(Debug, Clone)]
pub enum DeliveryEnd {
    /// The host ran it, and this is the document of the run.
    Answered(HostAnswer),
    /// Nothing happened on the host.
    Untouched(Problem),
    /// The host may have acted, and has not said how it went.
    Unknown(Problem),
}

/// One errand to one host.
pub struct HostDelivery<'a> {
    /// The host.
    pub host: FleetMember<'a>,
    /// The request.
    pub errand: Errand<'a>,
    /// The id of the run.
    pub run: &'a str,
    /// Time for which a host that stopped answering is asked again.
    pub patience: Duration,
    /// The size of the last pack, in bytes.
    pub pack_bytes: Option<u64>,
}

impl HostDelivery<'_> {
    /// Carries the errand out.
    pub fn carry_out(&mut self) -> DeliveryEnd {
        let mut sends = 0;
        loop {
            sends += 1;
            // The reason to report if the request turns out not to have arrived.
            let lost = match self.send() {
                Ok(answer) if is_final(&answer) => return self.finish(answer),
                Ok(answer) if (400..500).contains(&answer.status) => {
                    return DeliveryEnd::Untouched(answer.refusal());
                }
                Ok(answer) => answer.refusal(),
                Err(problem) if problem.cause == Cause::NoAnswer => problem,
                Err(problem) => return DeliveryEnd::Untouched(problem),
            };
            if matches!(self.errand, Errand::Plan(_)) {
                return DeliveryEnd::Untouched(lost);
            }
            match self.follow() {
                Ok(Some(answer)) => return self.finish(answer),
                Ok(None) if sends < SENDS_MAX => {}
                Ok(None) => return DeliveryEnd::Untouched(lost),
                Err(_) if lost.cause == Cause::Stopping => return DeliveryEnd::Untouched(lost),
                Err(why) => return self.give_up(&why),
            }
        }
    }

    fn send(&mut self) -> Result<HostAnswer, Problem> {
        let headers = format!("Renew-Run: {}\r\n{WAIT_HEADER}", self.run);
        let shipment = match self.errand {
            Errand::Deploy(shipment) | Errand::Plan(shipment) => shipment,
            Errand::Recall => return self.ask(),
            Errand::Remedy(remedy) => return self.host.send_remedy(remedy, &headers),
            Errand::Follow(request) => {
                return self.host.connect_refreshed()?.post_json("/v1/follow", &headers, request);
            }
            Errand::Rollback(request) => {
                return self.host.connect_refreshed()?.post_json("/v1/rollback", &headers, request);
            }
        };
        let answer = self.send_pack(shipment.pack(shipment.likely_bases(self.host)?)?, &headers)?;
        if answer.error().is_none_or(|problem| problem.cause != Cause::NeedBase) {
            return Ok(answer);
        }
        let bases = shipment.repository.common_bases(&strings(&answer, "have"))?;
        self.send_pack(shipment.pack(bases)?, &headers)
    }

    fn send_pack(&mut self, mut pack: PackFile, headers: &str) -> Result<HostAnswer, Problem> {
        let (path, mut link) = match self.errand {
            Errand::Plan(_) => {
                ("/v1/plan", self.host.connect().inspect(|link| link.limit_silence(PLAN_TIMEOUT))?)
            }
            Errand::Deploy(_)
            | Errand::Rollback(_)
            | Errand::Follow(_)
            | Errand::Remedy(_)
            | Errand::Recall => ("/v1/push", self.host.connect_refreshed()?),
        };
        self.pack_bytes = Some(pack.length);
        let label = format!("{}: {}", self.host.name, short(&pack.headers.commit));
        let mut body = Upload { file: &mut pack.file, label, length: pack.length, sent: 0 };
        link.post(path, &(pack.headers.lines() + headers), pack.length, &mut body)
    }

    fn ask(&self) -> Result<HostAnswer, Problem> {
        let mut link = self.host.connect()?;
        link.limit_silence(PROGRESS_EVERY);
        link.get(&format!("/v1/runs/{}", self.run), WAIT_HEADER)
    }

    /// Asks until the run has ended. Returns `None` if the host does not know it.
    fn follow(&self) -> Result<Option<HostAnswer>, String> {
        let clock = SystemClock::default();
        let (mut heard_at, mut logged) = (Duration::ZERO, (String::new(), Duration::ZERO));
        while clock.monotonic() < RUN_TIMEOUT {
            let progress = match self.ask() {
                Ok(answer) if is_final(&answer) => return Ok(Some(answer)),
                Ok(answer) if answer.status == 404 => return Ok(None),
                Ok(answer) if answer.status == 202 => {
                    heard_at = clock.monotonic();
                    match strings(&answer, "changing").join(", ") {
                        names if names.is_empty() => "working".to_owned(),
                        names => format!("changing {}", one_line(&names)),
                    }
                }
                other if clock.monotonic() >= heard_at.saturating_add(self.patience) => {
                    let (Ok(problem) | Err(problem)) = other.map(|answer| answer.refusal());
                    return Err(problem.into_parts().message);
                }
                _ => "no answer, asking again".to_owned(),
            };
            if progress != logged.0 || clock.monotonic() >= logged.1 + PROGRESS_EVERY {
                log::info!("{}: {progress} (run {})", self.host.name, self.run);
                logged = (progress, clock.monotonic());
            }
            clock.sleep(ASK_PAUSE);
        }
        Err("the run has not ended after two hours".to_owned())
    }

    fn give_up(&self, why: &str) -> DeliveryEnd {
        DeliveryEnd::Unknown(Problem::engine(
            Cause::NoAnswer,
            format!("the host may have acted, but gave no result: {why}"),
            format!("ask again with `renew push result {} {}`", self.host.name, self.run),
        ))
    }

    fn finish(&self, answer: HostAnswer) -> DeliveryEnd {
        if let Errand::Deploy(shipment) = self.errand {
            let result = one_line(answer.document["result"].as_str().unwrap_or_default());
            log::info!("{}: {result}", self.host.name);
            let last = LastPush { commit: shipment.commit.id.clone(), at: now(), result };
            log_unsaved(self.host.fleet.dir.change(|roster| {
                roster
                    .hosts
                    .entry(self.host.name.to_owned())
                    .and_modify(|host| host.last_push = Some(last));
                Ok(())
            }));
        }
        DeliveryEnd::Answered(answer)
    }
}

/// A pack on its way, which logs its progress.
struct Upload<'f> {
    file: &'f mut std::fs::File,
    label: String,
    length: u64,
    sent: u64,
}

impl io::Read for Upload<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        const LINE_EVERY_BYTES: u64 = 8 << 20;
        let (before, count) = (self.sent, self.file.read(buffer)?);
        self.sent += count as u64;
        if before == 0 {
            log::info!("{}: sending {}", self.label, bytes(self.length));
        } else if before / LINE_EVERY_BYTES < self.sent / LINE_EVERY_BYTES {
            log::info!("{}: sent {} of {}", self.label, bytes(self.sent), bytes(self.length));
        }
        Ok(count)
    }
}

fn refuse_keys(paths: BTreeSet<String>, what: &str, remedy: &str) -> Result<(), Problem> {
    if paths.is_empty() {
        return Ok(());
    }
    let paths = Vec::from_iter(paths).join(", ");
    Err(Problem::setup(
        Cause::KeyInTree,
        format!("nothing was sent: these {what} look like private keys: {paths}"),
        format!("{remedy}; to ship one, add the line `PATH {ALLOW_ATTRIBUTE}` to .gitattributes"),
    ))
}

fn is_final(answer: &HostAnswer) -> bool {
    answer.document["exit_code"].is_u64()
}

fn strings(answer: &HostAnswer, key: &str) -> Vec<String> {
    let items = answer.document[key].as_array().into_iter().flatten();
    items.filter_map(|item| item.as_str()).map(str::to_owned).collect()
}

fn scratch() -> Result<TempDir, Problem> {
    TempDir::create_in(&trust::temp_dir()).map_err(no_scratch)
}

fn no_scratch(cause: io::Error) -> Problem {
    let message = format!("cannot use a temporary file: {cause}");
    Problem::setup(Cause::TempDir, message, "free some space, or set TMPDIR")
}
