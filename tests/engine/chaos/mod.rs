//! The kill matrix: a run is killed before and after each of its effects, and at most two runs later no
//! trace of that may remain. `matrix.rs` runs all points, and `faults/killed.rs` a sample.

mod matrix;
mod point;
mod traps;
mod world;

pub use point::{Call, Moment, Point, Route, Source, Victim};
pub use traps::Traps;
pub use world::{Ended, World};
