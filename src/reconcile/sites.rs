//! Finds the sites of stacks, and asks them at this host's reverse proxy. Changes nothing.
//!
//! A health check inside `web` cannot see that a label sends Traefik to the wrong port. Only a
//! request for `shop.example.org` shows that. `named` finds such names, `proxies` finds the
//! containers that can be asked for them, `logins` those that the proxy asks first, and `routers`
//! warns of labels with which one stack takes the route of another away. `run::sites` and
//! `run::verify::sites` use them around a change.

pub mod logins;
pub mod named;
pub mod proxies;
pub mod routers;
