//! Schedules against oracles that share no code with them: a plain reading of Vixie's rules that
//! walks day by day, the croner crate, and a simulation of cronie that walks minute by minute.
//! Also simulations of the scheduler and the quarantine.
//! Every case has its own seed, printed when it fails.

mod budget;
mod clock_changes;
mod every;
mod host_zone;
mod malformed;
mod model;
mod quarantine_sim;
mod scheduler_sim;
mod table;
mod utc;
