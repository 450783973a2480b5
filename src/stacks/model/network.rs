//! The addresses, ports and host names in a model.

pub mod addresses;
pub mod hosts;
pub mod ports;
pub mod routes;
