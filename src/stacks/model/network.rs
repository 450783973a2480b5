//! Reads the addresses, ports and host names of compose services from a resolved stack. The checks
//! before a change use them to find conflicts, and verification to find out what must be reachable.

pub mod addresses;
pub mod gates;
pub mod hosts;
pub mod ports;
pub mod rerouting;
pub mod restrictions;
pub mod routes;
pub mod sites;
pub mod traefik;
