//! Finds the sites of stacks, and asks them at this host's reverse proxy. Changes nothing.
//!
//! A health check inside `web` cannot see that a label sends Traefik to the wrong port. Only a
//! request for `shop.example.org` shows that. `named` finds such names, `proxies` finds the
//! containers that can be asked for them, and `asking` judges the replies. `logins` finds the containers
//! that the proxy asks first, and `routers` warns of labels with which one stack takes the route of
//! another away. `changes` names what may have silenced a site. `run::sites` and `run::verify::sites` use them around a change, and `watch::sites`
//! between changes.

pub mod asking;
pub mod changes;
pub mod logins;
pub mod named;
pub mod proxies;
pub mod routers;

use renew_base::sys::container::{self, Namespace};
use renew_core::config::Service;

/// Returns true if `verify.sites` is on for a `service`, and renew is in the network of the host.
pub fn are_checked(service: &Service) -> bool {
    service.verify.sites.is_on() && !container::lacks(Namespace::Network)
}
