//! The steps of an update: find a version, stage it in a slot, switch to it. Never restarts a
//! process.

use std::os::unix::net::UnixStream;
use std::time::Duration;

use semver::Version;

use super::download::{BINARY_BYTES_MAX, Download};
use super::process::Package;
use super::{cargo, self_test, versions};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::container;
use renew_base::sys::disk::fs::{free_bytes, is_noexec, real};
use renew_base::sys::disk::lock::Lock;
use renew_base::sys::exec::{Cancel, SystemExec};
use renew_base::sys::process::child_record::ChildRecord;
use renew_base::sys::sha256::sha256;
use renew_base::sys::time::clock::Clock;
use renew_clients::git::remote::tags;
use renew_clients::lease::Slot;
use renew_core::config::{Config, Lease, SELF_LEASE, UpdateMethod, last_good};
use renew_core::events::{self, Event};
use renew_core::state::runs::pass_problems;
use renew_core::state::self_update::slot_dir::SlotDir;
use renew_core::state::self_update::slots::{
    BadVersion, Installed, SlotName, Slots, Trial, UpdateSearch,
};
use renew_core::state::{History, leases};

/// Time that the build of a killed renew gets to end.
const LEFTOVER_PATIENCE: Duration = Duration::from_secs(5);

/// The self-update of one configuration. A `Lock` parameter is that of [`SlotDir::lock_updates`].
pub struct Updater<'a> {
    /// The configuration.
    pub config: &'a Config,
    /// The slots.
    pub dir: SlotDir,
    /// The source of time.
    pub clock: &'a dyn Clock,
    /// The way to start git, cargo and other versions.
    pub exec: SystemExec,
    lease: Option<Lease>,
}

impl<'a> Updater<'a> {
    /// Creates an updater whose children end when `cancel` is set.
    pub fn new(config: &'a Config, clock: &'a dyn Clock, cancel: &Cancel) -> Updater<'a> {
        let (dir, exec) = (SlotDir::at(&config.state_dir), SystemExec::until(cancel.clone()));
        Updater { config, dir, clock, exec, lease: config.lease_of(SELF_LEASE) }
    }

    /// The version that runs outside a trial.
    pub fn in_use(slots: &Slots) -> Version {
        slots.kept().map(|kept| kept.version.clone()).fold(Package::find().version, Version::max)
    }

    /// Asks the source for its highest version, and returns it if it is above the one in use.
    ///
    /// # Errors
    /// Fails if there is no source, or it cannot be asked.
    pub fn find_newer(&self) -> Result<Option<Version>, Problem> {
        let highest = versions::highest(&self.tags()?, self.config.self_update.channel);
        let in_use = Self::in_use(&self.dir.load()?);
        Ok(highest.filter(|highest| *highest > in_use))
    }

    /// Checks that the source has a tag for `version`.
    ///
    /// # Errors
    /// Fails if it has none, or cannot be asked.
    pub fn check_tag(&self, version: &Version) -> Result<(), Problem> {
        if self.tags()?.contains(&format!("v{version}")) {
            return Ok(());
        }
        let message = format!("{} has no tag v{version}", self.source()?);
        Err(Problem::setup(Cause::UpdateSource, message, "`git ls-remote --tags` lists its tags"))
    }

    /// Checks the slots for a reason against installing `version`.
    ///
    /// # Errors
    /// Fails if the version is bad, updates are halted, or a trial has not ended.
    pub fn check_allowed(slots: &Slots, version: &Version) -> Result<(), Problem> {
        let halt = slots.setback().filter(|_| slots.halted);
        if let Some(problem) = halt.or(slots.find_bad(version).map(BadVersion::problem)) {
            return Err(problem);
        }
        if let Some(trial) = &slots.trial {
            let message = format!("renew {} is on trial", trial.binary.version);
            let resolution = "wait for its end, or end it with `renew self-update --back`";
            return Err(Problem::setup(Cause::Busy, message, resolution));
        }
        if slots.restore.is_some() {
            let message = "the state from before the last trial is not back yet";
            return Err(Problem::setup(Cause::Busy, message, "run `renew sync` first"));
        }
        Ok(())
    }

    /// Checks that this host has the settings, the tools and the space for an update.
    ///
    /// # Errors
    /// Names the first that is missing.
    pub fn check_host(&self) -> Result<(), Problem> {
        Updater::refuse_container()?;
        let Config { self_update: settings, state_dir, path, .. } = self.config;
        let shown = state_dir.display();
        let bytes = match settings.method {
            UpdateMethod::Cargo => cargo::toolchain(&self.exec).map(|_| cargo::BUILD_BYTES)?,
            UpdateMethod::Binary if settings.url.is_empty() => return Err(unset("url")),
            UpdateMethod::Binary if settings.keys.is_empty() => return Err(unset("keys")),
            UpdateMethod::Binary => BINARY_BYTES_MAX,
        };
        if last_good::find_state_dir(path) != *state_dir {
            let message = format!("the next start would not look for slots in {shown}");
            let resolution = "set state_dir in renew.json, and restart the daemon if it changed";
            return Err(Problem::setup(Cause::StateDir, message, resolution));
        }
        if is_noexec(state_dir) {
            let message = format!("no update can run from {shown}, which is mounted noexec");
            return Err(Problem::setup(Cause::StateDir, message, "move state_dir, or remount it"));
        }
        let needed = self.config.disk_floor_bytes.saturating_add(bytes);
        if free_bytes(state_dir).is_ok_and(|free| free < needed) {
            let message = format!("an update needs {} MiB free in {shown}", needed >> 20);
            return Err(Problem::setup(Cause::DiskLow, message, "free space, or lower disk_floor"));
        }
        Ok(())
    }

    /// Fails in a container, whose version is that of its image.
    pub fn refuse_container() -> Result<(), Problem> {
        if !container::is_inside() {
            return Ok(());
        }
        Err(Problem::setup(
            Cause::InContainer,
            "self_update is refused in a container: the image has to say which renew runs, and brings git and compose too",
            "pull or build a newer image, and recreate the container; `self_update.own_stack` lets renew do that",
        ))
    }

    /// Gets `version`, tests it and puts it into the free slot, unless it is there already.
    ///
    /// # Errors
    /// Any failure of these steps. A binary that fails its signature or its test is pinned.
    pub fn stage(&self, _: &Lock, version: &Version) -> Result<Installed, Problem> {
        let slots = self.dir.load()?;
        Self::check_allowed(&slots, version)?;
        let staged = slots.staged.clone().filter(|staged| staged.version == *version);
        if let Some(staged) = staged.filter(|staged| self.dir.verify(staged).is_ok()) {
            return Ok(staged);
        }
        self.check_host()?;
        let scratch = self.dir.scratch()?;
        let content = match self.config.self_update.method {
            UpdateMethod::Binary => self.download(&slots, version)?,
            UpdateMethod::Cargo => {
                let record = self.dir.path.join("building");
                ChildRecord::end_leftover(&record, LEFTOVER_PATIENCE, self.clock);
                cargo::build(self.source()?, version, scratch.path(), record, &self.exec)?
            }
        };
        let binary = describe(slots.free_slot(), version, &content);
        let path = SlotDir::write_candidate(&scratch, &content)?;
        if let Some(why) = self_test::find_fault(&path, version, &self.config.path, &self.exec)? {
            let bad = BadVersion { binary, why, at: self.clock.now() };
            self.dir.change(|slots| slots.reject(&bad.binary, &bad.why, bad.at))?;
            return Err(bad.problem());
        }
        self.dir.stage(&path, &binary)?;
        Ok(binary)
    }

    /// Takes the lease and puts a staged binary on trial, which begins with the next start.
    ///
    /// # Errors
    /// Fails if the lease is not granted, or `slots.json` cannot be written.
    pub fn switch(&self, _: &Lock, binary: &Installed) -> Result<(), Problem> {
        let mut trial = Trial::new(binary.clone(), real(&self.config.path), self.clock.now());
        let of_passes = pass_problems::load(&self.dir.state).unwrap_or_default();
        for service in self.config.here() {
            let history = History::read(&self.dir.state, service.name.as_str()).unwrap_or_default();
            // Another problem may hide a failure that has not ended.
            let open = history.last_failure.filter(|failure| failure.until.is_none());
            let own = [history.last, open].map(|status| status?.error);
            let errors = of_passes.iter().map(|stored| &stored.problem).chain(own.iter().flatten());
            let reasons = errors.map(|error| error.reason.clone()).collect();
            trial.known_errors.insert(service.name.to_string(), reasons);
        }
        self.lease_slot().take()?;
        self.dir.change(|slots| {
            slots.search = UpdateSearch { checked: Some(trial.since), ..UpdateSearch::default() };
            (slots.trial, slots.staged, slots.alarm) = (Some(trial), None, None);
        })?;
        let Installed { version, slot, .. } = binary;
        let message = &format!("renew {version} is in slot {} and goes on trial", slot.name());
        self.publish(Event::Note { reason: "update_switched", service: None, message });
        Ok(())
    }

    /// Brings the events and the lease in step with the slots. The launcher has no configuration
    /// and a process may die after any write, so this works from the stored state alone.
    ///
    /// # Errors
    /// Fails if the state cannot be read or the lease server cannot be asked.
    pub fn settle(&self, _: &Lock) -> Result<(), Problem> {
        let slots = self.dir.load()?;
        let setback = slots.setback().or_else(|| self.dir.damage());
        self.publish(Event::Component { name: "self-update trial", problem: setback.as_ref() });
        let error = slots.search.error.map(|error| {
            Problem::setup(Cause::from_key(&error.reason), error.message, error.resolution)
        });
        self.publish(Event::Component { name: "self-update search", problem: error.as_ref() });
        let journal = leases::load(&self.dir.state, SELF_LEASE)?;
        match setback.map(|problem| problem.into_parts().message) {
            _ if journal.is_empty() || slots.trial.is_some() => Ok(()),
            Some(why) if journal.kept.as_ref() == Some(&why) => Ok(()),
            Some(why) => self.lease_slot().keep(&why, None),
            None => self.lease_slot().release(),
        }
    }

    /// Returns true if a daemon listens on the control socket.
    pub fn has_daemon(&self) -> bool {
        UnixStream::connect(&self.config.control_socket).is_ok()
    }

    pub(super) fn announce(&self, reason: &str, message: &str) {
        self.publish(Event::Announcement { reason, message });
    }

    fn download(&self, slots: &Slots, version: &Version) -> Result<Vec<u8>, Problem> {
        let download = Download::get(&self.config.self_update.url, version, &self.exec.cancel)?;
        let binary = describe(slots.free_slot(), version, &download.binary);
        // An earlier refusal may have been for a stale signature or a missing key.
        let Err(why) = download.verify(&self.config.self_update.keys, version) else {
            self.dir.change(|slots| slots.refused.retain(|bad| !bad.is_for(&binary)))?;
            return Ok(download.binary);
        };
        let bad = BadVersion { binary, why, at: self.clock.now() };
        self.dir.change(|slots| slots.refuse(bad.clone()))?;
        Err(refusal(&bad))
    }

    fn tags(&self) -> Result<Vec<String>, Problem> {
        let source = self.source()?;
        tags::list(source, &self.exec).map_err(|problem| match problem.cause {
            Cause::Interrupted => problem,
            _ => Problem::setup(
                Cause::UpdateSource,
                format!("cannot ask {source} for versions of renew: {}", problem.message),
                "check self_update.source and the network; the present version keeps running",
            ),
        })
    }

    fn source(&self) -> Result<&str, Problem> {
        self.config.self_update.source.as_deref().ok_or_else(|| unset("source"))
    }

    fn lease_slot(&self) -> Slot<'_> {
        let Updater { dir, clock, exec, lease, .. } = self;
        let (state, cancel) = (&dir.state, &exec.cancel);
        Slot {
            state,
            state_name: self.config.state_name(),
            name: SELF_LEASE,
            lease: lease.as_ref(),
            clock: *clock,
            cancel,
        }
    }

    fn publish(&self, event: Event<'_>) {
        events::publish(self.config, self.clock.now(), None, event);
    }
}

fn describe(slot: SlotName, version: &Version, content: &[u8]) -> Installed {
    let (sha256, bytes) = (sha256(content), content.len() as u64);
    Installed { slot, version: version.clone(), sha256, bytes }
}

fn refusal(BadVersion { binary, why, .. }: &BadVersion) -> Problem {
    Problem::setup(
        Cause::UpdateSignature,
        format!("the download of renew {} is refused: {why}", binary.version),
        "find out who published it, and check self_update.keys; a later attempt checks it again",
    )
}

fn unset(key: &str) -> Problem {
    let message = format!("self_update.{key} is not set");
    Problem::setup(Cause::Config, message, "set it in renew.json; see docs/self-update.md")
}
