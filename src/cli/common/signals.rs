//! Handles INT, TERM and HUP. The first signal lets a change in progress finish and ends everything
//! else; a second one ends the change too. The signal determines the exit code.

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::SyncSender;
use std::time::Duration;

use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

use crate::daemon::{CANCELLED, DRAIN, Message};
use renew_base::sys::threads::stop::{Stop, is_ignored};
use renew_base::sys::time::clock::{Clock, SystemClock};

/// The flag of a signal is set a moment after the handler wakes, so the handler polls for it. It
/// finds none if an earlier call has forwarded the signal already.
const FLAG_POLL: Duration = Duration::from_millis(20);
const FLAG_POLLS_MAX: u32 = 50;
/// Interval between two checks for Ctrl-C.
const CANCEL_POLL: Duration = Duration::from_millis(100);

/// The signals of this process.
#[derive(Debug, Clone, Default)]
pub struct Signals {
    /// Requested by the first signal.
    pub stop: Stop,
    last_signal: Arc<AtomicUsize>,
}

impl Signals {
    /// Installs the handlers. If that fails, signals keep their default effect.
    pub fn listen() -> Signals {
        let signals = Signals::default();
        let (shared, mut asked) = (signals.clone(), false);
        signals.handle(move || {
            if std::mem::replace(&mut asked, true) {
                shared.stop.cancel().set();
                force_exit(shared.clone(), Duration::ZERO);
            } else if shared.stop.ask() {
                force_exit(shared.clone(), Duration::ZERO);
            } else {
                force_exit(shared.clone(), DRAIN);
                let limit = DRAIN.as_secs();
                log::info!(
                    "stopping once the change is made, at most {limit} s; a second signal stops now"
                );
            }
        });
        signals
    }

    /// Sends each signal to the daemon: HUP reloads, the others stop. Simultaneous signals of one
    /// kind count once, and a stop goes before a reload.
    pub fn forward(inbox: SyncSender<Message>) {
        let flags = [(); 2].map(|()| Arc::new(AtomicBool::new(false)));
        let [stop, reload] = flags.clone();
        Signals::default().handle(move || {
            let clock = SystemClock::default();
            for _ in 0..FLAG_POLLS_MAX {
                for (flag, message) in flags.iter().zip([Message::Stop, Message::Reload]) {
                    if flag.swap(false, Ordering::SeqCst) {
                        // Sending fails only if the daemon has stopped already.
                        return drop(inbox.send(message));
                    }
                }
                clock.sleep(FLAG_POLL);
            }
        });
        for (signal, flag) in [(SIGINT, &stop), (SIGTERM, &stop), (SIGHUP, &reload)] {
            if let Err(cause) = signal_hook::flag::register(signal, Arc::clone(flag)) {
                log::warn!("cannot tell signals apart: {cause}");
            }
        }
    }

    /// Has a signal end the process at once, with these last `words` on standard error. A signal
    /// that the caller had ignored stays ignored, as `nohup` expects.
    pub fn exit_with(words: impl Fn() -> String + Clone + Send + 'static) {
        for signal in [SIGINT, SIGTERM, SIGHUP].into_iter().filter(|signal| !is_ignored(*signal)) {
            if let Err(cause) = exit_on(signal, words.clone()) {
                log::warn!("cannot listen to signals: {cause}");
            }
        }
    }

    fn handle(&self, on_signal: impl FnMut() + Send + 'static) {
        if let Err(cause) = ctrlc::set_handler(on_signal) {
            log::warn!("cannot listen to signals: {cause}");
        }
        // ctrlc passes all signals to one handler without their number, so record the number here.
        for signal in [SIGINT, SIGTERM, SIGHUP] {
            let number = usize::try_from(signal).unwrap_or_default();
            let last_signal = Arc::clone(&self.last_signal);
            if let Err(cause) = signal_hook::flag::register_usize(signal, last_signal, number) {
                log::warn!("cannot tell signals apart: {cause}");
            }
        }
    }

    /// Sleeps for some time. Returns false as soon as a signal has come.
    pub fn sleep(&self, time: Duration) -> bool {
        let clock = SystemClock::default();
        while !self.stop.is_asked() && clock.monotonic() < time {
            clock.sleep(CANCEL_POLL.min(time.saturating_sub(clock.monotonic())));
        }
        !self.stop.is_asked()
    }

    /// 128 plus the number of the signal, as a shell reports it; `None` if no signal came.
    pub fn exit_code(&self) -> Option<u8> {
        if !self.stop.is_asked() {
            return None;
        }
        match self.last_signal.load(Ordering::SeqCst) {
            0 => Some(143),
            number => u8::try_from(128 + number).ok(),
        }
    }
}

/// Does without ctrlc, which takes all three signals or none.
fn exit_on(signal: i32, words: impl FnOnce() -> String + Send + 'static) -> io::Result<()> {
    let (mut waiting, waker) = UnixStream::pair()?;
    std::thread::Builder::new().spawn(move || {
        if waiting.read_exact(&mut [0]).is_ok() {
            // Nothing is left to do if that fails.
            let _ = writeln!(io::stderr(), "renew: {}", words());
            signal_hook::low_level::exit(128 + signal);
        }
    })?;
    signal_hook::low_level::pipe::register(signal, waker).map(drop)
}

/// Cancels everything after `pause`, and exits if the process still does not end. It may be blocked
/// where no deadline applies, such as on a hung disk. The next run continues the work.
fn force_exit(signals: Signals, pause: Duration) {
    let thread = std::thread::Builder::new().spawn(move || {
        let clock = SystemClock::default();
        clock.sleep(pause);
        signals.stop.cancel().set();
        clock.sleep(CANCELLED);
        // Log on another thread, because the log itself may be the thing that blocks.
        let _ = std::thread::Builder::new().spawn(|| {
            log::error!("exiting although an operation hangs; the next run continues the work");
        });
        clock.sleep(Duration::from_secs(1));
        signal_hook::low_level::exit(signals.exit_code().unwrap_or(143).into());
    });
    if let Err(cause) = thread {
        log::warn!("cannot start the timer that limits the shutdown: {cause}");
    }
}
