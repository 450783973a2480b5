//! The stable share of a span of time that spreads the hosts of a fleet.

use std::time::Duration;

use super::Config;
use renew_base::sys::env;
use renew_base::sys::sha256::sha256;

/// The share of `splay` for which this configuration on this host waits.
pub fn own_share(config: &Config, splay: Duration) -> Duration {
    share(&format!("{}\n{}", env::hostname(), config.state_name().display()), splay)
}

fn share(identity: &str, splay: Duration) -> Duration {
    let hash = u64::from_str_radix(&sha256(identity)[..15], 16).unwrap_or_default();
    Duration::from_secs(hash.checked_rem(splay.as_secs()).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::share;

    #[test]
    fn a_fleet_is_spread_over_the_day() {
        let mut hours = [0; 24];
        for host in 0..2400 {
            let delay = share(&format!("web{host}"), Duration::from_secs(86400));
            hours[usize::try_from(delay.as_secs() / 3600).unwrap()] += 1;
        }
        assert!(hours.iter().all(|hosts| (60..140).contains(hosts)), "{hours:?}");
        assert_eq!(share("web1", Duration::ZERO), Duration::ZERO);
    }
}
