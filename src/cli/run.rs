//! `renew run`: starts the daemon and connects it to signals, the configuration file and the
//! engine.

use std::fmt;
use std::sync::atomic::Ordering;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use super::common::clients::clients;
use super::common::command::{Args, Command, Flag, Operands, Task, Usage};
use super::common::pushed_sync::PushedSync;
use super::common::signals::Signals;
use super::common::{load, starter};
use super::printing::group::Detail;
use super::printing::{diagnostics, logging, output};
use super::self_update;
use super::sync::{self, SyncArgs};
use crate::daemon::AfterOrder;
use crate::daemon::{self, JobResult, Message, ParkedRun, RunJob, Setup, Succession};
use crate::update::process::Package;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::temp::sweep_shared;
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_base::sys::time::zone;
use renew_clients::connections::Clients;
use renew_clients::connections::freshness::Sharing;
use renew_clients::connections::process_cache::ProcessCache;
use renew_core::config::Service;
use renew_core::config::value::duration;
use renew_core::config::{self, Config, ConfigFile, Loaded};
use renew_core::decide::timing::scheduler::{Trigger, WaitReason, Wakeup};
use renew_core::events::{self, Event};
use renew_core::state::history::ContainerEvidence;
use renew_core::state::outdated::Occasion;
use renew_core::state::runs::last_run::Runner;
use renew_reconcile::jobs::Outlook;
use renew_reconcile::{CurrentRound, FaultListener, Pass, PassRequest, Report, Round, Synced};

/// The `run` command.
pub(super) const COMMAND: Command = Command {
    name: "run",
    summary: "the daemon: sync each service by its schedule",
    task: Task::Daemon,
    help: HELP,
    options: &[SELF_UPDATE, SELF_UPDATE_INTERVAL],
    operands: Operands::None,
    run: |file, args| Ok(run(file, Overrides::of(args)?)),
};

const SELF_UPDATE: Flag = Flag::switch("--self-update", "as `self_update.enabled` in renew.json");
const SELF_UPDATE_INTERVAL: Flag = Flag::with_value(
    "--self-update-interval",
    "D",
    "a duration like 6h",
    "as `self_update.interval`",
);

const HELP: &str = "Usage: renew [--config PATH] [run [--self-update] [--self-update-interval D]]

The daemon: brings each service in step with the repository on its `schedule`,
several at once (`workers`), until it is stopped. It logs to standard error; a
run that finds nothing to do logs nothing. `run` may be left out, except on a
terminal, where `renew` alone prints help.

renew.json is reloaded when it changes, also when a fetch brings a new version.
If the file does not load, the daemon logs the errors and keeps using the last
version that did.

{options}

Signals:
  TERM, INT  start no more runs; a run that has begun a change gets 75 s to
             finish, all others end at once. A second signal ends everything.
  HUP        reload renew.json now

Under systemd (Type=notify) it reports readiness and a status line, and with
WatchdogSec= it pings the watchdog. `renew status` shows more, and `renew sync`
may be used while the daemon runs.

The control socket (`control.socket`) serves health, status, metrics and events,
and takes commands like POST /services/NAME/sync. `listen` adds a webhook,
metrics and a status page over TCP. See docs/daemon.md and docs/monitoring.md.

Exit codes: 0 after a stop; 1 when there is no usable configuration, or another
daemon is running.
";

/// The clock of the scheduler and of all runs, whose wake-up times count from its start.
static CLOCK: LazyLock<SystemClock> = LazyLock::new(SystemClock::default);

/// The settings of the command line, which win over every version of the file.
#[derive(Clone, Copy)]
struct Overrides {
    self_update: bool,
    interval: Option<Duration>,
}

impl Overrides {
    fn of(args: &Args) -> Usage<Overrides> {
        let interval = args.value(SELF_UPDATE_INTERVAL).map(|text| {
            let interval = duration::parse(&text).ok().filter(|interval| interval.as_secs() > 0);
            interval.ok_or("--self-update-interval needs a duration like 6h, at least 1s")
        });
        Ok(Overrides { self_update: args.has(SELF_UPDATE), interval: interval.transpose()? })
    }

    fn apply(self, config: &mut Config) {
        let settings = &mut config.self_update;
        settings.enabled |= self.self_update;
        settings.interval = self.interval.unwrap_or(settings.interval);
    }
}

/// Runs until a signal stops the daemon, and returns the exit code.
fn run(file: Option<&ConfigFile>, overrides: Overrides) -> u8 {
    match load::require(file).and_then(|file| start_daemon(file, overrides)) {
        Ok(None | Some(Succession::Exit)) => 0,
        Ok(Some(Succession::Relaunch)) => {
            let package = Package::find();
            let Err(cause) = package.relaunch();
            log::error!("cannot go back to {}: {cause}", package.path.display());
            output::EXIT_SETUP
        }
        Err(problems) => output::print_text("", problems),
    }
}

fn start_daemon(
    file: &ConfigFile,
    overrides: Overrides,
) -> Result<Option<Succession>, Vec<Problem>> {
    zone::check().map_err(|bad| {
        vec![Problem::setup(Cause::TimeZone, bad.to_string(), "correct TZ or /etc/localtime")]
    })?;
    let usable = sync::load_config(file, &SyncArgs::default());
    let mut usable = usable.inspect_err(|_| self_update::give_up(file))?;
    overrides.apply(&mut usable.config);
    if !usable.file_errors.is_empty() {
        let path = file.path.display();
        log::warn!("{path} does not load: working from a copy of the last one that did");
    }
    for problem in &usable.file_errors {
        log::error!("{problem}");
    }
    daemon::log_events();
    let loaded = Event::Config(&usable.file_errors);
    events::publish(&usable.config, SystemClock::default().now(), None, loaded);
    sweep_shared();
    // A panic in a run is logged like any other error.
    std::panic::set_hook(Box::new(|fault| log::error!("a bug in renew: {fault}")));
    let cache = Arc::new(ProcessCache::default());
    let inbox = Setup::inbox();
    let sender = inbox.0.clone();
    // The inbox is closed once the daemon has stopped.
    let round = CurrentRound::reporting_to(Arc::new(move |touched| {
        drop(sender.send(Message::Touched(touched)))
    }));
    let (download, sender) = (Arc::clone(&cache.download), inbox.0.clone());
    download.on_late_end.get_or_init(|| Box::new(move || drop(sender.send(Message::Downloaded))));
    let sender = inbox.0.clone();
    let want = move |service: &str| drop(sender.send(Message::Wanted(vec![service.to_owned()])));
    cache.run_requests.0.get_or_init(|| Box::new(want));
    Signals::forward(inbox.0.clone());
    let passes = Box::new(PushedSync { file: file.clone(), clock: *CLOCK });
    let poll = |config: &Config| {
        let sight = renew_reconcile::poll_health(&clients(&CLOCK, config, Stop::default()), config);
        sight.inspect_err(|problem| log::debug!("{problem}")).unwrap_or_default()
    };
    let watch_sites = |config: &Config| {
        renew_reconcile::watch_sites(&clients(&CLOCK, config, Stop::default()), config)
    };
    let setup = Setup {
        path: &file.path,
        pushes: Some(passes),
        config: usable.config,
        rejected: !usable.file_errors.is_empty(),
        load: &|| reload(file, overrides),
        keep: &|config, text| sync::keep_last_good(config, &file.path, text),
        work: Arc::new(move |job: &RunJob| work(job, &cache, &round)),
        listen_to_engine: Arc::new(listen),
        poll,
        check_tags,
        watch_sites,
        tend_jobs,
        read_output,
        clock: Arc::new(*CLOCK),
        inbox,
    };
    let ended = daemon::run(setup);
    download.end();
    ended.map_err(|problem| {
        if problem.cause == Cause::AlreadyRunning {
            self_update::excuse_mistake(file);
        }
        vec![problem]
    })
}

/// Looks for newer tags, and tells of them.
fn check_tags(config: &Config, stop: Stop, occasion: Occasion) -> Result<(), Problem> {
    renew_reconcile::check_tags(&clients(&CLOCK, config, stop), config, occasion)
}

fn tend_jobs(config: &Config, service: &Service) -> Result<Outlook, Problem> {
    renew_reconcile::jobs::tend(&clients(&CLOCK, config, Stop::default()), config, service)
}

fn read_output(config: &Config, service: &Service) -> Result<Vec<ContainerEvidence>, Problem> {
    renew_reconcile::last_output(&clients(&CLOCK, config, Stop::default()), config, service)
}

/// Listens to the engine of a `config`, and watches the health checks of the configuration `in_use`.
fn listen(
    config: &Config,
    faults: &FaultListener<'_>,
    in_use: &dyn Fn() -> Arc<Config>,
) -> Result<(), Problem> {
    let clients = clients(&CLOCK, config, Stop::default());
    renew_reconcile::listen_to_engine(&clients, faults, &|| {
        renew_reconcile::watch_checks(&clients, &in_use())
    })
}

/// Loads the file without falling back to the last good copy, which the daemon has in memory.
fn reload(file: &ConfigFile, overrides: Overrides) -> Result<Loaded, Vec<Problem>> {
    let mut loaded = config::load(file).map_err(|error| load::problems_of(&error.errors))?;
    overrides.apply(&mut loaded.config);
    diagnostics::log_warnings(&loaded.warnings, Detail::Full);
    logging::format(loaded.config.log_format);
    Ok(loaded)
}

/// Begins a run of one service.
fn work(job: &RunJob, cache: &Arc<ProcessCache>, round: &CurrentRound) -> JobResult {
    starter::note_run(&job.config.state_dir, &job.service, Runner::Daemon);
    let after_order = job.order.as_ref().map_or(AfterOrder::Run, |order| {
        let clients = clients(&CLOCK, &job.config, job.stop.clone());
        daemon::carry_out(order, &job.config, &job.service, &job.run, &clients)
    });
    let job = &match (after_order, job.beside_order) {
        (AfterOrder::Run, _) => job.clone(),
        (AfterOrder::Nothing, Some(trigger)) => {
            RunJob { trigger, attribution: None, ..job.clone() }
        }
        (AfterOrder::Nothing, None) => return JobResult::NoRun,
        (AfterOrder::Failure(problem), _) => {
            return JobResult::Done(Report { problems: vec![problem], ..Report::default() });
        }
    };
    // The polls of the round may be older than the fault.
    let round = round.of(&job.config).filter(|_| !job.fault.load(Ordering::SeqCst));
    let own = ServicePass::new(job, job.trigger, cache, round);
    Box::new(ServiceRun { job: job.clone(), cache: Arc::clone(cache), own, healing: None }).resume()
}

/// The run of one service, with all that it needs to continue on any worker.
struct ServiceRun {
    job: RunJob,
    cache: Arc<ProcessCache>,
    own: ServicePass,
    /// The pass that heals a fault while the run's own pass waits for the remote.
    healing: Option<Box<ServicePass>>,
}

impl ServiceRun {
    fn advance(&mut self) -> Result<Synced, Wakeup> {
        loop {
            if let Some(healing) = &mut self.healing {
                // It has published its result, and the run's own pass observes everything again.
                healing.advance(&self.job)?;
                self.healing = None;
            }
            let turn = self.own.advance(&self.job);
            let awaits_remote = matches!(turn, Err(Wakeup { reason: WaitReason::Remote, .. }));
            if !awaits_remote || !self.job.fault.swap(false, Ordering::SeqCst) {
                return turn;
            }
            let healing = ServicePass::new(&self.job, Trigger::Engine, &self.cache, None);
            self.healing = Some(Box::new(healing));
        }
    }
}

impl ParkedRun for ServiceRun {
    fn resume(mut self: Box<Self>) -> JobResult {
        match self.advance() {
            Ok(Synced::Done(report)) => JobResult::Done(report),
            Ok(Synced::ConfigMoved(_)) => JobResult::ConfigMoved,
            Ok(Synced::FoldersChanged(_)) => JobResult::FoldersChanged,
            Err(wakeup) => JobResult::Parked(wakeup, self),
        }
    }
}

impl fmt::Debug for ServiceRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "run {} of {}", self.job.run, self.job.service)
    }
}

/// A pass over one service, with its clients.
struct ServicePass {
    clients: Clients<'static>,
    round: Option<Arc<Round>>,
    pass: Pass,
}

impl ServicePass {
    fn new(
        job: &RunJob,
        trigger: Trigger,
        cache: &Arc<ProcessCache>,
        round: Option<Arc<Round>>,
    ) -> ServicePass {
        let mut clients = clients(&CLOCK, &job.config, job.stop.clone());
        clients.run.clone_from(&job.run);
        clients.order = job.attribution.clone().filter(|_| trigger == job.trigger);
        (clients.doorbell, clients.fault) = (Some(job.doorbell.clone()), Arc::clone(&job.fault));
        // An order has changed the state since its request.
        if let (Some(request), None, Some(_)) = (&job.request, &job.order, &round) {
            clients.round = Sharing::for_request(request, CLOCK.monotonic());
        }
        let clients = clients.triggered_by(trigger.name()).sharing(cache);
        ServicePass { clients, round, pass: Pass::default() }
    }

    fn advance(&mut self, job: &RunJob) -> Result<Synced, Wakeup> {
        let RunJob { config, service, restart, moved, .. } = job;
        let services = config.service(service).into_iter().collect();
        let (moved, round) = (Arc::clone(moved), self.round.clone());
        let request = PassRequest { config, services, restart: *restart, moved, round };
        self.pass.advance(&self.clients, &request)
    }
}
