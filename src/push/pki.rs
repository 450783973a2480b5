//! The certificates of a fleet: their formats, their issuing and their verification. Touches neither
//! disk nor network.

pub mod authority;
pub mod encoding;
#[cfg(test)]
mod tests;
pub mod tls;
pub mod trust;
