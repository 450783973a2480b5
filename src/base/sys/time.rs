//! Clocks and the time zone.

pub mod clock;
pub mod marks;
pub mod zone;
