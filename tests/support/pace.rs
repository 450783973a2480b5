//! Keeps renew's limits in real time away from the tests that are not about them.

use std::process::Command;
use std::sync::Once;
use std::time::{Duration, Instant};

use chrono::{DateTime, TimeDelta, Utc};

use super::{Output, run};

/// In an engine's first minutes renew excuses a crash loop, and tries a resumed change that fails
/// again later, instead of quarantining it.
const ENGINE_YOUTH: TimeDelta = TimeDelta::minutes(2);

/// The commands that only read, and give the engine a few seconds to tell of the containers.
const VIEWS: [&str; 4] = ["status", "wait", "why", "metrics"];
/// The least time that any of them gives it.
const VIEW_PATIENCE_MIN: Duration = Duration::from_secs(2);
/// The words of a view that has got no answer. Beside a daemon it only says that the health is unknown.
const NO_ANSWER: &str = "the engine gave no answer in";
const UNKNOWN_HEALTH: [&str; 5] = [
    "is not known",
    r#""health": "unknown""#,
    r#""health":"unknown""#,
    r#"health="unknown"} 1"#,
    r#"<strong class="wait">unknown<"#,
];
/// The time after which an unknown health is taken for the truth, as of a service that never ran.
const ASKS_AGAIN_FOR: Duration = Duration::from_secs(30);

/// Waits until the engine that all sandboxes share is past its youth. Only the first call asks it.
pub fn age_engine() {
    static AGED: Once = Once::new();
    AGED.call_once(|| {
        // renew reads the engine's age from this network too, and excuses nothing without it.
        let mut docker = Command::new("docker");
        docker.args(["network", "inspect", "-f", "{{json .Created}}", "bridge"]);
        let Ok(began) = serde_json::from_str::<DateTime<Utc>>(&run(docker).stdout) else { return };
        let left = (began + ENGINE_YOUTH - Utc::now()).min(ENGINE_YOUTH);
        std::thread::sleep(left.to_std().unwrap_or_default());
    });
}

/// Runs renew with these `args`, and a view again if other tests have kept the engine from answering.
pub fn past_a_busy_engine(args: &[&str], renew: impl Fn() -> Output) -> Output {
    let is_view = args.first().is_some_and(|command| VIEWS.contains(command));
    let mut first_miss = None;
    loop {
        let began = Instant::now();
        let output = renew();
        let said = Vec::from_iter(output.stdout.split_whitespace()).join(" ");
        let has_given_up = said.contains(NO_ANSWER)
            || (began.elapsed() >= VIEW_PATIENCE_MIN && lacks_health(&said));
        if !is_view
            || !has_given_up
            || first_miss.get_or_insert_with(Instant::now).elapsed() > ASKS_AGAIN_FOR
        {
            return output;
        }
    }
}

/// Asks a daemon until the `body` of its answer knows the health, for which it waits two seconds.
pub fn with_health<T>(ask: impl Fn() -> T, body: fn(&T) -> &str) -> T {
    let began = Instant::now();
    loop {
        let answer = ask();
        if !lacks_health(body(&answer)) || began.elapsed() > ASKS_AGAIN_FOR {
            return answer;
        }
        std::thread::sleep(Duration::from_millis(500));
    }
}

fn lacks_health(said: &str) -> bool {
    UNKNOWN_HEALTH.iter().any(|words| said.contains(words))
}
