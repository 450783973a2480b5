use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use super::super::error::{Outage, RegistryError};
use super::super::exchange::Resource::{self, List, Manifest};
use super::{Errand, Patience};
use renew_base::sys::threads::cancel::Cancel;
use renew_base::sys::threads::overlap::side_by_side;
use renew_base::sys::time::clock::{Clock, SystemClock};

type Answer = Result<(), RegistryError>;

fn patience() -> Patience {
    Patience::new(Cancel::default(), [])
}

fn run(patience: &Patience, resource: Resource, send: &dyn Fn() -> Answer) -> Answer {
    let pauses = &[Duration::from_millis(2); 3];
    patience.run(&Errand { registry: "r", resource, pauses, send, answers_probe: &|| false })
}

/// The result of a request that is answered by `answers`, and how many of those it took.
fn tries(patience: &Patience, resource: Resource, answers: &[fn() -> Answer]) -> (bool, usize) {
    let count = AtomicUsize::new(0);
    let result = run(patience, resource, &|| answers[count.fetch_add(1, SeqCst)]());
    (result.is_ok(), count.into_inner())
}

fn limited(milliseconds: u64) -> Answer {
    let retry_after = Some(Duration::from_millis(milliseconds));
    Err(RegistryError::RateLimited { registry: "r".to_owned(), retry_after })
}

fn unreachable(outage: Outage) -> Answer {
    Err(RegistryError::Unreachable { registry: "r".to_owned(), why: String::new(), outage })
}

const GOOD: fn() -> Answer = || Ok(());
const REFUSED: fn() -> Answer = || limited(0);
const FALTERING: fn() -> Answer = || unreachable(Outage::Faltering);

#[test]
fn a_request_that_stays_refused_hides_no_other() {
    for bad in [REFUSED, FALTERING] {
        let patience = patience();
        assert_eq!(tries(&patience, List, &[bad, bad, bad, GOOD]), (true, 4));
        assert_eq!(tries(&patience, List, &[bad; 4]), (false, 4));
        assert_eq!(tries(&patience, List, &[bad]), (false, 1), "the patience is spent");
        assert_eq!(tries(&patience, List, &[GOOD]), (true, 1));
        assert_eq!(tries(&patience, List, &[bad, GOOD]), (true, 2), "a success has renewed it");
    }
}

#[test]
fn a_long_rest_for_images_holds_up_no_list_also_in_the_next_client() {
    let first = patience();
    assert_eq!(tries(&first, Manifest, &[|| limited(3_600_000)]), (false, 1));
    for patience in [Patience::new(Cancel::default(), first.rests()), first] {
        assert_eq!(tries(&patience, Manifest, &[]), (false, 0));
        assert_eq!(tries(&patience, List, &[GOOD]), (true, 1));
    }
}

#[test]
fn a_short_rest_is_waited_for() {
    let (patience, clock) = (patience(), SystemClock::default());
    assert_eq!(tries(&patience, List, &[|| limited(100), GOOD]), (true, 2));
    assert!(clock.monotonic() >= Duration::from_millis(100));
}

#[test]
fn a_registry_that_is_down_or_silent_is_not_waited_for() {
    let patience = patience();
    assert_eq!(tries(&patience, List, &[|| unreachable(Outage::Down)]), (false, 1));
    assert_eq!(tries(&patience, List, &[|| unreachable(Outage::Silent)]), (false, 1));
    assert_eq!(tries(&patience, List, &[]), (false, 0));
}

#[test]
fn after_a_refusal_requests_go_one_at_a_time_and_each_gets_its_turn() {
    let (patience, open, count) = (patience(), AtomicUsize::new(0), AtomicUsize::new(0));
    let send = || {
        assert_eq!(open.fetch_add(1, SeqCst), 0);
        std::thread::yield_now();
        open.fetch_sub(1, SeqCst);
        if count.fetch_add(1, SeqCst) % 3 == 2 { GOOD() } else { REFUSED() }
    };
    assert!(run(&patience, Manifest, &send).is_ok());
    let results = side_by_side(&[(); 8], |()| run(&patience, Manifest, &send).is_ok());
    assert_eq!((results, count.into_inner()), (vec![true; 8], 27));
}

#[test]
fn a_stop_ends_a_rest() {
    let cancel = Cancel::default();
    let patience = Patience::new(cancel.clone(), []);
    let send = || {
        cancel.set();
        limited(50_000)
    };
    assert!(run(&patience, List, &send).unwrap_err().to_string().contains("stopped on request"));
}
