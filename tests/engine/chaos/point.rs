//! One point of the kill matrix: a route, an effect, before or after it, and the victim. Its name, such as
//! `change:engine:3:before:all`, selects it in `POINT`.

use std::fmt;
use std::str::FromStr;

/// Defines an enum whose variants each have a word in the name of a point.
macro_rules! named {
    ($(#[$doc:meta])* $name:ident { $($(#[$about:meta])* $case:ident = $word:literal,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $name { $($(#[$about])* $case,)* }

        impl $name {
            /// All of them.
            pub const ALL: &[$name] = &[$($name::$case),*];

            /// Its name in a point.
            pub fn word(self) -> &'static str {
                match self { $($name::$case => $word,)* }
            }
        }
    };
}

named! {
    /// What a run is doing when it is killed.
    Route {
        /// A commit with a new image, definition and mounted file.
        Change = "change",
        /// The env file has changed, so every container of the service is recreated.
        Rotation = "rotation",
        /// A commit that fails verification and is rolled back.
        Rollback = "undo",
        /// One container was removed and one has stopped.
        Heal = "heal",
        /// The commit of `Change`, sent to the daemon by `renew push`.
        Push = "push",
        /// A commit whose container starts before the old one is drained.
        Overlap = "overlap",
        /// Such a commit that fails, so that the old container stays.
        Retreat = "retreat",
        /// A commit with a new image, before which a volume and a folder are copied.
        Snapshot = "snapshot",
        /// Such a commit that writes to both and fails, so that both go back.
        Restore = "restore",
        /// The failing commit of `Restore` without the setting, so that the copy is taken while `db` runs.
        Live = "live",
    }
}

named! {
    /// The system calls with which a process changes something that outlives it. Requests to the engine are
    /// counted at the socket instead, and signals to children that have exited are not effects.
    Call {
        Write = "write",
        Rename = "rename",
        Exchange = "renameat2",
        Unlink = "unlink",
        UnlinkAt = "unlinkat",
        Mkdir = "mkdir",
        Link = "link",
        Symlink = "symlink",
        Chmod = "chmod",
        Sync = "fsync",
        Lock = "flock",
        Spawn = "clone3",
    }
}

impl Call {
    /// Faults are injected at every nth call of this kind. renew calls `symlink` only to build an export,
    /// once for each untracked file, and `unlinkat` only to delete the export. These calls are all alike,
    /// so a sample is enough.
    pub fn stride(self) -> usize {
        if matches!(self, Call::Symlink | Call::UnlinkAt) { 16 } else { 1 }
    }
}

named! {
    /// The git commands that change the repository.
    Verb {
        Fetch = "fetch",
        Checkout = "checkout",
        UpdateIndex = "update-index",
        UpdateRef = "update-ref",
        IndexPack = "index-pack",
    }
}

/// A kind of effect that is counted, and at which faults are injected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// The git processes that renew starts.
    Git,
    /// One kind of system call within one kind of git command.
    Inside(Verb, Call),
    /// The compose processes that renew starts.
    Compose,
    /// The scripts of the repository.
    Script,
    /// The `cp` and `sync` processes of a snapshot.
    Copy,
    /// What renew and compose ask the engine to change.
    Engine,
    /// The inspections of containers after the first start, mostly those of verification and soak.
    Watch,
    /// One kind of system call of renew itself.
    Call(Call),
}

named! {
    /// On which side of the effect.
    Moment {
        /// The effect does not happen, unless the process that causes it survives.
        Before = "before",
        /// The effect has happened, but its caller has not seen the result.
        After = "after",
    }
}

named! {
    /// Which processes get SIGKILL, or which other fault is injected.
    Victim {
        /// Only renew. Its children keep running.
        Renew = "renew",
        /// renew and everything it started, as when systemd ends a unit.
        All = "all",
        /// Only the children of renew.
        Child = "child",
        /// renew gets SIGTERM.
        Sigterm = "told",
        /// The system call fails with EIO, as on a bad disk.
        Error = "error",
        /// The engine is unreachable until the run has ended.
        Link = "link",
        /// The engine shuts down and restarts at once, as in an upgrade of docker.
        Upgrade = "upgrade",
        /// The engine gets SIGKILL, and is back once the run has ended.
        Crash = "crash",
        /// As in a reboot: renew and the engine get SIGTERM, and the engine is back once the run has ended.
        Reboot = "reboot",
        /// Everything ends at once, and the clone and the state lose what was not on their disk.
        Power = "power",
    }
}

/// A point of the matrix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Point {
    pub route: Route,
    pub source: Source,
    /// The number of the effect among those of its source, from 1.
    pub nth: usize,
    pub moment: Moment,
    pub victim: Victim,
}

impl Route {
    /// Whether `web` has the order `start_first` on this route.
    pub fn starts_first(self) -> bool {
        matches!(self, Route::Overlap | Route::Retreat)
    }

    /// Whether `app` has data with snapshots on this route.
    pub fn has_data(self) -> bool {
        matches!(self, Route::Snapshot | Route::Restore | Route::Live)
    }

    /// Whether the commit of this route fails.
    pub fn fails(self) -> bool {
        matches!(self, Route::Rollback | Route::Retreat | Route::Restore | Route::Live)
    }
}

impl Victim {
    /// The routes on which the engine is stopped or killed in every way.
    pub const ENDS_ON: [Route; 3] = [Route::Change, Route::Rollback, Route::Overlap];

    /// Whether the engine is stopped or killed, which needs a private engine in the sandbox.
    pub fn is_engine(self) -> bool {
        matches!(self, Victim::Upgrade | Victim::Crash | Victim::Reboot | Victim::Power)
    }
}

impl Source {
    /// All of them.
    pub fn all() -> Vec<Source> {
        // Within git, only calls that change files count. Traffic on a pipe is not an effect.
        let in_git = [Call::Write, Call::Rename, Call::Unlink, Call::Mkdir, Call::Link];
        let inside =
            Verb::ALL.iter().flat_map(|verb| in_git.map(|call| Source::Inside(*verb, call)));
        let calls = Call::ALL.iter().map(|call| Source::Call(*call));
        let programs = [Source::Git, Source::Compose, Source::Script, Source::Copy];
        programs
            .into_iter()
            .chain([Source::Engine, Source::Watch])
            .chain(inside)
            .chain(calls)
            .collect()
    }

    /// Returns true if faults are injected at its effects on this route. Without a commit git changes
    /// nothing, and from the first container on `renew push` does the same as the route `change`. An overlap
    /// differs from that only in its containers, and in the moments at which the record is stored.
    pub fn is_on(self, route: Route) -> bool {
        match (self, route) {
            _ if route.has_data() => !self.faults_with_data(route).is_empty(),
            (Source::Copy | Source::Call(Call::Exchange), _) => false,
            (Source::Compose | Source::Engine | Source::Watch, _) if route.starts_first() => true,
            _ if route.starts_first() => self == Source::Call(Call::Rename),
            (Source::Inside(Verb::IndexPack, _), _) => route == Route::Push,
            (Source::Inside(verb, _), Route::Push) => verb == Verb::UpdateRef,
            (Source::Inside(..), _) => matches!(route, Route::Change | Route::Rollback),
            (Source::Script | Source::Engine, Route::Push) => false,
            _ => true,
        }
    }

    /// The numbers of the effects at which faults are injected.
    pub fn effects(self) -> impl Iterator<Item = usize> {
        let stride = if let Source::Call(call) = self { call.stride() } else { 1 };
        (1..).step_by(stride)
    }

    /// Its label in the table of results.
    pub fn kind(self) -> &'static str {
        match self {
            Source::Git => "git processes",
            Source::Inside(..) => "system calls of git",
            Source::Compose => "compose processes",
            Source::Script => "scripts",
            Source::Copy => "cp and sync",
            Source::Engine => "requests to the engine",
            Source::Watch => "inspections in a watch",
            Source::Call(_) => "system calls of renew",
        }
    }

    /// The faults that are injected at each of its effects. System calls need no `After`, because that
    /// equals `Before` of the next one. Once a child has exited, `All` equals `Renew`.
    pub fn faults(self) -> &'static [(Moment, Victim)] {
        use Moment::{After, Before};
        use Victim::{All, Child, Crash, Error, Link, Reboot, Renew, Sigterm, Upgrade};
        match self {
            Source::Call(_) => &[(Before, Renew), (Before, Error)],
            Source::Inside(..) => &[(Before, All), (Before, Child)],
            Source::Git | Source::Script | Source::Copy => &[
                (Before, Renew),
                (Before, Child),
                (Before, Sigterm),
                (After, Renew),
                (After, Child),
            ],
            Source::Watch => &[(Before, Renew), (Before, Sigterm), (Before, Link)],
            Source::Compose => &[
                (Before, Renew),
                (Before, All),
                (Before, Child),
                (Before, Sigterm),
                (After, Renew),
                (After, Child),
            ],
            Source::Engine => &[
                (Before, Renew),
                (Before, All),
                (Before, Child),
                (Before, Sigterm),
                (Before, Link),
                (After, Renew),
                (After, All),
                (After, Child),
                (After, Link),
                (Before, Upgrade),
                (Before, Crash),
                (Before, Reboot),
                (After, Upgrade),
                (After, Crash),
                (After, Reboot),
            ],
        }
    }

    /// The faults that are injected at each of its effects on this route.
    pub fn faults_on(self, route: Route) -> Vec<(Moment, Victim)> {
        let mut faults = self.kills_on(route);
        faults.extend(self.cut_on(route).map(|moment| (moment, Victim::Power)));
        faults
    }

    /// The moment of a power cut at each of its effects on this route. What is on the disk changes with
    /// a flush or a rename, and what has to be there with a request to the engine.
    fn cut_on(self, route: Route) -> Option<Moment> {
        use Route::{Change, Live, Restore, Rollback};
        match (self, route) {
            (Source::Call(Call::Sync), Change)
            | (Source::Inside(Verb::Fetch | Verb::UpdateRef, Call::Rename), Change)
            | (Source::Inside(Verb::Checkout, Call::Write), Change)
            | (Source::Call(Call::Rename), Rollback | Restore | Live)
            | (Source::Call(Call::Exchange), Restore) => Some(Moment::Before),
            (Source::Engine, Change | Rollback) | (Source::Copy, Restore) => Some(Moment::After),
            _ => None,
        }
    }

    fn kills_on(self, route: Route) -> Vec<(Moment, Victim)> {
        if route.has_data() {
            return self.faults_with_data(route).to_vec();
        }
        let applies = |(_, victim): &(Moment, Victim)| {
            self.is_on(route) && (!victim.is_engine() || Victim::ENDS_ON.contains(&route))
        };
        self.faults().iter().copied().filter(applies).collect()
    }

    /// The routes with data add steps to `change` and `undo`, and have only the faults that tell those steps
    /// apart. A kill before `fsync` or `mkdir` leaves what a kill at a neighbouring effect does.
    fn faults_with_data(self, route: Route) -> &'static [(Moment, Victim)] {
        use Moment::{After, Before};
        use Victim::{All, Child, Error, Link, Reboot, Renew};
        match (self, route) {
            (Source::Copy | Source::Call(Call::Rename | Call::Exchange), Route::Restore) => {
                self.faults()
            }
            (Source::Call(Call::Sync | Call::Mkdir), Route::Restore) => &[(Before, Error)],
            (Source::Compose, Route::Restore) => &[(Before, Renew), (After, Child)],
            (Source::Engine, Route::Restore) => &[(After, All), (Before, Link), (After, Reboot)],
            (Source::Engine, _) => &[(After, All)],
            (Source::Call(Call::Rename), _) => &[(Before, Renew)],
            _ => &[],
        }
    }

    fn parse(word: &str) -> Option<Source> {
        Source::all().into_iter().find(|source| source.to_string() == word)
    }
}

impl fmt::Display for Source {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Git => out.write_str("git"),
            Source::Inside(verb, call) => write!(out, "{}.{}", verb.word(), call.word()),
            Source::Compose => out.write_str("compose"),
            Source::Script => out.write_str("script"),
            Source::Copy => out.write_str("copy"),
            Source::Engine => out.write_str("engine"),
            Source::Watch => out.write_str("watch"),
            Source::Call(call) => write!(out, "call.{}", call.word()),
        }
    }
}

impl fmt::Display for Point {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Point { route, source, nth, moment, victim } = self;
        write!(out, "{}:{source}:{nth}:{}:{}", route.word(), moment.word(), victim.word())
    }
}

impl FromStr for Point {
    type Err = String;

    fn from_str(text: &str) -> Result<Point, String> {
        let wrong = || format!("{text} is no point such as change:engine:3:before:all");
        let [route, source, nth, moment, victim] = text.split(':').collect::<Vec<_>>()[..] else {
            return Err(wrong());
        };
        Ok(Point {
            route: find(Route::ALL, Route::word, route).ok_or_else(wrong)?,
            source: Source::parse(source).ok_or_else(wrong)?,
            nth: nth.parse().map_err(|_| wrong())?,
            moment: find(Moment::ALL, Moment::word, moment).ok_or_else(wrong)?,
            victim: find(Victim::ALL, Victim::word, victim).ok_or_else(wrong)?,
        })
    }
}

fn find<T: Copy>(all: &[T], word: impl Fn(T) -> &'static str, wanted: &str) -> Option<T> {
    all.iter().copied().find(|one| word(*one) == wanted)
}
